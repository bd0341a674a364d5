//! What a group on this node answers its other members.

use super::wire::{Join, Joined, KnownGroup, ReadAt, ReadIndex, Stored};
use crate::raft::{SnapshotFile, Types, Vote};
use async_trait::async_trait;
use futures::stream::BoxStream;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use orion_core::incarnation::Incarnation;

/// The group cannot answer: it stopped, or it must not yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MemberStopped(pub String);

/// A member of a group, as its peers see it.
#[async_trait]
pub trait Member: Send + Sync {
    /// Which life of the group's log it is in.
    fn incarnation(&self) -> Incarnation;

    /// The group as this member knows it.
    fn known(&self) -> KnownGroup;

    /// Appends one request after the other; the answers have their order.
    fn append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<Types>>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, MemberStopped>>;

    /// True while its log cannot grow.
    fn is_full(&self) -> bool;

    /// Its leader serves no more, for a reason that holds for the whole group.
    fn retire(&self, why: String);

    /// A leader has sent a heartbeat with the index that is `committed`, and not said that it has lost its quorum.
    fn note_call(&self, committed: Option<u64>);

    /// True if nothing has waited here of late for an entry to be applied.
    fn tolerates_delay(&self) -> bool;

    /// Notes who leads; nothing is appended.
    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, MemberStopped>;

    /// Votes, or says how it would (`pre`).
    async fn vote(
        &self,
        request: VoteRequest<Types>,
        pre: bool,
    ) -> Result<VoteResponse<Types>, MemberStopped>;

    /// Leads in the caller's place, or lets another one do so.
    async fn transfer(
        &self,
        request: TransferLeaderRequest<Types>,
    ) -> Result<TransferLeaderResponse<Types>, MemberStopped>;

    /// As the leader, before a member is sent its snapshot: writes a smaller one, if that pays. True if it did.
    async fn shrink_snapshot(&self) -> bool;

    /// Takes over a snapshot that arrived in `file`.
    async fn install(&self, vote: Vote, file: SnapshotFile)
    -> Result<SnapshotResponse<Types>, MemberStopped>;

    /// As the leader: up to where a follower must have applied to answer a strong read that is asked now.
    async fn read_index(&self, question: ReadIndex) -> Result<ReadAt, MemberStopped>;

    /// Whether the object store takes a write from here now.
    async fn try_store(&self) -> Stored;

    /// As the leader: takes a node in. May be repeated until it answers that it is done.
    async fn join(&self, join: Join) -> Result<Joined, MemberStopped>;
}
