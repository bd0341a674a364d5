//! Drives a request stream on its own task, so that a stalled connection cannot suspend it.
//!
//! hyper polls a request body only while the peer grants flow-control credit, and keeps the body even after
//! the caller is gone. openraft's append stream holds a lock while it reads the log. If hyper left it
//! suspended there, it would block the next purge and with it all of Raft, so one stalled member would stop
//! the group.
//!
//! INVARIANT: an item that the stream has started is completed, and the stream is dropped with its guard,
//! whether or not the consumer polls. Tested by `a_started_read_finishes_without_being_polled` and
//! `an_unpolled_stream_is_taken_back`.

use crate::raft::Types;
use futures::{Stream, StreamExt, stream};
use openraft::type_config::TypeConfigExt;
use tokio::sync::mpsc;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Yields the items of `stream`, reading one ahead, until the returned guard is dropped.
pub(super) fn lend<S>(mut stream: S) -> (impl Stream<Item = S::Item> + Unpin, DropGuard)
where
    S: Stream<Item: Send> + Send + Unpin + 'static,
{
    let (sender, mut receiver) = mpsc::channel(1);
    let loan = CancellationToken::new();
    // Spawn it as one of Raft's tasks, so that a proposer can run it inline.
    drop(Types::spawn(loan.clone().run_until_cancelled_owned(async move {
        while let Ok(room) = sender.reserve().await
            && let Some(item) = stream.next().await
        {
            room.send(item);
        }
    })));
    let lent = stream::poll_fn(move |context| receiver.poll_recv(context));
    (lent, loan.drop_guard())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;
    use tokio::sync::{Mutex, oneshot};
    use tokio::time::timeout;

    const TIMEOUT: Duration = Duration::from_secs(1);

    #[tokio::test(start_paused = true)]
    async fn a_started_read_finishes_without_being_polled() {
        let reader = std::sync::Arc::new(Mutex::new(()));
        let (reads, (disk, read)) = (reader.clone().lock_owned().await, oneshot::channel());
        let (mut lent, _loan) = lend(Box::pin(stream::once(async move {
            let _reads = reads;
            read.await
        })));
        assert!(futures::poll!(lent.next()).is_pending());
        disk.send(7).expect("it waits");
        drop(timeout(TIMEOUT, reader.lock()).await.expect("it is free"));
        assert_eq!(lent.next().await, Some(Ok(7)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_waiting_reader_is_woken_when_the_stream_is_taken_back() {
        let (mut lent, loan) = lend(stream::pending::<()>());
        let waits = tokio::spawn(async move { lent.next().await });
        tokio::task::yield_now().await;
        drop(loan);
        let ended = timeout(TIMEOUT, waits).await;
        assert_eq!(ended.expect("it is woken").expect("no panic"), None);
    }

    #[tokio::test(start_paused = true)]
    async fn an_unpolled_stream_is_taken_back() {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let (mut lent, loan) = lend(stream::poll_fn(move |context| receiver.poll_recv(context)));
        sender.send(1).expect("it is open");
        assert_eq!(lent.next().await, Some(1));
        drop(loan);
        timeout(TIMEOUT, sender.closed()).await.expect("it is dropped");
        assert_eq!(lent.next().await, None);
    }
}
