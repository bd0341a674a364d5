//! Writes large files in pieces, and syncs each piece before the next.
//!
//! A file that is synced only at its end gives the disk tens of megabytes at once, and a log write that
//! arrives meanwhile waits for all of them. [`InPieces`] bounds that wait. [`Unnamed`] is the temporary file
//! of an object, which gets its final name when it is complete.
//!
//! CRASH: a temporary file stays behind, and no listing shows it. [`delete_abandoned`] removes it when the
//! directory is opened at least a day later, and [`delete_unnamed`] when its database is purged.

use object_store::{Error, MultipartUpload, PutPayload, PutResult, Result, UploadPart};
use orion_core::{background_io, durable};
use parking_lot::Mutex;
use std::ffi::OsStr;
use std::fs::{DirEntry, File, OpenOptions};
use std::io::{self, ErrorKind, Seek, SeekFrom, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, SystemTime};

/// Bytes between two syncs.
pub(super) const PIECE: usize = 1 << 20;

/// A temporary file counts as abandoned after this long without a write. If its writer was only suspended,
/// the upload fails when it resumes.
const ABANDONED_AFTER: Duration = Duration::from_secs(24 * 3600);

/// Writes a large file in pieces. The last one is left for its owner to sync.
pub struct InPieces<'a> {
    file: &'a File,
    unsynced: usize,
}

impl InPieces<'_> {
    /// Starts writing at the current position of `file`.
    pub fn new(file: &File) -> InPieces<'_> {
        InPieces { file, unsynced: 0 }
    }
}

impl Write for InPieces<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let written = self
            .file
            .write(&bytes[..bytes.len().min(PIECE - self.unsynced)])?;
        self.unsynced += written;
        if self.unsynced >= PIECE {
            self.file.sync_data()?;
            background_io::throttle(self.unsynced);
            durable::uncache(self.file, 0, None);
            self.unsynced = 0;
        }
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Seek for InPieces<'_> {
    fn seek(&mut self, to: SeekFrom) -> io::Result<u64> {
        self.file.seek(to)
    }
}

/// The temporary file of an object. Dropping it removes the temporary name.
pub(super) struct Unnamed {
    file: File,
    path: PathBuf,
    /// Where it belongs.
    target: PathBuf,
    /// True after the rename, when `path` may belong to another upload. The lock also serializes the writes
    /// of concurrent parts.
    is_renamed: Mutex<bool>,
}

impl Unnamed {
    /// Creates `<target>#<number>`. [`object_store::local::LocalFileSystem`] reserves such names for its own
    /// temporary files, and does not list them.
    pub(super) fn new(target: PathBuf) -> io::Result<Unnamed> {
        let mut options = OpenOptions::new();
        options.write(true).create_new(true);
        for number in 1.. {
            let path = PathBuf::from(format!("{}#{number}", target.display()));
            match options.open(&path) {
                Ok(file) => {
                    return Ok(Unnamed {
                        file,
                        path,
                        target,
                        is_renamed: Mutex::new(false),
                    });
                }
                Err(error) if error.kind() == ErrorKind::AlreadyExists => {}
                Err(error) if error.kind() == ErrorKind::NotFound => {
                    durable::make_folder(path.parent().unwrap_or(Path::new(".")))?;
                }
                Err(error) => return Err(error),
            }
        }
        Err(ErrorKind::AlreadyExists.into())
    }

    pub(super) fn write(&self, payload: &PutPayload, at: u64) -> io::Result<()> {
        let _permit = self.is_renamed.lock();
        let mut out = InPieces::new(&self.file);
        out.seek(SeekFrom::Start(at))?;
        payload.iter().try_for_each(|bytes| out.write_all(bytes))
    }

    /// Renames the file to its target, and replaces any existing object.
    pub(super) fn replace(&self) -> io::Result<()> {
        let mut is_renamed = self.is_renamed.lock();
        self.file.sync_all()?;
        std::fs::rename(&self.path, &self.target)?;
        *is_renamed = true;
        durable::sync_name(&self.target)
    }

    /// Gives the file its name unless that is taken.
    pub(super) fn create(&self) -> io::Result<()> {
        self.file.sync_all()?;
        std::fs::hard_link(&self.path, &self.target)?;
        durable::sync_name(&self.target)
    }
}

