//! Stores small databases together in [packs](orion_storage::base::NewPack), so that a flush costs a small
//! part of one request. Since level 7, and only with a log archive.
//!
//! 1. Encode the whole image of each database that is due.
//! 2. Log the [`Pack`]'s record, and wait for the archive. Whoever succeeds this group then knows the pack.
//! 3. Upload the pack. Its name is random, so no writer needs fencing.
//! 4. Log one `Materialized` command for each image.
//!
//! A pack belongs to one group, and a database that leaves the group takes no image along. It first gets a
//! base again (`unpack.rs`), as one that has outgrown the limit does. Only an adoption passes images on, with
//! the whole table of packs. [`collection`] deletes packs.
//!
//! CRASH: a pack that step 4 has not named is unused, and is collected like any other. `model/packs.rs`
//! checks the rules.

mod collection;
mod packer;

#[cfg(any(test, feature = "testing"))]
pub use collection::collect as collect_packs;
pub use collection::packs_kept_for;
pub(super) use packer::Packer;

use super::Error;
use super::job::{StoredRecords, resolve};
use crate::group::{self, Database, Group, Pack, State};
use bytes::Bytes;
use futures::{StreamExt, stream};
use orion_api::DatabaseId;
use orion_core::entry::{self, Kind, PACK_FORMAT, Record};
use orion_core::page::PageNo;
use orion_storage::base::{Checkpoint, DatabaseImage, Header, NewPack};
use orion_storage::overlay::Snapshot;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// The size at which a pack takes no further image.
const PACK_BYTES: u64 = 8 << 20;

/// LIMIT: the images in a pack. One log entry names them all.
const IMAGES_MAX: usize = 2000;

/// LIMIT: the idempotency records of an image, and their bytes. Each flush writes all of them again.
const RECORDS_MAX: u64 = 1000;
const RECORD_BYTES_MAX: usize = 1 << 20;

/// The images that are read at the same time. A cold one costs a request.
const READS_AT_ONCE: usize = 32;

/// After this time a pack is uploaded although the archive lacks its record. Overlays must shrink even then.
///
/// LIMIT: such a pack is never deleted if the group loses all its disks before the archive has caught up.
const ARCHIVE_WAIT: Duration = Duration::from_secs(5);

/// What became of a database that was to be packed.
pub enum Packed {
    /// Its image is stored, or it had nothing to store.
    Stored,
    /// It was not tried, or the log refused it.
    Skipped,
    /// It has too many records, or its base has a damaged page that it may not need.
    NeedsBase,
    /// It could not be read.
    Failed(Error),
}

/// Whether a group stores databases of up to `bytes_max` in packs now.
pub fn uses_packs(group: &Group, bytes_max: u64) -> bool {
    bytes_max > 0 && group.catalog.format_level() >= PACK_FORMAT
}

/// Whether the next flush of a database goes into a pack. It leaves its base only at half the limit, so that
/// it does not change back and forth.
fn fits(group: &Group, database: &Database, bytes_max: u64) -> bool {
    let snapshot = database.published.load();
    let limit = match (database.state(), database.has_no_base()) {
        (State::Active | State::Standby { .. }, true) => bytes_max,
        (State::Active, false) => bytes_max / 2,
        _ => return false,
    };
    uses_packs(group, bytes_max)
        && snapshot.extent.bytes() <= limit
        && snapshot.expiries.live(group.pages.bases.clock().earliest_ms()) <= RECORDS_MAX
        && group.catalog.moves.departure_of(database.id).is_none()
}

/// Runs the four steps for as many of `databases` as fit into one pack.
pub async fn pack(
    group: &Arc<Group>,
    databases: &[Arc<Database>],
) -> Result<Vec<(DatabaseId, Packed)>, Error> {
    // No record has expired at the time 0.
    let now_ms = group.pages.bases.clock().agreed_ms().unwrap_or(0);
    let mut results = BTreeMap::from_iter(databases.iter().map(|database| (database.id, Packed::Skipped)));
    // A rebuild or a large commit has the others.
    let locks = databases
        .iter()
        .filter_map(|database| Some((database, database.writing_base.try_lock().ok()?)));
    let (locked, _guards): (Vec<_>, Vec<_>) = locks.unzip();
    let encoded = Vec::from_iter(locked.into_iter().map(|database| async move {
        let snapshot = database.published.load_full();
        let image = match snapshot.changed_since.filter(|_| database.is_maintained()) {
            Some(_) => encode(group, &snapshot, now_ms).await,
            None => Err(Packed::Stored),
        };
        (snapshot, image)
    }));
    let mut pack = NewPack::default();
    let mut commands = Vec::new();
    let mut encoded = stream::iter(encoded).buffer_unordered(READS_AT_ONCE);
    while pack.bytes() < PACK_BYTES
        && let Some((snapshot, image)) = encoded.next().await
    {
        match image {
            Ok(image) => {
                let at = pack.add(snapshot.database, snapshot.version, &image);
                commands.push((
                    at.database,
                    entry::Materialized {
                        page_count: snapshot.extent.page_count,
                        records_expired_ms: now_ms,
                        ..command(&snapshot, &at)
                    },
                ));
            }
            Err(result) => drop(results.insert(snapshot.database, result)),
        }
    }
    drop(encoded);
    let (ids, commands): (Vec<_>, Vec<_>) = commands.into_iter().unzip();
    for (id, is_stored) in ids.into_iter().zip(store(group, pack, commands).await?) {
        results.extend(is_stored.then_some((id, Packed::Stored)));
    }
    Ok(results.into_iter().collect())
}

