//! Moves and standbys between two S3 servers.

use crate::promotion::protected;
use crate::restore::{DIGEST, EAGER};
use crate::site::{Root, Site, eventually, name, until, value};
use futures::{StreamExt, future, stream};
use orion_api::admin::{
    DatabaseState, MovePhase, Operation, OperationList, OperationStatus, RequestGrant, StandbyList,
    TransferRequest,
};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{DatabaseId, Kind, Value};
use orion_testkit::lists::{self, History, OPERATIONS, What};
use orion_testkit::tier;
use parking_lot::Mutex;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

/// The failpoints of a move between roots in their order, each with whether it is the source's.
const STEPS: [(&str, bool); 17] = [
    ("move::after_begin", true),
    ("move::after_expect", false),
    ("move::after_answer", false),
    ("move::before_fence", true),
    ("move::after_fence", true),
    ("move::before_release", true),
    ("move::after_release", true),
    ("move::after_offer", true),
    ("copy::after_offer", false),
    ("move::before_claim", false),
    ("copy::after_source_claim", true),
    ("move::before_complete", true),
    ("copy::after_remote_claim", false),
    ("move::after_claim", false),
    ("move::after_attach", false),
    ("materialize::before_checkpoint", true),
    ("machine::materialized", true),
];

pub fn to(site: &Site) -> String {
    format!("--target-group {} --target-url {}", site.group, site.url())
}

/// The newest move of database `app` in the records of `site`, once it is as `wanted`.
async fn last_move(site: &Site, wanted: impl Fn(&Operation) -> bool) -> Operation {
    let read = async || site.admin().list_operations(&name("app")).await;
    let is_wanted = |it: &OperationList| it.operations.last().is_some_and(&wanted);
    until("the move gets there", read, is_wanted)
        .await
        .operations
        .pop()
        .expect("a move")
}

fn has_ended(operation: &Operation) -> bool {
    operation.status != OperationStatus::Running
}

/// Clients that append to lists, each append with an idempotency key until it is acknowledged, and read them.
struct Load {
    began: Instant,
    next: AtomicI64,
    history: Mutex<History>,
    stop: CancellationToken,
}

impl Load {
    async fn new(site: &Site) -> Load {
        let table = "CREATE TABLE lists (at INTEGER PRIMARY KEY, list INTEGER, element INTEGER)";
        site.sql("app", table).await.expect("a table");
        Load {
            began: Instant::now(),
            next: AtomicI64::new(0),
            history: Mutex::default(),
            stop: CancellationToken::new(),
        }
    }

    async fn run(&self, url: &str) {
        let client = Client::new(url, None).expect("a client").with_database("app");
        future::join_all((0..3).map(|_| self.client(&client))).await;
    }

    async fn client(&self, client: &Client) {
        while !self.stop.is_cancelled() {
            let element = self.next.fetch_add(1, Ordering::Relaxed);
            let (list, appends, began) = (element / OPERATIONS, element % 3 > 0, self.began.elapsed());
            let options = SqlOptions {
                idempotency_key: appends.then(|| element.to_string()),
                ..SqlOptions::default()
            };
            let sql = match appends {
                true => format!("INSERT INTO lists (list, element) VALUES ({list}, {element})"),
                false => format!("SELECT element FROM lists WHERE list = {list} ORDER BY at"),
            };
            let run = async || client.execute(Statement::new(&sql), &options).await;
            let rows = eventually("a request succeeds", run).await.rows;
            let what = match appends {
                true => What::Append(element),
                false => What::Read(Some(rows.iter().map(|row| integer(&row[0])).collect())),
            };
            let ended = Some(self.began.elapsed());
            self.history
                .lock()
                .entry(list)
                .or_default()
                .push(lists::Operation { what, began, ended });
            sleep(Duration::from_millis(15)).await;
        }
    }

    /// Checks that every append is in its list exactly once, and that the history is linearizable.
    async fn check(&self, site: &Site, label: &str) {
        let (client, read) = (
            site.admin().with_database("app"),
            "SELECT list, element FROM lists ORDER BY at",
        );
        let rows = client
            .execute(Statement::new(read), &SqlOptions::default())
            .await
            .expect("read")
            .rows;
        let history = self.history.lock();
        assert!(!history.is_empty());
        for (list, operations) in history.iter() {
            let own = rows.iter().filter(|row| integer(&row[0]) == *list);
            let last = Vec::from_iter(own.map(|row| integer(&row[1])));
            lists::check(operations, &last).unwrap_or_else(|why| panic!("{label}, list {list}: {why}"));
            assert!(lists::is_linearizable(operations, &last), "{label}, list {list}");
        }
    }

