//! Imports an SQLite file by sending its rows as SQL, where its pages cannot be copied.

use std::io::{self, Write};
use std::path::Path;

use orion_api::Kind;
use orion_api::admin::{CreateDatabase, Database};
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::{Outcome, PipelineRequest, Request};
use tokio::sync::mpsc;
use uuid::Uuid;

use super::{FileKind, byte_progress, check_format, repeated};
use orion_core::signals::Signals;
use orion_sqlite::sql;

/// The SQL bytes of one transaction: enough to amortize its overhead, and too few to delay other clients.
const PART_BYTES: usize = 4 << 20;

/// Creates a database with the contents of a file, which may be in use. On failure the partial database is
/// dropped.
pub(super) async fn import(
    client: &Client,
    mut request: CreateDatabase,
    path: &Path,
    kind: FileKind,
    signals: &mut Signals,
) -> anyhow::Result<Database> {
    let operation = Uuid::new_v4();
    // The unique key makes the request fail if the database already exists.
    request
        .idempotency_key
        .get_or_insert_with(|| operation.to_string());
    let made = repeated(async || client.create_database(&request).await).await?;
    let database = client.with_database(made.name.as_str());
    let filled = async {
        check_format(client, &made.group, kind).await?;
        fill(&database, &made, path, operation).await
    };
    if let Err(error) = signals.unless(filled).await {
        let dropped = repeated(async || client.drop_database_by_id(&made.name, made.id).await).await;
        return Err(match dropped {
            Ok(_) => error.context("nothing was imported"),
            Err(why) => error.context(format!(
                "database {0} is partly imported; run `orion db drop {0}` before the next attempt \
                 (dropping it failed: {why})",
                made.name
            )),
        });
    }
    still(client, &made).await
}

/// Returns the current state of the database. Fails if it was dropped, or if its name has been reused.
async fn still(client: &Client, made: &Database) -> anyhow::Result<Database> {
    let now = repeated(async || client.get_database(&made.name).await).await?;
    let is_same = now.id == made.id && now.state == made.state;
    anyhow::ensure!(is_same, "{} was dropped meanwhile", made.name);
    Ok(now)
}

/// Returns request options with a session token of the new database.
///
/// INVARIANT: no part is written to a later database of the same name, because that database rejects the
/// token. Tested by `an_import_writes_into_no_later_database_of_its_name`.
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
    let (mut number, progress) = (0, byte_progress("sending rows", None));
    while let Some(part) = parts.recv().await {
        progress.inc(part.text.len() as u64);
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

/// A sequence of complete statements.
#[derive(Default)]
struct Part {
    text: String,
    /// The end offset of each statement.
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

/// Groups the statements that are written to it into parts.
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

/// Whether a part exceeded a limit, so that its halves may succeed. The limits are a transaction's changed
/// pages (which can be much larger than its SQL), time and memory, and a proxy's limit on the body.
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
