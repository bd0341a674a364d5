//! Metrics of replication: leadership, lag, deferred proposals, peer certificates and peer traffic.

use super::{counter, gauge};
use openraft::ServerState;
use orion_api::NodeId;
use orion_engine::node::Node;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

/// Collects the replication metrics at each scrape.
#[derive(Debug)]
pub(super) struct Group {
    pub(super) node: Arc<Node>,
}

impl Collector for Group {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        self.leadership(&mut encoder)?;
        self.members(&mut encoder)?;
        self.deferrals(&mut encoder)?;
        self.certificate(&mut encoder)?;
        self.sent(&mut encoder)
    }
}

impl Group {
    /// A group that has ended or was replaced is left out, because it needs no leader.
    fn leadership(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let (name, help) = (
            "orion_group_leader",
            "1 while this node leads the group, otherwise 0",
        );
        let mut family = encoder.encode_descriptor(name, help, None, ConstGauge::new(0u64).metric_type())?;
        for group in self.node.groups.all().iter() {
            if group.retired().is_none() && !group.catalog.has_ended() {
                let labels = [("group", group.name.to_string())];
                ConstGauge::new(u64::from(group.serves())).encode(family.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }

    /// Only a group's leader knows the lag, so other members report nothing.
    fn members(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let (name, help) = (
            "orion_group_member_lacks_entries",
            "Replication lag: log entries that the leader has and a member has not confirmed, \
             reported by the leader only",
        );
        let metric = ConstGauge::new(0u64);
        let mut family = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
        for group in self.node.groups.all().iter() {
            let metrics = group.metrics();
            let leads = metrics.state == ServerState::Leader;
            let newest = metrics.last_log_index.unwrap_or(0);
            let progress = metrics.replication.filter(|_| leads).unwrap_or_default();
            for (member, matched) in progress {
                if member != self.node.id().0 {
                    let lacks = newest.saturating_sub(matched.map_or(0, |id| id.index));
                    let labels = [
                        ("group", group.name.to_string()),
                        ("member", NodeId(member).to_string()),
                    ];
                    ConstGauge::new(lacks).encode(family.encode_family(&labels)?)?;
                }
            }
        }
        Ok(())
    }

    fn deferrals(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let (name, help) = (
            "orion_group_deferred_proposals",
            "Proposals that were delayed because a quorum had briefly not responded",
        );
        let metric = ConstCounter::new(0u64);
        let mut family = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
        for group in self.node.groups.all().iter() {
            let labels = [("group", group.name.to_string())];
            ConstCounter::new(group.deferrals()).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }

    fn certificate(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some(tls) = self.node.peers().and_then(|peers| peers.tls()) else {
            return Ok(());
        };
        gauge(
            encoder,
            "orion_peer_certificate_expires_seconds",
            "Seconds until this node's peer certificate expires, or 0 if it has expired",
            tls.ends_in().as_secs(),
        )?;
        counter(
            encoder,
            "orion_peer_certificate_failures",
            "Failed reloads of the peer certificate files",
            tls.failures(),
        )
    }

    fn sent(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some(peers) = self.node.peers() else {
            return Ok(());
        };
        let (name, help) = (
            "orion_peer_sent_bytes",
            "Bytes sent to other members, by kind: log entries or snapshots",
        );
        let metric = ConstCounter::new(0u64);
        let mut family = encoder.encode_descriptor(name, help, None, metric.metric_type())?;
        for (kind, bytes) in [
            ("entries", &peers.counters.entries),
            ("snapshots", &peers.counters.snapshots),
        ] {
            let labels = [("kind", kind)];
            ConstCounter::new(bytes.load(Relaxed)).encode(family.encode_family(&labels)?)?;
        }
        Ok(())
    }
}