    fn longest_write(&self) -> Duration {
        let history = self.history.lock();
        let writes = history
            .values()
            .flatten()
            .filter(|it| lists::appended(it).is_some());
        writes
            .filter_map(|it| Some(it.ended? - it.began))
            .max()
            .expect("a write")
    }
}

fn integer(value: &Value) -> i64 {
    match value {
        Value::Integer(number) => *number,
        other => panic!("{other:?} is no integer"),
    }
}

/// The folders of a database's bases in a root.
fn bases(root: &Root, id: DatabaseId) -> usize {
    let files = root.files(&format!("db/{id}"));
    let manifests = files
        .iter()
        .filter(|it| it.extension().is_some_and(|it| it == "manifest"));
    std::collections::BTreeSet::from_iter(manifests.map(|it| it.parent())).len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_under_load_moves_between_buckets_whatever_step_a_server_is_killed_at() {
    let one = async |(step, is_source): (&str, bool)| {
        let (here, there) = tokio::join!(Root::new(), Root::new());
        let (mut us, mut eu) = tokio::join!(here.site("us"), there.site("eu"));
        us.create("app", 2000).await;
        let (load, url, id) = (
            Load::new(&us).await,
            us.url().to_owned(),
            us.database("app").await.id,
        );
        let command = format!("move app {} --no-wait", to(&eu));
        let moves = async {
            (if is_source { &mut us } else { &mut eu })
                .restart_to_die_at(step)
                .await;
            // A server may die before it answers.
            let _ = us.db(&command).await;
            let dying = if is_source { &mut us } else { &mut eu };
            dying.nodes[0].exited().await;
            dying.start().await;
            // A move that took too long has failed, and one may not have been recorded by the source.
            while us.database("app").await.state != DatabaseState::Released {
                let running = eu
                    .admin()
                    .list_operations(&name("app"))
                    .await
                    .map(|it| it.operations);
                let is_recorded = us.database("app").await.operation.is_some();
                for lone in running
                    .iter()
                    .flatten()
                    .filter(|it| !is_recorded && it.phase == MovePhase::Planned)
                {
                    let _ = eu.db(&format!("cancel app {}", lone.id)).await;
                }
                if us.db(&command).await.is_ok() {
                    last_move(&us, has_ended).await;
                }
            }
            sleep(Duration::from_millis(300)).await;
            load.stop.cancel();
        };
        let both = async { tokio::join!(moves, load.run(&url)) };
        tokio::time::timeout(Duration::from_secs(180), both)
            .await
            .unwrap_or_else(|_| panic!("{step} hangs"));
        us.kill();
        here.delete_bucket().await;
        load.check(&eu, step).await;
        eu.db("verify app").await.expect("sound");
        eu.owns("app", 2000).await;
        eventually("one base is left", async || {
            (bases(&there, id) == 1).then_some(()).ok_or(step)
        })
        .await;
    };
    stream::iter(STEPS.into_iter().step_by(tier::pick(4, 1)))
        .for_each_concurrent(3, one)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_moves_to_another_root_and_back() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let at_once = "materialize: {age_seconds: 1, dropped_retention_seconds: 1}\n";
    let (mut us, eu) = tokio::join!(
        here.site_with("us", 1, at_once, None),
        there.site_with("eu", 3, EAGER, None)
    );
    us.create("app", 3000).await;
    let keyed = SqlOptions {
        idempotency_key: Some("once".to_owned()),
        ..SqlOptions::default()
    };
    let insert = async |site: &Site| {
        let sql = "INSERT INTO t (filler) VALUES (x'01')";
        value(&site.admin().with_database("app"), sql, &keyed)
            .await
            .expect("inserted")
    };
    insert(&us).await;
    us.materialized().await;
    let (id, before) = (
        us.database("app").await.id,
        us.sql("app", DIGEST).await.expect("read"),
    );
    us.db(&format!("move app {}", to(&eu))).await.expect("moved");
    insert(&eu).await;
    assert_eq!(eu.sql("app", DIGEST).await.expect("read"), before);
    us.owns("app", 3001).await;
    eu.db("branch app dev").await.expect("branched");

    // The source deletes its base after the retention period, and keeps the owner chain.
    sleep(Duration::from_secs(1)).await;
    us.kill();
    us.start().await;
    eventually("the base is deleted", async || {
        (bases(&here, id) == 0).then_some(()).ok_or(())
    })
    .await;
    assert_eq!(here.files(&format!("db/{id}/owner")).len(), 2);
    eu.db(&format!("move app {}", to(&us))).await.expect("moved back");
    us.owns("app", 3002).await;
    us.materialized().await;
    us.kill();
    us.start().await;
    us.db("verify app").await.expect("sound");
    eu.owns("app", 3003).await;
    assert_eq!(us.database("app").await.id, id);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_limited_copy_shows_its_progress_resumes_and_can_be_cancelled() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let (us, mut eu) = tokio::join!(here.site("us"), there.site("eu"));
    us.create("app", 12_000).await;
    let (id, began) = (us.database("app").await.id, Instant::now());
    us.db(&format!("move app {} --bandwidth 256KiB --no-wait", to(&eu)))
        .await
        .expect("started");
    let copied = |it: &Operation| it.progress.map_or(0, |it| it.copied_bytes);
    let running = last_move(&us, |it| copied(it) >= 1 << 20).await;
    assert_eq!(running.phase, MovePhase::Cloning);
    assert!(began.elapsed() >= Duration::from_secs(3), "the limit holds");
    eu.kill();
    let stopped = last_move(&us, |_| true).await;
    eu.start().await;
    let resumed = last_move(&us, |it| it.updated_at_ms > stopped.updated_at_ms).await;
    assert!(
        copied(&resumed) >= 256 << 10,
        "it did not start again: {resumed:?}"
    );

    let taken = eu.db("create app").await.expect_err("the name is reserved");
    assert!(taken.contains("already exists"), "{taken}");
    us.db(&format!("cancel app {}", running.id))
        .await
        .expect("cancelled");
    let left = async || {
        there
            .files(&format!("db/{id}"))
            .first()
            .cloned()
            .map_or(Ok(()), Err)
    };
    eventually("the target deletes its copy", left).await;
    us.owns("app", 12_000).await;
    eu.create("app", 1).await;
    let refusal = us
        .db(&format!("move app {}", to(&eu)))
        .await
        .expect_err("refused");
    assert!(refusal.contains("another database named"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_in_another_bucket_is_promoted_after_the_source_s_bucket_is_deleted() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let ((mut us, token), (mut eu, _)) = tokio::join!(protected(&here, "us"), protected(&there, "eu"));
    us.create("app", 2000).await;
    let target = format!("{} --target-token {}", to(&eu), eu.token());
    let shown = us
        .db(&format!("refresh-standby app {target} --refresh-interval-ms 200"))
        .await
        .expect("declared");
    assert!(shown.contains("fresh"), "{shown}");
    us.insert("app", 50).await;
    let version = Some(us.database("app").await.version);
    let read = async || eu.admin().list_standbys(&name("app")).await;
    until("it follows", read, |it: &StandbyList| {
        it.standbys[0].target_version == version
    })
    .await;
    eu.kill();
    eu.start().await;

    here.delete_bucket().await;
    let refusal = eu
        .db("promote app --target-group eu")
        .await
        .expect_err("it needs force");
    assert!(refusal.contains("two are separate databases"), "{refusal}");
    us.destroy();
    eu.db("promote app --target-group eu --force")
        .await
        .expect("promoted");
    let app = Client::new(eu.url(), Some(&token))
        .expect("a client")
        .with_database("app");
    let run = async |sql| {
        value(&app, sql, &SqlOptions::default())
            .await
            .expect("the old token is valid")
    };
    assert_eq!(run("SELECT count(*) FROM t").await, Value::Integer(2050));
    run("DELETE FROM t WHERE id > 100").await;
    eu.materialized().await;
    eu.kill();
    eu.start().await;
    eu.db("verify app").await.expect("sound");
    assert_eq!(run("SELECT count(*) FROM t").await, Value::Integer(100));
    assert!(
        eu.admin()
            .all_standbys()
            .await
            .expect("listed")
            .standbys
            .is_empty()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_in_another_root_is_promoted_by_a_move_or_removed_with_its_copy() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let (us, eu) = tokio::join!(here.site("us"), there.site("eu"));
    us.create("app", 500).await;
    let (id, declare) = (
        us.database("app").await.id,
        format!("refresh-standby app {}", to(&eu)),
    );
    us.db(&declare).await.expect("declared");
    assert_eq!(bases(&there, id), 1);
    us.db(&format!("{declare} --remove")).await.expect("removed");
    let left = async || there.files("db").first().cloned().map_or(Ok(()), Err);
    eventually("the copy is deleted", left).await;

    us.db(&declare).await.expect("declared");
    us.insert("app", 7).await;
    let shown = eu.db("promote app --target-group eu").await.expect("promoted");
    assert!(shown.contains("nothing was lost"), "{shown}");
    eu.owns("app", 507).await;
    us.owns("app", 508).await;
    assert_eq!(bases(&there, id), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_standby_of_a_replaced_database_is_not_promoted() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let (mut us, eu) = tokio::join!(here.site("us"), there.site("eu"));
    let declare = |database| format!("refresh-standby {database} {}", to(&eu));
    us.create("gone", 1).await;
    us.db(&declare("gone")).await.expect("declared");
    us.db("drop gone").await.expect("dropped");
    us.db(&format!("{} --remove", declare("gone")))
        .await
        .expect("a dropped database needs no revocation");
    // Ids are random, so several predecessors make it unlikely that the right copy is found by chance.
    for rows in 1..=4 {
        if rows > 1 {
            us.db("drop app").await.expect("dropped");
        }
        us.create("app", rows).await;
        us.db(&declare("app")).await.expect("declared");
    }
    us.destroy();
    eu.db("promote app --target-group eu --force")
        .await
        .expect("promoted");
    eu.owns("app", 4).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_token_of_a_grant_opens_a_transfer() {
    let root = Root::new().await;
    let (us, of_app) = protected(&root, "us").await;
    us.create("app", 1).await;
    us.create("other", 1).await;
    let (app, other) = (us.database("app").await.id, us.database("other").await.id);
    let client = |token: Option<&str>| Client::new(us.url(), token).expect("a client");
    let grant = async |token, lifetime_ms| {
        client(token)
            .grant(&name("app"), &name("eu"), &RequestGrant { lifetime_ms })
            .await
    };
    let describe = async |token: Option<&str>, id, group: &str| {
        let reply = client(token)
            .transfer((id, &name(group)), &TransferRequest::Describe)
            .await;
        reply.map(drop).map_err(|error| error.kind())
    };
    assert_eq!(
        grant(Some(&of_app), None).await.expect_err("no admin").kind(),
        Kind::Forbidden
    );
    let expired = grant(Some(us.token()), Some(0)).await.expect("granted").token;
    assert_eq!(
        describe(Some(&expired), app, "eu").await,
        Err(Kind::Unauthenticated)
    );
    let token = grant(Some(us.token()), None).await.expect("granted").token;
    assert_eq!(describe(Some(&token), app, "eu").await, Ok(()));
    for (token, id, group) in [
        (None, app, "eu"),
        (Some(of_app.as_str()), app, "eu"),
        (Some(expired.as_str()), app, "eu"),
        (Some(token.as_str()), other, "eu"),
        (Some(token.as_str()), app, "asia"),
        (Some(token.as_str()), DatabaseId::random(), "eu"),
    ] {
        assert_eq!(describe(token, id, group).await, Err(Kind::Unauthenticated));
    }
    assert!(client(Some(&token)).get_database(&name("app")).await.is_err());
    us.admin()
        .revoke_grant(&name("app"), &name("eu"))
        .await
        .expect("revoked");
    assert_eq!(
        describe(Some(&token), app, "eu").await,
        Err(Kind::Unauthenticated)
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_write_waits_only_briefly_in_a_move_between_roots() {
    let (here, there) = tokio::join!(Root::new(), Root::new());
    let (us, eu) = tokio::join!(here.site("us"), there.site("eu"));
    us.create("app", 1).await;
    for _ in 0..10 {
        us.insert("app", 32_000).await;
    }
    let load = Load::new(&us).await;
    let moves = async {
        let began = Instant::now();
        us.db(&format!("move app {}", to(&eu))).await.expect("moved");
        load.stop.cancel();
        began.elapsed()
    };
    let (took, ()) = tokio::join!(moves, load.run(us.url()));
    load.check(&eu, "one move").await;
    let bytes = eu.database("app").await.size_bytes;
    println!(
        "{bytes} bytes moved in {took:?}; the longest write took {:?}",
        load.longest_write()
    );
}
