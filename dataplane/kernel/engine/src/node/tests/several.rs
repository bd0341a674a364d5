//! Tests of several nodes in one process, and of the calls between them.

pub(super) use super::wait;
use super::{Script, options, until, until_first_entries_are_written, writes};
use crate::database::{Access, ForwardTo, RequestOptions};
use crate::node::{Cluster, Node, Options};
use futures::FutureExt;
use object_store::ObjectStoreExt;
use openraft::raft::VoteRequest;
use orion_api::NodeId;
use orion_api::admin::Role;
use orion_api::hrana::ReadPolicy;
use orion_core::port::free_address;
use orion_group::archive;
use orion_group::group::Group;
use orion_raft::peer::Member;
use orion_raft::peer::wire::{Join, ReadIndex};
use orion_raft::raft::{LEASE, Vote};
use orion_storage::owner::Incarnation;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddr;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Starts a node of a group whose members listen at `addresses`.
async fn start(dir: &Path, addresses: &[SocketAddr], number: usize) -> Arc<Node> {
    let options = options_of(dir, addresses, number);
    Node::start(options).await.expect("starts")
}

pub(crate) fn options_of(dir: &Path, addresses: &[SocketAddr], number: usize) -> Options {
    let mut options = options(dir);
    options.data_dir = dir.join(format!("node{number}"));
    options.database.temp_dir = options.data_dir.join("tmp");
    options.cluster = Some(Cluster {
        peer_timeout: orion_raft::peer::Caller::PEER_TIMEOUT,
        listen: addresses[number],
        advertise: addresses[number].to_string(),
        seeds: addresses.iter().map(SocketAddr::to_string).collect(),
        votes: true,
        tls: None,
    });
    options
}

pub(crate) fn options_of_replica(dir: &Path, addresses: &[SocketAddr], number: usize) -> Options {
    let mut options = options_of(dir, addresses, number);
    options.cluster.as_mut().expect("one of several").votes = false;
    options
}

/// A group of three that all vote.
async fn group(dir: &Path, addresses: &[SocketAddr]) -> Vec<Arc<Node>> {
    group_of((0..addresses.len()).map(|number| options_of(dir, addresses, number))).await
}

pub(super) async fn group_of(members: impl Iterator<Item = Options>) -> Vec<Arc<Node>> {
    let mut nodes = Vec::new();
    for options in members {
        nodes.push(Node::start(options).await.expect("starts"));
    }
    for node in &nodes {
        // And no change is half-way, in which the old voters must agree too.
        let all_vote = || {
            let metrics = node.home.group.metrics();
            let sets = metrics.membership_config.membership().get_joint_config();
            sets.len() == 1 && sets[0].len() == nodes.len()
        };
        wait(node, "all vote", all_vote).await;
    }
    for node in &nodes {
        let group = &node.home.group;
        until("the founding has ended", || {
            !group.is_founding() || group.check_founded().is_err()
        })
        .await;
    }
    nodes
}

/// The one that leads.
pub(super) async fn leader(nodes: &[Arc<Node>]) -> &Arc<Node> {
    let serving = nodes
        .iter()
        .map(|node| Box::pin(node.home.group.wait_until_serving()));
    let first = futures::future::select_all(serving);
    let (served, number, _) = tokio::time::timeout(Duration::from_secs(30), first)
        .await
        .expect("one leads");
    served.expect("it runs");
    &nodes[number]
}

