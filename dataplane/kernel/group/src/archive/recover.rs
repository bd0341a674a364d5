//! Recovers a group that lost every disk. [`Recovery`] builds a new incarnation from the group's archive and
//! the checkpoints of its bases.
//!
//! # Steps
//! Any process may repeat any step after a crash. All attempts use the operation id in `taken`.
//!
//! 1. Write `groups/<group>/taken/<n>`, which ends incarnation n. Its members see the record when they start.
//! 2. Seal the archive of n. A leader of n that is still running finds the seal when it writes its next
//!    object, and stops serving. Replay the archive through the state machine, up to the seal. After a gap,
//!    [`salvage`] takes what is still intact.
//! 3. Write the plan, `groups/<group>/planned/<n+1>`. It records where the replay ended and the checkpoint
//!    that each database starts from. That is the checkpoint that the log names, or a newer one if the base
//!    is ahead of the archive or the named one is gone. The plan also lists the databases that have no usable
//!    checkpoint and that the user has agreed to drop.
//! 4. Carry each database over. Clone its base at the checkpoint into the next epoch, which copies no pages.
//!    Materialize the replayed changes on top, and claim the epoch in the owner chain. A packed database
//!    needs only the claim.
//! 5. Upload the resulting state as the *seed*, the first snapshot in the archive of n + 1, in two copies.
//! 6. Write `groups/<group>/recovered/<n+1>`. From then on, a node without data starts n + 1 from the seed.
//!
//! The owner chain decides the outcome of moves that were running: see [`moves`].
//!
//! INVARIANT: a recovery changes and deletes nothing of incarnation n. That archive is deleted once the next
//! incarnation is older than the retention period ([`maintenance`](super::maintenance)). A member of n that
//! is still running writes only to the paths of other epochs.
//! INVARIANT: any two attempts write the same data, whether they run concurrently or far apart. The plan
//! fixes the entries and the checkpoints, the owner chain fixes the resulting bases, and only one `recovered`
//! record wins. (Their base writers fence each other, so one attempt may fail.) Tested by
//! `the_planned_state_is_recovered_despite_later_writes`.
//! INVARIANT: step 1 is refused while a database has lost its base, unless the user has agreed to drop it. A
//! dropped database becomes a tombstone, and its objects stay for the retention period of dropped databases.
//! Tested by `a_database_that_lost_its_base_is_given_up_only_on_request`. A database that has lost its image
//! is kept, because a rebuild may repair it.
//! CRASH: no incarnation can start before step 6. Run the recovery again.

use super::chain::Chain;
use super::object::ArchiveId;
use super::replayed::{self, End, Replayed};
use super::{Error, Lost, moves, salvage, snapshots};
use crate::group::{Database, State};
use crate::materialize;
use futures::future::OptionFuture;
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::error_chain;
use orion_storage::base::{Bases, Checkpoint};
use orion_storage::overlay::{Pages, Snapshot};
use orion_storage::owner::{
    self, Cause, Chains, Claim, Founding, Incarnation, Owner, Plan, Recovered, RecoveryRequest, Salvage,
    Taking,
};
use orion_storage::store::Store;
use std::collections::{BTreeSet, HashMap};
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio::sync::Semaphore;
use uuid::Uuid;

/// How many checks must see a loss to confirm it. [`CHECK_INTERVAL`] separates them.
const CHECKS: usize = 3;
const CHECK_INTERVAL: Duration = Duration::from_millis(300);

/// How long an archive is watched for new objects: three times the default archive interval.
const WATCHED: Duration = Duration::from_secs(3);

/// The number of databases that are processed concurrently. Each needs about seventy sequential requests.
pub(super) const AT_ONCE: usize = 64;

/// LIMIT: how many of those may have changes that are not [small](materialize::is_small). Each takes up to 50
/// MiB of memory.
pub(super) const LARGE_AT_ONCE: usize = 8;

/// The interval between progress lines in the log.
const PROGRESS: Duration = Duration::from_secs(10);

/// The recovery of one group: its inputs and the stores that it uses.
#[derive(Debug)]
pub struct Recovery {
    /// The object store that holds the archive.
    pub store: Store,
    /// The owner chains and group records in that store.
    pub chains: Chains,
    /// Access to the bases and their pages.
    pub pages: Arc<Pages>,
    /// The group to recover.
    pub group: GroupName,
    /// A scratch directory for temporary files.
    pub dir: PathBuf,
    /// The databases that may be dropped if their pages are lost. Losing any other database stops the
    /// recovery before it changes anything.
    pub may_drop: BTreeSet<DatabaseName>,
    /// The incarnation that was lost. If a newer one exists, there is nothing to do. `None` means the newest.
    pub lost: Option<Incarnation>,
}

/// The result of a recovery.
pub struct Outcome {
    /// The incarnation that can now start.
    pub recovered: Recovered,
    /// The replayed archive. `None` if an earlier attempt had already completed the recovery.
    pub replayed: Option<Replayed>,
    /// The databases of the new incarnation, including tombstones.
    pub databases: Vec<Arc<Database>>,
    /// The databases that were dropped because their pages are lost.
    pub given_up: Vec<DatabaseName>,
}

impl Recovery {
    /// Returns the newest incarnation that has had a log or is about to get one.
    pub async fn history(&self) -> Result<owner::GroupHistory, Error> {
        Ok(self.chains.life(&self.group).await?)
    }

