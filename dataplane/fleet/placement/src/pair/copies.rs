//! The standby's work in its object store: it pulls databases into new bases, and deletes what it no longer
//! needs. None of this delays the changes of other databases.
//!
//! A base is numbered for the epoch that a promotion would begin, so it is an ordinary base afterwards.
//!
//! LIMIT: a new leader starts a pull again. The source sends no changes of a database while it is pulled.

use super::{Reporter, log, step};
use crate::copy::{Remote, clone_exactly, header_of, relocated, reserve_name, store_batch};
use crate::driver::StepError;
use crate::{Placement, shortened};
use bytes::Bytes;
use orion_api::admin::TransferRequest;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use orion_core::entry::{CopyUpdate, FollowAction, Offer};
use orion_core::follow::{Held, Wanted};
use orion_core::transfer::{Batch, to_text};
use orion_engine::node::{Hosted, Meant};
use orion_group::group::copy_safety::{Divergence, KeptCopy};
use orion_group::group::pair::Holding;
use orion_group::group::standby::Check;
use orion_group::group::{Database, NameLocks, State};
use orion_storage::base::{Bases, Writer};
use orion_storage::keys::Coverage;
use orion_storage::overlay::Cursor;
use orion_storage::owner::Cause;
use orion_storage::store::Error as StoreError;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// LIMIT: the databases that are pulled at the same time, and the bytes of one batch of each.
const AT_ONCE: usize = 16;
const BATCH_BYTES: u64 = 2 << 20;

/// The first and the longest pause after a pull has failed.
const RETRY_AFTER: [Duration; 2] = [Duration::from_millis(250), Duration::from_secs(30)];

/// The interval at which all holdings are examined. A database that has moved away keeps its name for as long,
/// because the target of the move may be in this root.
const SWEEP: Duration = Duration::from_secs(30);

/// How long the copy of a departing database waits for the end of its move, and the pause after it has
/// failed.
const ADOPT_WAIT: Duration = Duration::from_secs(2);

/// The pulls and cleanups of one standby.
pub(super) struct Copies {
    placement: Arc<Placement>,
    hosted: Arc<Hosted>,
    state: Mutex<Work>,
    tasks: Mutex<JoinSet<()>>,
    /// Held while a holding or what it names is changed.
    locks: NameLocks,
    permits: Semaphore,
    has_gone: Notify,
    began: Instant,
}

#[derive(Default)]
struct Work {
    running: HashSet<DatabaseId>,
    /// The copies that the source must hear of.
    ended: Vec<DatabaseId>,
    /// When a pull last replaced a base.
    replaced: HashMap<DatabaseId, Instant>,
    /// The failures in a row, and the last error.
    failures: HashMap<DatabaseId, (u32, String)>,
    /// When the source said that it no longer has a database, and whether that was dropped.
    gone: HashMap<DatabaseId, (Instant, bool)>,
}

impl Copies {
    pub(super) fn new(placement: &Arc<Placement>, hosted: &Arc<Hosted>) -> Arc<Copies> {
        Arc::new(Copies {
            placement: Arc::clone(placement),
            hosted: Arc::clone(hosted),
            state: Mutex::default(),
            tasks: Mutex::default(),
            locks: NameLocks::default(),
            permits: Semaphore::new(AT_ONCE),
            has_gone: Notify::new(),
            began: Instant::now(),
        })
    }

    /// Ends all pulls when the result is dropped.
    pub(super) fn guard(self: &Arc<Copies>) -> impl Sized + use<> {
        struct Guard(Arc<Copies>);
        impl Drop for Guard {
            fn drop(&mut self) {
                *self.0.tasks.lock() = JoinSet::new();
            }
        }
        Guard(Arc::clone(self))
    }

    pub(super) fn running(&self) -> Vec<DatabaseId> {
        self.state.lock().running.iter().copied().collect()
    }

    pub(super) fn take_ended(&self) -> Vec<DatabaseId> {
        std::mem::take(&mut self.state.lock().ended)
    }

    fn is_damaged(&self, copy: &Database) -> bool {
        let check = self.hosted.group.catalog.setting::<Check>(&copy.id.to_string());
        copy.is_corrupt.load(Ordering::Relaxed) || check.is_some_and(|it| it.damage.is_some())
    }

