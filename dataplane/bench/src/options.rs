//! The command line of `orion bench`.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::bail;

use super::disk::{self, Disk};
use super::load::Load;
use super::suite::SuiteOptions;
use super::target::Target;
use super::workload::Workload;

/// The valid rates of an open loop, in requests per second.
const RATES: RangeInclusive<f64> = 0.001..=1e8;

/// Benchmark a server. The tables `bench_insert` and `bench_select` and the databases `bench-<number>` are
/// left behind.
#[derive(Clone, Debug, clap::Args)]
pub struct Options {
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Debug, clap::Subcommand)]
enum Command {
    /// Insert one row of about 100 bytes per request.
    Insert(Settings),
    /// Select one of 100,000 rows by rowid, with strong consistency. Loads the rows first.
    Select(Settings),
    /// Run 90 % selects and 10 % inserts.
    Mixed(Settings),
    /// Insert many rows per transaction.
    Bulk {
        /// Rows per transaction.
        #[arg(long, default_value_t = 1000)]
        rows: u32,
        /// Use one multi-row INSERT instead of a batch of single-row statements.
        #[arg(long)]
        values: bool,
        #[command(flatten)]
        settings: Settings,
    },
    /// Insert round-robin over many databases; creates them first.
    Databases {
        /// Number of databases.
        #[arg(long, short = 'n', default_value_t = 200)]
        databases: u32,
        #[command(flatten)]
        settings: Settings,
    },
    /// Create databases one at a time, then drop them.
    Create {
        /// Number of databases.
        #[arg(long, short = 'n', default_value_t = super::create::DATABASES)]
        databases: u32,
        #[command(flatten)]
        common: Common,
    },
    /// Start temporary servers and run all workloads of docs/benchmarks.md.
    Suite(SuiteOptions),
}

/// What to do.
#[derive(Clone, Debug)]
pub enum Plan<'a> {
    /// One workload.
    One(Workload, &'a Settings),
    /// Create this many databases.
    Create(u32, &'a Common),
    /// Run the whole suite.
    Suite(&'a SuiteOptions),
}

/// The server to measure, and the output options.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// Server URL. Its path selects a database other than the default one.
    #[arg(long, env = "ORION_URL", default_value = "http://127.0.0.1:8091")]
    pub url: String,
    /// Database to use. Overrides the path of the URL.
    #[arg(long)]
    pub database: Option<String>,
    /// Bearer token.
    #[arg(long, env = "ORION_AUTH_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// Directory on the disk to measure with 4 KiB append + fdatasync.
    #[arg(long, default_value = ".")]
    pub disk: PathBuf,
    /// Seconds to measure the disk; 0 skips the measurement.
    #[arg(long, default_value_t = 1.0)]
    pub(crate) disk_seconds: f64,
    /// Format of the result.
    #[arg(long, short, value_enum, default_value_t = Output::Table)]
    pub output: Output,
}

/// What all workloads share.
#[derive(Clone, Debug, clap::Args)]
pub struct Settings {
    #[command(flatten)]
    pub(crate) common: Common,
    /// Number of keep-alive connections.
    #[arg(long, short, default_value_t = 1)]
    pub connections: usize,
    /// Number of client threads.
    #[arg(long, default_value_t = 1)]
    pub threads: usize,
    /// Seconds to measure.
    #[arg(long, short, default_value_t = 10.0)]
    pub(crate) duration: f64,
    /// Seconds of warm-up before the measurement.
    #[arg(long, default_value_t = 2.0)]
    pub(crate) warm_up: f64,
    /// Total requests per second (open loop). Latency counts from when each request was due.
    #[arg(long, short)]
    pub(crate) rate: Option<f64>,
}

/// Format of the result.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub enum Output {
    /// Human-readable text.
    Table,
    /// Machine-readable JSON.
    Json,
}

impl Options {
    /// Validates the command line and returns what to run.
    pub fn plan(&self) -> anyhow::Result<Plan<'_>> {
        let (workload, settings) = match &self.command {
            Command::Suite(options) => return Ok(Plan::Suite(options)),
            Command::Insert(settings) => (Workload::Insert, settings),
            Command::Select(settings) => (Workload::Select, settings),
            Command::Mixed(settings) => (Workload::Mixed, settings),
            Command::Bulk { rows: 0, .. } => bail!("--rows must be at least 1"),
            Command::Bulk {
                rows,
                values: true,
                settings,
            } => (Workload::BulkValues(*rows), settings),
            Command::Bulk {
                rows,
                values: false,
                settings,
            } => (Workload::Bulk(*rows), settings),
            Command::Databases { databases: 0, .. } | Command::Create { databases: 0, .. } => {
                bail!("--databases must be at least 1")
            }
            Command::Databases { databases, settings } => (Workload::Databases(*databases), settings),
            Command::Create { databases, common } => return Ok(Plan::Create(*databases, common)),
        };
        Ok(Plan::One(workload, settings))
    }
}

impl Common {
    pub fn target(&self) -> anyhow::Result<Target> {
        let url = match &self.database {
            None => self.url.clone(),
            Some(name) => {
                let mut url = url::Url::parse(&self.url)?;
                url.set_path(name);
                url.to_string()
            }
        };
        Target::new(&url, self.token.clone())
    }

    pub(crate) fn measure_disk(&self) -> anyhow::Result<Option<Disk>> {
        let time = Duration::try_from_secs_f64(self.disk_seconds).unwrap_or_default();
        (!time.is_zero())
            .then(|| disk::measure(&self.disk, time))
            .transpose()
    }
}

impl Settings {
    /// A run of `workload` with these settings.
    pub fn load(&self, workload: Workload) -> anyhow::Result<Load> {
        if self.connections == 0 || self.duration <= 0.0 {
            bail!("--connections and --duration must be more than 0");
        }
        if self.rate.is_some_and(|rate| !RATES.contains(&rate)) {
            bail!("--rate must be between {} and {}", RATES.start(), RATES.end());
        }
        Ok(Load {
            target: self.common.target()?,
            workload,
            connections: self.connections,
            threads: self.threads,
            warm_up: Duration::try_from_secs_f64(self.warm_up)?,
            duration: Duration::try_from_secs_f64(self.duration)?,
            rate: self.rate,
        })
    }
}
