//! `orion cli`: a SQL shell that reads from a terminal, with history, or runs a script.
//!
//! On a terminal an error is shown and the next line is read. In a script the first error ends the command
//! with exit code 1, because later statements depend on earlier ones.

mod complete;
mod csv_import;
mod dot;
mod dumps;
pub(super) mod render;
mod rows;
mod session;
#[cfg(test)]
mod tests;

use std::fs::File;
use std::io::{IsTerminal, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use rustyline::error::ReadlineError;
use rustyline::{CompletionType, Editor};

use super::hint;
use super::input::Script;
use super::remote::Remote;
use render::Mode;
pub(super) use session::END_OF_A_DAMAGED_DUMP;
use session::{Flow, Progress, Session};

/// Options of `orion cli`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The URL of the server, with the database as its path, such as http://127.0.0.1:8091/shop
    /// [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    url: Option<String>,
    #[command(flatten)]
    remote: Remote,
    #[command(flatten)]
    session: SessionOptions,
}

/// The options that do not depend on how the shell connects.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct SessionOptions {
    /// Run this SQL and exit.
    #[arg(long, short, allow_hyphen_values = true)]
    execute: Option<String>,
    /// The output format of query results.
    #[arg(long, short, value_enum, default_value_t)]
    mode: Mode,
    /// In csv mode, put an apostrophe before text that a spreadsheet would evaluate as a formula.
    #[arg(long)]
    escape_formulas: bool,
}

impl SessionOptions {
    /// These options, with `sql` in place of `--execute` if there is any.
    pub(super) fn executing(&self, sql: Option<String>) -> SessionOptions {
        SessionOptions {
            execute: sql.or_else(|| self.execute.clone()),
            ..self.clone()
        }
    }
}

/// Runs the shell until its input ends.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (runtime, client) = options.remote.connect(options.url.as_deref())?;
    run_with(&runtime, client, &options.session, out)
}

/// Runs the shell with this client until its input ends.
pub(super) fn run_with(
    runtime: &tokio::runtime::Runtime,
    client: orion_api::client::Client,
    options: &SessionOptions,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let mut session = Session::new(client, options.mode);
    session.style.escapes_formulas = options.escape_formulas;
    let stdin = std::io::stdin();
    match &options.execute {
        Some(sql) => runtime.block_on(run_script(&mut session, Script::of_text(sql), out)),
        None if stdin.is_terminal() => converse(&mut session, runtime, out),
        None => runtime.block_on(script(&mut session, stdin.lock(), out)),
    }
}

/// How deep `.read` may nest. A file that reads itself ends here.
const READ_DEPTH_MAX: usize = 16;

async fn script(session: &mut Session, input: impl Read, out: &mut impl Write) -> anyhow::Result<()> {
    run_script(session, Script::new(input).context("standard input")?, out).await
}

/// Gives the lines of a script to the session. `depth` counts the `.read` commands around it.
async fn feed(
    session: &mut Session,
    mut script: Script<'_>,
    depth: usize,
    out: &mut impl Write,
) -> anyhow::Result<Flow> {
    while let Some(line) = script.next_line().inspect_err(|_| session.count_line())? {
        let flow = match session.line(&line, out).await? {
            Flow::Read(path) => Box::pin(read_file(session, &path, depth + 1, out)).await?,
            flow => flow,
        };
        if flow == Flow::Quit {
            return Ok(flow);
        }
        // Send the buffered rows before blocking on input, so that the transaction does not sit idle.
        if !script.has_line_ready() {
            session.send_rows().await?;
        }
    }
    Ok(Flow::GoOn)
}

/// Carries out `.read`. The file may leave a transaction open, but not a statement.
async fn read_file(
    session: &mut Session,
    path: &Path,
    depth: usize,
    out: &mut impl Write,
) -> anyhow::Result<Flow> {
    anyhow::ensure!(
        depth <= READ_DEPTH_MAX,
        ".read is nested more than {READ_DEPTH_MAX} deep"
    );
    let script = File::open(path).and_then(Script::new);
    let script = script.with_context(|| format!("{} cannot be read", path.display()))?;
    let outer = session.begin_script();
    let mut ran = feed(session, script, depth, out).await;
    ran = match ran {
        Ok(flow) => session.flush(out).await.map(|()| flow),
        Err(error) => session.send_rows().await.and(Err(error)),
    };
    let line = session.line_number();
    let restored = session.end_script(outer).await;
    let flow = ran.with_context(|| format!("{}, line {line}", path.display()))?;
    restored.map(|()| flow)
}

