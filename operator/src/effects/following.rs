//! Caches what each group reports about the groups that it follows as a standby.
//!
//! Only a standby group knows the state of its standbys and its takeovers, because the source may be gone.
//! Its reconcile stores a [`Report`], and wakes the source groups and the Databases whose part of it has
//! changed.

use super::Shared;
use super::home::has_quorum;
use super::nodes::{LIST_BYTES_MAX, NodeReports};
use crate::cache::{ObjectKey, Target};
use crate::plan::recorded_id;
use orion_api::DatabaseId;
use orion_api::admin::{FollowedGroup, Group, StandbyState, Takeover};
use orion_api::client::Client;
use orion_crds::ReplicationGroup;
use std::collections::{BTreeSet, HashMap, HashSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// What a Database's status shows of a standby, apart from its lag: its state, its last check, and whether it
/// is declared and answers reads.
type Summary = (DatabaseId, StandbyState, Option<u64>, bool, bool);

/// What one group reported in its last reconcile.
#[derive(Default)]
pub(super) struct Report {
    /// The answer of its leader, if it has one.
    pub(super) answer: Option<Group>,
    standbys: HashSet<Summary>,
}

impl Report {
    pub(super) fn following(&self) -> impl Iterator<Item = &FollowedGroup> {
        self.answer.iter().flat_map(|answer| &answer.following)
    }

    pub(super) fn takeovers(&self) -> impl Iterator<Item = &Takeover> {
        self.answer.iter().flat_map(|answer| &answer.takeovers)
    }

    /// The source groups and a word for each state or takeover of theirs.
    fn sources(&self) -> BTreeSet<(&str, &str, u64)> {
        let states = self
            .following()
            .map(|source| (source.source_group.as_str(), source.state.as_str(), 0));
        let takeovers = self.takeovers().map(|it| {
            (
                it.source_group.as_str(),
                it.status.as_str(),
                it.source_incarnation,
            )
        });
        states.chain(takeovers).collect()
    }
}

/// The last report of each group.
#[derive(Default)]
pub(super) struct Reports(Mutex<HashMap<ObjectKey, Arc<Report>>>);

impl Reports {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, Arc<Report>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// None if the group has not been reconciled yet.
    pub(super) fn of(&self, group: &ObjectKey) -> Option<Arc<Report>> {
        self.lock().get(group).cloned()
    }

    /// The reports that have a takeover of a group with this name.
    pub(super) fn with_takeover_of(&self, source: &str) -> Vec<(ObjectKey, Arc<Report>)> {
        let all = self.lock();
        let takers = all
            .iter()
            .filter(|(_, report)| report.takeovers().any(|it| it.source_group.as_str() == source));
        takers
            .map(|(key, report)| (key.clone(), Arc::clone(report)))
            .collect()
    }

    pub(super) fn forget(&self, group: &ObjectKey) {
        self.lock().remove(group);
    }
}

/// Stores the group's report, and wakes the objects that it has news for.
pub(super) async fn note(shared: &Shared, group: &ReplicationGroup, reported: &NodeReports) {
    let key = ObjectKey::of(&group.metadata);
    let before = shared.kept.following.of(&key).unwrap_or_default();
    let mut report = Report {
        answer: reported.of_leader.clone(),
        standbys: HashSet::new(),
    };
    // Databases ask a group only once its status has a quorum, so they must not be woken earlier.
    let follows = report.following().next().is_some() && has_quorum(group);
    if let Some(leader) = reported.leader.as_ref().filter(|_| follows) {
        report.standbys = standbys(leader).await.unwrap_or_else(|| before.standbys.clone());
    }
    let report = Arc::new(report);
    shared.kept.following.lock().insert(key, Arc::clone(&report));
    let (then, now) = (before.sources(), report.sources());
    let sources: BTreeSet<&str> = then
        .symmetric_difference(&now)
        .map(|(source, ..)| *source)
        .collect();
    if !sources.is_empty() {
        let groups = shared
            .caches
            .groups
            .names(|key, _| sources.contains(key.name.as_str()));
        groups.into_iter().map(Target::Group).for_each(&*shared.wake);
    }
    let changed = before.standbys.symmetric_difference(&report.standbys);
    let ids: HashSet<DatabaseId> = changed.map(|(id, ..)| *id).collect();
    if !ids.is_empty() {
        let databases = shared
            .caches
            .databases
            .all(|_, database| recorded_id(database).is_some_and(|id| ids.contains(&id)));
        databases
            .into_iter()
            .map(|(key, _)| Target::Database(key))
            .for_each(&*shared.wake);
    }
}

async fn standbys(leader: &Client) -> Option<HashSet<Summary>> {
    let list = leader.clone().taking(LIST_BYTES_MAX).all_standbys().await;
    let list = list.inspect_err(|error| tracing::info!(%error, "standbys could not be listed"));
    let all = list.ok()?.standbys.into_iter();
    Some(
        all.map(|it| {
            (
                it.database_id,
                it.state,
                it.checked_at_ms,
                it.declared,
                it.read_service,
            )
        })
        .collect(),
    )
}
