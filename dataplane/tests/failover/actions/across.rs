//! Locks, and single transactions and sagas.

use super::transfers::{BALANCE, open_account, saga, transaction};
use super::{Api, integer};
use crate::fleet::{fail_over, member};
use crate::site::{Root, Site, eventually};
use orion_api::Code;
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn fencing_tokens_only_rise() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    open_account(&b, "app", "b").await;
    let (api, lock) = (Api::at(b.url(), None), "POST /app/locks/job");
    let shared = [
        api.ok(lock, json!({"mode": "shared"})).await,
        api.ok(lock, json!({"mode": "shared"})).await,
    ];
    api.refused(lock, json!({"wait_ms": 50}), Code::LockHeld).await;
    let mut last = 0;
    for lease in shared {
        last = last.max(lease["token"].as_i64().expect("a token"));
        let id = lease["id"].as_str().expect("an id");
        api.ok(&format!("PUT /app/locks/job/{id}"), "").await;
        api.ok(&format!("DELETE /app/locks/job/{id}"), "").await;
        api.refused(&format!("PUT /app/locks/job/{id}"), "", Code::NotFound)
            .await;
    }
    // No lease is released, so each grant waits for the end of the last one.
    let mut take = async |ttl_ms: u32| {
        let request = json!({"ttl_ms": ttl_ms, "wait_ms": 5000});
        let lease = eventually("a grant", async || api.send(lock, &request).await).await;
        let token = lease["token"].as_i64().expect("a token");
        assert!(token > std::mem::replace(&mut last, token), "{lease}");
    };
    let version = b.database("app").await.version.0;
    take(100).await;
    take(100).await;
    b.db(&format!("restore app --in-place --at v{version}"))
        .await
        .expect("restored");
    take(100).await;
    b.db("move app --target-group a").await.expect("moved");
    fail_over(&b, "a", "b").await;
    take(100).await;
    let held = api.ok("POST /app/locks/long", json!({"ttl_ms": 600_000})).await;
    a.destroy();
    b.took_over().await;
    take(100).await;
    api.refused("POST /app/locks/long", "", Code::LockHeld).await;
    assert_eq!(
        api.ok("GET /app/locks/long", "").await["holders"][0]["token"],
        held["token"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_outlives_its_coordinator() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    open_account(&a, "x", "a").await;
    open_account(&a, "y", "b").await;
    let api = Api::at(a.url(), None);
    let error = api
        .refused(
            "POST /v1/transaction",
            transaction("t0", "y", "x", 5000),
            Code::UnexpectedChanges,
        )
        .await;
    assert!(error.contains("rolled back: y: statement 1"), "{error}");
    for (id, point, balance) in [
        ("t1", "transaction::decide", 1000),
        ("t2", "transaction::finish", 1007),
    ] {
        a.restart_to_die_at(point).await;
        api.send("POST /v1/transaction", transaction(id, "x", "y", 7))
            .await
            .expect_err("the server dies");
        a.nodes[0].exited().await;
        // The first read has the outcome, although the coordinator is still down.
        assert_eq!(integer(&b, "y", BALANCE).await, balance, "{point}");
        b.sql("y", "UPDATE account SET balance = balance")
            .await
            .expect("it takes writes");
        a.start().await;
        assert_eq!(integer(&a, "x", BALANCE).await, 2000 - balance, "{point}");
    }
    let left = root.files("transactions").len();
    let done = api
        .ok("POST /v1/transaction", transaction("t3", "x", "y", 1))
        .await;
    assert_eq!(done["results"]["y"][0]["changes"], 1);
    eventually("its decision is deleted", async || {
        (root.files("transactions").len() == left).then_some(()).ok_or(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_within_a_group_needs_no_store_and_outlives_its_coordinator() {
    let root = Root::new().await;
    let mut site = root.site("a").await;
    open_account(&site, "x", "a").await;
    open_account(&site, "y", "a").await;
    let api = Api::at(site.url(), None);
    site.store.fail_those_with(Some("/"));
    for id in ["t0", "t1", "t2"] {
        api.ok("POST /v1/transaction", transaction(id, "x", "y", 7)).await;
    }
    let refused = transaction("t3", "y", "x", 5000);
    api.refused("POST /v1/transaction", refused, Code::UnexpectedChanges)
        .await;
    site.store.fail_those_with(None);
    assert_eq!(root.files("transactions").len(), 0);
    let version = site.database("y").await.version;

    site.restart_to_die_at("transaction::commit_jointly").await;
    let lost = api
        .send("POST /v1/transaction", transaction("t4", "x", "y", 1))
        .await;
    lost.expect_err("the server dies");
    site.nodes[0].exited().await;
    site.start().await;
    let mut large = transaction("t5", "x", "y", 2);
    let filler = json!("INSERT INTO entry VALUES (zeroblob(500000), 0)");
    large["databases"][0]["statements"]
        .as_array_mut()
        .expect("a list")
        .push(filler);
    eventually("a large one commits", async || {
        api.send("POST /v1/transaction", &large).await
    })
    .await;
    for (database, balance) in [("x", 977), ("y", 1023), (&format!("y@v{version}"), 1021)] {
        assert_eq!(integer(&site, database, BALANCE).await, balance, "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_transaction_within_a_group_is_not_split_by_a_flush() {
    let root = Root::new().await;
    let settings = "materialize: {age_seconds: 1, pack_bytes: 0}\n";
    let site = root.site_with("a", 1, settings, None).await;
    open_account(&site, "x", "a").await;
    open_account(&site, "y", "a").await;
    site.materialized().await;
    site.archived().await;
    let bases = || {
        root.files("db")
            .into_iter()
            .filter(|file| file.extension().is_some_and(|it| it == "sst"))
    };
    let before = Vec::from_iter(bases());

    site.store.fail_those_with(Some("/archive/"));
    let api = Api::at(site.url(), None);
    api.ok("POST /v1/transaction", transaction("t", "x", "y", 7))
        .await;
    // A flush that the archive has not checked begins after five seconds at the latest.
    tokio::time::sleep(std::time::Duration::from_secs(8)).await;
    assert!(bases().all(|table| before.contains(&table)));
    site.store.fail_those_with(None);
    site.materialized().await;
    assert!(bases().any(|table| !before.contains(&table)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_waits_for_a_database_and_compensates_after_a_failure() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    open_account(&a, "x", "a").await;
    open_account(&a, "y", "b").await;
    let api = Api::at(a.url(), None);
    let (start, steps) = ("PUT /x/sagas/s1?wait_ms=30000", saga("s1", "x", "y", 7));
    for _ in 0..2 {
        assert_eq!(api.ok(start, &steps).await["state"], "completed");
    }
    api.refused(start, saga("s1", "x", "y", 8), Code::IdempotencyConflict)
        .await;
    let failed = api
        .ok("PUT /x/sagas/s2?wait_ms=30000", saga("s2", "y", "x", 5000))
        .await;
    assert_eq!(failed["state"], "compensated");
    assert!(failed["cause"].to_string().contains("step 2"), "{failed}");

    // The first step commits. The second one meets an open transaction, and then its driver dies.
    let mut stream = b.admin().with_database("y").stream();
    stream.sequence("BEGIN IMMEDIATE").await.expect("the write lock");
    api.ok("PUT /x/sagas/s3", saga("s3", "y", "x", 1)).await;
    api.until("/x/sagas/s3", |it| it["applied_steps"] == 1).await;
    a.db("branch x copy").await.expect("a branch");
    a.kill();
    drop(stream.close().await);
    a.start().await;
    api.until("/x/sagas/s3", |it| it["state"] == "completed").await;
    assert_eq!(
        (integer(&a, "x", BALANCE).await, integer(&a, "y", BALANCE).await),
        (994, 1006)
    );
    assert_eq!(api.ok("GET /copy/sagas", "").await[0]["state"], "paused");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drop_waits_for_a_prepared_transaction() {
    let root = Root::new().await;
    let (a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    open_account(&a, "x", "a").await;
    open_account(&a, "y", "b").await;
    let api = Api::at(a.url(), None);
    // An open transaction in the second database keeps the first one prepared.
    let mut stream = b.admin().with_database("y").stream();
    stream.sequence("BEGIN IMMEDIATE").await.expect("the write lock");
    let before = a.database("x").await.version;
    let transfer = api.send("POST /v1/transaction", transaction("t", "y", "x", 7));
    let drop_meanwhile = async {
        eventually("x has prepared", async || {
            (a.database("x").await.version > before).then_some(()).ok_or(())
        })
        .await;
        let mut dropping = std::pin::pin!(a.db("drop x"));
        let early = tokio::time::timeout(std::time::Duration::from_millis(700), &mut dropping).await;
        assert!(early.is_err(), "the drop did not wait: {early:?}");
        drop(stream.close().await);
        dropping.await.expect("dropped");
    };
    let (outcome, ()) = tokio::join!(transfer, drop_meanwhile);
    a.db("undrop x").await.expect("undropped");
    // On a slow machine, x may have given up.
    let amount = if outcome.is_ok() { 7 } else { 0 };
    assert_eq!(
        (integer(&a, "x", BALANCE).await, integer(&a, "y", BALANCE).await),
        (1000 + amount, 1000 - amount),
        "{outcome:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_and_a_lock_go_on_after_an_undrop() {
    let root = Root::new().await;
    let site = root.site("us").await;
    for database in ["x", "y"] {
        open_account(&site, database, "us").await;
    }
    let api = Api::at(site.url(), None);
    let held = api.ok("POST /x/locks/long", json!({"ttl_ms": 600_000})).await;
    // This holds the saga at its first step. Its second one is in its home.
    site.db("block y --writes --reason waiting")
        .await
        .expect("blocked");
    api.ok("PUT /x/sagas/s", saga("s", "x", "y", 7)).await;
    for command in ["drop x", "undrop x", "unblock y"] {
        site.db(command).await.expect(command);
    }
    api.until("/x/sagas/s", |saga| saga["state"] == "completed").await;
    assert_eq!(integer(&site, "x", BALANCE).await, 993);
    api.refused("POST /x/locks/long", "", Code::LockHeld).await;
    let next = api.ok("POST /x/locks/other", "").await;
    assert!(next["token"].as_i64() > held["token"].as_i64(), "{next}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saga_skips_only_a_database_that_was_dropped() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    for database in ["home", "x", "y", "erased", "dropped"] {
        open_account(&us, database, "us").await;
    }
    let (at_us, at_eu) = (Api::at(us.url(), None), Api::at(eu.url(), None));
    // This holds each saga at its second step.
    us.db("block y --writes --reason waiting").await.expect("blocked");
    for id in ["x", "erased", "dropped"] {
        at_us
            .ok(&format!("PUT /home/sagas/{id}"), saga(id, "y", id, 7))
            .await;
    }
    for id in ["x", "erased", "dropped"] {
        at_us
            .until(&format!("/home/sagas/{id}"), |it| it["applied_steps"] == 1)
            .await;
    }
    let move_to = async |from: &Site, database: &str, group: &str, to: &Site| {
        let command = format!("move {database} --target-group {group} --target-url {}", to.url());
        from.db(&command).await.expect("moved");
    };
    move_to(&us, "home", "eu", &eu).await;
    let waiting = at_eu
        .until("/home/sagas/x", |it| {
            it["error"].to_string().contains("group \\\"us\\\"")
        })
        .await;
    assert_eq!(waiting["state"], "running");

    us.db("drop erased --erase").await.expect("erased");
    us.db("drop dropped").await.expect("dropped");
    us.db("drop y").await.expect("dropped");
    for id in ["erased", "dropped"] {
        let ended = at_eu
            .until(&format!("/home/sagas/{id}"), |it| it["state"] == "compensated")
            .await;
        assert!(
            ended["cause"].to_string().contains("step 1 was not undone"),
            "{ended}"
        );
    }
    let is_held =
        |it: &serde_json::Value| it["state"] == "compensating" && it["error"].to_string().contains("step 1");
    at_eu.until("/home/sagas/x", is_held).await;
    move_to(&us, "x", "eu", &eu).await;
    at_eu
        .until("/home/sagas/x", |it| it["state"] == "compensated")
        .await;
    assert_eq!(integer(&eu, "x", BALANCE).await, 1000);
}
