//! Builds a group's status: phase, conditions and members. The [`Report`] uses the same view as the plan, so
//! the two always agree.

use super::action::Action;
use super::check::Check;
use super::drain::DrainPlan;
use super::failover::{self, Stop};
use super::forwarding::Forwarding;
use super::group::{annotation, is_protected};
use super::health;
use super::keys::KeysSeen;
use super::limits::{self, EARLIER_DATABASES};
use super::observed::{Certificates, Observed};
use super::roll::{self, Roll};
use super::roster::{is_arriving, is_young, leader, members, quorum, version};
use super::store;
use super::takeover;
use super::view::{Entry, Fate, listed};
use crate::names;
use crate::render::Context;
use kube::ResourceExt;
use orion_api::admin::{MOVE_FORMAT, POLICY_FORMAT};
use orion_crds::condition::{Status, find};
use orion_crds::group::{
    ClientTls, Databases, GroupLimits, Mode, Phase, ReplicationGroupStatus, condition, reason,
};
use orion_plan::{Finding, group_progress, shortened, timed};

/// Most names of unmanaged databases that a status holds.
const SAMPLE_MAX: usize = 100;

/// What a status is made from.
pub(super) struct Report<'a> {
    pub(super) observed: &'a Observed,
    pub(super) entries: &'a [Entry<'a>],
    pub(super) roll: &'a Roll,
    /// Whether outdated pods wait for the annotation that requests their restart.
    pub(super) awaits_person: bool,
    pub(super) check: &'a Check,
    /// Whether no member is joining or leaving, in Raft or through a remaining StatefulSet.
    pub(super) is_settled: bool,
    pub(super) is_paused: bool,
    /// Whether members wait for a recovery.
    pub(super) recovers: bool,
    /// Whether the plan has anything to do that was not refused before.
    pub(super) is_busy: bool,
    /// Why the API server refused something that is still to be done.
    pub(super) refused: Option<&'a str>,
    pub(super) next_member: u32,
    pub(super) drain: &'a DrainPlan,
    pub(super) forwarding: Forwarding,
    pub(super) stop: Stop,
    pub(super) now: &'a str,
}

/// The status.
pub(super) fn of(report: &Report<'_>, context: &Context<'_>) -> ReplicationGroupStatus {
    let group = &report.observed.group;
    let before = group.status.clone().unwrap_or_default();
    let membership = report.observed.membership.known();
    let has_begun = membership.is_some_and(|membership| membership.leader.is_some());
    let findings = findings(report, before.group_id.is_some() || has_begun);
    let ready = &findings[0];
    let outage = Some(health::object_store(report)).filter(|store| store.status == Status::False);
    let message = match ready.status {
        // It serves, but not for ever.
        Status::True => outage
            .or_else(|| report.drain.unfinished().cloned())
            .or_else(|| limits::finding(report.observed))
            .map(|finding| shortened(&finding.message, 256)),
        // The roll may be waiting for the store.
        _ if let Some(outage) = outage.filter(|_| ready.reason == reason::ROLLING) => {
            Some(shortened(&outage.message, 256))
        }
        _ => Some(shortened(&ready.message, 256)),
    };
    let is_new = is_young(report) && quorum(report).status != Status::True;
    let phase = phase(report, is_new, ready);
    let ready_is_true = ready.status == Status::True;
    let conditions = timed(
        findings,
        &before.conditions,
        group.metadata.generation,
        report.now,
    );
    let version = version(report.entries);
    // The status has the image that a spec without one falls back to, so none that has not run yet.
    let is_proven = (group.spec.image.is_none() && has_begun)
        || (phase == Phase::Ready && !report.is_busy && !report.is_paused);
    let is_rolled_out = ready_is_true && report.roll == &Roll::Done && !report.is_paused;
    let serves_tls = match group.spec.tls.clients {
        ClientTls::Optional => before.serves_tls || is_rolled_out,
        clients => clients == ClientTls::Required,
    };
    let recorded = &report.observed.failover.pair.recorded;
    let remote = [
        group.spec.failover.remote_standby.clone(),
        before.external_standby,
    ];
    let remote = remote
        .into_iter()
        .flatten()
        .find(|standby| Some(&standby.name) == recorded.as_ref());
    ReplicationGroupStatus {
        phase: Some(phase),
        observed_generation: group.metadata.generation,
        message,
        conditions,
        // Once it has begun it has begun for ever, whatever is known now.
        group_id: before
            .group_id
            .or_else(|| has_begun.then(|| group.metadata.uid.clone()).flatten()),
        fleet: before.fleet,
        ready: Some(format!(
            "{}/{}",
            ready_count(report),
            wanted_count(report.observed)
        )),
        leader: leader(report, context),
        next_member: Some(report.next_member),
        members: members(report, context),
        databases: databases(report).or(before.databases),
        image: is_proven.then(|| context.image.to_owned()).or(before.image),
        version: version.or(before.version),
        format_version: membership
            .map(|membership| membership.format_level)
            .or(before.format_version),
        template_revision: Some(context.revision),
        certificate_expires: match &report.observed.certificates {
            Certificates::Until(second) => Some(health::date(*second)),
            Certificates::Unwanted => None,
            _ => before.certificate_expires,
        },
        handled_drain: report.drain.settings.handled_drain,
        forwards_until: report.forwarding.until().map(health::date),
        stops_after: report.stop.after.map(health::date),
        incarnation: takeover::incarnation(report.observed),
        takeover: takeover::last(report.observed).cloned(),
        remote_standby: recorded.clone(),
        external_standby: remote.filter(|standby| standby.url.is_some()),
        serves_tls,
        checked: match report.is_paused {
            true => before.checked,
            false => report.check.checked.clone(),
        },
    }
}

