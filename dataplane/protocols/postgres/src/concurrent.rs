//! Decides whether a transaction is concurrent: by its BEGIN, the connection's setting, or the database's
//! default.

use crate::Dialect;
use crate::error::Error;
use crate::executor::Executor;
use crate::typed::Postponed;
use orion_lexer::names::CONCURRENT_DEFAULT;
use pgwire::messages::response::TransactionStatus;
use std::time::{Duration, Instant};

/// How long a connection in SQLite's dialect relies on the database's default. It has no cached schema that
/// would show a change.
const DEFAULT_KEPT_FOR: Duration = Duration::from_secs(10);

/// The database's default, as a connection has read it.
#[derive(Clone, Copy)]
pub(crate) struct KnownDefault {
    is_concurrent: bool,
    read_at: Instant,
}

/// A client's transaction that has not begun in SQLite.
pub(crate) struct Unbegun {
    sqlite: orion_sql_executor::Transaction,
    default: bool,
}

impl Executor {
    /// Whether SQLite's transaction is concurrent, or would be if it began now.
    pub async fn is_concurrent(&mut self) -> Result<bool, Error> {
        if let Some(transaction) = self.transaction.as_ref().filter(|_| self.has_begun()) {
            return Ok(transaction.sqlite.is_concurrent());
        }
        if self.status() == TransactionStatus::Idle {
            return Ok(false);
        }
        match self.settings.is_concurrent() {
            Some(is_concurrent) => Ok(is_concurrent),
            // Flyway changes the schema beside such a transaction, and would not repeat it.
            None if self.advisory.has_transaction_locks() => Ok(false),
            None if self.settings.dialect() == Dialect::Postgres => Ok(self.believed_default()),
            None => Box::pin(self.read_default()).await,
        }
    }

    /// The state before a statement that would be the first of SQLite's transaction.
    pub fn before_first_statement(&self) -> Option<Unbegun> {
        let is_first = !self.has_begun() && matches!(self.postponed, Postponed::None);
        self.transaction
            .as_ref()
            .filter(|_| is_first)
            .map(|transaction| Unbegun {
                sqlite: transaction.sqlite.clone(),
                default: self.believed_default(),
            })
    }

    /// That statement has failed on an outdated schema. If the new schema has another default, the next
    /// attempt begins the transaction anew.
    pub async fn follow_default(&mut self, before: &Unbegun) -> Result<(), Error> {
        if before.default != self.believed_default() && self.has_begun() {
            self.stream.roll_back().await?;
            self.transaction.get_or_insert_default().sqlite = before.sqlite.clone();
        }
        Ok(())
    }

    fn believed_default(&self) -> bool {
        self.belief.schema().is_some_and(|schema| schema.is_concurrent)
    }

    /// A description does not count as usage.
    async fn read_default(&mut self) -> Result<bool, Error> {
        if let Some(known) = self
            .known_default
            .filter(|known| known.read_at.elapsed() < DEFAULT_KEPT_FOR)
        {
            return Ok(known.is_concurrent);
        }
        let (_, views) = self
            .stream
            .describe("SELECT 1", vec![CONCURRENT_DEFAULT.to_owned()])
            .await?;
        let known = KnownDefault {
            is_concurrent: !views.is_empty(),
            read_at: Instant::now(),
        };
        Ok(self.known_default.insert(known).is_concurrent)
    }
}
