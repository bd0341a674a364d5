//! The Raft state machine. [`Machine`] applies each committed entry to the catalog and its databases.
//!
//! Every rule is a function of the entry and the state alone, so that all members reach the same result.

use super::catalog::Catalog;
use super::database::{Database, State};
use super::parts::Parts;
use super::rules::{self, Position};
use super::snapshot_file::{Captured, Loaded};
use super::standby_progress::Followed;
use super::{Error, ObjectKey, Setting, settings};
use crate::group::snapshot_file::ReadSnapshot;
use futures::{FutureExt, Stream, TryStreamExt};
use openraft::entry::RaftEntry;
use openraft::storage::{EntryResponder, RaftStateMachine};
use openraft::type_config::alias::{SnapshotMetaOf, SnapshotOf};
use openraft::{EntryPayload, OptionalSend, RaftSnapshotBuilder};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::background_io::Urgent;
use orion_core::contention;
use orion_core::durable;
use orion_core::entry::{self, Command, Commit, CommitBody, Images, Kind, NewBase, Prepared, Proposal};
use orion_core::page::{Chain, Extent, PageSize};
use orion_raft::raft::{
    Applied, Entry, LogId, Refused, SnapshotFile, StoredMembership, Types, end_inline_run,
};
use orion_storage::base::{Bases, Checkpoint, Header};
use orion_storage::overlay::{Pages, Snapshot};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::task::JoinHandle;

/// Copying and checksumming this many bytes of pages takes a millisecond or two.
const LARGE_BYTES: u64 = 4 << 20;

/// So does applying this many small commands.
const LARGE_BATCH: usize = 256;

/// openraft's side of the catalog.
pub(crate) struct Machine {
    catalog: Arc<Catalog>,
    pages: Arc<Pages>,
    last: Option<LogId>,
    membership: StoredMembership,
    /// The path of the group's local snapshot.
    path: PathBuf,
    /// The newest format level that this release reads.
    reads_format: u32,
    asked: Option<Asked>,
}

/// The local snapshot that openraft asked for last: at the start, or to send it.
struct Asked {
    last: Option<LogId>,
    check: Option<JoinHandle<io::Result<Result<(), Error>>>>,
}

impl Machine {
    /// An empty state machine; openraft installs the last local snapshot, if there is one at `path`.
    pub(crate) fn new(catalog: Arc<Catalog>, pages: Arc<Pages>, path: PathBuf, reads_format: u32) -> Machine {
        Machine {
            catalog,
            pages,
            last: None,
            membership: StoredMembership::default(),
            path,
            reads_format,
            asked: None,
        }
    }

    /// Returns the metadata of the snapshot to send, or an error if the file is known to be damaged.
    ///
    /// INVARIANT: the file is verified in the background. Verifying a large one takes seconds, and no entry
    /// is applied during this call. The receiver rejects a damaged snapshot, so only one that is requested
    /// again is verified. A later call returns the result. Tested by
    /// `a_damaged_local_snapshot_is_written_anew_after_it_was_sent`.
    fn meta_to_send(&mut self, file: &SnapshotFile) -> Result<SnapshotMetaOf<Types>, Error> {
        let (meta, file) = (file.meta()?, file.clone());
        let last = meta.last_log_id;
        let Some(asked) = self.asked.as_mut().filter(|asked| asked.last == last) else {
            self.asked = Some(Asked { last, check: None });
            return Ok(meta);
        };
        let checked = asked.check.take_if(|check| check.is_finished());
        if let Some(Ok(Ok(Err(damage)))) = checked.and_then(FutureExt::now_or_never) {
            return Err(damage);
        }
        let check = || tokio::spawn(durable::run_blocking(move || file.check()));
        asked.check.get_or_insert_with(check);
        Ok(meta)
    }

