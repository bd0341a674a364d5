//! `orion db promote`, from a dead source and from a living one.

use crate::site::{Root, Site, name, output, until, value};
use orion::auth::{Claims, SigningKey};
use orion_api::admin::{CreateDatabase, DatabaseState, Operation, ProblemKind};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, Value, exit};
use tokio_util::sync::CancellationToken;

const EAGER: &str = "materialize: {age_seconds: 1}\n";

/// Starts a group that requires tokens, and returns it with a token for the database `app`.
pub async fn protected(root: &Root, group: &str) -> (Site, String) {
    let key = SigningKey::generate().expect("a key");
    let sign = |admin, id: Option<&str>| {
        let id = id.map(str::to_owned);
        Claims {
            admin,
            id,
            ..Claims::default()
        }
        .sign(&key)
        .expect("signed")
    };
    let more = format!("{EAGER}auth: {{public_keys: ['{}']}}\n", key.public().to_base64());
    (
        root.site_with(group, 1, &more, Some(sign(true, None))).await,
        sign(false, Some("app")),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_databases_of_a_source_that_lost_its_disk_are_promoted_with_their_tokens() {
    let root = Root::new().await;
    let ((mut us, token), (mut eu, _)) = tokio::join!(protected(&root, "us"), protected(&root, "eu"));
    for database in ["app", "other", "gone"] {
        us.create(database, 2000).await;
    }
    let is_stored = |it: &orion_api::admin::Metrics| it.storage.overlay_bytes == 0;
    until(
        "the pages are stored",
        async || us.admin().metrics().await,
        is_stored,
    )
    .await;
    us.admin()
        .create_database(&CreateDatabase::named(name("empty")))
        .await
        .expect("created");
    us.db("drop gone").await.expect("dropped");
    us.insert("app", 5).await;
    let version = us
        .admin()
        .get_database(&name("app"))
        .await
        .expect("known")
        .version;
    let written_at_ms = orion_core::clock::now_ms();
    us.insert("other", 1).await;
    us.archived().await;
    us.destroy();

    let refused = eu
        .db("promote app --target-group eu")
        .await
        .expect_err("others go along");
    assert!(
        refused.contains("2 more (empty, other)") && refused.contains("force"),
        "{refused}"
    );
    assert_eq!(eu.admin().all_databases(true).await.expect("listed"), []);
    let promoted = eu
        .db("promote app --target-group eu --force -o json")
        .await
        .expect("promoted");
    let promoted: Operation = serde_json::from_str(&promoted).expect("an operation");
    assert_eq!(promoted.fenced_version, Some(version));
    assert!(promoted.promotion.expect("a takeover").complete_until_ms >= Some(written_at_ms));
    assert_eq!(eu.took_over().await.databases, 3);
    eu.db("promote app --target-group eu")
        .await
        .expect("it may be repeated");

    let with_old_token = |site: &Site, database| {
        Client::new(site.url(), Some(&token))
            .expect("a client")
            .with_database(database)
    };
    let options = SqlOptions::default();
    value(&with_old_token(&eu, "app"), "SELECT 1", &options)
        .await
        .expect("the token is valid");
    let other = value(&with_old_token(&eu, "other"), "SELECT 1", &options).await;
    assert_eq!(other.expect_err("only for app").code(), Some(Code::AuthForbidden));
    eu.owns("app", 2005).await;
    eu.owns("other", 2001).await;
    eu.sql("empty", "CREATE TABLE t (x)").await.expect("writable");
    assert_eq!(
        eu.sql("gone", "SELECT 1").await.expect_err("dropped").code(),
        Some(Code::DatabaseNotFound)
    );
    eu.kill();
    eu.start().await;
    eu.owns("app", 2006).await;

    // The old group comes back without databases, and can take one back.
    us.start().await;
    assert_eq!(us.until("it serves", |_| true).await.incarnation, 2);
    let found = us.admin().get_database(&name("app")).await.expect("known");
    assert_eq!(
        (found.state, found.group.as_str()),
        (DatabaseState::Released, "eu")
    );
    let back = format!(
        "promote app --target-group us --target-url {} --target-token {}",
        us.url(),
        us.token()
    );
    assert!(eu.db(&back).await.expect("moved").contains("nothing was lost"));
    us.owns("app", 2007).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_beyond_the_staleness_limit_needs_force() {
    let root = Root::new().await;
    let (mut us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 3).await;
    us.archived().await;
    us.store.fail_those_with(Some("/archive/"));
    us.create("late", 1).await;
    us.destroy();
    let refused = eu
        .db("promote app --target-group eu --max-staleness-ms 1000")
        .await
        .expect_err("stale");
    assert!(refused.contains("the limit is 1000 ms"), "{refused}");
    let unknown = eu
        .db("promote nothing --target-group eu")
        .await
        .expect_err("no such database");
    assert!(unknown.contains("there is no database"), "{unknown}");
    let shown = eu
        .db("promote app --target-group eu --max-staleness-ms 600000")
        .await
        .expect("promoted");
    assert!(shown.contains("COMPLETE UNTIL"), "{shown}");
    eu.owns("app", 3).await;
    // The archive never had this database, so its name is free again.
    eu.took_over().await;
    eu.create("late", 2).await;
    eu.owns("late", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promotion_from_a_living_source_is_a_move_even_if_it_is_forced() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site("us"), root.site("eu"));
    us.create("app", 0).await;
    us.create("other", 1).await;
    us.archived().await;
    let idle = eu
        .db("promote app --target-group eu --force")
        .await
        .expect_err("it is only idle");
    assert!(idle.contains("is alive") && idle.contains(us.url()), "{idle}");
    let (stop, mut rows) = (CancellationToken::new(), 0);
    let load = async {
        while !stop.is_cancelled() {
            us.insert("app", 1).await;
            rows += 1;
        }
    };
    let promote = async {
        let _stop = stop.clone().drop_guard();
        let refused = eu
            .db("promote app --target-group eu --force")
            .await
            .expect_err("it reads no requests");
        assert!(refused.contains("is alive"), "{refused}");
        us.db("groups set-failover us --standby-targets eu")
            .await
            .expect("set");
        us.archived().await;
        let shown = eu
            .db("promote app --target-group eu --force")
            .await
            .expect("moved");
        assert!(shown.contains("nothing was lost"), "{shown}");
    };
    tokio::join!(load, promote);
    eu.owns("app", rows).await;
    // The source forwards requests, and keeps its other database.
    us.owns("app", rows + 1).await;
    assert_eq!(us.until("it serves", |_| true).await.databases, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_takers_one_gets_all_databases() {
    let root = Root::new().await;
    let (mut us, eu, asia) = tokio::join!(root.site("us"), root.site("eu"), root.site("asia"));
    for database in ["a", "b", "c"] {
        us.create(database, 10).await;
    }
    us.archived().await;
    us.destroy();
    let results = tokio::join!(
        eu.db("promote a --target-group eu --force"),
        asia.db("promote b --target-group asia --force")
    );
    let (winner, loser) = match &results {
        (Ok(_), Err(_)) => (&eu, &asia),
        (Err(_), Ok(_)) => (&asia, &eu),
        _ => panic!("{results:?}"),
    };
    assert_eq!(winner.took_over().await.databases, 3);
    assert_eq!(loser.admin().all_databases(true).await.expect("listed"), []);
    winner.owns("c", 10).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_group_serves_nothing_and_lets_the_other_groups_of_its_server_start() {
    let root = Root::new().await;
    let (mut us, mut alone, eu) = tokio::join!(root.site("us"), root.site("alone"), root.site("eu"));
    us.db("groups create second").await.expect("created");
    us.db("create kept --group second").await.expect("created");
    us.create("app", 4).await;
    alone.create("single", 1).await;
    tokio::join!(us.archived(), alone.archived());
    us.kill();
    alone.kill();
    let promoted = tokio::join!(
        eu.db("promote app --target-group eu"),
        eu.db("promote single --target-group eu")
    );
    assert!(promoted.0.is_ok() && promoted.1.is_ok(), "{promoted:?}");

    let mut command = alone.nodes[0].command("server");
    let exited = tokio::task::spawn_blocking(move || command.output())
        .await
        .expect("no panic")
        .expect("it runs");
    assert_eq!(exited.status.code(), Some(exit::GROUP_ELSEWHERE.into()));
    let said = output(alone.nodes[0].command("server"))
        .await
        .expect_err("it does not start");
    assert!(said.contains("group eu took over"), "{said}");
    assert!(alone.nodes[0].data.join("log").exists());

    us.start().await;
    let old = us.until("it knows", |_| true).await;
    assert_eq!(
        Vec::from_iter(old.troubles.iter().map(|it| it.kind)),
        [ProblemKind::TakenOver]
    );
    let local = SqlOptions {
        read_policy: Some(ReadPolicy::Local),
        ..SqlOptions::default()
    };
    let refused = value(&us.admin().with_database("app"), "SELECT count(*) FROM t", &local).await;
    assert!(
        refused
            .expect_err("nothing stale")
            .to_string()
            .contains("group eu took over")
    );
    assert_eq!(
        us.sql("kept", "SELECT 7").await.expect("served"),
        Value::Integer(7)
    );
    us.create("new", 1).await;
    let listed = us.admin().all_databases(false).await.expect("listed");
    assert_eq!(
        Vec::from_iter(listed.iter().map(|it| it.name.as_str())),
        ["kept", "new"]
    );
    assert_eq!(
        us.sql("missing", "SELECT 1").await.expect_err("unknown").code(),
        Some(Code::DatabaseNotFound)
    );
}
