//! The objects that SQLite has no statement for.
//!
//! Each is the note of an empty view, so it commits, moves and is restored with the tables. A sequence is a table
//! of one row instead, and a trigger is one of SQLite's.

use super::tokens::note;
use crate::sql::quoted;
use orion_lexer::names::{DEFINITION, ROUTINE};
use orion_sql_types::{Base, Type};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The oids of types and routines. Each takes two, because a type has an array.
pub(crate) const OIDS: std::ops::Range<u32> = 30_000..100_000;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Definition {
    Enum(Enum),
    Domain(Domain),
    Routine(Routine),
    Comments(Comments),
    Extension(Extension),
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Enum {
    pub oid: u32,
    pub name: String,
    pub labels: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Domain {
    pub oid: u32,
    pub name: String,
    #[serde(with = "type_text")]
    pub ty: Type,
    pub is_required: bool,
    pub default: Option<String>,
    /// The name and the condition of each.
    pub checks: Vec<(String, String)>,
    /// The collation that it names, which changes only the catalog.
    #[serde(default)]
    pub collation: String,
}

/// The comments on a table and its parts, or, without an owner, on all other objects.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct Comments {
    pub owner: String,
    /// By a kind and a name, as in `column price`. The owner's own has an empty key. Some kinds are not
    /// comments, but declarations that change only the catalog: `unvalidated`, `cluster`, `replica`, `identity`
    /// and `parameters`.
    pub texts: BTreeMap<String, String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Extension {
    pub name: String,
    pub schema: String,
}

/// A function or a procedure.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Routine {
    /// What calls and triggers know it by.
    pub oid: u32,
    /// Its name, after that of a schema other than `public`.
    pub name: String,
    pub(crate) parameters: Vec<Parameter>,
    pub(crate) returns: Returns,
    /// The domain that its result was declared with.
    pub(crate) domain: Option<u32>,
    /// Whether it returns any number of rows.
    pub is_set: bool,
    pub(crate) is_procedure: bool,
    /// Whether the body is a list of statements, and not PL/pgSQL.
    pub is_sql: bool,
    /// `i`, `s` or `v`, as in the catalog.
    pub(crate) volatility: char,
    /// Whether it returns NULL for a NULL argument.
    pub is_strict: bool,
    pub(crate) body: String,
    /// The `search_path` with which it runs.
    pub path: Option<String>,
    /// The options that change nothing here, as they were declared.
    pub(crate) options: Vec<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(crate) struct Parameter {
    pub name: String,
    /// `i`, `o`, `b` for both, or `t` for a column of RETURNS TABLE.
    pub mode: char,
    /// The domain that it was declared with.
    pub domain: Option<u32>,
    #[serde(with = "type_text")]
    pub ty: Type,
    pub default: Option<String>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Returns {
    /// Its output parameters, if it has any.
    #[default]
    Outputs,
    Value(#[serde(with = "type_text")] Type),
    /// A row of this table.
    Row(String),
    Trigger,
}

impl Routine {
    pub(crate) fn inputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters
            .iter()
            .filter(|parameter| matches!(parameter.mode, 'i' | 'b'))
    }

    pub(crate) fn outputs(&self) -> impl Iterator<Item = &Parameter> {
        self.parameters.iter().filter(|parameter| parameter.mode != 'i')
    }
}

/// The options of a sequence.
#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the names are those of CREATE SEQUENCE")]
pub struct Sequence {
    #[serde(with = "type_text")]
    pub ty: Type,
    pub start: i64,
    pub increment: i64,
    pub min: i64,
    pub max: i64,
    pub cache: i64,
    pub cycles: bool,
}

impl Sequence {
    /// The least and the greatest value of an integer type.
    pub(crate) fn range_of(ty: Type) -> (i64, i64) {
        match ty.base {
            Base::Int2 => (i16::MIN.into(), i16::MAX.into()),
            Base::Int4 => (i32::MIN.into(), i32::MAX.into()),
            _ => (i64::MIN, i64::MAX),
        }
    }

    /// One that counts up by 1.
    pub(crate) fn plain(ty: Type, start: i64) -> Sequence {
        Sequence {
            ty: ty.plain(),
            start,
            increment: 1,
            min: 1,
            max: Sequence::range_of(ty).1,
            cache: 1,
            cycles: false,
        }
    }
}

/// A trigger of one of the dialects. SQLite has one for each of its events.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Trigger {
    /// Its name in the dialect.
    pub name: String,
    /// Its table's name in SQLite.
    #[serde(skip)]
    pub table: String,
    #[serde(skip)]
    pub(crate) oid: u32,
    /// The names of SQLite's triggers.
    #[serde(skip)]
    pub(crate) stored_names: Vec<String>,
    /// Whether it runs before the write.
    pub is_before: bool,
    /// Whether it runs for each row.
    pub is_for_row: bool,
    pub(crate) is_disabled: bool,
    pub(crate) events: Vec<String>,
    /// Those of UPDATE OF.
    pub(crate) columns: Vec<String>,
    pub(crate) condition: Option<String>,
    pub(crate) action: Action,
    /// The texts that its function gets.
    pub arguments: Vec<String>,
    /// Triggers fire in the order of this, and then of their names.
    pub(crate) place: u32,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Action {
    Routine(u32),
    /// PostgreSQL's `tsvector_update_trigger`.
    #[default]
    UpdateVector,
    /// A statement in MySQL's dialect, and the `sql_mode` that it was created in.
    Mysql(String, crate::mysql::Modes),
}

impl Definition {
    /// The name of its view.
    pub fn key(&self) -> String {
        match self {
            Definition::Enum(Enum { oid, .. }) | Definition::Domain(Domain { oid, .. }) => {
                Definition::type_key(*oid)
            }
            Definition::Routine(routine) => format!("{ROUTINE}{}", routine.oid),
            Definition::Comments(comments) => Definition::comments_key(&comments.owner),
            Definition::Extension(extension) => Definition::extension_key(&extension.name),
        }
    }

    pub fn type_key(oid: u32) -> String {
        format!("{DEFINITION}type/{oid}")
    }

    pub fn extension_key(name: &str) -> String {
        format!("{DEFINITION}extension/{name}")
    }

    pub fn comments_key(owner: &str) -> String {
        format!("{DEFINITION}comments/{}", owner.to_ascii_lowercase())
    }

    /// The oid and the name of a type or a routine.
    pub fn identity(&self) -> Option<(u32, &str)> {
        match self {
            Definition::Enum(Enum { oid, name, .. })
            | Definition::Domain(Domain { oid, name, .. })
            | Definition::Routine(Routine { oid, name, .. }) => Some((*oid, name)),
            _ => None,
        }
    }

    pub fn is_type(&self) -> bool {
        matches!(self, Definition::Enum(_) | Definition::Domain(_))
    }

    pub fn to_sql(&self) -> String {
        format!(
            "CREATE VIEW {} AS {} SELECT NULL",
            quoted(&self.key()),
            noted(self)
        )
    }
}

pub(crate) fn noted(value: &impl Serialize) -> String {
    note(&serde_json::to_string(value).unwrap_or_default())
}

/// Reads the first note of a statement of SQLite.
pub(crate) fn from_note<T: serde::de::DeserializeOwned>(sql: &str) -> Option<T> {
    serde_json::from_str(
        &super::tokens::tokens(sql)
            .into_iter()
            .find_map(|token| token.note)?,
    )
    .ok()
}

mod type_text {
    use orion_sql_types::Type;
    use serde::{Deserialize, Deserializer, Serializer};

    pub fn serialize<S: Serializer>(ty: &Type, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(ty)
    }

    pub fn deserialize<'d, D: Deserializer<'d>>(deserializer: D) -> Result<Type, D::Error> {
        Type::parse(&String::deserialize(deserializer)?).ok_or_else(|| serde::de::Error::custom("no type"))
    }
}
