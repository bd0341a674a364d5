//! Tests when each rotation step is due, and runs random histories with slow nodes, changing Databases and
//! rotation requests.

use super::*;
use proptest::prelude::*;

const TIMES: KeyTimes = KeyTimes {
    lifetime: Some(1000),
    overlap: 50,
};

fn behind(serving: usize, others: usize) -> Behind {
    Behind {
        serving,
        others,
        first: (serving + others > 0).then(|| "a-0".to_owned()),
    }
}

fn with_next(since: i64, nodes: Behind) -> KeysSeen {
    KeysSeen {
        next: Some(NextKey { since, nodes }),
        ..KeysSeen::default()
    }
}

fn with_old(replaced_since: Option<i64>, since: i64, databases: Behind) -> KeysSeen {
    KeysSeen {
        since,
        old: Some(OldKey { replaced_since }),
        databases,
        ..KeysSeen::default()
    }
}

#[test]
fn each_step_has_its_time() {
    let alone = |since, is_asked| KeysSeen {
        since,
        is_asked,
        ..KeysSeen::default()
    };
    let asked_again = KeysSeen {
        is_asked: true,
        ..with_next(2999, behind(1, 0))
    };
    let lost = KeysSeen {
        is_lost: true,
        ..with_old(None, 2999, behind(1, 0))
    };
    let never = KeyTimes {
        lifetime: None,
        ..TIMES
    };
    let at_once = KeyTimes { overlap: 0, ..TIMES };
    let cases = [
        ("a young key", alone(2001, false), TIMES, None),
        ("an old key", alone(2000, false), TIMES, Some(KeyStep::Announce)),
        ("a key without an end", alone(0, false), never, None),
        ("somebody asks", alone(2999, true), TIMES, Some(KeyStep::Announce)),
        ("nobody has it", lost, TIMES, Some(KeyStep::Replace)),
        (
            "a node does not have the key",
            with_next(0, behind(1, 0)),
            TIMES,
            None,
        ),
        (
            "all nodes have the key",
            with_next(2999, behind(0, 0)),
            TIMES,
            Some(KeyStep::Sign),
        ),
        ("a pod does not run", with_next(2401, behind(0, 1)), TIMES, None),
        (
            "a pod does not run for long",
            with_next(2400, behind(0, 1)),
            TIMES,
            Some(KeyStep::Sign),
        ),
        ("one after the other", asked_again, TIMES, None),
        ("a Secret is old", with_old(None, 0, behind(1, 0)), TIMES, None),
        (
            "all Secrets are new",
            with_old(None, 2999, behind(0, 0)),
            TIMES,
            Some(KeyStep::Count),
        ),
        (
            "a Database is broken",
            with_old(None, 2401, behind(0, 1)),
            TIMES,
            None,
        ),
        (
            "a Database is broken for long",
            with_old(None, 2400, behind(0, 1)),
            TIMES,
            Some(KeyStep::Count),
        ),
        (
            "within the overlap",
            with_old(Some(2951), 0, behind(0, 0)),
            TIMES,
            None,
        ),
        (
            "after the overlap",
            with_old(Some(2950), 0, behind(0, 0)),
            TIMES,
            Some(KeyStep::Forget),
        ),
        (
            "a Secret is old after all",
            with_old(Some(2000), 0, behind(1, 0)),
            TIMES,
            Some(KeyStep::Recount),
        ),
        (
            "a broken Database keeps no key alive",
            with_old(Some(2950), 0, behind(0, 3)),
            TIMES,
            Some(KeyStep::Forget),
        ),
        (
            "the overlap is counted",
            with_old(None, 3000, behind(0, 0)),
            at_once,
            Some(KeyStep::Count),
        ),
        (
            "an overlap of nothing",
            with_old(Some(3000), 3000, behind(0, 0)),
            at_once,
            Some(KeyStep::Forget),
        ),
    ];
    for (what, seen, times, wanted) in cases {
        assert_eq!(plan_keys(&seen, &times, 3000), wanted, "{what}");
    }
}

