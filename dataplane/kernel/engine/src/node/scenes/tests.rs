//! The scenes.

use super::clients::{Observed, commit};
use super::member::RunningNode;
use super::rng::SimRng;
use super::{POLL_INTERVAL, World, on_one_thread, voters};
use openraft::raft::VoteRequest;
use orion_api::NodeId;
use orion_core::injected_bug::{self, InjectedBug};
use orion_raft::peer::Member;
use orion_raft::peer::wire::Ballot;
use orion_raft::raft::{LEASE, Vote};
use orion_testkit::tier;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Wake, Waker};
use std::time::Duration;
use tokio::time::Instant;

/// A group on a quick network, and its leader, which has written.
async fn three_voters(seed: u64) -> (Arc<World>, RunningNode) {
    with_voters(seed, 3).await
}

async fn with_voters(seed: u64, many: usize) -> (Arc<World>, RunningNode) {
    let world = World::with(Arc::new(SimRng::new(seed)), 0);
    for _ in 0..many {
        world.add(None, true).await;
    }
    let leader = loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        if let Some(leader) = world.leader()
            && voters(&leader).len() == many
            && commit(&leader, 0, 1).await == Observed::Done
        {
            break leader;
        }
    };
    (world, leader)
}

/// The responses to an append reach a leader long after it was replaced. Only one in hundreds of random runs
/// has this.
async fn answers_come_late(seed: u64) -> Option<String> {
    const LATE_MS: u64 = 2000;
    let (world, leader) = three_voters(seed).await;
    for running in world.running_nodes() {
        world.net.slow((running.node, leader.node), LATE_MS);
    }
    let sent = tokio::time::timeout(Duration::from_millis(50), commit(&leader, 0, 2)).await;
    assert!(sent.is_err(), "seed {seed}: it was answered in time");
    world.isolate(leader.node, false, true);
    let end = Instant::now() + Duration::from_millis(LATE_MS) + LEASE;
    while Instant::now() < end {
        tokio::time::sleep(POLL_INTERVAL).await;
        world.checker.check(&world.running_nodes());
    }
    world.checker.violation()
}

/// The scene finds out that a rule is broken, and nothing while it is kept.
fn assert_finds_out<Scene: Future<Output = Option<String>>>(bug: InjectedBug, scene: fn(u64) -> Scene) {
    let violations = |bug| {
        injected_bug::inject(bug);
        let runs = (0..5).filter_map(|seed| on_one_thread(seed, scene(seed)));
        runs.collect::<Vec<_>>()
    };
    assert!(!violations(Some(bug)).is_empty(), "{bug:?} is not found out");
    assert_eq!(violations(None), Vec::<String>::new());
}

#[test]
fn late_answers_give_a_replaced_leader_no_lease() {
    assert_finds_out(InjectedBug::LeaseFromTheAnswer, answers_come_late);
}

/// The lease depends on one follower's promise. That follower restarts as the leader is partitioned, and the
/// other follower asks for its vote.
async fn the_promising_voter_restarts(seed: u64) -> Option<String> {
    let (world, leader) = three_voters(seed).await;
    let mut followers = world
        .running_nodes()
        .into_iter()
        .filter(|running| running.node != leader.node);
    let (promises, asks) = (
        followers.next().expect("one").node,
        followers.next().expect("another"),
    );
    world
        .net
        .cut(&[(leader.node, asks.node), (asks.node, leader.node)]);
    tokio::time::sleep(4 * LEASE).await;
    world.isolate(leader.node, true, true);
    let member = world.member(promises).expect("a member");
    member.crash(&world);
    world.start(&member).await;
    let end = Instant::now() + 10 * LEASE;
    while Instant::now() < end {
        tokio::time::sleep(POLL_INTERVAL).await;
        world.checker.check(&world.running_nodes());
    }
    let is_replaced = world.leader().is_some_and(|new| new.node != leader.node);
    assert!(is_replaced, "seed {seed}: nobody was elected");
    world.checker.violation()
}

