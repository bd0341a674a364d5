//! All I/O with the API server and the nodes.
//!
//! This layer observes the current state, passes it to `plan` and applies the result. It makes no decisions.
//! Every call can be repeated after a crash at any point. [`Shared`] holds the state that all reconciles use.

mod carry_out;
mod catalogs;
mod certificates;
mod clients;
mod database;
mod database_fleet;
mod database_keys;
mod database_moves;
mod database_restores;
mod database_sql;
mod database_standbys;
mod drain;
mod error;
mod events;
mod external;
mod failover;
mod fleet;
mod fleet_object;
mod fleet_secrets;
mod following;
mod forwarding;
mod group;
mod health_poll;
mod home;
mod inherited;
mod key_ring;
mod keys;
mod locate;
mod machines;
mod migration_rollout;
mod moves;
mod nodes;
mod objects;
mod observe;
mod pair;
mod placement_move;
mod problem;
mod promotion;
mod recent;
mod refusals;
mod renewal;
mod rotation;
mod secrets;
mod sets;
mod signing;
mod source;
mod status;
#[cfg(test)]
mod successors;
mod tokens;
mod unwanted;
mod validity;

pub use database::reconcile_database;
pub use error::Error;
pub use events::Events;
pub use fleet_object::reconcile_fleet;
pub use group::reconcile_group;
pub use migration_rollout::reconcile_rollout;
pub use placement_move::reconcile_move;

use crate::cache::{Caches, ObjectKey, Wake};
use crate::lease::Gate;
use crate::metrics::Metrics;
use crate::plan::{Lifetimes, RestoreAttempts};
use k8s_openapi::api::core::v1::Pod;
use k8s_openapi::jiff::Timestamp;
use kube::Client;
use orion_api::client::Downloads;
use orion_crds::ReplicationGroup;
pub(crate) use orion_plan::now;
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The time, in seconds of Unix.
fn unix_now() -> i64 {
    Timestamp::now().as_second()
}

/// Where a pod's admin API is; None while it has no address. Tests put their own nodes behind it.
pub type Endpoint = Arc<dyn Fn(&Pod) -> Option<String> + Send + Sync>;

/// What all reconciliations share.
pub struct Shared {
    /// The API server.
    pub client: Client,
    /// The image of groups that name none.
    pub image: String,
    /// Where nodes are asked.
    pub endpoint: Endpoint,
    /// The cluster's domain in DNS.
    pub domain: String,
    /// What the watches have.
    pub caches: Arc<Caches>,
    /// Queues a reconcile of an object.
    pub wake: Wake,
    /// Counts what is written.
    pub writes: Arc<Writes>,
    /// Counts what is done.
    pub metrics: Arc<Metrics>,
    /// Tells people.
    pub events: Events,
    /// How long certificates are good.
    pub lifetimes: Lifetimes,
    /// Reads scripts from where it may.
    pub downloads: Downloads,
    pub(crate) kept: Kept,
}

impl Shared {
    /// Called before each reconcile of the group with this name, which may have been deleted.
    ///
    /// INVARIANT: no cached state of a group outlives it, however it was deleted, or is used for a new group
    /// with the same name. Tested by `the_cached_state_of_a_group_is_dropped_with_it`.
    pub(crate) fn note_group(&self, key: &ObjectKey, group: Option<&ReplicationGroup>) {
        let uid = group.and_then(|group| group.metadata.uid.clone());
        let mut known = self.kept.groups.lock().unwrap_or_else(PoisonError::into_inner);
        let before = match &uid {
            Some(uid) => known.insert(key.clone(), uid.clone()),
            None => known.remove(key),
        };
        if before.is_some() && before != uid {
            self.caches.removed().retain(|(owner, _)| *owner != before);
            self.kept.catalogs.forget(key);
            self.kept.refusals.forget(key);
            self.kept.authorities.forget(key);
            self.kept.drains.forget(key);
            self.kept.departures.forget(key);
            self.kept.following.forget(key);
            self.kept.pairs.forget(key);
        }
    }
}

#[cfg(test)]
impl Shared {
    /// With empty caches.
    fn of_tests(client: Client) -> Shared {
        let (events, _) = Events::new(client.clone(), "tests");
        Shared {
            client,
            image: String::new(),
            endpoint: Arc::new(|_| None),
            domain: String::new(),
            caches: Arc::default(),
            wake: Arc::new(|_| {}),
            writes: Arc::new(Writes::limited(0)),
            metrics: Arc::default(),
            events,
            lifetimes: Lifetimes::default(),
            downloads: Downloads::default(),
            kept: Kept::default(),
        }
    }
}

