//! What one request has of a room.

use super::{Asked, Full, GRAIN, Holder, MemoryPool};
use orion_api::DatabaseId;
use std::sync::Arc;

/// Bytes of one request; given back when it is dropped.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<MemoryPool>,
    /// Whose request it is, if that is known.
    database: Option<DatabaseId>,
    /// Its name in the room; none as long as the free bytes are enough.
    holder: Option<Holder>,
    /// Bytes that were taken and not yet used.
    left: u64,
}

impl Reservation {
    /// A share with the free bytes.
    pub fn of(pool: &Arc<MemoryPool>) -> Reservation {
        Reservation::for_database(pool, None)
    }

    /// The same, which counts towards a database's half.
    pub fn for_database(pool: &Arc<MemoryPool>, database: Option<DatabaseId>) -> Reservation {
        Reservation {
            database,
            pool: Arc::clone(pool),
            holder: None,
            left: GRAIN,
        }
    }

    /// A new one of the same room and database.
    pub fn another(&self) -> Reservation {
        Reservation::for_database(&self.pool, self.database)
    }

    /// Whose half it counts towards.
    pub fn database(&self) -> Option<DatabaseId> {
        self.database
    }

    /// What it is a share of.
    pub fn pool(&self) -> &Arc<MemoryPool> {
        &self.pool
    }

    /// Takes bytes if they are there; waits for nothing.
    pub fn try_take(&mut self, bytes: u64) -> bool {
        if let Some(left) = self.left.checked_sub(bytes) {
            self.left = left;
            return true;
        }
        let (holder, more) = (self.holder(), self.more(bytes));
        let granted = self.pool.try_take(holder, more);
        if granted {
            self.left = self.left + more - bytes;
        }
        granted
    }

    /// Takes bytes; waits in line for them, as long as the room has it.
    pub async fn take(&mut self, bytes: u64) -> Result<(), Full> {
        if let Some(left) = self.left.checked_sub(bytes) {
            self.left = left;
            return Ok(());
        }
        let (holder, more) = (self.holder(), self.more(bytes));
        if let Asked::Waits(granted) = self.pool.take(holder, more) {
            let in_time = tokio::time::timeout(self.pool.wait, granted).await;
            if in_time.is_err() && self.pool.withdraw(holder) {
                return Err(Full);
            }
        }
        self.left = self.left + more - bytes;
        Ok(())
    }

    /// What used the bytes is gone: so many can be used anew, all that were taken.
    pub fn refill(&mut self, bytes: u64) {
        self.left = bytes;
    }

    /// The bytes that are really there: counted even where there is no room.
    pub fn cover(&mut self, bytes: u64) {
        let held = bytes.saturating_sub(GRAIN);
        if held > 0 || self.holder.is_some() {
            let holder = self.holder();
            self.pool.set(holder, held);
        }
        self.left = GRAIN.saturating_sub(bytes);
    }

    /// Nothing but the free bytes.
    pub fn is_free(&self) -> bool {
        self.holder.is_none()
    }

    fn more(&self, bytes: u64) -> u64 {
        (bytes - self.left).max(GRAIN)
    }

    fn holder(&mut self) -> Holder {
        *self.holder.get_or_insert_with(|| self.pool.holder(self.database))
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        if let Some(holder) = self.holder {
            self.pool.give_back(holder);
        }
    }
}
