//! Transactions, settings and the state of a connection.

use super::*;

/// Runs lines of the form `query => replies`.
async fn script(lines: &str) {
    let site = Site::start("").await;
    let mut client = site.connect().await;
    for line in lines.lines() {
        let (sql, expected) = line.split_once(" => ").expect("an arrow");
        client.check(&sql.replace("ENDLESS", ENDLESS), expected).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transactions_follow_the_rules_of_postgresql() {
    script(
        "; -- nothing => [I]
        INSERT INTO t VALUES (1); SELECT 'open => INSERT 0 1; 42601; [I]
        INSERT INTO t VALUES (1); COMMIT; DELETE FROM t; FOO => INSERT 0 1; COMMIT; DELETE 1; 42601; [I]
        DELETE FROM t; BEGIN => DELETE 1; BEGIN; [T]
        SAVEPOINT a; SELECT f() => SAVEPOINT; 42883; [E]
        RELEASE a => 25P02; [E]
        ROLLBACK TO b => 3B001; [E]
        ROLLBACK TO SAVEPOINT a; ABORT => ROLLBACK; ROLLBACK; [I]
        BEGIN; SAVEPOINT a; INSERT OR ROLLBACK INTO t VALUES (1) => BEGIN; SAVEPOINT; 23505; [E]
        DELETE FROM t => 25P02; [E]
        COMMIT; SAVEPOINT a => ROLLBACK; 25P01; [I]
        BEGIN; SAVEPOINT a; SAVEPOINT b; RELEASE b; ROLLBACK TO b => BEGIN; SAVEPOINT; SAVEPOINT; RELEASE; 3B001; [E]
        ROLLBACK TO a; DELETE FROM t; ROLLBACK TO a; END => ROLLBACK; DELETE 1; ROLLBACK; COMMIT; [I]
        PRAGMA user_version = 5; FOO => PRAGMA; 42601; [I]
        PRAGMA user_version => 0; PRAGMA; [I]
        CREATE TABLE c (v REFERENCES t (v) DEFERRABLE INITIALLY DEFERRED) => CREATE TABLE; [I]
        BEGIN IMMEDIATE; INSERT INTO c VALUES (9); END => BEGIN; INSERT 0 1; 23503; [I]
        SELECT v FROM t UNION ALL SELECT v FROM c => 1; SELECT 1; [I]",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_setting_that_would_change_results_is_refused() {
    script(
        "SET session_replication_role = replica => 0A000; [I]
        SET session_replication_role = origin; SET array_nulls = true; SET work_mem = '8MB' => SET; SET; SET; [I]
        SET transform_null_equals = on => 0A000; [I]
        SET quote_all_identifiers = on => 0A000; [I]
        SET extra_float_digits = +0 => 0A000; [I]
        SET intervalstyle = sql_standard => 0A000; [I]
        SET lc_collate = 'de_DE' => 55P02; [I]
        SET lock_timeout = 'soon' => 22023; [I]
        SET statment_timeout = 1 => 42704; [I]
        SET seed = 0.5 => 42704; [I]
        SET orion.dialet = postgres => 42704; [I]
        SET orion.dialect = postgres; SET intervalstyle = iso_8601 => SET; SET; [I]
        SELECT set_config('Session_Replication_Role', 'REPLICA', false) => 0A000; [I]
        SELECT date '2024-01-01' + interval '1 day' => 2024-01-02 00:00:00; SELECT 1; [I]
        SELECT interval '1 day'::text => 0A000; [I]
        SELECT concat(interval '1 day') => 0A000; [I]
        SELECT to_jsonb(interval '1 day') => 0A000; [I]
        BEGIN; RESET intervalstyle; ROLLBACK; SHOW intervalstyle => BEGIN; RESET; ROLLBACK; iso_8601; SHOW; [I]",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn create_database_says_whether_the_name_exists() {
    let site = Site::start("").await;
    site.server.create("other").await;
    let mut client = site.connect().await;
    for dialect in ["sqlite", "postgres"] {
        client
            .check(&format!("SET orion.dialect = {dialect}"), "SET; [I]")
            .await;
        client.check("CREATE DATABASE App", "42P04; [I]").await;
        client
            .check("CREATE DATABASE \"other\" ENCODING 'UTF8'", "42P04; [I]")
            .await;
        client.check("CREATE DATABASE absent", "0A000; [I]").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_apply_or_are_refused() {
    script(
        "SET app.tenant TO 'it''s'; SELECT current_setting('app.tenant') => SET; it's; SELECT 1; [I]
        BEGIN; SET LOCAL app.tenant = 2; SHOW app.tenant; END => BEGIN; SET; 2; SHOW; COMMIT; [I]
        SHOW app.tenant; RESET ALL; SHOW app.tenant => it's; SHOW; RESET; 42704; [I]
        SET client_encoding = LATIN1 => 22023; [I]
        SET search_path = tenant, public => 22023; [I]
        SET ROLE guest => 55P02; [I]
        SET standard_conforming_strings = off => 55P02; [I]
        SET SESSION CHARACTERISTICS AS TRANSACTION READ ONLY => SET; [I]
        INSERT INTO t VALUES (1) => 25006; [I]
        BEGIN READ WRITE; INSERT INTO t VALUES (1); END => BEGIN; INSERT 0 1; COMMIT; [I]
        SET statement_timeout = 50; ENDLESS => SET; 57014; [I]",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_keeps_its_temporary_tables_and_pragmas() {
    script(
        "INSERT INTO t (rowid) VALUES (5) => INSERT 0 1; [I]
        SELECT last_insert_rowid() => 5; SELECT 1; [I]
        PRAGMA foreign_keys = OFF; CREATE TEMP TABLE t (v) => PRAGMA; CREATE TABLE; [I]
        BEGIN; INSERT INTO t VALUES (1); FOO => BEGIN; INSERT 0 1; 42601; [E]
        ROLLBACK; SELECT count(*) FROM t; PRAGMA foreign_keys => ROLLBACK; 0; SELECT 1; 0; PRAGMA; [I]
        DISCARD ALL => DISCARD ALL; [I]
        SELECT count(*) FROM t; PRAGMA foreign_keys => 1; SELECT 1; 1; PRAGMA; [I]
        CREATE TEMP TABLE t (v) => CREATE TABLE; [I]
        SET statement_timeout = 50; ENDLESS => SET; 57014; closed",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_write_is_undone() {
    let site = Site::start("").await;
    let (mut client, write) = (site.connect().await, format!("INSERT INTO t {ENDLESS}"));
    assert_eq!(client.run_cancelled(&write, site.port).await, "08007; [I]");
    client
        .check("BEGIN; INSERT INTO t VALUES (1)", "BEGIN; INSERT 0 1; [T]")
        .await;
    assert_eq!(client.run_cancelled(&write, site.port).await, "57014; [E]");
    client
        .check("COMMIT; DELETE FROM t", "ROLLBACK; DELETE 0; [I]")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_literal_takes_the_type_of_a_boolean_or_blob_column_only() {
    script(
        r"CREATE TABLE u (ok BOOLEAN, b BLOB, x TEXT, y) => CREATE TABLE; [I]
        INSERT INTO u VALUES ('t', '\x41', 't', '\x41') => INSERT 0 1; [I]
        SELECT concat(ok, b, x, y) FROM u WHERE ok = 'TRUE' AND x = 't' => 1At\x41; SELECT 1; [I]",
    )
    .await;
}
