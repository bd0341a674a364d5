//! The names and the tombstones of a fleet's group after it was lost, and a fleet's drains.

use crate::fleet::{create, member};
use crate::site::{Root, Site, output};
use orion_api::admin::Fleet;
use orion_api::{Code, Value};

/// Loses the group with a database `tenant` that its archive lacks.
async fn lose_with_a_late_tenant(us: &mut Site) {
    create(us, "old", Some("us")).await;
    us.archived().await;
    us.store.fail_those_with(Some("/archive/"));
    create(us, "tenant", Some("us")).await;
    us.destroy();
    us.store.fail_those_with(None);
}

async fn assert_name_is_free(other: &Site) {
    let missing = other.sql("tenant", "SELECT 1").await.expect_err("it is lost");
    assert_eq!(missing.code(), Some(Code::DatabaseNotFound), "{missing}");
    let created = create(other, "tenant", Some(&other.group)).await;
    assert_eq!(created.group.as_str(), other.group);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_of_a_lost_database_is_free_in_every_group_after_a_takeover() {
    let root = Root::new().await;
    let start = |group| member(&root, group, "off", "");
    let (mut us, eu, ap) = tokio::join!(start("us"), start("eu"), start("ap"));
    lose_with_a_late_tenant(&mut us).await;
    eu.db("promote old --target-group eu --force")
        .await
        .expect("promoted");
    eu.took_over().await;
    assert_name_is_free(&ap).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_name_of_a_lost_database_is_free_in_every_group_after_a_recovery() {
    let root = Root::new().await;
    let start = |group| member(&root, group, "off", "");
    let (mut us, eu) = tokio::join!(start("us"), start("eu"));
    lose_with_a_late_tenant(&mut us).await;
    let mut recover = us.nodes[0].command("recover");
    recover.args(["--group-is-lost", "--force"]);
    output(recover).await.expect("recovered");
    assert_name_is_free(&eu).await;
    let refusal = eu.db("create old --group eu").await.expect_err("it is recovered");
    assert!(refusal.contains("exists"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tombstone_is_found_after_its_lost_group_has_returned() {
    let root = Root::new().await;
    let start = |group| member(&root, group, "off", "");
    let (mut us, eu, ap) = tokio::join!(start("us"), start("eu"), start("ap"));
    create(&us, "other", Some("us")).await;
    for database in ["eu", "us", "ap"].map(|group| format!("from-{group}")) {
        create(&us, &database, Some("us")).await;
        us.db(&format!("drop {database}")).await.expect("dropped");
    }
    create(&us, "erased", Some("us")).await;
    us.db("drop erased").await.expect("dropped");
    us.destroy();
    eu.db("promote other --target-group eu --force")
        .await
        .expect("promoted");
    eu.took_over().await;
    us.start().await;
    let has_returned = |fleet: &Fleet| fleet.groups.iter().any(|group| group.incarnation == 2);
    crate::site::until("it rejoins", async || eu.admin().fleet().await, has_returned).await;
    for site in [&eu, &us, &ap] {
        let database = format!("from-{}", site.group);
        assert_eq!(site.database(&database).await.group.as_str(), "eu");
        site.db(&format!("undrop {database}")).await.expect("undropped");
        let count = site.sql(&database, "SELECT count(*) FROM ledger").await;
        assert_eq!(count.expect("it is back"), Value::Integer(0));
    }
    ap.db("drop erased --erase --yes").await.expect("erased");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_with_the_url_of_a_group_of_the_fleet_succeeds() {
    let root = Root::new().await;
    let start = |group| member(&root, group, "off", "");
    let (us, eu) = tokio::join!(start("us"), start("eu"));
    let databases = ["one", "two", "three", "four"];
    for database in databases {
        create(&us, database, Some("us")).await;
    }
    let drain = format!("group drain us --standby-targets eu --target-url {}", eu.url());
    us.orion(&drain).await.expect("drained");
    for database in databases {
        assert_eq!(eu.database(database).await.group.as_str(), "eu");
    }
}
