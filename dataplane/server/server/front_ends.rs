//! Starts the wings of this build, and connects them to the server.

use super::{Error, bind};
use crate::config::Config;
use axum::Router;
use futures::future::{BoxFuture, join_all};
use orion_api::client::Client;
use orion_core::tasks::Tasks;
use orion_engine::node::Node;
use orion_http::http::{Http, mount, procedures};
use orion_listener::Port;
use orion_session::cancel::Registry;
use orion_session::{Gateway, Members, NodeDatabases};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;

/// The ports that the configuration enables.
#[allow(dead_code, reason = "a build can lack the wings that use these")]
pub(super) struct Listeners {
    postgres: Option<TcpListener>,
    mysql: Option<TcpListener>,
    redis: Option<TcpListener>,
    bolt: Option<TcpListener>,
    cql: Option<TcpListener>,
    aql: Option<TcpListener>,
    grpc: Option<TcpListener>,
}

impl Listeners {
    /// Binds the ports, and replaces their addresses in `config` with the bound ones.
    pub(super) async fn bind(config: &mut Config) -> Result<Listeners, Error> {
        let bind = async |address: &mut Option<SocketAddr>| {
            let Some(address) = address else { return Ok(None) };
            let listener;
            (listener, *address) = bind(*address).await?;
            Ok::<_, Error>(Some(listener))
        };
        Ok(Listeners {
            postgres: bind(&mut config.postgres_listen).await?,
            mysql: bind(&mut config.mysql_listen).await?,
            redis: bind(&mut config.redis_listen).await?,
            bolt: bind(&mut config.bolt_listen).await?,
            cql: bind(&mut config.cql_listen).await?,
            aql: bind(&mut config.aql_listen).await?,
            grpc: bind(&mut config.grpc_listen).await?,
        })
    }
}

/// What the wings get from their server.
#[allow(dead_code, reason = "a build can lack the wings that use these")]
pub(super) struct Parts<'a> {
    pub node: &'a Arc<Node>,
    pub config: &'a Config,
    pub gateway: &'a Gateway,
    pub http: &'a Arc<Http<NodeDatabases>>,
    /// A client of this server, without a token.
    pub client: Client,
    pub url: &'a str,
    pub port: &'a Port,
    pub connections_max: usize,
    pub tasks: &'a Tasks,
}

/// What the wings add to their server.
#[derive(Default)]
pub(super) struct FrontEnds {
    pub router: Router,
    pub metrics: prometheus_client::registry::Registry,
    pub ports: Ports,
}

