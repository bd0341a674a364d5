//! The functions of arrays. Those that ArangoDB gives no order keep the order of first appearance.

use super::operators::element;
use super::{MANY, flag, functions};
use crate::value::{equals, integer, number, order, text};
use orion_graph::Value::{self, Boolean, List, Map, Null, String};
use orion_graph::value::Key;
use orion_graph::{Context, Result};
use std::collections::HashSet;

functions! { context;
    "LENGTH" | "COUNT" (1..=1) { [List(all)] => all.len() as i64, [Map(map)] => map.len() as i64, [Boolean(truth)] => i64::from(*truth), [other] => text(other).chars().count() as i64 }
    "#expand" (2..=2) { [List(all), levels] => flatten(context, all, integer(levels))?, _ => Vec::new() }
    "FLATTEN" (1..=2) { [List(all), levels @ ..] => flatten(context, all, levels.first().map_or(1, integer).max(1))? }
    "FIRST" (1..=1) { [List(all)] => all.first().cloned() }
    "LAST" (1..=1) { [List(all)] => all.last().cloned() }
    "NTH" (2..=2) { [array @ List(_), position] => (integer(position) >= 0).then(|| element(array, &integer(position).into())) }
    "POP" (1..=1) { [Null] => Null, [List(all)] => all[..all.len().saturating_sub(1)].to_vec() }
    "SHIFT" (1..=1) { [Null] => Null, [List(all)] => all[all.len().min(1)..].to_vec() }
    "PUSH" (2..=3) { [array @ (List(_) | Null), value, once @ ..] => [array.elements(), absent(array, value, once)].concat() }
    "UNSHIFT" (2..=3) { [array @ (List(_) | Null), value, once @ ..] => [absent(array, value, once), array.elements()].concat() }
    "APPEND" (2..=3) { [array, Null, ..] => array.clone(), [array @ (List(_) | Null), more, once @ ..] => {
        let all = flatten(context, &[array.elements().to_vec().into(), more.clone()], 1)?;
        if flag(once) { unique(&all) } else { all }
    } }
    "POSITION" | "CONTAINS_ARRAY" (2..=3) { [List(all), value, wants_index @ ..] => {
        let position = all.iter().position(|own| equals(own, value));
        if flag(wants_index) { Value::from(position.map_or(-1, |position| position as i64)) } else { position.is_some().into() }
    } }
    "SLICE" (2..=3) { [List(all), start, length @ ..] => {
        let size = all.len() as i64;
        let start = Some(integer(start)).map(|start| if start < 0 { start + size } else { start }).unwrap_or(0).clamp(0, size);
        let end = length.first().filter(|length| !length.is_null()).map(integer).map_or(size, |length| length.saturating_add(if length < 0 { size } else { start }));
        all[start as usize..end.clamp(start, size) as usize].to_vec()
    } }
    "REMOVE_NTH" (2..=2) { [List(all), position] => {
        let removed = integer(position).saturating_add(if integer(position) < 0 { all.len() as i64 } else { 0 });
        Value::from_iter(all.iter().zip(0..).filter(|(_, own)| *own != removed).map(|(value, _)| value.clone()))
    } }
    "REMOVE_VALUE" (2..=3) { [array @ (List(_) | Null), value, limit @ ..] => {
        let mut left = 0..limit.first().filter(|limit| !limit.is_null()).map_or(i64::MAX, integer);
        Value::from_iter(array.elements().iter().filter(|own| !equals(own, value) || left.next().is_none()).cloned())
    } }
    "REMOVE_VALUES" (2..=2) { [array, Null] => array.clone(), [array @ (List(_) | Null), List(removed)] => select(array.elements(), removed, false) }
    "REVERSE" (1..=1) { [List(all)] => Value::from_iter(all.iter().rev().cloned()), [String(text)] => text.chars().rev().collect::<std::string::String>() }
    "UNIQUE" (1..=1) { [List(all)] => unique(all) }
    "SORTED" (1..=1) { [List(all)] => sorted(all.to_vec()) }
    "SORTED_UNIQUE" (1..=1) { [List(all)] => sorted(unique(all)) }
    "COUNT_DISTINCT" | "COUNT_UNIQUE" (1..=1) { [List(all)] => unique(all).len() as i64 }
    "UNION" (2..=MANY) { all if are_arrays(all) => flatten(context, all, 1)? }
    "UNION_DISTINCT" (2..=MANY) { all if are_arrays(all) => unique(&flatten(context, all, 1)?) }
    "INTERSECTION" (2..=MANY) { all if are_arrays(all) => all.iter().fold(unique(all[0].elements()), |kept, other| select(&kept, other.elements(), true)) }
    "MINUS" (2..=MANY) { all if are_arrays(all) => select(&unique(all[0].elements()), &flatten(context, &all[1..], 1)?, false) }
    "INTERLEAVE" (2..=MANY) { all if are_arrays(all) => {
        let longest = all.iter().map(|array| array.elements().len()).max().unwrap_or(0);
        context.reserve(longest * all.len() * size_of::<Value>())?;
        Value::from_iter((0..longest).flat_map(|index| all.iter().filter_map(move |array| array.elements().get(index).cloned())))
    } }
    "MIN" (1..=1) { [List(all)] => all.iter().filter(|value| !value.is_null()).min_by(|a, b| order(a, b)).cloned() }
    "MAX" (1..=1) { [List(all)] => all.iter().max_by(|a, b| order(a, b)).cloned() }
    "SUM" (1..=1) { [List(all)] => numbers(all).map(|all| number(all.iter().sum())) }
    "AVERAGE" | "AVG" (1..=1) { [List(all)] => numbers(all).map(|all| number(all.iter().sum::<f64>() / all.len() as f64)) }
    "VARIANCE_POPULATION" | "VARIANCE" (1..=1) { [List(all)] => variance(all, 0.0).map(number) }
    "VARIANCE_SAMPLE" (1..=1) { [List(all)] => variance(all, 1.0).map(number) }
    "STDDEV_POPULATION" | "STDDEV" (1..=1) { [List(all)] => variance(all, 0.0).map(f64::sqrt).map(number) }
    "STDDEV_SAMPLE" (1..=1) { [List(all)] => variance(all, 1.0).map(f64::sqrt).map(number) }
    "MEDIAN" (1..=1) { [List(all)] => numbers(&sorted(all.to_vec())).filter(|all| !all.is_empty()).map(|all| number((all[(all.len() - 1) / 2] + all[all.len() / 2]) / 2.0)) }
}

