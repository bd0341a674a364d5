//! The [`Outline`] of a database: its definitions in a form that can be compared, and its last migration.
//!
//! Two definitions are equal if they differ only in white space, `--` comments, the quotes of names and the
//! case of words. Block comments count, because a table of the PostgreSQL or MySQL dialect keeps its types in
//! them.

use crate::flyway::Flyway;
use crate::migration::sha256;
use crate::rehearsal::read;
use crate::transaction::rows;
use crate::{Error, Executor, FileName};
use orion_api::Value::{Integer, Text};
use orion_api::admin::SchemaId;
use orion_api::hrana::Statement;
use orion_lexer::Kind;
use orion_lexer::names::{DEFINITION, is_internal, is_of_keys};
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

const DEFINITIONS: &str = "SELECT type, name, tbl_name, sql FROM main.sqlite_schema WHERE sql NOT NULL \
    AND tbl_name NOT IN (SELECT name FROM pragma_table_list WHERE schema = 'main' AND type = 'shadow')";

/// The schema of a database, without the tables that SQLite and the server create by themselves.
#[derive(Debug)]
pub struct Outline {
    /// By type and name in lower case.
    definitions: BTreeMap<(String, String), Definition>,
    version: Option<String>,
}

#[derive(Debug)]
struct Definition {
    name: String,
    sql: String,
}

/// How one object differs between two schemas.
#[derive(Debug, PartialEq, Eq, Serialize)]
pub struct Difference {
    /// `table`, `index`, `view` or `trigger`.
    #[serde(rename = "type")]
    pub kind: String,
    /// The object's name.
    pub name: String,
    /// What has happened to it.
    pub change: Change,
    /// What only the first schema has: the definition, or some columns and constraints of a table.
    pub removed: Vec<String>,
    /// What only the second schema has.
    pub added: Vec<String>,
}

/// What has happened to an object, from the first schema to the second.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Change {
    /// Only the second schema has it.
    Added,
    /// Only the first schema has it.
    Removed,
    /// Its definitions differ.
    Changed,
}

impl Change {
    /// The name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Change::Added => "added",
            Change::Removed => "removed",
            Change::Changed => "changed",
        }
    }
}

impl Outline {
    /// Reads one version of a database, with one request.
    pub async fn read(database: &dyn Executor) -> Result<Outline, Error> {
        let queries = [
            "BEGIN",
            DEFINITIONS,
            "PRAGMA user_version",
            "SELECT file FROM main._orion_migrations",
            "COMMIT",
        ];
        let result = read(database, queries.map(Statement::new).into()).await?;
        let has_history = rows(&result, 1)
            .iter()
            .any(|row| row.get(1) == Some(&Text("_orion_migrations".into())));
        let needed = result.step_errors.iter().take(if has_history { 4 } else { 3 });
        if let Some(error) = needed.flatten().next() {
            return Err(Error::Tables(error.clone().into()));
        }
        let definitions = rows(&result, 1).iter().filter_map(|row| {
            let [Text(kind), Text(name), Text(table), Text(sql)] = &row[..] else {
                return None;
            };
            let is_own = name.starts_with(DEFINITION)
                || !(is_internal(name) || is_internal(table) || is_of_keys(table));
            let definition = || Definition {
                name: name.clone(),
                sql: sql.clone(),
            };
            is_own.then(|| ((kind.clone(), name.to_ascii_lowercase()), definition()))
        });
        let files = rows(&result, 3).iter().filter_map(|row| match &row[..] {
            [Text(file)] => Some(FileName(file.clone())),
            _ => None,
        });
        let versioned = files.filter(|file| !matches!(file.flyway(), Some(Flyway::Repeatable(_))));
        let user_version = match rows(&result, 2).first().map(Vec::as_slice) {
            Some([Integer(number @ (..=-1 | 1..))]) => Some(format!("user_version {number}")),
            _ => None,
        };
        Ok(Outline {
            definitions: definitions.collect(),
            version: versioned
                .max_by_key(FileName::sort_key)
                .map(|file| file.0)
                .or(user_version),
        })
    }