/// The work of serving each port.
#[derive(Default)]
pub(super) struct Ports(Vec<BoxFuture<'static, ()>>);

impl Ports {
    /// Serves the ports until the server stops, and returns when their last connection has closed.
    pub(super) async fn serve(self) {
        join_all(self.0).await;
    }
}

impl FrontEnds {
    /// A wing runs even without its port, because other nodes forward to it.
    #[allow(
        unused_mut,
        unused_variables,
        reason = "a build can lack the wings that use these"
    )]
    pub(super) fn start(parts: Parts<'_>, listeners: Listeners) -> FrontEnds {
        let Parts {
            node,
            config,
            gateway,
            http,
            client,
            tasks,
            ..
        } = &parts;
        let stop = tasks.stop_token();
        let (mut all, mut routes) = (FrontEnds::default(), crate::wings::refusals());
        let cancellable = Registry::new(Members::of(node), http.directory.clone());
        all.router = procedures::cancel_router(Arc::clone(&cancellable), http.directory.is_some());
        let serve = |listener, protocol| parts.port.clone().serve(listener, protocol, stop.clone());

        #[cfg(feature = "feed")]
        let feed = {
            let groups = Arc::clone(&node.groups);
            let feed = Arc::new(orion_feed::Server {
                client: client.clone(),
                version: Box::new(move |name| {
                    let (group, database) = groups.find(name)?;
                    Some(group.durable_snapshot(&database)?.version)
                }),
                permits: orion_feed::Permits::new(parts.connections_max.div_ceil(2)),
                stop: stop.clone(),
            });
            routes.merge(orion_feed::routes(Arc::clone(&feed)));
            feed
        };
        #[cfg(feature = "actions")]
        let actions = {
            let parts = orion_actions::Parts {
                gateway: (*gateway).clone(),
                subscribers: Arc::clone(&feed.permits),
                webhook_urls: config.webhook_urls.clone(),
                outbound: config.outbound.clone(),
                tasks: (*tasks).clone(),
            };
            let actions = orion_actions::Server::start(node, parts);
            routes.merge(actions.routes());
            all.router = all
                .router
                .merge(procedures::router(http, &(Arc::clone(&actions) as _)));
            all.metrics
                .register_collector(Box::new(Arc::clone(&actions.metrics)));
            actions
        };
        #[cfg(feature = "postgres")]
        {
            let (gateway, cancellable) = ((*gateway).clone(), Arc::clone(&cancellable));
            let postgres = orion_postgres::Server::new(
                gateway,
                cancellable,
                Arc::clone(&actions),
                config.postgres_dialect,
            );
            all.ports
                .0
                .extend(listeners.postgres.map(|it| serve(it, postgres)));
        }
        #[cfg(feature = "mysql")]
        {
            let mysql = orion_mysql::Server::new((*gateway).clone(), cancellable, actions);
            all.ports.0.extend(listeners.mysql.map(|it| serve(it, mysql)));
        }
        #[cfg(feature = "redis")]
        {
            let redis = orion_redis::Server::start((*gateway).clone(), Arc::clone(node), (*tasks).clone());
            all.router = all
                .router
                .merge(procedures::router(http, &(Arc::clone(&redis) as _)));
            all.ports.0.extend(listeners.redis.map(|it| serve(it, redis)));
        }
        #[cfg(feature = "bolt")]
        {
            let bolt = orion_bolt::Server::new((*gateway).clone());
            all.router = all
                .router
                .merge(procedures::router(http, &(Arc::clone(&bolt) as _)));
            all.ports.0.extend(listeners.bolt.map(|it| serve(it, bolt)));
        }
        #[cfg(feature = "cql")]
        {
            let cql = orion_cql::Server::new((*gateway).clone(), client.clone());
            all.router = all
                .router
                .merge(procedures::router(http, &(Arc::clone(&cql) as _)));
            all.ports.0.extend(listeners.cql.map(|it| serve(it, cql)));
        }
        #[cfg(feature = "aql")]
        {
            let aql = orion_aql::Server::new((*gateway).clone(), client.clone());
            all.router = all
                .router
                .merge(procedures::router(http, &(Arc::clone(&aql) as _)));
            all.ports.0.extend(listeners.aql.map(|it| serve(it, aql)));
        }
        #[cfg(feature = "grpc")]
        if let Some(listener) = listeners.grpc {
            let grpc = orion_grpc::Server::new(orion_grpc::Parts {
                gateway: (*gateway).clone(),
                feed,
                readiness: Arc::clone(&http.readiness),
                messages: http.message_limits(),
            });
            // Clients that watch the health are told of the stop, so this lasts as long as the port.
            let health =
                tokio_util::task::AbortOnDropHandle::new(tokio::spawn(Arc::clone(&grpc).follow_health()));
            let serving = serve(listener, grpc);
            all.ports.0.push(Box::pin(async move {
                serving.await;
                drop(health);
            }));
        }
        #[cfg(feature = "buckets")]
        routes.merge(
            orion_buckets::Server::start(node, config.bucket_peer_urls.clone(), (*tasks).clone()).routes(),
        );
        #[cfg(feature = "mcp")]
        {
            use orion_engine::database::Access;
            let access = if config.mcp_allow_writes {
                Access::Write
            } else {
                Access::Read
            };
            let client = client.clone();
            routes.merge(orion_mcp::routes(orion_mcp::Server { client, access }));
        }
        #[cfg(feature = "turso-api")]
        routes.merge(orion_turso_api::routes(client.clone(), parts.url));
        #[cfg(feature = "console")]
        {
            all.router = all.router.merge(super::console::router(
                node,
                http,
                client.clone(),
                parts.url,
                config,
            ));
        }
        all.router = all.router.merge(mount(http, routes));
        all
    }
}
