//! Carries out `source.restore`, `source.branchOf` and `restoreInPlace`, and samples each database's earliest
//! restorable time.

use super::reconcile::{Reconciler, read};
use super::{DATABASES, value};
use orion_api::admin::{Database as Made, GetHistory, Job, StartRestore};
use orion_api::{Code, DatabaseId};
use orion_crds::Database;
use orion_engine::node::Hosted;
use orion_group::group::ObjectKey;
use orion_plan::{
    DatabaseObserved, HISTORY_AGE_MAX, Origin, OriginSeen, RestoreOutcome, RestoreSeen, Seen, needed_parent,
    needs_origin, origin_id, recorded_id,
};
use orion_web::admin::{Admin, Error, HistoryAdmin};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How long a sample is used before the next one is taken.
const SAMPLE_KEPT: Duration = Duration::from_secs(600);

/// The same if the archive does not cover the database yet. It may begin at any moment.
const ABSENCE_KEPT: Duration = Duration::from_secs(30);

/// How long one sample may take.
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(10);

/// The earliest restorable times of databases.
///
/// A sample may need the object store, so it is taken in a task of its own, and the object's next reconcile
/// uses it. LIMIT: there is at most one task for each database, and one of them works at a time.
#[derive(Default)]
pub(super) struct EarliestTimes {
    samples: Mutex<HashMap<DatabaseId, Sample>>,
    working: tokio::sync::Mutex<()>,
}

struct Sample {
    earliest_ms: Seen<Option<u64>>,
    /// When the next sample is due. None while a task takes it.
    due: Option<Instant>,
}

impl EarliestTimes {
    /// Returns the last sample, and starts the next one if that is due.
    pub(super) fn sample(
        self: &Arc<EarliestTimes>,
        admin: &Arc<dyn Admin>,
        made: &Made,
    ) -> Seen<Option<u64>> {
        let mut samples = self.samples.lock();
        let sample = samples.entry(made.id).or_insert(Sample {
            earliest_ms: Seen::Unknown,
            due: Some(Instant::now()),
        });
        if sample.due.take_if(|due| *due <= Instant::now()).is_some() {
            tokio::spawn(Arc::clone(self).take(Arc::downgrade(admin), made.clone()));
        }
        sample.earliest_ms.clone()
    }

    async fn take(self: Arc<EarliestTimes>, admin: Weak<dyn Admin>, made: Made) {
        let _working = self.working.lock().await;
        let query = GetHistory {
            max_age_ms: HISTORY_AGE_MAX.as_secs() * 1000,
        };
        let ask = async {
            let admin = admin.upgrade()?;
            admin.history()?.history(made.name.clone(), query).await.ok()
        };
        let history = tokio::time::timeout(SAMPLE_TIMEOUT, ask).await.ok().flatten();
        let history = history.filter(|history| history.database_id == made.id);
        let earliest_ms = history.map_or(Seen::Unknown, |history| Seen::Known(history.earliest_ms));
        let kept = match earliest_ms {
            Seen::Known(None) => ABSENCE_KEPT,
            _ => SAMPLE_KEPT,
        };
        let (mut samples, now) = (self.samples.lock(), Instant::now());
        // A sample that is long overdue has lost its object.
        samples.retain(|_, sample| sample.due.is_none_or(|due| now < due + SAMPLE_KEPT));
        let due = Some(now + kept);
        samples.insert(made.id, Sample { earliest_ms, due });
    }
}

impl Reconciler {
    /// Recalls the last attempt of a restore, or else looks up its origin.
    pub(super) fn see_restore(&self, observed: &DatabaseObserved) -> RestoreSeen {
        let database = &observed.database;
        // There are no tenants here, and the job reads the versions of this node's groups by itself.
        let origin = |id| Origin {
            id,
            name: self.manifests.node.name_of(id),
            remote: None,
        };
        if recorded_id(database).is_some() {
            return RestoreSeen {
                origin: (needed_parent(observed).map(origin)).map_or(OriginSeen::Unasked, OriginSeen::Found),
                outcome: None,
            };
        }
        match self.manifests.restores.recall(database, Instant::now()) {
            Some(recalled) => recalled,
            None if needs_origin(observed) => {
                let found = origin_id(database, |name| self.database_object(name)).map(origin);
                RestoreSeen {
                    origin: found.map_or_else(|seen| seen, OriginSeen::Found),
                    outcome: None,
                }
            }
            None => RestoreSeen::default(),
        }
    }

    /// The Database object with this name, in any group of this node.
    fn database_object(&self, name: &str) -> Option<Database> {
        let key = ObjectKey {
            kind: DATABASES.to_owned(),
            name: name.to_owned(),
        };
        let groups = self.manifests.node.groups.all();
        let object = groups.iter().find_map(|group| group.catalog.objects.get(&key))?;
        read(&value(&object)).ok()
    }

    pub(super) fn history(&self) -> Result<&dyn HistoryAdmin, Error> {
        let unsupported = || Error::new(Code::NotFound, "this server does not support restores");
        self.admin.history().ok_or_else(unsupported)
    }

    /// Starts or polls the job.
    pub(super) async fn restore(
        &self,
        hosted: &Hosted,
        observed: &mut DatabaseObserved,
        mut request: StartRestore,
    ) -> Result<(), Error> {
        let name = request.database.name.clone();
        request.database.group = Some(hosted.group.name.clone());
        let outcome = outcome_of(self.history()?.restore(request).await);
        let is_completed = outcome.is_completed();
        observed.restore.outcome = Some(outcome);
        let attempts = &self.manifests.restores;
        attempts.note(&observed.database, &observed.restore, Instant::now());
        if is_completed {
            observed.actual = Seen::Known(self.get_database(hosted, name).await?);
        }
        Ok(())
    }
}

pub(super) fn outcome_of(answer: Result<Job, Error>) -> RestoreOutcome {
    match answer {
        Ok(job) => RestoreOutcome::of_job(job),
        Err(error) => RestoreOutcome::of_error(Some(error.code), &error.message),
    }
}
