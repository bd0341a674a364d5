//! What all handlers share, and the steps that they have in common.

use super::body::{Arrival, Reading};
use super::cors;
use super::fair_queue;
use super::headers::{self, Asked};
use super::health::Readiness;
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
use orion_engine::database::{Access, Admission, Error, ForwardTo, Position, Purpose, Recheck, Recorded};
use orion_raft::peer::Forwarded;
use serde::de::DeserializeOwned;
use std::fmt::Write;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// A body that takes long to parse: others on the thread would wait for a tenth of a millisecond and more.
const LARGE_BYTES: usize = 64 << 10;

/// Settings of the transport.
#[derive(Clone, Debug)]
pub struct HttpSettings {
    /// This node's name, for the `orion` object.
    pub node: String,
    /// Whom a request means that names no database.
    pub default_database: Option<String>,
    /// Where other machines reach this very node, to pin streams to it; without a slash at the end. None if
    /// clients reach no other node by the address that they have.
    pub base_url: Option<String>,
    /// The host of the address that clients are told to connect to, if there is one: web pages of it may ask.
    pub public_host: Option<String>,
    /// The largest body.
    pub body_bytes_max: usize,
    /// How fast a body must arrive.
    pub body_pace: Pace,
}

impl Default for HttpSettings {
    fn default() -> HttpSettings {
        HttpSettings {
            node: "orion".to_owned(),
            default_database: None,
            base_url: None,
            public_host: None,
            // 1,000 rows of 32 KiB in one batch.
            body_bytes_max: 32 << 20,
            body_pace: Pace::default(),
        }
    }
}

/// What all handlers share.
pub struct Http<D: Databases> {
    /// Finds databases.
    pub databases: D,
    /// Runs pipelines; its `expire` is to be called every few seconds.
    pub service: Service<D::Database>,
    /// Checks tokens.
    pub auth: SharedAuth,
    /// Answers `/livez`.
    pub liveness: Readiness,
    /// Answers `/readyz`.
    pub readiness: Readiness,
    /// Room of the bodies that arrive and of what was made of them.
    pub bodies: Arc<MemoryPool>,
    /// Requests that are under way.
    pub requests: ConnectionPermits,
    /// What its clients were refused.
    pub errors: super::status::Errors,
    /// Whether the log has warned of a write that reached the default database for lack of a name.
    pub has_warned_of_default: AtomicBool,
    /// Settings.
    pub settings: HttpSettings,
}

/// A database, and the name by which it was found.
type Found<D> = Result<(String, <D as Databases>::Database), HttpError>;

/// A request whose database is found and which may ask it.
pub(super) struct Admitted<T> {
    pub database: T,
    /// The name by which it was found.
    pub name: String,
    pub asked: Asked,
    /// The default database's version, if the request named no database and no warning was logged yet.
    default_version: Option<Version>,
    /// What its body has of the room: what was made of it takes as much, until it is answered.
    pub(super) body_reservation: Reservation,
}

impl<D: Databases> Http<D> {
    /// What the request's token allows. The admin API asks it too.
    pub fn authorize(&self, headers: &HeaderMap) -> Result<Grant, HttpError> {
        self.auth.verify(bearer(headers)).map_err(refused)
    }

