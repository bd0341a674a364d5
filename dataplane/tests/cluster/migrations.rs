//! Migrations across a failover.

use crate::groups::create;
use crate::nodes::{Cluster, TIMEOUT};
use orion_api::Value::Integer;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use orion_migrate::{Migrations, Runner};

const FILES: i64 = 60;

#[tokio::test(flavor = "multi_thread")]
async fn a_run_outlives_its_leader_and_applies_each_file_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let client = cluster.nodes[(leader + 1) % 3].client().with_database("migrated");
    create(&client, "migrated", None).await;
    let sql = |n| {
        format!("CREATE TABLE IF NOT EXISTS t (v); INSERT INTO t VALUES ({n}); INSERT INTO t VALUES (-{n})")
    };
    let files = Migrations::from_keys((1..=FILES).map(|n| (format!("{n}.sql"), sql(n).into())));
    let files = files.expect("valid files");
    let counts = async || {
        let query = Statement::new("SELECT count(*), count(DISTINCT v) FROM t");
        client.execute(query, &SqlOptions::default()).await
    };
    let kill = tokio::time::timeout(TIMEOUT, async {
        while counts().await.is_err() {}
        cluster.nodes[leader].kill();
    });
    let mut runner = Runner::new(&client, &files).retrying(TIMEOUT);
    let (ran, killed) = tokio::join!(runner.run(), kill);
    ran.expect("the run completes");
    killed.expect("the first file is applied");
    assert_eq!(
        counts().await.expect("it serves").rows,
        [[Integer(2 * FILES), Integer(2 * FILES)]]
    );
}
