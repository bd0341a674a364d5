//! What a tenant, a branch and a restored copy have from their source, and what protects their content.

use super::Keys;
use super::undrop::{Receiver, add_actions, check_acts};
use crate::actions::Api;
use crate::site::{Root, Site, until};
use orion_api::admin::Durability;

async fn refused(site: &Site, command: &str, cause: &str) {
    let refusal = site.db(command).await.expect_err(command);
    assert!(refusal.contains(cause), "{command}: {refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_imported_template_gives_working_tenants_whose_stopped_webhooks_are_counted() {
    let root = Root::new().await;
    let keys = Keys::new();
    let receiver = Receiver::start().await;
    let site = keys.site(&root, "a", &receiver.configuration()).await;
    receiver.open();
    site.create("first", 1).await;
    add_actions(&site, "first", &receiver).await;
    let file = keys.folder.path().join("backup.db").display().to_string();
    site.db(&format!("export first {file}")).await.expect("exported");
    site.db(&format!("import base {file}")).await.expect("imported");
    site.db("create t-1 --template base").await.expect("created");
    site.insert("t-1", 1).await;
    receiver.gets(&[2]).await;
    check_acts(&site, "t-1").await;

    // The webhook is this tenant's only action.
    let api = Api::at(site.url(), Some(site.token()));
    for path in ["schedules/tick", "ttl/old"] {
        api.ok(&format!("DELETE /base/{path}"), "").await;
    }
    site.db("create t-2 --template base").await.expect("created");
    api.until("/t-2/webhooks/out", |webhook| webhook["state"] == "active")
        .await;
    site.db("set-changes t-2 off").await.expect("switched");
    api.until("/t-2/webhooks/out", |webhook| webhook["state"] == "stopped")
        .await;
    let metrics = async || site.admin().text("/metrics").await;
    until("it is counted", metrics, |text| {
        text.contains("\norion_webhooks_stopped 1\n")
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_is_made_from_another_keeps_its_durability() {
    let root = Root::new().await;
    let keys = Keys::new();
    let (a, b) = keys.fleet(&root).await;
    a.db("groups create c").await.expect("created");
    for database in ["own", "base"] {
        a.db(&format!("create {database} --group a"))
            .await
            .expect("created");
        a.sql(database, "CREATE TABLE t (a)").await.expect("a table");
    }
    let made = async |command: &str, level: Option<Durability>| {
        b.db(&command.replace("NEW", "new")).await.expect(command);
        assert_eq!(b.database("new").await.durability, level, "{command}");
        b.db("drop new").await.expect("dropped");
    };
    let archive = Some(Durability::Archive);
    made("branch own NEW", None).await;
    a.db("set-policy own --durability archive").await.expect("set");
    made("create NEW --template own --group b", archive).await;
    made("restore own NEW --at v1", archive).await;
    made("branch own NEW --schema-only", archive).await;
    made("branch own NEW --durability quorum", Some(Durability::Quorum)).await;
    refused(&a, "branch own new --durability standby", "needs a standby").await;

    // The level of a group becomes the database's own only in a group with a lower one.
    a.db("groups set-durability a archive").await.expect("set");
    made("branch base NEW", None).await;
    made("branch base NEW --group c", archive).await;
    made("create NEW --template base --group b", archive).await;
    a.db("drop base").await.expect("dropped");
    made("undrop base --as NEW --group c", archive).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn protection_covers_every_replacement_and_a_tenant_is_never_reset() {
    let root = Root::new().await;
    let keys = Keys::new();
    let site = keys.site(&root, "a", "").await;
    site.create("base", 1).await;
    site.db("create ada --template base").await.expect("created");
    site.db("branch base t-dev").await.expect("branched");
    for database in ["ada", "t-dev"] {
        site.insert(database, 2).await;
    }
    refused(&site, "reset ada", "template").await;
    site.db("drop ada").await.expect("dropped");
    site.db("undrop ada").await.expect("undropped");
    refused(&site, "reset ada", "template").await;
    site.owns("ada", 3).await;

    site.db("protect t-dev").await.expect("protected");
    for command in [
        "reset t-dev",
        "restore t-dev --in-place --at v1",
        "restore t-dev --table t --at v1",
        "drop t-dev",
        "drop t-dev --erase",
    ] {
        refused(&site, command, "protected").await;
    }
    site.db("restore t-dev --table t --as earlier --at v1")
        .await
        .expect("it replaces nothing");
    site.owns("t-dev", 3).await;
    site.db("unprotect t-dev").await.expect("unprotected");
    site.db("reset t-dev")
        .await
        .expect("it is a branch, although a rule covers its name");
    site.owns("t-dev", 1).await;
}
