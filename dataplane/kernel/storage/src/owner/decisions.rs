//! The decisions of transactions across databases. Since level 6.
//!
//! ```text
//! transactions/<id>    "commit" or "abort"; the first writer decides
//! transactions/root    a random id, by which two nodes know that they read the same decisions
//! ```

use super::{Chains, Error, record};
use crate::store::PutOutcome;
use object_store::path::Path;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The outcome of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Decision {
    /// Every database applies its part.
    Commit,
    /// None does.
    Abort,
}

fn path(name: impl ToString) -> Path {
    Path::from_iter(["transactions", &name.to_string()])
}

impl Chains {
    /// Proposes a decision, and returns the one that holds.
    pub async fn decide(&self, transaction: Uuid, proposed: Decision) -> Result<Decision, Error> {
        self.first_written(&path(transaction), proposed).await
    }

    /// The decision, if there is one.
    pub async fn decision(&self, transaction: Uuid) -> Result<Option<Decision>, Error> {
        let path = path(transaction);
        let text = self.store().get(&path).await?;
        text.map(|text| record::decode(&path, &text)).transpose()
    }

    /// Deletes a decision that no database needs any more.
    pub async fn forget_decision(&self, transaction: Uuid) -> Result<(), Error> {
        Ok(self.store().delete_all(vec![path(transaction)]).await?)
    }

    /// The id of the place where decisions are kept.
    pub async fn root_id(&self) -> Result<Uuid, Error> {
        self.first_written(&path("root"), Uuid::new_v4()).await
    }

    async fn first_written<T: Serialize + DeserializeOwned>(&self, path: &Path, ours: T) -> Result<T, Error> {
        match self
            .store()
            .put_if_absent(path, record::encode(path, &ours))
            .await?
        {
            PutOutcome::Created | PutOutcome::Ours => Ok(ours),
            PutOutcome::Exists(text) => record::decode(path, &text),
        }
    }
}