fn wanted_count(observed: &Observed) -> u32 {
    match observed.group.spec.hibernated {
        true => 0,
        false => observed
            .group
            .spec
            .member_sets
            .iter()
            .map(|set| set.replicas)
            .sum(),
    }
}

fn ready_count(report: &Report<'_>) -> usize {
    let staying = report.entries.iter().filter(|entry| entry.fate == Fate::Stays);
    staying.filter(|entry| entry.is_ready()).count()
}

/// The condition Ready is the first.
fn findings(report: &Report<'_>, has_begun: bool) -> Vec<Finding> {
    let mut findings = vec![
        is_ready(report, has_begun),
        progressing(report),
        health::bootstrapped(report, has_begun),
        quorum(report),
        health::object_store(report),
        health::credentials(report),
        health::certificates(report),
        health::placement(report),
        health::disks(report),
        update(report),
        deletion(report),
    ];
    findings.extend(report.drain.finding.clone());
    findings.extend(failover::finding(report));
    findings.extend(takeover::finding(report));
    findings.extend(unsupported(report));
    findings.extend(report.check.finding.clone());
    findings.extend(limits::finding(report.observed));
    findings.extend(group_progress(&findings));
    findings
}

/// The condition for optional settings that this version does not support. None if the spec has none.
fn unsupported(report: &Report<'_>) -> Option<Finding> {
    if store::is_private(&report.observed.group) {
        return Some(store::refusal(condition::SPEC_SUPPORTED));
    }
    let spec = &report.observed.group.spec;
    let databases = GroupLimits::default().databases;
    let status = report.observed.group.status.as_ref();
    let level = status.and_then(|status| status.format_version);
    let requested = [
        (
            spec.mode == Mode::FollowTheTenant,
            MOVE_FORMAT,
            "mode FollowTheTenant",
        ),
        (spec.failover.automatic, MOVE_FORMAT, "failover.automatic"),
        (
            ![databases, EARLIER_DATABASES].contains(&spec.limits.databases),
            POLICY_FORMAT,
            "limits.databases",
        ),
    ];
    let mut all = report.drain.settings.unsupported.clone();
    for (is_requested, needed, name) in requested {
        if is_requested && level.is_some_and(|level| level < needed) {
            all.push(format!("{name} needs format level {needed}: upgrade the group"));
        }
    }
    (!all.is_empty()).then(|| {
        let message = format!("{}; the group serves without it", all.join("; "));
        Finding::new(
            condition::SPEC_SUPPORTED,
            Status::False,
            reason::NOT_SUPPORTED,
            message,
        )
    })
}

