//! The long codes of an approximate index: each vector's difference from the centre of its list, in one byte for
//! each dimension. Writes move entries by them, and a search reads them where it has to be exact.
//!
//! A code is three little-endian `f32` and the bytes: the value of the byte 0, the step to the next byte, and the
//! most by which the decoded point is away from the true one. That error bounds the true distance to any other
//! point, so a search knows exactly which rows it must read.

use super::distance::Metric;
use super::format::{ColumnType, Element, Vector};
use rusqlite::types::ValueRef;

const HEADER_BYTES: usize = 12;

/// The sums in a kernel, which the compiler puts into SIMD registers.
const LANES: usize = 16;

/// More than the relative rounding error of the kernels.
pub(super) const ROUNDING: f32 = 1e-4;

/// The vectors of an approximate index, and how they are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) struct Space {
    pub(super) column_type: ColumnType,
    pub(super) metric: Metric,
}

impl Space {
    /// The point that stands for a vector. `None` for a vector to which no distance is a number.
    pub(super) fn point(self, vector: &Vector<'_>) -> Option<Vec<f32>> {
        let values = vector.values();
        let length = values.iter().map(|it| it * it).sum::<f64>().sqrt();
        let scale = if self.metric == Metric::Cosine {
            length
        } else {
            1.0
        };
        let is_usable = vector.column_type == self.column_type && scale > 0.0 && length < 1e18;
        is_usable.then(|| values.iter().map(|it| (it / scale) as f32).collect())
    }

    /// A little more than the score of a vector that has this distance from `point`. Scores order vectors as the
    /// metric does. A score is the square of the distance between two points, minus the stored one's `bonus`.
    pub(super) fn score(self, distance: f32, point: &[f32]) -> f32 {
        match self.metric {
            Metric::Cosine => 2.0 * (distance + ROUNDING),
            Metric::L2 => (distance * (1.0 + ROUNDING)).powi(2),
            Metric::Dot => {
                squared_length(point) * (1.0 + ROUNDING) + 2.0 * (distance + distance.abs() * ROUNDING)
            }
        }
    }

    /// A longer vector has a larger inner product at the same distance.
    pub(super) fn bonus(self, point: &[f32]) -> f32 {
        match self.metric {
            Metric::Cosine | Metric::L2 => 0.0,
            Metric::Dot => squared_length(point),
        }
    }
}

/// The vector in a value that its index has checked.
pub(super) fn vector_of(value: ValueRef<'_>) -> Option<Vector<'_>> {
    match value {
        ValueRef::Blob(blob) => Vector::from_blob(blob).ok(),
        ValueRef::Text(text) => Vector::from_text(text, Element::F32).ok(),
        _ => None,
    }
}

pub(super) fn floats(bytes: &[u8]) -> impl Iterator<Item = f32> {
    bytes.as_chunks().0.iter().map(|it| f32::from_le_bytes(*it))
}

/// The sum of the squares of `difference` over two slices of one length.
#[inline]
fn squares<T: Copy>(a: &[f32], b: &[T], difference: impl Fn(f32, T) -> f32) -> f32 {
    let ((a_blocks, a_rest), (b_blocks, b_rest)) = (a.as_chunks::<LANES>(), b.as_chunks::<LANES>());
    let mut sums = [0.0; LANES];
    for (a, b) in a_blocks.iter().zip(b_blocks) {
        for lane in 0..LANES {
            let it = difference(a[lane], b[lane]);
            sums[lane] += it * it;
        }
    }
    let rest = a_rest.iter().zip(b_rest).map(|(a, b)| difference(*a, *b).powi(2));
    rest.chain(sums).sum()
}

/// The square of the distance between two points.
pub(super) fn squared_distance(a: &[f32], b: &[f32]) -> f32 {
    squares(a, b, |a, b| a - b)
}

pub(super) fn squared_length(point: &[f32]) -> f32 {
    squares(point, point, |value, _| value)
}

pub(super) fn difference(point: &[f32], centre: &[f32]) -> Vec<f32> {
    point.iter().zip(centre).map(|(a, b)| a - b).collect()
}

/// A code that is read from its blob.
pub(super) struct Code<'a> {
    low: f32,
    step: f32,
    pub(super) error: f32,
    bytes: &'a [u8],
}

impl<'a> Code<'a> {
    pub(super) fn read(blob: &'a [u8], dimensions: usize) -> Option<Code<'a>> {
        let (header, bytes) = blob
            .split_at_checked(HEADER_BYTES)
            .filter(|(_, it)| it.len() == dimensions)?;
        let mut header = floats(header);
        Some(Code {
            low: header.next()?,
            step: header.next()?,
            error: header.next()?,
            bytes,
        })
    }

    /// Encodes a point that is up to `error` away from the true one.
    pub(super) fn encode(point: &[f32], error: f32, centre: &[f32]) -> Vec<u8> {
        let offset = difference(point, centre);
        let (low, high) = offset.iter().fold((f32::MAX, f32::MIN), |(low, high), it| {
            (low.min(*it), high.max(*it))
        });
        let step = (high - low) / 255.0;
        let bytes = Vec::from_iter(offset.iter().map(|it| ((it - low) / step + 0.5) as u8));
        let code = Code {
            low,
            step,
            error,
            bytes: &bytes,
        };
        let magnitude = squares(point, centre, |a, b| a.abs() + b.abs()).sqrt();
        let error = error + code.distance(&offset) * (1.0 + ROUNDING) + magnitude * 4.0 * f32::EPSILON;
        [low, step, error]
            .into_iter()
            .flat_map(f32::to_le_bytes)
            .chain(bytes)
            .collect()
    }

    pub(super) fn decode(&self, centre: &[f32]) -> Vec<f32> {
        let pairs = centre.iter().zip(self.bytes);
        pairs
            .map(|(centre, byte)| centre + (self.low + self.step * f32::from(*byte)))
            .collect()
    }

    /// The distance to a point, which is given as its difference from the centre.
    pub(super) fn distance(&self, offset: &[f32]) -> f32 {
        squares(offset, self.bytes, |it, byte| {
            it - self.low - self.step * f32::from(byte)
        })
        .sqrt()
    }
}
