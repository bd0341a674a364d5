//! The metric of a fleet.

use orion_placement::Fleet;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::gauge::ConstGauge;
use std::fmt;
use std::sync::Arc;

/// Collects when the fleet will be full.
pub(super) struct Growth(pub(super) Arc<Fleet>);

impl fmt::Debug for Growth {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Growth")
    }
}

impl Collector for Growth {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some(days) = self.0.full_in_days() else {
            return Ok(());
        };
        let help = "Days until the fleet's groups run out of room for databases, of room for bytes, or of cores; absent unless it grows";
        let gauge = ConstGauge::new(days);
        gauge.encode(encoder.encode_descriptor(
            "orion_fleet_days_until_full",
            help,
            None,
            gauge.metric_type(),
        )?)
    }
}
