//! Temporary files for TEMP tables, large sorts and VACUUM's copy. They are local and count towards a quota.
//!
//! CRASH: the files have no name, so nothing is left behind.

use super::link::{Fault, Link};
use super::quota::Quota;
use rusqlite::ffi::{
    SQLITE_CANTOPEN, SQLITE_FULL, SQLITE_IOERR_READ, SQLITE_IOERR_SHORT_READ, SQLITE_IOERR_WRITE,
};
use std::ffi::c_int;
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;

/// One open temporary file.
pub(super) struct TempFile {
    file: File,
    size: u64,
    link: Arc<Link>,
}

impl TempFile {
    /// Makes one for the connection that runs on this thread.
    pub(super) fn open() -> Result<TempFile, c_int> {
        let Some(link) = Link::current() else {
            return Err(SQLITE_CANTOPEN);
        };
        let temp = &link.settings().temp;
        if !temp.files.grow(1) {
            link.set_fault(Fault::TempFull);
            return Err(SQLITE_FULL);
        }
        match tempfile::tempfile_in(&temp.directory) {
            Ok(file) => Ok(TempFile { file, size: 0, link }),
            Err(error) => {
                temp.files.shrink(1);
                link.set_fault(Fault::TempDisk(error.to_string()));
                Err(SQLITE_CANTOPEN)
            }
        }
    }

    /// Fills `out`, with zeros past the end.
    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), c_int> {
        let mut done = 0;
        while done < out.len() {
            match self.file.read_at(&mut out[done..], offset + done as u64) {
                Ok(0) => {
                    out[done..].fill(0);
                    return Err(SQLITE_IOERR_SHORT_READ);
                }
                Ok(bytes) => done += bytes,
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(self.failed(&error, SQLITE_IOERR_READ)),
            }
        }
        Ok(())
    }

    /// Writes, growing the file if the quota allows.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), c_int> {
        let end = offset.saturating_add(bytes.len() as u64);
        let growth = end.saturating_sub(self.size);
        if !self.quota().grow(growth) {
            self.link.set_fault(Fault::TempFull);
            return Err(SQLITE_FULL);
        }
        self.size += growth;
        self.file
            .write_all_at(bytes, offset)
            .map_err(|error| self.failed(&error, SQLITE_IOERR_WRITE))
    }

    /// Cuts the file, giving back what it took.
    pub(super) fn truncate(&mut self, size: u64) -> Result<(), c_int> {
        self.file
            .set_len(size)
            .map_err(|error| self.failed(&error, SQLITE_IOERR_WRITE))?;
        if size < self.size {
            self.quota().shrink(self.size - size);
            self.size = size;
        }
        Ok(())
    }

    /// Bytes in the file.
    pub(super) fn size(&self) -> u64 {
        self.size
    }

    /// Whose file it is.
    pub(super) fn link(&self) -> &Arc<Link> {
        &self.link
    }

    fn quota(&self) -> &Quota {
        &self.link.settings().temp.quota
    }

    fn failed(&self, error: &io::Error, code: c_int) -> c_int {
        self.link.set_fault(Fault::TempDisk(error.to_string()));
        match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => SQLITE_FULL,
            _ => code,
        }
    }
}

impl Drop for TempFile {
    fn drop(&mut self) {
        self.quota().shrink(self.size);
        self.link.settings().temp.files.shrink(1);
    }
}
