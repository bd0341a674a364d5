//! A [`Vector`] and libSQL's blob format.
//!
//! A blob of even length holds little-endian 32-bit floats. Any other blob ends with a byte that names its
//! [`Element`]:
//!
//! | element | data | trailer |
//! |---|---|---|
//! | `F32`, `F64`, `F16`, `BF16` | little-endian floats | the type byte |
//! | `Bit` | one bit each, lowest first, padded to an odd length | the unused bits, the type byte |
//! | `F8` | one byte each, padded to a multiple of 4; scale; offset | 0, the pad length, the type byte |
//!
//! The unused bits are all those between the last element and the type byte. The scale and the offset are
//! 32-bit floats.
//!
//! Conversions round as libSQL does, so that both produce the same bytes. The exception is the padding of
//! `F8`, which libSQL leaves uninitialized. Tested by `vectors_have_the_bytes_of_libsql`.

use super::VectorError;
use std::borrow::Cow;
use std::fmt;

/// LIMIT: the number of dimensions, as in libSQL. It bounds the time and the memory of each function call.
pub(super) const DIMENSIONS_MAX: usize = 65_536;

/// The type of a vector's elements. The discriminant is the blob's type byte.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) enum Element {
    F32 = 1,
    F64 = 2,
    Bit = 3,
    F8 = 4,
    F16 = 5,
    BF16 = 6,
}

impl Element {
    pub(in crate::sql) const ALL: [Element; 6] = [
        Element::F32,
        Element::F64,
        Element::Bit,
        Element::F8,
        Element::F16,
        Element::BF16,
    ];

    /// The names of the column type.
    fn names(self) -> [&'static str; 2] {
        match self {
            Element::F32 => ["F32_BLOB", "FLOAT32"],
            Element::F64 => ["F64_BLOB", "FLOAT64"],
            Element::Bit => ["F1BIT_BLOB", "FLOAT1BIT"],
            Element::F8 => ["F8_BLOB", "FLOAT8"],
            Element::F16 => ["F16_BLOB", "FLOAT16"],
            Element::BF16 => ["FB16_BLOB", "FLOATB16"],
        }
    }

    /// The length of a blob's data, without the trailer.
    fn data_bytes(self, dimensions: usize) -> usize {
        match self {
            Element::F32 => 4 * dimensions,
            Element::F64 => 8 * dimensions,
            Element::Bit => dimensions.div_ceil(8),
            Element::F8 => dimensions.next_multiple_of(4) + 8,
            Element::F16 | Element::BF16 => 2 * dimensions,
        }
    }
}

/// The type of a vector or of a vector column, such as `F32_BLOB(384)`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) struct ColumnType {
    pub(super) element: Element,
    pub(super) dimensions: usize,
}

impl ColumnType {
    /// Reads a column's declared type. `None` if it is not a vector type with valid dimensions.
    pub(super) fn parse(declared: &str) -> Option<ColumnType> {
        let (name, dimensions) = declared.trim().strip_suffix(')')?.split_once('(')?;
        let is_name = |known: &str| known.eq_ignore_ascii_case(name.trim_end());
        let is_named = |element: &Element| element.names().into_iter().any(is_name);
        let element = Element::ALL.into_iter().find(is_named)?;
        let dimensions = dimensions.trim().parse().ok()?;
        // libSQL cannot open a schema with an index on a type such as `F32_BLOB(+2)`.
        let is_valid = (1..=DIMENSIONS_MAX).contains(&dimensions) && !declared.contains('+');
        is_valid.then_some(ColumnType { element, dimensions })
    }

    /// Fails unless `vector` has this type.
    pub(super) fn check(self, vector: &Vector<'_>) -> Result<(), VectorError> {
        let (expected, got) = (self, vector.column_type);
        match expected == got {
            true => Ok(()),
            false => Err(VectorError::Mismatch { expected, got }),
        }
    }
}

impl fmt::Display for ColumnType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}({})", self.element.names()[0], self.dimensions)
    }
}

/// A vector. It borrows its data from a blob where it can.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::sql) struct Vector<'a> {
    pub(super) column_type: ColumnType,
    /// Exactly as long as [`Element::data_bytes`] says.
    pub(super) data: Cow<'a, [u8]>,
}

