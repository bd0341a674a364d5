//! Where connections live: event loops, each on a thread of its own.
//!
//! A connection stays on the loop that it was given to. On threads that take tasks from each other, a request of a lone client
//! begins on one core and ends on another, because each event wakes a thread that looks for work, and a core that sleeps takes longer to
//! wake than a short request lasts. What is not brief leaves these threads anyway (`database`), so none of them holds up the connections
//! beside it, and there is nothing to take over.

use crate::http::fair_queue::Scheduler;
use orion_core::cores;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio_util::task::TaskTracker;

/// The loops. They end when this is dropped, with what runs on them.
#[derive(Debug)]
pub struct Loops(Vec<Loop>);

#[derive(Debug, Default)]
struct Loop {
    /// With one thread. tokio's runtime for one thread alone makes a system call for each wake-up from elsewhere, also while it is awake.
    runtime: Option<Runtime>,
    connections: Arc<AtomicUsize>,
    scheduler: Scheduler,
}

/// A connection on a loop.
struct LoadGuard(Arc<AtomicUsize>);

impl Drop for LoadGuard {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Loops {
    /// Starts one event loop for each core.
    pub fn per_core() -> io::Result<Loops> {
        let loops = (0..cores::count()).map(|_| Loop::start());
        loops.collect::<io::Result<_>>().map(Loops)
    }

    /// The same as [`Loops::per_core`]. The argument is ignored.
    #[deprecated(note = "use `Loops::per_core`")]
    pub fn start(_tick: Duration) -> io::Result<Loops> {
        Loops::per_core()
    }

    /// No thread of their own: connections live on the runtime that lets them in.
    pub fn none() -> Loops {
        Loops(vec![Loop::default()])
    }

    /// Runs a connection on the loop that has the fewest.
    pub(super) fn spawn(&self, tasks: &TaskTracker, connection: impl Future<Output = ()> + Send + 'static) {
        let home = self.0.iter().min_by_key(|home| home.connections.load(Relaxed));
        let home = home.expect("there is one at least");
        home.connections.fetch_add(1, Relaxed);
        let load_guard = LoadGuard(Arc::clone(&home.connections));
        let scheduler = home.scheduler.clone();
        let stamp = async move {
            let _load_guard = load_guard;
            scheduler.serve(pin!(connection)).await;
        };
        match &home.runtime {
            Some(runtime) => tasks.spawn_on(stamp, runtime.handle()),
            None => tasks.spawn(stamp),
        };
    }
}

impl Loop {
    fn start() -> io::Result<Loop> {
        Ok(Loop {
            runtime: Some(cores::runtime("orion-http", 1).build()?),
            connections: Arc::default(),
            scheduler: Scheduler::default(),
        })
    }
}

impl Drop for Loop {
    fn drop(&mut self) {
        // Nobody waits: this is dropped on a runtime, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
