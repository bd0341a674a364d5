//! What is known of a value before a query runs.

use orion_graph::Value;

/// The types that a value can have, apart from null. The upper half has those of a list's elements.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Type(u32);

const NAMES: [&str; 10] = [
    "a boolean",
    "an integer",
    "a float",
    "a string",
    "a list",
    "a map",
    "a node",
    "a relationship",
    "a path",
    "a temporal value",
];

#[allow(missing_docs, reason = "each constant names its types")]
impl Type {
    pub const BOOLEAN: Type = Type(1);
    pub const INTEGER: Type = Type(1 << 1);
    pub const FLOAT: Type = Type(1 << 2);
    pub const STRING: Type = Type(1 << 3);
    pub const LIST: Type = Type::ANY.list();
    pub const MAP: Type = Type(1 << 5);
    pub const NODE: Type = Type(1 << 6);
    pub const EDGE: Type = Type(1 << 7);
    pub const PATH: Type = Type(1 << 8);
    pub const TEMPORAL: Type = Type(1 << 9);
    pub const ANY: Type = Type(0x03ff_03ff);
    pub const NUMBER: Type = Type::INTEGER.or(Type::FLOAT);
    pub const ENTITY: Type = Type::NODE.or(Type::EDGE);
    pub const KEYED: Type = Type::ENTITY.or(Type::MAP);
}

impl Type {
    /// The types of both.
    pub const fn or(self, other: Type) -> Type {
        Type(self.0 | other.0)
    }

    pub(crate) const fn without(self, other: Type) -> Type {
        Type(self.0 & !other.0)
    }

    pub(crate) const fn list(self) -> Type {
        Type(self.0 << 16 | 1 << 4)
    }

    /// The type of the elements, if it is certain to be a list.
    pub(crate) fn element(self) -> Type {
        if self.0 as u16 == 1 << 4 {
            Type(self.0 >> 16 | Type::ANY.0 << 16)
        } else {
            Type::ANY
        }
    }

    /// Whether a value can have both types.
    pub(crate) fn meets(self, other: Type) -> bool {
        (self.0 & other.0) as u16 != 0
    }

    pub(crate) fn has(self, value: &Value) -> bool {
        self.meets(match value {
            Value::Null => Type::ANY,
            Value::Boolean(_) => Type::BOOLEAN,
            Value::Integer(_) => Type::INTEGER,
            Value::Float(_) => Type::FLOAT,
            Value::String(_) => Type::STRING,
            Value::List(_) | Value::Bytes(_) => Type::LIST,
            Value::Map(_) => Type::MAP,
            Value::Node(_) => Type::NODE,
            Value::Edge(_) => Type::EDGE,
            Value::Path(_) => Type::PATH,
            Value::Moment(_) | Value::Duration(_) => Type::TEMPORAL,
        })
    }
}

impl std::fmt::Display for Type {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let names = NAMES.iter().zip(0..).filter(|(_, bit)| self.0 >> bit & 1 == 1);
        f.write_str(&Vec::from_iter(names.map(|(name, _)| *name)).join(" or "))
    }
}
