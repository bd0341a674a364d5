//! The JSON metrics below `/_orion/`. Each route returns the rows of a system view, as this node sees them.

use axum::routing::get;
use axum::{Json, Router};
use orion_engine::database::Databases;
use orion_engine::node::Node;
use orion_engine::views;
use orion_http::http::Http;
use serde_json::{Value, json};
use std::sync::Arc;

/// Paths and their views.
const VIEWS: [(&str, &str); 5] = [
    ("/_orion/metrics/raft", "raft_metrics"),
    ("/_orion/metrics/storage", "storage_pressure"),
    ("/_orion/metrics/idempotency", "idempotency_metrics"),
    ("/_orion/metrics/placement", "placement_metrics"),
    ("/_orion/placement/nodes", "placement_nodes"),
];

/// Returns the routes. They name databases and addresses, so the caller must guard them like the admin API.
/// `url` is where clients reach this node.
pub(crate) fn router(node: &Arc<Node>, http: Arc<Http<Arc<Databases>>>, url: &str) -> Router {
    let id = node.id();
    let reply = move |rows: Vec<Value>| Json(json!({"node": id.to_string(), "rows": rows}));
    let blob = async move || reply(vec![json!(http.service.blob_counts())]);
    let mut router = Router::new().route("/_orion/metrics/blob", get(blob));
    for (path, view) in VIEWS {
        let (node, url) = (Arc::clone(node), url.to_owned());
        let rows = async move || reply(views::as_json(view, &node, &url).unwrap_or_default());
        router = router.route(path, get(rows));
    }
    router
}
