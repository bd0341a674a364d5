//! Writes the last state of a dropped database to a base of its own, which ends its hold on the archive and
//! the packs (`group/holds.rs`). Those have the rows of all other databases too, so they must not stay for
//! as long as a tombstone may.
//!
//! A drop discards the overlay, so the state is reconstructed as for an undrop. That also works for a
//! tombstone that another group or an earlier release has left. The new base is a clone with the last changes
//! on top. Like that of a large commit, it counts only once it is confirmed.
//!
//! CRASH: an unconfirmed base is in no history, and goes with the purge. The hold lasts, and the next leader
//! starts again.

use super::job::store;
use super::orphans;
use crate::archive;
use crate::archive::history::{self, Goal, History, Overlaid, Reconstruction};
use crate::group::{Database, Group};
use orion_api::{DatabaseId, Epoch};
use orion_core::encryption::PrivateFile;
use orion_core::error_chain;
use orion_storage::base::Bases;
use orion_storage::overlay::{Pages, Snapshot};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The pause after a failure. Each attempt may replay an hour of the group's log.
const RETRY_AFTER: Duration = Duration::from_secs(300);

/// LIMIT: a pass starts no attempt after this time, because purges wait for it.
const PASS_MAX: Duration = Duration::from_secs(30);

/// LIMIT: the memory of the changes. They once fitted into an overlay, unless a checkpoint is damaged.
const CHANGES_BYTES_MAX: u64 = 1 << 30;

/// Stores last states on a leader, and remembers the attempts that have failed.
#[derive(Default)]
pub struct LastStates {
    failures: HashMap<DatabaseId, Failure>,
}

struct Failure {
    at: Instant,
    /// Whether the object store lacked a part of the state.
    is_loss: bool,
}

impl LastStates {
    /// Stores the last states of these dropped databases, in their order.
    pub async fn store(&mut self, group: &Group, databases: &[Arc<Database>]) {
        let began = Instant::now();
        let mut earlier = std::mem::take(&mut self.failures);
        for database in databases {
            let before = earlier.remove(&database.id);
            let is_due = before
                .as_ref()
                .is_none_or(|failure| failure.at.elapsed() >= RETRY_AFTER);
            let failure = if is_due && began.elapsed() < PASS_MAX && group.serves() {
                attempt(group, database, before).await
            } else {
                before
            };
            self.failures
                .extend(failure.map(|failure| (database.id, failure)));
        }
        // The files have rows of all databases, and a crash may have left some.
        drop(std::fs::remove_dir_all(group.replay_dir()));
    }
}

/// A state that two attempts in a row have found lost holds nothing, because the archive would grow in vain.
async fn attempt(group: &Group, database: &Database, before: Option<Failure>) -> Option<Failure> {
    let Err(error) = store_last_state(group, database).await else {
        return None;
    };
    let is_loss = error.is_of_history();
    let error = error_chain::text(&error);
    if is_loss && before.is_some_and(|failure| failure.is_loss) {
        tracing::error!(database = %database.name, error, "a dropped database cannot be undropped, because the object store has lost a part of it");
        group.catalog.end_hold(database.id);
        return None;
    }
    tracing::warn!(database = %database.name, error, "cannot store the last state of a dropped database; the log archive keeps it until a retry succeeds");
    let at = Instant::now();
    Some(Failure { at, is_loss })
}

async fn store_last_state(group: &Group, database: &Database) -> Result<(), history::Error> {
    let pages = Arc::new(group.pages.without_cache());
    let history = History::load(&pages, database.id).await?;
    let Some(history) = history.filter(History::is_dropped) else {
        // Its drop is not finished, or its purge has begun.
        return Ok(());
    };
    let version = database.last_version();
    if !version.is_some_and(|version| history.keeps(version)) {
        let dir = group.replay_dir();
        std::fs::create_dir_all(&dir)?;
        let reconstruction = Reconstruction {
            history: &history,
            goal: Goal {
                time_ms: None,
                version,
            },
            // An overlay writes nothing to it.
            file: Arc::new(PrivateFile::new_in(&dir, false)?),
            dir: &dir,
            keeps_records: false,
            overlay_bytes_max: CHANGES_BYTES_MAX,
            progress: &|_| {},
        };
        let Overlaid { snapshot, .. } = Box::pin(reconstruction.run::<Overlaid>()).await?;
        if !history.keeps(snapshot.version) {
            let base = Bases::number_for_commit(history.owner().epoch);
            let written = write(group, database, &pages, &snapshot, base).await;
            written.map_err(archive::Error::from)?;
        }
    }
    group.catalog.end_hold(database.id);
    Ok(())
}

/// INVARIANT: nothing is written after a purge has begun, as for a materialization.
async fn write(
    group: &Group,
    database: &Database,
    pages: &Arc<Pages>,
    snapshot: &Arc<Snapshot>,
    base: Epoch,
) -> Result<(), super::Error> {
    let _one = database.writing_base.lock().await;
    group.barrier().await?;
    let catalog = &group.catalog;
    if database.unpurged_since_ms().is_none() || catalog.erasure(database.id).is_some() || catalog.has_ended()
    {
        return Ok(());
    }
    let mut written = write_base(pages, snapshot, base).await;
    if written.is_ok() {
        written = pages.bases.confirm(database.id, base).await.map_err(Into::into);
    } else {
        // The purge deletes what stays.
        drop(pages.bases.delete_base(database.id, base).await);
    }
    orphans::note(group, database, written.is_err());
    written
}

async fn write_base(pages: &Arc<Pages>, snapshot: &Arc<Snapshot>, base: Epoch) -> Result<(), super::Error> {
    if let Some(from) = &snapshot.checkpoint {
        pages.bases.clone_at(from, base).await?;
    }
    let mut writer = pages.bases.writer(snapshot.database, base).await?;
    // No record has expired at the time 0.
    store(pages, snapshot, &mut writer, 0).await?;
    Ok(writer.close().await?)
}
