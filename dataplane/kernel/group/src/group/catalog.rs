//! The [`Catalog`] is the in-memory state that a group's log describes: its databases, manifest objects and
//! moves. Only the state machine changes that state. Any thread may read it.

use super::database::{Database, State};
use super::moves::{Destination, Moves};
use super::objects::Objects;
use super::parts::Parts;
use dashmap::DashMap;
use foldhash::fast::RandomState;
use orion_api::admin::{Durability, Timings};
use orion_api::{DatabaseId, DatabaseName};
use orion_core::secret::Secret;
use orion_core::thread_safe::{apply, thread_safe};
use orion_storage::overlay::Snapshot;
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, AtomicUsize, Ordering};
use tokio::sync::{Notify, watch};

/// LIMIT: the entries in a group's page version indexes, about 30 bytes each. Without a limit, every page
/// ever written would cost memory. Tested by `the_page_version_index_is_bounded_over_all_databases`.
const VERSION_INDEX_MAX: u64 = 500_000;

/// All databases of the group, tombstones included.
#[derive(Debug, Default)]
#[apply(thread_safe!)]
pub struct Catalog {
    databases: RwLock<HashMap<DatabaseId, Arc<Database>, RandomState>>,
    /// The entries of `databases` that hold their names. Every request reads this, so it is sharded.
    names: DashMap<DatabaseName, Arc<Database>, RandomState>,
    /// The names of the undropped databases, by their former ids.
    pub(super) former_names: DashMap<DatabaseId, DatabaseName, RandomState>,
    /// The length of `names`, which would take all its locks.
    served: AtomicUsize,
    /// All databases, sorted by [`place`].
    listed: RwLock<BTreeMap<String, Arc<Database>>>,
    /// The entries of `databases` that have given up their names. Periodic work on them must not scan all.
    tombstones: Mutex<BTreeSet<DatabaseId>>,
    /// Databases with changes that are not in the base.
    dirty: Mutex<HashSet<DatabaseId>>,
    urgent: Mutex<HashSet<DatabaseId>>,
    urgent_changed: Notify,
    /// Bytes of all overlays.
    overlay_bytes: AtomicU64,
    /// The overlay bytes by which databases exceed their own limit, after a large transaction.
    excess_bytes: AtomicU64,
    /// The overlay limit of one database.
    overlay_bytes_max: Option<u64>,
    /// The overlay bytes of corrupt databases, which no materialization can free.
    pub(crate) corrupt_bytes: AtomicU64,
    /// Databases whose last merge by this leader found damage.
    pub unmergeable: Mutex<HashSet<DatabaseId>>,
    /// Databases that this leader has rebuilt, until its materializer has forgotten their damage.
    pub rebuilt: Mutex<HashSet<DatabaseId>>,
    /// Whether the last attempt at a local snapshot failed on a full disk.
    pub snapshot_lacks_space: AtomicBool,
    /// The total length of the page version indexes of all databases.
    version_index_len: AtomicU64,
    /// Replaces [`VERSION_INDEX_MAX`], if it is set.
    pub version_index_max: std::sync::OnceLock<u64>,
    pub(super) applied_index: AtomicU64,
    pub(super) applied_bytes: AtomicU64,
    pub(super) format_level: AtomicU32,
    /// A format level that this release has encountered and cannot read, or 0.
    pub(super) unreadable_level: watch::Sender<u32>,
    /// Nodes that have left the group. INVARIANT: an id that has left never rejoins.
    pub(super) departed: RwLock<BTreeSet<u64>>,
    /// Entries before this index are archived. The leader learns this before the entry that announces it, so
    /// replicated decisions must not depend on it.
    pub(super) archived_below: AtomicU64,
    /// Whether the group has ended. An ended group has no databases and accepts none.
    pub(super) has_ended: AtomicBool,
    pub(super) is_encrypted: AtomicBool,
    /// `None` if the group has never had automatic failover.
    pub(super) lease: arc_swap::ArcSwapOption<super::lease::Terms>,
    /// The timings and the durability in the placement settings, which every request or heartbeat needs.
    pub(super) timings: watch::Sender<Timings>,
    pub(super) durability: arc_swap::ArcSwap<Durability>,
    pub(super) named_durability: arc_swap::ArcSwap<Option<Durability>>,
    /// The last index of the snapshot that was loaded last.
    pub(super) loaded_index: AtomicU64,
    pub(super) pair: arc_swap::ArcSwap<super::pair::Pair>,
    pub(super) copies: super::followed::Copies,
    pub(super) archive_level: super::levels::ArchiveLevel,
    pub(super) pending: super::pending::Pending,
    pub(super) touched: super::touched::Touched,
    pub(super) holds: super::holds::Holds,
    pub(super) acting: super::acting::Acting,
    secret: Secret,
    /// The manifest objects of the group and its databases.
    pub objects: Objects,
    /// The moves into and out of the group.
    pub moves: Moves,
    placement_changes: watch::Sender<()>,
}

