//! The commands that act on all databases of a server, or of its fleet.

use crate::mixed::ledger;
use crate::mixed::world::World;
use orion_api::admin;
use orion_core::clock::now_ms;
use parquet::file::reader::{FileReader, SerializedFileReader};
use parquet::record::RowAccessor;
use std::collections::BTreeSet;

/// Adds a migration, and applies all of them. Migration `n` inserts the row `-n`, which the ledger tracks.
pub async fn migrate(world: &mut World) {
    let server = world.pick_server();
    world.migrations += 1;
    let (last, folder) = (world.migrations, world.files.path().join("migrations"));
    world.note(format_args!("migrate server {server} to {last}"));
    let sql = format!("CREATE TABLE step{last} (x);\nINSERT INTO ledger (n) VALUES (-{last});\n");
    std::fs::create_dir_all(&folder).expect("a folder");
    std::fs::write(folder.join(format!("{last:04}_step.sql")), sql).expect("a file");
    let writes = || {
        let databases = world.covered_by(server);
        databases.flat_map(|database| (1..=last).map(move |n| (&database.ledger, -n)))
    };
    writes().for_each(|(ledger, row)| ledger.begin(row));
    let (site, command) = (
        &world.servers[server].site,
        format!("migrate --all {}", folder.display()),
    );
    site.db(&command).await.expect("the migration");
    writes().for_each(|(ledger, row)| ledger.acknowledge(row));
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
