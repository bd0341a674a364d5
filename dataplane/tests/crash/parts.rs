//! Kills the server between the chunks of a transaction that is too large for one log entry.
//!
//! Each transaction holds 3 MB of random data, which makes about four chunks and the commit that refers to
//! them. `ORION_SEED` determines where the process dies, and `ORION_ROUNDS` makes the run longer.

use crate::oracle::{Oracle, Shape};
use rand::RngExt;

const LARGE: Shape = Shape {
    rows: 15,
    bytes: 200_000,
};

/// Each is passed once or more for every part.
const PART_POINTS: &[&str] = &[
    "group::propose",
    "machine::part",
    "log::before_write",
    "log::before_sync",
    "log::after_sync",
    "machine::commit",
    "queue::answer",
];

#[tokio::test(flavor = "multi_thread")]
async fn a_chunked_commit_is_there_as_a_whole_or_not_at_all() {
    let (mut random, rounds) = crate::seeded(PART_POINTS.len() as u64);
    for round in 0..rounds {
        let point = PART_POINTS[round as usize % PART_POINTS.len()];
        // Past the first transaction, into some part of one of the next.
        let n = match point {
            "machine::commit" | "queue::answer" => random.random_range(2..6),
            _ => random.random_range(7..22),
        };
        crate::dies_at_under(point, n, Oracle::of(LARGE), 2).await;
    }
}

/// Large ones fill a segment of the log in a moment.
#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_dies_while_it_gets_shorter_loses_nothing() {
    for point in ["log::before_purge", "log::before_free", "log::after_free"] {
        crate::dies_at_under(point, 2, Oracle::of(LARGE), 2).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn chunked_commits_survive_kills_at_random() {
    // Short, so that reading it all again stays short.
    crate::survives_kills_at_random(Oracle::of(LARGE), 3, 2, 50..500).await;
}
