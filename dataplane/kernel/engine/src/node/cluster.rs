//! Joins a node to its group, and keeps its address and role there up to date ([`Companion`]).
//!
//! Nodes may start in any order. The group is founded exactly once, by the node that claims it in the object
//! store. The others contact their configured addresses and ask the leader to add them. A member whose
//! address has changed tells its peers and the leader. A leader whose disk is full hands over leadership.

use super::options::Cluster;
use super::problems::Unsettled;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use orion_api::NodeId;
use orion_api::admin::{MOVE_FORMAT, Problem, ProblemKind, Role, Topology};
use orion_core::entry::ENCRYPTION_FORMAT;
use orion_core::error_chain;
use orion_group::group::{self, Group};
use orion_raft::peer::wire::{Join, Joined, Known, KnownGroup};
use orion_raft::peer::{self, Member, Peers};
use orion_storage::owner::{Chains, Founded, Founding, Incarnation};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The interval between checks while the node is not settled.
const PAUSE: Duration = Duration::from_millis(200);

/// The interval while the node is settled.
const WATCH: Duration = Duration::from_secs(5);

/// The interval while the disk is full, because this node may become the leader at any time.
const WATCH_FULL: Duration = Duration::from_secs(1);

/// How long the others have to answer a greeting, once the leader has.
const STRAGGLERS: Duration = Duration::from_secs(1);

/// The timeout of a join request.
const ANSWER: Duration = Duration::from_secs(10);

/// The task that maintains this node's membership in one group.
pub(super) struct Companion {
    pub(super) group: Arc<Group>,
    pub(super) peers: Arc<Peers>,
    pub(super) chains: Chains,
    pub(super) cluster: Cluster,
    /// The role that this node asks for when it first joins.
    pub(super) role: Role,
    pub(super) topology: Topology,
    /// The group is one of `more_groups`.
    pub(super) is_further: bool,
    /// Records why this node is not settled.
    pub(super) unsettled: Arc<Unsettled>,
}

/// Why a step did not succeed. It is tried again.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("cannot claim the group in the object store")]
    Owner(#[from] orion_storage::owner::Error),
    #[error(transparent)]
    Group(#[from] group::Error),
    #[error(transparent)]
    Peer(#[from] peer::Error),
    #[error("the group was founded by node {0}, and none of the peers knows its leader")]
    NobodyLeads(NodeId),
    #[error(
        "the group of this name in the object store was founded by node {0}, which is not among the reachable peers"
    )]
    FoundedByOtherNode(NodeId),
    #[error(
        "peers are in a group of this name, but this node's object store has no such group: either the group has ended (stop all of its members, and this node founds a new one), or the peers use a different object store"
    )]
    LeftOver,
    #[error("no voter has founded the group in this node's object store")]
    NotBegun,
    #[error("the leader has not added this node yet: {0}")]
    NotYet(String),
}

impl Error {
    /// Converts the error to a problem whose text stays the same for as long as the cause lasts.
    fn problem(&self) -> Problem {
        let kind = match self {
            Error::FoundedByOtherNode(_) => ProblemKind::GroupElsewhere,
            _ => ProblemKind::NotInGroup,
        };
        let message = orion_storage::store::Error::lasting_text(self);
        Problem { kind, message }
    }
}

impl Companion {
    /// Runs until `stop`.
    pub(super) async fn run(self, stop: CancellationToken) {
        let mut said = None;
        loop {
            let Some(stepped) = stop.run_until_cancelled(self.step()).await else {
                return;
            };
            if let Err(error) = &stepped {
                let problem = error.problem();
                self.unsettled.note(problem.clone());
                if said.as_ref() != Some(&problem) {
                    let text = error_chain::text(error);
                    // The advice is only logged. The operator appends its own advice to the problem, and has
                    // little space.
                    let advice = match error {
                        Error::FoundedByOtherNode(_) => {
                            "; if no disk of the group is left, see `orion recover`"
                        }
                        _ => "",
                    };
                    match error {
                        Error::Owner(orion_storage::owner::Error::Unconditional) => {
                            tracing::error!(group = %self.group.name, "{text}")
                        }
                        _ => {
                            tracing::info!(group = %self.group.name, "not an active member of the group yet: {text}{advice}")
                        }
                    }
                    said = Some(problem);
                }
            } else {
                self.unsettled.clear();
            }
            if stop
                .run_until_cancelled(self.pause(stepped.is_ok()))
                .await
                .is_none()
            {
                return;
            }
        }
    }

    /// Waits until the next check is due.
    ///
    /// A rejected write ends a long wait. A full disk has free space again after each log purge, so periodic
    /// checks alone might never find it full.
    async fn pause(&self, is_settled: bool) {
        if !is_settled {
            tokio::time::sleep(PAUSE).await;
        } else if !self.group.has_disk_space() {
            tokio::time::sleep(WATCH_FULL).await;
        } else if tokio::time::timeout(WATCH, self.group.wait_for_refusal())
            .await
            .is_ok()
        {
            // Disks of one size fill together: the others are to have said so.
            tokio::time::sleep(PAUSE).await;
        }
    }

