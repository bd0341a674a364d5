//! Fair scheduling of databases on an event loop, regardless of how many connections each has (deficit round
//! robin: Shreedhar and Varghese, 1996).
//!
//! An event loop runs its tasks in the order in which they became ready. So a database with a hundred
//! connections would run a hundred short requests before each step of another database's request. The
//! [`Scheduler`] divides time into *rounds*, from one poll of the sockets to the next. In each round, a
//! database runs as many requests as fit into [`QUANTUM`], estimated from the cost of its recent requests.
//! The others wait for the next round, which begins at once if the loop is otherwise idle.
//!
//! The time is charged to the database's [`Account`]. While a light database has a request, the others give
//! way between their rounds, and their requests that have waited for a commit take another turn for their
//! reply. Charging the time to the CPU quota (`database/throttle.rs` in `orion-engine`) would throttle every
//! busy database and leave cores idle. If a queue grows beyond [`BACKLOG_MAX`] on a shared loop, its oldest
//! requests are refused.
//!
//! A separate task wakes the waiters, because a lock that they handed to each other could stay with a
//! connection that hyper does not poll.
//!
//! LIMIT: there is one [`Flow`] for each recently active database, and each connection queues at most one
//! request. The requests that other nodes forward share one scheduler.

use crate::hrana::Target;
use orion_api::DatabaseId;
use orion_core::contention;
use orion_engine::database::Account;
use parking_lot::Mutex;
use std::cell::Cell;
use std::collections::{HashMap, VecDeque};
use std::future::poll_fn;
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::oneshot;

/// The time that one database gets in one round. Each round costs a system call.
const QUANTUM: Duration = Duration::from_micros(250);

/// The initial estimate of a request's cost: about that of a point query.
const COST_FIRST: Duration = Duration::from_micros(25);

/// A database that was idle for this long starts with a full quantum.
const PAUSE: Duration = Duration::from_millis(1);

/// Queueing stops once a database has been alone on the loop for this long, because it costs an extra poll
/// for each queued request.
const SHARED_FOR: Duration = Duration::from_secs(10);

/// The flow of a database that was idle for this long is removed.
const KEPT_FOR: Duration = Duration::from_secs(1);

/// A database that has more work than this in its queue is shed, if no other has more.
const BACKLOG_MAX: Duration = Duration::from_millis(250);

tokio::task_local! {
    static CONNECTION: Connection;
}

/// The flows of one loop.
#[derive(Clone, Debug, Default)]
pub struct Scheduler(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    flows: HashMap<DatabaseId, Flow, foldhash::fast::RandomState>,
    /// The database of the last request, and the time until which the loop counts as shared.
    last: Option<(DatabaseId, Instant)>,
    swept_at: Option<Instant>,
}

/// The requests of one database.
#[derive(Debug)]
struct Flow {
    /// `None` for the fake databases of tests.
    account: Option<Arc<Account>>,
    /// The moving average of a request's cost.
    cost: Duration,
    /// The time used in this round, including the excess from the previous round.
    used: Duration,
    asked_at: Instant,
    /// The queued requests. [`Scheduler::usher`] runs while there are any.
    waiting: VecDeque<oneshot::Sender<Call>>,
    /// The same for requests that have only their reply left. They go first.
    resuming: VecDeque<oneshot::Sender<Call>>,
}

/// Measures the cost of requests: all the time that the connection's task runs until its next request,
/// including socket I/O.
struct Connection {
    scheduler: Scheduler,
    /// The last request, if the loop was shared when it arrived.
    request: Cell<Option<Request>>,
    is_shed: Cell<bool>,
}

#[derive(Clone, Copy)]
struct Request {
    database: DatabaseId,
    took: Duration,
    /// The start of the task's current poll.
    since: Instant,
}

/// The scheduler's decision for a request.
enum Admission {
    /// Proceed: the database has the loop to itself.
    Uncontended,
    GoOn,
    Wait(oneshot::Receiver<Call>),
}

/// How a queued request is to go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Call {
    Run,
    Shed,
}

/// Waits until the current connection's request may proceed.
pub async fn line_up(database: &impl Target) {
    wait_for_turn(database.id(), database.account()).await;
}

async fn wait_for_turn(database: DatabaseId, account: Option<&Arc<Account>>) {
    let admission = CONNECTION.try_with(|connection| connection.begin(database, account));
    if let Ok(Admission::Wait(call)) = admission
        && call.await == Ok(Call::Shed)
    {
        CONNECTION.with(|connection| {
            connection.is_shed.set(true);
            // A refused request says nothing about the cost of the others.
            connection.request.set(None);
        });
    }
}