    /// Replaces the state with the content of a snapshot.
    pub(super) fn take_over(&mut self, meta: &SnapshotMetaOf<Types>, loaded: Loaded) {
        let index = meta.last_log_id.map_or(0, |id| id.index);
        self.catalog.loaded_index.store(index, Ordering::Release);
        *self.catalog.departed.write() = loaded.departed;
        self.catalog.pending.clear();
        self.catalog.replace(loaded.databases);
        self.catalog.load_pending();
        self.catalog.objects.replace(loaded.objects);
        self.catalog.load_lease();
        self.catalog.moves.replace(loaded.moves);
        if let Some(key) = loaded.signing_key {
            self.catalog.secret().set_stored(&key);
        }
        self.catalog
            .format_level
            .store(loaded.format_level, Ordering::Relaxed);
        self.catalog
            .archived_below
            .fetch_max(loaded.archived_below, Ordering::Relaxed);
        self.catalog
            .has_ended
            .fetch_or(loaded.has_ended, Ordering::Relaxed);
        self.catalog.applied_index.store(index, Ordering::Release);
        self.last = meta.last_log_id;
        self.membership = meta.last_membership.clone();
        self.catalog.note_placement_change();
        self.catalog.load_levels(index);
    }

    /// The newest applied membership.
    pub(super) fn membership(&self) -> &StoredMembership {
        &self.membership
    }

