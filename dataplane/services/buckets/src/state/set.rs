//! An observed-remove set, in which an add wins over a concurrent remove.

use super::Actor;
use crate::json::Json;
use crdts::orswot::Op;
use crdts::{CmRDT, CvRDT, Dot, Orswot};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
pub(super) struct Set(Orswot<Json, Actor>);

impl Set {
    /// A JSON array that is sorted by the elements' text, or `None` if the set is empty.
    pub fn value(&self) -> Option<String> {
        let mut elements = Vec::from_iter(self.0.iter().map(|element| element.val.as_str()));
        elements.sort_unstable();
        (!elements.is_empty()).then(|| format!("[{}]", elements.join(",")))
    }

    pub fn contains(&self, element: &Json) -> bool {
        self.0.contains(element).val
    }

    pub fn add(&mut self, element: &Json, actor: Actor) {
        let context = self
            .0
            .read_ctx()
            .derive_add_ctx(actor.with_capacity(&self.0.clock(), 1));
        self.0.apply(self.0.add(element.clone(), context));
    }

    pub fn remove(&mut self, element: &Json) {
        let context = self.0.contains(element).derive_rm_ctx();
        self.0.apply(self.0.rm(element.clone(), context));
    }

    pub fn clear(&mut self) {
        let context = self.0.read_ctx().derive_rm_ctx();
        self.0.apply(self.0.rm_all(self.0.read().val, context));
    }

    pub fn merge(&mut self, other: Set) {
        self.0.merge(other.0);
    }
}

/// A format that does not depend on the library's private fields. It needs no deferred removes, because a
/// replica removes only what it has seen.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    clock: BTreeMap<Actor, u64>,
    elements: BTreeMap<Json, BTreeMap<Actor, u64>>,
}

impl From<Set> for Stored {
    fn from(Set(set): Set) -> Stored {
        Stored {
            clock: set.clock().dots,
            elements: set.iter().map(|it| (it.val.clone(), it.rm_clock.dots)).collect(),
        }
    }
}

impl From<Stored> for Set {
    /// Replays each actor's adds in order. An add without members advances only the clock.
    fn from(stored: Stored) -> Set {
        let mut adds = BTreeMap::from_iter(stored.clock.into_iter().map(|dot| (dot, Vec::new())));
        for (element, dots) in stored.elements {
            for dot in dots {
                adds.entry(dot).or_default().push(element.clone());
            }
        }
        let mut set = Orswot::new();
        for ((actor, count), members) in adds {
            let dot = Dot::new(actor, count);
            set.apply(Op::Add { dot, members });
        }
        Set(set)
    }
}
