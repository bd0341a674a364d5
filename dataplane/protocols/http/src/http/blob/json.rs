//! The blob routes with JSON bodies. Bytes are base64.

use super::{Failure, operate, with_baton};
use crate::hrana::{BlobRequest, Databases};
use crate::http::body::Arrival;
use crate::http::headers::Asked;
use crate::http::path::InPath;
use crate::http::pipeline::write_reply;
use crate::http::resolve::BASE64;
use crate::http::state::{Http, json, malformed, parse};
use crate::http::status::HttpError;
use axum::extract::{Request, State};
use axum::response::Response;
use base64::Engine;
use orion_api::hrana::Envelope;
use orion_engine::database::Access;
use orion_sqlite::sql::blob::{Location, Range};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// The body of one of the routes.
pub(super) trait Operation: DeserializeOwned + Send + 'static {
    /// Returns the baton and the request.
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError>;
}

/// A rowid as a number, or as a string like the integers in Hrana's results.
#[derive(Deserialize)]
#[serde(
    untagged,
    expecting = "a rowid must be an integer, as a number or as a string"
)]
enum Rowid {
    Number(i64),
    Text(String),
}

impl Rowid {
    fn value(self) -> Result<i64, HttpError> {
        match self {
            Rowid::Number(rowid) => Ok(rowid),
            Rowid::Text(text) => text
                .parse()
                .map_err(|_| malformed(WHAT, &"the rowid is not an integer")),
        }
    }
}

const WHAT: &str = "a blob request";

#[derive(Deserialize)]
pub(super) struct Open {
    baton: Option<String>,
    table: String,
    column: String,
    rowid: Rowid,
    read_only: Option<bool>,
}

impl Operation for Open {
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError> {
        let (table, column, rowid) = (self.table, self.column, self.rowid.value()?);
        let access = match self.read_only {
            Some(false) => Access::Write,
            Some(true) | None => Access::Read,
        };
        Ok((
            self.baton,
            BlobRequest::Open(Location { table, column, rowid }, access),
        ))
    }
}

#[derive(Deserialize)]
pub(super) struct Read {
    baton: String,
    blob_id: u64,
    #[serde(default)]
    offset: u64,
    length: Option<u64>,
}

impl Operation for Read {
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError> {
        let (id, offset) = (self.blob_id, self.offset);
        let to_end = Range::UpTo {
            offset,
            length: u64::MAX,
        };
        let range = self
            .length
            .map_or(to_end, |length| Range::Exact { offset, length });
        Ok((Some(self.baton), BlobRequest::Read { id, range }))
    }
}

#[derive(Deserialize)]
pub(super) struct Write {
    baton: String,
    blob_id: u64,
    #[serde(default)]
    offset: u64,
    base64: String,
}

impl Operation for Write {
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError> {
        let bytes = BASE64.decode(&self.base64);
        let bytes = bytes.map_err(|why| malformed(WHAT, &format!("the field base64 is invalid: {why}")))?;
        let (id, offset, bytes) = (self.blob_id, self.offset, bytes.into());
        Ok((Some(self.baton), BlobRequest::Write { id, offset, bytes }))
    }
}

#[derive(Deserialize)]
pub(super) struct Reopen {
    baton: String,
    blob_id: u64,
    rowid: Rowid,
}

impl Operation for Reopen {
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError> {
        let (id, rowid) = (self.blob_id, self.rowid.value()?);
        Ok((Some(self.baton), BlobRequest::Reopen { id, rowid }))
    }
}

#[derive(Deserialize)]
pub(super) struct Close {
    baton: String,
    blob_id: u64,
}

impl Operation for Close {
    fn into_request(self) -> Result<(Option<String>, BlobRequest), HttpError> {
        Ok((Some(self.baton), BlobRequest::Close { id: self.blob_id }))
    }
}

#[derive(Serialize)]
struct Reply<'a> {
    baton: &'a str,
    blob_id: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    size: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    base64: Option<String>,
    orion: Option<Envelope>,
}

pub(super) async fn run<D: Databases, O: Operation>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, Failure> {
    let (parts, body) = request.into_parts();
    let understand = |asked: &mut Asked, body: &[u8]| {
        asked.refuse_key()?;
        parse::<O>(body, WHAT)?.into_request()
    };
    let mut body = Arrival::of(&parts, body);
    let (admitted, (baton, request)) = http
        .receive(path.as_deref(), &parts, &mut body, understand, |_| 1)
        .await?;
    let (reads, closes) = (
        matches!(request, BlobRequest::Read { .. }),
        matches!(request, BlobRequest::Close { .. }),
    );
    let (result, released) = operate(&http, &admitted, baton.as_deref(), request).await?;
    let response = write_reply(result.reservation, "application/json", |buffer| {
        let reply = Reply {
            baton: &released.baton,
            blob_id: result.id,
            size: (!closes).then_some(result.size),
            base64: reads.then(|| BASE64.encode(&result.bytes)),
            orion: released.envelope,
        };
        json(buffer, &reply)
    })?;
    Ok(with_baton(response, &released.baton))
}
