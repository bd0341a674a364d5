//! Moves under the client-side checkers, with a kill at each step, and groups that are created at run time.
//!
//! Two layouts are used. In one, three nodes are members of both groups, so another leader takes over. In the
//! other, each group is one process, so the move waits for the restart and the source forwards afterwards.

use crate::checkers::{accounts, at, lists, retries, same_everywhere, sessions, surely};
use crate::environment::Environment;
use crate::groups::{self, SECOND};
use crate::nodes::{Cluster, TIMEOUT};
use crate::seed::seeded;
use orion_api::admin::{
    CancelOperation, DatabaseState, MovePhase, Operation, OperationId, OperationStatus, Role, StartMove,
};
use orion_api::client::{Client, Started};
use orion_api::{DatabaseName, GroupName, NodeId};
use rand::RngExt;
use std::path::Path;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// Which leader passes a failpoint.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Side {
    Source,
    Target,
}

/// The failpoints of a move, in their order.
const STEPS: [(Side, &str); 12] = [
    (Side::Source, "move::after_begin"),
    (Side::Target, "move::after_expect"),
    (Side::Target, "move::after_answer"),
    (Side::Source, "move::before_fence"),
    (Side::Source, "move::after_fence"),
    (Side::Source, "move::before_release"),
    (Side::Source, "move::after_release"),
    (Side::Source, "move::after_offer"),
    (Side::Target, "move::before_claim"),
    (Side::Target, "move::after_claim"),
    (Side::Target, "move::after_attach"),
    (Side::Source, "move::before_complete"),
];

const GROUPS: [&str; 2] = ["default", SECOND];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Layout {
    SharedNodes,
    SeparateProcesses,
}

/// The two groups, and which of them has the database `default`.
struct Stage {
    cluster: Cluster,
    layout: Layout,
    owner: usize,
}

fn database() -> DatabaseName {
    "default".parse().expect("a name")
}

fn group(index: usize) -> GroupName {
    GROUPS[index].parse().expect("a name")
}

