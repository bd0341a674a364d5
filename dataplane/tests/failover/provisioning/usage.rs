//! Usage, quotas, blocks and the protection against a drop.

use super::{refusal, sql};
use crate::postgres::Postgres;
use crate::resp::Redis;
use crate::site::{Root, Site, eventually, name};
use futures::future::join_all;
use orion_api::admin::{GetUsage, Group, TENANT_FORMAT};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{Code, Value};
use orion_core::port::free_address;
use rustix::process::Signal;
use std::cell::Cell;

/// Rows read, rows written and requests.
type Counts = [u64; 3];

async fn counted(site: &Site) -> Counts {
    let usage = eventually("usage", async || {
        site.admin().usage(&name("app"), GetUsage::default()).await
    })
    .await;
    [
        usage.total.rows_read,
        usage.total.rows_written,
        usage.total.requests,
    ]
}

/// Reads and writes through every node, and adds what the replies say.
async fn work(site: &Site, done: &mut Counts) {
    for node in &site.nodes {
        let client = Client::new(&node.url, None)
            .expect("a client")
            .with_database("app");
        for text in [
            "INSERT INTO t (filler) VALUES (1), (2)",
            "SELECT sum(filler) FROM t",
            "DELETE FROM t WHERE filler = 1",
        ] {
            let result = client
                .execute(Statement::new(text), &SqlOptions::default())
                .await
                .expect("it runs");
            for (sum, more) in done.iter_mut().zip([result.rows_read, result.rows_written, 1]) {
                *sum += more;
            }
        }
    }
}

