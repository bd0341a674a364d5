//! The ways for a statement to take longer than the usual limit.

use super::{LOW, client_of, leader_and_follower};
use crate::postgres::Postgres;
use crate::site::{Root, name, until, value};
use orion_api::client::{Client, SqlOptions, StatementTime};
use orion_api::{Code, Value};
use orion_core::port::free_address;
use std::time::Duration;

/// Takes far longer than 20 ms.
const COUNT: &str = "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 2000000) SELECT count(*) FROM n";

fn asking(time: StatementTime) -> SqlOptions {
    SqlOptions {
        statement_time: Some(time),
        ..SqlOptions::default()
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_request_can_ask_for_more_time_and_an_admin_for_no_limit() {
    let (root, postgres) = (Root::new().await, free_address());
    let auth =
        "auth: {tokens: [{token: the-long-admin-token, admin: true}, {token: the-long-token-of-an-app}]}";
    let more = format!("{LOW}{auth}\npostgres: {{listen: '{postgres}'}}\n");
    let site = root
        .site_with("us", 1, &more, Some("the-long-admin-token".into()))
        .await;
    site.create("app", 20_000).await;
    site.db("set-limits app --statement-time-ms 20 --statement-time-max-ms 40")
        .await
        .expect("set");
    let app = Client::new(site.url(), Some("the-long-token-of-an-app"))
        .expect("a client")
        .with_database("app");
    let (minute, unlimited) = (
        asking(StatementTime::Of(Duration::from_secs(60))),
        asking(StatementTime::Unlimited),
    );
    for options in [&SqlOptions::default(), &minute, &unlimited] {
        let refused = value(&app, COUNT, options).await.expect_err("too long");
        assert!(refused.to_string().contains("statement_time_max_ms"), "{refused}");
    }
    let counted = Value::Integer(2_000_000);
    let admin = site.admin().with_database("app");
    assert_eq!(value(&admin, COUNT, &unlimited).await.expect("counted"), counted);
    site.db("set-limits app --statement-time-max-ms 60000 --transaction-bytes 128KiB")
        .await
        .expect("set");
    value(&app, COUNT, &SqlOptions::default())
        .await
        .expect_err("too long");
    assert_eq!(value(&app, COUNT, &minute).await.expect("counted"), counted);

    let mut client = Postgres::start(postgres.port(), "app").await;
    client.send("p", "the-long-token-of-an-app\0").await;
    assert_eq!(client.replies().await, "[I]", "{}", client.error);
    client.check(COUNT, "57014; [I]").await;
    client.check("SET statement_timeout = '1min'", "SET; [I]").await;
    client.check(COUNT, "2000000; SELECT 1; [I]").await;

    let folder = tempfile::tempdir().expect("a folder");
    let migration = format!("CREATE TABLE counted AS {COUNT}; DELETE FROM t WHERE id % 2;");
    std::fs::write(folder.path().join("1_halve.sql"), migration).expect("written");
    site.db(&format!("migrate app {}", folder.path().display()))
        .await
        .expect("migrated");
    let size = site.database("app").await.size_bytes;
    let refused = value(&app, "VACUUM", &unlimited).await.expect_err("too large");
    assert!(refused.to_string().contains("transaction_bytes"), "{refused}");
    site.db("vacuum app").await.expect("vacuumed");
    assert!(site.database("app").await.size_bytes < size);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_write_lets_reads_go_on_and_is_named_to_those_who_wait() {
    let root = Root::new().await;
    let site = root
        .site_with("us", 3, "transactions: {commit_deadline_ms: 1000}\n", None)
        .await;
    site.create("app", 10).await;
    let follower = client_of(&site.nodes[leader_and_follower(&site).await.1]);
    let endless = "DELETE FROM t WHERE id < \
                   (WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n) SELECT count(*) FROM n)";
    let (app, unlimited) = (follower.with_database("app"), asking(StatementTime::Unlimited));
    let meanwhile = async {
        let running = async || follower.running_write(&name("app")).await;
        until("it runs", running, |it| it.write.is_some()).await;
        let usual = SqlOptions::default();
        assert_eq!(
            value(&app, "SELECT count(*) FROM t", &usual).await.expect("read"),
            Value::Integer(10)
        );
        let busy = value(&app, "DELETE FROM t", &usual).await.expect_err("it waits");
        assert_eq!(busy.code(), Some(Code::TransactionBusy), "{busy}");
        assert!(busy.to_string().contains("a write (DELETE)"), "{busy}");
        follower.cancel_write(&name("app")).await.expect("cancelled");
    };
    let (cancelled, ()) = tokio::join!(value(&app, endless, &unlimited), meanwhile);
    assert!(
        cancelled
            .expect_err("cancelled")
            .to_string()
            .contains("SQLITE_INTERRUPT")
    );
    site.owns("app", 10).await;

    // A client that hangs up cancels its statement too.
    let running = async || follower.running_write(&name("app")).await;
    tokio::select! {
        ended = value(&app, endless, &unlimited) => panic!("{ended:?}"),
        _ = until("it runs", running, |it| it.write.is_some()) => {}
    }
    until("it ends", running, |it| it.write.is_none()).await;
    site.owns("app", 11).await;
}
