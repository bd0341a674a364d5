//! PostGIS's types `geometry` and `geography`. Their working form is the blob that `orion-geometry` stores.

use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Type, Value, state};
use orion_geometry::{Kind, Shape, Space};

/// The bit of a modifier that demands altitudes.
pub(crate) const HAS_Z: i32 = 2;

/// Reads the arguments of a type, as in `point, 4326`. The encoding is PostGIS's.
pub(crate) fn modifier(base: Base, arguments: &str) -> Option<i32> {
    let default = if base == Base::Geography { "4326" } else { "0" };
    let (kind, srid) = arguments.split_once(',').unwrap_or((arguments, default));
    let kind = kind.trim().trim_matches(['\'', '"']);
    let (kind, altitudes) = kind.strip_suffix('z').map_or((kind, 0), |kind| (kind, HAS_Z));
    let kind = match kind {
        "geometry" => 0,
        name => Kind::named(name)? as i32,
    };
    let srid = srid
        .trim()
        .parse::<i32>()
        .ok()
        .filter(|srid| (-1..=999_999).contains(srid))?;
    let srid = if srid > 0 { srid } else { default.parse().ok()? };
    (base == Base::Geometry || srid == 4326).then_some(srid << 8 | kind << 2 | altitudes)
}

/// The type and the SRID that a modifier demands.
fn demands(modifier: i32) -> (Option<Kind>, i32) {
    (Kind::numbered(modifier.cast_unsigned() >> 2 & 63), modifier >> 8)
}

pub(crate) fn arguments(modifier: i32) -> String {
    let (kind, srid) = demands(modifier);
    let z = if modifier & HAS_Z == 0 { "" } else { "Z" };
    match (kind.map_or("Geometry", Kind::name), srid) {
        (kind, 0) => format!("({kind}{z})"),
        (kind, srid) => format!("({kind}{z},{srid})"),
    }
}

/// Reads a value in any form that the functions take.
pub(crate) fn read(value: Raw<'_>) -> Result<Shape> {
    orion_heap::reserve(orion_geometry::MEMORY_FACTOR * value.as_bytes().map_or(0, <[u8]>::len));
    match value {
        Raw::Blob(bytes) => Shape::from_wkb(bytes).map_err(Error::invalid_argument),
        Raw::Text(_) => Shape::from_text(raw::string(value)?).map_err(Error::invalid_argument),
        _ => Err(raw::mismatch(value, "geometry")),
    }
}

/// Converts such a value to the working form of a type.
pub(crate) fn convert(value: Raw<'_>, to: Base) -> Result<Value> {
    let space = if to == Base::Geography {
        Space::Globe
    } else {
        Space::Plane
    };
    let shape = read(value)?.into_space(space).map_err(Error::invalid_argument)?;
    shape.to_stored().into_value()
}

/// Checks a value against the modifier of its type. A value without an SRID gets that of the type.
pub(crate) fn fit(value: Raw<'_>, ty: Type) -> Result<Value> {
    let (mut shape, (kind, srid)) = (read(value)?, demands(ty.modifier));
    if shape.srid() == 0 {
        shape = shape.with_srid(srid.into()).map_err(Error::invalid_argument)?;
    }
    if kind.is_some_and(|kind| kind != shape.kind()) || (srid != 0 && srid != shape.srid()) {
        let (kind, srid) = (shape.kind().name(), shape.srid());
        let message = format_args!("a {kind} with the SRID {srid} does not match the type {ty}");
        return Err(Error::new(state::INVALID_PARAMETER_VALUE, message));
    }
    match (shape.altitudes().is_empty(), ty.modifier & HAS_Z == 0) {
        (false, true) => Err(Error::invalid_argument(format_args!(
            "the type {ty} has no altitudes; drop them with ST_Force2D"
        ))),
        (true, false) if !shape.is_empty() => Err(Error::invalid_argument(format_args!(
            "the type {ty} needs altitudes"
        ))),
        _ => shape.to_stored().into_value(),
    }
}
