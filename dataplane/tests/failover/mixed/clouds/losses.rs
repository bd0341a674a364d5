//! The loss of a group's disks or of a whole cloud, the check of what has survived, and the way back to two
//! pairs.

use super::preludes::{Prelude, end_faults, slow_down};
use super::rescue::{Rescue, rescue};
use super::{Clouds, SOURCES, sibling_of, standby_of};
use crate::mixed::deck::is_enabled;
use crate::mixed::ledger;
use crate::mixed::listings::Way;
use crate::mixed::model::{Database, State};
use crate::mixed::readers::Readers;
use crate::pairs::fail_over;
use crate::site::Root;
use futures::future::join_all;
use orion_api::DatabaseId;
use orion_api::admin::{Durability, Group, OperationStatus};
use orion_core::clock::now_ms;
use rand::RngExt;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// The name for `ORION_WITHOUT` of the loss of a cloud directly after a failback.
pub const FAILBACK_AND_LOSS: &str = "failback-and-loss";

#[derive(Clone, Copy, Debug)]
enum Loss {
    /// All disks of one source.
    Disks,
    /// Both sources and their root.
    Cloud,
}

impl Loss {
    /// The lowest level that covers it.
    fn level(self) -> Durability {
        match self {
            Loss::Disks => Durability::Archive,
            Loss::Cloud => Durability::Standby,
        }
    }
}

/// A database that is busy and has readers at a loss, and what happens to it directly before.
struct Plan {
    loss: Loss,
    database: Database,
    prelude: Prelude,
    /// The source that has the database at the loss.
    victim: usize,
}

impl Plan {
    /// Mostly picks a database whose level covers the loss.
    fn new(clouds: &mut Clouds, loss: Loss) -> Plan {
        let (of_group, takes_any) = (clouds.level, clouds.rng.random_ratio(1, 5));
        let is_covered = |database: &Database| database.durability.unwrap_or(of_group) >= loss.level();
        let database = clouds.pick(|database| takes_any || is_covered(database));
        let database = database.or_else(|| clouds.pick(|_| true)).expect("a database");
        let prelude = Prelude::choose(clouds, &database, loss.level());
        Plan {
            victim: prelude.source_of(&database),
            loss,
            database,
            prelude,
        }
    }

    /// Performs the prelude, and kills the servers.
    async fn strike(&self, clouds: &mut Clouds) {
        let (database, level) = (&self.database, clouds.level_of(&self.database));
        clouds.journal.note(format_args!(
            "lose the {:?} of {} after {:?} with {database} at {level:?}",
            self.loss,
            clouds.group(self.victim),
            self.prelude
        ));
        clouds.writers.set_busy(Some(database.id));
        let readers = Readers::start(clouds.server_of(database), database, &clouds.receiver).await;
        self.prelude.perform(clouds, database).await;
        kill(clouds, self.victim, self.loss).await;
        readers.stop().await;
    }
}

/// Kills a source, and with its cloud the other one too. The writers pause from then on.
async fn kill(clouds: &mut Clouds, victim: usize, loss: Loss) {
    clouds.servers[victim].site.kill();
    if let Loss::Cloud = loss {
        // The other source has time to tell its standby that a database has left.
        sleep(Duration::from_millis(clouds.rng.random_range(0..200))).await;
        clouds.servers[sibling_of(victim)].site.kill();
        clouds.roots[0].delete_bucket().await;
    }
    end_faults(clouds, victim);
    clouds.writers.set_busy(None);
    clouds.aim_writers(|_| false).await;
}

pub async fn recover(clouds: &mut Clouds) {
    lose_disks(clouds, |_| Rescue::Recovery).await;
}

pub async fn take_over_in_own_root(clouds: &mut Clouds) {
    let plan = Plan::new(clouds, Loss::Disks);
    let sibling = sibling_of(plan.victim);
    // A group that follows the archive waits out the source's silence once, and not for each attempt.
    let follow = format!("--standby-for {}", clouds.group(plan.victim));
    clouds.configure(sibling, "set-failover", &follow).await;
    plan.strike(clouds).await;
    let sibling_group = clouds.group(sibling).to_owned();
    rescue_group(clouds, &plan, Rescue::At(sibling)).await;
    // A failback may have ended in the loss of this cloud.
    if clouds.group(sibling) == sibling_group {
        clouds.configure(sibling, "set-failover", "--standby-for").await;
    }
}

