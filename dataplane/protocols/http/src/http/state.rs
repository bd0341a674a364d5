//! The state that all handlers share ([`Http`]), and their common steps: admitting a request, reading its
//! body and building the reply's envelope.

use super::Readiness;
use super::body::{Arrival, Reading};
use super::headers::{self, Asked, bearer};
use super::status::HttpError;
use super::{Pace, admin, cors, fair_queue, observe};
use crate::auth::{AuthError, Grant};
use crate::hrana::{Answer, Databases, Target, token};
use axum::Router;
use axum::extract::Request;
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use futures::FutureExt;
use http::HeaderMap;
use http::request::Parts;
use orion_api::hrana::{Envelope, Freshness, Idempotency, IdempotencyStatus};
use orion_api::{Code, Version};
use orion_core::contention;
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{Access, Error, Position, Recorded};
use orion_listener::MessageLimits;
use orion_raft::peer::Forwarded;
use orion_session::Sessions;
use serde::de::DeserializeOwned;
use std::fmt::Write;
use std::pin::pin;
use std::sync::Arc;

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
    /// The wings of this build, for `/version`.
    pub wings: Vec<&'static str>,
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
            wings: Vec::new(),
        }
    }
}

/// The state that all handlers share.
pub struct Http<D: Databases> {
    /// What all protocols share.
    pub sessions: Arc<Sessions<D>>,
    /// The check behind `/livez`.
    pub liveness: Readiness,
    /// The check behind `/readyz`.
    pub readiness: Readiness,
    /// The transport's settings.
    pub settings: HttpSettings,
}

impl<D: Databases> std::ops::Deref for Http<D> {
    type Target = Sessions<D>;

    fn deref(&self) -> &Sessions<D> {
        &self.sessions
    }
}

/// A request that is authorized for its database.
pub(super) struct Admitted<T> {
    pub database: T,
    /// The name by which the database was found.
    pub name: String,
    pub asked: Asked,
    /// The default database's version, if the request named no database and no warning was logged yet.
    pub default_version: Option<Version>,
    /// Set if the token may only call procedures.
    pub(super) calls: Option<Arc<orion_session::auth::Calls>>,
    /// The memory reserved for the body. It also covers the parsed request, until the reply is ready.
    pub(super) body_reservation: Reservation,
}

impl<D: Databases> Http<D> {
    /// The limits on bodies, for the messages of other protocols.
    pub fn message_limits(&self) -> MessageLimits {
        MessageLimits {
            bytes_max: self.settings.body_bytes_max,
            pace: self.settings.body_pace,
            pool: Arc::clone(&self.bodies),
        }
    }

    /// Verifies the request's token and returns its permissions. The admin API uses this too.
    pub fn authorize(&self, headers: &HeaderMap) -> Result<Grant, HttpError> {
        self.auth.verify(bearer(headers)).map_err(refused)
    }

    /// Wraps `routes` so that they accept only requests whose token allows them in the admin API.
    pub fn guard_admin(self: &Arc<Self>, routes: Router) -> Router {
        let http = Arc::clone(self);
        routes.layer(from_fn(move |request: Request, next: Next| {
            let http = Arc::clone(&http);
            async move {
                let (mut parts, mut body) = request.into_parts();
                http.check_page(&parts)?;
                http.auth.learn_key_of(bearer(&parts.headers)).await;
                let grant = http.authorize(&parts.headers)?;
                let wanted = match parts.method.is_safe() {
                    true => Access::Read,
                    false => Access::Write,
                };
                if let Err(no_admin) = grant.admin(wanted) {
                    let limited = admin::Limited {
                        grant: &grant,
                        templates: &http.templates,
                    };
                    body = limited
                        .admit(&mut parts, body)
                        .await?
                        .ok_or_else(|| refused(no_admin))?;
                }
                let body = observe::note_admin(&http.auth, body);
                Ok::<_, HttpError>(next.run(Request::from_parts(parts, body)).await)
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

    /// Has the session layer admit a request. `path` is the database's name in its path.
    pub(super) async fn admit(
        &self,
        parts: &Parts,
        path: Option<&str>,
    ) -> Result<Admitted<D::Database>, HttpError> {
        self.check_page(parts)?;
        let (caller, purpose) = (headers::caller(parts, path), parts.extensions.get().copied());
        let admitted = self.sessions.admit(&caller, purpose.unwrap_or_default()).await?;
        Ok(Admitted {
            database: admitted.database,
            name: admitted.name,
            asked: Asked {
                options: admitted.options,
                idempotency_key: headers::idempotency_key(&parts.headers)?,
                forwarded_from: parts.extensions.get::<Forwarded>().map(|forwarded| forwarded.0),
            },
            default_version: admitted.default_version,
            calls: admitted.calls,
            body_reservation: Reservation::of(&self.bodies),
        })
    }

    /// Reports a pipeline that has run to its trace and, if necessary, to the log.
    pub(super) fn note_answer(&self, admitted: &Admitted<D::Database>, answer: &Answer) {
        (self.sessions).note_answer(&admitted.name, admitted.default_version, answer);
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
        let Admitted {
            database,
            name,
            asked,
            ..
        } = admitted;
        Ok((self.sessions).admit_again(bearer(headers), database, name, &mut asked.options)?)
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
        let (bytes, reservation) = match body.take_small(&reading) {
            Some(whole) => whole,
            None => {
                let mut read = pin!(reading.read(&parts.headers, body.read()));
                match read.as_mut().now_or_never() {
                    Some(whole) => whole?,
                    None => {
                        let whole = read.await?;
                        self.admit_again(&mut admitted, &parts.headers)?;
                        whole
                    }
                }
            }
        };
        (admitted.body_reservation, admitted.asked.options.body_bytes) = (reservation, bytes.len() as u64);
        // Queue only after the body has arrived. Otherwise requests with late bodies would all run at once.
        fair_queue::line_up(&admitted.database).await;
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