impl<'a> Vector<'a> {
    pub(in crate::sql) fn from_blob(blob: &'a [u8]) -> Result<Vector<'a>, VectorError> {
        let (element, body) = match blob.split_last() {
            Some((tag, body)) if body.len() % 2 == 0 => {
                let element = Element::ALL.into_iter().find(|element| *element as u8 == *tag);
                (element.ok_or(VectorError::Malformed)?, body)
            }
            _ => (Element::F32, blob),
        };
        let (dimensions, data) = split_body(element, body).ok_or(VectorError::Malformed)?;
        if dimensions > DIMENSIONS_MAX {
            return Err(VectorError::TooLong);
        }
        Ok(Vector {
            column_type: ColumnType { element, dimensions },
            data: Cow::Borrowed(data),
        })
    }

    /// Encodes `values` with this type of elements.
    pub(super) fn from_values(element: Element, values: &[f64]) -> Vector<'static> {
        let singles = values.iter().map(|value| *value as f32);
        let data = match element {
            Element::F32 => singles.flat_map(f32::to_le_bytes).collect(),
            Element::F64 => values.iter().flat_map(|value| value.to_le_bytes()).collect(),
            Element::Bit => values.chunks(8).map(signs).collect(),
            Element::F8 => quantize(values, Element::F32),
            Element::F16 => singles.map(to_half).flat_map(u16::to_le_bytes).collect(),
            // libSQL truncates here, and does not round.
            Element::BF16 => singles
                .flat_map(|value| ((value.to_bits() >> 16) as u16).to_le_bytes())
                .collect(),
        };
        let dimensions = values.len();
        Vector {
            column_type: ColumnType { element, dimensions },
            data: Cow::Owned(data),
        }
    }

    pub(in crate::sql) fn to_blob(&self) -> Vec<u8> {
        let ColumnType { element, dimensions } = self.column_type;
        let mut blob = self.data.to_vec();
        match element {
            Element::F32 => return blob,
            Element::Bit => {
                blob.resize(blob.len() | 1, 0);
                blob.push((8 * (blob.len() + 1) - dimensions) as u8);
            }
            Element::F8 => blob.extend([0, (dimensions.next_multiple_of(4) - dimensions) as u8]),
            Element::F64 | Element::F16 | Element::BF16 => {}
        }
        blob.push(element as u8);
        blob
    }

    /// The elements as numbers. A bit stands for 1 or -1.
    pub(super) fn values(&self) -> Vec<f64> {
        let ColumnType { element, dimensions } = self.column_type;
        let data = &*self.data;
        let single = |bytes: &[u8; 4]| f32::from_le_bytes(*bytes);
        let halves = data.as_chunks().0.iter().map(|bytes| u16::from_le_bytes(*bytes));
        match element {
            Element::F32 => data.as_chunks().0.iter().map(single).map(f64::from).collect(),
            Element::F64 => data
                .as_chunks()
                .0
                .iter()
                .copied()
                .map(f64::from_le_bytes)
                .collect(),
            Element::Bit => (0..dimensions)
                .map(|at| {
                    if data[at / 8] >> (at % 8) & 1 == 1 {
                        1.0
                    } else {
                        -1.0
                    }
                })
                .collect(),
            Element::F8 => {
                let parameters = data[data.len() - 8..].as_chunks().0;
                let (scale, offset) = (single(&parameters[0]), single(&parameters[1]));
                let value = |level: &u8| f64::from(scale * f32::from(*level) + offset);
                data[..dimensions].iter().map(value).collect()
            }
            Element::F16 => halves.map(from_half).map(f64::from).collect(),
            Element::BF16 => halves
                .map(|bits| f64::from(f32::from_bits(u32::from(bits) << 16)))
                .collect(),
        }
    }

    pub(in crate::sql) fn converted(&self, element: Element) -> Vector<'_> {
        let data = match (self.column_type.element, element) {
            (from, to) if from == to => Cow::Borrowed(&*self.data),
            (from, Element::F8) => Cow::Owned(quantize(&self.values(), from)),
            _ => return Vector::from_values(element, &self.values()),
        };
        let dimensions = self.column_type.dimensions;
        Vector {
            column_type: ColumnType { element, dimensions },
            data,
        }
    }
}

