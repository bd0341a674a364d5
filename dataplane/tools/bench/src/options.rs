//! The command line of `orion bench`.

use std::ops::RangeInclusive;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail};

use super::comparison::Comparison;
use super::disk::{self, Disk};
use super::load::Load;
use super::reads::Reads;
use super::suite::SuiteOptions;
use super::target::{Product, Target};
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
    /// Select one random row by rowid per request. Loads the missing rows first.
    Select {
        #[command(flatten)]
        reads: Reads,
        #[command(flatten)]
        settings: Settings,
    },
    /// Run 90 % selects and 10 % inserts.
    Mixed {
        #[command(flatten)]
        reads: Reads,
        #[command(flatten)]
        settings: Settings,
    },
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
    /// Start temporary servers and run all workloads of docs/operate/benchmarks.md.
    Suite(SuiteOptions),
}

/// What to do.
#[derive(Clone, Debug)]
pub enum Plan<'a> {
    /// One workload.
    One(Box<Load>, &'a Common),
    /// One workload against two servers in turn.
    Compare(Box<Comparison>, &'a Common),
    /// Create this many databases.
    Create(u32, &'a Common),
    /// Run the whole suite.
    Suite(&'a SuiteOptions),
}

/// The server to measure, and the output options.
#[derive(Clone, Debug, clap::Args)]
pub struct Common {
    /// Server URL. Its path selects a database other than the default one. Separate several nodes of one
    /// cluster with commas to spread the connections over them.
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
    /// URLs of further nodes that get no requests, but whose CPU time counts, such as followers.
    #[arg(long, value_delimiter = ',')]
    idle_url: Vec<String>,
    /// Compare with a second server of this kind: run both in turn, and print the ratios of their rates and
    /// CPU times.
    #[arg(long, value_enum, requires = "target_url", conflicts_with = "rate")]
    target: Option<Product>,
    /// URL of the second server, or the URLs of several of its nodes, separated by commas.
    #[arg(long, requires = "target")]
    target_url: Option<String>,
    /// Like `--idle-url`, for the second server.
    #[arg(long, requires = "target", value_delimiter = ',')]
    target_idle_url: Vec<String>,
    /// Bearer token for `--target orion`. The second server never receives `--token`.
    #[arg(long, requires = "target")]
    target_token: Option<String>,
    /// Number of pairs of runs in a comparison.
    #[arg(long, default_value_t = 3, requires = "target")]
    pairs: u32,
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
            Command::Select { reads, settings } => return settings.plan(Workload::Select, *reads),
            Command::Mixed { reads, settings } => return settings.plan(Workload::Mixed, *reads),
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
        settings.plan(workload, Reads::default())
    }
}

impl Common {
    pub fn target(&self) -> anyhow::Result<Target> {
        if self.url.contains(',') {
            bail!("this workload uses one connection, so --url must be a single URL");
        }
        self.node(&self.url, Product::Orion, self.token.as_deref())
    }

    /// Parses the URL of one node. `--database` does not apply to rqlite, which has only one database.
    fn node(&self, url: &str, product: Product, token: Option<&str>) -> anyhow::Result<Target> {
        let url = match (&self.database, product) {
            (Some(name), Product::Orion) => {
                let mut url = url::Url::parse(url).with_context(|| format!("{url:?} is not a URL"))?;
                url.set_path(name);
                url.to_string()
            }
            _ => url.to_owned(),
        };
        let mut node = Target::new(&url, token.map(str::to_owned))?;
        node.product = product;
        Ok(node)
    }

    pub(crate) fn measure_disk(&self) -> anyhow::Result<Option<Disk>> {
        let time = Duration::try_from_secs_f64(self.disk_seconds).unwrap_or_default();
        (!time.is_zero())
            .then(|| disk::measure(&self.disk, time))
            .transpose()
    }
}

impl Settings {
    /// Plans a single run, or a comparison if there is a second server.
    fn plan(&self, workload: Workload, reads: Reads) -> anyhow::Result<Plan<'_>> {
        let orion = Load {
            reads,
            ..self.load(workload)?
        };
        let (Some(product), Some(urls)) = (self.target, &self.target_url) else {
            return Ok(Plan::One(Box::new(orion), &self.common));
        };
        if self.pairs == 0 {
            bail!("--pairs must be at least 1");
        }
        if product == Product::Rqlite && matches!(orion.workload, Workload::Databases(_)) {
            bail!("rqlite has only one database\nhelp: compare insert, select, mixed or bulk");
        }
        if product == Product::Rqlite && self.target_token.is_some() {
            bail!("rqlite does not accept bearer tokens\nhelp: remove --target-token");
        }
        let nodes = self.nodes(urls, product, self.target_token.as_deref());
        let (target, other_nodes) = nodes.context("invalid --target-url")?;
        let comparison = Comparison {
            target: Load {
                target,
                other_nodes,
                idle_nodes: addresses(&self.target_idle_url).context("invalid --target-idle-url")?,
                ..orion.clone()
            },
            orion,
            pairs: self.pairs,
        };
        Ok(Plan::Compare(Box::new(comparison), &self.common))
    }

    /// Parses comma-separated URLs into the first node and the other nodes.
    fn nodes(
        &self,
        urls: &str,
        product: Product,
        token: Option<&str>,
    ) -> anyhow::Result<(Target, Vec<Target>)> {
        let count = urls.split(',').count();
        if count > self.connections {
            bail!("each URL needs a connection\nhelp: set --connections to at least {count}");
        }
        let mut nodes = urls.split(',').map(|url| self.common.node(url, product, token));
        let first = nodes.next().context("the list of URLs is empty")??;
        Ok((first, nodes.collect::<anyhow::Result<_>>()?))
    }

    /// A run of `workload` with these settings.
    pub fn load(&self, workload: Workload) -> anyhow::Result<Load> {
        if self.connections == 0 || self.duration <= 0.0 {
            bail!("--connections and --duration must be more than 0");
        }
        if self.rate.is_some_and(|rate| !RATES.contains(&rate)) {
            bail!("--rate must be between {} and {}", RATES.start(), RATES.end());
        }
        let nodes = self.nodes(&self.common.url, Product::Orion, self.common.token.as_deref());
        let (target, other_nodes) = nodes.context("invalid --url")?;
        Ok(Load {
            target,
            other_nodes,
            idle_nodes: addresses(&self.idle_url).context("invalid --idle-url")?,
            reads: Reads::default(),
            workload,
            connections: self.connections,
            threads: self.threads,
            warm_up: Duration::try_from_secs_f64(self.warm_up)?,
            duration: Duration::try_from_secs_f64(self.duration)?,
            rate: self.rate,
        })
    }
}

fn addresses(urls: &[String]) -> anyhow::Result<Vec<String>> {
    urls.iter()
        .map(|url| Ok(Target::new(url, None)?.address))
        .collect()
}
