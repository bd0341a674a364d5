//! Runs the long requests that need a local copy of a database: restores, verifications and rebuilds.
//!
//! Only the node that runs a job knows about it. Its client polls by repeating the request, which starts the
//! job again on the next leader. A job that nobody polls is cancelled, so it does not outlive its client.

use orion_api::Code;
use orion_api::admin::{Job, JobPhase};
use orion_api::error::ErrorBody;
use orion_core::durable;
use orion_core::encryption::PrivateFile;
use orion_engine::node::Node;
use orion_web::admin::Error;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// LIMIT: jobs that have not ended.
const OPEN_MAX: usize = 256;

/// LIMIT: jobs that work at a time. Each takes a core, and its database's size on the disk.
const WORKING_MAX: usize = 2;

/// How long a job runs without a poll, and how long its outcome is kept.
const IDLE: Duration = Duration::from_secs(120);

/// How long a poll waits for the end of its job.
const POLL: Duration = Duration::from_millis(250);

/// A job leaves its own size free on the disk, up to this much, for the log.
const RESERVE_BYTES: u64 = 1 << 30;

/// The jobs of a node, by a key that their requests determine.
#[derive(Clone)]
pub(super) struct Jobs {
    node: Arc<Node>,
    folder: PathBuf,
    all: Arc<Mutex<HashMap<String, Arc<Running>>>>,
    working: Arc<Semaphore>,
}

/// One job, as its work sees it.
pub(super) struct Running {
    state: watch::Sender<Job>,
    polled: Notify,
    /// The work must end soon after this is cancelled.
    pub(super) cancel: CancellationToken,
}

/// A directory with an empty file for a database. It is deleted when this is dropped.
pub(super) struct Scratch {
    dir: TempDir,
    pub(super) file: Arc<PrivateFile>,
}

impl Scratch {
    pub(super) fn dir(&self) -> &Path {
        self.dir.path()
    }
}

impl Running {
    pub(super) fn new() -> Running {
        Running {
            state: watch::Sender::default(),
            polled: Notify::new(),
            cancel: CancellationToken::new(),
        }
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut Job)) {
        self.state.send_modify(change);
    }

    pub(super) fn enter(&self, phase: JobPhase, done_bytes: u64) {
        self.update(|job| (job.phase, job.done_bytes) = (phase, done_bytes));
    }

    /// Runs `work`, which must be safe to drop at any point, until the job is cancelled.
    pub(super) async fn unless_cancelled<T>(&self, work: impl Future<Output = T>) -> Result<T, Error> {
        self.cancel.run_until_cancelled(work).await.ok_or_else(cancelled)
    }

    async fn cancel_when_forgotten(&self) {
        while timeout(IDLE, self.polled.notified()).await.is_ok() {}
        self.cancel.cancel();
        std::future::pending().await
    }
}

impl Jobs {
    /// Deletes the files that an earlier process has left.
    pub(super) fn new(node: Arc<Node>) -> Jobs {
        let folder = node.options().database.temp_dir.join("jobs");
        // It fails if there is no such folder.
        let _ = std::fs::remove_dir_all(&folder);
        Jobs {
            node,
            folder,
            all: Arc::default(),
            working: Arc::new(Semaphore::new(WORKING_MAX)),
        }
    }

    /// Polls a job, if it exists. A failure is reported once, so that the next request tries again.
    pub(super) async fn poll(&self, key: &str) -> Option<Job> {
        let running = self.all.lock().get(key).cloned()?;
        running.polled.notify_one();
        let mut changes = running.state.subscribe();
        // The current state is returned whether or not the wait timed out.
        let _ = timeout(POLL, async {
            changes.wait_for(|job| job.phase.has_ended()).await.is_ok()
        })
        .await;
        let job = running.state.borrow().clone();
        if job.phase == JobPhase::Failed {
            self.forget(key, &running);
        }
        Some(job)
    }

    /// Starts a job unless it exists, and polls it.
    pub(super) async fn start<F>(
        &self,
        key: String,
        work: impl FnOnce(Arc<Running>) -> F,
    ) -> Result<Job, Error>
    where
        F: Future<Output = Result<(), Error>> + Send + 'static,
    {
        {
            let mut all = self.all.lock();
            if all
                .values()
                .filter(|it| !it.state.borrow().phase.has_ended())
                .count()
                >= OPEN_MAX
            {
                let message = format!("this node has {OPEN_MAX} jobs; try again when one has ended");
                return Err(Error::new(Code::Overloaded, message));
            }
            all.entry(key.clone()).or_insert_with(|| {
                let running = Arc::new(Running::new());
                let work = Box::pin(work(Arc::clone(&running)));
                (self.node).spawn_maintenance(self.clone().run(key.clone(), Arc::clone(&running), work));
                running
            });
        }
        Ok(self.poll(&key).await.unwrap_or_default())
    }

    async fn run(self, key: String, running: Arc<Running>, work: impl Future<Output = Result<(), Error>>) {
        // A stop of the node drops this future, and must end SQLite's checks too.
        let _ends_checks = running.cancel.clone().drop_guard();
        let permitted = async {
            let _permit = running.unless_cancelled(self.working.acquire()).await?;
            work.await
        };
        let outcome = tokio::select! {
            outcome = permitted => outcome,
            () = running.cancel_when_forgotten() => Err(cancelled()),
        };
        running.update(|job| match outcome {
            Ok(()) => job.phase = JobPhase::Completed,
            Err(error) => {
                job.phase = JobPhase::Failed;
                job.error = Some(ErrorBody::new(error.code, error.message));
            }
        });
        tokio::time::sleep(IDLE).await;
        self.forget(&key, &running);
    }

    fn forget(&self, key: &str, running: &Arc<Running>) {
        let mut all = self.all.lock();
        if all.get(key).is_some_and(|known| Arc::ptr_eq(known, running)) {
            all.remove(key);
        }
    }

    /// Creates a scratch directory, if the disk has space for a database of `bytes`.
    pub(super) async fn scratch(&self, bytes: u64) -> Result<Scratch, Error> {
        let (folder, reclaimable) = (self.folder.clone(), self.node.reclaimable_disk_bytes());
        let is_encrypted = self.node.options().database.encrypts_temp_files;
        let created = durable::run_blocking(move || {
            std::fs::create_dir_all(&folder)?;
            let disk = rustix::fs::statvfs(&folder)?;
            if disk.f_bavail * disk.f_frsize + reclaimable < bytes.saturating_add(bytes.min(RESERVE_BYTES)) {
                return Err(io::ErrorKind::StorageFull.into());
            }
            let dir = TempDir::new_in(&folder)?;
            let file = PrivateFile::new_in(dir.path(), is_encrypted)?.into();
            Ok(Scratch { dir, file })
        });
        created.await.and_then(|created| created).map_err(disk_error)
    }
}

pub(super) fn cancelled() -> Error {
    Error::new(
        Code::Unavailable,
        "the job was cancelled, because nobody polled it",
    )
}

pub(super) fn disk_error(error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::new(
            Code::RequestTooLarge,
            "the leader's disk has no space for a temporary copy of the database",
        ),
        _ => Error::new(
            Code::Unavailable,
            format!("the leader cannot keep a temporary copy of the database: {error}"),
        ),
    }
}
