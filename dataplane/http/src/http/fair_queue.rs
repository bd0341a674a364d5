//! Databases take turns on an event loop, however many connections each has (deficit round robin: Shreedhar and Varghese, 1996).
//!
//! A loop runs its tasks in the order in which they became ready, so a database with a hundred connections would have a hundred short
//! requests before each step of another one's. In a *round*, from one look at the sockets to the next, it has as many as fit into
//! [`QUANTUM`] by what its last ones cost. The others wait for the next round, which begins at once if there is nothing else to do: no
//! core is left idle. What is not short is charged to the database's CPU quota (`database/throttle.rs`).
//!
//! LIMIT: a flow for each database that asked lately; a connection has one request in them. What a peer has passed on was in line there.

use orion_api::DatabaseId;
use orion_core::contention;
use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// Of a loop's time, for one database in one round. A round costs a system call.
const QUANTUM: Duration = Duration::from_micros(250);

/// What a request is taken to cost until that is known: about a point query's.
const COST_FIRST: Duration = Duration::from_micros(25);

/// A database that did not ask for so long begins a new round.
const PAUSE: Duration = Duration::from_millis(1);

/// Nobody waits where one database was alone for so long: each who waits is run once more.
const SHARED_FOR: Duration = Duration::from_secs(10);

/// The flow of a database that did not ask for so long is let go.
const KEPT_FOR: Duration = Duration::from_secs(1);

tokio::task_local! {
    static CONNECTION: Connection;
}

/// The flows of one loop.
#[derive(Clone, Debug, Default)]
pub(super) struct Scheduler(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    flows: HashMap<DatabaseId, Flow, foldhash::fast::RandomState>,
    /// Whose request came last, and until when the loop counts as shared.
    last: Option<(DatabaseId, Instant)>,
    swept_at: Option<Instant>,
}

/// The requests of one database.
#[derive(Debug)]
struct Flow {
    /// Of a request, as a moving average.
    cost: Duration,
    /// In this round, with what it had too much in the one before.
    used: Duration,
    asked_at: Instant,
    /// While there is anybody, [`Scheduler::usher`] runs.
    waiting: VecDeque<oneshot::Sender<()>>,
}

/// A request costs what its connection's task takes of the loop until the next one: the socket's work too, and in however many parts.
struct Connection {
    scheduler: Scheduler,
    /// The last one, if the loop was shared then.
    request: Cell<Option<Request>>,
}

#[derive(Clone, Copy)]
struct Request {
    database: DatabaseId,
    took: Duration,
    /// Of the task's present run.
    since: Instant,
}

/// What a request is to do.
enum Admission {
    /// Go on: its database has the loop to itself.
    Uncontended,
    GoOn,
    Wait(oneshot::Receiver<()>),
}

/// Waits until the present connection's request may go on.
pub(super) async fn line_up(database: DatabaseId) {
    if let Ok(Admission::Wait(call)) = CONNECTION.try_with(|connection| connection.begin(database)) {
        // Without an answer the loop stops.
        let _ = call.await;
    }
}

impl Scheduler {
    /// Runs a connection whose requests take their turns here.
    pub(super) async fn serve(self, mut serving: Pin<&mut impl Future<Output = ()>>) {
        let timed = poll_fn(|context| {
            CONNECTION.with(|connection| {
                connection.note(|request| request.since = Instant::now());
                let ended = serving.as_mut().poll(context);
                connection.note(|request| request.took += request.since.elapsed());
                ended
            })
        });
        let connection = Connection {
            scheduler: self,
            request: Cell::new(None),
        };
        CONNECTION.scope(connection, timed).await;
    }

    fn admit(&self, database: DatabaseId, now: Instant) -> Admission {
        let state = &mut *self.0.lock();
        if !state.is_shared(database, now) {
            return Admission::Uncontended;
        }
        state.sweep(now);
        let flow = state.flows.entry(database).or_insert_with(|| Flow::new(now));
        if now > std::mem::replace(&mut flow.asked_at, now) + PAUSE {
            flow.used = Duration::ZERO;
        }
        if flow.waiting.is_empty() {
            if flow.used < QUANTUM {
                flow.used += flow.cost;
                return Admission::GoOn;
            }
            tokio::spawn(self.clone().usher(database));
        }
        let (calls, call) = oneshot::channel();
        flow.waiting.push_back(calls);
        Admission::Wait(call)
    }

