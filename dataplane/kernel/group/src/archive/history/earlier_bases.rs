//! Deletes what has expired of the bases that a recovery, a rebuild, a large commit or a pack has replaced.
//! No materialization visits those.
//!
//! 1. A checkpoint goes once it is no restore point. The first one of each base is a restore point until the
//!    horizon passes it, because no earlier checkpoint may lead to it.
//! 2. A base goes once it has no checkpoint left. A clone keeps one in each base whose tables it uses.
//!
//! INVARIANT: a base that is being written is not deleted. Its marker was logged before its first object, so
//! a barrier after the listing shows it. Tested by `a_large_commit_is_never_thinned_before_it_is_logged`.

use super::History;
use crate::archive::Error;
use crate::group::{Database, Group};
use bytes::Bytes;
use orion_api::Epoch;
use orion_core::entry::{BasesDeleted, Kind};
use orion_storage::base::{self, Checkpoint};
use std::sync::atomic::Ordering;

/// Runs both steps for a database of this leader. Returns whether a later call may find more. The caller
/// holds the database's `writing_base`.
pub async fn thin_earlier_bases(group: &Group, database: &Database) -> Result<bool, Error> {
    let bases = &group.pages.bases;
    if database.is_owned() && !bases.is_confirmed(database.id, database.base_epoch()).await? {
        bases.confirm(database.id, database.base_epoch()).await?;
    }
    let Some(history) = History::load(&group.pages, database.id).await? else {
        return Ok(false);
    };
    group.barrier().await?;
    if !database.is_owned() || history.owner().epoch != database.epoch {
        return Ok(false);
    }
    // The marker comes first, because the entry that removes it makes its base the current one.
    let marked = group
        .catalog
        .import_marker(database.id)
        .and_then(|it| it.rebuilds);
    let current = database.published.load().checkpoint.as_deref().copied();
    // A recovery needs the earlier base until the archive has the switch.
    let is_archived = database.stored_below.load(Ordering::Relaxed) <= group.archived_below();
    let Some(current) = current.filter(|_| is_archived || !group.has_archive()) else {
        return Ok(true);
    };
    let Some(now_ms) = bases.clock().agreed_ms() else {
        return Ok(true);
    };
    let left_at_ms = database.left_base_at_ms.load(Ordering::Relaxed);
    group.record_horizon(database.created_at_ms).await?;
    // A pack has its time before the log switches to it.
    let switched_by_ms = left_at_ms + history.capture_ms();
    let mut needed = history.thin((&current, switched_by_ms), now_ms).await?;
    let has_points = !needed.is_empty();
    needed.extend(marked.into_iter().chain([current.epoch]));
    let mut unused = history.bases.clone();
    unused.retain(|base| !needed.contains(base));
    // A deletion can release the base's own sources.
    loop {
        let mut left = Vec::new();
        for base in &unused {
            match history.is_unused(*base, now_ms).await {
                Ok(true) => bases.delete_base(database.id, *base).await?,
                Err(error) if error.kind() != base::Kind::Corrupt => return Err(error.into()),
                Ok(false) | Err(_) => left.push(*base),
            }
        }
        if left.len() == unused.len() {
            if current.is_packed() && left.is_empty() && !has_points && marked.is_none() {
                let database = Bytes::copy_from_slice(database.id.as_bytes());
                group
                    .write(Kind::BasesDeleted(BasesDeleted { database, left_at_ms }))
                    .await?;
            }
            return Ok(has_points);
        }
        unused = left;
    }
}

impl History {
    /// Step 1. Returns the earlier bases that still have a restore point or a reader. If `current` is packed,
    /// it has replaced the last base at `left_at_ms`.
    async fn thin(
        &self,
        (current, left_at_ms): (&Checkpoint, u64),
        now_ms: u64,
    ) -> Result<Vec<Epoch>, base::Error> {
        let bases = &self.pages.bases;
        let dated = self
            .points
            .iter()
            .filter_map(|it| Some((it.checkpoint?, it.made_ms)));
        let (checkpoints, made_ms): (Vec<Checkpoint>, Vec<u64>) = dated
            .chain(current.is_packed().then_some((*current, left_at_ms)))
            .unzip();
        let replaced = checkpoints.iter().position(|at| at.epoch == current.epoch);
        let points = bases.retention().map(|it| it.restore_points(&made_ms, now_ms));
        let horizon_ms = bases.retention().map_or(u64::MAX, |it| it.horizon_ms(now_ms));
        let (mut needed, mut thinned) = (Vec::new(), Vec::new());
        for (index, at) in checkpoints
            .iter()
            .enumerate()
            .filter(|(_, at)| at.epoch != current.epoch)
        {
            let is_first = checkpoints[..index].iter().all(|other| other.epoch != at.epoch);
            let is_point = points.as_ref().is_some_and(|points| points[index])
                || (is_first && made_ms[index] > horizon_ms);
            // A reader or a repeated recovery may still use a checkpoint that was replaced a short time ago.
            let is_outdated = replaced.is_some_and(|replaced| index < replaced)
                && made_ms[index + 1].saturating_add(bases.outdated_for().as_millis() as u64) <= now_ms;
            if is_point || !is_outdated || self.pages.walked.has(at) {
                needed.push(at.epoch);
            } else {
                bases.delete_checkpoint(at).await?;
                thinned.push(at.epoch);
            }
        }
        thinned.dedup();
        for base in thinned {
            bases.collect_garbage(self.database, base).await?;
        }
        Ok(needed)
    }

    /// Whether a base without restore points can go. It may still have checkpoints that are in no history:
    /// those of a large commit that was not confirmed, and of versions that a recovery has discarded.
    async fn is_unused(&self, base: Epoch, now_ms: u64) -> Result<bool, base::Error> {
        let bases = &self.pages.bases;
        let outdated_ms = now_ms.saturating_sub(bases.outdated_for().as_millis() as u64);
        let expired_ms = bases.retention().map_or(now_ms, |it| it.horizon_ms(now_ms));
        let dated = bases.dated_checkpoints(self.database, base).await?;
        let have_expired = dated
            .iter()
            .all(|(_, made_ms)| *made_ms <= expired_ms.min(outdated_ms));
        Ok(have_expired && !bases.has_clones(self.database, base).await?)
    }
}
