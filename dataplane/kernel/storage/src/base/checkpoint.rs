//! A [`Checkpoint`] identifies one version of a database whose pages stay readable in the base.

use super::Bases;
use orion_api::{DatabaseId, Epoch, Version};
use serde::{Deserialize, Serialize};
use slatedb::VersionedManifest;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// Identifies the pages of `database` as of (`epoch`, `version`). A SlateDB checkpoint without expiry holds
/// them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Checkpoint {
    /// The database.
    pub database: DatabaseId,
    /// The epoch of the base that holds the pages.
    pub epoch: Epoch,
    /// The last version that the pages include.
    pub version: Version,
    /// SlateDB's id of the checkpoint. Two checkpoints of one version have different ids and equal pages.
    pub id: Uuid,
}

/// Returns `e<epoch>-v<version>`. The name makes manifests readable, and identifies orphans after a crash.
pub(super) fn name(epoch: Epoch, version: Version) -> String {
    format!("e{epoch}-v{version}")
}

/// A checkpoint in the object store.
#[derive(Clone, Copy, Debug)]
pub(super) struct Kept {
    pub(super) checkpoint: Checkpoint,
    /// The creation time in milliseconds since 1970, by the clock of the node that created it.
    pub(super) made_ms: u64,
    /// When the log replaced it with a newer checkpoint, as far as this writer knows. This can be much later
    /// than the creation of the next checkpoint, which may be an orphan.
    pub(super) replaced: Option<Instant>,
}

/// The checkpoints in a manifest that [`name`] named, oldest first. A closed base has none.
pub(super) fn all_in(manifest: &VersionedManifest, database: DatabaseId, epoch: Epoch) -> Vec<Kept> {
    if super::deletion::is_closed(manifest) {
        return Vec::new();
    }
    let ours = manifest.checkpoints().iter().filter_map(|found| {
        let checkpoint = Checkpoint {
            database,
            epoch,
            version: version_in(found.name.as_deref()?, epoch)?,
            id: found.id,
        };
        let made_ms = found.create_time.timestamp_millis().try_into().unwrap_or(0);
        Some(Kept {
            checkpoint,
            made_ms,
            replaced: None,
        })
    });
    ours.collect()
}

/// Returns the checkpoints that have had a successor for `age` and are no restore points. With an age of
/// zero, a successor counts even if the clock of its creator was ahead.
///
/// While the clocks disagree, only a replacement that this writer has timed itself counts, and the restore
/// points are those of the earlier clock. Each manifest lists all checkpoints, so a busy database could not
/// keep all of them for long.
pub(super) fn replaced_for(all: &[Kept], age: Duration, bases: &Bases) -> Vec<Checkpoint> {
    let agreed_ms = bases.clock().agreed_ms();
    let now_ms = agreed_ms.unwrap_or_else(|| bases.clock().earliest_ms());
    let made_ms = Vec::from_iter(all.iter().map(|kept| kept.made_ms));
    let points = bases.retention().map(|it| it.restore_points(&made_ms, now_ms));
    let is_point = |index: usize| points.as_ref().is_some_and(|points| points[index]);
    let and_next = all.iter().zip(all.iter().skip(1));
    let replaced = (and_next.enumerate()).filter(|(index, (kept, next))| {
        let by_stamp = agreed_ms.map(|now_ms| Duration::from_millis(now_ms.saturating_sub(next.made_ms)));
        let timed = kept.replaced.map(|at| at.elapsed());
        timed.into_iter().chain(by_stamp).min().unwrap_or_default() >= age && !is_point(*index)
    });
    replaced.map(|(_, (kept, _))| kept.checkpoint).collect()
}

/// The version in a name that [`name`] made for this epoch.
fn version_in(name: &str, epoch: Epoch) -> Option<Version> {
    let version = name.strip_prefix(&format!("e{epoch}-v"))?;
    version.parse().ok().map(Version)
}
