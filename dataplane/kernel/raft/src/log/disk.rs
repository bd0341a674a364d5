//! [`Disk`] opens the node's log directory, hands out each group's log, and owns the background threads.

use super::flusher::{Flusher, Job, SubmissionQueue};
use super::group_log::{GroupLog, Shared};
use super::hang::{self, Hang};
use super::preallocate::Preallocator;
use super::recovery::{self, Found};
use super::segment::{self, Segment};
use super::{Error, recovery::Recovered};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::fs::File;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::JoinHandle;

/// Settings of the log.
#[derive(Clone, Debug)]
pub struct Options {
    /// Bytes of a segment. The first one is smaller, so that a new node starts at once.
    pub segment_bytes: u64,
    /// Bytes of entries kept in memory per group after they are on disk.
    pub tail_bytes_max: usize,
    /// Fail instead of creating a log if none exists.
    pub must_exist: bool,
}

impl Default for Options {
    fn default() -> Options {
        // A segment of 32 MiB holds about a minute of heavy writing, and takes a second or two to zero in the
        // background.
        Options {
            segment_bytes: 32 << 20,
            tail_bytes_max: 8 << 20,
            must_exist: false,
        }
    }
}

/// Size of the first segment, and the minimum size when the disk has no space for a full one.
pub(super) const SMALL_SEGMENT_BYTES: u64 = 4 << 20;

/// Allowed segment sizes. Offsets have 32 bits, and a large entry can enlarge a segment.
const SEGMENT_BYTES: std::ops::RangeInclusive<u64> = 4 << 10..=1 << 30;

/// What the log counts, for metrics.
#[derive(Debug, Default)]
pub struct Counters {
    /// Frames written, each with one fdatasync.
    pub flushes: AtomicU64,
    /// Bytes of frames.
    pub bytes: AtomicU64,
    /// Entries in them.
    pub entries: AtomicU64,
    /// Nanoseconds in write and fdatasync.
    pub flush_nanos: AtomicU64,
}

/// What all groups of the node share.
#[derive(Debug)]
pub(super) struct Core {
    pub(super) files: Mutex<HashMap<u64, Arc<File>>>,
    pub(super) groups: Mutex<BTreeMap<u32, Arc<Shared>>>,
    pub(super) preallocator: Arc<Preallocator>,
    pub(super) poisoned: AtomicBool,
    /// False when the last flush left less than the reserve in its segment.
    pub(super) has_space: AtomicBool,
    /// The flusher is waiting for disk space, with a frame that is not on disk yet.
    pub(super) waits_for_space: AtomicBool,
    pub(super) hang: Hang,
    /// The log is closing, so writes no longer wait for disk space.
    pub(super) closing: AtomicBool,
    pub(super) counters: Counters,
    pub(super) options: Options,
}

impl Core {
    /// Returns a function that maps a segment's sequence number to the total size of the segments between it
    /// and the newest one. The function returns 0 unless several groups share the log.
    pub(super) fn bytes_since(&self) -> impl Fn(u64) -> u64 + use<> {
        let is_shared = self.groups.lock().len() > 1;
        let mut files = Vec::from_iter(is_shared.then(|| self.files.lock().clone()).into_iter().flatten());
        files.sort_unstable_by_key(|(sequence, _)| std::cmp::Reverse(*sequence));
        let (mut since, mut bytes) = (BTreeMap::new(), 0);
        for (sequence, file) in files.iter().skip(1) {
            since.insert(*sequence, bytes);
            bytes += file.metadata().map_or(0, |file| file.len());
        }
        move |segment| since.get(&segment).copied().unwrap_or(0)
    }

    /// True if the current segment has space for in-flight writes, or a preallocated segment is ready or
    /// expected. It is evaluated on each call: nothing is proposed while it is false, so no flush would
    /// notice that space is available again.
    pub(super) fn is_writable(&self) -> bool {
        !self.waits_for_space.load(Ordering::Relaxed)
            && (self.has_space.load(Ordering::Relaxed) || self.preallocator.is_expected())
    }
}

