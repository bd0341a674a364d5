//! Requests of browsers: which web pages may ask, and what a browser must hear so that the page gets the answer (CORS: Fetch standard,
//! section 3.2).
//!
//! Where tokens are needed any page may ask: one that has a token got it from somebody. Where none are, whoever reaches the address may
//! do everything, and a browser lets every page that somebody opens reach it: blindly, or, if the page's own name leads here
//! (DNS rebinding), with the answer. So only pages of this machine, its network and `public_url` are answered then.
//!
//! Browsers send `Origin` and `Sec-Fetch-Site` by themselves, no page can change that, and other programs have no reason to.
//! A page that reads from its own host over plain HTTP sends neither: it is known by `Accept-Language` without any `Sec-Fetch-…`.

use super::status::HttpError;
use axum::body::Body;
use axum::response::Response;
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header};
use orion_api::Code;
use orion_api::admin::ROOT;
use std::net::IpAddr;

pub(super) const SEC_FETCH_SITE: HeaderName = HeaderName::from_static("sec-fetch-site");
const SEC_FETCH_MODE: HeaderName = HeaderName::from_static("sec-fetch-mode");

/// Whether a browser sent it.
pub(super) fn is_browsers(method: &Method, headers: &HeaderMap) -> bool {
    headers.contains_key(header::ORIGIN)
        || headers.contains_key(SEC_FETCH_SITE)
        || (method == Method::GET
            && headers.contains_key(header::ACCEPT_LANGUAGE)
            && !headers.contains_key(SEC_FETCH_MODE))
}

/// Refuses a browser's request for a page that comes neither from near nor from `public_host`.
pub(super) fn check(headers: &HeaderMap, public_host: Option<&str>) -> Result<(), HttpError> {
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let host = host.map(without_port);
    let is_own = |page: &str| public_host.is_some_and(|own| own.eq_ignore_ascii_case(page));
    let (page, is_known) = match headers.get(header::ORIGIN) {
        Some(origin) => {
            // A page without a host says "null", and any page can hold such a frame.
            let origin = origin.to_str().ok().and_then(|origin| origin.split_once("://"));
            let page = origin.map(|(_, authority)| without_port(authority));
            // What an address far away serves is a stranger's, unless it is this one.
            let is_here = |page: &str| is_address(page) && host == Some(page);
            let is_known = page.is_some_and(|page| is_near(page) || is_here(page) || is_own(page));
            (page, is_known)
        }
        // Names can be made to lead here, addresses cannot.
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
        "a web page of {page} asked, and no token is needed here, so that any page which somebody opens could read and write: configure `auth` (`orion token keys` makes keys), or `public_url` if the page is served there"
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

/// This machine, or one of its network.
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

/// Whether pages may have the answers of this path: those of SQL. The admin API is no page's business, nor are the metrics, which need
/// no token.
pub(super) fn is_for_pages(path: &str) -> bool {
    !path.starts_with(ROOT) && path != "/metrics"
}

/// The answer to a preflight: what a page may send.
pub(super) fn preflight(asked: &HeaderMap) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::NO_CONTENT;
    let headers = response.headers_mut();
    let methods = HeaderValue::from_static("GET, POST");
    headers.insert(header::ACCESS_CONTROL_ALLOW_METHODS, methods);
    if let Some(wanted) = asked.get(header::ACCESS_CONTROL_REQUEST_HEADERS) {
        headers.insert(header::ACCESS_CONTROL_ALLOW_HEADERS, wanted.clone());
    }
    // Two hours; browsers remember it for no longer.
    headers.insert(header::ACCESS_CONTROL_MAX_AGE, HeaderValue::from_static("7200"));
    response
}

/// Lets a page of this origin have the answer.
pub(super) fn show(response: &mut Response, origin: HeaderValue) {
    let headers = response.headers_mut();
    headers.insert(header::ACCESS_CONTROL_ALLOW_ORIGIN, origin);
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
    fn only_browsers_are_known_for_browsers() {
        let is = |method: Method, all: &[(&'static str, &'static str)]| is_browsers(&method, &headers(all));
        assert!(is(Method::POST, &[("origin", "http://a.example")]));
        assert!(is(Method::GET, &[("sec-fetch-site", "none")]));
        assert!(is(Method::GET, &[("accept-language", "de")]), "over plain HTTP");
        // What Node's fetch sends.
        let node = [("accept-language", "*"), ("sec-fetch-mode", "cors")];
        assert!(!is(Method::GET, &node) && !is(Method::POST, &node));
        assert!(!is(Method::GET, &[("host", "db.example")]));
    }

    #[test]
    fn pages_from_near_are_answered_and_no_others() {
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
        // Without an origin the name that was asked for counts.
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
