//! The copies that the standby of a whole group keeps of its source's databases. Since level 6.
//!
//! A copy is a [`Database`] in the state [`State::Standby`], with the epoch, the versions and the chain of
//! its source, and with bases of its own. The catalog keeps copies apart from its databases, so that only the
//! materializer, snapshots and standby reads see them.
//!
//! LIMIT: a recovery of the standby keeps no copies, so it copies the source again.

use super::copy_safety::Divergence;
use super::moves::{Destination, Side};
use super::pair::Holding;
use super::parts::Parts;
use super::{Catalog, Database, Group, ObjectKey, Setting, State};
use bytes::Bytes;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use orion_core::entry::{
    self, CommitBody, CopyPromotion, CopyUpdate, FollowAction, FollowProgress, Offer, SetObject,
};
use orion_core::page::Chain;
use orion_raft::raft::Refused;
use orion_storage::overlay::Pages;
use parking_lot::RwLock;
use prost::Message;
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The kind of the object that has the [`FollowProgress`].
const PROGRESS: &str = "_follow_progress";

/// The copies of one catalog.
#[derive(Debug, Default)]
pub(super) struct Copies(RwLock<Table>);

#[derive(Debug, Default)]
struct Table {
    by_id: HashMap<DatabaseId, Arc<Database>>,
    by_name: HashMap<DatabaseName, DatabaseId>,
}

fn key(kind: &str, name: String) -> ObjectKey {
    let kind = kind.to_owned();
    ObjectKey { kind, name }
}

impl Database {
    /// A hash of the settings that a copy takes from its source.
    pub fn settings_hash(&self) -> u64 {
        let settings = Offer {
            create: Some(entry::Create {
                usage: None,
                ..self.create_entry(**self.limits.load())
            }),
            policy: Some(self.policy()),
            source_token_keys: self.token_keys.load().as_deref().cloned(),
            ..Offer::default()
        };
        xxhash_rust::xxh3::xxh3_64(&settings.encode_to_vec())
    }

    /// A hash of its recorded usage, or 0 if it has none.
    pub fn usage_hash(&self) -> u64 {
        let usage = self.usage.load();
        (usage.as_ref()).map_or(0, |it| xxhash_rust::xxh3::xxh3_64(&it.encode_to_vec()))
    }
}

impl Group {
    /// How far this incarnation has followed its source.
    pub fn follow_progress(&self) -> FollowProgress {
        let progress = self.catalog.follow_progress();
        Some(progress)
            .filter(|it| it.incarnation == self.incarnation.0)
            .unwrap_or_default()
    }
}

impl Catalog {
    /// The copy of a database of the source.
    pub fn followed(&self, id: DatabaseId) -> Option<Arc<Database>> {
        self.copies.0.read().by_id.get(&id).cloned()
    }

    /// The copy with this name.
    pub fn followed_named(&self, name: &str) -> Option<Arc<Database>> {
        let table = self.copies.0.read();
        table.by_id.get(table.by_name.get(name)?).cloned()
    }

    /// All copies.
    pub fn all_followed(&self) -> Vec<Arc<Database>> {
        self.copies.0.read().by_id.values().cloned().collect()
    }

    /// The number of copies.
    pub fn followed_count(&self) -> usize {
        self.copies.0.read().by_id.len()
    }

    /// The entry whose base the materializer would work on: the copy, or else the group's own.
    pub fn maintained(&self, id: DatabaseId) -> Option<Arc<Database>> {
        self.followed(id).or_else(|| self.get(id))
    }

    /// What this root holds for a database of the source.
    pub fn holding(&self, id: DatabaseId) -> Option<Holding> {
        self.setting(&id.to_string())
    }

    fn follow_progress(&self) -> FollowProgress {
        let object = self.objects.get(&key(PROGRESS, String::new()));
        let numbers = object.and_then(|it| serde_json::from_slice(&it.json).ok());
        let [complete_until_ms, heard_ms, incarnation] = numbers.unwrap_or([0; 3]);
        FollowProgress {
            complete_until_ms,
            heard_ms,
            incarnation,
        }
    }

    /// Replaces an object without an entry of its own. Empty content removes it.
    fn put_object(&self, key: ObjectKey, object: Bytes, index: u64) {
        let before = self.objects.get(&key).map_or(0, |it| it.version);
        let ObjectKey { kind, name } = key;
        self.objects.set(
            &SetObject {
                kind,
                name,
                before,
                object,
            },
            index,
        );
    }

