//! The clients that are blocked on this node, in their order of arrival.
//!
//! Clients that compete for the same elements stand in one line. Only the first of a line watches the
//! database, so a commit wakes one client for each line, and that client wakes the next when it leaves.
//!
//! INVARIANT: the clients of a line are served in their order of arrival. Tested by
//! `blocked_clients_are_served_in_their_order_of_arrival`.

use bytes::Bytes;
use orion_api::DatabaseId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use tokio::sync::Notify;

#[derive(Default)]
pub(crate) struct Waiters(Mutex<HashMap<DatabaseId, Lines>>);

/// The waiters of one database. A line's name is the probe that its clients use.
#[derive(Default)]
struct Lines {
    by_name: HashMap<Vec<Bytes>, BTreeMap<u64, Arc<Notify>>>,
    next_ticket: u64,
    places: usize,
    /// The places whose first attempt has found nothing.
    blocked: usize,
}

/// A client's place in some lines. It leaves them when this is dropped.
pub(crate) struct Place {
    waiters: Arc<Waiters>,
    database: DatabaseId,
    ticket: u64,
    names: Vec<Vec<Bytes>>,
    /// The length of each line before this client arrived.
    lengths: Vec<usize>,
    is_blocked: bool,
    promoted: Arc<Notify>,
}

impl Waiters {
    pub(crate) fn join(self: &Arc<Self>, database: DatabaseId, names: Vec<Vec<Bytes>>) -> Place {
        let mut all = self.0.lock();
        let (lines, promoted) = (all.entry(database).or_default(), Arc::new(Notify::new()));
        let ticket = lines.next_ticket;
        lines.next_ticket += 1;
        lines.places += 1;
        let lengths = Vec::from_iter(names.iter().map(|name| {
            let line = lines.by_name.entry(name.clone()).or_default();
            line.insert(ticket, Arc::clone(&promoted));
            line.len() - 1
        }));
        Place {
            waiters: Arc::clone(self),
            database,
            ticket,
            names,
            lengths,
            is_blocked: false,
            promoted,
        }
    }

    pub(crate) fn blocked(&self, database: DatabaseId) -> usize {
        self.0.lock().get(&database).map_or(0, |lines| lines.blocked)
    }
}

impl Place {
    fn is_first(&self, line: usize) -> bool {
        let all = self.waiters.0.lock();
        all[&self.database].by_name[&self.names[line]].keys().next() == Some(&self.ticket)
    }

    /// Whether the client may take one of the `available` elements of a line. A new client need not wait if
    /// there are enough for those ahead, so the workers of a long queue share their commits.
    pub(crate) fn may_take(&self, line: usize, available: usize) -> bool {
        (!self.is_blocked && available > self.lengths[line]) || self.is_first(line)
    }

    /// Whether a commit may let the client go on.
    pub(crate) fn watches(&self) -> bool {
        self.names.is_empty() || (0..self.names.len()).any(|line| self.is_first(line))
    }

    pub(crate) fn block(&mut self) {
        if !std::mem::replace(&mut self.is_blocked, true)
            && let Some(lines) = self.waiters.0.lock().get_mut(&self.database)
        {
            lines.blocked += 1;
        }
    }

    /// Waits until the client has become the first of a line. This is cancel-safe.
    pub(crate) async fn promoted(&self) {
        self.promoted.notified().await;
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut all = self.waiters.0.lock();
        let Some(lines) = all.get_mut(&self.database) else {
            return;
        };
        for name in &self.names {
            let Some(line) = lines.by_name.get_mut(name) else {
                continue;
            };
            line.remove(&self.ticket);
            match line.first_key_value() {
                Some((ticket, next)) if *ticket > self.ticket => next.notify_one(),
                Some(_) => {}
                None => drop(lines.by_name.remove(name)),
            }
        }
        lines.blocked -= usize::from(self.is_blocked);
        lines.places -= 1;
        if lines.places == 0 {
            all.remove(&self.database);
        }
    }
}
