//! Manifests on a server without a cluster: by the API, and by `orion apply`, `get`, `describe` and `delete`.

use crate::away;
use crate::running::{Running, TIMEOUT, config, output_of};
use axum::http::StatusCode;
use axum::routing::get;
use orion_api::Kind;
use orion_api::admin::Outcome;
use serde_json::{Value, json};
use sha2::{Digest, Sha256};
use std::path::Path;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, Semaphore};

const DATABASES: &str = "databases";
const GROUPS: &str = "replicationgroups";

pub fn database(name: &str, spec: Value) -> Value {
    let mut wish = json!({"groupRef": {"name": "default"}});
    for (key, value) in spec.as_object().expect("a map") {
        wish[key] = value.clone();
    }
    json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": name}, "spec": wish
    })
}

pub fn group(voters: u32) -> Value {
    json!({
        "apiVersion": "orion-db.dev/v1alpha1", "kind": "ReplicationGroup", "metadata": {"name": "default"},
        "spec": {
            "memberSets": [{"name": "a", "replicas": voters, "storage": {"size": "10Gi"}}],
            "objectStore": {"url": "file:///objects"}
        }
    })
}

impl Running {
    pub async fn apply(&self, object: &Value) -> Outcome {
        self.try_apply(object).await.expect("it is taken")
    }

    async fn try_apply(&self, object: &Value) -> Result<Outcome, orion_api::client::Error> {
        let kind = match object["kind"].as_str() {
            Some("Database") => DATABASES,
            Some("PlacementMove") => "placementmoves",
            Some("ConfigMap") => "configmaps",
            _ => GROUPS,
        };
        let name = object["metadata"]["name"].as_str().expect("a name");
        let applied = self.client.apply_object(kind, name, object).await?;
        Ok(applied.outcome)
    }

    pub async fn refusal(&self, object: &Value) -> String {
        let error = self.try_apply(object).await.expect_err("it is refused");
        assert_eq!(error.kind(), Kind::Invalid, "{error}");
        error.to_string()
    }

