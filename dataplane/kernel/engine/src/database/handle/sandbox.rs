//! A [`Sandbox`] runs units on a temporary branch of a database, which no catalog, log or object store knows.
//!
//! INVARIANT: it takes no lock of the database, and shares no counter and no statistics with it. Tested by
//! `a_rehearsal_names_the_four_tenants_and_changes_nothing`.

use super::{Database, stopped};
use crate::database::backend::ConnectionBackend;
use crate::database::interrupt::interruptible;
use crate::database::view_scope::Scoped;
use crate::database::{Allowance, Error, Finished, RequestOptions, Work};
use orion_sqlite::sql::{Connection, Role};
use orion_sqlite::vfs::{self, Backend, SandboxOptions};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{ReadMode, SnapshotView};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::oneshot;

/// A commit with more changed bytes stays in its temporary file.
const IN_MEMORY_BYTES_MAX: u64 = 16 << 20;

/// A temporary branch. Dropping it discards its changes.
pub struct Sandbox {
    database: Arc<Database>,
    pages: Arc<vfs::Sandbox>,
    /// Applies the node's limits on threads and CPU time.
    throttle: Arc<ConnectionBackend>,
    _held: Option<Arc<Checkpoint>>,
}

impl Database {
    /// Branches off the newest version that this node has applied. This node must lead, because only its
    /// cleanup knows to keep that version's checkpoint.
    pub fn sandbox(self: &Arc<Self>) -> Result<Sandbox, Error> {
        self.check_served()?;
        self.check_leads()?;
        let snapshot = self.entry.newest().ok_or_else(Error::moving)?;
        let throttle = ConnectionBackend::new(Arc::clone(&self.queue));
        let host = Arc::clone(&throttle);
        let options = SandboxOptions {
            format_level: self.format_level(),
            bytes_max: self.queue.database_bytes_max(),
            goes_on: Box::new(move || host.goes_on()),
        };
        let _held = snapshot
            .checkpoint
            .as_deref()
            .map(|at| self.group.pages.walked.hold(*at));
        let base = SnapshotView {
            snapshot,
            pages: Arc::clone(&self.group.pages),
            read_mode: ReadMode::Blocking,
        };
        Ok(Sandbox {
            database: Arc::clone(self),
            pages: vfs::Sandbox::new(Some(Arc::new(base)), options),
            throttle,
            _held,
        })
    }
}

impl Sandbox {
    /// Runs a unit without limits, on a new connection. Dropping the future interrupts it.
    pub async fn run<W: Work>(&self, work: W) -> Result<W, Error> {
        let finished = Finished {
            work: self.run_erased(Box::new(work)).await?,
            seen: self.database.position(),
            staleness: Duration::ZERO,
            idempotency: None,
        };
        Ok(Scoped::into_inner::<W>(finished).work)
    }

    async fn run_erased(&self, work: Box<dyn Work>) -> Result<Scoped, Error> {
        let database = &self.database;
        let unlimited = RequestOptions {
            allowance: Some(Allowance::Unlimited),
            ..RequestOptions::default()
        };
        let mut work = database.scoped(work, &unlimited);
        let mut options =
            (database.options).connection(Role::Stream, &database.entry.limits.load(), database.quotas());
        options.limits.large_transaction_bytes =
            options.limits.large_transaction_bytes.min(IN_MEMORY_BYTES_MAX);
        options.clock = database.group.pages.bases.clock().clone();
        let (reply, receiver) = oneshot::channel();
        let (_waiter, running) = interruptible();
        let (pages, throttle) = (Arc::clone(&self.pages), Arc::clone(&self.throttle));
        let submitted = database.threads.submit_awaited(&database.read_lane, move || {
            let ran = Connection::open(pages, options).map(|mut connection| {
                let run =
                    |connection: &mut Connection| throttle.run(connection, work.time(), |it| work.resume(it));
                running.run(&mut connection, || !reply.is_closed(), run);
                work
            });
            drop(reply.send(ran));
        });
        let ran = submitted?.answer(receiver).await?.ok_or_else(stopped)?;
        ran.map_err(|error| Error::sql(&error))
    }

    /// The longest time for which a transaction has held the write lock.
    pub fn longest_lock(&self) -> Duration {
        self.pages.longest_lock()
    }
}
