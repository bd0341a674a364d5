//! One materialization of one database: [`materialize`] runs the steps that the parent module lists, and
//! [`tidy`] removes the garbage of a base that is not being written.

use super::{Error, orphans};
use crate::archive::history::thin_earlier_bases;
use crate::group::{self, Group};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{self, Kind};
use orion_core::page::{Image, PageNo, PageSize};
use orion_storage::base::{self, Bases, Checkpoint, Header, Tables, Writer};
use orion_storage::overlay::{Pages, Snapshot};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

/// The bytes of pages that are resolved at once. Bounds the memory that a large overlay needs.
pub(super) const BYTES_AT_ONCE: usize = 4 << 20;

/// The most bytes of pages and records that a small materialization writes.
const SMALL_BYTES: u64 = 1 << 20;

/// How many checkpoints one materialization deletes. It is more than the one that it adds, but bounded:
/// hundreds may be outdated after an idle period, and the next materialization waits for the deletes.
const GIVEN_UP_WHILE_WRITTEN: usize = 3;

/// Freeing fewer pages than this does not justify the requests of a merge.
const FREED_PAGES_MIN: u32 = 256;

/// Records that are read from a checkpoint at once.
const RECORDS_AT_ONCE: usize = 256;

/// A base that is kept open between materializations.
pub struct OpenBase {
    /// The open writer of the base.
    pub writer: Writer,
    /// When the base was last used.
    pub used: Instant,
    /// Whether the database has shrunk by half or more since the last `take_merge`.
    has_shrunk: bool,
}

impl OpenBase {
    /// Wraps a writer that has just been opened.
    pub fn new(writer: Writer) -> OpenBase {
        OpenBase {
            writer,
            used: Instant::now(),
            has_shrunk: false,
        }
    }

    /// Returns the tables that are worth merging now, if any.
    pub fn take_merge(&mut self) -> Option<Tables> {
        match std::mem::take(&mut self.has_shrunk) {
            true => Some(Tables::All),
            false => self.writer.needs_compaction().then_some(Tables::Due),
        }
    }
}

/// Runs steps 1 to 6 for one database, or gives a packed one a base. Returns the version that is now
/// materialized.
pub async fn materialize(
    group: &Arc<Group>,
    database: &Arc<group::Database>,
    open: &mut Option<OpenBase>,
) -> Result<Version, Error> {
    let _one = database.writing_base.lock().await;
    let result = match Bases::is_pack(database.base_epoch()) && database.is_maintained() {
        true => {
            *open = None;
            super::unpack::unpack(group, database).await
        }
        false => attempt(group, database, open, Unchanged::Skip).await,
    };
    if result.is_err() {
        // Fenced, or of unknown state: begin again with the open.
        *open = None;
    }
    orphans::note(group, database, result.is_err());
    result
}

/// What a materialization does if the base already has the newest version.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Unchanged {
    Skip,
    /// Replaces the checkpoint with one that uses the newest tables. These have the same pages: no later
    /// version exists after the barrier, so no earlier attempt can have written one.
    Replace,
}

