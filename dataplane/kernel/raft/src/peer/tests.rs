//! Tests of the peer transport: greetings, addressing, forwarding, certificates and timeouts.

use super::links::MESSAGE_BYTES_MAX;
use super::testing::{peer, peer_of};
use super::wire::{FROM, Join, Joined, KnownGroup, PROTOCOL, ReadAt, ReadIndex, Stored, TO};
use super::{Error, Link, Member, MemberStopped, Network, Peers, Tls};
use crate::raft::{Lease, Place, SnapshotFile, Types, Vote};
use async_trait::async_trait;
use axum::body::{Body, Bytes};
use futures::StreamExt;
use futures::stream::BoxStream;
use openraft::errors::RPCError;
use openraft::network::v2::RaftNetworkV2;
use openraft::network::{RPCOption, RaftNetworkFactory};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, TransferLeaderRequest, TransferLeaderResponse,
    VoteRequest, VoteResponse,
};
use orion_api::{GroupName, NodeId};
use orion_core::clock::Clock;
use orion_core::incarnation::Incarnation;
use orion_testkit::authority::{Authority, write};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio_util::sync::DropGuard;

#[tokio::test]
async fn peers_that_greet_know_where_the_other_is() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, at_one, _stop) = peer(1, dir.path(), None).await;
    let (two, at_two, _stop) = peer(2, dir.path(), None).await;
    let known = one.links.greet(&at_two).await.expect("an answer");
    assert_eq!(known.own.expect("itself").node, 2);
    assert_eq!(one.links.to(NodeId(2)).expect("known").address, at_two);
    assert_eq!(two.links.to(NodeId(1)).expect("known").address, at_one);
    // An unchanged membership address does not override the greeting, but a new one does.
    two.links.learn_from_membership(NodeId(1), "old:1");
    assert_eq!(two.links.to(NodeId(1)).expect("known").address, "old:1");
    two.links.learn_from_itself(NodeId(1), &at_one);
    two.links.learn_from_membership(NodeId(1), "old:1");
    assert_eq!(two.links.to(NodeId(1)).expect("known").address, at_one);
}

#[tokio::test]
async fn releases_with_a_common_protocol_speak_with_each_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let (this, at_this, _stop) = peer(1, dir.path(), None).await;
    let (next, at_next, _stop) = peer_of(PROTOCOL..=PROTOCOL + 1, 2, dir.path(), None).await;
    let (later, at_later, _stop) = peer_of(PROTOCOL + 1..=PROTOCOL + 2, 3, dir.path(), None).await;
    this.links.greet(&at_next).await.expect("the next release");
    next.links.greet(&at_later).await.expect("the one after that");
    later.links.greet(&at_next).await.expect("the one before");
    for (from, to) in [(&this, &at_later), (&later, &at_this)] {
        let refused = from
            .links
            .greet(to)
            .await
            .expect_err("nothing in common")
            .to_string();
        assert!(refused.contains("speaks protocols"), "{refused}");
    }
    assert!(this.links.to(NodeId(3)).is_none() && later.links.to(NodeId(1)).is_none());
}

#[tokio::test]
async fn a_call_without_a_common_protocol_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let (_this, at_this, _stop) = peer(1, dir.path(), None).await;
    let (later, _, _stop) = peer_of(PROTOCOL + 1..=PROTOCOL + 2, 2, dir.path(), None).await;
    later.links.learn_from_membership(NodeId(1), &at_this);
    let link = later.links.to(NodeId(1)).expect("known");
    let group = "default".parse().expect("a name");
    let request = link.request(Some((&group, Incarnation(1))), ReadIndex::default());
    let refused = link.control.clone().read_index(request).await;
    let refused = refused.expect_err("refused");
    assert_eq!(refused.code(), tonic::Code::Unimplemented, "{refused}");
    assert!(refused.message().contains("speaks protocols"), "{refused}");
}

