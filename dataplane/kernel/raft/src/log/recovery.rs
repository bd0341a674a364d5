//! Scans the segments at startup to rebuild each group's entry positions, vote, commit index and purge
//! position.

use super::Error;
use super::frame::{self, Kind};
use super::segment::{HEADER as FIRST_FRAME, Segment};
use super::stored::{LogIdMessage, VoteMessage};
use bytes::Bytes;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::path::{Path, PathBuf};

/// The metadata of a group.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct Meta {
    #[prost(string, tag = "1")]
    pub(super) name: String,
    #[prost(message, optional, tag = "2")]
    pub(super) vote: Option<VoteMessage>,
    #[prost(message, optional, tag = "3")]
    pub(super) committed: Option<LogIdMessage>,
    #[prost(message, optional, tag = "4")]
    pub(super) purged: Option<LogIdMessage>,
}

impl Meta {
    /// Whether the group, whose entries are at `positions`, has ever voted or had an entry.
    pub(super) fn is_begun(&self, positions: &VecDeque<Position>) -> bool {
        self.vote.is_some() || self.purged.is_some() || !positions.is_empty()
    }
}

/// Where an entry's bytes are.
#[derive(Clone, Copy, Debug)]
pub(super) struct Position {
    pub(super) segment: u64,
    pub(super) offset: u32,
    pub(super) len: u32,
}

/// One group as it was found.
#[derive(Debug, Default)]
pub(super) struct Found {
    pub(super) meta: Meta,
    /// Index of the first position.
    pub(super) first: u64,
    pub(super) positions: VecDeque<Position>,
}

impl Found {
    pub(super) fn next_index(&self) -> u64 {
        self.first + self.positions.len() as u64
    }

    fn truncate(&mut self, from: u64) {
        let keep = from.saturating_sub(self.first);
        self.positions
            .truncate(usize::try_from(keep).unwrap_or(usize::MAX));
    }

    fn append(&mut self, index: u64, position: Position) -> bool {
        // A purge can reach beyond the last entry: after a snapshot, or when its record was written ahead of
        // the entries. The log then continues after the purge position.
        self.drop_purged();
        if self.positions.is_empty() {
            self.first = index;
        }
        let next = index == self.next_index();
        if next {
            self.positions.push_back(position);
        }
        next
    }

    /// INVARIANT: the commit index never points past the last entry. The first frame of a segment may refer
    /// to entries of the next frame, which a crash can lose. Forgetting the index is safe, because the leader
    /// sends it again. Tested by `committed_entries_survive_a_crash_between_segments`.
    fn forget_lost_commits(&mut self) {
        let purged = self.meta.purged.map_or(0, |id| id.index);
        let last = match self.positions.is_empty() {
            true => purged,
            false => self.next_index() - 1,
        };
        self.meta.committed.take_if(|committed| committed.index > last);
    }

    /// INVARIANT: the purge position never moves back, even if a later record has an older one. That happens
    /// on a full disk, where a purge is written ahead of queued jobs (`Flusher::let_purged_go`). Tested by
    /// `a_disk_that_the_log_itself_filled_heals_by_a_purge`.
    fn learn(&mut self, meta: Meta) {
        let before = self.meta.purged;
        self.meta = meta;
        if before.map(|id| id.index) > self.meta.purged.map(|id| id.index) {
            self.meta.purged = before;
        }
    }

    fn drop_purged(&mut self) {
        let purged = self.meta.purged.map_or(0, |id| id.index + 1);
        while self.first < purged && self.positions.pop_front().is_some() {
            self.first += 1;
        }
    }
}

/// Everything that the directory held.
#[derive(Debug, Default)]
pub(super) struct Recovered {
    pub(super) segments: VecDeque<Segment>,
    pub(super) groups: BTreeMap<u32, Found>,
    /// Where the next frame goes in the last segment.
    pub(super) end: u64,
    /// Its number.
    pub(super) next_frame: u64,
    /// The last frame has records, and no seal behind it.
    pub(super) lacks_seal: bool,
}

