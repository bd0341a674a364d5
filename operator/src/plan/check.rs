//! Plans the check of `spec.config` and of the other settings that pass through to the pods.
//!
//! INVARIANT: a configuration reaches the members' files only after the group's image has accepted it, and no
//! running pod restarts while the newest settings are unchecked. Tested by
//! `a_configuration_reaches_no_member_before_it_has_passed_its_check`.

use super::action::Action;
use super::observed::Observed;
use crate::names;
use crate::render::{Context, check_hash, needs_check, refused_key};
use orion_crds::condition::Status;
use orion_crds::group::{CheckedConfig, condition, reason};
use orion_plan::Finding;

/// The next step of the check, and its outcome so far.
#[derive(Clone, Debug, Default)]
pub(super) struct Check {
    pub(super) action: Option<Action>,
    /// The next value of `status.checked`.
    pub(super) checked: Option<CheckedConfig>,
    /// The condition ConfigValid, if there is anything to check.
    pub(super) finding: Option<Finding>,
}

impl Check {
    pub(super) fn of(observed: &Observed, context: &Context<'_>) -> Check {
        let spec = &observed.group.spec;
        let pod = observed.check.as_ref();
        let stop = pod
            .filter(|pod| !pod.is_terminating)
            .map(|pod| Action::StopCheck { uid: pod.uid.clone() });
        let before = observed
            .group
            .status
            .as_ref()
            .and_then(|status| status.checked.clone());
        if !needs_check(spec) {
            return Check {
                action: stop,
                ..Check::default()
            };
        }
        if spec.hibernated {
            return Check {
                action: stop,
                checked: before,
                finding: None,
            };
        }
        let (hash, name) = (check_hash(context), names::check_pod(context.name()));
        let current = pod.filter(|pod| pod.template.as_ref() == Some(&hash));
        let finding = |status, reason, message: String| {
            Some(Finding::new(condition::CONFIG_VALID, status, reason, message))
        };
        let refused = |why| {
            finding(
                Status::False,
                reason::CONFIG_REFUSED,
                format!("no member restarts, because {why}"),
            )
        };
        let running = finding(
            Status::Unknown,
            reason::CHECKING_CONFIG,
            format!("the pod {name} checks the new settings"),
        );
        let mut checked = before.clone();
        let (action, finding) = match current {
            _ if let Some(why) = refused_key(context) => (stop, refused(why)),
            _ if before.is_some_and(|before| before.hash == hash) => (
                stop,
                finding(
                    Status::True,
                    reason::AS_WISHED,
                    "the settings have passed their check".into(),
                ),
            ),
            // The templates follow in the next reconcile, which reads this from the status.
            Some(pod) if pod.is_done => {
                checked = Some(CheckedConfig {
                    hash,
                    config: spec.config.clone(),
                });
                (None, running)
            }
            // The kubelet repeats it, so the check passes once a Secret or a volume is corrected.
            Some(pod) if let Some(why) = &pod.failure => {
                (None, refused(format!("the pod {name} has failed: {why}")))
            }
            Some(pod) if let Some(why) = &pod.problem => (
                None,
                finding(
                    Status::Unknown,
                    reason::CHECKING_CONFIG,
                    format!("the pod {name} waits: {why}"),
                ),
            ),
            Some(pod) if !pod.is_over => (None, running),
            _ if pod.is_some() => (stop, running),
            _ => match observed
                .refusals
                .iter()
                .find(|refusal| refusal.action == Action::StartCheck)
            {
                Some(refusal) => (
                    Some(Action::StartCheck),
                    refused(format!("the API server refuses such a pod: {}", refusal.why)),
                ),
                None => (Some(Action::StartCheck), running),
            },
        };
        Check {
            action,
            checked,
            finding,
        }
    }

    /// The condition that says why the newest settings are not in use yet.
    pub(super) fn obstacle(&self) -> Option<&Finding> {
        self.finding
            .as_ref()
            .filter(|finding| finding.status != Status::True)
    }
}
