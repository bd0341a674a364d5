//! Describes the standbys that keep a copy of a database from another object-store root.

use super::Hosted;
use orion_api::DatabaseId;
use orion_api::admin::{Standby, StandbyState};
use orion_core::clock::now_ms;
use orion_group::group::copies::{CopyState, Mirror};

/// A refresh that finds no change is logged only after this time, so the lag of an idle standby reaches it.
pub const IDLE_REFRESH_MS: u64 = 30_000;

impl Hosted {
    /// Whether the database has arrived in this group with this copy, so that its base must stay.
    pub fn has_arrived(&self, database: DatabaseId, copy: &CopyState) -> bool {
        let (entry, exact) = (self.group.catalog.get(database), copy.exact.as_ref());
        entry
            .zip(exact)
            .is_some_and(|(entry, exact)| entry.epoch > exact.epoch)
    }

    /// The group's standbys of databases in other roots, all or those with one name.
    pub fn mirrored(&self, name: Option<&str>) -> Vec<Standby> {
        let mut mirrors = self.group.catalog.settings::<Mirror>();
        mirrors.retain(|it| name.is_none_or(|name| it.name.as_str() == name));
        mirrors
            .into_iter()
            .filter_map(|it| self.describe_mirror(it))
            .collect()
    }

    fn describe_mirror(&self, mirror: Mirror) -> Option<Standby> {
        let interval_ms = mirror.refresh_interval_ms?;
        let copy = self
            .group
            .catalog
            .copy_state(mirror.database)
            .filter(|it| !it.is_abandoned);
        if copy
            .as_ref()
            .is_some_and(|it| self.has_arrived(mirror.database, it))
        {
            return None;
        }
        let (exact, error) = copy.map_or((None, None), |it| (it.exact, it.error));
        let lag_ms = (exact.as_ref()).map(|it| now_ms().saturating_sub(it.complete_until_ms));
        let fresh_for_ms = interval_ms.saturating_mul(3).saturating_add(IDLE_REFRESH_MS);
        let (state, error) = match (lag_ms, error) {
            (None, None) => (StandbyState::Seeding, None),
            (None, error) => (StandbyState::Failed, error),
            (Some(lag_ms), None) if lag_ms <= fresh_for_ms => (StandbyState::Fresh, None),
            (Some(_), None) => (
                StandbyState::Stale,
                Some("the copy lags behind its source".to_owned()),
            ),
            (Some(_), error) => (StandbyState::Stale, error),
        };
        Some(Standby {
            database_id: mirror.database,
            database: mirror.name,
            source_group: mirror.source_group,
            target_group: self.group.name.clone(),
            state,
            declared: true,
            read_service: false,
            copies: true,
            source_version: exact.as_ref().map(|it| it.version),
            target_version: exact.as_ref().map(|it| it.version),
            complete_until_ms: exact.map(|it| it.complete_until_ms),
            lag_ms,
            checked_at_ms: None,
            error,
        })
    }
}
