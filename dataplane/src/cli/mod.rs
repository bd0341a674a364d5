//! The command line of `orion`: the server's entry, and tools that speak to a server over HTTP as any client
//! does. Results go to standard output, everything else to standard error; the exit code is 0 only if all
//! worked, 1 after an error, 2 for a line that cannot be understood.

mod csv_file;
mod db;
mod hint;
mod init_config;
mod input;
mod objects;
mod output;
mod recover;
mod remote;
mod server;
mod shell;
mod terminal;
mod token;
mod transfer;

use std::io::Write;
use std::process::ExitCode;

use clap::{CommandFactory, Parser};

use terminal::Harmless;

/// Many SQLite databases as one replicated service.
#[derive(Debug, Parser)]
#[command(name = "orion", version)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Run a server.
    Server(server::Options),
    /// Open a SQL shell.
    #[command(visible_alias = "shell")]
    Cli(shell::Options),
    /// Manage databases, and look at groups and nodes.
    Db(db::Options),
    /// Make objects what manifests say: groups and databases, as on Kubernetes.
    Apply(objects::Apply),
    /// List objects of manifests, or show one.
    Get(objects::Get),
    /// Show an object of a manifest with its conditions.
    Describe(objects::Describe),
    /// Delete objects of manifests.
    Delete(objects::Delete),
    /// Print a commented configuration that says what the defaults are.
    InitConfig(init_config::Options),
    /// Bring a group back that lost all its disks, from the object store.
    Recover(recover::Options),
    /// Make keys, and tokens that they sign.
    Token(token::Options),
    /// Measure a server.
    Bench(orion_bench::Options),
    /// Print a script that lets a shell complete these commands.
    Completions {
        /// The shell.
        shell: clap_complete::Shell,
    },
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let line = Line::parse();
    let mut out = Harmless::new(std::io::stdout());
    let result = match line.command {
        Command::Server(options) => server::run(options),
        Command::Cli(options) => shell::run(&options, &mut out),
        Command::Db(options) => db::run(&options, &mut out),
        Command::Apply(options) => objects::apply(&options, &mut out),
        Command::Get(options) => objects::get(&options, &mut out),
        Command::Describe(options) => objects::describe(&options, &mut out),
        Command::Delete(options) => objects::delete(&options, &mut out),
        Command::InitConfig(options) => init_config::run(&options, &mut out),
        Command::Recover(options) => recover::run(options, &mut out),
        Command::Token(options) => token::run(&options, &mut out),
        Command::Bench(options) => orion_bench::run(&options, &mut out),
        Command::Completions { shell } => {
            // The generator panics if a write fails.
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut Line::command(), "orion", &mut script);
            out.write_all(&script).map_err(Into::into)
        }
    };
    match result.and_then(|()| Ok(out.flush()?)) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) if is_closed_pipe(&error) => ExitCode::SUCCESS,
        Err(error) => {
            // Nobody is left to tell if this fails too.
            let _ = writeln!(
                Harmless::new(std::io::stderr()),
                "orion: {}{}",
                orion_core::error_chain::text(&*error),
                hint::of(&error)
            );
            let of_server = error.downcast_ref::<crate::server::Error>();
            of_server.map_or(ExitCode::FAILURE, |error| ExitCode::from(error.exit_code()))
        }
    }
}

/// `orion … | head` ends early on purpose.
fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    kind == Some(std::io::ErrorKind::BrokenPipe)
}