#[test]
fn a_voter_that_restarts_inside_the_lease_keeps_its_promise() {
    for seed in 0..tier::pick(2, 5) {
        assert_eq!(on_one_thread(seed, the_promising_voter_restarts(seed)), None);
    }
}

#[test]
fn a_late_ballot_of_a_hand_over_ends_no_newer_lease() {
    on_one_thread(0, async {
        let (world, earlier) = three_voters(0).await;
        let earlier_vote = earlier.group.metrics().vote;
        assert!(earlier.group.hand_over().await);
        tokio::time::sleep(LEASE).await;
        let leader = world.leader().expect("its successor");
        let is_third = |running: &RunningNode| ![earlier.node, leader.node].contains(&running.node);
        let third = world.running_nodes().into_iter().find(is_third).expect("a third");
        let now = third.group.metrics();
        for (from, is_granted) in [(earlier_vote, false), (now.vote, true)] {
            let mut request =
                VoteRequest::new(Vote::new(now.current_term + 1, earlier.node), now.last_applied);
            request.leadership_transfer_from = Some(from);
            let arrived = Ballot::new(&request, false).try_into().expect("a ballot");
            let voted = Member::vote(&*third.group, arrived, false).await;
            assert_eq!(voted.expect("it answers").vote_granted, is_granted, "{from}");
        }
    });
}

/// Too long for Raft to take anything, and too short for an election.
const SILENCE: Duration = Duration::from_millis(360);

#[test]
fn a_briefly_isolated_leader_loses_no_write() {
    for seed in 0..tier::pick(4, 20) {
        on_one_thread(seed, async {
            let (world, leader) = three_voters(seed).await;
            let term = leader.group.metrics().current_term;
            world.isolate(leader.node, true, true);
            tokio::time::sleep(SILENCE * 9 / 10).await;
            let heals = async {
                tokio::time::sleep(SILENCE / 10).await;
                assert!(leader.group.deferrals() > 0, "seed {seed}: Raft took it");
                world.net.heal();
            };
            let (told, ()) = tokio::join!(commit(&leader, 0, 2), heals);
            assert_eq!(told, Observed::Done, "seed {seed}");
            assert_eq!(
                leader.group.metrics().current_term,
                term,
                "seed {seed}: an election"
            );
        });
    }
}

#[test]
fn a_voter_that_is_half_way_out_counts_for_no_later_quorum() {
    on_one_thread(0, async {
        let (world, leader) = three_voters(0).await;
        world.add(None, false).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        let voters = voters(&leader);
        let mut nodes = world.running_nodes().into_iter().map(|running| running.node);
        let comes = nodes.find(|node| !voters.contains(node)).expect("a replica");
        let stays = *voters
            .iter()
            .find(|node| **node != leader.node)
            .expect("a follower");
        injected_bug::inject(Some(InjectedBug::ChangeIsLeftHalfWay));
        leader
            .group
            .change_half_way([leader.node, stays, comes].into())
            .await;
        world.isolate(comes, true, true);
        assert_eq!(commit(&leader, 0, 2).await, Observed::Done);
        let removed =
            tokio::time::timeout(Duration::from_secs(60), leader.group.remove_member(NodeId(stays))).await;
        injected_bug::inject(None);
        let refused = removed
            .expect("it does not hang")
            .expect_err("one of two would be away");
        assert!(refused.to_string().contains("no majority"), "{refused}");
        assert_eq!(commit(&leader, 0, 3).await, Observed::Done);
    });
}

