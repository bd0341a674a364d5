//! The [`Host`] is a query's transaction, and the [`Context`] is all that a running query has besides its
//! row.

use crate::store::State;
use crate::value::Properties;
use crate::{Kind, Result, Value};
use orion_api::Value as Cell;

/// The steps between two checks of the time and the memory.
const STEPS_BETWEEN_CHECKS: usize = 1024;

/// The transaction in which a query runs.
pub trait Host {
    /// Runs a statement, and shows each row to `each`. A violated constraint is [`Kind::Constraint`].
    ///
    /// If a table is missing, a transaction that writes creates the [`SCHEMA`](crate::store::SCHEMA), and
    /// another one finds no rows.
    fn run(&mut self, sql: &str, args: &[Cell], each: &mut dyn FnMut(&[Cell])) -> Result<()>;

    /// Fails if the time is over, or if the query's memory and `bytes` more are too much.
    fn check(&mut self, bytes: usize) -> Result<()>;

    /// Fails if the result is too large with so many more bytes.
    fn emit(&mut self, _bytes: usize) -> Result<()> {
        Ok(())
    }
}

/// One run of a query.
pub struct Context<'a> {
    pub(crate) host: &'a mut dyn Host,
    /// The query's parameters.
    pub parameters: &'a Properties,
    /// When the query began.
    pub now: jiff::Timestamp,
    /// What the query wants to tell its client besides the result, each with a number.
    pub warnings: Vec<(u16, String)>,
    pub(crate) store: State,
    steps: usize,
    /// The operators that are on the stack.
    pub(crate) depth: usize,
}

impl<'a> Context<'a> {
    /// Begins a run at the time `now`.
    pub fn new(host: &'a mut dyn Host, parameters: &'a Properties, now: jiff::Timestamp) -> Context<'a> {
        Context {
            host,
            parameters,
            now,
            warnings: Vec::new(),
            store: State::default(),
            steps: 0,
            depth: 0,
        }
    }

    /// Counts steps of less than a microsecond each. Call it in every loop that has no other bound.
    pub fn tick(&mut self, steps: usize) -> Result<()> {
        self.steps = self.steps.saturating_add(steps);
        if self.steps < STEPS_BETWEEN_CHECKS {
            return Ok(());
        }
        self.steps = 0;
        self.host.check(0)
    }

    /// Call this before allocating so many bytes.
    pub fn reserve(&mut self, bytes: usize) -> Result<()> {
        match bytes < 64 << 10 {
            true => self.tick(bytes / 64),
            false => self.host.check(bytes),
        }
    }

    /// Call this before adding so many bytes to the result.
    pub fn emit(&mut self, bytes: usize) -> Result<()> {
        self.host.emit(bytes).and_then(|()| self.reserve(bytes.max(64)))
    }

    /// Accepts a new value.
    ///
    /// LIMIT: values share their parts, so a short loop can build one that takes little memory, but is too
    /// deep for the stack or too large to compare in time.
    pub fn admit(&mut self, value: Value) -> Result<Value> {
        if value.depth() > Value::DEPTH_MAX || value.weight() > Value::WEIGHT_MAX {
            return Kind::Memory.fail(format!(
                "a value may have {} levels of lists and maps, and {} million elements",
                Value::DEPTH_MAX,
                Value::WEIGHT_MAX / 1_000_000
            ));
        }
        self.tick(value.weight()).map(|()| value)
    }
}
