//! The part of a Database's plan that declares and removes its standbys, and reports their state.
//!
//! A standby lives in its own group, which the reconciler asks. The standbys of `spec.standbys` are declared
//! there one by one. Those of the group's `failover.standbyGroups` need no declaration, and are only
//! reported. A standby in another object-store root copies from one particular group, so it is declared again
//! after its database has moved.
//!
//! CRASH: the status marks a standby as `declared` before it is declared, and until it is removed. A standby
//! is therefore never left behind, and one that the CLI declared is never removed. Tested by
//! `a_standby_is_recorded_before_it_is_declared_and_until_it_is_removed`.

use crate::DatabaseAction;
use crate::failover::{seeding, unready, why_not_fresh};
use crate::finding::Finding;
use crate::obstacle::Obstacle;
use crate::place::{present_group, qualified};
use crate::planner::Planner;
use crate::time::text_of;
use orion_api::admin::{Database as DatabaseInfo, DeclareStandby, Standby, StandbyState as WireState};
use orion_api::{DatabaseId, DatabaseName};
use orion_crds::Database;
use orion_crds::condition::Status;
use orion_crds::database::{StandbyState, StandbyStatus, condition, reason};
use orion_crds::placement_move::reason::GROUP_MISSING;
use orion_crds::reference::GroupRef;

/// The schema's limit for `status.standbys`.
const STANDBYS_MAX: usize = 16;

/// The status keeps its lag until the actual lag differs from it by more than this, and by more than half.
const LAG_TOLERANCE_SECONDS: u64 = 10;

/// What one group reports about its standby of a database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StandbySeen {
    /// The group.
    pub group: GroupRef,
    /// Whether the database's group lists it in `failover.standbyGroups`.
    pub is_inherited: bool,
    /// Whether the group is in another object-store root than the database's.
    pub is_other_root: bool,
    /// The standby, if the group has one. The error says why the group was not asked, or has refused.
    pub found: Result<Option<Standby>, Obstacle>,
    /// The URL at which the group answers reads, if the spec asks for that.
    pub read_endpoint: Option<String>,
}

/// A request to the group of a standby.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum StandbyAction {
    /// Declare the standby, or change its settings.
    Declare(DatabaseName, DeclareStandby),
    /// Remove the declaration.
    Remove(DatabaseName),
}

/// The groups to ask about the standbys of a database, each once: those in its spec, those that its status
/// has yet to give up, and the `inherited` ones of its group.
pub fn standby_groups(database: &Database, inherited: &[GroupRef]) -> Vec<GroupRef> {
    let namespace = database.metadata.namespace.as_deref();
    let named = database.spec.standbys.iter();
    let named = named.map(|standby| qualified(&standby.group_ref, namespace));
    let recorded = database.status.iter().flat_map(|status| &status.standbys);
    let declared = recorded
        .filter(|entry| entry.declared)
        .map(|entry| group_in(&entry.group));
    let mut groups = Vec::new();
    for group in named.chain(declared).chain(inherited.iter().cloned()) {
        if !groups.contains(&group) && groups.len() < STANDBYS_MAX {
            groups.push(group);
        }
    }
    groups
}

/// A group as `status.standbys` names it.
fn label_of(group: &GroupRef) -> String {
    match &group.namespace {
        Some(namespace) => format!("{namespace}/{}", group.name),
        None => group.name.clone(),
    }
}

/// The inverse of [`label_of`].
fn group_in(label: &str) -> GroupRef {
    let parts = label.split_once('/');
    GroupRef {
        name: parts.map_or(label, |(_, name)| name).to_owned(),
        namespace: parts.map(|(namespace, _)| namespace.to_owned()),
    }
}

impl StandbySeen {
    /// The `readService` that the spec asks of this standby. None if the spec does not name its group.
    pub fn wanted_reads(&self, database: &Database) -> Option<bool> {
        let namespace = database.metadata.namespace.as_deref();
        let mut named = database.spec.standbys.iter();
        let standby = named.find(|standby| qualified(&standby.group_ref, namespace) == self.group)?;
        Some(standby.read_service)
    }

    /// The request that makes the group match the spec of the database with this name and id.
    pub fn action(&self, database: &Database, name: &DatabaseName, id: DatabaseId) -> Option<StandbyAction> {
        let found = self.found.as_ref().ok()?.as_ref();
        if self.group == present_group(database) || !self.recorded(database)?.declared {
            return None;
        }
        let present = found
            .filter(|standby| standby.declared)
            .map(|standby| standby.read_service);
        let wanted = self
            .wanted_reads(database)
            .map(|reads| reads && !self.is_other_root);
        let has_moved = found.is_some_and(|standby| {
            standby.copies && standby.source_group.as_str() != present_group(database).name
        });
        let is_outdated = wanted.is_some() && (has_moved || self.is_cut_off(database));
        match wanted {
            wanted if wanted == present && !is_outdated => None,
            None => Some(StandbyAction::Remove(name.clone())),
            read_service => {
                let request = DeclareStandby {
                    database_id: Some(id),
                    read_service,
                    ..DeclareStandby::default()
                };
                Some(StandbyAction::Declare(name.clone(), request))
            }
        }
    }

    /// Whether a declared standby in another root fails to copy from the database's group. A new declaration
    /// gives it the group's current CA certificate and a valid grant. The reconciler limits how often.
    pub fn is_cut_off(&self, database: &Database) -> bool {
        let found = self.found.as_ref().ok().and_then(Option::as_ref);
        found.is_some_and(|standby| {
            standby.copies
                && standby.declared
                && standby.source_group.as_str() == present_group(database).name
                && matches!(standby.state, WireState::Stale | WireState::Failed)
        })
    }

