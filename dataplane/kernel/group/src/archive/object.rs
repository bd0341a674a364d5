//! The format of an archive object: consecutive committed entries of a group, grouped by database.
//!
//! ```text
//! "ORIONARC" · format u32 · 0 u32
//! block*     entries of one database in index order; the first block may hold the group's own entries
//!   entry*     index u64 · length u32 · the entry in log format (`log::stored`), with its own checksum
//! footer     protobuf `Footer`: group, incarnation, entry range, and a block index with checksums
//! trailer    length of the footer u32 · XXH3-64 of everything before the trailer · "ORIONEND"
//! ```
//! Integers are little-endian. A batch counts among the group's own entries.
//!
//! The footer repeats the group, incarnation and first index from the path, so that an object copied to
//! another name is rejected.
//!
//! A *seal* has no blocks and no entries. It records the id of the recovery operation that wrote it.
//!
//! Every format version must end with this trailer. Otherwise damage could be mistaken for an unknown format,
//! which aborts a recovery.
//!
//! LIMIT: an object is encoded and decoded entirely in memory. The writer ends it at [`OBJECT_BYTES`], or
//! after a single entry that is larger.

use super::Error;
use bytes::{BufMut, Bytes, BytesMut};
use object_store::path::Path;
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use orion_api::{DatabaseId, Epoch, GroupName, Version};
use orion_core::entry::{Kind, Proposal};
use orion_raft::log::{self, LogIdMessage};
use orion_raft::raft::{Entry, LogId};
use orion_storage::owner::Incarnation;
use prost::Message;
use std::collections::BTreeMap;
use uuid::Uuid;
use xxhash_rust::xxh3::xxh3_64;

/// The size of entries at which the writer ends an object.
pub(crate) const OBJECT_BYTES: usize = 16 << 20;

const MAGIC: &[u8; 8] = b"ORIONARC";
const END: &[u8; 8] = b"ORIONEND";
const FORMAT: u32 = 1;
const HEADER: usize = 16;
const TRAILER: usize = 4 + 8 + 8;
/// The size of the index and length that precede each entry.
const ENTRY_PREFIX: usize = 8 + 4;
/// An upper estimate for one block's record in the footer, and for the rest of the footer with the trailer.
const FOOTER_PART: usize = 256;
/// The log includes a node-local group number in each entry's checksum. The archive always uses this one.
const GROUP: u32 = 0;

/// Identifies the archive of one incarnation of a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ArchiveId {
    /// The name of the group.
    pub group: GroupName,
    /// The incarnation of the group's log.
    pub incarnation: Incarnation,
}

impl ArchiveId {
    /// The prefix of the archive's objects.
    pub fn path(&self) -> Path {
        Path::from_iter([
            "archive",
            self.group.as_str(),
            &format!("{:020}", self.incarnation.0),
        ])
    }

    /// The path of the object that begins at index `first`.
    pub fn object(&self, first: u64) -> Path {
        self.path().join(format!("{first:020}"))
    }
}

/// The decoded content of an archive object.
#[derive(Clone, Debug)]
pub enum Object {
    /// Consecutive entries in index order.
    Entries(Entries),
    /// The permanent end of the chain, with the id of the recovery operation that wrote it.
    Seal(Uuid),
}

/// The consecutive entries of one object.
#[derive(Clone, Debug)]
pub struct Entries {
    /// The entries in index order. Never empty.
    pub entries: Vec<Entry>,
    /// Every write acknowledged before this time is in this object or an earlier one. Unix milliseconds on
    /// the writer's wall clock, or 0 if unknown.
    pub complete_until_ms: u64,
    /// The block index from the footer.
    pub(crate) blocks: Vec<Block>,
}

impl Entries {
    /// The log id of the last entry.
    pub fn last(&self) -> Option<LogId> {
        self.entries.last().map(RaftEntry::log_id)
    }
}

/// Describes the entries of one database in an object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Block {
    /// The database, or `None` for the group's own entries.
    pub(crate) database: Option<DatabaseId>,
    /// The epoch of the last commit.
    pub(crate) epoch: Epoch,
    /// The version that the first commit created, or 0 if the block has no commit.
    pub(crate) first_version: Version,
    /// The version that the last commit created.
    pub(crate) last_version: Version,
    /// The byte offset of the block in the object.
    pub(crate) offset: u64,
    /// The length of the block in bytes.
    pub(crate) length: u64,
}

