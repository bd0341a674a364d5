//! `orion db import` and `orion db export`: databases from files of SQLite's, and to them.

use std::fs::File;
use std::io::{self, Write};
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use orion_api::admin::{CreateDatabase, Database};
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::{Outcome, PipelineRequest, Request};
use orion_api::{DatabaseName, Kind};
use tokio::sync::mpsc;
use uuid::Uuid;

use crate::durable::{folder_of, sync_name};
use crate::signals::Signals;
use crate::sql;

/// SQL in one transaction: enough that its own cost does not count, and little beside what others do.
const PART_BYTES: usize = 4 << 20;

/// How often a create or a part is sent, and the pause before it is sent again. Each has a key, so that it is never run twice.
const ATTEMPTS: u32 = 10;
const PAUSE: Duration = Duration::from_secs(1);

/// Writes one version of a database to a new file, which has its name only when it is whole.
pub(super) async fn export(client: &Client, name: &DatabaseName, path: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(!path.exists(), "{} is there already", path.display());
    // INVARIANT: SQLite would take these for the new file's, and write an old database over it. Tested by
    // `nothing_is_exported_beside_the_journal_of_another_file`.
    for ending in ["-wal", "-journal"] {
        let mut left = path.to_owned();
        left.as_mut_os_string().push(ending);
        anyhow::ensure!(
            !left.exists(),
            "{} is left of another database: remove it, or choose another name",
            left.display()
        );
    }
    let part = tempfile::Builder::new()
        .prefix(".orion-export-")
        .tempfile_in(folder_of(path));
    let mut part = part.with_context(|| format!("{} cannot be written", path.display()))?;
    let copy = async {
        match client.copy_database(name, |piece| part.write_all(&piece)).await {
            // Of a read that says nothing.
            Err(error) if error.kind() == Kind::CommitUnknown => {
                anyhow::bail!(
                    "{}; no file was made: run it again, and if it ends so again the server's log says why",
                    crate::causes::text(&error)
                )
            }
            copied => Ok(copied?),
        }
    };
    Signals::catch_with_hangup()?.unless(copy).await?;
    part.as_file().sync_all()?;
    part.persist_noclobber(path)?;
    sync_name(path)?;
    Ok(())
}

/// Makes a database with all that a file has, which may be in use. What is half-way when something fails is dropped.
pub(super) async fn import(
    client: &Client,
    mut wish: CreateDatabase,
    path: &Path,
) -> anyhow::Result<Database> {
    File::open(path).with_context(|| format!("{} cannot be read", path.display()))?;
    let operation = Uuid::new_v4();
    // Never one that is there already.
    wish.idempotency_key.get_or_insert_with(|| operation.to_string());
    // Who is not there at all is not waited for.
    client.list_nodes().await?;
    let signals = Signals::catch_with_hangup()?;
    let made = repeated(async || client.create_database(&wish).await).await?;
    let database = client.with_database(made.name.as_str());
    if let Err(error) = signals.unless(fill(&database, &made, path, operation)).await {
        let dropped = repeated(async || client.drop_database_by_id(&made.name, made.id).await).await;
        return Err(match dropped {
            Ok(_) => error.context(format!("nothing of {} was kept", path.display())),
            Err(why) => error.context(format!(
                "{0} is half-way: run `orion db drop {0}` before the next attempt ({why})",
                made.name
            )),
        });
    }
    still(client, &made).await
}

/// The database as it is now, if the name is still its own.
async fn still(client: &Client, made: &Database) -> anyhow::Result<Database> {
    let now = repeated(async || client.get_database(&made.name).await).await?;
    let is_same = now.id == made.id && now.state == made.state;
    anyhow::ensure!(is_same, "{} was dropped meanwhile", made.name);
    Ok(now)
}

/// INVARIANT: no part gets into a later database of the name, which refuses a session token of this one. Tested by
/// `an_import_writes_into_no_later_database_of_its_name`.
async fn session_of(database: &Client, made: &Database) -> anyhow::Result<SqlOptions> {
    let (baton, requests) = (None, vec![Request::Close]);
    let (nothing, strong) = (PipelineRequest { baton, requests }, SqlOptions::default());
    let reply = repeated(async || database.pipeline(&nothing, &strong).await).await?;
    still(database, made).await?;
    Ok(SqlOptions {
        session_token: reply.orion.and_then(|orion| orion.session_token),
        ..strong
    })
}