    /// Replays the archive of an incarnation without changing anything.
    ///
    /// INVARIANT: a misconfigured object store is not mistaken for a group that has lost all its data. Tested
    /// by `inspecting_another_store_fails`.
    pub async fn inspect(&self, incarnation: Incarnation) -> Result<Replayed, Error> {
        if incarnation == owner::GroupHistory::First.incarnation()
            && self.chains.founder(&self.group, incarnation).await?.is_none()
        {
            return Err(Error::NeverBegun(self.group.clone()));
        }
        let replayed = self.replay(incarnation, u64::MAX, self.uncached()).await?;
        let salvaged = self.salvaged(incarnation, &replayed, self.uncached()).await?;
        Ok(salvaged.unwrap_or(replayed))
    }

    /// Cached pages would keep `read_what_is_needed` from noticing that a base has lost them.
    fn uncached(&self) -> Arc<Pages> {
        Arc::new(self.pages.without_cache())
    }

    /// Replays up to the first gap, or to index `upto`.
    async fn replay(
        &self,
        incarnation: Incarnation,
        upto: u64,
        pages: Arc<Pages>,
    ) -> Result<Replayed, Error> {
        let replayed = replayed::replay(&self.chain(incarnation), pages, &self.dir, upto).await?;
        moves::attach_claimed(&self.chains, (&self.group, incarnation), &replayed).await?;
        Ok(replayed)
    }

    /// Replays exactly the entries before `next`, and then what `salvage` takes from beyond them.
    async fn replay_exactly(
        &self,
        incarnation: Incarnation,
        next: u64,
        salvage: Option<&Salvage>,
        pages: Arc<Pages>,
    ) -> Result<Replayed, Error> {
        let mut replayed = self.replay(incarnation, next, pages).await?;
        must_reach(&replayed, next)?;
        if let Some(salvage) = salvage {
            salvage::apply(self, &self.chain(incarnation), &mut replayed, salvage).await?;
            moves::attach_claimed(&self.chains, (&self.group, incarnation), &replayed).await?;
        }
        Ok(replayed)
    }

    /// If `found` has ended at a gap or at damage, returns a state that also has what is intact beyond.
    async fn salvaged(
        &self,
        incarnation: Incarnation,
        found: &Replayed,
        pages: Arc<Pages>,
    ) -> Result<Option<Replayed>, Error> {
        let Some(defect) = found.end.defect().filter(|_| found.next > 0) else {
            return Ok(None);
        };
        let trial = self
            .replay_exactly(incarnation, found.next, None, self.uncached())
            .await?;
        let salvage = salvage::decide(self, &self.chain(incarnation), trial, defect).await?;
        let mut replayed = self
            .replay_exactly(incarnation, found.next, Some(&salvage), pages)
            .await?;
        replayed.end = found.end.clone();
        Ok(Some(replayed))
    }

    /// Returns the state to recover from the sealed archive that `found` has read, unless that is `found` itself. An
    /// existing plan decides, because its attempt may have read more or less, and may have changed the owner chains.
    pub(super) async fn final_state(
        &self,
        old: Incarnation,
        found: &Replayed,
        pages: Arc<Pages>,
    ) -> Result<Option<Replayed>, Error> {
        let other = match self.chains.planned(&self.group, Incarnation(old.0 + 1)).await? {
            Some(plan) if follows(found, &plan) => None,
            Some(plan) => {
                let next = plan.next.unwrap_or(found.next);
                Some(
                    self.replay_exactly(old, next, plan.salvage.as_ref(), pages)
                        .await?,
                )
            }
            None => self.salvaged(old, found, pages).await?,
        };
        let replayed = other.as_ref().unwrap_or(found);
        moves::claim_adopted(&self.chains, (&self.group, old), replayed).await?;
        Ok(other)
    }

    /// Whether the archive of an incarnation is still growing, which means that a leader is accepting writes.
    pub async fn is_written(&self, incarnation: Incarnation) -> Result<bool, Error> {
        self.is_written_within(incarnation, WATCHED).await
    }

