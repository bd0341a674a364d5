//! The catalog entries of dropped databases: their last state, and their transfer to another group.

use super::{Catalog, Database, State};
use orion_api::{DatabaseId, Epoch, GroupName, Version};
use orion_core::entry::{self, LastState, TokenKeys};
use orion_core::page::Chain;
use orion_raft::raft::Refused;
use orion_storage::base::Checkpoint;
use orion_storage::overlay::Snapshot;
use orion_storage::owner::{Cause, Incarnation, Owner};
use std::sync::Arc;
use uuid::Uuid;

fn state_of(snapshot: &Snapshot) -> LastState {
    let checkpoint = snapshot.checkpoint.as_deref();
    LastState {
        version: snapshot.version.0,
        chain: snapshot.chain.as_bytes().to_vec(),
        checkpoint: checkpoint.map_or_else(Vec::new, |at| at.id.as_bytes().to_vec()),
        base: checkpoint.map_or(0, |at| at.epoch.0),
        stored_version: checkpoint.map_or(0, |at| at.version.0),
    }
}

impl Database {
    /// Records the published version as the last one, and turns the database into a tombstone.
    pub(super) fn mark_dropped(&self, at_ms: u64) {
        self.last.store(Some(Arc::new(state_of(&self.published.load()))));
        *self.state.write() = State::Dropped { at_ms };
        self.changed.notify_waiters();
    }

    /// The version at which the database was dropped, if this member knows it.
    pub fn last_version(&self) -> Option<Version> {
        self.last.load().as_ref().map(|last| Version(last.version))
    }

    /// When the database was dropped, unless it is purged.
    pub fn unpurged_since_ms(&self) -> Option<u64> {
        match self.state() {
            State::Dropped { at_ms } => Some(at_ms),
            _ => None,
        }
    }

    /// The final entry of the owner chain, which `group` writes after it has dropped the database.
    pub fn tombstone(&self, group: &GroupName, incarnation: Incarnation, operation: Uuid) -> Owner {
        let last = self.last.load().as_deref().cloned();
        let last = last.unwrap_or_else(|| state_of(&self.published.load()));
        let checkpoint = Uuid::from_slice(&last.checkpoint).ok().map(|id| Checkpoint {
            database: self.id,
            epoch: Epoch(last.base),
            id,
            version: Version(last.stored_version),
        });
        Owner {
            database: self.id,
            epoch: self.epoch.next(),
            group: group.clone(),
            incarnation,
            start_version: Version(last.version),
            checkpoint,
            chain: Chain::try_from(&last.chain[..]).unwrap_or(Chain::START),
            cause: Cause::Dropped,
            operation,
        }
    }

    /// What another group logs to inherit the database with these keys. `None` unless it can be undropped.
    pub fn tombstone_entry(&self, token_keys: Option<TokenKeys>) -> Option<entry::Tombstone> {
        Some(entry::Tombstone {
            dropped_at_ms: self.unpurged_since_ms()?,
            create: entry::Create {
                token_keys: token_keys.map(Box::new),
                ..self.create_entry(**self.limits.load())
            },
            policy: Some(self.policy()),
            last: self.last.load().as_deref().cloned(),
        })
    }
}

impl Catalog {
    /// Whether the group serves a database, or may have claimed one that is arriving.
    pub fn holds_databases(&self) -> bool {
        self.served() + self.moves.arrivals() > 0
    }

    /// Whether a takeover of the group would find anything: a database, or one that can be undropped.
    pub fn has_data(&self) -> bool {
        self.holds_databases() || self.all().iter().any(|it| it.unpurged_since_ms().is_some())
    }

    /// Whether the catalog has the tombstone of this database.
    pub fn has_tombstone(&self, id: DatabaseId) -> bool {
        self.get(id).is_some_and(|it| it.is_dropped())
    }

    /// Adds tombstones. One replaces an entry only if that says that the database has moved away.
    pub(super) fn apply_inherit(&self, inherit: &entry::Inherit) -> Result<(), Refused> {
        if self.has_ended() {
            return Err(Refused::Ended);
        }
        let all: Option<Vec<_>> = inherit.tombstones.iter().map(inherited).collect();
        for database in all.ok_or(Refused::Malformed)? {
            let has_left = |own: Arc<Database>| {
                matches!(own.state(), State::Moved { .. }) && own.epoch <= database.epoch
            };
            if self.get(database.id).is_none_or(has_left) {
                self.attach_database(Arc::new(database));
            }
        }
        Ok(())
    }
}

fn inherited(tombstone: &entry::Tombstone) -> Option<Database> {
    let create = &tombstone.create;
    let id = DatabaseId::from_bytes(create.database.as_ref().try_into().ok()?);
    let database = Database::new(create, id, create.name.parse().ok()?);
    database.set_policy(tombstone.policy);
    database.last.store(tombstone.last.clone().map(Arc::new));
    let at_ms = tombstone.dropped_at_ms;
    *database.state.write() = State::Dropped { at_ms };
    Some(database)
}
