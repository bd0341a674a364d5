//! A crash during an import.

use crate::server::{Server, TIMEOUT};
use bytes::Bytes;
use orion_api::Value;
use orion_api::admin::{CreateDatabase, Import, StartImport};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::path::Path;
use std::time::{Duration, Instant};

async fn upload(client: &Client, file: &Bytes) -> Import {
    let start = StartImport {
        database: CreateDatabase::named("shop".parse().expect("a name")),
        file_bytes: file.len() as u64,
    };
    let import = client.start_import(&start).await.expect("it starts");
    // The server may die before it answers.
    let _ = client.put_import_part(&import, 0, file.clone()).await;
    import
}

/// Whether a table file lies below `dir` with `id` in its path.
fn has_tables(dir: &Path, id: &str) -> bool {
    let is_table = dir.extension().is_some_and(|it| it == "sst") && dir.to_string_lossy().contains(id);
    let mut entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    is_table || entries.any(|entry| has_tables(&entry.path(), id))
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_that_a_crash_ends_leaves_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let (path, objects) = (dir.path().join("shop.db"), dir.path().join("objects"));
    let made =
        rusqlite::Connection::open(&path).and_then(|file| file.execute_batch("CREATE TABLE t AS SELECT 7"));
    made.expect("a file");
    let file = Bytes::from(std::fs::read(&path).expect("read"));

    let mut server = Server::start(dir.path(), Some("import::after_store:1")).await;
    let lost = upload(&Client::new(&server.url, None).expect("a client"), &file).await;
    server.has_died_as_ordered().await;
    assert!(
        has_tables(&objects, &lost.id.to_string()),
        "the pages were stored"
    );

    let mut server = Server::start(dir.path(), None).await;
    let client = Client::new(&server.url, None).expect("a client");
    let deadline = Instant::now() + TIMEOUT;
    while has_tables(&objects, &lost.id.to_string()) {
        assert!(Instant::now() < deadline, "the pages are not deleted");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
    let all = client.all_databases(true).await.expect("listed");
    assert!(all.iter().all(|database| database.id != lost.id), "{all:?}");

    // The name is free, and an import that has completed survives a crash.
    let import = upload(&client, &file).await;
    while !client
        .get_import(&import)
        .await
        .expect("it is known")
        .phase
        .has_ended()
    {}
    server.kill();
    let server = Server::start(dir.path(), None).await;
    let client = Client::new(&server.url, None)
        .expect("a client")
        .with_database("shop");
    let read = client
        .execute(Statement::new("SELECT * FROM t"), &SqlOptions::default())
        .await;
    assert_eq!(read.expect("it serves").rows, [[Value::Integer(7)]]);
}
