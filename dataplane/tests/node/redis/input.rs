//! Input that is unusual, large or malformed.

use super::*;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_closes_its_connection_after_the_commands_before_it() {
    let site = Site::start("").await;
    let cases = [
        ("*x\r\n", "invalid length"),
        ("*1\r\n$-1\r\n", "invalid length"),
        (&"*1\r\n".repeat(50_000), "expected '$', got '*'"),
        ("*2000000000\r\n", "arguments"),
        ("*1\r\n$9223372036854775807\r\n", "larger than the limit"),
        ("*1\r\n$3\r\nPING\r\n", "does not end"),
        ("*2\r\n$4\r\nINCR\r\n$1\r\nn", "in the middle of a message"),
        ("INCR \"n\r\n", "quotes"),
        (&"x".repeat(70_000), "larger than the limit"),
        ("POST / HTTP/1.1\r\n\r\nINCR n\r\n", "not HTTP"),
        ("Host: localhost\r\n\r\nINCR n\r\n", "not HTTP"),
    ];
    for (count, (input, error)) in (1..).zip(cases) {
        let mut redis = site.connect().await;
        redis
            .write(format!("\r\n*0\r\nincr 'n'\n{input}").as_bytes())
            .await;
        redis.0.shutdown().await.expect("closed");
        assert_eq!(redis.replies(1).await, format!(":{count}"), "{error}");
        redis.ends_with(error).await;
    }
    let mut redis = site.connect().await;
    redis.write(&encode(&["XADD\r\n+OK"])).await;
    assert_eq!(redis.read().await.to_string(), "-ERR unknown command 'XADD  +OK'");
    redis.check("GET n; QUIT; PING", "11; +OK; closed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_may_write_a_large_pipeline_before_it_reads() {
    let site = Site::start("").await;
    let (mut redis, value) = (site.connect().await, vec![0xfe; 1 << 20]);
    let echoes = encode(&[&b"ECHO"[..], &value]).repeat(24);
    redis
        .write(
            &[
                encode(&[&b"SET"[..], b"k", &value]),
                echoes,
                encode(&["GET", "k"]),
            ]
            .concat(),
        )
        .await;
    assert_eq!(redis.replies(1).await, "+OK");
    for _ in 0..25 {
        assert!(redis.read().await == Frame::Bulk(value.clone()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_routes_between_nodes_check_tokens_and_bodies() {
    let site = Site::start(access::TOKENS).await;
    for (route, token, body, status) in [
        ("batch", "wrong", "run 2 ''\nGET a\n", 401),
        ("batch", "token-that-reads", "run 2 ''\nGET a\nQUIT\n", 200),
        ("batch", "token-that-reads", "run 2 ''\nSET a 1\n", 403),
        ("batch", "token-that-writes", "run 2 ''\nSET a\n", 400),
        ("batch", "token-that-writes", "run 2 ''\n\n", 400),
        ("batch", "token-that-writes", "", 400),
        ("publish", "token-that-reads", "a b\n", 403),
        ("deliver", "token-that-reads", "a b\n", 403),
        ("deliver", "token-that-writes", "a\n", 400),
    ] {
        let address = site.server.url().replace("http://", "");
        let mut stream = tokio::net::TcpStream::connect(address).await.expect("it listens");
        let request = format!(
            "POST /_orion/redis/v1/{route} HTTP/1.1\r\nhost: localhost\r\nconnection: close\r\n\
             authorization: Bearer {token}\r\ncontent-length: {}\r\n\r\n{body}",
            body.len()
        );
        stream.write_all(request.as_bytes()).await.expect("written");
        let mut reply = String::new();
        stream.read_to_string(&mut reply).await.expect("a reply");
        assert!(
            reply.starts_with(&format!("HTTP/1.1 {status}")),
            "{request}{reply}"
        );
    }
}
