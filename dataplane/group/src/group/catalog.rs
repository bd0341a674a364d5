//! What the group's log says of its databases. Only the state machine changes it; everybody reads it.

use super::database::{Database, State};
use super::moves::{Destination, Moves};
use super::objects::Objects;
use super::parts::Parts;
use orion_api::{DatabaseId, DatabaseName};
use orion_core::secret::Secret;
use orion_storage::overlay::Snapshot;
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use tokio::sync::{Notify, watch};

/// All databases of the group, tombstones included.
#[derive(Debug, Default)]
pub struct Catalog {
    databases: RwLock<HashMap<DatabaseId, Arc<Database>>>,
    names: RwLock<HashMap<DatabaseName, DatabaseId>>,
    /// All by their [`place`].
    listed: RwLock<BTreeMap<String, Arc<Database>>>,
    /// Databases with something that is not in the base.
    dirty: Mutex<HashSet<DatabaseId>>,
    urgent: Mutex<HashSet<DatabaseId>>,
    urgent_changed: Notify,
    /// Bytes of all overlays.
    overlay_bytes: AtomicU64,
    /// Those of them that databases have beyond their own limit, by a large transaction.
    excess_bytes: AtomicU64,
    /// That limit.
    overlay_bytes_max: Option<u64>,
    /// Those of them that no materialization makes fewer.
    pub(crate) corrupt_bytes: AtomicU64,
    /// Databases whose last merge by this leader found damage.
    pub unmergeable: Mutex<HashSet<DatabaseId>>,
    /// The last local snapshot that was tried had no room on the disk.
    pub snapshot_lacks_space: AtomicBool,
    /// Notes of pages that are in the base, of all databases.
    version_index_len: AtomicU64,
    pub(super) applied_index: AtomicU64,
    pub(super) applied_bytes: AtomicU64,
    pub(super) format_level: AtomicU32,
    /// The level that this release met and does not read; 0 while there is none.
    pub(super) unreadable_level: watch::Sender<u32>,
    /// Nodes that were members and left. INVARIANT: an id that left never comes back.
    pub(super) departed: RwLock<BTreeSet<u64>>,
    /// Entries before this index are in the archive. A leader knows it earlier than the entry that says so: nothing that
    /// members must agree on depends on it.
    pub(super) archived_below: AtomicU64,
    /// The group is over: it has no databases, and gets none.
    pub(super) has_ended: AtomicBool,
    secret: Secret,
    /// What manifests say of the group and of its databases.
    pub objects: Objects,
    /// The moves into and out of the group.
    pub moves: Moves,
    placement_changes: watch::Sender<()>,
}

impl Catalog {
    /// An empty one, whose databases take no writes while their overlay has so many bytes.
    pub(super) fn new(overlay_bytes_max: Option<u64>) -> Catalog {
        Catalog {
            overlay_bytes_max,
            ..Catalog::default()
        }
    }

    /// What signs batons and session tokens; pending until the group has one.
    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    /// What may be proposed: entries of formats up to this level.
    pub fn format_level(&self) -> u32 {
        self.format_level.load(Ordering::Relaxed)
    }

    /// Whether the group is over.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// True if the node was a member once, and is none any more.
    pub(super) fn has_left(&self, node: u64) -> bool {
        self.departed.read().contains(&node)
    }

    /// A database or a tombstone by id.
    pub fn get(&self, id: DatabaseId) -> Option<Arc<Database>> {
        self.databases.read().get(&id).cloned()
    }

    /// A served database by name.
    pub fn find(&self, name: &str) -> Option<Arc<Database>> {
        let id = *self.names.read().get(name)?;
        self.get(id)
    }

    /// How many are served.
    pub fn served(&self) -> usize {
        self.names.read().len()
    }

    /// With its tombstones it has so many that going through them takes milliseconds.
    pub(super) fn is_large(&self) -> bool {
        self.databases.read().len() > 20_000
    }

    /// All databases and tombstones.
    pub fn all(&self) -> Vec<Arc<Database>> {
        self.listed.read().values().cloned().collect()
    }

    /// The first `most` whose [`place`] is after this one, in that order.
    pub fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<Arc<Database>> {
        let listed = self.listed.read();
        let after = listed.range::<str, _>((Bound::Excluded(place), Bound::Unbounded));
        let shown = after.filter(|(_, database)| with_dropped || database.holds_name());
        shown
            .take(most)
            .map(|(_, database)| Arc::clone(database))
            .collect()
    }

