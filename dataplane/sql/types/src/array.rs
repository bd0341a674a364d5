//! Arrays of one dimension. Their working form is a JSON array that SQLite's `json_each` can read.
//!
//! An element is a number if its own working form is an integer, and otherwise a string. Floats and blobs are
//! in their text format, because JSON would round the first and cannot hold the second.

use crate::json::{self, Json, Kind};
use crate::raw::{self, raw};
use crate::{Base, Error, Raw, Result, Shape, Type, Value, Zone, text};
use std::cmp::Ordering;

/// Whether an element of this type is in its text format, and not in its working form.
pub fn is_converted(base: Base) -> bool {
    base.is_float() || base == Base::Bytea || base.is_shape() || base.is_vector()
}

/// Returns the working form of an array of these elements.
pub fn write(elements: impl IntoIterator<Item = Result<Value>>, ty: Type) -> Result<Value> {
    let item = |element: &Value| match element {
        Value::Null => Ok("null".to_owned()),
        Value::Text(text) => Ok(json::quoted(text)),
        Value::Integer(integer) if ty.base.is_whole() => Ok(integer.to_string()),
        _ => Ok(json::quoted(&text::output(
            raw(element),
            ty.element(),
            &Zone::default(),
        )?)),
    };
    let items = elements.into_iter().map(|element| item(&element?));
    text::enclosed("[", items, ",", "]").map(Value::Text)
}

/// The elements of an array in its working form.
pub fn read(value: Raw<'_>, ty: Type) -> Result<impl Iterator<Item = Result<Value>>> {
    let mismatch = move || raw::mismatch(value, &ty.sql_name());
    let array = parse(raw::string(value)?).ok_or_else(mismatch)?;
    Ok(array.items().map(move |item| match item.kind() {
        Kind::Null => Ok(Value::Null),
        Kind::String => match item.content().map_err(|_| mismatch())? {
            text if is_converted(ty.base) => text::input(&text, ty.element(), &Zone::default()),
            text => Ok(Value::Text(text.into_owned())),
        },
        _ => item.text().parse().map(Value::Integer).map_err(|_| mismatch()),
    }))
}

fn parse(text: &str) -> Option<Json<'_>> {
    Json::parse(text).ok().filter(|json| json.kind() == Kind::Array)
}

/// The order of arrays whose elements SQLite orders rightly. NULL comes last.
pub(crate) fn compare<'a>(left: &'a str, right: &'a str) -> Option<Ordering> {
    let key = |item: Json<'a>| {
        let content = item.content().ok().filter(|_| item.kind() == Kind::String);
        (
            item.kind() == Kind::Null,
            item.text().parse::<i64>().ok(),
            content,
        )
    };
    Some(parse(left)?.items().map(key).cmp(parse(right)?.items().map(key)))
}

/// Splits PostgreSQL's text format into the texts of the elements.
pub(crate) fn split(text: &str, ty: Type) -> Result<Box<dyn Iterator<Item = Result<Option<String>>> + '_>> {
    if ty.shape == Shape::Vector {
        return Ok(Box::new(
            text.split_ascii_whitespace()
                .map(|item| Ok(Some(item.to_owned()))),
        ));
    }
    if text.trim_ascii_start().starts_with('[') && text.contains('=') {
        return Err(Error::unsupported("an array with its own bounds"));
    }
    let invalid = move || Error::invalid_input(ty.sql_name(), text);
    let inner = text
        .trim_ascii()
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    let mut rest = inner.ok_or_else(invalid)?.trim_ascii_start();
    Ok(Box::new(std::iter::from_fn(move || {
        let text = Some(std::mem::take(&mut rest)).filter(|text| !text.is_empty())?;
        Some(first_element(text, invalid).map(|(element, after)| {
            rest = after;
            element
        }))
    })))
}

/// The text of the first element, and the elements after it.
fn first_element(mut rest: &str, invalid: impl Fn() -> Error + Copy) -> Result<(Option<String>, &str)> {
    let is_quoted = rest.starts_with('"');
    let (mut item, mut kept, mut characters) = (String::new(), 0, rest[usize::from(is_quoted)..].chars());
    loop {
        rest = characters.as_str();
        match (characters.next(), is_quoted) {
            (Some('\\'), _) => {
                item.push(characters.next().ok_or_else(invalid)?);
                kept = item.len();
            }
            (Some('"'), true) => {
                (rest, kept) = (characters.as_str().trim_ascii_start(), item.len());
                break;
            }
            (Some(',') | None, false) if !item.is_empty() => break,
            (Some('{'), false) => return Err(Error::unsupported("an array of more than one dimension")),
            (Some('}' | '"' | ','), false) | (None, _) => return Err(invalid()),
            (Some(character), _) => item.push(character),
        }
    }
    item.truncate(item.trim_ascii_end().len().max(kept));
    if !rest.is_empty() {
        let after = rest.strip_prefix(',').map(str::trim_ascii_start);
        rest = after.filter(|after| !after.is_empty()).ok_or_else(invalid)?;
    }
    Ok((
        (kept > 0 || !item.eq_ignore_ascii_case("null")).then_some(item),
        rest,
    ))
}

/// Returns PostgreSQL's text format.
pub(crate) fn output(value: Raw<'_>, ty: Type, zone: &Zone) -> Result<String> {
    let item = |element: &Value| {
        if *element == Value::Null {
            return Ok("NULL".to_owned());
        }
        let text = text::output(raw(element), ty.element(), zone)?;
        let is_special = |character: char| "{},\"\\ \t\n\r\x0b\x0c".contains(character);
        Ok(
            match text.is_empty() || text.eq_ignore_ascii_case("null") || text.contains(is_special) {
                true => format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\"")),
                false => text.into_owned(),
            },
        )
    };
    let items = read(value, ty)?.map(|element| item(&element?));
    match ty.shape {
        Shape::Vector => text::enclosed("", items, " ", ""),
        _ => text::enclosed("{", items, ",", "}"),
    }
}
