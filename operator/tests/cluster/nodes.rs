//! Fake nodes that serve the admin API from one shared Raft membership and database catalog.

use axum::extract::{Path, Query, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::{delete, get, post, put};
use axum::{Json, Router};
use orion_api::admin::{
    ChangeDatabase, ChangeLeader, ChangeMembers, CreateDatabase, Database, DatabaseList, DatabaseState,
    Group, ListDatabases, MOVE_FORMAT, Member, Precondition, Problem, RaftState, Role, TOKEN_KEYS_FORMAT,
    TokenKeys,
};
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, Epoch, LogIndex, NodeId, Version};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use tokio::net::TcpListener;

/// What all nodes say to run.
pub const VERSION: &str = "1.2.3";

/// What all nodes of a group know.
#[derive(Default)]
pub struct Shared {
    pub members: BTreeMap<NodeId, Member>,
    pub leader: Option<NodeId>,
    pub term: u64,
    /// Nodes that run.
    pub up: BTreeSet<NodeId>,
    /// Each address has a disk, and each disk a node.
    disks: BTreeMap<String, NodeId>,
    /// Ids that were in the group once.
    were_in: BTreeSet<NodeId>,
    pub databases: BTreeMap<String, Database>,
    keys: BTreeMap<String, DatabaseId>,
    /// Scripts that ran, by their idempotency keys.
    pub scripts: BTreeMap<String, String>,
    /// When others were tried.
    pub refused_scripts: Vec<std::time::Instant>,
    /// How often a group was begun: never twice.
    pub begun: u32,
    pub violations: Vec<String>,
    /// Keys that the nodes say to check tokens with; none: they say nothing of it.
    pub token_keys: BTreeMap<NodeId, Vec<String>>,
    /// Nodes that have not applied whose signature counts under a database's tokens.
    pub lag: BTreeSet<NodeId>,
    /// The group was ended.
    pub has_ended: bool,
    /// What every node says to be wrong with it. Meanwhile no database is made or dropped.
    pub problems: Vec<Problem>,
    /// Machines that pods are bound to; none: they run without.
    pub machines: Vec<String>,
    /// Those of them that do not run any more.
    pub dead: BTreeSet<String>,
    /// What keeps pods that do not run yet from running.
    pub mishap: Option<Mishap>,
    /// Set for a group that writes a format level with moves.
    pub moves: Option<crate::node_moves::Moves>,
    pub standbys: crate::node_standbys::Standbys,
    pub restores: crate::node_restores::Restores,
    pub rollouts: BTreeMap<String, orion_api::admin::Rollout>,
    pub sql: crate::node_sql::Sql,
    /// How often the group has started a new incarnation.
    pub restarts: u64,
    /// Set for a group that writes a format level with fleets.
    pub fleet: Option<crate::node_fleet::Member>,
    /// Other groups in the same namespace, by name.
    pub neighbours: BTreeMap<String, Cluster>,
}

/// What a kubelet or the scheduler says of a pod that does not run.
#[derive(Clone, Debug)]
pub enum Mishap {
    /// No machine takes it.
    Unschedulable,
    /// Its image cannot be had.
    Image,
    /// Its node ends with this number and these last words, again and again.
    Ends(u8, &'static str),
    /// Its node runs and does not get into its group.
    Stays,
}

pub type Cluster = Arc<Mutex<Shared>>;

impl Shared {
    pub fn voters(&self) -> Vec<NodeId> {
        self.members
            .values()
            .filter(|member| member.votes)
            .map(|member| member.node)
            .collect()
    }

    fn has_majority(&self) -> bool {
        let voters = self.voters();
        2 * voters.iter().filter(|voter| self.up.contains(voter)).count() > voters.len()
    }

    fn elect(&mut self) {
        let votes = |node: &NodeId| self.members.get(node).is_some_and(|member| member.votes);
        let is_good = self
            .leader
            .is_some_and(|leader| self.up.contains(&leader) && votes(&leader));
        if is_good && self.has_majority() {
            return;
        }
        self.leader = self
            .voters()
            .into_iter()
            .find(|node| self.up.contains(node))
            .filter(|_| self.has_majority());
        self.term += 1;
    }

