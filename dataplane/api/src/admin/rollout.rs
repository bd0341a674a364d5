//! Rollouts, which apply migrations to many databases in waves, and rehearsals, which only try them.

use super::Selector;
use crate::{DatabaseId, DatabaseName, GroupName, RolloutName, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

/// The format level that a server's home group needs for rollouts and rehearsals.
pub const ROLLOUT_FORMAT: u32 = 7;

const WAVES_MAX: usize = 16;
const CONCURRENCY_MAX: u16 = 256;

/// Body of `PUT /rollouts/{name}`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default, expecting = "an object with files and a plan")]
pub struct StartRollout {
    /// The migrations, by their paths in their folder.
    pub files: BTreeMap<String, String>,
    /// Those files that are not UTF-8, in base64.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub binary_files: BTreeMap<String, String>,
    /// Which databases get them, and how.
    pub plan: RolloutPlan,
}

/// The databases and the pace of a rollout.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default, expecting = "a plan, which is an object")]
pub struct RolloutPlan {
    /// The databases. The default is all of the server or the fleet.
    pub select: DatabaseSelection,
    /// Runs the migrations on temporary branches, and changes no database.
    pub rehearse: bool,
    /// Rehearses about this many databases, including the largest, and also one of each other schema.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sample: Option<u32>,
    /// The canaries. All other databases form one more wave after these.
    pub waves: Vec<Wave>,
    /// Pauses after each wave, until the rollout is resumed.
    pub pause_between_waves: bool,
    /// The rollout stops when more databases than this have failed. A rehearsal never stops.
    pub max_failures: u64,
    /// The most databases that start in a second, in all groups together.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// How many databases each group migrates at a time. Default: 8.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub concurrency: Option<u16>,
}

/// The conditions that a database must all meet.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields, default, expecting = "a selection, which is an object")]
pub struct DatabaseSelection {
    /// It has this name.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<DatabaseName>,
    /// Its name starts with this text.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Its labels meet these conditions, such as `plan=pro,region!=eu,beta`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub labels: Option<String>,
    /// It is in this group.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub group: Option<GroupName>,
    /// It has none of these names.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub exclude: Vec<DatabaseName>,
}

/// Some of the selected databases. A database belongs to the first wave that has it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum Wave {
    /// Those whose labels meet these conditions.
    Labels(String),
    /// This share of each group's databases, rounded up. It includes the shares of earlier waves.
    Percent(u8),
}

impl std::fmt::Display for Wave {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Wave::Labels(labels) => f.write_str(labels),
            Wave::Percent(percent) => write!(f, "{percent}%"),
        }
    }
}

impl std::str::FromStr for Wave {
    type Err = String;

    fn from_str(text: &str) -> Result<Wave, String> {
        let wave = match text.strip_suffix('%').filter(|_| !text.contains('=')) {
            Some(number) => Wave::Percent(number.parse().unwrap_or(0)),
            None => Wave::Labels(text.to_owned()),
        };
        wave.check().map(|()| wave)
    }
}

impl Wave {
    fn check(&self) -> Result<(), String> {
        match self {
            Wave::Labels(labels) => labels.parse::<Selector>().map(drop),
            Wave::Percent(1..=99) => Ok(()),
            Wave::Percent(_) => Err("a wave's share must be a whole number from 1% to 99%".to_owned()),
        }
    }
}

impl RolloutPlan {
    /// Returns why the plan cannot be followed.
    pub fn check(&self) -> Result<(), String> {
        if let Some(labels) = &self.select.labels {
            labels
                .parse::<Selector>()
                .map_err(|why| format!("labels: {why}"))?;
        }
        self.waves.iter().try_for_each(Wave::check)?;
        let shares = self.waves.iter().filter_map(|wave| match wave {
            Wave::Percent(percent) => Some(percent),
            Wave::Labels(_) => None,
        });
        let is_concurrency = |count| (1..=CONCURRENCY_MAX).contains(&count);
        Err(match self {
            _ if self.waves.len() > WAVES_MAX => {
                format!("a rollout has at most {WAVES_MAX} waves of canaries")
            }
            _ if !shares.is_sorted_by(|a, b| a < b) => {
                "the shares of the waves must rise, because each includes the earlier ones".to_owned()
            }
            _ if self.rehearse && !self.waves.is_empty() => "a rehearsal has no waves".to_owned(),
            _ if !self.rehearse && self.sample.is_some() => "only a rehearsal takes a sample".to_owned(),
            _ if self.pause_between_waves && self.waves.is_empty() => {
                "a rollout cannot pause between waves if it has only one".to_owned()
            }
            _ if [self.rate, self.sample].contains(&Some(0)) => {
                "a rate or a sample must be at least 1".to_owned()
            }
            _ if !self.concurrency.is_none_or(is_concurrency) => {
                format!("the concurrency must be from 1 to {CONCURRENCY_MAX}")
            }
            _ => return Ok(()),
        })
    }

