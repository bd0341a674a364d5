//! The log's commands, except [`Commit`], which has its own file.

use super::{
    AddUsage, Commit, Controls, Follow, Inherit, Limits, Move, PageChange, Policy, SetControls, TokenKeys,
    Usage,
};
use crate::replica::Replica;
use bytes::Bytes;

/// One command. `kind` is absent only where a newer release wrote a kind that this one does not know.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Command {
    /// What to do.
    #[prost(
        oneof = "Kind",
        tags = "1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26, 27, 28"
    )]
    pub kind: Option<Kind>,
}

/// Everything that changes a group's state.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum Kind {
    /// Pages and records of one or several transactions of a database.
    #[prost(message, tag = "1")]
    Commit(Commit),
    /// One chunk of a transaction that is too large for one entry.
    #[prost(message, tag = "2")]
    Pages(Pages),
    /// A new database.
    #[prost(message, tag = "3")]
    Create(Create),
    /// A database becomes a tombstone.
    #[prost(message, tag = "4")]
    Drop(Drop),
    /// A tombstone's objects are gone.
    #[prost(message, tag = "5")]
    Purged(Purged),
    /// The pages up to a version are in the object store.
    #[prost(message, tag = "6")]
    Materialized(Materialized),
    /// A checkpoint is about to be deleted.
    #[prost(message, tag = "7")]
    Unpin(Unpin),
    /// A database's limits change.
    #[prost(message, tag = "8")]
    SetLimits(SetLimits),
    /// The group begins to use a newer format.
    #[prost(message, tag = "9")]
    SetFormatLevel(SetFormatLevel),
    /// The group gets its secret.
    #[prost(message, tag = "10")]
    SetSigningKey(SetSigningKey),
    /// A part of the log is archived.
    #[prost(message, tag = "11")]
    Archived(Archived),
    /// Stores or deletes a manifest object.
    #[prost(message, tag = "12")]
    SetObject(SetObject),
    /// Changes the keys that verify a database's tokens. Since level 2.
    #[prost(message, tag = "13")]
    SetTokenKeys(SetTokenKeys),
    /// A database's policies change. Since level 3.
    #[prost(message, tag = "14")]
    SetPolicy(SetPolicy),
    /// Deletes the group, which has no databases and accepts no new ones. Since level 3.
    #[prost(message, tag = "15")]
    End(End),
    /// Tombstones leave the catalog. Since level 4.
    #[prost(message, tag = "16")]
    Forget(Forget),
    /// A step of a move between groups. Since level 5.
    #[prost(message, tag = "17")]
    Move(Move),
    /// A new database whose pages are in its base already. Since level 5.
    #[prost(message, boxed, tag = "18")]
    Import(Box<Import>),
    /// Changes nothing. In the archive it shows standbys that the group is alive. Since level 5.
    #[prost(message, tag = "19")]
    Heartbeat(()),
    /// Records what an embedded replica has. Since level 5.
    #[prost(message, tag = "20")]
    SetReplica(SetReplica),
    /// Adds the dropped databases of another group. Since level 6.
    #[prost(message, tag = "21")]
    Inherit(Inherit),
    /// A database's labels, quotas, block or protection change. Since level 6.
    #[prost(message, tag = "22")]
    SetControls(SetControls),
    /// Members report what clients have used. Since level 6.
    #[prost(message, tag = "23")]
    AddUsage(AddUsage),
    /// The copies of another root's databases change. Since level 6.
    #[prost(message, tag = "24")]
    Follow(Follow),
    /// Several commands, each of which is applied or refused on its own. Since level 7.
    #[prost(message, tag = "25")]
    Batch(Batch),
    /// A database of a lost group arrives. Since level 7.
    #[prost(message, boxed, tag = "26")]
    Adopt(Box<super::Adopt>),
    /// An adopted database has its owner record. Since level 7.
    #[prost(message, tag = "27")]
    Claimed(super::Claimed),
    /// The bases that a packed database had before are deleted. Since level 7.
    #[prost(message, tag = "28")]
    BasesDeleted(BasesDeleted),
}

