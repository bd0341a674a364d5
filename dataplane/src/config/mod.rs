//! The server's configuration, in two steps: `raw` is the YAML as people write it (unknown keys refused, every
//! key optional), [`Config`] is what the server uses (types, units, checked against each other), made once, at
//! the start. `orion init-config` prints [`template`], which a test reads back to the defaults.
//!
//! Defaults that belong to one part are that part's (`node::Options`, `database::Options`, `store::Retry`), with their reasons
//! there; those of the process stand in `defaults`.

mod archive;
mod auth;
mod cluster;
mod defaults;
mod error;
mod http;
mod memory;
mod raw;
mod size;
mod template;
#[cfg(test)]
mod tests;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use orion_api::{DatabaseName, GroupName};
use url::Url;

use orion_engine::node::Cluster;
use orion_http::auth::Auth;
use orion_http::http::Certificate;
use orion_sqlite::vfs::Quota;
use orion_storage::store;

pub use error::Error;
pub use http::Http;
pub(crate) use size::parse_size;
pub use template::template;

/// A checked configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// Log, snapshots, overlay, temporary files; of this process alone.
    pub data_dir: PathBuf,
    /// Where HTTP is served.
    pub listen: SocketAddr,
    /// What clients are told to connect to, where it is not the listen address.
    pub public_url: Option<Url>,
    /// What clients see: with it HTTPS is served, without it HTTP.
    pub certificate: Option<Certificate>,
    /// The database of requests that name none; made at the start if it is not there.
    pub default_database: Option<DatabaseName>,
    /// The node's home: the group where databases are made if nothing else is said.
    pub group: GroupName,
    /// Other groups that it is a member of.
    pub more_groups: Vec<GroupName>,
    /// Where the node runs.
    pub topology: orion_api::admin::Topology,
    /// Scripts that databases begin with may lie below these.
    pub source_urls: Vec<Url>,
    /// The data's lasting home.
    pub object_store: store::Config,
    /// Pages kept in memory, of all databases.
    pub page_cache_bytes: u64,
    /// Pages of a remote object store that are kept on the local disk.
    pub disk_cache_bytes: u64,
    /// What is read whole of cold databases from a remote object store, in five seconds.
    pub waking_bytes: u32,
    /// Limits of a database that has none of its own.
    pub limits: Limits,
    /// What connects.
    pub http: Http,
    /// Open transactions.
    pub transactions: Transactions,
    /// When pages go to the object store.
    pub materialize: Materialize,
    /// How the log is archived; none: it is not.
    pub archive: Option<orion_group::archive::Options>,
    /// Who may do what; everybody everything where nothing is configured.
    pub auth: Auth,
    /// Whether `/metrics` is served without a token.
    pub metrics_public: bool,
    /// Other nodes of the group; none: this node is alone in it.
    pub cluster: Option<Cluster>,
    /// The group writes newer formats as soon as all members read them; else when an operator says so.
    pub raise_format: bool,
    /// What the process tells of itself.
    pub log: Log,
}

/// What is read again while a server runs.
#[derive(Clone, Debug)]
pub struct Live {
    /// Who may do what.
    pub auth: Auth,
    /// Named, and not there or empty: their keys count no more.
    pub missing_key_files: Vec<PathBuf>,
    /// Databases of a group.
    pub databases: usize,
}

/// Limits of one database.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Pages times page size.
    pub size_bytes: u64,
    /// Changed pages of one transaction.
    pub transaction_bytes: u64,
    /// Time of one request's statements.
    pub statement_time: Duration,
    /// Result of one request.
    pub result_bytes: u64,
    /// Open streams.
    pub streams: usize,
    /// Memory of SQLite for all databases of the node together; one of them has at most half of it.
    pub heap_bytes_total: u64,
    /// Databases of a group.
    pub databases: usize,
    /// The percentage of the node's cores that one database may use while others are active. Zero means no quota.
    pub cpu_percent: u8,
    /// The rate of background writes to local disks, for the whole node. Zero means no limit.
    pub background_io_bytes_per_second: u64,
    /// `/livez` fails when stuck statements hold more threads than this. Zero means never.
    pub stuck_threads: usize,
}

/// Times of open transactions and of commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transactions {
    /// An open transaction waits at most so long for its next request.
    pub idle: Duration,
    /// And is open at most so long.
    pub total: Duration,
    /// A write whose outcome is not known by then is answered with `ORION_COMMIT_UNKNOWN`.
    pub commit_deadline: Duration,
}

