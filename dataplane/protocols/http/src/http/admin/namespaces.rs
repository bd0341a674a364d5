//! The admin routes of libsql-server, `/v1/namespaces/…`, as a thin layer over [`Admin`].
//!
//! A namespace is a database. An option that Orion cannot honor is refused by name, and never ignored.

use super::reply::{Json, invalid, optional_body};
use super::{Admin, Created, Error, Server, parse_name};
use crate::auth::PublicKey;
use crate::http::path::{NamePair, NamePath};
use axum::Router;
use axum::body::Body;
use axum::extract::State;
use axum::response::{IntoResponse, Response};
use axum::routing::{delete, get, post};
use chrono::{DateTime, NaiveDateTime};
use http::{HeaderMap, StatusCode};
use orion_api::admin::{
    BlockScope, ChangeDatabase, CreateDatabase, Database, DatabaseState, GetUsage, JobPhase, OperationId,
    RestoreSource, StartRestore, TokenKeys,
};
use orion_api::{Code, DatabaseName};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use std::sync::Arc;

/// The prefix of all paths.
pub(super) const ROOT: &str = "/v1/namespaces/";

pub(super) fn routes() -> Router<Arc<dyn Admin>> {
    Router::new()
        .route("/v1/namespaces/{name}", delete(remove))
        .route("/v1/namespaces/{name}/create", post(create))
        .route("/v1/namespaces/{name}/fork/{to}", post(fork))
        .route("/v1/namespaces/{name}/config", get(config))
        .route("/v1/namespaces/{name}/stats", get(stats))
}

#[derive(Default, Deserialize)]
struct Create {
    max_db_size: Option<Size>,
    jwt_key: Option<String>,
    #[serde(flatten)]
    others: Map<String, Value>,
}

