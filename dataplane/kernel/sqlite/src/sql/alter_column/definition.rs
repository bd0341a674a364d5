//! Locates the parts of a CREATE TABLE statement by its commas and parentheses.
//!
//! The statement is not parsed and printed again. That would lose its comments and formatting, which some
//! migration tools read, and would fail on syntax that is newer than the parser.

use crate::sql::dialect::tokens::{of_statement, with_depth};
use std::ops::Range;

/// The bytes of the definition of the column at `position`, without the space and comments around it.
pub(super) fn of_column(create_table: &str, position: usize) -> Option<Range<usize>> {
    let inner = with_depth(of_statement(create_table)).filter(|(depth, _)| *depth > 0);
    let (mut commas, mut span) = (0, None::<Range<usize>>);
    for (depth, token) in inner {
        if depth == 1 && token.is(",") {
            commas += 1;
        } else if commas == position {
            span = Some(span.map_or(token.start, |span| span.start)..token.end());
        }
    }
    span
}

/// The condition of each CHECK in a column's definition, with its parentheses.
pub(super) fn checks(definition: &str) -> Vec<&str> {
    operands_of(definition, "CHECK")
}

/// The tokens of a generated column's expression. Empty for any other column.
pub(super) fn generating_expression(definition: &str) -> Vec<String> {
    let tokens = operands_of(definition, "AS").into_iter().flat_map(of_statement);
    tokens.map(|token| token.text.to_owned()).collect()
}

/// The parenthesized text after each `keyword` that is itself outside of parentheses.
fn operands_of<'a>(definition: &'a str, keyword: &str) -> Vec<&'a str> {
    let outermost = with_depth(of_statement(definition)).filter(|(depth, _)| *depth == 0);
    let outermost = Vec::from_iter(outermost.map(|(_, token)| token));
    let operands = outermost
        .array_windows()
        .filter(|[word, open, _]| word.is(keyword) && open.is("("));
    operands
        .map(|[_, open, close]| &definition[open.start..close.end()])
        .collect()
}
