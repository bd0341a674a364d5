//! The operations that make databases act: schedules, sagas and transactions across databases.

use super::databases::{create_in, undrop_this};
use super::groups::move_to;
use crate::actions::Api;
use crate::mixed::model::{Database, Place};
use crate::mixed::world::{PAIRED, World};
use crate::site::eventually;
use orion_api::Value;
use orion_api::admin::OperationId;
use rand::RngExt;
use rand::seq::IndexedRandom;
use serde_json::{Value as Json, json};
use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const CREATE: &str = "CREATE TABLE IF NOT EXISTS acted (id)";

/// Writes a row each by a schedule, a saga and a transaction. The database keeps a schedule that is not due.
pub async fn act(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    let others = world
        .covered_by(database.place.server)
        .filter(|it| it.id != database.id);
    let all = Vec::from_iter([&database].into_iter().chain(others.take(1)));
    world.note(format_args!("act in {database} and {} other", all.len() - 1));
    let (server, name, id) = (world.server_of(&database), &database.name, OperationId::new_v4());
    for it in &all {
        server.value(&it.name, CREATE).await;
    }
    let (api, insert) = (server.api(), [format!("INSERT INTO acted VALUES ('{id}')")]);
    let parts = Vec::from_iter(
        all.iter()
            .map(|it| json!({"database": it.name, "statements": insert})),
    );
    for (path, body) in [
        ("procedures/act".to_owned(), json!({"statements": insert})),
        (
            "schedules/later".to_owned(),
            json!({"procedure": "act", "at": "2999-01-01T00:00:00Z"}),
        ),
        (
            format!("schedules/{id}"),
            json!({"procedure": "act", "at": "2001-01-01T00:00:00Z"}),
        ),
        (format!("sagas/{id}"), json!({"steps": parts})),
    ] {
        eventually(&path, async || {
            api.send(&format!("PUT /{name}/{path}"), &body).await
        })
        .await;
    }
    api.until(&format!("/{name}/schedules/{id}"), |it| it["state"] == "done")
        .await;
    api.until(&format!("/{name}/sagas/{id}"), |it| it["state"] == "completed")
        .await;
    let commit = async || match api
        .send("POST /v1/transaction", json!({"databases": parts}))
        .await
    {
        Ok(_) => Ok(1),
        Err(error) if world.remote.is_some() && error.contains("another object-store root") => Ok(0),
        Err(error) => Err(error),
    };
    let committed = eventually("the transaction ends", commit).await;
    for (it, rows) in all.iter().zip([2, 1]) {
        let count = server
            .value(&it.name, &format!("SELECT count(*) FROM acted WHERE id = '{id}'"))
            .await;
        assert_eq!(count, Value::Integer(rows + committed), "{it}");
    }
    call_as_user(world, &database, &id.to_string()).await;
}

/// A user's token reads the rows of its claim through an exposed procedure, and may call no other.
async fn call_as_user(world: &World, database: &Database, user: &str) {
    let (server, name) = (world.server_of(database), &database.name);
    let Some(api) = server.api_of_user(database, user) else {
        return;
    };
    let statements = ["SELECT DISTINCT id FROM acted WHERE id = :user"];
    let mine = json!({"statements": statements, "exposed": true, "claims": {"user": "sub"}});
    let path = format!("/{name}/procedures/mine");
    eventually(&path, async || {
        server.api().send(&format!("PUT {path}"), &mine).await
    })
    .await;
    let called = eventually(&path, async || api.send(&format!("POST {path}"), "{}").await).await;
    assert_eq!(called["results"][0]["rows"], json!([[user]]), "{database}");
    eventually("another procedure is refused", async || {
        match api.send(&format!("POST /{name}/procedures/act"), "{}").await {
            Ok(reply) => panic!("{database} has run a procedure that is not exposed: {reply}"),
            Err(error) => error.contains("does not allow").then_some(()).ok_or(error),
        }
    })
    .await;
}

/// So many live databases in `wanted` places. The missing ones are created.
async fn several<const N: usize>(world: &mut World, wanted: impl Fn(&Place) -> bool) -> [Database; N] {
    let mut chosen: Vec<Database> = Vec::new();
    while chosen.len() < N {
        let is_new = |database: &Database| chosen.iter().all(|other| other.id != database.id);
        let database = match world.pick(|it| it.is_live() && wanted(&it.place) && is_new(it)) {
            Some(database) => database,
            None => {
                let place = world.pick_place(&wanted);
                create_in(world, place).await
            }
        };
        chosen.push(database);
    }
    std::array::from_fn(|index| chosen[index].clone())
}

