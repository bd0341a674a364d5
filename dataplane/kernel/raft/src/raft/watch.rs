//! A cheap watch channel for openraft, which updates about fifteen watched values per entry, usually with no
//! waiter.
//!
//! tokio's channel wakes its receivers in a random order, so the simulation could not repeat a run from its
//! seed (`the_same_seed_is_the_same_run`). It also takes eight locks for each update. [`Sender`] notifies
//! only
//! if a receiver is waiting, and wakes receivers in a fixed order.
//!
//! INVARIANT: no update is missed. A sender increments the version before it checks for waiters, and a
//! receiver registers as a waiter before it reads the version. Tested by `a_waiter_receives_the_last_value`.

use openraft::async_runtime::watch::{RecvError, SendError, Watch, WatchReceiver, WatchSender};
use openraft::{OptionalSend, OptionalSync};
use parking_lot::{RwLock, RwLockReadGuard};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::SeqCst};
use tokio::sync::Notify;

/// The watch channel implementation for openraft's runtime.
pub struct Watched;

/// Sets the value.
pub struct Sender<T>(Arc<Shared<T>>);

/// Waits for values.
pub struct Receiver<T> {
    shared: Arc<Shared<T>>,
    /// The version that it has seen.
    seen: u64,
}

struct Shared<T> {
    value: RwLock<T>,
    /// Counted under the lock.
    version: AtomicU64,
    senders: AtomicUsize,
    receivers: AtomicUsize,
    waiting: AtomicUsize,
    bell: Notify,
}

impl<T> Shared<T> {
    fn ring(&self) {
        if self.waiting.load(SeqCst) > 0 {
            self.bell.notify_waiters();
        }
    }

    fn receiver(self: &Arc<Shared<T>>, seen: u64) -> Receiver<T> {
        self.receivers.fetch_add(1, SeqCst);
        Receiver {
            shared: Arc::clone(self),
            seen,
        }
    }
}

impl<T> Clone for Sender<T> {
    fn clone(&self) -> Sender<T> {
        self.0.senders.fetch_add(1, SeqCst);
        Sender(Arc::clone(&self.0))
    }
}

impl<T> Drop for Sender<T> {
    fn drop(&mut self) {
        if self.0.senders.fetch_sub(1, SeqCst) == 1 {
            self.0.ring();
        }
    }
}

impl<T> Clone for Receiver<T> {
    fn clone(&self) -> Receiver<T> {
        self.shared.receiver(self.seen)
    }
}

impl<T> Drop for Receiver<T> {
    fn drop(&mut self) {
        self.shared.receivers.fetch_sub(1, SeqCst);
    }
}

/// Counts a waiting receiver until it is dropped.
struct Waits<'a>(&'a AtomicUsize);

impl Drop for Waits<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, SeqCst);
    }
}

impl Watch for Watched {
    type Sender<T: OptionalSend + OptionalSync> = Sender<T>;
    type Receiver<T: OptionalSend + OptionalSync> = Receiver<T>;
    type Ref<'a, T: OptionalSend + 'a> = RwLockReadGuard<'a, T>;

    fn channel<T: OptionalSend + OptionalSync>(init: T) -> (Sender<T>, Receiver<T>) {
        let shared = Arc::new(Shared {
            value: RwLock::new(init),
            version: AtomicU64::new(0),
            senders: AtomicUsize::new(1),
            receivers: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            bell: Notify::new(),
        });
        let receiver = shared.receiver(0);
        (Sender(shared), receiver)
    }
}

impl<T: OptionalSend + OptionalSync> WatchSender<Watched, T> for Sender<T> {
    fn send(&self, value: T) -> Result<(), SendError<T>> {
        if self.0.receivers.load(SeqCst) == 0 {
            return Err(SendError(value));
        }
        let mut before = value;
        self.send_if_modified(|now| {
            std::mem::swap(now, &mut before);
            true
        });
        Ok(())
    }

