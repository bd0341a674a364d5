//! What a rollout keeps in the object store, below `rollouts/fleets/<fleet>` or `rollouts/groups/<home
//! group>`. Since level 7.
//!
//! ```text
//! index                       an Index, which is replaced conditionally
//! <id>/request                the StartRollout
//! <id>/title                  a Title
//! <id>/progress/<group>       a Progress, which that group's leader overwrites
//! <id>/report/<group>/<n>     a Chunk, which is written once
//! <id>/result                 the Rollout, once it has ended
//! ```

use orion_api::admin::{FindingGroup, LongestLock, RolloutCounts, RolloutEntry, RolloutPlan};
use orion_api::{DatabaseId, Epoch, GroupName, RolloutName, Version};
use orion_group::group::Setting;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

pub(super) const INDEX: &str = "index";

/// All rollouts of a server or a fleet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Index {
    /// The oldest first.
    pub rollouts: Vec<Record>,
    /// The rollouts whose objects are still to be deleted.
    pub expired: Vec<Uuid>,
}

impl Index {
    pub fn with_id(&mut self, id: Uuid) -> Option<&mut Record> {
        self.rollouts.iter_mut().find(|record| record.id == id)
    }

    pub fn expire(&mut self, id: Uuid) {
        let removed = self.rollouts.extract_if(.., |record| record.id == id);
        self.expired.extend(removed.map(|record| record.id));
    }
}

/// The decisions about one rollout.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Record {
    pub name: RolloutName,
    pub id: Uuid,
    /// A hash of the files and of the plan without its limits.
    pub digest: String,
    pub created_at_ms: u64,
    pub ended_at_ms: Option<u64>,
    /// When it first ended, if it was resumed after that to try its failed databases again.
    pub first_end_ms: Option<u64>,
    /// The groups that may have written something.
    pub groups: Vec<GroupName>,
    /// Rises with each request that changes the record.
    pub revision: u64,
    /// Rises when the failed databases are to be tried again.
    pub attempt: u32,
    pub is_rehearsal: bool,
    pub is_paused: bool,
    pub is_cancelled: bool,
    /// How many waves may be followed by the next one without a pause.
    pub approved_waves: u32,
    /// The idempotency key of the last change that had one.
    pub last_key: Option<String>,
    pub max_failures: u64,
    pub rate: Option<u32>,
}

impl Record {
    pub fn request(&self) -> String {
        format!("{}/request", self.id)
    }

    pub fn title(&self) -> String {
        format!("{}/title", self.id)
    }

    pub fn progress(&self, group: &GroupName) -> String {
        format!("{}/progress/{group}", self.id)
    }

    pub fn chunk(&self, group: &GroupName, number: u64) -> String {
        format!("{}/report/{group}/{number}", self.id)
    }

    pub fn result(&self) -> String {
        format!("{}/result", self.id)
    }
}

/// A request without its files.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Title {
    pub plan: RolloutPlan,
    pub last_file: String,
}

/// How far one group is.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Progress {
    /// These two are those of the [`Record`] that the group has acted on.
    pub revision: u64,
    pub attempt: u32,
    /// The number of finished steps. The waves are the first steps, and the checks follow.
    pub steps: u32,
    /// If the last step has found no reason for another one: the groups that took part when it began.
    pub clean_among: Option<Vec<GroupName>>,
    pub is_busy: bool,
    /// Why a database could not be tried.
    pub obstacle: Option<String>,
    pub waves: Vec<RolloutCounts>,
    pub findings: Vec<FindingGroup>,
    pub longest_lock: Option<LongestLock>,
}

/// The next part of a group's report.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct Chunk {
    pub rows: Vec<Row>,
    /// All databases that the group may change before its next chunk, or has changed without a row.
    pub claims: Vec<Claim>,
}

/// The result for one database.
#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Row {
    pub entry: RolloutEntry,
    pub attempt: u32,
    pub lineage: Lineage,
}

/// Changes when a database may have lost its migrations: in a move, a takeover, a recovery or a restore in
/// place.
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Lineage {
    pub epoch: Epoch,
    pub restored: Version,
}

/// The version of a database before its migration, in case the leader dies before it has stored the [`Row`].
#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) struct Claim {
    pub id: DatabaseId,
    pub version: Version,
    pub at_ms: u64,
}

/// A setting of the home group that changes after the index, so that a server outside a fleet need not poll.
#[derive(Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(super) struct Signal(pub Uuid);

impl Setting for Signal {
    const KIND: &str = "_rollouts";
}
