//! What large work does while the node is crowded.

use super::{Setup, on};
use crate::database::backend::ConnectionBackend;
use crate::database::crowd::{Crowd, REST_MOST};
use crate::entry::Limits;
use crate::node;
use crate::sql::Role;
use futures::FutureExt;
use futures::future::join_all;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, mpsc};
use std::time::Duration;
use tokio::sync::oneshot;

/// A millisecond or a few.
const LONG: &str =
    "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 8000) SELECT max(i) FROM n";
const ENDLESS: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";

/// A node of two cores that is crowded, whatever the machine has and does.
async fn crowded(dir: &Path, change: impl FnOnce(&mut node::Options)) -> (Setup, Arc<Crowd>) {
    let setup = Setup::start(dir, |options| {
        options.cores = 2;
        change(options);
    })
    .await;
    let crowd = Arc::clone(setup.node.threads.crowd());
    crowd.stay_crowded(true);
    (setup, crowd)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_heavy_query_rests_only_on_a_crowded_node_and_still_ends() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let threads = &setup.node.threads;
    // Longer and longer ones, so that one is just heavy on any machine.
    let run_until = async |is_done: &dyn Fn() -> bool| {
        let mut rows = 10_000;
        while !is_done() {
            let sql = format!(
                "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {rows}) SELECT max(i) FROM n"
            );
            assert_eq!(setup.number(&sql).await, rows);
            rows += rows / 4;
        }
    };
    crowd.stay_crowded(false);
    run_until(&|| threads.gave_way() >= 3).await;
    assert_eq!(crowd.rested_micros(), 0);
    crowd.stay_crowded(true);
    run_until(&|| crowd.rested_micros() > 0).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn queries_that_are_not_heavy_rest_only_for_a_greedy_database_on_a_crowded_node() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let allowance = &setup.database.queue.allowance;
    let rests = async |sql: &str| {
        let before = crowd.rested_micros();
        setup.run(&[sql]).await.remove(0).expect("it runs");
        crowd.rested_micros() > before
    };
    crowd.stay_crowded(false);
    allowance.overdraw();
    assert!(!rests(LONG).await, "nobody needs the cores");
    crowd.stay_crowded(true);
    // The second one is a single operation of SQLite's.
    for sql in [LONG, "SELECT length(hex(zeroblob(2000000)))"] {
        allowance.overdraw();
        assert!(rests(sql).await, "{sql}");
    }
    super::until("it is forgiven", || !allowance.is_greedy(&crowd)).await;
    assert!(!rests(LONG).await, "it is within its allowance");
    assert_eq!(allowance.runs(), 0);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_short_statements_rest_as_a_long_one_does() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    // More and more of them, until they have rested longer than the one rest at a task's end can be.
    for count in (5..18).map(|power| 1 << power) {
        let texts = Vec::from_iter((0..count).map(|number| format!("SELECT {count} + {number}")));
        let before = crowd.rested_micros();
        setup.database.queue.allowance.overdraw();
        setup.run(&Vec::from_iter(texts.iter().map(String::as_str))).await;
        if Duration::from_micros(crowd.rested_micros() - before) > REST_MOST {
            return setup.node.stop().await;
        }
    }
    panic!("they rest at their end only");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_greedy_database_leaves_room_for_heavy_queries() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let threads = &setup.node.threads;
    let allowance = &setup.database.queue.allowance;
    crowd.stay_crowded(false);
    let is_held_back = || {
        let before = crowd.rested_micros();
        allowance.overdraw();
        // More than any machine does in the time of this loop.
        for _ in 0..100 {
            let _ = setup.database.pay_for(32 << 20).now_or_never();
        }
        allowance.overdraw();
        (allowance.is_spent(&crowd), crowd.rested_micros() > before)
    };
    assert_eq!(is_held_back(), (false, false));
    let (release, held) = mpsc::channel::<()>();
    let own = Arc::clone(&crowd);
    let heavy = move || {
        while !own.has_heavy() && held.try_recv() == Err(mpsc::TryRecvError::Empty) {}
        let _ = held.recv();
    };
    threads.submit(&setup.database.read_lane, heavy).expect("queued");
    super::until("it is heavy", || crowd.has_heavy()).await;
    assert_eq!(is_held_back(), (true, true));
    drop(release);
    super::until("it has ended", || !crowd.has_heavy()).await;
    assert_eq!(is_held_back(), (false, false));
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rests_leave_a_query_half_of_its_time() {
    const LIMIT: Duration = Duration::from_secs(1);
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |options| options.database.sql.statement_time = LIMIT).await;
    setup
        .run(&[ENDLESS])
        .await
        .remove(0)
        .expect_err("its time ends it");
    assert!(Duration::from_micros(crowd.rested_micros()) <= LIMIT / 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_writes_make_their_database_greedy() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    // All at once: the writer is busy however slow the disk is.
    let write = format!("INSERT INTO t (v) {LONG}");
    let writes = async || {
        setup.run(&[&write]).await.remove(0).expect("it runs");
        // One rest shows it. Those of all that wait would be longer, on a slow core, than the last of them may wait.
        if crowd.rested_micros() > 0 {
            crowd.stay_crowded(false);
        }
    };
    let mut rows = 0;
    while crowd.rested_micros() == 0 {
        assert!(rows < 10_000, "none has rested");
        rows += join_all((0..50).map(|_| writes())).await.len() as i64;
    }
    assert_eq!(setup.number("SELECT count(*) FROM t").await, rows);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn opening_a_connection_to_a_long_schema_is_work_like_any_other() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let tables: Vec<String> = (0..500)
        .map(|number| format!("CREATE TABLE t{number} (a, b, c)"))
        .collect();
    setup
        .run(&tables.iter().map(String::as_str).collect::<Vec<_>>())
        .await;
    let (before, queue) = (crowd.rested_micros(), Arc::clone(&setup.database.queue));
    queue.allowance.overdraw();
    let (done, opened) = oneshot::channel();
    let open = move || {
        let options = queue
            .options
            .connection(Role::Stream, &Limits::default(), &queue.quotas);
        let _ = done.send(ConnectionBackend::new(queue).open(options).map(drop));
    };
    setup
        .node
        .threads
        .submit(&setup.database.read_lane, open)
        .expect("queued");
    opened.await.expect("it runs").expect("it opens");
    assert!(crowd.rested_micros() > before);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_heavy_write_takes_no_rest() {
    let dir = tempfile::tempdir().expect("a folder");
    let limit = Duration::from_secs(1);
    let (setup, crowd) = crowded(dir.path(), |options| options.database.sql.statement_time = limit).await;
    let endless = format!("INSERT INTO t (v) {ENDLESS}");
    setup
        .run(&[&endless])
        .await
        .remove(0)
        .expect_err("its time ends it");
    assert_eq!(crowd.rested_micros(), 0);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_rests_of_a_turn_are_bounded() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let allowance = &setup.database.queue.allowance;
    let rested = || Duration::from_micros(crowd.rested_micros());
    let most = setup.database.options.writer_rest_max();
    let (stream, write) = (setup.stream(), format!("INSERT INTO t (v) {LONG}"));
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    for requests in 0.. {
        assert!(requests < 1000, "it has rested for {:?}", rested());
        let before = rested();
        allowance.overdraw();
        on(&stream, &[&write]).await.expect("it runs");
        if before >= most {
            break;
        }
    }
    assert_eq!(rested(), most, "its requests together");
    on(&stream, &["COMMIT"]).await.expect("it runs");
    for turns in 0.. {
        assert!(
            turns < 1000,
            "each turn of the shared writer anew: {:?}",
            rested()
        );
        allowance.overdraw();
        setup.run(&[&write]).await.remove(0).expect("it runs");
        if rested() > most * 2 {
            break;
        }
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn commits_from_some_pages_on_pause_a_greedy_database_and_those_of_a_row_do_not() {
    let dir = tempfile::tempdir().expect("a folder");
    let (setup, crowd) = crowded(dir.path(), |_| {}).await;
    let (counters, allowance) = (&setup.database.counters, &setup.database.queue.allowance);
    let pauses = async |bytes: u32| {
        let before = counters.pauses_micros.load(Relaxed);
        // What it wrote before is paid for in an hour.
        allowance.pay_for_written(1 << 35, 1 << 35, Duration::ZERO, &crowd);
        allowance.overdraw();
        let write = format!("INSERT INTO t (v) VALUES (randomblob({bytes}))");
        setup.run(&[&write]).await.remove(0).expect("it runs");
        counters.pauses_micros.load(Relaxed) > before
    };
    assert!(!pauses(100).await);
    // No other database writes. The last one goes in parts.
    for bytes in [40_000, 200_000, 3_000_000] {
        // It is forgiven where a commit takes a second.
        for writes in 0.. {
            assert!(writes < 100, "none of {bytes} bytes has paused");
            if pauses(bytes).await {
                break;
            }
        }
    }
    setup.node.stop().await;
}
