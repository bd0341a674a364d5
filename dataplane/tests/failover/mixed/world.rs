//! The [`World`] of one round: its servers, its writers and its model, and the comparison between them.

use super::Journal;
use super::listings::{Listing, Way};
use super::model::{Database, Model, Place, State};
use super::operations::{self, Operation};
use super::protocols;
use super::server::{Retention, Server, Setup};
use super::tokens::Tokens;
use super::writers::{Target, Writers};
use crate::disk::Disk;
use crate::site::{Root, StoreKind, name, until, value};
use futures::future::join_all;
use orion_api::admin::{self, DatabaseState};
use orion_api::client::{Client, SqlOptions};
use orion_api::{DatabaseId, GroupName, Kind, Value};
use orion_core::clock::now_ms;
use orion_simulator::control::Simulation;
use rand::SeedableRng;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use std::collections::BTreeSet;
use std::time::Duration;
use tempfile::TempDir;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

const FLEET: &str = "fleet: {name: all, rebalance: plan, interval_ms: 2000}\n";

/// The pause between two listings while databases move, and at other times.
const LIST_PAUSES: [Duration; 2] = [Duration::from_millis(4), Duration::from_millis(250)];

/// The index of the server that has two groups.
pub const PAIRED: usize = 0;

pub struct World {
    pub rng: SmallRng,
    pub is_fleet: bool,
    pub is_encrypted: bool,
    pub setup: Setup,
    /// Whether the servers' disks can lose their power.
    pub has_disks: bool,
    pub model: Model,
    pub writers: Writers,
    pub servers: Vec<Server>,
    pub root: Root,
    pub remote: Option<super::remote::Remote>,
    /// The group that takes no new database at the moment.
    pub draining: Option<GroupName>,
    /// How many migrations the folder of migrations has.
    pub migrations: i64,
    /// How many rows were written through the other protocols.
    pub protocol_writes: i64,
    /// The copies of Turso Sync's clients, by the name that they pull.
    pub replicas: std::collections::BTreeMap<String, crate::sync::Replica>,
    /// The text that only an erased database had, and the time by which no object may have it any more.
    pub erased: Vec<(String, u64)>,
    pub files: TempDir,
    /// The database that an operation must pick, because it is moving.
    moving: watch::Sender<Option<DatabaseId>>,
    wrong_listings: BTreeSet<String>,
    groups_named: usize,
    journal: Journal,
}

impl World {
    pub async fn start(seed: u64) -> World {
        let (journal, mut rng) = (Journal::new("root", seed), SmallRng::seed_from_u64(seed));
        // The divisors have no common factor, so all combinations occur.
        let is_fleet = seed % 2 == 1;
        let is_encrypted = super::is_encrypted(seed);
        let members = if matches!(seed % 5, 1 | 2) { 1 } else { 3 };
        let tokens = (seed % 7 < 4).then(Tokens::new);
        let store = if seed % 11 % 4 == 1 {
            StoreKind::Files
        } else {
            StoreKind::S3
        };
        let support = Disk::check_support();
        let mut root = match &support {
            Ok(()) => Root::on_disks(store).await,
            Err(why) => {
                journal.note(format_args!("power cuts are skipped: {why}"));
                Root::new().await
            }
        };
        root.adopts = !(seed % 13).is_multiple_of(4);
        journal.note(format_args!(
            "start groups of {members} on {store:?}; fleet: {is_fleet}, encrypted: {is_encrypted}, tokens: {}",
            tokens.is_some()
        ));
        let mut features = String::from(if is_fleet { FLEET } else { "" });
        features.extend(is_encrypted.then(|| root.set_root_keys("A")));
        let setup = Setup {
            features,
            members,
            tokens,
            retention: Retention::default(),
        };
        let groups = [vec![name("g1"), name("g2")], vec![name("g3")]];
        let world = World {
            servers: join_all(groups.map(|groups| Server::start(&root, groups, &setup))).await,
            setup,
            has_disks: support.is_ok(),
            erased: Vec::new(),
            is_encrypted,
            is_fleet,
            writers: Writers::start(&mut rng),
            model: Model::default(),
            draining: None,
            remote: None,
            migrations: 0,
            protocol_writes: 0,
            replicas: Default::default(),
            files: tempfile::tempdir().expect("a folder"),
            moving: watch::Sender::new(None),
            wrong_listings: BTreeSet::new(),
            groups_named: 3,
            journal,
            root,
            rng,
        };
        world.await_fleet().await;
        world
    }

