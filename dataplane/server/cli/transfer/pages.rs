//! Uploads an SQLite file page for page, and follows the import to its end.

use super::{FileKind, byte_progress, check_format, repeated};
use anyhow::{Context, anyhow};
use bytes::Bytes;
use futures::{TryStreamExt, stream};
use indicatif::ProgressBar;
use orion_api::admin::{CreateDatabase, Database, IMPORT_PART_BYTES, Import, ImportPhase, StartImport};
use orion_api::client::{Client, Error};
use orion_api::{Code, Kind};
use orion_core::durable::folder_of;
use orion_core::signals::Signals;
use orion_sqlite::sql;
use parking_lot::Mutex;
use rusqlite::Connection;
use rusqlite::backup::{Backup, StepResult};
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;
use tempfile::NamedTempFile;

/// The number of parts that are uploaded concurrently.
const PARTS_AT_ONCE: usize = 8;

/// How often the upload starts, if the group's leader changes meanwhile.
const STARTS: u32 = 3;

pub(super) enum Outcome {
    Imported(Box<Database>),
    /// Nothing was done, for this reason. Sending the rows as SQL may work.
    NotPossible(String),
}

/// The pages of one version of a database.
struct Snapshot {
    file: File,
    bytes: u64,
    /// Keeps writers out, if `file` is the original.
    _lock: Option<Mutex<Connection>>,
}

impl Snapshot {
    /// None if the file has no pages, or is not UTF-8.
    fn of(path: &Path) -> anyhow::Result<Option<Snapshot>> {
        // Opened first: closing any descriptor of a file ends SQLite's lock on it (fcntl(2)).
        let mut original = File::open(path)?;
        let source = sql::open_file(path)?;
        let text = |name| source.pragma_query_value(None, name, |row| row.get::<_, String>(0));
        let number = |name| source.pragma_query_value(None, name, |row| row.get::<_, u32>(0).map(u64::from));
        let bytes = number("page_count")? * number("page_size")?;
        if bytes == 0 || text("encoding")? != "UTF-8" {
            return Ok(None);
        }
        let is_wal = text("journal_mode")? == "wal";
        let mut log = path.canonicalize()?;
        log.as_mut_os_string().push("-wal");
        let copy = match (is_wal, log.metadata().is_ok_and(|log| log.len() > 0)) {
            (true, true) => {
                Some(with_log(&source, path).context("cannot make a temporary copy of the file")?)
            }
            // While a reader that began with an empty log is open, no checkpoint writes the file.
            (true, false) => None,
            // Here a reader blocks all writers. A copy is quick, but needs free space next to the file.
            (false, _) => tempfile::tempfile_in(folder_of(path))
                .and_then(|mut copy| std::io::copy(&mut original, &mut copy).map(|_| copy))
                .ok(),
        };
        let _lock = copy.is_none().then(|| Mutex::new(source));
        let file = copy.unwrap_or(original);
        Ok(Some(Snapshot { file, bytes, _lock }))
    }

    fn part(&self, offset: u64) -> std::io::Result<Bytes> {
        let mut part = vec![0; (self.bytes - offset).min(IMPORT_PART_BYTES) as usize];
        self.file.read_exact_at(&mut part, offset)?;
        Ok(part.into())
    }
}

/// A copy that includes the pages in the write-ahead log.
fn with_log(source: &Connection, path: &Path) -> anyhow::Result<File> {
    let copy = NamedTempFile::new_in(folder_of(path)).or_else(|_| NamedTempFile::new())?;
    let mut target = Connection::open(copy.path())?;
    target.execute_batch("PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF")?;
    // Without a journal SQLite needs the name no more, and an interrupt then leaves no file.
    let copy = copy.into_file();
    let ended = Backup::new(source, &mut target)?.step(-1)?;
    anyhow::ensure!(ended == StepResult::Done, "the file is locked");
    Ok(copy)
}

