//! The operations that create, copy and drop one database.

use crate::mixed::ledger::{self, Ledger};
use crate::mixed::model::{Database, Place, State};
use crate::mixed::world::World;
use crate::mixed::{LARGE_MARKER, protocols};
use crate::site::{eventually, until, value};
use orion_api::admin::{
    self, ChangeDatabase, CreateDatabase, DatabaseState, JobPhase, OperationId, RemainderKind,
    RestoreInPlace, RestoreSource, StartRestore,
};
use orion_api::client::{Client, SqlOptions};
use orion_api::error::ErrorBody;
use orion_api::{Code, DatabaseName};
use orion_core::clock::now_ms;
use rand::RngExt;
use std::time::Duration;
use tokio::time::sleep;

pub async fn create(world: &mut World) {
    let place = world.pick_place(|_| true);
    let database = create_in(world, place).await;
    protocols::write_to(world, &database).await;
}

pub async fn create_in(world: &mut World, place: Place) -> Database {
    create_named(world, world.model.free_name(), place).await
}

pub async fn create_named(world: &mut World, name: DatabaseName, place: Place) -> Database {
    let request = creation(name, &place);
    world.note(format_args!("create {} in {}", request.name, place.group));
    let server = &world.servers[place.server];
    let created = server.client.create_database(&request).await.expect("a create");
    server.value(&request.name, ledger::CREATE).await;
    let database = world.model.add(created, place, Ledger::default());
    world.aim_writers(|_| true).await;
    database
}

/// Creates a database without naming a group, and finds it through the other server if there is a fleet.
pub async fn place(world: &mut World) {
    let (request, asked) = (
        CreateDatabase::named(world.model.free_name()),
        world.rng.random_range(0..2),
    );
    world.note(format_args!("place {} at server {asked}", request.name));
    let created = world.servers[asked]
        .site
        .admin()
        .create_database(&request)
        .await
        .expect("a create");
    let place = world.pick_place(|it| it.group == created.group);
    let entrance = &world.servers[place.server ^ usize::from(world.is_fleet)];
    entrance.value(&request.name, ledger::CREATE).await;
    if world.is_fleet {
        let explained = entrance
            .site
            .admin()
            .explain(&request.name)
            .await
            .expect("an explanation");
        assert_eq!(
            (explained.cause, explained.pinned),
            (Some(admin::PlacementCause::Placed), false)
        );
    }
    world.model.add(created, place, Ledger::default());
}

fn creation(name: DatabaseName, place: &Place) -> CreateDatabase {
    CreateDatabase {
        group: Some(place.group.clone()),
        idempotency_key: Some(OperationId::new_v4().to_string()),
        ..CreateDatabase::named(name)
    }
}

/// Commits transactions that go to the object store, while the database's writers go on.
pub async fn commit_large(world: &mut World) {
    if let Some(database) = world.pick(Database::is_live) {
        commit_large_to(world, &database).await;
    }
}

pub async fn commit_large_to(world: &World, database: &Database) {
    world.note(format_args!("commit large transactions to {database}"));
    let (server, name) = (world.server_of(database), &database.name);
    let fill = format!(
        "CREATE TABLE ballast AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n LIMIT 300) \
                SELECT i, CAST('{LARGE_MARKER}' || randomblob(1000) AS BLOB) AS filler FROM n"
    );
    server.value(name, &fill).await;
    server.value(name, "UPDATE ballast SET i = i + 1").await;
    let sum = server.value(name, "SELECT sum(i) FROM ballast").await;
    assert_eq!(sum, orion_api::Value::Integer(45_450), "{database}");
    server.value(name, "DROP TABLE ballast").await;
}

/// Lets a database grow beyond the limit of packs and shrink again, with flushes at each size.
pub async fn resize(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    world.note(format_args!("resize {database}"));
    let server = world.server_of(&database);
    let name = &database.name;
    let rewrite = async || {
        for _ in 0..4 {
            server
                .value(
                    name,
                    "UPDATE padding SET filler = randomblob(30000) WHERE rowid = 1",
                )
                .await;
            // A record stays in the overlay, even if the next commit replaces the pages.
            let keyed = SqlOptions {
                idempotency_key: Some(uuid::Uuid::new_v4().to_string()),
                ..SqlOptions::default()
            };
            let sql = "UPDATE padding SET filler = filler WHERE rowid = 1 RETURNING randomblob(20000)";
            value(&server.client.with_database(name.as_str()), sql, &keyed)
                .await
                .expect(sql);
        }
    };
    server
        .value(name, "CREATE TABLE padding AS SELECT x'' AS filler")
        .await;
    rewrite().await;
    for _ in 0..10 {
        server
            .value(name, "INSERT INTO padding VALUES (randomblob(30000))")
            .await;
    }
    server.value(name, "DELETE FROM padding WHERE rowid > 1").await;
    server.value(name, "VACUUM").await;
    rewrite().await;
    server.value(name, "DROP TABLE padding").await;
}