    /// What the log has of a database.
    pub(super) fn held(&self, id: DatabaseId) -> Held {
        // This is read first, so that the copy is final if no pull is running.
        let is_copying = self.state.lock().running.contains(&id);
        let mut held = Held {
            database: Bytes::copy_from_slice(id.as_bytes()),
            is_copying,
            ..Held::default()
        };
        if let Some(copy) = self.hosted.group.catalog.followed(id) {
            let snapshot = copy.published.load();
            (held.epoch, held.version, held.page_count) =
                (copy.epoch.0, snapshot.version.0, snapshot.extent.page_count);
            (held.settings, held.is_damaged) = (copy.settings_hash(), self.is_damaged(&copy));
            held.is_ahead = self
                .hosted
                .group
                .catalog
                .divergence(id)
                .is_some_and(|it| it.is_held);
            held.usage = copy.usage_hash();
            held.is_leaving = copy.state() == State::Standby { is_leaving: true };
        }
        held
    }

    /// Starts to pull a database.
    pub(super) fn start(
        self: &Arc<Copies>,
        id: DatabaseId,
        wanted: &Wanted,
        is_leaving: bool,
    ) -> Result<(), StepError> {
        let name: DatabaseName = wanted
            .name
            .parse()
            .map_err(|_| StepError::State("a reply of the source has a malformed name"))?;
        let (copies, epoch, mut state) = (Arc::clone(self), Epoch(wanted.epoch), self.state.lock());
        state.gone.remove(&id);
        if !state.running.insert(id) {
            return Ok(());
        }
        let mut tasks = self.tasks.lock();
        while tasks.try_join_next().is_some() {}
        tasks.spawn(async move {
            let pulled = {
                let _permit = copies.permits.acquire().await;
                Box::pin(copies.pull(id, &name, epoch, is_leaving)).await
            };
            let error = pulled
                .unwrap_or_else(|error| Err(StoreError::lasting_text(&error)))
                .err();
            let failures = copies.note_outcome(
                id,
                error.map(|why| format!("database \"{name}\" cannot be copied: {why}")),
            );
            if let Some(doublings) = failures.checked_sub(1) {
                sleep(RETRY_AFTER[1].min(RETRY_AFTER[0] * (1 << doublings.min(8)))).await;
            }
            let mut state = copies.state.lock();
            state.running.remove(&id);
            state.ended.push(id);
        });
        Ok(())
    }

    /// Returns the database's failures in a row.
    fn note_outcome(&self, id: DatabaseId, error: Option<String>) -> u32 {
        let mut state = self.state.lock();
        let failures = state.failures.remove(&id).map_or(0, |it| it.0) + 1;
        state
            .failures
            .extend(error.clone().map(|error| (id, (failures, shortened(error)))));
        // The first failure is often a name that a drop has yet to release.
        let lasting = state
            .failures
            .values()
            .filter(|it| it.0 > 1)
            .map(|it| &it.1)
            .min();
        self.placement
            .pairs
            .report(&self.hosted.group.name, Reporter::Copy, lasting.cloned());
        error.map_or(0, |_| failures)
    }

    /// The inner error says why the database cannot come to this root.
    async fn pull(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        epoch: Epoch,
        is_leaving: bool,
    ) -> Result<Result<(), String>, StepError> {
        let (group, _one, key) = (&self.hosted.group, self.locks.begin(name).await, id.to_string());
        let following = group
            .catalog
            .following()
            .ok_or(StepError::State("the source was removed"))?;
        if self.adopt(id).await? {
            return Ok(Ok(()));
        }
        let copy = group.catalog.followed(id);
        let (holding, base) = self.add_base(id, name, epoch).await?;
        if copy.as_ref().is_none_or(|it| it.epoch != epoch) {
            self.drop_unused_default(name).await;
            if let Err(why) = reserve_name(&self.hosted, (id, name), &following.group.name, epoch).await? {
                return Ok(Err(why));
            }
        }
        let source = self.placement.pairs.source(&group.name, &following);
        let remote = Remote::to(&self.hosted, &source, id)?;
        let start = copy.filter(|it| it.epoch == epoch && !self.is_damaged(it));
        let offer = self.fill(&remote, (id, base), start.as_deref()).await?;
        if offer.create.as_ref().is_none_or(|it| it.epoch != epoch.0) {
            return Err(StepError::State("the database has begun another epoch"));
        }
        // The standby from before a move may be in this root, and must not be promoted in place of this one.
        if start.is_none() && epoch > Epoch(1) {
            self.hosted.chains.note_whole_copy(id, epoch, &group.name).await?;
        }
        self.log_copy(id, offer, is_leaving).await?;
        if holding.bases.len() > 1 {
            self.state.lock().replaced.insert(id, Instant::now());
        }
        if start.is_none() && group.catalog.setting::<Check>(&key).is_some() {
            group.set_setting::<Check>(None, &key, None).await?;
        }
        Ok(Ok(()))
    }

