//! The placement settings that a ReplicationGroup asks of its group.
//!
//! [`plan_settings`] compares the spec with the settings that the group reports. It leaves out values that
//! the group would refuse, because a change is refused as a whole, and says what to write instead.

use crate::obstacle::Obstacle;
use crate::time::length_ms;
use orion_api::GroupName;
use orion_api::admin::{ChangePlacement, FAILOVER_MS_MIN, FailoverSettings, GroupPlacement, PlacementMode};
use orion_crds::ReplicationGroup;
use orion_crds::group::Mode;

/// How a group's placement settings have to change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsPlan {
    /// The change, if one is needed. CRASH: it is sent only after `handled_drain` is in the status.
    pub change: Option<ChangePlacement>,
    /// The next value of `status.handledDrain`.
    pub handled_drain: Option<bool>,
    /// Whether the group is to be emptied, by its spec or by `orion db groups drain`.
    pub is_draining: bool,
    /// The values of the spec that are not carried out, each with what to write instead.
    pub unsupported: Vec<String>,
}

/// What a group's settings depend on apart from its own spec.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Surroundings {
    /// The groups that it must follow as a standby. None leaves the setting alone.
    pub standby_for: Option<Vec<GroupName>>,
    /// Whether standbys of single databases need its heartbeats. None leaves the setting alone.
    pub heartbeats: Option<bool>,
    /// The names of its standby groups that use another object-store root.
    pub other_roots: Vec<String>,
    /// Whether its servers run without the log archive.
    pub lacks_archive: bool,
    /// Whether it is about to be stopped. A standby would take that for its death.
    pub is_stopping: bool,
    /// What keeps `spec.fleet` from being carried out in full.
    pub fleet_problems: Vec<String>,
}

/// Compares a spec with the settings that its group reports. `settings` is None if the group does not answer,
/// or writes a format level without moves.
///
/// INVARIANT: the spec stops only a drain that it has started, and leaves the targets and the pace of any
/// other drain alone. Tested by `a_drain_that_the_cli_started_is_left_alone`.
pub fn plan_settings(
    group: &ReplicationGroup,
    settings: Option<&GroupPlacement>,
    around: &Surroundings,
) -> SettingsPlan {
    let spec = &group.spec;
    let was_handled = group.status.as_ref().and_then(|status| status.handled_drain) == Some(true);
    let may_drain = settings.is_none_or(|settings| settings.drain);
    let is_handled = spec.drain || (was_handled && may_drain);
    let is_manual = !is_handled && settings.is_some_and(|settings| settings.drain);
    let change = settings.map(|settings| {
        let targets = match is_manual {
            true => settings.standby_targets.clone(),
            false => standby_names(group),
        };
        let mut failover = failover_settings(group, around);
        failover.automatic &= !targets.is_empty();
        let region = spec.home.as_ref().map(|home| home.region.clone());
        let (standby_for, heartbeats) = (around.standby_for.clone(), around.heartbeats);
        ChangePlacement {
            accepts_moves: changed(spec.schedulable, &settings.accepts_moves),
            drain: changed(spec.drain, &settings.drain).filter(|_| !is_manual),
            standby_targets: changed(targets, &settings.standby_targets),
            standby_for: standby_for.and_then(|sources| changed(sources, &settings.standby_for)),
            failover: changed(failover, &settings.failover),
            heartbeats: heartbeats.and_then(|wanted| changed(wanted, &settings.heartbeats)),
            mode: changed(wire_mode(spec.mode), &settings.mode),
            home_region: changed(
                region.unwrap_or_default(),
                &settings.home_region.clone().unwrap_or_default(),
            ),
            tenant_window_ms: None,
            concurrent_moves: changed(spec.limits.concurrent_moves, &settings.concurrent_moves)
                .filter(|_| !is_manual),
        }
    });
    SettingsPlan {
        change: change.filter(|change| *change != ChangePlacement::default()),
        handled_drain: is_handled.then_some(true),
        is_draining: spec.drain || is_manual,
        unsupported: unsupported(group, around),
    }
}

fn changed<T: PartialEq>(wanted: T, present: &T) -> Option<T> {
    (wanted != *present).then_some(wanted)
}

/// The standby groups that the group would accept as targets: valid names, each once, and not its own.
fn standby_names(group: &ReplicationGroup) -> Vec<GroupName> {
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

fn failover_settings(group: &ReplicationGroup, around: &Surroundings) -> FailoverSettings {
    let failover = &group.spec.failover;
    FailoverSettings {
        automatic: failover.automatic && !around.is_stopping && why_not_automatic(group, around).is_none(),
        promote_after_ms: length_ms(&failover.promote_after),
        max_staleness_ms: Some(length_ms(&failover.max_staleness)),
    }
}

/// What the user must change before automatic failover can be turned on.
fn why_not_automatic(group: &ReplicationGroup, around: &Surroundings) -> Option<&'static str> {
    let failover = &group.spec.failover;
    let is_usable = |name: &GroupName| !around.other_roots.iter().any(|other| other == name.as_str());
    if !standby_names(group).iter().any(is_usable) {
        Some("name another group with the same objectStore.url in failover.standbyGroups")
    } else if around.lacks_archive {
        Some("enable the log archive in the servers' configuration")
    } else if length_ms(&failover.promote_after) < FAILOVER_MS_MIN {
        Some("set failover.promoteAfter to 1s or more")
    } else if length_ms(&failover.max_staleness) < FAILOVER_MS_MIN {
        Some("set failover.maxStaleness to 1s or more")
    } else {
        None
    }
}

fn unsupported(group: &ReplicationGroup, around: &Surroundings) -> Vec<String> {
    let spec = &group.spec;
    let mut all = around.fleet_problems.clone();
    if let Some(remedy) = why_not_automatic(group, around).filter(|_| spec.failover.automatic) {
        all.push(format!("failover.automatic stays off: {remedy}"));
    }
    for name in &around.other_roots {
        all.push(format!(
            "failover.standbyGroups: {}",
            Obstacle::other_root(name).message
        ));
    }
    if spec.mode == Mode::FollowTheTenant && standby_names(group).is_empty() {
        let message = "mode FollowTheTenant moves nothing: name the groups of the other regions in failover.standbyGroups";
        all.push(message.to_owned());
    }
    all
}

fn wire_mode(mode: Mode) -> PlacementMode {
    match mode {
        Mode::Manual => PlacementMode::Manual,
        Mode::SingleRegion => PlacementMode::SingleRegion,
        Mode::RegionalPrimary => PlacementMode::RegionalPrimary,
        Mode::DualCloudQuorum => PlacementMode::DualCloudQuorum,
        Mode::FollowTheTenant => PlacementMode::FollowTheTenant,
        Mode::ReadGlobalWriteHome => PlacementMode::ReadGlobalWriteHome,
    }
}
