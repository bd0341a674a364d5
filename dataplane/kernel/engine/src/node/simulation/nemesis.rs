//! Injects faults and concurrent operator actions into a simulation.

use super::World;
use super::member::{Member, RunningNode};
use orion_api::NodeId;
use orion_api::admin::Role;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// How long an operator waits for a change of members.
const TIMEOUT: Duration = Duration::from_secs(5);

/// Nodes that there are at most.
const MEMBERS_MAX: usize = 5;

/// One fault after the other, some at once.
pub(super) async fn faults(world: Arc<World>) {
    loop {
        tokio::time::sleep(world.rng.millis(20..500)).await;
        let running_nodes = world.running_nodes();
        let Some(victim) = world.rng.pick(&running_nodes) else {
            continue;
        };
        // Faults on the leader are the most revealing.
        let leader = running_nodes
            .iter()
            .find(|running| running.group.serves())
            .cloned();
        let victim = match leader {
            Some(leader) if world.rng.happens(0.5) => leader,
            _ => victim,
        };
        match world.rng.number(0..11) {
            0 | 1 => kill(&world, victim.node).await,
            2 => isolate(&world, victim.node, true, true),
            3 => isolate(&world, victim.node, true, false),
            4 => isolate(&world, victim.node, false, true),
            5 => divide(&world),
            6 => slow_links(&world, victim.node),
            7 => slow_disk(&world, victim.node),
            8 => sleep_of_a_machine(&world, victim.node),
            9 => cut_power(&world).await,
            _ => {
                world.rng.note(format_args!("streams are reset"));
                world.net.reset();
            }
        }
    }
}

/// Another task undoes what `faults` did to the network, some time later.
pub(super) async fn healing(world: Arc<World>) {
    loop {
        tokio::time::sleep(world.rng.millis(50..1500)).await;
        world.rng.note(format_args!("the network heals"));
        world.net.heal();
    }
}

async fn kill(world: &Arc<World>, node: u64) {
    let Some(member) = world.member(node) else { return };
    member.crash(world);
    let pause = match world.rng.happens(0.5) {
        // At once: what the leader counts on is still fresh.
        true => world.rng.millis(1..30),
        false => world.rng.millis(30..1200),
    };
    let world = Arc::clone(world);
    tokio::spawn(async move {
        tokio::time::sleep(pause).await;
        world.start(&member).await;
    });
}

/// Stalls all disks and then kills all processes at once. Otherwise a missing flush would rarely show: a
/// single crashed node recovers entries from its peers, and a fast disk usually writes before the
/// acknowledgement.
async fn cut_power(world: &Arc<World>) {
    const STALL_MS: u64 = 100;
    let members = Vec::from_iter(
        world
            .running_nodes()
            .iter()
            .filter_map(|running| world.member(running.node)),
    );
    members.iter().for_each(|member| member.platter.crawl(STALL_MS));
    tokio::time::sleep(world.rng.millis(1..STALL_MS)).await;
    for member in members {
        member.platter.crawl(0);
        kill(world, member.id).await;
    }
}

pub(super) fn isolate(world: &World, node: u64, hears: bool, is_heard: bool) {
    let others = world
        .running_nodes()
        .into_iter()
        .map(|running| running.node)
        .filter(|id| *id != node);
    let mut links = Vec::new();
    for other in others {
        links.extend(hears.then_some((other, node)));
        links.extend(is_heard.then_some((node, other)));
    }
    world.rng.note(format_args!("cut {links:?}"));
    world.net.cut(&links);
}

fn divide(world: &World) {
    let (here, there): (Vec<u64>, Vec<u64>) = world
        .running_nodes()
        .into_iter()
        .map(|running| running.node)
        .partition(|_| world.rng.happens(0.5));
    let both = |a: &u64| {
        there
            .iter()
            .flat_map(move |b| [(*a, *b), (*b, *a)])
            .collect::<Vec<_>>()
    };
    let links: Vec<(u64, u64)> = here.iter().flat_map(both).collect();
    world.rng.note(format_args!("{here:?} and {there:?} are apart"));
    world.net.cut(&links);
}

fn slow_links(world: &World, node: u64) {
    for running in world
        .running_nodes()
        .into_iter()
        .filter(|running| running.node != node)
    {
        let (there, back) = (world.rng.number(0..200), world.rng.number(0..200));
        world.net.slow((node, running.node), there);
        world.net.slow((running.node, node), back);
    }
    world.rng.note(format_args!("links of {node} are slow"));
}

