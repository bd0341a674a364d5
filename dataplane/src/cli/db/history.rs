//! `orion db restore`, `branch`, `undrop`, `verify` and `rebuild`.

use super::limits::LimitOptions;
use super::moves::patiently;
use super::tables::fields;
use crate::cli::output::{Format, size};
use anyhow::bail;
use k8s_openapi::jiff::{Span, SpanRelativeTo, Timestamp};
use orion_api::admin::{CreateDatabase, Database, Job, JobPhase, OperationId, RestoreSource, StartRestore};
use orion_api::client::{Client, Error};
use orion_api::{Code, DatabaseName, GroupName, Version};
use std::io::{IsTerminal, Write};
use std::time::Duration;

/// How long `orion db get` waits for the earliest restorable time, which needs the object store.
const HISTORY_WAIT: Duration = Duration::from_secs(3);

/// How often a job starts again after its leader has changed or its source has moved.
const RESTARTS_MAX: usize = 3;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Create a new database as another one was at an earlier time. The other one does not change.
    ///
    /// The new database has every write that was acknowledged before that time, and none that began later.
    /// `orion db get` shows the earliest time that can be restored.
    Restore {
        /// The name of the database to restore. It may have been dropped.
        name: DatabaseName,
        /// The name of the new database.
        new: DatabaseName,
        /// The time: RFC 3339 (2027-01-31T09:30:00Z), Unix time (1801387800) or relative to now (-10m, -1d).
        #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
        at: u64,
        #[command(flatten)]
        placement: NewDatabase,
    },
    /// Create a new database as a copy of another one. The two are independent from then on.
    Branch {
        /// The name of the database to copy.
        name: DatabaseName,
        /// The name of the new database.
        new: DatabaseName,
        /// Copy the state at an earlier time, written as for `restore` [default: now].
        #[arg(long, value_name = "TIME", value_parser = parse_time, allow_hyphen_values = true)]
        at: Option<u64>,
        #[command(flatten)]
        placement: NewDatabase,
    },
    /// Bring back a dropped database within its retention period, with its limits, policies and token keys.
    ///
    /// The database gets a new id.
    Undrop {
        /// The name that the database had.
        name: DatabaseName,
        /// The name to give it, if its own is taken.
        #[arg(long = "as", value_name = "NAME")]
        new: Option<DatabaseName>,
        #[command(flatten)]
        placement: NewDatabase,
    },
    /// Read every page of a database from the object store, and run SQLite's integrity check.
    Verify {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Repair a database that has a damaged object, from an older sound checkpoint and the log archive.
    ///
    /// No write is lost, and the database keeps serving what it can meanwhile.
    Rebuild {
        /// The name of the database.
        name: DatabaseName,
    },
}

/// Where a new database goes, and its limits.
#[derive(Debug, clap::Args)]
pub(super) struct NewDatabase {
    /// The group of the new database [default: the group of its source].
    #[arg(long)]
    group: Option<GroupName>,
    /// A key that makes the command safe to repeat: the same key never creates a second database.
    #[arg(long)]
    idempotency_key: Option<String>,
    #[command(flatten)]
    limits: LimitOptions,
}

/// A database as `orion db get` shows it.
#[derive(serde::Serialize)]
pub(super) struct Described {
    #[serde(flatten)]
    database: Database,
    #[serde(skip_serializing_if = "Option::is_none")]
    earliest_restorable_time: Option<String>,
}

/// Gets a database, with its earliest restorable time if the server can tell that promptly.
pub(super) async fn describe(client: &Client, name: &DatabaseName) -> Result<Described, Error> {
    let database = client.get_database(name).await?;
    let history = client
        .clone()
        .within(HISTORY_WAIT)
        .history(name, Duration::ZERO)
        .await;
    let history = history.ok().filter(|it| it.database_id == database.id);
    Ok(Described {
        database,
        earliest_restorable_time: history
            .and_then(|it| timestamp(it.earliest_ms?))
            .map(|at| at.to_string()),
    })
}

fn timestamp(at_ms: u64) -> Option<Timestamp> {
    Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()
}

fn parse_time(text: &str) -> Result<u64, String> {
    time_from(text, Timestamp::now())
}

