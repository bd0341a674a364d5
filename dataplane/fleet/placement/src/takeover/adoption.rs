//! The part of a takeover that adopts databases: it logs them in batches, and writes their owner records
//! once all are served. `group/adoption.rs` in `orion-group` has the rules.

use super::{Job, Stop};
use crate::manifest_objects;
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, TryStreamExt, stream};
use orion_core::entry::{Claimed, Kind, PACK_FORMAT};
use orion_group::archive::Takeover;
use orion_group::group::{Database, Pack};
use std::collections::BTreeMap;
use std::sync::Arc;

/// LIMIT: the commands in one log entry, and their bytes.
const BATCH_COMMANDS: usize = 1000;
const BATCH_BYTES: usize = 512 << 10;

/// A database that a request waits for queues behind at most this many batches.
const BATCHES_AT_ONCE: usize = 3;

/// LIMIT: the owner records that are written at the same time. Each takes two requests.
const CLAIMS_AT_ONCE: usize = 128;

type Databases = Vec<Arc<Database>>;

impl Job {
    /// Adopts what it can, and inherits the source's packs. Returns the databases that this group has adopted
    /// in any attempt, and the others.
    pub(super) async fn adopt_all(
        &self,
        takeover: &Takeover<'_>,
        all: Databases,
    ) -> Result<(Databases, Databases), Stop> {
        let group = &self.target.group;
        let wanted = &self.placement.node.databases.standbys.wanted;
        let is_adoptable = |database: &Arc<Database>| {
            takeover.can_adopt(group, database)
                && group.catalog.moves.get(self.operation_of(database)).is_none()
        };
        let (adoptable, mut others): (Databases, Databases) = all.into_iter().partition(is_adoptable);
        let has_arrived = |database: &Arc<Database>| {
            group
                .catalog
                .get(database.id)
                .is_some_and(|own| own.epoch > database.epoch)
        };
        let waiting = adoptable.iter().filter(|database| !has_arrived(database));
        let mut waiting = BTreeMap::from_iter(waiting.map(|database| (database.id, database)));
        let objects = manifest_objects(takeover.replayed.state.catalog());
        let mut running = FuturesUnordered::new();
        while !waiting.is_empty() || !running.is_empty() {
            if running.len() == BATCHES_AT_ONCE || waiting.is_empty() {
                running.try_next().await?;
                wanted.send_if_modified(|wanted| {
                    let before = wanted.len();
                    wanted.retain(|id| group.catalog.get(*id).is_none_or(|own| !own.is_active()));
                    wanted.len() < before
                });
                continue;
            }
            let mut first = Vec::from_iter(wanted.borrow().iter().filter_map(|id| waiting.remove(id)));
            let mut commands = Vec::new();
            let mut bytes = 0;
            while commands.len() < BATCH_COMMANDS
                && bytes < BATCH_BYTES
                && let Some(database) = first.pop().or_else(|| Some(waiting.pop_first()?.1))
            {
                let object = objects.get(&database.id).map(|object| object.name.clone());
                let keys = self.keys_here(takeover, database.token_keys.load().as_deref());
                let adopt = takeover.adoption(database, object, (self.operation_of(database), keys));
                bytes += adopt.state.len() + adopt.object.as_ref().map_or(0, |set| set.object.len());
                commands.push(Kind::Adopt(Box::new(adopt)));
            }
            waiting.extend(first.into_iter().map(|database| (database.id, database)));
            running.push(group.write_each(commands));
        }
        self.inherit_packs(takeover.packs()).await?;
        let (adopted, refused): (Databases, Databases) = adoptable.iter().cloned().partition(has_arrived);
        others.extend(refused);
        Ok((adopted, others))
    }

    pub(super) async fn inherit_packs(&self, mut packs: Vec<Pack>) -> Result<(), Stop> {
        let group = &self.target.group;
        let catalog = &self.target.group.catalog;
        packs.retain(|pack| catalog.format_level() >= PACK_FORMAT && catalog.pack(pack.number).is_none());
        for some in packs.chunks(BATCH_COMMANDS) {
            let commands = some.iter().map(|pack| catalog.set_pack(pack.number, Some(pack)));
            group.write_each(commands.collect()).await?;
        }
        Ok(())
    }

    /// Writes the owner records of the `adopted` databases, which then leave the source's replayed catalog.
    pub(super) async fn claim_all(
        &self,
        takeover: &Takeover<'_>,
        adopted: &[Arc<Database>],
    ) -> Result<(), Stop> {
        let group = &self.target.group;
        for some in adopted.chunks(BATCH_COMMANDS) {
            fail::fail_point!("takeover::before_claims");
            let claims = Vec::from_iter(some.iter().map(|database| self.claim(takeover, database)));
            let claimed: Vec<_> = stream::iter(claims)
                .buffer_unordered(CLAIMS_AT_ONCE)
                .try_collect()
                .await?;
            fail::fail_point!("takeover::after_claims");
            group.write_each(claimed.into_iter().flatten().collect()).await?;
        }
        for database in adopted {
            takeover.note_adopted(group, database);
        }
        Ok(())
    }

    /// Returns the command that records the outcome, unless the log has it.
    async fn claim(&self, takeover: &Takeover<'_>, database: &Database) -> Result<Option<Kind>, Stop> {
        let group = &self.target.group;
        let id = database.id;
        let is_unclaimed =
            |own: &Arc<Database>| own.unwritten_owner(&group.name, group.incarnation).is_some();
        let Some(own) = group.catalog.get(id).filter(is_unclaimed) else {
            return Ok(None);
        };
        if own.purged_at_ms().is_none() {
            let standbys = takeover.replayed.state.catalog().standbys_of(id);
            self.target
                .chains
                .note_standbys(id, database.epoch, standbys)
                .await?;
        }
        let lost_to = self.target.claim_adopted(&own).await?;
        if let Some(winner) = &lost_to {
            tracing::error!(database = %own.name, %winner, "the owner chain contradicts the source's log archive; this group stops serving the database");
        }
        Ok(Some(Kind::Claimed(Claimed {
            database: Bytes::copy_from_slice(id.as_bytes()),
            epoch: own.epoch.0,
            lost_to: lost_to.map(|winner| winner.to_string()),
        })))
    }
}
