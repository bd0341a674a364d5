//! Tests of batons, limits and expiry in the table of streams.

use super::*;

fn secret() -> Secret {
    Secret::from_bytes([1; 32])
}

struct State(IdleState);

impl Kept for State {
    fn idle_state(&self) -> IdleState {
        self.0
    }
}

const IDLE: Duration = Duration::from_secs(300);

fn streams(unconnected: usize) -> Streams<State> {
    let limits = StreamLimits {
        unconnected_per_node: unconnected,
        idle: IDLE,
        ..StreamLimits::default()
    };
    Streams::new(NodeId(1), limits)
}

#[test]
fn each_baton_works_once() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let first = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let (lease, state) = streams.take(&first, database, &secret(), now).expect("new");
    let second = lease.give_back(state.expect("its own"), now);
    assert_ne!(first, second);
    let replayed = streams.take(&first, database, &secret(), now).err();
    assert_eq!(replayed, Some(StreamError::Replayed));
    assert!(
        streams.take(&second, database, &secret(), now).is_ok(),
        "a replay disturbed the stream"
    );
}

#[test]
fn a_baton_is_refused_while_its_request_runs() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let first = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let running = streams.take(&first, database, &secret(), now).expect("new");
    let again = streams.take(&first, database, &secret(), now).err();
    assert_eq!(again, Some(StreamError::Replayed));
    let (lease, state) = running;
    let second = lease.give_back(state.expect("its own"), now);
    assert!(streams.take(&second, database, &secret(), now).is_ok());
}

#[test]
fn batons_of_another_node_or_database_are_refused() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = Streams::<State>::new(NodeId(1), StreamLimits::default());
    let baton = other
        .open(database, &Secret::from_bytes([2; 32]))
        .give_back(State(IdleState::Connected), now);
    assert_eq!(
        streams.take(&baton, database, &secret(), now).err(),
        Some(StreamError::Forged)
    );
    let baton = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let elsewhere = streams.take(&baton, DatabaseId::random(), &secret(), now).err();
    assert_eq!(elsewhere, Some(StreamError::Forged));
    assert!(streams.take(&baton, database, &secret(), now).is_ok());
}

#[test]
fn an_idle_stream_expires() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let one = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let two = streams
        .open(database, &secret())
        .give_back(State(IdleState::Unconnected), now);
    let late = now + IDLE + Duration::from_millis(1);
    assert_eq!(
        streams.take(&one, database, &secret(), late).err(),
        Some(StreamError::Expired)
    );
    assert_eq!(streams.expire(now + IDLE, |_| false), 0);
    assert_eq!(streams.expire(late, |_| false), 1);
    assert!(streams.count() == 0);
    assert_eq!(
        streams.take(&two, database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
}

#[test]
fn a_dropped_lease_ends_the_stream() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let baton = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    drop(streams.take(&baton, database, &secret(), now));
    assert_eq!(
        streams.take(&baton, database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
    assert!(streams.count() == 0);
}

#[test]
fn the_longest_idle_stream_without_a_connection_is_evicted() {
    let (streams, database, now) = (streams(2), DatabaseId::random(), Instant::now());
    let connected = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let batons: Vec<_> = (0..3)
        .map(|_| {
            streams
                .open(database, &secret())
                .give_back(State(IdleState::Unconnected), now)
        })
        .collect();
    assert_eq!(
        streams.take(&batons[0], database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
    assert!(streams.take(&batons[1], database, &secret(), now).is_ok());
    assert!(streams.take(&batons[2], database, &secret(), now).is_ok());
    assert!(streams.take(&connected, database, &secret(), now).is_ok());
}

#[test]
fn a_database_with_many_streams_pushes_out_its_own() {
    let (streams, now) = (streams(3), Instant::now());
    let idle_state = |database| {
        streams
            .open(database, &secret())
            .give_back(State(IdleState::Unconnected), now)
    };
    let (modest, over_quota) = (DatabaseId::random(), DatabaseId::random());
    let baton = idle_state(modest);
    (0..10).for_each(|_| drop(idle_state(over_quota)));
    assert_eq!(streams.count(), 3);
    assert!(streams.take(&baton, modest, &secret(), now).is_ok());
}

#[test]
fn empty_streams_do_not_evict_one_with_stored_texts() {
    let (streams, database, now) = (streams(1), DatabaseId::random(), Instant::now());
    let idle_state = |idle_state| {
        streams
            .open(database, &secret())
            .give_back(State(idle_state), now)
    };
    let batons = [IdleState::Unconnected, IdleState::Empty, IdleState::Empty].map(idle_state);
    assert_eq!(streams.count(), 1);
    for baton in batons {
        assert!(streams.take(&baton, database, &secret(), now).is_ok());
    }
}

#[test]
fn an_empty_stream_continues_on_a_node_that_does_not_hold_it() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = Streams::<State>::new(NodeId(2), StreamLimits::default());
    let baton = |idle_state| {
        let lease = streams.open(database, &secret());
        lease.give_back(State(idle_state), now)
    };
    let (empty, holding, old) = (
        baton(IdleState::Empty),
        baton(IdleState::Unconnected),
        baton(IdleState::Empty),
    );
    let (lease, state) = other.take(&empty, database, &secret(), now).expect("anew");
    assert!(state.is_none());
    let next = lease.give_back(State(IdleState::Connected), now);
    assert!(other.take(&next, database, &secret(), now).is_ok());
    assert_eq!(
        other.take(&holding, database, &secret(), now).err(),
        Some(StreamError::OnOtherNode(NodeId(1)))
    );
    let late = now + IDLE + Duration::from_millis(1);
    assert!(
        streams.take(&old, database, &secret(), late).is_ok(),
        "it has expired"
    );
}

#[test]
fn a_baton_whose_stream_held_nothing_works_once_too() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = Streams::<State>::new(NodeId(2), StreamLimits::default());
    let baton = || {
        let lease = streams.open(database, &secret());
        lease.give_back(State(IdleState::Empty), now)
    };
    let forged = other.take(&baton(), DatabaseId::random(), &secret(), now).err();
    assert_eq!(forged, Some(StreamError::Forged));
    for node in [&streams, &other] {
        let baton = baton();
        let (lease, _) = node.take(&baton, database, &secret(), now).expect("new");
        // Nothing was done: the same request may come again.
        lease.evict();
        let (lease, _) = node
            .take(&baton, database, &secret(), now)
            .expect("as good as new");
        drop(lease);
        let again = node.take(&baton, database, &secret(), now).err();
        assert_eq!(again, Some(StreamError::Expired));
    }
}

#[test]
fn all_batons_of_a_stream_stay_used_when_it_is_over() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let (mut lease, mut batons) = (streams.open(database, &secret()), Vec::new());
    for _ in 0..4 {
        let baton = lease.give_back(State(IdleState::Empty), now);
        (lease, _) = streams.take(&baton, database, &secret(), now).expect("new");
        batons.push(baton);
    }
    drop(lease);
    for baton in batons {
        assert_eq!(
            streams.take(&baton, database, &secret(), now).err(),
            Some(StreamError::Expired)
        );
    }
}

#[test]
fn a_transaction_expires_earlier() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    streams
        .open(database, &secret())
        .give_back(State(IdleState::Transaction), now);
    let limits = StreamLimits::default();
    assert_eq!(streams.expire(now + limits.idle_transaction, |_| false), 0);
    let late = now + limits.idle_transaction + Duration::from_millis(1);
    assert_eq!(streams.expire(late, |_| false), 1);
}

