//! Writes the captured state of a group to its local snapshot.

use super::messages::{
    ChangeMessage, CheckpointMessage, DatabaseMessage, ExpiryMessage, Head, MovedMessage, ObjectMessage,
    OriginMessage, RecordMessage, ShrinkMessage, SlotMessage,
};
use super::moves::MoveMessage;
use super::{Captured, CapturedDatabase, FORMAT, MAGIC, NAMING};
use crate::group::Error;
use crate::group::database::{Database, State};
use crate::group::snapshot_file::ReadSnapshot;
use bytes::Bytes;
use orion_core::durable;
use orion_core::entry::{self, Policy};
use orion_core::page::{PageNo, PageSize};
use orion_raft::log::membership_to_bytes;
use orion_raft::raft::SnapshotFile;
use orion_storage::overlay::{Content, Prior, Slot, StoredRecord};
use orion_storage::store::InPieces;
use parking_lot::Mutex;
use prost::Message;
use std::fs::File;
use std::io::{BufWriter, Seek, SeekFrom, Write};
use std::sync::Arc;
use xxhash_rust::xxh3::{Xxh3, xxh3_64};

/// Changed pages that are encoded at a time.
const SLOTS_AT_ONCE: usize = if cfg!(test) { 4 } else { 32 };

/// Held while one is written.
static WRITING: Mutex<()> = Mutex::new(());

impl Captured {
    pub(in crate::group) fn database(database: &Arc<Database>) -> CapturedDatabase {
        CapturedDatabase {
            state: *database.state.read(),
            last: database.last.load_full(),
            destination: database.destination.load_full(),
            limits: **database.limits.load(),
            token_keys: database.token_keys.load_full(),
            policy: database.policy(),
            controls: database.controls.load_full(),
            usage: database.usage.load_full(),
            replicas: database.replicas(),
            last_commit: match database.awaits_level() {
                true => database.last_commit.load(std::sync::atomic::Ordering::Relaxed),
                false => 0,
            },
            unclaimed: database.unclaimed.load_full(),
            left_base_at_ms: database
                .left_base_at_ms
                .load(std::sync::atomic::Ordering::Relaxed),
            snapshot: database.published.load_full(),
            parts: database.parts.lock().arrived().to_vec(),
            database: Arc::clone(database),
        }
    }

    /// Writes the file, durable under its name when this returns.
    pub(in crate::group) fn write(&self) -> Result<SnapshotFile, Error> {
        // Two snapshots may be requested at once, and both would use the same temporary file.
        let _one = WRITING.lock();
        let written = self.try_write();
        if written.is_err() {
            // A partial snapshot would waste space that a full disk needs.
            let _ = std::fs::remove_file(self.path.with_extension("new"));
        }
        written
    }

    fn try_write(&self) -> Result<SnapshotFile, Error> {
        fail::fail_point!("snapshot::before_write");
        let temporary = self.path.with_extension("new");
        let io = |what| {
            move |source| Error::Io {
                what,
                path: self.path.clone(),
                source,
            }
        };
        fail::fail_point!(
            "snapshot::no_room",
            orion_core::failpoints::strikes(&self.path),
            |_| {
                Err(io("write the local snapshot")(
                    std::io::ErrorKind::StorageFull.into(),
                ))
            }
        );
        let file = File::create(&temporary).map_err(io("create the local snapshot"))?;
        let mut out = BufWriter::with_capacity(64 << 10, InPieces::new(&file));
        self.write_to(&mut out).map_err(io("write the local snapshot"))?;
        out.flush().map_err(io("write the local snapshot"))?;
        file.sync_all().map_err(io("sync the local snapshot"))?;
        fail::fail_point!("snapshot::before_rename");
        let named = SnapshotFile {
            path: self.path.clone(),
        };
        let _naming = NAMING.lock();
        // INVARIANT: a snapshot never replaces a newer one, because the log may be purged up to that one.
        // Tested by `an_older_local_snapshot_does_not_replace_a_newer_one`.
        let is_newer = match named.path.exists().then(|| named.last()) {
            Some(Ok(there)) => there > self.last,
            // A damaged snapshot is useless, so it may be replaced.
            None | Some(Err(Error::CorruptSnapshot { .. })) => false,
            Some(Err(other)) => return Err(other),
        };
        if is_newer {
            std::fs::remove_file(&temporary).map_err(io("remove an outdated local snapshot"))?;
            return Ok(named);
        }
        durable::install(&temporary, &self.path).map_err(io("rename the local snapshot"))?;
        fail::fail_point!("snapshot::after_rename");
        Ok(named)
    }

