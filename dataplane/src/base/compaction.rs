//! Merging the tables of a base, once, when the caller says so.
//!
//! SlateDB's compactor is a pair of loops that poll for work for ever. Here it runs until its scheduler has
//! nothing left to propose and nothing is under way, and is then stopped; that is told by the scheduler itself, which
//! sees the state at every poll. Which tables to merge is SlateDB's size-tiered choice: a page is rewritten a number
//! of times that grows with the logarithm of the database's size, not at each merge.
//!
//! SlateDB tries a merge that failed again for ever, and tells only its log. That too is seen by the scheduler.

use super::bases::{Bases, bounded};
use super::clock::Clock;
use super::writer::{BLOCK_SIZE, GivesWay};
use super::{Error, Options};
use orion_api::{DatabaseId, Epoch};
use parking_lot::Mutex;
use slatedb::CompactorBuilder;
use slatedb::compactor::{
    CompactionScheduler, CompactionSchedulerSupplier, CompactionSpec, CompactionStatus, CompactorStateView,
    SizeTieredCompactionSchedulerSupplier, SourceId,
};
use slatedb::config::{
    CompactionWorkerOptions, CompactorOptions, CompressionCodec, SizeTieredCompactionSchedulerOptions,
};
use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::sync::Notify;

/// Merges of one base at once: new tables do not wait for a large one, which takes minutes.
const AT_ONCE: usize = 2;

/// Polls that find a merge waiting for its worker, at which it is taken for failing: one that does not fail is taken up at the next.
const WAITS_MAX: usize = 20;

/// Which tables are merged.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Tables {
    /// Those whose merge makes reads cheaper.
    Due,
    /// All into one run. Pages that a database no longer has would else stay in a large run until as much was written again.
    All,
}

/// Ends when there is nothing left to merge, or all merges are to end. The caller has the database's turn, and does not drop
/// this: SlateDB's loops would go on for ever.
///
/// INVARIANT: a merge that cannot succeed ends soon: it holds one of few places that all databases share. Tested by
/// `a_merge_of_a_damaged_table_gives_up`.
pub(super) async fn compact(
    bases: &Bases,
    (database, epoch): (DatabaseId, Epoch),
    tables: Tables,
) -> Result<(), Error> {
    let progress = Arc::new(Progress {
        wants_all: AtomicBool::new(tables == Tables::All),
        ..Progress::default()
    });
    let clock = Clock::new(bases.0.wall);
    clock.follow_merges(super::garbage::merges(bases, database, epoch).await?.as_ref());
    let compactor = CompactorBuilder::new(Bases::path(database, epoch), bases.0.objects.clone())
        .with_options(options(&bases.0.options))
        .with_sst_block_size(BLOCK_SIZE)
        .with_block_transformer(Arc::new(GivesWay))
        .with_system_clock(clock)
        .with_scheduler_supplier(Arc::new(UntilIdle(Arc::clone(&progress))))
        .build();
    let run = async {
        tokio::select! {
            ended = compactor.run() => ended.map(Ok),
            () = progress.idle.notified() => Ok(Ok(())),
            () = progress.fails.notified() => Ok(Err(Error::MergeFails { database })),
            () = bases.0.merging.stop.cancelled() => Ok(Ok(())),
        }
    };
    let timeout = bases.0.options.compaction_timeout;
    let outcome = bounded((database, epoch), "a compaction", timeout, run)
        .await
        .flatten();
    let stop = compactor.stop();
    let stopped = bounded((database, epoch), "stopping a compaction", timeout, stop).await;
    outcome.and(stopped)
}

fn options(options: &Options) -> CompactorOptions {
    let tiers = SizeTieredCompactionSchedulerOptions {
        min_compaction_sources: options.tables_max.clamp(2, 4),
        max_compaction_sources: 64,
        ..SizeTieredCompactionSchedulerOptions::default()
    };
    CompactorOptions {
        poll_interval: options.compaction_poll,
        commit_compacted_interval: options.compaction_poll,
        max_concurrent_compactions: AT_ONCE,
        scheduler_options: tiers.into(),
        checkpoint_lifetime: options.garbage_age.max(Duration::from_secs(1)),
        object_store_max_retries: Some(options.retries),
        worker: Some(CompactionWorkerOptions {
            compactions_poll_interval: options.compaction_poll,
            max_concurrent_compactions: AT_ONCE,
            max_subcompactions: 1,
            // Of 2 MiB, for each of up to 64 tables and all at the beginning: one is merged while the next comes.
            max_fetch_tasks: 2,
            compression_codec: Some(CompressionCodec::Lz4),
            object_store_max_retries: Some(options.retries),
            ..CompactionWorkerOptions::default()
        }),
        ..CompactorOptions::default()
    }
}

/// What one run is to do, and how far it is.
#[derive(Default)]
struct Progress {
    wants_all: AtomicBool,
    /// Of each merge that has not ended, how often it was found waiting.
    waits: Mutex<HashMap<u128, usize>>,
    idle: Notify,
    fails: Notify,
}

/// Tells when there is nothing left to do.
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

/// The merge of all tables into the oldest run, if there are several.
fn of_all(state: &CompactorStateView) -> Option<CompactionSpec> {
    let (new, runs) = (state.manifest().l0(), state.manifest().compacted());
    let new = new.iter().map(|table| SourceId::SstView(table.id));
    let sources: Vec<SourceId> = new
        .chain(runs.iter().map(|run| SourceId::SortedRun(run.id)))
        .collect();
    let oldest = runs.last().map_or(0, |run| run.id);
    (sources.len() > 1).then(|| CompactionSpec::new(sources, oldest))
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
        if active.is_empty()
            && progress.wants_all.swap(false, Ordering::Relaxed)
            && let Some(merge) = of_all(state)
        {
            return vec![merge];
        }
        let proposed = self.choice.propose(state);
        if proposed.is_empty() && active.is_empty() {
            progress.idle.notify_one();
        }
        proposed
    }

    fn validate(&self, state: &CompactorStateView, spec: &CompactionSpec) -> Result<(), slatedb::Error> {
        self.choice.validate(state, spec)
    }
}
