//! Records the unsynced writes to each file in a [`Journal`], and loses some of them in a power cut.
//!
//! After a cut, each sector has any content that it had since the file's last sync, and the file has any
//! length that it had. So writes are lost, torn and reordered.
//!
//! LIMIT: changes to directories are durable at once, so a missing sync of a directory goes unnoticed. The
//! power cuts on a real file system cover that.

use crate::Random;
use std::fs::{self, File, OpenOptions};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};

/// A disk writes this many bytes atomically.
const SECTOR: u64 = 512;

/// The subfolder of a simulation that holds the journals.
pub(crate) const JOURNALS: &str = "journals";

/// What one file held before each of its unsynced writes.
pub struct Journal(PathBuf);

/// What a range of whole sectors held before one write.
struct Undo {
    /// The position of the write among all writes.
    number: u64,
    file_len: u64,
    range: Range<u64>,
    /// The start of the range's content. The rest was zeros.
    bytes: Vec<u8>,
}

impl Journal {
    /// The journal of a file in the simulation's folder. That is on a tmpfs, which never reuses an inode.
    pub fn of(simulation: &Path, inode: u64) -> Journal {
        Journal(simulation.join(JOURNALS).join(inode.to_string()))
    }

    /// Records the content of a range of `file` that is about to change.
    pub fn record(&self, number: u64, file: &File, range: Range<u64>) -> io::Result<()> {
        let file_len = file.metadata()?.len();
        let range = range.start / SECTOR * SECTOR..range.end.next_multiple_of(SECTOR);
        let mut bytes = vec![0; range.end.min(file_len).saturating_sub(range.start) as usize];
        file.read_exact_at(&mut bytes, range.start)?;
        let is_blank = |sector: &&[u8]| **sector == [0; SECTOR as usize][..sector.len()];
        let blank = bytes
            .rchunks(SECTOR as usize)
            .take_while(is_blank)
            .map(<[u8]>::len);
        bytes.truncate(bytes.len() - blank.sum::<usize>());
        let undo = Undo {
            number,
            file_len,
            range,
            bytes,
        };
        let mut journal = OpenOptions::new().append(true).create(true).open(&self.0)?;
        journal.write_all(&undo.encode())
    }

    /// Makes the writes up to this number durable.
    pub fn sync(&self, last: u64) -> io::Result<()> {
        let later = self.read()?.into_iter().filter(|undo| undo.number > last);
        let later = Vec::from_iter(later.flat_map(|undo| undo.encode()));
        match later.is_empty() {
            true => self.clear(),
            false => fs::write(&self.0, later),
        }
    }

    /// Makes all writes durable.
    pub fn clear(&self) -> io::Result<()> {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed,
        }
    }

    fn read(&self) -> io::Result<Vec<Undo>> {
        let bytes = match fs::read(&self.0) {
            Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
            read => read?,
        };
        let mut rest = &bytes[..];
        Ok(Vec::from_iter(std::iter::from_fn(|| Undo::decode(&mut rest))))
    }

    /// Loses all, some or none of the unsynced sectors of the file at `path`. Returns how many it lost.
    fn cut(&self, path: &Path, random: &mut Random) -> io::Result<u64> {
        let undos = self.read()?;
        let Some(oldest) = undos.first() else {
            return Ok(0);
        };
        let mut content = fs::read(path)?;
        let mut lens = Vec::from_iter(undos.iter().map(|undo| undo.file_len));
        lens.push(content.len() as u64);
        let lost_of_ten = random.pick(&[0, 1, 5, 10, 10]);
        let mut lost = 0;
        for undo in undos.iter().rev() {
            content.resize(content.len().max(undo.range.end as usize), 0);
            let sectors =
                content[undo.range.start as usize..undo.range.end as usize].chunks_mut(SECTOR as usize);
            let mut before = undo.bytes.chunks(SECTOR as usize);
            for sector in sectors {
                let before = before.next().unwrap_or_default();
                if random.within(0..10) < lost_of_ten {
                    sector.fill(0);
                    sector[..before.len()].copy_from_slice(before);
                    lost += 1;
                }
            }
        }
        let any_len = random.pick(&lens);
        content.resize(random.pick(&[oldest.file_len, any_len]) as usize, 0);
        fs::write(path, content)?;
        self.clear()?;
        Ok(lost)
    }
}

impl Undo {
    fn encode(&self) -> Vec<u8> {
        let len = self.bytes.len() as u64;
        let head = [self.number, self.file_len, self.range.start, self.range.end, len];
        [head.map(u64::to_le_bytes).as_flattened(), &self.bytes].concat()
    }

    fn decode(rest: &mut &[u8]) -> Option<Undo> {
        let mut field = || Some(u64::from_le_bytes(*rest.split_off(..8)?.first_chunk()?));
        let [number, file_len, start, end, len] = [field()?, field()?, field()?, field()?, field()?];
        Some(Undo {
            number,
            file_len,
            range: start..end,
            bytes: rest.split_off(..len as usize)?.to_vec(),
        })
    }
}

/// Cuts the power of all files below `folder`. Returns how many sectors were lost.
pub(crate) fn cut(simulation: &Path, folder: &Path, random: &mut Random) -> io::Result<u64> {
    let mut lost = 0;
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        let metadata = entry.metadata()?;
        lost += match metadata.is_dir() {
            true => cut(simulation, &entry.path(), random)?,
            false => Journal::of(simulation, metadata.ino()).cut(&entry.path(), random)?,
        };
    }
    Ok(lost)
}
