//! Loads the state of a group from a local snapshot. A checksum mismatch or invalid content is reported as
//! corruption, and never yields a different state.

use super::messages::{ChangeMessage, DatabaseMessage, Head, ObjectMessage, RecordMessage, SlotMessage};
use super::{FORMAT, Loaded, MAGIC, NAMING, Opened};
use crate::group::Error;
use crate::group::database::{Database, Origin, State};
use crate::group::moves::Destination;
use crate::group::objects::{Object, ObjectKey};
use crate::group::parts::Parts;
use arc_swap::ArcSwap;
use bytes::{Buf, Bytes};
use openraft::Membership;
use openraft::type_config::alias::SnapshotMetaOf;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::durable;
use orion_core::page::{Chain, Extent, PageNo, PageSize};
use orion_core::secret::Secret;
use orion_raft::log::membership_from_bytes;
use orion_raft::raft::{LogId, SnapshotFile, StoredMembership, Types};
use orion_storage::base::Checkpoint;
use orion_storage::overlay::{Prior, Slot, Snapshot, StoredRecord};
use parking_lot::{Mutex, RwLock};
use prost::Message;
use std::fs::File;
use std::io::{BufReader, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use xxhash_rust::xxh3::xxh3_64;

/// Reads the file of a local snapshot. Raft passes the file around without knowing its format.
pub(in crate::group) trait ReadSnapshot {
    /// Log id and membership, without the databases.
    fn meta(&self) -> Result<SnapshotMetaOf<Types>, Error>;

    /// Opens the file for positional reads, and returns the [`ReadSnapshot::meta`] of that same file.
    fn open(&self) -> Result<Opened, Error>;

    /// Position of the newest entry in it; also of a seed, which has no members yet.
    fn last(&self) -> Result<Option<LogId>, Error>;

    /// Reads the whole file to verify it.
    fn check(&self) -> Result<(), Error>;

    /// Loads the whole snapshot.
    fn load(&self) -> Result<Loaded, Error>;

    /// Loads the snapshot, and moves it to `path` unless it is already there.
    ///
    /// CRASH: openraft purges the log after this returns, so the snapshot must be durable at `path` by then.
    fn adopt(&self, path: &Path) -> Result<Loaded, Error>;
}

impl ReadSnapshot for SnapshotFile {
    fn meta(&self) -> Result<SnapshotMetaOf<Types>, Error> {
        Ok(self.open()?.meta)
    }

    fn open(&self) -> Result<Opened, Error> {
        let (head, frames) = frames(self)?;
        Ok(Opened {
            file: frames.file.into_inner(),
            meta: meta_of(self, &head)?,
        })
    }

    fn last(&self) -> Result<Option<LogId>, Error> {
        Ok(frames(self)?.0.last.map(LogId::from))
    }

    fn check(&self) -> Result<(), Error> {
        let (head, mut frames) = frames(self)?;
        for _ in 0..head.databases + head.objects {
            frames.next::<()>()?;
        }
        frames.end()
    }

    fn load(&self) -> Result<Loaded, Error> {
        let (head, mut frames) = frames(self)?;
        let mut databases = Vec::new();
        for _ in 0..head.databases {
            let message: DatabaseMessage = frames.next()?;
            let database = restore(message).ok_or_else(|| corrupt(self, "an invalid database record"))?;
            databases.push(Arc::new(database));
        }
        let mut objects = Vec::new();
        for _ in 0..head.objects {
            let ObjectMessage {
                kind,
                name,
                version,
                json,
            } = frames.next()?;
            let key = ObjectKey { kind, name };
            objects.push(Arc::new(Object { key, version, json }));
        }
        frames.end()?;
        let signing_key = match head.signing_key.len() {
            0 => None,
            _ => Secret::from_stored(&head.signing_key)
                .ok_or_else(|| corrupt(self, "a signing key of the wrong length"))?
                .stored(),
        };
        let moves = head
            .moves
            .into_iter()
            .map(|message| message.restore().map(Arc::new));
        let moves = moves.collect::<Option<_>>();
        Ok(Loaded {
            moves: moves.ok_or_else(|| corrupt(self, "a malformed move record"))?,
            format_level: head.format_level,
            departed: head.departed.into_iter().collect(),
            signing_key,
            archived_below: head.archived_below,
            has_ended: head.has_ended,
            databases,
            objects,
        })
    }

    fn adopt(&self, path: &Path) -> Result<Loaded, Error> {
        let loaded = self.load()?;
        if self.path != path {
            let _naming = NAMING.lock();
            durable::install(&self.path, path).map_err(io(self, "rename the received snapshot"))?;
        }
        Ok(loaded)
    }
}

/// Returns the head frame, and a reader for the remaining frames.
fn frames(snapshot: &SnapshotFile) -> Result<(Head, Frames<'_>), Error> {
    let file = File::open(&snapshot.path).map_err(io(snapshot, "open the local snapshot"))?;
    let mut frames = Frames {
        of: snapshot,
        left: file
            .metadata()
            .map_err(io(snapshot, "read the local snapshot"))?
            .len(),
        file: BufReader::new(file),
    };
    if frames.bytes(MAGIC.len())? != MAGIC[..] {
        return Err(corrupt(snapshot, "not a local snapshot"));
    }
    let format = frames.bytes(4)?.get_u32_le();
    if format != FORMAT {
        return Err(corrupt(
            snapshot,
            &format!("format {format} is not known to this release"),
        ));
    }
    Ok((frames.next()?, frames))
}

fn meta_of(snapshot: &SnapshotFile, head: &Head) -> Result<SnapshotMetaOf<Types>, Error> {
    let membership = match head.membership.is_empty() {
        true => Some(Membership::default()),
        false => membership_from_bytes(head.membership.clone()),
    };
    let membership = membership.ok_or_else(|| corrupt(snapshot, "an undecodable membership"))?;
    Ok(SnapshotMetaOf::<Types> {
        last_log_id: head.last.map(LogId::from),
        last_membership: StoredMembership::new(head.membership_at.map(LogId::from), membership),
    })
}

fn corrupt(snapshot: &SnapshotFile, detail: &str) -> Error {
    Error::CorruptSnapshot {
        path: snapshot.path.clone(),
        detail: detail.to_owned(),
    }
}

fn io(snapshot: &SnapshotFile, what: &'static str) -> impl FnOnce(std::io::Error) -> Error + use<> {
    let path = snapshot.path.clone();
    move |source| Error::Io { what, path, source }
}

/// What is not read yet of a file.
///
/// LIMIT: one frame is in memory at a time, the overlay of one database.
struct Frames<'a> {
    of: &'a SnapshotFile,
    file: BufReader<File>,
    left: u64,
}

