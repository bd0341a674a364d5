//! Tests of per-database token keys on a whole node. They survive restarts, and cannot be set while a member
//! may not support them.

use super::{options, started, until, until_first_entries_are_written};
use crate::node::Node;
use crate::node::lifecycle::LifecycleError;
use crate::node::options::Options;
use futures::FutureExt;
use orion_api::admin::TOKEN_KEYS_FORMAT;
use orion_core::entry::{FORMAT_LEVEL, Limits, TokenKeys};
use std::path::Path;
use std::sync::Arc;

fn keys() -> TokenKeys {
    TokenKeys {
        own: vec![vec![7; 32].into()],
        with_group: true,
        revoked: None,
    }
}

async fn start(dir: &Path, format_level: u32) -> Arc<Node> {
    started(Options {
        format_level,
        ..options(dir)
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_of_a_database_come_back_by_the_log_and_by_a_snapshot() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), FORMAT_LEVEL).await;
    for name in ["app", "other"] {
        let created = node.create(None, name, Limits::default(), None).await;
        created.expect("created");
    }
    let info = node.set_token_keys("app", keys()).await.expect("set");
    let set = info.token_keys.expect("it has some");
    assert_eq!(*set, keys());
    let again = node.set_token_keys("app", keys()).await.expect("it is so");
    let again = again.token_keys.expect("it has some");
    assert!(Arc::ptr_eq(&set, &again), "no entry says it again");
    // Without its group it takes no snapshot at its end.
    node.home.group.stop().await;
    node.stop().await;
    drop(node);
    for by in ["the log", "a snapshot"] {
        let node = start(dir.path(), FORMAT_LEVEL).await;
        let of = |name| node.get(name).expect("there").token_keys;
        assert_eq!(of("app").as_deref(), Some(&keys()), "by {by}");
        assert_eq!(of("other"), None);
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn token_keys_are_refused_while_a_member_may_not_support_them() {
    let dir = tempfile::tempdir().expect("a folder");
    let before = TOKEN_KEYS_FORMAT - 1;
    let node = start(dir.path(), before).await;
    let created = node.create(None, "app", Limits::default(), None).await;
    created.expect("created");
    let refused = node.set_token_keys("app", keys()).await;
    let refused = refused
        .map(drop)
        .expect_err("an older release would not apply it");
    assert!(
        matches!(refused, LifecycleError::Format { level, .. } if level == before),
        "{refused}"
    );
    let nothing = node.set_token_keys("app", TokenKeys::default()).await;
    nothing.expect("it is so already");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reverting_change_waits_for_the_one_whose_client_left() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = start(dir.path(), FORMAT_LEVEL).await;
    let created = node.create(None, "app", Limits::default(), None).await;
    created.expect("created");
    until_first_entries_are_written(&node).await;
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    assert!(node.set_token_keys("app", keys()).now_or_never().is_none());
    until("it is on its way", || node.home.group.proposals_in_flight() > 0).await;
    let mut taken_back = Box::pin(node.set_token_keys("app", TokenKeys::default()));
    assert!(futures::poll!(&mut taken_back).is_pending());
    drop(stalls);
    assert_eq!(taken_back.await.expect("taken back").token_keys, None);
    node.home.group.barrier().await.expect("it leads");
    assert_eq!(node.databases.find("app").expect("there").token_keys(), None);
    node.stop().await;
}
