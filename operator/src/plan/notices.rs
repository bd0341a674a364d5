//! Decides which Events to publish.
//!
//! Each [`Notice`] comes from a difference between the old and the new status, or from an applied action. A
//! change is therefore reported once, and a reconcile that changes nothing publishes nothing.

use super::action::{Action, Restart};
use super::keys::KeyStep;
use super::move_notices::{drain_notice, placement_notices};
use super::observed::Observed;
use super::takeover;
use super::{DatabaseObserved, Seen};
use crate::names::MemberName;
use orion_api::admin::DatabaseState;
use orion_crds::condition::{Condition, Status, find};
use orion_crds::database::{DatabaseStatus, condition as of_databases, reason as of_database};
use orion_crds::group::DeletionPolicy;
use orion_crds::group::{Member, MemberState, ReplicationGroupStatus, condition, reason};
use orion_plan::DatabaseAction;

/// One Event.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// Whether the Event is a warning.
    pub is_warning: bool,
    /// In one word.
    pub reason: String,
    /// What was done or found out, in one word.
    pub action: &'static str,
    /// In a sentence.
    pub note: String,
}

pub(super) fn normal(reason: impl Into<String>, action: &'static str, note: impl Into<String>) -> Notice {
    Notice {
        is_warning: false,
        reason: reason.into(),
        action,
        note: note.into(),
    }
}

pub(super) fn warning(reason: impl Into<String>, action: &'static str, note: impl Into<String>) -> Notice {
    Notice {
        is_warning: true,
        ..normal(reason, action, note)
    }
}

/// Conditions of a group that are told of when they turn, with what they are when all is well, and what is
/// said when they are well again. Ready has rules of its own; Progressing and UpdateFinalized are told of as
/// rolls.
const REPORTED_CONDITIONS: [(&str, Status, &str); 11] = [
    (condition::CONFIG_VALID, Status::True, "ConfigValid"),
    (condition::LIMITS_SUFFICIENT, Status::True, "LimitsSufficient"),
    (condition::QUORUM_HEALTHY, Status::True, "QuorumHealthy"),
    (
        condition::OBJECT_STORE_REACHABLE,
        Status::True,
        "ObjectStoreReachable",
    ),
    (condition::CREDENTIALS_VALID, Status::True, "CredentialsValid"),
    (condition::CERTIFICATES_VALID, Status::True, "CertificatesValid"),
    (condition::PLACEMENT_SATISFIED, Status::True, "PlacementSatisfied"),
    (condition::DISK_PRESSURE, Status::False, "DiskPressureOver"),
    (condition::DELETION_BLOCKED, Status::False, "DeletionUnblocked"),
    (condition::SPEC_SUPPORTED, Status::True, "SpecSupported"),
    (condition::FAILOVER_READY, Status::True, "FailoverReady"),
];

/// What a group's status says that it did not say before.
pub fn group_notices(before: &ReplicationGroupStatus, now: &ReplicationGroupStatus) -> Vec<Notice> {
    let (then, conditions) = (&before.conditions[..], &now.conditions[..]);
    let has_begun = before.group_id.is_some();
    let mut notices = Vec::new();
    if !has_begun && now.group_id.is_some() {
        notices.push(normal("Bootstrapped", "Bootstrap", "the group has bootstrapped"));
    }
    for (type_, good, well) in REPORTED_CONDITIONS {
        notices.extend(turned(then, conditions, type_, good, well));
    }
    notices.extend(drain_notice(then, conditions));
    notices.extend(takeover::notices(before, now));
    notices.extend(roll(then, conditions));
    notices.extend(ready(then, conditions));
    notices.extend(led(before, now).filter(|_| has_begun));
    notices.extend(lost(&before.members, &now.members));
    notices
}

