//! Small databases in packs, through the operations that touch stored data.

mod adoption;

use crate::restore::DIGEST;
use crate::site::{Root, Site, eventually, output, value};
use orion_api::Value;
use orion_api::client::SqlOptions;
use orion_core::clock::now_ms;
use rustix::process::Signal;
use std::path::PathBuf;

/// Flushes soon, reads every page from the store after a restart, and packs up to about 700 rows.
const SMALL: &str = "materialize: {age_seconds: 1, pack_bytes: 256KiB}\ndisk_cache_bytes: 0\n";

async fn tables(root: &Root, site: &Site, database: &str) -> Vec<PathBuf> {
    let mut files = root.files(&format!("db/{}", site.database(database).await.id));
    files.retain(|file| file.extension().is_some_and(|extension| extension == "sst"));
    files
}

async fn digest(site: &Site, database: &str) -> Value {
    site.sql(database, DIGEST).await.expect(database)
}

/// After a clean stop, no log is replayed into the cache.
async fn restart_cold(site: &mut Site) {
    site.nodes[0].signal(Signal::TERM);
    site.nodes[0].exited().await;
    site.start().await;
}

async fn insert_once(site: &Site) {
    let keyed = SqlOptions {
        idempotency_key: Some("once".to_owned()),
        ..SqlOptions::default()
    };
    let insert = "INSERT INTO t (filler) VALUES (x'01')";
    value(&site.admin().with_database("app"), insert, &keyed)
        .await
        .expect("inserted");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_grows_out_of_its_pack_and_shrinks_back_with_its_keys_and_its_past() {
    let root = Root::new().await;
    let settings = format!("{SMALL}{}", root.set_root_keys("a"));
    let mut site = root.site_with("us", 1, &settings, None).await;
    site.create("app", 50).await;
    insert_once(&site).await;
    let mut past = Vec::new();
    let shrink = ["DELETE FROM t WHERE id > 60", "VACUUM"];
    for (rows, statements, is_packed) in [
        (1, &[][..], true),
        (1000, &[], false),
        (1, &shrink, true),
        (1, &[], true),
    ] {
        let before = (root.files("packs").len(), tables(&root, &site, "app").await.len());
        site.insert("app", rows).await;
        for sql in statements {
            site.sql("app", sql).await.expect(sql);
        }
        past.push((digest(&site, "app").await, now_ms()));
        site.materialized().await;
        let after = (root.files("packs").len(), tables(&root, &site, "app").await.len());
        assert!(
            if is_packed {
                after.0 > before.0
            } else {
                after.1 > before.1
            },
            "{before:?} {after:?}"
        );
        restart_cold(&mut site).await;
        insert_once(&site).await;
        assert_eq!(
            Some(&digest(&site, "app").await),
            past.last().map(|(rows, _)| rows)
        );
        site.db("verify app").await.expect("sound");
    }
    for (rows, time_ms) in past.iter().skip(1) {
        assert_eq!(digest(&site, &format!("app@{time_ms}")).await, *rows);
    }
    assert_eq!(root.objects_with("filler"), [] as [PathBuf; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cold_read_is_one_request_and_a_branch_writes_no_table() {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, SMALL, None).await;
    site.create("app", 300).await;
    let rows = digest(&site, "app").await;
    site.materialized().await;
    restart_cold(&mut site).await;
    site.store.take_requests();
    assert_eq!(digest(&site, "app").await, rows);
    let mut requests = site.store.take_requests();
    requests.retain(|request| request.contains("/packs/") || request.contains("/manifest"));
    assert_eq!(requests.len(), 1, "{requests:?}");

    site.db("branch app copy").await.expect("branched");
    site.insert("app", 1).await;
    site.materialized().await;
    restart_cold(&mut site).await;
    assert_eq!(digest(&site, "copy").await, rows);
    assert_eq!(tables(&root, &site, "copy").await, [] as [PathBuf; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_from_a_template_costs_few_requests() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, SMALL, None).await;
    site.create("template", 30).await;
    site.materialized().await;
    site.db("create first --template template")
        .await
        .expect("created");
    site.store.take_requests();
    site.db("create app --template template").await.expect("created");
    let mut requests = site.store.take_requests();
    requests.retain(|request| !request.contains("/archive/") && !request.contains("/packs/"));
    assert!(requests.len() <= 5, "{requests:#?}");
    site.owns("app", 30).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_or_missing_pack_is_not_served_and_a_rebuild_repairs_its_databases() {
    let flip: fn(&PathBuf) = |pack| {
        let mut bytes = std::fs::read(pack).expect("read");
        bytes.iter_mut().step_by(100).for_each(|byte| *byte ^= 1);
        std::fs::write(pack, bytes).expect("written");
    };
    let cut: fn(&PathBuf) = |pack| std::fs::write(pack, "").expect("written");
    let delete: fn(&PathBuf) = |pack| std::fs::remove_file(pack).expect("removed");
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, SMALL, None).await;
    for (database, damage) in [("flipped", flip), ("cut", cut), ("deleted", delete)] {
        site.create(database, 100).await;
        site.materialized().await;
        let sound = root.files("packs");
        site.insert(database, 100).await;
        let rows = digest(&site, database).await;
        site.materialized().await;
        root.files("packs")
            .iter()
            .filter(|pack| !sound.contains(pack))
            .for_each(damage);
        let found = site.db(&format!("verify {database}")).await.expect_err("damaged");
        assert!(found.contains("orion db rebuild"), "{found}");
        restart_cold(&mut site).await;
        site.sql(database, DIGEST).await.expect_err("it is damaged");

        site.db(&format!("rebuild {database}")).await.expect("rebuilt");
        assert_eq!(digest(&site, database).await, rows);
        site.owns(database, 200).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_recovery_keeps_the_images_and_a_move_leaves_them_behind() {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, SMALL, None).await;
    site.create("app", 100).await;
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    let first = digest(&site, "app").await;
    let first_ms = now_ms();
    site.materialized().await;
    site.insert("app", 100).await;
    site.archived().await;
    site.destroy();
    let mut recover = site.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    site.start().await;
    site.owns("app", 200).await;
    assert_eq!(tables(&root, &site, "app").await, [] as [PathBuf; 0]);

    site.materialized().await;
    site.db("groups create eu").await.expect("created");
    eventually("the move", async || site.db("move app --target-group eu").await).await;
    assert_eq!(digest(&site, &format!("app@{first_ms}")).await, first);
    std::fs::remove_dir_all(root.object("packs")).expect("removed");
    restart_cold(&mut site).await;
    site.owns("app", 201).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_restored_after_its_namesake_has_moved_away() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, SMALL, None).await;
    site.db("groups create eu").await.expect("created");
    site.create("template", 1).await;
    site.db("create app --template template").await.expect("created");
    site.insert("app", 1).await;
    eventually("the move", async || site.db("move app --target-group eu").await).await;
    site.db("drop app").await.expect("dropped");

    site.create("app", 5).await;
    let rows = digest(&site, "app").await;
    let version = site.database("app").await.version;
    site.insert("app", 1).await;
    assert_eq!(digest(&site, &format!("app@v{version}")).await, rows);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_is_read_at_the_time_of_its_first_base() {
    let root = Root::new().await;
    let settings = format!("{SMALL}limits: {{large_transaction_bytes: 65536}}\n");
    let site = root.site_with("us", 1, &settings, None).await;
    site.create("app", 5).await;
    site.db("branch app copy").await.expect("branched");
    // The checkpoint of this large commit is a restore point only from the next second on.
    tokio::time::sleep(std::time::Duration::from_millis(2000 - now_ms() % 1000)).await;
    site.insert("copy", 300).await;
    let rows = digest(&site, "copy").await;
    let time_ms = now_ms();
    tokio::time::sleep(std::time::Duration::from_millis(5)).await;
    site.insert("copy", 1).await;
    assert_eq!(digest(&site, &format!("copy@{time_ms}")).await, rows);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_recovery_from_a_damaged_archive_uses_newer_images_and_bases() {
    let root = Root::new().await;
    let mut site = root.site_with("us", 1, SMALL, None).await;
    let log = || {
        let mut objects = root.files("archive");
        objects.retain(|object| !object.to_string_lossy().contains("snapshot"));
        objects
    };
    for database in ["small", "grown"] {
        site.create(database, 10).await;
    }
    site.materialized().await;
    site.archived().await;
    let sound = log();
    site.insert("small", 10).await;
    site.archived().await;
    let damaged = log().into_iter().filter(|object| !sound.contains(object)).min();
    site.insert("small", 10).await;
    site.insert("grown", 1000).await;
    site.materialized().await;
    site.archived().await;
    site.destroy();
    std::fs::write(damaged.expect("a new object"), "damaged").expect("written");

    let mut recover = site.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    site.start().await;
    let packs = format!("orion_packs {}\n", root.files("packs").len());
    assert!(
        site.admin()
            .text("/metrics")
            .await
            .expect("read")
            .contains(&packs),
        "{packs}"
    );
    site.owns("small", 30).await;
    site.owns("grown", 1010).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_does_not_download_the_writes_of_a_busy_neighbour() {
    let root = Root::new().await;
    let site = root.site("us").await;
    for database in ["app", "busy"] {
        site.create(database, 1).await;
    }
    for _ in 0..4 {
        site.insert("busy", 5000).await;
        site.insert("app", 1).await;
        site.archived().await;
    }
    let rows = digest(&site, "app").await;
    let version = site.database("app").await.version;
    site.insert("app", 1).await;
    // A restore that read all of these objects would find them damaged.
    let mut damaged = 0;
    for object in root.files("archive") {
        let mut bytes = std::fs::read(&object).expect("read");
        if bytes.len() > 1 << 20 {
            let middle = bytes.len() / 2;
            bytes[middle] ^= 1;
            std::fs::write(&object, bytes).expect("written");
            damaged += 1;
        }
    }
    assert_eq!(damaged, 4);
    assert_eq!(digest(&site, &format!("app@v{version}")).await, rows);
    let of_neighbour = site.sql("busy@v5", DIGEST).await;
    assert!(of_neighbour.is_err(), "{of_neighbour:?}");
}

/// A lost group whose databases `app` and `other` have 20 rows each, and have lost their newest pack.
async fn lost_with_its_newest_pack(root: &Root) -> Site {
    let mut site = root.site_with("us", 1, SMALL, None).await;
    for database in ["app", "other"] {
        site.create(database, 10).await;
    }
    site.materialized().await;
    let sound = root.files("packs");
    for database in ["app", "other"] {
        site.insert(database, 10).await;
    }
    site.materialized().await;
    site.create("spared", 10).await;
    let mut newest = root.files("packs");
    newest.retain(|pack| !sound.contains(pack));
    site.archived().await;
    site.destroy();
    newest
        .iter()
        .for_each(|pack| std::fs::remove_file(pack).expect("removed"));
    site
}

async fn rebuild_what_was_lost(site: &Site) {
    site.owns("spared", 10).await;
    for database in ["app", "other"] {
        site.db(&format!("rebuild {database}")).await.expect("rebuilt");
        site.owns(database, 20).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_recovery_keeps_the_databases_of_a_lost_pack_for_a_rebuild() {
    let root = Root::new().await;
    let mut site = lost_with_its_newest_pack(&root).await;
    let mut recover = site.nodes[0].command("recover");
    let recovered = recover.arg("--group-is-lost").output().expect("it runs");
    let said = String::from_utf8_lossy(&recovered.stderr);
    assert!(
        recovered.status.success() && said.contains("orion db rebuild app"),
        "{said}"
    );
    site.start().await;
    site.sql("app", DIGEST).await.expect_err("it is damaged");
    rebuild_what_was_lost(&site).await;
}