async fn attempt(
    group: &Arc<Group>,
    database: &Arc<group::Database>,
    open: &mut Option<OpenBase>,
    unchanged: Unchanged,
) -> Result<Version, Error> {
    // INVARIANT: with an unreadable page, retries do not fill the object store with the pages before it.
    // Tested by `attempts_with_a_page_that_cannot_be_read_write_nothing`.
    if database.is_corrupt.load(Ordering::Relaxed) {
        check(&group.pages, &database.published.load_full()).await?;
    }
    // A rebuild has replaced the base since the writer was opened.
    open.take_if(|base| base.writer.epoch() != database.base_epoch());
    // INVARIANT: a checkpoint that another leader made after the writer was opened does not count as lost.
    // Tested by `a_writer_from_an_earlier_term_finds_no_damage`.
    let before = database.published.load().checkpoint.clone();
    open.take_if(|base| must_have_checkpoint(before.as_deref(), &base.writer).is_err());
    let base = match open {
        Some(base) => base,
        // INVARIANT: the base of a dropped database is never opened, here or in `tidy`. After a purge that
        // would create a new base, which would never be deleted. Tested by
        // `maintenance_after_a_purge_leaves_no_object`.
        None if !database.is_maintained() => return Ok(Version(0)),
        None => open.insert(OpenBase::new(writer(group, database).await?)),
    };
    fail::fail_point!("materialize::after_open");
    fail::fail_point!("materialize::held", database.name.as_str() == "held", |_| Err(
        Error::Stopped
    ));
    group.barrier().await?;
    let snapshot = database.published.load_full();
    let done = snapshot
        .checkpoint
        .as_ref()
        .map_or(Version(0), |checkpoint| checkpoint.version);
    let is_unchanged = snapshot.version <= done;
    if (is_unchanged && unchanged == Unchanged::Skip) || !database.is_maintained() {
        return Ok(done);
    }
    if database.base_epoch() != base.writer.epoch() {
        return Err(group::Error::NotLeader.into());
    }
    match must_have_checkpoint(snapshot.checkpoint.as_deref(), &base.writer) {
        Err(_) if snapshot.checkpoint != before => return Err(group::Error::NotLeader.into()),
        checked => checked?,
    }
    group.wait_to_write_base().await?;
    // No record has expired at the time 0.
    let now_ms = group.pages.bases.clock().agreed_ms().unwrap_or(0);
    let checkpoint = store(&group.pages, &snapshot, &mut base.writer, now_ms).await?;
    fail::fail_point!("materialize::before_propose");
    let replaced = snapshot.checkpoint.as_ref().filter(|_| is_unchanged);
    let materialized = entry::Materialized {
        database: Bytes::copy_from_slice(database.id.as_bytes()),
        epoch: snapshot.epoch.0,
        version: snapshot.version.0,
        checkpoint: Bytes::copy_from_slice(checkpoint.id.as_bytes()),
        page_count: snapshot.extent.page_count,
        records_expired_ms: now_ms,
        base: None,
        replaces: replaced.map(|at| Bytes::copy_from_slice(at.id.as_bytes())),
    };
    group.write(Kind::Materialized(materialized)).await?;
    base.used = Instant::now();
    base.has_shrunk |= has_halved(database, &snapshot);
    if let Some(before) = &snapshot.checkpoint {
        base.writer.replaced(before);
    }
    give_up_outdated(group, database, &mut base.writer, &checkpoint).await?;
    Ok(snapshot.version)
}

/// Whether the database has shrunk to half of its peak page count. The peak is reset when it has.
///
/// LIMIT: the peak covers only the materializations by this node since it started. A cleanup finds the
/// other cases once the database is idle.
fn has_halved(database: &group::Database, snapshot: &Snapshot) -> bool {
    let pages = snapshot.extent.page_count;
    let most = database
        .most_pages
        .load(Ordering::Relaxed)
        .max(snapshot.base_page_count);
    let has_halved = most.saturating_sub(pages) >= pages.max(FREED_PAGES_MIN);
    database
        .most_pages
        .store(if has_halved { pages } else { most }, Ordering::Relaxed);
    has_halved
}

/// Opens the base as its writer.
///
/// INVARIANT: a base that is missing, or lacks its newest manifests, is not opened. Each attempt would add
/// two manifests, which would hide the ones restored later. Tested by
/// `a_missing_base_is_not_recreated` and `a_missing_manifest_is_not_recreated`.
///
/// INVARIANT: a leader without a quorum opens no base. It would repeatedly fence its successor, until the
/// successor's overlay is full. Tested by
/// `an_unconfirmed_leader_opens_no_base_and_archives_no_snapshot`.
async fn writer(group: &Group, database: &group::Database) -> Result<Writer, Error> {
    group.check_is_confirmed().await?;
    let bases = &group.pages.bases;
    let named = database.published.load().checkpoint.as_deref().copied();
    let base = named.map_or_else(|| database.base_epoch(), |named| named.epoch);
    if Bases::is_pack(base) {
        // Another leader has packed it since the caller looked.
        return Err(group::Error::NotLeader.into());
    }
    let there = match named {
        Some(named) => bases.checkpoints(named.database, named.epoch).await?,
        None => Vec::new(),
    };
    // The listing may have taken long, and a successor may have deleted the checkpoint.
    group.check_is_confirmed().await?;
    if let Some(named) = named.filter(|named| !there.contains(named)) {
        return Err(lost(&named).into());
    }
    Ok(bases.writer(database.id, base).await?)
}

/// INVARIANT: changes are written only on top of the checkpoint that the log names. If the base has lost it
/// (an empty bucket, an unmounted file system), the changes would form a new base in which every unchanged
/// page reads as zeros. Tested by `a_lost_base_is_not_begun_anew`.
fn must_have_checkpoint(named: Option<&Checkpoint>, writer: &Writer) -> Result<(), base::Error> {
    match named.filter(|named| !writer.checkpoints().contains(named)) {
        None => Ok(()),
        Some(named) => Err(lost(named)),
    }
}

