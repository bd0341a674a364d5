//! The client's side of a write: it waits for capacity, joins the commit queue, and gets the right error if a
//! deadline passes.

use super::{Database, stopped};
use crate::database::deadline::{OfCommit, PARTS};
use crate::database::hints::Unit;
use crate::database::queue::{AwaitsCommit, disk_full};
use crate::database::request::{Erased, GivenUp, Phase, Reply, Request, Ticket, Wait};
use crate::database::{Error, Finished, RequestOptions, Work, WorkResult};
use orion_api::Code;
use orion_core::background_io::Urgent;
use orion_group::group;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

impl Database {
    /// Waits while this database's overlay or the sum of all overlays is at its limit. Fails immediately if
    /// the disk is full, because the write would only time out behind entries that wait for free space.
    /// Also fetches the database's encryption key.
    pub(in crate::database) async fn wait_for_capacity(&self) -> Result<(), Error> {
        if self.group.refuses_for_full_disk() {
            return Err(disk_full());
        }
        self.queue.prepare_key().await?;
        if self.group.awaits_adoption(&self.entry) {
            let archived = self
                .group
                .wait_for_archived_index(self.group.state_index(&self.entry));
            (tokio::time::timeout(self.options.overlay_wait, archived).await).map_err(|_| Error::moving())?;
        }
        let is_corrupt = || self.entry.is_corrupt.load(Ordering::Relaxed);
        let is_full = || self.queue.is_overlay_full();
        if !is_full() {
            return Ok(());
        }
        // INVARIANT: at the node's limit, the largest overlays are materialized first, not those of the
        // waiting writers. Thousands of tiny overlays would block all writes for minutes. Tested by
        // `at_the_node_limit_the_largest_overlays_are_materialized_first`.
        match self.queue.is_own_overlay_full() {
            true => self.group.catalog.ask_for_materialization(self.entry.id),
            false => self.group.catalog.request_materialization(),
        }
        let _urgent = (!is_corrupt()).then(Urgent::new);
        let wait = self.queue.groups.wait_applied(|| !is_full());
        tokio::time::timeout(self.options.overlay_wait, wait)
            .await
            .map_err(|_| match is_corrupt() {
                true => corrupt(),
                false => overloaded(),
            })
    }

    /// Runs a unit on the shared writer.
    ///
    /// INVARIANT: no unit starts while the overlay is full, even if there was capacity when it was queued.
    /// Tested by `requests_that_arrive_together_do_not_pass_the_limit_of_the_overlay`.
    pub(super) async fn write<W: Work>(
        &self,
        mut work: W,
        unit: Unit,
        options: &RequestOptions,
    ) -> WorkResult<W> {
        self.check_leads()?;
        self.wait_to_write(options).await?;
        let mut first_return = None;
        let refusal = loop {
            self.check_leads()?;
            if let Err(blocked) = self.check_writes(options) {
                break blocked;
            }
            if let Err(overlay_full) = self.wait_for_capacity().await {
                break overlay_full;
            }
            work = match self.queue_up(work, unit, options).await? {
                Reply::Finished(finished) => return Ok(finished),
                Reply::OverlayFull(work) => work,
            };
            if first_return.get_or_insert_with(Instant::now).elapsed() > self.options.commit_deadline {
                break overloaded();
            }
        };
        // A new leader may have capacity, and idempotency records that this node lacks.
        self.check_leads()?;
        let replayed = match &options.idempotency {
            Some(key) => Box::pin(self.queue.replay(key)).await?,
            None => None,
        };
        Ok(Finished {
            work,
            seen: self.position(),
            staleness: Duration::ZERO,
            idempotency: Some(replayed.ok_or(refusal)?),
        })
    }

    async fn queue_up<W: Work>(
        &self,
        work: W,
        unit: Unit,
        options: &RequestOptions,
    ) -> Result<Reply<W>, Error> {
        let (reply, mut receiver) = oneshot::channel();
        let (ticket, time) = (Ticket::default(), work.time());
        let request: Box<dyn Erased> = Box::new(Request {
            work,
            ticket: ticket.clone(),
            reply,
        });
        let place = match &options.idempotency {
            None if self.hints.is_inline(unit) => {
                let place = self.queue.push_inline(request)?;
                if ticket.was_long() {
                    self.hints.note_long(unit);
                }
                place
            }
            None => self.queue.push(request, None)?,
            Some(key) => {
                // This future is large. Unboxed, it would enlarge the future of every request.
                let key = Box::pin(self.queue.look_up(key)).await?;
                self.queue.push(request, Some(key))?
            }
        };
        let wait = Wait {
            ticket,
            queue: &self.queue,
            place,
        };
        let deadline = self.options.commit_deadline;
        let runs_until = Instant::now() + deadline + time.unwrap_or_else(|| self.queue.statement_time());
        // Wait in slices of the deadline, as `deadline::within` does.
        let (mut waited, mut commit) = (0, OfCommit::new(self.queue.parts_arrived()));
        let mut awaits: Option<AwaitsCommit<'_>> = None;
        loop {
            if let Ok(result) = tokio::time::timeout(deadline / PARTS, &mut receiver).await {
                awaits.into_iter().for_each(AwaitsCommit::end);
                return result.unwrap_or_else(|_| Err(stopped()));
            }
            waited += 1;
            match wait.ticket.phase() {
                Phase::Queued if waited < PARTS => {}
                // A running statement is ended by its own time limit.
                Phase::Running if waited < PARTS || Instant::now() < runs_until => {}
                Phase::Queued | Phase::Running => match wait.give_up() {
                    GivenUp::NotBegun => return Err(self.queue.busy()),
                    GivenUp::Undone => return Err(ran_too_long()),
                    GivenUp::TooLate => {}
                },
                // Time spent queued and running does not count toward the commit's deadline.
                Phase::Over if commit.has_passed(self.queue.parts_arrived()) => return Err(deadline_passed()),
                Phase::Over => _ = awaits.get_or_insert_with(|| self.queue.awaits_commit()),
            }
        }
    }
}

fn corrupt() -> Error {
    Error::new(Code::Unavailable, group::Database::CORRUPT)
}

fn overloaded() -> Error {
    let message = "the object store cannot keep up with the writes; try again later";
    Error::new(Code::Overloaded, message)
}

fn ran_too_long() -> Error {
    let message = "the request exceeded its time limit (limits.statement_time_ms); nothing was applied";
    Error::new(Code::TransactionTimeout, message)
}

pub(in crate::database) fn deadline_passed() -> Error {
    let message = "the commit was not confirmed in time (transactions.commit_deadline_ms); it may or may not be applied";
    Error::new(Code::CommitUnknown, message)
}
