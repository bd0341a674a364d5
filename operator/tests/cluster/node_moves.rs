//! The admin routes for moves. A move that has started stays in the phase `planned` until the test completes
//! it, because in a real group the leaders do that without the operator.

use crate::nodes::{Answer, Cluster, Node, Own, Shared, ok, refuse};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, patch, post, put};
use axum::{Json, Router};
use orion_api::Epoch;
use orion_api::admin::{
    Arrival, ArrivalCheck, ChangePlacement, Database, DatabaseState, Grant, GroupPlacement, MovePhase,
    MovePlan, Operation, OperationId, OperationList, OperationStatus, PhaseChange, Refusal, RemoteSource,
    StartMove, TokenKeys,
};
use std::collections::BTreeSet;

/// What a group knows about moves.
#[derive(Default)]
pub struct Moves {
    pub placement: GroupPlacement,
    /// The moves that have started here, with their requests.
    pub started: Vec<(Operation, StartMove)>,
    /// The moves that were announced to this group as their target.
    pub announced: Vec<OperationId>,
    /// Why this group takes no database.
    pub refusals: Vec<Refusal>,
    /// Whether this group is in another root than `main`.
    pub copies: bool,
    /// The source that this group was last told to copy from.
    pub source: Option<RemoteSource>,
    /// The groups that may copy from this one.
    pub grants: BTreeSet<String>,
}

impl Shared {
    pub fn moves(&mut self) -> &mut Moves {
        self.moves.as_mut().expect("the group writes a format with moves")
    }

    /// The ids of the moves that are running.
    pub fn running(&mut self) -> Vec<OperationId> {
        let records = self.moves().started.iter().map(|(record, _)| record);
        let running = records.filter(|record| record.status == OperationStatus::Running);
        running.map(|record| record.id).collect()
    }

    fn record(&mut self, id: OperationId) -> Option<&mut Operation> {
        let mut records = self.moves().started.iter_mut().map(|(record, _)| record);
        records.find(|record| record.id == id)
    }

    fn end(&mut self, id: OperationId, status: OperationStatus, phases: &[MovePhase]) -> Operation {
        let record = self.record(id).expect("it has started");
        (record.status, record.updated_at_ms) = (status, now_ms());
        for phase in phases {
            record.phase = *phase;
            record.history.push(PhaseChange {
                phase: *phase,
                at_ms: record.updated_at_ms,
            });
        }
        record.pause_ms = (status == OperationStatus::Completed).then_some(12);
        let record = record.clone();
        self.databases
            .get_mut(record.database.as_str())
            .expect("it exists")
            .operation = None;
        record
    }

    /// Completes a move at its source, whose key is `group_key`. Returns the database as the target gets it.
    pub fn release(&mut self, id: OperationId, group_key: &str) -> Database {
        let phases = [MovePhase::Fenced, MovePhase::Switching, MovePhase::Completed];
        let record = self.end(id, OperationStatus::Completed, &phases);
        let left = self
            .databases
            .get_mut(record.database.as_str())
            .expect("it exists");
        left.group = record.target_group;
        let mut arrives = left.clone();
        left.state = DatabaseState::Released;
        arrives.epoch = Epoch(arrives.epoch.0 + 1);
        if arrives.token_keys.are_the_groups() || arrives.token_keys.with_group {
            arrives.token_keys = TokenKeys {
                own: [arrives.token_keys.own, vec![group_key.to_owned()]].concat(),
                with_group: true,
            };
        }
        arrives
    }
}

/// Puts a database into the target of its move.
pub fn attach(target: &Cluster, database: Database) {
    let mut target = target.lock().expect("no panic");
    target.databases.insert(database.name.to_string(), database);
}

pub fn now_ms() -> u64 {
    let now = k8s_openapi::jiff::Timestamp::now();
    now.as_millisecond().try_into().expect("after 1970")
}

pub fn routes() -> Router<Node> {
    let operation = "/_orion/v1/databases/{name}/operations/{id}";
    Router::new()
        .route("/_orion/v1/databases/{name}/plan", post(plan))
        .route("/_orion/v1/databases/{name}/operations", get(list))
        .route(operation, get(one).put(start))
        .route(&format!("{operation}/cancel"), post(cancel))
        .route(
            "/_orion/v1/databases/{name}/grants/{group}",
            put(grant).delete(revoke),
        )
        .route("/_orion/v1/groups/{name}/arrivals/check", post(check))
        .route("/_orion/v1/groups/{name}/arrivals/{id}", put(announce))
        .route("/_orion/v1/groups/{name}/placement", patch(change))
}