#[test]
fn the_status_names_the_laggards_that_a_rotation_waits_for() {
    let waiting = |seen: KeysSeen| seen.waiting();
    assert_eq!(waiting(KeysSeen::default()), None);
    let mut nodes = Behind::default();
    nodes.add(false, "a-1");
    nodes.add(true, "a-2");
    nodes.add(true, "a-3");
    assert_eq!(
        waiting(with_next(0, nodes)).as_deref(),
        Some("a new signing key is being distributed; nodes that do not trust it yet: 3, such as a-2")
    );
    assert_eq!(
        waiting(with_old(None, 0, behind(0, 1))).as_deref(),
        Some("the new key signs the tokens; Databases with tokens of the old key: 1, such as a-0")
    );
    assert_eq!(waiting(with_old(Some(1), 0, behind(0, 0))), None, "only for time");
}

#[test]
fn a_rotation_is_complete_when_the_old_tokens_are_refused() {
    let rotation = |seen: KeysSeen| seen.rotation(&TIMES);
    let under_way = |seen: KeysSeen| match rotation(seen) {
        Rotation::UnderWay(what) => what,
        other => panic!("{other:?}"),
    };
    assert_eq!(rotation(KeysSeen::default()), Rotation::Done);
    let asked = KeysSeen {
        is_asked: true,
        ..KeysSeen::default()
    };
    assert_eq!(under_way(asked), "a key rotation for the database is pending");
    assert!(under_way(with_next(0, behind(1, 0))).contains("nodes that do not trust it yet"));
    assert!(under_way(with_old(None, 0, behind(1, 0))).contains("tokens of the old key"));
    assert_eq!(
        under_way(with_old(Some(3550), 0, behind(0, 0))),
        "the new key signs the database's tokens; older tokens are valid until 1970-01-01T01:00:00Z"
    );
}

/// An event between two reconciles.
#[derive(Clone, Copy, Debug)]
enum Event {
    /// Time passes.
    Wait(i64),
    /// A node reads its configuration.
    Read(usize),
    /// A node ends, or begins with the configuration of now.
    Toggle(usize),
    /// A serving Database is reconciled: its Secret is written and its status records that.
    Serve(usize),
    /// A Database fails or recovers.
    Break(usize),
    /// The operator reconciles the group.
    Reconciler,
    /// A person asks for another key.
    Ask,
}

fn event() -> impl Strategy<Value = Event> {
    prop_oneof![
        (1i64..40).prop_map(Event::Wait),
        (0usize..3).prop_map(Event::Read),
        (0usize..3).prop_map(Event::Toggle),
        (0usize..4).prop_map(Event::Serve),
        (0usize..4).prop_map(Event::Break),
        Just(Event::Reconciler),
        Just(Event::Reconciler),
        Just(Event::Ask),
    ]
}

#[derive(Clone, Debug, Default)]
struct Node {
    runs: bool,
    trusts: Vec<u32>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Base {
    is_broken: bool,
    /// It was broken since it got its token: its application may have that too short.
    was_broken: bool,
    key: u32,
    /// Until when an application may use its token of the key before.
    before: Option<(u32, i64)>,
}

/// Keys are numbers.
#[derive(Debug, Default)]
struct World {
    now: i64,
    nodes: Vec<Node>,
    bases: Vec<Base>,
    signs: (u32, i64),
    next: Option<(u32, i64)>,
    old: Option<(u32, Option<i64>)>,
    actual: u32,
    is_asked: bool,
    forgotten: u32,
}

impl World {
    fn new() -> World {
        let node = Node {
            runs: true,
            trusts: vec![0],
        };
        World {
            nodes: vec![node; 3],
            bases: vec![Base::default(); 4],
            ..World::default()
        }
    }

    fn listed(&self) -> Vec<u32> {
        let more = self.next.map(|next| next.0).into_iter();
        let more = more.chain(self.old.map(|old| old.0));
        std::iter::once(self.signs.0).chain(more).collect()
    }