/// The dimensions and the data of a blob without its type byte. `None` if its length does not fit.
fn split_body(element: Element, body: &[u8]) -> Option<(usize, &[u8])> {
    let (dimensions, data) = match element {
        Element::Bit => {
            let (unused_bits, padded) = body.split_last()?;
            let dimensions = (8 * body.len()).checked_sub(usize::from(*unused_bits))?;
            (dimensions, padded.get(..dimensions.div_ceil(8))?)
        }
        Element::F8 => {
            let (data, [_, padding]) = body.split_last_chunk()?;
            (data.len().checked_sub(8 + usize::from(*padding))?, data)
        }
        _ => (body.len() / element.data_bytes(1), body),
    };
    (data.len() == element.data_bytes(dimensions)).then_some((dimensions, data))
}

/// A bit for each of up to eight values, which is set if the value is positive.
fn signs(values: &[f64]) -> u8 {
    let bits = values.iter().rev().map(|value| u8::from(*value > 0.0));
    bits.fold(0, |byte, bit| byte << 1 | bit)
}

/// The data of an `F8` vector: 256 levels from the smallest to the largest value. libSQL computes the levels
/// in the precision of the `source`.
fn quantize(values: &[f64], source: Element) -> Vec<u8> {
    let singles = values.iter().map(|value| *value as f32);
    let offset = singles.clone().reduce(f32::min).unwrap_or(0.0);
    let scale = (singles.reduce(f32::max).unwrap_or(0.0) - offset) / 255.0;
    let level = |value: &f64| match source {
        Element::F64 => ((value - f64::from(offset)) / f64::from(scale)) as f32,
        _ => (*value as f32 - offset) / scale,
    };
    let mut data = Vec::from_iter(values.iter().map(level).map(|level| level.round() as u8));
    data.resize(values.len().next_multiple_of(4), 0);
    data.extend([scale, offset].into_iter().flat_map(f32::to_le_bytes));
    data
}

const HALF_SIGN: u16 = 0x8000;
const HALF_INFINITY: u16 = 0x7c00;
const HALF_NAN: u16 = 0x7e00;

/// The difference between the exponent biases of 32-bit and 16-bit floats.
const BIAS_DIFFERENCE: u32 = 127 - 15;

/// The difference between the lengths of their significands.
const EXTRA_BITS: u32 = 23 - 10;

/// Rounds to a 16-bit float, with ties to even. For a subnormal result libSQL first truncates, so a library's
/// correctly rounded conversion would sometimes give other bytes.
fn to_half(value: f32) -> u16 {
    let bits = value.abs().to_bits();
    let aligned = match (bits >> 23).checked_sub(BIAS_DIFFERENCE + 1) {
        Some(_) => bits - (BIAS_DIFFERENCE << 23),
        None => (bits & 0x7f_ffff | 0x80_0000).unbounded_shr(BIAS_DIFFERENCE + 1 - (bits >> 23)),
    };
    let rounded = (aligned + 0xfff + (aligned >> EXTRA_BITS & 1)) >> EXTRA_BITS;
    let magnitude = match value.is_nan() {
        true => HALF_NAN,
        false => rounded.min(u32::from(HALF_INFINITY)) as u16,
    };
    magnitude | (value.to_bits() >> 16) as u16 & HALF_SIGN
}

fn from_half(bits: u16) -> f32 {
    let rebias = f32::from_bits((127 + BIAS_DIFFERENCE) << 23);
    let magnitude = match bits & !HALF_SIGN {
        HALF_INFINITY => f32::INFINITY,
        nan if nan > HALF_INFINITY => f32::NAN,
        finite => f32::from_bits(u32::from(finite) << EXTRA_BITS) * rebias,
    };
    if bits & HALF_SIGN == 0 {
        magnitude
    } else {
        -magnitude
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_16_bit_float_survives_a_round_trip() {
        for bits in (0..=u16::MAX).filter(|bits| bits & !HALF_SIGN <= HALF_INFINITY) {
            assert_eq!(to_half(from_half(bits)), bits);
        }
        assert_eq!(to_half(from_half(u16::MAX)), HALF_SIGN | HALF_NAN);
    }
}
