//! Cuts the text of a query into commands, in the dialect that the connection has at each one.

use super::command::{self, Command};
use super::tokens::Statements;
use crate::Dialect;
use crate::error::Error;
use crate::values::Kind;
use orion_core::contention::block_in_place_if;
use orion_lexer::postgres::token;

/// The first words of the statements that the front end handles in both dialects.
const CONTROL: [&str; 19] = [
    "BEGIN",
    "START",
    "COMMIT",
    "END",
    "ROLLBACK",
    "ABORT",
    "SAVEPOINT",
    "RELEASE",
    "SET",
    "RESET",
    "SHOW",
    "DEALLOCATE",
    "DISCARD",
    "CLOSE",
    "LISTEN",
    "UNLISTEN",
    "NOTIFY",
    "FETCH",
    "MOVE",
];

/// A statement in PostgreSQL's dialect.
pub(crate) struct Source {
    pub text: String,
    /// The highest number of a parameter.
    pub parameters: usize,
    /// The cursor that gets its rows, and whether that outlives the transaction.
    pub cursor: Option<(String, bool)>,
}

/// The statements that are left of a text.
pub(crate) struct Script<'a>(&'a str);

impl<'a> Script<'a> {
    pub fn new(text: &'a str) -> Script<'a> {
        Script(text)
    }

    /// Whether no statement is left.
    pub fn is_done(&mut self, dialect: Dialect) -> bool {
        loop {
            let blank = match dialect {
                Dialect::Postgres => token(self.0)
                    .filter(|(_, is_blank)| *is_blank)
                    .map(|(length, _)| length),
                Dialect::Sqlite => orion_lexer::first(self.0.as_bytes())
                    .filter(|it| it.is_blank())
                    .map(|it| it.length),
            };
            match blank.or(self.0.starts_with(';').then_some(1)) {
                Some(length) => self.0 = &self.0[length..],
                None => return self.0.is_empty(),
            }
        }
    }

    /// Takes the next statement. `parameters` has the types that the client has declared.
    pub fn next(&mut self, dialect: Dialect, parameters: &[Option<Kind>]) -> Result<Command, Error> {
        if self.is_done(dialect) {
            return Ok(Command::Empty);
        }
        block_in_place_if(self.0.len() > super::LARGE_BYTES, || match dialect {
            Dialect::Postgres => self.next_typed(),
            Dialect::Sqlite if calls_session_function(self.0) => self.next_typed(),
            Dialect::Sqlite => {
                let mut statements = Statements::new(self.0);
                let nodes = statements.next().transpose()?.unwrap_or_default();
                if crate::catalog::is_for_translator(&nodes) {
                    return self.next_typed();
                }
                self.0 = statements.rest();
                command::parse(&nodes, parameters, dialect)
            }
        })
    }

    fn next_typed(&mut self) -> Result<Command, Error> {
        let (start, mut parameters, mut words) = (self.0, 0, Vec::new());
        while let Some((length, is_blank)) = token(self.0).filter(|_| !self.0.starts_with(';')) {
            let text;
            (text, self.0) = self.0.split_at(length);
            parameters = text
                .strip_prefix('$')
                .and_then(|digits| digits.parse::<u16>().ok())
                .map_or(parameters, |it| parameters.max(it));
            // The head of a DECLARE has no more words than this.
            if !is_blank && words.len() < 10 {
                words.push((text, start.len() - self.0.len()));
            }
        }
        let text = &start[..start.len() - self.0.len()];
        let is = |index: usize, word: &str| {
            words
                .get(index)
                .is_some_and(|(text, _)| text.eq_ignore_ascii_case(word))
        };
        let source = |text: &str, cursor| {
            Command::Typed(Source {
                text: text.to_owned(),
                parameters: parameters.into(),
                cursor,
            })
        };
        if is(0, "DECLARE") {
            let end = (2..words.len())
                .find(|index| is(*index, "FOR"))
                .map_or(text.len(), |index| words[index].1);
            let head = Statements::new(&text[..end])
                .next()
                .transpose()?
                .unwrap_or_default();
            return Ok(source(&text[end..], Some(command::cursor(&head[1..])?)));
        }
        if (is(0, "PREPARE") && !is(1, "TRANSACTION")) || is(0, "EXECUTE") {
            return named(&text[words[0].1..], is(0, "PREPARE"));
        }
        let is_control = CONTROL.iter().any(|word| is(0, word)) && !is(1, "CONSTRAINTS");
        if is_control || (is(0, "CREATE") && is(1, "DATABASE")) {
            return command::parse(
                &Statements::new(text).next().transpose()?.unwrap_or_default(),
                &[],
                Dialect::Postgres,
            );
        }
        Ok(source(text, None))
    }
}

/// Reads what follows PREPARE or EXECUTE.
fn named(text: &str, prepares: bool) -> Result<Command, Error> {
    let invalid = || Error::syntax("syntax error in PREPARE or EXECUTE");
    let mut tokens = orion_lexer::postgres::tokens(text)
        .filter(|(_, is_blank)| !is_blank)
        .map(|(at, _)| at)
        .peekable();
    let name = &text[tokens.next().ok_or_else(invalid)?];
    let name = name
        .strip_prefix('"')
        .and_then(|name| name.strip_suffix('"'))
        .map_or(name.to_ascii_lowercase(), |name| name.replace("\"\"", "\""));
    let (mut items, mut depth) = (Vec::new(), 0);
    while let Some(at) = tokens.next_if(|at| depth > 0 || (items.is_empty() && &text[at.clone()] == "(")) {
        depth -= usize::from(matches!(&text[at.clone()], ")" | "]"));
        match (&text[at.clone()], depth) {
            ("(", 0) | (",", 1) => items.push(at.end..at.end),
            (_, 0) => {}
            _ => items.last_mut().ok_or_else(invalid)?.end = at.end,
        }
        depth += usize::from(matches!(&text[at], "(" | "["));
    }
    let items = items.into_iter().map(|at| text[at].to_owned()).collect();
    match tokens.next() {
        Some(at) if prepares && text[at.clone()].eq_ignore_ascii_case("AS") => {
            Ok(Command::Prepare(name, items, text[at.end..].to_owned()))
        }
        None if !prepares && depth == 0 => Ok(Command::Execute(name, items)),
        _ => Err(invalid()),
    }
}

/// Whether a text starts with a SELECT of `pg_notify` or of a function for one advisory lock. Only PostgreSQL's dialect
/// has these.
fn calls_session_function(text: &str) -> bool {
    let words = orion_lexer::tokens(text).map(|(at, _)| &text[at]);
    let mut words = words
        .take(5)
        .filter(|it| *it != "." && !it.eq_ignore_ascii_case("pg_catalog"));
    let starts = |word: &str, prefix: &str| {
        word.get(..prefix.len())
            .is_some_and(|it| it.eq_ignore_ascii_case(prefix))
    };
    words.next().is_some_and(|it| it.eq_ignore_ascii_case("SELECT"))
        && words.next().is_some_and(|name| {
            ["pg_notify", "pg_advisory_", "pg_try_advisory_"]
                .iter()
                .any(|prefix| starts(name, prefix))
                && !name.eq_ignore_ascii_case(crate::advisory::UNLOCK_ALL)
        })
        && words.next() == Some("(")
}
