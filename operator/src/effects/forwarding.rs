//! Finds out when the last database left a group that is being deleted.

use super::Shared;
use super::moves::operations;
use super::nodes::LIST_BYTES_MAX;
use crate::cache::ObjectKey;
use crate::plan::Seen;
use orion_api::DatabaseId;
use orion_api::admin::{DatabaseState, Operation, OperationStatus};
use orion_api::client::Client;
use orion_crds::ReplicationGroup;
use std::collections::HashMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// LIMIT: one reconcile asks for the records of so many databases. The next one goes on.
const ASKED_MAX: usize = 256;

/// When each database left, in Unix seconds. None if the group no longer has a record of that move.
type Times = HashMap<DatabaseId, Option<i64>>;

/// The departures that are known, by group. They do not change, because a deleted group takes no arrivals.
#[derive(Default)]
pub(super) struct Departures(Mutex<HashMap<ObjectKey, Times>>);

impl Departures {
    fn lock(&self) -> MutexGuard<'_, HashMap<ObjectKey, Times>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn forget(&self, group: &ObjectKey) {
        self.lock().remove(group);
    }
}

/// When the last database moved away from the group, in Unix seconds.
pub(super) async fn last_departure(
    shared: &Shared,
    group: &ReplicationGroup,
    leader: &Client,
) -> Seen<Option<i64>> {
    let key = ObjectKey::of(&group.metadata);
    let all = match leader.clone().taking(LIST_BYTES_MAX).all_databases(true).await {
        Ok(all) => all,
        Err(error) => {
            tracing::info!(%error, group = %key, "databases that have moved away could not be listed");
            return Seen::Unknown;
        }
    };
    let mut times = shared.kept.departures.lock().remove(&key).unwrap_or_default();
    let released = || {
        all.iter()
            .filter(|actual| actual.state == DatabaseState::Released)
    };
    let unknown: Vec<_> = released()
        .filter(|actual| !times.contains_key(&actual.id))
        .take(ASKED_MAX)
        .collect();
    for actual in unknown {
        let Seen::Known(records) = operations(leader, &actual.name).await else {
            break;
        };
        let is_departure = |record: &&Operation| {
            record.status == OperationStatus::Completed && record.source_group.as_str() == key.name
        };
        let ended = records
            .iter()
            .filter(is_departure)
            .map(|record| record.updated_at_ms)
            .max();
        times.insert(
            actual.id,
            ended.and_then(|ended| i64::try_from(ended / 1000).ok()),
        );
    }
    let last = match released().all(|actual| times.contains_key(&actual.id)) {
        true => Seen::Known(times.values().flatten().max().copied()),
        false => Seen::Unknown,
    };
    shared.kept.departures.lock().insert(key, times);
    last
}