#[tokio::test]
async fn a_message_beyond_the_limit_is_refused_by_its_length() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    for (bytes, is_too_long) in [(MESSAGE_BYTES_MAX, false), (MESSAGE_BYTES_MAX + 1, true)] {
        // gRPC's prefix of a message, and none of its bytes.
        let prefix = [&[0][..], &(bytes as u32).to_be_bytes()].concat();
        let call = http::Request::post("/orion.peer.v1.Peer/Hello").body(Body::from(prefix));
        let answers = super::service::answers(Arc::clone(&one));
        let Ok(answer) = tower::ServiceExt::oneshot(answers, call.expect("a request")).await;
        let status = tonic::Status::from_header_map(answer.headers()).expect("an error");
        assert_eq!(status.code() == tonic::Code::OutOfRange, is_too_long, "{status}");
    }
}

#[tokio::test]
async fn a_call_for_another_node_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let (_two, at_two, _stop) = peer(2, dir.path(), None).await;
    // Node 3 was there before, as far as node 1 knows.
    one.links.learn_from_membership(NodeId(3), &at_two);
    let link = one.links.to(NodeId(3)).expect("known");
    let group = "default".parse().expect("a name");
    let request = link.request(Some((&group, Incarnation(1))), ReadIndex::default());
    assert!(request.metadata().contains_key(FROM) && request.metadata().contains_key(TO));
    let refused = link
        .control
        .clone()
        .read_index(request)
        .await
        .expect_err("refused");
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition, "{refused}");
    one.links.learn_from_itself(NodeId(2), &at_two);
    let link = one.links.to(NodeId(2)).expect("known");
    let request = link.request(Some((&group, Incarnation(1))), ReadIndex::default());
    let unknown = link
        .control
        .clone()
        .read_index(request)
        .await
        .expect_err("no such group");
    assert_eq!(unknown.code(), tonic::Code::NotFound, "{unknown}");
}

#[tokio::test]
async fn bodies_that_are_not_read_hold_up_no_other_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let (arrives, mut arrived) = tokio::sync::mpsc::unbounded_channel();
    let reads_one_piece = async move |body: Body| {
        let mut pieces = body.into_data_stream();
        let first = pieces.next().await.expect("a piece").expect("it arrives");
        arrives.send(first.len()).expect("the test waits");
        std::future::pending::<()>().await;
    };
    let (link, _stop) = link_to(axum::Router::new().fallback(reads_one_piece), dir.path()).await;
    let (large, mut passed) = (Bytes::from(vec![b' '; 5 << 20]), tokio::task::JoinSet::new());
    for _ in 0..12 {
        let link = Arc::clone(&link);
        let request = http::Request::post("/").body(Body::from(large.clone()));
        let request = request.expect("a request");
        passed.spawn(async move { super::forward_request(&link, request).await.map(drop) });
        let piece = tokio::time::timeout(Duration::from_secs(30), arrived.recv()).await;
        assert_eq!(piece.expect("it gets through"), Some(64 << 10));
    }
}

#[tokio::test]
async fn a_request_is_forwarded_with_its_whole_target() {
    let dir = tempfile::tempdir().expect("a folder");
    let echo = axum::Router::new().fallback(async |uri: http::Uri| uri.to_string());
    let (link, _stop) = link_to(echo, dir.path()).await;
    for target in ["/v2/pipeline?a=b", "http://app.example.com/v2/pipeline"] {
        let request = http::Request::post(target).body(Body::empty());
        assert_eq!(forwarded(&link, request).await, target);
    }
}

#[tokio::test]
async fn the_body_of_a_read_only_request_is_not_forwarded() {
    let dir = tempfile::tempdir().expect("a folder");
    let echo = axum::Router::new().fallback(async |body: Bytes| body);
    let (link, _stop) = link_to(echo, dir.path()).await;
    for (method, expected) in [("GET", ""), ("POST", "a body")] {
        let request = http::Request::builder().method(method).body(Body::from("a body"));
        assert_eq!(forwarded(&link, request).await, expected);
    }
}

