//! Membership changes. The leader makes each one through Raft's joint consensus.
//!
//! A joining node repeats its request until it has the role that it asked for. It starts as a learner, and
//! becomes a voter once it has caught up. A node with a member's address but a new id replaces that member,
//! whose disk and votes are lost. The old id leaves when the new one starts to vote. After the join, an
//! operator sets the roles.
//!
//! INVARIANT: the voters change only if a majority of the new voters responds and can write. Otherwise the
//! change could not commit, and neither could any later entry. Tested by
//! `a_change_that_would_leave_no_quorum_is_refused` and
//! `a_removal_is_refused_if_the_majority_would_need_a_stalled_disk`.
//!
//! INVARIANT: a node id that has left never rejoins, because it could then vote twice in one term. Tested by
//! `a_member_that_was_removed_stays_out`.

use super::{Error, Group, to_its_end};
use openraft::errors::{ClientWriteError, RaftError};
use openraft::{ChangeMembers, RaftMetrics};
use orion_api::NodeId;
use orion_api::admin::Role;
use orion_core::injected_bug::{self, InjectedBug};
use orion_raft::peer::wire::{Join, Joined};
use orion_raft::raft::{Place, Types};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

/// A learner that lacks no more entries than this may vote.
const CAUGHT_UP: u64 = 1000;

/// How long the future voters have to persist the current log.
const WRITE: Duration = Duration::from_secs(2);

/// How long Raft's metrics may take to show a change that Raft has acknowledged.
const SHOWN: Duration = Duration::from_secs(2);

type Change = ChangeMembers<u64, Place>;
pub(super) type Metrics = RaftMetrics<Types>;

/// The membership that results from a request to change roles.
struct TargetMembership {
    /// The new places of the members whose role changes.
    places: BTreeMap<u64, Place>,
    /// The new voters, if they differ from the current ones.
    voters: Option<BTreeSet<u64>>,
}

pub(super) fn voters(metrics: &Metrics) -> BTreeSet<u64> {
    metrics.membership_config.membership().voter_ids().collect()
}

/// Whether `many` is more than half of the voters.
pub(super) fn is_majority(metrics: &Metrics, many: usize) -> bool {
    2 * many > voters(metrics).len()
}

/// Whether the group is in joint consensus, where both the old and the new voters must agree.
fn is_joint(metrics: &Metrics) -> bool {
    metrics.membership_config.membership().get_joint_config().len() > 1
}

/// Whether an interrupted change of voters was a removal. In a demotion, the member already has its new role.
fn removes(metrics: &Metrics) -> bool {
    let membership = metrics.membership_config.membership();
    let sets = membership.get_joint_config();
    let (Some(old), Some(new)) = (sets.first(), sets.last()) else {
        return false;
    };
    let is_voter = |id: &u64| {
        membership
            .get_node(id)
            .is_some_and(|place| place.role == Role::Voter)
    };
    old.difference(new).any(is_voter)
}

/// Why a member cannot vote yet, as the leader knows it.
fn cannot_vote(metrics: &Metrics, member: u64) -> Option<String> {
    let matched = metrics
        .replication
        .as_ref()
        .and_then(|all| all.get(&member)?.as_ref());
    let Some(matched) = matched else {
        return Some("has not received any entries from this leader".into());
    };
    let lacks = metrics.last_log_index.unwrap_or(0).saturating_sub(matched.index);
    (lacks > CAUGHT_UP).then(|| format!("lacks {lacks} entries"))
}

/// INVARIANT: no node becomes a voter while another voter has its address. Only one of the two could respond,
/// but the quorum would count both. Tested by `a_node_with_a_voters_address_votes_only_as_its_replacement`.
fn check_addresses(metrics: &Metrics, now: &BTreeSet<u64>, wanted: &BTreeSet<u64>) -> Result<(), Error> {
    let membership = metrics.membership_config.membership();
    let address = |id: &u64| membership.get_node(id).map(|place| &place.address);
    for new in wanted.difference(now) {
        if let Some(old) = wanted.intersection(now).find(|old| address(old) == address(new)) {
            let (old, new) = (NodeId(*old), NodeId(*new));
            return Err(Error::Membership(format!(
                "node {new} has the address of the voter {old}; if {old} has lost its disk, exchange them: {new}=voter {old}=learner"
            )));
        }
    }
    Ok(())
}

