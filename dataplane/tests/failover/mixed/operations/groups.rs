//! The operations that move databases, and that end or lose groups and servers.

use super::databases::create_in;
use super::{Operation, named, overlapping};
use crate::mixed::listings::Way;
use crate::mixed::model::{Database, Place};
use crate::mixed::world::{PAIRED, World};
use crate::site::{eventually, until};
use futures::future::join_all;
use orion_api::admin::{self, ChangePlacement, Group, OperationId, OperationStatus, StartMove, Takeover};
use orion_api::client::Started;
use orion_core::clock::now_ms;
use rand::RngExt;
use std::time::Duration;
use tokio::time::sleep;

pub async fn kill(world: &mut World) {
    let server = world.pick_server();
    sleep(Duration::from_millis(world.rng.random_range(0..150))).await;
    restart(world, server).await;
}

pub async fn restart(world: &mut World, server: usize) {
    world.note(format_args!("kill server {server}"));
    world.servers[server].site.kill();
    world.servers[server].recover().await;
}

/// A live database of a group. It is created if the group has none.
pub async fn database_in(world: &mut World, place: &Place) -> Database {
    match world.pick(|it| it.is_live() && it.place == *place) {
        Some(database) => database,
        None => create_in(world, place.clone()).await,
    }
}

/// The two groups of one server, in any order.
fn pair(world: &mut World) -> [Place; 2] {
    let source = world.pick_place(|it| it.server == PAIRED);
    let target = world.pick_place(|it| it.server == PAIRED && *it != source);
    [source, target]
}

pub async fn move_within_server(world: &mut World) {
    let meanwhile = overlapping(world);
    move_during(world, meanwhile).await;
}

pub async fn move_and_drop(world: &mut World) {
    move_during(world, Some(named("drop"))).await;
}

async fn move_during(world: &mut World, meanwhile: Option<&Operation>) {
    let [source, target] = pair(world);
    let database = database_in(world, &source).await;
    let started = start_move(world, &database, &target).await;
    if let Some(operation) = meanwhile {
        world.perform(operation).await;
    }
    finish_move(world, &database, target, &started).await;
}

/// Moves a database to the other server, while the writers keep its old URL. Either server may be killed.
pub async fn move_to_other_server(world: &mut World) {
    let source = world.pick_place(|_| true);
    let target = world.pick_place(|it| it.server != source.server);
    let database = database_in(world, &source).await;
    let started = start_move(world, &database, &target).await;
    if world.rng.random_ratio(1, 3) {
        sleep(Duration::from_millis(world.rng.random_range(0..200))).await;
        let victim = world.rng.random_range(0..2);
        restart(world, victim).await;
    } else {
        let is_listed_on = async |server: usize| {
            let listing = Way::WHOLE.read(server, &world.servers[server].client).await;
            listing.expect("a listing").ids.contains(&database.id)
        };
        eventually("the database leaves", async || {
            match is_listed_on(source.server).await {
                true => Err("the source lists it"),
                false => Ok(()),
            }
        })
        .await;
        assert!(
            is_listed_on(target.server).await,
            "neither server lists {database}"
        );
    }
    finish_move(world, &database, target, &started).await;
}

/// Moves a database, and makes its writers follow.
pub async fn move_to(world: &mut World, database: &Database, target: Place) {
    let started = start_move(world, database, &target).await;
    finish_move(world, database, target, &started).await;
    world.aim_writers(|_| true).await;
}

async fn start_move(world: &World, database: &Database, target: &Place) -> admin::Operation {
    world.note(format_args!("move {database} to {}", target.group));
    world.set_moving(Some(database.id));
    let remote = (target.server != database.place.server).then(|| &world.servers[target.server].client);
    let remote = remote.filter(|_| !world.is_fleet);
    let request = StartMove {
        target_url: remote.map(|client| client.root().to_owned()),
        ..StartMove::to(target.group.clone())
    };
    let source = &world.server_of(database).client;
    // Other servers learn of the end of a drain from the group's next report.
    let is_drained =
        |it: &admin::Refusal| world.is_fleet && it.reason == admin::RefusalReason::NotSchedulable;
    let start = async || match source
        .start_move(remote, &database.name, OperationId::new_v4(), &request)
        .await
    {
        Ok(Started::Recorded(operation)) => Ok(*operation),
        Ok(Started::Refused(refusals)) if refusals.iter().all(is_drained) => Err(refusals),
        other => panic!("the move of {database} did not start: {other:?}"),
    };
    crate::site::eventually("the move starts", start).await
}

async fn finish_move(world: &mut World, database: &Database, target: Place, started: &admin::Operation) {
    let source = &world.server_of(database).client;
    let read = async || source.get_operation(&database.name, started.id).await;
    let ended = until("the move ends", read, |it| it.status != OperationStatus::Running).await;
    world.set_moving(None);
    let modelled = world.model.get_mut(database.id);
    if modelled.is_live() {
        assert_eq!(ended.status, OperationStatus::Completed, "{ended:?}");
        modelled.place = target;
    }
}

