//! Injects faults in a seeded order, usually one at a time and sometimes two. A majority stays healthy most
//! of the time, so that the checkers exercise a working group.

use crate::links::Rule;
use crate::nodes::{Cluster, Node, TIMEOUT};
use crate::page_store;
use crate::s3::FaultRates;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::SliceRandom;
use std::time::Duration;

/// What can happen to a node, a link or the object store.
#[derive(Clone, Copy, Debug)]
enum Fault {
    /// kill -9, and a start a while later. In a simulation, each kill is a power cut.
    Kill,
    /// SIGSTOP, and SIGCONT a while later: longer than a lease.
    Freeze,
    /// No byte to or from the node.
    Isolate,
    /// No byte from the node; it hears the others.
    Mute,
    /// No byte to the node; the others hear it.
    Deafen,
    /// Bytes between two nodes take longer.
    Slow,
    /// Packets from and to the node are lost.
    Lose,
    /// SIGTERM, and a start.
    Restart,
    /// Not a byte fits on its disk, where it has one of its own.
    Fill,
    /// Each flush of all nodes takes long, as on storage that they share, and the node is killed.
    Crawl,
    /// Its disk neither ends a write nor fails it.
    Hang,
    /// Its wall clock is set forward or back, and its machine slept.
    Clocks,
    /// The object store throttles, fails, is slow, breaks connections, or is away, where it is a server.
    Objects,
    /// Files of its page store are damaged while it runs.
    DamagePages,
    /// It is killed, and starts with a damaged page store.
    KillAndDamagePages,
    /// It is killed, and another node's page store is copied over its own.
    RestorePages,
}

const FAULTS: &[Fault] = &[
    Fault::Kill,
    Fault::Freeze,
    Fault::Isolate,
    Fault::Mute,
    Fault::Deafen,
    Fault::Slow,
    Fault::Lose,
    Fault::Restart,
    Fault::Fill,
    Fault::Crawl,
    Fault::Hang,
    Fault::Clocks,
    Fault::Objects,
    Fault::DamagePages,
    Fault::KillAndDamagePages,
    Fault::RestorePages,
];

/// Of so many times two faults strike at once.
const DOUBLE: f64 = 0.25;

/// So many outlast the wait for a leader, the deadline of a commit and the idle time of a transaction.
const LONG: f64 = 0.1;

/// A wall clock is set by at most so much: less than idempotency keys are kept, which the wall clock decides.
const HOUR_MS: i64 = 3_600_000;

/// A fault, and whether it aims at the node that leads: that is where it hurts.
type Card = (Fault, bool);

/// How long the group needs to act on it at all. It lasts so much longer than others.
fn time_to_act(card: &Card) -> Duration {
    match card {
        (Fault::Crawl, true) => Duration::from_secs(2),
        (Fault::Hang, true) => Duration::from_secs(12),
        _ => Duration::ZERO,
    }
}

/// Injects once each fault that the cluster's environment supports, and kills the leader. Random draws would
/// miss some faults in a short run.
pub async fn strike_with_all(cluster: &mut Cluster, rng: &mut SmallRng) {
    let can_happen = |fault: &&Fault| match fault {
        Fault::Fill => cluster.environment.disk_mib.is_some(),
        Fault::Objects => cluster.environment.s3.is_some(),
        _ => true,
    };
    let faults = FAULTS.iter().filter(can_happen);
    let mut deck: Vec<Card> = faults.map(|fault| (*fault, rng.random_bool(0.5))).collect();
    deck.push((Fault::Kill, true));
    deck.shuffle(rng);
    while !deck.is_empty() {
        let at_once = 1 + usize::from(rng.random_bool(DOUBLE));
        let cards = deck.split_off(deck.len().saturating_sub(at_once));
        strike(cluster, rng, &cards).await;
    }
}

