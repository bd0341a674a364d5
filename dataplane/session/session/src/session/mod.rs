//! The [`Session`] of a long-lived connection, and the [`Gateway`] at which it logs in.
//!
//! A request runs on this node without being encoded. If it belongs on another node, it is encoded and
//! forwarded.
//!
//! INVARIANT: each request is authorized when it starts, so a token that has expired or was revoked stops
//! working on open connections too. Tested by `a_socket_loses_its_access_with_its_token`.

mod forwarded;
mod more_rows;

pub use more_rows::MoreRows;

use crate::forward::{Forwarder, Leaders, Relays};
use crate::hrana::{Batons, Databases, Target, token};
use crate::observe::{self, Observation, Observer, Source};
use crate::{
    Admitted, Authorized, Caller, Endpoints, NodeDatabases, Procedure, Sessions, TraceContext, fair_queue,
};
use bytes::Bytes;
use futures::FutureExt;
use orion_api::hrana::{Error, Outcome, PipelineRequest, ReadPolicy, Request, Statement};
use orion_api::{Code, DatabaseId, Moment};
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{self, Allowance, ForwardTo, Position, Purpose};
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// A stream that cannot be closed in this time is left to expire.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A protocol's handle to its node. Cheap to clone.
pub struct Gateway<D: Databases = NodeDatabases>(Arc<Shared<D>>);

struct Shared<D: Databases> {
    sessions: Arc<Sessions<D>>,
    forwarder: Forwarder,
    relays: Relays,
    observer: Option<Arc<Observer>>,
}

impl<D: Databases> Clone for Gateway<D> {
    fn clone(&self) -> Gateway<D> {
        Gateway(Arc::clone(&self.0))
    }
}

impl<D: Databases> std::fmt::Debug for Gateway<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Gateway")
    }
}

/// What a client presents to log in. It has no `Debug`, because it holds the token.
pub struct Login<'a> {
    /// The protocol's name, for traces and the audit log.
    pub protocol: &'static str,
    /// Without a name, the session uses its token's only database, or else the default database.
    pub database: Option<&'a str>,
    /// The client's token.
    pub token: Option<&'a str>,
    /// The client's address.
    pub address: Option<IpAddr>,
}

impl<D: Databases> Gateway<D> {
    /// Creates a gateway. A node without peers has no `leaders`.
    pub fn new(
        sessions: Arc<Sessions<D>>,
        leaders: Option<Arc<dyn Leaders>>,
        observer: Option<Arc<Observer>>,
    ) -> Gateway<D> {
        let local = Arc::clone(&sessions);
        Gateway(Arc::new(Shared {
            relays: Relays::new(sessions.directory.clone()),
            sessions,
            forwarder: Forwarder::new(leaders, move || local.databases.placement_changed()),
            observer,
        }))
    }

    /// What admits and runs requests on this node.
    pub fn sessions(&self) -> &Arc<Sessions<D>> {
        &self.0.sessions
    }

    /// What sends requests to other nodes.
    pub fn forwarder(&self) -> &Forwarder {
        &self.0.forwarder
    }

    /// `None` unless traces or the audit log are enabled.
    pub fn observer(&self) -> Option<&Arc<Observer>> {
        self.0.observer.as_ref()
    }

    /// Whether clients need a token. Even if not, a database with its own keys refuses a login without one.
    pub fn needs_tokens(&self) -> bool {
        self.0.sessions.auth.needs_tokens()
    }

    /// Checks that the token gives access to the database.
    ///
    /// A session that begins on one of its database's nodes ends when the database moves to other nodes: its
    /// requests fail with `ORION_MOVED`, and the protocol closes the connection. The client then resolves the
    /// database's host name again. If it still reaches this node, the new session's requests are relayed.
    pub async fn log_in(&self, login: Login<'_>) -> Result<Session<D>, Error> {
        if login.database.is_some_and(|name| name.contains(char::is_control)) {
            return Err(Error::new(
                Code::InvalidRequest,
                "the database name has a control character",
            ));
        }
        let caller = Caller::new(login.database.map(str::trim), None);
        let session = self.open(
            login.protocol,
            caller,
            login.address,
            "/",
            TraceContext::default(),
        );
        let mut session = session.authenticate(login.token).await?;
        let admitted = session.admit(Purpose::default()).await;
        session.follows_moves = admitted.is_err_and(|error| has_moved(&error));
        Ok(session)
    }

