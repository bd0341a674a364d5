//! Lists, reads and writes the archive objects of one incarnation, which form a [`Chain`].
//!
//! INVARIANT: an object counts as damaged only after two reads have failed. A single response may be
//! corrupted in transit, and a damaged object ends the chain permanently. Tested by
//! `an_object_garbled_in_transit_is_fetched_again`.

use super::object::{self, ArchiveId, OBJECT_BYTES, Object};
use super::{Error, bundle};
use bytes::Bytes;
use object_store::path::Path;
use orion_storage::store::{PutOutcome, Store};
use std::cmp::Reverse;

/// The archive objects of one incarnation in one object store. Cheap to clone.
#[derive(Clone, Debug)]
pub struct Chain {
    /// The object store that holds the archive.
    pub store: Store,
    /// The group and incarnation of the archive.
    pub archive_id: ArchiveId,
}

/// An item in a listing of the chain: a single object or a bundle.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Part {
    /// The index of the first entry.
    pub first: u64,
    /// For a bundle, the index after its last entry. `None` for a single object, whose name has no end.
    pub end: Option<u64>,
    /// The size in the object store.
    pub bytes: u64,
}

/// The outcome of a conditional write to the chain.
pub(super) enum Put {
    Created,
    /// An object with the same content was there.
    Identical,
    /// Another object was there.
    Exists(Object),
}

/// The first index of an object, and the result of decoding the object.
pub type Found = (u64, Result<Object, Error>);

impl Chain {
    /// Lists the parts that begin at `from` or later, in order. Costs one listing.
    ///
    /// Parts that are merged during the listing may be missing. Parts after the second newest snapshot are
    /// never merged, so they are always listed.
    pub async fn parts(&self, from: u64) -> Result<Vec<Part>, Error> {
        let root = self.archive_id.path();
        // The listing starts after this path. Index 0 has no predecessor.
        let after = from.checked_sub(1).map(|before| self.archive_id.object(before));
        let depth = root.parts().count() + 1;
        let part = |path: &Path, bytes| {
            let name = path.filename().filter(|_| path.parts().count() == depth)?;
            Part::named(name, bytes).filter(|part| part.first >= from)
        };
        let mut parts = self.store.list_after(&root, after.as_ref(), part).await?;
        parts.sort_by_key(|part| (part.first, Reverse(part.end)));
        Ok(parts)
    }

    /// Returns the object that begins at `first`, if it exists.
    pub async fn get(&self, first: u64) -> Result<Option<Object>, Error> {
        match self.get_once(first).await {
            Err(Error::Damaged { .. }) => self.get_once(first).await,
            found => found,
        }
    }

    async fn get_once(&self, first: u64) -> Result<Option<Object>, Error> {
        match self.store.get(&self.archive_id.object(first)).await? {
            Some(found) => self.decode(first, found).await.map(Some),
            None => Ok(None),
        }
    }

    /// Returns the objects in a part, or `None` if the part was deleted.
    pub async fn read(&self, part: Part) -> Result<Option<Vec<Found>>, Error> {
        let read = self.read_once(part).await?;
        let is_damaged = |(_, object): &Found| matches!(object, Err(Error::Damaged { .. }));
        match read.iter().flatten().any(is_damaged) {
            true => self.read_once(part).await,
            false => Ok(read),
        }
    }

    /// Whether a part contains the entry at `index` or a later one.
    pub(super) async fn reaches(&self, part: Part, index: u64) -> Result<bool, Error> {
        let has = |(_, object): &Found| matches!(object, Ok(Object::Entries(entries)) if entries.last().is_some_and(|last| last.index >= index));
        Ok(self.read(part).await?.iter().flatten().any(has))
    }

    async fn read_once(&self, part: Part) -> Result<Option<Vec<Found>>, Error> {
        let path = self.path(part);
        let Some(found) = self.store.get(&path).await? else {
            return Ok(None);
        };
        let archive_id = self.archive_id.clone();
        let read = tokio::task::spawn_blocking(move || {
            let objects = match part.end {
                None => Ok(vec![(part.first, found)]),
                Some(_) => bundle::decode(&path, &found),
            };
            match objects {
                Ok(objects) => objects
                    .iter()
                    .map(|(first, object)| (*first, object::decode(&archive_id, *first, object)))
                    .collect(),
                Err(error) => vec![(part.first, Err(error))],
            }
        });
        read.await.map(Some).map_err(|_| Error::Stopped)
    }

    /// Puts an object at `first` if absent. Returns the existing object if a different one is there.
    pub async fn put(&self, first: u64, content: Bytes) -> Result<Option<Object>, Error> {
        Ok(match self.create(first, content).await? {
            Put::Created | Put::Identical => None,
            Put::Exists(found) => Some(found),
        })
    }

