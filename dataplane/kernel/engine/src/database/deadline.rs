//! Deadlines that count only the time during which the process was running.
//!
//! After the whole process was paused (SIGSTOP, a suspended machine), timers fire before the replies that
//! arrived meanwhile are processed. A durable commit would then be reported as having an unknown outcome. So
//! a deadline is divided into [`PARTS`] slices, and a pause of any length uses only one of them.

use std::future::Future;
use std::pin::pin;
use std::time::Duration;

pub(super) const PARTS: u32 = 8;

/// Awaits `answer`. Returns `None` on timeout.
pub(super) async fn within<F: Future>(time: Duration, answer: F) -> Option<F::Output> {
    let mut answer = pin!(answer);
    for _ in 0..PARTS {
        if let Ok(answer) = tokio::time::timeout(time / PARTS, &mut answer).await {
            return Some(answer);
        }
    }
    None
}

/// The deadline of a commit. Time spent behind the chunks of a large transaction does not count.
pub(super) struct OfCommit {
    waited: u32,
    /// The number of chunks applied so far.
    arrived: u64,
}

impl OfCommit {
    pub(super) fn new(arrived: u64) -> OfCommit {
        OfCommit { waited: 0, arrived }
    }

    /// Called after each of the [`PARTS`] slices. The first does not count, because the commit may have been
    /// proposed at its end.
    pub(super) fn has_passed(&mut self, arrived: u64) -> bool {
        if std::mem::replace(&mut self.arrived, arrived) != arrived {
            self.waited = 0;
        }
        self.waited += 1;
        self.waited > PARTS
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Instant;
    use tokio::sync::oneshot;

    #[tokio::test]
    async fn a_process_stall_does_not_count_against_the_deadline() {
        let time = Duration::from_millis(400);
        let (answer, waits) = oneshot::channel();
        tokio::spawn(async move {
            // The only thread does nothing else: no timer, no answer.
            let until = Instant::now() + 2 * time;
            while Instant::now() < until {
                std::hint::spin_loop();
            }
            // What the process does next takes a moment too.
            tokio::time::timeout(time / 10, std::future::pending::<()>())
                .await
                .expect_err("nothing comes");
            answer.send(7).expect("it is waited for");
        });
        assert_eq!(within(time, waits).await, Some(Ok(7)));
    }

    #[test]
    fn the_commit_deadline_restarts_with_each_chunk() {
        for last_arrival in [0, 1, 5, 20] {
            let mut deadline = OfCommit::new(0);
            let passed = (1..100).find(|check| deadline.has_passed(last_arrival.min(*check)));
            assert_eq!(passed, Some(last_arrival.max(1) + u64::from(PARTS)));
        }
    }

    #[tokio::test]
    async fn the_deadline_expires() {
        let began = Instant::now();
        let time = Duration::from_millis(40);
        assert_eq!(within(time, std::future::pending::<()>()).await, None);
        assert!(began.elapsed() >= time);
    }
}
