//! Compares what a fleet holds with its targets, and with what a takeover of its largest group needs.

use super::Planner;
use super::member::{Member, is_fresh};
use orion_api::admin::FleetGroup;
use orion_crds::{FleetSpec, Quantity};

/// A standby should have room for its source within this share of its limit. The rest lasts until another
/// group is there.
pub(super) const STANDBY_SHARE: f64 = 0.95;

/// One group that counts toward the fleet's capacity, or whose databases are moving to those that do.
#[derive(Clone, Debug)]
struct Share<'a> {
    name: &'a str,
    is_own: bool,
    is_open: bool,
    databases: u64,
    /// The running moves to and from it.
    moving: u64,
    limit: u64,
    bytes: u64,
    load: f64,
    cores: f64,
}

impl<'a> Share<'a> {
    fn of(report: &'a FleetGroup) -> Share<'a> {
        Share {
            name: report.name.as_str(),
            is_own: false,
            is_open: report.closed.is_none(),
            databases: report.databases,
            moving: report.moving,
            limit: report.databases_max,
            bytes: report.size_bytes,
            // A new leader's first seconds say little.
            load: if report.unsettled.is_none() {
                report.load
            } else {
                0.0
            },
            cores: report.cores,
        }
    }
}

/// The use of the target that is closest to being passed.
#[derive(Clone, Debug)]
pub(super) struct Usage {
    /// It is 1 at the target.
    pub(super) ratio: f64,
    /// The figures, such as "120 databases of a target of 150".
    pub(super) figures: String,
}

/// The figures of all groups, from fresh reports.
#[derive(Clone, Debug)]
pub(super) struct Capacity<'a> {
    spec: &'a FleetSpec,
    shares: Vec<Share<'a>>,
}

impl<'a> Capacity<'a> {
    /// Fails with the first report that is stale or missing.
    ///
    /// INVARIANT: without the figures of every group, the Fleet neither grows nor shrinks. Tested by
    /// `a_stale_or_missing_report_stops_all_scaling`.
    pub(super) fn of(planner: &Planner<'a>) -> Result<Capacity<'a>, String> {
        let region = planner.spec.template.spec.home.as_ref().map(|home| &home.region);
        let is_in_region = |report: &FleetGroup| region.is_none() || report.region.as_ref() == region;
        let has_joined = |member: &&Member<'_>| member.is_own || member.object.fleet().is_some();
        let mut shares = Vec::new();
        for member in planner
            .members
            .iter()
            .filter(has_joined)
            .filter(|member| member.is_alive())
        {
            let report = member.report.ok_or_else(|| match member.is_ready() {
                true => format!("{} has no recent report", member.name),
                false => member.problem(),
            })?;
            if let Some(why) = report.closed.as_ref().filter(|_| member.is_open()) {
                return Err(format!("{} takes no databases, because {why}", member.name));
            }
            // The databases of a group that is only closed stay where they are.
            if (member.is_open() || member.is_emptying()) && (member.is_own || is_in_region(report)) {
                shares.push(Share {
                    is_own: member.is_own,
                    is_open: member.is_open(),
                    limit: member.limit(),
                    ..Share::of(report)
                });
            }
        }
        // Servers outside this namespace can be in the fleet too.
        let has_object = |report: &FleetGroup| {
            planner
                .members
                .iter()
                .any(|member| member.name == report.name.as_str())
        };
        if let Some(described) = &planner.observed.described {
            for report in described
                .groups
                .iter()
                .filter(|report| !has_object(report) && !report.is_emptied())
            {
                if !is_fresh(report, described, planner.now_ms) {
                    return Err(format!("{} has no recent report, and no object", report.name));
                }
                shares.extend((report.closed.is_none() && is_in_region(report)).then(|| Share::of(report)));
            }
        }
        Ok(Capacity {
            spec: planner.spec,
            shares,
        })
    }

    /// The fleet after a drain has spread the databases of this group.
    pub(super) fn without(&self, name: &str) -> Capacity<'a> {
        let mut after = self.clone();
        let mut moved = 0;
        for share in after.shares.iter_mut().filter(|share| share.name == name) {
            share.is_open = false;
            moved = std::mem::take(&mut share.databases);
        }
        let each = moved.div_ceil(after.open().count().max(1) as u64);
        for share in after.shares.iter_mut().filter(|share| share.is_open) {
            let taken = each.min(moved);
            share.databases += taken;
            moved -= taken;
        }
        after
    }

    fn open(&self) -> impl Iterator<Item = &Share<'a>> + Clone {
        self.shares.iter().filter(|share| share.is_open)
    }

    pub(super) fn usage(&self) -> Usage {
        const GIB: f64 = (1_u64 << 30) as f64;
        let target = &self.spec.target;
        let limit = self.spec.template.spec.limits.databases;
        let each = u64::from(target.databases.unwrap_or((limit * 2 / 5).max(1)));
        let usage = |used: f64, room: f64, figures: String| Usage {
            ratio: if used > 0.0 { used / room } else { 0.0 },
            figures,
        };
        let databases: u64 = self.shares.iter().map(|share| share.databases).sum();
        // Both groups of a move count its database.
        let moving: u64 = self.shares.iter().map(|share| share.moving).sum();
        let databases = databases.saturating_sub(moving.div_ceil(2));
        let room: u64 = self.open().map(|share| share.limit.min(each)).sum();
        let by_count = usage(
            databases as f64,
            room as f64,
            format!("{databases} databases of a target of {room}"),
        );
        let by_bytes = target.bytes.as_ref().and_then(Quantity::units).map(|each| {
            let used = self.shares.iter().map(|share| share.bytes as f64).sum::<f64>() / GIB;
            let room = self.open().count() as f64 * each as f64 / GIB;
            usage(used, room, format!("{used:.2} GiB of a target of {room:.2} GiB"))
        });
        let load: f64 = self.shares.iter().map(|share| share.load).sum();
        let room = self.open().map(|share| share.cores).sum::<f64>() * f64::from(target.cpu_percent) / 100.0;
        let by_load = usage(
            load,
            room,
            format!("{load:.1} busy cores of a target of {room:.1}"),
        );
        // An idle fleet is described by its databases.
        let tighter = |one: Usage, other: Usage| {
            if other.ratio > one.ratio.max(0.1) {
                other
            } else {
                one
            }
        };
        by_bytes.into_iter().chain([by_load]).fold(by_count, tighter)
    }

    /// Why the others could not take the largest group's databases within `share` of their limits, if one more
    /// group would help.
    pub(super) fn shortage(&self, share: f64) -> Option<String> {
        let needed = self.spec.standbys as usize;
        // Only the Fleet's own groups are each other's standbys.
        let groups = self.open().filter(|group| group.is_own || needed == 0);
        let largest = groups.clone().max_by_key(|group| group.databases)?;
        let others = groups.filter(|group| group.name != largest.name);
        let room = |group: &Share<'_>| ((group.limit as f64 * share) as u64).saturating_sub(group.databases);
        // Another empty group would have no more room than this one.
        let is_nearly_empty =
            |group: &Share<'_>| group.databases as f64 <= group.limit as f64 * (1.0 - STANDBY_SHARE);
        let is_enough = match needed {
            0 => others.map(room).sum::<u64>() >= largest.databases || self.open().count() == 1,
            _ => {
                let can_take =
                    |group: &&Share<'_>| room(group) >= largest.databases || is_nearly_empty(group);
                others.filter(can_take).count() >= needed
            }
        };
        (!is_enough).then(|| {
            format!(
                "the other groups lack room for the {} databases of {}",
                largest.databases, largest.name
            )
        })
    }
}