/// The log of a node: one directory, owned by one process.
#[derive(Debug)]
pub struct Disk {
    core: Arc<Core>,
    submissions: Arc<SubmissionQueue>,
    found: Mutex<BTreeMap<u32, Found>>,
    threads: Mutex<Vec<JoinHandle<()>>>,
    lock: File,
}

impl Disk {
    /// Opens the directory, or makes it.
    pub fn open(dir: &Path, options: Options) -> Result<Disk, Error> {
        if !SEGMENT_BYTES.contains(&options.segment_bytes) {
            return Err(Error::SegmentBytes(options.segment_bytes));
        }
        orion_core::durable::make_folder(dir).map_err(Error::io("create", dir))?;
        let lock = lock(dir)?;
        let recovered = recovery::recover(dir)?;
        if options.must_exist && recovered.segments.is_empty() {
            return Err(Error::Missing(dir.to_owned()));
        }
        let (preallocator, preallocator_thread) = Preallocator::start(dir, options.segment_bytes)?;
        let files = recovered
            .segments
            .iter()
            .map(|segment| (segment.sequence, Arc::clone(&segment.file)));
        let core = Arc::new(Core {
            files: Mutex::new(files.collect()),
            groups: Mutex::default(),
            preallocator,
            poisoned: AtomicBool::new(false),
            has_space: AtomicBool::new(true),
            waits_for_space: AtomicBool::new(false),
            hang: Hang::default(),
            closing: AtomicBool::new(false),
            counters: Counters::default(),
            options,
        });
        let (jobs, queue) = mpsc::channel();
        let Recovered {
            mut segments,
            groups,
            end,
            next_frame,
            lacks_seal,
        } = recovered;
        // INVARIANT: recovered data is durable before a group reads it. A process that was killed before its
        // fdatasync may have left it only in the page cache, and later direct writes sync only their own
        // data.
        if let Some(last) = segments.back() {
            let synced = last.file.sync_all();
            synced.map_err(Error::io("sync", &last.path))?;
            segment::sync_parent(&last.path)?;
        }
        let is_new = segments.is_empty();
        if is_new {
            segments.push_back(first_segment(dir, &core)?);
        }
        let metas = groups
            .iter()
            .map(|(number, found)| (*number, found.meta.clone()))
            .collect();
        let flusher = Flusher::new(Arc::clone(&core), segments, end, next_frame, !lacks_seal, metas);
        let submissions = Arc::new(SubmissionQueue::new(jobs, flusher));
        let runs = Arc::clone(&submissions);
        let thread = std::thread::Builder::new()
            .name("orion-log".to_owned())
            .spawn(move || runs.run(&queue))
            .map_err(Error::io("start a thread for", dir))?;
        Ok(Disk {
            core,
            submissions,
            found: Mutex::new(groups),
            threads: Mutex::new(vec![thread, preallocator_thread]),
            lock,
        })
    }

    /// Whether the directory certainly holds no Raft state and no process is using it.
    pub fn is_unused(dir: &Path) -> bool {
        let is_empty = |_lock| recovery::recover(dir).is_ok_and(|found| !found.is_begun());
        !dir.exists() || lock(dir).is_ok_and(is_empty)
    }

    /// Names of the recovered groups that [`Disk::group`] has not returned yet.
    pub fn unclaimed(&self) -> Vec<String> {
        let found = self.found.lock();
        found.values().map(|found| found.meta.name.clone()).collect()
    }

    /// Whether any of the [`Disk::unclaimed`] groups has ever had an entry.
    pub fn has_unclaimed_entries(&self) -> bool {
        let found = self.found.lock();
        found
            .values()
            .any(|found| found.meta.purged.is_some() || !found.positions.is_empty())
    }

