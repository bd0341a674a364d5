//! Functions of strings, in the C locale: only ASCII letters have a case.

use super::{Call, Function, check_size, lax, strict};
use crate::raw::{self, IntoValue, raw};
use crate::{Error, Result, Value, state, text};
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use std::borrow::Cow;

/// The words that PostgreSQL does not take for a name everywhere.
const KEYWORDS: &str = "all analyse analyze and any array as asc asymmetric authorization between bigint binary bit boolean \
    both case cast char character check coalesce collate collation column concurrently constraint create cross \
    current_catalog current_date current_role current_schema current_time current_timestamp current_user dec decimal \
    default deferrable desc distinct do else end except exists extract false fetch float for foreign freeze from full \
    grant greatest group grouping having ilike in initially inner inout int integer intersect interval into is isnull \
    join lateral leading least left like limit localtime localtimestamp national natural nchar none normalize not \
    notnull null nullif numeric offset on only or order out outer overlaps overlay placing position precision primary \
    real references returning right row select session_user setof similar smallint some substring symmetric table \
    tablesample then time timestamp to trailing treat trim true union unique user using values varchar variadic \
    verbose when where window with";

pub(super) static FUNCTIONS: &[Function] = &[
    strict("substr text int4 -> text", substring),
    strict("substr text int4 int4 -> text", substring),
    strict("left text int4 -> text", |call| {
        Ok(Value::Text(cut(call.text(0)?, call.integer(1)?).0.to_owned()))
    }),
    strict("right text int4 -> text", |call| match call.integer(1)? {
        0 => "".into_value(),
        count => cut(call.text(0)?, -count).1.into_value(),
    }),
    strict("initcap text -> text", |call| {
        let mut is_in_word = false;
        let letter = |letter: char| match std::mem::replace(&mut is_in_word, letter.is_ascii_alphanumeric()) {
            true => letter.to_ascii_lowercase(),
            false => letter.to_ascii_uppercase(),
        };
        call.text(0)?.chars().map(letter).collect::<String>().into_value()
    }),
    strict("reverse text -> text", |call| {
        call.text(0)?.chars().rev().collect::<String>().into_value()
    }),
    strict("repeat text int4 -> text", |call| {
        let (text, count) = (call.text(0)?, call.integer(1)?.max(0) as usize);
        check_size(text.len().saturating_mul(count))?;
        text.repeat(count).into_value()
    }),
    strict("lpad text int4 -> text", |call| {
        padded(call).and_then(|(text, pad)| (pad + text).into_value())
    }),
    strict("lpad text int4 text -> text", |call| {
        padded(call).and_then(|(text, pad)| (pad + text).into_value())
    }),
    strict("rpad text int4 -> text", |call| {
        padded(call).and_then(|(text, pad)| [text, &pad].concat().into_value())
    }),
    strict("rpad text int4 text -> text", |call| {
        padded(call).and_then(|(text, pad)| [text, &pad].concat().into_value())
    }),
    strict("starts_with text text -> bool", |call| {
        call.text(0)?.starts_with(call.text(1)?).into_value()
    }),
    strict("split_part text text int4 -> text", |call| {
        let (text, separator) = (call.text(0)?, call.text(1)?);
        let index = match call.integer(2)? {
            0 => return Err(Error::invalid_argument("field position must not be zero")),
            number @ 1.. => Some(number as usize - 1),
            number => split(text, separator)
                .count()
                .checked_sub(number.unsigned_abs() as usize),
        };
        let part = index.and_then(|index| split(text, separator).nth(index));
        part.unwrap_or_default().into_value()
    }),
    strict("translate text text text -> text", |call| {
        let (text, from, to) = (call.text(0)?, call.text(1)?, call.text(2)?);
        let map = |letter| {
            orion_heap::checkpoint(from.len() + 1);
            from.chars()
                .position(|it| it == letter)
                .map_or(Some(letter), |at| to.chars().nth(at))
        };
        text.chars().filter_map(map).collect::<String>().into_value()
    }),
    strict("ascii text -> int4", |call| {
        call.text(0)?
            .chars()
            .next()
            .map_or(0, |it| it as i64)
            .into_value()
    }),
    strict("chr int4 -> text", |call| {
        let letter = u32::try_from(call.integer(0)?)
            .ok()
            .and_then(char::from_u32)
            .filter(|it| *it != '\0');
        letter
            .ok_or_else(|| Error::invalid_argument("the number is not that of a character"))?
            .to_string()
            .into_value()
    }),
    strict("to_hex int4 -> text", |call| {
        format!("{:x}", call.integer(0)? as i32).into_value()
    }),
    strict("to_hex int8 -> text", |call| {
        format!("{:x}", call.integer(0)?).into_value()
    }),
    lax("concat any ... -> text", |call| joined(call, 0, "")),
    lax("concat_ws text any ... -> text", |call| {
        if call.has(0) {
            joined(call, 1, call.text(0)?)
        } else {
            Ok(Value::Null)
        }
    }),
    lax("format text -> text", format),
    lax("format text any ... -> text", format),
    strict("quote_ident text -> text", |call| {
        quote_identifier(call.text(0)?).as_ref().into_value()
    }),
    strict("parse_ident text -> text[]", parse_identifier),
    strict("_keywords -> text[]", |call| call.array_of(KEYWORDS.split(' '))),
    strict("quote_literal text -> text", |call| {
        quote_literal(call.text(0)?).into_value()
    }),
    strict("md5 text -> text", md5),
    strict("md5 bytea -> text", md5),
    strict("sha256 bytea -> bytea", |call| {
        <sha2::Sha256 as sha2::Digest>::digest(call.bytes(0)?)
            .to_vec()
            .into_value()
    }),
    strict("|| bytea bytea -> bytea", |call| {
        [call.bytes(0)?, call.bytes(1)?].concat().into_value()
    }),
    strict("encode bytea text -> text", |call| {
        match &*call.text(1)?.to_ascii_lowercase() {
            "hex" => text::hex(call.bytes(0)?).into_value(),
            "base64" => {
                // Each full line of 76 characters ends with a line break.
                let line =
                    |bytes: &[u8]| BASE64_STANDARD.encode(bytes) + if bytes.len() == 57 { "\n" } else { "" };
                call.bytes(0)?
                    .chunks(57)
                    .map(line)
                    .collect::<String>()
                    .into_value()
            }
            other => Err(Error::unsupported(format_args!("the encoding \"{other}\""))),
        }
    }),
    strict("decode text text -> bytea", |call| {
        let bytes = match &*call.text(1)?.to_ascii_lowercase() {
            "hex" => text::unhex(call.text(0)?),
            "base64" => BASE64_STANDARD
                .decode(call.text(0)?.split_ascii_whitespace().collect::<String>())
                .ok(),
            other => return Err(Error::unsupported(format_args!("the encoding \"{other}\""))),
        };
        bytes
            .ok_or_else(|| Error::invalid_argument("the text is not in that encoding"))?
            .into_value()
    }),
    strict("convert_to text name -> bytea", |call| {
        check_utf8(call).and_then(|()| call.bytes(0)?.to_vec().into_value())
    }),
    strict("convert_from bytea name -> text", |call| {
        check_utf8(call)?;
        text::input(raw::utf8(call.bytes(0)?)?, call.result, &call.zone)
    }),
    lax("string_to_array text text -> text[]", string_to_array),
    lax("string_to_array text text text -> text[]", string_to_array),
    strict("array_to_string array text -> text", array_to_string),
    lax("array_to_string array text text -> text", array_to_string),
];

