//! A [`Database`] is one entry of the catalog: its replicated settings and its newest version. Its
//! connections and its commit queue are in `orion_engine::database`.

use super::moves::Destination;
use super::parts::Parts;
use super::{Meter, WriteRegions};
use arc_swap::{ArcSwap, ArcSwapOption};
use orion_api::admin::Controls;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use orion_core::entry::{self, LastState, Limits, Policy, TokenKeys, Usage};
use orion_core::secret::Secret;
use orion_core::thread_safe::{apply, thread_safe};
use orion_storage::overlay::Snapshot;
use parking_lot::{Mutex, RwLock};
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

/// Whether a database is served.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// Served.
    Active,
    /// A move has stopped its writes. The group still owns it, and serves reads.
    Fenced,
    /// A move has offered it to another group. The owner chain decides which of the two serves it next.
    Released,
    /// Another group owns it; [`Database::destination`] says which.
    Moved {
        /// Wall clock of the leader, milliseconds since 1970.
        at_ms: u64,
    },
    /// A copy of a database that a group in another root owns. See `followed.rs`.
    Standby {
        /// Whether a move has fenced it there.
        is_leaving: bool,
    },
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
#[apply(thread_safe!)]
pub struct Database {
    /// The permanent id. A later database of the same name has another.
    pub id: DatabaseId,
    /// The name that clients use.
    pub name: DatabaseName,
    /// Position in the name chain, needed to release the name.
    pub name_position: u64,
    /// The epoch in which this group owns it.
    pub epoch: Epoch,
    /// The number of its base, until it has a checkpoint. See [`Database::base_epoch`].
    pub(super) first_base: Epoch,
    /// The secret of the group that created it, if it has ever been offered or undropped. Else this group's
    /// applies.
    pub secret: Option<Secret>,
    /// Present if it was undropped.
    pub earlier_lives: Option<Box<entry::EarlierLives>>,
    /// Where it went, once it has [moved](State::Moved).
    pub destination: ArcSwapOption<Destination>,
    /// The creation time, in Unix milliseconds.
    pub created_at_ms: u64,
    /// Whether the database is served, moving or dropped.
    pub state: RwLock<State>,
    /// What it had at its drop. Below level 6, a member knows that only until it loads a snapshot.
    pub(super) last: ArcSwapOption<LastState>,
    /// The limits that are set for the database.
    pub limits: ArcSwap<Limits>,
    /// The keys that verify its tokens. `None` means the group's keys.
    pub token_keys: ArcSwapOption<TokenKeys>,
    /// `None` means the default policy, which nearly all databases have.
    pub(super) policy: ArcSwapOption<Policy>,
    /// Its labels, quotas, block and protection. `None` means that it has none.
    pub controls: ArcSwapOption<Controls>,
    /// What the log has recorded of its usage.
    pub usage: ArcSwapOption<Usage>,
    pub(super) meter: OnceLock<Arc<Meter>>,
    /// The state of its embedded replicas.
    pub(super) replicas: Mutex<super::Replicas>,
    /// The newest applied version. INVARIANT: only applied commits are published, so a reader never sees data
    /// that may still be lost.
    pub published: ArcSwap<Snapshot>,
    /// Wakes its waiters after a version is published, and when the database is dropped or released.
    pub changed: tokio::sync::Notify,
    /// Whether the leader found the base damaged or missing. Nothing can be materialized on top of such a
    /// base.
    pub is_corrupt: AtomicBool,
    /// The regions that its writes come from. Only the leader counts them.
    pub write_regions: WriteRegions,
    /// The highest page count of the base since it last shrank by half.
    pub(crate) most_pages: AtomicU32,
    /// The index after the newest entry that records a checkpoint or the drop of this database. 0 if a
    /// snapshot covers that entry.
    pub stored_below: AtomicU64,
    /// The index and the durability of its newest commit. See [`Database::newest_commit`].
    pub(super) last_commit: AtomicU64,
    /// On the leader: the version after the newest one that the group's standby in another root has
    /// confirmed.
    pub(super) standby_below: AtomicU64,
    /// On the leader: whether that standby follows its commits, and is not copying it.
    pub(super) is_followed: AtomicBool,
    /// The chunks of an uncommitted transaction.
    pub(super) parts: Mutex<Parts>,
    /// Held while writing to the base. A writer takes it before it checks that the database is served.
    ///
    /// INVARIANT: a purge waits for this lock, because objects written after the purge would never be
    /// deleted. Tested by `a_purge_waits_for_a_materialization`.
    pub writing_base: tokio::sync::Mutex<()>,
    /// The start versions of the epochs after the first.
    pub(super) origins: Vec<Origin>,
    /// Present in an adopted database until its owner record is known to exist.
    pub(super) unclaimed: ArcSwapOption<entry::Unclaimed>,
    /// When a packed database left a base that may still exist, in Unix milliseconds. Otherwise 0.
    pub left_base_at_ms: AtomicU64,
    /// When this node last closed it after a client had used it, in Unix milliseconds.
    pub client_left_at_ms: AtomicU64,
    /// Only maintenance has used it on this node lately, so its pages do not stay in the page cache.
    pub is_out_of_use: AtomicBool,
}

