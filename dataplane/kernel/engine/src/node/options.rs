//! [`Options`], the validated and typed settings that a node starts with.

use crate::database;
use orion_api::{DatabaseName, GroupName};
use orion_group::{archive, group, materialize};
use orion_raft::peer::wire::KnownMember;
use orion_raft::{log, peer};
use orion_storage::{base, store};
use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Settings of a node.
#[derive(Clone, Debug)]
pub struct Options {
    /// Where log, local snapshots and temporary files lie.
    pub data_dir: PathBuf,
    /// Its home: the group where databases are created if nothing else is said.
    pub group: GroupName,
    /// Other groups that it is a member of.
    pub more_groups: Vec<GroupName>,
    /// Where it runs.
    pub topology: orion_api::admin::Topology,
    /// The object store.
    pub store: store::Config,
    /// The store that decides a failover between roots.
    pub witness: Option<store::Config>,
    /// The log.
    pub log: log::Options,
    /// The bases.
    pub base: base::Options,
    /// Bytes of the page cache.
    pub page_cache_bytes: u64,
    /// Bytes of pages that are kept on the local disk.
    pub disk_cache_bytes: u64,
    /// Whether misses fill the disk cache in the background, even if cold databases are not prefetched.
    pub warms_disk_cache: bool,
    /// How long a read waits for the object store.
    pub base_timeout: Duration,
    /// Threads that run SQLite.
    pub sql_threads: usize,
    /// Cores that they share with all else, within the CPU quota if there is one.
    pub cores: usize,
    /// How long a dropped database's objects stay where it has no policy of its own.
    pub drop_retention: Duration,
    /// The database of requests that name none.
    pub default_database: Option<DatabaseName>,
    /// Databases that a group serves, at most.
    pub databases_max: usize,
    /// How databases are run.
    pub database: database::Options,
    /// The total overlay size at which writes wait. From three quarters of it, the largest overlays are
    /// materialized.
    pub overlay_node_bytes: u64,
    /// Bytes of a database's overlay at which it is materialized.
    pub flush_bytes: u64,
    /// Age of a database's oldest change at which it is materialized. Only the default grows for small
    /// overlays.
    pub flush_age: Duration,
    /// Bytes of log after which there is a local snapshot.
    pub snapshot_log_bytes: u64,
    /// The age of the newest local snapshot at which another is taken. An idle group keeps no older log.
    pub snapshot_age: Duration,
    /// Bytes of log that are kept for a member that is connected and lags.
    pub member_lag_bytes_max: u64,
    /// How the log is archived; none: it is not.
    pub archive: Option<archive::Options>,
    /// False where a test writes the archive, for which the log is kept all the same.
    pub runs_archiver: bool,
    /// Other nodes of the group; none: this node is alone in it.
    pub cluster: Option<Cluster>,
    /// The newest format level that this node reads: its release's, but for tests of older ones.
    pub format_level: u32,
    /// The group's format level is raised as soon as all members read it; else when an operator says so.
    pub raise_format: bool,
    /// The settings for materializing overlays into the object store.
    pub materialize: materialize::Options,
    /// The root keys of encryption at rest, the current one first. Without any, nothing is encrypted.
    pub root_keys: Vec<orion_core::encryption::RootKey>,
}

/// How a node is one of several.
#[derive(Clone, Debug)]
pub struct Cluster {
    /// Where peers are listened for.
    pub listen: SocketAddr,
    /// Where they reach this node, `host:port`.
    pub advertise: String,
    /// Where to look for them at the start; this node may be among them. A new group waits for a majority of
    /// them.
    pub seeds: Vec<String>,
    /// It wants to vote. Else it learns, and serves reads.
    pub votes: bool,
    /// Certificates; without them peers speak in the clear.
    pub tls: Option<peer::Tls>,
    /// How long a peer has to answer a probe, before the connection to it is given up with all its calls.
    pub peer_timeout: std::time::Duration,
}

impl Cluster {
    /// How a node of it calls the others, from anywhere.
    pub fn caller(&self) -> peer::Caller {
        peer::Caller {
            peer_timeout: self.peer_timeout,
            ..peer::Caller::new(self.tls.clone())
        }
    }

    /// The addresses of these `peers` and of this node.
    pub(super) fn with_own_address(&self, peers: &[String]) -> BTreeSet<String> {
        peers.iter().chain([&self.advertise]).cloned().collect()
    }

