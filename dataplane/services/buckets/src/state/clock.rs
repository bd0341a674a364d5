//! The identities of writers, and the order of their writes.

use crdts::VClock;
use orion_engine::database::Position;
use serde::{Deserialize, Serialize};
use std::num::ParseIntError;

/// Identifies one unbroken history of a row. It is serialized as 16 hexadecimal digits.
///
/// INVARIANT: an actor never forgets a write. Otherwise it would use a count twice, and peers would ignore
/// the second use. A copy of a database has another id, a database that may have lost writes has another
/// epoch, and a row that is created again has another nonce. Tested by
/// `a_copy_is_a_new_actor_and_sends_nothing_until_asked` and `a_recreated_bucket_gets_everything_again`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
pub(crate) struct Actor(pub(super) u64);

impl Actor {
    /// The actor of the row with this `nonce`, in the database and the epoch of `position`.
    pub fn new(position: Position, nonce: i64) -> Actor {
        let (mut hasher, mut id) = (blake3::Hasher::new(), [0; 8]);
        hasher.update(position.database.as_bytes());
        hasher.update(&position.epoch.0.to_be_bytes());
        hasher.update(&nonce.to_be_bytes());
        hasher.finalize_xof().fill(&mut id);
        Actor(u64::from_be_bytes(id))
    }

    /// This actor, or a successor if its count in `clock` cannot grow by `steps`.
    pub(super) fn with_capacity(mut self, clock: &VClock<Actor>, steps: u64) -> Actor {
        while clock.get(&self).checked_add(steps).is_none() {
            self.0 = self.0.wrapping_add(1);
        }
        self
    }
}

impl From<Actor> for String {
    fn from(actor: Actor) -> String {
        format!("{:016x}", actor.0)
    }
}

impl TryFrom<String> for Actor {
    type Error = ParseIntError;

    fn try_from(text: String) -> Result<Actor, ParseIntError> {
        u64::from_str_radix(&text, 16).map(Actor)
    }
}

/// A hybrid logical timestamp: Unix milliseconds, a count within that millisecond, and the writer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Stamp(i64, u64, Actor);

impl Stamp {
    /// A later stamp, even if the local clock is behind this one.
    pub fn next(self, now_ms: i64, actor: Actor) -> Stamp {
        let Stamp(time_ms, count, _) = self;
        match now_ms > time_ms {
            true => Stamp(now_ms, 0, actor),
            false => Stamp(time_ms, count.saturating_add(1), actor),
        }
    }

    pub fn time_ms(self) -> i64 {
        self.0
    }
}