/// The command that makes `at` the checkpoint of a database, without the fields that depend on its content.
fn command(snapshot: &Snapshot, at: &Checkpoint) -> entry::Materialized {
    entry::Materialized {
        database: Bytes::copy_from_slice(at.database.as_bytes()),
        epoch: snapshot.epoch.0,
        version: at.version.0,
        checkpoint: Bytes::copy_from_slice(at.id.as_bytes()),
        base: Some(at.epoch.0),
        ..entry::Materialized::default()
    }
}

/// Steps 2 to 4. Returns for each command whether it was applied.
async fn store(group: &Group, pack: NewPack, commands: Vec<entry::Materialized>) -> Result<Vec<bool>, Error> {
    if commands.is_empty() {
        return Ok(Vec::new());
    }
    let record = Pack {
        number: pack.number(),
        bytes: pack.bytes(),
        at_ms: group.pages.bases.clock().latest_ms(),
        retired_at_ms: None,
    };
    group
        .write(group.catalog.set_pack(record.number, Some(&record)))
        .await?;
    let archived = group.wait_for_archived_index(group.catalog.pack_index(record.number));
    let _ = tokio::time::timeout(ARCHIVE_WAIT, archived).await;
    if group.retired().is_some() {
        return Err(group::Error::NotLeader.into());
    }
    fail::fail_point!("pack::before_upload");
    group.pages.bases.put_pack(pack).await?;
    fail::fail_point!("pack::before_propose");
    let results = group.write_each(commands.into_iter().map(Kind::Materialized).collect());
    Ok(results.await?.iter().map(Result::is_ok).collect())
}

/// Step 1 for one database.
async fn encode(group: &Group, snapshot: &Arc<Snapshot>, now_ms: u64) -> Result<Vec<u8>, Packed> {
    let has_base = snapshot.checkpoint.as_ref().is_some_and(|at| !at.is_packed());
    let image = match image(group, snapshot, now_ms).await {
        Err(error) if has_base && error.is_of_damage() => return Err(Packed::NeedsBase),
        image => image.map_err(Packed::Failed)?,
    };
    let record_bytes = image
        .records
        .iter()
        .map(|record| record.key.len() + record.value.len());
    if record_bytes.sum::<usize>() > RECORD_BYTES_MAX {
        return Err(Packed::NeedsBase);
    }
    let encoded = group.pages.bases.encode_image(image).await;
    encoded.map_err(|error| Packed::Failed(error.into()))
}

async fn image(group: &Group, snapshot: &Arc<Snapshot>, now_ms: u64) -> Result<DatabaseImage, Error> {
    // The only records that never expire are those of a prepared transaction, which the next commit deletes.
    let mut records = BTreeMap::new();
    let mut stored = StoredRecords::of(snapshot, now_ms);
    while let Some(some) = stored.next(&group.pages.bases).await? {
        records.extend(some.into_iter().map(|record| (record.key.clone(), record)));
    }
    for (key, stored) in snapshot.records() {
        let record = Record {
            key: key.clone(),
            value: stored.value.clone(),
            expires_at_ms: stored.expires_at_ms,
        };
        records.insert(key.clone(), record);
    }
    let is_live = |record: &Record| !record.value.is_empty() && !(1..=now_ms).contains(&record.expires_at_ms);
    let numbers = (1..=snapshot.extent.page_count).filter_map(PageNo::new);
    let numbers = numbers.map(|no| (no, snapshot.last_change(no)));
    let pages = resolve(&group.pages, snapshot, numbers.collect()).await?;
    Ok(DatabaseImage {
        header: Header {
            database: snapshot.database,
            epoch: snapshot.epoch,
            version: snapshot.version,
            extent: snapshot.extent,
            chain: snapshot.chain,
        },
        pages: pages
            .into_iter()
            .map(|(_, version, page)| (version, page))
            .collect(),
        records: records.into_values().filter(is_live).collect(),
    })
}