pub(super) static RECENT: &[Function] = &[lax("_concat_record any ... -> text", |call| {
    let is_special = |letter: char| "\"\\(),".contains(letter) || letter.is_ascii_whitespace();
    let field = |index| {
        Ok(match call.output(index)? {
            Some(text) if text.is_empty() || text.contains(is_special) => {
                format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\"\"")).into()
            }
            text => text.unwrap_or_default(),
        })
    };
    text::enclosed("(", (0..call.arguments.len()).map(field), ",", ")").into_value()
})];

/// Splits a text after so many characters. A negative count is taken from the end.
fn cut(text: &str, count: i64) -> (&str, &str) {
    let mut starts = text.char_indices().map(|(start, _)| start);
    text.split_at(match usize::try_from(count) {
        Ok(count) => starts.nth(count).unwrap_or(text.len()),
        Err(_) => starts.nth_back(count.unsigned_abs() as usize - 1).unwrap_or(0),
    })
}

fn substring(call: &Call<'_>) -> Result<Value> {
    let before = call.integer(1)? - 1;
    let rest = cut(call.text(0)?, before.max(0)).1;
    match call.has(2).then(|| call.integer(2)).transpose()? {
        None => rest.into_value(),
        Some(..0) => Err(Error::new(
            state::SUBSTRING_ERROR,
            "negative substring length not allowed",
        )),
        Some(length) => cut(rest, (length + before.min(0)).max(0)).0.into_value(),
    }
}

