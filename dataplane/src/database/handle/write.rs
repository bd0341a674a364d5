//! Writes as their clients see them: the wait for room, the place in the commit queue, and what is said when time runs out.

use super::{Database, stopped};
use crate::database::deadline;
use crate::database::hints::Unit;
use crate::database::queue::disk_full;
use crate::database::request::{Erased, GivenUp, Phase, Request, Ticket, Wait};
use crate::database::{Error, RequestOptions, Work, WorkResult};
use crate::pause::Urgent;
use orion_api::Code;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

impl Database {
    /// Waits while the overlay, or those of all databases together, are at their limit. What would only be
    /// refused by the log is refused at once: behind entries that wait for room on the disk it would wait for
    /// its time-out.
    pub(in crate::database) async fn wait_for_room(&self) -> Result<(), Error> {
        if !self.group.has_disk_room() {
            return Err(disk_full());
        }
        let is_stuck = || self.entry.is_stuck.load(Ordering::Relaxed);
        let most = self.options.overlay_node_bytes;
        let is_full = || {
            is_stuck()
                || self.entry.published.load().overlay_bytes >= self.options.overlay_bytes
                || self.groups.overlay_bytes_before(most) >= most
        };
        if !is_full() {
            return Ok(());
        }
        self.group.catalog.ask_for_materialization(self.entry.id);
        let _urgent = (!is_stuck()).then(Urgent::new);
        let wait = self.groups.wait_applied(|| !is_full());
        tokio::time::timeout(self.options.overlay_wait, wait)
            .await
            .map_err(|_| {
                let (code, message) = match is_stuck() {
                    true => (
                        Code::Unavailable,
                        "what the object store has of this database is damaged or gone, so that nothing can be added to it; the node's log says what",
                    ),
                    false => (
                        Code::Overloaded,
                        "the object store does not keep up with the writes; try again later",
                    ),
                };
                Error::new(code, message)
            })
    }

    pub(super) async fn write<W: Work>(
        &self,
        work: W,
        unit: Unit,
        options: &RequestOptions,
    ) -> WorkResult<W> {
        let (reply, mut receiver) = oneshot::channel();
        let ticket = Ticket::default();
        let request: Box<dyn Erased> = Box::new(Request {
            work,
            ticket: ticket.clone(),
            reply,
        });
        let place = match &options.idempotency {
            None if self.hints.is_brief(unit) => {
                let place = self.queue.push_briefly(request)?;
                if ticket.was_long() {
                    self.hints.note_long(unit);
                }
                place
            }
            key => self.queue.push(request, key.clone())?,
        };
        let wait = Wait {
            ticket,
            queue: &self.queue,
            place,
        };
        let deadline = self.options.commit_deadline;
        let runs_until = Instant::now() + deadline + self.statement_time();
        let (mut ran_already, mut arrived) = (false, self.queue.parts_arrived());
        loop {
            if let Some(result) = deadline::within(deadline, &mut receiver).await {
                return result.unwrap_or_else(|_| Err(stopped()));
            }
            match wait.ticket.phase() {
                // A statement has its own time, which ends it in time.
                Phase::Running if Instant::now() < runs_until => {}
                Phase::Queued | Phase::Running => match wait.give_up() {
                    GivenUp::NotBegun => return Err(busy()),
                    GivenUp::Undone => return Err(ran_too_long()),
                    GivenUp::TooLate => {}
                },
                // The wait for its turn and its run are not held against its commit, nor the parts that it is behind.
                Phase::Over => {
                    let before = std::mem::replace(&mut arrived, self.queue.parts_arrived());
                    if ran_already && arrived == before {
                        return Err(deadline_passed());
                    }
                    ran_already = true;
                }
            }
        }
    }

    fn statement_time(&self) -> Duration {
        self.options.sql_limits(&self.entry.limits.load()).statement_time
    }
}

fn busy() -> Error {
    let message = "other writers of this database took too long; nothing was done, try again";
    Error::new(Code::TransactionBusy, message)
}

fn ran_too_long() -> Error {
    let message = "the request ran for longer than it may; nothing of it was done";
    Error::new(Code::TransactionTimeout, message)
}

pub(in crate::database) fn deadline_passed() -> Error {
    let message = "the commit was not confirmed in time; it may or may not be applied";
    Error::new(Code::CommitUnknown, message)
}
