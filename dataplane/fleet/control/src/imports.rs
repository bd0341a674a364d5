//! Receives the files of imports, and runs each import to its end.
//!
//! The parts of a file are collected on the leader's disk, because SQLite must check the whole file before
//! its pages are stored (`node/lifecycle/import.rs` in the engine crate). Only this node knows about the
//! import, so the client starts again after a change of leader.

use super::admin::error;
use super::limits;
use async_trait::async_trait;
use bytes::Bytes;
use orion_api::admin::{Controls, IMPORT_PART_BYTES, Import, ImportPhase, StartImport};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseId, DatabaseName, GroupName};
use orion_core::encryption::PrivateFile;
use orion_core::{durable, entry, error_chain};
use orion_engine::database::Content;
use orion_engine::node::{Hosted, ImportError, LifecycleError, NewDatabase, Node};
use orion_placement::pinned_at_creation;
use orion_sqlite::sql::{FileError, LocalFile};
use orion_web::admin::{Error, ImportAdmin};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// LIMIT: imports that have not ended. Each holds a file descriptor and the size of its file on the disk.
const OPEN_MAX: usize = 64;

/// LIMIT: imports that are checked and stored at a time. Each takes a core and up to 64 MiB.
const WORKING_MAX: usize = 2;

/// How long an upload may pause, and how long the outcome of an import is kept.
const IDLE: Duration = Duration::from_secs(120);

/// How long a request for the state of an import waits for its end.
const POLL: Duration = Duration::from_millis(250);

/// An import leaves its own size free on the disk, up to this much, for the log.
const RESERVE_BYTES: u64 = 1 << 30;

/// The imports of a node.
#[derive(Clone)]
pub(super) struct Imports {
    node: Arc<Node>,
    folder: PathBuf,
    all: Arc<Mutex<HashMap<DatabaseId, Arc<Upload>>>>,
    working: Arc<Semaphore>,
}

struct Upload {
    state: watch::Sender<Import>,
    /// None once all parts are there, or the import has ended. Held while a part is written.
    parts: Mutex<Option<Parts>>,
    cancel: CancellationToken,
}

struct Parts {
    file: Arc<PrivateFile>,
    offsets: HashSet<u64>,
}

/// What the task of an import owns. The file is deleted with it.
struct Job {
    hosted: Arc<Hosted>,
    name: DatabaseName,
    limits: entry::Limits,
    policy: Option<entry::Policy>,
    controls: Controls,
    file: Arc<PrivateFile>,
}

impl Imports {
    /// Deletes the files that an earlier process has left.
    pub(super) fn new(node: Arc<Node>) -> Imports {
        let folder = node.options().database.temp_dir.join("imports");
        // It fails if there is no such folder.
        let _ = std::fs::remove_dir_all(&folder);
        Imports {
            node,
            folder,
            all: Arc::default(),
            working: Arc::new(Semaphore::new(WORKING_MAX)),
        }
    }

    fn hosted(&self, group: &GroupName) -> Result<Arc<Hosted>, Error> {
        let hosted = self.node.hosted_named(group);
        hosted.ok_or_else(|| error(group, LifecycleError::NoGroup(group.clone())))
    }

    fn find(&self, group: &GroupName, id: DatabaseId) -> Result<Arc<Upload>, Error> {
        let leads = self.hosted(group)?.group.check_leads();
        leads.map_err(|why| error(group, why.into()))?;
        let message = "the group's leader has no such import; it has expired, or the leader has changed";
        let found = self.all.lock().get(&id).cloned();
        found.ok_or_else(|| Error::new(Code::NotFound, message))
    }

    /// Creates the file, if the disk has space for it and for the outstanding parts of other uploads.
    async fn create_file(&self, bytes: u64) -> Result<PrivateFile, Error> {
        let states = Vec::from_iter(self.all.lock().values().map(|it| it.state.borrow().clone()));
        if states.iter().filter(|state| !state.phase.has_ended()).count() >= OPEN_MAX {
            let message = format!("this node is running {OPEN_MAX} imports; try again when one has ended");
            return Err(Error::new(Code::Overloaded, message));
        }
        let uploading = states
            .iter()
            .filter(|state| state.phase == ImportPhase::Uploading);
        let promised: u64 = uploading.map(|state| state.file_bytes - state.done_bytes).sum();
        let (folder, reclaimable) = (self.folder.clone(), self.node.reclaimable_disk_bytes());
        let is_encrypted = self.node.options().database.encrypts_temp_files;
        let created = durable::run_blocking(move || {
            std::fs::create_dir_all(&folder)?;
            let disk = rustix::fs::statvfs(&folder)?;
            let free = (disk.f_bavail * disk.f_frsize + reclaimable).saturating_sub(promised);
            match free >= bytes.saturating_add(bytes.min(RESERVE_BYTES)) {
                true => PrivateFile::new_in(&folder, is_encrypted),
                false => Err(io::ErrorKind::StorageFull.into()),
            }
        });
        created.await.and_then(|created| created).map_err(disk_error)
    }

