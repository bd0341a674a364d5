//! The operations in which a server is misled by its store or by its clock. It must delete nothing.

use super::databases::{branch_of, commit_large_to, drop_for_good, drop_this, purged, undrop_this};
use crate::mixed::model::{Database, State};
use crate::mixed::world::World;
use crate::site::eventually;
use orion_api::Value;
use orion_api::admin::ChangeDatabase;
use orion_core::clock::now_ms;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::json;
use std::time::Duration;
use tokio::time::sleep;

const DAY_MS: i64 = 24 * 3600 * 1000;

/// How long a misled server gets to do harm. A leader looks for things to delete as soon as it starts.
const EXPOSURE: Duration = Duration::from_millis(1200);

/// Purges the parent of a branch, while the store omits objects from the listings of that parent.
pub async fn wrong_listings(world: &mut World) {
    let Some(parent) = world.pick(Database::is_live) else {
        return;
    };
    // This gives the parent a base, which the branch then shares.
    commit_large_to(world, &parent).await;
    branch_of(world, &parent).await;
    drop_for_good(world, &parent).await;
    let share = *[300, 600, 1000].choose(&mut world.rng).expect("a share");
    world.note(format_args!("falsify {share} of 1,000 listings of {parent}"));
    let server = &mut world.servers[parent.place.server];
    server.site.store.falsify_listings(&parent.id.to_string(), share);
    server.site.kill();
    server.recover().await;
    sleep(EXPOSURE).await;
    server.site.store.falsify_listings("", 0);

    // Without its cache, the server reads the branch from the store.
    server.site.kill();
    for node in &server.site.nodes {
        let cache = node.data.join("pages");
        if cache.exists() {
            std::fs::remove_dir_all(cache).expect("the cache is deleted");
        }
    }
    server.recover().await;
    purged(world, &parent).await;
    world.model.get_mut(parent.id).state = State::Purged;
}

/// Runs a server with a clock that is wrong by days, while it has a dropped database, and a database and a
/// row that expire tomorrow. The server must go on serving, and all three must stay.
pub async fn jump_clock(world: &mut World) {
    let Some(dropped) = world.pick(Database::is_live) else {
        return;
    };
    let expiring = branch_of(world, &dropped).await;
    drop_this(world, &dropped).await;
    world.aim_writers(|_| true).await;
    set_expiry(world, &expiring, Some(DAY_MS.unsigned_abs())).await;
    add_expiring_row(world, &expiring).await;

    let (server, days) = (dropped.place.server, world.rng.random_range(8..400));
    let days = if world.rng.random_ratio(1, 4) { -days } else { days };
    world.note(format_args!("shift the clock of server {server} by {days} days"));
    for database in &mut world.model.databases {
        database.has_wrong_times |= database.is_live() && database.place.server == server;
    }
    let file = world.files.path().join(format!("clocks{server}"));
    let set_clock = |offset_ms: i64| {
        std::fs::write(file.with_extension("new"), format!("0 {offset_ms}")).expect("written");
        std::fs::rename(file.with_extension("new"), &file).expect("renamed");
    };
    let is_wrong_at_start = world.rng.random_ratio(2, 3);
    set_clock(if is_wrong_at_start { days * DAY_MS } else { 0 });
    let site = &mut world.servers[server].site;
    site.kill();
    for node in &mut site.nodes {
        node.spawn_with(Some(("ORION_CLOCKS", file.display().to_string())));
    }
    world.servers[server].recover().await;
    set_clock(days * DAY_MS);
    sleep(EXPOSURE).await;
    let (server, name) = (world.server_of(&expiring), &expiring.name);
    let count = "SELECT count(*) FROM expiring";
    server.value(name, "UPDATE expiring SET at = at + 1").await;
    assert_eq!(
        server.value(name, count).await,
        Value::Integer(1),
        "the row of {expiring}"
    );
    set_clock(0);

    let (api, route) = (server.api(), format!("DELETE /{name}/ttl/expiring"));
    api.ok(&route, "").await;
    server.value(name, "DROP TABLE expiring").await;
    set_expiry(world, &expiring, None).await;
    let dropped = world.model.get_mut(dropped.id).clone();
    undrop_this(world, &dropped).await;
}

pub async fn set_expiry(world: &World, database: &Database, ttl_ms: Option<u64>) {
    let change = ChangeDatabase {
        ttl_ms: Some(ttl_ms),
        ..ChangeDatabase::default()
    };
    let changed = world
        .server_of(database)
        .client
        .change_database(&database.name, &change)
        .await;
    changed.unwrap_or_else(|error| panic!("the time to live of {database}: {error}"));
}

async fn add_expiring_row(world: &World, database: &Database) {
    let (server, name) = (world.server_of(database), &database.name);
    server.value(name, "DROP TABLE IF EXISTS expiring").await;
    server
        .value(
            name,
            &format!("CREATE TABLE expiring AS SELECT {} AS at", now_ms()),
        )
        .await;
    let (api, path) = (server.api(), format!("/{name}/ttl/expiring"));
    let rule = json!({"column": "at", "format": "milliseconds", "seconds": DAY_MS / 1000});
    eventually("the time to live is defined", async || {
        api.send(&format!("PUT {path}"), &rule).await?;
        api.send(&format!("POST {path}/resume"), "").await
    })
    .await;
}
