//! Keeps one blank segment ready, on a thread of its own, and up to [`KEPT`] that were used before: they need no megabytes of zeros.
//!
//! Zeros are written slowly, as long as they are all there when the segment in use is half full. At the disk's speed they took most of it
//! for a quarter of a second, on all members of a group at the same moment, and commits came at a third of their rate.
//!
//! Where the disk has no room for a whole segment it makes a smaller one: writing goes on earlier, and what is purged
//! meanwhile makes room for whole ones. When even that does not fit it says so and tries again once a second, so that
//! writing goes on by itself when there is room again.
//!
//! INVARIANT: segments that are too many are deleted on that thread too, piece by piece, and under no lock. A file system that discards what
//! is freed takes 5 ms for each, in which the disk does nothing else; a purge frees several, and commits waited for all of them. Tested by
//! `who_gives_segments_back_deletes_none`.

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

/// How long the first spare waits, if nobody needs it before.
const START_DELAY: Duration = Duration::from_secs(1);

/// Between two small pieces of zeros: they have about a tenth of the disk's time.
const THROTTLE_PAUSE: Duration = Duration::from_millis(10);

/// Segments that are kept when they are not needed any more: as many as a local snapshot sets free under a steady load.
pub(super) const KEPT: usize = 4;

/// The spares, or the reason why there is none.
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
    /// The next first.
    ready: VecDeque<Blank>,
    /// Too small, or of another size than the others: to be deleted.
    unfit: Vec<Blank>,
    failed: bool,
    stopped: bool,
    /// Somebody needs one now, of at least so many bytes.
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
            tracing::debug!(error = %error_chain::text(&error), "a log segment is deleted at once");
        }
        remove(&self.path);
    }
}

fn remove(path: &Path) {
    if let Err(error) = std::fs::remove_file(path) {
        tracing::warn!(path = %path.display(), %error, "a log segment that is not needed any more stays");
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

    /// True when a spare is there, or is being made and nothing failed so far.
    pub(super) fn is_expected(&self) -> bool {
        fail::fail_point!(
            "log::no_spare",
            orion_core::failpoints::strikes(&self.dir),
            |_| false
        );
        let state = self.state.lock();
        !state.ready.is_empty() || !state.failed
    }

    /// So many `bytes` of the segment in use are written, of `len`.
    pub(super) fn note_filled(&self, bytes: u64, len: u64) {
        self.filled.store(bytes * 1000 / len.max(1), Ordering::Relaxed);
    }

    /// A spare of at least `bytes`; waits while it is being made. `None` if none can be made now.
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

    /// Waits a moment, or until a spare was made, or `ends` says so and somebody woke it.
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

    /// A segment that is not needed any more: it is a spare until it is taken, or deleted as one too many.
    pub(super) fn give_back(&self, path: &Path, len: u64) {
        let mut state = self.state.lock();
        state.made += 1;
        let blank = Blank {
            path: self.blank(state.made),
            len,
        };
        if std::fs::rename(path, &blank.path).is_err() {
            // A full disk may have no room for a name.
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

    /// A whole one, or one of `wanted` bytes if that is more; where that does not fit, halves of it.
    fn make(&self, path: PathBuf, wanted: u64) -> Result<Blank, Error> {
        let mut len = self.len.max(wanted);
        let least = SMALL_SEGMENT_BYTES.min(self.len).max(wanted);
        loop {
            // Whether a smaller one fits decides whether writes are refused: that is to be known soon.
            let throttle = |made| len == self.len && self.throttle(made);
            match segment::make_blank(&path, len, &throttle) {
                Ok(()) => return Ok(Blank { path, len }),
                Err(Error::Full(_)) if len > least => len = (len / 2).max(least),
                Err(error) => return Err(error),
            }
        }
    }

    /// Rests after `made` bytes of a blank one, if there is time; who needs it meanwhile ends the rest.
    fn throttle(&self, made: u64) -> bool {
        let mut state = self.state.lock();
        if self.has_time(&state, made) {
            self.changed.wait_for(&mut state, THROTTLE_PAUSE);
        }
        self.has_time(&state, made)
    }

    fn has_time(&self, state: &State, made: u64) -> bool {
        let is_ahead = made * 1000 >= 2 * self.filled.load(Ordering::Relaxed) * self.len;
        // What is to be deleted waits for this thread, and may be the room that these zeros need.
        let has_surplus = !state.unfit.is_empty() || state.ready.len() > KEPT;
        is_ahead && !has_surplus && state.wanted.is_none() && !state.failed && !state.stopped
    }

    fn blank(&self, number: u64) -> PathBuf {
        self.dir.join(format!("{number}.blank"))
    }

    fn run(&self) {
        let mut state = self.state.lock();
        // What the process writes and syncs while it starts must not queue behind megabytes of zeros.
        let deadline = Instant::now() + START_DELAY;
        while state.wanted.is_none() && !state.stopped {
            if self.changed.wait_until(&mut state, deadline).timed_out() {
                break;
            }
        }
        while !state.stopped {
            // First, because it may be the room for the next one.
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
            // A whole one also beside those that were given back meanwhile: else the next round would write zeros again.
            let is_of_use = |blank: &Blank| {
                (state.ready.is_empty() || blank.len == self.len) && blank.len >= state.wanted.unwrap_or(0)
            };
            match made {
                Ok(blank) if is_of_use(&blank) => {
                    if blank.len < self.len {
                        tracing::warn!(
                            bytes = blank.len,
                            "the disk has no room for a whole log segment: this one is smaller"
                        );
                    }
                    state.ready.push_back(blank);
                    state.failed = false;
                }
                Ok(blank) => state.unfit.push(blank),
                Err(_) if !state.ready.is_empty() => {}
                Err(error) => {
                    if !state.failed {
                        tracing::error!(error = %error_chain::text(&error), "the next log segment cannot be made: writes are refused until it can");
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
    fn zeros_take_their_time_only_ahead_of_the_log_and_while_nobody_waits() {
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
    fn who_gives_segments_back_deletes_none() {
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
