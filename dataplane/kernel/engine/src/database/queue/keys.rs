//! Idempotency keys in the commit queue. A [`Key`] is looked up before its request runs, and is recorded in
//! the same entry as the request's commits. `database/idempotency.rs` defines the record format.

use super::Queue;
use crate::database::idempotency;
use crate::database::request::Erased;
use crate::database::{Error, IdempotencyKey, Recorded};
use bytes::Bytes;
use orion_api::Code;
use orion_core::checked_clock::CheckedClock;
use orion_core::clock::now_ms;
use orion_core::memory_pool::GRAIN;
use orion_sqlite::vfs::Batch;
use orion_storage::base::{self, Checkpoint};
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;
use tokio_util::context::TokioContext;

/// The idempotency key of a queued request.
pub(in crate::database) struct Key {
    asked: IdempotencyKey,
    /// The key under which its record is stored.
    record: Bytes,
    /// The result of the lookup in the base, and the checkpoint that was read.
    stored: Option<(Checkpoint, Option<Bytes>)>,
}

impl Queue {
    /// Looks the key up in the base before the request is queued. Under the write lock, the lookup would make
    /// all other writers of the database wait for the object store.
    ///
    /// LIMIT: this can take as long as a page read. Requests that wait here are in no queue, so only the
    /// limits on connections and bodies bound their number.
    /// LIMIT: a large stored reply is not kept while the request waits, because no memory limit would count
    /// it. It is read again under the write lock. Tested by `no_large_reply_waits_in_the_queue`.
    pub(in crate::database) async fn look_up(&self, key: &IdempotencyKey) -> Result<Box<Key>, Error> {
        let (record, asked) = (idempotency::record_key(key), key.clone());
        let (in_memory, snapshot) = self.in_memory(&record);
        let stored = match in_memory {
            Some(_) => None,
            None => self.in_base(snapshot, &record).await?,
        };
        let stored =
            stored.filter(|(_, value)| value.as_ref().is_none_or(|value| value.len() as u64 <= GRAIN));
        Ok(Box::new(Key {
            asked,
            record,
            stored,
        }))
    }

    /// Returns the recorded result for `key`, for a request that cannot be queued for lack of capacity.
    ///
    /// INVARIANT: a retry is not told that nothing was applied if the original write is applied or in flight.
    /// Tested by `a_reply_is_replayed_on_a_full_disk` and
    /// `on_a_full_disk_the_outcome_of_an_in_flight_key_is_unknown`.
    /// LIMIT: an original request that is still queued or running has no record yet.
    pub(in crate::database) async fn replay(&self, key: &IdempotencyKey) -> Result<Option<Recorded>, Error> {
        self.prepare_key().await?;
        let record = idempotency::record_key(key);
        let (in_memory, snapshot) = self.in_memory(&record);
        if in_memory.as_ref() != snapshot.record(&record).map(|applied| &applied.value) {
            let message = "an earlier request with this idempotency key is not confirmed yet; it may or may not be applied";
            return Err(Error::new(Code::CommitUnknown, message));
        }
        let stored = match in_memory {
            Some(value) => Some(value),
            None => self
                .in_base(snapshot, &record)
                .await?
                .and_then(|(_, value)| value),
        };
        self.recall(key, stored)
    }

    /// Fetches the encryption key that the database's entries and records need, if it is not in memory.
    pub(in crate::database) async fn prepare_key(&self) -> Result<(), Error> {
        if !self.group.lacks_key(self.database.id) {
            return Ok(());
        }
        // A connection to the object store must not belong to an event loop that serves clients.
        let prepare = Box::pin(self.group.prepare_key(&self.database));
        let prepared = TokioContext::new(prepare, self.group.pages.runtime().clone()).await;
        prepared.map_err(|error| {
            let code = match error.kind() {
                _ if self.database.is_dropped() => Code::DatabaseNotFound,
                base::Kind::Corrupt => Code::Corrupt,
                _ => Code::Unavailable,
            };
            Error::new(code, orion_core::error_chain::text(&error))
        })
    }

    /// Reads a record from the snapshot's base, and returns it with the checkpoint. Returns `None` if there
    /// is no base yet.
    async fn in_base(
        &self,
        snapshot: Arc<Snapshot>,
        record: &Bytes,
    ) -> Result<Option<(Checkpoint, Option<Bytes>)>, Error> {
        let Some(checkpoint) = snapshot.checkpoint.as_deref().copied() else {
            return Ok(None);
        };
        let counted = snapshot.expiries.clone();
        // Do not keep the snapshot in memory while waiting for the object store.
        drop(snapshot);
        let read = self
            .group
            .pages
            .stored_record(&checkpoint, record, &counted, self.clock().earliest_ms());
        let value = read.await.map_err(|error| Error::read(&error))?;
        Ok(Some((checkpoint, value)))
    }