    /// Like [`Chain::put`], but also tells whether this call created the object.
    pub(super) async fn create(&self, first: u64, content: Bytes) -> Result<Put, Error> {
        let path = self.archive_id.object(first);
        Ok(match self.store.put_if_absent(&path, content).await? {
            PutOutcome::Created => Put::Created,
            PutOutcome::Ours => Put::Identical,
            PutOutcome::Exists(found) => Put::Exists(self.decode(first, found).await?),
        })
    }

    /// Decodes on the blocking pool: checksums over megabytes would stall a thread that serves connections.
    async fn decode(&self, first: u64, found: Bytes) -> Result<Object, Error> {
        let archive_id = self.archive_id.clone();
        let decoded = tokio::task::spawn_blocking(move || object::decode(&archive_id, first, &found));
        decoded.await.map_err(|_| Error::Stopped)?
    }

    /// The path of a part in the object store.
    pub(super) fn path(&self, part: Part) -> Path {
        match part.end {
            None => self.archive_id.object(part.first),
            Some(end) => self
                .archive_id
                .path()
                .join(format!("{:020}-{end:020}", part.first)),
        }
    }

    /// Deletes `parts` and returns their number.
    pub(super) async fn delete(&self, parts: &[Part]) -> Result<u64, Error> {
        let paths = parts.iter().map(|part| self.path(*part)).collect();
        self.store.delete_all(paths).await?;
        Ok(parts.len() as u64)
    }
}

impl Part {
    fn named(name: &str, bytes: u64) -> Option<Part> {
        let (first, end) = match name.split_once('-') {
            Some((first, end)) => (first, Some(end.parse().ok()?)),
            None => (name, None),
        };
        Some(Part {
            first: first.parse().ok()?,
            end,
            bytes,
        })
    }
}

/// Splits the complete, ordered listing into the chain and the redundant parts. A part is redundant if a
/// bundle covers it. That happens when a merge stopped before it deleted the originals, or when a slow writer
/// put the part late.
pub(super) fn sort_out(parts: Vec<Part>) -> (Vec<Part>, Vec<Part>) {
    let mut bundled = 0;
    parts.into_iter().partition(|part| {
        let is_beside = part.end.unwrap_or(part.first + 1) <= bundled;
        bundled = bundled.max(part.end.unwrap_or(0));
        !is_beside
    })
}

/// Returns the parts of the complete, ordered listing that may contain entries from `next` on.
pub(super) fn behind(parts: Vec<Part>, next: u64) -> Vec<Part> {
    let (mut chain, _) = sort_out(parts);
    // Of the parts that begin at or before `next`, only the last can extend past it.
    let begins_before = chain.partition_point(|part| part.first <= next);
    chain.drain(..begins_before.saturating_sub(1));
    chain
}

/// Returns the part before those of [`behind`], which may overlap the first of them. After a gap, one leader
/// continues after its snapshot, while a successor that still has the log may continue from the old end of
/// the chain.
pub(super) fn overlapping(parts: Vec<Part>, next: u64) -> Option<Part> {
    let (chain, _) = sort_out(parts);
    let begins_before = chain.partition_point(|part| part.first <= next);
    begins_before.checked_sub(2).map(|place| chain[place])
}

/// Returns the parts of the complete, ordered listing that have no entry from `next` on. The newest object is
/// never included, because its end is unknown.
pub(super) fn before(parts: &[Part], next: u64) -> Vec<Part> {
    let after = parts.iter().skip(1).map(|after| Some(after.first)).chain([None]);
    let is_over = |part: &Part, after: Option<u64>| part.end.or(after).is_some_and(|end| end <= next);
    let old = parts
        .iter()
        .zip(after)
        .filter(|(part, after)| is_over(part, *after));
    old.map(|(part, _)| *part).collect()
}

/// Plans bundles for the objects that end before `next`. Returns each bundle with its objects: as many
/// neighbours as fit into [`OBJECT_BYTES`].
pub(super) fn mergeable(chain: &[Part], next: u64) -> Vec<(Part, Vec<Part>)> {
    let mut merged: Vec<(Part, Vec<Part>)> = Vec::new();
    let mut is_open = false;
    for pair in chain.windows(2) {
        let (part, end) = (pair[0], pair[1].first);
        if end > next {
            break;
        }
        if part.end.is_some() {
            is_open = false;
            continue;
        }
        match merged.last_mut().filter(|_| is_open) {
            Some((whole, objects)) if whole.bytes + part.bytes <= OBJECT_BYTES as u64 => {
                (whole.end, whole.bytes) = (Some(end), whole.bytes + part.bytes);
                objects.push(part);
            }
            _ => {
                let whole = Part {
                    end: Some(end),
                    ..part
                };
                merged.push((whole, vec![part]));
            }
        }
        is_open = true;
    }
    merged.retain(|(_, objects)| objects.len() > 1);
    merged
}

