//! Tests that work over many databases does not fill the page cache.

use super::Setup;
use crate::database::{Allowance, RequestOptions};
use crate::node::tests::{Script, until};
use orion_core::page::PageNo;
use std::sync::Arc;

#[tokio::test]
async fn maintenance_leaves_only_the_pages_of_databases_in_use_in_the_cache() {
    let dir = tempfile::tempdir().expect("a folder");
    let Setup {
        node,
        database: in_use,
    } = Setup::start(dir.path(), |_| {}).await;
    node.create(None, "idle", Default::default(), None)
        .await
        .expect("created");
    let maintenance = RequestOptions {
        allowance: Some(Allowance::Unlimited),
        ..RequestOptions::default()
    };
    let mut entries = Vec::new();
    for database in [in_use, node.databases.find("idle").expect("there")] {
        let script = Script::new(&["CREATE TABLE notes AS SELECT zeroblob(20000) AS text"]);
        database.run(script, &maintenance).await.expect("it runs");
        entries.push(Arc::clone(&database.entry));
        Setup {
            node: node.clone(),
            database,
        }
        .materialize()
        .await;
    }
    let cached = |index: usize| {
        let snapshot = entries[index].published.load();
        let pages = (1..=snapshot.extent.page_count).filter_map(PageNo::new);
        pages
            .filter(|no| node.pages().in_memory(&snapshot, *no).is_some())
            .count()
    };
    until("the idle database's pages have left", || cached(1) == 0).await;
    assert_eq!(cached(0), entries[0].published.load().extent.page_count as usize);
}
