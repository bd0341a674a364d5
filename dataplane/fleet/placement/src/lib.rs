//! Moves databases between groups, drains groups, and takes over from lost ones. This page describes a move
//! within one object-store root. `copy` describes a move between roots, `takeover/mod.rs` a takeover, and
//! `pair` the failover of a whole group between roots.
//!
//! A move copies no pages. The source flushes the database into its base and stops, and the target goes on
//! with the same base under the next epoch. The two leaders do this by themselves, each from the record in
//! its own log (`group/moves`). They talk through the object store (`owner/moves.rs`), because groups do not
//! trust each other's peer ports.
//!
//! # Flow
//! | source (`source.rs`) | target (`target.rs`) |
//! |---|---|
//! | logs `Begin`, and archives it | logs `Expect`, archives it, and writes its *answer* |
//! | reads the answer, and flushes until little is left | |
//! | takes the write lock and logs `Fence`: **writes wait from here** | |
//! | flushes the rest, logs `Release`, and writes the *offer* | reads the offer, and checks the base |
//! | | logs `Claim`, claims the next epoch, and logs `Attach`: **writes go on** |
//! | reads the owner chain, and logs `Complete` | |
//!
//! # Guarantees
//! - Each epoch has one owner. Before `Release` the source can give up by its own log. After it, the source
//!   can only race the target for the next epoch in the owner chain, and attach again if it wins.
//! - No database stays fenced: the source's leader gives a move up after [`PAUSE_MAX`](driver::PAUSE_MAX).
//! - Every step may be repeated, so a new leader of either group resumes from its record.
//!
//! # Caveats
//! LIMIT: between `Release` and `Attach` the database needs the object store, and waits out an outage of it.
//!
//! A move keeps the base because a clone takes dozens of sequential requests, and old epochs are never
//! collected. The CLI and the operator only start a move, so no outside process can prolong the pause. Both
//! groups archive their first entry before they continue, so a recovery needs to check only the owner chains
//! of recorded moves.

mod checks;
mod copy;
mod drain;
mod driver;
mod failover;
mod fleet;
mod heartbeat;
mod pair;
mod probe;
mod promotion;
mod settings;
mod source;
mod standby;
mod supervisor;
mod takeover;
mod target;
mod tenants;
#[cfg(test)]
mod tests;

use driver::Signals;
use futures::future::BoxFuture;
use orion_api::admin::{
    Arrival, ArrivalCheck, Operation, OperationId, PlacementCause, Refusal, RemoteTenant, RepairOperation,
    StartMove,
};
use orion_api::client::{Relay, Trust};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_core::entry::{self, Endpoint, MoveStep, MoveTerms};
use orion_core::thread_safe::{apply, thread_safe};
use orion_engine::database::Databases;
use orion_engine::node::{Hosted, LifecycleError, Node};
use orion_group::group::moves::{DATABASE_OBJECTS, MoveRecord, Side, Stage};
use orion_group::group::standby::Declaration;
use orion_group::group::{self, Catalog, Database, NameLocks, Setting};
use orion_raft::raft::Refused;
use orion_session::auth::SharedAuth;
use orion_web::Body;
use orion_web::HttpError as Error;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::sync::{Semaphore, watch};

pub use drain::status as drain_status;
pub use fleet::{DrainTo, Fleet, FleetLive, FleetSettings, pinned_at_creation};
pub use probe::probe_forwarding;

const DEFAULT_DRAIN_TIMEOUT_MS: u64 = 5_000;
const DEFAULT_TIMEOUT_MS: u64 = 3_600_000;

/// The timeout of a move that a standby requests. It is short, because the source may die before it answers.
const HANDOVER_TIMEOUT_MS: u64 = 120_000;

/// The same for a standby in another root, which may first have to catch up.
const HANDOVER_COPY_TIMEOUT_MS: u64 = 600_000;

/// LIMIT: standbys that copy from another root at the same time. Each holds up to 50 MiB of pages.
const REFRESHES_AT_ONCE: usize = 4;

/// LIMIT: bytes of a reason in a move's record, which every snapshot holds.
const REASON_BYTES_MAX: usize = 512;

/// Starts, watches and carries out the moves of one node's groups.
#[apply(thread_safe!)]
pub struct Placement {
    node: Arc<Node>,
    auth: SharedAuth,
    clients: ClientTransport,
    /// The URL at which clients reach this server.
    url: String,
    /// The databases of each group whose writes come from another region.
    tenants: parking_lot::Mutex<HashMap<GroupName, Vec<RemoteTenant>>>,
    signals: Signals,
    /// Makes every task of this module start its present step again.
    restart: watch::Sender<()>,
    /// Held from the capacity check until the `Expect` entry has reserved the capacity, and while a takeover
    /// is recorded.
    reserving: tokio::sync::Mutex<()>,
    /// The copies that this node serves to other roots.
    sessions: copy::Sessions,
    /// Held while a copy from another root is written or deleted.
    copying: NameLocks,
    refreshing: Semaphore,
    pairs: pair::Pairs,
    fleet: std::sync::OnceLock<Arc<Fleet>>,
}

