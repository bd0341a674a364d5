//! Sends the changed keys of one bucket to one peer, in the order of their changes.
//!
//! Each acknowledgement names the peer's replica. If that changes, the peer may have lost data, and all keys
//! are sent again. Heartbeats detect this while nothing is written, and probe a peer after a failure.

use super::worker::Worker;
use crate::job;
use crate::peer::{Client, Credentials, Error};
use crate::store::Bucket;
use crate::store::keys::{self, BATCH_KEYS_MAX, Row};
use crate::store::peers::{Peer, Progress};
use orion_core::backoff::Pauses;
use orion_engine::database::Access;
use orion_session::{Abort, Transaction};
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

const HEARTBEAT: Duration = Duration::from_secs(10);
const BACKOFF_MAX: Duration = Duration::from_secs(10);

struct Sender {
    worker: Worker,
    peer: Arc<Peer>,
    changes: watch::Receiver<i64>,
    backoff: Pauses,
    /// Halves when a batch fails, to fit the peer's limits or to isolate a key that it rejects.
    batch_keys: usize,
    /// The bucket's TTL, kept here so that a heartbeat need not open the database.
    ttl_seconds: Option<u32>,
}

/// Runs until the task is aborted, or the peer turns out to be unusable as it is set.
pub(super) async fn run(worker: Worker, peer: Peer, changes: watch::Receiver<i64>) {
    let mut sender = Sender {
        worker,
        peer: Arc::new(peer),
        changes,
        backoff: Pauses::up_to(BACKOFF_MAX),
        batch_keys: BATCH_KEYS_MAX,
        ttl_seconds: None,
    };
    let client = loop {
        match sender.client().await {
            Ok(client) => break client,
            Err(error @ Error::Failed(_)) => sender.back_off(error).await,
            // The bucket's description shows these errors without a sender.
            Err(_) => return,
        }
    };
    loop {
        let Err(error) = sender.send_until_failure(&client).await;
        sender.back_off(error).await;
    }
}

impl Sender {
    async fn client(&self) -> Result<Client, Error> {
        let database = self.worker.database();
        let credentials = Credentials::open(database.secret(), database.first_id(), &self.peer)?;
        let url = self.worker.background.allowed.check(&self.peer.url)?;
        let bucket = self.bucket().await?;
        Client::new(url, &bucket.name, bucket.kind, &credentials).await
    }

    async fn send_until_failure(&mut self, client: &Client) -> Result<Infallible, Error> {
        let mut progress = self.progress().await?;
        self.ttl_seconds = self.bucket().await?.ttl_seconds;
        self.send(client, &[], &mut progress).await?;
        loop {
            while self.send_batch(client, &mut progress).await? {}
            self.backoff.reset();
            if progress.last_error.take().is_some() {
                self.save(progress.clone()).await?;
            }
            let replica = progress.replica;
            while progress.replica == replica {
                match timeout(HEARTBEAT, self.changes.changed()).await {
                    Ok(changed) => {
                        changed.map_err(Error::failed)?;
                        break;
                    }
                    Err(_) => self.send(client, &[], &mut progress).await?,
                }
            }
        }
    }

    /// Returns false if there was nothing to send.
    async fn send_batch(&mut self, client: &Client, progress: &mut Progress) -> Result<bool, Error> {
        let _permit = self.worker.background.batches.acquire().await;
        let (after, keys_max) = (progress.acknowledged, self.batch_keys);
        let read = self.call("buckets: batch", Access::Read, move |transaction, peer, _| {
            let rows = keys::changed(transaction, &peer.bucket, after, keys_max)?;
            Ok((rows, Bucket::get(transaction, &peer.bucket)?.ttl_seconds))
        });
        let (mut rows, ttl_seconds) = read.await?;
        if ttl_seconds != self.ttl_seconds {
            // A heartbeat reveals a mismatch even if no key has changed.
            self.ttl_seconds = ttl_seconds;
            return self.send(client, &[], progress).await.map(|()| true);
        }
        if rows.is_empty() {
            return Ok(false);
        }
        let Err(error) = self.send(client, &rows, progress).await else {
            self.backoff.reset();
            self.batch_keys = (keys_max * 2).min(BATCH_KEYS_MAX);
            return Ok(true);
        };
        self.batch_keys = rows.len().div_ceil(2);
        if rows.len() > 1 {
            return if matches!(error, Error::Rejected(_)) {
                Ok(true)
            } else {
                Err(error)
            };
        }
        // One key must not hold up the others. Any failure counts, because a peer may close the connection
        // on a body that is too large.
        let row = rows.remove(0);
        let error = Error::Failed(format!("key {:?}: {error}", row.key));
        self.call("buckets: requeue", Access::Write, move |transaction, peer, _| {
            keys::requeue(transaction, &peer.bucket, &row)
        })
        .await?;
        Err(error)
    }

    /// Sends one message, and records its acknowledgement.
    async fn send(&self, client: &Client, rows: &[Row], progress: &mut Progress) -> Result<(), Error> {
        let replica = Some(client.send(self.ttl_seconds, rows).await?.replica);
        match rows.last() {
            _ if replica != progress.replica => (progress.replica, progress.acknowledged) = (replica, 0),
            Some(last) => (progress.acknowledged, progress.last_error) = (last.sequence, None),
            None => return Ok(()),
        }
        self.save(progress.clone()).await
    }

    async fn back_off(&mut self, error: Error) {
        if let Err(error) = self.report(&error).await {
            tracing::debug!(%error, "failed to record the error of a bucket's peer");
        }
        sleep(self.backoff.take().mul_f64(rand::random_range(0.5..1.0))).await;
    }

    /// Stores an error where every member can read it. Repeating the same error writes nothing.
    async fn report(&self, error: &Error) -> Result<(), Error> {
        let (progress, last_error) = (self.progress().await?, Some(error.to_string()));
        if progress.last_error == last_error {
            return Ok(());
        }
        let (database, Peer { bucket, url, .. }) = (self.worker.database(), &*self.peer);
        tracing::info!(database = database.name(), bucket, url, %error, "failed to send to a peer; retrying");
        self.save(Progress {
            last_error,
            ..progress
        })
        .await
    }

    async fn bucket(&self) -> Result<Bucket, Error> {
        self.call("buckets: find", Access::Read, |transaction, peer, _| {
            Bucket::get(transaction, &peer.bucket)
        })
        .await
    }

    async fn progress(&self) -> Result<Progress, Error> {
        self.call("buckets: progress", Access::Read, |_, _, progress| Ok(progress))
            .await
    }

    async fn save(&self, progress: Progress) -> Result<(), Error> {
        self.call(
            "buckets: acknowledge",
            Access::Write,
            move |transaction, peer, _| peer.save_progress(transaction, &progress),
        )
        .await
    }

    /// Runs a transaction if the peer is still set. So a removed peer gets no later write.
    async fn call<T: Send + 'static>(
        &self,
        name: &'static str,
        access: Access,
        body: impl Fn(&mut Transaction<'_>, &Peer, Progress) -> Result<T, Abort> + Send + Sync + 'static,
    ) -> Result<T, Error> {
        let peer = Arc::clone(&self.peer);
        let job = job::new(name, access, move |transaction| {
            let progress = peer.progress(transaction)?;
            progress
                .map(|progress| body(transaction, &peer, progress))
                .transpose()
        });
        let output = self.worker.call(job).await.map_err(Error::failed)?;
        output.ok_or_else(|| Error::Failed("the peer was removed".into()))
    }
}
