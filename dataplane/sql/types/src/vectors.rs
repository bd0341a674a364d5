//! pgvector's types `vector`, `halfvec` and `sparsevec`.
//!
//! The working form of the first two is libSQL's blob, so SQLite's dialect and its indexes see the same values.
//! That of `sparsevec` is its text.

use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Value, state, text};
use half::f16;

/// LIMIT: these are pgvector's. The first also counts the elements of a sparse vector that are not zero.
pub(crate) const DIMENSIONS_MAX: i32 = 16_000;
pub(crate) const SPARSE_DIMENSIONS_MAX: i32 = 1_000_000_000;

/// The last byte of libSQL's blobs with 32-bit and with 16-bit floats. The first is optional.
const SINGLES: u8 = 1;
const HALVES: u8 = 5;

/// A value of any of the three types.
pub(crate) struct Vector {
    pub dimensions: usize,
    /// The ascending positions of the values, from 0. A dense vector has none.
    places: Option<Vec<u32>>,
    pub values: Vec<f32>,
}

pub(crate) fn bad_data(message: impl std::fmt::Display) -> Error {
    Error::new(state::DATA_EXCEPTION, message)
}

impl Vector {
    pub fn dense(values: Vec<f32>) -> Vector {
        Vector {
            dimensions: values.len(),
            places: None,
            values,
        }
    }

    fn sparse(dimensions: i64, mut elements: Vec<(i64, f32)>) -> Result<Vector> {
        elements.sort_by_key(|(place, _)| *place);
        if elements.iter().any(|(place, _)| !(0..dimensions).contains(place)) {
            return Err(bad_data("sparsevec index out of bounds"));
        }
        if elements.array_windows().any(|[first, next]| first.0 == next.0) {
            return Err(bad_data("sparsevec indices must not contain duplicates"));
        }
        Ok(Vector {
            dimensions: dimensions.max(0) as usize,
            places: Some(elements.iter().map(|(place, _)| *place as u32).collect()),
            values: elements.iter().map(|(_, value)| *value).collect(),
        })
    }

    /// Reads the working form, or the text that SQLite's dialect may have stored instead.
    pub fn read(value: Raw<'_>, base: Base) -> Result<Vector> {
        let singles = |bytes: &[u8]| {
            bytes
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(f32::from_le_bytes)
                .collect()
        };
        Ok(Vector::dense(match value {
            Raw::Text(_) => return Vector::parse(raw::string(value)?, base),
            Raw::Blob(bytes) if bytes.len() % 4 == 0 => singles(bytes),
            Raw::Blob([bytes @ .., SINGLES]) if bytes.len() % 4 == 0 => singles(bytes),
            Raw::Blob([bytes @ .., HALVES]) if bytes.len() % 2 == 0 => bytes
                .as_chunks()
                .0
                .iter()
                .map(|pair| f16::from_le_bytes(*pair).to_f32())
                .collect(),
            _ => return Err(raw::mismatch(value, &base.ty().sql_name())),
        }))
    }

    /// Reads `[1,0,2]`, or for a sparse vector `{1:1,3:2}/3`.
    pub fn parse(text: &str, base: Base) -> Result<Vector> {
        let invalid = || Error::invalid_input(base.ty().sql_name(), text);
        let number = |item: &str| match item.trim_ascii().parse::<f32>().map_err(|_| invalid())? {
            value if value.is_infinite() && item.contains(|letter: char| letter.is_ascii_digit()) => {
                Err(Error::out_of_range(base.ty().sql_name()))
            }
            value => Ok(value),
        };
        let integer = |item: &str| {
            item.trim_ascii()
                .parse::<i32>()
                .map(i64::from)
                .map_err(|_| invalid())
        };
        orion_heap::reserve(4 * text.len());
        if base != Base::Sparsevec {
            let values = items(text, '[', ']').ok_or_else(invalid)?.map(number);
            return values.collect::<Result<_>>().map(Vector::dense);
        }
        let (list, dimensions) = text.rsplit_once('/').ok_or_else(invalid)?;
        let element = |item: &str| {
            let (place, value) = item.split_once(':').ok_or_else(invalid)?;
            Ok((integer(place)? - 1, number(value)?))
        };
        let elements = items(list, '{', '}').ok_or_else(invalid)?.map(element);
        Vector::sparse(integer(dimensions)?, elements.collect::<Result<_>>()?)
    }

    /// `None` if the lengths do not fit.
    pub fn from_binary(bytes: &[u8], base: Base) -> Option<Result<Vector>> {
        if base == Base::Sparsevec {
            let ([dimensions, count, [0, 0, 0, 0], rest @ ..], []) = bytes.as_chunks::<4>() else {
                return None;
            };
            let (places, values) = rest.split_at_checked(u32::from_be_bytes(*count) as usize)?;
            let element = |(place, value): (&[u8; 4], &[u8; 4])| {
                (i32::from_be_bytes(*place).into(), f32::from_be_bytes(*value))
            };
            let elements = places.iter().zip(values).map(element).collect();
            let dimensions = i32::from_be_bytes(*dimensions).into();
            return (places.len() == values.len()).then(|| Vector::sparse(dimensions, elements));
        }
        let [high, low, 0, 0, rest @ ..] = bytes else {
            return None;
        };
        let (values, size): (Vec<f32>, usize) = match base {
            Base::Halfvec => (
                rest.as_chunks()
                    .0
                    .iter()
                    .map(|pair| f16::from_be_bytes(*pair).to_f32())
                    .collect(),
                2,
            ),
            _ => (
                rest.as_chunks()
                    .0
                    .iter()
                    .copied()
                    .map(f32::from_be_bytes)
                    .collect(),
                4,
            ),
        };
        (rest.len() == size * usize::from(u16::from_be_bytes([*high, *low])))
            .then(|| Ok(Vector::dense(values)))
    }

