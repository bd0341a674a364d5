//! [`Inputs`]: what a statement gets from outside its text and its database. That is the time, random values
//! and generated numbers.
//!
//! A concurrent transaction records them on a [`Tape`], so that its replay gets the same ones.

use super::link::Link;
use super::numbers::{Draw, Drawer, Key, Numbers};
use orion_core::clock::now_ms;
use parking_lot::Mutex;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::VecDeque;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

/// LIMIT: the numbers of one table or sequence on a tape.
const NUMBERS_MAX: usize = 1 << 16;

/// The inputs of one connection.
pub(crate) struct Inputs {
    numbers: Arc<Numbers>,
    running: Mutex<Option<Box<Running>>>,
    /// Spares other statements the lock.
    has_tape: AtomicBool,
    has_drawn: AtomicBool,
}

/// The inputs of one statement.
#[derive(Debug)]
pub(crate) struct Tape {
    seed: [u8; 32],
    now_ms: u64,
    numbers: Vec<(Key, VecDeque<i64>)>,
}

struct Running {
    tape: Tape,
    mode: Mode,
    generator: Option<StdRng>,
    /// A number could not be recorded, or could not be used again.
    is_spoiled: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Recording,
    Replaying,
}

/// What makes sure that a replay's number was given to no other writer.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Check {
    /// SQLite looks for a row with that rowid.
    Table,
    Counter,
}

impl Tape {
    /// The memory of its numbers.
    pub(crate) fn bytes(&self) -> usize {
        let counts = self.numbers.iter().map(|(_, numbers)| numbers.capacity());
        counts.sum::<usize>() * size_of::<i64>()
    }

    fn numbers_of(&mut self, key: Key) -> &mut VecDeque<i64> {
        let known = self.numbers.iter().position(|(other, _)| *other == key);
        let place = known.unwrap_or(self.numbers.len());
        self.numbers
            .extend(known.is_none().then(|| (key, VecDeque::new())));
        &mut self.numbers[place].1
    }
}

impl Inputs {
    pub(super) fn new(numbers: Arc<Numbers>) -> Inputs {
        Inputs {
            numbers,
            running: Mutex::default(),
            has_tape: AtomicBool::new(false),
            has_drawn: AtomicBool::new(false),
        }
    }

    /// Runs a statement, and returns its tape. There is none if another statement got in the way of its
    /// numbers.
    pub(crate) fn recording<T>(&self, run: impl FnOnce() -> T) -> (T, Option<Tape>) {
        let tape = Tape {
            seed: rand::random(),
            now_ms: now_ms(),
            numbers: Vec::new(),
        };
        self.with_tape(tape, Mode::Recording, run)
    }

    /// Runs a statement with the inputs of its first run. Returns `None` if one of its numbers was taken
    /// meanwhile.
    pub(crate) fn replaying<T>(&self, tape: Tape, run: impl FnOnce() -> T) -> Option<T> {
        let (result, tape) = self.with_tape(tape, Mode::Replaying, run);
        tape.map(|_| result)
    }

    fn with_tape<T>(&self, tape: Tape, mode: Mode, run: impl FnOnce() -> T) -> (T, Option<Tape>) {
        *self.running.lock() = Some(Box::new(Running {
            tape,
            mode,
            generator: None,
            is_spoiled: false,
        }));
        self.has_tape.store(true, Relaxed);
        let result = run();
        self.has_tape.store(false, Relaxed);
        let running = self.running.lock().take();
        (result, running.filter(|ran| !ran.is_spoiled).map(|ran| ran.tape))
    }

    /// Lets other statements draw from the counters that this one has used.
    pub(crate) fn end_statement(&self) {
        if self.has_drawn.load(Relaxed) {
            self.has_drawn.store(false, Relaxed);
            self.numbers.release(self.drawer());
        }
    }

    /// Chooses a rowid in place of SQLite's `next`.
    pub(super) fn rowid(&self, table: &[u8], next: i64) -> i64 {
        let key = Key::of(table);
        self.draw(Draw { key, next, step: 1 }, Check::Table)
    }

    /// Reports that a row has the rowid that was chosen last.
    pub(super) fn rowid_is_taken(&self) {
        self.on_tape(|running| running.is_spoiled = true);
    }

    /// Chooses a number in place of a sequence's `next`.
    pub(crate) fn number(&self, sequence: &str, next: i64, step: i64) -> i64 {
        let key = Key::of(sequence.as_bytes());
        self.draw(Draw { key, next, step }, Check::Counter)
    }

    /// Makes a sequence go on after `last`. A replay does not do that again, because others may have drawn
    /// since.
    pub(crate) fn set_number(&self, sequence: &str, last: i64) {
        if self.on_tape(|running| running.mode) != Some(Mode::Replaying) {
            self.numbers.set(Key::of(sequence.as_bytes()), last);
        }
    }

    fn draw(&self, draw: Draw, check: Check) -> i64 {
        self.has_drawn.store(true, Relaxed);
        let taped = self.on_tape(|running| match running.mode {
            Mode::Recording => Some(self.record(running, draw)),
            Mode::Replaying => {
                let number = running.tape.numbers_of(draw.key).pop_front()?;
                let is_own = self.numbers.confirm(draw, number) || check == Check::Table;
                running.is_spoiled |= !is_own;
                Some(if is_own { number } else { draw.next })
            }
        });
        taped
            .flatten()
            .unwrap_or_else(|| self.numbers.draw_locked(self.drawer(), draw))
    }

    fn record(&self, running: &mut Running, draw: Draw) -> i64 {
        let recorded = running.tape.numbers_of(draw.key);
        if running.is_spoiled || recorded.len() == NUMBERS_MAX {
            running.is_spoiled = true;
            return draw.next;
        }
        if recorded.is_empty() {
            self.numbers.claim(self.drawer(), draw.key);
        }
        let number = self.numbers.draw_claimed(self.drawer(), draw);
        recorded.extend(number);
        running.is_spoiled = number.is_none();
        number.unwrap_or(draw.next)
    }

    fn drawer(&self) -> Drawer {
        Drawer(std::ptr::from_ref(self).addr())
    }

    fn on_tape<T>(&self, work: impl FnOnce(&mut Running) -> T) -> Option<T> {
        if !self.has_tape.load(Relaxed) {
            return None;
        }
        self.running.lock().as_deref_mut().map(work)
    }
}

/// The time on the tape of the statement that runs on this thread, in Unix milliseconds.
pub(crate) fn taped_time_ms() -> Option<u64> {
    Link::with_current(|link| link.inputs().on_tape(|running| running.tape.now_ms))
}

/// Fills `bytes` at random for the statement that runs on this thread.
pub(crate) fn fill_random(bytes: &mut [u8]) {
    let from_tape = |running: &mut Running| {
        let seed = running.tape.seed;
        let generator = running.generator.get_or_insert_with(|| StdRng::from_seed(seed));
        generator.fill(bytes);
    };
    if Link::with_current(|link| link.inputs().on_tape(from_tape)).is_none() {
        rand::rng().fill(bytes);
    }
}

/// An array from [`fill_random`].
pub(crate) fn random_bytes<const N: usize>() -> [u8; N] {
    let mut bytes = [0; N];
    fill_random(&mut bytes);
    bytes
}