    fn write_to(&self, out: &mut (impl Write + Seek)) -> std::io::Result<()> {
        out.write_all(MAGIC)?;
        out.write_all(&FORMAT.to_le_bytes())?;
        let head = Head {
            last: self.last.map(Into::into),
            membership_at: self.membership.log_id().map(Into::into),
            membership: membership_to_bytes(self.membership.membership()),
            format_level: self.format_level,
            departed: self.departed.iter().copied().collect(),
            databases: self.databases.len() as u64,
            signing_key: self.signing_key.clone().unwrap_or_default(),
            archived_below: self.archived_below,
            objects: self.objects.len() as u64,
            has_ended: self.has_ended,
            moves: self.moves.iter().map(|record| MoveMessage::of(record)).collect(),
        };
        write_frame(out, &head)?;
        self.databases
            .iter()
            .try_for_each(|database| write_database(out, database, self.format_level))?;
        self.objects.iter().try_for_each(|object| {
            let message = ObjectMessage {
                kind: object.key.kind.clone(),
                name: object.key.name.clone(),
                version: object.version,
                json: object.json.clone(),
            };
            write_frame(out, &message)
        })
    }
}

fn write_frame(out: &mut impl Write, message: &impl Message) -> std::io::Result<()> {
    let bytes = message.encode_to_vec();
    write_header(out, bytes.len(), xxh3_64(&bytes))?;
    out.write_all(&bytes)
}

fn write_header(out: &mut impl Write, len: usize, checksum: u64) -> std::io::Result<()> {
    let len = u32::try_from(len).map_err(std::io::Error::other)?;
    out.write_all(&len.to_le_bytes())?;
    out.write_all(&checksum.to_le_bytes())
}

/// Writes a database as one frame. A large frame is written in pieces with its header last, to avoid a second
/// copy of the overlay in memory. Protobuf reads concatenated messages as one, and joins their lists.
fn write_database(
    out: &mut (impl Write + Seek),
    database: &CapturedDatabase,
    level: u32,
) -> std::io::Result<()> {
    let mut slots = database.snapshot.slots().map(slot_message);
    let mut next_slots = || slots.by_ref().take(SLOTS_AT_ONCE).collect::<Vec<_>>();
    let message = DatabaseMessage {
        slots: next_slots(),
        last: (database.last.as_deref().cloned()).filter(|_| level >= entry::TOMBSTONE_FORMAT),
        ..database.message()
    };
    if database.parts.is_empty() && message.slots.len() < SLOTS_AT_ONCE {
        return write_frame(out, &message);
    }
    let slots = std::iter::repeat_with(next_slots).take_while(|slots| !slots.is_empty());
    let slots = slots.map(|slots| DatabaseMessage {
        slots,
        ..DatabaseMessage::default()
    });
    let parts = database.parts.iter().map(|part| DatabaseMessage {
        parts: vec![part.clone()],
        ..DatabaseMessage::default()
    });
    let header = out.stream_position()?;
    write_header(out, 0, 0)?;
    let (mut len, mut checksum) = (0, Xxh3::new());
    for piece in [message].into_iter().chain(slots).chain(parts) {
        let bytes = piece.encode_to_vec();
        len += bytes.len();
        checksum.update(&bytes);
        out.write_all(&bytes)?;
    }
    out.seek(SeekFrom::Start(header))?;
    write_header(out, len, checksum.digest())?;
    out.seek(SeekFrom::End(0)).map(drop)
}

impl CapturedDatabase {
    /// Encodes a served database with its overlay, for [`decode_database`](super::decode_database).
    pub(in crate::group) fn encode(&self) -> Bytes {
        let message = DatabaseMessage {
            slots: self.snapshot.slots().map(slot_message).collect(),
            ..self.message()
        };
        message.encode_to_vec().into()
    }

