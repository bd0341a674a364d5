//! The current server opens what each wing of an earlier release wrote. `../formats/README.md` describes the
//! archive.

#[path = "../support/bolt.rs"]
mod bolt;
#[path = "../support/cql.rs"]
mod cql;

use crate::formats::Fixture;
use crate::mysql::client::Mysql;
use crate::port::free_address;
use crate::postgres::client::Postgres;
use crate::redis::resp::Redis;
use crate::running::{Running, config};
use orion_api::Value;
use orion_api::client::Client;
use serde_json::{Value as Json, json};

#[tokio::test(flavor = "multi_thread")]
async fn the_data_of_every_wing_at_format_level_7_opens_and_takes_writes() {
    let dir = Fixture::unpack("7-wings");
    let [postgres, mysql, redis, bolt, cql, aql] = [(); 6].map(|()| free_address().port());
    let settings = format!(
        "encryption: {{key_file: '{}'}}\n\
         webhooks: {{urls: ['http://127.0.0.1:9/hooks']}}\n\
         postgres: {{listen: '127.0.0.1:{postgres}', dialect: postgres}}\n\
         mysql: {{listen: '127.0.0.1:{mysql}'}}\n\
         redis: {{listen: '127.0.0.1:{redis}'}}\n\
         bolt: {{listen: '127.0.0.1:{bolt}'}}\n\
         cql: {{listen: '127.0.0.1:{cql}'}}\n\
         aql: {{listen: '127.0.0.1:{aql}'}}\n",
        dir.path().join("root.key").display()
    );
    let node = Running::start(config(dir.path(), &settings)).await;
    let fixture = Fixture {
        node: node.expect("the server starts"),
        dir,
    };
    crate::moves::wait_for_format(&fixture.node.client, "default").await;
    fixture.check_pages().await;

    check_postgres(postgres).await;
    check_mysql(mysql).await;
    check_redis(redis).await;
    check_graph(bolt).await;
    check_cql(cql).await;
    check_aql(aql).await;
    check_searches(&fixture).await;
    check_services(&fixture).await;
    check_tenants(&fixture).await;
    check_lake(&fixture).await;
    fixture.check_writes().await;
    fixture.node.stop().await;
}

async fn check_postgres(port: u16) {
    let mut client = Postgres::connect(port, "postgres").await;
    let stored = "SELECT concat_ws(' ', mood, price, ticket, tags, details, host, at) FROM sale";
    let row = r#"glad 10.00 100 {a,b} {"n": 1} 10.0.0.1 2024-03-01 08:00:00+00; SELECT 1; [I]"#;
    client.check(stored, row).await;
    let described = "SELECT part || ' ' || obj_description('sale'::regclass) FROM quarter";
    client.check(described, "2.50 What was sold; SELECT 1; [I]").await;
    let insert = "INSERT INTO sale (mood, price) VALUES ('sad', 1) RETURNING id || ' ' || ticket";
    client.check(insert, "2 101; INSERT 0 1; [I]").await;
    let outside_domain = "INSERT INTO sale (price) VALUES (-1)";
    client.check(outside_domain, "23514; [I]").await;
}

async fn check_mysql(port: u16) {
    let mut client = Mysql::log_in(port, "mysql", "").await.expect("a login");
    let found = client.run("SELECT * FROM visit WHERE code = 'elan'").await;
    assert!(found.contains("1|Élan|seen|1.50|2024-03-01 10:00:00"), "{found}");
    let repeated = client.run("INSERT INTO visit (code) VALUES ('ELAN')").await;
    assert!(repeated.contains("1062"), "{repeated}");
}

async fn check_redis(port: u16) {
    let mut client = Redis::connect(port).await;
    client.check("AUTH redis none", "+OK").await;
    for (command, expected) in [
        ("GET text", "hello"),
        ("HGET hash field", "value"),
        ("LINDEX list 1", "b"),
        ("SMEMBERS set", "member"),
        ("ZSCORE ranks ada", "2.5"),
        ("XPENDING stream readers", "ada"),
        ("XACK stream readers 1-1", ":1"),
        ("PERSIST fleeting", ":1"),
    ] {
        let reply = client.run(command).await;
        assert!(reply.contains(expected), "{command}: {reply}");
    }
}

