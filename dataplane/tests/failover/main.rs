//! Standbys, promotion and automatic failover between groups of real processes that share one S3 bucket.
//!
//! Faults are seeded: `ORION_SEED` repeats a run, and `ORION_ROUNDS` makes it longer.

#![allow(
    clippy::print_stdout,
    reason = "seeds and counts, for whoever reads a failed run"
)]

mod automatic;
mod crashes;
mod partition;
mod promotion;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the tests of the store")]
mod s3;
mod site;
mod standbys;
mod tenants;