/// Indexes the ledger. From then on, each check of its rows compares the indexes with them.
pub async fn index(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    world.note(format_args!("index {database}"));
    let server = world.server_of(&database);
    eventually("the indexes are created", async || {
        if server.value(&database.name, ledger::IS_INDEXED).await == orion_api::Value::Integer(1) {
            return Ok(());
        }
        let mut stream = server.client.with_database(database.name.as_str()).stream();
        let created = stream.sequence(ledger::INDEX).await;
        stream.close().await.and(created)
    })
    .await;
}

pub async fn drop(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    if world.moving() == Some(database.id) {
        // The drop then arrives together with the writes that have waited for the move.
        let client = &world.server_of(&database).client;
        let is_leaving =
            |it: &admin::Database| it.state != DatabaseState::Active || it.group != database.place.group;
        until(
            "the move begins",
            async || client.get_database(&database.name).await,
            is_leaving,
        )
        .await;
    }
    drop_this(world, &database).await;
}

pub async fn drop_this(world: &mut World, database: &Database) {
    world.note(format_args!("drop {database}"));
    world.writers.set_busy(Some(database.id));
    let client = &world.server_of(database).client;
    let dropped = client.drop_database(&database.name).await.expect("a drop");
    world.writers.set_busy(None);
    world.model.drop(database.id, dropped);
}

pub async fn undrop(world: &mut World) {
    if let Some(database) = world.pick(Database::is_dropped) {
        undrop_this(world, &database).await;
    }
}

/// Returns the new database.
pub async fn undrop_this(world: &mut World, database: &Database) -> Database {
    world.note(format_args!("undrop {database}"));
    let source = world.model.source_of_undrop(database);
    let undropped = copy(world, database, source, None).await;
    let undropped = world.model.get_mut(undropped.id);
    if undropped.name == database.name {
        undropped.former_ids = [&database.former_ids[..], &[database.id]].concat();
    }
    undropped.clone()
}

pub async fn branch(world: &mut World) {
    if let Some(database) = world.pick(Database::is_live) {
        branch_of(world, &database).await;
    }
}

pub async fn branch_of(world: &mut World, database: &Database) -> Database {
    world.note(format_args!("branch {database}"));
    copy(world, database, RestoreSource::Name(database.name.clone()), None).await
}

/// Creates a database from a template, which in a fleet may be on the other server.
pub async fn from_template(world: &mut World) {
    let Some(template) = world.pick(Database::is_live) else {
        return;
    };
    let is_fleet = world.is_fleet;
    let place = world.pick_place(|it| is_fleet || it.server == template.place.server);
    let request = CreateDatabase {
        template: Some(template.name.clone()),
        ..creation(world.model.free_name(), &place)
    };
    world.note(format_args!(
        "create {} in {} from {template}",
        request.name, place.group
    ));
    let (server, began_ms) = (&world.servers[place.server], now_ms());
    let created = server
        .site
        .admin()
        .create_database(&request)
        .await
        .expect("a create");
    let rows = server.rows(&request.name).await;
    template
        .ledger
        .check(request.name.as_str(), &rows, began_ms..=now_ms());
    assert_eq!(created.controls.labels, template.labels);
    world.model.add(created, place, Ledger::with_rows(&rows));
}

/// Makes the writes of a database wait for the archive, or no longer.
pub async fn set_durability(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    let durability = world.rng.random_bool(0.7).then_some(admin::Durability::Archive);
    world.note(format_args!("give {database} the durability {durability:?}"));
    let change = ChangeDatabase {
        durability: Some(durability),
        ..ChangeDatabase::default()
    };
    let client = &world.server_of(&database).client;
    let changed = client
        .change_database(&database.name, &change)
        .await
        .expect("a policy");
    assert_eq!(changed.durability, durability);
    world.model.get_mut(database.id).durability = durability;
}

/// Labels a database, reads its usage, and has a drop refused.
pub async fn control(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    world.note(format_args!("label and protect {database}"));
    let (client, name) = (world.server_of(&database).client.clone(), &database.name);
    let mut change = ChangeDatabase {
        delete_protection: Some(true),
        ..ChangeDatabase::default()
    };
    change.labels.insert("at".into(), Some(now_ms().to_string()));
    client.change_database(name, &change).await.expect("a change");
    client.drop_database(name).await.expect_err("it is protected");
    let written = async || {
        client
            .usage(name, admin::GetUsage::default())
            .await
            .expect("usage")
            .total
            .rows_written
    };
    let before = written().await;
    world
        .server_of(&database)
        .value(name, "CREATE TABLE counted (n)")
        .await;
    world
        .server_of(&database)
        .value(name, "INSERT INTO counted SELECT * FROM generate_series(1, 500)")
        .await;
    world.server_of(&database).value(name, "DROP TABLE counted").await;
    assert!(written().await >= before + 500, "the usage of {database}");
    change.delete_protection = Some(false);
    let changed = client.change_database(name, &change).await.expect("a change");
    world.model.get_mut(database.id).labels = changed.controls.labels;
}

