//! Mixes all operations on databases and groups under writers, and compares the servers with a model.
//!
//! There are two kinds of round. `clouds` describes the one that loses groups and roots. The other kind has
//! two servers on one root. One has two groups. The other has one, so that databases can move to another
//! server and a lost server has a successor. The round performs the [operations](operations::ALL) in an order
//! that its seed decides. Meanwhile `writers` record each write in the `ledger` of its database, and
//! `listings` are read again and again. After each operation, `world` compares every database and every
//! listing with the `model`.
//!
//! With an odd seed the servers form a fleet. Each database is then written through the server that does not
//! have it, and the commands for all databases cover both servers.
//!
//! Unless the seed is a multiple of three, the servers encrypt. No file may then have one of the [`MARKERS`].
//!
//! The seed also decides whether the groups have three members, whether the servers require `tokens`,
//! whether they use a `file://` store, and whether a takeover adopts the small databases.
//!
//! In real time, the seed decides the operations and their arguments, but not their timing. In the simulation
//! it decides everything, and leaves out a part of the operations.

mod clouds;
mod deck;
pub mod ledger;
mod listings;
mod model;
mod operations;
mod protocols;
mod readers;
mod remote;
mod server;
mod tokens;
mod world;
pub mod writers;

use futures::{FutureExt, StreamExt, stream};
use orion_testkit::{seed, tier};
use rand::seq::SliceRandom;
use std::panic::AssertUnwindSafe;
use std::time::Instant;
use world::World;

/// Rounds run side by side only if each gets so many cores. A restore has a low priority, and would not end
/// in time on cores that other rounds saturate.
const CORES_OF_ROUND: usize = 2;

/// Texts that are written over Hrana, PostgreSQL and Redis, and in large transactions.
const MARKERS: [&str; 4] = [HRANA_MARKER, POSTGRES_MARKER, REDIS_MARKER, LARGE_MARKER];
const HRANA_MARKER: &str = "Xk4pW9zQm2Vt";
const POSTGRES_MARKER: &str = "Rb7nJ3yLc8Hd";
const REDIS_MARKER: &str = "Gf5sT1wKe6Yu";
const LARGE_MARKER: &str = "Mv2qD8xPa4Zj";

/// How many databases a round starts with. The writers leave the first one alone.
const FIRST_DATABASES: usize = 4;

fn is_encrypted(seed: u64) -> bool {
    !seed.is_multiple_of(3)
}

/// Prints what a round does, so that the lines of rounds that run side by side can be told apart.
struct Journal {
    round: String,
    began: Instant,
}

impl Journal {
    fn new(kind: &str, seed: u64) -> Journal {
        Journal {
            round: format!("{kind} seed {seed}"),
            began: Instant::now(),
        }
    }

    fn note(&self, what: std::fmt::Arguments<'_>) {
        println!("{} at {:.2?}: {what}", self.round, self.began.elapsed());
    }
}

async fn round(seed: u64) {
    let mut world = World::start(seed).await;
    let mut deck = deck::of(operations::ALL);
    deck.shuffle(&mut world.rng);
    for _ in 0..FIRST_DATABASES {
        world.perform(operations::named("create")).await;
    }
    world.model.databases[0].is_idle = true;
    world.aim_writers(|_| true).await;
    for operation in deck {
        world.step(operation).await;
    }
    world.finish().await;
}

/// Runs a round for each seed, and fails with a line for each round that has failed.
async fn run(kind: &str, rounds: u64, round: impl AsyncFn(u64)) {
    let failure_of = async |seed| {
        let journal = Journal::new(kind, seed);
        let panic = AssertUnwindSafe(round(seed)).catch_unwind().await.err();
        journal.note(format_args!(
            "{}",
            if panic.is_some() { "failed" } else { "passed" }
        ));
        let why = panic?.downcast::<String>().unwrap_or_default();
        Some(format!("ORION_SEED={seed}: {why}"))
    };
    let rounds = stream::iter(seed::of_rounds(rounds)).map(failure_of);
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    let at_once = (cores / CORES_OF_ROUND).max(1);
    let failures = rounds.buffer_unordered(at_once).filter_map(async |it| it);
    let failures: Vec<String> = failures.collect().await;
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[tokio::test(flavor = "multi_thread")]
async fn mixed_operations_match_the_model() {
    run("root", tier::pick(1, 9), round).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn writes_survive_each_loss_that_their_level_covers() {
    run("clouds", tier::pick(1, 8), clouds::round).await;
}
