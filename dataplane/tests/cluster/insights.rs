//! Query insights and index advice for a group of several nodes.

use crate::checkers::surely;
use crate::environment::Environment;
use crate::nodes::Cluster;

#[tokio::test(flavor = "multi_thread")]
async fn insights_cover_all_members_and_the_advice_ends_the_scans() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        more: "insights: {sample_rate: 1}\n".to_owned(),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let urls = Vec::from_iter(cluster.nodes.iter().map(|node| node.url.clone()));
    surely(
        &urls,
        "CREATE TABLE IF NOT EXISTS users (id INTEGER PRIMARY KEY, email)",
    )
    .await;
    surely(
        &urls,
        "REPLACE INTO users VALUES (1, 'secret-0'), (2, 'secret-1')",
    )
    .await;
    let query_each = async || {
        for number in 0..3 {
            surely(
                &urls[number..],
                &format!("SELECT id FROM users WHERE email = 'secret-{number}'"),
            )
            .await;
        }
    };
    query_each().await;
    let script = cluster.nodes[1].db(&["advise", "default"]).await;
    assert!(
        script.contains("\nCREATE INDEX users_email_idx ON users (email);"),
        "{script}"
    );
    surely(&urls, &script).await;
    query_each().await;
    assert!(
        cluster.nodes[1]
            .db(&["advise", "default"])
            .await
            .starts_with("-- No index")
    );

    let client = cluster.nodes[0].client().with_database("default");
    let insights = client.insights().await.expect("insights");
    let text = "SELECT id FROM users WHERE email = ?";
    let found = insights
        .statements
        .iter()
        .find(|it| it.statement == text)
        .expect(text);
    assert_eq!(
        (found.calls, found.rows, found.full_scans),
        (6, 4, 3),
        "{insights:?}"
    );
    let table = cluster.nodes[2].db(&["insights", "default"]).await;
    assert!(table.contains(text) && !table.contains("secret"), "{table}");

    cluster.nodes[2].kill();
    assert_eq!(
        client.insights().await.expect("insights").unreachable_nodes.len(),
        1
    );
}
