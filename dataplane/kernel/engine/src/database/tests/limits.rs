//! Tests that exceeding a limit returns a typed error and leaves no partial work.

use super::{Setup, on, run};
use crate::database::counters::Counted;
use crate::database::unpublished::Charge;
use crate::database::{Access, IdempotencyKey, Progress, RequestOptions, Work};
use futures::future::{join_all, maybe_done};
use orion_api::Code;
use orion_core::entry::Limits;
use orion_sqlite::sql::{Connection, Kind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

const COUNT: &str = "SELECT count(*) FROM t";

fn many(rows: usize, bytes: usize) -> String {
    format!(
        "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < {rows}) \
         INSERT INTO t (v) SELECT randomblob({bytes}) FROM n"
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_larger_than_an_entry_is_chunked_and_atomic() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let entries = &setup.node.disk().counters().entries;
    let before = entries.load(Ordering::Relaxed);
    setup.run(&[&many(2_000, 4_000)]).await[0]
        .as_ref()
        .expect("inserted");
    let parts = entries.load(Ordering::Relaxed) - before;
    assert!(parts > 8, "8 MB went in {parts} entries");
    let version = setup.database.position().version;
    setup.run(&["UPDATE t SET v = randomblob(4000)"]).await[0]
        .as_ref()
        .expect("updated");
    assert_eq!(setup.database.position().version, version.next());
    let sum = "SELECT sum(id) + count(*) FROM t WHERE length(v) = 4000";
    let expected = setup.number(sum).await;
    let setup = setup.restart(dir.path()).await;
    assert_eq!(setup.number(sum).await, expected);
    let check = setup.run(&["PRAGMA integrity_check"]).await;
    let check = &check[0].as_ref().expect("it runs").rows;
    assert_eq!(*check, [[orion_api::Value::Text("ok".into())]]);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_beyond_its_limit_is_a_typed_error_and_leaves_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.sql.transaction_bytes = 2 << 20;
    })
    .await;
    let results = setup.run(&[&many(2_000, 4_000)]).await;
    let error = results[0].as_ref().expect_err("too large");
    assert_eq!(error.kind(), Kind::TooLarge, "{error:?}");
    assert_eq!(setup.number(COUNT).await, 0);
    setup.run(&[&many(100, 4_000)]).await[0]
        .as_ref()
        .expect("inserted");
    assert_eq!(setup.number(COUNT).await, 100);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn large_commits_of_all_databases_have_a_limit_together() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.overlay_node_bytes = 32 << 20
    })
    .await;
    let queue = &setup.database.queue;
    let unpublished = &queue.counters.unpublished;
    // Another database's, beyond the limit as it is alone.
    let mut others = Charge::new(unpublished);
    assert!(others.try_grow_to(80 << 20, 64 << 20));
    let (small, large) = (many(400, 4_000), many(1_000, 4_000));
    let refused = setup.try_run(&[&small, &large]).await.expect_err("no room");
    assert_eq!(refused.code, Code::Overloaded, "{refused}");
    assert_eq!((setup.number(COUNT).await, unpublished.bytes()), (0, 80 << 20));
    // What a stream has committed stays.
    let results = on(&setup.stream(), &[&small, &large]).await.expect("it runs");
    results[0].as_ref().expect("small beside the limit");
    let error = results[1].as_ref().expect_err("no room");
    assert!(error.message().contains("run it again later"), "{error:?}");
    assert_eq!(setup.number(COUNT).await, 400);
    others.shrink_to(50 << 20);
    setup.run(&[&large]).await[0].as_ref().expect("there is room");
    assert_eq!(unpublished.bytes(), 50 << 20, "what has landed counts no more");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_large_transaction_leaves_capacity_for_other_databases() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        (
            options.database.overlay_bytes,
            options.database.overlay_node_bytes,
        ) = (1 << 20, 4 << 20);
        // Nothing is materialized meanwhile.
        options.flush_bytes = u64::MAX;
    })
    .await;
    setup
        .node
        .create(None, "other", Limits::default(), None)
        .await
        .expect("created");
    let other = setup.node.databases.find("other").expect("there");
    setup.run(&[&many(1_200, 4_000)]).await[0]
        .as_ref()
        .expect("inserted");
    assert!(setup.node.groups.overlay_bytes() > 4 << 20);
    assert!(setup.database.queue.is_overlay_full() && !other.queue.is_overlay_full());
    run(&other, &["CREATE TABLE t AS SELECT randomblob(4000000)"])
        .await
        .expect("there is room");
    assert!(
        setup.node.groups.overlay_bytes_before(4 << 20) >= 4 << 20,
        "half of the limit is excused"
    );
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn many_idle_connections_keep_few_pages() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    setup.run(&[&many(400, 4_000)]).await[0]
        .as_ref()
        .expect("inserted");
    let heap = async |options| {
        setup
            .database
            .run(Heap(0), &options)
            .await
            .expect("it runs")
            .work
            .0
    };
    assert_eq!(setup.number(COUNT).await, 400);
    assert!(
        heap(Default::default()).await < 300 << 10,
        "a reader only borrows pages"
    );
    // A request with a key runs on the writer.
    let kept = async |key: &str| {
        let scanned = setup.run(&["DELETE FROM t WHERE length(v) = 0"]).await;
        scanned[0].as_ref().expect("it runs");
        heap(RequestOptions {
            idempotency: Some(IdempotencyKey {
                key: key.to_owned(),
                request_hash: [1; 32],
            }),
            ..RequestOptions::default()
        })
        .await
    };
    assert!(kept("alone").await > 1 << 20);
    let others = [(); 100].map(|()| Counted::new(&setup.database.counters.readers));
    assert!(kept("crowded").await < 300 << 10);
    drop(others);
    setup.node.stop().await;
}

