//! What the steps of a move do to the catalog.
//!
//! Each step changes the database before it stores the record. A reader that finds the record changed
//! therefore finds the database changed too.

use super::rules::{self, Step};
use super::{DATABASE_OBJECTS, Destination, MoveRecord, Side, Stage};
use crate::group::parts::Parts;
use crate::group::rules::Position;
use crate::group::{Catalog, Database, ObjectKey, State};
use orion_api::admin::OperationId;
use orion_api::{DatabaseId, Version};
use orion_core::entry::{self, MoveStep, Offer, SetObject};
use orion_raft::raft::Refused;
use std::sync::Arc;
use std::sync::atomic::Ordering;

impl Catalog {
    /// Applies the entry at `index`.
    pub(in crate::group) fn apply_move(&self, entry: &entry::Move, index: u64) -> Result<(), Refused> {
        let id = OperationId::from_slice(&entry.operation).map_err(|_| Refused::Malformed)?;
        let database = entry
            .database
            .as_ref()
            .try_into()
            .map_err(|_| Refused::Malformed)?;
        let ids = (id, DatabaseId::from_bytes(database));
        let new =
            |side, terms| MoveRecord::new(ids, side, terms, (index, entry.at_ms)).ok_or(Refused::Malformed);
        let advance = |step| {
            let record = self.moves.get(id).ok_or(Refused::MoveStage)?;
            Ok(record.at(rules::next(record.side, record.stage, step)?, entry.at_ms))
        };
        let record = match entry.step.as_ref().ok_or(Refused::Malformed)? {
            MoveStep::Begin(terms) => self.begin(new(Side::Source, terms)?)?,
            MoveStep::Expect(terms) => self.expect(new(Side::Target, terms)?)?,
            MoveStep::Fence(fence) => self.fence(advance(Step::Fence)?, fence)?,
            MoveStep::Release(()) => self.release(advance(Step::Release)?)?,
            MoveStep::Claim(()) => advance(Step::Claim)?,
            MoveStep::Attach(offer) => self.attach(advance(Step::Attach)?, offer, index)?,
            MoveStep::Complete(()) => self.complete(advance(Step::Complete)?)?,
            MoveStep::Abort(abort) if abort.is_epoch_lost => self.abort(advance(Step::LoseEpoch)?, abort),
            MoveStep::Abort(abort) => self.abort(advance(Step::Abort)?, abort),
            MoveStep::Progress(progress) => {
                let record = self.moves.get(id).filter(|record| record.stage == Stage::Planned);
                let record = record.ok_or(Refused::MoveStage)?;
                MoveRecord {
                    progress: Some(*progress),
                    ..record.at(record.stage, entry.at_ms)
                }
            }
            MoveStep::Retry(error) => {
                let record = self.moves.get(id).filter(|record| record.stage.is_running());
                let record = record.ok_or(Refused::MoveStage)?;
                MoveRecord {
                    error: Some(error.clone()),
                    attempts: record.attempts.saturating_add(1),
                    ..record.at(record.stage, entry.at_ms)
                }
            }
        };
        self.store_move(record);
        Ok(())
    }

    /// Ends the running move of a database that cannot move any more, if it has one.
    pub(in crate::group) fn fail_departure(&self, database: DatabaseId, reason: &str, at_ms: u64) {
        if let Some(record) = self.moves.departure_of(database) {
            let abort = entry::Abort {
                reason: reason.to_owned(),
                ..entry::Abort::default()
            };
            self.store_move(self.abort(record.at(Stage::Aborted, at_ms), &abort));
        }
    }

    /// For a recovery: attaches a database whose `Attach` the archive lacks.
    pub(in crate::group) fn recover_attach(
        &self,
        record: &MoveRecord,
        offer: &Offer,
        (index, at_ms): (u64, u64),
    ) -> Result<(), Refused> {
        let stage = rules::next(record.side, Stage::Switching, Step::Attach)?;
        self.store_move(self.attach(record.at(stage, at_ms), offer, index)?);
        Ok(())
    }

    /// For a recovery: ends a move whose `Complete` the archive lacks.
    pub(in crate::group) fn recover_complete(&self, record: &MoveRecord, at_ms: u64) -> Result<(), Refused> {
        self.store_move(self.complete(record.at(Stage::Completed, at_ms))?);
        Ok(())
    }

    fn store_move(&self, record: MoveRecord) {
        self.moves.put(record);
        self.note_placement_change();
    }

