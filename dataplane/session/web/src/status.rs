//! Converts errors to HTTP replies. This is the only place that maps an error's [`Kind`] to a status.
//!
//! Statement errors do not pass through here: they are part of a 200 reply.

use axum::response::{IntoResponse, Response};
use http::{HeaderName, HeaderValue, StatusCode, header};
use orion_api::error::ErrorBody;
use orion_api::{Code, GroupName, Kind, client, hrana};
use orion_core::error_chain;
use orion_engine::database::{self, ForwardTo};
use orion_engine::node::LifecycleError;

/// The header with the error code, for nodes and proxies that do not parse the body.
pub const CODE: HeaderName = HeaderName::from_static(orion_session::fields::CODE);

/// The status of a kind of error.
pub fn status(kind: Kind) -> StatusCode {
    match kind {
        Kind::Invalid => StatusCode::BAD_REQUEST,
        Kind::Unauthenticated => StatusCode::UNAUTHORIZED,
        Kind::Forbidden => StatusCode::FORBIDDEN,
        Kind::NotFound => StatusCode::NOT_FOUND,
        Kind::Timeout => StatusCode::REQUEST_TIMEOUT,
        Kind::Conflict => StatusCode::CONFLICT,
        Kind::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        Kind::Quota => StatusCode::TOO_MANY_REQUESTS,
        Kind::Retry | Kind::NotLeader | Kind::Fenced | Kind::Overloaded | Kind::Unavailable => {
            StatusCode::SERVICE_UNAVAILABLE
        }
        // Never 503: proxies and clients retry that automatically, and the request may have been applied.
        Kind::CommitUnknown | Kind::Corrupt | Kind::Internal => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

/// A reply that is an error.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct HttpError {
    /// The error code, which determines the status.
    pub code: Code,
    /// The message for the client.
    pub message: String,
    /// Where to forward the request. If this is set, nothing was applied on this node.
    pub elsewhere: Option<ForwardTo>,
}

impl HttpError {
    /// An error with this code and text.
    pub fn new(code: Code, message: impl Into<String>) -> HttpError {
        HttpError {
            code,
            message: message.into(),
            elsewhere: None,
        }
    }

    /// A move is handing the database over. The request is held and tried again.
    pub fn moving() -> HttpError {
        database::Error::moving().into()
    }

    /// Converts the error of a request to `group`, and marks the request for forwarding where that can help.
    pub fn in_group(group: &GroupName, error: LifecycleError) -> HttpError {
        if error.is_moving() {
            return HttpError::moving();
        }
        HttpError {
            elsewhere: (error.code() == Code::NotLeader).then(|| ForwardTo::Leader(group.clone())),
            ..HttpError::new(error.code(), error_chain::text(&error))
        }
    }

    /// Its status.
    pub fn status(&self) -> StatusCode {
        match self.code {
            Code::MethodNotAllowed => StatusCode::METHOD_NOT_ALLOWED,
            Code::PositionGone => StatusCode::GONE,
            code => status(code.kind()),
        }
    }
}

impl From<database::Error> for HttpError {
    fn from(error: database::Error) -> HttpError {
        HttpError {
            code: error.code,
            message: error.message,
            elsewhere: error.elsewhere,
        }
    }
}

impl From<HttpError> for database::Error {
    fn from(error: HttpError) -> database::Error {
        database::Error {
            elsewhere: error.elsewhere,
            ..database::Error::new(error.code, error.message)
        }
    }
}

/// For routes on which the error of a statement fails the whole request.
impl From<hrana::Error> for HttpError {
    fn from(error: hrana::Error) -> HttpError {
        // Clients compare the primary code, as in a pipeline's results.
        let code = Code::from_name(&error.code).unwrap_or(Code::Internal);
        HttpError::new(code, error.message)
    }
}

impl From<client::Error> for HttpError {
    fn from(error: client::Error) -> HttpError {
        let code = error.code().unwrap_or(Code::Unavailable);
        match error {
            client::Error::Refused { message, .. } => HttpError::new(code, message),
            client::Error::Statement(error) => error.into(),
            other => HttpError::new(code, other.to_string()),
        }
    }
}

/// Shortens a long message to its beginning and its end, which may give the position of the problem.
///
/// INVARIANT: an error reply is short. It has no memory reservation, and its message could otherwise quote a
/// whole body. Tested by `an_error_quotes_little`.
fn shortened(text: &str) -> String {
    const KEPT_BYTES: usize = 2 << 10;
    if text.len() <= 2 * KEPT_BYTES + " … ".len() {
        return text.to_owned();
    }
    let (head, tail) = (
        text.floor_char_boundary(KEPT_BYTES),
        text.ceil_char_boundary(text.len() - KEPT_BYTES),
    );
    format!("{} … {}", &text[..head], &text[tail..])
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let status = self.status();
        let body = ErrorBody::new(self.code, shortened(&self.message));
        let mut response = (status, axum::Json(body)).into_response();
        if let Some(elsewhere) = self.elsewhere {
            response.extensions_mut().insert(elsewhere);
        }
        let headers = response.headers_mut();
        headers.insert(CODE, HeaderValue::from_static(self.code.as_str()));
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Bearer"));
        }
        if matches!(
            status,
            StatusCode::SERVICE_UNAVAILABLE | StatusCode::TOO_MANY_REQUESTS
        ) {
            headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"));
        }
        response
    }
}

/// The code of an error reply, which forwarded replies have too. `None` if this release does not know it.
pub fn code_of(response: &Response) -> Option<Code> {
    Code::from_name(response.headers().get(CODE)?.to_str().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn codes_have_the_status_that_clients_expect() {
        for (code, expected) in [
            (Code::HranaProtoError, 400),
            (Code::StreamExpired, 400),
            (Code::AuthMissing, 401),
            (Code::AuthInvalid, 401),
            (Code::AuthForbidden, 403),
            (Code::Blocked, 403),
            (Code::DatabaseNotFound, 404),
            (Code::NamespaceNotFound, 404),
            (Code::MethodNotAllowed, 405),
            (Code::TransactionTimeout, 408),
            (Code::RequestTimeout, 408),
            (Code::IdempotencyConflict, 409),
            (Code::RequestTooLarge, 413),
            (Code::Quota, 429),
            (Code::CommitUnknown, 500),
            (Code::Corrupt, 500),
            (Code::Internal, 500),
            (Code::NotLeader, 503),
            (Code::Fenced, 503),
            (Code::Overloaded, 503),
            (Code::StaleRead, 503),
            (Code::Unavailable, 503),
        ] {
            let status = HttpError::new(code, "").status();
            assert_eq!(status.as_u16(), expected, "{code}");
        }
    }

    #[test]
    fn an_unknown_commit_never_invites_a_retry() {
        let response = HttpError::new(Code::CommitUnknown, "").into_response();
        assert_eq!(response.status(), StatusCode::INTERNAL_SERVER_ERROR);
        assert!(!response.headers().contains_key(header::RETRY_AFTER));
    }
}
