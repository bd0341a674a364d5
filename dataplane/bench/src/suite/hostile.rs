//! Noisy neighbours: tenants that each load the server in a different way, in other databases than the
//! measured one. The suite measures their effect on that database's latency.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use crate::connection::Connection;
use crate::runtime;
use crate::session::{Session, request_of};
use crate::target::Target;

/// The workload of a noisy tenant, which it repeats on several connections.
#[derive(Clone, Copy, Debug)]
pub(super) enum Tenant {
    /// Endless queries, sorts that need space, large writes.
    Heavy,
    /// Queries of about 0.1 ms, on as many connections as the measured database has.
    Chatty,
    /// Queries of 5 to 10 ms.
    Busy,
    /// Writes of 5 to 10 ms. They use four databases, because each database has one writer.
    Writing,
    /// Large results and large bodies.
    Bulky,
}

impl Tenant {
    pub(super) const ALL: [Tenant; 5] = [
        Tenant::Heavy,
        Tenant::Chatty,
        Tenant::Busy,
        Tenant::Writing,
        Tenant::Bulky,
    ];

    pub(super) fn name(self) -> &'static str {
        match self {
            Tenant::Heavy => "a tenant with heavy queries and large writes",
            Tenant::Chatty => "a tenant with short queries on 64 connections",
            Tenant::Busy => "a tenant with many queries of 5 to 10 ms",
            Tenant::Writing => "four tenants with many writes of 5 to 10 ms",
            Tenant::Bulky => "a tenant with large results and bodies",
        }
    }

    fn databases(self) -> Vec<String> {
        let count = match self {
            Tenant::Writing => 4,
            Tenant::Heavy | Tenant::Chatty | Tenant::Busy | Tenant::Bulky => 1,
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
    stop: Arc<AtomicBool>,
    threads: Vec<JoinHandle<()>>,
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
        let stop = Arc::new(AtomicBool::new(false));
        let threads = requests
            .into_iter()
            .map(|request| {
                let (connection, stop) = (Connection::new(&target.address), stop.clone());
                std::thread::spawn(move || repeat(connection, &request, &stop))
            })
            .collect();
        Ok(Hostile { stop, threads })
    }
}

impl Drop for Hostile {
    /// Waits for the statements that run: their limits end them.
    fn drop(&mut self) {
        self.stop.store(true, Ordering::Relaxed);
        for thread in self.threads.drain(..) {
            let _ = thread.join(); // the tenant's own results are not measured
        }
    }
}

fn repeat(mut connection: Connection, request: &[u8], stop: &AtomicBool) {
    let Ok(runtime) = runtime() else {
        return;
    };
    while !stop.load(Ordering::Relaxed) {
        // Errors are expected for a noisy tenant. Replies are not parsed, because that would take as much CPU
        // as the server uses, on the same cores.
        let _ = runtime.block_on(connection.request(request));
    }
}
