//! A [`Takeover`] is a [recovery](super::recover) whose databases go to another group.
//!
//! It uses the recovery's `taken` record, seal and plan, and clones each base into the next epoch in the same
//! way. It then produces an offer for each database, as the source of a move would. The taking group claims
//! the epoch and attaches the database as the target of a move. Last, the ordinary recovery runs to its end.
//! It finds that the databases have left, so the old group can start again as an empty incarnation.
//!
//! A small group's bases are all checked before its archive is sealed. Of a large group only a sample is, and
//! the plan is *on demand*, so that the first database does not wait for thousands of others. A database
//! whose pages turn out to be lost is left behind, and the takeover ends only once a recovery has dropped it.
//! Such a plan also lets the taker *adopt* the databases that have no base (`group/adoption.rs`). That reads
//! no image, so a small group with a lost pack gets such a plan too.
//!
//! INVARIANT: takers and recoveries may run at the same time. They share one plan, so they write the same
//! pages, and the owner chain gives each database to exactly one of them.
//! CRASH: every step may be repeated.

use super::recover::{LARGE_AT_ONCE, follows};
use super::replayed::{End, Replayed};
use super::{Error, Recovery, Tail, moves, retained};
use crate::group::{Database, Group, Pack, State};
use crate::materialize;
use futures::future::OptionFuture;
use orion_api::DatabaseId;
use orion_api::admin::FLEET_FORMAT;
use orion_core::entry::{Adopt, Offer, PACK_FORMAT, TokenKeys};
use orion_storage::base::Checkpoint;
use orion_storage::owner::{Incarnation, Location, Plan, Retained, Taking};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::Semaphore;
use uuid::Uuid;

/// LIMIT: the databases whose bases are checked before a takeover begins.
const CHECKED_MAX: usize = 64;

/// LIMIT: the overlay of an adopted database, which one log entry carries.
const ADOPTED_BYTES_MAX: u64 = 2 << 20;

/// The databases to check first, and whether others are left to a plan on demand.
fn sample(replayed: &Replayed) -> (Vec<Arc<Database>>, bool) {
    let mut owned = replayed.state.databases();
    owned.retain(|database| database.is_owned());
    fail::fail_point!("takeover::as_if_large", |_| (
        Vec::from_iter(owned.iter().take(1).cloned()),
        true
    ));
    let is_large = owned.len() > CHECKED_MAX && replayed.state.catalog().format_level() >= FLEET_FORMAT;
    if is_large {
        owned.truncate(CHECKED_MAX);
    }
    (owned, is_large)
}

/// Whether the archive allows an adoption. After a gap, only the owner chains know what has become of each
/// database.
fn allows_adoption(replayed: &Replayed) -> bool {
    replayed.state.catalog().format_level() >= PACK_FORMAT && replayed.defect().is_none()
}

/// An ended incarnation whose final state is fixed.
pub struct Takeover<'a> {
    /// The final state.
    pub replayed: &'a Replayed,
    /// When the archive was last seen to grow. No lease of the group began later.
    pub grew_at: Instant,
    recovery: &'a Recovery,
    taking: Taking,
    plan: Plan,
    chosen: HashMap<DatabaseId, Checkpoint>,
    large: Semaphore,
}

impl<'a> Takeover<'a> {
    /// Checks that a takeover could complete, without changing anything.
    pub async fn check(recovery: &Recovery, tail: &Tail, adopts: bool) -> Result<(), Error> {
        let replayed = &tail.replayed;
        recovery.must_be_archived(replayed)?;
        let (_, lost) = recovery.choose_for(replayed, sample(replayed).0).await?;
        match lost.is_empty() || (adopts && allows_adoption(replayed)) {
            true => Ok(()),
            false => Err(Error::BasesLost(lost)),
        }
    }