#[test]
fn a_hand_over_beside_a_change_to_one_voter_leaves_a_group_that_writes() {
    // At each moment of the change.
    for after in (0..40)
        .step_by(tier::pick(4, 1))
        .map(|steps| Duration::from_micros(250) * steps)
    {
        on_one_thread(0, async {
            let (_world, leader) = three_voters(0).await;
            let others = voters(&leader).into_iter().filter(|node| *node != leader.node);
            let roles = others
                .map(|node| (NodeId(node), orion_api::admin::Role::ReadReplica))
                .collect();
            let hand_over = async {
                tokio::time::sleep(after).await;
                tokio::join!(commit(&leader, 0, 2), leader.group.hand_over()).1
            };
            let (changed, is_handed_over) = tokio::join!(leader.group.set_roles(&roles), hand_over);
            if !is_handed_over {
                changed.expect("nobody came between");
                assert_eq!(commit(&leader, 0, 3).await, Observed::Done, "after {after:?}");
            }
        });
    }
}

#[test]
fn an_unreachable_member_is_not_handed_over_to() {
    on_one_thread(0, async {
        let (world, leader) = three_voters(0).await;
        let away = voters(&leader)
            .into_iter()
            .find(|node| *node != leader.node)
            .expect("a follower");
        world.isolate(away, true, true);
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(leader.group.reachable().len(), 2);
        assert!(!leader.group.hand_over_to(move |node| node.0 == away).await);
        assert_eq!(commit(&leader, 0, 2).await, Observed::Done, "it leads on");
    });
}

#[test]
fn a_new_leader_hands_over_to_a_member_that_has_not_answered_it_yet() {
    on_one_thread(0, async {
        let (world, first) = three_voters(0).await;
        let mut others = world
            .running_nodes()
            .into_iter()
            .filter(|running| running.node != first.node);
        let (second, third) = others.next().zip(others.next()).expect("two followers");
        let (quick, slow) = (NodeId(second.node), NodeId(third.node));
        world.net.slow((third.node, second.node), 100);
        assert!(first.group.hand_over_to(move |node| node == quick).await);
        second.group.wait_until_serving().await.expect("it leads");
        assert!(!second.group.reachable().contains(&slow));
        assert!(second.group.hand_over_to(move |node| node == slow).await);
        assert_eq!(second.group.leader(), Some(slow));
    });
}

#[test]
fn members_that_are_far_apart_write_and_read() {
    const ONE_WAY_MS: u64 = 90;
    for seed in 0..tier::pick(2, 5) {
        on_one_thread(seed, async {
            let (world, leader) = three_voters(seed).await;
            for (from, to) in (world.running_nodes().iter())
                .flat_map(|from| world.running_nodes().into_iter().map(|to| (from.node, to.node)))
            {
                world.net.slow((from, to), ONE_WAY_MS);
            }
            for element in 2..10 {
                tokio::time::sleep(3 * LEASE).await;
                assert_eq!(commit(&leader, 0, element).await, Observed::Done, "seed {seed}");
                leader.group.catch_up(true).await.expect("a quorum confirms it");
            }
            assert_eq!(leader.group.reachable().len(), 3, "seed {seed}");
        });
    }
}

/// Three voters with the timings for the world. The leader's round trips take 100 and 260 ms, and that between
/// its followers takes 260 ms.
async fn distant_voters(seed: u64) -> (Arc<World>, RunningNode) {
    let (world, leader) = three_voters(seed).await;
    let placement = orion_api::admin::GroupPlacement {
        timings: orion_api::admin::Timings::WORLD,
        ..Default::default()
    };
    let set = leader.group.set_setting(None, "", Some(&placement));
    set.await.expect("the timings are set");
    tokio::time::sleep(2 * LEASE).await;
    let nodes = Vec::from_iter(world.running_nodes().into_iter().map(|it| it.node));
    let far = *nodes
        .iter()
        .find(|node| **node != leader.node)
        .expect("a follower");
    for (from, to) in nodes.iter().flat_map(|from| nodes.iter().map(|to| (*from, *to))) {
        world
            .net
            .slow((from, to), if from == far || to == far { 130 } else { 50 });
    }
    (world, leader)
}

