//! Builds the state that all requests share, and the routes of the HTTP port.

use crate::config::Config;
use crate::metrics;
use axum::Router;
use orion_core::memory_pool::{GRAIN, MemoryPool};
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_http::http::admin::Admin;
use orion_http::http::{self, Http, HttpSettings, Loopback, Readiness};
use orion_listener::connections::Connections;
use orion_placement::{Fleet, Placement};
use orion_session::auth::SharedAuth;
use orion_session::hrana::{ConnectionPermits, Service, StreamLimits};
use orion_session::{Gateway, NodeDatabases, Sessions, Templates};
use orion_telemetry::Telemetry;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long bodies and results wait for memory. Clients wait equally long for the write lock.
const MEMORY_WAIT: Duration = Duration::from_secs(10);

/// The interval at which idle streams are closed.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(5);

pub(super) fn shared_state(
    node: &Arc<Node>,
    config: &Config,
    fleet: Option<&Fleet>,
    connections_max: usize,
    tasks: &Tasks,
) -> Arc<Http<NodeDatabases>> {
    let settings = HttpSettings {
        body_pace: config.http.pace,
        wings: crate::wings::built(),
        node: node.id().to_string(),
        default_database: config.default_database.as_ref().map(ToString::to_string),
        base_url: config.http.base_url.clone(),
        public_host: (config.public_url.as_ref())
            .and_then(|url| url.host_str())
            .map(|host| host.trim_matches(['[', ']']).to_owned()),
        ..HttpSettings::default()
    };
    let streams = StreamLimits {
        connected_per_node: config.http.streams_total,
        // Each database enforces its own limit.
        connected_per_database: config.http.streams_total,
        ..StreamLimits::default()
    };
    let replies = MemoryPool::new(config.http.reply_bytes_total, 0, MEMORY_WAIT);
    let largest_body = settings.body_bytes_max as u64 + GRAIN;
    let sessions = Arc::new(Sessions {
        databases: Arc::clone(&node.databases),
        directory: fleet.map(|fleet| Arc::clone(&fleet.directory)),
        service: Service::new(node.id(), streams, replies).with_views(Arc::clone(&node.databases)),
        auth: SharedAuth::new(config.auth.clone()),
        bodies: MemoryPool::new(config.http.body_bytes_total, largest_body, MEMORY_WAIT),
        requests: ConnectionPermits::new(usize::MAX, connections_max - connections_max / 4),
        errors: Default::default(),
        templates: Templates::new(config.templates.clone()),
        default_database: settings.default_database.clone(),
        has_warned_of_default: Default::default(),
    });
    let (expiring, groups) = (Arc::clone(&sessions), Arc::clone(&node.groups));
    tasks.spawn(async move {
        let mut ticks = orion_core::tasks::every(EXPIRY_INTERVAL);
        loop {
            ticks.tick().await;
            expiring.service.expire(Instant::now(), |id| groups.has_lost(id));
        }
    });
    Arc::new(Http {
        sessions,
        liveness: liveness(Arc::clone(node), config.limits.stuck_threads),
        // In a fleet, another group may have the default database.
        readiness: readiness(
            Arc::clone(node),
            settings.default_database.clone().filter(|_| fleet.is_none()),
        ),
        settings,
    })
}

/// Only a restart ends a stuck statement. The failing probe makes Kubernetes send SIGTERM, on which the node
/// hands over its leadership and exits without waiting for those threads.
fn liveness(node: Arc<Node>, stuck_max: usize) -> Readiness {
    Arc::new(move || match node.threads.written_off() {
        stuck if stuck_max > 0 && stuck > stuck_max => Err(format!(
            "stuck statements hold {stuck} threads, more than limits.stuck_threads ({stuck_max}); restart this node"
        )),
        _ => Ok(()),
    })
}

fn readiness(node: Arc<Node>, default: Option<String>) -> Readiness {
    Arc::new(move || {
        if let Some(why) = node.hosted().iter().find_map(|hosted| hosted.group.retired()) {
            return Err(why.to_owned());
        }
        if node.groups.live().iter().any(|group| group.awaits_store()) {
            return Err(orion_group::group::Error::AwaitsStore.to_string());
        }
        node.home.group.check_founded().map_err(|why| why.to_string())?;
        if !node.is_ready() {
            return Err(
                "this node is not ready: it has not joined its group, is cut off from it, lags behind \
                     the group or its log archive, has a full or hanging disk, or the group has no \
                     leader"
                    .to_owned(),
            );
        }
        // Readiness does not wait for a default database that was dropped.
        let is_standby = node.home.group.catalog.following().is_some();
        let was_made = |name: &str| is_standby || node.databases.exists(name) || !node.named(name).is_empty();
        match default.as_ref().filter(|name| !was_made(name)) {
            Some(name) => Err(format!("the default database {name} has not been created yet")),
            None => Ok(()),
        }
    })
}

/// What the routes of the HTTP port are built from.
pub(super) struct Routes<'a> {
    pub(super) node: &'a Arc<Node>,
    pub(super) config: &'a Config,
    pub(super) url: &'a str,
    pub(super) http: Arc<Http<NodeDatabases>>,
    pub(super) gateway: Gateway,
    pub(super) admin: Arc<dyn Admin>,
    pub(super) placement: &'a Arc<Placement>,
    /// The routes of the other protocols.
    pub(super) front_ends: Router,
    pub(super) metrics: prometheus_client::registry::Registry,
    pub(super) connections: &'a Arc<Connections>,
    pub(super) loopback: Arc<Loopback<NodeDatabases>>,
    pub(super) telemetry: &'a Arc<Telemetry>,
}

impl Routes<'_> {
    pub(super) fn build(self) -> http::Server {
        let Routes {
            node,
            config,
            http: shared,
            loopback,
            ..
        } = self;
        shared.templates.connect(loopback.client());
        let transfers = http::admin::transfer_router(Arc::clone(&self.admin));
        let admin = http::admin::router(Arc::clone(&self.admin));
        let admin = match self.placement.locator(self.admin) {
            Some(locator) => http::admin::cover_fleet(admin, locator),
            None => admin,
        };
        let admin = admin.merge(metrics::json::router(node, Arc::clone(&shared), self.url));
        let connections = Arc::clone(self.connections);
        let metrics = metrics::router(
            Arc::clone(node),
            Arc::clone(&shared),
            connections,
            self.telemetry,
            self.placement.fleet().cloned(),
            self.metrics,
        );
        let metrics = match config.metrics_public {
            true => metrics,
            false => shared.guard_admin(metrics),
        };
        let others = (shared.guard_admin(admin).merge(metrics).merge(transfers))
            .merge(http::mount(&shared, self.placement.fleet_routes()))
            .merge(self.front_ends);
        http::Server {
            node: Arc::clone(node),
            http: shared,
            gateway: self.gateway,
            others,
            loopback,
        }
    }
}