    /// The same for a watch of at least this length, which ends at the first change.
    pub async fn is_written_within(&self, incarnation: Incarnation, length: Duration) -> Result<bool, Error> {
        let chain = self.chain(incarnation);
        let before = chain.parts(0).await?;
        for _ in 0..length.as_secs().div_ceil(WATCHED.as_secs()) {
            tokio::time::sleep(WATCHED).await;
            if chain.parts(0).await? != before {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Records the recovery request `id` and returns the incarnation that it ends. A repeated request returns
    /// the incarnation that was recorded the first time.
    pub async fn record_request(&self, id: Uuid) -> Result<Incarnation, Error> {
        let lost = self.last_begun().await?;
        Ok(self
            .chains
            .record_request(&self.group, RecoveryRequest { id, lost })
            .await?
            .lost)
    }

    /// Returns the newest incarnation that has started. A recovery request made now refers to that one.
    pub async fn last_begun(&self) -> Result<Incarnation, Error> {
        let history = self.history().await?;
        let newest = history.incarnation();
        let is_begun = self.chains.founder(&self.group, newest).await?.is_some();
        match history {
            // An incarnation that never started cannot be lost. It can still start, or its recovery can
            // resume.
            owner::GroupHistory::Again(_) | owner::GroupHistory::BeingRecovered(_) if !is_begun => {
                Ok(Incarnation(newest.0 - 1))
            }
            owner::GroupHistory::First if !is_begun => Err(Error::NeverBegun(self.group.clone())),
            _ => Ok(newest),
        }
    }

    /// Recovers the newest incarnation. The caller must know that it is lost.
    ///
    /// INVARIANT: if `self.lost` names an incarnation, a newer one is never ended. Tested by
    /// `a_recovery_request_is_carried_out_once`.
    pub async fn run(&self) -> Result<Outcome, Error> {
        let mut known = 0;
        let taking = match self.history().await? {
            owner::GroupHistory::BeingRecovered(taking) => taking,
            owner::GroupHistory::Again(recovered)
                if self.lost.is_some_and(|lost| lost < recovered.incarnation) =>
            {
                return Ok(done(recovered));
            }
            newest => {
                let old = newest.incarnation();
                let Some(founder) = self.chains.founder(&self.group, old).await? else {
                    return match newest {
                        owner::GroupHistory::Again(recovered) => Ok(done(recovered)),
                        _ => Err(Error::NeverBegun(self.group.clone())),
                    };
                };
                // INVARIANT: every step relies on put-if-absent, so the store's support for it is checked
                // first. Tested by `nothing_is_recovered_on_a_store_without_conditions`.
                let founding = Founding {
                    group: self.group.clone(),
                    incarnation: old,
                    founder,
                };
                self.chains.try_conditions(&founding).await?;
                // Check that recovery is possible before the old incarnation is ended.
                let replayed = self.inspect(old).await?;
                self.must_be_archived(&replayed)?;
                self.choose_all(&replayed).await?;
                known = replayed.next;
                let taking = Taking {
                    group: self.group.clone(),
                    incarnation: old,
                    operation: Uuid::new_v4(),
                };
                self.chains.take(&taking).await?
            }
        };
        fail::fail_point!("recover::after_take");
        let new = Incarnation(taking.incarnation.0 + 1);
        let (replayed, plan) = self.settle(&taking, known).await?;
        fail::fail_point!("recover::after_plan");
        let databases = self
            .carry_all(&replayed, &plan, new, self.live_adopter(&plan).await?)
            .await?;
        let recovered = self.seed(&replayed, &databases, new, taking.operation).await?;
        fail::fail_point!("recover::after_recovered");
        let is_given_up = |(before, after): &(Arc<Database>, &Arc<Database>)| {
            let was_lost = plan.dropped.contains(&before.id) || self.may_drop.contains(&before.name);
            was_lost && before.is_owned() && after.is_dropped()
        };
        let pairs = replayed.state.databases().into_iter().zip(&databases);
        Ok(Outcome {
            recovered,
            given_up: pairs
                .filter(is_given_up)
                .map(|(before, _)| before.name.clone())
                .collect(),
            replayed: Some(replayed),
            databases,
        })
    }

    /// The group that may still adopt databases under a plan.
    async fn live_adopter<'a>(&self, plan: &'a Plan) -> Result<Option<&'a GroupName>, Error> {
        let Some((group, incarnation)) = &plan.adopter else {
            return Ok(None);
        };
        let successor = self
            .chains
            .recovered(group, Incarnation(incarnation.0 + 1))
            .await?;
        Ok(successor.is_none().then_some(group))
    }

    pub(super) fn chain(&self, incarnation: Incarnation) -> Chain {
        Chain {
            store: self.store.clone(),
            archive_id: ArchiveId {
                group: self.group.clone(),
                incarnation,
            },
        }
    }

    pub(super) fn must_be_archived(&self, replayed: &Replayed) -> Result<(), Error> {
        match replayed.next {
            0 => Err(Error::NothingArchived(self.group.clone())),
            _ => Ok(()),
        }
    }

    /// Steps 2 and 3. `known` is the index after the last entry that this attempt has already read, or 0.
    async fn settle(&self, taking: &Taking, known: u64) -> Result<(Replayed, Plan), Error> {
        let old = taking.incarnation;
        let sealed = self.chain(old).seal(taking.operation).await?;
        // INVARIANT: a resumed attempt (`known` is 0) accepts a gap or damage only after several checks.
        // Tested by `a_second_attempt_does_not_end_the_archive_where_it_was_garbled`.
        let is_short = |seen: &Replayed| known == 0 && matches!(seen.end, End::Gap { .. } | End::Damaged(_));
        let replayed = until_confirmed(
            || self.replay(old, u64::MAX, self.uncached()),
            |seen| seen.as_ref().is_ok_and(is_short),
        )
        .await?;
        self.must_be_archived(&replayed)?;
        must_reach(&replayed, known)?;
        if sealed > 0 && replayed.end == End::Newest {
            // The replay did not reach the seal, so the store's listing was stale.
            must_reach(&replayed, sealed.max(replayed.next + 1))?;
        }
        fail::fail_point!("recover::after_seal");
        let new = Incarnation(old.0 + 1);
        let other = self.final_state(old, &replayed, self.uncached()).await?;
        let mut replayed = other.unwrap_or(replayed);
        let plan = self.plan(&replayed, (new, taking.operation), true).await?;
        if !follows(&replayed, &plan) {
            // Another attempt has written its plan meanwhile.
            let other = self.final_state(old, &replayed, self.uncached()).await?;
            replayed = other.unwrap_or(replayed);
        }
        Ok((replayed, plan))
    }

    /// Step 3. Returns the existing plan if another attempt has written one. A lost image is an error, unless
    /// the caller `keeps_images` where they are.
    pub(super) async fn plan(
        &self,
        replayed: &Replayed,
        (new, operation): (Incarnation, Uuid),
        keeps_images: bool,
    ) -> Result<Plan, Error> {
        if let Some(plan) = self.chains.planned(&self.group, new).await? {
            return Ok(plan);
        }
        let (mut checkpoints, lost) = self.choose_all(replayed).await?;
        let (kept, lost): (Vec<_>, Vec<_>) = lost.into_iter().partition(|lost| self.keeps(lost));
        if !kept.is_empty() && !keeps_images {
            return Err(Error::BasesLost(kept));
        }
        kept.iter().for_each(Lost::log_as_kept);
        checkpoints.extend(kept.iter().flat_map(|lost| lost.image));
        let plan = Plan {
            operation,
            next: Some(replayed.next),
            checkpoints,
            dropped: lost.into_iter().map(|lost| lost.database).collect(),
            on_demand: false,
            adopter: None,
            salvage: replayed.salvage.clone(),
        };
        Ok(self.chains.plan(&self.group, new, &plan).await?)
    }

    /// Whether a lost database stays as it is.
    pub fn keeps(&self, lost: &Lost) -> bool {
        lost.image.is_some() && !self.may_drop.contains(&lost.name)
    }

    /// Returns the checkpoints that the next epochs start from, and the lost databases. Fails if one with a
    /// base is not in `may_drop`.
    pub(super) async fn choose_all(
        &self,
        replayed: &Replayed,
    ) -> Result<(Vec<Checkpoint>, Vec<Lost>), Error> {
        let mut active = replayed.state.databases();
        active.retain(|database| database.is_owned());
        self.choose_for(replayed, active).await
    }

    /// Like [`Recovery::choose_all`], for some of the databases.
    pub(super) async fn choose_for(
        &self,
        replayed: &Replayed,
        active: Vec<Arc<Database>>,
    ) -> Result<(Vec<Checkpoint>, Vec<Lost>), Error> {
        let choose = |database: Arc<Database>| async move { self.choose(replayed, &database).await };
        let choices = for_each("checking their pages", active, choose).await?;
        let (mut checkpoints, mut lost) = (Vec::new(), Vec::new());
        for choice in choices {
            match choice {
                Choice::Nothing => {}
                Choice::From(checkpoint) => checkpoints.push(checkpoint),
                Choice::Lost(one) => lost.push(one),
            }
        }
        match (lost.iter()).all(|lost| self.keeps(lost) || self.may_drop.contains(&lost.name)) {
            true => Ok((checkpoints, lost)),
            false => Err(Error::BasesLost(lost)),
        }
    }

    /// Returns the databases whose pages are lost, without changing anything.
    pub async fn lost(&self, replayed: &Replayed) -> Result<Vec<Lost>, Error> {
        match self.choose_all(replayed).await {
            Ok((_, lost)) | Err(Error::BasesLost(lost)) => Ok(lost),
            Err(other) => Err(other),
        }
    }

    /// Chooses the checkpoint that a database's next epoch starts from.
    async fn choose(&self, replayed: &Replayed, database: &Database) -> Result<Choice, Error> {
        match self.chains.current(database.id).await? {
            // The database was dropped or moved after the archive's end, so it gets no epoch in this group.
            Some(owner) if owner.is_dropped() || owner.group != self.group => return Ok(Choice::Nothing),
            None if self.is_purged(database).await? => return Ok(Choice::Nothing),
            // The owner chain was deleted by something other than a purge.
            None => {
                return Ok(Choice::Lost(lost(database, database.published.load().version)));
            }
            Some(_) => {}
        }
        let check = || self.find_base(replayed, database);
        until_confirmed(check, |choice| matches!(choice, Ok(Choice::Lost(_)))).await
    }

    /// Whether a database without an owner chain was purged. A drop releases the name long before the purge,
    /// so the name chain tells.
    ///
    /// INVARIANT: a database that the store never had does not count as purged. Tested by
    /// `a_database_whose_chains_are_missing_is_not_taken_for_purged`.
    async fn is_purged(&self, database: &Database) -> Result<bool, Error> {
        Ok(self.chains.was_released(&database.name, database.id).await?)
    }

    async fn find_base(&self, replayed: &Replayed, database: &Database) -> Result<Choice, Error> {
        let snapshot = database.published.load_full();
        let named = snapshot.checkpoint.as_deref().copied();
        let image = named.filter(Checkpoint::is_packed);
        let lost = |version| {
            Ok(Choice::Lost(Lost {
                image,
                ..lost(database, version)
            }))
        };
        let there = match image {
            Some(image) => Ok(vec![image]),
            None => self.bases().checkpoints(database.id, database.base_epoch()).await,
        };
        let mut there = match there.map_err(Error::from) {
            Ok(there) => there,
            Err(error) if error.is_loss() => return lost(snapshot.version),
            Err(error) => return Err(error),
        };
        if replayed.salvage.is_some() {
            // The salvage has seen the newer checkpoints, and they would split a transaction or are damaged.
            there.retain(|checkpoint| checkpoint.version <= snapshot.version);
        }
        let from = match starting_point(snapshot.version, named, &there) {
            Ok(Some(from)) => from,
            Ok(None) => return Ok(Choice::Nothing),
            Err(version) => return lost(version),
        };
        match self.read_what_is_needed(&snapshot, from).await {
            Ok(()) => Ok(Choice::From(from)),
            Err(error) if error.is_loss() => {
                self.bases().forget(&from);
                lost(from.version)
            }
            Err(error) => Err(error),
        }
    }

    /// Reads everything that step 4 will read from a base: the header, and the pages for which the archive
    /// has only deltas.
    ///
    /// INVARIANT: a base that lost a table does not prevent the recovery of other databases. Tested by
    /// `a_database_that_lost_a_page_under_a_change_is_given_up_only_on_request`.
    pub(super) async fn read_what_is_needed(
        &self,
        snapshot: &Arc<Snapshot>,
        from: Checkpoint,
    ) -> Result<(), Error> {
        self.bases().header(&from).await?;
        let snapshot = self.at_checkpoint(snapshot, Some(from)).await?;
        Ok(materialize::check(&self.pages, &snapshot).await?)
    }

    /// Step 4 for all databases. It fails at a database that `adopter` may be serving.
    pub(super) async fn carry_all(
        &self,
        replayed: &Replayed,
        plan: &Plan,
        new: Incarnation,
        adopter: Option<&GroupName>,
    ) -> Result<Vec<Arc<Database>>, Error> {
        if plan.adopter.is_some() {
            replayed.state.forget_packs(|_| true);
        }
        let chosen: HashMap<DatabaseId, Checkpoint> = plan
            .checkpoints
            .iter()
            .map(|checkpoint| (checkpoint.database, *checkpoint))
            .collect();
        let carry = |database: Arc<Database>| {
            let mut from = Recovery::start_of(&database, replayed, &chosen);
            let mut is_lost = plan.dropped.contains(&database.id);
            async move {
                if plan.on_demand && database.is_owned() {
                    match self.start_on_demand(replayed, &database, plan).await? {
                        Ok(start) => from = start,
                        Err(lost) if self.may_drop.contains(&lost.name) => is_lost = true,
                        Err(lost) if self.keeps(&lost) && plan.adopter.is_none() => {
                            lost.log_as_kept();
                            from = lost.image;
                        }
                        Err(lost) => return Err(Error::BasesLost(vec![lost])),
                    }
                }
                if let Some(adopter) =
                    adopter.filter(|_| database.is_owned() && database.has_no_base() && !is_lost)
                    && self.chains.newer(database.id, database.epoch).await?.is_none()
                {
                    return Err(Error::Adopted(adopter.clone()));
                }
                let carried = match database.is_owned() {
                    true if is_lost => self.give_up(&database, new, plan.operation).await,
                    true => self.carry_or_give_up(&database, from, new, plan).await,
                    false => match self.promoted_after_release(&database).await? {
                        Some(owner) => Err(Error::OwnedByOtherGroup(Box::new(owner))),
                        None => return self.complete_drop(database, new, plan.operation).await,
                    },
                };
                match carried {
                    Err(Error::OwnedByOtherGroup(owner)) if owner.group != self.group => {
                        replayed.state.note_moved(&database, &owner)?;
                        Ok(database)
                    }
                    carried => carried.inspect(|carried| {
                        replayed.state.fail_departure(database.id);
                        replayed.note_recovered(carried);
                    }),
                }
            }
        };
        for_each(
            "carrying them over to the new incarnation",
            replayed.state.databases(),
            carry,
        )
        .await
    }

    /// The checkpoint that a database's next epoch starts from under a plan on demand. The first attempt to
    /// ask fixes it, so all attempts write the same pages. The inner error says that its pages are lost.
    pub(super) async fn start_on_demand(
        &self,
        replayed: &Replayed,
        database: &Database,
        plan: &Plan,
    ) -> Result<Result<Option<Checkpoint>, Lost>, Error> {
        let mailbox = self.chains.mailbox(database.id, database.epoch, plan.operation);
        if let Some(start) = mailbox.start().await? {
            return Ok(Ok(start));
        }
        let start = match self.choose(replayed, database).await? {
            Choice::Lost(lost) => return Ok(Err(lost)),
            Choice::From(checkpoint) => Some(checkpoint),
            Choice::Nothing => None,
        };
        // Nothing is written below a database that has left or was purged.
        let owner = self.chains.current(database.id).await?;
        match owner.is_some_and(|owner| owner.epoch == database.epoch) {
            true => Ok(Ok(mailbox.put_start(start).await?)),
            false => Ok(Ok(mailbox.start().await?.unwrap_or(start))),
        }
    }

    /// The checkpoint that a database's next epoch starts from, given the checkpoints of the plan.
    pub(super) fn start_of(
        database: &Database,
        replayed: &Replayed,
        chosen: &HashMap<DatabaseId, Checkpoint>,
    ) -> Option<Checkpoint> {
        // A database that was attached after the plan was made starts from its offer.
        let offered = || database.published.load().checkpoint.as_deref().copied();
        let is_attached_late = database.stored_below.load(Ordering::Relaxed) >= replayed.next;
        let from = chosen.get(&database.id).copied();
        from.or_else(|| offered().filter(|_| is_attached_late))
    }

    /// Writes the tombstone of a database whose drop has reached the archive, but not the owner chain. It would
    /// otherwise count as [lost](Chains::is_lost), and give up its name before its revocations are recorded.
    async fn complete_drop(
        &self,
        database: Arc<Database>,
        new: Incarnation,
        operation: Uuid,
    ) -> Result<Arc<Database>, Error> {
        if database.unpurged_since_ms().is_some()
            && let Some(owner) = self.chains.current(database.id).await?
            && owner.epoch == database.epoch
            && !owner.is_dropped()
        {
            let tombstone = database.tombstone(&self.group, Incarnation(new.0 - 1), operation);
            self.chains.bury(&tombstone).await?;
        }
        Ok(database)
    }

    /// The standby that took a database which a move had released. That move cannot resume.
    async fn promoted_after_release(&self, database: &Database) -> Result<Option<Owner>, Error> {
        if database.state() != State::Released {
            return Ok(None);
        }
        let next = self.chains.owner_in(database.id, database.epoch.next()).await?;
        Ok(next.filter(|owner| owner.cause == Cause::Promoted))
    }

    /// Step 4 for a database whose pages were intact at planning time, but may have been lost since.
    ///
    /// INVARIANT: if one attempt carries the database over while another attempt of the same operation drops
    /// it, both follow the owner chain. Tested by
    /// `a_database_that_is_given_up_while_it_is_carried_is_dropped` and
    /// `a_database_that_was_carried_and_lost_then_can_be_given_up`.
    async fn carry_or_give_up(
        &self,
        database: &Arc<Database>,
        from: Option<Checkpoint>,
        new: Incarnation,
        plan: &Plan,
    ) -> Result<Arc<Database>, Error> {
        let is_loss = |carried: &Result<_, Error>| carried.as_ref().is_err_and(Error::is_loss);
        let carry = || async {
            let carried = self.carry(database, from, new, plan).await;
            if let Some(from) = from.filter(|_| is_loss(&carried)) {
                self.bases().forget(&from);
            }
            carried
        };
        let carried = until_confirmed(carry, is_loss).await;
        let error = match carried {
            Err(error) if error.is_loss() => error,
            carried => return carried,
        };
        if self.can_begin_anew(database, from).await? {
            let folder = Bases::path(database.id, database.epoch.next());
            return Err(Error::Unfinished(folder, Box::new(error)));
        }
        tracing::warn!(database = %database.name, error = error_chain::text(&error), "the database's pages are lost");
        if !self.may_drop.contains(&database.name) {
            let version = database.published.load().version;
            return Err(Error::BasesLost(vec![lost(database, version)]));
        }
        self.give_up(database, new, plan.operation).await
    }

    /// Whether the next epoch is still unclaimed and its starting checkpoint is intact.
    ///
    /// INVARIANT: such a database is never dropped. Tested by
    /// `damage_in_an_earlier_attempts_objects_gives_up_no_database`.
    async fn can_begin_anew(&self, database: &Database, from: Option<Checkpoint>) -> Result<bool, Error> {
        let owner = self.chains.current(database.id).await?;
        if owner.is_none_or(|owner| owner.epoch != database.epoch) {
            return Ok(false);
        }
        let Some(from) = from else { return Ok(true) };
        match self
            .read_what_is_needed(&database.published.load_full(), from)
            .await
        {
            Err(error) if error.is_loss() => Ok(false),
            read => read.map(|()| true),
        }
    }

    /// Step 4 for one database.
    async fn carry(
        &self,
        database: &Arc<Database>,
        from: Option<Checkpoint>,
        new: Incarnation,
        plan: &Plan,
    ) -> Result<Arc<Database>, Error> {
        let epoch = database.epoch.next();
        let operation = plan.operation;
        match self.chains.current(database.id).await? {
            Some(owner) if owner.group != self.group => {
                return Err(Error::OwnedByOtherGroup(Box::new(owner)));
            }
            Some(owner) if owner.is_dropped() => {
                return Ok(database.as_dropped(self.store.clock().latest_ms()));
            }
            // The database was purged, so none of its objects remain.
            None if self.is_purged(database).await? => return Ok(database.as_dropped(0)),
            None => {
                let lost = lost(database, database.published.load().version);
                return Err(Error::BasesLost(vec![lost]));
            }
            Some(owner) if owner.epoch == epoch && owner.operation == operation => {
                return self.carried(database, epoch, owner.checkpoint).await;
            }
            Some(owner) if owner.epoch != database.epoch => {
                return Err(Error::OwnedByOtherGroup(Box::new(owner)));
            }
            Some(_) => {}
        }
        fail::fail_point!("recover::late", database.name.as_str() == "late", |_| Err(
            Error::Stopped
        ));
        fail::fail_point!("recover::raced", database.name.as_str() == "raced", |_| Err(
            Error::Stopped
        ));
        let snapshot = self.at_checkpoint(&database.published.load_full(), from).await?;
        // A packed database keeps its image and its overlay, if the packs stay with this group.
        let is_named = from.as_ref() == database.published.load().checkpoint.as_deref();
        let stored = match from.filter(|image| image.is_packed() && is_named && plan.adopter.is_none()) {
            Some(image) => Some(image),
            None => self.store_in(epoch, &snapshot, from).await?,
        };
        let next = Owner {
            database: database.id,
            epoch,
            group: self.group.clone(),
            incarnation: new,
            start_version: snapshot.version,
            checkpoint: stored,
            chain: snapshot.chain,
            cause: Cause::Recovered,
            operation,
        };
        fail::fail_point!("recover::before_claim");
        match self.chains.claim(&next).await? {
            Claim::Won => self.carried(database, epoch, stored).await,
            Claim::AlreadyOurs(owner) | Claim::Lost(owner) if owner.is_dropped() => {
                Ok(database.as_dropped(self.store.clock().latest_ms()))
            }
            Claim::AlreadyOurs(owner) => self.carried(database, epoch, owner.checkpoint).await,
            Claim::Lost(owner) => Err(Error::OwnedByOtherGroup(Box::new(owner))),
        }
    }

    /// Step 4 for a database whose pages are lost: drops it. The name is released last. After a crash, the
    /// next attempt finds the tombstone and completes the drop.
    async fn give_up(
        &self,
        database: &Arc<Database>,
        new: Incarnation,
        operation: Uuid,
    ) -> Result<Arc<Database>, Error> {
        let tombstone = database.tombstone(&self.group, new, operation);
        match self.chains.bury(&tombstone).await? {
            // Another attempt has carried the database over, and it may be in use. If this attempt's seed
            // wins, the new incarnation completes the drop like any other.
            Claim::AlreadyOurs(owner) if !owner.is_dropped() => {
                let carried = database.in_epoch(owner.epoch, Snapshot::empty(database.id, owner.epoch));
                return Ok(carried.as_dropped(self.store.clock().latest_ms()));
            }
            Claim::Lost(owner) if !owner.is_dropped() => {
                return Err(Error::OwnedByOtherGroup(Box::new(owner)));
            }
            Claim::Won | Claim::AlreadyOurs(_) | Claim::Lost(_) => {}
        }
        fail::fail_point!(
            "recover::before_release",
            database.name.as_str() == "gone",
            |_| Err(Error::Stopped)
        );
        self.chains
            .release_name(&database.name, database.id, operation)
            .await?;
        Ok(database.as_dropped(self.store.clock().latest_ms()))
    }

    /// Rebases the replayed state of a database onto the chosen checkpoint.
    ///
    /// INVARIANT: the checkpoint is never older than the one that the state names, because the state no
    /// longer has the changes between the two.
    pub(super) async fn at_checkpoint(
        &self,
        snapshot: &Arc<Snapshot>,
        from: Option<Checkpoint>,
    ) -> Result<Arc<Snapshot>, Error> {
        let version = |checkpoint: &Checkpoint| checkpoint.version;
        let planned = from.as_ref().map_or(Version(0), version);
        let named = snapshot.checkpoint.as_deref().map_or(Version(0), version);
        if planned < named {
            return Err(Error::Outdated {
                database: snapshot.database,
                planned,
                named,
            });
        }
        let Some(from) = from.filter(|from| Some(from) != snapshot.checkpoint.as_deref()) else {
            return Ok(Arc::clone(snapshot));
        };
        let header = self.bases().header(&from).await?;
        Ok(Arc::new(match from.version > snapshot.version {
            true => {
                Snapshot::at_checkpoint(snapshot.epoch, Arc::new(from), &header, snapshot.expiries.clone())
            }
            false => snapshot.materialized(Arc::new(from), header.extent.page_count, 0),
        }))
    }

    /// Creates the base of `epoch` with the content of `snapshot`, and returns its checkpoint. Returns `None`
    /// if the database was never written, or if another attempt has claimed the epoch. The claim that follows
    /// decides which attempt's checkpoint counts.
    ///
    /// INVARIANT: nothing is written to a base that may already be in use. An attempt that claims the epoch
    /// after the check here writes the same pages. A leader that then serves the database fences this writer
    /// before it writes different pages. Tested by `a_recovery_that_comes_late_changes_no_page`.
    pub(super) async fn store_in(
        &self,
        epoch: Epoch,
        snapshot: &Arc<Snapshot>,
        from: Option<Checkpoint>,
    ) -> Result<Option<Checkpoint>, Error> {
        if snapshot.version == Version(0) && from.is_none() {
            return Ok(None);
        }
        if let Some(from) = &from {
            self.bases().clone_at(from, epoch).await?;
        }
        fail::fail_point!("recover::after_clone");
        let mut writer = self.bases().writer(snapshot.database, epoch).await?;
        let claimed = self.chains.newer(snapshot.database, snapshot.epoch).await?;
        if claimed.is_some() {
            writer.close().await?;
            return Ok(None);
        }
        // Expired records are left to the new incarnation, because finding them needs every table to be
        // intact.
        let stored = materialize::store(&self.pages, snapshot, &mut writer, 0).await?;
        writer.close().await?;
        Ok(Some(stored))
    }

    /// Returns the database at the start of `epoch`, whose base has `checkpoint`.
    pub(super) async fn carried(
        &self,
        database: &Database,
        epoch: Epoch,
        checkpoint: Option<Checkpoint>,
    ) -> Result<Arc<Database>, Error> {
        let Some(checkpoint) = checkpoint else {
            return Ok(database.in_epoch(epoch, Snapshot::empty(database.id, epoch)));
        };
        if checkpoint.is_packed() {
            return Ok(database.in_epoch(epoch, (**database.published.load()).clone()));
        }
        let header = self.bases().header(&checkpoint).await?;
        let expiries = database.published.load().expiries.clone();
        let snapshot = Snapshot::at_checkpoint(epoch, Arc::new(checkpoint), &header, expiries);
        Ok(database.in_epoch(epoch, snapshot))
    }

    /// Steps 5 and 6.
    pub(super) async fn seed(
        &self,
        replayed: &Replayed,
        databases: &[Arc<Database>],
        new: Incarnation,
        operation: Uuid,
    ) -> Result<Recovered, Error> {
        if let Some(recovered) = self.chains.recovered(&self.group, new).await? {
            // Another attempt finished first. The new incarnation may be running, and may have deleted the
            // objects that this attempt replayed.
            return Ok(recovered);
        }
        let index = replayed.last_index().unwrap_or(0);
        let file = self.dir.join("seed");
        replayed.state.write_seed(index, databases, &file)?;
        let (archive_id, taken_at_ms) = (self.chain(new).archive_id, self.store.clock().latest_ms());
        let upload = async || {
            let file = File::open(&file).map_err(Error::io("open the seed"))?;
            snapshots::upload(&self.store, &archive_id, file, index, taken_at_ms).await
        };
        // INVARIANT: the seed is uploaded twice, just as two snapshots are kept. Without it the archive of
        // the new incarnation is useless. Tested by `a_damaged_seed_loses_nothing`.
        let (seed, _) = (upload().await?, upload().await?);
        fail::fail_point!("recover::after_seed");
        let recovered = Recovered {
            group: self.group.clone(),
            incarnation: new,
            operation,
            seed: seed.folder.to_string(),
            index,
        };
        Ok(self.chains.recover(&recovered).await?)
    }

    fn bases(&self) -> &Bases {
        &self.pages.bases
    }
}

/// Picks the checkpoint to recover a database from. `there` lists the checkpoints of its base. The archive
/// ends at version `replayed` and builds on `named`.
///
/// Returns `None` if the archive holds the whole database. The error is the version whose pages are lost.
pub(crate) fn starting_point(
    replayed: Version,
    named: Option<Checkpoint>,
    there: &[Checkpoint],
) -> Result<Option<Checkpoint>, Version> {
    let newest = there.iter().max_by_key(|checkpoint| checkpoint.version).copied();
    match (named, newest) {
        (_, Some(newest)) if newest.version > replayed => Ok(Some(newest)),
        (Some(named), _) if there.contains(&named) => Ok(Some(named)),
        // The named checkpoint was deleted because a later one had replaced it, perhaps of the same version.
        (Some(named), Some(newest)) if newest.version >= named.version => Ok(Some(newest)),
        (Some(named), _) => Err(named.version),
        (None, _) => Ok(None),
    }
}

/// Runs `work` on the databases concurrently, logs the progress, and returns the results in order.
pub(super) async fn for_each<T, F: Future<Output = Result<T, Error>>>(
    step: &str,
    databases: Vec<Arc<Database>>,
    work: impl Fn(Arc<Database>) -> F,
) -> Result<Vec<T>, Error> {
    let (all, large) = (databases.len(), Semaphore::new(LARGE_AT_ONCE));
    let one = async |database: Arc<Database>| {
        let is_small = materialize::is_small(&database.published.load());
        let _permit = OptionFuture::from((!is_small).then(|| large.acquire())).await;
        work(database).await
    };
    let mut each = stream::iter(databases).map(one).buffered(AT_ONCE);
    let (mut made, mut said) = (Vec::new(), Instant::now());
    while let Some(one) = each.try_next().await? {
        made.push(one);
        if said.elapsed() >= PROGRESS {
            tracing::info!("{} of {all} databases: {step}", made.len());
            said = Instant::now();
        }
    }
    Ok(made)
}

/// Repeats `check` while it reports a loss, up to [`CHECKS`] times. One report is not proof:
///
/// - A member that is still running may have deleted a checkpoint between two reads.
/// - A single response may be corrupted in transit.
/// - SlateDB also reports corruption when another attempt wrote a manifest first.
pub(super) async fn until_confirmed<F: Future>(
    check: impl Fn() -> F,
    is_loss: impl Fn(&F::Output) -> bool,
) -> F::Output {
    for _ in 1..CHECKS {
        let seen = check().await;
        if !is_loss(&seen) {
            return seen;
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    check().await
}

/// Whether a state has exactly the entries that a plan names.
pub(super) fn follows(replayed: &Replayed, plan: &Plan) -> bool {
    plan.next.is_none_or(|next| next == replayed.next) && plan.salvage == replayed.salvage
}

/// INVARIANT: the recovery restores every entry that was ever read from the archive, or it fails.
fn must_reach(replayed: &Replayed, next: u64) -> Result<(), Error> {
    match replayed.next < next {
        true => Err(Error::Shorter {
            known: next,
            found: replayed.next,
        }),
        false => Ok(()),
    }
}

/// The starting point of a database's next epoch.
enum Choice {
    /// No checkpoint is needed: the database was never materialized, or it has left the group.
    Nothing,
    From(Checkpoint),
    Lost(Lost),
}

fn lost(database: &Database, version: Version) -> Lost {
    Lost {
        database: database.id,
        name: database.name.clone(),
        version,
        image: None,
    }
}

impl Lost {
    /// Tells the user how to repair a database that a recovery [keeps](Recovery::keeps).
    pub fn log_as_kept(&self) {
        let name = &self.name;
        tracing::warn!(
            "database {name} is kept, but its pack is damaged or missing; restore that object, or run \
             `orion db rebuild {name}` once the group serves"
        );
    }
}

/// The outcome when an earlier attempt has already completed the recovery.
fn done(recovered: Recovered) -> Outcome {
    Outcome {
        recovered,
        replayed: None,
        databases: Vec::new(),
        given_up: Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use super::super::replayed::tests::{archived, pages};
    use super::*;

    #[tokio::test]
    async fn a_recovery_that_finds_less_than_before_is_refused() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let ArchiveId { group, incarnation } = archived(&store, dir.path()).await.archive_id;
        let recovery = Recovery {
            chains: Chains::new(store.clone()),
            pages: pages(&store),
            store,
            group: group.clone(),
            dir: dir.path().to_owned(),
            may_drop: BTreeSet::new(),
            lost: None,
        };
        let taking = Taking {
            group,
            incarnation,
            operation: Uuid::new_v4(),
        };
        let refused = recovery.settle(&taking, 13).await.map(drop);
        assert!(
            matches!(refused, Err(Error::Shorter { known: 13, found: 12 })),
            "{refused:?}"
        );
        let (replayed, plan) = recovery.settle(&taking, 12).await.expect("it is all there");
        assert_eq!((replayed.next, plan.next), (12, Some(12)));
    }
}
