//! The admin routes for fleets. The test sets the reports and the plan.

use crate::nodes::{Answer, Node, Own, ok};
use axum::extract::{Path, State};
use axum::routing::{get, put};
use axum::{Json, Router};
use orion_api::admin::{ChangePin, Fleet};
use serde_json::json;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

/// What a group of a fleet knows.
pub struct Member {
    pub name: &'static str,
    pub fleet: Arc<Mutex<Fleet>>,
    pub pinned: BTreeSet<String>,
}

pub fn routes() -> Router<Node> {
    Router::new()
        .route("/_orion/v1/fleet", get(describe))
        .route("/_orion/v1/databases/{name}/explanation", get(explain))
        .route("/_orion/v1/databases/{name}/pin", put(pin))
}

async fn describe(State(node): Own) -> Answer {
    let cluster = node.cluster.lock().expect("no panic");
    ok(&*cluster
        .fleet
        .as_ref()
        .expect("a fleet")
        .fleet
        .lock()
        .expect("no panic"))
}

async fn explain(State(node): Own, Path(name): Path<String>) -> Answer {
    let cluster = node.cluster.lock().expect("no panic");
    let member = cluster.fleet.as_ref().expect("a fleet");
    let cause = if cluster.databases[&name].epoch.0 == 1 {
        "placed"
    } else {
        "load"
    };
    let pinned = member.pinned.contains(&name);
    ok(
        &json!({"database": name, "group": member.name, "cause": cause, "reason": "A reason.", "pinned": pinned}),
    )
}

async fn pin(State(node): Own, Path(name): Path<String>, Json(change): Json<ChangePin>) -> Answer {
    if let Some(member) = &mut node.cluster.lock().expect("no panic").fleet {
        match change.pinned {
            true => member.pinned.insert(name.clone()),
            false => member.pinned.remove(&name),
        };
    }
    explain(State(node), Path(name)).await
}
