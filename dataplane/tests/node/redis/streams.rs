//! What the comparison with Redis leaves out for streams: times, statistics, tables, upgrades and moves.

use super::*;
use crate::moves::{move_to, name, wait_for_format};
use crate::running::output_of;

#[tokio::test(flavor = "multi_thread")]
async fn a_group_reports_its_progress_and_hands_over_idle_entries() {
    let site = Site::start("").await;
    let mut redis = site.connect_for_streams().await;
    redis
        .run("XADD x 1 f 1; XADD x 2 f 2; XADD x 3 f 3; XGROUP CREATE x g 0")
        .await;
    let groups = |rest: &str| format!("*[*[name g consumers {rest}]]");
    for (commands, expected) in [
        ("XREADGROUP GROUP g a COUNT 1 STREAMS x >", "*[*[x *[*[1-0 *[f 1]]]]]".to_owned()),
        ("XINFO GROUPS x", groups(":1 pending :1 last-delivered-id 1-0 entries-read :1 lag :2")),
        ("XDEL x 2", ":1".into()),
        ("XINFO GROUPS x", groups(":1 pending :1 last-delivered-id 1-0 entries-read :1 lag $-1")),
        ("XAUTOCLAIM x g b 3600000 -; XPENDING x g IDLE 3600000 - + 9", "*[0-0 *[] *[]]; *[]".into()),
        ("XCLAIM x g a 0 1 IDLE 7200000 JUSTID", "*[1-0]".into()),
        ("XAUTOCLAIM x g b 3600000 - JUSTID", "*[0-0 *[1-0] *[]]".into()),
        ("XPENDING x g; XPENDING x g - + 9 a", "*[:1 1-0 1-0 *[*[b 1]]]; *[]".into()),
        (
            "XINFO STREAM x",
            "*[length :2 radix-tree-keys :0 radix-tree-nodes :0 last-generated-id 3-0 max-deleted-entry-id 2-0 \
             entries-added :3 recorded-first-entry-id 1-0 groups :1 first-entry *[1-0 *[f 1]] \
             last-entry *[3-0 *[f 3]]]"
                .into(),
        ),
        ("XADD x 9000000000000-5 f 4; XADD x * f 5", "9000000000000-5; 9000000000000-6".into()),
        ("XTRIM x MAXLEN ~ 0 LIMIT 1; XTRIM x MAXLEN ~ 2", ":1; :1".into()),
    ] {
        redis.check(commands, &expected).await;
    }
    let trimmed = groups(":2 pending :1 last-delivered-id 1-0 entries-read :1 lag :2");
    redis.check("XINFO GROUPS x", &trimmed).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deleted_stream_leaves_no_rows() {
    let site = Site::start("").await;
    let mut redis = site.connect_for_streams().await;
    let rows = "SELECT key FROM redis_streams UNION ALL SELECT key FROM redis_stream_entries \
        UNION ALL SELECT key FROM redis_stream_groups UNION ALL SELECT key FROM redis_stream_consumers \
        UNION ALL SELECT key FROM redis_stream_pending";
    for removal in [
        "DEL x",
        "SET x 1; DEL x",
        "FLUSHDB",
        "PEXPIRE x 1",
        "DROP TABLE redis_keys",
    ] {
        redis
            .run("XADD x 1 f é; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >")
            .await;
        assert_eq!(site.sql(rows).await, "x x x x x");
        let entry = site
            .sql("SELECT entry_id, fields ->> 1 FROM redis_stream_entries")
            .await;
        assert_eq!(entry, "00000000000000000001-00000000000000000000 é");
        match removal.starts_with("DROP") {
            true => site.sql(removal).await,
            false => redis.run(removal).await,
        };
        redis.until("XADD x NOMKSTREAM 0-1 f v", "$-1").await;
        assert_eq!(site.sql(rows).await, "", "{removal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_of_a_release_without_streams_opens_and_takes_them() {
    let site = Site::start("upgrade: {finalize: manual}").await;
    let raise = async |level| {
        let (group, client) = (name("default"), &site.server.client);
        crate::moves::eventually("the level is raised", async || {
            client.change_format_level(&group, level).await.ok()
        })
        .await;
    };
    raise(5).await;
    let mut sql = site.server.client.with_database("app").stream();
    sql.sequence(include_str!("level-5.sql")).await.expect("loaded");
    let mut redis = site.connect().await;
    let read = "GET greeting; HGETALL h; LRANGE l 0 -1; SMEMBERS s; ZSCORE z m; PEXPIRETIME later; DBSIZE";
    let contents = "hello; *[f 1]; *[a b]; *[m]; 1.5; :9000000000000; :6";
    redis.check(read, contents).await;
    redis
        .check(
            "XADD x 1 f v; XGROUP CREATE x g 0 MKSTREAM; XLEN x",
            "-ERR; -ERR; :0",
        )
        .await;
    redis.check(read, contents).await;
    raise(6).await;
    redis
        .check("XADD x 1 f v; XLEN x; DEL x; EVAL return(1) 0", "1-0; :1; :1; :1")
        .await;
    redis.check(read, contents).await;

    // A program for that release drops only the tables that it knows.
    let drops =
        ["keys", "hashes", "lists", "sets", "sorted_sets"].map(|it| format!("DROP TABLE redis_{it};"));
    let rename = "CREATE TABLE a (x); ALTER TABLE a RENAME TO b";
    sql.sequence(&format!("BEGIN; {} COMMIT; {rename}", drops.concat()))
        .await
        .expect("renamed");
}

#[tokio::test(flavor = "multi_thread")]
async fn streams_and_scripts_follow_a_move_a_branch_and_an_undrop() {
    let site = Site::start("more_groups: [eu]").await;
    let client = &site.server.client;
    let (mut redis, mut worker) = (site.connect_for_streams().await, site.connect().await);
    wait_for_format(client, "eu").await;
    let sha = redis.run("SCRIPT LOAD return(redis.call('xlen','x'))").await;
    redis
        .run("XADD x 1 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >")
        .await;
    worker.send("XREADGROUP GROUP g c BLOCK 0 STREAMS x >").await;
    site.wait_for_blocked(1).await;
    move_to(client, "app", "eu").await;
    redis.check("XADD x 2 f w", "2-0").await;
    assert_eq!(worker.replies(1).await, "*[*[x *[*[2-0 *[f w]]]]]");

    let db = async |arguments: &str| {
        let mut orion = std::process::Command::new(env!("CARGO_BIN_EXE_orion"));
        orion
            .args(["db", "--url", &site.server.url()])
            .args(arguments.split(' '));
        let output = output_of(orion).await;
        assert!(output.status.success(), "{output:?}");
    };
    db("branch app copy").await;
    worker.send("XREAD BLOCK 0 STREAMS x $").await;
    site.wait_for_blocked(1).await;
    client.drop_database(&name("app")).await.expect("dropped");
    assert_eq!(worker.replies(1).await, "-DATABASE_NOT_FOUND");
    db("undrop app").await;
    for database in ["app", "copy"] {
        let commands = format!("AUTH {database} x; EVALSHA {sha} 0; XPENDING x g");
        redis.check(&commands, "+OK; :2; *[:2 1-0 2-0 *[*[c 2]]]").await;
    }
}