#[test]
fn distant_voters_hold_their_leader_under_load_and_replace_a_killed_one() {
    for seed in 0..tier::pick(1, 5) {
        on_one_thread(seed, async {
            let (world, leader) = distant_voters(seed).await;
            let (term, began) = (leader.group.serving_term(), tokio::time::Instant::now());
            let mut element = 2;
            while began.elapsed() < Duration::from_secs(tier::pick(30, 300)) {
                element += 1;
                assert_eq!(
                    commit(&leader, element, element).await,
                    Observed::Done,
                    "seed {seed}"
                );
                assert!(leader.group.is_certain(), "seed {seed}");
            }
            assert_eq!((leader.group.serving_term(), leader.group.deferrals()), (term, 0));
            world.member(leader.node).expect("a member").crash(&world);
            let next = next_leader(&world, Duration::from_secs(8))
                .await
                .expect("a new leader");
            let (term, began) = (next.group.serving_term(), tokio::time::Instant::now());
            for element in 0..20 {
                assert_eq!(commit(&next, 1, element).await, Observed::Done, "seed {seed}");
            }
            assert!(
                began.elapsed() < 20 * Duration::from_millis(260) * 6 / 5,
                "{:?}",
                began.elapsed()
            );
            assert_eq!(next.group.serving_term(), term, "seed {seed}");
        });
    }
}

#[test]
fn a_distant_leader_that_is_cut_off_loses_its_lease_before_another_is_elected() {
    for seed in 0..tier::pick(2, 10) {
        on_one_thread(seed, async {
            let (world, leader) = distant_voters(seed).await;
            tokio::time::sleep(4 * LEASE).await;
            let mut others = world.running_nodes();
            others.retain(|it| it.node != leader.node);
            let links = others
                .iter()
                .flat_map(|it| [(it.node, leader.node), (leader.node, it.node)]);
            world.net.cut(&Vec::from_iter(links));
            tokio::time::sleep(2 * LEASE).await;
            assert!(leader.group.is_certain(), "the promises outlast openraft's lease");
            for _ in 0..800 {
                if others.iter().any(|it| it.group.metrics().state.is_leader()) {
                    return assert!(!leader.group.is_certain(), "seed {seed}");
                }
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
            panic!("no leader was elected with seed {seed}");
        });
    }
}

/// Each flush of the followers takes so many milliseconds more.
fn slow_followers(world: &World, leader: &RunningNode, flushes_ms: &[u64]) {
    let followers = world
        .running_nodes()
        .into_iter()
        .filter(|running| running.node != leader.node);
    for (running, flush_ms) in followers.zip(flushes_ms) {
        world
            .member(running.node)
            .expect("a member")
            .platter
            .crawl(*flush_ms);
    }
}

/// The next leader that commits, if there is one `within` so long.
async fn next_leader(world: &World, within: Duration) -> Option<RunningNode> {
    let writes = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            if let Some(leader) = world.leader()
                && commit(&leader, 0, 2).await == Observed::Done
            {
                return leader;
            }
        }
    };
    tokio::time::timeout(within, writes).await.ok()
}

/// Its leader dies, with followers on such disks; the group writes again `within` so long.
fn assert_fails_over(flushes_ms: &[u64], within: Duration) {
    for seed in 0..tier::pick(2, 10) {
        on_one_thread(seed, async {
            let (world, leader) = with_voters(seed, flushes_ms.len() + 1).await;
            slow_followers(&world, &leader, flushes_ms);
            world.member(leader.node).expect("a member").crash(&world);
            let began = Instant::now();
            let next = next_leader(&world, within).await;
            println!("{flushes_ms:?}, seed {seed}: {:?}", began.elapsed());
            assert!(next.is_some(), "{flushes_ms:?}, seed {seed}: nobody writes");
        });
    }
}

#[test]
fn voters_with_slow_disks_elect_a_leader() {
    let disks: [&[u64]; 6] = [
        &[200, 200],
        &[0, 1000],
        &[1000, 0],
        &[1000, 1000],
        &[2000, 2000],
        &[0, 0, 1000, 1000],
    ];
    for flushes_ms in disks {
        // Four for the election, one each for a rival's vote, the leader's first entry and the commit, and
        // one that is already in progress.
        let flushes = 8 * flushes_ms.iter().max().expect("followers");
        assert_fails_over(flushes_ms, Duration::from_millis(1500 + flushes));
    }
}

