//! A small client of Bolt 4.4. It shares no code with the server.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

fn text(text: &str) -> Vec<u8> {
    [&[0xd1][..], &(text.len() as u16).to_be_bytes(), text.as_bytes()].concat()
}

fn message(tag: u8, fields: &[&[u8]]) -> Vec<u8> {
    let content = [&[0xb0 + fields.len() as u8, tag][..], &fields.concat()].concat();
    [&(content.len() as u16).to_be_bytes()[..], &content, &[0, 0]].concat()
}

/// Runs queries in one transaction on a new connection. Returns the records or the failure as lossy text.
pub async fn transact(port: u16, database: &str, token: &str, queries: &[&str]) -> Result<String, String> {
    let login = ["scheme", "basic", "principal", database, "credentials", token]
        .map(text)
        .concat();
    let mut messages = vec![
        message(0x01, &[&[&[0xa3][..], &login].concat()]),
        message(0x11, &[b"\xa0"]),
    ];
    for query in queries {
        messages.extend([
            message(0x10, &[&text(query), b"\xa0", b"\xa0"]),
            message(0x3f, &[b"\xa1\x81n\xff"]),
        ]);
    }
    messages.push(message(0x12, &[]));
    let exchange = async {
        let mut stream = TcpStream::connect(("127.0.0.1", port)).await?;
        stream
            .write_all(&[&b"\x60\x60\xb0\x17\0\0\x04\x04"[..], &[0; 12], &messages.concat()].concat())
            .await?;
        assert_eq!(stream.read_u32().await?, 0x0404);
        let (mut records, mut successes) = (String::new(), 0);
        while successes < messages.len() {
            let mut reply = Vec::new();
            while let length @ 1.. = stream.read_u16().await? {
                (&mut stream).take(length.into()).read_to_end(&mut reply).await?;
            }
            match reply[1] {
                0x70 => successes += 1,
                0x71 => records += &String::from_utf8_lossy(&reply),
                _ => return Err(std::io::Error::other(String::from_utf8_lossy(&reply))),
            }
        }
        Ok(records)
    };
    exchange.await.map_err(|error| error.to_string())
}
