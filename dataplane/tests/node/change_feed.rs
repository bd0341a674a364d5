//! The change feed over HTTP. The chaos test covers failovers and moves.

use super::running::{Running, TIMEOUT, config, output_of};
use orion_testkit::event_stream::EventStream;
use serde_json::{Value, json};
use std::process::Command;
use std::time::{Duration, Instant};
use tempfile::TempDir;

async fn start(settings: &str) -> (TempDir, Running) {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), settings))
        .await
        .expect("starts");
    running.create("app").await;
    script(
        &running,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v); CREATE TABLE other (v)",
    )
    .await;
    orion_db(&running, "set-changes app on").await;
    (dir, running)
}

async fn orion_db(running: &Running, line: &str) {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command
        .args(["db", "--url", &running.url()])
        .args(line.split(' '));
    let output = output_of(command).await;
    assert!(output.status.success(), "{output:?}");
}

async fn script(running: &Running, sql: &str) {
    let mut stream = running.client.with_database("app").stream();
    stream.sequence(sql).await.expect(sql);
    stream.close().await.expect("closed");
}

async fn open(running: &Running, path: &str, last_id: &str) -> Result<EventStream, (u16, String)> {
    EventStream::open(
        &format!("{}/{path}", running.url()),
        &[("last-event-id", last_id)],
    )
    .await
}

async fn next(stream: &mut EventStream) -> Option<Result<Value, String>> {
    let event = tokio::time::timeout(TIMEOUT, stream.next_event())
        .await
        .expect("in time")?;
    Some(event.map(|data| serde_json::from_str(&data).expect("JSON")))
}

