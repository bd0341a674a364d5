//! Group commit for the log: many jobs share one frame and one fdatasync.
//!
//! Groups send jobs to the [`SubmissionQueue`]. The [`Flusher`] thread writes all queued jobs as one frame,
//! and jobs that arrive meanwhile go into the next. An uncontended entry gains nothing from batching and
//! would pay for two thread switches, each about a third of an fdatasync on an idle machine.
//! [`SubmissionQueue::append_here`] therefore writes it on the calling thread if the flusher is idle and the
//! disk is fast.

use super::Error;
use super::direct::Direct;
use super::disk::Core;
use super::frame::{Builder, HEADER as SEAL_BYTES, Kind};
use super::recovery::{Meta, Position};
use super::segment::{HEADER, Segment};
use super::stored::LogIdMessage;
use super::timing::{HERE_BYTES, Timing};
use crate::raft::{LogId, Types, end_inline_run};
use openraft::storage::IOFlushed;
use orion_core::contention;
use orion_core::error_chain;
use orion_core::injected_bug::{self, InjectedBug};
use parking_lot::Mutex;
use prost::Message;
use std::collections::{BTreeMap, VecDeque};
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender};
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// A frame takes no more records beyond this size, which bounds the duration of one fdatasync.
const FRAME_BYTES: usize = 4 << 20;

/// Space reserved for proposals that are in flight when the disk becomes full.
const RESERVE_BYTES: u64 = 8 << 20;

/// Space reserved at the end of each segment for purge records. On a full disk, only a purge can free space.
const PURGE_BYTES: u64 = 8 << 10;

/// Idle time after which the last frame is sealed by an empty one.
const SEAL_AFTER: Duration = Duration::from_millis(50);

/// What a group asks of the flusher.
pub(super) enum Job {
    Append(Append),
    /// The last frame was written inline by another thread and still needs a seal.
    Unsealed,
    Truncate {
        group: u32,
        from: u64,
        done: oneshot::Sender<io::Result<()>>,
    },
    SaveMeta {
        group: u32,
        meta: Meta,
        done: oneshot::Sender<io::Result<()>>,
    },
    Stop,
}

impl Job {
    fn bytes(&self) -> usize {
        match self {
            Job::Append(append) => append.bytes(),
            _ => 0,
        }
    }
}

/// Entries of one group to be made durable.
pub(super) struct Append {
    pub(super) group: u32,
    pub(super) entries: Vec<(u64, Vec<u8>)>,
    pub(super) committed: Option<LogId>,
    pub(super) done: IOFlushed<Types>,
}

impl Append {
    fn bytes(&self) -> usize {
        self.entries.iter().map(|(_, bytes)| bytes.len()).sum()
    }
}

/// The queue of jobs for the flusher.
pub(super) struct SubmissionQueue {
    jobs: Sender<Job>,
    flusher: Mutex<Flusher>,
    /// Jobs that were sent and are not in a frame yet.
    queued: AtomicUsize,
    /// Bytes of their entries.
    backlog: AtomicUsize,
}

impl std::fmt::Debug for SubmissionQueue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SubmissionQueue")
            .field("queued", &self.queued)
            .finish_non_exhaustive()
    }
}

impl SubmissionQueue {
    pub(super) fn new(jobs: Sender<Job>, flusher: Flusher) -> SubmissionQueue {
        SubmissionQueue {
            jobs,
            flusher: Mutex::new(flusher),
            queued: AtomicUsize::new(0),
            backlog: AtomicUsize::new(0),
        }
    }

    /// See [`Timing::is_quiet`].
    pub(super) fn is_quiet(&self) -> bool {
        let flusher = self.flusher.try_lock();
        flusher.is_some_and(|flusher| flusher.timing.is_quiet(Instant::now()))
    }

    /// Whether any thread has the flusher at this moment.
    pub(super) fn is_writing(&self) -> bool {
        self.flusher.is_locked()
    }

