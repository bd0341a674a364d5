//! A node reports its problems through the admin API while it runs, and through its exit code when it cannot
//! run.

use crate::flips::copy_folder;
use crate::port::free_port;
use crate::running::{Running, TIMEOUT, config, output_of};
use crate::s3::{FaultRates, KEY_ID, S3Server, SECRET};
use orion_api::admin::ProblemKind;
use orion_api::exit;
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

/// Runs a server until it ends by itself.
async fn end_of(dir: &Path, more: &str) -> Output {
    output_of(server(dir, more)).await
}

fn server(dir: &Path, more: &str) -> Command {
    let text = format!(
        "data_dir: {}\nlisten: 127.0.0.1:0\n{more}",
        dir.join("data").display()
    );
    let file = dir.join("config.yaml");
    std::fs::write(&file, text).expect("written");
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["server", "--config"]).arg(file);
    command
}

fn on_s3(endpoint: &str, credentials: &Path, keys: &[(&str, &str)]) -> String {
    std::fs::create_dir_all(credentials).expect("a folder");
    for (name, value) in keys {
        std::fs::write(credentials.join(name), value).expect("written");
    }
    format!(
        "object_store:\n  url: s3://bucket/root\n  endpoint: {endpoint}\n  path_style: true\n  allow_http: true\n  credentials_dir: {}\n",
        credentials.display()
    )
}

fn objects_in(dir: &Path) -> String {
    format!("object_store:\n  url: file://{}\n", dir.join("objects").display())
}

fn assert_ended(output: &Output, code: u8, said: &str) {
    let text = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(i32::from(code)), "{text}");
    let last = text.lines().last().unwrap_or_default();
    assert!(last.starts_with("orion: ") && last.contains(said), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failed_start_says_why_by_its_exit_code() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = S3Server::start(1).await.expect("a store");
    let credentials = dir.path().join("credentials");
    let keys = [("AWS_ACCESS_KEY_ID", KEY_ID), ("AWS_SECRET_ACCESS_KEY", SECRET)];

    let incomplete = on_s3(&server.endpoint(), &credentials, &keys[..1]);
    let ended = end_of(dir.path(), &incomplete).await;
    assert_ended(&ended, exit::OBJECT_STORE_DENIED, "AWS_SECRET_ACCESS_KEY");

    let wrong = [keys[0], ("AWS_SECRET_ACCESS_KEY", "another")];
    let ended = end_of(dir.path(), &on_s3(&server.endpoint(), &credentials, &wrong)).await;
    assert_ended(&ended, exit::OBJECT_STORE_DENIED, "access denied");

    let mut wrapped = self::server(dir.path(), "object_store:\n  url: s3://bucket/root\n");
    wrapped.envs(keys).env("AWS_SESSION_TOKEN", "wrapped\ntoken");
    let ended = output_of(wrapped).await;
    assert_ended(
        &ended,
        exit::OBJECT_STORE_DENIED,
        "AWS_SESSION_TOKEN must be one line",
    );

    let nobody = format!("http://127.0.0.1:{}", free_port([127, 0, 0, 1].into()));
    let ended = end_of(dir.path(), &on_s3(&nobody, &credentials, &keys)).await;
    assert_ended(&ended, exit::OBJECT_STORE_UNAVAILABLE, "does not answer");

    let mute = std::net::TcpListener::bind("127.0.0.1:0").expect("a port");
    let endpoint = format!("http://{}", mute.local_addr().expect("an address"));
    let new = tempfile::tempdir().expect("a folder");
    let ended = end_of(new.path(), &on_s3(&endpoint, &credentials, &keys)).await;
    assert_ended(&ended, exit::OBJECT_STORE_UNAVAILABLE, "no answer within 5s");

    let first = Running::start(config(dir.path(), "")).await.expect("starts");
    first.stop().await;
    let other = tempfile::tempdir().expect("a folder");
    let ended = end_of(other.path(), &objects_in(dir.path())).await;
    assert_ended(&ended, exit::GROUP_ELSEWHERE, "was founded by node");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_start_that_waits_is_ended_by_a_signal() {
    let dir = tempfile::tempdir().expect("a folder");
    let mute = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let endpoint = format!("http://{}", mute.local_addr().expect("an address"));
    let keys = [("AWS_ACCESS_KEY_ID", KEY_ID), ("AWS_SECRET_ACCESS_KEY", SECRET)];
    let store = on_s3(&endpoint, &dir.path().join("credentials"), &keys);
    let mut child = server(dir.path(), &store).spawn().expect("it runs");
    let asks = tokio::time::timeout(TIMEOUT, mute.accept()).await;
    kill_process(Pid::from_child(&child), Signal::TERM).expect("it is there");
    let ended = tokio::task::block_in_place(|| child.wait()).expect("its end");
    assert!(asks.is_ok() && ended.success(), "{ended}");
}

#[test]
fn a_stop_is_cut_short_by_another_interrupt() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut command = server(dir.path(), "");
    let piped = command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = piped.spawn().expect("it runs");
    let mut said = BufReader::new(child.stdout.take().expect("piped"));
    let mut logged = BufReader::new(child.stderr.take().expect("piped"));
    let endpoint = line_with(&mut said, "endpoint");
    let (_, address) = endpoint.split_once("http://").expect("a URL");
    // The stop waits for this request, whose body never comes.
    let mut client = BufReader::new(TcpStream::connect(address).expect("it listens"));
    let head =
        "POST /v2/pipeline HTTP/1.1\r\nhost: localhost\r\nexpect: 100-continue\r\ncontent-length: 9\r\n\r\n";
    client.get_mut().write_all(head.as_bytes()).expect("sent");
    line_with(&mut client, "100 Continue");
    for answer in ["SIGINT: stopping", "orion: the shutdown was interrupted"] {
        kill_process(Pid::from_child(&child), Signal::INT).expect("it is there");
        line_with(&mut logged, answer);
    }
    assert_eq!(child.wait().expect("its end").code(), Some(1));
}

