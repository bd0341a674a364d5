//! The current server opens data that earlier releases wrote. `../formats/README.md` describes the archives.

use crate::moves::{move_to, wait_for_format};
use crate::running::{Running, config, output_of};
use orion::auth::{Claims, SigningKey};
use orion::entry::FORMAT_LEVEL;
use orion_api::Value;
use orion_api::admin::{Database, DatabaseChecksum, DatabaseState, Durability};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// The idempotency keys of `shop`, named after where the fixture holds them, and the row that each inserted.
const KEYS: [(&str, i64); 3] = [("materialized", 1001), ("snapshotted", 1002), ("logged", 1003)];

#[tokio::test(flavor = "multi_thread")]
async fn data_of_format_level_4_opens_and_takes_writes() {
    let fixture = Fixture::open(4).await;
    fixture.check_contents().await;
    fixture.check_group("shop", "default").await;
    fixture.check_group("paris", "eu").await;

    let fixture = fixture.restart().await;
    fixture.check_contents().await;
    fixture.check_writes().await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn databases_of_format_level_4_move_to_another_group() {
    let fixture = Fixture::open(4).await;
    for group in ["default", "eu"] {
        wait_for_format(&fixture.node.client, group).await;
    }
    for name in ["shop", "limited", "fresh"] {
        move_to(&fixture.node.client, name, "eu").await;
    }
    fixture.check_contents().await;

    let fixture = fixture.restart().await;
    fixture.check_group("shop", "eu").await;
    fixture.check_contents().await;
    fixture.check_writes().await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_format_level_5_opens_and_takes_writes() {
    let fixture = Fixture::open(5).await;
    fixture.check_contents().await;
    fixture.check_group("moved", "asia").await;
    let visited = fixture.value("moved", "SELECT group_concat(name) FROM t").await;
    assert_eq!(visited, Value::Text("default,eu,asia".into()));
    let operations = fixture
        .node
        .client
        .list_operations(&"moved".parse().expect("a name"))
        .await;
    assert_eq!(operations.expect("listed").operations.len(), 2);
    move_to(&fixture.node.client, "moved", "default").await;

    let fixture = fixture.restart().await;
    fixture.check_contents().await;
    fixture.check_writes().await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_format_level_6_opens_and_its_standby_follows_again() {
    check_with_standby(Fixture::open(6).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_format_level_7_opens_and_its_standby_follows_again() {
    let fixture = Fixture::open(7).await;
    fixture.check_undrops().await;
    for name in ["raced", "dropped"] {
        fixture.db(&["drop", name]).await;
    }
    check_with_standby(fixture).await;
}

async fn check_with_standby(fixture: Fixture) {
    fixture.check_contents().await;
    let count = fixture.value("preview", "SELECT count(*) FROM orders").await;
    assert_eq!(count, Value::Integer(10));
    let preview = fixture.database("preview").await;
    assert_eq!(preview.durability, Some(Durability::Archive));
    assert_eq!(preview.controls.labels["plan"], "free");

    let standby = config(&fixture.dir.path().join("standby"), "group: dr\n");
    let standby = Running::start(standby).await.expect("the standby starts");
    let copied = standby.run("paris", "SELECT name FROM followed").await;
    assert_eq!(copied.expect("read"), [[Value::Text("standby".into())]]);
    let url = standby.url();
    let target = ["--target-group", "dr", "--target-url", &url];
    fixture
        .db(&[&["groups", "set-standby", "eu"], &target[..]].concat())
        .await;
    fixture.check_writes().await;
    let followed = standby.run("paris", "SELECT one FROM added").await;
    assert_eq!(followed.expect("read"), [[Value::Integer(1)]]);
    standby.stop().await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn small_databases_of_format_level_6_are_packed_when_they_are_written() {
    let fixture = Fixture::open(6).await;
    wait_for_format(&fixture.node.client, "default").await;
    fixture.node.stop().await;
    let eager = config(
        fixture.dir.path(),
        "more_groups: [eu]\nmaterialize: {age_seconds: 1}\n",
    );
    let node = Running::start(eager).await.expect("the server starts");
    node.run("shop", "CREATE TABLE added AS SELECT 1 AS one")
        .await
        .expect("written");
    node.materialized().await;
    let before = node
        .client
        .checksum(&"shop".parse().expect("a name"))
        .await
        .expect("a checksum");
    node.stop().await;

    let objects = fixture.dir.path().join("objects");
    let fixture = Fixture::start(fixture.dir).await;
    let id = fixture.database("shop").await.id;
    std::fs::remove_dir_all(objects.join(format!("db/{id}/{:020}", 1))).expect("the base is removed");
    fixture.db(&["verify", "shop"]).await;
    fixture.check_idempotency_keys().await;
    let after = fixture
        .node
        .client
        .checksum(&"shop".parse().expect("a name"))
        .await;
    assert_eq!(after.expect("a checksum").checksum, before.checksum);
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn definitions_that_level_6_cannot_read_wait_for_level_7() {
    let (dir, port) = (Fixture::unpack(6), crate::port::free_port([127, 0, 0, 1].into()));
    let settings = format!(
        "more_groups: [eu]\nupgrade: {{finalize: manual}}\npostgres: {{listen: '127.0.0.1:{port}', dialect: postgres}}"
    );
    let node = Running::start(config(dir.path(), &settings))
        .await
        .expect("the server starts");
    let mut client = crate::postgres::client::Postgres::connect(port, "shop").await;
    for sql in [
        "CREATE SEQUENCE s",
        "CREATE TYPE e AS ENUM ('a')",
        "CREATE FUNCTION f() RETURNS int LANGUAGE sql AS 'SELECT 1'",
        "CREATE TABLE host (address inet)",
    ] {
        client.check(sql, "0A000; [I]").await;
        assert!(client.error.contains("format level 7"), "{sql}: {}", client.error);
    }
    client
        .check("CREATE TABLE plain (id serial PRIMARY KEY)", "CREATE TABLE; [I]")
        .await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_level_5_dropped_comes_back_whole() {
    let fixture = Fixture::open("5-final").await;
    fixture.check_contents().await;
    fixture.check_undrops().await;
    fixture.check_writes().await;
    fixture.node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_that_level_5_revoked_stay_revoked() {
    let fixture = Fixture::open("5-final").await;
    let group = "default".parse().expect("a name");
    let raised = fixture.node.client.change_format_level(&group, FORMAT_LEVEL);
    let mut raised = raised.await;
    // The member first has to record the level that it reads.
    for _ in 0..600 {
        if raised.is_err() {
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
            raised = fixture
                .node
                .client
                .change_format_level(&group, FORMAT_LEVEL)
                .await;
        }
    }
    raised.expect("raised");
    fixture.db(&["create", "keyed"]).await;
    fixture.node.stop().await;

    let key = SigningKey::generate().expect("a key");
    let more = format!(
        "more_groups: [eu]\nauth: {{public_keys: [{}]}}\n",
        key.public().to_base64()
    );
    let node = Running::start(config(fixture.dir.path(), &more))
        .await
        .expect("it starts");
    for (name, is_valid) in [("keyed", false), ("fresh", true)] {
        let claims = Claims {
            id: Some(name.to_owned()),
            ..Claims::default()
        };
        let client = Client::new(&node.url(), Some(&claims.sign(&key).expect("signed")));
        let (database, options) = (
            client.expect("a client").with_database(name),
            SqlOptions::default(),
        );
        let read = database.execute(Statement::new("SELECT 1"), &options).await;
        assert_eq!(read.is_ok(), is_valid, "{name}: {read:?}");
    }
    node.stop().await;
}

/// A server that runs on an unpacked archive.
pub struct Fixture {
    pub node: Running,
    pub dir: TempDir,
}

impl Fixture {
    async fn open(level: impl Display) -> Fixture {
        Fixture::start(Fixture::unpack(level)).await
    }

    pub fn unpack(level: impl Display) -> TempDir {
        let dir = tempfile::tempdir().expect("a folder");
        let formats = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/formats");
        let archive = formats.join(format!("level-{level}.tar.gz"));
        let mut tar = Command::new("tar");
        tar.arg("-xzmf").arg(archive).arg("-C").arg(dir.path());
        assert!(tar.status().expect("tar runs").success());
        dir
    }

    async fn start(dir: TempDir) -> Fixture {
        let started = Running::start(config(dir.path(), "more_groups: [eu]\n")).await;
        let node = started.expect("the server starts");
        Fixture { node, dir }
    }

    async fn restart(self) -> Fixture {
        self.node.stop().await;
        Fixture::start(self.dir).await
    }

    /// Checks what must hold in whichever group a database lives. It changes no data, so it can be repeated.
    async fn check_contents(&self) {
        self.check_idempotency_keys().await;
        self.check_rows().await;
        self.check_pages().await;
        self.check_limits().await;
        self.check_dropped().await;
    }

    /// A repeated request gets its original reply. `check_rows` shows that it inserted nothing.
    async fn check_idempotency_keys(&self) {
        let shop = self.node.client.with_database("shop");
        for (key, id) in KEYS {
            let sql = format!("INSERT INTO orders (note) VALUES ('{key}') RETURNING id");
            let options = SqlOptions {
                idempotency_key: Some(key.into()),
                ..SqlOptions::default()
            };
            let reply = shop.execute(Statement::new(sql), &options).await;
            assert_eq!(reply.expect(key).rows, [[Value::Integer(id)]], "{key}");
        }
    }

    async fn check_rows(&self) {
        let count = self.value("shop", "SELECT count(*) FROM orders").await;
        assert_eq!(count, Value::Integer(1003));
        for (key, id) in KEYS {
            let sql = format!("SELECT note FROM orders WHERE id = {id}");
            assert_eq!(self.value("shop", &sql).await, Value::Text(key.into()));
        }
        for name in ["limited", "fresh", "paris"] {
            let found = self.value(name, "SELECT name FROM t").await;
            assert_eq!(found, Value::Text(name.into()));
        }
    }

    /// Each database has the id and the pages that the writing release reported.
    pub async fn check_pages(&self) {
        for (name, written) in self.checksums() {
            let parsed = name.parse().expect("a name");
            let found = self.node.client.checksum(&parsed).await.expect("a checksum");
            assert_eq!(
                (found.id, found.checksum),
                (written.id, written.checksum),
                "{name}"
            );
        }
    }

    async fn check_limits(&self) {
        let limits = self.database("limited").await.limits;
        assert_eq!((limits.size_bytes, limits.streams), (Some(1 << 20), Some(7)));
    }

    async fn check_dropped(&self) {
        let all = self.node.client.all_databases(true).await.expect("a list");
        let dropped = all.iter().find(|database| database.name.as_str() == "dropped");
        assert_eq!(dropped.expect("a tombstone").state, DatabaseState::Dropped);
        let read = self.node.run("dropped", "SELECT name FROM t").await;
        assert_eq!(
            read.expect_err("it was dropped").kind(),
            orion_api::Kind::NotFound
        );
    }

    async fn check_undrops(&self) {
        for (name, rows) in [("raced", "raced,during the drop"), ("dropped", "dropped")] {
            self.db(&["undrop", name]).await;
            let found = self.value(name, "SELECT group_concat(name) FROM t").await;
            assert_eq!(found, Value::Text(rows.into()));
        }
    }

    async fn check_group(&self, name: &str, group: &str) {
        assert_eq!(self.database(name).await.group.as_str(), group, "{name}");
    }

    /// Changes every database, so `check_contents` fails afterwards.
    pub async fn check_writes(&self) {
        for name in self.checksums().keys() {
            let written = self.node.run(name, "CREATE TABLE added AS SELECT 1 AS one").await;
            written.expect(name);
            assert_eq!(self.value(name, "SELECT one FROM added").await, Value::Integer(1));
            let integrity = self.value(name, "PRAGMA integrity_check").await;
            assert_eq!(integrity, Value::Text("ok".into()), "{name}");
        }
    }

    pub async fn db(&self, arguments: &[&str]) {
        self.orion(&[&["db"], arguments].concat()).await;
    }

    /// Runs a command against the server, and returns its output.
    pub async fn orion(&self, arguments: &[&str]) -> String {
        let mut orion = Command::new(env!("CARGO_BIN_EXE_orion"));
        orion.env("ORION_URL", self.node.url()).args(arguments);
        let output = output_of(orion).await;
        assert!(output.status.success(), "{output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    fn checksums(&self) -> BTreeMap<String, DatabaseChecksum> {
        let json = std::fs::read(self.dir.path().join("checksums.json")).expect("it is in the archive");
        serde_json::from_slice(&json).expect("checksums by name")
    }

    pub async fn database(&self, name: &str) -> Database {
        let parsed = name.parse().expect("a name");
        self.node.client.get_database(&parsed).await.expect(name)
    }

    /// The first column of the first row.
    pub async fn value(&self, database: &str, sql: &str) -> Value {
        self.node.run(database, sql).await.expect(sql)[0][0].clone()
    }
}