    /// Queues a job for the flusher's thread; false if that has ended.
    pub(super) fn send(&self, job: Job) -> bool {
        self.queued.fetch_add(1, Ordering::AcqRel);
        self.backlog.fetch_add(job.bytes(), Ordering::Relaxed);
        self.jobs.send(job).is_ok()
    }

    /// Bytes of entries that wait for the disk.
    pub(super) fn backlog(&self) -> u64 {
        self.backlog.load(Ordering::Relaxed) as u64
    }

    /// Writes the entries durably on the calling thread if that delays no other job. Otherwise returns them.
    ///
    /// INVARIANT: the jobs of a group reach the disk in order, because this writes only while the queue is
    /// empty. All jobs of a group come from one task, so none can be queued concurrently.
    pub(super) fn append_here(&self, append: Append) -> Result<(), Append> {
        let bytes = append.bytes();
        if bytes > HERE_BYTES || self.queued.load(Ordering::Acquire) > 0 {
            return Err(append);
        }
        let Some(mut flusher) = self.flusher.try_lock() else {
            return Err(append);
        };
        // Twice the size covers all headers and the seal. Never roll inline: that may have to wait for the
        // next segment.
        let fits = flusher.left() >= 2 * bytes as u64 + 4096 + PURGE_BYTES;
        if !fits || !flusher.timing.is_quick() || self.queued.load(Ordering::Acquire) > 0 {
            return Err(append);
        }
        let was_sealed = flusher.sealed;
        flusher.take(Job::Append(append));
        flusher.flush();
        if was_sealed {
            self.send(Job::Unsealed);
        }
        Ok(())
    }

    /// The flusher's thread, until it is told to stop.
    pub(super) fn run(&self, queue: &Receiver<Job>) {
        self.flusher.lock().begin();
        loop {
            let stop = match queue.recv_timeout(SEAL_AFTER) {
                Ok(job) => self.write(job, queue),
                Err(RecvTimeoutError::Timeout) if self.flusher.lock().seal_if_idle() => match queue.recv() {
                    Ok(job) => self.write(job, queue),
                    Err(_) => true,
                },
                Err(RecvTimeoutError::Timeout) => false,
                Err(RecvTimeoutError::Disconnected) => true,
            };
            if stop {
                self.flusher.lock().seal();
                return;
            }
        }
    }

    /// Writes the job and what else is queued, up to the size of a frame. True when the thread is to stop.
    fn write(&self, first: Job, queue: &Receiver<Job>) -> bool {
        let mut flusher = self.flusher.lock();
        let (mut taken, mut bytes) = (1, first.bytes());
        let mut stop = flusher.take(first);
        while !stop && flusher.frame.len() < FRAME_BYTES {
            let Ok(job) = queue.try_recv() else { break };
            taken += 1;
            bytes += job.bytes();
            stop = flusher.take(job);
        }
        flusher.flush();
        self.backlog.fetch_sub(bytes, Ordering::Relaxed);
        self.queued.fetch_sub(taken, Ordering::AcqRel);
        stop
    }
}

enum Done {
    Append(IOFlushed<Types>),
    Other(oneshot::Sender<io::Result<()>>),
}

pub(super) struct Flusher {
    core: Arc<Core>,
    timing: Timing,
    last_write: Instant,
    segments: VecDeque<Segment>,
    /// Direct I/O handle for the last segment, if the file system supports it.
    direct: Option<Direct>,
    end: u64,
    next_frame: u64,
    sealed: bool,
    /// Metadata of each group after all jobs taken so far, including those in the frame under construction.
    metas: BTreeMap<u32, Meta>,
    /// The durable purge index of each group.
    purged: BTreeMap<u32, u64>,
    frame: Builder,
    /// Entries of the frame under construction: group, index, offset in the frame, length.
    placed: Vec<(u32, u64, usize, u32)>,
    /// Truncations in the frame under construction: group, first void index.
    voided: Vec<(u32, u64)>,
    dones: Vec<Done>,
}