    /// Returns the log of a group, creating it if needed. Call it once per group.
    pub fn group(&self, name: &str) -> GroupLog {
        let mut found = self.found.lock();
        let known = found
            .iter()
            .find(|(_, found)| found.meta.name == name)
            .map(|(number, _)| *number);
        let mut groups = self.core.groups.lock();
        let next = found
            .keys()
            .chain(groups.keys())
            .max()
            .map_or(1, |number| number + 1);
        let number = known.unwrap_or(next);
        let mut recovered = found.remove(&number).unwrap_or_default();
        recovered.meta.name = name.to_owned();
        let shared = Arc::new(Shared::new(number, recovered));
        groups.insert(number, Arc::clone(&shared));
        if known.is_none() {
            // CRASH: the name is written first, because entries of an unnamed group would never be purged. If
            // this write fails, the group's next write fails too.
            let (done, _) = tokio::sync::oneshot::channel();
            let meta = super::recovery::Meta {
                name: name.to_owned(),
                ..Default::default()
            };
            let _ = self.submissions.send(Job::SaveMeta {
                group: number,
                meta,
                done,
            });
        }
        GroupLog::new(Arc::clone(&self.core), shared, Arc::clone(&self.submissions))
    }

    /// False when the disk has no space for another segment. New proposals must be refused, but in-flight
    /// ones still fit.
    pub fn is_writable(&self) -> bool {
        self.core.is_writable()
    }

    /// True while an accepted write is waiting for disk space.
    pub fn waits_for_space(&self) -> bool {
        self.core.waits_for_space.load(Ordering::Acquire)
    }

    /// True while a write neither completes nor fails. Requires [`Disk::watch`] to be running.
    pub fn hangs(&self) -> bool {
        self.core.hang.is_on()
    }

    /// Runs hang detection. The future never completes.
    pub fn watch(&self) -> impl Future<Output = ()> + use<> {
        hang::watch(Arc::clone(&self.core), Arc::clone(&self.submissions))
    }

    /// True after a write failed: the process must be started again.
    pub fn is_poisoned(&self) -> bool {
        self.core.poisoned.load(Ordering::Relaxed)
    }

    #[cfg(test)]
    pub(super) fn core(&self) -> &Core {
        &self.core
    }

    /// Numbers for metrics.
    pub fn counters(&self) -> &Counters {
        &self.core.counters
    }

    /// Bytes of all segments.
    pub fn disk_bytes(&self) -> u64 {
        let files = self.core.files.lock();
        files
            .values()
            .filter_map(|file| file.metadata().ok())
            .map(|metadata| metadata.len())
            .sum()
    }

    /// Stops waiting for disk space, so that groups can shut down.
    pub fn stop_waiting(&self) {
        self.core.closing.store(true, Ordering::Relaxed);
        self.core.preallocator.wake();
    }

    /// Flushes queued jobs if the disk has space, and stops the threads. All groups must have been shut down.
    pub fn close(&self) {
        self.stop_waiting();
        self.submissions.send(Job::Stop);
        // The flusher is joined first. The preallocator stops after it, because queued jobs may need a new
        // segment.
        for thread in self.threads.lock().drain(..) {
            if thread.join().is_err() {
                tracing::error!("a thread of the log panicked");
            }
            self.core.preallocator.stop();
        }
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        self.close();
        // Closing the file does not release the lock while a child process that is being spawned has a copy
        // of the descriptor. If unlocking fails, closing is the fallback.
        let _ = self.lock.unlock();
    }
}

/// INVARIANT: one process per directory. The lock is the kernel's and ends with the process.
fn lock(dir: &Path) -> Result<File, Error> {
    let path = dir.join("lock");
    let file = File::create(&path).map_err(Error::io("create", &path))?;
    match file.try_lock() {
        Ok(()) => Ok(file),
        Err(std::fs::TryLockError::WouldBlock) => Err(Error::Locked(dir.to_owned())),
        Err(std::fs::TryLockError::Error(error)) => Err(Error::io("lock", &path)(error)),
    }
}

fn first_segment(dir: &Path, core: &Core) -> Result<Segment, Error> {
    let blank: PathBuf = dir.join("first.blank");
    let len = SMALL_SEGMENT_BYTES.min(core.options.segment_bytes);
    segment::make_blank(&blank, len, &|_| false)?;
    let segment = Segment::name(&blank, 1, rand::random())?;
    core.files
        .lock()
        .insert(segment.sequence, Arc::clone(&segment.file));
    Ok(segment)
}