/// One fault or two, how long they last, and their end.
async fn strike(cluster: &mut Cluster, rng: &mut SmallRng, cards: &[Card]) {
    let millis = if rng.random_bool(LONG) {
        6000..9000
    } else {
        50..1500
    };
    let lasts =
        Duration::from_millis(rng.random_range(millis)) + cards.iter().map(time_to_act).sum::<Duration>();
    for card in cards {
        begin(cluster, rng, *card, lasts).await;
    }
    tokio::time::sleep(lasts).await;
    end(cluster);
    // Now and then the next fault meets a group that has not recovered.
    let rest = Duration::from_millis(rng.random_range(0..1500));
    tokio::time::sleep(rest).await;
}

async fn begin(cluster: &mut Cluster, rng: &mut SmallRng, (fault, at_leader): Card, lasts: Duration) {
    let any = rng.random_range(0..cluster.nodes.len());
    let victim = match at_leader {
        true => cluster.leader().await.unwrap_or(any),
        false => any,
    };
    println!("chaos: {fault:?} of node {victim} for {lasts:?}");
    let others = (0..cluster.nodes.len()).filter(|other| *other != victim);
    let node = &mut cluster.nodes[victim];
    match fault {
        Fault::Kill => node.cut_power(),
        Fault::DamagePages => page_store::damage(&node.place.page_store(), rng),
        Fault::KillAndDamagePages => {
            node.cut_power();
            page_store::damage(&node.place.page_store(), rng);
        }
        Fault::RestorePages => {
            node.cut_power();
            let store = |number: usize| cluster.nodes[number % cluster.nodes.len()].place.page_store();
            page_store::copy_over(&store(victim + 1), &store(victim));
        }
        Fault::Freeze => node.freeze(),
        Fault::Restart => {
            // One that is stopped would not hear it, and one whose disk hangs would not end.
            node.wake();
            node.place.delay_flushes(Duration::ZERO);
            node.terminate().await;
        }
        Fault::Isolate => cluster.links.isolate(victim),
        Fault::Mute => cluster
            .links
            .change(|rules| others.for_each(|other| rules[victim][other].cut = true)),
        Fault::Deafen => cluster
            .links
            .change(|rules| others.for_each(|other| rules[other][victim].cut = true)),
        Fault::Slow => {
            let delay = Duration::from_millis(rng.random_range(5..200));
            cluster
                .links
                .change(|rules| others.for_each(|other| rules[victim][other].delay = delay));
        }
        Fault::Lose => {
            let lost = rng.random_range(10..300);
            cluster.links.change(|rules| {
                others.for_each(|other| {
                    rules[victim][other] = Rule {
                        lost,
                        ..Rule::default()
                    };
                    rules[other][victim] = Rule {
                        lost,
                        ..Rule::default()
                    };
                });
            });
        }
        Fault::Fill => assert!(node.place.fill(), "it has a disk of its own"),
        Fault::Crawl => {
            node.cut_power();
            for node in &cluster.nodes {
                node.place
                    .delay_flushes(Duration::from_millis(rng.random_range(20..400)));
            }
        }
        Fault::Hang => node.place.delay_flushes(TIMEOUT),
        Fault::Clocks => {
            let slept_ms = rng.random_range(0..10_000);
            node.place
                .set_clocks(slept_ms, rng.random_range(-HOUR_MS..HOUR_MS));
        }
        Fault::Objects => {
            let server = cluster.environment.s3.as_ref();
            server.expect("they are on a server").make(fault_rates(rng));
        }
    }
}

/// Returns low rates of all faults, or a high rate of one. It excludes garbage responses, which cause errors
/// that need an administrator.
fn fault_rates(rng: &mut SmallRng) -> FaultRates {
    let mut little = || rng.random_range(0..100);
    let mixed = FaultRates {
        throttled: little(),
        failed: little(),
        slow: little(),
        lost_request: little(),
        lost_reply: little(),
        no_bucket: little(),
        foreign: little(),
        ..FaultRates::default()
    };
    let none = FaultRates::default();
    match rng.random_range(0..4) {
        0 => FaultRates { failed: 1000, ..none },
        1 => FaultRates { slow: 1000, ..none },
        2 => FaultRates {
            throttled: 1000,
            ..none
        },
        _ => mixed,
    }
}

/// What was struck works again; clocks stay as they were set.
fn end(cluster: &mut Cluster) {
    cluster.mend();
    cluster.nodes.iter_mut().for_each(Node::revive);
}
