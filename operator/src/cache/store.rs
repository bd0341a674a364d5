//! The cache for one kind. A [`Store`] merges watch events with the responses to this process's own writes.
//!
//! INVARIANT: a reconcile sees all earlier writes of this process. The response to a write goes into the
//! store, and an older version from the watch does not replace it. A member number that was recorded in a
//! status is therefore never read back as free. Tested by `an_own_write_is_not_undone_by_an_older_event`.
//!
//! LIMIT: an object that is created during a list can be missing between the end of the list and the first
//! watch events. If the response to a write arrives after the object's deletion and a complete later list,
//! the object reappears until the next list.

use crate::names::{DATABASE, FLEET, GROUP, owner_id};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::runtime::watcher::Event;
use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

/// Name of an object in its namespace; the namespace is empty for objects of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct ObjectKey {
    /// Namespace.
    pub namespace: String,
    /// Name.
    pub name: String,
}

impl ObjectKey {
    /// From both.
    pub fn new(namespace: &str, name: &str) -> ObjectKey {
        ObjectKey {
            namespace: namespace.to_owned(),
            name: name.to_owned(),
        }
    }

    /// Of an object.
    pub fn of(metadata: &ObjectMeta) -> ObjectKey {
        ObjectKey::new(
            metadata.namespace.as_deref().unwrap_or_default(),
            metadata.name.as_deref().unwrap_or_default(),
        )
    }
}

impl std::fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}/{}", self.namespace, self.name)
    }
}

/// Hash of what an object is to be.
pub type Content = [u8; 16];

/// An object, or what is kept of it.
#[derive(Debug)]
pub struct Entry<T> {
    /// Identity.
    pub uid: String,
    /// The server's version of it.
    pub version: u64,
    /// Identity of its controller.
    pub owner: Option<String>,
    /// The group that it belongs to, by its label.
    pub group: Option<String>,
    /// The Database object that it belongs to, by its label.
    pub database: Option<String>,
    /// Whether it is being deleted.
    pub is_terminating: bool,
    /// What is kept.
    pub value: Arc<T>,
    /// The hash of the content that this version was verified to have.
    holds: Mutex<Option<Content>>,
    /// How many entries its store had taken before.
    number: u64,
}

impl<T> Entry<T> {
    /// Of an object's metadata.
    pub fn new(metadata: &ObjectMeta, value: T) -> Entry<T> {
        let label = |name: &str| metadata.labels.as_ref()?.get(name).cloned();
        Entry {
            uid: metadata.uid.clone().unwrap_or_default(),
            version: version(metadata),
            owner: owner_of(metadata),
            group: label(GROUP),
            database: label(DATABASE),
            is_terminating: metadata.deletion_timestamp.is_some(),
            value: Arc::new(value),
            holds: Mutex::new(None),
            number: 0,
        }
    }

    /// Whether this version is known to have that content.
    pub fn holds(&self, content: &Content) -> bool {
        *self.holds.lock().unwrap_or_else(PoisonError::into_inner) == Some(*content)
    }

    fn is_replaced_by(&self, other: &Entry<T>) -> bool {
        self.version < other.version || self.version == 0
    }
}

/// The owner of an object, as [`owner_id`] names it.
pub fn owner_of(metadata: &ObjectMeta) -> Option<String> {
    let mut owners = metadata.owner_references.iter().flatten();
    let controller = owners.find(|owner| owner.controller == Some(true));
    let fleet = metadata.labels.as_ref().and_then(|labels| labels.get(FLEET));
    owner_id(
        controller.map(|owner| owner.uid.as_str()),
        fleet.map(String::as_str),
    )
}

/// The server's version as a number. It grows with each write of the whole cluster.
pub fn version(metadata: &ObjectMeta) -> u64 {
    let version = metadata.resource_version.as_deref();
    version.and_then(|version| version.parse().ok()).unwrap_or(0)
}

/// All objects of a kind.
#[derive(Debug)]
pub struct Store<T> {
    entries: RwLock<Entries<T>>,
}

#[derive(Debug)]
struct Entries<T> {
    by_name: HashMap<ObjectKey, Arc<Entry<T>>>,
    /// Names by the uid of their controller. Each reconcile of one of thousands of Databases needs its own
    /// objects.
    by_owner: HashMap<String, Vec<ObjectKey>>,
    /// How many were inserted.
    taken: u64,
    /// The version up to which the watch of a namespace has told all changes; that of all namespaces has no
    /// name.
    watched: HashMap<String, u64>,
}

