//! A [`ScratchFile`] is a local file without a name that counts towards a quota. It holds SQLite's temporary
//! files and journals, and the pages, events and rows that do not fit in memory.
//!
//! The end of the file can stay in a buffer, so that small appends need no system call, and a small file
//! needs no disk at all.
//!
//! INVARIANT: the files leave a reserve of the disk free, because the Raft log needs it. Tested by
//! `temporary_files_leave_a_reserve_on_the_disk`.
//! CRASH: the files have no name, so nothing is left behind.

use super::{Fault, TempSpace};
use orion_core::encryption::PrivateFile;
use std::io;

/// The buffer of a file that is mostly appended to.
pub(crate) const BUFFER_BYTES: usize = 1 << 20;

/// A file asks for the free space whenever it has grown by this much.
const CHECKED_EVERY_BYTES: u64 = 8 << 20;

/// The reserve is a tenth of the disk, up to this size.
const RESERVE_BYTES_MAX: u64 = 1 << 30;

/// One open file.
#[derive(Debug)]
pub struct ScratchFile {
    space: TempSpace,
    /// Created when the first bytes leave the buffer.
    file: Option<PrivateFile>,
    size: u64,
    /// The last bytes of the file. They are not on the disk.
    buffer: Vec<u8>,
    buffer_bytes_max: usize,
    unchecked_bytes: u64,
}

impl ScratchFile {
    /// An empty file that keeps up to `buffer_bytes_max` in memory.
    pub fn new(space: &TempSpace, buffer_bytes_max: usize) -> ScratchFile {
        ScratchFile {
            space: space.clone(),
            file: None,
            size: 0,
            buffer: Vec::new(),
            buffer_bytes_max,
            unchecked_bytes: 0,
        }
    }

    /// Bytes in the file.
    pub fn size(&self) -> u64 {
        self.size
    }

    /// Fills `out`, with zeros past the end.
    pub fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), Fault> {
        let before = |end: u64| end.saturating_sub(offset).min(out.len() as u64) as usize;
        let (on_disk, present) = (before(self.buffered_from()), before(self.size));
        if let Some(file) = self.file.as_ref().filter(|_| on_disk > 0) {
            file.read_exact_at(&mut out[..on_disk], offset).map_err(failed)?;
        }
        if present > on_disk {
            let from = (offset + on_disk as u64 - self.buffered_from()) as usize;
            out[on_disk..present].copy_from_slice(&self.buffer[from..][..present - on_disk]);
        }
        out[present..].fill(0);
        Ok(())
    }

    /// Writes at the end.
    pub fn append(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        self.write(self.size, bytes)
    }

    /// Writes, and grows the file if the quota and the disk allow that.
    pub(crate) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let end = offset.saturating_add(bytes.len() as u64);
        let growth = end.saturating_sub(self.size);
        if !self.space.quota.grow(growth) {
            return Err(Fault::TempFull);
        }
        match self.place(offset, bytes, end) {
            Ok(()) => self.size += growth,
            Err(fault) => {
                self.space.quota.shrink(growth);
                return Err(fault);
            }
        }
        Ok(())
    }

    fn place(&mut self, offset: u64, bytes: &[u8], end: u64) -> Result<(), Fault> {
        let most = self.buffer_bytes_max as u64;
        if end > self.buffered_from() && (offset < self.buffered_from() || end - self.buffered_from() > most)
        {
            self.flush()?;
        }
        let from = self.buffered_from();
        if offset < from || end - from > most {
            return self.write_to_disk(offset, bytes);
        }
        let (start, end) = ((offset - from) as usize, (end - from) as usize);
        self.buffer.resize(end.max(self.buffer.len()), 0);
        self.buffer[start..end].copy_from_slice(bytes);
        Ok(())
    }

    /// Cuts the file, and gives back what the rest took.
    pub(crate) fn truncate(&mut self, size: u64) -> Result<(), Fault> {
        if size >= self.size {
            return Ok(());
        }
        let from = self.buffered_from();
        if let Some(file) = self.file.as_ref().filter(|_| size < from) {
            file.set_len(size).map_err(failed)?;
        }
        self.buffer.truncate(size.saturating_sub(from) as usize);
        self.space.quota.shrink(self.size - size);
        self.size = size;
        Ok(())
    }

    /// Moves the buffer to the disk, and frees its memory.
    pub(crate) fn flush(&mut self) -> Result<(), Fault> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let (from, buffer) = (self.buffered_from(), std::mem::take(&mut self.buffer));
        self.write_to_disk(from, &buffer)
            .inspect_err(|_| self.buffer = buffer)
    }

    fn buffered_from(&self) -> u64 {
        self.size - self.buffer.len() as u64
    }

    fn write_to_disk(&mut self, offset: u64, bytes: &[u8]) -> Result<(), Fault> {
        let file = match &mut self.file {
            Some(file) => file,
            None if !self.space.files.grow(1) => return Err(Fault::TempFull),
            None => {
                let created = PrivateFile::new_in(&self.space.directory, self.space.is_encrypted);
                let created = created.inspect_err(|_| self.space.files.shrink(1));
                self.file.insert(created.map_err(failed)?)
            }
        };
        self.unchecked_bytes += bytes.len() as u64;
        if self.unchecked_bytes >= CHECKED_EVERY_BYTES {
            self.unchecked_bytes = 0;
            let disk = rustix::fs::fstatvfs(file.stored()).map_err(|error| failed(error.into()))?;
            if !leaves_reserve(disk.f_bavail * disk.f_frsize, disk.f_blocks * disk.f_frsize) {
                return Err(Fault::DiskFull);
            }
        }
        file.write_all_at(bytes, offset).map_err(failed)
    }
}

