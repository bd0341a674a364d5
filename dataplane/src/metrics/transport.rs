//! Metrics of client connections, and of the memory pools for request bodies and replies.

use super::{counter, gauge};
use orion_core::memory_pool::MemoryPool;
use orion_http::http::connections::Connections;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::DescriptorEncoder;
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
            "Connections now",
            self.connections.count() as u64,
        )?;
        gauge(
            encoder,
            "orion_http_connections_busy",
            "Those of them that are within a request",
            self.connections.busy() as u64,
        )?;
        for (name, help, value) in [
            (
                "orion_http_connections_accepted",
                "Connections taken",
                &counters.accepted,
            ),
            (
                "orion_http_connections_refused",
                "Connections that heard that there is no place",
                &counters.refused,
            ),
            (
                "orion_http_connections_closed_idle",
                "Connections closed because nothing was asked, for too long or while others needed a place",
                &counters.idle,
            ),
            (
                "orion_http_connections_closed_slow",
                "Connections closed because their client sent or read too slowly",
                &counters.slow,
            ),
            (
                "orion_http_accept_failures",
                "Times that the system had no descriptor or memory for a connection",
                &counters.failed,
            ),
        ] {
            counter(encoder, name, help, value.load(Relaxed))?;
        }
        encode_pool(encoder, "body", &self.bodies)?;
        encode_pool(encoder, "reply", &self.replies)
    }
}

/// Encodes a memory pool's usage, and how often a reservation had to wait or was refused.
fn encode_pool(encoder: &mut DescriptorEncoder<'_>, of: &str, encode_pool: &MemoryPool) -> fmt::Result {
    let (waited, refused) = encode_pool.counts();
    let name = |what: &str| format!("orion_http_{of}_{what}");
    let help = "Bytes held, without those of small ones";
    gauge(encoder, &name("bytes"), help, encode_pool.used())?;
    counter(encoder, &name("waits"), "Times that one waited for room", waited)?;
    counter(encoder, &name("refusals"), "Times that one got no room", refused)
}
