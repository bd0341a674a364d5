//! `orion server`: assembles a [`Node`] and the HTTP layer in front of it into a [`Server`].
//!
//! At startup the server binds its address, starts the node, builds the routes and prints how to connect. On
//! SIGTERM or SIGINT it hands over leadership, stops accepting connections, finishes the requests in flight
//! and then stops the node.

mod add_ons;
mod admin;
mod console;
mod descriptors;
mod front_ends;
mod history;
mod imports;
mod jobs;
mod leaders;
mod limits;
mod live;
mod manifests;

use crate::config::{self, Config, Live};
use crate::metrics;
use crate::placement::{ClientTransport, Placement};
use admin::NodeAdmin;
use front_ends::{FrontEnds, Listeners};
use futures::future::{self, OptionFuture};
use futures::{FutureExt, StreamExt};
use leaders::NodeLeaders;
pub(crate) use manifests::check_is_for_here;
use manifests::{Manifests, Reconciler, Scripts};
use orion_api::exit;
use orion_core::error_chain;
use orion_core::memory_pool::{GRAIN, MemoryPool};
use orion_core::signals::Signals;
use orion_engine::database::Databases;
use orion_engine::node::{self, LifecycleError, Node};
use orion_engine::views;
use orion_http::auth::{Auth, SharedAuth};
use orion_http::hrana::{Service, StreamLimits};
use orion_http::http;
use orion_http::http::admin::Admin;
use orion_http::http::connections::{self, Connections, Loops};
use orion_http::http::gateway::{Gateway, Port};
use orion_http::http::{Dispatcher, Encrypted, Http, HttpSettings, Loopback};
use orion_storage::store::{ConfigError, Kind};
use orion_telemetry::Telemetry;
use orion_telemetry::audit::{AuditLog, Output};
use orion_telemetry::traces::Tracer;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::net::TcpListener;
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

