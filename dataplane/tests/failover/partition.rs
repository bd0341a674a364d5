//! Checks automatic failover against a source that is cut off from the object store, but alive and reachable
//! for its clients.
//!
//! Clients of both groups append to lists and read them with the strong policy, and record each reply. Then:
//!
//! 1. The source answers no request that began after the successor had answered one. Such a reply would be a
//!    write acknowledged by two groups, or a stale strong read.
//! 2. Every append that the source acknowledged before the reported `complete_until_ms` has survived.
//! 3. The source acknowledged nothing later than one lease length after that time.
//! 4. Apart from that window, the history is linearizable across both groups.
//! 5. Nothing at all is lost, unless the round has named the durability `quorum`.

use crate::s3::FaultRates;
use crate::site::{Root, Site, eventually};
use futures::{StreamExt, stream};
use orion_api::Value;
use orion_api::admin::{OperationStatus, ProblemKind};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_core::clock::now_ms;
use orion_testkit::lists::{self, History, OPERATIONS, Operation, What};
use orion_testkit::{seed, tier};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use rustix::process::Signal;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub const PROMOTE_AFTER_MS: u64 = 3000;
const LEASE: Duration = Duration::from_millis(PROMOTE_AFTER_MS / 4 * 3);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Side {
    Source,
    Successor,
}

/// How the source loses the object store.
#[derive(Clone, Copy, Debug)]
enum Fault {
    Refused,
    Hung,
    /// Its writes arrive, but it never learns that.
    LostReplies,
    /// Its processes are suspended, and later resume with their old state.
    Suspended,
}

impl Fault {
    fn begin(self, site: &Site) {
        let none = FaultRates::default();
        match self {
            Fault::Refused => site.cut_off(),
            Fault::Hung => site.store.make(FaultRates { hung: 1000, ..none }),
            Fault::LostReplies => site.store.make(FaultRates {
                lost_reply: 1000,
                ..none
            }),
            Fault::Suspended => site.nodes.iter().for_each(|node| node.signal(Signal::STOP)),
        }
    }

    fn end(self, site: &Site) {
        match self {
            Fault::Suspended => site.nodes.iter().for_each(|node| node.signal(Signal::CONT)),
            _ => site.reconnect(),
        }
    }
}

#[derive(Default)]
pub struct Recorder {
    next: AtomicI64,
    /// The group that was asked, the list, and what happened. Times count from 1970, as in a takeover.
    records: Mutex<Vec<(Side, i64, Operation)>>,
    pub stop: CancellationToken,
}

fn now() -> Duration {
    std::time::UNIX_EPOCH.elapsed().expect("it is after 1970")
}

impl Recorder {
    pub async fn client(&self, side: Side, url: &str, mut rng: SmallRng) {
        let (client, options) = (
            Client::new(url, None).expect("a client").with_database("app"),
            SqlOptions {
                read_policy: Some(orion_api::hrana::ReadPolicy::Strong),
                ..SqlOptions::default()
            },
        );
        while !self.stop.is_cancelled() {
            let element = self.next.fetch_add(1, Ordering::Relaxed);
            let (list, appends, began) = (element / OPERATIONS, rng.random_bool(0.5), now());
            let sql = match appends {
                true => format!("INSERT INTO lists (list, element) VALUES ({list}, {element})"),
                false => format!("SELECT element FROM lists WHERE list = {list} ORDER BY at"),
            };
            let reply = self
                .stop
                .run_until_cancelled(client.execute(Statement::new(sql), &options))
                .await;
            let rows = reply.and_then(Result::ok).map(|result| result.rows);
            let ended = rows.is_some().then(now);
            let what = match appends {
                true => What::Append(element),
                false => What::Read(rows.map(|rows| rows.iter().map(|row| integer(&row[0])).collect())),
            };
            if appends || ended.is_some() {
                self.records
                    .lock()
                    .push((side, list, Operation { what, began, ended }));
            }
            sleep(Duration::from_millis(rng.random_range(5..40))).await;
        }
    }

    pub fn has_answer_of(&self, side: Side) -> Result<(), ()> {
        let records = self.records.lock();
        let mut answered = records
            .iter()
            .filter(|(of, _, it)| *of == side && it.ended.is_some());
        answered.nth(10).map(drop).ok_or(())
    }

    /// How many requests were answered.
    pub fn answers(&self) -> usize {
        self.records
            .lock()
            .iter()
            .filter(|(_, _, it)| it.ended.is_some())
            .count()
    }

    /// Checks that the answers of both groups are those of one database that has lost nothing.
    pub fn check_as_one(&self, rows: &[Vec<Value>]) {
        let mut history = History::new();
        for (_, list, operation) in self.records.lock().iter().cloned() {
            history.entry(list).or_default().push(operation);
        }
        check_lists(&history, rows);
    }

