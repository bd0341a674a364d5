//! Determines which database a request is for. The first of these sources that names one decides:
//!
//! 1. The header `x-namespace-bin` (base64, padding optional).
//! 2. The header `x-namespace`.
//! 3. The first path segment, on routes that have one.
//! 4. The first labels of `Host`, if such a database exists. For `app.team.svc` and `app.team`, the
//!    candidates are `team.app` (the name of a database whose group is in another namespace) and then `app`.
//!    With any third label other than `svc`, only the first label is used.
//! 5. The database of the request's token, if the token is for exactly one.
//! 6. The configured default.
//!
//! This module is pure: it returns the candidates ([`Meant`]), and `state` looks them up. A name from sources
//! 1 to 3 or 5 must exist. Sources 4 and 6 are guesses, because the host may be any name for this machine.

use super::status::HttpError;
use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use http::{HeaderMap, HeaderName, Uri, header};
use orion_api::{Code, DatabaseId};
use std::net::IpAddr;

pub(super) const NAMESPACE_BIN: HeaderName = HeaderName::from_static("x-namespace-bin");
pub(super) const NAMESPACE: HeaderName = HeaderName::from_static("x-namespace");
pub(super) const DATABASE_ID: HeaderName = HeaderName::from_static("x-orion-database-id");
pub(super) const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The candidate names for a request's database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Meant {
    /// Exactly this database.
    Named(String),
    /// The first of these names that exists, or else the default database.
    Host(Vec<String>),
    /// The first of these names that exists: the host's names, then the token's database. Never the default.
    Token(Vec<String>),
    /// The request names no database.
    Unsaid,
}

impl Meant {
    /// Uses the database of the request's token instead of the default database.
    pub fn or_token(self, database: impl FnOnce() -> Option<String>) -> Meant {
        match self {
            Meant::Host(_) | Meant::Unsaid => match database() {
                Some(name) => Meant::Token([self.names(), &[name]].concat()),
                None => self,
            },
            named => named,
        }
    }

    /// Returns the names to look up, in order, without the default database.
    pub fn names(&self) -> &[String] {
        match self {
            Meant::Named(name) => std::slice::from_ref(name),
            Meant::Host(names) | Meant::Token(names) => names,
            Meant::Unsaid => &[],
        }
    }
}

/// Extracts the candidate names from the headers and the path.
pub fn meant(headers: &HeaderMap, uri: &Uri, path: Option<&str>) -> Result<Meant, HttpError> {
    if let Some(value) = headers.get(NAMESPACE_BIN) {
        let name = BASE64.decode(value.as_bytes()).ok();
        let name = name.and_then(|name| String::from_utf8(name).ok());
        return name
            .map(Meant::Named)
            .ok_or_else(|| invalid("x-namespace-bin is not a base64-encoded database name"));
    }
    if let Some(value) = headers.get(NAMESPACE) {
        let name = value
            .to_str()
            .map_err(|_| invalid("x-namespace is not a valid database name"))?;
        return Ok(Meant::Named(name.trim().to_owned()));
    }
    if let Some(name) = path {
        return Ok(Meant::Named(name.to_owned()));
    }
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    Ok(host
        .or(uri.host())
        .and_then(names_of)
        .map_or(Meant::Unsaid, Meant::Host))
}

/// The id that the request's database must have, if the request states one.
pub(super) fn required_id(headers: &HeaderMap) -> Result<Option<DatabaseId>, HttpError> {
    let parse = |value: &http::HeaderValue| {
        let id = value.to_str().ok().and_then(|text| text.parse().ok());
        id.ok_or_else(|| invalid("x-orion-database-id is not the id of a database"))
    };
    headers.get(DATABASE_ID).map(parse).transpose()
}

/// Removes doubled slashes and a trailing slash from the path. Returns `None` if it has neither.
pub(super) fn without_stray_slashes(uri: &Uri) -> Option<Uri> {
    let path = uri.path();
    if !path.contains("//") && (path.len() <= 1 || !path.ends_with('/')) {
        return None;
    }
    let segments = Vec::from_iter(path.split('/').filter(|segment| !segment.is_empty()));
    let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("/{}{query}", segments.join("/")).parse().ok()?);
    Uri::from_parts(parts).ok()
}

/// Whether the request's `Host` header names this database.
pub(super) fn host_names(headers: &HeaderMap, database: &str) -> bool {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    host.and_then(names_of)
        .is_some_and(|names| names.iter().any(|name| name == database))
}

