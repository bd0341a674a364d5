//! The MySQL port on a single node: its tokens, its answers to bad input, and its tables as other clients see them.
//! `tests/mysql` runs the real clients, and compares the dialect with a real MySQL.

#[path = "../support/mysql.rs"]
pub mod client;

use crate::port::free_port;
use crate::running::{Running, config};
use client::Mysql;
use std::time::Duration;
use tempfile::TempDir;
use tokio::io::AsyncWriteExt;

const TOKEN: &str = "the-long-token-of-an-app";
const READER: &str = "the-long-token-of-a-reader";

const CREATE: &str = "CREATE TABLE person (
    id INT UNSIGNED AUTO_INCREMENT PRIMARY KEY, Name VARCHAR(9) NOT NULL UNIQUE, size ENUM('s', 'l') DEFAULT 'l',
    owes DECIMAL(6,2) DEFAULT 10, seen DATETIME DEFAULT '2020-01-01' ON UPDATE NOW())";

/// A server with the database `app`.
struct Site {
    server: Running,
    port: u16,
    _dir: TempDir,
}

impl Site {
    async fn start(more: &str) -> Site {
        let (dir, port) = (
            tempfile::tempdir().expect("a folder"),
            free_port([127, 0, 0, 1].into()),
        );
        let mut config = config(
            dir.path(),
            &format!("mysql: {{listen: '127.0.0.1:{port}'}}\n{more}"),
        );
        config.default_database = Some("app".parse().expect("a name"));
        let server = Running::start(config).await.expect("starts");
        Site {
            server,
            port,
            _dir: dir,
        }
    }