    /// Adds a copy in place of an earlier one.
    pub(super) fn put_copy(&self, copy: Arc<Database>) {
        let snapshot = copy.published.load_full();
        self.count(&snapshot);
        self.mark(copy.id, snapshot.changed_since.is_some());
        self.index_former_ids(&copy);
        let mut table = self.copies.0.write();
        table.by_name.insert(copy.name.clone(), copy.id);
        if let Some(earlier) = table.by_id.insert(copy.id, copy) {
            self.retire_copy(&earlier);
        }
    }

    /// Removes a copy, if there is one.
    pub(super) fn remove_copy(&self, id: DatabaseId) {
        let mut table = self.copies.0.write();
        if let Some(copy) = table.by_id.remove(&id) {
            if table.by_name.get(&copy.name) == Some(&id) {
                table.by_name.remove(&copy.name);
            }
            self.mark(id, false);
            self.retire_copy(&copy);
        }
    }

    fn retire_copy(&self, copy: &Database) {
        // Requests that hold it look the name up again.
        *copy.state.write() = State::Moved { at_ms: 0 };
        self.uncount(&copy.published.load());
        copy.changed.notify_waiters();
    }

    /// Applies the entry at `index`, and returns the first refusal.
    pub(super) fn apply_follow(
        &self,
        follow: &entry::Follow,
        pages: &Pages,
        index: u64,
    ) -> Result<(), Refused> {
        let mut outcome = Ok(());
        for step in &follow.steps {
            outcome = outcome.and(self.apply_step(step, pages, index));
        }
        outcome?;
        if let Some(progress) = follow
            .progress
            .filter(|it| it.heard_ms == 0 || self.remote_takeover().is_none())
        {
            let before = self.follow_progress();
            let is_continued = before.incarnation == progress.incarnation && progress.heard_ms > 0;
            // A time that the source has not reached came from a clock that was ahead, and must not stay.
            let is_outdated = before.complete_until_ms > progress.heard_ms && progress.complete_until_ms > 0;
            let floor = if is_continued && !is_outdated {
                before.complete_until_ms
            } else {
                0
            };
            let numbers = [
                progress.complete_until_ms.max(floor),
                progress.heard_ms,
                progress.incarnation,
            ];
            self.put_object(key(PROGRESS, String::new()), format!("{numbers:?}").into(), index);
        }
        Ok(())
    }

    fn apply_step(&self, step: &entry::FollowStep, pages: &Pages, index: u64) -> Result<(), Refused> {
        let id = step
            .database
            .as_ref()
            .try_into()
            .map_err(|_| Refused::Malformed)?;
        let id = DatabaseId::from_bytes(id);
        let copy = || self.followed(id).ok_or(Refused::NoDatabase);
        match step.action.as_ref().ok_or(Refused::Malformed)? {
            // A takeover records each copy's version in its owner chain.
            FollowAction::Part(_) | FollowAction::Update(_) if self.remote_takeover().is_some() => {
                Err(Refused::Fenced)
            }
            FollowAction::Part(part) => copy()?
                .parts
                .lock()
                .add(part.clone())
                .then_some(())
                .ok_or(Refused::Malformed),
            FollowAction::Update(update) => {
                match &update.changes {
                    Some(changes) => self.advance_copy(&*copy()?, update, changes, pages)?,
                    None => self.replace_copy(id, update, index)?,
                }
                let copy = copy()?;
                copy.set_last_commit(index, self.durability_of(&copy));
                Ok(())
            }
            FollowAction::Remove(()) => {
                copy().iter().for_each(|it| pages.release(&it.published.load()));
                self.remove_copy(id);
                Ok(())
            }
            FollowAction::Promote(keys) => {
                let promotion = CopyPromotion {
                    keys: keys.clone(),
                    epoch: copy()?.epoch.next().0,
                    is_lossy: false,
                };
                self.promote_copy(&*copy()?, &promotion, index)
            }
            FollowAction::PromoteAs(promotion) => self.promote_copy(&*copy()?, promotion, index),
            FollowAction::Discard(endpoint) => {
                let group = self.replaced_by().ok_or(Refused::MoveStage)?.group;
                let database = self
                    .get(id)
                    .filter(|it| it.holds_name())
                    .ok_or(Refused::NoDatabase)?;
                // The time must be the same on all members.
                let at_ms = database.created_at_ms;
                self.fail_departure(id, "the group was replaced by its standby", at_ms);
                *database.parts.lock() = Parts::default();
                pages.release(&database.published.load());
                let endpoint = Some(endpoint.clone());
                self.mark_moved(&database, Destination { group, endpoint }, at_ms);
                self.note_levels(Some(id), index);
                Ok(())
            }
        }
    }

