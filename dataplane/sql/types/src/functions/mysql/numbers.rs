//! Conversions, and the arithmetic in which MySQL differs from PostgreSQL.

use crate::functions::{Call, Function, strict};
use crate::mysql::convert::{beyond_bigint, double, finite, leading_number, within_scale};
use crate::mysql::{self, Class};
use crate::numeric::Rounding;
use crate::raw::IntoValue;
use crate::{Error, Result, Value, state};

/// The places that a quotient has beyond those of its dividend: `div_precision_increment`.
const MORE_PLACES: u32 = 4;

/// MySQL computes an average in words of so many digits.
const WORD_DIGITS: u32 = 9;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my__cast any -> any", |call| {
        mysql::convert(call.arguments[0], call.types[0], call.result, call.strictness)
    }),
    strict("_my__assign any text -> any", |call| {
        mysql::assign(call.arguments[0], call.types[0], call.result, call.text(1)?)
    }),
    // A text as the number with which it is compared. An integer stays exact.
    strict("_my__number text -> any", |call| {
        match leading_number(call.text(0)?, Class::Double, call.strictness)?.parse::<i64>() {
            Ok(integer) => integer.into_value(),
            Err(_) => double(call.arguments[0], Class::Text, call.strictness)?.into_value(),
        }
    }),
    strict("_my__scaled numeric -> numeric", |call| {
        within_scale(call.numeric(0)?, call.result).into_value()
    }),
    strict("_my__divide numeric numeric -> numeric", |call| {
        let (left, right) = (call.numeric(0)?, call.numeric(1)?);
        let places = call.result.places().unwrap_or(left.scale() + MORE_PLACES);
        divided(call, || {
            left.quotient(&right, places, Rounding::Nearest)?.into_value()
        })
    }),
    strict("_my__divide float8 float8 -> float8", |call| {
        divided(call, || finite(call.float(0)? / call.float(1)?)?.into_value())
    }),
    strict("_my__div numeric numeric -> int8", |call| {
        divided(call, || {
            let whole = call
                .numeric(0)?
                .quotient(&call.numeric(1)?, 0, Rounding::TowardZero)?;
            whole.to_integer().ok_or_else(beyond_bigint)?.into_value()
        })
    }),
    strict("_my__mod int8 int8 -> int8", |call| {
        divided(call, || {
            call.integer(0)?.wrapping_rem(call.integer(1)?).into_value()
        })
    }),
    strict("_my__mod numeric numeric -> numeric", |call| {
        divided(call, || {
            call.numeric(0)?.remainder(&call.numeric(1)?)?.into_value()
        })
    }),
    strict("_my__mod float8 float8 -> float8", |call| {
        divided(call, || (call.float(0)? % call.float(1)?).into_value())
    }),
    // The sum and the count. The result keeps more places than its type shows.
    strict("_my__average numeric int8 -> numeric", |call| {
        let sum = call.numeric(0)?;
        let places = (sum.scale() + MORE_PLACES).next_multiple_of(WORD_DIGITS);
        (sum.quotient(&call.numeric(1)?, places, Rounding::TowardZero)?).into_value()
    }),
    strict("_my__real_average numeric int8 -> float8", |call| {
        (call.numeric(0)?.to_float() / call.integer(1)? as f64).into_value()
    }),
    strict("_my__round float8 int8 -> float8", |call| {
        rounded(call.float(0)?, call.integer(1)?, f64::round_ties_even).into_value()
    }),
    strict("_my__truncate float8 int8 -> float8", |call| {
        rounded(call.float(0)?, call.integer(1)?, f64::trunc).into_value()
    }),
];

/// A division by zero gives NULL, unless the statement writes.
fn divided(call: &Call<'_>, divide: impl FnOnce() -> Result<Value>) -> Result<Value> {
    match call.numeric(1)?.sign() {
        0 => (call
            .strictness
            .warn(|| Error::new(state::DIVISION_BY_ZERO, "Division by 0")))
        .map(|()| Value::Null),
        _ => divide(),
    }
}

pub(super) fn rounded(real: f64, places: i64, whole: fn(f64) -> f64) -> Result<f64> {
    let unit: f64 = format!("1e{}", places.unsigned_abs())
        .parse()
        .unwrap_or(f64::INFINITY);
    finite(match places {
        ..0 if unit.is_infinite() => 0.0,
        ..0 => whole(real / unit) * unit,
        _ if !(real * unit).is_finite() => real,
        _ => whole(real * unit) / unit,
    })
}
