//! `random()` and `randomblob(N)` from a per-thread generator (`rand::rng`: ChaCha12, seeded by the system).
//! A statement of a concurrent transaction has a generator of its own, so that its replay gets the same
//! values.
//!
//! SQLite's versions share one generator and one lock across the process. A caller could wait for another
//! database to fill a large blob, or for a descheduled query that holds the lock. An inline statement would
//! then stall every connection on its thread.
//!
//! INVARIANT: neither function takes that lock. Tested by `random_functions_need_no_global_lock`.
//!
//! LIMIT: a table that has used the largest rowid still draws new rowids from SQLite's generator, eight bytes
//! at a time.

use super::Steps;
use crate::vfs::{
    Answer, Answers, Argument, Buffer, Call, Failure, Function, Reads, fill_random, random_bytes,
};

pub(super) static RANDOM: Function = Function {
    name: c"random",
    arguments: 0,
    reads: Reads::Integers,
    answers: Answers::ByChance,
    // Exclude i64::MIN, on which `abs` fails.
    run: |_| Ok(Answer::Integer(i64::from_ne_bytes(random_bytes()).max(-i64::MAX))),
};

pub(super) static RANDOM_BLOB: Function = Function {
    name: c"randomblob",
    arguments: 1,
    reads: Reads::Integers,
    answers: Answers::ByChance,
    run: random_blob,
};

/// Bytes that count as one of [`Steps`].
const STEP_BYTES: usize = 16;

/// Bytes that are drawn at a time.
const PIECE_BYTES: usize = 256;

/// N bytes, and one at least.
fn random_blob<'a>(call: &Call<'a>) -> Result<Answer<'a>, Failure> {
    let [Argument::Integer(wanted)] = *call.arguments else {
        return Ok(Answer::Null);
    };
    let length = usize::try_from(wanted.max(1)).unwrap_or(usize::MAX);
    if length > call.value_bytes {
        return Err(Failure::TooBig);
    }
    let mut blob = Buffer::with_capacity(length)?;
    let mut steps = Steps::of(call);
    let mut piece = [0; PIECE_BYTES];
    while blob.len() < length {
        steps.take(PIECE_BYTES / STEP_BYTES)?;
        let piece = &mut piece[..PIECE_BYTES.min(length - blob.len())];
        fill_random(piece);
        blob.push(piece)?;
    }
    Ok(Answer::Blob(blob))
}