#[test]
fn a_slow_disk_that_is_not_needed_delays_no_election() {
    assert_fails_over(&[0, 0, 0, 3000], Duration::from_millis(1500));
}

#[test]
fn a_hand_over_on_slow_disks_takes_one_term() {
    for seed in 0..tier::pick(2, 10) {
        on_one_thread(seed, async {
            let (world, leader) = three_voters(seed).await;
            tokio::time::sleep(LEASE).await;
            let term = leader.group.metrics().current_term;
            for running in world.running_nodes() {
                world.member(running.node).expect("a member").platter.crawl(800);
            }
            leader.group.hand_over().await;
            let next = next_leader(&world, Duration::from_secs(10)).await;
            let next = next.unwrap_or_else(|| panic!("seed {seed}: nobody writes"));
            assert_eq!(next.group.metrics().current_term, term + 1, "seed {seed}");
        });
    }
}

#[test]
fn concurrent_strong_reads_share_a_leadership_check() {
    on_one_thread(0, async {
        let (world, leader) = three_voters(0).await;
        tokio::time::sleep(LEASE).await;
        let follower = world
            .running_nodes()
            .into_iter()
            .find(|running| running.node != leader.node);
        let follower = follower.expect("a follower");
        world.net.slow((follower.node, leader.node), 50);
        let read = async |after_ms| {
            tokio::time::sleep(Duration::from_millis(after_ms)).await;
            follower.group.catch_up(false).await.expect("confirmed");
        };
        // The follower learns the round trip.
        read(0).await;
        futures::future::join_all((0..40).map(read)).await;
        // The answer to a request may be older than the reads that came after it. They share one request for
        // each quarter of the round trip.
        assert_eq!(world.rng.newest().matches("sends ReadIndex").count(), 1 + 4);
    });
}

#[test]
fn entries_are_sent_while_earlier_ones_have_no_answer() {
    const ANSWER: Duration = Duration::from_millis(200);
    on_one_thread(0, async {
        let (world, leader) = three_voters(0).await;
        tokio::time::sleep(LEASE).await;
        let follower = world
            .running_nodes()
            .into_iter()
            .find(|running| running.node != leader.node);
        let follower = follower.expect("a follower");
        world
            .net
            .slow((follower.node, leader.node), ANSWER.as_millis() as u64);
        let began = Instant::now();
        for element in 2..6 {
            assert_eq!(commit(&leader, 0, element).await, Observed::Done);
        }
        let newest = leader.group.applied_index();
        follower
            .group
            .wait_applied(|| follower.group.applied_index() >= newest)
            .await;
        assert!(
            began.elapsed() < ANSWER,
            "{:?} of simulated time",
            began.elapsed()
        );
    });
}

#[test]
fn entries_do_not_wake_waiters_for_membership_changes() {
    struct Woken(AtomicU64);
    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }
    on_one_thread(0, async {
        let (world, leader) = three_voters(0).await;
        tokio::time::sleep(4 * LEASE).await;
        let follower = world
            .running_nodes()
            .into_iter()
            .find(|running| running.node != leader.node);
        let mut change = pin!(follower.expect("a follower").group.members_changed());
        let woken = Arc::new(Woken(AtomicU64::new(0)));
        let waker = Waker::from(Arc::clone(&woken));
        assert!(
            change
                .as_mut()
                .poll(&mut Context::from_waker(&waker))
                .is_pending()
        );
        assert_eq!(commit(&leader, 0, 2).await, Observed::Done);
        tokio::time::sleep(LEASE).await;
        assert_eq!(woken.0.load(Ordering::Relaxed), 0);
        world.add(None, false).await;
        tokio::time::timeout(Duration::from_secs(5), change)
            .await
            .expect("a newcomer does");
    });
}
