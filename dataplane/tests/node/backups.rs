//! `orion db export` and `orion db import` with the URL of an object, and exports of all databases.

use crate::files::{assert_done, assert_refused};
use crate::running::{Rows, Running, TIMEOUT, config, output_of};
use crate::s3::{KEY_ID, S3Server, SECRET};
use orion::store::Store;
use orion_api::Value;
use rustix::process::{Pid, Signal, kill_process};
use std::process::{Command, Output, Stdio};
use std::time::Duration;
use tempfile::TempDir;

/// A database of this many MiB is uploaded in two parts.
const LARGE_MIB: u32 = 9;

/// A server, and an S3 server for its backups.
struct Site {
    running: Running,
    s3: S3Server,
    /// The objects below `s3://bucket/root`.
    store: Store,
    dir: TempDir,
}

impl Site {
    async fn start() -> Site {
        let dir = tempfile::tempdir().expect("a folder");
        std::fs::create_dir(dir.path().join("tmp")).expect("a folder");
        let s3 = S3Server::start(0).await.expect("starts");
        let mut store = s3.store_config();
        store.retry = Default::default();
        Site {
            running: Running::start(config(dir.path(), "")).await.expect("starts"),
            store: Store::open(&store).expect("a store"),
            s3,
            dir,
        }
    }

