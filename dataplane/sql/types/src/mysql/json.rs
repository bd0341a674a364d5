//! MySQL's `json`. Its text is that of a `jsonb`, but a number with a point is read as a double.

use super::{Class, format};
use crate::json::{Json, Kind, normalized, quoted};
use crate::numeric::{Numeric, Rounding};
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Type, Value, state};

/// Returns the working form.
pub(crate) fn parse(text: &str) -> Result<String> {
    let as_double = |number: Numeric| match number.scale() {
        0 => Ok(number),
        _ => double(number.to_float()),
    };
    let parsed = Json::parse(text).and_then(|json| json.normalized(as_double));
    parsed.map_err(|error| match error.message.split_once(": ") {
        Some((_, cause)) => Error::new(state::INVALID_JSON, format_args!("Invalid JSON text: {cause}")),
        None => error,
    })
}

fn double(real: f64) -> Result<Numeric> {
    let number = Numeric::read(Raw::Real(real))?;
    Ok(number.rounded(number.scale().max(1).into(), Rounding::Nearest))
}

/// The text of the JSON value that stands for a value of SQL. A text is a string.
pub(crate) fn of_value(value: Raw<'_>, ty: Type) -> Result<String> {
    Ok(match ty.class() {
        _ if value == Raw::Null => "null".to_owned(),
        Class::Integer if ty.base == Base::Bool => raw::boolean(value)?.to_string(),
        Class::Integer | Class::Decimal => Numeric::parse(&format::string(value, ty)?)?.to_string(),
        Class::Double => double(raw::float(value)?)?.to_string(),
        Class::Json => normalized(raw::string(value)?)?,
        Class::Binary => return Err(Error::unsupported("a binary string in JSON")),
        _ => quoted(&format::string(value, ty.with_places(Some(6)))?),
    })
}

/// The value of SQL from which a JSON value is converted to a number.
pub(super) fn scalar(text: &str) -> Result<(Value, Type)> {
    let json = Json::parse(text)?;
    Ok(match json.kind() {
        Kind::Number => match json.number()? {
            number if number.scale() > 0 => (number.to_float().into_value()?, Class::Double.ty()),
            number => (number.into_value()?, Class::Decimal.ty()),
        },
        Kind::Bool => ((json.text() == "true").into_value()?, Class::Integer.ty()),
        _ => {
            return Err(Error::unsupported(
                "JSON other than a number or a boolean as a number",
            ));
        }
    })
}