/// Reads all segments of `dir`.
pub(super) fn recover(dir: &Path) -> Result<Recovered, Error> {
    let mut recovered = Recovered {
        end: FIRST_FRAME as u64,
        next_frame: 1,
        ..Recovered::default()
    };
    let paths = segment_paths(dir)?;
    let last = paths.len().saturating_sub(1);
    for (i, path) in paths.iter().enumerate() {
        let mut segment = Segment::open(path)?;
        if recovered
            .segments
            .back()
            .is_some_and(|before| before.sequence + 1 != segment.sequence)
        {
            return Err(corrupt(&segment, 0, "the segment before it is missing"));
        }
        let first = recovered.segments.is_empty();
        let bytes = std::fs::read(path).map_err(Error::io("read", path))?;
        recovered.read_segment(&mut segment, &bytes, first, i == last)?;
        recovered.segments.push_back(segment);
    }
    for found in recovered.groups.values_mut() {
        found.drop_purged();
        found.forget_lost_commits();
        let purged = found.meta.purged.map_or(0, |id| id.index);
        if !found.positions.is_empty()
            && found.first > purged + 1
            && let Some(first) = recovered.segments.front()
        {
            let detail = format!("entries before index {} are missing", found.first);
            return Err(corrupt(first, FIRST_FRAME, &detail));
        }
    }
    Ok(recovered)
}

/// Segment files in order; what is left of blank files is removed.
fn segment_paths(dir: &Path) -> Result<Vec<PathBuf>, Error> {
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(Error::io("list", dir))? {
        let path = entry.map_err(Error::io("list", dir))?.path();
        match path.extension().and_then(|extension| extension.to_str()) {
            // Ignore stray files that a copy may have added, such as `._<name>`.
            Some("seg") if is_numbered(&path) => paths.push(path),
            Some("blank") => std::fs::remove_file(&path).map_err(Error::io("remove", &path))?,
            _ => {}
        }
    }
    paths.sort();
    Ok(paths)
}

fn is_numbered(path: &Path) -> bool {
    let stem = path.file_stem().and_then(|stem| stem.to_str());
    stem.is_some_and(|stem| u64::from_str_radix(stem, 16).is_ok())
}

impl Recovered {
    /// Whether the log of any group [has begun](Meta::is_begun).
    pub(super) fn is_begun(&self) -> bool {
        let is_begun = |found: &Found| found.meta.is_begun(&found.positions);
        self.groups.values().any(is_begun)
    }

    fn read_segment(
        &mut self,
        segment: &mut Segment,
        bytes: &[u8],
        is_first: bool,
        is_last: bool,
    ) -> Result<(), Error> {
        let mut at = FIRST_FRAME;
        let mut frames = 0;
        while let Some(frame) = frame::read(bytes, at, segment.salt) {
            if is_first && frames == 0 {
                self.next_frame = frame.number;
            }
            if frame.number != self.next_frame
                && frames == 0
                && let Some(before) = self.segments.back()
            {
                let detail = "an invalid frame is followed by valid frames in the next segment";
                return Err(corrupt(before, self.end as usize, detail));
            }
            if frame.number != self.next_frame {
                return Err(corrupt(segment, at, "a frame is missing before this one"));
            }
            self.read_frame(segment, at, frame.payload)?;
            self.lacks_seal = !frame.payload.is_empty();
            at += frame.len;
            frames += 1;
            self.next_frame += 1;
        }
        self.end = at as u64;
        // A roll writes the first frame of a segment before anything is acknowledged from it, so only the
        // last segment may be empty or end in a torn frame.
        if let Some(behind) = valid_frame_after(bytes, at, segment.salt, self.next_frame) {
            return Err(corrupt(
                segment,
                at,
                &format!("an invalid frame before a valid one at byte {behind}"),
            ));
        }
        if !is_last && frames == 0 {
            return Err(corrupt(
                segment,
                at,
                "the segment is empty but is not the last one",
            ));
        }
        if is_last
            && bytes
                .get(at..)
                .is_some_and(|rest| rest.starts_with(&segment.continued()))
        {
            return Err(corrupt(segment, at, "the segment after it is missing"));
        }
        if is_last && frame::claim(bytes, at).is_some_and(|claim| claim.number == self.next_frame) {
            tracing::warn!(
                file = %segment.path.display(),
                offset = at,
                "the log's last write fails its checksum and is discarded: a crash tore it before it was acknowledged, or the disk has damaged it since"
            );
        }
        Ok(())
    }

