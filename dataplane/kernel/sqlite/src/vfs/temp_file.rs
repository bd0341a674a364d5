//! The files that SQLite opens beside a database: TEMP tables, large sorts, VACUUM's copy and journals.

use super::link::{Fault, Link};
use super::scratch::ScratchFile;
use rusqlite::ffi::{
    SQLITE_CANTOPEN, SQLITE_FULL, SQLITE_IOERR_READ, SQLITE_IOERR_SHORT_READ, SQLITE_IOERR_WRITE,
};
use std::ffi::c_int;
use std::sync::Arc;

/// One open temporary file.
pub(super) struct TempFile {
    file: ScratchFile,
    link: Arc<Link>,
}

impl TempFile {
    /// Makes one for the connection that runs on this thread. It keeps up to `buffer_bytes` in memory.
    pub(super) fn open(buffer_bytes: usize) -> Result<TempFile, c_int> {
        let link = Link::current().ok_or(SQLITE_CANTOPEN)?;
        let file = ScratchFile::new(&link.settings().temp, buffer_bytes);
        Ok(TempFile { file, link })
    }

    /// Fills `out`, with zeros past the end.
    pub(super) fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), c_int> {
        (self.file.read(offset, out)).map_err(|fault| failed(&self.link, fault, SQLITE_IOERR_READ))?;
        match offset + out.len() as u64 > self.file.size() {
            true => Err(SQLITE_IOERR_SHORT_READ),
            false => Ok(()),
        }
    }

    /// Writes, growing the file if the quota allows.
    pub(super) fn write(&mut self, offset: u64, bytes: &[u8]) -> Result<(), c_int> {
        (self.file.write(offset, bytes)).map_err(|fault| failed(&self.link, fault, SQLITE_IOERR_WRITE))
    }

    /// Cuts the file, giving back what it took.
    pub(super) fn truncate(&mut self, size: u64) -> Result<(), c_int> {
        (self.file.truncate(size)).map_err(|fault| failed(&self.link, fault, SQLITE_IOERR_WRITE))
    }

    /// Bytes in the file.
    pub(super) fn size(&self) -> u64 {
        self.file.size()
    }

    /// Whose file it is.
    pub(super) fn link(&self) -> &Arc<Link> {
        &self.link
    }
}

/// Records the failure of a scratch file, and returns its code for SQLite.
pub(crate) fn failed(link: &Link, fault: Fault, otherwise: c_int) -> c_int {
    let code = match fault {
        Fault::TempFull | Fault::DiskFull => SQLITE_FULL,
        _ => otherwise,
    };
    link.set_fault(fault);
    code
}
