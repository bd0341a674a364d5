//! The `orion` command line: the entry point of the server, and tools that talk to a server over HTTP like
//! any other client.
//!
//! Results go to standard output and everything else to standard error. The exit code is 0 on success, 1
//! after an error and 2 for invalid arguments. `orion server` has further codes ([`orion_api::exit`]).
//!
//! An error is one line that says what failed, followed by `help:` lines that say what to do. Errors of
//! `orion server` and `orion recover` put both on one line, because the operator reports only the last line
//! of a failed container.

mod context;
mod csv_file;
mod db;
mod hint;
mod init_config;
mod input;
mod kubectl;
mod objects;
mod output;
mod recover;
mod remote;
mod selection;
mod server;
mod shell;
mod terminal;
mod token;
mod transfer;

use std::io::{IsTerminal, Write};
use std::process::ExitCode;

use clap::{CommandFactory, FromArgMatches, Parser};

use terminal::Harmless;

/// Orion serves many SQLite databases as one replicated service.
#[derive(Debug, Parser)]
#[command(name = "orion", version)]
struct Line {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Run a server.
    ///
    /// The server runs until it receives SIGTERM or SIGINT. It then hands over leadership, finishes the
    /// requests in flight and exits. Without a configuration file it runs as a single node on 127.0.0.1:8091
    /// and keeps its data in ./orion-data.
    Server(server::Options),
    /// Open a SQL shell, or run a SQL script.
    ///
    /// On a terminal the shell is interactive, and `.help` lists its dot commands. Tab completes SQL. History
    /// is kept in the file that ORION_HISTORY names, or in ~/.orion_history. A script from standard input or
    /// --execute stops at its first error with exit code 1.
    #[command(visible_alias = "shell")]
    Cli(shell::Options),
    /// Manage databases, and inspect nodes.
    Db(db::Options),
    #[command(flatten)]
    Fleet(db::FleetCommand),
    /// Save the URL and the token of a server under a name.
    ///
    /// They are kept in orion/contexts.json below XDG_CONFIG_HOME or ~/.config, which only you can read.
    Context(context::Options),
    /// Create or update resources from manifests.
    ///
    /// Takes the same ReplicationGroup, Database and PlacementMove manifests as the Kubernetes operator, and
    /// applies them to a server that runs without Kubernetes. Groups are applied first and moves last. A
    /// manifest that fails does not stop the others.
    Apply(objects::Apply),
    /// List the resources of a kind, or show one resource.
    Get(objects::Get),
    /// Show a resource with its spec, status and conditions.
    Describe(objects::Describe),
    /// Delete resources by name or from manifests.
    ///
    /// The command waits up to 60 seconds for each resource to disappear. The data of a Database is dropped
    /// only if its deletionPolicy is Delete.
    Delete(objects::Delete),
    /// Print a configuration file with every key, its default and an explanation.
    InitConfig(init_config::Options),
    /// Recover a group that has lost all of its disks from the object store.
    ///
    /// Without --group-is-lost the command changes nothing, and reports what the object store holds and which
    /// writes may be lost. With it, the command creates a new incarnation of the group. Start the servers
    /// with empty data directories afterwards. Writes that the old group acknowledged but did not archive are
    /// lost.
    Recover(recover::Options),
    /// Create signing keys and access tokens.
    Token(token::Options),
    /// Inspect Orion on Kubernetes, and connect to its databases.
    ///
    /// These commands are also available as `kubectl orion`, if a link to this program with the name
    /// kubectl-orion is on the PATH.
    Kubectl(kubectl::Options),
    /// Benchmark a server.
    #[cfg(feature = "bench")]
    Bench(orion_bench::Options),
    /// This build lacks the wing "bench".
    #[cfg(not(feature = "bench"))]
    Bench {
        #[arg(hide = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// Print a completion script for a shell.
    Completions {
        /// The shell to generate the script for.
        shell: clap_complete::Shell,
    },
}

fn parse() -> Command {
    let matches = Line::command()
        .mut_subcommand("db", db::with_sections)
        .get_matches();
    Line::from_arg_matches(&matches)
        .unwrap_or_else(|error| error.exit())
        .command
}

/// Runs the command line.
pub fn main() -> ExitCode {
    let command = kubectl::plugin_options().map_or_else(parse, Command::Kubectl);
    output::set_is_for_people(std::io::stdout().is_terminal());
    let mut out = Harmless::new(std::io::stdout());
    let result = match command {
        Command::Server(options) => server::run(options),
        Command::Cli(options) => shell::run(&options, &mut out),
        Command::Db(options) => db::run(&options, &mut out),
        Command::Fleet(command) => command.run(&mut out),
        Command::Context(options) => context::run(&options, &mut out),
        Command::Apply(options) => objects::apply(&options, &mut out),
        Command::Get(options) => objects::get(&options, &mut out),
        Command::Describe(options) => objects::describe(&options, &mut out),
        Command::Delete(options) => objects::delete(&options, &mut out),
        Command::InitConfig(options) => init_config::run(&options, &mut out),
        Command::Recover(options) => recover::run(options, &mut out),
        Command::Token(options) => token::run(&options, &mut out),
        Command::Kubectl(options) => kubectl::run(&options, &mut out),
        #[cfg(feature = "bench")]
        Command::Bench(options) => orion_bench::run(&options, &mut out),
        #[cfg(not(feature = "bench"))]
        Command::Bench { .. } => Err(anyhow::anyhow!(crate::wings::lack_of("bench"))),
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
            // If standard error cannot be written, there is no other place to report that.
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

/// Whether the reader of the output has gone. That is not a failure: `orion … | head` does it on purpose.
fn is_closed_pipe(error: &anyhow::Error) -> bool {
    let kind = error.downcast_ref::<std::io::Error>().map(std::io::Error::kind);
    kind == Some(std::io::ErrorKind::BrokenPipe)
}
