//! Revoking the tokens of one database while a member lags.

use crate::admitted::is_admitted;
use crate::environment::Environment;
use crate::nodes::Cluster;
use orion::auth::{Claims, SigningKey};
use orion_api::admin::{ChangeDatabase, TokenKeys};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;

const ADMIN: &str = "one-that-stays-good";

/// Whether a token is good on the default database, asked at this node.
async fn is_good(url: &str, token: &str) -> bool {
    let client = Client::new(url, Some(token)).expect("a client");
    is_admitted(&client, "SELECT count(*) FROM t").await
}

/// The first node makes the group and leads it; the second applies late.
#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_behind_takes_new_tokens_and_refuses_revoked_ones() {
    let dir = tempfile::tempdir().expect("a folder");
    let [before, after] = [(); 2].map(|()| SigningKey::generate().expect("a key"));
    let environment = Environment {
        more: format!(
            "auth:\n  public_keys: [{}]\n  tokens: [{{token: {ADMIN}, admin: true}}]\n",
            before.public().to_base64()
        ),
        ..Environment::default()
    };
    let mut cluster = Cluster::prepare_on(environment, dir.path(), 3).await;
    cluster.found_at(0).await;
    cluster.nodes[1].orders = vec![("ORION_SLOW_AT", "machine::commit:200".to_owned())];
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_until_ready().await;
    let (leader, lagging) = (cluster.nodes[0].url.clone(), cluster.nodes[1].url.clone());
    let admin = Client::new(&leader, Some(ADMIN)).expect("a client");
    let write = async |sql: &str| {
        let written = admin.execute(Statement::new(sql), &SqlOptions::default()).await;
        written.expect(sql);
    };
    write("CREATE TABLE t (id INTEGER PRIMARY KEY)").await;
    let database = "default".parse().expect("a name");
    let claims = Claims {
        id: Some("default".to_owned()),
        ..Claims::default()
    };
    let [old, new] = [&before, &after].map(|key| claims.sign(key).expect("JSON"));
    assert!(is_good(&lagging, &old).await && !is_good(&lagging, &new).await);
    // It has these to apply before it learns whose tokens count.
    for _ in 0..3 {
        write("INSERT INTO t DEFAULT VALUES").await;
    }
    let change = ChangeDatabase {
        token_keys: Some(TokenKeys {
            own: vec![after.public().to_base64()],
            with_group: false,
        }),
        ..ChangeDatabase::default()
    };
    admin.change_database(&database, &change).await.expect("changed");
    assert!(is_good(&lagging, &new).await, "it counts by now");
    assert!(!is_good(&lagging, &old).await, "it was revoked");
}
