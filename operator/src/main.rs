//! The `orion-operator` command. It connects to the cluster through its ServiceAccount or KUBECONFIG.

use anyhow::{Context, Result};
use clap::{Args, Parser, Subcommand, ValueEnum};
use orion_operator::cache::Scope;
use orion_operator::program::{ElectionOptions, Options, domain_of, operate};
use orion_operator::{api, schema};
use std::net::SocketAddr;
use std::time::Duration;
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;
use tracing_subscriber::EnvFilter;
use url::Url;

/// A connection that says nothing for so long is dead: watches get a bookmark about every minute.
const SILENCE_MAX: Duration = Duration::from_secs(100);

/// Reconciles ReplicationGroups, Databases and PlacementMoves. RUST_LOG sets the log level.
#[derive(Parser)]
#[command(version)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
    /// The format of log lines.
    #[arg(
        long,
        env = "ORION_LOG_FORMAT",
        value_enum,
        default_value = "json",
        global = true
    )]
    log_format: LogFormat,
}

#[derive(Clone, Copy, ValueEnum)]
enum LogFormat {
    Json,
    Text,
}

#[derive(Subcommand)]
enum Command {
    /// Run until SIGTERM. One replica is the leader, and the others stand by.
    Run(Box<Run>),
    /// Manage the CRDs: ReplicationGroup, Database and PlacementMove.
    Crds {
        #[command(subcommand)]
        command: Crds,
    },
}

#[derive(Subcommand)]
enum Crds {
    /// Install the CRDs, or upgrade them to this release.
    Apply,
}

#[derive(Args)]
struct Run {
    /// The default node image, for groups that do not set spec.image.
    #[arg(long, env = "ORION_IMAGE")]
    image: String,
    /// The address that serves /livez, /readyz and /metrics. The default also accepts IPv4.
    #[arg(long, env = "ORION_OPERATOR_LISTEN", default_value = "[::]:8080")]
    listen: SocketAddr,
    /// Comma-separated namespaces to watch. Default: all.
    #[arg(long, env = "ORION_NAMESPACES", value_delimiter = ',')]
    namespaces: Vec<String>,
    /// Run without a Lease. This is safe only if no other replica can run.
    #[arg(long, env = "ORION_NO_LEADER_ELECTION")]
    no_leader_election: bool,
    /// Name of the Lease.
    #[arg(long, env = "ORION_LEASE_NAME", default_value = "orion-operator")]
    lease_name: String,
    /// Namespace of the Lease. Default: that of the pod, or of the kubeconfig's context.
    #[arg(long, env = "POD_NAMESPACE")]
    lease_namespace: Option<String>,
    /// The unique identity of this replica in the Lease, usually the pod's name. Default: random.
    #[arg(long, env = "POD_NAME")]
    identity: Option<String>,
    /// The maximum number of writes to the API server per second.
    #[arg(long, env = "ORION_WRITES_PER_SECOND", default_value_t = 150)]
    writes_per_second: u32,
    /// Comma-separated URL prefixes from which source.sqlDump.url may be fetched. Default: none.
    #[arg(long, env = "ORION_SOURCE_URLS", value_delimiter = ',')]
    source_urls: Vec<Url>,
    /// The cluster's DNS domain. Default: from the pod's resolv.conf, or else cluster.local.
    #[arg(long, env = "ORION_CLUSTER_DOMAIN")]
    cluster_domain: Option<String>,
}

#[tokio::main]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let filter = EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new("info"));
    // There kube warns with the whole text of an object that it cannot read, which may be a Secret.
    let filter = filter.add_directive("kube_client::client=error".parse()?);
    let log = tracing_subscriber::fmt().with_env_filter(filter);
    match arguments.log_format {
        LogFormat::Json => log.json().init(),
        LogFormat::Text => log.init(),
    }
    let mut config = kube::Config::infer()
        .await
        .context("cannot find a Kubernetes configuration (ServiceAccount or KUBECONFIG)")?;
    config.read_timeout = Some(SILENCE_MAX);
    const USELESS: &str = "cannot create a client from the Kubernetes configuration";
    match arguments.command {
        Command::Run(run) => {
            let client = api::connect(config).context(USELESS)?;
            operate(client, options(*run), stop_on_signal()?).await
        }
        Command::Crds { command: Crds::Apply } => {
            let client = kube::Client::try_from(config).context(USELESS)?;
            Ok(schema::apply(&client).await?)
        }
    }
}

fn options(run: Run) -> Options {
    let election = ElectionOptions {
        namespace: run.lease_namespace,
        name: run.lease_name,
        identity: run
            .identity
            .unwrap_or_else(|| format!("orion-operator-{}", uuid::Uuid::new_v4())),
    };
    let mut namespaces = run.namespaces;
    namespaces.retain(|namespace| !namespace.is_empty());
    namespaces.sort();
    namespaces.dedup();
    Options {
        image: run.image,
        listen: run.listen,
        scope: match namespaces.is_empty() {
            true => Scope::Cluster,
            false => Scope::Namespaces(namespaces),
        },
        election: (!run.no_leader_election).then_some(election),
        writes_per_second: run.writes_per_second,
        source_urls: run.source_urls,
        domain: run.cluster_domain.unwrap_or_else(|| {
            let resolver = std::fs::read_to_string("/etc/resolv.conf").unwrap_or_default();
            domain_of(&resolver).unwrap_or("cluster.local").to_owned()
        }),
    }
}

fn stop_on_signal() -> Result<CancellationToken> {
    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let asked = stop.clone();
    tokio::spawn(async move {
        tokio::select! { _ = terminate.recv() => {}, _ = interrupt.recv() => {} }
        tracing::info!("received a signal; shutting down");
        asked.cancel();
    });
    Ok(stop)
}