    fn advance_copy(
        &self,
        copy: &Database,
        update: &CopyUpdate,
        changes: &CommitBody,
        pages: &Pages,
    ) -> Result<(), Refused> {
        let (offer, before) = (&update.offer, copy.published.load_full());
        let create = offer.create.as_ref().ok_or(Refused::Malformed)?;
        let position = super::rules::Position::of(&before);
        super::rules::commit(&position, Epoch(create.epoch), changes.base_version())?;
        let parts = copy
            .parts
            .lock()
            .take(changes.transaction, changes.parts, &changes.parts_hash);
        let parts = parts.ok_or(Refused::Malformed)?;
        let chain = Chain::try_from(offer.chain.as_ref()).map_err(|_| Refused::Malformed)?;
        if Version(offer.version) > before.version {
            let next = before.apply_as(Version(offer.version), changes, &parts, chain, &[]);
            self.publish(copy, next.ok_or(Refused::Malformed)?);
            self.mark(copy.id, true);
            let numbers = parts.iter().chain(&changes.pages).filter_map(|it| it.number());
            numbers.for_each(|no| pages.forget(&before, no));
        } else if chain != before.chain {
            return Err(Refused::Chain);
        }
        copy.limits.store(Arc::new(create.limits.unwrap_or_default()));
        copy.set_policy(offer.policy);
        copy.set_token_keys(offer.source_token_keys.clone());
        copy.controls
            .store(create.controls.as_ref().map(|it| Arc::new(it.read())));
        copy.usage.store(create.usage.as_deref().cloned().map(Arc::new));
        *copy.state.write() = State::Standby {
            is_leaving: update.is_leaving,
        };
        Ok(())
    }

    /// INVARIANT: a copy never goes back, because its source may have acknowledged writes on the strength of
    /// it.
    fn replace_copy(&self, id: DatabaseId, update: &CopyUpdate, index: u64) -> Result<(), Refused> {
        let offer = &update.offer;
        let epoch = Epoch(offer.create.as_ref().ok_or(Refused::Malformed)?.epoch);
        let copy = Database::from_offer_in(epoch, offer, Side::Source).filter(|it| it.id == id);
        let copy = copy.ok_or(Refused::Malformed)?;
        if self
            .holding(id)
            .is_none_or(|it| !it.bases.contains(&Epoch(offer.base_epoch)))
        {
            return Err(Refused::Object);
        }
        if self
            .get(id)
            .is_some_and(|own| own.holds_name() || own.epoch >= epoch)
        {
            return Err(Refused::Taken);
        }
        let is_later =
            |it: Arc<Database>| (it.epoch, it.published.load().version) > (epoch, Version(offer.version));
        if self.followed(id).is_some_and(is_later) {
            return Err(Refused::Version);
        }
        *copy.state.write() = State::Standby {
            is_leaving: update.is_leaving,
        };
        copy.stored_below.store(index + 1, Ordering::Relaxed);
        self.put_copy(Arc::new(copy));
        Ok(())
    }

    fn promote_copy(&self, copy: &Database, promotion: &CopyPromotion, index: u64) -> Result<(), Refused> {
        if !self.is_taking_over() {
            return Err(Refused::MoveStage);
        }
        if self.find(copy.name.as_str()).is_some() {
            return Err(Refused::Taken);
        }
        if Epoch(promotion.epoch) <= copy.epoch {
            return Err(Refused::Epoch);
        }
        let mut snapshot = (**copy.published.load()).clone();
        snapshot.epoch = Epoch(promotion.epoch);
        let is_dirty = snapshot.changed_since.is_some();
        let database = copy.in_epoch(snapshot.epoch, snapshot);
        database.set_token_keys(Some(promotion.keys.clone()));
        if promotion.is_lossy {
            database.set_policy(Some(database.policy().with_lossy_epoch(database.epoch)));
        }
        database.stored_below.store(index + 1, Ordering::Relaxed);
        self.attach_database(database);
        self.note_levels(Some(copy.id), index);
        self.mark(copy.id, is_dirty);
        // Earlier bases are numbered for the new epoch, so they are thinned like any others.
        self.put_object(key(Holding::KIND, copy.id.to_string()), Bytes::new(), index);
        if self.divergence(copy.id).is_some() {
            self.put_object(key(Divergence::KIND, copy.id.to_string()), Bytes::new(), index);
        }
        Ok(())
    }
}
