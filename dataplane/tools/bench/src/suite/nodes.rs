//! [`Nodes`] runs several servers that replicate one group and share an object store in a local directory.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use orion_api::admin::{Group, RaftState};
use orion_api::client::Client;
use orion_api::{GroupName, NodeId};
use tokio::runtime::Runtime;

use super::Suite;
use super::child::Child;
use crate::runtime;
use crate::session::Session;
use orion_core::port::free_address;

/// How long anything may take.
const TIMEOUT: Duration = Duration::from_secs(60);
/// The polling interval, which adds to the error of measured times.
const PAUSE: Duration = Duration::from_millis(5);

/// A running group.
pub(super) struct Nodes {
    pub(super) children: Vec<Child>,
    /// The peer addresses of the nodes so far. A node's start waits for a write, which the first node of a
    /// longer list would refuse.
    addresses: Vec<String>,
    config: String,
    runtime: Runtime,
    /// Removed at the end.
    objects: tempfile::TempDir,
}

impl Nodes {
    /// Starts three voters. `config` is appended to each node's configuration.
    pub(super) fn start(suite: &Suite, config: &str) -> anyhow::Result<Nodes> {
        let objects = tempfile::Builder::new()
            .prefix("orion-bench-objects-")
            .tempdir_in(&suite.options.dir)?;
        let mut nodes = Nodes {
            children: Vec::new(),
            addresses: Vec::new(),
            config: config.to_owned(),
            runtime: runtime()?,
            objects,
        };
        for _ in 0..3 {
            nodes.add_one(suite)?;
        }
        nodes.until("all nodes vote", |group| votes(group) == 3)?;
        Ok(nodes)
    }

    /// Adds a node with an empty disk.
    pub(super) fn add_one(&mut self, suite: &Suite) -> anyhow::Result<()> {
        let address = free_address().to_string();
        self.addresses.push(address.clone());
        let objects = Path::new(".").join(self.objects.path()).canonicalize()?;
        let config = format!(
            "object_store:\n  url: file://{}\ncluster:\n  listen: {address}\n  peers: [{}]\n{}",
            objects.display(),
            self.addresses.join(", "),
            self.config
        );
        self.children.push(suite.server_with(&config, &[])?);
        Ok(())
    }

    fn client(&self, node: usize) -> anyhow::Result<Client> {
        Ok(Client::new(
            &format!("http://{}", self.children[node].target.address),
            None,
        )?)
    }

    /// The group as a node sees it.
    fn group(&self, node: usize) -> anyhow::Result<Group> {
        let client = self.client(node)?;
        let groups = self.runtime.block_on(client.list_groups())?.groups;
        groups.into_iter().next().context("the node has no group")
    }

    /// Waits until the first node sees the group as wanted.
    pub(super) fn until(&self, what: &str, is_wanted: impl Fn(&Group) -> bool) -> anyhow::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        while !self.group(0).is_ok_and(|group| is_wanted(&group)) {
            if Instant::now() >= deadline {
                bail!("timed out after {} s waiting until {what}", TIMEOUT.as_secs());
            }
            std::thread::sleep(PAUSE);
        }
        Ok(())
    }

    /// Waits until all nodes respond and know a leader. Returns the leader's index.
    pub(super) fn leader(&self) -> anyhow::Result<usize> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let groups: Vec<Option<Group>> = (0..self.children.len())
                .map(|node| self.group(node).ok())
                .collect();
            let leads = |group: &Option<Group>| {
                let group = group.as_ref();
                group.is_some_and(|group| group.state == RaftState::Leader)
            };
            let settled = groups
                .iter()
                .all(|group| group.as_ref().is_some_and(|group| group.leader.is_some()));
            match groups.iter().position(leads) {
                Some(leader) if settled => return Ok(leader),
                _ if Instant::now() >= deadline => bail!("no leader after {} s", TIMEOUT.as_secs()),
                _ => std::thread::sleep(PAUSE),
            }
        }
    }

    /// Transfers leadership to the next node.
    pub(super) fn hand_over(&self) -> anyhow::Result<()> {
        let leader = self.leader()?;
        let next = (leader + 1) % self.children.len();
        let id: NodeId = {
            let client = self.client(next)?;
            let nodes = self.runtime.block_on(client.list_nodes())?.nodes;
            nodes.first().context("the node returned an empty node list")?.id
        };
        let name: GroupName = self.group(leader)?.name;
        let client = self.client(leader)?;
        self.runtime.block_on(client.change_leader(&name, id))?;
        Ok(())
    }

    /// Writes a row at a node until it is acknowledged.
    pub(super) fn write(&self, node: usize) -> anyhow::Result<()> {
        let deadline = Instant::now() + TIMEOUT;
        let mut session = Session::new(&self.children[node].target);
        loop {
            let insert = session.execute(None, "INSERT INTO bench_start VALUES (datetime())");
            match self.runtime.block_on(insert) {
                Ok(_) => return Ok(()),
                Err(error) if Instant::now() >= deadline => return Err(error),
                Err(_) => {}
            }
        }
    }

    /// Runs a statement at a node.
    pub(super) fn execute(&self, node: usize, sql: &str) -> anyhow::Result<()> {
        let mut session = Session::new(&self.children[node].target);
        self.runtime.block_on(session.execute(None, sql)).map(drop)
    }

    /// Creates `many` databases at the leader.
    pub(super) fn create_databases(&self, many: u32) -> anyhow::Result<()> {
        let target = &self.children[self.leader()?].target;
        self.runtime
            .block_on(crate::session::create_databases(target, many))
    }

    /// Sum of a metric over all nodes.
    pub(super) fn metric(&self, name: &str) -> anyhow::Result<f64> {
        self.children.iter().map(|child| child.metric(name)).sum()
    }

    /// CPU time of all nodes since their starts.
    pub(super) fn cpu_time(&self) -> anyhow::Result<Duration> {
        self.children.iter().map(Child::cpu_time).sum()
    }
}

/// How many members vote.
pub(super) fn votes(group: &Group) -> usize {
    let voters = group.members.iter().filter(|member| member.votes);
    match group.leader {
        Some(_) => voters.count(),
        None => 0,
    }
}
