//! `MULTI`, `EXEC` and `WATCH`.
//!
//! The leader keeps no state for `WATCH`. The connection remembers a fingerprint of each watched key, and
//! `EXEC` compares them in its own transaction.
//!
//! INVARIANT: if `EXEC` runs, every read since `WATCH` saw the watched keys as `EXEC` sees them. A key can be
//! missing at both times and exist in between, so every batch compares the fingerprints. Tested by
//! `exec_fails_if_a_watched_key_has_changed`.

use super::{Close, Connection};
use crate::batch::Batch;
use crate::commands::{Action, Command};
use crate::error::Error;
use crate::resp::{Reply, put_header};
use bytes::Bytes;
use orion_core::memory_pool::Reservation;

/// LIMIT: the keys that one connection watches. Each of its batches reads them all.
const WATCHED_MAX: usize = 10_000;

/// The commands after `MULTI`.
pub(super) struct Queue {
    commands: Vec<Command>,
    memory: usize,
    reservation: Reservation,
    has_failed: bool,
}

impl Queue {
    pub(super) fn push(&mut self, command: Command, bytes_max: usize) -> Result<Reply, Error> {
        let memory = command.request.memory();
        self.memory += memory;
        let error = if self.memory > bytes_max {
            Error::new(format!(
                "the transaction is larger than the limit of {bytes_max} bytes"
            ))
        } else if self.reservation.try_take(memory as u64) {
            self.commands.push(command);
            return Ok(Reply::Status("QUEUED"));
        } else {
            Error::no_memory()
        };
        self.fail();
        Err(error)
    }

    /// Makes `EXEC` discard the transaction.
    pub(super) fn fail(&mut self) {
        (self.commands, self.reservation, self.has_failed) = (Vec::new(), self.reservation.another(), true);
    }
}

pub(super) struct Watch {
    pub(super) keys: Vec<Bytes>,
    fingerprints: Bytes,
    has_changed: bool,
    reservation: Reservation,
}

impl Watch {
    /// `fingerprints` also covers the keys that were added since the last batch.
    pub(super) fn observe(&mut self, fingerprints: &[u8]) {
        self.has_changed |= !fingerprints.starts_with(&self.fingerprints);
        self.fingerprints = Bytes::copy_from_slice(fingerprints);
    }

    fn add(&mut self, command: &Command) -> Result<(), Error> {
        if self.keys.len() + command.args().len() > WATCHED_MAX {
            return Err(Error::new(format!(
                "a connection can watch at most {WATCHED_MAX} keys"
            )));
        }
        if !self.reservation.try_take(command.request.memory() as u64) {
            return Err(Error::no_memory());
        }
        self.keys.extend_from_slice(command.args());
        Ok(())
    }
}

impl Connection {
    pub(super) fn multi(&mut self) -> Result<Reply, Error> {
        if self.queue.is_some() {
            return Err(Error::new("MULTI calls can not be nested"));
        }
        let reservation = self.socket.new_reservation();
        self.queue = Some(Queue {
            commands: Vec::new(),
            memory: 0,
            reservation,
            has_failed: false,
        });
        Ok(Reply::OK)
    }

    pub(super) fn discard(&mut self) -> Result<Reply, Error> {
        self.queue
            .take()
            .ok_or_else(|| Error::new("DISCARD without MULTI"))?;
        self.unwatch(&[])
    }

    pub(super) fn unwatch(&mut self, _: &[Bytes]) -> Result<Reply, Error> {
        self.watch = None;
        Ok(Reply::OK)
    }

    pub(super) async fn watch(&mut self, command: &Command) -> Result<Reply, Error> {
        if self.queue.is_some() {
            return Err(Error::new("WATCH inside MULTI is not allowed"));
        }
        let reservation = self.socket.new_reservation();
        let new = Watch {
            keys: Vec::new(),
            fingerprints: Bytes::new(),
            has_changed: false,
            reservation,
        };
        let result = match self.watch.get_or_insert(new).add(command) {
            Ok(()) => self.call(Batch::new([], self.version)).await,
            Err(error) => Err(error),
        };
        // A client that ignores the error must not commit without the protection that it asked for.
        if let (Err(_), Some(watch)) = (&result, &mut self.watch) {
            (watch.keys, watch.has_changed) = (Vec::new(), true);
        }
        result.map(|_| Reply::OK)
    }

    pub(super) async fn exec(&mut self) -> Result<(), Close> {
        let Some(queue) = self.queue.take() else {
            return self.reply(Err(Error::new("EXEC without MULTI"))).await;
        };
        let called = if queue.has_failed {
            Err(Error::Redis(
                "EXECABORT",
                "Transaction discarded because of previous errors.".into(),
            ))
        } else if self.watch.as_ref().is_some_and(|watch| watch.has_changed) {
            Ok(None)
        } else {
            let data = queue
                .commands
                .iter()
                .filter(|it| !matches!(it.spec.action, Action::Control(_)));
            let mut batch = Batch::new(Vec::from_iter(data.cloned()), self.version);
            batch.expected = self.watch.as_ref().map(|watch| watch.fingerprints.clone());
            self.call(batch).await.map(Some)
        };
        let has_changed = self.watch.take().is_some_and(|watch| watch.has_changed);
        let (mut replies, _reservation) = match called {
            Ok(Some(called)) if !has_changed => called,
            other => return self.reply(other.map(|_| Reply::NullArray)).await,
        };
        // The other commands run after the commit, so a subscriber can read what its message announces.
        put_header(&mut self.output, b'*', queue.commands.len());
        for command in &queue.commands {
            match command.spec.action {
                Action::Control(control) => {
                    let reply = self.answer(control, command).await.unwrap_or_else(Reply::from);
                    self.reply(Ok(reply)).await?;
                }
                _ => self.write(&replies.next().ok_or(Close(None))?).await?,
            }
        }
        Ok(())
    }
}
