//! [`Health`] tracks whether the object store responds. It observes normal requests, and asks for a [`Probe`]
//! when there are none.
//!
//! The newest response decides, with two exceptions. A failed put counts until another put succeeds, because
//! a node that can only read must not be asked to lead. Requests that get no response for [`SILENCE`] also
//! count as a failure, because a request to an address that drops all packets takes half a minute to time
//! out.

use super::{Kind, Operation};
use parking_lot::Mutex;
use std::time::{Duration, Instant};

/// The store counts as unavailable when requests have waited this long and none got a response.
pub const SILENCE: Duration = Duration::from_secs(5);

/// A probe is due this long after the last response.
const STALE: Duration = Duration::from_secs(1);

/// A probe is due this long after a failure. This exceeds every caller's retry pause, so retries replace
/// probes.
const STALE_FAILURE: Duration = Duration::from_secs(8);

/// The kind of request that would refresh the store's health.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Probe {
    /// Any read shows whether the store responds.
    Read,
    /// The last put failed, so only a write can show that the store has recovered.
    Write,
}

#[derive(Debug, Default)]
struct State {
    /// The time of the newest response or probe.
    news_at: Option<Instant>,
    /// The failure of the newest response, if it failed.
    failure: Option<Kind>,
    /// The failure of the newest put, with the time of that put or of a later probe.
    failed_put: Option<(Kind, Instant)>,
    waiting: usize,
    /// Since when requests wait and none was answered.
    silent_since: Option<Instant>,
}

/// The health of one object store.
#[derive(Debug, Default)]
pub(super) struct Health {
    state: Mutex<State>,
}

impl Health {
    /// A request is made.
    pub(super) fn asked(&self) -> Waiting<'_> {
        let mut state = self.state.lock();
        state.waiting += 1;
        state.silent_since.get_or_insert_with(Instant::now);
        Waiting { health: self }
    }

    /// A request was answered, or failed in this way.
    pub(super) fn answered(&self, operation: Operation, failure: Option<Kind>) {
        let mut state = self.state.lock();
        if operation == Operation::Put {
            state.failed_put = failure.map(|kind| (kind, Instant::now()));
        }
        state.failure = failure;
        state.news_at = Some(Instant::now());
        state.silent_since = (state.waiting > 0).then(Instant::now);
    }

    /// The probe that is due, if one is; it counts as made.
    pub(super) fn take_probe(&self, now: Instant) -> Option<Probe> {
        let mut state = self.state.lock();
        if let Some((_, at)) = &mut state.failed_put {
            return (now >= *at + STALE_FAILURE).then(|| {
                *at = now;
                Probe::Write
            });
        }
        let stale = state.failure.map_or(STALE, |_| STALE_FAILURE);
        let is_due = state.waiting == 0 && state.news_at.is_none_or(|at| now >= at + stale);
        if is_due {
            state.news_at = Some(now);
        }
        is_due.then_some(Probe::Read)
    }

    /// What is wrong, if anything is.
    pub(super) fn problem(&self, now: Instant) -> Option<Kind> {
        let state = self.state.lock();
        let is_silent = |since: Instant| now.saturating_duration_since(since) >= SILENCE;
        let of_put = state.failed_put.map(|(kind, _)| kind);
        state.failure.or(of_put).or_else(|| {
            state
                .silent_since
                .filter(|since| is_silent(*since))
                .map(|_| Kind::Unavailable)
        })
    }
}

/// Counts a request as waiting until it is dropped, which also covers cancellation.
pub(super) struct Waiting<'a> {
    health: &'a Health,
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut state = self.health.state.lock();
        state.waiting -= 1;
        if state.waiting == 0 {
            state.silent_since = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_answer_counts() {
        let (health, now) = (Health::default(), Instant::now());
        assert_eq!(health.problem(now), None);
        let waiting = health.asked();
        health.answered(Operation::Get, Some(Kind::Denied));
        drop(waiting);
        assert_eq!(health.problem(now), Some(Kind::Denied));
        health.answered(Operation::Get, None);
        assert_eq!(health.problem(now), None);
    }

    #[test]
    fn a_put_that_failed_counts_until_one_works() {
        let health = Health::default();
        health.answered(Operation::Put, Some(Kind::Denied));
        health.answered(Operation::Get, None);
        let late = Instant::now() + STALE_FAILURE;
        assert_eq!(health.problem(late), Some(Kind::Denied));
        assert_eq!(health.take_probe(late), Some(Probe::Write));
        assert_eq!(health.take_probe(late), None);
        health.answered(Operation::Put, None);
        assert_eq!(health.problem(late), None);
    }

    #[test]
    fn one_probe_is_due_when_the_store_is_silent_and_no_request_waits() {
        for (failure, stale) in [(None, STALE), (Some(Kind::Denied), STALE_FAILURE)] {
            let (health, before) = (Health::default(), Instant::now());
            health.answered(Operation::Get, failure);
            assert_eq!(health.take_probe(before + stale / 2), None);
            let (waiting, late) = (health.asked(), Instant::now() + stale);
            assert_eq!(health.take_probe(late), None);
            drop(waiting);
            assert_eq!(health.take_probe(late), Some(Probe::Read));
            assert_eq!(health.take_probe(late), None);
        }
    }

    #[test]
    fn silence_is_a_failure_only_while_requests_wait_and_none_is_answered() {
        let health = Health::default();
        let waiting = health.asked();
        let late = Instant::now() + SILENCE;
        assert_eq!(health.problem(late), Some(Kind::Unavailable));
        let other = health.asked();
        drop(other);
        assert_eq!(health.problem(late), Some(Kind::Unavailable), "one still waits");
        let other = health.asked();
        health.answered(Operation::Get, None);
        drop(other);
        assert_eq!(health.problem(late), None, "it answered another one since");
        assert_eq!(health.problem(late + SILENCE), Some(Kind::Unavailable));
        drop(waiting);
        assert_eq!(health.problem(late + SILENCE), None, "nobody waits");
    }
}
