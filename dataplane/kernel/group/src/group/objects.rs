//! Stores the manifest objects of a group. [`Objects`] treats each as opaque JSON with a name and a version.
//! The server interprets them (`server/manifests`).
//!
//! Objects live in the catalog, so snapshots, the archive and recovery include them, and a new leader needs
//! no hand-over. A table in a special database would need a reserved name and its own access rules.

use bytes::Bytes;
use orion_core::entry::SetObject;
use parking_lot::{Mutex, RwLock};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;

/// Identifies an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ObjectKey {
    /// Its kind, in the plural.
    pub kind: String,
    /// Its name.
    pub name: String,
}

/// An object as it was written last.
#[derive(Clone, Debug, PartialEq)]
pub struct Object {
    /// The kind and name of the object.
    pub key: ObjectKey,
    /// Index of the entry that wrote it.
    pub version: u64,
    /// The object's content.
    pub json: Bytes,
}

/// All objects of a group.
#[derive(Debug, Default)]
pub struct Objects {
    all: RwLock<BTreeMap<ObjectKey, Arc<Object>>>,
    bytes: AtomicU64,
    /// The keys written since the last `take_written`.
    written: Mutex<BTreeSet<ObjectKey>>,
    has_written: Notify,
}

impl Objects {
    /// One of them.
    pub fn get(&self, key: &ObjectKey) -> Option<Arc<Object>> {
        self.all.read().get(key).cloned()
    }

    /// All of them, by kind and name.
    pub fn all(&self) -> Vec<Arc<Object>> {
        self.all.read().values().cloned().collect()
    }

    /// The objects of one kind, by name.
    pub fn of_kind(&self, kind: &str) -> Vec<Arc<Object>> {
        let first = ObjectKey {
            kind: kind.to_owned(),
            name: String::new(),
        };
        let all = self.all.read();
        let of_kind = all.range(first..).take_while(|(key, _)| key.kind == kind);
        of_kind.map(|(_, object)| Arc::clone(object)).collect()
    }

    /// Bytes of all of them.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    /// Returns the keys that were written or deleted since the last call.
    pub fn take_written(&self) -> BTreeSet<ObjectKey> {
        std::mem::take(&mut *self.written.lock())
    }

    /// Waits until an object is written or deleted.
    pub async fn changed(&self) {
        self.has_written.notified().await;
    }

    /// Writes or deletes an object. Returns false if it has changed since the version in `set`.
    ///
    /// INVARIANT: a change replaces only the version that it was based on, so that concurrent changes cannot
    /// silently overwrite each other. Tested by `a_change_replaces_only_the_version_it_was_made_from`.
    pub(super) fn set(&self, set: &SetObject, index: u64) -> bool {
        let key = ObjectKey {
            kind: set.kind.clone(),
            name: set.name.clone(),
        };
        let mut all = self.all.write();
        if all.get(&key).map_or(0, |object| object.version) != set.before {
            return false;
        }
        let before = match set.object.is_empty() {
            true => all.remove(&key),
            false => {
                let object = Object {
                    key: key.clone(),
                    version: index,
                    // Copy the bytes, so that they do not keep the entry's whole buffer alive.
                    json: Bytes::copy_from_slice(&set.object),
                };
                all.insert(key.clone(), Arc::new(object))
            }
        };
        let freed = before.map_or(0, |object| object.json.len());
        self.bytes.fetch_add(set.object.len() as u64, Ordering::Relaxed);
        self.bytes.fetch_sub(freed as u64, Ordering::Relaxed);
        drop(all);
        self.written.lock().insert(key);
        self.has_written.notify_one();
        true
    }

    /// Replaces all objects with those of a snapshot.
    pub(super) fn replace(&self, arrived: Vec<Arc<Object>>) {
        let bytes = arrived.iter().map(|object| object.json.len() as u64).sum();
        self.bytes.store(bytes, Ordering::Relaxed);
        let arrived = arrived
            .into_iter()
            .map(|object| (object.key.clone(), object))
            .collect();
        let before = std::mem::replace(&mut *self.all.write(), arrived);
        self.written.lock().extend(before.into_keys());
        self.has_written.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(before: u64, json: &'static str) -> SetObject {
        SetObject {
            kind: "databases".into(),
            name: "app".into(),
            before,
            object: Bytes::from_static(json.as_bytes()),
        }
    }

    #[test]
    fn a_change_replaces_only_the_version_it_was_made_from() {
        let objects = Objects::default();
        let key = ObjectKey {
            kind: "databases".into(),
            name: "app".into(),
        };
        assert!(!objects.set(&set(3, "{}"), 4), "there is none");
        assert!(objects.set(&set(0, "{}"), 5));
        assert!(!objects.set(&set(0, "{\"other\":1}"), 6), "there is one");
        assert_eq!(objects.get(&key).expect("it is there").version, 5);
        assert!(objects.set(&set(5, "{\"new\":1}"), 7));
        assert!(!objects.set(&set(5, ""), 8), "it is another one by now");
        assert_eq!(objects.take_written(), BTreeSet::from([key.clone()]));
        assert!(objects.set(&set(7, ""), 9));
        assert_eq!((objects.get(&key), objects.bytes()), (None, 0));
        assert_eq!(objects.take_written().len(), 1, "that it went is told too");
    }
}
