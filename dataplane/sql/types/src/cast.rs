//! Conversions between types, and between the working form and the stored one.

use crate::json::{self, Kind};
use crate::numeric::{Numeric, Rounding};
use crate::raw::{self, IntoValue, raw};
use crate::time::{Interval, Local};
use crate::vectors::{self, bad_data};
use crate::{Base, Error, Raw, Result, Shape, Type, Value, Zone, array, bits, shapes, state, text};

/// Where a conversion is allowed. Each context also allows those of the ones before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Context {
    /// In any expression.
    Implicit,
    /// When a value is stored.
    Assignment,
    /// Only in a CAST.
    Explicit,
}

/// The first context in which PostgreSQL converts `from` to `to`.
pub fn context(from: Type, to: Type) -> Option<Context> {
    use Base::*;
    use Context::{Assignment, Explicit, Implicit};
    let is_string = |ty: Type| ty.scalar().is_some_and(|base| base.is_string());
    Some(match (from.scalar(), to.scalar()) {
        (Some(Record), _) | (_, Some(Record | Unknown | Dynamic)) => return (from == to).then_some(Implicit),
        (Some(Unknown), _) => Implicit,
        (Some(Dynamic), _) => Explicit,
        (None, None) if to.shape == Shape::Array || from == to => {
            return context(from.element(), to.element());
        }
        (Some(Enum), Some(Enum)) => return (from == to).then_some(Implicit),
        (Some(from), Some(to)) if from == to => Implicit,
        (Some(Cidr), Some(Inet)) | (Some(Citext), Some(Text | Varchar)) | (Some(Text), Some(Regconfig)) => {
            Implicit
        }
        (Some(Regproc), Some(Regprocedure)) | (Some(Regprocedure), Some(Regproc)) => Implicit,
        (Some(Inet), Some(Cidr)) => Assignment,
        (Some(from), Some(to)) if from.is_number() && to.is_number() => {
            if from < to {
                Implicit
            } else {
                Assignment
            }
        }
        (Some(from), Some(to)) if to.is_oid() && (from.is_integer() || from == Oid) => Implicit,
        (Some(from), Some(Oid)) if from.is_oid() => Implicit,
        (Some(from), Some(Int4 | Int8)) if from.is_oid() => Assignment,
        (Some(Text | Varchar), Some(Regclass)) => Implicit,
        (Some(Text | Varchar | Bpchar), Some(Text | Varchar | Bpchar | Name))
        | (Some(Name | Char), Some(Text)) => Implicit,
        (Some(Date), Some(Timestamp | Timestamptz)) | (Some(Timestamp), Some(Timestamptz)) => Implicit,
        (Some(Time), Some(Interval)) => Implicit,
        (Some(Timestamp | Timestamptz), Some(Date | Time | Timestamp)) | (Some(Interval), Some(Time)) => {
            Assignment
        }
        (Some(Json), Some(Jsonb)) | (Some(Jsonb), Some(Json)) => Assignment,
        (Some(Geometry), Some(Geography | Bytea)) | (Some(Text | Bytea), Some(Geometry)) => Implicit,
        (Some(Geography), Some(Geometry | Bytea)) | (Some(Bytea), Some(Geography)) => Explicit,
        (Some(from), Some(to)) if from.is_vector() && to.is_vector() => {
            if from < to {
                Implicit
            } else {
                Assignment
            }
        }
        (None, Some(to)) if to.is_vector() && matches!(from.base, Int4 | Float4 | Float8 | Numeric) => {
            Assignment
        }
        (Some(Vector | Halfvec), None) if to.base == Float4 => Assignment,
        (Some(Bit), Some(Varbit)) | (Some(Varbit), Some(Bit)) => Implicit,
        (Some(Geometry), Some(Json | Jsonb)) => Explicit,
        (Some(Bool), Some(Int4)) | (Some(Int4), Some(Bool)) => Explicit,
        (Some(Jsonb), Some(to)) if to.is_number() || to == Bool => Explicit,
        _ if is_string(to) => Assignment,
        _ if is_string(from) => Explicit,
        _ => return None,
    })
}

/// Whether the working form of every value stays as it is.
pub fn keeps_form(from: Type, to: Type, zone: &Zone) -> bool {
    use Base::*;
    let is_wider = match (
        from.length().zip(to.length()),
        from.precision().zip(to.precision()),
    ) {
        _ if to.modifier < 0 || from.element() == to.element() => true,
        (Some((from, wider)), _) => to.base == Varchar && from <= wider,
        (_, Some((from, wider))) => from.0 <= wider.0 && from.1 == wider.1,
        _ => to.base.is_temporal() && to.modifier == 6,
    };
    let is_same = match (from.base, to.base) {
        (from, to) if from == to => true,
        (from, to) if from.is_integer() && to.is_integer() => from < to,
        (from, to) if to.is_oid() => from.is_oid() || from.is_integer(),
        (from, Int4 | Int8) if from.is_oid() => true,
        (Bool, Int4) | (Jsonb, Json) | (Text | Varchar | Name | Char, Text | Varchar | Bpchar) => true,
        (Float4, Float8) => !from.is_array(),
        (Enum | Citext, Text | Varchar) | (Text | Varchar, Citext) => true,
        (Timestamp, Timestamptz) | (Timestamptz, Timestamp) => zone.is_utc(),
        _ => false,
    };
    from.is_array() == to.is_array() && is_same && is_wider
}

