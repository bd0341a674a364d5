//! Limits the work of a front end: parsing, translating, and decoding parameters.

use crate::error::{Error, state};
use orion_core::contention::block_in_place_if;
use orion_heap::{Charge, Exceeded};
use std::time::Duration;

/// Work on a larger input never begins on the event loop, because one of its steps could take too long.
const LARGE_BYTES: usize = 4 << 10;

/// Longer work would delay the other connections of the event loop, so it starts again on a thread of its own.
const INLINE_TIME: Duration = Duration::from_millis(5);

/// The memory and the time that a connection's database grants to one piece of work.
#[derive(Clone)]
pub struct Limits(orion_heap::Limits);

impl Limits {
    /// Wraps the limits of a database or a node.
    pub fn new(limits: orion_heap::Limits) -> Limits {
        Limits(limits)
    }

    /// How long a statement may take.
    pub fn time(&self) -> Duration {
        self.0.time
    }

    /// Runs `work` on an input of `bytes` bytes. It may run twice. The [`Charge`] covers its result.
    pub fn run<T, E: Into<Error>>(
        &self,
        bytes: usize,
        mut work: impl FnMut() -> Result<T, E>,
    ) -> Result<(T, Charge), Error> {
        let inline = orion_heap::Limits {
            time: INLINE_TIME,
            ..self.0.clone()
        };
        let outcome = match (bytes <= LARGE_BYTES).then(|| inline.run(&mut work)) {
            None | Some(Err(Exceeded::Time)) => block_in_place_if(true, || self.0.run(work)),
            Some(outcome) => outcome,
        };
        match outcome {
            Ok((result, charge)) => Ok((result.map_err(Into::into)?, charge)),
            Err(error @ Exceeded::Memory) => Err(Error::new(state::OUT_OF_MEMORY, error.to_string())),
            Err(error @ Exceeded::Time) => Err(Error::new(state::QUERY_CANCELED, error.to_string())),
        }
    }
}
