//! The UUID functions of libSQL (`uuid`, `uuid_str`, `uuid_blob`) and of Turso (`uuid4`, `gen_random_uuid`,
//! `uuid7`, `uuid7_timestamp_ms`).
//!
//! Random values are safe to replicate, because the log carries pages and not statements.

use crate::vfs::{
    Answer, Answers, Argument, Buffer, Call, Failure, Function, Reads, random_bytes, taped_time_ms,
};
use orion_core::clock::now_ms;
use std::ffi::CStr;
use uuid::{Builder, Uuid};

pub(super) static FUNCTIONS: [Function; 7] = [
    generator(c"uuid", version_4),
    generator(c"uuid4", version_4),
    generator(c"gen_random_uuid", version_4),
    generator(c"uuid7", |_| {
        let time_ms = taped_time_ms().unwrap_or_else(now_ms);
        text(Builder::from_unix_timestamp_millis(time_ms, &random_bytes()).into_uuid())
    }),
    converter(c"uuid_str", |call| argument(call).map_or(Ok(Answer::Null), text)),
    converter(c"uuid_blob", |call| match argument(call) {
        Some(uuid) => Buffer::copy_of(uuid.as_bytes()).map(Answer::Blob),
        None => Ok(Answer::Null),
    }),
    converter(c"uuid7_timestamp_ms", |call| {
        let uuid = argument(call).filter(|uuid| uuid.get_version_num() == 7);
        Ok(uuid.map_or(Answer::Null, |uuid| {
            Answer::Integer((uuid.as_u128() >> 80) as i64)
        }))
    }),
];

type Run = for<'a> fn(&Call<'a>) -> Result<Answer<'a>, Failure>;

const fn generator(name: &'static CStr, run: Run) -> Function {
    Function {
        name,
        arguments: 0,
        reads: Reads::Kinds,
        answers: Answers::ByChance,
        run,
    }
}

const fn converter(name: &'static CStr, run: Run) -> Function {
    Function {
        name,
        arguments: 1,
        reads: Reads::Kinds,
        answers: Answers::Values,
        run,
    }
}

fn version_4<'a>(_: &Call<'a>) -> Result<Answer<'a>, Failure> {
    text(Builder::from_random_bytes(random_bytes()).into_uuid())
}

fn text<'a>(uuid: Uuid) -> Result<Answer<'a>, Failure> {
    let mut buffer = Uuid::encode_buffer();
    Buffer::copy_of(uuid.hyphenated().encode_lower(&mut buffer).as_bytes()).map(Answer::Text)
}

/// The UUID in the only argument: a blob of 16 bytes, or a text.
fn argument(call: &Call<'_>) -> Option<Uuid> {
    match *call.arguments {
        [Argument::Blob(bytes)] => Uuid::from_slice(bytes).ok(),
        [Argument::Text(text)] => parse(text),
        _ => None,
    }
}

/// Reads 32 hexadecimal digits. Like libSQL, and unlike the uuid crate, this accepts a hyphen before any pair
/// of digits, and either brace without the other.
fn parse(text: &[u8]) -> Option<Uuid> {
    let text = text.strip_prefix(b"{").unwrap_or(text);
    let mut rest = text.strip_suffix(b"}").unwrap_or(text);
    let mut number = 0;
    for _ in 0..size_of::<Uuid>() {
        let pair;
        (pair, rest) = rest.strip_prefix(b"-").unwrap_or(rest).split_first_chunk::<2>()?;
        for digit in pair {
            number = number << 4 | u128::from(char::from(*digit).to_digit(16)?);
        }
    }
    rest.is_empty().then(|| Uuid::from_u128(number))
}
