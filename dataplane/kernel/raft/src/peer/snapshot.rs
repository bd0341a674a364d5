//! Streams a local snapshot file to another member, and receives one into a temporary file.

use super::wire::SnapshotPart;
use crate::raft::{SnapshotFile, Vote};
use bytes::Bytes;
use futures::Stream;
use futures::stream;
use orion_core::durable;
use std::fs::File;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// Bytes of one part.
const PART: usize = 1 << 20;

/// Reads a snapshot in parts as they are sent. Replacing the file does not affect the open handle. After a
/// read error the stream ends without a last part, and the receiver rejects it.
pub(super) async fn parts(
    snapshot: &SnapshotFile,
    vote: &Vote,
) -> io::Result<impl Stream<Item = SnapshotPart> + Send + 'static> {
    let path = snapshot.path.clone();
    let file = Arc::new(durable::run_blocking(move || File::open(path)).await??);
    let state = Some((file, Some(vote.into())));
    Ok(stream::unfold(state, |state| async move {
        let (file, vote) = state?;
        let reads = Arc::clone(&file);
        let read = durable::run_blocking(move || read_part(&reads)).await;
        let bytes = match read.flatten() {
            Ok(bytes) => bytes,
            Err(error) => {
                tracing::error!(%error, "the local snapshot cannot be sent");
                return None;
            }
        };
        let last = bytes.len() < PART;
        let part = SnapshotPart {
            vote,
            bytes: bytes.into(),
            last,
        };
        Some((part, (!last).then_some((file, None))))
    }))
}

fn read_part(file: &File) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::with_capacity(PART);
    file.take(PART as u64).read_to_end(&mut bytes)?;
    Ok(bytes)
}

/// The temporary file of an incoming snapshot. It is deleted on drop unless it was installed.
pub(super) struct Incoming {
    path: PathBuf,
    file: Arc<File>,
}

impl Incoming {
    /// A new file in `dir`.
    pub(super) async fn create(dir: &Path) -> io::Result<Incoming> {
        let path = dir.join(format!("{:016x}", rand::random::<u64>()));
        let dir = dir.to_owned();
        durable::run_blocking(move || {
            std::fs::create_dir_all(dir)?;
            let file = Arc::new(File::create(&path)?);
            Ok(Incoming { path, file })
        })
        .await?
    }

    pub(super) async fn write(&mut self, bytes: Bytes) -> io::Result<()> {
        let file = Arc::clone(&self.file);
        durable::run_blocking(move || (&*file).write_all(&bytes)).await?
    }

    /// Everything is there, and durable.
    pub(super) async fn finish(&mut self) -> io::Result<SnapshotFile> {
        let file = Arc::clone(&self.file);
        durable::run_blocking(move || file.sync_all()).await??;
        Ok(SnapshotFile {
            path: self.path.clone(),
        })
    }
}

impl Drop for Incoming {
    fn drop(&mut self) {
        // An installed snapshot has been renamed, so this does not remove it.
        let _ = std::fs::remove_file(&self.path);
    }
}
