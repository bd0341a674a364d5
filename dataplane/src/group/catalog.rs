//! What the group's log says of its databases. Only the state machine changes it; everybody reads it.

use super::objects::Objects;
use crate::entry::{self, Limits, PageChange, Policy, TokenKeys};
use crate::overlay::Snapshot;
use crate::owner::{Cause, Incarnation, Owner};
use crate::secret::Secret;
use arc_swap::{ArcSwap, ArcSwapOption};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::ops::Bound;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use tokio::sync::{Notify, watch};
use uuid::Uuid;

/// Whether a database is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    /// Served.
    Active,
    /// A tombstone; its objects stay until retention is over.
    Dropped {
        /// Wall clock of the leader, milliseconds since 1970.
        at_ms: u64,
    },
    /// A tombstone whose objects are gone.
    Purged {
        /// When it was dropped.
        dropped_at_ms: u64,
        /// When its objects went.
        at_ms: u64,
    },
}

/// One database of the group.
#[derive(Debug)]
pub(crate) struct Database {
    pub(crate) id: DatabaseId,
    pub(crate) name: DatabaseName,
    /// Position in the name chain, needed to release the name.
    pub(crate) name_position: u64,
    pub(crate) epoch: Epoch,
    pub(crate) created_at_ms: u64,
    pub(crate) state: RwLock<State>,
    pub(crate) limits: ArcSwap<Limits>,
    /// None: the group's keys sign its tokens.
    pub(crate) token_keys: ArcSwapOption<TokenKeys>,
    /// None: the defaults, as nearly all have them.
    pub(super) policy: ArcSwapOption<Policy>,
    /// The newest applied version. INVARIANT: only applied commits get here, so whoever reads it reads
    /// nothing that may still vanish.
    pub(crate) published: ArcSwap<Snapshot>,
    /// What it has in the object store is damaged or gone: nothing can be added to that. As the leader found it.
    pub(crate) is_stuck: AtomicBool,
    /// The most that its base had since it last shrank by half.
    pub(crate) most_pages: AtomicU32,
    /// The index behind the newest entry that says what the object store has of it; 0 where a snapshot has that entry.
    pub(crate) stored_below: AtomicU64,
    /// Parts of a transaction that has no commit yet.
    pub(super) parts: Mutex<Parts>,
    /// Held by who writes into its base, from before the look whether it is served.
    ///
    /// INVARIANT: a purge waits for that: nobody would delete what is written after it. Tested by `a_purge_waits_for_a_materialization`.
    pub(crate) writing_base: tokio::sync::Mutex<()>,
    /// With which versions epochs after the first one here began.
    pub(super) origins: Vec<Origin>,
}

/// The beginning of an epoch that followed another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The epoch.
    pub(crate) epoch: Epoch,
    /// Of the versions of epochs before it only those up to this one count.
    pub(crate) start_version: Version,
}

/// Parts of the transaction that is on its way: of one writer's term there is at most one.
#[derive(Debug, Default)]
pub(super) struct Parts {
    transaction: u64,
    arrived: Vec<entry::Pages>,
    /// Over the parts so far: as each comes, because all of them at the commit would hold up the group's other entries.
    hash: PartsHash,
}

impl Parts {
    /// Takes the part if it is the next one of its transaction. A first one without pages says that the transaction failed.
    ///
    /// INVARIANT: that drops the parts of no other transaction: it may arrive late (`deferred.rs`), when the next one is on its
    /// way. Tested by `an_end_that_arrives_late_costs_the_next_transaction_no_parts`.
    pub(super) fn add(&mut self, part: entry::Pages) -> bool {
        if part.part == 0 && part.pages.is_empty() {
            if part.transaction == self.transaction {
                *self = Parts::default();
            }
            return true;
        }
        // A first part says that the writer began anew: what an earlier one left will never be committed.
        if part.part == 0 {
            *self = Parts {
                transaction: part.transaction,
                ..Parts::default()
            };
        }
        let is_next = part.transaction == self.transaction && part.part as usize == self.arrived.len();
        if is_next {
            self.hash.add(&part);
            self.arrived.push(part);
        }
        is_next
    }

    /// Those that are here, to be kept.
    pub(super) fn arrived(&self) -> &[entry::Pages] {
        &self.arrived
    }

