//! [`Replay`] runs the group's state machine outside of Raft, so that a recovery or a standby can replay
//! the archive.
//!
//! INVARIANT: it uses the same `Machine` as the members. Epoch, base version, hash chain and chunks of each
//! entry are checked exactly as when the entry was first applied. Tested by `a_replay_is_the_state_machine`.

use super::catalog::Catalog;
use super::database::{Database, Origin, State};
use super::machine::Machine;
use super::moves::{Destination, MoveRecord};
use super::snapshot_file::{Captured, Loaded};
use super::{Error, WriteRegions, snapshot_file};
use crate::group::snapshot_file::ReadSnapshot;
use openraft::Membership;
use orion_api::{DatabaseId, Epoch, GroupName, NodeId};
use orion_core::clock::now_ms;
use orion_core::entry::{FORMAT_LEVEL, Offer};
use orion_raft::log::log_id;
use orion_raft::raft::{Applied, Entry, LogId, Place, SnapshotFile, StoredMembership};
use orion_storage::overlay::{Pages, Snapshot};
use orion_storage::owner::{Cause, Owner};
use parking_lot::RwLock;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The state of a group while its archived log is replayed.
pub struct Replay {
    machine: Machine,
    catalog: Arc<Catalog>,
}

impl Replay {
    /// Creates an empty state.
    pub fn new(pages: Arc<Pages>) -> Replay {
        let catalog = Arc::new(Catalog::default());
        let nowhere = Path::new("").to_owned();
        let machine = Machine::new(Arc::clone(&catalog), pages, nowhere, FORMAT_LEVEL);
        Replay { machine, catalog }
    }

    /// Replaces the state with the local snapshot in `file`.
    pub fn load(&mut self, file: &Path) -> Result<(), Error> {
        let file = SnapshotFile {
            path: file.to_owned(),
        };
        let meta = file.meta()?;
        let loaded = file.load()?;
        self.machine.check_level(loaded.format_level)?;
        self.machine.take_over(&meta, loaded);
        Ok(())
    }

    /// Applies the next entry. Fails if the entry needs a format level that this release cannot read.
    pub fn apply(&mut self, entry: &Entry) -> Result<Applied, Error> {
        self.machine.check_readable(entry)?;
        Ok(self.machine.apply_entry(entry))
    }

    /// The replayed state. It changes with each entry that is applied.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Returns all databases and tombstones, sorted by id.
    pub fn databases(&self) -> Vec<Arc<Database>> {
        let mut all = self.catalog.all();
        all.sort_by_key(|database| database.id);
        all
    }

    /// Returns the moves that were running at the end of the archive.
    pub(crate) fn running_moves(&self) -> Vec<Arc<MoveRecord>> {
        self.catalog.moves.running()
    }

    /// Attaches a database that the owner chain gives to this group, in place of the lost entry at `index`.
    pub(crate) fn attach(&self, record: &MoveRecord, offer: &Offer, index: u64) -> Result<(), Error> {
        Ok(self.catalog.recover_attach(record, offer, (index, now_ms()))?)
    }

    /// Records that another group now owns `database`, and ends its running move if it has one.
    pub(crate) fn note_moved(&self, database: &Database, owner: &Owner) -> Result<(), Error> {
        if owner.cause == Cause::Promoted {
            let reason = format!("group \"{}\" took over from the source group", owner.group);
            self.catalog.fail_departure(database.id, &reason, now_ms());
        }
        match self.catalog.moves.departure_of(database.id) {
            Some(record) => self.catalog.recover_complete(&record, now_ms())?,
            None => self.note_destination(database, owner.group.clone()),
        }
        Ok(())
    }

    /// Records that `group` now owns a database that has no running move.
    pub(crate) fn note_destination(&self, database: &Database, group: GroupName) {
        let destination = Destination {
            group,
            endpoint: None,
        };
        self.catalog.mark_moved(database, destination, now_ms());
    }

    /// Fails the running move of a database that the recovery has taken into its next epoch.
    pub(crate) fn fail_departure(&self, database: DatabaseId) {
        let reason = "the source group was recovered from its log archive";
        self.catalog.fail_departure(database, reason, now_ms());
    }

    /// Returns the ids of the members.
    pub fn members(&self) -> Vec<NodeId> {
        let nodes = self.machine.membership().membership().nodes();
        nodes.map(|(id, _)| NodeId(*id)).collect()
    }

    /// Returns the addresses of the old members, omitting members that advertised none.
    pub fn addresses(&self) -> Vec<String> {
        let nodes = self.machine.membership().membership().nodes();
        let addresses = nodes.map(|(_, node)| node.address.clone());
        addresses.filter(|address| !address.is_empty()).collect()
    }

    /// Removes all other databases, so that their commits are refused instead of applied.
    pub(crate) fn keep_only(&self, id: DatabaseId) {
        let kept = self.catalog.get(id).into_iter().chain(self.catalog.followed(id));
        self.catalog.replace(kept.collect());
    }

    /// Removes the table of packs, which another group has inherited.
    pub(crate) fn forget_packs(&self, is_inherited: impl Fn(&str) -> bool) {
        let mut objects = self.catalog.objects.all();
        objects.retain(|setting| {
            setting.key.kind != <super::Pack as super::Setting>::KIND || !is_inherited(&setting.key.name)
        });
        self.catalog.objects.replace(objects);
    }