fn slow_disk(world: &World, node: u64) {
    let Some(member) = world.member(node) else { return };
    let slow = match world.rng.happens(0.5) {
        true => 0,
        false => world.rng.number(10..200),
    };
    world
        .rng
        .note(format_args!("the disk of {node} takes {slow} ms more"));
    member.platter.slow(slow);
}

fn sleep_of_a_machine(world: &World, node: u64) {
    let Some(member) = world.member(node) else { return };
    let slept = world.rng.millis(1..2000);
    world
        .rng
        .note(format_args!("the clock of {node} jumps by {slept:?}"));
    member.clock.jump(slept);
}

/// Members come, go and change, one change after the other.
pub(super) async fn operators(world: Arc<World>) {
    loop {
        tokio::time::sleep(world.rng.millis(50..800)).await;
        let Some(leader) = world.leader() else { continue };
        let change = change(&world, &leader);
        // What did not end in time may still happen.
        let _ = tokio::time::timeout(TIMEOUT, leader.ends.run_until_cancelled(change)).await;
    }
}

async fn change(world: &Arc<World>, leader: &RunningNode) {
    let voters = voters(leader);
    let known: Vec<Arc<Member>> = world.known(leader);
    let Some(member) = world.rng.pick(&known) else {
        return;
    };
    let id = NodeId(member.id);
    match world.rng.number(0..8) {
        0 | 1 => {
            world.rng.note(format_args!("{} hands over", leader.node));
            let taken = leader.group.hand_over().await;
            world.rng.note(format_args!("handed over: {taken}"));
        }
        2 | 3 if known.len() < MEMBERS_MAX => world.grow(world.rng.happens(0.8)).await,
        4 if known.len() > 1 && can_do_without(world, &voters, member.id) => {
            world.rng.note(format_args!("{id} is to leave"));
            let group = Arc::clone(&leader.group);
            let removed = world.changes.spawn(async move { group.remove_member(id).await });
            if let Ok(Ok(())) = removed.await {
                world.rng.note(format_args!("{id} left"));
                world.forget(member.id);
            }
        }
        5 => {
            let role = match voters.contains(&member.id) {
                true if can_do_without(world, &voters, member.id) => Role::Learner,
                _ => Role::Voter,
            };
            world.rng.note(format_args!("{id} is to be {role:?}"));
            let (group, roles) = (Arc::clone(&leader.group), BTreeMap::from([(id, role)]));
            let changed = world.changes.spawn(async move { group.set_roles(&roles).await });
            let changed = matches!(changed.await, Ok(Ok(())));
            world.rng.note(format_args!("roles changed: {changed}"));
        }
        6 => {
            member.upgrade();
            kill(world, member.id).await;
        }
        7 if voters.contains(&member.id) && can_lose_its_disk(world, leader, member.id) => {
            world.replace(&member).await;
        }
        _ => {}
    }
}

/// Who votes, as the leader knows it.
pub(super) fn voters(leader: &RunningNode) -> BTreeSet<u64> {
    let metrics = leader.group.metrics();
    metrics.membership_config.membership().voter_ids().collect()
}

/// An operator takes away no voter that a quorum may need: the others' disks are all there.
fn can_do_without(world: &World, voters: &BTreeSet<u64>, node: u64) -> bool {
    let mut others = voters.iter().filter(|voter| **voter != node).peekable();
    others.peek().is_some() && others.all(|voter| world.member(*voter).is_some())
}

/// A disk may be lost only if the remaining ones always suffice. A membership change needs a quorum of the
/// old voters and one of the new voters, and these may overlap in the lost member.
fn can_lose_its_disk(world: &World, leader: &RunningNode, node: u64) -> bool {
    let metrics = leader.group.metrics();
    let committed = metrics.committed_membership_config;
    let [voters] = &committed.membership().get_joint_config()[..] else {
        return false;
    };
    let running_nodes = world.running_nodes();
    let all_run = running_nodes.len() == world.members.lock().len();
    let knows_of_no_change =
        |running: &RunningNode| running.group.metrics().membership_config.log_id() <= committed.log_id();
    let is_unchanged = world.changes.is_empty() && all_run && running_nodes.iter().all(knows_of_no_change);
    is_unchanged && voters.len() > 2 && can_do_without(world, voters, node)
}