pub async fn take_over_in_other_root(clouds: &mut Clouds) {
    lose_disks(clouds, |victim| Rescue::At(standby_of(victim))).await;
}

async fn lose_disks(clouds: &mut Clouds, first: fn(usize) -> Rescue) {
    let plan = Plan::new(clouds, Loss::Disks);
    plan.strike(clouds).await;
    rescue_group(clouds, &plan, first(plan.victim)).await;
}

pub async fn take_over_by_witness(clouds: &mut Clouds) {
    let plan = Plan::new(clouds, Loss::Disks);
    let (victim, standby) = (plan.victim, standby_of(plan.victim));
    fail_over(&clouds.servers[victim].site, &clouds.servers[standby].site).await;
    let armed_ms = now_ms();
    plan.strike(clouds).await;
    let has_taken_over = |group: &Group| {
        let mut takeovers = group.takeovers.iter();
        takeovers.any(|takeover| {
            takeover.created_at_ms > armed_ms && takeover.status == OperationStatus::Completed
        })
    };
    let waits = |group: &Group| reports(group, "waits for an administrator");
    let site = &clouds.servers[standby].site;
    let group = site
        .until("the standby decides", |group| {
            has_taken_over(group) || waits(group)
        })
        .await;
    match has_taken_over(&group) {
        true => fail_back(clouds, victim).await,
        false => rescue_group(clouds, &plan, Rescue::At(standby)).await,
    }
}

/// Gets the databases of a source back that has lost its disks, checks them, and rebuilds the pair.
async fn rescue_group(clouds: &mut Clouds, plan: &Plan, first: Rescue) {
    let victim = plan.victim;
    let (standby, sibling) = (standby_of(victim), sibling_of(victim));
    // Only the failback gets the disk back, after another group has taken over.
    let disk = clouds.servers[victim].site.nodes[0].data.clone();
    let aside = disk.with_extension(now_ms().to_string());
    std::fs::rename(&disk, &aside).expect("the disk is removed");

    // The promotion names a database that was there before the prelude.
    let has_arrived = |database: &Database| plan.prelude == Prelude::Move && database.id == plan.database.id;
    let database = clouds
        .model
        .live_on(victim)
        .find(|database| !has_arrived(database));
    let database = database.expect("a database").clone();
    let copies = rows_at_standby(clouds, victim).await;
    match rescue(clouds, &database, first, &[Rescue::Recovery, Rescue::At(standby)]).await {
        Rescue::Recovery => {
            clouds.servers[victim].site.start().await;
            check_standby_after_recovery(clouds, victim, copies).await;
            check_survivors(clouds, Loss::Disks, victim, &[victim]).await;
        }
        Rescue::At(taker) if taker == sibling => {
            check_survivors(clouds, Loss::Disks, victim, &[sibling]).await;
            let (server, ()) =
                tokio::join!(clouds.new_server(&clouds.roots[0]), clouds.remove_source(standby));
            clouds.servers[victim] = server;
            clouds.pair(victim, standby, "").await;
        }
        Rescue::At(_) => {
            std::fs::remove_dir_all(&disk).ok();
            std::fs::rename(&aside, &disk).expect("the disk is back");
            return fail_back(clouds, victim).await;
        }
    }
    if plan.prelude == Prelude::Move {
        pair_again(clouds, sibling).await;
    }
}

/// The rows of each copy of a live database that the standby of a source has.
async fn rows_at_standby(clouds: &Clouds, source: usize) -> Vec<(Database, Vec<i64>)> {
    let standby = &clouds.servers[standby_of(source)];
    let mut copies = Vec::new();
    for database in clouds.model.live_on(source) {
        // After a failback, the standby forwards the read to the lost source, and would wait for it.
        let read = timeout(
            Duration::from_millis(500),
            standby.try_rows(database.name.as_str()),
        );
        if let Ok(Ok(rows)) = read.await {
            copies.push((database.clone(), rows));
        }
    }
    copies
}