    /// Lets only requests through to `routes` whose token allows the admin API.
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
                .and_then(|grant| grant.admin(wanted).map_err(refused));
            async move {
                match allowed {
                    Ok(()) => next.run(Request::from_parts(parts, body)).await,
                    Err(error) => error.into_response(),
                }
            }
        }))
    }

    /// Refuses web pages of strangers, where nobody needs a token. The node that a request came to has done so.
    pub(super) fn check_page(&self, parts: &Parts) -> Result<(), HttpError> {
        if !cors::is_browsers(&parts.method, &parts.headers)
            || self.auth.needs_tokens()
            || parts.extensions.get::<Forwarded>().is_some()
        {
            return Ok(());
        }
        cors::check(&parts.headers, self.settings.public_host.as_deref())
    }

    /// Database, token, access, headers.
    ///
    /// INVARIANT: who has no good token learns nothing of a database, not even whether it is there, and who has one for single
    /// databases learns nothing of others. Tested by `without_a_good_token_no_database_is_there` and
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
            // Its first attempt has caught up, with a leader that may be dead by now.
            Ok(meant) if purpose == Purpose::Look => self.find_here(meant).await,
            Ok(meant) => self.find(meant, &parts.headers).await,
            Err(error) => Err(error.clone()),
        };
        // Only the next owner knows the keys that the token must be checked with.
        if let Err(error) = &found
            && matches!(error.elsewhere, Some(ForwardTo::Moving | ForwardTo::Moved(_)))
        {
            return Err(error.clone());
        }
        let known = found.as_ref().ok();
        let keys = known.and_then(|(_, database)| database.token_keys());
        let token = bearer(&parts.headers);
        let grant = self.auth.verify_on(token, keys.as_deref());
        let grant = grant.map_err(|error| self.refused_on(known, token, error))?;
        let (name, database) =
            found.map_err(|error| hidden(error, &grant, meant.as_ref().map_or(&[], Meant::names)))?;
        let access = grant.access(database.id(), &name).map_err(not_this_one)?;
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

    /// Warns, once, when a request without a name writes to the default database beside other databases.
    /// `@libsql/client` drops the name from a URL that does not end with a slash.
    pub(super) fn warn_of_default(&self, admitted: &Admitted<D::Database>, answer: &Answer) {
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

    /// Counts a request that goes on with the stream of `baton` as under way.
    ///
    /// INVARIANT: those of one database leave connections to the others, and to probes: one that waits is not closed for a new one. But an open
    /// transaction goes on, for which they all may be waiting. Tested by `requests_that_wait_leave_connections_to_other_databases`.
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
                "the database has as many requests under way as it may; nothing was done, send fewer at once",
            )),
        }
    }

    /// INVARIANT: a token counts as it does when the body is there: a client can hold that back for minutes. Tested by
    /// `a_token_that_ends_while_its_body_is_held_back_is_refused`.
    fn admit_again(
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

    /// How the token is asked again, after a wait that its client can make long.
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

    /// Who is a stranger here may be none to a node that knows the database, or newer keys of it.
    fn refused_on(
        &self,
        known: Option<&(String, D::Database)>,
        token: Option<&str>,
        error: AuthError,
    ) -> HttpError {
        if !matches!(error, AuthError::Stranger(_)) {
            return refused(error);
        }
        // Only by keys of the database's own is one a stranger who may ask others: that would tell that it is there.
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

    /// Whom a request is from and for, and what `understand` makes of its body, which is read only if the request may ask at all.
    ///
    /// All that can refuse a body belongs into `understand`: what it refuses is paid for here, and the rest where its stream is known.
    /// `parts_of` counts the requests and steps that it made.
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
        // Only now: of those whose body comes later all would go on at once.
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

    /// INVARIANT: a name is taken for missing only by a node that has caught up: else one that lags would say that a database is not there, or
    /// answer from the next that the request may mean. Who takes older data takes older names, and who may not hear of a name does not wait
    /// for it. Tested by `a_member_that_lags_takes_no_name_for_missing`.
    ///
    /// LIMIT: any of the node's groups may have the name, so one without a leader fails such requests for the databases of all.
    async fn find(&self, meant: &Meant, headers: &HeaderMap) -> Found<D> {
        let was_current = self.databases.is_current();
        let found = self.find_here(meant).await;
        if was_current || !self.is_in_doubt(meant, &found, headers) {
            return found;
        }
        self.databases.catch_up().await?;
        self.find_here(meant).await
    }

    /// Whether a name was passed over that the request would wait for.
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

    async fn find_here(&self, meant: &Meant) -> Found<D> {
        match meant {
            Meant::Named(name) => match self.databases.find(name).await? {
                Some(database) => return Ok((name.clone(), database)),
                None => return Err(resolve::not_found(name)),
            },
            Meant::Host(names) | Meant::Token(names) => {
                for name in names {
                    // A guess: what cannot be found now is not this database.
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

    /// Where a stream of this database lives. Ends in a slash: JavaScript's `new URL("v2/pipeline", url)`
    /// would drop the name otherwise.
    pub(super) fn base_url(&self, answer: &Answer, name: &str) -> Option<String> {
        answer.baton.as_ref()?;
        let base = self.settings.base_url.as_ref()?;
        Some(format!("{base}/{name}/"))
    }

    /// The `orion` object of a reply.
    ///
    /// INVARIANT: its token is not older than the request's, though an open transaction may have read what is. Tested by
    /// `a_transaction_gives_no_older_token_than_it_was_shown`.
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

/// Also said to whom there is none to. Who leads may know the name as that of another database; and if only missing names were passed on,
/// time would tell which are there.
fn not_this_one(error: AuthError) -> HttpError {
    let message = format!(
        "{error}; a request names its database in the path (/name/…), the host (name.host), or the header x-namespace"
    );
    HttpError {
        elsewhere: Some(ForwardTo::AnyLeader),
        ..HttpError::new(error.code(), message)
    }
}

/// That there is no such database, as the owner of the token may hear it.
fn hidden(error: HttpError, grant: &Grant, names: &[String]) -> HttpError {
    if error.code.kind() != Kind::NotFound && error.code != Code::NotLeader {
        return error;
    }
    match names.iter().try_for_each(|name| grant.may_miss(name)) {
        Ok(()) => error,
        Err(forbidden) => not_this_one(forbidden),
    }
}

/// The token behind `Authorization: Bearer`.
fn bearer(headers: &HeaderMap) -> Option<&str> {
    let value = headers.get(header::AUTHORIZATION)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// The body under `what`'s type, or an error that says where it is wrong.
pub(super) fn parse<T: DeserializeOwned>(body: &[u8], what: &str) -> Result<T, HttpError> {
    orion_api::json::from_str(text_of(body, what)?).map_err(|error| malformed(what, &error))
}

/// The body as text. One check of the whole is cheaper than one of each key and string.
pub(super) fn text_of<'a>(body: &'a [u8], what: &str) -> Result<&'a str, HttpError> {
    std::str::from_utf8(body).map_err(|error| malformed(what, &error))
}

pub(super) fn malformed(what: &str, why: &dyn std::fmt::Display) -> HttpError {
    HttpError::new(Code::HranaProtoError, format!("the body is not {what}: {why}"))
}

/// A value as JSON, or a fault of ours.
pub(super) fn json<T: serde::Serialize>(buffer: &mut Vec<u8>, value: &T) -> Result<(), HttpError> {
    serde_json::to_writer(buffer, value)
        .map_err(|error| HttpError::from(Error::new(Code::Internal, error.to_string())))
}
