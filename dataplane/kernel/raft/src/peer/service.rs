//! The server side of the peer protocol. [`Service`] validates each call and dispatches it to the group's
//! member.

use super::generated::peer_server::{Peer, PeerServer};
use super::links::MESSAGE_BYTES_MAX;
use super::member::{Member, MemberStopped};
use super::snapshot::Incoming;
use super::wire::{
    Append, Appended, Ballot, BatchedReply, BatchedRequest, BodyTicket, FROM, GROUP, Hello, INCARNATION,
    Join, Joined, Known, Malformed, PROTOCOLS, Part, ReadAt, ReadIndex, SnapshotPart, SnapshotTaken, Stored,
    TO, Transfer, Transferred, TryStore, Voted,
};
use super::{Peers, accept, batch, forward, tls};
use crate::raft::Types;
use futures::stream::BoxStream;
use futures::{FutureExt, StreamExt, future};
use openraft::raft::{AppendEntriesRequest, VoteRequest};
use orion_api::NodeId;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tokio_util::task::task_tracker::TaskTrackerToken;
use tonic::metadata::MetadataMap;
use tonic::transport::Server;
use tonic::transport::server::TcpIncoming;
use tonic::{Request, Response, Status, Streaming};

/// HTTP/2 flow-control window of a stream.
const STREAM_WINDOW: u32 = 4 << 20;

/// Flow-control window of a connection: the maximum that HTTP/2 allows.
///
/// INVARIANT: requests whose bodies wait for memory do not block other requests. The forwarding node accounts
/// for them meanwhile (`http/replay.rs` in `orion-http`). Tested by
/// `bodies_that_are_not_read_hold_up_no_other_request`.
const CONNECTION_WINDOW: u32 = (1 << 31) - 1;

/// Keepalive interval for detecting dead peers. It is long because each ping wakes both sides, even when
/// idle.
const PROBE: Duration = Duration::from_secs(5);

/// Maximum concurrent calls per connection. It exceeds a node's number of clients, which may all forward
/// writes.
const CALLS_MAX: u32 = 8192;

pub(super) async fn serve(
    peers: Arc<Peers>,
    listener: TcpListener,
    stop: CancellationToken,
) -> Result<(), tonic::transport::Error> {
    let mut server = Server::builder()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        .max_concurrent_streams(CALLS_MAX)
        // A client that disconnects resets its call. By default, 20 pending resets close the connection and
        // fail all other clients' writes. Tested by `cancelled_calls_end_no_connection`.
        .http2_max_pending_accept_reset_streams(Some(CALLS_MAX as usize))
        .http2_keepalive_interval(Some(PROBE))
        .http2_keepalive_timeout(Some(PROBE));
    let (tls, handshakes) = (peers.tls.clone(), peers.threads.handshakes.clone());
    let service = answers(peers);
    // Small messages must not wait for more to send.
    let incoming = TcpIncoming::from(listener).with_nodelay(Some(true));
    let router = server.add_service(service);
    let serving = match tls {
        None => router
            .serve_with_incoming(accept::in_the_clear(incoming))
            .left_future(),
        Some(tls) => router
            .serve_with_incoming(tls::accepted(tls, incoming, handshakes))
            .right_future(),
    };
    // Streams of entries never end by themselves: connections are cut.
    match future::select(Box::pin(serving), Box::pin(stop.cancelled())).await {
        future::Either::Left((served, _)) => served,
        future::Either::Right(_) => Ok(()),
    }
}

/// The gRPC service, independent of the transport.
pub type Answers = PeerServer<Service>;

pub(super) fn answers(peers: Arc<Peers>) -> Answers {
    PeerServer::new(Service { peers })
        .max_decoding_message_size(MESSAGE_BYTES_MAX)
        .max_encoding_message_size(MESSAGE_BYTES_MAX)
}

pub struct Service {
    peers: Arc<Peers>,
}

/// Node id in metadata.
fn id(metadata: &MetadataMap, key: &str) -> Option<NodeId> {
    metadata.get(key)?.to_str().ok()?.parse().ok()
}

fn protocols(metadata: &MetadataMap) -> Option<(u32, u32)> {
    let (oldest, newest) = metadata.get(PROTOCOLS)?.to_str().ok()?.split_once('-')?;
    Some((oldest.parse().ok()?, newest.parse().ok()?))
}

impl Service {
    /// INVARIANT: a call that is addressed to another node, or has no protocol in common with this one, is
    /// rejected. Every call is checked, because members that know each other do not greet. Tested by
    /// `a_call_without_a_common_protocol_is_refused`.
    fn check_meant(&self, metadata: &MetadataMap) -> Result<NodeId, Status> {
        let speaks = self.peers.own.check_speaks(protocols(metadata).unwrap_or((1, 1)));
        speaks.map_err(Status::unimplemented)?;
        let own = NodeId(self.peers.own.node);
        if id(metadata, TO) != Some(own) {
            let text = format!("this is node {own}, but the call is addressed to another node");
            return Err(Status::failed_precondition(text));
        }
        id(metadata, FROM).ok_or_else(|| Status::invalid_argument("the call has no sender node id"))
    }

