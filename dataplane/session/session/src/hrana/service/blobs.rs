//! Blob handles on a stream.
//!
//! A handle only names a value. SQLite's own handle is opened for each access (see
//! `orion_sqlite::sql::blob`), so an open handle holds no snapshot and no lock.
//!
//! A [`BlobStream`] is a stream that one request holds for several steps, such as the chunks of a large
//! value. Dropping it ends the stream, and rolls back its transaction.

use super::{Answer, Lent, Outcomes, Service};
use crate::hrana::plan::{BlobIo, Plan, Task};
use crate::hrana::{StreamTarget, Target, Texts};
use bytes::Bytes;
use orion_api::hrana::{self, Outcome, Request, Response, Statement};
use orion_api::{Code, Value};
use orion_core::memory_pool::Reservation;
use orion_engine::database::{Access, Error, Position, RequestOptions};
use orion_sqlite::sql::blob::{Location, Range};
use serde::Serialize;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// LIMIT: the open handles of a stream.
const HANDLES_MAX: usize = 1024;

/// A value, and what may be done with it.
type Handle = (Arc<Location>, Access);

/// The open handles of a stream. An id is never used twice.
#[derive(Default)]
pub(super) struct Handles {
    last_id: u64,
    by_id: BTreeMap<u64, Handle>,
}

impl Handles {
    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }
}

/// The blob operations of a node since its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
pub struct BlobCounts {
    /// Operations that succeeded. A streamed transfer counts once for each chunk.
    pub operations_total: u64,
    /// Operations that failed.
    pub errors_total: u64,
    /// Bytes that were read.
    pub bytes_read_total: u64,
    /// Bytes that were written, including those of transactions that were rolled back.
    pub bytes_written_total: u64,
}

/// An operation on a handle.
#[derive(Debug)]
#[allow(missing_docs, reason = "docs/use/blobs.md describes the operations")]
pub enum BlobRequest {
    Open(Location, Access),
    Read { id: u64, range: Range },
    Write { id: u64, offset: u64, bytes: Bytes },
    Reopen { id: u64, rowid: i64 },
    Close { id: u64 },
}

/// The result of a [`BlobRequest`].
pub struct BlobResult {
    /// The id of the handle.
    pub id: u64,
    /// The size of the value.
    pub size: u64,
    /// The bytes that were read.
    pub bytes: Bytes,
    /// Covers those bytes.
    pub reservation: Reservation,
}

/// The outer error has ended the stream. After the inner error, the stream can go on.
type Step<T> = Result<Result<T, hrana::Error>, Error>;

/// A stream that a request holds.
pub struct BlobStream<T: Target> {
    database: T,
    lent: Lent<T>,
    /// The state that the last step saw, and its age.
    seen: Option<(Position, Duration)>,
}

impl<T: Target> BlobStream<T> {
    /// Whether the stream is outside a transaction.
    pub fn is_autocommit(&self) -> bool {
        let connection = self.lent.1.connection.as_ref();
        connection.is_none_or(|connected| connected.stream.is_autocommit())
    }

    /// The baton that the stream will have after this request. `None` if the request opens the stream.
    pub fn next_baton(&self) -> Option<String> {
        self.lent.0.as_ref().map(|lease| lease.next_baton())
    }

    fn handles(&mut self) -> Option<&mut Handles> {
        self.lent
            .1
            .connection
            .as_mut()
            .map(|connected| &mut connected.blobs)
    }

    fn handle(&mut self, id: u64) -> Result<Handle, hrana::Error> {
        let handle = self.handles().and_then(|handles| handles.by_id.get(&id).cloned());
        handle.ok_or_else(|| invalid(format!("blob {id} is not open on this stream")))
    }

    /// Returns the handle as it will be after the request, and the access to make.
    fn plan(&mut self, request: BlobRequest) -> Result<(u64, Handle, Option<BlobIo>), hrana::Error> {
        // An empty access checks that the value exists, and that the handle may be opened for writing.
        let probe = |access| match access {
            Access::Read => BlobIo::Read(Range::Exact { offset: 0, length: 0 }),
            Access::Write => BlobIo::Write(0, Bytes::new()),
        };
        Ok(match request {
            BlobRequest::Open(location, access) => {
                let (last_id, count) = self.handles().map_or((0, 0), |it| (it.last_id, it.by_id.len()));
                if count >= HANDLES_MAX {
                    let message = format!("a stream can have at most {HANDLES_MAX} open blobs; close some");
                    return Err(hrana::Error::new(Code::Quota, message));
                }
                (last_id + 1, (Arc::new(location), access), Some(probe(access)))
            }
            BlobRequest::Reopen { id, rowid } => {
                let (location, access) = self.handle(id)?;
                let location = Location {
                    rowid,
                    ..Location::clone(&location)
                };
                (id, (Arc::new(location), access), Some(probe(access)))
            }
            BlobRequest::Read { id, range } => (id, self.handle(id)?, Some(BlobIo::Read(range))),
            BlobRequest::Write { id, offset, bytes } => match self.handle(id)? {
                (_, Access::Read) => {
                    return Err(invalid(format!(
                        "blob {id} is read-only; open it with read_only: false"
                    )));
                }
                handle => (id, handle, Some(BlobIo::Write(offset, bytes))),
            },
            BlobRequest::Close { id } => (id, self.handle(id)?, None),
        })
    }
}

