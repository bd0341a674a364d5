//! Rollouts apply migrations to many databases in waves. A rehearsal is a rollout on temporary branches.
//!
//! A rollout lives in the object store (`records`), which all groups of a fleet share. So it needs no
//! credentials between groups, any node can show it, and it outlives a leader or a whole group. The leader of
//! each group runs a `driver` for its own databases, and the `board` tells all drivers when to go on. The
//! price is that a rollout waits while the store is out.

mod admin;
mod board;
mod driver;
mod ledger;
mod metrics;
mod records;
mod visit;

pub(crate) use metrics::Metrics;

use board::Board;
use driver::Driver;
use futures::future::try_join_all;
use orion_api::{Code, GroupName};
use orion_core::error_chain;
use orion_core::tasks::Duties;
use orion_engine::node::Node;
use orion_group::group::Group;
use orion_placement::Placement;
use orion_session::Sessions;
use orion_storage::owner::{self, Journal};
use orion_web::admin::Error;
use records::{INDEX, Index, Record, Signal, Title};
use serde::de::DeserializeOwned;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};
use uuid::Uuid;

/// How often a leader looks at the [`Signal`], which is in memory.
const SIGNAL_INTERVAL: Duration = Duration::from_secs(1);

/// How often a leader outside a fleet reads the index without a signal, once the server has had a rollout.
const INDEX_INTERVAL: Duration = Duration::from_secs(600);

/// An ended rollout is deleted after this time.
const KEPT_MS: u64 = 30 * 24 * 3_600_000;

/// The rollouts of a server, or of its fleet.
pub(crate) struct Rollouts {
    node: Arc<Node>,
    sessions: Arc<Sessions>,
    placement: Arc<Placement>,
    journal: Journal,
    /// Wakes this node's drivers after it has changed the index.
    changes: watch::Sender<()>,
    metrics: Metrics,
}

impl Rollouts {
    pub(crate) fn new(
        node: Arc<Node>,
        sessions: Arc<Sessions>,
        placement: Arc<Placement>,
        metrics: Metrics,
    ) -> Rollouts {
        let folder = match placement.fleet() {
            Some(fleet) => format!("rollouts/fleets/{}", fleet.name()),
            None => format!("rollouts/groups/{}", node.home.group.name),
        };
        Rollouts {
            journal: Journal::new(node.store().clone(), &folder, node.home.group.keys().clone()),
            changes: watch::Sender::default(),
            node,
            sessions,
            placement,
            metrics,
        }
    }

    /// Runs a driver for each rollout that has not ended, for one term of a group.
    ///
    /// INVARIANT: a server that is in no fleet and has never had a rollout sends no request for them.
    pub(crate) async fn lead(self: Arc<Self>, group: Arc<Group>) {
        let interval = self
            .placement
            .fleet()
            .map_or(INDEX_INTERVAL, |fleet| fleet.interval());
        let (mut drivers, mut changes) = (Duties::<Uuid>::default(), self.changes.subscribe());
        let mut last_read: Option<(Option<Signal>, Instant)> = None;
        loop {
            let signal = self.node.home.group.catalog.setting::<Signal>("");
            let is_due = last_read.is_none_or(|(seen, at)| seen != signal || at.elapsed() >= interval);
            if is_due && (signal.is_some() || self.placement.fleet().is_some()) && takes_part(&group) {
                match self.read_and_tidy().await {
                    Ok(index) => {
                        last_read = Some((signal, Instant::now()));
                        for record in index
                            .rollouts
                            .into_iter()
                            .filter(|record| record.ended_at_ms.is_none())
                        {
                            drivers.ensure(record.id, || {
                                Box::pin(Driver::run(Arc::clone(&self), Arc::clone(&group), record))
                            });
                        }
                    }
                    Err(error) => {
                        tracing::debug!(error = error.message, "cannot read the rollouts; retrying")
                    }
                }
            }
            tokio::select! {
                () = sleep(SIGNAL_INTERVAL) => {}
                _ = changes.changed() => last_read = None,
                _ = drivers.next_ended() => {
                    last_read = None;
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
    }

    /// Reads the index, and deletes the rollouts that have expired.
    async fn read_and_tidy(&self) -> Result<Index, Error> {
        let clock = self.node.store().clock();
        let mut expire = |index: &mut Index| {
            let is_old = |record: &&Record| {
                record
                    .ended_at_ms
                    .is_some_and(|at_ms| clock.has_passed(at_ms + KEPT_MS))
            };
            for id in Vec::from_iter(index.rollouts.iter().filter(is_old).map(|record| record.id)) {
                index.expire(id);
            }
        };
        let index = self
            .journal
            .change(INDEX, &mut expire)
            .await
            .map_err(unavailable)?;
        for id in &index.expired {
            self.journal
                .delete_below(&id.to_string())
                .await
                .map_err(unavailable)?;
            let mut forget = |index: &mut Index| index.expired.retain(|other| other != id);
            self.journal
                .change(INDEX, &mut forget)
                .await
                .map_err(unavailable)?;
        }
        Ok(index)
    }

    /// The groups that take part, by name. In a fleet, the list is about `age` old at most, or one interval.
    async fn groups(&self, age: Duration) -> Result<Vec<GroupName>, Error> {
        let groups: BTreeSet<_> = match self.placement.fleet() {
            Some(fleet) => fleet
                .working_groups(age.min(fleet.interval()))
                .await?
                .into_iter()
                .collect(),
            None => {
                let hosted = self.node.hosted().into_iter();
                hosted
                    .filter(|it| takes_part(&it.group))
                    .map(|it| it.group.name.clone())
                    .collect()
            }
        };
        Ok(groups.into_iter().collect())
    }

    async fn board(&self, record: Record, title: Title, age: Duration) -> Result<Board, Error> {
        let reads = record.groups.iter().map(|group| {
            let name = record.progress(group);
            async move { Ok::<_, Error>(self.read(&name).await?.map(|progress| (group.clone(), progress))) }
        });
        Ok(Board {
            progress: try_join_all(reads).await?.into_iter().flatten().collect(),
            groups: self.groups(age).await?,
            record,
            title,
        })
    }

    async fn read<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        self.journal.get(name).await.map_err(unavailable)
    }

    async fn need<T: DeserializeOwned>(&self, name: &str) -> Result<T, Error> {
        let missing = || {
            Error::new(
                Code::Unavailable,
                format!("the object store lacks the rollout's record {name}"),
            )
        };
        self.read(name).await?.ok_or_else(missing)
    }
}

fn takes_part(group: &Group) -> bool {
    group.retired().is_none() && !group.catalog.has_ended() && group.catalog.replaced_by().is_none()
}

fn unavailable(error: owner::Error) -> Error {
    Error::new(
        Code::Unavailable,
        format!(
            "the records of the rollouts are unavailable: {}",
            error_chain::text(&error)
        ),
    )
}

fn invalid(cause: impl ToString) -> Error {
    Error::new(Code::InvalidRequest, cause.to_string())
}