    /// Logs the number of a new base for the copy of a database in `epoch`.
    async fn add_base(
        &self,
        id: DatabaseId,
        name: &DatabaseName,
        epoch: Epoch,
    ) -> Result<(Holding, Epoch), StepError> {
        let group = &self.hosted.group;
        let mut holding = group.catalog.holding(id).unwrap_or_else(|| Holding {
            database: id,
            name: name.clone(),
            bases: Vec::new(),
        });
        // Only the base of the last attempt can be unused and recent, so failed attempts do not add up.
        self.delete_unused(&mut holding, group.catalog.followed(id).is_none())
            .await?;
        let base = Bases::number_for_rebuild(epoch.next());
        holding.bases.push(base);
        group.set_setting(None, &id.to_string(), Some(&holding)).await?;
        Ok((holding, base))
    }

    async fn log_copy(&self, id: DatabaseId, offer: Offer, is_leaving: bool) -> Result<(), StepError> {
        let update = CopyUpdate {
            offer,
            changes: None,
            is_leaving,
        };
        let steps = vec![step(id, FollowAction::Update(Box::new(update)))];
        Ok(log(&self.hosted.group, steps, None).await?)
    }

    /// Keeps turning the databases that move from this group to its source into copies, also if the source is
    /// lost.
    pub(super) async fn adopt_departures(&self) {
        let (group, catalog) = (&self.hosted.group, &self.hosted.group.catalog);
        let mut changes = catalog.placement_changes();
        loop {
            let mut is_done = true;
            let ids = catalog.setting_names::<KeptCopy>().into_iter();
            for own in ids
                .filter_map(|id| catalog.get(id.parse().ok()?))
                .filter(|it| !it.holds_name())
            {
                let _one = self.locks.begin(&own.name).await;
                match self.adopt(own.id).await {
                    Ok(is_adopted) => self.state.lock().ended.extend(is_adopted.then_some(own.id)),
                    Err(error) => {
                        let error = orion_core::error_chain::text(&error);
                        tracing::warn!(group = %group.name, database = %own.name, error, "cannot keep a copy of a database that has moved to the source; retrying");
                        is_done = false;
                    }
                }
            }
            let _ = timeout(if is_done { SWEEP } else { ADOPT_WAIT }, changes.changed()).await;
        }
    }

    /// Makes a copy from this group's own last version of a database that has just moved to the source.
    /// Returns whether it has. The caller holds the lock of the name.
    async fn adopt(&self, id: DatabaseId) -> Result<bool, StepError> {
        let (group, catalog) = (&self.hosted.group, &self.hosted.group.catalog);
        let kept = catalog.kept_copy(id).filter(|it| it.kept_by == group.name);
        let Some(own) = catalog
            .get(id)
            .filter(|own| kept.is_some_and(|it| it.epoch == own.epoch))
        else {
            return Ok(false);
        };
        // The source may serve the database before this group has logged the end of the move.
        let _ = timeout(ADOPT_WAIT, group.wait_applied(|| own.state() != State::Released)).await;
        let Some(destination) = own
            .destination
            .load_full()
            .filter(|_| catalog.followed(id).is_none())
        else {
            return Ok(false);
        };
        let (snapshot, epoch) = (own.published.load_full(), own.epoch.next());
        let fenced = catalog
            .kept_copy(id)
            .and_then(|it| catalog.moves.get(it.operation));
        if fenced.and_then(|it| it.describe(&group.name).fenced_version) != Some(snapshot.version) {
            return Ok(false);
        }
        let (_, base) = self.add_base(id, &own.name, epoch).await?;
        if reserve_name(&self.hosted, (id, &own.name), &destination.group, epoch)
            .await?
            .is_err()
        {
            return Ok(false);
        }
        let offer = catalog.offer_at(&snapshot, None, &own, None);
        let mut offer = offer.ok_or(StepError::State("the group has no secret yet"))?;
        offer.create.iter_mut().for_each(|create| create.epoch = epoch.0);
        let checkpoint = match &snapshot.checkpoint {
            Some(at) => Some(clone_exactly(&group.pages.bases, at, base).await?),
            None => None,
        };
        self.log_copy(id, relocated(offer, base, checkpoint), false)
            .await?;
        Ok(true)
    }

