//! Fleets: groups in separate processes that serve each other's databases.

use crate::actions::Api;
use crate::mixed::ledger::{self, Ledger};
use crate::mixed::writers::{Target, Writers};
use crate::postgres::Postgres;
use crate::resp::Redis;
use crate::site::{Root, Site, eventually, name, until};
use futures::future::join_all;
use orion::owner::Cause;
use orion_api::admin::{
    ChangePlacement, CreateDatabase, Database, FailoverSettings, Fleet, ListDatabases, OperationStatus,
    PlacementCause,
};
use orion_api::{Code, Value};
use orion_core::clock::now_ms;
use orion_core::port::free_address;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

pub async fn member(root: &Root, group: &str, rebalance: &str, more: &str) -> Site {
    let fleet = format!("fleet: {{name: main, rebalance: {rebalance}, interval_ms: 500}}\n{more}");
    let token = more
        .contains("admin-token")
        .then(|| "the-long-admin-token".to_owned());
    let site = root.site_with(group, 1, &fleet, token).await;
    let has_joined = |it: &Fleet| it.groups.iter().any(|it| it.name.as_str() == group);
    until("the group joins", async || site.admin().fleet().await, has_joined).await;
    site
}

pub async fn create(site: &Site, database: &str, group: Option<&str>) -> Database {
    let request = CreateDatabase {
        group: group.map(name),
        ..CreateDatabase::named(name(database))
    };
    let created = site.admin().create_database(&request).await.expect("created");
    site.sql(database, ledger::CREATE).await.expect("a table");
    created
}

/// Turns automatic failover on, and waits until the standby has every write so far.
pub async fn fail_over(site: &Site, lost: &str, taker: &str) {
    let address = site.admin();
    let standby = ChangePlacement {
        standby_for: Some(vec![name(lost)]),
        ..ChangePlacement::default()
    };
    address
        .change_placement(&name(taker), &standby)
        .await
        .expect("a standby");
    let source = ChangePlacement {
        standby_targets: Some(vec![name(taker)]),
        failover: Some(FailoverSettings {
            between_roots: false,
            automatic: true,
            promote_after_ms: 4000,
            ..FailoverSettings::default()
        }),
        ..ChangePlacement::default()
    };
    address
        .change_placement(&name(lost), &source)
        .await
        .expect("automatic failover");
    let set_at_ms = now_ms();
    eventually("the standby knows of the failover", async || {
        let group = address.get_group(&name(taker)).await.expect("the group");
        group
            .following
            .iter()
            .any(|it| it.complete_until_ms > Some(set_at_ms))
            .then_some(())
            .ok_or(group.following)
    })
    .await;
}

