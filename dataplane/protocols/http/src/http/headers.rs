//! Parses the `x-orion-…` headers of a request into a [`Caller`].

use super::resolve;
use super::status::HttpError;
use http::request::Parts;
use http::{HeaderMap, HeaderName, header};
use orion_api::admin::REGION_BYTES_MAX;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, NodeId, Version};
use orion_engine::database::{Allowance, RequestOptions};
use orion_session::{Caller, Error, Preferences, TraceContext, fields};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const READ_POLICY: HeaderName = HeaderName::from_static(fields::READ_POLICY);
pub(super) const SESSION_TOKEN: HeaderName = HeaderName::from_static(fields::SESSION_TOKEN);
const MIN_APPLIED: HeaderName = HeaderName::from_static(fields::MIN_APPLIED);
const READ_TIMEOUT: HeaderName = HeaderName::from_static(fields::READ_TIMEOUT);
const MAX_STALENESS: HeaderName = HeaderName::from_static(fields::MAX_STALENESS);
const REGION: HeaderName = HeaderName::from_static(fields::REGION);
const STATEMENT_TIME: HeaderName = HeaderName::from_static(fields::STATEMENT_TIME);
const ADMIN_AUTHORIZATION: HeaderName = HeaderName::from_static(fields::ADMIN_AUTHORIZATION);
const MORE_ROWS: HeaderName = HeaderName::from_static(fields::MORE_ROWS);
pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("x-orion-idempotency-key");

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
    pub(super) fn refuse_key(&self) -> Result<(), HttpError> {
        match self.idempotency_key {
            None => Ok(()),
            Some(_) => Err(invalid(&IDEMPOTENCY_KEY, "is supported only for pipelines").into()),
        }
    }
}

/// The common prefix of these headers.
const OURS: &str = "x-orion-";

/// What a request states about its database, its token and its reads. `path` is the name in its path.
pub(super) fn caller(parts: &Parts, path: Option<&str>) -> Caller {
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
    }
}

/// Returns the token from `Authorization: Bearer`.
pub(super) fn bearer(headers: &HeaderMap) -> Option<&str> {
    bearer_in(headers, &header::AUTHORIZATION)
}

/// Whether the client of a JSON pipeline follows `more_rows`.
pub(super) fn fetches_rows(headers: &HeaderMap) -> bool {
    headers.get(MORE_ROWS).is_some_and(|value| value == "true")
}

fn bearer_in<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Option<&'a str> {
    let value = headers.get(name)?.to_str().ok()?;
    let (scheme, token) = value.split_once(' ')?;
    let token = token.trim();
    (scheme.eq_ignore_ascii_case("bearer") && !token.is_empty()).then_some(token)
}

/// The trace that a request belongs to.
pub(super) fn trace_context(headers: &HeaderMap) -> TraceContext {
    TraceContext::read(|name| headers.get(name)?.to_str().ok())
}

