//! Measurements with stores that answer after 30 ms. `ORION_TEST_SERVER` should name an optimized binary.

use super::{Pair, caught_up, fail_over, follow};
use crate::many::{count, fill, until_a_write};
use crate::partition::PROMOTE_AFTER_MS;
use crate::s3::FaultRates;
use crate::site::{Site, value};
use futures::future::join_all;
use orion_api::client::SqlOptions;
use std::time::{Duration, Instant};

fn slow_down(pair: &Pair) {
    for store in [&pair.us.store, &pair.dr.store, &pair.roots[2].store] {
        store.make(FaultRates {
            slow: 1000,
            ..FaultRates::default()
        });
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn from_the_loss_of_a_cloud_to_a_write() {
    let mut pair = Pair::start((1, 1), |_| String::new()).await;
    follow(&pair.us, &pair.dr, "").await;
    fill(&pair.us).await;
    // The copies take longer than one wait may, because the mock lists its whole bucket for each.
    for copied in (0..count() as u64).step_by(50) {
        let has = |it: &orion_api::admin::Group| it.following.iter().any(|it| it.databases >= copied);
        pair.dr.until("the standby copies the databases", has).await;
    }
    caught_up(&pair.dr).await;
    fail_over(&pair.us, &pair.dr).await;
    slow_down(&pair);
    let died = Instant::now();
    pair.us.kill();
    until_a_write(&pair.dr.admin(), &format!("db{}", rand::random_range(0..count()))).await;
    println!(
        "promoteAfter is {PROMOTE_AFTER_MS} ms; the first write came after {:.1?}",
        died.elapsed()
    );
    assert_eq!(pair.dr.took_over().await.databases, count() as u64);
    println!(
        "the takeover of {} databases ended after {:.1?}",
        count(),
        died.elapsed()
    );
}

/// Returns the time of each insert, the shortest first.
async fn insert_for(site: &Site, connections: usize, time: Duration) -> Vec<Duration> {
    let (client, options, end) = (
        site.admin().with_database("app"),
        SqlOptions::default(),
        Instant::now() + time,
    );
    let writer = async |_| {
        let mut times = Vec::new();
        while let Some(began) = Some(Instant::now()).filter(|now| *now < end) {
            value(
                &client,
                "INSERT INTO t (filler) VALUES (randomblob(100))",
                &options,
            )
            .await
            .expect("a write");
            times.push(began.elapsed());
        }
        times
    };
    let mut times = join_all((0..connections).map(writer)).await.concat();
    times.sort();
    times
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn the_cost_of_each_durability() {
    const SECONDS: u64 = 5;
    let pair = Pair::start((1, 1), |_| String::new()).await;
    pair.us.create("app", 1).await;
    follow(&pair.us, &pair.dr, "").await;
    slow_down(&pair);
    let mut rows = 1;
    for level in ["quorum", "archive", "standby"] {
        pair.us
            .db(&format!("groups set-durability us {level}"))
            .await
            .expect("set");
        for connections in [1, 256] {
            let times = insert_for(&pair.us, connections, Duration::from_secs(SECONDS)).await;
            let (median, rate) = (times[times.len() / 2], times.len() as u64 / SECONDS);
            println!("{level}, {connections} connections: median {median:.1?}, {rate} a second");
            rows += times.len() as i64;
        }
    }
    pair.us.owns("app", rows).await;
}
