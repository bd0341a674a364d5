//! Named locks, on the locks of `orion-actions`. The name `Migrate` is the lock `mysql:migrate`.
//!
//! A grant is a write of its own, so it cannot commit while the connection's transaction has the write lock.

use super::{Executor, selected};
use crate::error::own;
use crate::rows::Reply;
use crate::variables::Typed;
use orion_actions::locks::{Holder, Mode};
use orion_api::Value;
use orion_sql_compiler::mysql::{Script, Slot};
use orion_sql_executor::{Error, state};
use orion_sql_types::mysql::Class;
use std::collections::HashMap;
use std::time::Duration;
use uuid::Uuid;

/// LIMIT: the name of a lock, as in MySQL.
const NAME_LETTERS_MAX: usize = 64;

/// The locks that a connection has taken in one database.
pub(super) struct Locks {
    database: String,
    holder: Holder,
    held: HashMap<String, Held>,
}

struct Held {
    lease: Uuid,
    /// How often the connection has taken it.
    count: i64,
}

fn lost() -> Error {
    let message =
        "the connection's named locks could not be confirmed, and may pass to another; connect again";
    Error::new(state::ADMIN_SHUTDOWN, message).fatal()
}

fn lock_name(value: &Value) -> Result<String, Error> {
    match value {
        Value::Text(name) if name.chars().count() > NAME_LETTERS_MAX => Err(Error::new(
            own::LOCK_NAME_TOO_LONG,
            format!("User-level lock name '{name}' should not exceed {NAME_LETTERS_MAX} characters."),
        )),
        Value::Text(name) if !name.is_empty() => Ok(format!("mysql:{}", name.to_lowercase())),
        _ => Err(Error::new(
            own::WRONG_LOCK_NAME,
            "Incorrect user-level lock name. The name is empty or NULL.",
        )),
    }
}

impl Executor<'_> {
    pub fn has_locks(&self) -> bool {
        self.locks.as_ref().is_some_and(|locks| !locks.held.is_empty())
    }

    /// INVARIANT: a connection that may have lost a lock runs nothing more.
    pub(super) fn check_locks(&self) -> Result<(), Error> {
        match self
            .locks
            .as_ref()
            .is_some_and(|locks| locks.holder.lost().is_cancelled())
        {
            true => Err(lost()),
            false => Ok(()),
        }
    }

    /// Completes when a lock may have passed to another connection.
    pub async fn locks_lost(&self) -> Error {
        match &self.locks {
            Some(locks) => locks.holder.lost().cancelled().await,
            None => std::future::pending().await,
        }
        lost()
    }

    /// Returns how many calls of GET_LOCK it has undone.
    pub async fn release_locks(&mut self) -> i64 {
        let Some(Locks { holder, held, .. }) = self.locks.take() else {
            return 0;
        };
        holder
            .release(held.values().map(|held| held.lease).collect())
            .await;
        held.values().map(|held| held.count).sum()
    }

    /// Runs a query of one call, and then one whose first parameter is the result.
    pub(super) async fn around_lock(
        &mut self,
        call: &str,
        query: &str,
        mut parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        let (call, query) = (
            Script::new(call.as_bytes()).take()?,
            Script::new(query.as_bytes()).take()?,
        );
        let count = call.slots.iter().filter(|slot| **slot == Slot::Parameter).count();
        let mut rest = parameters.split_off(count.min(parameters.len()));
        let result = match self.sql(&call, parameters).await? {
            Reply::Rows(mut rows) => rows.rows.pop().and_then(|mut row| row.pop()),
            Reply::Done(_) => None,
        };
        rest.insert(
            0,
            Typed {
                value: result.unwrap_or(Value::Null),
                ty: Class::Integer.ty(),
            },
        );
        self.sql(&query, rest).await
    }

    /// Calls one of the functions for named locks.
    pub(super) async fn call(&mut self, function: &str, arguments: &[Value]) -> Result<Value, Error> {
        let Some(name) = arguments.first().map(lock_name).transpose()? else {
            return Ok(Value::Integer(self.release_locks().await));
        };
        let (id, has_write_lock) = (self.client.handshake.id, self.has_write_lock());
        let database = selected(&mut self.database)?;
        self.locks
            .take_if(|locks| locks.held.is_empty() && locks.database != database.name);
        let locks = self.locks.get_or_insert_with(|| Locks {
            database: database.name.clone(),
            holder: Holder::new(
                &self.server.actions,
                database.stream.session(),
                &format!("connection {id}"),
            ),
            held: HashMap::new(),
        });
        let Locks { holder, held, .. } = locks;
        if let Some(own) = held.get_mut(&name) {
            match function {
                "is_free_lock" => return Ok(Value::Integer(0)),
                "is_used_lock" => return Ok(Value::Integer(id.into())),
                "get_lock" => own.count += 1,
                _ => own.count -= 1,
            }
            if own.count == 0 {
                holder
                    .release(Vec::from_iter(held.remove(&name).map(|own| own.lease)))
                    .await;
            }
            return Ok(Value::Integer(1));
        }
        if locks.database != database.name {
            return Err(Error::unsupported(
                "named locks in two databases at once are not supported",
            ));
        }
        if function != "get_lock" {
            return match (function, holder.is_free(&name, Mode::Exclusive).await?) {
                ("is_free_lock", is_free) => Ok(Value::Integer(is_free.into())),
                (_, true) => Ok(Value::Null),
                ("release_lock", false) => Ok(Value::Integer(0)),
                _ => Err(Error::unsupported(
                    "IS_USED_LOCK of another connection's lock is not supported; use IS_FREE_LOCK",
                )),
            };
        }
        if has_write_lock {
            return Err(Error::unsupported(
                "GET_LOCK in a transaction that has written is not supported; call it before the first write",
            ));
        }
        let wait = match arguments.get(1) {
            Some(Value::Real(seconds)) => {
                Duration::try_from_secs_f64(seconds.round()).unwrap_or(Duration::MAX)
            }
            _ => Duration::ZERO,
        };
        let mut lease = holder.try_take(&name, Mode::Exclusive).await?;
        if lease.is_none() && !wait.is_zero() {
            lease = tokio::select! {
                lease = holder.take(&name, Mode::Exclusive) => Some(lease.map_err(of_wait)?),
                () = tokio::time::sleep(wait) => None,
                () = holder.lost().cancelled() => return Err(lost()),
                () = database.stream.cancelled() => {
                    return Err(Error::new(state::QUERY_CANCELED, "Query execution was interrupted"));
                }
            };
        }
        held.extend(lease.map(|lease| (name, Held { lease, count: 1 })));
        Ok(Value::Integer(lease.is_some().into()))
    }
}

/// A deadlock of named locks does not cost the transaction, so it has a number of its own.
fn of_wait(error: orion_session::Error) -> Error {
    let mut error = Error::from(error);
    if error.state == state::DEADLOCK_DETECTED {
        error.state = own::LOCK_DEADLOCK;
    }
    error
}
