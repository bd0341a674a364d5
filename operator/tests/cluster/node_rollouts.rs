//! The routes of fake nodes for rollouts. A rollout makes no progress by itself.

use crate::nodes::{Answer, Node, Own, ok, refuse};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::get;
use axum::{Json, Router};
use orion_api::admin::{ChangeRollout, Rollout, RolloutAction, RolloutCounts, RolloutState, StartRollout};

pub fn routes() -> Router<Node> {
    Router::new().route("/_orion/v1/rollouts/{name}", get(show).put(start).patch(change))
}

async fn start(State(node): Own, Path(name): Path<String>, Json(request): Json<StartRollout>) -> Answer {
    let wave = RolloutCounts {
        pending: 5,
        ..RolloutCounts::default()
    };
    let waves = vec![wave; request.plan.waves.len() + 1];
    let rollout = Rollout {
        name: name.parse().expect("a name"),
        plan: request.plan,
        last_file: request.files.into_keys().next_back().expect("a file"),
        created_at_ms: 0,
        ended_at_ms: None,
        state: RolloutState::Running,
        message: None,
        is_paused_by_request: false,
        finished_waves: 0,
        busy_groups: Vec::new(),
        total: waves.iter().copied().sum(),
        waves,
        findings: Vec::new(),
        longest_lock: None,
    };
    ok(node
        .cluster
        .lock()
        .expect("no panic")
        .rollouts
        .entry(name)
        .or_insert(rollout))
}

async fn show(node: Own, name: Path<String>) -> Answer {
    change(node, name, Json(ChangeRollout::default())).await
}

async fn change(State(node): Own, Path(name): Path<String>, Json(change): Json<ChangeRollout>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let Some(rollout) = cluster.rollouts.get_mut(&name) else {
        return refuse(StatusCode::NOT_FOUND, orion_api::Code::NotFound.as_str());
    };
    rollout.plan.max_failures = change.max_failures.unwrap_or(rollout.plan.max_failures);
    rollout.state = match change.action {
        Some(RolloutAction::Pause) => RolloutState::Paused,
        Some(RolloutAction::Resume) => RolloutState::Running,
        Some(RolloutAction::Cancel) => RolloutState::Cancelled,
        None => rollout.state,
    };
    rollout.is_paused_by_request = rollout.state == RolloutState::Paused;
    ok(rollout)
}
