//! Hierarchical quotas for the heap, and for the size and number of temporary files.
//!
//! A [`Quota`] is a counter with a limit. Usage also counts against its parents, so that one charge covers
//! the connection, the database and the node.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// A limit, in bytes unless its owner says otherwise, counted here and in every parent.
#[derive(Debug)]
pub struct Quota {
    limit: u64,
    used: AtomicU64,
    parent: Option<Arc<Quota>>,
}

impl Quota {
    /// A quota of its own, or below `parent`.
    pub fn new(limit: u64, parent: Option<Arc<Quota>>) -> Arc<Quota> {
        Arc::new(Quota {
            limit,
            used: AtomicU64::new(0),
            parent,
        })
    }

    /// A quota below `parent` with half of its limit.
    pub fn half_of(parent: &Arc<Quota>) -> Arc<Quota> {
        Quota::new(parent.limit / 2, Some(Arc::clone(parent)))
    }

    /// The limit.
    pub fn limit(&self) -> u64 {
        self.limit
    }

    /// Bytes in use.
    pub fn used(&self) -> u64 {
        self.used.load(Ordering::Relaxed)
    }

    /// Charges `bytes` to this quota and all its parents. If one is full, charges nothing and returns false.
    pub fn grow(&self, bytes: u64) -> bool {
        let fits = |used: u64| used.checked_add(bytes).filter(|sum| *sum <= self.limit);
        if self
            .used
            .try_update(Ordering::Relaxed, Ordering::Relaxed, fits)
            .is_err()
        {
            return false;
        }
        let granted = self.parent.as_ref().is_none_or(|parent| parent.grow(bytes));
        if !granted {
            self.used.fetch_sub(bytes, Ordering::Relaxed);
        }
        granted
    }

    /// Gives `bytes` back that `grow` counted.
    pub fn shrink(&self, bytes: u64) {
        self.used.fetch_sub(bytes, Ordering::Relaxed);
        if let Some(parent) = &self.parent {
            parent.shrink(bytes);
        }
    }
}
