//! Tests that a request with an idempotency key runs once, and that its retries get the same reply.

use super::{Database, Error, RequestOptions, Setup, until};
use crate::database::{Finished, IdempotencyKey, Progress, Recorded, Work};
use crate::node::tests::Script;
use bytes::Bytes;
use orion_api::Code;
use orion_sqlite::sql::Connection;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinHandle;

/// A script whose reply is kept, with so many bytes after it.
struct Keyed(Script, usize);

impl Work for Keyed {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.0.statements(visit);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        self.0.resume(connection)
    }

    fn restart(&mut self) {
        self.0.restart();
    }

    fn record(&self) -> Option<Bytes> {
        let ids = self.0.results.iter().map(|result| {
            let result = result.as_ref().ok()?;
            result.last_insert_rowid
        });
        let mut reply = format!("{:?}", ids.collect::<Vec<_>>());
        reply.extend(std::iter::repeat_n(' ', self.1));
        Some(reply.into())
    }
}

async fn keyed(database: &Database, key: &str, hash: u8, sql: &str) -> Result<Finished<Keyed>, Error> {
    keyed_work(database, key, hash, Keyed(Script::new(&[sql]), 0)).await
}

async fn keyed_work(database: &Database, key: &str, hash: u8, work: Keyed) -> Result<Finished<Keyed>, Error> {
    let options = RequestOptions {
        idempotency: Some(IdempotencyKey {
            key: key.to_owned(),
            request_hash: [hash; 32],
        }),
        ..RequestOptions::default()
    };
    database.run(work, &options).await
}

const INSERT: &str = "INSERT INTO t (v) VALUES (1)";

#[tokio::test(flavor = "multi_thread")]
async fn equal_keys_at_once_execute_once_and_all_get_the_reply() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    // All of them are queued before the first one runs.
    let stream = setup.stream();
    super::on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let clients: Vec<_> = (0..16).map(|_| send(&setup)).collect();
    setup.until_waiting(16).await;
    stream.close();
    let mut stored = 0;
    for client in clients {
        match recorded(client).await {
            Some(Recorded::Stored) => stored += 1,
            Some(Recorded::Replayed(reply)) => assert_eq!(reply, "[Some(1)]"),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(stored, 1);
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 1);
    setup.node.stop().await;
}

