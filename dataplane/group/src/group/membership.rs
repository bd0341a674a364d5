//! Who is in the group. Each change is one change of Raft's joint consensus, made by the leader.
//!
//! A node that wants in asks until it is what it wants to be: first it learns, and votes when it has caught up. Whoever comes
//! with the address of a member but another id took that member's place: its disk is gone, and with it the votes that it
//! gave, so the old id leaves as the new one begins to vote. Later an operator says what a member is.
//!
//! INVARIANT: nobody begins or stops to vote unless a majority of those who vote then answers and writes: the change itself
//! could not be committed, and with it nothing else ever again. Tested by `a_change_that_would_leave_no_quorum_is_refused` and
//! `no_group_is_left_to_a_disk_that_takes_nothing`.
//!
//! INVARIANT: a node id that left never comes back: its votes of then and of now would be two. Tested by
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

/// How long those who are to vote have to write what is in the log by then.
const WRITE: Duration = Duration::from_secs(2);

/// How long Raft has to show a change that it has answered.
const SHOWN: Duration = Duration::from_secs(2);

type Change = ChangeMembers<u64, Place>;
pub(super) type Metrics = RaftMetrics<Types>;

/// What a wish for roles comes to.
struct TargetMembership {
    /// Of those whose role changes.
    places: BTreeMap<u64, Place>,
    /// Who votes then, if those are others than now.
    voters: Option<BTreeSet<u64>>,
}

pub(super) fn voters(metrics: &Metrics) -> BTreeSet<u64> {
    metrics.membership_config.membership().voter_ids().collect()
}

/// Whether so many are more than half of them.
pub(super) fn is_majority(metrics: &Metrics, many: usize) -> bool {
    2 * many > voters(metrics).len()
}

/// Old voters and new ones must agree.
fn is_joint(metrics: &Metrics) -> bool {
    metrics.membership_config.membership().get_joint_config().len() > 1
}

/// Whether a change of voters that was left half-way was to remove somebody. Who is only to stop voting has another role since before it.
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
        return Some("has not taken anything from this leader yet".into());
    };
    let lacks = metrics.last_log_index.unwrap_or(0).saturating_sub(matched.index);
    (lacks > CAUGHT_UP).then(|| format!("lacks {lacks} entries"))
}

/// INVARIANT: nobody begins to vote beside a voter of its address: of the two only one can answer, and the quorum would count
/// both. Tested by `who_has_the_address_of_a_voter_votes_only_in_its_place`.
fn check_addresses(metrics: &Metrics, now: &BTreeSet<u64>, wanted: &BTreeSet<u64>) -> Result<(), Error> {
    let membership = metrics.membership_config.membership();
    let address = |id: &u64| membership.get_node(id).map(|place| &place.address);
    for new in wanted.difference(now) {
        if let Some(old) = wanted.intersection(now).find(|old| address(old) == address(new)) {
            let (old, new) = (NodeId(*old), NodeId(*new));
            return Err(Error::Membership(format!(
                "node {new} has the address of the voter {old}; if that one has lost its disk, exchange them: {new}=voter {old}=learner"
            )));
        }
    }
    Ok(())
}

impl Group {
    /// As the leader: one step towards what a node wants to be.
    pub async fn take_in(&self, join: Join) -> Result<Joined, Error> {
        if !self.serves() {
            return Ok(not_yet("this node does not lead the group"));
        }
        // INVARIANT: not with the turn to change members, which a hand-over needs: on a full disk this takes all of its time. Tested by
        // `a_newcomer_that_waits_for_a_snapshot_holds_up_no_hand_over`.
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
            return Ok(not_yet("it learns"));
        };
        let place = Place {
            address: join.address.clone(),
            role: known.role,
            format_level: join.format_level,
            topology: join.topology(),
        };
        if place != *known {
            self.set_place(NodeId(join.node), place).await?;
            return Ok(not_yet("its address, release or topology has changed"));
        }
        let voters = voters(&metrics);
        let begins_to_vote = known.role == Role::Voter && !voters.contains(&join.node);
        if begins_to_vote && let Some(why) = cannot_vote(&metrics, join.node) {
            return Ok(not_yet(&format!("it {why}")));
        }
        // Who was at its address before had the disk that it is to replace. One that votes already has only moved there, and a voter who
        // was there comes back elsewhere with its disk.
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

