//! `orion db import` and `orion db export`: databases from files, and to them.
//!
//! An SQLite file is uploaded page for page (`pages`). A CSV file or an SQL script is first loaded into a
//! temporary SQLite file (`convert`), and so is a `dump` whose `origin` is PostgreSQL or MySQL. Where the server
//! cannot take pages, the rows are sent as SQL (`replay`). An object in a bucket passes through a temporary file in
//! both directions (`object`). An export can also go to Parquet or Iceberg (`datasets`).

mod convert;
#[cfg(feature = "lake")]
mod datasets;
#[cfg(any(feature = "mysql", feature = "postgres"))]
mod dump;
mod export;
mod formats;
mod object;
mod origin;
mod pages;
mod replay;

use super::csv_file::CsvOptions;
use anyhow::Context;
use convert::FileKind;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use object::Object;
use orion_api::admin::{CreateDatabase, Database};
use orion_api::client::{Client, Error};
use orion_api::{GroupName, Kind};
use orion_core::entry::ROUTINE_FORMAT;
use orion_core::signals::Signals;
use pages::Outcome;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

pub(super) use export::{Export, export};

/// The maximum number of attempts of a request, and the pause between them.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// What to import, and how.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Source {
    /// The file to import: an SQLite database, which may be in use, an SQL script for SQLite (.sql), a plain
    /// dump of pg_dump, mysqldump or mariadb-dump, or a CSV file (.csv, .tsv). It can be the s3://, gs:// or az:// URL
    /// of an object.
    file: PathBuf,
    /// Send the rows as SQL statements instead of copying pages. This is slower, and rebuilds all indexes.
    #[arg(long)]
    as_sql: bool,
    /// PostgreSQL and MySQL only: import a dump without the objects that are not supported, and list those.
    #[arg(long)]
    skip_unsupported: bool,
    /// CSV only: the name of the table to create [default: the file's name without its extension].
    #[arg(long)]
    table: Option<String>,
    #[command(flatten)]
    csv: CsvOptions,
}

/// A signal has ended the command.
#[derive(Debug, thiserror::Error)]
#[error("interrupted by {0}")]
struct Interrupted(&'static str);

/// Creates a database with the contents of a file or an object. A failed import leaves no database.
pub(super) async fn import(
    client: &Client,
    database: CreateDatabase,
    source: &Source,
) -> anyhow::Result<Database> {
    let unreadable = || format!("{} cannot be imported", source.file.display());
    let begin = async {
        // Fail at once if the server is unreachable, instead of retrying.
        client.list_nodes().await?;
        anyhow::Ok(Signals::catch_with_hangup()?)
    };
    let Some(object) = Object::at(&source.file)? else {
        let kind = FileKind::of(source).with_context(unreadable)?;
        return import_file(client, database, (source, kind), begin.await?, &unreadable).await;
    };
    let mut signals = begin.await?;
    let folder = tempfile::TempDir::with_prefix("orion-import-").with_context(unreadable)?;
    // The file keeps the object's name, which decides its format and the name of a CSV file's table.
    let local = Source {
        file: folder.path().join(object.name()),
        ..source.clone()
    };
    let downloaded = signals.unless(object.download(&local.file)).await;
    let kind = downloaded
        .and_then(|()| FileKind::of(&local))
        .with_context(unreadable)?;
    import_file(client, database, (&local, kind), signals, &unreadable).await
}

async fn import_file(
    client: &Client,
    database: CreateDatabase,
    (source, kind): (&Source, FileKind),
    mut signals: Signals,
    unreadable: &impl Fn() -> String,
) -> anyhow::Result<Database> {
    let converted = match kind {
        FileKind::Sqlite => None,
        #[cfg(any(feature = "mysql", feature = "postgres"))]
        FileKind::Dump(origin) => {
            // The conversion can take long.
            check_absent(client, &database).await.with_context(unreadable)?;
            let converted = dump::to_sqlite(origin, source, &database.name, &mut signals).await;
            Some(converted.with_context(unreadable)?)
        }
        _ => Some(
            signals
                .unless(convert::to_sqlite(kind, source))
                .await
                .with_context(unreadable)?,
        ),
    };
    let path = converted.as_deref().unwrap_or(&source.file);
    if !source.as_sql {
        match pages::import(client, &database, path, kind, &mut signals)
            .await
            .with_context(unreadable)?
        {
            Outcome::Imported(database) => return Ok(*database),
            Outcome::NotPossible(why) => {
                writeln!(std::io::stderr(), "orion: sending rows as SQL, because {why}")?
            }
        }
    }
    replay::import(client, database, path, kind, &mut signals).await
}

/// Fails early if the name is taken. Only the import itself can decide that for certain.
#[cfg(any(feature = "mysql", feature = "postgres"))]
async fn check_absent(client: &Client, database: &CreateDatabase) -> anyhow::Result<()> {
    let name = &database.name;
    let is_taken = client
        .get_database(name)
        .await
        .is_ok_and(|found| found.deleted_at_ms.is_none());
    anyhow::ensure!(!is_taken, "database {name} already exists");
    Ok(())
}

/// Fails if members of the group might not know the definitions of such a file. The server does not look at the
/// definitions in the pages that it gets.
async fn check_format(client: &Client, group: &GroupName, kind: FileKind) -> anyhow::Result<()> {
    if let FileKind::Dump(_) = kind {
        let level = repeated(async || client.get_group(group).await)
            .await?
            .format_level;
        anyhow::ensure!(
            level >= ROUTINE_FORMAT,
            "a dump of PostgreSQL or MySQL needs format level {ROUTINE_FORMAT}, and group {group} has level {level}\n\
             help: upgrade all members of the group, and finalize the upgrade"
        );
    }
    Ok(())
}

/// Like [`Signals::unless`], with an error that a caller can tell from a failure of `work`.
async fn unless_interrupted<T>(
    signals: &mut Signals,
    work: impl Future<Output = anyhow::Result<T>>,
) -> anyhow::Result<T> {
    tokio::select! {
        biased;
        name = signals.first() => Err(Interrupted(name).into()),
        done = work => done,
    }
}

/// A count of bytes on standard error, if that is a terminal. It vanishes when it is dropped.
fn byte_progress(message: &'static str, total: Option<u64>) -> ProgressBar {
    let progress = ProgressBar::no_length().with_finish(ProgressFinish::AndClear);
    set_template(&progress, "{msg} {bytes} {elapsed}");
    progress.set_message(message);
    if let Some(total) = total {
        show_total(&progress, total);
    }
    progress
}

fn show_total(progress: &ProgressBar, total: u64) {
    progress.set_length(total);
    set_template(
        progress,
        "{msg:10} [{wide_bar}] {bytes} of {total_bytes} {elapsed}",
    );
}

fn set_template(progress: &ProgressBar, template: &str) {
    let style = ProgressStyle::with_template(template).expect("the templates are constants");
    progress.set_style(style.progress_chars("=> "));
}

/// Sends a request that is safe to repeat until its outcome is known.
async fn repeated<T>(send: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 1..ATTEMPTS {
        match send().await {
            Err(error) if may_pass(error.kind()) => tokio::time::sleep(PAUSE).await,
            known => return known,
        }
    }
    send().await
}

fn may_pass(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Retry
            | Kind::NotLeader
            | Kind::Overloaded
            | Kind::Unavailable
            | Kind::CommitUnknown
            | Kind::Timeout
    )
}
