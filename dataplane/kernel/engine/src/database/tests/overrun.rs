//! Tests of statements that SQLite cannot interrupt.

use super::{Setup, on, run, until};
use crate::database::{Database, Progress, RequestOptions, Work};
use crate::node::tests::Script;
use orion_api::Code;
use orion_core::entry::Limits;
use orion_sqlite::sql::Connection;
use rustix::process::{Pid, getpriority_process};
use std::path::Path;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;
use tokio::task::JoinHandle;

const INSERT: &str = "INSERT INTO t (v) VALUES (1)";
const COUNT: &str = "SELECT count(*) FROM t";
/// The value is too long for an inline run.
const ON_A_THREAD: &str = "SELECT length(randomblob(100000))";

/// While this lives, its unit computes on the thread that it names.
type Hold = Arc<OnceLock<Pid>>;

/// Computes between two scripts, and never checks for a timeout.
struct Stuck {
    before: Script,
    hold: Weak<OnceLock<Pid>>,
    after: Script,
    time: Option<Duration>,
}

impl Stuck {
    fn between(before: &[&str], after: &[&str]) -> (Stuck, Hold) {
        let hold = Hold::default();
        let stuck = Stuck {
            before: Script::new(before),
            hold: Arc::downgrade(&hold),
            after: Script::new(after),
            time: None,
        };
        (stuck, hold)
    }
}

impl Work for Stuck {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.before.statements(visit);
    }

    fn time(&self) -> Option<Duration> {
        self.time
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let progress = self.before.resume(connection);
        if progress != Progress::Done {
            return progress;
        }
        if let Some(hold) = self.hold.upgrade() {
            hold.get_or_init(rustix::thread::gettid);
        }
        while self.hold.strong_count() > 0 {
            std::hint::spin_loop();
        }
        // This imitates a statement that ends without another check for interrupts.
        connection.clear_interrupt();
        self.after.resume(connection)
    }

    fn restart(&mut self) {
        self.before.restart();
    }
}

/// A node with one SQL thread, and so many for each database's reads. Only `app` has a short time limit.
async fn start(dir: &Path, read_threads: usize) -> Setup {
    let setup = Setup::start(dir, |options| {
        options.sql_threads = 1;
        options.database.read_threads_max = read_threads;
        options.database.overrun = Duration::from_millis(80);
    })
    .await;
    set_statement_time(&setup, 200);
    setup
}

fn set_statement_time(setup: &Setup, statement_ms: u64) {
    setup.database.entry.limits.store(Arc::new(Limits {
        statement_ms,
        ..Limits::default()
    }));
}

/// Lets what is stuck end, and statements have their usual time.
async fn release(setup: &Setup, hold: Hold) {
    drop(hold);
    let threads = &setup.database.threads;
    until("it has ended", || threads.written_off() + threads.busy() == 0).await;
    set_statement_time(setup, 0);
}

