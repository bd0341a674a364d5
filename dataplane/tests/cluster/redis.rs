//! The Redis protocol in a group of three nodes.

#[path = "../support/resp.rs"]
#[allow(dead_code, reason = "shared with the tests of one node")]
mod resp;

use crate::nodes::Cluster;
use futures::future::join_all;
use resp::Redis;
use std::time::{Duration, Instant};

#[tokio::test(flavor = "multi_thread")]
async fn followers_take_commands_and_keep_them_when_the_leader_dies() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut cluster, [leader, ..], ports) = Cluster::start_with_port(dir.path(), "redis").await;
    let (mut redis, mut worker) = (Redis::connect(ports[1]).await, Redis::connect(ports[2]).await);
    worker.run("HELLO 3").await;
    worker.send("BZPOPMIN jobs 0").await;
    redis
        .check("SET n 0; LPUSH n x; ZADD jobs 1.5 a", "+OK; -WRONGTYPE; :1")
        .await;
    assert_eq!(worker.replies(1).await, "*[jobs a ,1.5]");

    let add_ten = async |port| {
        let (mut redis, mut added) = (Redis::connect(port).await, 0);
        while added < 10 {
            redis.check("WATCH n", "+OK").await;
            let next = redis.run("GET n").await.parse::<u32>().expect("a number") + 1;
            redis.run(&format!("MULTI; SET n {next}")).await;
            match redis.run("EXEC").await.as_str() {
                "*[+OK]" => added += 1,
                conflict => assert_eq!(conflict, "*-1"),
            }
        }
    };
    join_all(ports.map(add_ten)).await;

    // The write goes to a leader that never answers, unless a new one was elected first.
    cluster.nodes[leader].freeze();
    redis.send("INCR once").await;
    worker.until("GET n", "30").await;
    cluster.nodes[leader].kill();
    match redis.replies(1).await.as_str() {
        ":1" => redis.check("GET once", "1").await,
        error => {
            assert_eq!(error, "-ORION_COMMIT_UNKNOWN");
            redis.check("GET once", "$-1").await;
        }
    }
    redis.check("INCR n", ":31").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_read_that_was_forwarded_to_a_dying_leader_is_repeated() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut cluster, [leader, _, other], ports) = Cluster::start_with_port(dir.path(), "redis").await;
    let mut redis = Redis::connect(ports[1]).await;
    redis.check("SET k v; GET k", "+OK; v").await;
    // No leader can be elected. The follower waits a second for a read index, and then forwards the read.
    cluster.nodes[other].freeze();
    cluster.nodes[leader].freeze();
    redis.send("GET k").await;
    tokio::time::sleep(Duration::from_millis(1300)).await;
    cluster.nodes[other].wake();
    cluster.nodes[leader].kill();
    assert_eq!(redis.replies(1).await, "v");
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_cross_nodes_and_pass_a_frozen_member() {
    let dir = tempfile::tempdir().expect("a folder");
    let (cluster, [.., frozen], ports) = Cluster::start_with_port(dir.path(), "redis").await;
    let mut subscribers = join_all(ports.map(Redis::connect)).await;
    join_all(subscribers.iter_mut().map(|it| it.run("SUBSCRIBE c"))).await;
    let mut publisher = Redis::connect(ports[1]).await;
    publisher.check("PUBLISH c 1; PUBLISH c 2", ":3; :3").await;
    for subscriber in &mut subscribers {
        assert_eq!(subscriber.replies(2).await, "*[message c 1]; *[message c 2]");
    }
    cluster.nodes[frozen].freeze();
    publisher.until("PUBLISH c 3", ":2").await;
    let began = Instant::now();
    for _ in 0..20 {
        publisher.check("PUBLISH c 4", ":2").await;
    }
    assert!(began.elapsed() < Duration::from_secs(10));
    cluster.nodes[frozen].wake();
    publisher.until("PUBLISH c 5", ":3").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn scripts_and_consumer_groups_outlast_their_leader() {
    let dir = tempfile::tempdir().expect("a folder");
    let (mut cluster, [leader, ..], ports) = Cluster::start_with_port(dir.path(), "redis").await;
    let [mut redis, mut worker, mut subscriber] = [
        Redis::connect(ports[1]).await,
        Redis::connect(ports[2]).await,
        Redis::connect(ports[2]).await,
    ];
    redis.until("XGROUP CREATE x g $ MKSTREAM", "+OK").await;
    let script = "redis.call('publish','c',ARGV[1])return(redis.call('xadd','x',ARGV[1],'f','v'))";
    let sha = Redis::connect(ports[0])
        .await
        .run(&format!("SCRIPT LOAD {script}"))
        .await;
    subscriber.run("SUBSCRIBE c").await;
    for id in 1..=2 {
        worker.send("XREADGROUP GROUP g c BLOCK 0 STREAMS x >").await;
        redis
            .check(&format!("EVALSHA {sha} 0 {id}"), &format!("{id}-0"))
            .await;
        assert_eq!(worker.replies(1).await, format!("*[*[x *[*[{id}-0 *[f v]]]]]"));
        assert_eq!(subscriber.replies(1).await, format!("*[message c {id}]"));
        if id == 1 {
            cluster.nodes[leader].kill();
            tokio::join!(redis.until("SET a 1", "+OK"), worker.until("SET b 1", "+OK"));
        }
    }
    redis.check("XPENDING x g", "*[:2 1-0 2-0 *[*[c 2]]]").await;
}
