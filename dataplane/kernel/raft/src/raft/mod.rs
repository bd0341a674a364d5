//! Configures openraft and gives its types local names. Keeping its generics here confines the effect of an
//! openraft upgrade.

mod callback;
mod election;
mod lease;
#[cfg(test)]
mod lease_model;
mod promise;
#[cfg(any(test, feature = "testing"))]
mod rng;
mod runtime;
mod single_node;
mod tasks;
mod watch;

use orion_api::Version;
use orion_api::admin::Role;
use orion_core::entry::Proposal;
use std::fmt;

pub use callback::Callback;
pub(crate) use election::ELECTION_WAIT_MAX;
pub use election::Election;
pub use lease::{FORGOTTEN_VOTE, LEASE, Lease};
pub use promise::{Promise, Voting};
#[cfg(any(test, feature = "testing"))]
pub use rng::choose;
pub use single_node::SingleNodeNetwork;
pub use tasks::{Tasks, end_inline_run};

/// Types of one group's Raft. Written out, because openraft's macro takes no responder of our own.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Types;

impl openraft::RaftTypeConfig for Types {
    type D = Proposal;
    type R = Applied;
    type NodeId = u64;
    type Node = Place;
    type Term = u64;
    type LeaderId = openraft::impls::leader_id_adv::LeaderId<u64, u64>;
    type Vote = openraft::impls::Vote<Self::LeaderId>;
    type Membership = openraft::Membership<u64, Place>;
    type MembershipEdit = openraft::ChangeMembers<u64, Place>;
    type Payload = openraft::EntryPayload<Proposal, Self::Membership>;
    type Entry = openraft::impls::Entry<Self::LeaderId, Self::Payload>;
    // Test builds use a random number generator that a simulation can seed. Production builds use the
    // thread's.
    #[cfg(not(any(test, feature = "testing")))]
    type AsyncRuntime = runtime::Runtime<runtime::Any>;
    #[cfg(any(test, feature = "testing"))]
    type AsyncRuntime = runtime::Runtime<rng::Chosen>;
    type Responder<T>
        = Callback<T>
    where
        T: openraft::OptionalSend + 'static;
    type Batch<T>
        = openraft::impls::InlineBatch<T>
    where
        T: openraft::OptionalSend + 'static;
    type ErrorSource = openraft::impls::BoxedErrorSource;
}

/// A member's address, role and capabilities. They are part of the membership and change only through log
/// entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Place {
    /// Where its peers reach it, `host:port`; empty where there are none.
    pub address: String,
    /// The assigned role. The membership's voter sets determine whether the member votes yet.
    pub role: Role,
    /// The newest format level that its release reads, as it said last.
    pub format_level: u32,
    /// Where it runs, as it said last.
    pub topology: orion_api::admin::Topology,
    /// Whether it has a root key for encryption, as it said last. Since level 6.
    pub has_root_key: bool,
    /// Whether it has founded the group, and a majority of the listed peers has yet to vote. A release below
    /// level 8 ignores and drops this.
    pub is_founding: bool,
}

/// A local snapshot file. The `orion-group` crate defines its contents.
#[derive(Clone, Debug)]
pub struct SnapshotFile {
    /// Where it is.
    pub path: std::path::PathBuf,
}

/// Position and term of an entry.
pub type LogId = openraft::type_config::alias::LogIdOf<Types>;
/// A log entry.
pub type Entry = openraft::type_config::alias::EntryOf<Types>;
/// Who a node votes for, and in which term.
pub type Vote = openraft::type_config::alias::VoteOf<Types>;
/// Members, and the entry that made them so.
pub type StoredMembership = openraft::type_config::alias::StoredMembershipOf<Types>;
/// The outcome of a proposal as openraft reports it.
pub type WriteResult = openraft::raft::ClientWriteResult<Types>;

/// The state machine's result for an entry.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Applied {
    /// No result: a membership change, or a leader's first entry.
    #[default]
    Nothing,
    /// Done; for a commit the version that became visible.
    Done(Option<Version>),
    /// Refused, the same way on every member: certainly without effect.
    Refused(Refused),
    /// The result for each command of a batch.
    Each(Vec<Applied>),
}

/// Why the state machine refused a command.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Refused {
    /// The group has no such database, or it was dropped.
    #[error("the group has no such database")]
    NoDatabase,
    /// Another epoch owns the database.
    #[error("another epoch owns the database")]
    Epoch,
    /// The database is not at the version that the command is based on.
    #[error("the database is at another version")]
    Version,
    /// The chain hash is not the next link.
    #[error("the database's chain hash does not match")]
    Chain,
    /// The name or the id is taken.
    #[error("the name is taken")]
    Taken,
    /// The group cannot end: it holds databases.
    #[error("the group holds databases")]
    Holds,
    /// The group has ended.
    #[error("the group has ended")]
    Ended,
    /// The object is not at the version that the change was made from.
    #[error("the object was modified concurrently")]
    Object,
    /// A move has fenced the database, or has taken it away.
    #[error("the database is being moved to another group")]
    Fenced,
    /// The step does not follow from the stage that its move is in.
    #[error("the move is in another phase")]
    MoveStage,
    /// The command is malformed, or its parts are incomplete.
    #[error("the command is malformed")]
    Malformed,
}

impl fmt::Display for Applied {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Applied::Nothing => f.write_str("nothing"),
            Applied::Done(None) => f.write_str("done"),
            Applied::Done(Some(version)) => write!(f, "version {version}"),
            Applied::Each(results) => write!(f, "{} results", results.len()),
            Applied::Refused(why) => write!(f, "refused: {why}"),
        }
    }
}
