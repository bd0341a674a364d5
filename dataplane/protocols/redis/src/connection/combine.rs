//! Runs the commands that several connections have sent at the same moment as one batch.
//!
//! A transaction costs several times as much as a command in it. So a connection with a single short command
//! first lets the other ready connections of its event loop add theirs, and then runs them all. There is no
//! timer. To clients this looks like Redis, which also runs one command after the other.
//!
//! INVARIANT: only commands with the same database, token and kind of access share a batch, and each counts
//! as a request. Tested by `commands_of_many_connections_share_transactions_but_no_rights_or_errors`.

use super::Connection;
use super::pipeline::may_be_of_one_command;
use crate::batch::{Batch, SHORT_COMMANDS_MAX};
use crate::commands::Command;
use crate::error::Error;
use crate::resp::Version;
use bytes::Bytes;
use orion_api::{Code, DatabaseId};
use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use std::sync::Arc;
use std::thread::ThreadId;
use tokio::sync::oneshot;

/// A larger command runs by itself.
const BYTES_MAX: usize = 4 << 10;

/// The reply to a command with the memory for it, or `None` if the command has not run.
pub(super) type Answer = Option<Result<(Bytes, Arc<Reservation>), Error>>;

/// The batches that are still open for further commands. Each has a connection that waits to run it.
#[derive(Default)]
pub(crate) struct Gatherings(Mutex<Vec<Gathering>>);

struct Gathering {
    /// The id of the connection that runs it.
    runner: i64,
    key: Key,
    others: Vec<(Command, oneshot::Sender<Answer>)>,
}

#[derive(PartialEq)]
struct Key {
    thread: ThreadId,
    database: DatabaseId,
    version: Version,
    writes: bool,
    token: Option<String>,
}

/// Closes a gathering, also if its runner is dropped.
struct Open<'a>(&'a Gatherings, i64);

impl Gatherings {
    /// Adds a command to an open batch, or else opens one for `runner`.
    fn join(&self, key: Key, command: &Command, runner: i64) -> Option<oneshot::Receiver<Answer>> {
        let open = &mut *self.0.lock();
        let has_room = |it: &&mut Gathering| it.key == key && it.others.len() + 1 < SHORT_COMMANDS_MAX;
        let Some(gathering) = open.iter_mut().rev().find(has_room) else {
            let others = Vec::new();
            open.push(Gathering { runner, key, others });
            return None;
        };
        let (sender, receiver) = oneshot::channel();
        gathering.others.push((command.clone(), sender));
        Some(receiver)
    }
}

impl Open<'_> {
    fn close(&self) -> Vec<(Command, oneshot::Sender<Answer>)> {
        let open = &mut *self.0.0.lock();
        let at = open.iter().position(|it| it.runner == self.1);
        at.map_or_else(Vec::new, |at| open.swap_remove(at).others)
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        for (_, sender) in self.close() {
            drop(sender.send(None));
        }
    }
}

impl Connection {
    /// Runs a command together with those of other connections, if it can.
    pub(super) async fn combine(&mut self, command: &Command) -> Answer {
        // Other reads may be slow, and do not have to wait for each other.
        let is_short = (command.spec.writes() && !command.spec.uses_lua()) || command.spec.name == "get";
        if !is_short || command.request.length > BYTES_MAX || self.watch.is_some() {
            return None;
        }
        let session = self.session.as_ref()?;
        let database = session.combinable().await?;
        let key = Key {
            thread: std::thread::current().id(),
            database,
            version: self.version,
            writes: command.spec.writes(),
            token: session.caller().token.clone(),
        };
        if let Some(answer) = self.server.gatherings.join(key, command, self.id) {
            let lost = "the node stopped the command; it may or may not have been applied";
            let answer = answer.await;
            orion_session::fair_queue::resume().await;
            return answer.unwrap_or_else(|_| Some(Err(Error::orion(Code::CommitUnknown, lost))));
        }
        let others = {
            let open = Open(&self.server.gatherings, self.id);
            // Resumes after the runtime has run the tasks that were ready.
            tokio::task::yield_now().await;
            open.close()
        };
        let (mut commands, senders): (Vec<_>, Vec<_>) = others.into_iter().unzip();
        commands.push(command.clone());
        let session = session.combining(commands.len() as u32);
        let mut called = match self.call_on(&session, Batch::new(commands, self.version)).await {
            Ok((replies, reservation)) => Ok((replies, Arc::new(reservation))),
            Err(error) => Err(error),
        };
        let is_alone = senders.is_empty();
        let mut next = || match &mut called {
            Ok((replies, reservation)) => {
                Some(Ok((replies.next().unwrap_or_default(), Arc::clone(reservation))))
            }
            // Nothing was applied, and the error may not concern this command or this session.
            Err(error)
                if !is_alone && (may_be_of_one_command(error) || error.code() == Some(Code::Moved)) =>
            {
                None
            }
            Err(error) => Some(Err(error.clone())),
        };
        for sender in senders {
            drop(sender.send(next()));
        }
        next()
    }
}