#[test]
fn only_an_idle_connection_of_the_same_database_is_evicted() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = DatabaseId::random();
    for idle_state in [IdleState::Unconnected, IdleState::Transaction] {
        streams
            .open(database, &secret())
            .give_back(State(idle_state), now);
    }
    streams
        .open(other, &secret())
        .give_back(State(IdleState::Connected), now);
    assert!(!streams.evict_idle(database));
    let oldest = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    let newer = streams
        .open(database, &secret())
        .give_back(State(IdleState::Connected), now);
    assert!(streams.evict_idle(database));
    assert_eq!(
        streams.take(&oldest, database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
    let lent = streams
        .take(&newer, database, &secret(), now)
        .expect("still there");
    assert!(!streams.evict_idle(database), "a lent stream is not at rest");
    drop(lent);
    assert!(streams.evict_idle(other));
}

#[test]
fn a_rolled_back_transaction_can_be_evicted() {
    struct Shared(Arc<Mutex<IdleState>>);
    impl Kept for Shared {
        fn idle_state(&self) -> IdleState {
            *self.0.lock()
        }
    }
    let (database, now) = (DatabaseId::random(), Instant::now());
    let streams = Streams::new(NodeId(1), StreamLimits::default());
    let idle_states = [(); 3].map(|()| Arc::new(Mutex::new(IdleState::Transaction)));
    let batons = idle_states.clone().map(|idle_state| {
        streams
            .open(database, &secret())
            .give_back(Shared(idle_state), now)
    });
    assert!(!streams.evict_idle(database), "nobody loses an open transaction");
    *idle_states[1].lock() = IdleState::Connected;
    assert!(streams.evict_idle(database));
    assert!(!streams.evict_idle(database));
    let alive = batons.map(|baton| streams.take(&baton, database, &secret(), now).is_ok());
    assert_eq!(alive, [true, false, true]);
    let idle_state = Arc::new(Mutex::new(IdleState::Transaction));
    streams
        .open(database, &secret())
        .give_back(Shared(Arc::clone(&idle_state)), now);
    assert!(!streams.evict_idle_on_node());
    *idle_state.lock() = IdleState::Connected;
    assert!(streams.evict_idle_on_node(), "also for another database");
}

#[test]
fn streams_of_a_dropped_database_end_at_once() {
    let (streams, dropped, now) = (streams(9), DatabaseId::random(), Instant::now());
    for database in [dropped, DatabaseId::random()] {
        streams
            .open(database, &secret())
            .give_back(State(IdleState::Connected), now);
    }
    assert_eq!(streams.expire(now, |database| database == dropped), 1);
}

#[test]
fn a_full_node_takes_from_the_database_with_the_most() {
    let (streams, now) = (streams(9), Instant::now());
    let (few, many) = (DatabaseId::random(), DatabaseId::random());
    assert!(!streams.evict_idle_on_node());
    let open = |database| {
        streams
            .open(database, &secret())
            .give_back(State(IdleState::Connected), now)
    };
    let (one, oldest, newer) = (open(few), open(many), open(many));
    assert!(streams.evict_idle_on_node());
    assert!(streams.take(&oldest, many, &secret(), now).is_err());
    assert!(streams.take(&newer, many, &secret(), now).is_ok());
    assert!(streams.take(&one, few, &secret(), now).is_ok());
}