async fn stop(nodes: Vec<Arc<Node>>) {
    for node in nodes {
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_serves_bounded_staleness_reads_stays_fresh() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address()]).await;
    let leads = leader(&nodes).await.id();
    let follower = nodes.iter().find(|node| node.id() != leads);
    let copy = &follower.expect("another").home.group;
    copy.catch_up(false).await.expect("confirmed");
    let confirmed = Instant::now();
    until("it is confirmed anew", || {
        assert!(copy.is_within(Duration::from_secs(3600)));
        let since = confirmed.elapsed();
        copy.staleness().is_some_and(|age| age < since / 2)
    })
    .await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_was_started_again_waits() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    nodes.pop().expect("the third").stop().await;
    let began = Instant::now();
    let third = start(dir.path(), &addresses, 2).await;
    // Somebody with the newest log asks, in a much later term.
    let newest = third.home.group.metrics().last_applied;
    let request = |transfer: bool| {
        let mut request = VoteRequest::new(Vote::new(1000, nodes[0].id().0), newest);
        request.leadership_transfer_from = transfer.then(|| Vote::new_committed(999, nodes[0].id().0));
        request
    };
    // Do this first. After a slow start the vote below is granted, and pre-votes are then rejected for a
    // while (`election.rs` in `orion-raft`).
    let voted = Member::vote(&*third.home.group, request(true), true).await;
    assert!(voted.is_ok(), "the leader itself wants it: {voted:?}");
    for pre in [true, false] {
        let voted = Member::vote(&*third.home.group, request(false), pre).await;
        assert!(
            began.elapsed() >= LEASE || voted.is_err(),
            "{voted:?} after {:?}",
            began.elapsed()
        );
    }
    nodes.push(third);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_leader_returns_a_read_index() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let mut answered = 0;
    for node in &nodes {
        for by_quorum in [true, false] {
            let leads = node.home.group.serves();
            let said = Member::read_index(&*node.home.group, ReadIndex { by_quorum }).await;
            assert_eq!(said.is_ok(), leads, "{said:?}");
            answered += usize::from(said.is_ok());
        }
        node.home
            .group
            .catch_up(false)
            .await
            .expect("every member can catch up");
    }
    assert_eq!(answered, 2, "one node leads");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removed_member_cannot_rejoin() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    let first = leader(&nodes).await;
    let removed = nodes
        .iter()
        .find(|node| node.id() != first.id())
        .expect("another");
    let wish = Join {
        founder: None,
        node: removed.id().0,
        address: removed
            .options()
            .cluster
            .as_ref()
            .expect("several")
            .advertise
            .clone(),
        votes: true,
        format_level: orion_core::entry::FORMAT_LEVEL,
        ..Join::default()
    };
    // It runs on, and asks to be taken in by itself.
    first
        .home
        .group
        .remove_member(removed.id())
        .await
        .expect("removed");
    first.home.group.take_in(wish.clone()).await.expect_err("it left");
    // Also by another leader, and after restarts from a local snapshot.
    let removed = removed.id();
    assert!(first.home.group.hand_over().await, "the other one leads");
    let second = leader(&nodes).await;
    second
        .home
        .group
        .take_in(wish.clone())
        .await
        .expect_err("it left");
    for number in 0..addresses.len() {
        let node = nodes.remove(number);
        if node.id() != removed {
            node.home.group.snapshot().await.expect("a snapshot");
        }
        node.stop().await;
        drop(node);
        nodes.insert(number, start(dir.path(), &addresses, number).await);
    }
    let third = leader(&nodes).await;
    third.home.group.take_in(wish).await.expect_err("it left");
    let metrics = third.home.group.metrics();
    assert!(
        metrics
            .membership_config
            .membership()
            .get_node(&removed.0)
            .is_none()
    );
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_is_raised_when_all_members_read_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let release = |number: usize, format_level| Options {
        format_level,
        ..options_of(dir.path(), &addresses, number)
    };
    let (old, new) = (5, 6);
    let mut nodes = Vec::new();
    for number in 0..addresses.len() {
        nodes.push(Node::start(release(number, old)).await.expect("starts"));
    }
    for node in &nodes {
        let all_read =
            || node.home.group.readable_format() == old && node.home.group.catalog.format_level() == old;
        wait(node, "the old level", all_read).await;
    }
    for number in 0..addresses.len() {
        assert_eq!(
            nodes[number].home.group.catalog.format_level(),
            old,
            "not all read the new one"
        );
        nodes.remove(number).stop().await;
        nodes.insert(number, Node::start(release(number, new)).await.expect("starts"));
        let now = leader(&nodes).await;
        if number + 1 < addresses.len() {
            now.home
                .group
                .raise_format(new)
                .await
                .expect_err("one does not read it");
        }
    }
    for node in &nodes {
        wait(node, "the new level", || {
            node.home.group.catalog.format_level() == new
        })
        .await;
    }
    // Now there is no way back: not by the log, and not for who comes with an empty disk.
    let first = leader(&nodes).await;
    let newcomer = Join {
        founder: None,
        node: 1,
        address: free_address().to_string(),
        votes: true,
        format_level: old,
        ..Join::default()
    };
    let refused = first.home.group.take_in(newcomer).await.expect_err("too old");
    assert!(
        matches!(refused, orion_group::group::Error::FormatLevel { .. }),
        "{refused}"
    );
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_release_that_is_too_old_is_refused() {
    for with_snapshot in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let options = |format_level| Options {
            format_level,
            ..options(dir.path())
        };
        let node = Node::start(options(6)).await.expect("starts");
        wait(&node, "the level", || node.home.group.catalog.format_level() == 6).await;
        // A node whose group still serves takes a snapshot.
        if !with_snapshot {
            node.home.group.stop().await;
        }
        node.stop().await;
        drop(node);
        let refused = Node::start(options(5)).await.expect_err("too old");
        assert!(
            orion_core::error_chain::text(&refused).contains("start a newer release"),
            "{refused:?}"
        );
        let node = Node::start(options(6)).await.expect("the newer one starts");
        node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_level_stays_until_an_operator_raises_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    (options.format_level, options.raise_format) = (6, false);
    let node = Node::start(options).await.expect("starts");
    until_first_entries_are_written(&node).await;
    assert_eq!(node.home.group.catalog.format_level(), 0);
    node.home.group.raise_format(6).await.expect("raised");
    node.home
        .group
        .raise_format(5)
        .await
        .expect("never lower, and no error");
    assert_eq!(node.home.group.catalog.format_level(), 6);
    node.stop().await;
}

/// Returns a leader and its learner's join request. Until the fault is dropped, a format raise whose client
/// has left holds the lock for membership changes.
async fn in_a_raise(dir: &Path) -> (Arc<Node>, Join, orion_core::failpoints::Fault) {
    let mut options = options_of(dir, &[free_address()], 0);
    (options.format_level, options.raise_format) = (6, false);
    let node = Node::start(options).await.expect("starts");
    let group = &node.home.group;
    until_first_entries_are_written(&node).await;
    let learner = Join {
        founder: None,
        node: 1,
        address: free_address().to_string(),
        votes: false,
        format_level: 6,
        ..Join::default()
    };
    group.take_in(learner.clone()).await.expect("it learns");
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir);
    tokio::select! {
        biased;
        raised = group.raise_format(6) => panic!("{raised:?}"),
        () = until("it is on its way", || group.proposals_in_flight() > 0) => {}
    }
    (node, learner, stalls)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_old_release_joins_during_a_level_raise_whose_client_left() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, mut newcomer, stalls) = in_a_raise(dir.path()).await;
    let group = &node.home.group;
    // It comes back with the release before.
    newcomer.format_level = 5;
    let mut taken_in = Box::pin(group.take_in(newcomer));
    assert!(futures::poll!(&mut taken_in).is_pending());
    drop(stalls);
    let refused = taken_in.await.expect_err("too old");
    assert!(
        matches!(
            refused,
            orion_group::group::Error::FormatLevel { level: 6, reads: 5 }
        ),
        "{refused}"
    );
    node.stop().await;
}

