//! The order of values, and of partitions. Both are part of the stored format.

use super::{Decimal, Type, integer};

/// Appends bytes so that none of the results is the start of another, and their order stays.
pub(crate) fn escape(bytes: &[u8], key: &mut Vec<u8>) {
    for byte in bytes {
        key.push(*byte);
        key.extend((*byte == 0).then_some(0xff));
    }
    key.extend([0, 0]);
}

impl Type {
    /// Bytes that compare as the valid value does. None of a type's keys is the start of another.
    pub fn key(&self, value: &[u8]) -> Vec<u8> {
        let mut key = Vec::with_capacity(value.len() + 3);
        self.put_key(value, &mut key);
        key
    }

    pub fn put_key(&self, value: &[u8], key: &mut Vec<u8>) {
        if value.is_empty() {
            return key.push(0);
        }
        key.push(1);
        let start = key.len();
        match self {
            Type::Ascii | Type::Text | Type::Blob | Type::Inet | Type::Duration => escape(value, key),
            Type::Varint => Decimal::of_varint(value).put_key(key),
            Type::Decimal => Decimal::of(value).put_key(key),
            Type::Boolean => key.push((value[0] != 0).into()),
            Type::Date | Type::Time => key.extend_from_slice(value),
            Type::Float | Type::Double => {
                let number = if *self == Type::Float {
                    f32::from_bits(integer(value) as u32).into()
                } else {
                    f64::from_bits(integer(value) as u64)
                };
                let bits = if number.is_nan() {
                    i64::MAX
                } else {
                    number.to_bits().cast_signed()
                };
                key.extend(if bits < 0 { !bits } else { bits ^ i64::MIN }.to_be_bytes());
            }
            Type::Uuid | Type::Timeuuid => {
                let version = value[6] >> 4;
                let high = if version == 1 {
                    [6, 7, 4, 5, 0, 1, 2, 3]
                } else {
                    [0, 1, 2, 3, 4, 5, 6, 7]
                };
                // A `timeuuid` compares its last bytes as signed numbers.
                let low = value[8..].iter().map(|byte| {
                    if *self == Type::Timeuuid {
                        byte ^ 0x80
                    } else {
                        *byte
                    }
                });
                key.extend(
                    [version]
                        .into_iter()
                        .chain(high.map(|index| value[index]))
                        .chain(low),
                );
            }
            Type::List(_) | Type::Set(_) | Type::Map(_) | Type::Tuple(_) => {
                // The final nulls of a tuple do not count.
                let mut end = start;
                for (part, bytes) in self.split(value) {
                    key.push(if bytes.is_some() { 2 } else { 1 });
                    if let Some(bytes) = bytes {
                        part.put_key(bytes, key);
                        end = key.len();
                    }
                }
                key.truncate(end);
                key.push(0);
            }
            Type::Tinyint | Type::Smallint | Type::Int | Type::Bigint | Type::Counter | Type::Timestamp => {
                key.extend_from_slice(value);
                key[start] ^= 0x80;
            }
        }
    }
}

/// The first half of MurmurHash3. Cassandra takes the bytes after the last block as signed, which libraries
/// do not.
pub(crate) fn token(bytes: &[u8]) -> i64 {
    const C: [u64; 2] = [0x87c3_7b91_1142_53d5, 0x4cf5_ad43_2745_937f];
    let scramble = |word: u64, half: usize| {
        word.wrapping_mul(C[half])
            .rotate_left(31 + 2 * half as u32)
            .wrapping_mul(C[1 - half])
    };
    let (mut state, (blocks, tail)) = ([0u64; 2], bytes.as_chunks::<16>());
    for block in blocks {
        for (half, word) in block.as_chunks().0.iter().enumerate() {
            let mixed =
                (state[half] ^ scramble(u64::from_le_bytes(*word), half)).rotate_left(27 + 4 * half as u32);
            state[half] = mixed
                .wrapping_add(state[1 - half])
                .wrapping_mul(5)
                .wrapping_add([0x52dc_e729, 0x3849_5ab5][half]);
        }
    }
    for (half, rest) in tail.chunks(8).enumerate() {
        let word = rest.iter().zip(0..).fold(0, |word, (byte, place)| {
            word ^ i64::from(byte.cast_signed()) << (8 * place)
        });
        state[half] ^= scramble(word.cast_unsigned(), half);
    }
    let [first, second] = state.map(|half| half ^ bytes.len() as u64);
    let finish = |word: u64| {
        let word = [0xff51_afd7_ed55_8ccd, 0xc4ce_b9fe_1a85_ec53]
            .into_iter()
            .fold(word, |word, factor| (word ^ word >> 33).wrapping_mul(factor));
        word ^ word >> 33
    };
    let sum = first.wrapping_add(second);
    match finish(sum)
        .wrapping_add(finish(second.wrapping_add(sum)))
        .cast_signed()
    {
        i64::MIN => i64::MAX,
        token => token,
    }
}
