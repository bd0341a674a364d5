//! [`Member`] is the interface through which the peer service calls a group on this node.

use super::wire::{Join, Joined, KnownGroup, ReadAt, ReadIndex, Stored};
use crate::raft::{Promise, SnapshotFile, Types, Vote};
use async_trait::async_trait;
use futures::stream::BoxStream;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use orion_core::incarnation::Incarnation;

/// The group cannot handle the call, because it has stopped or is not ready yet.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct MemberStopped(pub String);

/// A member of a group, as its peers see it.
#[async_trait]
pub trait Member: Send + Sync {
    /// The incarnation of the group that this member belongs to.
    fn incarnation(&self) -> Incarnation;

    /// The group as this member knows it.
    fn known(&self) -> KnownGroup;

    /// Appends a stream of requests. The responses are in the same order.
    fn append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<Types>>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, MemberStopped>>;

    /// True while its log cannot grow.
    fn is_full(&self) -> bool;

    /// The leader has stopped serving, for a reason that applies to the whole group.
    fn retire(&self, why: String);

    /// Records a heartbeat, with its `committed` index, from a leader that has not reported losing its
    /// quorum.
    fn note_call(&self, committed: Option<u64>);

    /// True if no request has recently waited here for an entry to be applied.
    fn tolerates_delay(&self) -> bool;

    /// Handles a heartbeat, which identifies the leader and appends nothing.
    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, MemberStopped>;

    /// The promises that it makes to leaders with long timings, if it makes any.
    fn promise(&self) -> Option<&Promise> {
        None
    }

    /// Handles a vote request, or a pre-vote request if `pre` is set.
    async fn vote(
        &self,
        request: VoteRequest<Types>,
        pre: bool,
    ) -> Result<VoteResponse<Types>, MemberStopped>;

    /// Handles a leadership transfer, to this member or to another one.
    async fn transfer(
        &self,
        request: TransferLeaderRequest<Types>,
    ) -> Result<TransferLeaderResponse<Types>, MemberStopped>;

    /// On the leader, before a snapshot is sent: writes a smaller one if that is worthwhile. Returns true if
    /// it did.
    async fn shrink_snapshot(&self) -> bool;

    /// Takes over a snapshot that arrived in `file`.
    async fn install(&self, vote: Vote, file: SnapshotFile)
    -> Result<SnapshotResponse<Types>, MemberStopped>;

    /// On the leader: returns the index that a follower must apply before it serves a strong read.
    async fn read_index(&self, question: ReadIndex) -> Result<ReadAt, MemberStopped>;

    /// Checks whether this node can write to the object store.
    async fn try_store(&self) -> Stored;

    /// On the leader: adds a node to the group. The call may be repeated until it reports completion.
    async fn join(&self, join: Join) -> Result<Joined, MemberStopped>;
}