    /// Seals the archive of an incarnation that `taking` has ended, reads it to its end, and fixes the plan.
    /// `adopter` is the taker, if it uses packs.
    pub async fn begin(
        recovery: &'a Recovery,
        tail: &'a mut Tail,
        taking: Taking,
        adopter: Option<&Group>,
    ) -> Result<Self, Error> {
        let (old, group) = (taking.incarnation, &recovery.group);
        tail.chain.seal(taking.operation).await?;
        tail.audit_ended().await?;
        moves::attach_claimed(&recovery.chains, (group, old), &tail.replayed).await?;
        tail.planned = recovery
            .final_state(old, &tail.replayed, Arc::clone(&tail.pages))
            .await?;
        let replayed = tail.planned.as_ref().unwrap_or(&tail.replayed);
        let new = Incarnation(old.0 + 1);
        let can_adopt = allows_adoption(replayed) && matches!(replayed.end, End::Seal(_));
        let adopter = adopter.filter(|_| can_adopt);
        let is_small = !sample(replayed).1;
        let checked = is_small.then(|| recovery.plan(replayed, (new, taking.operation), false));
        let is_adoptable = |checked: &Result<Plan, Error>| match checked {
            Err(Error::BasesLost(lost)) => adopter.is_some() && lost.iter().all(|lost| recovery.keeps(lost)),
            _ => false,
        };
        let plan = match OptionFuture::from(checked)
            .await
            .filter(|plan| !is_adoptable(plan))
        {
            Some(checked) => checked?,
            None => {
                let plan = Plan {
                    operation: taking.operation,
                    next: Some(replayed.next),
                    checkpoints: Vec::new(),
                    dropped: Vec::new(),
                    on_demand: true,
                    adopter: adopter.map(|group| (group.name.clone(), group.incarnation)),
                    salvage: replayed.salvage.clone(),
                };
                recovery.chains.plan(group, new, &plan).await?
            }
        };
        if !follows(replayed, &plan) {
            // Another attempt has written its plan meanwhile.
            tail.planned = recovery
                .final_state(old, &tail.replayed, Arc::clone(&tail.pages))
                .await?;
        }
        Ok(Takeover {
            replayed: tail.planned.as_ref().unwrap_or(&tail.replayed),
            grew_at: tail.grew_at,
            recovery,
            taking,
            chosen: plan.checkpoints.iter().map(|at| (at.database, *at)).collect(),
            plan,
            large: Semaphore::new(LARGE_AT_ONCE),
        })
    }

    /// The databases that may still be taken. They include those that a move had released: that move's
    /// target may never have received the offer.
    pub fn databases(&self) -> Vec<Arc<Database>> {
        let mut databases = self.replayed.state.databases();
        databases.retain(|database| database.holds_name() && !self.plan.dropped.contains(&database.id));
        databases
    }

    /// The packs that the taker must inherit.
    pub fn packs(&self) -> Vec<Pack> {
        let catalog = self.replayed.state.catalog();
        (self.plan.adopter.as_ref()).map_or_else(Vec::new, |_| catalog.settings())
    }

    /// The further packs that the taker inherits last: those that the `remainder` does not use. The old group
    /// may never start again, and could then not delete them.
    pub fn spare_packs(&self, remainder: &[Arc<Database>]) -> Vec<Pack> {
        let staying = remainder.iter().filter(|database| database.is_maintained());
        let used = HashSet::<_>::from_iter(
            staying.filter_map(|database| Some(database.published.load().checkpoint.as_ref()?.epoch)),
        );
        let mut packs = self.replayed.state.catalog().settings::<Pack>();
        packs.retain(|pack| !used.contains(&pack.number));
        packs
    }

    /// Whether `taker` may take a database without its owner chain.
    pub fn can_adopt(&self, taker: &Group, database: &Database) -> bool {
        let adopter = self
            .plan
            .adopter
            .as_ref()
            .map(|(group, incarnation)| (group, *incarnation));
        adopter == Some((&taker.name, taker.incarnation))
            && database.is_active()
            && database.has_no_base()
            && database.published.load().overlay_bytes <= ADOPTED_BYTES_MAX
            && self
                .replayed
                .state
                .catalog()
                .moves
                .departure_of(database.id)
                .is_none()
    }

