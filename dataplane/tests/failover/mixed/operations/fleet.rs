//! The commands that act on all databases of a server, or of its fleet.

use crate::mixed::ledger::{self, Ledger};
use crate::mixed::world::World;
use crate::site::{name, until};
use orion_api::admin;
use orion_core::clock::now_ms;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::RowAccessor;
use rand::RngExt;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::sleep;

/// Adds a migration, and returns the folder. Migration `n` inserts the row `-n`, which the ledger tracks.
fn add_migration(world: &mut World) -> PathBuf {
    world.migrations += 1;
    let (last, folder) = (world.migrations, world.files.path().join("migrations"));
    let sql = format!("CREATE TABLE step{last} (x);\nINSERT INTO ledger (n) VALUES (-{last});\n");
    std::fs::create_dir_all(&folder).expect("a folder");
    std::fs::write(folder.join(format!("{last:04}_step.sql")), sql).expect("a file");
    folder
}

/// Calls `note` with each row that the migrations so far give a server's databases.
fn each_migrated_row(world: &World, server: usize, note: fn(&Ledger, i64)) {
    for database in world.covered_by(server) {
        (1..=world.migrations).for_each(|n| note(&database.ledger, -n));
    }
}

pub async fn migrate(world: &mut World) {
    let (server, folder) = (world.pick_server(), add_migration(world));
    world.note(format_args!("migrate server {server} to {}", world.migrations));
    each_migrated_row(world, server, Ledger::begin);
    let command = format!("migrate --all {}", folder.display());
    world.servers[server]
        .site
        .db(&command)
        .await
        .expect("the migration");
    each_migrated_row(world, server, Ledger::acknowledge);
}

/// Lets the servers migrate in waves, and sometimes kills a server meanwhile.
pub async fn roll_out(world: &mut World) {
    let (server, folder) = (world.pick_server(), add_migration(world));
    let (rollout, kills) = (
        format!("rollout-{}", world.migrations),
        world.rng.random_ratio(1, 2),
    );
    world.note(format_args!("start {rollout} at server {server}"));
    each_migrated_row(world, server, Ledger::begin);
    let command = format!(
        "migrate --all {} --name {rollout} --wave 30% --rate 4 --detach",
        folder.display()
    );
    world.servers[server]
        .site
        .db(&command)
        .await
        .expect("the rollout starts");
    if kills {
        sleep(Duration::from_millis(world.rng.random_range(0..2500))).await;
        super::groups::kill(world).await;
    }
    let ended = end_of(world, server, &rollout).await;
    assert_eq!((ended.total.failed, ended.total.pending), (0, 0), "{ended:?}");
    each_migrated_row(world, server, Ledger::acknowledge);
    let report = world.servers[server]
        .client
        .rollout_report(&name(&rollout))
        .await
        .expect("the report");
    for database in world.covered_by(server) {
        let entry = report.iter().find(|entry| entry.id == database.id);
        assert!(entry.is_some(), "the report lacks {database}: {report:?}");
    }
}

/// Rehearses a migration that empties each ledger. The model then shows that no database has changed.
pub async fn rehearse(world: &mut World) {
    let (server, folder) = (world.pick_server(), tempfile::tempdir().expect("a folder"));
    let rehearsal = format!("rehearsal-{}", world.rng.random::<u32>());
    world.note(format_args!("start {rehearsal} at server {server}"));
    std::fs::create_dir(folder.path().join("trial")).expect("a folder");
    std::fs::write(folder.path().join("trial/1_empty.sql"), "DELETE FROM ledger;").expect("a file");
    for file in std::fs::read_dir(world.files.path().join("migrations"))
        .into_iter()
        .flatten()
        .flatten()
    {
        std::fs::copy(file.path(), folder.path().join(file.file_name())).expect("a copy");
    }
    let command = format!(
        "migrate --all {} --name {rehearsal} --rehearse --detach",
        folder.path().display()
    );
    world.servers[server]
        .site
        .db(&command)
        .await
        .expect("the rehearsal starts");
    let ended = end_of(world, server, &rehearsal).await;
    assert!(
        ended
            .findings
            .iter()
            .all(|it| it.finding.kind == admin::FindingKind::LostRows),
        "{ended:?}"
    );
    let report = world.servers[server]
        .client
        .rollout_report(&name(&rehearsal))
        .await
        .expect("the report");
    for database in world.covered_by(server) {
        let entry = report.iter().find(|entry| entry.id == database.id);
        assert!(
            entry.is_some_and(|it| it.outcome == admin::RolloutOutcome::Migrated),
            "{database}: {report:?}"
        );
    }
}

