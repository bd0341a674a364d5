//! The state that all handlers share ([`Http`]), and their common steps: finding the database, authorizing
//! the request, reading its body and building the reply's envelope.

use super::body::{Arrival, Reading};
use super::cors;
use super::fair_queue;
use super::headers::{self, Asked};
use super::health::Readiness;
use super::observe::current;
use super::resolve::{self, Meant};
use super::status::HttpError;
use crate::auth::{self, AuthError, Grant, SharedAuth};
use crate::hrana::{Answer, ConnectionPermit, ConnectionPermits, Databases, Service, Target, token};
use crate::http::Pace;
use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderMap, header};
use orion_api::hrana::{Envelope, Freshness, Idempotency, IdempotencyStatus, ReadPolicy};
use orion_api::{Code, DatabaseId, Kind, Version};
use orion_core::contention;
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{
    Access, Admission, Error, ForwardTo, Position, Purpose, Recheck, Recorded, ViewScope,
};
use orion_raft::peer::Forwarded;
use serde::de::DeserializeOwned;
use std::fmt::Write;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A larger body takes 100 µs or more to parse, which would delay the other requests on the thread.
pub(super) const LARGE_BYTES: usize = 64 << 10;

/// The settings of the HTTP transport.
#[derive(Clone, Debug)]
pub struct HttpSettings {
    /// This node's name, for the `orion` object in replies.
    pub node: String,
    /// The database for requests that name none.
    pub default_database: Option<String>,
    /// The URL of this particular node, without a trailing slash. It pins streams to the node. `None` if the
    /// address that clients use never leads to another node.
    pub base_url: Option<String>,
    /// The host of the public URL, if one is configured. Web pages from this host may send requests.
    pub public_host: Option<String>,
    /// The maximum size of a request body.
    pub body_bytes_max: usize,
    /// The minimum rate at which a request body must arrive.
    pub body_pace: Pace,
}

impl Default for HttpSettings {
    fn default() -> HttpSettings {
        HttpSettings {
            node: "orion".to_owned(),
            default_database: None,
            base_url: None,
            public_host: None,
            // Enough for 1,000 rows of 32 KiB in one batch.
            body_bytes_max: 32 << 20,
            body_pace: Pace::default(),
        }
    }
}

/// The state that all handlers share.
pub struct Http<D: Databases> {
    /// Finds databases by name.
    pub databases: D,
    /// Runs pipelines. The owner must call its `expire` every few seconds.
    pub service: Service<D::Database>,
    /// Verifies tokens.
    pub auth: SharedAuth,
    /// The check behind `/livez`.
    pub liveness: Readiness,
    /// The check behind `/readyz`.
    pub readiness: Readiness,
    /// The memory pool for request bodies and their parsed form.
    pub bodies: Arc<MemoryPool>,
    /// Limits the number of requests in progress.
    pub requests: ConnectionPermits,
    /// Counts the error replies by code.
    pub errors: super::status::Errors,
    /// Whether the warning about a write to the default database has been logged. See `warn_of_default`.
    pub has_warned_of_default: AtomicBool,
    /// The transport's settings.
    pub settings: HttpSettings,
}

/// The result of a lookup: the name that matched, and the database.
type Found<D> = Result<(String, <D as Databases>::Database), HttpError>;

/// A request that is authorized for its database.
pub(super) struct Admitted<T> {
    pub database: T,
    /// The name by which the database was found.
    pub name: String,
    pub asked: Asked,
    /// The default database's version, if the request named no database and no warning was logged yet.
    default_version: Option<Version>,
    /// The memory reserved for the body. It also covers the parsed request, until the reply is ready.
    pub(super) body_reservation: Reservation,
}

impl<D: Databases> Http<D> {
    /// Verifies the request's token and returns its permissions. The admin API uses this too.
    pub fn authorize(&self, headers: &HeaderMap) -> Result<Grant, HttpError> {
        self.auth.verify(bearer(headers)).map_err(refused)
    }

