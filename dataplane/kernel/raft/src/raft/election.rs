//! Gives an election time to finish on slow disks.
//!
//! An election takes four sequential flushes: the candidate's vote, a voter's vote, and each one's record of
//! the winner. Raft does nothing else meanwhile, so on a slow disk the election timer expires and each
//! election is preempted by the next. This violates Raft's liveness condition, broadcast time ≪ election
//! timeout (Ongaro, "Consensus: bridging theory and practice", 3.9).
//!
//! [`Election`] keeps a member out of pre-votes while it writes a vote, and afterwards for a few times the
//! duration of that write. If an election needs a slow disk, every majority includes one, and that member
//! holds back the next election. A majority of fast members does not have to wait.
//!
//! Doubling the election timeout instead would need several failed elections to reach a sufficient value.
//!
//! INVARIANT: this only withholds pre-votes, as a lost message would, so it cannot affect safety. Tested by
//! `voters_with_slow_disks_elect_a_leader` and `a_slow_disk_that_is_not_needed_delays_no_election`.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// The wait as a multiple of the member's own write time. It covers another voter's write, the winner's
/// write, and one flush ahead of them.
const WRITES: u32 = 3;

/// LIMIT: the maximum wait. The disk may have stalled only once, and the candidate may be gone.
pub(crate) const ELECTION_WAIT_MAX: Duration = Duration::from_secs(5);

/// One member's part in the elections of one group.
#[derive(Debug, Default)]
pub struct Election(Mutex<Stage>);

#[derive(Clone, Copy, Debug, Default)]
enum Stage {
    #[default]
    Over,
    Writing,
    Waiting {
        since: Instant,
        time: Duration,
    },
}

impl Election {
    /// Awaits `write`, which makes a vote durable. Raft runs one at a time and cancels it only on shutdown.
    pub async fn write_vote<T>(&self, write: impl Future<Output = T>) -> T {
        let began = Instant::now();
        *self.0.lock() = Stage::Writing;
        let written = write.await;
        let since = Instant::now();
        let time = ((since - began) * WRITES).min(ELECTION_WAIT_MAX);
        *self.0.lock() = Stage::Waiting { since, time };
        written
    }

    /// Ends the wait after an accepted heartbeat, so that Raft's own timer takes over. A heartbeat that
    /// `arrived` before the write finished does not count, because its timer has already expired.
    pub fn note_leader(&self, arrived: Instant) {
        let mut stage = self.0.lock();
        if matches!(*stage, Stage::Waiting { since, .. } if since <= arrived) {
            *stage = Stage::Over;
        }
    }

    /// While this is true, the member neither requests nor grants pre-votes.
    pub fn is_in_progress(&self) -> bool {
        match *self.0.lock() {
            Stage::Over => false,
            Stage::Writing => true,
            Stage::Waiting { since, time } => since.elapsed() < time,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const MS: Duration = Duration::from_millis(1);

    #[tokio::test(start_paused = true)]
    async fn the_election_wait_scales_with_the_vote_write_and_has_a_limit() {
        let election = Election::default();
        for (takes, waits) in [
            (MS, 3 * MS),
            (500 * MS, 1500 * MS),
            (60_000 * MS, ELECTION_WAIT_MAX),
        ] {
            let write = async {
                advance(takes).await;
                election.is_in_progress()
            };
            assert!(election.write_vote(write).await);
            advance(waits - MS).await;
            assert!(election.is_in_progress());
            advance(MS).await;
            assert!(!election.is_in_progress());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_heartbeat_after_the_write_ends_the_wait() {
        let (election, before) = (Election::default(), Instant::now());
        election.write_vote(advance(500 * MS)).await;
        election.note_leader(before);
        assert!(election.is_in_progress());
        election.note_leader(Instant::now());
        assert!(!election.is_in_progress());
    }
}
