//! Databases take turns on an event loop, however many connections each has (fair queuing: Nagle, RFC 970).
//!
//! A loop runs its tasks in the order in which they became ready, so a database with a hundred connections would have a hundred short
//! requests before each step of another one's. In a *round*, from one look at the sockets to the next, it has as many as fit into
//! [`QUANTUM`] by what its last ones cost. The others wait for the next round, which begins at once if there is nothing else to do: no
//! core is left idle. What is not short is the allowance's matter (`database/allowance.rs`).
//!
//! LIMIT: 256 lines a loop; databases whose ids fall together share one (McKenney, "Stochastic fairness queueing", 1990). Connections bound
//! those who wait.

use crate::alone;
use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::cell::RefCell;
use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;
use xxhash_rust::xxh3::xxh3_64;

/// Of a loop's time, for one database in one round. A round costs a system call.
const QUANTUM: Duration = Duration::from_micros(250);

/// What a request is taken to cost until that is known: about a point query's.
const COST_FIRST: Duration = Duration::from_micros(25);

/// A database that did not ask for so long begins a new round.
const PAUSE: Duration = Duration::from_millis(1);

/// Nobody waits where one database was alone for so long: each who waits is run once more.
const SHARED_FOR: Duration = Duration::from_secs(10);

thread_local! {
    static LINES: RefCell<Lines> = RefCell::default();
}

/// Of one loop.
#[derive(Default)]
struct Lines {
    by_hash: BTreeMap<u8, Arc<Mutex<Line>>>,
    /// Whose request came last, and until when the loop counts as shared.
    last: Option<(DatabaseId, Instant)>,
    /// Whose request the thread is at, and since when.
    running: Option<(Arc<Mutex<Line>>, Instant)>,
}

struct Line {
    /// Of a request, as a moving average.
    cost: Duration,
    /// In this round.
    used: Duration,
    asked_at: Instant,
    /// While there is anybody, [`usher`] runs.
    waiting: VecDeque<oneshot::Sender<()>>,
}

/// Waits until it is the turn of this request. What the thread does from then until [`poll_ended`] is taken for its cost.
pub(super) async fn take_turn(database: DatabaseId) {
    if alone::is_alone() {
        return;
    }
    let now = Instant::now();
    let Some(line) = LINES.with_borrow_mut(|lines| lines.of(database, now)) else {
        return;
    };
    let mut began = now;
    if let Some(turn) = join(&line, now) {
        // Without an answer the loop stops.
        let _ = turn.await;
        began = Instant::now();
    }
    LINES.with_borrow_mut(|lines| lines.running = Some((line, began)));
}

/// A connection's task has nothing more to do for now.
pub(super) fn poll_ended() {
    if let Some((line, began)) = LINES.with_borrow_mut(|lines| lines.running.take()) {
        line.lock().note_cost(began.elapsed());
    }
}

/// What to wait for, unless it may go on at once.
fn join(line: &Arc<Mutex<Line>>, now: Instant) -> Option<oneshot::Receiver<()>> {
    let mut locked = line.lock();
    if locked.waiting.is_empty() {
        if locked.admits_at(now) {
            return None;
        }
        tokio::spawn(usher(Arc::clone(line)));
    }
    let (call, turn) = oneshot::channel();
    locked.waiting.push_back(call);
    Some(turn)
}

/// Calls those who wait, round by round.
///
/// INVARIANT: it waits for none of them: a connection whose client does not read may not be run for long. Tested by
/// `who_is_called_and_does_not_come_holds_up_nobody`.
async fn usher(line: Arc<Mutex<Line>>) {
    loop {
        // Goes on after the runtime has polled for events.
        tokio::task::yield_now().await;
        let line = &mut *line.lock();
        line.used = Duration::ZERO;
        while !line.waiting.is_empty() && line.admits() {
            if let Some(call) = line.waiting.pop_front() {
                let _ = call.send(());
            }
        }
        if line.waiting.is_empty() {
            return;
        }
    }
}

