//! Calls that let a group in another object-store root copy a database.

use super::{Client, Error};
use crate::admin::{
    CopyOptions, DeclareStandby, Grant, Group, NameStandby, Pairing, RemoteSource, RequestGrant, Standby,
    TransferRequest,
};
use crate::{Code, DatabaseId, DatabaseName, GroupName};
use bytes::Bytes;
use http::{HeaderMap, Method};

impl Client {
    /// Revokes the grant of a database for `group`, if there is one.
    pub async fn revoke_grant(&self, name: &DatabaseName, group: &GroupName) -> Result<(), Error> {
        let url = self.admin_url(&format!("/databases/{name}/grants/{group}"));
        let revoked = self.send(Method::DELETE, url, HeaderMap::new(), Bytes::new());
        revoked.await.map(drop)
    }

    /// Declares a standby in `group` at `target`, in whichever root that group is. This client speaks to the
    /// source. It issues a grant only if the target must copy the database.
    pub async fn declare_standby_at(
        &self,
        target: &Client,
        (name, group): (&DatabaseName, &GroupName),
        request: &DeclareStandby,
        copy: &CopyOptions,
    ) -> Result<Standby, Error> {
        let source = self.get_database(name).await?;
        let mut request = DeclareStandby {
            database_id: request.database_id.or(Some(source.id)),
            ..request.clone()
        };
        match target.declare_standby(name, group, &request).await {
            Ok(standby) if standby.copies => {}
            Err(error) if error.code() == Some(Code::DatabaseNotFound) => {}
            in_one_root => return in_one_root,
        }
        let grant = self.grant(name, group, &RequestGrant::default()).await?;
        request.source = Some(self.remote_source(grant, copy));
        target.declare_standby(name, group, &request).await
    }

    /// Names the standby of a group of this server in another root. Repeating the call returns the same token.
    pub async fn name_remote_standby(&self, name: &GroupName, standby: &GroupName) -> Result<Pairing, Error> {
        let group = standby.clone();
        self.put_remote_standby(name, &NameStandby { group }).await
    }

    /// Revokes the pairing of a group, if it has one. See [`RemoveStandby`](crate::admin::RemoveStandby).
    pub async fn remove_remote_standby(&self, name: &GroupName, force: bool) -> Result<Group, Error> {
        let url = self.admin_url(&format!("/groups/{name}/remote-standby?force={force}"));
        self.json(Method::DELETE, url, HeaderMap::new(), None::<&()>)
            .await
    }

    /// Sends a request of a copying group. The client's token must be that of a grant.
    pub async fn transfer(
        &self,
        (database, group): (DatabaseId, &GroupName),
        request: &TransferRequest,
    ) -> Result<Bytes, Error> {
        let url = self.admin_url(&format!("/transfers/{database}/{group}"));
        let body = serde_json::to_vec(request).map_err(|error| Error::Protocol(error.to_string()))?;
        self.send(Method::POST, url, HeaderMap::new(), body.into()).await
    }

    pub(super) fn remote_source(&self, grant: Grant, copy: &CopyOptions) -> RemoteSource {
        RemoteSource {
            url: copy.source_url.clone().unwrap_or_else(|| self.root.clone()),
            ca: copy.source_ca.clone(),
            token: grant.token,
            bandwidth: copy.bandwidth,
        }
    }
}
