//! What a leader knows about the locks of a database beyond its table: who waits, and which holders it has heard.

use super::Claim;
use super::table::Lease;
use crate::now_ms;
use orion_api::{Code, DatabaseId, Epoch};
use orion_engine::database::Database;
use orion_session::Error;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::Notify;
use uuid::Uuid;

/// A connection loses its locks after this time without a heartbeat. A new leader counts from when it first needs to.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(20);

/// How long a leader remembers a holder that it no longer hears.
const MEMORY: Duration = Duration::from_secs(48 * 3600);

/// LIMIT: the requests that wait for the locks of one database.
const WAITERS_MAX: usize = 1000;

/// The [`Waits`] of each database, epoch and Raft term.
#[derive(Default)]
pub(crate) struct AllWaits(Mutex<HashMap<Key, Arc<Waits>>>);

type Key = (DatabaseId, Epoch, Option<u64>);

impl AllWaits {
    pub(super) fn of(&self, database: &Database) -> Arc<Waits> {
        let key = (
            database.id(),
            database.entry().epoch,
            database.group().serving_term(),
        );
        let all = &mut *self.0.lock();
        if all.len() == all.capacity() {
            all.retain(|_, waits| Arc::strong_count(waits) > 1 || !waits.state.lock().is_empty());
        }
        Arc::clone(all.entry(key).or_default())
    }
}

#[derive(Default)]
pub(super) struct Waits {
    state: Mutex<State>,
    /// Notified when a lease or a wait ends.
    pub changed: Notify,
}

#[derive(Default)]
struct State {
    /// In the order of their arrival.
    queue: Vec<Claim>,
    holders: HashMap<Uuid, Heard>,
}

struct Heard {
    at: Instant,
    /// Its row may still be there.
    has_released: bool,
}

impl State {
    /// Whether it knows nothing, after it has forgotten old holders.
    fn is_empty(&mut self) -> bool {
        self.holders.retain(|_, heard| heard.at.elapsed() < MEMORY);
        self.queue.is_empty() && self.holders.is_empty()
    }

    fn holder(&mut self, id: Uuid) -> &mut Heard {
        if self.holders.len() == self.holders.capacity() {
            self.is_empty();
        }
        self.holders.entry(id).or_insert(Heard {
            at: Instant::now(),
            has_released: false,
        })
    }

    /// The conflicting waiters that have come earlier.
    fn ahead_of<'a>(&'a self, claim: &'a Claim) -> impl Iterator<Item = &'a Claim> {
        let earlier = self.queue.iter().take_while(|it| it.id != claim.id);
        earlier.filter(|it| it.conflicts_with(claim))
    }

    /// Whether a claim waits for its own owner: through holders alone, or `by_queue` through earlier waiters too.
    fn is_in_cycle(&self, claim: &Claim, leases: &[Lease], by_queue: bool) -> bool {
        let (mut waiting, mut seen) = (vec![claim], HashSet::new());
        while let Some(waiter) = waiting.pop() {
            let holders = leases
                .iter()
                .map(|it| &it.claim)
                .filter(|it| it.conflicts_with(waiter));
            for blocker in holders.chain(self.ahead_of(waiter).take_while(|_| by_queue)) {
                if blocker.owner == claim.owner {
                    return true;
                }
                if seen.insert(&blocker.owner) {
                    waiting.extend(self.queue.iter().filter(|it| it.owner == blocker.owner));
                }
            }
        }
        false
    }
}

pub(super) enum Verdict {
    Free,
    Wait,
    /// The claim has left the queue, so that no other one of the cycle fails too.
    Deadlock,
}

/// A claim's place in the queue.
pub(super) struct Place<'a>(&'a Waits, Uuid);

impl Drop for Place<'_> {
    fn drop(&mut self) {
        self.0.state.lock().queue.retain(|it| it.id != self.1);
        self.0.changed.notify_waiters();
    }
}

impl Waits {
    pub fn join(&self, claim: &Claim) -> Result<Place<'_>, Error> {
        let queue = &mut self.state.lock().queue;
        if queue.len() >= WAITERS_MAX {
            let message =
                format!("{WAITERS_MAX} requests are already waiting for the locks of this database");
            return Err(Error::new(Code::Quota, message));
        }
        queue.push(claim.clone());
        Ok(Place(self, claim.id))
    }

    pub fn is_behind(&self, claim: &Claim) -> bool {
        self.state.lock().ahead_of(claim).next().is_some()
    }

    /// The names that are waited for.
    pub fn names(&self) -> Vec<String> {
        self.state.lock().queue.iter().map(|it| it.name.clone()).collect()
    }

    pub fn is_alive(&self, lease: &Lease) -> bool {
        if let Some(expires_ms) = lease.expires_ms {
            return expires_ms > now_ms();
        }
        let state = &mut *self.state.lock();
        let heard = state.holder(lease.claim.id);
        !heard.has_released && heard.at.elapsed() < SILENCE_MAX
    }

    pub fn hear<'a>(&self, ids: impl Iterator<Item = &'a Uuid>) {
        let state = &mut *self.state.lock();
        ids.for_each(|id| state.holder(*id).at = Instant::now());
    }

    pub fn release(&self, ids: &[Uuid]) {
        ids.iter()
            .for_each(|id| self.state.lock().holder(*id).has_released = true);
        self.changed.notify_waiters();
    }

    /// Called once the rows are deleted.
    pub fn forget(&self, ids: &[Uuid]) {
        for id in ids {
            self.state.lock().holders.remove(id);
        }
        self.changed.notify_waiters();
    }

    /// Decides by the live `leases`. A search for a deadlock needs those of all [names](Waits::names).
    pub fn judge(&self, claim: &Claim, leases: &[Lease], searches: bool) -> Verdict {
        let state = &mut *self.state.lock();
        if leases.iter().any(|it| it.claim.conflicts_with(claim)) {
            if !searches || !state.is_in_cycle(claim, leases, false) {
                return Verdict::Wait;
            }
            state.queue.retain(|it| it.id != claim.id);
            return Verdict::Deadlock;
        }
        // As in PostgreSQL, a claim passes the queue if the queue waits for its owner.
        let holds = leases
            .iter()
            .any(|it| (&it.claim.name, &it.claim.owner) == (&claim.name, &claim.owner));
        let is_next = holds || state.ahead_of(claim).next().is_none();
        match is_next || (searches && state.is_in_cycle(claim, leases, true)) {
            true => Verdict::Free,
            false => Verdict::Wait,
        }
    }
}
