//! Prepares segments in the background, so that a flush never has to grow a file.
//!
//! The [`Preallocator`] thread keeps one blank segment ready. It also keeps up to [`KEPT`] purged segments,
//! which can be reused without zeroing.
//!
//! Zeroing is throttled so that it finishes when the current segment is half full. At full speed it would
//! take most of the disk's bandwidth from commits, on all members of a group at the same moment.
//!
//! If a full segment does not fit on the disk, the thread makes a smaller one, so that writes resume sooner
//! and purges can free space. If that fails too, it logs an error and retries every second.
//!
//! INVARIANT: surplus segments are also deleted on this thread, in pieces and without holding a lock. A file
//! system that discards freed blocks stalls the disk for each deletion, and a purge frees several segments,
//! which would delay commits. Tested by `returning_segments_deletes_none_on_the_callers_thread`.

use super::disk::SMALL_SEGMENT_BYTES;
use super::{Error, segment};
use orion_core::background_io::Urgent;
use orion_core::error_chain;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::collections::VecDeque;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

const RETRY: Duration = Duration::from_secs(1);

/// Delay before the first preallocation, unless a segment is needed sooner.
const START_DELAY: Duration = Duration::from_secs(1);

/// Pause between small writes of zeros, which limits them to about a tenth of the disk's time.
const THROTTLE_PAUSE: Duration = Duration::from_millis(10);

/// Number of purged segments kept for reuse: as many as a local snapshot frees under steady load.
pub(super) const KEPT: usize = 4;

/// The pool of blank segments.
#[derive(Debug)]
pub(super) struct Preallocator {
    dir: PathBuf,
    len: u64,
    /// Thousandths of the segment in use that are written.
    filled: AtomicU64,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Debug, Default)]
struct State {
    /// Blank segments, in the order of use.
    ready: VecDeque<Blank>,
    /// Too small, or of another size than the others: to be deleted.
    unfit: Vec<Blank>,
    failed: bool,
    stopped: bool,
    /// The flusher needs a segment of at least this size now.
    wanted: Option<u64>,
    made: u64,
}

impl State {
    /// The next one to delete.
    fn take_surplus(&mut self) -> Option<Blank> {
        let is_one_too_many = self.ready.len() > KEPT;
        self.unfit
            .pop()
            .or_else(|| self.ready.pop_back_if(|_| is_one_too_many))
    }
}

/// A segment without a name.
#[derive(Debug)]
struct Blank {
    path: PathBuf,
    len: u64,
}

impl Blank {
    fn delete(self) {
        if let Err(error) = segment::empty(&self.path) {
            tracing::debug!(error = %error_chain::text(&error), "cannot shrink a log segment gradually; deleting it in one step");
        }
        remove(&self.path);
    }
}

fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::warn!(path = %path.display(), %error, "cannot delete an unused log segment");
    }
}

impl Preallocator {
    fn new(dir: &Path, len: u64) -> Preallocator {
        Preallocator {
            dir: dir.to_owned(),
            len,
            filled: AtomicU64::new(0),
            state: Mutex::new(State::default()),
            changed: Condvar::new(),
        }
    }

    pub(super) fn start(
        dir: &Path,
        len: u64,
    ) -> Result<(Arc<Preallocator>, std::thread::JoinHandle<()>), Error> {
        let preallocator = Arc::new(Preallocator::new(dir, len));
        let maker = Arc::clone(&preallocator);
        let thread = std::thread::Builder::new()
            .name("orion-log-spare".to_owned())
            .spawn(move || maker.run())
            .map_err(Error::io("start a thread for", dir))?;
        Ok((preallocator, thread))
    }

    /// True if a blank segment is ready, or the last attempt to make one did not fail.
    pub(super) fn is_expected(&self) -> bool {
        fail::fail_point!(
            "log::no_spare",
            orion_core::failpoints::strikes(&self.dir),
            |_| false
        );
        let state = self.state.lock();
        !state.ready.is_empty() || !state.failed
    }

    /// Records that `bytes` of the current segment's `len` are written.
    pub(super) fn note_filled(&self, bytes: u64, len: u64) {
        self.filled.store(bytes * 1000 / len.max(1), Ordering::Relaxed);
    }

