//! Interactive transactions.

use super::{Setup, number, on, run, until};
use crate::database::{IdempotencyKey, Progress, RequestOptions, Work};
use bytes::Bytes;
use orion_api::Code;
use orion_core::entry::{Commit, CommitBody, Kind};
use orion_core::page::PageSize;
use orion_sqlite::sql::{Args, Budget, Connection, Role};
use std::sync::Arc;
use std::sync::mpsc as blocking;
use std::time::Duration;
use tokio::sync::mpsc;

const INSERT: &str = "INSERT INTO t (v) VALUES (1)";
const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_holds_the_write_lock_and_others_wait_for_its_end() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(
        &stream,
        &["BEGIN IMMEDIATE", "INSERT INTO t (id, v) VALUES (7, 'stream')"],
    )
    .await
    .expect("it runs");
    let database = Arc::clone(&setup.database);
    let other =
        tokio::spawn(async move { run(&database, &["INSERT INTO t (v) SELECT max(id) FROM t"]).await });
    let (second, ended) = (setup.stream(), setup.database.queue.waiting());
    assert!(ended <= 1);
    let second = tokio::spawn(async move { on(&second, &[INSERT]).await });
    setup.until_waiting(2).await;
    assert_eq!(setup.number(COUNT).await, 0, "nobody sees what is not committed");
    on(&stream, &["COMMIT"]).await.expect("it runs")[0]
        .as_ref()
        .expect("committed");
    other.await.expect("no panic").expect("it runs")[0]
        .as_ref()
        .expect("inserted");
    second.await.expect("no panic").expect("it runs")[0]
        .as_ref()
        .expect("inserted");
    let seen = setup.number("SELECT count(*) FROM t WHERE v IN (7, 8)").await;
    assert_eq!(seen, 1, "it ran on top of the transaction");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_transaction_is_rolled_back_and_its_next_request_says_so() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.transaction_idle = Duration::from_millis(50);
    })
    .await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE", INSERT]).await.expect("it runs");
    // This gets the write lock only after the watchdog has taken it from the stream.
    setup.run(&[INSERT]).await[0].as_ref().expect("inserted");
    // A client that ignores the first error must not autocommit its later statements.
    for sql in [INSERT, COUNT, "COMMIT"] {
        let results = on(&stream, &[sql]).await.expect("the stream goes on");
        let error = results[0].as_ref().expect_err("the transaction is gone");
        assert_eq!(error.code().name(), "TRANSACTION_TIMEOUT", "{sql}");
    }
    let results = on(&stream, &[COUNT]).await.expect("the stream goes on");
    assert_eq!(number(&results[0]), 1, "what the transaction wrote is not there");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_keeps_its_pragmas_when_its_transaction_is_over() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.transaction_idle = Duration::from_millis(50);
    })
    .await;
    let stream = setup.stream();
    let rebuild = ["PRAGMA foreign_keys=OFF", "BEGIN IMMEDIATE", INSERT];
    on(&stream, &rebuild).await.expect("it runs");
    setup.run(&[INSERT]).await[0].as_ref().expect("inserted");
    let rest = on(&stream, &[INSERT, "ROLLBACK", "PRAGMA foreign_keys", COUNT]).await;
    let results = rest.expect("the stream goes on");
    let error = results[0].as_ref().expect_err("the transaction is gone");
    assert_eq!(error.code().name(), "TRANSACTION_TIMEOUT");
    results[1].as_ref().expect("it is ended");
    assert_eq!((number(&results[2]), number(&results[3])), (0, 1));
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_commit_does_not_wait_for_the_end_of_a_transaction() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.transaction_idle = Duration::from_secs(3600);
    })
    .await;
    let stream = setup.stream();
    let both = on(&stream, &[INSERT, "BEGIN IMMEDIATE"]);
    let both = tokio::time::timeout(Duration::from_secs(30), both).await;
    let results = both.expect("in time").expect("it runs");
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_is_never_idle_ends_all_the_same() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.transaction_idle = Duration::from_secs(3600);
        options.database.transaction_total = Duration::from_millis(200);
    })
    .await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let goes_on = async {
        loop {
            let results = on(&stream, &[INSERT]).await.expect("the stream goes on");
            if let Err(error) = &results[0] {
                return error.code();
            }
        }
    };
    let ended = tokio::time::timeout(Duration::from_secs(30), goes_on).await;
    assert_eq!(ended.expect("it ends").name(), "TRANSACTION_TIMEOUT");
    assert_eq!(setup.number(COUNT).await, 0);
    setup.run(&[INSERT]).await[0]
        .as_ref()
        .expect("others have their turn");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn transactions_that_keep_too_much_of_old_versions_are_rolled_back() {
    const REWRITE: &str = "REPLACE INTO t VALUES (1, randomblob(300000))";
    for is_materialized in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let setup = Setup::start(dir.path(), |options| {
            options.database.transaction_idle = Duration::from_secs(3600);
            options.database.transaction_total = Duration::from_secs(3600);
            options.database.overlay_node_bytes = 1_100_000;
        })
        .await;
        let keeps_little = setup.stream();
        on(&keeps_little, &["BEGIN", COUNT]).await.expect("it runs");
        // However many read one version, it is there once.
        let mut versions = Vec::new();
        for _ in 0..6 {
            setup.run(&[REWRITE]).await[0].as_ref().expect("written");
            let streams = [setup.stream(), setup.stream()];
            for stream in &streams {
                on(stream, &["BEGIN", COUNT]).await.expect("it runs");
            }
            versions.push(streams);
            if is_materialized {
                setup.materialize().await;
            }
        }
        // The limit allows three versions besides the newest.
        let (old, new) = versions.split_at(2);
        for stream in old.iter().flatten() {
            until("it is rolled back", || stream.is_autocommit()).await;
            let results = on(stream, &[COUNT]).await.expect("the stream goes on");
            let error = results[0].as_ref().expect_err("the transaction is gone");
            assert_eq!(error.code().name(), "TRANSACTION_TIMEOUT");
        }
        for stream in new.iter().flatten() {
            assert_eq!(number(&on(stream, &[COUNT]).await.expect("it runs")[0]), 1);
        }
        assert_eq!(number(&on(&keeps_little, &[COUNT]).await.expect("it runs")[0]), 0);
        setup.node.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_has_read_an_older_version_cannot_write() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN", COUNT]).await.expect("it runs");
    setup.run(&[INSERT]).await;
    let results = on(&stream, &[INSERT]).await.expect("it runs");
    let error = results[0].as_ref().expect_err("refused");
    assert_eq!(error.extended_name(), Some("SQLITE_BUSY_SNAPSHOT"), "{error}");
    let results = on(&stream, &["ROLLBACK", "BEGIN", COUNT, INSERT, "COMMIT"])
        .await
        .expect("it runs");
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(setup.number(COUNT).await, 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_has_read_the_newest_version_upgrades() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN", COUNT]).await.expect("it runs");
    let results = on(&stream, &[INSERT, COUNT, "COMMIT"]).await.expect("it runs");
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(number(&results[1]), 1);
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_has_read_nothing_writes_on_the_newest_version() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN"]).await.expect("it runs");
    setup.run(&[INSERT]).await;
    let results = on(&stream, &[INSERT, COUNT, "COMMIT"]).await.expect("it runs");
    assert!(results.iter().all(Result::is_ok), "{results:?}");
    assert_eq!(number(&results[1]), 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pinned_reader_sees_its_version_through_writes_and_materialization() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    const SUM: &str = "SELECT sum(length(v)) + count(*) FROM t";
    let fill = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 300) \
                INSERT INTO t (v) SELECT hex(randomblob(200)) FROM n";
    setup.run(&[fill]).await;
    let stream = setup.stream();
    let before = number(&on(&stream, &["BEGIN", SUM]).await.expect("it runs")[1]);
    for round in 0..5 {
        setup
            .run(&[
                "UPDATE t SET v = v || 'x' WHERE id % 3 = 0",
                fill,
                "DELETE FROM t WHERE id % 5 = 1",
            ])
            .await;
        if round % 2 == 0 {
            let entry = setup.node.home.group.catalog.find("app").expect("there");
            let mut open = None;
            orion_group::materialize::materialize(&setup.node.home.group, &entry, &mut open)
                .await
                .expect("materialized");
        }
        // Not from SQLite's own cache.
        let results = on(&stream, &["PRAGMA shrink_memory", SUM])
            .await
            .expect("it runs");
        results[0].as_ref().expect("the cache is empty");
        let now = number(&results[1]);
        assert_eq!(now, before, "round {round}");
    }
    let results = on(&stream, &["PRAGMA integrity_check", "COMMIT", SUM])
        .await
        .expect("it runs");
    assert_eq!(
        results[0].as_ref().expect("it runs").rows,
        [[orion_api::Value::Text("ok".into())]]
    );
    assert_ne!(number(&results[2]), before);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_closed_stream_releases_the_write_lock() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE", INSERT]).await.expect("it runs");
    stream.close();
    setup.run(&[INSERT]).await[0].as_ref().expect("inserted");
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

/// Another leader commits something that changes no page.
async fn overtake(setup: &Setup) {
    let snapshot = setup.database.entry.published.load_full();
    let body = CommitBody {
        database: Bytes::copy_from_slice(snapshot.database.as_bytes()),
        epoch: snapshot.epoch.0,
        base_version: snapshot.version.0,
        page_count: snapshot.extent.page_count,
        page_size: snapshot.extent.page_size.map_or(0, PageSize::bytes),
        ..CommitBody::default()
    };
    let (commit, _) = Commit::link(snapshot.chain, &body);
    let group = &setup.node.home.group;
    group.write(Kind::Commit(commit)).await.expect("applied");
}

/// As where this node has lost the lead of its group and won it back, while the transaction was open.
#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_another_leader_has_overtaken_cannot_commit() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE", INSERT]).await.expect("it runs");
    overtake(&setup).await;
    let results = on(&stream, &["COMMIT"]).await.expect("it runs");
    let error = results[0].as_ref().expect_err("refused");
    assert_eq!(error.extended_name(), Some("SQLITE_ABORT_ROLLBACK"), "{error}");
    assert_eq!(setup.number(COUNT).await, 0);
    on(&stream, &[INSERT]).await.expect("it runs")[0]
        .as_ref()
        .expect("on top of both");
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_loses_the_write_lock_when_leadership_is_lost() {
    let dir = tempfile::tempdir().expect("a folder");
    let hour = Duration::from_secs(3600);
    let setup = Setup::start(dir.path(), |options| options.database.transaction_idle = hour).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE", INSERT]).await.expect("it runs");
    let deposed = async {
        setup.until_waiting(1).await;
        setup.node.home.group.retire("another one leads".into());
    };
    let (behind, ()) = tokio::join!(setup.try_run(&[INSERT]), deposed);
    let error = behind.expect_err("nobody leads");
    assert!(
        error.code == Code::NotLeader && error.elsewhere.is_some(),
        "{error}"
    );
    let results = on(&stream, &[INSERT, "ROLLBACK", COUNT])
        .await
        .expect("the stream goes on");
    let error = results[0].as_ref().expect_err("its transaction is over");
    assert_eq!(error.extended_name(), Some("SQLITE_ABORT_ROLLBACK"), "{error}");
    assert!(results[1].is_ok(), "{results:?}");
    assert!(
        results[2].is_err(),
        "nobody confirms that this copy is the newest"
    );
    setup.node.stop().await;
}

/// Waits and then writes a row. It does not run inline.
struct WritesLate {
    looked: mpsc::UnboundedSender<()>,
    goes_on: blocking::Receiver<()>,
}

impl WritesLate {
    /// Where it must run, if not here.
    fn forward_target(&self, connection: &Connection) -> Option<Progress> {
        let thread = std::thread::current();
        let has_time = thread.name().is_some_and(|name| name.starts_with("orion-sql"));
        match connection.options().role == Role::Writer {
            false => Some(Progress::NeedsWriteLock),
            true if !has_time => Some(Progress::MustBlock),
            true => None,
        }
    }

    fn wait(&self) {
        let _ = self.looked.send(());
        let _ = self.goes_on.recv_timeout(Duration::from_secs(20));
    }
}

impl Work for WritesLate {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit(INSERT);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        if let Some(elsewhere) = self.forward_target(connection) {
            return elsewhere;
        }
        self.wait();
        let mut budget = Budget::lasting(Duration::from_secs(60), 1 << 20);
        let result = connection.execute(INSERT, &Args::NONE, true, &mut budget);
        result.expect("inserted");
        Progress::Done
    }

    fn restart(&mut self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_another_leader_used_meanwhile_is_not_used_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (looked, mut checks) = mpsc::unbounded_channel();
    let (go_on, goes_on) = blocking::channel();
    let database = Arc::clone(&setup.database);
    let client = tokio::spawn(async move {
        let options = RequestOptions {
            idempotency: Some(IdempotencyKey {
                key: "one".into(),
                request_hash: [1; 32],
            }),
            ..RequestOptions::default()
        };
        let work = WritesLate { looked, goes_on };
        database.run(work, &options).await.map(drop)
    });
    checks.recv().await.expect("the key was looked for");
    overtake(&setup).await;
    go_on.send(()).expect("it waits");
    let error = client.await.expect("no panic").expect_err("not applied");
    assert_eq!(error.code, Code::NotLeader, "{error}");
    assert_eq!(setup.number(COUNT).await, 0);
    setup.node.stop().await;
}

/// One transaction that reads, waits, and writes.
struct WritesAfterReading(WritesLate);

impl Work for WritesAfterReading {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.0.statements(visit);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        if let Some(elsewhere) = self.0.forward_target(connection) {
            return elsewhere;
        }
        let mut budget = Budget::lasting(Duration::from_secs(60), 1 << 20);
        let mut run = |sql| connection.execute(sql, &Args::NONE, true, &mut budget);
        run("BEGIN").expect("begun");
        run(COUNT).expect("read");
        self.0.wait();
        run(INSERT).expect_err("something came between");
        run("ROLLBACK").expect("ended");
        Progress::Done
    }

    fn restart(&mut self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_another_leader_overtakes_is_not_told_that_it_is_busy() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (looked, mut checks) = mpsc::unbounded_channel();
    let (go_on, goes_on) = blocking::channel();
    let database = Arc::clone(&setup.database);
    let client = tokio::spawn(async move {
        let work = WritesAfterReading(WritesLate { looked, goes_on });
        database.run(work, &RequestOptions::default()).await.map(drop)
    });
    checks.recv().await.expect("it read");
    overtake(&setup).await;
    go_on.send(()).expect("it waits");
    let error = client.await.expect("no panic").expect_err("not applied");
    assert_eq!(error.code, Code::NotLeader, "{error}");
    setup.run(&[INSERT]).await[0]
        .as_ref()
        .expect("the next one is served");
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

/// Commits two rows, and waits after the first one until it may go on.
struct CommitsTwice {
    committed: mpsc::UnboundedSender<()>,
    goes_on: blocking::Receiver<()>,
    rows: usize,
}

impl Work for CommitsTwice {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        visit("commits twice");
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        while self.rows < 2 {
            if self.rows == 1 {
                let _ = self.goes_on.recv_timeout(Duration::from_secs(20));
            }
            let mut budget = Budget::lasting(Duration::from_secs(60), 1 << 20);
            let result = connection.execute(INSERT, &Args::NONE, true, &mut budget);
            if result.is_err() && connection.take_needs_write_lock() {
                return Progress::NeedsWriteLock;
            }
            result.expect("inserted");
            self.rows += 1;
            let _ = self.committed.send(());
        }
        Progress::Done
    }

    fn restart(&mut self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_whose_first_commit_is_applied_is_not_told_that_nothing_was() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (committed, mut commits) = mpsc::unbounded_channel();
    let (go_on, goes_on) = blocking::channel();
    let work = CommitsTwice {
        committed,
        goes_on,
        rows: 0,
    };
    let stream = setup.stream();
    let client = tokio::spawn(async move { stream.run(work, &RequestOptions::default()).await.map(drop) });
    commits.recv().await.expect("the first row");
    // Another client wakes the driver, which proposes it.
    let before = setup.database.position().version;
    let other = {
        let database = Arc::clone(&setup.database);
        tokio::spawn(async move { run(&database, &[INSERT]).await.map(drop) })
    };
    until("the first row is applied", || {
        setup.database.position().version > before
    })
    .await;
    other.abort();
    // From now on nothing is applied.
    setup.node.drop_database("app").await.expect("dropped");
    go_on.send(()).expect("it waits");
    commits.recv().await.expect("the second row");
    let error = client.await.expect("no panic").expect_err("not applied");
    assert_eq!(error.code, Code::CommitUnknown, "{error}");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_takes_over_a_connection_and_nothing_that_was_on_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| ()).await;
    let writers = || {
        setup
            .database
            .counters
            .writers
            .load(std::sync::atomic::Ordering::Relaxed)
    };
    let insert = "INSERT INTO t (v) VALUES (1)";
    let traces = "SELECT last_insert_rowid() + changes() + total_changes() + (SELECT count(*) FROM sqlite_temp_schema)";
    let (before, mut rows) = (writers(), 0);
    for (left, is_kept) in [
        (&["BEGIN", insert, "COMMIT"][..], true),
        (&[insert, "BEGIN READONLY", "COMMIT"], true),
        (&[insert, "BEGIN", "DROP TABLE t", "ROLLBACK"], true),
        (&[insert, "BEGIN", insert], false),
        (&[insert, "CREATE TEMP TABLE mine (x)"], false),
        (
            &[
                insert,
                "CREATE TRIGGER temp.x AFTER INSERT ON t BEGIN DELETE FROM t; END",
            ],
            false,
        ),
        (&[insert, "PRAGMA foreign_keys = OFF"], false),
    ] {
        let results = on(&setup.stream(), left).await.expect("it runs");
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        super::until("it is kept or closed", || {
            writers() == before + usize::from(is_kept)
        })
        .await;
        setup.run(&[insert]).await;
        rows += 2;
        let asked = [traces, "PRAGMA foreign_keys", "SELECT count(*) FROM t"];
        let found = on(&setup.stream(), &asked).await.expect("it runs");
        assert_eq!(
            found.iter().map(number).collect::<Vec<_>>(),
            [0, 1, rows],
            "{left:?}"
        );
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_writes_is_not_behind_streams_that_read() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.read_threads_max = 1).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    assert!(stream.holds_write_lock());
    let (release, held) = blocking::channel::<()>();
    let reads = move || held.recv().unwrap_or_default();
    let lane = &setup.database.stream_lane;
    setup.database.threads.submit(lane, reads).expect("queued");
    let commits = tokio::time::timeout(Duration::from_secs(20), on(&stream, &[INSERT, "COMMIT"]));
    commits.await.expect("it has a thread").expect("it runs");
    assert!(!stream.holds_write_lock());
    assert_eq!(setup.number(COUNT).await, 1);
    drop(release);
    setup.node.stop().await;
}
