//! Updates and reads a table that exceeds the page cache, so that its pages come from the local page store.
//!
//! Each row fills a page. An update moves an amount between two rows, so a stale page changes the total.

use super::{any, ask, at, integer, surely};
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The cache sizes that this checker needs on each node.
pub const SETTINGS: &str = "page_cache_bytes: 1MiB\ndisk_cache_bytes: 6MiB\n";

const ROWS: i64 = 600;

pub struct Checker {
    urls: Vec<String>,
    has_used_page_store: AtomicBool,
}

impl Checker {
    pub async fn begin(urls: &[String]) -> Checker {
        let create = format!(
            "CREATE TABLE IF NOT EXISTS large AS
             SELECT 1000 AS amount, randomblob(3000) AS padding FROM generate_series(1, {ROWS})"
        );
        surely(urls, &create).await;
        Checker {
            urls: urls.to_vec(),
            has_used_page_store: AtomicBool::new(false),
        }
    }

    /// `nodes` has the root URL of each node.
    pub async fn run(&self, nodes: &[String], seed: u64, stop: &CancellationToken) {
        let (mut rng, options) = (SmallRng::seed_from_u64(seed), SqlOptions::default());
        while super::goes_on(stop).await {
            let (from, amount) = (rng.random_range(1..=ROWS / 2), rng.random_range(1..100));
            let update = format!(
                "UPDATE large SET amount = amount + iif(rowid = {from}, -{amount}, {amount})
                 WHERE rowid IN ({from}, {})",
                rng.random_range(from + 1..=ROWS)
            );
            ask(&any(&self.urls, &mut rng), Statement::new(update), &options).await;
            let total = Statement::new("SELECT sum(amount) FROM large");
            if let Some((result, _)) = ask(&any(&self.urls, &mut rng), total, &options).await.done() {
                assert_eq!(integer(&result.rows[0], 0), 1000 * ROWS);
            }
            if !self.has_used_page_store.load(Ordering::Relaxed) {
                let has_hits = has_hits(&nodes[rng.random_range(0..nodes.len())]).await;
                self.has_used_page_store.store(has_hits, Ordering::Relaxed);
            }
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    pub async fn check(&self) {
        for url in self.urls.chunks(1) {
            let total = surely(url, "SELECT sum(amount) FROM large").await;
            assert_eq!(integer(&total.rows[0], 0), 1000 * ROWS, "{url:?}");
        }
        assert!(self.has_used_page_store.load(Ordering::Relaxed));
    }
}

async fn has_hits(node: &str) -> bool {
    let metrics = tokio::time::timeout(Duration::from_secs(1), at(node).text("/metrics")).await;
    let is_hit = |line: &str| line.starts_with("orion_disk_cache_hits_total") && !line.ends_with(" 0");
    metrics.is_ok_and(|text| text.is_ok_and(|text| text.lines().any(is_hit)))
}
