//! The source's side of a copy: it issues grants, and answers the target's requests.

use super::foreign_owner;
use crate::driver::{Driver, StepError};
use crate::{Error, HANDOVER_COPY_TIMEOUT_MS, Placement, failed, manifest_objects, shortened};
use bytes::Bytes;
use orion_api::admin::{Grant, MOVE_FORMAT, OperationId, RequestGrant, StartMove, TransferRequest};
use orion_api::{Code, DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::clock::now_ms;
use orion_core::entry::{self, MoveStep, Offer};
use orion_core::error_chain;
use orion_core::secret::Secret;
use orion_core::transfer::{MoveState, from_text};
use orion_engine::database::Databases;
use orion_engine::node::{Hosted, LifecycleError};
use orion_group::group::copies::{Departure, GrantRecord};
use orion_group::group::moves::{MoveRecord, Side, Stage};
use orion_group::group::{Database, Group};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Cursor, Pull, Snapshot};
use orion_storage::owner::{Answer, Cause, Claim};
use parking_lot::Mutex;
use serde::Serialize;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::sleep;
use uuid::Uuid;

/// LIMIT: the pages of one reply. A replica that forwards the reply holds it in memory too.
const BATCH_BYTES_MAX: u64 = 4 << 20;

/// How long the request of a move waits for news, and how often it looks for them.
const LONG_POLL: Duration = Duration::from_millis(500);
const LOOK: Duration = Duration::from_millis(5);

/// How often the progress of a move is logged.
const PROGRESS_EVERY: Duration = Duration::from_secs(1);

/// A session ends after this time without a request.
const SESSION_IDLE: Duration = Duration::from_secs(60);

/// What the source's leader remembers of the copies that it serves. Losing it only costs a further pass.
#[derive(Clone, Default)]
pub(crate) struct Sessions(Arc<Mutex<HashMap<(DatabaseId, GroupName), Session>>>);

struct Session {
    /// The version that the running pass reads, or the fenced one. Its checkpoint is kept meanwhile.
    pinned: Option<(Arc<Snapshot>, Option<Arc<Checkpoint>>)>,
    /// The version that the target has at least.
    since: Version,
    used: Instant,
    reported: Option<Instant>,
}

impl Sessions {
    fn with<T>(
        &self,
        (database, group): (DatabaseId, &GroupName),
        work: impl FnOnce(&mut Session) -> T,
    ) -> T {
        let mut all = self.0.lock();
        let session = all.entry((database, group.clone())).or_insert_with(|| {
            tokio::spawn(self.clone().expire((database, group.clone())));
            Session {
                pinned: None,
                since: Version(0),
                used: Instant::now(),
                reported: None,
            }
        });
        session.used = Instant::now();
        work(session)
    }

    async fn expire(self, key: (DatabaseId, GroupName)) {
        loop {
            sleep(SESSION_IDLE).await;
            let mut all = self.0.lock();
            if all.get(&key).is_none_or(|it| it.used.elapsed() >= SESSION_IDLE) {
                all.remove(&key);
                return;
            }
        }
    }
}

impl Session {
    fn pin(&mut self, hosted: &Hosted, snapshot: &Arc<Snapshot>) {
        let held = snapshot
            .checkpoint
            .as_deref()
            .map(|at| hosted.group.pages.walked.hold(*at));
        self.pinned = Some((Arc::clone(snapshot), held));
    }
}

/// A request whose token is valid, at the leader of the group that issued the grant.
struct Granted<'a> {
    placement: &'a Placement,
    hosted: Arc<Hosted>,
    grant: GrantRecord,
}

