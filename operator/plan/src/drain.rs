//! The placement settings that a ReplicationGroup asks of its group, and the condition that reports a drain.

use crate::finding::Finding;
use orion_api::admin::{ChangePlacement, DrainStatus, GroupPlacement};
use orion_crds::ReplicationGroup;
use orion_crds::condition::Status;
use orion_crds::group::{condition, reason};

/// How a group's placement settings have to change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsPlan {
    /// The change, if one is needed. CRASH: it is sent only after `handled_drain` is in the status.
    pub change: Option<ChangePlacement>,
    /// The next value of `status.handledDrain`.
    pub handled_drain: Option<bool>,
    /// Whether the group is to be emptied, by its spec or by `orion db groups drain`.
    pub is_draining: bool,
}

/// Compares a spec with the settings that its group reports. `settings` is None if the group does not answer,
/// or writes a format level without moves.
///
/// INVARIANT: the spec stops only a drain that it has started, and leaves the targets and the pace of any
/// other drain alone. Tested by `a_drain_that_the_cli_started_is_left_alone`.
pub fn plan_settings(group: &ReplicationGroup, settings: Option<&GroupPlacement>) -> SettingsPlan {
    let spec = &group.spec;
    let was_handled = group.status.as_ref().and_then(|status| status.handled_drain) == Some(true);
    let may_drain = settings.is_none_or(|settings| settings.drain);
    let is_handled = spec.drain || (was_handled && may_drain);
    let is_manual = !is_handled && settings.is_some_and(|settings| settings.drain);
    let change = settings.map(|settings| {
        let accepts_moves = changed(spec.schedulable, &settings.accepts_moves);
        if is_manual {
            return ChangePlacement {
                accepts_moves,
                ..ChangePlacement::default()
            };
        }
        ChangePlacement {
            accepts_moves,
            drain: changed(spec.drain, &settings.drain),
            standby_targets: changed(standby_names(group), &settings.standby_targets),
            concurrent_moves: changed(spec.limits.concurrent_moves, &settings.concurrent_moves),
            ..ChangePlacement::default()
        }
    });
    SettingsPlan {
        change: change.filter(|change| *change != ChangePlacement::default()),
        handled_drain: is_handled.then_some(true),
        is_draining: spec.drain || is_manual,
    }
}

fn changed<T: PartialEq>(wanted: T, present: &T) -> Option<T> {
    (wanted != *present).then_some(wanted)
}

/// The standby groups that the group would accept as targets: valid names, each once, and not its own.
fn standby_names(group: &ReplicationGroup) -> Vec<orion_api::GroupName> {
    let mut names = Vec::new();
    for standby in &group.spec.failover.standby_groups {
        if let Ok(name) = standby.name.parse()
            && group.metadata.name.as_ref() != Some(&standby.name)
            && !names.contains(&name)
        {
            names.push(name);
        }
    }
    names
}

/// The condition Drained of a group that is being drained.
pub fn drain_finding(progress: &DrainStatus) -> Finding {
    let DrainStatus {
        remaining, moving, ..
    } = progress;
    let (status, reason, message) = match &progress.waiting {
        _ if *remaining == 0 => (
            Status::True,
            reason::AS_WISHED,
            "the group holds no databases".to_owned(),
        ),
        Some(why) => (
            Status::False,
            reason::DRAIN_BLOCKED,
            format!("the drain waits (databases left: {remaining}): {why}"),
        ),
        None => (
            Status::False,
            reason::DRAINING,
            format!("databases left: {remaining}, moving now: {moving}"),
        ),
    };
    Finding::new(condition::DRAINED, status, reason, message)
}
