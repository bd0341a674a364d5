//! Tests of Hrana over WebSocket.

use super::client::until;
use super::fixture::{closed, only, plain, serve};
use super::on_a_node::{count, start};
use super::socket_client::{Socket, execute, first_value};
use crate::http::HttpSettings;
use orion_api::Code;
use orion_engine::database::Error;
use orion_testkit::protobuf::{field, nested};
use serde_json::{Value, json};
use std::time::{Duration, Instant};
use tungstenite::Message;

#[tokio::test]
async fn every_json_subprotocol_runs_statements_on_the_database_of_its_path() {
    let server = plain().await;
    server
        .pipeline(&closed(&["CREATE TABLE t AS SELECT 7 AS a"]))
        .await;
    for offered in ["hrana1", "hrana2", "hrana3", "chat, hrana2"] {
        let mut socket = Socket::ready(&server, offered).await;
        assert_eq!(socket.run(1, "SELECT a FROM t").await, "7", "{offered}");
    }
    for (path, headers, expected) in [
        ("/app/", &[][..], "7"),
        ("/", &[("x-namespace", "app")], "7"),
        ("/", &[], "SQL_PARSE_ERROR"),
    ] {
        let mut socket = Socket::connect(&server, path, headers).await.expect("upgraded");
        socket.hello(None).await;
        socket.open(1).await;
        assert_eq!(socket.run(1, "SELECT a FROM t").await, expected, "{path}");
    }
}

#[tokio::test]
async fn the_protobuf_subprotocol_is_preferred_and_uses_binary_messages() {
    let server = plain().await;
    let offered = [("sec-websocket-protocol", "hrana3, hrana3-protobuf")];
    let mut socket = Socket::connect(&server, "/app", &offered)
        .await
        .expect("upgraded");
    socket.send(field(1, []).into()).await;
    assert_eq!(socket.next().await, Message::from(field(1, [])));
    let request =
        |id: u8, number: u8, body: &[u8]| field(2, [&[1 << 3, id][..], &field(number, body)].concat());
    socket.send(request(1, 2, &[1 << 3, 1]).into()).await;
    let execute = [vec![1 << 3, 1], nested(&[2, 1], "SELECT 'marker'")].concat();
    socket.send(request(2, 4, &execute).into()).await;
    assert_eq!(
        socket.next().await,
        Message::from(field(3, [1 << 3, 1, 2 << 3 | 2, 0]))
    );
    let (result, text) = (socket.next().await.into_data(), field(4, "marker"));
    assert!(
        result.windows(text.len()).any(|bytes| bytes == text),
        "{result:?}"
    );
    socket.send("{}".into()).await;
    assert_eq!(socket.closed().await.0, 1003);
}

#[tokio::test]
async fn a_handshake_is_refused_for_a_foreign_page_or_an_unknown_subprotocol() {
    let server = plain().await;
    for (header, status) in [
        (("origin", "https://elsewhere.example"), 403),
        (("sec-websocket-protocol", "hrana9"), 400),
        (("x-orion-idempotency-key", "k"), 400),
    ] {
        match Socket::connect(&server, "/app", &[header]).await.err() {
            Some(tungstenite::Error::Http(reply)) => assert_eq!(reply.status(), status, "{header:?}"),
            other => panic!("{other:?}"),
        }
    }
}

#[tokio::test]
async fn hello_does_not_reveal_a_database_without_a_token() {
    let server = serve(HttpSettings::default(), only("good")).await;
    let hello = async |path, jwt| {
        let mut socket = Socket::connect(&server, path, &[]).await.expect("upgraded");
        let error = socket.hello(Some(jwt)).await["error"].clone();
        assert_eq!(socket.closed().await.0, 1008);
        error
    };
    assert_eq!(hello("/app", "bad").await["code"], "AUTH_INVALID");
    assert_eq!(hello("/app", "bad").await, hello("/missing", "bad").await);
    assert_eq!(
        hello("/missing", "good").await["code"],
        Code::DatabaseNotFound.as_str()
    );
}

#[tokio::test]
async fn a_socket_loses_its_access_with_its_token() {
    let server = serve(HttpSettings::default(), only("first")).await;
    let header = [("authorization", "Bearer first")];
    let mut socket = Socket::connect(&server, "/app", &header).await.expect("upgraded");
    assert_eq!(socket.hello(None).await["type"], "hello_ok");
    socket.open(1).await;
    socket.run(1, "CREATE TEMP TABLE mine AS SELECT 7 AS a").await;
    server.http.auth.replace(only("second")).expect("replaced");
    assert_eq!(socket.run(1, "SELECT a FROM mine").await, "AUTH_INVALID");
    assert_eq!(socket.hello(Some("second")).await["type"], "hello_ok");
    assert_eq!(socket.run(1, "SELECT a FROM mine").await, "7");
}

#[tokio::test]
async fn a_statement_with_its_close_needs_no_stream() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana2").await;
    assert_eq!(socket.run(1, "SELECT 1").await, "1");
    assert_eq!(server.http.service.stream_count(), 0);
    socket.feed(execute(1, "CREATE TABLE t(a)")).await;
    socket.feed(json!({"type": "close_stream", "stream_id": 1})).await;
    assert_eq!(socket.json().await["response"]["type"], "execute");
    assert_eq!(socket.json().await["response"]["type"], "close_stream");
    assert_eq!(server.http.databases.app().counts().1, 0);
    assert_eq!(socket.run(1, "SELECT 1").await, Code::HranaProtoError.as_str());
}

