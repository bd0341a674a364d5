//! The tokens of a statement with their positions, and the entry to libSQL's parser.
//!
//! The parser decides whether a statement is valid and what it names. Its syntax tree has no positions, so
//! tokens locate the parts whose text is kept as it was written.

use crate::sql::Error;
use crate::sql::expected_panics::catch_expected_panic;
use libsql_sqlite3_parser::ast::{Cmd, Stmt};
use libsql_sqlite3_parser::lexer::sql::Parser;
use rusqlite::fallible_iterator::FallibleIterator;
use std::borrow::Cow;

/// LIMIT: the number of tokens that the parser gets. It has no limit on depth, and dropping a deep syntax
/// tree could overflow the stack. Tested by `a_deep_definition_is_refused_before_it_is_parsed`.
const TOKENS_MAX: usize = 4096;

/// A token and its position in the text.
#[derive(Clone, Copy, Debug)]
pub(in crate::sql) struct Token<'a> {
    pub(in crate::sql) text: &'a str,
    pub(in crate::sql) start: usize,
}

impl Token<'_> {
    /// Whether it is this keyword or punctuation. A quoted name never is.
    pub(in crate::sql) fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub(in crate::sql) fn end(&self) -> usize {
        self.start + self.text.len()
    }
}

/// The tokens from the start of the first statement on, without space and comments.
pub(in crate::sql) fn all(sql: &str) -> impl Iterator<Item = Token<'_>> {
    let tokens = orion_lexer::tokens(sql).map(|(at, _)| Token {
        start: at.start,
        text: &sql[at],
    });
    tokens.skip_while(|token| token.is(";"))
}

/// The tokens of the first statement, which must not be a CREATE TRIGGER.
pub(in crate::sql) fn of_statement(sql: &str) -> impl Iterator<Item = Token<'_>> {
    all(sql).take_while(|token| !token.is(";"))
}

/// The length of the first statement, with its semicolon.
pub(in crate::sql) fn statement_length(sql: &str) -> usize {
    let semicolon = all(sql).find(|token| token.is(";"));
    semicolon.map_or(sql.len(), |token| token.end())
}

/// Pairs each token with the number of parentheses around it. A parenthesis is outside of itself.
pub(in crate::sql) fn with_depth<'a>(
    tokens: impl Iterator<Item = Token<'a>>,
) -> impl Iterator<Item = (usize, Token<'a>)> {
    tokens.scan(0_usize, |depth, token| {
        *depth = depth.saturating_sub(token.is(")").into());
        let around = *depth;
        *depth += usize::from(token.is("("));
        Some((around, token))
    })
}

/// The text from the first to the last of `tokens`.
pub(in crate::sql) fn text<'a>(sql: &'a str, mut tokens: impl Iterator<Item = Token<'a>>) -> &'a str {
    match tokens.next() {
        Some(first) => &sql[first.start..tokens.last().unwrap_or(first).end()],
        None => "",
    }
}

/// A name or a string without its quotes.
pub(in crate::sql) fn unquoted(token: &str) -> Cow<'_, str> {
    let between = |open: char, close: char| token.strip_prefix(open)?.strip_suffix(close);
    for (quote, doubled) in [('"', "\"\""), ('\'', "''"), ('`', "``")] {
        if let Some(inner) = between(quote, quote) {
            return Cow::Owned(inner.replace(doubled, &doubled[1..]));
        }
    }
    Cow::Borrowed(between('[', ']').unwrap_or(token))
}

/// Parses one statement of libSQL's dialect.
pub(in crate::sql) fn parse(statement: &str) -> Result<Stmt, Error> {
    // The parser's own tokens are never more than these.
    if all(statement).nth(TOKENS_MAX).is_some() {
        return Err(Error::syntax(format!(
            "the definition has more than {TOKENS_MAX} tokens"
        )));
    }
    // The parser panics on some invalid input, such as a CAST without a type.
    let parsed = catch_expected_panic(|| {
        let parsed = Parser::new(statement.as_bytes()).next();
        parsed.map_err(|error| error.to_string())
    });
    match parsed {
        Some(Ok(Some(Cmd::Stmt(statement)))) => Ok(statement),
        Some(Err(message)) => Err(Error::syntax(message)),
        _ => Err(Error::syntax("syntax error")),
    }
}
