//! A [`Ledger`] has what one group has done in a rollout, and finds the databases that are left.

use super::board::merge;
use super::records::{Lineage, Progress, Row};
use orion_api::admin::{
    FindingGroup, LongestLock, RolloutCounts, RolloutOutcome, RolloutPlan, Selector, Wave,
};
use orion_api::{DatabaseId, Epoch};
use orion_group::group::{Database, Group};
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;

/// One database in so many of a sample is chosen by its size.
const LARGEST_OF: usize = 10;

#[derive(Default)]
pub(super) struct Ledger {
    pub attempt: u32,
    /// That of the [`Record`](super::records::Record).
    pub first_end_ms: Option<u64>,
    rows: HashMap<DatabaseId, Row>,
    /// The rows of these databases are outdated, or another group counts them.
    uncounted: HashSet<DatabaseId>,
    /// The moves away from this group that a scan has seen.
    departures: HashSet<(DatabaseId, Epoch)>,
    /// The databases of each wave that the last scan has found, and that have no row since.
    pending: Vec<u64>,
}

/// A database that is to be tried.
pub(super) struct Task {
    pub entry: Arc<Database>,
    /// The index of its wave.
    pub wave: usize,
    /// Otherwise it is rehearsed only if its schema is new.
    pub is_in_sample: bool,
}

pub(super) struct Scan {
    /// In the order in which they are to start.
    pub tasks: Vec<Task>,
    /// Whether a database has left the group before it was migrated.
    pub has_lost_one: bool,
}

pub(super) fn lineage(entry: &Database) -> Lineage {
    Lineage {
        epoch: entry.epoch,
        restored: entry.policy().restored(),
    }
}

fn matches(selector: &Selector, entry: &Database) -> bool {
    match entry.controls.load().as_deref() {
        Some(controls) => selector.matches(&controls.labels),
        None => selector.matches(&Default::default()),
    }
}

impl Ledger {
    /// Starts with the counts of an earlier leader, which hold until the first scan.
    pub fn new(before: &Progress, waves: usize) -> Ledger {
        let pending = (0..waves).map(|index| before.waves.get(index).map_or(0, |counts| counts.pending));
        Ledger {
            attempt: before.attempt,
            pending: pending.collect(),
            ..Ledger::default()
        }
    }

    pub fn row(&self, id: DatabaseId) -> Option<&Row> {
        self.rows.get(&id)
    }

    /// Adds a row of an earlier leader.
    pub fn load(&mut self, row: Row) {
        self.rows.insert(row.entry.id, row);
    }

    pub fn add(&mut self, row: Row) {
        if let Some(pending) = self.pending.get_mut(row.entry.wave as usize - 1) {
            *pending = pending.saturating_sub(1);
        }
        self.uncounted.remove(&row.entry.id);
        self.load(row);
    }

    /// Whether a row is no failure that a resume has released.
    fn is_current(&self, row: &Row) -> bool {
        row.entry.outcome != RolloutOutcome::Failed || row.attempt == self.attempt
    }

    /// INVARIANT: a resume after the end leaves alone what was restored or created since, because a user may
    /// have undone the migration. Tested by `a_resume_after_the_end_tries_only_the_failed_databases`.
    fn is_done(&self, entry: &Database) -> bool {
        match self.row(entry.id) {
            Some(row) => {
                self.is_current(row) && (self.first_end_ms.is_some() || row.lineage == lineage(entry))
            }
            None => self
                .first_end_ms
                .is_some_and(|end_ms| entry.created_at_ms > end_ms),
        }
    }