/// The standby of a recovered source keeps its rows. Below the level `standby`, it may lose some if it says
/// so.
async fn check_standby_after_recovery(clouds: &Clouds, source: usize, copies: Vec<(Database, Vec<i64>)>) {
    let (standby, recovered_ms) = (standby_of(source), Some(now_ms()));
    let follows = |group: &Group| {
        group
            .following
            .iter()
            .any(|source| source.complete_until_ms > recovered_ms)
    };
    let site = &clouds.servers[standby].site;
    // A copy at `standby` can have a write that was not acknowledged yet. It then waits for the operator.
    let holds_copy = |group: &Group| reports(group, "--discard");
    let group = site
        .until("the standby decides", |group| follows(group) || holds_copy(group))
        .await;
    for (database, before) in copies {
        let after = clouds.servers[standby].rows(&database.name).await;
        let lost = Vec::from_iter(before.iter().filter(|row| !after.contains(row)));
        if !lost.is_empty() {
            let what = format!("the standby of {database} has lost {lost:?}");
            assert!(clouds.level_of(&database) < Durability::Standby, "{what}");
            site.until(&format!("{what}, and says so"), |group| {
                reports(group, "has lost the versions")
            })
            .await;
        }
    }
    clouds
        .configure(source, "set-failover", "--automatic=false")
        .await;
    if holds_copy(&group) {
        clouds.pair(source, standby, " --discard").await;
    }
}

/// Whether a standby shows a problem with these words.
fn reports(standby: &Group, words: &str) -> bool {
    let mut errors = standby.following.iter().flat_map(|source| &source.error);
    errors.any(|error| error.contains(words))
}

/// Follows the manual's way back after a takeover by the standby. The cloud may be lost after the last move.
async fn fail_back(clouds: &mut Clouds, source: usize) {
    let standby = standby_of(source);
    clouds
        .journal
        .note(format_args!("fail back to {}", clouds.group(source)));
    for database in Vec::from_iter(clouds.model.live_on(source).cloned()) {
        if holders(clouds, &database, &[standby]).await.is_empty() {
            export_from_former_standby(clouds, &database).await;
        }
    }
    let site = &mut clouds.servers[source].site;
    site.start().await;
    site.until("it learns of the takeover", |group| group.replaced_by.is_some())
        .await;
    clouds.pair(standby, source, " --discard").await;
    check_survivors(clouds, Loss::Disks, source, &[standby]).await;
    clouds.aim_writers(|_| true).await;
    clouds.pair(source, standby, "").await;

    let loses_cloud = clouds.rng.random_ratio(1, 3) && is_enabled(FAILBACK_AND_LOSS);
    if loses_cloud {
        slow_down(clouds, standby);
    }
    for database in Vec::from_iter(clouds.model.live_on(standby).cloned()) {
        clouds.move_to(&database, source).await;
    }
    if loses_cloud {
        clouds
            .journal
            .note(format_args!("lose the Cloud after the failback"));
        kill(clouds, source, Loss::Cloud).await;
        rescue_cloud(clouds, None).await;
    } else {
        clouds.remove_standby(standby).await;
        clouds.remove_source(source).await;
    }
}

/// Checks the rule for a database that a takeover has left out, because it had just arrived. Its former
/// standby has the copy, and must not take over from its own source, which is healthy. A new database
/// replaces it.
async fn export_from_former_standby(clouds: &mut Clouds, database: &Database) {
    let former = sibling_of(database.place.server);
    let site = &clouds.servers[standby_of(former)].site;
    clouds
        .journal
        .note(format_args!("export {database} from {}", site.group));
    let promote = format!("promote {} --target-group {} --force", database.name, site.group);
    site.db(&promote).await.expect_err("the former group is healthy");
    let folder = tempfile::tempdir().expect("a folder");
    let file = folder.path().join("export.db");
    let exported = site
        .db(&format!("export {} {}", database.name, file.display()))
        .await;
    exported.unwrap_or_else(|error| panic!("no standby has {database}: {error}"));
    check_rule(
        clouds,
        Loss::Disks,
        database,
        &ledger::rows_in(&file).expect("an SQLite file"),
    );
    clouds.model.get_mut(database.id).state = State::Purged;
    pair_again(clouds, former).await;
    clouds.create_in(former, database.durability).await;
}

