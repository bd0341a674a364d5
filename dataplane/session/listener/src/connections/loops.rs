//! The event loops that run connections, each on its own thread.
//!
//! A connection stays on the loop that [`Loops`] assigns it to. On a work-stealing runtime, each event wakes
//! a thread that searches for work, so a single client's request would start on one core and end on another.
//! Waking a sleeping core takes longer than a short request. Work that cannot run inline leaves these threads
//! anyway (see `orion_engine::database`). So no request blocks the other connections of its loop, and work
//! stealing would gain nothing.

use orion_core::cores;
use orion_session::fair_queue::Scheduler;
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
    /// A multi-thread runtime with one worker. tokio's current-thread runtime makes a system call for every
    /// wake-up from another thread, even while it is awake.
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

    /// Starts no threads. Connections run on the runtime that accepts them.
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
        // Do not wait for the shutdown: this is dropped on a runtime, which must not block.
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
