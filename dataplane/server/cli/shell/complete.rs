//! Completes dot commands, keywords, and the names of tables and columns.

use super::dot::HELP;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_sqlite::sql::quoted;
use orion_sqlite::vfs::is_keyword;
use rustyline::completion::Completer;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::runtime::Runtime;

const KEYWORDS: &str = "ALTER AND ANALYZE BEGIN BETWEEN CASE COLUMN COMMIT CONFLICT CREATE DEFAULT DELETE DESC DISTINCT \
    DROP ELSE EXISTS EXPLAIN FOREIGN FROM GROUP HAVING INDEX INNER INSERT INTEGER INTO JOIN KEY LEFT LIKE LIMIT NOT \
    NULL OFFSET ORDER PRAGMA PRIMARY QUERY REFERENCES RENAME REPLACE RETURNING ROLLBACK SAVEPOINT SELECT SET TABLE \
    TEXT THEN TRANSACTION TRIGGER UNION UNIQUE UPDATE USING VALUES VIEW WHEN WHERE WITH";

/// Views and virtual tables are not asked for their columns, because that can fail.
const NAMES: &str = concat!(
    "SELECT t.name, c.name FROM sqlite_schema AS t LEFT JOIN pragma_table_info(iif(t.rootpage > 0, t.name, '')) AS c \
    WHERE t.type IN ('table', 'view') AND NOT ",
    orion_lexer::is_internal!("t.name")
);

/// The user waits for this.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Asks for the schema at each Tab, so that it is current. That request is outside the shell's transaction.
pub(super) struct Completion<'a> {
    pub runtime: &'a Runtime,
    pub client: Client,
}

impl Completion<'_> {
    /// Each table with each of its columns.
    fn schema(&self) -> Vec<(String, Option<String>)> {
        let client = self.client.clone().within(TIMEOUT);
        let result = self
            .runtime
            .block_on(client.execute(Statement::new(NAMES), &SqlOptions::default()));
        let text = |value: Option<&Value>| match value {
            Some(Value::Text(text)) if !text.contains(char::is_control) => Some(text.clone()),
            _ => None,
        };
        let rows = result.map(|it| it.rows).unwrap_or_default();
        rows.iter()
            .filter_map(|row| Some((text(row.first())?, text(row.get(1)))))
            .collect()
    }
}

impl Completer for Completion<'_> {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        at: usize,
        _: &rustyline::Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        Ok(candidates(&line[..at], || self.schema()))
    }
}

impl rustyline::Helper for Completion<'_> {}
impl rustyline::highlight::Highlighter for Completion<'_> {}
impl rustyline::validate::Validator for Completion<'_> {}
impl rustyline::hint::Hinter for Completion<'_> {
    type Hint = String;
}

fn is_of_name(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

/// Returns where the last word of `before` starts, and what it may become.
fn candidates(before: &str, schema: impl FnOnce() -> Vec<(String, Option<String>)>) -> (usize, Vec<String>) {
    if before.starts_with('.') && !before.contains(' ') {
        let commands = HELP.lines().filter_map(|line| line.split(' ').next());
        return (
            0,
            commands
                .filter(|it| it.starts_with(before))
                .map(str::to_owned)
                .collect(),
        );
    }
    let head = before.trim_end_matches(is_of_name);
    let word = &before[head.len()..];
    let previous = head
        .trim_end()
        .rsplit(|letter| !is_of_name(letter) && letter != '.')
        .next()
        .unwrap_or_default();
    let wants_table = before.starts_with('.')
        || ["FROM", "JOIN", "INTO", "UPDATE", "TABLE"]
            .iter()
            .any(|it| previous.eq_ignore_ascii_case(it));
    let owner = head.ends_with('.').then(|| previous.trim_end_matches('.'));
    let mut schema = schema();
    if schema
        .iter()
        .any(|(table, _)| owner.is_some_and(|it| it.eq_ignore_ascii_case(table)))
    {
        schema.retain(|(table, _)| owner.is_some_and(|it| it.eq_ignore_ascii_case(table)));
    }
    let tables = schema.iter().map(|(table, _)| table).filter(|_| owner.is_none());
    let columns = schema
        .iter()
        .filter_map(|(_, column)| column.as_ref())
        .filter(|_| !wants_table);
    let starts = |name: &str| name.to_lowercase().starts_with(&word.to_lowercase());
    let written = |name: &String| {
        let is_plain = name.chars().all(is_of_name)
            && !name.starts_with(|it: char| it.is_numeric())
            && !is_keyword(name);
        if is_plain { name.clone() } else { quoted(name) }
    };
    let mut all = BTreeSet::from_iter(tables.chain(columns).filter(|name| starts(name)).map(written));
    let keywords = KEYWORDS
        .split(' ')
        .filter(|it| !wants_table && owner.is_none() && !word.is_empty() && starts(it));
    all.extend(keywords.map(|it| {
        if word.contains(char::is_lowercase) {
            it.to_lowercase()
        } else {
            it.to_owned()
        }
    }));
    (head.len(), all.into_iter().collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_word_becomes_what_fits_its_place() {
        let schema = [("orders", "order"), ("orders", "total"), ("my table", "title")];
        let complete = |before| {
            candidates(before, || {
                schema.map(|(a, b)| (a.to_owned(), Some(b.to_owned()))).to_vec()
            })
        };
        assert_eq!(complete("sel"), (0, vec!["select".to_owned()]));
        assert_eq!(complete("SELECT * FROM or"), (14, vec!["orders".to_owned()]));
        assert_eq!(complete("SELECT é, OR").1, ["\"order\"", "ORDER", "orders"]);
        assert_eq!(complete("SELECT orders.t").1, ["total"]);
        assert_eq!(complete("SELECT o.t").1, ["title", "total"]);
        assert_eq!(complete(".schema m").1, ["\"my table\""]);
        assert_eq!(complete(".tab").1, [".tables"]);
    }
}
