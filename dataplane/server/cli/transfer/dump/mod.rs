//! Loads a dump of PostgreSQL or MySQL into a temporary SQLite file, which is then imported page for page.
//!
//! The statements run through the dialect's front end, on a private node in this process. So the server needs no
//! port for the dialect, its limits on a transaction do not apply, and it sees nothing of a dump that fails.
//!
//! - `lines` reads the file, and `postgres` and `mysql` have the rules by which their shells find statements.
//! - `statement` says what a statement is about, `loader` runs them all, and `report` lists those that failed.

mod lines;
mod loader;
#[cfg(feature = "mysql")]
mod mysql;
#[cfg(feature = "postgres")]
mod postgres;
mod report;
mod statement;

use super::origin::Origin;
use super::{Source, byte_progress};
use crate::cli::input::decoded;
use crate::server::Scratch;
use anyhow::Context;
use lines::Lines;
use loader::Loader;
use orion_api::DatabaseName;
use orion_core::signals::Signals;
use report::Report;
use statement::Statement;
use std::fs::File;
use std::sync::Arc;
use tempfile::{NamedTempFile, TempPath};

/// The rules of a dialect's shell, and a connection to its front end.
trait Shell {
    /// Reads a line between statements. Returns a statement if the line is a command of the shell.
    fn command(&mut self, line: &[u8]) -> anyhow::Result<Option<Statement>>;

    /// Looks for the end of a statement. After [`Scan::Open`], the next call gets the same text and one more line.
    fn scan(&mut self, text: &[u8]) -> anyhow::Result<Scan>;

    /// Describes a statement that was just read.
    fn statement(&self, text: Vec<u8>, lines: &mut Lines) -> Statement;

    /// Runs a statement. The outer error is a failure to read the rows that follow it.
    async fn run(&mut self, text: &[u8], lines: &mut Lines) -> anyhow::Result<Outcome>;
}

/// What the front end has answered.
type Outcome = Result<(), orion_sql_executor::Error>;

/// What a text begins with.
enum Scan {
    /// It has only spaces and complete comments.
    Blank,
    /// It ends within a statement or a comment.
    Open,
    /// It has a complete statement, whose delimiter is in this range.
    Ends(std::ops::Range<usize>),
}

/// The file is deleted when the returned path is dropped.
pub(super) async fn to_sqlite(
    origin: Origin,
    source: &Source,
    name: &DatabaseName,
    signals: &mut Signals,
) -> anyhow::Result<TempPath> {
    let scratch = Scratch::start(name)
        .await
        .context("no temporary database can be created")?;
    let work = async {
        load(origin, source, &scratch).await?.conclude(source)?;
        let file = NamedTempFile::with_prefix("orion-import-")?;
        scratch.export(file.as_file()).await?;
        Ok(file.into_temp_path())
    };
    let converted = signals.unless(Box::pin(work)).await;
    scratch.stop().await;
    converted
}

async fn load(origin: Origin, source: &Source, scratch: &Scratch) -> anyhow::Result<Report> {
    let file = File::open(&source.file)?;
    let progress = byte_progress("loading", Some(file.metadata()?.len()));
    let lines = Lines::new(decoded(progress.wrap_read(file), None)?);
    let gateway = scratch.gateway.clone();
    let registry = Arc::clone(&scratch.registry);
    let actions = Arc::clone(&scratch.actions);
    let name = scratch.database.as_str();
    match origin {
        #[cfg(feature = "postgres")]
        Origin::Postgres => {
            let server = orion_postgres::Server::new(gateway, registry, actions, Default::default());
            Loader::new(postgres::Psql::open(&server, name).await?, lines)
                .run()
                .await
        }
        #[cfg(feature = "mysql")]
        Origin::Mysql => {
            let server = orion_mysql::Server::new(gateway, registry, actions);
            Loader::new(mysql::Mysql::open(&server, name).await?, lines)
                .run()
                .await
        }
        #[cfg(not(all(feature = "postgres", feature = "mysql")))]
        other => anyhow::bail!(crate::wings::lack_of(other.wing())),
    }
}

/// The error of a front end, where the import cannot go on after it.
fn failure(error: orion_sql_executor::Error) -> anyhow::Error {
    anyhow::anyhow!(error.message)
}
