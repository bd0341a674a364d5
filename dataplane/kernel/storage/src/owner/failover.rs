//! The objects through which a standby group addresses its source. Each is written once.
//!
//! | below `groups/<source>/` | meaning |
//! |---|---|
//! | `successor/<operation>/1` | If the operation ends an incarnation, the named group takes its databases. |
//! | `handovers/<n>` | A standby asks the living source to move one database to it. |
//!
//! Neither decides who owns a database. Only its owner chain does.

use super::sequence::{Added, Sequence};
use super::{Chains, Error, Taking};
use orion_api::{DatabaseId, Epoch, GroupName};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// A request to move a database. The target has recorded the move before it writes the request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Handover {
    /// The id of the move.
    pub operation: Uuid,
    /// The id of the database.
    pub database: DatabaseId,
    /// Its epoch in the source. The request is void in any other epoch.
    pub epoch: Epoch,
    /// The group that asks for the database.
    pub target: GroupName,
    /// The client URL of that group.
    pub url: String,
    /// Additional CA certificates to trust for the URL (PEM).
    pub ca: Option<String>,
}

impl Chains {
    /// Records which group takes the databases if `taking` ends its incarnation.
    ///
    /// INVARIANT: this precedes the seal and the `taken` record, so that every reader of those can tell a
    /// takeover from a recovery.
    pub async fn name_successor(&self, taking: &Taking, successor: &GroupName) -> Result<(), Error> {
        self.successors(taking).add(1, successor).await.map(drop)
    }

    /// Makes `heir` the successor in place of a `lost` group that it has taken over.
    pub async fn replace_successor(
        &self,
        taking: &Taking,
        lost: &GroupName,
        heir: &GroupName,
    ) -> Result<(), Error> {
        match self.last_successor(taking).await? {
            Some((number, last)) if last == *lost => {
                self.successors(taking).add(number + 1, heir).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    /// The group that takes the databases of an ended incarnation. `None` for a recovery.
    pub async fn successor(&self, taking: &Taking) -> Result<Option<GroupName>, Error> {
        Ok(self.last_successor(taking).await?.map(|(_, group)| group))
    }

    async fn last_successor(&self, taking: &Taking) -> Result<Option<(u64, GroupName)>, Error> {
        let (successors, mut last, mut number) = (self.successors(taking), None, 1);
        while let Some(group) = successors.get(number).await? {
            (last, number) = (Some((number, group)), number + 1);
        }
        Ok(last)
    }

    /// Appends a request for the leader of `source`.
    pub async fn request_handover(&self, source: &GroupName, request: &Handover) -> Result<(), Error> {
        let mut number = self.last_handover(source).await? + 1;
        while let Added::Occupied(_) = self.handovers(source).add(number, request).await? {
            number += 1;
        }
        Ok(())
    }

    /// The number of the newest request to `source`, or 0 if there is none.
    pub async fn last_handover(&self, source: &GroupName) -> Result<u64, Error> {
        let highest = self.handovers(source).highest().await?;
        Ok(highest.map_or(0, |(number, _)| number))
    }

    /// Reads one request to `source`.
    pub async fn handover(&self, source: &GroupName, number: u64) -> Result<Option<Handover>, Error> {
        self.handovers(source).get(number).await
    }

    fn successors(&self, taking: &Taking) -> Sequence<'_, GroupName> {
        self.group(&taking.group, &format!("successor/{}", taking.operation))
    }

    fn handovers(&self, source: &GroupName) -> Sequence<'_, Handover> {
        self.group(source, "handovers")
    }
}
