//! Members join, leave, change address and lose their disks while the group serves requests.

use crate::checkers::{Observed, any, ask, at, integer, same_everywhere, surely};
use crate::environment::Environment;
use crate::nodes::{Cluster, TIMEOUT, copy, vote};
use orion_api::Code;
use orion_api::admin::{ChangeMembers, ProblemKind, Role};
use orion_api::client::SqlOptions;
use orion_api::hrana::{ReadPolicy, Statement};
use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::time::{Duration, Instant};

async fn count(cluster: &Cluster, node: usize, policy: ReadPolicy) -> i64 {
    let options = SqlOptions {
        read_policy: Some(policy),
        ..SqlOptions::default()
    };
    let until = Instant::now() + TIMEOUT;
    loop {
        let told = ask(
            &cluster.nodes[node].client(),
            Statement::new("SELECT count(*) FROM t"),
            &options,
        )
        .await;
        if let Some((result, _)) = told.done() {
            return integer(&result.rows[0], 0);
        }
        assert!(Instant::now() < until, "node {node} does not answer");
    }
}

fn urls(cluster: &Cluster) -> Vec<String> {
    cluster.nodes.iter().map(|node| node.url.clone()).collect()
}

async fn write(cluster: &Cluster, rows: usize) {
    surely(
        &urls(cluster),
        "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v)",
    )
    .await;
    for _ in 0..rows {
        surely(&urls(cluster), "INSERT INTO t (v) VALUES (randomblob(100))").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_start_in_any_order_make_one_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::prepare(dir.path(), 3).await;
    // The first waits for a majority; the last comes when they have served already.
    cluster.found_at(2).await;
    cluster.nodes[0].start();
    cluster.wait_until_ready().await;
    write_at(&cluster, 2).await;
    cluster.nodes[1].start();
    cluster.wait_until_ready().await;
    for node in 0..3 {
        cluster
            .wait_for_group(node, "three voters", |group| vote(group, 3))
            .await;
        assert_eq!(count(&cluster, node, ReadPolicy::Strong).await, 1);
    }
}

async fn write_at(cluster: &Cluster, node: usize) {
    let urls = [cluster.nodes[node].url.clone()];
    surely(&urls, "CREATE TABLE IF NOT EXISTS t (id INTEGER PRIMARY KEY, v)").await;
    surely(&urls, "INSERT INTO t (v) VALUES (1)").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_disk_is_replaced_by_a_new_member() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 50).await;
    let before = cluster.nodes[1].group().await.expect("the group");
    cluster.nodes[1].kill();
    cluster.lose_disk(1);
    cluster.nodes[1].start();
    cluster.wait_until_ready().await;
    let voters = |group: &orion_api::admin::Group| -> Vec<_> {
        let voters = group.members.iter().filter(|member| member.votes);
        voters.map(|member| member.node).collect()
    };
    let after = cluster
        .wait_for_group(1, "the new one votes, the old one is gone", |group| {
            group.members.len() == 3 && voters(group).len() == 3 && voters(group) != voters(&before)
        })
        .await;
    let kept = voters(&after)
        .iter()
        .filter(|voter| voters(&before).contains(voter))
        .count();
    assert_eq!(kept, 2, "one was replaced");
    for node in 0..3 {
        assert_eq!(count(&cluster, node, ReadPolicy::Strong).await, 50);
    }
    same_everywhere::check(&urls(&cluster)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_all_come_back_with_other_addresses_find_each_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 20).await;
    for node in &mut cluster.nodes {
        node.kill();
    }
    cluster.move_all().await;
    cluster.nodes.iter_mut().for_each(|node| node.start());
    cluster.wait_until_ready().await;
    write(&cluster, 20).await;
    for node in 0..3 {
        assert_eq!(count(&cluster, node, ReadPolicy::Strong).await, 40);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_a_running_member_does_not_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    cluster.nodes[0].terminate().await;
    let copy = cluster.add_copy_of(0).await;
    cluster.nodes[0].start();
    cluster.wait_until_ready().await;
    let before = cluster.nodes[0].group().await.expect("the group");
    cluster.nodes[copy].refuses_to_start().await;
    (0..3).for_each(|node| cluster.nodes[node].has_not_ended_by_itself());
    for node in 0..3 {
        write_at(&cluster, node).await;
    }

    // Without the original it is a move, and then the original is the copy.
    cluster.nodes[0].terminate().await;
    cluster.lose_disk(copy);
    crate::nodes::copy(&cluster.data(0), &cluster.data(copy));
    cluster.nodes[copy].start();
    let has_moved = |group: &orion_api::admin::Group| {
        let mut both = group.members.iter().zip(&before.members);
        both.any(|(now, before)| now.address != before.address)
    };
    cluster.wait_for_group(1, "it has moved", has_moved).await;
    cluster.nodes[0].refuses_to_start().await;
    write_at(&cluster, copy).await;
    assert_eq!(count(&cluster, copy, ReadPolicy::Strong).await, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_is_told_to_stop_hands_over_and_no_request_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    for _ in 0..3 {
        let leader = cluster.wait_for_leader().await;
        let others: Vec<String> = urls(&cluster)
            .into_iter()
            .filter(|url| *url != cluster.nodes[leader].url)
            .collect();
        let stop = tokio_util::sync::CancellationToken::new();
        let asking = async {
            let mut rng = SmallRng::seed_from_u64(7);
            let mut longest = Duration::ZERO;
            while !stop.is_cancelled() {
                let began = Instant::now();
                let insert = Statement::new("INSERT INTO t (v) VALUES (1)");
                let told = ask(&any(&others, &mut rng), insert, &SqlOptions::default()).await;
                if let Observed::NotDone(error) | Observed::Unknown(error) = told {
                    panic!("a write failed while the leader handed over: {error}");
                }
                longest = longest.max(began.elapsed());
            }
            longest
        };
        let handing = async {
            cluster.nodes[leader].terminate().await;
            stop.cancel();
        };
        let (longest, ()) = tokio::join!(asking, handing);
        println!("longest write during a hand-over: {longest:?}");
        cluster.nodes[leader].start();
        cluster.wait_until_ready().await;
    }
}

fn roles(of: &[(orion_api::NodeId, Role)]) -> ChangeMembers {
    ChangeMembers {
        roles: of.iter().copied().collect(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn three_voters_become_one_and_three_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 5).await;
    let name = "default".parse().expect("a name");
    let group = cluster.nodes[0].group().await.expect("the group");
    let leader = group.leader.expect("a leader");
    let others: Vec<_> = group
        .members
        .iter()
        .map(|member| member.node)
        .filter(|node| *node != leader)
        .collect();
    let down: Vec<_> = others.iter().map(|node| (*node, Role::Learner)).collect();
    // Any node will do, because the request is forwarded.
    let client = cluster.nodes[1].client();
    let one = client
        .change_members(&name, &roles(&down))
        .await
        .expect("one votes");
    assert!(vote(&one, 1));
    // Again is as good.
    client
        .change_members(&name, &roles(&down))
        .await
        .expect("as before");
    write(&cluster, 5).await;
    // The learners do not count: without them the group goes on, and they stay learners over a restart.
    let leading = cluster.wait_for_leader().await;
    for node in (0..3).filter(|node| *node != leading) {
        cluster.nodes[node].kill();
    }
    surely(
        &[cluster.nodes[leading].url.clone()],
        "INSERT INTO t (v) VALUES (1)",
    )
    .await;
    for node in (0..3).filter(|node| *node != leading) {
        cluster.nodes[node].start();
    }
    cluster.wait_until_ready().await;
    for node in 0..3 {
        assert_eq!(count(&cluster, node, ReadPolicy::Strong).await, 11);
        assert!(vote(&cluster.nodes[node].group().await.expect("the group"), 1));
    }
    let last = roles(&[(leader, Role::Learner)]);
    let refused = client
        .change_members(&name, &last)
        .await
        .expect_err("nobody would vote");
    assert_eq!(refused.code(), Some(Code::MembershipConflict), "{refused}");
    let up: Vec<_> = others.iter().map(|node| (*node, Role::Voter)).collect();
    let three = client
        .change_members(&name, &roles(&up))
        .await
        .expect("three vote");
    assert!(vote(&three, 3));
    // The first may go now.
    cluster.nodes[leading].kill();
    let rest: Vec<String> = (0..3)
        .filter(|node| *node != leading)
        .map(|node| cluster.nodes[node].url.clone())
        .collect();
    surely(&rest, "INSERT INTO t (v) VALUES (1)").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_member_that_was_removed_stays_out() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 3).await;
    let name = "default".parse().expect("a name");
    let removed = cluster.nodes[2]
        .client()
        .list_nodes()
        .await
        .expect("itself")
        .nodes[0]
        .id;
    cluster.nodes[2].kill();
    let client = cluster.nodes[0].client();
    let group = client.remove_member(&name, removed).await.expect("removed");
    assert_eq!(group.members.len(), 2);
    client
        .remove_member(&name, removed)
        .await
        .expect("again is as good");
    // It comes back, and is not taken in: its votes of then and of now would be two.
    cluster.nodes[2].start();
    write(&cluster, 20).await;
    let group = cluster
        .wait_for_group(0, "two members", |group| group.members.len() == 2)
        .await;
    assert!(group.members.iter().all(|member| member.node != removed));
    // Also once the archive has more than its log.
    crate::archive::check_replay(&cluster, &urls(&cluster)[..2]).await;
    cluster.nodes[2].kill();
    cluster.nodes[2].start();
    cluster.wait_for_problem(2, "was removed").await;
    // With an empty disk it is another one.
    cluster.nodes[2].kill();
    cluster.lose_disk(2);
    cluster.nodes[2].start();
    cluster.wait_until_ready().await;
    cluster
        .wait_for_group(0, "three voters", |group| vote(group, 3))
        .await;
    assert_eq!(count(&cluster, 2, ReadPolicy::Strong).await, 23);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_requested_member_leads() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    let name = "default".parse().expect("a name");
    for node in 0..3 {
        let id = cluster.nodes[node]
            .client()
            .list_nodes()
            .await
            .expect("itself")
            .nodes[0]
            .id;
        let any = cluster.nodes[(node + 1) % 3].client();
        let answered = any.change_leader(&name, id).await.expect("it leads");
        assert_eq!(answered.leader, Some(id));
        cluster
            .wait_for_group(node, "it says so itself", |group| group.leader == Some(id))
            .await;
        write(&cluster, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_invalid_request_moves_no_leader_and_a_dead_one_is_not_reported_as_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 4).await;
    let name = "default".parse().expect("a name");
    let leader = cluster.wait_for_leader().await;
    let [away, stays, third] = [1, 2, 3].map(|after| (leader + after) % 4);
    let client = cluster.nodes[leader].client();
    let nodes = cluster.nodes[away].client().list_nodes().await;
    let learner = nodes.expect("itself").nodes[0].id;
    let three = roles(&[(learner, Role::Learner)]);
    let before = client.change_members(&name, &three).await.expect("it learns");
    let id = before.leader.expect("it leads");
    cluster.nodes[away].kill();
    for (successor, why) in [
        (orion_api::NodeId(7), "is not in the group"),
        (learner, "cannot vote yet"),
    ] {
        let wrong = roles(&[(id, Role::Learner), (successor, Role::Voter)]);
        let refused = client.change_members(&name, &wrong).await.expect_err(why);
        assert_eq!(refused.code(), Some(Code::MembershipConflict), "{refused}");
        assert!(refused.to_string().contains(why), "{refused}");
        let refused = client.change_leader(&name, successor).await.expect_err(why);
        assert_eq!(refused.code(), Some(Code::MembershipConflict), "{refused}");
        let after = client.get_group(&name).await.expect("its group");
        assert_eq!(after.term, before.term, "{why}");
    }
    cluster.nodes[third].kill();
    let refused = client.remove_member(&name, id).await;
    assert_eq!(
        refused.expect_err("one of two would answer").code(),
        Some(Code::MembershipConflict)
    );
    assert_eq!(
        client.get_group(&name).await.expect("its group").term,
        before.term
    );
    cluster.nodes[leader].kill();
    let refused = cluster.nodes[stays].client().change_leader(&name, id).await;
    refused.expect_err("nobody leads");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_hand_over_to_a_silent_member_blocks_no_client_for_long() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    let name = "default".parse().expect("a name");
    let leader = cluster.wait_for_leader().await;
    let frozen = (leader + 1) % 3;
    let id = cluster.nodes[frozen]
        .client()
        .list_nodes()
        .await
        .expect("itself")
        .nodes[0]
        .id;
    cluster.nodes[frozen].freeze();
    let refused = cluster.nodes[leader]
        .client()
        .change_leader(&name, id)
        .await
        .expect_err("it does not take over");
    assert_eq!(refused.code(), Some(Code::Unavailable), "{refused}");
    let others: Vec<String> = (0..3)
        .filter(|node| *node != frozen)
        .map(|node| cluster.nodes[node].url.clone())
        .collect();
    surely(&others, "INSERT INTO t (v) VALUES (1)").await;
    cluster.nodes[frozen].wake();
    assert_eq!(count(&cluster, frozen, ReadPolicy::Strong).await, 2);
}

/// The member is stopped until the entries that it needs are purged. It then gets a snapshot, and reads pages
/// from the object store.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_away_for_long_catches_up_by_a_snapshot() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    let leader = cluster.wait_for_leader().await;
    let away = (leader + 1) % 3;
    cluster.nodes[away].kill();
    let last = cluster.nodes[leader]
        .group()
        .await
        .expect("the group")
        .last_log_index;
    let others: Vec<String> = (0..3)
        .filter(|node| *node != away)
        .map(|node| cluster.nodes[node].url.clone())
        .collect();
    // Two snapshots later the log does not reach back any more.
    let mut rows = 1;
    let until = Instant::now() + TIMEOUT;
    while cluster.nodes[leader]
        .group()
        .await
        .expect("the group")
        .purged_index
        <= last
    {
        surely(&others, "INSERT INTO t (v) VALUES (randomblob(20000))").await;
        rows += 1;
        assert!(Instant::now() < until, "the log is never let go");
    }
    cluster.nodes[away].start();
    cluster.wait_until_ready().await;
    assert_eq!(count(&cluster, away, ReadPolicy::Strong).await, rows);
    same_everywhere::check(&urls(&cluster)).await;
}

/// The leader does not learn that it was replaced, so only the expiry of its lease prevents a stale read.
#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_was_cut_off_answers_no_strong_read_of_the_past() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    let old = cluster.wait_for_leader().await;
    let restarted = (old + 1) % 3;
    // A voter that is started again forgets until when it promised its vote.
    cluster.nodes[restarted].kill();
    cluster.links.isolate(old);
    cluster.nodes[restarted].start();
    let others: Vec<String> = urls(&cluster)
        .into_iter()
        .filter(|url| *url != cluster.nodes[old].url)
        .collect();
    let cut_off = at(&cluster.nodes[old].url);
    let until = Instant::now() + TIMEOUT;
    let mut acknowledged = 1;
    let mut stale = 0;
    // From the moment that the others go on, the old leader must not answer with less.
    while acknowledged < 20 {
        let insert = Statement::new("INSERT INTO t (v) VALUES (1)");
        if let Observed::Done(_) = ask(&at(&others[0]), insert, &SqlOptions::default()).await {
            acknowledged += 1;
        }
        let select = Statement::new("SELECT count(*) FROM t");
        let options = SqlOptions::default();
        let read = ask(&cut_off, select, &options);
        if let Ok(Observed::Done((result, _))) = tokio::time::timeout(Duration::from_millis(200), read).await
        {
            stale += usize::from(integer(&result.rows[0], 0) < acknowledged);
        }
        assert!(
            Instant::now() < until,
            "the others do not go on without the old leader"
        );
    }
    assert_eq!(stale, 0, "strong reads of the past");
}

/// The member is connected and responds to heartbeats, but accepts no entries. The others must not fill their
/// disks by keeping the log for it.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_member_that_accepts_no_entries_does_not_fill_the_others_disks() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        disk_mib: Some(96),
        ..Environment::default()
    };
    let cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t (id INTEGER PRIMARY KEY, v)").await;
    let full = (cluster.wait_for_leader().await + 1) % 3;
    assert!(cluster.nodes[full].place.fill(), "it has a disk of its own");
    // Twice what a disk holds.
    for _ in 0..200 {
        surely(&urls, "INSERT OR REPLACE INTO t VALUES (1, randomblob(1000000))").await;
    }
    cluster.mend();
    same_everywhere::check(&urls).await;
}

