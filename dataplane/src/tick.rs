//! An event loop that many writers keep half busy works by ticks: it does all that has come, and sleeps until the next one.
//!
//! Else each request wakes it, each few make an entry and a flush, and half of the node's rate takes nearly all of its CPU. Under a CPU quota
//! all threads then stand still for a part of each period. A network card moderates its interrupts for the same reason.
//! All loops have the same ticks, so that their writes share entries.
//!
//! A request waits for a tick each time that it is woken: a short read once, a write twice. So a loop ticks only while
//! - it gets [`WRITES_A_MS`], and these are half of its requests or more,
//! - none of its clients is in [`Haste`], and
//! - its first window of ticks had about as many writes as the one before. Else its clients wait for their answers to ask again, from
//!   far away or on changing connections, and it tries again ever more rarely.
//!
//! INVARIANT: a loop that is behind does not sleep. Tested by `a_loop_that_is_behind_does_not_sleep`.
//! LIMIT: such clients are not noticed where they lose less than a fifth of the loop's writes, or come while it ticks.

use crate::backoff::Backoff;
use std::cell::RefCell;
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// Requests are counted over so long, and what was found holds as long.
const WINDOW: Duration = Duration::from_millis(100);

/// With fewer, the cores are idle anyway, and an entry gains few.
const WRITES_A_MS: u128 = 3;

/// A client that takes more ticks than this from one answer to the next loses little by them.
const SLOW_TICKS: u32 = 10;

/// So many quick requests in a row are no chance.
const HASTY_REQUESTS: u32 = 3;

/// Share of its writes that a loop must keep when it begins to tick. A stall moves a tenth from one window into the next.
const KEPT: f64 = 0.8;

/// The most windows that pass without ticks after one in which they cost writes.
const PAUSE_MAX: u32 = 64;

/// Where all loops count their ticks from.
static ORIGIN: LazyLock<Instant> = LazyLock::new(Instant::now);

static SLEPT_MICROS: AtomicU64 = AtomicU64::new(0);

thread_local! {
    /// A loop that goes on on another thread (`alone::aside_if`) counts anew there.
    static TICKER: RefCell<Ticker> = RefCell::default();
}

/// Of one loop.
#[derive(Debug, Default)]
struct Ticker {
    /// Between two ticks; zero on threads that are no loops.
    period: Duration,
    window: Window,
    /// The next tick, while it ticks.
    next: Option<Instant>,
    /// During the first window of ticks: writes a second of the one before.
    rate_before: Option<f64>,
    /// In windows.
    backoff: Backoff<4, PAUSE_MAX>,
}

#[derive(Debug, Default)]
struct Window {
    began: Option<Instant>,
    writes: u64,
    answers: u64,
    has_haste: bool,
}

/// Of one connection: its requests in a row that were short and came right after the answer before.
#[derive(Debug, Default)]
pub(crate) struct Haste(u32);

/// A request of this thread's loop, or a stream that wants the turn, joins a commit queue.
pub(crate) fn note_write() {
    TICKER.with_borrow_mut(|ticker| ticker.window.writes += 1);
}

/// A request of this thread's loop was answered `cycle` after the one before on its connection, which was `idle` for a part of that.
pub(crate) fn note_answer(haste: &mut Haste, idle: Duration, cycle: Duration) {
    TICKER.with_borrow_mut(|ticker| ticker.note_answer(haste, idle, cycle));
}

/// This thread's loop has nothing to do: sleeps until its next tick, if it ticks. Never with a `period` of zero.
pub(crate) fn rest(period: Duration) {
    let (origin, now) = (*ORIGIN, Instant::now());
    if let Some(time) = TICKER.with_borrow_mut(|ticker| ticker.sleep_at(now, origin, period)) {
        sleep(time);
    }
}

/// INVARIANT: the loop looks at its sockets before it sleeps again. With tasks that were woken meanwhile tokio would not, but it does for
/// one that yields. Tested by `a_loop_whose_tasks_are_woken_in_each_sleep_looks_at_its_sockets`.
fn sleep(time: Duration) {
    SLEPT_MICROS.fetch_add(time.as_micros() as u64, Relaxed);
    std::thread::sleep(time);
    tokio::spawn(tokio::task::yield_now());
}

