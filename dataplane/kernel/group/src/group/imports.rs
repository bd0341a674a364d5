//! Imports in the catalog.
//!
//! An import writes the base of a database before the database exists. A *marker* among the group's objects
//! records that, so that a later leader can delete the base if the import never ends. A rebuild and a large
//! commit, which write a second base for an existing database, use a marker in the same way.
//!
//! INVARIANT: no database is created on a base that is being deleted, and no empty one on a base that has
//! pages. A leader rewrites the marker before it deletes the base, which makes the entry `Import` fail, and a
//! plain `Create` is refused for an id that has a marker. Tested by
//! `an_abandoned_import_creates_no_database`.

use super::{Catalog, Database, Error, Group, ObjectKey};
use bytes::Bytes;
use orion_api::{DatabaseId, DatabaseName, Epoch, Version};
use orion_core::entry::{self, SetObject};
use orion_core::page::{Chain, Extent, PageSize};
use orion_raft::raft::Refused;
use orion_storage::base::{Checkpoint, Header};
use orion_storage::overlay::{Expiries, Snapshot};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::time::Duration;

/// The kind of the markers. Manifests cannot name it.
const KIND: &str = "_imports";

/// How long a deposed leader waits to learn what became of its marker.
const OUTCOME_WAIT: Duration = Duration::from_secs(10);

/// The record of an import whose base may have objects.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ImportMarker {
    /// The id of the database that is being imported.
    pub database: DatabaseId,
    /// The name that the database will have.
    pub name: DatabaseName,
    /// The number of the new base, if this is a rebuild or a large commit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rebuilds: Option<Epoch>,
    /// The base is to be deleted.
    pub is_abandoned: bool,
    /// The version of the marker in the catalog, or 0 if it is not stored yet.
    #[serde(skip)]
    pub version: u64,
}

impl ImportMarker {
    /// The entry that stores it, unless the catalog's has changed.
    pub fn stored(&self) -> entry::Kind {
        let json = serde_json::to_vec(self).expect("names and a flag are JSON");
        entry::Kind::SetObject(set(self.database, self.version, json.into()))
    }

    /// The entry that removes it.
    pub fn removed(&self) -> entry::Kind {
        entry::Kind::SetObject(set(self.database, self.version, Bytes::new()))
    }
}

fn set(database: DatabaseId, before: u64, object: Bytes) -> SetObject {
    SetObject {
        kind: KIND.to_owned(),
        name: database.to_string(),
        before,
        object,
    }
}

/// The header of an imported base.
pub fn imported_header(database: DatabaseId, extent: Extent) -> Header {
    Header {
        database,
        epoch: Epoch(1),
        version: Version(1),
        extent,
        chain: Chain::START.next(database.as_bytes()),
    }
}

impl Group {
    /// Logs the marker of an import, or of the new base `rebuilds` of an existing database.
    pub async fn mark_base(
        &self,
        database: DatabaseId,
        name: &DatabaseName,
        rebuilds: Option<Epoch>,
    ) -> Result<ImportMarker, Error> {
        let new = ImportMarker {
            database,
            name: name.clone(),
            rebuilds,
            is_abandoned: false,
            version: 0,
        };
        self.write(new.stored()).await?;
        // Only another leader can have changed it meanwhile.
        let marker = self.catalog.import_marker(database);
        (marker.filter(|it| !it.is_abandoned && it.rebuilds == rebuilds)).ok_or(Error::NotLeader)
    }

    /// Tries to abandon a marker. Returns true if its base will certainly never be used.
    pub async fn abandon_base(&self, marker: &ImportMarker) -> bool {
        let abandoned = ImportMarker {
            is_abandoned: true,
            ..marker.clone()
        };
        // Whatever becomes of this entry, the catalog tells below whether the base can still be used.
        let _ = self.write(abandoned.stored()).await;
        let is_decided = || self.marker_like(marker).is_none_or(|now| now.is_abandoned);
        let decided = tokio::time::timeout(OUTCOME_WAIT, self.wait_applied(is_decided)).await;
        decided.is_ok()
            && match marker.rebuilds {
                None => self.catalog.get(marker.database).is_none(),
                Some(_) => self.marker_like(marker).is_some_and(|now| now.is_abandoned),
            }
    }

