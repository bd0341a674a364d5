//! Tests of tokens signed with a key that this node does not know, for databases with a remote leader.

use super::client::{Client, post};
use super::fixture::{Server, closed, only, serve, serve_among, serve_these};
use super::lost_replies::{OTHER, OtherLeads, group};
use crate::auth::{Auth, Claims, Right, SigningKey, Verifier};
use crate::hrana::Databases;
use crate::hrana::fake::Fake;
use crate::http::{HttpError, HttpSettings};
use axum::Router;
use axum::response::IntoResponse;
use http::{HeaderMap, HeaderValue, header};
use orion_api::Code;
use orion_engine::database::{self, ForwardTo};
use orion_raft::peer::testing::peer;
use orion_session::forward::{REFUSED_WITHIN, UNAUTHENTICATED_MAX};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tempfile::TempDir;
use tokio::sync::Barrier;
use tokio_util::sync::DropGuard;

fn auth() -> Auth {
    Auth::Enabled(Verifier::default())
}

/// Signed by a key that is not known here.
fn unauthenticated() -> String {
    let key = SigningKey::generate().expect("randomness");
    format!("Bearer {}", Claims::default().sign(&key).expect("JSON"))
}

struct Setup {
    server: Server,
    _others: (DropGuard, DropGuard),
    _dir: TempDir,
}

/// A server whose peer is the leader and returns `answer` for every request.
async fn beside<R: IntoResponse + Clone + Send + Sync + 'static>(answer: R) -> Setup {
    beside_with(auth(), answer).await
}

async fn beside_with<R: IntoResponse + Clone + Send + Sync + 'static>(auth: Auth, answer: R) -> Setup {
    beside_routes(auth, Router::new().fallback(move || async move { answer })).await
}

async fn beside_routes(auth: Auth, routes: Router) -> Setup {
    let dir = tempfile::tempdir().expect("a folder");
    let (own, _, stop_own) = peer(1, dir.path(), None).await;
    let (other, address, stop_other) = peer(OTHER.0, dir.path(), None).await;
    other.set_router(routes);
    own.links.learn_from_itself(OTHER, &address);
    Setup {
        server: serve_among(Arc::new(OtherLeads(own)), auth).await,
        _others: (stop_own, stop_other),
        _dir: dir,
    }
}

impl Setup {
    /// The other node leads "app".
    fn follow(&self) {
        self.server
            .http
            .databases
            .app()
            .follow(ForwardTo::Leader(group()));
    }

    async fn ask(&self, name: &str, token: &str) -> u16 {
        let headers = [("authorization", token)];
        let path = format!("/{name}/v2/pipeline");
        let body = closed(&["SELECT 1"]).to_string();
        self.server.send("POST", &path, &headers, body).await.status
    }
}

/// Its next request may begin a transaction.
#[tokio::test]
async fn a_stream_that_keeps_texts_is_the_leaders_unless_it_only_reads_weakly() {
    let key = SigningKey::generate().expect("randomness");
    let verifier = Verifier {
        keys: vec![key.public()],
        tokens: Vec::new(),
        ..Verifier::default()
    };
    let setup = beside_with(Auth::Enabled(verifier), "the leader has it").await;
    let server = &setup.server;
    setup.follow();
    let reads = Claims {
        a: Some(Right::Ro),
        ..Claims::default()
    };
    let token = format!("Bearer {}", reads.sign(&key).expect("JSON"));
    let body = r#"{"requests": [{"type": "store_sql", "sql_id": 1, "sql": "SELECT 1"}]}"#;
    let reply = server
        .send("POST", "/app/v2/pipeline", &[("authorization", &token)], body)
        .await;
    assert!(reply.body.contains("the leader has it"), "{}", reply.body);
    let local = [("authorization", &*token), ("x-orion-read-policy", "local")];
    let reply = server.send("POST", "/app/v2/pipeline", &local, body).await;
    assert_eq!(reply.json()["results"][0]["type"], "ok", "it needs no leader");
}

#[tokio::test]
async fn only_the_leader_finally_refuses_an_unauthenticated_request() {
    let setup = beside("it knows the key").await;
    let token = unauthenticated();
    setup.follow();
    assert_eq!(setup.ask("app", &token).await, 200, "another node leads it");
    assert_eq!(setup.ask("nothing", &token).await, 200, "it may be there");
    assert_eq!(setup.ask("other", &token).await, 401, "this node leads it");
    for nobodys in ["Bearer x", "Bearer a.b.c", ""] {
        assert_eq!(
            setup.ask("app", nobodys).await,
            401,
            "no key would help: {nobodys:?}"
        );
    }
}

#[tokio::test]
async fn few_unauthenticated_requests_are_forwarded_at_once_and_none_waits() {
    let all = Arc::new(Barrier::new(UNAUTHENTICATED_MAX + 1));
    let answers_all = async move || all.wait().await.is_leader().to_string();
    let setup = beside_routes(auth(), Router::new().fallback(answers_all)).await;
    setup.follow();
    let (token, began) = (unauthenticated(), Instant::now());
    let names = ["app", "nothing"]
        .into_iter()
        .cycle()
        .take(UNAUTHENTICATED_MAX + 1);
    let asked = futures::future::join_all(names.map(|name| setup.ask(name, &token)));
    let answered = tokio::time::timeout(Duration::from_secs(30), asked).await;
    assert_eq!(answered.expect("all get there"), [200; UNAUTHENTICATED_MAX + 1]);
    assert!(began.elapsed() >= REFUSED_WITHIN, "the last one did not wait");
}

