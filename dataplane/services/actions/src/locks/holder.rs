//! A [`Holder`] keeps the locks of one connection alive, and releases them when it is dropped.
//!
//! INVARIANT: a holder counts its locks as lost before the leader could give them away.

use super::table::Lease;
use super::waits::SILENCE_MAX;
use super::{Claim, Mode, Step};
use crate::Server;
use crate::calls::Call;
use orion_api::Kind;
use orion_session::{Error, Session};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

const HEARTBEAT: Duration = Duration::from_secs(2);

/// The margin covers one more heartbeat with its timeout, and the time that a grant waits for the archive.
const UNCONFIRMED_MAX: Duration = SILENCE_MAX.saturating_sub(Duration::from_secs(10));

/// How long one request waits for a lock before the next one takes its place.
const WAIT_MS: u64 = 20_000;

/// The locks of a connection.
pub struct Holder {
    shared: Arc<Shared>,
    _heartbeats: AbortOnDropHandle<()>,
}

struct Shared {
    server: Arc<Server>,
    session: Session,
    owner: String,
    /// The leases, and when the leader last confirmed them.
    held: Mutex<(Vec<Uuid>, Instant)>,
    lost: CancellationToken,
}

/// Releases a lock whose request has no known outcome.
struct Undecided<'a>(&'a Arc<Shared>, Option<Uuid>);

impl Drop for Undecided<'_> {
    fn drop(&mut self) {
        self.0.release_later(Vec::from_iter(self.1));
    }
}

impl Shared {
    async fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T, Error> {
        self.server.ask(&self.session, Call::Lock(step)).await
    }

    /// After a failure, the leases end because they are not heard.
    async fn release(&self, ids: Vec<Uuid>) {
        drop(self.ask::<()>(Step::Release(ids)).await);
    }

    fn release_later(self: &Arc<Self>, ids: Vec<Uuid>) {
        if let (false, Ok(runtime)) = (ids.is_empty(), tokio::runtime::Handle::try_current()) {
            let shared = Arc::clone(self);
            runtime.spawn(async move { shared.release(ids).await });
        }
    }

    async fn send_heartbeats(self: Arc<Self>) {
        loop {
            sleep(HEARTBEAT).await;
            let (ids, sent) = (self.held.lock().0.clone(), Instant::now());
            if ids.is_empty() {
                continue;
            }
            let answer = timeout(HEARTBEAT, self.ask::<Vec<Uuid>>(Step::Heartbeat(ids))).await;
            let (held, confirmed) = &mut *self.held.lock();
            let is_lost = match answer {
                Ok(Ok(missing)) => {
                    *confirmed = sent.max(*confirmed);
                    missing.iter().any(|id| held.contains(id))
                }
                _ => !held.is_empty() && confirmed.elapsed() > UNCONFIRMED_MAX,
            };
            if is_lost {
                return self.lost.cancel();
            }
        }
    }
}

impl Holder {
    /// Creates a holder. `label` starts its name as an owner.
    pub fn new(server: &Arc<Server>, session: &Session, label: &str) -> Holder {
        let shared = Arc::new(Shared {
            server: Arc::clone(server),
            session: session.following_moves(),
            owner: format!("{label} {}", Uuid::new_v4()),
            held: Mutex::new((Vec::new(), Instant::now())),
            lost: CancellationToken::new(),
        });
        Holder {
            _heartbeats: AbortOnDropHandle::new(tokio::spawn(Arc::clone(&shared).send_heartbeats())),
            shared,
        }
    }

    /// Cancelled once a lock may have passed to another owner. The connection must then end.
    pub fn lost(&self) -> &CancellationToken {
        &self.shared.lost
    }

    fn claim(&self, name: &str, mode: Mode) -> Claim {
        Claim {
            id: Uuid::new_v4(),
            name: name.to_owned(),
            owner: self.shared.owner.clone(),
            mode,
        }
    }

    /// Takes a lock if it is free, and returns the id of the lease.
    pub async fn try_take(&self, name: &str, mode: Mode) -> Result<Option<Uuid>, Error> {
        self.acquire(name, mode, 0).await
    }

    /// Waits for a lock without a limit, and returns the id of the lease. The future can be dropped.
    pub async fn take(&self, name: &str, mode: Mode) -> Result<Uuid, Error> {
        let mut failures = 0;
        loop {
            match self.acquire(name, mode, WAIT_MS).await {
                Ok(Some(id)) => return Ok(id),
                Ok(None) => failures = 0,
                // Another client holds the write lock, as in a long migration.
                Err(error) if error.kind() == Kind::Retry => sleep(HEARTBEAT / 20).await,
                Err(error) if failures < 5 && orion_web::status(error.kind()).is_server_error() => {
                    failures += 1;
                    sleep(HEARTBEAT / 4).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    async fn acquire(&self, name: &str, mode: Mode, wait_ms: u64) -> Result<Option<Uuid>, Error> {
        let claim = self.claim(name, mode);
        let mut undecided = Undecided(&self.shared, Some(claim.id));
        let lease: Option<Lease> = self.shared.ask(Step::Acquire { claim, wait_ms }).await?;
        let id = undecided.1.take().filter(|_| lease.is_some());
        let (held, confirmed) = &mut *self.shared.held.lock();
        if held.is_empty() {
            *confirmed = Instant::now();
        }
        held.extend(id);
        Ok(id)
    }

    /// Whether no other owner holds a lock in a way that conflicts.
    pub async fn is_free(&self, name: &str, mode: Mode) -> Result<bool, Error> {
        self.shared.ask(Step::IsFree(self.claim(name, mode))).await
    }

    /// Releases leases.
    pub async fn release(&self, ids: Vec<Uuid>) {
        self.shared.held.lock().0.retain(|id| !ids.contains(id));
        if !ids.is_empty() {
            self.shared.release(ids).await;
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        let ids = std::mem::take(&mut self.shared.held.lock().0);
        self.shared.release_later(ids);
    }
}