/// A condition that turned bad, or is bad for another reason, or is good again.
fn turned(
    then: &[Condition],
    now: &[Condition],
    type_: &str,
    good: Status,
    well: &'static str,
) -> Option<Notice> {
    let (before, now) = (find(then, type_), find(now, type_)?);
    let was_bad = before.filter(|before| is_bad(before, good));
    match is_bad(now, good) {
        true if was_bad.is_none_or(|before| before.reason != now.reason) => {
            Some(warning(now.reason.clone(), "Observe", now.message.clone()))
        }
        false if now.status == good && was_bad.is_some() => {
            Some(normal(well, "Observe", now.message.clone()))
        }
        _ => None,
    }
}

/// An Unknown status is not a problem, and neither is waiting for the first members.
fn is_bad(condition: &Condition, good: Status) -> bool {
    condition.status != good
        && condition.status != Status::Unknown
        && condition.reason != reason::WAITING_FOR_MEMBERS
}

fn roll(then: &[Condition], now: &[Condition]) -> Option<Notice> {
    let is = |conditions: &[Condition], status, reasons: &[&str]| {
        find(conditions, condition::UPDATE_FINALIZED)
            .is_some_and(|found| found.status == status && reasons.contains(&found.reason.as_str()))
    };
    let rolls = |conditions: &[Condition]| is(conditions, Status::False, &[reason::ROLLING]);
    let halts = |conditions: &[Condition]| is(conditions, Status::False, &[reason::ROLL_HALTED]);
    let message = |type_| find(now, type_).map_or_else(String::new, |found| found.message.clone());
    match (rolls(then), halts(then), rolls(now), halts(now)) {
        (false, false, true, _) => Some(normal(
            "RollBegun",
            "Roll",
            "restarting pods one at a time, the leader last",
        )),
        (_, true, true, _) => Some(normal("RollGoesOn", "Roll", "the rolling restart has resumed")),
        (_, false, _, true) => Some(warning("RollHalted", "Roll", message(condition::READY))),
        (true, ..) | (_, true, ..) if !rolls(now) && !halts(now) => Some(normal(
            "RollDone",
            "Roll",
            "all pods have the newest template and are ready",
        )),
        _ => None,
    }
}

/// Reasons of Ready that no other condition tells of.
const PROBLEMS: [&str; 5] = [
    reason::RECOVERY_FAILED,
    reason::NAME_TAKEN,
    reason::REFUSED,
    reason::NOT_SUPPORTED,
    reason::MEMBERS_NOT_READY,
];

/// Members that are not ready while they are restarted are no news.
fn ready(then: &[Condition], now: &[Condition]) -> Option<Notice> {
    let (before, ready) = (find(then, condition::READY), find(now, condition::READY)?);
    let rolls = |conditions: &[Condition]| {
        find(conditions, condition::UPDATE_FINALIZED).is_some_and(|found| found.status == Status::False)
    };
    let is_rolling = rolls(then) || rolls(now);
    let is_problem =
        |reason: &str| PROBLEMS.contains(&reason) && !(is_rolling && reason == reason::MEMBERS_NOT_READY);
    let was = before.filter(|before| before.status == Status::False);
    match ready.status {
        Status::False if is_problem(&ready.reason) && was.is_none_or(|was| was.reason != ready.reason) => {
            Some(warning(ready.reason.clone(), "Observe", ready.message.clone()))
        }
        Status::True if !is_rolling && before.is_some_and(|before| before.status != Status::True) => {
            Some(normal("Ready", "Observe", ready.message.clone()))
        }
        _ => None,
    }
}

fn led(before: &ReplicationGroupStatus, now: &ReplicationGroupStatus) -> Option<Notice> {
    let leader =
        |status: &ReplicationGroupStatus| status.leader.as_ref().and_then(|leader| leader.pod.clone());
    let (old, new) = (leader(before), leader(now)?);
    match old {
        Some(old) if old == new => None,
        Some(old) => Some(normal(
            "LeaderChanged",
            "Observe",
            format!("{new} is the leader, replacing {old}"),
        )),
        None => Some(normal("LeaderChanged", "Observe", format!("{new} is the leader"))),
    }
}

