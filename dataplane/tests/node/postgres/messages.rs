//! The extended query protocol, and invalid messages.

use super::*;
use tokio::io::AsyncWriteExt;

pub const BIND: (&str, &str) = ("B", "\0\0\0\0\0\0\0\0");
pub const EXECUTE: (&str, &str) = ("E", "\0\0\0\0\0");

pub async fn exchange(client: &mut Postgres, messages: &[(&str, &str)]) -> String {
    for (kind, body) in messages.iter().chain(&[("S", "")]) {
        client.send(kind, body).await;
    }
    client.replies().await
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_undoes_and_skips_everything_up_to_the_sync() {
    let site = Site::start("").await;
    let client = &mut site.connect().await;
    let insert = ("P", "\0INSERT INTO t VALUES (1), (2), (3)\0\0\0");
    let thrice = [insert, BIND, EXECUTE, BIND, EXECUTE, BIND, EXECUTE];
    assert_eq!(exchange(client, &thrice).await, "INSERT 0 3; 23505; [I]");
    assert_eq!(
        exchange(client, &[BIND, EXECUTE, EXECUTE]).await,
        "INSERT 0 3; INSERT 0 0; [I]"
    );
    assert_eq!(exchange(client, &[EXECUTE]).await, "34000; [I]");
    assert_eq!(
        exchange(client, &[("P", "\0SELECT 1; SELECT 2\0\0\0")]).await,
        "42601; [I]"
    );
    assert_eq!(exchange(client, &[BIND]).await, "26000; [I]");
    assert_eq!(
        exchange(client, &[("P", "\0SELECT $1\0\0\0"), BIND]).await,
        "08P01; [I]"
    );
    let (select, two_rows) = (("P", "\0SELECT v FROM t\0\0\0"), ("E", "\0\0\0\0\x02"));
    assert_eq!(
        exchange(client, &[select, BIND, two_rows, two_rows]).await,
        "1; 2; suspended; 3; SELECT 1; [I]"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_message_closes_its_connection_and_rolls_back() {
    let site = Site::start("").await;
    let cases: [(&[u8], &str, &str); 8] = [
        (b"?\0\0\0\x04", "08P01", "message type"),
        (b"Q\0\0\0\x01", "08P01", "length"),
        (b"Q\x7f\0\0\0", "08P01", "larger than the limit"),
        (b"Q\0\0\0\x20COMMIT", "08P01", "in the middle of a message"),
        (b"Q\0\0\0\x0aCOMMIT", "08P01", "not terminated"),
        (b"Q\0\0\0\x0dCOMMIT\0x\0", "08P01", "zero byte"),
        (b"Q\0\0\0\x06\xff\0", "22021", "UTF-8"),
        (b"B\0\0\0\x08\0\0\xff\xff", "08P01", "invalid message"),
    ];
    for (bytes, code, words) in cases {
        let mut client = site.connect().await;
        client
            .check("BEGIN; INSERT INTO t VALUES (1)", "BEGIN; INSERT 0 1; [T]")
            .await;
        client.socket.write_all(bytes).await.expect("sent");
        client.socket.shutdown().await.expect("closed");
        assert_eq!(client.replies().await, format!("{code}; closed"), "{words}");
        assert!(client.error.contains(words), "{words}: {}", client.error);
    }
    let mut browser = Postgres::open(site.port).await;
    browser
        .socket
        .write_all(b"GET / HTTP/1.1\r\n\r\n")
        .await
        .expect("sent");
    assert_eq!(browser.replies().await, "08P01; closed");

    let large = format!("SELECT length('{}') + count(*) FROM t", "x".repeat(1_000_000));
    site.connect().await.check(&large, "1000000; SELECT 1; [I]").await;
}
