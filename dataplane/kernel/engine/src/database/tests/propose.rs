//! Tests of when the pending batch is proposed.

use super::{Setup, run, until};
use futures::FutureExt;
use futures::future::{BoxFuture, join_all};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

const INSERT: &str = "INSERT INTO t (v) VALUES (1)";

#[tokio::test(flavor = "multi_thread")]
async fn without_peers_writes_behind_an_entry_share_the_next() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.merge_time = Duration::MAX).await;
    let (before, queue) = (setup.database.position().version, &setup.database.queue);
    let write = || {
        let database = Arc::clone(&setup.database);
        tokio::spawn(async move { run(&database, &[INSERT]).await })
    };
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let mut writes = vec![write()];
    until("it is on its way", || {
        setup.node.home.group.proposals_in_flight() == 1
    })
    .await;
    for merged in 1..=3 {
        writes.push(write());
        until("it has run, and waits", || queue.pending_requests() == merged).await;
    }
    drop(stalls);
    for write in writes {
        write.await.expect("no panic").expect("it runs");
    }
    assert_eq!(setup.database.position().version, before.next().next());
    setup.node.stop().await;
}

/// An event loop in the middle of a round, which lasts until somebody runs it.
struct Round {
    runtime: Runtime,
    writes: Vec<BoxFuture<'static, ()>>,
}

impl Round {
    /// On a node that knows `sql` for a write, and merges for any time.
    async fn begin(dir: &Path, sql: &str) -> (Setup, Round) {
        let setup = Setup::start(dir, |options| options.database.merge_time = Duration::MAX).await;
        setup.run(&[sql]).await;
        until("nothing is under way", || setup.database.queue.is_idle()).await;
        let runtime = Builder::new_current_thread().enable_time().build();
        let round = Round {
            runtime: runtime.expect("a runtime"),
            writes: Vec::new(),
        };
        (setup, round)
    }

    fn write(&mut self, setup: &Setup, sql: &'static str) {
        let database = Arc::clone(&setup.database);
        let mut write = async move { drop(run(&database, &[sql]).await.expect("it runs")) }.boxed();
        let _on_the_loop = self.runtime.enter();
        if (&mut write).now_or_never().is_none() {
            self.writes.push(write);
        }
    }

    async fn end(self) {
        let ending = tokio::task::spawn_blocking(move || self.runtime.block_on(join_all(self.writes)));
        ending.await.expect("all are answered");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_writes_of_one_round_share_an_entry() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, mut round) = Round::begin(dir.path(), INSERT).await;
    let (before, queue) = (setup.database.position().version, &setup.database.queue);
    for merged in 1..=3 {
        round.write(&setup, INSERT);
        until("it has run, and waits", || queue.pending_requests() == merged).await;
    }
    round.end().await;
    assert_eq!(setup.database.position().version, before.next());
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_writes_or_a_large_one_do_not_wait_for_their_round() {
    for (sql, count) in [(INSERT, 32), ("INSERT INTO t (v) VALUES (zeroblob(400000))", 1)] {
        let dir = tempfile::tempdir().expect("a folder");
        let (setup, mut round) = Round::begin(dir.path(), sql).await;
        let before = setup.database.position().version;
        (0..count).for_each(|_| round.write(&setup, sql));
        until("they are applied", || setup.database.position().version > before).await;
        round.end().await;
        setup.node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_loop_that_ends_leaves_no_entry_waiting() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, mut round) = Round::begin(dir.path(), INSERT).await;
    let (before, queue) = (setup.database.position().version, &setup.database.queue);
    round.write(&setup, INSERT);
    until("it has run, and waits", || queue.pending_requests() == 1).await;
    round.runtime.shutdown_background();
    until("it is applied", || setup.database.position().version > before).await;
    setup.node.stop().await;
}