fn lost(before: &[Member], now: &[Member]) -> Vec<Notice> {
    let is_lost = |member: &&Member| member.state == Some(MemberState::Lost);
    let was_lost = |pod: &str| before.iter().filter(is_lost).any(|member| member.pod == pod);
    let newly_lost = now.iter().filter(is_lost).filter(|member| !was_lost(&member.pod));
    let note = |member: &Member| format!("{} is permanently lost; a new member replaces it", member.pod);
    newly_lost
        .map(|member| warning("MemberLost", "Replace", note(member)))
        .collect()
}

/// What an action on a group's members that was carried out means to people; None: nothing.
pub fn action_notice(observed: &Observed, action: &Action) -> Option<Notice> {
    let of = |member: &MemberName, what: &str| format!("member {member} {what}");
    let (reason, verb, note) = match action {
        Action::CreateMember { member, .. } if observed.members.contains_key(member) => (
            "MemberRestored",
            "AddMember",
            of(member, "had no StatefulSet; it was recreated"),
        ),
        Action::CreateMember { member, .. } => ("MemberAdded", "AddMember", of(member, "was added")),
        Action::DeleteMember { member } => (
            "MemberRemoved",
            "RemoveMember",
            of(member, "was removed from the group; its pod is being deleted"),
        ),
        Action::DeleteClaim { member } => (
            "DiskDeleted",
            "DeleteDisk",
            of(
                member,
                "was removed from the group; its disk is being deleted because onScaleDown is Delete",
            ),
        ),
        Action::GrowClaim { member, size } => (
            "DiskGrown",
            "GrowDisk",
            of(member, &format!("is having its disk expanded to {size}")),
        ),
        Action::RestartPod { member, how, .. } => match how {
            Restart::Evict => (
                "PodRestarted",
                "Restart",
                of(member, "is being restarted with the new template"),
            ),
            Restart::Delete => (
                "PodReplaced",
                "Restart",
                of(member, "was not running; its pod is being recreated"),
            ),
        },
        Action::ChangeLeader { node } => {
            let membership = observed.membership.known();
            let member = membership.and_then(|known| known.members.get(node)?.member.clone());
            let who = member.map_or_else(|| node.to_string(), |member| format!("member {member}"));
            (
                "HandOver",
                "HandOver",
                format!("transferring leadership to {who}"),
            )
        }
        Action::StartRecovery => (
            "RecoveryBegun",
            "Recover",
            "the group is being recovered from its object store".into(),
        ),
        Action::StopRecovery { .. }
        | Action::StartCheck
        | Action::StopCheck { .. }
        | Action::UpdateMember { .. }
        | Action::BindClaim { .. }
        | Action::EndGroup
        | Action::OrphanMember { .. }
        | Action::MarkClaim { .. }
        | Action::ChangeRoles { .. }
        | Action::RemoveNode { .. }
        | Action::LabelPod { .. } => return None,
    };
    Some(normal(reason, verb, note))
}

/// What a step of the keys of tokens means to people; None: nothing.
pub fn key_notice(step: KeyStep) -> Option<Notice> {
    let (reason, note) = match step {
        KeyStep::Announce => (
            "TokenKeyAnnounced",
            "a new signing key was created; it is used once all nodes trust it",
        ),
        KeyStep::Sign => (
            "TokenKeyChanged",
            "the new key now signs the tokens; Secrets are being updated",
        ),
        KeyStep::Replace => (
            "TokenKeyReplaced",
            "the signing key was lost; a new key now signs the tokens",
        ),
        KeyStep::Forget => (
            "TokenKeyForgotten",
            "the previous key is no longer trusted; its tokens are rejected",
        ),
        KeyStep::Count | KeyStep::Recount => return None,
    };
    Some(normal(reason, "RotateTokens", note))
}

