//! Checks the actual locations of a group's members against `spec.mode`.
//!
//! The schema checks only the member sets of the spec. The members may differ from them: a Node's labels can
//! change, a set can have no replicas, and without Kubernetes users start the servers themselves.

use crate::finding::Finding;
use orion_api::admin::Topology;
use orion_crds::condition::Status;
use orion_crds::group::{Mode, ReplicationGroupSpec, Role, condition, reason};

/// A member of the Raft group, and where it runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Located {
    /// The name of the member in messages.
    pub name: String,
    /// Its present role.
    pub role: Role,
    /// Its actual location.
    pub topology: Topology,
}

/// The condition PlacementSatisfied, if the members violate the mode or cannot be checked.
pub fn mode_finding(spec: &ReplicationGroupSpec, members: &[Located]) -> Option<Finding> {
    let home = spec
        .home
        .as_ref()
        .filter(|_| !members.is_empty())?
        .region
        .as_str();
    let (what, place_of): (&str, fn(&Topology) -> Option<&str>) = match spec.mode {
        Mode::Manual => return None,
        Mode::DualCloudQuorum => ("cloud", |topology| topology.cloud.as_deref()),
        _ => ("region", |topology| topology.region.as_deref()),
    };
    let finding =
        |status, reason, message| Finding::new(condition::PLACEMENT_SATISFIED, status, reason, message);
    let (mut voters, mut readers) = (Vec::new(), Vec::new());
    for member in members.iter().filter(|member| member.role != Role::Learner) {
        let Some(place) = place_of(&member.topology) else {
            let message = format!(
                "mode {:?} cannot be checked: the {what} of {} is unknown",
                spec.mode, member.name
            );
            return Some(finding(Status::Unknown, reason::UNKNOWN, message));
        };
        match member.role {
            Role::Voter => voters.push((member.name.as_str(), place)),
            _ => readers.push(place),
        }
    }
    let violation = match spec.mode {
        Mode::Manual => None,
        Mode::SingleRegion => voter_abroad(home, &voters),
        Mode::RegionalPrimary => voter_abroad(home, &voters).or_else(|| no_reader_abroad(home, &readers)),
        Mode::ReadGlobalWriteHome => voter_abroad(home, &voters).or_else(|| unserved(spec, home, &readers)),
        Mode::DualCloudQuorum => dominant_cloud(&voters),
        Mode::FollowTheTenant => no_voter_at_home(home, &voters),
    }?;
    let message = format!("mode {:?} needs {violation}", spec.mode);
    Some(finding(Status::False, reason::MODE_VIOLATED, message))
}

fn voter_abroad(home: &str, voters: &[(&str, &str)]) -> Option<String> {
    let (name, region) = voters.iter().find(|(_, region)| *region != home)?;
    Some(format!(
        "all voters in the home region {home}, but {name} is in {region}"
    ))
}

fn no_voter_at_home(home: &str, voters: &[(&str, &str)]) -> Option<String> {
    let is_violated = voters.iter().all(|(_, region)| *region != home);
    is_violated.then(|| format!("a voter in the home region {home}, but there is none"))
}

fn no_reader_abroad(home: &str, readers: &[&str]) -> Option<String> {
    let is_violated = readers.iter().all(|region| *region == home);
    is_violated.then(|| format!("a read replica outside the home region {home}, but there is none"))
}

/// The regions of a group are those that its member sets name.
fn unserved(spec: &ReplicationGroupSpec, home: &str, readers: &[&str]) -> Option<String> {
    let sets = spec.member_sets.iter();
    let mut regions = sets.filter_map(|set| set.location.as_ref()?.region.as_deref());
    let region = regions.find(|region| *region != home && !readers.contains(region))?;
    Some(format!("a read replica in every region, but {region} has none"))
}

fn dominant_cloud(voters: &[(&str, &str)]) -> Option<String> {
    voters.iter().find_map(|(_, cloud)| {
        let (held, all) = (
            voters.iter().filter(|(_, other)| other == cloud).count(),
            voters.len(),
        );
        (2 * held >= all)
            .then(|| format!("fewer than half of the voters in each cloud, but {cloud} has {held} of {all}"))
    })
}
