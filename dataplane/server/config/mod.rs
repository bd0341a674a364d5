//! The server's configuration, which is loaded in two steps.
//!
//! `raw` parses the YAML as users write it: every key is optional, and unknown keys are rejected. It is then
//! validated once, at startup, into a [`Config`] with proper types and units. `orion init-config` prints
//! [`template`], and a test checks that it parses to the defaults.
//!
//! A default that belongs to one component is defined and explained there (`node::Options`,
//! `database::Options`, `store::Retry`). The process-wide defaults are in `defaults`.

mod archive;
mod auth;
mod cluster;
mod defaults;
mod encryption;
mod error;
mod fleet;
mod http;
mod memory;
mod outbound;
mod raw;
mod size;
mod stores;
mod telemetry;
mod template;
#[cfg(test)]
mod tests;
mod yaml;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use orion_api::{DatabaseName, GroupName};
use url::Url;

use orion_core::encryption::RootKey;
use orion_engine::node::Cluster;
use orion_listener::Certificate;
use orion_session::auth::Auth;
use orion_sqlite::vfs::Quota;
use orion_storage::store;

pub use error::Error;
pub use http::Http;
pub(crate) use size::parse_size;
pub use template::template;

/// A checked configuration.
#[derive(Clone, Debug)]
pub struct Config {
    /// The directory for the log, snapshots, overlay and temporary files. Only this process may use it.
    pub data_dir: PathBuf,
    /// Where HTTP is served.
    pub listen: SocketAddr,
    /// Where the PostgreSQL protocol is served. `None` disables it.
    pub postgres_listen: Option<SocketAddr>,
    /// The dialect in which a connection to that port starts.
    #[cfg(feature = "postgres")]
    pub postgres_dialect: orion_postgres::Dialect,
    /// Where the Redis protocol is served. `None` disables it.
    pub redis_listen: Option<SocketAddr>,
    /// Where Bolt is served. `None` disables it.
    pub bolt_listen: Option<SocketAddr>,
    /// Where CQL is served. `None` disables it.
    pub cql_listen: Option<SocketAddr>,
    /// Where AQL is served. `None` disables it.
    pub aql_listen: Option<SocketAddr>,
    /// Where the MySQL protocol is served. `None` disables it.
    pub mysql_listen: Option<SocketAddr>,
    /// Where gRPC is served. `None` disables it.
    pub grpc_listen: Option<SocketAddr>,
    /// The URL that is advertised to clients, if it differs from the listen address.
    pub public_url: Option<Url>,
    /// The server certificate. With it the server speaks HTTPS, otherwise HTTP.
    pub certificate: Option<Certificate>,
    /// The database for requests that name none. It is created at startup if it does not exist.
    pub default_database: Option<DatabaseName>,
    /// The node's home group, in which databases are created by default.
    pub group: GroupName,
    /// The other groups of which the node is a member.
    pub more_groups: Vec<GroupName>,
    /// The fleet that the node's groups are part of.
    pub fleet: Option<orion_placement::FleetSettings>,
    /// Where the node runs.
    pub topology: orion_api::admin::Topology,
    /// The URL prefixes from which a database's initial SQL script may be downloaded.
    pub source_urls: Vec<Url>,
    /// The rules by which missing databases are created from templates.
    pub templates: Vec<orion_session::TemplateRule>,
    /// The URL prefixes under which a bucket may have peers.
    pub bucket_peer_urls: Vec<Url>,
    /// The URL prefixes under which a webhook's URL must lie.
    pub webhook_urls: Vec<Url>,
    /// The client for webhooks and identity providers.
    pub outbound: orion_session::outbound::Outbound,
    /// The object store that holds the data durably.
    pub object_store: store::Config,
    /// The store that decides a failover between roots.
    pub witness: Option<store::Config>,
    /// The size of the in-memory page cache, which all databases share.
    pub page_cache_bytes: u64,
    /// The size of the local disk cache for pages of the object store.
    pub disk_cache_bytes: u64,
    /// The budget for prefetching cold databases from a remote object store, for each five seconds.
    pub waking_bytes: u32,
    /// Limits of a database that has none of its own.
    pub limits: Limits,
    /// The limits of client connections.
    pub http: Http,
    /// The timeouts of transactions.
    pub transactions: Transactions,
    /// When pages go to the object store.
    pub materialize: Materialize,
    /// How the log is archived. `None` disables the archive.
    pub archive: Option<orion_group::archive::Options>,
    /// The keys and tokens that authenticate requests. Without any, every request is allowed.
    pub auth: Auth,
    /// Whether `/metrics` is served without a token.
    pub metrics_public: bool,
    /// How to reach the other nodes. `None` for a single node.
    pub cluster: Option<Cluster>,
    /// Whether the format level is raised as soon as all members can read it, instead of on request.
    pub raise_format: bool,
    /// The fraction of statements that query insights record, from 0 (off) to 1.
    pub insights_sample_rate: f64,
    /// Whether `/{database}/mcp` offers a tool that writes. It needs a token that may write.
    pub mcp_allow_writes: bool,
    /// The logging settings.
    pub log: Log,
    /// Where traces are sent. `None` disables them.
    pub traces: Option<orion_telemetry::traces::Options>,
    /// Where the audit log is written. `None` disables it.
    pub audit: Option<orion_telemetry::audit::Output>,
    /// Whether the audit log also gets the statements that write.
    pub audit_writes: bool,
    /// The root keys of encryption at rest, the current one first.
    pub root_keys: Vec<RootKey>,
}