impl Group {
    /// On the leader: advances a join request by one step.
    pub async fn take_in(&self, join: Join) -> Result<Joined, Error> {
        if !self.serves() {
            return Ok(not_yet("this node does not lead the group"));
        }
        // INVARIANT: this preparation does not hold the membership lock, which a hand-over needs. On a full
        // disk it runs until its timeout. Tested by
        // `a_new_member_that_waits_for_a_snapshot_blocks_no_hand_over`.
        let before = self.metrics();
        let had = self.admit(&join, &before)?;
        if had.is_none_or(|place| place.address != join.address) {
            self.check_address(&join, &before).await?;
        }
        if had.is_none() {
            self.prepare_catch_up().await;
        }
        let _one = self.changing_members.begin().await;
        let metrics = self.whole_members().await?;
        let membership = metrics.membership_config.membership();
        let Some(known) = self.admit(&join, &metrics)? else {
            self.add_learner(join, &metrics).await?;
            return Ok(not_yet("the node was added as a learner"));
        };
        let place = Place {
            address: join.address.clone(),
            role: known.role,
            format_level: join.format_level,
            topology: join.topology(),
            has_root_key: join.has_root_key,
            is_founding: known.is_founding,
        };
        if place != *known {
            self.set_place(NodeId(join.node), place).await?;
            return Ok(not_yet("the node's address, release or topology has changed"));
        }
        let voters = voters(&metrics);
        let begins_to_vote = known.role == Role::Voter && !voters.contains(&join.node);
        if begins_to_vote && let Some(why) = cannot_vote(&metrics, join.node) {
            return Ok(not_yet(&format!("the node {why}")));
        }
        // The node replaces the members that had its address, because their disk is gone. The exception is a
        // node that already votes. It has only moved, and a voter that had the address will return elsewhere
        // with its disk.
        let is_replaced = |id: &u64| begins_to_vote || (known.role != Role::Voter && !voters.contains(id));
        let replaced: BTreeSet<u64> = membership
            .nodes()
            .filter(|(id, node)| **id != join.node && node.address == join.address && is_replaced(id))
            .map(|(id, _)| *id)
            .collect();
        if begins_to_vote || !replaced.is_empty() {
            let added = begins_to_vote.then_some(join.node).into_iter().collect();
            self.exchange(added, &replaced, &voters).await?;
        }
        Ok(Joined {
            done: true,
            detail: String::new(),
        })
    }