impl Placement {
    /// Issues a grant, or extends the one that exists.
    pub async fn grant(
        &self,
        name: &DatabaseName,
        group: &GroupName,
        request: RequestGrant,
    ) -> Result<Grant, Error> {
        let (hosted, database) = self.departing(name, &StartMove::to(group.clone())).await?;
        hosted.group.check_leads().map_err(|why| failed(&hosted, why))?;
        (hosted.check_format("a copy to another root", MOVE_FORMAT)).map_err(|why| failed(&hosted, why))?;
        let (_one, key) = (self.reserving.lock().await, GrantRecord::key(database.id, group));
        let before = hosted.group.catalog.setting::<GrantRecord>(&key);
        let expires_at_ms = request.lifetime_ms.map(|ms| now_ms().saturating_add(ms));
        let grant = match before.clone().filter(|it| !is_expired(it)) {
            Some(valid) => GrantRecord {
                expires_at_ms: valid
                    .expires_at_ms
                    .zip(expires_at_ms)
                    .map(|(old, new)| old.max(new)),
                ..valid
            },
            None => GrantRecord {
                database: database.id,
                group: group.clone(),
                token: new_token(),
                expires_at_ms,
            },
        };
        if before.as_ref() != Some(&grant) {
            let set = hosted.group.set_setting(None, &key, Some(&grant));
            set.await.map_err(|why| failed(&hosted, why))?;
        }
        Ok(Grant {
            token: grant.token,
            arrival: self.arrival_of(&hosted, &database, None),
        })
    }

    /// Removes a grant, if there is one.
    pub async fn revoke_grant(&self, name: &DatabaseName, group: &GroupName) -> Result<(), Error> {
        let (hosted, database) = self.departing(name, &StartMove::to(group.clone())).await?;
        hosted.group.check_leads().map_err(|why| failed(&hosted, why))?;
        let (catalog, key) = (&hosted.group.catalog, GrantRecord::key(database.id, group));
        if let Some(record) = catalog
            .moves
            .departure_of(database.id)
            .filter(|it| it.peer == *group)
        {
            let message = format!("move {} uses this grant; cancel the move first", record.id);
            return Err(Error::new(Code::MoveRefused, message));
        }
        if catalog.setting::<GrantRecord>(&key).is_some() {
            let removed = hosted.group.set_setting::<GrantRecord>(None, &key, None);
            removed.await.map_err(|why| failed(&hosted, why))?;
        }
        Ok(())
    }

    /// Serves one request of a target.
    pub async fn transfer(
        &self,
        of: (DatabaseId, &GroupName),
        token: &str,
        request: TransferRequest,
    ) -> Result<Bytes, Error> {
        let granted = self.authorize(of, token).await?;
        let group = &granted.hosted.group;
        group.check_leads().map_err(|why| failed(&granted.hosted, why))?;
        let ends_move = matches!(
            request,
            TransferRequest::Claim { .. } | TransferRequest::Withdraw { .. } | TransferRequest::Copied { .. }
        );
        if is_expired(&granted.grant) && !ends_move {
            return Err(Error::new(Code::AuthInvalid, "the grant has expired"));
        }
        let is_of_pair = group
            .catalog
            .remote_standby()
            .is_some_and(|it| (it.pair, &it.group) == of);
        match request {
            TransferRequest::DescribeGroup
            | TransferRequest::Follow { .. }
            | TransferRequest::Replaced(_)
                if !is_of_pair =>
            {
                Err(Error::new(
                    Code::AuthForbidden,
                    "only the standby of the whole group may ask that",
                ))
            }
            TransferRequest::DescribeGroup => self.describe_group(&granted.hosted).await,
            TransferRequest::Follow { request } => Box::pin(self.feed(&granted.hosted, &request)).await,
            TransferRequest::Replaced(successor) => self
                .note_replaced(&granted.hosted, &successor)
                .await
                .map(|()| json(&())),
            TransferRequest::Describe => granted.describe().await,
            TransferRequest::Pull {
                cursor,
                bytes_max,
                operation,
            } => granted.pull(&cursor, bytes_max, operation).await,
            TransferRequest::Start { operation, url, ca } => granted.start(operation, url, ca).await,
            TransferRequest::Ready {
                operation,
                token_keys,
                standby,
            } => granted.ready(operation, token_keys, standby).await,
            TransferRequest::Copied { operation } => {
                let released = crate::pair::release_copy(self, &granted.hosted, of.0, operation).await;
                released.map(|()| json(&())).map_err(|why| granted.failed(why))
            }
            TransferRequest::Claim { operation, epoch } => granted.claim(operation, epoch).await,
            TransferRequest::Withdraw { operation, reason } => granted.withdraw(operation, reason).await,
        }
    }

