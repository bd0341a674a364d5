//! Bad days of a whole node, in this process and over HTTP: damaged files, an object store that is away,
//! databases that nobody uses.
//!
//! What is random comes from a seed that is printed; `ORION_SEED` and `ORION_ROUNDS` order a long run.

#![allow(
    clippy::print_stdout,
    reason = "seeds and counts, for whoever reads a failed run"
)]

#[path = "../support/admitted.rs"]
mod admitted;
mod auth;
mod clouds;
mod descriptors;
mod files;
mod flips;
mod formats;
mod fuzz;
mod idle;
mod loading;
mod manifest_moves;
mod manifests;
mod moves;
mod observed;
mod outage;
mod problems;
#[path = "../support/race.rs"]
mod race;
mod running;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the S3 tests")]
mod s3;
mod tls;

use orion_core::port;
use orion_testkit::authority;
use orion_testkit::away;
use orion_testkit::seed;
use orion_testkit::tier;

pub use seed::seeded;
