//! Derives the conditions for a group's object store, credentials, certificates, disks and scheduling from
//! what its pods and nodes report.
//!
//! A single problem makes a condition unhealthy. A condition is Unknown if there is no report.

use super::observed::{Certificates, Credentials, PodProblemKind};
use super::roster::role_now;
use super::status::Report;
use super::view::{Entry, Fate};
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use orion_api::admin::{ProblemKind, Topology};
use orion_crds::condition::Status;
use orion_crds::group::{BootstrapPolicy, Issuer, condition, reason};
use orion_plan::{Finding, Located, mode_finding};
use std::collections::BTreeMap;

/// The first that says one of these, in its own words: a node of itself, or the kubelet and the scheduler of
/// a pod that is not ready.
pub(super) fn first_report(
    report: &Report<'_>,
    nodes: &[ProblemKind],
    pods: &[PodProblemKind],
) -> Option<String> {
    let of_node = |entry: &Entry<'_>| {
        let mut problems = report.observed.answers.get(entry.name)?.iter();
        let problem = problems.find(|problem| nodes.contains(&problem.kind))?;
        Some(problem.message.clone())
    };
    let of_pod = |entry: &Entry<'_>| {
        let pod = entry.seen.pod.as_ref().filter(|pod| !pod.is_ready)?;
        let problem = pod
            .problem
            .as_ref()
            .filter(|problem| pods.contains(&problem.kind))?;
        Some(problem.message.clone())
    };
    let mut entries = report.entries.iter().filter(|entry| entry.fate != Fate::Lost);
    entries.find_map(|entry| {
        let message = of_node(entry).or_else(|| of_pod(entry))?;
        Some(format!("{}: {message}", entry.name))
    })
}

fn store_denies(report: &Report<'_>) -> Option<String> {
    let (node, pod) = (ProblemKind::ObjectStoreDenied, PodProblemKind::ObjectStoreDenied);
    first_report(report, &[node], &[pod])
}

fn store_is_away(report: &Report<'_>) -> Option<String> {
    let (node, pod) = (
        ProblemKind::ObjectStoreUnavailable,
        PodProblemKind::ObjectStoreUnavailable,
    );
    first_report(report, &[node], &[pod])
}

fn group_exists_in_store(report: &Report<'_>) -> Option<String> {
    let (node, pod) = (ProblemKind::GroupElsewhere, PodProblemKind::GroupElsewhere);
    let why = first_report(report, &[node], &[pod])?;
    let group = &report.observed.group;
    let advice = match group.spec.bootstrap.policy {
        BootstrapPolicy::RecoverOrCreate => format!(
            "that group may be running, so it was not recovered; the log of the pod {}-recovery says why",
            group.name_any()
        ),
        _ => "if that group lost its disks, set bootstrap.policy: Recover to restore it".to_owned(),
    };
    Some(format!("{why}; {advice}"))
}

/// Why members are not ready, where something names it: the reason and the words.
pub(super) fn cause(report: &Report<'_>, has_begun: bool) -> Option<(&'static str, String)> {
    if let Some(recovery) = recovery(report) {
        return Some(recovery);
    }
    let of_pod = |kind| first_report(report, &[], &[kind]);
    // A member of a bootstrapped group may report this merely because its peers are down.
    let exists_in_store = group_exists_in_store(report).filter(|_| !has_begun);
    [
        (reason::GROUP_EXISTS, exists_in_store),
        (reason::OBJECT_STORE_DENIED, store_denies(report)),
        (reason::OBJECT_STORE_UNAVAILABLE, store_is_away(report)),
        (reason::IMAGE_UNAVAILABLE, of_pod(PodProblemKind::Image)),
        (reason::UNSCHEDULABLE, of_pod(PodProblemKind::Unschedulable)),
        (reason::CRASHING, of_pod(PodProblemKind::Crash)),
        (reason::CRASHING, of_pod(PodProblemKind::GroupElsewhere)),
    ]
    .into_iter()
    .find_map(|(reason, why)| Some((reason, why?)))
}

