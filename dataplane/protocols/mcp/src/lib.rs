//! `/{database}/mcp`: the Model Context Protocol over streamable HTTP, for AI assistants.
//!
//! The endpoint keeps no sessions, so any node can answer any request. Its `tools`, and the resources and
//! prompts of its `context`, are ordinary requests with the caller's token, which `database` sends to this server.
//! A call-only token gets its `procedures` instead.

mod context;
mod database;
mod procedures;
mod search;
mod tools;

use database::Database;
use http::{Method, Request};
use orion_api::client::Client;
use orion_sqlite::sql::Access;
use orion_web::{Body, Call, Reply, Routes};
use procedures::Procedures;
use rmcp::ServerHandler;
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
}

/// Returns the endpoint's route.
pub fn routes(server: Server) -> Routes {
    let mut routes = Routes::default();
    routes.add(Method::POST, "/{database}/mcp", move |call| {
        serve(server.clone(), call)
    });
    routes
}

async fn serve(server: Server, call: Call) -> Reply {
    let client = call.client(&server.client)?;
    let access = server.access;
    if call.token().is_some_and(|token| call.host.only_calls(token)) {
        return answer(call, Procedures::connect(client, access).await?).await;
    }
    let database = Database::connect(client).await?;
    answer(call, Tools { database, access }).await
}

async fn answer(mut call: Call, tools: impl ServerHandler + Clone) -> Reply {
    let body = call.read_small(BODY_BYTES_MAX).await?;
    let config = StreamableHttpServerConfig::default()
        .with_legacy_session_mode(false)
        .with_json_response(true)
        // The server has many names. It protects all mounted routes from DNS rebinding.
        .disable_allowed_hosts();
    let sessions = Arc::new(NeverSessionManager::default());
    let service = StreamableHttpService::new(move || Ok(tools.clone()), sessions, config);
    let response = service
        .handle(Request::from_parts(call.parts, Body::from(body)))
        .await;
    Ok(response.map(Body::new))
}