impl<T> Entries<T> {
    fn insert(&mut self, key: ObjectKey, mut entry: Entry<T>) {
        self.remove(&key);
        if let Some(owner) = entry.owner.clone() {
            self.by_owner.entry(owner).or_default().push(key.clone());
        }
        entry.number = self.taken;
        self.taken += 1;
        self.by_name.insert(key, Arc::new(entry));
    }

    fn insert_if_newer(&mut self, key: ObjectKey, entry: Entry<T>) {
        if self
            .by_name
            .get(&key)
            .is_none_or(|there| there.is_replaced_by(&entry))
        {
            self.insert(key, entry);
        }
    }

    fn remove(&mut self, key: &ObjectKey) -> Option<Arc<Entry<T>>> {
        let entry = self.by_name.remove(key)?;
        if let Some(owner) = &entry.owner
            && let Some(owned) = self.by_owner.get_mut(owner)
        {
            owned.retain(|other| other != key);
            if owned.is_empty() {
                self.by_owner.remove(owner);
            }
        }
        Some(entry)
    }

    /// Another one of its name stays.
    fn remove_this(&mut self, key: &ObjectKey, uid: &str) {
        if self.by_name.get(key).is_some_and(|there| there.uid == uid) {
            self.remove(key);
        }
    }
}

impl<T> Default for Store<T> {
    fn default() -> Store<T> {
        let entries = Entries {
            by_name: HashMap::new(),
            by_owner: HashMap::new(),
            taken: 0,
            watched: HashMap::new(),
        };
        Store {
            entries: RwLock::new(entries),
        }
    }
}

impl<T> Store<T> {
    fn read(&self) -> RwLockReadGuard<'_, Entries<T>> {
        self.entries.read().unwrap_or_else(PoisonError::into_inner)
    }

    fn write(&self) -> RwLockWriteGuard<'_, Entries<T>> {
        self.entries.write().unwrap_or_else(PoisonError::into_inner)
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.read().by_name.len()
    }

    /// One of them.
    pub fn entry(&self, key: &ObjectKey) -> Option<Arc<Entry<T>>> {
        self.read().by_name.get(key).cloned()
    }

    /// What is kept of one of them.
    pub fn get(&self, key: &ObjectKey) -> Option<Arc<T>> {
        self.read().by_name.get(key).map(|entry| Arc::clone(&entry.value))
    }

    /// All that are wanted, in no order.
    pub fn all(&self, mut is_wanted: impl FnMut(&ObjectKey, &T) -> bool) -> Vec<(ObjectKey, Arc<T>)> {
        let entries = self.read();
        let wanted = entries
            .by_name
            .iter()
            .filter(|(key, entry)| is_wanted(key, &entry.value));
        wanted
            .map(|(key, entry)| (key.clone(), Arc::clone(&entry.value)))
            .collect()
    }

    /// Names of all that are wanted, in no order.
    pub fn names(&self, is_wanted: impl Fn(&ObjectKey, &Entry<T>) -> bool) -> Vec<ObjectKey> {
        let entries = self.read();
        let wanted = entries
            .by_name
            .iter()
            .filter(|(key, entry)| is_wanted(key, entry));
        wanted.map(|(key, _)| key.clone()).collect()
    }

    /// Those whose controller has this identity, in no order.
    pub fn owned_by(&self, owner: &str) -> Vec<(ObjectKey, Arc<Entry<T>>)> {
        let entries = self.read();
        let owned = entries.by_owner.get(owner).into_iter().flatten();
        let with_entry = |key: &ObjectKey| Some((key.clone(), Arc::clone(entries.by_name.get(key)?)));
        owned.filter_map(with_entry).collect()
    }

    /// Calls `visit` for each object.
    pub fn for_each(&self, mut visit: impl FnMut(&ObjectKey, &T)) {
        for (key, entry) in &self.read().by_name {
            visit(key, &entry.value);
        }
    }

    /// Stores the response to a write.
    ///
    /// INVARIANT: the response is ignored if the watch is already past it. The object may have been deleted
    /// since, and no event would report that again. Tested by `a_late_answer_brings_no_deleted_object_back`.
    pub fn put(&self, key: ObjectKey, entry: Entry<T>) {
        let mut entries = self.write();
        let watched = entries.watched.get(&key.namespace).or(entries.watched.get(""));
        if watched.is_none_or(|watched| entry.version > *watched) {
            entries.insert_if_newer(key, entry);
        }
    }

    /// An object that is gone. Another one of its name stays.
    pub fn gone(&self, key: &ObjectKey, uid: &str) {
        self.write().remove_this(key, uid);
    }

    /// Notes that this version of an object holds that content.
    pub fn verified(&self, key: &ObjectKey, version: u64, content: Content) {
        if let Some(entry) = self
            .read()
            .by_name
            .get(key)
            .filter(|entry| entry.version == version)
        {
            *entry.holds.lock().unwrap_or_else(PoisonError::into_inner) = Some(content);
        }
    }
}