    pub(super) fn apply_entry(&mut self, entry: &Entry) -> Applied {
        let id = entry.log_id();
        self.last = Some(id);
        let applied = match &entry.payload {
            EntryPayload::Blank => {
                // A new term has begun, so the chunks of transactions from earlier terms will never be
                // committed.
                block_in_place_if(self.catalog.is_large(), || {
                    self.catalog.drop_parts();
                    self.catalog.begin_term();
                });
                Applied::Nothing
            }
            EntryPayload::Membership(membership) => {
                let before = std::mem::replace(
                    &mut self.membership,
                    StoredMembership::new(Some(id), membership.clone()),
                );
                let left = before
                    .membership()
                    .nodes()
                    .map(|(node, _)| *node)
                    .filter(|node| membership.get_node(node).is_none());
                self.catalog.departed.write().extend(left);
                Applied::Nothing
            }
            EntryPayload::Normal(proposal) => self.apply_proposal(proposal),
        };
        // Count at least one byte: an empty entry also pins its log segment until a snapshot covers it.
        let bytes = match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.len() as u64,
            EntryPayload::Blank | EntryPayload::Membership(_) => 1,
        };
        self.catalog.applied_bytes.fetch_add(bytes, Ordering::Relaxed);
        self.catalog.applied_index.store(id.index, Ordering::Release);
        applied
    }

    /// INVARIANT: this release applies no entry of a format level that it cannot read. It would refuse
    /// entries that other members apply.
    pub(super) fn check_readable(&self, entry: &Entry) -> Result<(), Error> {
        match &entry.payload {
            EntryPayload::Normal(proposal) => match &proposal.command.kind {
                Some(Kind::SetFormatLevel(set)) => self.check_level(set.level),
                _ => Ok(()),
            },
            EntryPayload::Blank | EntryPayload::Membership(_) => Ok(()),
        }
    }

    /// Fails if this release cannot read `level`, which may be that of a whole snapshot.
    pub(super) fn check_level(&self, level: u32) -> Result<(), Error> {
        if level <= self.reads_format {
            return Ok(());
        }
        self.catalog.unreadable_level.send_replace(level);
        Err(Error::FormatLevel {
            level,
            reads: self.reads_format,
        })
    }

    fn apply_proposal(&self, proposal: &Proposal) -> Applied {
        let apply = |command: &Command, images: Option<&Images>| {
            let applied = self.apply_command(command, images, proposal.len());
            (command.kind.iter()).for_each(|kind| self.catalog.touch_for(kind, self.index()));
            applied.map_or_else(Applied::Refused, Applied::Done)
        };
        let Some(Kind::Batch(batch)) = &proposal.command.kind else {
            return apply(&proposal.command, Some(&proposal.images));
        };
        if self
            .last
            .is_some_and(|id| proposal.command.is_void_in(id.leader_id.term))
        {
            return Applied::Refused(Refused::Version);
        }
        if batch.joint_term.is_some() {
            self.catalog.note_joint_commit(self.index());
        }
        let images = proposal.batch_images.as_deref().unwrap_or_default();
        let each = batch.commands.iter().enumerate();
        let each = each.map(|(position, command)| apply(command, images.get(position)));
        Applied::Each(block_in_place_if(batch.commands.len() > LARGE_BATCH, || {
            each.collect()
        }))
    }

    fn apply_command(
        &self,
        command: &Command,
        images: Option<&Images>,
        entry_bytes: usize,
    ) -> Result<Option<Version>, Refused> {
        match command.kind.as_ref().ok_or(Refused::Malformed)? {
            Kind::Commit(commit) => self.commit(commit, images).map(Some),
            Kind::Batch(_) => Err(Refused::Malformed),
            Kind::Adopt(adopt) => self.catalog.apply_adopt(adopt, self.index()).map(|()| None),
            Kind::Claimed(claimed) => {
                let id = database_id(&claimed.database)?;
                self.catalog.apply_claimed(id, claimed).map(|()| None)
            }
            Kind::BasesDeleted(deleted) => {
                let left_at_ms = &self.owned(&deleted.database)?.left_base_at_ms;
                let cleared =
                    left_at_ms.compare_exchange(deleted.left_at_ms, 0, Ordering::Relaxed, Ordering::Relaxed);
                cleared.map(|_| None).map_err(|_| Refused::Version)
            }
            Kind::Pages(pages) => self.pages_part(pages).map(|()| None),
            Kind::Create(create) => self.create(create).map(|()| None),
            Kind::Import(import) => {
                let database = self.new_database(&import.create)?;
                self.catalog
                    .apply_import(database, import, self.index())
                    .map(|()| None)
            }
            Kind::Drop(drop) => self.drop_database(drop).map(|()| None),
            Kind::Inherit(inherit) => self.catalog.apply_inherit(inherit).map(|()| None),
            Kind::Purged(purged) => self.purged(purged).map(|()| None),
            Kind::Forget(forget) => self.forget(forget).map(|()| None),
            Kind::Materialized(materialized) => self.materialized(materialized).map(|()| None),
            Kind::Unpin(unpin) => self.maintained(&unpin.database).map(|_| None),
            Kind::Move(step) => self.catalog.apply_move(step, self.index()).map(|()| None),
            Kind::SetLimits(limits) => {
                self.active(&limits.database)?
                    .limits
                    .store(Arc::new(limits.limits.unwrap_or_default()));
                Ok(None)
            }
            Kind::SetTokenKeys(set) => {
                self.active(&set.database)?.set_token_keys(set.keys.clone());
                Ok(None)
            }
            Kind::SetPolicy(set) => {
                let database = self.active(&set.database)?;
                let before = database.policy();
                let policy = set.policy.unwrap_or_default().with_restored(before.restored());
                let policy = policy.with_lossy_epoch(before.lossy_epoch());
                database.set_policy(Some(policy.with_prepared(before.prepared())));
                self.catalog.note_acting(&database);
                Ok(None)
            }
            Kind::SetControls(set) => {
                let controls = set.controls.as_ref().map(|it| Arc::new(it.read()));
                self.active(&set.database)?.controls.store(controls);
                Ok(None)
            }
            Kind::AddUsage(usage) => {
                let is_member = |node| self.membership.membership().get_node(&node).is_some();
                self.catalog.apply_usage(usage, is_member);
                Ok(None)
            }
            Kind::SetReplica(set) => {
                let database = self.active(&set.database)?;
                if Epoch(set.epoch) != database.epoch {
                    return Err(Refused::Epoch);
                }
                database.replicas.lock().set(&set.replica).map(|()| None)
            }
            Kind::End(_) if self.catalog.holds_databases() || self.catalog.following().is_some() => {
                Err(Refused::Holds)
            }
            Kind::End(_) => {
                self.catalog.has_ended.store(true, Ordering::Relaxed);
                Ok(None)
            }
            Kind::SetFormatLevel(level) => {
                self.catalog
                    .format_level
                    .fetch_max(level.level, Ordering::Relaxed);
                Ok(None)
            }
            Kind::Archived(archived) => {
                self.catalog
                    .archived_below
                    .fetch_max(archived.below, Ordering::Relaxed);
                Ok(None)
            }
            Kind::Heartbeat(()) => Ok(None),
            Kind::Follow(follow) => {
                let is_large = follow.steps.len() > 64 || entry_bytes > 256 << 10;
                let apply = || self.catalog.apply_follow(follow, &self.pages, self.index());
                block_in_place_if(is_large, apply).map(|()| None)
            }
            Kind::SetObject(set) => self.set_object(set).map(|()| None),
            Kind::SetSigningKey(set) => {
                let is_first = self
                    .catalog
                    .secret()
                    .set_stored(&set.key)
                    .ok_or(Refused::Malformed)?;
                is_first.then_some(None).ok_or(Refused::Taken)
            }
        }
    }

    fn set_object(&self, set: &entry::SetObject) -> Result<(), Refused> {
        let key = ObjectKey {
            kind: set.kind.clone(),
            name: set.name.clone(),
        };
        if self.catalog.moves.freezes(&key) {
            return Err(Refused::Fenced);
        }
        if !self.catalog.objects.set(set, self.index()) {
            return Err(Refused::Object);
        }
        if settings::affects_placement(&set.kind) {
            self.catalog.derive_lease(self.index());
            self.catalog.note_placement_change();
            self.catalog.note_levels(None, self.index());
        } else if set.kind == Followed::KIND {
            self.catalog.load_pair();
        }
        Ok(())
    }

    /// The index of the entry that is being applied.
    fn index(&self) -> u64 {
        self.last.map_or(0, |id| id.index)
    }

    /// Applies a commit if it satisfies the `rules` and continues its database's hash chain.
    fn commit(&self, commit: &Commit, images: Option<&Images>) -> Result<Version, Refused> {
        fail::fail_point!("machine::commit");
        let body = commit.body().map_err(|_| Refused::Malformed)?;
        let database = self.active(&body.database)?;
        let before = database.published.load();
        rules::commit(&Position::of(&before), body.epoch(), body.base_version())?;
        // INVARIANT: only its resolution follows a prepared transaction, whose pages fit no other version.
        // Tested by `a_prepared_database_takes_only_its_resolution`.
        if database.prepared().is_some() && !Prepared::is_resolved_by(&body.records) {
            return Err(Refused::Version);
        }
        let chain = Chain::try_from(commit.chain.as_ref()).map_err(|_| Refused::Malformed)?;
        if before.chain.next(&commit.body) != chain {
            return Err(Refused::Chain);
        }
        let parts = database
            .parts
            .lock()
            .take(body.transaction, body.parts, &body.parts_hash);
        let parts = parts.ok_or(Refused::Malformed)?;
        self.catalog.note_commit(&database, self.index(), &self.pages);
        if let Some(new_base) = &body.new_base {
            return self.large_commit(&database, (&body, new_base), &commit.checkpoint, chain);
        }
        let is_cut = body.page_count < before.extent.page_count;
        // Count whole pages, because even a short delta may have to be expanded to an image.
        let page_bytes = body.pages.len() as u64 * u64::from(body.page_size);
        let is_large = !parts.is_empty() || page_bytes >= LARGE_BYTES || (is_cut && before.is_large());
        let publish = move || {
            let images = images.and_then(Images::upgrade);
            let images = images.as_deref().map_or(&[][..], Vec::as_slice);
            let next = before.apply(&body, &parts, chain, images);
            let next = next.ok_or(Refused::Malformed)?;
            let version = next.version;
            self.pages.keep_new(&next, images);
            if before.changed_since.is_none() {
                self.catalog.mark(database.id, true);
                // With the key, this member stays warm and can lead during an outage of the object store.
                if self.catalog.is_encrypted() {
                    self.pages.bases.keys().preload(database.id, self.pages.runtime());
                }
            }
            self.catalog.publish_commit(&database, next, &body.records);
            let after = database.published.load();
            let has_image = |no| after.slot(no).is_some_and(|slot| slot.prior().is_none());
            // Keep the old images if the new ones are not available, because those are then built from them.
            for change in parts.iter().chain(&body.pages) {
                if let Some(no) = change.number().filter(|no| !images.is_empty() || has_image(*no)) {
                    self.pages.forget(&before, no);
                }
            }
            Ok(version)
        };
        block_in_place_if(is_large, publish)
    }

    /// Makes the base of a large commit the database's base. A materialization of the old base that is still
    /// running is refused afterwards, because its version is older.
    fn large_commit(
        &self,
        database: &Database,
        (body, new_base): (&CommitBody, &NewBase),
        checkpoint: &[u8],
        chain: Chain,
    ) -> Result<Version, Refused> {
        let before = database.published.load_full();
        let header = Header {
            database: database.id,
            epoch: Epoch(new_base.number),
            version: before.version.next(),
            extent: Extent {
                page_count: body.page_count,
                page_size: Some(PageSize::new(body.page_size).ok_or(Refused::Malformed)?),
            },
            chain,
        };
        let checkpoint = Checkpoint {
            database: database.id,
            epoch: header.epoch,
            version: header.version,
            id: uuid::Uuid::from_slice(checkpoint).map_err(|_| Refused::Malformed)?,
        };
        let marker = self.catalog.rebuild_marker(database.id, header.epoch)?;
        self.note_stored(database);
        // This precedes the publication, so that a reader of the new version sees it.
        if new_base.is_restore {
            self.catalog.forget_pending(database);
            database.set_policy(Some(database.policy().with_restored(header.version)));
        }
        block_in_place_if(true, || {
            self.catalog.mark(database.id, false);
            self.pages.keep_unchanged(&before, &checkpoint, new_base);
            (self.catalog).publish(database, before.replaced_by(checkpoint, &header, &body.records));
            self.pages.forget_replaced(&before);
            self.pages.discard(before);
        });
        self.catalog.remove_marker(&marker, self.index());
        Ok(header.version)
    }

    fn pages_part(&self, pages: &entry::Pages) -> Result<(), Refused> {
        fail::fail_point!("machine::part");
        let database = self.active(&pages.database)?;
        if Epoch(pages.epoch) != database.published.load().epoch {
            return Err(Refused::Epoch);
        }
        let added = database.parts.lock().add(pages.clone());
        added.then_some(()).ok_or(Refused::Malformed)
    }

    fn create(&self, create: &entry::Create) -> Result<(), Refused> {
        let database = self.new_database(create)?;
        let is_imported = self.catalog.import_marker(database.id).is_some();
        (!is_imported && self.catalog.insert(database))
            .then_some(())
            .ok_or(Refused::Taken)
    }

    fn new_database(&self, create: &entry::Create) -> Result<Arc<Database>, Refused> {
        if self.catalog.has_ended() {
            return Err(Refused::Ended);
        }
        if self.catalog.replaced_by().is_some() {
            return Err(Refused::Fenced);
        }
        let id = database_id(&create.database)?;
        let name = create.name.parse().map_err(|_| Refused::Malformed)?;
        let database = Arc::new(Database::new(create, id, name));
        self.note_stored(&database);
        Ok(database)
    }

    fn drop_database(&self, drop: &entry::Drop) -> Result<(), Refused> {
        let database = self.active(&drop.database)?;
        self.note_stored(&database);
        database.mark_dropped(drop.dropped_at_ms);
        self.catalog.forget_pending(&database);
        self.catalog.release_name(&database);
        self.catalog
            .fail_departure(database.id, "the database was dropped", drop.dropped_at_ms);
        self.catalog.mark(database.id, false);
        // No later entry of this database would consume the chunks.
        *database.parts.lock() = Parts::default();
        *database.replicas.lock() = Default::default();
        let is_large = database.published.load().is_large();
        // Only transactions that have already pinned a version still read the database.
        let publish = || {
            self.pages.release(&database.published.load());
            let empty = Snapshot::empty(database.id, database.epoch);
            self.catalog.publish(&database, empty);
        };
        block_in_place_if(is_large, publish);
        Ok(())
    }

    fn purged(&self, purged: &entry::Purged) -> Result<(), Refused> {
        let database = self
            .catalog
            .get(database_id(&purged.database)?)
            .ok_or(Refused::NoDatabase)?;
        let state = &mut *database.state.write();
        let State::Dropped { at_ms } = *state else {
            return Err(Refused::NoDatabase);
        };
        *state = State::Purged {
            dropped_at_ms: at_ms,
            at_ms: purged.purged_at_ms,
        };
        self.pages.bases.keys().forget(database.id);
        Ok(())
    }

    fn forget(&self, forget: &entry::Forget) -> Result<(), Refused> {
        let ids: Result<Vec<_>, _> = forget.databases.iter().map(|id| database_id(id)).collect();
        let ids = ids?;
        self.catalog.forget(&ids);
        let gone = ids.into_iter().filter(|id| self.catalog.get(*id).is_none());
        gone.for_each(|id| self.pages.bases.keys().remove(id));
        Ok(())
    }

    /// INVARIANT: refused unless it is of the database's epoch, and is newer than the current checkpoint
    /// or explicitly replaces it.
    fn materialized(&self, materialized: &entry::Materialized) -> Result<(), Refused> {
        fail::fail_point!("machine::materialized");
        let database = self.maintained(&materialized.database)?;
        let before = database.published.load_full();
        let (epoch, version) = (Epoch(materialized.epoch), Version(materialized.version));
        let base = materialized.base.map(Epoch);
        let was_packed = before.checkpoint.as_ref().map(|at| at.is_packed());
        let pack = base.filter(|base| Bases::is_pack(*base));
        let pack = pack
            .map(|number| self.usable_pack(&database, number))
            .transpose()?;
        let position = Position::of(&before);
        match (base, &materialized.replaces) {
            (None, _) if was_packed == Some(true) => return Err(Refused::Version),
            (None, None) => rules::materialized(&position, epoch, version)?,
            (Some(_), None) if pack.is_some() => rules::materialized(&position, epoch, version)?,
            (Some(_), None) if was_packed == Some(true) => rules::unpacked(&position, epoch, version)?,
            _ => rules::rebuilt(&position, epoch, version)?,
        }
        if let Some(replaced) = &materialized.replaces {
            // A move may already have chosen the current checkpoint of a fenced database for its offer.
            if pack.is_none() {
                self.active(&materialized.database)?;
            }
            if (before.checkpoint.as_ref()).is_none_or(|at| at.id.as_bytes()[..] != replaced[..]) {
                return Err(Refused::Version);
            }
        }
        let id = materialized
            .checkpoint
            .as_ref()
            .try_into()
            .map_err(|_| Refused::Malformed)?;
        let checkpoint = Checkpoint {
            database: database.id,
            epoch: base.unwrap_or(database.base_epoch()),
            id: uuid::Uuid::from_bytes(id),
            version,
        };
        let marker =
            (base.filter(|_| pack.is_none())).map(|base| self.catalog.rebuild_marker(database.id, base));
        let marker = marker.transpose()?;
        if let Some(pack) = pack.filter(|_| was_packed == Some(false)) {
            database.left_base_at_ms.store(pack.at_ms, Ordering::Relaxed);
        }
        self.note_stored(&database);
        let evicts = database.is_out_of_use.load(Ordering::Relaxed);
        let is_large = before.is_large() || (evicts && !checkpoint.is_packed());
        let publish = move || {
            let next = before.materialized(
                Arc::new(checkpoint),
                materialized.page_count,
                materialized.records_expired_ms,
            );
            self.catalog.mark(database.id, next.changed_since.is_some());
            self.pages
                .keep_materialized(&before, &next, materialized.records_expired_ms);
            if evicts {
                self.pages.evict(&next);
            }
            self.catalog.publish(&database, next);
            database.is_corrupt.store(false, Ordering::Relaxed);
            self.pages.forget_replaced(&before);
            self.pages.discard(before);
        };
        block_in_place_if(is_large, publish);
        if let Some(marker) = marker {
            self.catalog.remove_marker(&marker, self.index());
        }
        let most = self.catalog.version_index_max();
        if self.catalog.version_index_len() > most {
            block_in_place_if(true, || self.catalog.trim_version_index(most / 4 * 3));
        }
        Ok(())
    }

    /// INVARIANT: a pack that may be deleted gains no user, and a database that is moving stays in its base,
    /// because packs belong to one group. Tested by `an_image_is_refused_in_a_retired_pack_or_during_a_move`.
    fn usable_pack(&self, database: &Database, number: Epoch) -> Result<super::Pack, Refused> {
        if database.is_leaving() || self.catalog.moves.departure_of(database.id).is_some() {
            return Err(Refused::Fenced);
        }
        let pack = self.catalog.pack(number);
        pack.filter(|pack| pack.retired_at_ms.is_none())
            .ok_or(Refused::Object)
    }

    fn note_stored(&self, database: &Database) {
        let below = self.last.map_or(0, |id| id.index + 1);
        database.stored_below.store(below, Ordering::Relaxed);
    }

    /// A database whose pages and settings may change.
    ///
    /// INVARIANT: nothing is committed after a fence. Tested by `a_fenced_database_takes_no_change`.
    fn active(&self, id: &[u8]) -> Result<Arc<Database>, Refused> {
        let database = self.owned(id)?;
        let is_active = database.is_active() && self.catalog.replaced_by().is_none();
        is_active.then_some(database).ok_or(Refused::Fenced)
    }

    /// A database or a copy whose base this group maintains.
    fn maintained(&self, id: &[u8]) -> Result<Arc<Database>, Refused> {
        let copy = self.catalog.followed(database_id(id)?);
        copy.map_or_else(|| self.owned(id), Ok)
    }

    /// A database that this group owns.
    fn owned(&self, id: &[u8]) -> Result<Arc<Database>, Refused> {
        let database = self.catalog.get(database_id(id)?).ok_or(Refused::NoDatabase)?;
        match database.state() {
            State::Active | State::Fenced => Ok(database),
            State::Released | State::Moved { .. } => Err(Refused::Fenced),
            State::Standby { .. } | State::Dropped { .. } | State::Purged { .. } => Err(Refused::NoDatabase),
        }
    }
}

