//! The Prometheus endpoint `/metrics`. Each scrape reads the counters that the components already keep.
//!
//! Metrics are named `orion_<part>_<noun>_<unit>[_total]`. Labels have a bounded set of values, such as an
//! operation, an area or an error code. No label names a database.

mod archive;
mod fleet;
mod group;
pub(crate) mod json;
mod standby;
mod transport;

use axum::Router;
use axum::routing::get;
use http::header;
use orion_engine::database::Databases;
use orion_engine::node::Node;
use orion_http::http::Http;
use orion_listener::connections::Connections;
use orion_placement::Fleet;
use orion_storage::store::{Area, Metrics, Operation};
use orion_telemetry::Telemetry;
use orion_telemetry::audit::AuditLog;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, NoLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// The router that serves `/metrics`. `registry` has the metrics of the wings.
pub(crate) fn router(
    node: Arc<Node>,
    http: Arc<Http<Arc<Databases>>>,
    connections: Arc<Connections>,
    telemetry: &Telemetry,
    fleet: Option<Arc<Fleet>>,
    mut registry: Registry,
) -> Router {
    if let Some(fleet) = fleet {
        registry.register_collector(Box::new(fleet::Growth(fleet)));
    }
    let counters = Arc::clone(node.databases.counters());
    let histograms = [
        (
            "orion_commit_seconds",
            "Time from the proposal of a log entry until its outcome is known",
            counters.commit_seconds.clone(),
        ),
        (
            "orion_commit_entry_requests",
            "Requests that group commit merged into one log entry",
            counters.entry_requests.clone(),
        ),
    ];
    for (name, help, histogram) in histograms {
        registry.register(name, help, histogram);
    }
    let help = "Requests that failed with an error of the database layer, by code";
    registry.register("orion_database_errors", help, counters.errors.clone());
    let help = "Requests for another node that failed with a status of 500 or above, for example because the \
         group had no leader";
    registry.register(
        "orion_forwarding_errors",
        help,
        counters.forwarding_errors.clone(),
    );
    let help =
        "Requests that received an HTTP error response, by code, not counting errors of SQL statements";
    registry.register("orion_http_errors", help, http.errors.0.clone());
    let help = "Events that are missing from the audit log because its output failed or was too slow";
    let lost = telemetry.audit.as_ref().map(AuditLog::lost);
    registry.register("orion_audit_lost_events", help, lost.unwrap_or_default());
    let (bodies, replies) = (Arc::clone(&http.bodies), Arc::clone(http.service.replies()));
    registry.register_collector(Box::new(group::Group {
        node: Arc::clone(&node),
    }));
    let runtime = tokio::runtime::Handle::current();
    registry.register_collector(Box::new(Numbers { node, http, runtime }));
    registry.register_collector(Box::new(transport::Transport {
        connections,
        bodies,
        replies,
    }));
    let registry = Arc::new(registry);
    Router::new().route(
        "/metrics",
        get(move || {
            let mut text = String::new();
            let encoded = prometheus_client::encoding::text::encode(&mut text, &registry);
            let status = if encoded.is_ok() {
                http::StatusCode::OK
            } else {
                http::StatusCode::INTERNAL_SERVER_ERROR
            };
            let format = "application/openmetrics-text; version=1.0.0; charset=utf-8";
            async move { (status, [(header::CONTENT_TYPE, format)], text) }
        }),
    )
}

/// Collects the metrics that are read from the node's state at each scrape.
struct Numbers {
    node: Arc<Node>,
    http: Arc<Http<Arc<Databases>>>,
    runtime: tokio::runtime::Handle,
}

impl fmt::Debug for Numbers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Numbers")
    }
}

impl Collector for Numbers {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let encoder = &mut encoder;
        self.log(encoder)?;
        self.databases(encoder)?;
        archive::encode(&self.node, encoder)?;
        standby::encode(&self.node, encoder)?;
        self.disk_cache(encoder)?;
        self.object_store(encoder)?;
        store_latency(self.node.store().metrics(), encoder)
    }
}

