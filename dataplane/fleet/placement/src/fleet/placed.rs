//! Records why a database is in its group, and whether it must stay there.
//!
//! The record is part of the database's policy, so it travels with every move and takeover. It is written
//! before a move, for the epoch that the move will begin. After a move that fails, only its pin counts.

use super::no_fleet;
use crate::{Error, Placement, failed, manifest_objects};
use futures::future::BoxFuture;
use orion_api::admin::{Explanation, FLEET_FORMAT, PlacementCause};
use orion_api::{DatabaseId, DatabaseName, Epoch};
use orion_core::clock::now_ms;
use orion_core::entry::{Placed, Policy};
use orion_engine::database::Databases;
use orion_engine::node::{Hosted, LifecycleError, Meant};
use orion_group::group::Database;
use orion_storage::owner::Cause;

/// Stands for a name in a stored record, so it must never change.
pub(super) fn hash(name: &str) -> u64 {
    xxhash_rust::xxh3::xxh3_64(name.as_bytes())
}

/// The policy of a copy or an import whose request has named its group.
pub fn pinned_at_creation(hosted: &Hosted, policy: Option<Policy>) -> Option<Policy> {
    let placed = Placed::new(PlacementCause::Named, Epoch(1), now_ms(), true);
    match hosted.group.catalog.format_level() >= FLEET_FORMAT {
        true => Some(policy.unwrap_or_default().with_placed(placed)),
        false => policy,
    }
}

impl Placement {
    /// A database from before the fleet has no record. A person may have placed it, unless it is still in its
    /// server's home group, where it was created.
    pub(super) fn is_pinned(&self, hosted: &Hosted, database: &Database) -> bool {
        match database.policy().placed() {
            Some(placed) => placed.is_pinned,
            None => database.epoch > Epoch(1) || hosted.group.name != self.node.home.group.name,
        }
    }

    /// Records the cause of a database's creation. Does nothing outside a fleet, or if it has a record.
    pub fn note_created<'a>(
        &'a self,
        name: &'a DatabaseName,
        id: DatabaseId,
        cause: PlacementCause,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let hosted = self.node.of(name.as_str());
            let is_new = |it: &Database| it.epoch == Epoch(1) && it.policy().placed().is_none();
            match hosted.group.catalog.get(id).filter(|it| is_new(it)) {
                Some(database) => {
                    let placed = Placed::new(cause, Epoch(1), now_ms(), cause == PlacementCause::Named);
                    self.record_placed(&hosted, &database, placed).await
                }
                None => Ok(()),
            }
        })
    }

    /// Records the cause of a move that is about to begin.
    pub(crate) async fn note_move(
        &self,
        hosted: &Hosted,
        database: &Database,
        cause: PlacementCause,
    ) -> Result<(), Error> {
        let is_pinned = self.is_pinned(hosted, database);
        if is_pinned && cause.is_rebalancing() {
            let message = format!("database \"{}\" is pinned to its group", database.name);
            return Err(Error::new(orion_api::Code::MoveRefused, message));
        }
        let placed = Placed {
            from: hash(hosted.group.name.as_str()),
            ..Placed::new(
                cause,
                database.epoch.next(),
                now_ms(),
                is_pinned || cause == PlacementCause::Named,
            )
        };
        self.record_placed(hosted, database, placed).await
    }

    async fn record_placed(&self, hosted: &Hosted, database: &Database, placed: Placed) -> Result<(), Error> {
        if self.fleet().is_none() || hosted.group.catalog.format_level() < FLEET_FORMAT {
            return Ok(());
        }
        let meant = Meant::new(database.name.as_str(), Some(database.id));
        let changed = self
            .node
            .change_policy(meant, |policy| policy.with_placed(placed));
        changed.await.map(drop).map_err(|why| failed(hosted, why))
    }

    /// Says why a database is in its group. With `pinned`, it first sets or removes the pin.
    pub(super) async fn explain(
        &self,
        name: &DatabaseName,
        pinned: Option<bool>,
    ) -> Result<Explanation, Error> {
        let hosted = self.node.of(name.as_str());
        Databases::catch_up_with(&hosted.group).await?;
        let missing = || failed(&hosted, LifecycleError::NotFound(name.to_string()));
        let database = hosted.group.catalog.find(name.as_str()).ok_or_else(missing)?;
        // The target may have completed the move already.
        if self.node.get(name.as_str()).is_ok_and(|info| info.is_fenced) {
            return Err(orion_session::Error::moving().into());
        }
        let has_manifest = manifest_objects(&hosted.group.catalog).contains_key(&database.id);
        if let Some(is_pinned) = pinned {
            self.fleet().ok_or_else(no_fleet)?;
            if has_manifest && !is_pinned {
                let message = format!("database \"{name}\" has a manifest on this server, which pins it");
                return Err(Error::new(orion_api::Code::InvalidRequest, message));
            }
            (hosted.check_format("a pin", FLEET_FORMAT)).map_err(|why| failed(&hosted, why))?;
            let placed = database.policy().placed().unwrap_or_default();
            self.record_placed(&hosted, &database, Placed { is_pinned, ..placed })
                .await?;
        }
        let placed = database.policy().placed();
        let placed = placed.filter(|it| it.epoch == database.epoch.0 && it.at_ms >= database.created_at_ms);
        let mut cause = placed.and_then(|placed| placed.cause());
        if database.epoch > Epoch(1) {
            let owner = hosted.chains.owner_in(database.id, database.epoch).await;
            let unwritten = database.unwritten_owner(&hosted.group.name, hosted.group.incarnation);
            cause = match owner
                .map_err(|why| failed(&hosted, why))?
                .or(unwritten)
                .map(|owner| owner.cause)
            {
                Some(Cause::Promoted) => Some(PlacementCause::Failover),
                Some(Cause::Moved) => cause,
                _ => None,
            };
        }
        let cause = cause.or(has_manifest.then_some(PlacementCause::Named));
        Ok(Explanation {
            database: name.clone(),
            group: hosted.group.name.clone(),
            reason: sentence(cause).to_owned(),
            pinned: has_manifest || self.is_pinned(&hosted, &database),
            cause,
        })
    }
}

fn sentence(cause: Option<PlacementCause>) -> &'static str {
    match cause {
        Some(PlacementCause::Named) => "A request or a manifest named this group.",
        Some(PlacementCause::Placed) => {
            "The placer chose this group, by room and load, when the database was created."
        }
        Some(PlacementCause::Load) => "The rebalancer moved it here from a busier group.",
        Some(PlacementCause::Heavy) => {
            "The rebalancer moved it here, because it caused much of its former group's load."
        }
        Some(PlacementCause::Size) => "The rebalancer moved it here from a group with more data.",
        Some(PlacementCause::Count) => "The rebalancer moved it here from a group with more databases.",
        Some(PlacementCause::Drain) => "It moved here when its former group was drained.",
        Some(PlacementCause::Region) => "It moved here because most of its writes come from this region.",
        Some(PlacementCause::Failover) => "This group took it over as a standby.",
        _ => {
            "No cause is recorded. It was copied or imported here, kept after a failed move, or placed before the group joined a fleet."
        }
    }
}
