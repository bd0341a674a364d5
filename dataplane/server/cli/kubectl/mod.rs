//! `kubectl orion`: the status of groups and databases, a SQL shell and the web console, on Kubernetes.
//!
//! kubectl runs this program as a plugin through a link that is named `kubectl-orion`. The plugin in turn
//! runs `kubectl` to read objects and to forward a port. So it supports every kind of credentials that
//! kubectl does, and the server needs no Kubernetes client.

mod cluster;
mod console;
mod port_forward;
mod report;
mod shell;
mod status;

use clap::Parser;
use cluster::Cluster;
use std::io::Write;
use std::path::Path;

/// Inspect Orion on Kubernetes, and connect to its databases.
#[derive(Debug, Parser)]
#[command(name = "kubectl-orion", bin_name = "kubectl orion", version)]
struct PluginLine {
    #[command(flatten)]
    options: Options,
}

/// Options of `orion kubectl`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(flatten)]
    cluster: Cluster,
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Show the groups with their members, the databases and the moves.
    Status(status::Options),
    /// Open a SQL shell on a Database, or run a SQL script.
    ///
    /// The command reads the Database's Secret, and forwards a port to its group while the shell runs.
    Shell(shell::Options),
    /// Open the web console of a group.
    ///
    /// The command signs an admin token with the group's key, prints a link that signs in with it, and
    /// forwards a port until you press Ctrl-C. The token is valid for eight hours.
    Console(console::Options),
    /// Print what a bug report needs, as JSON.
    ///
    /// The report has the versions, Orion's objects, their pods, Services, disks and events, and the logs of the
    /// nodes and the operator. It reads no Secret and no ConfigMap. It omits the values of environment
    /// variables and of other programs' annotations, the commands of sidecars, and the paths of URLs.
    Report(report::Options),
}

/// Parses the arguments if the program was called as `kubectl-orion`.
pub(super) fn plugin_options() -> Option<Options> {
    let program = std::env::args_os().next()?;
    (Path::new(&program).file_name()? == "kubectl-orion").then(|| PluginLine::parse().options)
}

/// Runs a command of the plugin.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let cluster = &options.cluster;
    match &options.command {
        Command::Status(options) => status::run(cluster, options, out),
        Command::Shell(options) => shell::run(cluster, options, out),
        Command::Report(options) => report::run(cluster, options, out),
        Command::Console(options) => console::run(cluster, options, out),
    }
}
