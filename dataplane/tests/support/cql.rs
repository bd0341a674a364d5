//! A small client of version 4 of Cassandra's protocol. It shares no code with the server.

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

const ERROR: u8 = 0x00;
const STARTUP: u8 = 0x01;
const AUTHENTICATE: u8 = 0x03;
const QUERY: u8 = 0x07;
const AUTH_RESPONSE: u8 = 0x0f;

fn sized(content: &[u8]) -> Vec<u8> {
    [&(content.len() as u32).to_be_bytes()[..], content].concat()
}

async fn ask(stream: &mut TcpStream, opcode: u8, body: &[u8]) -> std::io::Result<(u8, String)> {
    stream
        .write_all(&[&[4, 0, 0, 0, opcode][..], &sized(body)].concat())
        .await?;
    let (_, opcode) = (stream.read_u32().await?, stream.read_u8().await?);
    let mut reply = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut reply).await?;
    match (opcode, String::from_utf8_lossy(&reply).into_owned()) {
        (ERROR, text) => Err(std::io::Error::other(text)),
        reply => Ok(reply),
    }
}

/// Runs statements in a keyspace on a new connection. Returns the last result or the error as lossy text.
pub async fn run(port: u16, keyspace: &str, token: &str, statements: &[&str]) -> Result<String, String> {
    let exchange = async {
        let (mut stream, mut result) = (TcpStream::connect(("127.0.0.1", port)).await?, String::new());
        if ask(&mut stream, STARTUP, &[0, 0]).await?.0 == AUTHENTICATE {
            ask(
                &mut stream,
                AUTH_RESPONSE,
                &sized(format!("\0me\0{token}").as_bytes()),
            )
            .await?;
        }
        for text in [&[&*format!("USE \"{keyspace}\"")], statements].concat() {
            result = ask(
                &mut stream,
                QUERY,
                &[&sized(text.as_bytes())[..], &[0, 1, 0]].concat(),
            )
            .await?
            .1;
        }
        std::io::Result::Ok(result)
    };
    exchange.await.map_err(|error| error.to_string())
}
