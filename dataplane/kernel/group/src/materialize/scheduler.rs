//! The [`Scheduler`] decides when each database is materialized, and when an open base is closed.
//!
//! It is lazy, because each flush costs requests. A database is flushed when its overlay reaches a size or an
//! age, or at once if its writes are waiting. When all overlays together approach the node's limit, the
//! largest are flushed first. Small overlays may wait longer ([`FlushAge`]). An unchanged database costs
//! nothing once its garbage is collected ([`Cleanups`]).
//!
//! At the node's limit, the largest overlays are chosen rather than those of the waiting writers, which may
//! be thousands of tiny ones.

use super::Error;
use super::cleanups::Cleanups;
use super::concurrency::ConcurrencyLimit;
use super::flush_age::{FlushAge, Overlay};
use super::job::{Left, OpenBase, is_small, materialize, tidy};
use super::merges::Merges;
use super::outage::Outage;
use super::packs::{Packed, Packer};
use crate::archive;
use crate::group::{self, Group, Groups};
use orion_api::{DatabaseId, Epoch};
use orion_core::backoff::Pauses;
use orion_core::error_chain;
use orion_storage::base::Tables;
use orion_storage::store;
use std::cmp::Reverse;
use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::task::{self, JoinError, JoinSet};
use tokio_util::sync::CancellationToken;

/// When to materialize.
#[derive(Clone, Debug)]
pub struct Options {
    /// The overlay size at which a database is flushed.
    pub flush_bytes: u64,
    /// The age of the oldest change at which a database is flushed.
    pub flush_age: Duration,
    /// The age up to which a small overlay may wait instead. It has no effect unless it exceeds `flush_age`.
    pub flush_age_max: Duration,
    /// The total overlay size at which writes wait. From three quarters of it, the largest overlays are
    /// flushed.
    pub node_bytes: u64,
    /// Materializations at once.
    pub at_once: usize,
    /// How many of those may be large, that is, not [small](is_small).
    pub large_at_once: usize,
    /// A small one that takes no longer than this shows that the object store can take more.
    pub quick: Duration,
    /// Bases whose tables are merged at once.
    pub merges_at_once: usize,
    /// How long a base stays open after its last materialization.
    pub idle: Duration,
    /// Bases open at once.
    pub open_max: usize,
    /// Databases of up to this size are stored in packs. With 0, each has a base.
    pub pack_bytes: u64,
}

impl Options {
    /// The defaults for such a store.
    pub fn new(store: &store::Config) -> Options {
        Options {
            // A flush costs about four requests whatever its size: 8 MiB make a good object.
            flush_bytes: 8 << 20,
            flush_age: Duration::from_secs(300),
            flush_age_max: Duration::from_secs(6 * 3600),
            node_bytes: 256 << 20,
            // A small materialization is about seventeen sequential requests. On a remote store that is a
            // second of waiting. On a local store the requests sync the disk that also holds the log.
            at_once: if store.is_remote() { 32 } else { 4 },
            large_at_once: 4,
            quick: store.retry.attempt / 2,
            merges_at_once: if store.is_remote() { 8 } else { 2 },
            idle: Duration::from_secs(120),
            open_max: 64,
            pack_bytes: 1 << 20,
        }
    }

    /// The age at which an overlay of `bytes` is flushed while the archive protects it. Half the size waits
    /// twice as long, so each flush saves the same product of memory and time.
    pub fn flush_age_of(&self, bytes: u64) -> Duration {
        let factor = u32::try_from(self.flush_bytes / bytes.max(1)).unwrap_or(u32::MAX);
        let grown = self.flush_age.saturating_mul(factor);
        grown.min(self.flush_age_max).max(self.flush_age)
    }
}

