//! Where connections live: event loops, each on a thread of its own.
//!
//! A connection stays on the loop that it was given to. On threads that take tasks from each other, a request of a lone client
//! begins on one core and ends on another, because each event wakes a thread that looks for work, and a core that sleeps takes longer to
//! wake than a short request lasts. What is not brief leaves these threads anyway (`database`), so none of them holds up the connections
//! beside it, and there is nothing to take over.
//!
//! A busy loop with many connections stays on a core of its own. On a machine that was nearly full the kernel let all loops and their
//! clients share one, for tenths of a second, while the other ran upkeep or nothing.
//! With few connections a loop is quicker where the kernel puts it, near the disk's interrupt.

use crate::clock::thread_time;
use crate::cores;
use crate::http::fair::Scheduler;
use crate::tick;
use std::cell::Cell;
use std::future::Future;
use std::io;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use tokio_util::task::TaskTracker;

/// How much a loop works is measured over so long.
const WINDOW: Duration = Duration::from_millis(100);

/// Share of a core, and connections, from which a loop is bound. It stays so down to half of each.
const BOUND_FROM: (f64, usize) = (0.2, 16);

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
struct Guest(Arc<AtomicUsize>);

impl Drop for Guest {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Relaxed);
    }
}

impl Loops {
    /// As many as the machine has cores. Beside many writers they work every `tick` (`tick.rs`), unless that is zero.
    pub fn start(tick: Duration) -> io::Result<Loops> {
        (0..cores::count())
            .map(|number| Loop::start(number, tick))
            .collect::<io::Result<_>>()
            .map(Loops)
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
        let guest = Guest(Arc::clone(&home.connections));
        let scheduler = home.scheduler.clone();
        let stay = async move {
            let _guest = guest;
            scheduler.serve(pin!(connection)).await;
        };
        match &home.runtime {
            Some(runtime) => tasks.spawn_on(stay, runtime.handle()),
            None => tasks.spawn(stay),
        };
    }
}

impl Loop {
    fn start(number: usize, tick: Duration) -> io::Result<Loop> {
        let connections = Arc::new(AtomicUsize::new(0));
        let guests = Arc::clone(&connections);
        let mut builder = cores::runtime("orion-http", 1, || ());
        builder.on_thread_park(move || {
            // Also where it cannot be bound now: a container's cores may become its own later.
            settle(number, &guests);
            tick::rest(tick);
        });
        Ok(Loop {
            runtime: Some(builder.build()?),
            connections,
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

/// Binds this thread to the core of loop `number`, or lets it go, by what it did lately.
fn settle(number: usize, connections: &AtomicUsize) {
    thread_local! {
        /// When it was last looked at, and its CPU time until then.
        static LOOKED: Cell<(Instant, Duration)> = Cell::new((Instant::now(), thread_time()));
    }
    let (then, before) = LOOKED.get();
    let now = Instant::now();
    if now < then + WINDOW {
        return;
    }
    let used = thread_time();
    LOOKED.set((now, used));
    let share = used.saturating_sub(before).div_duration_f64(now - then);
    let is_bound = cores::is_bound();
    match (is_bound, wants_core(share, connections.load(Relaxed), is_bound)) {
        (false, true) => cores::bind(number),
        (true, false) => cores::unbind(),
        _ => {}
    }
}

fn wants_core(share: f64, connections: usize, is_bound: bool) -> bool {
    let (least_share, least_connections) = BOUND_FROM;
    match is_bound {
        true => share >= least_share / 2.0 && connections >= least_connections / 2,
        false => share >= least_share && connections >= least_connections,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_busy_loop_with_many_connections_is_bound() {
        assert!(wants_core(0.3, 32, false));
        assert!(!wants_core(0.9, 1, false), "a lone client");
        assert!(!wants_core(0.01, 1000, false), "idle ones");
        assert!(!wants_core(0.15, 32, false) && wants_core(0.15, 32, true));
        assert!(!wants_core(0.05, 32, true) && !wants_core(0.9, 1, true));
    }
}
