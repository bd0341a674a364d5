//! Checks that strong reads and writes are linearizable. All operations must have one order that agrees with
//! real time, in which each read sees exactly the appends before it.
//!
//! The clients use append-only lists, which reveal that order. `orion_testkit::lists` checks the history.

use super::{Observed, any, ask, integer, surely};
use crate::lists::{History, OPERATIONS, Operation, What, appended, check, is_linearizable};
use orion_api::Value;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Instant;
use tokio_util::sync::CancellationToken;

const CLIENTS: usize = 4;

pub struct Checker {
    urls: Vec<String>,
    clock: Instant,
    next: AtomicI64,
    history: Mutex<History>,
}

impl Checker {
    pub async fn begin(urls: &[String], clock: Instant) -> Checker {
        surely(
            urls,
            "CREATE TABLE IF NOT EXISTS lists (at INTEGER PRIMARY KEY, list INTEGER, element INTEGER UNIQUE)",
        )
        .await;
        Checker {
            urls: urls.to_vec(),
            clock,
            next: AtomicI64::new(0),
            history: Mutex::default(),
        }
    }

    pub async fn run(&self, seed: u64, stop: &CancellationToken) {
        let clients =
            (0..CLIENTS).map(|client| self.client(SmallRng::seed_from_u64(seed ^ client as u64), stop));
        futures::future::join_all(clients).await;
    }

    async fn client(&self, mut rng: SmallRng, stop: &CancellationToken) {
        while super::goes_on(stop).await {
            let element = self.next.fetch_add(1, Ordering::Relaxed);
            let list = element / OPERATIONS;
            let node = any(&self.urls, &mut rng);
            let began = self.clock.elapsed();
            let operation = if rng.random_bool(0.5) {
                let insert = Statement::new("INSERT INTO lists (list, element) VALUES (?, ?)");
                let insert = insert.with_args(vec![Value::Integer(list), Value::Integer(element)]);
                let ended = match ask(&node, insert, &SqlOptions::default()).await {
                    Observed::NotDone(_) => continue,
                    Observed::Done(_) => Some(self.clock.elapsed()),
                    Observed::Unknown(_) => None,
                };
                Operation {
                    what: What::Append(element),
                    began,
                    ended,
                }
            } else {
                let select = Statement::new("SELECT element FROM lists WHERE list = ? ORDER BY at");
                let select = select.with_args(vec![Value::Integer(list)]);
                let Some((result, _)) = ask(&node, select, &SqlOptions::default()).await.done() else {
                    continue;
                };
                let seen = result.rows.iter().map(|row| integer(row, 0)).collect();
                Operation {
                    what: What::Read(Some(seen)),
                    began,
                    ended: Some(self.clock.elapsed()),
                }
            };
            self.history.lock().entry(list).or_default().push(operation);
        }
    }

    /// Compares with what is there in the end.
    pub async fn check(&self, urls: &[String]) {
        let rows = surely(urls, "SELECT list, element FROM lists ORDER BY at")
            .await
            .rows;
        let mut last: BTreeMap<i64, Vec<i64>> = BTreeMap::new();
        for row in &rows {
            last.entry(integer(row, 0)).or_default().push(integer(row, 1));
        }
        assert!(!last.is_empty(), "nothing was appended at all");
        let history = self.history.lock();
        let empty = Vec::new();
        for (list, operations) in &*history {
            let last = last.get(list).unwrap_or(&empty);
            if let Err(why) = check(operations, last) {
                panic!("list {list}: {why}\n{operations:#?}\nin the end {last:?}");
            }
            assert!(
                is_linearizable(operations, last),
                "list {list}: no order explains it\n{operations:#?}\nin the end {last:?}"
            );
        }
        let elements: Vec<i64> = history.values().flatten().filter_map(appended).collect();
        for element in last.values().flatten() {
            assert!(
                elements.contains(element),
                "{element} was certainly not appended, and is there"
            );
        }
        println!(
            "{} lists, {} operations",
            history.len(),
            history.values().map(Vec::len).sum::<usize>()
        );
    }
}
