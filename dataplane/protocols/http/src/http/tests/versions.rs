//! Tests of Hrana 1 and of the Protobuf encoding over HTTP.

use super::fixture::{closed, plain};
use orion_testkit::protobuf::{field, nested};
use serde_json::json;

#[tokio::test]
async fn version_1_runs_a_statement_or_a_batch() {
    let server = plain().await;
    let statement = json!({"stmt": {"sql": "SELECT ? + 1", "args": [6]}}).to_string();
    let reply = server.send("POST", "/app/v1/execute", &[], statement).await;
    assert_eq!(
        reply.json()["result"]["rows"][0][0]["value"],
        "7",
        "{}",
        reply.body
    );
    let steps = ["SELECT 1", "SELECT missing"].map(|sql| json!({"stmt": {"sql": sql}}));
    let reply = server
        .send(
            "POST",
            "/v1/batch",
            &[],
            json!({"batch": {"steps": steps}}).to_string(),
        )
        .await;
    assert_eq!(
        reply.json()["result"]["step_errors"][1]["code"],
        "SQL_PARSE_ERROR",
        "{}",
        reply.body
    );
    let failed = server
        .send("POST", "/app/v1/execute", &[], steps[1].to_string())
        .await;
    assert_eq!((failed.status, failed.code().as_str()), (400, "SQL_PARSE_ERROR"));
    server.pipeline(&closed(&["CREATE TABLE t(a NOT NULL)"])).await;
    let insert = json!({"stmt": {"sql": "INSERT INTO t VALUES (NULL)"}}).to_string();
    let failed = server.send("POST", "/app/v1/execute", &[], insert).await;
    assert_eq!(
        (failed.status, failed.code().as_str()),
        (400, "SQLITE_CONSTRAINT")
    );
    assert_eq!(server.http.service.stream_count(), 0);
}

#[tokio::test]
async fn a_protobuf_pipeline_runs_and_a_damaged_one_is_refused() {
    let server = plain().await;
    server
        .pipeline(&closed(&["CREATE TABLE t AS SELECT 'marker' AS a"]))
        .await;
    let body = [nested(&[2, 2, 1, 1], "SELECT a FROM t"), nested(&[2, 1], [])].concat();
    let reply = server.send("POST", "/app/v3-protobuf/pipeline", &[], &body).await;
    assert!(reply.head.contains("application/x-protobuf"), "{}", reply.head);
    let text = String::from_utf8(field(4, "marker")).expect("ASCII");
    assert!(reply.body.contains(&text), "{:?}", reply.body);
    let reply = server
        .send("POST", "/app/v3-protobuf/pipeline", &[], &body[..9])
        .await;
    assert_eq!(
        (reply.status, reply.code().as_str()),
        (400, orion_api::Code::HranaProtoError.as_str())
    );
}

#[tokio::test]
async fn replication_over_grpc_is_refused_by_name() {
    let (server, grpc) = (plain().await, [("content-type", "application/grpc-web")]);
    let reply = server
        .send("POST", "/wal_log.ReplicationLog/Hello", &grpc, "")
        .await;
    assert!(reply.head.contains("grpc-status: 12"), "{}", reply.head);
    assert!(
        reply.head.contains("replication over grpc is not supported"),
        "{}",
        reply.head
    );
}