/// The settings that are reloaded while a server runs.
#[derive(Clone, Debug)]
pub struct Live {
    /// The keys and tokens that authenticate requests.
    pub auth: Auth,
    /// Configured key files that are missing or empty. Their keys are revoked.
    pub missing_key_files: Vec<PathBuf>,
    /// The maximum number of databases in a group.
    pub databases: usize,
    /// The peers of which a new group awaits a majority.
    pub peers: Vec<String>,
    /// The settings of the fleet that are reloaded.
    pub fleet: orion_placement::FleetLive,
    /// The root keys of encryption at rest.
    pub root_keys: Vec<RootKey>,
}

/// The default limits of a database, and the limits of the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// The maximum size of a database: its page count times its page size.
    pub size_bytes: u64,
    /// The maximum size of the pages that one transaction changes.
    pub transaction_bytes: u64,
    /// The maximum time for all statements of one request.
    pub statement_time: Duration,
    /// The longest time that one request can ask for. `None` means twenty times the usual limit.
    pub statement_time_max: Option<Duration>,
    /// A transaction that changes more than this is written to the object store, and not to the log.
    pub large_transaction_bytes: u64,
    /// The size of all temporary files of the node. One database may use at most half of it. Zero means that
    /// only the free space of the disk limits them.
    pub temp_bytes_total: u64,
    /// The maximum size of the results of one request.
    pub result_bytes: u64,
    /// The maximum number of streams of a database that hold their own connection.
    pub streams: usize,
    /// SQLite's memory for all databases of the node together. One database may use at most half of it.
    pub heap_bytes_total: u64,
    /// The maximum number of databases in a group.
    pub databases: usize,
    /// The percentage of the node's cores that one database may use while others are active. Zero means no
    /// quota.
    pub cpu_percent: u8,
    /// The rate of background writes to local disks, for the whole node. Zero means no limit.
    pub background_io_bytes_per_second: u64,
    /// `/livez` fails when stuck statements hold more threads than this. Zero means never.
    pub stuck_threads: usize,
}

/// The timeouts of open transactions and of commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Transactions {
    /// How long an open transaction waits for its next request.
    pub idle: Duration,
    /// How long a transaction may stay open.
    pub total: Duration,
    /// A write whose outcome is still unknown after this time fails with `ORION_COMMIT_UNKNOWN`.
    pub commit_deadline: Duration,
}

