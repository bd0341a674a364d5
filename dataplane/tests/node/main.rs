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
#[path = "../support/authority.rs"]
#[allow(dead_code, reason = "shared with the tests of several nodes")]
mod authority;
#[path = "../support/away.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod away;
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
#[path = "../../src/port.rs"]
mod port;
#[path = "../support/race.rs"]
mod race;
mod running;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the S3 tests")]
mod s3;
#[path = "../support/seed.rs"]
mod seed;
#[path = "../support/tier.rs"]
mod tier;
mod tls;
mod troubles;

pub use seed::seeded;
