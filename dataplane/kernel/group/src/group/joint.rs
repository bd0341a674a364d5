//! A *joint commit* is one log entry that commits a prepared transaction in all its databases. It replaces
//! the decision in the object store if those are in one group. Since level 7.
//!
//! The state machine checks each of its commits alone, because a restore replays only one database. None can
//! be refused: the leader has seen each database prepared, only its queues can end that, and the entry counts
//! only in the term in which it looked.
//!
//! INVARIANT: no base gets a joint commit before the archive has it. A recovery starts from a base that is
//! ahead of the archive, and a move hands one over, while the other databases would roll back. Tested by
//! `a_transaction_within_a_group_is_not_split_by_a_flush`.

use super::{Catalog, Group, NotProposed, Outcome, Setting};
use orion_core::entry::{Commit, Images, Kind, Proposal};
use serde::{Deserialize, Serialize};

/// How often a wait for the archive checks that this member still leads.
const LOOK_AGAIN: std::time::Duration = std::time::Duration::from_millis(500);

/// The version of this setting is the index of the last joint commit.
#[derive(Serialize, Deserialize)]
struct LastJointCommit;

impl Setting for LastJointCommit {
    const KIND: &str = "_joint";
}

impl Catalog {
    pub(super) fn note_joint_commit(&self, index: u64) {
        self.apply_setting("", &LastJointCommit, index);
    }
}

impl Group {
    /// Proposes the commits of one transaction, which were built in `term`.
    pub fn propose_joint(
        &self,
        term: u64,
        commits: Vec<(Commit, Images)>,
        on_outcome: impl FnOnce(Outcome) + Send + 'static,
    ) -> Result<(), NotProposed> {
        let commands = commits
            .into_iter()
            .map(|(commit, images)| (Kind::Commit(commit), images));
        self.propose(Proposal::batch(commands, Some(term)), on_outcome)
    }

    /// Waits until what is applied now may be written to a base.
    ///
    /// INVARIANT: no page from a history that differs from the archive's reaches a base. Tested by
    /// `the_copy_that_archives_later_writes_into_no_base`.
    pub(crate) async fn wait_to_write_base(&self) -> Result<(), super::Error> {
        let last_joint = self.catalog.setting_version::<LastJointCommit>("");
        self.fencing.wait(self.applied_index().0).await;
        if last_joint > 0 && self.has_archive() {
            let mut archived = std::pin::pin!(self.wait_for_archived_index(last_joint));
            while tokio::time::timeout(LOOK_AGAIN, &mut archived).await.is_err() {
                self.check_leads()?;
            }
        }
        match self.retired() {
            Some(_) => Err(super::Error::NotLeader),
            None => Ok(()),
        }
    }
}
