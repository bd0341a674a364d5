//! What a catalog records about standbys: the [`Profile`] of a source, and in a standby's group the
//! [`Declaration`]s, [`Check`]s and [`TakeoverRecord`]s. Since level 5.

use super::Catalog;
use super::settings::Setting;
use orion_api::admin::{Durability, MOVE_FORMAT, Takeover};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName};
use serde::{Deserialize, Serialize};

/// The parts of a group's server configuration that its standbys need. They read it from the archive,
/// because the group may be gone when they take over.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Profile {
    /// Whether the group requires tokens.
    pub requires_tokens: bool,
    /// Whether it serves clients over TLS.
    pub uses_tls: bool,
    /// The public keys that it checks tokens with (URL-safe base64).
    pub token_keys: Vec<String>,
    /// Whether its leader archives heartbeats and reads requests for handovers.
    pub heartbeats: bool,
    /// Without heartbeats: the client URL of its leader, at which a promotion checks whether it is alive.
    pub url: Option<String>,
}

impl Setting for Profile {
    const KIND: &str = "_profile";
}

impl Catalog {
    /// Whether the group has not finished taking over from another.
    pub fn has_running_takeover(&self) -> bool {
        let is_running =
            |record: &TakeoverRecord| record.takeover.status == orion_api::admin::OperationStatus::Running;
        self.settings().iter().any(is_running)
    }

    /// The group's profile. `None` if its format level has none, so that it is unknown.
    pub fn profile(&self) -> Option<Profile> {
        (self.format_level() >= MOVE_FORMAT).then(|| self.setting("").unwrap_or_default())
    }
}

/// The standby of one database, stored under the database's name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Declaration {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The group that owned the database when its owner chain was last read.
    pub source: GroupName,
    /// Whether the standby answers reads.
    pub read_service: bool,
}

impl Setting for Declaration {
    const KIND: &str = "_standbys";
}

/// The last check of a standby's pages, stored under the database's id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// The id of the database.
    pub database: DatabaseId,
    /// When the check ended, in Unix milliseconds.
    pub at_ms: u64,
    /// The damage that it found.
    pub damage: Option<String>,
}

impl Setting for Check {
    const KIND: &str = "_standby_checks";
}

/// The latest takeover of one source group, stored under that group's name. A new leader resumes from it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TakeoverRecord {
    /// The record as the admin API shows it.
    pub takeover: Takeover,
    /// Whether the takeover was forced.
    pub force: bool,
    /// The database that the promotion named, with its epoch in the source. Its move has the takeover's id.
    pub requested: Option<(DatabaseName, DatabaseId, Epoch)>,
    /// Present if the source is in another root. Since level 6.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remote: Option<RemoteTakeover>,
}

/// See [`TakeoverRecord::remote`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RemoteTakeover {
    /// The id of the pair.
    pub pair: DatabaseId,
    /// Whether the source has been stopped, or never will be. From then on, the takeover cannot fail.
    pub is_decided: bool,
    /// Whether no lease stops the source.
    pub is_separate: bool,
    /// The lowest durability whose acknowledged writes are all here, if that is below `standby`. Since level
    /// 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub complete_from: Option<Durability>,
}

impl Setting for TakeoverRecord {
    const KIND: &str = "_takeovers";
}
