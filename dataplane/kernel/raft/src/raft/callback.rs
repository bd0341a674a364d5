//! Delivers the outcome of a proposal by calling a closure on the task that applied the entry.
//!
//! A channel would wake one more task for each entry. A [`Callback`] completes the waiting requests directly,
//! so its closure must not block.

use super::Types;
use openraft::raft::responder::Responder;

/// A closure that is called exactly once unless cancelled: with the outcome, or with `None` if Raft drops it.
pub struct Callback<T>(Option<Box<dyn FnOnce(Option<T>) + Send>>);

impl<T> Callback<T> {
    /// Calls `on_complete` with the outcome.
    pub fn new(on_complete: impl FnOnce(Option<T>) + Send + 'static) -> Callback<T> {
        Callback(Some(Box::new(on_complete)))
    }

    /// Delivers the outcome.
    pub fn complete(mut self, outcome: T) {
        self.call(Some(outcome));
    }

    /// Drops the closure without calling it.
    pub fn cancel(mut self) {
        self.0 = None;
    }

    fn call(&mut self, outcome: Option<T>) {
        if let Some(on_complete) = self.0.take() {
            on_complete(outcome);
        }
    }
}

impl<T> Drop for Callback<T> {
    fn drop(&mut self) {
        self.call(None);
    }
}

impl<T: Send + 'static> Responder<Types, T> for Callback<T> {
    fn on_complete(self, result: T) {
        self.complete(result);
    }
}
