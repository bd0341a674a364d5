//! What a catalog records about a *pair*: a source group and the standby of all its databases in another
//! object-store root. A group can be the source of one pair and the standby of another. Since level 6.
//!
//! `pair` in `orion-placement` describes the protocol.

use super::moves::Destination;
use super::standby::{Profile, TakeoverRecord};
use super::standby_progress::Followed;
use super::{Catalog, ObjectKey, Setting};
use orion_api::admin::{
    DEFAULT_MAX_STALENESS_MS, Durability, FailoverSettings, OperationStatus, RemoteSource, Successor,
};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName};
use orion_core::entry::Endpoint;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// At the source: its standby. The settings of this file have an empty name, except for [`Holding`].
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Paired {
    /// The id of the pair.
    pub pair: DatabaseId,
    /// The standby group.
    pub group: GroupName,
    /// The bearer token with which the standby copies any database.
    pub token: String,
}

impl Setting for Paired {
    const KIND: &str = "_paired";
}

/// At the source: the terms of the lease under which it serves. Each change voids all earlier renewals.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Witnessed {
    /// How long one renewal lasts.
    pub lease_ms: u64,
    /// How long the source must be silent before the standby takes over.
    pub promote_after_ms: u64,
    /// How far the standby may be behind for that.
    pub max_staleness_ms: u64,
    /// What the source does with the lease.
    pub phase: Phase,
}

/// See [`Witnessed`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Phase {
    /// It serves while it has the lease.
    Serving,
    /// It acknowledges nothing, so that the standby can catch up for a handover.
    Yielding,
    /// Automatic failover ends as soon as the witness or the standby has recorded this phase.
    Ending,
}

impl Setting for Witnessed {
    const KIND: &str = "_witnessed";
}

impl Witnessed {
    /// The terms that these settings ask for.
    pub fn of(settings: &FailoverSettings) -> Option<Witnessed> {
        (settings.automatic && settings.between_roots).then(|| Witnessed {
            lease_ms: super::lease::length_ms(settings),
            promote_after_ms: settings.promote_after_ms,
            max_staleness_ms: settings.max_staleness_ms.unwrap_or(DEFAULT_MAX_STALENESS_MS),
            phase: Phase::Serving,
        })
    }

    /// How long one renewal lasts.
    pub fn lease(&self) -> Duration {
        Duration::from_millis(self.lease_ms)
    }
}

/// At the source: the standby has taken over. The group's databases change no more.
impl Setting for Successor {
    const KIND: &str = "_replaced";
}

/// What a standby needs to know of its source's group when that is gone.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct SourceGroup {
    /// Its name.
    pub name: GroupName,
    /// How it serves clients.
    pub profile: Profile,
    /// Whether it encrypts what it stores.
    pub is_encrypted: bool,
    /// The terms of its lease, with automatic failover.
    pub terms: Option<Witnessed>,
    /// The durability of its databases that have none of their own. Since level 7.
    #[serde(default, skip_serializing_if = "Durability::is_quorum")]
    pub durability: Durability,
    /// Databases that have just moved to or from it, each with the other standby of that move. Since level 7.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub other_copies: BTreeMap<DatabaseName, GroupName>,
}

/// At the standby: its source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Following {
    /// The id of the pair.
    pub pair: DatabaseId,
    /// How to reach the source.
    pub source: RemoteSource,
    /// The URLs of further members of the source.
    pub other_urls: Vec<String>,
    /// The source as it has last described itself.
    pub group: SourceGroup,
    /// This group, as a replaced source reaches it.
    pub own: Successor,
    /// An administrator has removed the source, and the copies are being deleted.
    pub is_ending: bool,
    /// This group first gives up what the source lacks: its own databases if it was replaced, and copies that
    /// are ahead of the source.
    pub discards: bool,
    /// The source's time from which its writes wait for this standby as its settings say, or 0. Earlier ones
    /// were acknowledged without it, so it takes over by itself only once it is complete up to this time.
    #[serde(default)]
    pub covered_from_ms: u64,
}

impl Following {
    /// The value of [`Following::covered_from_ms`] after the source has `described` itself at `at_ms`.
    pub fn next_covered_from(&self, described: &SourceGroup, at_ms: u64) -> u64 {
        if described.terms.is_none() {
            0
        } else if self.group.terms.is_none() || described.durability > self.group.durability {
            at_ms
        } else {
            // The source's clock may have been set back.
            self.covered_from_ms.min(at_ms)
        }
    }