    /// The place that a node has, none if it is new; an error if it may have none.
    fn admit<'m>(&self, join: &Join, metrics: &'m Metrics) -> Result<Option<&'m Place>, Error> {
        let (level, reads) = (self.catalog.format_level(), join.format_level);
        if reads < level {
            return Err(Error::FormatLevel { level, reads });
        }
        let membership = metrics.membership_config.membership();
        if let Some(known) = membership.get_node(&join.node) {
            return Ok(Some(known));
        }
        if self.catalog.has_left(join.node) {
            return Err(Error::Membership(format!(
                "node {} was removed from the group; with an empty data directory it comes back as another one",
                NodeId(join.node)
            )));
        }
        // INVARIANT: all members have one object store. Tested by `a_node_with_another_groups_store_is_not_taken_in`.
        if let Some(founder) = join
            .founder
            .map(NodeId)
            .filter(|founder| self.ever_had(*founder) == Some(false))
        {
            return Err(Error::Membership(format!(
                "the newcomer's object store has another group of this name, begun by node {founder}; give it the object_store.url of the members"
            )));
        }
        Ok(None)
    }

    /// INVARIANT: a newcomer, or another member, takes a member's address only if it is the one who answers there: its configuration may be
    /// a copy. Tested by `a_newcomer_with_the_address_of_a_member_is_not_taken_in_unless_it_answers_there`.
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
                "{} is the address of node {}, and the one that wants it does not answer there; unless it replaces that one, give it a cluster.advertise of its own",
                join.address,
                NodeId(*member)
            ))),
        }
    }

    async fn add_learner(&self, join: Join, metrics: &Metrics) -> Result<(), Error> {
        // One that is not to vote asks no second time: a replica whose disk it replaces leaves now.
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
        };
        let added = ChangeMembers::AddNodes(BTreeMap::from([(join.node, place)]));
        self.change(ChangeMembers::Batch(vec![replaced, added]), true)
            .await
    }

    /// With the turn to change members: who they are.
    ///
    /// INVARIANT: a change is judged by one set of voters. Half-way through an earlier one those who are about to go would count too. Tested
    /// by `a_voter_that_is_half_way_out_counts_for_no_later_quorum`.
    async fn whole_members(&self) -> Result<Metrics, Error> {
        self.end_half().await?;
        Ok(self.metrics())
    }

    /// As the leader: waits for the turn, and then does `change` to its end.
    ///
    /// INVARIANT: not for who has left before its turn. Without a quorum his attempts would pile up, and all be made when it is back, however
    /// old. Tested by `a_change_of_members_whose_client_left_before_its_turn_is_not_made`.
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

    /// Gives a voter another role and leaves it its vote, as a leader does that is lost in between.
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

    /// Some begin to vote, others leave, at once.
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

    /// As the leader: members are to be this from now on. Those that are to vote must have caught up.
    /// A leader that stops voting by it hands over a moment later ([`Group::end_change`]).
    ///
    /// INVARIANT: it goes to its end, also where whoever asked for it has left: half-way both the old and the new voters must
    /// agree to everything. Tested by `a_change_of_members_that_nobody_waits_for_goes_to_its_end`.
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
            // It may be so only for a leader that was replaced.
            true => self.barrier().await?,
            false => self.change(ChangeMembers::SetNodes(places), true).await?,
        }
        match voters {
            Some(voters) => self.replace_voters(voters).await,
            None => Ok(()),
        }
    }

    /// As the leader: refuses what [`Group::set_roles`] would refuse now. Goes to its end, because it ends a change that was left half-way.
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

    /// One that died a moment ago lacks few entries, so it is asked too.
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

    /// Who stops voting goes on learning.
    async fn replace_voters(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        if !voters.contains(&self.node.0) {
            self.leadership.stop_trusting();
        }
        self.change(ChangeMembers::ReplaceAllVoters(voters), true).await
    }

    /// Takes the vote from those who have another role: that is an entry of its own, after which a leader may be lost.
    ///
    /// INVARIANT: not before all vote who are to, which they ask for themselves: an exchange would leave fewer voters than anybody
    /// wished. Tested by `a_voter_that_was_given_another_role_loses_its_vote_when_all_others_have_theirs`.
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

    /// Waits until the members or their places are others than now.
    pub fn members_changed(&self) -> impl Future<Output = ()> + use<> {
        let before = self.leadership.roster().members;
        self.leadership.until(move |now| now.members != before)
    }

    /// Whether `voters`, once they are those who vote, can commit anything: a majority answers, and has on its disks what is in
    /// the log by now. A heartbeat alone is answered also where a disk takes nothing.
    async fn check_can_decide(&self, voters: BTreeSet<u64>) -> Result<(), Error> {
        let many = voters.len();
        if many == 0 {
            return Err(Error::Membership("nobody would be left who votes".into()));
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
        // Nobody answers one that was replaced meanwhile.
        self.check_leads()?;
        Err(Error::Membership(format!(
            "{many} would vote then, and no majority of them answers and writes: the group could not write any more; bring those back that are away, or remove them first"
        )))
    }

    /// As the leader: ends a change of members that was left half-way, until when a majority of the old voters and one of the
    /// new must agree to everything. A leader without a vote hands over: openraft would let one that became a
    /// learner, or was elected before it knew that it may not be, lead on for ever, without a lease.
    pub async fn end_change(self: &Arc<Group>) -> Result<(), Error> {
        let one = self.changing_members.begin().await;
        if !self.serves() || injected_bug::is_active(InjectedBug::ChangeIsLeftHalfWay) {
            return Ok(());
        }
        self.end_half().await?;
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
            "nobody takes over from a leader without a vote".into(),
        ))
    }

    /// As the leader: a member leaves for good. That it is not there is as good. Goes to its end, as
    /// [`Group::set_roles`] does.
    pub async fn remove_member(self: &Arc<Group>, node: NodeId) -> Result<(), Error> {
        self.with_change_lock(async move |group, metrics| group.remove(node, &metrics).await)
            .await
    }

    async fn remove(&self, node: NodeId, metrics: &Metrics) -> Result<(), Error> {
        if metrics.membership_config.membership().get_node(&node.0).is_none() {
            // Another leader may have taken it in.
            return self.barrier().await;
        }
        self.exchange(BTreeSet::new(), &BTreeSet::from([node.0]), &voters(metrics))
            .await
    }

    /// Whether the node is a member, or was. Of one that is on its way out nobody knows until that is applied.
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

    /// This node is a member, and votes if it is to: not only among those who are to come.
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

    /// Only the leader may go on.
    pub fn check_leads(&self) -> Result<(), Error> {
        match self.serves() {
            true => Ok(()),
            false => Err(Error::NotLeader),
        }
    }

    /// A member is there from now on, and is this.
    pub(super) async fn set_place(&self, member: NodeId, place: Place) -> Result<(), Error> {
        let places = BTreeMap::from([(member.0, place)]);
        self.change(ChangeMembers::SetNodes(places), true).await
    }

    /// Ends a change of voters that was left half-way as what it was: who was to go goes, in the same entry, because after it nobody
    /// would know that.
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

    /// With `retain` voters that stop voting go on learning.
    pub(super) async fn change(&self, change: Change, retain: bool) -> Result<(), Error> {
        self.end_half().await?;
        self.change_now(change, retain).await
    }

    async fn change_now(&self, change: Change, retain: bool) -> Result<(), Error> {
        let metrics = self.metrics();
        // Who left leads on for a moment. INVARIANT: it changes no members; openraft counts on that. Tested by
        // `a_leader_that_left_changes_no_members`.
        let membership = metrics.membership_config.membership();
        if membership.get_node(&self.node.0).is_none() {
            return Err(Error::NotLeader);
        }
        // As the membership is, or will be when its change has ended.
        let votes_then = |voters: &BTreeSet<u64>| voters.contains(&self.node.0);
        if !membership.get_joint_config().last().is_some_and(votes_then) {
            self.leadership.stop_trusting();
        }
        let changed = self.raft.change_membership(change, retain).await;
        let at = changed.map_err(not_changed)?.log_id;
        // Whoever asks next is to see it: Raft tells of it a moment after it answers.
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

/// INVARIANT: only what has left no entry is called a conflict. A change is up to three entries, and a leader that is lost may have
/// made some. Tested by `a_change_of_members_whose_leader_is_lost_has_an_unknown_outcome`.
fn not_changed(error: RaftError<Types, ClientWriteError<Types>>) -> Error {
    match error {
        RaftError::APIError(ClientWriteError::ChangeMembershipError(why)) => {
            Error::Membership(why.to_string())
        }
        lost => {
            tracing::info!(error = %lost, "a change of members did not get to its end here");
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
