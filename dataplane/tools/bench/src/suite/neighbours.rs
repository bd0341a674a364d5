//! Measures the latency of a light tenant beside each kind of [noisy one](super::hostile), on one node and
//! through a follower.

use super::hostile::{Hostile, Tenant};
use super::line::summary;
use super::nodes::Nodes;
use super::{Line, Suite};
use crate::load::Load;
use crate::report::Report;
use crate::target::Target;
use crate::workload::Workload;

/// The writes a second of the light tenant, and its connections.
const RATE: f64 = 100.0;
const CONNECTIONS: usize = 4;

/// An endless query would otherwise hold up the next measurement for 30 s.
const CONFIG: &str = "limits:\n  statement_time_ms: 3000\n";

pub(super) fn measure(suite: &Suite) -> anyhow::Result<Vec<Line>> {
    let mut lines = beside_each(suite, "one node", &suite.server_with(CONFIG, &[])?.target)?;
    let nodes = Nodes::start(suite, CONFIG)?;
    let follower = &nodes.children[(nodes.leader()? + 1) % nodes.children.len()];
    lines.extend(beside_each(suite, "through a follower", &follower.target)?);
    Ok(lines)
}

fn beside_each(suite: &Suite, place: &str, target: &Target) -> anyhow::Result<Vec<Line>> {
    let load = Load {
        rate: Some(RATE),
        ..suite.load(target, Workload::Insert, CONNECTIONS)
    };
    let p99 = |report: &Report| report.writes.map_or(f64::MAX, |writes| writes.p99_ms);
    let alone = crate::measure(&load, None)?;
    let work = format!("{place}: {RATE} inserts a second");
    let mut lines = vec![Line::note(&work, summary(&alone))];
    for tenant in Tenant::ALL {
        let hostile = Hostile::start(target, tenant)?;
        // The CPU quota applies for a second after another database was active.
        std::thread::sleep(suite.warm_up);
        let ((), rate_alone) = hostile.rate_during(|| std::thread::sleep(suite.duration / 2));
        let (beside, rate) = hostile.rate_during(|| crate::measure(&load, None));
        let beside = beside?;
        lines.push(Line::new(
            &format!("{work}, beside {}", tenant.name()),
            format!(
                "p99 {:.1} ×, and the neighbour keeps {rate:.0} of {rate_alone:.0} requests a second: {}",
                p99(&beside) / p99(&alone),
                summary(&beside)
            ),
            "p99 ≤ 2 ×",
            beside.is_sound() && p99(&beside) <= 2.0 * p99(&alone),
        ));
    }
    Ok(lines)
}
