//! [`StoredKeys`] keeps hashes of the record keys in a checkpoint, to skip lookups of keys that do not exist.
//!
//! An idempotency key is nearly always new. Without this filter, each keyed write would read the base, and
//! first open its newest checkpoint. For a database with occasional writes, that adds about 300 ms to a write
//! of 1 ms.
//!
//! INVARIANT: the filter of a checkpoint is either absent or covers all unexpired records. The keys are read
//! from the base once. A later checkpoint has only these keys and those of the overlay. Tested by
//! `every_page_of_every_pinned_version_is_as_committed`.
//!
//! LIMIT: [`BYTES_MAX`] for all databases. Records that never expire are not covered.

use super::{Expiries, Snapshot};
use crate::base::{self, Bases, Checkpoint};
use quick_cache::sync::Cache;
use quick_cache::{OptionsBuilder, Weighter};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// Two million keys.
const BYTES_MAX: u64 = 16 << 20;

/// The most keys that are read while a write waits. A database with more is busy, so its checkpoint is open.
const READ_MAX: usize = 10_000;

const MINUTE_MS: u64 = 60_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    hash: u32,
    /// Since 1970, rounded up.
    ends_in_minute: u32,
}

impl Key {
    fn new(key: &[u8], expires_at_ms: u64) -> Key {
        Key {
            hash: xxh3_64(key) as u32,
            ends_in_minute: expires_at_ms.div_ceil(MINUTE_MS).try_into().unwrap_or(u32::MAX),
        }
    }
}

/// Sorted keys. `None` if the base has too many.
type Keys = Option<Arc<[Key]>>;

#[derive(Clone, Debug)]
struct Bytes;

impl Weighter<Checkpoint, Keys> for Bytes {
    fn weight(&self, _: &Checkpoint, keys: &Keys) -> u64 {
        keys.as_deref().map_or(0, size_of_val) as u64 + 128
    }
}

/// The key filters for the newest checkpoints of a node's databases.
#[derive(Debug)]
pub struct StoredKeys(Cache<Checkpoint, Keys, Bytes>);

impl StoredKeys {
    pub(super) fn new() -> StoredKeys {
        // Each shard is large enough for the largest filter of one database.
        let options = OptionsBuilder::new()
            .estimated_items_capacity(1024)
            .weight_capacity(BYTES_MAX)
            .shards(4)
            .build();
        let options = options.expect("both capacities are given");
        StoredKeys(Cache::with_options(
            options,
            Bytes,
            Default::default(),
            Default::default(),
        ))
    }

    /// Whether `at` certainly has no unexpired record with this key.
    pub fn lacks(&self, at: &Checkpoint, key: &[u8]) -> bool {
        let hash = Key::new(key, 0).hash;
        let keys = self.0.get(at).flatten();
        keys.is_some_and(|keys| keys.binary_search_by_key(&hash, |key| key.hash).is_err())
    }

    /// Loads the keys of `at`, unless they are known or `counted` shows that there are too many. This
    /// includes keys that have expired only by this node's clock.
    pub(super) async fn learn(
        &self,
        bases: &Bases,
        at: &Checkpoint,
        counted: &Expiries,
        now_ms: u64,
    ) -> Result<(), base::Error> {
        if counted.live(0) > READ_MAX as u64 {
            return Ok(());
        }
        // A recovery may have left some that are not counted.
        let from_ms = counted
            .earliest()
            .map_or(now_ms, |earliest| now_ms.min(earliest - 1));
        let read = async {
            let found = bases.record_keys(at, from_ms, READ_MAX + 1).await?;
            let keys = found
                .iter()
                .map(|(key, expires_at_ms)| Key::new(key, *expires_at_ms));
            Ok((found.len() <= READ_MAX).then(|| in_order(keys)))
        };
        self.0.get_or_insert_async(at, read).await.map(drop)
    }

    /// Derives the filter of `next` from `before`, which has the previous checkpoint. `next` has no records
    /// that had expired at `expired_ms`.
    pub(super) fn carry_over(&self, before: &Snapshot, next: Checkpoint, expired_ms: u64) {
        let stored = match &before.checkpoint {
            Some(at) => self.0.peek(&**at).flatten(),
            None => Some(Arc::default()),
        };
        let Some(stored) = stored else {
            return;
        };
        let new = before
            .records()
            .map(|(key, record)| Key::new(key, record.expires_at_ms));
        let all = stored.iter().copied().chain(new);
        let live = all.filter(|key| u64::from(key.ends_in_minute) * MINUTE_MS > expired_ms);
        self.0.insert(next, Some(in_order(live)));
    }

    /// Drops the filter of a checkpoint that was replaced.
    pub(super) fn forget(&self, at: &Checkpoint) {
        self.0.remove(at);
    }
}

fn in_order(keys: impl Iterator<Item = Key>) -> Arc<[Key]> {
    let mut keys = Vec::from_iter(keys);
    // The stable sort is fast for runs that are already sorted.
    keys.sort();
    keys.dedup();
    keys.into()
}
