//! *Adoption* takes a small database from a lost group without a request to the object store. One log entry
//! carries its settings and its overlay, and its image stays in the lost group's pack. The owner record of
//! the new epoch is written later. Since level 7.
//!
//! The takeover's plan names the one incarnation that may do this. `model/adoption.rs` checks these rules:
//!
//! 1. The source extends a database's owner chain only once its archive has the cause. So the chain of a
//!    database that the replay shows as active has no later epoch.
//! 2. A recovery leaves such databases alone until the adopter's incarnation has been succeeded.
//! 3. The adopter accepts a write, and writes the owner record, only once its own archive has the adoption.
//! 4. Whoever extends the chain of an adopted database first writes its record. So does whoever succeeds the
//!    adopter, for all of them, before it goes on with the takeover by the owner chains alone.

use super::database::{Database, State};
use super::moves::Destination;
use super::snapshot_file::{self, Captured};
use super::{Catalog, Group};
use bytes::Bytes;
use orion_api::{DatabaseId, GroupName};
use orion_core::entry::{Adopt, Claimed, SetObject, TokenKeys, Unclaimed};
use orion_core::page::Chain;
use orion_raft::raft::Refused;
use orion_storage::owner::{Cause, Incarnation, Owner};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

impl Database {
    /// Whether its pages are in its overlay and in a pack, and none is in a base.
    pub fn has_no_base(&self) -> bool {
        (self.published.load().checkpoint.as_ref()).is_none_or(|at| at.is_packed())
    }

    /// The owner record that an adopted database still lacks, if this incarnation of a group has it.
    pub fn unwritten_owner(&self, group: &GroupName, incarnation: Incarnation) -> Option<Owner> {
        let unclaimed = self.unclaimed.load_full()?;
        Some(Owner {
            database: self.id,
            epoch: self.epoch,
            group: group.clone(),
            incarnation,
            start_version: self.origins.last()?.start_version,
            checkpoint: None,
            chain: Chain::try_from(&unclaimed.chain[..]).ok()?,
            cause: Cause::Promoted,
            operation: Uuid::from_slice(&unclaimed.operation).ok()?,
        })
    }
}

impl Group {
    /// Whether the database was adopted, and the log archive does not have that yet.
    pub fn awaits_adoption(&self, database: &Database) -> bool {
        database.unclaimed.load().is_some() && !self.has_archived_state_of(database)
    }
}

impl Catalog {
    /// The command with which another group adopts a database of this replayed catalog. `carry` finishes the
    /// database's entry in its next epoch.
    pub(crate) fn adoption(
        &self,
        database: &Database,
        (operation, token_keys): (Uuid, Option<TokenKeys>),
        object: Option<SetObject>,
        carry: impl FnOnce(&Database),
    ) -> Adopt {
        let snapshot = database.published.load();
        let mut adopted = database.continued_in(database.epoch.next(), (**snapshot).clone());
        adopted.secret.get_or_insert_with(|| self.secret().clone());
        adopted.set_token_keys(token_keys);
        adopted.unclaimed.store(Some(Arc::new(Unclaimed {
            chain: snapshot.chain.as_bytes().to_vec(),
            operation: operation.as_bytes().to_vec(),
        })));
        carry(&adopted);
        Adopt {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            state: Captured::database(&Arc::new(adopted)).encode(),
            object,
        }
    }

    /// Applies the entry at `index`.
    pub(super) fn apply_adopt(&self, adopt: &Adopt, index: u64) -> Result<(), Refused> {
        if self.has_ended() {
            return Err(Refused::Ended);
        }
        if self.replaced_by().is_some() {
            return Err(Refused::Fenced);
        }
        // The copy keeps the database from holding the whole entry in memory.
        let database = snapshot_file::decode_database(Bytes::copy_from_slice(&adopt.state));
        let database = Arc::new(database.filter(Database::is_active).ok_or(Refused::Malformed)?);
        if self
            .get(database.id)
            .is_some_and(|known| known.holds_name() || known.epoch >= database.epoch)
        {
            return Err(Refused::Epoch);
        }
        if self.find(database.name.as_str()).is_some() {
            return Err(Refused::Taken);
        }
        if let Some(object) = &adopt.object {
            // An unrelated object of the same name stays, and the database arrives without one.
            self.objects.set(object, index);
        }
        database.stored_below.store(index + 1, Ordering::Relaxed);
        self.attach_database(Arc::clone(&database));
        self.mark(database.id, database.published.load().changed_since.is_some());
        Ok(())
    }

    pub(super) fn apply_claimed(&self, id: DatabaseId, claimed: &Claimed) -> Result<(), Refused> {
        let database = self.get(id).filter(|database| database.epoch.0 == claimed.epoch);
        let database = database.ok_or(Refused::Epoch)?;
        let winner = claimed.lost_to.as_ref().map(|group| group.parse()).transpose();
        let winner = winner.map_err(|_| Refused::Malformed)?;
        let was_unclaimed = database.unclaimed.swap(None).is_some();
        if let Some(group) = winner.filter(|_| was_unclaimed && database.state() == State::Active) {
            self.mark_moved(
                &database,
                Destination {
                    group,
                    endpoint: None,
                },
                0,
            );
        }
        Ok(())
    }
}
