//! The source's side of a pass over a database; see [`orion_core::transfer`]. All state is in the [`Cursor`],
//! so any leader can continue a copy at any later time.
//!
//! INVARIANT: every page of the copy is at least as new as the cursor's `since`, whatever batches the target
//! has stored or lost since it saved that cursor. An exact pass therefore makes the copy equal to its version.
//! Tested by `a_copy_that_follows_the_changes_equals_its_source`.

use super::changes::{Since, changed};
use super::{Pages, Snapshot, WalkError};
use bytes::Bytes;
use orion_api::{Epoch, Version};
use orion_core::entry::Record;
use orion_core::page::{PageNo, PageSize};
use orion_core::transfer::{Batch, Page, to_text};
use std::sync::Arc;

/// Records that one batch reads from the base. Each may have 256 KiB, but most have a few hundred bytes.
const RECORDS_AT_ONCE: usize = 256;

/// The clocks of two leaders may differ by this much without a record being missed.
const CLOCK_SLACK_MS: u64 = 10_000;

/// A version that a copy has at least.
#[derive(Clone, Copy, PartialEq, Eq, prost::Message)]
struct Floor {
    #[prost(uint64, tag = "1")]
    version: u64,
    #[prost(uint32, tag = "2")]
    page_count: u32,
    /// When the version was the newest, in Unix milliseconds.
    #[prost(uint64, tag = "3")]
    at_ms: u64,
}

/// The position of a copy. The default is that of an empty copy.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Cursor {
    /// The epoch of the versions below.
    #[prost(uint64, tag = "1")]
    epoch: u64,
    /// The start of the last complete pass.
    #[prost(message, required, tag = "2")]
    since: Floor,
    /// The start of the running pass, if one is running.
    #[prost(message, optional, tag = "3")]
    running: Option<Floor>,
    /// The next page, or 0 once the pass has reached the records.
    #[prost(uint32, tag = "4")]
    page: u32,
    /// The expiry time of the last record that the pass has read from the base.
    #[prost(uint64, tag = "5")]
    record_ms: u64,
    /// The key of that record.
    #[prost(bytes = "bytes", tag = "6")]
    record_key: Bytes,
}

/// What the source knows apart from the version.
#[derive(Clone, Copy, Debug)]
pub struct Pull {
    /// When the version was known to be the newest, in Unix milliseconds.
    pub at_ms: u64,
    /// The size of pages at which the batch ends.
    pub bytes_max: u64,
    /// How long a new idempotency record is kept.
    pub records_kept_ms: u64,
}

impl Cursor {
    /// The position of a copy that equals `version`, which was the newest at `at_ms` or later.
    pub fn at(epoch: Epoch, version: Version, page_count: u32, at_ms: u64) -> Cursor {
        Cursor {
            epoch: epoch.0,
            since: Floor {
                version: version.0,
                page_count,
                at_ms,
            },
            ..Cursor::default()
        }
    }

    /// The epoch that the copy's versions belong to.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch)
    }

    /// The version that every page of the copy has at least.
    pub fn since(&self) -> Version {
        Version(self.since.version)
    }

    /// The version with which the running pass began.
    pub fn running(&self) -> Option<Version> {
        self.running.map(|floor| Version(floor.version))
    }

    /// How many bytes of a database the first pass has copied.
    pub fn copied_bytes(&self, snapshot: &Snapshot) -> u64 {
        let page_bytes = u64::from(snapshot.extent.page_size.map_or(0, PageSize::bytes));
        match (self.since.version, self.running, self.page) {
            (0, None, _) => 0,
            (0, Some(_), page @ 1..) => (u64::from(page - 1) * page_bytes).min(snapshot.extent.bytes()),
            _ => snapshot.extent.bytes(),
        }
    }

    /// Reads the next batch from `snapshot`, and advances the cursor. The caller adds the batch's offer.
    pub async fn advance(
        &mut self,
        pages: &Arc<Pages>,
        snapshot: &Arc<Snapshot>,
        pull: Pull,
    ) -> Result<Batch, WalkError> {
        self.epoch = snapshot.epoch.0;
        if self.running.is_none() {
            let first_expiry_ms = self.since.at_ms.saturating_add(pull.records_kept_ms);
            self.record_ms = first_expiry_ms.saturating_sub(CLOCK_SLACK_MS).max(pull.at_ms);
            (self.page, self.record_key) = (1, Bytes::new());
        }
        let running = self.running.get_or_insert(Floor {
            version: snapshot.version.0,
            page_count: snapshot.extent.page_count,
            at_ms: pull.at_ms,
        });
        running.page_count = running.page_count.min(snapshot.extent.page_count);
        let running = *running;
        let mut batch = Batch {
            complete_until_ms: running.at_ms,
            ..Batch::default()
        };
        if let Some(from) = PageNo::new(self.page) {
            let since = Since {
                version: self.since(),
                page_count: self.since.page_count,
            };
            let page_bytes = snapshot.extent.page_size.unwrap_or(PageSize::DEFAULT).len();
            let most = (pull.bytes_max as usize / page_bytes).max(1);
            let found = changed(pages, snapshot, since, (from, most)).await?;
            self.page = found.next.map_or(0, PageNo::get);
            let page = |(no, image): (PageNo, Bytes)| Page {
                number: no.get(),
                image,
            };
            batch.pages = found.pages.into_iter().map(page).collect();
        }
        if self.page == 0 && self.add_records(pages, snapshot, &mut batch).await? {
            (batch.ends_pass, batch.is_exact) = (true, running.version == snapshot.version.0);
            *self = Cursor {
                epoch: self.epoch,
                since: running,
                ..Cursor::default()
            };
        }
        batch.cursor = to_text(self);
        Ok(batch)
    }

    /// Adds the next records. Returns whether they are the last.
    ///
    /// A record in the base has no version, but its expiry time tells when it was written.
    async fn add_records(
        &mut self,
        pages: &Pages,
        snapshot: &Snapshot,
        batch: &mut Batch,
    ) -> Result<bool, WalkError> {
        if let Some(checkpoint) = (snapshot.checkpoint.as_deref()).filter(|at| at.version > self.since()) {
            let after = (self.record_ms, &self.record_key[..]);
            let stored = pages.bases.records(checkpoint, after, RECORDS_AT_ONCE).await?;
            let is_more = stored.len() == RECORDS_AT_ONCE;
            if let Some(last) = stored.last() {
                (self.record_ms, self.record_key) = (last.expires_at_ms, last.key.clone());
            }
            let is_current = |it: &Record| !it.value.is_empty() && snapshot.record(&it.key).is_none();
            batch.records.extend(stored.into_iter().filter(is_current));
            if is_more {
                return Ok(false);
            }
        }
        let changed = snapshot.records().filter(|(_, it)| it.version > self.since());
        batch.records.extend(changed.map(|(key, it)| Record {
            key: key.clone(),
            value: it.value.clone(),
            expires_at_ms: it.expires_at_ms,
        }));
        Ok(true)
    }
}