impl Lines {
    /// None while the database has the loop to itself.
    fn of(&mut self, database: DatabaseId, now: Instant) -> Option<Arc<Mutex<Line>>> {
        let (last, shared_until) = self.last.get_or_insert((database, now));
        if *last != database {
            (*last, *shared_until) = (database, now + SHARED_FOR);
        }
        if now >= *shared_until {
            return None;
        }
        let line = self.by_hash.entry(xxh3_64(database.as_bytes()) as u8);
        Some(Arc::clone(
            line.or_insert_with(|| Arc::new(Mutex::new(Line::new(now)))),
        ))
    }
}

impl Line {
    fn new(now: Instant) -> Line {
        Line {
            cost: COST_FIRST,
            used: Duration::ZERO,
            asked_at: now,
            waiting: VecDeque::new(),
        }
    }

    fn admits_at(&mut self, now: Instant) -> bool {
        if now > std::mem::replace(&mut self.asked_at, now) + PAUSE {
            self.used = Duration::ZERO;
        }
        self.admits()
    }

    /// Counts one more in this round, if there is room.
    fn admits(&mut self) -> bool {
        let has_room = self.used < QUANTUM;
        if has_room {
            self.used += self.cost;
        }
        has_room
    }

    fn note_cost(&mut self, took: Duration) {
        // A thread that loses its core makes any request look long.
        self.cost = (self.cost * 7 + took.min(QUANTUM * 2)) / 8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// So many requests of this cost come at once. Answers how many go on, and the others.
    fn arrive(count: usize, cost: Duration) -> (usize, Vec<oneshot::Receiver<()>>) {
        let now = Instant::now();
        let line = Arc::new(Mutex::new(Line {
            cost,
            ..Line::new(now)
        }));
        let waiting: Vec<_> = (0..count).filter_map(|_| join(&line, now)).collect();
        (count - waiting.len(), waiting)
    }

    #[tokio::test]
    async fn each_round_has_a_quantum_of_requests_in_their_order_and_one_at_least() {
        for (cost, of_round) in [(QUANTUM / 10, 10), (QUANTUM / 2, 2), (QUANTUM * 2, 1)] {
            let (at_once, mut waiting) = arrive(of_round * 5, cost);
            assert_eq!(at_once, of_round, "{cost:?}");
            while !waiting.is_empty() {
                waiting.remove(0).await.expect("it is called");
                for mut turn in waiting.drain(..of_round - 1) {
                    assert_eq!(turn.try_recv(), Ok(()), "{cost:?}");
                }
                assert!(waiting.iter().all(|turn| turn.is_empty()), "{cost:?}");
            }
        }
    }

    #[tokio::test]
    async fn who_is_called_and_does_not_come_holds_up_nobody() {
        let (_, mut waiting) = arrive(100, QUANTUM);
        let last = waiting.pop().expect("it waits");
        // Some have left, and the others are never run.
        waiting.truncate(50);
        assert_eq!(last.await, Ok(()));
    }

    #[test]
    fn a_database_that_asks_now_and_then_never_waits() {
        let mut now = Instant::now();
        let mut line = Line::new(now);
        for _ in 0..100 {
            now += PAUSE * 2;
            assert!(line.admits_at(now));
            line.note_cost(Duration::from_secs(1));
        }
        assert!((QUANTUM..=QUANTUM * 2).contains(&line.cost), "{:?}", line.cost);
        assert!(!line.admits_at(now));
    }

    #[test]
    fn there_is_a_line_only_while_the_loop_is_shared() {
        let (mut lines, now) = (Lines::default(), Instant::now());
        let (one, other) = (DatabaseId::random(), DatabaseId::random());
        assert!(lines.of(one, now).is_none());
        assert!(lines.of(other, now).is_some());
        assert!(lines.of(one, now).is_some());
        assert!(lines.of(one, now + SHARED_FOR / 2).is_some());
        assert!(lines.of(one, now + SHARED_FOR).is_none());
    }
}
