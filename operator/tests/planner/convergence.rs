//! Property tests with random events, operator crashes and unreachable nodes. No invariant may break, and the
//! group must converge to its spec once the events stop.

use crate::world::{BROKEN, World, voters};
use orion_operator::names;
use orion_operator::plan::Action;
use proptest::prelude::*;
use serde_json::{Value, json};

#[derive(Clone, Debug)]
enum Event {
    Scale(u32),
    Readers(u32),
    Image(u8),
    KillPod(u8),
    LoseStatefulSet(u8),
    LoseMachine(u8),
    Blind(bool),
    /// The operator plans, and is killed after so many actions.
    Operator(usize),
    Everybody,
    ForgetNumber,
    Restart(u8),
    Grow,
    /// What becomes of disks from now on.
    Disks(&'static str),
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        2 => prop_oneof![Just(1), Just(3), Just(5)].prop_map(Event::Scale),
        1 => (0..3u32).prop_map(Event::Readers),
        2 => (0..3u8).prop_map(Event::Image),
        2 => any::<u8>().prop_map(Event::KillPod),
        1 => any::<u8>().prop_map(Event::LoseStatefulSet),
        1 => any::<u8>().prop_map(Event::LoseMachine),
        2 => any::<bool>().prop_map(Event::Blind),
        8 => (0..4usize).prop_map(Event::Operator),
        8 => Just(Event::Everybody),
        1 => Just(Event::ForgetNumber),
        1 => any::<u8>().prop_map(Event::Restart),
        1 => Just(Event::Grow),
        1 => prop_oneof![Just("Retain"), Just("Delete")].prop_map(Event::Disks),
    ]
}

struct DesiredSpec {
    voters: u32,
    readers: u32,
    size: &'static str,
    disks: &'static str,
}

impl DesiredSpec {
    fn sets(&self) -> Value {
        let mut a = voters("a", self.voters);
        a["storage"] = json!({"size": self.size, "onScaleDown": self.disks});
        let reader =
            json!({"name": "r", "role": "ReadReplica", "replicas": self.readers, "storage": {"size": "1Gi"}});
        json!([a, reader])
    }
}

fn happen(world: &mut World, desired: &mut DesiredSpec, event: &Event) {
    match event {
        Event::Scale(replicas) => {
            desired.voters = *replicas;
            world.change(desired.sets());
        }
        Event::Readers(replicas) => {
            desired.readers = *replicas;
            world.change(desired.sets());
        }
        Event::Grow => {
            desired.size = "2Gi";
            world.change(desired.sets());
        }
        Event::Disks(policy) => {
            desired.disks = *policy;
            world.change(desired.sets());
        }
        Event::Image(number) => {
            let image = ["orion:1", "orion:2", BROKEN][usize::from(*number)];
            world.group.spec.image = Some(image.into());
        }
        Event::KillPod(which) => {
            let pods: Vec<_> = world.pods.keys().cloned().collect();
            if let Some(victim) = pods.get(usize::from(*which) % pods.len().max(1)) {
                world.pods.remove(victim);
                world.elect();
            }
        }
        Event::LoseStatefulSet(which) => {
            let sets: Vec<_> = world.sets.keys().cloned().collect();
            if let Some(victim) = sets.get(usize::from(*which) % sets.len().max(1)) {
                world.sets.remove(victim);
                world.pods.remove(victim);
                world.elect();
            }
        }
        Event::LoseMachine(which) => {
            let pods: Vec<_> = world.pods.keys().cloned().collect();
            let Some(victim) = pods.get(usize::from(*which) % pods.len().max(1)) else {
                return;
            };
            // One at a time, of a group that can do without it: more than that is for a person to mend.
            let others =
                |member: &&crate::world::Node| world.is_ready(&member.member) && member.member != *victim;
            let voters = world.raft.values().filter(|node| node.votes).count();
            let left = world
                .raft
                .values()
                .filter(|node| node.votes)
                .filter(others)
                .count();
            let is_whole = world.gone.iter().all(|gone| !world.sets.contains_key(gone));
            if is_whole && 2 * left > voters {
                let victim = victim.clone();
                world.lose_machine(&victim);
            }
        }
        Event::Blind(is_blind) => world.is_blind = *is_blind,
        Event::Operator(most) => drop(world.reconcile(*most)),
        Event::Everybody => world.step(),
        Event::ForgetNumber => {
            // Where disks were deleted nothing but the status has their numbers.
            let has_all = !world.done.iter().any(deletes_a_disk);
            if let Some(status) = world.group.status.as_mut().filter(|_| has_all) {
                status.next_member = None;
            }
        }
        Event::Restart(value) => world.annotate(names::RESTART, &value.to_string()),
    }
}

fn deletes_a_disk(action: &Action) -> bool {
    matches!(action, Action::DeleteClaim { .. })
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, max_shrink_iters: 4000, ..ProptestConfig::default() })]

    #[test]
    fn a_group_converges_after_any_sequence_of_events(events in prop::collection::vec(event(), 1..60)) {
        let mut desired = DesiredSpec { voters: 3, readers: 0, size: "1Gi", disks: "Retain" };
        let mut world = World::new(desired.sets());
        for event in &events {
            happen(&mut world, &mut desired, event);
        }
        world.is_blind = false;
        if world.group.spec.image.as_deref() == Some(BROKEN) {
            world.group.spec.image = Some("orion:1".into());
        }
        world.settle(250);
        prop_assert!(world.plan().actions.is_empty());
        world.published.clear();
        for _ in 0..5 {
            world.reconcile(usize::MAX);
        }
        prop_assert!(world.published.is_empty(), "Events without a change: {:?}", world.published);
        let says_delete = |event: &Event| matches!(event, Event::Disks("Delete"));
        let is_asked = events.iter().any(says_delete);
        prop_assert!(is_asked || !world.done.iter().any(deletes_a_disk), "nobody said Delete");
    }
}

/// It was chosen to go when everybody's StatefulSet did, and nobody else had ever been in the group.
#[test]
fn the_last_voter_comes_back_though_it_was_to_leave() {
    let mut desired = DesiredSpec {
        voters: 3,
        readers: 0,
        size: "1Gi",
        disks: "Retain",
    };
    let mut world = World::new(desired.sets());
    let events = [
        Event::Operator(1),
        Event::Operator(1),
        Event::Scale(1),
        Event::Image(2),
        Event::Operator(1),
        Event::Everybody,
        Event::Operator(0),
        Event::KillPod(1),
        Event::Operator(0),
        Event::LoseStatefulSet(0),
        Event::LoseStatefulSet(0),
    ];
    for event in &events {
        happen(&mut world, &mut desired, event);
    }
    assert!(world.sets.is_empty() && world.raft.len() == 1);
    world.group.spec.image = Some("orion:1".into());
    world.settle(250);
}
