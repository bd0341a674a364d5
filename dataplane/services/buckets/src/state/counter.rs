//! A PN-counter that can be deleted.
//!
//! Each actor's totals only grow. A delete records the totals that it has seen, and the value counts only
//! what exceeds them. `crdts::PNCounter` hides its totals, and a merge undoes its reset, so this type uses
//! the underlying vector clocks.

use super::{Actor, Error};
use crdts::{CmRDT, CvRDT, Dot, VClock};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Counter {
    up: Totals,
    down: Totals,
}

impl Counter {
    /// `None` if everything was deleted. A merge can take the value beyond 64 bits.
    pub fn value(&self) -> Option<i128> {
        let (up, down) = (self.up.sum(), self.down.sum());
        (up > 0 || down > 0).then_some(up - down)
    }

    pub fn add(&mut self, amount: i64, actor: Actor) -> Result<(), Error> {
        let before = self.value().unwrap_or(0);
        let after = before + i128::from(amount);
        if i64::try_from(after).is_err() && after.abs() > before.abs() {
            return Err(Error::Overflow);
        }
        match amount {
            1.. => self.up.add(amount.unsigned_abs(), actor),
            ..0 => self.down.add(amount.unsigned_abs(), actor),
            // A step in each direction makes the key exist without changing its value.
            0 => {
                self.up.add(1, actor);
                self.down.add(1, actor);
            }
        }
        Ok(())
    }

    pub fn clear(&mut self) {
        for totals in [&mut self.up, &mut self.down] {
            totals.deleted = totals.counted.clone();
        }
    }

    pub fn merge(&mut self, other: Counter) {
        for (ours, theirs) in [(&mut self.up, other.up), (&mut self.down, other.down)] {
            ours.counted.merge(theirs.counted);
            ours.deleted.merge(theirs.deleted);
        }
    }
}

/// One direction of a counter.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(from = "Stored", into = "Stored")]
struct Totals {
    counted: VClock<Actor>,
    deleted: VClock<Actor>,
}

/// Each actor's total, and the deleted part of it.
type Stored = BTreeMap<Actor, (u64, u64)>;

impl Totals {
    fn add(&mut self, steps: u64, actor: Actor) {
        let actor = actor.with_capacity(&self.counted, steps);
        self.counted
            .apply(Dot::new(actor, self.counted.get(&actor) + steps));
    }

    fn sum(&self) -> i128 {
        let remaining = self
            .counted
            .iter()
            .map(|dot| dot.counter - self.deleted.get(dot.actor));
        remaining.map(i128::from).sum()
    }
}

impl From<Stored> for Totals {
    fn from(stored: Stored) -> Totals {
        let mut totals = Totals::default();
        for (actor, (counted, deleted)) in stored {
            totals.counted.apply(Dot::new(actor, counted));
            totals.deleted.apply(Dot::new(actor, deleted.min(counted)));
        }
        totals
    }
}

impl From<Totals> for Stored {
    fn from(Totals { counted, deleted }: Totals) -> Stored {
        counted
            .iter()
            .map(|dot| (*dot.actor, (dot.counter, deleted.get(dot.actor))))
            .collect()
    }
}
