//! Logic, comparisons and arithmetic.

use super::strings::text_of;
use super::{builtins, cases, otherwise};
use crate::Type as T;
use orion_graph::Value::{self, Boolean, Duration, Float, Integer, List, Moment, Null, String};
use orion_graph::value::Form;
use orion_graph::{Context, Error, Kind, Result};
use std::cmp::Ordering;

const SCALABLE: T = T::NUMBER.or(T::TEMPORAL);
const JOINABLE: T = T::STRING.or(T::LIST);

builtins! {
    "NOT"(T::BOOLEAN) -> T::BOOLEAN => cases!([Boolean(truth)] => !truth);
    "XOR"(T::BOOLEAN, T::BOOLEAN) -> T::BOOLEAN => cases!([Boolean(a), Boolean(b)] => a != b);
    "IS NULL"(T::ANY) -> T::BOOLEAN => cases!([value] => value.is_null());
    "IS NOT NULL"(T::ANY) -> T::BOOLEAN => cases!([value] => !value.is_null());
    "="(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => a.equals(b));
    "<>" | "!="(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => a.equals(b).map(|is_equal| !is_equal));
    "<"(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => compare(a, b, Ordering::is_lt));
    "<="(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => compare(a, b, Ordering::is_le));
    ">"(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => compare(a, b, Ordering::is_gt));
    ">="(T::ANY, T::ANY) -> T::BOOLEAN => cases!([a, b] => compare(a, b, Ordering::is_ge));
    "IN"(T::ANY, T::LIST) -> T::BOOLEAN => is_in;
    "nullif"(T::ANY, T::ANY) -> T::ANY => cases!([a, b] => (a.equals(b) != Some(true)).then(|| a.clone()));
    "+"(T::ANY, T::ANY) -> T::ANY.without(T::KEYED.or(T::PATH).or(T::BOOLEAN)) => add;
    "||"(JOINABLE, JOINABLE) -> JOINABLE => |context, args| match args {
        [String(_), String(_)] | [List(_), List(_)] => add(context, args),
        _ => otherwise(args),
    };
    "-"(SCALABLE, SCALABLE) -> SCALABLE => |_, args| match args {
        [Duration(a), Duration(b)] => a.plus(b, -1).map(Value::from),
        [Moment(a), Duration(b)] if a.form() == Form::Date => {
            let whole_seconds = orion_graph::value::Duration { nanos: b.nanos - i128::from(b.seconds().1), ..**b };
            a.plus(&orion_graph::value::Duration::default().plus(&whole_seconds, -1)?).map(Value::from)
        }
        [Moment(a), Duration(b)] => a.plus(&orion_graph::value::Duration::default().plus(b, -1)?).map(Value::from),
        _ => arithmetic(args, i64::checked_sub, |a, b| a - b),
    };
    "*"(SCALABLE, SCALABLE) -> SCALABLE => |_, args| match args {
        [Duration(a), Integer(b)] | [Integer(b), Duration(a)] => orion_graph::value::Duration::default().plus(a, *b).map(Value::from),
        [Duration(a), Float(b)] | [Float(b), Duration(a)] => a.scaled(|part| part * b).map(Value::from),
        _ => arithmetic(args, i64::checked_mul, |a, b| a * b),
    };
    "/"(SCALABLE, T::NUMBER) -> SCALABLE => divide;
    "%"(T::NUMBER, T::NUMBER) -> T::NUMBER => |_, args| match args {
        [Integer(_), Integer(0)] => Kind::Arithmetic.fail("division by zero"),
        _ => arithmetic(args, |a, b| Some(a.wrapping_rem(b)), |a, b| a % b),
    };
    "^"(T::NUMBER, T::NUMBER) -> T::FLOAT => |_, args| match args[0].as_float().zip(args[1].as_float()) {
        // Java's power differs from C's here.
        Some((base, exponent)) if base.abs() == 1.0 && !exponent.is_finite() => Ok(Float(f64::NAN)),
        Some((base, exponent)) => Ok(Float(base.powf(exponent))),
        None => otherwise(args),
    };
    "PLUS"(SCALABLE) -> SCALABLE => cases!([value @ (Integer(_) | Float(_) | Duration(_))] => value.clone());
    "NEGATE"(SCALABLE) -> SCALABLE => cases!(
        [Integer(number)] => number.checked_neg().ok_or_else(overflow)?,
        [Float(number)] => -number,
        [Duration(duration)] => orion_graph::value::Duration::default().plus(duration, -1)?,
    );
}

pub(super) fn overflow() -> Error {
    Kind::Arithmetic.error("the result does not fit into an integer")
}

fn compare(a: &Value, b: &Value, test: fn(Ordering) -> bool) -> Option<bool> {
    match a.compare(b)? {
        // Maps and durations have no order, but can be equal.
        Some(Ordering::Equal) if matches!(a, Value::Map(_) | Duration(_)) => {
            test(Ordering::Equal).then_some(true)
        }
        order => Some(order.is_some_and(test)),
    }
}

fn is_in(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    let mut outcome = (!args[1].is_null()).then_some(false);
    context.tick(args[1].weight())?;
    for element in args[1].elements() {
        match args[0].equals(element) {
            Some(true) => return Ok(Boolean(true)),
            Some(false) => {}
            None => outcome = None,
        }
    }
    Ok(outcome.into())
}

fn arithmetic(
    args: &[Value],
    integers: fn(i64, i64) -> Option<i64>,
    floats: fn(f64, f64) -> f64,
) -> Result<Value> {
    match (args, args[0].as_float().zip(args[1].as_float())) {
        (&[Integer(a), Integer(b)], _) => integers(a, b).map(Integer).ok_or_else(overflow),
        (_, Some((a, b))) => Ok(Float(floats(a, b))),
        _ => otherwise(args),
    }
}

pub(super) fn divide(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    match args {
        [Integer(_) | Duration(_), Integer(0)] => Kind::Arithmetic.fail("division by zero"),
        [Duration(duration), by] if let Some(by) = by.as_float() => {
            duration.scaled(|part| part / by).map(Value::from)
        }
        _ => arithmetic(args, i64::checked_div, |a, b| a / b),
    }
}

pub(super) fn add(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    match args {
        [Null, _] | [_, Null] => Ok(Null),
        [a @ List(_), b] | [a, b @ List(_)] => {
            context.reserve((a.elements().len() + b.elements().len()) * size_of::<Value>())?;
            Ok([a.elements(), b.elements()].concat().into())
        }
        [a @ String(_), b] | [a, b @ String(_)] => {
            let Some((a, b)) = text_of(a).zip(text_of(b)) else {
                return otherwise(args);
            };
            context.reserve(2 * (a.len() + b.len()))?;
            Ok([&*a, &*b].concat().into())
        }
        [Duration(a), Duration(b)] => a.plus(b, 1).map(Value::from),
        [Moment(a), Duration(b)] | [Duration(b), Moment(a)] => a.plus(b).map(Value::from),
        _ => arithmetic(args, i64::checked_add, |a, b| a + b),
    }
}
