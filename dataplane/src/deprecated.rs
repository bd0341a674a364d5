//! Former names of released modules, kept so that code that uses them still compiles.

/// The former name of `memory_pool`.
pub use orion_core::memory_pool as room;