/// Of entries and snapshots, to all other members.
fn sent_bytes(node: &Node) -> u64 {
    let counters = &node.peers().expect("several").counters;
    let both = [&counters.entries, &counters.snapshots].into_iter();
    both.map(|counter| counter.load(std::sync::atomic::Ordering::Relaxed))
        .sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_away_for_long_is_sent_no_pages() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let options = |number| Options {
        snapshot_age: Duration::ZERO,
        ..options_of(dir.path(), &addresses, number)
    };
    let mut nodes = group_of((0..3).map(options)).await;
    nodes.pop().expect("the third").stop().await;
    let first = Arc::clone(leader(&nodes).await);
    first
        .create(None, "app", Default::default(), None)
        .await
        .expect("created");
    super::run(
        &first,
        "app",
        &["CREATE TABLE t AS SELECT randomblob(4000000) AS v"],
    )
    .await;
    let group = &first.home.group;
    let written = group.applied_index().0;
    until("the log is gone", || {
        group.metrics().purged.is_some_and(|id| id.index >= written)
    })
    .await;
    assert!(group.catalog.overlay_bytes() > 4_000_000);
    let before = sent_bytes(&first);
    nodes.push(start(dir.path(), &addresses, 2).await);
    wait(&nodes[2], "it has all", || {
        nodes[2].home.group.applied_index().0 >= written
    })
    .await;
    let sent = sent_bytes(&first) - before;
    assert!(sent < 1 << 20, "{sent} bytes for 4 MB of pages");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_is_sent_no_log_of_pages() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = vec![
        start(dir.path(), &addresses, 0).await,
        start(dir.path(), &addresses, 1).await,
    ];
    let first = Arc::clone(leader(&nodes).await);
    until("it is ready", || first.is_ready()).await;
    first
        .create(None, "app", Default::default(), None)
        .await
        .expect("created");
    super::run(&first, "app", &["CREATE TABLE t (v BLOB)"]).await;
    for _ in 0..8 {
        super::run(&first, "app", &["INSERT INTO t VALUES (randomblob(500000))"]).await;
    }
    // Unarchived entries stay in the log, and a log that is complete from its start needs no snapshot.
    wait(&first, "the log's beginning is archived", || {
        first.home.group.archived_below() > 1
    })
    .await;
    let before = sent_bytes(&first);
    nodes.push(start(dir.path(), &addresses, 2).await);
    wait(&nodes[2], "it votes", || {
        let metrics = nodes[2].home.group.metrics();
        metrics.membership_config.membership().voter_ids().count() == 3
    })
    .await;
    let catalog = &nodes[2].home.group.catalog;
    wait(&nodes[2], "it has the database", || catalog.find("app").is_some()).await;
    let sent = sent_bytes(&first) - before;
    assert!(sent < 1 << 20, "{sent} bytes for 4 MB of pages");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_archives_what_it_acknowledged() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group_of((0..3).map(|number| {
        let mut options = options_of(dir.path(), &addresses, number);
        // Nobody else archives it.
        options.archive.as_mut().expect("it is on").interval = Duration::from_secs(3600);
        options
    }))
    .await;
    let first = Arc::clone(leader(&nodes).await);
    first
        .create(None, "app", Default::default(), None)
        .await
        .expect("created");
    let group = &first.home.group;
    let acknowledged = group.applied_index().0;
    first.hand_over().await;
    assert!(!group.serves());
    first.stop().await;
    let archived = super::archived::recovery(first.store(), dir.path())
        .inspect(group.incarnation)
        .await;
    assert!(archived.expect("replayed").next > acknowledged);
    nodes.retain(|node| node.id() != first.id());
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_makes_no_gap_in_the_archive() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    // The first node lists only itself, so it serves before the second one joins.
    let options = |number: usize| options_of(dir.path(), &addresses[..=number], number);
    let first = Node::start(options(0)).await.expect("starts");
    // Nothing is archived while the test checks.
    first.home.archivers.end().await;
    first
        .home
        .group
        .wait_until_serving()
        .await
        .expect("it leads alone");
    first
        .create(None, "app", Default::default(), None)
        .await
        .expect("created");
    super::run(&first, "app", &["CREATE TABLE t (v BLOB)"]).await;
    for _ in 0..4 {
        super::run(&first, "app", &["INSERT INTO t VALUES (randomblob(500000))"]).await;
    }
    let lacks = first.home.group.archived_below();
    assert!(lacks < first.home.group.applied_index().0);
    let second = Node::start(options(1)).await.expect("starts");
    wait(&first, "it votes", || {
        let metrics = first.home.group.metrics();
        metrics.membership_config.membership().voter_ids().count() == 2
    })
    .await;
    let purged = first.home.group.metrics().purged.map_or(0, |id| id.index);
    assert!(
        purged < lacks.max(1),
        "{purged} is let go, archived is what is below {lacks}"
    );
    stop(vec![second, first]).await;
}

