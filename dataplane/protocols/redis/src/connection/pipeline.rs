//! Runs consecutive data commands as one batch.

use super::{Close, Connection};
use crate::batch::{Batch, Replies};
use crate::commands::Command;
use crate::error::Error;
use crate::routes;
use orion_api::{Code, Kind};
use orion_core::memory_pool::Reservation;
use orion_engine::database::Access;
use orion_session::{Procedure, Session};

/// LIMIT: the memory of the commands that share a commit, which makes about a thousand small ones. Other
/// writers wait while they run.
const MEMORY_MAX: usize = 192 << 10;

/// The data commands that have arrived and have not run yet.
#[derive(Default)]
pub(super) struct Pending {
    commands: Vec<Command>,
    memory: usize,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.commands.is_empty()
    }
}

impl Connection {
    pub(super) async fn add_to_pending(&mut self, command: Command) -> Result<(), Close> {
        let memory = command.request.memory();
        if self.pending.memory + memory > MEMORY_MAX {
            Box::pin(self.run_pending()).await?;
        }
        self.pending.commands.push(command);
        self.pending.memory += memory;
        Ok(())
    }

    /// INVARIANT: a command that makes its batch fail does not fail the others. The batch was rolled back, so
    /// its halves run separately. Tested by `a_failing_command_spares_its_neighbors`.
    pub(super) async fn run_pending(&mut self) -> Result<(), Close> {
        if self.pending.is_empty() {
            return Ok(());
        }
        let Pending { commands, memory } = std::mem::take(&mut self.pending);
        let mut reservation = self.socket.new_reservation();
        reservation.cover(memory as u64);
        if let [only] = &commands[..]
            && let Some(answer) = self.combine(only).await
        {
            return match answer {
                Ok((reply, _reservation)) => self.write(&reply).await,
                Err(error) => self.reply(Err(error)).await,
            };
        }
        let mut batches = vec![Batch::new(commands, self.version)];
        while let Some(batch) = batches.pop() {
            match self.call(batch.clone()).await {
                Ok((replies, _reservation)) => {
                    for reply in replies {
                        self.write(&reply).await?;
                    }
                }
                Err(error) if batch.commands.len() > 1 && may_be_of_one_command(&error) => {
                    let (first, second) = batch.commands.split_at(batch.commands.len() / 2);
                    batches.extend([second, first].map(|half| Batch::new(half, self.version)));
                }
                Err(error) => {
                    for _ in 0..batch.commands.len() {
                        self.reply(Err(error.clone())).await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Runs a batch here or on the leader, and checks the watched keys in the same transaction.
    pub(super) async fn call(&mut self, batch: Batch) -> Result<(Replies, Reservation), Error> {
        let session = self.session().await?.clone();
        self.call_on(&session, batch).await
    }

    pub(super) async fn call_on(
        &mut self,
        session: &Session,
        mut batch: Batch,
    ) -> Result<(Replies, Reservation), Error> {
        batch.watched = self
            .watch
            .as_ref()
            .map_or_else(Vec::new, |watch| watch.keys.clone());
        let (local, bytes) = (batch.clone().at(&self.server.hub), batch.bytes() as u64);
        let called = session
            .call(local, &*self.server, routes::BATCH, bytes, || batch.encode())
            .await;
        if self.database_name.is_none() {
            let authorized = Box::pin(session.authorize()).await;
            self.database_name = authorized.ok().map(|it| it.database().name().to_owned());
        }
        if let Some(database) = &self.database_name {
            self.server.sweeper.note_use(database);
        }
        let (output, reservation) = called.map_err(|error| match (error.known_code(), batch.access()) {
            (Some(Code::CommitUnknown), Access::Read) => Error::orion(
                Code::Unavailable,
                "another node did not respond; nothing was changed; try again",
            ),
            _ => error.into(),
        })?;
        let (fingerprints, mut replies) = batch.split(output);
        if let Some(watch) = &mut self.watch {
            watch.observe(&fingerprints);
        }
        for message in batch.take_messages(&mut replies) {
            // The script is committed, so a failure loses only its message.
            let _ = Box::pin(self.publish(message)).await;
        }
        Ok((replies, reservation))
    }
}

/// Whether the error means that nothing was applied, and that other commands could succeed.
pub(super) fn may_be_of_one_command(error: &Error) -> bool {
    use Kind::{Conflict, Forbidden, Invalid, Quota, Timeout, TooLarge};
    error.code() != Some(Code::Moved)
        && matches!(
            error.kind(),
            Some(Conflict | Forbidden | Invalid | Quota | Timeout | TooLarge)
        )
}