async fn event(stream: &mut EventStream) -> Value {
    next(stream).await.expect("an open stream").expect("no error")
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_changes_arrive_in_order_and_each_id_resumes_the_feed() {
    let (_dir, running) = start("").await;
    // An event may be larger than any result of its database.
    orion_db(&running, "set-limits app --result-bytes 65536").await;
    let mut stream = open(&running, "app/changes?table=T", "").await.expect("open");
    script(
        &running,
        "BEGIN; INSERT INTO t VALUES (9, 'undone'); ROLLBACK;
         BEGIN; INSERT INTO t VALUES (1, 'a\n\ndata: b'), (2, printf('%.100000c', 'é')); INSERT INTO other VALUES (1); COMMIT;
         DROP TABLE other; CREATE INDEX i ON t (id); DELETE FROM t WHERE id = 1",
    )
    .await;
    let mut seen = Vec::new();
    for _ in 0..4 {
        seen.push((event(&mut stream).await, stream.last_id.clone().expect("an id")));
    }
    let outline = seen
        .iter()
        .map(|(it, _)| json!([it["op"], it["transaction"] == 1, it["last"]]));
    let expected = json!([
        ["insert", true, false],
        ["insert", true, true],
        ["ddl", false, true],
        ["delete", false, true]
    ]);
    assert_eq!(Value::from_iter(outline), expected);
    assert_eq!(seen[1].0["new"]["v"], "é".repeat(100_000));
    assert_eq!(seen[3].0["old"], json!({"id": 1, "v": "a\n\ndata: b"}));
    for pair in seen.windows(2) {
        let mut resumed = open(&running, "app/changes?table=t&after=now", &pair[0].1)
            .await
            .expect("open");
        assert_eq!(event(&mut resumed).await, pair[1].0);
    }
    let mut oldest = open(&running, "app/changes", "").await.expect("open");
    assert_eq!(event(&mut oldest).await, seen[0].0);
    let mut newest = open(&running, "app/changes?after=now", "").await.expect("open");
    running
        .run("app", "INSERT INTO t VALUES (3, NULL)")
        .await
        .expect("written");
    assert_eq!(event(&mut newest).await["new"], json!({"id": 3, "v": null}));
    running.stop().await;
    assert_eq!(next(&mut newest).await, None);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_position_that_is_gone_is_an_error() {
    let (dir, running) = start("").await;
    let mut stream = open(&running, "app/changes", "").await.expect("open");
    let mut ids = Vec::new();
    for _ in 0..2 {
        script(&running, "INSERT INTO t (v) VALUES (1)").await;
        event(&mut stream).await;
        ids.extend(stream.last_id.clone());
    }
    let status = async |path: &str, id: &str| open(&running, path, id).await.map_or_else(|it| it.0, |_| 200);

    // In a copy, the events are made 25 hours old.
    let file = dir.path().join("aged.db");
    orion_db(&running, &format!("export app {}", file.display())).await;
    let age = "UPDATE _orion_changes SET time_ms = time_ms - 25 * 3600 * 1000";
    rusqlite::Connection::open(&file)
        .and_then(|file| file.execute(age, []))
        .expect("changed");
    orion_db(&running, &format!("import aged {}", file.display())).await;
    running
        .run("aged", "INSERT INTO t VALUES (7, 7)")
        .await
        .expect("written");
    for id in ["0", &ids[0]] {
        assert_eq!(
            (status("app/changes", id).await, status("aged/changes", id).await),
            (200, 410)
        );
    }
    for id in ["", &ids[1]] {
        let mut rest = open(&running, "aged/changes", id).await.expect("open");
        assert_eq!(event(&mut rest).await["new"]["id"], 7);
    }

    for id in ["yesterday", "5", &format!("{}-3", ids[0])] {
        assert_eq!(status("app/changes", id).await, 400, "{id}");
    }
    assert_eq!(status("app/changes?tables=t", "").await, 400);
    assert_eq!(status("missing/changes", "").await, 404);
    orion_db(&running, "set-changes app off").await;
    assert!(matches!(next(&mut stream).await, Some(Err(error)) if error.contains("ORION_CHANGE_FEED_OFF")));
    assert_eq!(status("app/changes", "").await, 409);
    script(&running, "PRAGMA change_feed = on; DELETE FROM t").await;
    assert_eq!(status("app/changes", &ids[0]).await, 410);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_that_does_not_read_is_cut_off_and_resumes() {
    const ROWS: usize = 160;
    // A database may have two subscribers.
    let (_dir, running) = start("http: {stall_timeout_ms: 500}\nlimits: {connections_max: 8}\n").await;
    let mut idle = open(&running, "app/changes?table=other", "").await.expect("open");
    let mut slow = open(&running, "app/changes", "").await.expect("open");
    assert!(matches!(open(&running, "app/changes", "").await, Err((429, _))));
    let mut refused = open(&running, "app/changes", "0")
        .await
        .expect("a reconnect gets status 200");
    assert!(matches!(next(&mut refused).await, Some(Err(error)) if error.contains("ORION_QUOTA")));
    assert_eq!((refused.retry_ms, next(&mut refused).await), (Some(1000), None));
    drop(refused);
    for _ in 0..ROWS {
        running
            .run("app", "INSERT INTO t (v) VALUES (printf('%.100000c', 'x'))")
            .await
            .expect("written");
    }
    let deadline = Instant::now() + TIMEOUT;
    let reopen = async |path: &str, last_id: &str| loop {
        match open(&running, path, last_id).await {
            Ok(stream) => return stream,
            Err(error) => assert!(error.0 == 429 && Instant::now() < deadline, "{error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    };
    // A new subscriber is admitted once the slow one has been cut off.
    drop(reopen("app/changes?after=now", "").await);
    let (mut ids, mut resumptions) = (Vec::new(), 0);
    while ids.len() < ROWS {
        match next(&mut slow).await {
            Some(Ok(mut event)) => ids.push(event["new"]["id"].take()),
            Some(Err(error)) => assert!(
                error.contains("ORION_QUOTA") && Instant::now() < deadline,
                "{error}"
            ),
            None => {
                slow = reopen("app/changes", slow.last_id.as_ref().expect("an id")).await;
                resumptions += 1;
            }
        }
    }
    assert!(resumptions > 0);
    assert_eq!(ids, Vec::from_iter(1..=ROWS));
    script(&running, "INSERT INTO other VALUES (1)").await;
    assert_eq!(event(&mut idle).await["table"], "other");
    running.stop().await;
}
