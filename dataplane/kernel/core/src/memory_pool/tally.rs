//! Counts bytes or items, in total and per database. A database with a count of zero takes no memory.

use orion_api::DatabaseId;
use std::collections::HashMap;

/// The counts.
#[derive(Debug, Default)]
pub struct Tally {
    all: u64,
    by_database: HashMap<DatabaseId, u64>,
}

impl Tally {
    /// The total count.
    pub fn all(&self) -> u64 {
        self.all
    }

    /// The count of one database.
    pub fn of(&self, database: DatabaseId) -> u64 {
        self.by_database.get(&database).copied().unwrap_or(0)
    }

    /// The database with the highest count. This scans all databases.
    pub fn most(&self) -> Option<DatabaseId> {
        Some(*self.by_database.iter().max_by_key(|(_, held)| **held)?.0)
    }

    /// Adds to the total, and to the count of `database` if one is given.
    pub fn add(&mut self, database: Option<DatabaseId>, bytes: u64) {
        self.all += bytes;
        if let Some(database) = database.filter(|_| bytes > 0) {
            *self.by_database.entry(database).or_default() += bytes;
        }
    }

    /// Subtracts an amount that was added for the same database.
    pub fn remove(&mut self, database: Option<DatabaseId>, bytes: u64) {
        self.all -= bytes;
        let Some(database) = database else { return };
        match self.of(database) - bytes {
            0 => self.by_database.remove(&database),
            left => self.by_database.insert(database, left),
        };
    }
}
