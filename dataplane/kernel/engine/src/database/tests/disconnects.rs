//! Tests of clients that disconnect or time out while their request holds the write lock.

use super::{Setup, on, run, until};
use crate::database::{IdempotencyKey, Progress, Recorded, RequestOptions, Work};
use crate::node::tests::Script;
use orion_api::Code;
use orion_core::failpoints::Fault;
use orion_sqlite::sql::{Args, Budget, Connection, Kind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;

const INSERT: &str = "INSERT INTO t (v) VALUES (1)";
const ENDLESS: &str = "INSERT INTO t (v) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) \
                       SELECT i FROM n WHERE i < 0";
const COUNT: &str = "SELECT count(*) FROM t";

/// Commits a row, and then writes statements that do not end by themselves until one is interrupted.
struct Endless(mpsc::UnboundedSender<()>);

impl Work for Endless {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit(INSERT);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let mut execute = |sql| {
            let mut budget = Budget::lasting(Duration::from_secs(60), 1 << 20);
            connection.execute(sql, &Args::default(), true, &mut budget)
        };
        let failed = execute(INSERT).is_err();
        if failed && connection.take_needs_write_lock() {
            return Progress::NeedsWriteLock;
        }
        if failed && connection.take_needs_blocking() {
            return Progress::MustBlock;
        }
        let _ = self.0.send(());
        loop {
            let mut budget = Budget::lasting(Duration::from_secs(60), 1 << 20);
            let result = connection.execute(ENDLESS, &Args::default(), true, &mut budget);
            if connection.take_needs_blocking() {
                return Progress::MustBlock;
            }
            let kind = result.expect_err("it does not end").kind();
            if kind == Kind::Interrupted {
                let after = connection.execute(INSERT, &Args::default(), true, &mut budget);
                assert_eq!(after.expect_err("not begun").kind(), Kind::Interrupted);
                return Progress::Done;
            }
            assert_eq!(kind, Kind::Deadline);
        }
    }

    fn restart(&mut self) {}
}

fn keyed() -> RequestOptions {
    RequestOptions {
        idempotency: Some(IdempotencyKey {
            key: "k".to_owned(),
            request_hash: [1; 32],
        }),
        ..RequestOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_whose_client_left_is_interrupted_and_rolled_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    for options in [RequestOptions::default(), keyed()] {
        let before = setup.number(COUNT).await;
        let (sender, mut begun) = mpsc::unbounded_channel();
        let database = Arc::clone(&setup.database);
        let with = options.clone();
        let client = tokio::spawn(async move { database.run(Endless(sender), &with).await.map(drop) });
        begun.recv().await.expect("it runs");
        let next = {
            let database = Arc::clone(&setup.database);
            tokio::spawn(async move { run(&database, &[INSERT]).await })
        };
        setup.until_waiting(1).await;
        client.abort();
        next.await.expect("no panic").expect("it has the turn")[0]
            .as_ref()
            .expect("inserted");
        assert_eq!(setup.number(COUNT).await, before + 1, "{:?}", options.idempotency);
    }
    let script = crate::node::tests::Script::new(&[INSERT]);
    let again = setup.database.run(script, &keyed()).await.expect("it runs");
    assert_eq!(
        again.idempotency,
        Some(Recorded::StoredWithoutReply),
        "the key is free"
    );
    assert_eq!(setup.number(COUNT).await, 3);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_runs_too_long_is_interrupted_and_reports_nothing_applied() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        // The ordinary writes of this test have the same time, and must commit on a busy machine too.
        options.database.commit_deadline = Duration::from_secs(2);
        options.database.sql.statement_time = Duration::from_secs(2);
    })
    .await;
    let (sender, mut begun) = mpsc::unbounded_channel();
    let options = RequestOptions::default();
    let run = setup.database.run(Endless(sender), &options);
    let error = run.await.map(drop).expect_err("too long");
    assert_eq!(error.code, Code::TransactionTimeout, "{error}");
    begun.recv().await.expect("it ran");
    until("the turn is free", || setup.database.queue.is_idle()).await;
    assert_eq!(setup.number(COUNT).await, 0);
    setup.run(&[INSERT]).await[0].as_ref().expect("inserted");
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

/// Each unit commits twice. Whenever its client leaves, both are there or none is.
#[tokio::test(flavor = "multi_thread")]
async fn a_unit_whose_client_leaves_at_any_moment_is_there_whole_or_not_at_all() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let seed: u64 = rand::random();
    println!("seed {seed}");
    let clients = (0..300_u64).map(|id| {
        let database = Arc::clone(&setup.database);
        let client = tokio::spawn(async move {
            let sql = format!("INSERT INTO t (v) VALUES ({id})");
            run(&database, &[&sql, &sql]).await.is_ok()
        });
        async move {
            for _ in 0..(seed ^ (id * 0x9E37_79B9)) % 200 {
                tokio::task::yield_now().await;
            }
            if id % 3 > 0 {
                client.abort();
            }
            (id, matches!(client.await, Ok(true)))
        }
    });
    let answered = futures::future::join_all(clients).await;
    until("all is over", || setup.database.queue.is_idle()).await;
    let sql = "SELECT count(*) FROM (SELECT v FROM t GROUP BY v HAVING count(*) <> 2)";
    assert_eq!(setup.number(sql).await, 0, "nothing is there by half");
    for id in answered
        .into_iter()
        .filter_map(|(id, is_answered)| is_answered.then_some(id))
    {
        let sql = format!("SELECT count(*) FROM t WHERE v = {id}");
        assert_eq!(setup.number(&sql).await, 2, "{id} was acknowledged");
    }
    let check = setup.run(&["PRAGMA quick_check"]).await;
    let check = &check[0].as_ref().expect("it runs").rows;
    assert_eq!(*check, [[orion_api::Value::Text("ok".into())]]);
    let setup = setup.restart(dir.path()).await;
    assert_eq!(setup.number(sql).await, 0, "nor after a restart");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_finished_write_neither_waits_for_a_long_one_nor_fails_with_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let client = |sql: &'static str| {
        let database = Arc::clone(&setup.database);
        tokio::spawn(async move { run(&database, &[sql]).await })
    };
    let short = client(INSERT);
    setup.until_waiting(1).await;
    let endless = client(ENDLESS);
    setup.until_waiting(2).await;
    stream.close();
    short.await.expect("no panic").expect("it is applied")[0]
        .as_ref()
        .expect("inserted");
    assert!(!endless.is_finished());
    endless.abort();
    setup.run(&[INSERT]).await[0].as_ref().expect("inserted");
    assert_eq!(setup.number(COUNT).await, 2);
    setup.node.stop().await;
}