/// State that is cached between reconciles. All of it can be lost safely.
#[derive(Default)]
pub(crate) struct Kept {
    /// The identities of the groups that something may be kept of.
    groups: Mutex<HashMap<ObjectKey, String>>,
    secrets: secrets::Secrets,
    catalogs: catalogs::Catalogs,
    clients: clients::Clients,
    authorities: clients::Authorities,
    health_pollers: health_poll::HealthPollers,
    signing: signing::SigningLimiter,
    scripts: source::Running,
    /// Databases whose script was refused, by identity and generation.
    refused_scripts: recent::Recent<5>,
    restores: RestoreAttempts,
    sql_attempts: Arc<orion_plan::SqlAttempts>,
    migration_summaries: orion_plan::MigrationSummaries,
    /// Databases whose earliest restorable time was asked for, by identity.
    histories: recent::Recent<300>,
    /// Standbys in another root that were declared again after they had failed to copy, by database id and
    /// group.
    declared: recent::Recent<300>,
    /// Databases whose reconcile failed at the API server, and could not report that in their status. They
    /// are retried within half a minute.
    failing: recent::Recent<120>,
    /// Groups whose status got another number of databases.
    counted: recent::Recent<{ group::COUNTED_FOR.as_secs() }>,
    refusals: refusals::Refusals,
    drains: drain::Refusals,
    departures: forwarding::Departures,
    following: following::Reports,
    pairs: pair::Attempts,
    arrivals: locate::Arrivals,
    fleets: fleet::Fleets,
}

/// Counts writes to the API server and to nodes, and lets none pass while the Gate is closed.
pub struct Writes {
    made: AtomicU64,
    most: u64,
    gate: Gate,
}

impl Writes {
    /// Stops all writes after `most`, which simulates a crash. 0 means no limit.
    pub fn limited(most: u64) -> Writes {
        Writes {
            made: AtomicU64::new(0),
            most,
            gate: Gate::always(),
        }
    }

    /// As long as the Gate is open.
    pub fn through(gate: Gate) -> Writes {
        Writes {
            gate,
            ..Writes::limited(0)
        }
    }

    /// Counts one that is about to be made; an error where no more may be.
    pub(crate) fn next(&self) -> Result<(), Error> {
        let before = self.made.fetch_add(1, Ordering::Relaxed);
        if !self.gate.is_open() || (self.most > 0 && before >= self.most) {
            Err(Error::Stopped)
        } else {
            Ok(())
        }
    }

    /// Whether it was ended.
    pub fn is_over(&self) -> bool {
        self.most > 0 && self.made() > self.most
    }

    /// How many were made or tried.
    pub fn made(&self) -> u64 {
        self.made.load(Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::{Action, Refusal};
    use serde_json::json;

    #[tokio::test]
    async fn the_cached_state_of_a_group_is_dropped_with_it() {
        let nowhere = kube::Config::new("http://127.0.0.1:1".parse().expect("a URL"));
        let shared = Shared::of_tests(nowhere.try_into().expect("a client"));
        let key = ObjectKey::new("ns", "main");
        let group = |uid: &str| -> ReplicationGroup {
            let spec = json!({"memberSets": [], "objectStore": {"url": "file:///x"}});
            serde_json::from_value(json!({"metadata": {"uid": uid}, "spec": spec})).expect("a group")
        };
        for (next, left) in [(Some("first"), 1), (Some("second"), 0), (None, 0)] {
            shared.note_group(&key, Some(&group("first")));
            let refusal = Refusal {
                action: Action::EndGroup,
                why: String::new(),
            };
            shared.kept.refusals.keep(key.clone(), vec![refusal]);
            shared
                .caches
                .removed()
                .insert((Some("first".into()), "main".into()));
            shared.note_group(&key, next.map(group).as_ref());
            let kept = (shared.kept.refusals.of(&key).len(), shared.caches.removed().len());
            assert_eq!(kept, (left, left), "{next:?}");
        }
        assert!(shared.kept.groups.lock().expect("no panic").is_empty());
    }
}