fn lost(named: &Checkpoint) -> base::Error {
    base::Error::Corrupt {
        database: named.database,
        epoch: named.epoch,
        what: format!(
            "checkpoint {} of version {} is not in the object store",
            named.id, named.version
        ),
        source: None,
    }
}

/// Steps 4 and 5: writes the snapshot's changes, deletes expired records, and creates a checkpoint.
///
/// LIMIT: expired records that the snapshot does not count may stay. Those are records that a recovery found
/// in the base but not in the archive.
pub(crate) async fn store(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    writer: &mut Writer,
    now_ms: u64,
) -> Result<Checkpoint, Error> {
    // INVARIANT: records come before pages. Otherwise, if records are unreadable, each attempt would leave
    // its pages in the object store. Tested by `an_attempt_that_cannot_read_records_writes_no_page`.
    if let Some(earliest_ms) = snapshot.expiries.earliest().filter(|at| *at <= now_ms) {
        writer.delete_expired_records(earliest_ms, now_ms).await?;
    }
    write_overlay(pages, snapshot, writer, now_ms).await?;
    let header = Header {
        database: snapshot.database,
        // A recovery writes into the next one.
        epoch: writer.epoch(),
        version: snapshot.version,
        extent: snapshot.extent,
        chain: snapshot.chain,
    };
    writer.put_header(&header).await?;
    fail::fail_point!("materialize::before_checkpoint");
    Ok(writer.checkpoint(snapshot.version).await?)
}

/// Writes the pages and records that the snapshot has on top of its checkpoint.
pub(super) async fn write_overlay(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    writer: &mut Writer,
    now_ms: u64,
) -> Result<(), Error> {
    write_pages(pages, snapshot, changed(snapshot), writer).await?;
    write_records(snapshot, writer, now_ms).await
}

/// Creates a base of `database` that shares the checkpoint of `source`, and writes the pages of its overlay
/// as `version`. The base gets no records. After a failure the caller must delete it.
pub async fn start_from(
    pages: &Arc<Pages>,
    source: &Arc<Snapshot>,
    (database, base): (DatabaseId, Epoch),
    version: Version,
) -> Result<Writer, Error> {
    let mut writer = match &source.checkpoint {
        Some(at) => pages.bases.share(at, database, base).await?,
        None => pages.bases.writer(database, base).await?,
    };
    let changed = source.slots().map(|(no, _)| (no, version)).collect();
    write_pages(pages, source, changed, &mut writer).await?;
    Ok(writer)
}

/// Reads what [`store`] would read for the snapshot's pages, and writes nothing.
pub async fn check(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>) -> Result<(), Error> {
    for part in changed(snapshot).chunks(pages_at_once(snapshot)) {
        resolve(pages, snapshot, part.to_vec()).await?;
    }
    Ok(())
}

/// Whether storing its changes is mostly waiting for the object store, and takes little memory.
pub(crate) fn is_small(snapshot: &Snapshot) -> bool {
    let page_bytes = snapshot.extent.page_size.map_or(0, |size| size.len());
    let images = (snapshot.slots().len() * page_bytes) as u64;
    images.max(snapshot.overlay_bytes) <= SMALL_BYTES
}

fn pages_at_once(snapshot: &Snapshot) -> usize {
    BYTES_AT_ONCE / snapshot.extent.page_size.unwrap_or(PageSize::DEFAULT).len()
}

fn changed(snapshot: &Snapshot) -> Vec<(PageNo, Version)> {
    snapshot.slots().map(|(no, slot)| (no, slot.version)).collect()
}

/// Writes the changed pages and deletes the truncated ones.
async fn write_pages(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    changed: Vec<(PageNo, Version)>,
    writer: &mut Writer,
) -> Result<(), Error> {
    fail::fail_point!("materialize::before_pages");
    for part in changed.chunks(pages_at_once(snapshot)) {
        let images = resolve(pages, snapshot, part.to_vec()).await?;
        writer.put_pages(images).await?;
    }
    // Go up to the current page count, not only that of the last checkpoint. An unrecorded attempt may have
    // written pages above it.
    let end = snapshot.base_page_count.max(snapshot.extent.page_count);
    let gone = (snapshot.base_limit.saturating_add(1)..=end).filter_map(PageNo::new);
    let unwritten: Vec<PageNo> = gone.filter(|no| snapshot.slot(*no).is_none()).collect();
    writer.delete_pages(unwritten).await?;
    Ok(())
}

