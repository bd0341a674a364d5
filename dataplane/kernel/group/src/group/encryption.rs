//! Encryption at rest in a group. A leader turns it on, for good, once every member has a root key. From then
//! on each database gets a key before its next write. [`orion_storage::keys`] stores the keys.
//!
//! INVARIANT: nothing is encrypted while a member could not read it, and no node without a root key joins
//! afterwards. Tested by `encryption_begins_when_the_last_member_has_the_key`.

use super::{Catalog, Database, Error, Group, Setting};
use bytes::Bytes;
use orion_api::{DatabaseId, GroupName};
use orion_core::clock::now_ms;
use orion_core::encryption::Key;
use orion_core::entry::{ENCRYPTION_FORMAT, Offer, SEALED_SECRET_FORMAT};
use orion_core::secret;
use orion_storage::base;
use orion_storage::keys::{self, Coverage, Keys};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The setting whose presence means that the group is encrypted. Its name is empty.
#[derive(Serialize, Deserialize)]
pub(super) struct Encryption {
    since_ms: u64,
}

impl Setting for Encryption {
    const KIND: &str = "_encryption";
}

/// Records that a dropped database is to be erased. Its name is the database's id. It stays at least as long
/// as the tombstone, so that standbys in other roots can learn of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ErasureRecord {
    /// The database.
    pub database: DatabaseId,
    /// When the erasure was first requested, in Unix milliseconds.
    pub at_ms: u64,
    /// The group in another root that the database came from, if there is one.
    pub came_from: Option<GroupName>,
}

impl Setting for ErasureRecord {
    const KIND: &str = "_erasures";
}

/// Why a group with a root key is not encrypted yet.
#[derive(Debug, thiserror::Error)]
pub enum EncryptionError {
    /// The group's log did not take the change.
    #[error(transparent)]
    Group(#[from] Error),
    /// The keyring is not available.
    #[error(transparent)]
    Keys(#[from] keys::Error),
    /// The target of the move has not been asked whether it is encrypted.
    #[error("a database is moving to another group")]
    Moving,
}

impl Catalog {
    /// Whether the group encrypts what it stores.
    pub fn is_encrypted(&self) -> bool {
        self.is_encrypted.load(Ordering::Relaxed)
    }

    /// Derives [`Catalog::is_encrypted`] from the settings.
    pub(super) fn note_encryption(&self) {
        let is_on = self.setting::<Encryption>("").is_some();
        self.is_encrypted.store(is_on, Ordering::Relaxed);
    }

    /// The record of a database's erasure.
    pub fn erasure(&self, database: DatabaseId) -> Option<ErasureRecord> {
        self.setting(&database.to_string())
    }
}

impl Group {
    /// The keys of the group's object-store root.
    pub fn keys(&self) -> &Keys {
        self.pages.bases.keys()
    }

    /// What keeps the leader from turning encryption on, if anything does.
    pub fn encryption_waits_for(&self) -> Option<&'static str> {
        let metrics = self.metrics();
        let mut members = metrics.membership_config.membership().nodes();
        match self.catalog.format_level() < ENCRYPTION_FORMAT {
            true => Some("the group's format level is below 6"),
            false => members
                .any(|(_, place)| !place.has_root_key)
                .then_some("a member has no root key"),
        }
    }

    /// On the leader: turns encryption on, unless it [waits](Group::encryption_waits_for).
    pub async fn begin_encryption(&self) -> Result<(), EncryptionError> {
        let is_due = || !self.catalog.is_encrypted() && self.encryption_waits_for().is_none();
        if !self.keys().has_root_key() || !is_due() || self.catalog.has_ended() {
            return Ok(());
        }
        self.keys().update_keyring(None).await?;
        // No node may join during the change.
        let one = self.changing_members.begin().await;
        if !is_due() {
            return Ok(());
        }
        if self.catalog.moves.running().len() > self.catalog.moves.arrivals() {
            return Err(EncryptionError::Moving);
        }
        self.keys().mark(&self.name).await?;
        let setting = Encryption { since_ms: now_ms() };
        self.set_setting(Some(one), "", Some(&setting)).await?;
        tracing::info!(group = %self.name, "turned encryption on");
        Ok(())
    }

    /// The key that seals a database's entries, if the group is encrypted. A writer must have called
    /// [`Group::prepare_key`].
    pub fn sealing_key(&self, database: DatabaseId) -> Option<Arc<Key>> {
        self.catalog
            .is_encrypted()
            .then(|| self.keys().for_sealing(database))?
    }

    /// The form in which this group stores a new secret, or one that comes from another root.
    pub async fn sealed_secret(&self, secret: &Bytes) -> Result<Bytes, keys::Error> {
        Ok(
            match self.catalog.is_encrypted() && self.catalog.format_level() >= SEALED_SECRET_FORMAT {
                true => secret::seal(secret, self.keys().master().await?),
                false => secret.clone(),
            },
        )
    }

    /// An offer as it is sent to another root, which has another master key. `None` until this node has its own.
    pub fn for_other_root(&self, offer: Offer) -> Option<Offer> {
        let secret = secret::unseal(&offer.secret, self.keys().cached_master())?;
        Some(Offer { secret, ..offer })
    }

    /// Whether a writer must call [`Group::prepare_key`].
    pub fn lacks_key(&self, database: DatabaseId) -> bool {
        self.catalog.is_encrypted() && self.keys().cached(database).is_none()
    }

    /// Fetches the key of a database that is about to be written, or creates its first one.
    ///
    /// INVARIANT: a key that the object store has lost is not replaced. The data would then need two keys of
    /// one name. Tested by `a_lost_key_is_not_replaced`.
    pub async fn prepare_key(&self, database: &Database) -> Result<(), base::Error> {
        if !self.lacks_key(database.id) || self.keys().find(database.id).await?.is_some() {
            return Ok(());
        }
        let snapshot = database.published.load_full();
        if snapshot.slots().any(|(_, slot)| slot.is_sealed()) {
            return Err(keys::Error::Missing(database.id).into());
        }
        // Each checkpoint writes the header, so this fails if any page of the base is encrypted.
        if let Some(at) = &snapshot.checkpoint {
            self.pages.bases.header(at).await?;
        }
        self.create_key(database.id, Coverage::Later).await
    }

    /// Gives a database a key if the group is encrypted, before its first base in this root is written.
    pub async fn create_key(&self, database: DatabaseId, coverage: Coverage) -> Result<(), base::Error> {
        if self.catalog.is_encrypted() {
            self.keys().create(database, coverage).await?;
        }
        Ok(())
    }
}