/// When pages go to the object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Materialize {
    /// A database is materialized when its overlay reaches this size.
    pub flush_bytes: u64,
    /// A database is materialized when its oldest unmaterialized commit reaches this age.
    pub age: Duration,
    /// The age up to which a small overlay may wait instead. It equals `age` if that is configured.
    pub age_max: Duration,
    /// Databases of up to this size are stored together in packs. With 0, each has its own objects.
    pub pack_bytes: u64,
    /// Writes to a database wait while its overlay has this size.
    pub database_overlay_bytes: u64,
    /// Writes wait while all overlays together have this size. From three quarters of it, the largest
    /// databases are materialized.
    pub node_overlay_bytes: u64,
    /// After this many bytes of log the node takes a local snapshot, and can purge the log up to it.
    pub snapshot_log_bytes: u64,
    /// How long a dropped database's objects are kept before they are purged.
    pub dropped_retention: Duration,
}

/// The settings of the process's log, which goes to standard error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Log {
    /// A `tracing_subscriber::EnvFilter`, such as `info` or `orion=debug,warn`.
    pub filter: String,
    /// The format of the lines.
    pub format: LogFormat,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object a line.
    Json,
}

/// Command-line options that override the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Overrides {
    /// Instead of `data_dir`.
    pub data_dir: Option<PathBuf>,
    /// Instead of `listen`.
    pub listen: Option<String>,
}

impl Config {
    /// Loads the file, or the defaults if there is none, and applies the overrides.
    pub fn load(path: Option<&Path>, overrides: Overrides) -> Result<Config, Error> {
        raw::Config::parse(&text(path)?)?.with(overrides).check()
    }

    /// Loads only the settings that can change while a server runs. Other keys are parsed but not validated,
    /// so that a temporarily broken file that they name does not block a key rotation.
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

    /// The options of the node.
    pub fn node_options(&self) -> orion_engine::node::Options {
        let (data_dir, store) = (self.data_dir.clone(), self.object_store.clone());
        let mut options = orion_engine::node::Options::new(data_dir, self.group.clone(), store);
        options.more_groups = self.more_groups.clone();
        options.witness = self.witness.clone();
        options.topology = self.topology.clone();
        options.page_cache_bytes = self.page_cache_bytes;
        options.disk_cache_bytes = self.disk_cache_bytes;
        options.warms_disk_cache = self.waking_bytes > 0;
        if self.object_store.is_remote() {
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
        options.materialize.flush_age_max = self.materialize.age_max;
        options.materialize.pack_bytes = self.materialize.pack_bytes;
        options.snapshot_log_bytes = self.materialize.snapshot_log_bytes;
        options.archive = self.archive.clone();
        options.cluster = self.cluster.clone();
        options.raise_format = self.raise_format;
        options.root_keys = self.root_keys.clone();
        options
    }

    /// The options of the databases, with temporary files below the data directory.
    fn database_options(&self) -> orion_engine::database::Options {
        let mut options = orion_engine::database::Options::new(self.data_dir.join("temp"));
        options.database_bytes = self.limits.size_bytes;
        options.sql.transaction_bytes = self.limits.transaction_bytes;
        options.sql.statement_time = self.limits.statement_time;
        options.statement_time_max = self.limits.statement_time_max;
        options.sql.large_transaction_bytes = self.limits.large_transaction_bytes;
        if self.limits.temp_bytes_total > 0 {
            options.temp_quota = Quota::new(self.limits.temp_bytes_total, None);
        }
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

/// The contents of the file, or an empty string if no file is given.
fn text(path: Option<&Path>) -> Result<String, Error> {
    let Some(path) = path else {
        return Ok(String::new());
    };
    orion_api::text::read(path).map_err(|source| Error::Read {
        path: path.to_owned(),
        source,
    })
}
