//! Bounds the number of refusals in the log, in fixed windows of time.

use std::net::IpAddr;
use std::time::{Duration, Instant};

pub(super) const WINDOW: Duration = Duration::from_secs(600);

/// LIMIT: the refusals that are logged in one window.
pub(super) const TOTAL_MAX: usize = 100;

/// LIMIT: those of one address, so that one misconfigured client does not hide all others.
pub(super) const PER_CLIENT_MAX: usize = 20;

#[derive(Debug)]
pub(super) struct Limiter {
    window_start: Instant,
    /// The client of each refusal that was logged in this window.
    admitted: Vec<Option<IpAddr>>,
}

impl Limiter {
    pub(super) fn new(now: Instant) -> Limiter {
        Limiter {
            window_start: now,
            admitted: Vec::new(),
        }
    }

    /// Whether a refusal of this client may be logged. If so, it is counted.
    pub(super) fn admits(&mut self, client: Option<IpAddr>, now: Instant) -> bool {
        if now.duration_since(self.window_start) >= WINDOW {
            *self = Limiter::new(now);
        }
        let of_client = self.admitted.iter().filter(|other| **other == client);
        let admits = self.admitted.len() < TOTAL_MAX && of_client.count() < PER_CLIENT_MAX;
        if admits {
            self.admitted.push(client);
        }
        admits
    }
}
