//! `/{database}/mcp`: the Model Context Protocol over streamable HTTP, for AI assistants.
//!
//! The endpoint keeps no sessions, so any node can answer any request. Its `tools` are ordinary SQL requests
//! with the caller's token, which `database` sends to this server.

mod database;
mod tools;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::response::Response;
use axum::routing::post;
use database::Database;
use orion_api::client::Client;
use orion_http::http::{HttpError, client_of, read_small_body};
use orion_listener::Pace;
use orion_sqlite::sql::Access;
use rmcp::transport::streamable_http_server::session::never::NeverSessionManager;
use rmcp::transport::{StreamableHttpServerConfig, StreamableHttpService};
use std::sync::Arc;
use tools::Tools;

/// Far more than a model writes in one call.
const BODY_BYTES_MAX: u64 = 256 << 10;

/// What the endpoint needs from its server.
#[derive(Clone, Debug)]
pub struct Server {
    /// A client of the server, without a token.
    pub client: Client,
    /// The most that any token may do through the endpoint.
    pub access: Access,
    /// The minimum rate of a request body.
    pub pace: Pace,
}

/// Returns the endpoint's route. The caller must guard it against untrusted web pages.
pub fn router(server: Server) -> Router {
    Router::new()
        .route("/{database}/mcp", post(serve))
        .with_state(server)
}

async fn serve(State(server): State<Server>, request: Request) -> Result<Response, HttpError> {
    let (mut parts, body) = request.into_parts();
    let database = Database::connect(client_of(&server.client, &mut parts).await?).await?;
    let body = read_small_body(&parts.headers, body, BODY_BYTES_MAX, server.pace).await?;
    let tools = Tools {
        database,
        access: server.access,
    };
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        // The server has many names. `Http::guard_pages` protects it from DNS rebinding.
        .disable_allowed_hosts();
    let sessions = Arc::new(NeverSessionManager::default());
    let service = StreamableHttpService::new(move || Ok(tools.clone()), sessions, config);
    let response = service.handle(Request::from_parts(parts, Body::from(body))).await;
    Ok(response.map(Body::new))
}
