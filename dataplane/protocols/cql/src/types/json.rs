//! Values as JSON, in the form that Cassandra's `toJson` writes.

use super::{ELEMENTS_MAX, Type};
use crate::error::{invalid, unsupported};
use orion_graph::Result;
use serde::de::{Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::value::RawValue;

fn quoted(text: &str) -> String {
    serde_json::to_string(text).unwrap_or_default()
}

impl Type {
    fn is_number(&self) -> bool {
        self.is_integer() || matches!(self, Type::Varint | Type::Decimal | Type::Float | Type::Double)
    }

    fn is_string_in_json(&self) -> bool {
        self.parts().is_empty() && !self.is_number() && *self != Type::Boolean
    }
}

pub(crate) fn to_json(type_: &Type, value: Option<&[u8]>) -> Result<String> {
    let Some(value) = value else {
        return Ok("null".to_owned());
    };
    if type_.parts().is_empty() {
        return Ok(match type_.show(value) {
            None => return unsupported(&format!("JSON for this empty or very large {type_}")),
            Some(text) if type_.is_string_in_json() => quoted(&text),
            Some(text) if text.ends_with(['N', 'y']) => "null".to_owned(),
            Some(text) => text,
        });
    }
    let parts = type_
        .split(value)
        .map(|(part, bytes)| to_json(part, bytes))
        .collect::<Result<Vec<_>>>()?;
    if !matches!(type_, Type::Map(_)) {
        return Ok(format!("[{}]", parts.join(", ")));
    }
    let key = |json: &String| {
        if json.starts_with('"') {
            json.clone()
        } else {
            quoted(json)
        }
    };
    Ok(format!(
        "{{{}}}",
        Vec::from_iter(
            parts
                .as_chunks()
                .0
                .iter()
                .map(|[name, value]| format!("{}: {value}", key(name)))
        )
        .join(", ")
    ))
}

/// The texts of an array's elements, or of an object's keys and values in turn. It stops after too many.
struct Parts;

impl<'de> Visitor<'de> for Parts {
    type Value = Vec<&'de RawValue>;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a collection")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> std::result::Result<Self::Value, A::Error> {
        std::iter::from_fn(|| access.next_element().transpose())
            .take(ELEMENTS_MAX)
            .collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> std::result::Result<Self::Value, A::Error> {
        let entries = std::iter::from_fn(|| access.next_entry().transpose()).take(ELEMENTS_MAX);
        entries
            .map(|entry| entry.map(<[_; 2]>::from))
            .collect::<std::result::Result<Vec<_>, _>>()
            .map(Vec::into_flattened)
    }
}

/// The keys and values of an object, or the elements of an array.
pub(crate) fn json_parts(json: &str, opener: char) -> Result<Vec<&str>> {
    let mut reader = serde_json::Deserializer::from_str(json);
    match reader
        .deserialize_any(Parts)
        .and_then(|parts| reader.end().map(|()| parts))
    {
        Ok(parts) if json.trim_start().starts_with(opener) => {
            Ok(parts.into_iter().map(RawValue::get).collect())
        }
        _ => invalid(format!(
            "the JSON {json:.40} is invalid, is too long, or does not start with {opener}"
        )),
    }
}

pub(crate) fn from_json(type_: &Type, json: &str) -> Result<Option<Vec<u8>>> {
    let json = json.trim();
    let text = json
        .starts_with('"')
        .then(|| serde_json::from_str::<String>(json).ok())
        .flatten();
    if json == "null" {
        return Ok(None);
    }
    if type_.parts().is_empty() {
        let is_bare = || {
            (!type_.is_string_in_json() || *type_ == Type::Timestamp)
                && serde_json::from_str::<&RawValue>(json).is_ok()
        };
        let value = text
            .as_deref()
            .or_else(|| is_bare().then_some(json))
            .and_then(|text| type_.parse(text));
        return value.map_or_else(
            || invalid(format!("the JSON {json:.40} is not a valid {type_}")),
            |value| Ok(Some(value)),
        );
    }
    let is_map = matches!(type_, Type::Map(_));
    let parts = json_parts(text.as_deref().unwrap_or(json), if is_map { '{' } else { '[' })?;
    if !type_.is_collection() && parts.len() != type_.parts().len() {
        return invalid(format!("the JSON {json:.40} is not a valid {type_}"));
    }
    let values = parts
        .into_iter()
        .zip(type_.parts().iter().cycle())
        .map(|(json, part)| from_json(part, json));
    type_.collect(values.collect::<Result<_>>()?).map(Some)
}
