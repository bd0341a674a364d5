//! A stub network for a group with one member, which has no peers to call.

use super::{Place, SnapshotFile, Types, Vote};
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{AppendEntriesRequest, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use openraft::type_config::alias::SnapshotOf;
use openraft::{AnyError, OptionalSend};
use std::future::Future;

/// A network without peers: every call fails as unreachable.
#[derive(Clone, Copy, Debug, Default)]
pub struct SingleNodeNetwork;

fn nobody() -> Unreachable<Types> {
    Unreachable::new(&AnyError::error("this group has one member"))
}

impl RaftNetworkFactory<Types> for SingleNodeNetwork {
    type Network = SingleNodeNetwork;

    async fn new_client(&mut self, _target: u64, _node: &Place) -> SingleNodeNetwork {
        SingleNodeNetwork
    }
}

impl RaftNetworkV2<Types> for SingleNodeNetwork {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        _request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        Err(RPCError::Unreachable(nobody()))
    }

    async fn vote(
        &mut self,
        _request: VoteRequest<Types>,
        _option: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        Err(RPCError::Unreachable(nobody()))
    }

    async fn full_snapshot(
        &mut self,
        _vote: Vote,
        _snapshot: SnapshotOf<Types, SnapshotFile>,
        _cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        Err(StreamingError::Unreachable(nobody()))
    }
}