/// Holds something for as long as its request is held.
struct Holds {
    _held: Arc<()>,
}

impl Work for Holds {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit("holds");
    }

    fn resume(&mut self, _: &mut Connection) -> Progress {
        Progress::Done
    }

    fn restart(&mut self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_leaves_the_queue_cancels_its_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.read_threads_max = 1;
        options.database.transaction_idle = Duration::from_secs(60);
    })
    .await;
    let held = Arc::new(());
    let ask = |options: RequestOptions| {
        let (database, work) = (
            Arc::clone(&setup.database),
            Holds {
                _held: Arc::clone(&held),
            },
        );
        tokio::spawn(async move { database.run(work, &options).await.map(drop) })
    };
    let (stream, other) = (setup.stream(), setup.stream());
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it has the turn");
    let write = ask(keyed());
    let writes = tokio::spawn(async move { on(&other, &[INSERT]).await.map(drop) });
    setup.until_waiting(2).await;
    write.abort();
    writes.abort();
    setup.until_waiting(0).await;
    until("the write is gone", || Arc::strong_count(&held) == 1).await;

    let endless = {
        let database = Arc::clone(&setup.database);
        let sql = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n";
        tokio::spawn(async move { run(&database, &[sql]).await.map(drop) })
    };
    until("it has the only thread", || setup.database.threads.busy() == 1).await;
    let read = ask(RequestOptions::default());
    until("the read waits", || setup.database.read_lane.waiting() == 1).await;
    read.abort();
    until("it has left", || setup.database.read_lane.waiting() == 0).await;
    until("the read is gone", || Arc::strong_count(&held) == 1).await;
    assert!(!endless.is_finished());
    endless.abort();
    stream.close();
    setup.node.stop().await;
}

/// Says by its end that it was dropped.
struct Watched {
    script: Script,
    _alive: Arc<()>,
}

impl Work for Watched {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.script.statements(visit);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        self.script.resume(connection)
    }

    fn restart(&mut self) {
        self.script.restart();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn finished_work_of_a_client_that_left_is_discarded() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stalls = Fault::inject("log::sync_error", "pause", dir.path());
    let (database, alive) = (Arc::clone(&setup.database), Arc::new(()));
    let work = Watched {
        script: Script::new(&[INSERT]),
        _alive: Arc::clone(&alive),
    };
    let client = tokio::spawn(async move { database.run(work, &RequestOptions::default()).await.map(drop) });
    until("it is on its way", || {
        setup.node.home.group.proposals_in_flight() == 1
    })
    .await;
    client.abort();
    until("it is let go", || Arc::strong_count(&alive) == 1).await;
    drop(stalls);
    until("it is applied", || setup.database.queue.is_idle()).await;
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_commit_that_is_not_confirmed_in_time_is_unknown_and_goes_on() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.commit_deadline = Duration::from_secs(2);
    })
    .await;
    let stalls = Fault::inject("log::sync_error", "pause", dir.path());
    let error = setup.try_run(&[INSERT]).await.expect_err("nothing lands");
    assert_eq!(error.code, Code::CommitUnknown, "{error}");
    drop(stalls);
    until("it is applied", || setup.database.queue.is_idle()).await;
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pending_requests_are_bounded_while_no_proposal_completes() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        (options.database.waiting_max, options.database.merge_time) = (3, Duration::MAX);
    })
    .await;
    let queue = &setup.database.queue;
    let write = || {
        let database = Arc::clone(&setup.database);
        tokio::spawn(async move { run(&database, &[INSERT]).await })
    };
    let stalls = Fault::inject("log::sync_error", "pause", dir.path());
    let first = write();
    until("it is on its way", || {
        setup.node.home.group.proposals_in_flight() == 1
    })
    .await;
    first.abort();
    for merged in 1..=2 {
        let client = write();
        until("it has run", || {
            setup.database.counters.units.load(Ordering::Relaxed) == 2 + merged
        })
        .await;
        client.abort();
    }
    let last = write();
    until("it is in line, and nobody drives", || {
        queue.waiting() == 1 && !queue.is_driven()
    })
    .await;
    drop(stalls);
    last.await.expect("no panic").expect("it runs");
    assert_eq!(setup.number(COUNT).await, 4);
    setup.node.stop().await;
}