fn line_with(from: &mut impl BufRead, text: &str) -> String {
    let mut lines = from.lines().map_while(Result::ok);
    let found = lines.find(|line| line.contains(text));
    found.unwrap_or_else(|| panic!("no line has {text:?}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_on_another_object_store() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Running::start(config(dir.path(), "")).await.expect("starts");
    node.create("appdb").await;
    node.run("appdb", "CREATE TABLE t (x)").await.expect("written");
    node.stop().await;
    let ended = end_of(dir.path(), "object_store:\n  url: memory:///\n").await;
    assert_ended(&ended, exit::GROUP_ELSEWHERE, "not founded in this object store");
    let other = tempfile::tempdir().expect("a folder");
    Running::start(config(other.path(), ""))
        .await
        .expect("starts")
        .stop()
        .await;
    let ended = end_of(dir.path(), &objects_in(other.path())).await;
    assert_ended(&ended, exit::GROUP_ELSEWHERE, "not founded in this object store");
    let node = Running::start(config(dir.path(), ""))
        .await
        .expect("starts on its own");
    node.run("appdb", "SELECT * FROM t").await.expect("it is there");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_missing_store_directory_is_not_created_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let (objects, aside) = (dir.path().join("objects"), dir.path().join("aside"));
    let start = async || Running::start(config(dir.path(), "")).await.expect("starts");
    start().await.stop().await;
    std::fs::rename(&objects, &aside).expect("moved aside");
    let ended = end_of(dir.path(), &objects_in(dir.path())).await;
    assert_ended(&ended, exit::OBJECT_STORE_UNAVAILABLE, "objects does not exist");
    assert!(!objects.exists());
    std::fs::rename(&aside, &objects).expect("mounted again");
    start().await.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_data_directory_from_a_backup_does_not_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Running::start(config(dir.path(), "")).await.expect("starts");
    node.create("appdb").await;
    node.stop().await;
    let backup = dir.path().join("backup");
    std::fs::create_dir(&backup).expect("a folder");
    copy_folder(&dir.path().join("data"), &backup.join("data"));
    let node = Running::start(config(dir.path(), "")).await.expect("starts");
    node.run("appdb", "CREATE TABLE t (x)").await.expect("written");
    node.stop().await;
    // A start that is refused adds no entry, by which the log would catch up.
    for _ in 0..5 {
        let ended = end_of(&backup, &objects_in(dir.path())).await;
        assert_ended(&ended, 1, "orion recover");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_answers_late_is_written_to_only_if_it_is_the_right_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let (right, wrong) = (
        S3Server::start(3).await.expect("a store"),
        S3Server::start(4).await.expect("a store"),
    );
    let start = async |server, age: u32| {
        let settings = format!("materialize:\n  age_seconds: {age}\n");
        Running::start(crate::outage::on_s3(dir.path(), server, &settings))
            .await
            .expect("starts")
    };
    let node = start(&right, 3600).await;
    node.create("appdb").await;
    node.stop().await;
    for server in [&right, &wrong] {
        server.make(FaultRates {
            failed: 1000,
            ..FaultRates::default()
        });
    }

    let node = start(&wrong, 1).await;
    says(&node, &[ProblemKind::ObjectStoreUnavailable]).await;
    let refused = node.run("appdb", "CREATE TABLE t (x)").await;
    refused.expect_err("it waits for the store");
    wrong.make(FaultRates::default());
    let failure = node.failure().await;
    assert!(failure.contains("not founded in this object store"), "{failure}");
    assert_eq!(node.puts().await, 0);
    node.stop().await;

    let node = start(&right, 1).await;
    right.make(FaultRates::default());
    node.until_ready().await;
    node.run("appdb", "CREATE TABLE t (x)").await.expect("written");
    node.materialized().await;
    node.run("appdb", "SELECT * FROM t").await.expect("it is there");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_older_store_that_answers_late_is_not_written_to() {
    let dir = tempfile::tempdir().expect("a folder");
    let serve = async |folder: &str| {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        S3Server::serve(0, listener.expect("a port"), &dir.path().join(folder)).expect("served")
    };
    let start = async |server| {
        let config = crate::outage::on_s3(dir.path(), server, "materialize:\n  age_seconds: 1\n");
        Running::start(config).await.expect("starts")
    };
    let right = serve("right").await;
    start(&right).await.stop().await;
    let mut copy = std::process::Command::new("cp");
    let copied = copy.current_dir(&dir).args(["-a", "right", "older"]).status();
    assert!(copied.expect("cp").success());
    let node = start(&right).await;
    node.create("appdb").await;
    let made = node.client.get_database(&"appdb".parse().expect("a name")).await;
    node.stop().await;

    let older = serve("older").await;
    older.fail_those_with(Some(&made.expect("it is there").id.to_string()));
    let node = start(&older).await;
    says(&node, &[ProblemKind::ObjectStoreUnavailable]).await;
    node.run("appdb", "CREATE TABLE t (x)").await.expect("written");
    older.fail_those_with(None);
    let stops = async { while node.client.text("/readyz").await.is_ok() {} };
    tokio::time::timeout(TIMEOUT, stops).await.expect("it finds out");
    assert_eq!(node.puts().await, 0);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_takes_no_writes_is_reported_until_it_takes_one() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = S3Server::start(6).await.expect("a store");
    let config = crate::outage::on_s3(dir.path(), &server, "archive:\n  enabled: false\n");
    let node = Running::start(config).await.expect("starts");
    server.fail_those_with(Some("PUT "));
    let name = "appdb".parse().expect("a name");
    let create = orion_api::admin::CreateDatabase::named(name);
    node.client
        .create_database(&create)
        .await
        .expect_err("its name cannot be claimed");
    let (group, end) = ("default".parse().expect("a name"), Instant::now() + TIMEOUT);
    server.take_requests();
    // Nothing else asks the store now.
    while !server.take_requests().iter().any(|line| line.contains("/probe")) {
        let said = node.client.get_group(&group).await.expect("it answers");
        assert!(!said.troubles.is_empty() && Instant::now() < end, "{said:?}");
    }
    server.fail_those_with(None);
    says(&node, &[]).await;
    node.stop().await;
}

/// Kinds of what a node says, until they are these.
async fn says(node: &Running, wanted: &[ProblemKind]) {
    let name = "default".parse().expect("a name");
    let end = Instant::now() + TIMEOUT;
    loop {
        let group = node.client.get_group(&name).await.expect("it answers");
        let kinds: Vec<ProblemKind> = group.troubles.iter().map(|trouble| trouble.kind).collect();
        if kinds == wanted {
            return;
        }
        assert!(Instant::now() < end, "{:?} and not {wanted:?}", group.troubles);
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_store_outage_is_reported_as_long_as_it_lasts() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = S3Server::start(2).await.expect("a store");
    let settings = "materialize:\n  flush_bytes: 65536\n  age_seconds: 1\n";
    let node = Running::start(crate::outage::on_s3(dir.path(), &server, settings))
        .await
        .expect("starts");
    node.create("appdb").await;
    says(&node, &[]).await;
    server.make(FaultRates {
        failed: 1000,
        ..FaultRates::default()
    });
    node.run("appdb", "CREATE TABLE t (x)")
        .await
        .expect("it is durable by the log");
    says(&node, &[ProblemKind::ObjectStoreUnavailable]).await;
    server.make(FaultRates::default());
    says(&node, &[]).await;
    node.stop().await;
}

/// A node with peers looks for its group in a store where another group has the same name.
#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_another_group_has_in_the_object_store_is_reported() {
    let (dir, other) = (
        tempfile::tempdir().expect("a folder"),
        tempfile::tempdir().expect("a folder"),
    );
    let start = async |dir: &Path, objects: &Path| {
        let port = free_port([127, 0, 0, 1].into());
        let cluster = format!("cluster:\n  listen: 127.0.0.1:{port}\n  peers: []\n");
        let mut config = config(dir, &cluster);
        config.object_store.url = format!("file://{}", objects.display()).parse().expect("a URL");
        Running::start(config).await.expect("starts")
    };
    let objects = dir.path().join("objects");
    let first = start(dir.path(), &objects).await;
    says(&first, &[]).await;
    first.create("appdb").await;
    let second = start(other.path(), &objects).await;
    says(&second, &[ProblemKind::GroupElsewhere]).await;
    says(&first, &[]).await;
    second.stop().await;
    first.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_idle_node_that_is_watched_reports_an_outage_and_its_end() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = S3Server::start(5).await.expect("a store");
    let config = crate::outage::on_s3(dir.path(), &server, "archive:\n  enabled: false\n");
    let node = Running::start(config).await.expect("starts");
    node.create("appdb").await;
    server.make(FaultRates {
        failed: 1000,
        ..FaultRates::default()
    });
    says(&node, &[ProblemKind::ObjectStoreUnavailable]).await;
    server.make(FaultRates::default());
    says(&node, &[]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_an_archive_claims_no_loss_window() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = S3Server::start(0).await.expect("a store");
    for has_archive in [false, true] {
        let settings = format!("archive:\n  enabled: {has_archive}\n");
        let config = crate::outage::on_s3(dir.path(), &server, &settings);
        let node = Running::start(config).await.expect("starts");
        let metrics = node.client.text("/metrics").await.expect("metrics");
        assert_eq!(metrics.contains("orion_archive_loss_window"), has_archive);
        node.stop().await;
    }
}

#[test]
#[ignore = "long"]
fn livez_fails_when_statements_are_stuck_and_the_process_still_stops() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut command = server(dir.path(), "limits: {statement_time_ms: 2000, stuck_threads: 1}");
    let mut child = command.stdout(Stdio::piped()).spawn().expect("it runs");
    let mut said = BufReader::new(child.stdout.take().expect("piped"));
    let endpoint = line_with(&mut said, "endpoint");
    let (_, address) = endpoint.split_once("http://").expect("a URL");
    let send = |request: &str, body: &str| {
        let mut client = TcpStream::connect(address).expect("it listens");
        let length = body.len();
        let text = format!("{request} HTTP/1.1\r\nhost: localhost\r\ncontent-length: {length}\r\n\r\n{body}");
        client.write_all(text.as_bytes()).expect("sent");
        BufReader::new(client)
    };
    let livez = || line_with(&mut send("GET /livez", ""), "HTTP/1.1");
    let body_of = |sql: &str| format!(r#"{{"requests":[{{"type":"execute","stmt":{{"sql":"{sql}"}}}}]}}"#);
    let create = body_of("CREATE TABLE t AS SELECT hex(zeroblob(2000000)) AS v");
    line_with(&mut send("POST /v2/pipeline", &create), "HTTP/1.1");
    // Each condition converts the text to a number, and SQLite checks no deadline between them.
    let body = body_of(&format!(
        "SELECT CASE {} END FROM t",
        "WHEN v THEN 1 ".repeat(20_000)
    ));
    line_with(&mut send("POST /v2/pipeline", &body), "HTTP/1.1");
    assert!(livez().contains("200"), "one stuck thread is within the limit");
    line_with(&mut send("POST /v2/pipeline", &body), "HTTP/1.1");
    let until = std::time::Instant::now() + std::time::Duration::from_secs(30);
    while !livez().contains("503") {
        assert!(std::time::Instant::now() < until, "/livez never failed");
    }
    kill_process(Pid::from_child(&child), Signal::TERM).expect("it is there");
    assert_eq!(child.wait().expect("its end").code(), Some(0));
}