/// Expands deltas to page images on a blocking thread, because that may read the base.
pub(super) async fn resolve(
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    part: Vec<(PageNo, Version)>,
) -> Result<Vec<(PageNo, Version, Image)>, Error> {
    let mut cold = pages.cold(snapshot, part.iter().map(|(no, _)| *no)).await;
    let (pages, snapshot) = (Arc::clone(pages), Arc::clone(snapshot));
    let resolved = tokio::task::spawn_blocking(move || {
        let image = |(no, version)| {
            let image = cold.remove(&no).map_or_else(|| pages.page(&snapshot, no), Ok)?;
            Ok((no, version, image))
        };
        part.into_iter().map(image).collect::<Result<Vec<_>, Error>>()
    });
    resolved.await.map_err(|_| Error::Stopped)?
}

/// Writes the records of the snapshot to a base that has none, without the stored ones that expire before
/// `from_ms`.
pub(super) async fn copy_records(
    bases: &Bases,
    snapshot: &Snapshot,
    from_ms: u64,
    writer: &mut Writer,
) -> Result<(), Error> {
    let mut stored = StoredRecords::of(snapshot, from_ms);
    while let Some(some) = stored.next(bases).await? {
        for record in some {
            (writer.put_record(&record.key, record.expires_at_ms, &record.value)).await?;
        }
    }
    write_records(snapshot, writer, 0).await
}

/// Reads the records of a snapshot's checkpoint that expire at some time or later.
pub(super) struct StoredRecords(Option<(Checkpoint, u64, Bytes)>);

impl StoredRecords {
    pub(super) fn of(snapshot: &Snapshot, from_ms: u64) -> StoredRecords {
        let checkpoint = snapshot
            .checkpoint
            .as_deref()
            .filter(|_| snapshot.expiries.earliest().is_some());
        StoredRecords(checkpoint.map(|at| (*at, from_ms, Bytes::new())))
    }

    pub(super) async fn next(&mut self, bases: &Bases) -> Result<Option<Vec<entry::Record>>, Error> {
        let Some((at, at_ms, key)) = self.0.take() else {
            return Ok(None);
        };
        let mut some = bases.records(&at, (at_ms, &key), RECORDS_AT_ONCE).await?;
        self.0 = some.last().map(|last| (at, last.expires_at_ms, last.key.clone()));
        some.retain(|record| !record.value.is_empty());
        Ok(Some(some))
    }
}

async fn write_records(snapshot: &Snapshot, writer: &mut Writer, now_ms: u64) -> Result<(), Error> {
    for (key, record) in snapshot.records() {
        let is_over = (1..=now_ms).contains(&record.expires_at_ms);
        if record.value.is_empty() || is_over {
            writer.delete_record(key).await?;
        } else {
            writer
                .put_record(key, record.expires_at_ms, &record.value)
                .await?;
        }
    }
    Ok(())
}

/// What remains after [`tidy`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Left {
    /// Nothing that justifies another cleanup.
    Little,
    /// A replaced checkpoint that may still be read, or garbage that may have been too young to collect.
    More,
    /// Garbage that only a merge of all tables releases. The tables have this many bytes.
    Unmerged(u64),
    /// Restore points, of which one has expired after this time.
    RestorePoints(Duration),
}

/// Runs one round of the cleanup of a base: deletes outdated checkpoints, and applies the remedies that a
/// [survey](base::Survey) recommends. A merge is left to the caller, because it must not delay
/// materializations.
pub async fn tidy(group: &Arc<Group>, database: &Arc<group::Database>) -> Result<Left, Error> {
    let _one = database.writing_base.lock().await;
    if !database.is_maintained() {
        return Ok(Left::Little);
    }
    let mut left = tidy_base(group, database).await;
    if let (Ok(left), true) = (&mut left, Bases::is_of_commit(database.base_epoch())) {
        *left = tidy_earlier_bases(group, database, *left).await;
    }
    orphans::note(group, database, left.is_err());
    left
}

/// Deletes what has expired of the bases before a large commit. `left` is what remains in the current base.
async fn tidy_earlier_bases(group: &Group, database: &group::Database, left: Left) -> Left {
    let bases = &group.pages.bases;
    // A large commit's restore point can expire at any step of the grid.
    let step = bases.retention().map_or(Duration::ZERO, |it| it.longest() - it.0);
    let wait = step.max(bases.outdated_for());
    match (thin_earlier_bases(group, database).await, left) {
        (Ok(true), Left::Little) => Left::RestorePoints(wait),
        (Ok(true), Left::RestorePoints(own)) => Left::RestorePoints(own.min(wait)),
        (Ok(_), _) | (Err(_), Left::Unmerged(_)) => left,
        (Err(error), _) => {
            let error = orion_core::error_chain::text(&error);
            tracing::warn!(database = %database.name, error, "cannot delete expired restore points; retrying later");
            Left::More
        }
    }
}