/// Whether the current connection's request should be refused, to shorten its database's queue. True at
/// most once for each request.
pub(crate) fn take_shed() -> bool {
    CONNECTION.try_with(|connection| connection.is_shed.take()) == Ok(true)
}

/// Waits until the current connection's request may go on after a wait. One commit ends the waits of many
/// requests at once, and a light database's reply would be written after all of theirs.
pub async fn resume() {
    let call =
        CONNECTION.try_with(|connection| connection.scheduler.resume(connection.request.get()?.database));
    if let Ok(Some(call)) = call {
        // The sender is dropped only when the loop stops.
        let _ = call.await;
    }
}

impl Scheduler {
    /// The scheduler of the current connection, or a new one outside of a connection.
    pub fn current() -> Scheduler {
        let current = CONNECTION.try_with(|connection| connection.scheduler.clone());
        current.unwrap_or_default()
    }

    /// Runs a connection whose requests this scheduler admits.
    pub async fn serve<T>(self, mut serving: Pin<&mut impl Future<Output = T>>) -> T {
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
            is_shed: Cell::new(false),
        };
        CONNECTION.scope(connection, timed).await
    }

    fn admit(&self, database: DatabaseId, account: Option<&Arc<Account>>, now: Instant) -> Admission {
        let state = &mut *self.0.lock();
        if !state.is_shared(database, now) && !account.is_some_and(|it| it.has_neighbours(now)) {
            return Admission::Uncontended;
        }
        state.sweep(now);
        let flow = state
            .flows
            .entry(database)
            .or_insert_with(|| Flow::new(account.cloned(), now));
        let call = self.take_turn(database, flow, (flow.cost, now), |flow| &mut flow.waiting);
        call.map_or(Admission::GoOn, Admission::Wait)
    }

    fn resume(&self, database: DatabaseId) -> Option<oneshot::Receiver<Call>> {
        let state = &mut *self.0.lock();
        let flow = state.flows.get_mut(&database)?;
        let now = Instant::now();
        if flow.account.as_ref().is_some_and(|it| !it.is_preceded(now)) {
            return None;
        }
        self.take_turn(database, flow, (flow.reply_cost(), now), |flow| {
            &mut flow.resuming
        })
    }

    /// Takes `cost` of the current round. If that is used up, joins one of the flow's queues instead.
    fn take_turn(
        &self,
        database: DatabaseId,
        flow: &mut Flow,
        (cost, now): (Duration, Instant),
        queue: fn(&mut Flow) -> &mut VecDeque<oneshot::Sender<Call>>,
    ) -> Option<oneshot::Receiver<Call>> {
        if now > std::mem::replace(&mut flow.asked_at, now) + PAUSE {
            flow.used = Duration::ZERO;
        }
        if !flow.has_queue() {
            if flow.used < QUANTUM {
                flow.used += cost;
                return None;
            }
            tokio::spawn(self.clone().usher(database, flow.account.clone()));
        }
        let (calls, call) = oneshot::channel();
        queue(flow).push_back(calls);
        Some(call)
    }

    /// Wakes the queued requests of a database, round by round.
    ///
    /// INVARIANT: it never waits for a woken request, because a connection whose client does not read may not
    /// be polled for a long time. Tested by `a_woken_request_that_does_not_run_blocks_no_other`.
    async fn usher(self, database: DatabaseId, account: Option<Arc<Account>>) {
        loop {
            // Goes on after the runtime has polled for events.
            tokio::task::yield_now().await;
            if let Some(account) = &account {
                account.give_way();
            }
            if !self.0.lock().begin_round(database) {
                return;
            }
        }
    }

    fn note_cost(&self, database: DatabaseId, took: Duration, now: Instant) {
        if let Some(flow) = self.0.lock().flows.get_mut(&database) {
            // Cap the sample, because preemption of the thread makes any request look long.
            let took = took.min(QUANTUM * 2);
            flow.cost = (flow.cost * 7 + took) / 8;
            flow.account.iter().for_each(|account| account.charge(took, now));
        }
    }
}

impl State {
    /// Records a request of this database, and returns whether the loop is shared.
    fn is_shared(&mut self, database: DatabaseId, now: Instant) -> bool {
        let (last, shared_until) = self.last.get_or_insert((database, now));
        if *last != database {
            (*last, *shared_until) = (database, now + SHARED_FOR);
        }
        now < *shared_until
    }

