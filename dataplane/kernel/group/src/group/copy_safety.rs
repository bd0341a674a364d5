//! The settings that keep a standby in another root from giving up a copy too early. Since level 7.
//!
//! In a move, the source has a [`KeptCopy`] and the target an [`OwedCopy`], until the target's standby has
//! the database. A standby has a [`Divergence`] for each copy with versions that its source has lost.
//! `pair/replacement.rs` in `orion-placement` describes the protocol.

use super::copies::GrantRecord;
use super::{Catalog, Database, Setting, State};
use orion_api::admin::{OperationId, RemoteSource};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::clock::now_ms;
use orion_storage::owner::Standbys;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// LIMIT: the moves that a source describes to its standby.
const DESCRIBED_MAX: usize = 64;

/// How long a standby reports that a copy has gone back: a week.
const NOTICE_MS: u64 = 7 * 86_400_000;

/// At the source of a move: a copy of the database stays until the target's standby has one. Its name is the
/// database's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptCopy {
    /// The name of the database.
    pub name: DatabaseName,
    /// The database's epoch at the source.
    pub epoch: Epoch,
    /// The move.
    pub operation: OperationId,
    /// The group that has the copy: the source's standby, or the source itself if it is the target's standby.
    pub kept_by: GroupName,
    /// The target's standby.
    pub replaced_by: GroupName,
}

impl Setting for KeptCopy {
    const KIND: &str = "_kept_copies";
}

/// At the target of a move: the source waits to hear that this group's standby has the database. Its name is
/// the id of the move.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OwedCopy {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The database's epoch at the source.
    pub epoch: Epoch,
    /// The group that has the earlier copy.
    pub kept_by: GroupName,
    /// How to reach a source in another root.
    pub source: Option<RemoteSource>,
}

impl Setting for OwedCopy {
    const KIND: &str = "_owed_copies";
}

/// At a standby: its copy had versions that the source lost in a recovery or a takeover. Its name is the
/// database's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Divergence {
    /// The name of the database.
    pub name: DatabaseName,
    /// The epoch of the copy.
    pub epoch: Epoch,
    /// The version of the copy.
    pub version: Version,
    /// The last version that the source has too.
    pub shared_version: Version,
    /// Whether the copy stays as it is until an administrator decides.
    pub is_held: bool,
    /// When the standby found this, in Unix milliseconds.
    pub at_ms: u64,
}

impl Setting for Divergence {
    const KIND: &str = "_divergences";
}

impl Divergence {
    /// What an administrator should know. `None` once that is old news.
    pub fn message(&self) -> Option<String> {
        let (name, version, shared) = (&self.name, self.version, self.shared_version);
        let lost = format!("the source has lost the versions of database \"{name}\" after {shared}");
        if self.is_held {
            return Some(format!(
                "{lost}, and the standby keeps its more complete copy at version {version}; export that copy, and \
                 then repeat `orion group set-standby` with --discard"
            ));
        }
        let is_recent = now_ms().saturating_sub(self.at_ms) < NOTICE_MS;
        is_recent.then(|| format!("{lost}, so the standby went back from version {version}"))
    }
}

impl Catalog {
    /// The copy that stays although the database has left or is leaving.
    pub fn kept_copy(&self, database: DatabaseId) -> Option<KeptCopy> {
        self.setting(&database.to_string())
    }

    /// What the source has lost of a copy.
    pub fn divergence(&self, database: DatabaseId) -> Option<Divergence> {
        self.setting(&database.to_string())
    }

    /// Why a copy does not get the changes of its database, if it does not.
    pub fn why_left_behind(&self, copy: &Database) -> Option<String> {
        if copy.state() == (State::Standby { is_leaving: true }) {
            let name = &copy.name;
            return Some(format!(
                "database \"{name}\" is moving or has left the source, so this copy gets no further changes; if it \
                 stays although it is not needed, delete it with `orion db refresh-standby {name} --remove`"
            ));
        }
        self.divergence(copy.id).filter(|it| it.is_held)?.message()
    }

    /// The [`Divergence`] to report: a held one, or else the newest.
    pub fn worst_divergence(&self) -> Option<Divergence> {
        let all = self.settings::<Divergence>().into_iter();
        all.max_by_key(|it| (it.is_held, it.at_ms))
    }

    /// The databases whose copies are being replaced in a move, each with the other standby of that move.
    pub fn other_copies(&self) -> BTreeMap<DatabaseName, GroupName> {
        let owed = self.setting_names::<OwedCopy>().into_iter().take(DESCRIBED_MAX);
        let owed = owed.filter_map(|key| self.setting(&key).map(|it: OwedCopy| (it.name, it.kept_by)));
        let kept = self.setting_names::<KeptCopy>().into_iter().take(DESCRIBED_MAX);
        let kept = kept.filter_map(|key| self.setting(&key).map(|it: KeptCopy| (it.name, it.replaced_by)));
        owed.chain(kept).collect()
    }

    /// The databases that have standbys of their own in other roots. Such a standby does not follow its
    /// database to another group.
    pub fn with_own_standbys(&self) -> BTreeSet<DatabaseId> {
        let grants = self.settings::<GrantRecord>().into_iter();
        grants
            .filter(|it| it.expires_at_ms.is_none())
            .map(|it| it.database)
            .collect()
    }

    /// The groups in other roots that may have a copy of a database.
    pub fn standbys_of(&self, database: DatabaseId) -> Standbys {
        let prefix = format!("{database}/");
        let keys = self.setting_names::<GrantRecord>().into_iter();
        let grants = keys
            .filter(|key| key.starts_with(&prefix))
            .filter_map(|key| self.setting::<GrantRecord>(&key));
        Standbys {
            own: grants
                .filter(|it| it.expires_at_ms.is_none())
                .map(|it| it.group)
                .collect(),
            of_groups: self.remote_standby().into_iter().map(|it| it.group).collect(),
        }
    }
}