async fn with_format(site: Site) -> Site {
    site.until("the group has the format", |it: &Group| {
        it.format_level >= TENANT_FORMAT
    })
    .await;
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn usage_equals_what_the_clients_did_across_a_change_of_leader_and_a_move() {
    let root = Root::new().await;
    let (us, eu) = tokio::join!(root.site_with("us", 3, "", None), root.site("eu"));
    let (mut us, mut eu) = (with_format(us).await, with_format(eu).await);
    us.create("app", 100).await;
    let mut done = counted(&us).await;
    assert_eq!(done[1..], [100, 2]);
    work(&us, &mut done).await;
    let group = us.admin().get_group(&name("us")).await.expect("the group");
    let follower = group
        .members
        .iter()
        .find(|it| Some(it.node) != group.leader)
        .expect("a follower");
    us.admin()
        .change_leader(&name("us"), follower.node)
        .await
        .expect("it leads");
    work(&us, &mut done).await;
    assert_eq!(counted(&us).await, done);

    // A member that stops hands in what it has counted.
    work(&us, &mut done).await;
    us.nodes[1].signal(Signal::TERM);
    us.nodes[1].exited().await;
    us.start().await;
    work(&us, &mut done).await;
    us.db(&format!("move app --target-group eu --target-url {}", eu.url()))
        .await
        .expect("moved");
    work(&eu, &mut done).await;
    assert_eq!(counted(&eu).await, done);
    eu.kill();
    eu.start().await;
    assert_eq!(counted(&eu).await, done);
    let requests = eu
        .sql("app", "SELECT sum(requests) FROM _orion.usage_history")
        .await;
    assert_eq!(requests.expect("a view"), Value::Integer(done[2] as i64));
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_that_run_while_their_database_moves_are_counted() {
    let root = Root::new().await;
    let site = with_format(root.site("us").await).await;
    site.create("app", 2000).await;
    site.db("groups create eu").await.expect("a group");
    let (before, is_moving) = (counted(&site).await[2], Cell::new(true));
    let read = async |_| {
        let mut reads = 0;
        while is_moving.get() {
            site.sql("app", "SELECT sum(id) FROM t").await.expect("read");
            reads += 1;
        }
        reads
    };
    let moves = async {
        for group in ["eu", "us"].repeat(3) {
            site.db(&format!("move app --target-group {group}"))
                .await
                .expect("moved");
        }
        is_moving.set(false);
    };
    let (reads, ()) = tokio::join!(join_all((0..2).map(read)), moves);
    assert_eq!(counted(&site).await[2] - before, reads.iter().sum::<u64>());
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_read_counts_the_rows_that_a_statement_visits() {
    let root = Root::new().await;
    let site = root.site("us").await;
    site.create("app", 0).await;
    let client = site.admin().with_database("app");
    let run = async |text: &str| {
        client
            .execute(Statement::new(text), &SqlOptions::default())
            .await
            .expect(text)
    };
    run("CREATE TABLE n (id INTEGER PRIMARY KEY, tenth, other)").await;
    run("INSERT INTO n SELECT value, value / 10, value FROM generate_series(1, 5000)").await;
    run("CREATE INDEX by_tenth ON n (tenth)").await;
    for (text, visited) in [
        ("SELECT 1", 0),
        ("SELECT sum(other) FROM n", 5000),
        ("SELECT count(*) FROM n", 5000),
        ("SELECT * FROM n WHERE other < 0", 5000),
        ("SELECT * FROM n WHERE id = 7", 1),
        ("SELECT * FROM n LIMIT 100", 100),
        ("SELECT sum(other) FROM n WHERE id BETWEEN 1001 AND 2000", 1000),
        ("SELECT sum(other) FROM n WHERE tenth BETWEEN 100 AND 199", 1000),
        ("SELECT tenth, count(*) FROM n GROUP BY tenth", 5000),
        (
            "SELECT sum(b.other) FROM n a JOIN n b ON b.id = a.other WHERE a.id <= 500",
            1000,
        ),
        (
            "SELECT sum(a.other * b.other) FROM n a CROSS JOIN n b WHERE a.id <= 3",
            15_003,
        ),
    ] {
        let read = run(text).await.rows_read;
        assert!(
            read.abs_diff(visited) <= visited / 100,
            "{text}: {read}, and not {visited}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn blocks_and_quotas_hold_on_every_protocol_and_move_with_the_database() {
    let (root, [postgres, redis]) = (Root::new().await, [free_address(), free_address()]);
    let ports = format!("postgres: {{listen: '{postgres}'}}\nredis: {{listen: '{redis}'}}\n");
    let site = with_format(root.site_with("us", 1, &ports, None).await).await;
    site.create("app", 100).await;
    let (insert, scan) = ("INSERT INTO t DEFAULT VALUES", "SELECT sum(id) FROM t");
    let mut psql = Postgres::start(postgres.port(), "app").await;
    psql.replies().await;
    let mut keys = Redis::connect(redis.port()).await;
    keys.check("AUTH app none; SET k v", "+OK; +OK").await;
    let before = counted(&site).await;
    psql.check("DELETE FROM t WHERE id > 95", "DELETE 5; [I]").await;
    keys.check("GET k", "v").await;
    let after = counted(&site).await;
    assert!(
        after[0] > before[0] && after[1] == before[1] + 5 && after[2] >= before[2] + 2,
        "{before:?} {after:?}"
    );

    site.db("block app --writes --reason unpaid")
        .await
        .expect("blocked");
    site.db("protect app").await.expect("protected");
    site.db("groups create eu").await.expect("a group");
    site.db("move app --target-group eu").await.expect("moved");
    assert!(refusal(site.sql("app", insert).await, Code::Blocked).contains("unpaid"));
    psql.send("Q", &format!("{insert}\0")).await;
    psql.replies().await;
    assert!(psql.error.contains("unpaid"), "{}", psql.error);
    keys.send("SET k w").await;
    assert!(keys.read().await.to_string().contains("unpaid"));
    keys.check("GET k", "v").await;
    site.sql("app", scan).await.expect("read");
    site.db("block app").await.expect("blocked");
    refusal(site.sql("app", scan).await, Code::Blocked);
    for command in ["GET k", "PUBLISH news 1", "SUBSCRIBE news"] {
        keys.send(command).await;
        assert!(keys.read().await.to_string().contains("blocked"), "{command}");
    }
    assert!(
        site.db("drop app")
            .await
            .expect_err("protected")
            .contains("unprotect")
    );
    site.db("unblock app").await.expect("unblocked");

    let [read, written, _] = counted(&site).await;
    let quotas = format!(
        "--rows-written-per-month {} --rows-read-per-month {}",
        written + 2,
        read + 150
    );
    site.db(&format!("set-quotas app {quotas}")).await.expect("set");
    for text in [insert, scan] {
        site.sql("app", text).await.expect("within the quota");
        site.sql("app", text).await.expect("it reaches the quota");
        assert!(refusal(site.sql("app", text).await, Code::Blocked).contains("monthly quota"));
    }
    let quotas = "--rows-written-per-month none --rows-read-per-month none --requests-per-second 2";
    site.db(&format!("set-quotas app {quotas}")).await.expect("set");
    let admin = site.admin();
    let burst = join_all((0..50).map(|_| sql(&admin, "app", "SELECT 1"))).await;
    let refused = Vec::from_iter(burst.into_iter().filter_map(Result::err));
    assert!(
        (30..50).contains(&refused.len()) && refused.iter().all(|it| it.code() == Some(Code::Quota)),
        "{refused:?}"
    );
    site.db("unprotect app").await.expect("unprotected");
    let id = Some(site.database("app").await.id);
    site.db("drop app").await.expect("dropped");
    assert_eq!(counted(&site).await[1], written + 2);
    site.create("app", 1).await;
    let earlier = admin
        .usage(
            &name("app"),
            GetUsage {
                id,
                ..GetUsage::default()
            },
        )
        .await
        .expect("kept");
    assert_eq!(
        (earlier.total.rows_written, counted(&site).await[1]),
        (written + 2, 1)
    );
}