fn are_arrays(all: &[Value]) -> bool {
    all.iter().all(|value| matches!(value, List(_)))
}

/// The value, unless it is wanted only once and the array has it.
fn absent<'a>(array: &Value, value: &'a Value, once: &[Value]) -> &'a [Value] {
    if flag(once) && array.elements().iter().any(|own| equals(own, value)) {
        &[]
    } else {
        std::slice::from_ref(value)
    }
}

fn flatten(context: &mut Context<'_>, all: &[Value], levels: i64) -> Result<Vec<Value>> {
    let mut flat = Vec::new();
    for value in all {
        context.reserve(value.elements().len().max(1) * size_of::<Value>())?;
        match value {
            List(inner) if levels > 0 => flat.extend(flatten(context, inner, levels - 1)?),
            _ => flat.push(value.clone()),
        }
    }
    Ok(flat)
}

fn unique(all: &[Value]) -> Vec<Value> {
    let mut seen = HashSet::new();
    all.iter()
        .filter(|value| seen.insert(Key(vec![(*value).clone()])))
        .cloned()
        .collect()
}

/// The elements that are among the others, or those that are not.
fn select(all: &[Value], others: &[Value], is_among: bool) -> Vec<Value> {
    let others = HashSet::<_>::from_iter(others.iter().map(|value| Key(vec![value.clone()])));
    all.iter()
        .filter(|value| others.contains(&Key(vec![(*value).clone()])) == is_among)
        .cloned()
        .collect()
}

fn sorted(mut all: Vec<Value>) -> Vec<Value> {
    all.sort_by(order);
    all
}

/// The numbers without the nulls. `None` if there is another value.
fn numbers(all: &[Value]) -> Option<Vec<f64>> {
    all.iter()
        .filter(|value| !value.is_null())
        .map(Value::as_float)
        .collect()
}

/// `estimated` is the number of degrees of freedom that the mean has taken.
fn variance(all: &[Value], estimated: f64) -> Option<f64> {
    let all = numbers(all).filter(|all| !all.is_empty())?;
    let mean = all.iter().sum::<f64>() / all.len() as f64;
    Some(all.iter().map(|number| (number - mean).powi(2)).sum::<f64>() / (all.len() as f64 - estimated))
}
