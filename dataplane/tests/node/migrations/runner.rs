//! The runner applies each file once and completely, whatever the file contains and the network does.

use super::{count, start};
use crate::running::{Running, TIMEOUT};
use axum::response::IntoResponse;
use bytes::Bytes;
use http::{Request, StatusCode};
use http_body_util::{BodyExt, Full};
use orion_api::client::{Client, Handler, PendingReply, SqlOptions};
use orion_migrate::{Migrations, Runner};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Migrates `app`, and returns the number of files that this applied.
async fn migrate(server: &Running, files: &[(&str, &str)]) -> Result<usize, String> {
    let files = Migrations::from_keys(files.iter().map(|&(key, sql)| (key.into(), sql.into())));
    run(&server.client.with_database("app"), &files.expect("valid files")).await
}

async fn run(client: &Client, files: &Migrations) -> Result<usize, String> {
    let mut runner = Runner::new(client, files).retrying(TIMEOUT);
    runner.run().await.map_err(|error| error.to_string())?;
    Ok(runner.applied().len())
}

async fn assert_refused(server: &Running, files: &[(&str, &str)], expected: &str) {
    let error = migrate(server, files).await.expect_err(expected);
    assert!(error.contains(expected), "{error}");
}

/// Twelve files, each of which would add another row if it ran again.
fn inserts() -> Migrations {
    let sql = "CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES (1)";
    Migrations::from_keys((1..=12).map(|n| (format!("{n}.sql"), sql.into()))).expect("valid files")
}

