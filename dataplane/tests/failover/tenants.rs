//! The mode `follow_the_tenant`.

use crate::site::{Root, Site, name, value};
use orion_api::client::SqlOptions;
use std::time::{Duration, Instant};

/// Writes for `time`, or until the database is in `group`. Two of three writes come from `region`.
async fn write_from(site: &Site, database: &str, region: &str, group: &str, time: Duration) -> bool {
    let began = Instant::now();
    while began.elapsed() < time {
        for region in [region, "mars", region] {
            let options = SqlOptions {
                region: Some(region.to_owned()),
                ..SqlOptions::default()
            };
            let client = site.admin().with_database(database);
            value(&client, "INSERT INTO t DEFAULT VALUES", &options)
                .await
                .expect("inserted");
        }
        if site
            .admin()
            .get_database(&name(database))
            .await
            .expect("known")
            .group
            .as_str()
            == group
        {
            return true;
        }
    }
    false
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_moves_to_the_region_that_writes_to_it_at_most_once_an_hour() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.db("groups create eu --standby-targets us")
        .await
        .expect("created");
    site.db("groups set-failover us --standby-targets eu")
        .await
        .expect("set");
    for (group, region) in [("us", "america"), ("eu", "europe")] {
        let set = format!(
            "groups set-mode {group} follow_the_tenant --home-region {region} --tenant-window-ms 3000"
        );
        site.db(&set).await.expect("set");
    }
    for database in ["app", "local", "far"] {
        site.create(database, 0).await;
    }
    let (began, long, short) = (Instant::now(), Duration::from_secs(60), Duration::from_secs(6));
    let moves = async {
        assert!(write_from(&site, "app", "europe", "eu", long).await);
        assert!(
            began.elapsed() >= Duration::from_millis(2700),
            "it waits for the window"
        );
        assert!(!write_from(&site, "app", "america", "us", short).await);
    };
    let ((), has_left, _) = tokio::join!(moves, write_from(&site, "local", "america", "eu", short), async {
        // No listed group is in this region, so the database is only reported.
        let is_reported = site.until("it is reported", |it| {
            it.remote_tenants.iter().any(|it| it.region == "asia")
        });
        tokio::select! {
            _ = is_reported => {}
            has_left = write_from(&site, "far", "asia", "eu", long) => panic!("it was not reported: {has_left}"),
        }
    });
    assert!(!has_left);
}
