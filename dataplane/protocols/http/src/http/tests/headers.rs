//! The parsing of the `x-orion-…` headers.

use crate::hrana::fake::Fake;
use crate::hrana::token;
use crate::http::HttpError;
use http::{HeaderMap, HeaderName};
use orion_api::Code;
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::secret::Secret;
use orion_engine::database::Position;
use orion_engine::database::RequestOptions;
use orion_web::headers::*;
use std::time::Duration;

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