    /// Opens a session that follows its database through moves, and that has yet to
    /// [authenticate](Session::authenticate). `path` and `trace` describe its handshake.
    pub fn open(
        &self,
        protocol: &'static str,
        caller: Caller,
        address: Option<IpAddr>,
        path: &str,
        trace: TraceContext,
    ) -> Session<D> {
        let connection = Connection {
            protocol,
            address,
            path: path.to_owned(),
            trace,
            seen: Mutex::default(),
        };
        Session {
            gateway: self.clone(),
            connection: Arc::new(connection),
            caller: Arc::new(caller),
            database: None,
            follows_moves: true,
            fetches_rows: false,
            requests: 1,
        }
    }
}

/// What stays the same when a session's token is replaced.
struct Connection {
    protocol: &'static str,
    address: Option<IpAddr>,
    path: String,
    trace: TraceContext,
    /// The newest state that the connection has seen under the read policy `session`.
    seen: Mutex<Option<Position>>,
}

/// A database and a token. Cheap to clone.
pub struct Session<D: Databases = NodeDatabases> {
    gateway: Gateway<D>,
    connection: Arc<Connection>,
    caller: Arc<Caller>,
    database: Option<DatabaseId>,
    /// Whether requests are relayed after the database has moved to other nodes.
    follows_moves: bool,
    /// Whether results may have [`MoreRows`].
    fetches_rows: bool,
    /// The number of clients' requests that each of its requests combines.
    requests: u32,
}

impl<D: Databases> Clone for Session<D> {
    fn clone(&self) -> Session<D> {
        Session {
            gateway: self.gateway.clone(),
            connection: Arc::clone(&self.connection),
            caller: Arc::clone(&self.caller),
            ..*self
        }
    }
}

/// The result of a pipeline.
pub struct Reply {
    /// `None` if the stream is closed or has no state.
    pub baton: Option<String>,
    /// One for each request.
    pub outcomes: Vec<Outcome>,
    /// Covers the outcomes.
    pub reservation: Reservation,
}

impl<D: Databases> Session<D> {
    /// What admits and runs requests on this node.
    pub fn sessions(&self) -> &Sessions<D> {
        self.gateway.sessions()
    }

    /// The session's database and token, for calls to other members on its behalf.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The database's id, if this node had the database at the login.
    pub fn database(&self) -> Option<DatabaseId> {
        self.database
    }

    /// How long a stream may be idle outside a transaction before it expires.
    pub fn stream_idle_timeout(&self) -> Duration {
        self.sessions().service.limits().idle
    }

    /// Returns a session whose requests ask for this much time.
    pub fn asking_for(&self, time: Duration) -> Session<D> {
        let mut session = self.clone();
        if let Ok(preferences) = &mut Arc::make_mut(&mut session.caller).preferences {
            preferences.allowance = Some(Allowance::Time(time));
        }
        session
    }

    /// Returns a session whose reads can have results of any size. Its user must give each result to
    /// [`Session::more_rows`].
    pub fn fetching_rows(&self) -> Session<D> {
        Session {
            fetches_rows: true,
            ..self.clone()
        }
    }

    /// Returns a session with the same token for another name, such as that of an earlier state.
    pub fn naming(&self, name: &str) -> Session<D> {
        let mut session = self.clone();
        Arc::make_mut(&mut session.caller).name = Ok(Some(name.to_owned()));
        session
    }

    /// Returns a session whose requests are relayed after the database has moved to other nodes.
    pub fn following_moves(&self) -> Session<D> {
        Session {
            follows_moves: true,
            ..self.clone()
        }
    }

    /// Checks a new token, or the previous one if there is none, and returns the session with that token.
    pub async fn authenticate(mut self, token: Option<&str>) -> Result<Session<D>, Error> {
        let token = token.filter(|token| !token.is_empty()).map(str::trim);
        let is_malformed = token.is_some_and(|token| token.contains(char::is_control));
        if let Some(token) = token {
            // The audit log must not attribute a malformed token to the holder of the previous one.
            let is_usable = !is_malformed && !token.is_empty();
            Arc::make_mut(&mut self.caller).token = is_usable.then(|| token.to_owned());
        }
        let check = async {
            if is_malformed {
                return Err(Error::new(Code::AuthInvalid, "the token has a control character"));
            }
            match self.admit(Purpose::default()).await {
                Ok(admitted) => Ok(Some(admitted.database.id())),
                // Another node may know the database or the token's key.
                Err(error) => {
                    let (baton, requests) = (None, vec![Request::Close]);
                    self.forward_pipeline(error, PipelineRequest { baton, requests })
                        .await?;
                    Ok(None)
                }
            }
        };
        self.database = self.observed("hello", check).await?;
        Ok(self)
    }

