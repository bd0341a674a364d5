//! Rolling upgrades and rollbacks while clients write and read.
//!
//! The older release is simulated by this build, set to advertise one format level less. The newer level adds
//! per-database token keys. They cannot be set until all nodes support them and the group has raised its
//! level. After that, the older release is refused.

use crate::checkers::{Observed, any, ask, integer, surely};
use crate::environment::Environment;
use crate::nodes::Cluster;
use orion::auth::SigningKey;
use orion_api::Code;
use orion_api::admin::{ChangeDatabase, TOKEN_KEYS_FORMAT, TokenKeys};
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use tokio_util::sync::CancellationToken;

const OLDER: u32 = NEWER - 1;
const NEWER: u32 = TOKEN_KEYS_FORMAT;

fn urls(cluster: &Cluster) -> Vec<String> {
    cluster.nodes.iter().map(|node| node.url.clone()).collect()
}

/// Writes and reads through the nodes that are not being replaced, until `stop`. Returns the number of rows
/// written.
async fn use_it(urls: &[String], stop: &CancellationToken) -> i64 {
    let (mut rng, mut written) = (SmallRng::seed_from_u64(7), 0);
    while !stop.is_cancelled() {
        let insert = Statement::new("INSERT INTO t (v) VALUES (1)");
        let told = ask(&any(urls, &mut rng), insert, &SqlOptions::default()).await;
        assert!(matches!(told, Observed::Done(_)), "a write failed: {told:?}");
        written += 1;
        let read = Statement::new("SELECT count(*) FROM t");
        let told = ask(&any(urls, &mut rng), read, &SqlOptions::default()).await;
        let (result, _) = told.done().expect("a read is answered");
        assert_eq!(integer(&result.rows[0], 0), written);
    }
    written
}

/// Restarts each node cleanly at this format level, the leader last. Returns the number of rows written.
async fn roll(cluster: &mut Cluster, level: u32) -> i64 {
    let mut written = 0;
    let leader = cluster.wait_for_leader().await;
    let followers = (0..cluster.nodes.len()).filter(|node| *node != leader);
    for node in followers.chain([leader]).collect::<Vec<_>>() {
        let stop = CancellationToken::new();
        let mut others = urls(cluster);
        others.remove(node);
        surely(&others, "DELETE FROM t").await;
        let replacing = async {
            cluster.nodes[node].terminate().await;
            cluster.nodes[node].orders = vec![("ORION_FORMAT_LEVEL", level.to_string())];
            cluster.nodes[node].start();
            cluster.wait_until_ready().await;
            stop.cancel();
        };
        let (rows, ()) = tokio::join!(use_it(&others, &stop), replacing);
        written += rows;
    }
    written
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_newer_release_takes_over_node_by_node_and_can_be_taken_back_until_the_format_is_raised() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        more: "upgrade:\n  finalize: manual\n".to_owned(),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    surely(&urls(&cluster), "CREATE TABLE t (id INTEGER PRIMARY KEY, v)").await;
    let mut written = roll(&mut cluster, NEWER).await;
    written += roll(&mut cluster, OLDER).await;
    written += roll(&mut cluster, NEWER).await;
    println!("{written} rows while nine nodes were replaced");
    let group = cluster.nodes[0].group().await.expect("the group");
    assert!(group.format_level < NEWER, "nobody has raised it");
    let leader = cluster.wait_for_leader().await;
    let client = cluster.nodes[leader].client();
    let key = SigningKey::generate().expect("a key").public().to_base64();
    let change = ChangeDatabase {
        token_keys: Some(TokenKeys {
            own: vec![key],
            with_group: true,
        }),
        ..ChangeDatabase::default()
    };
    let database = "default".parse().expect("a name");
    let early = client.change_database(&database, &change).await;
    let early = early.expect_err("an older release would not know it");
    assert_eq!(early.code(), Some(Code::FormatPending), "{early}");
    let raised = client.change_format_level(&group.name, NEWER).await;
    assert_eq!(raised.expect("all members read it").format_level, NEWER);
    let changed = client.change_database(&database, &change).await;
    assert_eq!(Some(changed.expect("all know it").token_keys), change.token_keys);
    let follower = (leader + 1) % 3;
    cluster.nodes[follower].terminate().await;
    cluster.nodes[follower].orders = vec![("ORION_FORMAT_LEVEL", OLDER.to_string())];
    cluster.nodes[follower].refuses_to_start().await;
    cluster.nodes[follower].orders = vec![("ORION_FORMAT_LEVEL", NEWER.to_string())];
    cluster.nodes[follower].start();
    cluster.wait_until_ready().await;
    crate::checkers::same_everywhere::check(&urls(&cluster)).await;
    for node in &cluster.nodes {
        let there = node.client().get_database(&database).await.expect("there");
        assert_eq!(Some(there.token_keys), change.token_keys, "on each");
    }
}
