//! Converts between replies and Lua's values, by Redis's rules.

use super::host::Host;
use super::{DEPTH_MAX, message};
use crate::number;
use crate::resp::{Reply, Version};
use mlua::{IntoLua, Lua, Table, Value};

/// Converts what a command has returned.
pub(super) fn of_reply(lua: &Lua, reply: Reply, version: Version) -> mlua::Result<Value> {
    use Version::{Resp2, Resp3};
    let tagged = |tag: &str, value: Value| lua.create_table_from([(tag, value)]).map(Value::Table);
    let convert = |reply: Reply| of_reply(lua, reply, version);
    let table = |tag: &str, pairs: Vec<[Reply; 2]>| {
        let table = lua.create_table()?;
        for [key, value] in pairs {
            table.raw_set(convert(key)?, convert(value)?)?;
        }
        tagged(tag, Value::Table(table))
    };
    match (reply, version) {
        (Reply::Status(text), _) => tagged("ok", text.into_lua(lua)?),
        (Reply::Error(text), _) => tagged("err", text.into_lua(lua)?),
        (Reply::Integer(integer), _) => Ok(Value::Number(integer as f64)),
        (Reply::Boolean(flag), _) => Ok(Value::Boolean(flag)),
        (Reply::Double(double), Resp2) => number::format_score(double).into_lua(lua),
        (Reply::Double(double), Resp3) => tagged("double", Value::Number(double)),
        (
            Reply::Bulk(bytes) | Reply::Line(bytes) | Reply::BigNumber(bytes) | Reply::Verbatim(_, bytes),
            _,
        ) => lua.create_string(bytes).map(Value::String),
        (Reply::Null | Reply::NullArray, Resp2) => Ok(Value::Boolean(false)),
        (Reply::Null | Reply::NullArray, Resp3) => Ok(Value::Nil),
        (Reply::Map(pairs) | Reply::Keyed(pairs), Resp3) => table("map", pairs),
        (Reply::Set(items), Resp3) => table(
            "set",
            items.into_iter().map(|it| [it, Reply::Boolean(true)]).collect(),
        ),
        (Reply::Map(pairs) | Reply::Pairs(pairs), Resp2) => convert(Reply::Array(pairs.into_flattened())),
        (Reply::Pairs(pairs) | Reply::Keyed(pairs), _) => {
            convert(Reply::array(pairs.into_iter().map(Reply::array)))
        }
        (Reply::Array(items) | Reply::Set(items) | Reply::Push(items) | Reply::Several(items), _) => {
            let table = lua.create_table_with_capacity(items.len(), 0)?;
            for (index, item) in items.into_iter().enumerate() {
                table.raw_seti(index + 1, convert(item)?)?;
            }
            Ok(Value::Table(table))
        }
    }
}

/// Converts what a script has returned. It uses no metamethods, so no more of the script runs.
pub(super) fn reply(host: &mut Host, value: Value, depth: usize) -> mlua::Result<Reply> {
    host.charge(size_of::<Reply>())?;
    Ok(match value {
        Value::String(text) => Reply::Bulk(host.copy(&text)?),
        Value::Integer(integer) => Reply::Integer(integer),
        Value::Number(number) => Reply::Integer(number as i64),
        Value::Boolean(flag) if host.version == Version::Resp3 => Reply::Boolean(flag),
        Value::Boolean(true) => Reply::Integer(1),
        Value::Table(_) if depth == DEPTH_MAX => Reply::Error("ERR the reply is nested too deeply".into()),
        Value::Table(table) => match tagged(host, &table, depth + 1)? {
            Some(reply) => reply,
            None => {
                let items = table.sequence_values().map(|item| reply(host, item?, depth + 1));
                Reply::Array(items.collect::<mlua::Result<_>>()?)
            }
        },
        _ => Reply::Null,
    })
}

/// Converts a table such as `{ok = "PONG"}`.
fn tagged(host: &mut Host, table: &Table, depth: usize) -> mlua::Result<Option<Reply>> {
    for tag in [
        "err",
        "ok",
        "double",
        "big_number",
        "verbatim_string",
        "map",
        "set",
    ] {
        return Ok(Some(match (tag, table.raw_get(tag)?) {
            ("err", Value::String(text)) => {
                let text = message(&text);
                host.charge(text.len())?;
                Reply::Error(text)
            }
            ("ok", Value::String(text)) => Reply::Line(host.copy(&text)?),
            ("double", Value::Integer(integer)) => Reply::Double(integer as f64),
            ("double", Value::Number(number)) => Reply::Double(number),
            ("big_number", Value::String(digits)) => Reply::BigNumber(host.copy(&digits)?),
            ("verbatim_string", Value::Table(parts)) => {
                match (parts.raw_get("format")?, parts.raw_get("string")?) {
                    (Value::String(format), Value::String(text)) => {
                        let format =
                            std::array::from_fn(|at| format.as_bytes().get(at).copied().unwrap_or(b' '));
                        Reply::Verbatim(format, host.copy(&text)?)
                    }
                    _ => continue,
                }
            }
            ("map", Value::Table(map)) => {
                let mut pairs = Vec::new();
                for pair in map.pairs() {
                    let (key, value) = pair?;
                    pairs.push([reply(host, key, depth)?, reply(host, value, depth)?]);
                }
                Reply::Map(pairs)
            }
            ("set", Value::Table(set)) => {
                let members = set
                    .pairs::<Value, Value>()
                    .map(|pair| reply(host, pair?.0, depth));
                Reply::Set(members.collect::<mlua::Result<_>>()?)
            }
            _ => continue,
        }));
    }
    Ok(None)
}