/// Microseconds that loops have slept for their ticks, so far.
pub(crate) fn slept_micros() -> u64 {
    SLEPT_MICROS.load(Relaxed)
}

impl Ticker {
    fn note_answer(&mut self, haste: &mut Haste, idle: Duration, cycle: Duration) {
        self.window.answers += 1;
        // Where the loop ticks, what is sent at once is seen a tick later.
        let is_quick = idle < self.period * 3 / 2 && cycle < self.period * SLOW_TICKS;
        haste.0 = if is_quick { haste.0.saturating_add(1) } else { 0 };
        if haste.0 >= HASTY_REQUESTS {
            (self.window.has_haste, self.next) = (true, None);
        }
    }

    /// Whether it ticks in the next one.
    fn end_window(&mut self, length: Duration) -> bool {
        let window = std::mem::take(&mut self.window);
        let rate = window.writes as f64 / length.as_secs_f64();
        if let Some(before) = self.rate_before.take() {
            self.backoff.tried(rate < KEPT * before);
        }
        let ticks = self.backoff.allows() && window.wants_ticks(length) && !self.period.is_zero();
        self.rate_before = (ticks && self.next.is_none()).then_some(rate);
        ticks
    }

    fn sleep_at(&mut self, now: Instant, origin: Instant, period: Duration) -> Option<Duration> {
        self.period = period;
        let passed = now - *self.window.began.get_or_insert(now);
        if passed >= WINDOW {
            let ticks = self.end_window(passed);
            self.window.began = Some(now);
            self.next = ticks.then(|| self.next.unwrap_or(now));
        }
        let next = self.next.as_mut()?;
        if now >= *next {
            let since_last = (now - origin).as_nanos() % period.as_nanos();
            *next = now + period - Duration::from_nanos(since_last as u64);
            return None;
        }
        let sleep = *next - now;
        *next += period;
        Some(sleep)
    }
}

