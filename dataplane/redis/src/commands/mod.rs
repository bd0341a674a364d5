//! The table of commands, and the data commands themselves.
//!
//! Each file lists its commands with their arity. As in Redis, the arity includes the name, and a negative
//! one is a minimum. A command gets its arguments without the name, and may index those that the arity
//! guarantees.

mod algebra;
pub(crate) mod arguments;
mod collections;
mod hashes;
mod keys;
mod lists;
mod ranges;
mod scans;
mod sets;
mod sorted_sets;
mod strings;

use crate::connection::{self, Control};
use crate::error::{Error, Failure, quote};
use crate::resp::{Reply, Request};
use crate::store::Store;
use bytes::Bytes;
use orion_engine::database::Access;
use std::collections::HashMap;
use std::sync::LazyLock;

/// A request for a known command, with a valid number of arguments.
#[derive(Clone)]
pub(crate) struct Command {
    pub(crate) spec: &'static Spec,
    pub(crate) request: Request,
}

/// An entry in the table of commands.
pub(crate) struct Spec {
    pub(crate) name: &'static str,
    pub(crate) arity: i64,
    pub(crate) action: Action,
}

/// How a command runs.
#[derive(Clone, Copy)]
pub(crate) enum Action {
    /// In a transaction.
    Data(Access, Handler),
    /// As a write, once one of its source keys exists. It is repeated while it returns null. Its last
    /// argument is the timeout.
    Blocking(Sources, Handler),
    /// In the connection.
    Control(Control),
}

/// Checks the arguments before a blocking command's timeout, and returns the keys that it pops from.
pub(crate) type Sources = fn(&[Bytes]) -> Result<&[Bytes], Error>;

type Handler = fn(&mut Store, &[Bytes]) -> Outcome;
type Outcome<T = Reply> = Result<T, Failure>;

impl Command {
    pub(crate) fn new(request: Request) -> Result<Command, Error> {
        let name = request.words.first().map_or(&[][..], |name| name);
        let spec =
            Spec::named(name).ok_or_else(|| Error::new(format!("unknown command '{}'", quote(name))))?;
        let count = request.words.len() as i64;
        match count == spec.arity || (spec.arity < 0 && count >= -spec.arity) {
            true => Ok(Command { spec, request }),
            false => Err(Error::arity(spec.name)),
        }
    }

    pub(crate) fn args(&self) -> &[Bytes] {
        &self.request.words[1..]
    }
}

impl Spec {
    pub(crate) fn all() -> impl Iterator<Item = &'static Spec> {
        let groups = [
            algebra::COMMANDS,
            connection::COMMANDS,
            hashes::COMMANDS,
            keys::COMMANDS,
            lists::COMMANDS,
            ranges::COMMANDS,
            scans::COMMANDS,
            sets::COMMANDS,
            sorted_sets::COMMANDS,
            strings::COMMANDS,
        ];
        groups.into_iter().flatten()
    }

    pub(crate) fn named(name: &[u8]) -> Option<&'static Spec> {
        static BY_NAME: LazyLock<HashMap<&str, &Spec>> =
            LazyLock::new(|| Spec::all().map(|spec| (spec.name, spec)).collect());
        BY_NAME.get(arguments::keyword(name).as_str()).copied()
    }

    pub(crate) fn writes(&self) -> bool {
        matches!(self.action, Action::Data(Access::Write, _) | Action::Blocking(..))
    }
}

const fn read(name: &'static str, arity: i64, handler: Handler) -> Spec {
    let action = Action::Data(Access::Read, handler);
    Spec { name, arity, action }
}

const fn write(name: &'static str, arity: i64, handler: Handler) -> Spec {
    let action = Action::Data(Access::Write, handler);
    Spec { name, arity, action }
}

const fn blocking(name: &'static str, arity: i64, sources: Sources, handler: Handler) -> Spec {
    let action = Action::Blocking(sources, handler);
    Spec { name, arity, action }
}

fn all_keys(args: &[Bytes]) -> Result<&[Bytes], Error> {
    Ok(args)
}

/// Refuses the command unless the condition holds.
fn ensure(condition: bool, message: &str) -> Result<(), Error> {
    condition.then_some(()).ok_or_else(|| Error::new(message))
}

/// Runs `test` for each item, and replies with how often it returned true.
fn count_if<T>(items: &[T], mut test: impl FnMut(&T) -> Outcome<bool>) -> Outcome {
    items
        .iter()
        .map(|item| test(item).map(i64::from))
        .sum::<Outcome<i64>>()
        .map(Reply::Integer)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_every_command() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/use/redis.md");
        let page = std::fs::read_to_string(path).unwrap();
        for spec in Spec::all() {
            assert!(
                page.contains(&format!("`{}`", spec.name.to_uppercase())),
                "{}",
                spec.name
            );
        }
    }
}
