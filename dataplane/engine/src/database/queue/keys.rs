//! Idempotency keys in the commit queue: looked for before a request runs, and recorded in the entry that has its commits.
//! The records' format is in `database/idempotency.rs`.

use super::Queue;
use crate::database::idempotency;
use crate::database::request::Erased;
use crate::database::{Error, IdempotencyKey, Recorded};
use bytes::Bytes;
use orion_api::Code;
use orion_core::clock::now_ms;
use orion_core::memory_pool::GRAIN;
use orion_sqlite::vfs::Batch;
use orion_storage::base::Checkpoint;
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

/// The key of a request that joins the line.
pub(in crate::database) struct Key {
    asked: IdempotencyKey,
    /// What its record is kept under.
    record: Bytes,
    /// What the base had under it, and at which checkpoint.
    stored: Option<(Checkpoint, Option<Bytes>)>,
}

impl Queue {
    /// Asks the base before the request waits for the turn: with it, every other writer of the database would wait for the object store too.
    ///
    /// LIMIT: as long as a read of a page may take. Those who wait here are in no line: the limits of connections and bodies bound them.
    /// LIMIT: a large reply is not kept meanwhile, since nothing would count it: it is read again, with the turn. Tested by
    /// `no_large_reply_waits_in_line`.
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

    /// What an earlier request with this key left, for one that has no room to join the line.
    ///
    /// INVARIANT: who repeats a write is not told that nothing was applied, where it was or is on its way through Raft. Tested by `a_reply_is_replayed_without_room`
    /// and `without_room_the_outcome_of_a_key_on_its_way_is_unknown`.
    /// LIMIT: a twin that still waits in line or runs has no record yet.
    pub(in crate::database) async fn replay(&self, key: &IdempotencyKey) -> Result<Option<Recorded>, Error> {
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

    /// What the base of this version has under a key, and its checkpoint; None where there is no base yet.
    async fn in_base(
        &self,
        snapshot: Arc<Snapshot>,
        record: &Bytes,
    ) -> Result<Option<(Checkpoint, Option<Bytes>)>, Error> {
        let Some(checkpoint) = snapshot.checkpoint.as_deref().copied() else {
            return Ok(None);
        };
        let counted = snapshot.expiries.clone();
        // It is not held while the object store is asked.
        drop(snapshot);
        let read = self
            .group
            .pages
            .stored_record(&checkpoint, record, &counted, now_ms());
        let value = read.await.map_err(|error| Error::read(&error))?;
        Ok(Some((checkpoint, value)))
    }

    /// A record that is on its way or in the overlay, empty if it was deleted; and the version whose base has it otherwise.
    fn in_memory(&self, record: &[u8]) -> (Option<Bytes>, Arc<Snapshot>) {
        let state = self.state.lock();
        let snapshot = self.database.published.load_full();
        let in_overlay = || snapshot.record(record).map(|record| record.value.clone());
        (state.head.record(record).or_else(in_overlay), snapshot)
    }

    /// What an earlier request with this key left; None for a new key that there is room for.
    pub(super) fn admit_key(&self, key: &Key) -> Result<Option<Recorded>, Error> {
        let recorded = self.recorded(key)?;
        if recorded.is_none() {
            self.check_key_capacity()?;
        }
        Ok(recorded)
    }

    /// What was kept under the key: on its way, in the overlay or in the base.
    ///
    /// INVARIANT: what the base said counts only as long as its checkpoint is the newest: a record may have gone from the overlay into the
    /// next. Tested by `a_key_that_reaches_the_base_while_its_twin_waits_is_found`.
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

    /// What the record that is `stored` under a key says to this request. Counts replays and conflicts.
    fn recall(&self, key: &IdempotencyKey, stored: Option<Bytes>) -> Result<Option<Recorded>, Error> {
        let Some(value) = stored.filter(|value| !value.is_empty()) else {
            return Ok(None);
        };
        let recalled = idempotency::recall(key, &value);
        let counter = match &recalled {
            Ok(Some(_)) => &self.counters.keys_reused,
            Err(error) if error.code == Code::IdempotencyConflict => &self.counters.keys_conflicts,
            _ => return recalled,
        };
        counter.fetch_add(1, Ordering::Relaxed);
        recalled
    }

    /// INVARIANT: what is refused is a new key, and never is a key dropped early to make room
    /// (`keys_beyond_the_limit_are_refused_until_the_time_of_others_is_over`).
    fn check_key_capacity(&self) -> Result<(), Error> {
        let state = self.state.lock();
        let published = self.database.published.load();
        let kept = published.expiries.live(now_ms()) + state.head.records_above(published.version);
        if kept < self.options.keys_max {
            return Ok(());
        }
        let message = format!(
            "{kept} idempotency keys of this database are kept already; no more are taken until some are over"
        );
        Err(Error::new(Code::Quota, message))
    }

    /// A step without pages, where a request that wrote has made none: it set a value to what it was, or found no row.
    ///
    /// INVARIANT: its key is kept too. A twin that comes late would overwrite what others have written since. Tested by
    /// `a_write_that_changes_no_page_is_not_done_again`.
    /// LIMIT: not in a database without pages, which has no page size yet.
    pub(super) fn add_commit_for_record(&self, commit_count_before: u64) {
        let state = &mut *self.state.lock();
        let extent = state.head.extent();
        if let Some(page_size) = extent
            .page_size
            .filter(|_| state.head.commit_count == commit_count_before)
        {
            state.head.add_commit(Batch {
                page_count: extent.page_count,
                page_size,
                pages: Vec::new(),
            });
            state.first_pending.get_or_insert_with(Instant::now);
        }
    }

    /// Keeps the reply with the request's commits, if it committed anything.
    pub(super) fn record(&self, key: &Key, commit_count_before: u64, request: &dyn Erased) -> Recorded {
        if self.state.lock().head.commit_count == commit_count_before {
            return Recorded::Nothing;
        }
        // Not under the lock, for which Raft waits: the reply may be large.
        let (record, recorded) =
            idempotency::remember(&key.asked, request.record(), self.options.keys_kept_for);
        self.state.lock().head.remember(record);
        recorded
    }
}
