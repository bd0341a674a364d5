//! The short codes of an approximate index, which have one bit for each dimension.
//!
//! The method is RaBitQ (Gao and Long, SIGMOD 2024). A vector's difference from the centre of its list is
//! rotated, and only its signs are kept. They give an unbiased estimate of a distance, with a known deviation.
//!
//! A code has the rowid as an `i64`, three `f32` and the bits, all little-endian. The floats are the part of the
//! [score](Space::score) that depends on the vector alone, the scale of its signs, and the deviation of an
//! estimate for a point at distance 1 from the centre.

use super::codes::{ROUNDING, Space, difference, floats, squared_length};
use fearless_simd::{Level, dispatch};

const HEADER_BYTES: usize = 20;

/// The bits for each dimension of the point that a search starts from.
const PLANES: usize = 4;

/// How many standard deviations a score may be below its estimate. About 1 % of the scores are lower still.
const DEVIATIONS: f32 = 2.3;

/// Makes and reads the codes of one index.
pub(super) struct Coder {
    space: Space,
    /// The dimensions, rounded up to whole words.
    width: usize,
    /// The factors of each round of the rotation.
    signs: Vec<f32>,
    level: Level,
}

impl Coder {
    pub(super) fn new(space: Space) -> Coder {
        const ROUNDS: usize = 4;
        let width = space.column_type.dimensions.next_multiple_of(64);
        let span = 1_usize << width.ilog2();
        let scale = (span as f32).sqrt().recip();
        // Stored codes depend on these signs.
        let word = |number: usize| xxhash_rust::xxh3::xxh3_64(&(number as u64).to_le_bytes());
        let signs = |word: u64| (0..64).map(move |bit| if word >> bit & 1 == 1 { scale } else { -scale });
        Coder {
            space,
            width,
            signs: (0..ROUNDS * span / 64).map(word).flat_map(signs).collect(),
            level: Level::new(),
        }
    }

    /// The length of a code.
    pub(super) fn code_bytes(&self) -> usize {
        HEADER_BYTES + self.width / 8
    }

    pub(super) fn rowid(code: &[u8]) -> i64 {
        i64::from_le_bytes(code.first_chunk().copied().unwrap_or_default())
    }

    /// Flips signs and applies a Walsh-Hadamard transform, in turn to the start and to the end of the vector.
    #[inline(always)]
    fn rotated(&self, mut offset: Vec<f32>) -> Vec<f32> {
        offset.resize(self.width, 0.0);
        let span = 1 << self.width.ilog2();
        for (round, signs) in self.signs.chunks(span).enumerate() {
            let start = round % 2 * (self.width - span);
            let part = &mut offset[start..start + span];
            for (value, sign) in part.iter_mut().zip(signs) {
                *value *= sign;
            }
            for [a, b, c, d] in part.as_chunks_mut().0 {
                [*a, *b, *c, *d] = [
                    *a + *b + *c + *d,
                    *a - *b + *c - *d,
                    *a + *b - *c - *d,
                    *a - *b - *c + *d,
                ];
            }
            for half in (2..span.ilog2()).map(|stage| 1 << stage) {
                for pair in part.chunks_exact_mut(2 * half) {
                    let (low, high) = pair.split_at_mut(half);
                    for (low, high) in low.iter_mut().zip(high) {
                        (*low, *high) = (*low + *high, *low - *high);
                    }
                }
            }
        }
        offset
    }

    /// Appends the code of a point to a block.
    pub(super) fn encode(&self, rowid: i64, point: &[f32], centre: &[f32], block: &mut Vec<u8>) {
        let offset = self.rotated(difference(point, centre));
        let square = squared_length(&offset);
        let magnitudes: f32 = offset.iter().map(|value| value.abs()).sum();
        let scale = if magnitudes > 0.0 {
            square / magnitudes
        } else {
            0.0
        };
        let width = self.width as f32;
        let deviation = ((scale * scale * width - square).max(0.0) / (width - 1.0)).sqrt();
        let header = [square - self.space.bonus(point), scale, deviation];
        block.extend(rowid.to_le_bytes());
        block.extend(header.into_iter().flat_map(f32::to_le_bytes));
        let byte =
            |values: &[f32]| (values.iter().rev()).fold(0, |byte, value| byte << 1 | u8::from(*value > 0.0));
        block.extend(offset.chunks(8).map(byte));
    }

    /// Prepares the search of one list. `offset` is the difference of the point from its centre.
    pub(super) fn probe(&self, offset: Vec<f32>) -> Probe<'_> {
        dispatch!(self.level, _simd => Probe::new(self, offset))
    }
}

/// The point of a search, as the codes of one list need it.
pub(super) struct Probe<'a> {
    coder: &'a Coder,
    /// The square of its distance from the centre.
    square: f32,
    /// A rotated coordinate is about `low + step * level`, and `planes` has the bits of the levels.
    low: f32,
    step: f32,
    planes: Vec<[u64; PLANES]>,
    /// The sum of these coordinates.
    sum: f32,
}

impl<'a> Probe<'a> {
    #[inline(always)]
    fn new(coder: &'a Coder, offset: Vec<f32>) -> Probe<'a> {
        let offset = coder.rotated(offset);
        let high = offset.iter().fold(0.0_f32, |high, value| high.max(value.abs()));
        let step = 2.0 * high / ((1 << PLANES) - 1) as f32;
        let mut planes = vec![[0; PLANES]; coder.width / 64];
        let mut levels = 0;
        for (words, values) in planes.iter_mut().zip(offset.as_chunks::<64>().0) {
            for (bit, value) in values.iter().enumerate() {
                let level = ((value + high) / step + 0.5) as u64;
                levels += level;
                for (plane, word) in words.iter_mut().enumerate() {
                    *word |= (level >> plane & 1) << bit;
                }
            }
        }
        Probe {
            coder,
            square: squared_length(&offset),
            low: -high,
            step,
            planes,
            sum: step * levels as f32 - high * coder.width as f32,
        }
    }

    /// Appends the least likely score and the rowid of each code in a block.
    pub(super) fn scan(&self, block: &[u8], scores: &mut Vec<(f32, i64)>) {
        dispatch!(self.coder.level, _simd => self.scan_inline(block, scores));
    }

    #[inline(always)]
    fn scan_inline(&self, block: &[u8], scores: &mut Vec<(f32, i64)>) {
        let reach = 2.0 * DEVIATIONS * self.square.sqrt();
        // The levels deviate from the coordinates by up to half a step.
        let coarseness = 2.0 * DEVIATIONS * self.step * (self.coder.width as f32 / 12.0).sqrt();
        for code in block.chunks_exact(self.coder.code_bytes()) {
            let (header, bits) = code.split_at(HEADER_BYTES);
            let mut set = 0;
            let mut levels = 0;
            for (word, planes) in bits.as_chunks().0.iter().zip(&self.planes) {
                let word = u64::from_le_bytes(*word);
                set += word.count_ones();
                for (plane, own) in planes.iter().enumerate() {
                    levels += (word & own).count_ones() << plane;
                }
            }
            let mut header = floats(&header[8..]);
            let [constant, scale, deviation] = [(); 3].map(|()| header.next().unwrap_or_default());
            let product = 2.0 * (self.low * set as f32 + self.step * levels as f32) - self.sum;
            let margin = ((reach * deviation).powi(2) + (coarseness * scale).powi(2)).sqrt();
            let rounding = ROUNDING * (constant.abs() + self.square);
            let least = constant + self.square - 2.0 * scale * product - margin - rounding;
            scores.push((least, Coder::rowid(code)));
        }
    }
}
