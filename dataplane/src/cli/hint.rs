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
        .map_or_else(String::new, |hint| format!("\n  {hint}"))
}

/// The hint for a client's error.
pub(super) fn for_client(error: &Error) -> Option<&'static str> {
    if let Some(error) = error.of_tls() {
        return for_tls(error);
    }
    if error.is_no_http() {
        return Some("The answer is no HTTP: if the server has a certificate, its URL begins with https://.");
    }
    if let Error::Connect { .. } = error {
        return Some(
            "Is a server running there? Start one with `orion server`, or say where it is with ORION_URL.",
        );
    }
    match error.kind() {
        Kind::Unauthenticated => {
            Some("Set ORION_AUTH_TOKEN to a token; `orion token create --admin` makes one for everything.")
        }
        // Only for a missing database. `Code::NotFound` is a missing object, group or path.
        Kind::NotFound if error.code() != Some(Code::NotFound) => {
            Some("`orion db list` shows what is there, `orion db create <name>` makes a database.")
        }
        Kind::CommitUnknown => {
            Some("It may or may not have been done: look before you do it again, or use an idempotency key.")
        }
        kind if is_nothing_done(kind) => Some("Nothing was done; try again."),
        Kind::Corrupt => Some("Data failed its checksum and was not served; look at the server's log."),
        _ => None,
    }
}

fn for_tls(error: &rustls::Error) -> Option<&'static str> {
    match error {
        InvalidCertificate(UnknownIssuer | BadSignature) => Some(
            "The server's certificate is not believed here: --ca-cert (ORION_CA_CERT) names the authority that signed it.",
        ),
        InvalidCertificate(Other(_)) => Some(
            "A server's certificate must not be an authority's, as that of `openssl req -x509` is without `-addext basicConstraints=CA:FALSE`.",
        ),
        InvalidMessage(_) => Some("The server speaks no TLS at this port: its URL begins with http://."),
        _ => None,
    }
}