/// Materializes databases of one group while this node leads it.
pub struct Scheduler {
    group: Arc<Group>,
    /// All groups of the node, which share `node_bytes`.
    groups: Arc<Groups>,
    options: Options,
    /// Open bases, with the epoch in which each was opened. Another group may write to the base between two
    /// epochs, so a writer is never used in a later one.
    open: HashMap<DatabaseId, (Epoch, OpenBase)>,
    retry_after: HashMap<DatabaseId, Instant>,
    flush_age: FlushAge,
    cleanups: Cleanups,
    /// The databases whose materialization found damage, with their last retry delay.
    corrupt: HashMap<DatabaseId, Pauses>,
    /// The databases that are due: large ones and then small ones, each with the most urgent first.
    due: VecDeque<Arc<group::Database>>,
    /// The due or running databases whose writers are waiting.
    urgent: HashSet<DatabaseId>,
    tasks: JoinSet<Ended>,
    /// The database of each running task.
    busy: HashMap<task::Id, DatabaseId>,
    places: ConcurrencyLimit<task::Id>,
    merges: Merges,
    packer: Packer,
    /// Whether a database is due for more than its age.
    is_pressing: bool,
    outage: Outage,
}

/// The result of a task.
enum Ended {
    /// With the base, if it is open.
    Materialization(Option<Box<(Epoch, OpenBase)>>, Result<(), Error>),
    Tidying(Left),
}

/// Every waiting writer requests a poll, and polling tens of thousands of databases is slow. So requested
/// polls are at least this many times their own duration apart.
const POLLS_APART: u32 = 5;

/// The delay after a failed attempt.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// The delay for a database that a pack could not take.
const SKIPPED_FOR: Duration = Duration::from_millis(100);

/// After damage, the delay doubles up to this. Each attempt uses a slot that all databases share, and may
/// leave an object behind. The delay is no longer because writes are refused meanwhile, and apparent damage
/// may be temporary.
const CORRUPT_RETRY_MAX: Duration = Duration::from_secs(60);

impl Scheduler {
    /// Creates the scheduler of `group`. `groups` are all groups of the node, which share its memory limit.
    /// `archive` has the counters of the group's archiver.
    pub fn new(
        group: Arc<Group>,
        groups: Arc<Groups>,
        options: Options,
        archive: Arc<archive::Counters>,
    ) -> Scheduler {
        let cleanups = Cleanups::new(options.idle.saturating_add(group.pages.bases.outdated_for()));
        let merges = Merges::new(Arc::clone(&group), options.merges_at_once);
        let places = ConcurrencyLimit::new(&options);
        Scheduler {
            packer: Packer::new(Arc::clone(&group), &options),
            is_pressing: false,
            group,
            groups,
            options,
            open: HashMap::new(),
            retry_after: HashMap::new(),
            flush_age: FlushAge::new(archive),
            cleanups,
            corrupt: HashMap::new(),
            due: VecDeque::new(),
            urgent: HashSet::new(),
            tasks: JoinSet::new(),
            merges,
            outage: Outage::default(),
            busy: HashMap::new(),
            places,
        }
    }

    /// Runs until `stop` is cancelled, and then waits for the running tasks.
    pub async fn run(mut self, stop: CancellationToken) {
        let mut ticks = orion_core::tasks::every(Duration::from_millis(500));
        let group = Arc::clone(&self.group);
        let catalog = &group.catalog;
        let mut paused_until = Instant::now();
        loop {
            let asked = async move {
                tokio::time::sleep_until(paused_until.into()).await;
                catalog.asked_for_materialization().await;
            };
            tokio::select! {
                () = stop.cancelled() => break,
                _ = ticks.tick() => {}
                () = asked => {}
                () = self.merges.next() => continue,
                Some(results) = self.packer.next() => self.packed(results),
                Some(ended) = self.tasks.join_next_with_id() => {
                    let ended = self.ended(ended);
                    if ended.is_none_or(|id| !self.urgent.contains(&id)) {
                        self.begin();
                        continue;
                    }
                    // Its writers wait again already.
                }
            }
            self.count_corrupt();
            if group.serves() {
                let began = Instant::now();
                self.merges.want_deep_bases();
                let (small, others): (Vec<_>, Vec<_>) =
                    self.due().into_iter().partition(|due| self.packer.takes(due));
                self.packer.begin(small, self.is_pressing);
                self.due = others.into();
                paused_until = began + began.elapsed() * POLLS_APART;
                self.begin();
            } else {
                // The new leader has fenced these writers, or will.
                self.open.clear();
                self.flush_age.reset();
                self.cleanups.clear();
                self.merges.clear();
                self.outage = Outage::default();
            }
            self.close_idle().await;
        }
        self.merges.end().await;
        while let Some(ended) = self.tasks.join_next_with_id().await {
            self.ended(ended);
        }
        self.packer.next().await;
    }