/// The beginning of an epoch that followed another one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    /// The epoch.
    pub(crate) epoch: Epoch,
    /// Versions of earlier epochs belong to this epoch's history only up to this one.
    pub(crate) start_version: Version,
}

impl Database {
    /// The message for a [corrupt](Database::is_corrupt) database.
    pub const CORRUPT: &str = "this database's data in the object store is damaged or gone, so new changes cannot be stored there; see the node's log for details";

    /// The message for an [unmergeable](super::Catalog::unmergeable) database.
    pub const UNMERGEABLE: &str = "this database's tables in the object store cannot be merged; if one is damaged, writes will eventually be refused; see the node's log for details";

    pub(super) fn new(create: &entry::Create, id: DatabaseId, name: DatabaseName) -> Database {
        let epoch = Epoch(create.epoch);
        Database {
            id,
            name,
            name_position: create.name_position,
            epoch,
            first_base: epoch,
            secret: Some(&create.secret)
                .filter(|stored| !stored.is_empty())
                .and_then(|stored| Secret::from_stored(stored)),
            earlier_lives: create.earlier_lives.clone(),
            destination: ArcSwapOption::empty(),
            created_at_ms: create.created_at_ms,
            state: RwLock::new(State::Active),
            last: ArcSwapOption::empty(),
            limits: ArcSwap::from_pointee(create.limits.unwrap_or_default()),
            token_keys: ArcSwapOption::new(detached(create.token_keys.as_deref().cloned())),
            policy: ArcSwapOption::empty(),
            controls: ArcSwapOption::from_pointee(create.controls.as_ref().map(|it| it.read())),
            usage: ArcSwapOption::from_pointee(create.usage.as_deref().cloned()),
            meter: OnceLock::new(),
            replicas: Mutex::default(),
            published: ArcSwap::from_pointee(Snapshot::empty(id, epoch)),
            changed: tokio::sync::Notify::new(),
            is_corrupt: AtomicBool::new(false),
            write_regions: WriteRegions::default(),
            most_pages: AtomicU32::new(0),
            stored_below: 0.into(),
            last_commit: 0.into(),
            is_followed: AtomicBool::new(false),
            standby_below: 0.into(),
            parts: Mutex::default(),
            writing_base: tokio::sync::Mutex::default(),
            origins: Vec::new(),
            unclaimed: ArcSwapOption::empty(),
            left_base_at_ms: 0.into(),
            client_left_at_ms: 0.into(),
            is_out_of_use: false.into(),
        }
    }

