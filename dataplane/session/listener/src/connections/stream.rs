//! A socket wrapper that reports reads, writes and flushes to the connection's [`Slot`].
//!
//! hyper flushes the socket only when it has nothing more to write. [`Stream`] uses this to detect the end of
//! a reply.
//!
//! A connection is closed if its reply was sent before the request body was fully read. Closing a socket with
//! unread or incoming bytes resets the connection, and the client may never see the reply. So the stream
//! discards the remaining input until the client closes too, for at most [`DROPPED_TIME`].

use super::slot::Slot;
use bytes::Bytes;
use orion_session::cohort;
use std::io::{self, IoSlice};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Sleep, sleep};

/// A reply up to this size is copied into one buffer, which is cheaper than a vectored write.
const SMALL_BYTES: usize = 2048;

/// How long a client may go on sending after its reply.
const DROPPED_TIME: Duration = Duration::from_secs(2);

/// Concatenates the slices in `small`, if they fit.
fn gather<'a>(slices: &[IoSlice<'_>], small: &'a mut [u8; SMALL_BYTES]) -> Option<&'a [u8]> {
    let mut bytes = 0;
    for slice in slices {
        small.get_mut(bytes..bytes + slice.len())?.copy_from_slice(slice);
        bytes += slice.len();
    }
    Some(&small[..bytes])
}

/// A socket whose bytes are counted.
pub(super) struct Stream<Io> {
    io: Io,
    slot: Arc<Slot>,
    /// Bytes that were read from the socket and put back.
    pub(super) unread: Bytes,
    /// The deadline for discarding input after the write side was shut down.
    dropping: Option<Pin<Box<Sleep>>>,
}

impl<Io> Stream<Io> {
    pub(super) fn new(io: Io, slot: Arc<Slot>) -> Stream<Io> {
        Stream {
            io,
            slot,
            unread: Bytes::new(),
            dropping: None,
        }
    }
}

impl<Io: AsyncRead + Unpin> AsyncRead for Stream<Io> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if !self.unread.is_empty() {
            let bytes = self.unread.len().min(buffer.remaining());
            buffer.put_slice(&self.unread.split_to(bytes));
            self.slot.read(bytes);
            return Poll::Ready(Ok(()));
        }
        let before = buffer.filled().len();
        let read = ready!(Pin::new(&mut self.io).poll_read(context, buffer));
        let bytes = buffer.filled().len() - before;
        // INVARIANT: hyper never drops a request between its stages. Otherwise a ROLLBACK whose client
        // disconnected early would leave the write lock held. The next read sees the end of the stream again.
        // Tested by `a_client_that_hangs_up_between_stages_is_answered_unless_the_request_waits`.
        if bytes == 0 && cohort::take_between_stages() {
            context.waker().wake_by_ref();
            return Poll::Pending;
        }
        read?;
        self.slot.read(bytes);
        Poll::Ready(Ok(()))
    }
}

impl<Io: AsyncWrite + Unpin> Stream<Io> {
    fn wrote(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        match written {
            Poll::Ready(Ok(bytes)) => self.slot.wrote(bytes),
            Poll::Ready(Err(_)) => {}
            Poll::Pending => self.slot.found_full(),
        }
        written
    }
}

impl<Io: AsyncRead + Unpin> Stream<Io> {
    /// Reads and drops what the client still sends, while it may.
    fn poll_drop(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let mut scratch = [0; 4096];
        while self.slot.may_send() {
            let time = self.dropping.get_or_insert_with(|| Box::pin(sleep(DROPPED_TIME)));
            if time.as_mut().poll(context).is_ready() {
                break;
            }
            let mut buffer = ReadBuf::new(&mut scratch);
            let read = ready!(Pin::new(&mut self.io).poll_read(context, &mut buffer));
            if read.is_err() || buffer.filled().is_empty() {
                break;
            }
        }
        Poll::Ready(())
    }
}

impl<Io: AsyncRead + AsyncWrite + Unpin> AsyncWrite for Stream<Io> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.io).poll_write(context, bytes);
        self.wrote(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let mut small = [0; SMALL_BYTES];
        let written = match gather(slices, &mut small) {
            Some(bytes) => Pin::new(&mut self.io).poll_write(context, bytes),
            None => Pin::new(&mut self.io).poll_write_vectored(context, slices),
        };
        self.wrote(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.io.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        ready!(Pin::new(&mut self.io).poll_flush(context))?;
        self.slot.flushed();
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.slot.begin_closing();
        if self.dropping.is_none() {
            ready!(Pin::new(&mut self.io).poll_shutdown(context))?;
        }
        self.poll_drop(context).map(Ok)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn small_pieces_are_written_together_and_large_ones_are_not() {
        let mut small = [0; SMALL_BYTES];
        let (head, body) = ([1; 100], [2; SMALL_BYTES - 100]);
        let together = gather(&[IoSlice::new(&head), IoSlice::new(&body)], &mut small);
        assert_eq!(together, Some(&[&head[..], &body[..]].concat()[..]));
        let more = [3];
        let slices = [IoSlice::new(&head), IoSlice::new(&body), IoSlice::new(&more)];
        assert_eq!(gather(&slices, &mut small), None);
        assert_eq!(gather(&[], &mut small), Some(&[][..]));
    }
}