#[tokio::test]
async fn a_request_that_no_node_authenticates_is_refused() {
    let refused = HttpError {
        elsewhere: Some(ForwardTo::AnyLeader),
        ..HttpError::new(Code::AuthInvalid, "nor does it know the database")
    };
    let setup = beside(refused).await;
    assert_eq!(setup.ask("nothing", &unauthenticated()).await, 401);
}

#[tokio::test]
async fn an_unauthenticated_client_gets_the_same_error_from_every_node() {
    let setup = beside(HttpError::new(Code::AuthInvalid, "the leader's words")).await;
    setup.follow();
    let token = unauthenticated();
    let hears = async |name: &str| {
        let (path, headers) = (
            format!("/{name}/v2/pipeline"),
            [("authorization", token.as_str())],
        );
        let reply = setup.server.send("POST", &path, &headers, String::new()).await;
        let head = reply.head.lines().filter(|line| !line.starts_with("date:"));
        (head.collect::<String>(), reply.body)
    };
    assert_eq!(hears("app").await, hears("other").await);
}

/// This node returns "forbidden" whether or not the name exists. The leader may map the name to the token's
/// database.
#[tokio::test]
async fn a_token_for_one_database_is_forwarded_to_that_databases_node() {
    let key = SigningKey::generate().expect("randomness");
    let auth = Auth::Enabled(Verifier {
        keys: vec![key.public()],
        tokens: Vec::new(),
        ..Verifier::default()
    });
    let setup = beside_with(auth.clone(), "it has the database").await;
    let claims = Claims {
        id: Some("the id of one that is not known here".to_owned()),
        ..Claims::default()
    };
    let token = format!("Bearer {}", claims.sign(&key).expect("JSON"));
    assert_eq!(setup.ask("nothing", &token).await, 200);
    assert_eq!(setup.ask("app", &token).await, 200);
    let refused = HttpError {
        elsewhere: Some(ForwardTo::AnyLeader),
        ..HttpError::new(Code::AuthForbidden, "nor does it have the database")
    };
    let setup = beside_with(auth, refused).await;
    assert_eq!(setup.ask("nothing", &token).await, 403);
    assert_eq!(setup.ask("app", &token).await, 403);
}

#[tokio::test]
async fn a_token_that_ends_while_its_body_is_held_back_is_refused() {
    let server = serve(HttpSettings::default(), only("old")).await;
    let request = post(&closed(&["SELECT 1"]));
    let (head, body) = request.split_once("\r\n\r\n").expect("a request");
    let head = format!("{head}\r\nauthorization: Bearer old\r\nexpect: 100-continue\r\n\r\n");
    for (then, status) in [("old", "http/1.1 200 ok"), ("new", "http/1.1 401 unauthorized")] {
        let mut client = Client::with(&server, &head).await;
        assert_eq!(client.status().await, "http/1.1 100 continue");
        server.http.auth.replace(only(then)).expect("replaced");
        client.send(body).await;
        assert_eq!(client.status().await, status);
    }
}

/// Key rotation asks each node which keys it has. A forwarded reply would hide that a node lacks a key.
#[tokio::test]
async fn the_admin_api_refuses_for_itself() {
    let setup = beside("it knows the key").await;
    let token = HeaderValue::from_str(&unauthenticated()).expect("a header");
    let headers = HeaderMap::from_iter([(header::AUTHORIZATION, token)]);
    let refused = setup.server.http.authorize(&headers).expect_err("a stranger");
    assert_eq!((refused.code, refused.elsewhere), (Code::AuthInvalid, None));
}

/// A node that has joined the group with the database "app", but not yet its other group.
struct Half(Fake);

impl Databases for Half {
    type Database = Fake;

    async fn find(&self, name: &str) -> Result<Option<Fake>, database::Error> {
        match name {
            "app" => Ok(Some(self.0.clone())),
            _ => self.check_joined().map(|()| None),
        }
    }

    fn check_joined(&self) -> Result<(), database::Error> {
        Err(database::Error::new(Code::Unavailable, "later"))
    }
}

#[tokio::test]
async fn an_unauthenticated_client_learns_no_names_from_a_node_that_lacks_a_group() {
    let server = serve_these(Half(Fake::new()), HttpSettings::default(), auth()).await;
    for token in [unauthenticated(), "Bearer x".to_owned()] {
        let ask = async |path: &str| {
            let headers = [("authorization", token.as_str())];
            let reply = server.send("POST", path, &headers, closed(&[]).to_string()).await;
            (reply.status, reply.body)
        };
        assert_eq!(ask("/app/v2/pipeline").await, ask("/nothing/v2/pipeline").await);
    }
}