    /// The source, as the place to which clients are forwarded.
    pub(super) fn as_destination(&self) -> Destination {
        Destination {
            group: self.group.name.clone(),
            endpoint: Some(Endpoint {
                url: self.source.url.clone(),
                ca: self.source.ca.clone(),
                in_other_root: true,
            }),
        }
    }

    /// How to reach the source after so many failures. Its URLs take turns.
    pub fn source_after(&self, failures: usize) -> RemoteSource {
        let mut source = self.source.clone();
        if let Some(other) = (failures % (self.other_urls.len() + 1)).checked_sub(1) {
            source.url.clone_from(&self.other_urls[other]);
        }
        source
    }
}

impl Setting for Following {
    const KIND: &str = "_following";
}

/// At the standby: what its root may hold for one database of the source. Its name is the database's id.
///
/// INVARIANT: it is logged before the name is reserved or a base has any object, and removed after they are
/// gone, or by the promotion. So any leader can clean up without listing the store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holding {
    /// The id of the database.
    pub database: DatabaseId,
    /// The name of the database.
    pub name: DatabaseName,
    /// The numbers of its bases.
    pub bases: Vec<Epoch>,
}

impl Setting for Holding {
    const KIND: &str = "_holdings";
}

/// The kinds whose changes [`Pair`] follows.
pub(super) const KINDS: [&str; 4] = [Paired::KIND, Witnessed::KIND, Successor::KIND, Following::KIND];

/// The settings of this file in parsed form, because requests need them.
#[derive(Default)]
pub(super) struct Pair {
    standby: Option<Paired>,
    /// With the index of the entry that set them.
    pub(super) terms: Option<(u64, Witnessed)>,
    pub(super) successor: Option<Successor>,
    following: Option<Arc<Following>>,
    takeover: Option<TakeoverRecord>,
    pub(super) followed_below: u64,
}

impl std::fmt::Debug for Pair {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Pair")
            .field("terms", &self.terms)
            .finish_non_exhaustive()
    }
}

impl Catalog {
    pub(super) fn load_pair(&self) {
        let (kind, name) = (Witnessed::KIND.to_owned(), String::new());
        let index = self.objects.get(&ObjectKey { kind, name }).map(|it| it.version);
        let following = self.setting::<Following>("");
        let takeover = following.as_ref().and_then(|following| {
            let record = self.setting::<TakeoverRecord>(following.group.name.as_str())?;
            (record.remote?.pair == following.pair).then_some(record)
        });
        self.pair.store(Arc::new(Pair {
            standby: self.setting(""),
            terms: index.zip(self.setting("")),
            successor: self.setting(""),
            following: following.map(Arc::new),
            takeover,
            followed_below: self.setting("").map_or(0, |it: Followed| it.below),
        }));
    }

    /// The group's standby in another root.
    pub fn remote_standby(&self) -> Option<Paired> {
        self.pair.load().standby.clone()
    }

    /// Whether it has one.
    pub fn has_remote_standby(&self) -> bool {
        self.pair.load().standby.is_some()
    }

    /// The terms of the lease between roots, with the index of the entry that set them.
    pub fn witnessed(&self) -> Option<(u64, Witnessed)> {
        self.pair.load().terms
    }

    /// The group in another root that has replaced this one.
    pub fn replaced_by(&self) -> Option<Successor> {
        self.pair.load().successor.clone()
    }

    /// The group in another root that this one is the standby of.
    pub fn following(&self) -> Option<Arc<Following>> {
        self.pair.load().following.clone()
    }

    /// The running or completed takeover of that group. From its start, the copies change no more.
    pub fn remote_takeover(&self) -> Option<TakeoverRecord> {
        let pair = self.pair.load();
        let record = pair.takeover.as_ref();
        record
            .filter(|it| it.takeover.status != OperationStatus::Failed)
            .cloned()
    }

    /// Whether this group is taking over the group in another root that it follows.
    pub fn is_taking_over(&self) -> bool {
        (self.remote_takeover()).is_some_and(|it| it.takeover.status == OperationStatus::Running)
    }
}
