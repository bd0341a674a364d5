//! Sequences, functions and triggers where they meet tokens, limits and other protocols. `tests/postgres`
//! compares their answers with PostgreSQL's.

use super::*;
use orion::auth::{Claims, SigningKey};
use orion_api::Value;

const SCHEMA: &str = "
    CREATE SEQUENCE ticket;
    CREATE TABLE secret (v text);
    CREATE TABLE note (id serial PRIMARY KEY, v text, ticket bigint DEFAULT nextval('ticket'));
    CREATE TABLE audit (v text);
    CREATE FUNCTION peek() RETURNS bigint LANGUAGE sql AS 'SELECT count(*) FROM secret';
    CREATE FUNCTION quiet_peek() RETURNS bigint LANGUAGE plpgsql AS
        'BEGIN RETURN peek(); EXCEPTION WHEN others THEN RETURN -1; END';
    CREATE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS
        'BEGIN NEW.v := upper(NEW.v); INSERT INTO audit VALUES (NEW.v); RETURN NEW; END';
    CREATE TRIGGER log BEFORE INSERT ON note FOR EACH ROW EXECUTE FUNCTION log()";

async fn log_in(site: &Site, token: Option<&str>) -> Postgres {
    let mut client = Postgres::start(site.port, "app").await;
    if let Some(token) = token {
        client.send("p", format!("{token}\0")).await;
    }
    assert_eq!(client.replies().await, "[I]");
    client.check("SET orion.dialect = postgres", "SET; [I]").await;
    client
}

async fn define(client: &mut Postgres) {
    let replies = client.run(SCHEMA).await;
    assert!(
        replies.ends_with("CREATE TRIGGER; [I]"),
        "{replies} {}",
        client.error
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_routine_has_the_rights_of_its_caller() {
    let key = SigningKey::generate().expect("a key");
    let site = Site::start(&format!(
        "auth: {{public_keys: ['{}']}}",
        key.public().to_base64()
    ))
    .await;
    let with = async |rights: &str| {
        let claims: Claims = serde_json::from_str(&format!(r#"{{"id":"app"{rights}}}"#)).expect("JSON");
        log_in(&site, Some(&claims.sign(&key).expect("signed"))).await
    };
    let limited = async |tables: &str| {
        with(&format!(
            r#","perm":[{{"t":[{tables}],"a":["data_read","data_add"]}}]"#
        ))
        .await
    };
    let mut owner = with("").await;
    define(&mut owner).await;
    owner.check("SELECT peek()", "0; SELECT 1; [I]").await;

    let mut client = limited(r#""note","ticket""#).await;
    for sql in [
        "SELECT peek()",
        "SELECT quiet_peek()",
        "DO 'BEGIN PERFORM * FROM secret; END'",
        "INSERT INTO note (v) VALUES ('a')",
        "SELECT setval('ticket', 100)",
        "CREATE OR REPLACE FUNCTION log() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RETURN NULL; END'",
        "CREATE OR REPLACE FUNCTION peek() RETURNS bigint LANGUAGE sql AS 'SELECT 1'",
        "DROP TRIGGER log ON note",
    ] {
        assert_eq!(client.run(sql).await, "42501; [I]", "{sql}");
    }
    let mut client = limited(r#""note","audit","ticket""#).await;
    client
        .check(
            "INSERT INTO note (v) VALUES ('a') RETURNING v",
            "A; INSERT 0 1; [I]",
        )
        .await;
    limited(r#""audit""#)
        .await
        .check("SELECT nextval('ticket')", "42501; [I]")
        .await;
    with(r#","a":"ro""#)
        .await
        .check("SELECT nextval('ticket')", "42501; [I]")
        .await;
    owner.check("SELECT v FROM audit", "A; SELECT 1; [I]").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn triggers_and_sequences_serve_other_protocols() {
    let site = Site::start("").await;
    let mut client = log_in(&site, None).await;
    define(&mut client).await;
    let rows = site
        .server
        .run("app", "INSERT INTO note (v) VALUES ('a') RETURNING v, ticket")
        .await;
    assert_eq!(
        rows.expect("inserted"),
        [[Value::Text("A".into()), Value::Integer(1)]]
    );
    client
        .check("SELECT v || nextval('ticket') FROM audit", "A2; SELECT 1; [I]")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_connection_that_ends_does_not_return_its_numbers() {
    let site = Site::start("").await;
    let (mut first, mut second) = (log_in(&site, None).await, log_in(&site, None).await);
    define(&mut first).await;
    first
        .check(
            "BEGIN; INSERT INTO note (v) VALUES ('a') RETURNING id + ticket",
            "BEGIN; 2; INSERT 0 1; [T]",
        )
        .await;
    drop(first);
    second
        .check(
            "INSERT INTO note (v) VALUES ('b') RETURNING id + ticket",
            "4; INSERT 0 1; [I]",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn loops_and_recursion_stop_at_the_limits() {
    let site = Site::start("").await;
    let mut client = log_in(&site, None).await;
    let function =
        |name: &str, body: &str| format!("CREATE FUNCTION {name}() RETURNS int LANGUAGE plpgsql AS '{body}'");
    for (name, body) in [
        (
            "spin",
            "BEGIN LOOP BEGIN PERFORM 1; EXCEPTION WHEN others THEN NULL; END; END LOOP; END",
        ),
        ("descend", "BEGIN RETURN descend(); END"),
    ] {
        client.check(&function(name, body), "CREATE FUNCTION; [I]").await;
    }
    client.check("SELECT descend()", "54001; [I]").await;
    client.check("SET statement_timeout = 200", "SET; [I]").await;
    for sql in ["SELECT spin()", "DO 'BEGIN LOOP END LOOP; END'"] {
        client.check(sql, "57014; [I]").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restored_table_keeps_its_numbers_and_needs_its_objects() {
    let site = Site::start("").await;
    let mut client = log_in(&site, None).await;
    define(&mut client).await;
    let insert = "INSERT INTO note (v) VALUES ('a') RETURNING id";
    client.check(insert, "1; INSERT 0 1; [I]").await;
    let name = "app".parse().expect("a name");
    let version = site
        .server
        .client
        .get_database(&name)
        .await
        .expect("it exists")
        .version;
    let restore = async |more: &[&str]| {
        let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_orion"));
        command.args([
            "db",
            "restore",
            "app",
            "--table",
            "note",
            "--url",
            &site.server.url(),
        ]);
        command.args(["--at", &format!("v{version}")]).args(more);
        String::from_utf8_lossy(&crate::running::output_of(command).await.stderr).into_owned()
    };
    client.check(insert, "2; INSERT 0 1; [I]").await;
    let printed = restore(&[]).await + &restore(&["--as", "copy"]).await;
    assert_eq!(
        client.run("SELECT max(id) FROM note").await,
        "1; SELECT 1; [I]",
        "{printed}"
    );
    client.check(insert, "3; INSERT 0 1; [I]").await;
    let keys = "SELECT conname FROM pg_constraint WHERE contype = 'p' ORDER BY 1";
    client
        .check(keys, "copy_note_pkey; note_pkey; SELECT 2; [I]")
        .await;

    client
        .check(
            "DROP TABLE note, copy; DROP FUNCTION log",
            "DROP TABLE; DROP FUNCTION; [I]",
        )
        .await;
    let printed = restore(&[]).await;
    assert!(printed.contains(r#"needs "log""#), "{printed}");
}
