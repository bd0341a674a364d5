//! Named locks of a database, shared or exclusive.
//!
//! A grant is a row of `table`, and is acknowledged once the archive has it. It ends at a time (`routes`), or when
//! its [`Holder`], a connection, is no longer heard. The leader keeps the `waits` only in memory: a waiting client asks
//! again after a change of leader.

mod holder;
mod routes;
mod table;
mod waits;

pub use holder::Holder;
pub(crate) use routes::add_routes;
pub(crate) use waits::AllWaits;

use crate::request::check_writes;
use crate::rows::encode;
use crate::{Server, run};
use orion_api::Code;
use orion_api::permissions::Action;
use orion_session::{Authorized, Error};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;
use table::Lease;
use tokio::time::{Instant, timeout, timeout_at};
use uuid::Uuid;
use waits::Verdict;

/// LIMIT: how long one request waits for a lock.
const WAIT_MAX: Duration = Duration::from_secs(60);

/// How often a waiter looks for expired leases.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How often a waiter looks for a deadlock. PostgreSQL's default is the same.
const DEADLOCK_INTERVAL: Duration = Duration::from_secs(1);

/// A release takes effect at once, and waits only this long for its row to be deleted.
const RELEASE_WAIT: Duration = Duration::from_millis(100);

/// Whether others can hold a lock at the same time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Mode {
    /// No other owner can.
    #[default]
    Exclusive,
    /// Other owners can share it.
    Shared,
}

/// A request for a lock, or a grant.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Claim {
    id: Uuid,
    name: String,
    owner: String,
    mode: Mode,
}

impl Claim {
    fn conflicts_with(&self, other: &Claim) -> bool {
        self.name == other.name
            && self.owner != other.owner
            && [self.mode, other.mode].contains(&Mode::Exclusive)
    }
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    /// Answers with the lease, or with null if the lock was not free in time.
    Acquire {
        claim: Claim,
        wait_ms: u64,
    },
    /// Answers whether the lock has no holder that conflicts.
    IsFree(Claim),
    /// Answers with those that are no longer held.
    Heartbeat(Vec<Uuid>),
    Release(Vec<Uuid>),
}

impl Step {
    pub async fn answer(self, server: &Server, request: &mut Authorized) -> Result<String, Error> {
        check_writes(request)?;
        let database = Arc::clone(request.database());
        let waits = server.waits.of(&database);
        Ok(match self {
            Step::Acquire { claim, wait_ms } => {
                let wait = Duration::from_millis(wait_ms);
                encode(&acquire(server, request, &claim, None, wait).await?)
            }
            Step::IsFree(claim) => {
                let leases = run(&database, table::leases(vec![claim.name.clone()]))
                    .await?
                    .output;
                encode(
                    &!leases
                        .iter()
                        .any(|it| it.claim.conflicts_with(&claim) && waits.is_alive(it)),
                )
            }
            Step::Heartbeat(ids) => {
                let missing = run(&database, table::missing(ids.clone())).await?.output;
                waits.hear(ids.iter().filter(|id| !missing.contains(id)));
                encode(&missing)
            }
            Step::Release(ids) => {
                waits.release(&ids);
                let delete = tokio::spawn(async move {
                    if run(&database, table::delete(ids.clone())).await.is_ok() {
                        waits.forget(&ids);
                    }
                });
                drop(timeout(RELEASE_WAIT, delete).await);
                encode(&())
            }
        })
    }
}

/// Waits for a lock on its leader. Without a `ttl`, the lease lasts while its holder is heard.
async fn acquire(
    server: &Server,
    request: &mut Authorized,
    claim: &Claim,
    ttl: Option<Duration>,
    wait: Duration,
) -> Result<Option<Lease>, Error> {
    request.options().check_all_tables(&Action::DATA)?;
    let database = Arc::clone(request.database());
    let (waits, deadline) = (server.waits.of(&database), Instant::now() + wait.min(WAIT_MAX));
    let _place = waits.join(claim)?;
    let _waiting = crate::metrics::Share::of(&server.metrics.lock_waiters, 1);
    let outcomes = &server.metrics.lock_requests;
    let mut next_search = Instant::now() + DEADLOCK_INTERVAL;
    let mut is_first = true;
    loop {
        let changed = waits.changed.notified();
        database.check_leads()?;
        let searches = Instant::now() >= next_search;
        // A waiter behind another one need not read the table.
        let is_new = std::mem::take(&mut is_first);
        if is_new || searches || !waits.is_behind(claim) {
            let names = if searches {
                waits.names()
            } else {
                vec![claim.name.clone()]
            };
            let mut leases = run(&database, table::leases(names)).await?.output;
            leases.retain(|it| waits.is_alive(it));
            match waits.judge(claim, &leases, searches) {
                // Like a grant, this counts as one request, and keeps to a block and the quotas.
                Verdict::Wait if is_new => drop(request.call(table::leases(Vec::new())).await?),
                Verdict::Wait => {}
                Verdict::Deadlock => {
                    let message = format!(
                        "deadlock detected: the holder of the lock {:?} waits for a lock of this owner",
                        claim.name
                    );
                    outcomes.count("deadlock");
                    return Err(Error::new(Code::Deadlock, message));
                }
                Verdict::Free => {
                    let grant = table::grant(
                        Arc::clone(database.entry()),
                        Arc::clone(&waits),
                        claim.clone(),
                        ttl,
                    );
                    if let Some(lease) = request.call(grant).await?.output {
                        database.wait_until_archived().await?;
                        outcomes.count("granted");
                        return Ok(Some(lease));
                    }
                }
            }
        }
        if searches {
            next_search = Instant::now() + DEADLOCK_INTERVAL;
        }
        if Instant::now() >= deadline {
            outcomes.count("busy");
            return Ok(None);
        }
        let _ = timeout_at(deadline.min(Instant::now() + POLL_INTERVAL), changed).await;
    }
}