    /// Writes the seed of a new incarnation to `file`: a local snapshot at `index` that contains `databases`.
    /// The seed has no members. [`found`] adds the first.
    pub(crate) fn write_seed(
        &self,
        index: u64,
        databases: &[Arc<Database>],
        file: &Path,
    ) -> Result<(), Error> {
        // A member of the old incarnation must not join the new one under the same id.
        let mut departed = self.catalog.departed.read().clone();
        departed.extend(self.machine.membership().membership().nodes().map(|(id, _)| *id));
        let seed = Captured {
            last: Some(first_of_incarnation(index)),
            membership: StoredMembership::default(),
            format_level: self.catalog.format_level(),
            departed,
            signing_key: self.catalog.secret().stored(),
            archived_below: index + 1,
            has_ended: self.catalog.has_ended(),
            databases: databases.iter().map(Captured::database).collect(),
            objects: self.catalog.objects.all(),
            moves: self.catalog.moves.all(),
            path: file.to_owned(),
        };
        seed.write().map(drop)
    }
}

impl Database {
    /// Returns a copy of this database in `epoch`, starting at `snapshot`.
    pub(crate) fn in_epoch(&self, epoch: Epoch, snapshot: Snapshot) -> Arc<Database> {
        Arc::new(self.continued_in(epoch, snapshot))
    }

    pub(super) fn continued_in(&self, epoch: Epoch, mut snapshot: Snapshot) -> Database {
        snapshot.epoch = epoch;
        let mut origins = self.origins.clone();
        origins.push(Origin {
            epoch,
            start_version: snapshot.version,
        });
        Database {
            id: self.id,
            name: self.name.clone(),
            name_position: self.name_position,
            epoch,
            first_base: epoch,
            secret: self.secret.clone(),
            earlier_lives: self.earlier_lives.clone(),
            destination: arc_swap::ArcSwapOption::empty(),
            created_at_ms: self.created_at_ms,
            state: RwLock::new(State::Active),
            last: arc_swap::ArcSwapOption::empty(),
            limits: arc_swap::ArcSwap::from(self.limits.load_full()),
            token_keys: arc_swap::ArcSwapOption::from(self.token_keys.load_full()),
            policy: arc_swap::ArcSwapOption::from(self.policy.load_full()),
            controls: self.controls.load_full().into(),
            usage: self.usage.load_full().into(),
            meter: Default::default(),
            replicas: self.replicas().rewound(snapshot.version).into(),
            published: arc_swap::ArcSwap::from_pointee(snapshot),
            is_corrupt: AtomicBool::new(false),
            write_regions: WriteRegions::default(),
            most_pages: 0.into(),
            stored_below: 0.into(),
            last_commit: 0.into(),
            is_followed: AtomicBool::new(false),
            standby_below: 0.into(),
            parts: parking_lot::Mutex::default(),
            changed: tokio::sync::Notify::new(),
            writing_base: tokio::sync::Mutex::default(),
            origins,
            unclaimed: arc_swap::ArcSwapOption::empty(),
            left_base_at_ms: self.left_base_at_ms.load(Ordering::Relaxed).into(),
            client_left_at_ms: 0.into(),
            is_out_of_use: false.into(),
        }
    }

    /// Returns a tombstone for this database. A recovery uses it when the archive has no entry for the drop.
    pub(crate) fn as_dropped(&self, at_ms: u64) -> Arc<Database> {
        let dropped = self.in_epoch(self.epoch, Snapshot::empty(self.id, self.epoch));
        *dropped.state.write() = State::Dropped { at_ms };
        dropped
    }

    /// Returns an entry that points to `group`, which has inherited this tombstone.
    pub(crate) fn as_inherited_by(&self, group: GroupName) -> Arc<Database> {
        let moved = self.in_epoch(self.epoch, Snapshot::empty(self.id, self.epoch));
        let endpoint = None;
        (moved.destination).store(Some(Arc::new(Destination { group, endpoint })));
        *moved.state.write() = State::Moved { at_ms: now_ms() };
        moved
    }
}

/// The log id of a seed. Its term is 0, so every entry of the new log sorts after it.
fn first_of_incarnation(index: u64) -> LogId {
    log_id(0, 0, index)
}

/// Installs the seed in `from` as the local snapshot in `dir`, with `node` as the only member of the new
/// incarnation.
///
/// CRASH: the snapshot is either durable under its final name or absent. The call may be repeated until the
/// log has begun.
pub fn found(from: &Path, dir: &Path, node: NodeId, place: Place) -> Result<(), Error> {
    let seed = SnapshotFile {
        path: from.to_owned(),
    };
    let last = seed.last()?;
    let Loaded {
        format_level,
        departed,
        signing_key,
        archived_below,
        has_ended,
        databases,
        objects,
        moves,
    } = seed.load()?;
    orion_core::durable::make_folder(dir).map_err(|source| Error::Io {
        what: "create",
        path: dir.to_owned(),
        source,
    })?;
    let voters = BTreeSet::from([node.0]);
    let members = Membership::new(vec![voters], BTreeMap::from([(node.0, place)]));
    let members = members.map_err(|error| Error::Membership(error.to_string()))?;
    // Remove any snapshot of an earlier incarnation, whose log is gone. It may have a higher index, and would
    // then be kept as the newer one.
    let path = dir.join(snapshot_file::NAME);
    match std::fs::remove_file(&path) {
        Err(source) if source.kind() != ErrorKind::NotFound => {
            let (what, path) = ("remove the local snapshot", path);
            return Err(Error::Io { what, path, source });
        }
        _ => {}
    }
    let captured = Captured {
        last,
        membership: StoredMembership::new(last, members),
        format_level,
        departed,
        signing_key,
        archived_below,
        has_ended,
        databases: databases.iter().map(Captured::database).collect(),
        objects,
        moves,
        path,
    };
    captured.write().map(drop)
}
