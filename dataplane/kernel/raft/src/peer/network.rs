//! Implements openraft's network traits on top of this node's peer connections.

use super::heartbeat::Heartbeats;
use super::wire::{Append, Appended, Ballot, Malformed, SnapshotTaken, Transfer};
use super::{Link, Peers, counters, notices, shared_stream, snapshot};
use crate::raft::{ELECTION_WAIT_MAX, Election, Lease, Place, Promise, SnapshotFile, Types, Vote};
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use futures::{Stream, StreamExt, future, stream};
use openraft::errors::{NetworkError, RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, stream_append_sequential};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use openraft::type_config::alias::SnapshotOf;
use openraft::{AnyError, OptionalSend};
use orion_api::admin::Timings;
use orion_api::{GroupName, NodeId};
use orion_core::clock::Boottime;
use orion_core::incarnation::Incarnation;
use parking_lot::Mutex;
use prost::Message;
use std::collections::VecDeque;
use std::error::Error as StdError;
use std::future::Future;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// Pause before a peer that could not be reached is called again.
const PAUSE: Duration = Duration::from_millis(100);

/// Limits the rate of snapshot retries to a member that rejects them, for example because its disk is full.
const REFUSED_BYTES_A_MS: u64 = 32 << 10;

/// Minimum timeout of a single call.
///
/// INVARIANT: it exceeds openraft's timeouts, which are the heartbeat interval and the minimum election
/// timeout. A late response is still useful, and if all responses timed out, no leader could be elected.
/// Tested by `members_that_are_far_apart_write_and_read` and `voters_with_slow_disks_elect_a_leader`.
pub(super) const CALL: Duration = Duration::from_secs(1);

/// Minimum timeout of a vote request. The voter responds only when its vote is durable.
const VOTE: Duration = ELECTION_WAIT_MAX;

/// The reason why a group has stopped serving, once it has.
pub type Retired = Arc<OnceLock<String>>;

/// Creates one group's connections to its members. It also updates the leader lease, which depends on send
/// times.
#[derive(Clone, Debug)]
pub struct Network {
    /// The node's peer transport.
    pub peers: Arc<Peers>,
    /// The name of the group.
    pub group: GroupName,
    /// The incarnation of the group, sent with every call.
    pub incarnation: Incarnation,
    /// The leader lease, extended by accepted requests.
    pub lease: Arc<Lease>,
    /// The election state, which can suppress pre-votes.
    pub election: Arc<Election>,
    /// The index up to which the log must be purged, even if a member still needs those entries.
    pub log_goes: watch::Receiver<u64>,
    /// Sent with heartbeats once the group has stopped serving.
    pub retired: Retired,
    /// The group's timings.
    pub timings: watch::Receiver<Timings>,
    /// This member's promises, which can suppress its ballots.
    pub promise: Promise,
}

impl RaftNetworkFactory<Types> for Network {
    type Network = Connection;

    async fn new_client(&mut self, target: u64, node: &Place) -> Connection {
        self.peers
            .links
            .learn_from_membership(NodeId(target), &node.address);
        Connection {
            network: self.clone(),
            target: NodeId(target),
            broken: Arc::default(),
            may_shrink: true,
            heartbeats: Heartbeats::default(),
        }
    }
}

/// Calls of one group to one member.
#[derive(Debug)]
pub struct Connection {
    network: Network,
    target: NodeId,
    /// When a stream to it last broke. openraft begins the next one at once.
    broken: Arc<Mutex<Option<Instant>>>,
    /// Whether to try shrinking the snapshot. openraft uses one connection for all attempts to send a
    /// snapshot. It is shrunk once, and again after the member was unreachable.
    may_shrink: bool,
    heartbeats: Heartbeats,
}

pub(super) type CallError = RPCError<Types>;