    /// A node comes with its disk.
    pub fn start(&mut self, address: &str, votes: bool) -> NodeId {
        let fresh = NodeId(0x1000 + self.disks.len() as u64);
        let node = *self.disks.entry(address.to_owned()).or_insert(fresh);
        self.up.insert(node);
        self.elect();
        if self.members.contains_key(&node) {
            return node;
        }
        let begins = self.begun == 0 && votes;
        if begins {
            self.begun += 1;
        } else if self.were_in.contains(&node) {
            return node;
        }
        let role = if votes { Role::Voter } else { Role::ReadReplica };
        self.were_in.insert(node);
        let member = Member {
            node,
            role,
            votes,
            address: Some(address.to_owned()),
            format_level: TOKEN_KEYS_FORMAT,
            matched_index: None,
            reachable: None,
            topology: Default::default(),
        };
        self.members.insert(node, member);
        self.elect();
        node
    }

    /// A node comes and finds no group.
    pub fn start_outside(&mut self, address: &str) -> NodeId {
        let fresh = NodeId(0x1000 + self.disks.len() as u64);
        *self.disks.entry(address.to_owned()).or_insert(fresh)
    }

    pub fn stop(&mut self, node: NodeId) {
        self.up.remove(&node);
        self.elect();
    }

    /// Creates a database, or returns the one that the same request created before. None if another database
    /// has the name.
    pub fn make(&mut self, desired: CreateDatabase) -> Option<Database> {
        let name = desired.name.to_string();
        let key = desired.idempotency_key.unwrap_or_default();
        let there = self.databases.get(&name);
        if let Some(there) = there.filter(|there| there.state != DatabaseState::Dropped) {
            return (self.keys.get(&key) == Some(&there.id)).then(|| there.clone());
        }
        let of_group = self.fleet.as_ref().map_or(0, |it| it.name.len() << 16);
        let id: DatabaseId = format!("67e55044-10b1-426f-9247-{:012x}", of_group + self.keys.len())
            .parse()
            .expect("an id");
        let made = Database {
            controls: Default::default(),
            parent: None,
            expires_at_ms: None,
            id,
            name: desired.name,
            state: DatabaseState::Active,
            group: (self.fleet.as_ref().map_or("main", |it| it.name).parse()).expect("a name"),
            epoch: Epoch(1),
            version: Version(0),
            size_bytes: 4096,
            created_at_ms: 1,
            deleted_at_ms: None,
            purged_at_ms: None,
            not_durable: None,
            former_ids: Vec::new(),
            effective_durability: None,
            limits: desired.limits,
            token_keys: TokenKeys::default(),
            read_policy: ReadPolicy::Strong,
            dropped_retention_ms: Some(7 * 24 * 3_600_000),
            statement_time_max_ms: None,
            durability: None,
            operation: None,
            endpoint: None,
        };
        self.keys.insert(key, id);
        self.databases.insert(name, made.clone());
        Some(made)
    }

    pub fn group(&self, name: &str, own: NodeId) -> Group {
        let state = match self.leader == Some(own) {
            true => RaftState::Leader,
            false => RaftState::Follower,
        };
        let index = LogIndex(100);
        let is_missed = |node| state == RaftState::Leader && !self.dead.is_empty() && !self.up.contains(node);
        let members = self.members.iter().map(|(node, member)| Member {
            reachable: is_missed(node).then_some(false),
            ..member.clone()
        });
        Group {
            remote_standby: None,
            replaced_by: None,
            name: name.parse().expect("a name"),
            incarnation: 1 + self.restarts,
            node: Some(own),
            state,
            term: self.term,
            leader: self.leader,
            members: members.collect(),
            changes_voters: false,
            disk: None,
            last_log_index: index,
            committed_index: index,
            applied_index: index,
            snapshot_index: index,
            purged_index: index,
            format_level: match (&self.fleet, &self.moves) {
                (Some(_), _) => orion_api::admin::FLEET_FORMAT,
                (None, Some(_)) => MOVE_FORMAT,
                (None, None) => TOKEN_KEYS_FORMAT,
            },
            databases: 0,
            troubles: self.problems.clone(),
            token_keys: self.token_keys.get(&own).cloned(),
            ended: self.has_ended,
            placement: self.moves.as_ref().map(|moves| moves.placement.clone()),
            drain: None,
            following: self.following(),
            takeovers: self.standbys.takeovers.clone(),
            remote_tenants: Vec::new(),
            encrypted: false,
            root_keys: Vec::new(),
        }
    }

