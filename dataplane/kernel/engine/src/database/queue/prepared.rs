//! The two commits of a [`Prepared`] transaction. No job gets the write lock between them.

use super::Queue;
use super::completion::{not_applied, not_proposed, outcome_to_result};
use super::entry::Load;
use super::propose::{LIGHT, ProposalDraft};
use crate::database::head::{Head, Mark};
use crate::database::{Error, Position};
use orion_api::{Code, Version};
use orion_core::entry::{Prepared, PreparedPages, Record, TIE_FORMAT, Tie, TransactionPart};
use orion_core::page::{PageNo, PageSize};
use orion_group::group::Outcome;
use orion_sqlite::vfs::Batch;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::oneshot;
use uuid::Uuid;

/// LIMIT: the pages of a prepared transaction, which are one record in one log entry.
const BYTES_MAX: usize = 4 << 20;

/// The outcome of the commit that resolves a transaction.
type Resolution = oneshot::Receiver<Result<Position, Error>>;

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
    /// or `None` if the head is not exactly at the prepared version. `parts` are those of the whole transaction.
    pub(in crate::database) fn resolve(
        self: &Arc<Self>,
        prepared: Prepared,
        pages: Option<PreparedPages>,
        parts: &[TransactionPart],
    ) -> Option<Resolution> {
        let ties = pages.as_ref().map(|_| self.ties(parts)).unwrap_or_default();
        let outcome = {
            let state = &mut *self.state.lock();
            let page_size = self.page_size_at(&mut state.head, prepared);
            let outcome = page_size.map(|size| add_resolution(&mut state.head, size, pages, ties));
            if outcome.is_some() {
                state.first_pending.get_or_insert_with(Instant::now);
            }
            outcome
        };
        self.wake();
        outcome
    }

    /// The records that tie this database's part of a transaction to the other `parts`.
    fn ties(&self, parts: &[TransactionPart]) -> Vec<Record> {
        if self.group.catalog.format_level() < TIE_FORMAT {
            return Vec::new();
        }
        Tie::records(
            self.database.id,
            parts,
            self.group.pages.bases.clock().latest_ms(),
        )
    }

    /// The page size, if the head is exactly at the prepared version.
    fn page_size_at(&self, head: &mut Head, prepared: Prepared) -> Option<PageSize> {
        self.rebase(head);
        let is_there = head.is_clean() && head.failed.is_none() && head.base.version.0 == prepared.version;
        head.extent().page_size.filter(|_| is_there)
    }

    /// Proposes a joint commit for `parts`, which are distinct databases of one group in the order of their
    /// ids. Returns the outcome of each, or `None` if nothing was proposed.
    pub(in crate::database) fn commit_jointly(
        parts: Vec<(&Arc<Queue>, Prepared, PreparedPages)>,
    ) -> Option<Vec<Resolution>> {
        let first = parts.first()?.0;
        let group = &first.group;
        let term = first.group.serving_term()?;
        let images = parts.iter().flat_map(|(.., pages)| pages.images.values());
        if images.map(|image| image.len() as u64).sum::<u64>() > LIGHT.min(first.options.entry_bytes / 2) {
            return None;
        }
        let queues = Vec::from_iter(parts.iter().map(|(queue, ..)| Arc::clone(queue)));
        let whole = Vec::from_iter(parts.iter().map(|(queue, prepared, _)| TransactionPart {
            database: queue.database.id,
            epoch: queue.database.epoch,
            version: Version(prepared.version).next(),
        }));
        let mut states = Vec::from_iter(queues.iter().map(|queue| queue.state.lock()));
        let mut sizes = Vec::new();
        for ((queue, prepared, _), state) in parts.iter().zip(&mut states) {
            let is_prepared = queue.database.is_active() && queue.database.prepared() == Some(*prepared);
            sizes.push(
                queue
                    .page_size_at(&mut state.head, *prepared)
                    .filter(|_| is_prepared)?,
            );
        }
        // No job starts before the resolution is applied, so these proposals need no driver.
        let mut outcomes = Vec::new();
        let mut drafts = Vec::new();
        for (((queue, _, pages), state), size) in parts.into_iter().zip(&mut states).zip(sizes) {
            outcomes.push(add_resolution(
                &mut state.head,
                size,
                Some(pages),
                queue.ties(&whole),
            ));
            let mut layer = state.head.pending.take().expect("a commit was just added");
            layer.fill_gap(state.head.extent());
            let (proposed, below) = state.head.propose_pending(layer);
            drafts.push(ProposalDraft { proposed, below });
        }
        drop(states);

        let mut commits = Vec::new();
        let mut flights = Vec::new();
        for (queue, draft) in queues.into_iter().zip(drafts) {
            let Load { commit, images, .. } = queue.load(&draft);
            let images = Arc::new(images);
            commits.push((commit, Arc::downgrade(&images)));
            flights.push((queue, draft.proposed.version, images));
        }
        let of_raft = flights.clone();
        let on_outcome = move |outcome: Outcome| {
            let each = outcome.of_each(of_raft.len());
            for ((queue, version, _), outcome) in of_raft.into_iter().zip(each) {
                queue.completed(version, outcome_to_result(&queue.group, outcome));
            }
        };
        if let Err(why) = group.propose_joint(term, commits, on_outcome) {
            for (queue, version, _) in flights {
                queue.completed(version, Err(not_proposed(group, why)));
            }
        }
        Some(outcomes)
    }
}

fn add_resolution(
    head: &mut Head,
    page_size: PageSize,
    pages: Option<PreparedPages>,
    ties: Vec<Record>,
) -> Resolution {
    let (sender, outcome) = oneshot::channel();
    let (page_count, images) = pages.map_or((head.extent().page_count, Default::default()), |pages| {
        (pages.page_count, pages.images)
    });
    let images = images
        .into_iter()
        .filter_map(|(no, image)| Some((PageNo::new(no)?, image)));
    head.add_commit(Batch::new(page_count, page_size, images.collect()));
    Prepared::resolution()
        .into_iter()
        .chain(ties)
        .for_each(|record| head.remember(record));
    head.pending_answers
        .push(Box::new(move |at| drop(sender.send(at))));
    outcome
}
