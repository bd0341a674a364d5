//! The work that a leader does for its databases without a request.
//!
//! A database gets an [`Alarm`] in its policy before it gets a schedule, a time to live, a webhook or a saga. The policy
//! follows it through moves and takeovers. The leader runs a `Keeper` for each such database, and waits for the decision
//! of each prepared transaction. All these tasks end with its term.

mod visits;

use crate::{Server, transactions};
use orion_api::{DatabaseId, Epoch};
use orion_core::entry::Alarm;
use orion_core::tasks::Duties;
use orion_engine::database::Database;
use orion_engine::node::Meant;
use orion_group::group::{self, Group};
use orion_session::Error;
use orion_web::HttpError;
use std::sync::Arc;
use uuid::Uuid;
use visits::Keeper;

/// The alarm of a database that was created from a template, and that no keeper has seen yet.
const INHERITED: Alarm = Alarm {
    version: None,
    due_ms: None,
    starts_copies: true,
};

/// Makes sure that this leader and all later ones keep the database. Call it before a write that leaves work.
pub(crate) async fn set_alarm(server: &Server, database: &Database) -> Result<(), Error> {
    if database
        .entry()
        .policy()
        .alarm()
        .is_some_and(|it| it != INHERITED)
    {
        return Ok(());
    }
    let set = |alarm: Option<Alarm>| {
        Some(Alarm {
            version: None,
            due_ms: Some(0),
            ..alarm.unwrap_or_default()
        })
    };
    change_alarm(server, database.group(), database.entry(), set).await
}

async fn change_alarm(
    server: &Server,
    group: &Group,
    entry: &group::Database,
    change: impl FnOnce(Option<Alarm>) -> Option<Alarm>,
) -> Result<(), Error> {
    let node = server.node.upgrade().ok_or_else(Error::moving)?;
    let meant = Meant::new(entry.name.as_str(), Some(entry.id));
    let changed = node.change_policy(meant, |policy| policy.with_alarm(change(policy.alarm())));
    Box::pin(changed)
        .await
        .map(drop)
        .map_err(|error| HttpError::in_group(&group.name, error).into())
}

/// A database's keeper, or its wait for the decision of a transaction.
type Duty = (DatabaseId, Epoch, Option<Uuid>);

/// Runs for one term.
pub(crate) async fn lead(server: Arc<Server>, group: Arc<Group>) {
    let (server, group, mut duties) = (&server, &group, Duties::<Duty>::default());
    let mut entries = group.catalog.all();
    loop {
        for entry in entries.drain(..).filter(|it| it.holds_name()) {
            if entry.policy().alarm().is_some() {
                let keeper = || Keeper::new(Arc::clone(server), Arc::clone(group), Arc::clone(&entry));
                duties.ensure((entry.id, entry.epoch, None), || Box::pin(keeper().run()));
            }
            if let Some(prepared) = entry.prepared() {
                duties.ensure((entry.id, entry.epoch, Some(prepared.transaction())), || {
                    let database = server.databases.open(Arc::clone(group), &entry);
                    let server = Arc::clone(server);
                    Box::pin(async move { transactions::await_decision(&server, &database, prepared).await })
                });
            }
        }
        tokio::select! {
            ids = group.catalog.next_acting() => entries.extend(ids.into_iter().filter_map(|id| group.catalog.get(id))),
            // The database may have got the same duty again while its task ended.
            (id, ..) = duties.next_ended() => entries.extend(group.catalog.get(id)),
        }
    }
}