    /// Finds the databases that are left of the waves up to `last_wave`. `sample` is this group's share.
    pub fn scan(
        &mut self,
        group: &Group,
        plan: &RolloutPlan,
        last_wave: usize,
        sample: Option<usize>,
    ) -> Scan {
        let select = &plan.select;
        let parse = |labels: &str| labels.parse::<Selector>().unwrap_or_default();
        let selector = select.labels.as_deref().map(parse).unwrap_or_default();
        let excluded: HashSet<_> = select.exclude.iter().collect();
        let mut all = group.catalog.all();
        all.retain(|entry| {
            select.group.as_ref().is_none_or(|name| *name == group.name)
                && select.name.as_ref().is_none_or(|name| *name == entry.name)
                && entry
                    .name
                    .as_str()
                    .starts_with(select.prefix.as_deref().unwrap_or_default())
                && !excluded.contains(&entry.name)
        });
        let mut has_lost_one = false;
        all.retain(|entry| {
            // The state is read once more below, and only ever goes from owned to left.
            let is_owned = entry.is_owned();
            if !is_owned && entry.has_left() {
                has_lost_one |= self.note_departure(entry, plan);
            }
            is_owned && matches(&selector, entry)
        });
        // Ids are random, so their order makes a fair and lasting choice.
        all.sort_unstable_by_key(|entry| entry.id);
        let labels = Vec::from_iter(plan.waves.iter().map(|wave| match wave {
            Wave::Labels(labels) => parse(labels),
            Wave::Percent(_) => Selector::default(),
        }));
        let largest = largest(&all, sample.map_or(0, |count| count.div_ceil(LARGEST_OF)));
        let by_chance = sample.map_or(usize::MAX, |count| count.saturating_sub(largest.len()));
        let (count, mut tasks) = (all.len(), Vec::new());
        self.pending.fill(0);
        for (rank, entry) in all.into_iter().enumerate() {
            if self.is_done(&entry) {
                continue;
            }
            let wave = plan
                .waves
                .iter()
                .zip(&labels)
                .position(|(wave, labels)| match wave {
                    Wave::Labels(_) => matches(labels, &entry),
                    Wave::Percent(percent) => rank < (count * usize::from(*percent)).div_ceil(100),
                });
            let wave = wave.unwrap_or(plan.waves.len());
            self.pending[wave] += 1;
            self.uncounted
                .extend(self.rows.contains_key(&entry.id).then_some(entry.id));
            let is_in_sample = rank < by_chance || largest.contains(&entry.id);
            tasks.extend((wave <= last_wave).then_some(Task {
                entry,
                wave,
                is_in_sample,
            }));
        }
        // Of a schema that the sample lacks, the largest database is rehearsed.
        tasks.sort_by_cached_key(|task| {
            let size = if task.is_in_sample { 0 } else { bytes(&task.entry) };
            (
                task.wave,
                !task.is_in_sample,
                Reverse(size),
                task.entry.name.clone(),
            )
        });
        Scan { tasks, has_lost_one }
    }

    /// Returns true if the move is news, and the database's next group has to migrate it.
    fn note_departure(&mut self, entry: &Database, plan: &RolloutPlan) -> bool {
        let outcome = self.row(entry.id).map(|row| row.entry.outcome);
        if outcome.is_some_and(|outcome| plan.rehearse || outcome != RolloutOutcome::Migrated) {
            self.uncounted.insert(entry.id);
        }
        let is_done = !plan.rehearse
            && self.row(entry.id).is_some_and(|row| {
                row.entry.outcome != RolloutOutcome::Failed && row.lineage == lineage(entry)
            });
        self.departures.insert((entry.id, entry.epoch)) && !is_done
    }

    /// Writes the counts and the findings into `progress`.
    pub fn summarize(&self, progress: &mut Progress) {
        let counted = || {
            let rows = self.rows.values().filter(|row| self.is_current(row));
            rows.map(|row| &row.entry)
                .filter(|entry| !self.uncounted.contains(&entry.id))
        };
        let waves = self.pending.iter().map(|&pending| RolloutCounts {
            pending,
            ..RolloutCounts::default()
        });
        progress.waves = waves.collect();
        for entry in counted() {
            *progress.waves[entry.wave as usize - 1].of(entry.outcome) += 1;
        }
        progress.findings = merge(counted().flat_map(|entry| {
            entry.findings.iter().map(|finding| FindingGroup {
                finding: finding.clone(),
                databases: 1,
                examples: vec![entry.database.clone()],
            })
        }));
        let longest = counted()
            .filter_map(|entry| Some((entry.lock_time_us?, &entry.database)))
            .max();
        progress.longest_lock = longest.map(|(time_us, name)| LongestLock {
            time_us,
            database: name.clone(),
        });
        progress.attempt = self.attempt;
    }
}

fn bytes(entry: &Database) -> u64 {
    entry.published.load().extent.bytes()
}

fn largest(all: &[Arc<Database>], count: usize) -> HashSet<DatabaseId> {
    let mut sizes = Vec::from_iter(
        all.iter()
            .filter(|_| count > 0)
            .map(|entry| (Reverse(bytes(entry)), entry.id)),
    );
    sizes.sort_unstable();
    sizes.into_iter().take(count).map(|(_, id)| id).collect()
}
