//! Limits the number of connections for each database and for the node. [`ConnectionPermits`] is used both
//! for the SQLite connections of streams and for client connections with a request in progress.

use dashmap::{DashMap, Entry};
use orion_api::{Code, DatabaseId};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The counters. Every request changes them, so no lock covers all databases.
#[derive(Clone)]
pub struct ConnectionPermits(Arc<Counts>);

struct Counts {
    total: AtomicUsize,
    /// A database without a permit has no entry.
    taken: DashMap<DatabaseId, usize, foldhash::fast::RandomState>,
    per_database: usize,
    per_node: usize,
}

/// The permission to hold one connection. It is released on drop.
pub struct ConnectionPermit {
    permits: ConnectionPermits,
    database: DatabaseId,
}

/// A connection limit has been reached.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Full {
    /// The database's limit.
    #[error("the database has reached its limit of {0} open streams; close some")]
    Database(usize),
    /// The node's limit.
    #[error("the node has reached its limit of {0} open streams")]
    Node(usize),
}

impl Full {
    /// The code for clients.
    pub fn code(self) -> Code {
        match self {
            Full::Database(_) => Code::Quota,
            Full::Node(_) => Code::Overloaded,
        }
    }
}

impl ConnectionPermits {
    /// Creates the counters with these limits.
    pub fn new(per_node: usize, per_database: usize) -> ConnectionPermits {
        ConnectionPermits(Arc::new(Counts {
            total: AtomicUsize::new(0),
            taken: DashMap::default(),
            per_database,
            per_node,
        }))
    }

    /// Takes a permit for one more connection of a database.
    pub fn take(&self, database: DatabaseId) -> Result<ConnectionPermit, Full> {
        let counts = &*self.0;
        let entry = counts.taken.entry(database);
        let taken = match &entry {
            Entry::Occupied(taken) => *taken.get(),
            Entry::Vacant(_) => 0,
        };
        let add = |total| (total < counts.per_node && taken < counts.per_database).then_some(total + 1);
        match counts.total.try_update(Relaxed, Relaxed, add) {
            Ok(_) => *entry.or_default() += 1,
            Err(total) if total >= counts.per_node => return Err(Full::Node(total)),
            Err(_) => return Err(Full::Database(taken)),
        }
        Ok(ConnectionPermit {
            permits: self.clone(),
            database,
        })
    }

    /// Connections held in all.
    pub fn total(&self) -> usize {
        self.0.total.load(Relaxed)
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        let counts = &self.permits.0;
        counts.taken.remove_if_mut(&self.database, |_, taken| {
            *taken -= 1;
            *taken == 0
        });
        counts.total.fetch_sub(1, Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_database_cannot_take_the_permits_of_others() {
        let permits = ConnectionPermits::new(3, 2);
        let (one, two) = (DatabaseId::random(), DatabaseId::random());
        let held = [permits.take(one).ok(), permits.take(one).ok()];
        assert_eq!(permits.take(one).err(), Some(Full::Database(2)));
        let third = permits.take(two).expect("the third of the node");
        assert_eq!(permits.take(two).err(), Some(Full::Node(3)));
        drop(third);
        drop(held);
        assert_eq!(permits.total(), 0);
        assert!(permits.take(one).is_ok());
    }
}