impl Drop for ScratchFile {
    fn drop(&mut self) {
        self.space.quota.shrink(self.size);
        self.space.files.shrink(self.file.is_some().into());
    }
}

fn leaves_reserve(free_bytes: u64, disk_bytes: u64) -> bool {
    free_bytes >= (disk_bytes / 10).min(RESERVE_BYTES_MAX)
}

fn failed(error: io::Error) -> Fault {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Fault::DiskFull,
        _ => Fault::TempDisk(error.to_string()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::vfs::Quota;

    #[test]
    fn temporary_files_leave_a_reserve_on_the_disk() {
        assert!(leaves_reserve(1 << 30, 100 << 30) && !leaves_reserve((1 << 30) - 1, 100 << 30));
        assert!(leaves_reserve(100, 1000) && !leaves_reserve(99, 1000));
    }

    proptest::proptest! {
        #[test]
        fn a_file_reads_as_it_was_written(
            buffer_bytes in 0..64_usize,
            is_encrypted: bool,
            steps in proptest::collection::vec((0..200_usize, 0..40_usize, 1..=255_u8), 0..40),
        ) {
            let (quota, files) = (Quota::new(1000, None), Quota::new(1, None));
            let space = TempSpace { directory: std::env::temp_dir(), quota, files, is_encrypted };
            let (mut file, mut model) = (ScratchFile::new(&space, buffer_bytes), Vec::new());
            for (offset, length, byte) in steps {
                let offset = if byte % 2 == 0 { model.len() } else { offset };
                if length == 0 {
                    file.truncate(offset as u64).expect("cut");
                    model.truncate(offset);
                } else if offset + length <= 1000 {
                    file.write(offset as u64, &vec![byte; length]).expect("written");
                    model.resize(model.len().max(offset + length), 0);
                    model[offset..][..length].fill(byte);
                }
                let mut read = vec![7; model.len() + 3];
                file.read(1, &mut read).expect("read");
                proptest::prop_assert_eq!(&read[..], &[&model[..], &[0; 4]].concat()[1..]);
                proptest::prop_assert_eq!(space.quota.used(), model.len() as u64);
            }
            drop(file);
            proptest::prop_assert_eq!((space.quota.used(), space.files.used()), (0, 0));
        }
    }
}
