//! Names such as `shop@v12`.

use super::digest;
use crate::postgres::Postgres;
use crate::restore::{DIGEST, at, mark, restorable};
use crate::site::{Root, name, value};
use orion::auth::{Claims, SigningKey};
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::{Batch, Statement, Step};
use orion_api::{Code, Value};
use orion_core::port::free_address;
use orion_testkit::seed;
use rand::RngExt;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn queries_at_twenty_times_equal_the_history_over_hrana_and_postgres() {
    let (root, (mut rng, _), port) = (Root::new().await, seed::seeded(1), free_address().port());
    let config = format!("materialize: {{flush_bytes: 262144}}\npostgres: {{listen: '127.0.0.1:{port}'}}\n");
    let mut site = root.site_with("us", 1, &(config + crate::large::LOW), None).await;
    site.db("groups create eu").await.expect("created");
    site.create("app", 200).await;
    restorable(&site, "app").await;
    let mut history = Vec::new();
    for step in 0..60 {
        match step {
            15 => site.insert("app", 2000).await,
            25 => drop(site.db("move app --target-group eu").await.expect("moved")),
            35 => drop(
                site.db("restore app --in-place --at v12")
                    .await
                    .expect("restored"),
            ),
            45 => {
                site.kill();
                site.start().await;
            }
            _ if rng.random_ratio(1, 3) => {
                let sql = format!("DELETE FROM t WHERE id % {} = 3", rng.random_range(7..200));
                site.sql("app", &sql).await.expect("deleted");
            }
            _ => site.insert("app", rng.random_range(1..100)).await,
        }
        history.push((
            mark().await,
            digest(&site, "app").await,
            site.database("app").await.version,
        ));
    }
    for _ in 0..20 {
        let (time_ms, expected, version) = &history[rng.random_range(0..history.len())];
        let view = format!("app@{}", at(*time_ms));
        assert_eq!(site.sql(&view, DIGEST).await.expect("read"), *expected, "{view}");
        assert_eq!(
            site.sql(&format!("app@v{version}"), DIGEST).await.expect("read"),
            *expected,
            "{version}"
        );
        let as_of = format!("SELECT * FROM ({DIGEST}) FOR SYSTEM_TIME AS OF 'v{version}'");
        assert_eq!(site.sql("app", &as_of).await.expect("read"), *expected, "{as_of}");
        let (mut postgres, Value::Text(text)) = (Postgres::start(port, &view).await, expected) else {
            panic!("{expected:?}");
        };
        assert_eq!(postgres.replies().await, "[I]", "{}", postgres.error);
        let replies = postgres.run(DIGEST).await;
        assert!(
            replies.contains(text.as_str()),
            "{view}: {replies} {}",
            postgres.error
        );
    }
    let count = "SELECT count(*) FROM t FOR SYSTEM_TIME AS OF 'v2'";
    let steps = ["BEGIN IMMEDIATE", "DELETE FROM t", count, "ROLLBACK"].map(|sql| Step {
        condition: None,
        stmt: Statement::new(sql),
    });
    let client = Client::new(site.url(), None)
        .expect("a client")
        .with_database("app");
    let batch = client
        .batch(Batch { steps: steps.into() }, &SqlOptions::default())
        .await
        .expect("run");
    assert!(batch.step_errors.iter().all(Option::is_none), "{batch:?}");
    let rows = batch.step_results[2].as_ref().map(|result| result.rows.concat());
    assert_eq!(
        rows,
        Some(vec![
            site.sql("app@v2", "SELECT count(*) FROM t").await.expect("read")
        ])
    );
    for (view, sql, why) in [
        ("app@v5", "DELETE FROM t", "read-only"),
        ("app@v99999", DIGEST, "no version 99999"),
        ("app@-10m", DIGEST, "relative time"),
        ("app@2020-01-01T00:00:00Z", DIGEST, "choose a time from"),
        ("app@noon", DIGEST, "time zone"),
        (
            "app",
            "SELECT 1 FROM t FOR SYSTEM_TIME AS OF 'v99999'",
            "no version 99999",
        ),
        ("app", "DELETE FROM t FOR SYSTEM_TIME AS OF 'v5'", "only a query"),
        (
            "app",
            "WITH x AS (SELECT 1 FROM t FOR SYSTEM_TIME AS OF 'v5') DELETE FROM t",
            "read-only",
        ),
        (
            "app@v6",
            "SELECT 1 FROM t FOR SYSTEM_TIME AS OF 'v5'",
            "no past of its own",
        ),
    ] {
        let refused = site.sql(view, sql).await.expect_err(view).to_string();
        assert!(refused.contains(why), "{view}: {refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_past_needs_the_claim_history_and_todays_keys_and_views_are_limited() {
    let (root, key) = (Root::new().await, SigningKey::generate().expect("a key"));
    let sign = |admin, id: Option<&str>, history| {
        let id = id.map(str::to_owned);
        Claims {
            admin,
            id,
            history,
            ..Claims::default()
        }
        .sign(&key)
        .expect("signed")
    };
    let config = format!("auth: {{public_keys: ['{}']}}\n", key.public().to_base64());
    let site = root
        .site_with("us", 3, &config, Some(sign(true, None, false)))
        .await;
    site.create("app", 1).await;
    let read = async |node: usize, token: String| {
        let client = Client::new(&site.nodes[node].url, Some(&token)).expect("a client");
        let count = async |database, sql| {
            let count = value(&client.with_database(database), sql, &SqlOptions::default()).await;
            count.map_err(|error| error.code())
        };
        let by_name = count("app@v2", "SELECT count(*) FROM t").await;
        let by_clause = count("app", "SELECT count(*) FROM t FOR SYSTEM_TIME AS OF 'v2'").await;
        assert_eq!(by_name, by_clause);
        by_name
    };
    for _ in 0..33 {
        site.insert("app", 1).await;
    }
    for node in 0..3 {
        assert_eq!(
            read(node, sign(false, Some("app"), true)).await,
            Ok(Value::Integer(1))
        );
        for refused in [
            sign(false, Some("app"), false),
            sign(false, None, false),
            sign(false, Some("x"), true),
        ] {
            assert_eq!(read(node, refused).await, Err(Some(Code::AuthForbidden)));
        }
    }
    let of_history = Client::new(site.url(), Some(&sign(false, Some("app"), true))).expect("a client");
    let request = orion_api::admin::RestoreInPlace {
        version: Some(orion_api::Version(2)),
        ..Default::default()
    };
    let refused = of_history
        .restore_in_place(&name("app"), Default::default(), &request)
        .await;
    assert_eq!(refused.expect_err("no admin").code(), Some(Code::AuthForbidden));
    let other = SigningKey::generate().expect("a key").public().to_base64();
    site.db(&format!("set-token-keys app -- {other}"))
        .await
        .expect("set");
    assert_eq!(
        read(0, sign(false, Some("app"), true)).await,
        Err(Some(Code::AuthInvalid))
    );

    let mut streams = Vec::new();
    for version in 2..34 {
        let mut stream = site.admin().with_database(&format!("app@v{version}")).stream();
        stream.sequence("PRAGMA foreign_keys = OFF").await.expect("open");
        streams.push(stream);
    }
    let refused = site.sql("app@v34", DIGEST).await.expect_err("too many");
    assert_eq!(refused.code(), Some(Code::Quota));
    streams[0].close().await.expect("closed");
    digest(&site, "app@v34").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_view_of_the_past_follows_its_database_to_another_server() {
    let root = Root::new().await;
    let (a, b) = tokio::join!(
        crate::fleet::member(&root, "a", "off", ""),
        crate::fleet::member(&root, "b", "off", "")
    );
    crate::fleet::create(&b, "own", Some("b")).await;
    crate::fleet::create(&a, "app", Some("a")).await;
    a.sql("app", "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)")
        .await
        .expect("a table");
    a.insert("app", 2000).await;
    let (view, expected) = (
        format!("app@v{}", a.database("app").await.version),
        digest(&a, "app").await,
    );
    a.insert("app", 5).await;
    assert_eq!(digest(&b, &view).await, expected);
    a.db("branch app dev").await.expect("branched");
    a.db("move app --target-group b").await.expect("moved");
    for site in [&a, &b] {
        assert_eq!(digest(site, &view).await, expected);
    }
    b.insert("app", 5).await;
    a.db("reset dev").await.expect("reset");
    a.owns("dev", 2010).await;
    assert!(super::stored(&a, "dev").await.0 > 0, "it shares across servers");
}
