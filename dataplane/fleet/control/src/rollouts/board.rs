//! A [`Board`] is what all groups have reported of one rollout. Every leader draws the same [`Verdict`] from
//! it, so no process coordinates them.
//!
//! A rollout advances in *steps*, and a group starts a step when all groups have finished the one before. The
//! waves are the first steps. Each further step is a *check*, in which every group looks at all its databases
//! again.
//!
//! INVARIANT: a rollout ends only after a check in which no group has lost a database that it had not
//! migrated. The target of such a move may have looked before the database arrived. Tested by
//! `a_rollout_ends_after_a_check_that_is_clean_in_all_groups`.

use super::records::{Progress, Record, Title};
use orion_api::GroupName;
use orion_api::admin::{FindingGroup, Rollout, RolloutCounts, RolloutPlan, RolloutState};
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// LIMIT: the causes that a summary has, and the databases that it names for each.
const CAUSES_MAX: usize = 100;
const EXAMPLES_MAX: usize = 10;

pub(super) struct Board {
    pub record: Record,
    pub title: Title,
    /// The groups that must finish each step, by name.
    pub groups: Vec<GroupName>,
    /// This includes groups that have left since.
    pub progress: BTreeMap<GroupName, Progress>,
}

/// What the groups are to do.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Verdict {
    /// They work on this step.
    Go(u32),
    /// They start no database.
    Hold(Hold),
    /// The rollout is over.
    End,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Hold {
    Cancelled,
    Failures,
    Paused,
    /// The wave with this index had no database, which suggests a mistyped label.
    EmptyWave(usize),
    /// The wave with this index is finished.
    AfterWave(usize),
}

impl Hold {
    pub fn state(self) -> RolloutState {
        match self {
            Hold::Cancelled => RolloutState::Cancelled,
            Hold::Failures | Hold::EmptyWave(_) => RolloutState::Stopped,
            Hold::Paused | Hold::AfterWave(_) => RolloutState::Paused,
        }
    }
}

impl Board {
    pub fn verdict(&self) -> Verdict {
        let (plan, step, waves) = (&self.title.plan, self.step(), self.waves());
        let total: RolloutCounts = waves.iter().copied().sum();
        let is_clean = |group| {
            let progress = self.current(group);
            progress.is_some_and(|it| it.steps == step && it.clean_among.as_ref() == Some(&self.groups))
        };
        let mut passed = self.record.approved_waves as usize..plan.waves.len().min(step as usize);
        let wave_hold = passed.find_map(|index| match waves[index].selected() {
            0 => (total.selected() > 0).then_some(Hold::EmptyWave(index)),
            _ => plan.pause_between_waves.then_some(Hold::AfterWave(index)),
        });
        match () {
            _ if self.record.is_cancelled && self.busy_groups().is_empty() => Verdict::End,
            _ if self.record.is_cancelled => Verdict::Hold(Hold::Cancelled),
            _ if total.failed > self.failures_max() => Verdict::Hold(Hold::Failures),
            _ if step as usize > waves.len() && self.groups.iter().all(is_clean) => Verdict::End,
            _ if self.record.is_paused => Verdict::Hold(Hold::Paused),
            _ => wave_hold.map_or(Verdict::Go(step), Verdict::Hold),
        }
    }

    pub fn failures_max(&self) -> u64 {
        if self.record.is_rehearsal {
            u64::MAX
        } else {
            self.record.max_failures
        }
    }

    /// The first step that some group has not finished.
    pub fn step(&self) -> u32 {
        self.groups
            .iter()
            .map(|group| self.steps_of(group))
            .min()
            .unwrap_or(0)
    }

    /// The groups that have not finished that step.
    pub fn working_groups(&self) -> impl Iterator<Item = &GroupName> {
        let step = self.step();
        self.groups
            .iter()
            .filter(move |group| self.steps_of(group) == step)
    }

    fn steps_of(&self, group: &GroupName) -> u32 {
        self.current(group).map_or(0, |progress| progress.steps)
    }