    /// Returns the node's place in the membership, or `None` if it is new. Fails if the node may not join.
    fn admit<'m>(&self, join: &Join, metrics: &'m Metrics) -> Result<Option<&'m Place>, Error> {
        let (level, reads) = (self.catalog.format_level(), join.format_level);
        if reads < level {
            return Err(Error::FormatLevel { level, reads });
        }
        if self.catalog.is_encrypted() && !join.has_root_key {
            return Err(Error::Membership(
                orion_storage::keys::Error::NoRootKey.to_string(),
            ));
        }
        let membership = metrics.membership_config.membership();
        if let Some(known) = membership.get_node(&join.node) {
            return Ok(Some(known));
        }
        if self.catalog.has_left(join.node) {
            return Err(Error::Membership(format!(
                "node {} was removed from the group; restart it with an empty data directory to join under a new id",
                NodeId(join.node)
            )));
        }
        // INVARIANT: all members have one object store. Tested by
        // `a_node_with_another_groups_store_cannot_join`.
        if let Some(founder) = join
            .founder
            .map(NodeId)
            .filter(|founder| self.ever_had(*founder) == Some(false))
        {
            return Err(Error::Membership(format!(
                "the joining node's object store has another group of this name, created by node {founder}; set its object_store.url to that of the members"
            )));
        }
        Ok(None)
    }

    /// INVARIANT: a node takes over a member's address only if it is the one that responds there, because its
    /// configuration may be a copy. Tested by
    /// `a_joiner_with_a_members_address_is_refused_unless_it_answers_there`.
    async fn check_address(&self, join: &Join, metrics: &Metrics) -> Result<(), Error> {
        let mut members = metrics.membership_config.membership().nodes();
        let had = members.find(|(_, place)| place.address == join.address);
        let (Some((member, _)), Some(peers)) = (had, &self.peers) else {
            return Ok(());
        };
        let there = peers
            .links
            .ask(&join.address)
            .await
            .ok()
            .and_then(|known| known.own);
        match there.is_some_and(|there| there.node == join.node) {
            true => Ok(()),
            false => Err(Error::Membership(format!(
                "{} is the address of node {}, and the joining node does not answer there; unless it replaces that node, give it its own cluster.advertise",
                join.address,
                NodeId(*member)
            ))),
        }
    }

    async fn add_learner(&self, join: Join, metrics: &Metrics) -> Result<(), Error> {
        // A node that will not vote sends no second request, so the replica that it replaces is removed now.
        let voters = voters(metrics);
        let members = metrics.membership_config.membership().nodes();
        let replaced =
            members.filter(|(id, node)| !join.votes && node.address == join.address && !voters.contains(id));
        let replaced = ChangeMembers::RemoveNodes(replaced.map(|(id, _)| *id).collect());
        let place = Place {
            role: join.role(),
            topology: join.topology(),
            address: join.address,
            format_level: join.format_level,
            has_root_key: join.has_root_key,
            is_founding: false,
        };
        let added = ChangeMembers::AddNodes(BTreeMap::from([(join.node, place)]));
        self.change(ChangeMembers::Batch(vec![replaced, added]), true)
            .await
    }

    /// Completes any interrupted change and returns the metrics. The caller holds the membership lock.
    ///
    /// INVARIANT: a change is validated against a single set of voters. In joint consensus, the outgoing
    /// voters would count too. Tested by `a_voter_that_is_half_way_out_counts_for_no_later_quorum`.
    async fn whole_members(&self) -> Result<Metrics, Error> {
        self.end_half().await?;
        Ok(self.metrics())
    }

    /// On the leader: waits for the membership lock, and then runs `change` to completion.
    ///
    /// INVARIANT: a change is abandoned if its client leaves before it gets the lock. Otherwise attempts
    /// would pile up without a quorum, and all would run when the quorum returns, however old they are.
    /// Tested by `a_queued_membership_change_whose_client_left_is_not_made`.
    async fn with_change_lock<F: Future<Output = Result<(), Error>> + Send>(
        self: &Arc<Group>,
        change: impl FnOnce(Arc<Group>, Metrics) -> F + Send + 'static,
    ) -> Result<(), Error> {
        self.check_leads()?;
        let (one, group) = (self.changing_members.begin().await, Arc::clone(self));
        to_its_end(async move {
            let _one = one;
            let metrics = group.whole_members().await?;
            change(group, metrics).await
        })
        .await
    }

    /// Leaves a change of voters half-way, as a leader does that dies in it.
    #[cfg(any(test, feature = "testing"))]
    pub async fn change_half_way(&self, voters: BTreeSet<u64>) {
        let changed = self.members_changed();
        tokio::select! {
            biased;
            () = changed => assert!(is_joint(&self.metrics())),
            ended = self.raft.change_membership(voters, true) => panic!("{ended:?}"),
        }
    }

    /// Changes a voter's role but leaves its vote, as if the leader failed between the two steps.
    #[cfg(any(test, feature = "testing"))]
    pub async fn demote_half_way(&self, member: NodeId) {
        let metrics = self.metrics();
        let place = metrics.membership_config.membership().get_node(&member.0);
        let place = Place {
            role: Role::Learner,
            ..place.expect("a member").clone()
        };
        let _one = self.changing_members.begin().await;
        self.set_place(member, place).await.expect("changed");
    }

    /// Adds voters and removes members in one change.
    async fn exchange(
        &self,
        added: BTreeSet<u64>,
        leaving: &BTreeSet<u64>,
        voters: &BTreeSet<u64>,
    ) -> Result<(), Error> {
        let then: BTreeSet<u64> = &(voters | &added) - leaving;
        if then != *voters {
            self.check_can_decide(then).await?;
        }
        let (voting, learning): (BTreeSet<u64>, BTreeSet<u64>) =
            leaving.iter().partition(|member| voters.contains(member));
        if voting.contains(&self.node.0) {
            self.leadership.stop_trusting();
        }
        let changes: Vec<Change> = vec![
            ChangeMembers::AddVoterIds(added),
            ChangeMembers::RemoveVoters(voting),
            ChangeMembers::RemoveNodes(learning),
        ];
        self.change(ChangeMembers::Batch(changes), false).await
    }

    /// On the leader: sets the roles of members. New voters must have caught up. A leader that loses its vote
    /// hands over shortly afterwards ([`Group::end_change`]).
    ///
    /// INVARIANT: the change runs to completion even if the caller stops waiting. If it stopped halfway,
    /// every commit would need both the old and the new voters. Tested by
    /// `a_membership_change_completes_after_its_caller_leaves`.
    pub async fn set_roles(self: &Arc<Group>, roles: &BTreeMap<NodeId, Role>) -> Result<(), Error> {
        let roles = roles.clone();
        self.with_change_lock(async move |group, metrics| group.set_all_roles(&roles, &metrics).await)
            .await
    }

    async fn set_all_roles(
        self: &Arc<Group>,
        roles: &BTreeMap<NodeId, Role>,
        metrics: &Metrics,
    ) -> Result<(), Error> {
        let TargetMembership { places, voters } = self.judge(roles, metrics).await?;
        match places.is_empty() {
            // Nothing seems to change, but a deposed leader's view may be stale.
            true => self.barrier().await?,
            false => self.change(ChangeMembers::SetNodes(places), true).await?,
        }
        match voters {
            Some(voters) => self.replace_voters(voters).await,
            None => Ok(()),
        }
    }

    /// On the leader: fails if [`Group::set_roles`] would refuse `roles` now. Runs to completion, because it
    /// first finishes any interrupted change.
    pub async fn check_roles(self: &Arc<Group>, roles: &BTreeMap<NodeId, Role>) -> Result<(), Error> {
        let roles = roles.clone();
        self.with_change_lock(async move |group, metrics| group.judge(&roles, &metrics).await.map(drop))
            .await
    }

    async fn judge(
        &self,
        roles: &BTreeMap<NodeId, Role>,
        metrics: &Metrics,
    ) -> Result<TargetMembership, Error> {
        let membership = metrics.membership_config.membership();
        let now = voters(metrics);
        let mut places = BTreeMap::new();
        let mut wanted = now.clone();
        for (node, role) in roles {
            let place = membership.get_node(&node.0);
            let place = place.ok_or_else(|| Error::Membership(format!("node {node} is not in the group")))?;
            if place.role != *role {
                let place = Place {
                    role: *role,
                    ..place.clone()
                };
                places.insert(node.0, place);
            }
            match role {
                Role::Voter => drop(wanted.insert(node.0)),
                Role::Learner | Role::ReadReplica => drop(wanted.remove(&node.0)),
            }
        }
        if wanted == now {
            return Ok(TargetMembership { places, voters: None });
        }
        check_addresses(metrics, &now, &wanted)?;
        self.check_can_decide(wanted.clone()).await?;
        for member in wanted.difference(&now) {
            self.check_can_vote(*member, metrics).await?;
        }
        Ok(TargetMembership {
            places,
            voters: Some(wanted),
        })
    }

    /// Checks that a member has caught up and responds. One that has just died still seems caught up.
    async fn check_can_vote(&self, member: u64, metrics: &Metrics) -> Result<(), Error> {
        let why = match cannot_vote(metrics, member) {
            Some(why) => why,
            None if self.leadership.is_followed_by(BTreeSet::from([member])).await => return Ok(()),
            None => "does not answer".to_owned(),
        };
        self.check_leads()?;
        let message = format!("node {} {why} and cannot vote yet; try again", NodeId(member));
        Err(Error::Membership(message))
    }

    /// Sets the voters. Members that lose their vote become learners.
    async fn replace_voters(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        if !voters.contains(&self.node.0) {
            self.leadership.stop_trusting();
        }
        self.change(ChangeMembers::ReplaceAllVoters(voters), true).await
    }

    /// Removes the vote from members whose role is no longer voter. The role change is a separate entry, and
    /// the leader may have failed after it.
    ///
    /// INVARIANT: this waits until all intended voters have their vote, which they request themselves.
    /// Otherwise an exchange would leave fewer voters than requested. Tested by
    /// `a_voter_that_was_given_another_role_loses_its_vote_when_all_others_have_theirs`.
    async fn end_demotions(&self) -> Result<(), Error> {
        let metrics = self.metrics();
        let members = metrics.membership_config.membership().nodes();
        let wanted = members.filter(|(_, place)| place.role == Role::Voter);
        let (wanted, now): (BTreeSet<u64>, _) = (wanted.map(|(id, _)| *id).collect(), voters(&metrics));
        if wanted == now || !wanted.is_subset(&now) {
            return Ok(());
        }
        self.check_can_decide(wanted.clone()).await?;
        self.replace_voters(wanted).await
    }

    /// Waits until the membership changes.
    pub fn members_changed(&self) -> impl Future<Output = ()> + use<> {
        let before = self.leadership.roster().members;
        self.leadership.until(move |now| now.members != before)
    }

    /// Checks that `voters` could commit entries: a majority of them responds and has persisted the current
    /// log. A heartbeat is not enough, because a member whose disk accepts no writes still answers it.
    async fn check_can_decide(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let many = voters.len();
        if many == 0 {
            return Err(Error::Membership("the group would have no voters left".into()));
        }
        let newest = self.metrics().last_log_index;
        let answers = self.leadership.is_followed_by(voters.clone()).await;
        let wait = self.raft.wait(Some(WRITE));
        let write = wait.metrics(
            |metrics| {
                // This node is among them, with what its own disk has.
                let of_all = metrics.replication.as_ref();
                let has = |voter: &&u64| {
                    let matched = of_all.and_then(|of_all| of_all.get(*voter).copied().flatten());
                    matched.map(|id| id.index) >= newest
                };
                2 * voters.iter().filter(has).count() > many
            },
            "a majority has the log",
        );
        if answers && write.await.is_ok() {
            return Ok(());
        }
        // A deposed leader gets no responses either, so rule that out first.
        self.check_leads()?;
        Err(Error::Membership(format!(
            "the group would have {many} voter(s), and no majority of them is reachable and able to write, so all writes would stop; bring the unavailable members back, or remove them first"
        )))
    }

    /// On the leader: completes an interrupted membership change, during which every commit needs a majority
    /// of both the old and the new voters. A leader without a vote then hands over. openraft would let it
    /// lead forever without a lease, whether it became a learner or was elected before it learned of its
    /// demotion.
    pub async fn end_change(self: &Arc<Group>) -> Result<(), Error> {
        let one = self.changing_members.begin().await;
        if !self.serves() || injected_bug::is_active(InjectedBug::ChangeIsLeftHalfWay) {
            return Ok(());
        }
        self.end_half().await?;
        self.end_founding().await?;
        let demoted = self.end_demotions().await;
        let votes = voters(&self.metrics()).contains(&self.node.0);
        drop(one);
        if votes {
            return demoted;
        }
        if self.hand_over().await || !self.serves() {
            return Ok(());
        }
        Err(Error::Membership(
            "the leader is no longer a voter, and no voter took over".into(),
        ))
    }

    /// On the leader: removes a member permanently. Succeeds if the node is not a member. Runs to completion,
    /// like [`Group::set_roles`].
    pub async fn remove_member(self: &Arc<Group>, node: NodeId) -> Result<(), Error> {
        self.with_change_lock(async move |group, metrics| group.remove(node, &metrics).await)
            .await
    }

    async fn remove(&self, node: NodeId, metrics: &Metrics) -> Result<(), Error> {
        if metrics.membership_config.membership().get_node(&node.0).is_none() {
            // A newer leader may have admitted the node.
            return self.barrier().await;
        }
        self.exchange(BTreeSet::new(), &BTreeSet::from([node.0]), &voters(metrics))
            .await
    }

    /// Whether the node is or was a member. Returns `None` while its removal is not yet applied.
    pub fn ever_had(&self, node: NodeId) -> Option<bool> {
        let metrics = self.metrics();
        let members = &metrics.membership_config;
        let is_applied = members
            .log_id()
            .is_some_and(|id| id.index <= self.applied_index().0);
        let had = members.membership().get_node(&node.0).is_some() || self.catalog.has_left(node.0);
        (had || is_applied).then_some(had)
    }

    /// As far as this member knows.
    pub fn is_voter(&self, node: NodeId) -> bool {
        voters(&self.metrics()).contains(&node.0)
    }

    /// Whether this node is a member and, if its role is voter, already votes. Being only in the incoming set
    /// of a joint configuration does not count.
    pub fn has_its_role(&self) -> bool {
        let metrics = self.metrics();
        let (membership, own) = (metrics.membership_config.membership(), self.node.0);
        let votes = membership
            .get_joint_config()
            .iter()
            .all(|voters| voters.contains(&own));
        membership
            .get_node(&own)
            .is_some_and(|place| votes || place.role != Role::Voter)
    }

    /// Fails unless this node serves as the leader.
    pub fn check_leads(&self) -> Result<(), Error> {
        match self.serves() {
            true => Ok(()),
            false => Err(Error::NotLeader),
        }
    }

    /// Updates the address, role and other attributes of a member.
    pub(super) async fn set_place(&self, member: NodeId, place: Place) -> Result<(), Error> {
        let places = BTreeMap::from([(member.0, place)]);
        self.change(ChangeMembers::SetNodes(places), true).await
    }

    /// Completes an interrupted change of voters as it was intended. A removal happens in the same entry,
    /// because afterwards no record of the intent remains.
    async fn end_half(&self) -> Result<(), Error> {
        let metrics = self.metrics();
        match is_joint(&metrics) {
            true => {
                let nobody = ChangeMembers::AddVoterIds(BTreeSet::new());
                self.change_now(nobody, !removes(&metrics)).await
            }
            false => Ok(()),
        }
    }

    /// Changes the membership. With `retain`, voters that lose their vote become learners.
    pub(super) async fn change(&self, change: Change, retain: bool) -> Result<(), Error> {
        self.end_half().await?;
        self.change_now(change, retain).await
    }

    async fn change_now(&self, change: Change, retain: bool) -> Result<(), Error> {
        let metrics = self.metrics();
        // A removed leader keeps leading for a moment. INVARIANT: it changes no members, and openraft relies
        // on that. Tested by `a_leader_that_left_changes_no_members`.
        let membership = metrics.membership_config.membership();
        if membership.get_node(&self.node.0).is_none() {
            return Err(Error::NotLeader);
        }
        // Check the final configuration, in case a change is in progress.
        let votes_then = |voters: &BTreeSet<u64>| voters.contains(&self.node.0);
        if !membership.get_joint_config().last().is_some_and(votes_then) {
            self.leadership.stop_trusting();
        }
        let changed = self.raft.change_membership(change, retain).await;
        let at = changed.map_err(not_changed)?.log_id;
        // The next request must see the change, and Raft's metrics trail its response.
        let wait = self.raft.wait(Some(SHOWN));
        let told = wait.metrics(
            |metrics| {
                metrics
                    .membership_config
                    .log_id()
                    .is_some_and(|known| known >= at)
            },
            "the membership as it was changed",
        );
        told.await
            .map(drop)
            .map_err(|error| Error::Stopped(error.to_string()))
    }
}

