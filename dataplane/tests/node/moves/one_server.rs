//! Moves between two groups of one server.

use super::*;
use crate::running::config;
use orion::auth::SigningKey;
use orion_api::Code;
use orion_api::admin::{
    ChangeDatabase, ChangePlacement, CreateDatabase, DatabaseState, LimitsChange, MovePhase, RefusalReason,
    TokenKeys,
};
use orion_api::hrana::{PipelineRequest, ReadPolicy, Request};
use std::path::Path;

async fn with_two_groups(dir: &Path, more: &str) -> Running {
    let config = config(dir, &format!("more_groups: [eu]\n{more}"));
    let server = Running::start(config).await.expect("starts");
    wait_for_format(&server.client, "default").await;
    wait_for_format(&server.client, "eu").await;
    server
}

async fn refusals(server: &Running, database: &str, group: &str) -> Vec<RefusalReason> {
    let plan = server
        .client
        .plan_move(None, &name(database), &StartMove::to(name(group)))
        .await;
    plan.expect("a plan")
        .refusals
        .iter()
        .map(|refusal| refusal.reason)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_moves_away_and_back_under_load_and_no_request_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(dir.path(), "").await;
    let id = server.create("app").await.id;
    let load = Load::start(server.client.with_database("app")).await;
    for (epoch, group) in (2..).zip(["eu", "default", "eu", "default", "eu"]) {
        let operation = move_to(&server.client, "app", group).await;
        let phases: Vec<_> = operation.history.iter().map(|change| change.phase).collect();
        assert_eq!(
            phases,
            [
                MovePhase::Planned,
                MovePhase::Fenced,
                MovePhase::Switching,
                MovePhase::Completed
            ]
        );
        assert_eq!(
            (operation.attempts, operation.pause_ms.is_some()),
            (1, true),
            "{operation:?}"
        );
        let database = server.client.get_database(&name("app")).await.expect("there");
        assert_eq!((database.group.as_str(), database.epoch.0), (group, epoch));
        load.goes_on().await;
    }
    load.finish().await;
    assert_eq!(server.client.all_databases(true).await.expect("listed").len(), 1);
    let rows = server
        .run("app", "SELECT count(*) FROM t")
        .await
        .expect("counted");

    // All epochs have used the first base.
    let folders = std::fs::read_dir(dir.path().join(format!("objects/db/{id}"))).expect("its folder");
    let mut folders: Vec<_> = folders
        .map(|entry| entry.expect("an entry").file_name())
        .collect();
    folders.sort();
    assert_eq!(folders, ["00000000000000000001", "moves", "owner"]);

    server.stop().await;
    let server = with_two_groups(dir.path(), "").await;
    assert_eq!(
        server
            .run("app", "SELECT count(*) FROM t")
            .await
            .expect("counted"),
        rows
    );
    let sql = "SELECT status, phase, operation_count FROM placement_metrics";
    let completed = Value::Text("completed".into());
    assert_eq!(
        server.run("_orion", sql).await.expect("the view"),
        [[completed.clone(), completed, Value::Integer(5)]]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_tokens_limits_and_policies_go_with_the_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(dir.path(), "").await;
    server.create("app").await;
    let change = ChangeDatabase {
        limits: LimitsChange {
            streams: Some(Some(7)),
            ..LimitsChange::default()
        },
        token_keys: Some(TokenKeys {
            own: vec![SigningKey::generate().expect("a key").public().to_base64()],
            with_group: false,
        }),
        read_policy: Some(ReadPolicy::Session),
        dropped_retention_ms: Some(Some(12_000)),
        ..ChangeDatabase::default()
    };
    let before = server
        .client
        .change_database(&name("app"), &change)
        .await
        .expect("changed");
    let app = server.client.with_database("app");
    value(&app, "CREATE TABLE t (x)").await;
    let send = async |sql: &str, baton, options: &SqlOptions| {
        let requests = vec![Request::Execute(Statement::new(sql))];
        app.pipeline(&PipelineRequest { baton, requests }, options)
            .await
            .expect(sql)
    };
    let keyed = SqlOptions {
        idempotency_key: Some("once".into()),
        ..SqlOptions::default()
    };
    let first = send("INSERT INTO t VALUES (1)", None, &keyed).await;
    let baton = send("SELECT 1", None, &SqlOptions::default()).await.baton;

    move_to(&server.client, "app", "eu").await;

    let again = send("INSERT INTO t VALUES (1)", None, &keyed).await;
    assert_eq!(
        again
            .orion
            .and_then(|orion| orion.idempotency)
            .map(|key| key.reused),
        Some(true)
    );
    assert_eq!(
        server
            .client
            .metrics()
            .await
            .expect("metrics")
            .idempotency
            .records,
        1
    );
    let in_session = SqlOptions {
        session_token: first.orion.and_then(|orion| orion.session_token),
        ..SqlOptions::default()
    };
    assert!(in_session.session_token.is_some() && baton.is_some());
    send("INSERT INTO t VALUES (2)", baton, &in_session).await;
    assert_eq!(value(&app, "SELECT sum(x) FROM t").await, Value::Integer(3));
    let after = server.client.get_database(&name("app")).await.expect("there");
    let settings = |it: orion_api::admin::Database| {
        (
            it.id,
            it.created_at_ms,
            it.limits,
            it.token_keys,
            it.read_policy,
            it.dropped_retention_ms,
        )
    };
    assert_eq!(settings(after), settings(before));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_waits_for_a_transaction_and_rolls_back_one_that_outlasts_the_drain_timeout() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(
        dir.path(),
        "transactions:\n  idle_timeout_ms: 60000\n  total_timeout_ms: 60000\n",
    )
    .await;
    server.create("app").await;
    let app = server.client.with_database("app");
    value(&app, "CREATE TABLE t (x)").await;
    let move_within = async |group, drain_timeout_ms| {
        let request = StartMove {
            drain_timeout_ms: Some(drain_timeout_ms),
            ..StartMove::to(name(group))
        };
        start(&server.client, None, "app", &request).await
    };

    let mut patient = app.stream();
    patient
        .sequence("BEGIN; INSERT INTO t VALUES (1)")
        .await
        .expect("begun");
    let operation = move_within("eu", 60_000).await;
    assert_eq!(refusals(&server, "app", "eu").await, [RefusalReason::MoveRunning]);
    server.materialized().await;
    patient
        .sequence("INSERT INTO t VALUES (2); COMMIT")
        .await
        .expect("committed");
    assert_eq!(
        ended(&server.client, &operation).await.status,
        OperationStatus::Completed
    );
    patient.close().await.expect("a close after the move succeeds");

    let mut slow = app.stream();
    slow.sequence("BEGIN; INSERT INTO t VALUES (100)")
        .await
        .expect("begun");
    let operation = move_within("default", 50).await;
    assert_eq!(
        ended(&server.client, &operation).await.status,
        OperationStatus::Completed
    );
    let error = slow.sequence("COMMIT").await.expect_err("it was rolled back");
    assert!(error.to_string().contains("mov"), "{error}");
    assert_eq!(value(&app, "SELECT sum(x) FROM t").await, Value::Integer(3));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_that_cannot_work_is_refused_with_the_reason() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(dir.path(), "limits:\n  databases: 1\n").await;
    server.create("app").await;
    assert_eq!(refusals(&server, "app", "eu").await, []);
    assert_eq!(
        refusals(&server, "app", "mars").await,
        [RefusalReason::NoSuchGroup]
    );
    assert_eq!(
        refusals(&server, "app", "default").await,
        [RefusalReason::AlreadyThere]
    );
    let closed = ChangePlacement {
        accepts_moves: Some(false),
        ..ChangePlacement::default()
    };
    server
        .client
        .change_placement(&name("eu"), &closed)
        .await
        .expect("changed");
    let other = CreateDatabase {
        group: Some(name("eu")),
        ..CreateDatabase::named(name("other"))
    };
    server.client.create_database(&other).await.expect("created");
    assert_eq!(
        refusals(&server, "app", "eu").await,
        [RefusalReason::NotSchedulable, RefusalReason::NoRoom]
    );

    let error = orion_db(&server, "move app --target-group eu")
        .await
        .expect_err("refused");
    assert!(
        error.contains("\"eu\" is not schedulable") && error.contains("no room"),
        "{error}"
    );
    let error = orion_db(&server, "move nothing --target-group eu")
        .await
        .expect_err("refused");
    assert!(error.contains("there is no database nothing"), "{error}");
    assert_eq!(
        server
            .client
            .list_operations(&name("app"))
            .await
            .expect("listed")
            .operations,
        []
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_that_write_an_older_format_level_move_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let config = config(dir.path(), "more_groups: [eu]\nupgrade:\n  finalize: manual\n");
    let server = Running::start(config).await.expect("starts");
    server.create("app").await;
    server
        .client
        .change_format_level(&name("default"), 5)
        .await
        .expect("raised");
    server
        .client
        .change_format_level(&name("eu"), 4)
        .await
        .expect("raised");
    assert_eq!(
        refusals(&server, "app", "eu").await,
        [RefusalReason::FormatPending]
    );
    server
        .client
        .change_format_level(&name("eu"), 5)
        .await
        .expect("raised");
    move_to(&server.client, "app", "eu").await;

    let raised = server.client.change_format_level(&name("eu"), 6).await;
    raised.expect("raised");
    assert_eq!(
        refusals(&server, "app", "default").await,
        [RefusalReason::FormatPending],
        "a database does not move to a lower level"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_moved_database_keeps_its_name_until_its_new_group_drops_it() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(dir.path(), "").await;
    let first = server.create("app").await;
    move_to(&server.client, "app", "eu").await;
    let at_source = CreateDatabase {
        group: Some(name("default")),
        ..CreateDatabase::named(name("app"))
    };
    let refused = server
        .client
        .create_database(&at_source)
        .await
        .expect_err("the name is taken");
    assert_eq!(refused.code(), Some(Code::DatabaseExists));

    server.client.drop_database(&name("app")).await.expect("dropped");
    let dropped = server
        .client
        .get_database(&name("app"))
        .await
        .expect("a tombstone");
    assert_eq!(
        (dropped.state, dropped.group.as_str()),
        (DatabaseState::Dropped, "eu")
    );
    let error = server.run("app", "SELECT 1").await.expect_err("it is gone");
    assert_eq!(error.code(), Some(Code::DatabaseNotFound));
    assert_ne!(
        server
            .client
            .create_database(&at_source)
            .await
            .expect("created")
            .id,
        first.id
    );
    move_to(&server.client, "app", "eu").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_commands_create_a_group_and_move_the_default_database_to_it_for_good() {
    let dir = tempfile::tempdir().expect("a folder");
    let start_server = async || {
        let mut config = config(dir.path(), "topology: {cloud: aws, region: eu-west-1}\n");
        config.default_database = Some(name("default"));
        Running::start(config).await.expect("starts")
    };
    let server = start_server().await;
    wait_for_format(&server.client, "default").await;
    server
        .run("default", "CREATE TABLE t AS SELECT 42 AS x")
        .await
        .expect("created");
    for _ in 0..2 {
        orion_db(&server, "groups create eu --mode single_region")
            .await
            .expect("created");
    }
    let error = orion_db(&server, "groups create eu").await.expect_err("refused");
    assert!(error.contains("exists with different settings"), "{error}");
    assert!(
        orion_db(&server, "plan default --target-group eu")
            .await
            .expect("a plan")
            .contains("yes")
    );
    assert!(
        orion_db(&server, "move default --target-group eu")
            .await
            .expect("moved")
            .contains("completed")
    );
    assert!(
        orion_db(&server, "move default --target-group eu")
            .await
            .expect("there")
            .contains("already")
    );
    let listed = orion_db(&server, "operations default -o json")
        .await
        .expect("listed");
    let [operation]: [Operation; 1] = serde_json::from_str(&listed).expect("one operation");
    let error = orion_db(&server, &format!("cancel default {}", operation.id))
        .await
        .expect_err("too late");
    assert!(error.contains("it has completed"), "{error}");
    let repair = format!("repair default {} --phase fenced", operation.id);
    let error = orion_db(&server, &repair).await.expect_err("another phase");
    assert!(error.contains("in the phase completed, not fenced"), "{error}");
    assert_eq!(
        orion_db(&server, "reconcile -o json")
            .await
            .expect("reconciled")
            .trim(),
        "[]"
    );

    server.stop().await;
    let server = start_server().await;
    assert_eq!(value(&server.client, "SELECT x FROM t").await, Value::Integer(42));
    let sql =
        "SELECT group_id || ' ' || placement_mode || ' ' || cloud || ' ' || region FROM database_placement";
    let placement = value(&server.client.with_database("_orion"), sql).await;
    assert_eq!(placement, Value::Text("eu single_region aws eu-west-1".into()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cancelled_move_leaves_the_database_and_frees_the_target() {
    let dir = tempfile::tempdir().expect("a folder");
    let server = with_two_groups(
        dir.path(),
        "limits:\n  databases: 1\ntransactions:\n  idle_timeout_ms: 60000\n  total_timeout_ms: 60000\n",
    )
    .await;
    server.create("app").await;
    let mut open = server.client.with_database("app").stream();
    open.sequence("BEGIN; CREATE TABLE t (x)").await.expect("begun");
    let request = StartMove {
        drain_timeout_ms: Some(60_000),
        ..StartMove::to(name("eu"))
    };
    let operation = start(&server.client, None, "app", &request).await;
    let printed = orion_db(&server, &format!("cancel app {} --reason oops", operation.id)).await;
    assert!(
        printed
            .as_ref()
            .is_ok_and(|it| it.contains("cancelled") && it.contains("oops")),
        "{printed:?}"
    );
    open.sequence("COMMIT").await.expect("committed");
    let has_room = async || refusals(&server, "app", "eu").await.is_empty().then_some(());
    eventually("the target gives its reservation up", has_room).await;
    move_to(&server.client, "app", "eu").await;
}