impl Kind {
    /// For logs and metrics.
    pub fn name(&self) -> &'static str {
        match self {
            Kind::Commit(_) => "commit",
            Kind::Pages(_) => "pages",
            Kind::Create(_) => "create",
            Kind::Drop(_) => "drop",
            Kind::Purged(_) => "purged",
            Kind::Materialized(_) => "materialized",
            Kind::Unpin(_) => "unpin",
            Kind::SetLimits(_) => "set_limits",
            Kind::SetFormatLevel(_) => "set_format_level",
            Kind::SetSigningKey(_) => "set_signing_key",
            Kind::Archived(_) => "archived",
            Kind::SetObject(_) => "set_object",
            Kind::SetTokenKeys(_) => "set_token_keys",
            Kind::SetPolicy(_) => "set_policy",
            Kind::End(_) => "end",
            Kind::Forget(_) => "forget",
            Kind::Move(_) => "move",
            Kind::Import(_) => "import",
            Kind::Heartbeat(()) => "heartbeat",
            Kind::SetReplica(_) => "set_replica",
            Kind::Inherit(_) => "inherit",
            Kind::SetControls(_) => "set_controls",
            Kind::AddUsage(_) => "add_usage",
            Kind::Follow(_) => "follow",
            Kind::Batch(_) => "batch",
            Kind::Adopt(_) => "adopt",
            Kind::Claimed(_) => "claimed",
            Kind::BasesDeleted(_) => "bases_deleted",
        }
    }
}

impl Command {
    /// The commands of a batch, or else this one.
    pub fn each(&self) -> &[Command] {
        match &self.kind {
            Some(Kind::Batch(batch)) => &batch.commands,
            _ => std::slice::from_ref(self),
        }
    }

    /// Whether this has no effect in an entry of `term`. See [`Batch::joint_term`].
    pub fn is_void_in(&self, term: u64) -> bool {
        matches!(&self.kind, Some(Kind::Batch(batch)) if batch.joint_term.is_some_and(|own| own != term))
    }
}

/// See [`Kind::Batch`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct Batch {
    /// The commands, in order. None is a batch.
    #[prost(message, repeated, tag = "1")]
    pub commands: Vec<Command>,
    /// Set if the commands are the commits of one transaction. They are refused as a whole in an entry of
    /// another Raft term.
    #[prost(uint64, optional, tag = "2")]
    pub joint_term: Option<u64>,
}

/// See [`Kind::BasesDeleted`].
#[derive(Clone, PartialEq, prost::Message)]
pub struct BasesDeleted {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// When the database left the last of those bases. The command has no effect if it has left one since.
    #[prost(uint64, tag = "2")]
    pub left_at_ms: u64,
}

/// Replaces the state of an embedded replica.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetReplica {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The epoch that the versions in the state belong to.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The new state, with the revision of the state that it was derived from.
    #[prost(message, required, tag = "3")]
    pub replica: Replica,
}

/// Part `part` of the transaction `transaction`; invisible until the commit that names it.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Pages {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Epoch in which it was begun.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Number of the transaction, unique within epoch and term.
    #[prost(uint64, tag = "3")]
    pub transaction: u64,
    /// Counted from 0.
    #[prost(uint32, tag = "4")]
    pub part: u32,
    /// Changed pages; a page is in one part only.
    #[prost(message, repeated, tag = "5")]
    pub pages: Vec<PageChange>,
}

/// Creates a database. Its epoch was read from the owner chain, in which the database was first registered.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Create {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Its name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// Its first epoch in this group.
    #[prost(uint64, tag = "3")]
    pub epoch: u64,
    /// The proposer's wall clock, for display only.
    #[prost(uint64, tag = "4")]
    pub created_at_ms: u64,
    /// Limits of this database.
    #[prost(message, optional, tag = "5")]
    pub limits: Option<Limits>,
    /// Position in the name chain that the name was claimed at.
    #[prost(uint64, tag = "6")]
    pub name_position: u64,
    /// The token keys that it starts with. Since level 6.
    #[prost(message, optional, boxed, tag = "7")]
    pub token_keys: Option<Box<TokenKeys>>,
    /// The controls that it starts with. Since level 6.
    #[prost(message, optional, boxed, tag = "8")]
    pub controls: Option<Box<Controls>>,
    /// What it has used so far, in a snapshot or on its way to another group. Since level 6.
    #[prost(message, optional, boxed, tag = "9")]
    pub usage: Option<Box<Usage>>,
    /// Present if it was undropped. Since level 8.
    #[prost(message, optional, boxed, tag = "75")]
    pub earlier_lives: Option<Box<super::EarlierLives>>,
    /// The stored form of the secret that an undropped database or an inherited tombstone brings along. Empty
    /// otherwise. Since level 8.
    #[prost(bytes = "bytes", tag = "76")]
    pub secret: Bytes,
}

