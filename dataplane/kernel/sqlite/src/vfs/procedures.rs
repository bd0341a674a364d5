//! Registers the [procedures](orion_extension::Procedure) of extensions.

#![allow(unsafe_code, reason = "calls on the connection that runs a function")]

use super::{Caller, Inputs};
use orion_extension::{Host, Scope, Site};
use rusqlite::functions::FunctionFlags;
use rusqlite::{Connection, Statement, ffi};
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

/// What procedures need to know of their connection.
pub(crate) trait Surroundings: Send + Sync {
    fn scope(&self) -> &Mutex<Scope>;

    fn has_right(&self, _right: &str, _table: &str) -> bool {
        true
    }

    fn format_level(&self) -> u32 {
        orion_core::entry::FORMAT_LEVEL
    }

    fn inputs(&self) -> Option<&Inputs> {
        None
    }
}

/// Those of a connection that serves no client.
impl Surroundings for Mutex<Scope> {
    fn scope(&self) -> &Mutex<Scope> {
        self
    }
}

pub(crate) fn add_procedures(
    connection: &Connection,
    surroundings: &Arc<dyn Surroundings>,
) -> rusqlite::Result<()> {
    static CONNECTIONS: AtomicU64 = AtomicU64::new(0);
    let id = CONNECTIONS.fetch_add(1, Ordering::Relaxed);
    for procedure in orion_extension::all().flat_map(|extension| extension.procedures()) {
        let mut flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
        flags.set(FunctionFlags::SQLITE_DETERMINISTIC, procedure.is_deterministic);
        let surroundings = AssertUnwindSafe(Arc::clone(surroundings));
        connection.create_scalar_function(procedure.name, -1, flags, move |context| {
            // SAFETY: the connection is used only on this thread, and only during the call.
            let connection = unsafe { context.get_connection() }?;
            let arguments = Vec::from_iter((0..context.len()).map(|place| context.get_raw(place)));
            let place = Place {
                id,
                caller: Caller::on(&connection),
                connection: &connection,
                surroundings: &**surroundings,
            };
            let rowid = connection.last_insert_rowid();
            let result = (procedure.run)(&arguments, &place);
            // SAFETY: the handle is open as long as `connection` is borrowed.
            unsafe { ffi::sqlite3_set_last_insert_rowid(connection.handle(), rowid) };
            result
        })?;
    }
    Ok(())
}

struct Place<'c> {
    id: u64,
    caller: Caller<'c>,
    connection: &'c Connection,
    surroundings: &'c dyn Surroundings,
}

impl Host for Place<'_> {
    fn allows_work(&self, steps: usize) -> bool {
        self.caller.allows_work(steps)
    }

    fn allows_memory(&self, bytes: usize) -> bool {
        self.caller.allows_memory(bytes)
    }

    fn prepare(&self, sql: &str) -> rusqlite::Result<Statement<'_>> {
        self.caller.prepare(sql)
    }
}

impl Site for Place<'_> {
    fn id(&self) -> u64 {
        self.id
    }

    fn unchecked(&self) -> &Connection {
        self.connection
    }

    fn check_right(&self, right: &str, table: &str) -> rusqlite::Result<()> {
        match self.surroundings.has_right(right, table) {
            true => Ok(()),
            false => Err(rusqlite::Error::SqliteFailure(
                ffi::Error::new(ffi::SQLITE_AUTH),
                None,
            )),
        }
    }

    fn format_level(&self) -> u32 {
        self.surroundings.format_level()
    }

    fn draw_number(&self, sequence: &str, next: i64, step: i64) -> i64 {
        let inputs = self.surroundings.inputs();
        inputs.map_or(next, |inputs| inputs.number(sequence, next, step))
    }

    fn set_number(&self, sequence: &str, last: i64) {
        if let Some(inputs) = self.surroundings.inputs() {
            inputs.set_number(sequence, last);
        }
    }

    fn scope(&self) -> &Mutex<Scope> {
        self.surroundings.scope()
    }
}
