//! Clients that keep their baton after every error, as those of the libsql crate do.

use super::running::{Running, config};
use crate::moves::name;
use orion_api::Code;
use orion_api::Value::Integer;
use orion_api::client::SqlOptions;
use orion_api::hrana::{Batch, Outcome, PipelineRequest, Request, Response, Statement, Step};
use tempfile::TempDir;

const INSERT: &str = "INSERT INTO t DEFAULT VALUES RETURNING id";

#[derive(Clone, Default)]
struct Connection {
    baton: Option<String>,
}

impl Connection {
    async fn send(&mut self, server: &Running, requests: Vec<Request>) -> Result<Outcome, Option<Code>> {
        let pipeline = PipelineRequest {
            baton: self.baton.clone(),
            requests,
        };
        let client = server.client.with_database("app");
        let reply = client.pipeline(&pipeline, &SqlOptions::default()).await;
        let mut reply = reply.map_err(|error| error.code())?;
        self.baton = reply.baton;
        Ok(reply.results.remove(0))
    }

    async fn describe(&mut self, server: &Running, sql: &str) -> Result<(), Option<Code>> {
        let (sql, sql_id) = (Some(sql.to_owned()), None);
        self.send(server, vec![Request::Describe { sql, sql_id }])
            .await
            .map(drop)
    }

    /// Returns the first value, if it is an integer.
    async fn run(&mut self, server: &Running, sql: &str) -> Result<Option<i64>, Option<Code>> {
        match self
            .send(server, vec![Request::Execute(Statement::new(sql))])
            .await?
        {
            Outcome::Ok(Response::Execute(result)) => Ok(match result.rows.concat()[..] {
                [Integer(value), ..] => Some(value),
                _ => None,
            }),
            other => panic!("{sql}: {other:?}"),
        }
    }
}

const EXPIRED: Result<Option<i64>, Option<Code>> = Err(Some(Code::StreamExpired));

async fn create(server: &Running) {
    server.create("app").await;
    server
        .run("app", "CREATE TABLE t (id INTEGER PRIMARY KEY)")
        .await
        .expect("created");
}

async fn start() -> (TempDir, Running) {
    let dir = tempfile::tempdir().expect("a folder");
    let server = Running::start(config(dir.path(), "")).await.expect("starts");
    create(&server).await;
    (dir, server)
}

async fn restart(dir: &TempDir, server: Running) -> Running {
    server.stop().await;
    Running::start(config(dir.path(), "")).await.expect("starts")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replaced_stream_refuses_to_read_a_counter_until_it_has_set_it_again() {
    let (dir, server) = start().await;
    let mut client = Connection::default();
    assert_eq!(client.run(&server, INSERT).await, Ok(Some(1)));
    let server = restart(&dir, server).await;
    assert_eq!(client.run(&server, "SELECT changes()").await, EXPIRED);
    assert_eq!(
        client.run(&server, "SELECT length('changes()')").await,
        Ok(Some(9))
    );
    assert_eq!(client.run(&server, "SELECT changes()").await, EXPIRED);
    assert_eq!(client.run(&server, "UPDATE t SET id = 5").await, Ok(None));
    assert_eq!(client.run(&server, "SELECT changes()").await, Ok(Some(1)));
    let of_parent = "INSERT INTO t VALUES (LAST_INSERT_ROWID () + 100)";
    assert_eq!(client.run(&server, of_parent).await, EXPIRED);
    assert_eq!(client.run(&server, INSERT).await, Ok(Some(6)));
    assert_eq!(
        client.run(&server, "SELECT last_insert_rowid()").await,
        Ok(Some(6))
    );
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_rollback_ends_a_transaction_whose_stream_is_gone() {
    let (dir, server) = start().await;
    let mut clients = Vec::new();
    for sql in ["PRAGMA foreign_keys = OFF", "CREATE TEMP TABLE t (id)", "BEGIN"] {
        let mut client = Connection::default();
        client.run(&server, sql).await.expect(sql);
        client.run(&server, INSERT).await.expect(sql);
        clients.push(client);
    }
    let server = restart(&dir, server).await;
    for client in &mut clients {
        for sql in [INSERT, "COMMIT", "ROLLBACK TO a"] {
            assert_eq!(
                client.describe(&server, sql).await,
                Err(Some(Code::StreamExpired))
            );
        }
        assert_eq!(client.describe(&server, "ROLLBACK;").await, Ok(()));
        assert_eq!(client.run(&server, INSERT).await, EXPIRED);
    }
    let mut client = clients.pop().expect("the transaction");
    let steps = vec![Step {
        condition: None,
        stmt: Statement::new("ROLLBACK;"),
    }];
    let rollback = vec![
        Request::Batch(Batch { steps }),
        Request::GetAutocommit,
        Request::Close,
    ];
    client.send(&server, rollback).await.expect("it ends the stream");
    assert_eq!(client.run(&server, INSERT).await, Ok(Some(2)));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_lost_a_reply_goes_on_but_repeats_nothing() {
    let (_dir, server) = start().await;
    let mut client = Connection::default();
    assert_eq!(client.run(&server, INSERT).await, Ok(Some(1)));
    assert_eq!(client.clone().run(&server, INSERT).await, Ok(Some(2)));
    assert_eq!(
        client.run(&server, INSERT).await,
        Err(Some(Code::HranaProtoError))
    );
    assert_eq!(client.describe(&server, INSERT).await, Ok(()));
    assert_eq!(client.run(&server, INSERT).await, Ok(Some(3)));
    server.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stream_follows_a_replaced_database_unless_it_has_state() {
    let (_dir, server) = start().await;
    let mut clients = [(); 3].map(|()| Connection::default());
    for (client, sql) in clients.iter_mut().zip(["SELECT 1", INSERT, "BEGIN"]) {
        client.run(&server, sql).await.expect(sql);
    }
    server.client.drop_database(&name("app")).await.expect("dropped");
    create(&server).await;
    for (client, expected) in clients.iter_mut().zip([Ok(Some(1)), Ok(Some(2)), EXPIRED]) {
        assert_eq!(client.run(&server, INSERT).await, expected);
    }
    server.stop().await;
}
