//! Recognizes the statements of libSQL's dialect, and our own, that stock SQLite cannot run as they are.
//!
//! [`translate`] sees every statement before SQLite does. It reads only the first word of a query or a write
//! of rows, and calls the parser only for a statement that it translates. This module does no I/O.

pub(super) mod tokens;

use super::Error;
use super::alter_column::AlterColumn;
use super::change_feed::{self, Switch};
use super::schema_change::SchemaChange;
use super::vector::VectorIndex;
use super::{concurrent, spatial};
use tokens::Token;

/// What runs in place of a statement.
#[derive(Debug)]
pub(super) enum Translation {
    /// Another statement of SQLite's.
    Text(&'static str),
    SchemaChange(Box<SchemaChange>),
}

impl Translation {
    /// The statement that SQLite prepares instead.
    pub(super) fn substitute(&self) -> &'static str {
        match self {
            Translation::Text(text) => text,
            Translation::SchemaChange(_) => SchemaChange::PLACEHOLDER,
        }
    }

    pub(super) fn into_change(self) -> Option<Box<SchemaChange>> {
        match self {
            Translation::Text(_) => None,
            Translation::SchemaChange(change) => Some(change),
        }
    }
}

/// Translates the first statement of `sql`. `None` if SQLite can take it as it is.
pub(super) fn translate(sql: &str) -> Result<Option<Translation>, Error> {
    let mut tokens = tokens::of_statement(sql);
    let Some(first) = tokens.next() else {
        return Ok(None);
    };
    let mut next_is = |words: &[&str]| tokens.next().map(|token| words.iter().any(|word| token.is(word)));
    let change = if first.is("BEGIN") {
        let is_concurrent = next_is(&["CONCURRENT"]) == Some(true)
            && next_is(&["TRANSACTION"]) != Some(false)
            && next_is(&[]).is_none();
        return Ok(is_concurrent.then_some(Translation::Text("BEGIN DEFERRED")));
    } else if first.is("ALTER") {
        AlterColumn::parse(sql)?.map(SchemaChange::AlterColumn)
    } else if first.is("CREATE") && next_is(&["INDEX", "UNIQUE"]) == Some(true) {
        let statement = || sql[..tokens::statement_length(sql)].to_owned();
        match spatial::KEY.parse(sql)? {
            Some(index) => Some(SchemaChange::CreateSpatialIndex(index, statement())),
            None => VectorIndex::parse(sql)?.map(SchemaChange::CreateVectorIndex),
        }
    } else if first.is("PRAGMA") {
        match tokens.next() {
            Some(name) if name.is("change_feed") => match Switch::parse(name, tokens)? {
                Some(switch) => Some(SchemaChange::SwitchFeed(switch)),
                None => return Ok(Some(Translation::Text(change_feed::QUERY))),
            },
            Some(name) if name.is("concurrent_transactions") => {
                let statement = concurrent::default_statement(Switch::parse(name, tokens)?);
                return Ok(Some(Translation::Text(statement)));
            }
            _ => None,
        }
    } else {
        None
    };
    Ok(change.map(|change| Translation::SchemaChange(Box::new(change))))
}

/// Like [`translate`], for a text that must hold only one statement.
pub(super) fn translate_single(sql: &str) -> Result<Option<Translation>, Error> {
    let translation = translate(sql)?;
    let rest = || &sql[tokens::statement_length(sql)..];
    match translation.is_some() && tokens::of_statement(rest()).next().is_some() {
        true => Err(Error::many_statements()),
        false => Ok(translation),
    }
}

/// A message that names the feature, if the first statement of `sql` needs one of libSQL that Orion lacks.
/// Call it only for a statement that SQLite has rejected.
pub(super) fn unsupported_feature(sql: &str) -> Option<&'static str> {
    let outermost = || {
        let tokens = tokens::with_depth(tokens::of_statement(sql));
        tokens.filter_map(|(depth, token)| (depth == 0).then_some(token))
    };
    let has_pair = |first: &str, second: &str| {
        let is_pair = |(a, b): (Token<'_>, Token<'_>)| a.is(first) && b.is(second);
        outermost().zip(outermost().skip(1)).any(is_pair)
    };
    let mut start = tokens::of_statement(sql);
    let (verb, object) = (start.next()?, start.next()?);
    if (verb.is("CREATE") || verb.is("DROP")) && object.is("FUNCTION") {
        Some("libSQL's WebAssembly functions (CREATE FUNCTION and DROP FUNCTION) are not supported")
    } else if verb.is("CREATE") && has_pair("RANDOM", "ROWID") {
        Some("libSQL's RANDOM ROWID is not supported; use an ordinary rowid, or a key with DEFAULT (uuid7())")
    } else if verb.is("CREATE") && object.is("INDEX") && outermost().any(|token| token.is("USING")) {
        Some(
            "libSQL's CREATE INDEX ... USING is not supported; index libsql_vector_idx(column) or spatial_idx(column) instead",
        )
    } else {
        None
    }
}
