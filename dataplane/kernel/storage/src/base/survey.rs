//! A [`Survey`] finds out what a base stores beyond its live pages, from one listing and the manifests. It
//! writes nothing and needs no earlier knowledge, so any leader can continue the cleanup of another.
//!
//! Apart from restore points, a base wastes space in three ways. Each has a tolerance, because removing the
//! waste costs requests. Together the tolerances allow 1.5 times the database's size, plus [`SLACK_BYTES`]
//! for each.
//!
//! | waste | tolerance | remedy |
//! |---|---|---|
//! | overwritten and deleted pages in the newest tables | a quarter of the database | merge all tables |
//! | merged tables that the current checkpoint still uses | a tenth of the newest tables | a new checkpoint |
//! | tables that nothing uses | a tenth of the newest tables | garbage collection |
//!
//! SlateDB collects only tables that are older than both the last flush and the start of the last merge.
//! Newer garbage, such as the intermediate runs of the last merge, therefore needs one of the other remedies
//! first.

use super::checkpoint::{self, Kept};
use super::{Bases, Checkpoint, Error, garbage};
use object_store::path::Path;
use slatedb::VersionedManifest;
use std::collections::{HashMap, HashSet};
use std::time::Duration;

/// Storing this much for a month costs about as much as one request.
const SLACK_BYTES: u64 = 256 << 10;

/// Up to this many unused manifests and compaction states do not justify a collection, which leaves some too.
const MANIFESTS_LEFT_MAX: usize = 12;

/// The objects and checkpoints of one base at one time.
pub struct Survey {
    bases: Bases,
    current: Checkpoint,
    newest: VersionedManifest,
    checkpoints: Vec<Kept>,
    /// The size of each table, by its id. It has the tables that a clone shares, as long as it uses them.
    tables: HashMap<String, u64>,
    /// The number of manifests and compaction states.
    manifests: usize,
}

/// The remedies that are worth their requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Remedies {
    /// A merge of all tables.
    pub merge: bool,
    /// A new checkpoint, even if the database has not changed.
    pub checkpoint: bool,
    /// A garbage collection. Some of the garbage may still be too young for it.
    pub collection: bool,
}

impl Bases {
    /// Surveys the base of `current`, which is the checkpoint that the log names.
    pub async fn survey(&self, current: Checkpoint) -> Result<Survey, Error> {
        let folder = Bases::path(current.database, current.epoch);
        let sized = |path: &Path, bytes| Some((path.filename()?.to_owned(), bytes));
        let (mut tables, mut manifests, mut newest) = (HashMap::new(), 0, None);
        for (name, bytes) in self.store().list_after(&folder, None, sized).await? {
            match name.split_once('.') {
                Some((id, "sst")) => _ = tables.insert(id.to_owned(), bytes),
                Some((number, "manifest")) => {
                    newest = newest.max(number.parse::<u64>().ok());
                    manifests += 1;
                }
                Some((_, "compactions")) => manifests += 1,
                _ => {}
            }
        }
        let newest = manifest(self, current, newest.ok_or(Error::CheckpointGone(current))?).await?;
        let checkpoints = checkpoint::all_in(&newest, current.database, current.epoch);
        if checkpoints.iter().all(|kept| kept.checkpoint != current) {
            return Err(Error::CheckpointGone(current));
        }
        let of_current = newest.checkpoints().iter().find(|found| found.id == current.id);
        if let Some(found) = of_current.filter(|_| !newest.external_dbs().is_empty()) {
            let used = manifest(self, current, found.manifest_id).await?;
            for view in used.all_sst_views().chain(newest.all_sst_views()) {
                let id = view.sst.id.value().to_string();
                tables.entry(id).or_insert_with(|| view.estimate_size());
            }
        }
        Ok(Survey {
            bases: self.clone(),
            current,
            newest,
            checkpoints,
            tables,
            manifests,
        })
    }
}

impl Survey {
    /// The checkpoints that may be deleted now.
    pub fn outdated(&self) -> Vec<Checkpoint> {
        self.replaced_for(self.bases.outdated_for())
    }

    /// Whether a checkpoint is outdated, or will be once no reader can use it any more.
    pub fn has_replaced(&self) -> bool {
        !self.replaced_for(Duration::ZERO).is_empty()
    }

    fn replaced_for(&self, age: Duration) -> Vec<Checkpoint> {
        let mut all = checkpoint::replaced_for(&self.checkpoints, age, &self.bases);
        all.retain(|at| *at != self.current);
        all
    }

    /// How long it takes until a restore point has expired, if there is one.
    pub fn next_expiry(&self) -> Option<Duration> {
        let made_ms = Vec::from_iter(self.checkpoints.iter().map(|kept| kept.made_ms));
        let now_ms = self.bases.clock().earliest_ms();
        self.bases.retention()?.next_expiry(&made_ms, now_ms)
    }

