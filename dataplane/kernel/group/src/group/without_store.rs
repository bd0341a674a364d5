//! A leader that cannot write to the object store hands over leadership to a voter that can.
//!
//! Such a leader still commits, so no election would replace it. Its overlays would fill up and it would
//! refuse all writes, only because of one node's network route or credentials.
//!
//! INVARIANT: if the store is down for all members, the leader stays, because it has the pages in its cache.
//! So the successor must succeed where the leader fails, in several consecutive checks. Tested by
//! `no_member_is_a_better_leader_when_all_have_the_same_store_access` and
//! `a_leader_that_is_the_only_member_without_the_store_hands_over`.

use super::Group;
use super::membership::voters;
use futures::future::join_all;
use object_store::path::Path;
use object_store::{ObjectStoreExt, PutPayload};
use orion_api::NodeId;
use orion_raft::peer::wire::TryStore;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// How many consecutive checks must find a better voter, so that sporadic failures cause no hand-over.
const CHECKS: u32 = 3;

/// The timeout of a probe write to the store.
const WRITE: Duration = Duration::from_secs(2);

/// The timeout of a probe write before a hand-over, during which the leader keeps serving.
const WRITE_BEFORE_HAND_OVER: Duration = Duration::from_millis(500);

/// The nodes that can reach the store, with the bytes in their page caches.
type CachedBytes = BTreeMap<NodeId, u64>;

impl Group {
    /// Watches the store and hands over when necessary. Sends no request while the store works. Never
    /// returns.
    pub async fn hand_over_if_store_unreachable(self: Arc<Group>) {
        let mut checks = orion_core::tasks::every(POLL_INTERVAL);
        let store = self.pages.bases.store().metrics();
        let mut in_a_row = 0;
        loop {
            checks.tick().await;
            let is_in_doubt = in_a_row > 0 || store.problem().is_some();
            let able = match is_in_doubt && self.serves() {
                true => self.better_off().await,
                false => Vec::new(),
            };
            in_a_row = if able.is_empty() { 0 } else { in_a_row + 1 };
            if in_a_row < CHECKS {
                continue;
            }
            in_a_row = 0;
            if self.hand_over_to(move |node| able.contains(&node)).await {
                tracing::warn!(group = %self.name, "this node cannot use the object store; handed leadership to another node");
            }
        }
    }

    /// The voters that can write to the store now, if this node cannot.
    pub async fn better_off(&self) -> Vec<NodeId> {
        let others = self.others_with_space();
        if others.is_empty() || self.can_store().await {
            return Vec::new();
        }
        self.those_that_can_store(others, WRITE)
            .await
            .into_keys()
            .collect()
    }

    /// Returns the candidates allowed by `may` that can reach the store, if there is a choice. A successor
    /// without the store could serve no cold database until it handed over in turn. Tested by
    /// `a_leader_that_stops_or_leaves_hands_over_to_a_member_with_store_access`.
    pub(super) async fn successors_with_store(&self, may: impl Fn(NodeId) -> bool) -> CachedBytes {
        let mut others = self.reachable_with_space();
        others.retain(|node| may(*node));
        match others.len() > 1 {
            true => self.those_that_can_store(others, WRITE_BEFORE_HAND_OVER).await,
            false => CachedBytes::new(),
        }
    }

    /// The other voters that are reachable and have free disk space.
    pub(super) fn reachable_with_space(&self) -> Vec<NodeId> {
        let (mut others, reachable) = (self.others_with_space(), self.reachable());
        others.retain(|node| reachable.contains(node));
        others
    }

    /// The other voters that have free disk space.
    fn others_with_space(&self) -> Vec<NodeId> {
        let voters = voters(&self.metrics()).into_iter().map(NodeId);
        voters
            .filter(|node| *node != self.node && !self.is_peer_full(*node))
            .collect()
    }

    pub(super) async fn those_that_can_store(&self, nodes: Vec<NodeId>, within: Duration) -> CachedBytes {
        let asked = nodes.into_iter().map(|node| self.if_it_can_store(node, within));
        join_all(asked).await.into_iter().flatten().collect()
    }

    async fn if_it_can_store(&self, node: NodeId, within: Duration) -> Option<(NodeId, u64)> {
        let link = self.peers.as_ref()?.links.to(node)?;
        let request = link.request(Some((&self.name, self.incarnation)), TryStore {});
        let answer = timeout(within, link.control.clone().try_store(request)).await;
        let answer = answer.ok()?.ok()?.into_inner();
        answer.works.then_some((node, answer.cached_bytes))
    }

    /// Whether a probe write and read succeed within the timeout.
    pub(super) async fn can_store(&self) -> bool {
        let objects = self.pages.bases.store().objects();
        let both = async { self.write_probe().await && objects.get(&self.probe()).await.is_ok() };
        timeout(WRITE, both).await.unwrap_or(false)
    }

    /// Writes an empty probe object. An ended group writes none, because it would never be deleted.
    pub async fn write_probe(&self) -> bool {
        let objects = self.pages.bases.store().objects();
        !self.catalog.has_ended() && objects.put(&self.probe(), PutPayload::new()).await.is_ok()
    }

    fn probe(&self) -> Path {
        Path::from_iter(["groups", self.name.as_str(), "probe"])
    }
}
