//! Aggregates that depend on the order of their values or of their times.

use super::TimeArguments;
use super::{SECOND, Time};
use crate::{Aggregate, Call, Error, Result};
use orion_extension::{length, owned};
use rusqlite::types::{Value, ValueRef};
use std::collections::VecDeque;

/// `first(value, time)` and `last(value, time)`. The value may be NULL.
pub(super) struct End {
    best: Option<(Time, Value)>,
    is_better: fn(Time, Time) -> bool,
}

impl End {
    pub(super) fn start(is_better: fn(Time, Time) -> bool) -> Box<dyn Aggregate> {
        Box::new(End {
            best: None,
            is_better,
        })
    }
}

impl Aggregate for End {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        if let Some(time) = row.optional(1, Call::time)?
            && self
                .best
                .as_ref()
                .is_none_or(|(best, _)| (self.is_better)(time, *best))
        {
            row.work(length(row.raw(0)))?;
            self.best = Some((time, owned(row.raw(0))?));
        }
        Ok(())
    }

    fn value(&self, _: &Call<'_>) -> Result<Value> {
        Ok(self.best.as_ref().map_or(Value::Null, |(_, value)| value.clone()))
    }
}

/// The rows of a group or a window, whose memory is charged to the connection.
struct Kept<T> {
    rows: VecDeque<T>,
    charged: usize,
}

impl<T: Copy> Kept<T> {
    const NONE: Kept<T> = Kept {
        rows: VecDeque::new(),
        charged: 0,
    };

    fn push(&mut self, row: T, call: &Call<'_>) -> Result<()> {
        if self.rows.len() == self.charged {
            // The queue grows by doubling, and the result needs a copy.
            call.hold(3 * size_of::<T>())?;
            self.charged += 1;
        }
        self.rows.push_back(row);
        Ok(())
    }

    fn copy(&self, call: &Call<'_>) -> Result<Vec<T>> {
        call.work(10 * self.rows.len())?;
        Ok(self.rows.iter().copied().collect())
    }
}

/// A number that keeps its type.
#[derive(Clone, Copy)]
pub(super) enum Number {
    Integer(i64),
    Real(f64),
}

impl Number {
    fn real(self) -> f64 {
        match self {
            Number::Integer(integer) => integer as f64,
            Number::Real(real) => real,
        }
    }

    /// The one at a position from 0 in the order of all.
    fn at(numbers: &mut [Number], position: usize) -> Number {
        let order = |a: &Number, b: &Number| match (a, b) {
            (Number::Integer(a), Number::Integer(b)) => a.cmp(b),
            _ => a.real().total_cmp(&b.real()),
        };
        *numbers.select_nth_unstable_by(position, order).1
    }
}

/// The median, or the percentile that the second argument names.
pub(super) struct Percentile {
    values: Kept<Number>,
    fraction: Option<f64>,
    /// The argument that stands for all values.
    whole: f64,
    choose: fn(&mut [Number], f64) -> Value,
}

impl Percentile {
    pub(super) fn start(whole: f64, choose: fn(&mut [Number], f64) -> Value) -> Box<dyn Aggregate> {
        Box::new(Percentile {
            values: Kept::NONE,
            fraction: None,
            whole,
            choose,
        })
    }
}

impl Aggregate for Percentile {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        let fraction = if row.arguments.len() == 2 {
            row.real(1)? / self.whole
        } else {
            0.5
        };
        if !(0.0..=1.0).contains(&fraction) {
            return Err(row.mismatch(1, &format!("between 0 and {}", self.whole)));
        }
        if *self.fraction.get_or_insert(fraction) != fraction {
            return Err(Error::refused("argument 2 must be the same for all rows"));
        }
        match row.raw(0) {
            ValueRef::Null => Ok(()),
            ValueRef::Integer(integer) => self.values.push(Number::Integer(integer), row),
            _ => self.values.push(Number::Real(row.real(0)?), row),
        }
    }

    fn remove(&mut self, row: &Call<'_>) -> Result<()> {
        self.values.rows.pop_front_if(|_| !row.has_null());
        Ok(())
    }

    fn value(&self, call: &Call<'_>) -> Result<Value> {
        Ok(match self.fraction.filter(|_| !self.values.rows.is_empty()) {
            Some(fraction) => (self.choose)(&mut self.values.copy(call)?, fraction),
            None => Value::Null,
        })
    }
}

/// Interpolates between the two nearest values.
pub(super) fn between(numbers: &mut [Number], fraction: f64) -> Value {
    let position = fraction * (numbers.len() - 1) as f64;
    let [low, high] = [position.floor(), position.ceil()].map(|it| Number::at(numbers, it as usize).real());
    Value::Real(low + (high - low) * position.fract())
}

/// The first value that has at least this fraction of all at or below it, as in PostgreSQL.
pub(super) fn at_or_above(numbers: &mut [Number], fraction: f64) -> Value {
    let position = ((fraction * numbers.len() as f64).ceil() as usize).saturating_sub(1);
    match Number::at(numbers, position) {
        Number::Integer(integer) => integer.into(),
        Number::Real(real) => real.into(),
    }
}

type Sample = (Time, f64);

/// An aggregate of `(value, time)` that needs at least two samples, in the order of their times.
pub(super) struct Series {
    samples: Kept<Sample>,
    result: fn(&[Sample]) -> Option<f64>,
}

impl Series {
    pub(super) fn start(result: fn(&[Sample]) -> Option<f64>) -> Box<dyn Aggregate> {
        let samples = Kept::NONE;
        Box::new(Series { samples, result })
    }
}

impl Aggregate for Series {
    fn add(&mut self, row: &Call<'_>) -> Result<()> {
        match row.has_null() {
            true => Ok(()),
            false => self.samples.push((row.time(1)?, row.real(0)?), row),
        }
    }

    fn remove(&mut self, row: &Call<'_>) -> Result<()> {
        self.samples.rows.pop_front_if(|_| !row.has_null());
        Ok(())
    }

    fn value(&self, call: &Call<'_>) -> Result<Value> {
        let mut samples = self.samples.copy(call)?;
        samples.sort_unstable_by(|a, b| a.0.cmp(&b.0).then(a.1.total_cmp(&b.1)));
        Ok((samples.len() > 1)
            .then(|| (self.result)(&samples))
            .flatten()
            .into())
    }
}

pub(super) fn delta(samples: &[Sample]) -> Option<f64> {
    Some(samples.last()?.1 - samples.first()?.1)
}

/// The growth of a counter. A value below the one before it means that the counter started again at zero.
pub(super) fn increase(samples: &[Sample]) -> Option<f64> {
    let lost = samples
        .windows(2)
        .filter(|pair| pair[1].1 < pair[0].1)
        .map(|pair| pair[0].1);
    Some(delta(samples)? + lost.sum::<f64>())
}

/// The growth of a counter for each second.
pub(super) fn rate(samples: &[Sample]) -> Option<f64> {
    let seconds = (samples.last()?.0 - samples.first()?.0) as f64 / SECOND as f64;
    (seconds > 0.0).then_some(increase(samples)? / seconds)
}
