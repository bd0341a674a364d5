//! [`SqlAttempts`] remembers the last task of each Database between reconciles, and paces the retries.
//!
//! It may be lost at any time, because every task is safe to repeat.

use super::SqlTask;
use crate::shortened;
use orion_api::{Kind, client};
use orion_crds::Database;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The first and the longest pause after a failure. The cause may lie in the data, so the task is retried.
/// The pause doubles, because a failing migration can hold the write lock up to its time limit.
const AFTER_FAILURE: (Duration, Duration) = (Duration::from_secs(60), Duration::from_secs(3600));

/// The same after an interruption.
const AFTER_INTERRUPTION: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(60));

/// An attempt that has been due for this long is forgotten.
const FORGOTTEN: Duration = Duration::from_secs(600);

/// The last attempts, by the uid of their Database.
#[derive(Debug, Default)]
pub struct SqlAttempts(Mutex<HashMap<String, Entry>>);

#[derive(Debug)]
struct Entry {
    task: SqlTask,
    outcome: Option<SqlOutcome>,
    pause: Duration,
    /// When the task may be retried. None while it runs.
    due: Option<Instant>,
}

/// The state of a Database's last task.
#[derive(Clone, Debug)]
pub struct SqlAttempt {
    pub(super) task: SqlTask,
    /// The last outcome stands while the task is retried.
    pub(super) outcome: Option<SqlOutcome>,
    pub(super) is_due: bool,
}

/// How an attempt ended.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SqlOutcome {
    /// The database has the change.
    Done,
    /// A failover, a move or the network got in the way.
    Interrupted(String),
    /// The change needs a correction by a person.
    Failed(String),
}

impl SqlAttempts {
    /// The Database's last task.
    pub fn seen(&self, database: &Database, now: Instant) -> Option<SqlAttempt> {
        self.lock().get(uid(database)).map(|entry| SqlAttempt {
            task: entry.task.clone(),
            outcome: entry.outcome.clone(),
            is_due: entry.due.is_some_and(|due| due <= now),
        })
    }

    /// Records the start of a task. Returns false if the Database has a running task, or this one is not due.
    pub fn begin(&self, database: &Database, task: &SqlTask, now: Instant) -> bool {
        let mut all = self.lock();
        all.retain(|_, entry| entry.due.is_none_or(|due| now < due + FORGOTTEN));
        match all.get_mut(uid(database)) {
            Some(entry) if entry.due.is_none() || entry.task == *task => {
                entry.due.take_if(|due| *due <= now).is_some()
            }
            _ => {
                let entry = Entry {
                    task: task.clone(),
                    outcome: None,
                    pause: Duration::ZERO,
                    due: None,
                };
                all.insert(uid(database).to_owned(), entry);
                true
            }
        }
    }

    /// Records the end of the running task.
    pub fn end(&self, database: &Database, outcome: SqlOutcome, now: Instant) {
        let (first, longest) = match outcome {
            SqlOutcome::Interrupted(_) => AFTER_INTERRUPTION,
            _ => AFTER_FAILURE,
        };
        if let Some(entry) = self.lock().get_mut(uid(database)) {
            entry.pause = (entry.pause * 2).clamp(first, longest);
            (entry.outcome, entry.due) = (Some(outcome), Some(now + entry.pause));
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Entry>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn uid(database: &Database) -> &str {
    database.metadata.uid.as_deref().unwrap_or_default()
}

/// A reconciler has a new token and a new location at its next attempt, so errors of those pass too.
fn may_pass(error: &client::Error) -> bool {
    orion_migrate::is_transient(error) || matches!(error.kind(), Kind::Unauthenticated | Kind::NotFound)
}

/// SQL can raise an error of many megabytes.
fn message(error: &impl ToString) -> String {
    shortened(&error.to_string(), 1024)
}

impl SqlOutcome {
    /// An interruption with this cause.
    pub fn interrupted(why: impl ToString) -> SqlOutcome {
        SqlOutcome::Interrupted(message(&why))
    }
}

impl From<client::Error> for SqlOutcome {
    fn from(error: client::Error) -> SqlOutcome {
        match may_pass(&error) {
            true => SqlOutcome::Interrupted(message(&error)),
            false => SqlOutcome::Failed(message(&error)),
        }
    }
}

impl From<orion_migrate::Error> for SqlOutcome {
    fn from(error: orion_migrate::Error) -> SqlOutcome {
        match error.is_transient() || error.request().is_some_and(may_pass) {
            true => SqlOutcome::Interrupted(message(&error)),
            false => SqlOutcome::Failed(message(&error)),
        }
    }
}
