//! A [`Load`] runs a workload in one of two modes:
//! - *Closed loop*: each connection sends its next request when the previous reply arrives. This shows the
//!   maximum throughput. Its latencies understate stalls, because a stalled client sends nothing.
//! - *Open loop*: requests are due at a fixed rate, and latency counts from when a request was *due*. So a
//!   stall counts against every request that was due during it (no coordinated omission).
//!
//! Each thread has its own runtime and its part of the connections and the rate. Threads share no mutable
//! state.

use std::cell::RefCell;
use std::rc::Rc;
use std::sync::Arc;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use tokio::task::LocalSet;

use super::connection::Connection;
use super::outcome::Outcome;
use super::pace::Pace;
use super::processes::Processes;
use super::reads::Reads;
use super::tally::{Tally, Window};
use super::target::Target;
use super::workload::{Generator, Templates, Workload};

/// How long a request that was due before the end may still take.
const GRACE: Duration = Duration::from_secs(30);

/// A run.
#[derive(Clone, Debug)]
pub struct Load {
    /// The first node. It also receives the statements before and after the run.
    pub target: Target,
    /// More nodes of the same cluster. Connections are assigned to all nodes round-robin.
    pub(crate) other_nodes: Vec<Target>,
    /// The addresses of the nodes that get no connection, but whose CPU time counts.
    pub(crate) idle_nodes: Vec<String>,
    pub(crate) reads: Reads,
    pub(crate) workload: Workload,
    pub connections: usize,
    pub threads: usize,
    pub(crate) warm_up: Duration,
    pub(crate) duration: Duration,
    /// The request rate of an open loop, per second. `None` for a closed loop.
    pub(crate) rate: Option<f64>,
}

impl Load {
    /// All nodes that receive requests.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = &Target> {
        std::iter::once(&self.target).chain(&self.other_nodes)
    }

    /// Runs to the end.
    pub fn run(&self) -> anyhow::Result<Tally> {
        self.run_beside(|_| ()).map(|(tally, ())| tally)
    }

    /// Also returns the CPU time of the servers in the measured window, if they are on this machine.
    pub(crate) fn run_with_cpu_time(&self) -> anyhow::Result<(Tally, Option<Duration>)> {
        let nodes = self.nodes().map(|node| node.address.as_str());
        let servers = Processes::behind(nodes.chain(self.idle_nodes.iter().map(String::as_str)));
        self.run_beside(|window| {
            let servers = servers?;
            let [before, after] = [window.start, window.end].map(|time| {
                std::thread::sleep(time.saturating_duration_since(Instant::now()));
                servers.cpu_time()
            });
            after?.checked_sub(before?)
        })
    }

    /// Runs `watch` on this thread while the load runs.
    fn run_beside<T>(&self, watch: impl FnOnce(Window) -> T) -> anyhow::Result<(Tally, T)> {
        // Time for every connection to be made before the first request of any.
        let begin = Instant::now() + Duration::from_millis(50 + self.connections as u64 / 4);
        let start = begin + self.warm_up;
        let window = Window {
            start,
            end: start + self.duration,
        };
        let shared = Arc::new(Shared {
            load: self.clone(),
            nodes: self
                .nodes()
                .map(|node| (node.clone(), Templates::new(&self.workload, self.reads, node)))
                .collect(),
            begin,
            window,
        });
        let threads = self.threads.clamp(1, self.connections.max(1));
        let workers: Vec<_> = (0..threads)
            .map(|thread| {
                let shared = shared.clone();
                std::thread::Builder::new()
                    .name(format!("bench-{thread}"))
                    .spawn(move || work(&shared, thread, threads))
            })
            .collect::<Result<_, _>>()?;
        let watched = watch(window);
        let mut sum = Tally::new();
        for worker in workers {
            sum.add(&worker.join().map_err(|_| anyhow!("a worker panicked"))??);
        }
        Ok((sum, watched))
    }
}

struct Shared {
    load: Load,
    nodes: Vec<(Target, Templates)>,
    begin: Instant,
    window: Window,
}

/// Runs the connections of thread number `thread` out of `threads`.
fn work(shared: &Arc<Shared>, thread: usize, threads: usize) -> anyhow::Result<Tally> {
    let runtime = super::runtime().context("cannot start a runtime")?;
    let _entered = runtime.enter();
    let pace = |rate| Pace::new(rate, shared.begin..shared.window.end, thread, threads);
    let pace = shared.load.rate.map(pace).transpose();
    let pace = pace.context("cannot create a timer")?;
    let tally = RefCell::new(Tally::new());
    let own = Rc::new((pace, tally));
    let local = LocalSet::new();
    let connections: Vec<_> = (thread..shared.load.connections)
        .step_by(threads)
        .map(|number| {
            let (shared, own) = (shared.clone(), own.clone());
            local.spawn_local(async move { drive(&shared, number, own.0.as_ref(), &own.1).await })
        })
        .collect();
    for ended in local.block_on(&runtime, futures::future::try_join_all(connections))? {
        ended.context("the timer failed")?;
    }
    let tally = own.1.borrow().clone();
    Ok(tally)
}

/// One connection from the beginning to the end.
async fn drive(
    shared: &Shared,
    number: usize,
    pace: Option<&Pace>,
    tally: &RefCell<Tally>,
) -> std::io::Result<()> {
    let load = &shared.load;
    let (node, templates) = &shared.nodes[number % shared.nodes.len()];
    let mut connection = Connection::new(&node.address);
    let mut generator = Generator::new(templates, number, load.connections);
    let mut request = Vec::new();
    // A failure shows again, and is counted, at the first request.
    let _ = connection.connect().await;
    tokio::time::sleep_until(shared.begin.into()).await;
    let last = tokio::time::Instant::from(shared.window.end + GRACE);
    loop {
        let sent = match pace {
            None => Instant::now(),
            Some(pace) => pace.next().await?,
        };
        if sent >= shared.window.end {
            return Ok(());
        }
        let asked = generator.next(&mut request);
        let exchange = tokio::time::timeout_at(last, connection.exchange(node.product, &request));
        let outcome = exchange
            .await
            .unwrap_or_else(|_| Outcome::Unknown("CLIENT_TIMEOUT".into()));
        let is_late = matches!(&outcome, Outcome::Unknown(code) if code == "CLIENT_TIMEOUT");
        tally.borrow_mut().count(asked, outcome, sent, shared.window);
        if is_late {
            return Ok(());
        }
    }
}
