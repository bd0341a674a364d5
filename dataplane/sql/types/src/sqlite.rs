//! What a SQLite connection needs to run translated statements.
//!
//! All [`functions`](crate::functions) share one function of SQLite, because each registered function costs
//! memory in every connection. Its first argument names the function, the types of the arguments, the type of
//! the result and the time zone unless that is UTC: `pg('+ int4 int4 int4', a, b)`. Views, checks and indexes
//! store such calls, so these texts are a storage format.
//!
//! The aggregate `pg_fold` combines its values with a function of two arguments. `pg_fold_window` does so for
//! a window whose start moves, and keeps the values of the window for that.

use crate::functions::Bound;
use crate::json::Json;
use crate::numeric::Numeric;
use crate::raw::{self, raw};
use crate::time::Interval;
use crate::{Error, Raw, Value, array, state};
use orion_extension::Extension;
use orion_heap::{Exceeded, Held};
use rusqlite::functions::{Aggregate, Context, FunctionFlags, WindowAggregate};
use rusqlite::types::{Assign, ToSql};
use rusqlite::{Connection, ffi};
use std::cmp::Ordering;
use std::collections::VecDeque;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;

/// LIMIT: the rows of a window whose start moves. Each step adds them up again.
const WINDOW_ROWS_MAX: usize = 10_000;

struct Dialects;

impl Extension for Dialects {
    fn install(&self, connection: &Connection) -> rusqlite::Result<()> {
        install(connection)
    }
}

orion_extension::register!(Dialects);

/// Registers the functions and the collations.
pub fn install(connection: &Connection) -> rusqlite::Result<()> {
    let flags =
        FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC | FunctionFlags::SQLITE_INNOCUOUS;
    connection.create_scalar_function("pg", -1, flags, |context| {
        let site = match context.is_empty() {
            true => None,
            false => context.get_aux::<Site>(0)?,
        };
        let site = match site {
            Some(site) => site,
            None => context.set_aux(0, Site::of(context)?)?,
        };
        let arguments: Vec<Raw<'_>> = (1..context.len()).map(|index| context.get_raw(index)).collect();
        let value = site.count(|| site.function.call(&arguments))?;
        Ok(Counted { value, site })
    })?;
    connection.create_window_function("pg_fold", 2, flags, Fold { keeps_values: false })?;
    connection.create_window_function("pg_fold_window", 2, flags, Fold { keeps_values: true })?;
    crate::mysql::install(connection)?;
    connection.create_collation("pg_numeric", |a, b| {
        ordered([a, b], Numeric::parse, Numeric::compare)
    })?;
    connection.create_collation("pg_interval", |a, b| {
        ordered([a, b], Interval::parse, |a, b| a.length().cmp(&b.length()))
    })?;
    connection.create_collation("pg_jsonb", |a, b| {
        ordered([a, b], Json::parse_jsonb, |a, b| a.compare(*b))
    })?;
    connection.create_collation("pg_inet", |a, b| {
        ordered(
            [a, b],
            |text| crate::network::Address::parse(text, crate::Base::Inet),
            crate::network::Address::compare,
        )
    })?;
    connection.create_collation("pg_array", |a, b| {
        array::compare(a, b).unwrap_or_else(|| a.cmp(b))
    })
}

/// Invalid texts come last, so that the order stays total.
fn ordered<'a, T>(
    [a, b]: [&'a str; 2],
    parse: fn(&'a str) -> crate::Result<T>,
    compare: fn(&T, &T) -> Ordering,
) -> Ordering {
    match (parse(a), parse(b)) {
        (Ok(a), Ok(b)) => compare(&a, &b),
        (left, right) => (left.is_err(), a).cmp(&(right.is_err(), b)),
    }
}

/// One place in a statement that calls a function. The memory of its calls is charged to the connection.
///
/// INVARIANT: a function ends at the statement's deadline and at the limit of the heap. Tested by
/// `tests/limits/test_memory.py`.
struct Site {
    function: Bound,
    /// What the function keeps for its next call, and a result that SQLite has yet to copy.
    held: Held,
}

impl Site {
    fn of(context: &Context<'_>) -> rusqlite::Result<Site> {
        let name = if context.is_empty() {
            Raw::Null
        } else {
            context.get_raw(0)
        };
        let function = raw::string(name).and_then(Bound::new).map_err(failure)?;
        let held = Held::default();
        Ok(Site { function, held })
    }

    fn count<T>(&self, work: impl FnOnce() -> crate::Result<T>) -> rusqlite::Result<T> {
        let code = match self.held.count(work) {
            Ok(outcome) => return outcome.map_err(failure),
            Err(Exceeded::Memory) => ffi::SQLITE_NOMEM,
            Err(Exceeded::Time) => ffi::SQLITE_INTERRUPT,
        };
        Err(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None))
    }
}

