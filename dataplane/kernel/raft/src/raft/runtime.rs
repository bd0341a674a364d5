//! The async runtime for openraft: tokio, with tasks that a proposer can run inline ([`super::tasks`]).

use super::tasks;
use super::watch::Watched;
use openraft::impls::TokioRuntime;
use openraft::{AsyncRuntime, OptionalSend};
use std::marker::PhantomData;
use std::time::Duration;

/// The source of randomness for election timeouts.
pub trait RaftRng: std::fmt::Debug + 'static {
    /// The generator type.
    type Rng: rand::Rng;

    /// Returns the generator of this thread.
    fn rng() -> Self::Rng;
}

/// The unseeded generator used in production.
#[cfg(not(any(test, feature = "testing")))]
#[derive(Debug)]
pub struct Any;

#[cfg(not(any(test, feature = "testing")))]
impl RaftRng for Any {
    type Rng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;

    fn rng() -> Self::Rng {
        TokioRuntime::thread_rng()
    }
}

/// tokio's runtime with inline-capable tasks, cheaper watch channels and the random source `C`.
#[derive(Debug)]
pub struct Runtime<C>(TokioRuntime, PhantomData<C>);

impl<C: RaftRng> AsyncRuntime for Runtime<C> {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = C::Rng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = Watched;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        tasks::spawn(future)
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(join_error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(join_error)
    }

    fn thread_rng() -> C::Rng {
        C::rng()
    }

    fn new(threads: usize) -> Runtime<C> {
        Runtime(TokioRuntime::new(threads), PhantomData)
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
