//! Splits a statement into [`Token`]s.

use orion_graph::{Error, Kind, Name, Result};
use std::ops::Range;

/// The longer ones come first. An arrow is no token, because `a<-1` compares.
const SYMBOLS: [&str; 34] = [
    "..", "<>", "!=", "<=", ">=", "=~", "+=", "||", "::", "(", ")", "[", "]", "{", "}", ",", ".", ":", ";",
    "|", "&", "!", "%", "^", "*", "/", "+", "-", "=", "<", ">", "$", "?", "#",
];

#[derive(Clone, Debug, PartialEq)]
pub(super) enum Token {
    /// A keyword or a name.
    Word,
    /// A name in backticks.
    Quoted(Name),
    String(Name),
    /// A sign is a token of its own, so the least integer needs more than 63 bits.
    Integer(u64),
    Float(f64),
    Symbol(&'static str),
    End,
}

/// A syntax error at a byte offset.
pub(super) fn error_at(text: &str, offset: usize, message: &str) -> Error {
    let before = &text[..offset];
    let column = before.rsplit('\n').next().unwrap_or_default().chars().count() + 1;
    Kind::Syntax.error(format!(
        "{message} (line {}, column {column})",
        before.matches('\n').count() + 1
    ))
}

fn is_in_word(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_' || matches!(letter, '\u{300}'..='\u{36f}')
}

/// The last token is [`Token::End`].
pub(super) fn tokens(text: &str) -> Result<Vec<(Token, Range<usize>)>> {
    let (mut all, mut start) = (Vec::new(), 0);
    while let Some(first) = text[start..].chars().next() {
        let rest = &text[start..];
        let is_number =
            first.is_ascii_digit() || (first == '.' && rest[1..].starts_with(|it: char| it.is_ascii_digit()));
        let read = match first {
            _ if first.is_whitespace() || first == '\u{feff}' => Ok((None, first.len_utf8())),
            '/' if rest.starts_with("//") => Ok((None, rest.find(['\n', '\r']).unwrap_or(rest.len()))),
            '/' if rest.starts_with("/*") => rest[2..]
                .find("*/")
                .map(|end| (None, end + 4))
                .ok_or("the comment does not end"),
            '\'' | '"' => string(rest, first),
            '`' => quoted(rest),
            _ if is_number => number(rest),
            _ if is_in_word(first) => Ok((
                Some(Token::Word),
                rest.find(|it| !is_in_word(it)).unwrap_or(rest.len()),
            )),
            _ => {
                let symbol = SYMBOLS.into_iter().find(|symbol| rest.starts_with(symbol));
                symbol
                    .map(|symbol| (Some(Token::Symbol(symbol)), symbol.len()))
                    .ok_or("Cypher has no such character")
            }
        };
        let (token, length) = read.map_err(|why| error_at(text, start, why))?;
        all.extend(token.map(|token| (token, start..start + length)));
        start += length;
    }
    all.push((Token::End, start..start));
    Ok(all)
}

type Read = std::result::Result<(Option<Token>, usize), &'static str>;

fn quoted(text: &str) -> Read {
    let mut end = 1;
    loop {
        end += text[end..].find('`').ok_or("the name does not end")? + 1;
        if !text[end..].starts_with('`') {
            let name = text[1..end - 1].replace("``", "`");
            return Ok((Some(Token::Quoted(name.into())), end));
        }
        end += 1;
    }
}

fn string(text: &str, quote: char) -> Read {
    let (mut units, mut letters) = (Vec::new(), text[1..].chars());
    loop {
        let letter = match letters.next().ok_or("the string does not end")? {
            letter if letter == quote => break,
            '\\' => match letters.next().ok_or("the string does not end")? {
                'u' => {
                    let digits = String::from_iter(letters.by_ref().take(4));
                    let unit = u16::from_str_radix(&digits, 16)
                        .ok()
                        .filter(|_| !digits.starts_with('+'));
                    units.push(unit.ok_or("\\u needs four hexadecimal digits")?);
                    continue;
                }
                'n' => '\n',
                'r' => '\r',
                't' => '\t',
                'b' => '\u{8}',
                'f' => '\u{c}',
                letter @ ('\\' | '\'' | '"') => letter,
                // Regular expressions rely on this.
                letter => {
                    units.push(u16::from(b'\\'));
                    letter
                }
            },
            letter => letter,
        };
        units.extend_from_slice(letter.encode_utf16(&mut [0; 2]));
    }
    let value = String::from_utf16(&units).map_err(|_| "the string has half of a surrogate pair")?;
    Ok((
        Some(Token::String(value.into())),
        text.len() - letters.as_str().len(),
    ))
}

fn number(text: &str) -> Read {
    let word_end = |from: usize| {
        from + text[from..]
            .find(|it| !is_in_word(it))
            .unwrap_or(text.len() - from)
    };
    let has_digit_at = |at: usize| text.as_bytes().get(at).is_some_and(u8::is_ascii_digit);
    let mut end = word_end(0);
    let radix = [("0x", 16), ("0o", 8)]
        .into_iter()
        .find(|(start, _)| text.starts_with(start));
    if radix.is_none() {
        if text[end..].starts_with('.') && has_digit_at(end + 1) {
            end = word_end(end + 1);
        }
        if text[..end].ends_with(['e', 'E']) && text[end..].starts_with(['+', '-']) && has_digit_at(end + 1) {
            end = word_end(end + 1);
        }
    }
    let digits = text[..end].replace('_', "");
    let integer = |digits: &str, radix| {
        u64::from_str_radix(digits, radix)
            .map(Token::Integer)
            .map_err(|_| "the integer is invalid or too large")
    };
    let token = match radix {
        _ if text[..end].ends_with('_') => Err("the number is invalid"),
        Some((_, radix)) => integer(&digits[2..], radix),
        None if digits.contains(['.', 'e', 'E']) => digits
            .parse()
            .ok()
            .filter(|float: &f64| float.is_finite())
            .map(Token::Float)
            .ok_or("the float is invalid or too large"),
        None if digits.len() > 1 && digits.starts_with('0') => {
            Err("an integer must not start with 0; an octal one starts with 0o")
        }
        None => integer(&digits, 10),
    };
    Ok((Some(token?), end))
}
