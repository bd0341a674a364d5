//! The part of a [`Plan`](super::Plan) that says what a recovery takes from beyond a gap in the archive.
//! `archive/salvage` in `orion-group` decides and applies it. Since level 8.

use super::Owner;
use crate::base::Checkpoint;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use serde::{Deserialize, Serialize};
use std::fmt;
use std::ops::Range;

/// Everything about the entries after a gap that could otherwise differ between attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Salvage {
    /// Describes the first gap or damage.
    pub defect: String,
    /// The indexes of the entries that are readable after it, in order.
    pub runs: Vec<Range<u64>>,
    /// The databases that the group got by an entry which is lost.
    pub strays: Vec<Stray>,
    /// The state that each database comes back in.
    pub targets: Vec<Target>,
    /// What does not come back, with the worst first.
    pub losses: Vec<Loss>,
}

/// A database that only the chains show as the group's.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stray {
    /// Its name.
    pub name: DatabaseName,
    /// The record that gave it to the group.
    pub owner: Owner,
}

/// The state that a database comes back in.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Target {
    /// The database.
    pub database: DatabaseId,
    /// Its last epoch in the group.
    pub epoch: Epoch,
    /// The checkpoint that replaces the one which it had at the gap or at its arrival.
    pub start: Option<Checkpoint>,
    /// The archive's commits are applied up to this version.
    pub version: Version,
    /// Whether the archive has its arrival and all its commits up to that version, as a restore needs them.
    pub has_history: bool,
}

/// What a gap has cost one database.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Loss {
    /// What is missing.
    pub kind: LossKind,
    /// The name of the database.
    pub name: DatabaseName,
}

/// The kinds of a [`Loss`], with the worst first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LossKind {
    /// Nothing of it is left.
    Database,
    /// It lacks its part of a transaction, and this other database cannot go back to before that.
    Split(DatabaseName),
    /// It ends before a transaction whose part in this other database is lost.
    HeldBack(DatabaseName),
    /// It is known to have had a later version.
    Writes,
    /// It is dropped, and an undrop cannot reach the version that it had then.
    DroppedWrites,
    /// The entry that brought it to the group is lost.
    Settings,
    /// It has writes from the gap, and its group recorded no ties.
    PossibleSplit,
    /// Nothing after the gap shows its last version.
    PossibleWrites,
}

impl Salvage {
    /// The index after the last entry that is applied, if any is.
    pub fn next(&self) -> Option<u64> {
        self.runs.last().map(|run| run.end)
    }
}

impl fmt::Display for LossKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            LossKind::Database => f.write_str("is lost, and its name is free"),
            LossKind::Split(other) => write!(f, "has lost its part of a transaction that {other} keeps"),
            LossKind::HeldBack(other) => {
                write!(
                    f,
                    "has lost its writes since a transaction whose part in {other} is lost"
                )
            }
            LossKind::Writes => f.write_str("has lost its writes since the gap"),
            LossKind::DroppedWrites => f.write_str("was dropped, and has lost its last writes before that"),
            LossKind::Settings => {
                f.write_str("has lost the limits, policies and token keys that it began with")
            }
            LossKind::PossibleSplit => f.write_str(
                "has its writes from the gap, and other databases may lack their parts of its transactions",
            ),
            LossKind::PossibleWrites => f.write_str("has lost its writes in the gap, if it had any"),
        }
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.name, self.kind)
    }
}
