//! Carries out a takeover: this group takes all databases of a dead one. The group's leader works from the
//! [`TakeoverRecord`] in its catalog, and a new leader starts again from the first step.
//!
//! 1. Wait until the source's archive is silent, and check that its databases can be recovered.
//! 2. Seal the archive, unless it has grown. Up to here, a source that shows up again is left alone.
//! 3. End the source's incarnation with the `taken` record. Of several takers, only the first goes on.
//! 4. Wait until any lease of the source has expired.
//! 5. Inherit the source's own unfinished takeovers, and its dropped databases. Store each other database in
//!    its next epoch, write its offer, and record a move that only has to claim the epoch and attach it
//!    (`target.rs`). The database is served from then on. The small databases of a large group take a shorter
//!    way ([`adoption`]).
//! 6. Prepare the source's next, empty incarnation.
//!
//! [`orion_group::archive::Takeover`] has the steps that it shares with a recovery.

mod adoption;

use super::driver::wait_for_record;
use super::promotion::DEAD_AFTER;
use super::{Error, Placement, failed, failover, manifest_objects, shortened};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use orion_api::admin::{OperationId, OperationStatus, Takeover as Shown};
use orion_api::{DatabaseId, GroupName};
use orion_core::clock::now_ms;
use orion_core::entry::{self, MoveStep, MoveTerms, Offer, TokenKeys, keys_at_target};
use orion_engine::node::Hosted;
use orion_engine::standby::{Archive, Follower};
use orion_group::archive::{self, End, Replayed, Tail, Takeover};
use orion_group::group::copies::Departure;
use orion_group::group::moves::MoveRecord;
use orion_group::group::standby::TakeoverRecord;
use orion_group::group::{self, Database, lease_expiry};
use orion_storage::owner::{self, Incarnation, Taking};
use orion_storage::store::Error as StoreError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, sleep_until};

/// The pause after an attempt has failed.
const RETRY_AFTER: Duration = Duration::from_secs(1);

/// A write that takes longer than this suggests that the store was refusing writes until just now.
const SLOW_WRITE: Duration = Duration::from_secs(2);

/// LIMIT: the databases that are taken at the same time. Each needs about seventy sequential requests.
const AT_ONCE: usize = 32;

/// LIMIT: the further databases that are taken at that time because requests wait for them.
const WANTED_AT_ONCE: usize = 96;

/// LIMIT: the losses that the record of a takeover names.
const LOSSES_SHOWN: usize = 50;

