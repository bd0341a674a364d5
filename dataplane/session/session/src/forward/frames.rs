//! The frames of a *relay stream*, on which one event loop sends small requests to another group.
//!
//! The stream is an upgraded connection to that group's client port. Requests and replies that are ready
//! together share a system call, and replies come in any order. The stream grants no right: each request is
//! authorized as if it had a connection of its own. `stream` is the sending end, and `orion-listener` has the
//! other.
//!
//! ```text
//! frame   kind u8 · id of the request u32 · length of the payload u32 · payload
//! ```
//!
//! Numbers are little-endian. Requests and the heads of replies are the text of HTTP/1.1. Any other format
//! needs another [`PROTOCOL`].

use bytes::{Buf, Bytes, BytesMut};
use parking_lot::Mutex;
use std::io;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Notify;

/// The path of the `GET` request that opens a stream.
pub const PATH: &str = "/_orion/v1/relay";

/// The value of its `Upgrade` header.
pub const PROTOCOL: &str = "orion-relay/1";

/// LIMIT: the body bytes in one frame of a reply.
pub const CHUNK_BYTES: usize = 64 << 10;

/// LIMIT: the frames after a reply's first that may be sent without a [`Kind::Credit`].
pub const WINDOW: usize = 8;

/// LIMIT: a frame's payload.
const PAYLOAD_BYTES_MAX: usize = 2 * CHUNK_BYTES;

const HEADER_BYTES: usize = 9;

/// The free space of the input buffer before a read.
const READ_BYTES: usize = 16 << 10;

/// An outbox with more bytes than this is full.
const QUEUED_BYTES_MAX: usize = 256 << 10;

/// What a frame means. The first four go to the other group, and the others come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A whole `POST` request with its `Content-Length`.
    Request = 1,
    /// The client of the request has left.
    Cancel,
    /// The client has taken one frame of the reply.
    Credit,
    /// Asks for a sign of life.
    Ping,
    /// A part of a reply. The first one starts with the head.
    Part,
    /// The same for the last part.
    Last,
    /// The reply has broken off, so the request may have been applied.
    Failed,
    /// The request has not run, and may be sent on a connection of its own.
    Refused,
    /// The answer to a ping.
    Pong,
    /// The server is stopping, and refuses all further requests.
    Closing,
}

const KINDS: [Kind; 10] = [
    Kind::Request,
    Kind::Cancel,
    Kind::Credit,
    Kind::Ping,
    Kind::Part,
    Kind::Last,
    Kind::Failed,
    Kind::Refused,
    Kind::Pong,
    Kind::Closing,
];

/// One message of a stream.
#[derive(Debug)]
pub struct Frame {
    /// What it means.
    pub kind: Kind,
    /// The request that it belongs to, or 0.
    pub id: u32,
    /// It shares the stream's input buffer.
    pub payload: Bytes,
}

impl Frame {
    /// Reads the next frame. The end of the stream is an error.
    pub async fn read(io: &mut (impl AsyncRead + Unpin), input: &mut BytesMut) -> io::Result<Frame> {
        loop {
            if let Some(frame) = Frame::take(input)? {
                return Ok(frame);
            }
            if input.capacity() - input.len() < READ_BYTES / 4 {
                input.reserve(READ_BYTES);
            }
            if io.read_buf(input).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
    }

    fn take(input: &mut BytesMut) -> io::Result<Option<Frame>> {
        let Some(mut header) = input.get(..HEADER_BYTES) else {
            return Ok(None);
        };
        let number = header.get_u8();
        let id = header.get_u32_le();
        let length = header.get_u32_le() as usize;
        let kind = KINDS.into_iter().find(|kind| *kind as u8 == number);
        let Some(kind) = kind.filter(|_| length <= PAYLOAD_BYTES_MAX) else {
            let message = format!("{PROTOCOL} has no frame of kind {number} with {length} bytes");
            return Err(io::Error::new(io::ErrorKind::InvalidData, message));
        };
        if input.len() < HEADER_BYTES + length {
            input.reserve(HEADER_BYTES + length - input.len());
            return Ok(None);
        }
        input.advance(HEADER_BYTES);
        let payload = input.split_to(length).freeze();
        Ok(Some(Frame { kind, id, payload }))
    }
}

/// The frames that wait to be written.
#[derive(Debug, Default)]
pub struct Outbox {
    queued: Mutex<Vec<u8>>,
    filled: Notify,
    emptied: Notify,
    is_writing: AtomicBool,
}

impl Outbox {
    /// Queues a frame whose payload `write` appends.
    pub fn push(&self, kind: Kind, id: u32, write: impl FnOnce(&mut Vec<u8>)) {
        let mut queued = self.queued.lock();
        let start = queued.len();
        queued.push(kind as u8);
        queued.extend_from_slice(&id.to_le_bytes());
        queued.extend_from_slice(&[0; 4]);
        write(&mut queued);
        let payload = start + HEADER_BYTES;
        let length = (queued.len() - payload) as u32;
        queued[payload - 4..payload].copy_from_slice(&length.to_le_bytes());
        drop(queued);
        if start == 0 {
            self.wake();
        }
    }

    /// Queues a frame without a payload.
    pub fn signal(&self, kind: Kind, id: u32) {
        self.push(kind, id, |_| {});
    }

    /// Wakes the task that writes.
    pub fn wake(&self) {
        self.filled.notify_one();
    }

    /// Whether the other end takes less than is queued.
    pub fn is_full(&self) -> bool {
        self.queued.lock().len() > QUEUED_BYTES_MAX
    }

    /// Waits until the outbox is not full.
    pub async fn has_room(&self) {
        while self.is_full() {
            let emptied = self.emptied.notified();
            if self.is_full() {
                emptied.await;
            }
        }
    }

    /// Whether a write waits for the socket.
    pub fn is_writing(&self) -> bool {
        self.is_writing.load(Relaxed)
    }

    /// Whether all frames were written.
    pub fn is_empty(&self) -> bool {
        !self.is_writing() && self.queued.lock().is_empty()
    }

    /// Writes the frames until the socket fails.
    pub async fn write_to(&self, io: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        let mut taken = Vec::new();
        loop {
            self.filled.notified().await;
            // The other tasks that are ready add their frames first.
            crate::cohort::go_to_back().await;
            self.is_writing.store(true, Relaxed);
            std::mem::swap(&mut taken, &mut self.queued.lock());
            self.emptied.notify_waiters();
            io.write_all(&taken).await?;
            io.flush().await?;
            self.is_writing.store(false, Relaxed);
            taken.clear();
            taken.shrink_to(QUEUED_BYTES_MAX);
        }
    }
}
