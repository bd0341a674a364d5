//! The distance between two vectors, computed with SIMD instructions directly on the bytes of their blobs.
//!
//! The `wide` crate compiles to SSE2 or NEON. The order of the additions is fixed here and does not depend on
//! the processor, so every node computes the same bits. That matters because an index or a generated column
//! may store a distance. The order differs from libSQL's, so the last digits can differ for long vectors.

use super::VectorError;
use super::format::{Element, Vector};

/// How the distance is measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) enum Metric {
    /// One minus the cosine of the angle. For 1-bit vectors it is the Hamming distance, as in libSQL.
    Cosine,
    /// The Euclidean distance.
    L2,
    /// The negative inner product.
    Dot,
}

impl Metric {
    /// The SQL function that computes it.
    pub(super) fn function(self) -> &'static str {
        match self {
            Metric::Cosine => "vector_distance_cos",
            Metric::L2 => "vector_distance_l2",
            Metric::Dot => "vector_distance_dot",
        }
    }

    /// The result has the precision of a 32-bit float, as in libSQL. The cosine distance to a zero vector is
    /// NaN, which SQLite turns into NULL.
    pub(super) fn distance(self, a: &Vector<'_>, b: &Vector<'_>) -> Result<f32, VectorError> {
        a.column_type.check(b)?;
        Ok(match (a.column_type.element, self) {
            (Element::F32, Metric::Cosine) => single::cosine(&a.data, &b.data),
            (Element::F32, Metric::L2) => single::l2(&a.data, &b.data),
            (Element::F32, Metric::Dot) => -single::dot(&a.data, &b.data),
            (Element::F64, Metric::Dot) => -double::dot(&a.data, &b.data),
            (Element::F64, Metric::Cosine) => double::cosine(&a.data, &b.data),
            (Element::F64, Metric::L2) => double::l2(&a.data, &b.data),
            (Element::Bit, Metric::Cosine) => hamming(&a.data, &b.data) as f32,
            (Element::Bit, Metric::L2) => return Err(VectorError::NoEuclideanDistance),
            (Element::Bit, Metric::Dot) => return Err(VectorError::NoInnerProduct),
            (Element::F8 | Element::F16 | Element::BF16, _) => {
                self.distance(&a.converted(Element::F32), &b.converted(Element::F32))?
            }
        })
    }
}

fn hamming(a: &[u8], b: &[u8]) -> u32 {
    a.iter().zip(b).map(|(a, b)| (a ^ b).count_ones()).sum()
}

/// Defines the kernels for one type of float. Both slices must have the same length.
macro_rules! kernels {
    ($module:ident, $float:ty, $simd:ty, $lanes:literal) => {
        mod $module {
            type Bytes = [u8; size_of::<$float>()];

            /// Splits the data into whole SIMD registers and the remaining floats.
            fn split(data: &[u8]) -> (impl Iterator<Item = $simd>, impl Iterator<Item = $float>) {
                let floats: &[Bytes] = data.as_chunks().0;
                let (blocks, rest) = floats.as_chunks::<$lanes>();
                let load = |block: &[Bytes; $lanes]| {
                    <$simd>::from_array(std::array::from_fn(|lane| {
                        <$float>::from_le_bytes(block[lane])
                    }))
                };
                (
                    blocks.iter().map(load),
                    rest.iter().map(|bytes| <$float>::from_le_bytes(*bytes)),
                )
            }

            /// The crate's own `reduce_add` uses a different order on each instruction set.
            fn total(lanes: $simd) -> $float {
                lanes.to_array().into_iter().sum()
            }

            pub(super) fn cosine(a: &[u8], b: &[u8]) -> f32 {
                let ((a_blocks, a_rest), (b_blocks, b_rest)) = (split(a), split(b));
                let [mut ab, mut aa, mut bb] = [<$simd>::ZERO; 3];
                for (a, b) in a_blocks.zip(b_blocks) {
                    (ab, aa, bb) = (ab + a * b, aa + a * a, bb + b * b);
                }
                let [mut ab, mut aa, mut bb] = [ab, aa, bb].map(total);
                for (a, b) in a_rest.zip(b_rest) {
                    (ab, aa, bb) = (ab + a * b, aa + a * a, bb + b * b);
                }
                (1.0 - f64::from(ab) / f64::from(aa * bb).sqrt()) as f32
            }

            pub(super) fn dot(a: &[u8], b: &[u8]) -> f32 {
                let (a_blocks, a_rest) = split(a);
                let (b_blocks, b_rest) = split(b);
                let sum = total(
                    a_blocks
                        .zip(b_blocks)
                        .fold(<$simd>::ZERO, |sum, (a, b)| sum + a * b),
                );
                f64::from(a_rest.zip(b_rest).fold(sum, |sum, (a, b)| sum + a * b)) as f32
            }

            pub(super) fn l2(a: &[u8], b: &[u8]) -> f32 {
                let ((a_blocks, a_rest), (b_blocks, b_rest)) = (split(a), split(b));
                let differences = a_blocks.zip(b_blocks).map(|(a, b)| a - b);
                let sum = total(differences.fold(<$simd>::ZERO, |sum, it| sum + it * it));
                let differences = a_rest.zip(b_rest).map(|(a, b)| a - b);
                f64::from(differences.fold(sum, |sum, it| sum + it * it)).sqrt() as f32
            }
        }
    };
}

kernels!(single, f32, wide::f32x8, 8);
kernels!(double, f64, wide::f64x4, 4);