/// Moves the home or a participant of a saga that has done its first step, and whose second step may fail.
///
/// Outside a fleet, the move can separate the databases. The saga may then wait with an error until the
/// others have followed. It must end with both steps or with none.
pub async fn move_during_saga(world: &mut World) {
    let (is_fleet, server) = (world.is_fleet, world.pick_server());
    let all: [Database; 3] = several(world, |place| is_fleet || place.server == server).await;
    let ([home, first, second], id) = (&all, OperationId::new_v4());
    let fails = world.rng.random_bool(0.5);
    world.note(format_args!(
        "start a saga in {home} over {first} and {second}; it fails: {fails}"
    ));
    for database in [first, second] {
        world.server_of(database).value(&database.name, CREATE).await;
    }
    let step = |database: &Database, rows: u8| {
        json!({
            "database": database.name,
            "statements": [{"sql": format!("INSERT INTO acted SELECT '{id}' LIMIT {rows}"), "must_change": 1}],
            "compensation": [format!("DELETE FROM acted WHERE id = '{id}'")],
        })
    };
    let saga = json!({"steps": [step(first, 1), step(second, u8::from(!fails))]});
    let path = format!("/{}/sagas/{id}", home.name);
    run_at(world, second, "block --writes --reason saga").await;
    api_of(world, home).ok(&format!("PUT {path}"), saga).await;
    api_of(world, home)
        .until(&path, |saga| saga["applied_steps"] == 1)
        .await;

    let moved = *[home, home, first, second]
        .choose(&mut world.rng)
        .expect("a database");
    let target = world.pick_place(|place| place.server != moved.place.server);
    move_to(world, moved, target.clone()).await;
    run_at(world, second, "unblock").await;
    let has_ended = |saga: &Json| saga["state"] == "completed" || saga["state"] == "compensated";
    if !is_fleet {
        let route = format!("GET {path}?wait_ms=1500");
        let saga = api_of(world, home).ok(&route, "").await;
        assert!(
            has_ended(&saga) || saga["error"].is_string(),
            "the saga does not say why it waits: {saga}"
        );
        for database in all.iter().filter(|database| database.id != moved.id) {
            move_to(world, database, target.clone()).await;
        }
    }
    let saga = api_of(world, home).until(&path, has_ended).await;
    assert_eq!(
        saga["state"],
        if fails { "compensated" } else { "completed" },
        "{saga}"
    );
    for database in [first, second] {
        let count = format!("SELECT count(*) FROM acted WHERE id = '{id}'");
        let count = world
            .present_server_of(database)
            .value(&database.name, &count)
            .await;
        assert_eq!(
            count,
            Value::Integer(i64::from(!fails)),
            "the rows of {database} after {saga}"
        );
    }
}

fn api_of(world: &World, database: &Database) -> Api {
    world.present_server_of(database).api()
}

async fn run_at(world: &World, database: &Database, command: &str) {
    let command = format!("{command} {}", database.name);
    world
        .present_server_of(database)
        .site
        .db(&command)
        .await
        .expect(&command);
}

/// Drops and undrops a database while transactions write to it and to another one. Each transaction must then
/// be in both or in neither.
pub async fn drop_during_transactions(world: &mut World) {
    // A database with a standby in another root takes no such transactions.
    let followed = world.remote.as_ref().map(|remote| remote.source.clone());
    let is_fleet = world.is_fleet;
    let is_suitable =
        |place: &Place| Some(place) != followed.as_ref() && (is_fleet || place.server == PAIRED);
    let both: [Database; 2] = several(world, is_suitable).await;
    let [dropped, kept] = &both;
    world.note(format_args!("drop {dropped} during transactions with {kept}"));
    let pause = Duration::from_millis(world.rng.random_range(0..100));
    let (api, client) = (api_of(world, kept), &world.server_of(dropped).client);
    let (rows, acknowledged) = (RefCell::new(BTreeSet::new()), Cell::new(0));
    let stop = CancellationToken::new();
    let transact = async {
        while !stop.is_cancelled() {
            let row = world.writers.next_row();
            rows.borrow_mut().insert(row);
            acknowledged.set(acknowledged.get() + usize::from(insert_into_both(&api, &both, row).await));
        }
    };
    let drop = async {
        let _stop = stop.clone().drop_guard();
        eventually("a transaction commits", async || {
            (acknowledged.get() > 0).then_some(()).ok_or(())
        })
        .await;
        sleep(pause).await;
        eventually("the drop is accepted", async || {
            client.drop_database_by_id(&dropped.name, dropped.id).await
        })
        .await
    };
    let ((), tombstone) = tokio::join!(transact, drop);
    world.model.drop(dropped.id, tombstone);
    world.aim_writers(|_| true).await;

    let dropped = world.model.get_mut(dropped.id).clone();
    let undropped = undrop_this(world, &dropped).await;
    let rows = rows.into_inner();
    let parts = async |database: &Database| {
        let found = world.server_of(database).rows(&database.name).await;
        BTreeSet::from_iter(found.into_iter().filter(|row| rows.contains(row)))
    };
    assert_eq!(
        parts(&undropped).await,
        parts(kept).await,
        "the transactions of {dropped} and {kept}"
    );
}

/// Returns whether the transaction was acknowledged.
async fn insert_into_both(api: &Api, both: &[Database; 2], row: i64) -> bool {
    let insert = [format!("INSERT INTO ledger (n) VALUES ({row})")];
    let parts = both
        .each_ref()
        .map(|database| json!({"database": database.name, "statements": insert}));
    both.iter().for_each(|database| database.ledger.begin(row));
    let committed = api
        .send("POST /v1/transaction", json!({"databases": parts}))
        .await;
    match &committed {
        Ok(_) => both.iter().for_each(|database| database.ledger.acknowledge(row)),
        Err(_) => sleep(Duration::from_millis(20)).await,
    }
    committed.is_ok()
}
