//! Arithmetic. Unlike SQLite's, it fails on an overflow and on a division by zero.

use super::{Call, Function, lax, strict};
use crate::numeric::{Numeric, Rounding};
use crate::raw::IntoValue;
use crate::{Base, Error, Result, Value, cast, state};

pub(super) static FUNCTIONS: &[Function] = &[
    strict("+ I I -> I", |call| integers(call, i64::checked_add)),
    strict("- I I -> I", |call| integers(call, i64::checked_sub)),
    strict("* I I -> I", |call| integers(call, i64::checked_mul)),
    strict("/ I I -> I", |call| {
        divisor(call.integer(1)? == 0).and_then(|()| integers(call, i64::checked_div))
    }),
    strict("% I I -> I", |call| {
        divisor(call.integer(1)? == 0).and_then(|()| integers(call, |a, b| Some(a.wrapping_rem(b))))
    }),
    strict("- I -> I", |call| {
        cast::integer(call.integer(0)?.checked_neg(), call.result.base)
    }),
    strict("abs I -> I", |call| {
        cast::integer(call.integer(0)?.checked_abs(), call.result.base)
    }),
    strict("+ F F -> F", |call| {
        floats(call, call.float(0)? + call.float(1)?, false)
    }),
    strict("- F F -> F", |call| {
        floats(call, call.float(0)? - call.float(1)?, false)
    }),
    strict("* F F -> F", |call| {
        floats(call, call.float(0)? * call.float(1)?, true)
    }),
    strict("/ F F -> F", |call| {
        divisor(call.float(1)? == 0.0)?;
        floats(call, call.float(0)? / call.float(1)?, true)
    }),
    strict("- F -> F", |call| (-call.float(0)?).into_value()),
    strict("abs F -> F", |call| call.float(0)?.abs().into_value()),
    strict("round float8 -> float8", |call| {
        call.float(0)?.round_ties_even().into_value()
    }),
    strict("trunc float8 -> float8", |call| {
        call.float(0)?.trunc().into_value()
    }),
    strict("ceil float8 -> float8", |call| call.float(0)?.ceil().into_value()),
    strict("floor float8 -> float8", |call| {
        call.float(0)?.floor().into_value()
    }),
    strict("sign float8 -> float8", |call| {
        let real = call.float(0)?;
        (if real == 0.0 { 0.0 } else { real.signum() }).into_value()
    }),
    strict("sqrt float8 -> float8", |call| {
        defined(call, f64::sqrt, state::INVALID_ARGUMENT_FOR_POWER_FUNCTION)
    }),
    strict("cbrt float8 -> float8", |call| call.float(0)?.cbrt().into_value()),
    strict("exp float8 -> float8", |call| {
        floats(call, call.float(0)?.exp(), true)
    }),
    strict("ln float8 -> float8", |call| {
        defined(call, f64::ln, state::INVALID_ARGUMENT_FOR_LOGARITHM)
    }),
    strict("log float8 -> float8", |call| {
        defined(call, f64::log10, state::INVALID_ARGUMENT_FOR_LOGARITHM)
    }),
    strict("sin float8 -> float8", |call| {
        defined(call, f64::sin, state::NUMERIC_VALUE_OUT_OF_RANGE)
    }),
    strict("cos float8 -> float8", |call| {
        defined(call, f64::cos, state::NUMERIC_VALUE_OUT_OF_RANGE)
    }),
    strict("tan float8 -> float8", |call| {
        defined(call, f64::tan, state::NUMERIC_VALUE_OUT_OF_RANGE)
    }),
    strict("asin float8 -> float8", |call| {
        defined(call, f64::asin, state::NUMERIC_VALUE_OUT_OF_RANGE)
    }),
    strict("acos float8 -> float8", |call| {
        defined(call, f64::acos, state::NUMERIC_VALUE_OUT_OF_RANGE)
    }),
    strict("atan float8 -> float8", |call| call.float(0)?.atan().into_value()),
    strict("atan2 float8 float8 -> float8", |call| {
        call.float(0)?.atan2(call.float(1)?).into_value()
    }),
    strict("^ float8 float8 -> float8", |call| {
        let (base, exponent) = (call.float(0)?, call.float(1)?);
        match base.powf(exponent) {
            power if power.is_nan() || (base == 0.0 && exponent < 0.0) => Err(Error::new(
                state::INVALID_ARGUMENT_FOR_POWER_FUNCTION,
                "the power is undefined",
            )),
            power => floats(call, power, true),
        }
    }),
    strict("+ numeric numeric -> numeric", |call| {
        call.numeric(0)?.plus(&call.numeric(1)?).into_value()
    }),
    strict("- numeric numeric -> numeric", |call| {
        call.numeric(0)?.plus(&call.numeric(1)?.negated()).into_value()
    }),
    strict("* numeric numeric -> numeric", |call| {
        call.numeric(0)?.times(&call.numeric(1)?).into_value()
    }),
    strict("/ numeric numeric -> numeric", |call| {
        call.numeric(0)?.divided_by(&call.numeric(1)?)?.into_value()
    }),
    strict("% numeric numeric -> numeric", |call| {
        call.numeric(0)?.remainder(&call.numeric(1)?)?.into_value()
    }),
    strict("div numeric numeric -> numeric", |call| {
        call.numeric(0)?
            .quotient(&call.numeric(1)?, 0, Rounding::TowardZero)?
            .into_value()
    }),
    strict("- numeric -> numeric", |call| {
        call.numeric(0)?.negated().into_value()
    }),
    strict("abs numeric -> numeric", |call| {
        let number = call.numeric(0)?;
        (if number.sign() < 0 {
            number.negated()
        } else {
            number
        })
        .into_value()
    }),
    strict("sign numeric -> numeric", |call| {
        Numeric::from(call.numeric(0)?.sign()).into_value()
    }),
    strict("round numeric -> numeric", |call| {
        rounded(call, Rounding::Nearest)
    }),
    strict("round numeric int4 -> numeric", |call| {
        rounded(call, Rounding::Nearest)
    }),
    strict("trunc numeric -> numeric", |call| {
        rounded(call, Rounding::TowardZero)
    }),
    strict("trunc numeric int4 -> numeric", |call| {
        rounded(call, Rounding::TowardZero)
    }),
    strict("ceil numeric -> numeric", |call| rounded(call, Rounding::Up)),
    strict("floor numeric -> numeric", |call| rounded(call, Rounding::Down)),
    strict("sqrt numeric -> numeric", |call| {
        call.numeric(0)?.root(None)?.into_value()
    }),
    // The count, the sum, the sum of the squares, whether it is a sample, and whether to take the root.
    lax("_variance int8 numeric numeric bool bool -> numeric", variance),
];

