//! The routes of the change feed and of MCP, which are clients of their own server.

use crate::config::Config;
use axum::Router;
use orion_api::client::Client;
use orion_engine::database::Access;
use orion_engine::node::Node;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

pub(super) fn feed(
    node: &Node,
    client: Client,
    permits: Arc<orion_feed::Permits>,
    stop: &CancellationToken,
) -> Arc<orion_feed::Server> {
    let groups = Arc::clone(&node.groups);
    Arc::new(orion_feed::Server {
        client,
        version: Box::new(move |name| {
            let (group, database) = groups.find(name)?;
            Some(group.durable_snapshot(&database)?.version)
        }),
        permits,
        stop: stop.clone(),
    })
}

pub(super) fn router(config: &Config, feed: Arc<orion_feed::Server>) -> Router {
    let client = feed.client.clone();
    orion_feed::router(feed).merge(orion_mcp::router(orion_mcp::Server {
        client,
        access: match config.mcp_allow_writes {
            true => Access::Write,
            false => Access::Read,
        },
        pace: config.http.pace,
    }))
}