    fn read_frame(&mut self, segment: &mut Segment, at: usize, payload: &[u8]) -> Result<(), Error> {
        for record in frame::records(payload) {
            let Some(record) = record else {
                return Err(corrupt(segment, at, "an unknown record"));
            };
            let offset = at + frame::HEADER + record.at;
            let found = self.groups.entry(record.group).or_default();
            let good = match record.kind {
                Kind::Entry => {
                    let newest = segment.newest.entry(record.group).or_default();
                    *newest = record.index.max(*newest);
                    let (offset, len) = (offset as u32, record.bytes.len() as u32);
                    found.append(
                        record.index,
                        Position {
                            segment: segment.sequence,
                            offset,
                            len,
                        },
                    )
                }
                Kind::Truncate => {
                    found.truncate(record.index);
                    for holds in self.segments.iter_mut().chain([&mut *segment]) {
                        holds.void(record.group, record.index);
                    }
                    true
                }
                Kind::Meta => {
                    let meta = Meta::decode(Bytes::copy_from_slice(record.bytes));
                    meta.map(|meta| found.learn(meta)).is_ok()
                }
                Kind::Committed => {
                    let id = LogIdMessage::decode(Bytes::copy_from_slice(record.bytes));
                    id.map(|id| found.meta.committed = Some(id)).is_ok()
                }
            };
            if !good {
                return Err(corrupt(
                    segment,
                    offset,
                    "a record is inconsistent with the preceding records",
                ));
            }
            if record.kind == Kind::Meta {
                found.drop_purged();
            }
        }
        Ok(())
    }
}

/// Returns the offset of a valid frame after `at` that has this salt and a number of at least `number`.
///
/// INVARIANT: the running time is linear in the segment size. A reused segment has old client data after the
/// end of the log, and every eighth byte of it could claim to start a frame of many MiB. Tested by
/// `bytes_that_look_like_frames_do_not_hold_up_a_start`.
/// LIMIT: after such data, only empty frames such as the seal are found.
fn valid_frame_after(bytes: &[u8], at: usize, salt: u64, number: u64) -> Option<usize> {
    let mut to_sum = 4 * bytes.len();
    (at..bytes.len()).step_by(frame::ALIGNMENT).find(|&at| {
        let may_be =
            |claim: &frame::Claim| claim.number >= number && claim.length <= to_sum.min(bytes.len() - at);
        let Some(claim) = frame::claim(bytes, at).filter(may_be) else {
            return false;
        };
        to_sum -= claim.length;
        frame::read(bytes, at, salt).is_some()
    })
}

fn corrupt(segment: &Segment, at: usize, detail: &str) -> Error {
    Error::CorruptSegment {
        path: segment.path.clone(),
        offset: at as u64,
        detail: detail.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checksumming every claimed frame would process 6 TiB.
    #[test]
    fn bytes_that_look_like_frames_do_not_hold_up_a_start() {
        let seal = frame::Builder::new().finish(9, 1).to_vec();
        let claim = [&seal[..4], &(4u32 << 20).to_le_bytes()].concat();
        let mut bytes = claim.repeat(1 << 21);
        assert_eq!(valid_frame_after(&bytes, 0, 1, 9), None);
        bytes.extend(seal);
        assert_eq!(valid_frame_after(&bytes, 0, 1, 9), Some(8 << 21));
    }
}
