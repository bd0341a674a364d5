//! Limits the number of connections for each database and for the node. [`ConnectionPermits`] is used both
//! for the SQLite connections of streams and for client connections with a request in progress.

use orion_api::{Code, DatabaseId};
use orion_core::memory_pool::Tally;
use parking_lot::Mutex;
use std::sync::Arc;

/// The counters.
#[derive(Clone)]
pub struct ConnectionPermits(Arc<Mutex<Counts>>);

struct Counts {
    taken: Tally,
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
        ConnectionPermits(Arc::new(Mutex::new(Counts {
            taken: Tally::default(),
            per_database,
            per_node,
        })))
    }

    /// Takes a permit for one more connection of a database.
    pub fn take(&self, database: DatabaseId) -> Result<ConnectionPermit, Full> {
        let mut counts = self.0.lock();
        let (total, taken) = (counts.taken.all() as usize, counts.taken.of(database) as usize);
        if total >= counts.per_node {
            return Err(Full::Node(total));
        }
        if taken >= counts.per_database {
            return Err(Full::Database(taken));
        }
        counts.taken.add(Some(database), 1);
        Ok(ConnectionPermit {
            permits: self.clone(),
            database,
        })
    }

    /// Connections held in all.
    pub fn total(&self) -> usize {
        self.0.lock().taken.all() as usize
    }
}

impl Drop for ConnectionPermit {
    fn drop(&mut self) {
        self.permits.0.lock().taken.remove(Some(self.database), 1);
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
