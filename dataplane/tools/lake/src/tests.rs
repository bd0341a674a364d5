//! `tests/functions` reads the datasets with DuckDB and pyiceberg. These tests cover exports that overlap or end early.

use super::*;
use object_store::memory::InMemory;

async fn open(store: &Arc<InMemory>, format: Format) -> Result<Lake> {
    Lake::open(Arc::<InMemory>::clone(store), "s3://lake".to_owned(), format, &[]).await
}

async fn add(lake: &Lake, database: &str, version: &str) {
    let snapshot = Connection::open_in_memory().expect("a database");
    snapshot
        .execute_batch("CREATE TABLE t (a); INSERT INTO t VALUES (1)")
        .expect("a row");
    lake.add(database, version.to_owned(), snapshot)
        .await
        .expect("added");
}

#[tokio::test]
async fn an_export_that_is_cut_off_is_completed_by_the_next() {
    let store = Arc::new(InMemory::new());
    add(&open(&store, Format::Iceberg).await.expect("opened"), "a", "1").await;
    let lake = open(&store, Format::Iceberg).await.expect("opened");
    assert!(!lake.has("a", "1"), "it was not committed");
    add(&lake, "a", "1").await;
    lake.commit(None).await.expect("committed");
    let published = ["t/metadata/version-hint.text", "t/metadata/v1.metadata.json"];
    let metadata = lake
        .objects
        .get(published[1])
        .await
        .expect("read")
        .expect("published");
    lake.objects
        .delete(published.map(str::to_owned).into())
        .await
        .expect("deleted");

    let lake = open(&store, Format::Iceberg).await.expect("opened");
    assert!(lake.has("a", "1") && !lake.has("a", "2"));
    lake.commit(None).await.expect("committed");
    assert_eq!(
        lake.objects.get(published[0]).await.expect("read"),
        Some(b"1".to_vec())
    );
    assert_eq!(
        lake.objects.get(published[1]).await.expect("read"),
        Some(metadata)
    );
}

#[tokio::test]
async fn an_export_does_not_overwrite_another() {
    let store = Arc::new(InMemory::new());
    let first = open(&store, Format::Iceberg).await.expect("opened");
    let second = open(&store, Format::Iceberg).await.expect("opened");
    add(&first, "a", "1").await;
    add(&second, "b", "1").await;
    first.commit(None).await.expect("committed");
    let refusal = |result: Result<()>| result.expect_err("refused").to_string();
    assert!(refusal(second.commit(None).await.map(drop)).contains("another export"));
    assert!(refusal(open(&store, Format::Parquet).await.map(drop)).contains("other format"));

    let used = Objects(Arc::new(InMemory::new()));
    used.put("t/a.parquet", vec![1]).await.expect("written");
    let opened = Lake::open(used.0, String::new(), Format::Parquet, &[]).await;
    assert!(refusal(opened.map(drop)).contains("has files"));
}