/// The text, cut to the length, and what fills it up.
fn padded<'a>(call: &Call<'a>) -> Result<(&'a str, String)> {
    let length = call.integer(1)?.max(0);
    check_size(length as usize)?;
    let text = cut(call.text(0)?, length).0;
    let filling = call.text_or(2, " ")?.chars().cycle();
    Ok((
        text,
        filling.take(length as usize - text.chars().count()).collect(),
    ))
}

fn split<'a>(text: &'a str, separator: &'a str) -> impl Iterator<Item = &'a str> {
    let count = match (text, separator) {
        ("", _) => 0,
        (_, "") => 1,
        _ => usize::MAX,
    };
    text.splitn(count, separator)
        .inspect(|_| orion_heap::checkpoint(8))
}

fn joined(call: &Call<'_>, first: usize, separator: &str) -> Result<Value> {
    let parts = (first..call.arguments.len()).filter_map(|index| call.output(index).transpose());
    text::enclosed("", parts, separator, "").into_value()
}

fn format(call: &Call<'_>) -> Result<Value> {
    if !call.has(0) {
        return Ok(Value::Null);
    }
    let (mut rest, mut out, mut next) = (call.text(0)?, String::new(), 0);
    let number = |rest: &mut &str| {
        let (digits, after) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        *rest = after;
        (!digits.is_empty()).then(|| digits.parse().unwrap_or(usize::MAX))
    };
    while let Some((before, after)) = rest.split_once('%') {
        orion_heap::checkpoint(8);
        out += before;
        if let Some(after) = after.strip_prefix('%') {
            (out, rest) = (out + "%", after);
            continue;
        }
        rest = after;
        (next, rest) = match (number(&mut rest), rest.strip_prefix('$')) {
            (Some(position), Some(after)) => (position, after),
            _ => (next + 1, after),
        };
        let is_left = rest.starts_with('-');
        rest = rest.trim_start_matches('-');
        let width = number(&mut rest).unwrap_or(0);
        if rest.starts_with('*') {
            return Err(Error::unsupported("a width from an argument in format()"));
        }
        if !(1..call.arguments.len()).contains(&next) {
            return Err(Error::invalid_argument("too few arguments for format()"));
        }
        let shown = match (rest.chars().next(), call.output(next)?) {
            (Some('s'), text) => text.unwrap_or_default().into_owned(),
            (Some('L'), text) => text.map_or("NULL".to_owned(), |text| quote_literal(&text)),
            (Some('I'), Some(text)) => quote_identifier(&text).into_owned(),
            (Some('I'), None) => {
                return Err(Error::new(
                    state::NULL_VALUE_NOT_ALLOWED,
                    "NULL cannot be formatted as a name",
                ));
            }
            _ => return Err(Error::invalid_argument("unrecognized format() type specifier")),
        };
        rest = &rest[1..];
        check_size(width.max(shown.len()).saturating_add(out.len()))?;
        let padding = " ".repeat(width.saturating_sub(shown.chars().count()));
        out.extend(if is_left {
            [shown, padding]
        } else {
            [padding, shown]
        });
    }
    (out + rest).into_value()
}