fn is_ready(report: &Report<'_>, has_begun: bool) -> Finding {
    let no = |reason, message: String| Finding::new(condition::READY, Status::False, reason, message);
    let observed = report.observed;
    let (ready, wanted) = (ready_count(report), wanted_count(observed) as usize);
    if observed.group.metadata.deletion_timestamp.is_some() {
        return no(reason::DELETING, "the group is being deleted".into());
    }
    if store::is_refused(&observed.group) {
        return store::refusal(condition::READY);
    }
    let conflict = match (observed.foreign.first(), &observed.refused) {
        (Some(name), _) => {
            let message = format!(
                "{name} has another owner; rename the group or the token's Secret, or delete that object"
            );
            Some(no(reason::NAME_TAKEN, message))
        }
        (None, Some(why)) => Some(no(reason::REFUSED, why.clone())),
        (None, None) => None,
    };
    if let Some(finding) = conflict.clone().filter(|_| observed.is_held) {
        return finding;
    }
    let of_secrets = [health::credentials(report), health::certificates(report)];
    let is_of_a_secret =
        |finding: &Finding| finding.status == Status::False && finding.reason != reason::OBJECT_STORE_DENIED;
    if let Some(problem) = of_secrets.into_iter().find(is_of_a_secret) {
        return no(problem.reason, problem.message);
    }
    if observed.group.spec.hibernated {
        return no(
            reason::HIBERNATED,
            "spec.hibernated is true: there are no pods".into(),
        );
    }
    if let Some(taken) = takeover::finding(report).filter(|taken| taken.status == Status::True) {
        return no(taken.reason, taken.message);
    }
    if let Some(expired) = failover::finding(report).filter(|ready| ready.reason == reason::LEASE_EXPIRED) {
        return no(expired.reason, expired.message);
    }
    if let Some(message) = fenced(report) {
        return no(reason::FENCED, message);
    }
    if let Roll::Halted { by } = report.roll {
        let why = problem_of(report, by);
        return no(
            reason::ROLL_HALTED,
            format!("member {by} does not start with the new template{why}"),
        );
    }
    let quorum = quorum(report);
    let serves = has_begun && quorum.status == Status::True;
    if !serves && has_begun && !is_young(report) {
        return Finding {
            type_: condition::READY,
            ..quorum
        };
    }
    if let Some(obstacle) = report.check.obstacle() {
        return no(obstacle.reason, obstacle.message.clone());
    }
    if let Some(why) = report.refused {
        return no(
            reason::REFUSED,
            format!("a change that the spec requires was refused: {why}"),
        );
    }
    if !serves {
        return unready(report, has_begun, reason::WAITING_FOR_MEMBERS);
    }
    if ready < wanted {
        return unready(report, has_begun, reason::MEMBERS_NOT_READY);
    }
    if !report.is_settled {
        return no(reason::SCALING, "members are being added or removed".into());
    }
    // INVARIANT: a client that waits for Ready waits for the whole roll. Tested by
    // `a_group_is_not_ready_from_the_start_of_a_roll_to_its_end`.
    if report.roll != &Roll::Done && !report.awaits_person {
        return no(reason::ROLLING, "restarting pods one at a time".into());
    }
    // What members can do without.
    conflict.unwrap_or_else(|| {
        Finding::new(
            condition::READY,
            Status::True,
            reason::AS_WISHED,
            "all members are ready",
        )
    })
}