    fn send_if_modified<F>(&self, modify: F) -> bool
    where
        F: FnOnce(&mut T) -> bool,
    {
        let is_modified = {
            let value = &mut *self.0.value.write();
            let is_modified = modify(value);
            self.0.version.fetch_add(is_modified.into(), SeqCst);
            is_modified
        };
        if is_modified {
            self.0.ring();
        }
        is_modified
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.0.value.read()
    }

    fn subscribe(&self) -> Receiver<T> {
        self.0.receiver(self.0.version.load(SeqCst))
    }
}

impl<T: OptionalSend + OptionalSync> WatchReceiver<Watched, T> for Receiver<T> {
    async fn changed(&mut self) -> Result<(), RecvError> {
        loop {
            self.shared.waiting.fetch_add(1, SeqCst);
            let _waits = Waits(&self.shared.waiting);
            let mut rings = pin!(self.shared.bell.notified());
            rings.as_mut().enable();
            // In this order: the last value is seen, also where the sender has gone.
            let is_over = self.shared.senders.load(SeqCst) == 0;
            let version = self.shared.version.load(SeqCst);
            if version != self.seen {
                self.seen = version;
                return Ok(());
            }
            if is_over {
                return Err(RecvError(()));
            }
            rings.await;
        }
    }

    fn borrow_watched(&self) -> RwLockReadGuard<'_, T> {
        self.shared.value.read()
    }

    fn borrow_and_update(&mut self) -> RwLockReadGuard<'_, T> {
        let value = self.shared.value.read();
        self.seen = self.shared.version.load(SeqCst);
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::time::Duration;

    #[tokio::test(flavor = "multi_thread", worker_threads = 3)]
    async fn a_waiter_receives_the_last_value() {
        const LAST: u32 = 200_000;
        let (sender, receiver) = Watched::channel(0);
        let watch = |mut receiver: Receiver<u32>| async move {
            let mut newest = 0;
            while receiver.changed().await.is_ok() {
                let now = *receiver.borrow_watched();
                assert!(now >= newest, "back from {newest} to {now}");
                newest = now;
            }
            newest
        };
        let watching = [
            tokio::spawn(watch(receiver.clone())),
            tokio::spawn(watch(receiver)),
        ];
        let sending = tokio::spawn(async move {
            for value in 1..=LAST {
                sender.send(value).expect("it is watched");
                // Now and then those who watch are asleep.
                if value % 64 == 0 {
                    tokio::task::yield_now().await;
                }
            }
        });
        sending.await.expect("all is sent");
        for watching in watching {
            let heard = tokio::time::timeout(Duration::from_secs(30), watching).await;
            let newest = heard.expect("nobody sleeps on").expect("and all in order");
            assert_eq!(newest, LAST);
        }
    }

    #[tokio::test]
    async fn each_receiver_sees_a_value_once() {
        let (sender, mut receiver) = Watched::channel('a');
        let mut other = receiver.clone();
        assert!(!sender.send_if_modified(|_| false), "as it was");
        assert!(futures::poll!(pin!(receiver.changed())).is_pending());
        sender.send('b').expect("it is watched");
        receiver.changed().await.expect("it is new");
        assert!(futures::poll!(pin!(receiver.changed())).is_pending(), "no more");
        assert_eq!(*other.borrow_and_update(), 'b');
        assert!(futures::poll!(pin!(other.changed())).is_pending(), "it is known");
        let mut late = sender.subscribe();
        assert!(futures::poll!(pin!(late.changed())).is_pending(), "nothing since");
        sender.send('c').expect("it is watched");
        drop(sender);
        late.changed().await.expect("the last one");
        late.changed().await.expect_err("there comes no more");
        let (unwatched, receiver) = Watched::channel(1);
        drop(receiver);
        assert_eq!(unwatched.send(2).expect_err("nobody watches").0, 2);
    }
}
