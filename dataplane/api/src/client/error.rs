//! Client errors, and their classification into [`Kind`]s that tell the caller what to do.

use http::StatusCode;

use crate::error::ErrorBody;
use crate::{Code, Kind, hrana};

type Source = Box<dyn std::error::Error + Send + Sync>;

/// Why a call failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The URL cannot be used.
    #[error("the URL {url:?} cannot be used: {reason}")]
    Url {
        /// The URL as it was given.
        url: String,
        /// Why the URL is invalid.
        reason: String,
    },
    /// The connection could not be established. Nothing was sent.
    #[error("cannot connect to {server}")]
    Connect {
        /// `http://host:port`.
        server: String,
        /// The underlying error.
        source: Source,
    },
    /// The connection was lost after the request was sent. The request may have been applied.
    #[error("no reply from {server}")]
    Lost {
        /// `http://host:port`.
        server: String,
        /// The underlying error.
        source: Source,
    },
    /// The server returned an error response.
    #[error("{message}{}", shown(.code, .status))]
    Refused {
        /// HTTP's status.
        status: StatusCode,
        /// The machine-readable code, if there was one.
        code: Option<String>,
        /// Human-readable description.
        message: String,
    },
    /// A statement, or another request of a pipeline, failed.
    #[error(transparent)]
    Statement(#[from] hrana::Error),
    /// An earlier error has ended the stream; nothing was sent.
    #[error("the stream and its transaction were lost after an earlier error; start a new transaction")]
    StreamLost,
    /// The response could not be written to its destination.
    #[error("cannot write the downloaded data")]
    Write(#[source] std::io::Error),
    /// The response violates the protocol.
    #[error("protocol error: {0}")]
    Protocol(String),
}

fn shown(code: &Option<String>, status: &StatusCode) -> String {
    match code {
        Some(code) => format!(" ({code})"),
        None => format!(" (HTTP {})", status.as_u16()),
    }
}

/// Finds the first error of type `E` in the source chain. Also checks errors wrapped in `io::Error`, whose
/// `source` skips them.
pub fn cause<'e, E: std::error::Error + 'static>(
    error: &'e (dyn std::error::Error + 'static),
) -> Option<&'e E> {
    let mut causes = std::iter::successors(Some(error), |error| {
        match error
            .downcast_ref::<std::io::Error>()
            .and_then(std::io::Error::get_ref)
        {
            Some(inner) => Some(inner),
            None => error.source(),
        }
    });
    causes.find_map(|error| error.downcast_ref())
}

impl Error {
    pub(super) fn connect(server: &str, source: impl Into<Source>) -> Error {
        Error::Connect {
            server: server.to_owned(),
            source: source.into(),
        }
    }

    pub(super) fn lost(server: &str, source: impl Into<Source>) -> Error {
        Error::Lost {
            server: server.to_owned(),
            source: source.into(),
        }
    }

    pub(super) fn from_reply(status: StatusCode, body: &[u8]) -> Error {
        match serde_json::from_slice::<ErrorBody>(body) {
            Ok(body) => Error::Refused {
                status,
                code: (!body.code.is_empty()).then_some(body.code),
                message: body.error,
            },
            Err(_) => Error::Refused {
                status,
                code: None,
                message: status
                    .canonical_reason()
                    .unwrap_or("the server rejected the request")
                    .to_owned(),
            },
        }
    }

    /// The machine-readable code, if the server gave one that this release knows.
    pub fn code(&self) -> Option<Code> {
        match self {
            Error::Refused { code, .. } => code.as_deref().and_then(Code::from_name),
            Error::Statement(error) => error.known_code(),
            Error::StreamLost => Some(Code::StreamExpired),
            _ => None,
        }
    }

    /// The TLS error behind this error, if any, such as an untrusted certificate.
    pub fn of_tls(&self) -> Option<&rustls::Error> {
        cause(self)
    }

    /// Whether the response was not HTTP, which suggests that the port expects TLS.
    pub fn is_no_http(&self) -> bool {
        cause(self).is_some_and(hyper::Error::is_parse)
    }

    /// What the caller can do.
    pub fn kind(&self) -> Kind {
        if let Some(code) = self.code() {
            return code.kind();
        }
        match self {
            Error::Url { .. } => Kind::Invalid,
            Error::Connect { .. } => Kind::Unavailable,
            Error::Lost { .. } => Kind::CommitUnknown,
            Error::Refused { status, .. } => kind_of(*status),
            Error::Statement(_) | Error::StreamLost | Error::Write(_) | Error::Protocol(_) => Kind::Internal,
        }
    }
}

/// Classifies responses without an Orion error code, such as those of a proxy.
fn kind_of(status: StatusCode) -> Kind {
    match status {
        StatusCode::UNAUTHORIZED => Kind::Unauthenticated,
        StatusCode::FORBIDDEN => Kind::Forbidden,
        StatusCode::NOT_FOUND => Kind::NotFound,
        StatusCode::CONFLICT => Kind::Conflict,
        StatusCode::PAYLOAD_TOO_LARGE => Kind::TooLarge,
        StatusCode::TOO_MANY_REQUESTS => Kind::Overloaded,
        StatusCode::SERVICE_UNAVAILABLE => Kind::Unavailable,
        status if status.is_server_error() => Kind::CommitUnknown,
        _ => Kind::Invalid,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_reply_with_a_code_keeps_it_and_one_without_names_the_status() {
        let coded = br#"{"error":"there is no database x","code":"DATABASE_NOT_FOUND"}"#;
        let error = Error::from_reply(StatusCode::NOT_FOUND, coded);
        assert_eq!(error.to_string(), "there is no database x (DATABASE_NOT_FOUND)");
        assert_eq!(error.kind(), Kind::NotFound);
        let error = Error::from_reply(StatusCode::BAD_GATEWAY, b"<html>");
        assert_eq!(error.to_string(), "Bad Gateway (HTTP 502)");
        assert_eq!(error.kind(), Kind::CommitUnknown);
    }
}
