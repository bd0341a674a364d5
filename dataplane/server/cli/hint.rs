//! The `help:` line that is printed below an error of the HTTP client, and says what the user can do.

use orion_api::client::Error;
use orion_api::{Code, Kind};
use rustls::CertificateError::{BadSignature, Other, UnknownIssuer};
use rustls::Error::{InvalidCertificate, InvalidMessage};

/// Whether the failed request had no effect, so that it can simply be sent again.
pub(super) fn did_nothing(error: &anyhow::Error) -> bool {
    error.downcast_ref().map(Error::kind).is_some_and(is_nothing_done)
}

fn is_nothing_done(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Overloaded | Kind::Retry | Kind::NotLeader | Kind::Fenced
    )
}

/// The `help:` line for a client error, with a leading line break. Empty if the error has no hint.
pub(super) fn of(error: &anyhow::Error) -> String {
    error
        .downcast_ref::<Error>()
        .and_then(for_client)
        .map_or_else(String::new, |hint| format!("\nhelp: {hint}"))
}

/// The hint for a client's error.
pub(super) fn for_client(error: &Error) -> Option<&'static str> {
    if let Some(error) = error.of_tls() {
        return for_tls(error);
    }
    if error.is_no_http() {
        return Some("the response is not HTTP; if the server uses TLS, its URL begins with https://");
    }
    if let Error::Connect { .. } = error {
        return Some("start a server with `orion server`, or set ORION_URL to the URL of a running one");
    }
    match error.kind() {
        Kind::Unauthenticated if error.code() == Some(Code::AuthInvalid) => Some(
            "the token may have expired, been revoked, or belong to another server or database; get a new one \
             from its issuer, and set ORION_AUTH_TOKEN to it",
        ),
        Kind::Unauthenticated => Some(
            "set ORION_AUTH_TOKEN to a token; the server's operator creates one with `orion token create`",
        ),
        // Only for a missing database. `Code::NotFound` is a missing object, group or path.
        Kind::NotFound if error.code() != Some(Code::NotFound) => {
            Some("`orion db list` lists the databases, and `orion db create <name>` creates one")
        }
        Kind::CommitUnknown => Some(
            "the request may or may not have been applied; check before you retry, or use an \
             idempotency key",
        ),
        kind if is_nothing_done(kind) => Some("nothing was applied; try again"),
        Kind::Corrupt => Some("data failed its checksum and was not served; see the server's log"),
        _ => None,
    }
}

fn for_tls(error: &rustls::Error) -> Option<&'static str> {
    match error {
        InvalidCertificate(UnknownIssuer | BadSignature) => Some(
            "the server's certificate is not trusted; pass the CA that signed it with --ca-cert \
             (ORION_CA_CERT)",
        ),
        InvalidCertificate(Other(_)) => Some(
            "the server's certificate must not be a CA certificate; with `openssl req -x509`, add \
             `-addext basicConstraints=CA:FALSE`",
        ),
        InvalidMessage(_) => Some("the server does not use TLS on this port; its URL begins with http://"),
        _ => None,
    }
}
