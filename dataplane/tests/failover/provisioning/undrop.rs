//! An undrop under the same name gives a tenant back as it was.

use super::{Keys, client, sql};
use crate::actions::Api;
use crate::fleet::fail_over;
use crate::site::{Root, Site, eventually, name, until, value};
use axum::Router;
use axum::routing::post;
use http::StatusCode;
use orion_api::admin::{CreateToken, Database, GetUsage};
use orion_api::client::SqlOptions;
use orion_api::{DatabaseId, Value};
use orion_core::clock::now_ms;
use parking_lot::Mutex;
use serde_json::{Value as Json, json};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

/// The receiver of a webhook. It fails until it is opened.
pub(super) struct Receiver {
    pub(super) url: String,
    /// The ids of the rows that it has accepted, once it is open.
    accepted: Arc<Mutex<Option<BTreeSet<i64>>>>,
    _server: AbortOnDropHandle<std::io::Result<()>>,
}

impl Receiver {
    pub(super) async fn start() -> Receiver {
        let accepted = Arc::new(Mutex::new(None::<BTreeSet<i64>>));
        let shared = Arc::clone(&accepted);
        let receive = async move |body: String| {
            let body: Json = serde_json::from_str(&body).expect("JSON");
            let events = body["data"]["events"].as_array().expect("events");
            let mut accepted = shared.lock();
            let Some(accepted) = accepted.as_mut() else {
                return StatusCode::SERVICE_UNAVAILABLE;
            };
            accepted.extend(events.iter().filter_map(|event| event["new"]["id"].as_i64()));
            StatusCode::OK
        };
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let url = format!("http://{}/in", listener.local_addr().expect("an address"));
        let server = axum::serve(listener, Router::new().route("/in", post(receive)));
        Receiver {
            url,
            accepted,
            _server: AbortOnDropHandle::new(tokio::spawn(server.into_future())),
        }
    }

    pub(super) fn configuration(&self) -> String {
        format!("webhooks: {{urls: ['{}']}}\n", self.url)
    }

    pub(super) fn open(&self) {
        *self.accepted.lock() = Some(BTreeSet::new());
    }

    pub(super) async fn gets(&self, ids: &[i64]) {
        eventually("the rows arrive", async || {
            let accepted = self.accepted.lock().clone().unwrap_or_default();
            accepted.iter().eq(ids).then_some(()).ok_or(accepted)
        })
        .await;
    }
}

/// Gives a database a webhook `out`, a schedule `tick` that counts in the table `ticks`, and a time to live
/// for the table `old`.
pub(super) async fn add_actions(site: &Site, database: &str, receiver: &Receiver) {
    for table in ["ticks (at)", "old (made TEXT)"] {
        let created = site.sql(database, &format!("CREATE TABLE {table}")).await;
        created.expect("a table");
    }
    site.db(&format!("set-changes {database} on"))
        .await
        .expect("a feed");
    let api = Api::at(site.url(), Some(site.token()));
    for (path, definition) in [
        ("webhooks/out", json!({"url": receiver.url, "tables": ["t"]})),
        (
            "procedures/tick",
            json!({"statements": ["INSERT INTO ticks VALUES (:due_ms)"]}),
        ),
        (
            "schedules/tick",
            json!({"procedure": "tick", "cron": "* * * * * *"}),
        ),
        ("ttl/old", json!({"column": "made", "seconds": 1})),
    ] {
        api.ok(&format!("PUT /{database}/{path}"), definition).await;
    }
}

/// Waits until the schedule and the time to live of [`add_actions`] have each acted once more.
pub(super) async fn check_acts(site: &Site, database: &str) {
    let since_ms = now_ms();
    let inserted = site
        .sql(database, "INSERT INTO old VALUES ('2020-01-01 00:00:00')")
        .await;
    inserted.expect("inserted");
    let have_acted = format!(
        "SELECT EXISTS (SELECT 1 FROM ticks WHERE at > {since_ms}) AND NOT EXISTS (SELECT 1 FROM old)"
    );
    let read = async || site.sql(database, &have_acted).await;
    until("they act", read, |found| *found == Value::Integer(1)).await;
}

async fn issued(site: &Site, database: &str) -> String {
    let created = site
        .admin()
        .create_token(Some(&name(database)), &CreateToken::default())
        .await;
    created.expect("a token").token
}

async fn rows_written(site: &Site, database: &str) -> u64 {
    let usage = site.admin().usage(&name(database), GetUsage::default()).await;
    usage.expect("the usage").total.rows_written
}

fn settings(database: &Database) -> Json {
    json!([
        database.controls,
        database.limits,
        database.read_policy,
        database.dropped_retention_ms,
        database.durability,
        database.expires_at_ms,
    ])
}