async fn check_graph(port: u16) {
    let known = ["MATCH (:Person {name: 'Ada'})-[:KNOWS]->(other) RETURN other.name"];
    let found = bolt::transact(port, "graph", "", &known).await;
    assert!(found.expect("the graph is read").contains("Bob"));
    let repeated = bolt::transact(port, "graph", "", &["CREATE (:Person {name: 'Ada'})"]).await;
    let refusal = repeated.expect_err("the name is unique");
    assert!(refusal.contains("ConstraintValidationFailed"), "{refusal}");
}

async fn check_cql(port: u16) {
    let statements = [
        "UPDATE sale SET tags = tags + {'pot'} WHERE shop = 1 AND n = 2",
        "SELECT tags FROM sale WHERE shop = 1",
    ];
    let tags = cql::run(port, "cql", "", &statements).await.expect("CQL runs");
    assert!(
        ["green", "tea", "pot"].iter().all(|tag| tags.contains(tag)),
        "{tags}"
    );
}

async fn check_aql(port: u16) {
    let client = Client::new(&format!("http://127.0.0.1:{port}"), None).expect("a client");
    let book = get(&client, "/_db/aql/_api/document/book/emma").await;
    assert_eq!(book["author"], "Austen");
}

async fn check_searches(fixture: &Fixture) {
    for search in [
        "SELECT row_id FROM spatial_within('shop_location', geography(ST_Point(13.4, 52.5)), 5000)",
        "SELECT id FROM vector_top_k('shop_near', '[1, 0.1]', 1)",
        "SELECT id FROM shop INDEXED BY shop_plain WHERE text_casefold(unaccent(name)) = 'zoe'",
        "SELECT rowid FROM words('tea')",
    ] {
        let found = fixture.node.run("services", search).await.expect(search);
        assert_eq!(found, [[Value::Integer(1)]], "{search}");
    }
}

async fn check_services(fixture: &Fixture) {
    let client = &fixture.node.client;
    for (path, field, expected) in [
        ("/services/kv/theme", "value", json!("dark")),
        ("/services/set/admins", "value", json!(["ada"])),
        ("/services/counter/visits", "value", json!(5)),
        ("/services/sagas/order", "state", json!("completed")),
    ] {
        assert_eq!(get(client, path).await[field], expected, "{path}");
    }
    let lock = get(client, "/services/locks/report").await;
    assert!(lock.to_string().contains("ada"), "{lock}");
    for (name, note) in [("services", "saga"), ("synced", "pushed")] {
        let found = fixture.value(name, "SELECT id FROM note").await;
        assert_eq!(found, Value::Text(note.into()));
    }
    let objects = fixture.orion(&["get", "databases"]).await;
    assert!(objects.contains("declared"), "{objects}");
}

async fn check_tenants(fixture: &Fixture) {
    let client = &fixture.node.client;
    let secret = std::fs::read(fixture.dir.path().join("secret.json")).expect("it is in the archive");
    let secret: Json = serde_json::from_slice(&secret).expect("JSON");
    assert_eq!(get(client, "/tenant/webhooks/out/secret").await, secret);
    let report = fixture.orion(&["rollout", "report", "title"]).await;
    assert_eq!(report.matches("migrated").count(), 3, "{report}");

    fixture.db(&["undrop", "gone"]).await;
    for name in ["tenant", "gone"] {
        let rows = "SELECT group_concat(id) FROM event WHERE title IS NULL";
        assert_eq!(fixture.value(name, rows).await, Value::Text("1,2".into()));
        assert_eq!(fixture.database(name).await.controls.labels["plan"], "free");
        let events = fixture
            .value(name, "SELECT count(*) > 0 FROM _orion_changes")
            .await;
        assert_eq!(events, Value::Integer(1), "{name}");
        for definition in ["webhooks/out", "schedules/nightly", "ttl/event"] {
            let found = get(client, &format!("/{name}/{definition}")).await;
            assert_eq!(found["state"], "active", "{name}: {found}");
        }
    }
}

/// An export continues the datasets that the earlier release has begun.
async fn check_lake(fixture: &Fixture) {
    let lake = fixture.dir.path().join("lake");
    let exported = || std::fs::read(lake.join("event/tenant.parquet")).expect("the dataset exists");
    let before = exported();
    let insert = fixture.node.run("tenant", "INSERT INTO event (id) VALUES (3)");
    insert.await.expect("inserted");
    let lake = lake.to_str().expect("a path");
    fixture
        .db(&[
            "export", "--all", lake, "--format", "parquet", "--prefix", "tenant",
        ])
        .await;
    assert_ne!(exported(), before);
}

async fn get(client: &Client, path: &str) -> Json {
    serde_json::from_str(&client.text(path).await.expect(path)).expect("JSON")
}
