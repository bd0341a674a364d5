//! Rules that the simulation of a group (`node/simulation`) breaks on purpose, to show that it would find out.
//!
//! In everything but this crate's own tests each question here is the constant `false`.

/// A rule that is not kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectedBug {
    /// A leader counts its lease from the answer of a follower and not from the question.
    LeaseFromTheAnswer,
    /// A change of members that an earlier leader began stays as it is.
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

    pub fn is_active(bug: InjectedBug) -> bool {
        ACTIVE.get() == Some(bug)
    }

    /// On this thread from now on, or no more.
    pub fn inject(bug: Option<InjectedBug>) {
        ACTIVE.set(bug);
    }
}
