//! Lets days pass in a simulation, and checks what retention, purges, cleanups and schedules have done.

use super::databases::{branch_of, drop_this};
use super::faults::set_expiry;
use super::groups::restart;
use super::promises::check_promises;
use crate::mixed::model::{Database, State};
use crate::mixed::server::Retention;
use crate::mixed::world::World;
use crate::site::until;
use futures::future::join_all;
use orion_api::Value;
use orion_api::admin;
use orion_core::clock::now_ms;
use orion_simulator::control::Simulation;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;
use std::time::Duration;
use tokio::time::sleep;

const MINUTE: Duration = Duration::from_secs(60);
const HOUR: Duration = Duration::from_secs(3600);
const DAY: Duration = Duration::from_secs(24 * 3600);

/// The retentions that an administrator may choose. A dropped database often outlasts the history.
const HISTORY_DAYS: [u32; 4] = [1, 1, 3, 12];
const DROPPED_DAYS: [u32; 4] = [1, 7, 12, 12];

/// How long a purged database stays in the listings.
const LISTED_MS: u64 = 7 * DAY.as_millis() as u64;

/// How long the servers run after each skip, to do the work that has become due.
const WORK: Duration = Duration::from_millis(1500);

/// Each stage of a cleanup waits for the one before, so a wait gets this many skips.
const PATIENCE: usize = 12;

/// Skips time, while no write is under way.
async fn skip(world: &mut World, simulation: &Simulation, time: Duration) {
    world.aim_writers(|_| false).await;
    simulation.skip(time);
    sleep(WORK).await;
    join_all(world.servers.iter_mut().map(|server| server.recover())).await;
}

/// Waits until no object has the data of an erased database whose promised time has come.
///
/// The promise holds for a group that keeps running. So after a skip, the servers get the time for the stages
/// that they have missed.
async fn check_erasures(world: &mut World, simulation: &Simulation) {
    let due = Vec::from_iter(world.erased.extract_if(.., |(_, until_ms)| *until_ms < now_ms()));
    for (marker, _) in due {
        for _ in 0..PATIENCE {
            if !world.root.objects_with(&marker).is_empty() {
                skip(world, simulation, 5 * MINUTE).await;
            }
        }
        let left = world.root.objects_with(&marker);
        assert!(left.is_empty(), "the erased {marker} is still in {left:?}");
    }
}

/// Lets up to twenty days pass. A database expires meanwhile, and another one has a daily schedule.
pub async fn pass_weeks(world: &mut World) {
    let (Some(simulation), Some(scheduled)) = (Simulation::current(), world.pick(Database::is_live)) else {
        return;
    };
    let expiring = branch_of(world, &scheduled).await;
    set_expiry(world, &expiring, Some(HOUR.as_millis() as u64)).await;
    let (server, name) = (world.server_of(&scheduled), &scheduled.name);
    server.value(name, "CREATE TABLE IF NOT EXISTS daily (at)").await;
    let procedure = json!({"statements": ["INSERT INTO daily VALUES (unixepoch())"]});
    server
        .api()
        .ok(&format!("PUT /{name}/procedures/daily"), procedure)
        .await;
    // A copied schedule would stay paused, and a clock that was ahead may have used up the times of an older
    // one.
    drop(
        server
            .api()
            .send(&format!("DELETE /{name}/schedules/daily"), "")
            .await,
    );
    let schedule = json!({"procedure": "daily", "cron": "0 12 * * *"});
    server
        .api()
        .ok(&format!("PUT /{name}/schedules/daily"), schedule)
        .await;

    let began_ms = now_ms();
    world.note(format_args!("let a day pass for {scheduled} and {expiring}"));
    skip(world, simulation, DAY).await;
    let server = world.server_of(&scheduled);
    let runs = format!("SELECT count(*) FROM daily WHERE at > {}", began_ms / 1000 + 3600);
    let count = async || server.site.sql(name.as_str(), &runs).await;
    until("the schedule runs once", count, |count| {
        *count == Value::Integer(1)
    })
    .await;
    let is_dropped = |listed: Option<&admin::Database>| listed.is_some_and(|it| it.deleted_at_ms.is_some());
    let tombstone = await_listed(world, simulation, &expiring, is_dropped).await;
    world.model.drop(expiring.id, tombstone.expect("it is listed"));
    await_purges(world, simulation).await;
    pass_days(world).await;
}

/// Drops a database, restarts all servers with other retentions, and lets days pass.
pub async fn change_retention(world: &mut World) {
    let Some(simulation) = Simulation::current() else {
        return;
    };
    if let Some(database) = world.pick(Database::is_live) {
        drop_this(world, &database).await;
    }
    await_purges(world, simulation).await;
    let old = world.setup.retention;
    let mut draw = |days: [u32; 4]| DAY * *days.choose(&mut world.rng).expect("a retention");
    let new = Retention {
        history: draw(HISTORY_DAYS),
        dropped: draw(DROPPED_DAYS),
    };
    world.note(format_args!("change to {new:?}"));
    world.setup.retention = new;
    world.aim_writers(|_| false).await;
    for server in 0..world.servers.len() {
        world.servers[server].change_retention(old, new);
        restart(world, server).await;
    }
    // The archive keeps the entries of an erased database for as long as all others.
    for (_, until_ms) in &mut world.erased {
        *until_ms += new.history.saturating_sub(old.history).as_millis() as u64;
    }
    await_purges(world, simulation).await;
    pass_days(world).await;
}

