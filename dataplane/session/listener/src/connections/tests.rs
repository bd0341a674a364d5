//! Tests of the connection table with a manual clock, and of the accept loop with a failing listener.

use super::slot::{Phase, Slot};
use super::table::Place;
use super::*;
use crate::Pace;
use axum::Router;
use axum::routing::get;
use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio_util::sync::CancellationToken;

const SECOND: Duration = Duration::from_secs(1);

fn limits() -> Limits {
    Limits {
        most: 2,
        idle: 60 * SECOND,
        head: 10 * SECOND,
        reply: Pace {
            stall: 20 * SECOND,
            bytes_per_second: 1000,
        },
        ..Limits::default()
    }
}

/// The phase that the connection is told to end.
fn ended(place: &Place) -> Option<Phase> {
    place.slot.ended()
}

#[test]
fn a_trickling_request_head_times_out_like_a_stalled_one() {
    let (connections, start) = (Connections::new(limits()), Instant::now());
    let place = connections.enter(start).expect("room");
    place.slot.read(1);
    for second in 0..=10 {
        connections.check_timeouts(start + second * SECOND);
        assert_eq!(ended(&place), None, "{second}");
        place.slot.read(1);
    }
    connections.check_timeouts(start + 11 * SECOND);
    assert_eq!(ended(&place), Some(Phase::Head));
}

#[test]
fn a_reply_must_go_on_and_be_fast_enough() {
    let start = Instant::now();
    // Pairs of the bytes read each second and the second of the timeout. At 500 bytes a second, the client
    // has the initial 20 s and earns half a second more each second.
    for (bytes, expected) in [(0, Some(21)), (500, Some(41)), (10_000, None)] {
        let connections = Connections::new(limits());
        let place = connections.enter(start).expect("room");
        place.slot.enter(Phase::Reply);
        let over = (0..1000).find(|second| {
            connections.check_timeouts(start + *second * SECOND);
            place.slot.wrote(bytes);
            ended(&place).is_some()
        });
        assert_eq!(over, expected, "{bytes} bytes a second");
    }
}

#[test]
fn a_running_request_has_no_connection_timeout() {
    let (connections, start) = (Connections::new(limits()), Instant::now());
    let place = connections.enter(start).expect("room");
    place.slot.enter(Phase::Request);
    connections.check_timeouts(start);
    connections.check_timeouts(start + 3600 * SECOND);
    assert_eq!(ended(&place), None);
}

#[test]
fn a_request_in_the_last_moment_is_answered() {
    let (connections, start) = (Connections::new(limits()), Instant::now());
    let place = connections.enter(start).expect("room");
    connections.check_timeouts(start + 61 * SECOND);
    assert_eq!(ended(&place), Some(Phase::Idle));
    place.slot.read(1);
    assert_eq!(ended(&place), None);
    place.slot.enter(Phase::Request);
    place.slot.enter(Phase::Reply);
    place.slot.end_reply();
    place.slot.flushed();
    assert_eq!(place.slot.phase(), Phase::Idle);
    assert_eq!(ended(&place), None, "an order is for one stay");
}

/// A request and its reply.
fn served(slot: &Slot) {
    slot.read(1);
    slot.enter(Phase::Request);
    slot.enter(Phase::Reply);
    slot.end_reply();
    slot.flushed();
}

#[test]
fn connections_without_a_request_are_evicted_first_then_the_longest_idle() {
    let limits = Limits { most: 6, ..limits() };
    let (connections, start) = (Connections::new(limits), Instant::now());
    let places: Vec<Place> = (0..6).map(|_| connections.enter(start).expect("room")).collect();
    let [silent, dripping, old, young, asking, busy] = &places[..] else {
        panic!("six places");
    };
    served(&old.slot);
    busy.slot.enter(Phase::Request);
    connections.check_timeouts(start);
    served(&young.slot);
    served(&dripping.slot);
    dripping.slot.read(1);
    connections.check_timeouts(start + SECOND);
    asking.slot.read(1);
    let now = start + 2 * SECOND;
    for expected in [silent, dripping, old, young] {
        assert_eq!(ended(expected), None);
        connections.evict_idle(now);
        assert_eq!(ended(expected), Some(expected.slot.phase()));
    }
    connections.evict_idle(now);
    assert_eq!((ended(asking), ended(busy)), (None, None));
}

#[test]
fn a_client_that_does_not_read_is_evicted_last() {
    let (connections, start) = (Connections::new(Limits { most: 4, ..limits() }), Instant::now());
    let [stalled, reads, is_made, idle] = [(); 4].map(|()| connections.enter(start).expect("room"));
    for place in [&stalled, &reads, &is_made] {
        place.slot.enter(Phase::Reply);
    }
    stalled.slot.found_full();
    reads.slot.wrote(4 << 20);
    reads.slot.found_full();
    connections.check_timeouts(start);
    served(&idle.slot);
    for expected in [&idle, &stalled] {
        assert_eq!(ended(expected), None);
        connections.evict_idle(start + SECOND);
        assert_eq!(ended(expected), Some(expected.slot.phase()));
    }
    connections.evict_idle(start + SECOND);
    assert_eq!((ended(&reads), ended(&is_made)), (None, None));
}

