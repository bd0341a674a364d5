//! The [`Writers`]: clients that insert rows into all live databases, and record each reply. A third of the
//! rows come in concurrent transactions.

use super::HRANA_MARKER;
use super::ledger::Ledger;
use super::model::Database;
use super::server::Server;
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::Statement;
use orion_api::{Code, DatabaseId, Kind};
use parking_lot::Mutex;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;
use tokio::sync::RwLock;
use tokio::task::JoinSet;
use tokio::time::sleep;

const WRITERS: usize = 3;

/// The pause after a write to the busy database, and after any other write.
const PAUSES: [Duration; 2] = [Duration::from_millis(15), Duration::from_millis(150)];

pub struct Writers {
    shared: Arc<Shared>,
    _tasks: JoinSet<()>,
}

pub struct Target {
    pub id: DatabaseId,
    /// One for each node.
    pub clients: Vec<Client>,
    pub ledger: Arc<Ledger>,
}

impl Target {
    /// A database that is written through this server.
    pub fn at(server: &Server, database: &Database) -> Target {
        Target {
            id: database.id,
            clients: server.clients_of(database),
            ledger: Arc::clone(&database.ledger),
        }
    }
}

#[derive(Default)]
struct Shared {
    /// A writer holds this until it has recorded its reply.
    targets: RwLock<Vec<Target>>,
    busy: Mutex<Option<DatabaseId>>,
    last_row: AtomicI64,
    /// The last reply that called a database missing.
    missing: Mutex<BTreeMap<DatabaseId, String>>,
}

impl Writers {
    pub fn start(rng: &mut SmallRng) -> Writers {
        let shared = Arc::<Shared>::default();
        let writer = |_| Arc::clone(&shared).run(SmallRng::seed_from_u64(rng.random()));
        Writers {
            _tasks: (0..WRITERS).map(writer).collect(),
            shared,
        }
    }

    /// Replaces the databases that are written to. It waits for the writes under way, so that none of them
    /// can reach a later database of the same name.
    pub async fn aim(&self, targets: Vec<Target>) {
        *self.shared.targets.write().await = targets;
    }

    /// Makes all writers write to one database with hardly a pause, or to all databases again.
    pub fn set_busy(&self, database: Option<DatabaseId>) {
        *self.shared.busy.lock() = database;
    }

    /// A row number for a write by another client.
    pub fn next_row(&self) -> i64 {
        self.shared.next_row()
    }

    /// The error with which a server has called this database missing, if one has.
    pub fn called_missing(&self, database: DatabaseId) -> Option<String> {
        self.shared.missing.lock().get(&database).cloned()
    }
}

impl Shared {
    fn next_row(&self) -> i64 {
        self.last_row.fetch_add(1, Ordering::Relaxed) + 1
    }

    async fn run(self: Arc<Shared>, mut rng: SmallRng) {
        loop {
            let targets = self.targets.read().await;
            let busy = *self.busy.lock();
            let busy = targets.iter().find(|it| Some(it.id) == busy);
            let mut pause = PAUSES[usize::from(busy.is_none())];
            if let Some(target) = busy.or_else(|| targets.choose(&mut rng))
                && !self.write(target, rng.random_range(0..2000)).await
            {
                pause = PAUSES[1];
            }
            drop(targets);
            sleep(pause).await;
        }
    }

    /// Returns whether the write was acknowledged.
    async fn write(&self, target: &Target, bytes: u32) -> bool {
        let row = self.next_row();
        let filler = format!("CAST('{HRANA_MARKER}' || randomblob({bytes}) AS BLOB)");
        let insert = Statement::new(format!("INSERT INTO ledger VALUES ({row}, {filler})"));
        target.ledger.begin(row);
        let client = &target.clients[row as usize % target.clients.len()];
        let written = match bytes % 3 {
            0 => write_concurrently(client, insert).await,
            _ => client.execute(insert, &SqlOptions::default()).await.map(drop),
        };
        let Err(error) = written else {
            target.ledger.acknowledge(row);
            return true;
        };
        if error.kind() != Kind::CommitUnknown {
            target.ledger.refuse(row);
        }
        if error.code() == Some(Code::DatabaseNotFound) {
            self.missing.lock().insert(target.id, error.to_string());
        }
        false
    }
}

async fn write_concurrently(client: &Client, insert: Statement) -> Result<(), Error> {
    let mut stream = client.stream();
    let written = async {
        for statement in [
            Statement::new("BEGIN CONCURRENT"),
            insert,
            Statement::new("COMMIT"),
        ] {
            stream.execute(statement).await?;
        }
        Ok(())
    };
    let written = written.await;
    // The outcome is known, also if the stream is lost.
    let _ = stream.close().await;
    written
}
