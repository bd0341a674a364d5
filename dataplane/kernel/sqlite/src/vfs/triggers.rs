//! Turns the writes of a connection's triggers off and on, which SQLite can only do for whole triggers.

#![allow(unsafe_code, reason = "a raw call of SQLite's C interface")]

use rusqlite::Connection;

/// What triggers and the actions of foreign keys do.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Triggers {
    Whole,
    /// They can raise errors, but neither change nor skip a row. The triggers of views are not affected.
    CheckOnly,
}

/// The connection's statements are prepared again before they next run.
pub(crate) fn set_triggers(connection: &Connection, triggers: Triggers) {
    let checks_only = triggers == Triggers::CheckOnly;
    // SAFETY: the handle is open as long as `connection` is borrowed.
    unsafe { orion_libsqlite::orion_triggers_check_only(connection.handle(), checks_only.into()) }
}
