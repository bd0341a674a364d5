//! The two commits of a [`Prepared`] transaction. No job gets the write lock between them.

use super::Queue;
use super::completion::not_applied;
use crate::database::head::{Head, Mark};
use crate::database::{Error, Position};
use orion_api::Code;
use orion_core::entry::{Prepared, PreparedPages};
use orion_core::page::PageNo;
use orion_sqlite::vfs::Batch;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::oneshot;
use uuid::Uuid;

/// LIMIT: the pages of a prepared transaction, which are one record in one log entry.
const BYTES_MAX: usize = 4 << 20;

/// No transaction is prepared while this exists.
struct Dropping<'a>(&'a Queue);

impl Drop for Dropping<'_> {
    fn drop(&mut self) {
        self.0.state.lock().drops -= 1;
    }
}

impl Queue {
    /// Refuses to prepare transactions until the result is dropped.
    pub(in crate::database) fn refuse_prepares(&self) -> impl Sized + use<'_> {
        self.state.lock().drops += 1;
        Dropping(self)
    }

    pub(in crate::database) fn is_undecided(&self) -> bool {
        self.awaits_decision(&self.state.lock().head)
    }

    /// Whether a transaction is prepared, or one of its two commits is on its way.
    pub(super) fn awaits_decision(&self, head: &Head) -> bool {
        self.database.prepared().is_some() || head.record(Prepared::KEY).is_some()
    }

    /// Replaces the running request's commit with one that only records its pages. The request began at `mark`, in
    /// this `generation` of the head. After an error, its commit is undone.
    pub(super) fn prepare(&self, transaction: Uuid, mark: Mark, generation: u64) -> Result<(), Error> {
        let (images, page_count) = {
            let head = &self.state.lock().head;
            (head.changed_since(&mark), head.extent().page_count)
        };
        self.undo(mark);
        let images = images.filter(|it| it.values().map(|image| image.len()).sum::<usize>() <= BYTES_MAX);
        let images = images.ok_or_else(|| {
            let message = "a transaction across databases can change at most 4 MiB of pages in each";
            Error::new(Code::RequestTooLarge, message)
        })?;
        let mut record = PreparedPages { page_count, images }.record();
        if let Some(key) = self.group.sealing_key(self.database.id) {
            key.seal_record(&mut record);
        }
        let state = &mut *self.state.lock();
        if state.drops > 0 {
            return Err(Error::new(Code::TransactionBusy, "the database is being dropped"));
        }
        let head = &mut state.head;
        self.rebase(head);
        // The pages would not fit what another leader has written since.
        if head.generation != generation || head.failed.is_some() {
            return Err(not_applied(&self.group));
        }
        let extent = head.extent();
        let page_size = extent.page_size.ok_or_else(|| {
            Error::new(
                Code::InvalidRequest,
                "the database is empty; create its tables first",
            )
        })?;
        head.add_commit(Batch::new(extent.page_count, page_size, Vec::new()));
        head.remember(Prepared::record(transaction));
        head.remember(record);
        state.first_pending.get_or_insert_with(Instant::now);
        Ok(())
    }

    /// Adds the commit that resolves a transaction, with its pages if it commits. Returns the outcome of that commit,
    /// or `None` if the head is not exactly at the prepared version.
    pub(in crate::database) fn resolve(
        self: &Arc<Self>,
        prepared: Prepared,
        pages: Option<PreparedPages>,
    ) -> Option<oneshot::Receiver<Result<Position, Error>>> {
        let (sender, outcome) = oneshot::channel();
        let added = {
            let state = &mut *self.state.lock();
            let head = &mut state.head;
            self.rebase(head);
            let is_there =
                head.is_clean() && head.failed.is_none() && head.base.version.0 == prepared.version;
            let extent = head.extent();
            extent.page_size.filter(|_| is_there).map(|page_size| {
                let (page_count, images) = pages.map_or((extent.page_count, Default::default()), |it| {
                    (it.page_count, it.images)
                });
                let images = images
                    .into_iter()
                    .filter_map(|(no, image)| Some((PageNo::new(no)?, image)));
                head.add_commit(Batch::new(page_count, page_size, images.collect()));
                Prepared::resolution()
                    .into_iter()
                    .for_each(|record| head.remember(record));
                head.pending_answers
                    .push(Box::new(move |at| drop(sender.send(at))));
                state.first_pending.get_or_insert_with(Instant::now);
            })
        };
        self.wake();
        added.map(|()| outcome)
    }
}
