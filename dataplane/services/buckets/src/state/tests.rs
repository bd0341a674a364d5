//! Replicas exchange encoded states over a network that reorders, loses and repeats them. After each step,
//! a replica's value must match a model that keeps every operation.

use super::*;
use crate::json::encode;
use orion_api::{DatabaseId, Epoch, Version};
use orion_engine::database::Position;
use orion_testkit::seed::seeded;
use orion_testkit::tier;
use rand::RngExt;
use rand::rngs::SmallRng;
use std::collections::{BTreeMap, BTreeSet};

const TYPES: [Type; 3] = [Type::Lww, Type::Orswot, Type::PnCounter];

fn json(value: impl ToString) -> Json {
    value.to_string().try_into().unwrap()
}

fn writer(actor: u64, now_ms: i64) -> Writer {
    Writer {
        actor: Actor(actor),
        now_ms,
        ttl_seconds: Some(1),
    }
}

fn after(state: &State, change: Change, writer: Writer) -> State {
    let mut state = state.clone();
    state.apply(&change, writer).unwrap();
    state
}

fn merged(a: &State, b: &State) -> State {
    let mut state = a.clone();
    state.merge(b.clone()).unwrap();
    state
}

/// A state, and its model: the writes that the replica knows of, and those that it knows to be removed.
#[derive(Clone)]
struct Replica {
    state: State,
    ttl_seconds: Option<u32>,
    writes: BTreeMap<Stamp, Change>,
    removed: BTreeSet<Stamp>,
}

impl Replica {
    fn live(&self) -> impl Iterator<Item = (&Stamp, &Change)> {
        self.writes
            .iter()
            .filter(|(stamp, _)| !self.removed.contains(stamp))
    }

    fn expected(&self) -> Option<String> {
        let (mut register, mut elements, mut sum) = (None, BTreeSet::new(), None);
        for (stamp, change) in self.live() {
            match change {
                Change::Put(value) if self.writes.keys().max() == Some(stamp) => register = Some(value),
                Change::Add(element) => drop(elements.insert(element.as_str())),
                Change::Count(amount) => *sum.get_or_insert(0) += amount,
                _ => {}
            }
        }
        match self.state.kind() {
            Type::Lww => register.map(|value| value.as_str().to_owned()),
            Type::Orswot if elements.is_empty() => None,
            Type::Orswot => Some(format!("[{}]", Vec::from_iter(elements).join(","))),
            Type::PnCounter => sum.map(|sum: i64| sum.to_string()),
        }
    }

    fn is_expired(&self, now_ms: i64) -> bool {
        let last = self.writes.keys().max().zip(self.ttl_seconds);
        last.is_some_and(|(stamp, ttl)| stamp.time_ms() + i64::from(ttl) * 1000 <= now_ms)
    }

    fn check(&self, now_ms: i64) {
        assert_eq!(self.state.value(), self.expected());
        assert_eq!(self.state.is_expired(now_ms), self.is_expired(now_ms));
    }

    fn apply(&mut self, change: Change, writer: Writer) {
        let is_expired = self.is_expired(writer.now_ms);
        if is_expired && !matches!(change, Change::Remove(_)) {
            self.removed.extend(self.writes.keys());
        }
        let removed = self.live().filter(|(_, earlier)| match (&change, earlier) {
            (Change::Remove(element), Change::Add(added)) => element == added,
            (change, _) => matches!(change, Change::Delete),
        });
        let removed = Vec::from_iter(removed.map(|(stamp, _)| *stamp));
        self.state.apply(&change, writer).unwrap();
        let is_write = match change {
            Change::Remove(_) => !is_expired && !removed.is_empty(),
            Change::Delete => self.state.kind() == Type::Lww,
            _ => true,
        };
        if is_write {
            let stamp = self.state.stamp;
            assert!(stamp.time_ms() >= writer.now_ms && self.writes.keys().all(|seen| *seen < stamp));
            self.writes.insert(stamp, change);
        }
        self.removed.extend(removed);
        self.check(writer.now_ms);
    }

    fn receive(&mut self, message: &Replica, now_ms: i64) {
        let decoded: State = serde_json::from_str(&encode(&message.state)).unwrap();
        assert_eq!(decoded, message.state);
        self.state.receive(decoded, now_ms).unwrap();
        self.writes.extend(message.writes.clone());
        self.removed.extend(&message.removed);
        if self.state.kind() == Type::Lww && self.is_expired(now_ms) {
            self.removed.extend(self.writes.keys());
        }
        self.check(now_ms);
    }
}

fn random_change(rng: &mut SmallRng, kind: Type) -> Change {
    match kind {
        _ if rng.random_bool(0.15) => Change::Delete,
        Type::Lww => Change::Put(json(rng.random::<u32>())),
        Type::Orswot if rng.random_bool(0.6) => Change::Add(json(rng.random_range(0..4))),
        Type::Orswot => Change::Remove(json(rng.random_range(0..4))),
        Type::PnCounter => Change::Count(rng.random_range(-9..10)),
    }
}

