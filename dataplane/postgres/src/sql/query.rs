//! A statement for SQLite, with what the front end must know to run it.

use super::columns::Hints;
use super::scope::{Schema, Scope};
use super::tokens::{Node, items, take};
use super::translate::{Catalog, translate};
use crate::error::Error;
use crate::values::Kind;

/// The pragmas whose argument selects what they report. Any other pragma with an argument sets something.
const QUERY_PRAGMAS: [&str; 10] = [
    "table_info",
    "table_xinfo",
    "table_list",
    "index_info",
    "index_xinfo",
    "index_list",
    "foreign_key_list",
    "foreign_key_check",
    "integrity_check",
    "quick_check",
];

const DEFINITION_TAGS: [&str; 9] = [
    "CREATE TABLE",
    "CREATE INDEX",
    "CREATE VIEW",
    "CREATE TRIGGER",
    "DROP TABLE",
    "DROP INDEX",
    "DROP VIEW",
    "DROP TRIGGER",
    "ALTER TABLE",
];

/// The keywords that can follow a WITH clause.
const VERBS: [&str; 6] = ["SELECT", "VALUES", "INSERT", "REPLACE", "UPDATE", "DELETE"];

pub(crate) struct Query {
    /// The text in SQLite's dialect.
    pub sql: String,
    /// The highest number of a parameter.
    pub parameters: usize,
    /// Whether the text has one more parameter, for the connection's settings.
    pub needs_settings: bool,
    pub tag: &'static str,
    pub effect: Effect,
    /// Whether it may leave state in the SQLite connection.
    pub pins: bool,
    /// What the text alone says about the result's columns.
    pub hints: Hints,
}

/// What a statement does, by its keywords. This decides how it runs, and never whether it may.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effect {
    Reads,
    /// SELECT … FOR UPDATE.
    Locks,
    Writes,
    /// PRAGMA and VACUUM.
    Maintains,
}

impl Query {
    pub(super) fn new(nodes: &[Node<'_>], parameters: &[Option<Kind>]) -> Result<Query, Error> {
        let body = without_with(nodes);
        let verb = body
            .first()
            .map(|node| node.text.to_ascii_uppercase())
            .unwrap_or_default();
        let (tag, effect, catalog) = match verb.as_str() {
            "SELECT" | "VALUES" => ("SELECT", Effect::Reads, Catalog::Visible),
            "INSERT" | "REPLACE" => ("INSERT", Effect::Writes, Catalog::Visible),
            "UPDATE" => ("UPDATE", Effect::Writes, Catalog::Visible),
            "DELETE" => ("DELETE", Effect::Writes, Catalog::Visible),
            "EXPLAIN" => ("EXPLAIN", Effect::Reads, Catalog::Hidden),
            "PRAGMA" => ("PRAGMA", Effect::Maintains, Catalog::Hidden),
            "VACUUM" => ("VACUUM", Effect::Maintains, Catalog::Hidden),
            "ANALYZE" => ("ANALYZE", Effect::Writes, Catalog::Hidden),
            "REINDEX" => ("REINDEX", Effect::Writes, Catalog::Hidden),
            _ => (definition_tag(nodes), Effect::Writes, Catalog::Hidden),
        };
        if tag == "CREATE TABLE" {
            refuse_serial(nodes)?;
        }
        let locking = locking_clause(nodes).filter(|_| tag == "SELECT");
        let translation = translate(&nodes[..locking.unwrap_or(nodes.len())], catalog)?;
        Ok(Query {
            sql: translation.sql,
            parameters: translation.parameters,
            needs_settings: translation.needs_settings,
            tag,
            effect: locking.map_or(effect, |_| Effect::Locks),
            pins: pins(nodes),
            hints: Hints::new(nodes, &Scope::new(nodes, &Schema::new(), parameters.to_vec())),
        })
    }
}

/// Returns the statement after its common table expressions.
pub(super) fn without_with<'n, 'a>(nodes: &'n [Node<'a>]) -> &'n [Node<'a>] {
    if !nodes.first().is_some_and(|first| first.is("WITH")) {
        return nodes;
    }
    let last = nodes
        .windows(2)
        .position(|pair| pair[0].is_group() && pair[1].is_any(&VERBS));
    last.map_or(nodes, |last| &nodes[last + 1..])
}

fn definition_tag(nodes: &[Node<'_>]) -> &'static str {
    let words = nodes
        .iter()
        .filter(|node| !node.is_any(&["TEMP", "TEMPORARY", "UNIQUE", "VIRTUAL"]));
    let matches = |tag: &&str| {
        tag.split(' ')
            .zip(words.clone())
            .all(|(word, node)| node.is(word))
    };
    DEFINITION_TAGS.into_iter().find(matches).unwrap_or("OK")
}

/// SQLite accepts any type name, and would store NULL in such a key.
fn refuse_serial(nodes: &[Node<'_>]) -> Result<(), Error> {
    let definition = nodes
        .iter()
        .take_while(|node| !node.is("AS"))
        .find(|node| node.is_group());
    let mut columns = definition.into_iter().flat_map(|group| items(&group.inner));
    match columns.any(|column| {
        column
            .get(1)
            .is_some_and(|it| it.is_any(&["SERIAL", "BIGSERIAL", "SMALLSERIAL"]))
    }) {
        true => Err(Error::unsupported(
            "SQLite has no SERIAL; use INTEGER PRIMARY KEY, which numbers its rows",
        )),
        false => Ok(()),
    }
}

/// Finds a final FOR UPDATE or FOR SHARE. The database's write lock replaces the row locks.
fn locking_clause(nodes: &[Node<'_>]) -> Option<usize> {
    let at = nodes
        .windows(2)
        .position(|pair| pair[0].is("FOR") && pair[1].is_any(&["UPDATE", "SHARE", "NO", "KEY"]))?;
    (!nodes[at + 1..].iter().any(Node::is_clause)).then_some(at)
}

fn pins(mut nodes: &[Node<'_>]) -> bool {
    if take(&mut nodes, &["PRAGMA"]) {
        let has_argument = nodes.iter().any(|node| node.is("=") || node.is_group());
        return has_argument && !nodes.iter().any(|node| node.is_any(&QUERY_PRAGMAS));
    }
    let in_temp_schema = |pair: &[Node<'_>]| pair[1].is(".") && pair[0].name() == "temp";
    take(&mut nodes, &["CREATE"])
        && (nodes
            .first()
            .is_some_and(|node| node.is_any(&["TEMP", "TEMPORARY"]))
            || nodes.windows(2).any(in_temp_schema))
}
