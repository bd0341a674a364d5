//! Gives a unit of work the system views that its [`ViewScope`] allows and its [`Allowance`], and meters it.
//!
//! Connections are shared between clients, so both travel with the unit. [`Scoped`] sets them on whichever
//! connection runs the unit, and clears them afterwards.
//!
//! INVARIANT: a unit never reads the views with another unit's scope. Tested by
//! `the_scope_of_the_views_belongs_to_each_request`.

use super::{Audit, Error, Finished, Progress, RequestOptions, Work};
use crate::views::FleetUsage;
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::clock::thread_time;
use orion_core::entry::Counts;
use orion_group::group::Meter;
use orion_sqlite::sql::{Allowance, Connection, Rights, SystemViews, Write};
use orion_sqlite::vfs::Table;
use std::any::Any;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

/// Which rows of `_orion.<view>` a request sees. In the database `_orion` itself, every request sees all
/// rows.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ViewScope {
    /// Only the rows of the request's own database.
    #[default]
    Database,
    /// All rows. This is for an admin token, and for a server without tokens.
    Node,
}

/// Returns the views for a request with this scope to this database.
pub(crate) type MakeViews = dyn Fn(ViewScope, DatabaseId) -> Vec<Table> + Send + Sync;

/// The node's views. They are installed after the node has started, when databases may already be open.
#[derive(Clone, Default)]
pub(super) struct NodeViews(Arc<OnceLock<Box<MakeViews>>>);

impl NodeViews {
    /// Only the first call has an effect.
    pub(super) fn install(&self, make: Box<MakeViews>) {
        drop(self.0.set(make));
    }

    pub(super) fn of(&self, database: DatabaseId) -> DatabaseViews {
        let with = |scope| -> Arc<SystemViews> {
            let make = Arc::clone(&self.0);
            Arc::new(move || make.get().map_or_else(Vec::new, |make| make(scope, database)))
        };
        DatabaseViews {
            database: with(ViewScope::Database),
            node: with(ViewScope::Node),
        }
    }
}

impl std::fmt::Debug for NodeViews {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("NodeViews").finish_non_exhaustive()
    }
}

/// The views of one database in each scope, so that a request allocates nothing for them.
pub(super) struct DatabaseViews {
    database: Arc<SystemViews>,
    node: Arc<SystemViews>,
}

impl DatabaseViews {
    pub(super) fn scoped(
        &self,
        work: Box<dyn Work>,
        options: &RequestOptions,
        allowance: Option<Allowance>,
        meter: Option<Arc<Meter>>,
    ) -> Scoped {
        let views = Arc::clone(match options.view_scope {
            ViewScope::Database => &self.database,
            ViewScope::Node => &self.node,
        });
        Scoped {
            work,
            views,
            allowance,
            rights: options.rights.clone(),
            fleet_usage: options.fleet_usage.clone(),
            audited: options.audit.clone().map(|audit| {
                Box::new(Audited {
                    audit,
                    writes: Vec::new(),
                    has_reply: false,
                })
            }),
            metered: meter.map(|meter| Metered {
                meter,
                requests: options.requests,
                counts: Counts::default(),
                cpu: Duration::ZERO,
            }),
        }
    }
}

/// A unit and the views that it may read. The unit's type is erased, so that the code that runs units is
/// compiled once, in this crate.
pub(super) struct Scoped {
    work: Box<dyn Work>,
    views: Arc<SystemViews>,
    allowance: Option<Allowance>,
    metered: Option<Metered>,
    rights: Option<Arc<Rights>>,
    fleet_usage: Option<FleetUsage>,
    audited: Option<Box<Audited>>,
}

/// The writes of a unit, which are reported however it ends.
struct Audited {
    audit: Audit,
    writes: Vec<Write>,
    has_reply: bool,
}