    fn router(&self) -> Result<axum::Router, Status> {
        let router = self.peers.router.get().cloned();
        router.ok_or_else(|| Status::unavailable("this node does not serve clients yet"))
    }

    fn member(&self, metadata: &MetadataMap) -> Result<Arc<dyn Member>, Status> {
        self.check_meant(metadata)?;
        let group = metadata
            .get(GROUP)
            .and_then(|name| name.to_str().ok())
            .unwrap_or_default();
        let member = self.peers.member(group);
        let member =
            member.ok_or_else(|| Status::not_found(format!("this node is not in group {group:?}")))?;
        let number = |text: &str| text.parse::<u64>().ok();
        let theirs = metadata
            .get(INCARNATION)
            .and_then(|text| number(text.to_str().ok()?));
        let own = member.incarnation().0;
        if theirs != Some(own) {
            let text = format!(
                "this node is in incarnation {own} of the group, but the caller is in a different one"
            );
            return Err(Status::failed_precondition(text));
        }
        Ok(member)
    }
}

fn stopped(stopped: MemberStopped) -> Status {
    Status::unavailable(stopped.0)
}

fn malformed(error: Malformed) -> Status {
    Status::invalid_argument(error.to_string())
}

fn append_request(message: Result<Append, Status>) -> Option<AppendEntriesRequest<Types>> {
    match message {
        Ok(append) => AppendEntriesRequest::try_from(append)
            .inspect_err(
                |error| tracing::warn!(%error, "closing a replication stream after a malformed message"),
            )
            .ok(),
        Err(status) => {
            tracing::debug!(%status, "a replication stream ended");
            None
        }
    }
}

fn disk(error: std::io::Error) -> Status {
    Status::unavailable(format!("cannot store the snapshot: {error}"))
}

#[tonic::async_trait]
impl Peer for Service {
    async fn hello(&self, request: Request<Hello>) -> Result<Response<Known>, Status> {
        let hello = request.into_inner();
        if self.peers.own.check_speaks(hello.protocols()).is_ok() && hello.node != self.peers.own.node {
            self.peers
                .links
                .learn_from_itself(NodeId(hello.node), &hello.address);
        }
        Ok(Response::new(Known {
            own: Some(self.peers.own.clone()),
            groups: self.peers.known(),
        }))
    }

    type AppendStream = BoxStream<'static, Result<Appended, Status>>;

    async fn append(
        &self,
        request: Request<Streaming<Append>>,
    ) -> Result<Response<Self::AppendStream>, Status> {
        let member = self.member(request.metadata())?;
        let messages = request.into_inner();
        // A message that does not come through ends the stream: the leader begins another one.
        let requests = messages.scan((), |(), message| future::ready(append_request(message)));
        let answers = member.append(requests.boxed());
        let answers = answers.map(move |answer| {
            let mut appended = Appended::from(answer.map_err(stopped)?);
            appended.is_patient = member.tolerates_delay();
            Ok(appended)
        });
        Ok(Response::new(answers.boxed()))
    }

    async fn heartbeat(&self, request: Request<Append>) -> Result<Response<Appended>, Status> {
        let member = self.member(request.metadata())?;
        let mut heartbeat = request.into_inner();
        if let Some(why) = heartbeat.retired.take() {
            member.retire(why);
        }
        let lacks_quorum = heartbeat.lacks_quorum;
        let [lease, election] =
            [heartbeat.lease_ms, heartbeat.election_ms].map(|ms| Duration::from_millis(ms.into()));
        let request = AppendEntriesRequest::try_from(heartbeat).map_err(malformed)?;
        // INVARIANT: heartbeats from a leader that has lost its quorum do not keep a member ready. Tested by
        // `no_member_is_ready_without_a_quorum`.
        if !lacks_quorum {
            member.note_call(request.leader_commit.map(|id| id.index));
        }
        let term = request.vote.leader_id.term;
        let promise = member.promise().map(|it| (it, it.ballots_answered()));
        let mut appended = Appended::from(member.heartbeat(request).await.map_err(stopped)?);
        if let Some((promise, answered)) = promise.filter(|_| appended.accepts_leader()) {
            appended.promised_ms = promise.make(answered, term, lease, election).as_millis() as u32;
        }
        appended.is_full = member.is_full();
        Ok(Response::new(appended))
    }

