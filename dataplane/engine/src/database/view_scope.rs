//! Gives a unit of work the system views that its [`ViewScope`] allows, and its [`Allowance`].
//!
//! Connections are shared between clients, so both travel with the unit. [`Scoped`] sets them on whichever
//! connection runs the unit, and clears them afterwards.
//!
//! INVARIANT: a unit never reads the views with another unit's scope. Tested by
//! `the_scope_of_the_views_belongs_to_each_request`.

use super::{Error, Finished, Progress, Work};
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_sqlite::sql::{Allowance, Connection, SystemViews};
use orion_sqlite::vfs::Table;
use std::any::Any;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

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
        scope: ViewScope,
        allowance: Option<Allowance>,
    ) -> Scoped {
        let views = Arc::clone(match scope {
            ViewScope::Database => &self.database,
            ViewScope::Node => &self.node,
        });
        Scoped {
            work,
            views,
            allowance,
        }
    }
}

/// A unit and the views that it may read. The unit's type is erased, so that the code that runs units is
/// compiled once, in this crate.
pub(super) struct Scoped {
    work: Box<dyn Work>,
    views: Arc<SystemViews>,
    allowance: Option<Allowance>,
}

impl Scoped {
    /// Returns the unit with its own type, which must be `W`.
    pub(super) fn into_inner<W: Work>(finished: Finished<Scoped>) -> Finished<W> {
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

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        connection.set_system_views(Some(Arc::clone(&self.views)));
        let progress = match self.allowance {
            Some(allowance) => connection.allowing(allowance, |it| self.work.resume(it)),
            None => self.work.resume(connection),
        };
        connection.set_system_views(None);
        progress
    }

    fn restart(&mut self) {
        self.work.restart();
    }

    fn lose_turn(&mut self, why: &Error) -> bool {
        self.work.lose_turn(why)
    }

    fn record(&self) -> Option<Bytes> {
        self.work.record()
    }
}
