//! Keeps the pages of other origins from using, reading or framing the console.
//!
//! INVARIANT: a request that can change something must have the header `x-orion-console`. A page of another
//! origin can send it only after a CORS preflight, which is never granted. Unlike a comparison of `Origin`
//! with `Host`, this also works behind a proxy that rewrites `Host`. Tested by
//! `requests_of_other_origins_never_reach_the_server`.

use crate::session;
use axum::extract::Request;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use http::{HeaderMap, HeaderValue, StatusCode};

const RESPONSE_HEADERS: [(&str, &str); 7] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
         form-action 'self'; base-uri 'none'; frame-ancestors 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "same-origin"),
    ("x-content-type-options", "nosniff"),
    ("x-frame-options", "DENY"),
];

pub(crate) async fn same_origin(request: Request, next: Next) -> Response {
    let headers = request.headers();
    let is_own =
        headers.contains_key(session::HEADER) && matches!(fetch_site(headers), None | Some("same-origin"));
    let mut response = match request.method().is_safe() || is_own {
        true => next.run(request).await,
        false => (
            StatusCode::FORBIDDEN,
            "Only the console's own pages may send this request.",
        )
            .into_response(),
    };
    for (name, value) in RESPONSE_HEADERS {
        response
            .headers_mut()
            .insert(name, HeaderValue::from_static(value));
    }
    response
}

/// Where the browser says that a request comes from. Browsers tell this only to HTTPS and local servers.
pub(crate) fn fetch_site(headers: &HeaderMap) -> Option<&str> {
    headers.get("sec-fetch-site")?.to_str().ok()
}
