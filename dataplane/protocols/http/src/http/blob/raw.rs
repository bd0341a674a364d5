//! The blob routes whose body is the bytes themselves. The parameters are in the query, and the results in
//! headers.
//!
//! `read-stream` and `write-stream` move one chunk at a time, so they hold little memory and follow the
//! client's pace. Outside a transaction they open one, so that a read sees one version of the value and a
//! write applies completely or not at all. The time limits of transactions apply.
//!
//! INVARIANT: a transfer that fails after its first byte ends the stream, which rolls back a partial write.
//! Tested by `a_streamed_write_that_is_cut_short_changes_nothing`.

use super::{Failure, Released, failed, operate, release, with_baton};
use crate::hrana::{BlobRequest, BlobResult, BlobStream, ConnectionPermit, Databases, Target};
use crate::http::body::{Arrival, Reading};
use crate::http::fair_queue;
use crate::http::headers::Asked;
use crate::http::path::InPath;
use crate::http::pipeline::held;
use crate::http::state::{Admitted, Http};
use crate::http::status::HttpError;
use axum::body::Body;
use axum::extract::{Query, Request, State};
use axum::response::Response;
use bytes::{Bytes, BytesMut};
use futures::stream;
use http::request::Parts;
use http::{HeaderValue, header};
use orion_api::{Code, hrana};
use orion_core::memory_pool::Reservation;
use orion_engine::database::Access;
use orion_sqlite::sql::blob::Range;
use serde::Deserialize;
use std::sync::Arc;

/// The most bytes that one operation moves.
const CHUNK_BYTES: u64 = 512 << 10;

const BYTES_READ: &str = "x-orion-blob-bytes-read";
const BYTES_WRITTEN: &str = "x-orion-blob-bytes-written";

#[derive(Deserialize)]
struct Parameters {
    baton: String,
    blob_id: u64,
    #[serde(default)]
    offset: u64,
    length: Option<u64>,
}

impl Parameters {
    fn of(parts: &Parts) -> Result<Parameters, HttpError> {
        let query = Query::try_from_uri(&parts.uri).map_err(|why| invalid(why.body_text()))?;
        Ok(query.0)
    }

    /// The range that the request names. Without a length, it has up to `default` bytes.
    fn range(&self, default: u64) -> Range {
        let offset = self.offset;
        let rest = Range::UpTo {
            offset,
            length: default,
        };
        self.length.map_or(rest, |length| Range::Exact { offset, length })
    }

    /// Builds a reply. `counted` is the header for the number of bytes that were moved.
    fn reply(&self, body: Body, size: u64, counted: (&'static str, u64), released: Released) -> Response {
        let mut response = with_baton(Response::new(body), &released.baton);
        let headers = response.headers_mut();
        let numbers = [
            ("x-orion-blob-id", self.blob_id),
            ("x-orion-blob-offset", self.offset),
            ("x-orion-blob-size", size),
            counted,
        ];
        for (name, number) in numbers {
            headers.insert(name, number.into());
        }
        let token = released.envelope.and_then(|envelope| envelope.session_token);
        if let Some(Ok(token)) = token.map(HeaderValue::try_from) {
            headers.insert("x-orion-session-token", token);
        }
        headers.insert(
            header::CONTENT_TYPE,
            HeaderValue::from_static("application/octet-stream"),
        );
        // The bytes are a user's. A browser must not take them for a page, and a cache must not keep them.
        headers.insert(
            header::X_CONTENT_TYPE_OPTIONS,
            HeaderValue::from_static("nosniff"),
        );
        headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        response
    }
}

fn invalid(message: impl Into<String>) -> HttpError {
    HttpError::new(Code::InvalidRequest, message)
}

fn check_chunk(length: u64, alternative: &str) -> Result<(), HttpError> {
    if length <= CHUNK_BYTES {
        return Ok(());
    }
    let message = format!("a chunk can have at most {CHUNK_BYTES} bytes; use {alternative} for more");
    Err(HttpError::new(Code::RequestTooLarge, message))
}

async fn admit<D: Databases>(
    http: &Http<D>,
    parts: &Parts,
    path: Option<&str>,
) -> Result<(Admitted<D::Database>, Parameters), HttpError> {
    let admitted = http.admit(parts, path).await?;
    admitted.asked.refuse_key()?;
    fair_queue::line_up(&admitted.database).await;
    Ok((admitted, Parameters::of(parts)?))
}

pub(super) async fn read_bytes<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    parts: Parts,
) -> Result<Response, Failure> {
    let (admitted, query) = admit(&http, &parts, path.as_deref()).await?;
    check_chunk(query.length.unwrap_or(0), "read-stream")?;
    let (id, range) = (query.blob_id, query.range(CHUNK_BYTES));
    let (result, released) = operate(
        &http,
        &admitted,
        Some(&query.baton),
        BlobRequest::Read { id, range },
    )
    .await?;
    let counted = (BYTES_READ, result.bytes.len() as u64);
    let body = Body::from(held(result.bytes, result.reservation));
    Ok(query.reply(body, result.size, counted, released))
}