    fn packed(&mut self, results: Vec<(DatabaseId, Packed)>) {
        let has_progress = results.iter().any(|(_, packed)| matches!(packed, Packed::Stored));
        for (id, packed) in results {
            match packed {
                Packed::Stored => {
                    self.open.remove(&id);
                    self.urgent.remove(&id);
                    self.note_result(id, &Ok(()));
                }
                Packed::NeedsBase => drop(self.packer.needs_base.insert(id)),
                Packed::Failed(error) => self.note_result(id, &Err(error)),
                // The pack was full.
                Packed::Skipped if has_progress => {}
                Packed::Skipped => drop(self.retry_after.insert(id, Instant::now() + SKIPPED_FOR)),
            }
        }
    }

    /// Starts as many due materializations as the limits allow. Large ones never delay small ones. Tested by
    /// `small_materializations_run_alongside_each_other_and_large_ones`.
    ///
    /// Does nothing unless this node is the leader, because opening a base fences the real leader's writer.
    fn begin(&mut self) {
        if !self.group.serves() {
            self.due.clear();
            return;
        }
        while self.tasks.len() < self.options.at_once
            && let Some(database) = self.next_due()
        {
            let is_small = is_small(&database.published.load());
            self.urgent.remove(&database.id);
            let (id, group) = (database.id, Arc::clone(&self.group));
            let open = self
                .open
                .remove(&id)
                .filter(|(epoch, _)| *epoch == database.epoch);
            let mut open = open.map(|(_, base)| base);
            let task = self.tasks.spawn(async move {
                let result = materialize(&group, &database, &mut open).await;
                Ended::Materialization(
                    open.map(|base| Box::new((database.epoch, base))),
                    result.map(drop),
                )
            });
            self.busy.insert(task.id(), id);
            self.places.take(task.id(), is_small, Instant::now());
        }
        while !self.outage.is_on() && self.begin_to_tidy().is_some() {}
    }

    /// Returns the most urgent due database that the concurrency limit allows.
    fn next_due(&mut self) -> Option<Arc<group::Database>> {
        let (for_small, for_large) = (self.places.has(true), self.places.has(false));
        let due = self.due.iter().enumerate();
        let mut fitting = due
            .map(|(position, database)| (position, database.id, is_small(&database.published.load())))
            // Thousands may be small.
            .take_while(|(_, _, is_small)| for_small || !is_small)
            .filter(|(_, _, is_small)| for_large || *is_small)
            .map(|(position, id, _)| (position, id));
        let position = match self.outage.is_on() {
            true => self.outage.trial(fitting, Instant::now())?,
            false => fitting.next()?.0,
        };
        self.due.remove(position)
    }

    /// Starts a cleanup while few other tasks are running, because it may read all manifests of its base.
    /// Cleanups stay due while the clocks disagree.
    fn begin_to_tidy(&mut self) -> Option<()> {
        if self.tasks.len() >= self.options.large_at_once {
            return None;
        }
        self.group.pages.bases.clock().agreed_ms()?;
        let is_in_use = |id| {
            self.open.contains_key(&id) || self.merges.has(id) || self.busy.values().any(|busy| *busy == id)
        };
        let database = self
            .cleanups
            .next(&self.group.catalog, is_in_use, Instant::now())?;
        let (id, group) = (database.id, Arc::clone(&self.group));
        self.due.retain(|due| due.id != id);
        let task = self.tasks.spawn(async move {
            Ended::Tidying(tidy(&group, &database).await.unwrap_or_else(|error| {
                let error = error_chain::text(&error);
                tracing::warn!(database = %id, error, "could not delete outdated pages from the object store");
                Left::More
            }))
        });
        self.busy.insert(task.id(), id);
        Some(())
    }