impl Window {
    fn wants_ticks(&self, length: Duration) -> bool {
        let has_many = u128::from(self.writes) >= WRITES_A_MS * length.as_millis();
        has_many && 2 * self.writes >= self.answers && !self.has_haste
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cores;
    use std::sync::Arc;
    use std::sync::atomic::AtomicBool;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::UnixStream;
    use tokio::sync::watch;

    const MS: Duration = Duration::from_millis(1);

    /// A loop with a clock that the test moves.
    struct Loop {
        ticker: Ticker,
        origin: Instant,
        period: Duration,
    }

    impl Loop {
        /// At the end of a first window with so many requests.
        fn after(writes: u64, answers: u64, period: Duration) -> Loop {
            let mut it = Loop {
                ticker: Ticker::default(),
                origin: Instant::now(),
                period,
            };
            it.sleeps(0);
            (it.ticker.window.writes, it.ticker.window.answers) = (writes, answers);
            it.sleeps(100_000);
            it
        }

        /// For how many microseconds, if it has nothing to do at this one.
        fn sleeps(&mut self, micros: u64) -> Option<u128> {
            let now = self.origin + Duration::from_micros(micros);
            let sleep = self.ticker.sleep_at(now, self.origin, self.period);
            sleep.map(|sleep| sleep.as_micros())
        }
    }

    #[test]
    fn only_a_loop_that_mostly_gets_many_writes_ticks() {
        for (writes, answers, period, expected) in [
            (300, 300, MS, Some(700)),
            (300, 600, 2 * MS, Some(1700)),
            (299, 299, MS, None),
            (300, 601, MS, None),
            (300, 300, Duration::ZERO, None),
        ] {
            let sleep = Loop::after(writes, answers, period).sleeps(100_300);
            assert_eq!(sleep, expected, "{writes} of {answers}, {period:?}");
        }
    }

    #[test]
    fn ticks_end_with_the_writes() {
        let mut it = Loop::after(1000, 1000, MS);
        assert_eq!([199_100, 199_200].map(|at| it.sleeps(at)), [None, Some(800)]);
        assert_eq!([200_100, 200_200].map(|at| it.sleeps(at)), [None, None]);
    }

    #[test]
    fn ticks_that_cost_writes_are_tried_ever_more_rarely() {
        let ticking_windows = |writes_with_ticks: u64| {
            let mut it = Loop::after(1000, 1000, MS);
            let ticks = |window: &u64| {
                let ticks = it.sleeps(window * 100_000 + 500).is_some();
                it.ticker.window.writes = if ticks { writes_with_ticks } else { 1000 };
                it.sleeps((window + 1) * 100_000);
                ticks
            };
            Vec::from_iter((1..200).filter(ticks))
        };
        assert_eq!(ticking_windows(600), [1, 3, 8, 25, 90, 155]);
        assert_eq!(ticking_windows(900).len(), 199);
    }

    #[test]
    fn a_loop_that_is_behind_does_not_sleep() {
        let mut it = Loop::after(1000, 1000, MS);
        let done_at = [100_400, 101_400, 103_100, 104_500, 104_600];
        let expected = [Some(600), Some(600), None, None, Some(400)];
        assert_eq!(done_at.map(|at| it.sleeps(at)), expected);
    }

    #[test]
    fn a_client_that_asks_again_at_once_ends_the_ticks() {
        let (quick, thinks, slow) = ((MS, 2 * MS), (2 * MS, 4 * MS), (MS, 20 * MS));
        for (requests, ticks_on) in [
            (vec![quick; 3], false),
            (vec![quick, quick, thinks, quick, quick], true),
            (vec![slow; 9], true),
        ] {
            let (mut it, mut haste) = (Loop::after(1000, 1000, MS), Haste::default());
            for (idle, cycle) in &requests {
                it.ticker.note_answer(&mut haste, *idle, *cycle);
            }
            assert_eq!(it.sleeps(100_500).is_some(), ticks_on, "{requests:?}");
            it.ticker.window.writes = 1000;
            it.sleeps(200_000);
            assert_eq!(it.sleeps(200_500).is_some(), ticks_on, "in the next window");
        }
    }

    #[test]
    fn a_loop_that_ticks_hears_its_sockets_and_other_threads() {
        let mut builder = cores::runtime("loop", 1, || ());
        let runtime = builder.on_thread_park(|| rest(MS)).build().expect("a thread");
        let before = slept_micros();
        runtime.block_on(async {
            let (mut client, mut server) = UnixStream::pair().expect("sockets");
            let (commit, mut committed) = tokio::sync::mpsc::channel(1);
            tokio::spawn(async move {
                while let (Ok(byte), Some(())) = (server.read_u8().await, committed.recv().await) {
                    TICKER.with_borrow_mut(|ticker| ticker.window.writes += 10_000);
                    server.write_u8(byte).await.expect("it is open");
                }
            });
            let ask = async {
                while slept_micros() < before + 20_000 {
                    client.write_u8(7).await.expect("it is open");
                    commit.send(()).await.expect("it runs");
                    assert_eq!(client.read_u8().await.ok(), Some(7));
                }
            };
            let in_time = tokio::time::timeout(Duration::from_secs(30), ask).await;
            in_time.expect("it ticks, and answers");
        });
    }

    #[test]
    fn a_loop_whose_tasks_are_woken_in_each_sleep_looks_at_its_sockets() {
        const SENT_IN: u64 = 10;
        let (client, server) = std::os::unix::net::UnixStream::pair().expect("sockets");
        server.set_nonblocking(true).expect("a socket");
        let (sleeps, mut woken) = watch::channel(0);
        let (slept, begin) = (woken.clone(), Arc::new(AtomicBool::new(false)));
        let has_begun = Arc::clone(&begin);
        let mut builder = cores::runtime("loop", 1, || ());
        builder.on_thread_park(move || {
            // A loop that does not look goes on at last, too late.
            if !has_begun.load(Relaxed) || *sleeps.borrow() == 100 * SENT_IN {
                return;
            }
            sleeps.send_modify(|sleeps| *sleeps += 1);
            if *sleeps.borrow() == SENT_IN {
                std::io::Write::write_all(&mut &client, &[7]).expect("it is open");
            }
            sleep(Duration::ZERO);
        });
        let runtime = builder.build().expect("a thread");
        let heard = runtime.spawn(async move {
            tokio::spawn(async move { while woken.changed().await.is_ok() {} });
            let mut server = UnixStream::from_std(server).expect("a socket");
            begin.store(true, Relaxed);
            server.read_u8().await.expect("it is open");
            *slept.borrow()
        });
        assert_eq!(runtime.block_on(heard).expect("no panic"), SENT_IN);
    }
}
