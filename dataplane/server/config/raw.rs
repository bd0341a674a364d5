//! The YAML file as users write it, and its validation into a `Config`.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

use orion_api::GroupName;
use orion_api::admin::Topology;
use orion_session::TemplateRule;
use serde::{Deserialize, Deserializer};
use url::Url;

use super::http::NodeWide;
use super::{Error, Limits, Log, LogFormat, Materialize, Transactions, defaults};

const GROUPS_MAX: usize = orion_engine::node::Options::GROUPS_MAX;

/// Deserializes a key without a value as empty instead of absent. Deleting the last line below a key leaves
/// it in that state.
pub(super) fn written<'de, D, T>(value: D) -> Result<Option<T>, D::Error>
where
    D: Deserializer<'de>,
    T: Deserialize<'de> + Default,
{
    Ok(Some(Option::deserialize(value)?.unwrap_or_default()))
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct Config {
    data_dir: Option<PathBuf>,
    listen: Option<String>,
    public_url: Option<String>,
    default_database: Option<String>,
    group: Option<String>,
    more_groups: Vec<String>,
    topology: RawTopology,
    fleet: super::fleet::RawFleet,
    source_urls: Vec<String>,
    templates: Vec<TemplateRule>,
    object_store: super::stores::ObjectStore,
    witness: Option<super::stores::ObjectStore>,
    #[serde(deserialize_with = "super::size::size")]
    page_cache_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    disk_cache_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    #[serde(alias = "waking_bytes")]
    prefetch_bytes: Option<u32>,
    limits: RawLimits,
    http: super::http::RawHttp,
    transactions: RawTransactions,
    materialize: RawMaterialize,
    archive: super::archive::RawArchive,
    #[serde(deserialize_with = "super::auth::section")]
    auth: super::auth::RawAuth,
    cluster: super::cluster::RawCluster,
    upgrade: RawUpgrade,
    insights: RawInsights,
    mcp: RawMcp,
    postgres: RawPostgres,
    redis: RawPort,
    bolt: RawPort,
    cql: RawPort,
    aql: RawPort,
    mysql: RawPort,
    grpc: RawPort,
    buckets: RawBuckets,
    webhooks: RawWebhooks,
    outbound: super::outbound::RawOutbound,
    log: RawLog,
    traces: super::telemetry::RawTraces,
    audit: super::telemetry::RawAudit,
    encryption: super::encryption::RawEncryption,
}

fn templates(rules: Vec<TemplateRule>) -> Result<Vec<TemplateRule>, Error> {
    for (index, TemplateRule { prefix, .. }) in rules.iter().enumerate() {
        let refuse =
            |why: &dyn std::fmt::Display| Error::value("templates", format!("the prefix {prefix:?}: {why}"));
        prefix
            .parse::<orion_api::DatabaseName>()
            .map_err(|why| refuse(&why))?;
        if rules[..index].iter().any(|earlier| earlier.prefix == *prefix) {
            return Err(refuse(&"it has two rules"));
        }
    }
    Ok(rules)
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawTopology {
    cloud: Option<String>,
    region: Option<String>,
    zone: Option<String>,
}

impl RawTopology {
    /// The limit of a Kubernetes label value. The names are part of every membership entry in the log.
    const NAME_BYTES_MAX: usize = 63;

    fn check(self) -> Result<Topology, Error> {
        let check = |key, name: Option<String>| match name.filter(|name| !name.is_empty()) {
            Some(name) if name.len() > Self::NAME_BYTES_MAX => Err(Error::value(
                key,
                format!("is longer than {} bytes", Self::NAME_BYTES_MAX),
            )),
            name => Ok(name),
        };
        Ok(Topology {
            cloud: check("topology.cloud", self.cloud)?,
            region: check("topology.region", self.region)?,
            zone: check("topology.zone", self.zone)?,
        })
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawUpgrade {
    finalize: Finalize,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Finalize {
    #[default]
    Automatic,
    Manual,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawLimits {
    #[serde(deserialize_with = "super::size::size")]
    size_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    transaction_bytes: Option<u64>,
    statement_time_ms: Option<u64>,
    statement_time_max_ms: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    large_transaction_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    temp_bytes_total: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    result_bytes: Option<u64>,
    streams: Option<usize>,
    connections_max: Option<usize>,
    streams_total: Option<usize>,
    #[serde(deserialize_with = "super::size::size")]
    body_bytes_total: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    reply_bytes_total: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    heap_bytes_total: Option<u64>,
    databases: Option<usize>,
    cpu_percent: Option<u8>,
    #[serde(deserialize_with = "super::size::size")]
    background_io_bytes_per_second: Option<u64>,
    stuck_threads: Option<usize>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawTransactions {
    idle_timeout_ms: Option<u64>,
    total_timeout_ms: Option<u64>,
    commit_deadline_ms: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawMaterialize {
    #[serde(deserialize_with = "super::size::size")]
    flush_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    pack_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    database_overlay_bytes: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    node_overlay_bytes: Option<u64>,
    age_seconds: Option<u64>,
    #[serde(deserialize_with = "super::size::size")]
    snapshot_log_bytes: Option<u64>,
    dropped_retention_seconds: Option<u64>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawInsights {
    sample_rate: f64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawPort {
    listen: Option<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawPostgres {
    listen: Option<String>,
    #[cfg(feature = "postgres")]
    dialect: orion_postgres::Dialect,
    #[cfg(not(feature = "postgres"))]
    #[serde(rename = "dialect")]
    _dialect: Option<String>,
}

impl RawPort {
    fn check(&self, key: &'static str) -> Result<Option<SocketAddr>, Error> {
        self.listen.as_deref().map(|text| address(key, text)).transpose()
    }
}

fn address(key: &'static str, text: &str) -> Result<SocketAddr, Error> {
    text.parse()
        .map_err(|error| Error::value(key, format!("{text:?} is not address:port: {error}")))
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawBuckets {
    peer_urls: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawWebhooks {
    urls: Vec<String>,
}

impl RawWebhooks {
    fn check(&self) -> Result<Vec<Url>, Error> {
        self.urls
            .iter()
            .map(|text| http_url("webhooks.urls", text))
            .collect()
    }
}

impl RawBuckets {
    fn check(&self) -> Result<Vec<Url>, Error> {
        let urls = self.peer_urls.iter();
        urls.map(|text| http_url("buckets.peer_urls", text)).collect()
    }
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawMcp {
    allow_writes: bool,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
struct RawLog {
    filter: Option<String>,
    format: Option<LogFormat>,
}

impl Config {
    pub(super) fn parse(text: &str) -> Result<Config, Error> {
        // An empty file, or one with comments only, is no document: all defaults.
        let is_empty = text
            .split(['\n', '\r'])
            .all(|line| line.trim().is_empty() || line.trim_start().starts_with('#'));
        if is_empty {
            return Ok(Config::default());
        }
        super::yaml::read(text).map_err(Error::parse)
    }

    pub(super) fn with(self, overrides: super::Overrides) -> Config {
        Config {
            data_dir: overrides.data_dir.or(self.data_dir),
            listen: overrides.listen.or(self.listen),
            ..self
        }
    }

    pub(super) fn check_live(mut self) -> Result<super::Live, Error> {
        Ok(super::Live {
            databases: self.limits.databases()?,
            peers: self.cluster.checked_peers()?,
            missing_key_files: self.auth.take_missing_files(),
            auth: self.auth.check(&self.outbound.check()?)?,
            fleet: self.fleet.check_live()?,
            root_keys: self.encryption.check()?,
        })
    }

    /// Refuses the settings that need a wing which this build lacks.
    fn check_wings(&self) -> Result<(), Error> {
        let needs = [
            ("postgres.listen", "postgres", self.postgres.listen.is_some()),
            ("mysql.listen", "mysql", self.mysql.listen.is_some()),
            ("redis.listen", "redis", self.redis.listen.is_some()),
            ("bolt.listen", "bolt", self.bolt.listen.is_some()),
            ("cql.listen", "cql", self.cql.listen.is_some()),
            ("aql.listen", "aql", self.aql.listen.is_some()),
            ("grpc.listen", "grpc", self.grpc.listen.is_some()),
            ("buckets.peer_urls", "buckets", !self.buckets.peer_urls.is_empty()),
            ("webhooks.urls", "actions", !self.webhooks.urls.is_empty()),
            ("mcp.allow_writes", "mcp", self.mcp.allow_writes),
        ];
        let mut set = needs.into_iter().filter(|(.., is_set)| *is_set);
        set.try_for_each(|(key, wing, _)| crate::wings::require(wing).map_err(|why| Error::value(key, why)))
    }

    pub(super) fn check(self) -> Result<super::Config, Error> {
        self.check_wings()?;
        let data_dir = self.data_dir.unwrap_or_else(|| defaults::DATA_DIR.into());
        let listen = address("listen", self.listen.as_deref().unwrap_or(defaults::LISTEN))?;
        let public_url = self
            .public_url
            .map(|text| http_url("public_url", &text))
            .transpose()?;
        let default_database = match self.default_database.as_deref().unwrap_or(defaults::DATABASE) {
            "" => None,
            name => Some(
                name.parse()
                    .map_err(|error| Error::value("default_database", error))?,
            ),
        };
        let group = self.group.as_deref().unwrap_or(defaults::GROUP);
        let group: GroupName = group.parse().map_err(|error| Error::value("group", error))?;
        let more_groups = more_groups(&group, &self.more_groups)?;
        let sources = self.source_urls.iter().map(|text| http_url("source_urls", text));
        let source_urls = sources.collect::<Result<_, _>>()?;
        let object_store = self.object_store.check(&data_dir)?;
        let witness = self
            .witness
            .map(|it| it.check_witness(&object_store))
            .transpose()?;
        let node_wide = self.limits.node_wide();
        let limits = self.limits.check()?;
        let certificate = self.http.certificate()?;
        let http = self.http.check(node_wide, limits.result_bytes)?;
        Ok(super::Config {
            listen,
            fleet: self.fleet.check(listen, http.base_url.as_deref())?,
            postgres_listen: self
                .postgres
                .listen
                .as_deref()
                .map(|text| address("postgres.listen", text))
                .transpose()?,
            #[cfg(feature = "postgres")]
            postgres_dialect: self.postgres.dialect,
            redis_listen: self.redis.check("redis.listen")?,
            bolt_listen: self.bolt.check("bolt.listen")?,
            cql_listen: self.cql.check("cql.listen")?,
            aql_listen: self.aql.check("aql.listen")?,
            mysql_listen: self.mysql.check("mysql.listen")?,
            grpc_listen: self.grpc.check("grpc.listen")?,
            public_url,
            certificate,
            default_database,
            group,
            more_groups,
            topology: self.topology.check()?,
            source_urls,
            templates: templates(self.templates)?,
            bucket_peer_urls: self.buckets.check()?,
            webhook_urls: self.webhooks.check()?,
            outbound: self.outbound.check()?,
            object_store,
            witness,
            page_cache_bytes: at_least(
                "page_cache_bytes",
                self.page_cache_bytes
                    .unwrap_or_else(|| defaults::page_cache_bytes(super::memory::available())),
                1 << 20,
            )?,
            disk_cache_bytes: self.disk_cache_bytes.unwrap_or(defaults::DISK_CACHE_BYTES),
            waking_bytes: self.prefetch_bytes.unwrap_or(defaults::PREFETCH_BYTES),
            http,
            limits,
            transactions: self.transactions.check()?,
            materialize: self.materialize.check()?,
            archive: self.archive.check()?,
            metrics_public: self.auth.metrics_public(),
            auth: self.auth.check(&self.outbound.check()?)?,
            cluster: self.cluster.check()?,
            raise_format: self.upgrade.finalize == Finalize::Automatic,
            insights_sample_rate: fraction("insights.sample_rate", self.insights.sample_rate)?,
            mcp_allow_writes: self.mcp.allow_writes,
            log: self.log.check(),
            traces: self.traces.check()?,
            audit_writes: self.audit.writes,
            audit: self.audit.check()?,
            root_keys: self.encryption.check()?,
            data_dir,
        })
    }
}

/// Rejects a password, which would be printed, and a query or fragment: of `bucket/a#b` only `bucket/a` would
/// be used.
pub(super) fn plain_url(key: &'static str, url: Url) -> Result<Url, Error> {
    match url.password().or(url.query()).or(url.fragment()) {
        Some(_) => Err(Error::value(
            key,
            "must not contain a password, `?` or `#`; credentials come from credentials_dir or the \
             environment",
        )),
        None => Ok(url),
    }
}

impl RawLimits {
    /// The limits that apply to the whole node.
    fn node_wide(&self) -> NodeWide {
        NodeWide {
            connections_max: self.connections_max,
            streams_total: self.streams_total,
            body_bytes_total: self.body_bytes_total,
            reply_bytes_total: self.reply_bytes_total,
        }
    }

    fn check(self) -> Result<Limits, Error> {
        let default = defaults::limits();
        let limits = Limits {
            // SQLite's smallest page size is 512; a schema needs some pages.
            size_bytes: at_least(
                "limits.size_bytes",
                self.size_bytes.unwrap_or(default.size_bytes),
                64 << 10,
            )?,
            transaction_bytes: at_least(
                "limits.transaction_bytes",
                self.transaction_bytes.unwrap_or(default.transaction_bytes),
                64 << 10,
            )?,
            statement_time: time(
                "limits.statement_time_ms",
                self.statement_time_ms,
                default.statement_time,
            )?,
            statement_time_max: (self.statement_time_max_ms.filter(|ms| *ms > 0)).map(Duration::from_millis),
            large_transaction_bytes: at_least(
                "limits.large_transaction_bytes",
                self.large_transaction_bytes
                    .unwrap_or(default.large_transaction_bytes),
                64 << 10,
            )?,
            temp_bytes_total: self.temp_bytes_total.unwrap_or(default.temp_bytes_total),
            result_bytes: at_least(
                "limits.result_bytes",
                self.result_bytes.unwrap_or(default.result_bytes),
                4 << 10,
            )?,
            streams: self.streams.unwrap_or(default.streams),
            databases: self.databases()?,
            heap_bytes_total: at_least(
                "limits.heap_bytes_total",
                self.heap_bytes_total.unwrap_or(default.heap_bytes_total),
                defaults::HEAP_BYTES_MIN,
            )?,
            cpu_percent: self.cpu_percent.unwrap_or(default.cpu_percent),
            background_io_bytes_per_second: self
                .background_io_bytes_per_second
                .unwrap_or(default.background_io_bytes_per_second),
            stuck_threads: self.stuck_threads.unwrap_or(default.stuck_threads),
        };
        at_least("limits.streams", limits.streams as u64, 1)?;
        if limits.large_transaction_bytes > 256 << 20 {
            return Err(Error::value(
                "limits.large_transaction_bytes",
                "must be at most 256MiB",
            ));
        }
        if limits.cpu_percent > 100 {
            return Err(Error::value("limits.cpu_percent", "must be between 0 and 100"));
        }
        // A writer waits at most a second for each MiB, so a lower rate could not be enforced.
        if (1..1 << 20).contains(&limits.background_io_bytes_per_second) {
            let message = "must be at least 1MiB, or 0 for no limit";
            return Err(Error::value("limits.background_io_bytes_per_second", message));
        }
        Ok(limits)
    }

    fn databases(&self) -> Result<usize, Error> {
        let databases = self.databases.unwrap_or(defaults::node().databases_max);
        at_least("limits.databases", databases as u64, 1)?;
        Ok(databases)
    }
}

impl RawTransactions {
    fn check(self) -> Result<Transactions, Error> {
        let default = defaults::transactions();
        let times = Transactions {
            idle: time("transactions.idle_timeout_ms", self.idle_timeout_ms, default.idle)?,
            total: time(
                "transactions.total_timeout_ms",
                self.total_timeout_ms,
                default.total,
            )?,
            commit_deadline: time(
                "transactions.commit_deadline_ms",
                self.commit_deadline_ms,
                default.commit_deadline,
            )?,
        };
        if times.total < times.idle {
            return Err(Error::value(
                "transactions.total_timeout_ms",
                "must be at least `transactions.idle_timeout_ms`",
            ));
        }
        Ok(times)
    }
}

impl RawMaterialize {
    fn check(self) -> Result<Materialize, Error> {
        let default = defaults::materialize();
        let materialize = Materialize {
            flush_bytes: at_least(
                "materialize.flush_bytes",
                self.flush_bytes.unwrap_or(default.flush_bytes),
                4 << 10,
            )?,
            database_overlay_bytes: at_least(
                "materialize.database_overlay_bytes",
                self.database_overlay_bytes
                    .unwrap_or(default.database_overlay_bytes),
                1 << 20,
            )?,
            node_overlay_bytes: self.node_overlay_bytes.unwrap_or(default.node_overlay_bytes),
            pack_bytes: match self.pack_bytes {
                Some(bytes) if bytes > default.pack_bytes => {
                    return Err(Error::value("materialize.pack_bytes", "must be at most 1MiB"));
                }
                bytes => bytes.unwrap_or(default.pack_bytes),
            },
            age: seconds("materialize.age_seconds", self.age_seconds, default.age)?,
            age_max: seconds("materialize.age_seconds", self.age_seconds, default.age_max)?,
            snapshot_log_bytes: at_least(
                "materialize.snapshot_log_bytes",
                self.snapshot_log_bytes.unwrap_or(default.snapshot_log_bytes),
                4 << 10,
            )?,
            dropped_retention: seconds(
                "materialize.dropped_retention_seconds",
                self.dropped_retention_seconds,
                default.dropped_retention,
            )?,
        };
        if materialize.node_overlay_bytes < materialize.database_overlay_bytes {
            return Err(Error::value(
                "materialize.node_overlay_bytes",
                "must be at least `materialize.database_overlay_bytes`",
            ));
        }
        if materialize.database_overlay_bytes < materialize.flush_bytes {
            return Err(Error::value(
                "materialize.database_overlay_bytes",
                "must be at least `materialize.flush_bytes`, or writes would wait for a flush that \
                 never starts",
            ));
        }
        Ok(materialize)
    }
}

impl RawLog {
    fn check(self) -> Log {
        let default = defaults::log();
        Log {
            filter: self.filter.unwrap_or(default.filter),
            format: self.format.unwrap_or(default.format),
        }
    }
}

/// The other groups of the node, each once.
fn more_groups(home: &GroupName, names: &[String]) -> Result<Vec<GroupName>, Error> {
    let mut groups: Vec<GroupName> = Vec::new();
    for name in names {
        let group: GroupName = name.parse().map_err(|error| Error::value("more_groups", error))?;
        if group == *home || groups.contains(&group) {
            return Err(Error::value(
                "more_groups",
                format!("group {group} is listed twice"),
            ));
        }
        groups.push(group);
    }
    match groups.len() < GROUPS_MAX {
        true => Ok(groups),
        false => Err(Error::value(
            "more_groups",
            format!("a node has at most {GROUPS_MAX} groups"),
        )),
    }
}

pub(super) fn http_url(key: &'static str, text: &str) -> Result<Url, Error> {
    let url = Url::parse(text).map_err(|error| Error::value(key, error))?;
    match url.scheme() {
        "http" | "https" => Ok(url),
        other => Err(Error::value(
            key,
            format!("must begin with http:// or https://, not {other}://"),
        )),
    }
}

pub(super) fn at_least(key: &'static str, value: u64, least: u64) -> Result<u64, Error> {
    match value >= least {
        true => Ok(value),
        false => Err(Error::value(
            key,
            format!("{value} is less than the minimum of {least}"),
        )),
    }
}

pub(super) fn fraction(key: &'static str, value: f64) -> Result<f64, Error> {
    match (0.0..=1.0).contains(&value) {
        true => Ok(value),
        false => Err(Error::value(key, format!("{value} is not between 0 and 1"))),
    }
}

pub(super) fn time(key: &'static str, millis: Option<u64>, default: Duration) -> Result<Duration, Error> {
    Ok(match millis {
        None => default,
        Some(millis) => Duration::from_millis(at_least(key, millis, 1)?),
    })
}

fn seconds(key: &'static str, seconds: Option<u64>, default: Duration) -> Result<Duration, Error> {
    Ok(match seconds {
        None => default,
        Some(seconds) => Duration::from_secs(at_least(key, seconds, 1)?),
    })
}