    /// INVARIANT: a request without the token of a grant learns nothing, not even whether the database exists.
    /// Tested by `only_the_token_of_a_grant_opens_a_transfer`.
    async fn authorize(&self, of: (DatabaseId, &GroupName), token: &str) -> Result<Granted<'_>, Error> {
        // Comparing MACs takes the same time wherever two tokens differ.
        let (key, secret) = (GrantRecord::key(of.0, of.1), Secret::random());
        let mac = secret.mac(&[token.as_bytes()]);
        let find = || {
            self.node.hosted().into_iter().find_map(|hosted| {
                // The standby of a whole group has a grant for every database.
                let paired = hosted
                    .group
                    .catalog
                    .remote_standby()
                    .filter(|it| it.group == *of.1);
                let paired = paired.map(|it| GrantRecord {
                    database: of.0,
                    group: it.group,
                    token: it.token,
                    expires_at_ms: None,
                });
                let mut grants = paired
                    .into_iter()
                    .chain(hosted.group.catalog.setting::<GrantRecord>(&key));
                let grant = grants.find(|it| secret.verify(&[it.token.as_bytes()], &mac))?;
                Some(Granted {
                    placement: self,
                    hosted,
                    grant,
                })
            })
        };
        if let Some(granted) = find() {
            return Ok(granted);
        }
        // This member may not have applied the grant yet.
        self.node.databases.catch_up().await?;
        find().ok_or_else(|| {
            Error::new(
                Code::AuthInvalid,
                "the token is not that of a grant for this copy",
            )
        })
    }
}