    /// Handles a finished task, and returns its database.
    fn ended(&mut self, ended: Result<(task::Id, Ended), JoinError>) -> Option<DatabaseId> {
        let task = ended.as_ref().map_or_else(JoinError::id, |(task, _)| *task);
        let has_failed = !matches!(ended, Ok((_, Ended::Materialization(_, Ok(())))));
        self.places.free(&task, has_failed, Instant::now());
        let id = self.busy.remove(&task)?;
        match ended {
            Ok((_, Ended::Tidying(left))) => {
                self.cleanups.ended(id, left, Instant::now());
                if let Left::Unmerged(bytes) = left
                    && self.cleanups.admit_merge(id)
                {
                    self.merges.want(id, bytes, Tables::All);
                }
            }
            Ok((_, Ended::Materialization(open, result))) => {
                if let Some(mut open) = open {
                    if let Some(tables) = open.1.take_merge() {
                        self.merges.want(id, open.1.writer.bytes(), tables);
                    }
                    self.open.insert(id, *open);
                }
                self.packer.needs_base.remove(&id);
                self.note_result(id, &result);
            }
            Err(panic) => self.retry(id, RETRY_AFTER, Some(panic.to_string())),
        }
        Some(id)
    }

    fn note_result(&mut self, id: DatabaseId, result: &Result<(), Error>) {
        match result {
            Ok(()) => {
                self.outage.succeeded(id);
                // `count_corrupt` may have set the flag again after the state machine cleared it.
                let was_corrupt = (self.corrupt.remove(&id)).and_then(|_| self.group.catalog.maintained(id));
                if let Some(database) = was_corrupt {
                    database.is_corrupt.store(false, Ordering::Relaxed);
                }
            }
            Err(error) if error.is_of_damage() => {
                let first = Pauses::between(RETRY_AFTER, CORRUPT_RETRY_MAX);
                let pause = self.corrupt.entry(id).or_insert(first).take();
                self.retry(id, pause, Some(error_chain::text(error)));
            }
            Err(error) => {
                let is_news = self.outage.failed(id, Instant::now());
                self.retry(id, RETRY_AFTER, is_news.then(|| error_chain::text(error)));
            }
        }
    }

    /// Delays the next attempt, and logs the `error` if there is a new one.
    fn retry(&mut self, id: DatabaseId, pause: Duration, error: Option<String>) {
        match (error, self.outage.is_on()) {
            (Some(error), false) => {
                tracing::warn!(database = %id, error, "a database was not materialized; will retry")
            }
            (Some(error), true) => {
                tracing::warn!(database = %id, error, "no database can be materialized; retrying one at a time until one succeeds")
            }
            (None, _) => {}
        }
        self.retry_after.insert(id, Instant::now() + pause);
    }

    /// Flags databases as corrupt while this node is the leader, until they are materialized again. After
    /// losing leadership, clears both the corrupt and the unmergeable flags.
    fn count_corrupt(&mut self) {
        let (catalog, leads) = (&self.group.catalog, self.group.serves());
        for id in std::mem::take(&mut *catalog.rebuilt.lock()) {
            self.corrupt.remove(&id);
            self.retry_after.remove(&id);
            (catalog.maintained(id)).inspect(|database| database.is_corrupt.store(false, Ordering::Relaxed));
        }
        let mut bytes = 0;
        self.corrupt.retain(|id, _| {
            let Some(database) = catalog.maintained(*id) else {
                return false;
            };
            let snapshot = database.published.load();
            let is_materialized = snapshot
                .checkpoint
                .as_ref()
                .is_some_and(|at| at.version == snapshot.version);
            let is_corrupt = leads && database.is_maintained() && !is_materialized;
            database.is_corrupt.store(is_corrupt, Ordering::Relaxed);
            bytes += if is_corrupt { snapshot.overlay_bytes } else { 0 };
            is_corrupt
        });
        catalog.corrupt_bytes.store(bytes, Ordering::Relaxed);
        let is_led = |id: &DatabaseId| leads && catalog.maintained(*id).is_some_and(|it| it.is_maintained());
        catalog.unmergeable.lock().retain(is_led);
    }

