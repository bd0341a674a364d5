//! Takes a large push of Turso Sync by way of the disk.
//!
//! That client sends all its changes as one batch, which can exceed every limit on a body. The batch is written to a
//! temporary file, and then runs in parts on one stream. Its steps depend only on whether its transaction is open, so
//! the parts do what the whole would do. The results go through temporary files too.

use super::body::Reading;
use super::state::{malformed, parse};
use super::{Dispatcher, HttpError, headers};
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use http::header::{CONTENT_LENGTH, CONTENT_TYPE};
use http::request::Parts;
use orion_api::Code;
use orion_api::hrana::{self, Batch, Condition, Outcome, PipelineRequest, Request, Step};
use orion_core::durable::run_blocking;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{self, Purpose};
use orion_session::Session;
use orion_session::hrana::Databases;
use orion_session::observe::current;
use orion_sqlite::vfs::{Fault, ScratchFile, TempSpace};
use serde_json::value::RawValue;
use std::io::{self, BufRead, BufReader, Read};

/// A smaller body is far below the limits, and runs as any other.
const LARGE_BYTES: u64 = 2 << 20;

/// A push names the client's table within this many bytes.
const HEAD_BYTES: usize = 4096;
const TABLE: &str = "turso_sync_last_change_id";
const STEPS: &str = r#""steps":["#;

/// LIMIT: the text of the steps that run together, unless it is one step.
const PART_BYTES: usize = 512 << 10;

/// Whether a pipeline is large enough to be looked at. A relayed one may be a part of a push.
pub(super) fn may_be_large(parts: &Parts) -> bool {
    let length = parts
        .headers
        .get(CONTENT_LENGTH)
        .and_then(|it| it.to_str().ok()?.parse().ok());
    length > Some(LARGE_BYTES)
        && ![http::header::EXPECT.as_str(), orion_session::fields::HOPS]
            .iter()
            .any(|it| parts.headers.contains_key(*it))
}

/// Answers a push. Any other body is handed back whole.
pub(super) async fn answer<D: Databases>(
    dispatcher: &Dispatcher<D>,
    name: Option<&str>,
    parts: &Parts,
    body: Body,
) -> Result<Response, Body> {
    let (mut rest, mut head, mut failure) = (body.into_data_stream(), Vec::new(), None);
    let read_head = async {
        while head.len() < HEAD_BYTES && failure.is_none() {
            match rest.next().await {
                Some(Ok(chunk)) => head.extend_from_slice(&chunk),
                Some(Err(error)) => failure = Some(Err(error)),
                None => break,
            }
        }
    };
    // The ordinary path refuses a client that is too slow.
    let _ = tokio::time::timeout(dispatcher.http().settings.body_pace.stall, read_head).await;
    let text = String::from_utf8_lossy(&head[..head.len().min(HEAD_BYTES)]);
    let start = text
        .find(STEPS)
        .filter(|_| text.contains(TABLE))
        .map(|at| at + STEPS.len());
    let is_one_batch = |start: &usize| {
        let frame = parse(&[&head[..*start.min(&head.len())], b"]}}]}"].concat(), "a push");
        matches!(frame, Ok(PipelineRequest { baton: None, requests }) if matches!(requests[..], [Request::Batch(_)]))
    };
    let start = start.filter(is_one_batch);
    let body =
        Body::from_stream(stream::iter([Ok(Bytes::from(head))].into_iter().chain(failure)).chain(rest));
    match start.filter(|_| matches!(headers::idempotency_key(&parts.headers), Ok(None))) {
        Some(start) => Ok(run(dispatcher, name, parts, body, start).await.into_response()),
        None => Err(body),
    }
}