    /// The progress of a group that takes part, unless the failed databases were released since.
    fn current(&self, group: &GroupName) -> Option<&Progress> {
        (self.progress.get(group))
            .filter(|it| it.attempt == self.record.attempt && self.groups.contains(group))
    }

    fn busy_groups(&self) -> Vec<GroupName> {
        let is_settled = |it: &Progress| it.revision == self.record.revision && !it.is_busy;
        let busy = self
            .groups
            .iter()
            .filter(|group| !self.current(group).is_some_and(is_settled));
        busy.cloned().collect()
    }

    pub fn waves(&self) -> Vec<RolloutCounts> {
        let of_wave = |index: usize| {
            let counts = self.progress.iter().filter_map(|(group, progress)| {
                let counts = *progress.waves.get(index)?;
                Some(match self.current(group) {
                    Some(_) => counts,
                    None if self.groups.contains(group) => RolloutCounts {
                        pending: counts.pending + counts.failed,
                        failed: 0,
                        ..counts
                    },
                    // Other groups count the databases of one that has left.
                    None => RolloutCounts {
                        migrated: if self.title.plan.rehearse {
                            0
                        } else {
                            counts.migrated
                        },
                        ..RolloutCounts::default()
                    },
                })
            });
            counts.sum()
        };
        (0..=self.title.plan.waves.len()).map(of_wave).collect()
    }

    /// The rollout as the API shows it. It counts as running until the index has its end.
    pub fn describe(&self) -> Rollout {
        let Board { record, title, .. } = self;
        let waves = self.waves();
        let current = || self.groups.iter().filter_map(|group| self.current(group));
        let (state, message) = match self.verdict() {
            _ if record.is_cancelled => (RolloutState::Cancelled, None),
            _ if record.ended_at_ms.is_some() => (RolloutState::Completed, None),
            Verdict::Hold(hold) => (hold.state(), self.explain(hold)),
            Verdict::Go(_) | Verdict::End => (RolloutState::Running, self.obstacle()),
        };
        Rollout {
            name: record.name.clone(),
            plan: RolloutPlan {
                max_failures: record.max_failures,
                rate: record.rate,
                ..title.plan.clone()
            },
            last_file: title.last_file.clone(),
            created_at_ms: record.created_at_ms,
            ended_at_ms: record.ended_at_ms,
            state,
            message,
            is_paused_by_request: record.is_paused,
            finished_waves: self.step().min(waves.len() as u32),
            busy_groups: if record.ended_at_ms.is_some() {
                Vec::new()
            } else {
                self.busy_groups()
            },
            total: waves.iter().copied().sum(),
            waves,
            findings: merge(current().flat_map(|progress| progress.findings.iter().cloned())),
            longest_lock: current()
                .filter_map(|progress| progress.longest_lock.clone())
                .max(),
        }
    }

    fn explain(&self, hold: Hold) -> Option<String> {
        let wave = |index: usize| format!("wave {} ({})", index + 1, self.title.plan.wave_title(index));
        Some(match hold {
            Hold::Cancelled | Hold::Paused => return None,
            Hold::Failures => format!(
                "more databases have failed than the limit of {}",
                self.record.max_failures
            ),
            Hold::EmptyWave(index) => format!("{} has no database", wave(index)),
            Hold::AfterWave(index) => format!("{} is finished", wave(index)),
        })
    }

    fn obstacle(&self) -> Option<String> {
        self.working_groups().find_map(|group| match self.current(group) {
            Some(progress) => progress.obstacle.clone(),
            None => Some(format!("waiting for group \"{group}\" to begin")),
        })
    }
}

