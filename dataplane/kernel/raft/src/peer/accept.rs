//! Accepts connections on the peer port.
//!
//! INVARIANT: silent connections neither lock out peers nor hold a file descriptor for long. HTTP/2 keepalive
//! starts only after the preface, so this module limits the time and the number of handshakes. Tested by
//! `silent_connections_do_not_lock_out_peers` and `a_connection_that_says_nothing_is_closed`.

use futures::future::AbortHandle;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, Stream, StreamExt, future, stream};
use orion_core::listener::{PAUSE, is_of_the_connection};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::net::TcpStream;
use tonic::transport::server::TcpIncoming;

/// How long a handshake may take.
const HANDSHAKE: Duration = Duration::from_secs(2);

/// Handshakes at a time. With more the oldest is given up.
const HANDSHAKES_MAX: usize = 256;

/// Yields the plaintext connections that send their first byte in time.
pub(super) fn in_the_clear(incoming: TcpIncoming) -> impl Stream<Item = io::Result<TcpStream>> {
    after_handshake(incoming, |stream| async move {
        stream.peek(&mut [0]).await.is_ok().then_some(stream)
    })
}

/// Yields the connections that complete `handshake` in time, and drops the others.
pub(super) fn after_handshake<T, F: Future<Output = Option<T>>>(
    incoming: TcpIncoming,
    handshake: impl Fn(TcpStream) -> F,
) -> impl Stream<Item = io::Result<T>> {
    let handshakes = with_pauses(incoming).map(move |accepted| {
        let begun = accepted.map(&handshake);
        async move {
            match begun {
                Ok(begun) => tokio::time::timeout(HANDSHAKE, begun).await.ok()?.map(Ok),
                Err(error) => Some(Err(error)),
            }
        }
    });
    newest(handshakes, HANDSHAKES_MAX).filter_map(future::ready)
}

/// Pauses after accept errors. Without free descriptors every attempt fails immediately, and tonic would spin
/// silently on Raft's thread.
fn with_pauses<T>(incoming: impl Stream<Item = io::Result<T>>) -> impl Stream<Item = io::Result<T>> {
    let mut has_failed = false;
    incoming.then(move |accepted| {
        let failure = accepted
            .as_ref()
            .err()
            .filter(|error| !is_of_the_connection(error));
        if let Some(error) = failure.filter(|_| !has_failed) {
            tracing::warn!(%error, "cannot accept peer connections; retrying");
        }
        has_failed = failure.is_some();
        async move {
            if has_failed {
                tokio::time::sleep(PAUSE).await;
            }
            accepted
        }
    })
}

/// Runs up to `most` futures concurrently and yields their results. At the limit, the oldest is cancelled.
fn newest<F: Future>(futures: impl Stream<Item = F>, most: usize) -> impl Stream<Item = F::Output> {
    let numbered = Box::pin(futures.enumerate().fuse());
    let state = (numbered, FuturesUnordered::new(), BTreeMap::new());
    stream::unfold(
        state,
        move |(mut numbered, mut running, mut handles)| async move {
            loop {
                tokio::select! {
                    Some((number, next)) = numbered.next() => {
                        if handles.len() >= most && let Some((_, oldest)) = handles.pop_first() {
                            AbortHandle::abort(&oldest);
                        }
                        let (next, handle) = future::abortable(next.map(move |done| (number, done)));
                        running.push(next);
                        handles.insert(number, handle);
                    }
                    Some(done) = running.next() => {
                        if let Ok((number, done)) = done {
                            handles.remove(&number);
                            return Some((done, (numbered, running, handles)));
                        }
                    }
                    else => return None,
                }
            }
        },
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::io::AsyncReadExt;

    #[tokio::test]
    async fn silent_connections_do_not_lock_out_peers() {
        let silent = (0..1000).map(|_| future::pending::<u32>().boxed());
        let all = silent.chain([future::ready(7).boxed()]);
        let mut done = Box::pin(newest(stream::iter(all).chain(stream::pending()), 3));
        assert_eq!(done.next().await, Some(7));
    }

    #[tokio::test(start_paused = true)]
    async fn a_port_without_descriptors_does_not_spin() {
        let lacking = || Err(io::Error::from(rustix::io::Errno::MFILE));
        let attempts = [
            lacking(),
            lacking(),
            Err(io::ErrorKind::ConnectionAborted.into()),
            Ok(()),
        ];
        let began = tokio::time::Instant::now();
        assert_eq!(with_pauses(stream::iter(attempts)).count().await, 4);
        assert_eq!(began.elapsed(), 2 * PAUSE);
    }

    #[tokio::test]
    async fn a_connection_that_says_nothing_is_closed() {
        let dir = tempfile::tempdir().expect("a folder");
        let (_peer, address, _stop) = crate::peer::testing::peer(1, dir.path(), None).await;
        let mut silent = TcpStream::connect(address).await.expect("it listens");
        let closed = tokio::time::timeout(10 * HANDSHAKE, silent.read_to_end(&mut Vec::new())).await;
        closed.expect("it is closed").expect("in order");
    }
}