    /// The command that adopts a database with the manifest `object` and these token keys.
    pub fn adoption(
        &self,
        database: &Database,
        object: Option<String>,
        (operation, token_keys): (Uuid, Option<TokenKeys>),
    ) -> Adopt {
        let catalog = self.replayed.state.catalog();
        let carry = |adopted: &Database| self.replayed.note_recovered(adopted);
        catalog.adoption(
            database,
            (operation, token_keys),
            catalog.travelling_object(object),
            carry,
        )
    }

    /// Leaves a database that `taker` has adopted out of the [remainder](Takeover::remainder).
    pub fn note_adopted(&self, taker: &Group, database: &Database) {
        self.replayed.state.note_destination(database, taker.name.clone());
    }

    /// Stores a database in the base of its next epoch, and returns the offer that hands it over with the
    /// manifest `object` and these token keys. Returns `None` if that epoch already has an owner, or if the
    /// pages are lost.
    pub async fn offer(
        &self,
        database: &Database,
        object: Option<String>,
        token_keys: Option<TokenKeys>,
    ) -> Result<Option<Offer>, Error> {
        let (recovery, epoch) = (self.recovery, database.epoch.next());
        let is_unclaimed = async || {
            let owner = recovery.chains.current(database.id).await?;
            Ok::<_, Error>(owner.is_some_and(|owner| owner.epoch == database.epoch))
        };
        if !is_unclaimed().await? {
            return Ok(None);
        }
        let published = database.published.load_full();
        let from = match database.state() {
            State::Released => published.checkpoint.as_deref().copied(),
            _ if self.plan.on_demand => match recovery
                .start_on_demand(self.replayed, database, &self.plan)
                .await?
            {
                Ok(start) => start,
                Err(_) => return Ok(None),
            },
            _ => Recovery::start_of(database, self.replayed, &self.chosen),
        };
        let is_large = !materialize::is_small(&published);
        let _permit = OptionFuture::from(is_large.then(|| self.large.acquire())).await;
        let snapshot = recovery.at_checkpoint(&published, from).await?;
        let stored = recovery.store_in(epoch, &snapshot, from).await?;
        if stored.is_none() && !is_unclaimed().await? {
            return Ok(None);
        }
        let carried = recovery.carried(database, epoch, stored).await?;
        self.replayed.note_recovered(&carried);
        let offer = self.replayed.state.catalog().offer(object, &carried, token_keys);
        let mut offer = offer.ok_or_else(|| Error::NothingArchived(recovery.group.clone()))?;
        if let Some(released) = &mut offer.create {
            released.epoch = database.epoch.0;
        }
        Ok(Some(offer))
    }

    /// The catalog entries that are left for the old group's next incarnation. They include the tombstones of
    /// databases that were dropped after the end of the archive.
    pub async fn remainder(&self) -> Result<Vec<Arc<Database>>, Error> {
        (self
            .recovery
            .carry_all(self.replayed, &self.plan, self.next(), None))
        .await
    }

    /// Prepares the old group's next incarnation with the [remainder](Takeover::remainder), except for the
    /// packs and tombstones that `taker` has inherited. The old archive may be deleted at `delete_at_ms`.
    pub async fn finish(
        self,
        mut databases: Vec<Arc<Database>>,
        taker: &Group,
        delete_at_ms: u64,
    ) -> Result<(), Error> {
        let recovery = self.recovery;
        let archive = Retained {
            group: recovery.group.clone(),
            location: Location::InPlace(self.taking.clone()),
            databases: retained::users(&databases),
            delete_at_ms,
            packs: Vec::new(),
        };
        retained::keep(&recovery.store, &archive).await?;
        for database in &mut databases {
            if database.unpurged_since_ms().is_some() && taker.catalog.has_tombstone(database.id) {
                *database = database.as_inherited_by(taker.name.clone());
            }
        }
        (self.replayed.state).forget_packs(|name| taker.catalog.setting::<Pack>(name).is_some());
        let seeded = recovery.seed(self.replayed, &databases, self.next(), self.taking.operation);
        seeded.await.map(drop)
    }

    fn next(&self) -> Incarnation {
        Incarnation(self.taking.incarnation.0 + 1)
    }
}
