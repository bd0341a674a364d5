//! The CPU quota on a running node.

use super::{Setup, on, run};
use crate::database::Database;
use crate::database::throttle::DEBT_MAX;
use crate::node;
use orion_core::entry::Limits;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

/// Takes a millisecond or a few.
const LONG: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 8000) SELECT max(i) FROM n";
const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";

/// A node with two databases. The quota is so small that a single time slice exceeds it.
struct TwoDatabases {
    setup: Setup,
    other: Arc<Database>,
}

impl TwoDatabases {
    async fn start(dir: &Path, change: impl FnOnce(&mut node::Options)) -> TwoDatabases {
        let setup = Setup::start(dir, |options| {
            options.database.cpu_quota_cores = 0.0001;
            options.database.sql.statement_time = Duration::from_secs(1);
            change(options);
        })
        .await;
        let created = setup.node.create(None, "other", Limits::default(), None).await;
        created.expect("created");
        let other = setup.node.databases.find("other").expect("there");
        TwoDatabases { setup, other }
    }

    fn slept(&self) -> Duration {
        Duration::from_micros(self.setup.database.counters.throttled_micros.load(Relaxed))
    }

    /// Runs `work` right after a request of the other database, and returns how long the throttle slept.
    async fn beside_other(&self, work: impl Future) -> Duration {
        self.other.queue.throttle.note_activity(Instant::now());
        let before = self.slept();
        work.await;
        self.slept() - before
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_over_its_quota_sleeps_only_beside_another_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = TwoDatabases::start(dir.path(), |_| {}).await;
    assert_eq!(node.setup.number(LONG).await, 8000);
    assert_eq!(node.slept(), Duration::ZERO, "it is alone");
    run(&node.other, &["SELECT 1"]).await.expect("it runs");
    let before = node.slept();
    assert_eq!(node.setup.number(LONG).await, 8000);
    assert!(node.slept() > before);
    node.setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_quota_nothing_sleeps() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = TwoDatabases::start(dir.path(), |options| options.database.cpu_quota_cores = 0.0).await;
    assert_eq!(node.beside_other(node.setup.number(LONG)).await, Duration::ZERO);
    node.setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn throttling_leaves_a_query_half_of_its_time() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = TwoDatabases::start(dir.path(), |_| {}).await;
    let query = async {
        let ended = node.setup.run(&[ENDLESS]).await.remove(0);
        ended.expect_err("its time limit ends it");
    };
    assert_eq!(node.beside_other(query).await, Duration::from_millis(500));
    node.setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_short_statements_are_throttled_like_a_long_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let limit = |options: &mut node::Options| options.database.sql.statement_time = 30 * DEBT_MAX;
    let node = TwoDatabases::start(dir.path(), limit).await;
    let texts = Vec::from_iter((0..2000).map(|number| format!("SELECT {number}")));
    let texts = Vec::from_iter(texts.iter().map(String::as_str));
    // One sleep at the end of the request could not be longer than the largest debt.
    let keep_active = async {
        while node.slept() <= DEBT_MAX {
            node.other.queue.throttle.note_activity(Instant::now());
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    };
    tokio::select! {
        () = keep_active => {}
        _ = node.setup.run(&texts) => panic!("it slept for only {:?}", node.slept()),
    }
    node.setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_holder_of_the_write_lock_sleeps_for_a_bounded_time() {
    let dir = tempfile::tempdir().expect("a folder");
    let limit = |options: &mut node::Options| options.database.sql.statement_time = Duration::from_secs(30);
    let node = TwoDatabases::start(dir.path(), limit).await;
    let most = node.setup.database.options.writer_sleep_max();
    let (stream, write) = (node.setup.stream(), format!("INSERT INTO t (v) {LONG}"));
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let mut slept = Duration::ZERO;
    for _ in 0..3 {
        let request = async { on(&stream, &[&write]).await.expect("it runs") };
        slept += node.beside_other(request).await;
    }
    assert_eq!(slept, most, "for the whole transaction");
    on(&stream, &["COMMIT"]).await.expect("it runs");
    let slept = node.beside_other(node.setup.run(&[&write])).await;
    assert_eq!(slept, most, "the next holder has a new bound");
    assert_eq!(node.setup.number("SELECT count(*) FROM t").await, 4);
    node.setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_bodies_wait_and_small_ones_do_not() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = TwoDatabases::start(dir.path(), |_| {}).await;
    let database = &node.setup.database;
    assert_eq!(node.beside_other(database.pay_for(1000)).await, Duration::ZERO);
    let began = Instant::now();
    let slept = node.beside_other(database.pay_for(1 << 20)).await;
    assert!(slept > DEBT_MAX / 2 && began.elapsed() >= slept, "{slept:?}");
    node.setup.node.stop().await;
}
