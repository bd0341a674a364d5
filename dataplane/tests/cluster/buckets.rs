//! Buckets at followers, and across a change of leader.

use crate::bucket_client::Buckets;
use crate::environment::Environment;
use crate::groups::create;
use crate::nodes::Cluster;
use orion::config::Config;
use orion::server::Server;
use orion_api::client::Client;
use serde_json::json;

async fn app(cluster: &Cluster) -> usize {
    let leader = cluster.wait_for_leader().await;
    create(&cluster.nodes[leader].client(), "app", None).await;
    leader
}

fn at(cluster: &Cluster, node: usize) -> Buckets {
    Buckets::at(&format!("{}/app", cluster.nodes[node].url))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_serves_buckets_by_their_consistency() {
    let dir = tempfile::tempdir().expect("a folder");
    let cluster = Cluster::start(dir.path(), 3).await;
    let leads = app(&cluster).await;
    let (leader, follower) = (at(&cluster, leads), at(&cluster, (leads + 1) % 3));
    for name in ["eventual", "session", "consistent", "paranoid"] {
        let bucket = json!({"name": name, "type": "lww", "consistency": name, "ttl_seconds": 3600});
        follower.ok("POST /buckets", bucket).await;
        follower
            .ok(&format!("PUT /bucket/{name}/k"), r#"{"value":1}"#)
            .await;
    }
    assert_eq!(follower.value("/bucket/paranoid/k").await, 1);
    let local = follower.with("x-orion-read-policy", "local");
    local.reaches("/bucket/paranoid/k", 1).await;

    cluster.links.isolate((leads + 1) % 3);
    leader.ok("POST /buckets", r#"{"name":"new","type":"lww"}"#).await;
    let written = leader.send("PUT /bucket/session/k", r#"{"value":2}"#).await;
    let header = "x-orion-session-token";
    let session = follower.with(header, written.headers()[header].to_str().expect("ASCII"));
    assert_eq!(follower.value("/bucket/eventual/k").await, 1);
    assert_eq!(follower.value("/bucket/session/k").await, 1);
    assert_eq!(local.value("/bucket/consistent/k").await, 1);
    let refused = [
        session.send("GET /bucket/session/k", ""),
        follower.send("GET /bucket/consistent/k", ""),
        follower.send("GET /bucket/paranoid/k", ""),
        follower.send("GET /bucket/new/k", ""),
    ];
    for reply in futures::future::join_all(refused).await {
        assert_eq!(reply.status(), 503, "{reply:?}");
    }
    cluster.links.heal();
    session.reaches("/bucket/session/k", 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_sends_the_backlog() {
    let dirs = [(); 2].map(|()| tempfile::tempdir().expect("a folder"));
    let settings = format!("data_dir: {}\nlisten: 127.0.0.1:0", dirs[0].path().display());
    let settings = Config::parse(&settings).expect("a configuration");
    let remote = Server::start(settings, Default::default()).await.expect("starts");
    let url = format!("http://{}", remote.address());
    let environment = Environment {
        more: format!("buckets: {{peer_urls: ['{url}']}}\n"),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dirs[1].path(), 3).await;
    let leader = app(&cluster).await;
    let follower = at(&cluster, (leader + 1) % 3);
    follower
        .ok("PATCH /buckets/counter", json!({"peers": [format!("{url}/app")]}))
        .await;
    follower.ok("POST /counter/k/increment", r#"{"amount":7}"#).await;
    follower.shows("/buckets/counter", "there is no database").await;
    cluster.nodes[leader].kill();
    create(&Client::new(&url, None).expect("a URL"), "app", None).await;
    Buckets::at(&url).reaches("/app/counter/k", 7).await;
    remote.stop().await;
}
