//! Time for an election to finish on slow disks.
//!
//! An election is four flushes in a row: the candidate's vote, a voter's, and each one's note of who won. Raft does nothing else meanwhile,
//! so on a slow disk its election timer runs out, and the next election overtakes the one that is under way, for ever. Raft's condition
//! for liveness, broadcast time ≪ election time-out (Ongaro, "Consensus: bridging theory and practice", 3.9), does not hold there.
//!
//! So a member that writes a vote stays out of pre-votes, and after that for a few times as long as the write took. Where an election needs a slow disk
//! every majority has one, and so a member that holds the next election back. Where a majority is quick it need not wait for the others.
//!
//! INVARIANT: this only withholds pre-votes, as a lost message would: it has no part in safety. Tested by `voters_with_slow_disks_elect_a_leader`
//! and `a_slow_disk_that_is_not_needed_delays_no_election`.

use parking_lot::Mutex;
use std::time::Duration;
use tokio::time::Instant;

/// What a member may have to wait for, in times of its own write: another voter's and the winner's, and a flush that one of them is behind.
const WRITES: u32 = 3;

/// LIMIT: it waits no longer: its disk may have stood still once, and the candidate be gone.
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
    /// Waits for `write`, which makes a vote durable. Raft has one at a time, and gives it up only when it stops.
    pub async fn write_vote<T>(&self, write: impl Future<Output = T>) -> T {
        let began = Instant::now();
        *self.0.lock() = Stage::Writing;
        let written = write.await;
        let since = Instant::now();
        let time = ((since - began) * WRITES).min(ELECTION_WAIT_MAX);
        *self.0.lock() = Stage::Waiting { since, time };
        written
    }

    /// A leader's heartbeat that `arrived` then was accepted, and Raft's own timer takes over. Not one that waited for the write: by that
    /// one the timer has run out.
    pub fn note_leader(&self, arrived: Instant) {
        let mut stage = self.0.lock();
        if matches!(*stage, Stage::Waiting { since, .. } if since <= arrived) {
            *stage = Stage::Over;
        }
    }

    /// While it is, this member neither asks for a pre-vote nor grants one.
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
    async fn the_wait_goes_by_the_write_and_has_a_limit() {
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
