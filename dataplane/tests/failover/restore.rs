//! Restores, branches and undrops.

use crate::promotion::protected;
use crate::site::{Root, Site, eventually, name, until, value};
use k8s_openapi::jiff::Timestamp;
use orion::auth::{Claims, SigningKey};
use orion_api::admin::{CreateDatabase, Group, JobPhase, RestoreSource, StartRestore};
use orion_api::client::{Client, SqlOptions};
use orion_api::{Code, Value};
use orion_core::clock::now_ms;
use orion_testkit::seed;
use rand::RngExt;
use std::time::Duration;
use tokio::time::sleep;

pub const EAGER: &str = "materialize: {age_seconds: 1}\n";

/// The same without packs, so that a small database stands in for a large one.
pub const EAGER_BASES: &str = "materialize: {age_seconds: 1, pack_bytes: 0}\n";

/// Differs between any two states of table `t`.
pub const DIGEST: &str =
    "SELECT count(*) || ':' || total(id * length(filler)) || ':' || total(id * unicode(hex(filler))) FROM t";

pub fn at(time_ms: u64) -> String {
    Timestamp::from_millisecond(time_ms as i64)
        .expect("a time")
        .to_string()
}

/// Returns a time that is later than all writes so far, and earlier than all further ones.
pub async fn mark() -> u64 {
    sleep(Duration::from_millis(3)).await;
    let time_ms = now_ms();
    sleep(Duration::from_millis(3)).await;
    time_ms
}

/// Waits for the first whole second of a database, from which it can be restored.
pub async fn restorable(site: &Site, database: &str) {
    let read = async || site.admin().history(&name(database), Duration::ZERO).await;
    until("it can be restored", read, |it| {
        it.earliest_ms.is_some_and(|at_ms| at_ms < now_ms())
    })
    .await;
}

async fn digest(site: &Site, database: &str) -> Value {
    site.sql(database, DIGEST).await.expect("read")
}