    /// Waits until the fleet has exactly the groups that run.
    pub async fn await_fleet(&self) {
        let groups = BTreeSet::from_iter(self.servers.iter().flat_map(|server| &server.groups));
        let is_whole = |it: &admin::Fleet| {
            it.groups
                .iter()
                .map(|group| &group.name)
                .eq(groups.iter().copied())
        };
        for server in self.servers.iter().filter(|_| self.is_fleet) {
            until(
                "the fleet is whole",
                async || server.client.fleet().await,
                is_whole,
            )
            .await;
        }
    }

    /// The live databases that a command for all databases covers at a server.
    pub fn covered_by(&self, server: usize) -> impl Iterator<Item = &Database> {
        self.model
            .live()
            .filter(move |it| self.is_fleet || it.place.server == server)
    }

    pub fn note(&self, what: std::fmt::Arguments<'_>) {
        self.journal.note(what);
    }

    /// Performs an operation while the servers are listed, and then compares everything with the model.
    pub async fn step(&mut self, operation: &Operation) {
        let (before, ended) = (self.model.clone(), CancellationToken::new());
        let listers = self.servers.iter().enumerate().map(|(index, server)| {
            let stop = [ended.clone(), server.lost.clone()];
            keep_listing(index, server.client.clone(), self.moving.subscribe(), stop)
        });
        let listers = join_all(Vec::from_iter(listers));
        let recoveries = |world: &World| Vec::from_iter(world.servers.iter().map(|server| server.recoveries));
        let recoveries_before = recoveries(self);
        let (listings, ()) = tokio::join!(listers, async {
            self.perform(operation).await;
            ended.cancel();
        });
        // A member that has restarted or was cut off lists what it knows, which may be old.
        if self.setup.members == 1 || recoveries(self) == recoveries_before {
            self.check_listings(&listings.concat(), &before);
        }
        self.compare().await;
        // In real time, no promise ages between two steps.
        if Simulation::current().is_some() {
            operations::check_promises(self).await;
        }
    }

    /// A wrong listing changes nothing, so the round goes on, and fails at its end.
    fn check_listings(&mut self, listings: &[Listing], before: &Model) {
        for problem in listings.iter().flat_map(|it| it.problems(before, &self.model)) {
            if self.wrong_listings.insert(problem.clone()) {
                self.note(format_args!("{problem}"));
            }
        }
    }

    pub async fn perform(&mut self, operation: &Operation) {
        (operation.run)(self).await;
        self.aim_writers(|_| true).await;
    }

    /// Makes the writers write to the live databases that are `wanted` and not idle.
    pub async fn aim_writers(&self, wanted: impl Fn(&Database) -> bool) {
        let target = |database: &Database| {
            let entrance = &self.servers[database.place.server ^ usize::from(self.is_fleet)];
            Target::at(entrance, database)
        };
        let is_written = |database: &&Database| !database.is_idle && wanted(database);
        let targets = self.model.live().filter(is_written).map(target).collect();
        self.writers.aim(targets).await;
    }