    fn begin(&self, record: MoveRecord) -> Result<MoveRecord, Refused> {
        if self.replaced_by().is_some() {
            return Err(Refused::Fenced);
        }
        let database = self.get(record.database).filter(|database| database.is_owned());
        if database.ok_or(Refused::NoDatabase)?.epoch != record.epoch {
            return Err(Refused::Epoch);
        }
        let is_taken = self
            .moves
            .get(record.id)
            .or(self.moves.departure_of(record.database));
        is_taken.map_or(Ok(record), |_| Err(Refused::MoveStage))
    }

    fn expect(&self, record: MoveRecord) -> Result<MoveRecord, Refused> {
        if self.has_ended() {
            return Err(Refused::Ended);
        }
        let known = self.get(record.database);
        if known.is_some_and(|known| known.epoch >= record.epoch) {
            return Err(Refused::Epoch);
        }
        if (self.find(record.name.as_str())).is_some_and(|holder| holder.id != record.database) {
            return Err(Refused::Taken);
        }
        self.moves
            .get(record.id)
            .map_or(Ok(record), |_| Err(Refused::MoveStage))
    }

    fn fence(&self, record: MoveRecord, fence: &entry::Fence) -> Result<MoveRecord, Refused> {
        let database = self.departing(&record)?;
        *database.state.write() = State::Fenced;
        *database.parts.lock() = Parts::default();
        Ok(MoveRecord {
            object: fence.object.clone(),
            fenced_version: Some(database.published.load().version),
            ..record
        })
    }

    fn release(&self, record: MoveRecord) -> Result<MoveRecord, Refused> {
        let database = self.departing(&record)?;
        crate::group::rules::release(&Position::of(&database.published.load()))?;
        if orion_storage::base::Bases::is_pack(database.base_epoch()) {
            return Err(Refused::Version);
        }
        *database.state.write() = State::Released;
        database.changed.notify_waiters();
        Ok(record)
    }

    /// The owner chain has decided, so this is refused neither for limits nor for an earlier move of the
    /// same database that the group has not completed yet.
    fn attach(&self, mut record: MoveRecord, offer: &Offer, index: u64) -> Result<MoveRecord, Refused> {
        let database = Database::from_offer(offer, record.side).ok_or(Refused::Malformed)?;
        if (database.id, database.epoch) != (record.database, record.epoch.next()) {
            return Err(Refused::Malformed);
        }
        if record.side == Side::Target {
            if let Some(earlier) = self.moves.departure_of(record.database) {
                self.recover_complete(&earlier, record.updated_at_ms)?;
            }
            if let Some(object) = &offer.object {
                // An unrelated object of the same name stays, and the database arrives without one.
                self.objects.set(object, index);
            }
        }
        if record.side == Side::Source {
            record.abort.get_or_insert_with(|| entry::Abort {
                reason: "the source group took the database back".to_owned(),
                ..entry::Abort::default()
            });
        }
        database.stored_below.store(index + 1, Ordering::Relaxed);
        self.attach_database(Arc::new(database));
        record.fenced_version = Some(Version(offer.version));
        Ok(record)
    }

    fn complete(&self, record: MoveRecord) -> Result<MoveRecord, Refused> {
        let database = self.departing(&record)?;
        let destination = Destination {
            group: record.peer.clone(),
            endpoint: record.endpoint.clone(),
        };
        self.mark_moved(&database, destination, record.updated_at_ms);
        let key = record.object.clone().map(|name| ObjectKey {
            kind: DATABASE_OBJECTS.to_owned(),
            name,
        });
        if let Some(object) = key.and_then(|key| self.objects.get(&key)) {
            let removal = SetObject {
                kind: object.key.kind.clone(),
                name: object.key.name.clone(),
                before: object.version,
                object: bytes::Bytes::new(),
            };
            self.objects.set(&removal, 0);
        }
        Ok(record)
    }

    fn abort(&self, mut record: MoveRecord, abort: &entry::Abort) -> MoveRecord {
        record.abort.get_or_insert_with(|| abort.clone());
        if record.side == Side::Source
            && record.stage == Stage::Aborted
            && let Ok(database) = self.departing(&record)
        {
            let state = &mut *database.state.write();
            if *state == State::Fenced {
                *state = State::Active;
            }
        }
        record
    }

    fn departing(&self, record: &MoveRecord) -> Result<Arc<Database>, Refused> {
        let database = self.get(record.database);
        database
            .filter(|it| it.epoch == record.epoch)
            .ok_or(Refused::Epoch)
    }
}
