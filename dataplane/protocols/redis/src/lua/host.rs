//! The [`Host`] runs a script's commands.

use super::values;
use crate::commands::{Action, Command};
use crate::connection;
use crate::error::{Error, Failure};
use crate::number;
use crate::pubsub::Message;
use crate::resp::{Reply, Request, Version};
use crate::store::Store;
use bytes::Bytes;
use mlua::{Lua, LuaString, Table, Value};
use orion_engine::database::Access;
use orion_session::Abort;

pub(super) struct Host<'s, 'a, 'c> {
    store: &'s mut Store<'a, 'c>,
    access: Access,
    /// The version in which the script sees replies.
    pub(super) version: Version,
    /// Once this is set, every function of the host fails.
    pub(super) abort: Option<Abort>,
}

impl<'s, 'a, 'c> Host<'s, 'a, 'c> {
    pub(super) fn new(store: &'s mut Store<'a, 'c>, access: Access) -> Self {
        Host {
            store,
            access,
            version: Version::Resp2,
            abort: None,
        }
    }

    /// Does `work` unless the transaction was aborted. An abort becomes an error of Lua.
    fn attempt<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Abort>) -> mlua::Result<T> {
        if self.abort.is_none() {
            match work(self) {
                Ok(value) => return Ok(value),
                Err(abort) => self.abort = Some(abort),
            }
        }
        Err(mlua::Error::runtime("the transaction was aborted"))
    }

    pub(super) fn check(&mut self) -> mlua::Result<()> {
        self.attempt(|host| host.store.transaction.check_progress())
    }

    pub(super) fn charge(&mut self, bytes: usize) -> mlua::Result<()> {
        self.attempt(|host| host.store.charge(bytes))
    }

    /// Copies a string out of Lua. A table may hold the same one many times, so each copy is counted.
    pub(super) fn copy(&mut self, text: &LuaString) -> mlua::Result<Bytes> {
        let bytes = text.as_bytes();
        self.charge(bytes.len())?;
        Ok(Bytes::copy_from_slice(&bytes))
    }

    pub(super) fn set_version(&mut self, word: &LuaString) -> mlua::Result<()> {
        let version = Version::parse(&word.as_bytes());
        self.version = version.ok_or_else(|| mlua::Error::runtime("the RESP version must be 2 or 3"))?;
        Ok(())
    }

    /// Returns the command's reply, and whether that is an error. `words.n` is the number of words.
    pub(super) fn command(&mut self, lua: &Lua, words: &Table) -> mlua::Result<(Value, bool)> {
        let (charged, published) = (self.store.transaction.charged(), self.store.messages.len());
        let command = self.request(words)?.and_then(Command::new);
        let reply =
            self.attempt(
                |host| match command.map_err(Failure::from).and_then(|it| host.run(&it)) {
                    Ok(reply) => Ok(reply),
                    Err(Failure::Refused(error)) => Ok(error.into()),
                    Err(Failure::Aborted(abort)) => Err(abort),
                },
            )?;
        let has_failed = matches!(reply, Reply::Error(_));
        let value = values::of_reply(lua, reply, self.version)?;
        // Only a message outlasts its command. The reply now counts toward the interpreter's memory.
        if self.store.messages.len() == published {
            self.store.transaction.release_to(charged);
        }
        Ok((value, has_failed))
    }

    fn request(&mut self, table: &Table) -> mlua::Result<Result<Request, Error>> {
        let mut words = Vec::new();
        for index in 1..=table.raw_get::<i64>("n")? {
            self.charge(size_of::<Request>())?;
            words.push(match table.raw_get(index)? {
                Value::String(text) => self.copy(&text)?,
                Value::Integer(integer) => number::format_score(integer as f64).into(),
                Value::Number(number) => number::format_score(number).into(),
                _ => return Ok(Err(Error::new("command arguments must be strings or integers"))),
            });
        }
        if words.is_empty() {
            return Ok(Err(Error::new("a call needs at least one argument")));
        }
        Ok(Ok(Request { words, length: 0 }))
    }

    /// A blocking command makes one attempt, as in a transaction.
    fn run(&mut self, command: &Command) -> Result<Reply, Failure> {
        let (spec, args) = (command.spec, command.args());
        if self.access == Access::Read && (spec.writes() || spec.name == "publish") {
            return Err(Error::new("Write commands are not allowed from read-only scripts").into());
        }
        match (spec.action, spec.name, args) {
            (Action::Data(_, handler) | Action::Blocking(_, _, handler), ..) if !spec.uses_lua() => {
                handler(self.store, args)
            }
            (_, "publish", _) => Ok(self.store.publish(Message::new(args)?).into()),
            (_, "time", _) => Ok(connection::time()),
            (_, "ping", []) => Ok(Reply::Status("PONG")),
            (_, "ping" | "echo", [text]) => Ok(text.clone().into()),
            (_, "select", [index]) => Ok(connection::check_index(index).map(|()| Reply::OK)?),
            (_, name, _) => Err(Error::new(format!("'{name}' is not allowed from scripts")).into()),
        }
    }
}
