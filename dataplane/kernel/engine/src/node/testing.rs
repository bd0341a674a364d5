//! Helpers for tests that run a node in process, in this crate and in the crates above it.

#![allow(missing_docs, reason = "test helpers")]

use super::{Node, Options};
use crate::database::{Progress, RequestOptions, Work};
use orion_group::archive::Recovery;
use orion_sqlite::sql::{Args, Budget, Connection, Error, StatementResult};
use orion_storage::base::{self, Bases};
use orion_storage::overlay::{PageCache, Pages};
use orion_storage::owner::Chains;
use orion_storage::store::{self, Store};
use orion_testkit::wait::until;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

/// Statements in order, each with its result.
pub struct Script {
    statements: Vec<String>,
    pub results: Vec<Result<StatementResult, Error>>,
}

impl Script {
    pub fn new(statements: &[&str]) -> Script {
        Script {
            statements: statements.iter().map(|sql| sql.to_string()).collect(),
            results: Vec::new(),
        }
    }
}

impl Work for Script {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.statements.iter().for_each(|sql| visit(sql));
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let result_bytes = connection.options().limits.result_bytes;
        let mut budget = Budget::lasting(Duration::from_secs(10), result_bytes.min(1 << 20));
        while let Some(sql) = self.statements.get(self.results.len()) {
            let result = connection.execute(sql, &Args::default(), true, &mut budget);
            if result.is_err() && connection.take_needs_write_lock() {
                return Progress::NeedsWriteLock;
            }
            if result.is_err() && connection.take_needs_blocking() {
                return Progress::MustBlock;
            }
            self.results.push(result);
        }
        Progress::Done
    }

    fn restart(&mut self) {
        self.results.clear();
    }
}

/// A node whose databases all have bases, so that small ones can stand in for large ones.
pub fn options(dir: &Path) -> Options {
    let objects = format!("file://{}", dir.join("objects").display());
    let store = store::Config::new(objects.parse().expect("a url"));
    let mut options = Options::new(dir.join("data"), "default".parse().expect("a name"), store);
    options.materialize.pack_bytes = 0;
    options
}

/// A node that writes the format that it is to write.
pub async fn started(options: Options) -> Arc<Node> {
    let format_level = options.format_level;
    let node = Node::start(options).await.expect("starts");
    node.wait_for_secrets().await;
    writes(&node, format_level).await;
    node
}

/// Waits until the node's group writes a format.
pub async fn writes(node: &Node, format_level: u32) {
    let is_raised = || node.home.group.catalog.format_level() == format_level;
    wait(node, "the level", is_raised).await;
}

pub async fn run(node: &Node, name: &str, statements: &[&str]) -> Vec<Result<StatementResult, Error>> {
    let database = node.databases.find(name).expect("the database");
    database
        .run(Script::new(statements), &RequestOptions::default())
        .await
        .expect("it runs")
        .work
        .results
}

/// Waits for a new leader's own entries, which a test that counts proposals or flushes would attribute to its
/// client.
pub async fn until_first_entries_are_written(node: &Node) {
    let (group, options) = (&node.home.group, node.options());
    until("the first entries are written", || {
        group.catalog.secret().is_stored()
            && group.readable_format() == options.format_level
            && (!options.raise_format || group.catalog.format_level() == options.format_level)
            && group.proposals_in_flight() == 0
    })
    .await;
}

/// Waits until a condition on the applied state holds.
pub async fn wait(node: &Node, what: &str, condition: impl Fn() -> bool) {
    let waiting = node.home.group.wait_applied(condition);
    tokio::time::timeout(Duration::from_secs(30), waiting)
        .await
        .expect(what);
}

pub fn recovery(store: &Store, dir: &Path) -> Recovery {
    let bases = Arc::new(Bases::new(store.clone(), base::Options::default()));
    let runtime = tokio::runtime::Handle::current();
    let pages = Pages::new(PageCache::new(1 << 20), bases, runtime, Duration::from_secs(30));
    Recovery {
        store: store.clone(),
        chains: Chains::new(store.clone()),
        pages: Arc::new(pages),
        group: "default".parse().expect("a name"),
        dir: dir.to_owned(),
        may_drop: Default::default(),
        lost: None,
    }
}