    /// Describes the wave with this index.
    pub fn wave_title(&self, index: usize) -> String {
        match self.waves.get(index) {
            Some(wave) => wave.to_string(),
            None if index == 0 => "all".to_owned(),
            None => "the rest".to_owned(),
        }
    }
}

/// Body of `PATCH /rollouts/{name}`. Omitted fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(
    deny_unknown_fields,
    default,
    expecting = "an object with an action, max_failures or a rate"
)]
pub struct ChangeRollout {
    /// What to do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub action: Option<RolloutAction>,
    /// A new limit on failures.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_failures: Option<u64>,
    /// A new limit on the rate. Zero removes the limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// A request with the same key as the last one that had a key changes nothing. At most 128 bytes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idempotency_key: Option<String>,
}

/// A change to the state of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RolloutAction {
    /// Starts no further database.
    Pause,
    /// Ends a pause. A rollout that is stopped, or completed with failures, tries its failed databases again.
    Resume,
    /// Ends the rollout for good. Applied migrations stay.
    Cancel,
}

/// A rollout or a rehearsal, with its progress.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Rollout {
    /// Its name.
    #[schema(value_type = String)]
    pub name: RolloutName,
    /// Its plan, with the limits that are in force.
    pub plan: RolloutPlan,
    /// The last of its migrations.
    pub last_file: String,
    /// When it was started, as Unix time in milliseconds.
    pub created_at_ms: u64,
    /// When it ended, as Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended_at_ms: Option<u64>,
    /// Its state.
    pub state: RolloutState,
    /// Why it is in that state, or what it waits for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub message: Option<String>,
    /// Whether a request has paused it.
    pub is_paused_by_request: bool,
    /// How many waves are finished.
    pub finished_waves: u32,
    /// The groups that have migrations in progress, or have yet to act on the last change.
    #[schema(value_type = Vec<String>)]
    pub busy_groups: Vec<GroupName>,
    /// The databases of each wave.
    pub waves: Vec<RolloutCounts>,
    /// The databases of all waves.
    pub total: RolloutCounts,
    /// Failures and losses by cause, the most frequent first. There are at most 100.
    pub findings: Vec<FindingGroup>,
    /// For a rehearsal, the longest time that a migration has held the write lock.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_lock: Option<LongestLock>,
}

/// The state of a rollout.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum RolloutState {
    /// It is migrating databases.
    Running,
    /// It waits for a resume, after a request or a wave.
    Paused,
    /// It has too many failures, or a wave of canaries has no database.
    Stopped,
    /// It has tried every database. Some may have failed.
    Completed,
    /// It was cancelled.
    Cancelled,
}

impl RolloutState {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            RolloutState::Running => "running",
            RolloutState::Paused => "paused",
            RolloutState::Stopped => "stopped",
            RolloutState::Completed => "completed",
            RolloutState::Cancelled => "cancelled",
        }
    }
}

/// Numbers of databases by their [`RolloutOutcome`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RolloutCounts {
    /// They are still to be tried.
    pub pending: u64,
    /// They were migrated, or in a rehearsal would be.
    pub migrated: u64,
    /// They had all files already.
    pub up_to_date: u64,
    /// They have failed.
    pub failed: u64,
    /// They are not in the sample.
    pub skipped: u64,
}

impl RolloutCounts {
    /// The number of all databases.
    pub fn selected(&self) -> u64 {
        self.pending + self.done()
    }

    /// The number of those that have an outcome.
    pub fn done(&self) -> u64 {
        self.migrated + self.up_to_date + self.failed + self.skipped
    }

