//! Puts several commands into one log entry, because an entry costs much more than a small command.
//!
//! Each database's queue merges its own writes. [`HeldCommits`] does the same across databases: while a
//! commit is in flight, those of other databases wait for it, and then share an entry.
//!
//! INVARIANT: the commits of a database reach Raft in the order in which they were proposed, and each gets
//! its own outcome. Tested by `commits_of_many_databases_share_entries_and_are_refused_separately`.

use super::handle::written;
use super::{Error, Group, NotProposed, Outcome};
use orion_api::{DatabaseId, Version};
use orion_core::entry::{BATCH_FORMAT, Commit, Images, Kind, Proposal};
use orion_raft::raft::Applied;
use parking_lot::Mutex;
use std::collections::VecDeque;
use std::sync::{Arc, Weak};
use std::time::Duration;

/// A commit waits no longer than this, so that a group with distant members has several entries in flight.
const HOLD_MAX: Duration = Duration::from_millis(5);

/// LIMIT: the bytes of commits in a batch. A larger commit gets an entry of its own.
const BATCH_BYTES: usize = 256 << 10;

/// LIMIT: the commits in a batch. Raft's thread applies them all at once.
const BATCH_COMMITS: usize = 256;

type OnOutcome = Box<dyn FnOnce(Result<Outcome, NotProposed>) + Send>;

struct Held {
    commit: Commit,
    images: Images,
    on_outcome: OnOutcome,
}

/// The commits that wait for the next entry.
#[derive(Default)]
pub(super) struct HeldCommits(Mutex<State>);

#[derive(Default)]
struct State {
    held: VecDeque<Held>,
    /// The entries with commits that have no outcome yet.
    in_flight: usize,
    /// The database of the newest commit.
    last: Option<DatabaseId>,
    /// Whether a thread is passing held commits to Raft, which later ones must not overtake.
    is_sending: bool,
    has_timer: bool,
}

impl State {
    fn next_batch(&mut self) -> Vec<Held> {
        let mut bytes = 0;
        let fitting = self.held.iter().take(BATCH_COMMITS).take_while(|held| {
            bytes += held.commit.body.len();
            bytes <= BATCH_BYTES
        });
        let count = fitting.count().max(1).min(self.held.len());
        self.held.drain(..count).collect()
    }
}

impl Outcome {
    /// The outcomes of the `count` commands in an entry.
    pub fn of_each(self, count: usize) -> Vec<Outcome> {
        match self {
            Outcome::Applied(Applied::Each(each)) => each.into_iter().map(Outcome::Applied).collect(),
            outcome => vec![outcome; count],
        }
    }
}

impl Group {
    /// Like [`Group::propose_inline`], for a commit that may share its entry. `on_outcome` is called exactly
    /// once, perhaps before this returns.
    pub fn propose_commit(
        self: &Arc<Group>,
        database: DatabaseId,
        (commit, images): (Commit, Images),
        on_outcome: impl FnOnce(Result<Outcome, NotProposed>) + Send + 'static,
    ) {
        let held = Held {
            commit,
            images,
            on_outcome: Box::new(on_outcome),
        };
        let mut state = self.held_commits.0.lock();
        let follows_other = state.last.replace(database) != Some(database) && state.in_flight > 0;
        let can_share = self.catalog.format_level() >= BATCH_FORMAT;
        if state.held.is_empty() && !state.is_sending && !(follows_other && can_share) {
            state.in_flight += 1;
            drop(state);
            return self.send_commits(vec![held], true);
        }
        state.held.push_back(held);
        if !std::mem::replace(&mut state.has_timer, true) {
            drop(state);
            let timer = Timer(Arc::clone(self));
            self.pages.runtime().spawn(async move {
                tokio::time::sleep(HOLD_MAX).await;
                drop(timer);
            });
        }
    }

    fn release_held(self: &Arc<Group>) {
        let mut state = self.held_commits.0.lock();
        if std::mem::replace(&mut state.is_sending, true) {
            return;
        }
        while !state.held.is_empty() {
            let batch = state.next_batch();
            state.in_flight += 1;
            parking_lot::MutexGuard::unlocked(&mut state, || self.send_commits(batch, false));
        }
        state.is_sending = false;
    }

    /// Proposes one entry, which the caller has counted as in flight.
    fn send_commits(self: &Arc<Group>, batch: Vec<Held>, is_inline: bool) {
        let command = |held: &Held| (Kind::Commit(held.commit.clone()), held.images.clone());
        let proposal = match &batch[..] {
            [only] => Proposal::with_images(Kind::Commit(only.commit.clone()), only.images.clone()),
            several => Proposal::batch(several.iter().map(command), None),
        };
        let group = Arc::clone(self);
        let deferrals = self.deferrals();
        // Raft drops a callback that it does not accept.
        let waiting = Arc::new(Mutex::new(batch));
        let of_raft = Arc::clone(&waiting);
        let on_outcome = move |outcome| {
            let batch = std::mem::take(&mut *of_raft.lock());
            group.commits_ended(batch, Ok(outcome), deferrals);
        };
        let proposed = match is_inline {
            true => self.propose_inline(proposal, on_outcome),
            false => self.propose(proposal, on_outcome),
        };
        if let Err(why) = proposed {
            let batch = std::mem::take(&mut *waiting.lock());
            self.commits_ended(batch, Err(why), deferrals);
        }
    }

    fn commits_ended(
        self: &Arc<Group>,
        batch: Vec<Held>,
        outcome: Result<Outcome, NotProposed>,
        deferrals: u64,
    ) {
        let outcomes = match outcome {
            Ok(outcome) => Vec::from_iter(outcome.of_each(batch.len()).into_iter().map(Ok)),
            Err(why) => vec![Err(why); batch.len()],
        };
        // A commit may have overtaken its predecessor while that was deferred. Alone it is retried in order.
        let may_be_early = batch.len() > 1 && self.deferrals() != deferrals;
        for (held, outcome) in batch.into_iter().zip(outcomes) {
            if may_be_early && matches!(outcome, Ok(Outcome::Applied(Applied::Refused(_)))) {
                self.held_commits.0.lock().in_flight += 1;
                self.send_commits(vec![held], false);
            } else {
                (held.on_outcome)(outcome);
            }
        }
        // This comes last, so that the commits which those callbacks propose join the next entry.
        self.held_commits.0.lock().in_flight -= 1;
        self.release_held();
    }

    /// Like [`Group::write`], for several commands in one entry. Returns the result of each. Needs
    /// [`BATCH_FORMAT`].
    pub async fn write_each(
        &self,
        commands: Vec<Kind>,
    ) -> Result<Vec<Result<Option<Version>, Error>>, Error> {
        if commands.is_empty() {
            return Ok(Vec::new());
        }
        let proposal = Proposal::batch(commands.into_iter().map(|kind| (kind, Weak::new())), None);
        match self.outcome_of(None, proposal).await? {
            Outcome::Applied(Applied::Each(each)) => Ok(Vec::from_iter(
                each.into_iter().map(|applied| written(Outcome::Applied(applied))),
            )),
            outcome => written(outcome).and(Err(Error::Unknown)),
        }
    }
}

/// Releases the held commits when it is dropped, also by a runtime that has shut down.
struct Timer(Arc<Group>);

impl Drop for Timer {
    fn drop(&mut self) {
        self.0.held_commits.0.lock().has_timer = false;
        self.0.release_held();
    }
}