    async fn step(&self) -> Result<(), Error> {
        self.group.hand_over_if_disk_full().await;
        let settled = match self.settle().await {
            Ok(()) => self.end_founding().await,
            unsettled => unsettled,
        };
        // This state is short-lived if there is a leader. A restarted member reports the leader of its last
        // vote either way.
        match settled {
            _ if !self.group.is_behind() => settled,
            // This may be why the member does not receive the rest of the log.
            Err(Error::NotYet(answer)) => Err(Error::NotYet(format!("{answer}; {}", group::Error::Behind))),
            // INVARIANT: a member that lags because of its certificate says so. Tested by
            // `only_nodes_with_a_certificate_of_the_authority_are_heard`.
            Err(Error::Peer(peer::Error::Handshake { .. })) => settled,
            _ => Err(group::Error::Behind.into()),
        }
    }

    /// Reports a new group that lacks voters. Its list of peers can shrink without a change of the members, so
    /// the leader also ends the founding here.
    async fn end_founding(&self) -> Result<(), Error> {
        if self.group.is_founding() {
            self.group.check_founded().map_err(group::Error::from)?;
            self.group.end_change().await?;
        }
        Ok(())
    }

    async fn settle(&self) -> Result<(), Error> {
        if self.group.awaits_store() {
            return Err(group::Error::AwaitsStore.into());
        }
        if self.is_settled() {
            return Ok(());
        }
        let (known, refused) = self.greet().await;
        match (self.settle_among(known).await, refused) {
            // The rejected peer may be the founder or the leader. Report the certificate problem, so that the
            // operator does not start a new group or search for a lost leader.
            (Err(Error::FoundedByOtherNode(_) | Error::NobodyLeads(_)), Some(refused)) => Err(refused.into()),
            (settled, _) => settled,
        }
    }

    async fn settle_among(&self, known: Vec<Known>) -> Result<(), Error> {
        if !self.group.is_initialized().await? && self.group.incarnation != Incarnation(1) {
            // Its first member began with what was recovered, before its own log.
            let (name, incarnation) = (&self.group.name, self.group.incarnation);
            let founder = self.chains.founder(name, incarnation).await?;
            let founder =
                founder.ok_or_else(|| Error::NotYet("no node has started the recovered group yet".into()))?;
            return self.join(&known, founder).await;
        }
        if !self.group.is_initialized().await? {
            let founding = Founding::first(self.group.name.clone(), self.group.node);
            let founder = self.chains.founder(&founding.group, founding.incarnation).await?;
            match founder {
                Some(founder) if founder != self.group.node => return self.join(&known, founder).await,
                // INVARIANT: a further group that has ended keeps no node from serving the others. Tested by
                // `a_node_with_a_new_disk_serves_beside_a_group_that_has_ended`.
                None if self.is_further && self.has_ended(&known) => {
                    return self.join(&known, self.group.node).await;
                }
                // Members exist only after a founding. So the record was deleted at the group's end, or this
                // is another store.
                None if self.is_left_over(&known) => return Err(Error::LeftOver),
                // INVARIANT: a node that only joins never founds a group. On a wrong store, that would create
                // a second group behind the same address. Tested by `a_replica_begins_no_group`.
                None if self.role != Role::Voter => return Err(Error::NotBegun),
                _ => {}
            }
            match self.chains.begin(&founding).await? {
                Founded::Ours => {
                    self.group.initialize(self.cluster.advertise.clone()).await?;
                    return Ok(());
                }
                Founded::By(founder) => return self.join(&known, founder).await,
            }
        }
        self.join(&known, self.group.node).await
    }

    /// Whether a peer is a member of a group with this name, in any incarnation.
    fn is_left_over(&self, known: &[Known]) -> bool {
        let mut groups = known.iter().flat_map(|known| &known.groups);
        groups.any(|group| group.name == self.group.name.as_str() && !group.members.is_empty())
    }

    fn has_ended(&self, known: &[Known]) -> bool {
        let mut groups = known.iter().flat_map(|known| &known.groups);
        groups.any(|group| self.is_ours(group) && group.has_ended)
    }

    /// Whether the group has a leader, and lists this node with its current address and intended role.
    fn is_settled(&self) -> bool {
        let metrics = self.group.metrics();
        let membership = metrics.membership_config.membership();
        let own = self.group.node.0;
        let Some(place) = membership.get_node(&own) else {
            return false;
        };
        let votes = membership.voter_ids().any(|voter| voter == own);
        let is_complete = votes || place.role != Role::Voter;
        place.address == self.cluster.advertise
            && place.format_level == self.group.reads_format
            // A leader of an older release does not record it.
            && (place.topology == self.topology || self.group.catalog.format_level() < MOVE_FORMAT)
            && (place.has_root_key == self.group.keys().has_root_key() || self.group.catalog.format_level() < ENCRYPTION_FORMAT)
            && is_complete
            && metrics.current_leader.is_some()
            // Both may date from before a restart. A node that gets no calls may be listed under another
            // address, or not at all.
            && self.group.is_in_touch()
    }

