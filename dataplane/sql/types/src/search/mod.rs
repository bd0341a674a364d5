//! PostgreSQL's text search. The working form of a `tsvector` and of a `tsquery` is its text.

mod query;
mod rank;
mod vector;
mod words;

pub(crate) use query::{Operator, Query};
pub(crate) use rank::{Weights, cover_density, rank};
pub(crate) use vector::{Position, Vector};
pub use words::search_configurations;
pub(crate) use words::{Language, tokens};

use crate::{Error, Result, state};
use std::iter::Peekable;
use std::str::Chars;

/// The letters of the weights, from the lowest.
const WEIGHTS: [char; 4] = ['D', 'C', 'B', 'A'];

pub(crate) fn weight_of(letter: char) -> Option<u8> {
    WEIGHTS
        .iter()
        .position(|known| known.eq_ignore_ascii_case(&letter))
        .map(|weight| weight as u8)
}

fn syntax(of: &str, text: &str) -> Error {
    Error::new(
        state::SYNTAX_ERROR,
        format_args!("syntax error in {of}: \"{}\"", crate::error::excerpt(text)),
    )
}

fn quoted(lexeme: &str) -> String {
    format!("'{}'", lexeme.replace('\\', r"\\").replace('\'', "''"))
}

/// Reads a lexeme. Without quotes, it ends before a space or one of `ends`.
fn lexeme(letters: &mut Peekable<Chars<'_>>, ends: &str) -> Option<String> {
    let (is_quoted, mut lexeme) = (letters.next_if_eq(&'\'').is_some(), String::new());
    loop {
        orion_heap::checkpoint(4);
        match letters.next_if(|letter| is_quoted || !(letter.is_ascii_whitespace() || ends.contains(*letter)))
        {
            Some('\\') => lexeme.push(letters.next()?),
            Some('\'') if is_quoted && letters.next_if_eq(&'\'').is_none() => break,
            Some(letter) => lexeme.push(letter),
            None if is_quoted => return None,
            None => break,
        }
    }
    Some(lexeme).filter(|lexeme| !lexeme.is_empty())
}

fn skip_spaces(letters: &mut Peekable<Chars<'_>>) {
    while letters.next_if(char::is_ascii_whitespace).is_some() {}
}

fn number(letters: &mut Peekable<Chars<'_>>) -> Option<usize> {
    String::from_iter(std::iter::from_fn(|| letters.next_if(char::is_ascii_digit)))
        .parse()
        .ok()
}

/// LIMIT: as in PostgreSQL.
fn check_length(bytes: usize) -> Result<()> {
    match bytes < 1 << 20 {
        true => Ok(()),
        false => Err(Error::new(
            state::PROGRAM_LIMIT_EXCEEDED,
            "string is too long for tsvector",
        )),
    }
}
