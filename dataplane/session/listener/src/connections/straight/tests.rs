//! Tests of the straight path, and of the way from it to hyper and back.

use crate::Pace;
use crate::connections::Limits;
use crate::connections::fixture::Port;
use axum::body::Body;
use futures::stream;
use http::{Response, header};
use orion_testkit::wait::until;
use std::io;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const LAST: &str = "GET / HTTP/1.1\r\nconnection: close\r\n\r\n";

fn post(path: &str, body: &str) -> String {
    format!(
        "POST {path} HTTP/1.1\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    )
}

async fn send(port: &Port, text: &str) -> TcpStream {
    let mut client = TcpStream::connect(port.address).await.expect("it listens");
    client.write_all(text.as_bytes()).await.expect("sent");
    client
}

async fn read_until(client: &mut TcpStream, end: &str) -> String {
    let mut text = Vec::new();
    while !text.ends_with(end.as_bytes()) {
        text.push(client.read_u8().await.expect("more"));
    }
    String::from_utf8(text).expect("text")
}

async fn rest_of(mut client: TcpStream) -> String {
    let mut text = String::new();
    client.read_to_string(&mut text).await.expect("text");
    text
}

#[tokio::test]
async fn a_connection_returns_to_the_straight_path_after_each_other_request() {
    let port = Port::start(Limits::default(), None).await;
    let mut client = send(&port, "").await;
    let chunked = "POST / HTTP/1.1\r\ntransfer-encoding: chunked\r\n\r\n1\r\nc\r\n0\r\n\r\n";
    let long = "x".repeat(50_000);
    for (request, expected) in [
        (post("/", "a"), "simple a".to_owned()),
        (post("/general", "b"), "general b".to_owned()),
        (post("/", "longer"), "simple longer".to_owned()),
        (chunked.to_owned(), "general c".to_owned()),
        (post("/", &long), format!("general {long}")),
        (post("/", "d"), "simple d".to_owned()),
    ] {
        client.write_all(request.as_bytes()).await.expect("sent");
        let head = read_until(&mut client, "\r\n\r\n").await;
        assert!(
            head.starts_with("HTTP/1.1 200 OK\r\n") && head.contains("\r\ndate: "),
            "{head}"
        );
        assert!(
            head.contains(&format!("content-length: {}\r\n", expected.len())),
            "{head}"
        );
        let mut body = vec![0; expected.len()];
        client.read_exact(&mut body).await.expect("the body");
        assert!(body == expected.as_bytes());
    }
}

#[tokio::test]
async fn pipelined_requests_are_answered_once_and_in_order_however_they_are_cut() {
    let port = Port::start(Limits::default(), None).await;
    let request = |number: usize| post(["/", "/", "/general"][number % 3], &format!("<{number}>"));
    let text = String::from_iter((0..300).map(request)) + LAST;
    for piece_bytes in [7, 41, 100, 5000, text.len()] {
        let mut client = send(&port, "").await;
        client.set_nodelay(true).expect("set");
        for piece in text.as_bytes().chunks(piece_bytes) {
            client.write_all(piece).await.expect("sent");
            tokio::task::yield_now().await;
        }
        let replies = rest_of(client).await;
        let numbers = replies
            .split('<')
            .skip(1)
            .map(|rest| rest.split_once('>')?.0.parse().ok());
        assert!(numbers.eq((0..300).map(Some)), "{piece_bytes}");
    }
}

#[tokio::test]
async fn a_streamed_reply_is_chunked_or_has_its_length_and_a_broken_one_ends_the_connection() {
    let mut port = Port::start(Limits::default(), None).await;
    let failure = || Err(io::Error::other("cut"));
    for (length, last, expected) in [
        (None, Ok("cd"), Some("2\r\nab\r\n2\r\ncd\r\n0\r\n\r\n")),
        (Some(4), Ok("cd"), Some("abcd")),
        (None, failure(), None),
        (Some(4), Ok("c"), None),
        (Some(4), Ok("cde"), None),
    ] {
        let client = send(&port, &(post("/wait", "") + LAST)).await;
        let mut reply = Response::new(Body::from_stream(stream::iter([Ok("ab"), Ok(""), last])));
        reply
            .headers_mut()
            .extend(length.map(|length: u64| (header::CONTENT_LENGTH, length.into())));
        port.next_waiter().await.send(reply).expect("it waits");
        let text = rest_of(client).await;
        let body = text
            .split_once("\r\n\r\n")
            .and_then(|(_, rest)| rest.split_once("HTTP/1.1"));
        assert_eq!(body.map(|(body, _)| body), expected, "{text}");
    }
}

#[tokio::test]
async fn a_simple_request_is_cancelled_when_its_client_leaves() {
    let mut port = Port::start(Limits::default(), None).await;
    let client = send(&port, &post("/wait", "")).await;
    let waiter = port.next_waiter().await;
    drop(client);
    until("the handler is dropped", || waiter.is_closed()).await;
}

#[tokio::test]
async fn a_stop_answers_a_simple_request_and_closes_an_idle_connection() {
    let mut port = Port::start(Limits::default(), None).await;
    let mut idle = send(&port, &post("/", "a")).await;
    read_until(&mut idle, "simple a").await;
    let busy = send(&port, &post("/wait", "")).await;
    let waiter = port.next_waiter().await;
    port.stop.cancel();
    assert_eq!(rest_of(idle).await, "");
    waiter.send(Response::new("late".into())).expect("it waits");
    let reply = rest_of(busy).await;
    assert!(reply.ends_with("connection: close\r\n\r\nlate"), "{reply}");
    port.serving.await.expect("it ends");
}

#[tokio::test]
async fn an_idle_client_and_one_that_does_not_read_time_out() {
    let short = Duration::from_millis(200);
    let limits = Limits {
        idle: short,
        reply: Pace {
            stall: short,
            ..Pace::default()
        },
        ..Limits::default()
    };
    let mut port = Port::start(limits, None).await;
    assert!(
        rest_of(send(&port, &post("/", "a")).await)
            .await
            .ends_with("simple a")
    );
    let _stalled = send(&port, &post("/wait", "")).await;
    let large = Response::new(vec![7; 64 << 20].into());
    port.next_waiter().await.send(large).expect("it waits");
    until("it is closed", || port.connections.count() == 0).await;
}
