//! Released names that have since been replaced still compile, and refer to the same items as the new names.

#![allow(deprecated)]

mod paths;

use orion::{database, hrana, log, memory_pool, owner, room, sql, store, vfs};
use orion_api::admin;
use std::time::Duration;

#[test]
fn a_share_of_a_room_is_a_reservation_in_a_memory_pool() {
    let pool = room::Room::new(8 * room::GRAIN, 0, Duration::ZERO);
    let mut reservation: memory_pool::Reservation = room::Share::of(&pool);
    assert!(reservation.try_take(4 * room::GRAIN));
    assert!(reservation.room().used() > 0);
    drop(reservation);
    assert_eq!((pool.used(), pool.line()), (0, 0));
}

#[test]
fn a_trouble_is_a_problem_with_the_same_json() {
    let problem: admin::Problem = admin::Trouble {
        kind: admin::TroubleKind::DiskFull,
        message: "full".to_owned(),
    };
    assert_eq!(
        serde_json::to_value(problem).expect("serializable"),
        serde_json::json!({"kind": "disk_full", "message": "full"})
    );
}

/// The compiler makes these checks.
#[test]
fn every_other_former_name_resolves() {
    let _: fn(database::Elsewhere) -> database::ForwardTo = |same| same;
    let _: fn(hrana::Seat) -> hrana::ConnectionPermit = |same| same;
    let _: fn(hrana::Seats) -> hrana::ConnectionPermits = |same| same;
    let _: fn(owner::Life) -> owner::GroupHistory = |same| same;
    let _: fn(owner::Wish) -> owner::RecoveryRequest = |same| same;
    let _: fn(sql::TransactionStep) -> sql::TransactionControl = |same| same;

    let is_paused = |progress| {
        matches!(
            progress,
            database::Progress::NeedsTurn | database::Progress::NeedsPatience
        )
    };
    assert!(is_paused(database::Progress::MustBlock) && !is_paused(database::Progress::Done));
    let _ = (sql::Kind::NeedsTurn, vfs::Refusal::NoTurn, vfs::Refusal::Crowded);

    let _ = database::Database::leader_elsewhere;
    let _ = database::Stream::holds_turn;
    let _ = hrana::Service::<std::sync::Arc<database::Database>>::share;
    let _ = log::Disk::waits_for_room;
    let _ = owner::Chains::wish;
    let _ = sql::Budget::into_share;
    let _ = sql::Budget::take_found_no_room;
    let _ = sql::Connection::set_brief;
    let _ = sql::Connection::take_wants_patience;
    let _ = sql::Connection::take_wants_turn;
    let _ = store::Metrics::trouble;
    let _ = vfs::Buffer::with_room;
    let _ = vfs::Link::ask_for_turn;
    let _ = vfs::Link::lacks_turn;
    let _ = vfs::Link::set_brief;
    let _ = vfs::Link::set_wants_patience;
    let _ = vfs::Link::take_wants_patience;
    let _ = vfs::Link::take_wants_turn;
    let _ = vfs::Link::wants_patience;
}
