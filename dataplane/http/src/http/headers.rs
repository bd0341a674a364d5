//! Parses the `x-orion-…` headers of a request into [`RequestOptions`].

use super::status::HttpError;
use crate::hrana::token::{self, TokenError};
use http::{HeaderMap, HeaderName};
use orion_api::admin::REGION_BYTES_MAX;
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, NodeId, Version};
use orion_core::secret::Secret;
use orion_engine::database::{Access, ForwardTo, RequestOptions};
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

const READ_POLICY: HeaderName = HeaderName::from_static("x-orion-read-policy");
pub(super) const SESSION_TOKEN: HeaderName = HeaderName::from_static("x-orion-session-token");
const MIN_APPLIED: HeaderName = HeaderName::from_static("x-orion-min-applied-index");
const READ_TIMEOUT: HeaderName = HeaderName::from_static("x-orion-read-timeout-ms");
const MAX_STALENESS: HeaderName = HeaderName::from_static("x-orion-max-staleness-ms");
const REGION: HeaderName = HeaderName::from_static("x-orion-region");
pub(super) const IDEMPOTENCY_KEY: HeaderName = HeaderName::from_static("x-orion-idempotency-key");

/// The maximum read timeout that a request can set.
const READ_TIMEOUT_MAX: Duration = Duration::from_secs(60);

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
            Some(_) => Err(invalid(&IDEMPOTENCY_KEY, "is supported only for pipelines")),
        }
    }
}

/// The common prefix of these headers.
const OURS: &str = "x-orion-";

/// The options that do not come from headers, or that headers may omit.
#[derive(Clone, Copy, Debug)]
pub struct Unsaid {
    /// What the token allows.
    pub access: Access,
    /// The database's default read policy.
    pub read_policy: ReadPolicy,
}

impl Unsaid {
    fn options(self) -> RequestOptions {
        let is_bounded = self.read_policy == ReadPolicy::BoundedStaleness;
        RequestOptions {
            access: self.access,
            read_policy: self.read_policy,
            max_staleness: is_bounded.then_some(RequestOptions::MAX_STALENESS),
            ..RequestOptions::default()
        }
    }
}

/// Reads the headers of a request to `database`, whose `leader` may be another node.
pub fn parse(
    headers: &HeaderMap,
    database: DatabaseId,
    unsaid: Unsaid,
    key: &Secret,
    leader: impl FnOnce() -> Option<ForwardTo>,
) -> Result<Asked, HttpError> {
    if !headers.keys().any(|name| name.as_str().starts_with(OURS)) {
        // The fast path: most requests have none of these headers.
        return Ok(Asked {
            options: unsaid.options(),
            idempotency_key: None,
            forwarded_from: None,
        });
    }
    let session = text(headers, &SESSION_TOKEN)?
        .map(|text| token::decode(text, database, key))
        .transpose()
        .map_err(|error| refuse_token(error, leader()))?;
    let max_staleness = number(headers, &MAX_STALENESS)?.map(Duration::from_millis);
    check(named_policy(headers)?, session.is_some(), max_staleness.is_some())?;
    let unsaid = unsaid.options();
    let options = RequestOptions {
        read_policy: read_policy(headers, unsaid.read_policy)?,
        session,
        min_applied: number(headers, &MIN_APPLIED)?.map(Version),
        read_timeout: number(headers, &READ_TIMEOUT)?.map_or(RequestOptions::READ_TIMEOUT, |ms| {
            Duration::from_millis(ms).min(READ_TIMEOUT_MAX)
        }),
        max_staleness: max_staleness.or(unsaid.max_staleness),
        region: region(headers)?,
        ..unsaid
    };
    Ok(Asked {
        options,
        idempotency_key: idempotency_key(headers)?,
        forwarded_from: None,
    })
}

/// INVARIANT: the session token may belong to a newer database with this name, so only the leader's rejection
/// is final. Tested by `a_member_that_lags_refuses_no_token_of_a_newer_database`.
fn refuse_token(error: TokenError, leader: Option<ForwardTo>) -> HttpError {
    let may_be_newer = matches!(error, TokenError::OtherDatabase | TokenError::Forged);
    HttpError {
        elsewhere: leader.filter(|_| may_be_newer),
        ..invalid(&SESSION_TOKEN, error)
    }
}

/// Returns the request's read policy; `unsaid` is the database's default. A staleness bound or a session
/// token implies a policy. A session token is honored under every policy.
pub(super) fn read_policy(headers: &HeaderMap, unsaid: ReadPolicy) -> Result<ReadPolicy, HttpError> {
    Ok(match named_policy(headers)? {
        Some(named) => named,
        None if headers.contains_key(MAX_STALENESS) => ReadPolicy::BoundedStaleness,
        None if headers.contains_key(SESSION_TOKEN) => ReadPolicy::Session,
        None => unsaid,
    })
}

fn named_policy(headers: &HeaderMap) -> Result<Option<ReadPolicy>, HttpError> {
    let parse = |name: &str| {
        let known = "strong, revocation_safe, session, bounded_staleness, local";
        name.parse()
            .map_err(|()| invalid(&READ_POLICY, format!("{name:?} is not one of {known}")))
    };
    text(headers, &READ_POLICY)?.map(parse).transpose()
}

/// Checks that a request which names a policy has the headers that the policy needs. The database's default
/// policy does not need them: a session without a token has not seen any data yet.
fn check(policy: Option<ReadPolicy>, has_session: bool, has_bound: bool) -> Result<(), HttpError> {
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

fn region(headers: &HeaderMap) -> Result<Option<Arc<str>>, HttpError> {
    match text(headers, &REGION)? {
        Some(name) if name.len() > REGION_BYTES_MAX => Err(invalid(
            &REGION,
            format!("must have at most {REGION_BYTES_MAX} characters"),
        )),
        name => Ok(name.filter(|name| !name.is_empty()).map(Arc::from)),
    }
}

fn idempotency_key(headers: &HeaderMap) -> Result<Option<String>, HttpError> {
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

fn text<'a>(headers: &'a HeaderMap, name: &HeaderName) -> Result<Option<&'a str>, HttpError> {
    headers
        .get(name)
        .map(|value| value.to_str().map(str::trim))
        .transpose()
        .map_err(|_| invalid(name, "is not text"))
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Result<Option<u64>, HttpError> {
    text(headers, name)?
        .map(u64::from_str)
        .transpose()
        .map_err(|_| invalid(name, "is not a number from 0 to 2^64 - 1"))
}

fn invalid(name: &HeaderName, message: impl std::fmt::Display) -> HttpError {
    HttpError::new(Code::InvalidRequest, format!("header {name}: {message}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::{Epoch, Version};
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
        let key = Secret::from_bytes([1; 32]);
        let unsaid = Unsaid {
            access: Access::Write,
            read_policy,
        };
        parse(&map, DatabaseId::from_bytes([2; 16]), unsaid, &key, || None)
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
            ("x-orion-idempotency-key", ""),
            ("x-orion-idempotency-key", &*long),
        ] {
            let error = read(&[(name, value)]).expect_err(value);
            assert_eq!(error.code, Code::InvalidRequest);
            assert!(error.message.starts_with("header x-orion-"), "{}", error.message);
        }
    }
}