pub(super) async fn write_bytes<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, Failure> {
    let (parts, body) = request.into_parts();
    let understand = |asked: &mut Asked, body: &[u8]| {
        asked.refuse_key()?;
        let (query, length) = (Parameters::of(&parts)?, body.len() as u64);
        check_chunk(length, "write-stream")?;
        match query.length {
            Some(announced) if announced != length => Err(wrong_length(announced)),
            _ => Ok((query, Bytes::copy_from_slice(body))),
        }
    };
    let mut body = Arrival::of(&parts, body);
    let (admitted, (query, bytes)) = http
        .receive(path.as_deref(), &parts, &mut body, understand, |_| 1)
        .await?;
    let (id, offset, counted) = (query.blob_id, query.offset, (BYTES_WRITTEN, bytes.len() as u64));
    let request = BlobRequest::Write { id, offset, bytes };
    let (result, released) = operate(&http, &admitted, Some(&query.baton), request).await?;
    Ok(query.reply(Body::empty(), result.size, counted, released))
}

fn wrong_length(length: u64) -> HttpError {
    invalid(format!(
        "the body does not have the announced length of {length} bytes; nothing was written"
    ))
}

pub(super) async fn read_stream<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    parts: Parts,
) -> Result<Response, Failure> {
    let (admitted, query) = admit(&http, &parts, path.as_deref()).await?;
    let transfer = Transfer::begin(http, admitted, &query, query.range(u64::MAX), Access::Read).await?;
    let (size, length) = (transfer.size, transfer.end - transfer.offset);
    if length == 0 {
        return Ok(query.reply(Body::empty(), size, (BYTES_READ, 0), transfer.finish().await?));
    }
    let released = Released {
        baton: transfer.stream.next_baton().unwrap_or_default(),
        envelope: None,
    };
    let chunks = stream::try_unfold(Some(transfer), |transfer| async move {
        let Some(mut transfer) = transfer else {
            return Ok::<_, HttpError>(None);
        };
        let chunk = transfer.read_chunk().await?;
        if transfer.offset < transfer.end {
            return Ok(Some((chunk, Some(transfer))));
        }
        // The client may use the next baton as soon as it has the last byte.
        transfer.finish().await?;
        Ok(Some((chunk, None)))
    });
    let mut response = query.reply(Body::from_stream(chunks), size, (BYTES_READ, length), released);
    response
        .headers_mut()
        .insert(header::CONTENT_LENGTH, length.into());
    Ok(response)
}

pub(super) async fn write_stream<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, Failure> {
    let (parts, body) = request.into_parts();
    let (admitted, query) = admit(&http, &parts, path.as_deref()).await?;
    // Content-Length would not do, because it is not forwarded to another node.
    let length = query
        .length
        .ok_or_else(|| invalid("write-stream needs the parameter length"))?;
    let reading = Reading {
        bytes_max: length,
        pace: http.settings.body_pace,
        pool: &http.bodies,
        database: Some(admitted.database.id()),
    };
    let mut reservation = Reservation::for_database(reading.pool, reading.database);
    let range = query.range(length);
    // The body stays unread until the stream is known to be here, so that the request can be forwarded.
    let mut transfer = Transfer::begin(Arc::clone(&http), admitted, &query, range, Access::Write).await?;
    let taken = reservation.take(length.min(2 * CHUNK_BYTES)).await;
    taken.map_err(|_| reading.pool_exhausted())?;
    let (mut body, mut chunk) = (reading.chunks(Arrival::of(&parts, body).read()), BytesMut::new());
    while let Some(bytes) = body.next().await? {
        chunk.extend_from_slice(&bytes);
        if transfer.offset + chunk.len() as u64 > transfer.end {
            return Err(wrong_length(length).into());
        }
        if chunk.len() as u64 >= CHUNK_BYTES {
            transfer.write_chunk(chunk.split().freeze()).await?;
        }
    }
    transfer.write_chunk(chunk.freeze()).await?;
    if transfer.offset < transfer.end {
        return Err(wrong_length(length).into());
    }
    http.admit_again(&mut transfer.admitted, &parts.headers)?;
    let size = transfer.size;
    Ok(query.reply(
        Body::empty(),
        size,
        (BYTES_WRITTEN, length),
        transfer.finish().await?,
    ))
}

