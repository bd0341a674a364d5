//! Implements the history routes: the restorable period, new databases from old states (`restore.rs`),
//! restores in place (`in_place.rs`) and repairs (`repair.rs`). `source.rs` finds the states, also for views
//! of the past.

mod family;
mod in_place;
mod original;
mod repair;
mod restore;
mod schema_only;
mod settings;
mod source;
mod template;

pub(super) use template::Template;

use super::admin::error;
use super::jobs::{Jobs, Running, cancelled, disk_error};
use async_trait::async_trait;
use orion_api::admin::{self, GetHistory, Job, JobPhase, OperationId, RestoreInPlace, StartRestore};
use orion_api::{Code, DatabaseId, DatabaseName, Epoch, GroupName, Moment};
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_engine::database;
use orion_engine::node::{DatabaseInfo, ImportError, LifecycleError, Node};
use orion_group::archive::history::{self, ArchiveStarts, History, Step};
use orion_placement::Placement;
use orion_session::Sessions;
use orion_web::admin::{Error, HistoryAdmin};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A computed earliest time is forgotten after this long.
const EARLIEST_KEPT: Duration = Duration::from_secs(24 * 3600);

/// The earliest restorable time of a database in one epoch, and when it was computed.
type Earliest = (Epoch, Instant, Option<u64>);

/// The history routes of one node.
#[derive(Clone)]
pub(super) struct Histories {
    node: Arc<Node>,
    placement: Arc<Placement>,
    sessions: Arc<Sessions>,
    jobs: Jobs,
    templates: Arc<tokio::sync::Semaphore>,
    starts: Arc<ArchiveStarts>,
    earliest: Arc<Mutex<HashMap<DatabaseId, Earliest>>>,
}

impl Histories {
    /// Also serves the node's views of the past, for as long as the result lives.
    pub(super) fn new(
        node: &Arc<Node>,
        placement: Arc<Placement>,
        sessions: Arc<Sessions>,
    ) -> Arc<Histories> {
        let histories = Arc::new(Histories {
            jobs: Jobs::new(Arc::clone(node)),
            node: Arc::clone(node),
            placement,
            sessions,
            templates: Arc::new(tokio::sync::Semaphore::new(template::AT_ONCE)),
            starts: Arc::default(),
            earliest: Arc::default(),
        });
        let weak = Arc::downgrade(&histories);
        node.databases
            .set_reconstruct(Box::new(move |id, moment, bytes_max| {
                let histories = weak.upgrade();
                Box::pin(async move {
                    let histories = histories.ok_or_else(database::Error::moving)?;
                    (histories.view(id, moment, bytes_max).await).map_err(|error| database::Error {
                        elsewhere: error.elsewhere,
                        ..database::Error::new(error.code, error.message)
                    })
                })
            }));
        histories
    }

    /// Reads the history of a database from the object store.
    async fn load(&self, id: DatabaseId) -> Result<Option<History>, Error> {
        let pages = &self.node.home.group.pages;
        let groups = self.node.groups.live();
        let unwritten = groups.iter().find_map(|group| {
            group
                .catalog
                .get(id)?
                .unwritten_owner(&group.name, group.incarnation)
        });
        History::load_with(pages, id, unwritten)
            .await
            .map_err(unavailable)
    }

    /// The databases that have or had a name, oldest first. A name is missing only if all groups confirm it.
    async fn named(&self, name: &DatabaseName) -> Result<Vec<DatabaseInfo>, Error> {
        let caught_up = self.node.databases.catch_up().await;
        let mut all = self.node.named(name.as_str());
        all.sort_by_key(|info| info.left_at_ms().unwrap_or(u64::MAX));
        if all.is_empty() {
            caught_up?;
            return Err(Error::new(
                Code::DatabaseNotFound,
                format!("there is no database {name}"),
            ));
        }
        Ok(all)
    }

    /// The first whole second that can be restored, within the retention period.
    async fn earliest_ms(&self, history: &History, max_age: Duration) -> Result<Option<u64>, Error> {
        let scratch = self.jobs.scratch(0).await?;
        let found = history.earliest_ms(&self.starts, max_age, scratch.dir()).await;
        let mut earliest_ms = found.map_err(unavailable)?;
        // A group that has inherited a tombstone deletes its packs, but is not in its owner chain.
        let owner = history.owner();
        for heir in self.node.hosted() {
            if heir.group.name != owner.group && heir.group.catalog.has_tombstone(owner.database) {
                let horizon_ms = heir.chains.recorded_horizon_ms(&heir.group.name).await;
                let horizon_ms = horizon_ms.map_err(unavailable)?;
                earliest_ms = earliest_ms.map(|at_ms| at_ms.max(horizon_ms));
            }
        }
        Ok(earliest_ms)
    }

