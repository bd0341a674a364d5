//! The [`Type`]s of CQL. A value is the bytes that the protocol has for it. Most types also have an empty
//! value.

mod json;
mod numbers;
mod order;
mod text;
pub(crate) mod times;

pub(crate) use json::{from_json, json_parts, to_json};
pub(crate) use numbers::{Decimal, integer};
pub(crate) use order::{escape, token};

use crate::error::invalid;
use crate::wire::{Put, Reader};
use orion_graph::Result;
use serde::{Deserialize, Serialize};
use std::fmt;

/// LIMIT: the elements of a collection, because each change reads and writes all of them.
pub(crate) const ELEMENTS_MAX: usize = 65_535;

/// LIMIT: the size of a `varint` or a `decimal`, whose digits take quadratic time.
const NUMBER_BYTES_MAX: usize = 2048;

/// A type. It is part of a table's stored definition. A collection within another type is frozen.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Type {
    Ascii,
    Bigint,
    Blob,
    Boolean,
    Counter,
    Date,
    Decimal,
    Double,
    Duration,
    Float,
    Inet,
    Int,
    Smallint,
    Text,
    Time,
    Timestamp,
    Timeuuid,
    Tinyint,
    Uuid,
    Varint,
    List(Box<Type>),
    Set(Box<Type>),
    Map(Box<[Type; 2]>),
    Tuple(Vec<Type>),
}

/// The name, the id in the protocol, and the size unless it varies.
static SIMPLE: [(Type, &str, u16, usize); 21] = [
    (Type::Ascii, "ascii", 0x01, 0),
    (Type::Bigint, "bigint", 0x02, 8),
    (Type::Blob, "blob", 0x03, 0),
    (Type::Boolean, "boolean", 0x04, 1),
    (Type::Counter, "counter", 0x05, 8),
    (Type::Date, "date", 0x11, 4),
    (Type::Decimal, "decimal", 0x06, 0),
    (Type::Double, "double", 0x07, 8),
    (Type::Duration, "duration", 0x00, 0),
    (Type::Float, "float", 0x08, 4),
    (Type::Inet, "inet", 0x10, 0),
    (Type::Int, "int", 0x09, 4),
    (Type::Smallint, "smallint", 0x13, 2),
    (Type::Text, "text", 0x0d, 0),
    (Type::Text, "varchar", 0x0d, 0),
    (Type::Time, "time", 0x12, 8),
    (Type::Timestamp, "timestamp", 0x0b, 8),
    (Type::Timeuuid, "timeuuid", 0x0f, 16),
    (Type::Tinyint, "tinyint", 0x14, 1),
    (Type::Uuid, "uuid", 0x0c, 16),
    (Type::Varint, "varint", 0x0e, 0),
];

impl Type {
    pub fn named(name: &str) -> Option<Type> {
        SIMPLE
            .iter()
            .find(|entry| entry.1 == name)
            .map(|entry| entry.0.clone())
    }

