//! Replaces a damaged base. The leader reconstructs the base's version from an older checkpoint and the log
//! archive, and writes it to a new base. One `Materialized` entry then switches all members to that base.
//!
//! The database keeps its id, epoch and overlay, and serves throughout. The old base is not patched, because
//! SlateDB would still read the damaged table in scans and merges.
//!
//! CRASH: a marker records the new base before it has any object, as for an [import](super::import). Tested by
//! `a_rebuild_that_a_crash_ends_leaves_nothing`.

use super::import::store;
use super::{ImportError, LifecycleError};
use crate::node::Hosted;
use bytes::Bytes;
use orion_api::Version;
use orion_api::admin::IMPORT_FORMAT;
use orion_core::background_io::Urgent;
use orion_core::entry::{Kind, Materialized};
use orion_group::archive::history::DatabaseFile;
use orion_group::group::Database;
use orion_storage::base::{Bases, Header};
use tokio_util::sync::CancellationToken;

impl Hosted {
    /// Rebuilds the base of `database` from the file that `reconstruct` makes for a version. Returns that
    /// version, which is 0 if the database has no base yet. `progress` gets the number of bytes that are stored.
    pub async fn rebuild<F: Future<Output = Result<DatabaseFile, ImportError>>>(
        &self,
        database: &Database,
        reconstruct: impl FnOnce(Version) -> F,
        cancel: &CancellationToken,
        progress: impl Fn(u64),
    ) -> Result<Version, ImportError> {
        self.check_format("a rebuild", IMPORT_FORMAT)?;
        let (group, bases) = (&self.group, &self.group.pages.bases);
        let _writing = bases
            .without_merges(database.id, database.writing_base.lock())
            .await;
        group.barrier().await.map_err(LifecycleError::from)?;
        if !database.is_active() {
            return Err(LifecycleError::Moving.into());
        }
        let Some(version) = database.published.load().checkpoint.as_ref().map(|at| at.version) else {
            return Ok(Version(0));
        };
        let file = reconstruct(version).await?;
        let _urgent = Urgent::new();
        // Any encrypted page of the file has cached the key, and the base may be unreadable.
        group
            .create_key(database.id, orion_storage::keys::Coverage::Later)
            .await?;
        if let Some(earlier) = group.catalog.import_marker(database.id) {
            self.abandon_import(&earlier).await;
        }
        let base = Bases::number_for_rebuild(database.epoch);
        let marked = group.mark_base(database.id, &database.name, Some(base)).await;
        let marker = marked.map_err(LifecycleError::from)?;
        let header = Header {
            database: database.id,
            epoch: base,
            version,
            extent: file.extent,
            chain: file.chain,
        };
        if let Err(error) = self.switch(database, (&file, &header), cancel, progress).await {
            self.abandon_import(&marker).await;
            // The entry may have been applied although its outcome was not known.
            if database.base_epoch() != base {
                return Err(error);
            }
        }
        group.catalog.unmergeable.lock().remove(&database.id);
        group.catalog.rebuilt.lock().insert(database.id);
        group.catalog.request_materialization();
        tracing::info!(database = %database.name, %version, "rebuilt the database's base");
        Ok(version)
    }

    async fn switch(
        &self,
        database: &Database,
        (file, header): (&DatabaseFile, &Header),
        cancel: &CancellationToken,
        progress: impl Fn(u64),
    ) -> Result<(), ImportError> {
        let mut writer = self.group.pages.bases.writer(database.id, header.epoch).await?;
        for record in file.records.iter().flat_map(|all| all.values()) {
            (writer.put_record(&record.key, record.expires_at_ms, &record.value)).await?;
        }
        let checkpoint = store(&mut writer, (&file.file, header), cancel, progress).await?;
        writer.close().await?;
        fail::fail_point!("rebuild::after_store");
        let materialized = Materialized {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            epoch: database.epoch.0,
            version: header.version.0,
            checkpoint: Bytes::copy_from_slice(checkpoint.id.as_bytes()),
            page_count: header.extent.page_count,
            records_expired_ms: 0,
            base: Some(header.epoch.0),
            replaces: None,
        };
        let written = self.group.write(Kind::Materialized(materialized)).await;
        Ok(written.map(drop).map_err(LifecycleError::from)?)
    }
}
