//! Exposed procedures, which a call-only token may call. `GET /{database}/exposed` lists them.

use serde::{Deserialize, Serialize};

/// What a caller needs to know of a procedure. It has none of the SQL.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ExposedProcedure {
    /// Its name.
    pub name: String,
    /// What its author says that it does.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub description: Option<String>,
    /// The names of the arguments that its caller gives.
    pub parameters: Vec<String>,
    /// Whether none of its statements writes.
    pub read_only: bool,
}
