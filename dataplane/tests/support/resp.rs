//! A Redis client that shows replies exactly as they arrive. It shares no code with the server.

use std::fmt;
use std::time::Duration;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;

const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Redis(pub BufReader<TcpStream>);

/// A reply. It is displayed like `+OK`, `:1`, `text`, `$-1` or `*[a b]`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Frame {
    Line(String),
    Bulk(Vec<u8>),
    Aggregate(char, Vec<Frame>),
    Closed,
}

pub fn encode(words: &[impl AsRef<[u8]>]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", words.len()).into_bytes();
    for word in words.iter().map(AsRef::as_ref) {
        bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
    bytes
}

impl Redis {
    pub async fn connect(port: u16) -> Redis {
        Redis(BufReader::new(
            TcpStream::connect(("127.0.0.1", port)).await.expect("it listens"),
        ))
    }

    pub async fn write(&mut self, bytes: &[u8]) {
        let written = tokio::time::timeout(TIMEOUT, self.0.write_all(bytes)).await;
        written.expect("the server reads").expect("written");
    }

    /// Sends commands, which semicolons separate, in one write.
    pub async fn send(&mut self, commands: &str) {
        let encoded = commands
            .split(';')
            .map(|command| encode(&Vec::from_iter(command.split_whitespace())));
        self.write(&Vec::from_iter(encoded).concat()).await;
    }

    pub async fn read(&mut self) -> Frame {
        let mut line = Vec::new();
        let read = tokio::time::timeout(TIMEOUT, self.0.read_until(b'\n', &mut line)).await;
        if !matches!(read.expect("a reply"), Ok(1..)) {
            return Frame::Closed;
        }
        // An error of Redis may quote a key that is not UTF-8.
        let line = String::from_utf8_lossy(&line);
        let line = line.strip_suffix("\r\n").expect("a whole line");
        match (char::from(line.as_bytes()[0]), line[1..].parse::<usize>()) {
            ('$', Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.read_exact(&mut bytes).await.expect("a whole string");
                assert_eq!(bytes.split_off(length), b"\r\n");
                Frame::Bulk(bytes)
            }
            (kind @ ('*' | '~' | '>' | '%'), Ok(count)) => {
                let mut items = Vec::new();
                for _ in 0..if kind == '%' { 2 * count } else { count } {
                    items.push(Box::pin(self.read()).await);
                }
                Frame::Aggregate(kind, items)
            }
            _ => Frame::Line(line.to_owned()),
        }
    }

    /// Reads replies, and separates them with semicolons. Of an error, only the code is kept.
    pub async fn replies(&mut self, count: usize) -> String {
        let mut replies = Vec::new();
        for _ in 0..count {
            replies.push(self.read().await.without_messages().to_string());
        }
        replies.join("; ")
    }

    pub async fn run(&mut self, commands: &str) -> String {
        self.send(commands).await;
        self.replies(commands.split(';').count()).await
    }

    pub async fn check(&mut self, commands: &str, expected: &str) {
        assert_eq!(self.run(commands).await, expected, "{commands:.300}");
    }

    /// Runs a script, which may have spaces and semicolons.
    pub async fn eval(&mut self, script: &str, arguments: &str) -> String {
        let words = ["EVAL", script].into_iter().chain(arguments.split(' '));
        self.write(&encode(&Vec::from_iter(words))).await;
        self.replies(1).await
    }

    /// Repeats commands until they have the expected replies.
    pub async fn until(&mut self, commands: &str, expected: &str) {
        let repeat = async {
            while self.run(commands).await != expected {
                tokio::time::sleep(Duration::from_millis(10)).await;
            }
        };
        tokio::time::timeout(TIMEOUT, repeat).await.expect(commands);
    }

    /// Expects an error that contains `words`, and then the end of the connection.
    pub async fn ends_with(&mut self, words: &str) {
        let last = self.read().await.to_string();
        assert!(last.starts_with('-') && last.contains(words), "{words}: {last}");
        assert_eq!(self.read().await, Frame::Closed);
    }
}

impl Frame {
    pub fn items(&mut self) -> &mut [Frame] {
        match self {
            Frame::Aggregate(_, items) => items,
            _ => &mut [],
        }
    }

    pub fn without_messages(self) -> Frame {
        match self {
            Frame::Line(line) => Frame::Line(line.split(' ').take(1).collect()),
            Frame::Aggregate(kind, items) => {
                Frame::Aggregate(kind, items.into_iter().map(Frame::without_messages).collect())
            }
            other => other,
        }
    }
}

impl fmt::Display for Frame {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Frame::Line(line) => f.write_str(line),
            Frame::Bulk(bytes) => write!(f, "{}", bytes.escape_ascii()),
            Frame::Aggregate(kind, items) => write!(
                f,
                "{kind}[{}]",
                Vec::from_iter(items.iter().map(Frame::to_string)).join(" ")
            ),
            Frame::Closed => f.write_str("closed"),
        }
    }
}
