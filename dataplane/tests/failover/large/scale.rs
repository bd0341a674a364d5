//! Runs the usual statements of a migration on one large table, and compares them with stock SQLite.
//!
//! For a measurement, `ORION_MEGABYTES` sets the table's size, and `ORION_TEST_SERVER` names an optimized
//! binary.

use super::{LOW, client_of, leader_and_follower};
use crate::s3::FaultRates;
use crate::site::{Process, Root, Site, value};
use orion_api::Value;
use orion_api::client::{SqlOptions, StatementTime};
use std::time::{Duration, Instant};

const STATEMENTS: [&str; 5] = [
    "CREATE INDEX by_key ON t (key)",
    "UPDATE t SET amount = amount + 1",
    "DELETE FROM t WHERE id % 2",
    "ALTER TABLE t DROP COLUMN old",
    "VACUUM",
];

const DIGEST: &str = "SELECT count(*) || ':' || sum((id * 31 + amount) % 1000003) || ':' || \
                      sum(unicode(substr(body, id % 800 + 1)) * (id % 97) + length(body)) || ':' || \
                      (SELECT sum(id % 89 * length(key)) FROM t WHERE key > '5') || ':' || \
                      (SELECT page_count FROM pragma_page_count) FROM t";

/// The caches are small, so that the memory shows what a statement needs.
const MEASURED: &str = "page_cache_bytes: 64MiB\ndisk_cache_bytes: 0\n";

pub fn megabytes() -> Option<u64> {
    Some(std::env::var("ORION_MEGABYTES").ok()?.parse().expect("a number"))
}

/// Rows of about 1,000 bytes, half of which compress.
pub fn stock_file(folder: &std::path::Path, megabytes: u64) -> rusqlite::Connection {
    let stock = rusqlite::Connection::open(folder.join("app.db")).expect("it opens");
    let fill = format!(
        "CREATE TABLE t (id INTEGER PRIMARY KEY, key TEXT, amount INTEGER, old TEXT, body TEXT);
         WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT {megabytes} * 1000)
         INSERT INTO t SELECT i, hex(randomblob(8)), i % 1000, hex(randomblob(40)), hex(randomblob(440)) FROM n"
    );
    stock.execute_batch(&fill).expect("filled");
    stock
}

pub fn import(site: &Site, folder: &std::path::Path) {
    let mut import = std::process::Command::new(env!("CARGO_BIN_EXE_orion"));
    import
        .args(["db", "--url", site.url(), "import", "app"])
        .arg(folder.join("app.db"));
    let ended = tokio::task::block_in_place(|| import.output()).expect("it runs");
    assert!(ended.status.success(), "{ended:?}");
}

fn unlimited() -> SqlOptions {
    SqlOptions {
        statement_time: Some(StatementTime::Unlimited),
        ..SqlOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn five_statements_on_a_large_table_give_what_stock_sqlite_gives() {
    let (root, folder) = (Root::new().await, tempfile::tempdir().expect("a folder"));
    let stock = stock_file(folder.path(), megabytes().unwrap_or(24));
    let site = root
        .site_with("us", 3, megabytes().map_or(LOW, |_| MEASURED), None)
        .await;
    import(&site, folder.path());
    site.create("neighbour", 1).await;
    let (leader, follower) = leader_and_follower(&site).await;
    let client = |node: usize| {
        client_of(&site.nodes[node])
            .with_database("app")
            .without_timeout()
    };
    let (app, options) = (client(follower), unlimited());
    for sql in STATEMENTS {
        let began = Instant::now();
        tokio::task::block_in_place(|| stock.execute_batch(sql)).expect(sql);
        let (stock_time, began) = (began.elapsed(), Instant::now());
        let (mut memory, mut longest) = (0, Duration::ZERO);
        let watch = async {
            loop {
                let began = Instant::now();
                site.insert("neighbour", 1).await;
                longest = longest.max(began.elapsed());
                memory = site.nodes.iter().map(Process::memory).fold(memory, u64::max);
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        tokio::select! {
            done = value(&app, sql, &options) => drop(done.expect(sql)),
            () = watch => {}
        }
        let time = began.elapsed();
        println!(
            "{sql}: {time:.1?} against {stock_time:.1?}, {memory} MiB, a neighbour's write {longest:.0?}"
        );
        assert!(memory < 1024, "{sql}");
        if megabytes().is_none() || sql == "VACUUM" {
            let expected = stock.query_row(DIGEST, [], |row| row.get(0)).expect("a digest");
            assert_eq!(
                value(&app, DIGEST, &options).await.expect("a digest"),
                Value::Text(expected),
                "{sql}"
            );
        }
    }
    let checked = value(&client(leader), "PRAGMA integrity_check", &options).await;
    assert_eq!(checked.expect("checked"), Value::Text("ok".into()));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "a measurement"]
async fn a_cold_scan() {
    for is_encrypted in [false, true] {
        scan_cold_and_warm(is_encrypted).await;
    }
}

async fn scan_cold_and_warm(is_encrypted: bool) {
    let (root, folder) = (Root::new().await, tempfile::tempdir().expect("a folder"));
    drop(stock_file(folder.path(), megabytes().unwrap_or(100)));
    let mut configuration = "page_cache_bytes: 64MiB\nprefetch_bytes: 0\n".to_owned();
    configuration.extend(is_encrypted.then(|| root.set_root_keys("A")));
    let mut site = root.site_with("us", 1, &configuration, None).await;
    import(&site, folder.path());
    site.archived().await;
    site.kill();
    std::fs::remove_dir_all(site.nodes[0].data.join("pages")).expect("the disk cache");
    site.start().await;
    site.store.make(FaultRates {
        slow: 1000,
        ..FaultRates::default()
    });
    let (app, mut sums) = (site.admin().with_database("app").without_timeout(), Vec::new());
    for which in ["cold", "warm"] {
        let began = Instant::now();
        sums.push(
            value(&app, "SELECT sum(amount) FROM t", &unlimited())
                .await
                .expect("a sum"),
        );
        println!(
            "encrypted: {is_encrypted}; a {which} scan took {:.1?}",
            began.elapsed()
        );
    }
    assert_eq!(sums[0], sums[1]);
}
