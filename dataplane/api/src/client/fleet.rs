//! Calls of the admin API about fleets.

use super::{Client, Error};
use crate::admin::{ChangePin, Explanation, Fleet};
use crate::{DatabaseName, GroupName};
use http::{HeaderMap, Method};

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

    /// The groups of the server's fleet, and the rebalancer's plan.
    pub async fn fleet(&self) -> Result<Fleet, Error> {
        self.get("/fleet").await
    }

    /// Removes a group that is gone for good from the fleet. A group that runs joins again by itself.
    pub async fn forget_group(&self, group: &GroupName) -> Result<Fleet, Error> {
        let url = self.admin_url(&format!("/fleet/groups/{group}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Why a database is in its group.
    pub async fn explain(&self, name: &DatabaseName) -> Result<Explanation, Error> {
        self.get(&format!("/databases/{name}/explanation")).await
    }

    /// Keeps the rebalancer from moving a database, or allows it.
    pub async fn change_pin(&self, name: &DatabaseName, pinned: bool) -> Result<Explanation, Error> {
        let path = format!("/databases/{name}/pin");
        self.call(Method::PUT, &path, &ChangePin { pinned }).await
    }
}
