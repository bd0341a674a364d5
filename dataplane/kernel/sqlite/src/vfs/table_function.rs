//! Table-valued functions, such as `generate_series`.
//!
//! SQLite models such a function as an eponymous virtual table whose hidden columns are the arguments. This
//! module does the planning and the cursor, and a [`TableFunction`] supplies the values in safe code.
//!
//! rusqlite catches a panic in a virtual table's callback, and turns it into an error.

#![allow(unsafe_code, reason = "rusqlite's traits of virtual tables are unsafe")]

use super::{Caller, Held};
use orion_extension::{Call, Rows};
use rusqlite::types::{Value, ValueRef};
use rusqlite::vtab::{
    Context, Filters, IndexConstraintOp, IndexInfo, Module, VTab, VTabConfig, VTabConnection, VTabCursor,
    sqlite3_vtab, sqlite3_vtab_cursor,
};
use rusqlite::{Connection, Error, Result, ffi};
use std::borrow::Cow;
use std::cell::Cell;
use std::ffi::{CStr, CString, c_int};

/// LIMIT: the calls of one function within each other.
const DEPTH_MAX: u8 = 3;

/// The result of a [`TableFunction`]: the values of its rows, one row after the other.
pub(crate) type Values = Box<dyn Iterator<Item = Value>>;

/// A table-valued function. Views and triggers may use it, so it must have no side effects.
#[derive(Clone, Copy)]
pub(crate) struct TableFunction {
    pub(crate) name: &'static str,
    /// The names of the result columns.
    pub(crate) columns: &'static [&'static str],
    pub(crate) parameters: &'static [&'static str],
    /// The result columns that `*` leaves out. Their values follow those of the others.
    pub(crate) hidden_columns: &'static [&'static str],
    /// How many of the parameters, from the left, need an argument.
    pub(crate) required: usize,
    /// The planner's estimates for the number of rows, and for the cost of one call.
    pub(crate) estimated_rows: i64,
    pub(crate) estimated_cost: f64,
    pub(crate) body: TableBody,
}

/// What computes the rows of a [`TableFunction`].
#[derive(Clone, Copy)]
pub(crate) enum TableBody {
    /// Receives the calling connection and an argument for each parameter, or `None` if it was omitted.
    Plain(fn(&Connection, &[Option<Value>]) -> Result<Values>),
    /// A function of extensions.
    Hosted(fn(&Call<'_>) -> orion_extension::Result<Rows>),
}

impl From<&orion_extension::TableFunction> for TableFunction {
    fn from(function: &orion_extension::TableFunction) -> TableFunction {
        TableFunction {
            name: function.name,
            columns: function.columns,
            parameters: function.parameters,
            hidden_columns: &[],
            required: function.required,
            estimated_rows: 1000,
            // A join must not call it again for each row of another table.
            estimated_cost: 1e9,
            body: TableBody::Hosted(function.call),
        }
    }
}

impl TableFunction {
    fn call(&self, connection: &Connection, arguments: &[Option<Value>]) -> Result<Values> {
        let body = match self.body {
            TableBody::Plain(body) => return body(connection, arguments),
            TableBody::Hosted(body) => body,
        };
        let arguments = Vec::from_iter(
            arguments
                .iter()
                .map(|it| it.as_ref().map_or(ValueRef::Null, ValueRef::from)),
        );
        if arguments[..self.required].contains(&ValueRef::Null) {
            return Ok(Box::new(std::iter::empty()));
        }
        let caller = Caller::on(connection);
        let rows = caller.with(self.name, &arguments, body)?;
        Ok(holding(caller.into_held(), rows.flatten()))
    }
}

/// Keeps the memory counted for as long as a cursor has the values.
pub(crate) fn holding(held: Held, values: impl Iterator<Item = Value> + 'static) -> Values {
    Box::new(values.inspect(move |_| {
        let _keeps = &held;
    }))
}

/// Registers the function on a connection. A table of the database with the same name takes precedence.
pub(crate) fn add_table_function(connection: &Connection, function: TableFunction) -> Result<()> {
    const MODULE: Module<Connected> = Module::eponymous_only_module();
    connection.create_module(function.name, &MODULE, Some(function))
}

#[repr(C)]
struct Connected {
    /// Must be first.
    base: sqlite3_vtab,
    function: TableFunction,
    db: *mut ffi::sqlite3,
    /// Its calls that are running. One that reads a view can cause another.
    depth: Cell<u8>,
}

// SAFETY: the pointers are SQLite's, and are used only on the thread that currently runs the connection.
unsafe impl Send for Connected {}

// SAFETY: `repr(C)` with SQLite's struct first.
unsafe impl VTab for Connected {
    type Aux = TableFunction;
    type Cursor<'a> = Cursor<'a>;

    fn connect(
        connection: &mut VTabConnection,
        aux: Option<&Self::Aux>,
        _module_name: &str,
        _database_name: &str,
        _table_name: &str,
        _args: &[&str],
    ) -> Result<(Cow<'static, CStr>, Connected)> {
        let function = *aux.ok_or_else(|| Error::ModuleError("the module has no function".to_owned()))?;
        connection.config(VTabConfig::Innocuous)?;
        let parameters = [function.parameters, function.hidden_columns]
            .concat()
            .join(" HIDDEN, ");
        let declaration = format!(
            "CREATE TABLE x({}, {parameters} HIDDEN)",
            function.columns.join(", ")
        );
        let connected = Connected {
            base: sqlite3_vtab::default(),
            function,
            depth: Cell::new(0),
            // SAFETY: only the address is taken here.
            db: unsafe { connection.handle() },
        };
        Ok((Cow::Owned(CString::new(declaration)?), connected))
    }

    /// The plan's number has one bit for each parameter that has an argument.
    fn best_index(&self, info: &mut IndexInfo) -> Result<bool> {
        let (mut given, mut count) = (0, 0);
        for (place, parameter) in self.function.parameters.iter().enumerate() {
            let equalities = info.constraints().enumerate().filter(|(_, constraint)| {
                usize::try_from(constraint.column()) == Ok(place + self.function.columns.len())
                    && constraint.operator() == IndexConstraintOp::SQLITE_INDEX_CONSTRAINT_EQ
            });
            let best = equalities
                .map(|(index, constraint)| (constraint.is_usable(), index))
                .max();
            match best {
                Some((true, index)) => {
                    (given, count) = (given | 1 << place, count + 1);
                    let mut usage = info.constraint_usage(index);
                    usage.set_argv_index(count);
                    usage.set_omit(true);
                }
                // The argument comes from a table that this join order reads later.
                Some((false, _)) => return Ok(false),
                None if place < self.function.required => {
                    let name = self.function.name;
                    return Err(Error::ModuleError(format!(
                        "{name}() needs the argument {parameter}"
                    )));
                }
                None => {}
            }
        }
        info.set_idx_num(given);
        info.set_estimated_cost(self.function.estimated_cost);
        info.set_estimated_rows(self.function.estimated_rows);
        Ok(true)
    }

    fn open(&self) -> Result<Cursor<'_>> {
        Ok(Cursor {
            base: sqlite3_vtab_cursor::default(),
            table: self,
            arguments: Vec::new(),
            values: Box::new(std::iter::empty()),
            current: Vec::new(),
            position: 0,
        })
    }
}

#[repr(C)]
struct Cursor<'a> {
    /// Must be first.
    base: sqlite3_vtab_cursor,
    table: &'a Connected,
    arguments: Vec<Option<Value>>,
    values: Values,
    current: Vec<Value>,
    position: i64,
}

