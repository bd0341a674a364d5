//! Errors in a configuration. Each message names the key or line, so that the user can find it in the file.

use std::path::PathBuf;

/// A configuration that cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The file cannot be read.
    #[error("cannot read the configuration {path:?}")]
    Read {
        /// The file.
        path: PathBuf,
        /// The I/O error.
        source: std::io::Error,
    },
    /// Not YAML, an unknown key, or a value of the wrong type; the text says where.
    #[error("invalid configuration: {0}")]
    Parse(Box<serde_saphyr::Error>),
    /// A key is written twice, as when a section is appended to a file that has it.
    #[error("the configuration has `{key}` for a second time in line {line}; merge the two into one")]
    Twice {
        /// The key.
        key: String,
        /// The line of the second occurrence.
        line: u64,
    },
    /// A value that cannot be used.
    #[error("configuration key `{key}`: {reason}")]
    Value {
        /// Path of the key.
        key: &'static str,
        /// What is wrong with it.
        reason: String,
    },
}

impl Error {
    pub(super) fn parse(error: serde_saphyr::Error) -> Error {
        match error.without_snippet() {
            serde_saphyr::Error::DuplicateMappingKey {
                key: Some(key),
                location,
            } => Error::Twice {
                key: key.clone(),
                line: location.line(),
            },
            _ => Error::Parse(Box::new(error)),
        }
    }

    pub(super) fn value(key: &'static str, reason: impl ToString) -> Error {
        Error::Value {
            key,
            reason: reason.to_string(),
        }
    }
}
