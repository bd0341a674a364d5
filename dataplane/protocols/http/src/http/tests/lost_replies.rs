//! Tests of requests that are forwarded to a node which disconnects before it replies.

use super::fixture::{Reply, Server, baton, closed, execute, open, serve_among, value};
use crate::auth::Auth;
use async_trait::async_trait;
use axum::Router;
use orion_api::{Code, GroupName, NodeId};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{Error, ForwardTo};
use orion_raft::peer::testing::peer;
use orion_raft::peer::{Link, Peers};
use orion_session::forward::{Leader, Leaders};
use serde_json::{Value, json};
use std::sync::Arc;
use tempfile::TempDir;
use tokio_util::sync::DropGuard;

pub(super) const OTHER: NodeId = NodeId(2);

pub(super) fn group() -> GroupName {
    "default".parse().expect("a name")
}

/// Reports the other node as the leader.
pub(super) struct OtherLeads(pub(super) Arc<Peers>);

#[async_trait]
impl Leaders for OtherLeads {
    fn groups(&self) -> Vec<GroupName> {
        vec![group()]
    }

    fn leader(&self, _: &GroupName) -> Leader {
        self.node(OTHER).map_or(Leader::Nobody, Leader::There)
    }

    fn node(&self, node: NodeId) -> Option<Arc<Link>> {
        self.0.links.to(node)
    }

    async fn changed(&self, _: &GroupName) {}
}

struct Setup {
    server: Server,
    _others: (DropGuard, DropGuard),
    _dir: TempDir,
}

/// A server whose database "app" has an empty table t(a), and a peer that drops every request.
async fn setup() -> Setup {
    setup_with(|_| ()).await
}

/// Like `setup`, but the peer first calls `meanwhile` with this node's memory pool for bodies.
async fn setup_with(meanwhile: impl Fn(&Arc<MemoryPool>) + Clone + Send + Sync + 'static) -> Setup {
    let dir = tempfile::tempdir().expect("a folder");
    let (own, _, stop_own) = peer(1, dir.path(), None).await;
    let (other, address, stop_other) = peer(OTHER.0, dir.path(), None).await;
    own.links.learn_from_itself(OTHER, &address);
    let server = serve_among(Arc::new(OtherLeads(own)), Auth::Disabled).await;
    let pool = Arc::clone(&server.http.bodies);
    other.set_router(Router::new().fallback(async move || -> () {
        meanwhile(&pool);
        panic!("it dies before it answers")
    }));
    let made = server.pipeline(&closed(&["CREATE TABLE t(a)"])).await;
    assert_eq!(made.json()["results"][0]["type"], "ok", "{}", made.body);
    Setup {
        server,
        _others: (stop_own, stop_other),
        _dir: dir,
    }
}

fn not_leader(elsewhere: ForwardTo) -> Error {
    Error {
        elsewhere: Some(elsewhere),
        ..Error::new(Code::NotLeader, "another node leads; nothing was done")
    }
}

impl Setup {
    /// Sends a request whose first local attempt fails, so that it is forwarded to `elsewhere`.
    async fn lose(&self, elsewhere: ForwardTo, path: &str, headers: &[(&str, &str)], body: &Value) -> Reply {
        self.server.http.databases.app().fail_next(not_leader(elsewhere));
        self.server.send("POST", path, headers, body.to_string()).await
    }

    async fn lose_pipeline(&self, body: &Value) -> Reply {
        self.lose(ForwardTo::Leader(group()), "/app/v2/pipeline", &[], body)
            .await
    }

    async fn rows(&self) -> Value {
        let counted = self.server.pipeline(&closed(&["SELECT count(*) FROM t"])).await;
        value(&counted, 0)["value"].clone()
    }
}

