//! Batons, limits and expiry of the table of streams.

use super::*;

fn secret() -> Secret {
    Secret::from_bytes([1; 32])
}

struct State(Rest);

impl Kept for State {
    fn rest(&self) -> Rest {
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
        .give_back(State(Rest::Connected), now);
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
        .give_back(State(Rest::Connected), now);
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
        .give_back(State(Rest::Connected), now);
    assert_eq!(
        streams.take(&baton, database, &secret(), now).err(),
        Some(StreamError::Forged)
    );
    let baton = streams
        .open(database, &secret())
        .give_back(State(Rest::Connected), now);
    let elsewhere = streams.take(&baton, DatabaseId::random(), &secret(), now).err();
    assert_eq!(elsewhere, Some(StreamError::Forged));
    assert!(streams.take(&baton, database, &secret(), now).is_ok());
}

#[test]
fn an_idle_stream_expires() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let one = streams
        .open(database, &secret())
        .give_back(State(Rest::Connected), now);
    let two = streams
        .open(database, &secret())
        .give_back(State(Rest::Unconnected), now);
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
        .give_back(State(Rest::Connected), now);
    drop(streams.take(&baton, database, &secret(), now));
    assert_eq!(
        streams.take(&baton, database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
    assert!(streams.count() == 0);
}

#[test]
fn the_longest_idle_stream_without_connection_makes_room() {
    let (streams, database, now) = (streams(2), DatabaseId::random(), Instant::now());
    let connected = streams
        .open(database, &secret())
        .give_back(State(Rest::Connected), now);
    let batons: Vec<_> = (0..3)
        .map(|_| {
            streams
                .open(database, &secret())
                .give_back(State(Rest::Unconnected), now)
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
    let rest = |database| {
        streams
            .open(database, &secret())
            .give_back(State(Rest::Unconnected), now)
    };
    let (modest, greedy) = (DatabaseId::random(), DatabaseId::random());
    let baton = rest(modest);
    (0..10).for_each(|_| drop(rest(greedy)));
    assert_eq!(streams.count(), 3);
    assert!(streams.take(&baton, modest, &secret(), now).is_ok());
}

#[test]
fn streams_that_hold_nothing_take_no_place_from_one_with_texts() {
    let (streams, database, now) = (streams(1), DatabaseId::random(), Instant::now());
    let rest = |rest| streams.open(database, &secret()).give_back(State(rest), now);
    let batons = [Rest::Unconnected, Rest::Empty, Rest::Empty].map(rest);
    assert_eq!(streams.count(), 1);
    for baton in batons {
        assert!(streams.take(&baton, database, &secret(), now).is_ok());
    }
}

#[test]
fn a_stream_that_held_nothing_goes_on_wherever_it_is_not() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = Streams::<State>::new(NodeId(2), StreamLimits::default());
    let baton = |rest| {
        let lease = streams.open(database, &secret());
        lease.give_back(State(rest), now)
    };
    let (empty, holding, old) = (baton(Rest::Empty), baton(Rest::Unconnected), baton(Rest::Empty));
    let (lease, state) = other.take(&empty, database, &secret(), now).expect("anew");
    assert!(state.is_none());
    let next = lease.give_back(State(Rest::Connected), now);
    assert!(other.take(&next, database, &secret(), now).is_ok());
    assert_eq!(
        other.take(&holding, database, &secret(), now).err(),
        Some(StreamError::Elsewhere(NodeId(1)))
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
        lease.give_back(State(Rest::Empty), now)
    };
    let forged = other.take(&baton(), DatabaseId::random(), &secret(), now).err();
    assert_eq!(forged, Some(StreamError::Forged));
    for node in [&streams, &other] {
        let baton = baton();
        let (lease, _) = node.take(&baton, database, &secret(), now).expect("new");
        // Nothing was done: the same request may come again.
        lease.spare();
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
        let baton = lease.give_back(State(Rest::Empty), now);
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
        .give_back(State(Rest::Transaction), now);
    let limits = StreamLimits::default();
    assert_eq!(streams.expire(now + limits.idle_transaction, |_| false), 0);
    let late = now + limits.idle_transaction + Duration::from_millis(1);
    assert_eq!(streams.expire(late, |_| false), 1);
}

#[test]
fn only_a_resting_connection_of_the_same_database_makes_room() {
    let (streams, database, now) = (streams(9), DatabaseId::random(), Instant::now());
    let other = DatabaseId::random();
    for rest in [Rest::Unconnected, Rest::Transaction] {
        streams.open(database, &secret()).give_back(State(rest), now);
    }
    streams
        .open(other, &secret())
        .give_back(State(Rest::Connected), now);
    assert!(!streams.make_room(database));
    let oldest = streams
        .open(database, &secret())
        .give_back(State(Rest::Connected), now);
    let newer = streams
        .open(database, &secret())
        .give_back(State(Rest::Connected), now);
    assert!(streams.make_room(database));
    assert_eq!(
        streams.take(&oldest, database, &secret(), now).err(),
        Some(StreamError::Expired)
    );
    let lent = streams
        .take(&newer, database, &secret(), now)
        .expect("still there");
    assert!(!streams.make_room(database), "a lent stream is not at rest");
    drop(lent);
    assert!(streams.make_room(other));
}

#[test]
fn a_transaction_that_was_rolled_back_makes_room() {
    struct Shared(Arc<Mutex<Rest>>);
    impl Kept for Shared {
        fn rest(&self) -> Rest {
            *self.0.lock()
        }
    }
    let (database, now) = (DatabaseId::random(), Instant::now());
    let streams = Streams::new(NodeId(1), StreamLimits::default());
    let rests = [(); 3].map(|()| Arc::new(Mutex::new(Rest::Transaction)));
    let batons = rests
        .clone()
        .map(|rest| streams.open(database, &secret()).give_back(Shared(rest), now));
    assert!(!streams.make_room(database), "nobody loses an open transaction");
    *rests[1].lock() = Rest::Connected;
    assert!(streams.make_room(database));
    assert!(!streams.make_room(database));
    let alive = batons.map(|baton| streams.take(&baton, database, &secret(), now).is_ok());
    assert_eq!(alive, [true, false, true]);
    let rest = Arc::new(Mutex::new(Rest::Transaction));
    streams
        .open(database, &secret())
        .give_back(Shared(Arc::clone(&rest)), now);
    assert!(!streams.make_room_on_node());
    *rest.lock() = Rest::Connected;
    assert!(streams.make_room_on_node(), "also for another database");
}

#[test]
fn streams_of_a_dropped_database_end_at_once() {
    let (streams, dropped, now) = (streams(9), DatabaseId::random(), Instant::now());
    for database in [dropped, DatabaseId::random()] {
        streams
            .open(database, &secret())
            .give_back(State(Rest::Connected), now);
    }
    assert_eq!(streams.expire(now, |database| database == dropped), 1);
}

#[test]
fn a_full_node_takes_from_the_database_with_the_most() {
    let (streams, now) = (streams(9), Instant::now());
    let (few, many) = (DatabaseId::random(), DatabaseId::random());
    assert!(!streams.make_room_on_node());
    let open = |database| {
        streams
            .open(database, &secret())
            .give_back(State(Rest::Connected), now)
    };
    let (one, oldest, newer) = (open(few), open(many), open(many));
    assert!(streams.make_room_on_node());
    assert!(streams.take(&oldest, many, &secret(), now).is_err());
    assert!(streams.take(&newer, many, &secret(), now).is_ok());
    assert!(streams.take(&one, few, &secret(), now).is_ok());
}