/// Parses an absolute time, or one relative to `now`, as Unix milliseconds.
fn time_from(text: &str, now: Timestamp) -> Result<u64, String> {
    let text = text.trim();
    let relative = || {
        let span = text.parse::<Span>().ok().filter(|span| span.is_negative())?;
        now.checked_add(span.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?)
            .ok()
    };
    let at = unix_time(text).or_else(|| zoned_time(text)).or_else(relative);
    at.and_then(|at| u64::try_from(at.as_millisecond()).ok()).ok_or_else(|| {
        "write a time with its time zone, such as 2027-01-31T09:30:00Z, a Unix time of 10 or 13 digits, or a time before now, such as -10m".to_owned()
    })
}

/// Reads Unix time in seconds or milliseconds. Any other number of digits may be a date such as 20270131.
fn unix_time(text: &str) -> Option<Timestamp> {
    let text = text.strip_prefix('@').unwrap_or(text);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    if !whole
        .bytes()
        .chain(fraction.bytes())
        .all(|byte| byte.is_ascii_digit())
    {
        return None;
    }
    match whole.len() {
        10 => timestamp(format!("{whole}{fraction:0<3.3}").parse().ok()?),
        13 => timestamp(whole.parse().ok()?),
        _ => None,
    }
}

/// Reads a time with an offset or in UTC, as logs, Git, HTTP and `date -u` write it. Other names of time
/// zones are ambiguous.
fn zoned_time(text: &str) -> Option<Timestamp> {
    let text = text.replace("+0000 UTC", "UTC");
    let words = text.split(' ').map(|word| {
        if matches!(word, "UTC" | "GMT") {
            "+0000"
        } else {
            word
        }
    });
    let text = Vec::from_iter(words).join(" ");
    let iso = text.replace(" +", "+").replace(" -", "-").parse().ok();
    let formats = ["%a, %d %b %Y %H:%M:%S %z", "%a %b %e %H:%M:%S %z %Y"];
    iso.or_else(|| {
        formats
            .iter()
            .find_map(|format| Timestamp::strptime(format, &text).ok())
    })
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (source, new, time_ms, placement) = match command {
        Command::Restore {
            name,
            new,
            at,
            placement,
        } => (RestoreSource::Name(name.clone()), new, Some(*at), placement),
        Command::Branch {
            name,
            new,
            at,
            placement,
        } => (RestoreSource::Name(name.clone()), new, *at, placement),
        Command::Undrop { name, new, placement } => (
            RestoreSource::Dropped(name.clone()),
            new.as_ref().unwrap_or(name),
            None,
            placement,
        ),
        Command::Verify { name } => return verify(client, name, format, out).await,
        Command::Rebuild { name } => {
            let id = OperationId::new_v4();
            let job = match run(|| client.rebuild(name, id)).await {
                Err(error) if code_of(&error) == Some(Code::Corrupt) => bail!(
                    "{error}\nhelp: restore the damaged object from the bucket's versions, or import an export"
                ),
                ran => ran?,
            };
            match job.version.filter(|version| *version > Version(0)) {
                Some(_) => eprintln!("Database \"{name}\" was rebuilt, and no write was lost."),
                None => eprintln!("Database \"{name}\" has no pages in the object store yet."),
            }
            return format.print(&client.get_database(name).await?, fields, out);
        }
    };
    let key = placement.idempotency_key.clone();
    let request = StartRestore {
        database: CreateDatabase {
            region: None,
            name: new.clone(),
            idempotency_key: Some(key.unwrap_or_else(|| OperationId::new_v4().to_string())),
            limits: (&placement.limits).into(),
            group: placement.group.clone(),
        },
        source,
        time_ms,
        version: None,
    };
    let job = match run(|| client.restore(&request)).await {
        Ok(job) => job,
        Err(error) => match (code_of(&error), command) {
            (Some(Code::DatabaseExists), Command::Undrop { .. }) => {
                bail!("{error}\nhelp: give the dropped database another name with --as")
            }
            (Some(Code::DatabaseNotFound), _) => {
                bail!(
                    "{error}\nhelp: `orion db list --include-deleted` lists the databases that this server knows"
                )
            }
            _ => return Err(error),
        },
    };
    if job.version.is_none() {
        eprintln!("Database \"{new}\" exists already, from an earlier request with the same key.");
    } else if job.total_bytes == 0 {
        eprintln!("The source was empty in that state, so database \"{new}\" is empty.");
    } else if let Some(version) = job.version {
        eprintln!("Database \"{new}\" is a copy of version {version} of its source.");
    }
    format.print(&patiently(|| client.get_database(new)).await?, fields, out)
}