    /// Takes a blank segment of at least `bytes`, waiting while it is made. Returns `None` if allocation
    /// fails.
    pub(super) fn take(&self, bytes: u64) -> Option<PathBuf> {
        let mut state = self.state.lock();
        state.wanted = Some(bytes);
        self.changed.notify_all();
        loop {
            while let Some(small) = state.ready.pop_front_if(|ready| ready.len < bytes) {
                state.unfit.push(small);
                self.changed.notify_all();
            }
            if !state.ready.is_empty() || state.failed || state.stopped {
                break;
            }
            let _urgent = Urgent::new();
            self.changed.wait(&mut state);
        }
        let ready = state.ready.pop_front();
        if ready.is_some() {
            state.wanted = None;
            self.filled.store(0, Ordering::Relaxed);
        }
        self.changed.notify_all();
        ready.map(|ready| ready.path)
    }

    /// Waits for the retry interval, or until a segment becomes ready, or until `ends` is true after a
    /// wake-up.
    pub(super) fn pause(&self, ends: impl Fn() -> bool) {
        let deadline = Instant::now() + RETRY;
        let mut state = self.state.lock();
        let had_one = !state.ready.is_empty();
        while (had_one || state.ready.is_empty()) && !state.stopped && !ends() {
            if self.changed.wait_until(&mut state, deadline).timed_out() {
                return;
            }
        }
    }

    /// Ends a pause.
    pub(super) fn wake(&self) {
        let _state = self.state.lock();
        self.changed.notify_all();
    }

    /// Returns a purged segment to the pool, where it is reused or deleted as surplus.
    pub(super) fn give_back(&self, path: &Path, len: u64) {
        let mut state = self.state.lock();
        state.made += 1;
        let blank = Blank {
            path: self.blank(state.made),
            len,
        };
        if std::fs::rename(path, &blank.path).is_err() {
            // A rename can fail on a full disk.
            return remove(path);
        }
        if len == self.len {
            state.ready.push_back(blank);
            state.failed = false;
        } else {
            state.unfit.push(blank);
        }
        self.changed.notify_all();
    }

    pub(super) fn stop(&self) {
        self.state.lock().stopped = true;
        self.changed.notify_all();
    }

    /// Makes a segment of the full size, or of `wanted` bytes if that is larger. Halves the size until it
    /// fits.
    fn make(&self, path: PathBuf, wanted: u64) -> Result<Blank, Error> {
        let mut len = self.len.max(wanted);
        let least = SMALL_SEGMENT_BYTES.min(self.len).max(wanted);
        loop {
            // Do not throttle smaller segments: whether one fits decides whether writes are refused.
            let throttle = |made| len == self.len && self.throttle(made);
            match segment::make_blank(&path, len, &throttle) {
                Ok(()) => return Ok(Blank { path, len }),
                Err(Error::Full(_)) if len > least => len = (len / 2).max(least),
                Err(error) => return Err(error),
            }
        }
    }

    /// Pauses after `made` bytes if zeroing is ahead of schedule. A request for a segment ends the pause.
    fn throttle(&self, made: u64) -> bool {
        let mut state = self.state.lock();
        if self.has_time(&state, made) {
            self.changed.wait_for(&mut state, THROTTLE_PAUSE);
        }
        self.has_time(&state, made)
    }

    fn has_time(&self, state: &State, made: u64) -> bool {
        let is_ahead = made * 1000 >= 2 * self.filled.load(Ordering::Relaxed) * self.len;
        // Pending deletions wait for this thread, and may free the space that this segment needs.
        let has_surplus = !state.unfit.is_empty() || state.ready.len() > KEPT;
        is_ahead && !has_surplus && state.wanted.is_none() && !state.failed && !state.stopped
    }

    fn blank(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{number}.blank"))
    }

