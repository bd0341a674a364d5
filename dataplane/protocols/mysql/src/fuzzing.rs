//! The entry of the fuzz target for a client's packets.

use crate::handshake::Hello;
use crate::prepared::Prepared;
use crate::rows::{Format, encode};
use crate::wire::{Fields, take};
use bytes::BytesMut;
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_sql_compiler::Column;
use orion_sql_compiler::mysql::{Command, Script};
use orion_sql_executor::Memory;

const BYTES_MAX: usize = 1 << 16;

/// Reads each message as a login, as statements, and as the parameters of a statement. Panics if a parameter
/// cannot be sent back.
pub fn messages(bytes: &[u8]) {
    let (mut input, memory) = (
        BytesMut::from(bytes),
        Memory::new(Reservation::of(&MemoryPool::new(
            1 << 30,
            0,
            std::time::Duration::ZERO,
        ))),
    );
    while let Ok(Some((message, _))) = take(&mut input, BYTES_MAX) {
        drop((
            Hello::read(Fields(message.clone())),
            Hello::read_change(Fields(message.clone())),
        ));
        let mut script = Script::new(&message);
        while !script.is_done() {
            drop(script.take().map(|it| Command::parse(&it.text)));
        }
        let statement = Script::new(b"SELECT ?, ?").take().expect("valid");
        let command = Command::parse(&statement.text).expect("valid");
        let mut prepared = Prepared::new(statement, command, &memory).expect("valid");
        if message.len() % 4 == 0 {
            drop(prepared.append(Fields(message.clone()), &memory));
        }
        for parameter in prepared.bind(Fields(message)).into_iter().flatten() {
            let (row, columns) = ([parameter.value], [Column::new("", parameter.ty)]);
            for format in [Format::Text, Format::Binary] {
                encode(&row, &columns, format, &mut Vec::new()).expect("a parameter can be sent");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{RngExt, SeedableRng};

    #[test]
    fn random_packets_are_read_or_refused() {
        for seed in 0..5000 {
            let mut random = StdRng::seed_from_u64(seed);
            let mut payload = vec![
                0,
                1,
                0,
                0,
                0,
                0,
                1,
                random.random_range(0..17),
                0,
                random.random_range(245..=255),
                0,
            ];
            payload.extend(
                (0..random.random_range(0..30)).map(|_| random.random::<u8>() >> random.random_range(0..8)),
            );
            let packet = [&[payload.len() as u8, 0, 0, 0], &payload[..]].concat();
            assert!(
                std::panic::catch_unwind(|| super::messages(&packet)).is_ok(),
                "seed {seed}"
            );
        }
    }
}
