//! MySQL's `json`. Its text is that of a `jsonb`, but a number with a point is read as a double.

use super::{Class, format};
use crate::json::Jsonb;
use crate::numeric::{Numeric, Rounding};
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Type, Value, state};

pub(crate) fn parse(text: &str) -> Result<Jsonb> {
    let mut json = Jsonb::parse(text).map_err(|error| match error.message.split_once(": ") {
        Some((_, cause)) => Error::new(state::INVALID_JSON, format_args!("Invalid JSON text: {cause}")),
        None => error,
    })?;
    let mut open = vec![&mut json];
    while let Some(value) = open.pop() {
        match value {
            Jsonb::Number(number) if number.scale() > 0 => *number = double(number.to_float())?,
            Jsonb::Array(items) => open.extend(items),
            Jsonb::Object(members) => open.extend(members.iter_mut().map(|it| &mut it.1)),
            _ => {}
        }
    }
    Ok(json)
}

fn double(real: f64) -> Result<Numeric> {
    let number = Numeric::read(Raw::Real(real))?;
    Ok(number.rounded(number.scale().max(1).into(), Rounding::Nearest))
}

/// The JSON value that stands for a value of SQL. A text is a string.
pub(crate) fn of_value(value: Raw<'_>, ty: Type) -> Result<Jsonb> {
    Ok(match ty.class() {
        _ if value == Raw::Null => Jsonb::Null,
        Class::Integer if ty.base == Base::Bool => Jsonb::Bool(raw::boolean(value)?),
        Class::Integer | Class::Decimal => Jsonb::Number(Numeric::parse(&format::string(value, ty)?)?),
        Class::Double => Jsonb::Number(double(raw::float(value)?)?),
        Class::Json => Jsonb::parse(raw::string(value)?)?,
        Class::Binary => return Err(Error::unsupported("a binary string in JSON")),
        _ => Jsonb::String(format::string(value, ty.with_places(Some(6)))?.into_owned()),
    })
}

/// The value of SQL from which a JSON value is converted to a number.
pub(super) fn scalar(text: &str) -> Result<(Value, Type)> {
    Ok(match Jsonb::parse(text)? {
        Jsonb::Number(number) if number.scale() > 0 => (number.to_float().into_value()?, Class::Double.ty()),
        Jsonb::Number(number) => (number.into_value()?, Class::Decimal.ty()),
        Jsonb::Bool(value) => (value.into_value()?, Class::Integer.ty()),
        _ => {
            return Err(Error::unsupported(
                "JSON other than a number or a boolean as a number",
            ));
        }
    })
}
