//! How a node gets into its group, and stays what it wants to be there.
//!
//! Whatever the order in which nodes start, the group is begun once: by the one that claims it in the object store. The others
//! look for it at the addresses that they were given, and ask its leader to take them in. A member that has moved says so to
//! its peers and to the leader. A leader whose disk is full lets another one lead.

use super::options::Cluster;
use super::problems::Unsettled;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use orion_api::NodeId;
use orion_api::admin::{MOVE_FORMAT, Problem, ProblemKind, Role, Topology};
use orion_core::error_chain;
use orion_group::group::{self, Group};
use orion_raft::peer::wire::{Join, Joined, Known, KnownGroup};
use orion_raft::peer::{self, Member, Peers};
use orion_storage::owner::{Chains, Founded, Founding, Incarnation};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause between two looks while something is to be done.
const PAUSE: Duration = Duration::from_millis(200);

/// The same while all is well.
const WATCH: Duration = Duration::from_secs(5);

/// The same while the disk is full: this node may be elected, or handed over to.
const WATCH_FULL: Duration = Duration::from_secs(1);

/// How long the others have to answer a greeting, once the leader has.
const STRAGGLERS: Duration = Duration::from_secs(1);

/// How long the leader has to take a node in.
const ANSWER: Duration = Duration::from_secs(10);

/// What this node has to do with its group.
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
    /// Where it is told why this node is not settled.
    pub(super) unsettled: Arc<Unsettled>,
}

/// Why a step did not succeed. It is tried again.
#[derive(Debug, thiserror::Error)]
enum Error {
    #[error("the group's beginning could not be claimed")]
    Owner(#[from] orion_storage::owner::Error),
    #[error(transparent)]
    Group(#[from] group::Error),
    #[error(transparent)]
    Peer(#[from] peer::Error),
    #[error("the group was begun by node {0}, and none of the peers knows its leader")]
    NobodyLeads(NodeId),
    #[error(
        "the group of this name in the object store was begun by node {0}, which is none of those that answer here"
    )]
    FoundedByOtherNode(NodeId),
    #[error(
        "peers are in a group of this name, and this node's object store knows of none: either that group has ended (stop all of its members, and this node begins another one), or the node has another object store than they"
    )]
    LeftOver,
    #[error("no voter has begun the group in this node's object store")]
    NotBegun,
    #[error("the leader has not taken this node in yet: {0}")]
    NotYet(String),
}

impl Error {
    /// The same for as long as it lasts.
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
                    // In the log only: the operator puts its own advice behind the trouble, and has little room.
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
                            tracing::info!(group = %self.group.name, "not settled in the group yet: {text}{advice}")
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

    /// Until the next look is due.
    ///
    /// A refused write ends a long pause: a full disk has room again after each purge of the log, so that looks at fixed times may never find it full.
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
        let settled = self.settle().await;
        // Not for long where somebody leads; a restarted member names the leader of its last vote either way.
        match settled {
            _ if !self.group.is_behind() => settled,
            // It may be why nobody sends it the rest.
            Err(Error::NotYet(answer)) => Err(Error::NotYet(format!("{answer}; {}", group::Error::Behind))),
            _ => Err(group::Error::Behind.into()),
        }
    }

    async fn settle(&self) -> Result<(), Error> {
        if self.is_settled() {
            return Ok(());
        }
        let (known, refused) = self.greet().await;
        match (self.settle_among(known).await, refused) {
            // That one may be the founder, or lead: nobody is to begin anew, or look for a lost leader, because of a certificate.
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
                founder.ok_or_else(|| Error::NotYet("nobody began the recovered group yet".into()))?;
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
                // Members are there only after somebody began it: the store has forgotten that at the group's end, or is another one.
                None if self.is_left_over(&known) => return Err(Error::LeftOver),
                // INVARIANT: who is only to join begins nothing. On a wrong store it would be a second group behind the same address. Tested by
                // `a_replica_begins_no_group`.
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

    /// True if a peer is a member of a group of this name, in whichever of its lives.
    fn is_left_over(&self, known: &[Known]) -> bool {
        let mut groups = known.iter().flat_map(|known| &known.groups);
        groups.any(|group| group.name == self.group.name.as_str() && !group.members.is_empty())
    }

    fn has_ended(&self, known: &[Known]) -> bool {
        let mut groups = known.iter().flat_map(|known| &known.groups);
        groups.any(|group| self.is_ours(group) && group.has_ended)
    }

    /// True if the group has this node where it is, and as it is to be, and somebody leads.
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
            && is_complete
            && metrics.current_leader.is_some()
            // Both may be of before a restart: who is not called may be known under another address, or not at all.
            && self.group.is_in_touch()
    }

    /// Says to all whose address is known where this node is; answers what they know, and why there was no TLS with one.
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
            Err(_) => Err(Error::NotYet("no answer in time".into())),
            Ok(Err(status)) => Err(Error::NotYet(status.message().to_owned())),
            Ok(Ok(joined)) => Ok(joined.into_inner()),
        }
    }
}
