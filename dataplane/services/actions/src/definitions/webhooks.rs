//! A [`Webhook`] names a URL that gets the change feed. `delivery` sends it.

use super::{Kind, Row, job};
use crate::request::{Reply, Request, json};
use crate::rows::{abort, integer, select};
use crate::{Server, invalid, now_ms};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion_api::{Code, Value};
use orion_engine::database::{Access, Database};
use orion_feed::Start;
use orion_session::auth::Grant;
use orion_session::{Abort, Error, Transaction};
use orion_web::allow_list;
use serde::{Deserialize, Serialize};
use url::Url;

const URL_BYTES_MAX: usize = 1024;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Webhook {
    url: String,
    /// Empty for all tables.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<String>,
}

impl Webhook {
    pub fn checked(self, server: &Server) -> Result<Webhook, Error> {
        self.target(server).map(|_| self)
    }

    /// The URL, if this server may contact it.
    pub fn target(&self, server: &Server) -> Result<Url, Error> {
        let is_plain = |url: &Url| {
            url.username().is_empty()
                && url.password().is_none()
                && url.fragment().is_none()
                && allow_list::has_plain_path(url)
        };
        let url = Url::parse(&self.url)
            .ok()
            .filter(|url| is_plain(url) && self.url.len() <= URL_BYTES_MAX);
        let url = url.ok_or_else(|| {
            invalid("a webhook needs a URL such as https://host/path, without a password, a fragment or escapes in its path")
        })?;
        match allow_list::covers(&server.parts.webhook_urls, &url) {
            true => Ok(url),
            false => Err(invalid(format!(
                "this server may not contact {url}; add its prefix to webhooks.urls in the configuration"
            ))),
        }
    }
}

/// The key of a webhook's signatures. It is stored nowhere, so no dump, replica or copy of the database has it.
pub(super) fn secret(database: &Database, row: &Row) -> [u8; 32] {
    let (id, salt) = (database.first_id(), row.salt.to_be_bytes());
    database
        .secret()
        .mac(&[b"webhook 1", id.as_bytes(), &salt, row.name.as_bytes()])
}

pub(super) async fn show_secret(mut request: Request) -> Reply {
    let grant = request
        .server
        .parts
        .gateway
        .sessions()
        .auth
        .verify(request.authorized.caller().token.as_deref());
    let name = request.authorized.database().name();
    let manages = |grant: &Grant| grant.provisioner().is_some_and(|it| name.starts_with(&it.prefix));
    if !grant.is_ok_and(|grant| grant.admin(Access::Read).is_ok() || manages(&grant)) {
        return Err(Error::new(
            Code::AuthForbidden,
            "only an admin or the database's provisioner can read a webhook's secret",
        )
        .into());
    }
    let name = request.name.clone();
    let find = job("webhooks: find", Access::Read, move |transaction| {
        Row::get(transaction, Kind::Webhook, &name)
    });
    let row = request.authorized.call(find).await?.output;
    let secret = STANDARD.encode(secret(request.authorized.database(), &row));
    json(&serde_json::json!({"secret": format!("whsec_{secret}")}))
}

fn has_feed(transaction: &mut Transaction<'_>) -> Result<bool, Abort> {
    Ok(integer(
        transaction,
        "SELECT 1 FROM sqlite_schema WHERE name = '_orion_changes'",
        [],
    )?
    .is_some())
}

pub(super) fn check_feed(transaction: &mut Transaction<'_>, database: &str) -> Result<(), Abort> {
    has_feed(transaction)?
        .then_some(())
        .ok_or_else(|| abort(orion_feed::off(database).into()))
}

/// The position in the feed after the changes from before `time_ms`, or after all. `None` if it has no such position.
pub(crate) fn position(
    transaction: &mut Transaction<'_>,
    time_ms: Option<i64>,
) -> Result<Option<String>, Abort> {
    if !has_feed(transaction)? {
        return Ok(None);
    }
    let sql =
        "SELECT json_quote(id || '-' || tag) FROM _orion_changes WHERE time_ms < ? ORDER BY id DESC LIMIT 1";
    Ok(select(transaction, sql, [Value::Integer(time_ms.unwrap_or(i64::MAX))])?.pop())
}

/// Gives a webhook its first position, unless it has one.
pub(super) fn place(
    row: &mut Row,
    transaction: &mut Transaction<'_>,
    since_ms: Option<i64>,
    restored: super::History,
) -> Result<(), Abort> {
    if row.position.is_none() {
        (row.position, row.restored) = (position(transaction, since_ms)?, Some(restored));
    }
    Ok(())
}

/// Names the tables of a webhook that the database lacks. They may be misspelled, or may be created later.
pub(super) fn warning(row: &Row, transaction: &mut Transaction<'_>) -> Result<Option<String>, Abort> {
    let sql = "SELECT json_quote(value) FROM json_each(?, '$.tables') WHERE NOT EXISTS \
        (SELECT 1 FROM sqlite_schema WHERE type = 'table' AND name = value COLLATE NOCASE)";
    let unknown: Vec<String> = select(transaction, sql, [Value::Text(row.definition.clone())])?;
    let names = Vec::from_iter(unknown.iter().map(|name| format!("{name:?}"))).join(", ");
    Ok((!unknown.is_empty()).then(|| format!("the database has no table {names}, so it gives no events")))
}

/// What the feed has after a webhook's position.
#[derive(Serialize)]
pub(super) struct Backlog {
    /// Rows of the feed's table. A statement makes one for each 4,000 bytes of its events.
    entries: i64,
    /// The age of the first one.
    lag_ms: i64,
}

pub(super) fn backlog(row: &Row, transaction: &mut Transaction<'_>) -> Result<Option<Backlog>, Abort> {
    let Some(Ok(Start::After(position))) = row.position.as_deref().map(str::parse) else {
        return Ok(None);
    };
    if !has_feed(transaction)? {
        return Ok(None);
    }
    let last = integer(transaction, "SELECT max(id) FROM _orion_changes", [])?;
    let first = "SELECT time_ms FROM _orion_changes WHERE id > ? ORDER BY id LIMIT 1";
    let first_ms = integer(transaction, first, [Value::Integer(position.row)])?;
    Ok(Some(Backlog {
        entries: last.map_or(0, |last| (last - position.row).max(0)),
        lag_ms: first_ms.map_or(0, |first_ms| (now_ms() - first_ms).max(0)),
    }))
}
