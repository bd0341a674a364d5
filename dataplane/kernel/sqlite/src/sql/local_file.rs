//! A [`LocalFile`] is an SQLite file that is checked, converted or read outside of any database.

use super::FileError;
use crate::vfs;
use orion_core::encryption::PrivateFile;
use orion_core::page::Extent;
use rusqlite::{Connection, OpenFlags};
use std::path::Path;
use std::sync::Arc;

/// An SQLite file that nothing else uses.
#[derive(Clone, Copy, Debug)]
pub enum LocalFile<'a> {
    /// An ordinary file.
    Path(&'a Path),
    /// A temporary file of the server.
    Private(&'a Arc<PrivateFile>),
}

impl LocalFile<'_> {
    pub(super) fn open(self, access: OpenFlags) -> rusqlite::Result<Connection> {
        let flags = access | OpenFlags::SQLITE_OPEN_NO_MUTEX;
        match self {
            LocalFile::Path(path) => Connection::open_with_flags(path, flags),
            LocalFile::Private(file) => vfs::open_private(file, flags),
        }
    }

    pub(super) fn size(self) -> std::io::Result<u64> {
        match self {
            LocalFile::Path(path) => Ok(path.metadata()?.len()),
            LocalFile::Private(file) => file.size(),
        }
    }
}

/// Calls [`LocalFile::check`] for an ordinary file.
pub fn check_file(
    path: &Path,
    is_cancelled: impl FnMut() -> bool + Send + 'static,
) -> Result<Extent, FileError> {
    LocalFile::Path(path).check(is_cancelled)
}

/// Calls [`LocalFile::check_integrity`] for an ordinary file.
pub fn check_integrity(
    path: &Path,
    is_cancelled: impl FnMut() -> bool + Send + 'static,
) -> Result<Vec<String>, FileError> {
    LocalFile::Path(path).check_integrity(is_cancelled)
}

/// Calls [`LocalFile::convert_vector_indexes`] for an ordinary file.
pub fn convert_vector_indexes(
    path: &Path,
    is_cancelled: impl FnMut() -> bool + Clone + Send + 'static,
) -> Result<(), FileError> {
    LocalFile::Path(path).convert_vector_indexes(orion_core::entry::FORMAT_LEVEL, is_cancelled)
}