/// How a server talks to its clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientTransport {
    /// Without encryption.
    Plain,
    /// With a certificate.
    Tls,
}

impl Placement {
    /// Nothing is carried out until [`Placement::run`] is called.
    pub fn new(node: Arc<Node>, auth: SharedAuth, clients: ClientTransport, url: String) -> Arc<Placement> {
        let requires_tokens = &node.databases.standbys.requires_tokens;
        requires_tokens.store(auth.needs_tokens(), Ordering::Relaxed);
        Arc::new(Placement {
            node,
            auth,
            clients,
            url,
            tenants: parking_lot::Mutex::default(),
            signals: Signals::default(),
            restart: watch::Sender::new(()),
            reserving: tokio::sync::Mutex::default(),
            sessions: copy::Sessions::default(),
            copying: NameLocks::default(),
            refreshing: Semaphore::new(REFRESHES_AT_ONCE),
            pairs: pair::Pairs::default(),
            fleet: std::sync::OnceLock::new(),
        })
    }

    /// Starts a move, or returns it if it was started before. This node must lead the database's group.
    pub fn start<'a>(
        &'a self,
        name: &'a DatabaseName,
        id: OperationId,
        request: &'a StartMove,
    ) -> BoxFuture<'a, Result<Operation, Error>> {
        Box::pin(async move {
            if let Some(started) = self.started_before(name, id, request) {
                return started;
            }
            let request = &self.with_fleet_url(request).await?;
            let endpoint = endpoint(request)?;
            let (hosted, database) = self.departing(name, request).await?;
            let group = &hosted.group;
            group.check_leads().map_err(|why| failed(&hosted, why))?;
            let refusals = self.plan_for(&hosted, &database, request).await?.refusals;
            if !refusals.is_empty() {
                // A repetition of this very request may have started it meanwhile.
                return self
                    .started_before(name, id, request)
                    .unwrap_or_else(|| Err(refused(name, &refusals)));
            }
            let cause = request.cause.unwrap_or(PlacementCause::Named);
            self.note_move(&hosted, &database, cause).await?;
            let terms = MoveTerms {
                name: name.to_string(),
                epoch: database.epoch.0,
                peer: request.target_group.to_string(),
                endpoint,
                drain_timeout_ms: request.drain_timeout_ms.unwrap_or(DEFAULT_DRAIN_TIMEOUT_MS),
                timeout_ms: request.timeout_ms.unwrap_or(DEFAULT_TIMEOUT_MS),
                promotion: None,
                copies: request.copies,
            };
            let begin = MoveRecord::entry_of(id, database.id, MoveStep::Begin(terms));
            match group.write(begin).await {
                Ok(_) | Err(group::Error::Refused(_)) => {}
                Err(why) => return Err(failed(&hosted, why)),
            }
            self.started_before(name, id, request).unwrap_or_else(|| {
                let message =
                    format!("database \"{name}\" was moved or dropped by another request meanwhile");
                Err(Error::new(Code::MoveRefused, message))
            })
        })
    }

    /// Records a move at its target group, which this node must lead. Repeating it changes nothing.
    pub async fn expect(
        &self,
        target: &GroupName,
        id: OperationId,
        arrival: &Arrival,
    ) -> Result<Operation, Error> {
        let hosted = self.hosted(target)?;
        let group = &hosted.group;
        let recorded = || group.catalog.moves.get(id).map(|record| record.describe(target));
        group.check_leads().map_err(|why| failed(&hosted, why))?;
        if let Some(operation) = recorded() {
            return Ok(operation);
        }
        let ArrivalCheck {
            mut refusals, copies, ..
        } = self.check_root(&hosted, arrival).await?;
        let mut mirror = None;
        if copies && refusals.is_empty() {
            match self.mirror_for(&hosted, (id, arrival)).await {
                Ok(found) => mirror = Some(found),
                Err(refusal) => refusals.push(refusal),
            }
        }
        let _reserving = self.reserving.lock().await;
        refusals.extend(self.check_target(&hosted, arrival));
        if !refusals.is_empty() {
            return recorded().ok_or_else(|| refused(&arrival.database, &refusals));
        }
        if let Some(mirror) = mirror {
            self.log_mirror(&hosted, mirror).await?;
        }
        let terms = MoveTerms {
            copies,
            name: arrival.database.to_string(),
            epoch: arrival.source_epoch.0,
            peer: arrival.source_group.to_string(),
            timeout_ms: arrival.timeout_ms,
            ..MoveTerms::default()
        };
        let expect = MoveRecord::entry_of(id, arrival.database_id, MoveStep::Expect(terms));
        match (group.write(expect).await, recorded()) {
            (_, Some(operation)) => Ok(operation),
            (Err(group::Error::Refused(why)), None) => {
                let message = format!("group \"{target}\" cannot take the database: {why}");
                Err(Error::new(Code::MoveRefused, message))
            }
            (written, None) => Err(failed(&hosted, written.err().unwrap_or(group::Error::Unknown))),
        }
    }

    /// One move, by the source's record if this node has that.
    pub fn operation(&self, name: &DatabaseName, id: OperationId) -> Option<Operation> {
        match self.record(name, id) {
            Some((hosted, record)) => Some(record.describe(&hosted.group.name)),
            None => self.pending_promotion(name, id),
        }
    }

    /// Cancels a move. This node must lead the group whose record it has.
    pub fn cancel<'a>(
        &'a self,
        name: &'a DatabaseName,
        id: OperationId,
        reason: Option<String>,
    ) -> BoxFuture<'a, Result<Operation, Error>> {
        Box::pin(async move {
            if self
                .operation(name, id)
                .is_some_and(|operation| operation.promotion.is_some())
            {
                let message =
                    format!("operation {id} takes over from a dead group, which cannot be cancelled");
                return Err(Error::new(Code::MoveRefused, message));
            }
            let (hosted, record) = self.record(name, id).ok_or_else(|| no_operation(name, id))?;
            if record.stage.is_running() {
                let abort = entry::Abort {
                    reason: shortened(reason.unwrap_or_else(|| "cancelled on request".to_owned())),
                    is_cancel: true,
                    is_epoch_lost: false,
                };
                match hosted.group.write(record.entry(MoveStep::Abort(abort))).await {
                    Ok(_) | Err(group::Error::Refused(Refused::MoveStage)) => {}
                    Err(why) => return Err(failed(&hosted, why)),
                }
            }
            let record = hosted.group.catalog.moves.get(id).unwrap_or(record);
            // A move that waits behind `concurrent_moves` others has no task that would do this.
            let (of_task, ended) = (Arc::clone(&hosted), Arc::clone(&record));
            tokio::spawn(async move { driver::withdraw(&of_task, &ended).await });
            let message = match (record.side, record.stage) {
                (_, Stage::Completed) => "it has completed; start another move to bring the database back",
                (Side::Target, Stage::Switching) => {
                    "the target is claiming the database; ask its source group"
                }
                _ => return Ok(record.describe(&hosted.group.name)),
            };
            Err(Error::new(
                Code::MoveRefused,
                format!("move {id} cannot be cancelled: {message}"),
            ))
        })
    }

    /// Makes a move resume from its record at once, instead of after a pause or a request that hangs.
    pub fn repair<'a>(
        &'a self,
        name: &'a DatabaseName,
        id: OperationId,
        request: &'a RepairOperation,
    ) -> BoxFuture<'a, Result<Operation, Error>> {
        Box::pin(async move {
            let (hosted, _) = self.record(name, id).ok_or_else(|| no_operation(name, id))?;
            hosted.group.check_leads().map_err(|why| failed(&hosted, why))?;
            Databases::catch_up_with(&hosted.group).await?;
            let operation = self.operation(name, id).ok_or_else(|| no_operation(name, id))?;
            if let Some(phase) = request.phase.filter(|phase| *phase != operation.phase) {
                let (found, phase) = (operation.phase.as_str(), phase.as_str());
                let message = format!("move {id} is in the phase {found}, not {phase}; nothing was done");
                return Err(Error::new(Code::MoveRefused, message));
            }
            tracing::info!(database = %name, operation = %id, reason = request.reason, "a move is resumed on request");
            self.reconcile();
            Ok(operation)
        })
    }

    /// Makes all moves and drains of the groups that this node leads resume at once.
    pub fn reconcile(&self) {
        self.restart.send_replace(());
    }

    /// Whether a group follows another one, or has declarations that may have to.
    fn has_standbys(&self, hosted: &Hosted) -> bool {
        let declarations = hosted.group.catalog.objects.of_kind(Declaration::KIND);
        !declarations.is_empty() || !self.node.sources_of(hosted).is_empty()
    }

    fn hosted(&self, name: &GroupName) -> Result<Arc<Hosted>, Error> {
        let hosted = self.node.hosted_named(name);
        hosted.ok_or_else(|| Error::in_group(name, LifecycleError::NoGroup(name.clone())))
    }

    /// The database that a request wants to move, and its group, after catching up with that group.
    async fn departing(
        &self,
        name: &DatabaseName,
        request: &StartMove,
    ) -> Result<(Arc<Hosted>, Arc<Database>), Error> {
        let hosted = self.node.of(name.as_str());
        Databases::catch_up_with(&hosted.group).await?;
        let database = hosted.group.catalog.find(name.as_str());
        match database.filter(|it| request.database_id.is_none_or(|id| id == it.id)) {
            Some(database) => Ok((hosted, database)),
            None => Err(failed(&hosted, LifecycleError::NotFound(name.to_string()))),
        }
    }

    fn record(&self, name: &DatabaseName, id: OperationId) -> Option<(Arc<Hosted>, Arc<MoveRecord>)> {
        let records = self.node.hosted().into_iter().filter_map(|hosted| {
            let record = hosted.group.catalog.moves.get(id)?;
            (record.name == *name).then_some((hosted, record))
        });
        records.min_by_key(|(_, record)| record.side != Side::Source)
    }

    fn started_before(
        &self,
        name: &DatabaseName,
        id: OperationId,
        request: &StartMove,
    ) -> Option<Result<Operation, Error>> {
        self.node.groups.all().iter().find_map(|group| {
            let record = group
                .catalog
                .moves
                .get(id)
                .filter(|record| record.side == Side::Source)?;
            let message = || format!("operation {id} is another move; choose a new operation id");
            Some(
                match record.name == *name && record.peer == request.target_group {
                    true => Ok(record.describe(&group.name)),
                    false => Err(Error::new(Code::MoveRefused, message())),
                },
            )
        })
    }
}

