//! Messages name the limit that was reached, and say what a command left behind.

use crate::files::assert_refused;
use crate::manifests::{printed, run};
use crate::running::{Running, config, output_of};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn errors_name_their_limit() {
    let dir = tempfile::tempdir().expect("a folder");
    let limits = "limits: {size_bytes: 1048576, statement_time_ms: 1000}";
    let running = Running::start(config(dir.path(), limits)).await.expect("starts");
    running.create("app").await;
    let endless = "WITH n(i) AS (SELECT 1 UNION ALL SELECT i FROM n) SELECT count(*) FROM n";
    for (sql, limit) in [
        (endless, "limits.statement_time_ms"),
        ("CREATE TABLE t AS SELECT zeroblob(2000000)", "limits.size_bytes"),
    ] {
        let error = running.run("app", sql).await.expect_err(sql).to_string();
        assert!(error.contains(limit), "{error}");
    }
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_token_is_not_to_be_replaced_by_an_admin_token() {
    let dir = tempfile::tempdir().expect("a folder");
    let auth = "auth: {tokens: [{token: the-token-of-an-admin, admin: true}]}";
    let running = Running::start(config(dir.path(), auth)).await.expect("starts");
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["cli", &format!("{}/app/", running.url()), "-e", "SELECT 1"]);
    command.env("ORION_AUTH_TOKEN", "a-token-that-was-revoked");
    let ended = output_of(command).await;
    assert_refused(&ended, "been revoked");
    assert!(!String::from_utf8_lossy(&ended.stderr).contains("--admin"));
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn manifest_commands_mention_the_databases_that_have_no_manifest() {
    let dir = tempfile::tempdir().expect("a folder");
    let running = Running::start(config(dir.path(), "")).await.expect("starts");
    let orion = async |line: &str| run(&running.url(), dir.path(), line).await;
    for (name, policy) in [("kept", "Retain"), ("gone", "Delete")] {
        let manifest = format!(
            "apiVersion: orion-db.dev/v1alpha1\nkind: Database\nmetadata: {{name: {name}}}\n\
             spec: {{groupRef: {{name: default}}, name: {name}-db, deletionPolicy: {policy}}}\n"
        );
        running
            .apply(&serde_saphyr::from_str(&manifest).expect("YAML"))
            .await;
        running.until_phase(name, "Ready").await;
    }
    assert_eq!(orion("get databases").await.stderr, b"");
    assert_eq!(printed(&orion("delete db gone").await), "database/gone deleted\n");
    let kept = printed(&orion("delete db kept").await);
    assert!(kept.contains("are kept, and `orion db drop kept-db`"), "{kept}");
    let warned = String::from_utf8(orion("get databases").await.stderr).expect("UTF-8");
    assert!(
        warned.contains("1 of the server's 1 databases") && warned.contains("orion db list"),
        "{warned}"
    );
    running.stop().await;
}
