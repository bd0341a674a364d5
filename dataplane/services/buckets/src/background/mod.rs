//! Decides which databases get a [`Worker`].
//!
//! A new leader must resume sending without opening thousands of databases that have no peers. So a database
//! gets a [`Registration`] in its group's catalog before it gets a peer or a TTL.
//!
//! A registration does not follow its database to another group, or through an undrop. If the configuration
//! allows peers, the leader therefore reads each such database, once, and records the result.

mod sender;
mod worker;

use crate::job::{self, Job};
use crate::peer::AllowList;
use crate::store::{keys, peers};
use orion_api::{Code, DatabaseId, Epoch};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_core::tasks::Tasks;
use orion_engine::database::{Access, Database, Databases, Error, ForwardTo, RequestOptions};
use orion_engine::node::Node;
use orion_group::group::{self, Group, Groups, Setting};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, Semaphore};
use worker::Worker;

/// How often a leader compares its workers with the catalog, if no move prompts it.
const SCAN_INTERVAL: Duration = Duration::from_secs(30);

/// LIMIT: the batches that a node has in memory for sending.
const BATCHES_MAX: usize = 128;

/// The epoch of a database that has had only one owner.
const FIRST_EPOCH: Epoch = Epoch(1);

pub(crate) struct Background {
    pub allowed: AllowList,
    groups: Arc<Groups>,
    databases: Arc<Databases>,
    /// Wakes the worker of a database, epoch and Raft term.
    workers: Mutex<HashMap<(DatabaseId, Epoch, u64), Arc<Notify>>>,
    /// Held from reading a registration to replacing it.
    registering: tokio::sync::Mutex<()>,
    batches: Semaphore,
    tasks: Tasks,
}

/// A catalog setting that is named after its database's id.
#[derive(Serialize, Deserialize)]
struct Registration {
    database: DatabaseId,
    epoch: Epoch,
    /// If false, this holds only for `epoch`. Once it is true, it stays true.
    needs_worker: bool,
}

impl Setting for Registration {
    const KIND: &str = "_buckets";
}

/// Whether a database needs a worker, if the catalog says so.
fn needs_worker(group: &Group, entry: &group::Database) -> Option<bool> {
    let found: Registration = group.catalog.setting(&entry.id.to_string())?;
    (found.needs_worker || found.epoch == entry.epoch).then_some(found.needs_worker)
}

impl Background {
    pub fn start(node: &Node, allowed: AllowList, tasks: Tasks) -> Arc<Background> {
        let background = Arc::new(Background {
            allowed,
            groups: Arc::clone(&node.groups),
            databases: Arc::clone(&node.databases),
            workers: Mutex::default(),
            registering: Default::default(),
            batches: Semaphore::new(BATCHES_MAX),
            tasks,
        });
        let shared = Arc::clone(&background);
        background
            .tasks
            .spawn(node.while_leading(move |group| Box::pin(Arc::clone(&shared).lead(group))));
        background
    }

    /// Makes sure that this leader and all later ones run a worker for the database. Call it before a write
    /// that leaves work, and notify the result afterwards. `None` means that this node cannot take the write.
    pub async fn register(self: &Arc<Self>, database: &Database) -> Result<Option<Arc<Notify>>, Error> {
        let Some((group, entry)) = self.groups.find(database.name()) else {
            return Ok(None);
        };
        if needs_worker(&group, &entry) != Some(true) {
            let registration = Registration {
                database: entry.id,
                epoch: entry.epoch,
                needs_worker: true,
            };
            self.record(&group, &entry, registration).await?;
        }
        Ok(self.worker(&group, entry))
    }

