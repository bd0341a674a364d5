//! The [`Value`]s of a query. All are cheap to clone.

mod duration;
pub(crate) mod json;
mod moment;
mod order;

pub use duration::Duration;
pub use moment::{Form, Moment, Zone};
pub use order::Key;

use std::collections::BTreeMap;
use std::sync::Arc;

/// A text, such as a label or a key.
pub type Name = Arc<str>;

/// The entries of a map, or the properties of a node or an edge.
pub type Properties = BTreeMap<Name, Value>;

/// A value.
#[derive(Clone, Debug, Default)]
#[allow(missing_docs, reason = "each variant names its type")]
pub enum Value {
    #[default]
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    String(Name),
    Bytes(Arc<[u8]>),
    List(Arc<Nested<Vec<Value>>>),
    Map(Arc<Nested<Properties>>),
    /// Its labels and properties are read when they are needed.
    Node(i64),
    Edge(Arc<Edge>),
    Path(Arc<Path>),
    Moment(Arc<Moment>),
    Duration(Arc<Duration>),
}

/// The content of a list or a map, with its measures.
#[derive(Debug)]
pub struct Nested<T> {
    content: T,
    weight: usize,
    depth: usize,
}

impl<T> std::ops::Deref for Nested<T> {
    type Target = T;

    fn deref(&self) -> &T {
        &self.content
    }
}

/// The parts of an edge that never change.
#[derive(Clone, Debug)]
pub struct Edge {
    /// Its id.
    pub id: i64,
    /// The node at which it starts.
    pub source: i64,
    /// The node at which it ends.
    pub target: i64,
    /// Its type.
    pub label: Name,
}

impl Edge {
    /// The end that is not `node`, or `node` for a loop.
    pub fn other(&self, node: i64) -> i64 {
        if self.source == node {
            self.target
        } else {
            self.source
        }
    }
}

/// A node, and the edges that lead on from it in either direction.
#[derive(Clone, Debug)]
pub struct Path {
    /// The first node.
    pub start: i64,
    /// The edges.
    pub edges: Vec<Arc<Edge>>,
}

impl Path {
    /// Its nodes, including the first.
    pub fn nodes(&self) -> impl Iterator<Item = i64> {
        let rest = self.edges.iter().scan(self.start, |node, edge| {
            *node = edge.other(*node);
            Some(*node)
        });
        std::iter::once(self.start).chain(rest)
    }
}

impl Value {
    /// The deepest nesting of lists and maps.
    pub const DEPTH_MAX: usize = 64;

    /// The largest [`Value::weight`].
    pub const WEIGHT_MAX: usize = 50_000_000;

    /// The number of its elements at all levels. 64 bytes of text count as one.
    pub fn weight(&self) -> usize {
        match self {
            Value::String(text) => 1 + text.len() / 64,
            Value::Bytes(bytes) => 1 + bytes.len() / 64,
            Value::List(list) => list.weight,
            Value::Map(map) => map.weight,
            Value::Path(path) => 1 + path.edges.len(),
            _ => 1,
        }
    }

    pub(crate) fn depth(&self) -> usize {
        match self {
            Value::List(list) => list.depth,
            Value::Map(map) => map.depth,
            _ => 0,
        }
    }

    /// Whether it is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Value::Null)
    }

    /// Its value as a float, if it is a number.
    pub fn as_float(&self) -> Option<f64> {
        match *self {
            Value::Integer(integer) => Some(integer as f64),
            Value::Float(float) => Some(float),
            _ => None,
        }
    }

    /// Its text, if it is a string.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Value::String(text) => Some(text),
            _ => None,
        }
    }

    /// The name of its type, for messages.
    pub fn type_name(&self) -> &'static str {
        match self {
            Value::Null => "null",
            Value::Boolean(_) => "a boolean",
            Value::Integer(_) => "an integer",
            Value::Float(_) => "a float",
            Value::String(_) => "a string",
            Value::Bytes(_) => "a byte array",
            Value::List(_) => "a list",
            Value::Map(_) => "a map",
            Value::Node(_) => "a node",
            Value::Edge(_) => "a relationship",
            Value::Path(_) => "a path",
            Value::Moment(_) => "a date or a time",
            Value::Duration(_) => "a duration",
        }
    }

    /// The error for a value that is not what was `expected`.
    pub fn mismatch<T>(&self, expected: &str) -> crate::Result<T> {
        crate::Kind::Type.fail(format!(
            "expected {expected}, but the value is {}",
            self.type_name()
        ))
    }

    /// The elements over which a loop runs. Null has none, and another value is its own only element.
    pub fn elements(&self) -> &[Value] {
        match self {
            Value::List(list) => list,
            Value::Null => &[],
            other => std::slice::from_ref(other),
        }
    }

    /// Its truth, where null is unknown.
    pub fn truth(&self) -> crate::Result<Option<bool>> {
        match *self {
            Value::Boolean(truth) => Ok(Some(truth)),
            Value::Null => Ok(None),
            _ => self.mismatch("a boolean"),
        }
    }
}

fn measure<'a>(values: impl Iterator<Item = &'a Value>) -> (usize, usize) {
    values.fold((1, 1), |(weight, depth), value| {
        (
            weight.saturating_add(value.weight()),
            depth.max(value.depth() + 1),
        )
    })
}

impl From<Vec<Value>> for Value {
    fn from(content: Vec<Value>) -> Value {
        let (weight, depth) = measure(content.iter());
        Value::List(Arc::new(Nested {
            content,
            weight,
            depth,
        }))
    }
}

impl From<Properties> for Value {
    fn from(content: Properties) -> Value {
        let (weight, depth) = measure(content.values());
        Value::Map(Arc::new(Nested {
            content,
            weight,
            depth,
        }))
    }
}

impl<T: Into<Value>> FromIterator<T> for Value {
    fn from_iter<I: IntoIterator<Item = T>>(items: I) -> Value {
        Vec::from_iter(items.into_iter().map(Into::into)).into()
    }
}

impl<T: Into<Value>> From<Option<T>> for Value {
    fn from(value: Option<T>) -> Value {
        value.map_or(Value::Null, Into::into)
    }
}

macro_rules! conversions {
    ($($from:ty => $variant:ident,)*) => {$(
        impl From<$from> for Value {
            fn from(value: $from) -> Value {
                Value::$variant(value.into())
            }
        }
    )*};
}

conversions! {
    bool => Boolean,
    i64 => Integer,
    f64 => Float,
    &str => String,
    String => String,
    Name => String,
    Arc<Edge> => Edge,
    Path => Path,
    Moment => Moment,
    Duration => Duration,
}

/// A map of these entries.
pub fn map<'a>(entries: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    Properties::from_iter(entries.into_iter().map(|(key, value)| (key.into(), value))).into()
}
