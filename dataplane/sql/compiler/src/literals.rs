//! Takes the plain literals out of a statement, so that one translation serves all its variants.
//!
//! A literal is plain if it is a whole side of a comparison, a whole value after SET, or a whole item of VALUES or
//! IN. The result list stays as it is, because its literals give types and names. A caller translates the original
//! text if the other one fails, and so reports that one's error.

use crate::mysql::syntax::is_among;
use orion_sql_types::{Base, Type};
use std::ops::Range;

/// LIMIT: a longer statement is not repeated often, and few of its variants have equally many literals.
const BYTES_MAX: usize = 4 << 10;

/// What may follow a plain literal.
const ENDS: &str = ") , ; AND OR WHERE ORDER GROUP LIMIT FOR RETURNING";

/// Returns the text with a mark for each such literal, and their texts.
pub(crate) fn lift<'t>(
    text: &'t str,
    lexemes: impl Iterator<Item = Range<usize>>,
    mark: &dyn Fn(usize) -> String,
) -> Option<(String, Vec<&'t str>)> {
    let lexemes = Vec::from_iter(lexemes.take_while(|_| text.len() <= BYTES_MAX));
    let word = |index: usize| lexemes.get(index).map_or(";", |at| &text[at.clone()]);
    is_among(word(0), "SELECT INSERT UPDATE DELETE").then_some(())?;
    let (mut lifted, mut literals, mut copied) = (String::with_capacity(text.len()), Vec::new(), 0);
    // For each open parenthesis, whether it has a list of values.
    let (mut lists, mut has_begun, mut has_rows) = (Vec::new(), false, false);
    for (index, at) in lexemes.iter().enumerate().skip(1) {
        let (own, previous) = (word(index), word(index - 1));
        match own.as_bytes()[0] {
            b'(' => lists.push(previous.eq_ignore_ascii_case("IN") || (lists.is_empty() && has_rows)),
            b')' => drop(lists.pop()),
            b'\'' | b'0'..=b'9' if has_begun => {
                let is_whole = is_among(previous, "= < > <= >= <> !=")
                    || (lists.last() == Some(&true) && is_among(previous, "( ,"));
                // The end of `->` and the like is no comparison.
                let is_other = index > 1
                    && lexemes[index - 2].end == lexemes[index - 1].start
                    && "-#@<>=".contains(word(index - 2))
                    && previous != "=";
                let is_literal = own.parse::<i64>().is_ok()
                    || (own.len() > 1 && own.starts_with('\'') && own.ends_with('\''));
                if is_whole && !is_other && is_literal && is_among(word(index + 1), ENDS) {
                    literals.push(own);
                    lifted.extend([
                        &text[std::mem::replace(&mut copied, at.end)..at.start],
                        &mark(literals.len()),
                    ]);
                }
            }
            // These must match an index or another expression by their text.
            _ if is_among(
                own,
                "CONFLICT GROUP UNION EXCEPT INTERSECT ORDER RETURNING DUPLICATE",
            ) && lists.is_empty() =>
            {
                break;
            }
            _ if lists.is_empty() && is_among(own, "WHERE SET VALUES") => {
                (has_begun, has_rows) = (true, own.eq_ignore_ascii_case("VALUES"))
            }
            _ => {}
        }
    }
    (!literals.is_empty()).then(|| (lifted + &text[copied..], literals))
}

/// The text of a literal, and its type. A string has none.
pub type Literal = (String, Option<Type>);

/// Returns a statement in PostgreSQL's dialect with a parameter for each plain literal, and those literals.
pub fn lifted(text: &str) -> Option<(String, Vec<Literal>)> {
    let lexemes = orion_lexer::postgres::tokens(text)
        .filter(|(_, is_blank)| !is_blank)
        .map(|(at, _)| at);
    let (lifted, literals) = lift(text, lexemes, &|number| format!("${number}"))?;
    let value = |literal: &str| match (literal.parse::<i32>(), literal.strip_prefix('\'')) {
        (_, Some(rest)) => (rest[..rest.len() - 1].replace("''", "'"), None),
        (small, None) => (
            literal.to_owned(),
            Some(if small.is_ok() { Base::Int4 } else { Base::Int8 }.ty()),
        ),
    };
    Some((lifted, literals.into_iter().map(value).collect()))
}
