//! Bytes, or things, that are held, in all and by database. A database that holds none costs nothing here.

use orion_api::DatabaseId;
use std::collections::HashMap;

/// The counts.
#[derive(Debug, Default)]
pub struct Tally {
    all: u64,
    by_database: HashMap<DatabaseId, u64>,
}

impl Tally {
    pub fn all(&self) -> u64 {
        self.all
    }

    pub fn of(&self, database: DatabaseId) -> u64 {
        self.by_database.get(&database).copied().unwrap_or(0)
    }

    /// The database that holds the most. Goes through all.
    pub fn most(&self) -> Option<DatabaseId> {
        Some(*self.by_database.iter().max_by_key(|(_, held)| **held)?.0)
    }

    pub fn add(&mut self, database: Option<DatabaseId>, bytes: u64) {
        self.all += bytes;
        if let Some(database) = database.filter(|_| bytes > 0) {
            *self.by_database.entry(database).or_default() += bytes;
        }
    }

    /// Of those that were added for the same.
    pub fn remove(&mut self, database: Option<DatabaseId>, bytes: u64) {
        self.all -= bytes;
        let Some(database) = database else { return };
        match self.of(database) - bytes {
            0 => self.by_database.remove(&database),
            left => self.by_database.insert(database, left),
        };
    }
}