    /// Decides what to do for a database of `live_bytes`. This reads the manifest of each restore point.
    pub async fn remedies(&self, live_bytes: u64) -> Result<Remedies, Error> {
        // The newest manifest and the newest compaction state are in use too.
        let used_manifests = self.checkpoints.len() + 2;
        let mut remedies = Remedies {
            collection: self.manifests > used_manifests + MANIFESTS_LEFT_MAX,
            ..Remedies::default()
        };
        if self.bytes(|_| true) <= SLACK_BYTES {
            return Ok(remedies);
        }
        let (newest, (current, retained)) = (tables_of(&self.newest), self.pinned().await?);
        let tolerance = self.bytes(|id| newest.contains(id)) / 10 + SLACK_BYTES;
        // Merging the tables of a restore point would only add a copy.
        let mergeable = self.bytes(|id| newest.contains(id) && !retained.contains(id));
        // INVARIANT: a branch that has written little is not merged, which would end the sharing. Tested by
        // `a_branch_shares_its_tables_through_writes_merges_and_cleanups`.
        let inherited = self.inherited();
        let own = self.bytes(|id| newest.contains(id) && !inherited.contains(id));
        let is_worthwhile = inherited.is_empty() || own > live_bytes / 2;
        remedies.merge = is_worthwhile && mergeable > live_bytes + live_bytes / 4 + SLACK_BYTES;
        let is_replaced = |id: &str| !newest.contains(id) && !retained.contains(id);
        remedies.checkpoint = self.bytes(|id| is_replaced(id) && current.contains(id)) > tolerance;
        let has_garbage_since = |since_ms: u64| {
            self.bytes(|id| is_replaced(id) && !current.contains(id) && created_ms(id) >= since_ms)
                > tolerance
        };
        if has_garbage_since(0) {
            remedies.collection = true;
            remedies.checkpoint |= has_garbage_since(self.last_flush_ms());
            remedies.merge |= has_garbage_since(self.last_merge_ms().await?);
        }
        Ok(remedies)
    }

    /// The approximate size of the newest tables.
    pub fn newest_bytes(&self) -> u64 {
        self.newest.all_sst_views().map(|view| view.estimate_size()).sum()
    }

    /// Whether a large part of the base has been written since all tables were last merged.
    pub fn has_grown(&self) -> bool {
        let oldest = self
            .newest
            .compacted()
            .last()
            .map_or(0, |run| run.estimate_size());
        self.newest_bytes() > oldest + oldest / 4
    }

    /// The newest tables that belong to other databases.
    fn inherited(&self) -> HashSet<String> {
        let is_other = |path: &str| Bases::of_path(path).is_some_and(|(id, _)| id != self.current.database);
        let sources = self.newest.external_dbs().iter().filter(|it| is_other(&it.path));
        sources
            .flat_map(|it| &it.sst_ids)
            .map(|id| id.value().to_string())
            .collect()
    }

    /// Returns the tables of the current checkpoint, and those that restore points and clones retain.
    async fn pinned(&self) -> Result<(HashSet<String>, HashSet<String>), Error> {
        let replaced = self.replaced_for(Duration::ZERO);
        let (mut current, mut retained) = (HashSet::new(), HashSet::new());
        for found in self.newest.checkpoints() {
            let tables = if found.id == self.current.id {
                &mut current
            } else if found.expire_time.is_none() && replaced.iter().all(|at| at.id != found.id) {
                &mut retained
            } else {
                continue;
            };
            tables.extend(match found.manifest_id {
                number if number == self.newest.id() => tables_of(&self.newest),
                number => tables_of(&manifest(&self.bases, self.current, number).await?),
            });
        }
        Ok((current, retained))
    }

    fn bytes(&self, counts: impl Fn(&str) -> bool) -> u64 {
        let counted = self.tables.iter().filter(|(id, _)| counts(id));
        counted.map(|(_, bytes)| bytes).sum()
    }

    fn last_flush_ms(&self) -> u64 {
        let unmerged = self.newest.l0().iter().map(|view| view.sst.id.value()).max();
        let last = unmerged.or(self.newest.last_compacted_l0_sst_view_id());
        last.map_or(0, |id| id.timestamp_ms())
    }

    /// The start of the last merge, or of an earlier one that did not finish.
    async fn last_merge_ms(&self) -> Result<u64, Error> {
        let merges = garbage::merges(&self.bases, self.current.database, self.current.epoch).await?;
        let recent = merges.iter().flat_map(|all| all.recent_compactions());
        Ok(recent.map(|merge| merge.id().timestamp_ms()).min().unwrap_or(0))
    }
}

async fn manifest(bases: &Bases, of: Checkpoint, number: u64) -> Result<VersionedManifest, Error> {
    let found = garbage::manifest(bases, (of.database, of.epoch), number).await?;
    found.ok_or_else(|| Error::Corrupt {
        database: of.database,
        epoch: of.epoch,
        what: format!("manifest {number} is missing"),
        source: None,
    })
}

pub(super) fn tables_of(manifest: &VersionedManifest) -> HashSet<String> {
    let views = manifest.all_sst_views();
    views.map(|view| view.sst.id.value().to_string()).collect()
}

/// The id of a table is a ULID, whose first ten digits are its creation time in Crockford's base 32.
fn created_ms(id: &str) -> u64 {
    let value = |digit: char| "0123456789ABCDEFGHJKMNPQRSTVWXYZ".find(digit).unwrap_or(0) as u64;
    id.chars().take(10).fold(0, |ms, digit| ms * 32 + value(digit))
}