#[test]
fn connections_under_eviction_are_bounded() {
    let limits = Limits { most: 16, ..limits() };
    let (connections, start) = (Connections::new(limits), Instant::now());
    let mut places: Vec<Place> = std::iter::from_fn(|| connections.enter(start)).collect();
    assert_eq!(places.len(), 16, "they may be about to ask");
    places.extend(std::iter::from_fn(|| connections.enter(start + SECOND)));
    assert_eq!(places.len(), 16 + limits.leaving());
    assert_eq!(connections.count(), places.len());
    drop(places);
    assert_eq!(connections.count(), 0);
    assert!(connections.enter(start).is_some());
}

#[test]
fn eviction_continues_after_earlier_candidates_have_stayed() {
    let (connections, start) = (Connections::new(Limits { most: 16, ..limits() }), Instant::now());
    let mut places: Vec<Place> = std::iter::from_fn(|| connections.enter(start)).collect();
    places.extend(std::iter::from_fn(|| connections.enter(start + SECOND)));
    places.iter().for_each(|place| served(&place.slot));
    assert!(connections.enter(start + SECOND).is_none());
    places.retain(|place| ended(place).is_none());
    assert!(connections.enter(start + SECOND).is_some());
}

/// Fails as often as it is told to, then accepts.
struct Failing {
    errors: VecDeque<i32>,
    listener: TcpListener,
}

impl Accept for Failing {
    type New = std::net::TcpStream;
    type Io = TcpStream;

    async fn accept(&mut self) -> io::Result<std::net::TcpStream> {
        match self.errors.pop_front() {
            Some(errno) => Err(io::Error::from_raw_os_error(errno)),
            None => Accept::accept(&mut self.listener).await,
        }
    }

    fn settle(new: std::net::TcpStream) -> io::Result<TcpStream> {
        TcpListener::settle(new)
    }
}

#[tokio::test]
async fn a_system_without_descriptors_does_not_end_the_server() {
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("bound");
    let errors = ["EMFILE", "ECONNABORTED", "ENFILE"].map(|name| match name {
        "EMFILE" => rustix::io::Errno::MFILE,
        "ENFILE" => rustix::io::Errno::NFILE,
        _ => rustix::io::Errno::CONNABORTED,
    });
    let failing = Failing {
        errors: errors.map(rustix::io::Errno::raw_os_error).into(),
        listener,
    };
    let (connections, stop) = (Connections::new(Limits::default()), CancellationToken::new());
    let idle = connections.enter(Instant::now()).expect("room");
    served(&idle.slot);
    let routes = Router::new().route("/", get(async || "here"));
    let began = Instant::now();
    let serving = tokio::spawn(serve(
        failing,
        routes,
        Arc::clone(&connections),
        Arc::new(Loops::none()),
        stop.clone(),
    ));
    let mut client = TcpStream::connect(address).await.expect("listening");
    client
        .write_all(b"GET / HTTP/1.1\r\nhost: x\r\nconnection: close\r\n\r\n")
        .await
        .expect("sent");
    let mut reply = String::new();
    client.read_to_string(&mut reply).await.expect("a reply");
    assert!(reply.ends_with("here"), "{reply}");
    // A pause follows each failure, which bounds the number of failures in this time.
    assert_eq!(connections.counters().failed.load(Relaxed), 2);
    assert!(began.elapsed() >= Duration::from_millis(200));
    assert_eq!(ended(&idle), Some(Phase::Idle), "its descriptor is needed");
    drop(idle);
    stop.cancel();
    serving.await.expect("it ends");
}

#[tokio::test]
async fn an_unused_port_does_not_end_the_grace_of_another() {
    let (connections, stop) = (Connections::new(Limits::default()), CancellationToken::new());
    let port = async || {
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("its address");
        let routes = Router::new().route("/", get(async || ""));
        let (connections, loops) = (Arc::clone(&connections), Arc::new(Loops::none()));
        let serving = serve(listener, routes, connections, loops, stop.clone());
        (address, tokio::spawn(serving))
    };
    let ((address, used), (_, unused)) = (port().await, port().await);
    let mut client = TcpStream::connect(address).await.expect("listening");
    let mut ask = async || {
        let request = b"GET / HTTP/1.1\r\nhost: x\r\n\r\n";
        client.write_all(request).await.expect("sent");
        let mut reply = String::new();
        while !reply.ends_with("\r\n\r\n") {
            reply.push(client.read_u8().await.expect("a reply").into());
        }
        reply
    };
    assert!(!ask().await.contains("connection: close"));
    stop.cancel();
    unused.await.expect("it ends");
    // A connection that was told to close does so in this time.
    tokio::time::sleep(Duration::from_millis(20)).await;
    assert!(ask().await.contains("connection: close"));
    used.await.expect("it ends");
}
