//! Moves by manifests, between the groups of one server.

use crate::manifests::{database, group, printed, run};
use crate::running::{Running, config};
use orion_api::Value as Sql;
use orion_api::admin::{ChangePlacement, DatabaseState};
use orion_api::hrana::Statement;
use serde_json::{Value, json};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

pub const DATABASES: &str = "databases";
pub const GROUPS: &str = "replicationgroups";
pub const MOVES: &str = "placementmoves";

async fn start(dir: &Path) -> Running {
    let server = Running::start(config(dir, "more_groups: [eu, us]\n")).await;
    server.expect("it starts")
}

/// A server with a Ready Database `app` in the group `default`.
pub async fn with_app(dir: &Path, spec: Value) -> Running {
    let server = start(dir).await;
    server.apply(&database("app", spec)).await;
    server.until_phase("app", "Ready").await;
    server.run("app", "CREATE TABLE t (v)").await.expect("it serves");
    server
}

/// A move of `app` to `eu`, with these fields of the spec added or replaced.
pub fn placement_move(name: &str, more: Value) -> Value {
    let mut spec = json!({"databaseRef": {"name": "app"}, "target": {"name": "eu"}});
    for (key, value) in more.as_object().expect("a map") {
        spec[key] = value.clone();
    }
    json!({"apiVersion": "orion-db.dev/v1alpha1", "kind": "PlacementMove", "metadata": {"name": name}, "spec": spec})
}

pub fn default_group(more: Value) -> Value {
    let mut object = group(1);
    for (key, value) in more.as_object().expect("a map") {
        object["spec"][key] = value.clone();
    }
    object
}

pub fn condition<'a>(object: &'a Value, type_: &str) -> &'a Value {
    let mut conditions = object["status"]["conditions"].as_array().into_iter().flatten();
    conditions
        .find(|condition| condition["type"] == type_)
        .unwrap_or(&Value::Null)
}

impl Running {
    pub async fn until_move(&self, name: &str, phase: &str) -> Value {
        self.until(MOVES, name, phase, |object| object["status"]["phase"] == phase)
            .await
    }

    pub async fn until_reason(&self, (kind, name): (&str, &str), type_: &str, reason: &str) -> Value {
        self.until(kind, name, reason, |object| {
            condition(object, type_)["reason"] == reason
        })
        .await
    }

    /// Waits until the Database `app` is Ready in this group and epoch.
    pub async fn until_app_is_in(&self, group: &str, epoch: u64) -> Value {
        let is_there = |object: &Value| {
            let status = &object["status"];
            status["group"]["name"] == group && status["epoch"] == epoch && status["phase"] == "Ready"
        };
        self.until(DATABASES, "app", group, is_there).await
    }

    async fn owner_of(&self, name: &str) -> String {
        let found = self.client.get_database(&name.parse().expect("a name")).await;
        found.expect("it exists").group.to_string()
    }

    /// Inserts into `app` while `action` runs. Every insert must succeed, and be there afterwards.
    async fn under_load(&self, action: impl Future<Output = ()>) {
        let (is_over, mut inserted) = (AtomicBool::new(false), 0);
        let writes = async {
            while !is_over.load(Ordering::Relaxed) {
                self.run("app", "INSERT INTO t VALUES (1)")
                    .await
                    .expect("no write fails");
                inserted += 1;
            }
        };
        tokio::join!(writes, async {
            action.await;
            is_over.store(true, Ordering::Relaxed);
        });
        let rows = self
            .run("app", "SELECT count(*) FROM t")
            .await
            .expect("it serves");
        assert_eq!(rows, [[Sql::Integer(inserted)]]);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_placement_move_takes_the_database_and_its_object_along() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({"deletionPolicy": "Delete"})).await;
    let manifest = placement_move("to-eu", json!({}));
    std::fs::write(dir.path().join("move.yaml"), manifest.to_string()).expect("written");
    let orion = async |line: &str| printed(&run(&server.url(), dir.path(), line).await);
    server
        .under_load(async {
            assert_eq!(orion("apply -f move.yaml").await, "placementmove/to-eu created\n");
            server.until_move("to-eu", "Completed").await;
        })
        .await;
    let status = server.until_move("to-eu", "Completed").await["status"].take();
    let steps = status["history"].as_array().expect("a history").iter();
    let phases: Vec<&Value> = steps.map(|step| &step["phase"]).collect();
    assert_eq!(phases, ["Planned", "Fenced", "Switching", "Completed"]);
    assert!(
        status["pause"].is_string() && status["attempts"].is_number(),
        "{status:#}"
    );
    let listed = orion("get pm").await;
    let row: Vec<&str> = listed.lines().nth(1).expect("a row").split_whitespace().collect();
    assert_eq!(
        row[..5],
        ["to-eu", "app", "default", "eu", "Completed"],
        "{listed}"
    );
    assert_eq!(orion("delete pm to-eu").await, "placementmove/to-eu deleted\n");
    server.stop().await;

