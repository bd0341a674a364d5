//! The rebalancer plans the moves that even out the groups. It is a pure function of their reports.
//!
//! Each group has a level in three measures: load, size and the number of databases. The *imbalance* is the
//! sum of the squared differences from the mean, over all groups and measures. A move is planned only across
//! a gap of more than [`GAP`] in one measure, and only if it lowers the imbalance. So a plan never undoes
//! another while the load stays the same. When it shifts, a database that has moved rests for a day, and does
//! not return to the group that it came from for a week.
//!
//! Databases stay in their region.

use orion_api::admin::{DatabaseLoad, FleetGroup, PlacementCause, PlannedMove, Rebalance};
use std::collections::{BTreeMap, BTreeSet};

/// Groups count as even while their levels differ by less than this share of the mean.
const GAP: f64 = 0.15;

/// A move for load or size must close this share of its gap. Otherwise thousands of idle databases would move
/// around one that cannot.
const STEP_MIN: f64 = 0.005;

/// LIMIT: the moves of one plan.
const MOVES_MAX: usize = 64;

/// LIMIT: the databases of each kind that a group offers: the busiest, the largest and the least of both.
const OFFERED: usize = 16;

/// How long a database stays where the rebalancer has put it.
pub(crate) const REST_MS: u64 = 86_400_000;

/// How long it does not return to the group that it came from.
pub(crate) const NO_RETURN_MS: u64 = 7 * REST_MS;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Measure {
    Load,
    Size,
    Count,
}

impl Measure {
    const ALL: [Measure; 3] = [Measure::Load, Measure::Size, Measure::Count];

    fn of(self, database: &DatabaseLoad) -> f64 {
        match self {
            Measure::Load => database.load,
            Measure::Size => database.size_bytes as f64,
            Measure::Count => 1.0,
        }
    }

    fn total(self, group: &FleetGroup) -> f64 {
        match self {
            Measure::Load => group.load,
            Measure::Size => group.size_bytes as f64,
            Measure::Count => group.databases as f64,
        }
    }

    /// A group with twice the limit on databases is taken to have room for twice their size.
    fn capacity(self, group: &FleetGroup) -> f64 {
        match self {
            Measure::Load => group.cores,
            Measure::Size | Measure::Count => group.databases_max.max(1) as f64,
        }
    }

    /// The least total for a group by which gaps are judged. In a fleet that is nearly idle or empty, large
    /// ratios do not matter.
    fn floor(self, capacity: f64) -> f64 {
        match self {
            Measure::Load => capacity / 2.0,
            Measure::Size => (10_u64 << 30) as f64,
            Measure::Count => 10.0,
        }
    }

    fn show(self, group: &FleetGroup) -> String {
        match self {
            Measure::Load => format!("{:.2} of {:.1} cores busy", group.load, group.cores),
            Measure::Size => format!("{:.1} GiB", group.size_bytes as f64 / f64::from(1 << 30)),
            Measure::Count => format!("{} of {} databases", group.databases, group.databases_max),
        }
    }
}

/// The groups of one region as they will be after the moves so far.
struct Region {
    groups: Vec<FleetGroup>,
    /// By measure: the mean capacity, and the level that counts as 1.
    scales: [(f64, f64); 3],
}

impl Region {
    fn new(groups: Vec<FleetGroup>) -> Region {
        let scales = Measure::ALL.map(|measure| {
            let mean = |of: fn(Measure, &FleetGroup) -> f64| {
                groups.iter().map(|group| of(measure, group)).sum::<f64>() / groups.len() as f64
            };
            let capacity = mean(Measure::capacity);
            (
                capacity,
                mean(Measure::total).max(measure.floor(capacity)) / capacity,
            )
        });
        Region { groups, scales }
    }

    /// What an amount adds to the level of a group.
    fn share(&self, measure: Measure, amount: f64, group: usize) -> f64 {
        amount / measure.capacity(&self.groups[group]) / self.scales[measure as usize].1
    }

    fn level(&self, measure: Measure, group: usize) -> f64 {
        self.share(measure, measure.total(&self.groups[group]), group)
    }

    /// By how much a move lowers the imbalance in one measure. Each group weighs as much as its capacity.
    fn gain(&self, measure: Measure, database: &DatabaseLoad, [from, to]: [usize; 2]) -> f64 {
        let amount = measure.of(database);
        let (capacity, unit) = self.scales[measure as usize];
        let closed = self.share(measure, amount, from) + self.share(measure, amount, to);
        amount / capacity / unit * (2.0 * (self.level(measure, from) - self.level(measure, to)) - closed)
    }

    /// The database of `from` whose move to `to` does the most good, if one narrows the gap in `measure`.
    fn best(&self, measure: Measure, [from, to]: [usize; 2]) -> Option<usize> {
        let gap = self.level(measure, from) - self.level(measure, to);
        let helps = |database: &DatabaseLoad| {
            let step = self.share(measure, measure.of(database), from);
            database.came_from.as_ref() != Some(&self.groups[to].name)
                && self.gain(measure, database, [from, to]) > 0.0
                && (measure == Measure::Count || step >= STEP_MIN * gap)
        };
        let gain = |database| {
            Measure::ALL
                .iter()
                .map(|it| self.gain(*it, database, [from, to]))
                .sum::<f64>()
        };
        let movable = self.groups[from].movable.iter().enumerate();
        let gains = movable
            .filter(|(_, it)| helps(it))
            .map(|(index, it)| (index, gain(it)));
        let best = gains
            .filter(|(_, gain)| *gain > 0.0)
            .max_by(|a, b| a.1.total_cmp(&b.1));
        best.map(|(index, _)| index)
    }

