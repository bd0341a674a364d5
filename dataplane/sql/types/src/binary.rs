//! PostgreSQL's binary format.

use crate::network::Address;
use crate::numeric::Numeric;
use crate::raw::{self, IntoValue, raw};
use crate::time::{DAY, Interval, Local, POSTGRES_EPOCH};
use crate::vectors::Vector;
use crate::{Base, Error, Raw, Result, Shape, Type, Value, Zone, array, bits, cast, shapes, state, text};
use uuid::Uuid;

/// The first byte of a `jsonb`.
const JSONB_VERSION: u8 = 1;

/// Converts a value to the working form. The type's modifier is not applied.
pub fn input(bytes: &[u8], ty: Type) -> Result<Value> {
    let invalid = || {
        let message = format_args!("incorrect binary data format for type {}", ty.sql_name());
        Error::new(state::INVALID_BINARY_REPRESENTATION, message)
    };
    let Some(base) = ty.scalar() else {
        return array(bytes, ty, &invalid).ok_or_else(invalid)?;
    };
    if usize::try_from(ty.size()).is_ok_and(|size| size != bytes.len()) && !base.is_string() {
        return Err(invalid());
    }
    let as_text = |bytes| text::input(raw::utf8(bytes)?, ty, &Zone::default());
    match base {
        Base::Bool => (bytes != [0]).into_value(),
        _ if base.is_integer() => signed(bytes).into_value(),
        _ if base.is_oid() => i64::from(signed(bytes) as u32).into_value(),
        Base::Numeric => Numeric::from_binary(bytes).ok_or_else(invalid)?.into_value(),
        Base::Float4 => f64::from(f32::from_bits(signed(bytes) as u32)).into_value(),
        Base::Float8 => f64::from_bits(signed(bytes) as u64).into_value(),
        Base::Bytea => bytes.to_vec().into_value(),
        _ if base.is_shape() => shapes::convert(Raw::Blob(bytes), base),
        _ if base.is_vector() => Vector::from_binary(bytes, base)
            .ok_or_else(invalid)??
            .into_value(base),
        _ if base.is_bits() => bits::from_binary(bytes).ok_or_else(invalid)?.into_value(),
        Base::Date => Local::new(signed(bytes).checked_mul(DAY).and_then(from_epoch))?.to_value(base),
        Base::Time if !(0..=DAY).contains(&signed(bytes)) => Err(invalid()),
        Base::Time => Local(signed(bytes)).to_value(base),
        Base::Timestamp | Base::Timestamptz => Local::new(from_epoch(signed(bytes)))?.into_value(),
        Base::Interval => {
            let [micros, days, months] =
                [&bytes[..8], &bytes[8..12], &bytes[12..]].map(|it| signed(it).into());
            Interval::new(months, days, micros)?.into_value()
        }
        Base::Uuid => Uuid::from_slice(bytes)
            .map_err(|_| invalid())?
            .to_string()
            .into_value(),
        Base::Tid => signed(bytes).into_value(),
        Base::Inet | Base::Cidr => Address::from_binary(bytes)
            .ok_or_else(invalid)?
            .text(base)
            .into_value(),
        Base::Tsvector | Base::Tsquery | Base::Regconfig => Err(no_binary_form(ty)),
        Base::Jsonb | Base::Jsonpath => as_text(bytes.strip_prefix(&[JSONB_VERSION]).ok_or_else(invalid)?),
        _ => as_text(bytes),
    }
}

fn no_binary_form(ty: Type) -> Error {
    Error::unsupported(format_args!("the binary format of {}", ty.sql_name()))
}

fn from_epoch(micros: i64) -> Option<i64> {
    micros.checked_add(POSTGRES_EPOCH)
}

/// Reads a big-endian integer of up to eight bytes.
fn signed(bytes: &[u8]) -> i64 {
    let sign = bytes
        .first()
        .map_or(0, |first| i64::from(first.cast_signed() >> 7));
    bytes.iter().fold(sign, |sum, byte| sum << 8 | i64::from(*byte))
}