    fn change(&mut self, roles: &BTreeMap<NodeId, Role>) {
        for (node, role) in roles {
            if let Some(member) = self.members.get_mut(node) {
                member.role = *role;
                member.votes = *role == Role::Voter;
            }
        }
        if !self.has_majority() {
            self.violations.push(format!("{roles:?} left no majority"));
        }
        self.elect();
    }
}

#[derive(Clone)]
pub struct Node {
    pub own: NodeId,
    pub cluster: Cluster,
}

pub type Own = State<Node>;
pub type Answer = Result<Json<Value>, (StatusCode, Json<Value>)>;

pub fn ok<T: serde::Serialize>(value: &T) -> Answer {
    Ok(Json(serde_json::to_value(value).expect("an answer is JSON")))
}

pub fn refuse(status: StatusCode, code: &str) -> Answer {
    Err((status, Json(json!({ "error": code, "code": code }))))
}

/// Serves a node until it is aborted, and returns its URL.
pub async fn serve(
    own: NodeId,
    cluster: Cluster,
    listen: (IpAddr, u16),
) -> (String, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind(listen).await.expect("the port is free");
    let url = format!("http://{}", listener.local_addr().expect("it has an address"));
    let routes = Router::new()
        .route("/version", get(version))
        .route("/_orion/v1/groups/{name}", get(group).delete(end))
        .route("/_orion/v1/groups/{name}/members", put(members))
        .route("/_orion/v1/groups/{name}/members/{node}", delete(remove))
        .route("/_orion/v1/groups/{name}/leader", put(lead))
        .route("/{name}/v2/pipeline", post(run))
        .route("/_orion/v1/databases", get(list).post(create))
        .route(
            "/_orion/v1/databases/{name}",
            get(one).patch(change).delete(drop_one),
        )
        .merge(crate::node_fleet::routes())
        .merge(crate::node_moves::routes())
        .merge(crate::node_restores::routes())
        .merge(crate::node_rollouts::routes())
        .merge(crate::node_standbys::routes())
        .with_state(Node { own, cluster });
    let task = tokio::spawn(async move { axum::serve(listener, routes).await.expect("it serves") });
    (url, task)
}

async fn version() -> Json<Value> {
    Json(json!({ "name": "orion", "version": VERSION, "node": "" }))
}

async fn group(State(node): Own, Path(name): Path<String>) -> Answer {
    ok(&node.cluster.lock().expect("no panic").group(&name, node.own))
}

async fn end(State(node): Own, Path(name): Path<String>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let is_active = |made: &Database| made.state == DatabaseState::Active;
    if cluster.databases.values().any(is_active) {
        cluster.violations.push("a group with databases was ended".into());
        return refuse(StatusCode::CONFLICT, "CONFLICT");
    }
    cluster.has_ended = true;
    ok(&cluster.group(&name, node.own))
}

async fn members(State(node): Own, Path(name): Path<String>, Json(change): Json<ChangeMembers>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if !cluster.has_majority() {
        return refuse(StatusCode::CONFLICT, "CONFLICT");
    }
    cluster.change(&change.roles);
    ok(&cluster.group(&name, node.own))
}

async fn remove(State(node): Own, Path((name, gone)): Path<(String, String)>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let gone: NodeId = gone.parse().expect("an id");
    if cluster.members.get(&gone).is_some_and(|member| member.votes) {
        cluster.violations.push(format!("{gone} votes and was removed"));
    }
    cluster.members.remove(&gone);
    ok(&cluster.group(&name, node.own))
}

async fn lead(State(node): Own, Path(name): Path<String>, Json(change): Json<ChangeLeader>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if cluster.up.contains(&change.node) {
        cluster.leader = Some(change.node);
        cluster.term += 1;
    }
    ok(&cluster.group(&name, node.own))
}

async fn list(State(node): Own, Query(query): Query<ListDatabases>) -> Answer {
    let cluster = node.cluster.lock().expect("no panic");
    let live = cluster.databases.values().filter(|database| {
        query.include_deleted || !matches!(database.state, DatabaseState::Dropped | DatabaseState::Released)
    });
    ok(&DatabaseList {
        missing_groups: Vec::new(),
        databases: live.cloned().collect(),
        next: None,
    })
}

async fn create(State(node): Own, Json(desired): Json<CreateDatabase>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if !cluster.problems.is_empty() {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable.as_str());
    }
    match cluster.make(desired) {
        Some(made) => ok(&made),
        None => refuse(StatusCode::CONFLICT, "DATABASE_EXISTS"),
    }
}

