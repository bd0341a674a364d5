//! Converts a released database to its offer, and an offer to the database in its next epoch.

use super::{DATABASE_OBJECTS, Side};
use crate::group::database::Origin;
use crate::group::{Catalog, Database, ObjectKey};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{self, Offer, TokenKeys};
use orion_core::page::{Chain, Extent, PageSize};
use orion_core::secret::Secret;
use orion_storage::base::{Checkpoint, Header};
use orion_storage::overlay::{Expiries, Snapshot};
use std::sync::Arc;

impl Catalog {
    /// The offer for a released database and the manifest `object` that travels with it. None if the group
    /// has no secret yet.
    pub fn offer(
        &self,
        object: Option<String>,
        database: &Database,
        target_token_keys: Option<TokenKeys>,
    ) -> Option<Offer> {
        Some(Offer {
            replicas: database.replicas().to_vec(),
            ..self.offer_at(&database.published.load(), object, database, target_token_keys)?
        })
    }

    /// The command that adds the manifest object of this name to another group.
    pub(crate) fn travelling_object(&self, name: Option<String>) -> Option<entry::SetObject> {
        let kind = DATABASE_OBJECTS.to_owned();
        let name = name?;
        let object = self.objects.get(&ObjectKey { kind, name })?;
        Some(entry::SetObject {
            kind: object.key.kind.clone(),
            name: object.key.name.clone(),
            before: 0,
            object: object.json.clone(),
        })
    }

    /// Like [`Catalog::offer`], for any version of a database, and without its embedded replicas.
    pub fn offer_at(
        &self,
        snapshot: &Snapshot,
        object: Option<String>,
        database: &Database,
        target_token_keys: Option<TokenKeys>,
    ) -> Option<Offer> {
        let secret = database.secret.as_ref().unwrap_or(self.secret()).stored()?;
        let origins = database.origins.iter();
        Some(Offer {
            create: Some(database.create_entry(**database.limits.load())),
            base_epoch: database.base_of(snapshot).0,
            version: snapshot.version.0,
            chain: Bytes::copy_from_slice(snapshot.chain.as_bytes()),
            checkpoint: (snapshot.checkpoint.as_ref())
                .map_or_else(Bytes::new, |at| Bytes::copy_from_slice(at.id.as_bytes())),
            page_count: snapshot.extent.page_count,
            page_size: snapshot.extent.page_size.map_or(0, PageSize::bytes),
            policy: Some(database.policy()),
            source_token_keys: database.token_keys.load().as_deref().cloned(),
            target_token_keys,
            secret,
            origins: origins.map(|at| (at.epoch.0, at.start_version.0)).collect(),
            expiries: snapshot.expiries.iter().collect(),
            object: self.travelling_object(object),
            replicas: Vec::new(),
            kept_by: None,
        })
    }
}

impl Database {
    /// The offered database in the epoch after the source's, as one side of the move attaches it. None if
    /// the offer is malformed.
    ///
    /// A move loses no version, so it adds no [`Origin`]: every session token of the source stays valid.
    pub fn from_offer(offer: &Offer, side: Side) -> Option<Database> {
        Database::from_offer_in(Epoch(offer.create.as_ref()?.epoch).next(), offer, side)
    }

    pub(in crate::group) fn from_offer_in(epoch: Epoch, offer: &Offer, side: Side) -> Option<Database> {
        let released = offer.create.as_ref()?;
        let id = DatabaseId::from_bytes(released.database.as_ref().try_into().ok()?);
        let base_epoch = Epoch(offer.base_epoch);
        let create = entry::Create {
            epoch: epoch.0,
            ..released.clone()
        };
        let origins = offer.origins.iter().map(|(epoch, start_version)| Origin {
            epoch: Epoch(*epoch),
            start_version: Version(*start_version),
        });
        let database = Database {
            first_base: base_epoch,
            secret: Some(Secret::from_stored(&offer.secret)?),
            origins: origins.collect(),
            ..Database::new(&create, id, create.name.parse().ok()?)
        };
        database.set_policy(offer.policy);
        *database.replicas.lock() = offer.replicas.clone().into();
        database.set_token_keys(match side {
            Side::Source => offer.source_token_keys.clone(),
            Side::Target => offer.target_token_keys.clone(),
        });
        if offer.version > 0 {
            database
                .published
                .store(Arc::new(offered_snapshot(offer, id, epoch)?));
        }
        Some(database)
    }
}

fn offered_snapshot(offer: &Offer, database: DatabaseId, owning: Epoch) -> Option<Snapshot> {
    let (epoch, version) = (Epoch(offer.base_epoch), Version(offer.version));
    let checkpoint = Checkpoint {
        database,
        epoch,
        version,
        id: uuid::Uuid::from_slice(&offer.checkpoint).ok()?,
    };
    let header = Header {
        database,
        epoch,
        version,
        extent: Extent {
            page_count: offer.page_count,
            page_size: PageSize::new(offer.page_size),
        },
        chain: Chain::try_from(offer.chain.as_ref()).ok()?,
    };
    let mut expiries = Expiries::default();
    for (at_ms, count) in &offer.expiries {
        expiries.add(*at_ms, *count);
    }
    Some(Snapshot::at_checkpoint(
        owning,
        Arc::new(checkpoint),
        &header,
        expiries,
    ))
}
