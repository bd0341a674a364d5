//! Records which group owns a database and which database a name refers to, in chains of write-once objects.
//!
//! ```text
//! db/<database id>/owner/<epoch>    the owner since that epoch; the highest is the owner
//! db/<database id>/moves/…          messages between the two groups of a move; see `moves`
//! names/<name>/<n>                  the database that the name refers to, or none; the highest counts
//! groups/<group>/begun/<n>          the founder of a group's n-th incarnation; see `groups`
//! groups/<group>/successor/…        the group that takes over from a lost one; see `failover`
//! groups/<group>/forgotten/<id>     a database that the group had, and whose tombstone has left its catalog
//! revocations/<name>/<n>            tokens for the name that stay revoked; see `revocations`
//! undropped/<database id>           the name and the first id of an undropped database; see `lives`
//! standbys/<database id>/…          the copies of a database that has changed its group; see `standbys`
//! fleets/<fleet>/<group>            the last report of a group of a fleet; see `fleets`
//! transactions/…                    the decisions of transactions across databases; see `decisions`
//! history/…                         the log archives of ended and lost groups; see `retained`
//! archive/<group>/horizon           how far the group has let the past expire; see `horizon`
//! ```
//! Numbers start at 1 and have no gaps. They have 20 digits, so that listings are sorted. Only reports and
//! horizons are ever modified. Only the purge of a dropped database removes its owner chain, as a whole.
//!
//! INVARIANT: epochs are created only here. Each object is written by put-if-absent, so exactly one claimant
//! of an epoch wins and all claimants learn the same winner. This holds on every object store, even if
//! replies are lost.
//!
//! This module does not decide whether a group should claim an epoch. The caller decides that first (fence,
//! barrier, lease), and the log entries that follow carry the epoch that was read here.
//!
//! The format is JSON, `{"format":1,"content":{…},"checksum":"…"}`, because operators read these objects when
//! ownership is in doubt, and they are written only once per move. The checksum is the XXH3-64 of the path
//! and the content's text.
//!
//! ## Creating a database
//! [`Chains::create`] writes two objects concurrently: the name and the first epoch. The name decides. If it
//! is taken, the epoch of the new id is an orphan that no name or log refers to, and a create without an
//! idempotency key purges it. If a crash left only the name, resolving it finds no owner. Retrying the same
//! create then completes it, and releasing the name undoes it.

mod chains;
mod decisions;
mod deprecated;
mod failover;
mod fleets;
mod forgotten;
mod groups;
mod horizon;
mod journal;
mod lives;
mod lost;
#[cfg(test)]
mod model;
mod moves;
mod names;
mod owners;
mod record;
mod retained;
mod revocations;
mod salvage;
mod sequence;
mod standbys;
mod witness;

use crate::store;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};

pub use chains::{Chains, Created};
pub use decisions::Decision;
#[allow(deprecated, reason = "re-exports the former names")]
pub use deprecated::{Life, Wish};
pub use failover::Handover;
pub use fleets::Reports;
pub use groups::{Founded, Founding, GroupHistory, Plan, Recovered, RecoveryRequest, Taking};
pub use journal::Journal;
pub use moves::{Answer, Mailbox};
pub use names::{LastClaim, NameClaim, NameRelease};
pub use orion_core::incarnation::Incarnation;
pub use owners::{Cause, Claim, Owner};
#[cfg(any(test, feature = "testing"))]
pub use owners::{follows, outcome};
pub use retained::{Location, Retained};
pub use salvage::{Loss, LossKind, Salvage, Stray, Target};
#[cfg(any(test, feature = "testing"))]
pub use sequence::Added;
pub use standbys::Standbys;
pub use witness::{Renewal, Seen, Witness};

/// A chain could not be read or extended.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The object store failed. After a claim the outcome is unknown: repeat it with the same operation.
    #[error("object store")]
    Store(#[from] store::Error),
    /// An entry is not what was written.
    #[error("{path} is damaged")]
    Damaged {
        /// The entry.
        path: Path,
    },
    /// An entry of a format that this release does not know.
    #[error("{path} has format {format}, which this release does not know")]
    Format {
        /// The entry.
        path: Path,
        /// The number found.
        format: u32,
    },
    /// A record is encrypted, and the key is not at hand.
    #[error("{path} is encrypted, and this node has not got the key")]
    Sealed {
        /// The record.
        path: Path,
    },
    /// An epoch was claimed whose predecessor does not exist.
    #[error("epoch {epoch} of {database} cannot be claimed: there is no epoch before it")]
    Gap {
        /// The database.
        database: DatabaseId,
        /// The epoch that was to be claimed.
        epoch: Epoch,
    },
    /// Objects of an earlier group with the same name remain. A new group would mistake them for its own.
    #[error(
        "{path} in the object store belongs to an earlier group of this name: delete it, or choose another name"
    )]
    Leftover {
        /// One of its objects.
        path: Path,
    },
    /// The store silently ignores put-if-absent.
    #[error(
        "the object store ignores `If-None-Match: *` and overwrites objects; use a store that supports conditional writes"
    )]
    Unconditional,
    /// Other writers kept extending the chain of a name first.
    #[error("the chain {path} is being changed by too many concurrent requests; try again")]
    Contended {
        /// The chain.
        path: Path,
    },
}

impl Error {
    /// What the caller can do.
    pub fn kind(&self) -> store::Kind {
        match self {
            Error::Store(error) => error.kind(),
            Error::Damaged { .. } => store::Kind::Corrupt,
            Error::Format { .. } => store::Kind::Unsupported,
            Error::Gap { .. } => store::Kind::NotFound,
            Error::Leftover { .. } | Error::Sealed { .. } | Error::Unconditional => store::Kind::Unsupported,
            Error::Contended { .. } => store::Kind::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests;