async fn one(State(node): Own, Path(name): Path<String>) -> Answer {
    let cluster = node.cluster.lock().expect("no panic");
    let mut found = cluster.databases.get(&name).cloned();
    if let Some(found) = found.as_mut().filter(|_| cluster.lag.contains(&node.own)) {
        found.token_keys = TokenKeys::default();
    }
    match found {
        Some(there) => ok(&there),
        None => refuse(StatusCode::NOT_FOUND, "DATABASE_NOT_FOUND"),
    }
}

async fn change(
    State(node): Own,
    Path(name): Path<String>,
    Query(Precondition { id }): Query<Precondition>,
    Json(change): Json<ChangeDatabase>,
) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    let named = cluster.databases.get_mut(&name);
    match named.filter(|there| id.is_none_or(|id| id == there.id)) {
        Some(there) => {
            there.limits = change.limits.of(&there.limits);
            there.token_keys = change.token_keys.unwrap_or(there.token_keys.clone());
            there.read_policy = change.read_policy.unwrap_or(there.read_policy);
            there.dropped_retention_ms = change.dropped_retention_ms.unwrap_or(there.dropped_retention_ms);
            ok(there)
        }
        None => refuse(StatusCode::NOT_FOUND, "DATABASE_NOT_FOUND"),
    }
}

async fn drop_one(State(node): Own, Path(name): Path<String>) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if !cluster.problems.is_empty() {
        return refuse(StatusCode::SERVICE_UNAVAILABLE, Code::Unavailable.as_str());
    }
    match cluster.databases.get_mut(&name) {
        Some(there) => {
            there.state = DatabaseState::Dropped;
            ok(there)
        }
        None => refuse(StatusCode::NOT_FOUND, "DATABASE_NOT_FOUND"),
    }
}

/// Runs scripts that create a table, and finds an error in all others, in other words each time.
async fn run(
    State(node): Own,
    Path(name): Path<String>,
    headers: HeaderMap,
    Json(pipeline): Json<Value>,
) -> Answer {
    let mut cluster = node.cluster.lock().expect("no panic");
    if pipeline["requests"][0]["type"] != "sequence" {
        return ok(&cluster.sql.run(name, &headers, &pipeline));
    }
    let key = headers["x-orion-idempotency-key"]
        .to_str()
        .expect("a text")
        .to_owned();
    let script = pipeline["requests"][0]["sql"]
        .as_str()
        .expect("a script")
        .to_owned();
    let first = match script.contains("CREATE TABLE") {
        true => {
            cluster.scripts.entry(key).or_insert(script);
            json!({"type": "ok", "response": {"type": "sequence"}})
        }
        false => {
            cluster.refused_scripts.push(std::time::Instant::now());
            json!({"type": "error", "error": {"message": format!("syntax error {}", cluster.refused_scripts.len()), "code": "SQLITE_ERROR"}})
        }
    };
    let autocommit = json!({"type": "ok", "response": {"type": "get_autocommit", "is_autocommit": true}});
    let closed = json!({"type": "ok", "response": {"type": "close"}});
    ok(&json!({"baton": null, "base_url": null, "results": [first, autocommit, closed]}))
}
