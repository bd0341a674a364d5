//! Turns a Fleet's template into the specs and the names of its groups.

use super::member::Member;
use super::{FleetStep, Planner};
use crate::names;
use kube::ResourceExt;
use orion_crds::fleet::StableTemplate;
use orion_crds::group::{self, Automation, DrainTo};
use orion_crds::{Quantity, ReplicationGroup, ReplicationGroupSpec};
use serde_json::json;

/// The letters of a name's suffix. Without vowels they form no word, such as `peers`.
const LETTERS: &[u8; 27] = b"bcdfghjklmnpqrstvwxz2456789";

const SUFFIX_LENGTH: u32 = 5;

/// The spec of a group, without the fields that the Fleet sets for each group.
#[derive(Clone)]
pub(super) struct Revision {
    pub(super) hash: String,
    pub(super) spec: ReplicationGroupSpec,
}

impl Revision {
    fn of(mut spec: ReplicationGroupSpec) -> Revision {
        spec.fleet = None;
        spec.failover.standby_groups.clear();
        spec.schedulable = true;
        spec.drain = false;
        spec.hibernated = false;
        // A group that is founded without it stays at an old format level.
        spec.update.finalize = Automation::Automatic;
        let hash = blake3::hash(json!(spec).to_string().as_bytes()).to_hex()[..10].to_owned();
        Revision { hash, spec }
    }

    /// The form in which a status holds it.
    pub(super) fn recorded(&self) -> StableTemplate {
        StableTemplate {
            revision: self.hash.clone(),
            spec: json!(self.spec),
        }
    }

    pub(super) fn is_in(&self, member: &Member<'_>) -> bool {
        member.annotation(names::REVISION) == Some(&self.hash)
    }

    /// Gives a group this template, and keeps its part in the fleet.
    ///
    /// INVARIANT: a group with another image does not raise its format level by itself. Tested by
    /// `the_format_level_rises_only_after_the_last_group`.
    pub(super) fn apply(&self, group: &mut ReplicationGroup, now: &str) {
        let has_begun = group.has_begun();
        let before = std::mem::replace(&mut group.spec, self.spec.clone());
        // The setting restarts the pods, so it stays once it is there.
        if has_begun && (before.image != self.spec.image || before.update.finalize == Automation::Manual) {
            group.spec.update.finalize = Automation::Manual;
        }
        group.spec.fleet = before.fleet;
        group.spec.failover.standby_groups = before.failover.standby_groups;
        group.spec.schedulable = before.schedulable;
        group.spec.drain = before.drain;
        group.spec.hibernated = before.hibernated;
        let annotations = group.annotations_mut();
        annotations.insert(names::REVISION.into(), self.hash.clone());
        annotations.insert(names::UPDATED_AT.into(), now.into());
    }
}

/// The template of the spec, and the last one that has reached all groups.
pub(super) struct Templates {
    pub(super) current: Revision,
    pub(super) stable: Revision,
}

impl Templates {
    pub(super) fn of(planner: &Planner<'_>) -> Templates {
        let recorded = planner.status.stable.as_ref().and_then(|stable| {
            Some(Revision {
                hash: stable.revision.clone(),
                spec: serde_json::from_value(stable.spec.clone()).ok()?,
            })
        });
        // A Fleet that was created again finds its groups by their label.
        let adopted = || {
            let oldest = planner.own().next()?;
            Some(Revision {
                hash: oldest.annotation(names::REVISION)?.to_owned(),
                ..Revision::of(oldest.object.spec.clone())
            })
        };
        let has_begun = (planner.members.iter()).any(|member| member.is_own && member.object.has_begun());
        // A template that no group has started with is not worth keeping.
        let known = recorded.or_else(adopted).filter(|_| has_begun);
        let mut spec = planner.spec.template.spec.clone();
        // Otherwise the groups that are added after an upgrade of the operator would run another release.
        let image = known.as_ref().and_then(|known| known.spec.image.clone());
        (spec.image).get_or_insert_with(|| image.unwrap_or_else(|| planner.observed.default_image.clone()));
        spec.replace_unreachable_after.get_or_insert_with(|| "30m".into());
        let current = Revision::of(spec);
        Templates {
            stable: known.unwrap_or_else(|| current.clone()),
            current,
        }
    }
}

impl Planner<'_> {
    /// The name of the group with this number. A Fleet's numbers all give different names, and a new Fleet of
    /// the same name starts at another place among the 14 million.
    fn group_name(&self, number: u32) -> String {
        let base = LETTERS.len() as u64;
        let seed = blake3::hash(self.observed.fleet.uid().unwrap_or_default().as_bytes());
        let start = seed
            .as_bytes()
            .first_chunk()
            .copied()
            .map_or(0, u32::from_le_bytes);
        // The factor has no divisor in common with the number of suffixes.
        let value = u64::from(start) + u64::from(number) * 8_868_113;
        let letter = |place| char::from(LETTERS[(value / base.pow(place) % base) as usize]);
        let suffix = String::from_iter((0..SUFFIX_LENGTH).map(letter));
        format!("{}-{suffix}", self.observed.fleet.name_any())
    }

    /// Moves `status.nextGroup` past the groups that exist.
    ///
    /// INVARIANT: the number advances only once its group was seen. So a create that is repeated after a crash
    /// makes no second group, and no name returns. Tested by `a_year_of_growth_losses_and_upgrades`.
    pub(super) fn note_names(&mut self) {
        let mut number = self.status.next_group.unwrap_or(0);
        let exists = |name: String| self.members.iter().any(|member| member.name == name);
        while exists(self.group_name(number)) {
            number += 1;
        }
        self.status.next_group = Some(number);
    }

    /// Decides to add a group.
    pub(super) fn add_group(&mut self, template: &Revision, why: String) {
        let name = self.group_name(self.status.next_group.unwrap_or(0));
        let mut group = ReplicationGroup::new(&name, template.spec.clone());
        template.apply(&mut group, self.now);
        group.spec.fleet = Some(self.fleet_settings());
        group.metadata.namespace = self.observed.fleet.namespace();
        (group.labels_mut()).insert(names::MANAGED_BY_FLEET.into(), self.observed.fleet.name_any());
        self.decide("AddGroup", &name, why, FleetStep::Create(Box::new(group)));
    }

    fn fleet_settings(&self) -> group::Fleet {
        let bytes = self.spec.target.bytes.as_ref().and_then(Quantity::units);
        group::Fleet {
            name: self.observed.fleet.name_any(),
            rebalance: self.spec.rebalance,
            // Filling one new group would leave tens of thousands of objects.
            record_moves: Some(false),
            // A group at its target has room for the databases of another.
            capacity: bytes.map(|bytes| Quantity(bytes.saturating_mul(2).to_string())),
            drain_to: Some(DrainTo::Fleet),
        }
    }

    /// These settings restart no pod, so all groups get them at once.
    pub(super) fn align_fleet_settings(&mut self) {
        let settings = Some(self.fleet_settings());
        for member in self.own().filter(|member| member.object.spec.fleet != settings) {
            let why = "the Fleet's rebalance or target.bytes has changed".to_owned();
            self.change("ChangeSettings", member, why, |group| {
                group.spec.fleet.clone_from(&settings)
            });
        }
    }
}