    /// Announces this node's address to all known peers. Returns what they know, and a TLS error if one
    /// occurred.
    async fn greet(&self) -> (Vec<Known>, Option<peer::Error>) {
        let addresses = self.cluster.peers_of(&self.group.known().members);
        let greetings = addresses.iter().map(|address| self.peers.links.greet(address));
        let mut greetings: FuturesUnordered<_> = greetings.collect();
        let (mut known, mut refused) = (Vec::new(), None);
        let until = tokio::time::Instant::now() + STRAGGLERS;
        loop {
            let next = match known.iter().any(|known| self.is_of_leader(known)) {
                true => tokio::time::timeout_at(until, greetings.next())
                    .await
                    .unwrap_or(None),
                false => greetings.next().await,
            };
            let Some(answer) = next else { break };
            match answer {
                Ok(answer) => known.push(answer),
                Err(error @ peer::Error::Handshake { .. }) => refused = Some(error),
                Err(error) => tracing::debug!(%error, "a peer was not reached"),
            }
        }
        (known, refused)
    }

    fn is_of_leader(&self, known: &Known) -> bool {
        let leads = |node| {
            known
                .groups
                .iter()
                .any(|group| self.is_ours(group) && group.leader == node)
        };
        known.own.as_ref().is_some_and(|own| leads(own.node))
    }

    /// Asks the leader to take this node in, or to note that it has moved.
    async fn join(&self, known: &[Known], founder: NodeId) -> Result<(), Error> {
        let groups = known.iter().flat_map(|known| &known.groups);
        let own = groups.filter(|group| self.is_ours(group) && group.leader != 0);
        let leaders = own.filter_map(|group| {
            let leader = group.members.iter().find(|member| member.node == group.leader)?;
            Some((NodeId(leader.node), leader.address.clone()))
        });
        let mut candidates: Vec<(NodeId, String)> = leaders.collect();
        if candidates.is_empty() && self.group.serves() {
            // An only member has no peer that would name it.
            candidates.push((self.group.node, self.cluster.advertise.clone()));
        }
        candidates.dedup();
        let is_reached = |founder: NodeId| {
            let mut own = known.iter().filter_map(|known| known.own.as_ref());
            founder == self.group.node || own.any(|own| own.node == founder.0)
        };
        let mut answer = Err(match is_reached(founder) {
            true => Error::NobodyLeads(founder),
            false => Error::FoundedByOtherNode(founder),
        });
        for (leader, address) in candidates {
            let joined = if leader == self.group.node {
                // The leader that has moved notes it itself.
                self.group.take_in(self.join_request(founder)).await?
            } else {
                self.peers.links.learn_from_membership(leader, &address);
                match self.ask(leader, founder).await {
                    Ok(joined) => joined,
                    Err(error) => {
                        answer = Err(error);
                        continue;
                    }
                }
            };
            if joined.done {
                return Ok(());
            }
            answer = Err(Error::NotYet(joined.detail));
        }
        answer
    }

    /// A group of the same name and of another incarnation is another one.
    fn is_ours(&self, group: &KnownGroup) -> bool {
        group.name == self.group.name.as_str() && group.incarnation == self.group.incarnation.0
    }

    fn join_request(&self, founder: NodeId) -> Join {
        Join {
            node: self.group.node.0,
            address: self.cluster.advertise.clone(),
            votes: self.role == Role::Voter,
            is_learner: self.role == Role::Learner,
            cloud: self.topology.cloud.clone(),
            region: self.topology.region.clone(),
            zone: self.topology.zone.clone(),
            founder: (founder != self.group.node).then_some(founder.0),
            format_level: self.group.reads_format,
            has_root_key: self.group.keys().has_root_key(),
        }
    }

    async fn ask(&self, leader: NodeId, founder: NodeId) -> Result<Joined, Error> {
        let Some(link) = self.peers.links.to(leader) else {
            return Err(Error::NobodyLeads(leader));
        };
        let mut control = link.control.clone();
        let request = link.request(
            Some((&self.group.name, self.group.incarnation)),
            self.join_request(founder),
        );
        match tokio::time::timeout(ANSWER, control.join(request)).await {
            Err(_) => Err(Error::NotYet("the request timed out".into())),
            Ok(Err(status)) => Err(Error::NotYet(status.message().to_owned())),
            Ok(Ok(joined)) => Ok(joined.into_inner()),
        }
    }
}