#[tokio::test]
async fn a_forwarded_reply_states_its_length() {
    let dir = tempfile::tempdir().expect("a folder");
    let (link, _stop) = link_to(axum::Router::new().fallback(async || "five!"), dir.path()).await;
    let reply = super::forward_request(&link, http::Request::new(Body::empty())).await;
    assert_eq!(reply.expect("a reply").headers()["content-length"], "5");
}

/// A link to a node that serves client requests with these routes.
async fn link_to(routes: axum::Router, dir: &Path) -> (Arc<Link>, [DropGuard; 2]) {
    let (one, _, stop_one) = peer(1, dir, None).await;
    let (two, at_two, stop_two) = peer(2, dir, None).await;
    two.set_router(routes);
    one.links.learn_from_itself(NodeId(2), &at_two);
    (one.links.to(NodeId(2)).expect("known"), [stop_one, stop_two])
}

async fn forwarded(link: &Link, request: http::Result<http::Request<Body>>) -> Bytes {
    let reply = super::forward_request(link, request.expect("a request")).await;
    let body = axum::body::to_bytes(reply.expect("a reply").into_body(), usize::MAX).await;
    body.expect("all of it")
}

/// An authority and a node's certificate of it.
pub(super) fn certificates(dir: &Path, name: &str) -> Tls {
    let authority = Authority::new();
    write(
        dir,
        name,
        Some(authority.pem()),
        Some(&authority.certify("orion-peer", 4000)),
    );
    let own = |what: &str| dir.join(format!("{name}-{what}.pem"));
    Tls::read(&own("authority"), &own("certificate"), &own("key")).expect("read")
}

#[tokio::test]
async fn only_nodes_of_the_same_authority_speak_with_each_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let (ours, theirs) = (
        certificates(dir.path(), "ours"),
        certificates(dir.path(), "theirs"),
    );
    let (one, _, _stop) = peer(1, dir.path(), Some(ours.clone())).await;
    let (_two, at_two, _stop) = peer(2, dir.path(), Some(ours)).await;
    let (other, at_other, _stop) = peer(3, dir.path(), Some(theirs)).await;
    let (plain, at_plain, _stop) = peer(4, dir.path(), None).await;
    one.links.greet(&at_two).await.expect("the same authority");
    let unauthenticated = [
        (&one, &at_other),
        (&other, &at_two),
        (&one, &at_plain),
        (&plain, &at_two),
    ];
    for (from, to) in unauthenticated {
        let answer = from.links.greet(to).await;
        assert!(matches!(answer, Err(Error::Handshake { .. })), "{answer:?}");
    }
    let away = plain.links.greet("127.0.0.1:1").await;
    assert!(matches!(away, Err(Error::Call { .. })), "{away:?}");
}

// Frames as in RFC 9113, 3.4, 4.1 and 6: the library would not send them in these orders.
const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const CANCEL: [u8; 4] = 8u32.to_be_bytes();

fn frame(kind: u8, flags: u8, stream: u32, payload: &[u8]) -> Vec<u8> {
    let head = [0, 0, payload.len() as u8, kind, flags];
    [&head[..], &stream.to_be_bytes(), payload].concat()
}

/// Kind, flags, stream and payload of the next one, which must not end the connection.
async fn next_frame(connection: &mut TcpStream) -> (u8, u8, u32, Vec<u8>) {
    let head = connection.read_u32().await.expect("a frame");
    let flags = connection.read_u8().await.expect("its flags");
    let stream = connection.read_u32().await.expect("its stream");
    let (kind, mut payload) = (head as u8, vec![0; head as usize >> 8]);
    connection.read_exact(&mut payload).await.expect("its payload");
    assert_ne!(kind, GOAWAY, "{}", payload.escape_ascii());
    (kind, flags, stream, payload)
}

