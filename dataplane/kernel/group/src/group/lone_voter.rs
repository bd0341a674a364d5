//! The only voter of a group leads only after it has compared its log with the archive.
//!
//! Its disk may be an old copy, as after the restore of a machine's snapshot. Among several voters, the others
//! would refuse it their votes. A lone voter elects itself, so the object store is its only witness. Until the
//! store has answered, it does not campaign, and its databases serve no request.

use super::handle::lags_behind;
use super::{Error, Group};
use std::sync::atomic::Ordering;

/// Whether the object store has told a starting member how far its group has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreCheck {
    /// It has, or there is nothing to compare.
    Done,
    /// It has not answered yet. A lone voter waits for [`Group::lead_alone`].
    Pending,
}

impl Group {
    /// Whether this member is the only voter, and does not know yet that its disk is current.
    pub fn awaits_store(&self) -> bool {
        self.awaits_store.load(Ordering::Acquire) && self.superseded().is_none()
    }

    /// Elects the only voter, unless its log lacks an entry before `committed_below`.
    pub async fn lead_alone(&self, committed_below: u64) -> Result<(), Error> {
        if lags_behind(self.metrics().last_log_index, committed_below) {
            return Err(Error::Behind);
        }
        self.elect_itself().await?;
        self.wait_until_serving().await?;
        self.awaits_store.store(false, Ordering::Release);
        Ok(())
    }

    /// The only voter need not wait for an election timeout, because no other leader can exist.
    pub(super) async fn elect_itself(&self) -> Result<(), Error> {
        self.raft.runtime_config().elect(true);
        let elected = self.raft.trigger().elect(false).await;
        elected.map_err(|error| Error::Stopped(error.to_string()))
    }
}