    /// Removes a marker whose base has been deleted, if this node leads.
    pub async fn unmark_base(&self, marker: &ImportMarker) -> Result<(), Error> {
        match self.marker_like(marker).filter(|_| self.serves()) {
            Some(current) => self.write(current.removed()).await.map(drop),
            None => Ok(()),
        }
    }

    fn marker_like(&self, marker: &ImportMarker) -> Option<ImportMarker> {
        (self.catalog.import_marker(marker.database)).filter(|now| now.rebuilds == marker.rebuilds)
    }
}

impl Catalog {
    /// The markers of all imports.
    pub fn import_markers(&self) -> Vec<ImportMarker> {
        let objects = self.objects.of_kind(KIND).into_iter();
        let ids = objects.filter_map(|object| object.key.name.parse().ok());
        ids.filter_map(|id| self.import_marker(id)).collect()
    }

    /// The marker of one import.
    pub fn import_marker(&self, database: DatabaseId) -> Option<ImportMarker> {
        let (kind, name) = (KIND.to_owned(), database.to_string());
        let object = self.objects.get(&ObjectKey { kind, name })?;
        Some(ImportMarker {
            version: object.version,
            ..serde_json::from_slice(&object.json).ok()?
        })
    }

    /// The marker that permits `base` to replace the base of a database.
    pub(super) fn rebuild_marker(&self, database: DatabaseId, base: Epoch) -> Result<ImportMarker, Refused> {
        let marker = self.import_marker(database);
        let marker = marker.filter(|marker| marker.rebuilds == Some(base) && !marker.is_abandoned);
        marker.ok_or(Refused::Object)
    }

    /// Removes a marker, as the entry at `index`.
    pub(super) fn remove_marker(&self, marker: &ImportMarker, index: u64) {
        let removal = set(marker.database, marker.version, Bytes::new());
        self.objects.set(&removal, index);
    }

    /// Adds `database` with the pages that `import` names. `index` is that of the entry.
    pub(super) fn apply_import(
        &self,
        database: Arc<Database>,
        import: &entry::Import,
        index: u64,
    ) -> Result<(), Refused> {
        let id = database.id;
        let marker = self.import_marker(id).filter(|marker| !marker.is_abandoned);
        if marker.is_none_or(|marker| marker.version != import.marker) {
            return Err(Refused::Object);
        }
        // The restore of an empty database has no pages.
        if let Some(commit) = &import.commit {
            let first = first_version(&database, commit).ok_or(Refused::Malformed)?;
            database.published.store(Arc::new(first));
        } else if import.page_count > 0 {
            database.published.store(Arc::new(imported_snapshot(id, import)?));
        }
        database.set_policy(import.policy);
        database.set_token_keys(import.token_keys.clone());
        if !self.insert(Arc::clone(&database)) {
            return Err(Refused::Taken);
        }
        if import.commit.is_some() {
            self.count(&database.published.load());
            self.mark(id, true);
        }
        // Last: a missing marker and a missing database together mean that the base may be deleted.
        self.objects.set(&set(id, import.marker, Bytes::new()), index);
        Ok(())
    }
}

/// The version that `commit` makes of an empty database.
fn first_version(database: &Database, commit: &entry::Commit) -> Option<Snapshot> {
    let body = commit
        .body()
        .ok()
        .filter(|body| body.database() == Some(database.id))?;
    let chain = Chain::START.next(&commit.body);
    database.published.load().apply(&body, &[], chain, &[])
}

fn imported_snapshot(id: DatabaseId, import: &entry::Import) -> Result<Snapshot, Refused> {
    let extent = Extent {
        page_count: import.page_count,
        page_size: Some(PageSize::new(import.page_size).ok_or(Refused::Malformed)?),
    };
    let header = imported_header(id, extent);
    let checkpoint = Checkpoint {
        database: id,
        epoch: header.epoch,
        version: header.version,
        id: uuid::Uuid::from_slice(&import.checkpoint).map_err(|_| Refused::Malformed)?,
    };
    Ok(Snapshot::at_checkpoint(
        header.epoch,
        Arc::new(checkpoint),
        &header,
        Expiries::default(),
    ))
}