    /// All parts of a transaction, if there are `count` and they hash to `hash`; none are left.
    pub(super) fn take(&mut self, transaction: u64, count: u32, hash: &[u8]) -> Option<Vec<PageChange>> {
        let parts = std::mem::take(self);
        if count == 0 {
            return Some(Vec::new());
        }
        let is_complete = parts.transaction == transaction
            && parts.arrived.len() == count as usize
            && parts.hash.finish() == hash;
        is_complete.then(|| parts.arrived.into_iter().flat_map(|part| part.pages).collect())
    }
}

/// First 16 bytes of BLAKE3 over the encoded parts, in order.
///
/// The state is 1.9 KiB, and hardly any database has parts: made with the first.
#[derive(Clone, Debug, Default)]
pub(crate) struct PartsHash(Option<Box<blake3::Hasher>>);

impl PartsHash {
    pub(crate) fn of(parts: &[entry::Pages]) -> PartsHash {
        let mut hash = PartsHash::default();
        parts.iter().for_each(|part| hash.add(part));
        hash
    }

    fn add(&mut self, part: &entry::Pages) {
        self.0
            .get_or_insert_default()
            .update(&prost::Message::encode_to_vec(part));
    }

    pub(crate) fn finish(&self) -> [u8; 16] {
        let mut hash = [0; 16];
        let whole = self
            .0
            .as_deref()
            .map_or_else(|| blake3::hash(&[]), blake3::Hasher::finalize);
        hash.copy_from_slice(&whole.as_bytes()[..16]);
        hash
    }
}

impl Database {
    /// What is said of one that [is stuck](Database::is_stuck).
    pub(crate) const STUCK: &str = "what the object store has of this database is damaged or gone, so that nothing can be added to it; the node's log says what";

    pub(super) fn new(create: &entry::Create, id: DatabaseId, name: DatabaseName) -> Database {
        let epoch = Epoch(create.epoch);
        Database {
            id,
            name,
            name_position: create.name_position,
            epoch,
            created_at_ms: create.created_at_ms,
            state: RwLock::new(State::Active),
            limits: ArcSwap::from_pointee(create.limits.unwrap_or_default()),
            token_keys: ArcSwapOption::empty(),
            policy: ArcSwapOption::empty(),
            published: ArcSwap::from_pointee(Snapshot::empty(id, epoch)),
            is_stuck: AtomicBool::new(false),
            most_pages: AtomicU32::new(0),
            stored_below: 0.into(),
            parts: Mutex::default(),
            writing_base: tokio::sync::Mutex::default(),
            origins: Vec::new(),
        }
    }

    /// The database of the views: empty, and in no catalog.
    pub(crate) fn of_views() -> Database {
        let create = entry::Create {
            epoch: 1,
            ..entry::Create::default()
        };
        Database::new(&create, Database::VIEWS, DatabaseName::of_views())
    }

    /// Its id.
    pub(crate) const VIEWS: DatabaseId = DatabaseId::from_bytes([0; 16]);

    /// The end of its chain of owners, which a group in this incarnation adds.
    pub(crate) fn tombstone(&self, group: &GroupName, incarnation: Incarnation, operation: Uuid) -> Owner {
        let snapshot = self.published.load();
        Owner {
            database: self.id,
            epoch: self.epoch.next(),
            group: group.clone(),
            incarnation,
            start_version: snapshot.version,
            checkpoint: snapshot.checkpoint.as_deref().copied(),
            chain: snapshot.chain,
            cause: Cause::Dropped,
            operation,
        }
    }

    /// Becomes what the same database is in a snapshot.
    ///
    /// INVARIANT: one that has not changed keeps its version, by whose notes its cached pages are found. Tested by
    /// `a_database_that_a_snapshot_does_not_change_keeps_its_cached_pages`.
    fn take_over(&self, other: &Database) {
        *self.state.write() = *other.state.read();
        self.limits.store(other.limits.load_full());
        self.token_keys.store(other.token_keys.load_full());
        self.policy.store(other.policy.load_full());
        let state = |of: &Snapshot| (of.epoch, of.version, of.chain, of.checkpoint.clone());
        let arrived = other.published.load_full();
        if state(&self.published.load()) != state(&arrived) {
            self.published.store(arrived);
        }
        *self.parts.lock() = std::mem::take(&mut *other.parts.lock());
    }

