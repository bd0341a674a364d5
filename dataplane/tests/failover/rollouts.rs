//! Rehearsals, rollouts, the comparison of schemas, and the views of a whole fleet.

use crate::actions::Api;
use crate::fleet::member;
use crate::site::{Root, Site, eventually, name, until, value};
use futures::{StreamExt, stream};
use orion_api::admin::{
    CreateDatabase, DatabaseOrder, FindingKind, Group, ROLLOUT_FORMAT, Rollout, RolloutOutcome, RolloutPlan,
    RolloutState, SearchDatabases, StartRollout,
};
use orion_api::client::{Client, SqlOptions};
use orion_api::{Kind, Value};
use orion_testkit::tier::pick;
use serde_json::json;
use std::collections::BTreeMap;
use tempfile::TempDir;

const FIRST: &str = "CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT);
CREATE TABLE orders (id INTEGER PRIMARY KEY, user INTEGER REFERENCES users ON DELETE CASCADE);
INSERT INTO users VALUES (1, 'a@example.com');";

/// Fails for a missing or repeated address, and empties `orders`.
const REBUILD: &str = "CREATE TABLE new_users (id INTEGER PRIMARY KEY, email TEXT NOT NULL UNIQUE);
INSERT INTO new_users SELECT * FROM users;
DROP TABLE users;
ALTER TABLE new_users RENAME TO users;
REPLACE INTO users SELECT id, lower(email) FROM users;";

const UNIQUE: &str = "CREATE UNIQUE INDEX emails ON users (email);";
const REPEAT: &str = "INSERT INTO users VALUES (2, 'a@example.com')";
const APPLIED: &str = "SELECT count(*) FROM _orion_migrations";

fn folder(files: &[&str]) -> TempDir {
    let folder = tempfile::tempdir().expect("a folder");
    for (index, sql) in files.iter().enumerate() {
        std::fs::write(folder.path().join(format!("{}_step.sql", index + 1)), sql).expect("a file");
    }
    folder
}

fn tenant(number: usize) -> String {
    format!("t{number:04}")
}

/// Creates tenants that have the first migration.
async fn tenants(site: &Site, numbers: std::ops::Range<usize>) {
    site.until("the group has the format", |it: &Group| {
        it.format_level >= ROLLOUT_FORMAT
    })
    .await;
    let client = site.admin();
    let create = async |number| {
        let request = CreateDatabase {
            group: Some(name(&site.group)),
            ..CreateDatabase::named(name(&tenant(number)))
        };
        client.create_database(&request).await.expect("created");
    };
    stream::iter(numbers).for_each_concurrent(16, create).await;
    let first = folder(&[FIRST]);
    site.db(&format!("migrate --all {}", first.path().display()))
        .await
        .expect("migrated");
}