/// A read that has begun, and the code that its client hears.
async fn begin_read(database: &Arc<Database>, time: Option<Duration>) -> (JoinHandle<Option<Code>>, Hold) {
    let (stuck, hold) = Stuck::between(&[ON_A_THREAD], &[]);
    let (database, stuck) = (Arc::clone(database), Stuck { time, ..stuck });
    let client = tokio::spawn(async move {
        let ran = database.run(stuck, &RequestOptions::default()).await;
        ran.err().map(|error| error.code)
    });
    until("it runs", || hold.get().is_some()).await;
    (client, hold)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_sqlite_cannot_end_does_not_keep_its_client_waiting() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    set_statement_time(&setup, 0);
    setup
        .run(&["INSERT INTO t (v) VALUES (hex(zeroblob(2000000)))"])
        .await;
    set_statement_time(&setup, 200);
    // Each condition converts the text to a number.
    let sql = format!("SELECT CASE {} END FROM t", "WHEN v THEN 1 ".repeat(1000));
    let error = setup.try_run(&[&sql]).await.expect_err("it is given up");
    assert_eq!(error.code, Code::TransactionTimeout, "{error}");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_would_wait_behind_stuck_statements_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    let (client, hold) = begin_read(&setup.database, None).await;
    let error = setup
        .try_run(&[ON_A_THREAD])
        .await
        .expect_err("there is no thread");
    assert_eq!(error.code, Code::Overloaded, "{error}");
    assert_eq!(client.await.expect("no panic"), Some(Code::TransactionTimeout));
    release(&setup, hold).await;
    assert_eq!(setup.number(ON_A_THREAD).await, 100_000);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_statement_leaves_other_databases_their_threads() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    let threads = &setup.database.threads;
    let (client, hold) = begin_read(&setup.database, None).await;
    // It is found also where nobody waits for it.
    client.abort();
    until("it is written off", || threads.written_off() == 1).await;
    assert_eq!(threads.detached(), 0);
    assert_eq!(getpriority_process(hold.get().copied()), Ok(19));
    let created = setup.node.create(None, "other", Limits::default(), None).await;
    created.expect("created");
    let other = setup.node.databases.find("other").expect("there");
    let results = run(&other, &["CREATE TABLE t (v)", ON_A_THREAD]).await;
    assert!(results.expect("it runs").iter().all(Result::is_ok));
    release(&setup, hold).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_statement_of_a_stream_commits_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    let cases: [(&[&str], &str, Code, i64); 2] = [
        (&[], "COMMIT", Code::TransactionTimeout, 0),
        // What it had committed before stays, and its client is not told otherwise.
        (&["COMMIT"], INSERT, Code::CommitUnknown, 1),
    ];
    for (before, after, expected, rows) in cases {
        set_statement_time(&setup, 0);
        let stream = setup.stream();
        let results = on(&stream, &["BEGIN IMMEDIATE", INSERT]).await;
        assert!(results.expect("it runs").iter().all(Result::is_ok));
        set_statement_time(&setup, 200);
        let (stuck, hold) = Stuck::between(before, &[after]);
        let ran = stream.run(stuck, &RequestOptions::default()).await;
        assert_eq!(ran.err().map(|error| error.code), Some(expected));
        release(&setup, hold).await;
        // On the writer, which sees all that is committed.
        let results = setup.run(&["DELETE FROM t WHERE id < 0", COUNT]).await;
        assert_eq!(super::number(&results[1]), rows, "{after}");
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_streams_commit_does_not_wait_for_its_stuck_statement() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    set_statement_time(&setup, 0);
    let stream = setup.stream();
    let results = on(&stream, &["BEGIN IMMEDIATE", INSERT]).await;
    assert!(results.expect("it runs").iter().all(Result::is_ok));
    set_statement_time(&setup, 200);
    let before = setup.database.position().version;
    let (stuck, hold) = Stuck::between(&["COMMIT"], &[]);
    let ran = stream.run(stuck, &RequestOptions::default()).await;
    assert_eq!(ran.err().map(|error| error.code), Some(Code::CommitUnknown));
    // As after each error of a whole request, and when its client leaves.
    stream.close();
    until("it is applied", || setup.database.position().version > before).await;
    release(&setup, hold).await;
    assert_eq!(setup.number(COUNT).await, 1);
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_read_keeps_its_database_open() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    until("it is idle", || setup.database.is_idle(Duration::ZERO)).await;
    let (client, hold) = begin_read(&setup.database, None).await;
    assert_eq!(client.await.expect("no panic"), Some(Code::TransactionTimeout));
    assert!(!setup.database.is_idle(Duration::ZERO));
    release(&setup, hold).await;
    until("it is idle again", || setup.database.is_idle(Duration::ZERO)).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_with_its_own_timeout_is_not_abandoned_earlier() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 2).await;
    let (dump, dumps) = begin_read(&setup.database, Some(Duration::from_secs(300))).await;
    // One that began later is given up meanwhile.
    let (client, hold) = begin_read(&setup.database, None).await;
    assert_eq!(client.await.expect("no panic"), Some(Code::TransactionTimeout));
    drop(dumps);
    assert_eq!(dump.await.expect("no panic"), None);
    release(&setup, hold).await;
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stuck_write_is_undone_and_its_queue_goes_on() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = start(dir.path(), 1).await;
    let (stuck, hold) = Stuck::between(&[INSERT, ON_A_THREAD], &[INSERT]);
    let ran = setup.database.run(stuck, &RequestOptions::default()).await;
    assert_eq!(ran.err().map(|error| error.code), Some(Code::TransactionTimeout));
    until("it is written off", || setup.database.threads.written_off() == 1).await;
    release(&setup, hold).await;
    assert_eq!(super::number(&setup.run(&[INSERT, COUNT]).await[1]), 1);
    setup.node.stop().await;
}
