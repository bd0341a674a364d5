//! `json`, which keeps its text, and `jsonb`, which has one text for each value.

use crate::numeric::Numeric;
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Type, Value, Zone, array, state, text};
use serde::de::{Deserializer, MapAccess, Visitor};
use serde_json::value::RawValue;
use std::cmp::Ordering;
use std::fmt::{self, Display};

/// LIMIT: the depth of a `jsonb`, which bounds all recursion over it.
const DEPTH_MAX: usize = 100;

/// The outermost level of a JSON text. Its members are still text.
pub(crate) enum Level<'a> {
    Scalar(&'a str),
    Array(Vec<&'a str>),
    Object(Vec<(String, &'a str)>),
}

fn invalid(error: impl Display) -> Error {
    let message = format_args!("invalid input syntax for type json: {error}");
    Error::new(state::INVALID_TEXT_REPRESENTATION, message)
}

struct Members;

impl<'a> Visitor<'a> for Members {
    type Value = Vec<(String, &'a str)>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(self, mut map: A) -> std::result::Result<Self::Value, A::Error> {
        let mut members = Vec::new();
        while let Some((key, value)) = map.next_entry::<String, &RawValue>()? {
            members.push((key, value.get()));
        }
        Ok(members)
    }
}

impl<'a> Level<'a> {
    pub fn parse(text: &'a str) -> Result<Level<'a>> {
        let level = match text.trim_ascii_start().as_bytes().first() {
            Some(b'[') => serde_json::from_str::<Vec<&RawValue>>(text)
                .map(|items| Level::Array(items.into_iter().map(RawValue::get).collect())),
            Some(b'{') => {
                let mut reader = serde_json::Deserializer::from_str(text);
                let members = reader.deserialize_map(Members);
                members.and_then(|members| reader.end().map(|()| Level::Object(members)))
            }
            _ => serde_json::from_str::<&RawValue>(text).map(|value| Level::Scalar(value.get())),
        };
        level.map_err(invalid)
    }
}

/// The content of a string, nothing for `null`, and the text of any other value.
pub(crate) fn unquoted(json: &str) -> Result<Option<String>> {
    match json.trim_ascii() {
        "null" => Ok(None),
        string if string.starts_with('"') => match serde_json::from_str::<String>(string).map_err(invalid)? {
            content if content.contains('\0') => Err(invalid("\\u0000 cannot be converted to text")),
            content => Ok(Some(content)),
        },
        other => Ok(Some(other.to_owned())),
    }
}

pub(crate) fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Converts a value as `to_json` does.
pub(crate) fn of_value(value: Raw<'_>, ty: Type, zone: &Zone) -> Result<String> {
    let text = || text::output(value, ty, zone);
    Ok(match ty.scalar() {
        _ if value == Raw::Null => "null".to_owned(),
        None => {
            let elements = array::read(value, ty)?;
            let items = elements
                .iter()
                .map(|element| of_value(raw::raw(element), ty.element(), zone));
            format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(","))
        }
        Some(Base::Bool) => raw::boolean(value)?.to_string(),
        Some(Base::Json | Base::Jsonb) => text()?.into_owned(),
        Some(base) if base.is_number() && !text()?.ends_with("Infinity") => text()?.into_owned(),
        Some(base @ (Base::Timestamp | Base::Timestamptz)) => {
            let text = text()?.replacen(' ', "T", 1);
            let lacks_minutes = base == Base::Timestamptz && text[text.len() - 3..].starts_with(['+', '-']);
            format!("\"{text}{}\"", if lacks_minutes { ":00" } else { "" })
        }
        Some(_) => quoted(&text()?),
    })
}

/// A `jsonb`. The order of the variants is PostgreSQL's.
#[derive(Clone, Debug)]
pub(crate) enum Jsonb {
    Null,
    String(String),
    Number(Numeric),
    Bool(bool),
    Array(Vec<Jsonb>),
    /// INVARIANT: the keys are distinct, and sorted by their length and then by their bytes.
    Object(Vec<(String, Jsonb)>),
}

impl Jsonb {
    pub fn parse(text: &str) -> Result<Jsonb> {
        Jsonb::nested(text, 0)
    }

    fn nested(text: &str, depth: usize) -> Result<Jsonb> {
        if depth > DEPTH_MAX {
            let message = format_args!("a jsonb value is nested more than {DEPTH_MAX} deep");
            return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let nested = |text: &str| Jsonb::nested(text, depth + 1);
        Ok(match Level::parse(text)? {
            Level::Scalar("null") => Jsonb::Null,
            Level::Scalar(word @ ("true" | "false")) => Jsonb::Bool(word == "true"),
            Level::Scalar(string) if string.starts_with('"') => {
                Jsonb::String(unquoted(string)?.unwrap_or_default())
            }
            Level::Scalar(number) => Jsonb::Number(Numeric::parse(number)?),
            Level::Array(items) => Jsonb::Array(items.into_iter().map(nested).collect::<Result<_>>()?),
            Level::Object(members) => {
                let members = members.into_iter().map(|(key, value)| Ok((key, nested(value)?)));
                Jsonb::object(members.collect::<Result<_>>()?)
            }
        })
    }

    /// Of equal keys the last one counts.
    pub fn object(mut members: Vec<(String, Jsonb)>) -> Jsonb {
        members.reverse();
        members.sort_by(|(a, _), (b, _)| (a.len(), a).cmp(&(b.len(), b)));
        members.dedup_by(|(a, _), (b, _)| a == b);
        Jsonb::Object(members)
    }

    fn rank(&self) -> (u8, usize) {
        match self {
            Jsonb::Null => (1, 0),
            Jsonb::String(_) => (2, 0),
            Jsonb::Number(_) => (3, 0),
            Jsonb::Bool(value) => (4, usize::from(*value)),
            Jsonb::Array(items) => (5, items.len()),
            Jsonb::Object(members) => (6, members.len()),
        }
    }

    /// The order of two whole values, in which an empty array comes first.
    pub fn compare(&self, other: &Jsonb) -> Ordering {
        let is_filled = |value: &Jsonb| value.rank() != (5, 0);
        is_filled(self)
            .cmp(&is_filled(other))
            .then_with(|| self.compare_nested(other))
    }

    fn compare_nested(&self, other: &Jsonb) -> Ordering {
        let first = |orders: &mut dyn Iterator<Item = Ordering>| orders.fold(Ordering::Equal, Ordering::then);
        self.rank().cmp(&other.rank()).then_with(|| match (self, other) {
            (Jsonb::String(a), Jsonb::String(b)) => a.cmp(b),
            (Jsonb::Number(a), Jsonb::Number(b)) => a.compare(b),
            (Jsonb::Array(a), Jsonb::Array(b)) => {
                first(&mut a.iter().zip(b).map(|(a, b)| a.compare_nested(b)))
            }
            (Jsonb::Object(a), Jsonb::Object(b)) => first(
                &mut a
                    .iter()
                    .zip(b)
                    .map(|(a, b)| a.0.cmp(&b.0).then_with(|| a.1.compare_nested(&b.1))),
            ),
            _ => Ordering::Equal,
        })
    }

    /// The operator `@>` below the outermost level.
    pub fn contains(&self, other: &Jsonb) -> bool {
        match (self, other) {
            (Jsonb::Array(own), Jsonb::Array(items)) => {
                items.iter().all(|item| own.iter().any(|it| it.contains(item)))
            }
            (Jsonb::Object(own), Jsonb::Object(members)) => members
                .iter()
                .all(|(key, value)| own.iter().any(|it| it.0 == *key && it.1.contains(value))),
            _ => self.compare_nested(other).is_eq(),
        }
    }
}

impl Display for Jsonb {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let comma = |index: usize| if index == 0 { "" } else { ", " };
        match self {
            Jsonb::Null => f.write_str("null"),
            Jsonb::String(string) => f.write_str(&quoted(string)),
            Jsonb::Number(number) => write!(f, "{number}"),
            Jsonb::Bool(value) => write!(f, "{value}"),
            Jsonb::Array(items) => {
                f.write_str("[")?;
                for (index, item) in items.iter().enumerate() {
                    write!(f, "{}{item}", comma(index))?;
                }
                f.write_str("]")
            }
            Jsonb::Object(members) => {
                f.write_str("{")?;
                for (index, (key, value)) in members.iter().enumerate() {
                    write!(f, "{}{}: {value}", comma(index), quoted(key))?;
                }
                f.write_str("}")
            }
        }
    }
}

impl IntoValue for Jsonb {
    fn into_value(self) -> Result<Value> {
        Ok(Value::Text(self.to_string()))
    }
}