    pub async fn compare(&self) {
        if let Some(remote) = &self.remote {
            remote.compare(self).await;
        }
        for database in self.model.live() {
            let began_ms = now_ms();
            let rows = self.server_of(database).rows(&database.name).await;
            database
                .ledger
                .check(&database.to_string(), &rows, began_ms..=now_ms());
            protocols::check(self.server_of(database), database, &rows).await;
            self.check_tokens(database).await;
            let missing = self.writers.called_missing(database.id);
            assert_eq!(missing, None, "a writer was told that {database} does not exist");
        }
        for (index, server) in self.servers.iter().enumerate() {
            for way in Way::ALL {
                let listing = way.read(index, &server.client).await.expect("a listing");
                let problems = listing.problems(&self.model, &self.model);
                assert!(problems.is_empty(), "{problems:?}");
            }
            let all = server.client.all_databases(true).await.expect("a listing");
            self.compare_with_tombstones(index, &all);
            for database in self.model.live_on(index) {
                let listed = all
                    .iter()
                    .find(|it| it.id == database.id && it.group == database.place.group);
                assert_eq!(
                    listed.map(|it| &it.controls.labels),
                    Some(&database.labels),
                    "the labels of {database}"
                );
            }
            let listed = server.site.admin().all_databases(false).await.expect("a listing");
            let mut ids = Vec::from_iter(listed.iter().map(|it| it.id));
            ids.sort();
            assert_eq!(
                ids,
                Vec::from_iter(BTreeSet::from_iter(self.covered_by(index).map(|it| it.id)))
            );
        }
    }

    /// The token of another database must not open this one, even if that is its parent or had its name. The
    /// tokens from before an undrop must.
    async fn check_tokens(&self, database: &Database) {
        let others = || {
            self.model
                .databases
                .iter()
                .filter(|other| other.id != database.id && !database.former_ids.contains(&other.id))
        };
        let other = others()
            .find(|other| other.name == database.name)
            .or(others().next());
        let server = self.server_of(database);
        let (Some(tokens), Some(other)) = (&server.tokens, other) else {
            return;
        };
        let read_with = async |id| {
            let client = Client::new(server.site.url(), Some(&tokens.of(id))).expect("a client");
            let client = client.with_database(database.name.as_str());
            value(&client, "SELECT 1", &SqlOptions::default()).await
        };
        for id in &database.former_ids {
            let read = read_with(*id).await;
            assert!(read.is_ok(), "the token of {id} must open {database}: {read:?}");
        }
        let read = read_with(other.id).await;
        let kind = read.expect_err("another database's token").kind();
        assert!(
            matches!(kind, Kind::Unauthenticated | Kind::Forbidden),
            "{database}: {kind:?}"
        );
    }

    /// A server may also remember the databases that have left it, and those that it has purged.
    fn compare_with_tombstones(&self, server: usize, listed: &[admin::Database]) {
        let is_kept =
            |it: &&admin::Database| it.state != DatabaseState::Released && it.purged_at_ms.is_none();
        let listed = listed.iter().filter(is_kept);
        let listed = Vec::from_iter(listed.map(|it| (&it.name, it.id, &it.group, it.deleted_at_ms)));
        let own = self.model.databases.iter().filter(|it| it.place.server == server);
        let expected = own.filter_map(|it| match it.state {
            State::Live => Some((&it.name, it.id, &it.place.group, None)),
            State::Dropped { at_ms } => Some((&it.name, it.id, &it.place.group, Some(at_ms))),
            State::Purged => None,
        });
        let expected = Vec::from_iter(BTreeSet::from_iter(expected));
        assert_eq!(
            listed, expected,
            "the list of server {server} with its dropped databases"
        );
    }