/// Finds out what a connection that was idle has of the heap.
struct Heap(u64);

impl Work for Heap {
    fn statements(&self, _: &mut dyn FnMut(&str)) {}

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        self.0 = connection.memory_used();
        Progress::Done
    }

    fn restart(&mut self) {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_waiter_is_not_woken_by_each_commit() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (group, checks) = (&setup.node.home.group, AtomicU64::new(0));
    let end = group.applied_index().0 + 1000;
    let waits = group.wait_applied_for_client(|| {
        checks.fetch_add(1, Ordering::Relaxed);
        group.applied_index().0 >= end
    });
    let writes = async {
        for _ in 0..1000 {
            setup.run(&["INSERT INTO t (v) VALUES (1)"]).await;
        }
    };
    let began = std::time::Instant::now();
    tokio::join!(waits, writes);
    // Some dozens until they are a tenth of a second apart.
    let most = 100 + began.elapsed().as_millis() as u64 / 100;
    assert!(checks.into_inner() <= most);
    setup.node.stop().await;
}

/// All that a request commits is in memory until its end.
#[tokio::test(flavor = "multi_thread")]
async fn many_transactions_of_one_request_have_the_limit_of_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.sql.transaction_bytes = 2 << 20;
        options.database.entry_bytes = 1 << 20;
    })
    .await;
    let insert = many(100, 4_000);
    let results = setup.run(&[insert.as_str(); 20]).await;
    let taken = results.iter().take_while(|result| result.is_ok()).count();
    assert!((4..8).contains(&taken), "{taken} of 400 kB each");
    let error = results[taken].as_ref().expect_err("too large");
    assert_eq!(error.kind(), Kind::TooLarge, "{error:?}");
    assert_eq!(
        setup.number(COUNT).await,
        100 * taken as i64,
        "what was taken is there"
    );
    setup.run(&[&insert]).await[0].as_ref().expect("inserted");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_largest_number_is_no_limit_of_a_transaction() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.sql.transaction_bytes = u64::MAX
    })
    .await;
    setup.run(&[&many(1000, 4_000)]).await[0]
        .as_ref()
        .expect("inserted");
    setup.node.stop().await;
}