impl Granted<'_> {
    fn failed(&self, why: impl Into<LifecycleError>) -> Error {
        failed(&self.hosted, why)
    }

    /// The record of a move that this grant is for.
    fn record(&self, operation: OperationId) -> Option<Arc<MoveRecord>> {
        let record = self.hosted.group.catalog.moves.get(operation)?;
        let is_its = (record.side, record.database, &record.peer)
            == (Side::Source, self.grant.database, &self.grant.group);
        (is_its && record.copies).then_some(record)
    }

    /// The database, after a catch-up. Only the move that took it away may still read it.
    async fn database(&self, record: Option<&MoveRecord>) -> Result<Arc<Database>, Error> {
        Databases::catch_up_with(&self.hosted.group).await?;
        if self.hosted.group.catalog.erasure(self.grant.database).is_some() {
            return Err(Error::new(Code::DatabaseErased, "the database was erased"));
        }
        let database = self
            .hosted
            .group
            .catalog
            .get(self.grant.database)
            .filter(|it| !it.is_dropped());
        let database =
            database.ok_or_else(|| Error::new(Code::DatabaseNotFound, "the database was dropped"))?;
        if database.has_left() && record.is_none_or(|it| it.epoch != database.epoch) {
            let was_erased = self.hosted.chains.was_erased(database.id).await;
            if was_erased.map_err(|why| self.failed(why))? {
                return Err(Error::new(Code::DatabaseErased, "the database was erased"));
            }
            let message = "the database has left its group; declare the standby again at its new group";
            return Err(Error::new(Code::Moved, message));
        }
        Ok(database)
    }

    async fn describe(&self) -> Result<Bytes, Error> {
        let database = self.database(None).await?;
        self.hosted
            .claim_adopted(&database)
            .await
            .map_err(|why| self.failed(why))?;
        let owner = self.hosted.chains.current(database.id).await;
        if owner
            .map_err(|why| self.failed(why))?
            .is_none_or(|it| it.epoch != database.epoch)
        {
            let message = "the source's object store no longer has the database";
            return Err(Error::new(Code::Unavailable, message));
        }
        Ok(json(&self.placement.arrival_of(&self.hosted, &database, None)))
    }

    async fn pull(
        &self,
        cursor: &str,
        bytes_max: u64,
        operation: Option<OperationId>,
    ) -> Result<Bytes, Error> {
        let invalid = || Error::new(Code::InvalidRequest, "the cursor is malformed");
        let mut cursor: Cursor = from_text(cursor).ok_or_else(invalid)?;
        let (group, of) = (&self.hosted.group, (self.grant.database, &self.grant.group));
        let sessions = &self.placement.sessions;
        let state = match operation {
            Some(operation) => self.await_news(operation, &cursor).await?,
            None => None,
        };
        if let Some(MoveState::Aborted(_)) = state {
            let batch = orion_core::transfer::Batch {
                state,
                ..Default::default()
            };
            return Ok(batch.to_reply());
        }
        let (at_ms, record) = (now_ms(), operation.and_then(|operation| self.record(operation)));
        let database = self.database(record.as_deref()).await?;
        // INVARIANT: a copy starts again after a recovery of its source, which may have discarded versions.
        // A later epoch is that of a copy that was promoted by force, and has a history of its own.
        if cursor.epoch() > database.epoch || !database.has(cursor.epoch(), Version(u64::MAX)) {
            cursor = Cursor::default();
        }
        let newest = database.newest().ok_or_else(Error::moving)?;
        // INVARIANT: a copy starts again after a restore in place, whose pages have old versions. Tested by
        // `a_standby_in_another_root_and_an_embedded_replica_follow_a_restore_in_place`.
        if (Version(1)..database.policy().restored()).contains(&cursor.since()) {
            cursor = Cursor::default();
        }
        let wanted = (newest.epoch, cursor.running().unwrap_or(newest.version));
        let pinned = sessions.with(of, |session| {
            session.pinned.as_ref().map(|(it, _)| Arc::clone(it))
        });
        let snapshot = pinned
            .filter(|it| (it.epoch, it.version) == wanted)
            .unwrap_or(newest);
        let pull = Pull {
            at_ms,
            bytes_max: bytes_max.min(BATCH_BYTES_MAX),
            records_kept_ms: self.placement.node.options().database.keys_kept_for.as_millis() as u64,
        };
        let batch = cursor.advance(&group.pages, &snapshot, pull).await;
        let mut batch = batch.map_err(|why| match why.is_damage() {
            true => Error::new(Code::Corrupt, error_chain::text(&why)),
            false => Error::new(Code::Unavailable, error_chain::text(&why)),
        })?;
        open_records(group, database.id, &mut batch.records).await?;
        sessions.with(of, |session| match batch.ends_pass {
            false => session.pin(&self.hosted, &snapshot),
            true => drop(session.pinned.take_if(|(it, _)| it.version <= snapshot.version)),
        });
        if let Some(record) = &record {
            self.report(record, &cursor, &snapshot).await;
        }
        // A move gets the manifest object with the final offer.
        let object = operation
            .is_none()
            .then(|| manifest_objects(&group.catalog).remove(&database.id));
        let offer = group
            .catalog
            .offer_at(&snapshot, object.flatten().map(|it| it.name), &database, None);
        let offer = offer.and_then(|offer| group.for_other_root(offer));
        batch.offer = offer.ok_or_else(|| Error::new(Code::Unavailable, "the group has no secret yet"))?;
        (batch.state, batch.token_keys) = (state, self.placement.auth.public_keys().unwrap_or_default());
        batch.is_encrypted = group.catalog.is_encrypted();
        Ok(batch.to_reply())
    }

    /// Waits briefly until the target of a move has something to do, and returns the state of the move.
    async fn await_news(&self, operation: OperationId, cursor: &Cursor) -> Result<Option<MoveState>, Error> {
        let (began, id) = (Instant::now(), self.grant.database);
        (self.placement.sessions).with((id, &self.grant.group), |session| session.since = cursor.since());
        loop {
            let record = self.record(operation);
            let state = match record.as_deref() {
                None => None,
                Some(MoveRecord {
                    abort: Some(abort), ..
                }) => Some(MoveState::Aborted(abort.reason.clone())),
                Some(record) if record.stage == Stage::Planned => Some(MoveState::Planned(())),
                Some(record) if record.stage == Stage::Fenced => Some(MoveState::Fenced(())),
                Some(record) => {
                    let offer = self
                        .hosted
                        .chains
                        .mailbox(id, record.epoch, operation)
                        .offer::<Offer>()
                        .await;
                    let offer = offer.map_err(|why| self.failed(why))?;
                    let offer = offer
                        .and_then(|it| self.hosted.group.for_other_root(it))
                        .map(Box::new);
                    Some(offer.map_or(MoveState::Fenced(()), MoveState::Released))
                }
            };
            let version = self
                .hosted
                .group
                .catalog
                .get(id)
                .map(|it| it.published.load().version);
            let is_current = cursor.running().is_none() && version == Some(cursor.since());
            let is_final = matches!(state, Some(MoveState::Released(_) | MoveState::Aborted(_)));
            if !is_current || is_final || began.elapsed() >= LONG_POLL {
                return Ok(state);
            }
            sleep(LOOK).await;
        }
    }

    async fn report(&self, record: &MoveRecord, cursor: &Cursor, snapshot: &Snapshot) {
        let progress = entry::Progress {
            copied_bytes: cursor.copied_bytes(snapshot),
            total_bytes: snapshot.extent.bytes(),
        };
        let is_news = record.stage == Stage::Planned && record.progress != Some(progress);
        let is_due = |session: &mut Session| {
            let is_due = session.reported.is_none_or(|at| at.elapsed() >= PROGRESS_EVERY);
            session.reported = session.reported.filter(|_| !is_due).or(Some(Instant::now()));
            is_due
        };
        if is_news
            && self
                .placement
                .sessions
                .with((record.database, &record.peer), is_due)
        {
            // The progress is only for display.
            let _ = self
                .hosted
                .group
                .write(record.entry(MoveStep::Progress(progress)))
                .await;
        }
    }

    async fn start(&self, operation: OperationId, url: String, ca: Option<String>) -> Result<Bytes, Error> {
        let database = self.database(self.record(operation).as_deref()).await?;
        let start = StartMove {
            database_id: Some(database.id),
            target_url: Some(url),
            target_ca: ca,
            timeout_ms: Some(HANDOVER_COPY_TIMEOUT_MS),
            copies: true,
            ..StartMove::to(self.grant.group.clone())
        };
        Ok(json(
            &self.placement.start(&database.name, operation, &start).await?,
        ))
    }

    async fn ready(
        &self,
        operation: OperationId,
        token_keys: Vec<String>,
        standby: Option<GroupName>,
    ) -> Result<Bytes, Error> {
        let record = self.record(operation).ok_or_else(|| no_move(operation))?;
        let group = record.peer.to_string();
        let mailbox = self
            .hosted
            .chains
            .mailbox(record.database, record.epoch, operation);
        let answered = mailbox
            .put_answer(&Answer::Accepted {
                group,
                token_keys,
                standby,
            })
            .await;
        answered.map_err(|why| self.failed(why))?;
        self.placement.signals.of(operation).send_replace(());
        Ok(json(&()))
    }

    /// Claims the next epoch for the target, unless it has an owner. Replies whether the target has it.
    async fn claim(&self, operation: OperationId, epoch: Epoch) -> Result<Bytes, Error> {
        Databases::catch_up_with(&self.hosted.group).await?;
        let (chains, id) = (&self.hosted.chains, self.grant.database);
        let record = self.record(operation).filter(|it| it.epoch == epoch);
        let owner = match record.map(|it| it.stage) {
            Some(Stage::Completed) => return Ok(json(&true)),
            Some(Stage::Aborted) => return Ok(json(&false)),
            Some(Stage::Planned | Stage::Fenced) => {
                return Err(Error::new(
                    Code::Unavailable,
                    "the source has not released the database",
                ));
            }
            Some(Stage::Switching) => {
                let next = foreign_owner(id, epoch.next(), &self.grant.group, operation);
                match chains.claim(&next).await.map_err(|why| self.failed(why))? {
                    Claim::Won => Some(next),
                    Claim::AlreadyOurs(owner) | Claim::Lost(owner) => Some(owner),
                }
            }
            // The record is old enough to have been removed.
            None => (chains.owner_in(id, epoch.next()).await).map_err(|why| self.failed(why))?,
        };
        fail::fail_point!("copy::after_source_claim");
        self.placement.signals.of(operation).send_replace(());
        Ok(json(&owner.is_some_and(|it| {
            (it.cause, it.operation) == (Cause::OtherRoot, operation)
        })))
    }

    async fn withdraw(&self, operation: OperationId, reason: String) -> Result<Bytes, Error> {
        if let Some(record) = self.record(operation).filter(|it| it.stage.is_running()) {
            let abort = entry::Abort {
                reason: shortened(reason),
                ..entry::Abort::default()
            };
            let written = self
                .hosted
                .group
                .write(record.entry(MoveStep::Abort(abort)))
                .await;
            written.map_err(|why| self.failed(why))?;
        }
        Ok(json(&()))
    }
}

