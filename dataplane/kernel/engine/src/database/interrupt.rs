//! Interrupts a running request when its client disconnects or its server stops.

use orion_sqlite::sql::{Connection, InterruptHandle};
use parking_lot::Mutex;
use std::sync::Arc;

/// What a request runs at the moment, if it runs.
#[derive(Default)]
pub(super) struct Running(Mutex<Option<InterruptHandle>>);

/// Held by the waiting client. Dropping it interrupts the current statement and all later ones.
pub(super) struct Waiter(Arc<Running>);

/// The two ends: the second goes with the work.
pub(super) fn interruptible() -> (Waiter, Arc<Running>) {
    let running = Arc::<Running>::default();
    (Waiter(Arc::clone(&running)), running)
}

impl Drop for Waiter {
    fn drop(&mut self) {
        self.0.interrupt();
    }
}

impl Running {
    pub(super) fn interrupt(&self) {
        if let Some(handle) = &*self.0.lock() {
            handle.interrupt();
        }
    }

    /// Runs `work`, unless nobody waits for it even now. Nothing is interrupted once this has returned.
    pub(super) fn run<R>(
        &self,
        connection: &mut Connection,
        is_awaited: impl FnOnce() -> bool,
        work: impl FnOnce(&mut Connection) -> R,
    ) -> Option<R> {
        // The handle is stored before the check, so that a client that leaves in between still interrupts the
        // statement.
        self.run_always(connection, |connection| is_awaited().then(|| work(connection)))
    }

    /// Runs `work`. Nothing is interrupted once this has returned.
    pub(super) fn run_always<R>(
        &self,
        connection: &mut Connection,
        work: impl FnOnce(&mut Connection) -> R,
    ) -> R {
        *self.0.lock() = Some(connection.interrupt_handle());
        let result = work(connection);
        *self.0.lock() = None;
        connection.clear_interrupt();
        result
    }
}