    fn recorded<'a>(&self, database: &'a Database) -> Option<&'a StandbyStatus> {
        let label = label_of(&self.group);
        let status = database.status.as_ref()?;
        status.standbys.iter().find(|entry| entry.group == label)
    }

    /// Whether the group may still hold a declaration. The owner of a database does not list its own.
    fn may_be_declared(&self, database: &Database) -> bool {
        match &self.found {
            Ok(Some(standby)) => standby.declared,
            Ok(None) => self.group == present_group(database),
            Err(obstacle) => obstacle.reason != GROUP_MISSING && !obstacle.is_final,
        }
    }

    /// The entry in the status. None if nothing asks for this standby any more.
    fn entry(&self, database: &Database) -> Option<StandbyStatus> {
        let before = self.recorded(database);
        let is_left_over = before.is_some_and(|entry| entry.declared) && self.may_be_declared(database);
        let declared = self.wanted_reads(database).is_some() || is_left_over;
        let standby = self.found.as_ref().ok().and_then(Option::as_ref);
        let state = standby.map(|standby| match standby.state {
            WireState::Seeding => StandbyState::Seeding,
            WireState::Fresh => StandbyState::Fresh,
            WireState::Stale => StandbyState::Stale,
            WireState::Failed => StandbyState::Failed,
        });
        let lag = standby.and_then(|standby| i64::try_from(standby.lag_ms? / 1000).ok());
        let shown = before
            .filter(|entry| entry.state == state)
            .and_then(|entry| entry.behind_seconds);
        let is_close = |shown: &i64| {
            let tolerance = LAG_TOLERANCE_SECONDS.max(shown.unsigned_abs() / 2);
            lag.is_some_and(|lag| lag.abs_diff(*shown) <= tolerance)
        };
        (declared || self.is_inherited).then(|| StandbyStatus {
            group: label_of(&self.group),
            state,
            behind_seconds: shown.filter(is_close).or(lag),
            checked_at: standby.and_then(|standby| standby.checked_at_ms).map(text_of),
            read_endpoint: self.read_endpoint.clone(),
            declared,
        })
    }

    fn obstacle(&self, database: &Database) -> Option<Obstacle> {
        let name = &self.group.name;
        let not_fresh = match &self.found {
            Ok(Some(standby)) => why_not_fresh(name, standby.state, standby.error.as_deref()),
            Ok(None) => Some(seeding(name)),
            Err(obstacle) => Some(obstacle.clone()),
        };
        let lacks_reads = self.is_other_root && self.wanted_reads(database) == Some(true);
        not_fresh.or(lacks_reads.then(|| {
            let message = format!("the standby in {name} is in another object-store root, so it cannot answer reads; remove readService");
            Obstacle::passing(reason::NOT_SUPPORTED, message)
        }))
    }
}

impl Planner<'_> {
    /// Removes the object's standbys in other roots, whose copies would outlast a drop. Returns whether there
    /// are any. A group that does not answer keeps its copy, so that it cannot block the deletion.
    pub(super) fn remove_copies(&mut self, actual: &DatabaseInfo) -> bool {
        let database = &self.observed.database;
        let has_copy = |seen: &&StandbySeen| {
            let is_ours = seen.wanted_reads(database).is_some()
                || seen.recorded(database).is_some_and(|entry| entry.declared);
            is_ours && matches!(&seen.found, Ok(Some(standby)) if standby.copies && standby.declared)
        };
        let before = self.actions.len();
        let copies = self.observed.standbys.iter().filter(has_copy);
        self.actions.extend(copies.map(|seen| {
            DatabaseAction::Standby(seen.group.clone(), StandbyAction::Remove(actual.name.clone()))
        }));
        self.actions.len() > before
    }

    /// Declares and removes standbys, and sets `status.standbys` and the condition StandbysFresh.
    pub(super) fn keep_standbys(&mut self, actual: &DatabaseInfo) {
        let (database, all) = (&self.observed.database, &self.observed.standbys);
        self.standbys = all.iter().filter_map(|seen| seen.entry(database)).collect();
        // A move to another root uses the same grant as a standby there.
        let changeable = all
            .iter()
            .filter(|seen| !seen.is_other_root || actual.operation.is_none());
        self.actions.extend(changeable.filter_map(|seen| {
            let action = seen.action(database, &actual.name, actual.id)?;
            Some(DatabaseAction::Standby(seen.group.clone(), action))
        }));
        let present = present_group(database);
        let wanted = all
            .iter()
            .filter(|seen| seen.is_inherited || seen.wanted_reads(database).is_some());
        let (own, others): (Vec<_>, Vec<_>) = wanted.partition(|seen| seen.group == present);
        let mut obstacles: Vec<Obstacle> = others.iter().filter_map(|seen| seen.obstacle(database)).collect();
        match (others.is_empty(), own.is_empty()) {
            (true, true) => return,
            (true, false) => {
                let message = format!(
                    "the database is in {} now, and has no standby elsewhere; name another group in spec.standbys",
                    present.name
                );
                obstacles.push(Obstacle::passing(reason::NO_STANDBY, message));
            }
            (false, _) => {}
        }
        let before = database
            .status
            .as_ref()
            .map_or(&[][..], |status| &status.conditions);
        let finding = unready(condition::STANDBYS_FRESH, &obstacles, before).unwrap_or_else(|| {
            let message = "all standbys could be promoted";
            Finding::new(
                condition::STANDBYS_FRESH,
                Status::True,
                reason::AS_WISHED,
                message,
            )
        });
        self.findings.push(finding);
    }
}
