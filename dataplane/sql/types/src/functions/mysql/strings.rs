//! MySQL's functions of strings. Those that search heed the collation of their first argument.

use crate::functions::{Call, Function, check_size, lax, patterns, strict};
use crate::json::{Json, Kind};
use crate::mysql::{Strictness, collation};
use crate::raw::{self, IntoValue};
use crate::{Error, Raw, Result, Value, state, text};
use std::iter::{once, repeat_n};

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    // Each byte counts as a character.
    strict("_my__like bytea bytea text -> bool", |call| {
        let letters = |index| {
            call.bytes(index)
                .map(|bytes| String::from_iter(bytes.iter().copied().map(char::from)))
        };
        like(call, &letters(0)?, &letters(1)?)
    }),
    strict("_my__like text text text -> bool", |call| {
        like(call, call.text(0)?, call.text(1)?)
    }),
    strict("_my__regexp text text -> bool", regexp),
    strict("_my__locate text text int8 -> int8", locate),
    // The value, and the members of its `enum` as JSON.
    strict("_my__member any text text -> text", member),
    // The texts as JSON, and their separator.
    lax("_my__join text text -> text", |call| {
        let texts = Json::parse(call.text(0)?)?
            .items()
            .filter(|item| item.kind() == Kind::String);
        let mut texts = texts.map(Json::content).peekable();
        let separator = call.text(1)?;
        let has_texts = texts.peek().is_some();
        has_texts
            .then(|| text::enclosed("", texts, separator, ""))
            .into_value()
    }),
    // The result of GROUP_CONCAT, and `group_concat_max_len`.
    strict("_my__shorten text int8 -> text", |call| {
        let (text, bytes) = (call.text(0)?, count(call.integer(1)?));
        match text.len() > bytes && call.strictness == Strictness::Strict {
            true => Err(Error::new(state::CONCAT_CUT, "A row was cut by GROUP_CONCAT()")),
            false => text[..text.floor_char_boundary(bytes)].to_owned().into_value(),
        }
    }),
    lax("_my_concat_ws text text ... -> text", |call| {
        let present = (1..call.arguments.len()).filter(|index| call.has(*index));
        let texts = present.map(|index| call.text(index));
        let separator = call.has(0).then(|| call.text(0)).transpose()?;
        separator
            .map(|separator| text::enclosed("", texts, separator, ""))
            .into_value()
    }),
    strict("_my_upper text -> text", |call| {
        // Unicode 9, which MySQL follows, has no capitals for Georgian.
        let upper = |letter: char| match letter.to_uppercase() {
            mut upper if upper.len() == 1 && !('ა'..='ჿ').contains(&letter) => upper.next(),
            _ => Some(letter),
        };
        String::from_iter(call.text(0)?.chars().filter_map(upper)).into_value()
    }),
    strict("_my_lower text -> text", |call| {
        String::from_iter(call.text(0)?.chars().filter_map(|it| it.to_lowercase().next())).into_value()
    }),
    strict("_my_substring text int8 int8 -> text", |call| {
        let (text, start) = (call.text(0)?, call.integer(1)?);
        let skipped = match start {
            1.. => Some(count(start - 1)),
            0 => None,
            _ => text.chars().count().checked_sub(start.unsigned_abs() as usize),
        };
        let rest = text.chars().skip(skipped.unwrap_or(usize::MAX));
        String::from_iter(rest.take(count(call.integer(2)?))).into_value()
    }),
    strict("_my_substring_index text text int8 -> text", |call| {
        let (text, delimiter, number) = (call.text(0)?, call.text(1)?, call.integer(2)?);
        let nth = (number.unsigned_abs() as usize).saturating_sub(1);
        match number {
            _ if number == 0 || delimiter.is_empty() => "",
            1.. => (text.match_indices(delimiter).nth(nth)).map_or(text, |it| &text[..it.0]),
            // MySQL finds the delimiters from the left here too, which counts if they overlap.
            _ => {
                let skipped = text.matches(delimiter).count().checked_sub(nth + 1);
                let found = skipped.and_then(|skipped| text.match_indices(delimiter).nth(skipped));
                found.map_or(text, |(at, _)| &text[at + delimiter.len()..])
            }
        }
        .into_value()
    }),
    strict("_my_lpad text int8 text -> text", |call| {
        padded(call)?.map(|(text, padding)| padding + &text).into_value()
    }),
    strict("_my_rpad text int8 text -> text", |call| {
        padded(call)?.map(|(text, padding)| text + &padding).into_value()
    }),
    strict("_my_repeat text int8 -> text", |call| {
        let (text, times) = (call.text(0)?, count(call.integer(1)?));
        check_size(text.len().saturating_mul(times))?;
        text.repeat(if text.is_empty() { 0 } else { times }).into_value()
    }),
    strict("_my__ltrim text text -> text", |call| {
        call.text(0)?.trim_start_matches(call.text(1)?).into_value()
    }),
    strict("_my__rtrim text text -> text", |call| {
        call.text(0)?.trim_end_matches(call.text(1)?).into_value()
    }),
    strict("_my_unhex text -> bytea", |call| {
        let digits = call.text(0)?;
        let even = String::from_iter(repeat_n('0', digits.len() % 2).chain(digits.chars()));
        let bytes = text::unhex(&even).filter(|it| it.len() * 2 == even.len());
        if bytes.is_none() {
            call.strictness
                .warn(|| Error::invalid_argument("unhex() needs hexadecimal digits"))?;
        }
        bytes.into_value()
    }),
];

