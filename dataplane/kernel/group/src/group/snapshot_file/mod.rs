//! The file format of a local snapshot, which holds the catalog and the overlays of a group.
//!
//! ```text
//! "ORIONSNP" · format u32 · then frames: length u32 · XXH3-64 of the message · protobuf message
//! first frame  Head: last log id, membership, format level, move records, database and object counts
//! then         one Database per database and tombstone
//! then         one Object per object of a manifest
//! ```
//! Integers are little-endian. A new snapshot is written to a temporary file, synced and renamed over the old
//! one. Then the directory is synced.
//!
//! CRASH: either the old file or the new one exists, never a partial one. The log is purged only after the
//! new one is durable.

mod messages;
mod moves;
mod read;
mod write;

pub(super) use read::{ReadSnapshot, decode_database};

use super::database::{Database, State};
use super::moves::{Destination, MoveRecord};
use super::objects::Object;
use openraft::type_config::alias::SnapshotMetaOf;
use orion_core::entry::{self, Limits, Policy, TokenKeys};
use orion_raft::raft::{LogId, StoredMembership, Types};
use orion_storage::overlay::Snapshot;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::fs::File;
use std::path::PathBuf;
use std::sync::Arc;

/// Held while a snapshot is renamed into place. A slow write of an older snapshot may finish just as a newer
/// one arrives.
static NAMING: Mutex<()> = Mutex::new(());

const MAGIC: &[u8; 8] = b"ORIONSNP";
const FORMAT: u32 = 1;

/// The file's name in the group's folder.
pub(super) const NAME: &str = "snapshot";

/// What a file held.
pub(super) struct Loaded {
    pub(super) format_level: u32,
    pub(super) departed: BTreeSet<u64>,
    pub(super) signing_key: Option<bytes::Bytes>,
    pub(super) archived_below: u64,
    pub(super) has_ended: bool,
    pub(super) databases: Vec<Arc<Database>>,
    pub(super) objects: Vec<Arc<Object>>,
    pub(super) moves: Vec<Arc<MoveRecord>>,
}

/// A file that is open.
pub(super) struct Opened {
    pub(super) file: File,
    pub(super) meta: SnapshotMetaOf<Types>,
}

/// The state at one log id, shared with what goes on being applied.
#[derive(Clone, Debug)]
pub(crate) struct Captured {
    pub(super) last: Option<LogId>,
    pub(super) membership: StoredMembership,
    pub(super) format_level: u32,
    pub(super) departed: BTreeSet<u64>,
    pub(super) signing_key: Option<bytes::Bytes>,
    pub(super) archived_below: u64,
    pub(super) has_ended: bool,
    pub(super) databases: Vec<CapturedDatabase>,
    pub(super) objects: Vec<Arc<Object>>,
    pub(super) moves: Vec<Arc<MoveRecord>>,
    pub(super) path: PathBuf,
}

#[derive(Clone, Debug)]
pub(super) struct CapturedDatabase {
    database: Arc<Database>,
    state: State,
    last: Option<Arc<orion_core::entry::LastState>>,
    destination: Option<Arc<Destination>>,
    limits: Limits,
    token_keys: Option<Arc<TokenKeys>>,
    policy: Policy,
    controls: Option<Arc<orion_api::admin::Controls>>,
    usage: Option<Arc<entry::Usage>>,
    replicas: super::Replicas,
    last_commit: u64,
    unclaimed: Option<Arc<entry::Unclaimed>>,
    left_base_at_ms: u64,
    snapshot: Arc<Snapshot>,
    parts: Vec<entry::Pages>,
}