impl Numbers {
    fn log(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let log = self.node.disk().counters();
        counter(
            encoder,
            "orion_log_flushes",
            "Frames written to the log, each with one fdatasync",
            log.flushes.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_log_written_bytes",
            "Bytes of frames written to the log",
            log.bytes.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_log_entries",
            "Entries written to the log",
            log.entries.load(Relaxed),
        )?;
        let nanos = log.flush_nanos.load(Relaxed);
        counter(
            encoder,
            "orion_log_flush_microseconds",
            "Time spent in write and fdatasync on the log",
            nanos / 1000,
        )?;
        gauge(
            encoder,
            "orion_log_disk_bytes",
            "Disk space used by the segments of the log",
            self.node.disk().disk_bytes(),
        )?;
        let is_writable = u64::from(self.node.disk().is_writable());
        gauge(
            encoder,
            "orion_log_writable",
            "1 if the log can be written, 0 while the disk has no space for another segment",
            is_writable,
        )?;
        gauge(
            encoder,
            "orion_log_hangs",
            "1 while a write to the log has been blocked for five seconds or more, otherwise 0",
            u64::from(self.node.disk().hangs()),
        )?;
        let is_serving = u64::from(self.node.is_ready());
        gauge(
            encoder,
            "orion_node_ready",
            "1 while the node can serve strong reads and writes, otherwise 0",
            is_serving,
        )
    }