    /// Runs a pipeline, here or on the leader. `bytes` is the size of the messages that it came from.
    pub fn pipeline(
        &self,
        pipeline: PipelineRequest,
        bytes: u64,
    ) -> impl Future<Output = Result<Reply, Error>> + Send {
        self.observed("request", async move {
            match self.run_here(pipeline.clone(), bytes, Purpose::default()).await {
                Ok(reply) => Ok(reply),
                Err(error) => self.forward_pipeline(error, pipeline).await,
            }
        })
    }

    /// Ends a stream, which rolls back its transaction, or frees the rest of a result.
    pub async fn close(&self, baton: String) {
        let (baton, requests) = (Some(baton), vec![Request::Close]);
        let closing = self.pipeline(PipelineRequest { baton, requests }, 0);
        drop(tokio::time::timeout(CLOSE_TIMEOUT, closing).await);
    }

    /// Like [`Session::close`], for a caller that cannot wait.
    pub fn close_later(&self, baton: String) {
        if let Ok(runtime) = tokio::runtime::Handle::try_current() {
            let session = self.clone();
            runtime.spawn(async move { session.close(baton).await });
        }
    }

    /// Reports the `work` for a message to traces and the audit log, if they are enabled.
    fn observed<'a, T: Send + 'a>(
        &'a self,
        message: &'static str,
        work: impl Future<Output = Result<T, Error>> + Send + 'a,
    ) -> impl Future<Output = Result<T, Error>> + Send {
        let Some(observer) = self.gateway.observer() else {
            return work.left_future();
        };
        let connection = &self.connection;
        let request = observe::Request {
            method: "",
            path: &connection.path,
            token: self.caller.token.as_deref(),
            trace: &connection.trace,
            client: connection.address,
        };
        let reply_of = |result: &Result<T, Error>| observe::Reply {
            status: None,
            code: (result.as_ref().err()).map(|error| error.known_code().unwrap_or(Code::Internal)),
        };
        let observation =
            Observation::begin(observer, Source::Socket(message, connection.protocol), &request);
        observation.run(work, reply_of).boxed().right_future()
    }

    async fn admit(&self, purpose: Purpose) -> Result<Admitted<D::Database>, database::Error> {
        match self.sessions().admit(&self.caller, purpose).await {
            Err(error) if !self.follows_moves && has_moved(&error) => Err(database::Error::new(
                Code::Moved,
                "the database has moved to other nodes; nothing was done; connect again",
            )),
            admitted => admitted,
        }
    }

    /// Completes the options of a request of `bytes` bytes, and waits in the fair queue.
    async fn line_up(&self, admitted: &mut Admitted<D::Database>, bytes: u64) {
        let (database, options) = (admitted.database.id(), &mut admitted.options);
        fair_queue::line_up(&admitted.database).await;
        (options.body_bytes, options.fetches_rows) = (bytes, self.fetches_rows);
        options.requests = self.requests;
        if options.read_policy == ReadPolicy::Session {
            let seen = self
                .connection
                .seen
                .lock()
                .filter(|seen| seen.database == database);
            options.session = seen.or(options.session);
        }
    }

    async fn run_here(
        &self,
        pipeline: PipelineRequest,
        bytes: u64,
        purpose: Purpose,
    ) -> Result<Reply, database::Error> {
        let (sessions, mut admitted) = (self.sessions(), self.admit(purpose).await?);
        self.line_up(&mut admitted, bytes).await;
        let (target, name) = (
            (&admitted.database, &admitted.options),
            (&*admitted.name, admitted.default_version),
        );
        let answer = sessions
            .pipeline(target, name, pipeline, Batons::ForState)
            .await?;
        self.remember(&admitted, answer.seen);
        Ok(Reply {
            baton: answer.baton,
            outcomes: answer.outcomes.into_values()?,
            reservation: answer.share,
        })
    }

