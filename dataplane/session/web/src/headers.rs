//! Parses the `x-orion-…` headers of a request into a [`Caller`].

use super::resolve;
use super::status::HttpError;
use http::request::Parts;
use http::{HeaderMap, HeaderName, header};
use orion_api::admin::REGION_BYTES_MAX;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, NodeId, Version};
use orion_engine::database::{Allowance, RequestOptions};
use orion_session::{Caller, Error, Gateway, Preferences, Session, TraceContext, fields};
use std::net::IpAddr;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const READ_POLICY: HeaderName = HeaderName::from_static(fields::READ_POLICY);
/// The header that lets a request see at least what an earlier one saw.
pub const SESSION_TOKEN: HeaderName = HeaderName::from_static(fields::SESSION_TOKEN);
const MIN_APPLIED: HeaderName = HeaderName::from_static(fields::MIN_APPLIED);
const READ_TIMEOUT: HeaderName = HeaderName::from_static(fields::READ_TIMEOUT);
const MAX_STALENESS: HeaderName = HeaderName::from_static(fields::MAX_STALENESS);
const REGION: HeaderName = HeaderName::from_static(fields::REGION);
const STATEMENT_TIME: HeaderName = HeaderName::from_static(fields::STATEMENT_TIME);
const ADMIN_AUTHORIZATION: HeaderName = HeaderName::from_static(fields::ADMIN_AUTHORIZATION);
const MORE_ROWS: HeaderName = HeaderName::from_static(fields::MORE_ROWS);
/// The header that makes a write safe to repeat.
pub const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("x-orion-idempotency-key");

/// The parsed headers. The idempotency key is separate, because it must be combined with a hash of the body.
#[derive(Debug)]
pub struct Asked {
    /// All options except the idempotency key.
    pub options: RequestOptions,
    /// The idempotency key.
    pub idempotency_key: Option<String>,
    /// The node that forwarded the request.
    pub forwarded_from: Option<NodeId>,
}

impl Asked {
    /// Rejects an idempotency key, for routes that cannot recognize a repeated request.
    pub fn refuse_key(&self) -> Result<(), HttpError> {
        match self.idempotency_key {
            None => Ok(()),
            Some(_) => Err(invalid(&IDEMPOTENCY_KEY, "is supported only for pipelines").into()),
        }
    }
}

/// The common prefix of these headers.
const OURS: &str = "x-orion-";

/// What a request states about its database, its token and its reads. `path` is the name in its path.
pub fn caller(parts: &Parts, path: Option<&str>) -> Caller {
    let headers = &parts.headers;
    // The fast path: most requests have none of these headers.
    let (id, preferences) = match headers.keys().any(|name| name.as_str().starts_with(OURS)) {
        true => (resolve::required_id(headers), preferences(headers)),
        false => (Ok(None), Ok(Preferences::default())),
    };
    let name = resolve::name(headers, path);
    let host = || resolve::host(headers).or(parts.uri.host()).map(str::to_owned);
    Caller {
        host: matches!(name, Ok(None)).then(host).flatten(),
        name: name.and_then(|name| id.clone().map(|_| name)),
        id: id.ok().flatten(),
        token: bearer(headers).map(str::to_owned),
        admin_token: (preferences.as_ref().is_ok_and(|it| it.allowance.is_some()))
            .then(|| bearer_in(headers, &ADMIN_AUTHORIZATION).map(str::to_owned))
            .flatten(),
        preferences,
        entrance: parts.extensions.get().copied().unwrap_or_default(),
    }
}

/// Returns the token from `Authorization: Bearer`.
pub fn bearer(headers: &HeaderMap) -> Option<&str> {
    bearer_in(headers, &header::AUTHORIZATION)
}

/// Whether the client of a JSON pipeline follows `more_rows`.
pub fn fetches_rows(headers: &HeaderMap) -> bool {
    headers.get(MORE_ROWS).is_some_and(|value| value == "true")
}

