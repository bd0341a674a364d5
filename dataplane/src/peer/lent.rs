//! A stream that is lent to a connection, and taken back without its help.
//!
//! hyper keeps a request's body for as long as the peer gives no room for it, also when nobody waits for the answer any more. openraft's
//! stream of appends holds a lock of its member's replication while it waits for entries: left with hyper, it keeps the next stream from
//! beginning, and the leader's log from getting shorter.
//!
//! INVARIANT: the stream is dropped with its [`Loan`], whether anybody polls it or not. Tested by `a_stream_that_nobody_polls_is_taken_back`.

use futures::{Stream, StreamExt, stream};
use parking_lot::Mutex;
use std::sync::Arc;
use std::task::{Poll, Waker};

/// Dropped, it drops the stream, and what was lent ends.
pub(super) struct Loan<S>(Arc<Mutex<Option<Lent<S>>>>);

struct Lent<S> {
    stream: S,
    /// Who polled last.
    waker: Waker,
}

/// What `stream` yields, for as long as the loan is kept.
pub(super) fn lend<S: Stream + Unpin>(stream: S) -> (impl Stream<Item = S::Item> + Unpin, Loan<S>) {
    let waker = Waker::noop().clone();
    let shared = Arc::new(Mutex::new(Some(Lent { stream, waker })));
    let loan = Loan(Arc::clone(&shared));
    let lent = stream::poll_fn(move |context| match &mut *shared.lock() {
        Some(lent) => {
            lent.waker.clone_from(context.waker());
            lent.stream.poll_next_unpin(context)
        }
        None => Poll::Ready(None),
    });
    (lent, loan)
}

impl<S> Drop for Loan<S> {
    fn drop(&mut self) {
        let lent = self.0.lock().take();
        if let Some(lent) = lent {
            lent.waker.wake();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::channel::mpsc::unbounded;

    #[tokio::test]
    async fn a_stream_that_nobody_polls_is_taken_back() {
        let (sender, stream) = unbounded();
        let (mut lent, loan) = lend(stream);
        sender.unbounded_send(1).expect("it is open");
        assert_eq!(lent.next().await, Some(1));
        drop(loan);
        assert!(sender.is_closed());
        assert_eq!(lent.next().await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn who_waits_for_it_hears_of_its_end() {
        let (mut lent, loan) = lend(stream::pending::<()>());
        let waits = tokio::spawn(async move { lent.next().await });
        tokio::task::yield_now().await;
        drop(loan);
        let ended = tokio::time::timeout(std::time::Duration::from_secs(1), waits).await;
        assert_eq!(ended.expect("it is woken").expect("no panic"), None);
    }
}