    /// The one that has this name, and those that had it.
    pub fn named(&self, name: &str) -> Vec<Arc<Database>> {
        let listed = self.listed.read();
        let from = listed.range(format!("{name},")..).map(|(_, database)| database);
        from.take_while(|database| database.name.as_str() == name)
            .cloned()
            .collect()
    }

    /// Databases with changes that are not in the base.
    pub fn dirty(&self) -> Vec<Arc<Database>> {
        let ids: Vec<DatabaseId> = self.dirty.lock().iter().copied().collect();
        ids.into_iter().filter_map(|id| self.get(id)).collect()
    }

    /// Bytes of all overlays.
    pub fn overlay_bytes(&self) -> u64 {
        self.overlay_bytes.load(Ordering::Relaxed)
    }

    /// Those of them that are to hold up their own database only. The larger of two sums, which may have the same bytes.
    pub(super) fn excused_bytes(&self) -> u64 {
        self.corrupt_bytes
            .load(Ordering::Relaxed)
            .max(self.excess_bytes.load(Ordering::Relaxed))
    }

    /// The sums that a version is a part of, and its parts.
    fn sums(&self, snapshot: &Snapshot) -> [(&AtomicU64, u64); 3] {
        let excess = self
            .overlay_bytes_max
            .map_or(0, |most| snapshot.overlay_bytes.saturating_sub(most));
        [
            (&self.overlay_bytes, snapshot.overlay_bytes),
            (&self.excess_bytes, excess),
            (&self.version_index_len, snapshot.version_index_len()),
        ]
    }

    fn count(&self, snapshot: &Snapshot) {
        for (sum, part) in self.sums(snapshot) {
            sum.fetch_add(part, Ordering::Relaxed);
        }
    }

    /// Makes `next` what everybody reads. Only the state machine calls it, one entry after the other.
    pub(super) fn publish(&self, database: &Database, next: Snapshot) {
        self.count(&next);
        self.uncount(&database.published.swap(Arc::new(next)));
    }

    fn uncount(&self, snapshot: &Snapshot) {
        for (sum, part) in self.sums(snapshot) {
            sum.fetch_sub(part, Ordering::Relaxed);
        }
    }

    /// Notes of pages that are in the base, of all databases.
    pub fn version_index_len(&self) -> u64 {
        self.version_index_len.load(Ordering::Relaxed)
    }

    /// Lets go of the notes of the databases that have the most, until at most `most` are left. No member
    /// can tell from another's answers whether it did.
    pub(super) fn trim_version_index(&self, most: u64) {
        let mut databases = self.all();
        databases.sort_by_cached_key(|database| database.published.load().version_index_len());
        while self.version_index_len() > most
            && let Some(database) = databases.pop()
        {
            self.publish(&database, database.published.load().without_version_index());
        }
    }

    /// Drops the parts of transactions that have no commit yet.
    pub(super) fn drop_parts(&self) {
        for database in self.databases.read().values() {
            *database.parts.lock() = Parts::default();
        }
    }

    /// Asks the materializer for a database at once, because writes wait for it.
    pub fn ask_for_materialization(&self, id: DatabaseId) {
        self.urgent.lock().insert(id);
        self.request_materialization();
    }

    /// Asks it for whichever make the most room.
    pub fn request_materialization(&self) {
        self.urgent_changed.notify_one();
    }

    /// Databases that were asked for since the last call.
    pub(crate) fn take_urgent(&self) -> HashSet<DatabaseId> {
        std::mem::take(&mut *self.urgent.lock())
    }

    /// Waits until somebody asks for a database, or for room.
    pub(crate) async fn asked_for_materialization(&self) {
        self.urgent_changed.notified().await;
    }

    pub(super) fn mark(&self, id: DatabaseId, is_dirty: bool) {
        let mut dirty = self.dirty.lock();
        if is_dirty {
            dirty.insert(id);
        } else {
            dirty.remove(&id);
        }
    }

    /// False if the id or the name is taken.
    pub(super) fn insert(&self, database: Arc<Database>) -> bool {
        // First the one that is read for long: meanwhile requests find their databases. Only the state machine takes several.
        let mut listed = self.listed.write();
        insert(
            &mut self.databases.write(),
            &mut self.names.write(),
            &mut listed,
            database,
        )
    }

    /// The name of a dropped database may be given to another.
    pub(super) fn release_name(&self, database: &Database) {
        let mut names = self.names.write();
        if names.get(&database.name) == Some(&database.id) {
            names.remove(&database.name);
        }
    }

