//! `orion db import` and `orion db export`: databases from files, and to them.
//!
//! An SQLite file is uploaded page for page (`pages`). A CSV file or an SQL script is first loaded into a
//! temporary SQLite file (`convert`). Where the server cannot take pages, the rows are sent as SQL
//! (`replay`).

mod convert;
mod export;
mod pages;
mod replay;

use super::csv_file::CsvOptions;
use anyhow::Context;
use convert::FileKind;
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};
use orion_api::Kind;
use orion_api::admin::{CreateDatabase, Database};
use orion_api::client::{Client, Error};
use orion_core::signals::Signals;
use pages::Outcome;
use std::io::Write;
use std::path::PathBuf;
use std::time::Duration;

pub(super) use export::export;

/// The maximum number of attempts of a request, and the pause between them.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// What to import, and how.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Source {
    /// The file to import: an SQLite database, which may be in use, an SQL dump (.sql) or a CSV file (.csv,
    /// .tsv).
    file: PathBuf,
    /// Send the rows as SQL statements instead of copying pages. This is slower, and rebuilds all indexes.
    #[arg(long)]
    as_sql: bool,
    /// CSV only: the name of the table to create [default: the file's name without its extension].
    #[arg(long)]
    table: Option<String>,
    #[command(flatten)]
    csv: CsvOptions,
}

/// Creates a database with the contents of a file. A failed import leaves no database.
pub(super) async fn import(
    client: &Client,
    database: CreateDatabase,
    source: &Source,
) -> anyhow::Result<Database> {
    let unreadable = || format!("{} cannot be imported", source.file.display());
    let kind = FileKind::of(source).with_context(unreadable)?;
    // Fail at once if the server is unreachable, instead of retrying.
    client.list_nodes().await?;
    let mut signals = Signals::catch_with_hangup()?;
    let converted = match kind {
        FileKind::Sqlite => None,
        _ => Some(
            signals
                .unless(convert::to_sqlite(kind, source))
                .await
                .with_context(unreadable)?,
        ),
    };
    let path = converted.as_deref().unwrap_or(&source.file);
    if !source.as_sql {
        match pages::import(client, &database, path, &mut signals)
            .await
            .with_context(unreadable)?
        {
            Outcome::Imported(database) => return Ok(*database),
            Outcome::NotPossible(why) => {
                writeln!(std::io::stderr(), "orion: sending rows as SQL, because {why}")?
            }
        }
    }
    replay::import(client, database, path, &mut signals).await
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