impl<T: Target> Service<T> {
    /// Takes the stream of a baton, or opens one.
    pub async fn blob_stream(
        &self,
        database: &T,
        baton: Option<&str>,
        options: &RequestOptions,
    ) -> Result<BlobStream<T>, Error> {
        Ok(BlobStream {
            database: database.clone(),
            lent: self.stream(database, baton, options).await?,
            seen: None,
        })
    }

    /// Returns the counts of blob operations.
    pub fn blob_counts(&self) -> BlobCounts {
        *self.blob_counts.lock()
    }

    /// Runs one operation.
    pub async fn blob(
        &self,
        stream: &mut BlobStream<T>,
        request: BlobRequest,
        options: &RequestOptions,
    ) -> Step<BlobResult> {
        let written = match &request {
            BlobRequest::Write { bytes, .. } => bytes.len() as u64,
            _ => 0,
        };
        let result = self.operate(stream, request, options).await;
        let counts = &mut *self.blob_counts.lock();
        match &result {
            Ok(Ok(done)) => {
                counts.operations_total += 1;
                counts.bytes_read_total += done.bytes.len() as u64;
                counts.bytes_written_total += written;
            }
            Ok(Err(_)) | Err(_) => counts.errors_total += 1,
        }
        result
    }

    async fn operate(
        &self,
        stream: &mut BlobStream<T>,
        request: BlobRequest,
        options: &RequestOptions,
    ) -> Step<BlobResult> {
        let (id, handle, io) = match stream.plan(request) {
            Ok(planned) => planned,
            Err(error) => return Ok(Err(error)),
        };
        let closes = io.is_none();
        let task = io.map_or(Task::GetAutocommit, |io| Task::Blob(Arc::clone(&handle.0), io));
        let plan = Plan {
            tasks: vec![task],
            closes: false,
        };
        let (mut row, reservation) = match self.step(stream, plan, options).await? {
            Ok(result) => result,
            Err(error) => return Ok(Err(error)),
        };
        match stream.handles() {
            Some(handles) if closes => drop(handles.by_id.remove(&id)),
            Some(handles) => {
                handles.last_id = handles.last_id.max(id);
                handles.by_id.insert(id, handle);
            }
            None => {}
        }
        let (size, bytes) = match (row.pop(), row.pop()) {
            (Some(Value::Blob(bytes)), Some(Value::Integer(size))) => (size.cast_unsigned(), bytes),
            _ => (0, Bytes::new()),
        };
        Ok(Ok(BlobResult {
            id,
            size,
            bytes,
            reservation,
        }))
    }

    /// Runs a statement that begins or ends a transaction.
    pub async fn blob_transaction(
        &self,
        stream: &mut BlobStream<T>,
        sql: &str,
        options: &RequestOptions,
    ) -> Step<()> {
        let plan = Plan::new(vec![Request::Execute(Statement::new(sql))], &mut Texts::default());
        Ok(self.step(stream, plan, options).await?.map(drop))
    }

    /// Runs a plan of one task, and returns the first row of its result.
    async fn step(
        &self,
        stream: &mut BlobStream<T>,
        plan: Plan,
        options: &RequestOptions,
    ) -> Step<(Vec<Value>, Reservation)> {
        let finished = self
            .execute(&stream.database, &mut stream.lent, plan, options)
            .await?;
        stream.seen = Some((finished.seen, finished.staleness));
        let (mut outcomes, reservation) = finished.work.into_outcomes();
        let reservation = reservation.unwrap_or_else(|| self.new_reservation(&stream.database));
        Ok(match outcomes.pop() {
            Some(Outcome::Error(error)) => Err(error),
            Some(Outcome::Ok(Response::Execute(mut result))) => {
                Ok((result.rows.pop().unwrap_or_default(), reservation))
            }
            _ => Ok((Vec::new(), reservation)),
        })
    }

    /// Returns the stream to the table. Returns its next baton, and what its last step saw.
    pub fn release(&self, stream: BlobStream<T>) -> (String, Option<Answer>) {
        let (database, (lease, state)) = (stream.database, stream.lent);
        let lease = lease.unwrap_or_else(|| self.streams.open(database.id(), database.secret()));
        let answer = stream.seen.map(|(seen, staleness)| Answer {
            baton: None,
            outcomes: Outcomes::Fresh(Vec::new()),
            seen,
            staleness,
            idempotency: None,
            share: self.new_reservation(&database),
        });
        (lease.give_back(state, Instant::now()), answer)
    }
}

fn invalid(message: String) -> hrana::Error {
    hrana::Error::new(Code::InvalidRequest, message)
}
