//! Tests of databases on a whole node: the write lock, replies, limits and errors.

mod admission;
mod chunked_commit;
mod concurrent;
mod disconnects;
mod failures;
mod history;
mod idempotency;
mod inline;
mod limits;
mod maintenance;
mod migrations;
mod overrun;
mod propose;
mod reads;
mod replicas;
mod sharing;
mod streams;
mod throttle;
mod write_lock;

use super::{Access, Database, Error, RequestOptions, Stream};
use crate::node::tests::{Script, options, until};
use crate::node::{self, Node};
use orion_api::Value;
use orion_core::entry::Limits;
use orion_sqlite::sql::{self, StatementResult};
use std::path::Path;
use std::sync::Arc;

type Results = Vec<Result<StatementResult, sql::Error>>;

/// A node with the database `app`, which has a table `t`.
struct Setup {
    node: Arc<Node>,
    database: Arc<Database>,
}

impl Setup {
    async fn start(dir: &Path, change: impl FnOnce(&mut node::Options)) -> Setup {
        let mut options = options(dir);
        change(&mut options);
        let node = Node::start(options).await.expect("starts");
        node::tests::until_first_entries_are_written(&node).await;
        node.create(None, "app", Limits::default(), None)
            .await
            .expect("created");
        let setup = Setup::of(node);
        setup.run(&["CREATE TABLE t (id INTEGER PRIMARY KEY, v)"]).await;
        setup
    }

    fn of(node: Arc<Node>) -> Setup {
        let database = node.databases.find("app").expect("there");
        Setup { node, database }
    }

    async fn restart(self, dir: &Path) -> Setup {
        self.node.stop().await;
        drop(self);
        Setup::of(Node::start(options(dir)).await.expect("starts again"))
    }

    async fn run(&self, statements: &[&str]) -> Results {
        self.try_run(statements).await.expect("it runs")
    }

    async fn try_run(&self, statements: &[&str]) -> Result<Results, Error> {
        run(&self.database, statements).await
    }

    async fn number(&self, sql: &str) -> i64 {
        number(&self.run(&[sql]).await[0])
    }

    fn stream(&self) -> Stream {
        self.database.open_stream(Access::Write).expect("a stream")
    }

    /// Until the newest version is in the base.
    async fn materialize(&self) {
        let catalog = &self.node.home.group.catalog;
        catalog.ask_for_materialization(self.database.id());
        until("materialized", || {
            let snapshot = self.database.entry.published.load();
            let checkpoint = snapshot.checkpoint.as_ref();
            checkpoint.is_some_and(|checkpoint| checkpoint.version == snapshot.version)
        })
        .await;
    }

    /// Waits until that many requests and streams wait for the write lock.
    async fn until_waiting(&self, many: usize) {
        until("somebody waits for the turn", || {
            self.database.queue.waiting() == many
        })
        .await;
    }
}

async fn run(database: &Database, statements: &[&str]) -> Result<Results, Error> {
    let finished = database
        .run(Script::new(statements), &RequestOptions::default())
        .await?;
    Ok(finished.work.results)
}

async fn on(stream: &Stream, statements: &[&str]) -> Result<Results, Error> {
    let finished = stream
        .run(Script::new(statements), &RequestOptions::default())
        .await?;
    Ok(finished.work.results)
}

fn number(result: &Result<StatementResult, sql::Error>) -> i64 {
    match result.as_ref().expect("the statement works").rows[0][0] {
        Value::Integer(number) => number,
        ref other => panic!("{other:?}"),
    }
}
