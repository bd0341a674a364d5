//! Calls of the admin API for standbys and promotions. They go to a server of the standby's group.

use super::{Client, Error};
use crate::admin::{DeclareStandby, Operation, OperationId, Standby, StandbyList, StartPromotion};
use crate::{DatabaseName, GroupName};
use http::{HeaderMap, Method};

impl Client {
    /// All standbys that the server's groups hold.
    pub async fn all_standbys(&self) -> Result<StandbyList, Error> {
        self.get("/standbys").await
    }

    /// The standbys of one database that the server's groups hold. The list is empty if there are none.
    pub async fn list_standbys(&self, name: &DatabaseName) -> Result<StandbyList, Error> {
        self.get(&format!("/databases/{name}/standbys")).await
    }

    /// Declares a standby of a database in `group`, or refreshes an existing one. The server waits up to two
    /// seconds for the standby to catch up. The standby follows its database through moves.
    pub async fn declare_standby(
        &self,
        name: &DatabaseName,
        group: &GroupName,
        request: &DeclareStandby,
    ) -> Result<Standby, Error> {
        let path = format!("/databases/{name}/standbys/{group}");
        self.call(Method::PUT, &path, request).await
    }

    /// Removes the declaration of a standby, if there is one. Returns the database's remaining standbys.
    pub async fn remove_standby(&self, name: &DatabaseName, group: &GroupName) -> Result<StandbyList, Error> {
        let url = self.admin_url(&format!("/databases/{name}/standbys/{group}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Makes all standbys of the server catch up at once, and returns them.
    pub async fn reconcile_standbys(&self) -> Result<StandbyList, Error> {
        let url = self.admin_url("/standbys/reconcile");
        self.json(Method::POST, url, HeaderMap::new(), None::<&()>).await
    }

    /// Starts a promotion, or returns it if it was started before. [`Client::get_operation`] on the same
    /// server shows its progress.
    ///
    /// The server answers within three seconds. The code `ORION_UNAVAILABLE` means that it is still loading
    /// the source's archive or finding out whether the source is alive: repeat the call. A refusal has the
    /// code of a refused move, and changes nothing.
    pub async fn start_promotion(
        &self,
        name: &DatabaseName,
        operation: OperationId,
        request: &StartPromotion,
    ) -> Result<Operation, Error> {
        let path = format!("/databases/{name}/promotions/{operation}");
        self.call(Method::PUT, &path, request).await
    }
}