/// Returns the database names that a host may stand for. IP addresses and `localhost` stand for none.
fn names_of(host: &str) -> Option<Vec<String>> {
    if host.starts_with('[') {
        return None;
    }
    let name = host.split_once(':').map_or(host, |(name, _)| name);
    if name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok() {
        return None;
    }
    // Hosts are case-insensitive (RFC 3986, 3.2.2), and database names are lowercase.
    let name = name.to_ascii_lowercase();
    let mut labels = name.split('.').filter(|label| !label.is_empty());
    let first = labels.next()?;
    let namespace = labels.next();
    let is_service = matches!(labels.next(), None | Some("svc"));
    let elsewhere = namespace
        .filter(|_| is_service)
        .map(|namespace| format!("{namespace}.{first}"));
    Some(elsewhere.into_iter().chain([first.to_owned()]).collect())
}

/// The error for a name that matches no database.
pub fn not_found(name: &str) -> HttpError {
    HttpError::new(
        Code::DatabaseNotFound,
        format!("there is no database {name:?}; create it with `orion db create {name}`"),
    )
}

/// The error for a name that belongs to another database than the one with the required id.
pub(super) fn other_database(name: &str, id: DatabaseId) -> HttpError {
    HttpError::new(
        Code::DatabaseNotFound,
        format!(
            "the request is for database {id}, but {name:?} is another database on the server that it reached; \
             nothing was done; the database was replaced, or its move named a wrong --forward-url, so connect \
             to a server of its group"
        ),
    )
}

/// The error for a request that names no database when there is no default.
pub fn unnamed() -> HttpError {
    HttpError::new(
        Code::NamespaceNotFound,
        "the request names no database: put its name into the path (/name/…), the host (name.host), or the header x-namespace",
    )
}

fn invalid(message: &str) -> HttpError {
    HttpError::new(Code::InvalidRequest, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(headers: &[(&str, &str)], path: Option<&str>) -> Result<Meant, HttpError> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let name: HeaderName = name.parse().expect("a header name");
            map.insert(name, value.parse().expect("a header value"));
        }
        meant(&map, &Uri::from_static("/v2/pipeline"), path)
    }

    fn named(name: &str) -> Result<Meant, HttpError> {
        Ok(Meant::Named(name.into()))
    }

    #[test]
    fn the_first_source_that_names_a_database_decides() {
        let (bin, plain, host) = (
            ("x-namespace-bin", "b25l"),
            ("x-namespace", "two"),
            ("host", "four.example:80"),
        );
        assert_eq!(resolve(&[bin, plain, host], Some("three")), named("one"));
        assert_eq!(resolve(&[plain, host], Some("three")), named("two"));
        assert_eq!(resolve(&[host], Some("three")), named("three"));
        let names = vec!["example.four".into(), "four".into()];
        assert_eq!(resolve(&[host], None), Ok(Meant::Host(names)));
        assert_eq!(resolve(&[], None), Ok(Meant::Unsaid));
    }

    #[test]
    fn only_the_host_of_a_service_names_a_namespace() {
        for host in ["app.db", "app.db.svc:8091", "app.db.svc.cluster.local."] {
            assert_eq!(names_of(host).expect("a name"), ["db.app", "app"], "{host}");
        }
        for host in ["app.db.example.com", "app.db.example:8091"] {
            assert_eq!(names_of(host).expect("a name"), ["app"], "{host}");
        }
    }

    #[test]
    fn base64_is_taken_with_and_without_padding() {
        assert_eq!(resolve(&[("x-namespace-bin", "YQ")], None), named("a"));
        assert_eq!(resolve(&[("x-namespace-bin", "YQ==")], None), named("a"));
        let error = resolve(&[("x-namespace-bin", "%")], None).expect_err("not base64");
        assert_eq!(error.status().as_u16(), 400);
    }

    #[test]
    fn addresses_have_no_label() {
        for host in [
            "127.0.0.1:8091",
            "127.0.0.1",
            "[::1]:8091",
            "[::1]",
            "localhost:8091",
            "",
        ] {
            assert_eq!(resolve(&[("host", host)], None), Ok(Meant::Unsaid), "{host}");
        }
        for host in ["app", "app:8091", "app.", "App"] {
            let names = vec!["app".into()];
            assert_eq!(resolve(&[("host", host)], None), Ok(Meant::Host(names)), "{host}");
        }
    }
}
