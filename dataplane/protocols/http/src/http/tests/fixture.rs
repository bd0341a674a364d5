//! The test fixture: a server with in-memory databases, and a minimal client.

use crate::auth::{Auth, Grant, SharedAuth, StaticToken, Verifier};
use crate::hrana::fake::Fake;
use crate::hrana::{Databases, Service, StreamLimits};
use crate::http::connections::{self, Connections, Loops};
use crate::http::{Dispatcher, Http, HttpSettings, router};
use axum::Router;
use orion_core::memory_pool::{GRAIN, MemoryPool};
use orion_engine::database;
use orion_session::Sessions;
use orion_session::forward::Leaders;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

/// Longer than any test may take.
const WAIT: Duration = Duration::from_secs(60);

/// Databases by name.
pub(super) struct Named(Vec<(&'static str, Fake)>);

impl Databases for Named {
    type Database = Fake;

    async fn find(&self, name: &str) -> Result<Option<Fake>, database::Error> {
        let found = self.0.iter().find(|(known, _)| *known == name);
        Ok(found.map(|(_, database)| database.clone()))
    }

    fn check_joined(&self) -> Result<(), database::Error> {
        Ok(())
    }
}

impl Named {
    /// The database "app".
    pub(super) fn app(&self) -> &Fake {
        &self.0[0].1
    }
}

/// Serves until it is dropped.
pub(super) struct Server<D: Databases = Named> {
    pub(super) address: SocketAddr,
    task: JoinHandle<()>,
    pub(super) connections: Arc<Connections>,
    pub(super) stop: CancellationToken,
    pub(super) http: Arc<Http<D>>,
}

impl<D: Databases> Drop for Server<D> {
    fn drop(&mut self) {
        self.task.abort();
    }
}

#[derive(Debug)]
pub(super) struct Reply {
    pub(super) status: u16,
    /// In lower case.
    pub(super) head: String,
    pub(super) raw_head: String,
    pub(super) body: String,
}

impl Reply {
    pub(super) fn json(&self) -> serde_json::Value {
        serde_json::from_str(&self.body).expect(&self.body)
    }

    pub(super) fn code(&self) -> String {
        self.json()["code"].as_str().unwrap_or_default().to_owned()
    }
}

/// Databases "app", "other", the default "main", and "team.app" of another namespace.
pub(super) async fn serve(settings: HttpSettings, auth: Auth) -> Server {
    serve_these(named(), settings, auth).await
}

/// Accepts only this token, with full access.
pub(super) fn only(token: &str) -> Auth {
    Auth::Enabled(Verifier {
        keys: Vec::new(),
        tokens: vec![StaticToken::new(token, Grant::all())],
        ..Verifier::default()
    })
}

fn named() -> Named {
    let names = ["app", "other", "main", "team.app"];
    Named(names.map(|name| (name, Fake::new())).to_vec())
}

/// Starts a server on which a request waits at most `wait` for memory.
pub(super) async fn serve_impatiently(settings: HttpSettings, wait: Duration) -> Server {
    let limits = connections::Limits::default();
    start(named(), settings, Auth::Disabled, limits, wait).await
}

/// The default settings with these limits of connections.
pub(super) async fn serve_within(limits: connections::Limits) -> Server {
    start(named(), HttpSettings::default(), Auth::Disabled, limits, WAIT).await
}

/// A memory pool for sixteen bodies of the maximum size.
fn bodies(settings: &HttpSettings, wait: Duration) -> Arc<MemoryPool> {
    let most = settings.body_bytes_max as u64;
    MemoryPool::new(16 * most, most + GRAIN, wait)
}

/// The default limits, with four connections for each database.
pub(super) fn limits() -> StreamLimits {
    StreamLimits {
        connected_per_database: 4,
        ..StreamLimits::default()
    }
}

/// These databases.
pub(super) async fn serve_these<D: Databases>(databases: D, settings: HttpSettings, auth: Auth) -> Server<D> {
    start(databases, settings, auth, connections::Limits::default(), WAIT).await
}

async fn start<D: Databases>(
    databases: D,
    settings: HttpSettings,
    auth: Auth,
    within: connections::Limits,
    wait: Duration,
) -> Server<D> {
    listen(http(databases, settings, auth, wait), within, None).await
}

/// The default settings on a node that has others.
pub(super) async fn serve_among(leaders: Arc<dyn Leaders>, auth: Auth) -> Server {
    let http = http(named(), HttpSettings::default(), auth, WAIT);
    listen(http, connections::Limits::default(), Some(leaders)).await
}

fn http<D: Databases>(databases: D, settings: HttpSettings, auth: Auth, wait: Duration) -> Arc<Http<D>> {
    // Two of the largest results.
    let replies = MemoryPool::new(64 << 20, 0, wait);
    let sessions = Arc::new(Sessions {
        directory: None,
        templates: Default::default(),
        databases,
        service: Service::new(orion_api::NodeId(1), limits(), replies),
        auth: SharedAuth::new(auth),
        bodies: bodies(&settings, wait),
        requests: crate::hrana::ConnectionPermits::new(usize::MAX, usize::MAX),
        errors: Default::default(),
        default_database: settings.default_database.clone(),
        has_warned_of_default: Default::default(),
    });
    Arc::new(Http {
        sessions,
        liveness: Arc::new(|| Ok(())),
        readiness: Arc::new(|| Err("no leader yet".to_owned())),
        settings,
    })
}

async fn listen<D: Databases>(
    http: Arc<Http<D>>,
    within: connections::Limits,
    leaders: Option<Arc<dyn Leaders>>,
) -> Server<D> {
    let routes = Dispatcher::new(http.clone(), router(http.clone(), Router::new()), leaders);
    let listener = TcpListener::bind("127.0.0.1:0").await.expect("a free port");
    let address = listener.local_addr().expect("bound");
    let (connections, stop) = (Connections::new(within), CancellationToken::new());
    let serving = connections::serve(
        listener,
        routes,
        Arc::clone(&connections),
        Arc::new(Loops::none()),
        stop.clone(),
    );
    Server {
        address,
        task: tokio::spawn(serving),
        connections,
        stop,
        http,
    }
}

/// The embedded defaults with "main" as default database.
pub(super) async fn plain() -> Server {
    let settings = HttpSettings {
        default_database: Some("main".into()),
        ..HttpSettings::default()
    };
    serve(settings, Auth::Disabled).await
}

impl<D: Databases> Server<D> {
    pub(super) async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl AsRef<[u8]>,
    ) -> Reply {
        let body = body.as_ref();
        let mut request = format!("{method} {path} HTTP/1.1\r\nconnection: close\r\n");
        if !headers.iter().any(|(name, _)| *name == "host") {
            request.push_str("host: 127.0.0.1\r\n");
        }
        for (name, value) in headers {
            request.push_str(&format!("{name}: {value}\r\n"));
        }
        let length_is_told = ["content-length", "transfer-encoding"];
        if !headers.iter().any(|(name, _)| length_is_told.contains(name)) {
            request.push_str(&format!("content-length: {}\r\n", body.len()));
        }
        request.push_str("\r\n");
        let mut stream = TcpStream::connect(self.address).await.expect("listening");
        stream.write_all(request.as_bytes()).await.expect("sent");
        stream.write_all(body).await.expect("sent");
        let mut reply = Vec::new();
        stream.read_to_end(&mut reply).await.expect("a reply");
        let reply = String::from_utf8(reply).expect("UTF-8");
        let (head, body) = reply.split_once("\r\n\r\n").expect("a head");
        Reply {
            status: head[9..12].parse().expect("a status"),
            head: head.to_ascii_lowercase(),
            raw_head: head.to_owned(),
            body: body.to_owned(),
        }
    }

    /// A pipeline on "app".
    pub(super) async fn pipeline(&self, body: &serde_json::Value) -> Reply {
        self.send("POST", "/app/v2/pipeline", &[], body.to_string()).await
    }
}

/// An `execute` request.
pub(super) fn execute(sql: &str) -> serde_json::Value {
    serde_json::json!({"type": "execute", "stmt": {"sql": sql}})
}

/// A pipeline of statements that closes.
pub(super) fn closed(statements: &[&str]) -> serde_json::Value {
    let close = serde_json::json!({"type": "close"});
    let requests: Vec<_> = statements.iter().map(|sql| execute(sql)).chain([close]).collect();
    serde_json::json!({"baton": null, "requests": requests})
}

/// A pipeline of statements that stays open.
pub(super) fn open(baton: Option<&str>, statements: &[&str]) -> serde_json::Value {
    let requests: Vec<_> = statements.iter().map(|sql| execute(sql)).collect();
    serde_json::json!({"baton": baton, "requests": requests})
}

/// The baton of a reply.
pub(super) fn baton(reply: &Reply) -> String {
    reply.json()["baton"].as_str().expect("a baton").to_owned()
}

/// The first value of the first row of a result.
pub(super) fn value(reply: &Reply, index: usize) -> serde_json::Value {
    reply.json()["results"][index]["response"]["result"]["rows"][0][0].clone()
}
