//! Coalesces commit notices: appends without entries that only carry the commit index.
//!
//! openraft sends a notice to each member after every commit. For a client that writes sequentially, notices
//! and their responses are half of all messages. The next append carries the same index, so in a busy group
//! [`merged`] delays a notice briefly and drops it if an append follows. It does not delay notices that reads
//! on the member are waiting for.
//!
//! INVARIANT: only notices are dropped, and only in favor of a later append that starts at the same entry.
//! Entries are never delayed. Tested by `the_next_append_takes_the_place_of_a_notice` and
//! `a_notice_that_nothing_follows_is_sent`.

use crate::raft::Types;
use futures::{Stream, StreamExt, stream};
use openraft::raft::AppendEntriesRequest;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::{Instant, Sleep, sleep};

type Append = AppendEntriesRequest<Types>;

/// How long a notice waits. Timers round up to the next millisecond.
const HOLD: Duration = Duration::from_millis(1);

/// A group is busy while its commits are less than this apart.
const BUSY: Duration = Duration::from_millis(5);

/// Drops redundant notices from the appends for one member while that member tolerates delay (`is_patient`).
pub(super) fn merged<S>(appends: S, is_patient: Arc<AtomicBool>) -> impl Stream<Item = Append>
where
    S: Stream<Item = Append> + Unpin,
{
    let merger = Merger {
        appends: appends.peekable(),
        is_patient,
        last_notice: None,
        timer: Box::pin(sleep(HOLD)),
    };
    stream::unfold(merger, |mut merger| async {
        Some((merger.next().await?, merger))
    })
}

struct Merger<S: Stream> {
    appends: stream::Peekable<S>,
    is_patient: Arc<AtomicBool>,
    last_notice: Option<Instant>,
    /// Reused for all notices, because resetting a timer is cheaper than creating one.
    timer: Pin<Box<Sleep>>,
}

impl<S: Stream<Item = Append> + Unpin> Merger<S> {
    async fn next(&mut self) -> Option<Append> {
        let mut append = self.appends.next().await?;
        if !append.entries.is_empty() {
            return Some(append);
        }
        let now = Instant::now();
        let is_busy = self
            .last_notice
            .replace(now)
            .is_some_and(|last| now - last < BUSY);
        if !is_busy || !self.is_patient.load(Ordering::Relaxed) {
            return Some(append);
        }
        self.timer.as_mut().reset(now + HOLD);
        while append.entries.is_empty() {
            let place = append.prev_log_id;
            let later = Pin::new(&mut self.appends).next_if(move |later| later.prev_log_id == place);
            let later = tokio::select! {
                biased;
                later = later => later,
                () = &mut self.timer => None,
            };
            let Some(later) = later else { break };
            append = later;
        }
        Some(append)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::raft::{Entry, LogId, Vote};
    use futures::FutureExt;
    use futures::channel::mpsc::{UnboundedSender, unbounded};
    use futures::stream::BoxStream;
    use openraft::entry::RaftEntry;

    /// The entry before, the number of entries, and what is committed.
    type Said = (u64, u64, u64);

    struct Wire {
        raft: UnboundedSender<Append>,
        sent: BoxStream<'static, Said>,
        is_patient: Arc<AtomicBool>,
    }

    impl Wire {
        /// A stream to a member that tolerates delay, just after a commit.
        fn busy() -> Wire {
            let (raft, appends) = unbounded();
            let is_patient = Arc::new(AtomicBool::new(true));
            let index = |id: Option<LogId>| id.map_or(0, |id| id.index);
            let sent = merged(appends, Arc::clone(&is_patient)).map(move |append| {
                (
                    index(append.prev_log_id),
                    append.entries.len() as u64,
                    index(append.leader_commit),
                )
            });
            let mut wire = Wire {
                raft,
                sent: sent.boxed(),
                is_patient,
            };
            assert_eq!(wire.offer((5, 0, 1)), Some((5, 0, 1)));
            wire
        }

        /// What is sent at once.
        fn offer(&mut self, (before, entries, committed): Said) -> Option<Said> {
            let vote = Vote::new_committed(1, 1);
            let id = |index| LogId::new(vote.leader_id, index);
            let append = Append {
                vote,
                prev_log_id: Some(id(before)),
                entries: (1..=entries).map(|n| Entry::new_blank(id(before + n))).collect(),
                leader_commit: Some(id(committed)),
            };
            self.raft.unbounded_send(append).expect("it is open");
            self.sent.next().now_or_never().flatten()
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_next_append_takes_the_place_of_a_notice() {
        let mut wire = Wire::busy();
        assert_eq!(wire.offer((5, 0, 4)), None);
        assert_eq!(wire.offer((5, 0, 5)), None);
        assert_eq!(wire.offer((5, 2, 5)), Some((5, 2, 5)));
        assert_eq!(wire.offer((7, 0, 6)), None);
        assert_eq!(wire.offer((3, 1, 6)), Some((7, 0, 6)), "it begins elsewhere");
        assert_eq!(wire.sent.next().await, Some((3, 1, 6)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_notice_that_nothing_follows_is_sent() {
        let (mut wire, began) = (Wire::busy(), Instant::now());
        assert_eq!(wire.offer((5, 0, 4)), None);
        assert_eq!(wire.sent.next().await, Some((5, 0, 4)));
        assert!(began.elapsed() <= 2 * HOLD);
        assert_eq!(wire.offer((5, 0, 5)), None);
        wire.raft.close_channel();
        assert_eq!(
            wire.sent.collect::<Vec<_>>().now_or_never(),
            Some(vec![(5, 0, 5)])
        );
    }

    #[tokio::test(start_paused = true)]
    async fn no_notice_waits_in_a_quiet_group_or_where_reads_wait_for_it() {
        let mut wire = Wire::busy();
        tokio::time::advance(BUSY).await;
        assert_eq!(wire.offer((5, 0, 4)), Some((5, 0, 4)));
        wire.is_patient.store(false, Ordering::Relaxed);
        assert_eq!(wire.offer((5, 0, 5)), Some((5, 0, 5)));
    }
}
