//! Window functions that fill NULLs from the rows around them.

use super::Time;
use super::TimeArguments;
use crate::{Aggregate, Call, Error, Result};
use orion_extension::{length, owned};
use rusqlite::types::Value;
use std::collections::VecDeque;

/// `locf(value)`: the last value that is not NULL.
#[derive(Default)]
pub(super) struct Latest(Option<Value>);

impl Aggregate for Latest {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        if !row.has_null() {
            row.work(length(row.raw(0)))?;
            self.0 = Some(owned(row.raw(0))?);
        }
        Ok(())
    }

    fn value(&self, _: &Call<'_>) -> Result<Value> {
        Ok(self.0.clone().unwrap_or(Value::Null))
    }
}

/// `interpolate(value, time)`: the value on the straight line between the nearest rows that have one.
///
/// SQLite adds all rows of the partition, and removes each once it has its result.
#[derive(Default)]
pub(super) struct Interpolation {
    /// The times from the current row on, each with whether its row has a value.
    rows: VecDeque<(Time, bool)>,
    ahead: VecDeque<(Time, f64)>,
    behind: Option<(Time, f64)>,
}

impl Aggregate for Interpolation {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        row.hold(4 * size_of::<(Time, f64)>())?;
        let (value, time) = (row.optional(0, Call::real)?, row.time(1)?);
        self.rows.push_back((time, value.is_some()));
        self.ahead.extend(value.map(|value| (time, value)));
        Ok(())
    }

    fn remove(&mut self, _: &Call<'_>) -> Result<()> {
        if let Some((_, true)) = self.rows.pop_front() {
            self.behind = self.ahead.pop_front();
        }
        Ok(())
    }

    fn value(&self, _: &Call<'_>) -> Result<Value> {
        match (self.rows.front(), self.behind, self.ahead.front()) {
            (Some((_, true)), _, Some((_, value))) => Ok((*value).into()),
            (Some((time, _)), Some((start, from)), Some((end, to))) => {
                if !(start.min(*end)..=start.max(*end)).contains(time) {
                    return Err(Error::refused("its window must be ordered by the time"));
                }
                let share = if start == *end {
                    0.0
                } else {
                    (time - start) as f64 / (end - start) as f64
                };
                Ok((from + (to - from) * share).into())
            }
            _ => Ok(Value::Null),
        }
    }
}
