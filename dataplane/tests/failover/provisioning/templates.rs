//! Databases that start as a branch of a template.

use super::{Keys, client, refusal, sql};
use crate::site::{Root, eventually, name};
use futures::future::join_all;
use orion_api::admin::CreateDatabase;
use orion_api::{Code, Value};
use serde_json::json;
use std::time::Instant;

#[tokio::test(flavor = "multi_thread")]
async fn first_requests_create_one_database_and_no_dropped_one() {
    let (root, keys) = (Root::new().await, Keys::new());
    let (a, b) = keys.fleet(&root).await;
    a.create("base", 5).await;
    a.db("label base plan=free").await.expect("labelled");
    let insert = "INSERT INTO t DEFAULT VALUES";
    for database in ["t-1", "t-2", "t-3"] {
        let token = keys.token(json!({"id": database}));
        let clients = [&a, &b, &a, &b].map(|site| client(site, &token));
        for written in join_all(clients.iter().map(|it| sql(it, database, insert))).await {
            written.expect("written");
        }
        b.owns(database, 9).await;
    }
    let listed = b.db("list --label plan=free").await.expect("listed");
    assert_eq!(listed.matches("t-").count(), 3, "{listed}");

    // Only a token for that name creates it, and only under the prefix.
    refusal(a.sql("t-typo", insert).await, Code::DatabaseNotFound);
    refusal(
        sql(&client(&a, &keys.token(json!({"id": "t-1"}))), "t-4", insert).await,
        Code::AuthForbidden,
    );
    refusal(
        sql(&client(&a, &keys.token(json!({"id": "u-1"}))), "u-1", insert).await,
        Code::DatabaseNotFound,
    );
    a.db("drop t-1").await.expect("dropped");
    for site in [&a, &b] {
        let tenant = client(site, &keys.token(json!({"id": "t-1"})));
        refusal(sql(&tenant, "t-1", insert).await, Code::DatabaseNotFound);
    }
    assert_eq!(a.admin().all_databases(false).await.expect("listed").len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_has_the_last_write_of_its_template_in_any_group() {
    let (root, keys) = (Root::new().await, Keys::new());
    let (a, b) = keys.fleet(&root).await;
    a.db("create base --group a").await.expect("created");
    a.sql("base", "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)")
        .await
        .expect("a table");
    a.db("set-quotas base --rows-written-per-month 500")
        .await
        .expect("set");
    a.db("protect base").await.expect("protected");
    for (rows, group) in (1..).zip(["a", "b", "b", "a"]) {
        a.insert("base", 1).await;
        let create = format!("create n{rows} --template base --group {group}");
        for _ in 0..2 {
            b.db(&create).await.expect("created, or there");
        }
        let controls = a.database(&format!("n{rows}")).await.controls;
        assert_eq!(
            (controls.quotas.rows_written_per_month, controls.delete_protection),
            (Some(500), false)
        );
        a.owns(&format!("n{rows}"), rows).await;
    }
    for (create, why) in [
        ("n9 --template nothing", "no template"),
        ("n1 --template n2", "exists"),
    ] {
        let refused = a.db(&format!("create {create}")).await.expect_err("refused");
        assert!(refused.contains(why), "{refused}");
    }
    eventually("the template is whole", async || a.db("verify base").await).await;
    assert_eq!(
        b.sql("base", "SELECT count(*) FROM t").await.expect("read"),
        Value::Integer(4)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn from_a_create_to_the_first_write() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("base", 0).await;
    for _ in 0..10 {
        site.insert("base", 33_000).await;
    }
    site.materialized().await;
    let mut times = Vec::new();
    for number in 0..21 {
        let (new, began) = (format!("t-{number}"), Instant::now());
        let request = CreateDatabase {
            template: Some(name("base")),
            ..CreateDatabase::named(name(&new))
        };
        site.admin().create_database(&request).await.expect("created");
        site.insert(&new, 1).await;
        times.push(began.elapsed());
    }
    site.owns("t-20", 330_001).await;
    times.sort();
    let bytes = site.database("base").await.size_bytes;
    println!(
        "from {bytes} bytes: the median is {:?}, and the longest {:?}",
        times[10], times[20]
    );
}