    /// INVARIANT: a database whose last attempt failed is not expected to free memory, and queues behind the
    /// others. Otherwise a few large databases that cannot be stored would be the only ones due at the node's
    /// limit. Tested by `databases_that_cannot_be_stored_keep_no_other_from_materializing`.
    fn due(&mut self) -> VecDeque<Arc<group::Database>> {
        let now = Instant::now();
        self.urgent.extend(self.group.catalog.take_urgent());
        self.retry_after.retain(|_, at| *at > now);
        let catalog = &self.group.catalog;
        let is_dirty = |database: Arc<group::Database>| database.published.load().changed_since.is_some();
        self.outage
            .retain(|id| catalog.maintained(id).is_some_and(is_dirty));
        let (urgent, options, outage) = (&self.urgent, &self.options, &self.outage);
        let freed = |id, bytes| if outage.has_failed(id) { 0 } else { bytes };
        let busy: HashSet<DatabaseId> = self.busy.values().chain(&self.packer.busy).copied().collect();
        // Do not use this group's own total, which briefly includes overlays that are already materialized.
        let mut node_bytes = self
            .groups
            .led_overlay_bytes(|group| group.name != self.group.name);
        let mut dirty = Vec::new();
        for database in catalog.dirty() {
            let bytes = database.published.load().overlay_bytes;
            node_bytes += bytes;
            if busy.contains(&database.id) {
                node_bytes -= freed(database.id, bytes);
            } else if !self.retry_after.contains_key(&database.id) {
                dirty.push((bytes, database));
            }
        }
        let overlays = dirty.iter().filter_map(|(bytes, database)| {
            Some(Overlay {
                database: database.id,
                bytes: *bytes,
                changed_since: database.published.load().changed_since?,
            })
        });
        let groups = self.groups.all().len();
        let old = self.flush_age.due(overlays.collect(), options, groups, now);
        dirty.sort_by_key(|(bytes, database)| Reverse((urgent.contains(&database.id), *bytes)));
        let mut is_pressing = false;
        dirty.retain(|(bytes, database)| {
            let is_old = old.contains(&database.id);
            let is_over = node_bytes > options.node_bytes / 4 * 3;
            let presses = is_over || *bytes >= options.flush_bytes || urgent.contains(&database.id);
            is_pressing |= presses && self.packer.takes(database);
            let is_due = is_old || presses;
            if is_due {
                node_bytes = node_bytes.saturating_sub(freed(database.id, *bytes));
            }
            is_due
        });
        dirty.sort_by_cached_key(|(_, database)| {
            let goes_last = outage.has_failed(database.id) && !urgent.contains(&database.id);
            (is_small(&database.published.load()), goes_last)
        });
        self.is_pressing = is_pressing;
        // A database that is neither due nor running has no waiting writers.
        let due = dirty.iter().map(|(_, database)| database.id).chain(busy);
        self.urgent = due.filter(|id| self.urgent.contains(id)).collect();
        dirty.into_iter().map(|(_, database)| database).collect()
    }

    async fn close_idle(&mut self) {
        // A writer of a database that has left is dropped, like one that another leader has fenced.
        let catalog = &self.group.catalog;
        let has_left = |id| catalog.maintained(id).is_some_and(|it| it.has_left());
        self.open.retain(|id, _| !has_left(*id));
        let mut by_age: Vec<(Instant, DatabaseId)> =
            self.open.iter().map(|(id, (_, base))| (base.used, *id)).collect();
        by_age.sort();
        let too_many = self.open.len().saturating_sub(self.options.open_max);
        let mut closing = Vec::new();
        for (i, (used, id)) in by_age.into_iter().enumerate() {
            if i >= too_many && used.elapsed() < self.options.idle {
                break;
            }
            let Some((_, base)) = self.open.remove(&id) else {
                continue;
            };
            closing.push(async move {
                if let Err(error) = base.writer.close().await {
                    tracing::debug!(database = %id, error = error_chain::text(&error), "a base did not close cleanly");
                }
            });
        }
        futures::future::join_all(closing).await;
    }
}