impl Flusher {
    pub(super) fn new(
        core: Arc<Core>,
        segments: VecDeque<Segment>,
        end: u64,
        next_frame: u64,
        sealed: bool,
        metas: BTreeMap<u32, Meta>,
    ) -> Flusher {
        let last = segments.back();
        let direct = last.and_then(|last| Direct::open(&last.path, last.len));
        Flusher {
            core,
            timing: Timing::new(Instant::now()),
            last_write: Instant::now(),
            segments,
            direct,
            end,
            next_frame,
            sealed,
            purged: purged_in(&metas),
            metas,
            frame: Builder::new(),
            placed: Vec::new(),
            voided: Vec::new(),
            dones: Vec::new(),
        }
    }

    fn begin(&mut self) {
        // CRASH: after a segment got its name and before its first frame.
        let lacks_metas = self.end == HEADER as u64 && !self.metas.is_empty();
        if lacks_metas && let Err(error) = self.write_metas(self.metas_frame()) {
            self.core.poisoned.store(true, Ordering::Relaxed);
            tracing::error!(error = %error_chain::text(&error), "the log's disk failed during startup");
        }
    }

    /// Seals the last frame if nothing was written for a while. True if it is sealed.
    fn seal_if_idle(&mut self) -> bool {
        if self.sealed || self.last_write.elapsed() < SEAL_AFTER {
            return self.sealed;
        }
        self.seal();
        // Do not keep retrying if the segment is full or the disk has failed.
        true
    }

    fn take(&mut self, job: Job) -> bool {
        match job {
            Job::Append(Append {
                group,
                entries,
                committed,
                done,
            }) => {
                if let Some(id) = committed {
                    self.note_committed(group, id);
                }
                for (index, bytes) in entries {
                    if self.frame.len() >= FRAME_BYTES {
                        self.write_part();
                    }
                    let at = self.frame.push(Kind::Entry, group, index, &bytes);
                    self.placed.push((group, index, at, bytes.len() as u32));
                }
                self.dones.push(Done::Append(done));
            }
            Job::Truncate { group, from, done } => {
                self.placed
                    .retain(|(of, index, ..)| *of != group || *index < from);
                self.voided.push((group, from));
                self.frame.push(Kind::Truncate, group, from, &[]);
                self.dones.push(Done::Other(done));
            }
            Job::SaveMeta {
                group,
                mut meta,
                done,
            } => {
                if let Some(known) = self.metas.get(&group) {
                    meta.committed = meta.committed.or(known.committed);
                    // A later purge may have been written ahead of this job and its segments freed; see
                    // `let_purged_go`.
                    meta.purged = meta
                        .purged
                        .into_iter()
                        .chain(known.purged)
                        .max_by_key(|id| id.index);
                }
                self.frame.push(Kind::Meta, group, 0, &meta.encode_to_vec());
                self.metas.insert(group, meta);
                self.dones.push(Done::Other(done));
            }
            Job::Unsealed => {}
            Job::Stop => return true,
        }
        false
    }

    fn note_committed(&mut self, group: u32, id: LogId) {
        let id = LogIdMessage::from(id);
        let meta = self.metas.entry(group).or_default();
        if meta.committed != Some(id) {
            meta.committed = Some(id);
            self.frame.push(Kind::Committed, group, 0, &id.encode_to_vec());
        }
    }

    /// Writes a full frame in the middle of an append. The callback runs only when the last entry is durable.
    /// A failure poisons the log, so the final flush reports it.
    fn write_part(&mut self) {
        let _ = self.write_or_poison();
    }

    fn write_or_poison(&mut self) -> Result<(), Error> {
        let result = if self.core.poisoned.load(Ordering::Relaxed) {
            Err(Error::Poisoned)
        } else {
            self.write()
        };
        if let Err(error) = &result {
            // INVARIANT: after a failed write or fdatasync the state of the disk is unknown, and a later
            // successful fdatasync proves nothing. The log accepts no more writes.
            if !self.core.poisoned.swap(true, Ordering::Relaxed) {
                tracing::error!(error = %error_chain::text(error), "the log's disk failed: this node accepts no more writes until it is restarted");
            }
        }
        self.frame.clear();
        self.placed.clear();
        self.voided.clear();
        result
    }

