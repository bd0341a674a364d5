//! Segment files: their header, their creation, and the indexes that decide when one can be freed.

use super::Error;
use super::frame::{u32_at, u64_at};
use orion_core::{background_io, durable};
use std::collections::HashMap;
use std::fs::{File, OpenOptions};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use xxhash_rust::xxh3::xxh3_64;

/// Bytes before the first frame.
pub(super) const HEADER: usize = 40;

/// The format that this release writes and reads.
pub(super) const FORMAT: u32 = 1;

const MAGIC: &[u8; 8] = b"ORIONLOG";

/// Bytes of a blank file that are written or freed at a time. One piece delays a frame by about 2 ms.
const PIECE: usize = 1 << 20;

/// The piece size while zeroing is throttled.
const SMALL_PIECE: usize = 256 << 10;

/// A segment that frames can be written to and read from.
#[derive(Debug)]
pub(super) struct Segment {
    pub(super) sequence: u64,
    pub(super) salt: u64,
    pub(super) len: u64,
    pub(super) file: Arc<File>,
    pub(super) path: PathBuf,
    /// Newest index of each group that has entries here.
    pub(super) newest: HashMap<u32, u64>,
}

impl Segment {
    /// Gives the blank file at `blank` this sequence: header first, durable, then the name.
    ///
    /// CRASH: a blank file with a header keeps its temporary name, and is removed when the log is opened.
    pub(super) fn name(blank: &Path, sequence: u64, salt: u64) -> Result<Segment, Error> {
        // The file may be a reused segment. Sync its rename first, or a power failure could restore the old
        // name with the new header.
        sync_parent(blank)?;
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(blank)
            .map_err(Error::io("open", blank))?;
        let len = file.metadata().map_err(Error::io("stat", blank))?.len();
        file.write_all_at(&header(sequence, salt, len), 0)
            .map_err(Error::io_or_full("write", blank))?;
        file.sync_all().map_err(Error::io("sync", blank))?;
        let path = blank.with_file_name(file_name(sequence));
        std::fs::rename(blank, &path).map_err(Error::io_or_full("rename", blank))?;
        sync_parent(&path)?;
        Ok(Segment {
            sequence,
            salt,
            len,
            file: Arc::new(file),
            path,
            newest: HashMap::new(),
        })
    }

    /// The mark that is written after the last frame once the next segment exists.
    ///
    /// INVARIANT: a log whose newest segment is missing is not mistaken for one that ends here. Tested by
    /// `a_missing_segment_is_corruption`.
    /// LIMIT: the mark is not synced, so a power failure may lose it.
    pub(super) fn continued(&self) -> [u8; 8] {
        (self.salt ^ u64::from_le_bytes(*b"CONTINUE")).to_le_bytes()
    }

    /// Records a truncation at `from`. Truncated entries do not have to be purged before the segment is
    /// freed.
    pub(super) fn void(&mut self, group: u32, from: u64) {
        if let Some(newest) = self.newest.get_mut(&group) {
            *newest = (*newest).min(from.saturating_sub(1));
        }
    }

    /// Opens what [`Segment::name`] made.
    pub(super) fn open(path: &Path) -> Result<Segment, Error> {
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(path)
            .map_err(Error::io("open", path))?;
        let len = file.metadata().map_err(Error::io("stat", path))?.len();
        let corrupt = |detail: &str| Error::CorruptSegment {
            path: path.to_owned(),
            offset: 0,
            detail: detail.to_owned(),
        };
        let mut bytes = [0; HEADER];
        file.read_exact_at(&mut bytes, 0)
            .map_err(|_| corrupt("the header is missing"))?;
        if &bytes[..8] != MAGIC {
            return Err(corrupt("this is not a log segment"));
        }
        if xxh3_64(&bytes[..32]) != u64_at(&bytes, 32) {
            return Err(corrupt("the header's checksum does not match"));
        }
        match u32_at(&bytes, 8) {
            FORMAT => {}
            format => {
                return Err(Error::UnknownFormat {
                    path: path.to_owned(),
                    format,
                });
            }
        }
        // INVARIANT: a crash never shortens a segment, so a short file is corruption and not a torn write.
        // Tested by `a_segment_that_was_cut_is_corruption`.
        let whole = u32_at(&bytes, 12);
        if len < u64::from(whole) {
            return Err(corrupt(&format!(
                "the file is truncated to {len} of its {whole} bytes"
            )));
        }
        let (sequence, salt) = (u64_at(&bytes, 16), u64_at(&bytes, 24));
        if path.file_name() != Some(file_name(sequence).as_ref()) {
            return Err(corrupt("the file has another segment's name"));
        }
        Ok(Segment {
            sequence,
            salt,
            len,
            file: Arc::new(file),
            path: path.to_owned(),
            newest: HashMap::new(),
        })
    }
}

