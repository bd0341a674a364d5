//! [`Change`]: one statement of a push, read as the change of one row.
//!
//! The client writes three forms, and gives all values as arguments:
//!
//! ```sql
//! INSERT INTO "t"("id", "v") VALUES (?,?) ON CONFLICT("id") DO UPDATE SET ...
//! UPDATE "t" SET "v" = ? WHERE "id" IS ?
//! DELETE FROM "t" WHERE "id" IS ?
//! ```

use crate::sql::dialect::tokens::{self, Token};
use crate::sql::{Args, Value, quoted};

/// Names are in lower case.
#[derive(Clone)]
pub(super) struct Change {
    pub(super) sql: String,
    pub(super) args: Args,
    pub(super) verb: Verb,
    pub(super) table: String,
    /// The columns that get a value, in the order of the arguments.
    pub(super) columns: Vec<String>,
    /// The condition that finds the row. Its parameters take `key`.
    pub(super) filter: String,
    pub(super) key: Vec<Value>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Verb {
    Insert,
    Update,
    Delete,
}

impl Verb {
    pub(super) fn of(token: &Token<'_>) -> Option<Verb> {
        let verbs = [
            ("INSERT", Verb::Insert),
            ("REPLACE", Verb::Insert),
            ("UPDATE", Verb::Update),
            ("DELETE", Verb::Delete),
        ];
        let found = verbs.into_iter().find(|(word, _)| token.is(word));
        found.map(|(_, verb)| verb)
    }
}

impl Change {
    /// `None` for any other statement.
    pub(super) fn parse(sql: &str, args: &Args) -> Option<Change> {
        let all = Vec::from_iter(tokens::of_statement(sql));
        let (verb, table, rest) = target(&all)?;
        let mut change = Change {
            sql: sql.to_owned(),
            args: args.clone(),
            verb,
            table,
            columns: Vec::new(),
            filter: "1".to_owned(),
            key: Vec::new(),
        };
        if verb == Verb::Insert {
            change.columns = names_in_parentheses(rest);
            let key = names_in_parentheses(after(rest, "CONFLICT"));
            let mut terms = Vec::new();
            for column in &key {
                if let Some(value) = change.value_of(column).cloned() {
                    terms.push(format!("{} = ?", quoted(column)));
                    change.key.push(value);
                }
            }
            change.filter = if terms.is_empty() {
                "0".to_owned()
            } else {
                terms.join(" AND ")
            };
            return Some(change);
        }
        let filter = after(rest, "WHERE");
        let assigned = rest[..rest.len() - filter.len()]
            .windows(2)
            .filter(|pair| pair[1].is("="));
        change.columns = assigned.map(|pair| name(&pair[0])).collect();
        if !filter.is_empty() {
            let parameters = filter.iter().filter(|token| token.is("?")).count();
            change.filter = tokens::text(sql, filter.iter().copied()).to_owned();
            change.key = args.positional[args.positional.len().saturating_sub(parameters)..].to_vec();
        }
        Some(change)
    }

    pub(super) fn value_of(&self, column: &str) -> Option<&Value> {
        let place = self.columns.iter().position(|known| known == column)?;
        self.args.positional.get(place)
    }

    /// A query for `columns` of the row. Its parameters take `key`.
    pub(super) fn select(&self, columns: &str) -> String {
        format!(
            "SELECT {columns} FROM main.{} WHERE ({})",
            quoted(&self.table),
            self.filter
        )
    }

    /// The name of the rowid, if the statement finds its row by one of them.
    pub(super) fn rowid_name(&self) -> Option<String> {
        let first = name(&tokens::all(&self.filter).next()?);
        let is_rowid = ["rowid", "_rowid_", "oid"].contains(&first.as_str());
        is_rowid.then_some(first)
    }
}

/// The verb and the table of a statement that changes rows, and the tokens after the table.
pub(super) fn target<'t, 's>(statement: &'t [Token<'s>]) -> Option<(Verb, String, &'t [Token<'s>])> {
    let verb = Verb::of(statement.first()?)?;
    let verb_length = if statement.get(1)?.is("OR") { 3 } else { 1 };
    let place = verb_length + usize::from(verb != Verb::Update);
    Some((verb, name(statement.get(place)?), &statement[place + 1..]))
}

pub(super) fn name(token: &Token<'_>) -> String {
    tokens::unquoted(token.text).to_ascii_lowercase()
}

/// The tokens after the first `keyword`. Empty without one.
pub(super) fn after<'t, 's>(all: &'t [Token<'s>], keyword: &str) -> &'t [Token<'s>] {
    let place = all.iter().position(|token| token.is(keyword));
    &all[place.map_or(all.len(), |place| place + 1)..]
}

/// The names of the list with which the tokens begin.
fn names_in_parentheses(all: &[Token<'_>]) -> Vec<String> {
    if !all.first().is_some_and(|token| token.is("(")) {
        return Vec::new();
    }
    let list = all[1..].iter().take_while(|token| !token.is(")"));
    list.step_by(2).map(name).collect()
}