/// What a watch of one namespace, or of all, has listed so far: what is not among it at its end is gone.
#[derive(Debug, Default)]
pub struct Listing {
    seen: HashSet<ObjectKey>,
    /// The highest version among them.
    newest: u64,
    /// How many entries the store had taken when the list began.
    began: u64,
}

impl Listing {
    /// Takes an event of a watch of `namespace` (None: all). Returns what `concerns` says of each object that
    /// came, changed or went.
    pub fn apply<T, C>(
        &mut self,
        store: &Store<T>,
        namespace: Option<&str>,
        event: Event<(ObjectKey, Entry<T>)>,
        concerns: impl Fn(&ObjectKey, &Entry<T>) -> Option<C>,
    ) -> Vec<C> {
        let (entries, watch) = (&mut *store.write(), namespace.unwrap_or_default().to_owned());
        let mut concerned = Vec::new();
        match event {
            Event::Init => {
                *self = Listing {
                    began: entries.taken,
                    ..Listing::default()
                };
                entries.watched.remove(&watch);
            }
            Event::InitApply((key, entry)) => {
                concerned.extend(concerns(&key, &entry));
                self.seen.insert(key.clone());
                self.newest = self.newest.max(entry.version);
                // INVARIANT: a list overrides all earlier entries regardless of their versions, because etcd
                // may have been restored from a backup. Tested by
                // `a_list_replaces_the_earlier_state`.
                let is_older =
                    |there: &Arc<Entry<T>>| there.number < self.began && there.version != entry.version;
                if entries.by_name.get(&key).is_some_and(is_older) {
                    entries.remove(&key);
                }
                entries.insert_if_newer(key, entry);
            }
            Event::InitDone => {
                let Listing { seen, newest, .. } = std::mem::take(self);
                let is_ours = |key: &ObjectKey| namespace.is_none_or(|namespace| key.namespace == namespace);
                let gone = entries
                    .by_name
                    .keys()
                    .filter(|key| is_ours(key) && !seen.contains(key));
                for key in Vec::from_iter(gone.cloned()) {
                    concerned.extend(entries.remove(&key).and_then(|entry| concerns(&key, &entry)));
                }
                entries.watched.insert(watch, newest);
            }
            Event::Apply((key, entry)) => {
                concerned.extend(concerns(&key, &entry));
                entries.watched.insert(watch, entry.version);
                entries.insert_if_newer(key, entry);
            }
            Event::Delete((key, entry)) => {
                concerned.extend(concerns(&key, &entry));
                entries.watched.insert(watch, entry.version);
                // Without its label an object is gone for the watch; this process may have given that back
                // since.
                let is_later = |there: &Arc<Entry<T>>| there.version > entry.version;
                if !entries.by_name.get(&key).is_some_and(is_later) {
                    entries.remove_this(&key, &entry.uid);
                }
            }
        }
        concerned
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry(uid: &str, version: u64) -> (ObjectKey, Entry<u64>) {
        let metadata = ObjectMeta {
            name: Some("x".into()),
            namespace: Some("ns".into()),
            uid: Some(uid.into()),
            resource_version: Some(version.to_string()),
            ..ObjectMeta::default()
        };
        (ObjectKey::of(&metadata), Entry::new(&metadata, version))
    }

    /// A store, and its watch.
    #[derive(Default)]
    struct Watched {
        store: Store<u64>,
        listing: Listing,
        namespace: Option<&'static str>,
    }

    impl Watched {
        /// The versions of the objects that it concerns.
        fn hears(&mut self, event: Event<(ObjectKey, Entry<u64>)>) -> Vec<u64> {
            let version = |_: &ObjectKey, entry: &Entry<u64>| Some(entry.version);
            self.listing.apply(&self.store, self.namespace, event, version)
        }

        fn wrote(&self, uid: &str, version: u64) {
            let (key, entry) = entry(uid, version);
            self.store.put(key, entry);
        }

        fn seen(&self) -> Option<u64> {
            self.store.get(&ObjectKey::new("ns", "x")).map(|value| *value)
        }
    }

    #[test]
    fn an_own_write_is_not_undone_by_an_older_event() {
        let mut watched = Watched::default();
        watched.wrote("a", 7);
        // Those of an earlier one of this name too.
        for event in [
            Event::Apply(entry("z", 2)),
            Event::Delete(entry("z", 3)),
            Event::Delete(entry("a", 5)),
            Event::Apply(entry("a", 6)),
        ] {
            watched.hears(event);
            assert_eq!(watched.seen(), Some(7));
        }
        watched.hears(Event::Apply(entry("a", 8)));
        assert_eq!(watched.seen(), Some(8));
        watched.hears(Event::Delete(entry("a", 9)));
        assert_eq!(watched.seen(), None);
    }

    #[test]
    fn a_late_answer_brings_no_deleted_object_back() {
        for (namespace, after) in [(None, None), (Some("ns"), None), (Some("other"), Some(8))] {
            let mut watched = Watched {
                namespace,
                ..Watched::default()
            };
            watched.hears(Event::Delete(entry("a", 9)));
            watched.wrote("a", 8);
            assert_eq!(watched.seen(), after, "{namespace:?}");
            watched.wrote("b", 10);
            assert_eq!(watched.seen(), Some(10));
        }
    }

    #[test]
    fn a_list_replaces_the_earlier_state() {
        let mut watched = Watched::default();
        watched.hears(Event::Apply(entry("a", 90)));
        for event in [Event::Init, Event::InitApply(entry("a", 5)), Event::InitDone] {
            watched.hears(event);
        }
        assert_eq!(watched.seen(), Some(5));
        watched.wrote("a", 6);
        assert_eq!(watched.seen(), Some(6));
        watched.hears(Event::Init);
        watched.wrote("a", 7);
        watched.hears(Event::InitApply(entry("a", 6)));
        assert_eq!(watched.seen(), Some(7), "not of what was written meanwhile");
    }

    #[test]
    fn objects_missing_from_a_new_list_are_removed_in_its_namespace_only() {
        let mut watched = Watched::default();
        watched.wrote("a", 1);
        for (namespace, gone, left) in [("other", vec![], Some(1)), ("ns", vec![1], None)] {
            watched.namespace = Some(namespace);
            watched.hears(Event::Init);
            assert_eq!((watched.hears(Event::InitDone), watched.seen()), (gone, left));
        }
    }

    #[test]
    fn an_object_is_found_by_its_present_owner_only() {
        let mut watched = Watched::default();
        let owned = |owner: &str, version| {
            let (key, mut entry) = entry("a", version);
            entry.owner = Some(owner.to_owned());
            (key, entry)
        };
        let mut after = |event| {
            watched.hears(event);
            ["first", "second"].map(|owner| watched.store.owned_by(owner).len())
        };
        assert_eq!(after(Event::Apply(owned("first", 1))), [1, 0]);
        assert_eq!(after(Event::Apply(owned("first", 2))), [1, 0]);
        assert_eq!(after(Event::Apply(owned("second", 3))), [0, 1]);
        assert_eq!(after(Event::Delete(owned("second", 4))), [0, 0]);
        assert_eq!(after(Event::Apply(owned("first", 5))), [1, 0]);
        assert_eq!(after(Event::InitDone), [0, 0]);
        assert!(watched.store.read().by_owner.is_empty());
    }

    #[test]
    fn a_verification_is_forgotten_with_the_next_version() {
        let store = Store::default();
        let (key, first) = entry("a", 1);
        store.put(key.clone(), first);
        store.verified(&key, 1, [1; 16]);
        assert!(store.entry(&key).is_some_and(|entry| entry.holds(&[1; 16])));
        assert!(!store.entry(&key).is_some_and(|entry| entry.holds(&[2; 16])));
        store.put(key.clone(), entry("a", 2).1);
        assert!(!store.entry(&key).is_some_and(|entry| entry.holds(&[1; 16])));
        store.verified(&key, 1, [1; 16]);
        assert!(
            !store.entry(&key).is_some_and(|entry| entry.holds(&[1; 16])),
            "of an older version"
        );
    }
}
