//! `orion db migrate`, as a process.

use super::{count, start, write};
use crate::manifests::{printed, run};
use crate::running::TIMEOUT;
use futures::StreamExt;
use orion_api::admin::CreateDatabase;
use orion_api::hrana::Statement;
use orion_testkit::tier;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use std::os::unix::process::ExitStatusExt;
use std::process::{Command, Output, Stdio};
use std::time::{Duration, Instant};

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
        ("a m --exclude b", "--exclude needs --all or --group"),
        ("--all m --exclude a,z", "\"z\", which does not exist"),
    ] {
        assert_fails(&orion(line).await, expected);
    }

    let sql = json!({"2.sql": ["CREATE TABLE s (v)"], "shop/10.sql": ["CREATE TABLE t (v)"]});
    let pending: Value = serde_json::from_str(&printed(&orion("a --dry-run m -o json").await)).expect("JSON");
    assert_eq!(
        pending,
        json!([{"database": "a", "state": "pending", "files": ["2.sql", "shop/10.sql"], "sql": sql}])
    );
    assert!(printed(&orion("--all --dry-run m").await).ends_with(
        "d         shop/10.sql\n\n-- 2.sql\nCREATE TABLE s (v);\n\n-- shop/10.sql\nCREATE TABLE t (v);\n\n\
         Databases: 4 with pending files\n"
    ));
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
async fn a_fleet_goes_on_past_failed_and_excluded_databases() {
    let (dir, server) = start(&["a", "b", "c", "d"]).await;
    let orion = async |line: &str| run(&server.url(), dir.path(), &format!("db migrate {line}")).await;
    write(dir.path(), "m/1.sql", "CREATE TABLE t (v)");
    for name in ["a", "b"] {
        server.run(name, "CREATE TABLE t (other)").await.expect("it runs");
    }
    assert_fails(&orion("--all m --concurrency 1").await, "use --keep-going");
    let output = orion("--all m --concurrency 1 --keep-going --exclude c").await;
    for expected in [
        "database \"a\": 1.sql",
        "database \"b\": 1.sql",
        "2 of 4 databases failed",
    ] {
        assert_fails(&output, expected);
    }
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "DATABASE  APPLIED\nd         1.sql\nDatabases: 1 migrated, 1 excluded, 2 failed\n"
    );
    assert_eq!(count(&server, "c", "sqlite_schema").await, 0);
    let rest = orion("--all m --exclude a --exclude b -o json").await;
    printed(&rest);
    assert_eq!(states(&rest), ["excluded", "excluded", "migrated", "up_to_date"]);
    assert!(
        rest.stderr
            .ends_with(b"Databases: 1 migrated, 1 up to date, 2 excluded\n")
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_interrupted_fleet_ends_with_its_summary() {
    let (dir, server) = start(&["a", "b", "c"]).await;
    write(dir.path(), "m/1.sql", "CREATE TABLE t (v)");
    // This file takes long only in the database that has a row in `slow`.
    let endless =
        "WITH RECURSIVE n (v) AS (SELECT 1 FROM slow UNION ALL SELECT v FROM n) SELECT count(*) FROM n";
    write(dir.path(), "m/2.sql", endless);
    for name in ["a", "b", "c"] {
        server.run(name, "CREATE TABLE slow (v)").await.expect("it runs");
    }
    server
        .run("b", "INSERT INTO slow VALUES (1)")
        .await
        .expect("it runs");
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command.args([
        "db",
        "migrate",
        "--all",
        "m",
        "--concurrency",
        "1",
        "--url",
        &server.url(),
    ]);
    command
        .current_dir(&dir)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let child = command.spawn().expect("it starts");
    let end = Instant::now() + TIMEOUT;
    while count(&server, "b", "sqlite_schema WHERE name = 't'").await == 0 && Instant::now() < end {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    kill_process(Pid::from_child(&child), Signal::INT).expect("it is running");
    let output = tokio::task::block_in_place(|| child.wait_with_output()).expect("it ends");
    assert_fails(&output, "database \"b\": the run was interrupted");
    assert_fails(&output, "interrupted by SIGINT");
    assert_eq!(
        String::from_utf8_lossy(&output.stdout),
        "DATABASE  APPLIED\na         1.sql\na         2.sql\nb         1.sql\n\
         Databases: 1 migrated, 1 interrupted, 1 not started\n"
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