/// Its overlay holds 64 KiB, and never becomes smaller.
async fn without_object_store(dir: &Path) -> Setup {
    let setup = Setup::start(dir, |options| {
        options.database.overlay_bytes = 64 << 10;
        options.database.overlay_wait = Duration::from_millis(100);
    })
    .await;
    orion_testkit::away::replace_by_file(&dir.join("objects"));
    setup
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_arrive_together_do_not_pass_the_limit_of_the_overlay() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = without_object_store(dir.path()).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let insert = many(1, 1_200_000);
    let insert = [insert.as_str()];
    let clients = futures::future::join_all((0..8).map(|_| setup.try_run(&insert)));
    let all_wait = async {
        setup.until_waiting(8).await;
        stream.close();
    };
    let (told, ()) = tokio::join!(clients, all_wait);
    let refused: Vec<_> = told.into_iter().filter_map(Result::err).collect();
    assert!(
        refused.iter().all(|error| error.code == Code::Overloaded),
        "{refused:?}"
    );
    let taken = 8 - refused.len() as i64;
    assert!((1..=2).contains(&taken), "{taken} were taken");
    assert_eq!(setup.number(COUNT).await, taken);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_that_holds_the_write_lock_does_not_exceed_the_overlay_limit() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = without_object_store(dir.path()).await;
    let stream = setup.stream();
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let round = [&many(100, 1_000), "COMMIT", "BEGIN IMMEDIATE"];
    on(&stream, &round).await.expect("there is room");
    assert_eq!(
        on(&stream, &round).await.expect_err("full").code,
        Code::Overloaded
    );
    assert_eq!(setup.number(COUNT).await, 100);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_overlay_refuses_writes_until_the_object_store_is_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = without_object_store(dir.path()).await;
    setup.run(&[&many(100, 1_000)]).await[0]
        .as_ref()
        .expect("inserted");
    let error = setup.try_run(&[&many(1, 10)]).await.expect_err("full");
    assert_eq!(error.code, Code::Overloaded);
    assert_eq!(setup.number(COUNT).await, 100, "reads go on");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_queue_refuses_more_and_those_in_it_are_served() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.waiting_max = 4).await;
    let (stream, late) = (setup.stream(), setup.stream());
    on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let insert = "INSERT INTO t (v) VALUES (1)";
    // Known to write, so that none of them runs on a reader first.
    let clients: Vec<_> = (0..4)
        .map(|_| {
            let database = Arc::clone(&setup.database);
            tokio::spawn(async move { run(&database, &[insert]).await })
        })
        .collect();
    setup.until_waiting(4).await;
    let error = setup.try_run(&[insert]).await.expect_err("full");
    assert_eq!(error.code, Code::Overloaded);
    let error = on(&late, &[insert]).await.expect_err("full for streams too");
    assert_eq!(error.code, Code::Overloaded);
    stream.close();
    for client in clients {
        client.await.expect("no panic").expect("it runs");
    }
    assert_eq!(setup.number(COUNT).await, 4);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn changed_limits_hold_at_once_for_connections_that_are_open() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let (first, stream) = (setup.stream(), setup.stream());
    setup.run(&[&many(100, 1_000)]).await[0]
        .as_ref()
        .expect("inserted");
    let large = "SELECT sum(length(v)), group_concat(hex(v)) FROM t";
    for result in [
        &setup.run(&[large]).await[0],
        &on(&stream, &[large]).await.expect("it runs")[0],
    ] {
        assert!(result.is_ok(), "{result:?}");
    }
    let limits = Limits {
        result_bytes: 10_000,
        transaction_bytes: 100_000,
        streams: 2,
        ..Limits::default()
    };
    let info = setup
        .node
        .change_limits("app", |_| limits)
        .await
        .expect("changed");
    assert_eq!(info.limits, limits);
    for result in [
        &setup.run(&[large]).await[0],
        &on(&stream, &[large]).await.expect("it runs")[0],
    ] {
        let error = result.as_ref().expect_err("too large now");
        assert_eq!(error.kind(), Kind::TooLarge, "{error}");
    }
    let error = setup
        .run(&[&many(200, 1_000)])
        .await
        .remove(0)
        .expect_err("too large now");
    assert_eq!(error.kind(), Kind::TooLarge, "{error}");
    let error = setup
        .database
        .open_stream(Access::Write)
        .map(drop)
        .expect_err("one too many now");
    assert_eq!(error.code, Code::Quota);
    drop((first, stream));
    let setup = setup.restart(dir.path()).await;
    let info = setup.node.get("app").expect("there");
    assert_eq!(info.limits, limits, "after a restart");
    let wider = |before: &Limits| Limits {
        result_bytes: 0,
        ..*before
    };
    setup.node.change_limits("app", wider).await.expect("changed");
    setup.run(&[large]).await[0].as_ref().expect("large enough again");
    let missing = setup.node.change_limits("nothing", |limits| *limits).await;
    assert_eq!(
        missing.map(drop).expect_err("not there").code(),
        Code::DatabaseNotFound
    );
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_that_wait_hold_no_reader() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.read_threads_max = 1).await;
    let not_inline = ["SELECT length(randomblob(100000))"];
    let mut reads: Vec<_> = (0..40)
        .map(|_| Box::pin(maybe_done(setup.run(&not_inline))))
        .collect();
    for read in &mut reads {
        let _ = futures::poll!(read);
    }
    super::until("all have run", || setup.database.read_lane.waiting() == 0).await;
    let counters = setup.node.databases.counters();
    // One for the SQL thread, and one for the tries on this one.
    assert!(counters.readers.load(Ordering::Relaxed) <= 2);
    join_all(reads).await;
    assert_eq!(counters.reads.load(Ordering::Relaxed), 40);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_node_keeps_no_more_readers_than_its_limit() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.readers_node_max = 3).await;
    for i in 0..10 {
        let name = format!("db-{i}");
        let created = setup.node.create(None, &name, Limits::default(), None).await;
        created.expect("created");
        let database = setup.node.databases.find(&name).expect("there");
        for _ in 0..2 {
            let results = run(&database, &["SELECT 1"]).await.expect("it runs");
            results[0].as_ref().expect("a row");
        }
    }
    let readers = &setup.node.databases.counters().readers;
    assert_eq!(readers.load(Ordering::Relaxed), 3);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_page_versions_do_not_fill_the_cache() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    for _ in 0..100 {
        setup.run(&["INSERT INTO t (v) VALUES (randomblob(100))"]).await;
    }
    let pages = u64::from(setup.database.entry.published.load().extent.page_count);
    let cached = setup.node.home.group.pages.cache.bytes();
    assert!(cached <= pages * (4096 + 128), "{cached} bytes for {pages} pages");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_after_a_change_of_limits_may_wait_for_the_object_store() {
    let dir = tempfile::tempdir().expect("a folder");
    // No page is in memory, but those that connections keep.
    let setup = Setup::start(dir.path(), |options| options.page_cache_bytes = 1).await;
    for statement_ms in [10_000, 20_000, 30_000] {
        // A new text has no hint, so it is tried inline.
        let insert = format!("INSERT INTO t (v) VALUES ({statement_ms})");
        setup.run(&[&insert]).await[0].as_ref().expect("inserted");
        setup.materialize().await;
        let change = |before: &Limits| Limits {
            statement_ms,
            ..*before
        };
        setup.node.change_limits("app", change).await.expect("changed");
    }
    assert_eq!(setup.number(COUNT).await, 3);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_does_not_grow_past_its_size_and_can_always_shrink() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let limit = async |database_bytes| {
        let limits = Limits {
            database_bytes,
            ..Limits::default()
        };
        setup
            .node
            .change_limits("app", |_| limits)
            .await
            .expect("changed");
    };
    limit(200_000).await;
    setup.run(&[&many(100, 1_000)]).await.remove(0).expect("it fits");
    let refused = setup.run(&[&many(100, 1_000)]).await.remove(0);
    assert_eq!(refused.expect_err("it does not").kind(), Kind::Full);
    assert_eq!(setup.number(COUNT).await, 100);
    limit(50_000).await;
    setup
        .run(&["DELETE FROM t"])
        .await
        .remove(0)
        .expect("over its limit");
    assert_eq!(setup.number(COUNT).await, 0);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_statement_ends_at_its_databases_own_time_limit() {
    let dir = tempfile::tempdir().expect("a folder");
    let hour = Duration::from_secs(3600);
    let setup = Setup::start(dir.path(), |options| options.database.sql.statement_time = hour).await;
    let limits = Limits {
        statement_ms: 50,
        ..Limits::default()
    };
    setup
        .node
        .change_limits("app", |_| limits)
        .await
        .expect("changed");
    let endless = ["WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT max(i) FROM n"];
    // Before the ten seconds that the script itself has.
    let ended = tokio::time::timeout(Duration::from_secs(9), setup.run(&endless)).await;
    let error = ended.expect("it ends").remove(0).expect_err("without a result");
    assert_eq!(error.kind(), Kind::Deadline, "{error}");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_database_keeps_nothing_open_and_is_served_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.idle_after = Duration::from_millis(100);
        options.page_cache_bytes = 1;
    })
    .await;
    setup.run(&[&many(100, 1_000)]).await.remove(0).expect("inserted");
    setup.materialize().await;
    assert_eq!(setup.number(COUNT).await, 100);
    let node = Arc::clone(&setup.node);
    let (counters, bases) = (node.databases.counters(), &node.home.group.pages.bases);
    let open = || {
        let connections = [&counters.readers, &counters.writers].map(|count| count.load(Ordering::Relaxed));
        [
            bases.open_readers(),
            node.databases.open_count(),
            connections[0],
            connections[1],
        ]
    };
    assert_eq!(open(), [1; 4]);
    drop(setup);
    super::until("all is closed", || open() == [0; 4]).await;
    let setup = Setup::of(Arc::clone(&node));
    setup.run(&[&many(1, 1_000)]).await.remove(0).expect("inserted");
    assert_eq!(setup.number(COUNT).await, 101);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_beyond_the_nodes_limit_are_not_kept() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.writers_node_max = 2).await;
    let writers = &setup.node.databases.counters().writers;
    for name in ["a", "b", "c", "d"] {
        let created = setup.node.create(None, name, Limits::default(), None).await;
        created.expect("created");
        let database = setup.node.databases.find(name).expect("there");
        for sql in ["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"] {
            let mut results = super::run(&database, &[sql]).await.expect("it runs");
            results.remove(0).expect(sql);
        }
        super::until("its driver has ended", || database.queue.is_idle()).await;
        assert!(writers.load(Ordering::Relaxed) <= 2, "after {name}");
    }
    // One that is kept does not pay for another's that is open for a moment.
    let _passing = Counted::new(writers);
    setup.run(&[&many(1, 10)]).await.remove(0).expect("inserted");
    super::until("its driver has ended", || setup.database.queue.is_idle()).await;
    assert_eq!(writers.load(Ordering::Relaxed), 3);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_database_releases_its_overlay() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.idle_after = Duration::from_millis(100);
    })
    .await;
    setup.run(&[&many(300, 1_000)]).await.remove(0).expect("inserted");
    let slots: Vec<_> = {
        let snapshot = setup.database.entry.published.load();
        snapshot.slots().map(|(_, slot)| Arc::downgrade(slot)).collect()
    };
    setup.materialize().await;
    // The database stays open, because this has it at hand.
    let are_freed = || slots.iter().all(|slot| slot.strong_count() == 0);
    super::until("its changes are freed", are_freed).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readers_leave_streams_to_writers() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| options.database.streams_max = 8).await;
    let all = |access| std::iter::from_fn(|| setup.database.open_stream(access).ok()).collect::<Vec<_>>();
    let streams = [all(Access::Read), all(Access::Write)];
    assert_eq!(streams.map(|streams| streams.len()), [6, 2]);
    setup.node.stop().await;
}
