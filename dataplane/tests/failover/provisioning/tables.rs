//! Rights by table, and the audit of writes.

use super::{Keys, client, refusal, sql};
use crate::postgres::Postgres;
use crate::resp::Redis;
use crate::site::{Root, Site, eventually};
use orion_api::Code;
use orion_api::client::SqlOptions;
use orion_api::hrana::{Batch, Statement, Step};
use orion_api::permissions::Permission;
use orion_core::port::free_address;
use serde_json::{Value, json};

const SCHEMA: &str = "CREATE TABLE note (id INTEGER PRIMARY KEY, text UNIQUE);
    CREATE TABLE copy (id INTEGER PRIMARY KEY, text UNIQUE);
    CREATE TABLE secret (id INTEGER PRIMARY KEY, text UNIQUE);
    CREATE VIEW shown AS SELECT * FROM secret;
    CREATE TABLE logged (id);
    CREATE TABLE log (id);
    CREATE TRIGGER logs AFTER INSERT ON logged BEGIN INSERT INTO log VALUES (new.id); END;
    CREATE TABLE parent (id INTEGER PRIMARY KEY);
    CREATE TABLE child (parent REFERENCES parent ON DELETE CASCADE);
    CREATE TABLE latest (id INTEGER PRIMARY KEY ON CONFLICT REPLACE);
    CREATE TABLE doc (v F32_BLOB(2));
    CREATE INDEX near ON doc (libsql_vector_idx(v));
    CREATE VIRTUAL TABLE words USING fts5(text);
    INSERT INTO words VALUES ('hidden');
    INSERT INTO secret VALUES (1, 'hidden')";

const ALL_DATA: &str = "all:data_read all:data_add all:data_update all:data_delete";

/// Each statement with the rights that it needs. It must run with all of them, and fail without any one.
const NEEDS: &[(&str, &str)] = &[
    ("SELECT * FROM secret", "secret:data_read"),
    ("SELECT count(*) FROM SECRET", "secret:data_read"),
    ("SELECT 1 WHERE (1, 'hidden') IN secret", "secret:data_read"),
    (
        "SELECT note.id FROM note JOIN secret USING (text)",
        "note:data_read secret:data_read",
    ),
    (
        "WITH note AS (SELECT * FROM secret) SELECT * FROM note",
        "secret:data_read",
    ),
    (
        "WITH c AS (SELECT DISTINCT text FROM secret) SELECT count(*) FROM c",
        "secret:data_read",
    ),
    (
        "SELECT id FROM vector_top_k('near', '[1, 2]', 3)",
        "doc:data_read",
    ),
    ("SELECT * FROM shown", "shown:data_read secret:data_read"),
    (
        "INSERT INTO copy SELECT * FROM secret",
        "copy:data_add secret:data_read",
    ),
    ("INSERT INTO note DEFAULT VALUES", "note:data_add"),
    (
        "INSERT INTO note DEFAULT VALUES RETURNING id",
        "note:data_add note:data_read",
    ),
    (
        "REPLACE INTO note (id) VALUES (1)",
        "note:data_add note:data_delete",
    ),
    (
        "INSERT OR REPLACE INTO note (text) VALUES ('a')",
        "note:data_add note:data_delete",
    ),
    (
        "INSERT INTO latest VALUES (1)",
        "latest:data_add latest:data_delete",
    ),
    ("UPDATE note SET text = NULL", "note:data_update"),
    (
        "UPDATE OR REPLACE note SET text = 'a'",
        "note:data_update note:data_delete",
    ),
    (
        "UPDATE note SET text = NULL WHERE id = 1",
        "note:data_update note:data_read",
    ),
    ("DELETE FROM note", "note:data_delete"),
    (
        "INSERT INTO logged VALUES (1)",
        "logged:data_add log:data_add logged:data_read",
    ),
    (
        "DELETE FROM parent",
        "parent:data_delete parent:data_read child:data_delete child:data_read",
    ),
    ("SELECT * FROM words('hidden')", "words:data_read"),
    ("SELECT * FROM words_content", "words_content:data_read"),
    (
        "INSERT INTO words VALUES ('more')",
        "words:data_add words:data_delete",
    ),
    (
        "CREATE TABLE new (id INTEGER PRIMARY KEY AUTOINCREMENT)",
        "new:schema_add",
    ),
    (
        "CREATE TABLE new (text UNIQUE CHECK (text <> ''))",
        "new:schema_add",
    ),
    (
        "CREATE TABLE new AS SELECT * FROM secret",
        "new:schema_add secret:data_read",
    ),
    (
        "CREATE INDEX by_text ON note (text)",
        "note:schema_update note:data_read",
    ),
    ("ALTER TABLE note ADD COLUMN more", "note:schema_update"),
    (
        "ALTER TABLE note ALTER COLUMN text TO text TEXT UNIQUE",
        "note:schema_update note:data_read",
    ),
    ("ALTER TABLE secret RENAME TO mine", "secret:schema_update *"),
    (
        "CREATE TRIGGER spy AFTER INSERT ON note BEGIN DELETE FROM secret; END",
        "note:schema_update *",
    ),
    (
        "CREATE VIRTUAL TABLE spy USING fts5(text, content = secret)",
        "spy:schema_add *",
    ),
    ("DROP TABLE logged", "logged:schema_delete"),
    ("DROP TABLE words", "words:schema_delete"),
    ("DROP VIEW shown", "shown:schema_delete"),
    ("PRAGMA user_version = 7", "all:schema_update"),
    ("PRAGMA foreign_key_check", "all:data_read"),
];