impl Drop for Audited {
    fn drop(&mut self) {
        if !self.writes.is_empty() {
            self.audit.0(std::mem::take(&mut self.writes), self.has_reply);
        }
    }
}

/// What a unit has used so far.
///
/// INVARIANT: its rows and its request count only once it has a reply, because another member may run it
/// again. Tested by `usage_equals_what_the_clients_did_across_a_change_of_leader_and_a_move`.
struct Metered {
    meter: Arc<Meter>,
    requests: u32,
    counts: Counts,
    cpu: Duration,
}

impl Metered {
    fn run(
        &mut self,
        connection: &mut Connection,
        work: impl FnOnce(&mut Connection) -> Progress,
    ) -> Progress {
        // Reading the thread's clock is a system call. Inline work never waits, so any clock will do for it.
        let (began, cpu) = (Instant::now(), (!connection.is_inline()).then(thread_time));
        connection.take_effort();
        let progress = work(connection);
        self.cpu += cpu.map_or_else(|| began.elapsed(), |before| thread_time().saturating_sub(before));
        let effort = connection.take_effort();
        self.counts.rows_read += effort.rows_read;
        self.counts.rows_written += effort.rows_written;
        // The rest of such a unit counts the request.
        self.counts.requests = match progress {
            Progress::NeedsOwnConnection => 0,
            _ => self.requests.into(),
        };
        progress
    }
}

impl Drop for Metered {
    fn drop(&mut self) {
        let cpu_us = (self.cpu.as_nanos() as u64 + 500) / 1000;
        self.meter.add(Counts {
            cpu_us,
            ..Counts::default()
        });
    }
}

impl Scoped {
    /// Returns the unit with its own type, which must be `W`.
    pub(super) fn into_inner<W: Work>(mut finished: Finished<Scoped>) -> Finished<W> {
        if let Some(audited) = &mut finished.work.audited {
            audited.has_reply = true;
        }
        if let Some(metered) = &finished.work.metered {
            metered.meter.add(metered.counts);
        }
        let work: Box<dyn Any> = finished.work.work;
        Finished {
            work: *work
                .downcast()
                .expect("a unit comes back to the call that ran it"),
            seen: finished.seen,
            staleness: finished.staleness,
            idempotency: finished.idempotency,
        }
    }
}

#[deny(clippy::missing_trait_methods)]
impl Work for Scoped {
    fn statements(&self, visit: &mut dyn FnMut(&str)) {
        self.work.statements(visit);
    }

    fn time(&self) -> Option<Duration> {
        self.work.time().max(self.allowance.map(Allowance::time))
    }

    fn is_idle(&self) -> bool {
        self.work.is_idle()
    }

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        connection.set_system_views(Some(Arc::clone(&self.views)));
        let mut run = |connection: &mut Connection| match self.allowance {
            Some(allowance) => connection.allowing(allowance, |it| self.work.resume(it)),
            None => self.work.resume(connection),
        };
        let mut run = |connection: &mut Connection| match &mut self.audited {
            Some(audited) => connection.auditing(&mut audited.writes, &mut run),
            None => run(connection),
        };
        connection.set_rights(self.rights.clone());
        let _offered = self.fleet_usage.as_ref().map(FleetUsage::offer);
        let progress = match &mut self.metered {
            Some(metered) => metered.run(connection, run),
            None => run(connection),
        };
        connection.set_rights(None);
        connection.set_system_views(None);
        progress
    }

    fn restart(&mut self) {
        if let Some(audited) = &mut self.audited {
            audited.writes.clear();
        }
        if let Some(metered) = &mut self.metered {
            metered.counts = Counts::default();
        }
        self.work.restart();
    }

    fn lose_turn(&mut self, why: &Error) -> bool {
        self.work.lose_turn(why)
    }

    fn record(&self) -> Option<Bytes> {
        self.work.record()
    }

    fn prepares(&self) -> Option<uuid::Uuid> {
        self.work.prepares()
    }
}
