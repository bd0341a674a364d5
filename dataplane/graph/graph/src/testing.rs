//! A [`Database`] of Orion's SQLite in memory, on which the languages are tested without a server.

use crate::{Host, Kind, Result};
use orion_api::Value as Cell;
use orion_sqlite::sql::{self, Args, Budget, Connection, Role};
use orion_sqlite::vfs::{Sandbox, SandboxOptions};
use std::time::{Duration, Instant};

/// Runs a test with the stack that the server's SQL threads have.
pub fn with_stack(test: impl FnOnce() + Send) {
    std::thread::scope(|scope| {
        let thread = std::thread::Builder::new().stack_size(orion_heap::STACK_BYTES);
        thread.spawn_scoped(scope, test).expect("a thread");
    });
}

/// A database.
pub struct Database {
    connection: Connection,
    deadline: Instant,
    /// The time that each transaction has.
    pub time: Duration,
}

impl Host for Database {
    fn run(&mut self, sql: &str, args: &[Cell], each: &mut dyn FnMut(&[Cell])) -> Result<()> {
        let mut budget = Budget::lasting(Duration::from_secs(60), 32 << 20);
        let result = self
            .connection
            .execute(sql, &Args::positional(args.to_vec()), true, &mut budget);
        let kind = |error: &sql::Error| {
            if error.kind() == sql::Kind::Constraint {
                Kind::Constraint
            } else {
                Kind::Host
            }
        };
        let result = result.map_err(|error| kind(&error).error(format!("{} in {sql}", error.message())))?;
        result.rows.iter().for_each(|row| each(row));
        Ok(())
    }

    fn check(&mut self, bytes: usize) -> Result<()> {
        match () {
            () if bytes > 256 << 20 => Kind::Memory.fail("too much memory"),
            () if Instant::now() > self.deadline => Kind::Host.fail("too much time"),
            () => Ok(()),
        }
    }
}

impl Database {
    /// Creates a database with these statements.
    pub fn new(schema: &[&str]) -> Database {
        let options = SandboxOptions {
            format_level: 7,
            bytes_max: u64::MAX,
            goes_on: Box::new(|| {}),
        };
        let connection =
            Connection::open(Sandbox::new(None, options), sql::Options::new(Role::Stream)).expect("it opens");
        let mut database = Database {
            connection,
            deadline: Instant::now(),
            time: Duration::from_secs(60),
        };
        let created = database.transact(|host| {
            schema
                .iter()
                .try_for_each(|create| host.run(create, &[], &mut |_| ()))
        });
        created.map(|()| database).expect("the schema is valid")
    }

    /// Runs a statement that must succeed.
    pub fn sql(&mut self, sql: &str) -> Vec<Vec<Cell>> {
        let mut rows = Vec::new();
        self.run(sql, &[], &mut |row| rows.push(row.to_vec())).expect(sql);
        rows
    }

    /// Runs a transaction, which an error rolls back.
    pub fn transact<T>(&mut self, work: impl FnOnce(&mut dyn Host) -> Result<T>) -> Result<T> {
        self.deadline = Instant::now() + self.time;
        self.sql("BEGIN");
        let result = work(self);
        match result {
            Ok(_) => drop(self.sql("COMMIT")),
            Err(_) => self.connection.rollback(),
        }
        result
    }
}
