//! `orion db verify` and `rebuild` with damaged objects.

use crate::restore::{DIGEST, EAGER_BASES};
use crate::site::{Root, Site, eventually, name, value};
use orion_api::admin::OperationId;
use orion_api::client::SqlOptions;
use rustix::process::Signal;
use std::path::PathBuf;

async fn tables(root: &Root, site: &Site) -> Vec<PathBuf> {
    let mut files = root.files(&format!("db/{}", site.database("app").await.id));
    files.retain(|it| it.extension().is_some_and(|it| it == "sst"));
    files
}

fn damage(table: &PathBuf) {
    let mut bytes = std::fs::read(table).expect("read");
    bytes[..4096].iter_mut().step_by(7).for_each(|byte| *byte ^= 1);
    std::fs::write(table, bytes).expect("written");
}

/// Starts a server with a database that was flushed twice, and damages what the second flush wrote.
async fn damaged(root: &Root) -> Site {
    // The disk cache would hide the damage from queries.
    let settings = format!("{EAGER_BASES}disk_cache_bytes: 0\n");
    let site = root.site_with("us", 1, &settings, None).await;
    site.create("app", 300).await;
    site.materialized().await;
    let sound = tables(root, &site).await;
    site.insert("app", 300).await;
    site.materialized().await;
    site.db("verify app").await.expect("sound");
    tables(root, &site)
        .await
        .iter()
        .filter(|it| !sound.contains(it))
        .for_each(damage);
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_mends_a_damaged_table_and_loses_nothing() {
    let root = Root::new().await;
    let mut site = damaged(&root).await;
    let keyed = SqlOptions {
        idempotency_key: Some("once".to_owned()),
        ..SqlOptions::default()
    };
    let insert = async |site: &Site| {
        value(
            &site.admin().with_database("app"),
            "INSERT INTO t (filler) VALUES (x'01')",
            &keyed,
        )
        .await
    };
    insert(&site).await.expect("the pages are cached");
    let (before, id) = (
        site.sql("app", DIGEST).await.expect("read"),
        site.database("app").await.id,
    );
    let found = site.db("verify app").await.expect_err("damaged");
    assert!(found.contains("orion db rebuild app"), "{found}");
    // After a clean stop, no log is replayed into the cache.
    site.nodes[0].signal(Signal::TERM);
    site.nodes[0].exited().await;
    site.start().await;
    site.sql("app", DIGEST).await.expect_err("it is damaged");

    site.db("rebuild app").await.expect("rebuilt");
    site.db("verify app").await.expect("sound");
    insert(&site).await.expect("it is recognized");
    assert_eq!(site.sql("app", DIGEST).await.expect("read"), before);
    site.owns("app", 601).await;
    site.materialized().await;

    // The new base survives a restart and a move.
    site.kill();
    site.start().await;
    site.owns("app", 602).await;
    let other = root.site("eu").await;
    let moved = format!("move app --target-group eu --target-url {}", other.url());
    site.db(&moved).await.expect("moved");
    other.owns("app", 603).await;
    other.db("verify app").await.expect("sound");
    assert_eq!(other.database("app").await.id, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_without_a_sound_start_is_refused_and_changes_nothing() {
    let root = Root::new().await;
    let site = damaged(&root).await;
    site.archived().await;
    std::fs::remove_file(&root.files("archive")[0]).expect("deleted");
    let before = tables(&root, &site).await;
    let refusal = site.db("rebuild app").await.expect_err("refused");
    assert!(
        refusal.contains("is damaged") && refusal.contains("log archive"),
        "{refusal}"
    );
    assert_eq!(tables(&root, &site).await, before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rebuild_that_a_crash_ends_leaves_nothing() {
    let root = Root::new().await;
    let mut site = damaged(&root).await;
    let before = tables(&root, &site).await;
    site.restart_to_die_at("rebuild::after_store").await;
    // The server may die before it answers.
    let _ = site.admin().rebuild(&name("app"), OperationId::new_v4()).await;
    site.nodes[0].exited().await;
    site.start().await;
    let is_clean = async || (tables(&root, &site).await == before).then_some(()).ok_or(());
    eventually("the new base is deleted", is_clean).await;
    site.db("rebuild app").await.expect("rebuilt");
    site.owns("app", 600).await;
}
