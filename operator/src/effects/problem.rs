//! Determines why a pod is not running, from the pod's status and its container's exit code.
//!
//! A [`PodProblem`] is classified by reasons and exit codes only. Message texts are passed on to users and
//! never interpreted.

use crate::names;
use crate::plan::{PodProblem, PodProblemKind};
use k8s_openapi::api::core::v1::{ContainerStateTerminated, ContainerStatus, Pod};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use orion_api::exit;

/// An end that is longer ago says nothing of a node that runs now and is not ready.
const RECENT: SignedDuration = SignedDuration::from_mins(5);

/// What is known; None where nothing is wrong, or nothing more than that it begins.
pub(super) fn of(pod: &Pod, now: Timestamp) -> Option<PodProblem> {
    container_of(pod)
        .and_then(|container| of_container(container, now))
        .or_else(|| of_init_container(pod, now))
        .or_else(|| unscheduled(pod))
}

/// An init container or a sidecar that keeps the node from starting.
fn of_init_container(pod: &Pod, now: Timestamp) -> Option<PodProblem> {
    let containers = pod.status.as_ref()?.init_container_statuses.as_ref()?;
    let container = containers.iter().find(|container| !container.ready)?;
    let problem = of_container(container, now)?;
    Some(PodProblem {
        kind: match problem.kind {
            PodProblemKind::Image | PodProblemKind::Other => problem.kind,
            // Its exit codes are not those of a node.
            _ => PodProblemKind::Crash,
        },
        message: format!("{}: {}", container.name, problem.message),
    })
}

/// How a container ended last, if that was recently; also of one that runs again.
pub(super) fn last_end(pod: &Pod, now: Timestamp) -> Option<PodProblem> {
    let last = container_of(pod)?.last_state.as_ref()?.terminated.as_ref()?;
    is_recent(last, now).then(|| of_end(last))
}

fn is_recent(ended: &ContainerStateTerminated, now: Timestamp) -> bool {
    let time = ended.finished_at.as_ref().map(|time| time.0);
    time.is_some_and(|time| now.duration_since(time) < RECENT)
}

/// The node's own container: others may be put beside it (a service mesh), and the kubelet sorts them by
/// name.
pub(super) fn container_of(pod: &Pod) -> Option<&ContainerStatus> {
    let all = pod.status.as_ref()?.container_statuses.as_ref()?;
    all.iter().find(|container| container.name == names::CONTAINER)
}

fn unscheduled(pod: &Pod) -> Option<PodProblem> {
    let conditions = pod.status.as_ref()?.conditions.as_ref()?;
    let condition = conditions
        .iter()
        .find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    let message = condition.message.as_deref().unwrap_or_default();
    Some(PodProblem {
        kind: PodProblemKind::Unschedulable,
        message: format!("Unschedulable: {message}"),
    })
}

fn of_container(container: &ContainerStatus, now: Timestamp) -> Option<PodProblem> {
    let state = container.state.as_ref()?;
    let last = container
        .last_state
        .as_ref()
        .and_then(|state| state.terminated.as_ref());
    if let Some(ended) = &state.terminated {
        return Some(of_end(ended));
    }
    if state.running.is_some() {
        let last = last.filter(|last| !container.ready && is_recent(last, now));
        return last.map(of_end);
    }
    let waiting = state.waiting.as_ref()?;
    let reason = waiting.reason.as_deref().unwrap_or_default();
    let kind = match reason {
        // The kubelet's usual steps.
        "" | "ContainerCreating" | "PodInitializing" => return None,
        "CrashLoopBackOff" => {
            if let Some(ended) = last {
                return Some(of_end(ended));
            }
            PodProblemKind::Crash
        }
        "ErrImagePull"
        | "ImagePullBackOff"
        | "InvalidImageName"
        | "ErrImageNeverPull"
        | "ImageInspectError"
        | "RegistryUnavailable"
        | "SignatureValidationFailed" => PodProblemKind::Image,
        _ => PodProblemKind::Other,
    };
    let message = waiting.message.as_deref().unwrap_or_default();
    Some(PodProblem {
        kind,
        message: format!("{reason}: {message}"),
    })
}