    /// Wraps `routes` so that they accept only requests whose token allows the admin API.
    pub fn guard_admin(self: &Arc<Self>, routes: Router) -> Router {
        let http = Arc::clone(self);
        routes.layer(from_fn(move |request: Request, next: Next| {
            let (parts, body) = request.into_parts();
            let wanted = match parts.method.is_safe() {
                true => Access::Read,
                false => Access::Write,
            };
            let allowed = http
                .check_page(&parts)
                .and_then(|()| http.authorize(&parts.headers))
                .and_then(|grant| grant.admin(wanted).map_err(refused))
                .map(|()| current::note_admin(&http.auth, body));
            async move {
                match allowed {
                    Ok(body) => next.run(Request::from_parts(parts, body)).await,
                    Err(error) => error.into_response(),
                }
            }
        }))
    }

    /// Wraps `routes` so that they reject untrusted web pages while authentication is disabled. Routes that
    /// work through a [`Loopback`](super::Loopback) need this, because its requests have no browser headers.
    pub fn guard_pages(self: &Arc<Self>, routes: Router) -> Router {
        let http = Arc::clone(self);
        routes.layer(from_fn(move |request: Request, next: Next| {
            let (parts, body) = request.into_parts();
            let allowed = http.check_page(&parts);
            async move {
                match allowed {
                    Ok(()) => next.run(Request::from_parts(parts, body)).await,
                    Err(error) => error.into_response(),
                }
            }
        }))
    }

    /// Rejects requests from untrusted web pages if authentication is disabled. A forwarded request was
    /// already checked by the node that received it.
    pub(super) fn check_page(&self, parts: &Parts) -> Result<(), HttpError> {
        if !cors::is_browsers(&parts.method, &parts.headers)
            || self.auth.needs_tokens()
            || parts.extensions.get::<Forwarded>().is_some()
        {
            return Ok(());
        }
        cors::check(&parts.headers, self.settings.public_host.as_deref())
    }

    /// Finds the request's database, verifies the token, checks its access and parses the headers.
    ///
    /// INVARIANT: a client without a valid token learns nothing about a database, not even whether it exists.
    /// A client with a token for single databases learns nothing about the others. Tested by
    /// `without_a_good_token_no_database_is_there` and
    /// `a_token_for_one_database_does_not_tell_which_others_there_are`.
    pub(super) async fn admit(
        &self,
        parts: &Parts,
        path: Option<&str>,
    ) -> Result<Admitted<D::Database>, HttpError> {
        self.check_page(parts)?;
        let meant = resolve::meant(&parts.headers, &parts.uri, path);
        let meant = meant.map(|meant| meant.or_token(|| self.database_of_token(&parts.headers)));
        let purpose = parts.extensions.get().copied().unwrap_or_default();
        let found = match &meant {
            // A dry run does not catch up: the first attempt did, and the leader may be down by now.
            Ok(meant) if purpose == Purpose::Look => self.find_here(meant, &parts.headers).await,
            Ok(meant) => self.find(meant, &parts.headers).await,
            Err(error) => Err(error.clone()),
        };
        // Only the database's next owner knows the keys to verify the token with.
        if let Err(error) = &found
            && matches!(error.elsewhere, Some(ForwardTo::Moving | ForwardTo::Moved(_)))
        {
            return Err(error.clone());
        }
        let known = found.as_ref().ok();
        let named = || meant.as_ref().ok()?.names().last();
        current::note_target(known.map(|(name, _)| name).or_else(named));
        let keys = known.and_then(|(_, database)| database.token_keys());
        let token = bearer(&parts.headers);
        let grant = self.auth.verify_on(token, keys.as_deref());
        let grant = grant.map_err(|error| self.refused_on(known, token, error))?;
        let (name, database) =
            found.map_err(|error| hidden(error, &grant, meant.as_ref().map_or(&[], Meant::names)))?;
        let access = grant.access(database.id(), &name).map_err(not_this_one)?;
        current::note_database(&name);
        if !database.secret().is_known() {
            return Err(HttpError::new(
                Code::Unavailable,
                "the database's group has no secret yet; try again in a moment",
            ));
        }
        let unsaid = headers::Unsaid {
            access,
            read_policy: database.read_policy(),
        };
        let leader = || database.leader_elsewhere();
        let mut asked = headers::parse(&parts.headers, database.id(), unsaid, database.secret(), leader)?;
        let waits = asked.options.min_applied.is_some();
        let recheck = waits.then(|| self.recheck(&parts.headers, database.id(), &name));
        asked.options.admission = Admission::Token { keys, recheck };
        asked.options.purpose = purpose;
        if grant.is_admin() {
            asked.options.view_scope = ViewScope::Node;
        }
        asked.forwarded_from = parts.extensions.get::<Forwarded>().map(|forwarded| forwarded.0);
        let is_named = meant.is_ok_and(|meant| meant.names().contains(&name));
        let may_warn = !is_named && !self.has_warned_of_default.load(Ordering::Relaxed);
        Ok(Admitted {
            default_version: may_warn.then(|| database.version()).flatten(),
            database,
            name,
            asked,
            body_reservation: Reservation::of(&self.bodies),
        })
    }

