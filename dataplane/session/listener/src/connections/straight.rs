//! The *straight path* serves [simple](super::simple) requests without hyper. A repeated head is not parsed,
//! and the usual reply needs neither a map of headers nor a boxed body.
//!
//! Every request of a connection starts here. [`Straight::serve`] returns at the first one that is not
//! simple, and leaves its bytes unread.

use super::served::Routes;
use super::simple::Head;
use super::slot::{Phase, Slot};
use axum::body::{Body, HttpBody};
use bytes::{Buf, Bytes, BytesMut};
use http::{Response, header};
use http_body_util::BodyExt;
use std::future::poll_fn;
use std::io::{self, Write};
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::task::{Poll, ready};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

/// The size of the input buffer. A longer request goes to hyper.
const INPUT_BYTES: usize = 8 << 10;

/// A reply up to this size is copied behind its head, which is cheaper than a vectored write.
const COPIED_BYTES_MAX: usize = 4 << 10;

/// The head of an [`Answered::Json`], up to the headers that all replies have.
pub(super) const JSON_HEAD: &[u8] = b"HTTP/1.1 200 OK\r\ncontent-type: application/json\r\n";

/// The reply to a simple request.
pub enum Answered {
    /// The status 200 with this short JSON text.
    Json(Vec<u8>),
    /// Any reply that can have a body.
    Other(Response<Body>),
}

/// Why the straight path has stopped.
pub(super) enum Stop {
    /// The connection has closed.
    Closed,
    /// hyper must take the next request.
    Unusual,
}

/// The buffers of one connection.
#[derive(Default)]
pub(super) struct Straight {
    pub(super) input: BytesMut,
    last_head: Option<Arc<Head>>,
    output: Output,
}

#[derive(Default)]
struct Output {
    buffer: Vec<u8>,
    /// A Unix time in seconds, and its `Date` line.
    date: (u64, String),
}

impl Straight {
    /// Serves requests whose heads have at most `head_bytes`. This is cancel-safe between two requests.
    pub(super) async fn serve<Io: AsyncRead + AsyncWrite + Unpin>(
        &mut self,
        io: &mut Io,
        routes: &impl Routes,
        slot: &Slot,
        head_bytes: usize,
    ) -> io::Result<Stop> {
        let Straight {
            input,
            last_head,
            output,
        } = self;
        loop {
            if input.is_empty() && read(io, input).await? == 0 {
                return Ok(Stop::Closed);
            }
            let place = Head::recognize(last_head, input).filter(|body| body.start <= head_bytes);
            let head = last_head.as_ref().filter(|head| routes.is_simple(&head.parts));
            let Some((head, place)) = head.zip(place) else {
                return Ok(Stop::Unusual);
            };
            let body = Bytes::copy_from_slice(&input[place.clone()]);
            input.advance(place.end);
            slot.begin_request(false);
            let answered = {
                let answering = pin!(routes.answer_simple(&head.parts, body));
                unless_closed(answering, io, input).await?
            };
            slot.enter(Phase::Reply);
            let mut is_last = slot.is_draining() || slot.is_last();
            match answered {
                Answered::Json(text) => {
                    output.buffer.extend_from_slice(JSON_HEAD);
                    output.end_head(Some(text.len() as u64), is_last.then_some(CLOSE));
                    output.write(io, &text).await?;
                }
                Answered::Other(response) => {
                    is_last |= response
                        .headers()
                        .get(header::CONNECTION)
                        .is_some_and(|value| value == "close");
                    output
                        .write_response(io, response, is_last.then_some(CLOSE))
                        .await?;
                }
            }
            io.write_all(&output.buffer).await?;
            output.buffer.clear();
            slot.end_reply();
            io.flush().await?;
            if is_last {
                return io.shutdown().await.map(|()| Stop::Closed);
            }
        }
    }
}

const CLOSE: &str = "connection: close\r\n";

fn read<'a, Io: AsyncRead + Unpin>(
    io: &'a mut Io,
    input: &'a mut BytesMut,
) -> impl Future<Output = io::Result<usize>> + 'a {
    input.reserve(INPUT_BYTES);
    io.read_buf(input)
}

