//! Writes to a segment past the page cache, each durable when it returns.
//!
//! A write and an fdatasync cost the kernel a walk through its page cache twice and, measured, a fifth more time than one write
//! with O_DIRECT and O_DSYNC (open(2)). Such writes begin and end at blocks, frames do not; so what the last block held already is kept here
//! and written again with the next frame.
//!
//! CRASH: a block that was torn while it was written again has either the old bytes or the new ones in each of its sectors, and those
//! of earlier frames are the same in both. The page cache would write whole pages too.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;

/// What offsets, lengths and memory of such writes are multiples of: as large as any disk's blocks.
const BLOCK: usize = 4096;

/// What is kept of the memory of a large frame.
const KEPT_BYTES: usize = 1 << 20;

/// The end of one file.
#[derive(Debug)]
pub(super) struct Direct {
    file: File,
    /// Where the last write ended.
    end: u64,
    /// A block more than is written, so that there is a place in it that begins at a block.
    memory: Vec<u8>,
}

impl Direct {
    /// None where the file system has no such writes.
    pub(super) fn open(path: &Path, len: u64) -> Option<Direct> {
        let flags = rustix::fs::OFlags::DIRECT | rustix::fs::OFlags::DSYNC;
        let flags = i32::try_from(flags.bits()).ok()?;
        let file = OpenOptions::new().write(true).custom_flags(flags).open(path);
        // A last block that is not whole could not be written.
        let file = file.ok().filter(|_| len.is_multiple_of(BLOCK as u64))?;
        Some(Direct {
            file,
            end: 0,
            memory: Vec::new(),
        })
    }

    /// Writes `bytes` at `at`, durably. `cached` is the same file as others see it, for what stands before them in their block.
    /// [`io::ErrorKind::InvalidInput`] says that the file system does not take such writes after all, and nothing was written.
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
        // Until it is written, nothing is known of what stands before the next.
        self.end = u64::MAX;
        self.memory.resize(len + BLOCK, 0);
        let blocks = aligned(&mut self.memory, len);
        blocks[..before].copy_from_slice(&kept[..before]);
        blocks[before..before + bytes.len()].copy_from_slice(bytes);
        // Of an earlier frame, or of the file's earlier life.
        blocks[before + bytes.len()..].fill(0);
        self.file.write_all_at(blocks, start)?;
        self.end = at + bytes.len() as u64;
        Ok(())
    }

    /// What the last write left in the block that it ended in.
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

/// `len` bytes that begin at a block. There is one block more than that.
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
        // An earlier life.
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
            // One in four failed for those who wrote it, and is written anew.
            if !rand::random_ratio(1, 4) {
                at += frame.len();
            }
            let found = std::fs::read(&path).expect("readable");
            assert!(found[..at] == expected[..at], "up to {at}");
        }
    }
}
