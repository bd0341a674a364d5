//! The server logs a warning for the first write that names no database while other databases exist.

use crate::server::{RunOptions, Server};
use orion_api::admin::CreateDatabase;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;

#[tokio::test(flavor = "multi_thread")]
async fn the_first_unnamed_write_beside_other_databases_is_logged() {
    let dir = tempfile::tempdir().expect("a folder");
    let log = dir.path().join("log");
    let run_options = RunOptions {
        log: Some(&log),
        ..RunOptions::default()
    };
    let server = Server::live(dir.path(), run_options).await;
    let unnamed = Client::new(&server.url, None).expect("a client");
    let warnings_after = async |client: &Client, sql: &str| {
        client
            .execute(Statement::new(sql), &SqlOptions::default())
            .await
            .expect(sql);
        std::fs::read_to_string(&log)
            .expect("its log")
            .matches("names no database")
            .count()
    };
    let insert = "INSERT INTO t VALUES (1)";
    assert_eq!(warnings_after(&unnamed, "CREATE TABLE t (v)").await, 0);
    let other = CreateDatabase::named("app".parse().expect("a name"));
    unnamed.create_database(&other).await.expect("created");
    assert_eq!(warnings_after(&unnamed.with_database("default"), insert).await, 0);
    assert_eq!(warnings_after(&unnamed, "SELECT * FROM t").await, 0);
    assert_eq!(warnings_after(&unnamed, insert).await, 1);
    assert_eq!(warnings_after(&unnamed, insert).await, 1);
}
