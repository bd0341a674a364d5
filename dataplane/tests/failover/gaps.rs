//! Recoveries and takeovers of a group whose archive lacks an object.

use crate::actions::Api;
use crate::fleet::member;
use crate::site::{Root, Site, eventually, name, output};
use orion_api::Code;
use orion_api::admin::CreateDatabase;
use serde_json::{Value as Json, json};
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

/// Databases of more than 512 KiB get bases.
const SETTINGS: &str = "archive: {interval_ms: 50}\nmaterialize: {flush_bytes: 65536, pack_bytes: 524288}\n";

/// Rows that fill a flush.
const FLUSHED: u32 = 300;

/// The group `us`, which is about to be lost.
struct Doomed {
    root: Root,
    us: Site,
}

impl Doomed {
    async fn start() -> Doomed {
        let root = Root::new().await;
        let us = member(&root, "us", "off", SETTINGS).await;
        Doomed { root, us }
    }

    /// Waits until the archive has every write, and lists its objects.
    async fn objects(&self) -> BTreeSet<PathBuf> {
        eventually("the archive is complete", async || {
            let metrics = self.us.admin().text("/metrics").await.expect("metrics");
            let is_complete = metrics.contains("\norion_archive_loss_window_milliseconds 0\n");
            is_complete.then_some(()).ok_or("it lags")
        })
        .await;
        let folder = self.root.object(&format!("archive/us/{:020}", 1));
        let files = self.root.files("archive/us").into_iter();
        files.filter(|file| file.parent() == Some(&folder)).collect()
    }

    /// Returns the objects that have the entries of `work`.
    async fn objects_of(&self, work: impl Future<Output = ()>) -> Vec<PathBuf> {
        let before = self.objects().await;
        work.await;
        self.objects().await.difference(&before).cloned().collect()
    }

    async fn create(&self, database: &str) {
        let request = CreateDatabase {
            group: Some(name("us")),
            ..CreateDatabase::named(name(database))
        };
        self.us.admin().create_database(&request).await.expect("created");
        let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)";
        self.us.sql(database, table).await.expect("a table");
    }

    /// Inserts enough rows for a flush, and waits for it.
    async fn flush(&self, database: &str, rows: u32) {
        let overlays = async || {
            self.us
                .admin()
                .metrics()
                .await
                .expect("metrics")
                .storage
                .overlay_bytes
        };
        let before = overlays().await;
        self.us.insert(database, rows).await;
        eventually("the rows are flushed", async || {
            let bytes = overlays().await;
            (bytes <= before).then_some(()).ok_or(bytes)
        })
        .await;
    }

    /// Inserts one row of this size into both databases, in one transaction.
    async fn transact(&self, databases: [&str; 2], bytes: u32) {
        let insert = format!("INSERT INTO t (filler) VALUES (randomblob({bytes}))");
        let parts = databases.map(|database| json!({"database": database, "statements": [insert]}));
        let api = Api::at(self.us.url(), None);
        api.ok("POST /v1/transaction", json!({"databases": parts})).await;
    }

    async fn lose(&mut self, objects: &[PathBuf]) {
        assert!(!objects.is_empty());
        self.objects().await;
        self.us.destroy();
        objects
            .iter()
            .for_each(|object| std::fs::remove_file(object).expect("removed"));
    }

    async fn report(&self, option: &str) -> Json {
        let mut recover = self.us.nodes[0].command("recover");
        recover.args(["--output=json"]).args(option.split(' '));
        serde_json::from_str(&output(recover).await.expect("a report")).expect("JSON")
    }

    /// Returns the losses that the report names, as lines.
    async fn recover(&mut self) -> String {
        let report = self.report("--group-is-lost --force").await;
        self.us.start().await;
        let losses = list(&report["gap_losses"]).iter();
        losses
            .map(|loss| format!("{} {}\n", text(&loss["name"]), text(&loss["loss"])))
            .collect()
    }
}

fn list(value: &Json) -> &[Json] {
    value.as_array().map_or(&[], Vec::as_slice)
}

fn text(value: &Json) -> &str {
    value.as_str().expect("a text")
}

