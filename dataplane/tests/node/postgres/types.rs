//! The types of a prepared statement's columns and parameters, in the message orders that drivers use.

use super::messages::{BIND, EXECUTE, exchange};
use super::*;

const DESCRIBE_PORTAL: (&str, &str) = ("D", "P\0");
const DESCRIBE_STATEMENT: (&str, &str) = ("D", "S\0");
/// Asks for results in binary format.
const BIND_BINARY: (&str, &str) = ("B", "\0\0\0\0\0\0\0\x01\0\x01");

const BIGINT: u32 = 20;
const TEXT: u32 = 25;
const NUMERIC: u32 = 1700;

async fn prepare(client: &mut Postgres, sql: &str) {
    assert_eq!(exchange(client, &[("P", &format!("\0{sql}\0\0\0"))]).await, "[I]");
}

/// Runs the prepared statement with a description. Returns the replies and the described type.
async fn described(client: &mut Postgres) -> (String, u32) {
    let replies = exchange(client, &[BIND, DESCRIBE_PORTAL, EXECUTE]).await;
    (replies, client.described)
}

fn row(value: &str, oid: u32) -> (String, u32) {
    (format!("{value}; SELECT 1; [I]"), oid)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_described_type_never_changes() {
    let site = Site::start("").await;
    let (client, writer) = (&mut site.connect().await, &mut site.connect().await);
    writer
        .run("CREATE TABLE p (amount NUMERIC(10, 2), x); INSERT INTO p VALUES (10.00, 1)")
        .await;

    // The schema types the sum, also in a simple query.
    client
        .check("SELECT sum(amount) FROM p", "10; SELECT 1; [I]")
        .await;
    assert_eq!(client.described, NUMERIC);
    prepare(client, "SELECT sum(amount) FROM p").await;
    assert_eq!(described(client).await, row("10", NUMERIC));
    writer.run("UPDATE p SET amount = 10.5").await;
    assert_eq!(described(client).await, row("10.5", NUMERIC));

    // Only the first result types this column.
    prepare(client, "SELECT x FROM p").await;
    assert_eq!(described(client).await, row("1", BIGINT));
    for value in ["1.5", "'eight ch'", "x'0102030405060708'"] {
        writer.run(&format!("UPDATE p SET x = {value}")).await;
        assert_eq!(exchange(client, &[BIND_BINARY, EXECUTE]).await, "42804; [I]");
        assert_eq!(described(client).await.0, "42804; [I]", "{value}");
        exchange(client, &[DESCRIBE_STATEMENT]).await;
        assert_eq!(client.described, BIGINT);
    }

    // A result without a value shows no type, and a later number must not pass for a text.
    writer.run("UPDATE p SET x = 5").await;
    prepare(client, "SELECT x FROM p WHERE x > 5").await;
    assert_eq!(described(client).await, ("SELECT 0; [I]".to_owned(), TEXT));
    writer.run("UPDATE p SET x = 6").await;
    assert_eq!(described(client).await, row("6", BIGINT));

    // A client that asks for no further description keeps the first one.
    prepare(client, "SELECT x FROM p WHERE x > 6").await;
    assert_eq!(described(client).await, ("SELECT 0; [I]".to_owned(), TEXT));
    writer.run("UPDATE p SET x = 7").await;
    assert_eq!(
        exchange(client, &[BIND_BINARY, EXECUTE]).await,
        "7; SELECT 1; [I]"
    );
    assert_eq!(described(client).await, row("7", TEXT));
}

/// Without its statement cache, asyncpg describes a statement, parses it again, and runs it.
#[tokio::test(flavor = "multi_thread")]
async fn a_statement_that_is_parsed_again_keeps_its_described_types() {
    let site = Site::start("").await;
    let client = &mut site.connect().await;
    client
        .run("CREATE TABLE p (x, ok BOOLEAN); INSERT INTO p VALUES (7, 1)")
        .await;
    let binary_argument = ("B", "\0\0\0\x01\0\x01\0\x01\0\0\0\x03abc\0\0");
    for (sql, bind, expected) in [
        ("SELECT x FROM p", BIND_BINARY, "7"),
        ("SELECT * FROM (SELECT x + 1 FROM p)", BIND_BINARY, "8"),
        (
            "SELECT iif(ok = 't', 'yes', 'no') || '!' FROM p",
            BIND_BINARY,
            "yes!",
        ),
        ("SELECT typeof($1)", binary_argument, "text"),
    ] {
        prepare(client, sql).await;
        exchange(client, &[DESCRIBE_STATEMENT]).await;
        prepare(client, sql).await;
        let replies = exchange(client, &[bind, EXECUTE]).await;
        assert_eq!((replies, client.described), row(expected, TEXT), "{sql}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_change_that_changes_a_result_fails_its_statement() {
    let site = Site::start("").await;
    let (client, writer) = (&mut site.connect().await, &mut site.connect().await);
    let create = |columns: &str, value: &str| {
        format!("DROP TABLE IF EXISTS p; CREATE TABLE p ({columns}); INSERT INTO p (v) VALUES ({value})")
    };
    for (sql, before, after) in [
        ("SELECT * FROM p", ("v INT", "1"), ("v INT, w INT", "1")),
        ("SELECT v FROM p", ("v INT", "1"), ("v REAL", "1")),
        ("SELECT sum(v) FROM p", ("v INT", "1"), ("v REAL", "1.5")),
        ("SELECT max(v) FROM p", ("v TEXT", "'a'"), ("v INT", "1")),
        ("DELETE FROM p RETURNING *", ("v INT", "1"), ("v INT, w INT", "1")),
    ] {
        writer.run(&create(before.0, before.1)).await;
        prepare(client, sql).await;
        assert!(described(client).await.0.ends_with(" 1; [I]"), "{sql}");
        writer.run(&create(after.0, after.1)).await;
        assert_eq!(
            exchange(client, &[BIND_BINARY, EXECUTE]).await,
            "0A000; [I]",
            "{sql}"
        );
        assert!(client.error.contains("cached plan must not change result type"));
        writer.check("SELECT count(*) FROM p", "1; SELECT 1; [I]").await;
    }
}
