//! Folders of other tools, and histories of the earlier release, against a real server.

use super::{count, start, write};
use crate::running::Running;
use orion_migrate::{Migrations, Runner};
use serde::Deserialize;
use std::collections::BTreeMap;
use std::path::Path;

/// Applies a folder, and returns the names of the files that ran.
async fn migrate(server: &Running, database: &str, folder: &Path) -> Result<String, String> {
    let files = Migrations::from_folder(folder).map_err(|error| error.to_string())?;
    let client = server.client.with_database(database);
    let mut runner = Runner::new(&client, &files);
    runner.run().await.map_err(|error| error.to_string())?;
    Ok(runner
        .applied()
        .iter()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(" "))
}

/// A folder that commit 865c772e applied. Never edit `files` or `dump`: they stand for what users have.
#[derive(Deserialize)]
struct Recorded {
    name: String,
    files: BTreeMap<String, String>,
    /// The statements that rebuild the database as that commit left it, with its history.
    dump: Vec<String>,
    /// The files that a user adds afterwards, and the one of them that must run.
    added: BTreeMap<String, String>,
    runs: String,
}

#[tokio::test(flavor = "multi_thread")]
async fn histories_of_the_earlier_release_stay_valid() {
    let (dir, server) = start(&[]).await;
    let all: Vec<Recorded> = serde_json::from_str(include_str!("histories.json")).expect("JSON");
    for case in all {
        let (name, folder) = (&case.name, dir.path().join("folders").join(&case.name));
        server.create(name).await;
        for sql in &case.dump {
            server.run(name, sql).await.expect("it runs");
        }
        for (files, expected) in [(&case.files, ""), (&case.added, &case.runs)] {
            files.iter().for_each(|(file, text)| write(&folder, file, text));
            assert_eq!(
                migrate(&server, name, &folder).await.as_deref(),
                Ok(expected),
                "{name}"
            );
        }
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn flyway_repeats_changed_files_and_starts_new_databases_from_a_baseline() {
    let (dir, server) = start(&["old", "new"]).await;
    let folder = dir.path().join("m");
    let apply = async |database| migrate(&server, database, &folder).await.expect("it applies");
    write(&folder, "2025/V1__a.sql", "CREATE TABLE t (v)");
    write(&folder, "R__rows.sql", "INSERT INTO t (v) VALUES (1)");
    assert_eq!(apply("old").await, "2025/V1__a.sql R__rows.sql");
    assert_eq!(apply("old").await, "");

    write(&folder, "2026/V2__a.sql", "ALTER TABLE t ADD w");
    write(&folder, "B2__all.sql", "CREATE TABLE t (v, w)");
    assert_eq!(apply("old").await, "2026/V2__a.sql");
    assert_eq!(apply("new").await, "B2__all.sql R__rows.sql");

    write(&folder, "2026/V3__a.sql", "DELETE FROM t; VACUUM");
    write(&folder, "2026/V3__a.sql.conf", "executeInTransaction=false");
    write(&folder, "R__rows.sql", "INSERT INTO t VALUES (2, 2)");
    for database in ["old", "new"] {
        assert_eq!(apply(database).await, "2026/V3__a.sql R__rows.sql");
        assert_eq!(apply(database).await, "");
        assert_eq!(count(&server, database, "t").await, 1);
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn prisma_rebuilds_a_table_and_a_refused_file_holds_back_all() {
    let (dir, server) = start(&["app"]).await;
    let folder = dir.path().join("m");
    write(
        &folder,
        "migration_lock.toml",
        "# A comment\nprovider = \"sqlite\"\n",
    );
    write(
        &folder,
        "0_init/migration.sql",
        "CREATE TABLE a (id INTEGER PRIMARY KEY); CREATE TABLE b (a REFERENCES a ON DELETE CASCADE);
         INSERT INTO a VALUES (1); INSERT INTO b VALUES (1);",
    );
    let rebuild = "PRAGMA defer_foreign_keys=ON; PRAGMA foreign_keys=OFF;
        CREATE TABLE new_a (id INTEGER PRIMARY KEY, v); INSERT INTO new_a (id) SELECT id FROM a;
        DROP TABLE a; ALTER TABLE new_a RENAME TO a; PRAGMA foreign_keys=ON; PRAGMA defer_foreign_keys=OFF;";
    let second = "20260301080000_v/migration.sql";
    write(&folder, second, &format!("{rebuild}\n-- Revert\nDROP TABLE a;"));
    let error = migrate(&server, "app", &folder).await.expect_err("it is refused");
    assert!(error.contains("line 4: \"-- Revert\""), "{error}");
    assert_eq!(count(&server, "app", "sqlite_schema").await, 0);

    write(&folder, second, rebuild);
    write(&folder, "20260301080000_v/down.sql", "DROP TABLE a");
    assert_eq!(
        migrate(&server, "app", &folder).await,
        Ok(format!("0_init/migration.sql {second}"))
    );
    assert_eq!(count(&server, "app", "b").await, 1);
    // The folders are one feature, which still owns its tables.
    write(&folder, "shop/20260302080000.sql", "DROP TABLE b");
    let error = migrate(&server, "app", &folder).await.expect_err("it is refused");
    assert!(error.contains("is owned by the top folder"), "{error}");
    server.stop().await;
}
