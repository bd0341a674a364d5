//! The operators, the functions of numbers, and those that test and convert types.

use super::strings::{is_like, regex};
use super::{MANY, functions, warn};
use crate::error::{ARRAY_EXPECTED, DIVISION_BY_ZERO, RESOURCE_LIMIT, fail, unsupported};
use crate::value::{equals, float, integer, number, order, text, truth, type_name};
use orion_graph::Value::{self, Boolean, Float, Integer, List, Map, Null, String};
use orion_graph::{Context, Result};

functions! { context;
    "!" (1..=1) { [a] => !truth(a) }
    "#negate" (1..=1) { [Integer(a)] => a.wrapping_neg(), [a] => number(-float(a)) }
    "+" (2..=2) { [a, b] => number(float(a) + float(b)) }
    "-" (2..=2) { [a, b] => number(float(a) - float(b)) }
    "*" (2..=2) { [a, b] => number(float(a) * float(b)) }
    "/" (2..=2) { [_, b] if float(b) == 0.0 => warn(context, DIVISION_BY_ZERO, "division by zero"), [a, b] => number(float(a) / float(b)) }
    "%" (2..=2) { [_, b] if float(b) == 0.0 => warn(context, DIVISION_BY_ZERO, "division by zero"), [a, b] => number(float(a) % float(b)) }
    "==" (2..=2) { [a, b] => compare(context, "==", a, b)? }
    "!=" (2..=2) { [a, b] => compare(context, "!=", a, b)? }
    "<" (2..=2) { [a, b] => compare(context, "<", a, b)? }
    "<=" (2..=2) { [a, b] => compare(context, "<=", a, b)? }
    ">" (2..=2) { [a, b] => compare(context, ">", a, b)? }
    ">=" (2..=2) { [a, b] => compare(context, ">=", a, b)? }
    "IN" (2..=2) { [a, b] => compare(context, "IN", a, b)? }
    "NOT IN" (2..=2) { [a, b] => compare(context, "NOT IN", a, b)? }
    "NOT LIKE" (2..=2) { [a, b] => !is_like(context, a, b, false)? }
    "!~" (2..=2) { [a, b] => !regex(context, a, &text(b), false)?.is_match(&text(a)) }
    "ALL" (3..=3) { [List(all), b, operator] => matching(context, all, operator, b)? == all.len(), _ => false }
    "ANY" (3..=3) { [List(all), b, operator] => matching(context, all, operator, b)? > 0, _ => false }
    "NONE" (3..=3) { [List(all), b, operator] => matching(context, all, operator, b)? == 0, _ => false }
    ".." (2..=2) { [a, b] => range(context, integer(a) as f64, integer(b) as f64, None)? }
    "RANGE" (2..=3) { [a, b] | [a, b, Null] => range(context, integer(a) as f64, integer(b) as f64, None)?, [a, b, step] if (float(b) - float(a)) * float(step) >= 0.0 && float(step) != 0.0 => range(context, float(a), float(b), Some(float(step)))? }
    "[]" (2..=2) { [subject, Map(path)] if path.contains_key("\0") => path["\0"].elements().iter().fold(subject.clone(), |value, key| element(&value, key)), [subject, key] => element(subject, key) }
    "#path" (1..=1) { [keys @ List(_)] => orion_graph::value::map([("\0", keys.clone())]), [key] => key.clone() }
    "#array" (1..=1) { [array @ List(_)] => array.clone(), [other] => fail::<Value>(ARRAY_EXPECTED, format!("collection or array expected as operand to FOR loop; you provided a value of type '{}'", type_name(other)))? }
    "TO_BOOL" (1..=1) { [a] => truth(a) }
    "TO_NUMBER" (1..=1) { [Integer(a)] => *a, [a] => number(float(a)) }
    "TO_ARRAY" | "TO_LIST" (1..=1) { [Map(map)] => Value::from_iter(map.values().cloned()), [a] => a.elements().to_vec() }
    "IS_NULL" (1..=1) { [a] => a.is_null() }
    "IS_BOOL" (1..=1) { [a] => matches!(a, Boolean(_)) }
    "IS_NUMBER" (1..=1) { [a] => matches!(a, Integer(_) | Float(_)) }
    "IS_STRING" (1..=1) { [a] => matches!(a, String(_)) }
    "IS_ARRAY" | "IS_LIST" (1..=1) { [a] => matches!(a, List(_)) }
    "IS_OBJECT" | "IS_DOCUMENT" (1..=1) { [a] => matches!(a, Map(_)) }
    "TYPENAME" (1..=1) { [a] => type_name(a) }
    "NOT_NULL" (1..=MANY) { all => all.iter().find(|value| !value.is_null()).cloned() }
    "NOOPT" | "PASSTHRU" (1..=1) { [a] => a.clone() }
    "IN_RANGE" (5..=5) { [a, low, high, Boolean(has_low), Boolean(has_high)] => order(a, low) as i8 >= i8::from(!has_low) && order(high, a) as i8 >= i8::from(!has_high) }
    "ABS" (1..=1) { [a] => number(float(a).abs()) }
    "CEIL" (1..=1) { [a] => number(float(a).ceil()) }
    "FLOOR" (1..=1) { [a] => number(float(a).floor()) }
    "ROUND" (1..=1) { [a] => number((float(a) + 0.5).floor()) }
    "SQRT" (1..=1) { [a] => number(float(a).sqrt()) }
    "EXP" (1..=1) { [a] => number(float(a).exp()) }
    "LOG" (1..=1) { [a] => number(float(a).ln()) }
    "LOG2" (1..=1) { [a] => number(float(a).log2()) }
    "LOG10" (1..=1) { [a] => number(float(a).log10()) }
    "SIN" (1..=1) { [a] => number(float(a).sin()) }
    "COS" (1..=1) { [a] => number(float(a).cos()) }
    "TAN" (1..=1) { [a] => number(float(a).tan()) }
    "POW" (2..=2) { [a, b] => number(float(a).powf(float(b))) }
    "PI" (0..=0) { [] => std::f64::consts::PI }
    "RAND" (0..=0) { [] => rand::random::<f64>() }
}

