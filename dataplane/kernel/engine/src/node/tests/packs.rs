//! Tests of many small databases on one node: shared log entries, and the collection of packs.

use super::{count, drop_and_purge, insert, options, run, started, with_table};
use crate::node::Node;
use futures::future::join_all;
use orion_core::entry::Kind;
use orion_group::archive;
use orion_group::group::Pack;
use orion_group::materialize::{collect_packs, pack};
use std::time::Duration;

pub(super) async fn pack_all(node: &Node) {
    let group = &node.home.group;
    pack(group, &group.catalog.dirty()).await.expect("packed");
    assert_eq!(group.catalog.overlay_bytes(), 0);
}

async fn is_in_a_pack(node: &Node, marker: &str) -> bool {
    for path in node.store().list(&"packs".into()).await.expect("listed") {
        let content = node.store().get(&path).await.expect("read").unwrap_or_default();
        if content
            .windows(marker.len())
            .any(|bytes| bytes == marker.as_bytes())
        {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_of_many_databases_share_entries_and_are_refused_separately() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    let names = Vec::from_iter((0..24).map(|number| format!("db{number}")));
    join_all(names.iter().map(|name| with_table(&node, name))).await;
    let group = &node.home.group;
    let first = node.home.group.applied_index().0 + 1;
    // Two writers for each database keep two of its commits in flight.
    join_all(names.iter().chain(&names).map(|name| insert(&node, name, 20))).await;
    for name in &names {
        assert_eq!(count(&node, name).await, 40);
    }
    let entries = group
        .entries(first, group.applied_index().0, usize::MAX)
        .expect("read");
    let is_batch = |entry: &orion_raft::raft::Entry| matches!(&entry.payload, openraft::EntryPayload::Normal(proposal) if matches!(proposal.command.kind, Some(Kind::Batch(_))));
    assert!(entries.iter().any(is_batch));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purged_database_leaves_its_pack_and_its_neighbour_stays() {
    const MARKER: &str = "Qz7Xv93kWp4Lm";
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.materialize.pack_bytes = 1 << 20;
    options.base.outdated_for = Duration::from_millis(100);
    options.archive = Some(archive::Options {
        interval: Duration::from_millis(20),
        retention: Duration::from_millis(200),
        ..archive::Options::default()
    });
    let node = started(options).await;
    let group = &node.home.group;
    for name in ["gone", "stays"] {
        with_table(&node, name).await;
        insert(&node, name, 3).await;
    }
    run(
        &node,
        "gone",
        &[&format!("INSERT INTO t (v) VALUES ('{MARKER}')")],
    )
    .await;
    pack_all(&node).await;
    let collect_for_a_while = async || {
        for _ in 0..12 {
            tokio::time::sleep(Duration::from_millis(150)).await;
            collect_packs(group).await.expect("collected");
            assert!(node.home.try_to_archive().await);
        }
    };
    let before = group.catalog.settings::<Pack>();
    collect_for_a_while().await;
    assert_eq!(
        group.catalog.settings::<Pack>(),
        before,
        "a pack without garbage stays as it is"
    );
    assert!(is_in_a_pack(&node, MARKER).await);

    drop_and_purge(&node, "gone").await;
    collect_for_a_while().await;
    assert!(!is_in_a_pack(&node, MARKER).await);
    assert_eq!(group.catalog.settings::<Pack>().len(), 1);
    assert_eq!(node.store().list(&"packs".into()).await.expect("listed").len(), 1);
    let image = group
        .catalog
        .find("stays")
        .expect("served")
        .published
        .load()
        .checkpoint
        .clone();
    let header = group
        .pages
        .bases
        .uncached()
        .header(&image.expect("an image"))
        .await;
    assert_eq!(header.expect("intact").extent.page_count, 2);
    assert_eq!(count(&node, "stays").await, 3);
    node.stop().await;
}
