//! `orion server`: assembles a [`Node`] and the protocols in front of it into a [`Server`].
//!
//! At startup the server binds its address, starts the node, builds the routes and prints how to connect. On
//! SIGTERM or SIGINT it hands over leadership, stops accepting connections, finishes the requests in flight
//! and then stops the node.

#[cfg(feature = "console")]
mod console;
mod default_database;
mod descriptors;
mod front_ends;
mod live;
mod other_wings;
mod routes;
#[cfg(any(feature = "mysql", feature = "postgres"))]
mod scratch;

#[cfg(any(feature = "mysql", feature = "postgres"))]
pub(crate) use scratch::Scratch;

use crate::config::{self, Config, Live};
use front_ends::{FrontEnds, Listeners};
use futures::future::{self, OptionFuture};
use orion_api::exit;
use orion_control::Control;
use orion_core::signals::Signals;
use orion_core::tasks::Tasks;
use orion_engine::node::{self, Node};
use orion_engine::views;
use orion_listener::Port;
use orion_listener::connections::{Connections, Loops};
use orion_placement::{ClientTransport, Fleet, Placement};
use orion_session::auth::{Auth, SharedAuth};
use orion_session::observe::Observer;
use orion_session::{Gateway, Members, usage};
use orion_storage::store::{ConfigError, Kind};
use orion_telemetry::Telemetry;
use orion_telemetry::audit::{AuditLog, Output};
use orion_telemetry::traces::Tracer;
use routes::Routes;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// Why the server does not start, or stopped by itself.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The node failed to start or to keep running.
    #[error(transparent)]
    Node(#[from] node::Error),
    /// The default database could not be created.
    #[error("cannot create the default database")]
    DefaultDatabase(#[from] node::LifecycleError),
    /// The address cannot be listened on.
    #[error("cannot listen on {address}; is another server running there?")]
    Listen {
        /// The address.
        address: SocketAddr,
        /// The I/O error.
        #[source]
        source: std::io::Error,
    },
    /// `limits.connections_max` exceeds what the file descriptor limit allows.
    #[error(
        "limits.connections_max is {wish}, but {descriptors} file descriptors allow only {room} \
         connections; raise the hard limit (ulimit -Hn) or lower the setting"
    )]
    Descriptors {
        /// The configured number of connections.
        wish: usize,
        /// The file descriptor limit of the process.
        descriptors: u64,
        /// The number of connections that this limit allows.
        room: usize,
    },
    /// The threads that serve connections cannot be started.
    #[error("cannot start the threads that serve connections")]
    Threads(#[source] std::io::Error),
    /// Traces or the audit log cannot be started.
    #[error(transparent)]
    Telemetry(#[from] orion_telemetry::Error),
    /// Signals cannot be received.
    #[error("cannot install signal handlers")]
    Signals(#[source] std::io::Error),
    /// A second interrupt arrived during the shutdown.
    #[error("the shutdown was interrupted; acknowledged writes are in the log, but may not be archived yet")]
    StopCutShort,
}

impl Error {
    /// The exit code, which tells a supervisor the kind of failure. See [`exit`].
    pub fn exit_code(&self) -> u8 {
        use node::Error as N;
        let of_store = |kind| match kind {
            Kind::Denied => exit::OBJECT_STORE_DENIED,
            Kind::Unavailable => exit::OBJECT_STORE_UNAVAILABLE,
            _ => OTHER_FAILURE,
        };
        match self {
            Error::Node(N::Owner(error)) => of_store(error.kind()),
            Error::Node(N::StoreSilent(_) | N::StoreMissing(_)) => exit::OBJECT_STORE_UNAVAILABLE,
            Error::Node(N::Store(ConfigError::Credentials(_))) => exit::OBJECT_STORE_DENIED,
            Error::Node(N::OtherFounder { .. } | N::OtherStore(_) | N::Over { .. } | N::TakenOver { .. }) => {
                exit::GROUP_ELSEWHERE
            }
            _ => OTHER_FAILURE,
        }
    }
}

/// The exit code for all other errors.
const OTHER_FAILURE: u8 = 1;

/// How long requests in flight have to end at a stop.
const DRAIN: Duration = Duration::from_secs(10);

/// Runs until SIGTERM or SIGINT, or until a group cannot continue in this process, which a restart may fix.
///
/// `load` reads the settings that change without a restart: keys, tokens and the limit on databases.
pub async fn run<L>(config: Config, load: L) -> Result<(), Error>
where
    L: Fn() -> Result<Live, config::Error> + Clone + Send + 'static,
{
    let stop = CancellationToken::new();
    let mut signals = Signals::catch().map_err(Error::Signals)?;
    // Startup may wait a long time for the object store, and is safe to cancel at any point. Tested by
    // `a_start_that_waits_is_ended_by_a_signal`.
    let server = tokio::select! {
        biased;
        started = Server::start(config, stop.clone()) => started?,
        signal = signals.first() => {
            tracing::info!("{signal}: startup cancelled");
            return Ok(());
        }
    };
    match server.config.audit {
        // Programs read the standard output as JSON lines.
        Some(Output::Stdout) => tracing::info!(url = server.url, "listening"),
        _ => server.announce(),
    }
    let node = Arc::clone(&server.node);
    let (auth, takes) = (server.auth.clone(), Arc::clone(&node));
    let fleet = server.fleet.clone();
    let root_keys = watch::Sender::new(server.config.root_keys.clone());
    server
        .tasks
        .spawn(live::rotate(Arc::clone(&node), root_keys.subscribe()));
    let take = move |live: Live| {
        live::offer(&root_keys, live.root_keys);
        let are_others = auth.replace(live.auth)?;
        takes.set_databases_max(live.databases);
        takes.set_listed_peers(&live.peers);
        if let Some(fleet) = &fleet {
            fleet.reload(live.fleet);
        }
        Ok(are_others)
    };
    server.tasks.spawn(server.auth.clone().keep_issuers_current());
    server.tasks.spawn(live::keep(take, load, stop.clone()));
    let ended = tokio::select! {
        signal = signals.first() => Ok(signal),
        error = node.failed() => Err(Error::Node(error)),
    };
    if let Ok(signal) = ended {
        tracing::info!("{signal}: stopping");
    }
    // Only SIGINT aborts the shutdown, because supervisors routinely repeat SIGTERM. Tested by
    // `a_stop_is_cut_short_by_another_interrupt`.
    tokio::select! {
        () = server.stop() => ended.map(drop),
        () = signals.interrupt() => ended.and(Err(Error::StopCutShort)),
    }
}

/// A running server.
pub struct Server {
    node: Arc<Node>,
    config: Config,
    address: SocketAddr,
    /// Base URL for clients.
    url: String,
    auth: SharedAuth,
    fleet: Option<Arc<Fleet>>,
    tasks: Tasks,
    /// Kept until the node has stopped, because the node may wait for tasks that requests started on them.
    loops: Arc<Loops>,
    telemetry: Arc<Telemetry>,
}

impl std::fmt::Debug for Server {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Server")
            .field("address", &self.address)
            .finish_non_exhaustive()
    }
}

impl Server {
    /// Starts and listens.
    pub async fn start(mut config: Config, stop: CancellationToken) -> Result<Server, Error> {
        let descriptors = descriptors::raise();
        let most = descriptors::connections(config.http.connections_max, descriptors)?;
        // First, so that a second server on the same address does not get as far as the data.
        let (listener, address) = bind(config.listen).await?;
        let listeners = Listeners::bind(&mut config).await?;
        let telemetry = Arc::new(Telemetry {
            audit: config.audit.as_ref().map(AuditLog::open).transpose()?,
            audits_writes: config.audit_writes,
            tracer: config.traces.as_ref().map(Tracer::start).transpose()?,
        });
        let loops = Arc::new(Loops::per_core().map_err(Error::Threads)?);
        orion_core::background_io::set_bytes_per_second(config.limits.background_io_bytes_per_second);
        let mut options = config.node_options();
        options.database.temp_files = descriptors::temp_files(descriptors);
        options.database.insights = orion_sqlite::sql::Insights::new(config.insights_sample_rate);
        let node = Node::start(options).await?;
        let tasks = Tasks::new(stop);
        if node.peers().is_none() {
            node.wait_for_secrets().await;
        }
        if let Some(name) = &config.default_database {
            default_database::ensure(&node, name.to_string(), config.fleet.is_some(), &tasks).await?;
        }
        let url = match config.public_url {
            Some(_) => config.client_url(),
            None => config.url_of(address),
        };
        views::install(&node, &url);
        let fleet = config.fleet.clone();
        let fleet = fleet.map(|settings| Arc::new(Fleet::new(&node, settings, config.url_of(address))));
        let http = routes::shared_state(&node, &config, fleet.as_deref(), most, &tasks);
        let auth = http.auth.clone();
        let clients = match &config.certificate {
            Some(certificate) if !certificate.is_optional() => ClientTransport::Tls,
            _ => ClientTransport::Plain,
        };
        // Other groups forward to this URL, and the public one may lead back to them.
        let own_url = config.fleet.as_ref().and_then(|fleet| fleet.url.clone());
        let placement = Placement::new(
            Arc::clone(&node),
            auth.clone(),
            clients,
            own_url.unwrap_or_else(|| url.clone()),
        );
        if let Some(fleet) = &fleet {
            placement.join(Arc::clone(fleet));
        }
        tasks.spawn_to_its_end(Arc::clone(&placement).run(tasks.stop_token().clone()));
        let control = Control {
            node: Arc::clone(&node),
            sessions: Arc::clone(&http.sessions),
            placement: Arc::clone(&placement),
            url: url.clone(),
            is_url_stable: config.public_url.is_some() || node.peers().is_none(),
            source_urls: config.source_urls.clone(),
        };
        let leaders = node.peers().map(|_| Arc::new(Members::of(&node)) as _);
        let observer = Observer::new(&telemetry, node.id().to_string());
        let gateway = Gateway::new(Arc::clone(&http.sessions), leaders, observer);
        let loopback = orion_http::http::Loopback::new();
        let port = Port {
            messages: http.message_limits(),
            certificate: config.certificate.clone(),
            connections: Connections::new(config.http.connection_limits(most)),
            loops: Arc::clone(&loops),
        };
        let parts = front_ends::Parts {
            node: &node,
            config: &config,
            gateway: &gateway,
            http: &http,
            client: loopback.client(),
            url: &url,
            port: &port,
            connections_max: most,
            tasks: &tasks,
        };
        let FrontEnds {
            router,
            mut metrics,
            ports,
        } = FrontEnds::start(parts, listeners);
        let other_wings = prometheus_client::metrics::gauge::Gauge::default();
        let help = "Members of this node's groups whose builds have other wings than its own";
        metrics.register("orion_members_with_other_wings", help, other_wings.clone());
        tasks.spawn(other_wings::watch(Members::of(&node), other_wings));
        let routes = Routes {
            node: &node,
            config: &config,
            url: &url,
            admin: control.start(&tasks, &mut metrics),
            placement: &placement,
            front_ends: router,
            metrics,
            http,
            gateway,
            connections: &port.connections,
            loopback,
            telemetry: &telemetry,
        };
        tasks.spawn_to_its_end(
            routes
                .build()
                .start(listener, port.clone(), tasks.stop_token().clone()),
        );
        if let Some(certificate) = config.certificate.clone() {
            tasks.spawn(certificate.follow(tasks.stop_token().clone()));
        }
        tasks.spawn_to_its_end(ports.serve());
        Ok(Server {
            node,
            config,
            address,
            url,
            auth,
            fleet,
            tasks,
            loops,
            telemetry,
        })
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Where it serves the PostgreSQL protocol.
    pub fn postgres_address(&self) -> Option<SocketAddr> {
        self.config.postgres_listen
    }

    /// Where it serves the Redis protocol.
    pub fn redis_address(&self) -> Option<SocketAddr> {
        self.config.redis_listen
    }

    /// Where it serves Bolt.
    pub fn bolt_address(&self) -> Option<SocketAddr> {
        self.config.bolt_listen
    }

    /// Where it serves CQL.
    pub fn cql_address(&self) -> Option<SocketAddr> {
        self.config.cql_listen
    }

    /// Where it serves AQL.
    pub fn aql_address(&self) -> Option<SocketAddr> {
        self.config.aql_listen
    }

    /// Where it serves the MySQL protocol.
    pub fn mysql_address(&self) -> Option<SocketAddr> {
        self.config.mysql_listen
    }

    /// Where it serves gRPC.
    pub fn grpc_address(&self) -> Option<SocketAddr> {
        self.config.grpc_listen
    }

    /// The node behind it.
    pub fn node(&self) -> &Arc<Node> {
        &self.node
    }

    /// Prints the server's addresses and how to connect.
    #[expect(
        clippy::print_stdout,
        reason = "what a person who starts the server needs to see"
    )]
    fn announce(&self) {
        let url = &self.url;
        let state = match self.config.cluster {
            None => "is ready",
            Some(_) => "is listening; /readyz reports when it has joined its group",
        };
        println!("Orion {} {state}", env!("CARGO_PKG_VERSION"));
        println!("  endpoint      {url}");
        if cfg!(feature = "console") {
            println!("  console       {url}/_orion/console/");
        }
        if let Some(address) = self.postgres_address() {
            println!("  postgres      {address}");
        }
        if let Some(address) = self.redis_address() {
            println!("  redis         {address}");
        }
        if let Some(address) = self.bolt_address() {
            println!("  bolt          {address}");
        }
        if let Some(address) = self.cql_address() {
            println!("  cql           {address}");
        }
        if let Some(address) = self.aql_address() {
            println!("  aql           {address}");
        }
        if let Some(address) = self.mysql_address() {
            println!("  mysql         {address}");
        }
        if let Some(address) = self.grpc_address() {
            println!("  grpc          {address}");
        }
        println!("  data          {}", self.config.data_dir.display());
        println!("  object store  {}", self.config.object_store.url);
        match &self.config.cluster {
            None => println!("  group         {} (this node leads)", self.config.group),
            Some(cluster) => println!(
                "  group         {} (peer address {})",
                self.config.group, cluster.advertise
            ),
        }
        for hosted in &self.node.all_hosted()[1..] {
            println!("                {}", hosted.group.name);
        }
        if let Some(name) = &self.config.default_database {
            println!("  database      {name}: {url}/{name}/");
        }
        if let Auth::Enabled(_) = self.config.auth {
            println!(
                "  auth          token required; create one with `orion token create --admin` and set ORION_AUTH_TOKEN"
            );
        }
        let database = match self.config.default_database {
            Some(_) => url.to_string(),
            None => format!("{url}/<database>"),
        };
        println!("Connect:");
        println!("  orion cli {database}");
        let (token, header) = match self.config.auth {
            Auth::Enabled(_) => (
                ", authToken: \"…\"",
                " -H \"authorization: Bearer $ORION_AUTH_TOKEN\"",
            ),
            Auth::Disabled => ("", ""),
        };
        println!("  createClient({{ url: \"{url}/<database>/\"{token} }})   // @libsql/client");
        println!(
            "  curl{header} {database}/v2/pipeline -d '{{\"requests\":[{{\"type\":\"execute\",\"stmt\":{{\"sql\":\"SELECT 1\"}}}},{{\"type\":\"close\"}}]}}'"
        );
    }

    /// Shuts down gracefully.
    pub async fn stop(self) {
        // All members may be stopping, and then the group soon has no leader.
        usage::hand_in(&self.node).await;
        // Hand over first, so that this node still forwards requests while the new leader takes over.
        self.node.hand_over().await;
        let forwarded = OptionFuture::from(self.node.peers().map(|peers| peers.finish_forwarded()));
        if tokio::time::timeout(DRAIN, future::join(self.tasks.end(), forwarded))
            .await
            .is_err()
        {
            tracing::warn!("some requests did not finish before the shutdown deadline");
        }
        usage::hand_in(&self.node).await;
        self.node.stop().await;
        drop(self.loops);
        if let Err(error) = tokio::task::spawn_blocking(move || self.telemetry.close()).await {
            tracing::warn!(%error, "cannot flush traces and the audit log");
        }
    }
}

/// Returns a listener and its address, which differs from `address` if that has port 0.
async fn bind(address: SocketAddr) -> Result<(TcpListener, SocketAddr), Error> {
    let failed = |source| Error::Listen { address, source };
    let listener = TcpListener::bind(address).await.map_err(failed)?;
    let address = listener.local_addr().map_err(failed)?;
    Ok((listener, address))
}
