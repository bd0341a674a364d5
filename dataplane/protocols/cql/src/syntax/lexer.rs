//! Splits a statement into [`Token`]s.

use crate::error::{SYNTAX, error};
use crate::types::times::parse_duration;
use orion_graph::{Error, Result};

const SYMBOLS: [&str; 24] = [
    "<=", ">=", "!=", "+=", "-=", "(", ")", "[", "]", "{", "}", ",", ".", ":", ";", "?", "*", "=", "<", ">",
    "+", "-", "/", "%",
];

const RESERVED: &str = "add allow alter and apply asc authorize batch begin by columnfamily create delete desc describe drop entries \
    execute from full grant if in index infinity insert into is keyspace limit materialized modify nan norecursive not null of on or \
    order primary rename revoke schema select set table to token truncate unlogged update use using view where with";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Literal {
    String,
    Integer,
    Float,
    Boolean,
    Uuid,
    Hex,
    Duration,
}

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    /// A keyword or a name.
    Word,
    Quoted(String),
    Constant(Literal, String),
    Symbol,
    End,
}

pub(super) fn is_reserved(word: &str) -> bool {
    RESERVED
        .split(' ')
        .any(|reserved| reserved.eq_ignore_ascii_case(word))
}

/// A name as a statement must write it.
pub(crate) fn quoted(name: &str) -> String {
    let is_plain = name.starts_with(|letter: char| letter.is_ascii_lowercase())
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'));
    if is_plain && !is_reserved(name) {
        name.to_owned()
    } else {
        format!("\"{}\"", name.replace('"', "\"\""))
    }
}

/// A syntax error at the start of `rest`, which is the end of `text`.
pub(super) fn error_at(text: &str, rest: usize, message: &str) -> Error {
    let before = &text[..text.len() - rest];
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count();
    error(
        SYNTAX,
        format!("line {}:{column} {message}", before.matches('\n').count() + 1),
    )
}

/// The content and the length of a text in which its first character is doubled.
fn enclosed(text: &str) -> Option<(String, usize)> {
    let (quote, mut end) = (&text[..1], 1);
    loop {
        end += text[end..].find(quote)? + 1;
        if !text[end..].starts_with(quote) {
            return Some((text[1..end - 1].replace(&quote.repeat(2), quote), end));
        }
        end += 1;
    }
}

fn word_end(text: &str, from: usize) -> usize {
    text[from..]
        .find(|letter: char| !letter.is_ascii_alphanumeric() && !"_µ".contains(letter))
        .map_or(text.len(), |end| from + end)
}

fn number(text: &str) -> Option<(Literal, usize)> {
    let digits_end = |from: usize| from + text[from..].bytes().take_while(u8::is_ascii_digit).count();
    let (whole, word) = (digits_end(1), &text[..word_end(text, 1)]);
    let mut end = if text[whole..].starts_with('.') && !text[whole..].starts_with("..") {
        digits_end(whole + 1)
    } else {
        whole
    };
    if text[end..].starts_with(['e', 'E']) {
        let digits = end + 1 + usize::from(text[end + 1..].starts_with(['+', '-']));
        end = if digits_end(digits) > digits {
            digits_end(digits)
        } else {
            end
        };
    }
    match word.strip_prefix("0x").or(word.strip_prefix("0X")) {
        Some(digits) => digits
            .bytes()
            .all(|digit| digit.is_ascii_hexdigit())
            .then_some((Literal::Hex, word.len())),
        None if end < word.len() => parse_duration(word).map(|_| (Literal::Duration, word.len())),
        None => Some((
            if end > whole {
                Literal::Float
            } else {
                Literal::Integer
            },
            end,
        )),
    }
}

/// The next token unless it is a comment or a space, and its length.
fn next(rest: &str) -> std::result::Result<(Option<Token>, usize), &'static str> {
    let constant = |literal, length| {
        (
            Some(Token::Constant(literal, String::from(&rest[..length]))),
            length,
        )
    };
    Ok(match rest.as_bytes() {
        [b' ' | b'\t' | b'\n' | b'\r', ..] => (None, 1),
        [b'-', b'-', ..] | [b'/', b'/', ..] => (None, rest.find(['\n', '\r']).unwrap_or(rest.len())),
        [b'/', b'*', ..] => (None, rest[2..].find("*/").ok_or("the comment does not end")? + 4),
        [b'\'', ..] => enclosed(rest)
            .map(|(text, end)| (Some(Token::Constant(Literal::String, text)), end))
            .ok_or("the string does not end")?,
        [b'"', ..] => enclosed(rest)
            .map(|(name, end)| (Some(Token::Quoted(name)), end))
            .ok_or("the name does not end")?,
        [b'$', b'$', ..] => {
            let text = rest[2..].split_once("$$").ok_or("the string does not end")?.0;
            (
                Some(Token::Constant(Literal::String, text.to_owned())),
                text.len() + 4,
            )
        }
        [_, _, _, _, _, _, _, _, b'-', ..]
            if rest
                .get(..36)
                .is_some_and(|text| uuid::Uuid::try_parse(text).is_ok()) =>
        {
            constant(Literal::Uuid, 36)
        }
        [b'0'..=b'9', ..] | [b'-', b'0'..=b'9', ..] => number(rest)
            .map(|(literal, length)| constant(literal, length))
            .ok_or("the number is invalid")?,
        [b'a'..=b'z' | b'A'..=b'Z', ..] => match &rest[..word_end(rest, 1)] {
            word if word.eq_ignore_ascii_case("true") || word.eq_ignore_ascii_case("false") => {
                constant(Literal::Boolean, word.len())
            }
            word => (Some(Token::Word), word.len()),
        },
        _ => (
            Some(Token::Symbol),
            SYMBOLS
                .iter()
                .find(|symbol| rest.starts_with(**symbol))
                .ok_or("CQL has no such character")?
                .len(),
        ),
    })
}

/// Each token with its text. The last is [`Token::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<(Token, &str)>> {
    let (mut all, mut rest) = (Vec::new(), text);
    while !rest.is_empty() {
        let (token, length) = next(rest).map_err(|cause| error_at(text, rest.len(), cause))?;
        all.extend(token.map(|token| (token, &rest[..length])));
        rest = &rest[length..];
    }
    all.push((Token::End, rest));
    Ok(all)
}
