//! Encodes the difference between two images of a page as a [`Delta`] of byte ranges.
//!
//! A delta is a sequence of ranges. Each has `skip` (the number of unchanged bytes since the previous range),
//! `length` (at least 1), and `length` bytes of the new image. Both numbers are LEB128 varints. Bytes outside
//! the ranges are unchanged, and the result is as long as the base.
//!
//! LIMIT: ranges closer than [`GAP_MIN`] are merged, because each range costs at least two bytes.

/// Equal bytes between two differences below which one longer range is the shorter encoding.
const GAP_MIN: usize = 4;

/// Bytes compared at once while looking for the next difference: most of a page is as it was.
const STRIDE: usize = 64;

/// An encoded difference.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Delta<'a>(pub &'a [u8]);

/// A difference that cannot be applied: it was damaged, or belongs to another page size.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("page delta is malformed at byte {at}")]
pub struct DeltaError {
    /// Offset in the encoding at which it stopped making sense.
    pub at: usize,
}

impl Delta<'_> {
    /// The difference from `base` to `target`, or `None` where it would not be shorter than `limit`.
    pub fn between(base: &[u8], target: &[u8], limit: usize) -> Option<Vec<u8>> {
        if base.len() != target.len() {
            return None;
        }
        let mut encoded = Vec::with_capacity(64);
        let mut covered = 0;
        let mut at = 0;
        while let Some(start) = next_difference(base, target, at) {
            let end = end_of_range(base, target, start);
            put_varint(&mut encoded, start - covered);
            put_varint(&mut encoded, end - start);
            encoded.extend_from_slice(&target[start..end]);
            if encoded.len() >= limit {
                return None;
            }
            covered = end;
            at = end;
        }
        Some(encoded)
    }

    /// Writes the ranges over `image`, which holds the base and afterwards the target.
    pub fn apply(self, image: &mut [u8]) -> Result<(), DeltaError> {
        let mut at = 0;
        let mut covered = 0usize;
        while at < self.0.len() {
            let error = DeltaError { at };
            let skip = take_varint(self.0, &mut at).ok_or(DeltaError { at })?;
            let length = take_varint(self.0, &mut at).ok_or(DeltaError { at })?;
            let start = covered.checked_add(skip).ok_or(DeltaError { at })?;
            let end = start.checked_add(length).ok_or(DeltaError { at })?;
            let bytes = self
                .0
                .get(at..at.saturating_add(length))
                .ok_or(DeltaError { at })?;
            image.get_mut(start..end).ok_or(error)?.copy_from_slice(bytes);
            at += length;
            covered = end;
        }
        Ok(())
    }
}

fn next_difference(base: &[u8], target: &[u8], from: usize) -> Option<usize> {
    let at = from + equal_pieces::<STRIDE>(&base[from..], &target[from..]);
    let at = at + equal_pieces::<8>(&base[at..], &target[at..]);
    let mut rest = base[at..].iter().zip(&target[at..]);
    rest.position(|(a, b)| a != b).map(|equal| at + equal)
}

/// The length of the common prefix, rounded down to a multiple of `N`.
fn equal_pieces<const N: usize>(base: &[u8], target: &[u8]) -> usize {
    let pieces = base.as_chunks::<N>().0.iter().zip(target.as_chunks::<N>().0);
    N * pieces.take_while(|(a, b)| a == b).count()
}

fn end_of_range(base: &[u8], target: &[u8], start: usize) -> usize {
    let mut end = start + 1;
    let mut at = end;
    while at < base.len() && at - end < GAP_MIN {
        let (old, new) = (base[at..].first_chunk::<8>(), target[at..].first_chunk::<8>());
        if let (Some(old), Some(new)) = (old, new)
            && has_no_zero(u64::from_ne_bytes(*old) ^ u64::from_ne_bytes(*new))
        {
            // A page that was written anew differs nearly everywhere.
            at += 8;
            end = at;
            continue;
        }
        if base[at] != target[at] {
            end = at + 1;
        }
        at += 1;
    }
    end
}

/// True if no byte of it is 0.
fn has_no_zero(word: u64) -> bool {
    const LOW: u64 = u64::from_ne_bytes([0x01; 8]);
    const HIGH: u64 = u64::from_ne_bytes([0x80; 8]);
    word.wrapping_sub(LOW) & !word & HIGH == 0
}

fn put_varint(out: &mut Vec<u8>, mut value: usize) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

fn take_varint(bytes: &[u8], at: &mut usize) -> Option<usize> {
    let mut value = 0;
    for shift in (0..35).step_by(7) {
        let byte = *bytes.get(*at)?;
        *at += 1;
        value |= usize::from(byte & 0x7f) << shift;
        if byte & 0x80 == 0 {
            return Some(value);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn edited() -> impl Strategy<Value = (Vec<u8>, Vec<u8>)> {
        let edits = prop::collection::vec((0usize..1024, any::<u8>(), 1usize..40), 0..20);
        (prop::collection::vec(any::<u8>(), 1024), edits).prop_map(|(base, edits)| {
            let mut target = base.clone();
            for (start, byte, length) in edits {
                let end = (start + length).min(target.len());
                target[start..end].fill(byte);
            }
            (base, target)
        })
    }

    proptest! {
        #[test]
        fn applying_the_difference_gives_the_target((base, target) in edited()) {
            let encoded = Delta::between(&base, &target, usize::MAX).expect("no limit");
            let mut image = base;
            Delta(&encoded).apply(&mut image).expect("own encoding");
            prop_assert_eq!(image, target);
        }

        #[test]
        fn damaged_differences_never_panic(
            bytes in prop::collection::vec(any::<u8>(), 0..200), length in 0usize..600,
        ) {
            let mut image = vec![0; length];
            let _ = Delta(&bytes).apply(&mut image);
        }
    }

    #[test]
    fn a_difference_as_long_as_the_limit_is_refused() {
        assert_eq!(Delta::between(&[0; 512], &[1; 512], 512), None);
    }

    #[test]
    fn one_changed_byte_costs_a_few_bytes() {
        let mut target = vec![0; 4096];
        target[3000] = 7;
        let encoded = Delta::between(&[0; 4096], &target, 4096).expect("short");
        assert!(encoded.len() <= 4, "{encoded:?}");
    }
}
