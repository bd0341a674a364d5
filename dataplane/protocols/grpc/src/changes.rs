//! The method `Changes`, which converts the events of the change feed.

use crate::call::{Call, Replies};
use crate::{Server, status};
use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::hrana::Argument;
use orion_api::{Code, Value};
use orion_feed::{Item, Start};
use orion_web::HttpError;
use orion_wire::parts;
use prost::Message;
use serde::de::Error;
use serde::{Deserialize, Deserializer};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use tonic::Status;

/// LIMIT: the request, whose list of tables has no other.
const REQUEST_BYTES_MAX: usize = 64 << 10;

#[derive(Message)]
struct ChangesRequest {
    #[prost(string, tag = "1")]
    after: String,
    #[prost(string, repeated, tag = "2")]
    tables: Vec<String>,
}

/// Encoded values by column. On the wire, bytes and a nested message are the same.
type Row = BTreeMap<String, Bytes>;

#[derive(Message, Deserialize)]
#[serde(default)]
struct Change {
    #[prost(string, tag = "1")]
    id: String,
    #[prost(string, tag = "2")]
    op: String,
    #[prost(string, tag = "3")]
    table: String,
    #[prost(btree_map = "string, bytes", tag = "4")]
    #[serde(deserialize_with = "row")]
    old: Row,
    #[prost(btree_map = "string, bytes", tag = "5")]
    #[serde(deserialize_with = "row")]
    new: Row,
    #[prost(string, repeated, tag = "6")]
    tables: Vec<String>,
    #[prost(string, tag = "7")]
    sql: String,
    #[prost(int64, tag = "8")]
    transaction: i64,
    #[prost(bool, tag = "9")]
    last: bool,
    #[prost(int64, tag = "10")]
    time_ms: i64,
}

fn row<'de, D: Deserializer<'de>>(json: D) -> Result<Row, D::Error> {
    let encode = |(name, json): (String, &RawValue)| {
        let value = match json.get().parse::<f64>() {
            // serde_json refuses the feed's form of an infinite number.
            Ok(number) if number.is_infinite() => Value::Real(number),
            _ => {
                serde_json::from_str::<Argument>(json.get())
                    .map_err(D::Error::custom)?
                    .0
            }
        };
        Ok((name, parts::encode_value(value).into()))
    };
    BTreeMap::deserialize(json)?.into_iter().map(encode).collect()
}

fn encode(Item { position, event, .. }: Item) -> Result<Vec<u8>, Status> {
    let json = event.as_deref().unwrap_or(br#"{"op":"position"}"#);
    let change =
        serde_json::from_slice(json).map_err(|error| status::of(Code::Internal, error.to_string()))?;
    let id = position.to_string();
    Ok(Change { id, ..change }.encode_to_vec())
}

fn refusal(error: HttpError) -> Status {
    status::of(error.code, error.message)
}

pub(crate) async fn subscribe(mut call: Call, server: Arc<Server>) -> Result<Replies, Status> {
    let message = Some(call.only().await?).filter(|it| it.len() <= REQUEST_BYTES_MAX);
    let request = message.and_then(|it| ChangesRequest::decode(it).ok());
    let request = request.ok_or_else(|| {
        status::of(
            Code::InvalidRequest,
            "the message is no ChangesRequest of up to 64 KiB",
        )
    })?;
    let start = match request.after.as_str() {
        "" => Start::Oldest,
        after => after.parse().map_err(refusal)?,
    };
    let (feed, caller) = (Arc::clone(&server.parts.feed), call.session.caller());
    let client = match &caller.name {
        Ok(Some(name)) => feed.client.with_database(name),
        _ => feed.client.clone(),
    };
    let authorization = caller
        .token
        .as_ref()
        .and_then(|token| format!("Bearer {token}").try_into().ok());
    let pages = feed
        .subscribe(client.with_authorization(authorization), start, request.tables)
        .await;
    let changes = pages
        .map_err(refusal)?
        .map_err(refusal)
        .map_ok(|items| stream::iter(items).map(encode));
    // The feed ends only when the server stops.
    let stopped = stream::once(async {
        Err(status::of(
            Code::Unavailable,
            orion_listener::Ended::Stopping.to_string(),
        ))
    });
    Ok(changes.try_flatten().chain(stopped).boxed())
}
