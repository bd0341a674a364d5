//! Why migrations cannot be read ([`FileError`]) or applied ([`Error`]).

use crate::{Feature, FileName};
use orion_api::text::TextError;
use orion_api::{client, hrana};
use std::path::PathBuf;

/// Why a run stopped. Earlier files stay applied. Nothing of the named file was applied, unless the variant
/// says otherwise. The caller adds the name of the database.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the fields")]
pub enum Error {
    /// An applied file has another checksum now.
    #[error("{0} has changed since it was applied; restore it, and put the change into a new file")]
    Changed(FileName),
    /// An applied file is not among the files.
    #[error("{0} was applied, but is missing from the migrations; restore it under that name")]
    Missing(FileName),
    /// A pending file sorts before an applied file of its feature.
    #[error("{file} is new, but sorts before {applied}, which is already applied; give it a higher number")]
    OutOfOrder { file: FileName, applied: FileName },
    /// A pending file cannot run as it is. No file was applied.
    #[error(transparent)]
    Refused(#[from] Refusal),
    /// A statement changes a table of another feature.
    #[error(
        "{file}, line {line}: table \"{table}\" is owned by {owner}; make this change in a migration there"
    )]
    Owned {
        file: FileName,
        line: usize,
        table: String,
        owner: Feature,
    },
    /// A statement creates or changes one of the server's tables.
    #[error(
        "{file}, line {line}: \"{table}\" is owned by the server, like all names that begin with _orion_"
    )]
    Reserved {
        file: FileName,
        line: usize,
        table: String,
    },
    /// A statement of the file failed.
    #[error("{file}, line {line}: {error}; the file was rolled back")]
    Statement {
        file: FileName,
        line: usize,
        error: hrana::Error,
    },
    /// A file that turns foreign keys off leaves a row without its parent.
    #[error(
        "{file} leaves rows in \"{child}\" that refer to missing rows of \"{parent}\"; the file was rolled back"
    )]
    ForeignKey {
        file: FileName,
        child: String,
        parent: String,
    },
    /// The file was applied, but the VACUUM after its transaction failed.
    #[error("{file} was applied, but its VACUUM failed: {error}; run VACUUM yourself")]
    Vacuum { file: FileName, error: hrana::Error },
    /// Another runner has applied a file since the history was read.
    #[error("{0} was not applied, because another client keeps changing _orion_migrations")]
    Overtaken(FileName),
    /// The file's transaction could not be sent, begun or committed. If the reply was lost, the file may have
    /// been applied, and the next run finds that out.
    #[error("{file}: {error}")]
    Transaction { file: FileName, error: client::Error },
    /// The history could not be read.
    #[error("cannot read the migration history: {0}")]
    History(client::Error),
    /// The schema, or the counts of a rehearsal, could not be read.
    #[error("cannot read the database's tables: {0}")]
    Tables(client::Error),
    /// The history has a row that no runner wrote.
    #[error("the table _orion_migrations has a row in an unknown format")]
    Malformed,
}

impl Error {
    /// The error of the request, if the cause does not lie in the files.
    pub fn request(&self) -> Option<&client::Error> {
        match self {
            Error::Transaction { error, .. } | Error::History(error) | Error::Tables(error) => Some(error),
            _ => None,
        }
    }

    /// Whether another attempt can succeed without a change to the files or the data.
    pub fn is_transient(&self) -> bool {
        matches!(self, Error::Overtaken(_)) || self.request().is_some_and(crate::is_transient)
    }
}

/// Why a file cannot run: it is ambiguous, its own tool would reject it, or it does not fit one transaction.
#[derive(Clone, Debug, thiserror::Error)]
#[error("{file}{}: {reason}", line.map(|line| format!(", line {line}")).unwrap_or_default())]
pub struct Refusal {
    file: FileName,
    line: Option<usize>,
    reason: String,
}

impl Refusal {
    pub(crate) fn new(file: &FileName, reason: impl Into<String>) -> Refusal {
        Refusal {
            file: file.clone(),
            line: None,
            reason: reason.into(),
        }
    }

    /// Adds the number of the line that `before` ends in.
    pub(crate) fn after(self, before: &str) -> Refusal {
        let line = Some(before.matches('\n').count() + 1);
        Refusal { line, ..self }
    }
}

/// Why a folder or a ConfigMap is not a valid set of migrations.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe the fields")]
pub enum FileError {
    /// A file or folder cannot be read.
    #[error("cannot read {}: {error}", path.display())]
    Io { path: PathBuf, error: std::io::Error },
    /// A file has an unsupported encoding.
    #[error("{file}: {error}")]
    Encoding { file: FileName, error: TextError },
    /// A request has a binary file that cannot be decoded.
    #[error("{0} is not valid base64")]
    Base64(FileName),
    /// A file lies below a feature's folder.
    #[error("{0} is nested too deeply; migrations belong in the top folder or in one subfolder per feature")]
    Nested(FileName),
    /// A file has no place in the order. It would run last, and so keep all later files from being applied.
    #[error("{0} has no number in its name; rename it, as in 001_init.sql, or move it out of the migrations")]
    Unnumbered(FileName),
    /// There is no migration at all, which suggests the wrong folder.
    #[error("there are no migrations (files named like 001_users.sql)")]
    Empty,
}
