//! Kills a real server with SIGKILL, at every step of a write and at random times, and checks its data.
//!
//! The oracle is on the client's side. It knows which inserts were acknowledged, which have an unknown
//! outcome, and which were never sent. After each kill, the server restarts on the same directory, and the
//! test checks that:
//!
//! - every acknowledged insert is present;
//! - an insert with an unknown outcome is present entirely or not at all;
//! - no other row is present;
//! - `integrity_check` returns ok;
//! - a retry with an idempotency key was applied exactly once.

#![allow(
    clippy::print_stdout,
    reason = "seeds and counts, for whoever reads a failed run"
)]

mod full;
mod imports;
mod manifests;
mod names;
mod oracle;
mod panics;
mod parts;
mod server;
mod stale;
mod stops;

use orion_core::port;
use orion_testkit::away;
use orion_testkit::seed;
use orion_testkit::tier;

use oracle::Oracle;
use rand::RngExt;
use seed::seeded;
use server::{RunOptions, Server};
use std::ops::Range;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

/// Failpoints on the way of a commit.
const COMMIT_POINTS: &[&str] = &[
    "queue::commit",
    "queue::propose",
    "group::propose",
    "log::before_write",
    "log::before_sync",
    "log::after_sync",
    "machine::commit",
    "queue::answer",
];

/// Failpoints on the way into the object store and of local snapshots.
const BACKGROUND_POINTS: &[&str] = &[
    "materialize::after_open",
    "materialize::before_checkpoint",
    "materialize::before_propose",
    "machine::materialized",
    "pack::before_upload",
    "pack::before_propose",
    "snapshot::before_write",
    "snapshot::before_rename",
    "snapshot::after_rename",
];

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commits_survive_a_kill_at_every_step_of_a_commit() {
    for point in COMMIT_POINTS {
        for n in [40, 41] {
            dies_at(point, n).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commits_survive_a_kill_at_every_step_of_materialization_and_snapshots() {
    for point in BACKGROUND_POINTS {
        dies_at(point, 2).await;
    }
    dies_at("unpack::before_propose", 1).await;
}

/// The log's own word on what is committed goes with the next append, so the newest entries are applied only
/// when the restarted node leads again; applying is slowed down here.
#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_server_answers_only_when_what_it_acknowledged_is_applied() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut oracle = Oracle::default();
    // Twice, so that the local snapshot has the term of the second run, as the log does.
    for slow_at in [None, Some("machine::commit:100"), Some("machine::commit:100")] {
        let run_options = RunOptions {
            slow_at,
            ..RunOptions::default()
        };
        let mut server = Server::live(dir.path(), run_options).await;
        oracle.check(&server).await;
        oracle.write_some(&server, 5).await;
        server.kill();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_commits_survive_kills_at_random() {
    survives_kills_at_random(Oracle::default(), tier::pick(3, 6), 8, 50..1500).await;
}

/// Runs the server repeatedly for `life_ms` milliseconds, and kills it while `writers` write. The last run
/// lasts until a write is acknowledged, because the test would otherwise prove nothing.
async fn survives_kills_at_random(mut oracle: Oracle, rounds: u64, writers: usize, life_ms: Range<u64>) {
    let (mut random, rounds) = seeded(rounds);
    let dir = tempfile::tempdir().expect("a folder");
    for round in 0..rounds {
        keep(dir.path());
        let mut server = Server::start(dir.path(), None).await;
        oracle.check(&server).await;
        let run_options = Duration::from_millis(random.random_range(life_ms.clone()));
        println!(
            "round {round}: {run_options:?}, {} acknowledged",
            oracle.acknowledged()
        );
        let end = async {
            tokio::time::sleep(run_options).await;
            if round + 1 == rounds {
                oracle.until_acknowledged().await;
            }
        };
        tokio::select! {
            () = oracle.write(&server, writers) => panic!("the writers end only when the server does"),
            () = end => {}
        }
        server.kill();
        oracle.settle();
    }
    let server = Server::start(dir.path(), None).await;
    oracle.check(&server).await;
    assert!(oracle.acknowledged() > 0, "nothing was written at all");
}

/// If `ORION_KEEP` names a directory, saves there what the kill left behind, for debugging.
fn keep(dir: &Path) {
    let Some(kept) = std::env::var_os("ORION_KEEP") else {
        return;
    };
    // The first time there is none.
    let _ = std::fs::remove_dir_all(&kept);
    copy(dir, Path::new(&kept));
}

/// A server that dies at `point`, and the check of the one after it.
async fn dies_at(point: &str, n: u64) {
    dies_at_under(point, n, Oracle::default(), 8).await;
}

/// The same, under transactions as `oracle` makes them, by so many writers.
async fn dies_at_under(point: &str, n: u64, mut oracle: Oracle, writers: usize) {
    let dir = tempfile::tempdir().expect("a folder");
    // Create the tables first, in a run that never gets to die. It needs the point's configuration, or a slow
    // machine would give the database a base of its own, which is never packed.
    let mut first = Server::start(dir.path(), Some(&format!("{point}:1000000"))).await;
    oracle.check(&first).await;
    if point.starts_with("unpack::") {
        // Fast writers would outgrow a pack before the first flush, and leave nothing to unpack.
        let client = orion_api::client::Client::new(&first.url, None).expect("a client");
        let flushed = async {
            while client.metrics().await.expect("metrics").storage.overlay_pages > 0 {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::time::timeout(server::TIMEOUT, flushed)
            .await
            .expect("the database is packed");
    }
    first.kill();
    let order = format!("{point}:{n}");
    let mut server = Server::start(dir.path(), Some(&order)).await;
    oracle.write_until_death(&mut server, writers).await;
    let server = Server::start(dir.path(), None).await;
    oracle.check(&server).await;
    println!(
        "{order}: {} acknowledged, {} unknown",
        oracle.acknowledged(),
        oracle.unknown()
    );
}

fn copy(from: &Path, to: &Path) {
    let status = Command::new("cp").arg("-a").arg(from).arg(to).status();
    assert!(status.expect("cp").success(), "the copy of {}", from.display());
}
