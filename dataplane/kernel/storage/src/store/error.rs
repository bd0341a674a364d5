//! The errors of an object store. The [`Kind`] of an [`Error`] tells the caller what to do.

use object_store::path::Path;
use orion_core::error_chain;
use std::error::Error as StdError;
use std::sync::Arc;
use std::time::Duration;

/// What the caller can do about an [`Error`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Kind {
    /// There is no such object.
    NotFound,
    /// The object exists already, or is not the one that the condition named.
    Conflict,
    /// The store timed out, throttled the request or failed internally. A retry may help.
    Unavailable,
    /// The credentials are missing, wrong or insufficient. An operator must fix that.
    Denied,
    /// The object is there and its content is not what was written.
    Corrupt,
    /// The store or its configuration cannot do this.
    Unsupported,
}

/// A request to the object store failed.
#[derive(Debug, thiserror::Error)]
#[error("object {path}: {}", .kind.describe())]
pub struct Error {
    /// The object, or the prefix of a list.
    pub path: Path,
    kind: Kind,
    #[source]
    source: Option<Arc<object_store::Error>>,
}

/// An object's content differs from what was written. This is passed as the source of other errors, so that
/// callers can find it by type through any number of layers.
#[derive(Clone, Debug, thiserror::Error)]
#[error("object {path} is damaged: {what}")]
pub struct Corruption {
    /// The object.
    pub path: Path,
    /// How it was noticed.
    pub what: &'static str,
}

impl Error {
    /// Wraps a failed request for `path`, and classifies `source`.
    pub fn new(path: &Path, source: object_store::Error) -> Error {
        Error {
            path: path.clone(),
            kind: Kind::of(&source),
            source: Some(Arc::new(source)),
        }
    }

    /// The error for a request that exceeded its timeout. Its kind is [`Kind::Unavailable`].
    pub fn timed_out(path: &Path, after: Duration) -> Error {
        tracing::debug!(%path, ?after, "object store request timed out");
        Error {
            path: path.clone(),
            kind: Kind::Unavailable,
            source: None,
        }
    }

    /// The same failure, which turned out to be of another kind.
    pub(super) fn of_kind(self, kind: Kind) -> Error {
        Error { kind, ..self }
    }

    /// The same failure where the conflict itself is not decided yet.
    pub(super) fn into_unavailable(self) -> Error {
        Error {
            kind: Kind::Unavailable,
            ..self
        }
    }

    /// What the caller can do.
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns a text for `error` that stays the same while the problem lasts. It omits the causes of a
    /// failed store request, which include its duration.
    pub fn lasting_text(error: &(dyn StdError + 'static)) -> String {
        match error_chain::of(error)
            .skip(1)
            .find_map(|cause| cause.downcast_ref::<Error>())
        {
            Some(of_store) => format!("{error}: {of_store}"),
            None => error_chain::text(error),
        }
    }
}

impl Kind {
    /// A description for error messages.
    pub fn describe(self) -> &'static str {
        match self {
            Kind::NotFound => "not found",
            Kind::Conflict => "already exists or has changed",
            Kind::Unavailable => "the object store does not answer or returns an error",
            Kind::Denied => "access denied",
            Kind::Corrupt => "damaged",
            Kind::Unsupported => "not supported by this object store",
        }
    }

    /// The kind of an error of the `object_store` crate, from its type and the types of its sources.
    pub fn of(error: &object_store::Error) -> Kind {
        use object_store::Error as E;
        if Corruption::find(error).is_some() {
            return Kind::Corrupt;
        }
        match error {
            E::NotFound { .. } => Kind::NotFound,
            E::AlreadyExists { .. } | E::Precondition { .. } | E::NotModified { .. } => Kind::Conflict,
            E::PermissionDenied { .. } | E::Unauthenticated { .. } => Kind::Denied,
            E::NotSupported { .. } | E::NotImplemented { .. } | E::InvalidPath { .. } => Kind::Unsupported,
            E::UnknownConfigurationKey { .. } => Kind::Unsupported,
            _ => Kind::of_source(error),
        }
    }

    /// Classifies a generic error by its I/O error kind, which reveals a local directory without permission.
    /// Throttling (503, 429) and server errors also arrive here, and count as unavailable.
    fn of_source(error: &object_store::Error) -> Kind {
        let io = error_chain::of(error).find_map(|error| error.downcast_ref::<std::io::Error>());
        match io.map(std::io::Error::kind) {
            Some(std::io::ErrorKind::PermissionDenied | std::io::ErrorKind::ReadOnlyFilesystem) => {
                Kind::Denied
            }
            _ => Kind::Unavailable,
        }
    }
}

impl Corruption {
    /// The corruption that caused `error`, if one did.
    pub fn find<'a>(error: &'a (dyn StdError + 'static)) -> Option<&'a Corruption> {
        error_chain::of(error).find_map(|error| error.downcast_ref::<Corruption>())
    }

    /// Converts this to an `object_store` error that no layer treats as transient and retries forever.
    pub(crate) fn into_object_store(self) -> object_store::Error {
        object_store::Error::NotSupported {
            source: Box::new(self),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct Outer(#[source] Error);

    #[test]
    fn a_failure_that_lasts_has_one_text() {
        let failed = |path: &str, took: &str| {
            let (store, source) = ("S3", took.into());
            let error = Error::new(&path.into(), object_store::Error::Generic { store, source });
            Error::lasting_text(&Outer(error))
        };
        assert_eq!(failed("a", "1.2 s"), failed("a", "1.3 s"));
        assert_ne!(failed("a", "1.2 s"), failed("b", "1.2 s"));
    }
}
