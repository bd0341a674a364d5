//! Keeps work over many databases, such as a migration of all tenants, from filling the page cache.
//!
//! Such *maintenance* is the work that has no limits: the server's own, and an admin's migrations. A database
//! that only maintenance has used is closed early, and its pages leave the cache in memory.

use super::Database;
use crate::database::{Allowance, RequestOptions};
use orion_core::clock::now_ms;
use std::sync::atomic::AtomicBool;
use std::sync::atomic::Ordering::Relaxed;

/// A database keeps its cached pages if a client has used it within this time.
const IN_USE_FOR_MS: u64 = 3_600_000;

/// Who has used a database since it was opened.
#[derive(Default)]
pub(super) struct Users {
    client: AtomicBool,
    maintenance: AtomicBool,
}

impl Database {
    pub(super) fn note_user(&self, options: &RequestOptions) {
        if options.allowance == Some(Allowance::Unlimited) {
            self.users.maintenance.store(true, Relaxed);
        } else if !self.users.client.load(Relaxed) {
            self.users.client.store(true, Relaxed);
            self.entry.is_out_of_use.store(false, Relaxed);
        }
    }

    pub(in crate::database) fn is_only_maintained(&self) -> bool {
        self.users.maintenance.load(Relaxed) && !self.users.client.load(Relaxed)
    }

    /// Call this when the database has been closed. It may block.
    ///
    /// INVARIANT: a database that a client has used lately keeps its pages. Tested by
    /// `maintenance_leaves_only_the_pages_of_databases_in_use_in_the_cache`.
    pub(in crate::database) fn release_pages(&self) {
        let entry = &self.entry;
        if self.users.client.load(Relaxed) {
            entry.client_left_at_ms.store(now_ms(), Relaxed);
        } else if self.is_only_maintained()
            && entry.client_left_at_ms.load(Relaxed) + IN_USE_FOR_MS < now_ms()
        {
            entry.is_out_of_use.store(true, Relaxed);
            self.group.pages.evict(&entry.published.load());
        }
    }
}