    /// False if a version of an earlier epoch is not a part of this one's history: it was lost with that epoch's end.
    pub(crate) fn has(&self, epoch: Epoch, version: Version) -> bool {
        let mut later = self.origins.iter().filter(|origin| origin.epoch > epoch);
        later.all(|origin| version <= origin.start_version)
    }

    /// Pages of a transaction that has no commit yet.
    #[cfg(test)]
    pub(crate) fn pages_in_parts(&self) -> usize {
        self.parts
            .lock()
            .arrived()
            .iter()
            .map(|part| part.pages.len())
            .sum()
    }

    /// Others sign its tokens from now on.
    pub(super) fn set_token_keys(&self, keys: Option<TokenKeys>) {
        let mut keys = keys.filter(|keys| !keys.own.is_empty());
        for key in keys.iter_mut().flat_map(|keys| &mut keys.own) {
            // So that it does not hold the whole snapshot that it came in.
            *key = bytes::Bytes::copy_from_slice(key);
        }
        self.token_keys.store(keys.map(Arc::new));
    }

    /// Its policies.
    pub(crate) fn policy(&self) -> Policy {
        self.policy.load().as_deref().copied().unwrap_or_default()
    }

    /// Other policies hold from now on.
    pub(super) fn set_policy(&self, policy: Option<Policy>) {
        let policy = policy.filter(|policy| *policy != Policy::default());
        self.policy.store(policy.map(Arc::new));
    }

    /// The newest version; none once it is dropped.
    pub(crate) fn newest(&self) -> Option<Arc<Snapshot>> {
        Some(self.published.load_full()).filter(|snapshot| self.has_been(snapshot))
    }

    /// False of the empty snapshot that a drop publishes.
    ///
    /// INVARIANT: nobody is answered from that one: it would say that the database had no tables. The state changes before it is
    /// published. Tested by `what_a_drop_overtakes_does_not_see_an_empty_database`.
    pub(crate) fn has_been(&self, snapshot: &Snapshot) -> bool {
        snapshot.version > Version(0) || self.is_active()
    }

    /// True while it is served.
    pub(crate) fn is_active(&self) -> bool {
        *self.state.read() == State::Active
    }

    /// When its objects went, if they have.
    pub(crate) fn purged_at_ms(&self) -> Option<u64> {
        match *self.state.read() {
            State::Purged { at_ms, .. } => Some(at_ms),
            State::Active | State::Dropped { .. } => None,
        }
    }
}

/// All databases of the group, tombstones included.
#[derive(Debug, Default)]
pub(crate) struct Catalog {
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
    pub(crate) stuck_bytes: AtomicU64,
    /// The last local snapshot that was tried had no room on the disk.
    pub(crate) snapshot_lacks_room: AtomicBool,
    /// Notes of pages that are in the base, of all databases.
    notes: AtomicU64,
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
    pub(crate) objects: Objects,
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
    pub(crate) fn secret(&self) -> &Secret {
        &self.secret
    }

    /// What may be proposed: entries of formats up to this level.
    pub(crate) fn format_level(&self) -> u32 {
        self.format_level.load(Ordering::Relaxed)
    }

    /// Whether the group is over.
    pub(crate) fn has_ended(&self) -> bool {
        self.has_ended.load(Ordering::Relaxed)
    }

    /// True if the node was a member once, and is none any more.
    pub(super) fn has_left(&self, node: u64) -> bool {
        self.departed.read().contains(&node)
    }

    /// A database or a tombstone by id.
    pub(crate) fn get(&self, id: DatabaseId) -> Option<Arc<Database>> {
        self.databases.read().get(&id).cloned()
    }

    /// A served database by name.
    pub(crate) fn find(&self, name: &str) -> Option<Arc<Database>> {
        let id = *self.names.read().get(name)?;
        self.get(id)
    }

    /// How many are served.
    pub(crate) fn served(&self) -> usize {
        self.names.read().len()
    }

    /// With its tombstones it has so many that going through them takes milliseconds.
    pub(super) fn is_large(&self) -> bool {
        self.databases.read().len() > 20_000
    }

    /// All databases and tombstones.
    pub(crate) fn all(&self) -> Vec<Arc<Database>> {
        self.listed.read().values().cloned().collect()
    }