    /// The entry that [`Database::new`] turns into this database, with these limits and no token keys.
    pub(super) fn create_entry(&self, limits: Limits) -> entry::Create {
        entry::Create {
            database: bytes::Bytes::copy_from_slice(self.id.as_bytes()),
            name: self.name.to_string(),
            epoch: self.epoch.0,
            created_at_ms: self.created_at_ms,
            limits: Some(limits),
            name_position: self.name_position,
            token_keys: None,
            controls: self.controls.load().as_deref().and_then(entry::Controls::of),
            usage: self.usage.load().as_deref().cloned().map(Box::new),
            earlier_lives: self.earlier_lives.clone(),
            secret: bytes::Bytes::new(),
        }
    }

    /// The database that the views are queried through. It is empty and belongs to no catalog.
    pub fn of_views() -> Database {
        let create = entry::Create {
            epoch: 1,
            ..entry::Create::default()
        };
        Database::new(&create, Database::VIEWS, DatabaseName::of_views())
    }

    /// An entry that shows an earlier version of this database under another id. It belongs to no catalog.
    pub fn view(&self, id: DatabaseId, snapshot: Arc<Snapshot>) -> Database {
        Database {
            secret: self.secret.clone(),
            published: snapshot.into(),
            ..Database::new(&self.create_entry(**self.limits.load()), id, self.name.clone())
        }
    }

    /// The id of [that database](Database::of_views).
    pub const VIEWS: DatabaseId = DatabaseId::from_bytes([0; 16]);

    /// The number in the path of its base. A move within one root keeps the base. A recovery, a rebuild, a
    /// large commit and a move between roots create a new one. For a packed database it is the pack's number.
    pub fn base_epoch(&self) -> Epoch {
        self.base_of(&self.published.load())
    }

    pub(super) fn base_of(&self, snapshot: &Snapshot) -> Epoch {
        snapshot
            .checkpoint
            .as_ref()
            .map_or(self.first_base, |at| at.epoch)
    }

    /// The state of its embedded replicas.
    pub fn replicas(&self) -> super::Replicas {
        self.replicas.lock().clone()
    }

    /// The chunks of the uncommitted transaction, if there is one.
    pub(crate) fn chunks(&self) -> Vec<entry::Pages> {
        self.parts.lock().arrived().to_vec()
    }

    /// Adopts the state that the same database has in a snapshot.
    ///
    /// INVARIANT: an unchanged database keeps its published version, whose page version index locates its
    /// cached pages. Tested by `a_database_that_a_snapshot_does_not_change_keeps_its_cached_pages`.
    pub(super) fn take_over(&self, other: &Database) {
        self.destination.store(other.destination.load_full());
        self.last.store(other.last.load_full());
        self.unclaimed.store(other.unclaimed.load_full());
        let left_base_at_ms = other.left_base_at_ms.load(Ordering::Relaxed);
        self.left_base_at_ms.store(left_base_at_ms, Ordering::Relaxed);
        *self.state.write() = *other.state.read();
        self.limits.store(other.limits.load_full());
        self.token_keys.store(other.token_keys.load_full());
        self.policy.store(other.policy.load_full());
        self.controls.store(other.controls.load_full());
        self.usage.store(other.usage.load_full());
        *self.replicas.lock() = other.replicas();
        let last_commit = other.last_commit.load(Ordering::Relaxed);
        self.last_commit.store(last_commit, Ordering::Release);
        let state = |of: &Snapshot| (of.epoch, of.version, of.chain, of.checkpoint.clone());
        let arrived = other.published.load_full();
        if state(&self.published.load()) != state(&arrived) {
            self.published.store(arrived);
        }
        *self.parts.lock() = std::mem::take(&mut *other.parts.lock());
        self.changed.notify_waiters();
    }

    /// Whether a version of an earlier epoch is part of this database's history. It is not if it was lost
    /// when that epoch ended.
    pub fn has(&self, epoch: Epoch, version: Version) -> bool {
        self.kept_of(epoch).is_none_or(|kept| version <= kept)
    }

