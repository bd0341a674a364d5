//! A statement for SQLite, with what the front end must know to run it.

use super::columns::Hints;
use super::literals::{text_of, untyped_text};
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
    /// The client's text, if it has literals whose types depend on the schema.
    pub untyped_text: Option<String>,
    /// The client's text, if it has a result list, whose types may depend on the schema.
    pub text: Option<String>,
    /// The highest number of a parameter.
    pub parameters: usize,
    /// Whether the text has one more parameter, for the connection's settings.
    pub needs_settings: bool,
    pub tag: &'static str,
    pub effect: Effect,
    /// Whether it may leave state in the SQLite connection.
    pub pins: bool,
    /// Whether it calls `pg_advisory_unlock_all`, as pools do to reset a connection.
    pub unlocks_all: bool,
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
    /// VACUUM, and pragmas that may change the connection.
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
            "PRAGMA" => ("PRAGMA", effect_of_pragma(nodes), Catalog::Hidden),
            "VACUUM" => ("VACUUM", Effect::Maintains, Catalog::Hidden),
            "ANALYZE" => ("ANALYZE", Effect::Writes, Catalog::Hidden),
            "REINDEX" => ("REINDEX", Effect::Writes, Catalog::Hidden),
            _ => (definition_tag(nodes), Effect::Writes, Catalog::Hidden),
        };
        if matches!(tag, "CREATE TABLE" | "ALTER TABLE") {
            refuse_serial(nodes)?;
        }
        let translation = translate(nodes, catalog)?;
        let hints = Hints::new(nodes, &Scope::new(nodes, &Schema::new(), parameters.to_vec()));
        Ok(Query {
            sql: translation.sql,
            text: (!hints.is_empty()).then(|| text_of(nodes)),
            untyped_text: (catalog == Catalog::Visible)
                .then(|| untyped_text(nodes))
                .flatten(),
            parameters: translation.parameters,
            needs_settings: translation.needs_settings,
            tag,
            effect: if translation.locks { Effect::Locks } else { effect },
            pins: (tag, effect) == ("PRAGMA", Effect::Maintains) || creates_temporary(nodes),
            unlocks_all: tag == "SELECT" && nodes.iter().any(|node| node.is(crate::advisory::UNLOCK_ALL)),
            hints,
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
    let columns = match nodes
        .iter()
        .take_while(|node| !node.is("AS"))
        .position(|node| node.is_group() || node.is("ADD"))
    {
        Some(at) if nodes[at].is_group() => &nodes[at].inner[..],
        Some(at) => &nodes[at + 1..],
        None => &[],
    };
    let is_serial = |mut column: &[Node<'_>]| {
        take(&mut column, &["COLUMN"]);
        column.get(1).is_some_and(|it| {
            it.is_any(&[
                "SERIAL",
                "BIGSERIAL",
                "SMALLSERIAL",
                "SERIAL2",
                "SERIAL4",
                "SERIAL8",
            ])
        })
    };
    match items(columns).any(is_serial) {
        true => Err(Error::unsupported(
            "SQLite has no SERIAL; use INTEGER PRIMARY KEY, which numbers its rows",
        )),
        false => Ok(()),
    }
}

fn effect_of_pragma(nodes: &[Node<'_>]) -> Effect {
    let names = |names: &[&str]| nodes.iter().any(|node| node.is_any(names));
    let has_argument = nodes.iter().any(|node| node.is("=") || node.is_group());
    match (
        has_argument,
        names(&["user_version", "application_id", "change_feed"]),
    ) {
        _ if names(&QUERY_PRAGMAS) => Effect::Reads,
        (true, true) => Effect::Writes,
        (false, _) if !names(&["optimize", "incremental_vacuum"]) => Effect::Reads,
        _ => Effect::Maintains,
    }
}

fn creates_temporary(mut nodes: &[Node<'_>]) -> bool {
    let in_temp_schema = |pair: &[Node<'_>]| pair[1].is(".") && pair[0].name() == "temp";
    take(&mut nodes, &["CREATE"])
        && (nodes
            .first()
            .is_some_and(|node| node.is_any(&["TEMP", "TEMPORARY"]))
            || nodes.windows(2).any(in_temp_schema))
}