/// Runs `work`. If it is large, first moves Raft's other tasks to another thread. During inline execution,
/// the thread's connections move too.
///
/// INVARIANT: no entry delays heartbeats for a large part of the lease. A transaction of 65,000 pages would,
/// and the group would lose its leader. Tested by
/// `the_largest_transaction_costs_no_leader_and_stops_no_other_database`.
fn block_in_place_if<T>(is_large: bool, work: impl FnOnce() -> T) -> T {
    if is_large {
        end_inline_run();
    }
    contention::block_in_place_if(is_large, work)
}

fn database_id(bytes: &[u8]) -> Result<DatabaseId, Refused> {
    bytes
        .try_into()
        .map(DatabaseId::from_bytes)
        .map_err(|_| Refused::Malformed)
}

impl RaftStateMachine<Types> for Machine {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> io::Result<(Option<LogId>, StoredMembership)> {
        Ok((self.last, self.membership.clone()))
    }

    async fn apply<S>(&mut self, mut entries: S) -> io::Result<()>
    where
        S: Stream<Item = io::Result<EntryResponder<Types>>> + Unpin + OptionalSend,
    {
        while let Some((entry, responder)) = entries.try_next().await? {
            self.check_readable(&entry).map_err(io::Error::other)?;
            let applied = self.apply_entry(&entry);
            if let Some(responder) = responder {
                responder.send(applied);
            }
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        let captured = Captured {
            last: self.last,
            membership: self.membership.clone(),
            format_level: self.catalog.format_level(),
            departed: self.catalog.departed.read().clone(),
            signing_key: self.catalog.secret().stored(),
            archived_below: self.catalog.archived_below.load(Ordering::Relaxed),
            has_ended: self.catalog.has_ended(),
            objects: self.catalog.objects.all(),
            moves: self.catalog.moves.all(),
            databases: block_in_place_if(self.catalog.is_large(), || {
                let (own, copies) = (self.catalog.all(), self.catalog.all_followed());
                own.iter().chain(&copies).map(Captured::database).collect()
            }),
            path: self.path.clone(),
        };
        let catalog = Arc::clone(&self.catalog);
        Builder { captured, catalog }
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMetaOf<Types>,
        snapshot: SnapshotFile,
    ) -> io::Result<()> {
        let path = self.path.clone();
        let loaded = durable::run_blocking(move || snapshot.adopt(&path)).await?;
        let loaded = loaded.map_err(io::Error::other)?;
        self.check_level(loaded.format_level).map_err(io::Error::other)?;
        block_in_place_if(self.catalog.is_large(), || self.take_over(meta, loaded));
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> io::Result<Option<SnapshotOf<Types, SnapshotFile>>> {
        let file = SnapshotFile {
            path: self.path.clone(),
        };
        if !file.path.exists() {
            return Ok(None);
        }
        let meta = match self.last {
            // At startup there is no state that could replace a damaged snapshot, and loading verifies it
            // next.
            None => file.meta().map_err(io::Error::other)?,
            Some(_) => match self.meta_to_send(&file) {
                Ok(meta) => meta,
                Err(error) => {
                    tracing::error!(%error, "the local snapshot is damaged; writing a new one");
                    // Nothing is applied meanwhile.
                    let _urgent = Urgent::new();
                    self.asked = None;
                    return self.get_snapshot_builder().await.build_snapshot().await.map(Some);
                }
            },
        };
        Ok(Some(SnapshotOf::<Types, SnapshotFile> { meta, snapshot: file }))
    }
}

/// Writes a local snapshot.
pub(crate) struct Builder {
    pub(super) captured: Captured,
    catalog: Arc<Catalog>,
}

impl RaftSnapshotBuilder<Types> for Builder {
    type SnapshotData = SnapshotFile;

    async fn build_snapshot(&mut self) -> io::Result<SnapshotOf<Types, SnapshotFile>> {
        let captured = block_in_place_if(self.catalog.is_large(), || self.captured.clone());
        let written = durable::run_blocking(move || captured.write()).await?;
        let lacks_space = written.as_ref().is_err_and(|error| error.is_disk_full());
        self.catalog
            .snapshot_lacks_space
            .store(lacks_space, Ordering::Relaxed);
        match written {
            Ok(snapshot) => Ok(SnapshotOf::<Types, SnapshotFile> {
                meta: SnapshotMetaOf::<Types> {
                    last_log_id: self.captured.last,
                    last_membership: self.captured.membership.clone(),
                },
                snapshot,
            }),
            // Raft treats a failed snapshot as fatal. An empty snapshot is older than any other, so it
            // changes nothing. The next attempt may be smaller, because it omits what was materialized in the
            // meantime.
            Err(error) if lacks_space => {
                tracing::warn!(%error, "not enough disk space for a local snapshot; will retry");
                Ok(SnapshotOf::<Types, SnapshotFile> {
                    meta: SnapshotMetaOf::<Types>::default(),
                    snapshot: SnapshotFile {
                        path: self.captured.path.clone(),
                    },
                })
            }
            Err(error) => Err(io::Error::other(error)),
        }
    }
}
