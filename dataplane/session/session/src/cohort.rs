//! Cohort scheduling: requests that are ready together on an event loop pass through each stage together. All
//! are parsed, then all run their SQL, then all replies are written (Larus and Parkes, "Using Cohort
//! Scheduling to Enhance Server Performance", 2002).
//!
//! A short request passes through the kernel, hyper, serde and SQLite, which is far more code than a core's
//! first-level caches hold. If each request ran from start to end, it would evict the code that the next one
//! needs.
//!
//! INVARIANT: a request waits only for tasks that are ready, never for a timer or for another request to
//! arrive or finish. Tested by `a_request_that_waits_for_something_else_blocks_no_other`.

use orion_core::contention;
use std::cell::Cell;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::Poll;

tokio::task_local! {
    static BETWEEN_STAGES: Cell<bool>;
}

/// Runs a connection whose requests join the cohorts of its loop.
pub fn serve<T>(connection: impl Future<Output = T>) -> impl Future<Output = T> {
    BETWEEN_STAGES.scope(Cell::new(false), connection)
}

/// Runs `work` as a separate stage: the event loop runs the other ready tasks before and after it.
///
/// The caller pins the future, because moving it here would store it twice in the request's state.
pub async fn stage<T>(mut work: Pin<&mut impl Future<Output = T>>) -> T {
    let_others_catch_up().await;
    let mut has_waited = false;
    let done = poll_fn(|context| {
        let done = work.as_mut().poll(context);
        has_waited |= done.is_pending();
        done
    })
    .await;
    // A write that waited is woken together with the other writes of its log entry, so it need not yield.
    match has_waited {
        true => crate::fair_queue::resume().await,
        false => let_others_catch_up().await,
    }
    done
}

async fn let_others_catch_up() {
    // A forwarded request has no connection here. It runs on a work-stealing runtime, where yielding would
    // wake another thread.
    if contention::is_uncontended() || BETWEEN_STAGES.try_with(|between| between.set(true)).is_err() {
        return;
    }
    go_to_back().await;
    take_between_stages();
}

/// Moves this task to the back of the run queue. `yield_now` would also wait until the event loop has polled
/// the sockets, which is a system call.
pub(crate) fn go_to_back() -> impl Future<Output = ()> {
    let mut has_yielded = false;
    poll_fn(move |context| {
        if std::mem::replace(&mut has_yielded, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
}

/// Whether the current connection's request is waiting for its cohort. True at most once for each wait.
pub fn take_between_stages() -> bool {
    BETWEEN_STAGES.try_with(Cell::take).unwrap_or(false)
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use orion_core::cores;
    use parking_lot::Mutex;
    use std::pin::pin;
    use std::sync::Arc;
    use tokio::sync::watch;

    /// Returns the order of the stages of requests that are ready together: `p`arse, `r`un, `a`nswer. The
    /// first `waiting` requests can run only after another one has finished.
    fn order(requests: usize, waiting: usize) -> String {
        let (steps, answered) = (Arc::new(Mutex::new(String::new())), watch::Sender::new(false));
        let request = |number| {
            let (steps, answered) = (Arc::clone(&steps), answered.clone());
            serve(async move {
                steps.lock().push('p');
                let run = async {
                    let may_run = |is_answered: &bool| *is_answered || number >= waiting;
                    answered.subscribe().wait_for(may_run).await.expect("it is open");
                    steps.lock().push('r');
                };
                stage(pin!(run)).await;
                steps.lock().push('a');
                answered.send_replace(true);
            })
        };
        let requests: Vec<_> = (0..requests).map(request).collect();
        // Use the same kind of runtime as an event loop, because tokio does not guarantee this order.
        let runtime = cores::runtime("loop", 1).build().expect("a thread");
        let all = async { futures::future::try_join_all(requests.into_iter().map(tokio::spawn)).await };
        runtime
            .block_on(runtime.spawn(all))
            .flatten()
            .expect("none panics");
        steps.lock().clone()
    }

    #[test]
    fn requests_that_are_ready_together_pass_each_stage_together() {
        assert_eq!(order(4, 0), "pppprrrraaaa");
    }

    #[test]
    fn a_request_that_waits_for_something_else_blocks_no_other() {
        assert_eq!(order(3, 2), "ppprarara");
    }

    #[test]
    fn an_uncontended_or_forwarded_request_runs_without_yielding() {
        let request = || async { stage(pin!(async {})).await };
        assert_eq!(serve(request()).now_or_never(), None);
        assert_eq!(
            contention::scope(true, || serve(request()).now_or_never()),
            Some(())
        );
        assert_eq!(request().now_or_never(), Some(()));
    }
}