    async fn run(self, upload: Arc<Upload>, job: Job) {
        let id = upload.state.borrow().id;
        let outcome = self.check_and_store(&upload, &job).await;
        let closing = Arc::clone(&upload);
        // Deleting a large file takes a while. The call fails only while the runtime ends.
        let _ = durable::run_blocking(move || drop((closing.parts.lock().take(), job))).await;
        upload.state.send_modify(|state| match outcome {
            Ok(()) => state.phase = ImportPhase::Completed,
            Err(error) => {
                state.phase = ImportPhase::Failed;
                state.error = Some(ErrorBody::new(error.code, error.message));
            }
        });
        tokio::time::sleep(IDLE).await;
        self.all.lock().remove(&id);
    }

    async fn check_and_store(&self, upload: &Upload, job: &Job) -> Result<(), Error> {
        let cancelled = || Error::new(Code::InvalidRequest, ImportError::Cancelled.to_string());
        let permit = async {
            upload.wait_for_parts().await?;
            Ok::<_, Error>(self.working.acquire().await)
        };
        let _permit = upload
            .cancel
            .run_until_cancelled(permit)
            .await
            .ok_or_else(cancelled)??;
        let (file, cancel) = (Arc::clone(&job.file), upload.cancel.clone());
        // A stop of the node drops this future, and must end the check too.
        let _ends_check = upload.cancel.clone().drop_guard();
        let is_cancelled = move || cancel.is_cancelled();
        let format_level = job.hosted.group.catalog.format_level();
        let checked = durable::run_blocking(move || {
            LocalFile::Private(&file).convert_vector_indexes(format_level, is_cancelled.clone())?;
            LocalFile::Private(&file).check(is_cancelled)
        })
        .await;
        let extent =
            checked
                .map_err(disk_error)?
                .map_err(|why: FileError| match upload.cancel.is_cancelled() {
                    true => cancelled(),
                    false => Error::new(Code::InvalidRequest, why.to_string()),
                })?;
        upload
            .state
            .send_modify(|state| state.phase = ImportPhase::Storing);
        let import = NewDatabase {
            id: upload.state.borrow().id,
            name: job.name.clone(),
            limits: job.limits,
            policy: job.policy,
            controls: job.controls.clone(),
            token_keys: None,
            revival: None,
            content: Content::File(Arc::clone(&job.file), extent),
            cancel: upload.cancel.clone(),
        };
        let progress = |bytes| upload.state.send_modify(|state| state.done_bytes = bytes);
        self.node
            .import_content(&job.hosted, &import, progress)
            .await
            .map_err(|why| match why {
                ImportError::Create(why) => error(&job.hosted.group.name, why),
                ImportError::Cancelled => cancelled(),
                ImportError::Store(_)
                | ImportError::File(_)
                | ImportError::History(_)
                | ImportError::Source(_) => Error::new(Code::Unavailable, error_chain::text(&why)),
            })
    }
}

impl Upload {
    async fn wait_for_parts(&self) -> Result<(), Error> {
        let mut changes = self.state.subscribe();
        while changes.borrow_and_update().phase == ImportPhase::Uploading {
            let stalled = |_| Error::new(Code::RequestTimeout, format!("no part arrived for {IDLE:?}"));
            // The sender is `self.state`, so the channel stays open.
            let _ = timeout(IDLE, changes.changed()).await.map_err(stalled)?;
        }
        Ok(())
    }

    /// INVARIANT: the file does not change once its check has begun. A part that is repeated is ignored.
    fn write(&self, offset: u64, part: &[u8]) -> io::Result<()> {
        let mut parts = self.parts.lock();
        let Some(open) = parts.as_mut().filter(|open| !open.offsets.contains(&offset)) else {
            return Ok(());
        };
        open.file.write_all_at(part, offset)?;
        // Bytes 18 and 19 of the header say that a file is in WAL mode, which a database here cannot be.
        if offset == 0 && part.get(18..20) == Some(&[2, 2]) {
            open.file.write_all_at(&[1, 1], 18)?;
        }
        open.offsets.insert(offset);
        self.state.send_modify(|state| {
            state.done_bytes += part.len() as u64;
            if state.done_bytes == state.file_bytes {
                (state.phase, state.done_bytes, *parts) = (ImportPhase::Checking, 0, None);
            }
        });
        Ok(())
    }