fn compare(context: &mut Context<'_>, operator: &str, a: &Value, b: &Value) -> Result<bool> {
    context.tick(a.weight() + b.weight())?;
    let is_in = || matches!(b, List(all) if all.iter().any(|element| equals(a, element)));
    Ok(match operator {
        "==" => equals(a, b),
        "!=" => !equals(a, b),
        "<" => order(a, b).is_lt(),
        "<=" => order(a, b).is_le(),
        ">" => order(a, b).is_gt(),
        ">=" => order(a, b).is_ge(),
        "IN" => is_in(),
        "NOT IN" => !is_in(),
        _ => return unsupported(&format!("{operator} after ALL, ANY or NONE")),
    })
}

fn matching(context: &mut Context<'_>, all: &[Value], operator: &Value, operand: &Value) -> Result<usize> {
    all.iter()
        .map(|element| compare(context, &text(operator), element, operand).map(usize::from))
        .sum()
}

/// An element of an array, counted from its end if the position is negative, or an attribute of an object.
pub(super) fn element(subject: &Value, key: &Value) -> Value {
    let position = if let String(digits) = key {
        digits.parse().ok()
    } else {
        key.as_float().map(|number| number as i64)
    };
    match (subject, key, position) {
        (List(all), _, Some(position)) => all
            .get(if position < 0 {
                position.saturating_add(all.len() as i64)
            } else {
                position
            } as usize)
            .cloned()
            .into(),
        (Map(map), String(key), _) => map.get(key).cloned().into(),
        (Map(map), _, Some(position)) => map.get(&*position.to_string()).cloned().into(),
        _ => Null,
    }
}

fn range(context: &mut Context<'_>, first: f64, last: f64, step: Option<f64>) -> Result<Value> {
    let step = step.unwrap_or(if first <= last { 1.0 } else { -1.0 });
    let count = ((last - first) / step + 2.0) as usize;
    if count > Value::WEIGHT_MAX {
        return fail(
            RESOURCE_LIMIT,
            format!("a range may have at most {} elements", Value::WEIGHT_MAX),
        );
    }
    context.reserve(2 * count * size_of::<Value>())?;
    Ok(std::iter::successors(Some(first), |value| Some(value + step))
        .take(count)
        .take_while(|value| (last - value) * step >= 0.0)
        .map(number)
        .collect())
}
