//! A materializer is suspended partway, and resumes after another process has taken over its database.
//!
//! The old process stops itself between two steps of a materialization, as SIGSTOP would. A new process
//! starts from a copy of its data directory, uses the same object store, and materializes. The old process
//! then resumes and finishes its attempt.
//!
//! The test kills the old process when it begins another attempt. Normally the barrier prevents that attempt,
//! but a group with one voter confirms itself. `a_replaced_leader_writes_no_checkpoint` tests the barrier.
//! The archive is off, because it would tell the old process that it is a copy before it tried anything.

use crate::copy;
use crate::oracle::Oracle;
use crate::server::{RunOptions, Server, TIMEOUT};
use orion_api::client::Client;

/// Between which steps it stops.
const POINTS: &[&str] = &[
    "materialize::after_open",
    "materialize::before_pages",
    "materialize::before_checkpoint",
    "materialize::before_propose",
];

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_stale_materializer_changes_no_page_no_checkpoint_and_no_answer() {
    for point in POINTS {
        wakes_stale(point).await;
    }
}

async fn wakes_stale(point: &str) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut oracle = Oracle::default();
    // A base with a checkpoint, so that there is something to spoil.
    let mut first = Server::start(dir.path(), None).await;
    oracle.check(&first).await;
    oracle.write_some(&first, 40).await;
    materialized(&first).await;
    first.kill();

    let (stop, death) = (format!("{point}:1"), "materialize::after_open:2");
    let run_options = RunOptions {
        stop_at: Some(&stop),
        die_at: Some(death),
        archives: false,
        ..RunOptions::default()
    };
    let old = Server::live(dir.path(), run_options).await;
    tokio::select! {
        () = oracle.write(&old, 4) => panic!("{point}: the writers end only when the server does"),
        () = old.wait_until_stopped() => {}
    }
    oracle.settle();
    copy(&dir.path().join("data"), &dir.path().join("next"));

    let next = RunOptions {
        data: "next",
        archives: false,
        ..RunOptions::default()
    };
    let mut new = Server::live(dir.path(), next).await;
    oracle.check(&new).await;
    oracle.write_some(&new, 60).await;
    materialized(&new).await;
    oracle.write_some(&new, 5).await;

    old.wake();
    // The process needs rows to materialize in order to reach its failpoint. They belong to an abandoned run.
    let late = Oracle::late();
    let write = late.write(&old, 2);
    tokio::select! {
        () = write => panic!("{point}: the writers end only when the server does"),
        () = old.wait_until_ended() => {}
    }

    oracle.check(&new).await;
    oracle.write_some(&new, 60).await;
    materialized(&new).await;
    new.kill();
    // Cold: every page comes from the object store.
    let cold = Server::live(dir.path(), next).await;
    oracle.check(&cold).await;
    println!("{point}: {} acknowledged", oracle.acknowledged());
}

/// Waits until everything is in the object store.
async fn materialized(server: &Server) {
    let client = Client::new(&server.url, None).expect("a client");
    let deadline = tokio::time::Instant::now() + TIMEOUT;
    while client
        .metrics()
        .await
        .expect("the node's numbers")
        .storage
        .overlay_bytes
        > 0
    {
        assert!(tokio::time::Instant::now() < deadline, "not materialized");
        tokio::time::sleep(std::time::Duration::from_millis(20)).await;
    }
}
