//! Limits the number of requests, batch steps and arguments in one body.
//!
//! An item takes about a dozen bytes of JSON but several hundred bytes of memory, so items are counted during
//! parsing. The lists are nested, and serde passes no context to an element, so the counter is a thread-local
//! that is set for the duration of one body. A list that is parsed on its own is not counted.

use serde::de::{Error, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::cell::Cell;
use std::fmt;
use std::marker::PhantomData;

/// Maximum total number of requests and steps in one body, far above any realistic batch.
pub const REQUESTS_MAX: usize = 100_000;

/// Maximum total number of arguments in one body. The largest body cannot hold more in their typed form.
pub const ARGUMENTS_MAX: usize = 1 << 21;

/// The numbers of items that are still allowed.
#[derive(Clone, Copy)]
struct Left {
    requests: usize,
    arguments: usize,
}

thread_local! {
    /// `None` outside a body.
    static LEFT: Cell<Option<Left>> = const { Cell::new(None) };
}

/// The requests of a body.
pub(super) fn requests<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let _before = begin();
    steps(deserializer)
}

/// Deserializes the only statement or batch of a body, and fails beyond [`REQUESTS_MAX`] steps or
/// [`ARGUMENTS_MAX`] arguments. It is meant for serde's `deserialize_with`.
pub fn within_limits<'de, D, T>(deserializer: D) -> Result<T, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    let _before = begin();
    T::deserialize(deserializer)
}

/// A list within a body.
pub(super) fn steps<'de, D, T>(deserializer: D) -> Result<Vec<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de>,
{
    deserializer.deserialize_seq(List(PhantomData))
}

fn begin() -> Before {
    Before(LEFT.replace(Some(Left {
        requests: REQUESTS_MAX,
        arguments: ARGUMENTS_MAX,
    })))
}

fn count<E: Error>() -> Result<(), E> {
    let Some(left) = LEFT.get() else { return Ok(()) };
    let requests = left.requests.checked_sub(1).ok_or_else(|| {
        E::custom(format_args!(
            "the body has more than {REQUESTS_MAX} requests and steps; split it into several HTTP requests"
        ))
    })?;
    LEFT.set(Some(Left { requests, ..left }));
    Ok(())
}

/// Counts one argument.
pub(super) fn count_argument<E: Error>() -> Result<(), E> {
    let Some(left) = LEFT.get() else { return Ok(()) };
    let arguments = left.arguments.checked_sub(1).ok_or_else(|| {
        E::custom(format_args!(
            "the body has more than {ARGUMENTS_MAX} arguments; split it into several HTTP requests"
        ))
    })?;
    LEFT.set(Some(Left { arguments, ..left }));
    Ok(())
}

struct Before(Option<Left>);

impl Drop for Before {
    fn drop(&mut self) {
        LEFT.set(self.0);
    }
}

struct List<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for List<T> {
    type Value = Vec<T>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Vec<T>, A::Error> {
        let mut list = Vec::new();
        while let Some(item) = items.next_element()? {
            count::<A::Error>()?;
            list.push(item);
        }
        Ok(list)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hrana::{Batch, CursorRequest, PipelineRequest};

    fn batch(steps: usize) -> String {
        let steps = vec![r#"{"stmt":{}}"#; steps].join(",");
        format!(r#"{{"steps":[{steps}]}}"#)
    }

    #[test]
    fn requests_and_steps_of_a_body_are_limited_together() {
        let pipeline = |requests: usize, steps: usize| {
            let requests = r#"{"type":"close"},"#.repeat(requests);
            let batch = batch(steps);
            let body = format!(r#"{{"requests":[{requests}{{"type":"batch","batch":{batch}}}]}}"#);
            serde_json::from_str::<PipelineRequest>(&body)
        };
        let half = REQUESTS_MAX / 2;
        assert!(pipeline(half, half - 1).is_ok());
        let error = pipeline(half, half).expect_err("one too many").to_string();
        assert!(error.contains("more than 100000 requests and steps"), "{error}");
        let cursor = |steps: usize| {
            let batch = batch(steps);
            serde_json::from_str::<CursorRequest>(&format!(r#"{{"batch":{batch}}}"#))
        };
        assert!(cursor(REQUESTS_MAX + 1).is_err());
        assert!(cursor(REQUESTS_MAX).is_ok(), "each body is counted anew");
        let alone = serde_json::from_str::<Batch>(&batch(REQUESTS_MAX + 1));
        assert!(alone.is_ok(), "it is no body");
    }
}
