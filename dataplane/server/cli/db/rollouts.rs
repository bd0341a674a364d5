//! `orion rollout`: watches and steers rollouts and rehearsals.

use super::migrate::progress::Progress;
use super::moves::patiently;
use crate::cli::output::{Format, Rows};
use anyhow::{bail, ensure};
use orion_api::admin::{
    ChangeRollout, FindingGroup, FindingKind, Rollout, RolloutAction, RolloutCounts, RolloutEntry,
    RolloutState,
};
use orion_api::client::Client;
use orion_api::{Moment, RolloutName};
use std::io::Write;
use std::time::{Duration, Instant};

const POLL_MIN: Duration = Duration::from_millis(50);
const POLL_MAX: Duration = Duration::from_secs(2);

/// How long a command waits for the groups to finish the migrations in progress.
const SETTLE: Duration = Duration::from_secs(30);

#[derive(Debug, clap::Subcommand)]
pub(in crate::cli) enum Command {
    /// List the rollouts and rehearsals, the newest first.
    List,
    /// Show a rollout's waves, and its failures by cause.
    #[command(visible_alias = "show")]
    Get(Named),
    /// Show the progress until the rollout ends, stops or pauses.
    ///
    /// The exit status is 1 if it has stopped or was cancelled, or if it has failures or losses.
    Watch(Named),
    /// Start no further database, and wait for those in progress.
    Pause(Named),
    /// Go on after a pause or a stop. After a stop, and after an end with failures, the failed databases are
    /// tried again.
    Resume {
        #[command(flatten)]
        rollout: Named,
        /// From now on, stop when more databases than this have failed.
        #[arg(long, value_name = "COUNT")]
        max_failures: Option<u64>,
        /// From now on, start at most this many databases a second. 0 removes the limit.
        #[arg(long, value_name = "COUNT")]
        rate: Option<u32>,
        /// Return at once, and do not watch the rollout.
        #[arg(long)]
        detach: bool,
    },
    /// End a rollout for good. The migrations that it has applied stay.
    Cancel(Named),
    /// List each database with its outcome, and the version that it had before its migration.
    Report {
        #[command(flatten)]
        rollout: Named,
        /// List only the databases that have a failure or a loss.
        #[arg(long)]
        findings: bool,
    },
}

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Named {
    /// The name of the rollout or the rehearsal.
    name: RolloutName,
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let change = |action| ChangeRollout {
        action: Some(action),
        ..ChangeRollout::default()
    };
    let (name, action) = match command {
        Command::List => return format.print(&client.list_rollouts().await?.rollouts, |all| list(all), out),
        Command::Get(Named { name }) => return show(&client.get_rollout(name).await?, format, out),
        Command::Watch(Named { name }) => {
            client.get_rollout(name).await?;
            return watch(client, name, false, format, out).await;
        }
        Command::Report { rollout, findings } => {
            let mut entries = client.rollout_report(&rollout.name).await?;
            entries.retain(|entry| !findings || !entry.findings.is_empty());
            return format.print(&entries, |entries| report(entries), out);
        }
        &Command::Resume {
            ref rollout,
            max_failures,
            rate,
            detach,
        } => {
            let change = ChangeRollout {
                max_failures,
                rate,
                ..change(RolloutAction::Resume)
            };
            let resumed = client.change_rollout(&rollout.name, &change).await?;
            return match detach {
                true => show(&resumed, format, out),
                false => watch(client, &rollout.name, false, format, out).await,
            };
        }
        Command::Pause(Named { name }) => (name, RolloutAction::Pause),
        Command::Cancel(Named { name }) => (name, RolloutAction::Cancel),
    };
    client.change_rollout(name, &change(action)).await?;
    show(&follow(client, name).await?, format, out)
}

/// Shows the progress until the rollout no longer runs, and its groups have finished the migrations in
/// progress.
async fn follow(client: &Client, name: &RolloutName) -> anyhow::Result<Rollout> {
    let (mut progress, began) = (Progress::new(0), Instant::now());
    let (mut ran_at, mut message) = (began, None);
    loop {
        let rollout = patiently(|| client.get_rollout(name)).await?;
        progress.set(rollout.total.done(), rollout.total.selected() as usize);
        if rollout.state == RolloutState::Running {
            ran_at = Instant::now();
            if rollout.message != message && began.elapsed() > POLL_MAX {
                message = rollout.message;
                message.iter().for_each(|message| progress.note(message));
            }
        } else if rollout.busy_groups.is_empty() || ran_at.elapsed() > SETTLE {
            return Ok(rollout);
        }
        tokio::time::sleep((began.elapsed() / 10).clamp(POLL_MIN, POLL_MAX)).await;
    }
}

