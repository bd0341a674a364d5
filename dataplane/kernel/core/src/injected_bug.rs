//! Bugs that the group simulation (`node/simulation`) injects, to show that its checkers detect them.
//!
//! Outside tests and the feature `testing`, [`is_active`] is the constant `false`.

/// A deliberate violation of a protocol rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A leader starts its lease when a follower's response arrives, instead of when it sent the request.
    LeaseFromTheAnswer,
    /// A new leader does not finish a membership change that an earlier leader began.
    ChangeIsLeftHalfWay,
}

/// True where a simulation on this thread breaks the rule.
#[cfg(not(any(test, feature = "testing")))]
pub const fn is_active(_: InjectedBug) -> bool {
    false
}

#[cfg(any(test, feature = "testing"))]
pub use simulated::{inject, is_active};

#[cfg(any(test, feature = "testing"))]
mod simulated {
    use super::InjectedBug;
    use std::cell::Cell;

    thread_local! {
        static ACTIVE: Cell<Option<InjectedBug>> = const { Cell::new(None) };
    }

    /// Whether a simulation on this thread has injected `bug`.
    pub fn is_active(bug: InjectedBug) -> bool {
        ACTIVE.get() == Some(bug)
    }

    /// Activates `bug` on this thread. `None` deactivates it.
    pub fn inject(bug: Option<InjectedBug>) {
        ACTIVE.set(bug);
    }
}