#[tokio::test(flavor = "multi_thread")]
async fn twenty_restores_match_a_history_across_flushes_a_leader_change_and_a_move() {
    let (root, (mut rng, _)) = (Root::new().await, seed::seeded(1));
    let site = root
        .site_with("us", 3, "materialize: {flush_bytes: 262144}\n", None)
        .await;
    site.db("groups create eu").await.expect("created");
    site.create("app", 200).await;
    restorable(&site, "app").await;
    let mut history = Vec::new();
    for step in 0..90 {
        match step {
            30 => {
                let group = site.until("a leader", |it| it.leader.is_some()).await;
                let other = group.members.iter().find(|it| Some(it.node) != group.leader);
                let node = other.expect("a follower").node;
                eventually("it leads", async || {
                    site.admin().change_leader(&group.name, node).await
                })
                .await;
            }
            // This transaction is too large for one log entry.
            45 => site.insert("app", 20_000).await,
            60 => drop(site.db("move app --target-group eu").await.expect("moved")),
            // This makes the file shorter.
            70 => {
                site.sql("app", "DELETE FROM t WHERE id % 10 > 0")
                    .await
                    .expect("deleted");
                site.sql("app", "VACUUM").await.expect("vacuumed");
            }
            _ => {}
        }
        let (divisor, bytes) = (rng.random_range(7..200), rng.random_range(10..3000));
        match rng.random_range(0..4) {
            0 => drop(
                site.sql("app", &format!("DELETE FROM t WHERE id % {divisor} = 3"))
                    .await
                    .expect("deleted"),
            ),
            1 => {
                let sql = format!(
                    "UPDATE t SET filler = randomblob({bytes}) WHERE id % {divisor} = 1 AND id < 3000"
                );
                site.sql("app", &sql).await.expect("updated");
            }
            _ => site.insert("app", rng.random_range(1..150)).await,
        }
        history.push((mark().await, digest(&site, "app").await));
    }
    let id = site.database("app").await.id;
    let manifests = root.files(&format!("db/{id}")).into_iter();
    assert!(
        manifests
            .filter(|it| it.extension().is_some_and(|it| it == "sst"))
            .count()
            >= 3,
        "it was flushed"
    );
    let fixed = [0, 29, 30, 45, 59, 60, 70, 89];
    for (number, step) in fixed
        .into_iter()
        .chain((0..12).map(|_| rng.random_range(0..90)))
        .enumerate()
    {
        let (time_ms, expected) = &history[step];
        let restore = format!("restore app copy{number} --at {}", at(*time_ms));
        site.db(&restore)
            .await
            .unwrap_or_else(|why| panic!("step {step}: {why}"));
        assert_eq!(
            digest(&site, &format!("copy{number}")).await,
            *expected,
            "step {step}"
        );
    }
    assert_eq!(site.database("copy0").await.group, name("eu"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_outside_the_history_is_refused_with_the_range() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("app", 1).await;
    restorable(&site, "app").await;
    let shown: serde_json::Value =
        serde_json::from_str(&site.db("get app -o json").await.expect("shown")).expect("JSON");
    let earliest = shown["earliest_restorable_time"].as_str().expect("a time");
    for time in ["-1h".to_owned(), at(now_ms() + 60_000)] {
        let refusal = site
            .db(&format!("restore app copy --at {time}"))
            .await
            .expect_err("refused");
        assert!(
            refusal.contains(&format!("choose a time from {earliest} to 20")),
            "{refusal}"
        );
    }
    let missing = site.db("restore other copy --at -1s").await.expect_err("refused");
    assert!(missing.contains("no database other"), "{missing}");
    let taken = site.db("branch app app").await.expect_err("refused");
    assert!(taken.contains("already exists"), "{taken}");
    assert_eq!(site.admin().all_databases(true).await.expect("listed").len(), 1);
    site.db(&format!("restore app copy --at {earliest}"))
        .await
        .expect("restored");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_branch_and_its_parent_are_independent() {
    let root = Root::new().await;
    let mut site = root
        .site_with(
            "us",
            1,
            "materialize: {age_seconds: 1, dropped_retention_seconds: 1}\n",
            None,
        )
        .await;
    site.create("app", 500).await;
    site.materialized().await;
    site.insert("app", 5).await;
    site.db("branch app dev --idempotency-key once")
        .await
        .expect("branched");
    site.owns("dev", 505).await;
    site.owns("dev", 506).await;
    site.owns("app", 505).await;

    let (parent, branch) = (site.database("app").await.id, site.database("dev").await.id);
    site.db("drop app").await.expect("dropped");
    sleep(Duration::from_secs(1)).await;
    // A new leader purges at once.
    site.kill();
    site.start().await;
    let is_purged = async || {
        root.files(&format!("db/{parent}/owner"))
            .is_empty()
            .then_some(())
            .ok_or(())
    };
    eventually("the parent is purged", is_purged).await;
    site.db("branch app dev --idempotency-key once")
        .await
        .expect("it is recognized");
    assert_eq!(site.database("dev").await.id, branch);
    site.db("groups create eu").await.expect("created");
    site.db("move dev --target-group eu").await.expect("moved");
    site.db("verify dev").await.expect("sound");
    site.owns("dev", 507).await;
    let gone = site.db("undrop app").await.expect_err("refused");
    assert!(gone.contains("was purged"), "{gone}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_undrop_brings_back_the_last_write_and_the_keys() {
    let root = Root::new().await;
    let (site, of_group) = protected(&root, "us").await;
    let key = SigningKey::generate().expect("a key");
    site.create("app", 30).await;
    let set = format!("set-token-keys app -- {}", key.public().to_base64());
    site.db(&set).await.expect("set");
    let own = Claims::default().sign(&key).expect("signed");
    let run = async |token: &str, database: &str, sql: &str| {
        let client = Client::new(site.url(), Some(token)).expect("a client");
        value(&client.with_database(database), sql, &SqlOptions::default()).await
    };
    run(&own, "app", "DELETE FROM t WHERE id > 20")
        .await
        .expect("deleted");
    site.db("drop app").await.expect("dropped");
    site.db("undrop app").await.expect("undropped");
    assert_eq!(
        run(&own, "app", "SELECT count(*) FROM t").await.expect("read"),
        Value::Integer(20)
    );
    assert!(run(&of_group, "app", "SELECT 1").await.is_err());

    let taken = site.db("undrop app").await.expect_err("its name is taken");
    assert!(taken.contains("--as"), "{taken}");
    site.db("undrop app --as old").await.expect("undropped");
    assert_eq!(
        run(&own, "old", "SELECT count(*) FROM t").await.expect("read"),
        Value::Integer(20)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn without_an_archive_a_branch_and_an_undrop_work_and_a_restore_is_refused() {
    let root = Root::new().await;
    let site = root.site_with("us", 1, "archive: {enabled: false}\n", None).await;
    site.create("app", 10).await;
    site.db("branch app dev").await.expect("branched");
    site.owns("dev", 10).await;
    let refusal = site
        .db("restore app copy --at -0.001s")
        .await
        .expect_err("refused");
    assert!(refusal.contains("log archive"), "{refusal}");
    site.db("drop app").await.expect("dropped");
    let refusal = site.db("branch app late").await.expect_err("refused");
    assert!(refusal.contains("was dropped; undrop it"), "{refusal}");
    site.db("undrop app").await.expect("undropped");
    site.owns("app", 10).await;
    site.db("create empty").await.expect("created");
    site.db("branch empty copy").await.expect("branched");
    assert_eq!(site.database("copy").await.size_bytes, 0);
    site.sql("copy", "CREATE TABLE t (x)")
        .await
        .expect("it takes writes");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_gap_in_the_archive_fails_a_restore() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("app", 1).await;
    restorable(&site, "app").await;
    let before = mark().await;
    site.archived().await;
    let known = root.files("archive");
    site.insert("app", 1).await;
    site.archived().await;
    let lost = root.files("archive").into_iter().filter(|it| !known.contains(it));
    let lost = Vec::from_iter(lost);
    site.insert("app", 1).await;
    let after = mark().await;
    site.insert("app", 1).await;
    site.archived().await;
    site.db(&format!("restore app early --at {}", at(before)))
        .await
        .expect("restored");
    site.owns("early", 1).await;
    lost.iter()
        .for_each(|it| std::fs::remove_file(it).expect("deleted"));
    let refusal = site
        .db(&format!("restore app late --at {}", at(after)))
        .await
        .expect_err("refused");
    assert!(refusal.contains("has a gap"), "{refusal}");
    let late = site.admin().get_database(&name("late")).await;
    assert_eq!(
        late.expect_err("it is missing").code(),
        Some(Code::DatabaseNotFound)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_reaches_back_across_a_recovery_and_into_a_group_on_other_servers() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site_with("us", 1, EAGER, None), root.site("eu"));
    us.create("app", 100).await;
    restorable(&us, "app").await;
    us.materialized().await;
    us.insert("app", 1).await;
    let first = mark().await;
    us.insert("app", 1).await;
    us.archived().await;
    us.destroy();
    let mut recover = us.nodes[0].command("recover");
    recover.arg("--group-is-lost");
    crate::site::output(recover).await.expect("recovered");
    us.start().await;
    us.until("it leads", |it: &Group| it.leader.is_some()).await;
    us.insert("app", 1).await;
    let second = mark().await;
    us.insert("app", 1).await;
    let source = us.database("app").await;
    for (new, time_ms, rows) in [
        ("a", Some(first), 101),
        ("b", Some(second), 103),
        ("c", None, 104),
    ] {
        let request = StartRestore {
            database: CreateDatabase {
                idempotency_key: Some("key".to_owned()),
                ..CreateDatabase::named(name(new))
            },
            source: RestoreSource::Id(source.id),
            time_ms,
            version: Some(source.version),
            copy: false,
            ttl_ms: None,
            schema_only: false,
            durability: None,
        };
        let job = until(
            "it ends",
            async || eu.admin().restore(&request).await,
            |it| it.phase.has_ended(),
        )
        .await;
        assert_eq!(job.phase, JobPhase::Completed, "{job:?}");
        assert!(eu.database(new).await.id.is_of_key(&name(new), "key"));
        eu.owns(new, rows).await;
    }

    // Only the archive tells these servers when the source was created.
    let request = StartRestore {
        database: CreateDatabase {
            idempotency_key: Some("key".to_owned()),
            ..CreateDatabase::named(name("early"))
        },
        source: RestoreSource::Id(source.id),
        time_ms: Some(first - 3_600_000),
        version: Some(source.version),
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    let start = async || eu.admin().restore(&request).await;
    let job = until("it ends", start, |it| it.phase.has_ended()).await;
    assert!(
        format!("{job:?}").contains("did not exist at that time"),
        "{job:?}"
    );
    assert!(eu.admin().get_database(&name("early")).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_a_crash_ends_leaves_nothing_and_can_be_repeated() {
    for step in ["import::after_store", "lifecycle::before_create"] {
        let root = Root::new().await;
        let mut site = root.site("us").await;
        site.create("app", 100).await;
        let parent = site.database("app").await.id.to_string();
        let others = || {
            Vec::from_iter(
                root.files("db")
                    .into_iter()
                    .filter(|it| !it.to_string_lossy().contains(&parent)),
            )
        };
        site.restart_to_die_at(step).await;
        let request = StartRestore {
            database: CreateDatabase {
                idempotency_key: Some("key".to_owned()),
                ..CreateDatabase::named(name("dev"))
            },
            source: RestoreSource::Name(name("app")),
            time_ms: None,
            version: None,
            copy: false,
            ttl_ms: None,
            schema_only: false,
            durability: None,
        };
        // The server may die before it answers.
        let _ = site.admin().restore(&request).await;
        site.nodes[0].exited().await;
        assert!(!others().is_empty(), "{step}: the pages were stored");
        site.start().await;
        eventually("the objects are deleted", async || {
            others().first().cloned().map_or(Ok(()), Err)
        })
        .await;
        assert_eq!(site.admin().all_databases(true).await.expect("listed").len(), 1);
        site.db("branch app dev --idempotency-key key")
            .await
            .expect("branched");
        site.owns("dev", 100).await;
    }
}
