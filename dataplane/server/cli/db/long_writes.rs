//! The commands for writes that take long: `orion db vacuum`, `running-write` and `cancel-write`.

use super::history::describe;
use super::tables::fields;
use crate::cli::output::Format;
use orion_api::DatabaseName;
use orion_api::admin::WriteActivity;
use orion_api::client::{Client, SqlOptions, StatementTime};
use orion_api::hrana::Statement;
use std::io::Write;
use std::time::Duration;

/// The time before the first line of progress, and between two.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Rewrite a database without its free pages, and show it.
    ///
    /// With an admin token there is no limit on its time or size. Reads continue meanwhile, and writes wait
    /// or fail as busy. The leader needs free disk space of three times the database's size. Ctrl-C cancels
    /// it.
    Vacuum {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Show the write that a database is busy with, such as a migration, and its progress.
    RunningWrite {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Cancel the write that a database is busy with. Its transaction is rolled back.
    CancelWrite {
        /// The name of the database.
        name: DatabaseName,
    },
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let (activity, verb) = match command {
        Command::Vacuum { name } => {
            let options = SqlOptions {
                statement_time: Some(StatementTime::Unlimited),
                ..SqlOptions::default()
            };
            let untimed = client.with_database(name.as_str()).without_timeout();
            with_progress(client, name, untimed.execute(Statement::new("VACUUM"), &options)).await?;
            return match describe(client, name).await {
                Ok(database) => format.print(&database, fields, out),
                // A token for the database alone cannot use the admin API.
                Err(_) => Ok(()),
            };
        }
        Command::RunningWrite { name } => (client.running_write(name).await?, "the database is busy with"),
        Command::CancelWrite { name } => (client.cancel_write(name).await?, "cancelled"),
    };
    match (format, &activity) {
        (Format::Table, WriteActivity { write: Some(write) }) => Ok(writeln!(out, "{verb} {write}")?),
        (Format::Table, _) => Ok(writeln!(out, "no long write is running")?),
        _ => format.print(&activity, fields, out),
    }
}

/// Awaits `work`, and meanwhile reports the database's running write on standard error. That needs an admin
/// token.
pub(super) async fn with_progress<T>(
    client: &Client,
    name: &DatabaseName,
    work: impl Future<Output = T>,
) -> T {
    let report = async {
        loop {
            tokio::time::sleep(PROGRESS_INTERVAL).await;
            if let Ok(WriteActivity { write: Some(write) }) = client.running_write(name).await {
                // The work goes on even if its progress cannot be written.
                let _ = writeln!(std::io::stderr(), "{name}: {write}");
            }
        }
    };
    tokio::select! {
        done = work => done,
        never = report => never,
    }
}
