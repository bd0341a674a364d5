//! The write lock for a move: the fence is logged between two requests, never between the commits of one.

use super::{Database, stopped};
use crate::database::Error;
use crate::database::queue::{Holder, WriteLockGuard};
use std::pin::pin;
use std::time::Duration;
use tokio::sync::oneshot;

/// Keeps all writers of a database waiting until it is dropped.
pub struct WriteLock {
    _write_lock: WriteLockGuard,
}

impl Database {
    /// Queues for the write lock, and waits until every earlier commit is applied. A transaction that still
    /// holds the lock after `drain_timeout` is rolled back.
    pub async fn lock_writes(&self, drain_timeout: Duration) -> Result<WriteLock, Error> {
        self.touch();
        let mut granted = pin!(self.queue.acquire_write_lock());
        let write_lock = match tokio::time::timeout(drain_timeout, &mut granted).await {
            Ok(write_lock) => write_lock?,
            Err(_) => {
                let _eviction = self.queue.evict_transactions();
                granted.await?
            }
        };
        let (sender, applied) = oneshot::channel();
        let answer = Box::new(move |position| drop(sender.send(position)));
        self.queue.answer_when_visible(Holder::Stream, answer);
        self.queue.wake();
        applied.await.map_err(|_| stopped())??;
        Ok(WriteLock {
            _write_lock: write_lock,
        })
    }
}
