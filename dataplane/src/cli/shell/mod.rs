//! `orion cli`: SQL from a terminal, with history, or from standard input. In a terminal an error is shown and
//! the next line is read; from a script the first error ends it with exit code 1, because what follows was
//! written for what came before.

mod dot;
mod render;
mod rows;
mod session;
#[cfg(test)]
mod tests;

use std::io::{BufRead, BufReader, IsTerminal, Read, Write};
use std::path::PathBuf;

use rustyline::DefaultEditor;
use rustyline::error::ReadlineError;

use super::hint;
use super::remote::Remote;
use render::Mode;
use session::{Flow, Progress, Session};

/// Options of `orion cli`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The server and, as its path, the database [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    url: Option<String>,
    #[command(flatten)]
    remote: Remote,
    /// Run this SQL and leave.
    #[arg(long, short, allow_hyphen_values = true)]
    execute: Option<String>,
    /// How results look.
    #[arg(long, short, value_enum, default_value_t)]
    mode: Mode,
}

/// Reads to the end.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (runtime, client) = options.remote.connect(options.url.as_deref())?;
    let mut session = Session::new(client, options.mode);
    let stdin = std::io::stdin();
    match &options.execute {
        Some(sql) => runtime.block_on(script(&mut session, sql.as_bytes(), out)),
        None if stdin.is_terminal() => converse(&mut session, &runtime, out),
        None => runtime.block_on(script(&mut session, stdin.lock(), out)),
    }
}

/// Bytes of a script that are read at once.
const READ_BYTES: usize = 256 << 10;

async fn script(session: &mut Session, input: impl Read, out: &mut impl Write) -> anyhow::Result<()> {
    let (mut input, mut line) = (BufReader::with_capacity(READ_BYTES, input), Vec::new());
    session.begin_script();
    let ran = async {
        // Not `lines`: a CR before the LF may be part of a text.
        while input.read_until(b'\n', &mut line)? > 0 {
            if session
                .line(line.strip_suffix(b"\n").unwrap_or(&line), out)
                .await?
                == Flow::Quit
            {
                break;
            }
            line.clear();
            // No row waits for a line that is not there yet: the transaction would be idle meanwhile.
            if !input.buffer().contains(&b'\n') {
                session.send_rows().await?;
            }
        }
        session.end(out).await
    };
    let mut ran = ran.await;
    if ran.is_err() {
        // One of those that wait may have an earlier error.
        ran = session.send_rows().await.and(ran);
        session.leave().await;
    }
    let reached = session.line_number();
    let next = match session.progress() {
        Progress::NothingRan => None,
        Progress::Committed => {
            Some("That statement did nothing, and what was committed before it stays: go on from there.")
        }
        Progress::InTransaction => Some(
            "Its transaction was rolled back, and what was committed before that stays: go on from where it begins.",
        ),
    };
    ran.map_err(|error| match (super::is_closed_pipe(&error), next) {
        // For a command that only prints it is no failure.
        (true, _) => anyhow::anyhow!("the output was closed; what follows in the script did not run"),
        // The usual hint would have all of it run again.
        (false, Some(next)) if hint::did_nothing(&error) => {
            anyhow::anyhow!("line {reached}: {error:#}\n  {next}")
        }
        (false, _) if reached > 1 => error.context(format!("line {reached}")),
        (false, _) => error,
    })
}

/// What was typed or pasted at once, until an error or Ctrl-C.
///
/// INVARIANT: no half of a statement outlasts either: a `;` would run a DELETE whose WHERE was in the lines that are dropped. Tested by
/// `an_error_leaves_no_half_of_a_statement`.
async fn entered(session: &mut Session, text: &str, out: &mut impl Write) -> anyhow::Result<Flow> {
    let lines = async {
        for line in text.split('\n') {
            if session.line(line, out).await? == Flow::Quit {
                return Ok(Flow::Quit);
            }
        }
        Ok(Flow::GoOn)
    };
    let ended = tokio::select! {
        flow = lines => Some(flow),
        _ = tokio::signal::ctrl_c() => None,
    };
    let ended = ended.unwrap_or_else(|| {
        let lost = session.lose_stream();
        anyhow::bail!("interrupted, and a write may be done or not: {lost}")
    });
    ended.inspect_err(|_| session.discard_pending())
}

fn converse(
    session: &mut Session,
    runtime: &tokio::runtime::Runtime,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let mut editor = DefaultEditor::new()?;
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
            Ok(Flow::GoOn) => {}
            Ok(Flow::Quit) => break,
            Err(error) => writeln!(out, "error: {error:#}{}", hint::of(&error))?,
        }
        out.flush()?;
    }
    session.discard_pending();
    runtime.block_on(session.end(out))
}

/// `ORION_HISTORY`, else `.orion_history` at home.
fn history_path() -> Option<PathBuf> {
    let named = std::env::var_os("ORION_HISTORY").map(PathBuf::from);
    named.or_else(|| std::env::var_os("HOME").map(|home| PathBuf::from(home).join(".orion_history")))
}
