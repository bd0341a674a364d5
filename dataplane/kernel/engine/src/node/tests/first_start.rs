//! What a group waits for before it serves: a majority of its peers if it is new, and the store if it has only
//! one voter.

use super::archived::stop_and_recover;
use super::several::{leader, options_of, options_of_replica};
use super::{Script, TIMEOUT, count, insert, options, started, until, with_table};
use crate::database::RequestOptions;
use crate::node::{Node, Options};
use orion_api::Code;
use orion_api::admin::Role;
use orion_api::hrana::ReadPolicy;
use orion_core::entry::Limits;
use orion_core::error_chain;
use orion_core::port::free_address;
use orion_group::group;
use orion_testkit::away;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

async fn start(options: Options) -> Arc<Node> {
    Node::start(options).await.expect("starts")
}

async fn stop(nodes: impl IntoIterator<Item = Arc<Node>>) {
    for node in nodes {
        node.stop().await;
    }
}

async fn assert_takes_no_changes(nodes: &[Arc<Node>]) {
    let node = leader(nodes).await;
    let refused = node.create(None, "new", Limits::default(), None).await;
    let refused = refused.expect_err("too few vote");
    assert_eq!(refused.code(), Code::Unavailable);
    assert!(
        error_chain::text(&refused).contains("cluster.peers"),
        "{refused:?}"
    );
    super::writes(node, orion_core::entry::FORMAT_LEVEL).await;
    let changed = node.home.change_placement(|settings| settings.drain = true).await;
    assert!(changed.is_err() && !node.home.placement().drain);
    assert!(nodes.iter().all(|node| !node.is_ready()));
}

async fn refusal(node: &Node, sql: &str, read_policy: ReadPolicy) -> Code {
    let database = node.databases.find("app").expect("the database");
    let options = RequestOptions {
        read_policy,
        ..RequestOptions::default()
    };
    let outcome = database.run(Script::new(&[sql]), &options).await;
    outcome.err().expect(sql).code
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_takes_changes_only_when_a_majority_of_its_peers_votes() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [(); 5].map(|()| free_address());
    let member = |number| start(options_of(dir.path(), &addresses, number));
    let mut nodes = vec![member(0).await];
    assert_takes_no_changes(&nodes).await;
    nodes.push(member(1).await);
    until("the second votes", || nodes[1].home.group.has_its_role()).await;
    // Either may lead after the restart.
    stop(nodes).await;
    let mut nodes = vec![member(0).await, member(1).await];
    assert_takes_no_changes(&nodes).await;
    nodes.push(member(2).await);
    until("all are ready", || nodes.iter().all(|node| node.is_ready())).await;
    let leads = Arc::clone(leader(&nodes).await);
    with_table(&leads, "app").await;

    // A group that has served may shrink, whatever its list says.
    let others = nodes.iter().filter(|node| node.id() != leads.id());
    let roles = BTreeMap::from_iter(others.map(|node| (node.id(), Role::Learner)));
    leads.home.group.set_roles(&roles).await.expect("demoted");
    insert(&leads, "app", 1).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_group_awaits_no_replica_that_has_joined_and_no_peer_that_is_struck_off() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [(); 3].map(|()| free_address());
    let voter = start(options_of(dir.path(), &addresses, 0)).await;
    let replica = start(options_of_replica(dir.path(), &addresses, 1)).await;
    until("the replica has joined", || replica.home.group.has_its_role()).await;
    let nodes = [Arc::clone(&voter), replica];
    assert_takes_no_changes(&nodes).await;
    voter.set_listed_peers(&[addresses[1].to_string()]);
    until("both are ready", || nodes.iter().all(|node| node.is_ready())).await;
    with_table(&voter, "app").await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_group_awaits_a_majority_too() {
    let dir = tempfile::tempdir().expect("a folder");
    let lost = started(options(dir.path())).await;
    with_table(&lost, "app").await;
    stop_and_recover(lost, dir.path()).await;
    let addresses = [(); 3].map(|()| free_address());
    let mut nodes = vec![start(options_of(dir.path(), &addresses, 0)).await];
    assert_takes_no_changes(&nodes).await;
    let write = "INSERT INTO t (v) VALUES ('')";
    assert_eq!(
        refusal(&nodes[0], write, ReadPolicy::Strong).await,
        Code::Unavailable
    );
    nodes.push(start(options_of(dir.path(), &addresses, 1)).await);
    until("it is ready", || nodes[0].is_ready()).await;
    insert(&nodes[0], "app", 1).await;
    assert_eq!(count(&nodes[0], "app").await, 1);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_further_group_that_awaits_its_voters_holds_up_no_rolling_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [(); 3].map(|()| free_address());
    let mut options = options_of(dir.path(), &addresses[..1], 0);
    stop([started(options.clone()).await]).await;
    options.cluster = options_of(dir.path(), &addresses, 0).cluster;
    options.more_groups = vec!["second".parse().expect("a name")];
    let node = start(options.clone()).await;
    let second = node.hosted_named(&options.more_groups[0]).expect("hosted");
    second.group.wait_until_serving().await.expect("it leads");
    until("the node is ready", || node.is_ready()).await;
    assert!(second.check_takes_changes().is_err() && !node.is_ready_for(&second.group));
    with_table(&node, "app").await;
    node.stop().await;
}

/// Starts a node while its store fails, and checks that it serves nothing. Then brings the store back.
async fn start_without_store(dir: &Path) -> Arc<Node> {
    away::replace_by_loop(&dir.join("objects/archive"));
    let node = start(options(dir)).await;
    assert!(!node.is_ready() && !node.home.group.serves());
    for policy in [ReadPolicy::Strong, ReadPolicy::Local] {
        assert_eq!(refusal(&node, "SELECT * FROM t", policy).await, Code::Unavailable);
    }
    away::bring_back(&dir.join("objects/archive"));
    node
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lone_voter_serves_only_after_the_store_has_answered() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = started(options(dir.path())).await;
    with_table(&node, "app").await;
    stop([node]).await;
    let mut copy = std::process::Command::new("cp");
    let copied = copy.current_dir(&dir).args(["-a", "data", "old"]).status();
    assert!(copied.expect("cp").success());

    let node = start_without_store(dir.path()).await;
    until("it is ready", || node.is_ready()).await;
    insert(&node, "app", 1).await;
    stop([node]).await;

    std::fs::remove_dir_all(dir.path().join("data")).expect("removed");
    std::fs::rename(dir.path().join("old"), dir.path().join("data")).expect("restored");
    let node = start_without_store(dir.path()).await;
    let failure = tokio::time::timeout(TIMEOUT, node.failed()).await;
    let failure = error_chain::text(&failure.expect("it finds out"));
    assert!(failure.contains(&group::Error::Behind.to_string()), "{failure}");
    assert_eq!(
        refusal(&node, "SELECT * FROM t", ReadPolicy::Local).await,
        Code::Unavailable
    );
    node.stop().await;
}
