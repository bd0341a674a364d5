//! Calls of the admin API about fleets.

use super::{Client, Error};
use crate::DatabaseName;
use crate::admin::{ChangePin, Explanation};

impl Client {
    /// Keeps requests of the admin API with the server's own groups, as if they were in no fleet.
    pub fn local(self) -> Client {
        Client {
            is_local: true,
            ..self
        }
    }

    /// Undoes [`Client::local`].
    pub fn fleet_wide(self) -> Client {
        Client {
            is_local: false,
            ..self
        }
    }

    /// Keeps the rebalancer from moving a database, or allows it.
    pub async fn change_pin(&self, name: &DatabaseName, pinned: bool) -> Result<Explanation, Error> {
        self.put_pin(name, &ChangePin { pinned }).await
    }
}
