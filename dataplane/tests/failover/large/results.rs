//! Results above `limits.result_bytes`, read through a node that does not have the database.

use crate::fleet::{create, member};
use crate::postgres::Postgres;
use crate::site::{Root, output};
use http_body_util::{BodyExt, Full};
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;
use orion_api::Value;
use orion_api::client::SqlOptions;
use orion_api::hrana::Statement;
use orion_core::port::free_address;
use serde_json::json;
use std::process::Command;

const ROWS: i64 = 30_000;
const SELECT: &str = "SELECT n, note FROM numbers ORDER BY n";

#[tokio::test(flavor = "multi_thread")]
async fn a_large_result_arrives_whole_over_each_protocol() {
    let (root, postgres) = (Root::new().await, free_address());
    let small = "limits: {result_bytes: 65536}\n";
    let entrance = format!("{small}postgres: {{listen: '{postgres}', dialect: postgres}}\n");
    let (a, _b) = tokio::join!(
        member(&root, "a", "off", &entrance),
        member(&root, "b", "off", small)
    );
    for (database, group) in [("near", "a"), ("far", "b")] {
        create(&a, database, Some(group)).await;
        a.sql(
            database,
            "CREATE TABLE numbers (n INTEGER PRIMARY KEY, note TEXT)",
        )
        .await
        .expect("a table");
        let fill = format!(
            "WITH RECURSIVE s(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM s LIMIT {ROWS}) \
             INSERT INTO numbers SELECT i, hex(randomblob(100)) FROM s"
        );
        a.sql(database, &fill).await.expect("filled");
        let refused = a
            .sql(database, SELECT)
            .await
            .expect_err("too large for one reply");
        assert!(refused.to_string().contains("result"), "{refused}");
        let all = Vec::from_iter((1..=ROWS).map(|n| n.to_string()));

        let body = json!({"batch": {"steps": [{"stmt": {"sql": SELECT}}, {"stmt": {"sql": "SELECT 0"}}]}});
        let request = http::Request::post(format!("{}/{database}/v3/cursor", a.url()));
        let request = request
            .body(Full::new(bytes::Bytes::from(body.to_string())))
            .expect("a request");
        let reply = Client::builder(TokioExecutor::new())
            .build_http()
            .request(request)
            .await;
        let body = reply
            .expect("a reply")
            .collect()
            .await
            .expect("a whole body")
            .to_bytes();
        let entries = serde_json::Deserializer::from_slice(&body).into_iter::<serde_json::Value>();
        let first = |entry: serde_json::Result<serde_json::Value>| {
            Some(entry.expect("JSON")["row"][0]["value"].as_str()?.to_owned())
        };
        assert!(
            entries
                .filter_map(first)
                .eq(all.iter().cloned().chain(["0".to_owned()])),
            "the cursor"
        );

        let mut shell = Command::new(env!("CARGO_BIN_EXE_orion"));
        let script = tempfile::NamedTempFile::new().expect("a file");
        std::fs::write(&script, format!(".mode csv\n.headers off\n{SELECT};")).expect("written");
        shell
            .args(["cli", &format!("{}/{database}/", a.url())])
            .stdin(script.reopen().expect("opened"));
        let printed = output(shell).await.expect("printed");
        assert!(
            printed.lines().filter_map(|line| line.split(',').next()).eq(&all),
            "the shell"
        );

        let mut client = Postgres::connect(postgres.port(), database).await;
        let expected = format!("{}; SELECT {ROWS}; [I]", all.join("; "));
        assert!(client.run(SELECT).await == expected, "a query: {}", client.error);
        client
            .check(
                &format!("COPY ({SELECT}) TO STDOUT"),
                &format!("COPY {ROWS}; [I]"),
            )
            .await;
        client
            .check(
                &format!("BEGIN; DECLARE c CURSOR FOR {SELECT}"),
                "BEGIN; DECLARE CURSOR; [T]",
            )
            .await;
        client.check("MOVE 29998 IN c", "MOVE 29998; [T]").await;
        client
            .check("FETCH 5 FROM c; COMMIT", "29999; 30000; FETCH 2; COMMIT; [I]")
            .await;

        // A slow reader gets the rows as they were, and keeps no writer waiting.
        let (reader, options) = (
            a.admin().with_database(database),
            SqlOptions {
                fetches_rows: true,
                ..SqlOptions::default()
            },
        );
        let mut part = reader
            .execute(Statement::new(SELECT), &options)
            .await
            .expect("the first rows");
        a.sql(database, "DELETE FROM numbers").await.expect("deleted");
        let mut rows = std::mem::take(&mut part.rows);
        while let Some(baton) = part.more_rows {
            part = reader.fetch_rows(baton).await.expect("more rows");
            rows.append(&mut part.rows);
        }
        assert!(
            rows.into_iter()
                .map(|mut row| row.swap_remove(0))
                .eq((1..=ROWS).map(Value::Integer))
        );
    }
}