    fn describe(&self) -> Import {
        self.state.borrow().clone()
    }
}

#[async_trait]
impl ImportAdmin for Imports {
    async fn start(&self, start: StartImport) -> Result<Import, Error> {
        let StartImport { database, file_bytes } = start;
        let hosted = match &database.group {
            Some(group) => self.hosted(group)?,
            None => self.node.default_group(),
        };
        let group = hosted.group.name.clone();
        if file_bytes == 0 || database.idempotency_key.is_some() {
            let message = "an import needs a file that is not empty, and takes no idempotency key";
            return Err(Error::new(Code::InvalidRequest, message));
        }
        if database.template.is_some() {
            return Err(Error::new(
                Code::InvalidRequest,
                "a database starts from a file or a template, not both",
            ));
        }
        let controls = database.controls(Controls::default());
        hosted
            .check_controls(&controls)
            .map_err(|why| error(&group, why))?;
        limits::check(&database.limits)?;
        let limits = limits::wished(&database.limits);
        let checked = self.node.check_import(&hosted, &database.name).await;
        checked.map_err(|why| error(&group, why))?;
        let most = limits::in_force(&limits, &self.node.options().database).size_bytes;
        if let Some(most) = most.filter(|most| file_bytes > *most) {
            let message = format!(
                "the file has {file_bytes} bytes, and the database's size limit is {most}; raise it with --size-bytes"
            );
            return Err(Error::new(Code::Quota, message));
        }
        let file = self.create_file(file_bytes).await?;
        let (id, file) = (DatabaseId::random(), Arc::new(file));
        let upload = Arc::new(Upload {
            state: watch::Sender::new(Import {
                id,
                group,
                phase: ImportPhase::Uploading,
                file_bytes,
                done_bytes: 0,
                error: None,
            }),
            parts: Mutex::new(Some(Parts {
                file: Arc::clone(&file),
                offsets: HashSet::new(),
            })),
            cancel: CancellationToken::new(),
        });
        self.all.lock().insert(id, Arc::clone(&upload));
        let job = Job {
            policy: database.group.and_then(|_| pinned_at_creation(&hosted, None)),
            hosted,
            controls,
            name: database.name,
            limits,
            file,
        };
        self.node
            .spawn_maintenance(self.clone().run(Arc::clone(&upload), job));
        Ok(upload.describe())
    }

    async fn put_part(
        &self,
        group: GroupName,
        id: DatabaseId,
        offset: u64,
        part: Bytes,
    ) -> Result<Import, Error> {
        let upload = self.find(&group, id)?;
        let expected = upload
            .describe()
            .file_bytes
            .saturating_sub(offset)
            .min(IMPORT_PART_BYTES);
        if !offset.is_multiple_of(IMPORT_PART_BYTES) || expected == 0 || part.len() as u64 != expected {
            let message = format!(
                "a part begins at a multiple of {IMPORT_PART_BYTES} within the file, and has that many bytes \
                 unless it is the last"
            );
            return Err(Error::new(Code::InvalidRequest, message));
        }
        let written = durable::run_blocking(move || upload.write(offset, &part).map(|()| upload.describe()));
        written.await.and_then(|written| written).map_err(disk_error)
    }

    async fn get(&self, group: GroupName, id: DatabaseId) -> Result<Import, Error> {
        let upload = self.find(&group, id)?;
        let mut changes = upload.state.subscribe();
        let ended = async { changes.wait_for(|state| state.phase.has_ended()).await.is_ok() };
        // The current state is returned whether or not the wait timed out.
        let _ = timeout(POLL, ended).await;
        Ok(upload.describe())
    }

    async fn cancel(&self, group: GroupName, id: DatabaseId) -> Result<Import, Error> {
        self.find(&group, id)?.cancel.cancel();
        self.get(group, id).await
    }
}

fn disk_error(error: io::Error) -> Error {
    match error.kind() {
        io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::new(
            Code::RequestTooLarge,
            "the leader's disk has no space for a copy of the file",
        ),
        _ => Error::new(
            Code::Unavailable,
            format!("the leader cannot keep a copy of the file: {error}"),
        ),
    }
}