#[tokio::test]
async fn stored_texts_belong_to_the_socket_and_are_resolved_on_arrival() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana2").await;
    socket.open(2).await;
    let by_id = |stream_id: i32| json!({"type": "execute", "stream_id": stream_id, "stmt": {"sql_id": 5}});
    socket
        .feed(json!({"type": "store_sql", "sql_id": 5, "sql": "SELECT 7"}))
        .await;
    let (first, second) = (socket.feed(by_id(1)).await, socket.feed(by_id(2)).await);
    socket.feed(json!({"type": "close_sql", "sql_id": 5})).await;
    let late = socket.feed(by_id(1)).await;
    let mut values = std::collections::HashMap::new();
    for _ in 0..5 {
        let response = socket.json().await;
        values.insert(
            response["request_id"].as_i64().expect("an id"),
            first_value(&response),
        );
    }
    assert_eq!([&values[&first], &values[&second]], ["7", "7"]);
    assert_eq!(values[&late], Code::HranaProtoError.as_str());
}

#[tokio::test]
async fn a_cursor_is_fetched_in_parts() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    let steps = ["VALUES (1), (2), (3)", "SELECT missing"].map(|sql| json!({"stmt": {"sql": sql}}));
    let open = json!({"type": "open_cursor", "stream_id": 1, "cursor_id": 9, "batch": {"steps": steps}});
    assert_eq!(socket.request(open).await["response"]["type"], "open_cursor");
    let fetch = json!({"type": "fetch_cursor", "cursor_id": 9, "max_count": 4});
    for (expected, done) in [
        (&["step_begin", "row", "row", "row"][..], false),
        (&["step_end", "step_error"], true),
        (&[], true),
    ] {
        let response = socket.request(fetch.clone()).await["response"].clone();
        let entries = response["entries"].as_array().expect("entries");
        assert_eq!(
            Vec::from_iter(entries.iter().map(|entry| &entry["type"])),
            expected
        );
        assert_eq!(response["done"], done);
    }
    socket
        .request(json!({"type": "close_cursor", "cursor_id": 9}))
        .await;
    assert_eq!(socket.request(fetch).await["type"], "response_error");
    assert_eq!(socket.run(1, "SELECT 1").await, "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_waiting_stream_does_not_block_the_commit_that_it_waits_for() {
    let running = start().await;
    let mut socket = Socket::ready(&running.server, "hrana3").await;
    socket.open(2).await;
    socket.run(1, "BEGIN IMMEDIATE").await;
    socket.feed(execute(2, "INSERT INTO t SELECT a + 1 FROM t")).await;
    assert_eq!(socket.run(1, "INSERT INTO t VALUES (1)").await, Value::Null);
    socket.feed(execute(1, "COMMIT")).await;
    for _ in 0..2 {
        assert_eq!(socket.json().await["type"], "response_ok");
    }
    assert_eq!(socket.run(1, "SELECT group_concat(a) FROM t").await, "1,2");
    running.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_socket_that_disconnects_rolls_its_transaction_back() {
    let running = start().await;
    let server = &running.server;
    let mut socket = Socket::ready(server, "hrana2").await;
    socket.run(1, "BEGIN").await;
    socket.run(1, "INSERT INTO t VALUES (1)").await;
    drop(socket);
    until("the stream ends", || server.http.service.connected_count() == 0).await;
    assert_eq!(count(server).await, "0");
    running.node.stop().await;
}

#[tokio::test]
async fn a_stream_that_lost_its_state_runs_nothing_more() {
    let server = plain().await;
    server.pipeline(&closed(&["CREATE TABLE t(a)"])).await;
    let lose_streams = || {
        server
            .http
            .service
            .expire(Instant::now() + Duration::from_secs(3600), |_| false)
    };
    let mut socket = Socket::ready(&server, "hrana2").await;
    socket.run(1, "BEGIN").await;
    assert_eq!(lose_streams(), 1);
    for _ in 0..2 {
        assert_eq!(socket.run(1, "INSERT INTO t VALUES (1)").await, "STREAM_EXPIRED");
    }
    assert_eq!(socket.closed().await.0, 1012);

    let mut socket = Socket::ready(&server, "hrana1").await;
    assert_eq!(socket.run(1, "SELECT count(*) FROM t").await, "0");
    socket.run(1, "BEGIN").await;
    assert_eq!(lose_streams(), 1);
    socket.feed(execute(1, "SELECT 1")).await;
    assert_eq!(socket.closed().await.0, 1012);
}

#[tokio::test]
async fn a_stream_without_state_outlives_an_error_of_the_database() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    server
        .http
        .databases
        .app()
        .fail_next(Error::new(Code::Unavailable, "no leader"));
    assert_eq!(socket.run(1, "SELECT 1").await, Code::Unavailable.as_str());
    assert_eq!(socket.run(1, "SELECT 1").await, "1");
}

#[tokio::test]
async fn a_stopping_server_closes_its_sockets_in_order() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    assert_eq!(server.connections.count(), 1);
    server.stop.cancel();
    assert_eq!(socket.closed().await, (1001, "the server is stopping".to_owned()));
    drop(socket);
    until("it has left", || server.connections.count() == 0).await;
}

#[tokio::test]
async fn nothing_runs_after_a_begin_that_did_not_reach_the_database() {
    let server = plain().await;
    let mut socket = Socket::ready(&server, "hrana3").await;
    server
        .http
        .databases
        .app()
        .fail_next(Error::new(Code::Unavailable, "no leader"));
    socket.feed(execute(1, "begin")).await;
    socket.feed(execute(1, "CREATE TABLE t(a)")).await;
    assert_eq!(first_value(&socket.json().await), Code::Unavailable.as_str());
    assert_eq!(first_value(&socket.json().await), "STREAM_EXPIRED");
    socket.open(2).await;
    assert_eq!(socket.run(2, "SELECT count(*) FROM sqlite_schema").await, "0");
}