impl Frames<'_> {
    fn next<M: Message + Default>(&mut self) -> Result<M, Error> {
        let mut header = self.bytes(12)?;
        let (len, sum) = (header.get_u32_le(), header.get_u64_le());
        let message = self.bytes(len as usize)?;
        if xxh3_64(&message) != sum {
            return Err(corrupt(self.of, "checksum mismatch"));
        }
        M::decode(message).map_err(|error| corrupt(self.of, &error.to_string()))
    }

    fn bytes(&mut self, len: usize) -> Result<Bytes, Error> {
        let left = self.left.checked_sub(len as u64);
        self.left = left.ok_or_else(|| corrupt(self.of, "too short"))?;
        let mut bytes = vec![0; len];
        let read = self.file.read_exact(&mut bytes);
        read.map_err(|error| io(self.of, "read the local snapshot")(error))?;
        Ok(bytes.into())
    }

    fn end(self) -> Result<(), Error> {
        match self.left {
            0 => Ok(()),
            _ => Err(corrupt(self.of, "unexpected data after the last frame")),
        }
    }
}

/// Returns `None` if the bytes are no valid database record.
pub(in crate::group) fn decode_database(encoded: Bytes) -> Option<Database> {
    restore(DatabaseMessage::decode(encoded).ok()?)
}

