//! Tests of waking, demoting and stopping real threads.

use super::*;
use std::sync::atomic::AtomicBool;
use std::sync::mpsc;

/// Long enough that only a thread that nobody wakes misses it.
const DEADLINE: Duration = Duration::from_secs(10);

fn start(count: usize) -> Arc<SqlThreads> {
    SqlThreads::start(count, 2, || 0).expect("threads")
}

fn nice_value() -> i32 {
    getpriority_process(None).expect("the system says")
}

/// Starts a task in the lane that runs until the returned sender is dropped.
fn occupy(threads: &SqlThreads, lane: &Arc<Lane>) -> mpsc::Sender<()> {
    let (release, held) = mpsc::channel::<()>();
    let (begun, begins) = mpsc::channel();
    let task = move || {
        let _ = begun.send(());
        let _ = held.recv();
    };
    threads.submit(lane, task).expect("runs");
    begins.recv_timeout(DEADLINE).expect("it runs");
    release
}

/// Queues a task that does nothing but tell the receiver that it runs.
fn submit_one(threads: &SqlThreads, lane: &Arc<Lane>) -> Result<mpsc::Receiver<()>, Dismissal> {
    let (done, waits) = mpsc::channel();
    let task = move || {
        let _ = done.send(());
    };
    threads.submit(lane, task)?;
    Ok(waits)
}

fn until(threads: &SqlThreads, what: &str, holds: impl Fn(&mut State) -> bool) {
    let until = Instant::now() + DEADLINE;
    while !holds(&mut threads.shared.state.lock()) {
        assert!(Instant::now() < until, "never: {what}");
        std::thread::yield_now();
    }
}

/// Waits until no thread is awake and the watchdog polls no more often than `watch`.
fn until_all_idle(threads: &SqlThreads, watch: Watch) {
    until(threads, "all rest", |state| {
        state.awake == 0 && state.watch <= watch
    });
}

#[test]
fn a_task_behind_long_ones_does_not_wait_for_the_next_watchdog_check() {
    let threads = SqlThreads::start_looking(100 * DEADLINE, 3, 2, || 0).expect("threads");
    until_all_idle(&threads, Watch::Seldom);
    let lane = Lane::new(3, 3);
    let held = [occupy(&threads, &lane), occupy(&threads, &lane)];
    let waits = submit_one(&threads, &lane).expect("queued");
    waits.recv_timeout(DEADLINE).expect("the third thread is woken");
    drop(held);
    threads.stop();
}

#[test]
fn a_task_that_needs_a_new_thread_does_not_wait_for_the_next_watchdog_check() {
    let threads = SqlThreads::start_looking(100 * DEADLINE, 1, 2, || 1).expect("threads");
    until_all_idle(&threads, Watch::Seldom);
    let lane = Lane::new(2, 2);
    let held = occupy(&threads, &lane);
    until(&threads, "the only thread is at something long", |state| {
        state.note_long();
        state.long == 1 && state.watch == Watch::Seldom
    });
    let waits = submit_one(&threads, &lane).expect("queued");
    waits.recv_timeout(DEADLINE).expect("a second thread is started");
    drop(held);
    threads.stop();
}

#[test]
fn long_tasks_of_one_lane_leave_threads_for_another() {
    let threads = start(6);
    let (hostile, other) = (Lane::new(4, 100), Lane::new(1, 100));
    let (release, held) = mpsc::channel::<()>();
    let held = Arc::new(Mutex::new(held));
    for _ in 0..8 {
        let held = Arc::clone(&held);
        // Ends when `release` is dropped.
        let task = move || {
            let _ = held.lock().recv();
        };
        threads.submit(&hostile, task).expect("queued");
    }
    for _ in 0..100 {
        let waits = submit_one(&threads, &other).expect("queued");
        waits
            .recv_timeout(DEADLINE)
            .expect("it runs beside the long ones");
    }
    drop(release);
    threads.stop();
}

#[test]
fn tasks_that_wait_for_the_object_store_keep_no_other_from_a_thread() {
    let waiting = Arc::new(AtomicUsize::new(0));
    let count = Arc::clone(&waiting);
    let threads = SqlThreads::start(1, 2, move || count.load(Ordering::Relaxed)).expect("threads");
    let lane = Lane::new(usize::MAX, 100);
    let waits = |_| {
        let held = occupy(&threads, &lane);
        waiting.fetch_add(1, Ordering::Relaxed);
        held
    };
    let held = Vec::from_iter((0..=WAITING_MAX).map(waits));
    let one_more = submit_one(&threads, &lane).expect("queued");
    assert!(
        one_more.recv_timeout(50 * WATCHDOG_DELAY).is_err(),
        "there is a limit"
    );
    drop(held);
    one_more.recv_timeout(DEADLINE).expect("it runs");
    threads.stop();
}