pub fn arrival(database: &Database) -> Arrival {
    Arrival {
        database_id: database.id,
        database: database.name.clone(),
        source_group: database.group.clone(),
        source_epoch: database.epoch,
        requires_tokens: true,
        encrypted: false,
        uses_tls: false,
        timeout_ms: 1000,
        source: None,
    }
}

pub fn planned(id: OperationId, arrival: Arrival, target: &str) -> Operation {
    let (phase, at_ms) = (MovePhase::Planned, now_ms());
    Operation {
        id,
        database: arrival.database,
        database_id: arrival.database_id,
        source_group: arrival.source_group.clone(),
        target_group: target.parse().expect("a name"),
        recorded_by: arrival.source_group,
        source_epoch: arrival.source_epoch,
        status: OperationStatus::Running,
        phase,
        fenced_version: None,
        pause_ms: None,
        attempts: 1,
        reason: None,
        created_at_ms: at_ms,
        updated_at_ms: at_ms,
        history: vec![PhaseChange { phase, at_ms }],
        promotion: None,
        progress: None,
    }
}

async fn plan(State(node): Own, Path(name): Path<String>, Json(request): Json<StartMove>) -> Answer {
    ok(&MovePlan {
        durability: Default::default(),
        format_level: 0,
        arrival: arrival(&node.cluster.lock().expect("no panic").databases[&name]),
        target_group: request.target_group,
        size_bytes: 0,
        flush_bytes: 0,
        refusals: Vec::new(),
        notes: Vec::new(),
        copies: false,
    })
}

async fn check(State(node): Own) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    ok(&ArrivalCheck {
        refusals: cluster.moves().refusals.clone(),
        copies: cluster.moves().copies,
        ..ArrivalCheck::default()
    })
}

async fn grant(State(node): Own, Path((name, group)): Path<(String, String)>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    cluster.moves().grants.insert(group);
    ok(&Grant {
        token: "granted".to_owned(),
        arrival: arrival(&cluster.databases[&name]),
    })
}

async fn revoke(State(node): Own, Path((_, group)): Path<(String, String)>) -> StatusCode {
    node.cluster
        .lock()
        .expect("no panic")
        .moves()
        .grants
        .remove(&group);
    StatusCode::NO_CONTENT
}

async fn announce(
    State(node): Own,
    Path((group, id)): Path<(String, OperationId)>,
    Json(arrival): Json<Arrival>,
) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    cluster.moves().announced.push(id);
    cluster.moves().source.clone_from(&arrival.source);
    ok(&planned(id, arrival, &group))
}

async fn start(
    State(node): Own,
    Path((name, id)): Path<(String, OperationId)>,
    Json(request): Json<StartMove>,
) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let database = cluster.databases.get_mut(&name).expect("it exists");
    if database.operation.is_some() || database.state != DatabaseState::Active {
        return refuse(StatusCode::CONFLICT, "ORION_MOVE_REFUSED");
    }
    database.operation = Some(id);
    let record = planned(id, arrival(database), request.target_group.as_str());
    cluster.moves().started.push((record.clone(), request));
    ok(&record)
}

async fn list(State(node): Own, Path(name): Path<String>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let records = cluster.moves().started.iter().map(|(record, _)| record.clone());
    let operations = records
        .filter(|record| record.database.as_str() == name)
        .collect();
    ok(&OperationList { operations })
}

async fn one(State(node): Own, Path((_, id)): Path<(String, OperationId)>) -> Answer {
    match node.cluster.lock().expect("no panic").record(id) {
        Some(record) => ok(record),
        None => refuse(StatusCode::NOT_FOUND, "NOT_FOUND"),
    }
}

async fn cancel(State(node): Own, Path((_, id)): Path<(String, OperationId)>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    match cluster.running().contains(&id) {
        true => ok(&cluster.end(id, OperationStatus::Cancelled, &[MovePhase::Failed])),
        false => refuse(StatusCode::NOT_FOUND, "NOT_FOUND"),
    }
}

async fn change(State(node): Own, Path(name): Path<String>, Json(change): Json<ChangePlacement>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let placement = &mut cluster.moves().placement;
    placement.accepts_moves = change.accepts_moves.unwrap_or(placement.accepts_moves);
    placement.drain = change.drain.unwrap_or(placement.drain);
    placement.concurrent_moves = change.concurrent_moves.unwrap_or(placement.concurrent_moves);
    placement.failover = change.failover.unwrap_or(placement.failover);
    placement.heartbeats = change.heartbeats.unwrap_or(placement.heartbeats);
    placement.standby_for = change.standby_for.unwrap_or(placement.standby_for.clone());
    placement.standby_targets = change
        .standby_targets
        .unwrap_or(placement.standby_targets.clone());
    ok(&cluster.group(&name, node.own))
}
