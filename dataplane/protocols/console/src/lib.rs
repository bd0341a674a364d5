//! The web console at `/_orion/console/`.
//!
//! The console is a client of its own server. It sends each request with the signed-in user's token, so the
//! server's authorization, limits and forwarding apply. [`Host`] supplies the few things that the API lacks.
//!
//! A request passes `guard`, which keeps other origins out, and `user`, which opens its `session`. A handler
//! in `pages` then renders HTML with maud, which escapes every value. The script `assets/console.js` fetches
//! these pages and submits their forms. No node keeps a session, so any node can answer any request.

mod catalog;
mod chart;
mod claims;
mod csv;
mod error;
mod extract;
mod format;
mod guard;
mod layout;
mod pages;
mod sample;
mod sampler;
mod script;
mod session;
mod table;
#[cfg(test)]
mod tests;
mod user;
mod widgets;

use axum::Router;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::routing::{MethodRouter, get, post};
use http::header;
use orion_api::NodeId;
use orion_api::client::Client;
use pages::{
    actions, branches, cell, connect, data, database, databases, diff, editor, fleet, groups, insights,
    lifecycle, login, moves, overview, restore, rollouts, row, schema, schemas, settings, standbys,
    start_move, usage,
};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::Semaphore;

/// The path prefix of all routes.
pub const ROOT: &str = "/_orion/console";

const SCRIPT: &str = "text/javascript; charset=utf-8";

/// What the console needs from its server besides the HTTP API.
pub trait Host: Send + Sync {
    /// Whether the server requires tokens.
    fn needs_tokens(&self) -> bool;
    /// The URL at which clients reach the server, without a slash at the end.
    fn url(&self) -> &str;
    /// Whether the server is in a fleet.
    fn is_in_fleet(&self) -> bool;
    /// Clients without a token for the other members of this node's groups.
    fn peers(&self) -> BTreeMap<NodeId, Client>;
    /// The ports of the other protocols.
    fn ports(&self) -> Ports;
    /// Splits SQL into its statements.
    fn split(&self, script: &str) -> Vec<String>;
}

/// The port of each protocol that is on.
#[derive(Clone, Copy, Debug, Default)]
#[allow(missing_docs, reason = "each field names its protocol")]
pub struct Ports {
    pub postgres: Option<u16>,
    pub mysql: Option<u16>,
    pub redis: Option<u16>,
    pub grpc: Option<u16>,
    pub bolt: Option<u16>,
    pub cql: Option<u16>,
    pub aql: Option<u16>,
    /// Whether they require TLS.
    pub use_tls: bool,
}

/// The state that all requests share.
struct Console {
    client: Client,
    host: Arc<dyn Host>,
    sampler: Arc<sampler::Sampler>,
    /// One permit for each script of the SQL editor whose results are in memory.
    scripts: Arc<Semaphore>,
}

type Shared = axum::extract::State<Arc<Console>>;

/// Returns the console's routes. `client` has no token, and reaches the server that serves these routes.
pub fn router(client: Client, host: Arc<dyn Host>) -> Router {
    let console = Arc::new(Console {
        client,
        host,
        sampler: Arc::default(),
        scripts: Arc::new(Semaphore::new(editor::CONCURRENT_SCRIPTS)),
    });
    let routes = Router::new()
        .route("/", get(overview::show))
        .route("/fleet", get(fleet::show))
        .route("/groups", get(groups::show))
        .route("/moves", get(moves::show))
        .route("/standbys", get(standbys::show))
        .route("/schemas", get(schemas::show))
        .route("/rollouts", get(rollouts::show_list))
        .route("/rollouts/{name}", get(rollouts::show).post(rollouts::change))
        .route("/open", get(databases::open))
        .route("/databases", get(databases::show))
        .route("/databases/{name}", get(database::show))
        .route("/new", get(lifecycle::show_new).post(lifecycle::create))
        .route("/dropped", get(lifecycle::show_dropped).post(lifecycle::undrop))
        .route("/databases/{name}/drop", post(lifecycle::drop))
        .route("/databases/{name}/data", get(data::show))
        .route("/databases/{name}/row", get(row::show).post(row::submit))
        .route(
            "/databases/{name}/connect",
            get(connect::show).post(connect::create_token),
        )
        .route("/databases/{name}/revoke", post(connect::revoke_tokens))
        .route("/databases/{name}/cell", post(cell::save))
        .route(
            "/databases/{name}/actions",
            get(actions::show).post(actions::switch),
        )
        .route("/databases/{name}/diff", get(diff::show))
        .route("/databases/{name}/reset", post(branches::reset))
        .route("/databases/{name}/ttl", post(branches::set_ttl))
        .route("/databases/{name}/usage", get(usage::show))
        .route(
            "/databases/{name}/settings",
            get(settings::show).post(settings::save),
        )
        .route("/databases/{name}/names", get(editor::names))
        .route("/databases/{name}/schema", get(schema::show))
        .route("/databases/{name}/sql", get(editor::show).post(editor::run))
        .route("/databases/{name}/rows", post(editor::rest))
        .route("/databases/{name}/insights", get(insights::show))
        .route(
            "/databases/{name}/move",
            get(start_move::show).post(start_move::submit),
        )
        .route(
            "/databases/{name}/branch",
            get(branches::show).post(restore::submit),
        )
        .route(
            "/databases/{name}/restore",
            get(restore::show_restore).post(restore::submit),
        )
        .route(
            "/{*other}",
            get(async || error::Error::NotFound("The console has no such page.".into())),
        )
        .route_layer(from_fn_with_state(Arc::clone(&console), user::authenticate))
        .route("/login", get(login::show).post(login::sign_in))
        .route("/logout", post(login::sign_out))
        .route(
            "/console.css",
            asset("text/css; charset=utf-8", include_str!("../assets/console.css")),
        )
        .route("/console.js", asset(SCRIPT, include_str!("../assets/console.js")))
        .route("/cells.js", asset(SCRIPT, include_str!("../assets/cells.js")))
        .route("/editor.js", asset(SCRIPT, include_str!("../assets/editor.js")))
        .route(
            "/highlight.js",
            asset(SCRIPT, include_str!("../assets/highlight.js")),
        )
        .route(
            "/icon.svg",
            asset("image/svg+xml", include_str!("../assets/icon.svg")),
        )
        .route_layer(from_fn(guard::same_origin))
        .with_state(console);
    Router::new().nest(ROOT, routes)
}

fn asset(content_type: &'static str, text: &'static str) -> MethodRouter<Arc<Console>> {
    get(async move || ([(header::CONTENT_TYPE, content_type)], text))
}