fn count(number: i64) -> usize {
    usize::try_from(number).unwrap_or(0)
}

/// The text, cut to the length, and its padding.
fn padded(call: &Call<'_>) -> Result<Option<(String, String)>> {
    let Ok(length) = usize::try_from(call.integer(1)?) else {
        return Ok(None);
    };
    check_size(length)?;
    let text = String::from_iter(call.text(0)?.chars().take(length));
    let padding = call.text(2)?.chars().cycle().take(length - text.chars().count());
    Ok(Some((text, padding.collect())))
}

fn like(call: &Call<'_>, text: &str, pattern: &str) -> Result<Value> {
    let escape = call.text(2)?;
    if escape.chars().count() > 1 {
        return Err(Error::invalid_argument("Incorrect arguments to ESCAPE"));
    }
    let is_caseless = call.types[0].traits.is_caseless;
    let is_same = |a: char, b: char| a == b || (is_caseless && collation::is_same(a, b));
    // `retry` has the pattern after the last `%`, and the text from which that was last tried.
    let (mut text, mut pattern, mut retry) = (text.chars(), pattern.chars(), None);
    loop {
        orion_heap::checkpoint(4);
        let is_match = match pattern.next() {
            Some('%') => {
                retry = Some((pattern.clone(), text.clone()));
                continue;
            }
            None if text.as_str().is_empty() => return true.into_value(),
            None => false,
            Some('_') => text.next().is_some(),
            Some(letter) => {
                let escaped = escape.starts_with(letter).then(|| pattern.next()).flatten();
                text.next()
                    .is_some_and(|it| is_same(it, escaped.unwrap_or(letter)))
            }
        };
        match &mut retry {
            _ if is_match => {}
            Some((rest, start)) if !start.as_str().is_empty() => {
                start.next();
                (pattern, text) = (rest.clone(), start.clone());
            }
            _ => return false.into_value(),
        }
    }
}

/// The regex crates read what is left as ICU does.
fn regexp(call: &Call<'_>) -> Result<Value> {
    let (text, pattern) = (call.text(0)?, call.text(1)?);
    let has = |parts: &[&str]| parts.iter().any(|part| pattern.contains(part));
    let differs = pattern.is_empty()
        || has(&["*+", "++", "?+", "}+", r"\<", r"\>", r"\v", "~~"])
        || (has(&["[:"]) && !(text.is_ascii() && has(&["[[:"])))
        || (has(&["$"]) && text.ends_with(['\n', '\r']))
        || (has(&["."]) && text.contains(['\r', '\u{b}', '\u{c}', '\u{85}', '\u{2028}', '\u{2029}']));
    if differs {
        return Err(Error::unsupported("this regular expression on this text"));
    }
    let flags = if call.types[0].traits.is_caseless {
        "(?i)"
    } else {
        ""
    };
    patterns::is_match(call, text, format!("{flags}{pattern}"))?.into_value()
}

fn locate(call: &Call<'_>) -> Result<Value> {
    let (text, wanted, first) = (call.text(0)?, call.text(1)?, call.integer(2)?);
    let is_plain = |text: &str| text.bytes().all(|it| (b' '..=b'~').contains(&it));
    let (is_caseless, are_plain) = (
        call.types[0].traits.is_caseless,
        is_plain(text) && is_plain(wanted),
    );
    let is_at = |rest: &str| match is_caseless && !wanted.is_empty() {
        false => rest.starts_with(wanted),
        true if are_plain => (rest.get(..wanted.len())).is_some_and(|it| it.eq_ignore_ascii_case(wanted)),
        true => {
            let ends = rest.char_indices().map(|(at, letter)| at + letter.len_utf8());
            let mut ends = ends
                .take(3 * wanted.len())
                .inspect(|end| orion_heap::checkpoint(8 * end));
            ends.any(|end| collation::compare(&rest[..end], wanted).is_eq())
        }
    };
    let starts = text.char_indices().map(|it| it.0).chain(once(text.len()));
    let starts = starts.inspect(|_| orion_heap::checkpoint(wanted.len()));
    let mut starts = (1_i64..).zip(starts).filter(|it| first > 0 && it.0 >= first);
    (starts.find(|it| is_at(&text[it.1..])).map_or(0, |it| it.0)).into_value()
}

fn member(call: &Call<'_>) -> Result<Value> {
    let members: Vec<String> = serde_json::from_str(call.text(1)?).unwrap_or_default();
    let found = match call.arguments[0] {
        Raw::Integer(number) => count(number).checked_sub(1).and_then(|at| members.get(at)),
        other => {
            let wanted = raw::string(other)?.trim_end_matches(' ');
            let is_caseless = call.result.traits.is_caseless;
            (members.iter())
                .find(|it| *it == wanted || (is_caseless && collation::compare(it, wanted).is_eq()))
        }
    };
    let message = format_args!(
        "Data truncated for column '{}': the value is not in its enum",
        call.text(2)?
    );
    found
        .cloned()
        .ok_or_else(|| Error::new(state::DATA_TRUNCATED, message))?
        .into_value()
}
