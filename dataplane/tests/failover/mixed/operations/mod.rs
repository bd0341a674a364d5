//! The operations of a round.
//!
//! To add one, write a function and a line in [`ALL`]. The function picks its arguments from the [`World`],
//! performs the operation, checks its own result, and changes the model to what the servers must have
//! afterwards. The caller then compares all databases and listings.

mod actions;
mod databases;
mod fleet;
mod groups;

use super::world::World;
use futures::future::LocalBoxFuture;
use rand::seq::IndexedRandom;

pub use databases::undrop_this;

pub struct Operation {
    name: &'static str,
    /// How often a round performs it on its own.
    times: usize,
    overlap: Overlap,
    pub run: for<'a> fn(&'a mut World) -> LocalBoxFuture<'a, ()>,
}

/// Whether an operation is also performed while a server moves databases between its groups.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Overlap {
    Never,
    WithMoves,
}

macro_rules! operation {
    ($name:literal, $times:literal, $overlap:ident, $run:path) => {
        Operation {
            name: $name,
            times: $times,
            overlap: Overlap::$overlap,
            run: |world| Box::pin($run(world)),
        }
    };
}

pub static ALL: &[Operation] = &[
    operation!("create", 2, Never, databases::create),
    operation!("place", 1, Never, databases::place),
    operation!("large", 3, WithMoves, databases::commit_large),
    operation!("drop", 1, WithMoves, databases::drop),
    operation!("undrop", 1, Never, databases::undrop),
    operation!("branch", 1, WithMoves, databases::branch),
    operation!("restore", 2, WithMoves, databases::restore),
    operation!("template", 1, WithMoves, databases::from_template),
    operation!("control", 2, WithMoves, databases::control),
    operation!("durability", 2, WithMoves, databases::set_durability),
    operation!("rewind", 2, WithMoves, databases::rewind),
    operation!("cleanup", 1, Never, databases::cleanup),
    operation!("erase", 1, Never, databases::erase),
    operation!("protocols", 2, WithMoves, super::protocols::write),
    operation!("follow", 3, Never, super::remote::pair),
    operation!("migrate", 1, WithMoves, fleet::migrate),
    operation!("export", 1, WithMoves, fleet::export),
    operation!("index", 2, WithMoves, databases::index),
    operation!("query", 1, WithMoves, fleet::query),
    operation!("parquet", 2, WithMoves, fleet::parquet),
    operation!("act", 3, WithMoves, actions::act),
    operation!("list", 1, WithMoves, fleet::list),
    operation!("move", 1, Never, groups::move_within_server),
    operation!("move-and-drop", 2, Never, groups::move_and_drop),
    operation!("move-away", 2, Never, groups::move_to_other_server),
    operation!("drain", 1, Never, groups::drain),
    operation!("end", 1, Never, groups::end),
    operation!("takeover", 1, Never, groups::takeover),
    operation!("kill", 1, WithMoves, groups::kill),
];

pub fn named(name: &str) -> &'static Operation {
    let found = ALL.iter().find(|it| it.name == name);
    found.unwrap_or_else(|| panic!("there is no operation {name:?}"))
}

/// All operations but those that `ORION_WITHOUT` names, separated by commas.
fn enabled() -> impl Iterator<Item = &'static Operation> {
    let without = std::env::var("ORION_WITHOUT").unwrap_or_default();
    let without = Vec::from_iter(without.split_terminator(',').map(|name| named(name).name));
    ALL.iter().filter(move |it| !without.contains(&it.name))
}

/// The operations of one round, not shuffled yet.
pub fn deck() -> Vec<&'static Operation> {
    enabled()
        .flat_map(|it| std::iter::repeat_n(it, it.times))
        .collect()
}

/// An operation to perform while databases move.
fn overlapping(world: &mut World) -> Option<&'static Operation> {
    let all = Vec::from_iter(enabled().filter(|it| it.overlap == Overlap::WithMoves));
    all.choose(&mut world.rng).copied()
}
