//! The moves that a group takes part in, as source or as target. They are part of the state machine, so a
//! new leader resumes each one from its record.
//!
//! `record` is one move, `rules` says which step may follow which, `apply` carries the steps out on the
//! catalog, and `offer` converts between a database and the message that hands it over.

mod apply;
mod offer;
mod record;
pub(crate) mod rules;

pub use record::{Destination, MoveRecord};
pub use rules::{Side, Stage};

use super::ObjectKey;
use orion_api::DatabaseId;
use orion_api::admin::OperationId;
use parking_lot::RwLock;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

/// LIMIT: records of ended moves that a group keeps. Each is in memory and in every snapshot.
const ENDED_MAX: usize = if cfg!(test) { 16 } else { 2048 };

/// The kind of the manifest objects that travel with their databases.
pub const DATABASE_OBJECTS: &str = "databases";

/// The move records of one group.
#[derive(Debug, Default)]
pub struct Moves(RwLock<Table>);

#[derive(Debug, Default)]
struct Table {
    by_id: HashMap<OperationId, Arc<MoveRecord>>,
    /// Running moves by sequence number.
    running: BTreeMap<u64, Arc<MoveRecord>>,
    /// Ended moves by sequence number.
    ended: BTreeMap<u64, Arc<MoveRecord>>,
}

impl Table {
    fn insert(&mut self, record: Arc<MoveRecord>) {
        if let Some(before) = self.by_id.insert(record.id, Arc::clone(&record)) {
            self.running.remove(&before.sequence);
        }
        match record.stage.is_running() {
            true => self.running.insert(record.sequence, record),
            false => self.ended.insert(record.sequence, record),
        };
        while self.ended.len() > ENDED_MAX
            && let Some((_, oldest)) = self.ended.pop_first()
        {
            self.by_id.remove(&oldest.id);
        }
    }

    fn next_sequence(&self) -> u64 {
        let last = |records: &BTreeMap<u64, _>| records.keys().next_back().copied();
        last(&self.running)
            .max(last(&self.ended))
            .map_or(0, |last| last + 1)
    }
}

impl Moves {
    /// One move.
    pub fn get(&self, id: OperationId) -> Option<Arc<MoveRecord>> {
        self.0.read().by_id.get(&id).cloned()
    }

    /// The running moves, in the order in which they started.
    pub fn running(&self) -> Vec<Arc<MoveRecord>> {
        self.0.read().running.values().cloned().collect()
    }

    /// The ended moves in the order in which they ended, and then the running ones.
    pub fn all(&self) -> Vec<Arc<MoveRecord>> {
        let table = self.0.read();
        table
            .ended
            .values()
            .chain(table.running.values())
            .cloned()
            .collect()
    }

    /// The running move that takes this database out of the group.
    pub fn departure_of(&self, database: DatabaseId) -> Option<Arc<MoveRecord>> {
        self.find_running(|record| record.side == Side::Source && record.database == database)
    }

    /// The running move that brings this database into the group.
    pub fn arrival_of(&self, database: DatabaseId) -> Option<Arc<MoveRecord>> {
        self.find_running(|record| record.side == Side::Target && record.database == database)
    }

    /// How many running moves bring a database into the group.
    pub fn arrivals(&self) -> usize {
        let table = self.0.read();
        let running = table.running.values();
        running.filter(|record| record.side == Side::Target).count()
    }

    /// Whether the group may have claimed a database of this name and has not attached it yet.
    pub fn is_claiming(&self, name: &str) -> bool {
        let claims = |record: &MoveRecord| {
            (record.side, record.stage) == (Side::Target, Stage::Switching) && record.name.as_str() == name
        };
        self.find_running(claims).is_some()
    }

    /// Whether this manifest object is travelling with a fenced database, and so must not change.
    pub fn freezes(&self, key: &ObjectKey) -> bool {
        let carries = |record: &MoveRecord| record.object.as_ref() == Some(&key.name);
        key.kind == DATABASE_OBJECTS && self.find_running(carries).is_some()
    }

    fn find_running(&self, wanted: impl Fn(&MoveRecord) -> bool) -> Option<Arc<MoveRecord>> {
        let table = self.0.read();
        table.running.values().find(|record| wanted(record)).cloned()
    }

    /// Stores a new or changed record. A record gets a new sequence number when it starts and when it ends.
    fn put(&self, mut record: MoveRecord) {
        let mut table = self.0.write();
        if !record.stage.is_running() || !table.by_id.contains_key(&record.id) {
            record.sequence = table.next_sequence();
        }
        table.insert(Arc::new(record));
    }

    /// Takes over the records of a snapshot.
    pub(super) fn replace(&self, records: Vec<Arc<MoveRecord>>) {
        let mut table = Table::default();
        records.into_iter().for_each(|record| table.insert(record));
        *self.0.write() = table;
    }
}
