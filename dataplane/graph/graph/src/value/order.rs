//! The three ways to compare values: equality and comparison, which can be unknown, and a total order.

use super::{Form, Path, Value};
use std::cmp::Ordering;
use std::hash::{Hash, Hasher};

impl Value {
    /// Whether two values are equal. That is unknown if it depends on a null.
    pub fn equals(&self, other: &Value) -> Option<bool> {
        match (self, other) {
            (Value::Null, _) | (_, Value::Null) => None,
            (Value::List(a), Value::List(b)) if a.len() == b.len() => all_equal(a.iter().zip(b.iter())),
            (Value::Map(a), Value::Map(b)) if a.keys().eq(b.keys()) => all_equal(a.values().zip(b.values())),
            (Value::Float(float), _) if float.is_nan() => Some(false),
            _ => Some(self.order(other).is_eq()),
        }
    }

    /// Compares values of one type. The inner `None` is for NaN, which is neither less, equal nor greater.
    pub fn compare(&self, other: &Value) -> Option<Option<Ordering>> {
        match (self, other) {
            (Value::List(a), Value::List(b)) => {
                let mut pairs = a.iter().zip(b.iter()).map(|(a, b)| a.compare(b));
                let first = pairs.find(|order| *order != Some(Some(Ordering::Equal)));
                first.unwrap_or(Some(Some(a.len().cmp(&b.len()))))
            }
            _ if self.rank() != other.rank() => None,
            (Value::Null, _) => None,
            (Value::Float(float), _) | (_, Value::Float(float)) if float.is_nan() => Some(None),
            (Value::Map(_) | Value::Duration(_), _) => self.equals(other)?.then_some(Some(Ordering::Equal)),
            _ => Some(Some(self.order(other))),
        }
    }

    /// The order of a sort, in which null is last. Values that are equal in it form one group.
    pub fn order(&self, other: &Value) -> Ordering {
        match (self, other) {
            (Value::Integer(a), Value::Integer(b)) | (Value::Node(a), Value::Node(b)) => a.cmp(b),
            (Value::Float(a), Value::Float(b)) => {
                a.partial_cmp(b).unwrap_or_else(|| a.is_nan().cmp(&b.is_nan()))
            }
            (&Value::Integer(a), &Value::Float(b)) => mixed(a, b),
            (&Value::Float(a), &Value::Integer(b)) => mixed(b, a).reverse(),
            (Value::Boolean(a), Value::Boolean(b)) => a.cmp(b),
            (Value::String(a), Value::String(b)) => a.cmp(b),
            (Value::Bytes(a), Value::Bytes(b)) => a.cmp(b),
            (Value::List(a), Value::List(b)) => sequences(a.iter(), b.iter()),
            (Value::Map(a), Value::Map(b)) => (a.len().cmp(&b.len()))
                .then_with(|| a.keys().cmp(b.keys()))
                .then_with(|| sequences(a.values(), b.values())),
            (Value::Edge(a), Value::Edge(b)) => a.id.cmp(&b.id),
            (Value::Path(a), Value::Path(b)) => ids(a).cmp(ids(b)),
            (Value::Moment(a), Value::Moment(b)) if a.form() == b.form() => a.key().cmp(&b.key()),
            (Value::Duration(a), Value::Duration(b)) => a.key().cmp(&b.key()),
            _ => self.rank().cmp(&other.rank()),
        }
    }

    fn rank(&self) -> u8 {
        match self {
            Value::Map(_) => 0,
            Value::Node(_) => 1,
            Value::Edge(_) => 2,
            Value::List(_) => 3,
            Value::Bytes(_) => 4,
            Value::Path(_) => 5,
            Value::Moment(moment) => match moment.form() {
                Form::DateTime => 6,
                Form::LocalDateTime => 7,
                Form::Date => 8,
                Form::Time => 9,
                Form::LocalTime => 10,
            },
            Value::Duration(_) => 11,
            Value::String(_) => 12,
            Value::Boolean(_) => 13,
            Value::Integer(_) | Value::Float(_) => 14,
            Value::Null => 15,
        }
    }

    fn feed(&self, hasher: &mut impl Hasher) {
        match self {
            Value::Integer(id) | Value::Node(id) => id.hash(hasher),
            Value::Float(float) if float.fract() == 0.0 => (*float as i64).hash(hasher),
            Value::Float(float) if !float.is_nan() => float.to_bits().hash(hasher),
            Value::String(text) => text.hash(hasher),
            Value::Bytes(bytes) => bytes.hash(hasher),
            Value::Boolean(truth) => truth.hash(hasher),
            Value::List(list) => list.iter().for_each(|item| item.feed(hasher)),
            Value::Map(map) => map.values().for_each(|item| item.feed(hasher)),
            Value::Edge(edge) => edge.id.hash(hasher),
            Value::Path(path) => ids(path).for_each(|id| id.hash(hasher)),
            Value::Moment(moment) => moment.key().hash(hasher),
            Value::Duration(duration) => duration.key().hash(hasher),
            Value::Null | Value::Float(_) => {}
        }
    }
}

fn all_equal<'a>(pairs: impl Iterator<Item = (&'a Value, &'a Value)>) -> Option<bool> {
    let mut outcome = Some(true);
    for (a, b) in pairs {
        match a.equals(b) {
            Some(false) => return Some(false),
            None => outcome = None,
            Some(true) => {}
        }
    }
    outcome
}

/// Compares exactly, although a float cannot hold every integer.
fn mixed(integer: i64, float: f64) -> Ordering {
    match (integer as f64).partial_cmp(&float) {
        Some(Ordering::Equal) => i128::from(integer).cmp(&(float as i128)),
        other => other.unwrap_or(Ordering::Less),
    }
}

fn sequences<'a>(
    a: impl ExactSizeIterator<Item = &'a Value>,
    b: impl ExactSizeIterator<Item = &'a Value>,
) -> Ordering {
    let lengths = a.len().cmp(&b.len());
    a.zip(b)
        .map(|(a, b)| a.order(b))
        .find(|order| order.is_ne())
        .unwrap_or(lengths)
}

fn ids(path: &Path) -> impl Iterator<Item = i64> {
    std::iter::once(path.start).chain(path.edges.iter().map(|edge| edge.id))
}

/// Values as the key of a group, in which null equals null.
#[derive(Clone, Debug)]
pub struct Key(pub Vec<Value>);

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        sequences(self.0.iter(), other.0.iter()).is_eq()
    }
}

impl Eq for Key {}

impl Hash for Key {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        self.0.iter().for_each(|value| value.feed(hasher));
    }
}
