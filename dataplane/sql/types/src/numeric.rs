//! PostgreSQL's `numeric`: exact decimal numbers, with its rules for the scale of a result.

use crate::raw::{self, IntoValue};
use crate::{Error, Raw, Result, Type, Value, state};
use num_bigint::{BigInt, Sign};
use std::cmp::Ordering;
use std::fmt::{self, Display};
use std::num::IntErrorKind::{NegOverflow, PosOverflow};

/// LIMIT: the digits on each side of the point. One operation cannot be interrupted.
const DIGITS_MAX: u32 = 2000;

/// A quotient or a root has at least this many significant digits.
const SIGNIFICANT_DIGITS: i32 = 16;

/// The most decimal places that PostgreSQL gives a quotient.
const QUOTIENT_SCALE_MAX: i32 = 1000;

/// The decimal digits in one digit of the binary format, on which the rules for scales depend.
const WIDTH: usize = 4;

const NEGATIVE: u16 = 0x4000;

/// The number `digits` / 10^`scale`.
#[derive(Clone, Debug)]
pub(crate) struct Numeric {
    digits: BigInt,
    scale: u32,
}

#[derive(Clone, Copy)]
pub(crate) enum Rounding {
    /// To the nearest number, and a half away from zero.
    Nearest,
    TowardZero,
    Up,
    Down,
}

fn ten_to(exponent: u32) -> BigInt {
    10_u64
        .checked_pow(exponent)
        .map_or_else(|| BigInt::from(10).pow(exponent), BigInt::from)
}

fn divide(dividend: &BigInt, divisor: &BigInt, rounding: Rounding) -> BigInt {
    let (quotient, remainder) = (dividend / divisor, dividend % divisor);
    let sign = remainder.sign() * divisor.sign();
    let is_away = match rounding {
        Rounding::Nearest => remainder.magnitude() * 2_u32 >= *divisor.magnitude(),
        Rounding::TowardZero => false,
        Rounding::Up => sign == Sign::Plus,
        Rounding::Down => sign == Sign::Minus,
    };
    match sign {
        Sign::Plus if is_away => quotient + 1,
        Sign::Minus if is_away => quotient - 1,
        _ => quotient,
    }
}

fn too_long() -> Error {
    let message =
        format_args!("a numeric value can have at most {DIGITS_MAX} digits on each side of the point");
    Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message)
}

