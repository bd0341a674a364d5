//! Seeded sequences of everything that shares or deletes tables, against the recorded history of each
//! database.

use super::{digest, tables};
use crate::site::{Root, Site, eventually};
use orion_api::{Value, Version};
use orion_testkit::{seed, tier};
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

/// A leader purges when it starts, so each crash is also a purge.
const CONFIG: &str = "materialize: {flush_bytes: 65536, age_seconds: 1, dropped_retention_seconds: 1}\n\
                      limits: {large_transaction_bytes: 262144}\n";

struct Recorded {
    name: String,
    parent: String,
    history: Vec<(Version, Value)>,
}

impl Recorded {
    fn newest(&self) -> Value {
        self.history[self.history.len() - 1].1.clone()
    }

    async fn record(&mut self, site: &Site, expected: Option<Value>) {
        let found = digest(site, &self.name).await;
        assert_eq!(found, expected.unwrap_or(found.clone()), "{}", self.name);
        self.history
            .push((site.database(&self.name).await.version, found));
    }
}

async fn crash(site: &mut Site) {
    site.kill();
    site.start().await;
}

async fn round(seed: u64) {
    let (root, mut rng) = (Root::new().await, SmallRng::seed_from_u64(seed));
    let (mut site, next) = tokio::join!(
        root.site_with("a", 1, CONFIG, None),
        root.site_with("b", 1, CONFIG, None)
    );
    site.create("d0", 1500).await;
    let mut all = vec![Recorded {
        name: "d0".into(),
        parent: String::new(),
        history: Vec::new(),
    }];
    all[0].record(&site, None).await;
    let (mut next, steps) = (Some(next), tier::pick(50, 120));
    for step in 1..=steps {
        if let Some(taker) = next.take_if(|_| step == steps / 2) {
            site.fail_over_to(&[&taker], 4000).await;
            site.archived().await;
            site.destroy();
            taker.took_over().await;
            site = taker;
            site.db("groups create c").await.expect("created");
        }
        let index = rng.random_range(0..all.len());
        let name = all[index].name.clone();
        let (version, then) = all[index].history[rng.random_range(0..all[index].history.len())].clone();
        let operation = rng.random_range(0..12);
        println!("seed {seed}, step {step}: operation {operation} on {name}, v{version}");
        let db = async |command: String| {
            site.db(&command)
                .await
                .unwrap_or_else(|why| panic!("{command}: {why}"))
        };
        match operation {
            0..=2 => {
                let (most, bytes) = (rng.random_range(1..1500), rng.random_range(100..500));
                let sql = format!("UPDATE t SET filler = randomblob({bytes}) WHERE id <= {most}");
                site.sql(&name, &sql).await.expect("updated");
                all[index].record(&site, None).await;
            }
            3..=5 => {
                db(format!("branch {name} d{step} --at v{version}")).await;
                let mut branch = Recorded {
                    name: format!("d{step}"),
                    parent: name,
                    history: Vec::new(),
                };
                branch.record(&site, Some(then)).await;
                all.push(branch);
            }
            6 => {
                db(format!("restore {name} --in-place --at v{version}")).await;
                all[index].record(&site, Some(then)).await;
            }
            7 if let Some(parent) = all.iter().find(|it| it.name == all[index].parent) => {
                let expected = parent.newest();
                db(format!("reset {name}")).await;
                all[index].record(&site, Some(expected)).await;
            }
            7 => drop(db(format!("detach {name}")).await),
            8 if next.is_none() => {
                let target = if site.database(&name).await.group.as_str() == "b" {
                    "c"
                } else {
                    "b"
                };
                db(format!("move {name} --target-group {target}")).await;
            }
            9 | 10 if all.len() > 1 => drop(db(format!("drop {}", all.swap_remove(index).name)).await),
            _ => crash(&mut site).await,
        }
    }
    for database in &all {
        assert_eq!(
            digest(&site, &database.name).await,
            database.newest(),
            "{}",
            database.name
        );
        site.db(&format!("verify {}", database.name))
            .await
            .expect("sound");
        for (version, expected) in &database.history {
            let view = format!("{}@v{version}", database.name);
            assert_eq!(digest(&site, &view).await, *expected, "{view}");
        }
    }
    for database in site.admin().all_databases(false).await.expect("listed") {
        site.db(&format!("drop {}", database.name))
            .await
            .expect("dropped");
    }
    tokio::time::sleep(std::time::Duration::from_secs(1)).await;
    crash(&mut site).await;
    let is_empty = async || {
        tables(&root, "db")
            .is_empty()
            .then_some(())
            .ok_or_else(|| root.files("pinned"))
    };
    eventually("no table file is left", is_empty).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn random_operations_keep_every_history_and_leave_no_table() {
    for seed in seed::of_rounds(tier::pick(1, 4)) {
        round(seed).await;
    }
}