    /// Returns whether requests of the database are still waiting.
    fn begin_round(&mut self, database: DatabaseId) -> bool {
        let backlog = self.flows.get(&database).map_or(Duration::ZERO, Flow::backlog);
        let sheds = backlog > BACKLOG_MAX
            && self.flows.len() > 1
            && self.flows.values().all(|flow| flow.backlog() <= backlog);
        (self.flows.get_mut(&database)).is_some_and(|flow| flow.begin_round(sheds))
    }

    fn sweep(&mut self, now: Instant) {
        if self.swept_at.is_none_or(|at| now > at + KEPT_FOR) {
            self.swept_at = Some(now);
            self.flows
                .retain(|_, flow| flow.has_queue() || now < flow.asked_at + KEPT_FOR);
        }
    }
}

impl Flow {
    fn new(account: Option<Arc<Account>>, now: Instant) -> Flow {
        Flow {
            account,
            cost: COST_FIRST,
            used: Duration::ZERO,
            asked_at: now,
            waiting: VecDeque::new(),
            resuming: VecDeque::new(),
        }
    }

    fn has_queue(&self) -> bool {
        !self.waiting.is_empty() || !self.resuming.is_empty()
    }

    /// The part of a request's cost that comes after its wait.
    fn reply_cost(&self) -> Duration {
        self.cost / 2
    }

    /// The time that the queued requests will need.
    fn backlog(&self) -> Duration {
        self.cost * self.waiting.len() as u32
    }

    /// Wakes as many requests as fit into a new round. Returns whether others are still waiting.
    fn begin_round(&mut self, sheds: bool) -> bool {
        self.used = self.used.saturating_sub(QUANTUM);
        while self.used < QUANTUM {
            let (cost, reply_cost, is_too_long) =
                (self.cost, self.reply_cost(), self.backlog() > BACKLOG_MAX);
            let (queue, call, cost) = match self.resuming.is_empty() {
                false => (&mut self.resuming, Call::Run, reply_cost),
                // A refusal takes its turn too, so that a client that retries at once cannot fill the loop.
                true if sheds && is_too_long => (&mut self.waiting, Call::Shed, COST_FIRST),
                true => (&mut self.waiting, Call::Run, cost),
            };
            let Some(calls) = queue.pop_front() else { break };
            // A cancelled request costs nothing.
            if calls.send(call).is_ok() {
                self.used += cost;
            }
        }
        self.has_queue()
    }
}

impl Connection {
    fn begin(&self, database: DatabaseId, account: Option<&Arc<Account>>) -> Admission {
        let now = Instant::now();
        self.is_shed.set(false);
        if let Some(last) = self.request.take() {
            self.scheduler
                .note_cost(last.database, last.took + (now - last.since), now);
        }
        let admission = match contention::is_uncontended() {
            true => Admission::Uncontended,
            false => self.scheduler.admit(database, account, now),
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
            self.scheduler.note_cost(last.database, last.took, Instant::now());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::pin::pin;

    /// A database on a shared loop, whose requests have this cost.
    fn sharing(cost: Duration, now: Instant) -> (Scheduler, DatabaseId) {
        let (scheduler, database) = (Scheduler::default(), DatabaseId::random());
        let mut state = scheduler.0.lock();
        (state.last, state.swept_at) = (Some((database, now + SHARED_FOR)), Some(now));
        state.flows.insert(
            database,
            Flow {
                cost,
                ..Flow::new(None, now)
            },
        );
        drop(state);
        (scheduler, database)
    }

    /// Admits `count` simultaneous requests of this cost, and returns the queued ones.
    fn arrive(count: usize, cost: Duration) -> Vec<oneshot::Receiver<Call>> {
        let now = Instant::now();
        let (scheduler, database) = sharing(cost, now);
        let waits = |_| match scheduler.admit(database, None, now) {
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
                    assert_eq!(call.try_recv(), Ok(Call::Run), "{cost:?}");
                }
                assert!(waiting.iter().all(|call| call.is_empty()), "{cost:?}");
            }
        }
    }

    #[test]
    fn a_rounds_excess_is_deducted_from_the_next_rounds() {
        let mut flow = Flow::new(None, Instant::now());
        flow.cost = QUANTUM * 3 / 4;
        let (calls, _waiting): (VecDeque<_>, Vec<_>) = (0..100).map(|_| oneshot::channel()).unzip();
        flow.waiting = calls;
        assert!((0..30).all(|_| flow.begin_round(false)));
        assert_eq!(flow.waiting.len(), 60);
    }