    fn flush(&mut self) {
        if self.dones.is_empty() {
            return;
        }
        let result = self.write_or_poison();
        for done in self.dones.drain(..) {
            let outcome = match &result {
                Ok(()) => Ok(()),
                Err(error) => Err(io::Error::other(error_chain::text(error))),
            };
            match done {
                Done::Append(callback) => callback.io_completed(outcome),
                Done::Other(sender) => drop(sender.send(outcome)),
            }
        }
        if result.is_ok() {
            self.free_purged_segments();
        }
    }

    fn write(&mut self) -> Result<(), Error> {
        // Include space for the seal, so that a frame that fills its segment can still be sealed.
        self.roll_segment_if_full((self.frame.len() + SEAL_BYTES) as u64)?;
        let start = Instant::now();
        let at = self.write_frame()?;
        let counters = &self.core.counters;
        counters.flushes.fetch_add(1, Ordering::Relaxed);
        counters.bytes.fetch_add(self.end - at, Ordering::Relaxed);
        counters
            .entries
            .fetch_add(self.placed.len() as u64, Ordering::Relaxed);
        let time = start.elapsed();
        counters
            .flush_nanos
            .fetch_add(time.as_nanos() as u64, Ordering::Relaxed);
        self.timing.flushed(self.frame.len(), start, time);
        self.purged = purged_in(&self.metas);
        self.publish_positions(at);
        Ok(())
    }

    /// Writes the frame at the end of the last segment, syncs it and returns its offset.
    fn write_frame(&mut self) -> Result<u64, Error> {
        let at = self.end;
        let Some(segment) = self.segments.back() else {
            return Err(Error::Poisoned);
        };
        let bytes = self.frame.finish(self.next_frame, segment.salt);
        fail::fail_point!("log::before_write");
        retry_while_disk_full(&self.core, || write(segment, &mut self.direct, bytes, at))?;
        fail::fail_point!("log::before_sync");
        fail::fail_point!(
            "log::sync_error",
            orion_core::failpoints::strikes(&segment.path),
            |_| Err(Error::io("sync", &segment.path)(io::Error::other("injected")))
        );
        if self.direct.is_none() && !injected_bug::is_active(InjectedBug::UnsyncedLog) {
            let synced = segment.file.sync_data();
            synced.map_err(Error::io("sync", &segment.path))?;
        }
        fail::fail_point!("log::after_sync");
        self.end += bytes.len() as u64;
        self.next_frame += 1;
        self.sealed = false;
        self.last_write = Instant::now();
        Ok(at)
    }

    fn publish_positions(&mut self, at: u64) {
        let groups = self.core.groups.lock();
        for (group, from) in self.voided.drain(..) {
            if let Some(shared) = groups.get(&group) {
                shared.voided(from);
            }
            self.segments
                .iter_mut()
                .for_each(|segment| segment.void(group, from));
        }
        let Some(segment) = self.segments.back_mut() else {
            return;
        };
        for (group, index, offset, len) in self.placed.drain(..) {
            let newest = segment.newest.entry(group).or_default();
            *newest = index.max(*newest);
            if let Some(shared) = groups.get(&group) {
                let offset = (at + offset as u64) as u32;
                shared.flushed(
                    index,
                    Position {
                        segment: segment.sequence,
                        offset,
                        len,
                    },
                );
            }
        }
        for shared in groups.values() {
            shared.shrink_tail(self.core.options.tail_bytes_max);
        }
    }

    /// Writes an empty frame after the last one, so that recovery can tell damage from a torn write.
    fn seal(&mut self) {
        let Some(segment) = self.segments.back() else {
            return;
        };
        let fits = self.end + self.frame.len() as u64 <= segment.len;
        if self.sealed || !fits || self.core.poisoned.load(Ordering::Relaxed) {
            return;
        }
        match self.write_frame() {
            Ok(_) => self.sealed = true,
            Err(error) => {
                self.core.poisoned.store(true, Ordering::Relaxed);
                tracing::error!(error = %error_chain::text(&error), "the log's disk failed while idle");
            }
        }
        self.frame.clear();
    }

