//! Builds the Raft entry for a [`ProposalDraft`]: pages as deltas or full images, checksums, the chain hash,
//! and chunks if the commit is too large for one entry. This runs outside the queue's lock.

use super::Queue;
use super::propose::ProposalDraft;
use crate::database::head::{Below, PAGE_HEAD};
use bytes::Bytes;
use orion_core::entry::{COMMIT_TIME_FORMAT, Commit, CommitBody, PageChange, PageContent, Pages as Part};
use orion_core::page::{Delta, Image, PageNo, checksum};
use orion_group::group::PartsHash;
use orion_storage::overlay::CHAIN_MAX;
use std::collections::BTreeMap;
use std::sync::atomic::Ordering;

/// The payload of a proposal.
pub(super) struct Load {
    pub(super) parts: Vec<Part>,
    pub(super) commit: Commit,
    pub(super) images: Vec<(PageNo, Image)>,
}

impl Queue {
    /// Builds the entry for a draft.
    pub(super) fn load(&self, ProposalDraft { proposed, below, .. }: &ProposalDraft) -> Load {
        let layer = &proposed.layer;
        let mut pages = Vec::with_capacity(layer.images.len());
        let mut images = Vec::with_capacity(layer.images.len());
        let mut depths = BTreeMap::new();
        let key = self.group.sealing_key(self.database.id);
        for (&no, image) in &layer.images {
            let (content, depth) = self.content(below, no, image);
            depths.insert(no.get(), depth);
            let checksum = checksum(self.database.id, no, image).0;
            let mut change = PageChange {
                number: no.get(),
                checksum,
                content: Some(content),
            };
            if let Some(key) = &key {
                key.seal_change(&mut change, below.version().next());
            }
            pages.push(change);
            images.push((no, image.clone()));
        }
        let mut body = CommitBody {
            database: Bytes::copy_from_slice(self.database.id.as_bytes()),
            epoch: self.database.epoch.0,
            base_version: below.version().0,
            page_count: layer.page_count(),
            page_size: layer.page_size(),
            pages,
            records: proposed.records.clone(),
            ..CommitBody::default()
        };
        let parts = self.split(&mut body);
        let (mut commit, chain) = Commit::link(below.chain(), &body);
        if self.group.catalog.format_level() >= COMMIT_TIME_FORMAT {
            commit.at_ms = orion_core::clock::now_ms();
        }
        proposed.set_entry(depths, chain);
        Load {
            parts,
            commit,
            images,
        }
    }

    /// Encodes a page, and returns the length of its delta chain. A delta is used if it is short and the
    /// previous image is in memory.
    fn content(&self, below: &Below, no: PageNo, image: &Image) -> (PageContent, u8) {
        let whole = || (PageContent::Image(image.clone()), 0);
        let Some((before, depth)) = below.prior(no, image.len(), &self.group.pages) else {
            return whole();
        };
        if depth >= CHAIN_MAX {
            return whole();
        }
        match Delta::between(&before, image, image.len() / 2) {
            Some(delta) => (PageContent::Delta(Bytes::from(delta)), depth + 1),
            None => whole(),
        }
    }

    /// Moves the pages into chunks if the commit is too large for one entry.
    fn split(&self, body: &mut CommitBody) -> Vec<Part> {
        let size = |page: &PageChange| page.content.as_ref().map_or(0, PageContent::len) as u64 + PAGE_HEAD;
        if body.pages.iter().map(size).sum::<u64>() <= self.options.entry_bytes {
            return Vec::new();
        }
        let transaction = self.transactions.fetch_add(1, Ordering::Relaxed);
        let mut parts: Vec<Part> = Vec::new();
        let mut bytes = u64::MAX;
        for page in body.pages.drain(..) {
            bytes = bytes.saturating_add(size(&page));
            if bytes > self.options.entry_bytes {
                bytes = size(&page);
                parts.push(Part {
                    database: body.database.clone(),
                    epoch: body.epoch,
                    transaction,
                    part: parts.len() as u32,
                    pages: Vec::new(),
                });
            }
            if let Some(part) = parts.last_mut() {
                part.pages.push(page);
            }
        }
        body.transaction = transaction;
        body.parts = parts.len() as u32;
        body.parts_hash = Bytes::copy_from_slice(&PartsHash::of(&parts).finish());
        parts
    }
}