pub(crate) fn in_range(integer: i64, base: Base) -> Result<i64> {
    let fits = match base {
        Base::Int2 => i16::try_from(integer).is_ok(),
        Base::Int4 => i32::try_from(integer).is_ok(),
        Base::Int8 | Base::Tid => true,
        _ => u32::try_from(integer).is_ok(),
    };
    fits.then_some(integer)
        .ok_or_else(|| Error::out_of_range(base.ty().sql_name()))
}

/// Checks the result of an operation on integers. `None` stands for an overflow.
pub(crate) fn integer(integer: Option<i64>, base: Base) -> Result<Value> {
    in_range(
        integer.ok_or_else(|| Error::out_of_range(base.ty().sql_name()))?,
        base,
    )?
    .into_value()
}

/// Converts a value. Only an explicit cast cuts a string that is too long.
pub fn convert(value: Raw<'_>, from: Type, to: Type, context: Context, zone: &Zone) -> Result<Value> {
    match (from.is_array(), to.is_array()) {
        _ if value == Raw::Null => Ok(Value::Null),
        (true, true) => {
            let converted =
                |element: Result<Value>| convert(raw(&element?), from.element(), to.element(), context, zone);
            array::write(array::read(value, from)?.map(converted), to)
        }
        (true, false) if to.base.is_vector() => {
            let number = |element: Result<Value>| match element? {
                Value::Null => Err(Error::new(
                    state::NULL_VALUE_NOT_ALLOWED,
                    "array must not contain nulls",
                )),
                number => Ok(
                    raw::float(raw(&convert_scalar(raw(&number), from.base, Base::Float8, zone)?))? as f32,
                ),
            };
            let values = array::read(value, from)?.map(number).collect::<Result<_>>()?;
            fit(vectors::Vector::dense(values).into_value(to.base)?, to, context)
        }
        (false, true) if from.base.is_vector() => {
            let values = vectors::Vector::read(value, from.base)?.values;
            array::write(values.into_iter().map(|value| f64::from(value).into_value()), to)
        }
        (false, true) => {
            let parsed = text::input(&text::output(value, from, zone)?, to, zone)?;
            convert(raw(&parsed), to.plain(), to, context, zone)
        }
        (true, false) => fit(
            text::input(&text::output(value, from, zone)?, to, zone)?,
            to,
            context,
        ),
        (false, false) => fit(convert_scalar(value, from.base, to.base, zone)?, to, context),
    }
}

fn convert_scalar(value: Raw<'_>, from: Base, to: Base, zone: &Zone) -> Result<Value> {
    use Base::{Bool, Bpchar, Date, Float4, Float8, Int4, Time, Timestamp, Timestamptz};
    match (from, to) {
        _ if from == to => raw::owned(value),
        (Int4, Bool) => (raw::integer(value)? != 0).into_value(),
        (Bool, _) if to.is_string() => raw::boolean(value)?.to_string().into_value(),
        _ if from.is_whole() && to.is_whole() && to != Bool => integer(Some(raw::integer(value)?), to),
        (Base::Numeric, _) if to.is_integer() => integer(Numeric::read(value)?.to_integer(), to),
        (Float4 | Float8, _) if to.is_integer() => {
            let whole = raw::float(value)?.round_ties_even();
            integer(
                (i64::MIN as f64..i64::MAX as f64)
                    .contains(&whole)
                    .then_some(whole as i64),
                to,
            )
        }
        (Float4, Base::Numeric) => Numeric::of_float(raw::float(value)?, 6)?.into_value(),
        (Float8, Base::Numeric) => Numeric::of_float(raw::float(value)?, 15)?.into_value(),
        (Float4, Float8) => raw::float(value)?.into_value(),
        (Float8, Float4) => {
            let real = raw::float(value)?;
            let narrow = f64::from(real as f32);
            match narrow.is_infinite() == real.is_infinite() && (narrow == 0.0) == (real == 0.0) {
                true => narrow.into_value(),
                false => Err(Error::out_of_range("real")),
            }
        }
        (Date | Timestamp | Timestamptz, _) if to.is_temporal() => {
            let time = Local::read(value, from)?;
            let local = if from == Timestamptz {
                zone.to_local(time)
            } else {
                time
            };
            match to {
                Timestamptz => zone.to_utc(local).to_value(to),
                Time => Local(local.time_of_day()).to_value(to),
                _ => local.to_value(to),
            }
        }
        (Base::Interval, Time) => Local(Local(Interval::read(value)?.micros).time_of_day()).to_value(to),
        (Base::Geometry, Base::Json) => shapes::read(value)?.to_json().into_value(),
        (Base::Geometry, Base::Jsonb) => json::normalized(&shapes::read(value)?.to_json())?.into_value(),
        (Base::Jsonb, _) if to.is_number() || to == Bool => match json::Json::parse(raw::string(value)?)? {
            json if json.kind() == Kind::Bool && to == Bool => (json.text() == "true").into_value(),
            json if json.kind() == Kind::Number && to != Bool => {
                convert_scalar(raw(&json.number()?.into_value()?), Base::Numeric, to, zone)
            }
            _ => Err(Error::invalid_argument(format_args!(
                "cannot cast this jsonb value to type {}",
                to.ty().sql_name()
            ))),
        },
        (Base::Inet | Base::Cidr, _) if to == Base::Cidr || to.is_string() => {
            let address = crate::network::Address::parse(raw::string(value)?, Base::Inet)?;
            if to == Base::Cidr {
                address.network()
            } else {
                address
            }
            .text(Base::Cidr)
            .into_value()
        }
        _ if from.is_vector() && to.is_vector() => vectors::Vector::read(value, from)?.into_value(to),
        _ if to.is_shape() => shapes::convert(value, to),
        (_, Base::Bytea) if from.is_shape() => shapes::read(value)?.to_ewkb().into_value(),
        (Bpchar, _) if to.is_string() => {
            text::input(raw::string(value)?.trim_end_matches(' '), to.ty(), zone)
        }
        _ => text::input(&text::output(value, from.ty(), zone)?, to.ty(), zone),
    }
}

