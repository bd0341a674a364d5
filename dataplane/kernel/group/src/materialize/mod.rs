//! Materialization writes committed pages from the overlay to the database's base in the object store, which
//! is their permanent home. Only the leader does it. Small databases go into [`packs`] instead.
//!
//! # Steps
//! The order matters, because SlateDB's writer epoch shows which node opened a base last, not which is the
//! leader.
//!
//! 1. Open the base as its writer. That fences every other writer, so it requires a lease or a quorum.
//! 2. Run a barrier: a quorum confirms, after the open, that this node is the leader.
//! 3. Let V be the applied version. Wait for the archiver's fencing check (`group/fencing.rs`).
//! 4. Write every page that changed since the last `Materialized` entry, exactly as of V. Delete the keys of
//!    truncated pages. Write the header last.
//! 5. Flush, and create the checkpoint `e<epoch>-v<V>`.
//! 6. Propose `Materialized`. The state machine refuses it unless it has the current epoch and a newer
//!    version.
//!
//! A cleanup ([`cleanups`]) runs the same steps for an unchanged database, to release the tables that a merge
//! has replaced. Its entry has the same version, and names the checkpoint that it replaces.
//!
//! INVARIANT: readers never use the head of a base, only checkpoints that a `Materialized` entry names. So
//! the writes of a stale leader between its barrier and its flush are never read: either the next leader's
//! open fences its writer, or its checkpoint is never named. Tested by
//! `two_concurrent_leaders_lose_no_commit_and_name_no_wrong_page`.
//! CRASH: after a crash at any step, the next materialization starts again at step 1. A later materialization
//! deletes any checkpoint that no entry named.

mod cleanups;
mod clone_chain;
mod concurrency;
mod flush_age;
mod job;
pub mod large_commit;
mod last_states;
mod merges;
mod orphans;
mod outage;
mod packs;
mod scheduler;
mod unpack;

#[cfg(any(test, feature = "testing"))]
pub use job::{Left, OpenBase, tidy};
pub use job::{check, materialize, start_from};
pub(crate) use job::{is_small, store};
pub use last_states::LastStates;
#[cfg(any(test, feature = "testing"))]
pub use merges::merge;
pub use orphans::keep_sweeping;
#[cfg(any(test, feature = "testing"))]
pub use orphans::sweep;
#[cfg(any(test, feature = "testing"))]
pub use packs::{Packed, collect_packs, pack};
pub use packs::{packs_kept_for, uses_packs};
pub use scheduler::{Options, Scheduler};

/// Why a materialization failed. No data is lost, and the materialization is retried.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The base.
    #[error("could not read or write the database's base")]
    Base(#[from] orion_storage::base::Error),
    /// The group.
    #[error("a group operation failed")]
    Group(#[from] crate::group::Error),
    /// A page that is to be written cannot be read.
    #[error("a page cannot be read")]
    Read(#[from] orion_core::backend::ReadError),
    /// The thread that resolved the pages is gone.
    #[error("the node is stopping")]
    Stopped,
}

impl Error {
    /// Whether the object store reports the data as damaged or missing, so that waiting does not help.
    pub fn is_of_damage(&self) -> bool {
        use orion_core::backend::ReadError;
        use orion_storage::base::Kind;
        match self {
            Error::Base(error) => matches!(error.kind(), Kind::Corrupt | Kind::NotFound),
            Error::Read(error) => matches!(error, ReadError::Corrupt { .. }),
            Error::Group(_) | Error::Stopped => false,
        }
    }
}