impl Driver {
    /// Waits until the target has everything that is flushed. Its last pass then needs only the overlay.
    pub(crate) async fn await_copy(&self, record: &MoveRecord, database: &Database) {
        let flushed = database
            .published
            .load()
            .checkpoint
            .as_ref()
            .map_or(Version(0), |at| at.version);
        while self
            .placement
            .sessions
            .with((record.database, &record.peer), |it| it.since)
            < flushed
        {
            sleep(LOOK).await;
        }
    }

    /// Keeps the fenced version as it is before the last flush, whose overlay names the last changes.
    pub(crate) fn pin_fenced(&self, record: &MoveRecord, database: &Database) {
        let (of, snapshot) = ((record.database, &record.peer), database.published.load_full());
        self.placement
            .sessions
            .with(of, |it| it.pin(&self.hosted, &snapshot));
    }
}

/// Decrypts records for the other root, in which the database has another key.
pub(crate) async fn open_records(
    group: &Group,
    database: DatabaseId,
    records: &mut [entry::Record],
) -> Result<(), Error> {
    if records.is_empty() {
        return Ok(());
    }
    let key = group.keys().find(database).await;
    let key = key.map_err(|why| Error::new(Code::Unavailable, error_chain::text(&why)))?;
    for record in records {
        let plain = orion_core::encryption::open_record(key.as_deref(), &record.key, &record.value);
        record.value =
            plain.ok_or_else(|| Error::new(Code::Corrupt, "an idempotency record cannot be decrypted"))?;
    }
    Ok(())
}