    /// Every server creates a default database. If it was never written to, it makes way for the source's.
    async fn drop_unused_default(&self, name: &DatabaseName) {
        let node = &self.placement.node;
        let own = node.home.group.catalog.find(name.as_str());
        let own = own.filter(|it| it.published.load().version == Version(0));
        if let Some(own) = own.filter(|_| node.home.default_database.as_ref() == Some(name)) {
            // After a failure, the name is reported as taken.
            let _ = node.drop_database(Meant::new(name.as_str(), Some(own.id))).await;
        }
    }

    /// Writes one version of the source to a new base, which shares the pages of `start` if there is one.
    async fn fill(
        &self,
        remote: &Remote,
        (id, base): (DatabaseId, Epoch),
        start: Option<&Database>,
    ) -> Result<Offer, StepError> {
        let (group, bases) = (&self.hosted.group, &self.hosted.group.pages.bases);
        let (mut cursor, mut writer): (_, Option<Writer>) = (String::new(), None);
        if let Some(start) = start
            && self.hosted.flush(start).await
            && let snapshot = start.published.load_full()
            && let Some(at) = &snapshot.checkpoint
        {
            bases.clone_at(at, base).await?;
            cursor = to_text(&Cursor::at(start.epoch, at.version, snapshot.base_page_count, 0));
        }
        loop {
            let request = TransferRequest::Pull {
                cursor,
                bytes_max: BATCH_BYTES,
                operation: None,
            };
            let damaged = StepError::State("a reply of the source does not match its checksum");
            let mut batch = Batch::from_reply(&remote.send(&request).await?).ok_or(damaged)?;
            crate::copy::pull::seal_secrets(group, &mut batch).await?;
            // Manifest objects belong to the source's own operator.
            batch.offer.object = None;
            if batch.offer.version == 0 {
                return Ok(relocated(batch.offer, base, None));
            }
            if batch.is_encrypted && !group.catalog.is_encrypted() {
                return Err(StepError::State(
                    "the source encrypts its data and this group does not",
                ));
            }
            let mut open = match writer.take() {
                Some(open) => open,
                None => {
                    group.create_key(id, Coverage::Later).await?;
                    bases.writer(id, base).await?
                }
            };
            store_batch(&mut open, &mut batch).await?;
            if batch.is_exact {
                let header = header_of(&batch.offer, id, base)?;
                open.put_header(&header).await?;
                let checkpoint = open.checkpoint(header.version).await?;
                open.close().await?;
                return Ok(relocated(batch.offer, base, Some(checkpoint.id)));
            }
            (cursor, writer) = (batch.cursor, Some(open));
        }
    }

    /// Deletes the bases that no entry of the catalog uses, and removes them from `holding`. Those before the
    /// present one may still have readers, and go only `with_earlier`.
    async fn delete_unused(&self, holding: &mut Holding, with_earlier: bool) -> Result<(), StepError> {
        let (group, id) = (&self.hosted.group, holding.database);
        let present = group.catalog.maintained(id).map(|it| it.base_epoch());
        let kept = holding.bases.iter().position(|base| Some(*base) == present);
        let first = kept.filter(|_| !with_earlier).unwrap_or(0);
        let unused = Vec::from_iter(
            holding.bases[first..]
                .iter()
                .copied()
                .filter(|base| Some(*base) != present),
        );
        // A clone goes before its source, which it pins.
        for base in unused.iter().rev() {
            group.pages.bases.delete_base(id, *base).await?;
        }
        holding.bases.retain(|base| !unused.contains(base));
        Ok(())
    }

    /// Records that the source no longer has these databases, whose copies were removed.
    pub(super) fn note_gone(&self, gone: Vec<(DatabaseId, bool)>) {
        for (id, is_dropped) in gone {
            self.note_outcome(id, None);
            self.state
                .lock()
                .gone
                .entry(id)
                .or_insert((Instant::now(), is_dropped));
            self.has_gone.notify_one();
        }
    }

    /// Keeps deleting what is unused, and reports damaged copies so that they are pulled again.
    pub(super) async fn tidy(&self) {
        let (catalog, mut swept) = (&self.hosted.group.catalog, Instant::now());
        loop {
            let _ = timeout(SWEEP, self.has_gone.notified()).await;
            let mut gone = Vec::from_iter(self.state.lock().gone.clone());
            gone.retain(|(_, (at, is_dropped))| *is_dropped || at.elapsed() >= SWEEP);
            let mut outcome = Ok(());
            for (id, (_, is_dropped)) in gone {
                outcome = outcome.and(self.release(id, is_dropped).await);
            }
            if swept.elapsed() >= SWEEP {
                swept = Instant::now();
                let damaged = catalog
                    .all_followed()
                    .into_iter()
                    .filter(|it| self.is_damaged(it));
                let damaged = Vec::from_iter(damaged.map(|it| it.id));
                self.state.lock().ended.extend(damaged);
                for holding in catalog
                    .settings::<Holding>()
                    .iter()
                    .filter(|it| it.bases.len() > 1)
                {
                    outcome = outcome.and(self.thin(holding).await);
                }
            }
            if let Err(error) = outcome {
                let error = orion_core::error_chain::text(&error);
                tracing::warn!(group = %self.hosted.group.name, error, "cannot delete an unused copy; retrying later");
            }
        }
    }

