//! `orion db restore`, `branch`, `reset`, `detach`, `undrop`, `verify` and `rebuild`.

use super::drop::namesakes;
use super::limits::LimitOptions;
use super::moves::patiently;
use super::tables::fields;
use crate::cli::output::{Format, size};
use anyhow::bail;
use orion_api::admin::{
    CreateDatabase, Database, DatabaseState, Durability, Job, JobPhase, Limits, ListDatabases, OperationId,
    RestoreInPlace, RestoreSource, StartRestore,
};
use orion_api::client::{Client, Error};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, Moment, Version};
use std::io::{IsTerminal, Write};
use std::time::Duration;

/// How long `orion db get` waits for the earliest restorable time, which needs the object store.
const HISTORY_WAIT: Duration = Duration::from_secs(3);

/// How often a job starts again after its leader has changed or its source has moved.
const RESTARTS_MAX: usize = 3;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Restore a database to an earlier time: as a new database, in place, or only one of its tables.
    ///
    /// The result has every write that was acknowledged before that time, and none that began later.
    /// `orion db get` shows the earliest time that can be restored.
    #[command(group(clap::ArgGroup::new("target").required(true).args(["new", "in_place", "table"])))]
    Restore {
        /// The name of the database to restore. For a new database, it may have been dropped.
        name: DatabaseName,
        /// The name of the new database. The other one does not change.
        new: Option<DatabaseName>,
        /// The time: RFC 3339 (2027-01-31T09:30:00Z), Unix time (1801387800) or relative to now (-10m, -1d).
        /// A version (v12) works too.
        #[arg(long, value_name = "TIME", value_parser = Moment::parse_relative, allow_hyphen_values = true)]
        at: Moment,
        /// Replace the database's content. It keeps its URL, tokens and settings, and the restore can be
        /// undone.
        #[arg(long)]
        in_place: bool,
        /// Restore only this table, with its indexes and triggers. It replaces the present table of that
        /// name.
        #[arg(long)]
        table: Option<String>,
        /// Restore the table under this name, and replace nothing.
        #[arg(long = "as", value_name = "TABLE", requires = "table", conflicts_with_all = ["new", "in_place"])]
        new_table: Option<String>,
        #[command(flatten)]
        placement: NewDatabase,
    },
    /// Create a new database with the content of another one. Writes to either do not affect the other.
    ///
    /// The two share their objects in the object store, so the time does not depend on the size.
    Branch {
        /// The name of the parent.
        name: DatabaseName,
        /// The name of the new database.
        new: DatabaseName,
        /// Take the state at an earlier time, written as for `restore` [default: now].
        #[arg(long, value_name = "TIME", value_parser = Moment::parse_relative, allow_hyphen_values = true)]
        at: Option<Moment>,
        /// Take the schema, the history of its migrations and the procedures, but no rows.
        #[arg(long)]
        schema_only: bool,
        #[command(flatten)]
        placement: NewDatabase,
    },
    /// Replace the content of a branch with that of its parent. It keeps its URL, tokens and settings.
    ///
    /// A database that is protected, or was created from a template, cannot be reset.
    Reset {
        /// The name of the branch.
        name: DatabaseName,
        /// Take the parent's state at an earlier time, written as for `restore` [default: now].
        #[arg(long, value_name = "TIME", value_parser = Moment::parse_relative, allow_hyphen_values = true)]
        at: Option<Moment>,
        /// A key that makes the command safe to repeat: the same key never resets the branch twice.
        #[arg(long)]
        idempotency_key: Option<String>,
    },
    /// Give a branch its own copy of the objects that it shares. It keeps serving meanwhile.
    Detach {
        /// The name of the branch.
        name: DatabaseName,
    },
    /// Bring back a dropped database within its retention period.
    ///
    /// Under its own name, it has its tokens, settings, usage and branches, and its webhooks and schedules go
    /// on. Under another name it is a copy, in which those are paused.
    Undrop {
        /// The name that the database had.
        name: DatabaseName,
        /// Its id, from `orion db list --include-deleted` [default: the last one that was dropped].
        #[arg(long)]
        id: Option<DatabaseId>,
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
    /// A key that makes the command safe to repeat: the same key never restores twice.
    #[arg(long)]
    idempotency_key: Option<String>,
    /// Copy all pages, so that the new database shares no object with its source.
    #[arg(long)]
    copy: bool,
    /// Drop the new database after this time, such as 30m, 12h or 7d.
    #[arg(long, value_name = "DURATION", value_parser = orion_api::parse_duration_ms)]
    ttl: Option<u64>,
    /// The durability of the new database: quorum, archive or standby [default: that of its source].
    #[arg(long, value_name = "LEVEL", value_parser = super::settings::durability)]
    durability: Option<Durability>,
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
    #[serde(skip_serializing_if = "Option::is_none")]
    shared_bytes: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    own_bytes: Option<u64>,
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
        earliest_restorable_time: history.and_then(|it| Some(Moment::TimeMs(it.earliest_ms?).to_string())),
        shared_bytes: history.and_then(|it| it.shared_bytes),
        own_bytes: history.and_then(|it| it.own_bytes),
    })
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (source, new, at, placement) = match command {
        Command::Restore {
            name,
            new: Some(new),
            at,
            placement,
            ..
        } => (RestoreSource::Name(name.clone()), new, Some(*at), placement),
        Command::Restore {
            name,
            at,
            table,
            new_table,
            placement,
            ..
        } => {
            let NewDatabase {
                group,
                copy,
                ttl,
                durability,
                limits,
                ..
            } = placement;
            let has_settings =
                ttl.is_some() || durability.is_some() || Limits::from(limits) != Limits::default();
            if group.is_some() || *copy || has_settings {
                bail!("--group, --copy, --ttl, --durability and limits apply only to a new database");
            }
            let request = RestoreInPlace {
                table: table.clone(),
                new_table: new_table.clone(),
                ..RestoreInPlace::default()
            };
            in_place(
                client,
                name,
                (request, Some(*at)),
                placement.idempotency_key.as_deref(),
            )
            .await?;
            return format.print(&client.get_database(name).await?, fields, out);
        }
        Command::Reset {
            name,
            at,
            idempotency_key,
        } => {
            let request = RestoreInPlace {
                from_parent: true,
                ..RestoreInPlace::default()
            };
            in_place(client, name, (request, *at), idempotency_key.as_deref()).await?;
            return format.print(&client.get_database(name).await?, fields, out);
        }
        Command::Detach { name } => {
            if client.history(name, Duration::ZERO).await?.shared_bytes == Some(0) {
                eprintln!("Database \"{name}\" uses no objects of another database.");
            } else {
                let id = OperationId::new_v4();
                run(|| client.rebuild(name, id)).await?;
                eprintln!(
                    "Database \"{name}\" has its own objects now. Its earlier states keep the shared ones until \
                     they can no longer be restored."
                );
            }
            return format.print(&describe(client, name).await?, fields, out);
        }
        Command::Branch {
            name,
            new,
            at,
            placement,
            schema_only: _,
        } => (RestoreSource::Name(name.clone()), new, *at, placement),
        Command::Undrop {
            name,
            id,
            new,
            placement,
        } => {
            let source = match id {
                Some(id) => tombstone(client, name, *id).await?,
                None => RestoreSource::Dropped(name.clone()),
            };
            (source, new.as_ref().unwrap_or(name), None, placement)
        }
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
            idempotency_key: Some(key.unwrap_or_else(|| OperationId::new_v4().to_string())),
            limits: (&placement.limits).into(),
            group: placement.group.clone(),
            ..CreateDatabase::named(new.clone())
        },
        source,
        time_ms: at.and_then(Moment::time_ms),
        version: at.and_then(Moment::version),
        copy: placement.copy,
        ttl_ms: placement.ttl,
        durability: placement.durability,
        schema_only: matches!(
            command,
            Command::Branch {
                schema_only: true,
                ..
            }
        ),
    };
    let job = match run(|| client.restore(&request)).await {
        Ok(job) => job,
        Err(error) => match (code_of(&error), command) {
            (Some(Code::DatabaseExists), Command::Undrop { .. }) => {
                bail!("{error}\nhelp: give the dropped database another name with --as")
            }
            (Some(Code::DatabaseNotFound), Command::Undrop { .. }) => {
                bail!(
                    "{error}\nhelp: `orion db list --include-deleted` lists the dropped databases; choose one with --id"
                )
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
    } else if matches!(command, Command::Undrop { name, .. } if name == new) {
        eprintln!("Database \"{new}\" is back.");
    } else if job.total_bytes == 0 {
        eprintln!("The source was empty in that state, so database \"{new}\" is empty.");
    } else if let Some(version) = job.version {
        let what = if job.shares_objects {
            "shares the objects"
        } else if request.schema_only {
            "has the schema"
        } else {
            "is a copy"
        };
        eprintln!("Database \"{new}\" {what} of version {version} of its source.");
    }
    format.print(&patiently(|| client.get_database(new)).await?, fields, out)
}

/// Selects a dropped database by its id. A server would copy any database with that id.
async fn tombstone(client: &Client, name: &DatabaseName, id: DatabaseId) -> anyhow::Result<RestoreSource> {
    let is_meant = |database: &Database| database.id == id && database.deleted_at_ms.is_some();
    if !namesakes(client, name).await?.iter().any(is_meant) {
        bail!(
            "no dropped database \"{name}\" has the id {id}\n\
             help: `orion db list --include-deleted` lists the dropped databases"
        );
    }
    Ok(RestoreSource::Id(id))
}

/// Restores a database or a table in place, or resets a branch.
async fn in_place(
    client: &Client,
    name: &DatabaseName,
    (request, at): (RestoreInPlace, Option<Moment>),
    key: Option<&str>,
) -> anyhow::Result<()> {
    let mut request = RestoreInPlace {
        time_ms: at.and_then(Moment::time_ms),
        version: at.and_then(Moment::version),
        ..request
    };
    let of_key = |key| OperationId::from_bytes(*DatabaseId::of_key(name, key).as_bytes());
    let id = key.map_or_else(OperationId::new_v4, of_key);
    if request.from_parent && request.version.is_none() {
        request.version = version_of_remote_parent(client, name).await?;
    }
    let replaces_table = request.table.is_some() && request.new_table.is_none();
    let job = match run(|| client.restore_in_place(name, id, &request)).await {
        Err(error) if replaces_table && code_of(&error) == Some(Code::InvalidRequest) => {
            bail!(
                "{error}\nhelp: if the table conflicts with the present schema or rows, pass --as with a new name"
            )
        }
        ended => ended?,
    };
    let whose = if request.from_parent {
        "its parent's"
    } else {
        "its"
    };
    match (request.new_table.or(request.table), job.version) {
        (_, None) => eprintln!("An earlier request with the same key has done this already."),
        (Some(table), Some(version)) => eprintln!("Table \"{table}\" has the rows of version {version}."),
        (None, Some(version)) => {
            eprintln!("Database \"{name}\" has the content of {whose} version {version}.")
        }
    }
    if let Some(replaced) = job.replaced_version {
        eprintln!("To undo this, run: orion db restore {name} --in-place --at v{replaced}");
    }
    Ok(())
}

/// The newest version of a parent in another group, which the branch's server may not know.
async fn version_of_remote_parent(client: &Client, name: &DatabaseName) -> anyhow::Result<Option<Version>> {
    let branch = client.get_database(name).await?;
    let Some(parent) = branch.parent.filter(|parent| !parent.is_template) else {
        return Ok(None);
    };
    let name = match parent.name {
        Some(name) => Some(name),
        None => {
            let all = client.all_pages(ListDatabases::default()).await?.databases;
            all.into_iter().find(|it| it.id == parent.id).map(|it| it.name)
        }
    };
    let Some(name) = name else { return Ok(None) };
    let found = client
        .get_database(&name)
        .await
        .ok()
        .filter(|it| it.id == parent.id);
    let found = found.filter(|it| it.state == DatabaseState::Active && it.group != branch.group);
    Ok(found.map(|it| it.version))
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