/// Else a busy group on the same disk keeps its log for ever.
#[tokio::test(flavor = "multi_thread")]
async fn an_idle_group_archives_all_that_members_applied() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let options = |number| {
        let mut options = options_of(dir.path(), &addresses, number);
        options.archive = Some(archive::Options {
            interval: Duration::from_millis(20),
            tell: Duration::from_millis(50),
            quiet: Duration::from_millis(200),
            ..archive::Options::default()
        });
        options
    };
    let nodes = group_of((0..2).map(options)).await;
    let first = leader(&nodes).await;
    let made = first.create(None, "app", Default::default(), None).await;
    made.expect("created");
    for node in &nodes {
        let group = &node.home.group;
        let rests = async {
            while group.archived_below() <= group.applied_index().0 {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        let rests = tokio::time::timeout(Duration::from_secs(30), rests).await;
        let (archived, applied) = (group.archived_below(), group.applied_index());
        assert!(
            rests.is_ok(),
            "archived is what is below {archived}, applied {applied:?}"
        );
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_about_to_end_does_not_begin_to_lead() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let first = leader(&nodes).await.id();
    let (leads, followers): (Vec<_>, Vec<_>) = nodes.into_iter().partition(|node| node.id() == first);
    // As `Server::stop` begins.
    followers[0].hand_over().await;
    stop(leads).await;
    assert_eq!(leader(&followers).await.id(), followers[1].id());
    stop(followers).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hand_over_completes_after_its_caller_leaves() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let first = Arc::clone(leader(&nodes).await);
    // Every member must have heard of the others' progress, else there is nobody to hand over to.
    first.home.group.catch_up(true).await.expect("it leads");
    // What is under way is waited for, before the other one is told.
    let nothing = orion_core::entry::SetSigningKey {
        key: Default::default(),
    };
    let mut written = Box::pin(
        first
            .home
            .group
            .write(orion_core::entry::Kind::SetSigningKey(nothing)),
    );
    assert!(futures::poll!(written.as_mut()).is_pending(), "a quorum is asked");
    let mut asked = Box::pin(first.home.group.hand_over());
    assert!(futures::poll!(asked.as_mut()).is_pending(), "it takes its time");
    // An operator who gave up, or a client that closed its connection.
    drop(asked);
    let others = nodes.iter().filter(|node| node.id() != first.id());
    let serving = others.map(|node| Box::pin(node.home.group.wait_until_serving()));
    let taken = tokio::time::timeout(Duration::from_secs(30), futures::future::select_all(serving)).await;
    assert!(taken.map(drop).is_ok(), "another one leads and serves");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_disk_that_stalls_costs_no_lease() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let leads = Arc::clone(leader(&nodes).await);
    let group = &leads.home.group;
    let follower = nodes.iter().find(|node| node.id() != leads.id());
    let follower = follower.expect("another").options().data_dir.clone();
    // A key that does not serve, which members find out when they apply it.
    let write = || {
        let nothing = orion_core::entry::SetSigningKey {
            key: Default::default(),
        };
        Box::pin(group.write(orion_core::entry::Kind::SetSigningKey(nothing)))
    };
    // Raft's own thread writes to a disk that was quick until now.
    let slow = orion_core::failpoints::Fault::inject("log::sync_error", "sleep(20)", &follower);
    write().await.expect_err("refused");
    drop(slow);
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", &follower);
    let mut written = write();
    let until = Instant::now() + 3 * LEASE;
    while Instant::now() < until {
        assert!(futures::poll!(written.as_mut()).is_pending(), "no quorum has it");
        group.barrier().await.expect("heartbeats are answered");
    }
    drop(stalls);
    let applied = written.await;
    assert!(
        matches!(applied, Err(orion_group::group::Error::Refused(_))),
        "{applied:?}"
    );
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_disk_hangs_hands_over_leadership() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address(), free_address()]).await;
    let old = Arc::clone(leader(&nodes).await);
    old.create(None, "app", Default::default(), None)
        .await
        .expect("created");
    let hangs = orion_core::failpoints::Fault::inject("log::sync_error", "pause", &old.options().data_dir);
    super::run(&old, "app", &["CREATE TABLE t (v)"]).await;
    until("it says so", || !old.problems(&old.home).is_empty()).await;
    assert_eq!(
        old.problems(&old.home)[0].kind,
        orion_api::admin::ProblemKind::DiskHangs
    );
    until("it makes way", || !old.home.group.serves()).await;
    let new = leader(&nodes).await;
    super::run(new, "app", &["INSERT INTO t VALUES (1)"]).await;
    until("it knows whom to ask", || {
        old.home.group.leader() == Some(new.id())
    })
    .await;
    assert!(!old.is_ready());
    drop(hangs);
    until("it follows", || old.is_ready()).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn where_all_disks_hang_the_leader_stays() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address(), free_address()]).await;
    let leads = leader(&nodes).await;
    until_first_entries_are_written(leads).await;
    let hang = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    assert!(!leads.home.group.only_this_disk_hangs().await);
    until("its own disk hangs", || leads.disk().hangs()).await;
    drop(hang);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_is_refused_if_the_majority_would_need_a_stalled_disk() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let leads = Arc::clone(leader(&nodes).await);
    let others: Vec<usize> = (0..3)
        .filter(|number| nodes[*number].id() != leads.id())
        .collect();
    leads
        .create(None, "app", Default::default(), None)
        .await
        .expect("created");
    let full = &nodes[others[0]].options().data_dir;
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", full);
    super::run(&leads, "app", &["CREATE TABLE t (v)"]).await;
    let refused = leads.home.group.remove_member(nodes[others[1]].id()).await;
    let refused = refused.expect_err("nobody could commit anything").to_string();
    assert!(refused.contains("no majority"), "{refused}");
    drop(stalls);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_voting_trusts_no_lease() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let first = Arc::clone(leader(&nodes).await);
    let group = &first.home.group;
    writes(&first, orion_core::entry::FORMAT_LEVEL).await;
    let has_lease = async {
        while !group.is_current() {
            group.catch_up(true).await.expect("it leads");
        }
    };
    let began = tokio::time::timeout(Duration::from_secs(30), has_lease).await;
    assert!(began.is_ok(), "members answer, and that is a lease");
    let votes = || {
        let metrics = group.metrics();
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.iter().all(|set| set.contains(&first.id().0))
    };
    // From when the change is in its log on, and as long as it serves.
    let trusts_none = async {
        while votes() {
            tokio::task::yield_now().await;
        }
        while group.serves() {
            let trusts = group.is_current();
            assert!(
                !trusts || !group.serves(),
                "it asks a quorum for each strong read"
            );
            tokio::task::yield_now().await;
        }
    };
    let left = futures::future::join(group.remove_member(first.id()), trusts_none);
    let left = tokio::time::timeout(Duration::from_secs(30), left).await;
    left.map(drop).expect("it leaves");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_membership_change_completes_after_its_caller_leaves() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let first = Arc::clone(leader(&nodes).await);
    writes(&first, orion_core::entry::FORMAT_LEVEL).await;
    first.home.group.catch_up(true).await.expect("it leads");
    let roles = BTreeMap::from([(first.id(), Role::Learner)]);
    // An operator who gave up after its first entry, or a client that closed its connection.
    tokio::select! {
        biased;
        () = first.home.group.members_changed() => {}
        ended = first.home.group.set_roles(&roles) => panic!("{ended:?}"),
    }
    // A leader that became a learner does not lead on.
    let others = nodes.iter().filter(|node| node.id() != first.id());
    let serving = others.map(|node| Box::pin(node.home.group.wait_until_serving()));
    let taken = tokio::time::timeout(Duration::from_secs(30), futures::future::select_all(serving)).await;
    assert!(taken.map(drop).is_ok(), "another one leads and serves");
    // Where another one was elected half-way, it ends the change.
    let is_over = || {
        let metrics = first.home.group.metrics();
        let sets = metrics.membership_config.membership().get_joint_config();
        sets.len() == 1 && !sets[0].contains(&first.id().0)
    };
    let over = async {
        loop {
            let change = first.home.group.members_changed();
            if is_over() {
                return;
            }
            change.await;
        }
    };
    let over = tokio::time::timeout(Duration::from_secs(30), over).await;
    over.expect("no change is half-way");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_would_leave_no_quorum_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    let away = nodes.pop().expect("the third");
    let (gone, other) = (away.id(), nodes[1].id());
    away.stop().await;
    // Of the two that would be left one is away.
    let refused = as_leader(&nodes, |group| async move { group.remove_member(other).await }).await;
    let refused = refused.expect_err("nobody could commit anything").to_string();
    assert!(refused.contains("no majority"), "{refused}");
    let learns = BTreeMap::from([(other, Role::Learner)]);
    let refused = as_leader(&nodes, |group| {
        let learns = learns.clone();
        async move { group.set_roles(&learns).await }
    });
    refused.await.expect_err("the same");
    // The one that is away can go, and then another one.
    for member in [gone, other] {
        let until = Instant::now() + Duration::from_secs(30);
        while let Err(error) =
            as_leader(&nodes, |group| async move { group.remove_member(member).await }).await
        {
            assert!(Instant::now() < until, "{error}");
        }
    }
    let last = leader(&nodes[..1]).await;
    last.home.group.catch_up(true).await.expect("it leads alone");
    stop(nodes).await;
}

