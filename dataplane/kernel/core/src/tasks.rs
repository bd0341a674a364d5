//! [`Tasks`] owns the background tasks of a server, so that none outlives it.

use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// A set of tasks that end together. Clones refer to the same set.
#[derive(Clone, Debug)]
pub struct Tasks {
    tracker: TaskTracker,
    stop: CancellationToken,
}

impl Tasks {
    /// Creates an empty set, whose tasks end when `stop` is cancelled.
    pub fn new(stop: CancellationToken) -> Tasks {
        let tracker = TaskTracker::new();
        Tasks { tracker, stop }
    }

    /// The token that ends the tasks.
    pub fn stop_token(&self) -> &CancellationToken {
        &self.stop
    }

    /// Runs `work`, and drops it at the stop. The handle only tells when it has ended, and may be dropped.
    pub fn spawn(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        let stop = self.stop.clone();
        self.spawn_to_its_end(async move {
            stop.run_until_cancelled(work).await;
        })
    }

    /// Runs `work`, which watches the [token](Tasks::stop_token) itself, and finishes what it has begun.
    pub fn spawn_to_its_end(&self, work: impl Future<Output = ()> + Send + 'static) -> JoinHandle<()> {
        // Boxed, so that the runtime's task code is compiled once.
        self.spawn_boxed(Box::pin(work))
    }

    fn spawn_boxed(&self, work: std::pin::Pin<Box<dyn Future<Output = ()> + Send>>) -> JoinHandle<()> {
        self.tracker.spawn(work)
    }

    /// Stops the tasks, and waits until all have ended.
    pub async fn end(&self) {
        self.stop.cancel();
        self.tracker.close();
        self.tracker.wait().await;
    }
}