#[test]
fn a_heavy_task_is_throttled_and_its_thread_is_replaced() {
    let threads = start(1);
    let (hostile, other) = (Lane::new(8, 100), Lane::new(1, 100));
    let stop = Arc::new(AtomicBool::new(false));
    let (begun, begins) = mpsc::channel();
    for _ in 0..3 {
        let (stop, begun) = (Arc::clone(&stop), begun.clone());
        let spins = move || {
            let _ = begun.send(rustix::thread::gettid());
            while !stop.load(Ordering::Relaxed) {
                std::hint::spin_loop();
            }
        };
        threads.submit(&hostile, spins).expect("queued");
    }
    // There is one thread, so each task starts only after the previous one was demoted.
    let ids: Vec<Pid> = (0..3)
        .map(|_| begins.recv_timeout(DEADLINE).expect("a thread for each"))
        .collect();
    let waits = submit_one(&threads, &other).expect("queued");
    waits.recv_timeout(DEADLINE).expect("a thread for another one");
    assert_eq!(threads.shared.state.lock().detached, 3);
    for id in ids {
        assert_eq!(getpriority_process(Some(id)), Ok((nice_value() + NICER).min(19)));
    }
    stop.store(true, Ordering::Relaxed);
    threads.stop();
}

#[test]
fn a_single_heavy_task_after_a_quiet_period_is_throttled() {
    let threads = start(2);
    until_all_idle(&threads, Watch::Asleep);
    let (own, (done, waits)) = (Arc::clone(&threads), mpsc::channel());
    let spins = move || {
        let until = Instant::now() + DEADLINE;
        while own.throttled_tasks() == 0 && Instant::now() < until {}
        let _ = done.send(own.throttled_tasks());
    };
    threads.submit(&Lane::new(1, 1), spins).expect("queued");
    assert_eq!(waits.recv(), Ok(1));
    threads.stop();
}

#[test]
fn a_detached_task_frees_its_slot_and_is_throttled_only_once_it_is_heavy() {
    let threads = start(1);
    let (own, (says, hears), (goes_on, waits)) = (Arc::clone(&threads), mpsc::channel(), mpsc::channel());
    let task = move || {
        own.detach_current_thread();
        let _ = says.send(nice_value());
        let _ = waits.recv();
        let until = Instant::now() + DEADLINE;
        while own.throttled_tasks() == 0 && Instant::now() < until {}
        let _ = says.send(nice_value());
    };
    threads.submit(&Lane::new(1, 1), task).expect("queued");
    assert_eq!(hears.recv_timeout(DEADLINE), Ok(nice_value()));
    let other = submit_one(&threads, &Lane::new(1, 1)).expect("queued");
    other.recv_timeout(DEADLINE).expect("a thread for another one");
    goes_on.send(()).expect("it waits");
    assert_eq!(hears.recv(), Ok((nice_value() + NICER).min(19)));
    assert_eq!(threads.shared.state.lock().next, 2, "it is replaced once");
    threads.stop();
}

#[test]
fn a_detached_thread_rejoins_and_replaces_the_next_one_that_detaches() {
    let (threads, lane) = (start(1), Lane::new(1, 2));
    for _ in 0..20 {
        let (own, (says, hears)) = (Arc::clone(&threads), mpsc::channel());
        let task = move || {
            let was_detached = own.shared.state.lock().detached > 0;
            let other = submit_one(&own, &Lane::new(1, 1)).expect("queued");
            own.detach_current_thread();
            let _ = says.send((was_detached, other.recv_timeout(DEADLINE)));
        };
        threads.submit(&lane, task).expect("queued");
        assert_eq!(hears.recv(), Ok((false, Ok(()))));
        until(&threads, "it comes back", |state| state.detached == 0);
    }
    assert_eq!(threads.shared.state.lock().next, 2);
    threads.stop();
}

#[test]
fn urgent_work_is_not_throttled() {
    let threads = start(1);
    let (own, (done, waits)) = (Arc::clone(&threads), mpsc::channel());
    let spins = || orion_core::clock::work_for(10 * HEAVY);
    let task = move || {
        own.urgently(spins);
        let _ = done.send(own.throttled_tasks());
    };
    threads.submit(&Lane::new(1, 1), task).expect("queued");
    // One that waits, so that the threads are watched.
    submit_one(&threads, &Lane::new(1, 1)).expect("queued");
    assert_eq!(waits.recv_timeout(DEADLINE), Ok(0));
    threads.stop();
}

#[test]
fn a_task_that_does_not_end_does_not_hold_up_the_stop() {
    let threads = start(1);
    let lane = Lane::new(1, 1);
    let release = occupy(&threads, &lane);
    threads.stop_within(Duration::ZERO);
    drop(release);
}

#[test]
fn an_abandoned_task_leaves_the_queue() {
    let threads = start(1);
    let lane = Lane::new(1, 1);
    let release = occupy(&threads, &lane);
    let body = Arc::new(());
    let held_by_it = Arc::clone(&body);
    let awaited = threads.submit_awaited(&lane, move || drop(held_by_it));
    assert_eq!(threads.submit(&lane, || {}), Err(Dismissal::Full));
    drop(awaited);
    assert_eq!(Arc::strong_count(&body), 1, "what it held is gone");
    let waits = submit_one(&threads, &lane).expect("there is room again");
    drop(release);
    waits.recv_timeout(DEADLINE).expect("the next one runs");
    threads.stop();
}

#[test]
fn a_full_lane_refuses() {
    let threads = start(1);
    let lane = Lane::new(1, 2);
    let release = occupy(&threads, &lane);
    assert_eq!(threads.submit(&lane, || {}), Ok(()));
    assert_eq!(threads.submit(&lane, || {}), Ok(()));
    assert_eq!(threads.submit(&lane, || {}), Err(Dismissal::Full));
    drop(release);
    threads.stop();
}