    let server = start(dir.path()).await;
    let object = server.until_app_is_in("eu", 2).await;
    assert_eq!(condition(&object, "PlacementMatchesSpec")["reason"], "Moved");
    assert_eq!(
        server
            .client
            .list_objects(DATABASES)
            .await
            .expect("a list")
            .items
            .len(),
        1
    );
    server
        .client
        .delete_object(DATABASES, "app")
        .await
        .expect("it is marked");
    server.until_gone(DATABASES, "app").await;
    let dropped = server
        .client
        .get_database(&"app".parse().expect("a name"))
        .await
        .expect("a tombstone");
    assert_eq!(
        (dropped.state, dropped.group.as_str()),
        (DatabaseState::Dropped, "eu")
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_group_ref_moves_a_database_and_enforce_brings_it_back() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({})).await;
    let app = (DATABASES, "app");
    server
        .under_load(async {
            server
                .apply(&database("app", json!({"groupRef": {"name": "absent"}})))
                .await;
            server
                .until_reason(app, "PlacementMatchesSpec", "GroupMissing")
                .await;
            server
                .apply(&database("app", json!({"groupRef": {"name": "us"}})))
                .await;
            let moved = server.until_app_is_in("us", 2).await;
            assert_eq!(moved["status"]["handledGroupRef"]["name"], "us");
            server
                .apply(&placement_move("away", json!({"ttlAfterFinished": "0s"})))
                .await;
            server.until_app_is_in("eu", 3).await;
            server.until_gone(MOVES, "away").await;
            let enforced = json!({"groupRef": {"name": "us"}, "placement": "Enforce"});
            server.apply(&database("app", enforced)).await;
            server.until_app_is_in("us", 4).await;
        })
        .await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_can_be_changed_while_its_database_moves() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({})).await;
    let uid = server.until_phase("app", "Ready").await["metadata"]["uid"].take();
    let mut connections = 0;
    for (number, target) in ["eu", "us", "default", "eu"].into_iter().enumerate() {
        let name = format!("move-{number}");
        server
            .apply(&placement_move(&name, json!({"target": {"name": target}})))
            .await;
        let is_over = AtomicBool::new(false);
        let changes = async {
            while !is_over.load(Ordering::Relaxed) {
                connections += 1;
                server
                    .apply(&database("app", json!({"limits": {"connections": connections}})))
                    .await;
                let items = server.client.list_objects(DATABASES).await.expect("a list").items;
                assert!(
                    matches!(&items[..], [only] if only["metadata"]["uid"] == uid),
                    "{items:#?}"
                );
            }
        };
        tokio::join!(changes, async {
            server.until_move(&name, "Completed").await;
            is_over.store(true, Ordering::Relaxed);
        });
    }
    server.until_phase("app", "Ready").await;
    let made = server
        .client
        .get_database(&"app".parse().expect("a name"))
        .await
        .expect("it exists");
    assert_eq!(
        (made.group.as_str(), made.limits.streams),
        ("eu", Some(connections))
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_is_refused_repaired_and_cancelled_with_the_reason() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({})).await;
    let orphan = placement_move("orphan", json!({"databaseRef": {"name": "absent"}}));
    assert!(
        server
            .refusal(&orphan)
            .await
            .contains("there is no databases/absent")
    );
    server
        .apply(&placement_move(
            "late",
            json!({"target": {"name": "absent"}, "timeout": "1s"}),
        ))
        .await;
    let late = server.until_move("late", "Failed").await;
    assert_eq!(condition(&late, "Accepted")["reason"], "GroupMissing");

    // An open transaction keeps the move in the phase Planned.
    let mut stream = server.client.with_database("app").stream();
    for sql in ["BEGIN IMMEDIATE", "INSERT INTO t VALUES (1)"] {
        stream.execute(Statement::new(sql)).await.expect(sql);
    }
    let mut held = placement_move("held", json!({"drainTimeout": "1m"}));
    server.apply(&held).await;
    server.until_move("held", "Planned").await;
    for (id, phase, outcome) in [("1", "Planned", "AsWished"), ("2", "Switching", "Refused")] {
        held["spec"]["repair"] = json!({"id": id, "phase": phase});
        server.apply(&held).await;
        let repaired = server
            .until(MOVES, "held", id, |object| {
                object["status"]["handledRepair"] == id
            })
            .await;
        let last = repaired["status"]["history"]
            .as_array()
            .and_then(|steps| steps.last());
        assert_eq!(last.expect("a step")["reason"], outcome, "{repaired:#}");
    }
    held["spec"]["cancel"] = true.into();
    server.apply(&held).await;
    server.until_move("held", "Cancelled").await;
    stream
        .execute(Statement::new("COMMIT"))
        .await
        .expect("the transaction is still open");
    assert_eq!(server.owner_of("app").await, "default");

    let plain = server.create("plain").await;
    let unmanaged = json!({"databaseRef": null, "unmanaged": {"group": "default", "databaseId": plain.id}});
    server.apply(&placement_move("plain", unmanaged)).await;
    server.until_move("plain", "Completed").await;
    assert_eq!(server.owner_of("plain").await, "eu");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drain_empties_a_group_and_enforce_waits_for_its_end() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_app(dir.path(), json!({"placement": "Enforce"})).await;
    server.create("plain").await;
    let default = (GROUPS, "default");
    server.apply(&default_group(json!({"drain": true}))).await;
    let blocked = server.until_reason(default, "Drained", "DrainBlocked").await;
    assert_eq!(blocked["status"]["phase"], "Draining");
    server.apply(&database("late", json!({}))).await;
    server
        .until_reason((DATABASES, "late"), "Ready", "GroupClosed")
        .await;
    server
        .under_load(async {
            let standbys = json!({"standbyGroups": [{"name": "absent"}, {"name": "us"}]});
            server
                .apply(&default_group(json!({"drain": true, "failover": standbys})))
                .await;
            server.until_reason(default, "Drained", "AsWished").await;
            server.until_app_is_in("us", 2).await;
            server
                .until_reason((DATABASES, "app"), "PlacementMatchesSpec", "GroupClosed")
                .await;
            server.apply(&default_group(json!({}))).await;
            server.until_app_is_in("default", 3).await;
        })
        .await;
    server.until_phase("late", "Ready").await;
    assert_eq!(server.owner_of("plain").await, "us");

    // A drain that the CLI starts outlasts a reconcile of the manifest.
    let (name, by_hand) = (
        "default".parse().expect("a name"),
        ChangePlacement {
            drain: Some(true),
            ..ChangePlacement::default()
        },
    );
    server
        .client
        .change_placement(&name, &by_hand)
        .await
        .expect("it is taken");
    server
        .apply(&default_group(json!({"limits": {"databases": 99}})))
        .await;
    let seen = server.until_reason(default, "Drained", "DrainBlocked").await;
    assert_eq!(seen["status"]["handledDrain"], Value::Null);
    let settings = server
        .client
        .get_group(&name)
        .await
        .expect("it exists")
        .placement
        .expect("it has moves");
    assert_eq!((settings.drain, settings.concurrent_moves), (true, 4));
    server.stop().await;
}