fn restore(message: DatabaseMessage) -> Option<Database> {
    let create = message.create?;
    let id = DatabaseId::from_bytes(create.database.as_ref().try_into().ok()?);
    let database = Database {
        last_commit: message.last_commit.into(),
        unclaimed: message.unclaimed.map(Arc::new).into(),
        left_base_at_ms: message.left_base_at_ms.into(),
        ..Database::new(&create, id, create.name.parse().ok()?)
    };
    database.set_token_keys(message.token_keys);
    database.set_policy(message.policy);
    database.last.store(message.last.map(Arc::new));
    *database.replicas.lock() = message.replicas.into();
    let state = match (message.dropped_at_ms, message.purged_at_ms) {
        (None, _) if message.is_fenced => State::Fenced,
        (None, _) if message.is_released => State::Released,
        (None, _) => match message.moved {
            None => (message.standby).map_or(State::Active, |is_leaving| State::Standby { is_leaving }),
            Some(moved) => {
                let (group, endpoint) = (moved.group.parse().ok()?, moved.endpoint);
                database
                    .destination
                    .store(Some(Arc::new(Destination { group, endpoint })));
                State::Moved { at_ms: moved.at_ms }
            }
        },
        (Some(at_ms), None) => State::Dropped { at_ms },
        (Some(dropped_at_ms), Some(at_ms)) => State::Purged { dropped_at_ms, at_ms },
    };
    let epoch = Epoch(create.epoch);
    let base_epoch = message.base_epoch.map_or(epoch, Epoch);
    let secret = match message.secret.is_empty() {
        true => None,
        false => Some(Secret::from_stored(&message.secret)?),
    };
    let base_page_count = message
        .checkpoint
        .as_ref()
        .map_or(0, |checkpoint| checkpoint.page_count);
    let checkpoint = match &message.checkpoint {
        None => None,
        Some(checkpoint) => Some(Arc::new(Checkpoint {
            database: id,
            epoch: base_epoch,
            id: uuid::Uuid::from_bytes(checkpoint.id.as_ref().try_into().ok()?),
            version: Version(checkpoint.version),
        })),
    };
    let origin = checkpoint
        .as_ref()
        .map_or(Version(0), |checkpoint| checkpoint.version);
    let extent = Extent {
        page_count: message.page_count,
        page_size: PageSize::new(message.page_size),
    };
    let chain = Chain::try_from(message.chain.as_ref()).ok()?;
    let mut snapshot = Snapshot::empty(id, epoch);
    snapshot.version = Version(message.version);
    snapshot.chain = chain;
    snapshot.extent = extent;
    snapshot.checkpoint = checkpoint;
    snapshot.origin = origin;
    snapshot.base_limit = message.base_limit;
    snapshot.base_page_count = base_page_count;
    let shrinks = message
        .shrinks
        .iter()
        .map(|shrink| (Version(shrink.version), shrink.page_count))
        .collect();
    let mut slots = Vec::with_capacity(message.slots.len());
    for slot in message.slots {
        slots.push((PageNo::new(slot.page)?, restore_slot(slot, origin)?));
    }
    let mut records = Vec::with_capacity(message.records.len());
    for RecordMessage { version, record } in message.records {
        let record = record?;
        let stored = StoredRecord {
            version: Version(version),
            // Copied, so that it does not hold the whole frame.
            value: Bytes::copy_from_slice(&record.value),
            expires_at_ms: record.expires_at_ms,
        };
        records.push((Bytes::copy_from_slice(&record.key), stored));
    }
    let expiries = message.expiries.iter().map(|expiry| (expiry.at_ms, expiry.many));
    let snapshot = snapshot.restore(shrinks, slots.into_iter(), records.into_iter(), expiries);
    let origins = message.origins.iter().map(|origin| Origin {
        epoch: Epoch(origin.epoch),
        start_version: Version(origin.start_version),
    });
    let origins = origins.collect();
    let mut parts = Parts::default();
    if !message.parts.into_iter().all(|part| parts.add(part)) {
        return None;
    }
    Some(Database {
        state: RwLock::new(state),
        published: ArcSwap::from_pointee(snapshot),
        is_corrupt: AtomicBool::new(false),
        stored_below: 0.into(),
        parts: Mutex::new(parts),
        origins,
        first_base: base_epoch,
        secret,
        ..database
    })
}

fn restore_slot(message: SlotMessage, origin: Version) -> Option<Arc<Slot>> {
    let mut prior = if message.from_zeros {
        Prior::Zeros
    } else {
        Prior::Stored { version: origin }
    };
    let mut newest = None;
    for ChangeMessage { version, change } in message.changes {
        let slot = Arc::new(Slot::changed(&change?, Version(version), prior)?);
        prior = Prior::Slot(Arc::clone(&slot));
        newest = Some(slot);
    }
    newest
}