/// The message that names the fenced pods, if there are any.
fn fenced(report: &Report<'_>) -> Option<String> {
    let (group, named) = (
        report.observed.group.name_any(),
        listed(report.observed, names::FENCE),
    );
    let stopped = report.entries.iter().filter(|entry| !entry.seen.runs);
    let pods: Vec<String> = stopped
        .map(|entry| entry.name.pod(&group))
        .filter(|pod| named.contains(pod))
        .collect();
    (!pods.is_empty()).then(|| {
        format!(
            "the annotation {} keeps {} stopped",
            names::FENCE,
            pods.join(", ")
        )
    })
}

/// The condition Ready when too few members are ready. It uses `reason` unless a more specific cause is
/// known.
fn unready(report: &Report<'_>, has_begun: bool, reason: &'static str) -> Finding {
    let (ready, wanted) = (ready_count(report), wanted_count(report.observed));
    let (reason, why) = match health::cause(report, has_begun) {
        Some((reason, why)) => (reason, format!("; {why}")),
        None => (reason, first_problem(report)),
    };
    let message = format!("{ready} of {wanted} members are ready{why}");
    Finding::new(condition::READY, Status::False, reason, message)
}

fn problem_of(report: &Report<'_>, member: &str) -> String {
    let entry = report
        .entries
        .iter()
        .find(|entry| entry.name.to_string() == member);
    let problem = entry.and_then(|entry| entry.seen.pod.as_ref()?.problem.clone());
    problem.map_or_else(String::new, |why| format!(": {}", why.message))
}

/// Of a member that is not ready: what the kubelet or the scheduler says, or the node itself, or the leader.
fn first_problem(report: &Report<'_>) -> String {
    let mut unready = report.entries.iter().filter(|entry| !entry.is_ready());
    let problem = unready.find_map(|entry| {
        let of_pod = entry.seen.pod.as_ref().and_then(|pod| pod.problem.as_ref());
        let of_node = report.observed.answers.get(entry.name);
        let of_node = of_node.and_then(|problems| problems.first());
        let words = of_pod.map(|problem| &problem.message);
        let words = words.or(of_node.map(|problem| &problem.message));
        let is_cut_off = entry.is_reachable() == Some(false);
        let words = words
            .map(String::as_str)
            .or(is_cut_off.then_some("the leader gets no answer from it"))?;
        Some(format!("; {}: {words}", entry.name))
    });
    problem.unwrap_or_default()
}

fn progressing(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: &str| Finding::new(condition::PROGRESSING, status, reason, message);
    let rotates = report.observed.keys.as_ref().and_then(KeysSeen::waiting);
    // Only where nothing else is left to do.
    let is_idle = !report.is_busy && !report.entries.iter().any(roll::is_outdated);
    let refused = report.refused.filter(|_| is_idle);
    match (report.is_paused, report.roll, report.is_settled, report.is_busy) {
        (true, ..) => finding(
            Status::False,
            reason::PAUSED,
            "the annotation orion-db.dev/paused is true",
        ),
        _ if store::is_refused(&report.observed.group) => store::refusal(condition::PROGRESSING),
        (_, Roll::Halted { .. }, ..) => finding(
            Status::False,
            reason::ROLL_HALTED,
            "a pod with the new template does not start",
        ),
        _ if let Some(obstacle) = report.check.obstacle() => {
            let is_running = obstacle.status == Status::Unknown;
            finding(
                if is_running { Status::True } else { Status::False },
                obstacle.reason,
                &obstacle.message,
            )
        }
        _ if refused.is_some() => finding(Status::False, reason::REFUSED, refused.unwrap_or_default()),
        (_, Roll::Next(_) | Roll::Waiting, true, _) => {
            finding(Status::True, reason::ROLLING, "restarting pods one at a time")
        }
        (_, _, true, false) if rotates.is_some() => {
            finding(Status::True, reason::ROTATING_KEYS, &rotates.unwrap_or_default())
        }
        (_, _, true, false) => finding(Status::False, reason::AS_WISHED, "the group matches its spec"),
        (.., false) if report.observed.group.spec.hibernated => {
            finding(Status::False, reason::HIBERNATED, "there are no pods")
        }
        (.., false) if fenced(report).is_some() => {
            finding(Status::False, reason::FENCED, "pods are fenced by an annotation")
        }
        _ => finding(
            Status::True,
            reason::SCALING,
            "members are being added or removed",
        ),
    }
}