/// How long bodies and results wait for memory. Clients wait equally long for the write lock.
const MEMORY_WAIT: Duration = Duration::from_secs(10);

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
    let take = move |live: Live| {
        let are_others = auth.replace(live.auth)?;
        takes.set_databases_max(live.databases);
        Ok(are_others)
    };
    tokio::spawn(live::keep(take, load, stop.clone()));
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
    stop: CancellationToken,
    auth: SharedAuth,
    serving: tokio::task::JoinHandle<()>,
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
            tracer: config.traces.as_ref().map(Tracer::start).transpose()?,
        });
        let loops = Arc::new(Loops::per_core().map_err(Error::Threads)?);
        orion_core::background_io::set_bytes_per_second(config.limits.background_io_bytes_per_second);
        let mut options = config.node_options();
        options.database.temp_files = descriptors::temp_files(descriptors);
        options.database.insights = orion_sqlite::sql::Insights::new(config.insights_sample_rate);
        let node = Node::start(options).await?;
        let default = config.default_database.as_ref().map(ToString::to_string);
        if node.peers().is_none() {
            node.wait_for_secrets().await;
        }
        if let Some(name) = default {
            begin_with_default(&node, name, &stop).await?;
        }
        let url = match config.public_url {
            Some(_) => config.client_url(),
            None => config.url_of(address),
        };
        views::install(&node, &url);
        let connections = Connections::new(config.http.connection_limits(most));
        let auth = SharedAuth::new(config.auth.clone());
        let manifests = Arc::new(Manifests::new(Arc::clone(&node)));
        let clients = match config.certificate {
            Some(_) => ClientTransport::Tls,
            None => ClientTransport::Plain,
        };
        let placement = Placement::new(Arc::clone(&node), auth.clone(), clients, url.clone());
        tokio::spawn(Arc::clone(&placement).run(stop.clone()));
        let admin = NodeAdmin::new(
            Arc::clone(&node),
            url.clone(),
            Arc::clone(&manifests),
            auth.clone(),
            Arc::clone(&placement),
        );
        let admin: Arc<dyn Admin> = Arc::new(admin);
        let reconciler = Arc::new(Reconciler {
            manifests,
            admin: Arc::clone(&admin),
            placement,
            // The URL is stored in statuses, so it must not change with the leader.
            url: match (&config.public_url, node.peers()) {
                (None, Some(_)) => String::new(),
                _ => url.clone(),
            },
            scripts: Scripts::new(
                node.id(),
                Arc::clone(&node.databases),
                config.source_urls.clone(),
                stop.clone(),
            ),
        });
        let until = stop.clone();
        let reconcile = node.each_hosted().for_each(move |hosted| {
            tokio::spawn(Arc::clone(&reconciler).run(hosted, until.clone()));
            future::ready(())
        });
        tokio::spawn(stop.clone().run_until_cancelled_owned(reconcile));
        let loopback = Loopback::new();
        let port = Port {
            gateway: Gateway::new(Arc::clone(&loopback)),
            certificate: config.certificate.clone(),
            connections: Arc::clone(&connections),
            loops: Arc::clone(&loops),
        };
        let front_ends = FrontEnds::start(&node, &config, &port.gateway, &stop);
        let front = front(
            &node,
            &config,
            (admin, auth.clone(), &url),
            (&connections, most),
            (&loopback, &front_ends),
            &telemetry,
            &stop,
        );
        let (home, until) = (Arc::clone(&loops), stop.clone());
        let serving = match config.certificate.clone() {
            None => tokio::spawn(connections::serve(listener, front, connections, home, until)),
            Some(certificate) => {
                tokio::spawn(certificate.clone().follow(stop.clone()));
                let listener = Encrypted {
                    listener,
                    certificate,
                };
                tokio::spawn(connections::serve(listener, front, connections, home, until))
            }
        };
        let other_ports = front_ends.serve(listeners, port, stop.clone());
        let serving = tokio::spawn(future::join(serving, other_ports).map(drop));
        Ok(Server {
            node,
            config,
            address,
            url,
            stop,
            auth,
            serving,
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
        println!("  console       {url}/_orion/console/");
        if let Some(address) = self.postgres_address() {
            println!("  postgres      {address}");
        }
        if let Some(address) = self.redis_address() {
            println!("  redis         {address}");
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
        println!("Connect:");
        println!("  orion cli {url}");
        let (token, header) = match self.config.auth {
            Auth::Enabled(_) => (
                ", authToken: \"…\"",
                " -H \"authorization: Bearer $ORION_AUTH_TOKEN\"",
            ),
            Auth::Disabled => ("", ""),
        };
        println!("  createClient({{ url: \"{url}/<database>/\"{token} }})   // @libsql/client");
        println!(
            "  curl{header} {url}/v2/pipeline -d '{{\"requests\":[{{\"type\":\"execute\",\"stmt\":{{\"sql\":\"SELECT 1\"}}}},{{\"type\":\"close\"}}]}}'"
        );
    }

    /// Shuts down gracefully.
    pub async fn stop(self) {
        // Hand over first, so that this node still forwards requests while the new leader takes over.
        self.node.hand_over().await;
        self.stop.cancel();
        let forwarded = OptionFuture::from(self.node.peers().map(|peers| peers.finish_forwarded()));
        if tokio::time::timeout(DRAIN, future::join(self.serving, forwarded))
            .await
            .is_err()
        {
            tracing::warn!("some requests did not finish before the shutdown deadline");
        }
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

/// Only a restart ends a stuck statement. The failing probe makes Kubernetes send SIGTERM, on which the node
/// hands over its leadership and exits without waiting for those threads.
fn liveness(node: Arc<Node>, stuck_max: usize) -> http::Readiness {
    Arc::new(move || match node.threads.written_off() {
        stuck if stuck_max > 0 && stuck > stuck_max => Err(format!(
            "stuck statements hold {stuck} threads, more than limits.stuck_threads ({stuck_max}); restart this node"
        )),
        _ => Ok(()),
    })
}

fn front(
    node: &Arc<Node>,
    config: &Config,
    (admin, auth, url): (Arc<dyn Admin>, SharedAuth, &str),
    (connections, most): (&Arc<Connections>, usize),
    (loopback, front_ends): (&Arc<Loopback<Arc<Databases>>>, &FrontEnds),
    telemetry: &Arc<Telemetry>,
    stop: &CancellationToken,
) -> Arc<Dispatcher<Arc<Databases>>> {
    let streams = StreamLimits {
        connected_per_node: config.http.streams_total,
        // Each database enforces its own limit.
        connected_per_database: config.http.streams_total,
        ..StreamLimits::default()
    };
    let service = Service::new(
        node.id(),
        streams,
        MemoryPool::new(config.http.reply_bytes_total, 0, MEMORY_WAIT),
    );
    let ready = Arc::clone(node);
    let default = config.default_database.as_ref().map(ToString::to_string);
    let body_bytes_max = HttpSettings::default().body_bytes_max;
    let shared = Arc::new(Http::<Arc<Databases>> {
        databases: Arc::clone(&node.databases),
        service,
        auth,
        liveness: liveness(Arc::clone(node), config.limits.stuck_threads),
        readiness: Arc::new(move || {
            if let Some(why) = ready.hosted().iter().find_map(|hosted| hosted.group.retired()) {
                return Err(why.to_owned());
            }
            if !ready.is_ready() {
                return Err(
                    "this node is not ready: it has not joined its group, is cut off from it, lags behind \
                     the group or its log archive, has a full or hanging disk, or the group has no \
                     leader"
                        .to_owned(),
                );
            }
            // Readiness does not wait for a default database that was dropped.
            let was_made = |name: &str| ready.databases.exists(name) || !ready.named(name).is_empty();
            match default.as_ref().filter(|name| !was_made(name)) {
                Some(name) => Err(format!("the default database {name} has not been created yet")),
                None => Ok(()),
            }
        }),
        bodies: MemoryPool::new(
            config.http.body_bytes_total,
            body_bytes_max as u64 + GRAIN,
            MEMORY_WAIT,
        ),
        requests: orion_http::hrana::ConnectionPermits::new(usize::MAX, most - most / 4),
        errors: Default::default(),
        has_warned_of_default: Default::default(),
        settings: HttpSettings {
            body_bytes_max,
            body_pace: config.http.pace,
            node: node.id().to_string(),
            default_database: config.default_database.as_ref().map(ToString::to_string),
            base_url: config.http.base_url.clone(),
            public_host: config
                .public_url
                .as_ref()
                .and_then(|url| url.host_str())
                .map(|host| host.trim_matches(['[', ']']).to_owned()),
        },
    });
    let (expiring, groups, stopped) = (Arc::clone(&shared), Arc::clone(&node.groups), stop.clone());
    tokio::spawn(async move {
        let mut ticks = tokio::time::interval(Duration::from_secs(5));
        while stopped.run_until_cancelled(ticks.tick()).await.is_some() {
            expiring.service.expire(Instant::now(), |id| groups.has_lost(id));
        }
    });
    let transfers = http::admin::transfer_router(Arc::clone(&admin));
    let admin = http::admin::router(admin).merge(metrics::json::router(node, Arc::clone(&shared), url));
    let metrics = metrics::router(
        Arc::clone(node),
        Arc::clone(&shared),
        Arc::clone(connections),
        telemetry,
    );
    let metrics = match config.metrics_public {
        true => metrics,
        false => shared.guard_admin(metrics),
    };
    let others = shared.guard_admin(admin).merge(metrics).merge(transfers);
    let others = others.merge(http::replica::router(Arc::clone(&shared)));
    let others = others.merge(http::insights::router(Arc::clone(&shared), Arc::clone(node)));
    let others = others.merge(front_ends.router());
    let add_ons = add_ons::router(node, config, loopback.client(), most, stop);
    let others = others.merge(shared.guard_pages(add_ons));
    let others = others.merge(console::router(node, &shared, loopback.client()));
    let router = http::router(Arc::clone(&shared), others);
    let observer = http::Observer::new(telemetry, node.id().to_string());
    let router = match &observer {
        Some(observer) => observer.instrument(router),
        None => router,
    };
    let leaders = node.peers().map(|peers| {
        peers.set_router(router.clone());
        Arc::new(NodeLeaders::new(Arc::clone(node), Arc::clone(peers))) as _
    });
    let dispatcher = Dispatcher::observed(shared, router, leaders, observer);
    loopback.connect(&dispatcher);
    dispatcher
}

/// The pause between attempts to create the default database.
const DEFAULT_AGAIN: Duration = Duration::from_secs(5);

/// How long a single node that has other databases waits at startup for the default database.
const DEFAULT_WAIT: Duration = Duration::from_secs(1);

/// INVARIANT: a failure to create the default database does not keep other databases from being served.
/// Tested by `a_node_starts_though_its_default_database_cannot_be_made_again`.
async fn begin_with_default(
    node: &Arc<Node>,
    name: String,
    stop: &CancellationToken,
) -> Result<(), LifecycleError> {
    if is_default_settled(node, &name) {
        return Ok(());
    }
    let (is_uncontended, catalog) = (node.peers().is_none(), &node.home.group.catalog);
    if is_uncontended && catalog.served() == 0 && !catalog.has_ended() && !node.databases.exists(&name) {
        let made = node.create(None, &name, orion_core::entry::Limits::default(), None);
        return made.await.map(drop);
    }
    let making = tokio::spawn(
        stop.clone()
            .run_until_cancelled_owned(make_default(Arc::clone(node), name)),
    );
    // In a cluster the future leader creates it, so startup does not wait.
    if is_uncontended {
        let _ = tokio::time::timeout(DEFAULT_WAIT, making).await;
    }
    Ok(())
}

/// Whether the default database must not be created: it has moved to another group, or the home is drained.
fn is_default_settled(node: &Node, name: &str) -> bool {
    node.home.placement().drain || node.named(name).iter().any(|info| info.moved_at_ms.is_some())
}

/// Creates the default database, if it does not exist, when this node first leads.
async fn make_default(node: Arc<Node>, name: String) {
    let home = Arc::clone(&node.home);
    let mut changes = home.group.leadership_changes();
    loop {
        if home.group.serves() {
            if node.databases.exists(&name) || is_default_settled(&node, &name) {
                return;
            }
            match node
                .create(None, &name, orion_core::entry::Limits::default(), None)
                .await
            {
                Ok(_) => return,
                Err(error) => tracing::warn!(
                    database = name,
                    error = error_chain::text(&error),
                    "cannot create the default database; retrying"
                ),
            }
        }
        // Also retry without a change of leader, because the object store may have been briefly unavailable.
        if let Ok(Err(_)) = tokio::time::timeout(DEFAULT_AGAIN, changes.changed()).await {
            return;
        }
    }
}