    /// Tells of each step of a move and each change of the placement settings from now on.
    pub fn placement_changes(&self) -> watch::Receiver<()> {
        self.placement_changes.subscribe()
    }

    pub(super) fn note_placement_change(&self) {
        self.placement_changes.send_replace(());
    }

    /// Adds a database in an epoch that a move began. It replaces what the group had of an earlier epoch.
    pub(super) fn attach_database(&self, database: Arc<Database>) {
        let mut listed = self.listed.write();
        let (mut databases, mut names) = (self.databases.write(), self.names.write());
        self.count(&database.published.load());
        self.mark(database.id, false);
        names.insert(database.name.clone(), database.id);
        listed.insert(place(&database.name, database.id), Arc::clone(&database));
        if let Some(earlier) = databases.insert(database.id, database) {
            // Requests that hold it look the name up again.
            *earlier.state.write() = State::Moved { at_ms: 0 };
            self.uncount(&earlier.published.load());
        }
    }

    /// Another group owns the database from now on. Its last version stays readable for open transactions.
    pub(super) fn mark_moved(&self, database: &Database, destination: Destination, at_ms: u64) {
        database.destination.store(Some(Arc::new(destination)));
        *database.state.write() = State::Moved { at_ms };
        self.release_name(database);
        self.mark(database.id, false);
        let last = database.published.load_full();
        let kept = match last.changed_since {
            None => last.without_version_index(),
            // A recovery's overlay, which the new owner has made obsolete.
            Some(_) => Snapshot::empty(database.id, database.epoch),
        };
        self.publish(database, kept);
    }

    /// Lets go of those of these databases that are purged.
    pub(super) fn forget(&self, ids: &[DatabaseId]) {
        let (mut listed, mut databases) = (self.listed.write(), self.databases.write());
        for id in ids {
            if let Some(purged) = databases.get(id).filter(|it| it.purged_at_ms().is_some()) {
                listed.remove(&place(&purged.name, *id));
                databases.remove(id);
            }
        }
    }

    /// Takes over everything that a snapshot held. A database that is known already stays the same object: whoever has it open
    /// sees the new state, and transactions under way keep the version that they pinned.
    pub(super) fn replace(&self, arrived: Vec<Arc<Database>>) {
        // Whoever looks for a database meanwhile waits: it is there before and after.
        let (mut databases, mut names) = (self.databases.write(), self.names.write());
        let mut known = std::mem::take(&mut *databases);
        names.clear();
        let mut listed = self.listed.write();
        listed.clear();
        self.dirty.lock().clear();
        for sum in [&self.overlay_bytes, &self.excess_bytes, &self.version_index_len] {
            sum.store(0, Ordering::Relaxed);
        }
        for arrived in arrived {
            let database = match known.remove(&arrived.id) {
                // It has moved away and back, or its move was cancelled.
                Some(earlier) if earlier.epoch != arrived.epoch => {
                    *earlier.state.write() = State::Moved { at_ms: 0 };
                    arrived
                }
                Some(database) => {
                    if !Arc::ptr_eq(&database, &arrived) {
                        database.take_over(&arrived);
                    }
                    database
                }
                None => arrived,
            };
            let snapshot = database.published.load();
            self.count(&snapshot);
            if database.is_owned() && snapshot.changed_since.is_some() {
                self.mark(database.id, true);
            }
            insert(&mut databases, &mut names, &mut listed, database);
        }
        // What the snapshot does not know is gone for good: whoever has it open must see that.
        for stopped in known.into_values() {
            *stopped.state.write() = State::Dropped { at_ms: 0 };
        }
    }
}

/// Where a database is in a list. Its name alone does not say: those that were dropped have it too. The comma sorts before all that names
/// are made of.
pub fn place(name: &DatabaseName, id: DatabaseId) -> String {
    format!("{name},{id}")
}

fn insert(
    databases: &mut HashMap<DatabaseId, Arc<Database>>,
    names: &mut HashMap<DatabaseName, DatabaseId>,
    listed: &mut BTreeMap<String, Arc<Database>>,
    database: Arc<Database>,
) -> bool {
    let holds_name = database.holds_name();
    if databases.contains_key(&database.id) || (holds_name && names.contains_key(&database.name)) {
        return false;
    }
    if holds_name {
        names.insert(database.name.clone(), database.id);
    }
    listed.insert(place(&database.name, database.id), Arc::clone(&database));
    databases.insert(database.id, database);
    true
}
