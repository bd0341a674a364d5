//! The forms in which a [`Reconstruction`] can deliver a version: a local file, or an overlay in memory on
//! top of a checkpoint. An overlay costs no read of the checkpoint's pages.

use super::file::DatabaseFile;
use super::{Error, Reconstruction};
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{CommitBody, Pages};
use orion_core::page::Chain;
use orion_storage::overlay::Snapshot;
use std::io;
use std::sync::Arc;

/// A commit that the state machine has accepted.
pub struct Accepted {
    pub(super) body: CommitBody,
    pub(super) chunks: Vec<Pages>,
    pub(super) chain: Chain,
}

/// One version of a database, which commits advance.
pub trait State: Sized + Send + 'static {
    /// Starts with a checkpoint, or with a version that this node has.
    fn start(
        job: &Reconstruction<'_>,
        snapshot: Arc<Snapshot>,
    ) -> impl Future<Output = Result<Self, Error>> + Send;

    /// The database.
    fn database(&self) -> DatabaseId;

    /// The version.
    fn version(&self) -> Version;

    /// Applies the commit that creates the next version.
    fn advance(&mut self, commit: Accepted) -> Result<(), Error>;

    /// Offers the replayed catalog's version. Returns whether this state takes it, and so needs no commits.
    fn follow(&mut self, _: Arc<Snapshot>) -> bool {
        false
    }

    /// False while such a state waits for its first version.
    fn has_begun(&self) -> bool {
        true
    }
}

impl State for DatabaseFile {
    async fn start(job: &Reconstruction<'_>, snapshot: Arc<Snapshot>) -> Result<Self, Error> {
        job.copy(&snapshot).await
    }

    fn database(&self) -> DatabaseId {
        self.database
    }

    fn version(&self) -> Version {
        self.version
    }

    fn advance(&mut self, commit: Accepted) -> Result<(), Error> {
        self.apply(&commit).map_err(|error| match error.kind() {
            io::ErrorKind::InvalidData => Error::Missing(error.to_string()),
            _ => error.into(),
        })
    }
}

/// A version whose changes since a checkpoint are in memory. Each page is verified when it is read.
pub struct Overlaid {
    /// The version.
    pub snapshot: Arc<Snapshot>,
    bytes_max: u64,
}

impl State for Overlaid {
    async fn start(job: &Reconstruction<'_>, snapshot: Arc<Snapshot>) -> Result<Self, Error> {
        let bytes_max = job.overlay_bytes_max;
        Ok(Overlaid { snapshot, bytes_max })
    }

    fn database(&self) -> DatabaseId {
        self.snapshot.database
    }

    fn version(&self) -> Version {
        self.snapshot.version
    }

    fn advance(&mut self, mut commit: Accepted) -> Result<(), Error> {
        commit.body.records.clear();
        let parts = Vec::from_iter(commit.chunks.into_iter().flat_map(|chunk| chunk.pages));
        let next = self.snapshot.apply(&commit.body, &parts, commit.chain, &[]);
        let version = self.version().next();
        let mut next =
            next.ok_or_else(|| Error::Missing(format!("the commit of version {version} is malformed")))?;
        // INVARIANT: a page is cached under the epoch of its commit, because a recovery reuses the numbers of
        // lost versions.
        next.epoch = Epoch(commit.body.epoch);
        if next.overlay_bytes > self.bytes_max {
            return Err(Error::TooManyChanges(self.bytes_max));
        }
        self.snapshot = Arc::new(next);
        Ok(())
    }
}
