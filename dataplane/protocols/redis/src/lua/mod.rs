//! Runs a [`Script`] in Lua 5.1.
//!
//! Each run has its own interpreter, so it sees nothing of other runs or databases, and the engine may repeat
//! it. `sandbox.lua` builds its globals from Lua's libraries and the functions of this module.
//!
//! INVARIANT: a script that reaches a limit is rolled back. It can catch only a lack of memory. Tested by
//! `a_script_that_exceeds_a_limit_is_rolled_back`.
//!
//! LIMIT: one call of Lua's own library, such as a pattern match, cannot be interrupted. The engine treats
//! one that outlasts the time limit like a stuck statement.

mod host;
mod json;
mod message_pack;
mod numbers;
mod values;

use crate::error::{Error, Failure};
use crate::resp::Reply;
use crate::store::Store;
use bytes::Bytes;
use host::Host;
use mlua::chunk::ChunkMode;
use mlua::debug::HookTriggers;
use mlua::{Function, Lua, LuaOptions, LuaString, StdLib, Table, Value, VmState};
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::Abort;
use sha1::{Digest, Sha1};
use std::cell::RefCell;

/// LIMIT: the memory of an interpreter, including garbage, and the size of what a library function encodes.
const MEMORY_MAX: usize = 128 << 20;

/// LIMIT: how deep tables nest in a reply or an encoding.
const DEPTH_MAX: usize = 1000;

/// The time limit is checked after this many instructions.
const CHECK_INTERVAL: u32 = 2000;

/// The name of that check in Lua's registry.
const CHECK: &str = "check";

/// A compiled script with its interpreter.
pub(crate) struct Script {
    lua: Lua,
    function: Function,
    access: Access,
}

impl Script {
    pub(crate) fn compile(source: &[u8], access: Access) -> Result<Script, Failure> {
        let libraries = StdLib::TABLE | StdLib::STRING | StdLib::MATH;
        let lua = Lua::new_with(libraries, LuaOptions::new()).map_err(failure)?;
        lua.set_memory_limit(MEMORY_MAX).map_err(failure)?;
        // The parser of Lua 5.1.5 does not protect the chunk's name from the collector (CVE-2025-49844).
        lua.gc_stop();
        // Lua does not verify bytecode.
        let chunk = lua
            .load(source)
            .set_name("@user_script")
            .set_mode(ChunkMode::Text);
        let function = chunk.into_function().map_err(failure)?;
        lua.gc_restart();
        Ok(Script {
            lua,
            function,
            access,
        })
    }

    /// As in Redis, a script that raises an error keeps the changes that it has made.
    pub(crate) fn run(self, store: &mut Store, keys: &[Bytes], args: &[Bytes]) -> Result<Reply, Failure> {
        let host = RefCell::new(Host::new(store, self.access));
        let result = self.call(&host, keys, args);
        let mut host = host.into_inner();
        let reply = result.and_then(|(has_returned, value)| match (has_returned, value) {
            (true, value) => values::reply(&mut host, value, 0),
            (false, Value::Table(raised)) => error_reply(raised.raw_get(1)?),
            // Lua calls no error handler when its memory is exhausted.
            (false, _) => Err(mlua::Error::MemoryError(String::new())),
        });
        match host.abort {
            Some(abort) => Err(abort.into()),
            None => reply.map_err(failure),
        }
    }

    /// Returns true and the script's result, or false and a table that holds its error.
    fn call(&self, host: &RefCell<Host>, keys: &[Bytes], args: &[Bytes]) -> mlua::Result<(bool, Value)> {
        let lua = &self.lua;
        for (name, words) in [("KEYS", keys), ("ARGV", args)] {
            let table = lua.create_table_with_capacity(words.len(), 0)?;
            for word in words {
                table.raw_push(lua.create_string(word)?)?;
            }
            lua.globals().raw_set(name, table)?;
        }
        lua.scope(|scope| {
            let check = scope.create_function(|_, ()| host.borrow_mut().check())?;
            let command =
                scope.create_function(|lua, words: Table| host.borrow_mut().command(lua, &words))?;
            let set_version =
                scope.create_function(|_, word: LuaString| host.borrow_mut().set_version(&word))?;
            lua.set_named_registry_value(CHECK, &check)?;
            lua.set_global_hook(
                HookTriggers::new().every_nth_instruction(CHECK_INTERVAL),
                |lua, _| {
                    lua.named_registry_value::<Function>(CHECK)?.call::<()>(())?;
                    Ok(VmState::Continue)
                },
            )?;
            let native = lua.create_table_from([
                ("check", check),
                ("command", command),
                ("set_version", set_version),
                (
                    "sha1",
                    lua.create_function(|_, text: LuaString| Ok(sha1_hex(&text.as_bytes())))?,
                ),
                ("encode_json", lua.create_function(json::encode)?),
                ("decode_json", lua.create_function(json::decode)?),
                ("pack", lua.create_function(message_pack::pack)?),
                ("unpack", lua.create_function(message_pack::unpack)?),
                ("bit", lua.create_function(numbers::bit)?),
                ("random", numbers::generator(lua)?),
            ])?;
            let sandbox = lua.load(include_str!("sandbox.lua")).set_name("@sandbox");
            sandbox.call((native, Value::NULL, &self.function))
        })
    }
}

pub(crate) fn sha1_hex(bytes: &[u8]) -> String {
    Sha1::digest(bytes)
        .iter()
        .map(|byte| format!("{byte:02x}"))
        .collect()
}

/// LIMIT: a longer message is cut.
const MESSAGE_BYTES_MAX: usize = 16 << 10;

fn message(text: &LuaString) -> String {
    let bytes = text.as_bytes();
    String::from_utf8_lossy(&bytes[..bytes.len().min(MESSAGE_BYTES_MAX)]).into_owned()
}

fn error_reply(raised: Value) -> mlua::Result<Reply> {
    Ok(Reply::Error(match raised {
        Value::Error(error) => return Err(*error),
        Value::Table(table) => match table.raw_get("err")? {
            Value::String(text) => message(&text),
            _ => "ERR the script raised a table without the field err".into(),
        },
        Value::String(text) => format!("ERR {}", message(&text)),
        other => format!("ERR {}", other.to_string()?),
    }))
}

fn failure(error: mlua::Error) -> Failure {
    match error {
        mlua::Error::CallbackError { cause, .. } => failure((*cause).clone()),
        mlua::Error::MemoryError(_) => {
            let message =
                format!("the script needs more than {MEMORY_MAX} bytes of memory; nothing was applied");
            Abort::new(Code::ResponseTooLarge, message).into()
        }
        mlua::Error::SyntaxError { message, .. } => {
            Error::new(format!("Error compiling script: {message}")).into()
        }
        other => Error::new(other.to_string()).into(),
    }
}

/// Fails once an encoding is too large. Tables may refer to one string many times.
fn check_size(encoded: &[u8]) -> mlua::Result<()> {
    match encoded.len() <= MEMORY_MAX / 2 {
        true => Ok(()),
        false => Err(mlua::Error::MemoryError("the encoding is too large".into())),
    }
}

/// Counts the keys of a table and finds the highest, if all of them are positive integers.
fn indexes(table: &Table) -> mlua::Result<Option<(i64, i64)>> {
    let mut found = Some((0, 0));
    table.for_each(|key: Value, _: Value| {
        found = match (found, key) {
            (Some((count, highest)), Value::Integer(index @ 1..)) => Some((count + 1, index.max(highest))),
            _ => None,
        };
        Ok(())
    })?;
    Ok(found)
}