    /// The gaps that are not among the `tried`, widest first.
    fn gaps(&self, tried: &BTreeSet<(Measure, [usize; 2])>) -> Vec<(Measure, [usize; 2])> {
        let all = || 0..self.groups.len();
        let targets = Vec::from_iter(all().filter(|to| self.groups[*to].refusal().is_none()));
        let mut gaps = Vec::new();
        for measure in Measure::ALL {
            let levels = Vec::from_iter(all().map(|group| self.level(measure, group)));
            for from in all().filter(|from| !self.groups[*from].movable.is_empty()) {
                for to in &targets {
                    let (gap, key) = (levels[from] - levels[*to], (measure, [from, *to]));
                    if gap > GAP && !tried.contains(&key) {
                        gaps.push((gap, key));
                    }
                }
            }
        }
        gaps.sort_by(|a, b| b.0.total_cmp(&a.0));
        gaps.into_iter().map(|(_, key)| key).collect()
    }

    fn take(&mut self, measure: Measure, index: usize, [from, to]: [usize; 2]) -> PlannedMove {
        let database = self.groups[from].movable.remove(index);
        let (source, target) = (&self.groups[from], &self.groups[to]);
        let planned = PlannedMove {
            database_id: database.id,
            database: database.name,
            source_group: source.name.clone(),
            target_group: target.name.clone(),
            cause: match measure {
                Measure::Load if database.load > source.load / 4.0 => PlacementCause::Heavy,
                Measure::Load => PlacementCause::Load,
                Measure::Size => PlacementCause::Size,
                Measure::Count => PlacementCause::Count,
            },
            reason: format!(
                "{} has {}, and {} has {}",
                source.name,
                measure.show(source),
                target.name,
                measure.show(target)
            ),
        };
        for (group, sign) in [(from, -1), (to, 1)] {
            let group = &mut self.groups[group];
            group.load += sign as f64 * database.load;
            group.size_bytes = group
                .size_bytes
                .saturating_add_signed(sign * database.size_bytes as i64);
            group.databases = group.databases.saturating_add_signed(sign);
        }
        planned
    }

    fn plan(mut self) -> Vec<PlannedMove> {
        let (mut moves, mut tried) = (Vec::new(), BTreeSet::new());
        while moves.len() < MOVES_MAX {
            let next = self.gaps(&tried).into_iter().find_map(|(measure, pair)| {
                let best = self.best(measure, pair);
                tried.extend(best.is_none().then_some((measure, pair)));
                Some((measure, best?, pair))
            });
            let Some((measure, index, pair)) = next else { break };
            moves.push(self.take(measure, index, pair));
        }
        moves
    }
}

/// The next moves, in order. Groups that have turned the rebalancer off take no part, nor do closed ones.
pub(crate) fn plan(groups: &[FleetGroup]) -> Vec<PlannedMove> {
    let mut regions = BTreeMap::<_, Vec<FleetGroup>>::new();
    for group in groups
        .iter()
        .filter(|it| it.rebalance != Rebalance::Off && it.closed.is_none())
    {
        regions.entry(&group.region).or_default().push(group.clone());
    }
    let plans = regions
        .into_values()
        .flat_map(|groups| Region::new(groups).plan());
    plans.take(MOVES_MAX).collect()
}

/// Chooses the databases that a group offers to the rebalancer, from all that may move.
pub(crate) fn offer<T>(mut all: Vec<T>, load_and_size: impl Fn(&T) -> (f64, u64)) -> Vec<T> {
    let mut offered = Vec::new();
    // The first MiB of a database is taken to weigh as much as a thousandth of a core.
    type Rank = fn(f64, f64) -> f64;
    let ranks: [(usize, Rank); 3] = [
        (OFFERED, |load, _| load),
        (OFFERED, |_, size| size),
        (2 * OFFERED, |load, size| -(load + size / 1e9)),
    ];
    for (count, rank) in ranks {
        let rank = |database: &T| {
            let (load, size) = load_and_size(database);
            rank(load, size as f64)
        };
        let first = all.len().saturating_sub(count);
        if first > 0 {
            all.select_nth_unstable_by(first, |a, b| rank(a).total_cmp(&rank(b)));
        }
        offered.extend(all.drain(first..));
    }
    offered
}

/// Why no planned move may start now. A report counts as fresh for `interval_ms` three times over.
pub(crate) fn waiting(groups: &[FleetGroup], now_ms: u64, interval_ms: u64) -> Option<String> {
    let moved_at_ms = groups.iter().map(|group| group.moved_at_ms).max()?;
    let mut active = groups.iter().filter(|group| !group.is_emptied());
    active.find_map(|group| {
        let why = match &group.unsettled {
            _ if now_ms.saturating_sub(group.reported_at_ms) > 3 * interval_ms => "has stopped reporting",
            Some(why) => why,
            None if group.format_level != groups[0].format_level => "is at another format level",
            None if group.moving > 0 => "is moving databases",
            // Its figures may not show the last moves yet.
            None if group.reported_at_ms <= moved_at_ms => "has not reported since the last move",
            None => return None,
        };
        Some(format!("group \"{}\" {why}", group.name))
    })
}
