//! A minimal PostgreSQL client that can also send invalid messages.

use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

pub const ENDLESS: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n";

pub struct Postgres {
    pub socket: TcpStream,
    /// The body of a cancel request for this connection.
    pub cancel_request: Vec<u8>,
    /// All fields of the last error.
    pub error: String,
    /// The type of the first column in the last RowDescription.
    pub described: u32,
}

impl Postgres {
    pub async fn open(port: u16) -> Postgres {
        let socket = TcpStream::connect(("127.0.0.1", port)).await.expect("connected");
        socket.set_nodelay(true).expect("set");
        Postgres {
            socket,
            cancel_request: Vec::new(),
            error: String::new(),
            described: 0,
        }
    }

    /// Sends a startup message.
    pub async fn start(port: u16, database: &str) -> Postgres {
        let mut client = Postgres::open(port).await;
        client
            .send("", format!("\0\x03\0\0user\0me\0database\0{database}\0\0"))
            .await;
        client
    }

    pub async fn connect(port: u16, database: &str) -> Postgres {
        let mut client = Postgres::start(port, database).await;
        assert_eq!(client.replies().await, "[I]", "{}", client.error);
        client
    }

    pub async fn send(&mut self, kind: &str, body: impl AsRef<[u8]>) {
        let length = (body.as_ref().len() as u32 + 4).to_be_bytes();
        self.socket
            .write_all(&[kind.as_bytes(), &length, body.as_ref()].concat())
            .await
            .expect("sent");
    }

    async fn message(&mut self) -> std::io::Result<(u8, Vec<u8>)> {
        let kind = self.socket.read_u8().await?;
        let mut body = vec![0; self.socket.read_u32().await? as usize - 4];
        self.socket.read_exact(&mut body).await.map(|_| (kind, body))
    }

    /// Reads until the server is ready or closes. Returns the first value of each row, the command tags, the
    /// error codes and the transaction status.
    pub async fn replies(&mut self) -> String {
        let (mut replies, text) = (String::new(), |bytes: &[u8]| {
            String::from_utf8_lossy(bytes).into_owned()
        });
        loop {
            let message = tokio::time::timeout(Duration::from_secs(60), self.message()).await;
            let Ok((kind, body)) = message.expect("a reply in time") else {
                return replies + "closed";
            };
            match kind {
                b'Z' => return format!("{replies}[{}]", text(&body)),
                b'K' => self.cancel_request = [&80_877_102_u32.to_be_bytes(), &body[..]].concat(),
                b'D' => replies += &format!("{}; ", text(&body[6..]).split('\0').next().expect("a value")),
                b'C' => replies += &text(&body).replace('\0', "; "),
                b'T' => {
                    // The name ends with a zero byte. The table's id and the column's number follow it.
                    let oid = body[2..].iter().skip_while(|byte| **byte != 0).skip(7).take(4);
                    self.described = oid.fold(0, |oid, byte| oid << 8 | u32::from(*byte));
                }
                b's' => replies += "suspended; ",
                b'E' => {
                    self.error = text(&body);
                    replies += &format!("{:.5}; ", self.error.split_once("\0C").expect("a code").1);
                }
                _ => {}
            }
        }
    }

    pub async fn run(&mut self, sql: &str) -> String {
        self.send("Q", format!("{sql}\0")).await;
        self.replies().await
    }

    pub async fn check(&mut self, sql: &str, expected: &str) {
        assert_eq!(self.run(sql).await, expected, "{sql:.200}: {}", self.error);
    }

    /// Repeats a query until it has the expected replies.
    pub async fn until(&mut self, sql: &str, expected: &str) {
        let repeat = async {
            while self.run(sql).await != expected {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(60), repeat)
            .await
            .expect(sql);
    }

    /// Runs a query while cancel requests are sent to `port`.
    pub async fn run_cancelled(&mut self, sql: &str, port: u16) -> String {
        let (request, done) = (
            self.cancel_request.clone(),
            tokio_util::sync::CancellationToken::new(),
        );
        let cancel = async {
            while !done.is_cancelled() {
                let mut other = Postgres::open(port).await;
                other.send("", &request).await;
                assert_eq!(other.replies().await, "closed");
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        let run = async {
            let _ends_cancelling = done.drop_guard_ref();
            self.run(sql).await
        };
        tokio::join!(run, cancel).0
    }
}
