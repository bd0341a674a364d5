//! `orion server`: loads the configuration, sets up logging and the runtime, and calls
//! [`crate::server::run`].

use std::path::PathBuf;
use std::time::Duration;

use anyhow::Context;
use std::io::IsTerminal;
use tracing_subscriber::EnvFilter;

use crate::config::{self, Config, Live, Log, LogFormat, Overrides};

/// Options of `orion server`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The configuration file. `orion init-config` prints a template. Without a file the defaults apply.
    #[arg(long, short, env = "ORION_CONFIG")]
    config: Option<PathBuf>,
    /// The directory for the log and, unless an object store is configured, for the objects. Overrides
    /// `data_dir` in the configuration.
    #[arg(long)]
    data_dir: Option<PathBuf>,
    /// The address and port to serve clients on, such as 127.0.0.1:8091. Overrides `listen` in the
    /// configuration.
    #[arg(long)]
    listen: Option<String>,
    /// Check the configuration and the keys and certificates that it names, and exit.
    #[arg(long)]
    check: bool,
}

/// Runs the server until it receives a signal or fails.
pub(super) fn run(options: Options) -> anyhow::Result<()> {
    let overrides = Overrides {
        data_dir: options.data_dir,
        listen: options.listen,
    };
    let config = Config::load(options.config.as_deref(), overrides)?;
    if options.check {
        log_filter(&config.log)?;
        eprintln!("The configuration is valid.");
        return Ok(());
    }
    serve(config, move || Config::load_live(options.config.as_deref()))
}

fn serve(
    config: Config,
    load: impl Fn() -> Result<Live, config::Error> + Clone + Send + 'static,
) -> anyhow::Result<()> {
    init_log(&config.log)?;
    #[cfg(feature = "failpoints")]
    orion_core::failpoints::arm()?;
    small_pages();
    let runtime = orion_core::cores::runtime("orion-io", orion_core::cores::count()).build()?;
    let result = runtime.block_on(crate::server::run(config, load));
    // Tasks that still wait for the object store must not delay the exit.
    runtime.shutdown_timeout(Duration::from_secs(5));
    Ok(result?)
}

/// Disables transparent huge pages. The allocator requests 2 MiB at a time, and many small databases use such
/// pages sparsely, which wastes memory.
fn small_pages() {
    #[cfg(target_os = "linux")]
    if let Err(error) = rustix::thread::disable_transparent_huge_pages(true) {
        tracing::debug!(%error, "cannot disable transparent huge pages");
    }
}

fn log_filter(log: &Log) -> anyhow::Result<EnvFilter> {
    EnvFilter::try_new(&log.filter).with_context(|| format!("log.filter {:?}", log.filter))
}

/// Installs the global logger, which writes to standard error.
pub(super) fn init_log(log: &Log) -> anyhow::Result<()> {
    let lines = tracing_subscriber::fmt()
        .with_env_filter(log_filter(log)?)
        .with_writer(std::io::stderr);
    match log.format {
        LogFormat::Text if std::io::stderr().is_terminal() => lines.init(),
        LogFormat::Text => lines.with_ansi(false).init(),
        LogFormat::Json => lines.json().init(),
    }
    Ok(())
}
