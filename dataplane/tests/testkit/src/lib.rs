//! Helpers that the tests of several crates share.
//!
//! No production code depends on this crate.

#![allow(
    missing_docs,
    clippy::print_stdout,
    clippy::new_without_default,
    reason = "test helpers"
)]

pub mod authority;
pub mod away;
pub mod event_stream;
pub mod feed_copy;
pub mod garbled;
pub mod lists;
pub mod monitoring;
pub mod program;
pub mod protobuf;
pub mod reference;
pub mod seed;
pub mod sql_scripts;
pub mod tier;
pub mod wait;

use orion_libsqlite as _;
