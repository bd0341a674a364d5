//! Registers the functions of extensions when a statement or a schema first names them.
//!
//! A connection that uses none of them thus has no memory for them. rusqlite catches their panics.

#![allow(
    unsafe_code,
    reason = "a callback of SQLite, and calls on the connection that runs a function"
)]

use super::Held;
use super::table_function::{TableFunction, add_table_function};
use orion_extension::{Aggregate, Body, Call, Error, Frame, Function, Host, functions, table_functions};
use orion_libsqlite::{ASK_FRAME, ASK_FUNCTION, orion_is_over, orion_on_demand, orion_prepare_for_client};
use rusqlite::functions::{self as sqlite, Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Statement, ffi};
use std::cell::RefCell;
use std::ffi::{CStr, c_char, c_int};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The most arguments of a function that is not a table function.
const ARGUMENTS_MAX: usize = 5;

/// Makes the additions of all extensions available on a connection.
pub(crate) fn add_functions_on_demand(connection: &Connection) -> rusqlite::Result<()> {
    // SAFETY: the handle is open as long as `connection` is borrowed.
    unsafe { orion_on_demand(connection.handle(), answer) };
    orion_extension::all().try_for_each(|extension| extension.install(connection))
}

unsafe extern "C" fn answer(db: *mut ffi::sqlite3, name: *const c_char, question: c_int) -> c_int {
    // SAFETY: SQLite passes a name that ends with a NUL.
    let name = unsafe { CStr::from_ptr(name) }.to_bytes();
    let is_named = |known: &str| name.eq_ignore_ascii_case(known.as_bytes());
    // SAFETY: SQLite calls this on the thread that runs the open connection. The wrapper does not close it.
    let connection = || unsafe { Connection::from_handle(db) };
    let answer = || -> rusqlite::Result<c_int> {
        let mut named = functions().filter(|(name, _)| is_named(name));
        match question {
            ASK_FUNCTION => named.try_fold(0, |_, (name, it)| register(&connection()?, name, it).map(|()| 1)),
            ASK_FRAME => Ok(match named.next().map(|(_, function)| function.body) {
                Some(Body::Window(Frame::UpToRow, _)) => 1,
                Some(Body::Window(Frame::FromRow, _)) => 2,
                _ => 0,
            }),
            _ => match table_functions().find(|function| is_named(function.name)) {
                Some(function) => {
                    add_table_function(&connection()?, TableFunction::from(function)).map(|()| 1)
                }
                None => Ok(0),
            },
        }
    };
    // A registration fails only for lack of memory, which SQLite reports itself.
    catch_unwind(AssertUnwindSafe(answer)).map_or(0, |answer| answer.unwrap_or(0))
}

fn register(
    connection: &Connection,
    name: &'static str,
    function: &'static Function,
) -> rusqlite::Result<()> {
    let flags =
        FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_DETERMINISTIC | FunctionFlags::SQLITE_INNOCUOUS;
    let db = Handle::of(connection);
    function
        .arguments
        .clone()
        .try_for_each(|count| match function.body {
            Body::Scalar(body) => {
                connection.create_scalar_function(name, count as c_int, flags, move |context| {
                    Caller::new(db, None).call(name, context, |call| {
                        match call.arguments.contains(&ValueRef::Null) {
                            true => Ok(Value::Null),
                            false => body(call),
                        }
                    })
                })
            }
            Body::Aggregate(start) | Body::Window(_, start) => connection.create_window_function(
                name,
                count as c_int,
                flags,
                Aggregation { name, db, start },
            ),
        })
}

/// The connection that a function is registered on.
#[derive(Clone, Copy)]
struct Handle(*mut ffi::sqlite3);

// SAFETY: only a running function uses it, on the thread that runs the open connection.
unsafe impl Send for Handle {}

impl Handle {
    fn of(connection: &Connection) -> Handle {
        // SAFETY: only the address is taken here.
        Handle(unsafe { connection.handle() })
    }
}

/// The [`Host`] of one call or one group. Its memory counts until it is dropped.
pub(crate) struct Caller<'c> {
    db: Handle,
    connection: Option<&'c Connection>,
    held: RefCell<Held>,
}

// SAFETY: only the state of an aggregate is sent, and it has no `connection`.
unsafe impl Send for Caller<'static> {}