    async fn record(&self, group: &Group, entry: &group::Database, new: Registration) -> Result<(), Error> {
        let write = async {
            let _guard = self.registering.lock().await;
            match needs_worker(group, entry) {
                Some(true) => Ok(()),
                _ => group.set_setting(None, &entry.id.to_string(), Some(&new)).await,
            }
        };
        let cause = match tokio::time::timeout(RequestOptions::READ_TIMEOUT, write).await {
            Ok(Ok(())) => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the group did not answer in time".to_owned(),
        };
        let message = format!("cannot record that the database uses buckets: {cause}; no bucket was changed");
        Err(Error {
            elsewhere: Some(ForwardTo::Leader(group.name.clone())),
            ..Error::new(Code::Unavailable, message)
        })
    }

    /// Starts the database's worker, unless it is running or this node does not lead.
    fn worker(self: &Arc<Self>, group: &Arc<Group>, entry: Arc<group::Database>) -> Option<Arc<Notify>> {
        let term = group.serving_term()?;
        let key = (entry.id, entry.epoch, term);
        let start = || {
            let worker = Worker::new(Arc::clone(self), Arc::clone(group), entry);
            let (wake, background) = (Arc::clone(&worker.wake), Arc::clone(self));
            self.tasks.spawn(async move {
                worker.run(term).await;
                background.workers.lock().remove(&key);
            });
            wake
        };
        Some(Arc::clone(self.workers.lock().entry(key).or_insert_with(start)))
    }

    /// Runs for one term.
    async fn lead(self: Arc<Self>, group: Arc<Group>) {
        let mut moves = group.catalog.placement_changes();
        loop {
            self.resume_registered(&group).await;
            if !self.allowed.0.is_empty() {
                self.inspect_arrivals(&group).await;
            }
            tokio::time::sleep(worker::POLL_INTERVAL).await;
            let _ = tokio::time::timeout(SCAN_INTERVAL, moves.changed()).await;
        }
    }

    /// Starts the missing workers, and deletes the registrations of databases that are gone.
    async fn resume_registered(self: &Arc<Self>, group: &Arc<Group>) {
        for Registration {
            database,
            needs_worker,
            ..
        } in group.catalog.settings()
        {
            match group.catalog.get(database).filter(|entry| entry.holds_name()) {
                Some(entry) if needs_worker => drop(self.worker(group, entry)),
                Some(_) => {}
                None => {
                    if let Err(error) = group
                        .set_setting::<Registration>(None, &database.to_string(), None)
                        .await
                    {
                        tracing::debug!(%database, %error, "failed to unregister buckets; retrying later");
                    }
                }
            }
        }
    }

    async fn inspect_arrivals(self: &Arc<Self>, group: &Arc<Group>) {
        for entry in group.catalog.all() {
            if entry.lifetime_epoch() > FIRST_EPOCH
                && entry.is_active()
                && needs_worker(group, &entry).is_none()
                && let Err(error) = self.inspect(group, &entry).await
            {
                tracing::debug!(database = %entry.name, %error, "failed to read buckets; retrying later");
            }
        }
    }

    async fn inspect(
        self: &Arc<Self>,
        group: &Arc<Group>,
        entry: &Arc<group::Database>,
    ) -> Result<(), Error> {
        let job = job::new("buckets: inspect", Access::Read, |transaction| {
            Ok(!peers::list(transaction, None)?.is_empty() || keys::next_expiry(transaction)?.is_some())
        });
        let needs_worker = call(&self.databases.open(Arc::clone(group), entry), job).await?;
        self.record(
            group,
            entry,
            Registration {
                database: entry.id,
                epoch: entry.epoch,
                needs_worker,
            },
        )
        .await?;
        if needs_worker {
            self.worker(group, Arc::clone(entry));
        }
        Ok(())
    }
}

/// Runs a job that has no client. The limits on batches bound its memory.
async fn call<T: Send + 'static>(database: &Database, job: Job<T>) -> Result<T, Error> {
    let reservation = Reservation::of(&MemoryPool::unlimited());
    Ok(
        orion_session::call(database, job, &RequestOptions::default(), reservation)
            .await?
            .output,
    )
}