impl Catalog {
    /// Creates an empty catalog. A database accepts no writes while its overlay has `overlay_bytes_max`
    /// bytes.
    pub(super) fn new(overlay_bytes_max: Option<u64>) -> Catalog {
        Catalog {
            overlay_bytes_max,
            ..Catalog::default()
        }
    }

    pub(super) fn version_index_max(&self) -> u64 {
        self.version_index_max.get().copied().unwrap_or(VERSION_INDEX_MAX)
    }

    /// The secret that signs batons and session tokens. It is pending until the group has one.
    pub fn secret(&self) -> &Secret {
        &self.secret
    }

    /// The highest format level that proposed entries may have.
    pub fn format_level(&self) -> u32 {
        self.format_level.load(Ordering::Relaxed)
    }

    /// Whether the group has ended.
    pub fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// Whether the node was a member and has left.
    pub(super) fn has_left(&self, node: u64) -> bool {
        self.departed.read().contains(&node)
    }

    /// A database or a tombstone by id.
    pub fn get(&self, id: DatabaseId) -> Option<Arc<Database>> {
        self.databases.read().get(&id).cloned()
    }

    /// A served database by name.
    pub fn find(&self, name: &str) -> Option<Arc<Database>> {
        self.names.get(name).map(|database| Arc::clone(&database))
    }

    /// The number of served databases.
    pub fn served(&self) -> usize {
        self.served.load(Ordering::Relaxed)
    }

    /// Whether iterating over all databases and tombstones takes milliseconds.
    pub(super) fn is_large(&self) -> bool {
        self.databases.read().len() + self.followed_count() > 20_000
    }

    /// All databases and tombstones.
    pub fn all(&self) -> Vec<Arc<Database>> {
        self.listed.read().values().cloned().collect()
    }

    /// The databases that were dropped or have moved away.
    pub fn tombstones(&self) -> Vec<Arc<Database>> {
        let ids = self.tombstones.lock().clone();
        ids.into_iter().filter_map(|id| self.get(id)).collect()
    }

    fn index_tombstone(&self, database: &Database) {
        match database.holds_name() {
            true => self.tombstones.lock().remove(&database.id),
            false => self.tombstones.lock().insert(database.id),
        };
    }

    /// About how many bytes the catalog takes in a snapshot, without overlays.
    pub(super) fn snapshot_bytes(&self) -> u64 {
        (self.databases.read().len() + self.followed_count()) as u64 * 300 + self.objects.bytes()
    }

    /// Returns up to `most` databases whose [`place`] sorts after `place`, in that order.
    pub fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<Arc<Database>> {
        let listed = self.listed.read();
        let after = listed.range::<str, _>((Bound::Excluded(place), Bound::Unbounded));
        let shown = after.filter(|(_, database)| with_dropped || database.holds_name());
        shown
            .take(most)
            .map(|(_, database)| Arc::clone(database))
            .collect()
    }