/// A job has ended with an error.
#[derive(Debug, thiserror::Error)]
#[error("{message} ({code})")]
struct JobFailed {
    message: String,
    code: String,
}

/// The code of a failed request or job.
fn code_of(error: &anyhow::Error) -> Option<Code> {
    match error.downcast_ref::<JobFailed>() {
        Some(failed) => Code::from_name(&failed.code),
        None => error.downcast_ref::<Error>()?.code(),
    }
}

async fn verify(
    client: &Client,
    name: &DatabaseName,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let id = OperationId::new_v4();
    let job = run(|| client.verify(name, id)).await?;
    let report = serde_json::json!({
        "database": name,
        "version": job.version,
        "size_bytes": job.total_bytes,
        "sound": job.findings.is_empty(),
        "findings": job.findings,
    });
    format.print(&report, fields, out)?;
    if !job.findings.is_empty() {
        bail!("database \"{name}\" is damaged\nhelp: if an object is damaged, run `orion db rebuild {name}`");
    }
    Ok(())
}

/// Polls a job until it has completed, and shows its progress on a terminal.
async fn run<F: Future<Output = Result<Job, Error>>>(poll: impl Fn() -> F) -> anyhow::Result<Job> {
    let (is_terminal, mut restarts) = (std::io::stderr().is_terminal(), 0);
    loop {
        let job = patiently(&poll).await;
        if is_terminal {
            // This clears the line of the last progress.
            eprint!("\r\x1b[K");
        }
        let job = job?;
        let (phase, done) = (job.phase.as_str(), size(job.done_bytes));
        match (job.phase, &job.error) {
            (JobPhase::Completed, _) => return Ok(job),
            (_, Some(error)) => {
                let code = Code::from_name(&error.code);
                let may_pass = matches!(code, Some(Code::NotLeader | Code::Fenced | Code::CommitUnknown));
                restarts += 1;
                if !may_pass || restarts > RESTARTS_MAX {
                    bail!(JobFailed {
                        message: error.message.clone(),
                        code: error.code.to_string(),
                    });
                }
            }
            _ if !is_terminal => {}
            (JobPhase::Reading | JobPhase::Storing, _) => {
                eprint!("{phase}: {done} of {}", size(job.total_bytes))
            }
            (JobPhase::Replaying, _) => eprint!("{phase}: {done} of the log archive"),
            _ => eprint!("{phase}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_are_absolute_with_a_zone_or_before_now() {
        let now: Timestamp = "2027-01-31T12:00:00Z".parse().unwrap();
        let before = |text| time_from(text, now).map(|at_ms| (now.as_millisecond() - at_ms as i64) / 1000);
        assert_eq!(before("2027-01-31T11:59:00Z"), Ok(60));
        assert_eq!(before("2027-01-31 13:00:00+02:00"), Ok(3600));
        assert_eq!(before("-10m"), Ok(600));
        assert_eq!(before("-2h30m"), Ok(9000));
        assert_eq!(before("-1d"), Ok(86_400));
        assert_eq!(before("45s ago"), Ok(45));
        for spelling in [
            "1801396740",
            "@1801396740.000001",
            "1801396740000",
            "2027-01-31 11:59:00 UTC",
            "2027-01-31 11:59:00 +0000 UTC",
            "2027-01-31 06:59:00 -0500",
            "Sun, 31 Jan 2027 11:59:00 GMT",
            "Sun Jan 31 11:59:00 UTC 2027",
        ] {
            assert_eq!(before(spelling), Ok(60), "{spelling}");
        }
        for unclear in [
            "20270131",
            "20270131115900",
            "2027-01-31 11:59:00 CST",
            "10m",
            "2027-01-31T11:59:00",
            "2027-01-31",
            "-1mo",
            "1969-01-01T00:00:00Z",
            "",
        ] {
            assert!(before(unclear).unwrap_err().contains("time zone"), "{unclear}");
        }
    }
}