    async fn vote(&self, request: Request<Ballot>) -> Result<Response<Voted>, Status> {
        let member = self.member(request.metadata())?;
        let ballot = request.into_inner();
        let pre = ballot.pre;
        if pre {
            self.peers.stalls.admit_pre_vote()?;
        }
        let request = VoteRequest::try_from(ballot).map_err(malformed)?;
        Ok(Response::new(
            member.vote(request, pre).await.map_err(stopped)?.into(),
        ))
    }

    async fn transfer(&self, request: Request<Transfer>) -> Result<Response<Transferred>, Status> {
        let member = self.member(request.metadata())?;
        let request = request.into_inner().try_into().map_err(malformed)?;
        Ok(Response::new(
            member.transfer(request).await.map_err(stopped)?.into(),
        ))
    }

    async fn snapshot(
        &self,
        request: Request<Streaming<SnapshotPart>>,
    ) -> Result<Response<SnapshotTaken>, Status> {
        let member = self.member(request.metadata())?;
        let mut parts = request.into_inner();
        let mut incoming = Incoming::create(&self.peers.incoming).await.map_err(disk)?;
        let mut vote = None;
        loop {
            let part = parts.message().await?;
            let part = part.ok_or_else(|| malformed(Malformed("snapshot (truncated)")))?;
            vote = vote.or(part.vote);
            incoming.write(part.bytes).await.map_err(disk)?;
            if part.last {
                break;
            }
        }
        let vote = vote.ok_or_else(|| malformed(Malformed("snapshot")))?;
        let file = incoming.finish().await.map_err(disk)?;
        // Finish even if the caller disconnects. The file must exist until Raft has taken it, because Raft
        // treats a missing file as a disk failure.
        let installing = tokio::spawn(async move {
            let taken = member.install(vote.into(), file).await;
            drop(incoming);
            taken
        });
        let taken = installing
            .await
            .map_err(|error| Status::aborted(error.to_string()))?;
        let taken = taken.map_err(stopped)?;
        Ok(Response::new(SnapshotTaken {
            vote: Some((&taken.vote).into()),
        }))
    }

    async fn read_index(&self, request: Request<ReadIndex>) -> Result<Response<ReadAt>, Status> {
        let member = self.member(request.metadata())?;
        let at = member.read_index(request.into_inner()).await.map_err(stopped)?;
        Ok(Response::new(at))
    }

    async fn try_store(&self, request: Request<TryStore>) -> Result<Response<Stored>, Status> {
        Ok(Response::new(self.member(request.metadata())?.try_store().await))
    }

    async fn join(&self, request: Request<Join>) -> Result<Response<Joined>, Status> {
        let member = self.member(request.metadata())?;
        let joined = member.join(request.into_inner()).await.map_err(stopped)?;
        Ok(Response::new(joined))
    }

    type ForwardStream = BoxStream<'static, Result<Part, Status>>;

    async fn forward(
        &self,
        request: Request<Streaming<Part>>,
    ) -> Result<Response<Self::ForwardStream>, Status> {
        let from = self.check_meant(request.metadata())?;
        let router = self.router()?;
        let answering = self.peers.forwarded.token();
        if self.peers.forwarded.is_closed() {
            // Nothing was applied, so the caller can try another node.
            return Err(Status::failed_precondition("this node is shutting down"));
        }
        let answering_here = forward::answer(router, from, request.into_inner());
        // The request is cancelled if the forwarding node disconnects.
        let reply = AbortOnDropHandle::new(self.peers.threads.requests.spawn(answering_here)).await;
        let reply = reply.map_err(|error| Status::aborted(error.to_string()))??;
        Ok(tracked(reply, answering))
    }

    type ForwardBatchesStream = BoxStream<'static, Result<BatchedReply, Status>>;

    async fn forward_batches(
        &self,
        request: Request<Streaming<BatchedRequest>>,
    ) -> Result<Response<Self::ForwardBatchesStream>, Status> {
        let from = self.check_meant(request.metadata())?;
        let replies = batch::serve(&self.peers, self.router()?, from, request.into_inner());
        Ok(Response::new(replies))
    }

    type FetchBodyStream = Parts;

    async fn fetch_body(&self, request: Request<BodyTicket>) -> Result<Response<Parts>, Status> {
        self.check_meant(request.metadata())?;
        let answering = self.peers.forwarded.token();
        let body = self.peers.parked.take(request.get_ref().ticket);
        let body = body.ok_or_else(|| Status::aborted("the reply was dropped with its stream"))?;
        Ok(tracked(forward::body_parts(body).boxed(), answering))
    }
}

type Parts = BoxStream<'static, Result<Part, Status>>;

/// Tracks a forwarded request until its last chunk is sent.
fn tracked(reply: Parts, answering: TaskTrackerToken) -> Response<Parts> {
    let reply = reply.inspect(move |_| {
        let _ = &answering;
    });
    Response::new(reply.boxed())
}