    fn database_of_token(&self, headers: &HeaderMap) -> Option<String> {
        let token = bearer(headers).filter(|_| self.auth.needs_tokens())?;
        let database = auth::only_database_of(token)?;
        let by_id = database.parse().ok().and_then(|id| self.databases.name_of(id));
        Some(by_id.unwrap_or(database))
    }

    /// Reports a pipeline that has run to its trace and, if necessary, to the log.
    pub(super) fn note_answer(&self, admitted: &Admitted<D::Database>, answer: &Answer) {
        current::note_outcomes(&answer.outcomes);
        self.warn_of_default(admitted, answer);
    }

    /// Warns once when a request that names no database writes to the default one while others exist. The
    /// usual cause is that `@libsql/client` drops the name from a URL that does not end with a slash.
    fn warn_of_default(&self, admitted: &Admitted<D::Database>, answer: &Answer) {
        let has_written = admitted
            .default_version
            .is_some_and(|before| answer.seen.version > before);
        if has_written
            && self.databases.has_several()
            && !self.has_warned_of_default.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(
                database = admitted.name,
                "a request that names no database wrote to the default database, and other databases exist; if \
                 the client meant one of them, end its URL with a slash, as in http://host/appdb/"
            );
        }
    }

    /// Takes a permit for a request in progress. `baton` identifies the request's stream, if it has one.
    ///
    /// INVARIANT: the requests of one database leave connections free for other databases and for probes.
    /// This needs a limit, because a connection with a waiting request is never evicted. A request in an open
    /// transaction is exempt, because all others may be waiting for that transaction. Tested by
    /// `requests_that_wait_leave_connections_to_other_databases`.
    pub(super) fn permit(
        &self,
        database: &D::Database,
        baton: Option<&str>,
    ) -> Result<Option<ConnectionPermit>, HttpError> {
        match self.requests.take(database.id()) {
            Ok(permit) => Ok(Some(permit)),
            Err(_) if baton.is_some_and(|baton| self.service.may_be_in_transaction(database, baton)) => {
                Ok(None)
            }
            Err(_) => Err(HttpError::new(
                Code::Overloaded,
                "the database has too many requests in progress; nothing was done; send fewer at once",
            )),
        }
    }

    /// Verifies the token again after the body has arrived.
    ///
    /// INVARIANT: the token must be valid when the body is complete, because a client can delay the body for
    /// minutes. Tested by `a_token_that_ends_while_its_body_is_held_back_is_refused`.
    pub(super) fn admit_again(
        &self,
        admitted: &mut Admitted<D::Database>,
        headers: &HeaderMap,
    ) -> Result<(), HttpError> {
        let (options, keys) = (&mut admitted.asked.options, admitted.database.token_keys());
        let recheck = self.recheck(headers, admitted.database.id(), &admitted.name);
        options.access = options.access.min(recheck.access(keys.as_deref())?);
        let recheck = options.min_applied.is_some().then_some(recheck);
        options.admission = Admission::Token { keys, recheck };
        Ok(())
    }

    /// Returns a callback that verifies the token again, for use after a wait that the client can prolong.
    fn recheck(&self, headers: &HeaderMap, database: DatabaseId, name: &str) -> Recheck {
        let (auth, token, name) = (
            self.auth.clone(),
            bearer(headers).map(str::to_owned),
            name.to_owned(),
        );
        Recheck::new(move |keys| {
            let grant = auth.verify_on(token.as_deref(), keys);
            let access = grant.and_then(|grant| grant.access(database, &name));
            access.map_err(|error| Error::new(error.code(), error.to_string()))
        })
    }

    /// Builds the reply to a rejected token. If the signing key is unknown, the request is marked for
    /// forwarding: another node may know the database, or newer keys for it.
    fn refused_on(
        &self,
        known: Option<&(String, D::Database)>,
        token: Option<&str>,
        error: AuthError,
    ) -> HttpError {
        if !matches!(error, AuthError::Stranger(_)) {
            return refused(error);
        }
        // If only the database's own keys reject a token for other databases, return "forbidden", as for a
        // missing database. A different error would reveal that the database exists.
        if let (Some((name, database)), Ok(grant)) = (known, self.auth.verify(token))
            && let Err(forbidden) = grant.access(database.id(), name)
        {
            return not_this_one(forbidden);
        }
        if let Err(not_joined) = self.databases.check_joined() {
            return not_joined.into();
        }
        HttpError {
            elsewhere: match known {
                Some((_, database)) => database.leader_elsewhere(),
                None => Some(ForwardTo::AnyLeader),
            },
            ..refused(error)
        }
    }

    /// Authorizes a request, then reads its body and parses it with `understand`. The body of an unauthorized
    /// request is not read.
    ///
    /// Every check that can reject a body belongs in `understand`. A rejected body is charged to the
    /// database's CPU quota here, and an accepted one later, when its stream is known. `parts_of` counts the
    /// requests and steps of the parsed body.
    pub(super) async fn receive<T>(
        &self,
        path: Option<&str>,
        parts: &Parts,
        body: &mut Arrival,
        understand: impl Fn(&mut Asked, &[u8]) -> Result<T, HttpError>,
        parts_of: impl FnOnce(&T) -> usize,
    ) -> Result<(Admitted<D::Database>, T), HttpError> {
        let mut admitted = self.admit(parts, path).await?;
        let counts_nothing = body.is_reserved().then(MemoryPool::unlimited);
        let reading = Reading {
            bytes_max: self.settings.body_bytes_max as u64,
            pace: self.settings.body_pace,
            pool: counts_nothing.as_ref().unwrap_or(&self.bodies),
            database: Some(admitted.database.id()),
        };
        let mut read = pin!(reading.read(&parts.headers, body.read()));
        let (bytes, reservation) = match read.as_mut().now_or_never() {
            Some(whole) => whole?,
            None => {
                let whole = read.await?;
                self.admit_again(&mut admitted, &parts.headers)?;
                whole
            }
        };
        (admitted.body_reservation, admitted.asked.options.body_bytes) = (reservation, bytes.len() as u64);
        // Queue only after the body has arrived. Otherwise requests with late bodies would all run at once.
        fair_queue::line_up(admitted.database.id()).await;
        let understand = || {
            contention::block_in_place_if(bytes.len() > LARGE_BYTES, || {
                understand(&mut admitted.asked, &bytes)
            })
        };
        let reservation = &mut admitted.body_reservation;
        match reading
            .make_parts(reservation, bytes.len() as u64, understand, parts_of)
            .await
        {
            Ok(understood) => {
                body.was(bytes, &mut admitted.body_reservation);
                Ok((admitted, understood))
            }
            Err(error) => {
                admitted.database.pay_for(bytes.len() as u64).await;
                Err(error)
            }
        }
    }

    /// Finds the database, and catches up with the leader first if the local result may be stale.
    ///
    /// INVARIANT: a node treats a name as missing only after it has caught up. Otherwise a lagging node would
    /// report an existing database as missing, or serve the request from the next candidate name. A request
    /// that accepts stale data also accepts a stale list of names. A client that may not learn about a name
    /// does not wait for it. Tested by `a_member_that_lags_takes_no_name_for_missing`.
    ///
    /// LIMIT: the name may belong to any of the node's groups. So one group without a leader fails such
    /// requests for the databases of all groups.
    async fn find(&self, meant: &Meant, headers: &HeaderMap) -> Found<D> {
        let was_current = self.databases.is_current();
        let found = self.find_here(meant, headers).await;
        if was_current || !self.is_in_doubt(meant, &found, headers) {
            return found;
        }
        self.databases.catch_up().await?;
        self.find_here(meant, headers).await
    }

    /// Whether the lookup missed a name that justifies catching up for this request.
    fn is_in_doubt(&self, meant: &Meant, found: &Found<D>, headers: &HeaderMap) -> bool {
        let needs_newest = |database: &D::Database| {
            let policy = headers::read_policy(headers, database.read_policy());
            policy.is_ok_and(ReadPolicy::is_linearizable)
        };
        let names = meant.names();
        let missing = match found {
            Ok((name, database)) if needs_newest(database) => {
                names.split(|meant| meant == name).next().unwrap_or_default()
            }
            Err(error) if error.code.kind() == Kind::NotFound => names,
            Ok(_) | Err(_) => &[],
        };
        let may_hear = |grant: Grant| missing.iter().any(|name| grant.may_miss(name).is_ok());
        !missing.is_empty() && self.authorize(headers).is_ok_and(may_hear)
    }

    /// Looks at this node's state only. A database with another id than the required one counts as missing,
    /// also if it has moved away.
    async fn find_here(&self, meant: &Meant, headers: &HeaderMap) -> Found<D> {
        let required = resolve::required_id(headers)?;
        let found = self.find_by_name(meant).await;
        let Some(id) = required else { return found };
        match &found {
            Ok((name, database)) if database.id() != id => Err(resolve::other_database(name, id)),
            Err(HttpError {
                elsewhere: Some(ForwardTo::Moved(to)),
                ..
            }) if to.id != id => Err(resolve::other_database(&to.name, id)),
            _ => found,
        }
    }

    async fn find_by_name(&self, meant: &Meant) -> Found<D> {
        match meant {
            Meant::Named(name) => match self.databases.find(name).await? {
                Some(database) => return Ok((name.clone(), database)),
                None => return Err(resolve::not_found(name)),
            },
            Meant::Host(names) | Meant::Token(names) => {
                for name in names {
                    // These names are guesses, so skip one that cannot be resolved now.
                    match self.databases.find(name).await {
                        Ok(Some(database)) => return Ok((name.clone(), database)),
                        Err(error) if error.code != Code::Unavailable => return Err(error.into()),
                        Ok(None) | Err(_) => {}
                    }
                }
            }
            Meant::Unsaid => {}
        }
        let last = match meant {
            Meant::Token(names) => names.last(),
            _ => self.settings.default_database.as_ref(),
        };
        let name = last.ok_or_else(resolve::unnamed)?;
        match self.databases.find(name).await? {
            Some(database) => Ok((name.clone(), database)),
            None => Err(resolve::not_found(name)),
        }
    }

    /// Returns the URL for the stream's next request. It ends with a slash, because JavaScript's
    /// `new URL("v2/pipeline", url)` would otherwise drop the database name.
    pub(super) fn base_url(&self, answer: &Answer, name: &str) -> Option<String> {
        answer.baton.as_ref()?;
        let base = self.settings.base_url.as_ref()?;
        Some(format!("{base}/{name}/"))
    }

    /// Builds the `orion` object of a reply.
    ///
    /// INVARIANT: the session token in the reply is never older than the one in the request, even if an open
    /// transaction read an older version. Tested by `a_transaction_gives_no_older_token_than_it_was_shown`.
    pub(super) fn envelope(&self, answer: &Answer, admitted: &Admitted<D::Database>) -> Envelope {
        let (asked, seen) = (&admitted.asked, answer.seen);
        let is_newer = |shown: &Position| shown.epoch == seen.epoch && shown.version > seen.version;
        let newest = asked.options.session.filter(is_newer).unwrap_or(seen);
        Envelope {
            node: self.settings.node.clone(),
            forwarded_from: asked.forwarded_from.map(|node| node.to_string()),
            read_policy: asked.options.read_policy,
            idempotency: idempotency(answer, asked),
            session_token: Some(token::encode(newest, admitted.database.secret())),
            freshness: Some(Freshness {
                applied: seen.version.0,
                staleness_ms: answer
                    .staleness
                    .as_millis()
                    .try_into()
                    .unwrap_or(Freshness::UNKNOWN_MS),
            }),
        }
    }
}

