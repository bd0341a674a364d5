//! Puts a group of real Raft nodes through scripted orders of events, which are too rare for the random runs
//! of the simulation. A scene runs on one thread, and time advances only when all tasks are idle.
//!
//! openraft, the state machine, leadership, leases, read indexes, membership and peer calls are real. The log
//! (`disk.rs`), the transport (`net.rs`) and the clocks (`clock.rs`) are stand-ins, and the clients write pages
//! without SQLite.

mod checker;
mod clients;
mod clock;
mod disk;
mod member;
mod net;
mod rng;
mod tests;

use checker::Checker;
use member::{Member, RunningNode};
use net::Net;
use orion_api::GroupName;
use orion_raft::raft;
use orion_storage::owner::Chains;
use orion_storage::store::Store;
use parking_lot::Mutex;
use rng::SimRng;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

/// How often all nodes are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(4);

/// Everything there is.
struct World {
    name: GroupName,
    rng: Arc<SimRng>,
    net: Arc<Net>,
    /// The object store, in which the group's beginning is claimed.
    chains: Chains,
    members: Mutex<Vec<Arc<Member>>>,
    next_id: Mutex<u64>,
    checker: Checker,
    dir: tempfile::TempDir,
}

impl World {
    /// So many pieces in a thousand take long on the network.
    fn with(rng: Arc<SimRng>, late: u64) -> Arc<World> {
        // In memory where that is to be had: local snapshots are synced.
        let dir = tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir());
        Arc::new(World {
            name: "default".parse().expect("a name"),
            net: Net::new(Arc::clone(&rng), late),
            rng,
            chains: Chains::new(Store::memory()),
            members: Mutex::default(),
            next_id: Mutex::new(1),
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

    /// Cuts the links to a node, from it, or both.
    fn isolate(&self, node: u64, hears: bool, is_heard: bool) {
        let mut links = Vec::new();
        for other in self.running_nodes().iter().filter(|running| running.node != node) {
            links.extend(hears.then_some((other.node, node)));
            links.extend(is_heard.then_some((node, other.node)));
        }
        self.net.cut(&links);
    }
}

/// Who votes, as the leader knows it.
fn voters(leader: &RunningNode) -> BTreeSet<u64> {
    let metrics = leader.group.metrics();
    metrics.membership_config.membership().voter_ids().collect()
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