#[tokio::test(flavor = "multi_thread")]
async fn files_that_contradict_the_history_or_fail_leave_nothing_behind() {
    let (_dir, server) = start(&["app"]).await;
    let first = (
        "a--5.sql",
        "CREATE TABLE t (v UNIQUE);\nCREATE TABLE c (v REFERENCES t (v) DEFERRABLE INITIALLY DEFERRED);",
    );
    let insert = "INSERT INTO t VALUES (1)";
    assert_eq!(migrate(&server, &[first]).await, Ok(1));
    assert_refused(&server, &[(first.0, insert)], "a/5.sql has changed").await;
    assert_refused(
        &server,
        &[("a--05.sql", first.1)],
        "a/5.sql was applied, but is missing",
    )
    .await;
    assert_refused(
        &server,
        &[first, ("a--4.sql", insert)],
        "a/4.sql is new, but sorts before a/5.sql",
    )
    .await;
    for (last, expected) in [
        (insert, "a/6.sql, line 3: UNIQUE constraint failed"),
        (
            "INSERT OR ROLLBACK INTO t VALUES (1); INSERT INTO t VALUES (2)",
            "line 3: UNIQUE",
        ),
        ("SELEKT 1", "line 3: near \"SELEKT\""),
        ("VACUUM", "line 3: cannot VACUUM"),
        (
            "INSERT INTO c VALUES (7)",
            "a/6.sql: FOREIGN KEY constraint failed",
        ),
        (
            "PRAGMA foreign_keys=OFF; INSERT INTO c VALUES (7)",
            "rows in \"c\" that refer to missing rows of \"t\"",
        ),
        (
            "DROP TABLE _orion_migrations",
            "line 3: \"_orion_migrations\" is owned by the server",
        ),
    ] {
        let sql = format!("BEGIN; {insert}; COMMIT;\n\n{last}");
        assert_refused(&server, &[first, ("a--6.sql", &sql)], expected).await;
        assert_eq!(count(&server, "app", "t").await, 0, "{last}");
        assert_eq!(count(&server, "app", "_orion_migrations").await, 1, "{last}");
    }
    let windows = format!("\u{feff}{}\r\n", first.1.replace('\n', "\r\n"));
    let files = [
        (first.0, &*windows),
        ("a--6.sql", insert),
        ("b--1.sql", "-- nothing"),
    ];
    assert_eq!(migrate(&server, &files).await, Ok(2));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ownership_and_child_rows_survive_rebuilds_and_renames() {
    let (_dir, server) = start(&["app"]).await;
    let rebuild = "CREATE TABLE new (id INTEGER PRIMARY KEY, name TEXT, face F32_BLOB(2));
        INSERT INTO new (id, name) SELECT id, name FROM users;";
    let swap = "DROP TABLE users; ALTER TABLE new RENAME TO users;";
    let plain = format!("{rebuild} {swap}");
    let with_pragma = format!(
        "PRAGMA foreign_keys=OFF; BEGIN; {rebuild} DELETE FROM users; {swap} COMMIT; PRAGMA foreign_keys=ON;"
    );
    let dialect = "ALTER TABLE users RENAME TO people;
        ALTER TABLE people ALTER COLUMN name TO name TEXT NOT NULL DEFAULT '';
        CREATE INDEX faces ON people (libsql_vector_idx(face));
        CREATE VIRTUAL TABLE search USING fts5(name);
        CREATE TRIGGER sync AFTER INSERT ON people BEGIN
            INSERT INTO search VALUES (CASE WHEN 1 THEN new.name END);
        END;
        CREATE TEMP TABLE names AS SELECT 'grace' AS name;
        INSERT INTO people SELECT 2, name, vector('[1,2]') FROM names;";
    let files = [
        (
            "auth--1.sql",
            "CREATE TABLE users (id INTEGER PRIMARY KEY, name); INSERT INTO users VALUES (1, 'ada')",
        ),
        (
            "shop--1.sql",
            "CREATE TABLE carts (user REFERENCES users ON DELETE CASCADE); INSERT INTO carts SELECT id FROM users",
        ),
        ("auth--2.sql", &plain),
        ("auth--3.sql", &with_pragma),
        ("auth--4.sql", dialect),
    ];
    for end in 1..=files.len() {
        assert_eq!(migrate(&server, &files[..end]).await, Ok(1));
    }
    for sql in [
        "DELETE FROM people",
        "DROP INDEX faces",
        "DROP TRIGGER sync",
        "DELETE FROM search_idx",
    ] {
        let sql = format!("DELETE FROM carts; {sql}");
        let all = [&files[..], &[("shop--2.sql", &*sql)]].concat();
        assert_refused(&server, &all, "is owned by feature \"auth\"").await;
    }
    for from in [
        "carts",
        "search('grace')",
        "vector_top_k('faces', vector('[1,2]'), 1)",
    ] {
        assert_eq!(count(&server, "app", from).await, 1, "{from}");
    }
    let orphan = server.run("app", "INSERT INTO carts VALUES (9)").await;
    orphan.expect_err("foreign keys are on for other clients");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_runners_apply_each_file_once() {
    let (_dir, server) = start(&["app"]).await;
    let (client, files) = (server.client.with_database("app"), inserts());
    let applied = futures::future::join_all((0..6).map(|_| run(&client, &files))).await;
    assert_eq!(applied.into_iter().sum::<Result<usize, _>>(), Ok(12));
    assert_eq!(count(&server, "app", "t").await, 12);
    server.stop().await;
}

/// A proxy that sends some requests twice, drops some, and loses the replies of others.
#[derive(Debug)]
struct Unreliable(Client, AtomicUsize);

impl Handler for Unreliable {
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply {
        const FAULTS: [(usize, bool); 7] = [
            (1, true),
            (1, false),
            (1, true),
            (2, true),
            (1, true),
            (0, false),
            (1, false),
        ];
        let (sends, replies) = FAULTS[self.1.fetch_add(1, Ordering::Relaxed) % FAULTS.len()];
        let client = self.0.clone();
        Box::pin(async move {
            let Ok(body) = request.into_body().collect().await;
            let pipeline = serde_json::from_slice(&body.to_bytes()).expect("a pipeline");
            let mut reply = None;
            for _ in 0..sends {
                reply = Some(
                    client
                        .pipeline(&pipeline, &SqlOptions::default())
                        .await
                        .expect("a reply"),
                );
            }
            let reply = reply
                .filter(|_| replies)
                .map(axum::Json)
                .ok_or(StatusCode::BAD_GATEWAY);
            reply
                .into_response()
                .map(|body| body.map_err(std::io::Error::other).boxed_unsync())
        })
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn lost_and_repeated_requests_apply_each_file_once() {
    let (_dir, server) = start(&["app"]).await;
    let proxy = Unreliable(server.client.with_database("app"), AtomicUsize::new(0));
    run(&Client::in_process(Arc::new(proxy)), &inserts())
        .await
        .expect("it completes");
    assert_eq!(count(&server, "app", "t").await, 12);
    server.stop().await;
}