/// What the leader answers, whoever that is by then.
async fn as_leader<Asked>(
    nodes: &[Arc<Node>],
    ask: impl Fn(Arc<Group>) -> Asked,
) -> Result<(), orion_group::group::Error>
where
    Asked: Future<Output = Result<(), orion_group::group::Error>>,
{
    loop {
        let answer = ask(Arc::clone(&leader(nodes).await.home.group)).await;
        if !matches!(answer, Err(orion_group::group::Error::NotLeader)) {
            return answer;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_left_changes_no_members() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let first = Arc::clone(leader(&nodes).await);
    writes(&first, orion_core::entry::FORMAT_LEVEL).await;
    let group = &first.home.group;
    group.remove_member(first.id()).await.expect("it leaves");
    // While it still leads, or not any more.
    let other = nodes
        .iter()
        .find(|node| node.id() != first.id())
        .expect("another");
    let roles = BTreeMap::from([(other.id(), Role::ReadReplica)]);
    let changed = group.set_roles(&roles).await;
    changed.expect_err("it has left");
    let others = nodes.iter().filter(|node| node.id() != first.id());
    let serving = others.map(|node| Box::pin(node.home.group.wait_until_serving()));
    let taken = tokio::time::timeout(Duration::from_secs(30), futures::future::select_all(serving)).await;
    assert!(taken.map(drop).is_ok(), "another one leads and serves");
    let stopped = group.wait_until_serving().now_or_never();
    assert!(stopped.is_none(), "its own Raft goes on");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_of_a_replaced_leader_begins_no_stale_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let patient = |number| {
        let mut options = options_of(dir.path(), &addresses, number);
        options.database.transaction_idle = Duration::from_secs(60);
        options
    };
    let mut nodes = group_of((0..3).map(patient)).await;
    let old = Arc::clone(leader(&nodes).await);
    nodes.retain(|node| node.id() != old.id());
    super::with_table(&old, "app").await;
    let database = old.databases.find("app").expect("there");
    let (stream, strong) = (
        database.open_stream(Access::Write).expect("a stream"),
        RequestOptions::default(),
    );
    let count = "SELECT count(*) FROM t";
    stream
        .run(Script::new(&["BEGIN", count]), &strong)
        .await
        .expect("it runs");
    // It hears nothing from now on.
    old.home.group.stop().await;
    super::insert(leader(&nodes).await, "app", 1).await;
    let finished = stream.run(Script::new(&[count, "COMMIT", count]), &strong).await;
    let results = finished.expect("its transaction goes on").work.results;
    assert!(results[0].is_ok() && results[1].is_ok(), "{results:?}");
    let error = results[2].as_ref().expect_err("it lacks an acknowledged row");
    assert_eq!(error.kind(), orion_sqlite::sql::Kind::Unavailable, "{error}");
    nodes.push(old);
    stop(nodes).await;
}

/// Its open fences the base's rightful writer, so fencing does not stop it: the barrier does.
#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_leader_writes_no_checkpoint() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    let old = Arc::clone(leader(&nodes).await);
    nodes.retain(|node| node.id() != old.id());
    super::with_table(&old, "app").await;
    let (group, database) = old.groups.find("app").expect("there");
    group.stop().await;
    let new = leader(&nodes).await;
    super::insert(new, "app", 1).await;
    super::materialize(new, "app").await;
    let checkpoints = async || {
        let all = group.pages.bases.checkpoints(database.id, database.epoch).await;
        all.expect("asked")
    };
    let before = checkpoints().await;
    // As one that had its lease until it had opened the base.
    let writer = group.pages.bases.writer(database.id, database.epoch).await;
    let mut open = Some(orion_group::materialize::OpenBase::new(writer.expect("opened")));
    let late = orion_group::materialize::materialize(&group, &database, &mut open).await;
    late.expect_err("it does not lead");
    assert_eq!(checkpoints().await, before);
    nodes.push(old);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revocation_safe_read_trusts_no_lease() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let leads = Arc::clone(leader(&nodes).await);
    super::with_table(&leads, "app").await;
    let (database, safe) = (
        leads.databases.find("app").expect("there"),
        with_policy(ReadPolicy::RevocationSafe),
    );
    let read = async || {
        database
            .run(Script::new(&["SELECT count(*) FROM t"]), &safe)
            .await
            .map(drop)
    };
    read().await.expect("a quorum answers");
    let follows = nodes
        .iter()
        .find(|node| node.id() != leads.id())
        .expect("another");
    // The lease outlasts it.
    follows.home.group.stop().await;
    read().await.expect_err("no quorum answers");
    stop(nodes).await;
}

/// The member still responds to heartbeats, and the leader's disk has free space.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_disk_stalls_does_not_keep_the_leaders_log() {
    use orion_core::failpoints::Fault;
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let with_short_log = |number| Options {
        snapshot_log_bytes: 64 << 10,
        snapshot_age: Duration::from_secs(1),
        member_lag_bytes_max: 256 << 10,
        archive: None,
        ..options_of(dir.path(), &addresses, number)
    };
    let nodes = group_of((0..3).map(with_short_log)).await;
    let leads = Arc::clone(leader(&nodes).await);
    super::with_table(&leads, "app").await;
    let number = nodes
        .iter()
        .position(|node| node.id() != leads.id())
        .expect("another");
    let (group, stalled) = (&leads.home.group, &nodes[number].home.group);
    let has_all = || stalled.applied_index() >= group.applied_index();
    wait(&nodes[number], "it has the table", has_all).await;
    let stalls = Fault::inject(
        "log::sync_error",
        "pause",
        &dir.path().join(format!("node{number}")),
    );
    // Too large to be written by the thread that answers heartbeats.
    let write = ["REPLACE INTO t VALUES (1, randomblob(100000))"];
    super::run(&leads, "app", &write).await;
    let lacks = group.applied_index().0;
    for _ in 0..8 {
        super::run(&leads, "app", &write).await;
    }
    let is_gone = || group.metrics().purged.is_some_and(|id| id.index > lacks);
    wait(&leads, "the log that it lacks goes", is_gone).await;
    drop(stalls);
    wait(&nodes[number], "it catches up", has_all).await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_whose_checkpoint_is_gone_leaves_reads_to_the_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let without_cache = |number| Options {
        page_cache_bytes: 1,
        ..options_of(dir.path(), &addresses, number)
    };
    let nodes = group_of((0..2).map(without_cache)).await;
    let leads = Arc::clone(leader(&nodes).await);
    let follows = nodes
        .iter()
        .find(|node| node.id() != leads.id())
        .expect("another");
    super::with_table(&leads, "app").await;
    super::materialize(&leads, "app").await;
    let stored = || {
        follows
            .home
            .group
            .catalog
            .find("app")?
            .published
            .load()
            .checkpoint
            .clone()
    };
    wait(follows, "it knows the checkpoint", || stored().is_some()).await;
    super::run(follows, "app", &["SELECT 1"]).await;
    // As the leader does, long after it has made another one that this member has not heard of.
    let (bases, old) = (&follows.home.group.pages.bases, stored().expect("it knows it"));
    bases.delete_checkpoint(&old).await.expect("deleted");
    let (database, local) = (
        follows.databases.find("app").expect("there"),
        with_policy(ReadPolicy::Local),
    );
    for when in ["on an open connection", "on a new one"] {
        let read = database
            .run(Script::new(&["SELECT count(*) FROM t"]), &local)
            .await;
        let error = read.map(drop).expect_err(when);
        assert_eq!(
            error.elsewhere,
            Some(ForwardTo::Leader(leads.home.group.name.clone())),
            "{when}"
        );
        database.close_connections();
    }
    stop(nodes).await;
}