/// Returns the replicas with their clocks, and all messages that were sent.
fn random_history(rng: &mut SmallRng, kind: Type) -> (Vec<(Replica, i64)>, Vec<Replica>) {
    let ttl_seconds = rng.random_bool(0.5).then_some(1);
    let empty = Replica {
        state: State::new(kind),
        ttl_seconds,
        writes: BTreeMap::new(),
        removed: BTreeSet::new(),
    };
    let (mut replicas, mut messages) = (
        vec![(empty.clone(), 100_000); rng.random_range(2..5)],
        vec![empty],
    );
    let mut actors = Vec::from_iter((0..replicas.len()).map(|_| Actor(rng.random())));
    for _ in 0..60 {
        let index = rng.random_range(0..replicas.len());
        let (replica, clock) = &mut replicas[index];
        // The clocks drift apart, and sometimes step back.
        *clock += rng.random_range(-1..7) * 100;
        let message = &messages[rng.random_range(0..messages.len())];
        match rng.random_range(0..30) {
            // A restore to an earlier state.
            0 => (*replica, actors[index]) = (message.clone(), Actor(rng.random())),
            1..15 => replica.receive(message, *clock),
            _ => replica.apply(
                random_change(rng, kind),
                Writer {
                    actor: actors[index],
                    now_ms: *clock,
                    ttl_seconds,
                },
            ),
        }
        messages.push(replica.clone());
    }
    (replicas, messages)
}

#[test]
fn replicas_converge_under_any_order_loss_and_repetition() {
    let (mut rng, rounds) = seeded(tier::pick(200, 5000));
    for kind in (0..rounds).flat_map(|_| TYPES) {
        let (mut replicas, _) = random_history(&mut rng, kind);
        // The network heals into a ring, in which a replica sends only after its state has changed.
        let mut pending = Vec::from_iter(0..replicas.len());
        for sent in 0.. {
            let Some(from) = pending.pop() else { break };
            let (message, to) = (replicas[from].0.clone(), (from + 1) % replicas.len());
            let (replica, clock) = &mut replicas[to];
            let before = replica.state.clone();
            replica.receive(&message, *clock);
            pending.extend((replica.state != before).then_some(to));
            assert!(sent < 100, "the messages do not end");
        }
        for (replica, _) in &replicas {
            assert_eq!(encode(&replica.state), encode(&replicas[0].0.state));
        }
    }
}

#[test]
fn merging_is_a_semilattice() {
    let (mut rng, rounds) = seeded(tier::pick(50, 2000));
    for kind in (0..rounds).flat_map(|_| TYPES) {
        let (_, messages) = random_history(&mut rng, kind);
        for _ in 0..30 {
            let [a, b, c] = [(); 3].map(|()| &messages[rng.random_range(0..messages.len())].state);
            assert_eq!(merged(a, a), *a);
            assert_eq!(merged(a, b), merged(b, a));
            assert_eq!(merged(&merged(a, b), c), merged(a, &merged(b, c)));
        }
    }
}

#[test]
fn an_idle_replica_does_not_erase_a_renewed_key() {
    for (kind, [first, second], value) in [
        (Type::Lww, [1, 2].map(json).map(Change::Put), "2"),
        (Type::Orswot, [1, 2].map(json).map(Change::Add), "[1,2]"),
        (Type::PnCounter, [100, 4].map(Change::Count), "104"),
    ] {
        let mut idle = after(&State::new(kind), first, writer(1, 1));
        let mut busy = after(&idle, second, writer(1, 900));
        assert!(idle.is_expired(1500));
        idle.expire(1500);
        busy.receive(idle.clone(), 1500).unwrap();
        idle.receive(busy.clone(), 1500).unwrap();
        assert_eq!(idle, busy);
        assert_eq!(idle.value().unwrap(), value);
        assert!(!idle.is_expired(1500));
    }
}

#[test]
fn a_counter_stays_exact_at_its_limits() {
    let full = |actor| {
        after(
            &State::new(Type::PnCounter),
            Change::Count(i64::MAX),
            writer(actor, 1),
        )
    };
    assert_eq!(
        full(10).apply(&Change::Count(1), writer(10, 1)),
        Err(Error::Overflow)
    );
    let beyond = after(&merged(&full(10), &full(20)), Change::Count(-1), writer(10, 1));
    assert_eq!(beyond.value().unwrap(), "18446744073709551613");
    // The actor's totals pass 64 bits, although the value does not.
    let swings = [-i64::MAX, i64::MAX].repeat(5).into_iter();
    let swung = swings.fold(full(10), |state, amount| {
        after(&state, Change::Count(amount), writer(10, 1))
    });
    assert_eq!(swung.value(), full(10).value());
}

#[test]
fn an_actor_depends_on_the_database_the_epoch_and_the_row() {
    let actor = |id, epoch, version, nonce| {
        let database = DatabaseId::from_bytes([id; 16]);
        Actor::new(
            Position {
                database,
                epoch: Epoch(epoch),
                version: Version(version),
            },
            nonce,
        )
    };
    assert_eq!(actor(1, 1, 1, 1), actor(1, 1, 2, 1));
    for other in [actor(2, 1, 1, 1), actor(1, 2, 1, 1), actor(1, 1, 1, 2)] {
        assert_ne!(actor(1, 1, 1, 1), other);
    }
}