pub(super) async fn import(
    client: &Client,
    database: &CreateDatabase,
    path: &Path,
    kind: FileKind,
    signals: &mut Signals,
) -> anyhow::Result<Outcome> {
    let path = path.to_owned();
    let snapshot = async { tokio::task::spawn_blocking(move || Snapshot::of(&path)).await? };
    let Some(snapshot) = signals.unless(snapshot).await? else {
        return Ok(Outcome::NotPossible("the file is empty or UTF-16".to_owned()));
    };
    let start = StartImport {
        database: database.clone(),
        file_bytes: snapshot.bytes,
    };
    let mut starts = 0;
    loop {
        starts += 1;
        let import = match repeated(async || client.start_import(&start).await).await {
            Err(error) if takes_no_pages(&error) => {
                return Ok(Outcome::NotPossible(format!(
                    "the server does not accept pages: {error}"
                )));
            }
            started => started?,
        };
        let upload = async {
            check_format(client, &import.group, kind).await?;
            upload_and_wait(client, &import, &snapshot).await
        };
        let Err(error) = signals.unless(upload).await else {
            let made = created_by(client, &import, database).await?;
            return Ok(Outcome::Imported(
                made.context("the database was dropped meanwhile")?,
            ));
        };
        let cause = error.downcast_ref::<Error>();
        // A new leader does not know the import, and an old one cannot end it.
        let is_lost = |code| matches!(code, Code::NotFound | Code::NotLeader | Code::CommitUnknown);
        if cause.and_then(Error::code).is_some_and(is_lost) {
            match created_by(client, &import, database).await? {
                Some(made) if is_at_quorum(client, &made).await? => return Ok(Outcome::Imported(made)),
                Some(_) => {
                    let doubt = "the database exists, but is not known to have reached its durability";
                    return Err(error.context(doubt));
                }
                None if starts < STARTS => continue,
                None => return Err(error),
            }
        }
        let name = &database.name;
        return match signals.unless(cancel(client, &import, database)).await {
            Ok(()) if cause.is_some_and(takes_no_pages) => Ok(Outcome::NotPossible(error.to_string())),
            Ok(()) => Err(error.context("nothing was imported")),
            Err(why) => Err(error.context(format!(
                "the import may still complete; check with `orion db get {name}` (cancelling it \
                 failed: {why})"
            ))),
        };
    }
}

/// The server is of an older release or lacks disk space, or a proxy refuses bodies of this size.
fn takes_no_pages(error: &Error) -> bool {
    matches!(error.code(), Some(Code::NotFound | Code::FormatPending)) || error.kind() == Kind::TooLarge
}

async fn upload_and_wait(client: &Client, import: &Import, snapshot: &Snapshot) -> anyhow::Result<()> {
    let progress = byte_progress("uploading", Some(snapshot.bytes));
    let offsets = (0..snapshot.bytes).step_by(IMPORT_PART_BYTES as usize);
    let upload = async |offset| {
        let part = snapshot.part(offset)?;
        let state = repeated(async || client.put_import_part(import, offset, part.clone()).await).await?;
        progress.inc(part.len() as u64);
        check(state)
    };
    stream::iter(offsets.map(Ok))
        .try_for_each_concurrent(PARTS_AT_ONCE, upload)
        .await?;
    check(ended(client, import, &progress).await?)
}

fn check(state: Import) -> anyhow::Result<()> {
    let Some(error) = state.error else {
        return Ok(());
    };
    let code = Code::from_name(&error.code).unwrap_or(Code::Internal);
    Err(anyhow!(Error::Refused {
        status: orion_http::http::status(code.kind()),
        code: Some(error.code),
        message: error.error,
    }))
}

async fn ended(client: &Client, import: &Import, progress: &ProgressBar) -> Result<Import, Error> {
    loop {
        let state = repeated(async || client.get_import(import).await).await?;
        if state.phase.has_ended() {
            return Ok(state);
        }
        progress.set_message(if state.phase == ImportPhase::Storing {
            "storing"
        } else {
            "checking"
        });
        progress.set_position(state.done_bytes);
    }
}

/// Ends the import, and drops its database if it was too late for that.
async fn cancel(client: &Client, import: &Import, database: &CreateDatabase) -> anyhow::Result<()> {
    client.cancel_import(import).await?;
    if ended(client, import, &ProgressBar::hidden()).await?.phase == ImportPhase::Completed {
        repeated(async || client.drop_database_by_id(&database.name, import.id).await).await?;
    }
    Ok(())
}

/// Whether a database is durable as soon as it exists.
async fn is_at_quorum(client: &Client, database: &Database) -> Result<bool, Error> {
    let group = repeated(async || client.get_group(&database.group).await).await?;
    let level = database.durability.or(group.placement.map(|it| it.durability));
    Ok(level.is_none_or(|it| it.is_quorum()))
}

/// The database of the import, if it exists.
async fn created_by(
    client: &Client,
    import: &Import,
    database: &CreateDatabase,
) -> Result<Option<Box<Database>>, Error> {
    match repeated(async || client.get_database(&database.name).await).await {
        Err(error) if error.code() == Some(Code::DatabaseNotFound) => Ok(None),
        found => {
            let is_its = |found: &Database| found.id == import.id && found.deleted_at_ms.is_none();
            Ok(Some(found?).filter(is_its).map(Box::new))
        }
    }
}