#[tokio::test]
async fn cancelled_calls_end_no_connection() {
    // `POST`, `http` and `/` of the static table (RFC 7541, appendix A).
    const CALL: &[u8] = &[0x83, 0x86, 0x84];
    let dir = tempfile::tempdir().expect("a folder");
    let (_one, at_one, _stop) = peer(1, dir.path(), None).await;
    let mut sent = PREFACE.to_vec();
    sent.extend(frame(SETTINGS, 0, 0, &[]));
    let last: u32 = 401;
    for stream in (1..last).step_by(2) {
        sent.extend(frame(HEADERS, END_HEADERS, stream, CALL));
        sent.extend(frame(RST_STREAM, 0, stream, &CANCEL));
    }
    sent.extend(frame(HEADERS, END_HEADERS, last, CALL));
    let mut connection = TcpStream::connect(at_one).await.expect("a connection");
    connection.write_all(&sent).await.expect("sent");
    while !matches!(next_frame(&mut connection).await, (HEADERS, _, stream, _) if stream == last) {}
}

#[tokio::test]
async fn answers_to_cancelled_calls_end_no_connection() {
    const CALLS: u32 = 1500;
    // Status 200 of the static table.
    const ANSWER: &[u8] = &[0x88];
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = listener.local_addr().expect("its address").to_string();
    one.links.learn_from_itself(NodeId(2), &address);
    let mut passed = tokio::task::JoinSet::new();
    for _ in 0..CALLS {
        let (link, request) = (one.links.to(NodeId(2)).expect("known"), http::Request::default());
        passed.spawn(async move { super::forward_request(&link, request).await.map(drop) });
    }
    let (mut connection, _) = listener.accept().await.expect("it calls");
    connection.read_exact(&mut PREFACE.clone()).await.expect("HTTP/2");
    let (mut answer, mut open) = (frame(SETTINGS, 0, 0, &[]), 0);
    loop {
        connection.write_all(&answer).await.expect("sent");
        answer = match next_frame(&mut connection).await {
            (HEADERS, ..) => {
                open += 1;
                if open == CALLS {
                    passed.abort_all();
                }
                Vec::new()
            }
            (RST_STREAM, _, stream, why) if why == CANCEL => {
                open -= 1;
                let last = (open == 0).then(|| frame(PING, 0, 0, &[0; 8]));
                [
                    frame(HEADERS, END_HEADERS, stream, ANSWER),
                    last.unwrap_or_default(),
                ]
                .concat()
            }
            (PING, ACK, ..) => return,
            (PING, _, _, payload) => frame(PING, ACK, 0, &payload),
            _ => Vec::new(),
        };
    }
}

#[tokio::test]
async fn a_call_of_another_incarnation_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let (two, at_two, _stop) = peer(2, dir.path(), None).await;
    let group = "default".parse().expect("a name");
    two.register(&group, Arc::new(InIncarnation(2)));
    one.links.learn_from_itself(NodeId(2), &at_two);
    let link = one.links.to(NodeId(2)).expect("known");
    let own = link.request(Some((&group, Incarnation(2))), ReadIndex::default());
    let answered = link.control.clone().read_index(own).await;
    assert_eq!(
        answered.expect_err("it has no leader").code(),
        tonic::Code::Unavailable
    );
    let request = link.request(Some((&group, Incarnation(1))), ReadIndex::default());
    let refused = link
        .control
        .clone()
        .read_index(request)
        .await
        .expect_err("refused");
    assert_eq!(refused.code(), tonic::Code::FailedPrecondition, "{refused}");
}

#[tokio::test]
async fn a_heartbeat_goes_before_entries() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let (two, at_two, _stop) = peer(2, dir.path(), None).await;
    two.register(&"default".parse().expect("a name"), Arc::new(InIncarnation(1)));
    let answers = heartbeat(&one, at_two, Duration::from_secs(10)).await;
    assert!(matches!(answers[..], [Ok(Ok(None))]), "{answers:?}");
    assert!(one.links.is_full(NodeId(2)), "its answer says so");
}

