//! Tests of per-database policies and of the limit on databases, on a whole node.

use super::several::wait;
use super::{options, started};
use crate::node::Node;
use crate::node::lifecycle::LifecycleError;
use crate::node::options::Options;
use orion_api::Code;
use orion_api::admin::POLICY_FORMAT;
use orion_api::hrana::ReadPolicy;
use orion_core::entry::{Limits, Policy};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

async fn start(dir: &Path, change: impl FnOnce(&mut Options)) -> Arc<Node> {
    let mut options = options(dir);
    change(&mut options);
    started(options).await
}

async fn create(node: &Node, name: &str) -> Result<(), LifecycleError> {
    node.create(None, name, Limits::default(), None).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_database_goes_when_its_own_retention_is_over() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), |_| {}).await;
    let at_once = |policy: Policy| policy.with_retention(Some(Duration::ZERO));
    for name in ["app", "other"] {
        create(&node, name).await.expect("created");
    }
    let changed = node.change_policy("app", at_once).await.expect("changed");
    assert_eq!(changed.policy.retention(), Some(Duration::ZERO));
    for name in ["app", "other"] {
        node.drop_database(name).await.expect("dropped");
    }
    // Without its group it takes no snapshot at its end: what the next one knows is from the log.
    node.home.group.stop().await;
    node.stop().await;
    drop(node);
    let node = start(dir.path(), |_| {}).await;
    let purged = |name: &str| {
        let all = node.list(true);
        let found = all.iter().find(|info| info.name.as_str() == name);
        found.expect("its tombstone").purged_at_ms.is_some()
    };
    wait(&node, "it goes", || purged("app")).await;
    assert!(!purged("other"), "the node's retention is a week");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_come_back_by_the_log_and_by_a_snapshot() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), |_| {}).await;
    create(&node, "app").await.expect("created");
    let local = |policy: Policy| policy.with_reads(ReadPolicy::Local);
    node.change_policy("app", local).await.expect("changed");
    node.home.group.stop().await;
    node.stop().await;
    drop(node);
    for by in ["the log", "a snapshot"] {
        let node = start(dir.path(), |_| {}).await;
        let database = node.databases.find("app").expect("there");
        assert_eq!(database.read_policy(), ReadPolicy::Local, "by {by}");
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn policies_are_refused_while_a_member_may_not_support_them() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), |options| options.format_level = POLICY_FORMAT - 1).await;
    create(&node, "app").await.expect("created");
    let local = |policy: Policy| policy.with_reads(ReadPolicy::Local);
    let refused = node.change_policy("app", local).await.map(drop);
    let refused = refused.expect_err("an older release would not apply it");
    assert_eq!(refused.code(), Code::FormatPending, "{refused}");
    let nothing = node.change_policy("app", |policy| policy).await;
    nothing.expect("it is so already");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_takes_so_many_databases_and_no_more() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), |options| options.databases_max = 2).await;
    for name in ["a", "b"] {
        create(&node, name).await.expect("created");
    }
    let refused = create(&node, "c").await.expect_err("it is full");
    assert_eq!(refused.code(), Code::Quota, "{refused}");
    node.drop_database("a").await.expect("dropped");
    create(&node, "c").await.expect("there is room again");
    node.stop().await;
}
