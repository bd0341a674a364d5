//! Bugs that the simulation injects, to show that its checks detect them.
//!
//! `ORION_BUG=<variant>` activates one in a process. Outside tests and the feature `testing`, [`is_active`] is
//! the constant `false`.

/// A deliberate violation of a rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A leader starts its lease when a follower's response arrives, instead of when it sent the request.
    LeaseFromTheAnswer,
    /// A leader's lease never expires.
    EndlessLease,
    /// A new leader does not finish a membership change that an earlier leader began.
    ChangeIsLeftHalfWay,
    /// The log acknowledges writes without a sync.
    UnsyncedLog,
    /// A deletion takes a listing for complete.
    TrustedListing,
    /// A deletion trusts the wall clock alone.
    TrustedClock,
    /// The old standby deletes its copy of a moved database before the new standby has one.
    EarlyRelease,
    /// A saga takes a database that it cannot find for dropped, and skips its compensation.
    SkippedCompensation,
}

/// Whether this process or thread has the bug.
#[cfg(not(any(test, feature = "testing")))]
pub const fn is_active(_: InjectedBug) -> bool {
    false
}

#[cfg(any(test, feature = "testing"))]
pub use injected::{inject, is_active};

#[cfg(any(test, feature = "testing"))]
mod injected {
    use super::InjectedBug;
    use std::cell::Cell;
    use std::sync::LazyLock;

    thread_local! {
        static ACTIVE: Cell<Option<InjectedBug>> = const { Cell::new(None) };
    }

    /// Whether this process or thread has the bug.
    pub fn is_active(bug: InjectedBug) -> bool {
        static NAMED: LazyLock<Option<String>> = LazyLock::new(|| std::env::var("ORION_BUG").ok());
        ACTIVE.get() == Some(bug) || NAMED.as_ref().is_some_and(|name| *name == format!("{bug:?}"))
    }

    /// Activates `bug` on this thread. `None` deactivates it.
    pub fn inject(bug: Option<InjectedBug>) {
        ACTIVE.set(bug);
    }
}
