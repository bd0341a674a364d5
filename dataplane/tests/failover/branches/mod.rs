//! Branches that share objects, restores in place, views of the past, and restores of one table.

mod in_place;
mod past;
mod random;
mod scale;
mod tables;

use crate::restore::DIGEST;
use crate::site::{Root, Site, eventually, name, until};
use orion_api::admin::DatabaseState;
use orion_api::{Code, Value};
use std::time::Duration;

async fn digest(site: &Site, database: &str) -> Value {
    eventually("a read", async || site.sql(database, DIGEST).await).await
}

/// The sizes of the table files below a path.
fn tables(root: &Root, path: &str) -> Vec<u64> {
    let files = root.files(path).into_iter();
    let tables = files.filter(|it| it.extension().is_some_and(|it| it == "sst"));
    tables.filter_map(|it| Some(it.metadata().ok()?.len())).collect()
}

/// The shared and the own bytes.
async fn stored(site: &Site, database: &str) -> (u64, u64) {
    let history = site
        .admin()
        .history(&name(database), Duration::ZERO)
        .await
        .expect("a history");
    (
        history.shared_bytes.expect("known"),
        history.own_bytes.expect("known"),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_shares_until_it_is_detached_and_a_long_chain_is_flattened() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("app", 10_000).await;
    let expected = digest(&site, "app").await;
    site.db("branch app b1").await.expect("branched");
    site.db("branch app whole --copy").await.expect("copied");
    let (branch, (shared, own)) = (site.database("b1").await, stored(&site, "b1").await);
    assert!(shared > 3_000_000 && own < 10_000, "{shared} {own}");
    assert!(tables(&root, &format!("db/{}", branch.id)).iter().sum::<u64>() < 10_000);
    assert_eq!(branch.parent.expect("a parent").name, Some(name("app")));
    assert_eq!(stored(&site, "whole").await.0, 0);
    let shown = site.db("get b1").await.expect("shown");
    assert!(shown.contains("shared_bytes") && shown.contains("app"), "{shown}");

    for depth in 2..=9 {
        site.db(&format!("branch b{} b{depth}", depth - 1))
            .await
            .expect("branched");
        assert_eq!(
            stored(&site, &format!("b{depth}")).await.0 > 0,
            depth <= 8,
            "{depth}"
        );
    }
    site.db("detach b8").await.expect("detached");
    assert_eq!(stored(&site, "b8").await.0, 0);
    for database in ["b1", "b7", "b8", "b9", "whole"] {
        assert_eq!(digest(&site, database).await, expected, "{database}");
        site.db(&format!("verify {database}")).await.expect("sound");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_is_dropped_at_the_end_of_its_time_to_live_and_an_undrop_has_none() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("app", 10).await;
    site.db("branch app kept --ttl 1h").await.expect("branched");
    site.db("branch app brief --ttl 1s").await.expect("branched");
    let read = async || site.admin().get_database(&name("brief")).await;
    until("it is dropped", read, |it| it.state == DatabaseState::Dropped).await;
    let gone = site.sql("brief", DIGEST).await.expect_err("dropped");
    assert_eq!(gone.code(), Some(Code::DatabaseNotFound));
    site.db("undrop brief").await.expect("undropped");
    assert_eq!(site.database("brief").await.expires_at_ms, None);
    assert!(site.database("kept").await.expires_at_ms.is_some());
    site.db("set-policy kept --no-ttl").await.expect("changed");
    assert_eq!(site.database("kept").await.expires_at_ms, None);
    site.owns("kept", 10).await;
}
