//! The admin routes for standbys and promotions. A group's standbys are fresh at once.

use crate::node_moves::{arrival, now_ms, planned};
use crate::nodes::{Answer, Node, Own, Shared, ok, refuse};
use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, put};
use axum::{Json, Router};
use orion_api::admin::{
    Database, DeclareStandby, FollowedGroup, MovePhase, Operation, OperationId, OperationStatus, Promotion,
    Standby, StandbyList, StandbyState, StartMove, StartPromotion, Takeover,
};
use orion_api::{Epoch, GroupName, Version};

/// What a group knows as a standby.
#[derive(Default)]
pub struct Standbys {
    /// The database in the source's archive, as a takeover would attach it, and the name of this group.
    pub archived: Option<(Database, GroupName)>,
    /// The `read_service` of its declared standby.
    pub declared: Option<bool>,
    pub takeovers: Vec<Takeover>,
}

impl Shared {
    pub fn following(&self) -> Vec<FollowedGroup> {
        let listed = self.moves.iter().flat_map(|moves| &moves.placement.standby_for);
        let followed = listed.map(|source| FollowedGroup {
            pair: None,
            source_group: source.clone(),
            state: StandbyState::Fresh,
            databases: 1,
            complete_until_ms: None,
            lag_ms: Some(1000),
            error: None,
        });
        followed.collect()
    }

    fn standby_list(&self) -> StandbyList {
        let follows = !self.following().is_empty() || self.standbys.declared.is_some();
        let archived = self.standbys.archived.iter().filter(|_| follows);
        let standbys = archived.map(|(database, own)| Standby {
            database_id: database.id,
            database: database.name.clone(),
            source_group: database.group.clone(),
            target_group: own.clone(),
            state: StandbyState::Fresh,
            declared: self.standbys.declared.is_some(),
            read_service: self.standbys.declared == Some(true),
            source_version: None,
            target_version: None,
            complete_until_ms: None,
            lag_ms: Some(1000),
            checked_at_ms: Some(1),
            error: None,
            copies: self.moves.as_ref().is_some_and(|moves| moves.copies),
        });
        StandbyList {
            standbys: standbys.collect(),
        }
    }

    /// Takes the archived database, and records that.
    pub fn take_over(&mut self, id: OperationId) -> Operation {
        let (mut database, own) = self.standbys.archived.take().expect("a database is archived");
        let (now, automatic) = (now_ms(), false);
        let complete_until_ms = Some(now - 2000);
        let record = Operation {
            recorded_by: own.clone(),
            status: OperationStatus::Completed,
            phase: MovePhase::Completed,
            fenced_version: Some(Version(7)),
            promotion: Some(Promotion {
                automatic,
                complete_until_ms,
                separate: false,
            }),
            ..planned(id, arrival(&database), own.as_str())
        };
        self.moves()
            .started
            .push((record.clone(), StartMove::to(own.clone())));
        self.standbys.takeovers.push(Takeover {
            id,
            source_group: database.group.clone(),
            source_incarnation: 1,
            may_lose: None,
            status: OperationStatus::Completed,
            automatic,
            complete_until_ms,
            databases: 1,
            reason: None,
            created_at_ms: now,
            updated_at_ms: now,
        });
        (database.group, database.epoch) = (own, Epoch(database.epoch.0 + 1));
        self.databases.insert(database.name.to_string(), database);
        record
    }
}

pub fn routes() -> Router<Node> {
    Router::new()
        .route("/_orion/v1/standbys", get(list))
        .route("/_orion/v1/databases/{name}/standbys", get(list))
        .route(
            "/_orion/v1/databases/{name}/standbys/{group}",
            put(declare).delete(remove),
        )
        .route("/_orion/v1/databases/{name}/promotions/{id}", put(promote))
}

async fn list(State(node): Own) -> Answer {
    ok(&node.cluster.lock().expect("no panic").standby_list())
}

async fn declare(State(node): Own, Json(request): Json<DeclareStandby>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if cluster.moves().copies && request.source.is_none() {
        return refuse(StatusCode::NOT_FOUND, "DATABASE_NOT_FOUND");
    }
    cluster.moves().source = request.source;
    cluster.standbys.declared = request.read_service;
    ok(&cluster.standby_list().standbys[0])
}

async fn remove(State(node): Own) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    cluster.standbys.declared = None;
    ok(&cluster.standby_list())
}

/// The standby always counts as too stale.
async fn promote(
    State(node): Own,
    Path((_, id)): Path<(String, OperationId)>,
    Json(request): Json<StartPromotion>,
) -> Answer {
    match request.force {
        true => ok(&node.cluster.lock().expect("no panic").take_over(id)),
        false => refuse(StatusCode::CONFLICT, "ORION_MOVE_REFUSED"),
    }
}