#[derive(Clone, PartialEq, prost::Message)]
struct Footer {
    #[prost(string, tag = "1")]
    group: String,
    #[prost(uint64, tag = "2")]
    incarnation: u64,
    #[prost(uint64, tag = "3")]
    first_index: u64,
    #[prost(message, optional, tag = "4")]
    last: Option<LogIdMessage>,
    #[prost(uint64, tag = "5")]
    complete_until_ms: u64,
    #[prost(message, repeated, tag = "6")]
    blocks: Vec<BlockMessage>,
    /// The 16-byte operation id in a seal. Empty in any other object.
    #[prost(bytes = "bytes", tag = "7")]
    sealed_by: Bytes,
    /// The XXH3-64 of this message without this field, for a reader of single blocks. Earlier releases omit
    /// it.
    #[prost(fixed64, optional, tag = "8")]
    sum: Option<u64>,
}

#[derive(Clone, PartialEq, prost::Message)]
struct BlockMessage {
    /// The 16-byte database id. Empty for the group's own entries.
    #[prost(bytes = "bytes", tag = "1")]
    database: Bytes,
    #[prost(uint64, tag = "2")]
    epoch: u64,
    #[prost(uint64, tag = "3")]
    first_version: u64,
    #[prost(uint64, tag = "4")]
    last_version: u64,
    #[prost(uint64, tag = "5")]
    offset: u64,
    #[prost(uint64, tag = "6")]
    length: u64,
    #[prost(fixed64, tag = "7")]
    sum: u64,
}

