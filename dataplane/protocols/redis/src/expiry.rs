//! Deletes expired keys. Commands never see them, so this only frees their space.
//!
//! A Redis command starts a task for its database. On the leader, the task deletes what has expired and
//! sleeps until the next key expires. It ends when no key has an expiry time. So a database that does not use
//! Redis is never opened for this.
//!
//! LIMIT: after a restart or a change of leader, deletion resumes when the leader runs a command.

use crate::store::{Layout, SCHEMA, Store};
use futures::FutureExt;
use orion_api::Kind;
use orion_api::Value::Integer;
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_core::tasks::Tasks;
use orion_engine::database::{Access, Databases, Error, RequestOptions};
use orion_session::{Abort, Procedure, Transaction, call};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};

/// The least time between two sweeps of a database.
const INTERVAL: Duration = Duration::from_secs(1);

const RETRY_AFTER: Duration = Duration::from_secs(30);

/// LIMIT: the rows that one transaction deletes, so that other writes do not wait long.
const ROWS_MAX: i64 = 500;

pub(crate) struct Sweeper {
    databases: Arc<Databases>,
    /// Wakes the task of each database that has one. The key is the name, because connections follow the name
    /// when a database is dropped and created again.
    tasks: Mutex<HashMap<String, Arc<Notify>>>,
    owner: Tasks,
}

impl Sweeper {
    pub(crate) fn new(databases: Arc<Databases>, owner: Tasks) -> Arc<Sweeper> {
        Arc::new(Sweeper {
            databases,
            tasks: Mutex::default(),
            owner,
        })
    }

    /// Schedules a sweep, because a command may have set an expiry time.
    pub(crate) fn note_use(self: &Arc<Self>, database: &str) {
        let mut tasks = self.tasks.lock();
        if let Some(used) = tasks.get(database) {
            return used.notify_one();
        }
        let used = Arc::new(Notify::new());
        tasks.insert(database.to_owned(), Arc::clone(&used));
        let task = Arc::clone(self).keep_sweeping(database.to_owned(), used);
        self.owner.spawn(task);
    }

    async fn keep_sweeping(self: Arc<Self>, database: String, used: Arc<Notify>) {
        loop {
            sleep(INTERVAL).await;
            let next = match self.sweep(&database).await {
                Ok(next) => next,
                Err(error) if is_final(&error) => {
                    tracing::debug!(%database, %error, "stopped deleting expired Redis keys");
                    None
                }
                Err(error) => {
                    tracing::warn!(%database, %error, "failed to delete expired Redis keys; will try again");
                    // Commands do not end this wait, or a busy database would repeat the failure each second.
                    sleep(RETRY_AFTER).await;
                    continue;
                }
            };
            if let Some(wait) = next {
                let _ = timeout(wait, used.notified()).await;
                continue;
            }
            let mut tasks = self.tasks.lock();
            if used.notified().now_or_never().is_none() {
                tasks.remove(&database);
                return;
            }
        }
    }

    /// Returns the time until this node has more to delete.
    ///
    /// The change feed records deleted values, so a few large ones can exceed the limit of a transaction. A
    /// failure therefore halves the number of rows, and each success raises it by one.
    async fn sweep(&self, name: &str) -> Result<Option<Duration>, Error> {
        let Ok(database) = self.databases.find(name) else {
            return Ok(None);
        };
        let (options, mut access, mut rows) = (RequestOptions::default(), Access::Read, ROWS_MAX);
        while database.remote_leader().is_none() {
            let reservation = Reservation::of(&MemoryPool::unlimited());
            let called = call(&database, Sweep { access, rows }, &options, reservation).await;
            match called.map(|called| called.output) {
                Ok(Some(Duration::ZERO)) => (access, rows) = (Access::Write, ROWS_MAX.min(rows + 1)),
                Err(error) if access == Access::Write && rows > 1 && !is_final(&error) => rows /= 2,
                result => return result,
            }
        }
        Ok(None)
    }
}

/// Whether another attempt on this node would fail too, however few rows it deletes.
fn is_final(error: &Error) -> bool {
    error.elsewhere.is_some()
        || matches!(
            error.code.kind(),
            Kind::Invalid | Kind::Forbidden | Kind::NotFound
        )
}

/// Returns the time until the next key expires. With write access, it first deletes up to `rows` expired
/// rows.
struct Sweep {
    access: Access,
    rows: i64,
}

impl Procedure for Sweep {
    type Output = Option<Duration>;

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        "Redis expiry"
    }

    fn access(&self) -> Access {
        self.access
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<Option<Duration>, Abort> {
        let Some(now_ms) = transaction.clock().agreed_ms() else {
            return Ok(Some(RETRY_AFTER));
        };
        let mut store = Store::new(transaction, self.access);
        store.now = now_ms.cast_signed();
        // A user's trigger may ignore the deletes, which must not become a busy loop.
        if self.access == Access::Write && delete_expired(&mut store, self.rows)? == 0 {
            return Ok(Some(RETRY_AFTER));
        }
        let next = store.integer(
            "SELECT min(expires_at) FROM redis_keys WHERE expires_at IS NOT NULL",
            [],
        )?;
        Ok(next.map(|time| Duration::from_millis(time.saturating_sub(store.now).max(0) as u64)))
    }
}

/// Returns the number of deleted rows. A large collection takes several transactions.
fn delete_expired(store: &mut Store, rows_max: i64) -> Result<i64, Abort> {
    let sql = "SELECT id, type FROM redis_keys WHERE expires_at <= ? LIMIT ?";
    let mut deleted = 0;
    for mut row in store.rows(sql, [store.now, rows_max].map(Integer))? {
        let id = row.value();
        if let Some(Layout { table, .. }) = Layout::named(&row.bytes()) {
            let sql = format!(
                "DELETE FROM {table} WHERE id IN (SELECT id FROM {table} \
                 WHERE key = (SELECT key FROM redis_keys WHERE id = ?) LIMIT ? + 0)"
            );
            deleted += store.execute(&sql, [id.clone(), Integer(rows_max - deleted)])?;
        }
        if deleted >= rows_max {
            break;
        }
        deleted += store.execute("DELETE FROM redis_keys WHERE id = ?", [id])?;
    }
    Ok(deleted)
}