/// Loses a group in which all kinds of things have happened in the gap and after it. Returns the other group.
async fn lose_a_busy_group(doomed: &mut Doomed) -> Site {
    let eu = member(&doomed.root, "eu", "off", SETTINGS).await;
    let us = &doomed.us;
    for database in ["broken", "flushed", "untouched", "reused", "leaves", "dropped"] {
        doomed.create(database).await;
    }
    for database in ["came", "comes"] {
        eu.db(&format!("create {database} --group eu"))
            .await
            .expect("created");
        let table = "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)";
        eu.sql(database, table).await.expect("a table");
    }
    let in_gap = async {
        us.insert("broken", 1).await;
        us.insert("flushed", 1).await;
        us.db("drop reused").await.expect("dropped");
        doomed.create("hidden").await;
        doomed.create("vanished").await;
        eu.db("move came --target-group us").await.expect("moved");
    };
    let objects = doomed.objects_of(in_gap).await;
    doomed.create("reused").await;
    doomed.create("later").await;
    doomed.flush("flushed", FLUSHED).await;
    doomed.flush("hidden", FLUSHED).await;
    doomed.flush("later", 10 * FLUSHED).await;
    us.db("branch later twig").await.expect("a branch");
    us.insert("dropped", 2).await;
    us.db("drop dropped").await.expect("dropped");
    us.db("move leaves --target-group eu").await.expect("moved");
    eu.db("move comes --target-group us").await.expect("moved");
    let all = [
        "broken",
        "flushed",
        "untouched",
        "reused",
        "hidden",
        "later",
        "twig",
        "came",
        "comes",
        "leaves",
    ];
    for database in all {
        us.insert(database, 1).await;
    }
    doomed.lose(&objects).await;
    eu
}