impl<'c> Caller<'c> {
    fn new(db: Handle, connection: Option<&'c Connection>) -> Caller<'c> {
        let held = RefCell::default();
        Caller { db, connection, held }
    }

    /// The host for work on a connection that runs a statement.
    pub(crate) fn on(connection: &'c Connection) -> Caller<'c> {
        Caller::new(Handle::of(connection), Some(connection))
    }

    /// Calls `work` with the arguments. An error names the function.
    pub(crate) fn with<T>(
        &self,
        name: &str,
        arguments: &[ValueRef<'_>],
        work: impl FnOnce(&Call<'_>) -> Result<T, Error>,
    ) -> rusqlite::Result<T> {
        let failure = |code, message| rusqlite::Error::SqliteFailure(ffi::Error::new(code), message);
        work(&Call {
            arguments,
            host: self,
        })
        .map_err(|error| match error {
            Error::Refused(reason) | Error::Query(rusqlite::Error::SqlInputError { msg: reason, .. }) => {
                failure(ffi::SQLITE_ERROR, Some(format!("{name}(): {reason}")))
            }
            Error::Deadline => failure(ffi::SQLITE_INTERRUPT, None),
            Error::Memory => failure(ffi::SQLITE_NOMEM, None),
            Error::Query(error) => error,
        })
    }

    fn call<T>(
        &self,
        name: &str,
        context: &Context<'_>,
        work: impl FnOnce(&Call<'_>) -> Result<T, Error>,
    ) -> rusqlite::Result<T> {
        let mut arguments = [ValueRef::Null; ARGUMENTS_MAX];
        let arguments = &mut arguments[..context.len()];
        for (place, argument) in arguments.iter_mut().enumerate() {
            *argument = context.get_raw(place);
        }
        self.with(name, arguments, work)
    }

    /// Keeps its memory counted.
    pub(crate) fn into_held(self) -> Held {
        self.held.into_inner()
    }
}

impl Host for Caller<'_> {
    fn allows_work(&self, steps: usize) -> bool {
        // SAFETY: see `Handle`.
        unsafe { orion_is_over(self.db.0, steps as u64) == 0 }
    }

    fn allows_memory(&self, bytes: usize) -> bool {
        self.held.borrow_mut().add(bytes)
    }

    fn prepare(&self, sql: &str) -> rusqlite::Result<Statement<'_>> {
        let connection = self.connection.ok_or(rusqlite::Error::InvalidQuery)?;
        // SAFETY: see `Handle`.
        let switch = |is_on| unsafe { orion_prepare_for_client(self.db.0, is_on) };
        switch(1);
        let prepared = connection.prepare(sql);
        switch(0);
        prepared
    }
}

struct Aggregation {
    name: &'static str,
    db: Handle,
    start: fn() -> Box<dyn Aggregate>,
}

/// A panic ends the statement, which drops the state.
type State = AssertUnwindSafe<(Caller<'static>, Box<dyn Aggregate>)>;

impl Aggregation {
    fn state(&self) -> State {
        AssertUnwindSafe((Caller::new(self.db, None), (self.start)()))
    }

    fn result(&self, state: Option<&State>) -> rusqlite::Result<Value> {
        let Some(AssertUnwindSafe((_, aggregate))) = state else {
            return self.result(Some(&self.state()));
        };
        // A window has a result for each row, whose memory must not add up.
        Caller::new(self.db, None).with(self.name, &[], |call| aggregate.value(call))
    }
}

impl sqlite::Aggregate<State, Value> for Aggregation {
    fn init(&self, _: &mut Context<'_>) -> rusqlite::Result<State> {
        Ok(self.state())
    }

    fn step(
        &self,
        context: &mut Context<'_>,
        AssertUnwindSafe((host, aggregate)): &mut State,
    ) -> rusqlite::Result<()> {
        host.call(self.name, context, |row| aggregate.add(row))
    }

    fn finalize(&self, _: &mut Context<'_>, state: Option<State>) -> rusqlite::Result<Value> {
        self.result(state.as_ref())
    }
}

impl sqlite::WindowAggregate<State, Value> for Aggregation {
    fn value(&self, state: Option<&mut State>) -> rusqlite::Result<Value> {
        self.result(state.as_deref())
    }

    fn inverse(
        &self,
        context: &mut Context<'_>,
        AssertUnwindSafe((host, aggregate)): &mut State,
    ) -> rusqlite::Result<()> {
        host.call(self.name, context, |row| aggregate.remove(row))
    }
}
