//! Connects the PostgreSQL, MySQL and Redis protocols, gRPC, buckets and actions to the server.

use super::{Error, bind};
use crate::config::Config;
use axum::Router;
use futures::future::join_all;
use orion_engine::node::Node;
use orion_http::http::{Http, procedures};
use orion_listener::{Port, Protocol};
use orion_session::cancel::Registry;
use orion_session::{Endpoints, Gateway, Members, NodeDatabases};
use std::net::SocketAddr;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

/// The ports that the configuration enables.
pub(super) struct Listeners {
    postgres: Option<TcpListener>,
    mysql: Option<TcpListener>,
    redis: Option<TcpListener>,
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
            grpc: bind(&mut config.grpc_listen).await?,
        })
    }
}

/// The front ends of a node. They exist even without their ports, because other nodes forward to them.
pub(super) struct FrontEnds {
    postgres: Arc<orion_postgres::Server>,
    mysql: Arc<orion_mysql::Server>,
    redis: Arc<orion_redis::Server>,
    grpc: Arc<orion_grpc::Server>,
    buckets: Arc<orion_buckets::Server>,
    actions: Arc<orion_actions::Server>,
    cancellable: Arc<Registry>,
}

impl FrontEnds {
    pub(super) fn start(
        node: &Arc<Node>,
        config: &Config,
        gateway: &Gateway,
        http: &Arc<Http<NodeDatabases>>,
        feed: &Arc<orion_feed::Server>,
        stop: &CancellationToken,
    ) -> FrontEnds {
        let parts = orion_actions::Parts {
            http: Arc::clone(http),
            gateway: gateway.clone(),
            subscribers: Arc::clone(&feed.permits),
            webhook_urls: config.webhook_urls.clone(),
            outbound: config.outbound.clone(),
            stop: stop.clone(),
        };
        let actions = orion_actions::Server::start(node, parts);
        let cancellable = Registry::new(Members::of(node), http.directory.clone());
        let postgres = orion_postgres::Server::new(
            gateway.clone(),
            Arc::clone(&cancellable),
            Arc::clone(&actions),
            config.postgres_dialect,
        );
        let mysql = orion_mysql::Server::new(gateway.clone(), Arc::clone(&cancellable));
        let redis = orion_redis::Server::start(gateway.clone(), Arc::clone(node), stop.clone());
        let grpc = orion_grpc::Server::new(orion_grpc::Parts {
            gateway: gateway.clone(),
            feed: Arc::clone(feed),
            readiness: Arc::clone(&http.readiness),
            messages: http.message_limits(),
        });

        let peer_urls = config.bucket_peer_urls.clone();
        let buckets = orion_buckets::Server::start(Arc::clone(http), node, peer_urls, stop.clone());

        FrontEnds {
            postgres,
            mysql,
            redis,
            grpc,
            buckets,
            actions,
            cancellable,
        }
    }

    pub(super) fn router(&self, http: &Arc<Http<NodeDatabases>>) -> Router {
        let redis: Arc<dyn Endpoints> = self.redis.clone();
        procedures::cancel_router(Arc::clone(&self.cancellable), http.directory.is_some())
            .merge(procedures::router(http, &redis))
            .merge(self.buckets.router())
            .merge(self.actions.router())
    }

    pub(super) fn action_metrics(&self) -> Arc<orion_actions::Metrics> {
        Arc::clone(&self.actions.metrics)
    }

    /// Serves the ports until `stop`, and returns when their last connection has closed.
    pub(super) async fn serve(self, listeners: Listeners, port: Port, stop: CancellationToken) {
        let follow_health = || AbortOnDropHandle::new(tokio::spawn(Arc::clone(&self.grpc).follow_health()));
        let _health = listeners.grpc.is_some().then(follow_health);
        let ports: [(_, Arc<dyn Protocol>); 4] = [
            (listeners.postgres, self.postgres),
            (listeners.mysql, self.mysql),
            (listeners.redis, self.redis),
            (listeners.grpc, self.grpc),
        ];
        let mut serving = Vec::new();
        for (listener, protocol) in ports {
            serving.extend(listener.map(|listener| port.clone().serve(listener, protocol, stop.clone())));
        }
        join_all(serving).await;
    }
}