/// Why members wait for a recovery, where they do.
fn recovery(report: &Report<'_>) -> Option<(&'static str, String)> {
    let pod = report.observed.recovery.as_ref();
    match pod.and_then(|pod| pod.problem.as_deref()) {
        _ if !report.recovers => None,
        Some(why) => Some((
            reason::RECOVERY_FAILED,
            format!("the recovery failed and is being retried: {why}"),
        )),
        None => Some((
            reason::RECOVERING,
            "the group is being recovered from its object store".into(),
        )),
    }
}

pub(super) fn bootstrapped(report: &Report<'_>, has_begun: bool) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::BOOTSTRAPPED, status, reason, message);
    let waits = reason::WAITING_FOR_MEMBERS;
    if let Some((reason, why)) = recovery(report) {
        return finding(Status::False, reason, why);
    }
    match (
        has_begun,
        group_exists_in_store(report),
        report.observed.answers.is_empty(),
    ) {
        (true, ..) => finding(
            Status::True,
            reason::AS_WISHED,
            "the group has bootstrapped".into(),
        ),
        (false, Some(why), _) => finding(Status::False, reason::GROUP_EXISTS, why),
        (false, None, false) => finding(Status::False, waits, "the group has no leader yet".into()),
        (false, None, true) => finding(Status::False, waits, "no node answers yet".into()),
    }
}

pub(super) fn object_store(report: &Report<'_>) -> Finding {
    let finding = |status, reason, message: String| {
        Finding::new(condition::OBJECT_STORE_REACHABLE, status, reason, message)
    };
    let answers = !report.observed.answers.is_empty();
    match (store_is_away(report), store_denies(report), answers) {
        (Some(why), ..) => finding(Status::False, reason::OBJECT_STORE_UNAVAILABLE, why),
        (None, Some(_), _) => finding(
            Status::True,
            reason::AS_WISHED,
            "the object store is reachable but rejects the credentials".into(),
        ),
        (None, None, true) => finding(
            Status::True,
            reason::AS_WISHED,
            "the object store answered the latest request of every node".into(),
        ),
        (None, None, false) => nobody(condition::OBJECT_STORE_REACHABLE),
    }
}

pub(super) fn credentials(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::CREDENTIALS_VALID, status, reason, message);
    match (&report.observed.credentials, store_denies(report)) {
        (Credentials::Missing(name), _) => finding(
            Status::False,
            reason::SECRET_MISSING,
            format!("Secret {name} does not exist"),
        ),
        (Credentials::Invalid(why), _) => finding(Status::False, reason::SECRET_INVALID, why.clone()),
        (_, Some(why)) => finding(Status::False, reason::OBJECT_STORE_DENIED, why),
        (Credentials::Valid, None) => finding(
            Status::True,
            reason::AS_WISHED,
            "all Secrets exist, and no credentials were rejected".into(),
        ),
        (Credentials::Unknown, None) => finding(
            Status::Unknown,
            reason::UNKNOWN,
            "Secrets could not be read".into(),
        ),
    }
}

pub(super) fn certificates(report: &Report<'_>) -> Finding {
    let finding = |status, reason, message: String| {
        Finding::new(condition::CERTIFICATES_VALID, status, reason, message)
    };
    let now: Option<Timestamp> = report.now.parse().ok();
    match &report.observed.certificates {
        Certificates::Unwanted => finding(
            Status::True,
            reason::AS_WISHED,
            "tls.peers is Disabled, so no certificates are needed".into(),
        ),
        Certificates::Missing(name) => finding(
            Status::False,
            reason::SECRET_MISSING,
            match report.observed.group.spec.tls.issuer {
                Issuer::CertManager => format!("cert-manager has not created the Secret {name} yet"),
                _ => format!("Secret {name} does not exist"),
            },
        ),
        Certificates::Invalid(why) => finding(Status::False, reason::SECRET_INVALID, why.clone()),
        Certificates::Until(second) if now.is_some_and(|now| *second <= now.as_second()) => finding(
            Status::False,
            reason::CERTIFICATE_EXPIRED,
            format!("the peer certificates expired at {}", date(*second)),
        ),
        Certificates::Until(second) => finding(
            Status::True,
            reason::AS_WISHED,
            format!("the peer certificates are valid until {}", date(*second)),
        ),
        Certificates::Unknown => finding(
            Status::Unknown,
            reason::UNKNOWN,
            "the peer certificates could not be read".into(),
        ),
    }
}