async fn run_script(session: &mut Session, script: Script<'_>, out: &mut impl Write) -> anyhow::Result<()> {
    session.begin_script();
    let ran = async {
        feed(session, script, 0, out).await?;
        session.end(out).await
    };
    let mut ran = ran.await;
    if ran.is_err() {
        // A buffered row comes earlier in the script, so its error takes precedence.
        ran = session.send_rows().await.and(ran);
        session.leave().await;
    }
    let reached = session.line_number();
    let next = match session.progress() {
        Progress::NothingRan => None,
        Progress::Committed => {
            Some("that statement had no effect, and earlier commits are kept; continue from that statement")
        }
        Progress::InTransaction => Some(
            "its transaction was rolled back, and earlier commits are kept; continue from the start \
             of that transaction",
        ),
    };
    ran.map_err(|error| match (super::is_closed_pipe(&error), next) {
        // A closed pipe counts as success for commands that only print, but here statements were skipped.
        (true, _) => anyhow::anyhow!("the output was closed, so the rest of the script did not run"),
        // The usual hint to retry would make the user run the whole script again.
        (false, Some(next)) if hint::did_nothing(&error) => {
            anyhow::anyhow!("line {reached}: {error:#}\nhelp: {next}")
        }
        (false, _) if reached > 1 => error.context(format!("line {reached}")),
        (false, _) => error,
    })
}

/// Runs the lines that were typed or pasted at once, until an error or Ctrl-C.
///
/// INVARIANT: an error or Ctrl-C discards any partial statement. Otherwise a later `;` could run a DELETE
/// whose WHERE clause was in the dropped lines. Tested by `an_error_leaves_no_half_of_a_statement`.
async fn entered(session: &mut Session, text: &str, out: &mut impl Write) -> anyhow::Result<Flow> {
    let lines = async {
        for line in text.split('\n') {
            let flow = match session.line(line, out).await? {
                Flow::Read(path) => read_file(session, &path, 1, out).await?,
                flow => flow,
            };
            if flow == Flow::Quit {
                return Ok(flow);
            }
        }
        Ok(Flow::GoOn)
    };
    let ended = tokio::select! {
        flow = lines => Some(flow),
        _ = tokio::signal::ctrl_c() => None,
    };
    let ended = ended.unwrap_or_else(|| {
        session.leave_scripts();
        let lost = session.lose_stream();
        anyhow::bail!("interrupted, so a write may or may not have been applied: {lost}")
    });
    ended.inspect_err(|_| session.discard_pending())
}

fn converse(
    session: &mut Session,
    runtime: &tokio::runtime::Runtime,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let config = rustyline::Config::builder().completion_type(CompletionType::List);
    let mut editor = Editor::<_, rustyline::history::DefaultHistory>::with_config(config.build())?;
    let history = history_path();
    if let Some(path) = &history {
        let _ = editor.load_history(path); // there is none at the first start
    }
    writeln!(
        out,
        "orion {}: .help for help, SQL ends with ;",
        env!("CARGO_PKG_VERSION")
    )?;
    loop {
        // A dot command may have changed the database.
        let client = session.client().clone();
        editor.set_helper(Some(complete::Completion { runtime, client }));
        let line = match editor.readline(session.prompt().as_str()) {
            Ok(line) => line,
            Err(ReadlineError::Interrupted) => {
                session.discard_pending();
                continue;
            }
            Err(ReadlineError::Eof) => break,
            Err(error) => return Err(error.into()),
        };
        if !line.trim().is_empty() {
            editor.add_history_entry(line.as_str())?;
            if let Some(path) = &history {
                let _ = editor.append_history(path); // losing history is no failure of the shell
            }
        }
        match runtime.block_on(entered(session, &line, out)) {
            Ok(Flow::Quit) => break,
            Ok(_) => {}
            Err(error) => writeln!(out, "error: {error:#}{}", hint::of(&error))?,
        }
        out.flush()?;
    }
    session.discard_pending();
    runtime.block_on(session.end(out))
}

/// The history file: `ORION_HISTORY`, or else `.orion_history` in the home directory.
fn history_path() -> Option<PathBuf> {
    let named = std::env::var_os("ORION_HISTORY").map(PathBuf::from);
    named.or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".orion_history")))
}