pub async fn drain(world: &mut World) {
    let [source, target] = pair(world);
    empty(world, &source, &target).await;
    let stop = ChangePlacement {
        drain: Some(false),
        ..ChangePlacement::default()
    };
    let client = &world.servers[PAIRED].client;
    client
        .change_placement(&source.group, &stop)
        .await
        .expect("the drain stops");
}

/// Drains a group into another one of its server, and performs another operation meanwhile.
async fn empty(world: &mut World, source: &Place, target: &Place) {
    let database = database_in(world, source).await;
    world.note(format_args!("drain {} into {}", source.group, target.group));
    let change = ChangePlacement {
        drain: Some(true),
        standby_targets: Some(vec![target.group.clone()]),
        concurrent_moves: Some(world.rng.random_range(1..4)),
        ..ChangePlacement::default()
    };
    let client = world.servers[source.server].client.clone();
    world.draining = Some(source.group.clone());
    world.set_moving(Some(database.id));
    client
        .change_placement(&source.group, &change)
        .await
        .expect("a drain");
    if let Some(operation) = overlapping(world) {
        world.perform(operation).await;
    }
    let is_empty = |it: &Group| it.drain.as_ref().is_some_and(|drain| drain.remaining == 0);
    until(
        "the drain ends",
        async || client.get_group(&source.group).await,
        is_empty,
    )
    .await;
    world.set_moving(None);
    world.draining = None;
    world.model.pass(source, target, Database::is_live);
}

/// Drains and ends the group that was created at run time, and creates another in its place.
pub async fn end(world: &mut World) {
    let [home, ending] = [0, 1].map(|index| Place {
        server: PAIRED,
        group: world.servers[PAIRED].groups[index].clone(),
    });
    empty(world, &ending, &home).await;
    world.note(format_args!("end {}", ending.group));
    let next = world.new_group_name();
    let server = &mut world.servers[PAIRED];
    let end = async || server.client.end_group(&ending.group).await;
    until("the group ends", end, |it| it.ended).await;
    server.create_group(&next).await;
    server.groups[1] = next;
    server.has_ended_group = true;
    world.model.pass(&ending, &home, |_| true);
    world.await_fleet().await;
}

/// Destroys a server under its writers. The other server takes over, and a new one replaces the lost one.
pub async fn takeover(world: &mut World) {
    let lost = world.rng.random_range(0..2);
    take_over(world, lost).await;
    world.replace_server(lost).await;
}

/// Destroys a server under its writers, and has a group of the other one take over.
pub async fn take_over(world: &mut World, lost: usize) {
    let taker = world.pick_place(|it| it.server != lost);
    let mut promoted = Vec::new();
    // A promotion names a database, so each group needs one.
    for place in world.places().iter().filter(|it| it.server == lost) {
        promoted.push(database_in(world, place).await);
    }
    world.note(format_args!("lose server {lost} to {}", taker.group));
    let safe_until_ms = destroy(world, lost).await;
    let takeovers = join_all(promoted.iter().map(|it| promote(world, it, &taker))).await;
    for (Database { place, .. }, takeover) in promoted.iter().zip(takeovers) {
        let since_ms = takeover.complete_until_ms.unwrap_or(0).max(safe_until_ms);
        // A database at the level `archive` may lose nothing.
        for database in world
            .model
            .live()
            .filter(|it| it.place == *place && it.durability.is_none())
        {
            let rows = world.servers[taker.server].rows(&database.name).await;
            database.ledger.accept_loss(since_ms, &rows);
        }
        world.model.pass(place, &taker, |_| true);
    }
}

/// Returns a time before which the archive has everything. Only rows are written after it.
pub async fn destroy(world: &mut World, server: usize) -> u64 {
    let is_elsewhere = |it: &Database| it.place.server != server;
    world.aim_writers(is_elsewhere).await;
    world.servers[server].site.archived().await;
    let safe_until_ms = now_ms();
    world.aim_writers(|_| true).await;
    sleep(Duration::from_millis(world.rng.random_range(0..700))).await;
    world.servers[server].lost.cancel();
    world.servers[server].site.destroy();
    world.aim_writers(is_elsewhere).await;
    safe_until_ms
}

async fn promote(world: &World, database: &Database, taker: &Place) -> Takeover {
    let server = &world.servers[taker.server];
    let command = format!("promote {} --target-group {} --force", database.name, taker.group);
    server.site.db(&command).await.expect("a promotion");
    let is_done =
        |it: &Takeover| it.source_group == database.place.group && it.status == OperationStatus::Completed;
    let read = async || server.client.get_group(&taker.group).await;
    let group = until("the takeover ends", read, |it| it.takeovers.iter().any(is_done)).await;
    group.takeovers.into_iter().find(is_done).expect("the takeover")
}