    fn seen(&self) -> KeysSeen {
        let mut databases = Behind::default();
        for (name, base) in self.bases.iter().enumerate() {
            if base.key != self.signs.0 {
                databases.add(!base.is_broken, name);
            }
        }
        let next = self.next.map(|(key, since)| {
            let mut nodes = Behind::default();
            for (name, node) in self.nodes.iter().enumerate() {
                if !(node.runs && node.trusts.contains(&key)) {
                    nodes.add(node.runs, name);
                }
            }
            NextKey { since, nodes }
        });
        KeysSeen {
            since: self.signs.1,
            next,
            old: self.old.map(|(_, replaced_since)| OldKey { replaced_since }),
            databases,
            is_asked: self.is_asked,
            is_lost: false,
        }
    }

    fn step(&mut self, step: KeyStep) {
        match step {
            KeyStep::Announce => {
                self.actual += 1;
                self.next = Some((self.actual, self.now));
                self.is_asked = false;
            }
            KeyStep::Sign => {
                let next = self.next.take().expect("announced");
                self.old = Some((self.signs.0, None));
                self.signs = (next.0, self.now);
            }
            KeyStep::Count => self.old = self.old.map(|old| (old.0, Some(self.now))),
            KeyStep::Recount => self.old = self.old.map(|old| (old.0, None)),
            KeyStep::Forget => {
                self.old = None;
                self.forgotten += 1;
            }
            KeyStep::Replace => panic!("nobody has lost a key"),
        }
    }

    fn happen(&mut self, event: Event) {
        let listed = self.listed();
        match event {
            Event::Wait(seconds) => self.now += seconds,
            Event::Read(node) if self.nodes[node].runs => self.nodes[node].trusts = listed,
            Event::Read(_) => {}
            Event::Toggle(node) => {
                let node = &mut self.nodes[node];
                node.runs = !node.runs;
                node.trusts = listed;
            }
            Event::Serve(base) => self.serve(base),
            Event::Break(base) => {
                let base = &mut self.bases[base];
                base.is_broken = !base.is_broken;
                base.was_broken = true;
                base.before = None;
            }
            Event::Reconciler => {
                if let Some(step) = plan_keys(&self.seen(), &TIMES, self.now) {
                    self.step(step);
                }
            }
            Event::Ask => self.is_asked = true,
        }
    }

    fn serve(&mut self, base: usize) {
        let (key, now) = (self.signs.0, self.now);
        let base = &mut self.bases[base];
        if !base.is_broken && base.key != key {
            base.before = (!base.was_broken).then_some((base.key, now + TIMES.overlap));
            (base.key, base.was_broken) = (key, false);
        }
    }

    fn check(&self) {
        let running = || self.nodes.iter().filter(|node| node.runs);
        for node in running() {
            assert!(node.trusts.contains(&self.signs.0), "the operator is refused");
        }
        for base in self.bases.iter().filter(|base| !base.is_broken) {
            let before = base.before.filter(|before| self.now < before.1);
            for key in before.map(|before| before.0).into_iter().chain([base.key]) {
                let are_all = running().all(|node| node.trusts.contains(&key));
                assert!(are_all, "{key} is refused: {self:#?}");
            }
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[test]
    fn no_token_is_refused_before_its_time(events in prop::collection::vec(event(), 1..400)) {
        let mut world = World::new();
        for event in events {
            world.happen(event);
            // A Database that served again has its Secret put right first.
            for base in 0..world.bases.len() {
                if !world.bases[base].is_broken && !world.listed().contains(&world.bases[base].key) {
                    world.serve(base);
                }
            }
            world.check();
        }
    }

    #[test]
    fn a_rotation_always_finishes(events in prop::collection::vec(event(), 1..100)) {
        let mut world = World::new();
        for event in events {
            world.happen(event);
        }
        world.is_asked = true;
        let before = world.forgotten;
        for _ in 0..200 {
            for event in [Event::Reconciler, Event::Wait(20)] {
                world.happen(event);
            }
            (0..3).for_each(|node| world.happen(Event::Read(node)));
            (0..4).for_each(|base| world.happen(Event::Serve(base)));
        }
        prop_assert!(world.forgotten > before, "{world:#?}");
        prop_assert!(!world.is_asked);
    }
}