impl Numeric {
    pub fn parse(text: &str) -> Result<Numeric> {
        let invalid = || Error::invalid_input("numeric", text);
        let trimmed = text.trim_ascii();
        let unsigned = trimmed.strip_prefix(['-', '+']).unwrap_or(trimmed);
        if ["nan", "inf", "infinity"]
            .iter()
            .any(|name| unsigned.eq_ignore_ascii_case(name))
        {
            return Err(Error::unsupported(format_args!("the numeric value {trimmed}")));
        }
        if unsigned.contains(['_', 'x', 'X', 'o', 'O', 'b', 'B'])
            && unsigned.starts_with(|first: char| first.is_ascii_digit() || first == '.')
        {
            let is_decimal = unsigned.contains('_') && unsigned.contains(['.', 'e', 'E']);
            return match crate::text::integer(trimmed) {
                Ok(integer) => Ok(integer.into()),
                Err(error) if is_decimal || matches!(error.kind(), PosOverflow | NegOverflow) => Err(
                    Error::unsupported(format_args!("the spelling {}", crate::error::excerpt(trimmed))),
                ),
                Err(_) => Err(invalid()),
            };
        }
        let (mantissa, exponent) = match unsigned.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().map_err(|_| invalid())?),
            None => (unsigned, 0),
        };
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let all = || whole.bytes().chain(fraction.bytes());
        if all().next().is_none() || !all().all(|byte| byte.is_ascii_digit()) {
            return Err(invalid());
        }
        let scale = fraction.len() as i64 - i64::from(exponent);
        if scale.max(whole.len() as i64 + i64::from(exponent.max(0))) > DIGITS_MAX.into() {
            return Err(too_long());
        }
        let small = all().try_fold(0_u64, |sum, byte| {
            sum.checked_mul(10)?.checked_add((byte - b'0').into())
        });
        let large = || BigInt::parse_bytes(&all().collect::<Vec<u8>>(), 10);
        let mut digits = small.map(BigInt::from).or_else(large).ok_or_else(invalid)?;
        if scale < 0 {
            digits *= ten_to(scale.unsigned_abs() as u32);
        }
        Ok(Numeric {
            digits: if trimmed.starts_with('-') { -digits } else { digits },
            scale: scale.max(0) as u32,
        })
    }

    /// Reads the working form or the stored one.
    pub fn read(value: Raw<'_>) -> Result<Numeric> {
        let read = match value {
            Raw::Integer(integer) => Ok(integer.into()),
            Raw::Real(real) => Numeric::parse(&format!("{real:e}")),
            _ => raw::string(value).and_then(Numeric::parse),
        };
        read.map_err(|_| raw::mismatch(value, "numeric"))
    }

    /// The integer `digits` with a point before its last `scale` digits.
    pub fn scaled(digits: i128, scale: u32) -> Numeric {
        Numeric {
            digits: digits.into(),
            scale,
        }
    }

    /// Converts a float, of which so many digits are significant.
    pub fn of_float(real: f64, significant: usize) -> Result<Numeric> {
        let text = format!("{real:.0$e}", significant - 1);
        match text.split_once('e') {
            Some((mantissa, exponent)) => {
                Numeric::parse(&format!("{}e{exponent}", mantissa.trim_end_matches('0')))
            }
            None => Numeric::parse(&text),
        }
    }

    pub fn sign(&self) -> i64 {
        self.digits.sign().cmp(&Sign::NoSign) as i64
    }

    pub fn scale(&self) -> u32 {
        self.scale
    }

    fn at_scale(&self, scale: u32) -> BigInt {
        &self.digits * ten_to(scale - self.scale)
    }

    fn aligned(&self, other: &Numeric) -> (BigInt, BigInt, u32) {
        let scale = self.scale.max(other.scale);
        (self.at_scale(scale), other.at_scale(scale), scale)
    }

    pub fn compare(&self, other: &Numeric) -> Ordering {
        let (left, right, _) = self.aligned(other);
        left.cmp(&right)
    }

    pub fn negated(self) -> Numeric {
        Numeric {
            digits: -self.digits,
            scale: self.scale,
        }
    }

    pub fn plus(&self, other: &Numeric) -> Numeric {
        let (left, right, scale) = self.aligned(other);
        Numeric {
            digits: left + right,
            scale,
        }
    }

    pub fn times(&self, other: &Numeric) -> Numeric {
        Numeric {
            digits: &self.digits * &other.digits,
            scale: self.scale + other.scale,
        }
    }

    pub fn divided_by(&self, other: &Numeric) -> Result<Numeric> {
        let ((weight, digits), (other_weight, other_digits)) = (self.groups(), other.groups());
        let weight = weight - other_weight - i32::from(digits.first() <= other_digits.first());
        let scale = (SIGNIFICANT_DIGITS - weight * WIDTH as i32).max(self.scale.max(other.scale) as i32);
        self.quotient(other, scale.min(QUOTIENT_SCALE_MAX) as u32, Rounding::Nearest)
    }

    pub fn quotient(&self, other: &Numeric, scale: u32, rounding: Rounding) -> Result<Numeric> {
        if other.sign() == 0 {
            return Err(Error::division_by_zero());
        }
        let (left, right, _) = self.aligned(other);
        let digits = divide(&(left * ten_to(scale)), &right, rounding);
        Ok(Numeric { digits, scale })
    }

    pub fn remainder(&self, other: &Numeric) -> Result<Numeric> {
        Ok(self.plus(
            &self
                .quotient(other, 0, Rounding::TowardZero)?
                .times(other)
                .negated(),
        ))
    }

    /// The square root, with `scale` decimal places or those that PostgreSQL chooses.
    pub fn root(&self, scale: Option<u32>) -> Result<Numeric> {
        if self.sign() < 0 {
            let message = "cannot take square root of a negative number";
            return Err(Error::new(state::INVALID_ARGUMENT_FOR_POWER_FUNCTION, message));
        }
        let chosen = SIGNIFICANT_DIGITS - ((self.groups().0 + 1) * WIDTH as i32 / 2 - 1);
        let scale = scale.unwrap_or(chosen.max(self.scale as i32).min(QUOTIENT_SCALE_MAX) as u32);
        let finer = scale.max(self.scale) + 1;
        let digits = self.at_scale(finer * 2).sqrt();
        Ok(Numeric { digits, scale: finer }.rounded(scale.into(), Rounding::Nearest))
    }

    /// Rounds to so many decimal places, which may be negative.
    pub fn rounded(&self, places: i64, rounding: Rounding) -> Numeric {
        let places = places.clamp(-i64::from(DIGITS_MAX), DIGITS_MAX.into());
        let scale = places.max(0) as u32;
        let digits = match u32::try_from(i64::from(self.scale) - places) {
            Ok(dropped) => {
                divide(&self.digits, &ten_to(dropped), rounding) * ten_to((i64::from(scale) - places) as u32)
            }
            Err(_) => self.at_scale(scale),
        };
        Numeric { digits, scale }
    }

    pub fn to_float(&self) -> f64 {
        self.to_string().parse().unwrap_or(f64::INFINITY)
    }

    pub fn to_integer(&self) -> Option<i64> {
        i64::try_from(self.rounded(0, Rounding::Nearest).digits).ok()
    }

    /// Applies the precision and the scale of a type.
    pub fn fit(self, ty: Type) -> Result<Numeric> {
        let Some((precision, scale)) = ty.precision() else {
            return Ok(self);
        };
        let rounded = self.rounded(scale.into(), Rounding::Nearest);
        if rounded.digits.magnitude() >= ten_to(precision).magnitude() {
            let message = format_args!("numeric field overflow: {self} does not fit {ty}");
            return Err(Error::new(state::NUMERIC_VALUE_OUT_OF_RANGE, message));
        }
        Ok(rounded)
    }

    /// The nearest integer or float, and whether it reads back as this number.
    pub fn stored(&self) -> (Value, bool) {
        let is_whole = (&self.digits % ten_to(self.scale)).sign() == Sign::NoSign;
        if let Some(integer) = self.to_integer().filter(|_| is_whole) {
            return (Value::Integer(integer), true);
        }
        let real = self.to_float();
        let is_exact = Numeric::read(Raw::Real(real)).is_ok_and(|read| read.compare(self).is_eq());
        // SQLite turns a whole float into an integer, whose digits are not those of the float's shortest
        // form.
        (
            Value::Real(real),
            is_exact && (real.fract() != 0.0 || real.abs() > i64::MAX as f64),
        )
    }

    /// The digits in base 10,000 without zeros at either end, and the weight of the first.
    fn groups(&self) -> (i32, Vec<u16>) {
        let places = (self.scale as usize).next_multiple_of(WIDTH);
        let text = self.at_scale(places as u32).magnitude().to_string();
        let group = |digits: &[u8]| {
            digits
                .iter()
                .fold(0, |sum, byte| sum * 10 + u16::from(byte - b'0'))
        };
        let mut groups: Vec<u16> = text.as_bytes().rchunks(WIDTH).rev().map(group).collect();
        let weight = groups.len() as i32 - 1 - (places / WIDTH) as i32;
        while groups.pop_if(|last| *last == 0).is_some() {}
        (if groups.is_empty() { 0 } else { weight }, groups)
    }

    /// Writes the number of digits, their weight, the sign, the scale and the digits, as 16 bits each.
    pub fn to_binary(&self, out: &mut Vec<u8>) {
        let (weight, groups) = self.groups();
        let sign = if self.sign() < 0 { NEGATIVE } else { 0 };
        let header = [groups.len() as u16, weight as u16, sign, self.scale as u16];
        out.extend(header.iter().chain(&groups).flat_map(|field| field.to_be_bytes()));
    }

    pub fn from_binary(bytes: &[u8]) -> Option<Numeric> {
        let (fields, []) = bytes.as_chunks::<2>() else {
            return None;
        };
        let fields: Vec<u16> = fields.iter().map(|field| u16::from_be_bytes(*field)).collect();
        let [count, weight, sign @ (0 | NEGATIVE), scale, ref groups @ ..] = fields[..] else {
            return None;
        };
        if groups.len() != usize::from(count) || groups.iter().any(|group| *group >= 10_000) {
            return None;
        }
        let digits: String = groups.iter().map(|group| format!("{group:04}")).collect();
        let exponent = (i32::from(weight.cast_signed()) + 1 - i32::from(count)) * WIDTH as i32;
        let text = format!("{}0{digits}e{exponent}", if sign == 0 { "" } else { "-" });
        Some(
            Numeric::parse(&text)
                .ok()?
                .rounded(scale.into(), Rounding::TowardZero),
        )
    }
}

impl From<i64> for Numeric {
    fn from(integer: i64) -> Numeric {
        Numeric::scaled(integer.into(), 0)
    }
}

impl Display for Numeric {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (magnitude, scale) = (self.digits.magnitude(), self.scale as usize);
        let digits = match u64::try_from(magnitude) {
            Ok(small) => format!("{small:00$}", scale + 1),
            Err(_) => format!("{:0>1$}", magnitude.to_string(), scale + 1),
        };
        let (whole, fraction) = digits.split_at(digits.len() - scale);
        let (sign, point) = (
            if self.sign() < 0 { "-" } else { "" },
            if scale > 0 { "." } else { "" },
        );
        write!(f, "{sign}{whole}{point}{fraction}")
    }
}

impl IntoValue for Numeric {
    fn into_value(self) -> Result<Value> {
        let text = self.to_string();
        match self.scale.max(text.len() as u32 - self.scale) > DIGITS_MAX {
            true => Err(too_long()),
            false => Ok(Value::Text(text)),
        }
    }
}
