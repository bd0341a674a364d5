//! A transaction that begins in SQLite only with the first statement that needs it. Under READ COMMITTED that
//! is the first write: each earlier read sees the newest state, and holds no snapshot that could conflict or
//! expire. A concurrent transaction begins with its first read too, because its replay must check that read.

use crate::error::{Error, state};
use crate::stream::{Options, Stream};
use orion_api::hrana::Statement;
use orion_lexer::names::WRITE_LOCK;
use std::time::Duration;

/// LIMIT: the size of the names of early savepoints. One more savepoint begins SQLite's transaction.
const EARLY_SAVEPOINT_BYTES_MAX: usize = 1 << 10;

/// How SQLite's transaction begins.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Begin {
    /// It takes the write lock at its first write.
    Deferred,
    /// It takes the write lock at once.
    Immediate,
    /// It takes the write lock at its commit.
    Concurrent,
    /// It cannot write.
    ReadOnly,
}

impl Begin {
    /// The statement.
    pub fn sql(self) -> &'static str {
        match self {
            // The name keeps the database's default from making it concurrent.
            Begin::Deferred => "BEGIN TRANSACTION LOCKING",
            Begin::Immediate => "BEGIN IMMEDIATE",
            Begin::Concurrent => "BEGIN CONCURRENT",
            Begin::ReadOnly => "BEGIN TRANSACTION READONLY",
        }
    }
}

/// What SQLite knows of a client's transaction.
#[derive(Clone, Default)]
pub struct Transaction {
    begun: Option<Begin>,
    /// The savepoints from before it has begun, which are created then.
    early_savepoints: Vec<String>,
}

/// What is done with a savepoint.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Savepoint {
    /// SAVEPOINT.
    Create,
    /// RELEASE.
    Release,
    /// ROLLBACK TO.
    RollBack,
}

impl Transaction {
    /// Whether SQLite was told to begin.
    pub fn has_begun(&self) -> bool {
        self.begun.is_some()
    }

    /// Whether it has begun as a concurrent transaction.
    pub fn is_concurrent(&self) -> bool {
        self.begun == Some(Begin::Concurrent)
    }

    /// Returns the statements that make a concurrent transaction take the write lock. The caller must run
    /// them.
    pub fn lock(&self) -> Vec<String> {
        let verbs = ["SAVEPOINT", "RELEASE"]
            .into_iter()
            .filter(|_| self.is_concurrent());
        verbs.map(|verb| format!("{verb} {WRITE_LOCK}")).collect()
    }

    /// Returns the statements that begin SQLite's transaction with `begin`, unless it has begun. The caller
    /// must run them.
    pub fn begin(&mut self, begin: Begin) -> Vec<String> {
        if self.has_begun() {
            return Vec::new();
        }
        self.begun = Some(begin);
        let savepoints = self
            .early_savepoints
            .drain(..)
            .map(|name| format!("SAVEPOINT {name}"));
        std::iter::once(begin.sql().to_owned())
            .chain(savepoints)
            .collect()
    }

    /// Adds a savepoint before all writes, unless it is too late for that.
    pub fn mark_start(&mut self, name: &str) -> bool {
        let is_early = !self.has_begun();
        self.early_savepoints.extend(is_early.then(|| name.to_owned()));
        is_early
    }

    /// Runs a command for the savepoint `name`, which is in SQLite's dialect.
    pub async fn savepoint(
        &mut self,
        stream: &mut Stream,
        command: Savepoint,
        name: &str,
        begin: Begin,
        timeout: Option<Duration>,
    ) -> Result<(), Error> {
        let missing = |why| {
            Error::new(
                state::INVALID_SAVEPOINT_SPECIFICATION,
                format!("savepoint {name} {why}"),
            )
        };
        let has_begun = self.has_begun();
        let early = &mut self.early_savepoints;
        let has_room = early.iter().map(String::len).sum::<usize>() + name.len() <= EARLY_SAVEPOINT_BYTES_MAX;
        let found = early.iter().rposition(|other| other.eq_ignore_ascii_case(name));
        let found = found.ok_or_else(|| missing("does not exist"));
        let verb = match command {
            Savepoint::Create if !has_begun && has_room => {
                early.push(name.to_owned());
                return Ok(());
            }
            Savepoint::Release if !has_begun => return found.map(|at| early.truncate(at)),
            Savepoint::RollBack if !has_begun => return found.map(|at| early.truncate(at + 1)),
            _ if has_begun && !stream.is_open() => {
                return Err(missing("is gone, because the whole transaction was rolled back"));
            }
            Savepoint::Create => "SAVEPOINT",
            Savepoint::Release => "RELEASE",
            Savepoint::RollBack => "ROLLBACK TO",
        };
        let options = Options {
            stays_open: true,
            timeout,
            ..Options::default()
        };
        let statement = Statement::new(format!("{verb} {name}"));
        stream
            .execute(self.begin(begin), statement, options)
            .await
            .map(drop)
    }
}