fn token(keys: &Keys, rights: &[&str]) -> String {
    let parsed = rights
        .iter()
        .map(|it| it.parse::<Permission>().expect("a permission"));
    keys.token(json!({"id": "app", "history": true, "perm": Vec::from_iter(parsed)}))
}

async fn with_schema(keys: &Keys, root: &Root, more: &str) -> Site {
    let site = keys.site(root, "a", more).await;
    site.db("create app").await.expect("created");
    for statement in SCHEMA.split(";\n") {
        site.sql("app", statement).await.expect(statement);
    }
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn two_tokens_alternate_on_each_statement() {
    let (root, keys, port) = (Root::new().await, Keys::new(), free_address());
    let site = with_schema(&keys, &root, &format!("postgres: {{listen: '{port}'}}\n")).await;
    // Returns the error, if the statement fails. No statement leaves a change.
    let over_hrana = async |token: &str, text: &str| {
        let step = |text| Step {
            condition: None,
            stmt: Statement::new(text),
        };
        let batch = Batch {
            steps: ["BEGIN", text, "ROLLBACK"].map(step).into(),
        };
        let app = client(&site, token).with_database("app");
        match app.batch(batch, &SqlOptions::default()).await {
            Ok(result) => result
                .step_errors
                .into_iter()
                .flatten()
                .next()
                .map(|it| it.message),
            Err(error) => Some(error.to_string()),
        }
    };
    let over_postgres = async |token: &str, text: &str| {
        let mut client = Postgres::start(port.port(), "app").await;
        client.send("p", format!("{token}\0")).await;
        client.replies().await;
        client.run(&format!("BEGIN; {text}; ROLLBACK")).await;
        Some(client.error).filter(|it| !it.is_empty())
    };
    for (text, needs) in NEEDS {
        let needs = needs.replace('*', ALL_DATA);
        let needs = Vec::from_iter(needs.split(' '));
        let enough = token(&keys, &needs);
        for lacking in &needs {
            // One right to write keeps the token from being read-only.
            let rest = needs
                .iter()
                .copied()
                .filter(|it| it != lacking)
                .chain(["other:data_add"]);
            let less = token(&keys, &Vec::from_iter(rest));
            for (token, is_enough) in [
                (site.token(), true),
                (&less, false),
                (&enough, true),
                (&less, false),
            ] {
                for error in [over_hrana(token, text).await, over_postgres(token, text).await] {
                    let is_right = error
                        .as_ref()
                        .map_or(is_enough, |it| !is_enough && it.contains("does not allow"));
                    assert!(is_right, "{text}, with {lacking}: {is_enough}: {error:?}");
                }
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_other_way_shows_a_table_that_the_token_may_not_read() {
    let (root, keys, port) = (Root::new().await, Keys::new(), free_address());
    let site = with_schema(&keys, &root, &format!("redis: {{listen: '{port}'}}\n")).await;
    site.db("set-changes app on").await.expect("a feed");
    let token = token(&keys, &["note:data_read,data_add"]);
    let (tenant, version) = (client(&site, &token), site.database("app").await.version);
    let past = format!("app@v{version}");
    sql(&tenant, &past, "SELECT * FROM note").await.expect("allowed");
    for (database, text) in [
        (&past[..], "SELECT * FROM secret"),
        ("app", "SELECT * FROM _orion_changes"),
        ("app", "VACUUM"),
    ] {
        assert!(
            sql(&tenant, database, text)
                .await
                .expect_err(text)
                .to_string()
                .contains("does not allow")
        );
    }
    assert!(
        tenant
            .text("/app/dump?table=note")
            .await
            .expect("allowed")
            .contains("CREATE TABLE note")
    );
    for path in [
        "/app/dump",
        "/app/export/1",
        "/app/changes",
        "/_orion/v1/databases/app/file",
    ] {
        let refused = tenant.text(path).await.expect_err(path);
        assert_eq!(refused.kind(), orion_api::Kind::Forbidden, "{path}");
        let refused = refused.to_string();
        assert!(refused.contains("does not allow"), "{path}: {refused}");
    }
    let mut redis = Redis::connect(port.port()).await;
    redis.check(&format!("AUTH app {token}"), "+OK").await;
    for command in ["GET k", "SET k v", "SUBSCRIBE news"] {
        redis.send(command).await;
        assert!(
            redis.read().await.to_string().contains("does not allow"),
            "{command}"
        );
    }
    let both = client(
        &site,
        &keys.token(json!({"admin": true, "perm": [{"t": "note", "a": ["data_read"]}]})),
    );
    refusal(both.all_databases(false).await, Code::AuthForbidden);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_audit_of_writes_names_tables_and_no_value() {
    let (root, keys) = (Root::new().await, Keys::new());
    let file = keys.folder.path().join("audit.jsonl");
    let site = with_schema(
        &keys,
        &root,
        &format!("audit: {{output: '{}', writes: true}}\n", file.display()),
    )
    .await;
    let of_ada = |claims: Value| {
        let claims: orion_session::auth::Claims = serde_json::from_value(claims).expect("claims");
        client(&site, &claims.sign_for("ada", &keys.operator).expect("signed"))
    };
    let tenant = of_ada(json!({"id": "app"}));
    for text in [
        "INSERT INTO logged VALUES ('hidden')",
        "SELECT * FROM log",
        "INSERT INTO logged VALUES (2)",
    ] {
        sql(&tenant, "app", text).await.expect("it runs");
    }
    sql(&tenant, "app", "INSERT INTO secret VALUES (2, 'hidden')")
        .await
        .expect_err("not unique");
    sql(&tenant, "app", "CREATE INDEX by_id ON log (id)")
        .await
        .expect("an index");
    let limited = of_ada(json!({"id": "app", "perm": [{"t": "note", "a": ["data_add"]}]}));
    sql(&limited, "app", "DELETE FROM note")
        .await
        .expect_err("not allowed");
    let (text, lines) = eventually("the lines are written", async || {
        let text = std::fs::read_to_string(&file).expect("a log");
        let lines = text
            .lines()
            .filter_map(|line| serde_json::from_str::<Value>(line).ok());
        let lines = Vec::from_iter(lines.filter(|it| it["event"] == "write" && it["subject"] == "ada"));
        if lines.len() < 5 {
            Err(text)
        } else {
            Ok((text, lines))
        }
    })
    .await;
    let shown = Vec::from_iter(
        lines
            .iter()
            .map(|it| json!([it["database"], it["tables"], it["outcome"]])),
    );
    let logged = json!(["app", ["logged", "log"], "success"]);
    assert_eq!(
        shown,
        [
            logged.clone(),
            logged,
            json!(["app", ["secret"], "failure"]),
            json!(["app", ["log"], "success"]),
            json!(["app", [], "failure"])
        ]
    );
    assert!(
        lines[0]["fingerprint"] == lines[1]["fingerprint"] && !text.contains("hidden"),
        "{text}"
    );
}