/// When pages go to the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Materialize {
    /// Bytes of committed pages of one database, at which it is due.
    pub flush_bytes: u64,
    /// Age of its oldest commit, at which a database is due.
    pub age: Duration,
    /// Bytes of committed pages of one database, at which its writes wait.
    pub database_overlay_bytes: u64,
    /// Bytes of committed pages of all databases, at which writes wait; from three quarters of it on the largest
    /// are due.
    pub node_overlay_bytes: u64,
    /// Bytes of log after which there is a local snapshot, and the log up to it is let go.
    pub snapshot_log_bytes: u64,
    /// A dropped database's objects are purged after that.
    pub dropped_retention: Duration,
}

/// What the process tells of itself, on standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// As of `tracing_subscriber::EnvFilter`: `info`, `orion=debug,warn`.
    pub filter: String,
    /// How lines look.
    pub format: LogFormat,
}

/// How log lines look.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// For people.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// What the command line may say instead of the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// Instead of `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// Instead of `listen`.
    pub listen: Option<String>,
}

impl Config {
    /// From a file, or the defaults; what the command line says wins.
    pub fn load(path: Option<&Path>, overrides: Overrides) -> Result<Config, Error> {
        raw::Config::parse(&text(path)?)?.with(overrides).check()
    }

    /// Only what changes while a server runs, from a file, or the default. Of the rest its shape is looked at and nothing else: a file
    /// that another part names, and that is bad for a moment, must not keep keys from being read.
    pub fn load_live(path: Option<&Path>) -> Result<Live, Error> {
        raw::Config::parse(&text(path)?)?.check_live()
    }

    /// From YAML.
    pub fn parse(text: &str) -> Result<Config, Error> {
        raw::Config::parse(text)?.check()
    }

    /// Base URL for clients, without a database.
    pub fn client_url(&self) -> String {
        match &self.public_url {
            Some(url) => url.as_str().trim_end_matches('/').to_owned(),
            None => self.url_of(self.listen),
        }
    }

    /// The URL of an address that this server listens on.
    pub fn url_of(&self, address: SocketAddr) -> String {
        let scheme = if self.certificate.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{address}")
    }

    /// Always zero: event loops handle each request as it arrives.
    #[deprecated(note = "`http.tick_ms` is ignored")]
    pub fn tick(&self) -> Duration {
        Duration::ZERO
    }

    /// How the node is run.
    pub fn node_options(&self) -> orion_engine::node::Options {
        let (data_dir, store) = (self.data_dir.clone(), self.object_store.clone());
        let mut options = orion_engine::node::Options::new(data_dir, self.group.clone(), store);
        options.more_groups = self.more_groups.clone();
        options.topology = self.topology.clone();
        options.page_cache_bytes = self.page_cache_bytes;
        if self.object_store.is_remote() {
            options.disk_cache_bytes = self.disk_cache_bytes;
            options.base.waking_bytes = self.waking_bytes;
        }
        options.drop_retention = self.materialize.dropped_retention;
        options.default_database = self.default_database.clone();
        options.databases_max = self.limits.databases;
        options.database = self.database_options();
        // A transaction reads one checkpoint to its end.
        let longest = self.transactions.total.saturating_mul(2);
        options.base.outdated_for = options.base.outdated_for.max(longest);
        options.overlay_node_bytes = self.materialize.node_overlay_bytes;
        options.flush_bytes = self.materialize.flush_bytes;
        options.flush_age = self.materialize.age;
        options.snapshot_log_bytes = self.materialize.snapshot_log_bytes;
        options.archive = self.archive.clone();
        options.cluster = self.cluster.clone();
        options.raise_format = self.raise_format;
        options
    }

    /// How databases are run, with temporary files below the data directory.
    fn database_options(&self) -> orion_engine::database::Options {
        let mut options = orion_engine::database::Options::new(self.data_dir.join("temp"));
        options.database_bytes = self.limits.size_bytes;
        options.sql.transaction_bytes = self.limits.transaction_bytes;
        options.sql.statement_time = self.limits.statement_time;
        options.sql.result_bytes = self.limits.result_bytes;
        options.streams_max = self.limits.streams;
        options.cpu_quota_cores =
            orion_core::cores::count() as f64 * f64::from(self.limits.cpu_percent) / 100.0;
        options.heap_quota = Quota::new(self.limits.heap_bytes_total, None);
        options.transaction_idle = self.transactions.idle;
        options.transaction_total = self.transactions.total;
        options.commit_deadline = self.transactions.commit_deadline;
        options.overlay_bytes = self.materialize.database_overlay_bytes;
        options.overlay_node_bytes = self.materialize.node_overlay_bytes;
        options
    }
}

/// What a file says; nothing where there is none.
fn text(path: Option<&Path>) -> Result<String, Error> {
    let Some(path) = path else {
        return Ok(String::new());
    };
    orion_api::text::read(path).map_err(|source| Error::Read {
        path: path.to_owned(),
        source,
    })
}