    /// Calls those who wait, round by round.
    ///
    /// INVARIANT: it waits for none of them: a connection whose client does not read may not be run for long. Tested by
    /// `who_is_called_and_does_not_come_holds_up_nobody`.
    async fn usher(self, database: DatabaseId) {
        loop {
            // Goes on after the runtime has polled for events.
            tokio::task::yield_now().await;
            if !self
                .0
                .lock()
                .flows
                .get_mut(&database)
                .is_some_and(Flow::begin_round)
            {
                return;
            }
        }
    }

    fn note_cost(&self, database: DatabaseId, took: Duration) {
        if let Some(flow) = self.0.lock().flows.get_mut(&database) {
            // A thread that loses its core makes any request look long.
            flow.cost = (flow.cost * 7 + took.min(QUANTUM * 2)) / 8;
        }
    }
}

impl State {
    /// A request of this database comes.
    fn is_shared(&mut self, database: DatabaseId, now: Instant) -> bool {
        let (last, shared_until) = self.last.get_or_insert((database, now));
        if *last != database {
            (*last, *shared_until) = (database, now + SHARED_FOR);
        }
        now < *shared_until
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| now > at + KEPT_FOR) {
            self.swept_at = Some(now);
            self.flows
                .retain(|_, flow| !flow.waiting.is_empty() || now < flow.asked_at + KEPT_FOR);
        }
    }
}

impl Flow {
    fn new(now: Instant) -> Flow {
        Flow {
            cost: COST_FIRST,
            used: Duration::ZERO,
            asked_at: now,
            waiting: VecDeque::new(),
        }
    }

    /// Calls as many as fit into it. True if others still wait.
    fn begin_round(&mut self) -> bool {
        self.used = self.used.saturating_sub(QUANTUM);
        while self.used < QUANTUM
            && let Some(calls) = self.waiting.pop_front()
        {
            // Who has left costs nothing.
            if calls.send(()).is_ok() {
                self.used += self.cost;
            }
        }
        !self.waiting.is_empty()
    }
}

impl Connection {
    fn begin(&self, database: DatabaseId) -> Admission {
        let now = Instant::now();
        if let Some(last) = self.request.take() {
            self.scheduler
                .note_cost(last.database, last.took + (now - last.since));
        }
        let admission = match contention::is_uncontended() {
            true => Admission::Uncontended,
            false => self.scheduler.admit(database, now),
        };
        if !matches!(admission, Admission::Uncontended) {
            self.request.set(Some(Request {
                database,
                took: Duration::ZERO,
                since: now,
            }));
        }
        admission
    }