/// `start` is where the first step begins in the body.
async fn run<D: Databases>(
    dispatcher: &Dispatcher<D>,
    name: Option<&str>,
    parts: &Parts,
    body: Body,
    start: usize,
) -> Result<Response, HttpError> {
    let (http, caller) = (dispatcher.http(), headers::caller(parts, name));
    http.check_page(parts)?;
    let here = http.sessions.admit(&caller, Purpose::Look).await.ok();
    let trace = headers::trace_context(&parts.headers);
    let session = (dispatcher.gateway()).open("HTTP", caller, current::client(), parts.uri.path(), trace);
    let session = session.authenticate(None).await.map_err(refusal)?;
    let space = http.databases.temp_space(here.as_ref().map(|it| &it.database));
    let space =
        space.ok_or_else(|| HttpError::new(Code::RequestTooLarge, "this server has no disk for a push"))?;
    let reading = Reading {
        bytes_max: http.settings.body_bytes_max as u64,
        pace: http.settings.body_pace,
        pool: &http.bodies,
        database: session.database(),
    };
    let (mut arriving, mut file) = (reading.chunks(body), Spool::new(&space));
    while let Some(chunk) = arriving.next().await? {
        file = file.append(chunk.into()).await?;
    }
    let mut steps = Steps::open(file, start, reading.bytes_max)?;
    let (mut results, mut errors) = (Spool::new(&space), Spool::new(&space));
    let mut stream = Stream { session, baton: None };
    while !steps.is_done {
        let mut reservation = Reservation::for_database(reading.pool, reading.database);
        reservation
            .take(4 * PART_BYTES as u64)
            .await
            .map_err(|_| reading.pool_exhausted())?;
        let read = run_blocking(move || (steps.next_part(), steps)).await;
        let (part, rest) = read.map_err(|why| HttpError::new(Code::Unavailable, why.to_string()))?;
        let ((part, bytes), is_first) = (part?, results.file.size() == 0);
        steps = rest;
        reservation.cover(bytes as u64);
        let done = stream.run(part, bytes as u64).await?;
        results = results.append(elements(&done.step_results, is_first)).await?;
        errors = errors.append(elements(&done.step_errors, is_first)).await?;
    }
    let text = |text: &str| stream::iter([Ok(Bytes::from(text.to_owned()))]);
    let baton = serde_json::json!(stream.baton.take_if(|_| !steps.closes));
    let closed = r#"]}}},{"type":"ok","response":{"type":"close"}}]}"#;
    let reply = text(&format!(r#"{{"baton":{baton},"base_url":null,"results":["#))
        .chain(text(
            r#"{"type":"ok","response":{"type":"batch","result":{"step_results":["#,
        ))
        .chain(results.into_stream())
        .chain(text(r#"],"step_errors":["#))
        .chain(errors.into_stream())
        .chain(text(if steps.closes { closed } else { "]}}}]}" }));
    Ok(([(CONTENT_TYPE, "application/json")], Body::from_stream(reply)).into_response())
}

/// A list as JSON without its brackets, to continue an earlier one.
fn elements<T: serde::Serialize>(list: &[T], is_first: bool) -> Vec<u8> {
    let mut text = serde_json::to_vec(list).unwrap_or_default();
    text.pop();
    text.splice(..text.len().min(1), (!is_first).then_some(b','));
    text
}

fn refusal(error: hrana::Error) -> HttpError {
    database::Error::new(error.known_code().unwrap_or(Code::Internal), error.message).into()
}

/// Dropping it rolls back the transaction of a push that has not ended.
struct Stream<D: Databases> {
    session: Session<D>,
    baton: Option<String>,
}

impl<D: Databases> Stream<D> {
    async fn run(&mut self, steps: Vec<Step>, bytes: u64) -> Result<hrana::BatchResult, HttpError> {
        let (baton, requests) = (self.baton.clone(), vec![Request::Batch(Batch { steps })]);
        let mut reply = (self
            .session
            .pipeline(PipelineRequest { baton, requests }, bytes)
            .await)
            .map_err(refusal)?;
        self.baton = reply.baton;
        match reply.outcomes.pop() {
            Some(Outcome::Ok(hrana::Response::Batch(result))) => Ok(result),
            Some(Outcome::Error(error)) => Err(refusal(error)),
            _ => Err(HttpError::new(Code::Internal, "a part of the push has no result")),
        }
    }
}

impl<D: Databases> Drop for Stream<D> {
    fn drop(&mut self) {
        self.baton
            .take()
            .into_iter()
            .for_each(|baton| self.session.close_later(baton));
    }
}

/// A temporary file that is written, and then read once.
struct Spool {
    file: ScratchFile,
    read: u64,
}

impl Spool {
    fn new(space: &TempSpace) -> Spool {
        let file = ScratchFile::new(space, 0);
        Spool { file, read: 0 }
    }

    async fn append(mut self, bytes: Vec<u8>) -> Result<Spool, HttpError> {
        match run_blocking(move || self.file.append(&bytes).map(|()| self)).await {
            Ok(Ok(spool)) => Ok(spool),
            Ok(Err(Fault::TempFull)) => Err(HttpError::new(
                Code::RequestTooLarge,
                "the push is larger than the room for temporary files (limits.temp_bytes); nothing was done",
            )),
            _ => Err(HttpError::new(
                Code::Unavailable,
                "the server's disk cannot take the push",
            )),
        }
    }

    fn into_stream(self) -> impl futures::Stream<Item = io::Result<Bytes>> + Send {
        let next = |mut spool: Spool| async move {
            let read = run_blocking(move || {
                let mut chunk = vec![0; 64 << 10];
                let length = spool.read(&mut chunk)?;
                chunk.truncate(length);
                Ok((length > 0).then(|| (Bytes::from(chunk), spool)))
            });
            read.await.map_err(io::Error::other)?
        };
        stream::try_unfold(self, next).into_stream()
    }
}

impl Read for Spool {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        let length = out.len().min((self.file.size() - self.read) as usize);
        let read = self.file.read(self.read, &mut out[..length]);
        read.map_err(|_| io::Error::other("the server cannot read its temporary file"))?;
        self.read += length as u64;
        Ok(length)
    }
}

/// Reads the steps of a spooled push.
struct Steps {
    input: BufReader<Spool>,
    step_bytes_max: u64,
    /// The text before the first step.
    head: Vec<u8>,
    is_done: bool,
    /// Whether the pipeline ends with a request to close.
    closes: bool,
}

impl Steps {
    fn open(file: Spool, start: usize, step_bytes_max: u64) -> Result<Steps, HttpError> {
        let (mut input, mut head) = (BufReader::with_capacity(64 << 10, file), vec![0; start]);
        input.read_exact(&mut head).map_err(not_a_push)?;
        let (is_done, closes) = (false, false);
        Ok(Steps {
            input,
            step_bytes_max,
            head,
            is_done,
            closes,
        })
    }

    /// Returns the next steps and the size of their text. The rest of the body is checked before the last ones,
    /// which have the COMMIT.
    fn next_part(&mut self) -> Result<(Vec<Step>, usize), HttpError> {
        let (mut steps, mut bytes) = (Vec::new(), 0);
        while bytes < PART_BYTES && !self.is_done {
            let mut limited = self.input.by_ref().take(self.step_bytes_max);
            let next = serde_json::Deserializer::from_reader(&mut limited)
                .into_iter::<Box<RawValue>>()
                .next();
            let text = match next {
                Some(Ok(text)) => text,
                _ if limited.limit() == 0 => {
                    let message = format!(
                        "one row of the push is larger than the limit of {} bytes",
                        self.step_bytes_max
                    );
                    return Err(HttpError::new(Code::RequestTooLarge, message));
                }
                Some(Err(why)) => return Err(not_a_push(why)),
                None => return Err(not_a_push("it ends early")),
            };
            let step: Step = parse(text.get().as_bytes(), "a push")?;
            match &step.condition {
                None => {}
                Some(Condition::Not(inner)) if **inner == Condition::IsAutocommit => {}
                Some(_) => return Err(not_a_push("a step depends on another one")),
            }
            steps.push(step);
            bytes += text.get().len();
            match self.input.fill_buf().map_err(not_a_push)?.first() {
                Some(b',') => self.input.consume(1),
                _ => self.finish()?,
            }
        }
        Ok((steps, bytes))
    }

    fn finish(&mut self) -> Result<(), HttpError> {
        let mut frame = std::mem::take(&mut self.head);
        (self
            .input
            .by_ref()
            .take(HEAD_BYTES as u64)
            .read_to_end(&mut frame))
        .map_err(not_a_push)?;
        let PipelineRequest { baton, requests } = parse(&frame, "a push")?;
        (self.is_done, self.closes) = match (baton, &requests[..]) {
            (None, [Request::Batch(_)]) => (true, false),
            (None, [Request::Batch(_), Request::Close]) => (true, true),
            _ => return Err(not_a_push("it has more than one batch on a new stream")),
        };
        Ok(())
    }
}

fn not_a_push(why: impl std::fmt::Display) -> HttpError {
    malformed("a push", &why)
}