/// The time limit starts anew with each hundred databases.
async fn reaches(client: &Client, rollout: &str, state: RolloutState) -> Rollout {
    let is_there =
        |it: &Rollout| it.state == state && (it.busy_groups.is_empty() || state == RolloutState::Running);
    let mut done = 0;
    loop {
        let read = async || client.get_rollout(&name(rollout)).await;
        let now = until(state.as_str(), read, |it| {
            is_there(it) || it.total.done() >= done + 100
        })
        .await;
        if is_there(&now) {
            return now;
        }
        done = now.total.done();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_names_the_four_tenants_and_changes_nothing() {
    let (root, count) = (Root::new().await, pick(100, 1000));
    let site = root.site("us").await;
    tenants(&site, 0..count).await;
    for (number, sql) in [
        (7, REPEAT),
        (41, REPEAT),
        (66, "INSERT INTO users VALUES (2, NULL)"),
        (93, "INSERT INTO orders VALUES (1, 1), (2, 1)"),
    ] {
        site.sql(&tenant(number), sql).await.expect("written");
    }
    let client = site.admin();
    let states = async || {
        let of = async |number| {
            let sum = client.checksum(&name(&tenant(number))).await.expect("a checksum");
            (sum.version, sum.checksum)
        };
        stream::iter(0..count).then(of).collect::<Vec<_>>().await
    };
    let usage = async || {
        let all = SearchDatabases {
            limit: Some(1000),
            ..SearchDatabases::default()
        };
        let all = client.search_databases(&all).await.expect("the list").databases;
        Vec::from_iter(
            all.into_iter()
                .map(|it| (it.database.name, it.requests, it.rows_read, it.rows_written)),
        )
    };
    let (before, used, files) = (states().await, usage().await, folder(&[FIRST, REBUILD]));

    let command = format!("migrate --all {} --rehearse", files.path().display());
    let error = site
        .db(&format!("{command} --name all"))
        .await
        .expect_err("findings");
    assert!(
        error.contains(&format!("3 of {count} databases would fail")),
        "{error}"
    );
    let report = client.rollout_report(&name("all")).await.expect("a report");
    let findings = report.iter().flat_map(|entry| {
        entry
            .findings
            .iter()
            .map(|it| (entry.database.as_str(), it.kind, it.rows))
    });
    assert_eq!(
        Vec::from_iter(findings),
        [
            ("t0007", FindingKind::Failure, 0),
            ("t0041", FindingKind::Failure, 0),
            ("t0066", FindingKind::Failure, 0),
            ("t0093", FindingKind::LostRows, 2),
        ]
    );
    let shown = site.orion("rollout get all").await.expect("shown");
    for part in [
        "UNIQUE constraint failed: new_users.email (SQLITE_CONSTRAINT); the file was rolled back\n  in t0007, t0041\n",
        "\"orders\" loses rows (2 rows)",
        "longest time",
    ] {
        assert!(shown.contains(part), "{shown}");
    }
    assert_eq!(usage().await, used);
    assert_eq!(states().await, before);

    let error = site
        .db(&format!("{command} --name all"))
        .await
        .expect_err("an old result");
    assert!(error.contains("has already run"), "{error}");

    // A sample has the largest database, and one of each schema.
    site.sql("t0050", "CREATE TABLE new_users (x)")
        .await
        .expect("drifted");
    site.sql("t0093", "INSERT INTO users VALUES (2, hex(randomblob(50000)))")
        .await
        .expect("grown");
    site.db(&format!("{command} --sample 5 --name some"))
        .await
        .expect_err("findings");
    let sample = client.get_rollout(&name("some")).await.expect("it exists");
    let named = Vec::from_iter(
        sample
            .findings
            .iter()
            .flat_map(|it| &it.examples)
            .map(|it| it.as_str()),
    );
    assert!(named.contains(&"t0050") && named.contains(&"t0093"), "{sample:?}");
    assert!(sample.total.skipped > count as u64 - 20, "{sample:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollout_survives_its_leader() {
    let (root, count) = (Root::new().await, pick(60, 1000));
    let mut site = root.site_with("us", 3, "", None).await;
    tenants(&site, 0..count).await;
    for database in ["t0010", "t0020", "t0030"] {
        site.sql(database, REPEAT).await.expect("written");
    }
    site.db("label t0055 ring=canary").await.expect("labelled");
    let version = site.database("t0040").await.version;
    let files = folder(&[FIRST, UNIQUE]);
    let start = format!(
        "migrate --all {} --name r --wave ring=canary --pause-between-waves --max-failures 1 --concurrency 1",
        files.path().display()
    );
    site.db(&start).await.expect("it pauses");
    let paused = reaches(&site.admin(), "r", RolloutState::Paused).await;
    assert_eq!((paused.waves[0].migrated, paused.total.done()), (1, 1));
    let error = site.orion("rollout resume r").await.expect_err("it stops");
    assert!(
        error.contains("more databases have failed than the limit of 1"),
        "{error}"
    );
    let stopped = reaches(&site.admin(), "r", RolloutState::Stopped).await;
    assert_eq!(
        (stopped.total.failed, stopped.total.selected()),
        (2, count as u64)
    );
    assert!(site.orion("status").await.expect("healthy").contains("stopped"));

    // These change while it is stopped.
    site.admin()
        .create_database(&CreateDatabase::named(name("late")))
        .await
        .expect("created");
    let before = site.admin().rollout_report(&name("r")).await.expect("a report");
    let canary = before
        .iter()
        .find(|it| it.database.as_str() == "t0055")
        .expect("it is there");
    site.db(&format!(
        "restore t0055 --in-place --at v{}",
        canary.version_before.expect("a version")
    ))
    .await
    .expect("restored");
    assert_eq!(site.sql("t0055", APPLIED).await.expect("read"), Value::Integer(1));
    for database in ["t0010", "t0020", "t0030"] {
        site.sql(database, "DELETE FROM users WHERE id = 2")
            .await
            .expect("repaired");
    }

    // Each leader dies between a migration and its record.
    for node in &mut site.nodes {
        node.kill();
        node.spawn_with(Some(("ORION_DIE_AT", "rollouts::after_migration:5".to_owned())));
    }
    site.start().await;
    let group = site
        .until("there is a leader", |it: &Group| it.leader.is_some())
        .await;
    let mut leader = 0;
    for (index, node) in site.nodes.iter().enumerate() {
        let own = Client::new(&node.url, None)
            .expect("a client")
            .get_group(&name("us"))
            .await;
        leader = if own.expect("the group").node == group.leader {
            index
        } else {
            leader
        };
    }
    // The reply may be lost with the leader.
    drop(site.orion("rollout resume r --detach").await);
    site.nodes[leader].exited().await;
    site.kill();
    site.start().await;
    let ended = reaches(&site.admin(), "r", RolloutState::Completed).await;
    assert_eq!(
        (ended.total.migrated, ended.total.selected()),
        (count as u64 + 1, count as u64 + 1)
    );
    let report = site.admin().rollout_report(&name("r")).await.expect("a report");
    assert_eq!(report.len(), count + 1);
    for entry in report {
        let database = entry.database.as_str();
        assert_eq!(entry.outcome, RolloutOutcome::Migrated, "{database}");
        assert_eq!(
            site.sql(database, APPLIED).await.expect("read"),
            Value::Integer(2),
            "{database}"
        );
        let before = entry.version_before.expect("a version");
        assert!(database != "t0040" || before == version, "{entry:?}");
        if database != "late" {
            assert_eq!(
                site.sql(&format!("{database}@v{before}"), APPLIED)
                    .await
                    .expect("read"),
                Value::Integer(1),
                "{database}"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_is_migrated_searched_and_compared_through_one_server() {
    let root = Root::new().await;
    let (a, mut b) = tokio::join!(member(&root, "a", "off", ""), member(&root, "b", "off", ""));
    tenants(&a, 0..6).await;
    tenants(&b, 6..12).await;
    let (client, files) = (a.admin(), folder(&[FIRST, UNIQUE]));
    let start = format!(
        "migrate --all {} --name r --wave 10% --pause-between-waves",
        files.path().display()
    );
    a.db(&start).await.expect("it pauses");
    assert_eq!(
        reaches(&b.admin(), "r", RolloutState::Paused)
            .await
            .total
            .migrated,
        2
    );
    let report = client.rollout_report(&name("r")).await.expect("a report");
    let waiting = (0..6)
        .map(tenant)
        .find(|it| report.iter().all(|entry| entry.database.as_str() != it));
    let waiting = waiting.expect("one is left");
    a.db(&format!("move {waiting} --target-group b"))
        .await
        .expect("moved");
    b.orion("rollout resume r").await.expect("it ends");
    assert_eq!(
        client
            .get_rollout(&name("r"))
            .await
            .expect("it exists")
            .total
            .migrated,
        12
    );
    let error = a
        .db(&start.replace("10%", "20%"))
        .await
        .expect_err("another plan");
    assert!(error.contains("choose another name"), "{error}");

    a.db("diff --all --exit-code").await.expect("one schema");
    a.sql("t0009", "ALTER TABLE users ADD COLUMN note TEXT")
        .await
        .expect("drifted");
    a.sql("t0009", "UPDATE users SET note = hex(randomblob(50000))")
        .await
        .expect("grown");
    for command in ["diff --all", "diff t0001 t0009"] {
        let shown = a.db(command).await.expect("compared");
        assert!(
            shown.contains("t0009") && shown.contains("changed table users\n  + note TEXT"),
            "{shown}"
        );
    }
    a.db("diff --all --exit-code").await.expect_err("two schemas");
    let largest = SearchDatabases {
        order: DatabaseOrder::Size,
        limit: Some(1),
        ..SearchDatabases::default()
    };
    let found = client.search_databases(&largest).await.expect("found");
    assert_eq!(
        (found.total, found.databases[0].database.name.as_str()),
        (12, "t0009")
    );
    let status = a.orion("status").await.expect("healthy");
    assert!(
        status.contains("Databases: 12.") && status.matches("healthy").count() == 2,
        "{status}"
    );
    assert_eq!(a.orion("group list").await, a.db("groups list").await);

    // A partial answer says so.
    b.kill();
    assert_eq!(
        client
            .search_databases(&largest)
            .await
            .expect("found")
            .missing_groups,
        [name::<orion_api::GroupName>("b")]
    );
    for result in [a.db("diff --all").await, a.orion("status").await] {
        let error = result.expect_err("a group is missing");
        assert!(
            error.contains("does not answer") || error.contains("cannot be reached"),
            "{error}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_manifest_declares_a_rollout() {
    let root = Root::new().await;
    let site = root.site("us").await;
    tenants(&site, 0..5).await;
    site.sql("t0003", REPEAT).await.expect("written");
    for label in ["t0001 plan=pro ring=canary", "t0002 plan=pro", "t0003 plan=pro"] {
        site.db(&format!("label {label}")).await.expect("labelled");
    }
    let client = site.admin();
    let set_files = async |files: &[&str]| {
        let data = BTreeMap::from_iter(
            files
                .iter()
                .zip(1..)
                .map(|(sql, number)| (format!("{number}_step.sql"), sql)),
        );
        let object =
            json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "schema"}, "data": data});
        client
            .apply_object("configmaps", "schema", &object)
            .await
            .expect("applied");
    };
    let mut object = json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "MigrationRollout", "metadata": {"name": "pro"},
        "spec": {
            "groupRef": {"name": "us"}, "migrations": {"configMap": {"name": "schema"}},
            "selector": {"matchLabels": {"plan": "pro"}}, "waves": [{"matchLabels": {"ring": "canary"}}],
            "pauseBetweenWaves": true, "rehearse": true,
        }
    });
    let reaches = async |object: &serde_json::Value, phase: &str| {
        client
            .apply_object("migrationrollouts", "pro", object)
            .await
            .expect("applied");
        let is_there = |it: &serde_json::Value| {
            it["status"]["phase"] == phase
                && it["status"]["observedGeneration"] == it["metadata"]["generation"]
        };
        until(
            phase,
            async || client.get_object("migrationrollouts", "pro").await,
            is_there,
        )
        .await["status"]
            .take()
    };
    assert_eq!(
        reaches(&object, "Pending").await["message"],
        "ConfigMap schema does not exist"
    );
    set_files(&[FIRST, UNIQUE]).await;
    assert_eq!(
        reaches(&object, "Failed").await["findings"][0]["examples"],
        "t0003"
    );
    object["spec"]["rehearse"] = false.into();
    let paused = reaches(&object, "Paused").await;
    assert_eq!(
        (&paused["done"], &paused["waves"][0]["migrated"]),
        (&json!("1/3"), &json!(1))
    );
    object["spec"]["resume"] = "1".into();
    assert_eq!(
        reaches(&object, "Stopped").await["conditions"][1]["type"],
        "Stalled"
    );
    site.sql("t0003", "DELETE FROM users WHERE id = 2")
        .await
        .expect("repaired");
    object["spec"]["resume"] = "2".into();
    assert_eq!(
        reaches(&object, "Completed").await["message"],
        "3 databases have 2_step.sql"
    );
    assert_eq!(site.sql("t0000", APPLIED).await.expect("read"), Value::Integer(1));

    set_files(&[FIRST, UNIQUE, "CREATE TABLE notes (x);"]).await;
    let next = reaches(&object, "Paused").await["rollout"].take();
    client
        .delete_object("migrationrollouts", "pro")
        .await
        .expect("deleted");
    eventually("the object is gone", async || {
        client
            .get_object("migrationrollouts", "pro")
            .await
            .err()
            .ok_or(())
    })
    .await;
    let next = client.get_rollout(&name(next.as_str().expect("a name"))).await;
    assert_eq!(next.expect("it exists").state, RolloutState::Cancelled);
}

#[tokio::test(flavor = "multi_thread")]
async fn only_an_admin_reaches_rollouts_and_the_status() {
    let root = Root::new().await;
    let tokens =
        "auth: {tokens: [{token: the-long-admin-token, admin: true}, {token: the-long-client-token}]}\n";
    let site = root
        .site_with("us", 1, tokens, Some("the-long-admin-token".to_owned()))
        .await;
    tenants(&site, 0..1).await;
    let client = Client::new(site.url(), Some("the-long-client-token")).expect("a client");
    value(&client.with_database("t0000"), APPLIED, &SqlOptions::default())
        .await
        .expect("a client's read");
    let request = StartRollout {
        files: [("1_step.sql".to_owned(), FIRST.to_owned())].into(),
        plan: RolloutPlan::default(),
        ..StartRollout::default()
    };
    let refusals = [
        client.start_rollout(&name("r"), &request).await.err(),
        client.list_rollouts().await.err(),
        client.status().await.err(),
        client.search_databases(&SearchDatabases::default()).await.err(),
    ];
    assert_eq!(
        refusals.map(|error| Some(error?.kind())),
        [Some(Kind::Forbidden); 4]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_schema_only_branch_has_the_definitions_and_no_trace_of_a_row() {
    let root = Root::new().await;
    let site = root.site("us").await;
    tenants(&site, 0..1).await;
    for sql in [
        "CREATE VIRTUAL TABLE texts USING fts5(body)",
        "CREATE VIEW emails AS SELECT email FROM users",
        "CREATE TRIGGER added AFTER INSERT ON users BEGIN INSERT INTO texts VALUES (new.email); END",
        "INSERT INTO users VALUES (2, 'confidential')",
        "PRAGMA user_version = 7",
    ] {
        site.sql("t0000", sql).await.expect(sql);
    }
    site.db("branch t0000 empty --schema-only")
        .await
        .expect("branched");
    site.db("diff t0000 empty --exit-code")
        .await
        .expect("the same schema");
    let files = tempfile::tempdir().expect("a folder");
    let file = files.path().join("empty.db");
    site.db(&format!("export empty {}", file.display()))
        .await
        .expect("exported");
    assert!(memchr::memmem::find(&std::fs::read(file).expect("a file"), b"confidential").is_none());
    site.sql("empty", "INSERT INTO users VALUES (1, 'fresh')")
        .await
        .expect("written");
    for (sql, number) in [
        ("SELECT count(*) FROM emails", 1),
        ("SELECT count(*) FROM texts('fresh OR confidential')", 1),
        ("PRAGMA user_version", 7),
        (APPLIED, 1),
    ] {
        assert_eq!(
            site.sql("empty", sql).await.expect(sql),
            Value::Integer(number),
            "{sql}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_define_and_list_actions() {
    let root = Root::new().await;
    let site = root
        .site_with("us", 1, "webhooks: {urls: ['http://127.0.0.1:9/']}\n", None)
        .await;
    site.create("app", 1).await;
    site.sql("app", "PRAGMA change_feed = on").await.expect("on");
    for command in [
        "procedures set app add INSERT\tINTO\tt(id)\tVALUES(:id);SELECT\tcount(*)\tFROM\tt",
        "procedures call app add --args {\"id\":7}",
        "schedules set app later --procedure add --at 2099-01-01T00:00:00Z --args {\"id\":8}",
        "schedules pause app later",
        "webhooks set app hook http://127.0.0.1:9/in --table t",
    ] {
        site.db(command).await.expect(command);
    }
    assert_eq!(
        site.sql("app", "SELECT max(id) FROM t").await.expect("read"),
        Value::Integer(7)
    );
    let stored = Api::at(site.url(), None).ok("GET /app/schedules/later", "").await;
    assert_eq!(stored["definition"]["args"], json!({"id": 8}));
    for (kind, row) in [
        ("procedures", "add"),
        ("schedules", "paused"),
        ("webhooks", "127.0.0.1:9/in"),
    ] {
        let listed = site.db(&format!("{kind} list app")).await.expect("listed");
        assert!(listed.contains(row), "{listed}");
    }
    site.db("webhooks delete app hook").await.expect("deleted");
    site.db("webhooks get app hook").await.expect_err("it is gone");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_resume_after_the_end_tries_only_the_failed_databases() {
    let root = Root::new().await;
    let site = root.site("us").await;
    tenants(&site, 0..2).await;
    site.sql("t0001", REPEAT).await.expect("written");
    let (files, version) = (folder(&[FIRST, UNIQUE]), site.database("t0000").await.version);
    let start = format!(
        "migrate --all {} --name r --max-failures 1",
        files.path().display()
    );
    site.db(&start).await.expect_err("one fails");
    for target in ["copy", "--in-place"] {
        site.db(&format!("restore t0000 {target} --at v{version}"))
            .await
            .expect("restored");
    }
    site.sql("t0001", "DELETE FROM users WHERE id = 2")
        .await
        .expect("repaired");
    site.orion("rollout resume r").await.expect("it ends");
    for (database, files) in [("t0000", 1), ("copy", 1), ("t0001", 2)] {
        assert_eq!(
            site.sql(database, APPLIED).await.expect("read"),
            Value::Integer(files),
            "{database}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rehearsal_tells_losses_from_renames() {
    let root = Root::new().await;
    let site = root.site("us").await;
    tenants(&site, 0..1).await;
    site.sql("t0000", "INSERT INTO users VALUES (2, 'b@example.com')")
        .await
        .expect("written");
    site.sql(
        "t0000",
        "CREATE VIRTUAL TABLE texts USING fts5(email, content=users, content_rowid=id)",
    )
    .await
    .expect("created");
    for (sql, cause) in [
        (
            "ALTER TABLE orders RENAME user TO buyer; ALTER TABLE orders RENAME TO sales",
            "",
        ),
        ("UPDATE users SET email = upper(email)", ""),
        (
            "UPDATE users SET email = NULL WHERE id = 2",
            "loses values to NULL",
        ),
        (
            "ALTER TABLE users DROP email; ALTER TABLE users ADD email NOT NULL DEFAULT ''",
            "gets the same value in all rows",
        ),
        (
            "DROP TABLE orders; ALTER TABLE users RENAME TO people",
            "\"texts\" can no longer be read",
        ),
    ] {
        let files = folder(&[FIRST, sql]);
        let outcome = site
            .db(&format!("migrate t0000 {} --rehearse", files.path().display()))
            .await;
        let found = site
            .admin()
            .list_rollouts()
            .await
            .expect("listed")
            .rollouts
            .remove(0)
            .findings;
        assert_eq!(outcome.is_ok(), cause.is_empty(), "{sql}: {found:?}");
        assert!(
            found.iter().all(|group| group.finding.cause.contains(cause)),
            "{sql}: {found:?}"
        );
    }
}
