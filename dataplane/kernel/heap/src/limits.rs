//! Limits the work that a request causes outside of a SQLite connection.

use crate::meter::FREE;
use crate::{Exceeded, Held, Meter, Metered, Quota};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// What one piece of work may use.
#[derive(Clone, Debug)]
pub struct Limits {
    /// The heap of its database.
    pub heap: Arc<Quota>,
    /// Its time.
    pub time: Duration,
}

/// Keeps the memory of a result charged until it is dropped.
#[derive(Default)]
pub struct Charge(Option<Box<Meter>>);

impl Limits {
    /// Runs `work` as [`Held::count`] does, with a meter of its own.
    pub fn run<T>(&self, work: impl FnOnce() -> T) -> Result<(T, Charge), Exceeded> {
        let meter = Meter::new(self.heap.limit(), Some(Arc::clone(&self.heap)));
        let (began, time) = (Instant::now(), self.time);
        meter.watch_work(move || began.elapsed() > time);
        let result = {
            let _metered = Metered::begin(&meter);
            let held = Held::default();
            let result = held.count(work)?;
            held.leave();
            result
        };
        meter.trim();
        let is_large = meter.used() > FREE as u64;
        Ok((result, Charge(is_large.then(|| Box::new(meter)))))
    }
}

impl Charge {
    /// Whether the result is so small that no quota is charged for it.
    pub fn is_free(&self) -> bool {
        self.0.is_none()
    }
}
