//! The operations in which a server loses all its disks, and its groups come back under their names.

use super::databases::{create_in, drop_this};
use super::groups::{database_in, destroy, take_over};
use super::time::pass_days;
use crate::mixed::model::{Database, Place, State};
use crate::mixed::world::World;
use crate::site::{eventually, output};
use orion_core::clock::now_ms;
use rand::seq::IteratorRandom;
use std::collections::BTreeSet;
use std::path::PathBuf;
use tokio_util::sync::CancellationToken;

/// Whether the archive of a lost group has all its objects.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Archive {
    Whole,
    WithGap,
}

/// A server that no standby in another root follows. The rounds with two clouds cover those.
///
/// LIMIT: a server on which a group has ended is left out. Only its disks know of that end, so the group
/// would start again, without databases.
fn pick_victim(world: &mut World) -> Option<usize> {
    let followed = world.remote.as_ref().map(|remote| remote.source.server);
    let servers = 0..world.servers.len();
    let able = servers.filter(|server| Some(*server) != followed && !world.servers[*server].has_ended_group);
    able.choose(&mut world.rng)
}

/// Drops a database, has its server taken over, and starts that server again with empty disks.
pub async fn bring_back(world: &mut World) {
    let Some(lost) = pick_victim(world) else {
        return;
    };
    let place = world.pick_place(|place| place.server == lost);
    let database = database_in(world, &place).await;
    drop_this(world, &database).await;
    world.aim_writers(|_| true).await;
    take_over(world, lost).await;

    world.note(format_args!("bring server {lost} back"));
    start_again(world, lost).await;
    create_in(world, place).await;
    pass_days(world).await;
}

/// Destroys a server under its writers, and recovers its groups.
pub async fn recover(world: &mut World) {
    let Some(lost) = pick_victim(world) else {
        return;
    };
    world.note(format_args!("lose and recover server {lost}"));
    let safe_until_ms = destroy(world, lost).await;
    recover_groups(world, lost, Archive::Whole).await;
    let may_lose = |database: &&Database| database.durability.is_none();
    for database in world.model.live_on(lost).filter(may_lose) {
        let rows = world.servers[lost].rows(&database.name).await;
        database.ledger.accept_loss(safe_until_ms, &rows);
    }
    pass_days(world).await;
}

/// Recovers a group whose archive lacks an object. A database that was created and flushed after that object
/// must come back, or be named in the report.
pub async fn recover_after_gap(world: &mut World) {
    let Some(lost) = pick_victim(world) else {
        return;
    };
    let place = world.pick_place(|place| place.server == lost);
    let written = create_in(world, place.clone()).await;
    world.aim_writers(|_| false).await;
    world.servers[lost].site.archived().await;
    let safe_until_ms = now_ms();
    let missing = next_object(world, &written).await;
    let later = create_flushed(world, place).await;

    world.note(format_args!("lose server {lost} and {}", missing.display()));
    destroy(world, lost).await;
    std::fs::remove_file(missing).expect("the object is deleted");
    let report = recover_groups(world, lost, Archive::WithGap).await;

    let server = &world.servers[lost];
    if server.client.get_database(&later.name).await.is_err() {
        assert!(
            report.contains(later.name.as_str()),
            "{later} is gone, and the report does not name it: {report}"
        );
        world.model.get_mut(later.id).state = State::Purged;
    }
    for database in &mut world.model.databases {
        if database.is_live() && database.place.server == lost {
            let rows = server.rows(&database.name).await;
            database.ledger.accept_loss(safe_until_ms, &rows);
            // A flushed image can have rows that no replay up to their time finds.
            database.restorable_from_ms = now_ms().next_multiple_of(1000);
        }
    }
}

/// Writes to a database until its group has archived another object, and returns that.
async fn next_object(world: &World, database: &Database) -> PathBuf {
    let objects = || {
        let files = world.root.files(&format!("archive/{}", database.place.group));
        let has_entries = |file: &PathBuf| {
            let is_index = |name: &str| name.len() == 20 && name.parse::<u64>().is_ok();
            let folder = file.parent().and_then(|folder| folder.file_name()?.to_str());
            let name = file.file_name().and_then(|name| name.to_str());
            folder.is_some_and(is_index) && name.is_some_and(is_index)
        };
        BTreeSet::from_iter(files.into_iter().filter(has_entries))
    };
    let before = objects();
    world.aim_writers(|other| other.id == database.id).await;
    let next = async || objects().difference(&before).next().cloned().ok_or("none yet");
    let object = eventually("the archive grows", next).await;
    world.aim_writers(|_| false).await;
    object
}

/// Creates a database, and writes to it until the object store has an image of it.
async fn create_flushed(world: &mut World, place: Place) -> Database {
    let database = create_in(world, place).await;
    world.aim_writers(|_| false).await;
    let server = world.server_of(&database);
    server.site.archived().await;
    let packs = world.root.files("packs");
    server.value(&database.name, "CREATE TABLE bulk (filler)").await;
    for _ in 0..3 {
        let insert = "INSERT INTO bulk VALUES (randomblob(30000))";
        server.value(&database.name, insert).await;
    }
    eventually("the database is flushed", async || {
        let has_new_pack = world.root.files("packs").iter().any(|pack| !packs.contains(pack));
        has_new_pack.then_some(()).ok_or("there is no new pack")
    })
    .await;
    database
}

/// Runs `orion recover` for each group of a destroyed server, starts that, and returns the reports.
async fn recover_groups(world: &mut World, lost: usize, archive: Archive) -> String {
    let server = &world.servers[lost];
    let mut reports = String::new();
    for group in &server.groups {
        let mut command = server.site.nodes[0].command("recover");
        command.args(["--group", group.as_str(), "--group-is-lost"]);
        // The missing object may have writes that a durability covers.
        command.args((archive == Archive::WithGap).then_some("--force"));
        let report = output(command).await;
        reports += &report.unwrap_or_else(|error| panic!("the recovery of {group} failed: {error}"));
    }
    start_again(world, lost).await;
    reports
}

async fn start_again(world: &mut World, lost: usize) {
    let server = &mut world.servers[lost];
    server.lost = CancellationToken::new();
    server.recover().await;
    world.await_fleet().await;
}
