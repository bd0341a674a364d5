//! A small client of MySQL's protocol, without TLS, that returns each reply as text.

use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

/// With a database, protocol 4.1, a scramble, several statements and a plugin.
const CAPABILITIES: u32 = 1 << 3 | 1 << 9 | 1 << 15 | 1 << 16 | 1 << 19;
const MORE_RESULTS: u8 = 8;

pub struct Mysql {
    pub socket: BufReader<TcpStream>,
    sequence: u8,
    /// The message of the last error.
    pub error: String,
}

impl Mysql {
    /// Connects, and reads the greeting.
    pub async fn connect(port: u16) -> Mysql {
        let mut client = Mysql {
            socket: BufReader::new(TcpStream::connect(("127.0.0.1", port)).await.expect("connected")),
            sequence: 0,
            error: String::new(),
        };
        assert_eq!(client.read().await.first(), Some(&10));
        client
    }

    /// Fails with the reply to the login.
    pub async fn log_in(port: u16, database: &str, token: &str) -> Result<Mysql, String> {
        let mut client = Mysql::connect(port).await;
        let rest = format!("me\0\0{database}\0caching_sha2_password\0");
        client
            .write(&[&CAPABILITIES.to_le_bytes()[..], &[0; 28], rest.as_bytes()].concat())
            .await;
        let mut reply = client.read().await;
        if reply.starts_with(b"\xfemysql_clear_password") {
            client.write(format!("{token}\0").as_bytes()).await;
            reply = client.read().await;
        }
        match reply.first() {
            Some(0) => Ok(client),
            _ => Err(client.failure(&reply)),
        }
    }

    pub async fn write(&mut self, payload: &[u8]) {
        let header = payload.len() as u32 | u32::from(self.sequence) << 24;
        drop(
            self.socket
                .write_all(&[&header.to_le_bytes(), payload].concat())
                .await,
        );
    }

    /// Returns nothing once the server has closed the connection.
    pub async fn read(&mut self) -> Vec<u8> {
        let header = self.socket.read_u32_le().await.unwrap_or(0);
        let mut payload = vec![0; header as usize & 0xff_ffff];
        self.sequence = ((header >> 24) as u8).wrapping_add(1);
        self.socket
            .read_exact(&mut payload)
            .await
            .map_or(Vec::new(), |_| payload)
    }

    fn failure(&mut self, packet: &[u8]) -> String {
        let [0xff, low, high, ref rest @ ..] = *packet else {
            return "closed".to_owned();
        };
        self.error = String::from_utf8_lossy(&rest[6..]).into_owned();
        format!("error {}", u16::from_le_bytes([low, high]))
    }

    pub async fn command(&mut self, payload: &[u8]) -> String {
        self.sequence = 0;
        self.write(payload).await;
        self.replies().await
    }

    pub async fn run(&mut self, sql: &str) -> String {
        self.command(&[&[3], sql.as_bytes()].concat()).await
    }

    /// Returns `ok 1` for a count below 251, `a|b` for a row of short values, and `error 1062`, joined by `; `.
    pub async fn replies(&mut self) -> String {
        let mut replies = Vec::new();
        loop {
            let first = self.read().await;
            let status = match first[..] {
                [] | [0xff, ..] => {
                    replies.push(self.failure(&first));
                    0
                }
                [0, rows, 0xfc, _, _, status, ..] | [0, rows, _, status, ..] => {
                    replies.push(format!("ok {rows}"));
                    status
                }
                _ => self.rows(&mut replies).await,
            };
            if status & MORE_RESULTS == 0 {
                return replies.join("; ");
            }
        }
    }

    async fn rows(&mut self, replies: &mut Vec<String>) -> u8 {
        while self.read().await.first().is_some_and(|it| *it != 0xfe) {}
        loop {
            let (row, mut values) = (self.read().await, Vec::new());
            let mut rest = match row[..] {
                [0xfe, _, _, status, _] => return status,
                [] | [0xff, ..] => {
                    replies.push(self.failure(&row));
                    return 0;
                }
                _ => &row[..],
            };
            while let Some(length) = rest.split_off_first() {
                let value =
                    (*length != 0xfb).then(|| rest.split_off(..usize::from(*length)).expect("a value"));
                values.push(value.map_or("NULL".into(), String::from_utf8_lossy));
            }
            replies.push(values.join("|"));
        }
    }
}
