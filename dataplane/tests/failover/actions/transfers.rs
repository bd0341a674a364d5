//! Transfers between the accounts of three groups, under faults.

use super::{Api, integer};
use crate::fleet::{create, fail_over, member};
use crate::site::{Root, Site, eventually};
use futures::future::join_all;
use orion_api::Value;
use orion_testkit::tier;
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub const BALANCE: &str = "SELECT balance FROM account";
const ACCOUNTS: [&str; 4] = ["w", "x", "y", "z"];

pub async fn open_account(site: &Site, database: &str, group: &str) {
    create(site, database, Some(group)).await;
    for sql in [
        "CREATE TABLE account AS SELECT 1000 AS balance",
        "CREATE TABLE entry (id, amount)",
    ] {
        site.sql(database, sql).await.expect(sql);
    }
}

/// Nothing here is idempotent, so a repeated step shows.
fn entry(id: &str, amount: i64) -> Json {
    json!([
        {"sql": "UPDATE account SET balance = balance + ?1 WHERE ?1 > -5000", "args": [amount], "must_change": 1},
        {"sql": "INSERT INTO entry VALUES (?, ?)", "args": [id, amount]},
    ])
}

/// A transfer of 5,000 or more fails in the database that pays.
pub fn transaction(id: &str, from: &str, to: &str, amount: i64) -> Json {
    json!({"databases": [
        {"database": to, "statements": entry(id, amount)},
        {"database": from, "statements": entry(id, -amount)},
    ]})
}

pub fn saga(id: &str, from: &str, to: &str, amount: i64) -> Json {
    let undo = json!([
        {"sql": "UPDATE account SET balance = balance - ?", "args": [amount]},
        {"sql": "DELETE FROM entry WHERE id = ?", "args": [id], "must_change": 1},
    ]);
    json!({"steps": [
        {"database": to, "statements": entry(id, amount), "compensation": undo},
        {"database": from, "statements": entry(id, -amount)},
    ]})
}

/// Whether each transfer has happened, as far as its client knows.
type Outcomes = Mutex<BTreeMap<String, Option<bool>>>;

async fn transfer(api: &Api, id: &str, rng: &mut SmallRng) -> Option<bool> {
    let [from, to] = ACCOUNTS.sample_array(rng).expect("two");
    let amount = if rng.random_ratio(1, 5) {
        5000
    } else {
        rng.random_range(1..100)
    };
    if id.starts_with("transaction") {
        return match api
            .send("POST /v1/transaction", transaction(id, from, to, amount))
            .await
        {
            Ok(_) => Some(true),
            Err(error) => error.contains("was rolled back").then_some(false),
        };
    }
    let (start, steps) = (
        format!("PUT /{from}/sagas/{id}?wait_ms=2000"),
        saga(id, from, to, amount),
    );
    let ended = eventually("the saga ends", async || match api.send(&start, &steps).await {
        Ok(saga) if saga["state"] == "completed" || saga["state"] == "compensated" => Ok(saga),
        other => Err(other),
    });
    let is_completed = ended.await["state"] == "completed";
    assert_eq!(is_completed, amount < 5000, "{id}");
    Some(is_completed)
}

/// Waits until both kinds of transfer have succeeded some more times.
async fn progress(outcomes: &Outcomes) {
    let done = |kind| {
        let outcomes = outcomes.lock();
        outcomes
            .iter()
            .filter(|it| it.0.starts_with(kind) && *it.1 == Some(true))
            .count()
    };
    for (kind, before) in ["transaction", "saga"].map(|kind| (kind, done(kind))) {
        eventually(kind, async || (done(kind) >= before + 3).then_some(()).ok_or(())).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn transfers_keep_their_sum_through_kills_moves_and_a_takeover() {
    let (root, seed) = (Root::new().await, orion_testkit::seed::of_rounds(1).start);
    let keys = root.set_root_keys("A");
    let mut sites = join_all(["a", "b", "c"].map(|it| member(&root, it, "off", &keys))).await;
    for (account, group) in ACCOUNTS.into_iter().zip(["a", "b", "c", "c"]) {
        open_account(&sites[0], account, group).await;
    }
    let apis = Vec::from_iter(sites.iter().map(|site| Api::at(site.url(), None)));
    let (outcomes, stop) = (Outcomes::default(), CancellationToken::new());
    // The third server is lost for good, and only transactions can do without a reply.
    let clients = [
        ("saga", 0),
        ("saga", 1),
        ("transaction", 0),
        ("transaction", 1),
        ("transaction", 2),
    ];
    let client = async |(number, (kind, server)): (u64, (&str, usize))| {
        let mut rng = SmallRng::seed_from_u64(seed.wrapping_add(number));
        for count in (0..).take_while(|_| !stop.is_cancelled()) {
            let id = format!("{kind}-{number}-{count}");
            let outcome = transfer(&apis[server], &id, &mut rng).await;
            outcomes.lock().insert(id, outcome);
            if outcome.is_none() {
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    };
    let faults = async {
        let (_stops, mut rng) = (stop.drop_guard_ref(), SmallRng::seed_from_u64(seed));
        for _ in 0..tier::pick(2, 8) {
            progress(&outcomes).await;
            let (account, group) = (
                ACCOUNTS[rng.random_range(0..3)],
                ["a", "b", "c"][rng.random_range(0..3)],
            );
            if sites[0].database(account).await.group.as_str() != group {
                sites[0]
                    .db(&format!("move {account} --target-group {group}"))
                    .await
                    .expect("moved");
            }
            progress(&outcomes).await;
            let site = &mut sites[rng.random_range(0..3)];
            site.kill();
            site.start().await;
        }
        // A transaction within a group survives its loss only at this level.
        for account in ACCOUNTS {
            sites[0]
                .db(&format!("set-policy {account} --durability archive"))
                .await
                .expect("set");
        }
        fail_over(&sites[0], "c", "b").await;
        progress(&outcomes).await;
        sites[2].destroy();
        sites[1].took_over().await;
        progress(&outcomes).await;
    };
    tokio::join!(join_all((1..).zip(clients).map(client)), faults);

    let (mut sum, mut entries) = (0, BTreeMap::<String, usize>::new());
    for account in ACCOUNTS {
        sum += integer(&sites[0], account, BALANCE).await;
        let Ok(Value::Text(ids)) = sites[0].sql(account, "SELECT group_concat(id) FROM entry").await else {
            panic!("{account} has no entries");
        };
        ids.split(',')
            .for_each(|id| *entries.entry(id.to_owned()).or_default() += 1);
        let checked = sites[0].sql(account, "PRAGMA integrity_check").await;
        assert_eq!(checked.expect("checked"), Value::Text("ok".into()));
    }
    println!("transfers: {} have happened", entries.len());
    assert_eq!(sum, 4000, "seed {seed}");
    for (id, outcome) in outcomes.into_inner() {
        let found = entries.remove(&id).unwrap_or_default();
        assert_eq!(
            found,
            2 * usize::from(outcome.unwrap_or(found > 0)),
            "{id}, seed {seed}"
        );
    }
}
