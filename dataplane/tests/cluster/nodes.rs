//! Starts and controls the server processes of a test cluster.

use crate::environment::{Environment, Place};
use crate::links::{Links, own_ip};
use crate::port::free_port;
use crate::s3::FaultRates;
use orion_api::admin::{Group, RaftState};
use orion_api::client::Client;
use orion_simulator::control::Simulation;
use rustix::process::{Pid, Signal, kill_process};
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Mutex, MutexGuard};

/// How long anything that is waited for may take.
pub const TIMEOUT: Duration = Duration::from_secs(60);

/// One node: its folder, its addresses, and its process while it has one.
pub struct Node {
    /// Position in the group, from 0.
    pub number: usize,
    /// Where clients reach it.
    pub url: String,
    /// Where it listens for its peers, behind the links.
    pub peers_at: SocketAddr,
    /// What it stands on.
    pub place: Place,
    /// What its next process finds in its environment: orders to its failpoints.
    pub orders: Vec<(&'static str, String)>,
    config: PathBuf,
    child: Option<Child>,
}

/// A group on one object store.
pub struct Cluster {
    pub nodes: Vec<Node>,
    pub links: Arc<Links>,
    pub environment: Environment,
    dir: PathBuf,
    /// Nodes die before the next cluster begins.
    _exclusive: MutexGuard<'static, ()>,
}

/// Only one cluster runs at a time. Three nodes fully load a small machine, and elections depend on timing.
static ONE_CLUSTER: Mutex<()> = Mutex::const_new(());

impl Cluster {
    /// `many` nodes, all started at once, and waits until each serves.
    pub async fn start(dir: &Path, many: usize) -> Cluster {
        Cluster::start_on(Environment::default(), dir, many).await
    }

    /// Starts a cluster in the given environment.
    pub async fn start_on(environment: Environment, dir: &Path, many: usize) -> Cluster {
        let mut cluster = Cluster::prepare_on(environment, dir, many).await;
        cluster.nodes.iter_mut().for_each(Node::start);
        cluster.wait_until_ready().await;
        for number in 0..many {
            cluster
                .wait_for_group(number, "every node votes", |group| vote(group, many))
                .await;
        }
        cluster
    }

    /// `many` nodes that are not started yet.
    pub async fn prepare(dir: &Path, many: usize) -> Cluster {
        Cluster::prepare_on(Environment::default(), dir, many).await
    }

    /// Prepares a cluster in the given environment.
    pub async fn prepare_on(environment: Environment, dir: &Path, many: usize) -> Cluster {
        let alone = ONE_CLUSTER.lock().await;
        let links = Links::new();
        let mut cluster = Cluster {
            nodes: Vec::new(),
            links,
            environment,
            dir: dir.to_owned(),
            _exclusive: alone,
        };
        let mut addresses = Vec::new();
        for number in 0..many {
            addresses.push(cluster.address(number).await);
        }
        for address in &addresses {
            cluster.add(address, &addresses);
        }
        cluster
    }

    fn add(&mut self, address: &Address, all: &[Address]) {
        self.configure(address, all);
        self.nodes.push(Node {
            number: address.number,
            url: address.url(),
            peers_at: address.listen,
            place: Place::new(&self.environment, &self.data(address.number)),
            orders: Vec::new(),
            config: self.config(address.number),
            child: None,
        });
    }

    pub fn data(&self, number: usize) -> PathBuf {
        self.dir.join(format!("node{number}"))
    }

    /// New addresses for a node.
    async fn address(&self, number: usize) -> Address {
        let listen = SocketAddr::new(own_ip(number), free_port(own_ip(number)));
        Address {
            number,
            listen,
            advertise: match self.environment.without_links {
                true => listen,
                false => self.links.before(number, listen).await,
            },
            clients: free_port([127, 0, 0, 1].into()),
        }
    }

    /// Writes the configuration of a node.
    fn configure(&self, address: &Address, all: &[Address]) {
        let (dir, number) = (&self.dir, address.number);
        let peers: Vec<String> = all.iter().map(|address| address.advertise.to_string()).collect();
        let text = format!(
            "data_dir: {data}\nlisten: 127.0.0.1:{clients}\nobject_store:\n{objects}materialize:\n  flush_bytes: 65536\n  age_seconds: 1\n  snapshot_log_bytes: {snapshots}\ncluster:\n  listen: {listen}\n  advertise: {advertise}\n  peers: [{peers}]\n{cluster}log:\n  filter: {filter}\n{more}",
            data = self.data(number).display(),
            clients = address.clients,
            objects = self.environment.object_store(dir),
            listen = address.listen,
            advertise = address.advertise,
            cluster = self.environment.cluster.get(number).map_or("", String::as_str),
            snapshots = self.environment.snapshot_log_bytes.unwrap_or(256 << 10),
            more = self.environment.more,
            filter = std::env::var("ORION_TEST_LOG").unwrap_or_else(|_| "warn,openraft=error".into()),
            peers = peers.join(", "),
        );
        std::fs::write(self.config(number), text).expect("the configuration is written");
    }

