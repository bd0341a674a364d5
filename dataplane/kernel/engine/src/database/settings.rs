//! The node's settings for running databases ([`Options`]), with their defaults and the reasons for them.

use orion_core::entry::{Limits, Policy};
use orion_sqlite::sql;
use orion_sqlite::vfs::{Quota, TempSpace};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// So a database whose requests are kept short has a short maximum too. The default becomes ten minutes.
const TIME_MAX_TIMES: u32 = 20;

/// Settings of all databases of the node; a database's own [`Limits`] win where they say something.
#[derive(Clone, Debug)]
pub struct Options {
    /// The usual maximum of proposals in flight per database. One is synced while the next one is merged. A
    /// group that is far apart may have more small ones.
    pub flights_max: usize,
    /// The maximum size of an entry. A larger commit is chunked, so that it does not delay heartbeats.
    pub entry_bytes: u64,
    /// Requests merged into one entry, at most.
    pub merge_requests: usize,
    /// Time after which what is merged is proposed, though more requests wait.
    pub merge_time: Duration,
    /// The maximum number of requests that wait for a database's write lock. As many may wait for their
    /// commit.
    pub waiting_max: usize,
    /// Threads that reads of one database may use at once.
    pub read_threads_max: usize,
    /// How long a write waits for its outcome before its client is told that it is not known.
    pub commit_deadline: Duration,
    /// How long a statement may go on computing after its time before it is given up.
    pub overrun: Duration,
    /// The cores that one database may use while other databases are active. Zero means no quota.
    pub cpu_quota_cores: f64,
    /// How long an open transaction may wait for its next request.
    pub transaction_idle: Duration,
    /// How long a transaction may be open.
    pub transaction_total: Duration,
    /// Bytes of a database's file.
    pub database_bytes: u64,
    /// Bytes of a database's overlay at which writes wait.
    pub overlay_bytes: u64,
    /// Bytes of all databases' overlays at which writes wait.
    pub overlay_node_bytes: u64,
    /// How long a write waits for the overlay to shrink.
    pub overlay_wait: Duration,
    /// Streams of one database.
    pub streams_max: usize,
    /// Time without a request after which the connections of a database are closed.
    pub idle_after: Duration,
    /// Idle reader connections kept per database.
    pub idle_readers_max: usize,
    /// Reader connections of the node, beyond which none is kept after its use.
    pub readers_node_max: usize,
    /// The same limit for writer connections.
    pub writers_node_max: usize,
    /// How long the reply of a request with an idempotency key is kept.
    pub keys_kept_for: Duration,
    /// Idempotency keys of one database that are kept at once.
    pub keys_max: u64,
    /// Limits of each connection.
    pub sql: sql::Limits,
    /// The longest time that a request can ask for. `None` means [`TIME_MAX_TIMES`] the usual limit.
    pub statement_time_max: Option<Duration>,
    /// Where temporary files go.
    pub temp_dir: PathBuf,
    /// Whether temporary files are encrypted. A node with a root key sets this.
    pub encrypts_temp_files: bool,
    /// Bytes of temporary files of the node.
    pub temp_quota: Arc<Quota>,
    /// How many of them may be open.
    pub temp_files: Arc<Quota>,
    /// The node's memory for statements, in SQLite and outside of it.
    pub heap_quota: Arc<Quota>,
    /// The query insights of the node, if they are on.
    pub insights: Option<Arc<sql::Insights>>,
}

/// The limits for all connections to one database. They are half of the node's, so that no database takes
/// all.
#[derive(Debug)]
pub(super) struct Quotas {
    temp: Arc<Quota>,
    temp_files: Arc<Quota>,
    pub(super) heap: Arc<Quota>,
}

impl Quotas {
    pub(super) fn new(options: &Options) -> Quotas {
        Quotas {
            temp: Quota::half_of(&options.temp_quota),
            temp_files: Quota::half_of(&options.temp_files),
            heap: Quota::half_of(&options.heap_quota),
        }
    }

