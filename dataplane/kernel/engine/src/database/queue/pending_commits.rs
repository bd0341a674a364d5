//! Operations of the write lock's holder on the [`Head`]: read it, add a commit, and undo commits. The VFS
//! calls them through `backend`.
//!
//! INVARIANT: a commit is never proposed on top of another leader's write that its transaction did not see.
//! Tested by `a_transaction_that_another_leader_has_overtaken_cannot_commit`.

use super::completion::not_applied;
use super::{Commits, Queue};
use crate::database::backend::Began;
use crate::database::head::{Head, HeadView, Mark};
use crate::database::unpublished::Charge;
use orion_sqlite::vfs::{Batch, Refusal};
use orion_storage::overlay::ReadMode;
use std::sync::Arc;
use std::time::Instant;

/// LIMIT: the memory for the transactions of one request that are not large.
const SMALL_COMMITS_BYTES_MAX: u64 = 256 << 20;

impl Queue {
    /// Returns a view of the head for a transaction that starts under the write lock. Returns `None` if the
    /// database was dropped and its pages are gone.
    pub(in crate::database) fn head_view(&self, read_mode: ReadMode) -> Option<(HeadView, Began)> {
        let state = &mut *self.state.lock();
        let head = &mut state.head;
        self.rebase(head);
        self.database
            .has_been(&head.base)
            .then(|| self.view_of(head, read_mode))
    }

    fn view_of(&self, head: &Head, read_mode: ReadMode) -> (HeadView, Began) {
        let began = Began::Head {
            generation: head.generation,
            commit_count: head.commit_count,
        };
        (head.view(&self.group.pages, read_mode), began)
    }

    /// Moves the head to the published snapshot. The empty snapshot of a dropped database is skipped, so that
    /// a running request learns of the drop when it commits instead of finding its tables missing.
    pub(super) fn rebase(&self, head: &mut Head) {
        let published = self.database.published.load_full();
        if published.version < head.base.version {
            return;
        }
        let is_overtaken = head.rebase(published);
        if is_overtaken && head.pending.is_some() {
            head.pending_answers.send(&Err(not_applied(&self.group)));
            head.failed.get_or_insert_with(|| not_applied(&self.group));
        }
    }

    /// Releases completed proposals and the superseded snapshot. Otherwise an idle database would keep its
    /// last transaction and an already materialized overlay in memory that no limit counts. Tested by
    /// `an_idle_database_releases_its_overlay`.
    pub(in crate::database) fn catch_up(&self) {
        let mut state = self.state.lock();
        let before = (Arc::clone(&state.head.base), state.head.shared_in_flight());
        match !self.database.is_dropped() || !state.is_idle() {
            true => self.rebase(&mut state.head),
            false => state.head.discard(self.database.published.load_full()),
        }
        // Free the old layers outside the lock, because they may hold hundreds of megabytes.
        drop(state);
        drop(before);
    }

    /// Checks that a transaction that started at `began` may write, which requires that nothing was committed
    /// since.
    pub(in crate::database) fn check_newest(&self, began: Began) -> Result<(), Refusal> {
        self.check(&mut self.state.lock().head, began)
    }

    fn check(&self, head: &mut Head, began: Began) -> Result<(), Refusal> {
        self.rebase(head);
        let is_newest = match began {
            Began::Nowhere => false,
            Began::Published(version, _) => head.is_clean() && head.base.version == version,
            Began::Head {
                generation,
                commit_count,
            } => generation == head.generation && commit_count == head.commit_count,
        };
        if is_newest && head.failed.is_none() {
            Ok(())
        } else {
            Err(Refusal::Stale)
        }
    }

    /// Adds a transaction's changes to the pending batch.
    pub(in crate::database) fn add_commit(
        &self,
        began: Began,
        batch: Batch,
        read_mode: ReadMode,
    ) -> Result<(HeadView, Began), Refusal> {
        let state = &mut *self.state.lock();
        let head = &mut state.head;
        // Check and add under one lock, because another leader's commit may be published at any moment.
        self.check(head, began)?;
        let page_bytes = u64::from(batch.page_size.bytes());
        let bytes = u64::from(batch.page_count) * page_bytes;
        if bytes > self.database_bytes_max() && bytes > head.extent().bytes() {
            return Err(Refusal::Full);
        }
        // LIMIT: all transactions of a request go into one entry, so those in memory together have the size
        // limit of one transaction. The batch may already hold commits of other requests.
        let pending = head.bytes_with(&batch);
        // The commits of a stream's unit may span several entries. The same limit applies to their sum.
        let own = state.commits.map_or(0, |commits| commits.bytes) + (pending - head.pending_bytes);
        let is_in_several = state
            .commits
            .is_some_and(|commits| commits.first <= head.version());
        let sum = if is_in_several { own.max(pending) } else { pending };
        if sum > batch.bytes_max.saturating_add(self.options.entry_bytes) {
            return Err(Refusal::TooLarge);
        }
        if state.commits.is_some() && sum > SMALL_COMMITS_BYTES_MAX {
            return Err(Refusal::TooManyCommits);
        }
        if pending > self.options.entry_bytes {
            let new = || Charge::new(&self.counters.unpublished);
            let limit = self.options.overlay_node_bytes.saturating_mul(2);
            if !head
                .pending_charge
                .get_or_insert_with(new)
                .try_grow_to(pending, limit)
            {
                return Err(Refusal::NoMemory);
            }
        }
        head.add_commit(batch);
        let version = head.version().next();
        state.commits = Some(Commits {
            first: state.commits.map_or(version, |commits| commits.first),
            newest: version,
            bytes: own,
        });
        state.first_pending.get_or_insert_with(Instant::now);
        Ok(self.view_of(head, read_mode))
    }

    pub(super) fn undo(&self, mark: Mark) {
        let state = &mut *self.state.lock();
        state.head.undo(mark);
        if state.head.pending.is_none() {
            state.first_pending = None;
        }
    }

    pub(in crate::database) fn database_bytes_max(&self) -> u64 {
        match self.database.limits.load().database_bytes {
            0 => self.options.database_bytes,
            bytes => bytes,
        }
    }
}