/// Where the source forwards requests, after checking that it could.
fn endpoint(request: &StartMove) -> Result<Option<Endpoint>, Error> {
    let trust = trust_of(request.target_ca.as_deref())?;
    let Some(url) = &request.target_url else {
        let missing = || Error::new(Code::InvalidRequest, "a move to another root needs a target_url");
        return (!request.copies).then_some(None).ok_or_else(missing);
    };
    Relay::<Body>::new(url, &trust).map_err(|why| invalid("target_url", &why))?;
    Ok(Some(Endpoint {
        url: url.trim_end_matches('/').to_owned(),
        ca: request.target_ca.clone(),
        in_other_root: request.copies,
    }))
}

fn trust_of(target_ca: Option<&str>) -> Result<Trust, Error> {
    let trust = target_ca.map(|pem| Trust::with_pem(pem.as_bytes())).transpose();
    Ok(trust
        .map_err(|why| invalid("target_ca", &why))?
        .unwrap_or_default())
}

fn invalid(field: &str, why: &dyn std::fmt::Display) -> Error {
    Error::new(Code::InvalidRequest, format!("{field}: {why}"))
}

/// What placement needs to know of the manifest object of a database.
struct ManifestObject {
    name: String,
    /// Its spec has `placement: Enforce`, so the database would be moved back.
    is_pinned: bool,
}