/// Quotes a name if PostgreSQL would.
pub fn quote_identifier(name: &str) -> Cow<'_, str> {
    let is_plain = name.starts_with(|it: char| !it.is_ascii_digit())
        && name
            .bytes()
            .all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'_'))
        && !KEYWORDS.split(' ').any(|keyword| keyword == name);
    if is_plain {
        name.into()
    } else {
        orion_lexer::names::quoted(name).into()
    }
}

/// Splits a qualified name into its parts.
fn parse_identifier(call: &Call<'_>) -> Result<Value> {
    let (name, mut parts) = (call.text(0)?, Vec::new());
    let mut rest = name;
    while let Some((part, after)) = first_identifier(rest.trim_ascii_start()) {
        orion_heap::checkpoint(rest.len());
        parts.push(part);
        rest = match after.trim_ascii_start() {
            "" => return call.array_of(parts.iter().map(String::as_str)),
            after if after.starts_with('.') => &after[1..],
            _ => break,
        };
    }
    let message = format_args!(
        "string is not a valid identifier: \"{}\"",
        crate::error::excerpt(name)
    );
    Err(Error::new(state::INVALID_PARAMETER_VALUE, message))
}

/// The name at the start of a text, and the rest of the text.
fn first_identifier(text: &str) -> Option<(String, &str)> {
    if let Some(quoted) = text.strip_prefix('"') {
        let length = quoted.replace("\"\"", "  ").find('"').filter(|it| *it > 0)?;
        return Some((quoted[..length].replace("\"\"", "\""), &quoted[length + 1..]));
    }
    let is_letter = |it: char| it.is_ascii_alphabetic() || it == '_' || !it.is_ascii();
    let rest = text.trim_start_matches(|it| is_letter(it) || it.is_ascii_digit() || it == '$');
    let name = &text[..text.len() - rest.len()];
    name.starts_with(is_letter)
        .then(|| (name.to_ascii_lowercase(), rest))
}

fn quote_literal(text: &str) -> String {
    let prefix = if text.contains('\\') { "E" } else { "" };
    format!("{prefix}'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

fn md5(call: &Call<'_>) -> Result<Value> {
    text::hex(&<md5::Md5 as md5::Digest>::digest(call.bytes(0)?)).into_value()
}

fn check_utf8(call: &Call<'_>) -> Result<()> {
    match &*call.text(1)?.to_ascii_lowercase() {
        "utf8" | "utf-8" => Ok(()),
        other => Err(Error::unsupported(format_args!("the encoding \"{other}\""))),
    }
}

fn string_to_array(call: &Call<'_>) -> Result<Value> {
    if !call.has(0) {
        return Ok(Value::Null);
    }
    let (text, null) = (call.text(0)?, call.output(2)?);
    let element = |part| Some(part).filter(|part| Some(*part) != null.as_deref());
    match call.has(1) {
        true => call.array_of(split(text, call.text(1)?).map(element)),
        false => call.array_of(text.split_inclusive(|_| true).map(element)),
    }
}

fn array_to_string(call: &Call<'_>) -> Result<Value> {
    if !call.has(0) || !call.has(1) {
        return Ok(Value::Null);
    }
    let null = call.output(2)?;
    let part = |element: Result<Value>| match element? {
        Value::Null => Ok(null.as_deref().map(Cow::from)),
        element => text::output(raw(&element), call.types[0].element(), &call.zone)
            .map(|text| Some(text.into_owned().into())),
    };
    let parts = call.elements(0)?.map(part).filter_map(Result::transpose);
    text::enclosed("", parts, call.text(1)?, "").into_value()
}
