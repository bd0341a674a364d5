//! The operations of a round.
//!
//! To add one, write a function and a line in [`ALL`]. The function picks its arguments from the [`World`],
//! performs the operation, checks its own result, and changes the model to what the servers must have
//! afterwards. The caller then compares all databases and listings.

mod actions;
mod databases;
mod faults;
mod fleet;
mod groups;
mod losses;
mod machines;
mod names;
mod promises;
mod time;

use super::deck::{self, Overlap, is_enabled, operation};
use super::world::World;
use rand::seq::IndexedRandom;

pub use databases::undrop_this;
pub use promises::check_promises;
pub use time::{check_garbage, check_history};

pub type Operation = deck::Operation<World>;

pub static ALL: &[Operation] = &[
    operation!("create", 2, Never, databases::create),
    operation!("place", 1, Never, databases::place),
    operation!("large", 3, WithMoves, databases::commit_large),
    operation!("resize", 3, WithMoves, databases::resize),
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
    operation!("rollout", 2, WithMoves, fleet::roll_out),
    operation!("rehearse", 1, WithMoves, fleet::rehearse),
    operation!("export", 1, WithMoves, fleet::export),
    operation!("index", 2, WithMoves, databases::index),
    operation!("query", 1, WithMoves, fleet::query),
    operation!("parquet", 2, WithMoves, fleet::parquet),
    operation!("act", 3, WithMoves, actions::act),
    operation!("saga", 1, Never, actions::move_during_saga),
    operation!("drop-in-transaction", 1, Never, actions::drop_during_transactions),
    operation!("reuse", 1, Never, names::reuse),
    operation!("wrong-listings", 1, Never, faults::wrong_listings),
    operation!("clock", 1, Never, faults::jump_clock),
    operation!("list", 1, WithMoves, fleet::list),
    operation!("move", 1, Never, groups::move_within_server),
    operation!("move-and-drop", 2, Never, groups::move_and_drop),
    operation!("move-away", 2, Never, groups::move_to_other_server),
    operation!("drain", 1, Never, groups::drain),
    operation!("end", 1, Never, groups::end),
    operation!("takeover", 1, Never, groups::takeover),
    operation!("kill", 1, WithMoves, groups::kill),
    operation!("power-cut", 3, WithMoves, machines::cut_power),
    operation!("pause", 1, WithMoves, machines::pause),
    operation!("partition", 2, WithMoves, machines::partition),
    operation!("store-outage", 1, WithMoves, machines::disturb_store),
    operation!("weeks", 2, Never, time::pass_weeks),
    operation!("retention", 2, Never, time::change_retention),
    operation!("return", 1, Never, losses::bring_back),
    operation!("recover", 2, Never, losses::recover),
    operation!("gap", 1, Never, losses::recover_after_gap),
];

pub fn named(name: &str) -> &'static Operation {
    let found = ALL.iter().find(|it| it.name == name);
    found.unwrap_or_else(|| panic!("there is no operation {name:?}"))
}

pub fn names() -> impl Iterator<Item = &'static str> {
    let operations = ALL.iter().map(|operation| operation.name);
    operations.chain([super::server::FLAKY_STORE])
}

/// An operation to perform while databases move.
fn overlapping(world: &mut World) -> Option<&'static Operation> {
    let all = Vec::from_iter(
        ALL.iter()
            .filter(|it| it.overlap == Overlap::WithMoves && is_enabled(it.name)),
    );
    all.choose(&mut world.rng).copied()
}