// SAFETY: `repr(C)` with SQLite's struct first.
unsafe impl VTabCursor for Cursor<'_> {
    fn filter(&mut self, given: c_int, _idx_str: Option<&CStr>, args: &Filters<'_>) -> Result<()> {
        let function = self.table.function;
        let mut indexes = 0..args.len();
        let argument = |place: usize| {
            let index = (given >> place & 1 == 1).then(|| indexes.next()).flatten();
            index.map(|index| args.get(index)).transpose()
        };
        self.arguments = (0..function.parameters.len())
            .map(argument)
            .collect::<Result<_>>()?;
        // SAFETY: SQLite calls this on the thread that runs the open connection. The wrapper does not close
        // the handle, and is dropped before the call returns.
        let connection = unsafe { Connection::from_handle(self.table.db) }?;
        let depth = self.table.depth.get();
        if depth == DEPTH_MAX {
            return Err(Error::ModuleError(format!(
                "{}() reads a view that calls it again",
                function.name
            )));
        }
        self.table.depth.set(depth + 1);
        let values = function.call(&connection, &self.arguments);
        self.table.depth.set(depth);
        self.values = values?;
        self.position = 0;
        self.next()
    }

    fn next(&mut self) -> Result<()> {
        self.current.clear();
        let function = &self.table.function;
        let width = function.columns.len() + function.hidden_columns.len();
        self.current.extend(self.values.by_ref().take(width));
        self.position += 1;
        Ok(())
    }

    fn eof(&self) -> bool {
        self.current.is_empty()
    }

    fn column(&self, context: &mut Context, index: c_int) -> Result<()> {
        let value = match (index as usize).checked_sub(self.table.function.columns.len()) {
            Some(place) if let Some(argument) = self.arguments.get(place) => argument.as_ref(),
            Some(_) => self.current.get(index as usize - self.arguments.len()),
            None => self.current.get(index as usize),
        };
        context.set_result(value.unwrap_or(&Value::Null))
    }

    /// An only column of integers is its own rowid. Queries for libSQL join on the rowid of `vector_top_k`.
    fn rowid(&self) -> Result<i64> {
        Ok(match self.current[..] {
            [Value::Integer(value), ..] if self.table.function.columns.len() == 1 => value,
            _ => self.position,
        })
    }
}