    /// Brings back every dropped database, and has SQLite check all databases.
    pub async fn finish(mut self) {
        operations::check_promises(&mut self).await;
        let dropped = self.model.databases.iter().filter(|it| it.is_dropped());
        for database in Vec::from_iter(dropped.cloned()) {
            operations::undrop_this(&mut self, &database).await;
        }
        self.writers.aim(Vec::new()).await;
        self.compare().await;
        for database in self.model.live() {
            let checked = self
                .server_of(database)
                .value(&database.name, "PRAGMA integrity_check")
                .await;
            assert_eq!(checked, Value::Text("ok".into()), "{database}");
        }
        for marker in super::MARKERS.into_iter().filter(|_| self.is_encrypted) {
            let mut files = self.root.files_with(marker);
            files.extend(self.remote.iter().flat_map(|it| it.root.files_with(marker)));
            assert!(files.is_empty(), "{marker} is readable in {files:?}");
        }
        assert!(self.is_encrypted || !self.root.files_with(super::HRANA_MARKER).is_empty());
        assert!(self.wrong_listings.is_empty(), "{:?}", self.wrong_listings);
        operations::check_history(&mut self).await;
        operations::check_garbage(&mut self).await;
    }

    pub fn server_of(&self, database: &Database) -> &Server {
        &self.servers[database.place.server]
    }

    /// The same for a database that may have moved since it was picked.
    pub fn present_server_of(&self, database: &Database) -> &Server {
        self.server_of(
            self.model
                .live()
                .find(|it| it.id == database.id)
                .expect("it is live"),
        )
    }

    /// The database that is moving, if it is `wanted`. Otherwise any database that is.
    pub fn pick(&mut self, wanted: impl Fn(&Database) -> bool) -> Option<Database> {
        let all = Vec::from_iter(self.model.databases.iter().filter(|it| wanted(it)));
        let moving = all.iter().find(|it| Some(it.id) == self.moving());
        let any = all.choose(&mut self.rng);
        moving.or(any).copied().cloned()
    }

    /// The server of the database that is moving, or else any server that has a database.
    pub fn pick_server(&mut self) -> usize {
        self.pick(Database::is_live).map_or(PAIRED, |it| it.place.server)
    }

    /// The groups that take databases.
    pub fn places(&self) -> Vec<Place> {
        let mut places = Vec::new();
        for (server, Server { groups, .. }) in self.servers.iter().enumerate() {
            let open = groups
                .iter()
                .filter(|group| Some(*group) != self.draining.as_ref());
            places.extend(open.cloned().map(|group| Place { server, group }));
        }
        places
    }

    pub fn pick_place(&mut self, wanted: impl Fn(&Place) -> bool) -> Place {
        let mut places = self.places();
        places.retain(wanted);
        places.choose(&mut self.rng).expect("a group").clone()
    }

    pub fn moving(&self) -> Option<DatabaseId> {
        *self.moving.borrow()
    }

    /// Directs the writers and the next operations to a database that is about to move, or releases them.
    pub fn set_moving(&self, database: Option<DatabaseId>) {
        self.moving.send_replace(database);
        self.writers.set_busy(database);
    }

    pub fn new_group_name(&mut self) -> GroupName {
        self.groups_named += 1;
        name(&format!("g{}", self.groups_named))
    }

    /// Starts a server with new groups in place of a lost one.
    pub async fn replace_server(&mut self, index: usize) {
        let count = self.servers[index].groups.len();
        let groups = Vec::from_iter((0..count).map(|_| self.new_group_name()));
        self.servers[index] = Server::start(&self.root, groups, &self.setup).await;
        self.await_fleet().await;
    }
}

/// Lists a server in all ways until one of the tokens is cancelled. A server that is down gives no listing.
async fn keep_listing(
    server: usize,
    client: Client,
    mut moving: watch::Receiver<Option<DatabaseId>>,
    [ended, lost]: [CancellationToken; 2],
) -> Vec<Listing> {
    let mut listings = Vec::new();
    let list = async {
        for way in Way::ALL.into_iter().cycle() {
            let listing = way.read(server, &client).await.ok();
            let is_calm = listing.is_none() || server != PAIRED || moving.borrow_and_update().is_none();
            listings.extend(listing);
            tokio::select! {
                () = sleep(LIST_PAUSES[usize::from(is_calm)]) => {}
                _ = moving.changed() => {}
            }
        }
    };
    ended.run_until_cancelled(lost.run_until_cancelled(list)).await;
    listings
}