/// Whether all members run the template, and the formats of their release are written.
fn update(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::UPDATE_FINALIZED, status, reason, message);
    let staying = || report.entries.iter().filter(|entry| entry.fate == Fate::Stays);
    let outdated = staying().filter(|entry| roll::is_outdated(entry)).count();
    let (all, before) = (staying().count(), report.observed.group.status.as_ref());
    let before = before.and_then(|status| find(&status.conditions, condition::UPDATE_FINALIZED));
    let was_rolling = before
        .is_some_and(|before| before.status == Status::False && before.reason != reason::FORMAT_PENDING);
    let are_ready = || staying().all(|entry| entry.is_ready() || !entry.seen.runs);
    match (report.roll, report.observed.membership.known()) {
        (Roll::Halted { by }, _) => finding(
            Status::False,
            reason::ROLL_HALTED,
            format!("member {by} does not start with the new template; no other member will be restarted"),
        ),
        (Roll::Next(_) | Roll::Waiting, _) => finding(
            Status::False,
            reason::ROLLING,
            format!("{} of {all} pods have the newest template", all - outdated),
        ),
        // The last one is on its way, and may yet fail.
        (Roll::Done, _) if was_rolling && !are_ready() => finding(
            Status::False,
            reason::ROLLING,
            "the pods that were restarted are not all ready yet".to_owned(),
        ),
        (Roll::Done, None) => finding(
            Status::Unknown,
            reason::UNKNOWN,
            "no node could be queried for the format level".to_owned(),
        ),
        (Roll::Done, Some(known)) if known.format_level < known.reads_level => finding(
            Status::False,
            reason::FORMAT_PENDING,
            format!(
                "all members support format level {}, but the group still writes level {}; the older release can be restored until the level is raised",
                known.reads_level, known.format_level
            ),
        ),
        (Roll::Done, Some(_)) => finding(
            Status::True,
            reason::AS_WISHED,
            "all pods have the newest template, and the group writes the format level of their release"
                .to_owned(),
        ),
    }
}

fn deletion(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::DELETION_BLOCKED, status, reason, message);
    let observed = report.observed;
    let is_deleting = observed.group.metadata.deletion_timestamp.is_some();
    let is_blocking = is_deleting && annotation(observed, names::ABANDON).is_none();
    let keeps = observed.group.spec.deletion_policy == orion_crds::group::DeletionPolicy::Retain;
    match (
        is_blocking,
        observed.referring.first(),
        observed.databases.known(),
    ) {
        (false, ..) => finding(Status::False, reason::AS_WISHED, "nothing blocks deletion".into()),
        (true, ..) if is_protected(observed) => {
            let message =
                "spec.deleteProtection keeps the group; set it to false to delete the group".to_owned();
            finding(Status::True, reason::DELETE_PROTECTED, message)
        }
        (true, Some(name), _) => {
            let count = observed.referring.len();
            let message =
                format!("{count} Database objects refer to the group, such as {name}; delete them first");
            finding(Status::True, reason::DATABASES_REFER, message)
        }
        (true, None, Some(databases)) if databases.total > 0 && !keeps => {
            let message = format!(
                "{} databases are in the group; drop them, or set deletionPolicy to Retain to leave them in the object store",
                databases.total
            );
            finding(Status::True, reason::DATABASES_REMAIN, message)
        }
        (true, None, None) if !keeps => {
            let message = "no node could be queried for the remaining databases".to_owned();
            finding(Status::True, reason::UNKNOWN, message)
        }
        (true, None, _) if let Some((reason, message)) = report.forwarding.blocker() => {
            finding(Status::True, reason, message)
        }
        (true, None, _) if super::group::awaits_store(observed) => {
            let message = "the newest commits may not be in the object store yet; restore access to the store, or set the annotation orion-db.dev/abandon to delete the group and lose them";
            finding(Status::True, reason::OBJECT_STORE_UNAVAILABLE, message.to_owned())
        }
        (true, None, _) if report.stop.must_wait => {
            let message = "automatic failover is being turned off first".to_owned();
            finding(Status::False, reason::DELETING, message)
        }
        (true, None, _) if keeps => {
            finding(Status::False, reason::DELETING, "nothing blocks deletion".into())
        }
        (true, None, _) if report.is_paused => {
            let message =
                "the group's data will be deleted when the annotation orion-db.dev/paused is removed"
                    .to_owned();
            finding(Status::True, reason::PAUSED, message)
        }
        (true, None, _) => match observed.refusals.iter().find(|it| it.action == Action::EndGroup) {
            Some(refusal) => {
                let message = format!("the nodes cannot delete the group's data: {}", refusal.why);
                finding(Status::True, reason::REFUSED, message)
            }
            None => finding(
                Status::False,
                reason::DELETING,
                "the group's data in the object store is being deleted".into(),
            ),
        },
    }
}