/// How many of `parts` a replay requests at the same time. Small objects cost only their round trips.
pub(super) fn prefetched(parts: &[Part]) -> usize {
    const BYTES_MAX: u64 = 32 << 20;
    let largest = parts.iter().map(|part| part.bytes).max().unwrap_or(0);
    (BYTES_MAX / largest.max(1)).clamp(2, 32) as usize
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::collections::BTreeMap;

    /// What a store has: parts, and where each really ends.
    #[derive(Clone, Debug, Default)]
    struct Stored(BTreeMap<(u64, Option<u64>), (u64, u64)>);

    impl Stored {
        fn add(&mut self, part: Part, end: u64) {
            self.0.entry((part.first, part.end)).or_insert((part.bytes, end));
        }

        fn delete(&mut self, part: &Part) {
            self.0.remove(&(part.first, part.end));
        }

        fn parts(&self) -> Vec<Part> {
            let part =
                |(&(first, end), &(bytes, _)): (&(u64, Option<u64>), &(u64, u64))| Part { first, end, bytes };
            let mut parts: Vec<Part> = self.0.iter().map(part).collect();
            parts.sort_by_key(|part| (part.first, Reverse(part.end)));
            parts
        }

        /// How far a reader comes that goes on at `next`, and how many parts it reads.
        fn read(&self, mut next: u64) -> (u64, usize) {
            let parts = behind(self.parts(), next);
            for part in &parts {
                let (_, end) = self.0[&(part.first, part.end)];
                if part.first <= next {
                    next = next.max(end);
                }
            }
            (next, parts.len())
        }
    }

    /// What happens when a snapshot is taken.
    #[derive(Clone, Debug)]
    struct Hour {
        /// Entries and size of each object since the one before.
        objects: Vec<(u64, u64)>,
        /// How many steps the merge completes before it crashes.
        steps: usize,
        /// An object that a leader of long ago puts where one was merged: which, and its entries.
        stale: (prop::sample::Index, u64),
    }

    fn hours() -> impl Strategy<Value = Vec<Hour>> {
        let objects = prop::collection::vec((1u64..20, 1..OBJECT_BYTES as u64 / 2), 1..12);
        let hour = (objects, 0usize..20, any::<prop::sample::Index>(), 1u64..40);
        let hour = hour.prop_map(|(objects, steps, at, entries)| Hour {
            objects,
            steps,
            stale: (at, entries),
        });
        prop::collection::vec(hour, 1..8)
    }

    /// Merges as upkeep does, and dies after some steps.
    fn merge(stored: &mut Stored, next: u64, steps: usize) -> bool {
        let (chain, beside) = sort_out(stored.parts());
        let mut left = steps;
        let mut go_on = || {
            left = left.saturating_sub(1);
            left > 0
        };
        for part in beside {
            stored.delete(&part);
            if !go_on() {
                return false;
            }
        }
        for (whole, objects) in mergeable(&chain, next) {
            stored.add(whole, whole.end.expect("a bundle's"));
            for object in &objects {
                if !go_on() {
                    return false;
                }
                stored.delete(object);
            }
        }
        true
    }

    proptest! {
        #[test]
        fn a_reader_misses_nothing_wherever_merging_died(hours in hours(), kept in any::<prop::sample::Index>()) {
            let (mut stored, mut end, mut snapshots) = (Stored::default(), 0, vec![0]);
            let mut begun = Vec::new();
            for hour in &hours {
                for (entries, bytes) in &hour.objects {
                    begun.push(end);
                    stored.add(Part { first: end, end: None, bytes: *bytes }, end + entries);
                    end += entries;
                }
                // All before the snapshot before the newest.
                let next = *snapshots.last().expect("one");
                snapshots.push(end);
                merge(&mut stored, next, hour.steps);
                // A leader from when the chain ended here knows entries only up to the snapshot.
                let (at, entries) = &hour.stale;
                let first = begun[at.index(begun.len())];
                if first < next {
                    let last = (first + entries).min(next);
                    stored.add(Part { first, end: None, bytes: 1 }, last);
                }
                for from in &snapshots {
                    prop_assert_eq!(stored.read(*from).0, end, "from {}: {:?}", from, stored);
                }
            }
            // What is old goes, and nothing that is needed.
            let cut = snapshots[kept.index(snapshots.len())];
            for part in before(&stored.parts(), cut) {
                stored.delete(&part);
            }
            for from in snapshots.iter().filter(|from| **from >= cut) {
                prop_assert_eq!(stored.read(*from).0, end, "from {} after {}: {:?}", from, cut, stored);
            }
        }

        #[test]
        fn merging_leaves_few_objects(hours in hours()) {
            let (mut stored, mut end, mut bytes) = (Stored::default(), 0, 0);
            for hour in &hours {
                for (entries, size) in &hour.objects {
                    stored.add(Part { first: end, end: None, bytes: *size }, end + entries);
                    (end, bytes) = (end + entries, bytes + size);
                }
                prop_assert!(merge(&mut stored, end, usize::MAX));
            }
            // The newest object, one for each time, and as many as any two neighbours fill.
            let most = 1 + 2 * hours.len() as u64 + 2 * bytes / OBJECT_BYTES as u64;
            prop_assert!(stored.0.len() as u64 <= most, "{} of {}", stored.0.len(), most);
        }
    }
}