/// One entry would be 6 MiB: replies count for its size as pages do.
#[tokio::test(flavor = "multi_thread")]
async fn replies_that_are_kept_count_for_the_size_of_an_entry() {
    let dir = tempfile::tempdir().expect("a folder");
    // Nothing but its size ends an entry.
    let setup = Setup::start(dir.path(), |options| {
        options.database.merge_time = Duration::from_secs(60)
    })
    .await;
    let stream = setup.stream();
    super::on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    let clients: Vec<_> = (0..32)
        .map(|number| {
            let database = Arc::clone(&setup.database);
            let work = Keyed(Script::new(&[INSERT]), 200_000);
            tokio::spawn(async move { keyed_work(&database, &format!("k{number}"), 1, work).await })
        })
        .collect();
    setup.until_waiting(32).await;
    let before = setup.database.queue.database.published.load().version;
    stream.close();
    for client in clients {
        let finished = client.await.expect("no panic").expect("it runs");
        assert_eq!(finished.idempotency, Some(Recorded::Stored));
    }
    let entries = setup.database.queue.database.published.load().version.0 - before.0;
    assert!(entries >= 5, "{entries} entries");
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 32);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_is_remembered_over_a_restart_and_a_materialization() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut setup = Setup::start(dir.path(), |_| {}).await;
    keyed(&setup.database, "k", 1, INSERT).await.expect("it runs");
    for round in 0..2 {
        setup = setup.restart(dir.path()).await;
        let again = keyed(&setup.database, "k", 1, INSERT).await.expect("it runs");
        assert_eq!(
            again.idempotency,
            Some(Recorded::Replayed("[Some(1)]".into())),
            "round {round}"
        );
        let other = keyed(&setup.database, "k", 2, INSERT).await;
        let error = other.map(drop).expect_err("another request");
        assert_eq!(error.code, Code::IdempotencyConflict);
        setup.materialize().await;
    }
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_changed_nothing_is_not_remembered() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let failed = keyed(&setup.database, "k", 1, "INSERT INTO nowhere VALUES (1)")
        .await
        .expect("it runs");
    assert_eq!(failed.idempotency, Some(Recorded::Nothing));
    let without_effect: [&[&str]; 4] = [
        &["BEGIN IMMEDIATE", "SELECT * FROM t", "COMMIT"],
        &["PRAGMA journal_mode"],
        &["BEGIN", INSERT],
        &["BEGIN", INSERT, "ROLLBACK", "SELECT 1"],
    ];
    for statements in without_effect {
        let ran = keyed_work(&setup.database, "k", 1, Keyed(Script::new(statements), 0)).await;
        assert_eq!(
            ran.expect("it runs").idempotency,
            Some(Recorded::Nothing),
            "{statements:?}"
        );
    }
    let second = keyed(&setup.database, "k", 2, INSERT).await.expect("it runs");
    assert_eq!(second.idempotency, Some(Recorded::Stored));
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_beyond_the_limit_are_refused_until_others_expire() {
    let dir = tempfile::tempdir().expect("a folder");
    let few = |options: &mut crate::node::Options| options.database.keys_max = 5;
    let setup = Setup::start(dir.path(), few).await;
    for key in 0..5 {
        let finished = keyed(&setup.database, &format!("k{key}"), 1, INSERT).await;
        assert_eq!(finished.expect("it runs").idempotency, Some(Recorded::Stored));
    }
    let refused = async |setup: &Setup| {
        let new = keyed(&setup.database, "new", 1, INSERT).await;
        let error = new.map(drop).expect_err("too many");
        assert_eq!(error.code, Code::Quota, "{error}");
        let known = keyed(&setup.database, "k3", 1, INSERT).await.expect("it runs");
        assert_eq!(known.idempotency, Some(Recorded::Replayed("[Some(4)]".into())));
        assert_eq!(setup.number("SELECT count(*) FROM t").await, 5);
    };
    refused(&setup).await;
    setup.materialize().await;
    refused(&setup).await;
    setup.node.stop().await;
    drop(setup);
    let mut options = crate::node::tests::options(dir.path());
    few(&mut options);
    let setup = Setup::of(crate::node::Node::start(options).await.expect("starts again"));
    refused(&setup).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_expired_key_is_free_and_its_record_leaves_the_base() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |options| {
        options.database.keys_max = 2;
        options.database.keys_kept_for = std::time::Duration::from_secs(2);
    })
    .await;
    for key in ["a", "b"] {
        keyed(&setup.database, key, 1, INSERT).await.expect("it runs");
    }
    setup.materialize().await;
    let in_the_base = async |setup: &Setup| {
        let at = setup.database.entry.published.load().checkpoint.clone();
        let at = at.expect("materialized");
        let bases = &setup.node.home.group.pages.bases;
        bases.record(&at, b"i/b").await.expect("it reads").is_some()
    };
    assert!(in_the_base(&setup).await);
    let over = |setup: &Setup| {
        let now_ms = orion_core::clock::now_ms();
        setup.database.entry.published.load().expiries.live(now_ms) == 0
    };
    until("their time is over", || over(&setup)).await;
    // Another request under a key that was used, and one under a new key: the limit is two.
    for key in ["a", "c"] {
        let finished = keyed(&setup.database, key, 2, INSERT).await.expect("it runs");
        assert_eq!(finished.idempotency, Some(Recorded::Stored));
    }
    setup.materialize().await;
    assert!(!in_the_base(&setup).await, "what is over is gone from the base");
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 4);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_key_opens_no_checkpoint_but_the_first_after_a_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut setup = Setup::start(dir.path(), |_| {}).await;
    for round in 0..6 {
        if round == 3 {
            setup = setup.restart(dir.path()).await;
        }
        let bases = &setup.node.home.group.pages.bases;
        bases.close_idle(std::time::Duration::ZERO);
        let new = keyed(&setup.database, &round.to_string(), 1, INSERT).await;
        assert_eq!(new.expect("it runs").idempotency, Some(Recorded::Stored));
        assert_eq!(bases.open_readers(), usize::from(round == 3), "round {round}");
        setup.materialize().await;
    }
    for round in 0..6 {
        let twin = keyed(&setup.database, &round.to_string(), 1, INSERT).await;
        assert!(matches!(
            twin.expect("it runs").idempotency,
            Some(Recorded::Replayed(_))
        ));
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_that_changes_no_page_is_not_done_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    setup.run(&[INSERT]).await;
    setup.run(&["CREATE VIRTUAL TABLE f USING fts4(v)"]).await;
    setup.database.close_connections();
    let writes: [&[&str]; 5] = [
        &["DELETE FROM f WHERE rowid = 7"],
        &["DROP TRIGGER IF EXISTS later"],
        &["UPDATE t SET v = 1"],
        &["DELETE FROM t WHERE v = 2", "INSERT INTO nowhere VALUES (1)"],
        &[
            "BEGIN",
            "UPDATE t SET v = 1",
            "COMMIT",
            "BEGIN",
            INSERT,
            "ROLLBACK",
        ],
    ];
    let send = async |statements: &[&str]| {
        let work = Keyed(Script::new(statements), 0);
        let ran = keyed_work(&setup.database, statements[0], 1, work).await;
        ran.expect("it runs").idempotency
    };
    for statements in writes {
        assert_eq!(send(statements).await, Some(Recorded::Stored), "{statements:?}");
        // From the second time on there is nothing but the record to be stored.
        setup.materialize().await;
    }
    setup.run(&["UPDATE t SET v = 2"]).await;
    for statements in writes {
        let twin = send(statements).await;
        assert!(matches!(twin, Some(Recorded::Replayed(_))), "{statements:?}");
    }
    assert_eq!(setup.number("SELECT sum(v) FROM t").await, 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_conflict_waits_for_the_first_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    for round in 1..=20 {
        let before = setup.database.queue.acquire_write_lock().await.expect("the turn");
        let version = setup.database.position().version;
        let [first, other] = [1, 2].map(|hash| {
            let database = Arc::clone(&setup.database);
            async move {
                let ran = keyed(&database, &round.to_string(), hash, INSERT).await;
                (ran.err().map(|error| error.code), database.position().version)
            }
        });
        let first = tokio::spawn(first);
        setup.until_waiting(1).await;
        let other = tokio::spawn(other);
        setup.until_waiting(2).await;
        drop(before);
        let conflict = (Some(Code::IdempotencyConflict), version.next());
        assert_eq!(other.await.expect("no panic"), conflict);
        assert_eq!(first.await.expect("no panic").0, None);
    }
    setup.node.stop().await;
}

/// Starts a request under the key `k`.
fn send(setup: &Setup) -> JoinHandle<Result<Finished<Keyed>, Error>> {
    let database = Arc::clone(&setup.database);
    tokio::spawn(async move { keyed(&database, "k", 1, INSERT).await })
}

async fn recorded(sent: JoinHandle<Result<Finished<Keyed>, Error>>) -> Option<Recorded> {
    sent.await.expect("no panic").expect("it runs").idempotency
}

#[tokio::test(flavor = "multi_thread")]
async fn no_key_lookup_reads_the_object_store_under_the_write_lock() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    setup.materialize().await;
    // Then it knows nothing of the base's keys, and has its pages.
    let setup = setup.restart(dir.path()).await;
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 0);
    let (bases, stream) = (&setup.node.home.group.pages.bases, setup.stream());
    super::on(&stream, &["BEGIN IMMEDIATE"]).await.expect("it runs");
    bases.close_idle(Duration::ZERO);
    let sent = send(&setup);
    setup.until_waiting(1).await;
    assert_eq!(bases.open_readers(), 1, "it asked before it joined the line");
    bases.close_idle(Duration::ZERO);
    stream.close();
    assert_eq!(recorded(sent).await, Some(Recorded::Stored));
    assert_eq!(bases.open_readers(), 0, "and not again");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_large_reply_waits_in_the_queue() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let send = || {
        let (database, work) = (
            Arc::clone(&setup.database),
            Keyed(Script::new(&[INSERT]), 200_000),
        );
        tokio::spawn(async move { keyed_work(&database, "k", 1, work).await })
    };
    assert_eq!(recorded(send()).await, Some(Recorded::Stored));
    setup.materialize().await;
    let bases = &setup.node.home.group.pages.bases;
    let write_lock = setup.database.queue.acquire_write_lock().await.expect("the turn");
    let twin = send();
    setup.until_waiting(1).await;
    bases.close_idle(Duration::ZERO);
    drop(write_lock);
    assert!(matches!(recorded(twin).await, Some(Recorded::Replayed(reply)) if reply.len() > 200_000));
    assert_eq!(bases.open_readers(), 1, "it was read again");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_key_that_reaches_the_base_while_its_duplicate_waits_is_found() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    setup.materialize().await;
    // Queued: the original, a long holder of the write lock, and the retry. Neither request found the key in
    // the base.
    let queue = Arc::clone(&setup.database.queue);
    let before = queue.acquire_write_lock().await.expect("the turn");
    let first = send(&setup);
    setup.until_waiting(1).await;
    let between = tokio::spawn(async move { queue.acquire_write_lock().await });
    setup.until_waiting(2).await;
    let twin = send(&setup);
    setup.until_waiting(3).await;
    drop(before);
    assert_eq!(recorded(first).await, Some(Recorded::Stored));
    let between = between.await.expect("no panic").expect("the turn");
    setup.materialize().await;
    drop(between);
    assert!(matches!(recorded(twin).await, Some(Recorded::Replayed(_))));
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reply_is_replayed_on_a_full_disk() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let database = &setup.database;
    keyed(database, "in the base", 1, INSERT).await.expect("it runs");
    setup.materialize().await;
    keyed(database, "in the overlay", 1, INSERT)
        .await
        .expect("it runs");
    // The first segment is smaller than the reserve.
    let full = orion_core::failpoints::Fault::inject("log::no_spare", "return", dir.path());
    let told = async |key, hash| {
        let ran = keyed(database, key, hash, INSERT).await;
        ran.map(|ran| ran.idempotency).map_err(|error| error.code)
    };
    assert_eq!(told("new", 1).await, Err(Code::Overloaded));
    for (key, reply) in [("in the base", "[Some(1)]"), ("in the overlay", "[Some(2)]")] {
        assert_eq!(told(key, 1).await, Ok(Some(Recorded::Replayed(reply.into()))));
        assert_eq!(told(key, 2).await, Err(Code::IdempotencyConflict));
    }
    drop(full);
    assert_eq!(setup.number("SELECT count(*) FROM t").await, 2);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn on_a_full_disk_the_outcome_of_an_in_flight_key_is_unknown() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stalls = orion_core::failpoints::Fault::inject("log::sync_error", "pause", dir.path());
    let first = send(&setup);
    until("it is proposed", || {
        setup.node.home.group.proposals_in_flight() == 1
    })
    .await;
    fail::cfg("log::no_spare", "return").expect("the disk is full too");
    let again = keyed(&setup.database, "k", 1, INSERT).await;
    drop(stalls.turn_into("log::no_spare", "off"));
    assert_eq!(again.err().map(|error| error.code), Some(Code::CommitUnknown));
    assert_eq!(recorded(first).await, Some(Recorded::Stored));
    setup.node.stop().await;
}