/// Creates a database at version 1, with the pages of a checkpoint. Without pages, it stays at version 0.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Import {
    /// Id, name and limits.
    #[prost(message, required, tag = "1")]
    pub create: Create,
    /// The version of the import's marker. The entry is refused unless the marker is unchanged, and removes
    /// it.
    #[prost(uint64, tag = "2")]
    pub marker: u64,
    /// Checkpoint id, 16 bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub checkpoint: Bytes,
    /// Pages in the database.
    #[prost(uint32, tag = "4")]
    pub page_count: u32,
    /// Bytes in a page.
    #[prost(uint32, tag = "5")]
    pub page_size: u32,
    /// The policies that an undropped database had.
    #[prost(message, optional, tag = "6")]
    pub policy: Option<Policy>,
    /// The token keys that an undropped database had.
    #[prost(message, optional, tag = "7")]
    pub token_keys: Option<TokenKeys>,
    /// The commit of version 1, if the pages arrive in the log and not in a checkpoint. Since level 7.
    #[prost(message, optional, tag = "8")]
    pub commit: Option<Commit>,
}

/// A database is not served any more; its objects stay until retention is over.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Drop {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Wall clock of the proposer; retention counts from it.
    #[prost(uint64, tag = "2")]
    pub dropped_at_ms: u64,
}

/// The objects of a dropped database were deleted.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Purged {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Wall clock of the proposer; the tombstone's last week counts from it.
    #[prost(uint64, tag = "2")]
    pub purged_at_ms: u64,
}

/// Removes the tombstones of purged databases, whose ids the object store now records. Listed databases that
/// are not purged stay.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Forget {
    /// Database ids, 16 bytes each.
    #[prost(bytes = "bytes", repeated, tag = "1")]
    pub databases: Vec<Bytes>,
}

/// Every page as of `version` is in the object store, at the named checkpoint.
///
/// INVARIANT: refused unless `epoch` is the database's epoch and `version` is newer than what is
/// materialized: a stale materializer changes nothing.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Materialized {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The epoch in which the group owns the database. The checkpoint is in the database's base.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Version of the pages.
    #[prost(uint64, tag = "3")]
    pub version: u64,
    /// Checkpoint id, 16 bytes.
    #[prost(bytes = "bytes", tag = "4")]
    pub checkpoint: Bytes,
    /// Pages in the database at that version.
    #[prost(uint32, tag = "5")]
    pub page_count: u32,
    /// The checkpoint omits records that had expired by this time (leader's wall clock, ms since 1970).
    #[prost(uint64, tag = "6")]
    pub records_expired_ms: u64,
    /// The number of a new base that has the checkpoint, and that replaces the database's base. The version
    /// may then equal the materialized one. The entry is refused unless a marker names that base, and it
    /// removes the marker. Since level 5. Since level 7 it may be the number of a pack, which must have a
    /// record in the catalog instead.
    #[prost(uint64, optional, tag = "7")]
    pub base: Option<u64>,
    /// The id of the current checkpoint, if the new one has the same version and only uses newer tables. The
    /// entry is refused if another checkpoint is current. Since level 5.
    #[prost(bytes = "bytes", optional, tag = "8")]
    pub replaces: Option<Bytes>,
}

/// The leader is about to delete a checkpoint that is no longer needed.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Unpin {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// Epoch of the checkpoint.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// Checkpoint id, 16 bytes.
    #[prost(bytes = "bytes", tag = "3")]
    pub checkpoint: Bytes,
}

/// New limits of a database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetLimits {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The limits, all of them.
    #[prost(message, optional, tag = "2")]
    pub limits: Option<Limits>,
}

/// Sets the keys that verify a database's tokens.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetTokenKeys {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The keys, all of them.
    #[prost(message, optional, tag = "2")]
    pub keys: Option<TokenKeys>,
}

/// Replaces a database's policies.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetPolicy {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The policies, all of them.
    #[prost(message, optional, tag = "2")]
    pub policy: Option<Policy>,
}

/// The end of the group.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct End {}

/// From here on entries may use this format. Proposed only when every member reads it.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct SetFormatLevel {
    /// The level.
    #[prost(uint32, tag = "1")]
    pub level: u32,
}

/// The secret that signs batons and session tokens on all members. The first one stays.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetSigningKey {
    /// 32 bytes, or since level 7 their sealed form.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
}

/// Records that all entries below an index are archived. Members need not keep them for the archive, and the
/// next leader resumes archiving there. Nothing else depends on this command.
#[derive(Clone, Copy, PartialEq, prost::Message)]
pub struct Archived {
    /// The index.
    #[prost(uint64, tag = "1")]
    pub below: u64,
}

/// Stores or deletes a whole manifest object, with its spec and status.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetObject {
    /// Its kind, in the plural, such as `databases`.
    #[prost(string, tag = "1")]
    pub kind: String,
    /// Its name.
    #[prost(string, tag = "2")]
    pub name: String,
    /// The version that it replaces, or 0 if the object is new.
    #[prost(uint64, tag = "3")]
    pub before: u64,
    /// The object as JSON. An empty value deletes it.
    #[prost(bytes = "bytes", tag = "4")]
    pub object: Bytes,
}
