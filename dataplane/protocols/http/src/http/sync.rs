//! `POST /pull-updates`, from which the clients of Turso Sync get pages. They push with ordinary pipelines.
//!
//! A reply is a [`Head`] and then one message for each page, each after its length. The protocol counts pages from 0.

use super::procedures;
use super::replica::{InPath, Server};
use super::status::HttpError;
use axum::body::Body;
use axum::extract::State;
use axum::response::Response;
use bytes::Bytes;
use http::request::Parts;
use orion_api::Code;
use orion_core::page::PageNo;
use orion_core::replica::PAGE_BYTES;
use orion_engine::database::Access;
use orion_session::{Args, Authorized, Job, fair_queue};
use prost::Message;
use prost::encoding::{WireType, encode_key, encode_varint};
use roaring::RoaringBitmap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// LIMIT: how long a pull waits for a change. Its token is not checked meanwhile, and a shutdown waits for it.
const WAIT_MAX: Duration = Duration::from_secs(10);

/// LIMIT: a request's body.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The protocol's number for a database that is synced by pages.
const PAGE_PROTOCOL: i32 = 1;

/// The fields that are left out ask for other encodings, which the server may decline.
#[derive(Message)]
struct Pull {
    /// The revision whose pages are wanted. Empty for the newest.
    #[prost(string, tag = "2")]
    server_revision: String,
    /// The revision that the client has.
    #[prost(string, tag = "3")]
    client_revision: String,
    #[prost(uint32, tag = "4")]
    long_poll_timeout_ms: u32,
    /// A Roaring bitmap of the wanted pages. Empty for all.
    #[prost(bytes = "bytes", tag = "5")]
    pages: Bytes,
    /// A query whose pages are wanted.
    #[prost(string, tag = "7")]
    query: String,
}

#[derive(Message)]
struct Head {
    #[prost(string, tag = "1")]
    revision: String,
    #[prost(uint64, tag = "2")]
    page_count: u64,
    #[prost(message, optional, tag = "3")]
    raw_encoding: Option<()>,
    #[prost(int32, tag = "8")]
    protocol: i32,
}

/// Writes the message of a page up to its image.
fn page_prefix(out: &mut Vec<u8>, no: PageNo) {
    let mut fields = Vec::new();
    prost::encoding::uint32::encode(1, &(no.get() - 1), &mut fields);
    encode_key(2, WireType::LengthDelimited, &mut fields);
    encode_varint(PAGE_BYTES.into(), &mut fields);
    encode_varint(fields.len() as u64 + u64::from(PAGE_BYTES), out);
    out.extend(fields);
}

fn invalid(why: impl std::fmt::Display) -> HttpError {
    HttpError::new(Code::InvalidRequest, format!("invalid pull request: {why}"))
}

/// Returns the request, and the pages that it selects.
fn decode(body: Bytes) -> Result<(Pull, Option<RoaringBitmap>), HttpError> {
    if body.len() > BODY_BYTES_MAX {
        return Err(invalid(format_args!("it is larger than {BODY_BYTES_MAX} bytes")));
    }
    let pull = Pull::decode(body).map_err(invalid)?;
    let pages = (!pull.pages.is_empty()).then(|| RoaringBitmap::deserialize_from(&pull.pages[..]));
    let pages = pages.transpose().map_err(invalid)?;
    Ok((pull, pages))
}

/// Whether a body is a valid request, for the fuzz target.
pub fn is_pull(body: &[u8]) -> bool {
    decode(Bytes::copy_from_slice(body)).is_ok()
}

/// The pages that a query reads. A client fetches any that it misses later, so the set need not be exact.
async fn pages_of(request: &mut Authorized, query: String) -> Result<Option<RoaringBitmap>, HttpError> {
    let job = Job::new("sync: query", Access::Read, &[], move |transaction| {
        let (result, pages) = transaction.tracking_reads(|it| it.run_for_client(&query, Args::NONE));
        result.map(|_| pages)
    });
    request.options().access = Access::Read;
    let pages = request.call(job).await?.output;
    Ok(pages.map(|pages| {
        pages
            .into_iter()
            .map(|no| no.saturating_sub(1))
            .chain([0])
            .collect()
    }))
}

pub(super) async fn pull(
    State(server): Server,
    path: InPath,
    parts: Parts,
    body: Body,
) -> Result<Response, HttpError> {
    let segments = super::replica::segments(path)?;
    let (mut request, body) = procedures::receive(&server.http, segments.name(), &parts, body).await?;
    let (pull, mut wanted) = decode(body)?;
    if !pull.query.is_empty() {
        wanted = pages_of(&mut request, pull.query).await?;
    }
    let (database, options) = (Arc::clone(request.database()), &*request.options());
    let deadline = Instant::now() + Duration::from_millis(pull.long_poll_timeout_ms.into()).min(WAIT_MAX);
    let (revision, mut transfer) = loop {
        let changed = database.changed();
        fair_queue::line_up(&database).await;
        let permit = server.http.permit(&database, None)?;
        if wanted.is_some() || !pull.server_revision.is_empty() {
            let wanted = wanted.unwrap_or_else(RoaringBitmap::full).into_iter();
            let wanted = wanted.filter_map(|id| PageNo::new(id.checked_add(1)?));
            let databases = &server.http.sessions.databases;
            break databases
                .pages_at(&database, &pull.server_revision, wanted, page_prefix, options)
                .await?;
        }
        let (revision, transfer) = database
            .pages_since(&pull.client_revision, page_prefix, options)
            .await?;
        drop(permit);
        if !transfer.is_empty() || timeout_at(deadline, changed).await.is_err() || Instant::now() >= deadline
        {
            break (revision, transfer);
        }
    };
    let head = Head {
        revision: revision.text(&database),
        page_count: revision.page_count().into(),
        raw_encoding: Some(()),
        protocol: PAGE_PROTOCOL,
    };
    transfer.prepend(head.encode_length_delimited_to_vec());
    server.reply(&database, transfer).await
}
