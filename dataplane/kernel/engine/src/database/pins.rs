//! Limits the memory that open transactions keep alive. A transaction reads one version until it ends, and so
//! pins that version's overlay. This includes pages that were since materialized or replaced, which no
//! overlay limit counts. [`Pins`] accounts for them.
//!
//! INVARIANT: pinned memory stays within the limit for all overlays. Beyond it, old transactions of the
//! database that pins the most are rolled back. Tested by
//! `transactions_that_keep_too_much_of_old_versions_are_rolled_back`.
//!
//! LIMIT: the check scans all pins whenever a transaction becomes idle. Running requests and transactions
//! that started with the write lock pin one overlay each, and are not counted.

use orion_api::DatabaseId;
use orion_group::group;
use orion_storage::overlay::Footprint;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// All pins of a node.
#[derive(Debug, Default)]
pub(super) struct Pins(Mutex<Table>);

#[derive(Debug, Default)]
struct Table {
    made: u64,
    databases: HashMap<DatabaseId, Pinned>,
}

/// The versions of one database that are kept, the oldest first.
#[derive(Debug)]
struct Pinned {
    database: Arc<group::Database>,
    all: BTreeMap<Key, CancellationToken>,
}

type Key = (Footprint, u64);

/// One transaction's. It counts until it is dropped or revoked.
#[derive(Debug)]
pub(super) struct Pin {
    pins: Arc<Pins>,
    database: DatabaseId,
    key: Key,
    /// The transaction is to be rolled back.
    pub(super) revoked: CancellationToken,
}

impl Pins {
    /// Counts a transaction that reads this version; all together may keep `most` bytes.
    pub(super) fn pin(
        self: &Arc<Pins>,
        database: &Arc<group::Database>,
        version: Footprint,
        most: u64,
    ) -> Pin {
        let table = &mut *self.0.lock();
        table.made += 1;
        let pin = Pin {
            pins: Arc::clone(self),
            database: database.id,
            key: (version, table.made),
            revoked: CancellationToken::new(),
        };
        let pinned = table.databases.entry(database.id).or_insert_with(|| Pinned {
            database: Arc::clone(database),
            all: BTreeMap::new(),
        });
        pinned.all.insert(pin.key, pin.revoked.clone());
        table.revoke_beyond(most);
        pin
    }
}

impl Table {
    fn revoke_beyond(&mut self, most: u64) {
        while self.databases.values().map(Pinned::bytes).sum::<u64>() > most
            && let Some(pinned) = self.databases.values_mut().max_by_key(|pinned| pinned.bytes())
            && let Some(revoked) = pinned.take_oldest_large()
        {
            tracing::warn!(database = %pinned.database.id, "rolling back a transaction: open transactions keep too much memory for old versions");
            revoked.cancel();
        }
    }
}

impl Pinned {
    /// An upper bound on the bytes that each version keeps beyond the next newer one. It includes pages that
    /// were both written and freed between the two.
    fn each(&self) -> impl Iterator<Item = (Key, u64)> {
        let newest = self.database.published.load().footprint();
        let next = self.all.keys().skip(1).map(|(version, _)| *version);
        let pairs = self.all.keys().zip(next.chain([newest]));
        pairs.map(|(key, next)| (*key, key.0.beside(next)))
    }

    fn bytes(&self) -> u64 {
        self.each().map(|(_, bytes)| bytes).sum()
    }

    /// The oldest of those that keep at least half as much as any.
    fn take_oldest_large(&mut self) -> Option<CancellationToken> {
        let most = self.each().map(|(_, bytes)| bytes).max()?;
        let (key, _) = self.each().find(|(_, bytes)| 2 * bytes >= most)?;
        self.all.remove(&key)
    }
}

impl Pin {
    /// Whether it is of this version.
    pub(super) fn is_of(&self, version: Footprint) -> bool {
        self.key.0 == version
    }
}

impl Drop for Pin {
    fn drop(&mut self) {
        let databases = &mut self.pins.0.lock().databases;
        if let Some(pinned) = databases.get_mut(&self.database) {
            pinned.all.remove(&self.key);
            if pinned.all.is_empty() {
                databases.remove(&self.database);
            }
        }
    }
}