/// A range of a value that is being read or written. Dropping it ends the stream.
struct Transfer<D: Databases> {
    http: Arc<Http<D>>,
    admitted: Admitted<D::Database>,
    stream: BlobStream<D::Database>,
    id: u64,
    offset: u64,
    end: u64,
    size: u64,
    /// Whether the transfer has opened the stream's transaction.
    has_begun: bool,
    _permit: Option<ConnectionPermit>,
}

impl<D: Databases> Transfer<D> {
    /// Takes the stream, opens a transaction if it has none, and checks the handle and the range.
    async fn begin(
        http: Arc<Http<D>>,
        admitted: Admitted<D::Database>,
        query: &Parameters,
        range: Range,
        access: Access,
    ) -> Result<Transfer<D>, Failure> {
        let (database, options) = (&admitted.database, &admitted.asked.options);
        let permit = http.permit(database, Some(&query.baton))?;
        let mut stream = http
            .service
            .blob_stream(database, Some(&query.baton), options)
            .await?;
        let id = query.blob_id;
        let probe = match access {
            Access::Read => BlobRequest::Read {
                id,
                range: Range::Exact { offset: 0, length: 0 },
            },
            Access::Write => BlobRequest::Write {
                id,
                offset: 0,
                bytes: Bytes::new(),
            },
        };
        // A deferred transaction takes the write lock with its first write, before it has read anything.
        let has_begun = stream.is_autocommit();
        if has_begun
            && let Err(error) = http
                .service
                .blob_transaction(&mut stream, "BEGIN", options)
                .await?
        {
            return Err(failed(&http, stream, error));
        }
        let checked = http
            .service
            .blob(&mut stream, probe, options)
            .await?
            .and_then(|result| {
                let within = range.within(result.size);
                let within = within.map_err(|why| hrana::Error::new(Code::InvalidRequest, why.message()))?;
                Ok((result.size, within))
            });
        let (size, (offset, length)) = match checked {
            Ok(checked) => checked,
            Err(error) => {
                if has_begun {
                    http.service
                        .blob_transaction(&mut stream, "ROLLBACK", options)
                        .await?
                        .map_err(HttpError::from)?;
                }
                return Err(failed(&http, stream, error));
            }
        };
        Ok(Transfer {
            http,
            admitted,
            stream,
            id,
            offset,
            end: offset + length,
            size,
            has_begun,
            _permit: permit,
        })
    }

    async fn run(&mut self, request: BlobRequest, length: u64) -> Result<BlobResult, HttpError> {
        let options = &self.admitted.asked.options;
        let result = self
            .http
            .service
            .blob(&mut self.stream, request, options)
            .await??;
        self.offset += length;
        Ok(result)
    }

    async fn read_chunk(&mut self) -> Result<Bytes, HttpError> {
        let (id, offset, length) = (self.id, self.offset, CHUNK_BYTES.min(self.end - self.offset));
        let range = Range::Exact { offset, length };
        let result = self.run(BlobRequest::Read { id, range }, length).await?;
        Ok(held(result.bytes, result.reservation))
    }

    async fn write_chunk(&mut self, bytes: Bytes) -> Result<(), HttpError> {
        let (id, offset, length) = (self.id, self.offset, bytes.len() as u64);
        self.run(BlobRequest::Write { id, offset, bytes }, length)
            .await
            .map(drop)
    }

    async fn finish(mut self) -> Result<Released, HttpError> {
        if self.has_begun {
            let (service, options) = (&self.http.service, &self.admitted.asked.options);
            service
                .blob_transaction(&mut self.stream, "COMMIT", options)
                .await??;
        }
        Ok(release(&self.http, &self.admitted, self.stream))
    }
}
