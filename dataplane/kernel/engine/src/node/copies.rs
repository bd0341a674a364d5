//! Describes the standbys that keep a copy of a database from another object-store root.

use super::{Hosted, LifecycleError, Node};
use orion_api::DatabaseId;
use orion_api::admin::{DEFAULT_MAX_STALENESS_MS, Standby, StandbyState};
use orion_core::clock::now_ms;
use orion_group::group::copies::{CopyState, Mirror};
use orion_group::group::pair::{Following, Holding};
use orion_group::group::standby::Check;
use orion_storage::overlay::Walk;

/// A refresh that finds no change is logged only after this time, so the lag of an idle standby reaches it.
pub const IDLE_REFRESH_MS: u64 = 30_000;

impl Node {
    /// Like [`Node::copy`], for a standby's copy that its source no longer updates. It may have writes that
    /// exist nowhere else.
    pub fn copy_of_standby(&self, name: &str) -> Option<(Walk, u64)> {
        if self.groups.find(name).is_some() {
            return None;
        }
        self.hosted().iter().find_map(|hosted| {
            let (group, copy) = (&hosted.group, hosted.group.catalog.followed_named(name)?);
            group.catalog.why_left_behind(&copy)?;
            let snapshot = copy.published.load_full();
            Some((Walk::new(&group.pages, &snapshot), snapshot.extent.bytes()))
        })
    }
}

impl Hosted {
    /// Fails unless this node leads the group, the group has enough voters, and no standby in another root has
    /// replaced it.
    pub fn check_takes_changes(&self) -> Result<(), LifecycleError> {
        if let Some(successor) = self.group.catalog.replaced_by() {
            let name = self.group.name.clone();
            return Err(LifecycleError::Replaced(name, successor.group, successor.url));
        }
        self.group.check_leads()?;
        Ok(self
            .group
            .check_founded()
            .map_err(orion_group::group::Error::from)?)
    }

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

    /// The state of this group as the standby of a whole group, and why it is not fresh.
    pub fn follow_state(&self, following: &Following) -> (StandbyState, Option<String>) {
        let limit_ms = following
            .group
            .terms
            .map_or(DEFAULT_MAX_STALENESS_MS, |it| it.max_staleness_ms);
        match self.group.follow_progress().complete_until_ms {
            0 => (StandbyState::Seeding, None),
            at_ms if now_ms().saturating_sub(at_ms) <= limit_ms => (StandbyState::Fresh, None),
            _ => (
                StandbyState::Stale,
                Some("the standby lags behind its source".to_owned()),
            ),
        }
    }

    /// The databases of the group that this one follows in another root, all or those with one name.
    pub fn followed(&self, name: Option<&str>) -> Vec<Standby> {
        let catalog = &self.group.catalog;
        let Some(following) = catalog.following().filter(|it| !it.is_ending) else {
            return Vec::new();
        };
        let (of_group, progress) = (self.follow_state(&following), self.group.follow_progress());
        let describe = |holding: Holding| {
            let copy = catalog.followed(holding.database);
            // Without a copy, a holding is either being filled or being deleted.
            if copy.is_none() && (of_group.0 == StandbyState::Fresh || catalog.remote_takeover().is_some()) {
                return None;
            }
            let check = catalog.setting::<Check>(&holding.database.to_string());
            let left_behind = copy.as_ref().and_then(|it| catalog.why_left_behind(it));
            let version = copy.map(|it| it.published.load().version);
            let (state, error) = match check.as_ref().and_then(|it| it.damage.clone()) {
                _ if version.is_none() => (StandbyState::Seeding, None),
                Some(damage) => (StandbyState::Failed, Some(damage)),
                None => of_group.clone(),
            };
            let (state, error) = match catalog.divergence(holding.database) {
                Some(divergence) if divergence.is_held => (StandbyState::Failed, divergence.message()),
                _ if left_behind.is_some() => (StandbyState::Stale, left_behind.clone()),
                divergence => (state, error.or_else(|| divergence?.message())),
            };
            let complete_until_ms = version
                .map(|_| progress.complete_until_ms)
                .filter(|at_ms| *at_ms > 0 && left_behind.is_none());
            Some(Standby {
                database_id: holding.database,
                database: holding.name,
                source_group: following.group.name.clone(),
                target_group: self.group.name.clone(),
                state,
                declared: false,
                read_service: true,
                copies: true,
                source_version: version,
                target_version: version,
                complete_until_ms,
                lag_ms: complete_until_ms.map(|at_ms| now_ms().saturating_sub(at_ms)),
                checked_at_ms: check.map(|it| it.at_ms),
                error,
            })
        };
        if let Some(copy) = name.and_then(|name| catalog.followed_named(name)) {
            return Vec::from_iter(catalog.holding(copy.id).and_then(describe));
        }
        let holdings = catalog.settings::<Holding>().into_iter();
        let named = holdings.filter(|it| name.is_none_or(|name| it.name.as_str() == name));
        named.filter_map(describe).collect()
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
        let error = error.or_else(|| self.group.catalog.divergence(mirror.database)?.message());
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
