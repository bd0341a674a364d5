//! Properties as JSON, which is a stored format.
//!
//! A float always has a point or an exponent. A value that JSON lacks is an object with one key, which names
//! its type: `$float`, `$bytes`, `$duration`, or `$` and the name of a [`Form`]. No property is a map, so
//! these cannot be mistaken.

use super::{Duration, Form, Moment, Name, Properties, Value};
use crate::{Kind, Result};
use data_encoding::BASE64;
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess};
use serde::ser::{Serialize, Serializer};
use std::mem::discriminant;

/// Fails unless a property may have this value. Returns it as it will be read back.
pub(crate) fn storable(value: Value) -> Result<Value> {
    let is_simple = |value: &Value| {
        !matches!(
            value,
            Value::Null | Value::List(_) | Value::Map(_) | Value::Node(_) | Value::Edge(_) | Value::Path(_)
        )
    };
    let form = |value: &Value| match value {
        Value::Moment(moment) => Some(moment.form()),
        _ => None,
    };
    let items = value.elements();
    if let Some(item) = items.iter().find(|item| !is_simple(item)) {
        let name = item.type_name();
        return Kind::Type.fail(format!(
            "a property must be a simple value or a list of such values, and cannot hold {name}"
        ));
    }
    let is_uniform = items
        .windows(2)
        .all(|pair| discriminant(&pair[0]) == discriminant(&pair[1]) && form(&pair[0]) == form(&pair[1]));
    if is_uniform {
        return Ok(value);
    }
    let floats = items.iter().map(Value::as_float).collect::<Option<Value>>();
    floats.ok_or_else(|| Kind::Type.error("the elements of a list in a property must all have the same type"))
}

pub(crate) fn encode(properties: &Properties) -> String {
    let mut text = Vec::with_capacity(64);
    let entries = properties.iter().map(|(key, value)| (&**key, Stored(value)));
    // Writing to memory cannot fail.
    let _ = serde_json::Serializer::new(&mut text).collect_map(entries);
    String::from_utf8(text).unwrap_or_default()
}

pub(crate) fn decode(text: &str) -> serde_json::Result<Properties> {
    serde_json::Deserializer::from_str(text).deserialize_map(Entries)
}

struct Stored<'a>(&'a Value);

impl Serialize for Stored<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        let (tag, text) = match self.0 {
            &Value::Boolean(truth) => return out.serialize_bool(truth),
            &Value::Integer(integer) => return out.serialize_i64(integer),
            &Value::Float(float) if float.is_finite() => return out.serialize_f64(float),
            Value::String(text) => return out.serialize_str(text),
            Value::List(list) => return out.collect_seq(list.iter().map(Stored)),
            Value::Map(map) => {
                return out.collect_map(map.iter().map(|(key, value)| (&**key, Stored(value))));
            }
            Value::Float(float) => ("float", float.to_string()),
            Value::Bytes(bytes) => ("bytes", BASE64.encode(bytes)),
            Value::Moment(moment) => (moment.form().name(), moment.to_string()),
            Value::Duration(duration) => ("duration", duration.to_string()),
            Value::Null | Value::Node(_) | Value::Edge(_) | Value::Path(_) => return out.serialize_unit(),
        };
        out.collect_map([(format!("${tag}"), text)])
    }
}

fn tagged(map: &Properties) -> Option<Value> {
    let (key, value) = map.first_key_value().filter(|_| map.len() == 1)?;
    let text = value.as_str()?;
    Some(match key.strip_prefix('$')? {
        "float" => Value::Float(text.parse().ok()?),
        "bytes" => Value::Bytes(BASE64.decode(text.as_bytes()).ok()?.into()),
        "duration" => Duration::parse(text).ok()?.into(),
        name => Moment::parse(Form::named(name)?, text).ok()?.into(),
    })
}

/// Reads an object, and leaves out its nulls.
struct Entries;

impl<'de> de::Visitor<'de> for Entries {
    type Value = Properties;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> std::result::Result<Properties, A::Error> {
        let mut map = Properties::new();
        while let Some((key, Read(value))) = access.next_entry::<Name, Read>()? {
            map.extend((!value.is_null()).then_some((key, value)));
        }
        Ok(map)
    }
}

struct Read(Value);

impl<'de> Deserialize<'de> for Read {
    fn deserialize<D: Deserializer<'de>>(input: D) -> std::result::Result<Read, D::Error> {
        input.deserialize_any(Any).map(Read)
    }
}

struct Any;

macro_rules! visits {
    ($($name:ident($type:ty) => $convert:expr,)*) => {$(
        fn $name<E: de::Error>(self, value: $type) -> std::result::Result<Value, E> {
            Ok($convert(value))
        }
    )*};
}

impl<'de> de::Visitor<'de> for Any {
    type Value = Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a value")
    }

    visits! {
        visit_bool(bool) => Value::Boolean,
        visit_i64(i64) => Value::Integer,
        visit_u64(u64) => |number| i64::try_from(number).map_or(Value::Float(number as f64), Value::Integer),
        visit_f64(f64) => Value::Float,
        visit_str(&str) => Value::from,
    }

    fn visit_unit<E: de::Error>(self) -> std::result::Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> std::result::Result<Value, A::Error> {
        std::iter::from_fn(|| access.next_element().transpose())
            .map(|item| item.map(|Read(value)| value))
            .collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, access: A) -> std::result::Result<Value, A::Error> {
        Entries
            .visit_map(access)
            .map(|map| tagged(&map).unwrap_or_else(|| map.into()))
    }
}