/// Makes a standby give up the copy of a database that has moved to a group which was then lost.
///
/// LIMIT: only the target of a move releases that copy, and a loss can make it forget to.
async fn pair_again(clouds: &Clouds, source: usize) {
    clouds.remove_standby(source).await;
    clouds.remove_source(standby_of(source)).await;
    clouds.pair(source, standby_of(source), "").await;
}

pub async fn lose_cloud(clouds: &mut Clouds) {
    let plan = Plan::new(clouds, Loss::Cloud);
    plan.strike(clouds).await;
    let asks_old_standby = plan.prelude == Prelude::Move && clouds.rng.random();
    rescue_cloud(clouds, asks_old_standby.then_some(plan.database.id)).await;
}

/// Has the standbys take over, and makes them the sources of new standbys in a new cloud. The operator first
/// asks for the `moved` database at the standby of its former group, if that still lists it.
async fn rescue_cloud(clouds: &mut Clouds, moved: Option<DatabaseId>) {
    let standbys = SOURCES.map(standby_of);
    let left = standbys.map(Rescue::At);
    if let Some(database) = clouds.model.live().find(|database| Some(database.id) == moved) {
        let former = standby_of(sibling_of(database.place.server));
        let copies = clouds.servers[former]
            .client
            .all_standbys()
            .await
            .expect("a listing");
        if copies.standbys.iter().any(|copy| copy.database_id == database.id) {
            rescue(clouds, database, Rescue::At(former), &left).await;
        }
    }
    for database in clouds.model.live() {
        if holders(clouds, database, &standbys).await.is_empty() {
            rescue(
                clouds,
                database,
                Rescue::At(standby_of(database.place.server)),
                &left,
            )
            .await;
        }
    }

    let root = Root::new().await;
    let new_servers = join_all(standbys.map(async |standby| {
        clouds.remove_standby(standby).await;
        clouds.remove_source(standby).await;
        clouds.new_server(&root).await
    }));
    let new_servers = new_servers.await;
    clouds.servers.drain(..SOURCES.len());
    clouds.servers.extend(new_servers);
    clouds.roots[0] = root;
    clouds.roots.swap(0, 1);
    join_all(SOURCES.map(|source| clouds.pair(source, standby_of(source), ""))).await;
    let lost = Vec::from_iter(clouds.model.live().cloned());
    for database in lost {
        check_survivor(clouds, Loss::Cloud, &database, &SOURCES).await;
    }
}

/// Those of the `servers` that serve a database.
async fn holders(clouds: &Clouds, database: &Database, servers: &[usize]) -> Vec<usize> {
    let mut holders = Vec::new();
    for server in servers {
        let listing = Way::WHOLE.read(*server, &clouds.servers[*server].client).await;
        holders.extend(
            listing
                .expect("a listing")
                .ids
                .contains(&database.id)
                .then_some(*server),
        );
    }
    holders
}

async fn check_survivors(clouds: &mut Clouds, loss: Loss, victim: usize, takers: &[usize]) {
    for database in Vec::from_iter(clouds.model.live_on(victim).cloned()) {
        check_survivor(clouds, loss, &database, takers).await;
    }
}

/// Checks a database that exactly one of the `takers` must have.
async fn check_survivor(clouds: &mut Clouds, loss: Loss, database: &Database, takers: &[usize]) {
    let holders = holders(clouds, database, takers).await;
    assert_eq!(
        holders.len(),
        1,
        "after the loss of its {loss:?}, {database} is served by {holders:?}"
    );
    let rows = clouds.servers[holders[0]].durable_rows(&database.name).await;
    check_rule(clouds, loss, database, &rows);
    clouds.model.get_mut(database.id).place = clouds.place(holders[0]);
}

/// Checks the rows that have survived a loss. Below the level that covers it, only the writes since the last
/// comparison may be missing.
fn check_rule(clouds: &Clouds, loss: Loss, database: &Database, rows: &[i64]) {
    let level = clouds.level_of(database);
    if level < loss.level() {
        database.ledger.accept_loss(clouds.safe_until_ms, rows);
    }
    let what = format!("after the loss of its {loss:?}, {database} at {level:?}");
    database.ledger.check(&what, rows, now_ms()..=now_ms());
}
