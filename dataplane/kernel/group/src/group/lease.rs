//! The lease that a group with automatic failover holds in its log archive.
//!
//! A standby takes over by sealing the archive at its end, after that end has stayed unchanged for longer
//! than any lease lasts. Every object that the group adds to the archive is a conditional write at the same
//! place. So a successful write proves that no seal existed when it was sent, and renews the lease from that
//! moment. Without the lease, the leader acknowledges no write and confirms no read. `model/lease.rs`
//! specifies this protocol. It is unrelated to the leader's Raft lease, which only excludes other members.
//!
//! INVARIANT: a renewal counts from the time up to which the archive is complete, if that is earlier. A
//! takeover therefore loses at most one lease length of acknowledged writes, even if the archive lags.
//! INVARIANT: a standby knows only the settings that are archived. So a change of the length voids the lease
//! until it is archived, and so does turning automatic failover off. Tested by
//! `turning_failover_off_counts_only_when_it_is_archived`.
//!
//! With failover between roots, the [witness or the standby](super::pair) renews the lease instead.

use super::pair::Phase;
use super::{Catalog, Error, Group, ObjectKey};
use orion_api::admin::{DEFAULT_MAX_STALENESS_MS, FailoverSettings};
use orion_core::clock::Boottime;
use orion_core::entry::SetObject;
use parking_lot::RwLock;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::Notify;

/// The kind of the object that records the lease's length. The state machine derives it from the placement
/// settings, so that its version tells when the length last changed.
const KIND: &str = "_lease";

/// How long a request waits for the lease. A new leader needs a few requests to the store to get it.
const WAIT: Duration = Duration::from_secs(2);

/// How long one renewal lasts. `None` without automatic failover within the root.
pub fn lease_length(settings: &FailoverSettings) -> Option<Duration> {
    (settings.automatic && !settings.between_roots).then(|| Duration::from_millis(length_ms(settings)))
}

pub(super) fn length_ms(settings: &FailoverSettings) -> u64 {
    let staleness_ms = settings.max_staleness_ms.unwrap_or(DEFAULT_MAX_STALENESS_MS);
    (settings.promote_after_ms / 4 * 3).min(staleness_ms)
}

/// How long a standby must wait for a lease to end. The holder's clock may run a quarter slower than its own.
pub fn lease_expiry(length: Duration) -> Duration {
    length / 3 * 4
}

/// The lease's length, and the index of the entry that set it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Terms {
    index: u64,
    /// `None` after automatic failover was turned off.
    length: Option<Duration>,
}

/// This member's latest renewal.
#[derive(Debug, Default)]
pub(super) struct Renewals {
    /// When the lease began, and the index of the last entry in the object that renewed it.
    latest: RwLock<Option<(Boottime, u64)>>,
    /// The index of the terms that the witness or the standby has renewed last, and when that lease began.
    witnessed: RwLock<(u64, u64)>,
    archived: Notify,
}

fn key() -> ObjectKey {
    ObjectKey {
        kind: KIND.to_owned(),
        name: String::new(),
    }
}

impl Catalog {
    /// The length of the group's lease. `None` without automatic failover.
    pub fn lease_length(&self) -> Option<Duration> {
        self.lease.load().as_ref()?.length
    }

    /// Updates the terms after the entry at `index` has changed a setting.
    pub(super) fn derive_lease(&self, index: u64) {
        let length = self
            .placement()
            .and_then(|placement| lease_length(&placement.failover));
        if length == self.lease_length() {
            return;
        }
        let ObjectKey { kind, name } = key();
        let set = SetObject {
            kind,
            name,
            before: self.objects.get(&key()).map_or(0, |object| object.version),
            object: length.unwrap_or_default().as_millis().to_string().into(),
        };
        self.objects.set(&set, index);
        self.load_lease();
    }

    /// Reads the terms from the catalog's objects.
    pub(super) fn load_lease(&self) {
        let terms = self.objects.get(&key()).map(|object| Terms {
            index: object.version,
            length: (serde_json::from_slice(&object.json).ok())
                .filter(|ms| *ms > 0)
                .map(Duration::from_millis),
        });
        self.lease.store(terms.map(Arc::new));
    }
}

impl Group {
    /// Whether no standby can have taken over by itself. Always true for a group without automatic failover.
    pub fn has_lease(&self) -> bool {
        self.has_archive_lease() && self.has_witnessed_lease()
    }

    /// A replaced group needs no lease to show its own state. Whatever serves a database must therefore check
    /// for a successor after the lease.
    fn has_witnessed_lease(&self) -> bool {
        let pair = self.catalog.pair.load();
        let Some((index, terms)) = pair.terms.filter(|_| pair.successor.is_none()) else {
            return true;
        };
        let (renewed, from) = *self.renewals.witnessed.read();
        renewed == index && terms.phase != Phase::Yielding && self.clock.since(Boottime(from)) < terms.lease()
    }

    /// Records that the witness or the standby has accepted the terms of the entry at `index`, in answer to a
    /// message that was `sent` then.
    pub fn renew_witnessed(&self, index: u64, sent: Boottime) {
        let mut latest = self.renewals.witnessed.write();
        *latest = (index, sent.0).max(*latest);
        drop(latest);
        self.note_lease_change();
    }

    /// Whether this member has ever renewed the terms of the entry at `index`.
    pub fn has_renewed(&self, index: u64) -> bool {
        self.renewals.witnessed.read().0 == index
    }

    fn has_archive_lease(&self) -> bool {
        let Some(Terms { index, length }) = self.catalog.lease.load().as_deref().copied() else {
            return true;
        };
        let is_held = match length {
            None => self.catalog.archived_below.load(Ordering::Relaxed) > index,
            Some(length) => {
                let latest = *self.renewals.latest.read();
                latest.is_some_and(|(from, last)| last >= index && self.clock.since(from) < length)
            }
        };
        // An ended group has no databases, and no archive in which it could renew.
        is_held || self.catalog.has_ended()
    }

    /// On the leader: succeeds once the group [has its lease](Group::has_lease) at any time in the call.
    pub async fn wait_for_lease(&self) -> Result<(), Error> {
        if self.has_lease() {
            return Ok(());
        }
        self.fencing.wake_archiver();
        let renewed = async {
            loop {
                let archived = self.renewals.archived.notified();
                if self.has_lease() {
                    return;
                }
                archived.await;
            }
        };
        let renewed = Box::pin(tokio::time::timeout(WAIT, renewed));
        renewed.await.map_err(|_| Error::NoLease)
    }

    /// The age of this member's latest renewal. It is tracked even without automatic failover.
    pub fn since_renewal(&self) -> Option<Duration> {
        let (from, _) = (*self.renewals.latest.read())?;
        Some(self.clock.since(from))
    }

    /// The time on the clock that measures the lease.
    pub fn now(&self) -> Boottime {
        self.clock.now()
    }

    /// Records that this member has created an archive object that ends at index `last`. It has everything
    /// that was applied `lag` before the write was `sent`.
    pub(crate) fn renew_lease(&self, sent: Boottime, lag: Duration, last: u64) {
        let from = Boottime(sent.0.saturating_sub(lag.as_nanos() as u64));
        *self.renewals.latest.write() = Some((from, last));
    }

    /// Wakes the requests that wait for the lease.
    pub fn note_lease_change(&self) {
        self.renewals.archived.notify_waiters();
    }
}