    /// The size of the database's temporary files.
    pub(super) fn temp_bytes(&self) -> u64 {
        self.temp.used()
    }
}

impl Options {
    /// The defaults, with temporary files in `temp_dir`.
    pub fn new(temp_dir: PathBuf) -> Options {
        const MIB: u64 = 1 << 20;
        Options {
            flights_max: 2,
            entry_bytes: MIB,
            merge_requests: 256,
            merge_time: Duration::from_millis(1),
            waiting_max: 10_000,
            read_threads_max: orion_core::cores::count().max(8),
            commit_deadline: Duration::from_secs(5),
            // More than a statement needs that can be ended, with its rollback.
            overrun: Duration::from_secs(10),
            cpu_quota_cores: 0.0,
            transaction_idle: Duration::from_secs(5),
            transaction_total: Duration::from_secs(60),
            database_bytes: 10 << 30,
            overlay_bytes: 64 * MIB,
            overlay_node_bytes: 256 * MIB,
            overlay_wait: Duration::from_secs(2),
            streams_max: 1024,
            idle_after: Duration::from_secs(60),
            // Each event loop and each reading thread can have one.
            idle_readers_max: (2 * orion_core::cores::count()).max(8),
            // About 40 KiB each.
            readers_node_max: 1000,
            writers_node_max: 4000,
            keys_kept_for: Duration::from_secs(24 * 3600),
            keys_max: 100_000,
            sql: sql::Limits::default(),
            statement_time_max: None,
            temp_dir,
            encrypts_temp_files: false,
            // The free space of the disk decides.
            temp_quota: Quota::new(u64::MAX, None),
            // A server goes by the descriptors that it has.
            temp_files: Quota::new(2048, None),
            // A database's half fits the largest heap of a connection and some concurrent readers.
            heap_quota: Quota::new(2048 * MIB, None),
            insights: None,
        }
    }

    /// How long the throttle may delay one holder of the write lock. The database's other writes wait
    /// meanwhile.
    pub(super) fn writer_sleep_max(&self) -> Duration {
        self.commit_deadline / 10
    }

    /// The longest time that a request to a database with `limits` and `policy` can ask for.
    pub fn statement_time_max(&self, limits: &Limits, policy: Policy) -> Duration {
        let usual = self.sql_limits(limits).statement_time;
        let set = policy.statement_time_max().or(self.statement_time_max);
        set.unwrap_or(usual.saturating_mul(TIME_MAX_TIMES)).max(usual)
    }

    /// Where the temporary files of one connection or request go.
    pub(super) fn temp_space(&self, limits: &Limits, quotas: &Quotas) -> TempSpace {
        TempSpace {
            directory: self.temp_dir.clone(),
            quota: Quota::new(self.sql_limits(limits).temp_bytes, Some(Arc::clone(&quotas.temp))),
            files: Arc::clone(&quotas.temp_files),
            is_encrypted: self.encrypts_temp_files,
        }
    }

    /// Options of a connection to a database with `limits` and `quotas`.
    pub(super) fn connection(&self, role: sql::Role, limits: &Limits, quotas: &Quotas) -> sql::Options {
        let sql = self.sql_limits(limits);
        sql::Options {
            role,
            limits: sql,
            temp: self.temp_space(limits, quotas),
            heap: Some(Arc::clone(&quotas.heap)),
            observer: None,
            insights: None,
            clock: Default::default(),
            numbers: Arc::default(),
        }
    }

    /// What a connection to a database with `limits` may use.
    pub(super) fn sql_limits(&self, limits: &Limits) -> sql::Limits {
        let mut sql = self.sql.clone();
        if limits.transaction_bytes > 0 {
            sql.transaction_bytes = limits.transaction_bytes;
        }
        if limits.statement_ms > 0 {
            sql.statement_time = Duration::from_millis(limits.statement_ms);
        }
        if limits.result_bytes > 0 {
            sql.result_bytes = limits.result_bytes;
        }
        sql
    }
}