    fn run(&self) {
        let mut state = self.state.lock();
        // Delay the first preallocation, so that it does not slow down the writes of startup.
        let deadline = Instant::now() + START_DELAY;
        while state.wanted.is_none() && !state.stopped {
            if self.changed.wait_until(&mut state, deadline).timed_out() {
                break;
            }
        }
        while !state.stopped {
            // Delete first, because that may free space for the next segment.
            if let Some(surplus) = state.take_surplus() {
                MutexGuard::unlocked(&mut state, || surplus.delete());
                continue;
            }
            if !state.ready.is_empty() {
                self.changed.wait(&mut state);
                continue;
            }
            state.made += 1;
            let path = self.blank(state.made);
            let wanted = state.wanted.unwrap_or(0);
            let made = MutexGuard::unlocked(&mut state, || {
                fail::fail_point!("log::spare", orion_core::failpoints::strikes(&path), |_| Err(
                    Error::Poisoned
                ));
                self.make(path.clone(), wanted)
            });
            // Keep a full-size segment even if others were returned meanwhile, to avoid zeroing another one
            // later.
            let is_of_use = |blank: &Blank| {
                (state.ready.is_empty() || blank.len == self.len) && blank.len >= state.wanted.unwrap_or(0)
            };
            match made {
                Ok(blank) if is_of_use(&blank) => {
                    if blank.len < self.len {
                        tracing::warn!(
                            bytes = blank.len,
                            "not enough disk space for a full log segment; allocated a smaller one"
                        );
                    }
                    state.ready.push_back(blank);
                    state.failed = false;
                }
                Ok(blank) => state.unfit.push(blank),
                Err(_) if !state.ready.is_empty() => {}
                Err(error) => {
                    if !state.failed {
                        tracing::error!(error = %error_chain::text(&error), "cannot allocate the next log segment: writes are refused until allocation succeeds");
                    }
                    state.failed = true;
                }
            }
            self.changed.notify_all();
            if state.failed && !state.stopped && state.unfit.is_empty() {
                self.changed.wait_for(&mut state, RETRY);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zeroing_is_throttled_only_while_ahead_of_the_log_and_without_waiters() {
        fn blank() -> Blank {
            let path = PathBuf::new();
            Blank { path, len: 0 }
        }
        let preallocator = Preallocator::new(Path::new("unused"), 32 << 20);
        let has_time = |made: u64| preallocator.has_time(&preallocator.state.lock(), made << 20);
        assert!(has_time(1));
        preallocator.note_filled(1 << 20, 4 << 20);
        assert!(!has_time(15) && has_time(16), "by shares of both");
        preallocator.note_filled(16 << 20, 32 << 20);
        assert!(!has_time(31), "half full");
        preallocator.note_filled(0, 32 << 20);
        let troubles: [fn(&mut State); 5] = [
            |state| state.unfit.push(blank()),
            |state| state.ready.resize_with(KEPT + 1, blank),
            |state| state.wanted = Some(1),
            |state| state.failed = true,
            |state| state.stopped = true,
        ];
        for trouble in troubles {
            let mut state = State::default();
            trouble(&mut state);
            assert!(!preallocator.has_time(&state, 31 << 20), "{state:?}");
        }
    }

    #[test]
    fn a_blank_segment_is_whole_however_it_was_paced() {
        const KIB: u64 = 1 << 10;
        const LEN: u64 = 1600 * KIB;
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("1.blank");
        let rests = Mutex::new(Vec::new());
        let throttle = |made| {
            rests.lock().push(made / KIB);
            made != 256 * KIB
        };
        segment::make_blank(&path, LEN, &throttle).expect("room");
        assert_eq!(*rests.lock(), [0, 256, 1280, 1536]);
        assert_eq!(std::fs::read(&path).expect("there"), vec![0; LEN as usize]);
    }

    #[test]
    fn returning_segments_deletes_none_on_the_callers_thread() {
        const LEN: u64 = 3 << 20;
        let dir = tempfile::tempdir().expect("a folder");
        let sizes = || -> Vec<u64> {
            let files = std::fs::read_dir(dir.path()).expect("a folder").flatten();
            files
                .filter_map(|file| Some(file.metadata().ok()?.len()))
                .collect()
        };
        let preallocator = Preallocator::new(dir.path(), LEN);
        let given = [LEN; KEPT + 3].into_iter().chain([LEN / 2]);
        for (number, len) in given.enumerate() {
            let path = dir.path().join(format!("{number}.seg"));
            segment::make_blank(&path, len, &|_| false).expect("room");
            preallocator.give_back(&path, len);
        }
        assert_eq!(sizes().len(), KEPT + 4);
        let taken = preallocator.take(LEN).expect("one of them");
        std::fs::remove_file(taken).expect("it is there");
        std::thread::scope(|scope| {
            scope.spawn(|| preallocator.run());
            let deadline = Instant::now() + Duration::from_secs(30);
            while sizes().len() > KEPT && Instant::now() < deadline {
                std::thread::yield_now();
            }
            preallocator.stop();
        });
        assert_eq!(sizes(), [LEN; KEPT]);
    }
}
