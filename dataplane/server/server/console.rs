//! Connects the web console to this node.

use crate::config::Config;
use axum::Router;
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::get;
use http::{HeaderMap, header};
use orion_api::client::Client;
use orion_api::{Code, NodeId};
use orion_console::Ports;
use orion_engine::database::Databases;
use orion_engine::node::Node;
use orion_http::http::{Http, HttpError};
use orion_session::Members;
use orion_session::auth::SharedAuth;
use orion_sqlite::sql::Splitter;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Returns the console's routes. `client` reaches this server.
pub(super) fn router(
    node: &Arc<Node>,
    http: &Arc<Http<Arc<Databases>>>,
    client: Client,
    url: &str,
    config: &Config,
) -> Router {
    let port = |address: Option<std::net::SocketAddr>| address.map(|address| address.port());
    let host = NodeHost {
        ports: Ports {
            postgres: port(config.postgres_listen),
            mysql: port(config.mysql_listen),
            redis: port(config.redis_listen),
            bolt: port(config.bolt_listen),
            cql: port(config.cql_listen),
            aql: port(config.aql_listen),
            grpc: port(config.grpc_listen),
            use_tls: config.certificate.is_some(),
        },
        node: Arc::clone(node),
        url: url.to_owned(),
        auth: http.auth.clone(),
        is_in_fleet: http.sessions.directory.is_some(),
    };
    http.guard_pages(orion_console::router(client, Arc::new(host)))
        .route("/", get(root))
}

/// Sends a browser to the console. For other clients, `/` only takes statements.
async fn root(headers: HeaderMap) -> Response {
    let accept = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    // Some HTTP libraries ask for HTML by default, but name no language.
    if accept.is_some_and(|types| types.contains("text/html"))
        && headers.contains_key(header::ACCEPT_LANGUAGE)
    {
        return Redirect::to(&format!("{}/", orion_console::ROOT)).into_response();
    }
    let error = HttpError::new(Code::MethodNotAllowed, "this method is not allowed on this path");
    ([(header::ALLOW, "POST")], error).into_response()
}

struct NodeHost {
    node: Arc<Node>,
    url: String,
    auth: SharedAuth,
    is_in_fleet: bool,
    ports: Ports,
}

impl orion_console::Host for NodeHost {
    fn needs_tokens(&self) -> bool {
        self.auth.needs_tokens()
    }

    fn url(&self) -> &str {
        &self.url
    }

    fn is_in_fleet(&self) -> bool {
        self.is_in_fleet
    }

    fn peers(&self) -> BTreeMap<NodeId, Client> {
        let members = Members::of(&self.node);
        let with_client = |id| Some((id, members.client(id)?));
        members.others().into_iter().filter_map(with_client).collect()
    }

    fn ports(&self) -> Ports {
        self.ports
    }

    fn split(&self, script: &str) -> Vec<String> {
        let mut splitter = Splitter::default();
        let mut statements = splitter.line(script);
        statements.extend(splitter.take_rest());
        statements
    }
}
