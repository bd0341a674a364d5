//! Surviving the loss of a group, a bucket or data, with real processes on S3 servers: standbys, failover,
//! restores, rebuilds and copies between roots.
//!
//! Faults are seeded: `ORION_SEED` repeats a run, and `ORION_ROUNDS` makes it longer.

#![allow(clippy::print_stdout, reason = "seeds and counts, to diagnose a failed run")]

mod actions;
mod automatic;
#[path = "../support/bolt.rs"]
mod bolt;
mod branches;
mod clocks;
#[path = "../support/cql.rs"]
mod cql;
mod crashes;
mod disk;
mod dropped;
mod encryption;
mod fleet;
mod fleet_costs;
mod gaps;
mod large;
mod lost_groups;
mod many;
mod mixed;
#[path = "../support/mysql.rs"]
mod mysql;
mod packs;
mod pairs;
mod partition;
#[path = "../support/postgres.rs"]
#[allow(dead_code, reason = "shared with the tests of the protocol")]
mod postgres;
mod promotion;
mod provisioning;
mod rebuild;
mod recovery;
mod replicas;
#[path = "../support/resp.rs"]
#[allow(dead_code, reason = "shared with the tests of the protocol")]
mod resp;
mod restore;
mod rollouts;
mod roots;
#[path = "../support/s3.rs"]
#[allow(dead_code, reason = "shared with the tests of the store")]
mod s3;
mod simulated;
#[path = "../support/simulation.rs"]
mod simulation;
mod site;
mod standbys;
mod sync;
mod tenants;
mod transports;
