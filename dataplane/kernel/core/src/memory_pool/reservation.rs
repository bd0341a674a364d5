//! One request's part of a [`MemoryPool`].

use super::{Asked, Full, GRAIN, Holder, MemoryPool};
use orion_api::DatabaseId;
use std::sync::Arc;

/// Bytes of one request; given back when it is dropped.
#[derive(Debug)]
pub struct Reservation {
    pool: Arc<MemoryPool>,
    /// The request's database, if it is known.
    database: Option<DatabaseId>,
    /// Its id in the pool. `None` while the uncounted bytes are enough.
    holder: Option<Holder>,
    /// Bytes that were taken and not yet used.
    left: u64,
}

impl Reservation {
    /// A new reservation, which starts with [`GRAIN`] uncounted bytes.
    pub fn of(pool: &Arc<MemoryPool>) -> Reservation {
        Reservation::for_database(pool, None)
    }

    /// A new reservation that counts towards a database's half of the pool.
    pub fn for_database(pool: &Arc<MemoryPool>, database: Option<DatabaseId>) -> Reservation {
        Reservation {
            database,
            pool: Arc::clone(pool),
            holder: None,
            left: GRAIN,
        }
    }

    /// A new reservation for the same pool and database.
    pub fn another(&self) -> Reservation {
        Reservation::for_database(&self.pool, self.database)
    }

    /// The database that it is counted for.
    pub fn database(&self) -> Option<DatabaseId> {
        self.database
    }

    /// The pool that it belongs to.
    pub fn pool(&self) -> &Arc<MemoryPool> {
        &self.pool
    }

    /// Takes `bytes` without waiting. Returns false if they are not available.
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

    /// Takes `bytes`, and waits for them up to the pool's timeout.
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

    /// Makes `bytes` usable again after the data that occupied them was freed. The pool is not involved.
    pub fn refill(&mut self, bytes: u64) {
        self.left = bytes;
    }

    /// Resizes the reservation to `bytes` that are already allocated, even if that exceeds the pool's limit.
    pub fn cover(&mut self, bytes: u64) {
        let held = bytes.saturating_sub(GRAIN);
        if held > 0 || self.holder.is_some() {
            let holder = self.holder();
            self.pool.set(holder, held);
        }
        self.left = GRAIN.saturating_sub(bytes);
    }

    /// Whether it has used only its uncounted bytes.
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