async fn fill(database: &Client, made: &Database, path: &Path, operation: Uuid) -> anyhow::Result<()> {
    let session = session_of(database, made).await?;
    let (sender, mut parts) = mpsc::channel(1);
    let path = path.to_owned();
    let reading = tokio::task::spawn_blocking(move || {
        let mut parts = Parts {
            part: Part::default(),
            sender,
        };
        sql::dump_file(&path, &mut parts)?;
        parts.flush()?;
        anyhow::Ok(())
    });
    let mut number = 0;
    while let Some(part) = parts.recv().await {
        number += 1;
        let mut waiting = vec![(part, format!("import {operation} {number}"))];
        while let Some((part, key)) = waiting.pop() {
            match send(database, &session, &part.text, &key).await {
                Err(error) if part.ends.len() > 1 && is_too_much(&error) => {
                    let (first, second) = part.halves();
                    waiting.extend([(second, format!("{key}b")), (first, format!("{key}a"))]);
                }
                sent => sent?,
            }
        }
    }
    reading.await?
}

/// Some whole statements.
#[derive(Default)]
struct Part {
    text: String,
    /// Where each ends.
    ends: Vec<usize>,
}

impl Part {
    fn halves(mut self) -> (Part, Part) {
        let middle = self.ends.len() / 2;
        let cut = self.ends[middle - 1];
        let second = Part {
            text: self.text.split_off(cut),
            ends: self.ends.split_off(middle).iter().map(|end| end - cut).collect(),
        };
        (self, second)
    }
}

/// Makes parts of statements.
struct Parts {
    part: Part,
    sender: mpsc::Sender<Part>,
}

impl Write for Parts {
    fn write(&mut self, statement: &[u8]) -> io::Result<usize> {
        if self.part.text.len() + statement.len() > PART_BYTES {
            self.flush()?;
        }
        self.part
            .text
            .push_str(std::str::from_utf8(statement).map_err(io::Error::other)?);
        self.part.ends.push(self.part.text.len());
        Ok(statement.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.part.ends.is_empty() {
            return Ok(());
        }
        let part = std::mem::take(&mut self.part);
        self.sender.blocking_send(part).map_err(io::Error::other)
    }
}

/// Limits of one transaction: its changed pages, which may be many times as large as its text, its time, its memory. Or a proxy's of a body.
fn is_too_much(error: &Error) -> bool {
    match error {
        Error::Statement(error) => {
            ["SQLITE_FULL", "SQLITE_INTERRUPT", "SQLITE_NOMEM"].contains(&error.code.as_str())
        }
        other => other.kind() == Kind::TooLarge,
    }
}

async fn send(database: &Client, session: &SqlOptions, part: &str, key: &str) -> Result<(), Error> {
    // Rows may come before those that they refer to.
    let sql = format!("PRAGMA foreign_keys=OFF; BEGIN;\n{part}COMMIT;");
    let pipeline = PipelineRequest {
        baton: None,
        requests: vec![
            Request::Sequence {
                sql: Some(sql),
                sql_id: None,
            },
            Request::Close,
        ],
    };
    let options = SqlOptions {
        idempotency_key: Some(key.to_owned()),
        ..session.clone()
    };
    let reply = repeated(async || database.pipeline(&pipeline, &options).await).await?;
    match reply.results.into_iter().next() {
        Some(Outcome::Error(error)) => Err(error.into()),
        _ => Ok(()),
    }
}

/// Sends a request with a key until its outcome is known.
async fn repeated<T>(send: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    for _ in 1..ATTEMPTS {
        match send().await {
            Err(error) if may_pass(error.kind()) => tokio::time::sleep(PAUSE).await,
            known => return known,
        }
    }
    send().await
}

fn may_pass(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::Retry
            | Kind::NotLeader
            | Kind::Overloaded
            | Kind::Unavailable
            | Kind::CommitUnknown
            | Kind::Timeout
    )
}
