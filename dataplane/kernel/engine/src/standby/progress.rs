//! What a follower knows about its source, and what follows from that for a promotion.

use super::follower::REST;
use orion_api::NodeId;
use orion_api::admin::{DEFAULT_MAX_STALENESS_MS, GroupPlacement, StandbyState};
use orion_core::clock::now_ms;
use orion_group::archive::End;
use orion_group::group::Catalog;
use orion_storage::owner::Incarnation;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The result of a follower's latest poll.
#[derive(Clone, Debug, Default)]
pub struct Progress {
    /// `None` until the archive has been loaded.
    pub archive: Option<Archive>,
    /// Why the poll failed.
    pub error: Option<String>,
    /// Whether the follower has put off its next poll, because its node does not need the newest state.
    pub rests: bool,
    /// When the latest audit began, whether or not it succeeded.
    pub(super) audited_at: Option<Instant>,
}

/// The source's archive, as of the latest successful poll.
#[derive(Clone, Debug)]
pub struct Archive {
    /// The replayed state. It keeps changing as the follower reads on.
    pub catalog: Arc<Catalog>,
    /// The source's newest incarnation, or the one whose recovery or takeover is unfinished.
    pub incarnation: Incarnation,
    /// The members of that incarnation.
    pub members: Vec<NodeId>,
    /// Whether a member of that incarnation has ever started.
    pub has_begun: bool,
    /// Whether a recovery or a takeover has ended that incarnation.
    pub is_taken: bool,
    /// Where the replay ends.
    pub end: End,
    /// The state has every write that was acknowledged before this Unix time in milliseconds.
    pub complete_until_ms: Option<u64>,
    /// When the archive was last seen to grow, or else when it was loaded.
    pub grew_at: Instant,
    /// Since when the polls have succeeded without a break.
    pub(super) watched_since: Instant,
    /// When the poll began.
    pub(super) read_at: Instant,
}

impl Archive {
    /// The source's placement settings.
    pub fn placement(&self) -> GroupPlacement {
        self.catalog.placement().unwrap_or_default()
    }

    /// Whether the source archives heartbeats while it is idle.
    pub fn has_heartbeats(&self) -> bool {
        self.catalog.profile().is_some_and(|profile| profile.heartbeats)
    }

    /// For how long the follower has watched the archive stay unchanged.
    ///
    /// INVARIANT: time in which the follower could not read the store does not count. After an outage of the
    /// store, the source therefore gets a full period to renew its lease. Tested by
    /// `an_outage_of_the_store_stops_the_group_but_causes_no_failover`.
    pub fn silence(&self) -> Duration {
        self.read_at
            .saturating_duration_since(self.grew_at.max(self.watched_since))
    }

    /// The age of the replayed state, by the difference between the source's wall clock and this node's.
    pub fn lag_ms(&self) -> Option<u64> {
        Some(now_ms().saturating_sub(self.complete_until_ms?))
    }

    /// The longest period of acknowledged writes that the replayed state can lack. `None` if it is unknown.
    ///
    /// Without a lease, a silent source may have been accepting writes all the time.
    pub fn possible_loss_ms(&self) -> Option<u64> {
        let lease_ms = self
            .catalog
            .lease_length()
            .map(|length| length.as_millis() as u64);
        self.lag_ms().into_iter().chain(lease_ms).min()
    }

    /// Why a promotion could lose more than `limit_ms` of acknowledged writes.
    pub fn excess(&self, limit_ms: u64) -> Option<String> {
        match self.possible_loss_ms() {
            Some(loss_ms) if loss_ms <= limit_ms => None,
            Some(loss_ms) => Some(format!(
                "the standby may lack up to {loss_ms} ms of acknowledged writes, and the limit is {limit_ms} ms"
            )),
            None => Some("the source's log archive does not say how recent it is".to_owned()),
        }
    }
}

impl Progress {
    /// For how long the follower has not polled on purpose. That time says nothing about the source.
    pub(super) fn rested(&self) -> Duration {
        let resting = self.archive.as_ref().filter(|_| self.rests);
        resting.map_or(Duration::ZERO, |archive| archive.read_at.elapsed().min(REST))
    }

    /// The state of the standby, and why it is not fresh.
    pub fn state(&self) -> (StandbyState, Option<String>) {
        let Some(archive) = &self.archive else {
            return match &self.error {
                Some(error) => (StandbyState::Failed, Some(error.clone())),
                None => (StandbyState::Seeding, None),
            };
        };
        if let Some(defect) = archive.end.defect() {
            return (StandbyState::Failed, Some(defect));
        }
        let set_ms = archive.placement().failover.max_staleness_ms;
        let limit_ms = set_ms.unwrap_or(DEFAULT_MAX_STALENESS_MS);
        let limit_ms = limit_ms.saturating_add(self.rested().as_millis() as u64);
        let unread = (archive.read_at.elapsed() > Duration::from_millis(limit_ms)).then(|| {
            let why = self.error.as_deref().unwrap_or("it is slow");
            format!("the standby has not reached the end of the source's log archive lately: {why}")
        });
        // Without heartbeats, an old archive is normal for an idle source.
        let is_judged = archive.catalog.holds_databases() && (set_ms.is_some() || archive.has_heartbeats());
        match unread.or_else(|| archive.excess(limit_ms).filter(|_| is_judged)) {
            Some(why) => (StandbyState::Stale, Some(why)),
            None => (StandbyState::Fresh, None),
        }
    }
}
