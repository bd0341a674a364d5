//! Reads which database a request names. The first of these sources decides:
//!
//! 1. The header `x-namespace-bin` (base64, padding optional).
//! 2. The header `x-namespace`.
//! 3. The first path segment, on routes that have one.
//!
//! Without any, the session layer goes by the host, the token and the default database.

use base64::Engine;
use base64::alphabet;
use base64::engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig};
use http::{HeaderMap, HeaderName, Uri, header};
use orion_api::{Code, DatabaseId};
use orion_session::{Error, fields};

/// The header with the database's name in base64.
pub const NAMESPACE_BIN: HeaderName = HeaderName::from_static(fields::NAMESPACE_BIN);
/// The header with the database's name.
pub const NAMESPACE: HeaderName = HeaderName::from_static(fields::NAMESPACE);
/// The header with the id that the database must have.
pub const DATABASE_ID: HeaderName = HeaderName::from_static(fields::DATABASE_ID);
/// The encoding of [`NAMESPACE_BIN`].
pub const BASE64: GeneralPurpose = GeneralPurpose::new(
    &alphabet::STANDARD,
    GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent),
);

/// The name that the headers or the path state.
pub fn name(headers: &HeaderMap, path: Option<&str>) -> Result<Option<String>, Error> {
    if let Some(value) = headers.get(NAMESPACE_BIN) {
        let name = BASE64.decode(value.as_bytes()).ok();
        let name = name.and_then(|name| String::from_utf8(name).ok());
        return name
            .map(Some)
            .ok_or_else(|| invalid("x-namespace-bin is not a base64-encoded database name"));
    }
    if let Some(value) = headers.get(NAMESPACE) {
        let name = value
            .to_str()
            .map_err(|_| invalid("x-namespace is not a valid database name"))?;
        return Ok(Some(name.trim().to_owned()));
    }
    Ok(path.map(str::to_owned))
}

/// The value of the header `Host`.
pub fn host(headers: &HeaderMap) -> Option<&str> {
    headers.get(header::HOST)?.to_str().ok()
}

/// The id that the request's database must have, if the request states one.
pub fn required_id(headers: &HeaderMap) -> Result<Option<DatabaseId>, Error> {
    let parse = |value: &http::HeaderValue| {
        let id = value.to_str().ok().and_then(|text| text.parse().ok());
        id.ok_or_else(|| invalid("x-orion-database-id is not the id of a database"))
    };
    headers.get(DATABASE_ID).map(parse).transpose()
}

/// Removes doubled slashes and a trailing slash from the path. Returns `None` if it has neither.
pub fn without_stray_slashes(uri: &Uri) -> Option<Uri> {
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

fn invalid(message: &str) -> Error {
    Error::new(Code::InvalidRequest, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn resolve(headers: &[(&str, &str)], path: Option<&str>) -> Result<Option<String>, Error> {
        let mut map = HeaderMap::new();
        for (name, value) in headers {
            let name: HeaderName = name.parse().expect("a header name");
            map.insert(name, value.parse().expect("a header value"));
        }
        name(&map, path)
    }

    fn named(name: &str) -> Result<Option<String>, Error> {
        Ok(Some(name.into()))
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
        assert_eq!(resolve(&[host], None), Ok(None));
    }

    #[test]
    fn base64_is_taken_with_and_without_padding() {
        assert_eq!(resolve(&[("x-namespace-bin", "YQ")], None), named("a"));
        assert_eq!(resolve(&[("x-namespace-bin", "YQ==")], None), named("a"));
        let error = resolve(&[("x-namespace-bin", "%")], None).expect_err("not base64");
        assert_eq!(error.code, Code::InvalidRequest);
    }
}
