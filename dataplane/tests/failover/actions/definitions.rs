//! Procedures, schedules and times to live, and the rights that they need.

use super::{Api, integer, reaches};
use crate::site::Root;
use orion_api::{Code, Value};
use orion_session::auth::{Claims, SigningKey};
use orion_testkit::event_stream::EventStream;
use serde_json::json;
use std::time::{Duration, Instant};

const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test(flavor = "multi_thread")]
async fn a_procedure_commits_all_of_its_statements_or_none() {
    let root = Root::new().await;
    let site = root.site("a").await;
    site.create("app", 2).await;
    let api = Api::at(site.url(), None);
    let statements = json!({"statements": [
        "INSERT INTO t (filler) VALUES (:text) RETURNING id, filler",
        {"sql": "DELETE FROM t WHERE id = :id", "must_change": 1},
    ]});
    api.ok("PUT /app/procedures/swap", statements).await;
    let (call, args) = (
        "POST /app/procedures/swap",
        json!({"args": {"id": 1, "text": "x'); --"}}),
    );
    let called = api.ok(call, &args).await;
    assert_eq!(called["results"][0]["rows"], json!([[3, "x'); --"]]));
    let error = api.refused(call, &args, Code::UnexpectedChanges).await;
    assert!(error.contains("statement 2"), "{error}");
    let error = api.send(call, json!({"args": {"id": 2}})).await;
    assert!(error.expect_err("an argument is missing").contains("text"));
    assert_eq!(integer(&site, "app", "SELECT sum(id) FROM t").await, 5);

    for (sql, cause) in [("COMMIT", "only SELECT"), ("SELECT * FROM typo", "no such table")] {
        let defined = api
            .send("PUT /app/procedures/bad", json!({"statements": [sql]}))
            .await;
        assert!(defined.expect_err(sql).contains(cause));
    }
    let lacks_text = json!({"procedure": "swap", "args": {"id": 1}, "cron": "0 0 * * *"});
    assert!(
        api.refused("PUT /app/schedules/s", lacks_text, Code::InvalidRequest)
            .await
            .contains(":text")
    );
    api.refused("POST /app/procedures/bad", "", Code::NotFound).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schedule_is_paused_in_a_branch_and_runs_in_a_database_from_a_template() {
    let root = Root::new().await;
    let mut site = root.site("a").await;
    site.create("app", 0).await;
    let api = Api::at(site.url(), None);
    let tick = json!({"statements": ["INSERT INTO t (filler) VALUES (:due_ms)"]});
    api.ok("PUT /app/procedures/tick", tick).await;
    let each_second = json!({"procedure": "tick", "cron": "* * * * * *"});
    api.ok("PUT /app/schedules/clock", &each_second).await;
    let once = json!({"procedure": "tick", "args": {"due_ms": "once"}, "at": "2001-01-01T00:00:00Z"});
    api.ok("PUT /app/schedules/once", once).await;
    api.until("/app/schedules/once", |it| it["state"] == "done").await;

    site.db("branch app copy").await.expect("a branch");
    site.db("create tenant --template app").await.expect("created");
    let copied = integer(&site, "copy", COUNT).await;
    let defined_again = api.ok("PUT /copy/schedules/clock", &each_second).await;
    assert_eq!(defined_again["state"], "paused");
    site.kill();
    site.start().await;
    let has_grown = format!("SELECT count(*) > {copied} + 3 FROM t");
    // Each due time has one row, and the time that has passed has no second one.
    let is_whole = "SELECT count(*) = count(DISTINCT filler) AND count(*) = (max(filler) - min(filler)) / 1000 + 1 \
                    FROM t WHERE filler != 'once'";
    reaches(&site, "app", &has_grown, 1).await;
    assert_eq!(integer(&site, "app", is_whole).await, 1);
    reaches(&site, "tenant", &has_grown, 1).await;
    assert_eq!(
        integer(&site, "tenant", &format!("{COUNT} WHERE filler = 'once'")).await,
        1
    );
    assert_eq!(integer(&site, "copy", COUNT).await, copied);
    api.ok("POST /copy/schedules/clock/resume", "").await;
    reaches(&site, "copy", &format!("SELECT count(*) > {copied} FROM t"), 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_rows_with_a_time_that_has_passed_expire() {
    let root = Root::new().await;
    let site = root.site("a").await;
    site.create("app", 0).await;
    let api = Api::at(site.url(), None);
    // Each format has times that are past, a time that soon is, values that stay, and implausible values.
    for (format, old, soon, others, implausible) in [
        (
            "text",
            "strftime(json_array('%FT%T+02:00', '%FT%T+0200', '%F %T+02', '%Y/%m/%d %T+02', '%Y%m%dT%T+02') \
             ->> (value % 5), 'now', '+1 hour')",
            "datetime('now', '-1798 seconds')",
            "(datetime('now')), (strftime('%FT%T-02', 'now', '-1 hour')), ('9999-12-31')",
            "(5), ('soon'), (''), ('0001-01-01T00:00:00Z'), ('1970-01-01 01:00:00'), ('0000-00-00'), ('epoch'), \
             ('2020-02-31'), ('10:00'), (20200104), ('1600000000'), (julianday()), (CAST('2020-01-01' AS BLOB)), \
             (strftime('%F %T GMT-5', 'now', '-5 hours'))",
        ),
        (
            "seconds",
            "1e9",
            "unixepoch() - 1798",
            "(unixepoch()), (0), (-1)",
            "(1e12), ('2001-01-01'), (julianday()), (20270104), (1), (-62135596800), ('1600000000'), (820000000)",
        ),
        (
            "milliseconds",
            "1e12",
            "unixepoch() * 1000 - 1798000",
            "(unixepoch() * 1000), (0)",
            "(unixepoch()), (202701041030), (julianday())",
        ),
    ] {
        let run = async |sql: String| site.sql("app", &sql).await.expect("run");
        run(format!("CREATE TABLE {format} (at)")).await;
        run(format!(
            "INSERT INTO {format} SELECT {old} FROM generate_series(1, 1500)"
        ))
        .await;
        run(format!("INSERT INTO {format} VALUES ({soon})")).await;
        run(format!("INSERT INTO {format} VALUES (NULL), {others}")).await;
        run(format!("INSERT INTO {format} VALUES {implausible}")).await;
        let kept = run(format!("SELECT count(*) - 1501 FROM {format}")).await;
        let ttl = json!({"column": "at", "seconds": 1800, "format": format});
        api.ok(&format!("PUT /app/ttl/{format}"), ttl).await;
        let old = format!("SELECT count(*) FROM {format} WHERE rowid <= 1501");
        // On a slow machine, the sweeps pause for up to a minute.
        let deadline = Instant::now() + Duration::from_secs(180);
        while run(old.clone()).await != Value::Integer(0) {
            assert!(Instant::now() < deadline, "{format}: they do not expire");
            tokio::time::sleep(Duration::from_millis(25)).await;
        }
        assert_eq!(
            run(format!("SELECT count(*) FROM {format}")).await,
            kept,
            "{format}"
        );
        let shown = api.ok(&format!("GET /app/ttl/{format}"), "").await;
        assert_eq!(
            Value::Integer(shown["kept_rows"].as_i64().expect("a count")),
            run(format!("SELECT count(*) FROM (VALUES {implausible})")).await,
            "{format}"
        );
    }
    api.ok("PUT /app/ttl/TEXT", json!({"column": "at", "seconds": 999}))
        .await;
    assert_eq!(
        api.ok("GET /app/ttl/text", "").await["definition"]["seconds"],
        999
    );
    let mistaken = json!({"column": "at", "seconds": 1, "format": "seconds"});
    site.sql("app", "DELETE FROM milliseconds WHERE at < 1e11")
        .await
        .expect("deleted");
    api.refused("PUT /app/ttl/milliseconds", mistaken, Code::InvalidRequest)
        .await;
    let typo = api
        .send("PUT /app/ttl/text", json!({"column": "typo", "seconds": 1}))
        .await;
    assert!(typo.expect_err("no column").contains("typo"));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_action_has_more_rights_than_its_token() {
    let (root, key) = (Root::new().await, SigningKey::generate().expect("a key"));
    let token = |claims| {
        let claims = serde_json::from_value::<Claims>(claims).expect("claims");
        claims.sign(&key).expect("signed")
    };
    let settings = format!(
        "auth: {{public_keys: ['{}']}}\nwebhooks: {{urls: ['http://127.0.0.1:9/hooks']}}\n",
        key.public().to_base64()
    );
    let site = root
        .site_with("a", 1, &settings, Some(token(json!({"admin": true}))))
        .await;
    for database in ["app", "other"] {
        site.create(database, 1).await;
    }
    for sql in ["CREATE TABLE notes (text)", "PRAGMA change_feed = on"] {
        site.sql("app", sql).await.expect(sql);
    }
    let perm = json!([{"t": ["notes"], "a": ["data_read", "data_add"]}]);
    let tokens = [
        json!({"id": "app"}),
        json!({"id": "app", "a": "ro"}),
        json!({"id": "app", "perm": perm}),
    ]
    .map(token);
    let [owner, reader, limited] = tokens.each_ref().map(|it| Api::at(site.url(), Some(it)));

    let insert = |table: &str| json!([format!("INSERT INTO {table} DEFAULT VALUES")]);
    let definitions = [
        ("procedures/t", json!({"statements": insert("t")})),
        ("procedures/notes", json!({"statements": insert("notes")})),
        (
            "schedules/s",
            json!({"procedure": "t", "at": "2999-01-01T00:00:00Z"}),
        ),
        ("ttl/notes", json!({"column": "text", "seconds": 1})),
        (
            "webhooks/w",
            json!({"url": "http://127.0.0.1:9/hooks/a", "tables": ["none"]}),
        ),
    ];
    for (path, body) in &definitions {
        for api in [&reader, &limited] {
            api.send(&format!("PUT /app/{path}"), body).await.expect_err(path);
        }
        owner.ok(&format!("PUT /app/{path}"), body).await;
        for api in [&reader, &limited] {
            api.send(&format!("DELETE /app/{path}"), "")
                .await
                .expect_err(path);
        }
    }
    limited.ok("POST /app/procedures/notes", "").await;
    let part = |database: &str, table| json!({"database": database, "statements": insert(table)});
    for (api, parts) in [
        (&reader, json!([part("app", "t")])),
        (&limited, json!([part("app", "t")])),
        (&owner, json!([part("app", "t"), part("other", "t")])),
    ] {
        api.send("POST /v1/transaction", json!({"databases": parts}))
            .await
            .expect_err("refused");
        api.send("PUT /app/sagas/s", json!({"steps": parts}))
            .await
            .expect_err("refused");
    }
    for api in [&reader, &limited] {
        for route in ["POST /app/procedures/t", "POST /app/locks/l"] {
            let error = api.send(route, "").await.expect_err(route);
            assert!(error.contains("AUTH"), "{route}: {error}");
        }
    }
    for database in ["app", "other"] {
        assert_eq!(integer(&site, database, COUNT).await, 1);
    }

    let secret = "GET /app/webhooks/w/secret";
    owner.refused(secret, "", Code::AuthForbidden).await;
    assert!(Api::at(site.url(), Some(site.token())).ok(secret, "").await["secret"].is_string());
    let bearer = format!("Bearer {}", tokens[2]);
    for (sql, is_allowed) in [("SELECT+*+FROM+notes", true), ("SELECT+*+FROM+t", false)] {
        let url = format!("{}/app/live?sql={sql}", site.url());
        let opened = EventStream::open(&url, &[("authorization", &bearer)]).await;
        assert_eq!(opened.is_ok(), is_allowed, "{opened:?}");
        assert_eq!(EventStream::open(&url, &[]).await.expect_err("no token").0, 401);
    }
}