#[tokio::test]
async fn a_read_whose_reply_was_lost_is_run_again() {
    let setup = setup().await;
    let sql = "SELECT count(*) + 7 FROM t";
    for (body, at) in [
        (closed(&[sql]), 0),
        (open(None, &[sql]), 0),
        // Some clients take the write lock for a transaction and then only read.
        (closed(&["BEGIN IMMEDIATE", sql, "COMMIT"]), 1),
        (closed(&["SELECT * FROM t", "PRAGMA table_info(t)", sql]), 2),
    ] {
        let reply = setup.lose_pipeline(&body).await;
        assert_eq!(reply.status, 200, "{body}: {}", reply.body);
        assert_eq!(value(&reply, at)["value"], "7", "{}", reply.body);
    }
    let leader = || ForwardTo::Leader(group());
    let batch = json!({"batch": {"steps": [{"stmt": {"sql": sql}}]}});
    let reply = setup.lose(leader(), "/app/v3/cursor", &[], &batch).await;
    assert!(
        reply.status == 200 && reply.body.contains("\"7\""),
        "{}",
        reply.body
    );
    let reply = setup
        .lose(leader(), "/app", &[], &json!({"statements": [sql, sql]}))
        .await;
    assert!(
        reply.status == 200 && reply.body.contains("[[7]]"),
        "{}",
        reply.body
    );
}

#[tokio::test]
async fn a_request_that_may_have_written_is_not_retried_and_its_outcome_is_unknown() {
    let setup = setup().await;
    let insert = "INSERT INTO t VALUES (1)";
    // There the first step may have failed, and the second one run.
    let conditional = json!({"type": "batch", "batch": {"steps": [
        {"stmt": {"sql": "SELECT 1"}},
        {"stmt": {"sql": insert}, "condition": {"type": "error", "step": 0}},
    ]}});
    for body in [
        closed(&[insert]),
        closed(&["SELECT 1", insert]),
        closed(&["DELETE FROM t WHERE false"]),
        json!({"requests": [conditional, {"type": "close"}]}),
        json!({"requests": [{"type": "sequence", "sql": insert}, {"type": "close"}]}),
        // If it was done there, there is no such table any more.
        closed(&["DROP TABLE gone"]),
    ] {
        let reply = setup.lose_pipeline(&body).await;
        assert_eq!(reply.code(), "ORION_COMMIT_UNKNOWN", "{body}: {}", reply.body);
        assert_eq!(setup.rows().await, "0", "{body}");
    }
}

#[tokio::test]
async fn a_write_under_a_key_is_run_again() {
    let setup = setup().await;
    let key = [("x-orion-idempotency-key", "one")];
    for _ in 0..2 {
        let leader = ForwardTo::Leader(group());
        let insert = closed(&["INSERT INTO t VALUES (1)"]);
        let reply = setup.lose(leader, "/app/v2/pipeline", &key, &insert).await;
        assert_eq!(reply.status, 200, "{}", reply.body);
        assert_eq!(setup.rows().await, "1");
    }
}

#[tokio::test]
async fn a_write_under_a_key_is_retried_without_a_dry_run() {
    let setup = setup().await;
    // A dry run would consume the second error, and the write would then succeed.
    let app = setup.server.http.databases.app();
    app.fail_next(not_leader(ForwardTo::Leader(group())));
    app.fail_next(Error::new(Code::InvalidRequest, "the second attempt"));
    let key = [("x-orion-idempotency-key", "one")];
    let insert = closed(&["INSERT INTO t VALUES (1)"]).to_string();
    let reply = setup.server.send("POST", "/app/v2/pipeline", &key, insert).await;
    assert!(reply.body.contains("the second attempt"), "{}", reply.body);
}

#[tokio::test]
async fn a_stream_with_texts_is_not_forwarded_and_reports_that_it_has_ended() {
    let setup = setup().await;
    let store = json!({"requests": [{"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"}]});
    for (code, said) in [
        (Code::NotLeader, "STREAM_EXPIRED"),
        (Code::Unavailable, "ORION_UNAVAILABLE"),
    ] {
        let stored = baton(&setup.server.pipeline(&store).await);
        let app = setup.server.http.databases.app();
        app.fail_next(Error {
            code,
            ..not_leader(ForwardTo::Leader(group()))
        });
        let body = json!({"baton": stored, "requests": [{"type": "execute", "stmt": {"sql_id": 1}}]});
        let reply = setup.server.pipeline(&body).await;
        assert_eq!(reply.code(), said, "{}", reply.body);
        assert!(reply.body.contains("the stream has ended"), "{}", reply.body);
    }
}

