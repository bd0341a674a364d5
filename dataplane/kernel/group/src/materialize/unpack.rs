//! Gives a packed database a base again, because it has grown or is about to leave the group.
//!
//! The base is new, so a marker records it until the log switches to it, as for a
//! [large commit](super::large_commit).

use super::Error;
use super::job::store;
use crate::group::{self, Database, Group};
use bytes::Bytes;
use orion_api::{Epoch, Version};
use orion_core::entry::{self, Kind};
use orion_storage::base::Bases;
use std::sync::Arc;

/// Returns the version that the base has. The caller holds the database's `writing_base`.
pub(super) async fn unpack(group: &Arc<Group>, database: &Database) -> Result<Version, Error> {
    if let Some(earlier) = group.catalog.import_marker(database.id)
        && group.abandon_base(&earlier).await
    {
        discard(group, &earlier).await?;
    }
    let base = Bases::number_for_rebuild(database.epoch);
    let marker = group.mark_base(database.id, &database.name, Some(base)).await?;
    let stored = store_in(group, database, base).await;
    if stored.is_err() && group.abandon_base(&marker).await {
        // The next attempt or sweep repeats this.
        drop(discard(group, &marker).await);
    }
    stored
}

async fn store_in(group: &Arc<Group>, database: &Database, base: Epoch) -> Result<Version, Error> {
    let bases = &group.pages.bases;
    let snapshot = database.published.load_full();
    group.wait_to_write_base().await?;
    if let Some(image) = &snapshot.checkpoint {
        bases.clone_at(image, base).await?;
    }
    let mut writer = bases.writer(database.id, base).await?;
    let now_ms = bases.clock().agreed_ms().unwrap_or(0);
    let checkpoint = store(&group.pages, &snapshot, &mut writer, now_ms).await?;
    writer.close().await?;
    fail::fail_point!("unpack::before_propose");
    let materialized = entry::Materialized {
        database: Bytes::copy_from_slice(database.id.as_bytes()),
        epoch: snapshot.epoch.0,
        version: snapshot.version.0,
        checkpoint: Bytes::copy_from_slice(checkpoint.id.as_bytes()),
        page_count: snapshot.extent.page_count,
        records_expired_ms: now_ms,
        base: Some(base.0),
        replaces: None,
    };
    group.write(Kind::Materialized(materialized)).await?;
    Ok(snapshot.version)
}

/// Deletes a base that no entry can use any more, and its marker.
pub(super) async fn discard(group: &Group, marker: &group::ImportMarker) -> Result<(), Error> {
    if let Some(base) = marker.rebuilds {
        group.pages.bases.delete_base(marker.database, base).await?;
    }
    Ok(group.unmark_base(marker).await?)
}
