//! [`Runner`] brings one database up to date. After a transient error it reads the history again, which also
//! tells it the outcome of a request whose reply was lost.

use crate::history::History;
use crate::transaction::Transaction;
use crate::{Error, Executor, FileName, Migrations};
use orion_api::client;
use orion_api::{Code, Kind};
use std::time::Duration;
use tokio::time::Instant;

const PAUSE_MIN: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// Applies migrations to one database. Its futures can be cancelled at any point.
pub struct Runner<'a> {
    client: &'a dyn Executor,
    migrations: &'a Migrations,
    retry_for: Duration,
    /// When the current series of transient errors began.
    failing_since: Option<Instant>,
    /// The end of the history, as far as this runner has seen it.
    last: i64,
    /// A file whose reply was lost.
    in_doubt: Option<FileName>,
    applied: Vec<FileName>,
}

impl<'a> Runner<'a> {
    /// Creates a runner that does not retry.
    pub fn new(client: &'a dyn Executor, migrations: &'a Migrations) -> Runner<'a> {
        Runner {
            client,
            migrations,
            retry_for: Duration::ZERO,
            failing_since: None,
            last: 0,
            in_doubt: None,
            applied: Vec::new(),
        }
    }

    /// Retries transient errors until the database has made no progress for this long.
    pub fn retrying(self, retry_for: Duration) -> Runner<'a> {
        Runner { retry_for, ..self }
    }

    /// Returns the pending files, after checking them against the history and the owners. It only reads.
    pub async fn pending(&mut self) -> Result<Vec<FileName>, Error> {
        let mut history = loop {
            match History::read(self.client).await {
                Ok(history) => break history,
                Err(error) => self.pause_after(error).await?,
            }
        };
        let pending = history.pending(self.migrations)?.into_iter();
        pending
            .map(|file| history.schema.admit(file).map(|_| file.name.clone()))
            .collect()
    }

    /// Applies the pending files in order, and stops at the first one that fails.
    pub async fn run(&mut self) -> Result<(), Error> {
        while let Err(error) = self.attempt().await {
            if let Error::Transaction { file, error } = &error
                && error.kind() == Kind::CommitUnknown
            {
                self.in_doubt = Some(file.clone());
            }
            self.pause_after(error).await?;
        }
        Ok(())
    }

    /// The files that this runner has applied, also if a later one has failed.
    pub fn applied(&self) -> &[FileName] {
        &self.applied
    }

    async fn attempt(&mut self) -> Result<(), Error> {
        let mut history = History::read(self.client).await?;
        self.advance_to(history.last);
        let pending = history.pending(self.migrations)?;
        let is_applied = |file: &mut FileName| history.has(file) && pending.iter().all(|it| it.name != *file);
        self.applied.extend(self.in_doubt.take_if(is_applied));
        for migration in pending {
            let owned_tables = history.schema.admit(migration)?;
            let result = Transaction::new(migration, self.last, owned_tables)
                .commit(self.client)
                .await;
            if matches!(result, Ok(()) | Err(Error::Vacuum { .. })) {
                self.in_doubt = None;
                self.applied.push(migration.name.clone());
                self.advance_to(self.last.saturating_add(1));
            }
            result?;
        }
        Ok(())
    }

    fn advance_to(&mut self, last: i64) {
        if last > self.last {
            self.failing_since = None;
        }
        self.last = last;
    }

    /// Waits for the next attempt, or returns the error if there is to be none. The pauses double.
    async fn pause_after(&mut self, error: Error) -> Result<(), Error> {
        let failing_for = self.failing_since.get_or_insert_with(Instant::now).elapsed();
        if !error.is_transient() || failing_for >= self.retry_for {
            return Err(error);
        }
        tokio::time::sleep(failing_for.clamp(PAUSE_MIN, PAUSE_MAX)).await;
        Ok(())
    }
}

/// Whether an error comes from a failover, a move, overload or the network, and not from the request itself.
pub fn is_transient(error: &client::Error) -> bool {
    use Kind::{CommitUnknown, Fenced, NotLeader, Overloaded, Retry, Unavailable};
    // A change of leader aborts the transactions that have written.
    let is_aborted = matches!(error, client::Error::Statement(error) if error.code == "SQLITE_ABORT");
    is_aborted
        || matches!(error.code(), Some(Code::StreamExpired | Code::Moved))
        || matches!(
            error.kind(),
            CommitUnknown | Fenced | NotLeader | Overloaded | Retry | Unavailable
        )
}
