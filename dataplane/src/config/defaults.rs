//! Defaults of the process, with their reasons. Those of parts are taken from the parts.

use std::path::PathBuf;

use super::{Http, Limits, Log, LogFormat, Materialize, Transactions, memory};
use orion_engine::{database, node};
use orion_http::hrana::StreamLimits;
use orion_http::http::connections;
use orion_storage::store;

/// Below the working directory: `orion server` alone must work without rights elsewhere.
pub(super) const DATA_DIR: &str = "orion-data";
/// Loopback: a server without tokens must not be reachable from other machines by accident.
pub(super) const LISTEN: &str = "127.0.0.1:8091";
/// A first `orion cli` or curl needs a database that is there.
pub(super) const DATABASE: &str = "default";
/// The embedded default has one group.
pub(super) const GROUP: &str = "default";
/// A log that shows starts, stops and what a person must look at.
pub(super) const LOG_FILTER: &str = "info,openraft=error,slatedb=warn,object_store=warn";

/// With what the log needs it fits a disk of 10 GiB, and takes about 45 MiB of memory.
pub(super) const DISK_CACHE_BYTES: u64 = 4 << 30;

/// A tenth of a link of 1 Gbit/s.
pub(super) const PREFETCH_BYTES: u32 = 64 << 20;

fn database() -> database::Options {
    database::Options::new(PathBuf::new())
}

/// What one connection needs to do anything.
pub(super) const HEAP_BYTES_MIN: u64 = 64 << 20;

pub(super) fn limits() -> Limits {
    let options = database();
    // The others are for overlays, caches, bodies and replies.
    let a_quarter = memory::available().map_or(u64::MAX, |bytes| bytes / 4);
    Limits {
        // Four busy databases fill the node. With four or more cores a single query is never throttled.
        cpu_percent: 25,
        // About the throughput of a basic cloud volume.
        background_io_bytes_per_second: 128 << 20,
        // One database can hold this many with reads alone.
        stuck_threads: 8,
        size_bytes: options.database_bytes,
        transaction_bytes: options.sql.transaction_bytes,
        statement_time: options.sql.statement_time,
        result_bytes: options.sql.result_bytes,
        streams: StreamLimits::default().connected_per_database,
        databases: node().databases_max,
        heap_bytes_total: options.heap_quota.limit().min(a_quarter).max(HEAP_BYTES_MIN),
    }
}

pub(super) fn http() -> Http {
    let connections = connections::Limits::default();
    Http {
        // Behind one address for all nodes they pass on what is another's.
        base_url: None,
        // As many as the process has descriptors for, up to the part's default.
        connections_max: None,
        streams_total: StreamLimits::default().connected_per_node,
        // Eight of the largest.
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

/// A node's own defaults; its paths and store are not looked at.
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