    /// Bytes left in the segment.
    fn left(&self) -> u64 {
        self.segments
            .back()
            .map_or(0, |segment| segment.len.saturating_sub(self.end))
    }

    /// Goes to the next segment if `bytes` do not fit into this one.
    fn roll_segment_if_full(&mut self, bytes: u64) -> Result<(), Error> {
        if self.left() >= bytes + PURGE_BYTES {
            self.update_free_space(bytes);
            return Ok(());
        }
        let last = self.segments.back().map(|segment| segment.path.clone());
        let core = Arc::clone(&self.core);
        let blank = retry_while_disk_full(&core, || {
            // The header, the first frame, and this one.
            let needed = HEADER as u64 + self.metas_frame().len() as u64 + bytes + PURGE_BYTES;
            let mut preallocator = core.preallocator.take(needed);
            if preallocator.is_none() && self.let_purged_go()? {
                preallocator = core.preallocator.take(needed);
            }
            preallocator.ok_or_else(|| Error::Full(last.clone().unwrap_or_default()))
        })?;
        let metas = self.metas_frame();
        let sequence = self.segments.back().map_or(1, |segment| segment.sequence + 1);
        let next = retry_while_disk_full(&self.core, || Segment::name(&blank, sequence, rand::random()))?;
        self.core
            .files
            .lock()
            .insert(next.sequence, Arc::clone(&next.file));
        self.mark_as_continued();
        self.direct = Direct::open(&next.path, next.len);
        self.segments.push_back(next);
        self.end = HEADER as u64;
        self.write_metas(metas)?;
        debug_assert!(self.left() >= bytes, "the segment was made for this frame");
        // This segment is usable even if the disk has no space for the next one.
        self.update_free_space(bytes);
        Ok(())
    }

    fn mark_as_continued(&self) {
        let Some(segment) = self.segments.back() else {
            return;
        };
        let mark = segment.continued();
        if self.left() >= mark.len() as u64
            && let Err(error) = segment.file.write_all_at(&mark, self.end)
        {
            tracing::warn!(path = %segment.path.display(), %error, "cannot write the continuation mark of a log segment");
        }
    }

    /// Records whether the reserve remains after `bytes` more, and tells the preallocator how full the
    /// segment is.
    fn update_free_space(&self, bytes: u64) {
        let has_space = self.left().saturating_sub(bytes) >= RESERVE_BYTES;
        self.core.has_space.store(has_space, Ordering::Relaxed);
        self.core
            .preallocator
            .note_filled(self.end + bytes, self.end + self.left());
    }

    /// The first frame of a segment: the meta data of all groups.
    fn metas_frame(&self) -> Builder {
        let mut frame = Builder::new();
        for (group, meta) in &self.metas {
            frame.push(Kind::Meta, *group, 0, &meta.encode_to_vec());
        }
        frame
    }

    fn write_metas(&mut self, mut frame: Builder) -> Result<(), Error> {
        std::mem::swap(&mut self.frame, &mut frame);
        let written = self.write_frame();
        std::mem::swap(&mut self.frame, &mut frame);
        written.map(drop)
    }

    /// Writes pending purge positions ahead of a frame that is waiting for disk space. The purge job is
    /// queued behind that frame, and the segments that it frees may be the only space available. Returns true
    /// if a segment was freed.
    ///
    /// LIMIT: a group that is waiting for a vote or a truncation to be written does not purge meanwhile.
    fn let_purged_go(&mut self) -> Result<bool, Error> {
        let groups = self.core.groups.lock();
        let news = groups.iter().filter_map(|(group, shared)| {
            let (meta, purged) = (self.metas.get(group)?, shared.purged()?);
            let is_new = self.purged.get(group).is_none_or(|before| *before < purged.index);
            is_new.then(|| {
                let purged = Some(purged);
                (
                    *group,
                    Meta {
                        purged,
                        ..meta.clone()
                    },
                )
            })
        });
        let news: Vec<(u32, Meta)> = news.collect();
        drop(groups);
        let mut frame = Builder::new();
        for (group, meta) in &news {
            frame.push(Kind::Meta, *group, 0, &meta.encode_to_vec());
        }
        if !news.is_empty() && self.left() >= (frame.len() + SEAL_BYTES) as u64 {
            self.write_metas(frame)?;
            self.purged
                .extend(purged_in(news.iter().map(|(group, meta)| (group, meta))));
            self.metas.extend(news);
        }
        let before = self.segments.len();
        self.free_purged_segments();
        Ok(self.segments.len() < before)
    }