fn phase(report: &Report<'_>, is_new: bool, ready: &Finding) -> Phase {
    match (ready.status, ready.reason) {
        (_, reason::DELETING) => Phase::Deleting,
        (_, reason::HIBERNATED) => Phase::Hibernated,
        (Status::True, _) if matches!(report.roll, Roll::Next(_) | Roll::Waiting) => Phase::Updating,
        (Status::True, _) if report.drain.unfinished().is_some() => Phase::Draining,
        (Status::True, _) => Phase::Ready,
        (_, reason::RECOVERING | reason::RECOVERY_FAILED) => Phase::Recovering,
        (_, reason::QUORUM_LOST | reason::NOT_SUPPORTED | reason::TAKEN_OVER | reason::LEASE_EXPIRED) => {
            Phase::Failed
        }
        (
            _,
            reason::NAME_TAKEN
            | reason::SECRET_MISSING
            | reason::SECRET_INVALID
            | reason::REFUSED
            | reason::CONFIG_REFUSED,
        ) => {
            if is_new {
                Phase::Pending
            } else {
                Phase::Degraded
            }
        }
        (_, reason::FENCED | reason::ROLL_HALTED | reason::UNKNOWN | reason::CERTIFICATE_EXPIRED) => {
            Phase::Degraded
        }
        _ if is_new => Phase::Bootstrapping,
        (_, reason::SCALING) => Phase::Scaling,
        (_, reason::CHECKING_CONFIG) => Phase::Updating,
        // Members are not ready: for what was asked, or by themselves.
        _ if !matches!(report.roll, Roll::Done) => Phase::Updating,
        _ if !report.is_settled => Phase::Scaling,
        (_, reason::MEMBERS_NOT_READY) if update(report).reason == reason::ROLLING => Phase::Updating,
        (_, reason::MEMBERS_NOT_READY) if grows(report) => Phase::Scaling,
        _ => Phase::Degraded,
    }
}

/// Whether the group is at the start of growing, when the new members do not exist yet, or at the end, when
/// only their probes are pending.
fn grows(report: &Report<'_>) -> bool {
    if report.entries.iter().all(Entry::is_ready) {
        return true;
    }
    let before = report
        .observed
        .group
        .status
        .as_ref()
        .and_then(|status| status.phase);
    let is_there = |entry: &Entry<'_>| entry.is_ready() || is_arriving(report, entry);
    matches!(before, Some(Phase::Bootstrapping | Phase::Scaling)) && report.entries.iter().all(is_there)
}

fn databases(report: &Report<'_>) -> Option<Databases> {
    let seen = report.observed.databases.known()?;
    let unmanaged = u32::try_from(seen.unmanaged.len()).unwrap_or(u32::MAX);
    Some(Databases {
        total: Some(seen.total),
        unmanaged: Some(unmanaged),
        unmanaged_sample: seen.unmanaged.iter().take(SAMPLE_MAX).cloned().collect(),
    })
}