/// Encodes `entries` as an object. They must be consecutive and not empty.
pub fn encode(archive_id: &ArchiveId, entries: &[Entry], complete_until_ms: u64) -> Bytes {
    let mut bytes = HEADER + FOOTER_PART;
    let mut parts: BTreeMap<Option<DatabaseId>, Part<'_>> = BTreeMap::new();
    for entry in entries {
        let (database, commit) = place(entry);
        parts.entry(database).or_default().add(entry, commit);
        bytes += ENTRY_PREFIX + log::entry_size(entry);
    }
    let mut out = BytesMut::with_capacity(bytes + FOOTER_PART * parts.len());
    begin(&mut out);
    let write = |(database, part): (_, Part<'_>)| part.write(database, &mut out);
    let blocks = parts.into_iter().map(write).collect();
    let mut footer = Footer {
        group: archive_id.group.to_string(),
        incarnation: archive_id.incarnation.0,
        first_index: entries.first().map_or(0, RaftEntry::index),
        last: entries.last().map(|last| last.log_id().into()),
        complete_until_ms,
        blocks,
        ..Footer::default()
    };
    footer.sum = Some(xxh3_64(&footer.encode_to_vec()));
    end(out, &footer)
}

/// Encodes a seal that ends the chain at `index`.
pub fn encode_seal(archive_id: &ArchiveId, index: u64, operation: Uuid) -> Bytes {
    let mut out = BytesMut::new();
    begin(&mut out);
    let footer = Footer {
        group: archive_id.group.to_string(),
        incarnation: archive_id.incarnation.0,
        first_index: index,
        sealed_by: Bytes::copy_from_slice(operation.as_bytes()),
        ..Footer::default()
    };
    end(out, &footer)
}

/// Decodes the object at index `first` in the archive `archive_id`.
///
/// INVARIANT: the returned entries have passed the object, block and entry checksums. They match the object's
/// name and have no gap. Tested by `any_flipped_bit_or_cut_is_found` and
/// `a_footer_of_another_length_is_refused`.
pub(crate) fn decode(archive_id: &ArchiveId, first: u64, object: &Bytes) -> Result<Object, Error> {
    let path = archive_id.object(first);
    let damaged = |detail: &str| Error::Damaged {
        path: path.clone(),
        detail: detail.to_owned(),
    };
    let footer = footer(&path, object)?;
    let is_meant = footer.group == archive_id.group.as_str()
        && footer.incarnation == archive_id.incarnation.0
        && footer.first_index == first;
    if !is_meant {
        return Err(damaged(
            "its group, incarnation or first index does not match its path",
        ));
    }
    if !footer.sealed_by.is_empty() {
        let operation = footer.sealed_by.as_ref().try_into();
        let operation = operation.map_err(|_| damaged("the seal has an invalid operation id"))?;
        return Ok(Object::Seal(Uuid::from_bytes(operation)));
    }
    let mut entries = Vec::new();
    let mut blocks = Vec::with_capacity(footer.blocks.len());
    for block in &footer.blocks {
        let bytes = slice(object, block).ok_or_else(|| damaged("a block is out of bounds"))?;
        if xxh3_64(&bytes) != block.sum {
            return Err(damaged("checksum mismatch in a block"));
        }
        read_block(bytes, &mut entries).map_err(|detail| damaged(&detail))?;
        blocks.push(known(block).ok_or_else(|| damaged("a block has an invalid database id"))?);
    }
    entries.sort_by_key(RaftEntry::index);
    let indexes = entries.iter().map(RaftEntry::index);
    let is_whole = indexes.eq(first..first + entries.len() as u64);
    let last = entries.last().map(RaftEntry::log_id);
    if !is_whole || last.is_none() || last != footer.last.map(LogId::from) {
        return Err(damaged("its entries do not match the index range in its footer"));
    }
    Ok(Object::Entries(Entries {
        entries,
        complete_until_ms: footer.complete_until_ms,
        blocks,
    }))
}

/// The verified footer of an object, of which only the end was read.
pub(super) struct Index(Footer);

impl Index {
    /// Returns `None` unless `tail` ends with a sound footer that has its own checksum.
    pub(super) fn read(archive_id: &ArchiveId, first: u64, tail: &Bytes) -> Option<Index> {
        let body = tail.len().checked_sub(TRAILER)?;
        let length = u32::from_le_bytes(tail[body..body + 4].try_into().ok()?) as usize;
        let mut footer = Footer::decode(tail.slice(body.checked_sub(length)?..body)).ok()?;
        let is_sound = footer.sum.take() == Some(xxh3_64(&footer.encode_to_vec()));
        let is_meant = (&*footer.group, footer.incarnation, footer.first_index)
            == (archive_id.group.as_str(), archive_id.incarnation.0, first);
        (is_sound && is_meant).then_some(Index(footer))
    }

    pub(super) fn blocks(&self) -> Option<Vec<Block>> {
        self.0.blocks.iter().map(known).collect()
    }

    /// The entries in some blocks, each given with its position in [`Index::blocks`]. A heartbeat stands in
    /// for the object's last entry if that is in another block.
    pub(super) fn entries(&self, read: Vec<(usize, Bytes)>) -> Option<Entries> {
        let mut entries = Vec::new();
        let mut blocks = Vec::new();
        for (position, bytes) in read {
            let block = self
                .0
                .blocks
                .get(position)
                .filter(|block| block.sum == xxh3_64(&bytes))?;
            read_block(bytes, &mut entries).ok()?;
            blocks.push(known(block)?);
        }
        entries.sort_by_key(RaftEntry::index);
        let last = LogId::from(self.0.last?);
        if entries.last().map(RaftEntry::log_id) != Some(last) {
            entries.push(Entry::new(
                last,
                EntryPayload::Normal(Proposal::new(Kind::Heartbeat(()))),
            ));
        }
        Some(Entries {
            entries,
            complete_until_ms: self.0.complete_until_ms,
            blocks,
        })
    }
}

/// Returns the database that an entry belongs to and, for a commit, the epoch and version that it creates.
fn place(entry: &Entry) -> (Option<DatabaseId>, Option<(Epoch, Version)>) {
    let EntryPayload::Normal(proposal) = &entry.payload else {
        return (None, None);
    };
    let id = |bytes: &Bytes| bytes.as_ref().try_into().ok().map(DatabaseId::from_bytes);
    match &proposal.command.kind {
        Some(Kind::Commit(commit)) => match commit.body() {
            Ok(body) => (body.database(), Some((body.epoch(), body.base_version().next()))),
            Err(_) => (None, None),
        },
        Some(Kind::Pages(pages)) => (id(&pages.database), None),
        Some(Kind::Create(create)) => (id(&create.database), None),
        Some(Kind::Import(import)) => (id(&import.create.database), None),
        Some(Kind::Drop(drop)) => (id(&drop.database), None),
        Some(Kind::Purged(purged)) => (id(&purged.database), None),
        Some(Kind::Materialized(materialized)) => (id(&materialized.database), None),
        Some(Kind::Unpin(unpin)) => (id(&unpin.database), None),
        Some(Kind::SetLimits(limits)) => (id(&limits.database), None),
        Some(Kind::SetTokenKeys(set)) => (id(&set.database), None),
        Some(Kind::SetPolicy(set)) => (id(&set.database), None),
        Some(Kind::SetControls(set)) => (id(&set.database), None),
        Some(Kind::SetReplica(set)) => (id(&set.database), None),
        Some(Kind::Move(step)) => (id(&step.database), None),
        Some(Kind::Adopt(adopt)) => (id(&adopt.database), None),
        Some(Kind::Claimed(claimed)) => (id(&claimed.database), None),
        Some(Kind::BasesDeleted(deleted)) => (id(&deleted.database), None),
        Some(
            Kind::SetFormatLevel(_)
            | Kind::SetSigningKey(_)
            | Kind::Archived(_)
            | Kind::SetObject(_)
            | Kind::End(_)
            | Kind::Heartbeat(())
            | Kind::Inherit(_)
            | Kind::AddUsage(_)
            | Kind::Follow(_)
            | Kind::Batch(_)
            | Kind::Forget(_),
        )
        | None => (None, None),
    }
}

/// The databases of the commits in a batch, which the block index does not show.
pub(super) fn batched_commits(entry: &Entry) -> impl Iterator<Item = DatabaseId> {
    let commands = match &entry.payload {
        EntryPayload::Normal(proposal) if matches!(proposal.command.kind, Some(Kind::Batch(_))) => {
            proposal.command.each()
        }
        _ => &[],
    };
    commands.iter().filter_map(|command| match &command.kind {
        Some(Kind::Commit(commit)) => commit.body().ok()?.database(),
        _ => None,
    })
}

/// A block under construction.
#[derive(Default)]
struct Part<'a> {
    entries: Vec<&'a Entry>,
    epoch: u64,
    first_version: u64,
    last_version: u64,
}