#[tokio::test]
async fn a_refusal_after_a_lost_reply_says_that_nothing_is_known() {
    // A token may have ended meanwhile.
    for code in [Code::Overloaded, Code::AuthInvalid, Code::AuthForbidden] {
        let setup = setup().await;
        let app = setup.server.http.databases.app();
        let key = [("x-orion-idempotency-key", "one")];
        app.fail_next(not_leader(ForwardTo::Leader(group())));
        // One error for the local retry, and one for the dry run.
        for _ in 0..2 {
            app.fail_next(Error::new(code, "nothing was done"));
        }
        let insert = closed(&["INSERT INTO t VALUES (1)"]).to_string();
        let reply = setup.server.send("POST", "/app/v2/pipeline", &key, insert).await;
        assert_eq!(reply.code(), "ORION_COMMIT_UNKNOWN", "{}", reply.body);
    }
}

#[tokio::test]
async fn a_stream_whose_reply_was_lost_has_expired_unless_it_may_have_committed() {
    let setup = setup().await;
    let by_number = json!({"type": "execute", "stmt": {"sql_id": 1}});
    for (request, code) in [
        (execute("SELECT * FROM t"), "STREAM_EXPIRED"),
        (execute("ROLLBACK"), "STREAM_EXPIRED"),
        (execute("INSERT INTO t VALUES (1)"), "ORION_COMMIT_UNKNOWN"),
        // It would commit the writes of earlier requests.
        (execute("COMMIT"), "ORION_COMMIT_UNKNOWN"),
        // Only the node that has the stream knows the text.
        (by_number, "ORION_COMMIT_UNKNOWN"),
    ] {
        let opened = setup.server.pipeline(&open(None, &["SELECT 1"])).await;
        let body = json!({"baton": baton(&opened), "requests": [request]});
        let reply = setup
            .lose(ForwardTo::Node(OTHER), "/app/v2/pipeline", &[], &body)
            .await;
        assert_eq!(reply.code(), code, "{body}: {}", reply.body);
    }
}

#[tokio::test]
async fn a_local_no_op_after_a_lost_reply_has_an_unknown_outcome() {
    let setup = setup().await;
    let create = "CREATE TRIGGER IF NOT EXISTS made AFTER INSERT ON t BEGIN SELECT 1; END";
    setup.server.pipeline(&closed(&[create])).await;
    for sql in [create, "DROP TRIGGER IF EXISTS dropped"] {
        let reply = setup.lose_pipeline(&closed(&[sql])).await;
        assert_eq!(reply.code(), "ORION_COMMIT_UNKNOWN", "{sql}: {}", reply.body);
    }
}

#[tokio::test]
async fn a_request_that_is_retried_locally_needs_no_more_memory() {
    let long = format!("SELECT length('{}')", "x".repeat(100_000));
    for (path, body, length) in [
        ("/app/v2/pipeline", closed(&[&long]), "\"100000\""),
        (
            "/app/v3/cursor",
            json!({"batch": {"steps": [{"stmt": {"sql": long}}]}}),
            "\"100000\"",
        ),
        ("/app", json!({"statements": [long]}), "[[100000]]"),
    ] {
        let setup = setup_with(|pool| {
            let mut all = Reservation::of(pool);
            all.cover(2 * pool.limit());
            std::mem::forget(all);
        })
        .await;
        let reply = setup.lose(ForwardTo::Leader(group()), path, &[], &body).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.body);
        assert!(reply.body.contains(length), "{path}");
        if path.ends_with("/pipeline") {
            assert_eq!(value(&reply, 0)["value"], "100000");
        }
    }
}
