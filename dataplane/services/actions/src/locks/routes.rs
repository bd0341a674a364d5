//! The routes of locks. Their leases end at a time.

use super::{Claim, Mode, WAIT_MAX, acquire, table};
use crate::request::{Reply, Request, Table, check_writes, json};
use crate::{invalid, now_ms};
use http::Method;
use orion_api::Code;
use orion_session::Error;
use serde::Deserialize;
use std::ops::RangeInclusive;
use std::time::Duration;
use uuid::Uuid;

/// LIMIT: the time of a lease.
const TTL_MS: RangeInclusive<u64> = 100..=24 * 3600 * 1000;
const TTL_MS_DEFAULT: u64 = 30_000;

const OWNER_BYTES_MAX: usize = 256;

pub(crate) fn add_routes(table: &mut Table) {
    table.add(Method::GET, "/{database}/locks/{name}", show);
    table.add(Method::POST, "/{database}/locks/{name}", take);
    table.add(Method::PUT, "/{database}/locks/{name}/{id}", renew);
    table.add(Method::DELETE, "/{database}/locks/{name}/{id}", release);
}

fn ttl(ttl_ms: Option<u64>) -> Result<Duration, Error> {
    let ttl_ms = Some(ttl_ms.unwrap_or(TTL_MS_DEFAULT)).filter(|it| TTL_MS.contains(it));
    let wrong = || {
        invalid(format!(
            "ttl_ms must be between {} and {}",
            TTL_MS.start(),
            TTL_MS.end()
        ))
    };
    ttl_ms.map(Duration::from_millis).ok_or_else(wrong)
}

fn id_of(request: &Request) -> Result<Uuid, Error> {
    request
        .id
        .parse()
        .map_err(|_| invalid("the path must end with the id of a lease"))
}

async fn take(mut request: Request) -> Reply {
    #[derive(Default, Deserialize)]
    #[serde(default, deny_unknown_fields)]
    struct Body {
        mode: Mode,
        owner: Option<String>,
        ttl_ms: Option<u64>,
        wait_ms: u64,
    }
    check_writes(&mut request.authorized)?;
    let (body, id) = (request.parse::<Body>()?, Uuid::new_v4());
    let (ttl, wait) = (ttl(body.ttl_ms)?, Duration::from_millis(body.wait_ms));
    let claim = Claim {
        id,
        name: request.name.clone(),
        owner: body.owner.unwrap_or_else(|| Uuid::new_v4().to_string()),
        mode: body.mode,
    };
    if wait > WAIT_MAX || claim.owner.len() > OWNER_BYTES_MAX {
        let message = format!(
            "wait_ms can be at most {}, and owner can have {OWNER_BYTES_MAX} bytes",
            WAIT_MAX.as_millis()
        );
        return Err(invalid(message).into());
    }
    let lease = acquire(&request.server, &mut request.authorized, &claim, Some(ttl), wait).await?;
    json(&lease.ok_or_else(|| {
        Error::new(
            Code::LockHeld,
            format!("another owner holds the lock {:?}", claim.name),
        )
    })?)
}

async fn renew(mut request: Request) -> Reply {
    #[derive(Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Body {
        ttl_ms: Option<u64>,
    }
    check_writes(&mut request.authorized)?;
    let renew = table::renew(id_of(&request)?, ttl(request.parse::<Body>()?.ttl_ms)?);
    let lease = request.authorized.call(renew).await?.output;
    let lease =
        lease.ok_or_else(|| Error::new(Code::NotFound, "the lease has ended; take the lock again"))?;
    request.authorized.database().wait_until_archived().await?;
    json(&lease)
}

async fn release(mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let id = id_of(&request)?;
    let released = request.authorized.call(table::delete(vec![id])).await?.output;
    request
        .server
        .waits
        .of(request.authorized.database())
        .forget(&[id]);
    json(&serde_json::json!({"released": released}))
}

/// The reply has no ids, which are the right to renew and to release.
async fn show(mut request: Request) -> Reply {
    let leases = request
        .authorized
        .call(table::leases(vec![request.name.clone()]))
        .await?
        .output;
    let held = leases
        .iter()
        .filter(|it| it.expires_ms.is_none_or(|end| end > now_ms()));
    let show = |it: &table::Lease| serde_json::json!({"owner": it.claim.owner, "mode": it.claim.mode, "token": it.token, "expires_ms": it.expires_ms});
    json(&serde_json::json!({"holders": Vec::from_iter(held.map(show))}))
}