fn unreachable(error: &(impl StdError + 'static)) -> Unreachable<Types> {
    Unreachable::new(error)
}

/// A peer that refused or broke a call: openraft pauses before the next one.
fn refused(status: tonic::Status) -> CallError {
    RPCError::Unreachable(unreachable(&status))
}

/// Awaits a single call with a timeout.
///
/// INVARIANT: every call times out. openraft never cancels a call and sends no heartbeat while one is in
/// flight, so a lost message would stop heartbeats for good. Tested by
/// `an_unanswered_heartbeat_ends`.
pub(super) async fn in_time<T>(
    time: Duration,
    call: impl Future<Output = Result<tonic::Response<T>, tonic::Status>>,
) -> Result<T, CallError> {
    match tokio::time::timeout(time, call).await {
        Ok(answer) => answer.map(tonic::Response::into_inner).map_err(refused),
        Err(late) => Err(RPCError::Network(NetworkError::new(&late))),
    }
}

/// Completes when a member whose log ends at `matched` needs entries that must be purged.
///
/// INVARIANT: no member can block the leader's purge. openraft keeps every entry that a stream may still
/// send, so a connected member with a full disk would fill the leader's disk too. Once its stream is closed,
/// the member gets a snapshot instead. Tested by
/// `a_member_that_accepts_no_entries_does_not_fill_the_others_disks`.
async fn is_left_behind(matched: Arc<AtomicU64>, mut log_goes: watch::Receiver<u64>) {
    while log_goes.changed().await.is_ok() {
        if matched.load(Ordering::Relaxed) < *log_goes.borrow_and_update() {
            return;
        }
    }
    // The group is gone, and its streams with it.
    std::future::pending().await
}

/// INVARIANT: the lease records a commit index before that index is sent to any member.
pub(super) fn tells(lease: &Lease, request: &AppendEntriesRequest<Types>) {
    if let Some(committed) = &request.leader_commit {
        lease.tells(committed.index);
    }
}

pub(super) fn malformed(error: Malformed) -> CallError {
    RPCError::Network(NetworkError::new(&error))
}

impl Connection {
    /// Asked for at each call, because the address may have changed.
    fn link(&self) -> Result<Arc<Link>, Unreachable<Types>> {
        let link = self.network.peers.links.to(self.target);
        link.ok_or_else(|| {
            let target = self.target;
            Unreachable::new(&AnyError::error(format!(
                "the address of node {target} is unknown"
            )))
        })
    }

    /// Waits where a stream broke a moment ago.
    async fn pause(&self) {
        let broken = *self.broken.lock();
        if let Some(at) = broken {
            tokio::time::sleep_until(at + PAUSE).await;
        }
    }

    fn request<T>(&self, link: &Link, message: T) -> tonic::Request<T> {
        link.request(Some((&self.network.group, self.network.incarnation)), message)
    }

    async fn ballot(&self, ballot: Ballot, time: Duration) -> Result<VoteResponse<Types>, CallError> {
        let link = self.link()?;
        let ballot = self.request(&link, ballot);
        let voted = in_time(time, link.control.clone().vote(ballot)).await?;
        voted.try_into().map_err(malformed)
    }

    async fn send_snapshot(
        &self,
        vote: &Vote,
        file: &SnapshotFile,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let link = self.link()?;
        let _in_flight = Arc::clone(&link.snapshots);
        let parts = snapshot::parts(file, vote)
            .await
            .map_err(|error| unreachable(&error))?;
        let peers = Arc::clone(&self.network.peers);
        let parts = parts.inspect(move |part| counters::add(&peers.counters.snapshots, part.encoded_len()));
        let message = self.request(&link, parts);
        let taken = link.bulk.clone().snapshot(message).await;
        let SnapshotTaken { vote } = taken.map_err(|status| unreachable(&status))?.into_inner();
        let vote = vote.ok_or_else(|| NetworkError::new(&Malformed("snapshot response")))?;
        Ok(SnapshotResponse::new(vote.into()))
    }

    /// Waits until the member is reachable. Returns true if it had to wait.
    ///
    /// INVARIANT: no snapshot is attempted while the member is unreachable. Each attempt reads and verifies
    /// the whole file, and the attempt that coincided with the member's return would send a snapshot that was
    /// not shrunk. Tested by `a_snapshot_is_tried_again_only_when_its_member_is_back`.
    async fn comes_back(&mut self) -> bool {
        let mut was_away = false;
        while !self.is_there().await {
            was_away = true;
            tokio::time::sleep(PAUSE).await;
        }
        self.may_shrink |= was_away;
        was_away
    }

    /// Whether this node has replaced its snapshot by a smaller one.
    async fn shrinks_snapshot(&mut self) -> bool {
        let own = self.network.peers.member(self.network.group.as_str());
        match own.filter(|_| std::mem::take(&mut self.may_shrink)) {
            Some(own) => own.shrink_snapshot().await,
            None => false,
        }
    }

    /// Whether the member itself answers, and has begun the group.
    async fn is_there(&self) -> bool {
        let Network { peers, group, .. } = &self.network;
        peers.links.ask_of(self.target, group).await.is_some()
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _option: RPCOption,
    ) -> Result<AppendResult<Types>, CallError> {
        let to = (self.target.0, self.link()?);
        self.heartbeats.send(&self.network, to, request).await
    }

    fn stream_append<'s, S>(
        &'s mut self,
        requests: S,
        option: RPCOption,
    ) -> BoxFuture<'s, Result<BoxStream<'s, Result<AppendResult<Types>, CallError>>, CallError>>
    where
        S: Stream<Item = AppendEntriesRequest<Types>> + OptionalSend + Unpin + 'static,
    {
        // INVARIANT: a heartbeat, which openraft sends as a stream of one, never waits behind entries.
        // Tested by `a_heartbeat_goes_before_entries`.
        if requests.size_hint() == (1, Some(1)) {
            return stream_append_sequential(self, requests, option);
        }
        Box::pin(async move {
            self.pause().await;
            let broken = Arc::clone(&self.broken);
            let note = move |error: CallError| {
                *broken.lock() = Some(Instant::now());
                error
            };
            let link = self.link()?;
            // Answers come in the order of the requests.
            let in_flight: Arc<Mutex<VecDeque<(u64, Boottime)>>> = Arc::default();
            let (sent, peers) = (Arc::clone(&in_flight), Arc::clone(&self.network.peers));
            let lease = Arc::clone(&self.network.lease);
            // Not known before the first request.
            let matched = Arc::new(AtomicU64::new(u64::MAX));
            let first = Arc::clone(&matched);
            let is_patient = Arc::new(AtomicBool::new(false));
            let (requests, loan) = shared_stream::lend(requests);
            let messages = notices::merged(requests, Arc::clone(&is_patient)).map(move |request| {
                let before = request.prev_log_id.map_or(0, |id| id.index);
                let _ = first.compare_exchange(u64::MAX, before, Ordering::Relaxed, Ordering::Relaxed);
                let term = request.vote.leader_id.term;
                tells(&lease, &request);
                sent.lock().push_back((term, lease.now()));
                let append = Append::from(request);
                counters::add(&peers.counters.entries, append.encoded_len());
                append
            });
            let message = self.request(&link, messages);
            let answers = link.log.clone().append(message).await;
            let answers = answers.map_err(|status| note(refused(status)))?;
            let (lease, target) = (Arc::clone(&self.network.lease), self.target.0);
            let left_behind = is_left_behind(Arc::clone(&matched), self.network.log_goes.clone());
            let ended = note.clone();
            let answers = answers.into_inner().map(move |answer| {
                // Keep sending requests for as long as the response stream exists.
                let _kept = &loan;
                let appended: Appended = answer.map_err(|status| note(refused(status)))?;
                is_patient.store(appended.is_patient, Ordering::Relaxed);
                let asked = in_flight.lock().pop_front();
                if let Some((term, sent)) = asked.filter(|_| appended.accepts_leader()) {
                    lease.accepted(term, target, sent);
                }
                let result = appended.result(None).map_err(malformed)?;
                if let Ok(Some(id)) = &result {
                    matched.store(id.index, Ordering::Relaxed);
                }
                Ok(result)
            });
            // A stream that ends without being cut has received all its responses.
            let is_cut = Arc::new(AtomicBool::new(false));
            let was_cut = Arc::clone(&is_cut);
            let cut = async move {
                left_behind.await;
                is_cut.store(true, Ordering::Relaxed);
            };
            let end = async move {
                let why = "the entries that the member needs are about to be purged";
                let is_cut = was_cut.load(Ordering::Relaxed);
                is_cut.then(|| Err(ended(refused(tonic::Status::out_of_range(why)))))
            };
            let end = stream::once(end).filter_map(future::ready);
            Ok(answers.take_until(Box::pin(cut)).chain(end).boxed())
        })
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        let released_in = request
            .leadership_transfer_from
            .as_ref()
            .map(|from| from.leader_id.term);
        // Raft has voted for itself already, so it accepts no further heartbeat of the old leader.
        if self.network.promise.admit(released_in).is_none() {
            return Err(refused(tonic::Status::unavailable(
                "this member has promised its vote",
            )));
        }
        self.network.promise.note_vote();
        self.ballot(Ballot::new(&request, false), option.hard_ttl().max(VOTE))
            .await
    }

    async fn pre_vote(
        &mut self,
        request: VoteRequest<Types>,
        option: RPCOption,
    ) -> Result<VoteResponse<Types>, CallError> {
        self.network.peers.stalls.admit_pre_vote().map_err(refused)?;
        let withheld = || refused(tonic::Status::unavailable("an election is under way or not due"));
        if self.network.election.is_in_progress() || !self.network.promise.may_campaign() {
            return Err(withheld());
        }
        let voted = self
            .ballot(Ballot::new(&request, true), option.hard_ttl().max(CALL))
            .await?;
        // openraft would count a late grant toward its next round, and preempt its own election.
        self.network
            .promise
            .may_campaign()
            .then_some(voted)
            .ok_or_else(withheld)
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: SnapshotOf<Types, SnapshotFile>,
        cancel: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _option: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        let attempt = async {
            if self.comes_back().await || self.shrinks_snapshot().await {
                // After this kind of error openraft reads the newest one, at once.
                return Err(NetworkError::new(&AnyError::error("there may be a newer snapshot now")).into());
            }
            let sent = self.send_snapshot(&vote, &snapshot.snapshot).await;
            if sent.is_err() && self.is_there().await {
                let bytes = std::fs::metadata(&snapshot.snapshot.path).map_or(0, |file| file.len());
                tokio::time::sleep(Duration::from_millis(bytes / REFUSED_BYTES_A_MS)).await;
            }
            sent
        };
        tokio::select! {
            biased;
            sent = attempt => sent,
            closed = cancel => Err(closed.into()),
        }
    }

    async fn transfer_leader(
        &mut self,
        request: TransferLeaderRequest<Types>,
        option: RPCOption,
    ) -> Result<TransferLeaderResponse<Types>, CallError> {
        // INVARIANT: the lease of a term ends before any follower is released from its promise in that term.
        // The transfer may have been requested in an earlier term. Tested by
        // `a_hand_over_ends_the_lease_of_the_term_that_it_is_sent_in`.
        self.network.lease.give_away(request.from_leader().leader_id.term);
        let link = self.link()?;
        let message = self.request(&link, Transfer::from(&request));
        let transferred = in_time(
            option.hard_ttl().max(CALL),
            link.control.clone().transfer(message),
        )
        .await?;
        Ok(transferred.to(&request))
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(PAUSE)))
    }
}
