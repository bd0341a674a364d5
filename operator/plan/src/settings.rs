//! The placement settings that a ReplicationGroup asks of its group.
//!
//! [`plan_settings`] compares the spec with the settings that the group reports. It leaves out values that
//! the group would refuse, because a change is refused as a whole, and says what to write instead.

use crate::obstacle::Obstacle;
use crate::time::length_ms;
use orion_api::GroupName;
use orion_api::admin::{
    ChangePlacement, DISTANCE_FORMAT, Durability, DurabilityOrigin, FAILOVER_MS_MIN, FailoverSettings,
    GroupPlacement, PlacementMode, Timings,
};
use orion_crds::ReplicationGroup;
use orion_crds::group::{self, Mode};

/// How a group's placement settings have to change.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SettingsPlan {
    /// The change, if one is needed. CRASH: it is sent only after `handled_drain` is in the status.
    pub change: Option<ChangePlacement>,
    /// The start of automatic failover between roots. It is separate, because the group refuses it until the
    /// standby and the witness answer.
    pub start_witnessed: Option<ChangePlacement>,
    /// The next value of `status.handledDrain`.
    pub handled_drain: Option<bool>,
    /// Whether the group is to be emptied, by its spec or by `orion group drain`.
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
    /// What keeps other parts of the spec, such as `fleet`, from being carried out in full.
    pub problems: Vec<String>,
    /// Whether it has a standby in another root, or is about to get one.
    pub has_remote_standby: bool,
    /// Whether its servers are configured with a witness.
    pub has_witness: bool,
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
    let timings = spec
        .timings
        .filter(|_| has_distance_format(group))
        .map(wire_timings);
    let timings = timings.or(settings.map(|it| it.timings)).unwrap_or_default();
    let mut start_witnessed = None;
    let change = settings.map(|settings| {
        let targets = match is_manual {
            true => settings.standby_targets.clone(),
            false => standby_names(group),
        };
        let mut failover = failover_settings(group, around, timings);
        failover.automatic &= failover.between_roots || !targets.is_empty();
        if failover.between_roots && !(settings.failover.automatic && settings.failover.between_roots) {
            start_witnessed = Some(ChangePlacement {
                failover: Some(failover),
                ..ChangePlacement::default()
            });
            // Automatic failover within the root goes on until then.
            failover.automatic = settings.failover.automatic && !targets.is_empty();
            failover.between_roots = false;
        }
        let durability = spec.durability.filter(|_| has_distance_format(group));
        // A level that the group has only by default would end with automatic failover.
        let is_default = settings.durability_origin == Some(DurabilityOrigin::Failover);
        let durability = durability.map(wire_durability);
        let durability = durability.filter(|level| *level != settings.durability || is_default);
        let region = spec.home.as_ref().map(|home| home.region.clone());
        let standby_for = around.standby_for.clone();
        // A later recovery by the same manifest needs them to tell a lost group from an idle one.
        let may_recover = spec.bootstrap.policy == group::BootstrapPolicy::RecoverOrCreate;
        let heartbeats = around.heartbeats.map(|wanted| wanted || may_recover);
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
            timings: changed(timings, &settings.timings),
            durability,
            // Writes would otherwise be acknowledged at a lower level until the standby is there.
            force_durability: durability.is_some(),
            concurrent_moves: changed(spec.limits.concurrent_moves, &settings.concurrent_moves)
                .filter(|_| !is_manual),
        }
    });
    SettingsPlan {
        change: change.filter(|change| *change != ChangePlacement::default()),
        handled_drain: is_handled.then_some(true),
        is_draining: spec.drain || is_manual,
        unsupported: unsupported(group, around, timings),
        start_witnessed,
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

/// A group that has not reported its format level yet refuses what it does not know.
fn has_distance_format(group: &ReplicationGroup) -> bool {
    let level = group.status.as_ref().and_then(|status| status.format_version);
    level.is_none_or(|level| level >= DISTANCE_FORMAT)
}

fn failover_settings(group: &ReplicationGroup, around: &Surroundings, timings: Timings) -> FailoverSettings {
    let failover = &group.spec.failover;
    let automatic =
        failover.automatic && !around.is_stopping && why_not_automatic(group, around, timings).is_none();
    FailoverSettings {
        automatic,
        between_roots: automatic && around.has_remote_standby && around.has_witness,
        promote_after_ms: length_ms(&failover.promote_after),
        max_staleness_ms: Some(length_ms(&failover.max_staleness)),
    }
}

/// What the user must change before automatic failover can be turned on.
fn why_not_automatic(
    group: &ReplicationGroup,
    around: &Surroundings,
    timings: Timings,
) -> Option<&'static str> {
    let failover = &group.spec.failover;
    let is_usable = |name: &GroupName| !around.other_roots.iter().any(|other| other == name.as_str());
    let is_in_root = standby_names(group).iter().any(is_usable);
    if !is_in_root && !around.has_remote_standby {
        Some(
            "name another group with the same objectStore.url in failover.standbyGroups, or one in another root in failover.remoteStandby",
        )
    } else if !is_in_root && !around.has_witness {
        Some("give this group and its standby the same witness")
    } else if around.lacks_archive {
        Some("enable the log archive in the servers' configuration")
    } else if length_ms(&failover.promote_after) < FAILOVER_MS_MIN {
        Some("set failover.promoteAfter to 1s or more")
    } else if length_ms(&failover.max_staleness) < FAILOVER_MS_MIN {
        Some("set failover.maxStaleness to 1s or more")
    } else if length_ms(&failover.promote_after) < 2 * timings.election_timeout_ms {
        Some(
            "set failover.promoteAfter to at least twice the election timeout, which makes 3s for the timings Continent and 6s for World",
        )
    } else {
        None
    }
}

fn unsupported(group: &ReplicationGroup, around: &Surroundings, timings: Timings) -> Vec<String> {
    let spec = &group.spec;
    let mut all = around.problems.clone();
    if let Some(remedy) = why_not_automatic(group, around, timings).filter(|_| spec.failover.automatic) {
        all.push(format!("failover.automatic stays off: {remedy}"));
    }
    if !has_distance_format(group) && (spec.durability.is_some() || spec.timings.is_some()) {
        all.push(format!(
            "durability and timings need format level {DISTANCE_FORMAT}: upgrade the group"
        ));
    } else if spec.durability == Some(group::Durability::Standby) && !around.has_remote_standby {
        all.push(
            "durability Standby refuses all writes: give the group a standby in another root".to_owned(),
        );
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

pub(crate) fn wire_durability(level: group::Durability) -> Durability {
    match level {
        group::Durability::Quorum => Durability::Quorum,
        group::Durability::Archive => Durability::Archive,
        group::Durability::Standby => Durability::Standby,
    }
}

fn wire_timings(preset: group::Timings) -> Timings {
    match preset {
        group::Timings::Region => Timings::REGION,
        group::Timings::Continent => Timings::CONTINENT,
        group::Timings::World => Timings::WORLD,
    }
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
