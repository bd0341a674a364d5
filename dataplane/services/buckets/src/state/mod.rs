//! The replicated state of one key.
//!
//! A delete must reach peers like any other change, so it leaves a [`State`] without a value: a tombstone.
//!
//! INVARIANT: only a client's change removes data from a set or a counter. Expiry hides the data, because a
//! peer may have renewed the key. Tested by `an_idle_replica_does_not_erase_a_renewed_key`.
//!
//! INVARIANT: [`State::merge`] is commutative, associative and idempotent. Tested by
//! `merging_is_a_semilattice`.

mod clock;
mod counter;
mod set;
#[cfg(test)]
mod tests;

pub(crate) use clock::Actor;

use crate::json::Json;
use clock::Stamp;
use counter::Counter;
use crdts::LWWReg;
use serde::{Deserialize, Serialize};
use set::Set;
use std::fmt;

/// The state of a key, as it is stored and sent.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct State {
    /// The last write, which decides the expiry and a register's value.
    stamp: Stamp,
    pub expires_at_ms: Option<i64>,
    data: Data,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Data {
    Lww(Option<Json>),
    Orswot(Set),
    PnCounter(Counter),
}

/// The type of a bucket's keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Type {
    Lww,
    Orswot,
    PnCounter,
}

impl fmt::Display for Type {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(formatter)
    }
}

/// A client's change to a key.
#[derive(Clone, Debug)]
pub(crate) enum Change {
    Put(Json),
    Add(Json),
    Remove(Json),
    Count(i64),
    Delete,
}

/// The author and the time of a change.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Writer {
    pub actor: Actor,
    pub now_ms: i64,
    pub ttl_seconds: Option<u32>,
}

/// Why a state was not changed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Error {
    #[error("the bucket has the type {0}, whose keys are changed with {1}")]
    WrongChange(Type, &'static str),
    #[error("a state of the type {0} cannot be merged into one of the type {1}")]
    WrongState(Type, Type),
    #[error("the counter would leave the range of a signed 64-bit integer")]
    Overflow,
}

impl State {
    /// The state of a key that was never written.
    pub fn new(kind: Type) -> State {
        let data = match kind {
            Type::Lww => Data::Lww(None),
            Type::Orswot => Data::Orswot(Set::default()),
            Type::PnCounter => Data::PnCounter(Counter::default()),
        };
        State {
            stamp: Stamp::default(),
            expires_at_ms: None,
            data,
        }
    }

    fn kind(&self) -> Type {
        match self.data {
            Data::Lww(_) => Type::Lww,
            Data::Orswot(_) => Type::Orswot,
            Data::PnCounter(_) => Type::PnCounter,
        }
    }

    /// The value as JSON text, even if it has expired, or `None` for a tombstone.
    pub fn value(&self) -> Option<String> {
        match &self.data {
            Data::Lww(value) => value.as_ref().map(|value| value.as_str().to_owned()),
            Data::Orswot(set) => set.value(),
            Data::PnCounter(counter) => counter.value().map(|value| value.to_string()),
        }
    }

    pub fn is_expired(&self, now_ms: i64) -> bool {
        self.expires_at_ms.is_some_and(|at| at <= now_ms)
    }

    pub fn is_newer_than(&self, other: &State) -> bool {
        self.stamp > other.stamp
    }

    /// Applies a local change. A change that renews an expired key first deletes the old value.
    pub fn apply(&mut self, change: &Change, writer: Writer) -> Result<(), Error> {
        if self.is_expired(writer.now_ms) {
            if let (Data::Orswot(set), Change::Remove(element)) = (&mut self.data, change) {
                // The set stays expired, so the other elements need not be deleted.
                set.remove(element);
                return Ok(());
            }
            self.clear();
        }
        match (&mut self.data, change) {
            (Data::Lww(value), Change::Put(new)) => *value = Some(new.clone()),
            (Data::Lww(value), Change::Delete) => *value = None,
            (Data::Orswot(set), Change::Add(element)) => set.add(element, writer.actor),
            (Data::Orswot(set), Change::Remove(element)) if set.contains(element) => set.remove(element),
            (Data::Orswot(_), Change::Remove(_)) => return Ok(()),
            (Data::PnCounter(counter), Change::Count(amount)) => counter.add(*amount, writer.actor)?,
            (_, Change::Delete) => {
                // Concurrent writes survive this delete, and keep their own expiry.
                self.clear();
                return Ok(());
            }
            (Data::Lww(_), _) => return Err(Error::WrongChange(Type::Lww, "PUT")),
            (Data::Orswot(_), _) => return Err(Error::WrongChange(Type::Orswot, "add and remove")),
            (Data::PnCounter(_), _) => {
                return Err(Error::WrongChange(Type::PnCounter, "increment and decrement"));
            }
        }
        self.stamp = self.stamp.next(writer.now_ms, writer.actor);
        // Counted from the stamp, so that the winning write has the latest expiry even if clocks differ.
        let expiry = |seconds| self.stamp.time_ms().saturating_add(i64::from(seconds) * 1000);
        self.expires_at_ms = writer.ttl_seconds.map(expiry);
        Ok(())
    }

    /// Merges a peer's state at the time `now_ms`.
    pub fn receive(&mut self, other: State, now_ms: i64) -> Result<(), Error> {
        self.merge(other)?;
        self.expire(now_ms);
        Ok(())
    }

    fn merge(&mut self, other: State) -> Result<(), Error> {
        let mismatch = Error::WrongState(other.kind(), self.kind());
        match (&mut self.data, other.data) {
            (Data::Lww(ours), Data::Lww(theirs)) => {
                // An expired value keeps its stamp, so a tombstone wins a tie.
                let mut register = LWWReg {
                    marker: (self.stamp, ours.is_none()),
                    val: ours.take(),
                };
                let marker = (other.stamp, theirs.is_none());
                register.update(theirs, marker);
                *ours = register.val;
            }
            (Data::Orswot(ours), Data::Orswot(theirs)) => ours.merge(theirs),
            (Data::PnCounter(ours), Data::PnCounter(theirs)) => ours.merge(theirs),
            _ => return Err(mismatch),
        }
        if other.stamp > self.stamp {
            (self.stamp, self.expires_at_ms) = (other.stamp, other.expires_at_ms);
        }
        Ok(())
    }

    /// Frees the value of an expired register. That is safe because a renewal replaces the whole value.
    pub fn expire(&mut self, now_ms: i64) {
        if self.kind() == Type::Lww && self.is_expired(now_ms) {
            self.clear();
        }
    }

    fn clear(&mut self) {
        match &mut self.data {
            Data::Lww(value) => *value = None,
            Data::Orswot(set) => set.clear(),
            Data::PnCounter(counter) => counter.clear(),
        }
    }
}
