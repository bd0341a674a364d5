//! Noisy neighbours: tenants that each load the server in a different way, in other databases than the
//! measured one. The suite measures their effect on that database's latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::thread::JoinHandle;
use std::time::Instant;

use futures::future::join_all;

use crate::connection::Connection;
use crate::runtime;
use crate::session::{Session, request_of};
use crate::target::Target;

/// The workload of a noisy tenant, which it repeats on several connections.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tenant {
    /// Endless queries, sorts that need space, large writes.
    Heavy,
    /// Queries of about 0.1 ms, on 64 connections.
    Chatty,
    /// Single-row inserts on as many connections.
    Inserting,
    /// Queries of 5 to 10 ms.
    Busy,
    /// Writes of 5 to 10 ms. They use four databases, because each database has one writer.
    Writing,
    /// Large results and large bodies.
    Bulky,
}

impl Tenant {
    pub(super) const ALL: [Tenant; 6] = [
        Tenant::Heavy,
        Tenant::Chatty,
        Tenant::Inserting,
        Tenant::Busy,
        Tenant::Writing,
        Tenant::Bulky,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Tenant::Heavy => "a tenant with heavy queries and large writes",
            Tenant::Chatty => "a tenant with short queries on 64 connections",
            Tenant::Inserting => "a tenant with short writes on 64 connections",
            Tenant::Busy => "a tenant with many queries of 5 to 10 ms",
            Tenant::Writing => "four tenants with many writes of 5 to 10 ms",
            Tenant::Bulky => "a tenant with large results and bodies",
        }
    }

    fn databases(self) -> Vec<String> {
        let count = match self {
            Tenant::Writing => 4,
            Tenant::Heavy | Tenant::Chatty | Tenant::Inserting | Tenant::Busy | Tenant::Bulky => 1,
        };
        (0..count)
            .map(|number| format!("bench-hostile-{number}"))
            .collect()
    }

    /// The statements to repeat. Each gets its own connection to each database.
    fn statements(self) -> Vec<String> {
        let count =
            |limit: &str| format!("WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n{limit})");
        match self {
            Tenant::Heavy => vec![
                count("") + " SELECT max(i) FROM n",
                count(" LIMIT 3000000") + " SELECT i FROM n ORDER BY random() LIMIT 1",
                "INSERT INTO big SELECT randomblob(1000000) FROM (VALUES (1), (2), (3), (4), (5), (6), (7), (8))".into(),
                "DELETE FROM big".into(),
            ],
            Tenant::Chatty => vec![count(" LIMIT 400") + " SELECT max(i) FROM n"; 64],
            Tenant::Inserting => vec!["INSERT INTO big VALUES (zeroblob(100))".into(); 64],
            Tenant::Busy => vec![count(" LIMIT 40000") + " SELECT max(i) FROM n"; 8],
            Tenant::Writing => vec![count(" LIMIT 40000") + " INSERT INTO big SELECT max(i) FROM n"; 2],
            Tenant::Bulky => {
                let results = vec!["SELECT zeroblob(2000000)".to_owned(); 4];
                let bodies = vec![format!("SELECT length('{}')", "a".repeat(900_000)); 4];
                [results, bodies].concat()
            }
        }
    }
}

/// Runs until it is dropped.
pub(super) struct Hostile {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

#[derive(Default)]
struct Shared {
    stop: AtomicBool,
    /// The requests that the server has accepted.
    answered: AtomicU64,
}

impl Hostile {
    /// Begins at once.
    pub(super) fn start(target: &Target, tenant: Tenant) -> anyhow::Result<Hostile> {
        let (runtime, mut session) = (runtime()?, Session::new(target));
        let mut requests = Vec::new();
        for database in tenant.databases() {
            runtime.block_on(session.create_database(&database))?;
            runtime.block_on(session.execute(Some(&database), "CREATE TABLE IF NOT EXISTS big (b BLOB)"))?;
            for sql in tenant.statements() {
                requests.push(request_of(target, Some(&database), &sql));
            }
        }
        let (shared, address) = (Arc::<Shared>::default(), target.address.clone());
        let own = Arc::clone(&shared);
        // With a thread for each connection, the clients would take most of the cores from the server.
        let thread = std::thread::spawn(move || {
            let repeat = |request: &Vec<u8>| repeat(Connection::new(&address), request.clone(), &own);
            runtime.block_on(join_all(requests.iter().map(repeat)));
        });
        Ok(Hostile {
            shared,
            thread: Some(thread),
        })
    }

    /// Returns the result of `work`, and the tenant's requests a second meanwhile.
    pub(super) fn rate_during<T>(&self, work: impl FnOnce() -> T) -> (T, f64) {
        let answered = || self.shared.answered.load(Ordering::Relaxed);
        let (before, began) = (answered(), Instant::now());
        let result = work();
        (
            result,
            (answered() - before) as f64 / began.elapsed().as_secs_f64(),
        )
    }
}

impl Drop for Hostile {
    /// Waits for the statements that run: their limits end them.
    fn drop(&mut self) {
        self.shared.stop.store(true, Ordering::Relaxed);
        drop(self.thread.take().map(JoinHandle::join));
    }
}

async fn repeat(mut connection: Connection, request: Vec<u8>, shared: &Shared) {
    while !shared.stop.load(Ordering::Relaxed) {
        // Errors are expected for a noisy tenant. Replies are not parsed, because that would take as much CPU
        // as the server uses, on the same cores.
        let is_answered = connection.request(&request).await.is_ok_and(|it| it.code == 200);
        shared
            .answered
            .fetch_add(u64::from(is_answered), Ordering::Relaxed);
    }
}