impl Drop for Unnamed {
    fn drop(&mut self) {
        if !*self.is_renamed.get_mut() {
            let _ = std::fs::remove_file(&self.path);
        }
    }
}

/// Deletes abandoned temporary files below `root`, and the empty directories of deleted objects. Returns the
/// number of deleted files. Anything that cannot be read or deleted stays until the next call.
pub(super) fn delete_abandoned(root: PathBuf) -> usize {
    let (mut folders, mut old, mut deleted) = (vec![root.clone()], Vec::new(), 0);
    while let Some(folder) = folders.pop() {
        for entry in std::fs::read_dir(&folder).into_iter().flatten().flatten() {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                folders.push(entry.path());
                // Keep the top-level directories: one of them shows that the store is mounted.
                old.extend((folder != root && is_abandoned(&entry)).then(|| entry.path()));
            } else if is_unnamed(&entry.file_name()) && is_abandoned(&entry) {
                deleted += usize::from(std::fs::remove_file(entry.path()).is_ok());
            }
        }
    }
    // Remove nested directories first. A directory that is not empty stays.
    for folder in old.iter().rev() {
        let _ = std::fs::remove_dir(folder);
    }
    deleted
}

/// Deletes the temporary files below `root` whatever their age, except in the folders that `stays` names.
pub(super) fn delete_unnamed(root: PathBuf, stays: impl Fn(&Path) -> bool) -> io::Result<()> {
    let unless_gone = |error: io::Error| match error.kind() {
        ErrorKind::NotFound => Ok(()),
        _ => Err(error),
    };
    let mut folders = vec![root];
    while let Some(folder) = folders.pop() {
        let mut visit = || {
            for entry in std::fs::read_dir(&folder)? {
                let entry = entry?;
                if entry.file_type()?.is_dir() {
                    folders.extend(Some(entry.path()).filter(|inner| !stays(inner)));
                } else if is_unnamed(&entry.file_name()) {
                    std::fs::remove_file(entry.path()).or_else(unless_gone)?;
                }
            }
            Ok(())
        };
        visit().or_else(unless_gone)?;
    }
    Ok(())
}

/// Whether it is a name that [`Unnamed::new`] gives, and no object can have.
fn is_unnamed(name: &OsStr) -> bool {
    let number = name.to_str().and_then(|name| Some(name.split_once('#')?.1));
    number.is_some_and(|number| !number.is_empty() && number.bytes().all(|digit| digit.is_ascii_digit()))
}

fn is_abandoned(entry: &DirEntry) -> bool {
    let written = entry.metadata().and_then(|file| file.modified());
    written.is_ok_and(|written| {
        let age = SystemTime::now().duration_since(written);
        age.is_ok_and(|age| age >= ABANDONED_AFTER)
    })
}

/// An upload in parts.
pub(super) struct Upload {
    /// None when it is over.
    file: Option<Arc<Unnamed>>,
    len: u64,
}

impl std::fmt::Debug for Upload {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Upload")
            .field("len", &self.len)
            .finish_non_exhaustive()
    }
}

impl Upload {
    pub(super) fn new(file: Unnamed) -> Upload {
        Upload {
            file: Some(Arc::new(file)),
            len: 0,
        }
    }
}

#[async_trait::async_trait]
impl MultipartUpload for Upload {
    fn put_part(&mut self, data: PutPayload) -> UploadPart {
        let at = self.len;
        self.len += data.content_length() as u64;
        let file = self.file.clone();
        Box::pin(async move {
            let file = file.ok_or_else(|| failed(ErrorKind::NotFound.into()))?;
            run_blocking(move || file.write(&data, at)).await
        })
    }

    async fn complete(&mut self) -> Result<PutResult> {
        let file = self
            .file
            .take()
            .ok_or_else(|| failed(ErrorKind::NotFound.into()))?;
        run_blocking(move || file.replace()).await?;
        // No caller compares the tags of multipart uploads.
        Ok(PutResult {
            e_tag: None,
            version: None,
            extensions: Default::default(),
        })
    }

    async fn abort(&mut self) -> Result<()> {
        self.file = None;
        Ok(())
    }
}

/// Runs disk I/O on the blocking pool.
pub(super) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T> {
    durable::run_blocking(work)
        .await
        .and_then(|done| done)
        .map_err(failed)
}

pub(super) fn failed(source: io::Error) -> Error {
    Error::Generic {
        store: "directory",
        source: Box::new(source),
    }
}