/// An array has its dimensions, a flag for NULLs, the oid of its elements, each dimension's length and first
/// subscript, and then each element after its length.
fn array(mut rest: &[u8], ty: Type, invalid: &dyn Fn() -> Error) -> Option<Result<Value>> {
    let field = |rest: &mut &[u8]| rest.split_off(..4).map(signed);
    let (dimensions, _, oid) = (field(&mut rest)?, field(&mut rest)?, field(&mut rest)?);
    let count = match dimensions {
        0 => 0,
        1 => {
            let (count, first) = (field(&mut rest)?, field(&mut rest)?);
            // JDBC sends 1, and so do all others but for vectors.
            (first == 1 || count == 0 || ty.shape == Shape::Vector).then_some(count)?
        }
        _ => return Some(Err(Error::unsupported("an array of more than one dimension"))),
    };
    if oid != i64::from(ty.element().oid()) {
        return None;
    }
    let element = |_| match usize::try_from(field(&mut rest).ok_or_else(invalid)?) {
        Ok(length) => input(rest.split_off(..length).ok_or_else(invalid)?, ty.element()),
        Err(_) => Ok(Value::Null),
    };
    let array = array::write((0..count).map(element), ty);
    (rest.is_empty() || array.is_err()).then_some(array)
}

/// Appends a value after its length, which is -1 for NULL.
pub fn output_with_length(value: Raw<'_>, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    out.extend((-1_i32).to_be_bytes());
    if value != Raw::Null {
        let start = out.len();
        output(value, ty, out)?;
        let length = (out.len() - start) as u32;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}

/// Appends a value that is not NULL.
pub fn output(value: Raw<'_>, ty: Type, out: &mut Vec<u8>) -> Result<()> {
    let Some(base) = ty.scalar() else {
        let (mut count, mut has_null) = (0_u32, false);
        for element in array::read(value, ty)? {
            count += 1;
            has_null |= element? == Value::Null;
        }
        let is_filled = count > 0;
        let first = u32::from(ty.shape == Shape::Array);
        let header = [
            is_filled.into(),
            has_null.into(),
            ty.element().oid(),
            count,
            first,
        ];
        out.extend(
            header[..if is_filled { 5 } else { 3 }]
                .iter()
                .flat_map(|field| field.to_be_bytes()),
        );
        return array::read(value, ty)?
            .try_for_each(|element| output_with_length(raw(&element?), ty.element(), out));
    };
    let mut put = |number: i64, size: i16| out.extend(&number.to_be_bytes()[8 - size as usize..]);
    match base {
        Base::Bool => put(raw::boolean(value)?.into(), 1),
        _ if base.is_oid() && matches!(value, Raw::Text(_)) => put(text::named_oid(value)?.0.into(), 4),
        _ if base.is_whole() => put(cast::in_range(raw::integer(value)?, base)?, ty.size()),
        Base::Float4 => put((raw::float(value)? as f32).to_bits().into(), 4),
        Base::Float8 => put(raw::float(value)?.to_bits().cast_signed(), 8),
        Base::Date => put((Local::read(value, base)?.0 - POSTGRES_EPOCH) / DAY, 4),
        Base::Time => put(Local::read(value, base)?.0, 8),
        Base::Timestamp | Base::Timestamptz => put(Local::read(value, base)?.0 - POSTGRES_EPOCH, 8),
        Base::Interval => {
            let interval = Interval::read(value)?;
            put(interval.micros, 8);
            put(interval.days.into(), 4);
            put(interval.months.into(), 4);
        }
        Base::Numeric => Numeric::read(value)?.to_binary(out),
        Base::Bytea => out.extend(raw::bytes(value)?),
        Base::Inet | Base::Cidr => Address::parse(raw::string(value)?, base)?.to_binary(base, out),
        Base::Tsvector => crate::search::Vector::parse(raw::string(value)?)?.to_binary(out),
        Base::Tsquery | Base::Jsonpath | Base::Regconfig => return Err(no_binary_form(ty)),
        _ if base.is_shape() => out.extend(shapes::read(value)?.to_ewkb()),
        _ if base.is_vector() => Vector::read(value, base)?.to_binary(base, out),
        _ if base.is_bits() => bits::to_binary(&bits::parse(raw::string(value)?)?, out),
        Base::Uuid => out.extend(text::read_uuid(value)?.as_bytes()),
        Base::Char => out.push(raw::bytes(value)?.first().copied().unwrap_or(0)),
        _ => {
            out.extend((base == Base::Jsonb).then_some(JSONB_VERSION));
            out.extend(text::output(value, ty, &Zone::default())?.as_bytes());
        }
    }
    Ok(())
}
