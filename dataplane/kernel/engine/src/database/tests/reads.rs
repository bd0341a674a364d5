//! Tests that reads on shared connections see one version, never go back in time, and keep nothing from an
//! inline attempt.

use super::{Setup, number};
use crate::database::{Progress, RequestOptions, Work};
use crate::node::Node;
use crate::node::tests::Script;
use orion_api::Code;
use orion_sqlite::sql::{Connection, Kind};
use orion_storage::overlay::ReadMode;
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;

const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_that_needs_a_page_of_the_base_reads_one_version() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let fill = "INSERT INTO t (v) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 5000) \
                SELECT hex(randomblob(100)) FROM n";
    setup.run(&[fill]).await[0].as_ref().expect("filled");
    setup.materialize().await;
    let setup = setup.restart(dir.path()).await;
    let near = "SELECT length(v) FROM t WHERE id = 1";
    for id in (100..5000).step_by(100) {
        // A new text is tried inline, where the page is not available.
        let far = format!("SELECT length(v) FROM t WHERE id = {id}");
        let results = setup.run(&["BEGIN", near, &far, "COMMIT"]).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!((number(&results[1]), number(&results[2])), (200, 200));
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restarted_read_keeps_nothing_of_its_first_run() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let long = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT max(i) FROM n";
    for round in 0..5 {
        // There is an idle reader for the first run.
        setup.number(COUNT).await;
        let create = format!("CREATE TEMP TABLE s AS SELECT {round} AS a");
        let (insert, count) = ("INSERT INTO s VALUES (7)", "SELECT count(*) FROM s");
        let results = setup.run(&[&create, "BEGIN", insert, long, count]).await;
        assert!(results.iter().all(Result::is_ok), "{results:?}");
        assert_eq!(number(&results[4]), 2);
    }
    setup.node.stop().await;
}

/// SQLite takes no lock for a statement without a table, and asks for no version.
#[tokio::test(flavor = "multi_thread")]
async fn reads_are_monotonic() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let stream = setup.stream();
    let options = RequestOptions::default();
    let mut newest = setup.database.position().version;
    for sql in [COUNT, "SELECT 1", COUNT, "SELECT 1"] {
        let on_reader = setup.database.run(Script::new(&[sql]), &options).await;
        let on_stream = stream.run(Script::new(&[sql]), &options).await;
        for finished in [on_reader, on_stream] {
            let seen = finished.expect("it runs").seen.version;
            assert!(seen >= newest, "{sql}: {seen} after {newest}");
        }
        setup.run(&["INSERT INTO t (v) VALUES (1)"]).await[0]
            .as_ref()
            .expect("inserted");
        newest = setup.database.position().version;
    }
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cold_scan_asks_the_object_store_for_many_pages_at_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let fill = "INSERT INTO t (v) WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 1500) \
                SELECT randomblob(3000) FROM n";
    setup.run(&[fill]).await[0].as_ref().expect("filled");
    setup.materialize().await;
    let setup = setup.restart(dir.path()).await;
    let requests = || setup.node.store().metrics().requests();
    let before = requests();
    assert_eq!(setup.number("SELECT sum(length(v)) FROM t").await, 4_500_000);
    let asked = requests() - before;
    assert!((6..75).contains(&asked), "{asked} requests for 1,500 pages");
    setup.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_wait_that_times_out_on_the_leader_is_not_forwarded() {
    let dir = tempfile::tempdir().expect("a folder");
    let setup = Setup::start(dir.path(), |_| {}).await;
    let options = RequestOptions {
        min_applied: Some(orion_api::Version(u64::MAX)),
        read_timeout: Duration::ZERO,
        ..RequestOptions::default()
    };
    let read = setup.database.run(Script::new(&[COUNT]), &options).await;
    let error = read.map(drop).expect_err("there is no such index");
    assert_eq!((error.code, error.elsewhere), (Code::StaleRead, None));
    setup.node.stop().await;
}

/// Has the database dropped when it was let in, and before its first statement.
struct Overtaken {
    node: Option<Arc<Node>>,
    runtime: Handle,
    script: Script,
}

impl Work for Overtaken {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.script.statements(visit);
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        if let Some(node) = self.node.take() {
            let runtime = self.runtime.clone();
            let drops = std::thread::spawn(move || runtime.block_on(node.drop_database("app")));
            drops.join().expect("no panic").expect("dropped");
        }
        self.script.resume(connection)
    }

    fn restart(&mut self) {
        self.script.restart();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_races_a_drop_does_not_see_an_empty_database() {
    for is_stream in [false, true] {
        let dir = tempfile::tempdir().expect("a folder");
        let setup = Setup::start(dir.path(), |_| {}).await;
        let work = Overtaken {
            node: Some(Arc::clone(&setup.node)),
            runtime: Handle::current(),
            script: Script::new(&["SELECT name FROM sqlite_schema", COUNT]),
        };
        let finished = match is_stream {
            true => setup.stream().run(work, &RequestOptions::default()).await,
            false => setup.database.run(work, &RequestOptions::default()).await,
        };
        let results = finished.expect("it was let in").work.script.results;
        let kinds: Vec<_> = results
            .iter()
            .map(|result| result.as_ref().err().map(|error| error.kind()))
            .collect();
        assert_eq!(kinds, [Some(Kind::Gone); 2], "{results:?}");
        // Nor does a write that waits, once the queue has let go of what there was.
        let queue = &setup.database.queue;
        super::until("it has let go", || {
            queue.catch_up();
            queue.head_view(ReadMode::NonBlocking).is_none()
        })
        .await;
        setup.node.stop().await;
    }
}
