//! Tests a whole node over HTTP, mostly within the test process: damaged files, object store outages, idle
//! databases, authentication, manifests and moves.
//!
//! Randomized tests print their seed. `ORION_SEED` repeats a run, and `ORION_ROUNDS` makes it longer.

#![allow(
    clippy::print_stdout,
    reason = "seeds and counts, for whoever reads a failed run"
)]

#[path = "../support/admitted.rs"]
mod admitted;
mod auth;
mod backups;
#[path = "../support/bucket_client.rs"]
mod bucket_client;
mod buckets;
mod change_feed;
mod clouds;
mod csv;
mod descriptors;
mod files;
mod flips;
mod formats;
mod fuzz;
mod grpc;
mod idle;
mod kubectl;
mod loading;
mod manifest_failover;
mod manifest_moves;
mod manifest_restores;
mod manifests;
mod mcp;
mod messages;
mod migrations;
mod moves;
mod mysql;
mod observed;
mod outage;
mod postgres;
mod problems;
#[path = "../support/race.rs"]
mod race;
mod recovering_clients;
mod redis;
mod running;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the S3 tests")]
mod s3;
mod server_dumps;
mod telemetry;
mod tls;
mod warm_restart;
#[cfg(feature = "all")]
mod wing_formats;

use orion_core::port;
use orion_testkit::authority;
use orion_testkit::away;
use orion_testkit::seed;
use orion_testkit::tier;

pub use seed::seeded;
