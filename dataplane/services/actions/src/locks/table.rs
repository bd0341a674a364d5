//! The table `_orion_locks`, which is part of format level 6. A copy of the database ignores the original's rows.

use super::waits::Waits;
use super::{Claim, Mode};
use crate::now_ms;
use crate::rows::{encode, integer, select, text};
use orion_api::{Code, Value};
use orion_engine::database::Access;
use orion_group::group;
use orion_session::{Abort, Job, Transaction};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use uuid::Uuid;

/// LIMIT: the leases of a database.
const LEASES_MAX: i64 = 10_000;

/// A lease of another name is deleted this long after its end, when its grant is certainly published.
const EXPIRED_KEPT_MS: i64 = 60_000;

const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS _orion_locks (id TEXT PRIMARY KEY, name TEXT NOT NULL, owner TEXT NOT NULL, \
     mode TEXT NOT NULL, token INTEGER NOT NULL, expires_ms INTEGER, database_id TEXT NOT NULL) WITHOUT ROWID",
    "CREATE INDEX IF NOT EXISTS _orion_locks_name ON _orion_locks (name)",
    "CREATE INDEX IF NOT EXISTS _orion_locks_expiry ON _orion_locks (expires_ms)",
];

#[derive(Serialize, Deserialize)]
pub(super) struct Lease {
    #[serde(flatten)]
    pub claim: Claim,
    /// The fencing token.
    pub token: i64,
    /// `None` if it lasts while its holder is heard.
    pub expires_ms: Option<i64>,
}

fn job<T>(
    name: &'static str,
    access: Access,
    body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
) -> Job<T> {
    Job::new(name, access, SCHEMA, body)
}

/// The leases for which `condition` holds, with `?1` as its argument.
fn read(transaction: &mut Transaction<'_>, condition: &str, argument: Value) -> Result<Vec<Lease>, Abort> {
    let sql = format!(
        "SELECT json_object('id', id, 'name', name, 'owner', owner, 'mode', mode, 'token', token, 'expires_ms', expires_ms) \
         FROM _orion_locks WHERE {condition} AND database_id = ?2"
    );
    let database = text(transaction.database);
    select(transaction, &sql, [argument, database])
}

fn remove(transaction: &mut Transaction<'_>, ids: &[Uuid]) -> Result<u64, Abort> {
    transaction.execute(
        "DELETE FROM _orion_locks WHERE id IN (SELECT value FROM json_each(?))",
        [text(encode(&ids))],
    )
}

pub(super) fn leases(names: Vec<String>) -> Job<Vec<Lease>> {
    job("locks: read", Access::Read, move |transaction| {
        read(
            transaction,
            "name IN (SELECT value FROM json_each(?1))",
            text(encode(&names)),
        )
    })
}

pub(super) fn missing(ids: Vec<Uuid>) -> Job<Vec<Uuid>> {
    job("locks: missing", Access::Read, move |transaction| {
        let held = read(
            transaction,
            "id IN (SELECT value FROM json_each(?1))",
            text(encode(&ids)),
        )?;
        let held = std::collections::HashSet::<_>::from_iter(held.iter().map(|it| it.claim.id));
        Ok(ids.iter().copied().filter(|id| !held.contains(id)).collect())
    })
}

pub(super) fn delete(ids: Vec<Uuid>) -> Job<bool> {
    job("locks: delete", Access::Write, move |transaction| {
        Ok(remove(transaction, &ids)? > 0)
    })
}

/// Returns the lease with its new end, unless it has ended.
pub(super) fn renew(id: Uuid, ttl: Duration) -> Job<Option<Lease>> {
    job("locks: renew", Access::Write, move |transaction| {
        let now = now_ms();
        let sql = "UPDATE _orion_locks SET expires_ms = ? WHERE id = ? AND expires_ms > ?";
        let args = [
            Value::Integer(now + ttl.as_millis() as i64),
            text(id),
            Value::Integer(now),
        ];
        match transaction.execute(sql, args)? {
            0 => Ok(None),
            _ => Ok(read(transaction, "id = ?1", text(id))?.pop()),
        }
    })
}

/// Grants a lock, unless a holder conflicts.
///
/// INVARIANT: an exclusive grant has a higher token than all earlier grants of its name. Tokens follow the epoch and
/// the version, which also rise in a takeover, a restore in place and an undrop. Tested by
/// `fencing_tokens_only_rise`.
pub(super) fn grant(
    entry: Arc<group::Database>,
    waits: Arc<Waits>,
    claim: Claim,
    ttl: Option<Duration>,
) -> Job<Option<Lease>> {
    job("locks: grant", Access::Write, move |transaction| {
        let mut leases = read(transaction, "name = ?1", text(&claim.name))?;
        if leases
            .iter()
            .any(|it| it.claim.conflicts_with(&claim) && waits.is_alive(it))
        {
            return Ok(None);
        }
        // Several grants can share a version.
        let floor = (entry.lifetime_epoch().0 << 40) + 16 * entry.published.load().version.0;
        let above = leases
            .iter()
            .map(|it| it.token + i64::from(claim.mode == Mode::Exclusive))
            .max();
        let lease = Lease {
            claim: claim.clone(),
            token: above.unwrap_or_default().max(floor.cast_signed()),
            expires_ms: ttl.map(|ttl| now_ms() + ttl.as_millis() as i64),
        };
        let expired = Value::Integer(transaction.expired_before_ms(EXPIRED_KEPT_MS));
        transaction.execute("DELETE FROM _orion_locks WHERE expires_ms < ?", [expired])?;
        let is_full = |it: &mut Transaction<'_>| {
            Ok::<_, Abort>(integer(it, "SELECT count(*) FROM _orion_locks", [])? >= Some(LEASES_MAX))
        };
        if is_full(transaction)? {
            leases.extend(read(transaction, "expires_ms IS ?1", Value::Null)?);
        }
        let ended = Vec::from_iter(
            leases
                .iter()
                .filter(|it| !waits.is_alive(it))
                .map(|it| it.claim.id),
        );
        remove(transaction, &ended)?;
        if is_full(transaction)? {
            return Err(Abort::new(
                Code::Quota,
                format!("the database has reached its limit of {LEASES_MAX} held locks"),
            ));
        }
        let insert = "REPLACE INTO _orion_locks SELECT ?1 ->> 'id', ?1 ->> 'name', ?1 ->> 'owner', ?1 ->> 'mode', \
            ?1 ->> 'token', ?1 ->> 'expires_ms', ?2";
        let database = text(transaction.database);
        transaction.execute(insert, [text(encode(&lease)), database])?;
        Ok(Some(lease))
    })
}