/// The Database objects of a group, by the id in their status.
fn manifest_objects(catalog: &Catalog) -> HashMap<DatabaseId, ManifestObject> {
    let objects = catalog.objects.of_kind(DATABASE_OBJECTS).into_iter();
    let parsed = objects.filter_map(|object| {
        let value: serde_json::Value = serde_json::from_slice(&object.json).ok()?;
        let id = value["status"]["databaseId"].as_str()?.parse().ok()?;
        let (name, is_pinned) = (object.key.name.clone(), value["spec"]["placement"] == "Enforce");
        Some((id, ManifestObject { name, is_pinned }))
    });
    parsed.collect()
}

fn shortened(mut reason: String) -> String {
    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

fn failed(hosted: &Hosted, why: impl Into<LifecycleError>) -> Error {
    Error::in_group(&hosted.group.name, why.into())
}

fn refused(name: &DatabaseName, refusals: &[Refusal]) -> Error {
    let message = format!("database \"{name}\" cannot be moved: {}", Refusal::join(refusals));
    Error::new(Code::MoveRefused, message)
}

/// The error for a move that no group of this node has recorded.
pub fn no_operation(name: &DatabaseName, id: OperationId) -> Error {
    let message =
        format!("database \"{name}\" has no operation {id}; `orion db operations {name}` lists them");
    Error::new(Code::NotFound, message)
}
