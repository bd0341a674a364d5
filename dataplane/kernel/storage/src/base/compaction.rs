//! Runs one compaction of a base, on demand.
//!
//! SlateDB's compactor is a pair of loops that poll for work forever. [`compact`] runs it until the scheduler
//! has nothing left to propose and no merge is running, and then stops it. [`Scheduler`] detects this,
//! because it sees the state at every poll. SlateDB's size-tiered policy chooses the tables, so the number of
//! times that a page is rewritten grows only with the logarithm of the database's size.
//!
//! SlateDB retries a failed merge forever and only logs the failure. The scheduler detects that too.
//!
//! Damage is reported and not repaired. All members share this one copy, and the archive is not certain to
//! hold an old page.

use super::bases::{Bases, bounded};
use super::blocks::Blocks;
use super::clock::Clock;
use super::writer::BLOCK_SIZE;
use super::{Error, Options};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch};
use parking_lot::Mutex;
use slatedb::compactor::{
    CompactionScheduler, CompactionSchedulerSupplier, CompactionSpec, CompactionStatus, CompactorStateView,
    SizeTieredCompactionSchedulerSupplier, SourceId,
};
use slatedb::config::{
    CompactionWorkerOptions, CompactorOptions, CompressionCodec, SizeTieredCompactionSchedulerOptions,
};
use slatedb::{BlockTransformer, CompactorBuilder};
use std::collections::{HashMap, VecDeque};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// Concurrent merges of one base. With two, new tables do not wait for a large merge, which takes minutes.
const AT_ONCE: usize = 2;

/// LIMIT: the tables or runs in one merge, except in the merge of all runs. Each source takes up to 24 MiB of
/// memory: three reads, which `blocks` lets expand eight times. Tested by
/// `many_tables_are_merged_a_few_at_a_time`.
const SOURCES_MAX: usize = 8;

/// LIMIT: above this many runs, the newest are merged whatever their sizes. The tiers of 1 TB need fewer.
/// Size tiers never merge alternating large and small runs, which a nightly job leaves, and a cold read
/// searches every run. Tested by `runs_of_unlike_sizes_do_not_pile_up`.
pub(super) const RUNS_MAX: usize = 24;

/// A merge counts as failing once this many polls have found it waiting for its worker. A healthy merge
/// starts by the next poll.
const WAITS_MAX: usize = 20;

/// LIMIT: how many timeouts a merge may last while it makes progress. This is six hours, enough for a few
/// hundred GB.
const TIMEOUTS_MAX: u32 = 36;

/// Which tables are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tables {
    /// Those whose merge makes reads cheaper.
    Due,
    /// Those, and all that are unmerged, however few. This reduces the [depth](super::Depth) of a clone.
    New,
    /// All tables, into one run. Otherwise deleted pages stay in a large run until as much is written again.
    All,
}

/// Merges until nothing is left to merge or the merge is cancelled. The caller holds the database's merge
/// lock. It must not drop this future, or SlateDB's loops would run forever.
///
/// INVARIANT: a merge that cannot succeed ends soon, because it holds one of a few permits that all databases
/// share. Tested by `a_merge_of_a_damaged_table_gives_up`.
pub(super) async fn compact(
    bases: &Bases,
    (database, epoch): (DatabaseId, Epoch),
    tables: Tables,
) -> Result<(), Error> {
    let progress = Arc::<Progress>::default();
    match tables {
        Tables::Due => {}
        Tables::New => progress.steps.lock().push_back(Step::NewTables),
        Tables::All => progress.steps.lock().extend(OF_ALL),
    }
    let blocks = Blocks::new(bases.keys(), database);
    if bases.keys().has_root_key() {
        let manifest = super::garbage::newest_manifest(bases, database, epoch).await?;
        blocks.load_keys(manifest.as_ref()).await?;
    }
    let clock = Clock::new(bases.0.wall.clone());
    clock.follow_merges(super::garbage::merges(bases, database, epoch).await?.as_ref());
    let compactor = CompactorBuilder::new(Bases::path(database, epoch), bases.0.objects.clone())
        .with_options(options(&bases.0.options))
        .with_sst_block_size(BLOCK_SIZE)
        .with_block_transformer(Arc::new(Watched(blocks, Arc::clone(&progress))))
        .with_system_clock(clock)
        .with_scheduler_supplier(Arc::new(UntilIdle(Arc::clone(&progress))))
        .build();
    let (what, timeout) = ("a compaction", bases.0.options.compaction_timeout);
    let outcome = tokio::select! {
        ended = compactor.run() => ended.map_err(|error| Error::of(database, epoch, error)),
        () = progress.idle.notified() => Ok(()),
        () = progress.fails.notified() => Err(Error::MergeFails { database }),
        () = progress.overdue(&bases.0.options) => Err(Error::TimedOut { what, after: timeout }),
        () = bases.0.merging.unwanted(database) => Ok(()),
    };
    let stop = compactor.stop();
    let stopped = bounded((database, epoch), "stopping a compaction", timeout, stop).await;
    outcome.and(stopped)
}

