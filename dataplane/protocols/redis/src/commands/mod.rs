//! The table of commands, and the data commands themselves.
//!
//! Each file lists its commands with their arity. As in Redis, the arity includes the name, and a negative
//! one is a minimum. A command gets its arguments without the name, and may index those that the arity
//! guarantees.

mod algebra;
pub(crate) mod arguments;
mod cardinality;
mod collections;
mod hashes;
mod keys;
mod lists;
mod places;
mod ranges;
mod scans;
mod scripts;
mod sets;
mod sort;
mod sorted_sets;
mod streams;
mod strings;

pub(crate) use streams::LAST_ID;

use crate::connection::{self, Control};
use crate::error::{Error, Failure, quote};
use crate::resp::{Reply, Request};
use crate::store::Store;
use bytes::Bytes;
use orion_engine::database::Access;
use std::collections::HashMap;
use std::sync::LazyLock;
use std::time::Duration;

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
    /// In a transaction, which is repeated while the command returns null.
    Blocking(Access, Plan, Handler),
    /// In the connection.
    Control(Control),
}

/// How a blocking command waits.
pub(crate) struct Wait {
    /// Zero means no timeout.
    pub(crate) timeout: Duration,
    pub(crate) awaited: Awaited,
    /// For each key, a read that counts what the command could take from it.
    pub(crate) probes: Vec<Vec<Bytes>>,
}

#[derive(Clone, Copy, PartialEq)]
pub(crate) enum Awaited {
    /// Elements of lists or sorted sets.
    Elements,
    /// Entries that a consumer group has not delivered.
    GroupEntries,
    /// Entries after the ids that end the command. Its readers do not compete, and need no probes.
    Entries { streams: usize },
}

/// Checks the arguments of a blocking command. Returns `None` if they do not make it wait.
type Plan = fn(&[Bytes]) -> Result<Option<Wait>, Error>;

type Handler = fn(&mut Store, &[Bytes]) -> Outcome;
type Outcome<T = Reply> = Result<T, Failure>;

/// The arities of subcommands. A wrong one is refused before it is queued, which fails its whole transaction.
const SUBCOMMANDS: [(&str, &[(&str, i64)]); 2] = [
    (
        "xgroup",
        &[
            ("create", -5),
            ("setid", -5),
            ("destroy", 4),
            ("createconsumer", 5),
            ("delconsumer", 5),
        ],
    ),
    ("xinfo", &[("stream", -3), ("groups", 3), ("consumers", 4)]),
];

impl Command {
    pub(crate) fn new(request: Request) -> Result<Command, Error> {
        let name = request.words.first().map_or(&[][..], |name| name);
        let spec =
            Spec::named(name).ok_or_else(|| Error::new(format!("unknown command '{}'", quote(name))))?;
        let count = request.words.len() as i64;
        let fits = |arity: i64| count == arity || (arity < 0 && count >= -arity);
        if !fits(spec.arity) {
            return Err(Error::arity(spec.name));
        }
        if let Some((_, subcommands)) = SUBCOMMANDS.iter().find(|(name, _)| *name == spec.name) {
            let word = arguments::keyword(&request.words[1]);
            if !subcommands
                .iter()
                .any(|(name, arity)| *name == word && fits(*arity))
            {
                return Err(Error::subcommand(spec.name, &request.words[1]));
            }
        }
        Ok(Command { spec, request })
    }

    pub(crate) fn args(&self) -> &[Bytes] {
        &self.request.words[1..]
    }
}

impl Spec {
    pub(crate) fn all() -> impl Iterator<Item = &'static Spec> {
        let groups = [
            algebra::COMMANDS,
            cardinality::COMMANDS,
            connection::COMMANDS,
            hashes::COMMANDS,
            keys::COMMANDS,
            lists::COMMANDS,
            places::COMMANDS,
            ranges::COMMANDS,
            scans::COMMANDS,
            scripts::COMMANDS,
            sets::COMMANDS,
            sort::COMMANDS,
            sorted_sets::COMMANDS,
            streams::COMMANDS,
            strings::COMMANDS,
        ];
        groups.into_iter().flatten()
    }

    pub(crate) fn named(name: &[u8]) -> Option<&'static Spec> {
        static BY_NAME: LazyLock<HashMap<&str, &Spec>> = LazyLock::new(|| {
            Spec::all()
                .chain(streams::PROBES)
                .map(|spec| (spec.name, spec))
                .collect()
        });
        BY_NAME.get(arguments::keyword(name).as_str()).copied()
    }

    pub(crate) fn writes(&self) -> bool {
        matches!(
            self.action,
            Action::Data(Access::Write, _) | Action::Blocking(Access::Write, ..)
        )
    }

    pub(crate) fn uses_lua(&self) -> bool {
        self.name.starts_with("eval") || self.name == "script"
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

const fn blocking(name: &'static str, arity: i64, plan: Plan, handler: Handler) -> Spec {
    let action = Action::Blocking(Access::Write, plan, handler);
    Spec { name, arity, action }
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
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/use/redis.md");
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
