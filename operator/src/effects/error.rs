//! The errors that end a reconcile early. The controller retries all of them.

/// What went wrong.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The API server refused or did not answer.
    #[error("API server request failed: {0}")]
    Kube(#[from] kube::Error),
    /// A node refused or did not answer.
    #[error("node request failed: {0}")]
    Node(#[from] orion_api::client::Error),
    /// An object is not JSON as it must be.
    #[error("cannot serialize or parse an object: {0}")]
    Json(#[from] serde_json::Error),
    /// No key or certificate could be made or read.
    #[error("key or certificate error: {0}")]
    Keys(String),
    /// A plan was made that must not be: a fault of ours, nothing of it is done.
    #[error("the plan failed its safety check and was not applied: {0}")]
    Plan(String),
    /// It does not lead any more, or a test ended it.
    #[error("the operator was stopped and makes no more writes")]
    Stopped,
}

impl Error {
    /// The API server's refusal for good: what was sent is wrong, and why.
    pub fn refusal(&self) -> Option<String> {
        match self {
            // 400: a field of another type than it must have.
            Error::Kube(kube::Error::Api(status))
                if status.is_invalid() || status.is_forbidden() || status.code == 400 =>
            {
                Some(status.message.clone())
            }
            // An apply reports an unknown field as an internal error, which only its text tells from others.
            Error::Kube(kube::Error::Api(status))
                if status.message.contains("field not declared in schema") =>
            {
                Some(status.message.clone())
            }
            _ => None,
        }
    }

    /// Whether the API server may well answer the same next time: it refuses, a webhook is away, or the
    /// answer cannot be read.
    fn may_last(&self) -> bool {
        match self {
            Error::Kube(kube::Error::Api(status)) => ![409, 429, 503, 504].contains(&status.code),
            Error::Kube(kube::Error::SerdeError(_)) => true,
            _ => false,
        }
    }

    /// The reason why an object was not written, for a status. Returns the error itself if a retry should
    /// suffice. The message for a failure is stable, because each change of the status triggers another
    /// reconcile.
    pub(super) fn into_reason(self, object: &str) -> Result<String, Error> {
        match self.refusal() {
            Some(why) => Ok(why),
            None if self.may_last() => {
                tracing::warn!(error = %self, object, "failed to write an object; retrying");
                Ok("the request fails, possibly because an admission webhook is unavailable; see the operator's log".to_owned())
            }
            None => Err(self),
        }
    }

    /// Why a Secret of ours cannot be used or made, for people.
    pub(super) fn of_secrets(&self) -> Option<String> {
        match self {
            Error::Keys(why) => Some(format!("one of the group's own Secrets is damaged: {why}")),
            _ => self.refusal(),
        }
    }

    /// The API server does not know the object, or its kind: then its answer is a page, which has a code and
    /// no reason.
    pub(super) fn is_not_found(&self) -> bool {
        matches!(self, Error::Kube(kube::Error::Api(status)) if status.code == 404)
    }
}