    fn databases(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let node = &self.node;
        let counters = node.databases.counters();
        counter(
            encoder,
            "orion_database_writes",
            "Units of work run on the write connection of a database",
            counters.units.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_database_reads",
            "Units of work run on a read-only connection of a database",
            counters.reads.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_database_writes_given_up",
            "Units of work rolled back because their client disconnected or they took too long",
            counters.given_up.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_commit_pauses_microseconds",
            "Obsolete, always 0",
            0,
        )?;
        counter(
            encoder,
            "orion_http_tick_sleep_microseconds",
            "Obsolete, always 0",
            0,
        )?;
        counter(
            encoder,
            "orion_sql_kept_off_loops",
            "Times that short work moved to an SQL thread because its database had stalled the event \
             loops",
            counters.kept_off.load(Relaxed),
        )?;
        #[cfg(any(feature = "mysql", feature = "postgres"))]
        counter(
            encoder,
            "orion_sql_routine_runs",
            "Runs of functions, triggers and DO blocks of PostgreSQL's and MySQL's dialects",
            orion_sql_executor::routines::RUNS.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_sql_vector_index_searches",
            "Searches for the nearest vectors that an approximate index has answered",
            orion_sqlite::sql::INDEXED_VECTOR_SEARCHES.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_sql_vector_scans",
            "Searches in a vector index that have read the table, because the index is exact or small, or the \
             filter is selective",
            orion_sqlite::sql::VECTOR_SCANS.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_sql_heavy_tasks",
            "Statements that used so much CPU time that they were classed as heavy and throttled",
            node.threads.throttled_tasks(),
        )?;
        counter(
            encoder,
            "orion_sql_heavy_rest_microseconds",
            "Time that databases slept because they were over their CPU quota (limits.cpu_percent)",
            counters.throttled_micros.load(Relaxed),
        )?;
        counter(
            encoder,
            "orion_background_io_throttled_microseconds",
            "Time that background writes waited for limits.background_io_bytes_per_second",
            orion_core::background_io::waited_micros(),
        )?;
        // The codes are SQLite's primary result codes and a few of Orion's, about forty in all.
        counters_by(
            encoder,
            "orion_statement_errors",
            "SQL statements that failed, by code",
            "code",
            &counters.statements.errors(),
        )?;
        let concurrency = counters.statements.concurrency();
        counter(
            encoder,
            "orion_concurrent_transactions",
            "Concurrent transactions that began",
            concurrency.begun,
        )?;
        counter(
            encoder,
            "orion_concurrent_early_locks",
            "Concurrent transactions that took the write lock before their commit",
            concurrency.locked_early,
        )?;
        counters_by(
            encoder,
            "orion_concurrent_conflicts",
            "Concurrent transactions that conflicted, by the kind of statement whose result had changed",
            "statement",
            &concurrency.conflicts,
        )?;
        gauge(
            encoder,
            "orion_reader_connections",
            "Open read-only SQLite connections, busy or idle",
            counters.readers.load(Relaxed) as u64,
        )?;
        gauge(
            encoder,
            "orion_databases_open",
            "Databases that are open on this node",
            node.databases.open_count() as u64,
        )?;
        gauge(
            encoder,
            "orion_tasks",
            "Background tasks of this node, without those of client connections",
            self.runtime.metrics().num_alive_tasks() as u64,
        )?;
        gauge(
            encoder,
            "orion_streams_open",
            "Open Hrana streams on this node",
            self.http.service.stream_count() as u64,
        )?;
        gauge(
            encoder,
            "orion_sql_threads_busy",
            "SQL threads that are running a task",
            node.threads.busy() as u64,
        )?;
        gauge(
            encoder,
            "orion_sql_threads_stuck",
            "SQL threads held by a statement that is far past its time limit and that SQLite cannot \
             interrupt",
            node.threads.written_off() as u64,
        )?;
        let dirty = node.groups.dirty();
        let oldest = dirty
            .iter()
            .filter_map(|database| database.published.load().changed_since)
            .min();
        let lag = oldest.map_or(0, |since| since.elapsed().as_millis() as u64);
        gauge(
            encoder,
            "orion_overlay_bytes",
            "Bytes of committed pages that are not yet materialized in the object store",
            node.groups.overlay_bytes(),
        )?;
        let groups = node.groups.live();
        let packs = Vec::from_iter(
            groups
                .iter()
                .flat_map(|group| group.catalog.settings::<orion_group::group::Pack>()),
        );
        gauge(
            encoder,
            "orion_packs",
            "Packs of small databases that this node's groups have in the object store",
            packs.len() as u64,
        )?;
        gauge(
            encoder,
            "orion_pack_bytes",
            "Bytes of the packs of this node's groups in the object store, including retired ones",
            packs.iter().map(|pack| pack.bytes).sum::<u64>(),
        )?;
        gauge(
            encoder,
            "orion_overlay_limit_bytes",
            "Size of all overlays at which writes wait (materialize.node_overlay_bytes)",
            node.options().overlay_node_bytes,
        )?;
        gauge(
            encoder,
            "orion_commit_unpublished_bytes",
            "Bytes of large commits that are still being replicated",
            node.databases.counters().unpublished_bytes(),
        )?;
        gauge(
            encoder,
            "orion_overlay_databases",
            "Databases with committed pages that are not yet materialized in the object store",
            dirty.len() as u64,
        )?;
        let corrupt = dirty.iter().filter(|database| database.is_corrupt.load(Relaxed));
        gauge(
            encoder,
            "orion_databases_corrupt",
            "Databases that this leader cannot materialize because their objects are damaged or missing",
            corrupt.count() as u64,
        )?;
        gauge(
            encoder,
            "orion_databases_unmergeable",
            "Databases whose base this leader cannot compact, which indicates damage and leads to \
             corruption if it persists",
            node.groups.unmergeable() as u64,
        )?;
        gauge(
            encoder,
            "orion_materialization_lag_milliseconds",
            "Age of the oldest commit that is not yet materialized in the object store",
            lag,
        )?;
        let (hits, misses) = node.pages().cache.counts();
        counter(
            encoder,
            "orion_page_cache_hits",
            "Page lookups served from the in-memory page cache",
            hits,
        )?;
        counter(
            encoder,
            "orion_page_cache_misses",
            "Page lookups that missed the in-memory page cache",
            misses,
        )?;
        gauge(
            encoder,
            "orion_page_cache_bytes",
            "Bytes in the in-memory page cache",
            node.pages().cache.bytes(),
        )
    }

