//! Encryption at rest, the rotation of its root key, and erasure.

use crate::restore::{EAGER, EAGER_BASES};
use crate::roots::to;
use crate::site::{Root, Site, eventually, output};
use orion_api::Code;
use orion_api::admin::{Erasure, Group, RemainderKind};
use std::path::{Path, PathBuf};

const MARKER: &str = "Zq7vK2xWp9LmT4";
const EARLIER: &str = "Hd3sB8yNc6RfJ1";

/// A transaction of a few hundred rows then goes straight to the base.
const SOON_LARGE: &str = "limits: {large_transaction_bytes: 65536}\n";

async fn encrypted(root: &Root, group: &str, key: &str) -> Site {
    root.site_with(group, 1, &(root.set_root_keys(key) + EAGER + SOON_LARGE), None)
        .await
}

async fn mark(site: &Site, database: &str, marker: &str) {
    let insert = format!("INSERT INTO t (filler) VALUES ('{marker}')");
    site.sql(database, &insert).await.expect("inserted");
}

async fn erase(site: &Site, database: &str) -> Erasure {
    let printed = site.db(&format!("drop {database} --erase --output json")).await;
    serde_json::from_str(&printed.expect("erased")).expect("a report")
}

fn kinds(erasure: &Erasure) -> Vec<RemainderKind> {
    erasure.remains.iter().map(|it| it.kind).collect()
}

fn is_table(file: &impl AsRef<Path>) -> bool {
    file.as_ref().extension().is_some_and(|it| it == "sst")
}

