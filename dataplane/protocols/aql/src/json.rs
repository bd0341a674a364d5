//! Reads and writes values as JSON.

use crate::error::{INVALID_JSON, fail};
use crate::value::number;
use orion_graph::value::Properties;
use orion_graph::{Context, Name, Result, Value};
use serde::de::{self, Deserialize, Deserializer, MapAccess, SeqAccess};
use serde::ser::{Serialize, Serializer};

/// About the memory of an element or an attribute, without its text.
const PART_BYTES: usize = 96;

/// Reads a value after checking that the query has the memory for it.
pub(crate) fn read(json: &[u8], context: &mut Context<'_>) -> Result<Value> {
    context.reserve(
        json.len()
            + PART_BYTES
                * json
                    .iter()
                    .filter(|byte| matches!(byte, b',' | b'[' | b'{'))
                    .count(),
    )?;
    match serde_json::from_slice(json) {
        Ok(Read(value)) => context.admit(value),
        Err(cause) => fail(INVALID_JSON, format!("invalid JSON: {cause}")),
    }
}

pub(crate) fn write(value: &Value) -> String {
    serde_json::to_string(&Written(value)).unwrap_or_default()
}

/// Writes a value after checking that the query has the memory for it. Its parts may be shared many times.
pub(crate) fn write_within(value: &Value, context: &mut Context<'_>) -> Result<String> {
    context.reserve(size(value)).map(|()| write(value))
}

/// About the bytes of its JSON.
pub(crate) fn size(value: &Value) -> usize {
    match value {
        Value::String(text) => 2 + text.len(),
        Value::List(list) => 2 + list.iter().map(size).sum::<usize>(),
        Value::Map(map) => {
            2 + map
                .iter()
                .map(|(key, value)| 3 + key.len() + size(value))
                .sum::<usize>()
        }
        _ => 8,
    }
}

struct Written<'a>(&'a Value);

impl Serialize for Written<'_> {
    fn serialize<S: Serializer>(&self, out: S) -> std::result::Result<S::Ok, S::Error> {
        match self.0 {
            &Value::Boolean(truth) => out.serialize_bool(truth),
            &Value::Integer(integer) => out.serialize_i64(integer),
            &Value::Float(float) => out.serialize_f64(float),
            Value::String(text) => out.serialize_str(text),
            Value::List(list) => out.collect_seq(list.iter().map(Written)),
            Value::Map(map) => out.collect_map(map.iter().map(|(key, value)| (&**key, Written(value)))),
            _ => out.serialize_unit(),
        }
    }
}

struct Read(Value);

impl<'de> Deserialize<'de> for Read {
    fn deserialize<D: Deserializer<'de>>(input: D) -> std::result::Result<Read, D::Error> {
        input.deserialize_any(Any).map(Read)
    }
}

struct Any;

type Visited<E> = std::result::Result<Value, E>;

impl<'de> de::Visitor<'de> for Any {
    type Value = Value;

    fn expecting(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Visited<E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, truth: bool) -> Visited<E> {
        Ok(truth.into())
    }

    fn visit_i64<E>(self, integer: i64) -> Visited<E> {
        Ok(integer.into())
    }

    fn visit_u64<E: de::Error>(self, integer: u64) -> Visited<E> {
        i64::try_from(integer)
            .map(Value::Integer)
            .map_err(|_| E::custom("Orion's integers end at 2^63 - 1"))
    }

    fn visit_f64<E>(self, float: f64) -> Visited<E> {
        Ok(number(float))
    }

    fn visit_str<E>(self, text: &str) -> Visited<E> {
        Ok(text.into())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        std::iter::from_fn(|| access.next_element().transpose())
            .map(|item| item.map(|Read(value)| value))
            .collect()
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Visited<A::Error> {
        let mut map = Properties::new();
        while let Some((key, Read(value))) = access.next_entry::<Name, Read>()? {
            map.insert(key, value);
        }
        Ok(map.into())
    }
}
