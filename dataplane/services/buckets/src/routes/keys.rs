//! The routes that read and change one key.

use super::request::{Lookup, Request};
use super::{Deleted, Reply, invalid};
use crate::job;
use crate::json::{self, Json};
use crate::state::Change;
use crate::store::Bucket;
use crate::store::keys::{self, Entry};
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::Abort;
use orion_web::HttpError;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;

#[derive(Serialize)]
struct KeyReply {
    key: String,
    value: Box<RawValue>,
    expires_at_ms: Option<i64>,
}

impl KeyReply {
    fn new(key: &str, entry: Entry) -> Result<KeyReply, Abort> {
        let edited = |error| {
            Abort::new(
                Code::InvalidRequest,
                format!("the stored value of key {key:?} is not JSON: {error}"),
            )
        };
        Ok(KeyReply {
            key: key.to_owned(),
            value: RawValue::from_string(entry.value).map_err(edited)?,
            expires_at_ms: entry.expires_at_ms,
        })
    }
}

pub(super) async fn get(request: Request) -> Reply {
    let (name, key) = (request.bucket.clone(), request.key.clone());
    let job = job::new("buckets: get", Access::Read, move |transaction| {
        let Some(bucket) = Bucket::find(transaction, &name)? else {
            return Ok(Lookup::Missing(Bucket::missing(&name)));
        };
        Ok(match keys::get(transaction, &bucket, &key)? {
            Some(entry) => Lookup::Found(json::encode(&KeyReply::new(&key, entry)?)),
            None => Lookup::Missing(format!("bucket {name:?} has no key {key:?}")),
        })
    });
    request.look_up(job).await
}

pub(super) async fn delete(request: Request) -> Reply {
    let (name, key, position) = (
        request.bucket.clone(),
        request.key.clone(),
        request.database().position(),
    );
    let job = job::new("buckets: delete key", Access::Write, move |transaction| {
        let mut bucket = Bucket::get(transaction, &name)?;
        let deleted = keys::get(transaction, &bucket, &key)?.is_some();
        keys::change(transaction, &mut bucket, &key, &Change::Delete, position)?;
        Ok(Deleted { deleted })
    });
    request.reply_in_bucket(job).await
}

pub(super) async fn put(request: Request) -> Reply {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        value: Box<RawValue>,
    }
    let value = Json::verbatim(&request.parse::<Body>()?.value);
    apply("buckets: put", Change::Put(value), request).await
}

pub(super) async fn add(request: Request) -> Reply {
    apply("buckets: add", Change::Add(element(&request)?), request).await
}

pub(super) async fn remove(request: Request) -> Reply {
    apply("buckets: remove", Change::Remove(element(&request)?), request).await
}

pub(super) async fn increment(request: Request) -> Reply {
    apply("buckets: count", Change::Count(amount(&request)?), request).await
}

pub(super) async fn decrement(request: Request) -> Reply {
    apply("buckets: count", Change::Count(-amount(&request)?), request).await
}

fn element(request: &Request) -> Result<Json, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        element: Box<RawValue>,
    }
    Json::canonical(&request.parse::<Body>()?.element)
        .map_err(|error| invalid(format!("invalid element: {error}")))
}

fn amount(request: &Request) -> Result<i64, HttpError> {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        // JavaScript encodes NaN as null, which must not count as 1.
        #[serde(default, deserialize_with = "super::settings::present")]
        amount: Option<Box<RawValue>>,
    }
    let Some(amount) = request.parse::<Body>()?.amount else {
        return Ok(1);
    };
    let amount = amount.get().parse().ok().filter(|amount| *amount >= 0);
    amount.ok_or_else(|| invalid(format!("amount must be an integer from 0 to {}", i64::MAX)))
}

async fn apply(job_name: &'static str, change: Change, request: Request) -> Reply {
    let (name, key, position) = (
        request.bucket.clone(),
        request.key.clone(),
        request.database().position(),
    );
    let job = job::new(job_name, Access::Write, move |transaction| {
        let mut bucket = Bucket::get(transaction, &name)?;
        let entry = keys::change(transaction, &mut bucket, &key, &change, position)?;
        KeyReply::new(&key, entry.unwrap_or_else(empty_set))
    });
    request.reply_in_bucket(job).await
}

/// The result of a remove that leaves no element. Every other write leaves a value.
fn empty_set() -> Entry {
    Entry {
        value: "[]".to_owned(),
        expires_at_ms: None,
    }
}
