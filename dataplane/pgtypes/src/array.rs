//! Arrays of one dimension. Their working form is a JSON array that SQLite's `json_each` can read.
//!
//! An element is a number if its own working form is an integer, and otherwise a string. Floats and blobs are
//! in their text format, because JSON would round the first and cannot hold the second.

use crate::raw::{self, raw};
use crate::{Base, Error, Raw, Result, Shape, Type, Value, Zone, json, text};
use serde_json::Value as Json;
use std::cmp::Ordering;

/// Whether an element of this type is in its text format, and not in its working form.
pub fn is_converted(base: Base) -> bool {
    base.is_float() || base == Base::Bytea || base.is_shape()
}

/// Returns the working form of an array of these elements.
pub fn write(elements: &[Value], ty: Type) -> Result<Value> {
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
    let items = elements.iter().map(item).collect::<Result<Vec<_>>>()?;
    Ok(Value::Text(format!("[{}]", items.join(","))))
}

pub(crate) fn read(value: Raw<'_>, ty: Type) -> Result<Vec<Value>> {
    let mismatch = || raw::mismatch(value, &ty.sql_name());
    let items: Vec<Json> = serde_json::from_str(raw::string(value)?).map_err(|_| mismatch())?;
    let element = |item: Json| match item {
        Json::Null => Ok(Value::Null),
        Json::String(text) if is_converted(ty.base) => text::input(&text, ty.element(), &Zone::default()),
        Json::String(text) => Ok(Value::Text(text)),
        other => other.as_i64().map(Value::Integer).ok_or_else(mismatch),
    };
    items.into_iter().map(element).collect()
}

/// The order of arrays whose elements SQLite orders rightly. NULL comes last.
pub(crate) fn compare(left: &str, right: &str) -> Option<Ordering> {
    let keys = |text: &str| {
        let items: Vec<Json> = serde_json::from_str(text).ok()?;
        let key = |item: &Json| (item.is_null(), item.as_i64(), item.as_str().map(str::to_owned));
        Some(items.iter().map(key).collect::<Vec<_>>())
    };
    Some(keys(left)?.cmp(&keys(right)?))
}

/// Splits PostgreSQL's text format into the texts of the elements.
pub(crate) fn split(text: &str, ty: Type) -> Result<Vec<Option<String>>> {
    if ty.shape == Shape::Vector {
        return Ok(text
            .split_ascii_whitespace()
            .map(|item| Some(item.to_owned()))
            .collect());
    }
    let invalid = || Error::invalid_input(ty.sql_name(), text);
    let inner = text
        .trim_ascii()
        .strip_prefix('{')
        .and_then(|rest| rest.strip_suffix('}'));
    let (mut rest, mut items) = (inner.ok_or_else(invalid)?.trim_ascii_start(), Vec::new());
    while !rest.is_empty() {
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
        items.push((kept > 0 || !item.eq_ignore_ascii_case("null")).then_some(item));
        if !rest.is_empty() {
            let after = rest.strip_prefix(',').map(str::trim_ascii_start);
            rest = after.filter(|after| !after.is_empty()).ok_or_else(invalid)?;
        }
    }
    Ok(items)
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
    let items = read(value, ty)?.iter().map(item).collect::<Result<Vec<_>>>()?;
    Ok(match ty.shape {
        Shape::Vector => items.join(" "),
        _ => format!("{{{}}}", items.join(",")),
    })
}
