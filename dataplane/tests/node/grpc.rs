//! The gRPC port's tokens and its answers to bad input. `tests/functions/test_grpc.py` runs every method.

use crate::port::free_port;
use crate::running::{Running, config};
use futures::{TryStreamExt, stream};
use prost::Message;
use tonic::client::Grpc;
use tonic::transport::Endpoint;
use tonic::{Code, Request};
use tonic_prost::ProstCodec;

#[derive(Message)]
struct Stmt {
    /// Bytes, so that it can be invalid.
    #[prost(bytes, tag = "1")]
    sql: Vec<u8>,
}

#[derive(Message)]
struct StmtResult {
    #[prost(bytes, repeated, tag = "2")]
    rows: Vec<Vec<u8>>,
}

/// Returns the number of rows in the replies.
async fn call(port: u16, token: &str, method: &str, texts: &[&[u8]]) -> Result<usize, Code> {
    let endpoint = Endpoint::try_from(format!("http://127.0.0.1:{port}")).expect("a URL");
    let mut client = Grpc::new(endpoint.connect().await.expect("connected"));
    let messages = Vec::from_iter(texts.iter().map(|sql| Stmt { sql: sql.to_vec() }));
    let mut request = Request::new(stream::iter(messages));
    (request.metadata_mut()).insert(
        "authorization",
        format!("Bearer {token}").parse().expect("a value"),
    );
    client.ready().await.expect("ready");
    let path = format!("/orion.v1.Sql/{method}").parse().expect("a path");
    let replies = client
        .streaming(request, path, ProstCodec::<Stmt, StmtResult>::default())
        .await;
    let replies: Result<Vec<_>, _> = replies.map_err(|it| it.code())?.into_inner().try_collect().await;
    Ok(replies
        .map_err(|it| it.code())?
        .iter()
        .map(|it| it.rows.len())
        .sum())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_needs_a_token_and_a_valid_message() {
    let (dir, port) = (
        tempfile::tempdir().expect("a folder"),
        free_port([127, 0, 0, 1].into()),
    );
    let token = "the-long-token-of-an-app";
    let settings = format!(
        "grpc: {{listen: '127.0.0.1:{port}'}}\nauth: {{tokens: [{{token: {token}}}, {{token: the-long-token-of-a-reader, access: ro}}]}}"
    );
    let mut config = config(dir.path(), &settings);
    config.default_database = Some("app".parse().expect("a name"));
    let server = Running::start(config).await.expect("starts");
    let create: &[&[u8]] = &[b"CREATE TABLE t AS SELECT 1"];
    for method in ["Execute", "Batch", "Query", "Transaction", "Changes"] {
        assert_eq!(
            call(port, "wrong", method, create).await,
            Err(Code::Unauthenticated)
        );
        assert_eq!(
            call(port, token, method, &[b"\xff"]).await,
            Err(Code::InvalidArgument)
        );
    }
    assert_eq!(call(port, token, "Other", create).await, Err(Code::Unimplemented));
    assert_eq!(
        call(port, token, "Execute", &[&vec![b' '; 40 << 20]]).await,
        Err(Code::OutOfRange)
    );
    assert_eq!(call(port, token, "Transaction", create).await, Err(Code::Aborted));
    assert_eq!(call(port, token, "Execute", create).await, Ok(0));
    assert_eq!(
        call(
            port,
            token,
            "Transaction",
            &[b"INSERT INTO t VALUES (2)", b"COMMIT"]
        )
        .await,
        Ok(0)
    );
    assert_eq!(call(port, token, "Query", &[b"SELECT * FROM t"]).await, Ok(2));
    let reads: &[&[u8]] = &[b"SELECT * FROM t", b"COMMIT"];
    assert_eq!(
        call(port, "the-long-token-of-a-reader", "Transaction", reads).await,
        Ok(0)
    );
    server.stop().await;
}
