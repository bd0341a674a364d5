//! An [`Operation`] of either kind of round, and the choice of operations for a round.

use futures::future::LocalBoxFuture;
use orion_simulator::control::Simulation;
use orion_testkit::seed;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};
use std::sync::LazyLock;

/// An operation on a world of type `W`.
pub struct Operation<W> {
    pub name: &'static str,
    /// How often a round performs it on its own.
    pub times: usize,
    pub overlap: Overlap,
    pub run: for<'a> fn(&'a mut W) -> LocalBoxFuture<'a, ()>,
}

/// Whether an operation is also performed while a server moves databases between its groups.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Overlap {
    Never,
    WithMoves,
}

macro_rules! operation {
    ($name:literal, $times:literal, $run:path) => {
        operation!($name, $times, Never, $run)
    };
    ($name:literal, $times:literal, $overlap:ident, $run:path) => {
        $crate::mixed::deck::Operation {
            name: $name,
            times: $times,
            overlap: $crate::mixed::deck::Overlap::$overlap,
            run: |world| Box::pin($run(world)),
        }
    };
}
pub(super) use operation;

/// Whether the rounds of this process have an operation.
pub fn is_enabled(name: &str) -> bool {
    static ENABLED: LazyLock<Vec<&str>> = LazyLock::new(enabled);
    ENABLED.contains(&name)
}

/// `ORION_WITH` lists the only operations, and `ORION_WITHOUT` those to leave out. Otherwise a simulation
/// draws a third of them, because an operation may hide the faults of another.
fn enabled() -> Vec<&'static str> {
    let mut all = Vec::from_iter(super::operations::names().chain(super::clouds::names()));
    let [with, without] = ["ORION_WITH", "ORION_WITHOUT"].map(|variable| {
        let list = std::env::var(variable).unwrap_or_default();
        let known = |name| {
            let found = all.iter().copied().find(|known| *known == name);
            found.unwrap_or_else(|| {
                panic!(
                    "{variable} has {name:?}, and the operations are {}",
                    all.join(", ")
                )
            })
        };
        Vec::from_iter(list.split_terminator(',').map(known))
    });
    if !with.is_empty() {
        all = with;
    } else if Simulation::current().is_some() {
        let mut rng = SmallRng::seed_from_u64(!seed::of_rounds(1).start);
        all.retain(|_| rng.random_ratio(1, 3));
    }
    all.retain(|name| !without.contains(name));
    all
}

/// The operations of one round, not shuffled yet.
pub fn of<W>(all: &[Operation<W>]) -> Vec<&Operation<W>> {
    let enabled = all.iter().filter(|operation| is_enabled(operation.name));
    enabled
        .flat_map(|operation| std::iter::repeat_n(operation, operation.times))
        .collect()
}