async fn recover(site: &mut Site) {
    site.archived().await;
    site.destroy();
    let mut recover = site.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    output(recover).await.expect("recovered");
    site.start().await;
    site.until("it leads", |it| it.leader.is_some()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_erased_database_stays_gone() {
    let root = Root::new().await;
    let mut site = root
        .site_with("a", 1, &(root.set_root_keys("A") + SOON_LARGE), None)
        .await;
    for database in ["gone", "dropped", "kept"] {
        // Only a database that is too large for a pack shares its objects with a branch.
        site.create(database, if database == "gone" { 4000 } else { 500 })
            .await;
        mark(&site, database, MARKER).await;
    }
    let gone = site.database("gone").await;
    site.db("branch gone child").await.expect("a branch");
    let refusal = site.db("drop gone --erase").await.expect_err("it has a branch");
    assert!(refusal.contains("look at child"), "{refusal}");
    site.owns("gone", 4001).await;
    assert_eq!(
        kinds(&erase(&site, "child").await),
        [RemainderKind::Copy, RemainderKind::Outside]
    );
    site.db("drop dropped").await.expect("dropped");
    // The entries of both are still in the log and the archive, between those of the neighbour.
    for database in ["gone", "dropped", "gone"] {
        let erasure = erase(&site, database).await;
        assert!(
            erasure.key_destroyed && kinds(&erasure) == [RemainderKind::Outside],
            "{erasure:?}"
        );
    }
    let key = std::fs::read(root.object(&format!("keys/{}", gone.id))).expect("a tombstone");
    assert!(key.len() < 32 && root.files(&format!("db/{}", gone.id)).is_empty());
    for round in 0..3 {
        let version = gone.version;
        for command in [
            "undrop gone",
            "undrop dropped",
            &format!("restore gone back --at v{version}"),
        ] {
            let refusal = site.db(command).await.expect_err(command);
            assert!(
                refusal.contains("purged") || refusal.contains("erased"),
                "{command}: {refusal}"
            );
        }
        site.sql(&format!("gone@v{version}"), "SELECT * FROM t")
            .await
            .expect_err("it has no past");
        site.owns("kept", 501 + round).await;
        match round {
            0 => site.kill(),
            1 => recover(&mut site).await,
            _ => {}
        }
        site.start().await;
    }
    site.create("gone", 1).await;
    let refusal = site.db("drop gone --erase").await.expect_err("it is ambiguous");
    assert!(refusal.contains(&format!("--id {}", gone.id)), "{refusal}");
    site.owns("gone", 1).await;
    site.db("verify kept").await.expect("sound");
    assert_eq!(root.files_with(MARKER), [] as [PathBuf; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn another_root_encrypts_with_its_own_keys_and_erases_its_standby() {
    let (here, there, plain) = tokio::join!(Root::new(), Root::new(), Root::new());
    let (us, eu, open) = tokio::join!(
        encrypted(&here, "us", "A"),
        encrypted(&there, "eu", "B"),
        plain.site("open")
    );
    for database in ["moved", "followed"] {
        us.create(database, 500).await;
        mark(&us, database, MARKER).await;
    }
    for command in ["move moved", "refresh-standby followed"] {
        let refusal = us
            .db(&format!("{command} {}", to(&open)))
            .await
            .expect_err("refused");
        assert!(refusal.contains("encrypts its data"), "{refusal}");
    }
    us.db(&format!("move moved {}", to(&eu))).await.expect("moved");
    eu.owns("moved", 501).await;
    let declare = format!("refresh-standby followed {} --refresh-interval-ms 200", to(&eu));
    us.db(&declare).await.expect("declared");
    let id = us.database("followed").await.id;
    let key = || {
        std::fs::read(there.object(&format!("keys/{id}")))
            .expect("a key")
            .len()
    };
    assert!(key() > 32);
    for root in [&here, &there] {
        assert_eq!(root.files_with(MARKER), [] as [PathBuf; 0]);
    }
    assert!(kinds(&erase(&us, "followed").await).contains(&RemainderKind::Standby));
    eventually("the standby is erased", async || {
        let left = there.files(&format!("db/{id}"));
        (key() < 32 && left.is_empty()).then_some(()).ok_or(left)
    })
    .await;
    assert!(kinds(&erase(&eu, "moved").await).contains(&RemainderKind::OtherRoot));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_plain_standby_stops_when_its_source_is_encrypted() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let (mut us, eu) = tokio::join!(here.site("us"), there.site("eu"));
    us.create("app", 10).await;
    let declare = format!("refresh-standby app {} --refresh-interval-ms 200", to(&eu));
    us.db(&declare).await.expect("declared");
    us.kill();
    us.nodes[0].configure("", &here.set_root_keys("A"));
    us.start().await;
    us.until("it is encrypted", |it| it.encrypted).await;
    mark(&us, "app", MARKER).await;
    eventually("the standby says why it is stale", async || {
        let shown = eu.db("standbys").await?;
        shown.contains("encrypts its data").then_some(()).ok_or(shown)
    })
    .await;
    assert_eq!(there.files_with(MARKER), [] as [PathBuf; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn encryption_begins_when_the_last_member_has_the_key() {
    let root = Root::new().await;
    let mut site = root.site_with("a", 3, EAGER_BASES, None).await;
    site.create("app", 100).await;
    mark(&site, "app", EARLIER).await;
    let has_table = async || root.files_with(EARLIER).into_iter().find(is_table).ok_or(());
    eventually("the search finds plain data in a table file", has_table).await;
    let encryption = root.set_root_keys("A");
    for number in 0..3 {
        site.insert("app", 1).await;
        assert!(!site.until("it answers", |_| true).await.encrypted);
        site.nodes[number].configure("", &encryption);
        site.nodes[number].kill();
        site.start().await;
        eventually("it has a leader", async || {
            site.sql("app", "SELECT * FROM t").await
        })
        .await;
    }
    site.until("it is encrypted", |it| it.encrypted).await;
    mark(&site, "app", MARKER).await;
    site.materialized().await;
    site.db("rebuild app").await.expect("rebuilt");
    site.kill();
    site.start().await;
    eventually("it has a leader", async || {
        site.sql("app", "SELECT * FROM t").await
    })
    .await;
    site.owns("app", 105).await;
    assert_eq!(root.files_with(MARKER), [] as [PathBuf; 0]);
    let erasure = erase(&site, "app").await;
    assert_eq!(
        kinds(&erasure),
        [
            RemainderKind::Archive,
            RemainderKind::Disks,
            RemainderKind::Outside
        ]
    );
    assert!(erasure.remains[0].until_ms > Some(erasure.erased_at_ms));
    assert!(!root.files_with(EARLIER).iter().any(is_table));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_node_without_the_right_root_key_does_not_start() {
    let root = Root::new().await;
    let mut site = encrypted(&root, "a", "A").await;
    site.create("app", 100).await;
    site.materialized().await;
    let tables = || Vec::from_iter(root.files("db").into_iter().filter(is_table));
    let (before, first) = (tables(), site.until("it answers", |_| true).await.root_keys);
    root.set_root_keys("BA");
    let both = site
        .until("both keys open it", |it: &Group| it.root_keys.len() == 2)
        .await
        .root_keys;
    let encryption = root.set_root_keys("B");
    site.until("the old key is retired", |it| it.root_keys == both[1..])
        .await;
    assert!(both[..1] == first && before.iter().all(|it| tables().contains(it)));
    site.archived().await;
    site.kill();

    let objects = root.files("");
    let node = &site.nodes[0];
    let refused = async |text: &str| {
        for command in ["server", "recover"].map(|it| node.command(it)) {
            let refusal = output(command).await.expect_err("it stops");
            assert!(refusal.contains(text), "{refusal}");
        }
    };
    root.set_root_keys("A");
    refused(&both[1]).await;
    node.configure(&encryption, "");
    refused("set encryption.key_file").await;
    let aside = node.data.with_extension("aside");
    std::fs::rename(&node.data, &aside).expect("moved");
    refused("set encryption.key_file").await;
    assert_eq!(root.files(""), objects);

    std::fs::remove_dir_all(&node.data).expect("deleted");
    std::fs::rename(aside, &node.data).expect("moved back");
    node.configure("", &root.set_root_keys("B"));
    site.start().await;
    site.owns("app", 100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_key_is_not_replaced() {
    let root = Root::new().await;
    let mut site = encrypted(&root, "a", "A").await;
    for database in ["app", "other"] {
        site.create(database, 100).await;
    }
    site.materialized().await;
    let file = root.object(&format!("keys/{}", site.database("app").await.id));
    site.kill();
    let key = std::fs::read(&file).expect("a key");
    std::fs::remove_file(&file).expect("deleted");
    site.start().await;
    for sql in ["INSERT INTO t DEFAULT VALUES", "SELECT * FROM t"] {
        let refusal = site.sql("app", sql).await.expect_err(sql).to_string();
        assert!(refusal.contains("is missing from the object store"), "{refusal}");
    }
    assert!(!file.exists());
    site.owns("other", 100).await;
    site.kill();
    std::fs::write(file, key).expect("restored");
    site.start().await;
    site.owns("app", 100).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_ciphertext_is_never_served() {
    let root = Root::new().await;
    let mut site = encrypted(&root, "a", "A").await;
    site.create("app", 1000).await;
    site.materialized().await;
    site.kill();
    for table in root.files("db").into_iter().filter(is_table) {
        let mut bytes = std::fs::read(&table).expect("read");
        let middle = bytes.len() / 2;
        bytes[middle] ^= 1;
        std::fs::write(table, bytes).expect("written");
    }
    std::fs::remove_dir_all(site.nodes[0].data.join("pages")).expect("the disk cache is deleted");
    site.start().await;
    let read = site.sql("app", "SELECT sum(length(hex(filler))) FROM t").await;
    let code = read.expect_err("it is damaged").code();
    assert_eq!(code.map(Code::as_str), Some("SQLITE_CORRUPT"));
}

#[tokio::test(flavor = "multi_thread")]
async fn sign_ups_and_erasures_write_no_name_twice_in_a_second() {
    let root = Root::new().await;
    let site = encrypted(&root, "a", "A").await;
    site.create("base", 100).await;
    site.materialized().await;
    let tenant = async |number: u32| {
        site.db(&format!("create t{number} --template base"))
            .await
            .expect("created");
        site.owns(&format!("t{number}"), 100).await;
        erase(&site, &format!("t{number}")).await
    };
    futures::future::join_all((0..10).map(tenant)).await;
    let mut early = site.store.take_requests();
    early.retain(|it| it.starts_with(crate::s3::TOO_FAST));
    assert_eq!(early, [""; 0]);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_new_object_asks_for_the_stores_own_encryption() {
    let root = Root::new().await;
    let mut site = root.site_with("a", 1, EAGER, None).await;
    site.kill();
    site.store.take_requests();
    site.nodes[0].configure(
        "path_style: true",
        "path_style: true, sse: kms, sse_kms_key_id: alias/orion",
    );
    site.start().await;
    site.create("app", 100).await;
    site.create("large", 4000).await;
    site.materialized().await;
    let mut puts = site.store.take_requests();
    puts.retain(|it| it.starts_with("PUT"));
    assert!(puts.iter().any(|it| it.contains(".sst")));
    assert!(puts.iter().any(|put| put.contains("/packs/")));
    assert!(
        puts.iter().all(|it| it.ends_with(r#""aws:kms" "alias/orion""#)),
        "{puts:?}"
    );
}
