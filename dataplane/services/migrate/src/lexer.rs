//! Splits a script into statements and words, for programs that do not link SQLite.

use orion_lexer::Kind;
use std::ops::Range;

/// No script within the size limit has this many statements, unless it is designed to exhaust memory.
pub const STATEMENTS_MAX: usize = 1_000_000;

/// A token, classified just enough to find the ends of statements.
pub(crate) enum Token<'a> {
    /// One character of white space.
    Space,
    /// A `--` comment includes its line break.
    Comment,
    Semicolon,
    Word(&'a str),
    Other,
}

/// The words outside of quotes, in capitals.
pub fn words(sql: &str) -> impl Iterator<Item = String> {
    tokens(sql).filter_map(|(_, token)| match token {
        Token::Word(word) => Some(word.to_ascii_uppercase()),
        _ => None,
    })
}

/// The text of each token but semicolons. A quoted one keeps its quotes, and its doubled ones.
pub fn lexemes(sql: &str) -> impl Iterator<Item = &str> {
    let tokens = tokens(sql).filter(|(_, token)| !matches!(token, Token::Semicolon));
    tokens.map(|(at, _)| &sql[at])
}

/// Statements without their semicolons. One that makes a trigger ends with the semicolon after `; END`, as
/// for sqlite3_complete(). None if there are more than [`STATEMENTS_MAX`].
pub fn statements(script: &str) -> Option<Vec<&str>> {
    // A comment at the end, perhaps one that is not closed, is left out.
    let (mut all, mut open) = (Vec::new(), None::<Range<usize>>);
    // Whether the last tokens were a semicolon, or that and END, within what makes a trigger.
    let (mut makes_trigger, mut after_semicolon, mut after_end) = (false, false, false);
    for (at, token) in tokens(script) {
        let is_semicolon = matches!(token, Token::Semicolon);
        if is_semicolon && (!makes_trigger || after_end) {
            all.extend(open.take().map(|open| &script[open]));
            if all.len() > STATEMENTS_MAX {
                return None;
            }
            makes_trigger = false;
        } else if let Some(open) = &mut open {
            open.end = at.end;
        } else {
            makes_trigger = begins_trigger(&script[at.start..]);
            open = Some(at);
        }
        let is_end = matches!(token, Token::Word(word) if word.eq_ignore_ascii_case("END"));
        (after_end, after_semicolon) = (is_end && after_semicolon, is_semicolon);
    }
    all.extend(open.map(|open| &script[open]));
    Some(all)
}

fn begins_trigger(sql: &str) -> bool {
    // Not the next three words, which may be at the script's end.
    let end = tokens(sql).take(3).last().map_or(0, |(at, _)| at.end);
    let first: Vec<String> = words(&sql[..end]).collect();
    let first: Vec<&str> = first.iter().map(String::as_str).collect();
    matches!(
        first[..],
        ["CREATE", "TRIGGER", ..] | ["CREATE", "TEMP" | "TEMPORARY", "TRIGGER"]
    )
}

/// The tokens with their byte ranges, without spaces and comments.
fn tokens(sql: &str) -> impl Iterator<Item = (Range<usize>, Token<'_>)> {
    let mut at = 0;
    let all = std::iter::from_fn(move || {
        let (length, token) = first(&sql[at..])?;
        at += length;
        Some((at - length..at, token))
    });
    all.filter(|(_, token)| !matches!(token, Token::Space | Token::Comment))
}

/// The first token of a text, and its length in bytes.
pub(crate) fn first(sql: &str) -> Option<(usize, Token<'_>)> {
    // Editors leave no-break spaces between statements, which SQLite would take for names.
    if let Some(space) = sql.chars().next().filter(|first| first.is_whitespace()) {
        return Some((space.len_utf8(), Token::Space));
    }
    let token = orion_lexer::first(sql.as_bytes())?;
    let class = match (token.kind, &sql[..token.length]) {
        (Kind::Space, _) => Token::Space,
        (Kind::Comment, _) => Token::Comment,
        (Kind::Word, word) => Token::Word(word),
        (_, ";") => Token::Semicolon,
        _ => Token::Other,
    };
    Some((token.length, class))
}