#[tokio::test]
async fn an_unanswered_heartbeat_ends() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("its address").to_string();
    let answers = heartbeat(&one, address, Duration::from_millis(50)).await;
    // One that ends only with its connection is unreachable.
    assert!(matches!(answers[..], [Err(RPCError::Network(_))]), "{answers:?}");
}

#[tokio::test]
async fn a_hand_over_ends_the_lease_of_the_term_that_it_is_sent_in() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let (_two, at_two, _stop) = peer(2, dir.path(), None).await;
    let lease = Arc::new(Lease::new(1, Clock::default()));
    lease.give_away(1);
    lease.set_voters(2, vec![[1].into()]);
    assert!(lease.holds(2));
    let mut connection = to_two(&one, at_two, Arc::clone(&lease)).await;
    let request = openraft::raft::TransferLeaderRequest::new(Vote::new_committed(2, 1), 2, None);
    let _ = connection
        .transfer_leader(request, RPCOption::new(Duration::ZERO))
        .await;
    assert!(!lease.holds(2));
}

#[tokio::test]
async fn a_snapshot_is_tried_again_only_when_its_member_is_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let hangs_up = TcpListener::bind("127.0.0.1:0").await.expect("a port");
    let address = hangs_up.local_addr().expect("its address").to_string();
    let mut connection = to_two(&one, address, Arc::new(Lease::new(1, Clock::default()))).await;
    let path = dir.path().join("snapshot");
    std::fs::write(&path, "pages").expect("written");
    let snapshot = openraft::type_config::alias::SnapshotOf::<Types, SnapshotFile> {
        meta: Default::default(),
        snapshot: SnapshotFile { path },
    };
    let (vote, option) = (Vote::new_committed(1, 1), RPCOption::new(Duration::ZERO));
    let mut sent = Box::pin(connection.full_snapshot(vote, snapshot, std::future::pending(), option));
    for _ in 0..5 {
        tokio::select! {
            biased;
            sent = &mut sent => panic!("Raft would try again: {sent:?}"),
            called = hangs_up.accept() => drop(called),
        }
    }
    drop(hangs_up);
    let (two, at_two, _stop) = peer(2, dir.path(), None).await;
    two.register(&"default".parse().expect("a name"), Arc::new(InIncarnation(1)));
    one.links.learn_from_itself(NodeId(2), &at_two);
    let back = tokio::time::timeout(Duration::from_secs(30), sent).await;
    let again = back.expect("it is back").expect_err("and Raft is to try again");
    // No send was attempted. It could have delivered an unshrunk snapshot to a returning member.
    let is_unsent = matches!(again, openraft::errors::StreamingError::Network(_));
    assert!(is_unsent, "{again}");
}

async fn to_two(one: &Arc<Peers>, at_two: String, lease: Arc<Lease>) -> super::network::Connection {
    let group: GroupName = "default".parse().expect("a name");
    let (_goes, log_goes) = watch::channel(0);
    let mut network = Network {
        peers: Arc::clone(one),
        group,
        incarnation: Incarnation(1),
        lease,
        election: Arc::default(),
        log_goes,
        retired: Arc::default(),
        timings: watch::channel(Default::default()).1,
        promise: Default::default(),
    };
    let place = Place {
        address: at_two,
        ..Place::default()
    };
    network.new_client(2, &place).await
}