    /// The database's message, without its slots, its chunks and its last state.
    fn message(&self) -> DatabaseMessage {
        let (database, snapshot) = (&self.database, &self.snapshot);
        let (dropped_at_ms, purged_at_ms) = match self.state {
            State::Active | State::Fenced | State::Released | State::Moved { .. } | State::Standby { .. } => {
                (None, None)
            }
            State::Dropped { at_ms } => (Some(at_ms), None),
            State::Purged { dropped_at_ms, at_ms } => (Some(dropped_at_ms), Some(at_ms)),
        };
        let moved = match (self.state, &self.destination) {
            (State::Moved { at_ms }, Some(destination)) => Some(MovedMessage {
                at_ms,
                group: destination.group.to_string(),
                endpoint: destination.endpoint.clone(),
            }),
            _ => None,
        };
        let secret = database.secret.as_ref().and_then(|secret| secret.stored());
        let record = |(key, record): (&Bytes, &StoredRecord)| RecordMessage {
            version: record.version.0,
            record: Some(entry::Record {
                key: key.clone(),
                value: record.value.clone(),
                expires_at_ms: record.expires_at_ms,
            }),
        };
        DatabaseMessage {
            create: Some(entry::Create {
                epoch: snapshot.epoch.0,
                controls: self.controls.as_deref().and_then(entry::Controls::of),
                usage: self.usage.as_deref().cloned().map(Box::new),
                ..database.create_entry(self.limits)
            }),
            dropped_at_ms,
            purged_at_ms,
            version: snapshot.version.0,
            chain: Bytes::copy_from_slice(snapshot.chain.as_bytes()),
            page_count: snapshot.extent.page_count,
            page_size: snapshot.extent.page_size.map_or(0, PageSize::bytes),
            checkpoint: snapshot.checkpoint.as_ref().map(|checkpoint| CheckpointMessage {
                id: Bytes::copy_from_slice(checkpoint.id.as_bytes()),
                version: checkpoint.version.0,
                page_count: snapshot.base_page_count,
            }),
            base_limit: snapshot.base_limit,
            shrinks: snapshot
                .shrinks()
                .iter()
                .map(|(version, page_count)| ShrinkMessage {
                    version: version.0,
                    page_count: *page_count,
                })
                .collect(),
            slots: Vec::new(),
            records: snapshot.records().map(record).collect(),
            expiries: snapshot
                .expiries
                .iter()
                .map(|(at_ms, many)| ExpiryMessage { at_ms, many })
                .collect(),
            parts: Vec::new(),
            origins: database
                .origins
                .iter()
                .map(|origin| OriginMessage {
                    epoch: origin.epoch.0,
                    start_version: origin.start_version.0,
                })
                .collect(),
            token_keys: self.token_keys.as_deref().cloned(),
            policy: Some(self.policy).filter(|policy| *policy != Policy::default()),
            base_epoch: Some(database.base_of(snapshot).0).filter(|base| *base != database.epoch.0),
            secret: secret.unwrap_or_default(),
            is_fenced: self.state == State::Fenced,
            standby: match self.state {
                State::Standby { is_leaving } => Some(is_leaving),
                _ => None,
            },
            is_released: self.state == State::Released,
            moved,
            replicas: self.replicas.to_vec(),
            last_commit: self.last_commit,
            unclaimed: self.unclaimed.as_deref().cloned(),
            left_base_at_ms: self.left_base_at_ms,
            last: None,
        }
    }
}

fn slot_message((page, newest): (PageNo, &Arc<Slot>)) -> SlotMessage {
    let change = |slot: &Slot| ChangeMessage {
        version: slot.version.0,
        change: Some(entry::PageChange {
            number: page.get(),
            checksum: slot.checksum.0,
            content: Some(match &slot.content {
                Content::Image(image) => entry::PageContent::Image(image.clone()),
                Content::Delta { delta, .. } => entry::PageContent::Delta(Bytes::copy_from_slice(delta)),
                Content::Sealed { change, prior } => match prior {
                    Some(_) => entry::PageContent::SealedDelta(Bytes::copy_from_slice(change)),
                    None => entry::PageContent::SealedImage(Bytes::copy_from_slice(change)),
                },
            }),
        }),
    };
    let mut changes: Vec<ChangeMessage> = newest.chain().map(change).collect();
    changes.reverse();
    SlotMessage {
        page: page.get(),
        from_zeros: matches!(newest.chain().last().and_then(Slot::prior), Some(Prior::Zeros)),
        changes,
    }
}
