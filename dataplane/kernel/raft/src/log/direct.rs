//! Writes to a segment with direct I/O, so that each write is durable when it returns.
//!
//! A buffered write plus fdatasync walks the page cache twice, and is slower than one write with `O_DIRECT`
//! and `O_DSYNC` (open(2)). Direct writes must be block-aligned, but frames are not. [`Direct`] therefore
//! keeps the contents of the last partial block and rewrites them together with the next frame.
//!
//! CRASH: if the rewrite of a block is torn, each sector holds either the old or the new bytes, and the bytes
//! of earlier frames are the same in both. The page cache would rewrite whole pages too.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// Alignment of offsets, lengths and buffers for direct I/O. It is at least the block size of any disk.
const BLOCK: usize = 4096;

/// Buffer capacity that is retained after a large frame.
const KEPT_BYTES: usize = 1 << 20;

/// Appends to one file with direct I/O.
#[derive(Debug)]
pub(super) struct Direct {
    file: File,
    /// Where the last write ended.
    end: u64,
    /// One block larger than the write, so that it contains an aligned range.
    memory: Vec<u8>,
}

impl Direct {
    /// macOS has no `O_DIRECT`, and its `O_DSYNC` does not flush the disk's cache.
    #[cfg(not(target_os = "linux"))]
    pub(super) fn open(_path: &Path, _len: u64) -> Option<Direct> {
        None
    }

    /// Returns `None` if the file system does not support direct I/O.
    #[cfg(target_os = "linux")]
    pub(super) fn open(path: &Path, len: u64) -> Option<Direct> {
        let flags = rustix::fs::OFlags::DIRECT | rustix::fs::OFlags::DSYNC;
        let flags = i32::try_from(flags.bits()).ok()?;
        let file = OpenOptions::new().write(true).custom_flags(flags).open(path);
        // A partial last block could not be written.
        let file = file.ok().filter(|_| len.is_multiple_of(BLOCK as u64))?;
        if orion_core::injected_bug::is_active(orion_core::injected_bug::InjectedBug::UnsyncedLog) {
            return None;
        }
        Some(Direct {
            file,
            end: 0,
            memory: Vec::new(),
        })
    }

    /// Durably writes `bytes` at `at`. `cached` is a buffered handle to the same file, used to read the start
    /// of the first block. [`io::ErrorKind::InvalidInput`] means that the file system rejects direct writes
    /// and nothing was written.
    pub(super) fn write(&mut self, cached: &File, bytes: &[u8], at: u64) -> io::Result<()> {
        let before = (at % BLOCK as u64) as usize;
        let start = at - before as u64;
        let len = (before + bytes.len()).next_multiple_of(BLOCK);
        let kept = match self.end == at {
            true => self.last_block(),
            false => {
                let mut block = [0; BLOCK];
                cached.read_exact_at(&mut block[..before], start)?;
                block
            }
        };
        // If the write fails, the buffer no longer matches the file.
        self.end = u64::MAX;
        self.memory.resize(len + BLOCK, 0);
        let blocks = aligned(&mut self.memory, len);
        blocks[..before].copy_from_slice(&kept[..before]);
        blocks[before..before + bytes.len()].copy_from_slice(bytes);
        // Clear leftovers of an earlier frame or of the file's previous use.
        blocks[before + bytes.len()..].fill(0);
        self.file.write_all_at(blocks, start)?;
        self.end = at + bytes.len() as u64;
        Ok(())
    }

    /// Returns the contents of the last block of the previous write.
    fn last_block(&mut self) -> [u8; BLOCK] {
        let mut block = [0; BLOCK];
        let len = self.memory.len().saturating_sub(BLOCK);
        if let Some(last) = aligned(&mut self.memory, len).last_chunk::<BLOCK>() {
            block = *last;
        }
        self.memory.truncate(2 * BLOCK);
        self.memory.shrink_to(KEPT_BYTES);
        block
    }
}

/// Returns a block-aligned slice of `len` bytes. `memory` must be one block longer than that.
fn aligned(memory: &mut [u8], len: usize) -> &mut [u8] {
    let skipped = memory.as_ptr().align_offset(BLOCK).min(memory.len() - len);
    &mut memory[skipped..skipped + len]
}

#[cfg(test)]
mod tests {
    use super::*;
    use rand::RngExt;

    #[test]
    fn frames_of_any_length_stand_where_they_were_written() {
        const LEN: usize = 64 * BLOCK;
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("segment");
        // Data from a previous use of the file.
        std::fs::write(&path, vec![7; LEN]).expect("written");
        let cached = File::open(&path).expect("it is there");
        let mut direct = Direct::open(&path, LEN as u64).expect("a disk");
        let (mut expected, mut at) = (vec![7; LEN], 40);
        while at < LEN / 2 {
            let frame: Vec<u8> = (0..rand::rng().random_range(1..3 * BLOCK))
                .map(|_| rand::random())
                .collect();
            direct.write(&cached, &frame, at as u64).expect("written");
            expected[at..at + frame.len()].copy_from_slice(&frame);
            // One write in four counts as failed and is overwritten.
            if !rand::random_ratio(1, 4) {
                at += frame.len();
            }
            let found = std::fs::read(&path).expect("readable");
            assert!(found[..at] == expected[..at], "up to {at}");
        }
    }
}