    fn clock(&self) -> &CheckedClock {
        self.group.pages.bases.clock()
    }

    /// Looks for a record in the head and the overlay. A deleted record is empty. Also returns the snapshot
    /// whose base must be searched if nothing was found.
    fn in_memory(&self, record: &[u8]) -> (Option<Bytes>, Arc<Snapshot>) {
        let state = self.state.lock();
        let snapshot = self.database.published.load_full();
        let in_overlay = || snapshot.record(record).map(|record| record.value.clone());
        (state.head.record(record).or_else(in_overlay), snapshot)
    }

    /// Returns the recorded result for `key`, or `None` for a new key that is within the limit on keys.
    pub(super) fn admit_key(&self, key: &Key) -> Result<Option<Recorded>, Error> {
        let recorded = self.recorded(key)?;
        if recorded.is_none() {
            self.check_key_capacity(&key.asked)?;
        }
        Ok(recorded)
    }

    /// Looks for the key's record in the head, the overlay and the base.
    ///
    /// INVARIANT: an earlier lookup in the base is valid only while its checkpoint is the newest, because a
    /// record may have moved from the overlay into a later checkpoint. Tested by
    /// `a_key_that_reaches_the_base_while_its_duplicate_waits_is_found`.
    fn recorded(&self, key: &Key) -> Result<Option<Recorded>, Error> {
        let (in_memory, snapshot) = self.in_memory(&key.record);
        let lacks = |at: &Arc<Checkpoint>| self.group.pages.stored_keys.lacks(at, &key.record);
        let stored = match (in_memory, &key.stored) {
            (Some(value), _) => Some(value),
            (None, Some((at, value))) if snapshot.checkpoint.as_deref() == Some(at) => value.clone(),
            (None, _) if snapshot.checkpoint.as_ref().is_some_and(lacks) => None,
            (None, _) => {
                let read = self.group.pages.record(&snapshot, &key.record);
                read.map_err(|error| Error::read(&error))?
            }
        };
        self.recall(&key.asked, stored)
    }

    /// Compares the `stored` record with this request. Counts replays and conflicts.
    fn recall(&self, key: &IdempotencyKey, stored: Option<Bytes>) -> Result<Option<Recorded>, Error> {
        let Some(value) = stored.filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let recalled = idempotency::recall(
            key,
            &value,
            self.group.keys().cached(self.database.id).as_deref(),
            self.clock(),
        );
        let counter = match &recalled {
            Ok(Some(_)) => &self.counters.keys_reused,
            Err(error) if error.code == Code::IdempotencyConflict => &self.counters.keys_conflicts,
            _ => return recalled,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        recalled
    }

    /// INVARIANT: at the limit, new keys are rejected. An existing key is never evicted early. Tested by
    /// `keys_beyond_the_limit_are_refused_until_others_expire`.
    fn check_key_capacity(&self, key: &IdempotencyKey) -> Result<(), Error> {
        let state = self.state.lock();
        let published = self.database.published.load();
        let kept = published.expiries.live(now_ms()) + state.head.records_above(published.version);
        let most = match key.key.starts_with(IdempotencyKey::OF_CALL) {
            true => self.options.keys_max / 2,
            false => self.options.keys_max,
        };
        if kept < most {
            return Ok(());
        }
        let message = format!(
            "this database already has {kept} idempotency keys; new keys are refused until some expire"
        );
        Err(Error::new(Code::Quota, message))
    }

    /// Adds an empty commit for a write that changed no page, for example because it matched no row.
    ///
    /// INVARIANT: the key of such a write is recorded too. Otherwise a late retry could overwrite what other
    /// clients have written since. Tested by `a_write_that_changes_no_page_is_not_done_again`.
    /// LIMIT: this does not work in a database without pages, which has no page size yet.
    pub(super) fn add_commit_for_record(&self, commit_count_before: u64) {
        let state = &mut *self.state.lock();
        let extent = state.head.extent();
        if let Some(page_size) = extent
            .page_size
            .filter(|_| state.head.commit_count == commit_count_before)
        {
            state
                .head
                .add_commit(Batch::new(extent.page_count, page_size, Vec::new()));
            state.first_pending.get_or_insert_with(Instant::now);
        }
    }

    /// Records the reply together with the request's commits, if it made any.
    pub(super) fn record(&self, key: &Key, commit_count_before: u64, request: &dyn Erased) -> Recorded {
        if self.state.lock().head.commit_count == commit_count_before {
            return Recorded::Nothing;
        }
        // Encode the reply outside the lock: it may be large, and Raft waits for the lock.
        let (kept_for, cipher) = (
            self.options.keys_kept_for,
            self.group.sealing_key(self.database.id),
        );
        let (record, recorded) = idempotency::remember(
            &key.asked,
            request.record(),
            kept_for,
            cipher.as_deref(),
            self.clock(),
        );
        self.state.lock().head.remember(record);
        recorded
    }
}