    /// Narrows what the object store has to the retention period and the life of the database.
    fn within_life(&self, earliest_ms: Option<u64>, info: Option<&DatabaseInfo>) -> Option<u64> {
        let horizon_ms = self.node.pages().bases.retention()?.horizon_ms(now_ms());
        let earliest_ms = earliest_ms?
            .max(horizon_ms)
            .max(info.map_or(0, |it| it.created_at_ms + 1));
        let dropped_at_ms = info.and_then(|it| it.dropped_at_ms);
        Some(earliest_ms.next_multiple_of(1000)).filter(|at_ms| dropped_at_ms.is_none_or(|end| *at_ms <= end))
    }
}

#[async_trait]
impl HistoryAdmin for Histories {
    async fn history(&self, name: DatabaseName, query: GetHistory) -> Result<admin::History, Error> {
        let info = self.named(&name).await?.pop().ok_or_else(Error::moving)?;
        let max_age = Duration::from_millis(query.max_age_ms);
        let known = self.earliest.lock().get(&info.id).copied();
        let earliest_ms = match known {
            _ if info.purged_at_ms.is_some() => None,
            Some((epoch, at, earliest_ms)) if epoch == info.epoch && at.elapsed() < max_age => earliest_ms,
            _ => {
                let earliest_ms = match self.load(info.id).await? {
                    Some(history) => self.earliest_ms(&history, max_age).await?,
                    None => None,
                };
                let mut all = self.earliest.lock();
                all.retain(|_, (_, at, _)| at.elapsed() < EARLIEST_KEPT);
                // The archive of a new group may not have begun yet, so a missing time is not kept.
                all.extend(earliest_ms.map(|_| (info.id, (info.epoch, Instant::now(), earliest_ms))));
                earliest_ms
            }
        };
        let entry = self.node.groups.find(name.as_str()).filter(|_| max_age.is_zero());
        let stored = match entry.map(|(_, entry)| entry.published.load().checkpoint.as_deref().copied()) {
            Some(Some(at)) => self.node.pages().bases.stored_bytes(&at).await.ok(),
            Some(None) => Some(Default::default()),
            None => None,
        };
        Ok(admin::History {
            shared_bytes: stored.map(|it| it.shared),
            own_bytes: stored.map(|it| it.own),
            database_id: info.id,
            earliest_ms: self.within_life(earliest_ms, Some(&info)),
            latest_ms: info.dropped_at_ms,
        })
    }

    async fn restore(&self, request: StartRestore) -> Result<Job, Error> {
        self.start_restore(request, restore::Purpose::Restore).await
    }

    async fn fork(&self, request: StartRestore) -> Result<Job, Error> {
        self.start_restore(request, restore::Purpose::Fork).await
    }

    async fn restore_in_place(
        &self,
        name: DatabaseName,
        job: OperationId,
        request: RestoreInPlace,
    ) -> Result<Job, Error> {
        self.start_in_place(name, job, request).await
    }

    async fn verify(&self, name: DatabaseName, job: OperationId) -> Result<Job, Error> {
        self.start_verify(name, job).await
    }

    async fn rebuild(&self, name: DatabaseName, job: OperationId) -> Result<Job, Error> {
        self.start_rebuild(name, job).await
    }
}

impl Running {
    fn show(&self, step: Step) {
        match step {
            Step::Read(done, total) => self.update(|job| {
                (job.phase, job.done_bytes, job.total_bytes) = (JobPhase::Reading, done, total)
            }),
            Step::Replayed(done) => self.enter(JobPhase::Replaying, done),
        }
    }
}

fn unavailable(error: impl std::error::Error + 'static) -> Error {
    Error::new(Code::Unavailable, error_chain::text(&error))
}

/// The API error for a failed reconstruction or import in `group`.
fn failed(group: &GroupName, why: impl Into<ImportError>) -> Error {
    use history::Error as Why;
    match why.into() {
        ImportError::Create(why) => error(group, why),
        ImportError::Cancelled => cancelled(),
        ImportError::File(why) | ImportError::History(Why::File(why)) => disk_error(why),
        ImportError::History(why @ Why::UnknownEnd) => Error::new(Code::InvalidRequest, why.to_string()),
        ImportError::History(Why::NotCreated(at_ms)) => {
            let from = time((at_ms + 1).next_multiple_of(1000));
            let message = format!("it did not exist at that time; choose a time from {from} on");
            Error::new(Code::InvalidRequest, message)
        }
        ImportError::History(why @ Why::TooManyChanges(_)) => Error::new(
            Code::RequestTooLarge,
            format!("{why}, which is too much for a view; make a branch with `orion db branch --at`"),
        ),
        ImportError::Source(why) if why.is_of_damage() => Error::new(Code::Corrupt, error_chain::text(&why)),
        ImportError::History(why) if why.is_of_checkpoint() || matches!(why, Why::Missing(_)) => {
            Error::new(Code::Corrupt, error_chain::text(&why))
        }
        why @ (ImportError::History(_) | ImportError::Store(_) | ImportError::Source(_)) => unavailable(why),
    }
}

fn not_leader(group: &GroupName, why: orion_group::group::Error) -> Error {
    error(group, LifecycleError::from(why))
}

fn time(at_ms: u64) -> String {
    Moment::TimeMs(at_ms).to_string()
}
