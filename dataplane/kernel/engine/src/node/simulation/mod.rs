//! A deterministic simulation of a group of three to five nodes. It runs on one thread, and time advances
//! only when all tasks are idle, so a seed always produces the same run.
//!
//! The code that makes decisions is real: openraft, the state machine, leadership, leases, read indexes,
//! membership, handover, format levels, local snapshots, discovery and joining, and peer calls down to their
//! protobuf (`peer/network.rs` and `peer/service.rs` in `orion-raft`). The log (`disk.rs`), the transport
//! (`net.rs`), the clocks (`clock.rs`) and the clients, which write pages without SQLite, are simulated.
//!
//! Not covered: SQLite and the commit queue, HTTP and forwarding, the real log and its threads, TLS and gRPC
//! connections, materialization and the archive. Each has its own tests. Raft's timers run at the same rate
//! on all nodes, and only the lease clocks drift. Local snapshots are instant and never fail.
//!
//! The simulation replaces the transport and not TCP, as turmoil would, because the layers in between (hyper
//! and h2) are not Orion's code.
//!
//! LIMIT: `tests.rs` shows for four safety rules that a violation is detected. Rules whose violation needs a
//! rarer order of events are covered by the lease and read models (`lease_model.rs`, `read_model.rs`).
//!
//! To run it manually:
//!
//! ```text
//! ORION_SEED=1 ORION_ROUNDS=10000 cargo test … a_group_keeps_its_promises_in_each_run -- --nocapture
//! ```
//!
//! To repeat one run, set `ORION_ROUNDS=1` and the reported seed.

mod checker;
mod clients;
mod clock;
mod disk;
mod member;
mod nemesis;
mod net;
mod rng;
mod tests;

use checker::Checker;
use member::{Member, RunningNode};
use net::Net;
use orion_api::GroupName;
use orion_core::injected_bug::{self, InjectedBug};
use orion_raft::raft;
use orion_storage::owner::Chains;
use orion_storage::store::Store;
use parking_lot::Mutex;
use rng::SimRng;
use std::sync::Arc;
use std::sync::atomic::AtomicI64;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long faults go on.
const FAULT_DURATION: Duration = Duration::from_secs(4);

/// How long the group has to be well again.
const RECOVERY: Duration = Duration::from_secs(30);

/// How often all nodes are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(4);

const CLIENTS: usize = 4;

/// What is not kept in a run, to show that it would be found out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Broken {
    Nothing,
    /// The disk says that it has what it does not have yet.
    FlushIsToldBeforeItIsDone,
    /// A vote is forgotten by a crash.
    VoteIsNotKept,
    /// A rule of the product.
    Rule(InjectedBug),
}

/// What came of a run.
#[derive(Debug)]
struct Outcome {
    /// Of everything that happened, and how much that was.
    trace: (u64, u64),
    answered: usize,
    violation: Option<String>,
    /// What happened last.
    newest: String,
}

/// Everything there is.
struct World {
    name: GroupName,
    rng: Arc<SimRng>,
    net: Arc<Net>,
    broken: Broken,
    /// The object store, in which the group's beginning is claimed.
    chains: Chains,
    members: Mutex<Vec<Arc<Member>>>,
    next_id: Mutex<u64>,
    elements: AtomicI64,
    /// Of members, as operators asked for them; also those that nobody waits for any more.
    changes: TaskTracker,
    checker: Checker,
    dir: tempfile::TempDir,
}

impl World {
    fn new(seed: u64, broken: Broken) -> Arc<World> {
        let rng = Arc::new(SimRng::new(seed));
        let late = rng.number(0..100);
        World::with(rng, late, broken)
    }

