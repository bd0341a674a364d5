//! The PostgreSQL protocol in a group of three nodes.

#[path = "../support/postgres.rs"]
mod client;

use crate::nodes::Cluster;
use client::{ENDLESS, Postgres};
use orion_testkit::program::program;

const SCRIPT: &str = r"
CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT NOT NULL, active BOOLEAN DEFAULT true);
CREATE TABLE orders (buyer INTEGER REFERENCES users ON DELETE CASCADE);
CREATE UNIQUE INDEX by_email ON users (email);
INSERT INTO users (email) VALUES ('ada@example.com');
BEGIN;
DELETE FROM users;
ROLLBACK;
SELECT * FROM users WHERE active = $1 \bind true \g
\dt
\d users
\d+ orders
\di
\dn
\l
DROP TABLE orders;
DROP TABLE users;
";

#[tokio::test(flavor = "multi_thread")]
async fn psql_writes_reads_and_describes_at_every_member() {
    let dir = tempfile::tempdir().expect("a folder");
    let (_cluster, _, ports) = Cluster::start_with_port(dir.path(), "postgres").await;
    std::fs::write(dir.path().join("script.sql"), SCRIPT).expect("written");
    for port in ports {
        let mut psql = program("psql");
        psql.current_dir(dir.path())
            .env("LC_ALL", "C")
            .arg(format!("postgresql://me@127.0.0.1:{port}/default"));
        let output =
            tokio::task::block_in_place(|| psql.args(["-XAf", "script.sql"]).output()).expect("it runs");
        assert_eq!(String::from_utf8_lossy(&output.stderr), "");
        let text = String::from_utf8_lossy(&output.stdout);
        for expected in [
            "DELETE 1\nROLLBACK\nid|email|active\n1|ada@example.com|t\n",
            "public|orders|table|me\npublic|users|table|me\n(2 rows)",
            "id|bigint||not null|\nemail|text||not null|\nactive|boolean|||true\n",
            "\"users_pkey\" PRIMARY KEY, btree (id)\n    \"by_email\" UNIQUE, btree (email)",
            "FOREIGN KEY (buyer) REFERENCES users(id) ON DELETE CASCADE",
        ] {
            assert!(text.contains(expected), "{expected}\nis not in\n{text}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_does_not_outlive_its_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut cluster, [leader, ..], ports) = Cluster::start_with_port(dir.path(), "postgres").await;
    let mut client = Postgres::connect(ports[1], "default").await;
    let mut other = Postgres::connect(ports[2], "default").await;
    client
        .check("CREATE TABLE t AS SELECT 1 AS v", "CREATE TABLE; [I]")
        .await;

    // The cancel request, the connection and the statement are on three different nodes.
    client.check("BEGIN; DELETE FROM t", "BEGIN; DELETE 1; [T]").await;
    assert_eq!(client.run_cancelled(ENDLESS, ports[2]).await, "57014; [E]");
    client
        .check(
            "ROLLBACK; BEGIN; DELETE FROM t; SAVEPOINT a",
            "ROLLBACK; BEGIN; DELETE 1; SAVEPOINT; [T]",
        )
        .await;

    cluster.nodes[leader].kill();
    other.until("UPDATE t SET v = 2", "UPDATE 1; [I]").await;
    client.check("INSERT INTO t VALUES (3)", "40001; [E]").await;
    client.check("ROLLBACK TO a", "3B001; [E]").await;
    client.check("INSERT INTO t VALUES (4)", "25P02; [E]").await;
    client
        .check("COMMIT; SELECT v FROM t", "ROLLBACK; 2; SELECT 1; [I]")
        .await;
}
