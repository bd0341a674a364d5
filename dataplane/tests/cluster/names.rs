//! Database lookups on a member that has not yet applied the latest creates and drops.

use crate::checkers::surely;
use crate::environment::Environment;
use crate::groups::create;
use crate::nodes::Cluster;
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use orion_api::Code;
use orion_api::admin::CreateDatabase;
use serde_json::json;
use std::path::Path;

/// Status and body of the reply to a request for the names of all tables.
async fn tables(url: &str, headers: &[(&str, &str)]) -> (u16, String) {
    let select = json!({"type": "execute", "stmt": {"sql": "SELECT name FROM sqlite_schema"}});
    let body = json!({"requests": [select, {"type": "close"}]});
    let request = Request::post(format!("{url}/v2/pipeline"));
    let request = headers
        .iter()
        .fold(request, |request, (name, value)| request.header(*name, *value));
    let request = request
        .body(Full::<Bytes>::from(body.to_string()))
        .expect("a request");
    let reply = Client::builder(TokioExecutor::new())
        .build_http()
        .request(request)
        .await;
    let (head, body) = reply.expect("an answer").into_parts();
    let body = body.collect().await.expect("all of it").to_bytes();
    (head.status.as_u16(), String::from_utf8_lossy(&body).into_owned())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_takes_no_name_for_missing() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start_on(Environment::default(), dir.path(), 3).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE of_default (v)").await;
    // A leader that is cut off knows of no other that it could ask.
    let lags = cluster.wait_for_leader().await;
    let other = (lags + 1) % 3;
    cluster.links.isolate(lags);
    surely(&urls[other..=other], "INSERT INTO of_default VALUES (1)").await;
    create(&cluster.nodes[other].client(), "app", None).await;
    surely(&[format!("{}/app/", urls[other])], "CREATE TABLE of_app (v)").await;

    let (status, body) = tables(&urls[lags], &[("x-namespace", "app")]).await;
    assert_eq!(status, 503, "{body}");
    let host = ("host", "app.db.example");
    let (_, body) = tables(&urls[lags], &[host, ("x-orion-read-policy", "local")]).await;
    assert!(body.contains("of_default"), "as it was then: {body}");

    // It catches up while the request waits.
    let by_host = async {
        loop {
            match tables(&urls[lags], &[host]).await {
                (503, _) => {}
                (_, body) => return body,
            }
        }
    };
    let heals = async {
        tables(&urls[lags], &[host, ("x-orion-read-policy", "local")]).await;
        cluster.links.heal();
    };
    let both = tokio::time::timeout(crate::nodes::TIMEOUT, async { tokio::join!(by_host, heals) });
    let (body, ()) = both.await.expect("it catches up");
    assert!(body.contains("of_app"), "{body}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_takes_no_dropped_database_for_existing() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leader = cluster.wait_for_leader().await;
    let lags = &cluster.nodes[(leader + 1) % 3];
    let wish = CreateDatabase::named("app".parse().expect("a name"));
    let client = cluster.nodes[leader].client();
    client.create_database(&wish).await.expect("created");
    surely(&[format!("{}/app/", lags.url)], "SELECT 1").await;
    cluster.links.isolate((leader + 1) % 3);
    client.drop_database(&wish.name).await.expect("dropped");
    let refused = lags
        .client()
        .create_database(&wish)
        .await
        .expect_err("it cannot know");
    assert!(
        matches!(refused.code(), Some(Code::NotLeader | Code::CommitUnknown)),
        "{refused}"
    );
}

/// Returns a cluster in which "app" was just dropped and recreated. The second node still has the old
/// database, with the table `of_old`.
async fn made_anew(dir: &Path) -> Cluster {
    let mut cluster = Cluster::prepare(dir, 3).await;
    cluster.found_at(0).await;
    cluster.nodes[1].orders = vec![("ORION_SLOW_AT", "machine::commit:300".to_owned())];
    cluster.nodes[1].start();
    cluster.nodes[2].start();
    cluster.wait_until_ready().await;
    let (leader, name) = (cluster.nodes[0].client(), "app".parse().expect("a name"));
    let [at_leader, lags] = [0, 1].map(|node| format!("{}/app", cluster.nodes[node].url));
    create(&leader, "app", None).await;
    assert_eq!(tables(&lags, &[]).await.0, 200);
    // Its drop is applied behind this.
    surely(std::slice::from_ref(&at_leader), "CREATE TABLE of_old (v)").await;
    leader.drop_database(&name).await.expect("dropped");
    let anew = leader.create_database(&CreateDatabase::named(name)).await;
    anew.expect("created");
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_shows_the_newest_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = made_anew(dir.path()).await;
    let name = "app".parse().expect("a name");
    let id = async |node: usize| {
        cluster.nodes[node]
            .client()
            .get_database(&name)
            .await
            .expect("there")
            .id
    };
    assert_eq!(id(1).await, id(0).await);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_lags_refuses_no_token_of_a_newer_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = made_anew(dir.path()).await;
    let [at_leader, lags] = [0, 1].map(|node| format!("{}/app", cluster.nodes[node].url));
    let reply: serde_json::Value = serde_json::from_str(&tables(&at_leader, &[]).await.1).expect("JSON");
    let token = reply["orion"]["session_token"].as_str().expect("a token");
    let (status, body) = tables(&lags, &[("x-orion-session-token", token)]).await;
    assert!(status == 200 && !body.contains("of_old"), "{body}");
}