/// The result of a call at a [`Site`].
struct Counted {
    value: Value,
    site: Arc<Site>,
}

impl ToSql for Counted {
    fn to_sql(&self, to: Assign) -> rusqlite::Result<()> {
        ToSql::to_sql(&raw(&self.value), to)
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        if matches!(self.value, Value::Text(_) | Value::Blob(_)) {
            // Freeing memory exceeds no limit.
            let _ = self.site.held.count(|| self.value = Value::Null);
        }
    }
}

pub(crate) fn failure(error: Error) -> rusqlite::Error {
    rusqlite::Error::SqliteFailure(ffi::Error::new(ffi::SQLITE_ERROR), Some(error.to_sqlite()))
}

pub(crate) struct Output(pub Value);

impl ToSql for Output {
    fn to_sql(&self, to: Assign) -> rusqlite::Result<()> {
        ToSql::to_sql(&raw(&self.0), to)
    }
}

struct Fold {
    keeps_values: bool,
}

struct Folded {
    site: Site,
    sum: Value,
    values: VecDeque<Value>,
}

/// A panic ends the statement, which drops the state.
type State = AssertUnwindSafe<Folded>;

impl Folded {
    fn add(function: &Bound, sum: &mut Value, value: Raw<'_>) -> crate::Result<()> {
        orion_heap::checkpoint(100);
        *sum = match (&*sum, value) {
            (_, Raw::Null) => return Ok(()),
            (Value::Null, _) => raw::owned(value),
            _ => function.call(&[raw(sum), value]),
        }?;
        Ok(())
    }
}

impl Aggregate<State, Output> for Fold {
    fn init(&self, context: &mut Context<'_>) -> rusqlite::Result<State> {
        Ok(AssertUnwindSafe(Folded {
            site: Site::of(context)?,
            sum: Value::Null,
            values: VecDeque::new(),
        }))
    }

    fn step(&self, context: &mut Context<'_>, AssertUnwindSafe(state): &mut State) -> rusqlite::Result<()> {
        let Folded { site, sum, values } = state;
        let value = context.get_raw(1);
        site.count(|| {
            Folded::add(&site.function, sum, value)?;
            if self.keeps_values {
                if values.len() == WINDOW_ROWS_MAX {
                    let message =
                        format_args!("a moving window of this aggregate can have {WINDOW_ROWS_MAX} rows");
                    return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
                }
                values.push_back(raw::owned(value)?);
            }
            Ok(())
        })
    }

    fn finalize(&self, _: &mut Context<'_>, state: Option<State>) -> rusqlite::Result<Output> {
        Ok(Output(state.map_or(Value::Null, |state| state.0.sum)))
    }
}

impl WindowAggregate<State, Output> for Fold {
    fn value(&self, state: Option<&mut State>) -> rusqlite::Result<Output> {
        Ok(Output(state.map_or(Value::Null, |state| state.sum.clone())))
    }

    fn inverse(&self, _: &mut Context<'_>, AssertUnwindSafe(state): &mut State) -> rusqlite::Result<()> {
        let Folded { site, sum, values } = state;
        site.count(|| {
            if values.pop_front().is_none() {
                return Err(Error::unsupported("pg_fold in a moving window"));
            }
            *sum = Value::Null;
            values
                .iter()
                .try_for_each(|value| Folded::add(&site.function, sum, raw(value)))
        })
    }
}