    fn entry(&self) -> Option<&'static (Type, &'static str, u16, usize)> {
        SIMPLE.iter().find(|entry| entry.0 == *self)
    }

    /// The size of a value that is not empty, or 0 if it varies.
    pub fn size(&self) -> usize {
        self.entry().map_or(0, |entry| entry.3)
    }

    pub fn is_collection(&self) -> bool {
        matches!(self, Type::List(_) | Type::Set(_) | Type::Map(_))
    }

    pub fn is_integer(&self) -> bool {
        matches!(
            self,
            Type::Tinyint | Type::Smallint | Type::Int | Type::Bigint | Type::Counter
        )
    }

    /// The types of its parts. Those of a collection repeat.
    pub fn parts(&self) -> &[Type] {
        match self {
            Type::List(element) | Type::Set(element) => std::slice::from_ref(element),
            Type::Map(pair) => &pair[..],
            Type::Tuple(all) => all,
            _ => &[],
        }
    }

    pub fn contains(&self, other: &Type) -> bool {
        self == other || self.parts().iter().any(|part| part.contains(other))
    }

    /// Whether a value of this type is one of `other` too.
    pub fn fits(&self, other: &Type) -> bool {
        use Type::{Ascii, Bigint, Blob, Counter, Int, Text, Timestamp, Timeuuid, Uuid, Varint};
        self == other
            || matches!(
                (self, other),
                (_, Blob)
                    | (Timeuuid, Uuid)
                    | (Ascii, Text)
                    | (Timestamp, Bigint)
                    | (Bigint, Timestamp | Counter)
                    | (Int | Bigint, Varint)
            )
    }

    pub fn put(&self, body: &mut Vec<u8>) {
        body.short(match self {
            Type::List(_) => 0x20,
            Type::Map(_) => 0x21,
            Type::Set(_) => 0x22,
            _ => self.entry().map_or(0x31, |entry| entry.2),
        });
        match self {
            Type::Duration => body.string("org.apache.cassandra.db.marshal.DurationType"),
            Type::Tuple(all) => body.short(all.len() as u16),
            _ => {}
        }
        self.parts().iter().for_each(|part| part.put(body));
    }

    pub fn encoded(&self) -> Vec<u8> {
        let mut body = Vec::new();
        self.put(&mut body);
        body
    }

    /// The parts of a valid collection or tuple. Those of a map are its keys and values in turn.
    pub fn split<'a>(&'a self, value: &'a [u8]) -> impl Iterator<Item = (&'a Type, Option<&'a [u8]>)> {
        let mut reader = Reader(
            value
                .get(if self.is_collection() { 4 } else { 0 }..)
                .unwrap_or_default(),
        );
        self.parts()
            .iter()
            .cycle()
            .map_while(move |part| Some((part, reader.bytes().ok()?)))
    }

    /// The value with these parts, which must be in order.
    pub fn join<B: AsRef<[u8]>>(&self, parts: &[Option<B>]) -> Vec<u8> {
        let mut value = Vec::new();
        if self.is_collection() {
            value.int((parts.len() / self.parts().len()) as i32);
        }
        parts
            .iter()
            .for_each(|part| value.bytes(part.as_ref().map(B::as_ref)));
        value
    }

    /// The same for valid parts in any order. Of a map's equal keys, the last has the value.
    pub fn collect(&self, parts: Vec<Option<Vec<u8>>>) -> Result<Vec<u8>> {
        if self.is_collection() && (parts.contains(&None) || parts.len() > ELEMENTS_MAX * self.parts().len())
        {
            return invalid(format!(
                "a collection cannot hold null, and may have at most {ELEMENTS_MAX} elements"
            ));
        }
        let (Type::Set(_) | Type::Map(_), [key, ..]) = (self, self.parts()) else {
            return Ok(self.join(&parts));
        };
        let entries = parts
            .chunks(self.parts().len())
            .map(|entry| (key.key(entry[0].as_deref().unwrap_or_default()), entry));
        let sorted = std::collections::BTreeMap::from_iter(entries);
        Ok(self.join(&Vec::from_iter(
            sorted.values().flat_map(|entry| entry.iter().map(Option::as_ref)),
        )))
    }

    /// Checks a client's value, and puts its sets and maps in order.
    pub fn check(&self, value: &[u8]) -> Result<Vec<u8>> {
        let is_valid = match self {
            Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Tuple(_) => return self.check_parts(value),
            Type::Smallint | Type::Tinyint | Type::Date => value.len() == self.size(),
            Type::Time => value.len() == 8 && (0..times::DAY_NANOS).contains(&integer(value)),
            Type::Duration => times::duration_parts(value).is_some(),
            _ if value.is_empty() => true,
            Type::Ascii => value.is_ascii(),
            Type::Text => str::from_utf8(value).is_ok(),
            Type::Blob => true,
            Type::Inet => matches!(value.len(), 4 | 16),
            Type::Varint => value.len() <= NUMBER_BYTES_MAX,
            Type::Decimal => (5..=NUMBER_BYTES_MAX).contains(&value.len()),
            Type::Timeuuid => value.len() == 16 && value[6] >> 4 == 1,
            _ => value.len() == self.size(),
        };
        if is_valid {
            Ok(value.to_vec())
        } else {
            invalid(format!("the {} bytes are not a valid {self}", value.len()))
        }
    }

    fn check_parts(&self, value: &[u8]) -> Result<Vec<u8>> {
        let count = if self.is_collection() {
            Reader(value).int().unwrap_or(-1) as usize
        } else {
            1
        };
        let expected = count.saturating_mul(self.parts().len());
        let parts = self.split(value).take(expected.min(2 * ELEMENTS_MAX + 2));
        let parts = parts
            .map(|(part, bytes)| bytes.map(|bytes| part.check(bytes)).transpose())
            .collect::<Result<Vec<_>>>()?;
        let length = self
            .split(value)
            .take(parts.len())
            .map(|(_, bytes)| 4 + bytes.map_or(0, <[u8]>::len))
            .sum::<usize>();
        match self.is_collection() {
            true if parts.len() > 2 * ELEMENTS_MAX
                || (parts.len() == expected && length + 4 == value.len()) =>
            {
                self.collect(parts)
            }
            false if length == value.len() => self.collect(parts),
            _ => invalid(format!("the {} bytes are not a valid {self}", value.len())),
        }
    }

    /// Its name within another type, or in a frozen column.
    pub fn frozen(&self) -> String {
        if self.parts().is_empty() {
            self.to_string()
        } else {
            format!("frozen<{self}>")
        }
    }
}

impl fmt::Display for Type {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = match self {
            Type::List(_) => "list",
            Type::Set(_) => "set",
            Type::Map(_) => "map",
            Type::Tuple(_) => "tuple",
            _ => return f.write_str(self.entry().map_or("", |entry| entry.1)),
        };
        write!(
            f,
            "{name}<{}>",
            Vec::from_iter(self.parts().iter().map(Type::frozen)).join(", ")
        )
    }
}