    /// So many pieces in a thousand take long on the network.
    fn with(rng: Arc<SimRng>, late: u64, broken: Broken) -> Arc<World> {
        // In memory where that is to be had: local snapshots are synced.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        Arc::new(World {
            name: "default".parse().expect("a name"),
            net: Net::new(Arc::clone(&rng), late),
            rng,
            broken,
            chains: Chains::new(Store::memory()),
            members: Mutex::default(),
            next_id: Mutex::new(1),
            elements: AtomicI64::new(0),
            changes: TaskTracker::new(),
            checker: Checker::default(),
            dir: dir.expect("a folder"),
        })
    }

    /// Another machine, at a new address or in the place of one.
    async fn add(self: &Arc<World>, address: Option<String>, votes: bool) {
        let id = {
            let next = &mut *self.next_id.lock();
            *next += 1;
            *next - 1
        };
        let address = address.unwrap_or_else(|| format!("node{id}:1"));
        let member = Arc::new(Member::new(self, id, address, votes));
        self.members.lock().push(Arc::clone(&member));
        self.start(&member).await;
    }

    async fn grow(self: &Arc<World>, votes: bool) {
        self.rng.note(format_args!("one more, votes: {votes}"));
        self.add(None, votes).await;
    }

    /// Its disk is lost: another one takes its place.
    async fn replace(self: &Arc<World>, member: &Arc<Member>) {
        self.rng.note(format_args!("node {} loses its disk", member.id));
        member.crash(self);
        self.members.lock().retain(|known| known.id != member.id);
        self.add(Some(member.address.clone()), true).await;
    }

    /// It left the group; its process is ended a while later.
    fn forget(self: &Arc<World>, id: u64) {
        let Some(member) = self.member(id) else { return };
        self.members.lock().retain(|known| known.id != id);
        let (world, pause) = (Arc::clone(self), self.rng.millis(0..2000));
        tokio::spawn(async move {
            tokio::time::sleep(pause).await;
            member.crash(&world);
        });
    }

    /// Starts its process, if it does not run.
    async fn start(self: &Arc<World>, member: &Arc<Member>) {
        if !self.members.lock().iter().any(|known| known.id == member.id) {
            return;
        }
        if let Err(error) = member.start(self).await {
            self.checker
                .broken(format!("node {} does not start: {error}", member.id));
        }
    }

    fn member(&self, id: u64) -> Option<Arc<Member>> {
        self.members.lock().iter().find(|member| member.id == id).cloned()
    }

    fn addresses(&self) -> Vec<String> {
        self.members
            .lock()
            .iter()
            .map(|member| member.address.clone())
            .collect()
    }

    /// Processes that run.
    fn running_nodes(&self) -> Vec<RunningNode> {
        self.members
            .lock()
            .iter()
            .filter_map(|member| member.running())
            .collect()
    }

    fn leader(&self) -> Option<RunningNode> {
        let serving = self
            .running_nodes()
            .into_iter()
            .filter(|running| running.group.serves());
        // If two nodes act as leader, the one with the newer term is right.
        serving.max_by_key(|running| running.group.metrics().current_term)
    }

    /// Members whose machines are there, as the leader knows them.
    fn known(&self, leader: &RunningNode) -> Vec<Arc<Member>> {
        let metrics = leader.group.metrics();
        let nodes = metrics.membership_config.membership().nodes();
        nodes.filter_map(|(id, _)| self.member(*id)).collect()
    }

    async fn live(self: &Arc<World>) {
        let many = if self.rng.happens(0.3) { 5 } else { 3 };
        for _ in 0..many {
            self.add(None, true).await;
        }
        let checks = Arc::clone(self);
        let looking = tokio::spawn(async move {
            loop {
                checks.checker.check(&checks.running_nodes());
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        });
        let stop = CancellationToken::new();
        let clients = (0..CLIENTS).map(|_| clients::run(Arc::clone(self), stop.clone()));
        let clients: Vec<_> = clients.map(tokio::spawn).collect();
        tokio::time::sleep(Duration::from_secs(1)).await;
        let trouble = [
            tokio::spawn(nemesis::faults(Arc::clone(self))),
            tokio::spawn(nemesis::healing(Arc::clone(self))),
            tokio::spawn(nemesis::operators(Arc::clone(self))),
        ];
        tokio::time::sleep(FAULT_DURATION).await;
        trouble.iter().for_each(tokio::task::JoinHandle::abort);
        self.recover().await;
        stop.cancel();
        for client in clients {
            client.await.expect("a client ends");
        }
        if self.checker.violation().is_none() {
            self.settle().await;
        }
        looking.abort();
    }

    /// Nothing is wrong any more.
    async fn recover(self: &Arc<World>) {
        self.rng.note(format_args!("all is well again"));
        self.net.heal();
        let members = self.members.lock().clone();
        for member in members {
            member.platter.slow(0);
            member.platter.crawl(0);
            self.start(&member).await;
        }
    }

    /// All members have what the leader has; compares it with what clients saw.
    async fn settle(self: &Arc<World>) {
        let settled = async {
            loop {
                // Somebody who has not heard of the leader for long may have it replaced once more.
                if let Some(leader) = self.settled()
                    && leader.group.catch_up(true).await.is_ok()
                {
                    return leader;
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        };
        match tokio::time::timeout(RECOVERY, settled).await {
            Err(_) => self
                .checker
                .broken(format!("the group is not well again\n{}", self.state())),
            Ok(leader) => {
                self.checker.check(&self.running_nodes());
                self.checker.judge(&leader);
            }
        }
    }

    /// Not asked for is a lease: a leader that could not leave the group asks a quorum until its term ends.
    fn settled(&self) -> Option<RunningNode> {
        let leader = self.leader()?;
        let applied = leader.group.applied_index();
        let metrics = leader.group.metrics();
        let voters = metrics.membership_config.membership().get_joint_config();
        let votes = voters.len() == 1 && voters[0].contains(&leader.node);
        let is_idle = metrics.last_log_index == Some(applied.0);
        let mut members = self.known(&leader).into_iter();
        let all_have = members.all(|member| {
            member
                .running()
                .is_some_and(|running| running.group.applied_index() == applied)
        });
        (votes && is_idle && all_have).then_some(leader)
    }

    fn state(&self) -> String {
        let running_nodes = self.running_nodes();
        let states = running_nodes
            .iter()
            .map(|running| format!("{}\n", running.group.metrics()));
        states.collect()
    }
}

/// One run, on this thread.
fn run(seed: u64, broken: Broken) -> Outcome {
    injected_bug::inject(match broken {
        Broken::Rule(rule) => Some(rule),
        _ => None,
    });
    let outcome = on_one_thread(seed, async {
        let world = World::new(seed, broken);
        world.live().await;
        Outcome {
            trace: world.rng.trace(),
            answered: world.checker.answered(),
            violation: world.checker.violation(),
            newest: world.rng.newest(),
        }
    });
    injected_bug::inject(None);
    outcome
}

/// Runs a scenario on this thread, with a clock that advances only when all tasks are idle.
fn on_one_thread<T>(seed: u64, scene: impl Future<Output = T>) -> T {
    raft::choose(Some(seed));
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_time()
        .start_paused(true)
        .build()
        .expect("a runtime");
    let outcome = runtime.block_on(scene);
    drop(runtime);
    raft::choose(None);
    outcome
}
