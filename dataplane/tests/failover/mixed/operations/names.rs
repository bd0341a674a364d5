//! The operation that asks for an earlier database of a name, which another group has used again.

use super::databases::{create_named, drop_this, erase_through, run_restore};
use crate::mixed::ledger::Ledger;
use crate::mixed::model::Database;
use crate::mixed::world::{PAIRED, World};
use orion_api::admin::{CreateDatabase, GetUsage, OperationId, RestoreSource, StartRestore};
use orion_api::client::Client;
use orion_core::clock::now_ms;
use rand::RngExt;

/// Drops a database, and creates one of its name in another group. Its usage, a restore and its erasure must
/// then reach the old one, through any server of a fleet.
pub async fn reuse(world: &mut World) {
    let is_fleet = world.is_fleet;
    let is_restorable = |database: &Database| {
        database.is_live() && !database.has_wrong_times && database.restorable_from_ms < now_ms()
    };
    let Some(old) = world.pick(|it| is_restorable(it) && (is_fleet || it.place.server == PAIRED)) else {
        return;
    };
    let time_ms = now_ms();
    drop_this(world, &old).await;
    world.aim_writers(|_| true).await;
    let old = world.model.get_mut(old.id).clone();
    let place = world.pick_place(|it| *it != old.place && (it.server != old.place.server) == is_fleet);
    create_named(world, old.name.clone(), place).await;

    let entrance = if is_fleet {
        world.rng.random_range(0..2)
    } else {
        PAIRED
    };
    world.note(format_args!("ask server {entrance} for {old}"));
    let client = world.servers[entrance].site.admin();
    let query = GetUsage {
        id: Some(old.id),
        ..GetUsage::default()
    };
    let usage = client.usage(&old.name, query).await;
    assert_eq!(usage.expect("the usage of the old database").database_id, old.id);
    match world.rng.random_range(0..3) {
        0 => {
            restore(
                world,
                &client,
                &old,
                RestoreSource::Name(old.name.clone()),
                time_ms,
            )
            .await
        }
        1 => restore(world, &client, &old, RestoreSource::Id(old.id), time_ms).await,
        _ => erase_through(world, &client, &old).await,
    }
}

async fn restore(world: &mut World, client: &Client, old: &Database, source: RestoreSource, time_ms: u64) {
    let name = world.model.free_name();
    let what = format!("the copy {name} of {old}, by {source:?}");
    let request = StartRestore {
        database: CreateDatabase {
            idempotency_key: Some(OperationId::new_v4().to_string()),
            ..CreateDatabase::named(name.clone())
        },
        source,
        time_ms: Some(time_ms),
        version: None,
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    let restored = run_restore(client, &request).await;
    restored.unwrap_or_else(|error| panic!("{what} failed: {}", error.message));
    let created = client.get_database(&name).await.expect("the copy");
    let place = world.pick_place(|it| it.group == created.group);
    let rows = world.servers[place.server].rows(&name).await;
    old.ledger.check(&what, &rows, time_ms..=time_ms);
    world.model.add(created, place, Ledger::with_rows(&rows));
}
