//! The meaning that AQL gives to values: their order, their truth, and the conversions between their types.

use icu_collator::options::CollatorOptions;
use icu_collator::preferences::CollationCaseFirst;
use icu_collator::{Collator, CollatorBorrowed, CollatorPreferences};
use orion_graph::Name;
use orion_graph::Value::{self, Boolean, Float, Integer, List, Map, Null, String};
use orion_graph::value::Properties;
use std::cmp::Ordering;
use std::collections::BTreeSet;
use std::sync::LazyLock;

/// ArangoDB's default: the alphabet of English, with capitals first among equal letters.
static COLLATOR: LazyLock<CollatorBorrowed<'static>> = LazyLock::new(|| {
    let mut preferences = CollatorPreferences::default();
    preferences.case_first = Some(CollationCaseFirst::Upper);
    Collator::try_new(preferences, CollatorOptions::default()).expect("the root collation is compiled in")
});

pub(crate) fn type_name(value: &Value) -> &'static str {
    ["null", "bool", "number", "string", "array", "object"][rank(value)]
}

fn rank(value: &Value) -> usize {
    match value {
        Boolean(_) => 1,
        Integer(_) | Float(_) => 2,
        String(_) => 3,
        List(_) => 4,
        Map(_) => 5,
        _ => 0,
    }
}

/// A missing element or attribute counts as null.
fn compare(a: &Value, b: &Value, strings: fn(&str, &str) -> Ordering) -> Ordering {
    let parts = |(a, b): (Option<&Value>, Option<&Value>)| {
        Some(compare(a.unwrap_or(&Null), b.unwrap_or(&Null), strings)).filter(|order| order.is_ne())
    };
    match (a, b) {
        (String(a), String(b)) => strings(a, b),
        (List(a), List(b)) => (0..a.len().max(b.len()))
            .map(|index| (a.get(index), b.get(index)))
            .find_map(parts)
            .unwrap_or(Ordering::Equal),
        (Map(a), Map(b)) => BTreeSet::from_iter(a.keys().chain(b.keys()))
            .into_iter()
            .map(|key| (a.get(key), b.get(key)))
            .find_map(parts)
            .unwrap_or(Ordering::Equal),
        _ => rank(a).cmp(&rank(b)).then_with(|| a.order(b)),
    }
}

pub(crate) fn order(a: &Value, b: &Value) -> Ordering {
    compare(a, b, |a, b| COLLATOR.compare(a, b).then_with(|| a.cmp(b)))
}

pub(crate) fn equals(a: &Value, b: &Value) -> bool {
    compare(a, b, str::cmp).is_eq()
}

pub(crate) fn truth(value: &Value) -> bool {
    match value {
        Null => false,
        Boolean(truth) => *truth,
        String(text) => !text.is_empty(),
        other => other.as_float() != Some(0.0),
    }
}

pub(crate) fn float(value: &Value) -> f64 {
    match value {
        Boolean(truth) => f64::from(*truth),
        String(text) => text
            .trim()
            .parse()
            .ok()
            .filter(|number: &f64| number.is_finite())
            .unwrap_or(0.0),
        List(list) if list.len() == 1 => float(&list[0]),
        other => other.as_float().unwrap_or(0.0),
    }
}

pub(crate) fn integer(value: &Value) -> i64 {
    if let Integer(integer) = value {
        *integer
    } else {
        float(value) as i64
    }
}

/// A number that is not finite becomes null.
pub(crate) fn number(float: f64) -> Value {
    match float {
        _ if !float.is_finite() => Null,
        _ if float.fract() == 0.0 && float.abs() < 9e18 => Integer(float as i64),
        _ => Float(float),
    }
}

pub(crate) fn text(value: &Value) -> Name {
    match value {
        Null => "".into(),
        String(text) => text.clone(),
        other => crate::json::write(other).into(),
    }
}

/// An attribute of an object, or null.
pub(crate) fn get(value: &Value, key: &str) -> Value {
    if let Map(map) = value {
        map.get(key).cloned().into()
    } else {
        Null
    }
}

/// The attributes of an object, or none.
pub(crate) fn entries(value: &Value) -> Properties {
    if let Map(map) = value {
        Properties::clone(map)
    } else {
        Properties::new()
    }
}

/// An object with more attributes.
pub(crate) fn with<'a>(value: &Value, more: impl IntoIterator<Item = (&'a str, Value)>) -> Value {
    let mut all = entries(value);
    all.extend(more.into_iter().map(|(key, value)| (key.into(), value)));
    all.into()
}

/// Applies a patch. If it does not keep nulls, a null removes its attribute.
pub(crate) fn merge(mut all: Properties, patch: &Properties, is_deep: bool, keeps_null: bool) -> Properties {
    for (key, new) in patch {
        let old = all.remove(key).filter(|_| is_deep).unwrap_or_default();
        match new {
            Null if !keeps_null => {}
            Map(inner) if is_deep => {
                _ = all.insert(
                    key.clone(),
                    merge(entries(&old), inner, is_deep, keeps_null).into(),
                )
            }
            _ => _ = all.insert(key.clone(), new.clone()),
        }
    }
    all
}
