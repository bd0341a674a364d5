//! Metrics of standbys and failover. They have one series for each pair of groups, and none per database.

use orion_api::admin::{OperationStatus, Standby, StandbyState};
use orion_core::clock::now_ms;
use orion_engine::node::Node;
use orion_group::group::Group;
use orion_group::group::copy_safety::OwedCopy;
use orion_group::group::standby::TakeoverRecord;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::gauge::ConstGauge;
use std::collections::BTreeMap;
use std::fmt;

type Labels = Vec<(&'static str, String)>;

/// Computes a gauge from the standbys that one group holds of one source.
type OfStandbys = fn(&[Standby]) -> Option<u64>;

const GAUGES: [(&str, &str, OfStandbys); 4] = [
    (
        "orion_standby_databases",
        "Databases of a source group that have a standby in this group",
        |all| Some(all.len() as u64),
    ),
    (
        "orion_standby_unfit_databases",
        "Standbys that are seeding, stale or failed",
        |all| Some(all.iter().filter(|it| it.state != StandbyState::Fresh).count() as u64),
    ),
    (
        "orion_standby_lag_milliseconds",
        "Age of the newest state that the standbys have of a source group",
        |all| all.iter().filter_map(|it| it.lag_ms).max(),
    ),
    (
        "orion_standby_check_age_seconds",
        "Time since the least recent check of a standby's pages; absent until the first check",
        |all| Some(now_ms().saturating_sub(all.iter().filter_map(|it| it.checked_at_ms).min()?) / 1000),
    ),
];

type OfGroup = fn(&Group) -> usize;

const LEADER_GAUGES: [(&str, &str, OfGroup); 2] = [
    (
        "orion_durability_pending_databases",
        "Databases with commits that have not reached the archive or the standby that their durability names; reported by the leader only",
        Group::databases_with_pending_commits,
    ),
    (
        "orion_standby_awaited_databases",
        "Databases that have moved to this group, and whose former standby keeps its copy until this group's standby has one; reported by the leader only",
        |group| group.catalog.setting_names::<OwedCopy>().len(),
    ),
];

pub(super) fn encode(node: &Node, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    let pair = |group: &dyn ToString, source: &dyn ToString| {
        vec![("group", group.to_string()), ("source", source.to_string())]
    };
    let mut pairs: BTreeMap<Labels, Vec<Standby>> = BTreeMap::new();
    for standby in node.standbys(None) {
        let labels = pair(&standby.target_group, &standby.source_group);
        pairs.entry(labels).or_default().push(standby);
    }
    for (name, help, of) in GAUGES {
        let series = pairs
            .iter()
            .filter_map(|(labels, all)| Some((labels.clone(), of(all)?)));
        family(encoder, name, help, series)?;
    }
    let hosted = node.hosted();
    let takeovers = hosted.iter().flat_map(|it| {
        let records = it.group.catalog.settings::<TakeoverRecord>().into_iter();
        let completed = records
            .map(|record| record.takeover)
            .filter(|it| it.status == OperationStatus::Completed);
        completed.map(|takeover| {
            (
                pair(&it.group.name, &takeover.source_group),
                takeover.updated_at_ms / 1000,
            )
        })
    });
    let help = "Unix time at which this group last took over from a source group";
    family(encoder, "orion_takeover_timestamp_seconds", help, takeovers)?;
    for (name, help, of) in LEADER_GAUGES {
        let led = hosted.iter().filter(|it| it.group.serves());
        let series = led.map(|it| (vec![("group", it.group.name.to_string())], of(&it.group) as u64));
        family(encoder, name, help, series)?;
    }
    let leased = hosted
        .iter()
        .filter(|it| it.group.serves() && it.group.catalog.lease_length().is_some());
    let leases = leased.map(|it| {
        (
            vec![("group", it.group.name.to_string())],
            u64::from(it.group.has_lease()),
        )
    });
    let help = "1 while a group with automatic failover holds its lease, else 0; reported by the leader only";
    family(encoder, "orion_failover_lease_held", help, leases)
}

fn family(
    encoder: &mut DescriptorEncoder<'_>,
    name: &str,
    help: &str,
    series: impl Iterator<Item = (Labels, u64)>,
) -> fmt::Result {
    let mut family = encoder.encode_descriptor(name, help, None, ConstGauge::new(0u64).metric_type())?;
    for (labels, value) in series {
        ConstGauge::new(value).encode(family.encode_family(&labels)?)?;
    }
    Ok(())
}