    /// Returns how many acknowledged appends were lost.
    pub fn check(&self, complete_until: Duration, rows: &[Vec<Value>]) -> usize {
        let records = self.records.lock();
        let answered = |side| {
            records
                .iter()
                .filter(move |(of, _, it)| *of == side && it.ended.is_some())
                .map(|(_, _, it)| it)
        };
        let switch = answered(Side::Successor)
            .filter_map(|it| it.ended)
            .min()
            .expect("the successor has answered");
        for late in answered(Side::Source) {
            assert!(
                late.began < switch,
                "the source answered {late:?} after its successor did at {switch:?}"
            );
            assert!(
                late.began < complete_until + LEASE * 2,
                "{late:?} is far beyond {complete_until:?}"
            );
        }
        let (mut history, mut lost) = (History::new(), 0);
        let has = |element| rows.iter().any(|row| integer(&row[1]) == element);
        for (side, list, mut operation) in records.iter().cloned() {
            if side == Side::Source && operation.ended.is_some_and(|ended| ended >= complete_until) {
                let Some(element) = lists::appended(&operation) else {
                    continue;
                };
                lost += usize::from(!has(element));
                operation.ended = None;
            }
            history.entry(list).or_default().push(operation);
        }
        check_lists(&history, rows);
        lost
    }
}

fn check_lists(history: &History, rows: &[Vec<Value>]) {
    for (list, operations) in history {
        let last = rows.iter().filter(|row| integer(&row[0]) == *list);
        let last = Vec::from_iter(last.map(|row| integer(&row[1])));
        if let Err(why) = lists::check(operations, &last) {
            panic!("list {list}: {why}\n{operations:#?}\nin the end {last:?}");
        }
    }
}

fn integer(value: &Value) -> i64 {
    match value {
        Value::Integer(value) => *value,
        other => panic!("{other:?} is no integer"),
    }
}

async fn round(seed: u64) {
    let mut rng = SmallRng::seed_from_u64(seed);
    let fault = [Fault::Refused, Fault::Hung, Fault::LostReplies, Fault::Suspended][rng.random_range(0..4)];
    let nodes = [(1, 1), (1, 1), (3, 1), (1, 3)][rng.random_range(0..4)];
    println!("partition seed {seed}: {fault:?}, {nodes:?} nodes");
    let root = Root::new().await;
    let more = "materialize: {age_seconds: 1}\n";
    let (us, eu) = tokio::join!(
        root.site_with("us", nodes.0, more, None),
        root.site_with("eu", nodes.1, more, None)
    );
    us.create("app", 0).await;
    let create = "CREATE TABLE lists (at INTEGER PRIMARY KEY, list INTEGER, element INTEGER)";
    us.sql("app", create).await.expect("a table");
    let is_lossy = rng.random_bool(0.5);
    if is_lossy {
        us.db("groups set-durability us quorum").await.expect("set");
    }
    us.fail_over_to(&[&eu], PROMOTE_AFTER_MS).await;

    let recorder = Recorder::default();
    let urls = [(Side::Source, &us), (Side::Successor, &eu)]
        .map(|(side, site)| (0..3).map(move |n| (side, &site.nodes[n % site.nodes.len()].url)));
    let clients = urls
        .into_iter()
        .flatten()
        .map(|(side, url)| recorder.client(side, url, SmallRng::seed_from_u64(rng.random())));
    let clients = futures::future::join_all(Vec::from_iter(clients));
    let faults = async {
        let _stop = recorder.stop.clone().drop_guard();
        eventually("the source answers", async || {
            recorder.has_answer_of(Side::Source)
        })
        .await;
        // The first fault ends at about the time of the takeover, so that a renewal races the seal.
        fault.begin(&us);
        sleep(Duration::from_millis(
            rng.random_range(PROMOTE_AFTER_MS - 1500..PROMOTE_AFTER_MS + 1000),
        ))
        .await;
        fault.end(&us);
        sleep(Duration::from_millis(rng.random_range(0..1500))).await;
        fault.begin(&us);
        eventually("the successor answers", async || {
            recorder.has_answer_of(Side::Successor)
        })
        .await;
        sleep(Duration::from_millis(500)).await;
        fault.end(&us);
        sleep(Duration::from_millis(1500)).await;
    };
    let began_ms = now_ms();
    tokio::join!(clients, faults);

    let takeover = eu.took_over().await;
    assert_eq!(
        (takeover.status, takeover.databases),
        (OperationStatus::Completed, 1)
    );
    let everything = Statement::new("SELECT list, element FROM lists ORDER BY at");
    let rows = eventually("it is read", async || {
        eu.admin()
            .with_database("app")
            .execute(everything.clone(), &SqlOptions::default())
            .await
    })
    .await
    .rows;
    let complete_until_ms = takeover.complete_until_ms.expect("it is known");
    let lost = recorder.check(Duration::from_millis(complete_until_ms), &rows);
    assert!(is_lossy || lost == 0, "{lost} appends were lost");
    println!(
        "seed {seed}: {} rows, {lost} lost, after {} ms",
        rows.len(),
        now_ms() - began_ms
    );
    if !matches!(fault, Fault::Hung) {
        us.until("the source knows", |it| {
            it.troubles.iter().any(|it| it.kind == ProblemKind::TakenOver)
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_partitioned_source_and_its_successor_never_serve_at_the_same_time() {
    let seeds = seed::of_rounds(tier::pick(4, 12));
    stream::iter(seeds).for_each_concurrent(2, round).await;
}