#[derive(Deserialize)]
#[serde(untagged, expecting = "a number of bytes, or a size such as \"10 GB\"")]
enum Size {
    Bytes(u64),
    Text(String),
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Fork {
    timestamp: Option<String>,
}

async fn create(
    State(admin): Server,
    NamePath(name): NamePath,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Error> {
    let (name, options) = (parse_name(&name)?, optional_body::<Create>(&headers, body).await?);
    let is_set = |value: &Value| !matches!(value, Value::Null | Value::Bool(false));
    // Every write is as durable as the strongest `durability_mode` makes it.
    let mut others = options.others.iter().filter(|(key, _)| *key != "durability_mode");
    if let Some((key, _)) = others.find(|(_, value)| is_set(value)) {
        return Err(invalid(format!(
            "the option {key} is not supported; nothing was created"
        )));
    }
    let keys = options.jwt_key.as_deref().map(keys_in).transpose()?;
    let mut request = CreateDatabase::named(name.clone());
    request.limits.size_bytes = match options.max_db_size {
        None => None,
        Some(Size::Bytes(bytes)) => Some(bytes),
        Some(Size::Text(text)) => {
            Some(parse_size::parse_size(text).map_err(|error| invalid(format!("max_db_size: {error}")))?)
        }
    };
    match admin.create_database(request).await {
        Ok(Created::New(database)) => set_keys(&*admin, database, keys).await,
        Ok(Created::Existing(_)) => Ok(exists(&name)),
        Err(error) if error.code == Code::DatabaseExists => Ok(exists(&name)),
        Err(error) => Err(error),
    }
}

/// Parses one key in base64, or several in PEM. They replace the keys of the group, as in libsql-server.
fn keys_in(text: &str) -> Result<TokenKeys, Error> {
    let keys = text.split_inclusive("-----END PUBLIC KEY-----").map(str::trim);
    let parse = |key| PublicKey::parse(key).map_err(|error| invalid(format!("jwt_key: {error}")));
    let own = keys
        .filter(|key| !key.is_empty())
        .map(|key| Ok(parse(key)?.to_base64()));
    Ok(TokenKeys {
        own: own.collect::<Result<_, Error>>()?,
        with_group: false,
    })
}

async fn set_keys(admin: &dyn Admin, new: Database, keys: Option<TokenKeys>) -> Result<Response, Error> {
    let change = ChangeDatabase {
        token_keys: keys.filter(|keys| !keys.own.is_empty()),
        ..ChangeDatabase::default()
    };
    if change.token_keys.is_some() {
        // This error must not forward the request, which would then find that the name is taken.
        let changed = admin.change_database(new.name, Some(new.id), change).await;
        changed.map_err(|error| {
            let message = format!(
                "the namespace was created, but its keys were not set: {}",
                error.message
            );
            Error::new(Code::CommitUnknown, message)
        })?;
    }
    Ok(StatusCode::OK.into_response())
}

/// Clients of libsql-server recognize this error by its status and its words.
fn exists(name: &DatabaseName) -> Response {
    let error = Error::new(Code::DatabaseExists, format!("Namespace `{name}` already exists"));
    (StatusCode::BAD_REQUEST, error).into_response()
}

async fn fork(
    State(admin): Server,
    NamePair(from, to): NamePair,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Error> {
    let (from, to) = (parse_name(&from)?, parse_name(&to)?);
    let Fork { timestamp } = optional_body(&headers, body).await?;
    let source = live(&*admin, from).await?;
    let request = StartRestore {
        database: CreateDatabase {
            idempotency_key: Some(OperationId::new_v4().to_string()),
            ..CreateDatabase::named(to.clone())
        },
        source: RestoreSource::Id(source.id),
        time_ms: timestamp.as_deref().map(unix_ms).transpose()?,
        version: None,
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    loop {
        // Each call waits briefly for the end of the job.
        let job = match super::operations::history(&*admin)?.fork(request.clone()).await {
            Err(error) if error.code == Code::DatabaseExists => return Ok(exists(&to)),
            job => job?,
        };
        if let Some(error) = job.error {
            return Err(Error::new(
                Code::from_name(&error.code).unwrap_or(Code::Internal),
                error.message,
            ));
        }
        if job.phase == JobPhase::Completed {
            return Ok(StatusCode::OK.into_response());
        }
    }
}

/// A time without a zone is in UTC, as in libsql-server.
fn unix_ms(text: &str) -> Result<u64, Error> {
    let time = match DateTime::parse_from_rfc3339(text) {
        Ok(time) => Some(time.to_utc()),
        Err(_) => text.parse::<NaiveDateTime>().ok().map(|time| time.and_utc()),
    };
    time.and_then(|time| u64::try_from(time.timestamp_millis()).ok())
        .ok_or_else(|| invalid("timestamp must be a time such as 2027-01-31T09:30:00"))
}

async fn live(admin: &dyn Admin, name: DatabaseName) -> Result<Database, Error> {
    match admin.get_database(name).await? {
        Database {
            state: DatabaseState::Dropped,
            name,
            ..
        } => Err(Error::new(
            Code::DatabaseNotFound,
            format!("database \"{name}\" was dropped"),
        )),
        database => Ok(database),
    }
}

async fn config(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Value>, Error> {
    let database = live(&*admin, parse_name(&name)?).await?;
    let block = database.controls.block.as_ref();
    Ok(Json(json!({
        "block_reads": block.is_some_and(|it| it.scope == BlockScope::All),
        "block_writes": block.is_some(),
        "block_reason": block.map(|it| &it.reason),
        "max_db_size": database.limits.size_bytes.map(|bytes| format!("{bytes} B")),
        "heartbeat_url": null,
        "jwt_key": database.token_keys.own.first(),
        "allow_attach": false,
        "txn_timeout_s": null,
        "durability_mode": "strong",
    })))
}

/// The counts cover the days whose usage is kept.
async fn stats(State(admin): Server, NamePath(name): NamePath) -> Result<Json<Value>, Error> {
    let database = live(&*admin, parse_name(&name)?).await?;
    let mut stats = json!({
        "id": database.id,
        "storage_bytes_used": database.size_bytes,
        "replication_index": database.version,
    });
    let all = GetUsage {
        from_ms: Some(0),
        ..GetUsage::default()
    };
    match super::operations::tenants(&*admin)?
        .usage(database.name, all)
        .await
    {
        Ok(usage) => {
            stats["rows_read_count"] = usage.total.rows_read.into();
            stats["rows_written_count"] = usage.total.rows_written.into();
        }
        Err(error) if error.code == Code::FormatPending => {}
        Err(error) => return Err(error),
    }
    Ok(Json(stats))
}

async fn remove(State(admin): Server, NamePath(name): NamePath) -> Result<StatusCode, Error> {
    let database = live(&*admin, parse_name(&name)?).await?;
    admin.drop_database(database.name, Some(database.id)).await?;
    Ok(StatusCode::OK)
}
