//! Reads only one database's entries and the group's own from a large part of the archive, so that a restore
//! does not download the writes of busy neighbours.
//!
//! Whatever is unusual, such as damage or an object of an earlier release, yields no excerpt. The caller then
//! reads the whole part, which reports it.
//!
//! LIMIT: an entry that several databases share belongs to the group, and is always read.

use super::bundle;
use super::chain::{Chain, Found, Part};
use super::object::{Entries, Index, Object};
use bytes::Bytes;
use futures::future::join_all;
use openraft::EntryPayload;
use orion_api::DatabaseId;
use orion_core::entry::Kind;
use std::ops::Range;

/// Objects below this size are not worth the further requests.
const OBJECT_BYTES_MIN: u64 = 256 << 10;

/// How much is read to find the index of a bundle or of an object.
const INDEX_BYTES: u64 = 16 << 10;

/// The objects of a part, without the entries of the `skipped` databases.
#[derive(Default)]
pub(super) struct Excerpt {
    pub objects: Vec<Found>,
    pub skipped: Vec<DatabaseId>,
}

impl Chain {
    pub(super) async fn excerpt(&self, part: Part, database: DatabaseId) -> Option<Excerpt> {
        let places = match part.end {
            _ if part.bytes < OBJECT_BYTES_MIN => return None,
            None => vec![(part.first, 0..part.bytes)],
            Some(_) => bundle::places(self.range(part, 0..INDEX_BYTES).await?, part.bytes)?,
        };
        if part.bytes < OBJECT_BYTES_MIN * places.len() as u64 {
            return None;
        }
        let objects = places
            .into_iter()
            .map(|place| self.blocks_of(part, place, database));
        let mut excerpt = Excerpt::default();
        for object in join_all(objects).await {
            let (first, entries, skipped) = object?;
            excerpt.objects.push((first, Ok(Object::Entries(entries))));
            excerpt.skipped.extend(skipped);
        }
        Some(excerpt)
    }

    async fn blocks_of(
        &self,
        part: Part,
        (first, place): (u64, Range<u64>),
        database: DatabaseId,
    ) -> Option<(u64, Entries, Vec<DatabaseId>)> {
        let tail = place.end.saturating_sub(INDEX_BYTES).max(place.start)..place.end;
        let index = Index::read(&self.archive_id, first, &self.range(part, tail).await?)?;
        let mut reads = Vec::new();
        let mut skipped = Vec::new();
        for (position, block) in index.blocks()?.into_iter().enumerate() {
            let start = place.start + block.offset;
            match block.database.filter(|other| *other != database) {
                Some(other) => skipped.push(other),
                None => reads.push(async move {
                    Some((position, self.range(part, start..start + block.length).await?))
                }),
            }
        }
        let entries = index.entries(join_all(reads).await.into_iter().collect::<Option<_>>()?)?;
        // A standby's entry can add another database, whose later entries then count.
        let follows = entries.entries.iter().any(|entry| {
            matches!(&entry.payload, EntryPayload::Normal(it) if matches!(it.command.kind, Some(Kind::Follow(_))))
        });
        (!follows).then_some((first, entries, skipped))
    }

    async fn range(&self, part: Part, range: Range<u64>) -> Option<Bytes> {
        self.store.get_range(&self.path(part), range).await.ok()?
    }
}
