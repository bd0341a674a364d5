//! Requests from browsers: which web pages are allowed, and the CORS headers that let a page read the
//! response (Fetch standard, section 3.2).
//!
//! With authentication, any page is allowed, because it still needs a token. Without authentication, every
//! client that reaches the address has full access, and a browser lets any open page reach it. Such a page
//! can send requests without seeing the response. It can also read the response if its own host name resolves
//! to this server (DNS rebinding). So without authentication, only pages from this machine, from its local
//! network and from `public_url` are allowed.
//!
//! Browsers set `Origin` and `Sec-Fetch-Site` themselves. A page cannot change them, and other clients have
//! no reason to send them. A page that reads from its own host over plain HTTP sends neither header. Such a
//! request is recognized by `Accept-Language` without any `Sec-Fetch-…` header.
//!
//! A list of allowed host names would also block ordinary clients that reach the server under another name.

use super::status::HttpError;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use orion_api::Code;
use orion_api::admin::ROOT;
use std::net::IpAddr;

pub(super) const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Whether a browser sent the request.
pub(super) fn is_browsers(method: &Method, headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN)
        || headers.contains_key(SEC_FETCH_SITE)
        || (method == Method::GET
            && headers.contains_key(header::ACCEPT_LANGUAGE)
            && !headers.contains_key(SEC_FETCH_MODE))
}

/// Rejects a browser's request unless the page comes from this machine, its local network or `public_host`.
pub(super) fn check(headers: &HeaderMap, public_host: Option<&str>) -> Result<(), HttpError> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.map(without_port);
    let is_own = |page: &str| public_host.is_some_and(|own| own.eq_ignore_ascii_case(page));
    let (page, is_known) = match headers.get(header::ORIGIN) {
        Some(origin) => {
            // A page without a host has the origin "null". Any page can embed such a frame, so reject it.
            let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
            let page = origin.map(|(_, authority)| without_port(authority));
            // A page from a public IP address is trusted only if that is this server's address.
            let is_here = |page: &str| is_address(page) && host == Some(page);
            let is_known = page.is_some_and(|page| is_near(page) || is_here(page) || is_own(page));
            (page, is_known)
        }
        // DNS rebinding can point a name at this server, but not an IP address.
        None => {
            let is_known = host.is_some_and(|host| is_near(host) || is_address(host) || is_own(host));
            (host, is_known)
        }
    };
    if is_known {
        return Ok(());
    }
    let page = page.unwrap_or("an unknown host");
    let message = format!(
        "requests from a web page of {page} are refused because authentication is disabled, so any page could read and write; configure `auth` (`orion token keys` creates keys), or set `public_url` if the page is served there"
    );
    Err(HttpError::new(Code::AuthForbidden, message))
}

/// The host of `host:port`, an IPv6 address without its brackets.
fn without_port(authority: &str) -> &str {
    match authority.strip_prefix('[') {
        Some(address) => address.split(']').next().unwrap_or_default(),
        None => authority.split(':').next().unwrap_or_default(),
    }
}

fn is_address(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
}

/// Whether the host is this machine or is on its local network.
fn is_near(host: &str) -> bool {
    match host.parse::<IpAddr>().map(|address| address.to_canonical()) {
        Ok(IpAddr::V4(address)) => address.is_loopback() || address.is_private() || address.is_link_local(),
        Ok(IpAddr::V6(address)) => {
            address.is_loopback() || address.is_unique_local() || address.is_unicast_link_local()
        }
        Err(_) => host
            .rsplit('.')
            .next()
            .is_some_and(|last| last.eq_ignore_ascii_case("localhost")),
    }
}

/// Whether web pages may read the responses of this path. They may use the SQL routes, but not the admin API,
/// the console, or the metrics, which need no token.
pub(super) fn is_for_pages(path: &str) -> bool {
    !path.starts_with(ROOT)
        && !path.starts_with("/_orion/console")
        && !path.starts_with("/_orion/metrics/")
        && !path.starts_with("/_orion/placement/")
        && !path.starts_with("/v1/namespaces/")
        && path != "/metrics"
}

/// Returns the response to a preflight request, which lists the allowed methods and headers.
pub(super) fn preflight(asked: &HeaderMap) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    let methods = HeaderValue::from_static("GET, POST, PUT, PATCH, DELETE");
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
    if let Some(wanted) = asked.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
    }
    // Two hours. Browsers do not cache the result for longer.
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("7200"));
    response
}

/// Adds the headers that let a page from `origin` read the response.
pub(super) fn show(response: &mut Response, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
    headers.insert(
        header::ACCESS_CONTROL_EXPOSE_HEADERS,
        HeaderValue::from_static("*"),
    );
    headers.insert(header::VARY, HeaderValue::from_static("origin"));
}

#[cfg(test)]
mod tests {
    use super::*;

    fn headers(all: &[(&'static str, &'static str)]) -> HeaderMap {
        let pairs = all
            .iter()
            .map(|(name, value)| (HeaderName::from_static(name), HeaderValue::from_static(value)));
        pairs.collect()
    }

    #[test]
    fn only_browsers_are_detected_as_browsers() {
        let is = |method: Method, all: &[(&'static str, &'static str)]| is_browsers(&method, &headers(all));
        assert!(is(Method::POST, &[("origin", "http://a.example")]));
        assert!(is(Method::GET, &[("sec-fetch-site", "none")]));
        assert!(is(Method::GET, &[("accept-language", "de")]), "over plain HTTP");
        // Node's fetch sends these headers.
        let node = [("accept-language", "*"), ("sec-fetch-mode", "cors")];
        assert!(!is(Method::GET, &node) && !is(Method::POST, &node));
        assert!(!is(Method::GET, &[("host", "db.example")]));
    }

    #[test]
    fn only_local_and_configured_origins_are_allowed() {
        let check = |origin: &'static str, host: &'static str| {
            let all = [("origin", origin), ("host", host)];
            let all = if origin.is_empty() { &all[1..] } else { &all[..] };
            check(&headers(all), Some("app.example")).is_ok()
        };
        for near in [
            "http://localhost:3000",
            "http://shop.localhost",
            "http://127.0.0.1:8091",
            "http://[::1]:5173",
            "https://192.168.1.7",
            "https://app.example",
        ] {
            assert!(check(near, "127.0.0.1:8091"), "{near}");
        }
        for far in [
            "http://evil.example",
            "http://localhost.evil.example",
            "http://app.example.evil.example",
            "http://203.0.113.7",
            "null",
        ] {
            assert!(!check(far, "127.0.0.1:8091"), "{far}");
        }
        assert!(
            check("http://203.0.113.7:80", "203.0.113.7:8091"),
            "the same machine"
        );
        // Without an origin, the requested host decides.
        for (host, is_known) in [
            ("127.0.0.1:8091", true),
            ("203.0.113.7", true),
            ("localhost:8091", true),
            ("app.example", true),
            ("evil.example:8091", false),
        ] {
            assert_eq!(check("", host), is_known, "{host}");
        }
    }
}
