//! Normalizes a statement, so that calls which differ only in their values have one text.
//!
//! Literals and parameters become `?`, comments go, keywords become upper case, and a list after IN or VALUES
//! keeps only one of its equal items. A query stays valid SQL, so that the index advisor can plan it. Other
//! statements than queries and writes of rows keep only their first words, because a default, a pragma or a
//! module takes even a bare word as a value.
//!
//! INVARIANT: no literal survives. SQLite reads a double-quoted word as a string if it is no column, so such
//! a word is kept only if it is certainly a name. Tested by `no_literal_reaches_the_insights`.

use crate::sql::dialect::tokens::unquoted;
use crate::vfs::is_keyword;
use std::collections::HashSet;

/// LIMIT: a longer result is cut, and ends with an ellipsis.
const TEXT_BYTES_MAX: usize = 8 << 10;

/// LIMIT: the tables in which a double-quoted word is looked up.
const TABLES_MAX: usize = 32;

const ROW_VERBS: [&str; 7] = [
    "SELECT", "INSERT", "UPDATE", "DELETE", "REPLACE", "WITH", "VALUES",
];

/// The words that are kept after another verb.
const OBJECTS: [&str; 12] = [
    "DEFERRED",
    "EXCLUSIVE",
    "IMMEDIATE",
    "INDEX",
    "PLAN",
    "QUERY",
    "TABLE",
    "TEMP",
    "TRIGGER",
    "UNIQUE",
    "VIEW",
    "VIRTUAL",
];

const OPERATORS: [&str; 10] = ["->>", "->", "||", "<=", ">=", "<>", "!=", "==", "<<", ">>"];

/// Normalizes one statement. `has_column` tells whether a table has a column.
pub(super) fn normalize(sql: &str, has_column: impl Fn(&str, &str) -> bool) -> String {
    let mut tokens = masked_tokens(sql);
    match tokens[..] {
        [] => {}
        [verb, ..] if is_any(verb, &ROW_VERBS) => {
            mask_double_quoted_strings(&mut tokens, has_column);
            tokens = without_repeats(&tokens);
        }
        [verb, _, ".", ..] if is_any(verb, &["PRAGMA"]) => tokens.truncate(4),
        [verb, ..] if is_any(verb, &["PRAGMA"]) => tokens.truncate(2),
        _ => tokens.truncate(1 + tokens[1..].iter().take_while(|it| is_any(it, &OBJECTS)).count()),
    }
    joined(&tokens)
}

fn is_any(token: &str, words: &[&str]) -> bool {
    words.iter().any(|word| token.eq_ignore_ascii_case(word))
}

/// The tokens of `sql`, with `?` for each value. The lexer splits numbers, blobs, parameters and operators
/// into several parts, which this puts together again.
fn masked_tokens(sql: &str) -> Vec<&str> {
    let parts = orion_lexer::tokens(sql).map(|(at, _)| (at.start, &sql[at]));
    let (mut tokens, mut parts) = (Vec::<&str>::new(), parts.peekable());
    while let Some((start, first)) = parts.next() {
        let mut end = start + first.len();
        // Takes the adjacent parts that continue the token. The callback gets the token so far and the part.
        let mut extend = |continues: &dyn Fn(&str, &str) -> bool| {
            while let Some((_, part)) =
                parts.next_if(|(at, part)| *at == end && continues(&sql[start..end], part))
            {
                end += part.len();
            }
            &sql[start..end]
        };
        let is_word = |part: &str| part.starts_with(|c: char| c == '_' || !c.is_ascii_punctuation());
        match &sql.as_bytes()[start..] {
            [b';', ..] => continue,
            [b'\'', ..] | [b'x' | b'X', b'\'', ..] => extend(&|_, part| part.starts_with('\'')),
            [b'?' | b':' | b'@' | b'$' | b'#', ..] => {
                extend(&|so_far, part| so_far.len() == 1 && is_word(part))
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                if ends_with_sign(&tokens) {
                    tokens.pop();
                }
                extend(&|so_far, part| {
                    let has_exponent = so_far.ends_with(['e', 'E']) && !so_far.contains(['x', 'X']);
                    is_word(part) || part == "." || (has_exponent && matches!(part, "+" | "-"))
                })
            }
            _ if is_any(first, &["TRUE", "FALSE"]) => first,
            _ if is_any(first, &["NULL"]) && !tokens.last().is_some_and(|it| is_any(it, &["IS", "NOT"])) => {
                first
            }
            _ => {
                let is_operator = |so_far: &str, part: &str| {
                    OPERATORS.iter().any(|it| it.strip_prefix(so_far) == Some(part))
                };
                tokens.push(extend(&is_operator));
                continue;
            }
        };
        tokens.push("?");
    }
    tokens
}