/// One set of voters replaces another. The departing voters must not pass the leadership back and forth.
#[tokio::test(flavor = "multi_thread")]
async fn all_voters_are_replaced_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 5).await;
    let name = "default".parse().expect("a name");
    let group = cluster.nodes[0].group().await.expect("the group");
    let leader = group.leader.expect("a leader");
    let others = group.members.iter().map(|member| member.node);
    let others: Vec<_> = others.filter(|node| *node != leader).collect();
    let client = cluster.nodes[0].client();
    let one = roles(&[(others[0], Role::Learner)]);
    client.change_members(&name, &one).await.expect("it learns");
    let swap = roles(&[
        (others[0], Role::Voter),
        (others[1], Role::Learner),
        (leader, Role::Learner),
    ]);
    client.change_members(&name, &swap).await.expect("it votes alone");
    cluster
        .wait_for_group(0, "the one that votes leads", |group| {
            vote(group, 1) && group.leader == Some(others[0])
        })
        .await;
    write(&cluster, 5).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_with_a_full_disk_hands_over_to_a_majority_with_free_space() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        disk_mib: Some(256),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    write(&cluster, 1).await;
    let full = cluster.wait_for_leader().await;
    assert!(cluster.nodes[full].place.fill());
    let other = [cluster.nodes[(full + 1) % 3].url.clone()];
    // The log has some preallocated space.
    for round in 0.. {
        assert!(round < 200, "the disk never is full");
        surely(&other, "UPDATE t SET v = randomblob(1000000)").await;
        let troubles = cluster.nodes[full]
            .group()
            .await
            .map(|group| group.troubles)
            .unwrap_or_default();
        // A snapshot may lack space first. The leader can still write then, and rightly stays.
        if troubles
            .iter()
            .any(|trouble| trouble.kind == ProblemKind::DiskFull && trouble.message.contains("for the log"))
        {
            break;
        }
    }
    surely(&other, "UPDATE t SET v = 1").await;
    assert_ne!(cluster.wait_for_leader().await, full);
    // When that space is used up, the node reports that it is not ready.
    for round in 0.. {
        assert!(round < 200, "it stays ready");
        surely(&other, "UPDATE t SET v = randomblob(1000000)").await;
        if cluster.nodes[full].client().text("/readyz").await.is_err() {
            break;
        }
    }
    cluster.repair().await;
    same_everywhere::check(&urls(&cluster)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_is_cut_off_is_not_ready_and_its_leader_says_so() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    for (after_leader, unreached) in [(1, 1), (0, 2)] {
        let leader = cluster.wait_for_leader().await;
        let cut = (leader + after_leader) % 3;
        cluster.links.isolate(cut);
        let misses = |group: &orion_api::admin::Group| {
            group
                .members
                .iter()
                .filter(|member| member.reachable == Some(false))
                .count()
                == unreached
        };
        cluster.wait_for_group(leader, "it misses them", misses).await;
        let client = cluster.nodes[cut].client();
        let unready = async { while client.text("/readyz").await.is_ok() {} };
        tokio::time::timeout(TIMEOUT, unready)
            .await
            .expect("it is not ready");
        cluster.repair().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_was_restored_from_a_backup_catches_up() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    let leader = cluster.leader().await.expect("one leads");
    let (restored, backup) = ((leader + 1) % 3, dir.path().join("backup"));
    cluster.nodes[restored].terminate().await;
    copy(&cluster.data(restored), &backup);
    cluster.repair().await;
    write(&cluster, 5).await;
    same_everywhere::check(&urls(&cluster)).await;
    cluster.nodes[restored].terminate().await;
    cluster.lose_disk(restored);
    std::fs::rename(backup, cluster.data(restored)).expect("restored");
    cluster.repair().await;
    same_everywhere::check(&urls(&cluster)).await;
    // As a rolling restart goes on.
    cluster.nodes[(leader + 2) % 3].terminate().await;
    let client = cluster.nodes[leader].client();
    let insert = Statement::new("INSERT INTO t DEFAULT VALUES");
    let written = client.execute(insert, &SqlOptions::default()).await;
    written.expect("two have the log");
}

#[tokio::test(flavor = "multi_thread")]
async fn members_that_were_restored_from_a_backup_elect_no_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    write(&cluster, 1).await;
    cluster.nodes.iter_mut().for_each(|node| node.kill());
    let backup = |node: usize| dir.path().join(format!("backup{node}"));
    for node in 0..2 {
        copy(&cluster.data(node), &backup(node));
    }
    cluster.repair().await;
    write(&cluster, 5).await;
    crate::archive::check_replay(&cluster, &urls(&cluster)).await;
    assert_eq!(count(&cluster, 2, ReadPolicy::Strong).await, 6);
    // Stopped and not killed, and last: it has all that is archived.
    for node in &mut cluster.nodes {
        node.terminate().await;
    }
    for node in 0..2 {
        cluster.lose_disk(node);
        std::fs::rename(backup(node), cluster.data(node)).expect("restored");
        cluster.nodes[node].start();
    }
    cluster.wait_for_problem(0, "orion recover").await;
    assert_eq!(cluster.leader().await, None);
    cluster.repair().await;
    assert_eq!(count(&cluster, 0, ReadPolicy::Strong).await, 6);
    same_everywhere::check(&urls(&cluster)).await;
}