/// Creates a durable file of `len` zero bytes. Fails with [`Error::Full`] if the disk lacks space.
///
/// `throttle` is called before each piece with the bytes written so far. It returns whether zeroing is
/// throttled.
pub(super) fn make_blank(path: &Path, len: u64, throttle: &dyn Fn(u64) -> bool) -> Result<(), Error> {
    fail::fail_point!("log::blank_full", orion_core::failpoints::strikes(path), |most| {
        // Simulates a disk with this many free bytes.
        let most = most.and_then(|most| most.parse().ok()).unwrap_or(0);
        match len > most {
            true => Err(Error::Full(path.to_owned())),
            false => write_zeros(path, len, throttle),
        }
    });
    let result = write_zeros(path, len, throttle);
    if result.is_err() {
        // Remove the partial file to return its space to the full disk.
        let _ = std::fs::remove_file(path);
    }
    result
}

fn write_zeros(path: &Path, len: u64, throttle: &dyn Fn(u64) -> bool) -> Result<(), Error> {
    let file = OpenOptions::new()
        .write(true)
        .create(true)
        .truncate(true)
        .open(path)
        .map_err(Error::io("create", path))?;
    let zeros = vec![0; PIECE];
    let mut at = 0;
    while at < len {
        let piece = if throttle(at) { SMALL_PIECE } else { PIECE };
        let part = piece.min((len - at) as usize);
        file.write_all_at(&zeros[..part], at)
            .map_err(Error::io_or_full("write", path))?;
        at += part as u64;
        // Sync each piece, so that a concurrent frame does not wait behind a whole segment. Evict it from the
        // page cache too: the zeros are never read, and each direct write would have to invalidate them.
        file.sync_data().map_err(Error::io_or_full("sync", path))?;
        durable::uncache(&file, 0, None);
        background_io::throttle(part);
    }
    file.sync_all().map_err(Error::io("sync", path))
}

/// Frees the blocks of a blank file, piece by piece.
pub(super) fn empty(blank: &Path) -> Result<(), Error> {
    // CRASH: the file may be a former segment. Sync its rename first, or it could reappear truncated under
    // its old name.
    sync_parent(blank)?;
    let opened = OpenOptions::new().write(true).open(blank);
    let file = opened.map_err(Error::io("open", blank))?;
    let mut len = file.metadata().map_err(Error::io("stat", blank))?.len();
    while len > 0 {
        len = len.saturating_sub(PIECE as u64);
        file.set_len(len).map_err(Error::io("truncate", blank))?;
    }
    Ok(())
}

/// Makes a file's name durable.
pub(super) fn sync_parent(path: &Path) -> Result<(), Error> {
    durable::sync_name(path).map_err(Error::io("sync the folder of", path))
}

fn file_name(sequence: u64) -> String {
    format!("{sequence:016x}.seg")
}

fn header(sequence: u64, salt: u64, len: u64) -> [u8; HEADER] {
    let mut bytes = [0; HEADER];
    bytes[..8].copy_from_slice(MAGIC);
    bytes[8..12].copy_from_slice(&FORMAT.to_le_bytes());
    bytes[12..16].copy_from_slice(&u32::try_from(len).unwrap_or(0).to_le_bytes());
    bytes[16..24].copy_from_slice(&sequence.to_le_bytes());
    bytes[24..32].copy_from_slice(&salt.to_le_bytes());
    let sum = xxh3_64(&bytes[..32]);
    bytes[32..].copy_from_slice(&sum.to_le_bytes());
    bytes
}