    /// The last version of an earlier epoch that is part of this database's history. `None` if all are.
    pub fn kept_of(&self, epoch: Epoch) -> Option<Version> {
        let later = self.origins.iter().filter(|origin| origin.epoch > epoch);
        later.map(|origin| origin.start_version).min()
    }

    /// Pages of a transaction that has no commit yet.
    #[cfg(any(test, feature = "testing"))]
    pub fn pages_in_parts(&self) -> usize {
        self.parts
            .lock()
            .arrived()
            .iter()
            .map(|part| part.pages.len())
            .sum()
    }

    /// Replaces the keys for the database's tokens.
    pub(super) fn set_token_keys(&self, keys: Option<TokenKeys>) {
        self.token_keys.store(detached(keys));
    }

    /// Its policies.
    pub fn policy(&self) -> Policy {
        self.policy.load().as_deref().copied().unwrap_or_default()
    }

    /// Replaces the database's policy.
    pub(super) fn set_policy(&self, policy: Option<Policy>) {
        let policy = policy.filter(|policy| *policy != Policy::default());
        self.policy.store(policy.map(Arc::new));
    }

    /// The newest version; none once it is dropped.
    pub fn newest(&self) -> Option<Arc<Snapshot>> {
        Some(self.published.load_full()).filter(|snapshot| self.has_been(snapshot))
    }

    /// Returns false for the empty snapshot that a drop publishes.
    ///
    /// INVARIANT: no request is served from that snapshot, because it would report a database without tables.
    /// The state changes before the snapshot is published. Tested by
    /// `a_request_that_races_a_drop_does_not_see_an_empty_database`.
    pub fn has_been(&self, snapshot: &Snapshot) -> bool {
        snapshot.version > Version(0) || !self.is_dropped()
    }

    /// Orders the catalog entries of one name: by database, and then by epoch.
    pub(crate) fn recency(&self) -> (u64, Epoch) {
        (self.created_at_ms, self.epoch)
    }

    /// Its state.
    pub fn state(&self) -> State {
        *self.state.read()
    }

    /// Whether it takes writes.
    pub fn is_active(&self) -> bool {
        self.state() == State::Active
    }

    /// Whether this group owns it, and so may write to its base.
    pub fn is_owned(&self) -> bool {
        matches!(self.state(), State::Active | State::Fenced)
    }

    /// Whether it is the copy of a database in another root.
    pub fn is_standby(&self) -> bool {
        matches!(self.state(), State::Standby { .. })
    }

    /// Whether this group materializes it.
    pub fn is_maintained(&self) -> bool {
        matches!(
            self.state(),
            State::Active | State::Fenced | State::Standby { .. }
        )
    }

    /// Whether its name leads to this group: until it is dropped, or its move has completed.
    pub fn holds_name(&self) -> bool {
        matches!(self.state(), State::Active | State::Fenced | State::Released)
    }

    /// Whether a move has fenced it or has gone further.
    pub fn is_leaving(&self) -> bool {
        matches!(
            self.state(),
            State::Fenced | State::Released | State::Moved { .. }
        )
    }

    /// Whether a move has released it, so that another group may have newer versions.
    pub fn has_left(&self) -> bool {
        matches!(self.state(), State::Released | State::Moved { .. })
    }

    /// Whether it is a tombstone. A database that has moved away is not.
    pub fn is_dropped(&self) -> bool {
        matches!(self.state(), State::Dropped { .. } | State::Purged { .. })
    }

    /// When the database's objects were deleted, if they have been.
    pub fn purged_at_ms(&self) -> Option<u64> {
        match *self.state.read() {
            State::Purged { at_ms, .. } => Some(at_ms),
            _ => None,
        }
    }
}

/// Copies the keys, so that they do not keep the buffer of a whole snapshot alive.
fn detached(keys: Option<TokenKeys>) -> Option<Arc<TokenKeys>> {
    let mut keys = keys.filter(|keys| !keys.is_empty())?;
    for key in &mut keys.own {
        *key = bytes::Bytes::copy_from_slice(key);
    }
    Some(Arc::new(keys))
}
