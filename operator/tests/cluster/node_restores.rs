//! The admin routes for restores. A job stays half done until the test lets it complete.

use crate::nodes::{Answer, Node, Own, ok, refuse};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use orion_api::DatabaseId;
use orion_api::admin::{History, Job, JobPhase, StartRestore};

/// What a group knows about restores.
#[derive(Default)]
pub struct Restores {
    /// All requests so far.
    pub requests: Vec<StartRestore>,
    /// Whether the next request completes its job.
    pub completes: bool,
    /// The earliest restorable time of every database. Without it, the group has no route for that.
    pub earliest_ms: Option<u64>,
}

pub fn routes() -> Router<Node> {
    Router::new()
        .route("/_orion/v1/restores", post(restore))
        .route("/_orion/v1/databases/{name}/history", get(history))
}

async fn restore(State(node): Own, Json(request): Json<StartRestore>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    cluster.restores.requests.push(request.clone());
    let mut job = Job {
        phase: JobPhase::Reading,
        done_bytes: 2048,
        total_bytes: 4096,
        ..Job::default()
    };
    if cluster.restores.completes {
        let new = request.database;
        let id = DatabaseId::random_of_key(&new.name, new.idempotency_key.as_deref().expect("a key"));
        if let Some(mut restored) = cluster.make(new) {
            restored.id = id;
            cluster.databases.insert(restored.name.to_string(), restored);
        }
        job.phase = JobPhase::Completed;
    }
    ok(&job)
}

async fn history(State(node): Own, Path(name): Path<String>) -> Answer {
    let cluster = node.cluster.lock().expect("no panic");
    match cluster.databases.get(&name).zip(cluster.restores.earliest_ms) {
        Some((database, earliest_ms)) => ok(&History {
            shared_bytes: None,
            own_bytes: None,
            database_id: database.id,
            earliest_ms: Some(earliest_ms),
            latest_ms: None,
        }),
        None => refuse(StatusCode::NOT_FOUND, "NOT_FOUND"),
    }
}
