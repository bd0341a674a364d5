//! The errors of a query. Each ends its transaction.

/// A result with this crate's [`Error`].
pub type Result<T> = std::result::Result<T, Error>;

/// Why a query has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// The class of the error, from which a protocol takes its code.
    pub kind: Kind,
    /// The cause, for people.
    pub message: String,
}

/// The classes of errors. Nodes send their names to each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub enum Kind {
    /// The query is invalid, whatever the data.
    Syntax,
    /// The query asks for something that makes no sense with these values.
    Semantic,
    /// The query is valid, but Orion cannot answer it.
    Unsupported,
    /// A value has the wrong type.
    Type,
    /// A value is out of range.
    Argument,
    /// A number overflows, or is divided by zero.
    Arithmetic,
    /// The query uses a parameter that it was not given.
    ParameterMissing,
    /// A node or an edge was deleted.
    EntityNotFound,
    /// A change violates a constraint.
    Constraint,
    /// The present data violates a new constraint.
    ConstraintCreation,
    /// An index or a constraint of that name or definition exists.
    SchemaConflict,
    /// The index does not exist.
    IndexNotFound,
    /// The constraint does not exist.
    ConstraintNotFound,
    /// The procedure does not exist.
    ProcedureNotFound,
    /// A procedure refuses its arguments.
    ProcedureFailed,
    /// A value or the query's state needs too much memory.
    Memory,
    /// The message that has the query or its parameters is malformed.
    Request,
    /// The query writes, but its client has said that it only reads.
    ReadOnly,
    /// A row was changed with SQL, and no longer describes a node or an edge.
    Malformed,
    /// An error with a number of the language's own.
    Numbered(u16),
    /// The [`Host`](crate::Host) has failed, and knows more.
    Host,
}

impl Kind {
    /// An error of this kind.
    pub fn error(self, message: impl Into<String>) -> Error {
        Error {
            kind: self,
            message: message.into(),
        }
    }

    /// The same as a result.
    pub fn fail<T>(self, message: impl Into<String>) -> Result<T> {
        Err(self.error(message))
    }
}

impl Error {
    /// Whether an expression has met a value that it cannot take. The query could go on after that.
    pub(crate) fn is_of_values(&self) -> bool {
        matches!(self.kind, Kind::Type | Kind::Argument | Kind::Arithmetic)
    }
}