/// Applies the length or the precision of a type.
fn fit(value: Value, ty: Type, context: Context) -> Result<Value> {
    match (value, ty.length()) {
        (value, _) if ty.modifier < 0 => Ok(value),
        (Value::Text(mut text), Some(length)) => {
            match text.char_indices().nth(length) {
                Some((end, _))
                    if context == Context::Explicit || text[end..].bytes().all(|byte| byte == b' ') =>
                {
                    text.truncate(end)
                }
                Some(_) => {
                    let message = format_args!("value too long for type {}", ty.sql_name());
                    return Err(Error::new(state::STRING_DATA_RIGHT_TRUNCATION, message));
                }
                None if ty.base == Base::Bpchar => {
                    text.extend(std::iter::repeat_n(' ', length - text.chars().count()))
                }
                None => {}
            }
            Ok(Value::Text(text))
        }
        (Value::Text(digits), _) if ty.base.is_bits() => bits::fit(digits, ty, context)?.into_value(),
        (value, _) if ty.base.is_vector() => match vectors::Vector::read(raw(&value), ty.base)?.dimensions {
            dimensions if dimensions == ty.modifier as usize => Ok(value),
            dimensions => Err(bad_data(format_args!(
                "expected {} dimensions, not {dimensions}",
                ty.modifier
            ))),
        },
        (value, _) if ty.base.is_shape() => shapes::fit(raw(&value), ty),
        (value, _) if ty.base == Base::Numeric => Numeric::read(raw(&value))?.fit(ty)?.into_value(),
        (value, _) if ty.base.is_temporal() => Local::read(raw(&value), ty.base)?
            .rounded(ty.modifier, ty.base)
            .to_value(ty.base),
        (value, _) => Ok(value),
    }
}

/// Converts the value of a column to the working form.
pub(crate) fn load(value: Raw<'_>, ty: Type) -> Result<Value> {
    if ty.is(Base::Numeric) {
        let number = Numeric::read(value)?;
        let scale = ty.precision().map_or(0, |(_, scale)| scale).max(number.scale());
        return number.rounded(scale.into(), Rounding::Nearest).into_value();
    }
    let utc = Zone::default();
    match ty.scalar().filter(|base| base.is_temporal()) {
        Some(base) => Local::read(value, base)?.to_value(base),
        None => text::input(&text::output(value, ty, &utc)?, ty, &utc)
            .map_err(|_| raw::mismatch(value, &ty.sql_name())),
    }
}

/// Converts a `numeric` to the integer or the float that a column of type `ty` stores. Only a column without
/// a scale may lose digits, and only after the point.
pub fn store(value: Raw<'_>, ty: Type) -> Result<Value> {
    let number = Numeric::read(value)?;
    match number.stored() {
        (stored, true) => Ok(stored),
        (Value::Real(real), _) if ty.modifier < 0 && (f64::MIN_POSITIVE..1e15).contains(&real.abs()) => {
            Ok(Numeric::of_float(real, 15)?.stored().0)
        }
        _ => Err(Error::new(
            state::NUMERIC_VALUE_OUT_OF_RANGE,
            format_args!(
                "cannot store {number} exactly: a numeric column keeps 15 significant digits; round it, or use text"
            ),
        )),
    }
}

/// The integer or the float that is exactly this `numeric`, if there is one.
pub fn exactly_stored(value: Raw<'_>) -> Option<Value> {
    let (stored, is_exact) = Numeric::read(value).ok()?.stored();
    is_exact.then_some(stored)
}
