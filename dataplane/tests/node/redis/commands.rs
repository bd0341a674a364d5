//! What a comparison on one connection cannot show: commits, limits, cursors and concurrent clients.

use super::*;
use std::collections::BTreeSet;
use tokio::io::AsyncWriteExt;

#[tokio::test(flavor = "multi_thread")]
async fn a_pipeline_is_one_commit_and_survives_a_restart() {
    let site = Site::start("").await;
    let (mut redis, name) = (site.connect().await, "app".parse().expect("a name"));
    let version = async || {
        let database = site.server.client.get_database(&name).await.expect("found");
        serde_json::to_value(database).expect("JSON")["version"]
            .as_u64()
            .expect("a version")
    };
    redis
        .check("RPUSH l a b; PEXPIREAT l 9000000000000", ":2; :1")
        .await;
    let before = version().await;
    redis.run(&["INCR n; GET n"; 100].join(";")).await;
    assert_eq!(version().await, before + 1);
    site.server.stop().await;
    assert_eq!(redis.read().await, Frame::Closed);
    let site = Site::start_in(site.dir, "").await;
    let mut redis = site.connect().await;
    redis
        .check(
            "GET n; LRANGE l 0 -1; PEXPIRETIME l",
            "100; *[a b]; :9000000000000",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_failing_command_spares_its_neighbors() {
    let site = Site::start("limits: {size_bytes: 1MiB, result_bytes: 4MiB}").await;
    let mut redis = site.connect().await;
    redis
        .check(
            "INCR n; SETRANGE a 500000000 x; INCR n",
            ":1; -RESPONSE_TOO_LARGE; :2",
        )
        .await;
    redis
        .check("INCR n; SETRANGE a 2000000 x; INCR n", ":3; -SQLITE_FULL; :4")
        .await;
    redis
        .check(
            "SADD s a; SRANDMEMBER s -9000000000000; SPOP s; EXISTS s",
            ":1; -RESPONSE_TOO_LARGE; a; :0",
        )
        .await;
    redis.run("MULTI; INCR n; SETRANGE a 2000000 x").await;
    redis.check("EXEC; GET n; EXISTS a", "-SQLITE_FULL; 4; :0").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scan_returns_every_key_that_stays() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    for (scan, add, churn) in [
        (
            "SCAN",
            "SET k# 1",
            "SADD new a; RENAME new k#; SUNIONSTORE k# k#; SET k# 2; SET more# 1",
        ),
        ("SSCAN s", "SADD s k#", "SADD s k# more#; SMOVE s s k#"),
        ("HSCAN h", "HSET h k# 1", "HSET h k# 2 more# 1"),
        ("ZSCAN z", "ZADD z # k#", "ZINCRBY z -50 k#; ZADD z 1 more#"),
    ] {
        let each = |template: &str| Vec::from_iter((0..20).map(|n| template.replace('#', &n.to_string())));
        redis.run(&each(add).join(";")).await;
        let (mut cursor, mut seen, mut pages) = ("0".to_owned(), BTreeSet::new(), 0);
        while pages == 0 || cursor != "0" {
            redis.send(&format!("{scan} {cursor} COUNT 6")).await;
            let mut page = redis.read().await;
            (cursor, pages) = (page.items()[0].to_string(), pages + 1);
            seen.extend(page.items()[1].items().iter().map(Frame::to_string));
            redis.run(&each(churn).join(";")).await;
        }
        assert_eq!(pages, 4);
        assert!(
            each("k#").iter().all(|key| seen.contains(key)),
            "{scan}: {seen:?}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn exec_fails_if_a_watched_key_has_changed() {
    let site = Site::start("").await;
    let (mut redis, mut other) = (site.connect().await, site.connect().await);
    let (transaction, failed) = ("MULTI; INCR n; EXEC", "+OK; +QUEUED; *-1");
    for change in [
        "SET k 1",
        "SET k 1",
        "EXPIRE k 99",
        "DEL k",
        "HSET k a 1 b 1",
        "HSET k a 2",
        "HDEL k a",
        "FLUSHDB",
    ] {
        redis.check("WATCH first; WATCH k", "+OK; +OK").await;
        other.run(change).await;
        assert_eq!(redis.run(transaction).await, failed, "{change}");
    }
    redis.run("WATCH k").await;
    other.run("SET k brief").await;
    redis.check("GET k", "brief").await;
    other.run("DEL k").await;
    redis.check(transaction, failed).await;

    redis.run("SET k 1; WATCH k").await;
    site.sql("UPDATE redis_keys SET value = 2").await;
    redis.check(transaction, failed).await;

    redis.run("WATCH k").await;
    other.run("SET unrelated 1; GET k; SETNX k 3").await;
    redis.check(transaction, "+OK; +QUEUED; *[:1]").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocking_pop_waits_for_a_push() {
    let site = Site::start("").await;
    let (mut worker, mut gone, mut producer) =
        (site.connect().await, site.connect().await, site.connect().await);
    gone.send("BLPOP jobs 0; PING").await;
    gone.0.shutdown().await.expect("closed");
    assert_eq!(gone.read().await, Frame::Closed);
    worker.send("PING; BLPOP urgent jobs 0; LLEN jobs").await;
    assert_eq!(worker.replies(1).await, "+PONG");
    worker.send("ECHO last").await;
    producer.check("RPUSH jobs a b", ":2").await;
    assert_eq!(worker.replies(3).await, "*[jobs a]; :1; last");
    worker
        .check(
            "BLPOP urgent 0.05; BLPOP urgent -1; BLPOP urgent 1e19",
            "*-1; -ERR; -ERR",
        )
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_blocking_pop_takes_nothing_for_a_client_that_has_hung_up() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis.check("SET a 1", "+OK").await;
    let mut sql = site.server.client.with_database("app").stream();
    // The second client is held up by its INCR, so its first probe finds the job.
    for (commands, expected) in [
        ("BLPOP jobs 0", "closed; closed"),
        ("INCR n; BLPOP jobs 0; PING", ":1; closed"),
    ] {
        sql.sequence("BEGIN IMMEDIATE").await.expect("locked");
        let mut gone = site.connect().await;
        gone.check("PING", "+PONG").await;
        gone.send(commands).await;
        gone.0.shutdown().await.expect("closed");
        let push = "INSERT INTO redis_lists (key, position, value) VALUES ('jobs', 0, 'job'); COMMIT";
        sql.sequence(push).await.expect("pushed");
        assert_eq!(gone.replies(2).await, expected);
        redis.check("LPOP jobs", "job").await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_blocking_pop_does_not_need_the_write_lock() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    redis.check("RPUSH done a", ":1").await;
    let mut sql = site.server.client.with_database("app").stream();
    sql.sequence("BEGIN IMMEDIATE").await.expect("locked");
    for command in [
        "BLPOP jobs",
        "BZPOPMIN jobs",
        "BRPOPLPUSH jobs done",
        "BLMOVE jobs done LEFT LEFT",
    ] {
        redis.check(&format!("{command} 0.05"), "*-1").await;
    }
    redis.check("BLMOVE jobs done LEFT UP 0", "-ERR").await;
    sql.sequence("COMMIT")
        .await
        .expect("the lock was held throughout");
    redis.check("BZPOPMIN done 0", "-WRONGTYPE").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn blocked_clients_are_served_in_their_order_of_arrival() {
    let site = Site::start("").await;
    let mut producer = site.connect_for_streams().await;
    producer.run("XGROUP CREATE x g $ MKSTREAM").await;
    for (wait, push, reply) in [
        ("BLPOP other# l 0", "RPUSH l #", "*[l #]"),
        ("BLMPOP 0 1 l LEFT", "RPUSH l #", "*[l *[#]]"),
        ("BZMPOP 0 1 z MIN", "ZADD z # #", "*[z *[*[# #]]]"),
        (
            "XREADGROUP GROUP g c# COUNT 1 BLOCK 0 STREAMS x >",
            "XADD x 1-# f v",
            "*[*[x *[*[1-# *[f v]]]]]",
        ),
    ] {
        let each = |template: &str| Vec::from_iter((0..5).map(|n| template.replace('#', &n.to_string())));
        // The first in line hangs up, and the next takes its place.
        let mut workers = Vec::new();
        for command in [wait.to_owned()].into_iter().chain(each(wait)) {
            let mut worker = site.connect().await;
            worker.send(&command).await;
            workers.push(worker);
            site.wait_for_blocked(workers.len()).await;
        }
        drop(workers.remove(0));
        site.wait_for_blocked(workers.len()).await;
        // The producer arrives last, so nothing is left for it.
        producer.send(&format!("{}; {wait}", each(push).join(";"))).await;
        producer.replies(workers.len()).await;
        for (worker, expected) in workers.iter_mut().zip(each(reply)) {
            assert_eq!(worker.replies(1).await, expected, "{wait}");
        }
        site.wait_for_blocked(1).await;
        workers[0].run(&push.replace('#', "9")).await;
        assert_eq!(producer.replies(1).await, reply.replace('#', "9"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_entry_wakes_every_reader_of_a_stream() {
    let site = Site::start("").await;
    let mut producer = site.connect_for_streams().await;
    producer.run("XADD x 1 f old; XGROUP CREATE x g $").await;
    let mut readers = [site.connect().await, site.connect().await];
    for reader in &mut readers {
        reader.send("XREAD BLOCK 0 STREAMS none x $ $").await;
    }
    site.wait_for_blocked(2).await;
    let began = std::time::Instant::now();
    producer.run("XADD x 2 f new").await;
    for reader in &mut readers {
        assert_eq!(reader.replies(1).await, "*[*[x *[*[2-0 *[f new]]]]]");
    }
    // A reader that the commit does not wake tries again after five seconds.
    assert!(began.elapsed().as_secs() < 4);
    producer
        .check("XREAD BLOCK 20 STREAMS x $; XGROUP SETID x g $", "*-1; +OK")
        .await;
    readers[0].send("XREADGROUP GROUP g c BLOCK 0 STREAMS x >").await;
    site.wait_for_blocked(1).await;
    producer.run("DEL x").await;
    assert_eq!(readers[0].replies(1).await, "-NOGROUP");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_select_keeps_commands_from_the_wrong_keys() {
    let site = Site::start("").await;
    let mut redis = site.connect().await;
    for (commands, expected) in [
        (
            "SET a 0; SELECT 1; FLUSHDB; GET a; BLPOP l 0; PING",
            "+OK; -ERR; -ERR; -ERR; -ERR; +PONG",
        ),
        (
            "MULTI; SELECT 0; DISCARD; EVAL return(1) 0",
            "+OK; -ERR; +OK; -ERR",
        ),
        (
            "SELECT 0; MULTI; DEL a; SELECT 2; EXEC; GET a",
            "+OK; +OK; +QUEUED; -ERR; -EXECABORT; -ERR",
        ),
        ("RESET; GET a", "+RESET; 0"),
    ] {
        redis.check(commands, expected).await;
    }
}