    fn note(&self, change: impl FnOnce(&mut Request)) {
        if let Some(mut request) = self.request.get() {
            change(&mut request);
            self.request.set(Some(request));
        }
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        if let Some(last) = self.request.take() {
            self.scheduler.note_cost(last.database, last.took);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;

    /// A database on a loop that it shares, whose requests cost so much.
    fn sharing(cost: Duration, now: Instant) -> (Scheduler, DatabaseId) {
        let (scheduler, database) = (Scheduler::default(), DatabaseId::random());
        let mut state = scheduler.0.lock();
        (state.last, state.swept_at) = (Some((database, now + SHARED_FOR)), Some(now));
        state.flows.insert(
            database,
            Flow {
                cost,
                ..Flow::new(now)
            },
        );
        drop(state);
        (scheduler, database)
    }

    /// So many requests of this cost come at once. Answers those that wait.
    fn arrive(count: usize, cost: Duration) -> Vec<oneshot::Receiver<()>> {
        let now = Instant::now();
        let (scheduler, database) = sharing(cost, now);
        let waits = |_| match scheduler.admit(database, now) {
            Admission::Wait(call) => Some(call),
            Admission::Uncontended | Admission::GoOn => None,
        };
        (0..count).filter_map(waits).collect()
    }

    #[tokio::test]
    async fn each_round_has_a_quantum_of_requests_in_their_order() {
        for (cost, of_round) in [(QUANTUM / 10, 10), (QUANTUM / 2, 2), (QUANTUM * 2, 1)] {
            let mut waiting = arrive(of_round * 5, cost);
            assert_eq!(waiting.len(), of_round * 4, "{cost:?}");
            while !waiting.is_empty() {
                waiting.remove(0).await.expect("it is called");
                for mut call in waiting.drain(..of_round - 1) {
                    assert_eq!(call.try_recv(), Ok(()), "{cost:?}");
                }
                assert!(waiting.iter().all(|call| call.is_empty()), "{cost:?}");
            }
        }
    }

    #[test]
    fn what_a_round_had_too_much_the_next_ones_have_less() {
        let mut flow = Flow::new(Instant::now());
        flow.cost = QUANTUM * 3 / 4;
        let (calls, _waiting): (VecDeque<_>, Vec<_>) = (0..100).map(|_| oneshot::channel()).unzip();
        flow.waiting = calls;
        assert!((0..30).all(|_| flow.begin_round()));
        assert_eq!(flow.waiting.len(), 60);
    }

    #[tokio::test]
    async fn who_is_called_and_does_not_come_holds_up_nobody() {
        let mut waiting = arrive(100, QUANTUM);
        let last = waiting.pop().expect("it waits");
        assert_eq!(last.await, Ok(()));
    }

    #[tokio::test]
    async fn who_has_left_takes_nothing_of_a_round() {
        let mut waiting = arrive(100, QUANTUM / 2);
        let mut last = waiting.pop().expect("it waits");
        waiting.truncate(1);
        waiting.remove(0).await.expect("it is called");
        assert_eq!(last.try_recv(), Ok(()));
    }

    #[test]
    fn a_database_that_asks_now_and_then_never_waits() {
        let mut now = Instant::now();
        let (scheduler, database) = sharing(QUANTUM * 2, now);
        for _ in 0..100 {
            now += PAUSE * 2;
            assert!(matches!(scheduler.admit(database, now), Admission::GoOn));
        }
    }

    #[test]
    fn there_are_flows_only_on_a_shared_loop_and_for_who_asked_lately() {
        let (scheduler, now) = (Scheduler::default(), Instant::now());
        let (one, other) = (DatabaseId::random(), DatabaseId::random());
        let is_uncontended =
            |database, after| matches!(scheduler.admit(database, now + after), Admission::Uncontended);
        assert!(is_uncontended(one, Duration::ZERO));
        assert!(!is_uncontended(other, Duration::ZERO));
        assert!(!is_uncontended(one, Duration::ZERO));
        assert!(!is_uncontended(one, SHARED_FOR / 2));
        assert_eq!(scheduler.0.lock().flows.keys().collect::<Vec<_>>(), [&one]);
        assert!(is_uncontended(one, SHARED_FOR));
    }

    #[tokio::test]
    async fn a_request_costs_all_runs_of_its_task_up_to_a_bound() {
        // The last request of a connection, or one before another; with less than the bound, or far more.
        for (requests, work) in [(1, QUANTUM), (2, QUANTUM), (1, QUANTUM * 100)] {
            let (scheduler, database) = sharing(Duration::ZERO, Instant::now());
            let serving = async {
                line_up(database).await;
                tokio::task::yield_now().await;
                let until = Instant::now() + work;
                while Instant::now() < until {}
                for _ in 1..requests {
                    line_up(database).await;
                }
            };
            scheduler.clone().serve(pin!(serving)).await;
            let cost = scheduler.0.lock().flows[&database].cost;
            assert!(
                (QUANTUM / 10..=QUANTUM / 2).contains(&cost),
                "{requests}, {work:?}: {cost:?}"
            );
        }
    }
}
