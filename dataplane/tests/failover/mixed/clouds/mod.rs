//! The round with two [`Clouds`], which checks one rule: a write that was acknowledged, or shown to any
//! reader, survives each loss that its level of durability covers.
//!
//! One cloud has two source groups, and the other has the standby of each. A third root is their witness. The
//! seed decides the level of the groups, and the first databases have one level each.
//!
//! An operation of `losses` does something risky (`preludes`), destroys a server or a cloud, and gets the
//! databases back as an operator would (`rescue`). It then rebuilds both pairs, so that any other operation
//! can follow.

mod losses;
mod preludes;
mod rescue;

use super::deck::{self, Operation, operation};
use super::ledger::{self, Ledger};
use super::listings::Way;
use super::model::{Database, Model, Place};
use super::readers::Receiver;
use super::remote::compare_copies;
use super::server::{ARCHIVE_INTERVAL_MS, Server, Setup};
use super::writers::{Target, Writers};
use super::{Journal, is_encrypted};
use crate::pairs::follow;
use crate::roots::to;
use crate::s3::BUCKET;
use crate::site::{Root, eventually, name};
use futures::future::join_all;
use orion_api::Value;
use orion_api::admin::{ChangeDatabase, CreateDatabase, Durability};
use orion_core::clock::now_ms;
use rand::rngs::SmallRng;
use rand::seq::{IndexedRandom, SliceRandom};
use rand::{RngExt, SeedableRng};
use std::cell::Cell;

static ALL: &[Operation<Clouds>] = &[
    operation!("move-between-pairs", 1, move_between_pairs),
    operation!("restart", 1, restart),
    operation!("recover", 1, losses::recover),
    operation!("near-takeover", 1, losses::take_over_in_own_root),
    operation!("far-takeover", 1, losses::take_over_in_other_root),
    operation!("witness", 1, losses::take_over_by_witness),
    operation!("lose-cloud", 1, losses::lose_cloud),
];

pub fn names() -> impl Iterator<Item = &'static str> {
    let operations = ALL.iter().map(|operation| operation.name);
    operations
        .chain(preludes::names())
        .chain([losses::FAILBACK_AND_LOSS])
}

/// The indexes of the servers in the first cloud.
const SOURCES: [usize; 2] = [0, 1];

fn standby_of(source: usize) -> usize {
    source + SOURCES.len()
}

fn sibling_of(source: usize) -> usize {
    source ^ 1
}

struct Clouds {
    rng: SmallRng,
    journal: Journal,
    /// The durability of the groups that have databases.
    level: Durability,
    is_encrypted: bool,
    model: Model,
    writers: Writers,
    receiver: Receiver,
    /// The sources, and then their standbys. Each has one group.
    servers: Vec<Server>,
    /// The root of the sources, and that of the standbys.
    roots: [Root; 2],
    witness: Root,
    /// The archives and the standbys have every write that was acknowledged before this time.
    safe_until_ms: u64,
    groups_named: Cell<usize>,
}

pub async fn round(seed: u64) {
    let mut clouds = Clouds::start(seed).await;
    let mut deck = deck::of(ALL);
    deck.shuffle(&mut clouds.rng);
    for level in Durability::ALL {
        let source = *SOURCES.choose(&mut clouds.rng).expect("a source");
        clouds
            .create_in(source, Some(level).filter(|level| *level != clouds.level))
            .await;
        clouds.aim_writers(|_| true).await;
    }
    clouds.compare().await;
    for operation in deck {
        (operation.run)(&mut clouds).await;
        clouds.compare().await;
    }
    clouds.aim_writers(|_| false).await;
    for database in clouds.model.live() {
        let server = clouds.server_of(database);
        let checked = server.value(&database.name, "PRAGMA integrity_check").await;
        assert_eq!(checked, Value::Text("ok".into()), "{database}");
    }
}

async fn move_between_pairs(clouds: &mut Clouds) {
    let database = clouds.pick(|_| true).expect("a database");
    clouds.move_to(&database, sibling_of(database.place.server)).await;
}

async fn restart(clouds: &mut Clouds) {
    let index = clouds.rng.random_range(0..clouds.servers.len());
    clouds.journal.note(format_args!("kill {}", clouds.group(index)));
    clouds.servers[index].site.kill();
    clouds.servers[index].site.start().await;
}

impl Clouds {
    async fn start(seed: u64) -> Clouds {
        let mut rng = SmallRng::seed_from_u64(seed);
        let mut clouds = Clouds {
            journal: Journal::new("clouds", seed),
            level: match seed % 4 {
                0 => Durability::Quorum,
                2 => Durability::Archive,
                _ => Durability::Standby,
            },
            is_encrypted: is_encrypted(seed),
            model: Model::default(),
            writers: Writers::start(&mut rng),
            receiver: Receiver::start().await,
            servers: Vec::new(),
            roots: [Root::new().await, Root::new().await],
            witness: Root::new().await,
            safe_until_ms: 0,
            groups_named: Cell::new(0),
            rng,
        };
        let [near, far] = &clouds.roots;
        clouds.servers = join_all([near, near, far, far].map(|root| clouds.new_server(root))).await;
        join_all(SOURCES.map(|source| clouds.pair(source, standby_of(source), ""))).await;
        clouds
    }

    async fn new_server(&self, root: &Root) -> Server {
        self.groups_named.set(self.groups_named.get() + 1);
        let group = name(&format!("g{}", self.groups_named.get()));
        let mut features = format!(
            "{}witness: {{url: 's3://{BUCKET}/root', endpoint: '{}', path_style: true, allow_http: true}}\n",
            self.receiver.configuration(),
            self.witness.store.endpoint()
        );
        features.extend(self.is_encrypted.then(|| root.set_root_keys("A")));
        let server = Server::start(root, vec![group], &Setup::plain(features)).await;
        let site = &server.site;
        site.until("it encrypts", |group| group.encrypted == self.is_encrypted)
            .await;
        server
    }

