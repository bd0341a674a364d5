//! Moves of databases between groups, through the admin API and the command line.

mod drain;
mod listing;
mod one_server;
mod two_servers;

use crate::running::{Running, TIMEOUT, output_of};
use orion_api::admin::{CreateGroup, Operation, OperationId, OperationStatus, StartMove};
use orion_api::client::{Client, SqlOptions, Started};
use orion_api::hrana::Statement;
use orion_api::{GroupName, Value};
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::{Duration, Instant};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

pub fn name<T: std::str::FromStr<Err: std::fmt::Debug>>(text: &str) -> T {
    text.parse().expect("a name")
}

async fn create_group(server: &Running, group: &str) {
    let request = CreateGroup {
        name: name(group),
        mode: Default::default(),
        members: Default::default(),
        standby_targets: Vec::new(),
    };
    server
        .client
        .create_group(&request)
        .await
        .expect("the group is created");
}

/// Repeats `read` until it returns something.
pub async fn eventually<T>(what: &str, read: impl AsyncFn() -> Option<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        if let Some(found) = read().await {
            return found;
        }
        assert!(Instant::now() < deadline, "it did not happen: {what}");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

/// Waits until the group writes the format level of moves.
pub async fn wait_for_format(client: &Client, group: &str) {
    let group: GroupName = name(group);
    let is_raised = async || {
        let level = client.get_group(&group).await.ok()?.format_level;
        (level >= orion_api::admin::MOVE_FORMAT).then_some(())
    };
    eventually("the format level is raised", is_raised).await;
}

async fn start(source: &Client, target: Option<&Client>, database: &str, request: &StartMove) -> Operation {
    match source
        .start_move(target, &name(database), OperationId::new_v4(), request)
        .await
    {
        Ok(Started::Recorded(operation)) => *operation,
        other => panic!("the move did not start: {other:?}"),
    }
}

async fn ended(source: &Client, operation: &Operation) -> Operation {
    let has_ended = async || {
        let now = source
            .get_operation(&operation.database, operation.id)
            .await
            .expect("recorded");
        (now.status != OperationStatus::Running).then_some(now)
    };
    eventually("the move ends", has_ended).await
}

/// Moves a database to a group of the same server.
pub async fn move_to(client: &Client, database: &str, group: &str) -> Operation {
    let operation = ended(
        client,
        &start(client, None, database, &StartMove::to(name(group))).await,
    )
    .await;
    assert_eq!(operation.status, OperationStatus::Completed, "{operation:?}");
    operation
}

/// What `orion db` prints to standard output or, if it fails, to standard error.
async fn orion_db(server: &Running, arguments: &str) -> Result<String, String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
    command
        .args(["db", "--orion-url", &server.url()])
        .args(arguments.split(' '));
    let output = output_of(command).await;
    let text = |bytes| String::from_utf8(bytes).expect("text");
    match output.status.success() {
        true => Ok(text(output.stdout) + &text(output.stderr)),
        false => Err(text(output.stderr)),
    }
}

async fn value(database: &Client, sql: &str) -> Value {
    let result = database
        .execute(Statement::new(sql), &SqlOptions::default())
        .await;
    result
        .expect(sql)
        .rows
        .into_iter()
        .flatten()
        .next()
        .unwrap_or(Value::Null)
}

/// Clients that insert into table `t` and read their row back. Any error fails the test.
struct Load {
    database: Client,
    inserted: Arc<AtomicI64>,
    stop: CancellationToken,
    clients: JoinSet<()>,
}

impl Load {
    async fn start(database: Client) -> Load {
        value(&database, "CREATE TABLE t (id INTEGER PRIMARY KEY, filler BLOB)").await;
        let (inserted, stop) = (Arc::<AtomicI64>::default(), CancellationToken::new());
        let mut clients = JoinSet::new();
        for _ in 0..4 {
            let (database, inserted, stop) = (database.clone(), Arc::clone(&inserted), stop.clone());
            clients.spawn(async move {
                while !stop.is_cancelled() {
                    let insert = "INSERT INTO t (filler) VALUES (randomblob(200)) RETURNING id";
                    let Value::Integer(id) = value(&database, insert).await else {
                        panic!("the id is no integer");
                    };
                    inserted.fetch_add(1, Ordering::Relaxed);
                    let found = value(&database, &format!("SELECT count(*) FROM t WHERE id = {id}")).await;
                    assert_eq!(found, Value::Integer(1));
                }
            });
        }
        let load = Load {
            database,
            inserted,
            stop,
            clients,
        };
        load.goes_on().await;
        load
    }

    /// Waits for some more inserts.
    async fn goes_on(&self) {
        let wanted = self.inserted.load(Ordering::Relaxed) + 20;
        let has_more = async || (self.inserted.load(Ordering::Relaxed) >= wanted).then_some(());
        eventually("the clients go on", has_more).await;
    }

    /// Checks that every insert is there once.
    async fn finish(self) {
        self.goes_on().await;
        self.stop.cancel();
        self.clients.join_all().await;
        let inserted = Value::Integer(self.inserted.load(Ordering::Relaxed));
        assert_eq!(value(&self.database, "SELECT count(*) FROM t").await, inserted);
        assert_eq!(
            value(&self.database, "PRAGMA integrity_check").await,
            Value::Text("ok".into())
        );
    }
}