    async fn client(&self) -> Mysql {
        Mysql::log_in(self.port, "app", TOKEN).await.expect("logged in")
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_runs_without_a_token_and_a_valid_message() {
    let site = Site::start(&format!(
        "auth: {{tokens: [{{token: {TOKEN}}}, {{token: {READER}, access: ro}}]}}"
    ))
    .await;
    for (database, token, error) in [
        ("app", "wrong", 1045),
        ("", "wrong", 1045),
        ("app", "", 1045),
        ("other", TOKEN, 1049),
    ] {
        let refusal = Mysql::log_in(site.port, database, token).await.err();
        assert_eq!(refusal, Some(format!("error {error}")), "{database} {token}");
    }
    assert_eq!(Mysql::connect(site.port).await.run(CREATE).await, "error 1835");

    let mut client = site.client().await;
    assert_eq!(client.run(CREATE).await, "ok 0");
    let mut reader = Mysql::log_in(site.port, "", READER).await.expect("logged in");
    assert_eq!(
        reader.run("SELECT DATABASE(), COUNT(*) FROM person").await,
        "app|0"
    );
    assert_eq!(
        reader.run("INSERT INTO person (name) VALUES ('a')").await,
        "error 1142"
    );

    assert_eq!(client.run("USE other").await, "error 1049");
    assert_eq!(
        client.run("LOAD DATA LOCAL INFILE 'a' INTO TABLE person").await,
        "error 1235"
    );
    assert_eq!(client.command(b"\x03SELECT \xff").await, "error 1300");
    assert_eq!(client.command(b"\x63").await, "error 1047");
    assert_eq!(client.command(b"\x17\x09\0\0\0").await, "error 1243");
    assert_eq!(
        client.run("BEGIN; INSERT INTO person (name) VALUES ('a')").await,
        "ok 0; ok 1"
    );
    assert_eq!(client.command(b"\x17\x01").await, "error 1835");
    assert_eq!(client.run("COMMIT").await, "closed");

    // A message that is cut short, and one of more than 32 MiB.
    let full = [&[0xff, 0xff, 0xff, 0][..], &vec![3; 0xff_ffff]].concat();
    for bytes in [&b"\x40\0\0\0\x03DROP TABLE person"[..], &full.repeat(3)] {
        let mut client = site.client().await;
        drop(client.socket.write_all(bytes).await);
        drop(client.socket.shutdown().await);
        assert_eq!(client.replies().await, "error 1835");
    }
    assert_eq!(reader.run("SELECT COUNT(*) FROM person").await, "0");
    site.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_transaction_is_reported_as_a_deadlock() {
    let site = Site::start("transactions: {idle_timeout_ms: 1000}").await;
    let (mut client, mut other) = (site.client().await, site.client().await);
    let insert = |name| format!("INSERT INTO person (name) VALUES ('{name}')");
    assert_eq!(client.run(CREATE).await, "ok 0");
    let failing = format!("BEGIN; {}; {}", insert("a"), insert("A"));
    assert_eq!(client.run(&failing).await, "ok 0; ok 1; error 1062");
    assert_eq!(client.error, "Duplicate entry 'A' for key 'person.Name'");
    for (next, name) in [(insert("b"), "x"), ("COMMIT".to_owned(), "y")] {
        // This waits for the write lock, which the idle transaction loses.
        assert_eq!(other.run(&insert(name)).await, "ok 1");
        assert_eq!(client.run(&next).await, "error 1213");
        assert_eq!(client.run(&format!("BEGIN; {}", insert("a"))).await, "ok 0; ok 1");
    }
    assert_eq!(
        client.run("ROLLBACK; SELECT name FROM person ORDER BY 1").await,
        "ok 0; x; y"
    );

    let id = client.run("SELECT CONNECTION_ID()").await;
    let endless = "WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT COUNT(*) FROM n";
    let kill = async {
        loop {
            assert_eq!(other.run(&format!("KILL QUERY {id}")).await, "ok 0");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::select! {
        reply = client.run(endless) => assert_eq!(reply, "error 1317"),
        () = kill => {}
    }
    site.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_keeps_mysqls_rules_and_other_clients_can_use_it() {
    let site = Site::start("").await;
    let mut client = site.client().await;
    let script = [
        (CREATE, "ok 0"),
        (
            "INSERT INTO person (name, size) VALUES ('Zoe', 'S'), ('émile', DEFAULT); SELECT LAST_INSERT_ID()",
            "ok 2; 1",
        ),
        (
            "SELECT name, owes / 4 FROM person ORDER BY name",
            "émile|2.500000; Zoe|2.500000",
        ),
        (
            "UPDATE person SET owes = 10 * id; SELECT name FROM person WHERE seen > '2021-01-01'",
            "ok 1; émile",
        ),
        (
            "INSERT INTO person (name) VALUES ('ZOE') ON DUPLICATE KEY UPDATE owes = owes + 1",
            "ok 2",
        ),
        ("INSERT INTO person (name) VALUES ('much too long')", "error 1406"),
        ("DELETE FROM person WHERE name = 0", "error 1292"),
        (
            "ALTER TABLE person MODIFY owes INT, ADD note TEXT FIRST; SELECT note, owes FROM person ORDER BY size",
            "ok 0; NULL|11; NULL|20",
        ),
        (
            "SHOW COLUMNS FROM person LIKE 'id'",
            "id|int unsigned|NO|PRI|NULL|auto_increment",
        ),
        (
            "LOCK TABLES person WRITE; SELECT 1 FROM person",
            "ok 0; error 1235",
        ),
        ("UNLOCK TABLES; SET time_zone = '+02:00'", "ok 0; error 1231"),
        ("SET foreign_key_checks = 0, nothing = 1", "error 1193"),
        ("SELECT @@foreign_key_checks", "1"),
        ("SELECT /*+ SET_VAR(sql_select_limit = 0) */ 1", "error 1235"),
        (
            "SET group_concat_max_len = 5; SELECT GROUP_CONCAT(name ORDER BY 1 DESC) FROM person",
            "ok 0; Zoe,",
        ),
        ("DELETE FROM person ORDER BY 1 DESC LIMIT 1", "error 1054"),
        ("UPDATE person SET owes = 0 ORDER BY nothing", "error 1054"),
        (
            r#"SELECT id FROM person WHERE name = JSON_UNQUOTE('"ZOE"') AND 'zoe' <> JSON_UNQUOTE('"ZOE"')"#,
            "1",
        ),
        (
            "CREATE TABLE two (id INT PRIMARY KEY, a INT UNIQUE, b INT UNIQUE); INSERT INTO two VALUES (1, 1, 1), (2, 2, 2); \
             INSERT INTO two VALUES (3, 1, 2) ON DUPLICATE KEY UPDATE id = 9; SELECT a FROM two WHERE id = 9",
            "ok 0; ok 2; ok 2; 1",
        ),
    ];
    for (sql, expected) in script {
        assert_eq!(client.run(sql).await, expected, "{sql}: {}", client.error);
    }
    let sqlite = async |sql| site.server.run("app", sql).await;
    assert!(
        sqlite("INSERT INTO person (name) VALUES ('EMILE')")
            .await
            .is_err()
    );
    sqlite("INSERT INTO person (name) VALUES ('Al')")
        .await
        .expect("inserted");
    sqlite("CREATE TABLE plain AS SELECT CAST('Al' AS TEXT) AS name")
        .await
        .expect("created");
    let joined = "SELECT size FROM person JOIN plain USING (name) WHERE plain.name <> 'AL'";
    assert_eq!(client.run(joined).await, "l", "{}", client.error);
    site.server.stop().await;
}