async fn requests_to_store(site: &Site) -> u64 {
    site.admin()
        .metrics()
        .await
        .expect("metrics")
        .blob
        .requests_total
        .values()
        .sum()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_is_never_missing_after_its_create() {
    let (root, [postgres, redis]) = (Root::new().await, [free_address(), free_address()]);
    let auth = "auth: {tokens: [{token: the-long-admin-token, admin: true}]}\n";
    let ports = format!("{auth}postgres: {{listen: '{postgres}'}}\nredis: {{listen: '{redis}'}}\n");
    let (a, b, c) = tokio::join!(
        member(&root, "a", "off", &ports),
        member(&root, "b", "off", auth),
        member(&root, "c", "off", auth)
    );
    let count = "SELECT count(*) FROM ledger";
    for group in ["b", "c", "a", "b"] {
        let missing = a.sql("app", count).await.expect_err("no database");
        assert_eq!(missing.code(), Some(Code::DatabaseNotFound), "{missing}");
        assert_eq!(create(&c, "app", Some(group)).await.group.as_str(), group);
        assert_eq!(a.sql("app", count).await.expect("found"), Value::Integer(0));
        b.db("drop app").await.expect("dropped");
    }
    // The route to the last database of the name is stale now.
    a.db("undrop app").await.expect("back");
    a.sql("app", "INSERT INTO ledger (n) VALUES (1)")
        .await
        .expect("written");
    b.db("drop app").await.expect("dropped");
    create(&b, "app", Some("c")).await;
    assert_eq!(a.sql("app", count).await.expect("found"), Value::Integer(0));

    let mut client = Postgres::start(postgres.port(), "app").await;
    client.send("p", "the-long-admin-token\0").await;
    assert_eq!(client.replies().await, "[I]", "{}", client.error);
    client
        .check(
            "BEGIN; INSERT INTO ledger (n) VALUES (1)",
            "BEGIN; INSERT 0 1; [T]",
        )
        .await;
    client.check("COMMIT", "COMMIT; [I]").await;
    let mut client = Redis::connect(redis.port()).await;
    client
        .check("AUTH app the-long-admin-token; SET k v; GET k", "+OK; +OK; v")
        .await;
    let mut subscriber = Redis::connect(redis.port()).await;
    subscriber.check("AUTH app the-long-admin-token", "+OK").await;
    subscriber.check("SUBSCRIBE news", "*[subscribe news :1]").await;
    subscriber.check("PSUBSCRIBE n*", "*[psubscribe n* :2]").await;
    client.check("PUBLISH news 1; PUBLISH other 2", ":2; :0").await;
    assert_eq!(
        subscriber.replies(2).await,
        "*[message news 1]; *[pmessage n* news 1]"
    );
    subscriber
        .check("UNSUBSCRIBE news", "*[unsubscribe news :1]")
        .await;
    client.check("PUBLISH news 3", ":1").await;
    assert_eq!(subscriber.replies(1).await, "*[pmessage n* news 3]");
    drop(subscriber);
    client.until("PUBLISH news 4", ":0").await;
    for token in [None, Some("another-token")] {
        let outsider = orion_api::client::Client::new(a.url(), token).expect("a client");
        for database in ["app", "missing"] {
            let refused =
                crate::site::value(&outsider.with_database(database), count, &Default::default()).await;
            assert_eq!(
                refused.expect_err("refused").kind(),
                orion_api::Kind::Unauthenticated
            );
        }
    }

    a.db("move app --target-group b").await.expect("moved");
    let explained = c.admin().explain(&name("app")).await.expect("explained");
    assert_eq!(
        (explained.group.as_str(), explained.cause, explained.pinned),
        ("b", Some(PlacementCause::Named), true)
    );
    assert!(
        !a.admin()
            .change_pin(&name("app"), false)
            .await
            .expect("unpinned")
            .pinned
    );
    assert_eq!(a.sql("app", count).await.expect("found"), Value::Integer(1));
    a.db("branch app copy").await.expect("a branch");
    assert_eq!(c.sql("copy", count).await.expect("found"), Value::Integer(1));

    // The first group's record of the move is older than its route.
    create(&a, "twice", Some("a")).await;
    for group in ["b", "c"] {
        a.db(&format!("move twice --target-group {group}"))
            .await
            .expect("moved");
    }
    assert_eq!(a.sql("twice", count).await.expect("found"), Value::Integer(0));
    let outsider = orion_api::client::Client::new(a.url(), Some("another-token")).expect("a client");
    let refused = crate::site::value(&outsider.with_database("twice"), count, &Default::default()).await;
    assert_eq!(
        refused.expect_err("refused").kind(),
        orion_api::Kind::Unauthenticated
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_earlier_database_of_a_name_is_found_in_its_own_group() {
    let root = Root::new().await;
    let (mut a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    let mut earlier = Vec::new();
    for (number, group) in [(0, "b"), (1, "a")] {
        let id = create(&a, "app", Some(group)).await.id;
        a.sql("app", &format!("CREATE TABLE mark AS SELECT {number}"))
            .await
            .expect("marked");
        let (admin, app) = (a.admin(), name("app"));
        let history = async || admin.history(&app, Duration::ZERO).await;
        until("it can be restored", history, |it| {
            it.earliest_ms.is_some_and(|at| at < now_ms())
        })
        .await;
        earlier.push((id, now_ms()));
        a.db("drop app").await.expect("dropped");
    }
    let live = create(&a, "app", Some("b")).await.id;
    let mark = async |database: &str| a.sql(database, "SELECT * FROM mark").await.expect("a mark");
    for (site, via) in [(&a, "a"), (&b, "b")] {
        for (number, (id, at_ms)) in (0..).zip(&earlier) {
            let copy = format!("copy-{via}-{number}");
            site.db(&format!("restore app {copy} --at {at_ms}"))
                .await
                .expect("restored");
            assert_eq!(mark(&copy).await, Value::Integer(number));
            let usage = Api::at(site.url(), None)
                .ok(&format!("GET /_orion/v1/databases/app/usage?id={id}"), "")
                .await;
            assert!(usage.to_string().contains(&id.to_string()), "{usage}");
            site.db(&format!("drop {copy} --erase")).await.expect("erased");
        }
    }
    // The server of b has an older database of the name, which is not the one that is meant.
    let refusal = a
        .db("undrop app --as wrong --group b")
        .await
        .expect_err("refused");
    assert!(refusal.contains("in group \"a\""), "{refusal}");
    b.db("undrop app --as back").await.expect("undropped");
    assert_eq!(mark("back").await, Value::Integer(1));
    b.db("drop back --erase").await.expect("erased");

    // The repetition finds no owner chain any more.
    let (app, id) = (name("app"), earlier[1].0);
    for _ in 0..2 {
        assert_eq!(
            b.admin()
                .erase_database(&app, id)
                .await
                .expect("erased")
                .database_id,
            id
        );
    }
    a.kill();
    let unsure = b
        .db(&format!("drop app --erase --id {id}"))
        .await
        .expect_err("a is down");
    assert!(unsure.contains("does not answer"), "{unsure}");
    assert_eq!(b.database("app").await.id, live);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_node_forwards_to_a_database_in_another_root() {
    let (root, other) = tokio::join!(Root::new(), Root::new());
    let (a, b, far) = tokio::join!(
        member(&root, "a", "off", ""),
        member(&root, "b", "off", ""),
        other.site("far")
    );
    let id = create(&a, "app", Some("a")).await.id;
    let count = "SELECT count(*) FROM ledger";
    assert_eq!(b.sql("app", count).await.expect("found"), Value::Integer(0));
    a.db(&format!("move app --target-group far --target-url {}", far.url()))
        .await
        .expect("moved");
    far.sql("app", "CREATE TABLE mark AS SELECT 7")
        .await
        .expect("marked");
    assert_eq!(
        b.sql("app", "SELECT * FROM mark").await.expect("forwarded"),
        Value::Integer(7)
    );
    assert_eq!(b.database("app").await.group.as_str(), "far");

    // The source frees the name when it deletes its pages. A node that has never seen the database still
    // finds it.
    let chains = root.chains();
    let released = chains.release_name(&name("app"), id, uuid::Uuid::new_v4()).await;
    released.expect("released");
    let c = member(&root, "c", "off", "").await;
    assert_eq!(
        c.sql("app", "SELECT * FROM mark").await.expect("forwarded"),
        Value::Integer(7)
    );
    create(&b, "app", Some("b")).await;
    for site in [&a, &b, &c] {
        site.sql("app", "SELECT * FROM mark")
            .await
            .expect_err("the new database has no mark");
        assert_eq!(site.sql("app", count).await.expect("found"), Value::Integer(0));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_for_missing_names_cost_few_requests_to_the_store() {
    let root = Root::new().await;
    let (a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    create(&a, "app", Some("b")).await;
    let (before, began, client) = (requests_to_store(&a).await, std::time::Instant::now(), a.admin());
    let ask = async |task: usize| {
        let mut codes = BTreeSet::new();
        for number in 0..400 {
            let database = client.with_database(&format!("missing-{task}-{number}"));
            let error = crate::site::value(&database, "SELECT 1", &Default::default())
                .await
                .expect_err("missing");
            codes.insert(error.code().expect("a code").as_str());
        }
        codes
    };
    let codes = BTreeSet::from_iter(join_all((0..8).map(ask)).await.into_iter().flatten());
    assert_eq!(
        codes,
        [Code::DatabaseNotFound, Code::Overloaded]
            .map(Code::as_str)
            .into()
    );
    let requests = requests_to_store(&a).await - before;
    assert!(
        requests < 600 + 60 * (began.elapsed().as_secs() + 1),
        "{requests} in {:?}",
        began.elapsed()
    );

    // A known route needs neither the budget nor the store.
    a.cut_off();
    a.sql("app", "INSERT INTO ledger (n) VALUES (1)")
        .await
        .expect("written");
    drop(b);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_group_holds_up_no_other_and_is_named_in_listings() {
    let root = Root::new().await;
    let [a, b, mut c] =
        <[Site; 3]>::try_from(join_all(["a", "b", "c"].map(|it| member(&root, it, "off", ""))).await)
            .ok()
            .expect("three");
    for (database, group) in [("x-1", "c"), ("x-2", "b"), ("x-3", "a"), ("y", "b")] {
        create(&a, database, Some(group)).await;
    }
    let query = ListDatabases {
        prefix: Some("x-".to_owned()),
        limit: Some(1),
        ..ListDatabases::default()
    };
    let names = |all: Vec<Database>| Vec::from_iter(all.iter().map(|it| it.name.to_string()));
    let listed = b.admin().all_pages(query.clone()).await.expect("a list");
    assert_eq!(names(listed.databases), ["x-1", "x-2", "x-3"]);

    c.kill();
    let refused = a.admin().all_databases(false).await.expect_err("incomplete");
    assert!(refused.to_string().contains("these groups: c"), "{refused}");
    let partial = a
        .admin()
        .all_pages(ListDatabases {
            partial: true,
            ..query
        })
        .await
        .expect("a list");
    assert_eq!(
        (names(partial.databases), partial.missing_groups),
        (vec!["x-2".into(), "x-3".into()], vec![name("c")])
    );
    a.sql("y", "INSERT INTO ledger (n) VALUES (1)")
        .await
        .expect("written");
    for number in 0..10 {
        assert_ne!(
            create(&b, &format!("new-{number}"), None).await.group.as_str(),
            "c"
        );
    }
    a.db("fleet --forget d").await.expect_err("no such group");
    a.db("fleet --forget c").await.expect("forgotten");
    assert_eq!(a.admin().all_databases(false).await.expect("a list").len(), 13);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_without_tokens_gets_no_database_of_a_fleet_with_tokens() {
    let (root, auth) = (
        Root::new().await,
        "auth: {tokens: [{token: the-long-admin-token, admin: true}]}\n",
    );
    let guarded = member(&root, "a", "off", auth).await;
    let open = member(&root, "b", "off", "").await;
    let fleet = guarded.admin().fleet().await.expect("the fleet");
    let closed = Vec::from_iter(fleet.groups.iter().map(|it| it.closed.as_deref()));
    assert_eq!(
        closed,
        [None, Some("it does not require tokens, and group \"a\" does")]
    );
    for (number, url) in [guarded.url(), open.url()]
        .into_iter()
        .cycle()
        .take(10)
        .enumerate()
    {
        let admin = orion_api::client::Client::new(url, Some("the-long-admin-token")).expect("a client");
        let request = CreateDatabase::named(name(&format!("app-{number}")));
        let created = admin.create_database(&request).await.expect("created");
        assert_eq!(created.group.as_str(), "a");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_is_stored_by_one_server_of_a_fleet() {
    let root = Root::new().await;
    let (a, b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    let apply = async |site: &Site, spec: serde_json::Value| {
        let manifest = serde_json::json!({"apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
            "metadata": {"name": "app"}, "spec": spec});
        let applied = site.admin().apply_object("databases", "app", &manifest).await;
        applied.map(drop).map_err(|error| error.to_string())
    };
    let in_fleet = |name: &str| serde_json::json!({"fleet": {"name": name}});
    let refused = apply(&a, in_fleet("other")).await.expect_err("another fleet");
    assert!(refused.contains("is in the fleet \"main\""), "{refused}");
    apply(&a, in_fleet("main")).await.expect("applied");
    until(
        "the database exists",
        async || a.sql("app", "SELECT 1").await,
        |_| true,
    )
    .await;
    for spec in [in_fleet("main"), serde_json::json!({"groupRef": {"name": "a"}})] {
        let refused = apply(&b, spec).await.expect_err("on another server");
        assert!(refused.contains(a.url().trim_end_matches('/')), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_use_one_address_while_the_fleet_changes() {
    let root = Root::new().await;
    let (a, b, mut c) = tokio::join!(
        member(&root, "a", "auto", ""),
        member(&root, "b", "auto", ""),
        member(&root, "c", "auto", "")
    );
    let (address, writers) = (a.admin(), Writers::start(&mut SmallRng::seed_from_u64(1)));
    // The placer goes by reports that may be an interval old.
    let has_all = |it: &Fleet| it.groups.len() == 3;
    until("it knows all groups", async || address.fleet().await, has_all).await;
    let mut databases = Vec::new();
    for number in 0..18 {
        let created = create(&a, &format!("db{number:02}"), (number < 2).then_some("c")).await;
        databases.push((created, Arc::<Ledger>::default()));
        let target = |(database, ledger): &(Database, Arc<Ledger>)| Target {
            id: database.id,
            clients: vec![address.with_database(database.name.as_str())],
            ledger: Arc::clone(ledger),
        };
        writers.aim(databases.iter().map(target).collect()).await;
    }
    let groups = BTreeSet::from_iter(databases[2..].iter().map(|(it, _)| it.group.as_str()));
    assert!(groups.len() > 1, "the placer uses only {groups:?}");
    let ids = Vec::from_iter(databases.iter().map(|(it, _)| it.id));

    let settled = CancellationToken::new();
    let list = async {
        while !settled.is_cancelled() {
            let listed = address.all_databases(false).await.expect("a list");
            assert_eq!(Vec::from_iter(listed.iter().map(|it| it.id)), ids);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let change = async {
        let _ends_listing = settled.drop_guard_ref();
        let d = member(&root, "d", "auto", "").await;
        let is_filled =
            |it: &Fleet| it.plan.is_empty() && it.groups[3].databases >= 3 && it.groups[3].moving == 0;
        until(
            "the new group is filled",
            async || address.fleet().await,
            is_filled,
        )
        .await;
        a.db("groups drain b").await.expect("drained");
        d
    };
    let ((), d) = tokio::join!(list, change);
    assert_eq!(
        b.admin()
            .get_group(&name("b"))
            .await
            .expect("the group")
            .databases,
        0
    );
    for (database, _) in &databases[..2] {
        let found = address.get_database(&database.name).await.expect("found");
        assert_eq!(
            (found.group, found.epoch),
            (name("c"), database.epoch),
            "a person has placed it"
        );
    }

    fail_over(&a, "c", "d").await;
    c.kill();
    eventually("the lost group's database is served", async || {
        a.sql("db00", "SELECT count(*) FROM ledger").await
    })
    .await;
    let is_done = |it: &orion_api::admin::Group| {
        it.takeovers
            .iter()
            .any(|it| it.status == OperationStatus::Completed)
    };
    let taker = until(
        "the takeover ends",
        async || address.get_group(&name("d")).await,
        is_done,
    )
    .await;
    let complete_until_ms = taker.takeovers[0].complete_until_ms.expect("a time");

    writers.aim(Vec::new()).await;
    let listed = eventually("the list is whole", async || address.all_databases(false).await).await;
    assert_eq!(Vec::from_iter(listed.iter().map(|it| it.id)), ids);
    for (database, ledger) in &databases {
        let rows = address.with_database(database.name.as_str());
        let rows = rows
            .execute(
                orion_api::hrana::Statement::new(ledger::ROWS),
                &Default::default(),
            )
            .await;
        let number = |value| {
            if let Value::Integer(row) = value {
                row
            } else {
                panic!("{value:?}")
            }
        };
        let rows = Vec::from_iter(rows.expect("the rows").rows.into_iter().flatten().map(number));
        // The rebalancer may have moved a database again since it was taken over.
        let owners = root.owners(database.id).await;
        if owners.contains(&Cause::Promoted) {
            ledger.accept_loss(complete_until_ms, &rows);
        }
        let what = format!(
            "{} ({owners:?}, complete until {complete_until_ms})",
            database.name
        );
        ledger.check(&what, &rows, now_ms()..=now_ms());
        assert_eq!(writers.called_missing(database.id), None);
    }
    let own = ListDatabases {
        local: true,
        ..ListDatabases::default()
    };
    let mut served = Vec::new();
    for site in [&a, &b, &d] {
        served.extend(
            site.admin()
                .all_pages(own.clone())
                .await
                .expect("a list")
                .databases,
        );
    }
    served.sort_by(|a, b| a.name.cmp(&b.name));
    assert_eq!(
        Vec::from_iter(served.iter().map(|it| it.id)),
        ids,
        "one group serves each database"
    );
}

/// Enough for a takeover on demand.
const DATABASES: usize = 160;

async fn create_many(site: &Site) -> Vec<Database> {
    let (names, mut databases) = (
        Vec::from_iter((0..DATABASES).map(|number| format!("db{number}"))),
        Vec::new(),
    );
    for some in names.chunks(16) {
        databases.extend(
            join_all(
                some.iter()
                    .map(|database| create(site, database, Some(&site.group))),
            )
            .await,
        );
    }
    databases
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_takeover_serves_a_requested_database_first() {
    let root = Root::new().await;
    // Such a group adopts nothing, and takes each database like a large one.
    let without_packs = "materialize: {pack_bytes: 0}\n";
    let (mut a, b) = tokio::join!(
        member(&root, "a", "off", ""),
        member(&root, "b", "off", without_packs)
    );
    let databases = create_many(&a).await;
    let names = Vec::from_iter(databases.iter().map(|it| it.name.to_string()));
    fail_over(&b, "a", "b").await;
    b.store.make(crate::s3::FaultRates {
        slow: 100,
        ..Default::default()
    });
    a.kill();
    // The others are taken in the order of their ids.
    let last = databases
        .iter()
        .max_by_key(|it| it.id)
        .expect("a database")
        .name
        .as_str();
    eventually("a write", async || {
        b.sql(last, "INSERT INTO ledger (n) VALUES (1)").await
    })
    .await;
    let taken = b
        .admin()
        .get_group(&name("b"))
        .await
        .expect("the group")
        .databases;
    assert!(taken < DATABASES as u64 / 2, "{taken} were taken before it");

    // The next leader goes on with the same plan.
    let mut b = b;
    b.kill();
    b.reconnect();
    b.start().await;
    let is_done = |it: &orion_api::admin::Group| {
        it.takeovers
            .iter()
            .any(|it| it.status == OperationStatus::Completed)
    };
    b.until("the takeover ends", is_done).await;
    for database in &names {
        let rows = b
            .sql(database, "SELECT count(*) FROM ledger")
            .await
            .expect("served");
        assert_eq!(rows, Value::Integer((database == last).into()), "{database}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_heir_of_a_taker_continues_its_work() {
    let taken = lose_a_group_and_its_taker("materialize: {pack_bytes: 0}\n").await;
    assert!(taken < DATABASES as u64 / 2, "{taken} were taken");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn the_heir_of_an_adopter_continues_its_work() {
    lose_a_group_and_its_taker("").await;
}

/// Checks that a third group gets all databases. Returns how many the taker had when it was lost.
async fn lose_a_group_and_its_taker(configuration: &str) -> u64 {
    let root = Root::new().await;
    let (mut a, mut b, c) = tokio::join!(
        member(&root, "a", "off", configuration),
        member(&root, "b", "off", configuration),
        member(&root, "c", "off", configuration)
    );
    let databases = create_many(&a).await;
    fail_over(&c, "a", "b").await;
    fail_over(&c, "b", "c").await;
    b.store.make(crate::s3::FaultRates {
        slow: 100,
        ..Default::default()
    });
    a.destroy();
    let taken = b
        .until("the taker has begun", |it| it.databases > 0)
        .await
        .databases;
    b.destroy();

    let is_done = |it: &orion_api::admin::Group| {
        let done = it
            .takeovers
            .iter()
            .filter(|it| it.status == OperationStatus::Completed);
        done.count() == 2
    };
    c.until("both takeovers end", is_done).await;
    for database in &databases {
        let rows = c.sql(database.name.as_str(), "SELECT count(*) FROM ledger").await;
        assert_eq!(rows.expect("served"), Value::Integer(0), "{}", database.name);
    }
    let listed = eventually("the list is whole", async || c.admin().all_databases(false).await).await;
    assert_eq!(listed.len(), DATABASES);
    taken
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_database_with_lost_pages_holds_up_no_other_in_a_takeover_on_demand() {
    let root = Root::new().await;
    let flushes = "materialize: {flush_bytes: 65536, pack_bytes: 0}\n";
    let (mut a, b) = tokio::join!(member(&root, "a", "off", flushes), member(&root, "b", "off", ""));
    let mut databases = create_many(&a).await;
    // The databases with the lowest ids are checked before the takeover begins.
    databases.sort_by_key(|it| it.id);
    let (damaged, sound) = (&databases[DATABASES - 1], databases[0].name.as_str());
    let large = "CREATE TABLE large AS SELECT randomblob(1000000)";
    a.sql(damaged.name.as_str(), large).await.expect("written");
    let base = format!("db/{}/{:020}", damaged.id, 1);
    let is_stored = |it: &orion_api::admin::Metrics| it.storage.overlay_bytes < 1_000_000;
    until("it is flushed", async || a.admin().metrics().await, is_stored).await;
    fail_over(&b, "a", "b").await;
    a.destroy();
    std::fs::remove_dir_all(root.object(&base)).expect("deleted");

    let names_it = |it: &orion_api::admin::Group| {
        let mut reasons = it.takeovers.iter().filter_map(|it| it.reason.as_ref());
        reasons.any(|reason| reason.contains(&damaged.id.to_string()))
    };
    let group = b.until("the takeover names the lost database", names_it).await;
    assert_eq!(group.databases, DATABASES as u64 - 1);
    b.sql(sound, "INSERT INTO ledger (n) VALUES (1)")
        .await
        .expect("written");

    let mut recover = a.nodes[0].command("recover");
    recover.args(["--group-is-lost", "--drop-lost", damaged.name.as_str()]);
    crate::site::output(recover).await.expect("recovered");
    assert_eq!(b.took_over().await.databases, DATABASES as u64 - 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_growing_fleet_says_when_it_is_full() {
    let root = Root::new().await;
    let a = member(&root, "a", "plan", "limits: {databases: 10}\n").await;
    create(&a, "one", None).await;
    create(&a, "two", None).await;
    // Two databases in what counts as an hour leave room for four hours.
    let is_known = |it: &Fleet| {
        it.full_in_days
            .is_some_and(|days| (days * 24.0 - 4.0).abs() < 0.01)
    };
    until("the growth shows", async || a.admin().fleet().await, is_known).await;
    let exposition = a.admin().text("/metrics").await.expect("metrics");
    assert!(
        exposition.contains("\norion_fleet_days_until_full 0.16"),
        "{exposition}"
    );
    orion_testkit::monitoring::check_queries(&exposition, |metric| metric.starts_with("orion_fleet_"));
}