/// Records which bases are to be deleted if the database leaves.
pub(crate) async fn note_departure(hosted: &Hosted, database: &Database) -> Result<(), StepError> {
    let retention_ms = u64::try_from(hosted.retention_of(database).as_millis()).unwrap_or(u64::MAX);
    let mut bases = hosted.group.pages.bases.numbers(database.id).await?;
    // The first flush may create the base only now.
    bases.extend(Some(database.base_epoch()).filter(|base| !bases.contains(base)));
    let departure = Departure {
        database: database.id,
        name: database.name.clone(),
        epoch: database.epoch,
        bases,
        delete_at_ms: hosted
            .group
            .pages
            .bases
            .clock()
            .latest_ms()
            .saturating_add(retention_ms),
    };
    Ok(hosted
        .group
        .set_setting(None, &departure.key(), Some(&departure))
        .await?)
}

pub(crate) fn new_token() -> String {
    format!("{:032x}{:032x}", rand::random::<u128>(), rand::random::<u128>())
}

fn is_expired(grant: &GrantRecord) -> bool {
    grant.expires_at_ms.is_some_and(|at_ms| at_ms <= now_ms())
}

pub(crate) fn json(reply: &impl Serialize) -> Bytes {
    serde_json::to_vec(reply)
        .expect("replies consist of names and numbers")
        .into()
}

fn no_move(operation: Uuid) -> Error {
    Error::new(
        Code::NotFound,
        format!("the source has no move {operation} to this group"),
    )
}
