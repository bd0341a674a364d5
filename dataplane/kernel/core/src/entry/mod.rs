//! The commands in a group's Raft log.
//!
//! A [`Command`] is encoded as protobuf, and its prost tags are the wire format. The catalog's `format_level`
//! gates new formats. A node proposes only commands that the level allows, and refuses unknown ones by name.
//!
//! A [`Proposal`] adds what only the proposing process has: the full page images behind the deltas. The
//! images are never written to the log, and live until the proposal completes. They let the proposer apply
//! the entry without resolving the deltas again.

mod adoption;
mod command;
mod commit;
mod controls;
mod follow;
mod limits;
mod lives;
mod moves;
mod policy;
mod prepared;
mod tie;
mod token_keys;
mod tombstone;
mod usage;

use bytes::Bytes;
use prost::Message;
use std::fmt;
use std::sync::{Arc, Weak};

pub use adoption::{Adopt, Claimed, Unclaimed};
pub use command::{
    Archived, BasesDeleted, Batch, Command, Create, Drop, End, Forget, Import, Kind, Materialized, Pages,
    Purged, SetFormatLevel, SetLimits, SetObject, SetPolicy, SetReplica, SetSigningKey, SetTokenKeys, Unpin,
};
pub use commit::{Commit, CommitBody, NewBase, PageChange, PageContent, Record};
pub use controls::{Controls, SetControls};
pub use follow::{CopyPromotion, CopyUpdate, Follow, FollowAction, FollowProgress, FollowStep};
pub use limits::Limits;
pub use lives::{EarlierLives, UNDROP_FORMAT};
pub use moves::{Abort, Endpoint, Fence, Move, MoveStep, MoveTerms, Offer, Progress, Promotion};
pub use policy::{Alarm, Kinship, Placed, Policy};
pub use prepared::{Prepared, PreparedPages};
pub use tie::{TIE_FORMAT, Tie, TransactionPart};
pub use token_keys::{Interim, Revoked, TokenKeys, keys_at_target};
pub use tombstone::{Inherit, LastState, Tombstone};
pub use usage::{AddUsage, Counts, Reading, Report, Usage};

use crate::page::{Image, PageNo};

/// The newest format level that this release proposes. It reads all earlier ones too.
///
/// Level 2 added token keys of databases, level 3 their policies and the end of groups, level 4 the removal
/// of old tombstones, and level 5 imports, moves between groups, failover, the times of commits, embedded
/// replicas and the change feed. Level 6 added the last state of dropped databases, their transfer to another
/// group, revocations that outlast a drop, the streams of the Redis protocol, large commits, branches
/// that share objects, the controls and the usage of databases, encryption and erasure, timings, durability,
/// the standbys of whole groups in other roots, indexes with tables of their own, and actions.
/// Level 7 added the durability of commits, the records that keep a standby's copy through a move or a
/// recovery, batches, packs and adoption.
pub const FORMAT_LEVEL: u32 = 8;

/// The level since which an entry can be a [`Batch`].
pub const BATCH_FORMAT: u32 = 7;

/// The level since which small databases can be stored in packs, imported through the log, and [`Adopt`]ed.
pub const PACK_FORMAT: u32 = 7;

/// The level since which a group records what its standby has and owes, a copy can be promoted by a
/// [`CopyPromotion`], and a [`Policy`] can have a lossy epoch.
pub const COPY_SAFETY_FORMAT: u32 = 7;

/// The format level from which an encrypted group stores secrets sealed.
pub const SEALED_SECRET_FORMAT: u32 = 7;

/// The first level with sequences, types, functions and triggers of the PostgreSQL and MySQL dialects.
pub const ROUTINE_FORMAT: u32 = 7;

/// The level since which an approximate vector index has blocks of short codes, and can order by inner product.
pub const VECTOR_BLOCK_FORMAT: u32 = 7;

/// The level since which a tombstone has its [`LastState`], and a group can [`Inherit`] it.
pub const TOMBSTONE_FORMAT: u32 = 6;

/// The level since which a database can start with [`Revoked`] tokens.
pub const REVOCATION_FORMAT: u32 = 6;