    /// The count of one outcome.
    pub fn of(&mut self, outcome: RolloutOutcome) -> &mut u64 {
        match outcome {
            RolloutOutcome::Migrated => &mut self.migrated,
            RolloutOutcome::UpToDate => &mut self.up_to_date,
            RolloutOutcome::Failed => &mut self.failed,
            RolloutOutcome::Skipped => &mut self.skipped,
        }
    }
}

impl std::iter::Sum for RolloutCounts {
    fn sum<I: Iterator<Item = RolloutCounts>>(all: I) -> RolloutCounts {
        all.fold(RolloutCounts::default(), |sum, more| RolloutCounts {
            pending: sum.pending + more.pending,
            migrated: sum.migrated + more.migrated,
            up_to_date: sum.up_to_date + more.up_to_date,
            failed: sum.failed + more.failed,
            skipped: sum.skipped + more.skipped,
        })
    }
}

/// What a rollout has done with one database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum RolloutOutcome {
    /// It was migrated, or in a rehearsal would be.
    Migrated,
    /// It had all files already.
    UpToDate,
    /// A file has failed. The files before that one are applied, except in a rehearsal.
    Failed,
    /// It is not in the sample.
    Skipped,
}

impl RolloutOutcome {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            RolloutOutcome::Migrated => "migrated",
            RolloutOutcome::UpToDate => "up_to_date",
            RolloutOutcome::Failed => "failed",
            RolloutOutcome::Skipped => "skipped",
        }
    }
}

/// A failure or a loss in one database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Finding {
    /// Its kind.
    pub kind: FindingKind,
    /// What has happened. The text is the same for all databases with that cause.
    pub cause: String,
    /// The number of rows that it concerns. It is zero for a failure.
    pub rows: u64,
}

/// The kinds of [`Finding`]. Only a rehearsal finds other kinds than `failure`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum FindingKind {
    /// A migration has failed.
    Failure,
    /// More rows than before violate a foreign key.
    ForeignKey,
    /// A table has fewer rows than before, or is gone.
    LostRows,
    /// A column is gone.
    LostColumn,
    /// A column is NULL in more rows than before.
    LostValues,
}

impl FindingKind {
    /// Whether a migration may do this on purpose.
    pub fn is_loss(self) -> bool {
        !matches!(self, FindingKind::Failure | FindingKind::ForeignKey)
    }
}

/// The databases that have the same [`Finding`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FindingGroup {
    /// The finding, with the rows of all these databases.
    #[serde(flatten)]
    pub finding: Finding,
    /// The number of databases.
    pub databases: u64,
    /// The first ten of them by name. The report has all.
    #[schema(value_type = Vec<String>)]
    pub examples: Vec<DatabaseName>,
}

/// The longest time under a write lock.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, ToSchema)]
pub struct LongestLock {
    /// The time in microseconds, without that of the commit's replication.
    pub time_us: u64,
    /// The database.
    #[schema(value_type = String)]
    pub database: DatabaseName,
}

/// Response of `GET /rollouts`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RolloutList {
    /// The rollouts and rehearsals, the newest first.
    pub rollouts: Vec<Rollout>,
}

/// Query of `GET /rollouts/{name}/report`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct GetRolloutReport {
    /// The `next` value of the previous page.
    #[serde(default)]
    pub after: Option<String>,
}

/// One page of a rollout's report.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RolloutReport {
    /// The entries, in no order. A database that was tried again or has moved can have several.
    pub entries: Vec<RolloutEntry>,
    /// The value to pass as `after` for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
}

/// The result of trying one database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RolloutEntry {
    /// Its name.
    #[schema(value_type = String)]
    pub database: DatabaseName,
    /// Its id.
    #[schema(value_type = String, format = "uuid")]
    pub id: DatabaseId,
    /// When it was tried, as Unix time in milliseconds.
    pub at_ms: u64,
    /// Its wave, from 1.
    pub wave: u32,
    /// The outcome.
    pub outcome: RolloutOutcome,
    /// The version from just before the rollout changed it. A restore to that version undoes the migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<u64>)]
    pub version_before: Option<Version>,
    /// For a rehearsal, the longest time under the write lock, in microseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_time_us: Option<u64>,
    /// Its failure and its losses.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<Finding>,
}
