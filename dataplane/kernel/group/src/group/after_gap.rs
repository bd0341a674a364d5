//! What a [`Replay`] does differently for the entries after a gap in the archive. `archive/salvage` chooses them.
//!
//! The state machine refuses a command whose precondition a lost entry has created. Where the command itself proves
//! that entry, its effect is supplied first. For example, a `Create` proves that the name's earlier holder has
//! given it up.

use super::moves::Side;
use super::{Database, Error, ImportMarker, ObjectKey, Pack, Replay, snapshot_file};
use bytes::Bytes;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use orion_api::{DatabaseId, Version};
use orion_core::clock::now_ms;
use orion_core::entry::{Create, Import, Kind, MoveStep, Offer, Prepared, Proposal, SetObject};
use orion_raft::raft::{Applied, Entry, LogId};
use orion_storage::base::{Checkpoint, Header};
use orion_storage::overlay::{Expiries, Snapshot};
use orion_storage::owner::{Cause, Owner, Stray};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// A checkpoint from which a database goes on, with what its records say.
pub(crate) struct Restart {
    pub(crate) checkpoint: Checkpoint,
    pub(crate) header: Header,
    pub(crate) expiries: Expiries,
    pub(crate) prepared: Option<Prepared>,
}

impl Replay {
    /// Returns the commands of an entry, for [`Replay::apply_after_gap`]. An entry of Raft's own is applied.
    pub(crate) fn commands_after_gap<'a>(&mut self, entry: &'a Entry) -> Result<Vec<&'a Kind>, Error> {
        let EntryPayload::Normal(proposal) = &entry.payload else {
            return self.apply(entry).map(|_| Vec::new());
        };
        if proposal.command.is_void_in(entry.log_id().leader_id.term) {
            return Ok(Vec::new());
        }
        let commands = proposal.command.each().iter();
        Ok(commands.filter_map(|command| command.kind.as_ref()).collect())
    }

    /// Applies one command of the entry `id`. Returns whether it has taken effect.
    pub(crate) fn apply_after_gap(&mut self, id: LogId, kind: &Kind) -> Result<bool, Error> {
        match kind {
            // Each database gets one restart instead, because a checkpoint may be damaged or too new.
            Kind::Materialized(_) => return Ok(false),
            Kind::Create(create) => self.free_name(&create.name, &create.database),
            Kind::Import(import) => {
                self.free_name(&import.create.name, &import.create.database);
                self.supply_marker(import);
            }
            Kind::Adopt(adopt) => {
                if let Some(database) = snapshot_file::decode_database(adopt.state.clone()) {
                    self.free_name(database.name.as_str(), &adopt.database);
                }
            }
            Kind::Move(step) => match &step.step {
                Some(MoveStep::Expect(terms)) => self.free_name(&terms.name, &step.database),
                // The database may lack commits that its offer has. The owner chain tells how the move has ended.
                Some(MoveStep::Release(())) => return Ok(false),
                _ => {}
            },
            // The command replaces a version that a lost entry has written.
            Kind::SetObject(set) if set.before > self.version_of(set) => {
                self.put_object(set, id.index);
                let replaced = if set.object.is_empty() { 0 } else { id.index };
                let set = SetObject {
                    before: replaced,
                    ..set.clone()
                };
                return self.apply_alone(id, Kind::SetObject(set));
            }
            _ => {}
        }
        self.apply_alone(id, kind.clone())
    }

    fn apply_alone(&mut self, id: LogId, kind: Kind) -> Result<bool, Error> {
        let entry = Entry::new(id, EntryPayload::Normal(Proposal::new(kind)));
        Ok(matches!(self.apply(&entry)?, Applied::Done(_)))
    }

    /// The earlier holder stays as it is, until the recovery reads in its owner chain what has become of it.
    fn free_name(&self, name: &str, for_database: &[u8]) {
        let holder = self.catalog().find(name);
        if let Some(holder) = holder.filter(|holder| holder.id.as_bytes() != for_database) {
            self.catalog().release_name(&holder);
        }
    }

    fn supply_marker(&self, import: &Import) {
        let database = import.create.database[..].try_into().map(DatabaseId::from_bytes);
        if let (Ok(database), Ok(name)) = (database, import.create.name.parse())
            && self.catalog().import_marker(database).is_none()
            && self.catalog().get(database).is_none()
        {
            let marker = ImportMarker {
                database,
                name,
                rebuilds: None,
                is_abandoned: false,
                version: 0,
            };
            if let Kind::SetObject(set) = marker.stored() {
                self.put_object(&set, import.marker);
            }
        }
    }

    fn version_of(&self, set: &SetObject) -> u64 {
        let key = ObjectKey {
            kind: set.kind.clone(),
            name: set.name.clone(),
        };
        self.catalog()
            .objects
            .get(&key)
            .map_or(0, |object| object.version)
    }

    /// Writes an object as the entry at `index`, whichever version it has.
    fn put_object(&self, set: &SetObject, index: u64) {
        let set = SetObject {
            before: self.version_of(set),
            ..set.clone()
        };
        self.catalog().objects.set(&set, index);
    }

    /// Adds the database that a move has given to `owner`. Returns false if the offer is not that of the move.
    pub(crate) fn attach_offered(&self, owner: &Owner, offer: &Offer, index: u64) -> bool {
        let side = match owner.cause {
            Cause::Cancelled => Side::Source,
            _ => Side::Target,
        };
        let database = Database::from_offer(offer, side);
        let Some(database) =
            database.filter(|found| (found.id, found.epoch) == (owner.database, owner.epoch))
        else {
            return false;
        };
        if let Some(object) = &offer.object {
            self.catalog().objects.set(object, index);
        }
        self.attach_stray(database);
        true
    }

    /// Adds an empty database with default settings.
    pub(crate) fn attach_blank(&self, Stray { name, owner }: &Stray, created_at_ms: u64) {
        let create = Create {
            database: Bytes::copy_from_slice(owner.database.as_bytes()),
            epoch: owner.epoch.0,
            created_at_ms,
            ..Create::default()
        };
        self.attach_stray(Database::new(&create, owner.database, name.clone()));
    }

    fn attach_stray(&self, database: Database) {
        self.fail_departure(database.id);
        self.catalog().attach_database(Arc::new(database));
    }

    /// Makes a checkpoint that of the database. If it is newer than the database, it replaces all its pages.
    pub(crate) fn restart(&self, database: &Database, restart: Restart) {
        let catalog = self.catalog();
        let before = database.published.load_full();
        let checkpoint = Arc::new(restart.checkpoint);
        if checkpoint.is_packed() {
            self.note_pack(database, &checkpoint);
        }
        if checkpoint.version <= before.version {
            let page_count = restart.header.extent.page_count;
            return catalog.publish(database, before.materialized(checkpoint, page_count, 0));
        }
        let prepared = restart.prepared.map(|mut prepared| {
            prepared.version = checkpoint.version.0;
            prepared
        });
        database.set_policy(Some(database.policy().with_prepared(prepared)));
        let next = Snapshot::at_checkpoint(database.epoch, checkpoint, &restart.header, restart.expiries);
        catalog.publish(database, next);
    }

    /// Makes sure that the group one day deletes the pack of an image, and the base that the image replaces.
    fn note_pack(&self, database: &Database, image: &Checkpoint) {
        let catalog = self.catalog();
        let pack = catalog.pack(image.epoch).unwrap_or(Pack {
            number: image.epoch,
            bytes: image.packed_bytes(),
            at_ms: now_ms(),
            retired_at_ms: None,
        });
        let used = Pack {
            retired_at_ms: None,
            ..pack
        };
        if let Kind::SetObject(set) = catalog.set_pack(pack.number, Some(&used)) {
            self.put_object(&set, catalog.applied_index.load(Ordering::Relaxed));
        }
        if !database.has_no_base() {
            database.left_base_at_ms.store(pack.at_ms, Ordering::Relaxed);
        }
    }

    /// Records that a restore in place has created `version`.
    pub(crate) fn note_restored(&self, id: DatabaseId, version: Version) {
        if let Some(database) = self.catalog().get(id) {
            database.set_policy(Some(database.policy().with_restored(version)));
        }
    }

    /// Removes the markers of the bases that databases may use. The entries that removed them are lost or were
    /// left out, and the next leader would delete those bases.
    pub(crate) fn remove_used_markers(&self) {
        let catalog = self.catalog();
        for marker in catalog.import_markers() {
            if !marker.is_abandoned && catalog.get(marker.database).is_some() {
                catalog.remove_marker(&marker, 0);
            }
        }
    }
}
