//! Runs a group of three real processes under faults, and checks the guarantees that its clients rely on.
//!
//! Each checker in `checkers` has clients that record requests and responses, and a check of that history.
//! Faults are seeded: `ORION_SEED` repeats a run, and `ORION_ROUNDS` makes it longer.

#![allow(
    clippy::print_stdout,
    reason = "seeds and counts, for whoever reads a failed run"
)]

#[path = "../support/admitted.rs"]
mod admitted;
mod archive;
#[path = "../support/bucket_client.rs"]
mod bucket_client;
mod buckets;
mod certificates;
mod chaos;
mod checkers;
mod commands;
mod disks;
mod distance;
mod environment;
mod groups;
mod imports;
mod insights;
mod laggards;
mod large;
mod links;
mod manifest_moves;
mod manifests;
mod members;
mod membership_chaos;
mod migrations;
mod moves;
mod names;
mod nemesis;
mod nodes;
mod page_store;
mod postgres;
mod reads;
mod redis;
mod releases;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the tests of the store")]
mod s3;
mod simulated;
#[path = "../support/simulation.rs"]
mod simulation;
mod stalls;
mod streams;
mod tokens;

use orion_core::port;
use orion_testkit::authority;
use orion_testkit::lists;
use orion_testkit::seed;
use orion_testkit::tier;
