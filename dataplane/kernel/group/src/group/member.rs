//! Handles the requests that other members send to this one: appends, heartbeats, votes and snapshots.

use super::handle::lags_behind;
use super::{Error, Group};
use crate::group::snapshot_file::ReadSnapshot;
use async_trait::async_trait;
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use orion_core::durable;
use orion_core::error_chain;
use orion_raft::peer::wire::{Join, Joined, KnownGroup, KnownMember, ReadAt, ReadIndex, Stored};
use orion_raft::peer::{Member, MemberStopped};
use orion_raft::raft::{Promise, SnapshotFile, Types, Vote};
use orion_storage::owner::Incarnation;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// For this long after a read had to wait for an entry, the leader announces each commit to this member at
/// once.
const EAGER: Duration = Duration::from_secs(1);

fn stopped(error: &(dyn StdError + 'static)) -> MemberStopped {
    MemberStopped(error_chain::text(error))
}

#[async_trait]
impl Member for Group {
    fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    fn known(&self) -> KnownGroup {
        let metrics = self.metrics();
        let membership = metrics.membership_config.membership().clone();
        let votes = |id: &u64| membership.voter_ids().any(|voter| voter == *id);
        let members = membership.nodes().map(|(id, node)| KnownMember {
            node: *id,
            address: node.address.clone(),
            votes: votes(id),
        });
        KnownGroup {
            name: self.name.to_string(),
            leader: metrics.current_leader.unwrap_or(0),
            members: members.collect(),
            incarnation: self.incarnation.0,
            has_ended: self.catalog.has_ended(),
        }
    }

    fn append(
        &self,
        requests: BoxStream<'static, AppendEntriesRequest<Types>>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, MemberStopped>> {
        let calls = Arc::clone(&self.calls);
        let requests = requests.inspect(move |request| {
            calls.note(request.leader_commit.map(|id| id.index));
        });
        let answers = self.raft.stream_append(requests);
        answers
            .map(|answer| answer.map_err(|error| stopped(&error)))
            .boxed()
    }

    fn is_full(&self) -> bool {
        !self.has_disk_space() || self.disk_hangs()
    }

    fn retire(&self, why: String) {
        Group::retire(self, why);
    }

    fn note_call(&self, committed: Option<u64>) {
        self.calls.note(committed);
    }

    fn tolerates_delay(&self) -> bool {
        self.awaited.lock().is_none_or(|at| at.elapsed() > EAGER)
    }

    /// INVARIANT: a heartbeat does not wait for earlier entries to reach the disk. Otherwise the leader would
    /// stop accepting writes whenever its followers' disks stall for longer than the lease. (Raft's thread
    /// does wait once for a disk that was fast until then: see `log/flusher.rs` in `orion_raft`.) Tested by
    /// `a_disk_that_stalls_costs_no_lease`.
    ///
    /// LIMIT: a heartbeat waits while a snapshot is installed. This member could not acknowledge writes then
    /// either.
    async fn heartbeat(
        &self,
        request: AppendEntriesRequest<Types>,
    ) -> Result<AppendResult<Types>, MemberStopped> {
        let arrived = Instant::now();
        let answer = self.raft.append_entries(request).await;
        if let Ok(Ok(_)) = answer {
            self.log.election().note_leader(arrived);
        }
        answer.map_err(|error| stopped(&error))
    }

    fn promise(&self) -> Option<&Promise> {
        Some(&self.promise)
    }

    /// INVARIANT: a restarted voter grants no vote while a leader may still rely on its earlier vote.
    /// openraft ensures that if it finds the vote on disk, but a disk from a backup lacks it. A leader that
    /// hands over no longer relies on any vote. Tested by `a_voter_that_was_started_again_waits`.
    async fn vote(
        &self,
        request: VoteRequest<Types>,
        pre: bool,
    ) -> Result<VoteResponse<Types>, MemberStopped> {
        if Instant::now() < self.votes_from && request.leadership_transfer_from.is_none() {
            return Err(MemberStopped(
                "this voter has just restarted and does not vote yet".into(),
            ));
        }
        // INVARIANT: no vote goes to a candidate that lacks archived entries. A disk from a backup has lost
        // entries that it acknowledged, and could form a majority with a member that never had them. Tested
        // by `a_member_behind_the_archive_starts_and_votes_only_for_nodes_that_have_it`.
        if lags_behind(request.last_log_id.map(|id| id.index), self.committed_below) {
            return Err(MemberStopped(
                "the candidate lacks entries that the archive has".into(),
            ));
        }
        let promised = || MemberStopped("this voter has promised its vote to the leader".into());
        let voted = match pre {
            true if self.promise.holds() => return Err(promised()),
            true => self.raft.pre_vote(request).await,
            false => {
                let released_in = request
                    .leadership_transfer_from
                    .as_ref()
                    .map(|from| from.leader_id.term);
                let _voting = self.promise.admit(released_in).ok_or_else(promised)?;
                let candidate = &request.vote.leader_id;
                if !self
                    .leadership
                    .lease
                    .admit_vote((candidate.term, candidate.node_id))
                {
                    return Err(promised());
                }
                let voted = self.raft.vote(request).await;
                if voted.as_ref().is_ok_and(|it| it.vote_granted) {
                    self.promise.note_vote();
                }
                voted
            }
        };
        // Check this last, because a pre-vote may have queued behind the write of a vote.
        if pre && self.log.election().is_in_progress() {
            return Err(MemberStopped("an election is under way".into()));
        }
        voted.map_err(|error| stopped(&error))
    }

    async fn transfer(
        &self,
        request: TransferLeaderRequest<Types>,
    ) -> Result<TransferLeaderResponse<Types>, MemberStopped> {
        let transferred = self.raft.handle_transfer_leader(request).await;
        transferred.map_err(|error| stopped(&error))
    }

    async fn shrink_snapshot(&self) -> bool {
        self.prepare_catch_up_again().await
    }

    /// INVARIANT: a damaged snapshot never reaches Raft, which would treat it as a disk failure and stop.
    /// Tested by `a_flipped_bit_in_a_local_snapshot_is_corruption_and_never_another_state`.
    async fn install(
        &self,
        vote: Vote,
        file: SnapshotFile,
    ) -> Result<SnapshotResponse<Types>, MemberStopped> {
        let arrived = file.clone();
        let checked = durable::run_blocking(move || arrived.check()).await;
        checked
            .map_err(|error| stopped(&error))?
            .map_err(|error| stopped(&error))?;
        let meta = file.meta().map_err(|error| stopped(&error))?;
        let snapshot = SnapshotOf::<Types, SnapshotFile> { meta, snapshot: file };
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed.map_err(|error| stopped(&error))
    }

    async fn read_index(&self, question: ReadIndex) -> Result<ReadAt, MemberStopped> {
        self.read_at(question)
            .await
            .map_err(|error: Error| stopped(&error))
    }

    async fn try_store(&self) -> Stored {
        Stored {
            works: self.can_store().await,
            cached_bytes: self.pages.cache.bytes(),
        }
    }

    async fn join(&self, join: Join) -> Result<Joined, MemberStopped> {
        self.take_in(join).await.map_err(|error| stopped(&error))
    }
}