/// Follows a rollout, prints it, and fails unless all is well.
pub(super) async fn watch(
    client: &Client,
    name: &RolloutName,
    allows_loss: bool,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let rollout = follow(client, name).await?;
    // A failure comes first, because a closed pipe counts as success.
    let printed = show(&rollout, format, out);
    let (why, failed) = (
        rollout.message.as_deref().unwrap_or_default(),
        rollout.total.failed,
    );
    let report = format!("help: `orion rollout report {name} --findings` lists the databases");
    match rollout.state {
        RolloutState::Cancelled => bail!("{name} was cancelled"),
        RolloutState::Stopped if failed == 0 => {
            bail!(
                "{name} has stopped, because {why}\nhelp: cancel it and correct the wave, or continue without that wave with `orion rollout resume {name}`"
            )
        }
        RolloutState::Stopped => bail!(
            "{name} has stopped, because {why}\n{report}\n\
             help: repair them or raise --max-failures, and continue with `orion rollout resume {name}`\n\
             help: if a file is wrong, run `orion rollout cancel {name}`, correct the file, and start another rollout"
        ),
        RolloutState::Paused => {
            eprintln!("Continue with `orion rollout resume {name}`.");
            return printed;
        }
        _ => {}
    }
    // A mistyped condition must not pass for a finished migration.
    ensure!(
        rollout.total.selected() > 0,
        "no database meets these conditions\nhelp: `orion db list` lists the databases"
    );
    let verb = if rollout.plan.rehearse {
        "would fail"
    } else {
        "failed"
    };
    ensure!(
        failed == 0,
        "{failed} of {} databases {verb}\n{report}",
        rollout.total.selected()
    );
    let has = |is_loss: bool| {
        rollout
            .findings
            .iter()
            .any(|group| group.finding.kind.is_loss() == is_loss)
    };
    ensure!(!has(false), "the migrations would violate foreign keys\n{report}");
    ensure!(
        allows_loss || !has(true),
        "the migrations would lose data\n{report}\nhelp: if that is intended, rehearse with --allow-data-loss"
    );
    printed
}

pub(super) fn show(rollout: &Rollout, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    if format != Format::Table {
        return format.print(rollout, |_| Rows::new(&[]), out);
    }
    let Rollout {
        name,
        last_file,
        plan,
        ..
    } = rollout;
    let why = rollout
        .message
        .as_ref()
        .map(|why| format!(": {why}"))
        .unwrap_or_default();
    writeln!(out, "{name} ({last_file}) is {}{why}.", rollout.state.as_str())?;
    if rollout.state != RolloutState::Running && !rollout.busy_groups.is_empty() {
        let groups = Vec::from_iter(rollout.busy_groups.iter().map(|group| group.as_str()));
        writeln!(out, "These groups may still be at work: {}.", groups.join(", "))?;
    }
    writeln!(out)?;
    waves(rollout).print(out)?;
    for group in &rollout.findings {
        writeln!(out, "\n{}", finding(group))?;
    }
    if let Some(lock) = &rollout.longest_lock {
        let time = Duration::from_micros(lock.time_us);
        writeln!(
            out,
            "\nThe longest time under a write lock was {time:.1?}, in {}.",
            lock.database
        )?;
    }
    if plan.rehearse {
        writeln!(out, "This is a rehearsal, which changes no database.")?;
    }
    Ok(())
}

fn waves(rollout: &Rollout) -> Rows {
    let migrated = if rollout.plan.rehearse {
        "MIGRATABLE"
    } else {
        "MIGRATED"
    };
    let columns = [
        "WAVE",
        "DATABASES",
        migrated,
        "UP TO DATE",
        "FAILED",
        "PENDING",
        "SKIPPED",
    ];
    let columns = &columns[..columns.len() - usize::from(rollout.plan.sample.is_none())];
    let mut rows = Rows::new(columns);
    for (index, counts) in rollout.waves.iter().enumerate() {
        let RolloutCounts {
            pending,
            migrated,
            up_to_date,
            failed,
            skipped,
        } = *counts;
        let numbers =
            [counts.selected(), migrated, up_to_date, failed, pending, skipped].map(|it| it.to_string());
        rows.add(
            [rollout.plan.wave_title(index)]
                .into_iter()
                .chain(numbers)
                .take(columns.len())
                .collect(),
        );
    }
    rows
}

fn finding(
    FindingGroup {
        finding,
        databases,
        examples,
    }: &FindingGroup,
) -> String {
    let title = match finding.kind {
        FindingKind::Failure => "Failure",
        FindingKind::ForeignKey => "Violation",
        _ => "Loss",
    };
    let rows = match finding.rows {
        0 => String::new(),
        1 => " (1 row)".to_owned(),
        rows => format!(" ({rows} rows)"),
    };
    format!(
        "{title}: {}{rows}\n  in {}",
        finding.cause,
        some_of(examples, *databases)
    )
}

/// `a, b and 7 more`.
pub(super) fn some_of(names: &[orion_api::DatabaseName], total: u64) -> String {
    let listed = Vec::from_iter(names.iter().map(|name| name.as_str())).join(", ");
    match total.saturating_sub(names.len() as u64) {
        0 => listed,
        more => format!("{listed} and {more} more"),
    }
}

pub(super) fn list(all: &[Rollout]) -> Rows {
    let mut rows = Rows::new(&[
        "ROLLOUT",
        "KIND",
        "STATE",
        "LAST FILE",
        "DONE",
        "FAILED",
        "STARTED",
    ]);
    for rollout in all {
        rows.add(vec![
            rollout.name.to_string(),
            if rollout.plan.rehearse {
                "rehearsal"
            } else {
                "rollout"
            }
            .to_owned(),
            rollout.state.as_str().to_owned(),
            rollout.last_file.clone(),
            format!("{} of {}", rollout.total.done(), rollout.total.selected()),
            rollout.total.failed.to_string(),
            Moment::TimeMs(rollout.created_at_ms / 1000 * 1000).to_string(),
        ]);
    }
    rows
}

fn report(entries: &[RolloutEntry]) -> Rows {
    let mut rows = Rows::new(&["DATABASE", "WAVE", "OUTCOME", "BEFORE", "FINDINGS"]);
    for entry in entries {
        rows.add(vec![
            entry.database.to_string(),
            entry.wave.to_string(),
            entry.outcome.as_str().to_owned(),
            entry
                .version_before
                .map_or_else(|| "-".to_owned(), |version| format!("v{version}")),
            Vec::from_iter(entry.findings.iter().map(|finding| finding.cause.as_str())).join("; "),
        ]);
    }
    rows
}