fn with_policy(read_policy: ReadPolicy) -> RequestOptions {
    RequestOptions {
        read_policy,
        ..RequestOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_replica_answers_strong_reads_itself() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let mut nodes = vec![start(dir.path(), &addresses[..1], 0).await];
    let voter = Arc::clone(leader(&nodes).await);
    super::with_table(&voter, "app").await;
    let options = options_of_replica(dir.path(), &addresses, 1);
    let replica = Node::start(options).await.expect("starts");
    wait(&replica, "it has the database", || {
        replica.databases.exists("app")
    })
    .await;
    for rows in 1..=20 {
        super::insert(&voter, "app", 1).await;
        assert_eq!(super::count(&replica, "app").await, rows);
    }
    let members = voter.home.group.metrics().membership_config;
    assert_eq!(members.voter_ids().collect::<Vec<_>>(), [voter.id().0]);
    nodes.push(replica);
    stop(nodes).await;
}

fn members_of(node: &Node) -> BTreeMap<u64, String> {
    let metrics = node.home.group.metrics();
    let members = metrics.membership_config.membership().nodes();
    members.map(|(id, place)| (*id, place.address.clone())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn no_member_is_a_better_leader_when_all_have_the_same_store_access() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address()]).await;
    let group = &leader(&nodes).await.home.group;
    assert_eq!(group.better_off().await, []);
    let probe = dir.path().join("objects/groups/default/probe");
    std::fs::remove_file(&probe).expect("it was written");
    std::fs::create_dir(&probe).expect("nobody can write it any more");
    assert!(!group.try_store().await.works);
    assert_eq!(group.better_off().await, []);
    stop(nodes).await;
}

