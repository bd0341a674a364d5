//! A follower's side of a group's [`Timings`].
//!
//! openraft's timings are fixed when it starts, and suit one region. A leader with longer timings sends them
//! with each heartbeat. The follower then promises to neither grant nor request a vote for the length of the
//! lease, and replies with that length. The leader relies only on what each reply says, so the timings can
//! change at any time without coordination.
//!
//! INVARIANT: a promise and a ballot exclude each other, whatever their order in Raft's queue. Tested by
//! `a_heartbeat_that_overlaps_a_ballot_gets_no_promise`.
//! CRASH: a file records the longest promise that may be running, and a restarted member waits that out.
//! Tested by `a_promise_outlasts_a_restart`.

use super::Types;
use openraft::AsyncRuntime;
use openraft::type_config::alias::AsyncRuntimeOf;
use orion_api::admin::Timings;
use orion_core::durable::NumberFile;
use parking_lot::Mutex;
use rand::RngExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The promises that one member of one group has made. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct Promise(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    /// Without a file, the member promises nothing.
    path: Option<PathBuf>,
    /// No promise may be longer than this, because the file may not say more.
    recorded: Duration,
    is_recording: bool,
    until: Option<Instant>,
    /// The latest term of a leader that got a promise.
    term: u64,
    /// The election timeout that the leader sent last.
    election: Duration,
    campaigns_from: Option<Instant>,
    /// How many ballots were admitted, and how many of them Raft has answered.
    ballots: (u64, u64),
}

/// An admitted vote request. No promise is made until it is dropped.
#[derive(Debug)]
pub struct Voting(Promise);

impl Drop for Voting {
    fn drop(&mut self) {
        self.0.0.lock().ballots.1 += 1;
    }
}

fn file(path: &Path) -> NumberFile<'_> {
    NumberFile {
        format: "orion-lease-1",
        path,
    }
}

impl Promise {
    /// Assumes that the longest promise that the file at `path` allows was made just now.
    pub fn load(path: PathBuf) -> Promise {
        let ms = file(&path).read().unwrap_or(Some(Timings::LEASE_MS_MAX));
        let recorded = Duration::from_millis(ms.unwrap_or(0));
        Promise(Arc::new(Mutex::new(State {
            path: Some(path),
            recorded,
            until: Some(Instant::now() + recorded),
            election: recorded * 3 / 2,
            ..State::default()
        })))
    }

    /// Must be read before a heartbeat is passed to Raft, and given to [`Promise::make`].
    pub(crate) fn ballots_answered(&self) -> u64 {
        self.0.lock().ballots.1
    }

    /// Answers a heartbeat of `term` that Raft has accepted. Returns the length of the promise.
    pub(crate) fn make(&self, answered: u64, term: u64, lease: Duration, election: Duration) -> Duration {
        let (now, state) = (Instant::now(), &mut *self.0.lock());
        state.election = election;
        state.postpone_campaign();
        self.record(state, lease);
        let length = lease.min(state.recorded);
        if length.is_zero() || state.ballots.0 != answered {
            return Duration::ZERO;
        }
        (state.until, state.term) = (state.until.max(Some(now + length)), state.term.max(term));
        length
    }

    /// Starts to write another length to the file, unless a running promise needs the present one.
    fn record(&self, state: &mut State, length: Duration) {
        let is_needed = length < state.recorded && state.until > Some(Instant::now() + length);
        let is_due = length != state.recorded && !is_needed && !state.is_recording;
        let Some(path) = state.path.as_ref().filter(|_| is_due).cloned() else {
            return;
        };
        (state.recorded, state.is_recording) = (state.recorded.min(length), true);
        let promise = self.clone();
        tokio::task::spawn_blocking(move || {
            let written = file(&path).write(length.as_millis() as u64);
            let state = &mut *promise.0.lock();
            state.is_recording = false;
            // After a failure, the next heartbeat tries again.
            state.recorded = written.map_or(state.recorded, |()| length);
        });
    }

    /// Admits a vote request, from this member or to it, unless a promise forbids that. `released_in` is the
    /// term of a leader that has given up its lease to hand over.
    pub fn admit(&self, released_in: Option<u64>) -> Option<Voting> {
        let mut state = self.0.lock();
        if released_in.is_some_and(|term| term >= state.term) {
            state.until = None;
        }
        if state.until > Some(Instant::now()) {
            return None;
        }
        state.ballots.0 += 1;
        Some(Voting(self.clone()))
    }

    /// Whether a promise is running.
    pub fn holds(&self) -> bool {
        self.0.lock().until > Some(Instant::now())
    }

    /// Gives an election that this member has voted in one election timeout to finish.
    pub fn note_vote(&self) {
        self.0.lock().postpone_campaign();
    }

    /// Whether this member may ask for pre-votes.
    pub(crate) fn may_campaign(&self) -> bool {
        let state = self.0.lock();
        state.until.max(state.campaigns_from) <= Some(Instant::now())
    }
}

impl State {
    fn postpone_campaign(&mut self) {
        self.campaigns_from = (!self.election.is_zero()).then(|| {
            let factor = AsyncRuntimeOf::<Types>::thread_rng().random_range(1.0..4.0 / 3.0);
            Instant::now() + self.election.mul_f64(factor)
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::{advance, sleep};

    const LEASE: Duration = Duration::from_secs(2);
    const MS: Duration = Duration::from_millis(1);

    fn beat(promise: &Promise, lease: Duration) -> Duration {
        promise.make(promise.ballots_answered(), 7, lease, lease * 3 / 2)
    }

    async fn promising(path: &Path) -> Promise {
        let promise = Promise::load(path.to_owned());
        assert_eq!(beat(&promise, LEASE), Duration::ZERO, "it is not recorded yet");
        while beat(&promise, LEASE) != LEASE {
            sleep(MS).await;
        }
        promise
    }

    #[tokio::test(start_paused = true)]
    async fn a_promise_outlasts_a_restart() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("lease");
        let promise = promising(&path).await;
        // Shorter timings do not shorten what was promised.
        assert_eq!(beat(&promise, Duration::ZERO), Duration::ZERO);
        advance(MS).await;
        let restarted = Promise::load(path.clone());
        advance(LEASE - 2 * MS).await;
        for member in [&promise, &restarted] {
            assert!(member.admit(None).is_none() && !member.may_campaign());
        }
        advance(2 * MS).await;
        assert!(promise.admit(None).is_some() && restarted.admit(None).is_some());
        beat(&promise, Duration::ZERO);
        sleep(MS).await;
        assert!(!Promise::load(path).holds());
    }

    #[tokio::test(start_paused = true)]
    async fn a_heartbeat_that_overlaps_a_ballot_gets_no_promise() {
        let dir = tempfile::tempdir().expect("a folder");
        let promise = promising(&dir.path().join("lease")).await;
        assert!(
            promise.admit(Some(6)).is_none(),
            "an earlier leader releases nothing"
        );
        let before = promise.ballots_answered();
        let voting = promise.admit(Some(7)).expect("its leader hands over");
        assert_eq!(beat(&promise, LEASE), Duration::ZERO);
        drop(voting);
        assert_eq!(promise.make(before, 7, LEASE, LEASE), Duration::ZERO);
        assert_eq!(beat(&promise, LEASE), LEASE);
    }
}
