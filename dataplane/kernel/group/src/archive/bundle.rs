//! A *bundle* merges consecutive old objects of a chain into one, so that the archive has fewer objects.
//!
//! ```text
//! archive/<group>/<incarnation>/<first index>-<end>     covers the entries from <first index> to <end> - 1
//! "ORIONBND" · format u32 · count u32
//! index*     first index u64 · length u32
//! object*    unchanged, with its own checksums
//! trailer    XXH3-64 of everything before · "ORIONEND"
//! ```
//! Integers are little-endian. Objects are copied unchanged, so each keeps its own `complete_until_ms`.
//!
//! Bundles keep the number of objects, and so the list requests of a recovery, small. The originals are
//! deleted only after the bundle exists.
//!
//! INVARIANT: a bundle contains only objects that decode and that are contiguous up to `end`, because the
//! originals are deleted afterwards. A listing can miss objects while another node merges, and the bundle
//! must not claim to cover those. Tested by `nothing_damaged_and_no_gap_is_bundled`.

use super::Error;
use super::object::{self, ArchiveId, Object};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use object_store::path::Path;
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

const MAGIC: &[u8; 8] = b"ORIONBND";
const END: &[u8; 8] = b"ORIONEND";
const FORMAT: u32 = 1;
const HEADER: usize = 8 + 4 + 4;
const INDEX: usize = 8 + 4;
const TRAILER: usize = 8 + 8;

/// Encodes `objects`, each with its first index, as a bundle. `end` is the index after their last entry.
pub(super) fn encode(archive_id: &ArchiveId, objects: &[(u64, Bytes)], end: u64) -> Result<Bytes, Error> {
    let ends = objects.iter().skip(1).map(|(first, _)| *first).chain([end]);
    for ((first, object), end) in objects.iter().zip(ends) {
        let last = match object::decode(archive_id, *first, object)? {
            Object::Entries(entries) => entries.last(),
            Object::Seal(_) => None,
        };
        if last.is_none_or(|last| last.index + 1 != end) {
            let detail =
                format!("its last entry is not the one before index {end}, where the next object begins");
            return Err(Error::damaged(&archive_id.object(*first), &detail));
        }
    }
    let bytes: usize = objects.iter().map(|(_, object)| INDEX + object.len()).sum();
    let mut out = BytesMut::with_capacity(HEADER + bytes + TRAILER);
    out.put_slice(MAGIC);
    out.put_u32_le(FORMAT);
    out.put_u32_le(objects.len() as u32);
    for (first, object) in objects {
        out.put_u64_le(*first);
        out.put_u32_le(object.len() as u32);
    }
    objects.iter().for_each(|(_, object)| out.put_slice(object));
    let sum = xxh3_64(&out);
    out.put_u64_le(sum);
    out.put_slice(END);
    Ok(out.freeze())
}

/// Splits the bundle at `path` into its objects, each with its first index.
pub(super) fn decode(path: &Path, bundle: &Bytes) -> Result<Vec<(u64, Bytes)>, Error> {
    let damaged = || Error::damaged(path, "checksum mismatch, or not a valid bundle");
    if bundle.len() < HEADER + TRAILER || &bundle[..8] != MAGIC {
        return Err(damaged());
    }
    let (body, mut trailer) = (bundle.len() - TRAILER, bundle.slice(bundle.len() - TRAILER..));
    let mut rest = bundle.slice(8..body);
    if trailer.get_u64_le() != xxh3_64(&bundle[..body]) || &trailer[..] != END {
        return Err(damaged());
    }
    let format = rest.get_u32_le();
    if format != FORMAT {
        return Err(Error::Format {
            path: path.clone(),
            format,
        });
    }
    let count = rest.get_u32_le() as usize;
    if rest.len() / INDEX < count {
        return Err(damaged());
    }
    let mut index = rest.split_to(count * INDEX);
    let mut objects = Vec::with_capacity(count);
    while index.has_remaining() {
        let (first, length) = (index.get_u64_le(), index.get_u32_le() as usize);
        if rest.len() < length {
            return Err(damaged());
        }
        objects.push((first, rest.split_to(length)));
    }
    Ok(objects)
}

/// The first index and the place of each object in a bundle of `bytes`, from its beginning alone. Returns
/// `None` if `head` does not have the whole index.
pub(super) fn places(mut head: Bytes, bytes: u64) -> Option<Vec<(u64, Range<u64>)>> {
    let mut header = (head.len() >= HEADER).then(|| head.split_to(HEADER))?;
    let is_known = header.split_to(8) == MAGIC[..] && header.get_u32_le() == FORMAT;
    let count =
        Some(header.get_u32_le() as usize).filter(|count| is_known && head.len() / INDEX >= *count)?;
    let mut end = (HEADER + count * INDEX) as u64;
    let places = Vec::from_iter((0..count).map(|_| {
        let first = head.get_u64_le();
        let start = end;
        end += u64::from(head.get_u32_le());
        (first, start..end)
    }));
    (end + TRAILER as u64 == bytes).then_some(places)
}

#[cfg(test)]
mod tests {
    use super::super::object::tests::archive_id;
    use super::*;
    use openraft::EntryPayload;
    use openraft::entry::RaftEntry;
    use orion_raft::log;
    use orion_raft::raft::Entry;
    use uuid::Uuid;

    fn object(first: u64, entries: u64) -> (u64, Bytes) {
        let entry = |index| Entry::new(log::log_id(1, 1, index), EntryPayload::Blank);
        let entries: Vec<Entry> = (first..first + entries).map(entry).collect();
        (first, object::encode(&archive_id(), &entries, first))
    }

    #[test]
    fn objects_round_trip_and_damage_is_found() {
        let (path, objects) = (
            Path::from("a/1-9"),
            vec![object(1, 2), object(3, 5), object(8, 1)],
        );
        let whole = encode(&archive_id(), &objects, 9).expect("intact");
        assert_eq!(decode(&path, &whole).expect("intact"), objects);
        let found = places(whole.slice(..60), whole.len() as u64).expect("the index");
        let content = |(first, place): (u64, Range<u64>)| {
            (first, whole.slice(place.start as usize..place.end as usize))
        };
        assert_eq!(Vec::from_iter(found.into_iter().map(content)), objects);
        assert_eq!(places(whole.slice(..40), whole.len() as u64), None);
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            assert!(decode(&path, &damaged.into()).is_err(), "bit {bit}");
        }
        for length in 0..whole.len() {
            assert!(decode(&path, &whole.slice(..length)).is_err(), "{length} bytes");
        }
    }

    #[test]
    fn nothing_damaged_and_no_gap_is_bundled() {
        let bundled = |objects: &[(u64, Bytes)], end| encode(&archive_id(), objects, end).is_ok();
        let (one, two) = (object(1, 2), object(3, 4));
        assert!(bundled(&[one.clone(), two.clone()], 7));
        assert!(!bundled(&[one.clone(), two.clone()], 8), "there is more");
        assert!(!bundled(&[one.clone(), object(4, 3)], 7), "one is missing");
        assert!(!bundled(&[(7, one.1.clone())], 9), "it is another one's");
        let mut damaged = two.1.to_vec();
        damaged[two.1.len() / 2] ^= 1;
        assert!(!bundled(&[one.clone(), (3, damaged.into())], 7));
        let seal = object::encode_seal(&archive_id(), 3, Uuid::new_v4());
        assert!(!bundled(&[one, (3, seal)], 4));
    }
}
