//! The limits on the number of connections, their timeouts and their buffers.

use crate::Pace;
use std::time::Duration;

/// Limits of connections.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Limits {
    /// Connections at a time.
    pub most: usize,
    /// Time without a request after which one is closed.
    pub idle: Duration,
    /// Time from the first byte of a request's head to the last.
    pub head: Duration,
    /// How fast a reply must be read.
    pub reply: Pace,
    /// The maximum size of a request head. A larger head, or one with over 100 header lines, gets a 431.
    pub head_bytes: usize,
    /// Bytes that are read ahead of what handlers took, and held while a head is not complete.
    pub read_ahead_bytes: usize,
}

impl Limits {
    /// How many evicted connections may exceed `most` while they close. The same number of rejected
    /// connections may be receiving their error. Both are short-lived.
    pub(super) fn leaving(&self) -> usize {
        (self.most / 8).clamp(1, 64)
    }

    /// Returns the highest limit that fits into `descriptors`, with a margin for connections that are
    /// closing.
    pub fn most_within(descriptors: u64) -> usize {
        let most = descriptors - (descriptors / 5).min(128);
        usize::try_from(most).unwrap_or(usize::MAX)
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            // An idle connection needs 16 KiB, so 64 MiB in total. With full read-ahead buffers it is 256
            // MiB.
            most: 4096,
            // Longer than the idle timeouts of clients and proxies (5 to 90 s), so that they close first and
            // no request races with a close.
            idle: Duration::from_secs(120),
            head: Duration::from_secs(10),
            reply: Pace::default(),
            // Session tokens, batons and JWTs have some hundred bytes each.
            head_bytes: 32 << 10,
            read_ahead_bytes: 64 << 10,
        }
    }
}
