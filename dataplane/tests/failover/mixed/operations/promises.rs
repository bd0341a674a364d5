//! Redeems what the servers promise: each listed database is undropped, and each database is restored to the
//! oldest time that is offered.
//!
//! The checks make full copies under other names, and erase them again. A copy that shared objects with its
//! source would keep those objects, and so hide a wrong deletion from later checks.

use super::databases::run_restore;
use crate::mixed::ledger::Ledger;
use crate::mixed::model::{Database, State};
use crate::mixed::world::World;
use crate::site::{eventually, name};
use orion_api::Value;
use orion_api::admin::{CreateDatabase, OperationId, RestoreSource, StartRestore};
use orion_core::clock::now_ms;
use std::time::Duration;

/// The oldest time advances while a restore starts. A second attempt stays this far ahead of it.
const HEAD_START_MS: u64 = 60_000;

pub async fn check_promises(world: &mut World) {
    for database in &world.model.databases.clone() {
        if database.is_dropped() {
            check_undrop(world, database).await;
        }
        if is_selected_by_name(world, database) && !database.has_wrong_times {
            check_oldest_time(world, database).await;
        }
    }
}

/// A server offers a period for a name. That of a dropped database is clear only if no other had the name.
fn is_selected_by_name(world: &World, database: &Database) -> bool {
    let namesakes = (world.model.databases.iter()).filter(|other| other.name == database.name);
    database.is_live() || (database.is_dropped() && namesakes.count() == 1)
}

async fn check_undrop(world: &mut World, database: &Database) {
    let what = format!("the undrop of the listed {database}");
    let rows = restored_rows(world, database, None).await;
    let rows = rows.unwrap_or_else(|error| panic!("{what} failed: {error}"));
    database.ledger.check(&what, &rows, now_ms()..=now_ms());
}

async fn check_oldest_time(world: &mut World, database: &Database) {
    let end_ms = match database.state {
        State::Dropped { at_ms } => at_ms,
        _ => now_ms(),
    };
    let offered_ms = oldest_time(world, database).await;
    let due_ms = database.restorable_from_ms.next_multiple_of(1000);
    assert!(
        due_ms + HEAD_START_MS > end_ms || offered_ms.is_some_and(|offered_ms| offered_ms <= due_ms),
        "{database} must be restorable from {due_ms}, and the offer begins at {offered_ms:?}"
    );
    // The period of a new database begins with the next whole second.
    let Some(mut time_ms) = offered_ms.filter(|offered_ms| *offered_ms <= end_ms) else {
        return;
    };
    let mut rows = restored_rows(world, database, Some(time_ms)).await;
    if rows.is_err() {
        match oldest_time(world, database).await {
            Some(later_ms) if later_ms <= time_ms => {}
            Some(later_ms) if later_ms + HEAD_START_MS <= end_ms => {
                time_ms = later_ms + HEAD_START_MS;
                rows = restored_rows(world, database, Some(time_ms)).await;
            }
            _ => return,
        }
    }
    let what = format!("the restore of {database} to the offered time {time_ms}");
    let rows = rows.unwrap_or_else(|error| panic!("{what} failed: {error}"));
    database.ledger.check(&what, &rows, time_ms..=time_ms);
}

async fn oldest_time(world: &World, database: &Database) -> Option<u64> {
    let client = world.server_of(database).site.admin();
    let read = async || client.history(&database.name, Duration::ZERO).await;
    let history = eventually("the restorable period is known", read).await;
    assert_eq!(history.database_id, database.id, "the period of {database}");
    history.earliest_ms
}

/// The rows of a copy at a time, or of the newest state. The error is the server's message.
async fn restored_rows(
    world: &mut World,
    database: &Database,
    time_ms: Option<u64>,
) -> Result<Vec<i64>, String> {
    let admin = world.server_of(database).site.admin();
    let key = OperationId::new_v4();
    let source = match time_ms {
        None => world.model.source_of_undrop(database),
        Some(_) => RestoreSource::Id(database.id),
    };
    // The request names no group, so a fleet must find the source by itself.
    let request = StartRestore {
        database: CreateDatabase {
            idempotency_key: Some(key.to_string()),
            ..CreateDatabase::named(name(&format!("promised-{key}")))
        },
        source,
        time_ms,
        version: None,
        copy: true,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    let restored = run_restore(&admin, &request).await;
    restored.map_err(|error| error.message)?;

    let copy = &request.database.name;
    let created = admin.get_database(copy).await.expect("the copy");
    let place = world.pick_place(|place| place.group == created.group);
    let server = &world.servers[place.server];
    let tables = "SELECT count(*) FROM sqlite_schema WHERE name = 'ledger'";
    let rows = match server.value(copy, tables).await {
        Value::Integer(0) => Vec::new(),
        _ => server.rows(copy).await,
    };
    let erased = server.client.erase_database(copy, created.id).await;
    erased.expect("the copy is erased");
    let created = world.model.add(created, place, Ledger::default());
    world.model.get_mut(created.id).state = State::Purged;
    Ok(rows)
}
