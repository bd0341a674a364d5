//! The leader's cleanup of what served databases leave behind: bases of earlier epochs, the bases of databases
//! that have moved to another root, and expired grants. Each step may be repeated.

use crate::node::Hosted;
use orion_api::Epoch;
use orion_core::error_chain;
use orion_group::archive::history::thin_earlier_bases;
use orion_group::group::Database;
use orion_group::group::copies::{Departure, GrantRecord};
use orion_storage::owner::Cause;
use std::error::Error;
use std::sync::atomic::Ordering;
use uuid::Uuid;

/// How long an expired grant stays, so that a target that was down can still learn how its move has ended.
const GRANT_KEPT_MS: u64 = 7 * 24 * 3_600_000;

type Outcome = Result<(), Box<dyn Error + Send + Sync>>;

impl Hosted {
    /// Deletes the bases of departed databases that are due at `now_ms`, and removes old grants.
    pub(in crate::node) async fn tidy_copies(&self, now_ms: u64) -> Outcome {
        let group = &self.group;
        for departure in group.catalog.settings::<Departure>() {
            if departure.delete_at_ms <= now_ms
                && group.catalog.moves.departure_of(departure.database).is_none()
            {
                self.delete_departed(&departure).await?;
                group
                    .set_setting::<Departure>(None, &departure.key(), None)
                    .await?;
            }
        }
        for grant in group.catalog.settings::<GrantRecord>() {
            let is_old =
                (grant.expires_at_ms).is_some_and(|at_ms| at_ms.saturating_add(GRANT_KEPT_MS) <= now_ms);
            if is_old || group.catalog.get(grant.database).is_none() {
                let key = GrantRecord::key(grant.database, &grant.group);
                group.set_setting::<GrantRecord>(None, &key, None).await?;
            }
        }
        Ok(())
    }

    /// INVARIANT: bases are deleted only if the owner chain shows that the database left this root with them. A
    /// database that comes back gets a new base. Tested by `a_database_moves_to_another_root_and_back`.
    async fn delete_departed(&self, departure: &Departure) -> Outcome {
        let (id, chains) = (departure.database, &self.chains);
        let next = chains.owner_in(id, departure.epoch.next()).await?;
        if next.is_none_or(|owner| owner.cause != Cause::OtherRoot) {
            return Ok(());
        }
        for base in &departure.bases {
            self.group.pages.bases.delete_base(id, *base).await?;
        }
        let is_away = chains
            .current(id)
            .await?
            .is_some_and(|it| it.cause == Cause::OtherRoot);
        let catalog = &self.group.catalog;
        if is_away && catalog.moves.arrival_of(id).is_none() && catalog.holding(id).is_none() {
            chains.release_name(&departure.name, id, Uuid::new_v4()).await?;
        }
        Ok(())
    }

    /// Deletes what has expired of the earlier bases of all databases that have had several.
    pub(super) async fn thin_earlier_bases(&self) {
        let mut databases = self.group.catalog.all();
        let has_had_several = |database: &Database| match database.has_no_base() {
            true => database.left_base_at_ms.load(Ordering::Relaxed) > 0,
            false => database.base_epoch() != Epoch(1),
        };
        databases.retain(|database| database.is_owned() && has_had_several(database));
        for database in databases.into_iter().take_while(|_| self.group.serves()) {
            let _one = database.writing_base.lock().await;
            if let Err(error) = thin_earlier_bases(&self.group, &database).await {
                let error = error_chain::text(&error);
                tracing::warn!(database = %database.name, error, "cannot delete expired restore points; retrying later");
            }
        }
    }
}
