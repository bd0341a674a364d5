//! The functions of numbers and vectors, and the aggregates that compute with a list of all their values.

use super::operators::{add, divide, overflow};
use super::{builtins, cases, otherwise};
use crate::Type as T;
use orion_graph::Value::{self, Duration, Float, Integer, List, Null, String};
use orion_graph::{Context, Kind, Result};

macro_rules! of_float {
    ($function:expr) => {
        |_, args| {
            args[0]
                .as_float()
                .map_or_else(|| otherwise(args), |number| Ok(Value::from($function(number))))
        }
    };
}

builtins! {
    "abs"(T::NUMBER) -> T::NUMBER => cases!([Integer(number)] => number.checked_abs().ok_or_else(overflow)?, [Float(number)] => number.abs());
    "sign"(T::NUMBER) -> T::INTEGER => of_float!(|number: f64| i64::from(number > 0.0) - i64::from(number < 0.0));
    "isnan"(T::NUMBER) -> T::BOOLEAN => of_float!(f64::is_nan);
    "ceil"(T::NUMBER) -> T::FLOAT => of_float!(f64::ceil);
    "floor"(T::NUMBER) -> T::FLOAT => of_float!(f64::floor);
    "round"(T::NUMBER; T::NUMBER, T::STRING) -> T::FLOAT => round;
    "sqrt"(T::NUMBER) -> T::FLOAT => of_float!(f64::sqrt);
    "exp"(T::NUMBER) -> T::FLOAT => of_float!(f64::exp);
    "log"(T::NUMBER) -> T::FLOAT => of_float!(f64::ln);
    "log10"(T::NUMBER) -> T::FLOAT => of_float!(f64::log10);
    "sin"(T::NUMBER) -> T::FLOAT => of_float!(f64::sin);
    "cos"(T::NUMBER) -> T::FLOAT => of_float!(f64::cos);
    "tan"(T::NUMBER) -> T::FLOAT => of_float!(f64::tan);
    "cot"(T::NUMBER) -> T::FLOAT => of_float!(|angle: f64| 1.0 / angle.tan());
    "asin"(T::NUMBER) -> T::FLOAT => of_float!(f64::asin);
    "acos"(T::NUMBER) -> T::FLOAT => of_float!(f64::acos);
    "atan"(T::NUMBER) -> T::FLOAT => of_float!(f64::atan);
    "haversin"(T::NUMBER) -> T::FLOAT => of_float!(|angle: f64| (1.0 - angle.cos()) / 2.0);
    "degrees"(T::NUMBER) -> T::FLOAT => of_float!(f64::to_degrees);
    "radians"(T::NUMBER) -> T::FLOAT => of_float!(f64::to_radians);
    "atan2"(T::NUMBER, T::NUMBER) -> T::FLOAT => |_, args| {
        args[0].as_float().zip(args[1].as_float()).map_or_else(|| otherwise(args), |(y, x)| Ok(Float(y.atan2(x))))
    };
    "e"() -> T::FLOAT => cases!([] => std::f64::consts::E);
    "pi"() -> T::FLOAT => cases!([] => std::f64::consts::PI);
    "rand"() -> T::FLOAT => cases!([] => rand::random::<f64>());
    "vector.similarity.cosine"(T::LIST, T::LIST) -> T::FLOAT => |_, args| similarity(args, |a, b| {
        let dot = |a: &[f64], b: &[f64]| a.iter().zip(b).map(|(a, b)| a * b).sum::<f64>();
        (1.0 + dot(a, b) / (dot(a, a) * dot(b, b)).sqrt()) / 2.0
    });
    "vector.similarity.euclidean"(T::LIST, T::LIST) -> T::FLOAT => |_, args| {
        similarity(args, |a, b| 1.0 / (1.0 + a.iter().zip(b).map(|(a, b)| (a - b).powi(2)).sum::<f64>()))
    };
    "#sum"(T::LIST) -> T::ANY => |context, args| sum(context, args[0].elements());
    "#avg"(T::LIST) -> T::ANY => |context, args| match args[0].elements() {
        [] => Ok(Null),
        all @ [Duration(_), ..] => {
            let total = sum(context, all)?;
            divide(context, &[total, Integer(all.len() as i64)])
        }
        all => Ok(Float(mean(&floats(all)?))),
    };
    "#stdev"(T::LIST) -> T::FLOAT => |_, args| deviation(args[0].elements(), 1);
    "#stdevp"(T::LIST) -> T::FLOAT => |_, args| deviation(args[0].elements(), 0);
    "#percentiledisc"(T::LIST, T::NUMBER) -> T::NUMBER => |_, args| {
        let (sorted, share) = ranked(args)?;
        Ok(sorted.get(((share * sorted.len() as f64).ceil() as usize).saturating_sub(1)).cloned().into())
    };
    "#percentilecont"(T::LIST, T::NUMBER) -> T::NUMBER => |_, args| {
        let (sorted, share) = ranked(args)?;
        let (numbers, place) = (floats(&sorted)?, share * sorted.len().saturating_sub(1) as f64);
        Ok(match numbers.get(place as usize..) {
            Some([below, above, ..]) if place.fract() > 0.0 => Float(below * (place.ceil() - place) + above * place.fract()),
            _ => sorted.get(place as usize).cloned().into(),
        })
    };
}