/// Repeats `attempt` until it succeeds.
pub async fn persistently<T, E: std::fmt::Debug>(
    what: &str,
    mut attempt: impl AsyncFnMut() -> Result<T, E>,
) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match attempt().await {
            Ok(value) => return value,
            Err(error) => assert!(Instant::now() < deadline, "{what}: {error:?}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

async fn node_id(client: &Client) -> NodeId {
    client.list_nodes().await.expect("itself").nodes[0].id
}

impl Stage {
    async fn start(dir: &Path, layout: Layout) -> Stage {
        let cluster = match layout {
            Layout::SharedNodes => {
                let environment = Environment {
                    more: format!("more_groups: [{SECOND}]\n"),
                    ..Environment::default()
                };
                let cluster = Cluster::start_on(environment, dir, 3).await;
                groups::wait_until_all_vote(&cluster).await;
                cluster
            }
            Layout::SeparateProcesses => {
                let mut cluster = Cluster::prepare(dir, 2).await;
                for (number, default) in ["default", "\"\""].into_iter().enumerate() {
                    let config = format!(
                        "data_dir: {}\nlisten: {}\ngroup: {}\ndefault_database: {default}\nobject_store:\n{}\
                         log:\n  filter: warn\n",
                        cluster.data(number).display(),
                        cluster.nodes[number].url.trim_start_matches("http://"),
                        GROUPS[number],
                        cluster.environment.object_store(dir),
                    );
                    std::fs::write(dir.join(format!("node{number}.yaml")), config).expect("written");
                }
                cluster.repair().await;
                cluster
            }
        };
        let mut stage = Stage {
            cluster,
            layout,
            owner: 0,
        };
        // Afterwards every node knows the database, and the clients can ask any.
        for _ in 0..2 {
            let operation = stage.start_move(OperationId::new_v4()).await;
            assert_eq!(stage.finish(&operation).await, OperationStatus::Completed);
        }
        stage
    }

    fn urls(&self) -> Vec<String> {
        self.cluster
            .nodes
            .iter()
            .map(|node| format!("{}/default/", node.url))
            .collect()
    }

    /// A client of a node that is in this group.
    fn client(&self, group: usize) -> Client {
        let number = if self.layout == Layout::SharedNodes {
            0
        } else {
            group
        };
        self.cluster.nodes[number].client()
    }

    async fn try_to_start(&self, id: OperationId) -> Result<Operation, String> {
        let target = (self.layout == Layout::SeparateProcesses).then(|| self.client(1 - self.owner));
        let request = StartMove {
            target_url: target.as_ref().map(|target| target.root().to_owned()),
            ..StartMove::to(group(1 - self.owner))
        };
        match self
            .client(self.owner)
            .start_move(target.as_ref(), &database(), id, &request)
            .await
        {
            Ok(Started::Recorded(operation)) => Ok(*operation),
            other => Err(format!("{other:?}")),
        }
    }

    async fn start_move(&self, id: OperationId) -> Operation {
        persistently("the move starts", async || self.try_to_start(id).await).await
    }

    /// Waits for the end of a move, and checks that exactly one group serves the database then.
    async fn finish(&mut self, operation: &Operation) -> OperationStatus {
        let source = self.client(self.owner);
        let ended = persistently("the move ends", async || {
            match source.get_operation(&database(), operation.id).await {
                Ok(now) if now.status != OperationStatus::Running => Ok(now),
                other => Err(other),
            }
        });
        let Operation { status, reason, .. } = ended.await;
        if let Some(reason) = reason {
            println!("the move says: {reason}");
        }
        if status == OperationStatus::Completed {
            self.owner = 1 - self.owner;
        }
        persistently("exactly one group serves it", async || {
            let mut counts = [0; 2];
            for (index, count) in counts.iter_mut().enumerate() {
                let found = self.client(index).get_group(&group(index)).await;
                *count = found.map_err(|error| error.to_string())?.databases;
            }
            let found = self.client(self.owner).get_database(&database()).await;
            let state = found.map_err(|error| error.to_string())?.state;
            let is_settled =
                (counts[self.owner], counts[1 - self.owner], state) == (1, 0, DatabaseState::Active);
            is_settled.then_some(()).ok_or(format!("{counts:?} {state:?}"))
        })
        .await;
        status
    }

    /// Restarts a node with an order to its failpoints, and makes it the leader of a group.
    async fn arm(&mut self, number: usize, of_group: usize, order: (&'static str, &str)) {
        let node = &mut self.cluster.nodes[number];
        node.terminate().await;
        node.orders = vec![(order.0, format!("{}:1", order.1))];
        self.cluster.repair().await;
        self.cluster.nodes[number].orders.clear();
        let client = self.cluster.nodes[number].client();
        let id = node_id(&client).await;
        persistently("it leads", async || {
            client.change_leader(&group(of_group), id).await
        })
        .await;
    }

    async fn revive_after_its_kill(&mut self, number: usize, down: Duration) {
        let node = &mut self.cluster.nodes[number];
        persistently(
            "the node dies",
            async || if node.is_running() { Err(()) } else { Ok(()) },
        )
        .await;
        node.kill();
        tokio::time::sleep(down).await;
        node.start();
    }

    /// One move, during which a leader is killed at `step`.
    async fn move_with_kill(
        &mut self,
        (side, step): (Side, &str),
        victim: usize,
        down: Duration,
    ) -> OperationStatus {
        let of_group = if side == Side::Source {
            self.owner
        } else {
            1 - self.owner
        };
        let victim = if self.layout == Layout::SharedNodes {
            victim
        } else {
            of_group
        };
        self.arm(victim, of_group, ("ORION_DIE_AT", step)).await;
        let id = OperationId::new_v4();
        // The kill may come before the answer. The same request is then repeated after the restart.
        let deadline = Instant::now() + TIMEOUT;
        while self.try_to_start(id).await.is_err() && self.cluster.nodes[victim].is_running() {
            assert!(Instant::now() < deadline, "the move does not start");
        }
        self.revive_after_its_kill(victim, down).await;
        self.cluster.wait_until_ready().await;
        let operation = self.start_move(id).await;
        let status = self.finish(&operation).await;
        println!("{:?}: killed at {step}: {status:?}", self.layout);
        status
    }
}

/// Runs `faults` while the checkers' clients use the database, and then runs the checkers.
async fn under_checkers(layout: Layout, seed: u64, faults: impl AsyncFnOnce(&mut Stage)) {
    let dir = tempfile::tempdir().expect("a folder");
    let mut stage = Stage::start(dir.path(), layout).await;
    let urls = stage.urls();
    let lists = lists::Checker::begin(&urls, Instant::now()).await;
    let accounts = accounts::Checker::begin(&urls).await;
    let retries = retries::Checker::begin(&urls).await;
    let sessions = sessions::Checker::begin(&urls).await;
    let stop = CancellationToken::new();
    let faults = async {
        faults(&mut stage).await;
        surely(&urls, "PRAGMA user_version = 1").await;
        stop.cancel();
    };
    tokio::join!(
        faults,
        lists.run(seed, &stop),
        accounts.run(seed, &stop),
        retries.run(seed, &stop),
        sessions.run(seed, &stop),
    );
    lists.check(&urls).await;
    accounts.check(&urls).await;
    retries.check(&urls).await;
    sessions.check();
    if layout == Layout::SharedNodes {
        same_everywhere::check_pages(&urls).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_move_survives_the_kill_of_a_leader_at_each_step() {
    let (mut rng, _) = seeded(1);
    under_checkers(Layout::SharedNodes, rng.random(), async |stage| {
        for step in STEPS {
            let status = stage
                .move_with_kill(step, rng.random_range(0..3), Duration::ZERO)
                .await;
            assert_eq!(status, OperationStatus::Completed, "after a kill at {step:?}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_move_between_processes_survives_the_kill_of_either_at_each_step() {
    let (mut rng, _) = seeded(1);
    under_checkers(Layout::SeparateProcesses, rng.random(), async |stage| {
        for step in STEPS {
            let status = stage.move_with_kill(step, 0, Duration::ZERO).await;
            assert_eq!(status, OperationStatus::Completed, "after a kill at {step:?}");
        }
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_source_that_is_killed_while_it_takes_the_database_back_keeps_it() {
    under_checkers(Layout::SeparateProcesses, 1, async |stage| {
        stage
            .arm(0, 0, ("ORION_DIE_AT", "move::after_cancel_claim"))
            .await;
        stage.arm(1, 1, ("ORION_STOP_AT", "move::before_claim")).await;
        let (operation, source) = (stage.start_move(OperationId::new_v4()).await, stage.client(0));
        let is_released = async || match source.get_operation(&database(), operation.id).await {
            Ok(now) if now.phase == MovePhase::Switching => Ok(()),
            other => Err(other),
        };
        persistently("the source releases it", is_released).await;
        // The kill may cut the answer off.
        let _ = source
            .cancel_operation(&database(), operation.id, &CancelOperation::default())
            .await;
        stage.revive_after_its_kill(0, Duration::ZERO).await;
        // The target may not have reached its failpoint when it is first woken.
        let target = stage.client(1).within(Duration::from_millis(200));
        persistently("the target gives up", async || {
            stage.cluster.nodes[1].wake();
            match target.get_operation(&database(), operation.id).await {
                Ok(now) if now.status == OperationStatus::Failed => Ok(()),
                other => Err(other),
            }
        })
        .await;
        assert_eq!(stage.finish(&operation).await, OperationStatus::Cancelled);
    })
    .await;
}

/// A round is one move with one kill. Every ten rounds get new groups, and the checkers run after them.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn moves_survive_kills_at_random_steps() {
    let (mut rng, rounds) = seeded(20);
    for (batch, first) in (0..rounds).step_by(10).enumerate() {
        let layout = [Layout::SharedNodes, Layout::SeparateProcesses][batch % 2];
        under_checkers(layout, rng.random(), async |stage| {
            for round in first..rounds.min(first + 10) {
                print!("round {round}: ");
                let step = STEPS[rng.random_range(0..STEPS.len())];
                // Now and then the node stays down for longer than a source waits for its target.
                let down_ms = if rng.random_ratio(1, 12) {
                    11_000
                } else {
                    rng.random_range(0..1000)
                };
                stage
                    .move_with_kill(step, rng.random_range(0..3), Duration::from_millis(down_ms))
                    .await;
            }
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_is_created_on_a_running_cluster_with_roles_and_priorities() {
    let dir = tempfile::tempdir().expect("a folder");
    let environment = Environment {
        more: "topology: {region: north}\n".into(),
        ..Environment::default()
    };
    let mut cluster = Cluster::start_on(environment, dir.path(), 3).await;
    let mut ids = Vec::new();
    for node in &cluster.nodes {
        ids.push(node_id(&node.client()).await);
    }
    let members = [format!("{}:voter:2", ids[0]), format!("{}:voter:1", ids[1])];
    let create = [
        "groups",
        "create",
        SECOND,
        "--member",
        &members[0],
        "--member",
        &members[1],
    ];
    cluster.nodes[2].db(&create).await;
    let shows = async |cluster: &Cluster, leader: usize, role: Role| {
        let client = cluster.nodes[2].client();
        let is_so = async || {
            let found = client
                .get_group(&group(1))
                .await
                .map_err(|error| error.to_string())?;
            let third = found.members.iter().find(|member| member.node == ids[2]);
            let is_so = found.leader == Some(ids[leader]) && third.is_some_and(|member| member.role == role);
            is_so.then_some(()).ok_or(format!("{found:?}"))
        };
        persistently("the roles and the leader are as asked", is_so).await;
    };
    shows(&cluster, 1, Role::ReadReplica).await;
    let urls: Vec<String> = cluster.nodes.iter().map(|node| node.url.clone()).collect();
    surely(&urls, "CREATE TABLE t AS SELECT 1 AS x").await;
    cluster.nodes[2]
        .db(&["move", "default", "--target-group", SECOND])
        .await;
    cluster.nodes[0]
        .db(&[
            "groups",
            "add-member",
            SECOND,
            &ids[2].to_string(),
            "--priority",
            "0",
        ])
        .await;
    shows(&cluster, 2, Role::Voter).await;

    cluster.nodes.iter_mut().for_each(|node| node.kill());
    cluster.repair().await;
    shows(&cluster, 2, Role::Voter).await;
    assert_eq!(surely(&urls, "SELECT x FROM t").await.rows.len(), 1);
    let found = at(&urls[1]).get_database(&database()).await.expect("there");
    assert_eq!(found.group, group(1));
    let views = [format!("{}/_orion/", urls[0])];
    let shows_all = async || {
        let nodes = surely(&views, "SELECT * FROM placement_nodes WHERE region = 'north'")
            .await
            .rows;
        (nodes.len() == 3).then_some(()).ok_or(nodes)
    };
    persistently("every node has reported its topology", shows_all).await;
}