/// Restores a live or dropped database to any time of its life.
pub async fn restore(world: &mut World) {
    let Some(database) = world.pick(|it| it.state != State::Purged && !it.has_wrong_times) else {
        return;
    };
    let (from_ms, share) = (database.restorable_from_ms, world.rng.random_range(0..=100));
    let to_ms = match database.state {
        State::Dropped { at_ms } if at_ms < from_ms => return,
        State::Dropped { at_ms } => at_ms,
        _ => now_ms().max(from_ms),
    };
    let time_ms = from_ms + (to_ms - from_ms) * share / 100;
    world.note(format_args!("restore {database} to {time_ms}"));
    let source = RestoreSource::Name(database.name.clone());
    copy(world, &database, source, Some(time_ms)).await;
    if database.is_live() {
        let view = format!("{}@{time_ms}", database.name);
        let rows = world.server_of(&database).rows_of(&view).await;
        database.ledger.check(&view, &rows, time_ms..=time_ms);
    }
}

/// Undoes a mistake by a restore in place or of one table, while the database's writers pause.
pub async fn rewind(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    let table = world.rng.random_ratio(1, 3).then(|| "mistake".to_owned());
    world.note(format_args!("rewind {database}, table {table:?}"));
    world.aim_writers(|it| it.id != database.id).await;
    let (server, name) = (world.server_of(&database), &database.name);
    server
        .value(name, "CREATE TABLE mistake AS SELECT 'right' AS it")
        .await;
    let request = RestoreInPlace {
        version: Some(server.client.get_database(name).await.expect("it exists").version),
        table,
        ..RestoreInPlace::default()
    };
    server.value(name, "UPDATE mistake SET it = 'wrong'").await;
    let id = OperationId::new_v4();
    let ended = run_job(async || server.client.restore_in_place(name, id, &request).await).await;
    ended.unwrap_or_else(|error| panic!("the restore of {database} failed: {}", error.message));
    assert_eq!(
        server.value(name, "SELECT it FROM mistake").await,
        orion_api::Value::Text("right".into())
    );
    server.value(name, "DROP TABLE mistake").await;
    world.aim_writers(|_| true).await;
}

