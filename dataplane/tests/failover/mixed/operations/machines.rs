//! The faults of machines, networks and stores. Each strikes under busy writers, and ends before the next
//! operation.

use crate::mixed::model::Database;
use crate::mixed::world::World;
use crate::s3::FaultRates;
use futures::future::join_all;
use orion_simulator::control::{Machine, Simulation};
use rand::RngExt;
use rand::seq::IndexedRandom;
use rustix::process::Signal;
use std::ops::Range;
use std::time::Duration;
use tokio::time::sleep;

/// How long a fault lasts, in milliseconds. It may outlast an election and the deadline of a commit.
const DURATION_MS: Range<u64> = 50..6000;

/// Whom a fault strikes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Scope {
    Member(usize),
    Server,
    /// All servers, and a `file://` store with them.
    Root,
}

/// Makes the writers busy with one database. Returns its server, and a scope around that.
async fn aim(world: &mut World) -> (usize, Scope) {
    let database = world.pick(Database::is_live);
    world
        .writers
        .set_busy(database.as_ref().map(|database| database.id));
    sleep(Duration::from_millis(world.rng.random_range(0..150))).await;
    let member = Scope::Member(world.rng.random_range(0..world.setup.members));
    let scope = *[member, member, Scope::Server, Scope::Root]
        .choose(&mut world.rng)
        .expect("a scope");
    (database.map_or(0, |database| database.place.server), scope)
}

impl Scope {
    /// The indexes of the servers and of their nodes.
    fn nodes(self, world: &World, victim: usize) -> Vec<(usize, usize)> {
        let all = (0..world.servers.len())
            .flat_map(|server| (0..world.setup.members).map(move |node| (server, node)));
        Vec::from_iter(all.filter(|(server, node)| match self {
            Scope::Member(member) => (*server, *node) == (victim, member),
            Scope::Server => *server == victim,
            Scope::Root => true,
        }))
    }
}

async fn recover(world: &mut World) {
    join_all(world.servers.iter_mut().map(|server| server.recover())).await;
    world.await_fleet().await;
    for database in world.model.live() {
        world.server_of(database).durable_rows(&database.name).await;
    }
    world.writers.set_busy(world.moving());
}

pub async fn cut_power(world: &mut World) {
    if !world.has_disks {
        return;
    }
    let (victim, scope) = aim(world).await;
    world.note(format_args!("cut the power of {scope:?} at server {victim}"));
    let nodes = scope.nodes(world, victim);
    // All lose their power at the same moment.
    for (server, node) in &nodes {
        world.servers[*server].site.nodes[*node].signal(Signal::KILL);
    }
    for (server, node) in nodes {
        world.servers[server].site.nodes[node].cut_power();
    }
    if let Some(store) = world.root.disk.as_ref().filter(|_| scope == Scope::Root) {
        store.cut_power();
    }
    recover(world).await;
}

pub async fn pause(world: &mut World) {
    let (victim, scope) = aim(world).await;
    let duration = Duration::from_millis(world.rng.random_range(DURATION_MS));
    world.note(format_args!(
        "pause {scope:?} at server {victim} for {duration:?}"
    ));
    let signal = |signal| {
        for (server, node) in scope.nodes(world, victim) {
            world.servers[server].site.nodes[node].signal(signal);
        }
    };
    signal(Signal::STOP);
    sleep(duration).await;
    signal(Signal::CONT);
    recover(world).await;
}

/// Cuts nodes off from the others, in one direction or in both. Clients and the store still reach them.
pub async fn partition(world: &mut World) {
    let Some(simulation) = Simulation::current() else {
        return;
    };
    let (victim, scope) = aim(world).await;
    let duration = Duration::from_millis(world.rng.random_range(DURATION_MS));
    let direction = *["from", "to", "from and to"]
        .choose(&mut world.rng)
        .expect("a direction");
    world.note(format_args!(
        "cut the links {direction} {scope:?} at server {victim} for {duration:?}"
    ));
    let machines = |scope: Scope| -> Vec<Machine> {
        let nodes = scope.nodes(world, victim).into_iter();
        Vec::from_iter(nodes.filter_map(|(server, node)| world.servers[server].site.nodes[node].machine))
    };
    let victims = machines(scope);
    for other in machines(Scope::Root) {
        let is_across =
            |victim: &&Machine| **victim != other && (scope == Scope::Root || !victims.contains(&other));
        for victim in victims.iter().filter(is_across) {
            if direction.starts_with("from") {
                simulation.cut(*victim, other);
            }
            if direction.ends_with("to") {
                simulation.cut(other, *victim);
            }
        }
    }
    sleep(duration).await;
    simulation.heal();
    recover(world).await;
}

/// Makes a server's store throttle, fail, dawdle or lose its replies.
pub async fn disturb_store(world: &mut World) {
    let (victim, _) = aim(world).await;
    let duration = Duration::from_millis(world.rng.random_range(DURATION_MS));
    let mut rates = FaultRates::default();
    let kinds = [
        &mut rates.throttled,
        &mut rates.failed,
        &mut rates.slow,
        &mut rates.lost_reply,
    ];
    let kind = kinds
        .into_iter()
        .nth(world.rng.random_range(0..4))
        .expect("a fault");
    *kind = *[300, 1000].choose(&mut world.rng).expect("a rate");
    world.note(format_args!(
        "give the store of server {victim} {rates:?} for {duration:?}"
    ));
    world.servers[victim].site.store.make(rates);
    sleep(duration).await;
    world.servers[victim].calm_store();
    recover(world).await;
}