fn options(options: &Options) -> CompactorOptions {
    let tiers = SizeTieredCompactionSchedulerOptions {
        min_compaction_sources: options.tables_max.clamp(2, 4),
        // Not `SOURCES_MAX`: with this many runs of one size, SlateDB merges no new tables, and the writer
        // would stop.
        max_compaction_sources: 64,
        sorted_run_consolidation_threshold: RUNS_MAX,
        ..SizeTieredCompactionSchedulerOptions::default()
    };
    CompactorOptions {
        poll_interval: options.compaction_poll,
        commit_compacted_interval: options.compaction_poll,
        max_concurrent_compactions: AT_ONCE,
        scheduler_options: tiers.into(),
        // Tables that do not overlap are not rewritten, so a branch goes on sharing them.
        enable_trivial_move: true,
        checkpoint_lifetime: options.garbage_age.max(Duration::from_secs(1)),
        object_store_max_retries: Some(options.retries),
        worker: Some(CompactionWorkerOptions {
            compactions_poll_interval: options.compaction_poll,
            max_concurrent_compactions: AT_ONCE,
            max_subcompactions: 1,
            // Every source starts these fetches at once. One is merged while the next one arrives.
            bytes_to_fetch: 1 << 20,
            max_fetch_tasks: 2,
            compression_codec: Some(CompressionCodec::Lz4),
            object_store_max_retries: Some(options.retries),
            ..CompactionWorkerOptions::default()
        }),
        ..CompactorOptions::default()
    }
}

/// The plan and the progress of one compaction.
#[derive(Default)]
struct Progress {
    /// The remaining steps. Each starts when no other merge is running.
    steps: Mutex<VecDeque<Step>>,
    /// For each unfinished merge, the number of polls that found it waiting.
    waits: Mutex<HashMap<u128, usize>>,
    idle: Notify,
    fails: Notify,
    /// When a block was last read or written.
    moved: Mutex<Option<Instant>>,
}

impl Progress {
    /// Waits until this compaction should yield to other databases. A busy database always has more to merge.
    ///
    /// INVARIANT: merges that are running at that time continue as long as they read or write blocks. SlateDB
    /// resumes a merge after its last output table, and deleted pages produce none. So the merge after a
    /// large shrink would restart forever. Tested by `a_merge_outlasts_its_time_while_it_moves`.
    async fn overdue(&self, options: &Options) {
        let (began, timeout) = (Instant::now(), options.compaction_timeout);
        tokio::time::sleep(timeout).await;
        let under_way = Vec::from_iter(self.waits.lock().keys().copied());
        while under_way.iter().any(|id| self.waits.lock().contains_key(id))
            && self.moved.lock().is_some_and(|at| at.elapsed() < timeout)
            && began.elapsed() < TIMEOUTS_MAX * timeout
        {
            tokio::time::sleep(options.compaction_poll).await;
        }
    }
}

/// Notes each block as progress.
struct Watched(Arc<Blocks>, Arc<Progress>);

#[async_trait::async_trait]
impl BlockTransformer for Watched {
    async fn encode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        *self.1.moved.lock() = Some(Instant::now());
        self.0.encode(block).await
    }

    async fn decode(&self, block: Bytes) -> Result<Bytes, slatedb::Error> {
        *self.1.moved.lock() = Some(Instant::now());
        self.0.decode(block).await
    }
}

/// Supplies the scheduler that signals when no work is left.
struct UntilIdle(Arc<Progress>);

impl CompactionSchedulerSupplier for UntilIdle {
    fn compaction_scheduler(&self, options: &CompactorOptions) -> Box<dyn CompactionScheduler + Send + Sync> {
        let choice = SizeTieredCompactionSchedulerSupplier::new().compaction_scheduler(options);
        Box::new(Scheduler {
            choice,
            progress: Arc::clone(&self.0),
        })
    }
}

struct Scheduler {
    choice: Box<dyn CompactionScheduler + Send + Sync>,
    progress: Arc<Progress>,
}

/// A part of the merge of all tables.
#[derive(Clone, Copy)]
enum Step {
    NewTables,
    Runs,
}

