//! A simulated node. A [`Member`] holds the state that survives a crash. A [`RunningNode`] is its process:
//! the group as `Node::start` builds it, with a simulated log and network.

use super::World;
use super::clock::Drifting;
use super::disk::{DurableState, Log};
use crate::node::cluster::Companion;
use crate::node::first_entries;
use crate::node::options::Cluster;
use orion_api::NodeId;
use orion_core::clock::Clock;
use orion_group::group::{self, Group};
use orion_raft::peer::{self, Peers};
use orion_storage::base::{self, Bases};
use orion_storage::overlay::{PageCache, Pages};
use orion_storage::owner::Incarnation;
use orion_storage::store::Store;
use parking_lot::Mutex;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Bytes of log after which there is a local snapshot: few, so that there are many.
const SNAPSHOT_LOG_BYTES: u64 = 24 << 10;

/// See the head.
pub(super) struct Member {
    pub(super) id: u64,
    pub(super) address: String,
    votes: bool,
    pub(super) clock: Arc<Drifting>,
    pub(super) platter: Arc<DurableState>,
    dir: PathBuf,
    running_nodes: AtomicU32,
    running: Mutex<Option<RunningNode>>,
    /// Held while it starts.
    starting: tokio::sync::Mutex<()>,
}

/// A process.
#[derive(Clone)]
pub(super) struct RunningNode {
    pub(super) node: u64,
    pub(super) group: Arc<Group>,
    pub(super) ends: CancellationToken,
}

impl Member {
    /// A machine with an empty disk.
    pub(super) fn new(world: &World, id: u64, address: String, votes: bool) -> Member {
        // Slower than the others by at most a fifth: the others are faster by at most a quarter.
        let rate = world.rng.number(800..1001);
        Member {
            id,
            address,
            votes,
            clock: Arc::new(Drifting::new(rate)),
            platter: Arc::default(),
            dir: world.dir.path().join(format!("{id}")),
            running_nodes: AtomicU32::new(0),
            running: Mutex::new(None),
            starting: tokio::sync::Mutex::default(),
        }
    }

    /// Its process, if it runs.
    pub(super) fn running(&self) -> Option<RunningNode> {
        self.running.lock().clone()
    }

    /// Starts its process, unless it runs.
    pub(super) async fn start(&self, world: &Arc<World>) -> Result<(), group::Error> {
        let _one = self.starting.lock().await;
        if self.running().is_some() {
            return Ok(());
        }
        let number = self.running_nodes.fetch_add(1, Ordering::Relaxed) + 1;
        world
            .rng
            .note(format_args!("node {} starts, life {number}", self.id));
        let dir = self.dir.join(format!("{number}"));
        keep_snapshot(&self.dir.join(format!("{}", number - 1)), &dir);
        let ends = CancellationToken::new();
        let level = orion_core::entry::FORMAT_LEVEL;
        let own = peer::own(NodeId(self.id), self.address.clone(), level);
        let dial = world.net.dialer(self.id, ends.clone());
        let peers = Peers::simulated(own, dial, dir.join("incoming"));
        world
            .net
            .host(&self.address, self.id, ends.clone(), peers.service());
        let bases = Arc::new(Bases::new(Store::memory(), base::Options::default()));
        let here = tokio::runtime::Handle::current();
        let pages = Pages::new(PageCache::new(1 << 16), bases, here, Duration::from_secs(5));
        let group = Group::start(group::Start {
            name: world.name.clone(),
            incarnation: Incarnation(1),
            node: NodeId(self.id),
            committed_below: 0,
            store_check: group::StoreCheck::Done,
            format_level: level,
            log: Log::open(&self.platter, &world.rng, ends.clone())?,
            clock: Clock::simulated(Arc::clone(&self.clock) as Arc<dyn orion_core::clock::Simulated>),
            dir,
            pages: Arc::new(pages),
            peers: Some(Arc::clone(&peers)),
            options: group::Options {
                snapshot_log_bytes: SNAPSHOT_LOG_BYTES,
                ..group::Options::default()
            },
        })
        .await?;
        let companion = Companion {
            is_further: false,
            role: if self.votes {
                orion_api::admin::Role::Voter
            } else {
                orion_api::admin::Role::ReadReplica
            },
            topology: Default::default(),
            group: Arc::clone(&group),
            peers,
            chains: world.chains.clone(),
            cluster: Cluster {
                peer_timeout: orion_raft::peer::Caller::PEER_TIMEOUT,
                listen: ([127, 0, 0, 1], 0).into(),
                advertise: self.address.clone(),
                seeds: world.addresses(),
                votes: self.votes,
                tls: None,
            },
            unsettled: Arc::default(),
        };
        tokio::spawn(companion.run(ends.clone()));
        tokio::spawn(Arc::clone(&group).keep_log_short(ends.clone()));
        tokio::spawn(first_entries::keep_secret(
            Arc::clone(&group),
            false,
            ends.clone(),
        ));
        tokio::spawn(first_entries::end_changes(Arc::clone(&group), ends.clone()));
        tokio::spawn(first_entries::keep_format_level(
            Arc::clone(&group),
            true,
            ends.clone(),
        ));
        *self.running.lock() = Some(RunningNode {
            node: self.id,
            group,
            ends,
        });
        Ok(())
    }

    /// Its process is killed. What it had not flushed is gone.
    pub(super) fn crash(&self, world: &World) {
        let Some(running) = self.running.lock().take() else {
            return;
        };
        world.rng.note(format_args!("node {} is killed", self.id));
        running.ends.cancel();
        // Nobody hears of what it still does.
        tokio::spawn(async move { running.group.stop().await });
    }
}

/// What a process left in its folder is copied, so that its last breath does not reach the next one.
fn keep_snapshot(from: &Path, to: &Path) {
    std::fs::create_dir_all(to).expect("a folder in memory");
    let Ok(files) = std::fs::read_dir(from) else {
        return;
    };
    for file in files.flatten().filter(|file| file.path().is_file()) {
        std::fs::copy(file.path(), to.join(file.file_name())).expect("a file in memory");
    }
}