/// Copies a database as it was at a time, or its newest state, and checks the copy against its ledger.
async fn copy(
    world: &mut World,
    database: &Database,
    source: RestoreSource,
    time_ms: Option<u64>,
) -> Database {
    let place = world.pick_place(|it| it.server == database.place.server);
    let is_continued = (world.model.databases.iter()).any(|later| later.former_ids.contains(&database.id));
    let name = if is_continued {
        // Only the last life of a database can have its name back.
        crate::site::name(&format!("earlier{}", world.model.databases.len()))
    } else if world.model.is_free(&database.name) {
        database.name.clone()
    } else {
        world.model.free_name()
    };
    let request = StartRestore {
        database: creation(name.clone(), &place),
        source,
        time_ms,
        version: None,
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    let (server, began_ms) = (world.server_of(database), now_ms());
    let what = format!("the copy {name} of {database} ({:?})", database.state);
    if let Err(error) = run_restore(&server.client, &request).await {
        panic!("{what} failed: {}", error.message);
    }
    let rows = server.rows(&name).await;
    let period = time_ms.map_or(began_ms..=now_ms(), |at_ms| at_ms..=at_ms);
    database.ledger.check(&what, &rows, period);
    let created = server.client.get_database(&name).await.expect("the copy");
    world.model.add(created, place, Ledger::with_rows(&rows))
}

/// Polls a restore to its end, and starts it again if it has met a move.
pub async fn run_restore(client: &Client, request: &StartRestore) -> Result<(), ErrorBody> {
    run_job(async || client.restore(request).await).await
}

async fn run_job(
    poll: impl AsyncFn() -> Result<admin::Job, orion_api::client::Error>,
) -> Result<(), ErrorBody> {
    eventually("the restore ends", async || match poll().await {
        Ok(job) if job.phase == JobPhase::Completed => Ok(Ok(())),
        Ok(job) => match job.error.clone().filter(|it| it.code != Code::Fenced.as_str()) {
            Some(error) => Ok(Err(error)),
            None => Err(job),
        },
        Err(error) => Ok(Err(ErrorBody::new(
            error.code().unwrap_or(Code::Internal),
            error.to_string(),
        ))),
    })
    .await
}

/// Drops a database with a short retention, and has its objects purged. No other database may suffer.
pub async fn cleanup(world: &mut World) {
    let Some(database) = world.pick(Database::is_live) else {
        return;
    };
    let has_branches = has_branches(world, &database);
    drop_for_good(world, &database).await;
    // A leader purges when it starts, and then only once a minute.
    super::groups::restart(world, database.place.server).await;
    purged(world, &database).await;
    check_purged(world, &database, has_branches).await;
}

/// Drops a database with a retention of at most two seconds, and waits that out.
pub async fn drop_for_good(world: &mut World, database: &Database) {
    let retention_ms = world.rng.random_range(1..2000);
    let change = ChangeDatabase {
        dropped_retention_ms: Some(Some(retention_ms)),
        ..ChangeDatabase::default()
    };
    let client = &world.server_of(database).client;
    client
        .change_database(&database.name, &change)
        .await
        .expect("a policy");
    drop_this(world, database).await;
    sleep(Duration::from_millis(retention_ms + 1)).await;
}

/// Waits until a database is purged.
pub async fn purged(world: &World, database: &Database) {
    let is_purged = |it: &admin::Database| it.id == database.id && it.purged_at_ms.is_some();
    let list = async || world.server_of(database).client.all_databases(true).await;
    until("the purge", list, |all| all.iter().any(is_purged)).await;
}

fn has_branches(world: &World, database: &Database) -> bool {
    world
        .root
        .object(&format!("db/{}/branched", database.id))
        .exists()
}

/// Erases a live or dropped database, unless a branch shares its objects.
pub async fn erase(world: &mut World) {
    let Some(database) = world.pick(|it| it.state != State::Purged) else {
        return;
    };
    let client = world.server_of(&database).client.clone();
    erase_through(world, &client, &database).await;
}

pub async fn erase_through(world: &mut World, client: &Client, database: &Database) {
    world.note(format_args!("erase {database} ({:?})", database.state));
    let had_branches = has_branches(world, database);
    let marker = format!("{:032x}", world.rng.random::<u128>());
    if database.is_live() && !had_branches {
        let sql = format!("CREATE TABLE secret AS SELECT '{marker}' AS text");
        world.server_of(database).value(&database.name, &sql).await;
    }
    world.writers.set_busy(Some(database.id));
    let erased = client.erase_database(&database.name, database.id).await;
    world.writers.set_busy(None);
    match erased {
        Ok(erasure) => {
            assert_eq!(erasure.key_destroyed, world.is_encrypted, "{database}");
            let in_archive = erasure
                .remains
                .iter()
                .filter(|remainder| remainder.kind == RemainderKind::Archive);
            let until_ms = in_archive
                .map(|remainder| remainder.until_ms.expect("a time"))
                .max();
            world.erased.push((marker, until_ms.unwrap_or(0)));
        }
        Err(error) => {
            return assert!(
                had_branches && error.code() == Some(Code::ObjectConflict),
                "{error}"
            );
        }
    }
    check_purged(world, database, false).await;
}

async fn check_purged(world: &mut World, database: &Database, has_branches: bool) {
    let client = world.server_of(database).client.clone();
    world.model.get_mut(database.id).state = State::Purged;
    let key = world.root.object(&format!("keys/{}", database.id));
    assert!(
        has_branches || !std::fs::read(&key).is_ok_and(|it| it.len() > 32),
        "the key of {database}"
    );

    let mut left = world.root.files("");
    // The tokens for this id need this record to find a later life of the database.
    let life = world.root.object(&format!("undropped/{}", database.id));
    left.retain(|file| *file != key && *file != life);
    left.retain(|file| file.to_string_lossy().contains(&database.id.to_string()));
    // Its branches keep the bases that they use, and the record of those.
    let is_of_base = |part: &std::ffi::OsStr| {
        [
            "manifest",
            "compacted",
            "compactions",
            "gc",
            "committed",
            "pinned",
            "branched",
        ]
        .iter()
        .any(|it| part == *it)
    };
    left.retain(|file| !(has_branches && file.iter().any(is_of_base)));
    assert!(left.is_empty(), "the purge of {database} has left {left:?}");
    let request = StartRestore {
        database: creation(world.model.free_name(), &database.place),
        source: match database.is_live() {
            true => RestoreSource::Dropped(database.name.clone()),
            false => RestoreSource::Id(database.id),
        },
        time_ms: None,
        version: None,
        copy: false,
        ttl_ms: None,
        schema_only: false,
        durability: None,
    };
    let refused = run_restore(&client, &request)
        .await
        .expect_err("an undrop after the purge");
    assert_eq!(refused.code, Code::DatabaseNotFound.as_str(), "{refused:?}");
}