/// The level since which a key of the Redis protocol can hold a stream. Earlier releases would take it for a
/// string.
pub const REDIS_STREAM_FORMAT: u32 = 6;

/// The level since which a commit can have its pages in a [`NewBase`], and a [`Policy`] a longest time.
pub const LARGE_COMMIT_FORMAT: u32 = 6;

/// The level since which a base can use the tables of another database, a database can be restored in place,
/// and a [`Policy`] can have a parent and an expiry.
pub const BRANCH_FORMAT: u32 = 6;

/// The level since which a group can be encrypted, and a database erased.
pub const ENCRYPTION_FORMAT: u32 = 6;

/// The level since which tombstones leave the catalog.
pub const FORGET_FORMAT: u32 = 4;

/// The level since which commits record their time.
pub const COMMIT_TIME_FORMAT: u32 = 5;

/// The level since which a checkpoint can replace one of the same version.
pub const REPLACE_CHECKPOINT_FORMAT: u32 = 5;

/// The level since which leaders record the change feed.
pub const CHANGE_FEED_FORMAT: u32 = 5;

/// The first level at which a schema may call the functions of PostgreSQL's dialect.
pub const POSTGRES_DIALECT_FORMAT: u32 = 6;

/// The first level at which every leader updates spatial indexes and approximate vector indexes.
pub const SHADOW_INDEX_FORMAT: u32 = 6;

/// The level since which a [`Policy`] can have an [`Alarm`], a transaction can be [`Prepared`], and the change
/// feed leaves out the tables of actions.
pub const ACTION_FORMAT: u32 = 6;

/// The level since which a procedure can be exposed, and can have claims and a description.
pub const EXPOSED_PROCEDURE_FORMAT: u32 = 7;

/// A command that is proposed to Raft or read from its log.
#[derive(Clone)]
pub struct Proposal {
    /// What was decided, shared by the log, replication and the state machine.
    pub command: Arc<Command>,
    /// Its encoding, made once.
    pub encoded: Bytes,
    /// A commit's page images, for as long as the proposer holds them. The reference is weak because the
    /// images are many times larger than a small entry.
    pub images: Images,
    /// The same for each command of a batch.
    pub batch_images: Option<Arc<[Images]>>,
}

/// See [`Proposal::images`].
pub type Images = Weak<Vec<(PageNo, Image)>>;

impl Proposal {
    /// A command without images.
    pub fn new(kind: Kind) -> Proposal {
        Proposal::with_images(kind, Weak::new())
    }

    /// A commit proposed by this process, with the images that its deltas produce.
    pub fn with_images(kind: Kind, images: Weak<Vec<(PageNo, Image)>>) -> Proposal {
        let command = Command { kind: Some(kind) };
        let encoded = Bytes::from(command.encode_to_vec());
        Proposal {
            command: Arc::new(command),
            encoded,
            images,
            batch_images: None,
        }
    }

    /// Several commands as one entry. See [`Batch::joint_term`].
    pub fn batch(commands: impl IntoIterator<Item = (Kind, Images)>, joint_term: Option<u64>) -> Proposal {
        let command = |(kind, images)| (Command { kind: Some(kind) }, images);
        let (commands, images): (Vec<_>, Vec<_>) = commands.into_iter().map(command).unzip();
        Proposal {
            batch_images: Some(images.into()),
            ..Proposal::new(Kind::Batch(Batch { commands, joint_term }))
        }
    }

    /// Reads a command back from the log or from a peer.
    pub fn decode(encoded: Bytes) -> Result<Proposal, prost::DecodeError> {
        let command = Command::decode(encoded.clone())?;
        Ok(Proposal {
            command: Arc::new(command),
            encoded,
            images: Weak::new(),
            batch_images: None,
        })
    }

    /// Bytes that it takes in the log and, about, in memory.
    pub fn len(&self) -> usize {
        self.encoded.len()
    }

    /// True only for a command that says nothing, which no release writes.
    pub fn is_empty(&self) -> bool {
        self.encoded.is_empty()
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self}")
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.command.kind.as_ref().map_or("empty", Kind::name);
        write!(f, "{kind} of {} bytes", self.encoded.len())
    }
}