    /// The first `most` whose [`place`] is after this one, in that order.
    pub(crate) fn after(&self, place: &str, with_dropped: bool, most: usize) -> Vec<Arc<Database>> {
        let listed = self.listed.read();
        let after = listed.range::<str, _>((Bound::Excluded(place), Bound::Unbounded));
        let shown = after.filter(|(_, database)| with_dropped || database.is_active());
        shown
            .take(most)
            .map(|(_, database)| Arc::clone(database))
            .collect()
    }

    /// The one that has this name, and those that had it.
    pub(crate) fn named(&self, name: &str) -> Vec<Arc<Database>> {
        let listed = self.listed.read();
        let from = listed.range(format!("{name},")..).map(|(_, database)| database);
        from.take_while(|database| database.name.as_str() == name)
            .cloned()
            .collect()
    }

    /// Databases with changes that are not in the base.
    pub(crate) fn dirty(&self) -> Vec<Arc<Database>> {
        let ids: Vec<DatabaseId> = self.dirty.lock().iter().copied().collect();
        ids.into_iter().filter_map(|id| self.get(id)).collect()
    }

    /// Bytes of all overlays.
    pub(crate) fn overlay_bytes(&self) -> u64 {
        self.overlay_bytes.load(Ordering::Relaxed)
    }

    /// Those of them that are to hold up their own database only. The larger of two sums, which may have the same bytes.
    pub(super) fn excused_bytes(&self) -> u64 {
        self.stuck_bytes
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
            (&self.notes, snapshot.notes()),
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
        let before = database.published.swap(Arc::new(next));
        for (sum, part) in self.sums(&before) {
            sum.fetch_sub(part, Ordering::Relaxed);
        }
    }

    /// Notes of pages that are in the base, of all databases.
    pub(crate) fn notes(&self) -> u64 {
        self.notes.load(Ordering::Relaxed)
    }

    /// Lets go of the notes of the databases that have the most, until at most `most` are left. No member
    /// can tell from another's answers whether it did.
    pub(super) fn shed_notes(&self, most: u64) {
        let mut databases = self.all();
        databases.sort_by_cached_key(|database| database.published.load().notes());
        while self.notes() > most
            && let Some(database) = databases.pop()
        {
            self.publish(&database, database.published.load().without_notes());
        }
    }

    /// Drops the parts of transactions that have no commit yet.
    pub(super) fn drop_parts(&self) {
        for database in self.databases.read().values() {
            *database.parts.lock() = Parts::default();
        }
    }

    /// Asks the materializer for a database at once, because writes wait for it.
    pub(crate) fn ask_for_materialization(&self, id: DatabaseId) {
        self.urgent.lock().insert(id);
        self.ask_for_room();
    }

    /// Asks it for whichever make the most room.
    pub(crate) fn ask_for_room(&self) {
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
        for sum in [&self.overlay_bytes, &self.excess_bytes, &self.notes] {
            sum.store(0, Ordering::Relaxed);
        }
        for arrived in arrived {
            let database = match known.remove(&arrived.id) {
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
            if database.is_active() && snapshot.changed_since.is_some() {
                self.mark(database.id, true);
            }
            insert(&mut databases, &mut names, &mut listed, database);
        }
        // What the snapshot does not know is gone for good: whoever has it open must see that.
        for gone in known.into_values() {
            *gone.state.write() = State::Dropped { at_ms: 0 };
        }
    }
}

/// Where a database is in a list. Its name alone does not say: those that were dropped have it too. The comma sorts before all that names
/// are made of.
pub(crate) fn place(name: &DatabaseName, id: DatabaseId) -> String {
    format!("{name},{id}")
}

fn insert(
    databases: &mut HashMap<DatabaseId, Arc<Database>>,
    names: &mut HashMap<DatabaseName, DatabaseId>,
    listed: &mut BTreeMap<String, Arc<Database>>,
    database: Arc<Database>,
) -> bool {
    let is_active = database.is_active();
    if databases.contains_key(&database.id) || (is_active && names.contains_key(&database.name)) {
        return false;
    }
    if is_active {
        names.insert(database.name.clone(), database.id);
    }
    listed.insert(place(&database.name, database.id), Arc::clone(&database));
    databases.insert(database.id, database);
    true
}
