//! Advisory locks, on the locks of `orion-actions`. The key 7 is the lock `pg:7`, and the keys 1 and 2 are `pg:1:2`.
//!
//! A grant is a write of its own. While the connection's transaction has the write lock, no grant can commit, for this
//! connection or any other. A lock that is free then stays free until the transaction ends, and needs no lease.

use crate::error::{Error, state};
use crate::executor::Executor;
use orion_actions::locks::{Holder, Mode};
use orion_api::Value;
use std::collections::HashSet;
use std::time::Duration;
use uuid::Uuid;

pub(crate) const UNLOCK_ALL: &str = "pg_advisory_unlock_all";

/// LIMIT: the locks of a connection. Each time that it takes one counts.
const HELD_MAX: usize = 20_000;

#[derive(Default)]
pub(crate) struct Advisory {
    holder: Option<Holder>,
    held: Vec<Held>,
}

/// One successful call. Calls for the same lock share its lease.
pub(crate) struct Held {
    name: String,
    mode: Mode,
    pub is_of_transaction: bool,
    lease: Uuid,
}

fn lost() -> Error {
    let message =
        "the connection's advisory locks could not be confirmed, and may pass to another; connect again";
    Error::new(state::ADMIN_SHUTDOWN, message).fatal()
}

impl Advisory {
    pub fn has_transaction_locks(&self) -> bool {
        self.held.iter().any(|lock| lock.is_of_transaction)
    }

    pub fn has_locks(&self) -> bool {
        !self.held.is_empty()
    }

    /// INVARIANT: a connection that may have lost a lock runs nothing more.
    pub fn check_held(&self) -> Result<(), Error> {
        match self.holder.as_ref().is_some_and(|it| it.lost().is_cancelled()) {
            true => Err(lost()),
            false => Ok(()),
        }
    }

    /// Completes when [`Advisory::check_held`] begins to fail.
    pub async fn lost(&self) -> Error {
        match &self.holder {
            Some(holder) => holder.lost().cancelled().await,
            None => std::future::pending().await,
        }
        lost()
    }

    pub async fn unlock_all(&mut self) {
        self.release(|it| !it.is_of_transaction).await;
    }

    /// Ends these calls, and releases the leases that no other call has.
    pub async fn release(&mut self, mut ends: impl FnMut(&Held) -> bool) {
        let mut leases = HashSet::<_>::from_iter(self.held.extract_if(.., |it| ends(it)).map(|it| it.lease));
        if let Some(holder) = self.holder.as_ref().filter(|_| !leases.is_empty()) {
            for kept in &self.held {
                leases.remove(&kept.lease);
            }
            holder.release(leases.into_iter().collect()).await;
        }
    }
}

async fn after(time: Option<Duration>) {
    match time {
        Some(time) => tokio::time::sleep(time).await,
        None => std::future::pending().await,
    }
}

impl Executor {
    /// Calls one of the functions whose names contain `advisory`.
    pub async fn call_advisory(
        &mut self,
        function: &str,
        keys: &[Value],
        warning: &mut Option<Error>,
    ) -> Result<Value, Error> {
        let (void, mode) = (
            Value::Text(String::new()),
            if function.ends_with("_shared") {
                Mode::Shared
            } else {
                Mode::Exclusive
            },
        );
        let name = match keys {
            [] => {
                self.advisory.unlock_all().await;
                return Ok(void);
            }
            [Value::Integer(key)] => format!("pg:{key}"),
            [Value::Integer(first), Value::Integer(second)] => format!("pg:{first}:{second}"),
            _ => return Ok(Value::Null),
        };
        if function.contains("_unlock") {
            let mut is_found = false;
            let is_it = |it: &Held| !it.is_of_transaction && (&it.name, it.mode) == (&name, mode);
            self.advisory
                .release(|it| is_it(it) && !std::mem::replace(&mut is_found, true))
                .await;
            if !is_found {
                let kind = if mode == Mode::Shared {
                    "ShareLock"
                } else {
                    "ExclusiveLock"
                };
                *warning = Some(Error::new(
                    state::WARNING,
                    format!("you don't own a lock of type {kind}"),
                ));
            }
            return Ok(Value::Integer(is_found.into()));
        }
        let waits = !function.contains("_try_");
        let is_granted = self.lock(name, mode, function.contains("_xact_"), waits).await?;
        Ok(if waits {
            void
        } else {
            Value::Integer(is_granted.into())
        })
    }

    async fn lock(
        &mut self,
        name: String,
        mode: Mode,
        is_of_transaction: bool,
        waits: bool,
    ) -> Result<bool, Error> {
        let has_write_lock = self.has_write_lock();
        if has_write_lock && is_of_transaction {
            // A concurrent transaction has written without it.
            self.lock_within(None).await?;
        }
        let Advisory { holder, held } = &mut self.advisory;
        if held.len() >= HELD_MAX {
            return Err(Error::new(
                state::OUT_OF_MEMORY,
                format!("a connection can hold {HELD_MAX} advisory locks"),
            ));
        }
        let label = format!("connection {}", self.settings.pid());
        let holder = holder.get_or_insert_with(|| Holder::new(&self.actions, self.stream.session(), &label));
        let lease = match held.iter().find(|it| (&it.name, it.mode) == (&name, mode)) {
            Some(earlier) => Some(earlier.lease),
            None if has_write_lock && !is_of_transaction => {
                return Err(Error::unsupported(
                    "a transaction that has written cannot take a session-level advisory lock; take it before the first write",
                ));
            }
            None if has_write_lock => {
                return match holder.is_free(&name, mode).await? {
                    false if waits => Err(Error::new(
                        state::DEADLOCK_DETECTED,
                        "deadlock detected: the advisory lock is held, and this transaction has the database's write \
                         lock; take advisory locks before the first write",
                    )),
                    is_free => Ok(is_free),
                };
            }
            None if !waits => holder.try_take(&name, mode).await?,
            None => {
                let cancelled =
                    |state, cause| Err(Error::new(state, format!("canceling statement due to {cause}")));
                tokio::select! {
                    lease = holder.take(&name, mode) => Some(lease?),
                    () = holder.lost().cancelled() => return Err(lost()),
                    () = self.stream.cancelled() => return cancelled(state::QUERY_CANCELED, "user request"),
                    () = after(self.settings.statement_timeout()) => return cancelled(state::QUERY_CANCELED, "statement timeout"),
                    () = after(self.settings.lock_timeout()) => return cancelled(state::LOCK_NOT_AVAILABLE, "lock timeout"),
                }
            }
        };
        held.extend(lease.map(|lease| Held {
            name,
            mode,
            is_of_transaction,
            lease,
        }));
        Ok(lease.is_some())
    }
}
