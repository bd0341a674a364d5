//! The background work of one database: it removes expired keys and old tombstones, and runs a sender for
//! each peer. A worker holds no connection, so its database can close while nothing changes.

use super::{Background, call, sender};
use crate::job::{self, Job};
use crate::store::keys;
use crate::store::peers::{self, Peer};
use orion_api::Version;
use orion_engine::database::{Access, Database, Error};
use orion_group::group::{self, Group};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// How soon a worker notices an expiry, or a commit whose client left before it could wake the worker.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// The least time between two passes, in which changes accumulate into batches.
const PAUSE: Duration = Duration::from_millis(20);

const PURGE_INTERVAL: Duration = Duration::from_secs(6 * 60 * 60);

#[derive(Clone)]
pub(super) struct Worker {
    pub background: Arc<Background>,
    pub wake: Arc<Notify>,
    group: Arc<Group>,
    entry: Arc<group::Database>,
}

/// Each peer's task, and the channel that tells it the number of its bucket's last change.
type Senders = HashMap<Peer, (watch::Sender<i64>, AbortOnDropHandle<()>)>;

impl Worker {
    pub fn new(background: Arc<Background>, group: Arc<Group>, entry: Arc<group::Database>) -> Worker {
        Worker {
            background,
            wake: Arc::default(),
            group,
            entry,
        }
    }

    pub fn database(&self) -> Arc<Database> {
        self.background
            .databases
            .open(Arc::clone(&self.group), &self.entry)
    }

    pub async fn call<T: Send + 'static>(&self, job: Job<T>) -> Result<T, Error> {
        call(&self.database(), job).await
    }

    /// Runs until the term is over, or the database has left the group.
    pub async fn run(self, term: u64) {
        tokio::select! {
            () = self.group.wait_until_term_is_over(term) => {}
            () = self.follow_changes() => {}
            () = self.purge_periodically() => {}
        }
    }

    async fn follow_changes(&self) {
        let mut senders = Senders::new();
        while self.entry.is_owned() {
            let version = self.version();
            match self.pass(&mut senders).await {
                Ok(next_expiry) => self.wait(version, next_expiry).await,
                Err(error) => {
                    tracing::debug!(database = %self.entry.name, %error, "failed to maintain buckets");
                    sleep(POLL_INTERVAL).await;
                }
            }
        }
    }

    fn has_passed(&self, at_ms: i64) -> bool {
        let clock = self.group.pages.bases.clock();
        clock.has_passed(at_ms.try_into().unwrap_or(0))
    }

    /// The version that a pass would read.
    fn version(&self) -> Version {
        let durable = self.group.durable_snapshot(&self.entry);
        durable
            .unwrap_or_else(|| self.entry.published.load_full())
            .version
    }

    async fn wait(&self, version: Version, next_expiry: Option<i64>) {
        sleep(PAUSE).await;
        // A database that is busy with other tables costs only one pass in each interval.
        while self.entry.is_owned() && next_expiry.is_none_or(|at| !self.has_passed(at)) {
            let _ = timeout(POLL_INTERVAL, self.wake.notified()).await;
            if self.version() != version {
                return;
            }
        }
    }

    /// Returns the time of the earliest expiry that it found.
    async fn pass(&self, senders: &mut Senders) -> Result<Option<i64>, Error> {
        let survey = job::new("buckets: survey", Access::Read, |transaction| {
            Ok((peers::list(transaction, None)?, keys::next_expiry(transaction)?))
        });
        let (peers, next_expiry) = self.call(survey).await?;
        senders.retain(|running, _| peers.iter().any(|(peer, _)| peer == running));
        for (peer, sequence) in peers {
            let (changes, _) = senders.entry(peer).or_insert_with_key(|peer| {
                let (changes, receiver) = watch::channel(sequence);
                let task = tokio::spawn(sender::run(self.clone(), peer.clone(), receiver));
                (changes, AbortOnDropHandle::new(task))
            });
            changes.send_if_modified(|known| std::mem::replace(known, sequence) != sequence);
        }
        let Some((at, bucket)) = next_expiry else {
            return Ok(None);
        };
        if self.has_passed(at) {
            let expire = job::new("buckets: expire", Access::Write, move |transaction| {
                keys::expire(transaction, &bucket)
            });
            self.call(expire).await?;
        }
        Ok(Some(at))
    }

    async fn purge_periodically(&self) {
        loop {
            if let Err(error) = self.purge().await {
                tracing::debug!(database = %self.entry.name, %error, "failed to purge tombstones");
            }
            sleep(PURGE_INTERVAL).await;
        }
    }

    async fn purge(&self) -> Result<(), Error> {
        // Read first, because a write would recreate tables that a client has dropped.
        let mut has_more = self
            .call(job::new(
                "buckets: tombstones",
                Access::Read,
                keys::has_old_tombstones,
            ))
            .await?;
        while has_more {
            has_more = self
                .call(job::new("buckets: purge", Access::Write, keys::purge))
                .await?;
            sleep(PAUSE).await;
        }
        Ok(())
    }
}