/// Joins the groups of equal findings, and sorts them by kind and frequency.
pub(super) fn merge(all: impl Iterator<Item = FindingGroup>) -> Vec<FindingGroup> {
    let mut by_cause = BTreeMap::new();
    for more in all {
        let key = (more.finding.kind, more.finding.cause.clone());
        let Some(group): Option<&mut FindingGroup> = by_cause.get_mut(&key) else {
            by_cause.insert(key, more);
            continue;
        };
        group.databases += more.databases;
        group.finding.rows += more.finding.rows;
        group.examples.extend(more.examples);
        group.examples.sort();
        group.examples.truncate(EXAMPLES_MAX);
    }
    let mut groups = Vec::from_iter(by_cause.into_values());
    groups.sort_by_key(|group| (group.finding.kind, Reverse(group.databases)));
    groups.truncate(CAUSES_MAX);
    groups
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_api::admin::Wave;

    fn name(text: &str) -> GroupName {
        text.parse().expect("a name")
    }

    /// Two groups, a wave of canaries, and one migrated database for each group and wave.
    fn board(steps: [u32; 2]) -> Board {
        let groups = vec![name("a"), name("b")];
        let migrated = RolloutCounts {
            migrated: 1,
            ..RolloutCounts::default()
        };
        let progress = steps.map(|steps| Progress {
            steps,
            clean_among: Some(groups.clone()),
            waves: vec![migrated; 2],
            ..Progress::default()
        });
        Board {
            record: Record {
                name: "r".parse().expect("a name"),
                id: uuid::Uuid::nil(),
                digest: String::new(),
                created_at_ms: 0,
                ended_at_ms: None,
                first_end_ms: None,
                groups: groups.clone(),
                revision: 0,
                attempt: 0,
                is_rehearsal: false,
                is_paused: false,
                is_cancelled: false,
                approved_waves: 0,
                last_key: None,
                max_failures: 1,
                rate: None,
            },
            title: Title {
                plan: RolloutPlan {
                    waves: vec![Wave::Percent(10)],
                    ..RolloutPlan::default()
                },
                last_file: String::new(),
            },
            progress: groups.iter().cloned().zip(progress).collect(),
            groups,
        }
    }

    fn of<'a>(board: &'a mut Board, group: &str) -> &'a mut Progress {
        board.progress.get_mut(group).expect("a group")
    }

    #[test]
    fn a_rollout_ends_after_a_check_that_is_clean_in_all_groups() {
        let verdicts = [[1, 0], [2, 2], [3, 2], [3, 3]].map(|steps| board(steps).verdict());
        assert_eq!(
            verdicts,
            [Verdict::Go(0), Verdict::Go(2), Verdict::Go(2), Verdict::End]
        );
        let mut dirty = board([3, 3]);
        of(&mut dirty, "a").clean_among = None;
        assert_eq!(dirty.verdict(), Verdict::Go(3));
        let mut taken_over = board([3, 1]);
        taken_over.groups.pop();
        assert_eq!(taken_over.verdict(), Verdict::Go(3), "the heir looks again");
        let mut joined = board([3, 3]);
        joined.groups.push(name("c"));
        assert_eq!(joined.verdict(), Verdict::Go(0));
    }

    #[test]
    fn the_failures_of_all_groups_count_until_a_resume() {
        let mut board = board([1, 1]);
        of(&mut board, "a").waves[1].failed = 1;
        assert_eq!(board.verdict(), Verdict::Go(1));
        of(&mut board, "b").waves[0].failed = 1;
        assert_eq!(board.verdict(), Verdict::Hold(Hold::Failures));
        board.record.attempt += 1;
        assert_eq!(
            (board.verdict(), board.describe().total.pending),
            (Verdict::Go(0), 2)
        );
    }

    #[test]
    fn a_wave_holds_the_next_one_until_it_is_approved() {
        let mut paused = board([1, 1]);
        paused.title.plan.pause_between_waves = true;
        let mut empty = board([1, 1]);
        ["a", "b"]
            .iter()
            .for_each(|group| of(&mut empty, group).waves[0].migrated = 0);
        for (mut board, hold) in [(paused, Hold::AfterWave(0)), (empty, Hold::EmptyWave(0))] {
            assert_eq!(board.verdict(), Verdict::Hold(hold));
            board.record.approved_waves = 1;
            assert_eq!(board.verdict(), Verdict::Go(1));
        }
    }
}