/// In a simulation, lets up to twenty days pass in a few steps, and checks all promises after each.
pub async fn pass_days(world: &mut World) {
    let Some(simulation) = Simulation::current() else {
        return;
    };
    for _ in 0..world.rng.random_range(0..5) {
        world.aim_writers(|_| true).await;
        sleep(Duration::from_millis(300)).await;
        let time = MINUTE * world.rng.random_range(20..5 * 24 * 60);
        world.note(format_args!("let {:.1} days pass", time.div_duration_f64(DAY)));
        skip(world, simulation, time).await;
        await_purges(world, simulation).await;
        world.await_fleet().await;
        check_promises(world).await;
    }
    check_erasures(world, simulation).await;
    await_purges(world, simulation).await;
    world.await_fleet().await;
    check_history(world).await;
}

/// Waits until a database's entry in the listing is as `wanted`. Leaders look once a minute.
async fn await_listed(
    world: &mut World,
    simulation: &Simulation,
    database: &Database,
    wanted: impl Fn(Option<&admin::Database>) -> bool,
) -> Option<admin::Database> {
    for _ in 0..PATIENCE {
        let listed = world
            .server_of(database)
            .client
            .all_databases(true)
            .await
            .expect("a listing");
        // A former group still lists a database that has moved, once its last group has forgotten it.
        let is_its =
            |it: &admin::Database| it.id == database.id && it.state != admin::DatabaseState::Released;
        let found = listed.into_iter().find(is_its);
        if wanted(found.as_ref()) {
            return found;
        }
        skip(world, simulation, MINUTE).await;
    }
    panic!("the time of {database} has come, and nothing happens to it");
}

/// Waits for the purge of each dropped database whose retention is over, or is about to be.
async fn await_purges(world: &mut World, simulation: &Simulation) {
    let margin_ms = 20 * MINUTE.as_millis() as u64;
    let retention = world.setup.retention;
    let dropped_ms = retention.dropped.as_millis() as u64;
    let due_at = |database: &Database| match database.state {
        State::Dropped { at_ms } => Some(at_ms + dropped_ms).filter(|due_ms| *due_ms < now_ms() + margin_ms),
        _ => None,
    };
    while let Some(database) = world.pick(|database| due_at(database).is_some()) {
        let due_ms = due_at(&database).expect("it is due");
        if due_ms > now_ms() {
            skip(world, simulation, Duration::from_millis(due_ms - now_ms())).await;
        }
        let is_purged = |listed: Option<&admin::Database>| match listed {
            Some(listed) => listed.purged_at_ms.is_some(),
            None => due_ms + LISTED_MS <= now_ms(),
        };
        if let Some(purged) = await_listed(world, simulation, &database, is_purged).await {
            assert!(purged.purged_at_ms >= Some(due_ms), "{database} was purged early");
        }
        world.model.get_mut(database.id).state = State::Purged;
    }
    let earliest_ms = now_ms() + margin_ms - retention.history.as_millis() as u64;
    for database in &mut world.model.databases {
        database.restorable_from_ms = database.restorable_from_ms.max(earliest_ms);
    }
}

/// Reads each live database as it was at one of its writes.
pub async fn check_history(world: &mut World) {
    for database in Vec::from_iter(
        world
            .model
            .live()
            .filter(|database| !database.has_wrong_times)
            .cloned(),
    ) {
        let Some(time_ms) = database
            .ledger
            .any_time(database.restorable_from_ms, &mut world.rng)
        else {
            continue;
        };
        let view = format!("{}@{time_ms}", database.name);
        let rows = world.server_of(&database).rows_of(&view).await;
        database.ledger.check(&view, &rows, time_ms..=time_ms);
        let count = format!(
            "SELECT count(*) FROM ({}) FOR SYSTEM_TIME AS OF '{time_ms}'",
            crate::mixed::ledger::ROWS
        );
        let client = world
            .server_of(&database)
            .client
            .with_database(database.name.as_str());
        let count = crate::site::value(&client, &count, &Default::default()).await;
        assert_eq!(
            count.expect("the past is read"),
            orion_api::Value::Integer(rows.len() as i64),
            "{view}"
        );
    }
}

/// Drops all databases at the end of a simulation. After their retention, no object may be left of them.
pub async fn check_garbage(world: &mut World) {
    let Some(simulation) = Simulation::current() else {
        return;
    };
    while let Some(database) = world.pick(Database::is_live) {
        drop_this(world, &database).await;
    }
    world.note(format_args!("let the retention of everything pass"));
    let retention = world.setup.retention;
    skip(world, simulation, retention.history.max(retention.dropped)).await;
    await_purges(world, simulation).await;
    check_erasures(world, simulation).await;
    world.await_fleet().await;
    world.compare().await;
    let mut left = Vec::new();
    for _ in 0..PATIENCE {
        left = ["db", "pinned", "packs"]
            .map(|folder| world.root.files(folder))
            .concat();
        left.extend(world.root.objects_with(crate::mixed::HRANA_MARKER));
        if left.is_empty() {
            return;
        }
        // A `file://` store deletes its unfinished uploads only when a server opens it.
        if world.root.disk.is_some() && left.iter().all(|file| file.to_string_lossy().contains('#')) {
            restart(world, 0).await;
        }
        // The archive's entries go one retention after the snapshot that covers them.
        skip(world, simulation, DAY.max(retention.history / 7) + HOUR).await;
    }
    panic!("no database needs these objects: {left:#?}");
}
