//! The witness is a third object store that decides between a source and its standby in another root.
//!
//! It holds one small object for each pair, `pairs/<id>`. The source renews its lease by replacing the object,
//! and the standby takes over by replacing it with one that names a successor. Both writes are conditional on
//! the version that the writer has seen, so one of them comes first.
//!
//! INVARIANT: only the standby creates the object. A source with another witness than its standby therefore
//! gets no lease there. Tested by `a_claim_and_a_renewal_exclude_each_other`.

use super::{Error, record};
use crate::store::Store;
use object_store::UpdateVersion;
use object_store::path::Path;
use orion_api::DatabaseId;
use orion_api::admin::Successor;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The content of a pair's object.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Renewal {
    /// A random id, so that no two writes have the same content.
    pub id: Uuid,
    /// The length of the source's lease, or 0 if it has never had one.
    pub lease_ms: u64,
    /// The source's wall clock, in Unix milliseconds. It has served at least until then.
    pub at_ms: u64,
    /// The source has turned automatic failover off, and serves without a lease.
    pub is_off: bool,
    /// How far the standby may be behind for a takeover. The standby may know only an earlier limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_staleness_ms: Option<u64>,
    /// The source may have acknowledged writes at the durability `archive` that the standby lacks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_ahead: bool,
    /// The standby that has taken over. The object never changes after this.
    pub successor: Option<Successor>,
}

/// One version of a pair's object.
#[derive(Clone, Debug)]
pub struct Seen {
    /// Its content.
    pub renewal: Renewal,
    version: UpdateVersion,
}

/// The object of one pair.
#[derive(Clone, Debug)]
pub struct Witness {
    store: Store,
    path: Path,
}

impl Witness {
    /// The object of `pair` in the witness's `store`.
    pub fn new(store: Store, pair: DatabaseId) -> Witness {
        let path = Path::from(format!("pairs/{pair}"));
        Witness { store, path }
    }

    /// Creates the object if it is missing, after a check that the store honours conditional writes.
    pub async fn prepare(&self) -> Result<(), Error> {
        if self.read().await?.is_some() {
            return Ok(());
        }
        let probe = Witness {
            store: self.store.clone(),
            path: Path::from(format!("{}.probe", self.path)),
        };
        probe.create().await?;
        let seen = probe.read().await?.ok_or(Error::Unconditional)?;
        probe.replace(&seen, Renewal::default()).await?;
        if probe.replace(&seen, Renewal::default()).await?.is_some() {
            return Err(Error::Unconditional);
        }
        self.store.delete_all(vec![probe.path]).await?;
        self.create().await
    }

    async fn create(&self) -> Result<(), Error> {
        let first = Renewal {
            id: Uuid::new_v4(),
            ..Renewal::default()
        };
        let content = record::encode(&self.path, &first);
        Ok(self.store.put_if_absent(&self.path, content).await.map(drop)?)
    }

    /// Reads the object. One request.
    pub async fn read(&self) -> Result<Option<Seen>, Error> {
        let Some((content, version)) = self.store.get_versioned(&self.path).await? else {
            return Ok(None);
        };
        let renewal = record::decode(&self.path, &content)?;
        Ok(Some(Seen { renewal, version }))
    }

    /// Replaces the version that was `seen`. Returns `None` if the object has changed since, or is final.
    pub async fn replace(&self, seen: &Seen, mut renewal: Renewal) -> Result<Option<Seen>, Error> {
        if seen.renewal.successor.is_some() {
            return Ok(None);
        }
        renewal.id = Uuid::new_v4();
        let content = record::encode(&self.path, &renewal);
        let version = self
            .store
            .replace(&self.path, content, seen.version.clone())
            .await?;
        Ok(version.map(|version| Seen { renewal, version }))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_claim_and_a_renewal_exclude_each_other() {
        let witness = Witness::new(Store::memory(), DatabaseId::from_bytes([1; 16]));
        assert!(witness.read().await.expect("read").is_none());
        witness.prepare().await.expect("prepared");
        let replace = async |seen: &Seen, renewal| witness.replace(seen, renewal).await.expect("answered");
        let claim = Renewal {
            successor: Some(Successor {
                group: "dr".parse().expect("a name"),
                url: "http://127.0.0.1:1".to_owned(),
                ca: None,
            }),
            ..Renewal::default()
        };
        let first = witness.read().await.expect("read").expect("created");
        let renewed = replace(&first, Renewal::default()).await.expect("renewed");
        assert!(replace(&first, claim.clone()).await.is_none());
        let claimed = replace(&renewed, claim).await.expect("claimed");
        assert!(replace(&renewed, Renewal::default()).await.is_none());
        assert!(replace(&claimed, Renewal::default()).await.is_none());
        witness.prepare().await.expect("prepared");
        let last = witness.read().await.expect("read").expect("there");
        assert_eq!(last.renewal, claimed.renewal);
    }
}
