//! Metrics of client connections, and of the memory pools for request bodies and replies.

use super::{counter, gauge};
use orion_core::memory_pool::MemoryPool;
use orion_core::traffic::{self, Traffic};
use orion_listener::connections::Connections;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Collects the connection metrics at each scrape.
#[derive(Debug)]
pub(super) struct Transport {
    pub(super) connections: Arc<Connections>,
    pub(super) bodies: Arc<MemoryPool>,
    pub(super) replies: Arc<MemoryPool>,
}

impl Collector for Transport {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let encoder = &mut encoder;
        let counters = self.connections.counters();
        gauge(
            encoder,
            "orion_http_connections",
            "Open client connections",
            self.connections.count() as u64,
        )?;
        gauge(
            encoder,
            "orion_http_connections_busy",
            "Client connections with a request in progress",
            self.connections.busy() as u64,
        )?;
        for (name, help, value) in [
            (
                "orion_http_connections_accepted",
                "Client connections accepted",
                &counters.accepted,
            ),
            (
                "orion_http_connections_refused",
                "Client connections refused because the connection limit was reached",
                &counters.refused,
            ),
            (
                "orion_http_connections_closed_idle",
                "Idle connections closed after http.idle_timeout_ms, or to admit new connections",
                &counters.idle,
            ),
            (
                "orion_http_connections_closed_slow",
                "Connections closed because their client sent or read too slowly",
                &counters.slow,
            ),
            (
                "orion_http_accept_failures",
                "Connections that could not be accepted for lack of file descriptors or memory",
                &counters.failed,
            ),
        ] {
            counter(encoder, name, help, value.load(Relaxed))?;
        }
        self.encode_protocols(encoder)?;
        encode_pool(encoder, "body", &self.bodies)?;
        encode_pool(encoder, "reply", &self.replies)
    }
}

impl Transport {
    fn encode_protocols(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let others: u64 = traffic::ALL.iter().map(|it| it.connections.load(Relaxed)).sum();
        let connections = |it: &Traffic| match it.name == traffic::HTTP.name {
            true => (self.connections.count() as u64).saturating_sub(others),
            false => it.connections.load(Relaxed),
        };
        type Read<'a> = &'a dyn Fn(&Traffic) -> u64;
        let families: [(_, _, _, Read<'_>); 3] = [
            (
                "orion_protocol_requests",
                "Requests, statements or commands that clients have sent, by protocol",
                MetricType::Counter,
                &|it| it.requests.load(Relaxed),
            ),
            (
                "orion_protocol_errors",
                "Errors that clients have received, by protocol; for HTTP, only error responses",
                MetricType::Counter,
                &|it| it.errors.load(Relaxed),
            ),
            (
                "orion_protocol_connections",
                "Open client connections, by protocol",
                MetricType::Gauge,
                &connections,
            ),
        ];
        for (name, help, kind, read) in families {
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            for protocol in traffic::ALL {
                let labels = [("protocol", protocol.name)];
                match kind {
                    MetricType::Gauge => {
                        ConstGauge::new(read(protocol) as i64).encode(family.encode_family(&labels)?)?
                    }
                    _ => ConstCounter::new(read(protocol)).encode(family.encode_family(&labels)?)?,
                }
            }
        }
        Ok(())
    }
}

/// Encodes a memory pool's usage, and how often a reservation had to wait or was refused.
fn encode_pool(encoder: &mut DescriptorEncoder<'_>, of: &str, pool: &MemoryPool) -> fmt::Result {
    let (waited, refused) = pool.counts();
    let name = |what: &str| format!("orion_http_{of}_{what}");
    let help = format!("Bytes reserved in the {of} memory pool, not counting the first 16 KiB of each {of}");
    gauge(encoder, &name("bytes"), &help, pool.used())?;
    let help = format!("Times that a {of} waited for memory (limits.{of}_bytes_total)");
    counter(encoder, &name("waits"), &help, waited)?;
    let help = format!("Times that a {of} was refused memory (limits.{of}_bytes_total)");
    counter(encoder, &name("refusals"), &help, refused)
}