/// Reasons of a database's Ready that a person has to do something about. That its group does not serve is
/// told of the group, once, and not of each of its databases.
const DATABASE_PROBLEMS: [&str; 10] = [
    of_database::NAME_TAKEN,
    of_database::REFUSED,
    of_database::ADOPTION_REFUSED,
    of_database::NAMESPACE_REFUSED,
    of_database::GROUP_MISSING,
    of_database::GROUP_CLOSED,
    of_database::SOURCE_NOT_LOADED,
    of_database::MIGRATION_FAILED,
    of_database::CHANGE_FEED_FAILED,
    of_database::NOT_SUPPORTED,
];

/// What a database's status says that it did not say before.
pub fn database_notices(before: &DatabaseStatus, now: &DatabaseStatus) -> Vec<Notice> {
    let mut notices = Vec::new();
    let name = now.database_name.as_deref().unwrap_or_default();
    if before.database_id.is_none() && now.database_id.is_some() {
        notices.push(normal(
            "DatabaseMade",
            "Create",
            format!("the database {name} was created or adopted"),
        ));
    }
    let affected = |conditions: &[Condition]| {
        let ready = find(conditions, condition::READY).filter(|ready| ready.status == Status::False);
        ready
            .filter(|ready| DATABASE_PROBLEMS.contains(&ready.reason.as_str()))
            .cloned()
    };
    let is_ready = find(&now.conditions, condition::READY).is_some_and(|ready| ready.status == Status::True);
    // After a script, the database becomes ready one reconcile later, when its Secret exists.
    let was_pending = find(&before.conditions, condition::READY)
        .is_some_and(|ready| ready.reason == of_database::SECRET_PENDING);
    match (affected(&before.conditions), affected(&now.conditions)) {
        (before, Some(now)) if before.as_ref().is_none_or(|before| before.reason != now.reason) => {
            notices.push(warning(now.reason, "Observe", now.message));
        }
        (before, None) if is_ready && (before.is_some() || was_pending) => {
            notices.push(normal(
                "Ready",
                "Observe",
                format!("the database {name} is ready"),
            ));
        }
        _ => {}
    }
    notices.extend(placement_notices(before, now));
    // Only refusals are reported here. A rotation in progress publishes an Event for each step.
    let refusal = |status: &DatabaseStatus, type_| {
        let found = find(&status.conditions, type_);
        let refusals = [of_database::NOT_SUPPORTED, of_database::NAME_TAKEN];
        found
            .filter(|found| refusals.contains(&found.reason.as_str()))
            .cloned()
    };
    let optional_conditions = [
        (of_databases::TOKENS_ROTATED, "RotateTokens"),
        (of_databases::SPEC_SUPPORTED, "Observe"),
    ];
    for (type_, action) in optional_conditions {
        if let (None, Some(refused)) = (refusal(before, type_), refusal(now, type_)) {
            notices.push(warning(refused.reason, action, refused.message));
        }
    }
    notices
}

/// For a Database that goes without the drop that it asked for: where its data lies.
pub fn retained_notice(observed: &DatabaseObserved) -> Option<Notice> {
    let database = &observed.database;
    let id = database.status.as_ref()?.database_id.as_deref()?;
    let is_left = match &observed.actual {
        Seen::Known(actual) => actual
            .as_ref()
            .is_some_and(|actual| actual.state != DatabaseState::Dropped && actual.id.to_string() == id),
        Seen::Unknown => true,
    };
    let note =
        format!("the database was not dropped; its objects stay below db/{id}/ in its group's object store");
    (is_left && database.spec.deletion_policy == DeletionPolicy::Delete)
        .then(|| warning("DatabaseRetained", "Drop", note))
}

/// What an action on a database that was carried out means to people; None: nothing.
pub fn database_action_notice(action: &DatabaseAction) -> Option<Notice> {
    match action {
        DatabaseAction::Drop(name, _) => {
            let note = format!("the database {name} was dropped because deletionPolicy is Delete");
            Some(normal("DatabaseDropped", "Drop", note))
        }
        _ => None,
    }
}