    /// Deletes the bases that a pull has replaced, once no reader can use them.
    async fn thin(&self, holding: &Holding) -> Result<(), StepError> {
        let (group, id) = (&self.hosted.group, holding.database);
        let is_due = || {
            let state = self.state.lock();
            let since = state.replaced.get(&id).unwrap_or(&self.began);
            !state.running.contains(&id) && since.elapsed() >= group.pages.bases.outdated_for()
        };
        if is_due()
            && let _one = self.locks.begin(&holding.name).await
            && let Some(mut holding) = group.catalog.holding(id).filter(|_| is_due())
        {
            self.delete_unused(&mut holding, true).await?;
            group.set_setting(None, &id.to_string(), Some(&holding)).await?;
            self.state.lock().replaced.remove(&id);
        }
        Ok(())
    }

    /// Frees the name and the objects of a database that has no copy any more.
    ///
    /// INVARIANT: only the holding's own bases are deleted of a database that a move has brought to this root.
    /// Tested by `a_replaced_source_becomes_the_standby_and_gets_its_databases_back`.
    async fn release(&self, id: DatabaseId, is_dropped: bool) -> Result<(), StepError> {
        let (group, chains, key) = (&self.hosted.group, &self.hosted.chains, id.to_string());
        let is_unused = || group.catalog.followed(id).is_none() && !self.state.lock().running.contains(&id);
        if let Some(Holding { name, .. }) = group.catalog.holding(id).filter(|_| is_unused())
            && let _one = self.locks.begin(&name).await
            && let Some(mut holding) = group.catalog.holding(id).filter(|_| is_unused())
        {
            let owner = chains.current(id).await?;
            // After a move between two sources, another standby in this root may have the name and the key.
            let is_of_other = owner.as_ref().is_some_and(|owner| {
                group
                    .catalog
                    .following()
                    .is_some_and(|it| it.group.name != owner.group)
            });
            let is_foreign = group.catalog.moves.arrival_of(id).is_none()
                && !is_of_other
                && owner.is_none_or(|it| it.cause == Cause::OtherRoot);
            if is_foreign {
                chains.release_name(&name, id, Uuid::new_v4()).await?;
            }
            self.delete_unused(&mut holding, true).await?;
            if is_foreign && is_dropped {
                group.pages.bases.purge(id).await?;
                group.pages.bases.destroy_key(id).await?;
            }
            if group.catalog.divergence(id).is_some_and(|it| it.is_held) {
                group.set_setting::<Divergence>(None, &key, None).await?;
                super::divergence::report(&self.placement, &self.hosted);
            }
            group.set_setting::<Holding>(None, &key, None).await?;
        }
        self.state.lock().gone.remove(&id);
        Ok(())
    }

    /// Frees what belongs to no copy.
    pub(super) async fn release_unused(&self) -> Result<(), StepError> {
        for holding in self.hosted.group.catalog.settings::<Holding>() {
            self.release(holding.database, false).await?;
        }
        Ok(())
    }

    /// Gives up the copy of this name, if its database has left the source.
    pub(super) async fn remove_left_behind(&self, name: &DatabaseName) -> Result<(), StepError> {
        let (group, copy) = (
            &self.hosted.group,
            self.hosted.group.catalog.followed_named(name.as_str()),
        );
        let Some(copy) = copy.filter(|it| it.state() == State::Standby { is_leaving: true }) else {
            return Ok(());
        };
        log(group, vec![step(copy.id, FollowAction::Remove(()))], None).await?;
        self.release(copy.id, false).await
    }

    /// Gives up all copies.
    pub(super) async fn remove_all(&self) -> Result<(), StepError> {
        let group = &self.hosted.group;
        for some in group.catalog.all_followed().chunks(1000) {
            log(
                group,
                some.iter()
                    .map(|it| step(it.id, FollowAction::Remove(())))
                    .collect(),
                None,
            )
            .await?;
        }
        self.release_unused().await
    }
}
