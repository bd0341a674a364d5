//! A [`HyperLogLog`] estimates the number of distinct elements. It has Redis's hash function, estimator and
//! encodings, so the counts are equal, and `GET` and `SET` carry a value between the two.
//!
//! A value starts with `HYLL`, a byte for the encoding, three unused bytes, and eight for a cached count. The
//! dense encoding packs the registers into six bits each, from the lowest bit up. The sparse one lists runs:
//!
//! | bits | run |
//! |---|---|
//! | `00nnnnnn` | n + 1 zeros |
//! | `01nnnnnn nnnnnnnn` | n + 1 zeros |
//! | `1vvvvvnn` | n + 1 times the value v + 1 |

use crate::error::Error;
use bytes::Bytes;

const INDEX_BITS: u32 = 14;
const REGISTERS: usize = 1 << INDEX_BITS;

/// The value of a register for a hash whose other bits are all zero.
const RANK_MAX: usize = 65 - INDEX_BITS as usize;

const DENSE: u8 = 0;
const SPARSE: u8 = 1;
const HEADER_BYTES: usize = 16;
const DENSE_BYTES: usize = REGISTERS * 6 / 8;
const SPARSE_BYTES_MAX: usize = 3000;

pub(crate) struct HyperLogLog(Vec<u8>);

impl HyperLogLog {
    pub(crate) fn new() -> HyperLogLog {
        HyperLogLog(vec![0; REGISTERS])
    }

    /// Returns whether a register has changed.
    pub(crate) fn add(&mut self, element: &[u8]) -> bool {
        let hash = murmur64a(element);
        let rank = ((hash >> INDEX_BITS).trailing_zeros() + 1).min(RANK_MAX as u32) as u8;
        let register = &mut self.0[hash as usize % REGISTERS];
        let is_higher = rank > *register;
        *register = rank.max(*register);
        is_higher
    }

    /// Adds the elements of an encoded value.
    pub(crate) fn merge(&mut self, value: &[u8]) -> Result<(), Error> {
        match value.split_at_checked(HEADER_BYTES) {
            Some(([b'H', b'Y', b'L', b'L', DENSE, ..], body)) if body.len() == DENSE_BYTES => {
                for (registers, packed) in self.0.chunks_mut(4).zip(body.chunks(3)) {
                    let bits = u32::from_le_bytes([packed[0], packed[1], packed[2], 0]);
                    for (place, register) in registers.iter_mut().enumerate() {
                        *register = (*register).max((bits >> (6 * place)) as u8 & 0x3f);
                    }
                }
                Ok(())
            }
            Some(([b'H', b'Y', b'L', b'L', SPARSE, ..], runs)) => self
                .merge_sparse(runs)
                .ok_or_else(|| Error::Redis("INVALIDOBJ", "the HyperLogLog is damaged".into())),
            _ => Err(Error::Redis(
                "WRONGTYPE",
                "the string is not a HyperLogLog".into(),
            )),
        }
    }

    fn merge_sparse(&mut self, mut runs: &[u8]) -> Option<()> {
        let mut start = 0;
        while let Some(&code) = runs.split_off_first() {
            let low = usize::from(code & 0x3f);
            start += match code >> 6 {
                0 => low + 1,
                1 => (low << 8 | usize::from(*runs.split_off_first()?)) + 1,
                _ => {
                    let (value, length) = ((code >> 2 & 0x1f) + 1, low % 4 + 1);
                    for register in self.0.get_mut(start..start + length)? {
                        *register = value.max(*register);
                    }
                    length
                }
            };
        }
        (start == REGISTERS).then_some(())
    }

    /// The highest bit of the cached count marks it as invalid.
    pub(crate) fn encode(&self) -> Bytes {
        let (encoding, body) = self
            .sparse()
            .map_or_else(|| (DENSE, self.dense()), |runs| (SPARSE, runs));
        [&b"HYLL"[..], &[encoding], &[0; 10], &[0x80], &body]
            .concat()
            .into()
    }

    fn sparse(&self) -> Option<Vec<u8>> {
        let mut runs = Vec::new();
        for run in self.0.chunk_by(|a, b| a == b) {
            match (run[0], run.len() - 1) {
                (0, more @ ..64) => runs.push(more as u8),
                (0, more) => runs.extend((0x4000 | more as u16).to_be_bytes()),
                (value @ 1..=32, _) => {
                    runs.extend(
                        run.chunks(4)
                            .map(|part| 0x80 | (value - 1) << 2 | (part.len() as u8 - 1)),
                    );
                }
                _ => return None,
            }
            if HEADER_BYTES + runs.len() > SPARSE_BYTES_MAX {
                return None;
            }
        }
        Some(runs)
    }

    fn dense(&self) -> Vec<u8> {
        let pack = |registers: &[u8]| {
            let bits = registers.iter().rfold(0, |bits, it| bits << 6 | u32::from(*it));
            let [a, b, c, _] = bits.to_le_bytes();
            [a, b, c]
        };
        self.0.chunks(4).flat_map(pack).collect()
    }

    /// Otmar Ertl's improved estimator, which corrects for registers that are empty or saturated.
    pub(crate) fn count(&self) -> i64 {
        let (mut histogram, all) = ([0.0; 64], REGISTERS as f64);
        for register in &self.0 {
            histogram[usize::from(*register)] += 1.0;
        }
        let saturated = all * tau(1.0 - histogram[RANK_MAX] / all);
        let others = histogram[1..RANK_MAX]
            .iter()
            .rfold(saturated, |sum, count| (sum + count) / 2.0);
        let alpha = 0.5 / std::f64::consts::LN_2;
        (alpha * all * all / (others + all * sigma(histogram[0] / all))).round() as i64
    }
}

/// x + Σ x^(2^k) · 2^(k-1) for k ≥ 1. Each series has converged within 64 terms.
fn sigma(x: f64) -> f64 {
    if x == 1.0 {
        return f64::INFINITY;
    }
    let terms = (0..64).scan(x, |power, k| {
        *power *= *power;
        Some(*power * 2f64.powi(k))
    });
    terms.fold(x, |sum, term| sum + term)
}

/// (1 - x - Σ (1 - x^(2^-k))² · 2^-k) / 3 for k ≥ 1.
fn tau(x: f64) -> f64 {
    let terms = (1..64).scan(x, |root, k| {
        *root = root.sqrt();
        Some((1.0 - *root).powi(2) * 0.5f64.powi(k))
    });
    terms.fold(1.0 - x, |sum, term| sum - term) / 3.0
}

/// MurmurHash64A, with Redis's seed.
fn murmur64a(bytes: &[u8]) -> u64 {
    const FACTOR: u64 = 0xc6a4_a793_5bd1_e995;
    let fold = |word: u64| word ^ word >> 47;
    let (words, tail) = bytes.as_chunks();
    let mut hash = 0xadc8_3b19 ^ (bytes.len() as u64).wrapping_mul(FACTOR);
    for word in words {
        let mixed = fold(u64::from_le_bytes(*word).wrapping_mul(FACTOR)).wrapping_mul(FACTOR);
        hash = (hash ^ mixed).wrapping_mul(FACTOR);
    }
    if !tail.is_empty() {
        let word = tail.iter().rfold(0, |word, byte| word << 8 | u64::from(*byte));
        hash = (hash ^ word).wrapping_mul(FACTOR);
    }
    fold(fold(hash).wrapping_mul(FACTOR))
}
