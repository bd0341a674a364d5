//! Changes the members of a group while faults strike in quick succession, and checks that the clients'
//! history is linearizable. The pace needs simulated time, so this runs only in the simulation.

use crate::checkers::{lists, same_everywhere, surely};
use crate::environment::Environment;
use crate::nodes::{Cluster, Node, vote};
use orion_api::admin::{ChangeMembers, Group, Role};
use orion_api::client::Client;
use orion_simulator::control::Simulation;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// How long faults go on.
const FAULT_TIME: Duration = Duration::from_secs(8);

/// How long an operator waits for a change. It may still happen afterwards.
const CHANGE_TIME: Duration = Duration::from_secs(3);

#[derive(Clone, Copy, Debug)]
enum Fault {
    PowerCut,
    /// All nodes and their store lose their power.
    Blackout,
    Freeze,
    Isolate,
    Mute,
    Deafen,
    Divide,
    SlowLinks,
    SlowDisk,
    Suspend,
}

const FAULTS: [Fault; 10] = [
    Fault::PowerCut,
    Fault::Blackout,
    Fault::Freeze,
    Fault::Isolate,
    Fault::Mute,
    Fault::Deafen,
    Fault::Divide,
    Fault::SlowLinks,
    Fault::SlowDisk,
    Fault::Suspend,
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn histories_are_linearizable_while_members_change_under_faults() {
    if Simulation::current().is_none() {
        return println!("skipped outside the simulation");
    }
    let (mut rng, _) = crate::seed::seeded(1);
    let (dir, size) = (tempfile::tempdir().expect("a folder"), rng.random_range(3..=5));
    let mut cluster = Cluster::start_on(Environment::default(), dir.path(), size).await;
    let urls = Vec::from_iter(cluster.nodes.iter().map(|node| node.url.clone()));
    let clients = Vec::from_iter(cluster.nodes.iter().map(Node::client));
    let began = Instant::now();
    let lists = lists::Checker::begin(&urls, began).await;
    let (stop, calm) = (CancellationToken::new(), CancellationToken::new());
    let (seed, operator_rng) = (rng.random(), SmallRng::seed_from_u64(rng.random()));
    let faults = async {
        let _stop = stop.drop_guard_ref();
        let mut kinds = FAULTS.to_vec();
        kinds.retain(|_| rng.random_bool(0.6));
        while began.elapsed() < FAULT_TIME {
            sleep(Duration::from_millis(rng.random_range(20..500))).await;
            let fault = *kinds.choose(&mut rng).unwrap_or(&Fault::PowerCut);
            strike(&mut cluster, fault, &mut rng, began).await;
            if rng.random_bool(0.4) {
                sleep(Duration::from_millis(rng.random_range(0..2000))).await;
                println!("members at {:.2?}: end all faults", began.elapsed());
                cluster.mend();
                cluster.nodes.iter_mut().for_each(Node::revive);
            }
        }
        calm.cancel();
        cluster.repair().await;
        surely(&urls, "PRAGMA user_version = 1").await;
        let is_settled = |group: &Group| group.leader.is_some() && !group.changes_voters;
        cluster
            .wait_for_group(0, "the last change ends", is_settled)
            .await;
    };
    let operator = calm.run_until_cancelled(operate(&clients, operator_rng, began));
    tokio::join!(lists.run(seed, &stop), operator, faults);
    lists.check(&urls).await;
    replace_disk(&mut cluster, rng.random_range(0..size)).await;
    lists.check(&urls).await;
    same_everywhere::check(&urls).await;
}

async fn strike(cluster: &mut Cluster, fault: Fault, rng: &mut SmallRng, began: Instant) {
    let (size, any) = (cluster.nodes.len(), rng.random_range(0..cluster.nodes.len()));
    let victim = match rng.random_bool(0.5) {
        true => cluster.leader().await.unwrap_or(any),
        false => any,
    };
    println!("members at {:.2?}: {fault:?} of node {victim}", began.elapsed());
    let sides = Vec::from_iter((0..size).map(|_| rng.random::<bool>()));
    let cut = |is_cut: &dyn Fn(usize, usize) -> bool| {
        cluster.links.change(|rules| {
            for (from, to) in (0..size).flat_map(|from| (0..size).map(move |to| (from, to))) {
                rules[from][to].cut |= from != to && is_cut(from, to);
            }
        });
    };
    match fault {
        Fault::Isolate => cut(&|from, to| from == victim || to == victim),
        Fault::Mute => cut(&|from, _| from == victim),
        Fault::Deafen => cut(&|_, to| to == victim),
        Fault::Divide => cut(&|from, to| sides[from] != sides[to]),
        Fault::SlowLinks => cluster.links.change(|rules| {
            for (from, to) in (0..size).flat_map(|other| [(victim, other), (other, victim)]) {
                rules[from][to].latency = Duration::from_millis(rng.random_range(0..200));
            }
        }),
        Fault::Freeze => cluster.nodes[victim].freeze(),
        Fault::SlowDisk => {
            (cluster.nodes[victim].place).delay_flushes(Duration::from_millis(rng.random_range(10..200)))
        }
        Fault::Suspend => cluster.nodes[victim]
            .place
            .set_clocks(rng.random_range(1..2000), 0),
        Fault::PowerCut => {
            cluster.nodes[victim].cut_power();
            // After a quick restart, the leader still counts on the node's promise.
            if rng.random_bool(0.5) {
                cluster.nodes[victim].start();
            }
        }
        Fault::Blackout => {
            cluster.black_out();
            cluster.nodes.iter_mut().for_each(Node::start);
        }
    }
}

/// Hands the leadership over, and changes who votes. A refusal is as good as a change.
async fn operate(clients: &[Client], mut rng: SmallRng, began: Instant) {
    let name = "default".parse().expect("a name");
    loop {
        sleep(Duration::from_millis(rng.random_range(50..800))).await;
        let client = clients.choose(&mut rng).expect("a node");
        let change = async {
            let members = client.get_group(&name).await?.members;
            let node = members.choose(&mut rng).expect("a member").node;
            if rng.random_ratio(1, 3) {
                println!("members at {:.2?}: hand over to {node}", began.elapsed());
                return client.change_leader(&name, node).await;
            }
            let role = |node| {
                (
                    node,
                    if rng.random_bool(0.7) {
                        Role::Voter
                    } else {
                        Role::Learner
                    },
                )
            };
            let roles = members.iter().map(|member| member.node).map(role).collect();
            println!("members at {:.2?}: give the roles {roles:?}", began.elapsed());
            client.change_members(&name, &ChangeMembers { roles }).await
        };
        drop(timeout(CHANGE_TIME, change).await);
    }
}

/// Makes all nodes vote, and then has a new member replace one that has lost its disk.
async fn replace_disk(cluster: &mut Cluster, lost: usize) {
    let (name, size) = ("default".parse().expect("a name"), cluster.nodes.len());
    let has_all = |group: &Group| group.members.len() == size;
    let mut before = cluster.wait_for_group(0, "it knows all members", has_all).await;
    let roles = before
        .members
        .iter()
        .map(|member| (member.node, Role::Voter))
        .collect();
    let (client, change, began) = (cluster.nodes[0].client(), ChangeMembers { roles }, Instant::now());
    // An earlier change may still be on its way.
    while let Err(error) = client.change_members(&name, &change).await {
        assert!(
            began.elapsed() < crate::nodes::TIMEOUT,
            "not all can vote: {error}"
        );
        sleep(Duration::from_millis(100)).await;
    }
    for number in 0..size {
        before = cluster
            .wait_for_group(number, "all vote", |group| vote(group, size))
            .await;
    }
    println!("members: node {lost} loses its disk");
    cluster.nodes[lost].kill();
    cluster.lose_disk(lost);
    cluster.repair().await;
    let is_new = |node| before.members.iter().all(|member| member.node != node);
    let is_replaced = |group: &Group| {
        has_all(group) && vote(group, size) && group.members.iter().any(|member| is_new(member.node))
    };
    cluster
        .wait_for_group(lost, "a new member replaces it", is_replaced)
        .await;
}