fn divisor(is_zero: bool) -> Result<()> {
    if is_zero {
        Err(Error::division_by_zero())
    } else {
        Ok(())
    }
}

fn integers(call: &Call<'_>, operation: fn(i64, i64) -> Option<i64>) -> Result<Value> {
    cast::integer(operation(call.integer(0)?, call.integer(1)?), call.result.base)
}

/// Checks a result. An infinity, or the zero of a product, must come from such an argument.
fn floats(call: &Call<'_>, result: f64, is_product: bool) -> Result<Value> {
    let result = if call.result.base == Base::Float4 {
        f64::from(result as f32)
    } else {
        result
    };
    let any =
        |test: fn(f64) -> bool| (0..call.arguments.len()).any(|index| call.float(index).is_ok_and(test));
    let cause = match result {
        _ if any(f64::is_infinite) => return result.into_value(),
        0.0 if is_product && !any(|real| real == 0.0) => "underflow",
        _ if result.is_infinite() => "overflow",
        _ => return result.into_value(),
    };
    Err(Error::new(
        state::NUMERIC_VALUE_OUT_OF_RANGE,
        format_args!("value out of range: {cause}"),
    ))
}

fn defined(call: &Call<'_>, function: fn(f64) -> f64, state: &'static str) -> Result<Value> {
    let argument = call.float(0)?;
    match function(argument) {
        result if result.is_finite() || result == argument => result.into_value(),
        _ => Err(Error::new(
            state,
            format_args!("the function is not defined for {argument}"),
        )),
    }
}

fn rounded(call: &Call<'_>, rounding: Rounding) -> Result<Value> {
    let places = if call.has(1) { call.integer(1)? } else { 0 };
    call.numeric(0)?.rounded(places, rounding).into_value()
}

fn variance(call: &Call<'_>) -> Result<Value> {
    let (count, correction) = (call.integer(0)?, i64::from(call.boolean(3)?));
    if count <= correction {
        return Ok(Value::Null);
    }
    let (sum, squares) = (call.numeric(1)?, call.numeric(2)?);
    let spread = Numeric::from(count)
        .times(&squares)
        .plus(&sum.times(&sum).negated());
    if spread.sign() <= 0 {
        return Numeric::from(0).into_value();
    }
    let variance = spread.divided_by(&Numeric::from(count).times(&(count - correction).into()))?;
    match call.boolean(4)? {
        true => variance.root(Some(variance.scale()))?.into_value(),
        false => variance.into_value(),
    }
}
