//! The objects through which the two groups of a move talk to each other. Each is written once.
//!
//! | below `db/<id>/moves/<epoch>-<operation>/` | writer | meaning |
//! |---|---|---|
//! | `announcement` | source | In a fleet: the target, and what it needs to know to expect the database. |
//! | `answer` | target | It expects or refuses the database. Reading this proves a shared root. |
//! | `copied` | target | Its standby in another root has the database, so the source's standby may drop its copy. |
//! | `offer` | source | It has released the database. This is the state that the next owner starts from. |
//! | `start` | a takeover | With a plan on demand: the checkpoint that the next epoch starts from. |
//! | `withdrawn` | either | It has given up, so the other group need not wait for its own deadline. |
//!
//! None of them decides who owns the database. Only the owner chain does.

use super::{Chains, Error, record};
use crate::base::Checkpoint;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use object_store::path::Path;
use orion_api::admin::Arrival;
use orion_api::{DatabaseId, Epoch, GroupName};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The folder of one move.
#[derive(Clone, Debug)]
pub struct Mailbox {
    chains: Chains,
    folder: Path,
}

/// What the target says to a move.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// It has recorded the move.
    Accepted {
        /// The name of the group that answers.
        group: String,
        /// The public keys that it checks tokens with (url-safe base64).
        token_keys: Vec<String>,
        /// Its standby in another root.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        standby: Option<GroupName>,
    },
    /// It cannot take the database, for this reason.
    Refused(String),
}

impl Chains {
    /// The mailbox of the move that takes `database` out of `epoch`.
    pub fn mailbox(&self, database: DatabaseId, epoch: Epoch, operation: Uuid) -> Mailbox {
        Mailbox {
            chains: self.clone(),
            folder: Path::from(format!("db/{database}/moves/{:020}-{operation}", epoch.0)),
        }
    }

    /// Whether any move out of `epoch` has a mailbox. One listing.
    pub(super) async fn has_moves(&self, database: DatabaseId, epoch: Epoch) -> Result<bool, Error> {
        let folder = Path::from(format!("db/{database}/moves"));
        let prefix = format!("{folder}/{:020}-", epoch.0);
        let objects = self.store().list(&folder).await?;
        Ok(objects.iter().any(|path| path.as_ref().starts_with(&prefix)))
    }
}

impl Mailbox {
    /// Writes the source's announcement. An earlier one stays.
    pub async fn announce(&self, announcement: &(GroupName, Arrival)) -> Result<(), Error> {
        self.put("announcement", announcement).await.map(drop)
    }

    /// Reads the source's announcement, if it has written one.
    pub async fn announcement(&self) -> Result<Option<(GroupName, Arrival)>, Error> {
        self.get("announcement").await
    }

    /// Writes the target's answer. An earlier answer stays.
    pub async fn put_answer(&self, answer: &Answer) -> Result<(), Error> {
        self.put("answer", answer).await.map(drop)
    }

    /// Reads the target's answer, if it has written one.
    pub async fn answer(&self) -> Result<Option<Answer>, Error> {
        self.get("answer").await
    }

    /// Writes the source's offer. Returns the one that counts, which an earlier leader may have written.
    pub async fn put_offer<M: prost::Message + Default>(&self, offer: M) -> Result<M, Error> {
        match self.put("offer", &STANDARD.encode(offer.encode_to_vec())).await? {
            None => Ok(offer),
            Some(earlier) => self.decode_offer(&earlier),
        }
    }

    /// Reads the source's offer, if it has written one.
    pub async fn offer<M: prost::Message + Default>(&self) -> Result<Option<M>, Error> {
        let text: Option<String> = self.get("offer").await?;
        text.map(|text| self.decode_offer(&text)).transpose()
    }

    /// Fixes the checkpoint that the next epoch starts from. Returns the one that counts.
    pub async fn put_start(&self, start: Option<Checkpoint>) -> Result<Option<Checkpoint>, Error> {
        let earlier = self.put("start", &[start]).await?;
        Ok(earlier.map_or(start, |[earlier]| earlier))
    }

    /// The start of the next epoch, if it was fixed.
    pub async fn start(&self) -> Result<Option<Option<Checkpoint>>, Error> {
        Ok(self.get("start").await?.map(|[start]: [_; 1]| start))
    }

    /// Tells the source that the target's standby has the database.
    pub async fn put_copied(&self) -> Result<(), Error> {
        self.put("copied", &true).await.map(drop)
    }

    /// Whether the target's standby has the database.
    pub async fn is_copied(&self) -> Result<bool, Error> {
        Ok(self.get("copied").await?.unwrap_or(false))
    }

    /// Tells the other group that this one has given up.
    pub async fn withdraw(&self, reason: &str) -> Result<(), Error> {
        self.put("withdrawn", &reason.to_owned()).await.map(drop)
    }

    /// Why one of the groups gave up, if one did.
    pub async fn withdrawal(&self) -> Result<Option<String>, Error> {
        self.get("withdrawn").await
    }

    /// The error for an offer that is missing or makes no sense.
    pub fn damaged_offer(&self) -> Error {
        let path = self.folder.clone().join("offer");
        Error::Damaged { path }
    }

    fn decode_offer<M: prost::Message + Default>(&self, text: &str) -> Result<M, Error> {
        let bytes = STANDARD.decode(text).map_err(|_| self.damaged_offer())?;
        M::decode(bytes.as_slice()).map_err(|_| self.damaged_offer())
    }

    /// Returns the content that was there before, if it differs.
    async fn put<T: Serialize + DeserializeOwned>(
        &self,
        name: &str,
        content: &T,
    ) -> Result<Option<T>, Error> {
        record::put_once(self.chains.store(), &self.folder.clone().join(name), content).await
    }

    async fn get<T: DeserializeOwned>(&self, name: &str) -> Result<Option<T>, Error> {
        record::get(self.chains.store(), &self.folder.clone().join(name)).await
    }
}