    /// Waits until an object satisfies the condition.
    pub async fn until(&self, kind: &str, name: &str, what: &str, wished: impl Fn(&Value) -> bool) -> Value {
        let end = Instant::now() + TIMEOUT;
        loop {
            let object = self.client.get_object(kind, name).await.expect("it is there");
            if wished(&object) {
                return object;
            }
            assert!(Instant::now() < end, "{kind}/{name}: {what}: {object:#}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub async fn until_phase(&self, name: &str, phase: &str) -> Value {
        let is_so = |object: &Value| {
            object["status"]["phase"] == phase
                && object["status"]["observedGeneration"] == object["metadata"]["generation"]
        };
        self.until(DATABASES, name, phase, is_so).await
    }

    pub async fn until_gone(&self, kind: &str, name: &str) {
        let end = Instant::now() + TIMEOUT;
        while self.client.get_object(kind, name).await.is_ok() {
            assert!(Instant::now() < end, "{kind}/{name} is not gone");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_is_made_changed_left_alone_adopted_and_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    let wish = database("app", json!({"limits": {"size": "64Mi"}}));
    assert_eq!(server.apply(&wish).await, Outcome::Created);
    let object = server.until_phase("app", "Ready").await;
    let made = server
        .client
        .get_database(&"app".parse().expect("a name"))
        .await
        .expect("made");
    assert_eq!(object["status"]["databaseId"], made.id.to_string());
    assert_eq!(
        object["status"]["endpoint"],
        made.endpoint.clone().expect("it has one")
    );
    assert_eq!(
        object["spec"]["deletionPolicy"], "Retain",
        "defaults are filled in"
    );
    assert_eq!(made.limits.size_bytes, Some(64 << 20));
    server.run("app", "CREATE TABLE t (v)").await.expect("it serves");

    // What was printed can be applied again, and is no change.
    assert_eq!(server.apply(&object).await, Outcome::Unchanged);
    assert_eq!(server.apply(&wish).await, Outcome::Unchanged);
    let larger = database("app", json!({"limits": {"size": "128Mi"}}));
    assert_eq!(server.apply(&larger).await, Outcome::Configured);
    let object = server.until_phase("app", "Ready").await;
    assert_eq!(object["metadata"]["generation"], 2);
    let changed = server.client.get_database(&made.name).await.expect("there");
    assert_eq!(
        (changed.id, changed.limits.size_bytes),
        (made.id, Some(128 << 20))
    );

    // Retain: the object goes, the data stays; the next object of this name is not silently given it.
    server
        .client
        .delete_object(DATABASES, "app")
        .await
        .expect("deleted");
    server.until_gone(DATABASES, "app").await;
    server
        .run("app", "SELECT * FROM t")
        .await
        .expect("the data stays");
    server.apply(&wish).await;
    let refused = server.until_phase("app", "Failed").await;
    let why = refused["status"]["message"].as_str().unwrap_or_default();
    assert!(
        why.contains(&made.id.to_string()),
        "it says how to have it: {refused:#}"
    );
    let adopting = database(
        "app",
        json!({"adopt": made.id.to_string(), "deletionPolicy": "Delete"}),
    );
    server.apply(&adopting).await;
    let adopted = server.until_phase("app", "Ready").await;
    assert_eq!(
        adopted["metadata"]["finalizers"],
        json!(["orion-db.dev/finalizer"])
    );

    let over_quota = json!({"name": "app", "adopt": "Existing", "deletionPolicy": "Delete"});
    server.apply(&database("greedy", over_quota)).await;
    let refused = server.until_phase("greedy", "Failed").await;
    let why = refused["status"]["message"].as_str().unwrap_or_default();
    assert!(why.contains("another Database object manages"), "{refused:#}");
    // An object that is called otherwise from now on: the data goes over, whatever the old one says.
    let deleted = server.client.delete_object(DATABASES, "app").await;
    deleted.expect("marked");
    server.until_gone(DATABASES, "app").await;
    let taken = server.until_phase("greedy", "Ready").await;
    assert_eq!(taken["status"]["databaseId"], made.id.to_string());
    server.run("app", "SELECT * FROM t").await.expect("it stays");

    // Delete: the data goes first.
    let deleted = server.client.delete_object(DATABASES, "greedy").await;
    deleted.expect("marked");
    server.until_gone(DATABASES, "greedy").await;
    let error = server
        .run("app", "SELECT * FROM t")
        .await
        .expect_err("it was dropped");
    assert_eq!(error.kind(), Kind::NotFound);
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_request_is_durable_once_it_is_acknowledged() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    // At once after each other: nothing of it is carried out in between, or all of it.
    for name in ["kept", "new"] {
        if name == "kept" {
            server.apply(&database(name, json!({}))).await;
            server.until_phase(name, "Ready").await;
        }
        server
            .apply(&database(name, json!({"deletionPolicy": "Delete"})))
            .await;
        server
            .client
            .delete_object(DATABASES, name)
            .await
            .expect("marked");
        server.until_gone(DATABASES, name).await;
        let left = server.client.all_databases(false).await.expect("a list");
        assert!(left.is_empty(), "{name} is gone with its object: {left:?}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocked_deletion_says_why_and_can_be_cancelled() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    let wish = database("app", json!({"deletionPolicy": "Delete"}));
    server.apply(&wish).await;
    server.until_phase("app", "Ready").await;
    let objects = dir.path().join("objects");
    away::replace_by_file(&objects);
    server
        .client
        .delete_object(DATABASES, "app")
        .await
        .expect("marked");
    let says = |object: &Value| {
        let why = object["status"]["message"].as_str().unwrap_or_default();
        why.contains("the object store request failed")
    };
    server.until(DATABASES, "app", "it says why", says).await;
    let other = database("app", json!({"deletionPolicy": "Delete", "readPolicy": "Local"}));
    let error = server.try_apply(&other).await.expect_err("it is being deleted");
    assert_eq!(error.kind(), Kind::Conflict, "{error}");
    server
        .apply(&database("app", json!({"deletionPolicy": "Retain"})))
        .await;
    server.until_gone(DATABASES, "app").await;
    away::bring_back(&objects);
    server.run("app", "SELECT 1").await.expect("its data stayed");
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_rotation_request_says_how_tokens_are_made_without_the_operator() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    let mut wish = database("app", json!({}));
    wish["metadata"]["annotations"] = json!({"orion-db.dev/rotate-token": "1"});
    server.apply(&wish).await;
    let object = server.until_phase("app", "Ready").await;
    let conditions = object["status"]["conditions"].as_array().expect("a list");
    let said = conditions.iter().find(|one| one["type"] == "TokensRotated");
    let said = said.expect("it is said");
    assert_eq!(
        (&said["status"], &said["reason"]),
        (&json!("False"), &json!("NotSupported"))
    );
    let message = said["message"].as_str().expect("a text");
    assert!(message.contains("orion db set-token-keys"), "{message}");
    server.stop().await;
}

/// One that expects this text there.
pub fn with_script(name: &str, url: &str, text: &str) -> Value {
    let sum: String = Sha256::digest(text)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect();
    database(name, json!({"source": {"sqlDump": {"url": url, "sha256": sum}}}))
}

/// Serves these texts until the test is over, and says where.
pub async fn files(texts: &'static [(&'static str, &'static str)]) -> String {
    let mut routes = axum::Router::new();
    for (path, text) in texts {
        routes = routes.route(path, get(async || *text));
    }
    serve(routes).await
}

async fn serve(routes: axum::Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
        .await
        .expect("a port");
    let url = format!("http://{}", listener.local_addr().expect("its address"));
    tokio::spawn(axum::serve(listener, routes).into_future());
    url
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_begins_with_a_script() {
    const GOOD: &str = "CREATE TABLE t (v); INSERT INTO t VALUES (1), (2);";
    const BAD: &str = "CREATE TABLE t (v); INSERT INTO t VALUES (hunter2);";
    let url = files(&[
        ("/public/good.sql", GOOD),
        ("/public/bad.sql", BAD),
        ("/own.sql", GOOD),
    ])
    .await;
    let dir = tempfile::tempdir().expect("a folder");
    let settings = config(dir.path(), &format!("source_urls: [\"{url}/public\"]"));
    let server = Running::start(settings).await.expect("it starts");
    let from = |name: &str, path: &str, text: &str| with_script(name, &format!("{url}{path}"), text);
    server.apply(&from("app", "/public/good.sql", GOOD)).await;
    server.until_phase("app", "Ready").await;
    let rows = server.run("app", "SELECT v FROM t").await.expect("it serves");
    assert_eq!(rows.len(), 2, "it ran, and once");

    for (name, path, text, why) in [
        ("sum", "/public/good.sql", BAD, "sha256"),
        ("far", "/own.sql", GOOD, "source_urls"),
        ("gone", "/public/none.sql", GOOD, "404"),
        ("bad", "/public/bad.sql", BAD, "hunter2"),
    ] {
        server.apply(&from(name, path, text)).await;
        let failed = server.until_phase(name, "Failed").await;
        let message = failed["status"]["message"].as_str().unwrap_or_default();
        assert!(message.contains(why), "{name}: {message}");
    }
    // Nothing of it was left.
    let tables = server.run("bad", "SELECT * FROM sqlite_schema").await;
    assert_eq!(tables.expect("it serves").len(), 0);

    let source = json!({"source": {"sqlDump": {"secret": {"name": "a", "key": "b"}}}});
    server.apply(&database("secret", source)).await;
    let failed = server.until_phase("secret", "Failed").await;
    assert!(
        failed["status"]["message"].to_string().contains("url"),
        "{failed:#}"
    );
    server.stop().await;
}

const SCRIPT: &str = "CREATE TABLE t (v)";

/// A node, and scripts of which `/held.sql` is answered once for each permit and `/lost.sql` then refused.
struct Held {
    server: Running,
    url: String,
    asked: Arc<Notify>,
    permits: Arc<Semaphore>,
    _dir: tempfile::TempDir,
}

impl Held {
    async fn start() -> Held {
        let (asked, permits) = (Arc::new(Notify::new()), Arc::new(Semaphore::new(0)));
        let held = |status: StatusCode| {
            let (asked, permits) = (Arc::clone(&asked), Arc::clone(&permits));
            get(async move || {
                asked.notify_one();
                permits.acquire().await.expect("it stays open").forget();
                (status, SCRIPT)
            })
        };
        let routes = axum::Router::new()
            .route("/held.sql", held(StatusCode::OK))
            .route("/lost.sql", held(StatusCode::NOT_FOUND))
            .route("/prompt.sql", get(async || SCRIPT));
        let (url, dir) = (serve(routes).await, tempfile::tempdir().expect("a folder"));
        let settings = config(dir.path(), &format!("source_urls: [\"{url}\"]"));
        Held {
            server: Running::start(settings).await.expect("it starts"),
            url,
            asked,
            permits,
            _dir: dir,
        }
    }

    async fn apply(&self, name: &str, path: &str) {
        self.server
            .apply(&with_script(name, &format!("{}{path}", self.url), SCRIPT))
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_script_of_a_deleted_object_does_not_run() {
    let held = Held::start().await;
    let server = &held.server;
    held.apply("app", "/held.sql").await;
    held.asked.notified().await;
    server
        .client
        .delete_object(DATABASES, "app")
        .await
        .expect("deleted");
    server.apply(&database("app", json!({"adopt": "Existing"}))).await;
    server.until_phase("app", "Ready").await;
    held.permits.add_permits(1);
    // This one has all of its way before it.
    held.apply("later", "/prompt.sql").await;
    server.until_phase("later", "Ready").await;
    let tables = server.run("app", "SELECT * FROM sqlite_schema").await;
    assert_eq!(tables.expect("it serves").len(), 0);
    held.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_with_content_is_not_reported_as_missing_its_script() {
    let held = Held::start().await;
    for (name, path, why) in [
        ("early", "/held.sql", "only in an empty database"),
        ("lost", "/lost.sql", "404"),
    ] {
        held.apply(name, path).await;
        held.asked.notified().await;
        held.server
            .run(name, "CREATE TABLE mine (v)")
            .await
            .expect("it serves");
        held.permits.add_permits(1);
        let failed = held.server.until_phase(name, "Failed").await;
        let message = failed["status"]["message"].as_str().unwrap_or_default();
        assert!(message.contains("Retain") && message.contains(why), "{message}");
    }
    held.server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_invalid_manifest_is_refused_with_a_message() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    let with = |path: &str, value: Value| {
        let mut object = database("app", json!({}));
        *object.pointer_mut(path).expect("a field") = value;
        object
    };
    let mut outdented = database("app", json!({}));
    outdented["deletionPolicy"] = "Delete".into();
    let cases = [
        (with("/spec", json!({})), "set exactly one of groupRef and fleet"),
        (
            with("/spec/groupRef", json!({"name": "main"})),
            "there is no group \"main\"",
        ),
        (
            with("/metadata", json!({"name": "app", "namespace": "prod"})),
            "metadata.namespace: there are no namespaces",
        ),
        (with("/apiVersion", json!("v1")), "apiVersion"),
        (with("/kind", json!("Pod")), "\"Pod\""),
        (
            with("/metadata", json!({"name": "app", "labels": {"a": 1}})),
            "metadata.labels must be a map of strings",
        ),
        (database("app", json!({"size": 1})), "unknown field \"spec.size\""),
        (
            with("/metadata", json!({"name": "app", "anotations": {}})),
            "unknown field \"metadata.anotations\"",
        ),
        (outdented, "unknown field \"deletionPolicy\""),
        (database("app", json!({"name": "UP"})), "spec.name"),
        (database("1st", json!({})), "must be a DNS label"),
        (
            database("app", json!({"limits": {"connections": 0}})),
            "limits.connections",
        ),
    ];
    for (object, sentence) in &cases {
        let kind = DATABASES;
        let name = object["metadata"]["name"].as_str().expect("a name");
        let error = server
            .client
            .apply_object(kind, name, object)
            .await
            .expect_err("it is refused");
        assert_eq!(error.kind(), Kind::Invalid, "{error}");
        assert!(
            error.to_string().contains(sentence),
            "{error} does not say {sentence:?}"
        );
    }
    assert!(
        server
            .client
            .list_objects(DATABASES)
            .await
            .expect("a list")
            .items
            .is_empty()
    );

    server.apply(&database("app", json!({}))).await;
    let renamed = database("app", json!({"name": "other"}));
    assert!(server.refusal(&renamed).await.contains("name: cannot change"));
    for (kind, name) in [("pods", "x"), ("placementmoves", "x"), (DATABASES, "nobody")] {
        let error = server
            .client
            .get_object(kind, name)
            .await
            .expect_err("there is none");
        assert_eq!(error.kind(), Kind::NotFound, "{error}");
        let error = server
            .client
            .delete_object(kind, name)
            .await
            .expect_err("there is none");
        assert_eq!(error.kind(), Kind::NotFound, "{error}");
    }
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_groups_object_says_what_it_is_and_stays_while_databases_refer_to_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    server.create("by-hand").await;
    server.apply(&group(1)).await;
    server.apply(&database("app", json!({}))).await;
    let is_counted = |object: &Value| {
        let databases = &object["status"]["databases"];
        databases["total"] == 2 && databases["unmanaged"] == 1
    };
    let object = server
        .until(GROUPS, "default", "both are counted", is_counted)
        .await;
    let status = &object["status"];
    assert_eq!(
        (&status["phase"], &status["ready"]),
        (&json!("Ready"), &json!("1/1"))
    );
    assert_eq!(status["databases"]["unmanagedSample"], json!(["by-hand"]));

    server.apply(&group(3)).await;
    let lacks = |object: &Value| object["status"]["phase"] == "Degraded";
    let object = server.until(GROUPS, "default", "members lack", lacks).await;
    let why = object["status"]["message"].as_str().unwrap_or_default();
    assert!(
        why.contains("the spec has 3 of role Voter, but the group has 1"),
        "{object:#}"
    );

    let mut closed = group(1);
    closed["spec"]["schedulable"] = false.into();
    server.apply(&closed).await;
    server.apply(&database("late", json!({}))).await;
    let late = server.until_phase("late", "Pending").await;
    assert!(
        late["status"]["message"]
            .as_str()
            .unwrap_or_default()
            .contains("accepts no new databases")
    );
    server.apply(&group(1)).await;
    server.until_phase("late", "Ready").await;

    let error = server
        .client
        .delete_object(GROUPS, "default")
        .await
        .expect_err("it is referred to");
    assert_eq!(error.kind(), Kind::Conflict, "{error}");
    for name in ["app", "late"] {
        server
            .client
            .delete_object(DATABASES, name)
            .await
            .expect("deleted");
    }
    server
        .client
        .delete_object(GROUPS, "default")
        .await
        .expect("deleted");
    server.until_gone(GROUPS, "default").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn objects_outlive_a_restart_in_the_group_that_they_are_about() {
    let dir = tempfile::tempdir().expect("a folder");
    let settings = || config(dir.path(), "more_groups: [second]\n");
    let server = Running::start(settings()).await.expect("it starts");
    server.apply(&database("one", json!({}))).await;
    server
        .apply(&database("two", json!({"groupRef": {"name": "second"}})))
        .await;
    server.until_phase("one", "Ready").await;
    let two = server.until_phase("two", "Ready").await;
    let made = server
        .client
        .get_database(&"two".parse().expect("a name"))
        .await
        .expect("made");
    assert_eq!(made.group.as_str(), "second");
    server.stop().await;

    let server = Running::start(settings()).await.expect("it starts");
    let list = server.client.list_objects("db").await.expect("by its short name");
    let names: Vec<&Value> = list.items.iter().map(|item| &item["metadata"]["name"]).collect();
    assert_eq!(names, ["one", "two"]);
    let again = server.until_phase("two", "Ready").await;
    assert_eq!(again["status"]["databaseId"], two["status"]["databaseId"]);

    // One that is not made yet would be made where its object lies, and stay there.
    let mut closed = group(1);
    closed["spec"]["schedulable"] = false.into();
    server.apply(&closed).await;
    server.apply(&database("three", json!({}))).await;
    server.until_phase("three", "Pending").await;
    let elsewhere = database("three", json!({"groupRef": {"name": "second"}}));
    assert!(server.refusal(&elsewhere).await.contains("delete it"));
    server
        .client
        .delete_object(DATABASES, "three")
        .await
        .expect("deleted");
    server.apply(&elsewhere).await;
    server.until_phase("three", "Ready").await;
    let made = server
        .client
        .get_database(&"three".parse().expect("a name"))
        .await;
    assert_eq!(made.expect("made").group.as_str(), "second");
    server.apply(&group(1)).await;

    // Another group's database is not taken over.
    server
        .client
        .delete_object(DATABASES, "two")
        .await
        .expect("deleted");
    server.until_gone(DATABASES, "two").await;
    let adopting = database("two", json!({"adopt": two["status"]["databaseId"]}));
    server.apply(&adopting).await;
    server.until_phase("two", "Failed").await;
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_line_does_what_kubectl_does() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("it starts");
    let url = server.url();
    let files = dir.path().join("manifests");
    std::fs::create_dir(&files).expect("a folder");
    let two = format!("{}\n---\n{}\n", database("app", json!({})), group(1));
    std::fs::write(files.join("all.yaml"), two).expect("written");
    let orion = async |line: &str| run(&url, &files, line).await;

    let applied = orion("apply -f .").await;
    assert_eq!(
        printed(&applied),
        "replicationgroup/default created\ndatabase/app created\n"
    );
    assert_eq!(
        printed(&orion("apply -f all.yaml").await),
        "replicationgroup/default unchanged\ndatabase/app unchanged\n"
    );
    server.until_phase("app", "Ready").await;
    let listed = printed(&orion("get db").await);
    let lines: Vec<Vec<&str>> = listed
        .lines()
        .map(|line| line.split_whitespace().collect())
        .collect();
    assert_eq!(
        lines[0],
        ["NAME", "PHASE", "GROUP", "ENDPOINT", "SIZE", "WHY", "AGE"]
    );
    assert_eq!(&lines[1][..3], ["app", "Ready", "default"], "{listed}");
    let json = printed(&orion("get database app -o json").await);
    let object: Value = serde_json::from_str(&json).expect("JSON");
    assert_eq!(object["metadata"]["name"], "app");
    // All of them at once, through a file, as it is printed.
    let all = printed(&orion("get db -o yaml").await);
    std::fs::write(files.join("printed.yaml"), all).expect("written");
    assert_eq!(
        printed(&orion("apply -f printed.yaml").await),
        "database/app unchanged\n"
    );
    std::fs::remove_file(files.join("printed.yaml")).expect("removed");
    let described = printed(&orion("describe database app").await);
    for part in ["Name:       app", "deletionPolicy: Retain", "AsWished"] {
        assert!(described.contains(part), "{described}");
    }

    std::fs::write(files.join("bad.yaml"), "kind: Pod\nmetadata: {name: x}\n").expect("written");
    let mixed = orion("apply -f .").await;
    assert_eq!(mixed.status.code(), Some(1), "one of them fails");
    let told = String::from_utf8_lossy(&mixed.stderr);
    assert!(
        told.contains("bad.yaml: Pod \"x\"") && told.contains("unknown kind \"Pod\""),
        "{told}"
    );
    assert!(
        String::from_utf8_lossy(&mixed.stdout).contains("database/app unchanged"),
        "the others have their turn"
    );
    for (version, namespace) in [
        ("postgresql.cnpg.io/v1", "default"),
        ("orion-db.dev/v1alpha1", "staging"),
    ] {
        let other = format!(
            "apiVersion: {version}\nkind: Database\nmetadata: {{name: app, namespace: {namespace}}}\n"
        );
        std::fs::write(files.join("bad.yaml"), other).expect("written");
        assert_eq!(
            orion("delete -f bad.yaml").await.status.code(),
            Some(1),
            "{version}"
        );
    }
    std::fs::remove_file(files.join("bad.yaml")).expect("removed");

    assert_eq!(
        printed(&orion("delete -f .").await),
        "database/app manifest deleted; the database and its data are kept, and `orion db drop app` drops them\n\
         replicationgroup/default manifest deleted; the group itself is kept\n"
    );
    assert_eq!(printed(&orion("get db").await).lines().count(), 1, "the columns");
    server.stop().await;
}

/// A line of the command line, in a folder.
pub async fn run(url: &str, dir: &Path, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command
        .args(line.split(' '))
        .args(["--url", url])
        .current_dir(dir);
    output_of(command).await
}

pub fn printed(output: &Output) -> String {
    let told = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{told}");
    String::from_utf8_lossy(&output.stdout).into_owned()
}