impl<'a> Part<'a> {
    fn add(&mut self, entry: &'a Entry, commit: Option<(Epoch, Version)>) {
        if let Some((epoch, version)) = commit {
            if self.first_version == 0 {
                self.first_version = version.0;
            }
            (self.epoch, self.last_version) = (epoch.0, version.0);
        }
        self.entries.push(entry);
    }

    fn write(self, database: Option<DatabaseId>, out: &mut BytesMut) -> BlockMessage {
        let offset = out.len();
        for entry in self.entries {
            let stored = log::encode_entry(GROUP, entry);
            out.put_u64_le(entry.index());
            out.put_u32_le(stored.len() as u32);
            out.put_slice(&stored);
        }
        BlockMessage {
            database: database.map_or_else(Bytes::new, |id| Bytes::copy_from_slice(id.as_bytes())),
            epoch: self.epoch,
            first_version: self.first_version,
            last_version: self.last_version,
            offset: offset as u64,
            length: (out.len() - offset) as u64,
            sum: xxh3_64(&out[offset..]),
        }
    }
}

fn begin(out: &mut BytesMut) {
    out.put_slice(MAGIC);
    out.put_u32_le(FORMAT);
    out.put_u32_le(0);
}

fn end(mut out: BytesMut, footer: &Footer) -> Bytes {
    let footer = footer.encode_to_vec();
    out.put_slice(&footer);
    let sum = xxh3_64(&out);
    out.put_u32_le(footer.len() as u32);
    out.put_u64_le(sum);
    out.put_slice(END);
    out.freeze()
}

fn footer(path: &Path, object: &Bytes) -> Result<Footer, Error> {
    let damaged = |detail: &str| Error::Damaged {
        path: path.clone(),
        detail: detail.to_owned(),
    };
    if object.len() < HEADER + TRAILER || &object[..8] != MAGIC {
        return Err(damaged("not a log archive object, or truncated"));
    }
    let body = object.len() - TRAILER;
    let trailer = &object[body..];
    let length = u32::from_le_bytes([trailer[0], trailer[1], trailer[2], trailer[3]]) as usize;
    if &trailer[12..] != END || trailer[4..12] != xxh3_64(&object[..body]).to_le_bytes() {
        return Err(damaged("checksum mismatch, or truncated"));
    }
    let format = u32::from_le_bytes([object[8], object[9], object[10], object[11]]);
    if format != FORMAT {
        return Err(Error::Format {
            path: path.clone(),
            format,
        });
    }
    let start = body.checked_sub(length).filter(|start| *start >= HEADER);
    let start = start.ok_or_else(|| damaged("its footer is out of bounds"))?;
    let footer = Footer::decode(object.slice(start..body));
    let footer = footer.map_err(|_| damaged("its footer cannot be decoded"))?;
    // The checksum does not cover the footer length in the trailer. If that length is too large, the bytes
    // before the footer may parse as footer fields.
    let blocks_end = match footer.blocks.last() {
        Some(last) => last.offset.checked_add(last.length),
        None => Some(HEADER as u64),
    };
    if blocks_end != Some(start as u64) {
        return Err(damaged("its footer does not begin where its blocks end"));
    }
    Ok(footer)
}

