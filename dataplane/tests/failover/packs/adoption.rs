//! Takeovers of groups that are large enough for their small databases to be adopted.

use super::{SMALL, digest, lost_with_its_newest_pack, rebuild_what_was_lost, restart_cold};
use crate::site::{Root, Site, eventually, name, output};
use futures::{StreamExt, stream};
use orion::owner::Cause;
use orion_core::clock::now_ms;
use std::time::Duration;

const DATABASES: usize = 80;

fn names() -> impl Iterator<Item = String> {
    (0..DATABASES).map(|number| format!("db{number}"))
}

/// A lost group whose databases have 20 rows each. Half of them have some of those only in the archive.
async fn lost_group(root: &Root) -> Site {
    let mut site = root.site_with("us", 1, SMALL, None).await;
    let source = &site;
    let create = async |database: String| source.create(&database, 10).await;
    stream::iter(names()).for_each_concurrent(8, create).await;
    for database in names().skip(DATABASES / 2) {
        site.insert(&database, 10).await;
    }
    site.materialized().await;
    site.nodes[0].configure("age_seconds: 1,", "age_seconds: 1000,");
    restart_cold(&mut site).await;
    for database in names().take(DATABASES / 2) {
        site.insert(&database, 10).await;
    }
    site.archived().await;
    site
}

async fn owns_all(site: &Site, rows: i64) {
    let owns = async |database: String| {
        eventually("it has arrived", async || site.sql(&database, "SELECT 1").await).await;
        site.owns(&database, rows).await;
    };
    stream::iter(names()).for_each_concurrent(8, owns).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_adoption_costs_few_requests_and_keeps_the_past() {
    let root = Root::new().await;
    let (mut us, mut eu) = tokio::join!(lost_group(&root), root.site_with("eu", 1, SMALL, None));
    let id = us.database("db1").await.id;
    let rows = digest(&us, "db1").await;
    let time_ms = now_ms();
    us.archived().await;
    us.destroy();
    eu.store.take_requests();
    eu.db("promote db0 --target-group eu --force")
        .await
        .expect("promoted");
    assert_eq!(eu.took_over().await.databases, DATABASES as u64);
    let requests = eu.store.take_requests();
    let of_databases = requests
        .iter()
        .filter(|request| request.contains("/db/") || request.contains("db%2F"));
    // The sample that is checked first costs three requests each, and the requested database a move.
    assert!(
        of_databases.count() <= 2 * DATABASES + 3 * 64 + 100,
        "{requests:#?}"
    );
    assert_eq!(root.owners(id).await, [Cause::Created, Cause::Promoted]);

    // Once the horizon has passed the takeover, the idle database has a past without the source's archive.
    let archive = root.object("archive/us");
    let away = root.object("away");
    std::fs::rename(&archive, &away).expect("renamed");
    let history = eu.admin().history(&name("db1"), Duration::ZERO).await;
    let earliest_ms = history.expect("read").earliest_ms.expect("a time");
    assert!(earliest_ms > time_ms);
    assert_eq!(digest(&eu, &format!("db1@{earliest_ms}")).await, rows);
    std::fs::rename(&away, &archive).expect("renamed");

    owns_all(&eu, 20).await;
    assert_eq!(digest(&eu, &format!("db1@{time_ms}")).await, rows);
    restart_cold(&mut eu).await;
    owns_all(&eu, 21).await;
    eu.db("drop db2 --yes").await.expect("dropped");
    eu.db("undrop db2").await.expect("undropped");
    eu.owns("db2", 22).await;
    us.start().await;
    assert_eq!(us.admin().all_databases(false).await.expect("a listing"), []);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn an_adopter_that_is_lost_before_its_owner_records_loses_nothing() {
    let root = Root::new().await;
    let (mut us, mut eu) = tokio::join!(lost_group(&root), root.site_with("eu", 1, SMALL, None));
    let id = us.database("db1").await.id;
    us.destroy();
    eu.nodes[0].kill();
    eu.nodes[0].spawn_with(Some((
        "ORION_SLOW_AT",
        "takeover::before_claims:600000".to_owned(),
    )));
    eu.start().await;
    eu.db("promote db0 --target-group eu --force")
        .await
        .expect("promoted");
    owns_all(&eu, 20).await;
    eu.archived().await;
    assert_eq!(root.owners(id).await, [Cause::Created]);
    let recover = async |site: &Site| {
        let mut command = site.nodes[0].command("recover");
        command.arg("--group-is-lost");
        output(command).await
    };
    let refused = recover(&us).await.expect_err("the adopter may serve");
    assert!(refused.contains("group \"eu\" is taking over"), "{refused}");

    eu.destroy();
    recover(&eu).await.expect("recovered");
    eu.start().await;
    eu.took_over().await;
    owns_all(&eu, 21).await;
    assert_eq!(
        root.owners(id).await,
        [Cause::Created, Cause::Promoted, Cause::Recovered]
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_small_group_with_a_lost_pack_is_adopted() {
    let root = Root::new().await;
    let (_us, eu) = tokio::join!(
        lost_with_its_newest_pack(&root),
        root.site_with("eu", 1, SMALL, None)
    );
    eu.db("promote app --target-group eu --force")
        .await
        .expect("promoted");
    assert_eq!(eu.took_over().await.databases, 3);
    rebuild_what_was_lost(&eu).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_packs_of_a_small_group_pass_to_its_taker() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site_with("us", 1, SMALL, None), root.site("eu"));
    us.create("app", 10).await;
    us.materialized().await;
    us.archived().await;
    us.destroy();
    let count = root.files("packs").len();
    eu.db("promote app --target-group eu --force")
        .await
        .expect("promoted");
    eu.took_over().await;
    us.start().await;
    for (site, count) in [(&eu, count), (&us, 0)] {
        let metrics = site.admin().text("/metrics").await.expect("read");
        assert!(metrics.contains(&format!("orion_packs {count}\n")), "{count}");
    }
    assert!(count > 0);
}