/// INVARIANT: only a change that wrote no entry is reported as a conflict. A change takes up to three
/// entries, and a deposed leader may have written some of them. Tested by
/// `a_change_of_members_whose_leader_is_lost_has_an_unknown_outcome`.
fn not_changed(error: RaftError<Types, ClientWriteError<Types>>) -> Error {
    match error {
        RaftError::APIError(ClientWriteError::ChangeMembershipError(why)) => {
            Error::Membership(why.to_string())
        }
        lost => {
            tracing::info!(error = %lost, "a membership change was interrupted on this node");
            Error::Unknown
        }
    }
}

fn not_yet(detail: &str) -> Joined {
    Joined {
        done: false,
        detail: detail.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use openraft::errors::{ChangeMembershipError, EmptyMembership, ForwardToLeader};

    #[test]
    fn a_change_of_members_whose_leader_is_lost_has_an_unknown_outcome() {
        let of = |error| not_changed(RaftError::APIError(error));
        for lost in [
            ClientWriteError::ForwardToLeader,
            ClientWriteError::LogEntryDiscarded,
        ] {
            assert!(matches!(of(lost(ForwardToLeader::empty())), Error::Unknown));
        }
        let refused = ChangeMembershipError::EmptyMembership(EmptyMembership {});
        assert!(matches!(of(refused.into()), Error::Membership(_)));
    }
}
