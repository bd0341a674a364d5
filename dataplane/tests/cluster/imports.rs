//! An import in a group of three, whose pages reach the other members only through the object store.

use crate::archive::check_replay;
use crate::nodes::Cluster;
use orion_api::Value;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;

#[tokio::test(flavor = "multi_thread")]
async fn a_file_imported_at_a_follower_is_replicated_recoverable_and_movable() {
    let dir = tempfile::tempdir().expect("a folder");
    let file = dir.path().join("shop.db");
    let fill = "CREATE TABLE t AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 2500) \
                SELECT randomblob(1000) FROM n";
    let made = rusqlite::Connection::open(&file).and_then(|file| file.execute_batch(fill));
    made.expect("a file");
    let cluster = Cluster::start(dir.path(), 3).await;
    let follower = &cluster.nodes[(cluster.wait_for_leader().await + 1) % 3];
    let urls = Vec::from_iter(cluster.nodes.iter().map(|node| node.client().root().to_owned()));
    let shop = follower.client().with_database("shop");
    let run = async |sql: &str| {
        shop.execute(Statement::new(sql), &SqlOptions::default())
            .await
            .expect(sql)
            .rows
    };
    let has_pages = |group: &orion_api::admin::Group| group.format_level >= orion_api::admin::IMPORT_FORMAT;
    for number in 0..3 {
        cluster
            .wait_for_group(number, "it takes imports", has_pages)
            .await;
    }

    follower.db(&["import", "shop", &file.to_string_lossy()]).await;
    let imported = follower
        .client()
        .get_database(&"shop".parse().expect("a name"))
        .await;
    let version = imported.expect("it exists").version;
    assert_eq!(version.0, 1, "it was not sent as SQL");
    check_replay(&cluster, &urls).await;
    run("DELETE FROM t WHERE rowid <= 500").await;
    check_replay(&cluster, &urls).await;

    follower.db(&["groups", "create", "eu"]).await;
    follower.db(&["move", "shop", "--target-group", "eu"]).await;
    run("DELETE FROM t WHERE rowid <= 1000").await;
    assert_eq!(run("SELECT count(*) FROM t").await, [[Value::Integer(1500)]]);
    assert_eq!(
        run("PRAGMA integrity_check").await,
        [[Value::Text("ok".to_owned())]]
    );
}
