//! An [`Operation`] of either kind of round, and the choice of operations that `ORION_WITHOUT` makes.

use futures::future::LocalBoxFuture;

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

/// Whether `ORION_WITHOUT`, a list of names with commas, leaves this operation in.
pub fn is_enabled(name: &str) -> bool {
    let without = std::env::var("ORION_WITHOUT").unwrap_or_default();
    let known = Vec::from_iter(super::operations::names().chain(super::clouds::names()));
    let without = Vec::from_iter(without.split_terminator(','));
    for name in &without {
        assert!(known.contains(name), "there is no operation {name:?}");
    }
    !without.contains(&name)
}

/// The operations of one round, not shuffled yet.
pub fn of<W>(all: &[Operation<W>]) -> Vec<&Operation<W>> {
    let enabled = all.iter().filter(|operation| is_enabled(operation.name));
    enabled
        .flat_map(|operation| std::iter::repeat_n(operation, operation.times))
        .collect()
}