/// Whether the last token is the sign of a number, and not a subtraction or an addition.
fn ends_with_sign(tokens: &[&str]) -> bool {
    const BEFORE_OPERAND: [&str; 9] = [
        "AND", "BETWEEN", "ELSE", "LIMIT", "OFFSET", "OR", "SELECT", "THEN", "WHEN",
    ];
    matches!(tokens, [.., before, "-" | "+"]
        if before.ends_with(['(', ',', '=', '<', '>', '+', '-', '*', '/']) || is_any(before, &BEFORE_OPERAND))
}

fn mask_double_quoted_strings(tokens: &mut [&str], has_column: impl Fn(&str, &str) -> bool) {
    if !tokens.iter().any(|token| token.starts_with('"')) {
        return;
    }
    let (mut names, mut tables) = (HashSet::new(), Vec::new());
    for (index, token) in tokens.iter().enumerate() {
        let near = |offset| {
            tokens
                .get(index.wrapping_add_signed(offset))
                .copied()
                .unwrap_or("")
        };
        let is_table = is_any(near(-1), &["INTO", "JOIN", "UPDATE"])
            || (is_any(near(-1), &["FROM"]) && !is_any(near(-2), &["DISTINCT"]))
            || (is_any(near(-3), &["UPDATE"]) && is_any(near(-2), &["OR"]));
        if is_table && tables.len() < TABLES_MAX {
            tables.push(unquoted(if near(1) == "." { near(2) } else { token }));
        }
        if is_table || is_any(near(-1), &[".", "AS", "COLLATE"]) || is_any(near(1), &[".", "("]) {
            names.insert(unquoted(token));
        }
    }
    for token in tokens.iter_mut().filter(|token| token.starts_with('"')) {
        let word = unquoted(token);
        if !names.contains(&word) && !tables.iter().any(|table| has_column(table, &word)) {
            *token = "?";
        }
    }
}

/// Removes each item of an IN list, and each row of VALUES, that equals the one before it.
fn without_repeats<'a>(mut rest: &[&'a str]) -> Vec<&'a str> {
    let mut kept = Vec::new();
    while let [token, after @ ..] = rest {
        kept.push(*token);
        rest = after;
        let starts_list = match kept[..] {
            [.., before, "("] => is_any(before, &["IN"]),
            _ => is_any(token, &["VALUES"]),
        };
        if starts_list && let Some(item) = first_item(rest) {
            while rest.get(item.len()) == Some(&",") && rest[item.len() + 1..].starts_with(item) {
                rest = &rest[item.len() + 1..];
            }
        }
    }
    kept
}

/// The value or the parenthesized row at the start of `tokens`.
fn first_item<'t, 'a>(tokens: &'t [&'a str]) -> Option<&'t [&'a str]> {
    let mut depth = 0;
    let last = tokens.iter().position(|token| {
        depth += i32::from(*token == "(") - i32::from(*token == ")");
        depth <= 0
    })?;
    Some(&tokens[..=last])
}

fn joined(tokens: &[&str]) -> String {
    let mut text = String::new();
    for (index, token) in tokens.iter().enumerate() {
        let before = |distance| tokens.get(index.wrapping_sub(distance)).copied().unwrap_or("(");
        let is_call = *token == "("
            && before(1).starts_with(char::is_alphabetic)
            && !is_keyword(before(1))
            && !is_any(before(2), &["INTO"]);
        if !is_call && !matches!(before(1), "(" | ".") && !matches!(*token, ")" | "," | ".") {
            text.push(' ');
        }
        let start = text.len();
        if start + token.len() > TEXT_BYTES_MAX {
            text.push('…');
            break;
        }
        text.push_str(token);
        if before(1) != "." && is_keyword(token) {
            text[start..].make_ascii_uppercase();
        }
    }
    text
}