    #[tokio::test]
    async fn a_woken_request_that_does_not_run_blocks_no_other() {
        let mut waiting = arrive(100, QUANTUM);
        let last = waiting.pop().expect("it waits");
        assert_eq!(last.await, Ok(Call::Run));
    }

    #[tokio::test]
    async fn a_cancelled_request_uses_nothing_of_a_round() {
        let mut waiting = arrive(100, QUANTUM / 2);
        let mut last = waiting.pop().expect("it waits");
        waiting.truncate(1);
        waiting.remove(0).await.expect("it is called");
        assert_eq!(last.try_recv(), Ok(Call::Run));
    }

    #[tokio::test]
    async fn replies_take_turns_too_and_go_before_new_requests() {
        let (scheduler, database) = sharing(QUANTUM, Instant::now() + KEPT_FOR);
        let later = Instant::now() + KEPT_FOR;
        assert!(matches!(scheduler.admit(database, None, later), Admission::GoOn));
        let Admission::Wait(mut request) = scheduler.admit(database, None, later) else {
            panic!("the round is used up");
        };
        let mut replies = [(); 3].map(|()| scheduler.resume(database).expect("it waits"));
        assert!(scheduler.0.lock().begin_round(database));
        assert_eq!(
            replies.each_mut().map(|call| call.try_recv().is_ok()),
            [true, true, false]
        );
        assert!(request.try_recv().is_err());
    }

    #[test]
    fn only_the_longest_queue_is_shed_and_only_beside_another_database() {
        let most = BACKLOG_MAX.div_duration_f64(QUANTUM) as usize;
        for (queues, shed) in [
            (vec![most + 5], 0),
            (vec![most, 0], 0),
            (vec![most + 5, most + 9], 0),
            (vec![most + 5, 0], 5),
        ] {
            let (mut state, mut calls) = (State::default(), Vec::new());
            let ids = Vec::from_iter(queues.iter().map(|_| DatabaseId::random()));
            for (id, length) in ids.iter().zip(&queues) {
                let mut flow = Flow::new(None, Instant::now());
                let receivers: Vec<_>;
                (flow.waiting, receivers) = (0..*length).map(|_| oneshot::channel()).unzip();
                flow.cost = QUANTUM;
                calls.extend(receivers);
                state.flows.insert(*id, flow);
            }
            while state.begin_round(ids[0]) {}
            let refused = calls.iter_mut().filter_map(|call| call.try_recv().ok());
            assert_eq!(
                refused.filter(|call| *call == Call::Shed).count(),
                shed,
                "{queues:?}"
            );
        }
    }

    #[test]
    fn a_database_that_asks_now_and_then_never_waits() {
        let mut now = Instant::now();
        let (scheduler, database) = sharing(QUANTUM * 2, now);
        for _ in 0..100 {
            now += PAUSE * 2;
            assert!(matches!(scheduler.admit(database, None, now), Admission::GoOn));
        }
    }

    #[test]
    fn flows_exist_only_on_a_shared_loop_and_for_recently_active_databases() {
        let (scheduler, now) = (Scheduler::default(), Instant::now());
        let (one, other) = (DatabaseId::random(), DatabaseId::random());
        let is_uncontended = |database, after| {
            matches!(
                scheduler.admit(database, None, now + after),
                Admission::Uncontended
            )
        };
        assert!(is_uncontended(one, Duration::ZERO));
        assert!(!is_uncontended(other, Duration::ZERO));
        assert!(!is_uncontended(one, Duration::ZERO));
        assert!(!is_uncontended(one, SHARED_FOR / 2));
        assert_eq!(scheduler.0.lock().flows.keys().collect::<Vec<_>>(), [&one]);
        assert!(is_uncontended(one, SHARED_FOR));
    }

    #[tokio::test]
    async fn a_request_costs_all_runs_of_its_task_up_to_a_bound() {
        // Cases: a connection's last request or an earlier one, with a cost below the cap or far above it.
        for (requests, work) in [(1, QUANTUM), (2, QUANTUM), (1, QUANTUM * 100)] {
            let (scheduler, database) = sharing(Duration::ZERO, Instant::now());
            let serving = async {
                wait_for_turn(database, None).await;
                tokio::task::yield_now().await;
                let until = Instant::now() + work;
                while Instant::now() < until {}
                for _ in 1..requests {
                    wait_for_turn(database, None).await;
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