fn bearer_in<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    let value = headers.get(name)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// The trace that a request belongs to.
pub fn trace_context(headers: &HeaderMap) -> TraceContext {
    TraceContext::read(|name| headers.get(name)?.to_str().ok())
}

/// What the headers ask of reads and of time.
pub fn preferences(headers: &HeaderMap) -> Result<Preferences, Error> {
    let session_token = text(headers, &SESSION_TOKEN)?.map(str::to_owned);
    let max_staleness = number(headers, &MAX_STALENESS)?.map(Duration::from_millis);
    let read_policy = named_policy(headers)?;
    check(read_policy, session_token.is_some(), max_staleness.is_some())?;
    Ok(Preferences {
        read_policy,
        session_token,
        min_applied: number(headers, &MIN_APPLIED)?.map(Version),
        read_timeout: number(headers, &READ_TIMEOUT)?.map(Duration::from_millis),
        max_staleness,
        region: region(headers)?,
        allowance: match text(headers, &STATEMENT_TIME)? {
            Some("unlimited") => Some(Allowance::Unlimited),
            _ => number(headers, &STATEMENT_TIME)?.map(|ms| Allowance::Time(Duration::from_millis(ms))),
        },
    })
}

fn named_policy(headers: &HeaderMap) -> Result<Option<ReadPolicy>, Error> {
    let parse = |name: &str| {
        let known = "strong, revocation_safe, session, bounded_staleness, local";
        name.parse()
            .map_err(|()| invalid(&READ_POLICY, format!("{name:?} is not one of {known}")))
    };
    text(headers, &READ_POLICY)?.map(parse).transpose()
}

/// Checks that a request which names a policy has the headers that the policy needs. The database's default
/// policy does not need them: a session without a token has not seen any data yet.
fn check(policy: Option<ReadPolicy>, has_session: bool, has_bound: bool) -> Result<(), Error> {
    match policy {
        Some(ReadPolicy::Session) if !has_session => {
            Err(invalid(&SESSION_TOKEN, "is required by the read policy session"))
        }
        Some(ReadPolicy::BoundedStaleness) if !has_bound => Err(invalid(
            &MAX_STALENESS,
            "is required by the read policy bounded_staleness",
        )),
        _ => Ok(()),
    }
}

fn region(headers: &HeaderMap) -> Result<Option<Arc<str>>, Error> {
    match text(headers, &REGION)? {
        Some(name) if name.len() > REGION_BYTES_MAX => Err(invalid(
            &REGION,
            format!("must have at most {REGION_BYTES_MAX} characters"),
        )),
        name => Ok(name.filter(|name| !name.is_empty()).map(Arc::from)),
    }
}

/// The key under which a request is applied only once.
pub fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Error> {
    let Some(value) = headers.get(&IDEMPOTENCY_KEY) else {
        return Ok(None);
    };
    let max = RequestOptions::IDEMPOTENCY_KEY_BYTES_MAX;
    match std::str::from_utf8(value.as_bytes()) {
        Ok(key) if (1..=max).contains(&key.len()) => Ok(Some(key.to_owned())),
        _ => Err(invalid(
            &IDEMPOTENCY_KEY,
            format!("must be 1 to {max} bytes of UTF-8"),
        )),
    }
}

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, Error> {
    headers
        .get(name)
        .map(|value| value.to_str().map(str::trim))
        .transpose()
        .map_err(|_| invalid(name, "is not text"))
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Result<Option<u64>, Error> {
    text(headers, name)?
        .map(u64::from_str)
        .transpose()
        .map_err(|_| invalid(name, "is not a number from 0 to 2^64 - 1"))
}

fn invalid(name: &HeaderName, message: impl std::fmt::Display) -> Error {
    Error::new(Code::InvalidRequest, format!("header {name}: {message}"))
}

/// Opens a session with the database, the token and the preferences in a request's headers.
pub fn session(gateway: &Gateway, protocol: &'static str, parts: &Parts, client: Option<IpAddr>) -> Session {
    let (caller, trace) = (caller(parts, None), trace_context(&parts.headers));
    gateway.open(protocol, caller, client, parts.uri.path(), trace)
}