fn idempotency(answer: &Answer, asked: &Asked) -> Option<Idempotency> {
    let key = asked.options.idempotency.as_ref()?;
    let (status, reused) = match answer.idempotency.as_ref()? {
        Recorded::Nothing => (IdempotencyStatus::NotStored, false),
        Recorded::Stored => (IdempotencyStatus::Stored, false),
        Recorded::StoredWithoutReply => (IdempotencyStatus::StoredWithoutReply, false),
        Recorded::Replayed(_) => (IdempotencyStatus::Stored, true),
        Recorded::ReplayedWithoutReply => (IdempotencyStatus::StoredWithoutReply, true),
    };
    let request_hash = key.request_hash.iter().fold(String::new(), |mut hex, byte| {
        // Writing to a String does not fail.
        let _ = write!(hex, "{byte:02x}");
        hex
    });
    Some(Idempotency {
        key: key.key.clone(),
        request_hash,
        status,
        reused,
    })
}

fn refused(error: AuthError) -> HttpError {
    HttpError::new(error.code(), error.to_string())
}

/// Returns the same "forbidden" error whether or not the database exists.
///
/// Both cases are forwarded. The leader may map the name to another database. Also, if only missing names
/// were forwarded, the response time would reveal which databases exist.
fn not_this_one(error: AuthError) -> HttpError {
    let message = format!(
        "{error}; a request names its database in the path (/name/…), the host (name.host), or the header x-namespace"
    );
    HttpError {
        elsewhere: Some(ForwardTo::AnyLeader),
        ..HttpError::new(error.code(), message)
    }
}