    fn group(&self, server: usize) -> &str {
        &self.servers[server].site.group
    }

    fn place(&self, server: usize) -> Place {
        Place {
            server,
            group: self.servers[server].groups[0].clone(),
        }
    }

    fn server_of(&self, database: &Database) -> &Server {
        &self.servers[database.place.server]
    }

    fn level_of(&self, database: &Database) -> Durability {
        database.durability.unwrap_or(self.level)
    }

    /// A live database that is `wanted`.
    fn pick(&mut self, wanted: impl Fn(&Database) -> bool) -> Option<Database> {
        let all = Vec::from_iter(self.model.live().filter(|database| wanted(database)));
        all.choose(&mut self.rng).copied().cloned()
    }

    /// Runs `orion group <command> <group> <options>` at a server.
    async fn configure(&self, server: usize, command: &str, options: &str) {
        let command = format!("groups {command} {} {options}", self.group(server));
        let done = self.servers[server].site.db(command.trim_end()).await;
        done.unwrap_or_else(|error| panic!("{command}: {error}"));
    }

    /// Gives a group a standby, and the level of the round.
    async fn pair(&self, source: usize, standby: usize, options: &str) {
        follow(&self.servers[source].site, &self.servers[standby].site, options).await;
        self.configure(source, "set-durability", self.level.as_str())
            .await;
    }

    /// Ends the part of a group as a source, if it has one. Its standby is not told.
    async fn remove_standby(&self, source: usize) {
        let group = self.servers[source].site.until("it answers", |_| true).await;
        if group.remote_standby.is_some() {
            self.configure(source, "set-durability", "quorum").await;
            self.configure(source, "remove-standby", "--force").await;
        }
    }

    /// Ends the part of a group as a standby, and waits until it has deleted its copies.
    async fn remove_source(&self, standby: usize) {
        self.configure(standby, "remove-source", "--force").await;
        let site = &self.servers[standby].site;
        site.until("the copies are deleted", |group| group.following.is_empty())
            .await;
    }

    /// A root keeps the name of a database that has left it, so no name is used twice.
    fn new_name(&self) -> orion_api::DatabaseName {
        name(&format!("db{}", self.model.databases.len()))
    }

    async fn create_in(&mut self, source: usize, durability: Option<Durability>) {
        let (server, name) = (&self.servers[source], self.new_name());
        let group = self.group(source);
        self.journal.note(format_args!(
            "create {name} in {group} at {durability:?}, the group at {:?}",
            self.level
        ));
        let request = CreateDatabase::named(name.clone());
        eventually("it is created", async || {
            server.client.create_database(&request).await
        })
        .await;
        let change = ChangeDatabase {
            durability: Some(durability),
            ..ChangeDatabase::default()
        };
        let set = async || server.client.change_database(&name, &change).await;
        let created = eventually("its level is set", set).await;
        let create_table = async || server.site.sql(name.as_str(), ledger::CREATE).await;
        eventually("it takes writes", create_table).await;
        self.model.add(created, self.place(source), Ledger::default());
    }

    /// Moves a database under its writers, which keep its old URL until the next comparison.
    async fn move_to(&mut self, database: &Database, target: usize) {
        self.journal
            .note(format_args!("move {database} to {}", self.group(target)));
        let command = format!("move {} {}", database.name, to(&self.servers[target].site));
        let moved = self.server_of(database).site.db(&command).await;
        moved.unwrap_or_else(|error| panic!("the move of {database}: {error}"));
        self.model.get_mut(database.id).place = self.place(target);
    }

    async fn aim_writers(&self, wanted: impl Fn(&Database) -> bool) {
        let target = |database: &Database| Target::at(self.server_of(database), database);
        let databases = self.model.live().filter(|database| wanted(database));
        self.writers.aim(databases.map(target).collect()).await;
    }

    /// Compares the sources and their standbys with the model.
    async fn compare(&mut self) {
        self.aim_writers(|_| true).await;
        let began_ms = now_ms();
        join_all(SOURCES.map(async |source| {
            let (server, place) = (&self.servers[source], self.place(source));
            compare_copies(&self.servers[standby_of(source)], &self.model, &place).await;
            let listing = Way::WHOLE.read(source, &server.client).await.expect("a listing");
            let problems = listing.problems(&self.model, &self.model);
            assert!(problems.is_empty(), "{problems:?}");
            for database in self.model.live_on(source) {
                let rows = server.durable_rows(&database.name).await;
                database
                    .ledger
                    .check(&database.to_string(), &rows, began_ms..=now_ms());
            }
            archived(server, began_ms).await;
        }))
        .await;
        self.safe_until_ms = began_ms;
    }
}

/// Waits until the archive has the writes before a time, while the writers go on. The metric does not know of
/// the writes since the archiver's last poll.
async fn archived(server: &Server, time_ms: u64) {
    eventually("the archive catches up", async || {
        let asked_ms = now_ms();
        let metrics = server.client.text("/metrics").await.expect("metrics");
        let window = metrics
            .lines()
            .find_map(|line| line.strip_prefix("orion_archive_loss_window_milliseconds "));
        let window_ms: u64 = window.expect("the metric").parse().expect("a number");
        (time_ms + ARCHIVE_INTERVAL_MS + window_ms < asked_ms)
            .then_some(())
            .ok_or(window_ms)
    })
    .await;
}