async fn tidy_base(group: &Arc<Group>, database: &Arc<group::Database>) -> Result<Left, Error> {
    group.check_is_confirmed().await?;
    let (bases, snapshot) = (&group.pages.bases, database.published.load_full());
    let Some(current) = snapshot
        .checkpoint
        .as_deref()
        .copied()
        .filter(|at| !at.is_packed())
    else {
        return Ok(Left::Little);
    };
    let Some(now_ms) = bases.clock().agreed_ms() else {
        return Ok(Left::More);
    };
    let mut survey = bases.survey(current).await?;
    let has_outdated = survey.outdated().iter().any(|at| !group.pages.walked.has(at));
    if has_outdated {
        delete_outdated(group, database).await?;
        survey = bases.survey(current).await?;
    }
    let remedies = survey.remedies(snapshot.extent.bytes()).await?;
    if remedies.collection && !has_outdated {
        bases.collect_garbage(current.database, current.epoch).await?;
    }
    // Without a new checkpoint after it, a merge would only add a copy.
    if group.catalog.format_level() >= entry::REPLACE_CHECKPOINT_FORMAT && database.is_active() {
        let has_records = snapshot.expiries.earliest().is_some();
        // A new checkpoint also deletes the expired records, which a merge would otherwise keep.
        if remedies.checkpoint || (remedies.merge && has_records && snapshot.expiries.live(now_ms) == 0) {
            replace_checkpoint(group, database).await?;
        }
        // The size of records is unknown, so they may be all that makes the base larger than its database.
        if remedies.merge && (!has_records || survey.has_grown()) {
            return Ok(Left::Unmerged(survey.newest_bytes()));
        }
    }
    Ok(
        match remedies != base::Remedies::default() || survey.has_replaced() {
            true => Left::More,
            false => survey.next_expiry().map_or(Left::Little, Left::RestorePoints),
        },
    )
}

/// Deletes the outdated checkpoints, and the objects that only they referenced.
async fn delete_outdated(group: &Arc<Group>, database: &Arc<group::Database>) -> Result<(), Error> {
    let mut writer = writer(group, database).await?;
    group.barrier().await?;
    let current = database.published.load().checkpoint.clone();
    if let Some(current) = current.filter(|_| database.is_maintained()) {
        give_up_outdated(group, database, &mut writer, &current).await?;
        writer.collect_garbage().await?;
    }
    Ok(writer.close().await?)
}

pub(super) async fn replace_checkpoint(
    group: &Arc<Group>,
    database: &Arc<group::Database>,
) -> Result<(), Error> {
    let mut open = None;
    attempt(group, database, &mut open, Unchanged::Replace).await?;
    if let Some(base) = open {
        base.writer.close().await?;
    }
    Ok(())
}

/// Deletes checkpoints that have been outdated for so long that no reader can still use them.
///
/// INVARIANT: the checkpoint that the log names is never deleted, nor one that this node is copying. Tested
/// by `only_the_newest_checkpoint_and_the_restore_points_stay` and
/// `a_copy_that_takes_long_keeps_its_checkpoint`.
async fn give_up_outdated(
    group: &Arc<Group>,
    database: &Arc<group::Database>,
    writer: &mut Writer,
    current: &Checkpoint,
) -> Result<(), Error> {
    let (mut given_up, version) = (0, database.published.load().version);
    // A small overlay that does not grow may wait for hours, and must not hold up the deletes for that long.
    let is_written = || {
        let snapshot = database.published.load();
        snapshot.version > version || !is_small(&snapshot) || !database.is_active()
    };
    for checkpoint in writer.outdated() {
        if given_up >= GIVEN_UP_WHILE_WRITTEN && is_written() {
            break;
        }
        if checkpoint.id == current.id || group.pages.walked.has(&checkpoint) {
            continue;
        }
        group.record_horizon(database.created_at_ms).await?;
        let unpin = entry::Unpin {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            epoch: checkpoint.epoch.0,
            checkpoint: Bytes::copy_from_slice(checkpoint.id.as_bytes()),
        };
        group.write(Kind::Unpin(unpin)).await?;
        writer.delete_checkpoint(&checkpoint).await?;
        given_up += 1;
    }
    Ok(())
}
