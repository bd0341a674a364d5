//! Generates the text of rows. It is random, so that no layer can compress or cache it. It is cheap, because
//! the client may share a core with the server. It is not cryptographically secure.

/// Bytes of text in a row, so that a row with its id is about 100 bytes.
pub(crate) const PAYLOAD_BYTES: usize = 100;

/// A one in each byte.
const EACH: u64 = u64::from_ne_bytes([1; 8]);

/// splitmix64 (Steele, Lea, Flood: "Fast splittable pseudorandom number generators", 2014).
#[derive(Clone, Debug)]
pub(crate) struct Random(u64);

impl Random {
    /// Creates an independently seeded generator.
    pub(crate) fn from_system() -> Random {
        Random(rand::random())
    }

    /// The next 64 bits.
    pub(crate) fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Uniform in `0..bound` (Lemire's multiplication; the bias of 2⁻³² does not matter here).
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        ((u128::from(self.next()) * u128::from(bound)) >> 64) as u64
    }

    /// Appends [`PAYLOAD_BYTES`] characters of six bits each. They are `0` to `O` and `]` to `|`, which need
    /// no escaping in JSON or SQL.
    pub(crate) fn write_payload(&mut self, out: &mut Vec<u8>) {
        let words: [[u8; 8]; PAYLOAD_BYTES.div_ceil(8)] = std::array::from_fn(|_| {
            let bits = self.next();
            let (low, is_high) = (bits & (EACH * 31), (bits >> 5) & EACH);
            (EACH * u64::from(b'0') + is_high * u64::from(b']' - b'0') + low).to_ne_bytes()
        });
        out.extend_from_slice(&words.as_flattened()[..PAYLOAD_BYTES]);
    }
}

/// An SQL expression for [`PAYLOAD_BYTES`] pseudorandom hex digits, computed from a column `i` below 2³².
///
/// It gives every server the same rows. `randomblob` would not: rqlite replaces it with a constant before it
/// replicates a statement.
pub(crate) fn sql_expression() -> String {
    /// The largest prime with eight hex digits.
    const MODULUS: u64 = 4_294_967_291;
    let mut random = Random(0);
    let words: Vec<String> = (0..PAYLOAD_BYTES.div_ceil(8))
        .map(|_| format!("i * {} % {MODULUS}", random.below(1 << 31)))
        .collect();
    let (format, words) = ("%08X".repeat(words.len()), words.join(", "));
    format!("substr(printf('{format}', {words}), 1, {PAYLOAD_BYTES})")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn payloads_have_their_length_and_differ() {
        let mut random = Random(1);
        let (mut first, mut second) = (Vec::new(), Vec::new());
        random.write_payload(&mut first);
        random.write_payload(&mut second);
        assert_eq!(first.len(), PAYLOAD_BYTES);
        assert_ne!(first, second);
        assert!((0..1000).all(|_| random.below(7) < 7));
    }

    #[test]
    fn payloads_have_64_letters_and_none_to_escape() {
        let (mut random, mut letters) = (Random(1), Vec::new());
        for _ in 0..100 {
            random.write_payload(&mut letters);
        }
        letters.sort_unstable();
        letters.dedup();
        assert_eq!(letters.len(), 64);
        assert!(
            letters
                .iter()
                .all(|letter| letter.is_ascii_graphic() && !br#"'"\"#.contains(letter))
        );
    }
}