    /// Gives back the oldest segments as long as everything in them is purged.
    ///
    /// INVARIANT: the purge positions that allow this are on disk, in this segment or a later one. Tested by
    /// `a_disk_that_the_log_itself_filled_heals_by_a_purge`.
    fn free_purged_segments(&mut self) {
        while self.segments.len() > 1 {
            let purged =
                |(group, newest): (&u32, &u64)| self.purged.get(group).is_some_and(|upto| upto >= newest);
            if !self
                .segments
                .front()
                .is_some_and(|segment| segment.newest.iter().all(purged))
            {
                return;
            }
            if let Some(segment) = self.segments.pop_front() {
                fail::fail_point!("log::before_free");
                self.core.files.lock().remove(&segment.sequence);
                self.core.preallocator.give_back(&segment.path, segment.len);
                fail::fail_point!("log::after_free");
                // CRASH: each removal is durable before the next one. If only the older segment reappeared,
                // recovery would report the gap as corruption.
                if let Err(error) = super::segment::sync_parent(&segment.path) {
                    tracing::warn!(%error, "cannot sync the log directory; purged segments are kept until the next write");
                    return;
                }
            }
        }
    }
}

fn purged_in<'a>(metas: impl IntoIterator<Item = (&'a u32, &'a Meta)>) -> BTreeMap<u32, u64> {
    let purged = |(group, meta): (&u32, &Meta)| Some((*group, meta.purged?.index));
    metas.into_iter().filter_map(purged).collect()
}

/// Retries `attempt` until the disk has space or the log is closing.
///
/// Retrying is safe because a failed attempt was never acknowledged: a frame is rewritten from its first
/// byte, and a blank segment has no name yet. New writes are refused meanwhile ([`Core::is_writable`]).
///
/// CRASH: recovery treats a partly written frame as a torn last frame.
fn retry_while_disk_full<T>(core: &Core, mut attempt: impl FnMut() -> Result<T, Error>) -> Result<T, Error> {
    loop {
        match attempt() {
            Err(Error::Full(path)) if !core.closing.load(Ordering::Relaxed) => {
                if !core.waits_for_space.swap(true, Ordering::Relaxed) {
                    tracing::error!(path = %path.display(), "the disk is full: in-flight writes are waiting for free space");
                }
                // This may be a request thread, so release its other tasks before blocking.
                end_inline_run();
                contention::block_in_place_if(true, || {
                    core.preallocator.pause(|| core.closing.load(Ordering::Relaxed))
                });
            }
            outcome => {
                core.waits_for_space.store(false, Ordering::Relaxed);
                return outcome;
            }
        }
    }
}

/// Writes a frame. If `direct` is still set afterwards, the frame is already durable.
fn write(segment: &Segment, direct: &mut Option<Direct>, bytes: &[u8], at: u64) -> Result<(), Error> {
    fail::fail_point!(
        "log::write_full",
        orion_core::failpoints::strikes(&segment.path),
        |_| Err(Error::Full(segment.path.clone()))
    );
    let failed = Error::io_or_full("write", &segment.path);
    if let Some(past_cache) = direct {
        match past_cache.write(&segment.file, bytes, at) {
            Err(error) if error.kind() == io::ErrorKind::InvalidInput => *direct = None,
            written => return written.map_err(failed),
        }
    }
    segment.file.write_all_at(bytes, at).map_err(failed)
}