    /// The command has no other variables, so it can reach only the two local servers.
    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command.env_clear().envs([
            ("AWS_ENDPOINT_URL", self.s3.endpoint().as_str()),
            ("AWS_ALLOW_HTTP", "true"),
            ("AWS_ACCESS_KEY_ID", KEY_ID),
            ("AWS_SECRET_ACCESS_KEY", SECRET),
        ]);
        command.env("TMPDIR", self.dir.path().join("tmp"));
        command.current_dir(self.dir.path());
        command.args(["db", "--url", &self.running.url()]).args(arguments);
        command
    }

    async fn db(&self, arguments: &[&str]) -> Output {
        output_of(self.command(arguments)).await
    }

    /// Creates a database with one small row, and `mib` rows of 1 MiB.
    async fn fill(&self, name: &str, mib: u32) {
        self.running.create(name).await;
        self.query(name, "CREATE TABLE t AS SELECT randomblob(100) AS v")
            .await;
        for _ in 0..mib {
            self.query(name, "INSERT INTO t VALUES (randomblob(1 << 20))")
                .await;
        }
    }

    async fn query(&self, name: &str, sql: &str) -> Rows {
        self.running.run(name, sql).await.expect(sql)
    }

    async fn put(&self, key: &str, content: &'static str) {
        let put = self.store.put_if_absent(&key.into(), content.into()).await;
        put.expect("stored");
    }

    async fn get(&self, key: &str) -> Option<bytes::Bytes> {
        self.store.get(&key.into()).await.expect("an answer")
    }

    async fn keys(&self, prefix: &str) -> Vec<String> {
        let keys = self.store.list(&prefix.into()).await.expect("a list");
        keys.iter().map(ToString::to_string).collect()
    }

    fn has_aborted_an_upload(&self) -> bool {
        let is_abort = |line: &String| line.starts_with("DELETE") && line.contains("uploadId");
        self.s3.take_requests().iter().any(is_abort)
    }

    async fn stop(self) {
        let left = std::fs::read_dir(self.dir.path().join("tmp")).expect("a folder");
        assert_eq!(left.count(), 0, "no temporary file is left");
        self.running.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_goes_to_an_object_and_comes_back() {
    let site = Site::start().await;
    for (name, mib, parts) in [("small", 0, 0), ("large", LARGE_MIB, 2)] {
        site.fill(name, mib).await;
        let (url, copy) = (format!("s3://bucket/root/{name}"), format!("{name}-copy"));
        assert_done(&site.db(&["export", name, &url]).await);
        let requests = site.s3.take_requests().into_iter();
        let sent: std::collections::HashSet<_> = requests.filter(|it| it.contains("partNumber")).collect();
        assert_eq!(sent.len(), parts);

        assert_done(&site.db(&["export", name, name]).await);
        let file = std::fs::read(site.dir.path().join(name)).expect("a file");
        assert!(
            site.get(name).await.expect("an object") == file,
            "the object equals the file"
        );

        assert_done(&site.db(&["import", &copy, &url]).await);
        let ends = "SELECT hex(substr(v, 1, 16)), hex(substr(v, -16)) FROM t";
        assert_eq!(site.query(&copy, ends).await, site.query(name, ends).await);
    }
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_of_an_object_decides_its_format() {
    let site = Site::start().await;
    site.put("prices.csv", "item,price\ntea,3\nrice,2\n").await;
    site.put(
        "dump.sql",
        "CREATE TABLE prices (item); INSERT INTO prices VALUES (1), (2);\n",
    )
    .await;
    for (name, url) in [
        ("csv", "s3://bucket/root/prices.csv"),
        ("sql", "s3://bucket/root/dump.sql"),
    ] {
        assert_done(&site.db(&["import", name, url]).await);
        let count = site.query(name, "SELECT count(*) FROM prices").await;
        assert_eq!(count, [[Value::Integer(2)]]);
    }
    site.put("notes", "no database").await;
    let refused = site.db(&["import", "notes", "s3://bucket/root/notes"]).await;
    assert_refused(
        &refused,
        "s3://bucket/root/notes cannot be imported: it is not a database",
    );
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_error_names_its_cause_and_nothing_is_overwritten() {
    let site = Site::start().await;
    site.fill("app", 0).await;
    site.put("taken.db", "an older backup").await;
    for (arguments, why) in [
        (
            ["export", "app", "s3://bucket/root/taken.db"],
            "taken.db already exists",
        ),
        (["export", "app", "s3://bucket/root/"], "does not name an object"),
        (
            ["export", "app", "ftp://bucket/app.db"],
            "ftp:// URLs are not supported",
        ),
        (["export", "nothing", "s3://bucket/root/new.db"], "nothing"),
        (["import", "new", "s3://bucket/root/new.db"], "does not exist"),
    ] {
        assert_refused(&site.db(&arguments).await, why);
    }
    for (variable, value, why) in [
        ("AWS_SECRET_ACCESS_KEY", "wrong", "access denied"),
        ("AWS_ALLOW_HTTP", "false", "AWS_ALLOW_HTTP=true"),
    ] {
        let mut command = site.command(&["export", "app", "s3://bucket/root/new.db"]);
        command.env(variable, value);
        assert_refused(&output_of(command).await, why);
    }
    assert_eq!(site.get("taken.db").await.expect("it stays"), "an older backup");
    assert_eq!(site.get("new.db").await, None);
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_upload_that_fails_or_is_interrupted_is_aborted() {
    let site = Site::start().await;
    site.fill("app", LARGE_MIB).await;
    site.s3.fail_those_with(Some("partNumber=2"));
    let failed = site.db(&["export", "app", "s3://bucket/root/app.db"]).await;
    assert_refused(&failed, "s3://bucket/root/app.db cannot be written");
    assert!(site.has_aborted_an_upload());
    assert_eq!(site.get("app.db").await, None);

    // The signal arrives while the command retries the part, and also ends the loop over the databases.
    site.fill("later", 0).await;
    let mut command = site.command(&["export", "--all", "s3://bucket/root"]);
    let child = command.stderr(Stdio::piped()).spawn().expect("it runs");
    let is_sending = async {
        while !site
            .s3
            .take_requests()
            .iter()
            .any(|it| it.contains("partNumber=2"))
        {
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, is_sending)
        .await
        .expect("it uploads");
    kill_process(Pid::from_child(&child), Signal::TERM).expect("a signal");
    let ended = tokio::task::spawn_blocking(|| child.wait_with_output()).await;
    assert_refused(
        &ended.expect("no panic").expect("it ends"),
        "interrupted by SIGTERM",
    );
    assert!(site.has_aborted_an_upload());
    assert_eq!(
        (site.get("app.db").await, site.get("later.db").await),
        (None, None)
    );
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_failure_does_not_stop_an_export_of_all_databases() {
    let site = Site::start().await;
    site.fill("a", 0).await;
    site.fill("b", 0).await;
    site.running.create("empty").await;
    site.put("set/a.db", "an older backup").await;
    let all = ["export", "--all", "s3://bucket/root/set/"];
    assert_refused(&site.db(&all).await, "1 of 3 databases were not exported");
    assert_eq!(site.keys("set").await, ["set/a.db", "set/b.db", "set/empty.db"]);

    site.fill("c", 0).await;
    assert_done(&site.db(&[&all[..], &["--skip-existing"]].concat()).await);
    assert!(site.get("set/c.db").await.is_some());
    assert_eq!(site.get("set/a.db").await.expect("it stays"), "an older backup");
    assert_done(
        &site
            .db(&["import", "still-empty", "s3://bucket/root/set/empty.db"])
            .await,
    );

    assert_done(&site.db(&["export", "--all", "local/set"]).await);
    let files = std::fs::read_dir(site.dir.path().join("local/set")).expect("a folder");
    let mut files = Vec::from_iter(files.map(|it| it.expect("an entry").file_name()));
    files.sort();
    assert_eq!(files, ["a.db", "b.db", "c.db", "empty.db", "still-empty.db"]);
    site.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sample_cron_job_exports_to_a_dated_prefix() {
    let sample = orion_testkit::reference::read("config/samples/backup/cronjob.yaml");
    let sample: serde_json::Value = serde_saphyr::from_str(&sample).expect("YAML");
    let arguments = &sample["spec"]["jobTemplate"]["spec"]["template"]["spec"]["containers"][0]["args"];
    let arguments = arguments.as_array().expect("arguments").iter();
    let arguments = arguments.map(|it| {
        it.as_str()
            .expect("text")
            .replace("s3://backups/", "s3://bucket/root/")
    });
    let arguments: Vec<String> = arguments.collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    assert_eq!(arguments[0], "db");

    let site = Site::start().await;
    site.fill("app", 0).await;
    let today = || {
        format!(
            "orion/{}/app.db",
            k8s_openapi::jiff::Timestamp::now().strftime("%F")
        )
    };
    let before = today();
    assert_done(&site.db(&arguments[1..]).await);
    let keys = site.keys("orion").await;
    assert!(keys == [before] || keys == [today()], "{keys:?}");
    site.stop().await;
}