/// INVARIANT: the long merge includes no new table. SlateDB merges new tables in only one compaction at a
/// time, so later ones would pile up for hours and stop the writer. Tested by
/// `a_writer_goes_on_beside_the_merge_of_all_tables`.
///
/// LIMIT: if the first step does not finish, the next leader does not know about the second.
const OF_ALL: [Step; 2] = [Step::NewTables, Step::Runs];

/// Plans a merge of the new tables into a new run.
fn of_new_tables(state: &CompactorStateView) -> Option<CompactionSpec> {
    let (new, runs) = (state.manifest().l0(), state.manifest().compacted());
    let sources = Vec::from_iter(new.iter().map(|table| SourceId::SstView(table.id)));
    let next = runs.first().map_or(0, |run| run.id + 1);
    (!sources.is_empty()).then(|| CompactionSpec::new(sources, next))
}

/// Plans a merge of all runs into the oldest one.
fn of_runs(state: &CompactorStateView) -> Option<CompactionSpec> {
    let runs = state.manifest().compacted();
    let sources = Vec::from_iter(runs.iter().map(|run| SourceId::SortedRun(run.id)));
    let oldest = runs.last()?.id;
    (sources.len() > 1).then(|| CompactionSpec::new(sources, oldest))
}

/// Restricts a merge to its oldest [`SOURCES_MAX`] sources, which are the last in the list.
fn narrowed(merge: CompactionSpec) -> CompactionSpec {
    match (merge.sources().last_chunk::<SOURCES_MAX>(), merge.destination()) {
        (Some(oldest), Some(destination)) => CompactionSpec::new(oldest.to_vec(), destination),
        _ => merge,
    }
}

impl CompactionScheduler for Scheduler {
    fn propose(&self, state: &CompactorStateView) -> Vec<CompactionSpec> {
        let progress = &self.progress;
        let all = state
            .compactions()
            .into_iter()
            .flat_map(|all| all.recent_compactions());
        let active: Vec<_> = all.filter(|merge| merge.active()).collect();
        let mut waits = progress.waits.lock();
        waits.retain(|id, _| active.iter().any(|merge| merge.id().0 == *id));
        for merge in &active {
            let count = waits.entry(merge.id().0).or_default();
            *count += usize::from(merge.status() == CompactionStatus::Scheduled);
            if *count >= WAITS_MAX {
                progress.fails.notify_one();
            }
        }
        let mut steps = progress.steps.lock();
        while active.is_empty()
            && let Some(step) = steps.pop_front()
        {
            let merge = match step {
                Step::NewTables => {
                    if state.manifest().l0().len() > SOURCES_MAX {
                        steps.push_front(step);
                    }
                    of_new_tables(state).map(narrowed)
                }
                Step::Runs => of_runs(state),
            };
            if let Some(merge) = merge {
                return vec![merge];
            }
        }
        let mut proposed = self.choice.propose(state);
        // Steps would wait for a merge of runs, which may outlast this compaction's time.
        proposed.retain(|merge| steps.is_empty() || merge.has_l0_sources());
        if proposed.is_empty() && active.is_empty() {
            progress.idle.notify_one();
        }
        proposed.into_iter().map(narrowed).collect()
    }

    fn validate(&self, state: &CompactorStateView, spec: &CompactionSpec) -> Result<(), slatedb::Error> {
        self.choice.validate(state, spec)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_merge_outlasts_its_time_while_it_moves() {
        let options = Options::default();
        // The columns, in timeouts: how long blocks move, when another merge replaces the first, and when the
        // wait ends.
        for (moves, lasts, expected) in [(0, 99, 1), (3, 99, 3), (99, 5, 5), (99, 99, TIMEOUTS_MAX)] {
            let (progress, began) = (Arc::new(Progress::default()), Instant::now());
            let keys = crate::keys::Keys::new(crate::store::Store::memory(), Vec::new());
            let watched = Watched(Blocks::new(&keys, DatabaseId::random()), Arc::clone(&progress));
            let merges = async {
                let mut timeouts = tokio::time::interval(options.compaction_timeout);
                for passed in 0..1000 {
                    timeouts.tick().await;
                    *progress.waits.lock() = HashMap::from([(u128::from(passed >= lasts), 0)]);
                    if passed < moves {
                        watched.decode(Bytes::new()).await.expect("as it is");
                    }
                }
            };
            tokio::select! {
                biased;
                () = merges => {}
                () = progress.overdue(&options) => {}
            }
            let passed = began.elapsed().div_duration_f64(options.compaction_timeout);
            assert_eq!(passed.round() as u32, expected, "{moves} {lasts}");
        }
    }
}