async fn end_of(world: &World, server: usize, rollout: &str) -> admin::Rollout {
    let client = &world.servers[server].client;
    let has_ended = |it: &admin::Rollout| it.state != admin::RolloutState::Running;
    until(
        "the rollout ends",
        async || client.get_rollout(&name(rollout)).await,
        has_ended,
    )
    .await
}

pub async fn export(world: &mut World) {
    let server = world.pick_server();
    world.note(format_args!("export server {server}"));
    let (folder, began_ms) = (tempfile::tempdir().expect("a folder"), now_ms());
    let command = format!("export --all {}", folder.path().display());
    world.servers[server].site.db(&command).await.expect("the export");
    let period = began_ms..=now_ms();
    let files = std::fs::read_dir(&folder).expect("the folder");
    let files = BTreeSet::from_iter(files.map(|file| file.expect("a file").path()));
    let file_of = |name| folder.path().join(format!("{name}.db"));
    let expected = BTreeSet::from_iter(world.covered_by(server).map(|it| file_of(&it.name)));
    assert_eq!(files, expected, "the files of the export");
    for database in world.covered_by(server) {
        let rows = ledger::rows_in(&file_of(&database.name)).expect("an SQLite file");
        database
            .ledger
            .check(&format!("the export of {database}"), &rows, period.clone());
    }
}

pub async fn query(world: &mut World) {
    let server = world.pick_server();
    world.note(format_args!("query server {server}"));
    let began_ms = now_ms();
    let command = format!("query --all --mode list {}", ledger::ROWS.replace(' ', "\t"));
    let printed = world.servers[server].site.db(&command).await.expect("the query");
    let period = began_ms..=now_ms();
    for database in world.covered_by(server) {
        let start = format!("{}|", database.name);
        let rows = printed
            .lines()
            .filter_map(|line| line.strip_prefix(&start)?.parse().ok());
        database.ledger.check(
            &format!("the query of {database}"),
            &Vec::from_iter(rows),
            period.clone(),
        );
    }
}

/// Repeats the export of a server into one directory, so a database that seems unchanged keeps its file.
pub async fn parquet(world: &mut World) {
    let server = world.pick_server();
    world.note(format_args!("export server {server} to Parquet"));
    let (folder, began_ms) = (world.files.path().join(format!("lake{server}")), now_ms());
    let command = format!("export --all {} --format parquet --prune", folder.display());
    world.servers[server].site.db(&command).await.expect("the export");
    let period = began_ms..=now_ms();
    let files = std::fs::read_dir(folder.join("ledger")).into_iter().flatten();
    assert_eq!(
        files.count(),
        world.covered_by(server).count(),
        "the files of the dataset"
    );
    for database in world.covered_by(server) {
        let file =
            std::fs::File::open(folder.join(format!("ledger/{}.parquet", database.name))).expect("a file");
        let reader = SerializedFileReader::new(file).expect("a Parquet file");
        let rows = reader
            .get_row_iter(None)
            .expect("rows")
            .map(|row| row.and_then(|it| it.get_long(1)).expect("a number"));
        database.ledger.check(
            &format!("the dataset of {database}"),
            &Vec::from_iter(rows),
            period.clone(),
        );
    }
}

/// The command's list. The lists of the API and of the views are read during every operation.
pub async fn list(world: &mut World) {
    let server = world.pick_server();
    world.note(format_args!("list server {server}"));
    let json = world.servers[server]
        .site
        .db("list -o json")
        .await
        .expect("the list");
    let listed: Vec<admin::Database> = serde_json::from_str(&json).expect("a list");
    let mut ids = Vec::from_iter(listed.iter().map(|it| it.id));
    ids.sort();
    assert_eq!(
        ids,
        Vec::from_iter(BTreeSet::from_iter(world.covered_by(server).map(|it| it.id))),
        "`orion db list`"
    );
}