/// Cancels a request when its client disconnects, unless a further request has arrived.
fn unless_closed<'a, Io: AsyncRead + Unpin>(
    mut answering: Pin<&'a mut impl Future<Output = Answered>>,
    io: &'a mut Io,
    input: &'a mut BytesMut,
) -> impl Future<Output = io::Result<Answered>> + 'a {
    poll_fn(move |context| {
        if let Poll::Ready(answered) = answering.as_mut().poll(context) {
            return Poll::Ready(Ok(answered));
        }
        if input.is_empty() && ready!(pin!(read(io, input)).poll(context))? == 0 {
            return Poll::Ready(Err(io::ErrorKind::UnexpectedEof.into()));
        }
        Poll::Pending
    })
}

/// Appends the status line and the headers of `response`, without those of the connection and the length.
/// Returns the length, if it is known.
pub(super) fn begin_head(buffer: &mut Vec<u8>, response: &Response<Body>) -> Option<u64> {
    let status = response.status();
    let reason = status.canonical_reason().unwrap_or_default();
    for piece in ["HTTP/1.1 ", status.as_str(), " ", reason, "\r\n"] {
        buffer.extend_from_slice(piece.as_bytes());
    }
    let mut length = response.body().size_hint().exact();
    for (name, value) in response.headers() {
        match *name {
            header::CONTENT_LENGTH => length = length.or_else(|| value.to_str().ok()?.parse().ok()),
            header::CONNECTION | header::DATE | header::TRANSFER_ENCODING => {}
            _ => {
                for piece in [name.as_str().as_bytes(), b": ", value.as_bytes(), b"\r\n"] {
                    buffer.extend_from_slice(piece);
                }
            }
        }
    }
    length
}

pub(super) fn write_length(buffer: &mut Vec<u8>, length: u64) {
    for piece in ["content-length: ", itoa::Buffer::new().format(length), "\r\n"] {
        buffer.extend_from_slice(piece.as_bytes());
    }
}

impl Output {
    /// Appends the headers that all replies have, and a further `line`.
    fn end_head(&mut self, length: Option<u64>, line: Option<&str>) {
        match length {
            Some(length) => write_length(&mut self.buffer, length),
            None => self.buffer.extend_from_slice(b"transfer-encoding: chunked\r\n"),
        }
        let now = SystemTime::now()
            .duration_since(UNIX_EPOCH)
            .unwrap_or_default()
            .as_secs();
        if self.date.0 != now {
            let date = httpdate::HttpDate::from(UNIX_EPOCH + Duration::from_secs(now));
            self.date = (now, format!("date: {date}\r\n"));
        }
        for piece in [&self.date.1, line.unwrap_or_default(), "\r\n"] {
            self.buffer.extend_from_slice(piece.as_bytes());
        }
    }

    /// Buffers a few bytes, or sends the buffer and `bytes`.
    async fn write(&mut self, io: &mut (impl AsyncWrite + Unpin), bytes: &[u8]) -> io::Result<()> {
        if self.buffer.len() + bytes.len() <= COPIED_BYTES_MAX {
            self.buffer.extend_from_slice(bytes);
        } else {
            io.write_all_buf(&mut Buf::chain(&self.buffer[..], bytes)).await?;
            self.buffer.clear();
        }
        Ok(())
    }

    /// A body that fails or lacks its stated length ends the connection, so that the client notices.
    async fn write_response(
        &mut self,
        io: &mut (impl AsyncWrite + Unpin),
        response: Response<Body>,
        line: Option<&str>,
    ) -> io::Result<()> {
        let length = begin_head(&mut self.buffer, &response);
        self.end_head(length, line);
        let mut body = response.into_body();
        let mut left = length;
        while let Some(frame) = body.frame().await {
            let bytes = frame.map_err(io::Error::other)?.into_data().unwrap_or_default();
            match &mut left {
                Some(left) => {
                    *left = left
                        .checked_sub(bytes.len() as u64)
                        .ok_or(io::ErrorKind::InvalidData)?;
                    self.write(io, &bytes).await?;
                }
                None if bytes.is_empty() => {}
                None => {
                    write!(self.buffer, "{:x}\r\n", bytes.len())?;
                    self.write(io, &bytes).await?;
                    self.buffer.extend_from_slice(b"\r\n");
                }
            }
        }
        match left {
            None => self.buffer.extend_from_slice(b"0\r\n\r\n"),
            Some(0) => {}
            Some(_) => return Err(io::ErrorKind::UnexpectedEof.into()),
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