    pub fn to_binary(&self, base: Base, out: &mut Vec<u8>) {
        match &self.places {
            Some(places) => {
                let header = [self.dimensions as u32, places.len() as u32, 0];
                out.extend(
                    header
                        .iter()
                        .chain(places)
                        .flat_map(|number| number.to_be_bytes()),
                );
            }
            None => out.extend(((self.dimensions as u32) << 16).to_be_bytes()),
        }
        match base {
            Base::Halfvec => out.extend(
                self.values
                    .iter()
                    .flat_map(|value| f16::from_f32(*value).to_be_bytes()),
            ),
            _ => out.extend(self.values.iter().flat_map(|value| value.to_be_bytes())),
        }
    }

    pub fn to_text(&self, base: Base) -> String {
        if base != Base::Sparsevec {
            return format!(
                "[{}]",
                Vec::from_iter(self.values.iter().map(|value| text::float(*value, 6))).join(",")
            );
        }
        let element = |(place, value): (u32, f32)| format!("{}:{}", place + 1, text::float(value, 6));
        format!(
            "{{{}}}/{}",
            Vec::from_iter(self.nonzero().map(element)).join(","),
            self.dimensions
        )
    }

    fn nonzero(&self) -> impl Iterator<Item = (u32, f32)> {
        let place = |index: usize| self.places.as_ref().map_or(index as u32, |places| places[index]);
        let elements = self
            .values
            .iter()
            .enumerate()
            .map(move |(index, value)| (place(index), *value));
        elements.filter(|(_, value)| *value != 0.0)
    }

    /// Checks the vector, and returns the working form of a type.
    pub fn into_value(self, base: Base) -> Result<Value> {
        let name = base.ty().sql_name();
        let (most, stored) = match base {
            Base::Sparsevec => (SPARSE_DIMENSIONS_MAX, self.nonzero().count()),
            _ => (DIMENSIONS_MAX, 0),
        };
        let too_many = |what: String| {
            Error::new(
                state::PROGRAM_LIMIT_EXCEEDED,
                format_args!("{name} cannot have more than {what}"),
            )
        };
        match self.values.iter().find(|value| !value.is_finite()) {
            Some(value) if value.is_nan() => return Err(bad_data(format_args!("NaN not allowed in {name}"))),
            Some(_) => return Err(bad_data(format_args!("infinite value not allowed in {name}"))),
            None if self.dimensions == 0 => {
                return Err(bad_data(format_args!("{name} must have at least 1 dimension")));
            }
            None if self.dimensions > most as usize => return Err(too_many(format!("{most} dimensions"))),
            None if stored > DIMENSIONS_MAX as usize => {
                return Err(too_many(format!("{DIMENSIONS_MAX} non-zero elements")));
            }
            None if base == Base::Sparsevec => return self.to_text(base).into_value(),
            None => {}
        }
        let places = 0..self.dimensions as u32;
        let values = self.scattered(places);
        if base == Base::Vector {
            return Vec::from_iter(values.into_iter().flat_map(f32::to_le_bytes)).into_value();
        }
        let halves = Vec::from_iter(values.into_iter().map(f16::from_f32));
        match halves.iter().all(|half| half.is_finite()) {
            true => {
                Vec::from_iter(halves.into_iter().flat_map(f16::to_le_bytes).chain([HALVES])).into_value()
            }
            false => Err(Error::out_of_range(name)),
        }
    }

    /// The values at these positions. A dense vector returns all of its own.
    fn scattered(self, wanted: impl Iterator<Item = u32>) -> Vec<f32> {
        match self.places {
            Some(places) => wanted
                .map(|place| {
                    places
                        .binary_search(&place)
                        .map_or(0.0, |index| self.values[index])
                })
                .collect(),
            None => self.values,
        }
    }

    /// The values of two vectors of one type, at each position where either has one.
    pub fn aligned(self, other: Vector, base: Base) -> Result<[Vec<f32>; 2]> {
        if self.dimensions != other.dimensions {
            let name = base.ty().sql_name();
            return Err(bad_data(format_args!(
                "different {name} dimensions {} and {}",
                self.dimensions, other.dimensions
            )));
        }
        let mut places = Vec::from_iter(self.places.iter().chain(&other.places).flatten().copied());
        places.sort_unstable();
        places.dedup();
        Ok([self, other].map(|vector| vector.scattered(places.iter().copied())))
    }
}

/// The items of a list between two brackets.
fn items(text: &str, open: char, close: char) -> Option<impl Iterator<Item = &str>> {
    let list = text.trim_ascii().strip_prefix(open)?.strip_suffix(close)?;
    Some(list.split(',').filter(|_| !list.trim_ascii().is_empty()))
}
