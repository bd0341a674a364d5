//! The SQL functions that every connection gets.
//!
//! `regexp`, `series`, `uuids` and the module `vector` add the functions that libSQL has beyond SQLite's.
//! Wings add theirs through `orion-extension`.
//!
//! SQLite checks for an interrupt only between operations, and one function call is one operation. A few
//! built-in functions are replaced, with the same results:
//!
//! - `instr` and `replace` (`search`) take linear time. SQLite's take the product of the argument lengths.
//! - `random` and `randomblob` (`random`) avoid a lock that all connections share.
//!
//! `LIKE` and `GLOB` cannot be replaced: SQLite would stop using an index for `LIKE 'abc%'`. They and the other
//! slow functions check the deadline by additions to SQLite's source, in `orion-libsqlite`.

mod random;
mod regexp;
mod search;
mod series;
mod uuids;

use super::budget::Watch;
use super::{spatial, vector};
use crate::vfs::{self, Answers, Call, Failure, Function, IsOver, Reads};
use rusqlite::Connection;
use std::sync::Arc;

/// A stub, because SQLite is built without this function. The authorizer can deny only a function that
/// exists.
static LOAD_EXTENSION: Function = Function {
    name: c"load_extension",
    arguments: -1,
    reads: Reads::Integers,
    answers: Answers::ByChance,
    run: |_| Err(Failure::Refused("not authorized".to_owned())),
};

static FUNCTIONS: [&Function; 5] = [
    &LOAD_EXTENSION,
    &random::RANDOM,
    &random::RANDOM_BLOB,
    &search::INSTR,
    &search::REPLACE,
];

/// Registers the functions on a connection.
pub(super) fn install(connection: &Connection, watch: &Arc<Watch>) -> rusqlite::Result<()> {
    let is_over = is_over(watch);
    FUNCTIONS
        .iter()
        .try_for_each(|function| vfs::add_function(connection, function, &is_over))?;
    add_libsql_functions(connection, &is_over)
}

/// Registers only the functions that a schema may need, on a connection that has no deadline.
pub(super) fn install_additions(connection: &Connection) -> rusqlite::Result<()> {
    let is_over: Arc<IsOver> = Arc::new(|| false);
    let scope = std::sync::Mutex::<orion_extension::Scope>::default();
    vfs::add_procedures(connection, &(Arc::new(scope) as _))?;
    add_libsql_functions(connection, &is_over)
}

fn add_libsql_functions(connection: &Connection, is_over: &Arc<IsOver>) -> rusqlite::Result<()> {
    let regexps = [&regexp::REGEXP, &regexp::REGEXP_IGNORING_CASE];
    for function in uuids::FUNCTIONS.iter().chain(&vector::FUNCTIONS).chain(regexps) {
        vfs::add_function(connection, function, is_over)?;
    }
    for function in [
        series::GENERATE_SERIES,
        vector::TOP_K,
        spatial::WITHIN,
        spatial::NEAREST,
    ] {
        vfs::add_table_function(connection, function)?;
    }
    vfs::add_functions_on_demand(connection)
}

fn is_over(watch: &Arc<Watch>) -> Arc<IsOver> {
    let watch = Arc::clone(watch);
    Arc::new(move || watch.is_over())
}

/// Steps of a function between two deadline checks: about 100 µs.
const STEPS_BETWEEN_CHECKS: usize = 1 << 14;

/// Counts a function's steps and checks the deadline periodically.
struct Steps<'a> {
    call: &'a Call<'a>,
    left: usize,
}

impl<'a> Steps<'a> {
    fn of(call: &'a Call<'a>) -> Steps<'a> {
        Steps {
            call,
            left: STEPS_BETWEEN_CHECKS,
        }
    }

    fn take(&mut self, steps: usize) -> Result<(), Failure> {
        if let Some(left) = self.left.checked_sub(steps) {
            self.left = left;
            return Ok(());
        }
        self.left = STEPS_BETWEEN_CHECKS;
        self.call.check()
    }
}

/// Whether this is a UTF-8 continuation byte.
fn is_continuation(byte: u8) -> bool {
    byte & 0xc0 == 0x80
}