/// Replaces an error that reveals a missing database with "forbidden", unless the token may learn of it.
fn hidden(error: HttpError, grant: &Grant, names: &[String]) -> HttpError {
    if error.code.kind() != Kind::NotFound && error.code != Code::NotLeader {
        return error;
    }
    match names.iter().try_for_each(|name| grant.may_miss(name)) {
        Ok(()) => error,
        Err(forbidden) => not_this_one(forbidden),
    }
}

/// Returns the token from `Authorization: Bearer`.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// Parses a JSON body. The error names the expected type (`what`) and the position of the problem.
pub(super) fn parse<T: DeserializeOwned>(body: &[u8], what: &str) -> Result<T, HttpError> {
    orion_api::json::from_str(text_of(body, what)?).map_err(|error| malformed(what, &error))
}

/// Returns the body as text. Validating UTF-8 once is cheaper than validating each key and string.
pub(super) fn text_of<'a>(body: &'a [u8], what: &str) -> Result<&'a str, HttpError> {
    std::str::from_utf8(body).map_err(|error| malformed(what, &error))
}

pub(super) fn malformed(what: &str, why: &dyn std::fmt::Display) -> HttpError {
    HttpError::new(Code::HranaProtoError, format!("the body is not {what}: {why}"))
}

/// Appends a value as JSON. A failure is an internal error.
pub(super) fn json<T: serde::Serialize>(buffer: &mut Vec<u8>, value: &T) -> Result<(), HttpError> {
    serde_json::to_writer(buffer, value)
        .map_err(|error| HttpError::from(Error::new(Code::Internal, error.to_string())))
}