async fn drop_and_undrop(site: &Site, database: &str) {
    site.db(&format!("drop {database}")).await.expect("dropped");
    site.db(&format!("undrop {database}")).await.expect("undropped");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undrop_gives_the_tenant_back() {
    let root = Root::new().await;
    let keys = Keys::new();
    let receiver = Receiver::start().await;
    let more = receiver.configuration() + &root.set_root_keys("A");
    let (mut a, b) = keys.fleet_with(&root, &more).await;
    a.db("create app --group a --size-bytes 50000000 --label plan=pro")
        .await
        .expect("created");
    let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)";
    a.sql("app", table).await.expect("a table");
    a.db("branch app dev").await.expect("branched");
    a.db("move dev --target-group b").await.expect("moved");
    for change in [
        "set-quotas app --rows-read-per-month 900000000",
        "set-policy app --durability archive --dropped-retention-ms 86400000 --ttl 30d",
    ] {
        a.db(change).await.expect(change);
    }
    // The webhook must not take an earlier restore in place for a new one.
    let version = a.database("app").await.version;
    a.db(&format!("restore app --in-place --at v{version}"))
        .await
        .expect("restored");
    add_actions(&a, "app", &receiver).await;
    a.insert("app", 2).await;
    let api = Api::at(b.url(), Some(b.token()));
    let secret = api.ok("GET /app/webhooks/out/secret", "").await;
    let token = issued(&a, "app").await;
    let before = a.database("app").await;
    let written = rows_written(&a, "app").await;
    let check = async |rows: i64| {
        let after = b.database("app").await;
        assert_eq!(settings(&after), settings(&before));
        assert_eq!(after.former_ids.first(), Some(&before.id));
        assert!(rows_written(&b, "app").await >= written);
        assert_eq!(api.ok("GET /app/webhooks/out/secret", "").await, secret);
        assert_eq!(api.ok("GET /app/webhooks/out", "").await["state"], "active");
        // The URL names no database, so the token's id selects it.
        let counted = value(
            &client(&b, &token),
            "SELECT count(*) FROM t",
            &SqlOptions::default(),
        )
        .await;
        assert_eq!(counted.expect("the token works"), Value::Integer(rows));
        check_acts(&b, "app").await;
        assert_eq!(
            b.database("dev").await.parent.map(|parent| parent.id),
            Some(after.id)
        );
        b.db("reset dev").await.expect("reset");
        b.owns("dev", rows).await;
    };
    drop_and_undrop(&b, "app").await;
    check(2).await;

    a.insert("app", 1).await;
    fail_over(&a, "a", "b").await;
    a.db("drop app").await.expect("dropped");
    a.destroy();
    b.took_over().await;
    b.db("undrop app --as copy").await.expect("undropped");
    assert_eq!(api.ok("GET /copy/webhooks/out", "").await["state"], "paused");
    sql(&client(&b, &token), "copy", "SELECT 1")
        .await
        .expect_err("it is another database");
    receiver.open();
    b.db("undrop app").await.expect("undropped");
    check(3).await;
    b.insert("app", 1).await;
    receiver.gets(&[1, 2, 3, 4]).await;
    let sums = b.db("usage --all -o json").await.expect("the usage");
    assert_eq!(sums.matches("\"app\"").count(), 1, "the bill has it once: {sums}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undrop_restores_exactly_the_tokens_that_were_valid() {
    let root = Root::new().await;
    let keys = Keys::new();
    let site = keys.site(&root, "a", "").await;
    let both = async || {
        let by_name = keys.token(json!({"id": "app", "iat": now_ms() / 1000}));
        vec![by_name, issued(&site, "app").await]
    };
    let open = async |tokens: &[String]| {
        let mut count = 0;
        for token in tokens {
            count += usize::from(sql(&client(&site, token), "app", "SELECT 1").await.is_ok());
        }
        count
    };
    site.create("app", 1).await;
    let revoked = both().await;
    site.db("tokens revoke app").await.expect("revoked");
    let valid = both().await;
    drop_and_undrop(&site, "app").await;
    assert_eq!([open(&revoked).await, open(&valid).await], [0, 2]);
    site.db("tokens revoke app").await.expect("revoked");
    assert_eq!(open(&valid).await, 0, "a revocation covers the former id");

    // Another tenant has the name for a while, and revokes its tokens.
    let valid = both().await;
    let id = site.database("app").await.id;
    let dropped = site.admin().drop_database(&name("app")).await.expect("dropped");
    let dropped_s = dropped.deleted_at_ms.expect("a time") / 1000;
    eventually("a second passes", async || {
        (now_ms() / 1000 > dropped_s).then_some(()).ok_or(())
    })
    .await;
    site.create("app", 2).await;
    let of_other = both().await;
    site.db("tokens revoke app").await.expect("revoked");
    site.db("drop app").await.expect("dropped");
    apply(&site, json!({"source": {"restore": {"databaseId": id}}})).await;
    site.owns("app", 1).await;
    assert_eq!([open(&revoked).await, open(&of_other).await], [0, 0]);
    assert_eq!([open(&valid).await, open(&both().await).await], [2, 2]);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_id_selects_the_database_to_undrop_and_each_life_has_one_successor() {
    let root = Root::new().await;
    let site = Keys::new().site(&root, "a", "").await;
    let create_and_drop = async |rows| {
        site.create("app", rows).await;
        site.admin()
            .drop_database(&name("app"))
            .await
            .expect("dropped")
            .id
    };
    let first = create_and_drop(1).await;
    create_and_drop(5).await;
    site.db(&format!("undrop app --id {first}"))
        .await
        .expect("undropped");
    site.owns("app", 1).await;
    let second = site.database("app").await.id;
    let refusal = site.db(&format!("undrop app --id {second} --as copy")).await;
    assert!(refusal.expect_err("it is live").contains("no dropped database"));

    // A saga that has not ended belongs to the database that runs it.
    let failing = json!({"sql": "DELETE FROM t WHERE id < 0", "must_change": 1});
    let saga = json!({"steps": [
        {"database": "app", "statements": ["SELECT 1"], "compensation": [failing]},
        {"database": "app", "statements": [failing]},
    ]});
    let api = Api::at(site.url(), Some(site.token()));
    let state = api.ok("PUT /app/sagas/stuck", saga).await["state"].take();
    assert!(state == "running" || state == "compensating", "{state}");

    site.db("drop app").await.expect("dropped");
    let refusal = site.db(&format!("undrop app --id {first}")).await;
    assert!(
        refusal
            .expect_err("it has a later life")
            .contains(&second.to_string())
    );
    site.db("undrop app").await.expect("undropped");
    site.owns("app", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_life_is_billed_once_and_can_be_erased_after_a_move() {
    let root = Root::new().await;
    let (a, b) = Keys::new().fleet_with(&root, "").await;
    a.db("create app --group a").await.expect("created");
    a.sql("app", "CREATE TABLE t (n)").await.expect("a table");
    let first = a.database("app").await.id;
    drop_and_undrop(&a, "app").await;
    a.db("move app --target-group b").await.expect("moved");

    let sums = b.db("usage --all -o json").await.expect("the usage");
    assert_eq!(sums.matches("\"app\"").count(), 1, "{sums}");
    b.db(&format!("drop app --erase --id {first}"))
        .await
        .expect("erased");
    b.sql("app", "INSERT INTO t VALUES (1)")
        .await
        .expect("it is intact");
}

/// Applies the Database `app` in the site's group, and returns the id of its database.
async fn apply(site: &Site, mut spec: Json) -> DatabaseId {
    spec["groupRef"] = json!({"name": site.group});
    let object = json!({"apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"}, "spec": spec});
    site.admin()
        .apply_object("databases", "app", &object)
        .await
        .expect("applied");
    let read = async || site.admin().get_object("databases", "app").await;
    let is_current = |object: &Json| {
        let status = &object["status"];
        status["phase"] == "Ready" && status["observedGeneration"] == object["metadata"]["generation"]
    };
    let ready = until("it is ready", read, is_current).await;
    name(ready["status"]["databaseId"].as_str().expect("an id"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_undrops_on_other_servers_and_keeps_its_database_through_an_undrop() {
    let root = Root::new().await;
    let keys = Keys::new();
    let receiver = Receiver::start().await;
    let more = receiver.configuration();
    let (a, b) = tokio::join!(keys.site(&root, "a", &more), keys.site(&root, "b", &more));
    a.create("app", 1).await;
    a.db("groups set-durability a archive").await.expect("set");
    add_actions(&a, "app", &receiver).await;
    a.insert("app", 1).await;
    let secret = async |site: &Site| site.db("webhooks secret app out").await.expect("the secret");
    let before = secret(&a).await;
    let token = issued(&a, "app").await;
    let id = a.admin().drop_database(&name("app")).await.expect("dropped").id;

    receiver.open();
    let first = apply(&b, json!({"source": {"restore": {"databaseId": id}}})).await;
    assert_eq!(secret(&b).await, before);
    assert_eq!(json!(b.database("app").await.durability), "archive");
    sql(&client(&b, &token), "app", "SELECT 1")
        .await
        .expect("the token works");
    receiver.gets(&[2]).await;

    drop_and_undrop(&b, "app").await;
    let spec = json!({"source": {"restore": {"databaseId": id}}, "labels": {"back": "again"}});
    let second = apply(&b, spec).await;
    let database = b.database("app").await;
    assert_eq!(database.id, second);
    assert_eq!(database.former_ids, [id, first]);
}