fn preferences(headers: &HeaderMap) -> Result<Preferences, Error> {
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

pub(super) fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, Error> {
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hrana::fake::Fake;
    use crate::hrana::token;
    use orion_api::{DatabaseId, Epoch, Version};
    use orion_core::secret::Secret;
    use orion_engine::database::Position;

    fn read(headers: &[(&str, &str)]) -> Result<Asked, HttpError> {
        read_on(ReadPolicy::Strong, headers)
    }

    fn read_on(read_policy: ReadPolicy, headers: &[(&str, &str)]) -> Result<Asked, HttpError> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let name: HeaderName = name.parse().expect("a header name");
            map.insert(name, value.parse().expect("a header value"));
        }
        let database = Fake::new().with_identity(DatabaseId::from_bytes([2; 16]), [1; 32], read_policy);
        Ok(Asked {
            options: preferences(&map)?.options(&database)?,
            idempotency_key: idempotency_key(&map)?,
            forwarded_from: None,
        })
    }

    #[test]
    fn absent_headers_take_the_databases_defaults() {
        let bound = RequestOptions::MAX_STALENESS;
        for (policy, expected) in [
            (ReadPolicy::Local, None),
            (ReadPolicy::Session, None),
            (ReadPolicy::BoundedStaleness, Some(bound)),
        ] {
            // An unrelated header bypasses the fast path.
            for headers in [&[][..], &[("x-orion-read-timeout-ms", "1000")]] {
                let options = read_on(policy, headers).expect("valid").options;
                assert_eq!((options.read_policy, options.max_staleness), (policy, expected));
            }
            let strong = read_on(policy, &[("x-orion-read-policy", "strong")]);
            assert_eq!(strong.expect("valid").options.read_policy, ReadPolicy::Strong);
            let token = token(2);
            let session = read_on(policy, &[("x-orion-session-token", token.as_str())]);
            assert_eq!(session.expect("valid").options.read_policy, ReadPolicy::Session);
            let bounded = read_on(policy, &[("x-orion-max-staleness-ms", "5")]).expect("valid");
            assert_eq!(bounded.options.max_staleness, Some(Duration::from_millis(5)));
        }
    }

    fn token(database: u8) -> String {
        let position = Position {
            database: DatabaseId::from_bytes([database; 16]),
            epoch: Epoch(1),
            version: Version(9),
        };
        token::encode(position, &Secret::from_bytes([1; 32]))
    }

    #[test]
    fn the_default_read_policy_is_strong() {
        let asked = read(&[]).expect("no headers");
        assert_eq!(asked.options, RequestOptions::default());
        assert_eq!(asked.idempotency_key, None);
    }

    #[test]
    fn all_headers_are_read() {
        let token = token(2);
        let asked = read(&[
            ("x-orion-read-policy", "session"),
            ("x-orion-session-token", &token),
            ("x-orion-min-applied-index", "77"),
            ("x-orion-read-timeout-ms", "250"),
            ("x-orion-idempotency-key", "k"),
        ])
        .expect("good headers");
        assert_eq!(asked.options.read_policy, ReadPolicy::Session);
        assert_eq!(asked.options.session.map(|at| at.version), Some(Version(9)));
        assert_eq!(asked.options.min_applied, Some(Version(77)));
        assert_eq!(asked.options.read_timeout, Duration::from_millis(250));
        assert_eq!(asked.idempotency_key.as_deref(), Some("k"));
    }

    #[test]
    fn a_token_or_a_bound_alone_chooses_the_policy() {
        let asked = read(&[("x-orion-session-token", &token(2))]).expect("a token");
        assert_eq!(asked.options.read_policy, ReadPolicy::Session);
        let bound = ("x-orion-max-staleness-ms", "5");
        let asked = read(&[bound]).expect("a bound");
        assert_eq!(asked.options.read_policy, ReadPolicy::BoundedStaleness);
        let both = read(&[bound, ("x-orion-session-token", &token(2))]).expect("both");
        assert_eq!(both.options.read_policy, ReadPolicy::BoundedStaleness);
        assert!(both.options.session.is_some());
    }

    #[test]
    fn wrong_values_name_their_header() {
        let (long, other) = ("k".repeat(513), token(3));
        for (name, value) in [
            ("x-orion-read-policy", "weak"),
            ("x-orion-read-policy", "session"),
            ("x-orion-read-policy", "bounded_staleness"),
            ("x-orion-session-token", "x"),
            ("x-orion-session-token", &*other),
            ("x-orion-min-applied-index", "-1"),
            ("x-orion-read-timeout-ms", "1s"),
            ("x-orion-max-staleness-ms", ""),
            ("x-orion-statement-time-ms", "long"),
            ("x-orion-idempotency-key", ""),
            ("x-orion-idempotency-key", &*long),
        ] {
            let error = read(&[(name, value)]).expect_err(value);
            assert_eq!(error.code, Code::InvalidRequest);
            assert!(error.message.starts_with("header x-orion-"), "{}", error.message);
        }
    }
}
