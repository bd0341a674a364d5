//! Runs a test, and every process that it starts, deterministically from one seed.
//!
//! The programs are the real, unchanged ones. The library `orion-preload` replaces the functions of the C
//! library through which disorder reaches them: clocks, randomness, threads, sockets and syncs. All threads
//! of all processes stay real, but only one runs at a time, and the seed decides which. Simulated time jumps
//! ahead whenever every thread waits.
//!
//! | module | job |
//! |---|---|
//! | [`run`] | starts a simulation from outside, and watches over it |
//! | [`control`] | lets a test inside a simulation inject faults |
//! | [`world`] | the state that all processes share, and the scheduler |
//! | [`shared`] | maps that state, and passes the right to run from thread to thread |
//! | [`disk`] | records unsynced writes, and loses them in a power cut |
//!
//! LIMIT: the simulator needs Linux with glibc. A thread that spins without calling the C library is never
//! preempted, so races between plain atomic operations are not explored.

#![cfg(target_os = "linux")]
#![allow(unsafe_code, reason = "shared memory and system calls")]

pub mod control;
pub mod disk;
mod random;
pub mod run;
pub mod shared;
pub mod world;

pub use random::Random;
