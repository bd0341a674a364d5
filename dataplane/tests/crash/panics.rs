//! SQL that makes rusqlite panic gets a normal response, and leaves no panic message in the server's log.

use crate::server::{RunOptions, Server};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;

#[tokio::test(flavor = "multi_thread")]
async fn input_that_makes_rusqlite_panic_is_answered_and_not_logged() {
    let dir = tempfile::tempdir().expect("a folder");
    let log = dir.path().join("log");
    let run_options = RunOptions {
        log: Some(&log),
        ..RunOptions::default()
    };
    let server = Server::live(dir.path(), run_options).await;
    let client = Client::new(&server.url, None).expect("a client");
    for (sql, works) in [
        ("SELECT * FROM pragma_table_info(CAST(x'ff' AS TEXT))", false),
        ("CREATE TABLE t (a [b] é)", true),
        ("SELECT a FROM t", true),
    ] {
        let answer = client.execute(Statement::new(sql), &SqlOptions::default()).await;
        assert_eq!(answer.is_ok(), works, "{sql}: {answer:?}");
    }
    let logged = std::fs::read_to_string(&log).expect("its log");
    assert!(!logged.contains("panicked"), "{logged}");
}
