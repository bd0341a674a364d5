//! The [`Model`]: the databases that the servers must have.

use super::ledger::Ledger;
use orion_api::admin::{self, Durability, RestoreSource};
use orion_api::{DatabaseId, DatabaseName, GroupName};
use orion_core::clock::now_ms;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

/// Every database that the round has created, oldest first.
#[derive(Clone, Default)]
pub struct Model {
    pub databases: Vec<Database>,
}

#[derive(Clone)]
pub struct Database {
    pub id: DatabaseId,
    pub name: DatabaseName,
    pub place: Place,
    pub state: State,
    /// The earliest time to which it can be restored and has its table.
    pub restorable_from_ms: u64,
    /// Whether a wrong clock has dated some of its commits. A restore to a time may then stop anywhere.
    pub has_wrong_times: bool,
    pub ledger: Arc<Ledger>,
    pub labels: BTreeMap<String, String>,
    /// Its own level, which overrides that of its group.
    pub durability: Option<Durability>,
    /// The ids that it had before each undrop.
    pub former_ids: Vec<DatabaseId>,
    /// Whether the writers leave it alone, so that it depends on objects that grow old.
    pub is_idle: bool,
}

/// A group, and the index of the server that runs it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Place {
    pub server: usize,
    pub group: GroupName,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    Live,
    Dropped { at_ms: u64 },
    Purged,
}

impl Model {
    /// Adds a new database, and returns it.
    pub fn add(&mut self, created: admin::Database, place: Place, ledger: Ledger) -> Database {
        assert_eq!(created.group, place.group, "the group of {}", created.name);
        let database = Database {
            id: created.id,
            name: created.name,
            place,
            state: State::Live,
            restorable_from_ms: (created.created_at_ms + 1)
                .next_multiple_of(1000)
                .max(now_ms() + 1),
            // A branch continues the times of its parent's base.
            has_wrong_times: (created.parent.as_ref()).is_some_and(|parent| {
                self.databases
                    .iter()
                    .any(|it| it.id == parent.id && it.has_wrong_times)
            }),
            ledger: Arc::new(ledger),
            labels: created.controls.labels,
            durability: created.durability,
            former_ids: Vec::new(),
            is_idle: false,
        };
        self.databases.push(database.clone());
        database
    }

    /// Records the reply to a drop.
    pub fn drop(&mut self, id: DatabaseId, tombstone: admin::Database) {
        let database = self.get_mut(id);
        assert_eq!(tombstone.id, id, "the drop of {database}");
        database.place.group = tombstone.group;
        database.state = State::Dropped {
            at_ms: tombstone.deleted_at_ms.expect("the time of the drop"),
        };
    }

    pub fn get_mut(&mut self, id: DatabaseId) -> &mut Database {
        let found = self.databases.iter_mut().find(|it| it.id == id);
        found.expect("the model has the database")
    }

    pub fn live(&self) -> impl Iterator<Item = &Database> {
        self.databases.iter().filter(|it| it.is_live())
    }

    pub fn live_on(&self, server: usize) -> impl Iterator<Item = &Database> {
        self.live().filter(move |it| it.place.server == server)
    }

    pub fn ids_on(&self, server: usize) -> BTreeSet<DatabaseId> {
        self.live_on(server).map(|it| it.id).collect()
    }

    pub fn is_free(&self, name: &DatabaseName) -> bool {
        self.live().all(|it| it.name != *name)
    }

    /// The first name that no live database has. So the names of dropped databases are soon used again.
    pub fn free_name(&self) -> DatabaseName {
        let mut names = (0..).map(|number| crate::site::name(&format!("db{number}")));
        names.find(|name| self.is_free(name)).expect("a name")
    }

    /// How a request selects a dropped database. A name selects only the last one that was dropped under it.
    pub fn source_of_undrop(&self, dropped: &Database) -> RestoreSource {
        let has_had_name = |other: &&Database| other.name == dropped.name && !other.is_live();
        match self.databases.iter().rfind(has_had_name) {
            Some(last) if last.id == dropped.id => RestoreSource::Dropped(dropped.name.clone()),
            _ => RestoreSource::Id(dropped.id),
        }
    }

    /// Passes the databases of a group that are `wanted` to another group.
    pub fn pass(&mut self, from: &Place, to: &Place, wanted: impl Fn(&Database) -> bool) {
        for database in &mut self.databases {
            if database.place == *from && wanted(database) {
                database.place = to.clone();
            }
        }
    }
}

impl Database {
    pub fn is_live(&self) -> bool {
        self.state == State::Live
    }

    pub fn is_dropped(&self) -> bool {
        matches!(self.state, State::Dropped { .. })
    }
}

impl fmt::Display for Database {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} ({}) of {}", self.name, self.id, self.place.group)
    }
}
