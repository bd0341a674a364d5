//! `orion db migrate`, as a process.

use super::{count, start};
use crate::manifests::{printed, run};
use crate::running::TIMEOUT;
use futures::StreamExt;
use orion_api::admin::CreateDatabase;
use orion_api::hrana::Statement;
use orion_testkit::tier;
use serde_json::{Value, json};
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

fn write(dir: &Path, name: &str, text: &str) {
    let path = dir.join(name);
    std::fs::create_dir_all(path.parent().expect("a folder")).expect("it is created");
    std::fs::write(path, text).expect("it is written");
}

fn states(output: &Output) -> Vec<String> {
    let reports: Vec<Value> = serde_json::from_slice(&output.stdout).expect("JSON");
    reports
        .iter()
        .map(|report| report["state"].as_str().expect("text").to_owned())
        .collect()
}

fn assert_fails(output: &Output, expected: &str) {
    let error = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && error.contains(expected), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fleet_stops_at_the_first_failure_and_resumes() {
    let (dir, server) = start(&["a", "b", "c"]).await;
    let mut in_eu = CreateDatabase::named("d".parse().expect("a name"));
    in_eu.group = "eu".parse().ok();
    server.client.create_database(&in_eu).await.expect("created");
    let orion = async |line: &str| run(&server.url(), dir.path(), &format!("db migrate {line}")).await;
    write(dir.path(), "m/2.sql", "CREATE TABLE s (v)");
    write(dir.path(), "m/shop/10.sql", "\nCREATE TABLE t (v)");
    write(dir.path(), "m/.hidden/1.sql", "not SQL");
    write(dir.path(), "nested/a/b/1.sql", "");
    write(dir.path(), "empty/README.md", "");
    for (line, expected) in [
        ("m", "expected one of"),
        ("a m --all", "expected one of"),
        ("a nowhere", "cannot read nowhere"),
        ("a nested", "a/b/1.sql is nested too deeply"),
        ("a empty", "there are no migrations"),
        ("nobody m", "DATABASE_NOT_FOUND"),
        ("--group mars m", "mars"),
    ] {
        assert_fails(&orion(line).await, expected);
    }

    let pending: Value = serde_json::from_str(&printed(&orion("a --dry-run m -o json").await)).expect("JSON");
    assert_eq!(
        pending,
        json!([{"database": "a", "state": "pending", "files": ["2.sql", "shop/10.sql"]}])
    );
    assert_eq!(count(&server, "a", "sqlite_schema").await, 0);
    assert_eq!(
        printed(&orion("--group eu m").await),
        "DATABASE  APPLIED\nd         2.sql\nd         shop/10.sql\nDatabases: 1 migrated\n"
    );

    server.run("b", "CREATE TABLE t (other)").await.expect("it runs");
    let stopped = orion("--all m --concurrency 1 -o json").await;
    assert_fails(
        &stopped,
        "database \"b\": shop/10.sql, line 2: table t already exists",
    );
    assert_eq!(
        states(&stopped),
        ["migrated", "failed", "not_started", "not_started"]
    );
    assert_eq!(count(&server, "c", "sqlite_schema").await, 0);
    server.run("b", "DROP TABLE t").await.expect("it runs");
    assert_eq!(
        states(&orion("m --all -o json").await),
        ["up_to_date", "migrated", "migrated", "up_to_date"]
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_run_that_is_killed_half_way_completes_when_it_is_run_again() {
    let (dir, server) = start(&[]).await;
    let names: Vec<String> = (0..tier::pick(40, 1000)).map(|n| format!("db{n:04}")).collect();
    let create = async |name: &String| {
        server.create(name).await;
        server.run(name, "CREATE TABLE t (v)").await.expect("it runs");
    };
    futures::stream::iter(&names).for_each_concurrent(8, create).await;
    write(
        dir.path(),
        "m/1.sql",
        "INSERT INTO t VALUES (1); INSERT INTO t VALUES (2);",
    );

    // A write lock on the last database keeps the command from finishing before it is killed.
    let mut lock = server.client.with_database(&names[names.len() - 1]).stream();
    lock.execute(Statement::new("BEGIN IMMEDIATE"))
        .await
        .expect("it begins");
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args(["db", "migrate", "--all", "m", "--url", &server.url()]);
    let mut child = command
        .current_dir(&dir)
        .stderr(Stdio::null())
        .spawn()
        .expect("it starts");
    let end = Instant::now() + TIMEOUT;
    while count(&server, &names[names.len() / 2], "t").await == 0 && Instant::now() < end {
        lock.execute(Statement::new("SELECT 1"))
            .await
            .expect("the lock is held");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    child.kill().expect("it is running");
    assert_eq!(child.wait().expect("it ends").signal(), Some(9));
    lock.close().await.expect("it is released");

    let start = Instant::now();
    let second = run(&server.url(), dir.path(), "db migrate --all m -o json").await;
    printed(&second);
    let [before, now] =
        ["up_to_date", "migrated"].map(|state| states(&second).iter().filter(|it| *it == state).count());
    println!(
        "{before} databases before the kill, and {now} after it in {:?}",
        start.elapsed()
    );
    assert!(before >= names.len() / 4);
    assert_eq!(before + now, names.len());
    assert!(String::from_utf8_lossy(&second.stderr).contains(&format!("of {} databases", names.len())));
    for name in &names {
        assert_eq!(count(&server, name, "t").await, 2, "{name}");
        assert_eq!(count(&server, name, "_orion_migrations").await, 1, "{name}");
    }
    server.stop().await;
}
