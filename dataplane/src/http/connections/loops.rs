//! Where connections live: event loops, each on a thread of its own.
//!
//! A connection stays on the loop that it was given to. On threads that take tasks from each other, a request of a lone client
//! begins on one core and ends on another, because each event wakes a thread that looks for work, and a core that sleeps takes longer to
//! wake than a short request lasts. What is not brief leaves these threads anyway (`database`), so none of them holds up the connections
//! beside it, and there is nothing to take over.

use std::future::Future;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use tokio::runtime::{Builder, Runtime};
use tokio_util::task::TaskTracker;

/// The loops. They end when this is dropped, with what runs on them.
#[derive(Debug)]
pub struct Loops(Vec<Loop>);

#[derive(Debug)]
struct Loop {
    /// With one thread. tokio's runtime for one thread alone makes a system call for each wake-up from elsewhere, also while it is awake.
    runtime: Option<Runtime>,
    connections: Arc<AtomicUsize>,
}

/// A connection on a loop.
struct Guest(Arc<AtomicUsize>);

impl Drop for Guest {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Loops {
    /// As many as the machine has cores.
    pub fn start() -> io::Result<Loops> {
        (0..crate::cores::count())
            .map(|_| Loop::start())
            .collect::<io::Result<_>>()
            .map(Loops)
    }

    /// None: connections live on the runtime that lets them in.
    pub fn none() -> Loops {
        Loops(Vec::new())
    }

    /// Runs a connection on the loop that has the fewest.
    pub(super) fn spawn(&self, tasks: &TaskTracker, connection: impl Future<Output = ()> + Send + 'static) {
        let Some(home) = self.0.iter().min_by_key(|home| home.connections.load(Relaxed)) else {
            tasks.spawn(connection);
            return;
        };
        home.connections.fetch_add(1, Relaxed);
        let guest = Guest(Arc::clone(&home.connections));
        let stay = async move {
            let _guest = guest;
            connection.await;
        };
        if let Some(runtime) = &home.runtime {
            tasks.spawn_on(stay, runtime.handle());
        }
    }
}

impl Loop {
    fn start() -> io::Result<Loop> {
        let mut builder = Builder::new_multi_thread();
        builder.worker_threads(1).thread_name("orion-http").enable_all();
        Ok(Loop {
            runtime: Some(builder.build()?),
            connections: Arc::default(),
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