    fn config(&self, number: usize) -> PathBuf {
        self.dir.join(format!("node{number}.yaml"))
    }

    /// Gives all nodes other addresses. They must be stopped.
    pub async fn move_all(&mut self) {
        let mut addresses = Vec::new();
        for number in 0..self.nodes.len() {
            addresses.push(self.address(number).await);
        }
        for address in &addresses {
            self.configure(address, &addresses);
            self.nodes[address.number].url = address.url();
            self.nodes[address.number].peers_at = address.listen;
        }
    }

    /// One more node, with other addresses and a copy of the data of one that is stopped; answers its number.
    pub async fn add_copy_of(&mut self, original: usize) -> usize {
        let address = self.address(self.nodes.len()).await;
        copy(&self.data(original), &self.data(address.number));
        self.add(&address, &[]);
        address.number
    }

    /// The data of a node is lost.
    pub fn lose_disk(&self, number: usize) {
        std::fs::remove_dir_all(self.data(number)).expect("its folder is gone");
    }

    /// Kills all nodes. In a simulation, they and a `file://` store lose their unsynced writes.
    pub fn black_out(&mut self) {
        self.nodes.iter_mut().for_each(Node::cut_power);
        let objects = self.dir.join("objects");
        if let Some(simulation) = Simulation::current().filter(|_| objects.exists()) {
            simulation.cut_power(&objects).expect("the power is cut");
        }
    }

    /// Starts three nodes that serve a protocol. Returns their numbers and ports, with the leader first.
    pub async fn start_with_port(dir: &Path, protocol: &str) -> (Cluster, [usize; 3], [u16; 3]) {
        let mut cluster = Cluster::prepare(dir, 3).await;
        let ports = [0, 1, 2].map(|number| {
            let (path, port) = (cluster.config(number), free_port([127, 0, 0, 1].into()));
            let config = std::fs::read_to_string(&path).expect("read");
            std::fs::write(
                path,
                format!("{config}{protocol}: {{listen: '127.0.0.1:{port}'}}\n"),
            )
            .expect("written");
            port
        });
        cluster.repair().await;
        for number in 0..3 {
            cluster
                .wait_for_group(number, "every node votes", |group| vote(group, 3))
                .await;
        }
        let leader = cluster.wait_for_leader().await;
        let numbers = [0, 1, 2].map(|step| (leader + step) % 3);
        (cluster, numbers, numbers.map(|number| ports[number]))
    }

    /// Waits until every node that runs serves.
    pub async fn wait_until_ready(&mut self) {
        for node in &mut self.nodes {
            if node.child.is_some() {
                node.wait_until_ready().await;
            }
        }
    }

    /// The number of the node that leads, by what it says itself, in the newest term that anybody knows.
    pub async fn leader(&self) -> Option<usize> {
        let mut leaders = Vec::new();
        for node in &self.nodes {
            if let Ok(group) = node.group().await
                && group.state == RaftState::Leader
            {
                leaders.push((group.term, node.number));
            }
        }
        leaders.into_iter().max().map(|(_, number)| number)
    }