/// Why an attempt ended early.
#[derive(Debug, thiserror::Error)]
enum Stop {
    /// The takeover fails, before it has taken any database.
    #[error("{0}")]
    GiveUp(String),
    #[error("the source's log archive cannot be read: {0}")]
    Unreadable(String),
    #[error(transparent)]
    Archive(#[from] archive::Error),
    #[error(transparent)]
    Store(#[from] owner::Error),
    #[error(transparent)]
    Group(#[from] group::Error),
    #[error(transparent)]
    Lifecycle(#[from] orion_engine::node::LifecycleError),
}

/// The record of a manual, unforced takeover that starts now.
pub(super) fn new_record(id: OperationId, source: &GroupName, archive: &Archive) -> TakeoverRecord {
    TakeoverRecord {
        takeover: Shown {
            id,
            source_group: source.clone(),
            source_incarnation: archive.incarnation.0,
            status: OperationStatus::Running,
            automatic: false,
            complete_until_ms: archive.complete_until_ms,
            databases: 0,
            reason: None,
            may_lose: None,
            created_at_ms: now_ms(),
            updated_at_ms: now_ms(),
        },
        force: false,
        requested: None,
        remote: None,
    }
}

/// The takeovers that a group has not finished.
pub(super) fn running(target: &Hosted) -> Vec<TakeoverRecord> {
    let mut records = target.group.catalog.settings::<TakeoverRecord>();
    records.retain(|record| record.takeover.status == OperationStatus::Running);
    records
}

impl Placement {
    /// Records a new takeover. Returns false if another one of the same source is running.
    pub(super) async fn record_takeover(
        &self,
        target: &Hosted,
        record: &TakeoverRecord,
    ) -> Result<bool, Error> {
        let (_one, source) = (self.reserving.lock().await, &record.takeover.source_group);
        if running(target)
            .iter()
            .any(|other| other.takeover.source_group == *source)
        {
            return Ok(false);
        }
        let set = target.group.set_setting(None, source.as_str(), Some(record));
        set.await.map_err(|why| failed(target, why))?;
        let automatic = record.takeover.automatic;
        tracing::warn!(group = %target.group.name, %source, automatic, "the source group is silent; taking over its databases");
        Ok(true)
    }
}

/// Runs one takeover until it has ended.
pub(super) async fn run(placement: Arc<Placement>, target: Arc<Hosted>, record: TakeoverRecord) {
    let follower = placement.node.follow(&record.takeover.source_group);
    let mut job = Job {
        placement,
        target,
        follower: Arc::clone(&follower),
        record,
        has_seen_outage: false,
        inherited: 0,
        is_heir: false,
    };
    loop {
        let result = job
            .attempt()
            .await
            .and_then(|()| match job.record.takeover.databases {
                0 if job.inherited == 0 && !job.is_heir => Err(Stop::GiveUp(
                    "a recovery took the databases first, or the source had none left".to_owned(),
                )),
                _ => Ok(()),
            });
        let shown = &mut job.record.takeover;
        let before = (shown.status, shown.reason.take());
        match &result {
            Ok(()) => shown.status = OperationStatus::Completed,
            Err(Stop::GiveUp(_)) => shown.status = OperationStatus::Failed,
            Err(_) => job.has_seen_outage = true,
        }
        shown.reason = result
            .err()
            .map(|stop| shortened(StoreError::lasting_text(&stop)));
        if (shown.status, &shown.reason) != (before.0, &before.1) {
            job.log();
            while job.save().await.is_err() {
                sleep(RETRY_AFTER).await;
            }
        }
        if let Some(fleet) = job.placement.fleet()
            && job.record.takeover.status == OperationStatus::Completed
            && let Err(error) = fleet.forget(job.source()).await
        {
            tracing::warn!(source = %job.source(), %error, "cannot remove a lost group from the fleet; run `orion fleet --forget`");
        }
        if job.record.takeover.status != OperationStatus::Running {
            follower.refresh().await;
            return;
        }
        sleep(RETRY_AFTER).await;
    }
}

struct Job {
    placement: Arc<Placement>,
    target: Arc<Hosted>,
    follower: Arc<Follower>,
    record: TakeoverRecord,
    /// Whether the object store has failed this takeover. The source may then be silent for the same reason.
    has_seen_outage: bool,
    /// The number of dropped databases that this group has inherited.
    inherited: usize,
    /// Whether the source was taking over another group, which this one then continues.
    is_heir: bool,
}

impl Job {
    fn source(&self) -> &GroupName {
        &self.record.takeover.source_group
    }

    fn log(&self) {
        let Shown {
            status,
            databases,
            complete_until_ms,
            reason,
            ..
        } = &self.record.takeover;
        let (group, source) = (&self.target.group.name, self.source());
        match status {
            OperationStatus::Running => {
                tracing::warn!(%group, %source, error = reason, "a step of a takeover failed; retrying")
            }
            OperationStatus::Completed => {
                tracing::warn!(%group, %source, databases, complete_until_ms, "a takeover has completed")
            }
            _ => tracing::error!(%group, %source, reason, "a takeover has failed"),
        }
    }

    async fn save(&mut self) -> Result<(), group::Error> {
        self.record.takeover.updated_at_ms = now_ms();
        let name = self.source().as_str();
        self.target
            .group
            .set_setting(None, name, Some(&self.record))
            .await
    }

    fn is_alive(&self) -> Stop {
        Stop::GiveUp(format!(
            "group \"{}\" is alive again, and keeps its databases",
            self.source()
        ))
    }

    async fn attempt(&mut self) -> Result<(), Stop> {
        let incarnation = Incarnation(self.record.takeover.source_incarnation);
        let taking = Taking {
            group: self.source().clone(),
            incarnation,
            operation: self.record.takeover.id,
        };
        // An adoption does not wait for the archive, so this is how an heir learns of the takeover. A slow
        // archive must not keep the databases unavailable.
        let began = Instant::now();
        self.target.try_to_archive().await;
        self.target
            .chains
            .name_successor(&taking, &self.target.group.name)
            .await?;
        // INVARIANT: a source gets a full period to renew its lease after the store has refused writes.
        // Tested by `a_store_that_refuses_only_writes_causes_no_failover`.
        let was_out = self.has_seen_outage || began.elapsed() > SLOW_WRITE;
        let archive = self
            .await_silence(incarnation, was_out.then(Instant::now))
            .await?;
        if archive.incarnation != incarnation {
            // Either the last step has completed, or others were faster.
            let ended = self.target.chains.taken(self.source(), incarnation).await?;
            return self
                .must_be_successor(&ended.ok_or_else(|| self.is_alive())?)
                .await;
        }
        let follower = Arc::clone(&self.follower);
        let mut tail = follower.tail.lock().await;
        let tail = tail.as_mut().filter(|tail| tail.incarnation() == incarnation);
        let tail = tail.ok_or_else(|| Stop::Unreadable("it is being reloaded".to_owned()))?;
        let taking = self.end_source(tail, &archive, taking).await?;
        fail::fail_point!("takeover::after_take");
        let adopter = self.target.uses_packs().then_some(&*self.target.group);
        let takeover = Takeover::begin(&follower.recovery, tail, taking, adopter).await?;
        fail::fail_point!("takeover::after_plan");
        // INVARIANT: no database is served here while the source may still hold its lease. For automatic
        // failover this time has passed already.
        if let Some(length) = takeover.replayed.state.catalog().lease_length() {
            sleep_until((takeover.grew_at + lease_expiry(length)).into()).await;
        }
        let complete_until_ms = takeover.replayed.complete_until_ms;
        self.record.takeover.complete_until_ms = (complete_until_ms > 0).then_some(complete_until_ms);
        self.name_losses(takeover.replayed).await?;
        self.continue_takeovers(&takeover).await?;
        self.is_heir = failover::is_taking_over(takeover.replayed.state.catalog());
        self.inherit(&takeover, &takeover.replayed.state.databases())
            .await?;
        // An attempt that failed in the last step has marked the databases as moved, so they are not counted.
        let (requested, others) = self.split_requested(takeover.databases());
        let adopt_and_take = async {
            let (adopted, left) = self.adopt_all(&takeover, others).await?;
            Ok::<_, Stop>((adopted, self.take_all(&takeover, left).await?))
        };
        let (first, rest) = tokio::join!(self.take_all(&takeover, requested.clone()), adopt_and_take);
        let (first, (mut adopted, taken)) = (first?, rest?);
        // The requested database may have lost its image.
        if first == 0 {
            adopted.extend(self.adopt_all(&takeover, requested).await?.0);
        }
        let taken = first + adopted.len() as u64 + taken;
        self.record.takeover.databases = taken.max(self.record.takeover.databases);
        self.save().await?;
        self.claim_all(&takeover, &adopted).await?;
        fail::fail_point!("takeover::before_seed");
        let remainder = takeover.remainder().await?;
        self.inherit_packs(takeover.spare_packs(&remainder)).await?;
        self.inherited = self.inherit(&takeover, &remainder).await?;
        self.adopt_departures(&takeover).await?;
        let delete_at_ms = self.target.history_ends_at_ms();
        takeover
            .finish(remainder, &self.target.group, delete_at_ms)
            .await?;
        fail::fail_point!("takeover::after_seed");
        Ok(())
    }

    /// Records what a gap in the archive has cost, before the promotion that waits for its database can complete.
    async fn name_losses(&mut self, replayed: &Replayed) -> Result<(), Stop> {
        let losses = replayed.losses();
        let Some(defect) = replayed.defect().filter(|_| !losses.is_empty()) else {
            return Ok(());
        };
        let mut parts = vec![replayed.missing_writes().unwrap_or(defect)];
        parts.extend(losses.iter().take(LOSSES_SHOWN).map(ToString::to_string));
        if losses.len() > LOSSES_SHOWN {
            parts.push(format!("the leader's log has all {} losses", losses.len()));
        }
        let may_lose = Some(parts.join("; "));
        if self.record.takeover.may_lose != may_lose {
            for loss in losses {
                tracing::warn!(source = %self.source(), "after a gap in the log archive, {loss}");
            }
            self.record.takeover.may_lose = may_lose;
            self.save().await?;
        }
        Ok(())
    }

    /// Step 1. A new leader must watch the silence again if its own follower has not. Silence before `from`
    /// does not count.
    async fn await_silence(&self, incarnation: Incarnation, from: Option<Instant>) -> Result<Archive, Stop> {
        let (mut progress, mut before) = (self.follower.refresh().await, None);
        loop {
            let (Some(archive), None) = (progress.archive.clone(), &progress.error) else {
                return Err(Stop::Unreadable(progress.error.clone().unwrap_or_default()));
            };
            if archive.incarnation != incarnation || archive.is_taken || matches!(archive.end, End::Seal(_)) {
                return Ok(archive);
            }
            let patience = match self.record.takeover.automatic {
                true => failover::patience(&archive, &self.target.group.name),
                false => Some(DEAD_AFTER),
            };
            let is_unchanged = *before.get_or_insert(archive.grew_at) == archive.grew_at;
            let silence = from
                .map_or(Duration::MAX, |from| from.elapsed())
                .min(archive.silence());
            match patience.filter(|_| is_unchanged) {
                None => return Err(self.is_alive()),
                Some(patience) if silence >= patience => return Ok(archive),
                Some(_) => progress = self.follower.polled().await,
            }
        }
    }

    /// Steps 2 and 3. Returns the record that ends the incarnation.
    async fn end_source(&self, tail: &mut Tail, archive: &Archive, taking: Taking) -> Result<Taking, Stop> {
        let chains = &self.target.chains;
        if !archive.is_taken {
            self.must_be_whole(tail)?;
            match Takeover::check(&self.follower.recovery, tail, self.target.uses_packs()).await {
                Err(error @ (archive::Error::BasesLost(_) | archive::Error::NothingArchived(_))) => {
                    let why = format!("group \"{}\" needs `orion recover`: {error}", self.source());
                    return Err(Stop::GiveUp(why));
                }
                checked => checked?,
            }
            fail::fail_point!("takeover::before_seal");
            if tail.grew_at != archive.grew_at || !tail.seal_if_unchanged(taking.operation).await? {
                return Err(self.is_alive());
            }
            fail::fail_point!("takeover::after_seal");
        }
        let taking = chains.take(&taking).await?;
        self.must_be_successor(&taking).await?;
        // Once there is a plan, it decides what is recovered, and databases may have been taken.
        let next = Incarnation(taking.incarnation.0 + 1);
        if chains.planned(self.source(), next).await?.is_none() {
            tail.audit_ended().await?;
            self.must_be_whole(tail)?;
        }
        Ok(taking)
    }

    /// INVARIANT: only a forced takeover accepts a gap, damage or the loss of covered writes. Tested by
    /// `automatic_failover_waits_for_a_person_if_the_archive_is_damaged`.
    fn must_be_whole(&self, tail: &Tail) -> Result<(), Stop> {
        let defect = tail
            .replayed
            .end
            .defect()
            .or_else(|| tail.replayed.missing_writes());
        match defect.filter(|_| !self.record.force) {
            Some(defect) => Err(Stop::GiveUp(format!(
                "{defect}; only a forced promotion accepts that"
            ))),
            None => Ok(()),
        }
    }

    async fn must_be_successor(&self, taking: &Taking) -> Result<(), Stop> {
        let source = self.source();
        match self.target.chains.successor(taking).await? {
            Some(successor) if successor == self.target.group.name => Ok(()),
            Some(other) => Err(Stop::GiveUp(format!(
                "group \"{other}\" took over from group \"{source}\" first"
            ))),
            None => Err(Stop::GiveUp(format!(
                "group \"{source}\" is being recovered, or has been"
            ))),
        }
    }

    /// Separates the database that a promotion has asked for, whose move the client watches.
    fn split_requested(&self, all: Vec<Arc<Database>>) -> (Vec<Arc<Database>>, Vec<Arc<Database>>) {
        let requested = self.record.requested.as_ref().map(|(_, database, _)| *database);
        all.into_iter()
            .partition(|database| Some(database.id) == requested)
    }

    /// Step 5. Returns how many databases this group has taken. One that fails does not delay the others,
    /// and one that a request waits for goes first.
    async fn take_all(&self, takeover: &Takeover<'_>, databases: Vec<Arc<Database>>) -> Result<u64, Stop> {
        let objects = manifest_objects(takeover.replayed.state.catalog());
        let mut waiting = BTreeMap::from_iter(databases.into_iter().map(|database| (database.id, database)));
        let wanted = &self.placement.node.databases.standbys.wanted;
        let (mut changes, mut running, mut results) =
            (wanted.subscribe(), FuturesUnordered::new(), Vec::new());
        while !waiting.is_empty() || !running.is_empty() {
            let first = changes
                .borrow_and_update()
                .iter()
                .copied()
                .find(|id| waiting.contains_key(id));
            let next = match first {
                Some(id) if running.len() < AT_ONCE + WANTED_AT_ONCE => waiting.remove(&id),
                _ if running.len() < AT_ONCE => waiting.pop_first().map(|(_, database)| database),
                _ => None,
            };
            if let Some(database) = next {
                let (id, object) = (database.id, objects.get(&database.id).map(|it| it.name.clone()));
                running.push(
                    self.take(takeover, database, object)
                        .map(move |taken| (id, taken))
                        .boxed(),
                );
                continue;
            }
            tokio::select! {
                Some((id, taken)) = running.next() => {
                    wanted.send_if_modified(|wanted| wanted.remove(&id));
                    results.push(taken);
                }
                _ = changes.changed() => {}
            }
        }
        results.into_iter().map(|taken| taken.map(u64::from)).sum()
    }

    async fn take(
        &self,
        takeover: &Takeover<'_>,
        database: Arc<Database>,
        object: Option<String>,
    ) -> Result<bool, Stop> {
        let (group, id) = (&self.target.group, self.operation_of(&database));
        let attached = || {
            group
                .catalog
                .get(database.id)
                .filter(|own| own.epoch > database.epoch)
        };
        if attached().is_none() && group.catalog.moves.get(id).is_none() {
            if !self.put_offer(takeover, &database, object).await? {
                return Ok(false);
            }
            fail::fail_point!("takeover::after_offer");
            let terms = MoveTerms {
                name: database.name.to_string(),
                epoch: database.epoch.0,
                peer: self.source().to_string(),
                promotion: Some(entry::Promotion {
                    automatic: self.record.takeover.automatic,
                    complete_until_ms: self.record.takeover.complete_until_ms,
                }),
                ..MoveTerms::default()
            };
            match group
                .write(MoveRecord::entry_of(id, database.id, MoveStep::Expect(terms)))
                .await
            {
                // A refused database stays with the source's next incarnation.
                Ok(_) | Err(group::Error::Refused(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
        wait_for_record(group, id, |record| !record.stage.is_running()).await;
        let Some(own) = attached() else { return Ok(false) };
        let (pages, before, after) = (
            Arc::clone(&group.pages),
            database.published.load_full(),
            own.published.load_full(),
        );
        // If this does not run, the database only starts with a cold cache.
        let _ = tokio::task::spawn_blocking(move || pages.carry_over(&before, &after)).await;
        Ok(true)
    }

    /// Returns false if the database's next epoch already has an owner.
    async fn put_offer(
        &self,
        takeover: &Takeover<'_>,
        database: &Database,
        object: Option<String>,
    ) -> Result<bool, Stop> {
        let mailbox = (self.target.chains).mailbox(database.id, database.epoch, self.operation_of(database));
        if mailbox.offer::<Offer>().await?.is_some() {
            return Ok(true);
        }
        let standbys = takeover.replayed.state.catalog().standbys_of(database.id);
        (self
            .target
            .chains
            .note_standbys(database.id, database.epoch, standbys))
        .await?;
        let keys = self.keys_here(takeover, database.token_keys.load().as_deref());
        let Some(offer) = takeover.offer(database, object, keys).await? else {
            return Ok(false);
        };
        mailbox.put_offer(offer).await?;
        Ok(true)
    }

    /// The token keys that keep a database's tokens valid in this group.
    fn keys_here(&self, takeover: &Takeover<'_>, own: Option<&TokenKeys>) -> Option<TokenKeys> {
        let of_source = takeover.replayed.state.catalog().profile().unwrap_or_default();
        let of_target = self.placement.auth.public_keys().unwrap_or_default();
        keys_at_target(own, &of_source.token_keys, &of_target)
    }

    async fn inherit(&self, takeover: &Takeover<'_>, databases: &[Arc<Database>]) -> Result<usize, Stop> {
        let source = takeover.replayed.state.catalog();
        let inherited = self
            .target
            .inherit(source, databases, |own| self.keys_here(takeover, own));
        Ok(inherited.await?)
    }

    /// Takes on the takeovers that the source was carrying out when it died.
    ///
    /// INVARIANT: a taker claims a database only after its archive has the takeover's record, so the
    /// databases that it had not claimed yet are not left behind. Tested by
    /// `the_heir_of_a_taker_continues_its_work`.
    async fn continue_takeovers(&self, takeover: &Takeover<'_>) -> Result<(), Stop> {
        let (group, chains) = (&self.target.group, &self.target.chains);
        for mut record in takeover.replayed.state.catalog().settings::<TakeoverRecord>() {
            let Shown {
                source_group: first,
                source_incarnation,
                status,
                id,
                ..
            } = record.takeover.clone();
            let id = OperationId::from_u128(id.as_u128() ^ self.record.takeover.id.as_u128());
            let own = group.catalog.setting::<TakeoverRecord>(first.as_str());
            if status != OperationStatus::Running
                || record.remote.is_some()
                || first == group.name
                || own.is_some_and(|it| it.takeover.id == id)
            {
                continue;
            }
            if let Some(taking) = chains.taken(&first, Incarnation(source_incarnation)).await? {
                chains
                    .replace_successor(&taking, self.source(), &group.name)
                    .await?;
            }
            if running(&self.target)
                .iter()
                .all(|it| it.takeover.source_group != first)
            {
                (record.takeover.id, record.takeover.reason, record.requested) = (id, None, None);
                group.set_setting(None, first.as_str(), Some(&record)).await?;
            }
        }
        Ok(())
    }

    /// Takes on the deletion of the bases that databases left behind when they moved to another root.
    async fn adopt_departures(&self, takeover: &Takeover<'_>) -> Result<(), Stop> {
        for departure in takeover.replayed.state.catalog().settings::<Departure>() {
            let key = departure.key();
            self.target
                .group
                .set_setting(None, &key, Some(&departure))
                .await?;
        }
        Ok(())
    }

    /// The id of a database's move. Every attempt derives the same one.
    fn operation_of(&self, database: &Database) -> OperationId {
        let id = self.record.takeover.id;
        match &self.record.requested {
            Some((_, requested, _)) if *requested == database.id => id,
            _ => OperationId::from_bytes(*DatabaseId::of_key(&database.name, &id.to_string()).as_bytes()),
        }
    }
}
