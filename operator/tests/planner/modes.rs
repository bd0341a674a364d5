//! The check of a group's actual members against its mode.

use crate::drain::object;
use crate::scenarios::settled;
use crate::world::member;
use orion_api::admin::Topology;
use orion_crds::condition::{Status, find};
use orion_crds::group::{Home, Mode, Role, condition, reason};
use orion_plan::{Located, mode_finding};
use serde_json::json;

/// A location whose cloud and region have the same name. The empty name is an unknown location.
fn at(place: &str) -> Topology {
    let place = (!place.is_empty()).then(|| place.to_owned());
    Topology {
        cloud: place.clone(),
        region: place,
        zone: None,
    }
}

/// A mode, the locations of the voters and of the other members, and the expected finding.
type Case<'a> = (&'a str, &'a [&'a str], &'a [&'a str], Option<&'a str>);

#[test]
fn each_mode_names_the_constraint_that_the_members_violate() {
    let cases: [Case; 12] = [
        ("Manual", &["us"], &[], None),
        ("SingleRegion", &["eu", "eu", "eu"], &["us"], None),
        ("SingleRegion", &["eu", "us", "eu"], &[], Some("but m1 is in us")),
        (
            "SingleRegion",
            &["eu", "", "eu"],
            &[],
            Some("region of m1 is unknown"),
        ),
        ("RegionalPrimary", &["eu"], &["us"], None),
        (
            "RegionalPrimary",
            &["eu"],
            &["eu"],
            Some("a read replica outside"),
        ),
        ("ReadGlobalWriteHome", &["eu"], &["us"], None),
        ("ReadGlobalWriteHome", &["eu"], &["asia"], Some("us has none")),
        ("DualCloudQuorum", &["a", "a", "b", "b", "c"], &["a"], None),
        (
            "DualCloudQuorum",
            &["a", "a", "b", "c"],
            &[],
            Some("a has 2 of 4"),
        ),
        ("FollowTheTenant", &["us", "eu", "us"], &[], None),
        (
            "FollowTheTenant",
            &["us"],
            &["eu"],
            Some("a voter in the home region eu"),
        ),
    ];
    let set = json!({"name": "r", "replicas": 1, "storage": {"size": "1Gi"}, "location": {"region": "us"}});
    for (mode, voters, readers, expected) in cases {
        let group = object(json!({"mode": mode, "home": {"region": "eu"}, "memberSets": [set]}));
        let roles = voters.iter().map(|place| (Role::Voter, place));
        let roles = roles.chain(readers.iter().map(|place| (Role::ReadReplica, place)));
        let members = roles.enumerate().map(|(number, (role, place))| Located {
            name: format!("m{number}"),
            role,
            topology: at(place),
        });
        let message = mode_finding(&group.spec, &Vec::from_iter(members)).map(|finding| finding.message);
        match (&message, expected) {
            (Some(message), Some(words)) => assert!(message.contains(words), "{message}"),
            _ => assert_eq!(message.as_deref(), expected, "{mode}"),
        }
    }
}

#[test]
fn the_labels_of_the_nodes_decide_where_members_are() {
    let world = settled(3);
    let mut observed = world.observed();
    let region = "eu".to_owned();
    (observed.group.spec.mode, observed.group.spec.home) =
        (Mode::SingleRegion, Some(Home { cloud: None, region }));
    for (name, seen) in &mut observed.members {
        seen.pod.get_or_insert_default().location =
            Some(at(if *name == member("a", 2) { "us" } else { "eu" }));
    }
    let status = world.plan_of(&observed).status;
    let placed = find(&status.conditions, condition::PLACEMENT_SATISFIED).expect("it is set");
    assert_eq!(
        (placed.status, placed.reason.as_str()),
        (Status::False, reason::MODE_VIOLATED)
    );
    assert!(placed.message.contains("a-2 is in us"), "{}", placed.message);
}
