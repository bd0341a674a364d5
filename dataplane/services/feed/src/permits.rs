//! Limits the number of subscribers, because each occupies a connection for good.

use orion_api::Code;
use orion_web::HttpError;
use parking_lot::Mutex;
use std::sync::Arc;

/// The subscribers of a node.
pub struct Permits {
    limit: usize,
    /// The database of each subscriber.
    taken: Mutex<Vec<String>>,
}

/// The permission for one subscriber. It is released on drop.
pub struct Permit {
    permits: Arc<Permits>,
    database: String,
}

impl Permits {
    /// One database may have half of the `limit`.
    pub fn new(limit: usize) -> Arc<Permits> {
        let taken = Mutex::default();
        Arc::new(Permits { limit, taken })
    }

    /// Admits one more subscriber.
    pub fn take(self: &Arc<Self>, database: &str) -> Result<Permit, HttpError> {
        let mut taken = self.taken.lock();
        let own = taken.iter().filter(|other| *other == database).count();
        if own >= self.limit.div_ceil(2) {
            let message = format!("the database has reached its limit of {own} subscribers on this node");
            return Err(HttpError::new(Code::Quota, message));
        }
        if taken.len() >= self.limit {
            let message = format!("the node has reached its limit of {} subscribers", self.limit);
            return Err(HttpError::new(Code::Overloaded, message));
        }
        taken.push(database.to_owned());
        Ok(Permit {
            permits: Arc::clone(self),
            database: database.to_owned(),
        })
    }
}

impl Permit {
    pub(crate) fn database(&self) -> &str {
        &self.database
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        let mut taken = self.permits.taken.lock();
        if let Some(index) = taken.iter().position(|it| *it == self.database) {
            taken.swap_remove(index);
        }
    }
}
