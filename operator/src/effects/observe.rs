//! Collects a group's StatefulSets, pods and PersistentVolumeClaims from the caches, by member.

use super::{Shared, problem};
use crate::cache::ObjectKey;
use crate::names::{self, MemberName};
use crate::plan::{ClaimSeen, HelperSeen, MemberSeen, PodProblemKind, PodSeen};
use k8s_openapi::api::apps::v1::StatefulSet;
use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use k8s_openapi::jiff::Timestamp;
use kube::ResourceExt;
use orion_crds::ReplicationGroup;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Annotation of the scheduler on a claim whose volume is made where its first pod runs.
const SELECTED_NODE: &str = "volume.kubernetes.io/selected-node";

/// The members, and their pods as they are.
pub(super) struct Found {
    pub(super) members: BTreeMap<MemberName, MemberSeen>,
    pub(super) pods: BTreeMap<MemberName, Arc<Pod>>,
    /// The pod that recovers the group.
    pub(super) recovery: Option<HelperSeen>,
    /// The pod that checks its settings.
    pub(super) check: Option<HelperSeen>,
    /// StatefulSets that have a member's name and another owner, and a pod that has the recovery's.
    pub(super) foreign: Vec<String>,
}

/// Collects the objects that carry the group's label.
pub(super) fn members(shared: &Shared, group: &ReplicationGroup) -> Found {
    let (name, namespace) = (group.name_any(), group.namespace().unwrap_or_default());
    let is_of_group = |key: &ObjectKey, metadata: &ObjectMeta| {
        let labels = metadata.labels.as_ref();
        key.namespace == namespace && labels.is_some_and(|labels| labels.get(names::GROUP) == Some(&name))
    };
    let caches = &shared.caches;
    let sets = caches.sets.all(|key, set| is_of_group(key, &set.metadata));
    let pods = caches.pods.all(|key, pod| is_of_group(key, &pod.metadata));
    let claims = caches.claims.all(|key, claim| is_of_group(key, &claim.metadata));
    let mut found = Found {
        members: BTreeMap::new(),
        pods: BTreeMap::new(),
        recovery: None,
        check: None,
        foreign: Vec::new(),
    };
    let own_sets = sets.iter().filter(|(_, set)| is_ours(&set.metadata, group));
    let own_sets: Vec<String> = own_sets.filter_map(|(_, set)| set.uid()).collect();
    for (_, set) in sets {
        let Some(member) = MemberName::of_statefulset(&name, &set.name_any()) else {
            continue;
        };
        match is_ours(&set.metadata, group) {
            true => see_set(found.members.entry(member).or_default(), &set),
            false => found.foreign.push(format!("StatefulSet {}", set.name_any())),
        }
    }
    for (_, pod) in pods {
        let helper = match pod.name_any() {
            own if own == names::recovery_pod(&name) => Some(&mut found.recovery),
            own if own == names::check_pod(&name) => Some(&mut found.check),
            _ => None,
        };
        if let Some(helper) = helper {
            match is_ours(&pod.metadata, group) {
                true => *helper = Some(helper_seen(&pod)),
                false => found.foreign.push(format!("Pod {}", pod.name_any())),
            }
            continue;
        }
        let Some(member) = member_of(&name, &pod.name_any(), "") else {
            continue;
        };
        see_pod(found.members.entry(member.clone()).or_default(), &pod);
        // INVARIANT: the pods of a deleted group with this name keep answering for some seconds, to any
        // client if they need no token. A new group that trusted them would permanently count as
        // bootstrapped. Tested by `a_new_group_does_not_trust_the_pods_of_its_predecessor`.
        if group.has_begun()
            || pod
                .owner_references()
                .iter()
                .any(|owner| own_sets.contains(&owner.uid))
        {
            found.pods.insert(member, pod);
        }
    }
    for (_, claim) in claims {
        let Some(member) = member_of(&name, &claim.name_any(), "data-") else {
            continue;
        };
        found.members.entry(member).or_default().claim = Some(claim_seen(&claim, group));
    }
    found
}

fn is_ours(metadata: &ObjectMeta, group: &ReplicationGroup) -> bool {
    let mut owners = metadata.owner_references.iter().flatten();
    owners.any(|owner| Some(&owner.uid) == group.metadata.uid.as_ref())
}

