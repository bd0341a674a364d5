//! Deletes expired keys. Commands never see them, so this only frees their space.
//!
//! A Redis command starts a task for its database. On the leader, the task deletes what has expired and
//! sleeps until the next key expires. It ends when no key has an expiry time. So a database that does not use
//! Redis is never opened for this.
//!
//! LIMIT: after a restart or a change of leader, deletion resumes when the leader runs a command.

use crate::store::{Layout, SCHEMA, Store};
use futures::FutureExt;
use orion_api::Value::Integer;
use orion_api::{DatabaseId, Kind};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{Access, Databases, Error, RequestOptions};
use orion_http::http::gateway::{Abort, Procedure, Transaction, call};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

/// The least time between two sweeps of a database.
const INTERVAL: Duration = Duration::from_secs(1);

const RETRY_AFTER: Duration = Duration::from_secs(30);

/// LIMIT: the rows that one transaction deletes, so that other writes do not wait long.
const ROWS_MAX: i64 = 500;

pub(crate) struct Sweeper {
    databases: Arc<Databases>,
    /// Wakes the task of each database that has one.
    tasks: Mutex<HashMap<DatabaseId, Arc<Notify>>>,
    stop: CancellationToken,
}

impl Sweeper {
    pub(crate) fn new(databases: Arc<Databases>, stop: CancellationToken) -> Arc<Sweeper> {
        Arc::new(Sweeper {
            databases,
            tasks: Mutex::default(),
            stop,
        })
    }

    /// Schedules a sweep, because a command may have set an expiry time.
    pub(crate) fn note_use(self: &Arc<Self>, database: DatabaseId) {
        let start = || {
            let used = Arc::new(Notify::new());
            let task = Arc::clone(self).keep_sweeping(database, Arc::clone(&used));
            tokio::spawn(self.stop.clone().run_until_cancelled_owned(task));
            used
        };
        self.tasks
            .lock()
            .entry(database)
            .and_modify(|used| used.notify_one())
            .or_insert_with(start);
    }

    async fn keep_sweeping(self: Arc<Self>, database: DatabaseId, used: Arc<Notify>) {
        loop {
            sleep(INTERVAL).await;
            let next = self.sweep(database).await.unwrap_or_else(|error| {
                tracing::debug!(%database, %error, "failed to delete expired Redis keys");
                let is_final =
                    error.elsewhere.is_some() || matches!(error.code.kind(), Kind::Invalid | Kind::Forbidden);
                (!is_final).then_some(RETRY_AFTER)
            });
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
    async fn sweep(&self, id: DatabaseId) -> Result<Option<Duration>, Error> {
        let Some(name) = self.databases.name_of(id) else {
            return Ok(None);
        };
        let database = self.databases.find(&name)?;
        let (options, mut sweep) = (RequestOptions::default(), Sweep(Access::Read));
        while database.remote_leader().is_none() {
            let reservation = Reservation::of(&MemoryPool::unlimited());
            match call(&database, sweep, &options, reservation).await?.output {
                Some(Duration::ZERO) => sweep = Sweep(Access::Write),
                next => return Ok(next),
            }
        }
        Ok(None)
    }
}

/// Returns the time until the next key expires. With write access, it first deletes some expired rows.
struct Sweep(Access);

impl Procedure for Sweep {
    type Output = Option<Duration>;

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        "Redis expiry"
    }

    fn access(&self) -> Access {
        self.0
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<Option<Duration>, Abort> {
        let mut store = Store::new(transaction, self.0);
        // A user's trigger may ignore the deletes, which must not become a busy loop.
        if self.0 == Access::Write && delete_expired(&mut store)? == 0 {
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
fn delete_expired(store: &mut Store) -> Result<i64, Abort> {
    let sql = "SELECT id, type FROM redis_keys WHERE expires_at <= ? LIMIT ?";
    let mut deleted = 0;
    for mut row in store.rows(sql, [store.now, ROWS_MAX].map(Integer))? {
        let id = row.value();
        if let Some(Layout { table, .. }) = Layout::named(&row.bytes()) {
            let sql = format!(
                "DELETE FROM {table} WHERE id IN (SELECT id FROM {table} \
                 WHERE key = (SELECT key FROM redis_keys WHERE id = ?) LIMIT ? + 0)"
            );
            deleted += store.execute(&sql, [id.clone(), Integer(ROWS_MAX - deleted)])?;
        }
        if deleted >= ROWS_MAX {
            break;
        }
        deleted += store.execute("DELETE FROM redis_keys WHERE id = ?", [id])?;
    }
    Ok(deleted)
}