    /// Returns the database that has this name and the tombstones that had it.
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
        ids.into_iter().filter_map(|id| self.maintained(id)).collect()
    }

    /// Bytes of all overlays.
    pub fn overlay_bytes(&self) -> u64 {
        self.overlay_bytes.load(Ordering::Relaxed)
    }

    /// The overlay bytes that should block only their own database. Corrupt and excess bytes may overlap, so
    /// this is the larger of the two.
    pub(super) fn excused_bytes(&self) -> u64 {
        self.corrupt_bytes
            .load(Ordering::Relaxed)
            .max(self.excess_bytes.load(Ordering::Relaxed))
    }

    /// Returns each catalog-wide counter with the amount that `snapshot` contributes to it.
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

    pub(super) fn count(&self, snapshot: &Snapshot) {
        for (sum, part) in self.sums(snapshot) {
            sum.fetch_add(part, Ordering::Relaxed);
        }
    }

    /// Makes `next` visible to readers. Only the state machine calls this, one entry at a time.
    pub(super) fn publish(&self, database: &Database, next: Snapshot) {
        self.count(&next);
        self.uncount(&database.published.swap(Arc::new(next)));
        database.changed.notify_waiters();
        self.touch(database.id);
    }

    pub(super) fn uncount(&self, snapshot: &Snapshot) {
        for (sum, part) in self.sums(snapshot) {
            sum.fetch_sub(part, Ordering::Relaxed);
        }
    }

    /// The total length of the page version indexes of all databases.
    pub fn version_index_len(&self) -> u64 {
        self.version_index_len.load(Ordering::Relaxed)
    }

    /// Drops the largest page version indexes until at most `most` entries remain. This changes no query
    /// result, so members need not agree on it.
    pub(super) fn trim_version_index(&self, most: u64) {
        let mut databases = self.all();
        databases.extend(self.all_followed());
        databases.sort_by_cached_key(|database| database.published.load().version_index_len());
        while self.version_index_len() > most
            && let Some(database) = databases.pop()
        {
            self.publish(&database, database.published.load().without_version_index());
        }
    }

    /// Drops the chunks of uncommitted transactions.
    pub(super) fn drop_parts(&self) {
        let copies = self.all_followed();
        for database in self.databases.read().values().chain(&copies) {
            *database.parts.lock() = Parts::default();
        }
    }

    /// Asks the materializer to flush a database at once, because its writes are waiting.
    pub fn ask_for_materialization(&self, id: DatabaseId) {
        self.urgent.lock().insert(id);
        self.request_materialization();
    }

    /// Asks the materializer to flush the databases that free the most memory.
    pub fn request_materialization(&self) {
        self.urgent_changed.notify_one();
    }

    /// Databases that were asked for since the last call.
    pub(crate) fn take_urgent(&self) -> HashSet<DatabaseId> {
        std::mem::take(&mut *self.urgent.lock())
    }

    /// Waits for the next materialization request.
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
        // Lock `listed` first: its readers can hold it for long, and lookups must keep working during that
        // wait. Only the state machine takes several of these locks.
        let mut listed = self.listed.write();
        let mut databases = self.databases.write();
        let holds_name = database.holds_name();
        if databases.contains_key(&database.id) || (holds_name && self.names.contains_key(&database.name)) {
            return false;
        }
        listed.insert(place(&database.name, database.id), Arc::clone(&database));
        databases.insert(database.id, Arc::clone(&database));
        self.index_name(&database);
        drop(databases);
        self.index_tombstone(&database);
        self.index_former_ids(&database);
        self.note_acting(&database);
        true
    }

    fn index_name(&self, database: &Arc<Database>) {
        if !database.holds_name() {
            self.remove_name(database);
        } else if self
            .names
            .insert(database.name.clone(), Arc::clone(database))
            .is_none()
        {
            self.served.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn remove_name(&self, database: &Database) {
        let removed = self
            .names
            .remove_if(&database.name, |_, holder| holder.id == database.id);
        self.served.fetch_sub(removed.iter().len(), Ordering::Relaxed);
    }

    /// The name of a dropped database may be given to another.
    pub(super) fn release_name(&self, database: &Database) {
        self.tombstones.lock().insert(database.id);
        self.remove_name(database);
        self.unindex_former_ids(database);
    }

    /// Subscribes to the steps of moves and to changes of the placement settings.
    pub fn placement_changes(&self) -> watch::Receiver<()> {
        self.placement_changes.subscribe()
    }

    pub(super) fn note_placement_change(&self) {
        self.note_encryption();
        self.load_pair();
        let placement = self.placement().unwrap_or_default();
        self.timings.send_replace(placement.timings);
        self.load_durability(&placement);
        self.placement_changes.send_replace(());
    }

    /// Adds a database that arrives from another group. It replaces what this group had of it before.
    pub(super) fn attach_database(&self, database: Arc<Database>) {
        let id = database.id;
        self.attach_own(Arc::clone(&database));
        self.note_acting(&database);
        // This comes last, so that a lookup always finds one of the two.
        self.remove_copy(id);
    }

    fn attach_own(&self, database: Arc<Database>) {
        let mut listed = self.listed.write();
        let mut databases = self.databases.write();
        self.count(&database.published.load());
        self.mark(database.id, false);
        self.index_tombstone(&database);
        self.index_former_ids(&database);
        self.index_name(&database);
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

    /// Removes the databases in `ids` that are purged.
    pub(super) fn forget(&self, ids: &[DatabaseId]) {
        let (mut listed, mut databases) = (self.listed.write(), self.databases.write());
        for id in ids {
            if let Some(purged) = databases.get(id).filter(|it| it.purged_at_ms().is_some()) {
                listed.remove(&place(&purged.name, *id));
                databases.remove(id);
                self.tombstones.lock().remove(id);
            }
        }
    }

    /// Replaces the catalog's databases with those of a snapshot. A known database keeps its identity, so
    /// open connections see the new state and running transactions keep their pinned version.
    pub(super) fn replace(&self, arrived: Vec<Arc<Database>>) {
        let (copies, own): (Vec<_>, _) = arrived.into_iter().partition(|it| it.is_standby());
        self.all_followed().iter().for_each(|it| self.remove_copy(it.id));
        self.replace_own(own);
        copies.into_iter().for_each(|copy| self.put_copy(copy));
    }

    fn replace_own(&self, arrived: Vec<Arc<Database>>) {
        // A lookup never misses a database that exists before and after: one by id waits on this lock, and a
        // name is replaced in one step.
        let mut databases = self.databases.write();
        let mut known = std::mem::take(&mut *databases);
        let mut listed = self.listed.write();
        listed.clear();
        self.dirty.lock().clear();
        self.tombstones.lock().clear();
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
            self.index_tombstone(&database);
            self.index_former_ids(&database);
            if database.holds_name() {
                self.index_name(&database);
            }
            listed.insert(place(&database.name, database.id), Arc::clone(&database));
            databases.insert(database.id, database);
        }
        self.names.retain(|_, holder| {
            let current = databases.get(&holder.id);
            current.is_some_and(|current| Arc::ptr_eq(current, holder) && current.holds_name())
        });
        self.served.store(self.names.len(), Ordering::Relaxed);
        // A database that the snapshot lacks is gone permanently, and its open connections must see that.
        for stopped in known.into_values() {
            *stopped.state.write() = State::Dropped { at_ms: 0 };
        }
    }
}

/// The sort key of a database in listings. It includes the id, because tombstones can share a name. The comma
/// sorts before every character that a name may contain.
pub fn place(name: &DatabaseName, id: DatabaseId) -> String {
    format!("{name},{id}")
}