    /// Where other nodes may be: the seeds, and where these members are.
    pub(super) fn peers_of<'a>(
        &self,
        members: impl IntoIterator<Item = &'a KnownMember>,
    ) -> BTreeSet<String> {
        let addresses = members
            .into_iter()
            .map(|member| &member.address)
            .chain(&self.seeds);
        let others = addresses.filter(|address| !address.is_empty() && **address != self.advertise);
        others.cloned().collect()
    }
}

impl Options {
    /// LIMIT: groups on one node. Each has heartbeats, an archiver and a materializer.
    pub const GROUPS_MAX: usize = 64;

    /// Defaults for a data directory, a group and an object store.
    pub fn new(data_dir: PathBuf, group: GroupName, store: store::Config) -> Options {
        let materialize = materialize::Options::new(&store);
        Options {
            database: database::Options::new(data_dir.join("tmp")),
            data_dir,
            group,
            more_groups: Vec::new(),
            topology: Default::default(),
            store,
            witness: None,
            log: log::Options::default(),
            base: base::Options::default(),
            page_cache_bytes: 128 << 20,
            disk_cache_bytes: 0,
            warms_disk_cache: false,
            base_timeout: Duration::from_secs(10),
            // More than cores, because a thread that waits for the object store runs nothing.
            sql_threads: 16,
            cores: orion_core::cores::count(),
            drop_retention: Duration::from_secs(7 * 24 * 3600),
            default_database: None,
            databases_max: 100_000,
            overlay_node_bytes: materialize.node_bytes,
            flush_bytes: materialize.flush_bytes,
            flush_age: materialize.flush_age,
            snapshot_log_bytes: group::Options::default().snapshot_log_bytes,
            snapshot_age: group::Options::default().snapshot_age,
            member_lag_bytes_max: group::Options::default().member_lag_bytes_max,
            archive: Some(archive::Options::default()),
            runs_archiver: true,
            cluster: None,
            format_level: newest_format(),
            raise_format: true,
            root_keys: Vec::new(),
            materialize,
        }
    }

    /// Where local snapshots of a group lie.
    pub(super) fn group_dir(&self, group: &GroupName) -> PathBuf {
        self.data_dir.join("groups").join(group.as_str())
    }

    /// The time after which an entry has left the log and the archive, if entries keep coming. Both are cut at
    /// snapshots: one must follow the entry, and another must follow that one's retention.
    pub(super) fn log_kept_for(&self) -> Duration {
        let archive = self.archive.as_ref();
        3 * self.snapshot_age
            + archive.map_or(Duration::ZERO, |it| {
                base::Retention(it.retention).longest() + 3 * it.snapshot_age_of(0)
            })
    }

    /// When there are local snapshots.
    pub(super) fn snapshots(&self) -> group::Options {
        group::Options {
            snapshot_log_bytes: self.snapshot_log_bytes,
            snapshot_age: self.snapshot_age,
            member_lag_bytes_max: self.member_lag_bytes_max,
            archive_log_bytes_max: self.archive.as_ref().map(|archive| archive.log_bytes_max),
            overlay_bytes_max: Some(self.database.overlay_bytes),
        }
    }

    /// When databases are materialized.
    pub(super) fn materialize(&self) -> materialize::Options {
        let is_default = self.flush_age == self.materialize.flush_age;
        let archive = self.archive.as_ref().filter(|_| is_default && self.runs_archiver);
        // A late flush keeps deleted rows in the base, so a short retention limits the wait.
        let archive_allows = archive.map_or(Duration::ZERO, |it| it.retention / 24);
        materialize::Options {
            flush_age_max: self.materialize.flush_age_max.min(archive_allows),
            flush_bytes: self.flush_bytes,
            // A restore finds the images of a packed database in the archive.
            pack_bytes: match self.archive.is_some() && self.runs_archiver {
                true => self.materialize.pack_bytes,
                false => 0,
            },
            flush_age: self.flush_age,
            node_bytes: self.overlay_node_bytes,
            ..self.materialize.clone()
        }
    }
}

/// The newest format level of this release, unless a test orders another one.
fn newest_format() -> u32 {
    #[cfg(feature = "testing")]
    if let Some(level) = orion_core::failpoints::format_level() {
        return level;
    }
    orion_core::entry::FORMAT_LEVEL
}
