//! The defaults of process-wide settings, with their reasons. A component's defaults come from that
//! component.

use std::path::PathBuf;

use super::{Http, Limits, Log, LogFormat, Materialize, Transactions, memory};
use orion_engine::{database, node};
use orion_listener::connections;
use orion_session::hrana::StreamLimits;
use orion_storage::store;

/// Relative to the working directory, so that a plain `orion server` needs no permissions elsewhere.
pub(super) const DATA_DIR: &str = "orion-data";
/// Loopback: a server without tokens must not be reachable from other machines by accident.
pub(super) const LISTEN: &str = "127.0.0.1:8091";
/// A first `orion cli` or curl request needs an existing database.
pub(super) const DATABASE: &str = "default";
/// A server without a configuration has one group.
pub(super) const GROUP: &str = "default";
/// Logs starts, stops and events that need attention. `slatedb::db` warns of the backpressure that every
/// large commit meets.
pub(super) const LOG_FILTER: &str =
    "info,openraft=error,slatedb=warn,slatedb::db=error,object_store=warn,fjall=warn,lsm_tree=warn";

/// Together with the log this fits on a disk of 10 GiB. When full, it needs about 80 MiB of memory.
pub(super) const DISK_CACHE_BYTES: u64 = 4 << 30;

/// For each five seconds. That is a tenth of a 1 Gbit/s link.
pub(super) const PREFETCH_BYTES: u32 = 64 << 20;

/// An eighth of the `memory`, which leaves enough for the other pools. The upper bound protects a large
/// machine from a pod that has no memory limit.
pub(super) fn page_cache_bytes(memory: Option<u64>) -> u64 {
    memory.map_or_else(
        || node().page_cache_bytes,
        |bytes| (bytes / 8).clamp(32 << 20, 8 << 30),
    )
}

fn database() -> database::Options {
    database::Options::new(PathBuf::new())
}

/// The least memory with which one SQLite connection can work.
pub(super) const HEAP_BYTES_MIN: u64 = 64 << 20;

pub(super) fn limits() -> Limits {
    let options = database();
    // The other three quarters are for overlays, caches, request bodies and replies.
    let a_quarter = memory::available().map_or(u64::MAX, |bytes| bytes / 4);
    Limits {
        // Two busy databases can fill the node, and with two or more cores a single query is never throttled.
        cpu_percent: 10,
        // About the throughput of a basic cloud volume.
        background_io_bytes_per_second: 128 << 20,
        // The reads of one database can hold this many, and one tenant's mistake should not restart the node.
        stuck_threads: 8,
        size_bytes: options.database_bytes,
        transaction_bytes: options.sql.transaction_bytes,
        statement_time: options.sql.statement_time,
        statement_time_max: options.statement_time_max,
        large_transaction_bytes: options.sql.large_transaction_bytes,
        temp_bytes_total: 0,
        result_bytes: options.sql.result_bytes,
        streams: StreamLimits::default().connected_per_database,
        databases: node().databases_max,
        heap_bytes_total: options.heap_quota.limit().min(a_quarter).max(HEAP_BYTES_MIN),
    }
}

pub(super) fn http() -> Http {
    let connections = connections::Limits::default();
    Http {
        // If all nodes share one address, each node forwards the requests for another node's streams.
        base_url: None,
        // As many as the file descriptor limit allows, up to the listener's default.
        connections_max: None,
        streams_total: StreamLimits::default().connected_per_node,
        // Eight bodies of the maximum size.
        body_bytes_total: 256 << 20,
        reply_bytes_total: 256 << 20,
        idle: connections.idle,
        head: connections.head,
        pace: connections.reply,
        tick: None,
    }
}

pub(super) fn transactions() -> Transactions {
    let options = database();
    Transactions {
        idle: options.transaction_idle,
        total: options.transaction_total,
        commit_deadline: options.commit_deadline,
    }
}

/// The default options of a node. Their paths and store are placeholders.
pub(super) fn node() -> node::Options {
    let group = GROUP.parse().expect("the default group's name is one");
    let store = store::Config::new(url::Url::parse("memory:///").expect("a URL"));
    node::Options::new(PathBuf::new(), group, store)
}

pub(super) fn materialize() -> Materialize {
    let options = node();
    Materialize {
        flush_bytes: options.flush_bytes,
        age: options.flush_age,
        age_max: options.materialize.flush_age_max,
        pack_bytes: options.materialize.pack_bytes,
        snapshot_log_bytes: options.snapshot_log_bytes,
        database_overlay_bytes: options.database.overlay_bytes,
        node_overlay_bytes: options.overlay_node_bytes,
        dropped_retention: options.drop_retention,
    }
}

pub(super) fn log() -> Log {
    Log {
        filter: LOG_FILTER.into(),
        format: LogFormat::default(),
    }
}