    /// Waits for a leader.
    pub async fn wait_for_leader(&self) -> usize {
        let until = Instant::now() + TIMEOUT;
        loop {
            if let Some(leader) = self.leader().await {
                return leader;
            }
            assert!(Instant::now() < until, "nobody leads");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a node's status of its group satisfies the condition.
    pub async fn wait_for_group(&self, number: usize, what: &str, wished: impl Fn(&Group) -> bool) -> Group {
        let until = Instant::now() + TIMEOUT;
        loop {
            let group = self.nodes[number].group().await;
            if let Ok(group) = &group
                && wished(group)
            {
                return group.clone();
            }
            assert!(Instant::now() < until, "not in {TIMEOUT:?}: {what}; {group:?}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Starts one node of a new group, and waits until it has founded the group and awaits the others.
    pub async fn found_at(&mut self, number: usize) {
        self.nodes[number].start();
        let client = self.nodes[number].client();
        let until = Instant::now() + TIMEOUT;
        loop {
            let ready = client.text("/readyz").await;
            if (ready.as_ref()).is_err_and(|why| why.to_string().contains("cluster.peers")) {
                return;
            }
            assert!(
                Instant::now() < until,
                "node {number} awaits no others: {ready:?}"
            );
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Waits until a node reports a problem that contains `words`.
    pub async fn wait_for_problem(&self, number: usize, words: &str) {
        let says = |group: &Group| {
            group
                .troubles
                .iter()
                .any(|trouble| trouble.message.contains(words))
        };
        self.wait_for_group(number, words, says).await;
    }

    /// Links, disks and the object store work again.
    pub fn mend(&self) {
        self.links.heal();
        if let Some(server) = &self.environment.s3 {
            server.make(FaultRates::default());
        }
        for node in &self.nodes {
            node.place.empty();
            node.place.delay_flushes(Duration::ZERO);
        }
    }

    /// Everything works, and every process runs and serves.
    pub async fn repair(&mut self) {
        self.mend();
        self.nodes.iter_mut().for_each(Node::revive);
        self.wait_until_ready().await;
    }
}

/// So many vote, and no change is half-way, in which the old voters, as few as they were, must agree too.
pub fn vote(group: &Group, many: usize) -> bool {
    !group.changes_voters && group.members.iter().filter(|member| member.votes).count() == many
}

/// Copies a folder to where nothing is yet.
pub fn copy(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .args([from, to])
        .status();
    assert!(copied.expect("cp").success());
}

struct Address {
    number: usize,
    listen: SocketAddr,
    advertise: SocketAddr,
    clients: u16,
}

impl Address {
    fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.clients)
    }
}

impl Node {
    /// Starts its process.
    pub fn start(&mut self) {
        let mut command = self.place.command(&binary());
        command
            .arg("server")
            .arg("--config")
            .arg(&self.config)
            .envs(self.orders.iter().map(|(name, order)| (name, order)))
            .stdout(Stdio::null());
        self.child = Some(command.spawn().expect("the server starts"));
    }

    /// Resumes the process, or restarts it if the test ended it. The process must not have exited by itself.
    pub fn revive(&mut self) {
        self.has_not_ended_by_itself();
        match self.child {
            Some(_) => self.wake(),
            None => self.start(),
        }
    }

    /// Panics if its process is gone and no test ended it.
    pub fn has_not_ended_by_itself(&mut self) {
        let ended = self
            .child
            .as_mut()
            .and_then(|child| child.try_wait().expect("its state"));
        assert_eq!(ended, None, "node {} ended by itself", self.number);
    }

    /// `orion recover` with its configuration.
    pub fn recover(&self) -> std::process::Command {
        let mut command = self.place.command(&binary());
        command.arg("recover").arg("--config").arg(&self.config);
        command
    }

    /// Starts its process and waits for its end.
    pub async fn refuses_to_start(&mut self) {
        self.start();
        let until = Instant::now() + TIMEOUT;
        while self.is_running() {
            assert!(Instant::now() < until, "node {} starts", self.number);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
        self.child = None;
    }

    /// What `orion db` with these arguments prints when it asks this node.
    pub async fn db(&self, arguments: &[&str]) -> String {
        let mut command = std::process::Command::new(binary());
        command.arg("db").args(arguments).env("ORION_URL", &self.url);
        let ran = tokio::task::spawn_blocking(move || command.output()).await;
        let output = ran.expect("no panic").expect("it runs");
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    /// A client of its default database.
    pub fn client(&self) -> Client {
        Client::new(&self.url, None).expect("a client")
    }

    /// What it says of its group, within a second.
    pub async fn group(&self) -> Result<Group, String> {
        let client = self.client();
        let name = "default".parse().expect("a name");
        let asked = tokio::time::timeout(Duration::from_secs(1), client.get_group(&name)).await;
        match asked {
            Ok(Ok(group)) => Ok(group),
            Ok(Err(error)) => Err(error.to_string()),
            Err(_) => Err("no answer".into()),
        }
    }

    async fn wait_until_ready(&mut self) {
        let client = self.client();
        let until = Instant::now() + TIMEOUT;
        while client.text("/readyz").await.is_err() {
            assert!(Instant::now() < until, "node {} did not get ready", self.number);
            assert!(self.is_running(), "node {} ended while it started", self.number);
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// Returns whether the process exists, even if it is suspended.
    pub fn is_running(&mut self) -> bool {
        self.child
            .as_mut()
            .is_some_and(|child| child.try_wait().expect("its state").is_none())
    }

    /// Of its process, which it must have.
    pub fn pid(&self) -> Pid {
        let child = self.child.as_ref().expect("it runs");
        Pid::from_raw(child.id() as i32).expect("a process id")
    }

    fn signal(&self, signal: Signal) {
        if self.child.is_some() {
            let pid = self.pid();
            // One that has ended needs no signal.
            let _ = kill_process(pid, signal);
        }
    }

    /// SIGSTOP.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    /// SIGCONT.
    pub fn wake(&self) {
        self.signal(Signal::CONT);
    }

    /// SIGTERM; waits for its end.
    pub async fn terminate(&mut self) {
        self.signal(Signal::TERM);
        let until = Instant::now() + TIMEOUT;
        while self.is_running() {
            assert!(Instant::now() < until, "node {} does not end", self.number);
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        if let Some(mut child) = self.child.take() {
            let status = child.wait().expect("its state");
            // One that has just been started does not listen for the signal yet.
            let is_in_order = status.success() || status.signal() == Some(Signal::TERM.as_raw());
            assert!(is_in_order, "node {} ended with {status}", self.number);
        }
    }

    /// Kills it. In a simulation, it also loses its unsynced writes.
    pub fn cut_power(&mut self) {
        self.has_not_ended_by_itself();
        self.kill();
        self.place.cut_power();
    }

    /// kill -9; waits for its end.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // Dead already is as good.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        self.kill();
    }
}

/// `ORION_TEST_SERVER` names another one, such as an optimized build for the simulation.
fn binary() -> PathBuf {
    let other = std::env::var_os("ORION_TEST_SERVER").map(PathBuf::from);
    other.unwrap_or_else(|| env!("CARGO_BIN_EXE_orion").into())
}