/// A time as conditions have it.
pub(super) fn date(second: i64) -> String {
    Timestamp::from_second(second).map_or_else(
        |_| second.to_string(),
        |time| time.strftime("%Y-%m-%dT%H:%M:%SZ").to_string(),
    )
}

pub(super) fn placement(report: &Report<'_>) -> Finding {
    let finding = |status, reason, message: String| {
        Finding::new(condition::PLACEMENT_SATISFIED, status, reason, message)
    };
    if let Some(why) = first_report(report, &[], &[PodProblemKind::Unschedulable]) {
        return finding(Status::False, reason::UNSCHEDULABLE, why);
    }
    let members: Vec<Located> = report.entries.iter().filter_map(located).collect();
    // While members join or leave, their roles are not final.
    if let Some(finding) = mode_finding(&report.observed.group.spec, &members).filter(|_| report.is_settled) {
        return finding;
    }
    let mut machines: BTreeMap<&str, u32> = BTreeMap::new();
    let staying = report.entries.iter().filter(|entry| entry.fate == Fate::Stays);
    for machine in staying.filter_map(|entry| entry.seen.pod.as_ref()?.machine.as_deref()) {
        *machines.entry(machine).or_default() += 1;
    }
    // Allowed, where antiAffinity is Preferred; but worth knowing.
    let shared = machines.iter().find(|(_, members)| **members > 1);
    match (machines.is_empty(), shared) {
        (true, _) => finding(Status::Unknown, reason::UNKNOWN, "no pod is scheduled yet".into()),
        (false, Some((machine, members))) => finding(
            Status::True,
            reason::AS_WISHED,
            format!("all pods are scheduled; {members} of them share {machine}"),
        ),
        (false, None) => finding(Status::True, reason::AS_WISHED, "all pods are scheduled".into()),
    }
}

/// Where a member of Raft runs. If its Node cannot be read, its set's location counts, which the scheduler
/// enforces.
fn located(entry: &Entry<'_>) -> Option<Located> {
    let of_node = entry.seen.pod.as_ref().and_then(|pod| pod.location.clone());
    let of_set = entry.set.and_then(|set| set.location.clone()).unwrap_or_default();
    Some(Located {
        name: entry.name.to_string(),
        role: role_now(entry.node?.1),
        topology: of_node.unwrap_or(Topology {
            cloud: of_set.cloud,
            region: of_set.region,
            zone: None,
        }),
    })
}

pub(super) fn disks(report: &Report<'_>) -> Finding {
    let finding =
        |status, reason, message: String| Finding::new(condition::DISK_PRESSURE, status, reason, message);
    let of = |kind, reason| Some((reason, first_report(report, &[kind], &[])?));
    match of(ProblemKind::DiskFull, reason::DISK_FULL)
        .or_else(|| of(ProblemKind::DiskHangs, reason::DISK_HANGS))
    {
        Some((reason, why)) => finding(Status::True, reason, why),
        None if report.observed.answers.is_empty() => nobody(condition::DISK_PRESSURE),
        None => finding(
            Status::False,
            reason::AS_WISHED,
            "all responding nodes have free disk space".into(),
        ),
    }
}

fn nobody(type_: &'static str) -> Finding {
    Finding::new(type_, Status::Unknown, reason::UNKNOWN, "no node answers")
}