fn floats(values: &[Value]) -> Result<Vec<f64>> {
    values
        .iter()
        .map(|value| value.as_float().map_or_else(|| value.mismatch("a number"), Ok))
        .collect()
}

/// The numbers of a list that is a valid vector.
pub(crate) fn vector(value: &Value) -> Result<Vec<f64>> {
    let numbers = floats(value.elements())
        .ok()
        .filter(|all| matches!(value, List(_)) && !all.is_empty());
    let numbers = numbers.filter(|all| all.iter().all(|number| (*number as f32).is_finite()));
    numbers.ok_or_else(|| Kind::Argument.error("a vector must be a list of finite numbers"))
}

fn similarity(args: &[Value], measure: fn(&[f64], &[f64]) -> f64) -> Result<Value> {
    if args.iter().any(Value::is_null) {
        return Ok(Null);
    }
    let (a, b) = (vector(&args[0])?, vector(&args[1])?);
    let score = Some(measure(&a, &b)).filter(|score| a.len() == b.len() && score.is_finite());
    let score = score.ok_or_else(|| {
        Kind::Argument.error("the vectors must have the same length, and for the cosine must not be zero")
    })?;
    Ok(Float((score as f32).into()))
}

fn sum(context: &mut Context<'_>, all: &[Value]) -> Result<Value> {
    let mut total = None;
    for value in all {
        if !matches!(value, Integer(_) | Float(_) | Duration(_)) {
            return value.mismatch("a number or a duration");
        }
        total = Some(total.map_or_else(
            || Ok(value.clone()),
            |total| add(context, &[total, value.clone()]),
        )?);
    }
    Ok(total.unwrap_or(Integer(0)))
}

fn mean(numbers: &[f64]) -> f64 {
    numbers.iter().sum::<f64>() / numbers.len() as f64
}

/// `estimated` is the number of degrees of freedom that the mean has taken.
fn deviation(values: &[Value], estimated: usize) -> Result<Value> {
    if values.is_empty() {
        return Ok(Null);
    }
    let numbers = floats(values)?;
    let mean = mean(&numbers);
    let squares: f64 = numbers.iter().map(|number| (number - mean).powi(2)).sum();
    Ok(Float(if numbers.len() < 2 {
        0.0
    } else {
        (squares / (numbers.len() - estimated) as f64).sqrt()
    }))
}

/// The sorted values of a percentile, and its share.
fn ranked(args: &[Value]) -> Result<(Vec<Value>, f64)> {
    let mut sorted = args[0].elements().to_vec();
    floats(&sorted)?;
    sorted.sort_by(Value::order);
    match args[1].as_float() {
        Some(share @ 0.0..=1.0) => Ok((sorted, share)),
        _ if sorted.is_empty() => Ok((sorted, 0.0)),
        _ => Kind::Argument.fail("a percentile must be from 0.0 to 1.0"),
    }
}

/// Rounds the shortest decimal form of the number. Without a precision, a tie goes towards positive infinity.
fn round(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    let (Some(number), Some(places)) = (args[0].as_float(), args.get(1).map_or(Some(0.0), Value::as_float))
    else {
        return otherwise(args);
    };
    let mode = match args.get(2) {
        Some(String(mode)) => &**mode,
        Some(_) => return otherwise(args),
        None if places == 0.0 && number < 0.0 => "HALF_DOWN",
        None => "HALF_UP",
    };
    if places < 0.0 {
        return Kind::Argument.fail("the precision of round() must not be negative");
    }
    let text = number.abs().to_string();
    let (whole, fraction) = text.split_once('.').unwrap_or((&text, ""));
    let (kept, rest) = fraction.split_at(fraction.len().min(places as usize));
    let digits: u64 = format!("{whole}{kept}").parse().unwrap_or_default();
    let goes_up = match mode {
        "UP" => true,
        "DOWN" => false,
        "CEILING" => number > 0.0,
        "FLOOR" => number < 0.0,
        "HALF_UP" => rest >= "5",
        "HALF_DOWN" => rest > "5",
        "HALF_EVEN" => rest > "5" || (rest == "5" && digits % 2 == 1),
        _ => return Kind::Argument.fail(format!("there is no rounding mode {mode:?}")),
    };
    let rounded = format!("{}e-{}", digits.wrapping_add(goes_up.into()), kept.len())
        .parse::<f64>()
        .ok()
        .filter(|_| !rest.is_empty());
    // Adding zero removes the sign of a zero.
    Ok(Float(
        rounded.map_or(number, |rounded| rounded.copysign(number)) + 0.0,
    ))
}