async fn assert_has_all_that_is_intact(site: &Site, losses: &str) {
    for (database, rows) in [
        ("broken", 0),
        ("flushed", FLUSHED + 2),
        ("untouched", 1),
        ("reused", 1),
        ("hidden", FLUSHED + 1),
        ("later", 10 * FLUSHED + 1),
        ("twig", 10 * FLUSHED + 1),
        ("came", 1),
        ("comes", 1),
        ("leaves", 1),
    ] {
        site.owns(database, rows.into()).await;
        let is_named = losses.contains(&format!("{database} has"));
        assert_eq!(
            is_named,
            ["broken", "hidden"].contains(&database),
            "{database}: {losses}"
        );
    }
    assert!(losses.contains("vanished is lost"), "{losses}");
    site.db("undrop dropped --as back").await.expect("undropped");
    site.owns("back", 2).await;
    for database in ["flushed", "untouched", "reused", "hidden"] {
        let history = format!("GET /_orion/v1/databases/{database}/history");
        let earliest_ms = Api::at(site.url(), None).ok(&history, "").await["earliest_ms"].as_u64();
        let at_s = earliest_ms.expect("a time").div_ceil(1000);
        eventually("the earliest time is restored", async || {
            site.db(&format!("restore {database} early-{database} --at {at_s}"))
                .await
        })
        .await;
    }
    for database in ["vanished", "dropped"] {
        let missing = site.sql(database, "SELECT 1").await.expect_err(database);
        assert_eq!(missing.code(), Some(Code::DatabaseNotFound), "{missing}");
        site.create(database, 1).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_brings_back_all_that_is_intact_after_a_gap() {
    let mut doomed = Doomed::start().await;
    let _eu = lose_a_busy_group(&mut doomed).await;
    let losses = doomed.recover().await;
    assert_has_all_that_is_intact(&doomed.us, &losses).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forced_takeover_brings_back_all_that_is_intact_after_a_gap() {
    let mut doomed = Doomed::start().await;
    let eu = lose_a_busy_group(&mut doomed).await;
    let promoted = eu.db("promote later --target-group eu --force").await;
    promoted.expect("promoted");
    let losses = eu.took_over().await.may_lose.expect("it names the losses");
    assert_has_all_that_is_intact(&eu, &losses).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_transaction_in_a_gap_is_kept_or_lost_as_a_whole() {
    // The larger one is too large for a joint commit.
    const SMALL: u32 = 10;
    const LARGE: u32 = 200_000;
    let mut doomed = Doomed::start().await;
    for database in ["payer", "payee", "third", "both1", "both2", "large1", "large2"] {
        doomed.create(database).await;
    }
    let in_gap = async {
        doomed.transact(["payer", "payee"], SMALL).await;
        doomed.transact(["both1", "both2"], SMALL).await;
        doomed.transact(["large1", "large2"], LARGE).await;
    };
    let objects = doomed.objects_of(in_gap).await;
    doomed.transact(["payer", "third"], SMALL).await;
    for database in ["payer", "both1", "both2", "large1"] {
        doomed.flush(database, FLUSHED).await;
    }
    doomed.lose(&objects).await;
    let losses = doomed.recover().await;
    for database in ["payer", "payee", "third"] {
        doomed.us.owns(database, 0).await;
        assert!(losses.contains(&format!("{database} has lost")), "{losses}");
    }
    for database in ["both1", "both2"] {
        doomed.us.owns(database, (FLUSHED + 1).into()).await;
    }
    let has_part = format!("SELECT count(*) FROM t WHERE length(filler) = {LARGE}");
    let parts = tokio::try_join!(
        doomed.us.sql("large1", &has_part),
        doomed.us.sql("large2", &has_part)
    );
    let parts = parts.expect("read");
    assert_eq!(parts.0, parts.1, "{losses}");
}

/// The checksums of one database, by version.
type History = BTreeMap<u64, String>;

#[tokio::test(flavor = "multi_thread")]
async fn whichever_object_is_lost_each_database_is_whole_or_named() {
    const DATABASES: [&str; 3] = ["ada", "bob", "eve"];
    let mut doomed = Doomed::start().await;
    doomed.create("ada").await;
    doomed.create("bob").await;
    let mut histories = BTreeMap::<&str, History>::new();
    // Each transaction, as the versions that it has created.
    let mut transactions = Vec::new();
    let kept = doomed.objects().await;
    for step in 0..8 {
        let pair = [DATABASES[step % 3], DATABASES[(step + 1) % 3]];
        match step {
            0 => doomed.create("eve").await,
            2 | 5 => doomed.flush(pair[0], FLUSHED).await,
            7 => doomed.flush(pair[0], 10 * FLUSHED).await,
            _ => doomed.transact(pair, 10).await,
        }
        let mut parts = Vec::new();
        for database in DATABASES {
            let path = format!("GET /_orion/v1/databases/{database}/checksum");
            let summed = Api::at(doomed.us.url(), None).ok(&path, "").await;
            let version = summed["version"].as_u64().expect("a version");
            let history = histories.entry(database).or_default();
            if history
                .insert(version, text(&summed["checksum"]).to_owned())
                .is_none()
            {
                parts.push((database, version));
            }
        }
        transactions.extend((parts.len() == 2).then_some(parts));
        doomed.objects().await;
    }
    // The loss of the newest objects would leave no gap.
    let objects = Vec::from_iter(doomed.objects().await.difference(&kept).cloned());
    doomed.create("last").await;
    doomed.objects().await;
    doomed.us.destroy();
    for object in objects {
        let content = std::fs::read(&object).expect("read");
        std::fs::remove_file(&object).expect("removed");
        let report = doomed.report("--checksums").await;
        std::fs::write(&object, content).expect("restored");
        let entry = |key: &str, database| list(&report[key]).iter().find(|entry| entry["name"] == database);
        let version = |database| entry("databases", database).and_then(|found| found["version"].as_u64());
        for database in DATABASES {
            let history = &histories[database];
            let is_whole = version(database).as_ref() == history.keys().last();
            assert!(
                is_whole || entry("gap_losses", database).is_some(),
                "{database}: {report}"
            );
            if let Some(expected) = version(database).and_then(|version| history.get(&version)) {
                let found = entry("databases", database).map(|found| text(&found["checksum"]));
                assert_eq!(found, Some(expected.as_str()), "{database}: {report}");
            }
        }
        for parts in &transactions {
            let is_kept = |(database, part): &(&'static str, u64)| version(database) >= Some(*part);
            assert_eq!(is_kept(&parts[0]), is_kept(&parts[1]), "{parts:?}: {report}");
        }
    }
}
