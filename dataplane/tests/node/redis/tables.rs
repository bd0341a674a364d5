//! The tables as SQL sees and changes them.

use super::*;
use crate::moves::{name, wait_for_format};
use crate::running::TIMEOUT;
use std::time::Duration;

#[tokio::test(flavor = "multi_thread")]
async fn sql_reads_what_redis_wrote() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis
        .check("GET a; DBSIZE; SCAN 0; LLEN l", "$-1; :0; *[0 *[]]; :0")
        .await;
    assert_eq!(
        site.sql("SELECT name FROM sqlite_schema WHERE name LIKE 'redis%'")
            .await,
        ""
    );
    redis
        .run("SET a é PXAT 9000000000000; SET b \0; HSET h f 1; LPUSH l x y; SADD s m; ZADD z 1.5 m")
        .await;
    for (sql, expected) in [
        (
            "type, value, expires_at FROM redis_keys WHERE key = 'a'",
            "string é 9000000000000",
        ),
        ("typeof(value) FROM redis_keys WHERE key = 'b'", "blob"),
        (
            "type, length FROM redis_keys WHERE value IS NULL ORDER BY key",
            "hash 1 list 2 set 1 zset 1",
        ),
        ("key, field, value FROM redis_hashes", "h f 1"),
        ("key, value FROM redis_lists ORDER BY position", "l y l x"),
        ("key, member FROM redis_sets", "s m"),
        ("key, member, score FROM redis_sorted_sets", "z m Real(1.5)"),
    ] {
        assert_eq!(site.sql(&format!("SELECT {sql}")).await, expected);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn redis_reads_what_sql_wrote() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis.run("RPUSH l a b c; SADD s a b; ZADD z 1 a").await;
    for (sql, commands, expected) in [
        (
            "INSERT INTO redis_keys (key, value) VALUES (7, 41)",
            "INCR 7",
            ":42",
        ),
        (
            "INSERT INTO redis_hashes (key, field, value) VALUES ('h', 'a', 1)",
            "HGETALL h",
            "*[a 1]",
        ),
        (
            "REPLACE INTO redis_hashes (key, field, value) VALUES ('h', 'a', 2), ('h', 'b', 3)",
            "HLEN h; HVALS h",
            ":2; *[2 3]",
        ),
        (
            "DELETE FROM redis_lists WHERE value = 'b'",
            "LLEN l; LINDEX l 1",
            ":2; c",
        ),
        ("DELETE FROM redis_lists", "EXISTS l", ":0"),
        (
            "DELETE FROM redis_keys WHERE key = 's'",
            "SADD s c; SMEMBERS s",
            ":1; *[c]",
        ),
        (
            "REPLACE INTO redis_keys (key, value) VALUES ('s', 'x')",
            "GETDEL s; SADD s d; SMEMBERS s",
            "x; :1; *[d]",
        ),
        (
            "DROP TABLE redis_sorted_sets",
            "DEL z; ZADD z 2 b; ZCARD z",
            ":0; :1; :1",
        ),
    ] {
        site.sql(sql).await;
        redis.check(commands, expected).await;
    }
    for sql in [
        "INSERT INTO redis_sets (key, member) VALUES ('h', 'a')",
        "UPDATE redis_sets SET key = 'other'",
        "UPDATE redis_keys SET key = 'other' WHERE key = 'h'",
        "UPDATE redis_keys SET expires_at = 'tomorrow'",
        "UPDATE redis_sorted_sets SET score = 'high'",
    ] {
        site.server.run("app", sql).await.expect_err(sql);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_keys_are_hidden_at_once_and_then_deleted() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    let members = String::from_iter((0..1200).map(|n| format!(" {n}")));
    redis
        .run(&format!("SADD large{members}; SET a 1; HSET h old 1; RPUSH l a"))
        .await;
    site.sql("UPDATE redis_keys SET expires_at = 1").await;
    redis
        .check(
            "GET a; TTL a; HGET h old; SMEMBERS large; LPOS l a",
            "$-1; :-2; $-1; *[]; $-1",
        )
        .await;
    redis
        .check("DBSIZE; KEYS *; SCAN 0; RANDOMKEY", ":0; *[]; *[0 *[]]; $-1")
        .await;
    redis
        .check("DEL a; HSET h new 1; HKEYS h; TTL h", ":0; :1; *[new]; :-1")
        .await;
    redis
        .check(
            "SET soon 1 PX 1500; SET late 1 EX 1000; TTL late",
            "+OK; +OK; :1000",
        )
        .await;
    wait_for_stored_keys(&site, "h late").await;
}

async fn wait_for_stored_keys(site: &Site, expected: &str) {
    let deleted = async {
        while site
            .sql("SELECT key FROM redis_keys UNION SELECT key FROM redis_sets")
            .await
            != expected
        {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(TIMEOUT, deleted)
        .await
        .expect("the rows are deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_values_that_exceed_one_transaction_are_deleted() {
    let site = Site::start("limits: {transaction_bytes: 2000000}").await;
    let (mut redis, value) = (site.connect().await, "x".repeat(100_000));
    wait_for_format(&site.server.client, "default").await;
    site.sql("PRAGMA change_feed = on").await;
    redis.check("SET stays 1", "+OK").await;
    // The trigger holds the sweeper back until all values have expired.
    site.sql("CREATE TRIGGER hold BEFORE DELETE ON redis_keys BEGIN SELECT RAISE(IGNORE); END")
        .await;
    for n in 0..40 {
        redis.check(&format!("SET {n} {value} PX 1"), "+OK").await;
    }
    let all_at_once = "BEGIN; DROP TRIGGER hold; DELETE FROM redis_keys; COMMIT";
    let mut sql = site.server.client.with_database("app").stream();
    let error = sql.sequence(all_at_once).await.expect_err("too large");
    assert!(error.to_string().contains("transaction"), "{error}");
    sql.close().await.expect("closed");
    site.sql("DROP TRIGGER hold").await;
    redis.check("DBSIZE", ":1").await;
    wait_for_stored_keys(&site, "stays").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn expired_keys_are_deleted_in_a_database_that_was_created_again() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    site.server.create("other").await;
    redis
        .check(
            "AUTH other x; GET a; AUTH app x; SET old 1 EX 1000",
            "+OK; $-1; +OK; +OK",
        )
        .await;
    site.server
        .client
        .drop_database(&name("app"))
        .await
        .expect("dropped");
    site.server.create("app").await;
    redis.check("SET stays 1; SET brief 1 PX 50", "+OK; +OK").await;
    wait_for_stored_keys(&site, "stays").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dropped_table_leaves_no_orphans() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis
        .run("HSET h old 1; RPUSH l old; SADD s old; ZADD z 1 old")
        .await;
    site.sql("DROP TABLE redis_keys").await;
    redis
        .run("HSET h new 1; RPUSH l new; SADD s new; ZADD z 1 new")
        .await;
    let read = "HLEN h; HKEYS h; LRANGE l 0 -1; SMEMBERS s; ZRANGE z 0 -1";
    let expected = ":1; *[new]; *[new]; *[new]; *[new]";
    redis.check(read, expected).await;

    redis.run("HSET other a 1; SET string 1").await;
    site.sql("DROP TABLE redis_hashes").await;
    redis
        .check("HSET h new 1; EXISTS other; GET string", ":1; :0; 1")
        .await;
    redis.check(read, expected).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_insert_updates_its_key_once_and_watch_notices() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis.run("HSET h a 1; RPUSH l a; SADD s a; ZADD z 1 a").await;
    site.sql("CREATE TABLE updates (length)").await;
    let log =
        "CREATE TRIGGER log AFTER UPDATE ON redis_keys BEGIN INSERT INTO updates VALUES (new.length); END";
    site.sql(log).await;
    for (change, lengths, exec) in [
        ("HSET h b 1", "2", "*-1"),
        ("RPUSH l a", "2", "*-1"),
        ("SADD s b", "2", "*-1"),
        ("ZADD z 1 b", "2", "*-1"),
        ("HSETNX h a 2; SADD s a; ZADD z NX 2 a", "", "*[]"),
        ("REPLACE INTO redis_hashes VALUES (NULL, 'h', 'a', 2)", "2", "*-1"),
        ("REPLACE INTO redis_lists VALUES (1, 'l', 0, 'b')", "2", "*-1"),
        (
            "REPLACE INTO redis_sorted_sets VALUES (NULL, 'z', 'a', 2)",
            "2",
            "*-1",
        ),
    ] {
        redis.run("WATCH h l s z").await;
        match change.starts_with("REPLACE") {
            true => site.sql(change).await,
            false => redis.run(change).await,
        };
        assert_eq!(
            site.sql("DELETE FROM updates RETURNING length").await,
            lengths,
            "{change}"
        );
        assert_eq!(redis.run("MULTI; EXEC").await, format!("+OK; {exec}"), "{change}");
    }
}