    /// Its version and its fingerprint.
    pub fn id(&self) -> SchemaId {
        let texts = self
            .definitions
            .values()
            .map(|definition| canonical(&definition.sql));
        let mut fingerprint = sha256(&Vec::from_iter(texts).join("\0\0"));
        fingerprint.truncate(16);
        SchemaId {
            version: self.version.clone(),
            fingerprint,
        }
    }

    /// The objects that differ in `other`, tables first.
    pub fn differences(&self, other: &Outline) -> Vec<Difference> {
        let keys = BTreeSet::from_iter(self.definitions.keys().chain(other.definitions.keys()));
        let differences = keys.into_iter().filter_map(|key| {
            let (first, second) = (self.definitions.get(key), other.definitions.get(key));
            let whole = |definition: Option<&Definition>| Vec::from_iter(definition.map(|it| it.sql.clone()));
            let mut difference = Difference {
                kind: key.0.clone(),
                name: second.or(first)?.name.clone(),
                change: if first.is_none() {
                    Change::Added
                } else {
                    Change::Removed
                },
                removed: whole(first),
                added: whole(second),
            };
            if let Some((first, second)) = first.zip(second) {
                (canonical(&first.sql) != canonical(&second.sql)).then_some(())?;
                difference.change = Change::Changed;
                let parts = [only_in(&first.sql, &second.sql), only_in(&second.sql, &first.sql)];
                // Equal parts in another order are shown in their whole definitions.
                if key.0 == "table" && parts.iter().any(|parts| !parts.is_empty()) {
                    [difference.removed, difference.added] = parts;
                }
            }
            Some(difference)
        });
        let mut differences = Vec::from_iter(differences);
        differences.sort_by_key(|difference| difference.kind != "table");
        differences
    }
}

/// All tokens, with white space and comments.
fn pieces(mut sql: &str) -> impl Iterator<Item = (Kind, &str)> {
    std::iter::from_fn(move || {
        let token = orion_lexer::first(sql.as_bytes())?;
        let (text, rest) = sql.split_at_checked(token.length)?;
        sql = rest;
        Some((token.kind, text))
    })
}

fn canonical(sql: &str) -> String {
    let mut is_default = false;
    let tokens = pieces(sql).filter_map(|(kind, text)| {
        let token = match kind {
            Kind::Space => return None,
            Kind::Comment if text.starts_with("--") => return None,
            // SQLite takes a name after DEFAULT for a string.
            Kind::Quoted if !is_default => text.get(1..text.len() - 1).unwrap_or(text).to_ascii_lowercase(),
            Kind::Word => text.to_ascii_lowercase(),
            _ => text.to_owned(),
        };
        is_default = kind == Kind::Word && token == "default";
        Some(token)
    });
    Vec::from_iter(tokens).join("\0")
}

/// The parts of a table's definition that `other` lacks.
fn only_in(sql: &str, other: &str) -> Vec<String> {
    let others = BTreeSet::from_iter(parts(other).iter().map(|part| canonical(part)));
    let mut own = parts(sql);
    own.retain(|part| !others.contains(&canonical(part)));
    own
}

/// Splits CREATE TABLE into its head, its columns and constraints, and its options.
fn parts(sql: &str) -> Vec<String> {
    let (mut parts, mut part, mut depth) = (Vec::new(), String::new(), 0);
    for (kind, text) in pieces(sql) {
        depth += i32::from(text == "(");
        match text {
            "(" | "," | ")" if depth == 1 => parts.push(std::mem::take(&mut part)),
            _ if kind == Kind::Space || text.starts_with("--") => {
                part.extend((!part.ends_with(' ')).then_some(' '))
            }
            _ => part.push_str(text),
        }
        depth -= i32::from(text == ")");
    }
    parts.push(part);
    parts
        .iter()
        .map(|part| part.trim().to_owned())
        .filter(|part| !part.is_empty())
        .collect()
}