/// What a new read replica asks for.
fn replica(node: u64, address: SocketAddr) -> Join {
    Join {
        founder: None,
        node,
        address: address.to_string(),
        votes: false,
        format_level: orion_core::entry::FORMAT_LEVEL,
        ..Join::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_joiner_with_a_members_address_is_refused_unless_it_answers_there() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let nodes = group(dir.path(), &addresses[..1]).await;
    let group = &leader(&nodes).await.home.group;
    group.take_in(replica(7, addresses[1])).await.expect("taken in");
    // One member runs, the other one is away.
    for address in addresses {
        let refused = group.take_in(replica(8, address)).await;
        let refused = refused.expect_err("its configuration is a copy").to_string();
        assert!(refused.contains("cluster.advertise"), "{refused}");
    }
    let moves = group.take_in(replica(7, addresses[0])).await;
    moves.expect_err("nor may a member move there");
    assert_eq!(members_of(&nodes[0]).len(), 2);
    assert!(members_of(&nodes[0]).contains_key(&7));
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_member_that_waits_for_a_snapshot_blocks_no_hand_over() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses[..2]).await;
    let first = Arc::clone(leader(&nodes).await);
    let created = first.create(None, "app", Default::default(), None).await;
    created.expect("created");
    super::run(&first, "app", &["CREATE TABLE t AS SELECT randomblob(2000000)"]).await;
    let mut joins = Box::pin(first.home.group.take_in(replica(7, addresses[2])));
    assert!(futures::poll!(joins.as_mut()).is_pending(), "it takes its time");
    assert!(first.home.group.hand_over().await);
    drop(joins);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_voter_that_was_given_another_role_loses_its_vote_when_all_others_have_theirs() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let nodes = group(dir.path(), &addresses).await;
    let leads = leader(&nodes).await;
    let other = nodes.iter().find(|node| node.id() != leads.id());
    let other = other.expect("a follower");
    let group = &leads.home.group;
    let successor = Join {
        votes: true,
        ..replica(7, free_address())
    };
    group.take_in(successor).await.expect("it learns");
    group.demote_half_way(other.id()).await;
    group.end_change().await.expect("nothing is to be done yet");
    assert_eq!(
        group.metrics().membership_config.membership().voter_ids().count(),
        3
    );
    group.remove_member(orion_api::NodeId(7)).await.expect("removed");
    wait(other, "it only learns", || {
        let metrics = other.home.group.metrics();
        let mut voters = metrics.membership_config.membership().voter_ids();
        voters.all(|voter| voter != other.id().0)
    })
    .await;
    assert_eq!(members_of(other).len(), 3);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_lost_its_disk_takes_the_place_of_its_old_id() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses[..1]).await;
    let group = &leader(&nodes).await.home.group;
    group.take_in(replica(7, addresses[1])).await.expect("taken in");
    let options = options_of_replica(dir.path(), &addresses, 1);
    nodes.push(Node::start(options).await.expect("starts"));
    let is_in = || members_of(&nodes[0]).contains_key(&nodes[1].id().0);
    wait(&nodes[0], "it is taken in", is_in).await;
    assert_eq!(members_of(&nodes[0]).len(), 2);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_voters_address_votes_only_as_its_replacement() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    let lost = nodes.pop().expect("the third");
    let old = lost.id();
    stop(vec![lost]).await;
    let mut options = options_of_replica(dir.path(), &addresses, 2);
    options.data_dir = dir.path().join("another disk");
    let node = Node::start(options).await.expect("starts");
    let new = node.id();
    wait(&node, "it is taken in", || members_of(&node).contains_key(&new.0)).await;
    let more = BTreeMap::from([(new, Role::Voter)]);
    let as_many = BTreeMap::from([(new, Role::Voter), (nodes[1].id(), Role::Learner)]);
    for beside in &[more, as_many] {
        let refused = as_leader(&nodes, async |group| group.set_roles(beside).await).await;
        let refused = refused.expect_err("both would vote").to_string();
        assert!(
            refused.contains(&format!("{new}=voter {old}=learner")),
            "{refused}"
        );
    }
    let leader = leader(&nodes).await;
    wait(leader, "its answer has arrived", || {
        let matched = leader.home.group.metrics().replication.unwrap_or_default();
        matched.get(&new.0).is_some_and(Option::is_some)
    })
    .await;
    let instead = &BTreeMap::from([(new, Role::Voter), (old, Role::Learner)]);
    let exchanged = as_leader(&nodes, async |group| group.set_roles(instead).await).await;
    exchanged.expect("three vote");
    nodes.push(node);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unconfirmed_leader_reports_nothing_about_databases() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut nodes = group(dir.path(), &[free_address(), free_address()]).await;
    let alone = Arc::clone(leader(&nodes).await);
    super::with_table(&alone, "app").await;
    nodes.retain(|node| node.id() != alone.id());
    nodes[0].home.group.stop().await;
    let group = &alone.home.group;
    group
        .barrier()
        .await
        .expect_err("that took longer than its lease");
    group.check_leads().expect("it knows of no other leader");
    for answer in [
        alone.drop_database("newer").await.map(drop),
        alone.copy("newer").await.map(drop),
        alone.change_limits("app", |limits| *limits).await.map(drop),
        alone.change_policy("app", |policy| policy).await.map(drop),
        alone.set_token_keys("app", Default::default()).await.map(drop),
    ] {
        assert_eq!(
            answer.map_err(|error| error.code()),
            Err(orion_api::Code::NotLeader)
        );
    }
    nodes.push(alone);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unconfirmed_leader_opens_no_base_and_archives_no_snapshot() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address()]).await;
    let alone = Arc::clone(leader(&nodes).await);
    super::with_table(&alone, "app").await;
    let other = nodes.iter().find(|node| node.id() != alone.id());
    other.expect("a second").home.group.stop().await;
    let (group, database) = alone.groups.find("app").expect("there");
    group
        .barrier()
        .await
        .expect_err("that took longer than its lease");
    let stored = orion_group::materialize::materialize(&group, &database, &mut None).await;
    stored.expect_err("it may not lead");
    let tidied = orion_group::materialize::tidy(&group, &database).await;
    tidied.expect_err("it may not lead");
    let base = orion_storage::base::Bases::path(database.id, database.epoch);
    assert_eq!(alone.store().list(&base).await.expect("listed"), []);
    let archiver = archive::Archiver::new(
        group,
        alone.store().clone(),
        archive::Options::default(),
        Arc::default(),
    );
    archiver
        .snapshotter
        .once()
        .await
        .expect_err("others may have acknowledged more");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deposed_leaders_objects_are_deleted_when_it_learns_of_the_purge() {
    let dir = tempfile::tempdir().expect("a folder");
    let nodes = group(dir.path(), &[free_address(), free_address()]).await;
    let old = Arc::clone(leader(&nodes).await);
    super::with_table(&old, "app").await;
    let (group, database) = old.groups.find("app").expect("there");
    assert!(group.hand_over().await);
    let stored = orion_group::materialize::materialize(&group, &database, &mut None).await;
    stored.expect_err("it leads no more");
    let base = orion_storage::base::Bases::path(database.id, database.epoch);
    let upload = async || {
        let table = base.clone().join("late.sst");
        old.store()
            .objects()
            .put(&table, "rows".into())
            .await
            .expect("written")
    };
    let chains = &old.home.chains;
    let owner = chains.current(database.id).await.expect("read").expect("owned");
    let left = async || {
        orion_group::materialize::sweep(&group, chains).await;
        old.store().list(&base).await.expect("listed").len()
    };
    upload().await;
    assert_eq!(left().await, 1, "nothing of a database that is served");
    super::drop_and_purge(leader(&nodes).await, "app").await;
    let is_purged = || matches!(*database.state.read(), orion_group::group::State::Purged { .. });
    wait(&old, "it hears of the purge", is_purged).await;
    upload().await;
    assert_eq!(left().await, 0);
    chains.claim(&owner).await.expect("claimed");
    upload().await;
    assert_eq!(left().await, 1, "nothing of one that has its id by now");
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_gave_a_wrong_address_corrects_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    for advertised in [free_address(), addresses[2]] {
        nodes.pop().expect("the third").stop().await;
        let mut options = options_of(dir.path(), &addresses, 2);
        options.cluster.as_mut().expect("of several").advertise = advertised.to_string();
        nodes.push(Node::start(options).await.expect("starts"));
        let is_known = || members_of(&nodes[0]).get(&nodes[2].id().0) == Some(&advertised.to_string());
        wait(&nodes[0], "the group has its address", is_known).await;
    }
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_of_a_larger_group_does_not_start_as_a_single_node() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    stop(group(dir.path(), &addresses).await).await;
    let mut alone = options_of(dir.path(), &addresses, 0);
    alone.cluster = None;
    let refused = Node::start(alone).await.expect_err("it could never lead");
    assert!(
        orion_core::error_chain::text(&refused).contains("`cluster`"),
        "{refused}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_sole_member_records_its_new_address() {
    let dir = tempfile::tempdir().expect("a folder");
    stop(group(dir.path(), &[free_address()]).await).await;
    let address = free_address();
    let node = start(dir.path(), &[address], 0).await;
    wait(&node, "it is noted", || {
        members_of(&node).into_values().eq([address.to_string()])
    })
    .await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_another_groups_store_cannot_join() {
    let [ours, other] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    stop(group(other.path(), &[free_address()]).await).await;
    let addresses = [free_address(), free_address()];
    let nodes = group(ours.path(), &addresses[..1]).await;
    leader(&nodes).await;
    let stranger = start(other.path(), &addresses, 1).await;
    until_it_says(&stranger, "another group of this name").await;
    assert_eq!(members_of(&nodes[0]).len(), 1);
    stranger.stop().await;
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_begins_no_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let options = options_of_replica(dir.path(), &[free_address()], 0);
    let replica = Node::start(options).await.expect("starts");
    until_it_says(&replica, "no voter has founded").await;
    assert!(members_of(&replica).is_empty());
    replica.stop().await;
}

async fn until_it_says(node: &Node, words: &str) {
    let mut checks = tokio::time::interval(LEASE);
    let said = async {
        while !node
            .problems(&node.home)
            .iter()
            .any(|trouble| trouble.message.contains(words))
        {
            checks.tick().await;
        }
    };
    tokio::time::timeout(Duration::from_secs(30), said)
        .await
        .expect(words);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_on_a_wrong_store_leaves_no_incarnation_behind() {
    let [ours, theirs] = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let other = super::started(options(theirs.path())).await;
    super::archived::stop_and_recover(other, theirs.path()).await;
    let addresses = [free_address(), free_address()];
    let right = options_of_replica(ours.path(), &addresses, 1);
    let mistaken = Options {
        store: options(theirs.path()).store,
        ..right.clone()
    };
    let node = Node::start(mistaken).await.expect("starts");
    assert_eq!(node.home.group.incarnation, Incarnation(2));
    node.stop().await;
    drop(node);
    let first = start(ours.path(), &addresses, 0).await;
    for _ in 0..2 {
        let node = Node::start(right.clone()).await.expect("starts");
        assert_eq!(node.home.group.incarnation, Incarnation(1));
        wait(&node, "it learns", || node.home.group.catalog.secret().is_known()).await;
        node.stop().await;
    }
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_queued_membership_change_whose_client_left_is_not_made() {
    let dir = tempfile::tempdir().expect("a folder");
    let (node, learner, stalls) = in_a_raise(dir.path()).await;
    let group = &node.home.group;
    assert!(group.remove_member(NodeId(learner.node)).now_or_never().is_none());
    drop(stalls);
    group
        .check_roles(&BTreeMap::new())
        .await
        .expect("the next one's turn");
    assert!(members_of(&node).contains_key(&learner.node));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_with_a_new_disk_is_ready_only_when_it_votes() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses).await;
    let lost = nodes.pop().expect("the third");
    lost.stop().await;
    std::fs::remove_dir_all(&lost.options().data_dir).expect("its disk is lost");
    drop(lost);
    let new = start(dir.path(), &addresses, 2).await;
    until("it is ready", || new.is_ready()).await;
    let metrics = new.home.group.metrics();
    nodes.push(new);
    let all = BTreeSet::from_iter(nodes.iter().map(|node| node.id().0));
    assert_eq!(*metrics.membership_config.membership().get_joint_config(), [all]);
    stop(nodes).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_is_ready_only_after_it_has_caught_up() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address()];
    let without_archive = |options| Options {
        archive: None,
        ..options
    };
    let leads = group_of([without_archive(options_of(dir.path(), &addresses, 0))].into_iter()).await;
    let replica = Node::start(without_archive(options_of_replica(dir.path(), &addresses, 1))).await;
    let replica = replica.expect("starts");
    until("it is ready", || replica.is_ready()).await;
    stop(leads).await;
    let group = &replica.home.group;
    for missed in [1, 0] {
        until("nobody has called for long", || !group.is_in_touch()).await;
        let last = group.metrics().last_log_index.expect("it has a log");
        Member::note_call(&**group, Some(last + missed));
        // What is committed from then on it need not have yet.
        Member::note_call(&**group, Some(last + 100));
        assert_eq!(replica.is_ready(), missed == 0);
    }
    replica.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_member_is_ready_without_a_quorum() {
    let dir = tempfile::tempdir().expect("a folder");
    let addresses = [free_address(), free_address(), free_address()];
    let mut nodes = group(dir.path(), &addresses[..2]).await;
    let replica = Node::start(options_of_replica(dir.path(), &addresses, 2)).await;
    let replica = replica.expect("starts");
    until("it is ready", || replica.is_ready()).await;
    let follower = usize::from(leader(&nodes).await.id() == nodes[0].id());
    nodes.remove(follower).stop().await;
    until("it is ready no more", || !replica.is_ready()).await;
    nodes.push(start(dir.path(), &addresses, follower).await);
    until("it is ready again", || replica.is_ready()).await;
    nodes.push(replica);
    stop(nodes).await;
}