    /// Records what a request has seen, if its read policy is `session`.
    fn remember(&self, admitted: &Admitted<D::Database>, position: Position) {
        if admitted.options.read_policy != ReadPolicy::Session {
            return;
        }
        let order = |position: Position| (position.epoch, position.version);
        let seen = &mut *self.connection.seen.lock();
        if seen.is_none_or(|seen| seen.database != position.database || order(seen) < order(position)) {
            *seen = Some(position);
        }
    }

    /// The next read may run on this node, and must see what the leader has just written.
    async fn remember_token(&self, text: &str) {
        if let Ok(admitted) = self.admit(Purpose::default()).await
            && let Ok(position) = token::decode(text, admitted.database.id(), admitted.database.secret())
        {
            self.remember(&admitted, position);
        }
    }
}

impl Session {
    /// The limits for the work that a front end does for this session.
    pub async fn work_limits(&self) -> orion_heap::Limits {
        match self.admit(Purpose::Look).await {
            Ok(admitted) => admitted.database.work_limits(),
            Err(_) => self.sessions().databases.work_limits(),
        }
    }

    /// Fails unless the client may still read, for rows that a front end has kept from an earlier request.
    pub async fn check_reads(&self) -> Result<(), Error> {
        if let Ok(it) = self.admit(Purpose::default()).await
            && it.database.check_reads(&it.options).is_ok()
        {
            return Ok(());
        }
        // The node that has the database gives the error, if there is one.
        let (baton, requests) = (
            None,
            vec![Request::Execute(Statement::new("SELECT 1")), Request::Close],
        );
        match self
            .pipeline(PipelineRequest { baton, requests }, 0)
            .await?
            .outcomes
            .into_iter()
            .next()
        {
            Some(Outcome::Error(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Checks the token again, and finds the database on this node.
    pub async fn authorize(&self) -> Result<Authorized, database::Error> {
        Ok(Authorized {
            admitted: self.admit(Purpose::default()).await?,
            sessions: Arc::clone(self.gateway.sessions()),
            caller: Arc::clone(&self.caller),
            key: None,
        })
    }

    /// Returns the database, if a request of this session may be combined with those of other sessions that
    /// have the same token. It may not if it would be forwarded, limited or reported by itself, or if it
    /// depends on what the session has seen. This waits in the fair queue.
    pub async fn combinable(&self) -> Option<DatabaseId> {
        if contention::is_uncontended() || self.gateway.observer().is_some() {
            return None;
        }
        let Admitted {
            database,
            name,
            options,
            ..
        } = self.admit(Purpose::default()).await.ok()?;
        let is_plain = options.read_policy == ReadPolicy::Strong
            && database.remote_leader().is_none()
            && !database.has_rate_limit()
            && Moment::split(&name).1.is_none();
        if is_plain {
            fair_queue::line_up(&database).await;
        }
        // A request that is shed queues again by itself, so that the refusal does not reach the others.
        (is_plain && !fair_queue::take_shed()).then(|| database.id())
    }

    /// Returns a session whose requests each count as this many in the database's usage.
    pub fn combining(&self, requests: u32) -> Session {
        Session {
            requests,
            ..self.clone()
        }
    }

    /// Runs a procedure that was parsed from `bytes` bytes, and returns its output with the memory for it.
    ///
    /// If it belongs on another node, the result of `encode` goes to `route` of the `endpoints` there, which
    /// must run the same procedure.
    pub async fn call<P>(
        &self,
        procedure: P,
        endpoints: &dyn Endpoints,
        route: &'static str,
        bytes: u64,
        encode: impl FnOnce() -> Bytes + Send,
    ) -> Result<(Bytes, Reservation), Error>
    where
        P: Procedure<Output: Into<Bytes>>,
    {
        let call = (route, procedure.access());
        let here = async {
            let mut authorized = self.authorize().await?;
            self.line_up(&mut authorized.admitted, bytes).await;
            let called = authorized.call(procedure).await?;
            self.remember(&authorized.admitted, called.seen);
            Ok((called.output.into(), called.reservation))
        };
        let anywhere = async {
            match here.await {
                Ok(reply) => Ok(reply),
                Err(error) => self.forward_call(error, endpoints, call, encode()).await,
            }
        };
        self.observed("request", anywhere).await
    }
}

fn has_moved(error: &database::Error) -> bool {
    matches!(error.elsewhere, Some(ForwardTo::Moved(_)))
}