/// Sends a heartbeat to node 2 with this timeout and returns the results.
async fn heartbeat(
    one: &Arc<Peers>,
    at_two: String,
    time: Duration,
) -> Vec<Result<AppendResult<Types>, RPCError<Types>>> {
    let mut connection = to_two(one, at_two, Arc::new(Lease::new(1, Clock::default()))).await;
    // As openraft's workers send them.
    let request = AppendEntriesRequest {
        vote: Vote::new_committed(1, 1),
        prev_log_id: None,
        entries: Vec::new(),
        leader_commit: None,
    };
    let heartbeat = Box::pin(futures::stream::once(async { request }));
    let answers = connection.stream_append(heartbeat, RPCOption::new(time)).await;
    answers.expect("it is sent").collect().await
}

/// A member of a group in this incarnation, which answers only heartbeats besides.
struct InIncarnation(u64);

fn nothing<T>() -> Result<T, MemberStopped> {
    Err(MemberStopped("it only has an incarnation".into()))
}

#[async_trait]
impl Member for InIncarnation {
    fn incarnation(&self) -> Incarnation {
        Incarnation(self.0)
    }

    fn is_full(&self) -> bool {
        true
    }

    fn retire(&self, _: String) {}

    fn note_call(&self, _: Option<u64>) {}

    fn tolerates_delay(&self) -> bool {
        false
    }

    fn known(&self) -> KnownGroup {
        KnownGroup {
            name: "default".to_owned(),
            ..KnownGroup::default()
        }
    }

    fn append(
        &self,
        _: BoxStream<'static, AppendEntriesRequest<Types>>,
    ) -> BoxStream<'static, Result<AppendResult<Types>, MemberStopped>> {
        futures::stream::empty().boxed()
    }

    async fn heartbeat(&self, _: AppendEntriesRequest<Types>) -> Result<AppendResult<Types>, MemberStopped> {
        Ok(Ok(None))
    }

    async fn vote(&self, _: VoteRequest<Types>, _: bool) -> Result<VoteResponse<Types>, MemberStopped> {
        nothing()
    }

    async fn transfer(
        &self,
        _: TransferLeaderRequest<Types>,
    ) -> Result<TransferLeaderResponse<Types>, MemberStopped> {
        nothing()
    }

    async fn shrink_snapshot(&self) -> bool {
        false
    }

    async fn install(&self, _: Vote, _: SnapshotFile) -> Result<SnapshotResponse<Types>, MemberStopped> {
        nothing()
    }

    async fn read_index(&self, _: ReadIndex) -> Result<ReadAt, MemberStopped> {
        nothing()
    }

    async fn try_store(&self) -> Stored {
        Stored::default()
    }

    async fn join(&self, _: Join) -> Result<Joined, MemberStopped> {
        nothing()
    }
}

#[tokio::test]
async fn an_unanswered_greeting_ends_with_its_probe() {
    let dir = tempfile::tempdir().expect("a folder");
    let (one, _, _stop) = peer(1, dir.path(), None).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("its address").to_string();
    let failed = one.links.greet(&address).await.expect_err("nobody answers");
    assert!(!failed.to_string().contains("no answer in time"), "{failed}");
    silent.set_nonblocking(true).expect("a socket");
    assert_eq!(
        silent.incoming().map_while(Result::ok).count(),
        1,
        "it is not asked for TLS"
    );
}

#[tokio::test]
async fn calls_that_wait_for_one_connection_fail_together() {
    let dir = tempfile::tempdir().expect("a folder");
    let tls = certificates(dir.path(), "ours");
    let (one, _, _stop) = peer(1, dir.path(), Some(tls)).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = silent.local_addr().expect("its address").to_string();
    one.links.learn_from_itself(NodeId(2), &address);
    let link = one.links.to(NodeId(2)).expect("known");
    let calls = (0..4).map(|_| super::forward_request(&link, http::Request::new(axum::body::Body::empty())));
    for passed in futures::future::join_all(calls).await {
        assert!(
            matches!(passed, Err(super::ForwardError::NotSent(..))),
            "{passed:?}"
        );
    }
    silent.set_nonblocking(true).expect("a socket");
    assert_eq!(silent.incoming().map_while(Result::ok).count(), 1);
}