    fn disk_cache(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let disk = self.node.pages().cache.disk();
        let counts = disk.map(|disk| disk.counts()).unwrap_or_default();
        let gauges = [
            (
                "orion_disk_cache_bytes",
                "Disk space used by the disk cache",
                counts.bytes,
            ),
            (
                "orion_disk_cache_room_bytes",
                "Size to which the disk cache may grow, given the space that the log needs",
                counts.capacity_bytes,
            ),
        ];
        let counters = [
            (
                "orion_disk_cache_hits",
                "Pages read from the disk cache",
                counts.hits,
            ),
            (
                "orion_disk_cache_misses",
                "Pages that missed the disk cache and were requested from the object store",
                counts.misses,
            ),
            (
                "orion_disk_cache_errors",
                "Failed reads and writes of the disk cache",
                counts.errors,
            ),
        ];
        for (name, help, value) in gauges {
            gauge(encoder, name, help, value)?;
        }
        counters
            .into_iter()
            .try_for_each(|(name, help, value)| counter(encoder, name, help, value))
    }

    fn object_store(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        gauge(
            encoder,
            "orion_clock_disagrees",
            "1 while the node deletes nothing that has expired, because its clock disagrees with the object \
             store's or has jumped",
            self.node.store().clock().disagreement().is_some().into(),
        )?;
        let metrics = self.node.store().metrics();
        type Read = fn(orion_storage::store::Count) -> u64;
        let kinds: [(&str, &str, Read); 3] = [
            (
                "orion_object_store_requests",
                "Requests sent to the object store, by operation and area",
                |count| count.requests,
            ),
            (
                "orion_object_store_errors",
                "Failed requests to the object store, by operation and area",
                |count| count.errors,
            ),
            (
                "orion_object_store_bytes",
                "Payload bytes sent to or received from the object store, by operation and area",
                |count| count.bytes,
            ),
        ];
        for (name, help, read) in kinds {
            let metric = ConstCounter::new(0u64);
            let mut family = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
            for operation in Operation::ALL {
                for area in Area::ALL {
                    let value = read(metrics.count(operation, area));
                    if value > 0 {
                        let labels = [("operation", operation.name()), ("area", area.name())];
                        ConstCounter::new(value).encode(family.encode_family(&labels)?)?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn store_latency(metrics: &Metrics, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let help = "Time until the object store has answered a request, with its retries, by operation";
    let mut family = encoder.encode_descriptor(
        "orion_object_store_request_seconds",
        help,
        None,
        MetricType::Histogram,
    )?;
    // Deletions go in batches, and are not timed.
    for operation in Operation::ALL.into_iter().filter(|it| *it != Operation::Delete) {
        let bounds = Metrics::LATENCY_BOUNDS
            .iter()
            .map(|it| it.as_secs_f64())
            .chain([f64::MAX]);
        let (mut buckets, mut seconds) = (Vec::from_iter(bounds.map(|bound| (bound, 0))), 0.0);
        for area in Area::ALL {
            seconds += metrics.count(operation, area).time.as_secs_f64();
            for (bucket, count) in buckets.iter_mut().zip(metrics.latencies(operation, area)) {
                bucket.1 += count;
            }
        }
        let (labels, count) = (
            [("operation", operation.name())],
            buckets.iter().map(|it| it.1).sum(),
        );
        family
            .encode_family(&labels)?
            .encode_histogram::<NoLabelSet>(seconds, count, &buckets, None)?;
    }
    Ok(())
}

fn counters_by(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    label: &str,
    counts: &BTreeMap<&'static str, u64>,
) -> fmt::Result {
    let kind = ConstCounter::new(0u64).metric_type();
    let mut family = encoder.encode_descriptor(name, help, None, kind)?;
    for (value, count) in counts {
        ConstCounter::new(*count).encode(family.encode_family(&[(label, *value)])?)?;
    }
    Ok(())
}

fn counter(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    let metric = ConstCounter::new(value);
    let encoder = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
    metric.encode(encoder)
}

fn gauge(encoder: &mut DescriptorEncoder<'_>, name: &str, help: &str, value: u64) -> fmt::Result {
    let metric = ConstGauge::new(value as i64);
    let encoder = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
    metric.encode(encoder)
}
