//! Measures a group with many small databases. `ORION_DATABASES` sets their number, and `ORION_TEST_SERVER`
//! should name an optimized binary.

use crate::fleet::{create, fail_over, member};
use crate::s3::FaultRates;
use crate::site::{Root, Site, eventually, name, value};
use futures::{StreamExt, stream};
use orion_api::admin::{CreateDatabase, OperationStatus};
use orion_api::client::{Client, SqlOptions};
use std::time::{Duration, Instant};

const WRITE: &str = "INSERT INTO ledger (n) VALUES (random())";

pub fn count() -> usize {
    std::env::var("ORION_DATABASES").map_or(10_000, |text| text.parse().expect("a number"))
}

/// Creates the databases, each with a table. Returns how many a second.
pub async fn fill(site: &Site) -> f64 {
    let (client, began) = (&site.admin(), Instant::now());
    let one = async |number: usize| {
        let database = format!("db{number}");
        let request = CreateDatabase {
            group: Some(name(&site.group)),
            idempotency_key: Some(database.clone()),
            ..CreateDatabase::named(name(&database))
        };
        eventually("a create", async || client.create_database(&request).await).await;
        let (client, options) = (client.with_database(&database), SqlOptions::default());
        let table = "CREATE TABLE IF NOT EXISTS ledger (n INTEGER PRIMARY KEY)";
        eventually("a table", async || value(&client, table, &options).await).await;
    };
    stream::iter(0..count()).for_each_concurrent(32, one).await;
    count() as f64 / began.elapsed().as_secs_f64()
}

pub async fn until_a_write(client: &Client, database: &str) {
    let (client, options) = (client.with_database(database), SqlOptions::default());
    eventually("a write", async || value(&client, WRITE, &options).await).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn a_takeover() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    create(&b, "own", Some("b")).await;
    fill(&a).await;
    fail_over(&b, "a", "b").await;
    b.store.make(FaultRates {
        slow: 1000,
        ..FaultRates::default()
    });
    let died = Instant::now();
    a.kill();
    for which in ["first", "second"] {
        until_a_write(&b.admin(), &format!("db{}", rand::random_range(0..count()))).await;
        println!(
            "promoteAfter is 4 s; the {which} database took a write after {:.1?}",
            died.elapsed()
        );
    }
    let takeover = loop {
        let mut takeovers = b
            .admin()
            .get_group(&name("b"))
            .await
            .expect("the group")
            .takeovers;
        if let Some(ended) = takeovers.pop().filter(|it| it.status != OperationStatus::Running) {
            break ended;
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    };
    let requests: u64 = b
        .admin()
        .metrics()
        .await
        .expect("metrics")
        .blob
        .requests_total
        .values()
        .sum();
    println!(
        "the takeover ended after {:.0?} and {requests} requests to the store",
        died.elapsed()
    );
    assert_eq!(
        (takeover.status, takeover.databases),
        (OperationStatus::Completed, count() as u64)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn a_group_of_three() {
    let root = Root::new().await;
    let mut site = root.site_with("a", 3, "", None).await;
    println!("{} databases: {:.0} creates a second", count(), fill(&site).await);
    println!(
        "memory in MiB: {:?}",
        Vec::from_iter(site.nodes.iter().map(|node| node.memory()))
    );

    let clients = Vec::from_iter(
        site.nodes
            .iter()
            .map(|it| Client::new(&it.url, None).expect("a client")),
    );
    let mut leader = 0;
    for (index, client) in clients.iter().enumerate() {
        let group = client.get_group(&name("a")).await.expect("the group");
        leader = if group.leader == group.node { index } else { leader };
    }
    let began = Instant::now();
    site.nodes[leader].kill();
    until_a_write(&clients[(leader + 1) % 3], "db0").await;
    println!("from the leader's kill to a write: {:.2?}", began.elapsed());
    let began = Instant::now();
    site.start().await;
    until_a_write(&clients[leader], "db1").await;
    println!("from its start to a write through it: {:.2?}", began.elapsed());
}