/// By the number that it ended with: see `orion_api::exit`.
fn of_end(ended: &ContainerStateTerminated) -> PodProblem {
    let code = u8::try_from(ended.exit_code).ok();
    let kind = match code {
        Some(exit::OBJECT_STORE_UNAVAILABLE) => PodProblemKind::ObjectStoreUnavailable,
        Some(exit::OBJECT_STORE_DENIED) => PodProblemKind::ObjectStoreDenied,
        Some(exit::GROUP_ELSEWHERE) => PodProblemKind::GroupElsewhere,
        _ => PodProblemKind::Crash,
    };
    let words = ended.message.as_deref().unwrap_or_default().lines();
    let last = words.map(str::trim).rfind(|line| !line.is_empty());
    let message = match (last, ended.reason.as_deref()) {
        (Some(words), Some("Error") | None) => {
            format!("the container exited with code {}: {words}", ended.exit_code)
        }
        (Some(words), Some(reason)) => format!("{reason}: {words}"),
        (None, reason) => format!(
            "{}: the container exited with code {}",
            reason.unwrap_or("Error"),
            ended.exit_code
        ),
    };
    PodProblem { kind, message }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn seen(status: Value) -> Option<(PodProblemKind, String)> {
        let pod: Pod = serde_json::from_value(json!({ "status": status })).expect("a pod");
        let now = "2026-01-01T00:10:00Z".parse().expect("a time");
        of(&pod, now).map(|problem| (problem.kind, problem.message))
    }

    fn container(state: Value, last: Value) -> Value {
        json!({"containerStatuses": [{
            "name": "orion", "image": "x", "imageID": "x", "restartCount": 1, "ready": false,
            "state": state, "lastState": last
        }]})
    }

    fn ended(code: u8, at: &str) -> Value {
        json!({"terminated": {
            "exitCode": code, "reason": "Error", "finishedAt": at,
            "message": "{\"level\":\"INFO\"}\norion: object x: access denied\n"
        }})
    }

    #[test]
    fn each_problem_is_classified_by_reason_or_exit_code() {
        use PodProblemKind as K;
        let waits =
            |reason: &str| container(json!({"waiting": {"reason": reason, "message": "m"}}), json!({}));
        assert_eq!(seen(json!({})), None);
        assert_eq!(seen(waits("ContainerCreating")), None);
        for reason in ["ErrImagePull", "ImagePullBackOff", "InvalidImageName"] {
            assert_eq!(seen(waits(reason)), Some((K::Image, format!("{reason}: m"))));
        }
        let config = waits("CreateContainerConfigError");
        assert_eq!(seen(config).map(|seen| seen.0), Some(K::Other));
        let unscheduled =
            json!({"conditions": [{"type": "PodScheduled", "status": "False", "message": "no room"}]});
        assert_eq!(
            seen(unscheduled),
            Some((K::Unschedulable, "Unschedulable: no room".into()))
        );
    }

    #[test]
    fn a_node_that_ended_says_why_by_its_exit_code_and_its_last_line() {
        use PodProblemKind as K;
        let backs_off = || json!({"waiting": {"reason": "CrashLoopBackOff", "message": "back-off 10s"}});
        let at = "2026-01-01T00:09:00Z";
        for (code, kind) in [
            (69, K::ObjectStoreUnavailable),
            (77, K::ObjectStoreDenied),
            (73, K::GroupElsewhere),
            (1, K::Crash),
            (137, K::Crash),
        ] {
            let words = format!("the container exited with code {code}: orion: object x: access denied");
            assert_eq!(
                seen(container(backs_off(), ended(code, at))),
                Some((kind, words.clone()))
            );
            assert_eq!(
                seen(container(ended(code, at), json!({}))),
                Some((kind, words.clone()))
            );
            let again = container(json!({"running": {}}), ended(code, at));
            assert_eq!(
                seen(again),
                Some((kind, words)),
                "it runs again and is not ready yet"
            );
        }
        let long_ago = container(json!({"running": {}}), ended(77, "2026-01-01T00:01:00Z"));
        assert_eq!(seen(long_ago), None);
    }
}