/// The command's own container decides, because a sidecar that a webhook has injected may never exit. Tested by
/// `a_sidecar_that_never_exits_does_not_hang_a_recovery`.
fn helper_seen(pod: &Pod) -> HelperSeen {
    let phase = pod.status.as_ref().and_then(|status| status.phase.as_deref());
    let state = problem::container_of(pod).and_then(|container| container.state.as_ref());
    let exit_code = state.and_then(|state| Some(state.terminated.as_ref()?.exit_code));
    let is_done = phase == Some("Succeeded") || exit_code == Some(0);
    let now = Timestamp::now();
    let problem = problem::of(pod, now).or_else(|| problem::last_end(pod, now));
    let problem = problem.filter(|_| !is_done);
    HelperSeen {
        uid: pod.uid().unwrap_or_default(),
        is_done,
        lingers: is_done && phase == Some("Running"),
        is_conditional: pod.annotations().contains_key(names::CONDITIONAL),
        is_over: phase == Some("Failed"),
        is_terminating: pod.metadata.deletion_timestamp.is_some(),
        template: pod.annotations().get(names::TEMPLATE).cloned(),
        failure: problem
            .clone()
            .filter(|problem| problem.kind == PodProblemKind::Crash)
            .map(|problem| problem.message),
        problem: problem.map(|problem| problem.message),
    }
}

fn member_of(group: &str, name: &str, prefix: &str) -> Option<MemberName> {
    MemberName::of_statefulset(group, name.strip_prefix(prefix)?.strip_suffix("-0")?)
}

fn see_set(seen: &mut MemberSeen, set: &StatefulSet) {
    let annotation = |name: &str| set.annotations().get(name).cloned();
    seen.has_statefulset = true;
    seen.is_terminating = set.metadata.deletion_timestamp.is_some();
    seen.is_leaving = annotation(names::LEAVING).is_some();
    seen.joins_as_voter = annotation(names::JOINS).as_deref() == Some("voter");
    seen.template = annotation(names::TEMPLATE);
    // A StatefulSet from an older operator has no such annotation.
    let written = annotation(names::GENERATION).and_then(|text| text.parse::<i64>().ok());
    seen.is_changed = written.is_some() && written != set.metadata.generation;
    let spec = set.spec.as_ref();
    seen.runs = spec.is_some_and(|spec| spec.replicas != Some(0));
    seen.claim_template_size = spec
        .and_then(|spec| spec.volume_claim_templates.as_ref()?.first())
        .and_then(requested);
}

fn requested(claim: &PersistentVolumeClaim) -> Option<String> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    requests.get("storage").map(|size| size.0.clone())
}

fn see_pod(seen: &mut MemberSeen, pod: &Pod) {
    if !seen.has_statefulset {
        seen.joins_as_voter = pod.annotations().get(names::JOINS).map(String::as_str) == Some("voter");
    }
    let status = pod.status.as_ref();
    let container = problem::container_of(pod);
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let condition = |type_: &str| conditions?.iter().find(|condition| condition.type_ == type_);
    seen.pod = Some(PodSeen {
        uid: pod.uid().unwrap_or_default(),
        is_ready: condition("Ready").is_some_and(|condition| condition.status == "True"),
        is_running: container.is_some_and(|container| {
            container
                .state
                .as_ref()
                .is_some_and(|state| state.running.is_some())
        }),
        is_terminating: pod.metadata.deletion_timestamp.is_some(),
        template: pod.annotations().get(names::TEMPLATE).cloned(),
        restart: pod.annotations().get(names::RESTART).cloned(),
        role: pod.labels().get(names::ROLE).cloned(),
        leader: pod.labels().get(names::LEADER).cloned(),
        zone: pod.labels().get(crate::cache::ZONE).cloned(),
        location: None,
        problem: problem::of(pod, Timestamp::now()),
        machine: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        // Its node says it.
        version: None,
    });
}

/// Whether this group, identified by its uid, has marked the claim for deletion.
pub(super) fn is_to_go(claim: &PersistentVolumeClaim, group: &ReplicationGroup) -> bool {
    let removed_from = claim.annotations().get(names::REMOVED);
    removed_from.is_some() && removed_from == group.metadata.uid.as_ref()
}

fn claim_seen(claim: &PersistentVolumeClaim, group: &ReplicationGroup) -> ClaimSeen {
    ClaimSeen {
        is_lost: claim
            .status
            .as_ref()
            .is_some_and(|status| status.phase.as_deref() == Some("Lost")),
        is_terminating: claim.metadata.deletion_timestamp.is_some(),
        created_at: claim.creation_timestamp().map(|time| time.0.as_second()),
        size: requested(claim),
        machine: claim.annotations().get(SELECTED_NODE).cloned(),
        volume: claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()),
        is_to_go: is_to_go(claim, group),
        is_bound: is_ours(&claim.metadata, group),
    }
}
