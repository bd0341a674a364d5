//! Why a page or an action failed, and how the user is told.

use crate::layout::Page;
use crate::widgets::{Tone, notice};
use axum::response::{IntoResponse, Response};
use http::StatusCode;
use maud::{Markup, Render};
use orion_api::{Kind, client};
use std::error::Error as _;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error(transparent)]
    Api(#[from] client::Error),
    #[error("{0}")]
    Invalid(String),
    #[error("{0}")]
    NotFound(String),
    #[error("Your token does not allow {0}.")]
    Forbidden(&'static str),
    #[error("This node is running too many scripts for the console. Nothing was run. Try again in a moment.")]
    Busy,
    #[error("Internal error: {0}")]
    Internal(String),
}

impl Error {
    pub(crate) fn invalid(cause: impl ToString) -> Error {
        Error::Invalid(cause.to_string())
    }

    pub(crate) fn internal(cause: impl ToString) -> Error {
        Error::Internal(cause.to_string())
    }

    pub(crate) fn kind(&self) -> Kind {
        match self {
            Error::Api(error) => error.kind(),
            Error::Invalid(_) => Kind::Invalid,
            Error::NotFound(_) => Kind::NotFound,
            Error::Forbidden(_) => Kind::Forbidden,
            Error::Busy => Kind::Overloaded,
            Error::Internal(_) => Kind::Internal,
        }
    }

    pub(crate) fn status(&self) -> StatusCode {
        match self.kind() {
            Kind::Invalid | Kind::TooLarge => StatusCode::BAD_REQUEST,
            Kind::Unauthenticated => StatusCode::UNAUTHORIZED,
            Kind::Forbidden => StatusCode::FORBIDDEN,
            Kind::NotFound => StatusCode::NOT_FOUND,
            Kind::Conflict => StatusCode::CONFLICT,
            Kind::Quota | Kind::Overloaded => StatusCode::TOO_MANY_REQUESTS,
            // Never 503, which a proxy may answer by repeating the request.
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        }
    }
}

impl Render for Error {
    fn render(&self) -> Markup {
        let causes = std::iter::successors(self.source(), |&cause| cause.source());
        notice(
            Tone::Bad,
            causes.fold(self.to_string(), |text, cause| format!("{text}: {cause}")),
        )
    }
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let title = match self.kind() {
            Kind::Forbidden => "Not allowed",
            Kind::NotFound => "Not found",
            _ => "The request failed",
        };
        (self.status(), Page::new(title, self.render())).into_response()
    }
}
