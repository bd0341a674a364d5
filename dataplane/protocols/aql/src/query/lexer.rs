//! Splits a query into [`Token`]s.

use crate::error::{SYNTAX, fail};
use crate::value::number;
use orion_graph::{Name, Result, Value};

const SYMBOLS: [&str; 29] = [
    "==", "!=", "<=", ">=", "=~", "!~", "&&", "||", "..", "::", "(", ")", "[", "]", "{", "}", ",", ".", ":",
    "?", "!", "=", "<", ">", "+", "-", "*", "/", "%",
];

const KEYWORDS: &str = "AGGREGATE ALL ALL_SHORTEST_PATHS AND ANY ASC COLLECT DESC DISTINCT FALSE FILTER FOR GRAPH IN INBOUND INSERT INTO \
    K_PATHS K_SHORTEST_PATHS LET LIKE LIMIT NONE NOT NULL OR OUTBOUND REMOVE REPLACE RETURN SHORTEST_PATH SORT TRUE UPDATE UPSERT WINDOW WITH";

#[derive(Clone, Debug)]
pub(super) enum Token {
    /// A reserved word, or a symbol.
    Keyword,
    Word,
    Quoted(Name),
    Constant(Value),
    Parameter(Name),
    End,
}

/// A syntax error where `rest` bytes of the text are left.
pub(super) fn error_at<T>(text: &str, rest: usize, message: &str) -> Result<T> {
    let (before, near) = text.split_at(text.len() - rest);
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    fail(
        SYNTAX,
        format!(
            "syntax error, {message} near '{near:.32}' at position {}:{column}",
            before.matches('\n').count() + 1
        ),
    )
}

/// The content and the length of a text that starts with its quote.
fn enclosed(text: &str) -> Option<(Name, usize)> {
    let (mut letters, mut units) = (text.chars(), Vec::new());
    let quote = letters.next()?;
    loop {
        let letter = match letters.next()? {
            letter if letter == quote => {
                return Some((
                    String::from_utf16(&units).ok()?.into(),
                    text.len() - letters.as_str().len(),
                ));
            }
            '\\' => match letters.next()? {
                'u' => {
                    units.push(u16::from_str_radix(&String::from_iter(letters.by_ref().take(4)), 16).ok()?);
                    continue;
                }
                letter => "bfnrt"
                    .find(letter)
                    .map_or(letter, |place| ['\u{8}', '\u{c}', '\n', '\r', '\t'][place]),
            },
            letter => letter,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
}

fn word_end(text: &str, from: usize) -> usize {
    from + text[from..]
        .bytes()
        .take_while(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
        .count()
}

fn numeral(text: &str) -> Option<(Value, usize)> {
    let has_digit_at = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let mut end = word_end(text, 0);
    if let Some((_, radix)) = [("0x", 16), ("0b", 2)]
        .into_iter()
        .find(|(start, _)| text[..end].to_lowercase().starts_with(start))
    {
        return Some((
            i64::from(u32::from_str_radix(&text[2..end], radix).ok()?).into(),
            end,
        ));
    }
    if text[end..].starts_with('.') && has_digit_at(end + 1) {
        end = word_end(text, end + 1);
    }
    if text[..end].ends_with(['e', 'E']) && text[end..].starts_with(['+', '-']) {
        end = word_end(text, end + 1);
    }
    let value = text[..end]
        .parse()
        .map(Value::Integer)
        .ok()
        .or_else(|| text[..end].parse().ok().map(number))?;
    (!(text.starts_with('0') && has_digit_at(1))).then_some((value, end))
}

/// Each token with its text. The last is [`Token::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<(Token, &str)>> {
    let (mut all, mut rest) = (Vec::new(), text);
    while !rest.is_empty() {
        let read = match rest.as_bytes() {
            [b' ' | b'\t' | b'\n' | b'\r', ..] => Some((None, 1)),
            [b'/', b'/', ..] => Some((None, rest.find('\n').unwrap_or(rest.len()))),
            [b'/', b'*', ..] => rest[2..].find("*/").map(|end| (None, end + 4)),
            [b'\'' | b'"', ..] => enclosed(rest).map(|(text, end)| (Some(Token::Constant(text.into())), end)),
            _ if rest.starts_with(['`', '´']) => {
                enclosed(rest).map(|(name, end)| (Some(Token::Quoted(name)), end))
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
                numeral(rest).map(|(value, end)| (Some(Token::Constant(value)), end))
            }
            [b'@', ..] => {
                let start = 1 + usize::from(rest.starts_with("@@"));
                Some(word_end(rest, start))
                    .filter(|end| *end > start)
                    .map(|end| (Some(Token::Parameter(rest[1..end].into())), end))
            }
            [b'a'..=b'z' | b'A'..=b'Z' | b'_' | b'$', ..] => {
                let word = &rest[..word_end(rest, 1)];
                Some((
                    Some(
                        if KEYWORDS
                            .split(' ')
                            .any(|keyword| keyword.eq_ignore_ascii_case(word))
                        {
                            Token::Keyword
                        } else {
                            Token::Word
                        },
                    ),
                    word.len(),
                ))
            }
            _ => SYMBOLS
                .iter()
                .find(|symbol| rest.starts_with(**symbol))
                .map(|symbol| (Some(Token::Keyword), symbol.len())),
        };
        let Some((token, length)) = read else {
            return error_at(
                text,
                rest.len(),
                "an invalid character, number, string or comment",
            );
        };
        all.extend(token.map(|token| (token, &rest[..length])));
        rest = &rest[length..];
    }
    all.push((Token::End, rest));
    Ok(all)
}
