//! Counts and limits the memory and the time of a request's work, in SQLite and in Rust.
//!
//! All such work is charged to a [`Meter`], which draws on the [`Quota`] of its database and its node. A SQLite
//! connection has one meter, and so has each translation of a statement.
//!
//! - SQLite survives a failed allocation, so its allocator asks the meter first.
//! - Rust does not. The process's [`Allocator`] therefore only counts. [`Held::count`] runs work whose
//!   allocations are charged at each [`checkpoint`], and [`reserve`] checks a known size before it is allocated.
//!
//! A checkpoint ends the work by unwinding to [`Held::count`]. An error value would not do: a parser discards
//! the error of an alternative that it tries, and a lack of memory would then read as "not valid".

mod allocator;
mod growth;
mod held;
mod limits;
mod meter;
mod quota;
#[cfg(test)]
mod tests;

pub use allocator::Allocator;
pub use growth::Growth;
pub use held::{Exceeded, Held, checkpoint, reserve};
pub use limits::{Charge, Limits};
pub use meter::{Meter, Metered, STACK_BYTES, for_nobody, with_payer};
pub use quota::Quota;