fn slice(object: &Bytes, block: &BlockMessage) -> Option<Bytes> {
    let start = usize::try_from(block.offset).ok()?;
    let end = start.checked_add(usize::try_from(block.length).ok()?)?;
    (end <= object.len()).then(|| object.slice(start..end))
}

fn known(block: &BlockMessage) -> Option<Block> {
    let database = match block.database.len() {
        0 => None,
        _ => Some(DatabaseId::from_bytes(block.database.as_ref().try_into().ok()?)),
    };
    Some(Block {
        database,
        epoch: Epoch(block.epoch),
        first_version: Version(block.first_version),
        last_version: Version(block.last_version),
        offset: block.offset,
        length: block.length,
    })
}

fn read_block(mut block: Bytes, entries: &mut Vec<Entry>) -> Result<(), String> {
    while !block.is_empty() {
        let short = || "an entry is truncated".to_owned();
        let prefix = block.split_at_checked(ENTRY_PREFIX).ok_or_else(short)?.0;
        let mut number = [0; 8];
        number.copy_from_slice(&prefix[..8]);
        let index = u64::from_le_bytes(number);
        let length = u32::from_le_bytes([prefix[8], prefix[9], prefix[10], prefix[11]]) as usize;
        let end = ENTRY_PREFIX + length;
        if block.len() < end {
            return Err(short());
        }
        let stored = block.slice(ENTRY_PREFIX..end);
        entries.push(log::decode_entry(GROUP, index, stored).map_err(|error| error.to_string())?);
        block = block.slice(end..);
    }
    Ok(())
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;
    use orion_core::entry::{self, Proposal};
    use proptest::prelude::*;

    pub(in crate::archive) fn archive_id() -> ArchiveId {
        ArchiveId {
            group: "main".parse().expect("a name"),
            incarnation: Incarnation(2),
        }
    }

    /// Returns `object` as a release with another format number would write it.
    pub(in crate::archive) fn of_format(format: u32, object: &Bytes) -> Bytes {
        let mut bytes = object.to_vec();
        let body = bytes.len() - TRAILER;
        bytes[8..12].copy_from_slice(&format.to_le_bytes());
        let sum = xxh3_64(&bytes[..body]);
        bytes[body + 4..body + 12].copy_from_slice(&sum.to_le_bytes());
        bytes.into()
    }

    /// An entry of one of three databases, or of the group.
    fn entry(index: u64, what: u8, bytes: Vec<u8>) -> Entry {
        let database = Bytes::copy_from_slice(&[what % 3; 16]);
        let payload = match what % 5 {
            0 => EntryPayload::Blank,
            1 => EntryPayload::Normal(Proposal::new(Kind::SetSigningKey(entry::SetSigningKey {
                key: bytes.into(),
            }))),
            2 => EntryPayload::Normal(Proposal::new(Kind::Pages(entry::Pages {
                database,
                epoch: 1,
                ..entry::Pages::default()
            }))),
            _ => {
                let body = entry::CommitBody {
                    database,
                    epoch: 1,
                    base_version: index,
                    records: vec![entry::Record {
                        key: bytes.into(),
                        ..entry::Record::default()
                    }],
                    ..entry::CommitBody::default()
                };
                let (commit, _) = entry::Commit::link(orion_core::page::Chain::START, &body);
                EntryPayload::Normal(Proposal::new(Kind::Commit(commit)))
            }
        };
        Entry::new(log::log_id(3, 7, index), payload)
    }

    fn entries() -> impl Strategy<Value = Vec<Entry>> {
        let one = (any::<u8>(), prop::collection::vec(any::<u8>(), 0..40));
        (0u64..1000, prop::collection::vec(one, 1..30)).prop_map(|(first, all)| {
            let numbered = (first..).zip(all);
            numbered
                .map(|(index, (what, bytes))| entry(index, what, bytes))
                .collect()
        })
    }

    fn texts(entries: &[Entry]) -> Vec<Vec<u8>> {
        entries.iter().map(|entry| log::encode_entry(0, entry)).collect()
    }

    proptest! {
        #[test]
        fn entries_come_back_in_their_order(written in entries(), until in any::<u64>()) {
            let first = written[0].index();
            let object = encode(&archive_id(), &written, until);
            let Object::Entries(read) = decode(&archive_id(), first, &object).expect("own object") else {
                panic!("no seal")
            };
            prop_assert_eq!(texts(&read.entries), texts(&written));
            prop_assert_eq!(read.complete_until_ms, until);
            let databases: Vec<_> = read.blocks.iter().map(|block| block.database).collect();
            prop_assert!(databases.is_sorted());
            for block in read.blocks.iter().filter(|block| block.database.is_some()) {
                let commits = written.iter().map(place).filter(|(whose, _)| *whose == block.database);
                let versions: Vec<Version> = commits.filter_map(|(_, commit)| commit).map(|(_, v)| v).collect();
                let none = Version(0);
                prop_assert_eq!(block.first_version, *versions.first().unwrap_or(&none));
                prop_assert_eq!(block.last_version, *versions.last().unwrap_or(&none));
            }
        }

        #[test]
        fn any_flipped_bit_or_cut_is_found(written in entries(), at in any::<prop::sample::Index>(), bit in 0u8..8) {
            let first = written[0].index();
            let object = encode(&archive_id(), &written, 5);
            let mut flipped = object.to_vec();
            let at = at.index(flipped.len());
            flipped[at] ^= 1 << bit;
            // Bytes 12 to 16 are reserved, but the checksum covers them too.
            prop_assert!(decode(&archive_id(), first, &flipped.into()).is_err(), "bit {} of byte {}", bit, at);
            prop_assert!(decode(&archive_id(), first, &object.slice(..at)).is_err(), "cut at {}", at);
        }

        /// The checksum does not cover the length of the footer.
        #[test]
        fn a_footer_of_another_length_is_refused(written in entries(), other in any::<prop::sample::Index>()) {
            let first = written[0].index();
            let object = encode(&archive_id(), &written, 5);
            let length = object.len() - TRAILER;
            let own = u32::from_le_bytes(object[length..length + 4].try_into().expect("4 bytes"));
            let near = (own.saturating_sub(64)..own + 64).chain([other.index(object.len()) as u32]);
            for other in near.filter(|other| *other != own) {
                let mut changed = object.to_vec();
                changed[length..length + 4].copy_from_slice(&other.to_le_bytes());
                prop_assert!(decode(&archive_id(), first, &changed.into()).is_err(), "{} for {}", other, own);
            }
        }

        #[test]
        fn garbage_never_panics(mut garbage in prop::collection::vec(any::<u8>(), 0..300)) {
            let _ = decode(&archive_id(), 1, &garbage.clone().into());
            garbage.splice(0..0, *MAGIC);
            let _ = decode(&archive_id(), 1, &garbage.into());
        }
    }

    #[test]
    fn an_object_under_another_name_is_refused() {
        let object = encode(&archive_id(), &[entry(5, 0, Vec::new())], 0);
        let other = ArchiveId {
            incarnation: Incarnation(1),
            ..archive_id()
        };
        assert!(decode(&archive_id(), 5, &object).is_ok());
        assert!(matches!(
            decode(&archive_id(), 6, &object),
            Err(Error::Damaged { .. })
        ));
        assert!(matches!(decode(&other, 5, &object), Err(Error::Damaged { .. })));
    }

    #[test]
    fn an_unknown_format_is_refused_by_its_number() {
        let object = encode(&archive_id(), &[entry(5, 0, Vec::new())], 0);
        let refused = decode(&archive_id(), 5, &of_format(2, &object));
        assert!(
            matches!(refused, Err(Error::Format { format: 2, .. })),
            "{refused:?}"
        );
        let mut flipped = object.to_vec();
        flipped[8] ^= 2;
        let refused = decode(&archive_id(), 5, &flipped.into());
        assert!(matches!(refused, Err(Error::Damaged { .. })), "{refused:?}");
    }

    #[test]
    fn a_seal_names_its_owner() {
        let operation = Uuid::new_v4();
        let seal = encode_seal(&archive_id(), 9, operation);
        let read = decode(&archive_id(), 9, &seal).expect("own seal");
        assert!(matches!(read, Object::Seal(by) if by == operation), "{read:?}");
    }
}
